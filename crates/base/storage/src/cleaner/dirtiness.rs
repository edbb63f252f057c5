//! Computes the dirty ratio of a log, and whether it is due for compaction.

use std::io;
use std::ops::Range;

use dohle_protocol::id::Offset;

use crate::log_config::LogConfig;
use crate::segment_list::SegmentList;

/// The clean and dirty sections of a compacted log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Dirtiness {
    /// The first offset that has not been compacted.
    pub first_dirty: Offset,
    /// The offset at which a round would end. It is the base offset of a segment.
    pub end: Offset,
    /// The size of the segments below `first_dirty`, and of those from there to `end`.
    pub clean_bytes: u64,
    pub dirty_bytes: u64,
    /// How long ago the oldest dirty record exceeded `max.compaction.lag.ms`; negative if it has not yet. `None` without a dirty segment.
    pub overdue_ms: Option<i64>,
    /// The time until `min.compaction.lag.ms` has passed for the first segment that is too young to clean.
    pub cleanable_in_ms: Option<i64>,
    /// Whether a closed segment cannot be cleaned yet, because it is unsynced, unreplicated or has an open transaction.
    pub is_blocked: bool,
}

impl Dirtiness {
    /// A dirty section of one segment, for a round that only replaces that segment.
    pub(crate) fn of_one_segment(offsets: Range<Offset>) -> Dirtiness {
        Dirtiness {
            first_dirty: offsets.start,
            end: offsets.end,
            clean_bytes: 0,
            dirty_bytes: 1,
            overdue_ms: None,
            cleanable_in_ms: None,
            is_blocked: false,
        }
    }

    pub fn ratio(&self) -> f64 {
        match self.clean_bytes + self.dirty_bytes {
            0 => 0.0,
            all => self.dirty_bytes as f64 / all as f64,
        }
    }

    pub fn is_overdue(&self) -> bool {
        self.dirty_bytes > 0 && self.overdue_ms.is_some_and(|overdue_ms| overdue_ms > 0)
    }

    /// Measures the closed segments. Only records below `bound` may supersede earlier ones.
    pub(crate) fn of(segments: &SegmentList, first_dirty: Offset, bound: Offset, config: &LogConfig, now_ms: i64) -> io::Result<Dirtiness> {
        let (min_lag_ms, max_lag_ms) = (config.min_compaction_lag_ms, config.max_compaction_lag_ms);
        let mut found = Dirtiness {
            first_dirty,
            end: segments.first_offset(),
            clean_bytes: 0,
            dirty_bytes: 0,
            overdue_ms: None,
            cleanable_in_ms: None,
            is_blocked: false,
        };
        let mut is_open = true;
        for pair in segments.windows(2) {
            let (segment, next) = (&pair[0], pair[1].base_offset());
            let is_dirty = next > first_dirty;
            if is_dirty && segment.size() > 0 {
                // A record without a timestamp may be of any age.
                let first = segment.first_timestamp()?.unwrap_or(0);
                let overdue_ms = now_ms.saturating_sub(first).saturating_sub(max_lag_ms);
                found.overdue_ms = Some(found.overdue_ms.map_or(overdue_ms, |most| most.max(overdue_ms)));
            }
            if is_open && next > bound {
                is_open = false;
                found.is_blocked = true;
            }
            if is_open && is_dirty && min_lag_ms > 0 {
                let newest = segment.newest()?.map_or(0, |(timestamp, _)| timestamp);
                let cleanable_in_ms = newest.saturating_add(min_lag_ms).saturating_sub(now_ms);
                if cleanable_in_ms > 0 {
                    is_open = false;
                    found.cleanable_in_ms = Some(cleanable_in_ms);
                }
            }
            if !is_open {
                continue;
            }
            found.end = next;
            *if is_dirty { &mut found.dirty_bytes } else { &mut found.clean_bytes } += segment.size();
        }
        Ok(found)
    }
}
