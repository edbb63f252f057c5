//! Measures how fast a partition's records are committed. A demoted follower that falls silent is granted [that pace](crate::backlog).

use dohle_protocol::id::Offset;

use crate::limits::{PACE_PERIOD_MS, PACE_SPAN_MS_MIN};

pub(crate) const MINUTE_MS: i64 = 60_000;

#[derive(Debug, Clone, Default)]
pub(crate) struct Pace {
    /// The time and the high watermark at the start of the previous period, and of the current one.
    periods: Option<[(i64, Offset); 2]>,
    records_per_minute: i64,
}

impl Pace {
    pub(crate) fn sample(&mut self, high_watermark: Offset, now_ms: i64) {
        let sample = (now_ms, high_watermark);
        let [previous, current] = self.periods.get_or_insert([sample; 2]);
        if now_ms - current.0 >= PACE_PERIOD_MS {
            *previous = std::mem::replace(current, sample);
        }
        let records = (high_watermark - previous.1).max(0);
        self.records_per_minute = records.saturating_mul(MINUTE_MS) / (now_ms - previous.0).max(PACE_SPAN_MS_MIN);
    }

    /// The mean over the last one or two periods, as of the last sample.
    pub(crate) fn records_per_minute(&self) -> i64 {
        self.records_per_minute
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pace_is_known_at_once_and_forgets_an_earlier_load() {
        let mut pace = Pace::default();
        let mut end = Offset(7_000);
        let paces = Vec::from_iter((0..60).map(|second| {
            pace.sample(end, second * 1_000);
            end += if second < 30 { 100 } else { 1 };
            pace.records_per_minute()
        }));
        assert_eq!([0, 1, 30, 50].map(|second| paces[second]), [0, 6_000, 6_000, 60]);
    }
}
