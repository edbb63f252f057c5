//! Tiered storage in a log, which then has two start offsets: the earliest of both tiers, and the first local one.

use std::ops::Range;

use dohle_protocol::id::{LeaderEpoch, Offset};

use super::{LogError, PartitionLog};
use crate::epoch_cache::{EpochCache, EpochStart};
use crate::file_name;
use crate::manifest::ManifestUpdate;
use crate::producer_snapshot::ProducerSnapshotEntry;
use crate::producer_state::ProducerState;
use crate::producers::Replay;

/// The properties of a segment that retention and uploads use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SegmentSummary {
    pub base_offset: Offset,
    /// The next segment's base offset, or the log end offset.
    pub end_offset: Offset,
    pub bytes: u64,
    /// The segment's max timestamp. The file's modification time replaces a missing one, or a future one in a tiered segment.
    pub newest_ms: i64,
}

impl PartitionLog {
    /// The first offset of both tiers: the log start offset that clients see.
    #[inline]
    pub fn earliest_offset(&self) -> Offset {
        if self.tiered.is_empty() {
            self.log_start
        } else {
            self.tiered.start.min(self.log_start)
        }
    }

    /// Sets the offsets that are in tiered storage according to the committed metadata. Records below them are deleted in both tiers.
    pub fn set_tiered(&mut self, offsets: Range<Offset>) {
        let start = offsets.start.min(self.log_end);
        self.tiered = offsets;
        // Skip lost local segments whose records the remote store serves.
        let lost_ends = self.segments.iter().filter_map(|segment| Some(segment.loss()?.offsets.end));
        let start = lost_ends.filter(|end| *end <= self.tiered.end).fold(start, Ord::max);
        self.raise_local_start(start);
    }

    /// Stops serving local records below `offset`, after compaction has rewritten their tiered copies.
    /// Otherwise a consumer could read a local value whose tombstone has been removed from the remote store.
    pub fn supersede_local_before(&mut self, offset: Offset) {
        self.raise_local_start(offset.min(self.tiered.end).min(self.log_end));
    }

    /// This log's leader epoch at the last tiered offset, where the remote store has `tiered_epoch`. `None` if it is unknown.
    ///
    /// Once that record is deleted locally, only the checkpoint has its epoch, and 0.3.0 left outdated checkpoints after a crash.
    /// So an older epoch is ignored if the first local record continues the tiered ones.
    pub fn epoch_at_tiered_end(&self, end: Offset, tiered_epoch: LeaderEpoch) -> Option<LeaderEpoch> {
        let continues = self.segments.first_offset() == end && self.epochs.epoch_at(end) >= Some(tiered_epoch);
        self.epochs.epoch_at(end - 1).filter(|epoch| *epoch >= tiered_epoch || !continues)
    }

    /// Summarizes each segment, oldest first. The last is the active segment.
    pub fn segment_summaries(&self, now_ms: i64) -> Result<Vec<SegmentSummary>, LogError> {
        let summary = |at: usize| {
            let segment = &self.segments[at];
            let end_offset = self.segments.get(at + 1).map_or(self.log_end, |next| next.base_offset());
            let latest_ms = if end_offset <= self.tiered.end { now_ms } else { i64::MAX };
            Ok(SegmentSummary {
                base_offset: segment.base_offset(),
                end_offset,
                bytes: segment.size(),
                newest_ms: match segment.max_timestamp()?.filter(|timestamp| (0..=latest_ms).contains(timestamp)) {
                    Some(timestamp) => timestamp,
                    None if segment.size() == 0 => self.rolled_at_ms,
                    None => self.written_ms(segment)?,
                },
            })
        };
        let summaries: Result<_, _> = (0..self.segments.len()).map(summary).collect();
        summaries.map_err(|source| self.error("checking the age of", source))
    }

    /// The creation time of the active segment's file, or `None` if the file system does not record it.
    pub fn active_segment_created_ms(&self) -> Option<i64> {
        let path = self.dir.file(self.segments.active().base_offset(), file_name::LOG);
        self.dir.disk().created_ms(&path).ok()
    }

    /// Deletes the segments that end at or below `offset`, but none with a record that is neither tiered nor deleted. Returns how many.
    pub fn delete_local_before(&mut self, offset: Offset, now_ms: i64) -> Result<usize, LogError> {
        self.delete_oldest(self.count_local_before(offset), now_ms)
    }

    /// Returns the update of the log's segment manifest that precedes [`PartitionLog::delete_local_before`], if one is needed.
    pub fn prepare_local_deletion(&mut self, offset: Offset) -> Option<ManifestUpdate> {
        self.prepare_deletion(self.count_local_before(offset))
    }

    fn count_local_before(&self, offset: Offset) -> usize {
        let bound = offset.min(self.tiered.end.max(self.log_start));
        let closed = self.segments[1..].partition_point(|next| next.base_offset() <= bound);
        let has_active = self.log_end <= bound && self.segments.active().size() > 0;
        closed + usize::from(has_active)
    }

    /// Replaces the log, durably, by an empty one that continues the tiered records at `end`, with their leader epochs and producers.
    /// A full disk leaves the log as it was.
    pub fn continue_tiered(
        &mut self,
        end: Offset,
        epochs: &[EpochStart],
        producers: &[ProducerSnapshotEntry],
        now_ms: i64,
    ) -> Result<(), LogError> {
        let mut cache = EpochCache::default();
        for entry in epochs.iter().filter(|entry| entry.start_offset < end) {
            cache.assign(entry.epoch, entry.start_offset);
        }
        self.restart_with(end, cache, Some(ProducerState::from_snapshot(producers, now_ms)))?;
        self.sync().map(drop)
    }

    /// Whether the snapshot is lost that had the producers of the records in `tiered`, which are no longer on this disk.
    pub fn lacks_producers_of(&self, tiered: Range<Offset>) -> bool {
        let first = self.segments.first_offset();
        self.producers.lacks_earlier_producers && tiered.start < first && (first..=self.log_end).contains(&tiered.end)
    }

    /// Rebuilds the producer state from that at `end`, where the tiered records end.
    pub fn restore_producers(&mut self, end: Offset, producers: &[ProducerSnapshotEntry], now_ms: i64) -> Result<(), LogError> {
        self.sync()?;
        self.replace_snapshot(end, &ProducerState::from_snapshot(producers, now_ms))?;
        let replay = Replay {
            dir: &self.dir,
            segments: &self.segments,
            now_ms,
            snapshots_up_to: end,
            trust_absence: false,
            prefixes: &[],
        };
        let reloaded = self.producers.reload(replay);
        reloaded.map_err(|source| self.error("reading the producers of", source))?;
        self.date_loaded_producers(now_ms);
        Ok(())
    }
}
