//! Measures how much of the time a producer has as many requests in flight as it may. `dohle explain` finds what limits it by that.

use std::time::{Duration, Instant};

use dohle_protocol::client_observations::{ProducerWindow, REQUESTS_IN_FLIGHT_MAX};

use super::activity::Count;
use super::recent::signed;
use crate::limits::{WINDOW_OBSERVED_MS_MIN, WINDOW_OF_ONE_PERCENT_MIN, WINDOW_STEP_MS_MAX};

/// The time that has passed for some Produce requests of a connection, and the parts of it with five requests in flight, and with one.
#[derive(Debug, Default, Clone, Copy)]
pub struct WindowUse {
    requests: u64,
    elapsed: Duration,
    full: Duration,
    single: Duration,
}

impl WindowUse {
    #[inline]
    pub(crate) fn add(&mut self, other: WindowUse) {
        self.requests += other.requests;
        self.elapsed += other.elapsed;
        self.full += other.full;
        self.single += other.single;
    }

    /// Summarizes the requests, with their batches of one topic. `None` if they cover too short a time.
    pub(super) fn summary(self, counts: &[Count]) -> Option<ProducerWindow> {
        let elapsed_ms = self.elapsed.as_millis() as u64;
        let bytes = counts.iter().map(|count| count.bytes).sum::<u64>();
        let batches = counts.iter().map(|count| count.batches).sum::<u64>();
        let largest = counts.iter().map(|count| count.largest_batch_bytes).max()?;
        let percent = |part: Duration| (100.0 * part.div_duration_f64(self.elapsed)) as i32;
        let (size, full_percent) = match percent(self.single) {
            single if single >= WINDOW_OF_ONE_PERCENT_MIN => (1, single),
            _ => (REQUESTS_IN_FLIGHT_MAX.cast_signed(), percent(self.full)),
        };
        (elapsed_ms >= WINDOW_OBSERVED_MS_MIN).then(|| ProducerWindow {
            size,
            full_percent,
            requests_per_second: signed((self.requests * 1_000).div_ceil(elapsed_ms)),
            mean_batch_bytes: signed(bytes / batches),
            largest_batch_bytes: signed(largest),
            ..ProducerWindow::default()
        })
    }
}

/// Follows the Produce requests of one connection.
#[derive(Debug, Default)]
pub(crate) struct WindowMeter {
    in_flight: u32,
    last_change: Option<Instant>,
    /// The use since the last request.
    pending: WindowUse,
}

impl WindowMeter {
    /// Records a request, and returns the use since the previous one.
    #[inline]
    pub(crate) fn on_request(&mut self, now: Instant) -> WindowUse {
        self.advance(now);
        self.in_flight += 1;
        WindowUse {
            requests: 1,
            ..std::mem::take(&mut self.pending)
        }
    }

    #[inline]
    pub(crate) fn on_response(&mut self, now: Instant) {
        self.advance(now);
        self.in_flight -= 1;
    }

    #[inline]
    fn advance(&mut self, now: Instant) {
        let last = self.last_change.unwrap_or(now);
        self.last_change = Some(now.max(last));
        let step = now.saturating_duration_since(last).min(Duration::from_millis(WINDOW_STEP_MS_MAX));
        self.pending.elapsed += step;
        match self.in_flight {
            1 => self.pending.single += step,
            REQUESTS_IN_FLIGHT_MAX => self.pending.full += step,
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use dohle_protocol::id::TopicId;

    use super::super::{Activity, Transfer};
    use super::*;

    /// Every 10 ms, a producer sends `requests` at once, whose responses take `response_ms`. Returns the percentage and the rate.
    fn measure(rounds: u32, requests: u32, response_ms: u64) -> Option<(i32, i64)> {
        let (mut meter, mut activity, start) = (WindowMeter::default(), Activity::default(), Instant::now());
        let topic = std::sync::Arc::<str>::from("orders");
        let batch = Transfer {
            written_partition: Some(0),
            ..Transfer::read(TopicId::default(), &topic, 16_000, 16)
        };
        activity.insert(Transfer { bytes: 20_000, ..batch }, 0);
        for round in 0..=rounds {
            let now = start + Duration::from_millis(10) * round;
            for _ in 0..requests {
                activity.window.add(meter.on_request(now));
                assert!(activity.try_add(batch));
            }
            (0..requests).for_each(|_| meter.on_response(now + Duration::from_millis(response_ms)));
        }
        let summary = activity.window.summary(&activity.take_counts().1)?;
        assert_eq!((summary.mean_batch_bytes / 100, summary.largest_batch_bytes), (160, 20_000));
        Some((summary.full_percent, summary.requests_per_second / 10 * 10))
    }

    #[test]
    fn a_window_is_full_while_exactly_five_requests_wait_or_nearly_always_one() {
        assert_eq!(measure(400, 1, 10), Some((100, 100)));
        assert_eq!(measure(400, 1, 5), Some((0, 100)));
        assert_eq!(measure(400, 5, 10), Some((100, 500)));
        assert_eq!(measure(400, 5, 5), Some((50, 500)));
        assert_eq!(measure(400, 4, 10), Some((0, 400)));
        assert_eq!(measure(400, 20, 10), Some((0, 2_000)), "this producer has a larger window");
        assert_eq!(measure(100, 5, 10), None, "a short burst");
    }
}
