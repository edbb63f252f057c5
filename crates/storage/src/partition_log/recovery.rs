//! Opening a log: after a clean shutdown with as few reads as possible, after a crash by checking what may not have been synced.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use dohle_protocol::ErrorCode;
use dohle_protocol::id::Offset;

use super::{CleaningState, LogIdentity, PartitionLog};
use crate::checker::{Checked, Checker};
use crate::cleaner;
use crate::disk::{self, Disk, EntryKind};
use crate::durability::Durability;
use crate::epoch_cache::EpochCache;
use crate::file_name;
use crate::log_config::LogConfig;
use crate::partition_dir::PartitionDir;
use crate::producers::{Producers, Replay};
use crate::segment_list::{self, SegmentList};

/// What is known about a log before it is opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct OpenState {
    /// The log was closed with [`PartitionLog::close_clean`], and the directory says so.
    pub clean_shutdown: bool,
    /// Everything below was synced. Zero if unknown.
    pub recovery_point: Offset,
    /// From the checkpoint.
    pub log_start: Option<Offset>,
    /// The log has been compacted at some time, by this server or another: there may be gaps between its segments.
    pub was_cleaned: bool,
}

/// A log cannot be opened.
#[derive(Debug, thiserror::Error)]
#[error("cannot open the log in {}: {source}", dir.display())]
pub struct OpenError {
    pub dir: PathBuf,
    pub source: io::Error,
}

impl OpenError {
    pub fn error_code(&self) -> ErrorCode {
        ErrorCode::KafkaStorageError
    }
}

impl PartitionLog {
    /// Opens the log in `dir`, which is made if it does not exist.
    ///
    /// After a crash, what was not synced is checked batch by batch, and a torn end is cut off (`segment_recovery`). What is left is
    /// readable, but not known to be durable: [`PartitionLog::recovery_point`] may be below the end until the next sync, which the caller
    /// should ask for.
    pub fn open(
        disk: Arc<dyn Disk>,
        dir: PathBuf,
        identity: LogIdentity,
        config: Arc<LogConfig>,
        state: OpenState,
        now_ms: i64,
    ) -> Result<PartitionLog, OpenError> {
        let opened = match Files::list(&*disk, &dir) {
            Ok(None) => create(disk, &dir, identity, config, now_ms),
            Ok(Some(files)) => load(disk, &dir, identity, config, now_ms, &files, state),
            Err(error) => Err(error),
        };
        opened.map_err(|source| OpenError { dir, source })
    }

    fn recover(&mut self, files: &Files, state: OpenState) -> io::Result<()> {
        let mut reset_from = None;
        if state.clean_shutdown {
            self.check_missing_indexes(files)?;
        } else {
            let unsynced = self
                .segments
                .partition_point(|segment| segment.base_offset() <= state.recovery_point)
                .saturating_sub(1);
            reset_from = Some(self.recover_segments(unsynced, state)?);
            if self.log_end < state.recovery_point {
                tracing::warn!(dir = %self.dir.path().display(), recovery_point = state.recovery_point.0, log_end = self.log_end.0,
                    "the recovery point is beyond the log end offset; recovering the whole log");
                reset_from = Some(self.recover_segments(0, state)?);
            } else if unsynced > 0 && reset_from == Some(state.recovery_point) {
                // Its records were synced before the roll, which wrote its indexes.
                self.segments[unsynced - 1].rebuild_indexes()?;
            }
            let sealed = self
                .segments
                .iter()
                .take_while(|segment| reset_from.is_none_or(|from| segment.base_offset() < from));
            sealed.into_iter().try_for_each(|segment| segment.check_indexes())?;
        }
        if state.clean_shutdown {
            match self.segments.active().read_end_offset() {
                Ok(end) if end >= state.recovery_point => self.log_end = end,
                found => {
                    reset_from = Some(self.recover_segments(self.segments.len() - 1, state)?);
                    tracing::warn!(dir = %self.dir.path().display(), ?found, recovery_point = state.recovery_point.0, log_end = self.log_end.0,
                        "the end of the log is corrupt despite a clean shutdown; recovered its last segment");
                }
            }
        }
        let intact = state.clean_shutdown && reset_from.is_none();
        let synced = if intact {
            self.log_end
        } else {
            self.log_end.min(state.recovery_point)
        };
        self.durability = Durability::of_found_log(synced, intact);
        self.set_log_start(state.log_start);
        self.segments.find_missing(&self.dir, &files.lost_logs, self.log_start)?;
        self.load_epochs(files)?;
        let reset_from = self.load_txn_indexes(files, reset_from)?;
        let replay = Replay {
            dir: &self.dir,
            segments: &self.segments,
            now_ms: self.seen_ms,
            // The snapshot at the first segment describes only deleted records, which a crash cannot take back.
            snapshots_up_to: synced.max(self.segments.first_offset()),
            txn_index_from: reset_from,
            trust_absence: intact,
        };
        self.producers.load(&files.snapshots, replay)?;
        self.segments.close_files();
        // Whether it is the right one, the caller has seen.
        if files.has_partition_metadata && (state.clean_shutdown || self.dir.has_whole_metadata()) {
            return Ok(());
        }
        self.dir.write_metadata(self.identity.topic_id)
    }

    /// After a clean shutdown indexes are not looked at before they are needed; but a file that is not there is made at once.
    fn check_missing_indexes(&self, files: &Files) -> io::Result<()> {
        for segment in self.segments.iter().filter(|segment| segment.size() > 0) {
            let has = |indexes: &[Offset]| indexes.binary_search(&segment.base_offset()).is_ok();
            if !has(&files.offset_indexes) || !has(&files.time_indexes) {
                segment.check_indexes()?;
            }
        }
        Ok(())
    }

    fn set_log_start(&mut self, checkpointed: Option<Offset>) {
        let first = self.segments.first_offset();
        self.log_start = match checkpointed {
            Some(offset) if offset > self.log_end => {
                tracing::warn!(dir = %self.dir.path().display(), log_start = offset.0, log_end = self.log_end.0,
                    "the checkpointed log start offset is beyond the log end offset; ignoring it");
                first
            }
            Some(offset) => offset.max(first),
            None => first,
        };
    }

    /// From the checkpoint, together with what recovery has found; if there is no usable checkpoint, from the log.
    fn load_epochs(&mut self, files: &Files) -> io::Result<()> {
        let recovered = std::mem::take(&mut self.epochs);
        let path = self.dir.path().join(file_name::LEADER_EPOCH_CHECKPOINT);
        let text = if files.has_epochs {
            String::from_utf8_lossy(&self.dir.disk().read(&path)?).into_owned()
        } else {
            String::new()
        };
        let mut changed = false;
        self.epochs = match EpochCache::from_checkpoint(&text) {
            Ok(epochs) => epochs,
            Err(error) => {
                changed = true;
                if files.has_epochs && !text.is_empty() {
                    tracing::warn!(path = %path.display(), %error, "ignoring the leader epoch checkpoint; reading the epochs from the log");
                }
                self.scan_epochs()?
            }
        };
        // One that began at the end of the log is in no record.
        let begun = self.epochs.latest().filter(|latest| latest.start_offset == self.log_end);
        // The checkpoint may be of the time before the log was cut and written anew: what was read off the log is right.
        if let Some(first) = recovered.entries().first() {
            changed |= self.epochs.truncate_from_end(first.start_offset);
        }
        for entry in recovered.entries() {
            changed |= self.epochs.assign(entry.epoch, entry.start_offset);
        }
        if let Some(begun) = begun.filter(|begun| self.epochs.latest().is_none_or(|latest| latest.epoch < begun.epoch)) {
            self.epochs.assign(begun.epoch, begun.start_offset);
        }
        changed |= self.epochs.truncate_from_end(self.log_end + 1);
        // A tiered log learns later where it starts.
        changed |= !self.config.tiered && self.epochs.truncate_from_start(self.log_start);
        self.durability.on_epochs(changed && !self.epochs.entries().is_empty());
        Ok(())
    }

    fn scan_epochs(&self) -> io::Result<EpochCache> {
        let mut epochs = EpochCache::default();
        for segment in self.segments.iter() {
            let mut checker = Checker::new(segment, None);
            while let Some(checked) = checker.next()? {
                if let Checked::Intact(_, header) = checked {
                    epochs.assign(header.partition_leader_epoch, header.base_offset);
                }
            }
        }
        Ok(epochs)
    }

    /// Reads the transaction indexes. Those of checked segments are emptied, and so are those from the first damaged one on; returns from
    /// which segment on.
    fn load_txn_indexes(&mut self, files: &Files, mut reset_from: Option<Offset>) -> io::Result<Option<Offset>> {
        for segment in self.segments.iter() {
            let base_offset = segment.base_offset();
            let has_file = files.txn_indexes.binary_search(&base_offset).is_ok();
            if reset_from.is_some_and(|from| base_offset >= from) && segment.is_damaged_above(base_offset) {
                segment.aborted().remember_outcomes(base_offset, has_file)?;
            }
            if !has_file {
                continue;
            }
            let mut aborted = segment.aborted();
            if reset_from.is_some_and(|from| base_offset >= from) {
                aborted.reset()?;
                continue;
            }
            match aborted.load(base_offset) {
                Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                    tracing::warn!(dir = %self.dir.path().display(), segment = base_offset.0, %error, "rebuilding transaction indexes");
                    reset_from = Some(base_offset);
                    aborted.reset()?;
                }
                result => result?,
            }
        }
        Ok(reset_from)
    }
}

/// A log with one empty segment.
fn create(disk: Arc<dyn Disk>, dir: &Path, identity: LogIdentity, config: Arc<LogConfig>, now_ms: i64) -> io::Result<PartitionLog> {
    disk.create_dir(dir)?;
    let dir = PartitionDir::new(disk, dir);
    let segments = SegmentList::create(&dir, Offset::ZERO, config.index_interval_bytes)?;
    let mut log = unread(dir, segments, identity, config, now_ms);
    log.durability = Durability::of_new_log();
    log.dir.write_metadata(log.identity.topic_id)?;
    Ok(log)
}

fn load(
    disk: Arc<dyn Disk>,
    dir: &Path,
    identity: LogIdentity,
    config: Arc<LogConfig>,
    now_ms: i64,
    files: &Files,
    state: OpenState,
) -> io::Result<PartitionLog> {
    let dir = PartitionDir::new(disk, dir);
    let segments = if files.logs.is_empty() {
        SegmentList::create(&dir, state.log_start.unwrap_or_default(), config.index_interval_bytes)?
    } else {
        SegmentList::existing(&dir, &files.logs, config.index_interval_bytes)?
    };
    let mut log = unread(dir, segments, identity, config, now_ms);
    log.recover(files, state)?;
    Ok(log)
}

/// A log of which nothing but the segments is known.
fn unread(dir: PartitionDir, segments: SegmentList, identity: LogIdentity, config: Arc<LogConfig>, now_ms: i64) -> PartitionLog {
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
        told_from_future: None,
        producers: Producers::default(),
        epochs: EpochCache::default(),
        durability: Durability::default(),
        cleaning: CleaningState::default(),
        torn: false,
        cut_at: None,
        recent: None,
        write_buffers: None,
        journaling: None,
    }
}

/// The files of a log, by kind, offsets rising.
#[derive(Debug, Default)]
struct Files {
    logs: Vec<Offset>,
    offset_indexes: Vec<Offset>,
    time_indexes: Vec<Offset>,
    txn_indexes: Vec<Offset>,
    snapshots: Vec<Offset>,
    /// Offsets of indexes without a log, between the first log and the last.
    lost_logs: Vec<Offset>,
    has_epochs: bool,
    has_partition_metadata: bool,
}

impl Files {
    /// `None` if there is no such directory. Removes what an earlier run left to be removed, and indexes without a log.
    fn list(disk: &dyn Disk, dir: &Path) -> io::Result<Option<Files>> {
        let finish = |entries| cleaner::finish_swaps(disk, dir, segment_list::finish_deletions(disk, dir, entries));
        let entries = match disk.list(dir).and_then(finish) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error),
        };
        let mut files = Files::default();
        for entry in entries {
            let name = entry.name.as_str();
            if entry.kind != EntryKind::File {
                tracing::warn!(path = %dir.join(name).display(), "not a regular file; ignoring it");
            } else if name.ends_with(file_name::DELETED) || name.ends_with(".tmp") {
                disk::remove_unneeded(disk, &dir.join(name));
            } else if name == file_name::LEADER_EPOCH_CHECKPOINT {
                files.has_epochs = true;
            } else if name == file_name::PARTITION_METADATA {
                files.has_partition_metadata = true;
            } else if let Some((offset, extension)) = file_name::parse(name) {
                files.of(extension).into_iter().for_each(|offsets| offsets.push(offset));
            }
        }
        for offsets in [
            file_name::LOG,
            file_name::OFFSET_INDEX,
            file_name::TIME_INDEX,
            file_name::TXN_INDEX,
            file_name::SNAPSHOT,
        ] {
            files.of(offsets).into_iter().for_each(|offsets| offsets.sort_unstable());
        }
        files.remove_orphans(disk, dir);
        Ok(Some(files))
    }

    fn of(&mut self, extension: &str) -> Option<&mut Vec<Offset>> {
        match extension {
            file_name::LOG => Some(&mut self.logs),
            file_name::OFFSET_INDEX => Some(&mut self.offset_indexes),
            file_name::TIME_INDEX => Some(&mut self.time_indexes),
            file_name::TXN_INDEX => Some(&mut self.txn_indexes),
            file_name::SNAPSHOT => Some(&mut self.snapshots),
            _ => None,
        }
    }

    fn remove_orphans(&mut self, disk: &dyn Disk, dir: &Path) {
        let logs = std::mem::take(&mut self.logs);
        let is_within = |offset: &Offset| logs.first().is_some_and(|first| first < offset) && logs.last().is_some_and(|last| offset < last);
        let mut lost_logs = Vec::new();
        for extension in file_name::INDEXES {
            self.of(extension).into_iter().for_each(|offsets| {
                offsets.retain(|offset| {
                    let has_log = logs.binary_search(offset).is_ok();
                    if !has_log && is_within(offset) {
                        lost_logs.push(*offset);
                    } else if !has_log {
                        disk::remove_unneeded(disk, &dir.join(file_name::of(*offset, extension)));
                    }
                    has_log
                });
            });
        }
        lost_logs.sort_unstable();
        lost_logs.dedup();
        self.lost_logs = lost_logs;
        self.logs = logs;
    }
}
