//! Estimates how many writes a device allows, from its stalls.
//!
//! A device with a quota per time slice is quick until the quota is used up, and then stalls until the next slice. The rate from one stall
//! to the next is therefore the limit. A device that delays each write evenly needs no estimate: the running write batches the appends.
//!
//! Irregular stalls are ignored. Regular ones have other causes too, so an estimate is a trial. Writes start well below it, and speed up
//! until the trial is over. Stalls below the estimate refute it, and nothing is tried for a while. Stalls that return at it confirm it,
//! and the next trial lasts longer.

use std::time::{Duration, Instant};

/// A write has stalled if it takes at least this long, and this many times as long as usual.
const STALL_MIN: Duration = Duration::from_millis(4);
const STALL_FACTOR: u32 = 5;
/// Stalls count if they take more than one part in so many of the time.
const STALL_SHARE: u32 = 25;
/// A new estimate needs so many periods in a row from one stall to the next, and they must last this long.
const PERIODS_MIN: u32 = 3;
const STREAK_MIN: Duration = Duration::from_millis(250);
/// Periods are regular if their lengths differ by at most this share.
const JITTER: f64 = 0.15;
/// Between regular stalls, one that is this many times shorter has another cause.
const MINOR_STALL_FACTOR: u32 = 3;
/// One period confirms an estimate if its rate differs by at most this share.
const TOLERANCE: f64 = 0.1;
/// A trial starts at this multiple of the estimated interval, which leaves part of the quota to checkpoints and other files.
const HEADROOM: f64 = 1.5;
const INTERVAL_MAX: Duration = Duration::from_millis(5);
/// A trial, or the back-off after a refuted one, lasts this many times as long as the stalls have. Each repetition multiplies that.
const TRIAL_FACTOR: u32 = 10;
const TRIAL_MAX: Duration = Duration::from_secs(64);
const TRIAL_GROWTH: u32 = 4;
/// Stalls that begin this long after a trial or a back-off have nothing to do with it.
const MEMORY: Duration = Duration::from_secs(8);

#[derive(Debug, Default)]
pub(super) struct WriteLimit {
    /// A moving average of the duration of a write, on which stalls have little effect.
    usual: Option<Duration>,
    streak: Option<Streak>,
    trial: Option<Trial>,
    /// The end and the length of the last back-off.
    backoff: Option<(Instant, Duration)>,
}

/// The writes since the first of several stalls.
#[derive(Debug)]
struct Streak {
    start: Instant,
    last_stall: Instant,
    last_stall_took: Duration,
    periods: u32,
    writes: u32,
    has_shared_writes: bool,
}

impl Streak {
    fn ignores(&self, now: Instant, took: Duration) -> bool {
        took * MINOR_STALL_FACTOR < self.last_stall_took && now - self.last_stall <= self.last_stall_took * STALL_SHARE
    }

    fn continues_with(&self, now: Instant, took: Duration) -> bool {
        let period = now - self.last_stall;
        let usual = (self.last_stall - self.start).checked_div(self.periods).unwrap_or(period);
        let is_regular = period.abs_diff(usual) <= usual.mul_f64(JITTER) && took <= self.last_stall_took * MINOR_STALL_FACTOR;
        self.has_shared_writes && is_regular && period <= took * STALL_SHARE
    }
}

#[derive(Debug, Clone, Copy)]
struct Trial {
    start: Instant,
    length: Duration,
    /// The estimated time per write at the limit.
    estimate: Duration,
    /// The time between the stalls that led to the estimate, and the length of one.
    period: Duration,
    stall: Duration,
    /// Such stalls since the start.
    stalls: u32,
}

impl Trial {
    /// Falls slowly at first, passes the estimate after more than half of the trial, and reaches zero at its end.
    fn interval(&self, now: Instant) -> Duration {
        let progress = (now - self.start).div_duration_f64(self.length).min(1.0);
        self.estimate.mul_f64(HEADROOM * (1.0 - progress * progress))
    }

    /// Counts a stall. Returns whether stalls go on below the estimate, at least a quarter as often as before.
    fn is_refuted_by(&mut self, now: Instant, took: Duration) -> bool {
        let elapsed = now - self.start;
        let counts = elapsed < self.length / 2 && took * 2 >= self.stall;
        self.stalls += u32::from(counts);
        counts && self.stalls >= PERIODS_MIN && self.period * self.stalls * 4 >= elapsed
    }

    fn is_confirmed_by(&self, first_stall: Instant, estimate: Duration) -> bool {
        let is_above_limit = (self.start + self.length / 2..self.start + self.length + MEMORY).contains(&first_stall);
        is_above_limit && estimate.abs_diff(self.estimate) <= self.estimate.mul_f64(TOLERANCE)
    }
}

impl WriteLimit {
    /// Records a write that has ended at `now`. Returns the interval to keep between writes.
    pub(super) fn on_write(&mut self, now: Instant, took: Duration, is_shared: bool) -> Duration {
        let usual = self.usual.unwrap_or(took);
        let threshold = STALL_MIN.max(usual * STALL_FACTOR);
        self.usual = Some((usual * 31 + took.min(threshold)) / 32);
        if let Some(streak) = &mut self.streak {
            streak.writes = streak.writes.saturating_add(1);
            streak.has_shared_writes |= is_shared;
        }
        if took >= threshold && !self.streak.as_ref().is_some_and(|streak| streak.ignores(now, took)) {
            self.on_stall(now, took);
        }
        self.trial.map_or(Duration::ZERO, |trial| trial.interval(now).min(INTERVAL_MAX))
    }

    fn on_stall(&mut self, now: Instant, took: Duration) {
        if let Some(refuted) = self.trial.take_if(|trial| trial.is_refuted_by(now, took)) {
            let recent = self.backoff.filter(|(end, _)| now < *end + MEMORY);
            let length = recent
                .map_or(refuted.period * PERIODS_MIN * TRIAL_FACTOR, |(_, last)| last * TRIAL_GROWTH)
                .min(TRIAL_MAX);
            self.backoff = Some((now + length, length));
        }
        let Some(mut streak) = self.streak.take().filter(|streak| streak.continues_with(now, took)) else {
            self.streak = Some(Streak {
                start: now,
                last_stall: now,
                last_stall_took: took,
                periods: 0,
                writes: 0,
                has_shared_writes: false,
            });
            return;
        };
        streak.periods += 1;
        streak.last_stall = now;
        streak.last_stall_took = took;
        let estimate = (now - streak.start) / streak.writes;
        if let Some(trial) = self.trial.as_mut().filter(|trial| trial.is_confirmed_by(streak.start, estimate)) {
            trial.start = now;
            trial.stalls = 0;
            trial.length = (trial.length * TRIAL_GROWTH).min(TRIAL_MAX);
        } else if streak.periods < PERIODS_MIN || now - streak.start < STREAK_MIN {
            self.streak = Some(streak);
        } else if estimate < INTERVAL_MAX && self.backoff.is_none_or(|(end, _)| now >= end) {
            self.trial = Some(Trial {
                start: now,
                length: ((now - streak.start) * TRIAL_FACTOR).min(TRIAL_MAX),
                estimate,
                period: (now - streak.start) / streak.periods,
                stall: took,
                stalls: 0,
            });
        }
    }
}
