//! The log's side of compaction by [`cleaner`](crate::cleaner): selects dirty segments, swaps in cleaned ones, and rolls back unfinished
//! swaps on deletion or truncation.

use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use dohle_protocol::id::Offset;

use super::{LogError, PartitionLog};
use crate::cleaner::{self, CleanError, Cleaning, Dirtiness};
use crate::file_name;
use crate::manifest::{ManifestUpdate, Swap};
use crate::segment::Segment;
use crate::transient_error::TransientError;

#[derive(Debug, Default)]
pub(super) struct CleaningState {
    /// No key occurs twice below this offset. `None` if the log was never cleaned.
    cleaned_to: Option<Offset>,
    /// The abort flag of the running round, if there is one.
    stop: Weak<AtomicBool>,
    /// The base offset of the segment whose `.log.swap` file exists, during a swap.
    swapping: Option<Offset>,
    /// The cleaned segment that is being swapped in. Every stored list of segments must name it until the swap ends or is rolled back.
    pub(super) announced: Option<Swap>,
}

impl CleaningState {
    pub(super) fn stop(&self) {
        if let Some(stop) = self.stop.upgrade() {
            stop.store(true, Ordering::Release);
        }
    }

    /// Marks the log as dirty from `offset` on, after a truncation.
    pub(super) fn forget_above(&mut self, offset: Offset) {
        self.cleaned_to = self.cleaned_to.map(|cleaned_to| cleaned_to.min(offset));
    }
}

impl PartitionLog {
    /// The offset below which the log has been compacted, for `cleaner-offset-checkpoint`.
    pub fn cleaned_to(&self) -> Option<Offset> {
        self.cleaning.cleaned_to
    }

    /// Sets the offset below which the log has been compacted. `None` means that it never was.
    pub fn set_cleaned_to(&mut self, offset: Option<Offset>) {
        self.cleaning.cleaned_to = offset;
    }

    /// Compaction has relied only on the records below this offset, and on the outcomes of their transactions.
    ///
    /// Unlike [`PartitionLog::cleaned_to`], it covers unfinished rounds, and batches that another replica had compacted.
    pub fn compacted_end(&self) -> Offset {
        match self.cleaning.cleaned_to {
            None if !self.config.compact => Offset::ZERO,
            cleaned_to => self.gaps.end.max(cleaned_to.unwrap_or_default()),
        }
    }

    /// Whether the records below `offset` may be incomplete without the later ones, because of compaction. May read a segment.
    pub fn has_compaction_relied_on(&self, offset: Offset) -> Result<bool, LogError> {
        let end = self.compacted_end();
        if end <= self.log_start || offset <= self.log_start {
            return Ok(false);
        }
        let stable = || self.read_view().last_stable_offset_at(&**self.dir.disk(), offset, self.seen_ms);
        Ok(end > offset || end > stable().map_err(|source| self.error("reading the producers of", source))?)
    }

    /// Measures the dirty section of the closed segments below `last_stable_offset`.
    pub fn dirtiness(&self, last_stable_offset: Offset, now_ms: i64) -> Result<Dirtiness, LogError> {
        let first_dirty = match self.cleaning.cleaned_to {
            Some(offset) if (self.log_start..=self.log_end).contains(&offset) => offset,
            _ => self.log_start,
        };
        // A record may be removed only if the record that supersedes it is durable.
        let bound = last_stable_offset.min(self.durability.synced());
        Dirtiness::of(&self.segments, first_dirty, bound, &self.config, now_ms).map_err(|source| self.error("reading", source))
    }

    /// The time until the active segment must be rolled for `max.compaction.lag.ms` without an append, or until that can first be
    /// necessary if it is empty. `None` if the lag is unlimited.
    ///
    /// Records may arrive with old timestamps. So that each does not cause a round, a young segment must have been idle for `idle_ms`.
    pub fn time_to_overdue_roll_ms(&self, idle_ms: i64, now_ms: i64) -> Result<Option<i64>, LogError> {
        let (active, lag_ms) = (self.segments.active(), self.config.max_compaction_lag_ms);
        if !self.config.compact || lag_ms == i64::MAX {
            return Ok(None);
        }
        if active.size() == 0 {
            return Ok(Some(lag_ms.max(idle_ms)));
        }
        let failed = |source| self.error("checking the age of", source);
        let first_ms = active.first_timestamp().map_err(failed)?.unwrap_or(self.rolled_at_ms);
        let idle_at_ms = self.written_ms(active).map_err(failed)?.saturating_add(idle_ms);
        let earliest_ms = idle_at_ms.min(self.rolled_at_ms.saturating_add(lag_ms));
        Ok(Some(first_ms.saturating_add(lag_ms).max(earliest_ms).saturating_sub(now_ms)))
    }

    /// Begins a round over the range of `dirtiness`. Returns `None` if a round is running, or there is nothing to clean.
    pub fn begin_cleaning(&mut self, dirtiness: &Dirtiness, now_ms: i64) -> Option<Cleaning> {
        if self.cleaning.stop.strong_count() > 0 || self.torn || dirtiness.dirty_bytes == 0 {
            return None;
        }
        let stop = Arc::new(AtomicBool::new(false));
        self.cleaning.stop = Arc::downgrade(&stop);
        let dir = self.dir.clone();
        let config = Arc::clone(&self.config);
        Some(Cleaning::new(
            dir,
            config,
            &self.read_view(),
            self.producers.state(),
            dirtiness,
            stop,
            now_ms,
        ))
    }

    /// Aborts the running cleaning round, if any, so that a copy of the log does not mix cleaned and uncleaned segments.
    pub fn stop_cleaning(&mut self) -> Result<(), LogError> {
        self.abort_cleaning()
    }

    /// Prepares a manifest that allows both the old segments and the new one. It must be durable before the swap begins.
    pub(crate) fn announce_swap(&mut self, round: &Cleaning, old: &[Arc<Segment>], new: &Segment) -> Result<ManifestUpdate, CleanError> {
        let range = self.find_unchanged(round, old).ok_or(CleanError::Stopped)?;
        let end = self.segments[range.end].base_offset();
        // Allow offset gaps in the cleaned segment, because a truncation can make it the last one, which recovery checks for gaps.
        // Later segments of the round have the records that supersede the removed ones.
        self.gaps.extend_to(end.max(round.end()));
        self.cleaning.announced = Some(Swap { segment: new.entry(), end });
        Ok(self.prepare_manifest(&self.describe_from(0)))
    }

    /// Renames the cleaned log file to `.swap`. Once the directory is synced, recovery completes the swap after a crash.
    pub(crate) fn begin_swap(&mut self, round: &Cleaning, old: &[Arc<Segment>], new: &Segment) -> Result<(), CleanError> {
        let range = self.find_unchanged(round, old).ok_or(CleanError::Stopped)?;
        self.revoke_journaled(range.end - 1)?;
        let base_offset = new.base_offset();
        new.rename(file_name::LOG, &self.dir.file_as(base_offset, file_name::LOG, file_name::SWAP))
            .map_err(|source| match TransientError::of(&source) {
                // No segment has been replaced yet, so a later round can retry.
                Some(_) => round.io("renaming a cleaned segment in", source),
                None => self.error("renaming a cleaned segment of", source).into(),
            })?;
        self.cleaning.swapping = Some(base_offset);
        Ok(())
    }

    pub(crate) fn finish_swap(&mut self, round: &Cleaning, old: &[Arc<Segment>], new: &Arc<Segment>) -> Result<(), CleanError> {
        let range = self
            .find_unchanged(round, old)
            .filter(|_| self.cleaning.swapping == Some(new.base_offset()))
            .ok_or(CleanError::Stopped)?;
        self.exchange(range, new)
            .map_err(|source| self.torn_by("swapping segments of", source))?;
        self.cleaning.swapping = None;
        self.cleaning.announced = None;
        self.manifest.mark_outdated();
        Ok(())
    }

    /// The indexes of the `old` segments in the list, or `None` if the log was truncated, moved or torn, or has lost one of them.
    fn find_unchanged(&self, round: &Cleaning, old: &[Arc<Segment>]) -> Option<Range<usize>> {
        let is_same_log = self.is_cleaned_by(round) && !self.torn && !round.is_stopped();
        let at = self.segments.iter().position(|segment| Arc::ptr_eq(segment, &old[0]))?;
        let range = at..at + old.len();
        let found = self.segments.get(range.clone())?;
        let is_same = found.iter().zip(old).all(|(one, other)| Arc::ptr_eq(one, other));
        (is_same_log && is_same && range.end < self.segments.len()).then_some(range)
    }

    fn exchange(&mut self, range: Range<usize>, new: &Arc<Segment>) -> io::Result<()> {
        let old = self.segments[range.clone()].to_vec();
        let remove_at_ms = self.removal_time_ms(self.seen_ms);
        for segment in &old {
            self.segments.mark_one_deleted(&self.dir, segment, remove_at_ms)?;
            if segment.base_offset() != new.base_offset() {
                self.producers.drop_snapshot(&self.dir, segment.base_offset());
            }
        }
        // Rename the log file first: recovery that finds `.log.swap` removes the indexes that have their final names.
        for extension in file_name::SEGMENT.into_iter().rev() {
            new.rename(extension, &self.dir.file(new.base_offset(), extension))?;
        }
        self.segments.replace(range, new);
        Ok(())
    }

    /// Aborts the running round, and rolls back its swap. Call it before segments are deleted or truncated, so that no round restores them.
    pub(super) fn abort_cleaning(&mut self) -> Result<(), LogError> {
        self.cleaning.stop();
        let Some(base_offset) = self.cleaning.swapping.take() else {
            self.cleaning.announced.take_if(|_| !self.torn);
            return Ok(());
        };
        let name = |suffix| self.dir.file_as(base_offset, file_name::LOG, suffix);
        self.dir
            .disk()
            .rename(&name(file_name::SWAP), &name(file_name::CLEANED))
            .map_err(|source| self.torn_by("rolling back a segment swap of", source))?;
        cleaner::discard_cleaned(&self.dir, base_offset);
        // Without this sync, a crash could restore the `.swap` file, and recovery would install it over later appends.
        self.dir.sync().map_err(|source| self.torn_by("syncing", source))?;
        self.cleaning.announced = None;
        Ok(())
    }

    pub(crate) fn torn_in_swap(&mut self, round: &Cleaning, source: io::Error) -> CleanError {
        // The files may be gone because the partition was deleted.
        if !self.is_cleaned_by(round) {
            return CleanError::Stopped;
        }
        self.torn_by("syncing", source).into()
    }

    /// Removes the output of a failed round.
    pub(crate) fn discard_cleaned(&mut self, round: &Cleaning, base_offset: Offset) {
        // Once `.log.swap` exists, only `abort_cleaning` may roll it back.
        if self.is_cleaned_by(round) && self.cleaning.swapping.is_none() && !self.torn {
            self.cleaning.announced = None;
            cleaner::discard_cleaned(&self.dir, base_offset);
        }
    }

    /// Whether the log is still in the directory in which the round began.
    fn is_cleaned_by(&self, round: &Cleaning) -> bool {
        self.dir.path() == round.dir().path()
    }
}
