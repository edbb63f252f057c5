//! Finds out whether a client waits for its responses, from the timing of the Produce requests on its connection.
//!
//! A client is assumed to wait until it shows otherwise, by sending a request while an earlier one has no response. Requests that follow
//! each other closely show nothing: a client may send one for each partition, and then wait for them all.

use std::time::{Duration, Instant};

/// Requests that are closer together belong to one burst.
const BURST_GAP: Duration = Duration::from_micros(500);
/// A client that keeps sending for this long, and always has a request in flight, is not in a burst.
const BURST_MAX: Duration = Duration::from_millis(20);
/// A client that has been quiet for this long loses at most a twentieth of its rate to a delayed write.
const QUIET_MIN: Duration = super::pacing::BATCHING_INTERVAL.saturating_mul(20);
/// Kafka's producers stop sending at this many requests in flight.
const WINDOW: u32 = 5;
/// Half of the default `batch.size`. A producer whose batches are full cannot make up for a delay with larger ones.
const SMALL_REQUEST_BYTES: usize = 8 << 10;
/// How many requests count as streaming after one that did not wait, and after many.
const CREDIT: u32 = 32;
const CREDIT_MAX: u32 = 256;
/// How long a client counts as pipelining after a request that did not wait.
const PIPELINING_FOR: Duration = Duration::from_secs(60);

/// What a delayed sync would cost the sender of an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SendPattern {
    /// It may send nothing more until this append is durable.
    Waiting,
    /// It does not wait for each response, but a delay may lower its rate.
    Pipelining,
    /// It sends at its own pace, so a short delay costs only latency.
    Streaming,
}

/// The recent Produce requests of one connection.
#[derive(Debug, Default)]
pub struct SendHistory {
    in_flight: u32,
    /// The last request that found none in flight.
    busy_since: Option<Instant>,
    last_request: Option<Instant>,
    last_response: Option<Instant>,
    /// The last request that did not wait for a response.
    last_overlap: Option<Instant>,
    credit: u32,
}

impl SendHistory {
    /// Records a request, which is in flight until [`SendHistory::on_response`].
    pub fn on_request(&mut self, bytes: usize, now: Instant) -> SendPattern {
        let age = |time: Option<Instant>| time.map(|time| now.saturating_duration_since(time));
        let was_quiet = self.in_flight == 0 && age(self.last_response) >= Some(QUIET_MIN);
        if self.in_flight == 0 {
            self.busy_since = Some(now);
        } else if age(self.last_request) >= Some(BURST_GAP) || age(self.busy_since) >= Some(BURST_MAX) {
            self.last_overlap = Some(now);
            self.credit = (self.credit + CREDIT).min(CREDIT_MAX);
        }
        self.credit = self.credit.saturating_sub(1);
        self.in_flight += 1;
        self.last_request = Some(now);
        if was_quiet || (self.credit > 0 && self.in_flight < WINDOW && bytes < SMALL_REQUEST_BYTES) {
            SendPattern::Streaming
        } else if age(self.last_overlap).is_some_and(|age| age < PIPELINING_FOR) {
            SendPattern::Pipelining
        } else {
            SendPattern::Waiting
        }
    }

    pub fn on_response(&mut self, now: Instant) {
        self.in_flight -= 1;
        self.last_response = Some(now);
    }
}

#[cfg(test)]
mod tests {
    use super::SendPattern::*;
    use super::*;

    #[test]
    fn a_client_streams_until_its_batches_or_its_window_are_full() {
        let (mut history, mut now) = (SendHistory::default(), Instant::now());
        let patterns = [1, 1, 16 << 10, 1, 1].map(|bytes| {
            now += BURST_GAP;
            history.on_request(bytes, now)
        });
        assert_eq!(patterns, [Waiting, Streaming, Pipelining, Streaming, Pipelining]);
    }

    #[test]
    fn a_client_that_begins_to_wait_is_soon_treated_so() {
        let (mut history, mut now) = (SendHistory::default(), Instant::now());
        for _ in 0..64 {
            now += BURST_GAP;
            history.on_request(1, now);
        }
        (0..64).for_each(|_| history.on_response(now));
        let patterns = Vec::from_iter((0..7000).map(|_| {
            let pattern = history.on_request(1, now);
            now += Duration::from_millis(10);
            history.on_response(now);
            pattern
        }));
        assert_eq!(
            [0, CREDIT_MAX as usize, 6999].map(|at| patterns[at]),
            [Streaming, Pipelining, Waiting]
        );
    }
}
