//! Opens a log by comparing its files with its [manifest](crate::manifest).
//!
//! [`plan`] decides what happens to each segment, and this module does it. Derived files that differ are rebuilt. A log without a manifest
//! gets one from [`import`].

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use dohle_protocol::ErrorCode;
use dohle_protocol::id::{LeaderEpoch, Offset};

use super::import::{Origin, import};
use super::inventory::Inventory;
use super::plan::{Action, Plan, plan};
use super::{LogIdentity, PartitionLog};
use crate::checker::{Checker, TailEvidence, Writer};
use crate::disk::{DirEntry, Disk};
use crate::durability::Durability;
use crate::epoch_cache::EpochCache;
use crate::log_config::LogConfig;
use crate::manifest::file::{self, ManifestFile};
use crate::manifest::{Manifest, SegmentEntry};
use crate::mutant::{Mutant, mutant_is};
use crate::partition_dir::PartitionDir;
use crate::producers::Replay;
use crate::scrub::is_sign_of_damage;
use crate::segment::Segment;
use crate::segment_list::SegmentList;
use crate::{file_name, limits};

/// The kind of a log's owner, which determines how recovery treats its start offset and lost records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum LogKind {
    /// A partition of a topic. Its start offset never moves back, and a loss of records is noted in its folder.
    #[default]
    Partition,
    /// A Raft log or a file channel. Its owner stores the start offset, which may move back, and tracks lost records itself.
    Standalone,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct OpenState {
    pub kind: LogKind,
    /// Whether the log was closed with [`PartitionLog::close_clean`], and the directory has the clean shutdown marker.
    pub clean_shutdown: bool,
    /// All records below this offset were synced. Zero if unknown.
    pub recovery_point: Offset,
    /// A log start offset that may be newer than the one stored with the log's list of segments.
    pub log_start: Option<Offset>,
    /// The start offset in Kafka's checkpoint. Only an import uses it.
    pub imported_start: Option<Offset>,
    /// Whether Dohle or Kafka has ever compacted the log, which may leave gaps between its segments.
    pub was_cleaned: bool,
    pub leader_epoch: Option<LeaderEpoch>,
    /// Whether other replicas could repair the log, and would adopt its start offset.
    pub is_replicated: bool,
}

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

pub(super) struct Opening {
    pub(super) dir: PartitionDir,
    pub(super) identity: LogIdentity,
    pub(super) config: Arc<LogConfig>,
    pub(super) state: OpenState,
    pub(super) files: Inventory,
    pub(super) checkpoint: Option<EpochCache>,
    /// The checksums of the transaction indexes are gone with it.
    has_lost_manifest: bool,
    now_ms: i64,
}

impl Opening {
    pub(super) fn existing_segment(&self, entry: &SegmentEntry) -> Segment {
        let size = self.files.size(entry.base_offset).unwrap_or(0);
        Segment::existing(&self.dir, entry, size, self.config.index_interval_bytes)
    }

    /// Opens the log that `manifest` describes. `writer` is the program that appended any later batches.
    pub(super) fn recover(mut self, file: ManifestFile, mut manifest: Manifest, writer: Writer) -> io::Result<PartitionLog> {
        if mutant_is(Mutant::LostSegmentExpired)
            && let [first, _, ..] = &manifest.segments[..]
            && !self.files.has(first.base_offset, file_name::LOG)
        {
            manifest.segments.remove(0);
        }
        let plan = plan(&manifest, &self.files, self.state.clean_shutdown);
        self.files.remove_unlisted(&self.dir, &plan)?;
        let segments = self.open_segments(&plan, manifest.synced_end)?;
        let mut log = PartitionLog::of_segments(
            self.dir.clone(),
            segments,
            self.identity.clone(),
            Arc::clone(&self.config),
            self.now_ms,
        );
        log.manifest = file;
        let tail = TailEvidence {
            writer,
            gaps_end: manifest.gaps_end,
            listed_end: manifest.synced_end,
            may_resume: writer == Writer::Dohle && !self.files.has_noted_loss,
            checkpoint: self.checkpoint.clone().unwrap_or_default(),
            recovery_point: self.state.recovery_point,
            leader_epoch: self.state.leader_epoch,
        };
        log.recover(&self, &manifest, &plan, &tail)?;
        log.assert_consistent();
        log.segments.close_files();
        Ok(log)
    }

    fn open_segments(&self, plan: &Plan, synced_end: Offset) -> io::Result<SegmentList> {
        let mut segments = Vec::with_capacity(plan.segments.len());
        for (at, (entry, action)) in plan.segments.iter().enumerate() {
            if *action == Action::CreateAndReportLoss {
                self.note_lost_end(synced_end)?;
            }
            let segment = match action {
                Action::Trust | Action::Verify | Action::MarkLost => self.existing_segment(entry),
                Action::Create | Action::CreateAndReportLoss => Segment::create(
                    &**self.dir.disk(),
                    self.dir.path(),
                    entry.base_offset,
                    self.config.index_interval_bytes,
                )?,
            };
            if *action == Action::MarkLost {
                segment.mark_lost(entry.clone(), plan.segments[at + 1].0.base_offset)?;
            }
            segments.push(Arc::new(segment));
        }
        Ok(SegmentList::of(segments))
    }

    /// Records a loss before recovery removes the evidence.
    fn note_lost_end(&self, former_end: Offset) -> io::Result<()> {
        match self.state.kind {
            LogKind::Partition => self.dir.note_loss(Some(former_end)),
            LogKind::Standalone => Ok(()),
        }
    }
}

impl PartitionLog {
    /// Opens the log in `dir`, or creates it.
    ///
    /// After a crash, the unsynced records are checked batch by batch, and a torn tail is truncated (`segment_recovery`). The remaining
    /// records are readable, but may not be durable: [`PartitionLog::recovery_point`] may be below the log end offset until the next sync,
    /// which the caller should request.
    pub fn open(
        disk: Arc<dyn Disk>,
        dir: PathBuf,
        identity: LogIdentity,
        config: Arc<LogConfig>,
        state: OpenState,
        now_ms: i64,
    ) -> Result<PartitionLog, OpenError> {
        let opened = match disk.list(&dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => create(disk, &dir, identity, config, now_ms),
            Ok(entries) => load(PartitionDir::new(disk, &dir), entries, identity, config, state, now_ms),
            Err(error) => Err(error),
        };
        opened.map_err(|source| OpenError { dir, source })
    }

    fn recover(&mut self, found: &Opening, manifest: &Manifest, plan: &Plan, tail: &TailEvidence) -> io::Result<()> {
        let verified_from = self.first_to_verify(plan, tail);
        let intact = verified_from == self.segments.len();
        self.log_end = manifest.synced_end;
        // Read the modification time before recovery changes the file.
        let written_ms = self.last_write_ms(!intact || manifest.has_producers);
        let deleted_below = manifest.log_start.max(found.state.log_start.unwrap_or_default());
        let losses_from = (found.state.kind == LogKind::Partition && tail.writer == Writer::Dohle).then_some(deleted_below);
        let prefixes = self.recover_segments(verified_from, tail, losses_from)?;
        // A new log has no manifest yet, and only the gaps that were just found in its one segment.
        if self.manifest.exists() || tail.writer != Writer::Dohle {
            self.gaps.restore(manifest.gaps_end, self.log_end);
        }
        let synced = self.log_end.min(tail.synced_end());
        self.durability = Durability::of_found_log(synced, intact);
        self.find_durable_mark(found.files.has_durable_mark, found.state.is_replicated);
        let start = self.find_start(found.state, manifest, !intact && tail.writer == Writer::Dohle);
        self.log_start = start.min(self.log_end);
        self.report_losses(found, plan, tail, start)?;
        self.load_epochs(manifest, &tail.checkpoint, intact);
        self.load_txn_indexes(found, plan, verified_from)?;
        let replay = Replay {
            dir: &self.dir,
            segments: &self.segments,
            now_ms: self.seen_ms,
            // The snapshot at the first segment describes only deleted records, so it is valid even if no later record was synced.
            snapshots_up_to: synced.max(self.segments.first_offset()),
            trust_absence: intact && !manifest.has_producers,
            prefixes: &prefixes,
        };
        self.producers
            .load(&Vec::from_iter(found.files.offsets(file_name::SNAPSHOT)), replay)?;
        self.date_loaded_producers(written_ms);
        self.restore_missing_files(found)?;
        if manifest.segments.len() != self.segments.len() || manifest.swap.is_some() || manifest.topic_id != self.identity.topic_id {
            self.manifest.mark_outdated();
        }
        // Do not empty a tiered log here: it would lack the tiered records' epochs and producers, so it is restarted from the store.
        if start > self.log_end && !self.config.tiered {
            tracing::info!(dir = %self.dir.path().display(), log_start = start.0, log_end = self.log_end.0,
                "the log ends below its start offset; restarting it there");
            self.truncate_fully_and_start_at(start).map_err(|error| error.source)?;
        } else if self.manifest.exists() && (manifest.segments.is_empty() || self.manifest.covers(self.log_end)) {
            self.commit_manifest(&self.describe_from(0)).map_err(|error| error.source)?;
        }
        Ok(())
    }

    /// The index of the first segment to verify, or the number of segments if the log still ends as it was closed.
    fn first_to_verify(&self, plan: &Plan, tail: &TailEvidence) -> usize {
        let is_sealed = |(_, action): &(SegmentEntry, Action)| matches!(action, Action::Trust | Action::MarkLost);
        let first = plan.segments.partition_point(is_sealed);
        match (first == self.segments.len()).then(|| self.segments.active().read_end_offset()) {
            Some(end) if !matches!(end, Ok(end) if end == tail.listed_end && end >= tail.recovery_point) => {
                tracing::warn!(dir = %self.dir.path().display(), ?end, recovery_point = tail.synced_end().0,
                    "the end of the log is corrupt despite a clean shutdown; recovering its last segment");
                first - 1
            }
            _ => first,
        }
    }

    /// The log start offset. It lies beyond the end if a crash has lost only deleted records.
    fn find_start(&self, state: OpenState, manifest: &Manifest, may_have_lost_deleted: bool) -> Offset {
        let start = state.log_start.unwrap_or(manifest.log_start);
        let start_min = match state.kind {
            LogKind::Partition => self.segments.first_offset().max(manifest.log_start),
            LogKind::Standalone => self.segments.first_offset(),
        };
        if start - self.log_end > if may_have_lost_deleted { limits::LOST_OFFSETS_MAX } else { 0 } {
            tracing::warn!(dir = %self.dir.path().display(), log_start = start.0, log_end = self.log_end.0,
                "the checkpointed log start offset is beyond the log end offset; ignoring it");
            return start_min;
        }
        start.max(start_min)
    }

    fn report_losses(&mut self, found: &Opening, plan: &Plan, tail: &TailEvidence, start: Offset) -> io::Result<()> {
        let losses = self.segments.iter().filter_map(|segment| segment.loss());
        for loss in losses.filter(|loss| loss.offsets.end > start) {
            let base_offset = loss.entry.base_offset;
            let problem = if found.files.has(base_offset, file_name::LOG) {
                "a segment has another size than its manifest says"
            } else {
                "a segment is missing; its offsets cannot be read from this replica"
            };
            tracing::error!(path = %self.dir.file(base_offset, file_name::LOG).display(), from = base_offset.max(start).0,
                to = loss.offsets.end.0 - 1, "{problem}");
        }
        if self.log_end.max(start) < tail.listed_end {
            found.note_lost_end(tail.listed_end)?;
        }
        self.lost_end = if self.log_end.max(start) < tail.synced_end() {
            Some(format!("its log ends at {}, below the recovery point {}", self.log_end, tail.synced_end()).into())
        } else if plan.segments.iter().any(|(_, action)| *action == Action::CreateAndReportLoss) {
            Some(format!("its segment from offset {} on is missing", self.log_end).into())
        } else {
            let noted = found.files.has_noted_loss.then(|| "its log was found to be truncated".into());
            self.lost_end.take().or(noted)
        };
        if self.lost_end.is_some() {
            let noted_end = self.dir.noted_loss()?.unwrap_or_default();
            let former_end = tail.listed_end.max(noted_end);
            let lacks_segment = plan.segments.iter().any(|(_, action)| *action == Action::CreateAndReportLoss);
            self.former_end = (lacks_segment || self.log_end < former_end).then_some(former_end);
        }
        Ok(())
    }

    /// Combines the stored leader epochs of the closed, synced segments with those that recovery has found in the later ones.
    fn load_epochs(&mut self, manifest: &Manifest, checkpoint: &EpochCache, intact: bool) {
        let recovered = std::mem::replace(&mut self.epochs, manifest.epochs.clone());
        if let Some(first) = recovered.entries().first() {
            self.epochs.truncate_from_end(first.start_offset);
        }
        for entry in recovered.entries() {
            self.epochs.assign(entry.epoch, entry.start_offset);
        }
        // An empty log keeps the epoch of its last deleted record.
        let keeps_last = intact || manifest.log_start >= self.log_end;
        self.epochs.truncate_from_end(self.log_end + i64::from(keeps_last));
        // An epoch that began at the log end offset has no record, so only the checkpoint has it.
        if let Some(begun) = checkpoint.latest().filter(|_| !intact)
            && begun.start_offset == self.log_end
            && self.epochs.latest().is_none_or(|latest| latest.epoch < begun.epoch)
        {
            self.epochs.assign(begun.epoch, begun.start_offset);
        }
        // A tiered log gets its start offset later, from the metadata.
        if !self.config.tiered {
            self.epochs.truncate_from_start(self.log_start);
        }
        self.durability.on_epochs(*checkpoint != self.epochs);
    }

    /// Reads the transaction indexes. Resets those that differ from the manifest or have lost it, and those of the verified segments.
    fn load_txn_indexes(&mut self, found: &Opening, plan: &Plan, verified_from: usize) -> io::Result<()> {
        for (at, (segment, (entry, _))) in self.segments.iter().zip(&plan.segments).enumerate() {
            let base_offset = segment.base_offset();
            let has_file = found.files.has(base_offset, file_name::TXN_INDEX);
            let mut aborted = segment.aborted();
            if at < verified_from {
                // Only the index knows the outcome of a corrupt marker.
                let is_doubtful = has_file && found.has_lost_manifest && Checker::new(segment, None).finds_no_damage()?;
                let is_valid = match has_file.then(|| aborted.load(base_offset)) {
                    Some(Err(error)) if error.kind() != io::ErrorKind::InvalidData => return Err(error),
                    loaded => loaded.is_none_or(|loaded| loaded.is_ok()),
                };
                let is_complete = entry
                    .txn_index_crc
                    .map_or(has_file && !is_doubtful || segment.size() == 0, |crc| crc == aborted.crc());
                if is_valid && (is_complete || mutant_is(Mutant::LostAbortsIgnored)) {
                    continue;
                }
                if !is_doubtful && (has_file || entry.txn_index_crc.is_some()) {
                    tracing::warn!(dir = %self.dir.path().display(), segment = base_offset.0, "rebuilding a transaction index");
                }
                self.manifest.mark_outdated();
            } else if segment.is_damaged_above(base_offset) {
                aborted.remember_outcomes(base_offset, has_file)?;
            }
            aborted.reset(has_file)?;
        }
        Ok(())
    }

    /// Restores missing index files, which Kafka's tools expect, and `partition.metadata`. Other indexes are checked at their first use.
    fn restore_missing_files(&self, found: &Opening) -> io::Result<()> {
        for segment in self.segments.iter().filter(|segment| segment.size() > 0) {
            let has = |extension| found.files.has(segment.base_offset(), extension);
            if !has(file_name::OFFSET_INDEX) || !has(file_name::TIME_INDEX) {
                segment.check_indexes()?;
            }
        }
        let topic_id = self.identity.topic_id;
        // After a clean shutdown, the caller has already checked the topic id.
        if found.files.has_partition_metadata && (found.state.clean_shutdown || self.dir.read_metadata() == Some(topic_id)) {
            return Ok(());
        }
        self.dir.write_metadata(topic_id)
    }

    fn assert_consistent(&self) {
        let dir = self.dir.path().display();
        let end = self.log_end;
        let is_ordered = self.segments.is_sorted_by(|one, next| one.base_offset() < next.base_offset());
        assert!(
            is_ordered && self.active_base_offset() <= end,
            "{dir}: the segments are out of order"
        );
        assert!(
            (self.segments.first_offset()..=end).contains(&self.log_start),
            "{dir}: the start is outside the log"
        );
        assert!(
            self.recovery_point() <= end && !self.manifest.covers(end),
            "{dir}: missing records count as durable"
        );
        assert!(
            self.epochs.latest().is_none_or(|latest| latest.start_offset <= end),
            "{dir}: an epoch begins after the end"
        );
    }
}

fn create(disk: Arc<dyn Disk>, dir: &Path, identity: LogIdentity, config: Arc<LogConfig>, now_ms: i64) -> io::Result<PartitionLog> {
    disk.create_dir(dir)?;
    let dir = PartitionDir::new(disk, dir);
    let segments = SegmentList::create(&dir, Offset::ZERO, config.index_interval_bytes)?;
    let mut log = PartitionLog::of_segments(dir, segments, identity, config, now_ms);
    log.durability = Durability::of_new_log();
    log.manifest = ManifestFile::of_new_log();
    log.dir.disk().create_file(&log.dir.path().join(file_name::MANIFEST_GUARD))?;
    log.dir.write_metadata(log.identity.topic_id)?;
    Ok(log)
}

fn load(
    dir: PartitionDir,
    entries: Vec<DirEntry>,
    identity: LogIdentity,
    config: Arc<LogConfig>,
    state: OpenState,
    now_ms: i64,
) -> io::Result<PartitionLog> {
    let files = Inventory::take(&dir, entries, state.clean_shutdown)?;
    let disk = &**dir.disk();
    let path = dir.path();
    // The first roll stores the manifest, so a log with a later segment has had one.
    let has_rolled = files.offsets(file_name::LOG).any(|base| base > Offset::ZERO);
    // A guard file shows that the manifest is up to date: releases that do not maintain the manifest remove that file, or never create it.
    let stored = match (files.guards > 0, files.has_manifest) {
        (false, false) => Err(Origin::Foreign),
        (false, true) => {
            tracing::warn!(dir = %path.display(), "the manifest has no guard file, as after a run of a release before 0.5.0; discarding it");
            file::remove(disk, path)?;
            Err(Origin::Foreign)
        }
        (true, false) if state.recovery_point == Offset::ZERO && !has_rolled => Err(Origin::New),
        (true, _) => match ManifestFile::open(disk, path, state.clean_shutdown) {
            Err(error) if is_sign_of_damage(&error) => {
                tracing::warn!(dir = %path.display(), %error, "the manifest is missing or corrupt; rebuilding it from the segments and checkpoints");
                Err(Origin::LostManifest)
            }
            stored => Ok(stored?),
        },
    };
    if stored.is_ok() && files.guards < file_name::MANIFEST_GUARDS.len() {
        // Ignore a failure: one guard file is enough for this start, and the disk may be full.
        let _ = file::create_guards(disk, path);
    }
    let found = Opening {
        checkpoint: if files.has_epochs { dir.read_epochs()? } else { None },
        has_lost_manifest: matches!(stored, Err(Origin::LostManifest)),
        dir,
        identity,
        config,
        state,
        files,
        now_ms,
    };
    match stored {
        Ok((file, manifest)) => found.recover(file, manifest, Writer::Dohle),
        Err(origin) => import(found, origin),
    }
}
