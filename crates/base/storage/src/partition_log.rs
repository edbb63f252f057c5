//! One partition's log: its segments, producer state, leader epochs and recovery point.
//!
//! Each of these is a type with its own state and files. The log orders their steps, and defines what holds if a step fails.

mod accepted_loss;
mod append;
mod cleaning;
mod compacted_prefix;
mod durable_mark;
mod gaps;
mod import;
mod inventory;
mod journaling;
mod moving;
mod plan;
mod producer_expiry;
mod recovery;
mod repair;
mod retention;
mod sealing;
mod segment_recovery;
mod set_aside;
mod tiering;
mod truncate;

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use dohle_protocol::ErrorCode;
use dohle_protocol::id::{LeaderEpoch, Offset, PartitionIndex, TopicId};

use crate::checker::{Checked, Checker};
use crate::durability::Durability;
use crate::epoch_cache::{EpochCache, EpochEnd};
use crate::epoch_file::EpochFile;
use crate::log_config::LogConfig;
use crate::log_file::WriteMode;
use crate::manifest::file::ManifestFile;
use crate::partition_dir::PartitionDir;
use crate::producer_state::ProducerState;
use crate::producers::Producers;
use crate::read_view::ReadView;
use crate::segment::resume_points::ResumeWriter;
use crate::segment_list::{self, RemovableFiles, SegmentList};
use crate::sync_target::SyncTarget;
use crate::transient_error::TransientError;
use crate::write_buffers::WriteBuffers;
use crate::{file_name, limits, log_dir};

use cleaning::CleaningState;
use durable_mark::DurableMark;
use gaps::Gaps;
use journaling::Journaling;

pub use append::{AppendContext, AppendError, AppendInfo, AppendOrigin};
pub use compacted_prefix::CompactedPrefix;
pub use recovery::{LogKind, OpenError, OpenState};
pub use repair::{DamagedRange, PatchError, RepairNeed};
pub use set_aside::SetAside;
pub use tiering::SegmentSummary;

/// Which partition a log belongs to; written to `partition.metadata` and used in messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogIdentity {
    pub topic: Arc<str>,
    pub partition: PartitionIndex,
    /// The topic id, or zero if it is unknown. With zero, no `partition.metadata` is written.
    pub topic_id: TopicId,
}

#[derive(Debug, thiserror::Error)]
#[error("{action} {}: {source}", path.display())]
pub struct LogError {
    pub action: &'static str,
    pub path: PathBuf,
    pub source: io::Error,
}

impl LogError {
    pub fn error_code(&self) -> ErrorCode {
        ErrorCode::KafkaStorageError
    }

    /// The kind of the error if it is transient. The log is then unchanged, and works again when the cause is gone.
    pub fn transient_error(&self) -> Option<TransientError> {
        TransientError::of(&self.source)
    }
}

/// The log of one partition. All methods that change it take `&mut self`: the caller has the lock.
#[derive(Debug)]
pub struct PartitionLog {
    dir: PartitionDir,
    identity: LogIdentity,
    config: Arc<LogConfig>,
    segments: SegmentList,
    /// The first offset that can be read from the segments.
    log_start: Offset,
    /// The offsets that are in tiered storage. The leader epoch cache covers them too.
    tiered: Range<Offset>,
    log_end: Offset,
    /// The latest current time that a caller has passed in.
    seen_ms: i64,
    /// When the active segment was created. This determines its age if its records have no timestamps.
    rolled_at_ms: i64,
    /// The base offset of the last segment that [`PartitionLog::take_blocking_future_timestamp`] has reported.
    reported_future_segment: Option<Offset>,
    producers: Producers,
    epochs: EpochCache,
    epoch_file: EpochFile,
    durability: Durability,
    durable_mark: DurableMark,
    manifest: ManifestFile,
    resume_points: ResumeWriter,
    gaps: Gaps,
    /// Why synced records may be missing at the end of the log, if recovery has found that.
    lost_end: Option<Box<str>>,
    /// The offset at which the log is known to have ended before that loss.
    former_end: Option<Offset>,
    cleaning: CleaningState,
    /// Whether a failed write has left the files in an unknown state. Appends then fail until the log is reopened.
    torn: bool,
    /// Whether [`PartitionLog::close_clean`] was called, after which no background sync may change the files.
    is_closed: bool,
    /// The lowest offset to which the log has been truncated since a move to another log directory last checked.
    cut_at: Option<Offset>,
    /// An offset and a time: all batches from that offset on were written at that time or later.
    recent: Option<(Offset, i64)>,
    /// If set, large appends wait in these buffers until the next sync writes them with direct I/O.
    write_buffers: Option<Arc<WriteBuffers>>,
    journaling: Option<Journaling>,
}

impl PartitionLog {
    /// Creates a log with these segments and default values for all other state.
    fn of_segments(dir: PartitionDir, segments: SegmentList, identity: LogIdentity, config: Arc<LogConfig>, now_ms: i64) -> PartitionLog {
        PartitionLog {
            dir,
            identity,
            config,
            segments,
            log_start: Offset::ZERO,
            tiered: Offset::ZERO..Offset::ZERO,
            log_end: Offset::ZERO,
            seen_ms: now_ms,
            rolled_at_ms: now_ms,
            reported_future_segment: None,
            producers: Producers::default(),
            epochs: EpochCache::default(),
            epoch_file: EpochFile::default(),
            durability: Durability::default(),
            durable_mark: DurableMark::Absent,
            manifest: ManifestFile::absent(),
            resume_points: ResumeWriter::default(),
            gaps: Gaps::default(),
            lost_end: None,
            former_end: None,
            cleaning: CleaningState::default(),
            torn: false,
            is_closed: false,
            cut_at: None,
            recent: None,
            write_buffers: None,
            journaling: None,
        }
    }

    pub fn identity(&self) -> &LogIdentity {
        &self.identity
    }

    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    pub fn config(&self) -> &Arc<LogConfig> {
        &self.config
    }

    /// Replaces the configuration. A new index interval applies from the next segment on.
    pub fn update_config(&mut self, config: Arc<LogConfig>) {
        if config.tiered {
            self.cleaning.stop();
        }
        self.config = config;
    }

    /// Lets large appends wait in `buffers` until the next sync writes them. A process crash loses them until then, so the caller must sync
    /// after every append, and acknowledge only synced records.
    pub fn defer_writes(&mut self, buffers: Arc<WriteBuffers>) {
        self.write_buffers = Some(buffers);
    }

    /// Writes the pending appends, and stops deferring new ones. After an error, the next append or sync writes the rest.
    pub fn stop_deferring_writes(&mut self) -> Result<(), LogError> {
        self.write_buffers = None;
        let written = self.segments.active().log().write_pending(WriteMode::PageCache);
        written.map_err(|source| self.error("appending to", source))
    }

    /// Frees the disk space that is allocated ahead for direct writes, unless some are pending.
    pub fn free_allocated_space(&mut self) -> Result<(), LogError> {
        let active = self.segments.active();
        if active.log().has_pending_below(u64::MAX) {
            return Ok(());
        }
        let freed = active.log().finish(active.size());
        freed.map_err(|source| self.error("freeing space in", source))
    }

    /// The first local offset. See also [`PartitionLog::earliest_offset`].
    pub fn log_start_offset(&self) -> Offset {
        self.log_start
    }

    pub fn log_end_offset(&self) -> Offset {
        self.log_end
    }

    /// The offset below which all records survive a power cut.
    pub fn durable_end(&self) -> Offset {
        self.durability.durable()
    }

    /// The offset below which the records and the files that describe them are durable. Only a journaled log has durable records above it.
    pub fn recovery_point(&self) -> Offset {
        self.durability.synced()
    }

    /// The first offset of the oldest open or unreplicated transaction, or `high_watermark` if that is lower.
    pub fn last_stable_offset(&mut self, high_watermark: Offset) -> Offset {
        self.producers.last_stable_offset(high_watermark)
    }

    pub fn size_in_bytes(&self) -> u64 {
        self.segments.size_in_bytes()
    }

    pub fn segment_count(&self) -> usize {
        self.segments.len()
    }

    pub fn active_base_offset(&self) -> Offset {
        self.segments.active().base_offset()
    }

    pub fn producers(&self) -> &ProducerState {
        self.producers.state()
    }

    pub fn epochs(&self) -> &EpochCache {
        &self.epochs
    }

    /// Where the local log starts, if it knows only epochs after `epoch`, and has no batch before the first of them.
    /// It reads the log to find that out, because an imported epoch cache may lack the epochs of the first batches.
    pub fn leading_gap_after(&self, epoch: LeaderEpoch) -> Option<Offset> {
        let start = self.log_start.max(self.segments.first_offset());
        let first = self
            .epochs
            .entries()
            .first()
            .filter(|it| epoch < it.epoch && start < it.start_offset)?;
        let segments = &self.segments[segment_list::segment_of(&self.segments, start)..];
        let found = segments.iter().find_map(|segment| Checker::seek(segment, start, None).transpose());
        matches!(found, Some(Ok(Checked::Intact(_, batch))) if batch.base_offset >= first.start_offset).then_some(start)
    }

    /// The largest epoch that is no larger than `epoch`, and the offset after its last record.
    pub fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> EpochEnd {
        self.epochs.end_offset_for(epoch, self.log_end)
    }

    /// Starts a leader epoch at the log end offset. An append does that implicitly; this is for a leader that may commit older records
    /// before it appends any. The entry survives a process crash at once, and a power cut after the next sync.
    pub fn begin_epoch(&mut self, epoch: LeaderEpoch) -> io::Result<()> {
        let is_known = self.epochs.latest().is_some_and(|latest| latest.epoch >= epoch);
        if is_known || !self.epochs.assign(epoch, self.log_end) {
            return Ok(());
        }
        self.durability.on_epochs(true);
        let (path, content) = self.epoch_checkpoint();
        self.dir.disk().write(&path, &content)
    }

    /// The leader epoch of the last record, or of the last deleted one if the log is empty.
    pub fn last_record_epoch(&self) -> LeaderEpoch {
        let epoch = match self.epochs.latest() {
            Some(latest) if latest.start_offset == self.log_end && self.earliest_offset() < self.log_end => {
                self.epochs.epoch_at(self.log_end - 1)
            }
            latest => latest.map(|latest| latest.epoch),
        };
        epoch.unwrap_or(LeaderEpoch::NONE)
    }

    pub fn read_view(&self) -> ReadView {
        ReadView {
            segments: self.segments.shared(),
            log_start: self.log_start,
            log_end: self.log_end,
            recent_from: Offset(i64::MAX),
            cleaned_to: self.cleaned_to().unwrap_or(Offset::ZERO),
        }
    }

    /// A snapshot for reading without the lock, which skips the checksums of batches that have just been written.
    #[inline]
    pub fn read_view_at(&self, now_ms: i64) -> ReadView {
        let mut view = self.read_view();
        if let Some(from) = self.recent_from(now_ms) {
            view.recent_from = from.max(self.segments.active().base_offset());
        }
        view
    }

    #[inline]
    fn recent_from(&self, now_ms: i64) -> Option<Offset> {
        let (from, since_ms) = self.recent?;
        (now_ms.abs_diff(since_ms) <= limits::RECENT_MS_MAX as u64).then_some(from)
    }

    /// The files to sync so that all appends and truncations so far are durable, or `None` if they already are.
    pub fn take_sync_target(&mut self) -> Option<SyncTarget> {
        if self.is_synced() {
            return None;
        }
        self.on_file_sync();
        self.segments.active().log().begin_sync();
        Some(self.file_target())
    }

    fn file_target(&mut self) -> SyncTarget {
        let manifest = self.manifest_for_sync();
        let durability = &self.durability;
        let mut files = self.segments.files_to_sync(durability.synced());
        let mut dirs = Vec::new();
        let dir = self.dir.path();
        if !durability.are_names_synced() || !durability.are_epochs_synced() {
            dirs.push(dir.to_owned());
        }
        if !durability.are_names_synced() {
            if !self.producers().is_empty() {
                // Sync the new producer snapshots too, because recovery does not rebuild a snapshot below the recovery point.
                let starts = self.segments.iter().rev().map(|segment| segment.base_offset());
                let unsynced = starts.take_while(|start| *start >= durability.synced() && *start > Offset::ZERO);
                files.extend(unsynced.map(|start| self.dir.disk().file(self.dir.file(start, file_name::SNAPSHOT))));
            }
            if durability.is_dir_new() {
                dirs.extend(dir.parent().map(Path::to_owned));
                if !self.identity.topic_id.is_zero() {
                    files.push(self.dir.disk().file(dir.join(file_name::PARTITION_METADATA)));
                }
            }
        }
        let active = self.segments.active().log();
        SyncTarget {
            up_to: self.log_end,
            journal: None,
            leaves_files_unsynced: false,
            is_awaited: self.is_journaled(),
            pending: active.has_pending_below(u64::MAX).then(|| Arc::clone(active)),
            files,
            epochs: (!durability.are_epochs_synced()).then(|| self.epoch_file.update(&self.dir, &self.epochs)),
            manifest,
            dirs,
            is_elsewhere: self.dir.is_linked(),
            mark: durability.mark(),
        }
    }

    /// Records that `target` has been synced. Returns the new [`PartitionLog::durable_end`].
    pub fn on_synced(&mut self, target: &SyncTarget) -> Offset {
        if let Some(update) = &target.manifest {
            self.manifest.on_synced(update);
        }
        if target.leaves_files_unsynced {
            self.durability.on_journaled(target.up_to, target.mark);
        } else {
            self.durability.on_synced(target.up_to, target.mark);
        }
        if !target.dirs.is_empty() && self.durability.are_names_synced() {
            self.on_names_synced();
        }
        if !self.has_unsynced_files() {
            self.durability.catch_up_with_journal();
        }
        self.confirm_durable_mark();
        self.durable_end()
    }

    /// Makes everything durable now. Blocks.
    pub fn sync(&mut self) -> Result<Offset, LogError> {
        if let Some(target) = self.take_sync_target() {
            target
                .sync(&**self.dir.disk())
                .map_err(|error| self.error("syncing", error.into()))?;
            self.on_synced(&target);
        }
        Ok(self.durability.synced())
    }

    /// Writes the in-memory indexes, producer state and epochs. After [`crate::LogDir::mark_clean_shutdown`], which syncs them, the log
    /// opens without recovery. Nothing may be appended afterwards.
    pub fn close_clean(&mut self) -> Result<(), LogError> {
        let action = "closing";
        if self.torn {
            return Err(self.error(action, io::Error::other("an earlier append failed")));
        }
        self.is_closed = true;
        self.epoch_file.retire();
        for segment in self.segments.iter() {
            segment.finish().map_err(|source| self.error(action, source))?;
        }
        self.producers
            .write_last_snapshot(&self.dir, self.log_end)
            .map_err(|source| self.error(action, source))?;
        if !self.durability.are_epochs_synced() {
            let (path, content) = self.epoch_checkpoint();
            self.dir
                .disk()
                .write(&path, &content)
                .map_err(|source| self.error(action, source))?;
        }
        self.close_manifest().map_err(|source| self.error(action, source))?;
        self.take_removable_files(i64::MAX).remove();
        self.segments.close_files();
        Ok(())
    }

    /// Renames the directory, so that its name is free and a restart removes it. Returns the new path, to be removed by the caller with
    /// [`crate::Disk::remove_dir`] when readers are gone.
    pub fn mark_deleted(&mut self) -> Result<PathBuf, LogError> {
        self.cleaning.stop();
        self.segments.active().log().abandon();
        let target = log_dir::renamed_for_deletion(self.dir.path());
        self.rename(target.clone())?;
        Ok(target)
    }

    /// Renames the log's directory. After an error its path is unchanged.
    fn rename(&mut self, dir: PathBuf) -> Result<(), LogError> {
        self.revoke_journaled(self.segments.len() - 1)?;
        // Journal entries identify a log by its directory's name, which another log may take now.
        self.journaling = None;
        self.manifest.retire();
        self.epoch_file.retire();
        self.dir.rename(dir).map_err(|source| self.error("renaming", source))?;
        self.segments.moved_to(self.dir.path());
        Ok(())
    }

    /// Takes the files of deleted segments whose deletion delay has passed, and that no reader uses any more.
    pub fn take_removable_files(&mut self, now_ms: i64) -> RemovableFiles {
        self.segments.take_removable_files(self.dir.disk(), now_ms)
    }

    /// The first range of offsets that is lost because a closed, synced segment is missing or truncated.
    pub fn first_missing(&self) -> Option<Range<Offset>> {
        let losses = self.segments.iter().filter_map(|segment| segment.loss());
        losses
            .map(|loss| loss.offsets.start.max(self.log_start)..loss.offsets.end)
            .find(|lost| !lost.is_empty())
    }

    /// The reason why synced records may be missing at the end of the log, as found when it was opened.
    /// The caller must call [`PartitionLog::note_loss`] before it lowers the checkpointed recovery point.
    pub fn lost_end(&self) -> Option<&str> {
        self.lost_end.as_deref()
    }

    /// The offset at which the log is known to have ended before [`PartitionLog::lost_end`]. `None` if only a checkpoint suggests
    /// that loss, since checkpoints have no checksum.
    pub fn former_end(&self) -> Option<Offset> {
        self.former_end
    }

    /// Stores the log's former end in the `records-lost` marker. `None` removes it, once no other node relies on the lost records.
    pub fn note_loss(&self, former_end: Option<Offset>) -> io::Result<()> {
        self.dir.note_loss(former_end)
    }

    /// The former end in the `records-lost` marker, if an earlier start has found records missing.
    pub fn noted_loss(&self) -> io::Result<Option<Offset>> {
        self.dir.noted_loss()
    }

    /// Removes segments from the list, and marks their files as deleted. Reads that have already begun can still use them.
    fn remove_segments(&mut self, range: Range<usize>, now_ms: i64) -> Result<(), LogError> {
        self.abort_cleaning()?;
        if !range.is_empty() {
            self.revoke_journaled(range.end - 1)?;
        }
        let remove_at_ms = self.removal_time_ms(now_ms);
        self.segments
            .mark_deleted(&self.dir, range.clone(), remove_at_ms)
            .map_err(|source| self.torn_by("deleting a segment of", source))?;
        self.segments.remove(range);
        Ok(())
    }

    /// When the files of a segment that is deleted now may be removed.
    fn removal_time_ms(&self, now_ms: i64) -> i64 {
        now_ms.saturating_add(self.config.file_delete_delay_ms)
    }

    /// Makes the log reject appends until it is reopened, and builds the error for a step that has left its files half changed.
    fn torn_by(&mut self, action: &'static str, source: io::Error) -> LogError {
        self.torn = true;
        self.error(action, source)
    }

    fn error(&self, action: &'static str, source: io::Error) -> LogError {
        LogError {
            action,
            path: self.dir.path().to_owned(),
            source,
        }
    }

    fn epoch_checkpoint(&self) -> (PathBuf, Vec<u8>) {
        (
            self.dir.path().join(file_name::LEADER_EPOCH_CHECKPOINT),
            self.epochs.to_checkpoint().into_bytes(),
        )
    }
}
