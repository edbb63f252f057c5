//! Moves a log to another directory: a future log copies it, follows its truncations, and replaces it once it has caught up.
//!
//! The future log is an ordinary log, written with [`PartitionLog::append_as_follower`]. [`PartitionLog::replace_current`] gives it the
//! partition's folder name, and the current log's other state. For a moment both logs have that name, each in its directory: the old one
//! stays until the new one is durable. After a crash, [`PartitionLog::compare_progress`] chooses between them.

use std::cmp::Ordering;
use std::path::PathBuf;
use std::sync::Arc;

use dohle_protocol::id::{LeaderEpoch, Offset};

use super::{LogError, PartitionLog};
use crate::epoch_cache::EpochCache;
use crate::manifest::Manifest;
use crate::producer_state::ProducerState;

impl PartitionLog {
    /// The lowest offset to which the log has been truncated since the last call. A future log must be truncated there too.
    pub fn take_truncation(&mut self) -> Option<Offset> {
        self.cut_at.take()
    }

    /// Whether the log has been truncated since [`PartitionLog::take_truncation`].
    pub fn was_truncated(&self) -> bool {
        self.cut_at.is_some()
    }

    /// Advances the log end offset to `offset`, leaving a gap.
    pub fn skip_to(&mut self, offset: Offset, now_ms: i64) -> Result<(), LogError> {
        if offset > self.log_end {
            self.roll_at(offset, now_ms)?;
            self.log_end = offset;
        }
        Ok(())
    }

    /// Empties this copy, and restarts it at `offset` with the [producers](crate::ReadView::producers_at) that its source had there.
    pub fn restart_copy(&mut self, offset: Offset, producers: ProducerState) -> Result<(), LogError> {
        self.restart_with(offset, EpochCache::default(), Some(producers))
    }

    /// Truncates this future log to `offset`. If no record is left, it restarts at offset zero like a new copy, because the producer state
    /// of its deleted records may no longer match its source.
    pub fn truncate_copy(&mut self, offset: Offset) -> Result<(), LogError> {
        if offset <= self.log_start {
            return self.truncate_fully_and_start_at(Offset::ZERO);
        }
        self.truncate_to(offset).map(drop)
    }

    /// Truncates this log where it diverges from `other`, by comparing leader epochs as a follower does (KIP-101, KIP-279).
    pub fn truncate_to_common_prefix(&mut self, other: &PartitionLog) -> Result<(), LogError> {
        loop {
            let (Some(mine), Some(theirs)) = (self.epochs.latest(), other.epochs.latest()) else {
                return self.truncate_fully_and_start_at(Offset::ZERO);
            };
            let mine = mine.epoch;
            let their_end = other.end_offset_for_epoch(mine.min(theirs.epoch));
            let my_end = self.end_offset_for_epoch(their_end.epoch);
            let end = my_end.end_offset.min(their_end.end_offset);
            // The epochs do not cover deleted records, in which the logs may have diverged.
            if end <= self.log_start.max(other.log_start) {
                return self.truncate_fully_and_start_at(Offset::ZERO);
            }
            self.truncate_to(end)?;
            if their_end.epoch == mine {
                return Ok(());
            }
        }
    }

    /// Orders two logs of one partition by latest leader epoch, then by log end offset, and then by the absence of damage.
    /// Of two empty logs, the placeholder for a missing one comes first, unless that is known to have had records.
    pub fn compare_progress(&self, other: &PartitionLog) -> Ordering {
        let progress = |log: &PartitionLog| {
            let epoch = log.epochs.latest().map_or(LeaderEpoch::NONE, |latest| latest.epoch);
            let known_end = log.log_end.max(log.former_end.unwrap_or_default());
            let is_placeholder = log.lost_end.is_some() && known_end == Offset::ZERO;
            (epoch, log.log_end, !log.has_damage(), known_end, !is_placeholder)
        };
        progress(self).cmp(&progress(other))
    }

    /// Whether this log has, or had before deletion, all records of `other`, a log of the same partition.
    pub fn contains(&self, other: &PartitionLog) -> bool {
        if other.size_in_bytes() == 0 {
            return true;
        }
        // Ignore a latest epoch that has no record yet.
        let epoch = other.last_record_epoch();
        let end = self.end_offset_for_epoch(epoch);
        end.epoch == epoch && end.end_offset >= other.log_end && !self.has_damage()
    }

    /// Makes this future log, which has all records of `other`, the partition's current log in `dir`. Until this log is synced, `other`
    /// must stay on disk, and nothing may be appended to it. After an error both logs are unchanged.
    pub fn replace_current(&mut self, other: &mut PartitionLog, dir: PathBuf) -> Result<(), LogError> {
        assert_eq!(self.log_end, other.log_end, "a copy that is not complete");
        // Remove the deleted files now, because the rename invalidates their paths.
        self.take_removable_files(i64::MAX).remove();
        // A future log that an older release began to copy lacks the state of producers whose records were deleted.
        let lacks_producers = self.segments.first_offset() > Offset::ZERO && !self.producers().includes(other.producers());
        if lacks_producers {
            self.store_producers_of(other)?;
        } else {
            let written = other.producers.write_snapshot_into(&self.dir, self.log_end);
            written.map_err(|source| self.error("writing the producer snapshot of", source))?;
        }
        if !other.tiered.is_empty() {
            // Store the leader epochs now, because recovery cannot read those of tiered records from the future log's batches.
            self.commit_manifest(&Manifest {
                epochs: other.epochs.clone(),
                ..self.describe_from(0)
            })?;
        }
        other
            .noted_loss()
            .and_then(|former_end| self.note_loss(former_end))
            .map_err(|source| self.error("completing", source))?;
        self.rename(dir)?;
        self.producers.take_over(&mut other.producers, self.log_end);
        self.log_start = other.log_start.max(self.segments.first_offset());
        self.epochs = other.epochs.clone();
        self.tiered = other.tiered.clone();
        self.epochs.truncate_from_start(self.earliest_offset());
        self.config = Arc::clone(&other.config);
        self.set_cleaned_to(other.cleaned_to());
        if self.gaps.end < other.gaps.end {
            self.gaps.end = other.gaps.end;
            self.manifest.mark_outdated();
        }
        self.seen_ms = other.seen_ms;
        self.write_buffers.clone_from(&other.write_buffers);
        self.durability.on_move();
        Ok(())
    }

    /// Makes the producer state of `other` durable at the end of this log. Rolls and syncs first, because recovery retains a snapshot only
    /// at the start of a segment, and trusts it only if the earlier records are synced.
    fn store_producers_of(&mut self, other: &PartitionLog) -> Result<(), LogError> {
        self.roll(other.seen_ms)?;
        if let Some(target) = self.take_sync_target() {
            let synced = target.sync(&**self.dir.disk());
            synced.map_err(|error| self.sync_error("syncing", error))?;
            self.on_synced(&target);
        }
        self.replace_snapshot(self.log_end, other.producers())
    }
}
