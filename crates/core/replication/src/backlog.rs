//! Bounds how far the high watermark may run ahead of a demoted follower.
//!
//! The bound is what the follower fetches in [`BACKLOG_CATCH_UP_MS`], at its measured rate. A follower that is merely late stays within it,
//! and nothing waits for it. One that cannot keep up holds the high watermark back, so producers slow down to its rate. Partitions that
//! share a narrow link each measure their share of it, so the bound holds for their sum.
//!
//! A rate is no use while the follower is silent, as during a stall of its disk or at the start of a leader epoch. Then a [`Grant`] lets
//! writes go on at the pace that the follower has already sustained, so the backlog is no more than producers would have had to queue.

use std::collections::VecDeque;

use dohle_protocol::id::Offset;

use crate::limits::{
    BACKLOG_APPENDS_MAX, BACKLOG_BYTES_MIN, BACKLOG_CATCH_UP_MS, BACKLOG_PACE_FACTOR, BACKLOG_SILENCE_MS_MAX, RECHECK_STEP_MS,
};
use crate::pace::MINUTE_MS;

/// The records that may be committed without the follower, even if they exceed the bound.
#[derive(Debug, Clone, Copy)]
enum Grant {
    /// The follower was keeping up at `from`, and has confirmed nothing since. The grant grows with the time.
    Silent { from: Offset, records_per_minute: i64 },
    /// The follower works off its backlog. The grant advances half as fast, so the backlog shrinks while writes go on.
    CatchingUp { end: Offset },
}

impl Grant {
    fn starting_at(from: Offset, records_per_minute: i64) -> Option<Grant> {
        (records_per_minute > 0).then_some(Grant::Silent { from, records_per_minute })
    }

    fn end(self, silent_ms: i64) -> Offset {
        match self {
            Grant::Silent { from, records_per_minute } => {
                // The leader's clock may stand still for one step.
                let granted_ms = (silent_ms + RECHECK_STEP_MS).min(BACKLOG_SILENCE_MS_MAX);
                from + records_per_minute.saturating_mul(BACKLOG_PACE_FACTOR * granted_ms) / MINUTE_MS
            }
            Grant::CatchingUp { end } => end,
        }
    }
}

/// The appends that a demoted follower has not confirmed yet.
#[derive(Debug, Clone)]
pub(crate) struct Backlog {
    /// The end offset of each append, and the bytes appended up to there.
    appends: VecDeque<(Offset, u64)>,
    /// The bytes appended up to the last append that the follower has confirmed.
    confirmed_bytes: u64,
    /// The bytes that had been appended at its last confirmation, which its next fetch could take.
    offered_bytes: u64,
    /// The bytes that may be committed without the follower: a moving average of its rate, times [`BACKLOG_CATCH_UP_MS`].
    allowed_bytes: u64,
    /// Since when the follower has had appends to fetch without confirming one. Idle time says nothing about its rate.
    busy_since_ms: Option<i64>,
    /// The high watermark when the tracking began, and the time. The size of the records below it is unknown.
    start: (Offset, i64),
    /// The follower's offset at its last confirmation.
    confirmed_end: Offset,
    /// The partition's recent pace.
    pub(crate) records_per_minute: i64,
    grant: Option<Grant>,
}

impl Backlog {
    pub(crate) fn new(high_watermark: Offset, records_per_minute: i64, now_ms: i64) -> Backlog {
        Backlog {
            appends: VecDeque::new(),
            confirmed_bytes: 0,
            offered_bytes: 0,
            allowed_bytes: BACKLOG_BYTES_MIN,
            busy_since_ms: None,
            start: (high_watermark, now_ms),
            confirmed_end: high_watermark,
            records_per_minute,
            grant: Grant::starting_at(high_watermark, records_per_minute),
        }
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.appends.back().map_or(0, |(_, total)| total - self.confirmed_bytes)
    }

    pub(crate) fn on_append(&mut self, end: Offset, bytes: u64) {
        let total = self.confirmed_bytes + self.bytes() + bytes;
        if self.appends.len() >= BACKLOG_APPENDS_MAX {
            // Merge neighbours, so that the steps of the limit stay even.
            let mut position = 0;
            self.appends.retain(|_| {
                position += 1;
                position % 2 == 0
            });
        }
        self.appends.push_back((end, total));
    }

    /// Records the follower's offset. Call it for the fetches of all followers: appends read no clock, so the first fetch dates them.
    pub(crate) fn on_fetch(&mut self, follower_end: Offset, now_ms: i64) {
        if self.appends.is_empty() {
            return;
        }
        let busy_ms = (now_ms - *self.busy_since_ms.get_or_insert(now_ms)).unsigned_abs();
        let appended_bytes = self.confirmed_bytes + self.bytes();
        let count = self.appends.partition_point(|(end, _)| *end <= follower_end);
        let Some((_, total)) = self.appends.drain(..count).next_back() else {
            return;
        };
        self.renew_grant(follower_end, appended_bytes - self.confirmed_bytes, now_ms);
        let bytes = total - std::mem::replace(&mut self.confirmed_bytes, total);
        self.busy_since_ms = (!self.appends.is_empty()).then_some(now_ms);
        let keeps_up = total >= std::mem::replace(&mut self.offered_bytes, appended_bytes);
        let window_ms = BACKLOG_CATCH_UP_MS.unsigned_abs();
        let average = match window_ms.checked_sub(busy_ms) {
            Some(rest_ms) => self.allowed_bytes * rest_ms / window_ms + bytes,
            None => bytes * window_ms / busy_ms,
        };
        // A follower that quickly confirms all that it was offered could have fetched more, so a light load does not lower the bound.
        let lowest = if keeps_up && 2 * busy_ms < window_ms {
            self.allowed_bytes
        } else {
            BACKLOG_BYTES_MIN
        };
        self.allowed_bytes = average.max(lowest);
    }

    /// Updates the grant at a confirmation, before which the follower has lacked `backlog_bytes`.
    fn renew_grant(&mut self, follower_end: Offset, backlog_bytes: u64, now_ms: i64) {
        let records = (follower_end - std::mem::replace(&mut self.confirmed_end, follower_end)).max(0);
        self.grant = if backlog_bytes <= self.allowed_bytes / 2 {
            Grant::starting_at(follower_end, self.records_per_minute)
        } else {
            self.granted_end(now_ms).map(|end| Grant::CatchingUp { end: end + records / 2 })
        };
    }

    fn granted_end(&self, now_ms: i64) -> Option<Offset> {
        let silent_ms = self.busy_since_ms.map_or(0, |since_ms| now_ms - since_ms);
        self.grant.map(|grant| grant.end(silent_ms))
    }

    /// The highest offset that may be committed without the follower, if there is a limit.
    pub(crate) fn limit(&self, follower_end: Offset, now_ms: i64) -> Option<Offset> {
        let (start, began_ms) = self.start;
        // Such a follower would be out of sync without a demotion too, and nothing would wait for it.
        let was_far_behind = follower_end < start && now_ms - began_ms > 2 * BACKLOG_CATCH_UP_MS;
        if self.bytes() <= self.allowed_bytes || was_far_behind {
            return None;
        }
        let count = self
            .appends
            .partition_point(|(_, total)| total - self.confirmed_bytes <= self.allowed_bytes);
        let allowed = count.checked_sub(1).map(|last| self.appends[last].0);
        allowed.or(Some(follower_end)).max(self.granted_end(now_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RECORD_BYTES: i64 = 1_000;

    /// Runs for a minute. A producer appends a record each millisecond if its last one is committed. The follower fetches all that there
    /// is, which takes `fetch_ms` for that many records. Returns the records of the last ten seconds, and the largest committed backlog.
    fn run(fetch_ms: impl Fn(i64) -> i64) -> (i64, i64) {
        let mut backlog = Backlog::new(Offset::ZERO, 0, 0);
        let (mut written, mut committed, mut confirmed) = (0, 0, 0);
        let (mut fetching, mut due_ms) = (0, 0);
        let (mut recent, mut largest) = (0, 0);
        for now_ms in 0..60_000 {
            if committed == written {
                written += 1;
                recent += i64::from(now_ms >= 50_000);
                backlog.on_append(Offset(written), RECORD_BYTES as u64);
            }
            if now_ms >= due_ms {
                confirmed = std::mem::replace(&mut fetching, written);
                due_ms = now_ms + fetch_ms(fetching - confirmed);
            }
            backlog.on_fetch(Offset(confirmed), now_ms);
            committed = committed.max(backlog.limit(Offset(confirmed), now_ms).map_or(written, |limit| limit.0));
            largest = largest.max(committed - confirmed);
            assert!(backlog.appends.len() <= BACKLOG_APPENDS_MAX);
        }
        (recent, largest)
    }

    #[test]
    fn a_follower_that_is_merely_late_slows_nobody() {
        for round_trip_ms in [40, 400, 800] {
            assert_eq!(run(|_| round_trip_ms).0, 10_000, "{round_trip_ms}");
        }
    }

    #[test]
    fn a_narrow_link_slows_producers_to_its_rate_and_the_backlog_stays_short() {
        for ms_per_record in [2, 4, 100] {
            let (recent, largest) = run(|records| 1 + records * ms_per_record);
            assert!((8_000..=12_000).contains(&(recent * ms_per_record)), "{ms_per_record}: {recent}");
            assert!(largest * ms_per_record <= BACKLOG_CATCH_UP_MS * 5 / 4, "{ms_per_record}: {largest}");
        }
    }

    /// Runs for a minute after a demotion. A producer has appended a record each millisecond before, and goes on whenever its last one is
    /// committed. A fetch that begins at some time takes `fetch_ms` for so many records, but does not end while `is_stalled`.
    /// Returns the longest wait of a write, and the last backlog.
    fn run_at_former_pace(fetch_ms: impl Fn(i64, i64) -> i64, is_stalled: impl Fn(i64) -> bool) -> (i64, i64) {
        let mut backlog = Backlog::new(Offset::ZERO, MINUTE_MS, 0);
        let (mut written, mut committed, mut confirmed) = (0, 0, 0);
        let (mut fetching, mut due_ms) = (0, 0);
        let (mut written_ms, mut longest_ms) = (0, 0);
        for now_ms in 0..60_000 {
            if committed == written {
                (written, written_ms) = (written + 1, now_ms);
                backlog.on_append(Offset(written), RECORD_BYTES as u64);
            }
            if now_ms >= due_ms && !is_stalled(now_ms) {
                confirmed = std::mem::replace(&mut fetching, written);
                due_ms = now_ms + fetch_ms(now_ms, fetching - confirmed);
            }
            backlog.on_fetch(Offset(confirmed), now_ms);
            let limit = backlog.limit(Offset(confirmed), now_ms).map_or(written, |limit| limit.0);
            committed = limit.clamp(committed, written);
            longest_ms = longest_ms.max(now_ms - written_ms);
        }
        (longest_ms, committed - confirmed)
    }

    #[test]
    fn no_write_waits_for_the_stalls_of_a_follower_that_catches_up_between_them() {
        for (stall_ms, period_ms) in [(300, 1_000), (5_000, 11_000), (5_000, 7_000), (15_000, 30_000)] {
            let (longest_ms, _) = run_at_former_pace(|_, records| 1 + records / 20, |now_ms| now_ms % period_ms < stall_ms);
            assert_eq!(longest_ms, 0, "{stall_ms} in {period_ms}");
        }
    }

    #[test]
    fn no_write_waits_for_a_slow_follower_that_begins_late_in_a_new_epoch() {
        for start_ms in [0, 13_000] {
            assert_eq!(run_at_former_pace(|_, _| 300, |now_ms| now_ms < start_ms).0, 0, "{start_ms}");
        }
    }

    #[test]
    fn a_follower_that_stays_silent_is_granted_a_bounded_backlog() {
        let (_, backlog) = run_at_former_pace(|_, _| 1, |now_ms| now_ms >= 10_000);
        assert!(
            (39_000..=BACKLOG_PACE_FACTOR * BACKLOG_SILENCE_MS_MAX).contains(&backlog),
            "{backlog}"
        );
    }

    #[test]
    fn a_follower_whose_link_becomes_narrow_is_soon_within_the_bound_again() {
        let (_, backlog) = run_at_former_pace(|now_ms, records| if now_ms < 10_000 { 1 } else { 1 + 4 * records }, |_| false);
        assert!(4 * backlog <= BACKLOG_CATCH_UP_MS * 5 / 4, "{backlog}");
    }

    #[test]
    fn the_bound_follows_the_average_rate_of_a_link_with_jitter_and_not_its_best() {
        let mut backlog = Backlog::new(Offset::ZERO, 0, 0);
        let (mut written, mut now_ms) = (0, 0);
        // The follower fetches 20 records at a time, 50 a second on average.
        for fetches in 1..100 {
            let confirmed = Offset(20 * (fetches - 1));
            while backlog.limit(confirmed, now_ms).is_none() || written < 20 * fetches {
                written += 1;
                backlog.on_append(Offset(written), RECORD_BYTES as u64);
            }
            backlog.on_fetch(confirmed, now_ms);
            now_ms += if fetches % 2 == 0 { 50 } else { 750 };
            backlog.on_fetch(confirmed + 20, now_ms);
            assert!(backlog.allowed_bytes <= 110 * RECORD_BYTES as u64, "{}", backlog.allowed_bytes);
        }
    }

    #[test]
    fn nothing_waits_for_long_for_a_follower_that_was_far_behind_from_the_start() {
        let mut backlog = Backlog::new(Offset(100), 0, 0);
        backlog.on_append(Offset(101), 2 * BACKLOG_BYTES_MIN);
        assert_eq!(backlog.limit(Offset(7), 2 * BACKLOG_CATCH_UP_MS), Some(Offset(7)));
        assert_eq!(backlog.limit(Offset(7), 2 * BACKLOG_CATCH_UP_MS + 1), None);
        assert_eq!(backlog.limit(Offset(100), 2 * BACKLOG_CATCH_UP_MS + 1), Some(Offset(100)));
    }
}
