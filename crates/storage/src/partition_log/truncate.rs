//! Truncates a log: removes records that the leader does not have, or the uncommitted end of the metadata log.

use std::path::PathBuf;
use std::sync::Arc;

use dohle_protocol::id::Offset;

use super::{LogError, PartitionLog};
use crate::producers::Replay;
use crate::scan::ScanError;
use crate::segment::Segment;

impl PartitionLog {
    /// Removes the batch that contains `offset` and all after it. Returns the new end of the log, which is below `offset` if that was in the
    /// middle of a batch, or only in tiered storage. What was removed may come back after a power cut, until the next sync.
    pub fn truncate_to(&mut self, offset: Offset) -> Result<Offset, LogError> {
        if offset >= self.log_end {
            // The epoch of a leader that has written nothing in it goes too: nobody else may know it, and the next leader would ask for this cut for ever.
            self.durability.on_epochs(self.epochs.truncate_from_end(self.log_end));
            return Ok(self.log_end);
        }
        // The epochs and producers of tiered records outlast the local ones.
        let first = self.segments.first_offset();
        if offset < first || (offset == first && self.earliest_offset() >= first) {
            // Here they go too. From the tiered start, the follower gets them back from the leader or from the store.
            let start = if self.tiered.is_empty() {
                offset
            } else {
                offset.min(self.tiered.start)
            };
            self.truncate_fully_and_start_at(start)?;
            return Ok(start);
        }
        let kept = self.segments.partition_point(|segment| segment.base_offset() < offset).max(1);
        self.begin_truncation(offset)?;
        self.remove_segments(kept..self.segments.len(), i64::MIN)?;
        let active = Arc::clone(self.segments.active());
        let end = truncate_segment(&active, offset).map_err(|source| self.error("truncating", source))?;
        active
            .aborted()
            .truncate(end)
            .map_err(|source| self.error("truncating the transaction index of", source))?;
        tracing::debug!(dir = %self.dir.path().display(), from = self.log_end.0, to = end.0, "truncated a log");
        self.log_end = end;
        self.log_start = self.log_start.min(end);
        self.durability.lower_to(end);
        self.durability.on_epochs(self.epochs.truncate_from_end(end));
        let replay = Replay {
            dir: &self.dir,
            segments: &self.segments,
            now_ms: self.seen_ms,
            snapshots_up_to: end,
            txn_index_from: None,
            trust_absence: false,
        };
        self.producers
            .reload(replay)
            .map_err(|source| self.error("reading the producers of", source))?;
        Ok(end)
    }

    /// Whether a power cut could undo a truncation, a restart or a move of this log.
    pub fn has_unsynced_truncation(&self) -> bool {
        !self.durability.are_truncations_synced()
    }

    /// Removes everything; the next record gets `offset`. If that fails nothing can be appended; it may be tried again.
    pub fn truncate_fully_and_start_at(&mut self, offset: Offset) -> Result<(), LogError> {
        self.restart_with(offset, &[])
    }

    /// The same, with synced files to rename from the first path to the second. After a crash, a log that starts at `offset` has them.
    pub(super) fn restart_with(&mut self, offset: Offset, staged: &[(PathBuf, PathBuf)]) -> Result<(), LogError> {
        // Should old segments come back beside the new one, recovery would take the gap for compaction.
        let must_sync = self.may_have_gaps() || !staged.is_empty();
        self.begin_truncation(offset)?;
        self.cut_at = Some(Offset::ZERO);
        self.mark_segments_deleted(0..self.segments.len(), i64::MIN)?;
        self.producers
            .clear(&self.dir)
            .map_err(|source| self.torn_by("removing the producer snapshots of", source))?;
        if must_sync {
            self.sync_and_install(staged).map_err(|source| self.torn_by("restarting", source))?;
        }
        // Only now: the file of a new segment may have the name of an old one.
        self.segments
            .restart(&self.dir, offset, self.config.index_interval_bytes)
            .map_err(|source| self.torn_by("creating a segment in", source))?;
        self.torn = false;
        self.log_start = offset;
        self.log_end = offset;
        self.durability.restart_at(offset);
        self.durability.on_epochs(true);
        self.epochs.clear();
        Ok(())
    }

    fn sync_and_install(&self, staged: &[(PathBuf, PathBuf)]) -> std::io::Result<()> {
        self.dir.sync()?;
        for (from, to) in staged {
            self.dir.disk().rename(from, to)?;
        }
        if staged.is_empty() { Ok(()) } else { self.dir.sync() }
    }

    /// The next sync makes the truncation durable.
    fn begin_truncation(&mut self, offset: Offset) -> Result<(), LogError> {
        self.abort_cleaning()?;
        self.revoke_journaled(self.segments.len() - 1)?;
        self.cleaning.forget_above(offset);
        self.cut_at = Some(self.cut_at.map_or(offset, |cut| cut.min(offset)));
        self.durability.on_truncation(offset);
        Ok(())
    }
}

fn truncate_segment(segment: &Segment, offset: Offset) -> std::io::Result<Offset> {
    let truncated = match segment.truncate_to(offset) {
        Err(ScanError::Invalid { .. }) if segment.distrust_indexes()? => segment.truncate_to(offset),
        truncated => truncated,
    };
    truncated.map_err(|error| match error {
        ScanError::Io(error) => error,
        invalid => std::io::Error::new(std::io::ErrorKind::InvalidData, invalid.to_string()),
    })
}
