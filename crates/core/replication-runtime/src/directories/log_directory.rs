//! One log directory of this broker: its files, group committer, checkpoints and online state.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU8, AtomicUsize, Ordering};
use std::time::Duration;

use dohle_protocol::id::PartitionIndex;
use dohle_storage::limits::RECOVERY_CHECK_INTERVAL;
use dohle_storage::{Committer, DirDisk, Disk, FoundLog, LogDir, LogError, LogPositions};
use parking_lot::Mutex;
use tokio::time::Instant;
use uuid::Uuid;

use crate::directories::volumes::{Fullness, FullnessProbe};
use crate::limits;
use crate::maintenance::schedule::Task;
use crate::services::ReplicaServices;

#[derive(Debug)]
pub struct LogDirectory {
    dir: LogDir,
    committer: CommitterHandle,
    partitions: AtomicUsize,
    checkpoint_planned: AtomicBool,
    checkpoint_soon: AtomicBool,
    checkpoint_awaited: AtomicBool,
    checkpoints_stale: AtomicBool,
    /// Logs that were deleted since the last checkpoint. Their stale entries are harmless until a new log reuses the name.
    deleted_logs: Mutex<BTreeSet<(Arc<str>, PartitionIndex)>>,
    /// Serializes checkpoint writes, which housekeeping and requests may start at the same time.
    writing_checkpoints: Mutex<()>,
    recovery_check_scheduled: AtomicBool,
    fullness_probe: FullnessProbe,
    is_cordoned: AtomicBool,
    /// The broker epoch that the directory stores, which tells an older copy or volume at the same path; -1 if it is unknown.
    broker_epoch: AtomicI64,
    used_percent_max: AtomicU8,
    /// The sizes of the logs that wait for their removal, by folder.
    pub(crate) deleting: Mutex<BTreeMap<PathBuf, u64>>,
    /// When this directory last rejected a write to a partition that has other replicas.
    refused_replicated: Mutex<Option<Instant>>,
    futures: Mutex<Vec<FoundLog>>,
}

struct CommitterHandle(Committer);

impl std::fmt::Debug for CommitterHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("committer")
    }
}

impl LogDirectory {
    /// Creates the directory's handle, and returns it with the logs that were found in it.
    pub fn new(mut dir: LogDir) -> (Arc<LogDirectory>, Vec<FoundLog>) {
        let (found, futures) = (dir.take_logs(), Mutex::new(dir.take_futures()));
        let failed = Arc::clone(dir.disk());
        let disk: Arc<dyn Disk> = Arc::clone(dir.disk()) as _;
        let committer = Committer::new(disk, dir.path().to_owned(), move |error| failed.fail(error));
        let directory = LogDirectory {
            dir,
            committer: CommitterHandle(committer),
            partitions: AtomicUsize::new(0),
            checkpoint_planned: AtomicBool::new(false),
            checkpoint_soon: AtomicBool::new(false),
            checkpoint_awaited: AtomicBool::new(false),
            checkpoints_stale: AtomicBool::new(false),
            deleted_logs: Mutex::default(),
            writing_checkpoints: Mutex::default(),
            recovery_check_scheduled: AtomicBool::new(false),
            fullness_probe: FullnessProbe::default(),
            is_cordoned: AtomicBool::new(false),
            broker_epoch: AtomicI64::new(-1),
            used_percent_max: AtomicU8::new(100),
            deleting: Mutex::default(),
            refused_replicated: Mutex::default(),
            futures,
        };
        (Arc::new(directory), found)
    }

    pub fn files(&self) -> &LogDir {
        &self.dir
    }

    /// The `directory.id` in its `meta.properties`.
    pub fn id(&self) -> Uuid {
        self.dir.meta().directory_id.unwrap_or_default()
    }

    pub fn path(&self) -> &Path {
        self.dir.path()
    }

    pub fn disk(&self) -> &Arc<DirDisk> {
        self.dir.disk()
    }

    /// Takes the future logs that were found at startup; empty on later calls.
    pub(crate) fn take_futures(&self) -> Vec<FoundLog> {
        std::mem::take(&mut self.futures.lock())
    }

    pub(crate) fn committer(&self) -> &Committer {
        &self.committer.0
    }

    /// Whether the directory has failed. It accepts no more writes, but reads are still attempted.
    pub fn is_offline(&self) -> bool {
        self.disk().is_offline()
    }

    /// Whether the directory is offline because its disk has hung. When the disk responds again, a new `LogDirectory` replaces this one.
    pub fn is_abandoned(&self) -> bool {
        self.disk().watchdog().is_abandoned()
    }

    /// Whether the directory is offline, or its disk is hanging.
    pub fn is_unavailable(&self) -> bool {
        self.is_offline() || self.disk().watchdog().is_hung()
    }

    /// Whether records can be written. While they cannot, calls periodically probe whether the disk has recovered.
    pub fn accepts_writes(&self) -> bool {
        let disk = self.disk();
        if !disk.refuses_records() {
            return !self.is_unavailable();
        }
        // Stay read-only while the checkpoints are stale: offsets that they cover must not be overwritten before they are corrected.
        !self.checkpoints_stale.load(Ordering::Acquire) && disk.check_recovered()
    }

    /// Reports a failed log operation. The directory goes offline unless the error is transient. Returns whether it is transient.
    pub fn report(&self, reason: &LogError) -> bool {
        let is_transient = self.disk().report_record(&reason.source);
        if !is_transient {
            self.disk().fail(reason);
        }
        is_transient
    }

    /// Records that a write to a replicated partition was rejected.
    pub(crate) fn note_refused_replicated(&self) {
        *self.refused_replicated.lock() = Some(Instant::now());
    }

    /// Whether the directory has recently rejected writes to replicated partitions, so that leadership should move away. This expires,
    /// because a former leader makes no more writes that could show a recovery.
    pub fn refuses_replicated(&self) -> bool {
        let last = *self.refused_replicated.lock();
        self.disk().refuses_records() || last.is_some_and(|last| last.elapsed() < limits::DISK_FULL_BACKOFF)
    }

    /// Notifies housekeeping whenever the directory starts or stops rejecting writes, or its journal holds deleted records.
    pub(crate) fn watch_disk(self: &Arc<LogDirectory>, services: &Arc<ReplicaServices>) {
        let (this, weak_services) = (Arc::downgrade(self), Arc::downgrade(services));
        self.disk().on_change(move || {
            if let (Some(this), Some(services)) = (this.upgrade(), weak_services.upgrade()) {
                this.schedule_recovery_check(&services);
            }
        });
        let (journal, weak_services) = (Arc::downgrade(self.dir.journal()), Arc::downgrade(services));
        self.dir.journal().on_deletion(move || {
            if let Some(services) = weak_services.upgrade() {
                let task = Task::EraseJournal(journal.clone());
                services.schedule.add(Instant::now() + limits::JOURNAL_ERASE_DELAY, task);
            }
        });
        if self.disk().refuses_records() {
            self.schedule_recovery_check(services);
        }
    }

    /// Schedules a check whether the disk accepts writes again. If it already does, the task resumes the directory's replicas.
    pub(crate) fn schedule_recovery_check(self: &Arc<LogDirectory>, services: &ReplicaServices) {
        if !self.recovery_check_scheduled.swap(true, Ordering::AcqRel) {
            let refuses = self.disk().refuses_records();
            let delay = if refuses { RECOVERY_CHECK_INTERVAL } else { Duration::ZERO };
            services.schedule.add(Instant::now() + delay, Task::Recover(Arc::downgrade(self)));
        }
    }

    pub(crate) fn begin_recovery_check(&self) {
        self.recovery_check_scheduled.store(false, Ordering::Release);
    }

    /// How full the disk is, according to the file system: a directory rejects writes only after one has failed. Blocks.
    pub(crate) fn fullness(&self) -> Fullness {
        if self.disk().refuses_records() || self.disk().watchdog().is_stalled() {
            return Fullness::Full;
        }
        self.fullness_probe
            .fullness(self.path(), self.used_percent_max.load(Ordering::Relaxed).into())
    }

    /// Whether the directory is cordoned. It then gets a new replica only if the broker has no other directory.
    pub fn is_cordoned(&self) -> bool {
        self.is_cordoned.load(Ordering::Relaxed)
    }

    pub fn configure_placement(&self, is_cordoned: bool, used_percent_max: u8) {
        self.used_percent_max.store(used_percent_max, Ordering::Relaxed);
        self.is_cordoned.store(is_cordoned, Ordering::Relaxed);
    }

    /// Copies the history and placement settings from `old`, the handle of the same directory from before its disk hung.
    pub(crate) fn inherit_from(&self, old: &LogDirectory) {
        self.disk().inherit_state_changes(old.disk());
        self.configure_placement(old.is_cordoned(), old.used_percent_max.load(Ordering::Relaxed));
        self.set_broker_epoch(old.broker_epoch());
    }

    pub(crate) fn broker_epoch(&self) -> i64 {
        self.broker_epoch.load(Ordering::Acquire)
    }

    pub(crate) fn set_broker_epoch(&self, epoch: i64) {
        self.broker_epoch.store(epoch, Ordering::Release);
    }

    pub(crate) fn partitions(&self) -> usize {
        self.partitions.load(Ordering::Relaxed)
    }

    pub(crate) fn partition_added(&self) {
        self.partitions.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn partition_removed(&self) {
        self.partitions.fetch_sub(1, Ordering::Relaxed);
    }

    /// Schedules a write of the directory's offset checkpoint files within the checkpoint interval.
    pub(crate) fn plan_checkpoint(self: &Arc<LogDirectory>, services: &ReplicaServices) {
        if !self.checkpoint_planned.load(Ordering::Relaxed) && !self.checkpoint_planned.swap(true, Ordering::AcqRel) {
            services.schedule.add(
                Instant::now() + services.checkpoint_interval,
                Task::Checkpoint(Arc::downgrade(self)),
            );
        }
    }

    pub(crate) fn plan_checkpoint_soon(self: &Arc<LogDirectory>, services: &ReplicaServices) {
        if !self.checkpoint_soon.swap(true, Ordering::AcqRel) {
            let interval = services.checkpoint_interval.min(limits::CHECKPOINT_AFTER_ROLL);
            services
                .schedule
                .add(Instant::now() + interval, Task::Checkpoint(Arc::downgrade(self)));
        }
    }

    /// Schedules an early checkpoint after a deletion of records, because a client is waiting for it.
    pub(crate) fn plan_checkpoint_of_deletion(self: &Arc<LogDirectory>, services: &ReplicaServices) {
        if !self.checkpoint_awaited.swap(true, Ordering::AcqRel) {
            let due = Instant::now() + limits::CHECKPOINT_AFTER_DELETION;
            services.schedule.add(due, Task::Checkpoint(Arc::downgrade(self)));
        }
    }

    /// Marks the checkpoint files as stale, because a log now ends below its recovery point or is gone.
    pub(crate) fn mark_checkpoints_stale(&self) {
        self.checkpoints_stale.store(true, Ordering::Release);
    }

    pub(crate) fn on_log_deleted(&self, topic: &Arc<str>, partition: PartitionIndex) {
        self.deleted_logs.lock().insert((Arc::clone(topic), partition));
    }

    /// Whether the checkpoints may still describe a deleted log of this name.
    pub(crate) fn lists_deleted_log(&self, topic: &Arc<str>, partition: PartitionIndex) -> bool {
        self.deleted_logs.lock().contains(&(Arc::clone(topic), partition))
    }

    pub(crate) fn begin_checkpoint(&self) {
        self.checkpoint_planned.store(false, Ordering::Release);
        self.checkpoint_soon.store(false, Ordering::Release);
        self.checkpoint_awaited.store(false, Ordering::Release);
    }

    /// Writes the offset checkpoint files, and returns their entries. `positions` gets the offsets under the lock, so the newest win.
    pub fn write_checkpoints(&self, positions: impl FnOnce() -> Vec<LogPositions>) -> io::Result<Vec<LogPositions>> {
        let _alone = self.writing_checkpoints.lock();
        self.write(positions)
    }

    /// Like `write_checkpoints`, but only if the files are stale. It also waits for a correction that another thread is writing.
    pub(crate) fn correct_checkpoints(&self, positions: impl FnOnce() -> Vec<LogPositions>) -> io::Result<Vec<LogPositions>> {
        let _alone = self.writing_checkpoints.lock();
        if self.checkpoints_stale.swap(false, Ordering::AcqRel) {
            self.write(positions).inspect_err(|_| self.mark_checkpoints_stale())
        } else {
            Ok(Vec::new())
        }
    }

    fn write(&self, positions: impl FnOnce() -> Vec<LogPositions>) -> io::Result<Vec<LogPositions>> {
        if self.is_offline() {
            return Err(io::Error::other("the log directory is offline"));
        }
        let deleted = self.deleted_logs.lock().clone();
        let positions = positions();
        self.dir.write_checkpoints(&positions).inspect_err(|error| {
            if !self.disk().report(error) {
                self.disk().fail(error);
            }
        })?;
        self.deleted_logs.lock().retain(|log| !deleted.contains(log));
        Ok(positions)
    }
}
