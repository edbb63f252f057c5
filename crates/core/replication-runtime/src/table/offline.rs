//! Retries the logs that could not be opened, created or deleted for a transient reason, such as a full or hung disk.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use dohle_protocol::id::{Offset, PartitionIndex, TopicId};
use dohle_replication::PartitionId;
use dohle_storage::TransientError;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{LogOnDisk, ReplicaTable, TopicAssignment};
use crate::directories::log_directory::LogDirectory;
use crate::limits::{OFFLINE_RETRY_BACKOFF, OFFLINE_RETRY_LOGS_MAX, OFFLINE_RETRY_SHARE};
use crate::maintenance::schedule::Task;

#[derive(Debug, Default)]
pub(super) struct Retries {
    partitions: Mutex<BTreeMap<PartitionId, Retry>>,
    /// Directories that could not be renamed for deletion, and would block a new log of the same name.
    leftovers: Mutex<Vec<(PathBuf, Arc<LogDirectory>)>>,
}

#[derive(Debug)]
struct Retry {
    directory: Arc<LogDirectory>,
    /// Whether the partition was already assigned at startup. A missing log then means lost records.
    at_start: bool,
    /// Whether the log was open until its disk hung.
    is_reopening: bool,
    /// The current back-off; zero before the first attempt.
    backoff: Duration,
    due: Instant,
}

impl Retries {
    /// After a disk hang, moves the pending attempts to open logs from `old` to the reopened directory `new`, and adds `partitions`.
    pub(super) fn on_directory_reopened(
        &self,
        old: &Arc<LogDirectory>,
        new: &Arc<LogDirectory>,
        partitions: impl Iterator<Item = PartitionId>,
    ) {
        self.leftovers.lock().retain(|(_, directory)| !Arc::ptr_eq(directory, old));
        let mut retries = self.partitions.lock();
        let waiting = Vec::from_iter(
            retries
                .iter()
                .filter(|(_, retry)| Arc::ptr_eq(&retry.directory, old))
                .map(|(id, _)| *id),
        );
        for partition in partitions.chain(waiting) {
            let retry = Retry {
                directory: Arc::clone(new),
                at_start: true,
                is_reopening: true,
                backoff: Duration::ZERO,
                due: Instant::now(),
            };
            retries.insert(partition, retry);
        }
    }
}

/// Why a partition is offline.
#[derive(Debug)]
pub(super) struct OpenFailure {
    reason: String,
    /// The log directory whose recovery allows another attempt.
    waits_for: Option<Arc<LogDirectory>>,
}

impl OpenFailure {
    pub(super) fn permanent(reason: String) -> OpenFailure {
        OpenFailure { reason, waits_for: None }
    }

    /// A failure that is retried while the directory accepts writes.
    pub(super) fn transient(reason: String, directory: Arc<LogDirectory>) -> OpenFailure {
        let waits_for = Some(directory);
        OpenFailure { reason, waits_for }
    }

    pub(super) fn is_transient(&self) -> bool {
        self.waits_for.is_some()
    }

    pub(super) fn of_io(reason: String, error: &io::Error, directory: &Arc<LogDirectory>) -> OpenFailure {
        let is_transient = TransientError::of(error).is_some() || directory.is_abandoned();
        let waits_for = is_transient.then(|| Arc::clone(directory));
        OpenFailure { reason, waits_for }
    }
}

impl ReplicaTable {
    /// Whether [`ReplicaTable::retry_offline`] has work left.
    pub fn has_logs_to_retry(&self) -> bool {
        !self.retries.partitions.lock().is_empty() || !self.retries.leftovers.lock().is_empty()
    }

    pub(super) fn awaits_retry(&self, partition: PartitionId) -> bool {
        self.retries.partitions.lock().contains_key(&partition)
    }

    pub(super) fn is_reopening(&self, partition: PartitionId) -> bool {
        self.retries
            .partitions
            .lock()
            .get(&partition)
            .is_some_and(|retry| retry.is_reopening)
    }

    /// The partitions whose logs were still to be opened when their disk hung.
    pub(crate) fn unopened_in_abandoned_directories(&self) -> Vec<PartitionId> {
        let retries = self.retries.partitions.lock();
        retries
            .iter()
            .filter(|(_, retry)| retry.directory.is_abandoned())
            .map(|(id, _)| *id)
            .collect()
    }

    /// Tries again to open a few of the logs whose directories accept writes, and returns whether there were any. `assigned` gives a
    /// partition's current assignment, if it may open now; its second argument is whether the log was open until its disk hung. Must not
    /// run concurrently with a metadata change. Blocks.
    pub fn retry_offline(&self, assigned: impl Fn(PartitionId, bool) -> Option<TopicAssignment>) -> bool {
        let leftovers = std::mem::take(&mut *self.retries.leftovers.lock());
        for (dir, directory) in leftovers {
            self.discard_log(dir, directory, Duration::ZERO);
        }
        // Find the writable directories before taking the lock, which the control thread takes too: this may probe the disks.
        let writable = Vec::from_iter(self.directories().into_iter().filter(|directory| directory.accepts_writes()));
        let is_writable = |directory| writable.iter().any(|other| Arc::ptr_eq(other, directory));
        let now = Instant::now();
        let partitions = self.retries.partitions.lock();
        let due = partitions
            .iter()
            .filter(|(_, retry)| retry.due <= now && is_writable(&retry.directory));
        let due = Vec::from_iter(
            due.filter_map(|(id, retry)| Some((assigned(*id, retry.is_reopening)?, retry.at_start)))
                .take(OFFLINE_RETRY_LOGS_MAX.max(partitions.len() / OFFLINE_RETRY_SHARE)),
        );
        drop(partitions);
        if due.is_empty() {
            return false;
        }
        for (assignment, at_start) in due {
            self.open_all(&[assignment], at_start);
        }
        self.record_new_logs();
        // Remove the logs from `unopened` only now, so that no checkpoint in between lacks their entries.
        let is_open = |(found, _): &mut LogOnDisk| self.replica(&found.identity.topic, found.identity.partition.0).is_ok();
        for (_, directory) in self.unopened.lock().extract_if(.., is_open) {
            directory.mark_checkpoints_stale();
        }
        self.correct_checkpoints();
        self.restart_interrupted_moves();
        // An unclean recovery may be waiting for one of these logs.
        self.services.replica_reports.send_soon();
        true
    }

    /// Checkpoints that a log ends below its recovery point, before those offsets are reused.
    pub(super) fn lower_recovery_point(&self, dir: &Path, end: Offset) {
        for (found, directory) in self.unopened.lock().iter_mut().filter(|(found, _)| found.dir == dir) {
            found.open_state.recovery_point = end;
            directory.mark_checkpoints_stale();
        }
        self.correct_checkpoints();
    }

    pub(super) fn on_opened(&self, topic: &TopicAssignment, partition: PartitionIndex) {
        if self.retries.partitions.lock().remove(&(topic.id, partition)).is_some() {
            tracing::info!(topic = %topic.name, partition = partition.0, "opened the log of an offline partition");
        }
    }

    pub(super) fn on_open_failure(&self, topic: &TopicAssignment, partition: PartitionIndex, at_start: bool, failure: OpenFailure) {
        let id = (topic.id, partition);
        let is_permanent = !failure.is_transient();
        let mut partitions = self.retries.partitions.lock();
        if partitions.get(&id).is_some_and(|retry| retry.directory.is_abandoned()) {
            // Keep the retry as it is: it waits for the directory to be reopened.
            return;
        }
        let earlier = partitions.remove(&id);
        let last_backoff = earlier.as_ref().map_or(Duration::ZERO, |retry| retry.backoff);
        if let Some(directory) = failure.waits_for {
            let backoff = OFFLINE_RETRY_BACKOFF.delay_following(last_backoff);
            let retry = Retry {
                directory,
                at_start,
                is_reopening: earlier.is_some_and(|retry| retry.is_reopening),
                backoff,
                due: Instant::now() + backoff,
            };
            partitions.insert(id, retry);
        }
        drop(partitions);
        let is_first = last_backoff.is_zero();
        if is_first || is_permanent {
            tracing::error!(topic = %topic.name, partition = partition.0, "the partition is offline: {}", failure.reason);
        }
        if is_first {
            self.services.replica_reports.add_offline(topic.id, partition);
        }
    }

    /// The log that an earlier attempt failed to open.
    pub(super) fn log_to_retry(&self, topic: &TopicAssignment, partition: PartitionIndex) -> Option<LogOnDisk> {
        self.retries.partitions.lock().get(&(topic.id, partition))?;
        let is_meant = |(found, _): &&LogOnDisk| found.identity.partition == partition && found.identity.topic == topic.name;
        self.unopened.lock().iter().find(is_meant).cloned()
    }

    /// Deletes the logs of offline partitions that are no longer assigned here, and unused copies. They have no readers to wait for.
    pub(super) fn remove_offline(&self, name: &str, id: TopicId, is_removed: impl Fn(PartitionIndex) -> bool) {
        self.retries
            .partitions
            .lock()
            .retain(|(topic, index), _| *topic != id || !is_removed(*index));
        let is_meant = |(found, _): &mut LogOnDisk| *found.identity.topic == *name && is_removed(found.identity.partition);
        let mut removed = Vec::from_iter(self.unopened.lock().extract_if(.., is_meant));
        removed.extend(
            self.copies
                .lock()
                .extract_if(.., |copy| copy.0.identity.topic_id == id && is_meant(copy)),
        );
        for (found, directory) in removed {
            if directory.is_abandoned() {
                directory.on_log_deleted(&found.identity.topic, found.identity.partition);
            }
            directory.mark_checkpoints_stale();
            self.discard_log(found.dir, Arc::clone(&directory), Duration::ZERO);
            if directory.is_offline() {
                self.supersede(&found.identity, &directory);
            }
        }
    }

    /// Frees the name of a log that is not open, and removes its files after `delay`.
    pub(super) fn discard_log(&self, dir: PathBuf, directory: Arc<LogDirectory>, delay: Duration) {
        match directory.files().mark_deleted(&dir) {
            Ok(dir) => self
                .services
                .schedule
                .add(Instant::now() + delay, Task::RemoveLog(directory, dir, None)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            // The disk has hung. The log is deleted when its directory is reopened.
            Err(_) if directory.is_abandoned() => {}
            Err(error) if TransientError::of(&error).is_some() => self.retries.leftovers.lock().push((dir, directory)),
            Err(error) => tracing::warn!(dir = %dir.display(), %error, "cannot mark a log for deletion"),
        }
    }

    /// Deletes an earlier log in `dir` whose deletion had failed. Fails if it still cannot be deleted.
    pub(super) fn discard_leftover(&self, dir: &Path) -> Result<(), OpenFailure> {
        let leftover = self.retries.leftovers.lock().extract_if(.., |(path, _)| path == dir).next();
        let Some((path, directory)) = leftover else { return Ok(()) };
        self.discard_log(path, Arc::clone(&directory), Duration::ZERO);
        if self.retries.leftovers.lock().iter().any(|(path, _)| path == dir) {
            let reason = format!("the earlier log in {} cannot be deleted yet", dir.display());
            return Err(OpenFailure::transient(reason, directory));
        }
        Ok(())
    }
}
