//! Tracks where a log may skip offsets, so that recovery can distinguish a gap before its last batch from a corrupt base offset.
//!
//! The same offset bounds the records that compaction has relied on ([`PartitionLog::compacted_end`]), and makes that bound durable.

use dohle_protocol::batch::BatchHeader;
use dohle_protocol::id::Offset;

use super::{LogError, PartitionLog};

/// The manifest's `gaps_end` while any batch, including future ones, may follow a gap in the offsets.
pub(super) const ANYWHERE: Offset = Offset(i64::MAX);

#[derive(Debug, Default)]
pub(super) struct Gaps {
    /// No batch at or above this offset follows a gap, or has superseded a record that is gone.
    pub(super) end: Offset,
    /// Whether `end` may be too low: the last append lacked records that its source had removed, or a crash has lost the bound.
    may_be_higher: bool,
    /// Whether the stored list of segments allows further gaps, so that a follower of a compacted log rewrites it only once per segment.
    is_open: bool,
}

impl Gaps {
    pub(super) fn extend_to(&mut self, end: Offset) {
        self.end = self.end.max(end);
    }

    /// Takes the bound of a stored list of segments.
    pub(super) fn restore(&mut self, stored: Offset, log_end: Offset) {
        self.may_be_higher = stored == ANYWHERE;
        self.extend_to(if self.may_be_higher { log_end } else { stored });
    }

    /// Makes the next stored list of segments say that no further gaps in the offsets follow.
    pub(super) fn close(&mut self) {
        self.is_open = false;
    }

    pub(super) fn end_for_manifest(&self) -> Offset {
        if self.is_open { ANYWHERE } else { self.end }
    }
}

impl PartitionLog {
    /// Records any offset gaps before these batches. Call it before appending them. May wait for the disk.
    #[inline]
    pub(super) fn announce_gaps<'a>(&mut self, headers: impl Iterator<Item = &'a BatchHeader>) -> Result<(), LogError> {
        let mut expected = self.log_end;
        for header in headers {
            let lacks_records = header.record_count <= header.last_offset_delta && self.config.compact;
            if header.base_offset > expected || lacks_records {
                self.open_gaps()?;
                self.gaps.extend_to(header.next_offset());
                self.gaps.may_be_higher = true;
            }
            expected = header.next_offset();
        }
        Ok(())
    }

    /// Call it after each response that a follower has applied. If it has copied compacted batches, any committed record may have
    /// superseded the missing ones.
    #[inline]
    pub fn inherit_compaction(&mut self, leader_high_watermark: Offset) {
        if std::mem::take(&mut self.gaps.may_be_higher) && self.config.compact && self.gaps.end < leader_high_watermark {
            self.gaps.end = leader_high_watermark;
            self.manifest.mark_outdated();
        }
    }

    /// Whether this copy lacks records in favour of later ones that it has not fetched yet. `None` if a crash has lost the bound.
    pub fn relies_on_later_records(&self) -> Option<bool> {
        let relies = self.compacted_end() > self.log_end && self.log_start < self.log_end;
        (relies || !(self.gaps.may_be_higher && self.config.compact)).then_some(relies)
    }

    #[cold]
    fn open_gaps(&mut self) -> Result<(), LogError> {
        if std::mem::replace(&mut self.gaps.is_open, true) {
            return Ok(());
        }
        self.commit_manifest(&self.describe_from(0)).inspect_err(|_| self.gaps.close())
    }
}
