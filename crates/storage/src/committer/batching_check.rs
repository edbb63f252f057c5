//! Checks that batching does not lower the rate of appends.
//!
//! Threads that share a producer, and each wait for their record, look like one client that streams. Only their rate tells them apart. So
//! batching is interrupted for a tenth of the time, and is suspended if clearly more appends arrive then.

use std::time::Duration;

/// The time with batching, and without. Their sum is in step with no usual timer.
const BATCHED: Duration = Duration::from_millis(97);
const UNBATCHED: Duration = Duration::from_millis(10);
/// A longer time between two writes is a stall or a pause of the clients, and says nothing about batching.
const SAMPLE_MAX: Duration = Duration::from_millis(5);
/// A surplus of appends counts beyond this share, and beyond this many standard deviations of random arrivals.
const TOLERANCE: f64 = 0.02;
const DEVIATIONS: f64 = 2.75;
/// The weight that earlier comparisons keep at each new one.
const DECAY: f64 = 0.99;
/// A first surplus may be chance, and costs little. Each one that follows within so many comparisons multiplies the suspension.
const SUSPENSION_MIN: Duration = Duration::from_millis(500);
const SUSPENSION_MAX: Duration = Duration::from_secs(32);
const SUSPENSION_GROWTH: u32 = 8;
const COMPARISONS_REMEMBERED: u32 = 80;

#[derive(Debug, Default)]
struct Period {
    length: Duration,
    appends: f64,
}

#[derive(Debug, Default)]
pub(super) struct BatchingCheck {
    batched: Period,
    unbatched: Period,
    /// The appends that the unbatched periods would have had at the batched rate, and how many more they had.
    expected: f64,
    surplus: f64,
    /// Since the last suspension.
    comparisons: u32,
    last_suspension: Duration,
    suspended_for: Duration,
}

impl BatchingCheck {
    /// Records the appends that have arrived in `elapsed`, the time between two writes. Returns whether the next ones may be batched.
    pub(super) fn allows(&mut self, elapsed: Duration, appends: u32) -> bool {
        if !self.suspended_for.is_zero() {
            self.suspended_for = self.suspended_for.saturating_sub(elapsed);
        } else if elapsed <= SAMPLE_MAX {
            let period = if self.batched.length < BATCHED {
                &mut self.batched
            } else {
                &mut self.unbatched
            };
            period.length += elapsed;
            period.appends += f64::from(appends);
        }
        if self.unbatched.length >= UNBATCHED {
            self.compare();
        }
        self.suspended_for.is_zero() && self.batched.length < BATCHED
    }

    fn compare(&mut self) {
        let (batched, unbatched) = (std::mem::take(&mut self.batched), std::mem::take(&mut self.unbatched));
        let expected = batched.appends * unbatched.length.div_duration_f64(batched.length);
        self.expected = self.expected * DECAY + expected;
        self.surplus = self.surplus * DECAY + unbatched.appends - expected;
        self.comparisons = self.comparisons.saturating_add(1);
        if self.surplus > self.expected * TOLERANCE + self.expected.sqrt() * DEVIATIONS {
            let growth = if self.comparisons <= COMPARISONS_REMEMBERED {
                SUSPENSION_GROWTH
            } else {
                0
            };
            let length = (self.last_suspension * growth).clamp(SUSPENSION_MIN, SUSPENSION_MAX);
            *self = BatchingCheck {
                last_suspension: length,
                suspended_for: length,
                ..BatchingCheck::default()
            };
        }
    }
}
