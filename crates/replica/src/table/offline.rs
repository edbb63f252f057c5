//! Logs that could not be opened, created or deleted. If the cause is transient, such as a full disk, that is tried again.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use dohle_protocol::id::{PartitionIndex, TopicId};
use dohle_replication::PartitionId;
use dohle_storage::Trouble;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{LogOnDisk, ReplicaTable, TopicAssignment};
use crate::log_directory::LogDirectory;
use crate::schedule::Task;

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

    pub(super) fn of_io(reason: String, error: &io::Error, directory: &Arc<LogDirectory>) -> OpenFailure {
        let waits_for = Trouble::of(error).map(|_| Arc::clone(directory));
        OpenFailure { reason, waits_for }
    }
}

impl ReplicaTable {
    /// Whether a partition is offline for a transient reason.
    pub fn has_logs_to_retry(&self) -> bool {
        !self.retries.partitions.lock().is_empty()
    }

    /// Tries again to open the logs whose directories accept writes. `assigned` gives the current assignments of those partitions
    /// that may open now. Must not run concurrently with a metadata change. Blocks.
    pub fn retry_offline(&self, assigned: impl Fn(TopicId, &[PartitionIndex]) -> Option<TopicAssignment>) {
        let mut due: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for ((topic, index), retry) in self.retries.partitions.lock().iter() {
            if retry.directory.takes_records() {
                due.entry((*topic, retry.at_start)).or_default().push(*index);
            }
        }
        for ((topic, at_start), partitions) in due {
            self.open_all(assigned(topic, &partitions).as_slice(), at_start);
            // Only now, so that no checkpoint lacks their entries.
            let is_open = |(found, _): &mut LogOnDisk| self.replica(&found.identity.topic, found.identity.partition.0).is_ok();
            for (_, directory) in self.unopened.lock().extract_if(.., is_open) {
                directory.checkpoint_is_wrong();
            }
            self.correct_checkpoints();
        }
    }

    pub(super) fn on_opened(&self, topic: &TopicAssignment, partition: PartitionIndex) {
        if self.retries.partitions.lock().remove(&(topic.id, partition)).is_some() {
            tracing::info!(topic = %topic.name, partition = partition.0, "opened the log of an offline partition");
        }
    }

    pub(super) fn on_open_failure(&self, topic: &TopicAssignment, partition: PartitionIndex, at_start: bool, failure: OpenFailure) {
        let (id, is_permanent) = ((topic.id, partition), failure.waits_for.is_none());
        let earlier = match failure.waits_for {
            Some(directory) => self.retries.partitions.lock().insert(id, Retry { directory, at_start }),
            None => self.retries.partitions.lock().remove(&id),
        };
        if earlier.is_none() || is_permanent {
            tracing::error!(topic = %topic.name, partition = partition.0, "the partition is offline: {}", failure.reason);
        }
        if earlier.is_none() {
            self.services.replica_reports.add_offline(topic.id, partition);
        }
    }

    /// The log that an earlier attempt failed to open. That attempt may have changed it, so it needs recovery.
    pub(super) fn log_to_retry(&self, topic: &TopicAssignment, partition: PartitionIndex) -> Option<LogOnDisk> {
        self.retries.partitions.lock().get(&(topic.id, partition))?;
        let is_meant = |(found, _): &&LogOnDisk| found.identity.partition == partition && found.identity.topic == topic.name;
        let mut log = self.unopened.lock().iter().find(is_meant)?.clone();
        log.0.open_state.clean_shutdown = false;
        Some(log)
    }

    /// Deletes the logs of offline partitions that are no longer assigned here.
    pub(super) fn remove_offline(&self, name: &str, id: TopicId, is_removed: impl Fn(PartitionIndex) -> bool) {
        self.retries
            .partitions
            .lock()
            .retain(|(topic, index), _| *topic != id || !is_removed(*index));
        let is_meant = |(found, _): &mut LogOnDisk| *found.identity.topic == *name && is_removed(found.identity.partition);
        let removed = Vec::from_iter(self.unopened.lock().extract_if(.., is_meant));
        for (found, directory) in removed {
            directory.checkpoint_is_wrong();
            self.discard_log(found.dir, directory, Duration::ZERO);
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
            Err(error) if Trouble::of(&error).is_some() => self.retries.leftovers.lock().push((dir, directory)),
            Err(error) => tracing::warn!(dir = %dir.display(), %error, "cannot mark a log for deletion"),
        }
    }

    /// Makes way for a new log in `dir`, if an earlier one could not be deleted.
    pub(super) fn discard_leftover(&self, dir: &Path) -> Result<(), OpenFailure> {
        let leftover = self.retries.leftovers.lock().extract_if(.., |(path, _)| path == dir).next();
        let Some((path, directory)) = leftover else { return Ok(()) };
        self.discard_log(path, Arc::clone(&directory), Duration::ZERO);
        if self.retries.leftovers.lock().iter().any(|(path, _)| path == dir) {
            return Err(OpenFailure {
                reason: format!("the earlier log in {} cannot be deleted yet", dir.display()),
                waits_for: Some(directory),
            });
        }
        Ok(())
    }
}
