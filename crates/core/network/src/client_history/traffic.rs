//! The rate at which one client writes to a topic, or reads from it.

use dohle_protocol::client_observations::{ClientTraffic, NO_TIMESTAMP, ProducerWindow};
use dohle_protocol::observations::HISTORY_MS;

use super::recent::{Recent, signed, span_ms};
use super::table::Weighted;
use crate::limits::CLIENT_SLOT_MS;

#[derive(Debug, Default)]
pub(super) struct Traffic {
    bytes: Recent,
    records: Recent,
    /// When the client's traffic began, or resumed after being idle for a minute or more.
    since_ms: i64,
    /// The bytes of the busiest slot, and its time.
    peak: (u64, i64),
    /// The age of the timestamp of a recently written batch.
    pub(super) timestamp_age_ms: Option<i64>,
    /// The latest summary of how a producer sends, and its time.
    pub(super) window: Option<(i64, ProducerWindow)>,
    /// The isolation level of a recent read.
    pub(super) isolation: i8,
}

impl Weighted for Traffic {
    fn weight(&self, now_ms: i64) -> u64 {
        self.bytes.sum(now_ms)
    }
}

impl Traffic {
    pub(super) fn add(&mut self, time_ms: i64, bytes: u64, records: u64) {
        if self.bytes.is_idle(time_ms) {
            self.since_ms = time_ms;
        }
        let in_slot = self.bytes.add(time_ms, bytes);
        self.records.add(time_ms, records);
        if in_slot >= self.peak.0 || self.peak.1 <= time_ms - HISTORY_MS {
            self.peak = (in_slot, time_ms);
        }
    }

    /// A [`ClientTraffic`] with only the measurements set.
    pub(super) fn rates(&self, now_ms: i64) -> ClientTraffic {
        let span_ms = span_ms(self.since_ms, now_ms).unsigned_abs();
        // Round up, so that an active client never shows a rate of zero.
        let rate = |recent: &Recent| signed(recent.sum(now_ms).saturating_mul(1_000).div_ceil(span_ms));
        let windows = self.window.iter().filter(|(at_ms, _)| now_ms - at_ms <= 3 * CLIENT_SLOT_MS);
        ClientTraffic {
            windows: windows.map(|(_, window)| window.clone()).collect(),
            bytes_per_second: rate(&self.bytes),
            records_per_second: rate(&self.records),
            peak_bytes_per_second: (signed(self.peak.0) / (CLIENT_SLOT_MS / 1_000)).max(rate(&self.bytes)),
            timestamp_age_ms: self.timestamp_age_ms.unwrap_or(NO_TIMESTAMP),
            isolation: self.isolation,
            ..ClientTraffic::default()
        }
    }
}
