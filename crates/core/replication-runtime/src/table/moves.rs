//! Starts, cancels and resumes moves of replicas between this broker's log directories (KIP-113).
//!
//! A future log grows in `topic-0.<unique>-future` until it has all records (`future_log`, `mover`). Then it replaces the current log
//! (`local_replica::copying`), which is deleted once the copy is durable. A crash leaves one of three states: the log and the future log,
//! which is truncated to their common prefix and resumed; the log and its successor, of which the better one is used (`copies`); or the
//! successor alone.

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf, absolute};
use std::sync::Arc;
use std::time::Duration;

use dohle_protocol::ErrorCode;
use dohle_protocol::id::{PartitionIndex, TopicId};
use dohle_replication::PartitionId;
use dohle_service::clock;
use dohle_storage::{Disk, LogConfig, OpenState, PartitionLog};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{LogOnDisk, ReplicaTable, TopicReplicas};
use crate::directories::future_log::FutureLog;
use crate::directories::log_directory::LogDirectory;
use crate::limits;
use crate::local_replica::{LocalReplica, ReplacedLog};
use crate::maintenance::schedule::Task;

/// The preferred log directory of each partition, by topic name and index.
type PreferredDirectories = HashMap<(Arc<str>, PartitionIndex), Arc<LogDirectory>>;

#[derive(Debug, Default)]
pub(super) struct Moves {
    /// Future logs that were found at startup and have not been resumed yet.
    pub(super) found: Mutex<Vec<LogOnDisk>>,
    /// The preferred directories of partitions that are not on this broker yet.
    preferred: Mutex<PreferredDirectories>,
    /// The destinations of the moves that a hung disk has interrupted.
    interrupted: Mutex<BTreeMap<PartitionId, PathBuf>>,
    /// Held while a move is started or cancelled.
    altering: Mutex<()>,
}

impl Moves {
    pub(super) fn add_found_in(&self, directory: &Arc<LogDirectory>) {
        let futures = directory.take_futures().into_iter();
        self.found.lock().extend(futures.map(|future| (future, Arc::clone(directory))));
    }

    pub(super) fn take_preferred(&self, topic: &Arc<str>, partition: PartitionIndex) -> Option<Arc<LogDirectory>> {
        let wanted = self.preferred.lock().remove(&(Arc::clone(topic), partition));
        wanted.filter(|directory| !directory.is_offline())
    }

    fn set_preferred(&self, topic: &str, partition: i32, directory: Arc<LogDirectory>) {
        let mut preferred = self.preferred.lock();
        let key = (Arc::from(topic), PartitionIndex(partition));
        if preferred.len() < limits::PREFERRED_DIRECTORIES_MAX || preferred.contains_key(&key) {
            preferred.insert(key, directory);
        } else {
            tracing::warn!(
                "{topic}-{partition}: ignoring the preferred log directory: too many are pending for partitions that are not on this \
                 broker yet"
            );
        }
    }
}

impl ReplicaTable {
    /// Moves the replica to the log directory `path`. Does nothing if it is there or moving there; a move to another directory is cancelled
    /// first. Blocks.
    pub fn move_replica(&self, topic: &str, partition: i32, path: &str) -> Result<(), ErrorCode> {
        let _alone = self.moves.altering.lock();
        let directory = self.directory_at(path)?;
        if directory.files().future_dir(topic, PartitionIndex(partition)).is_none() {
            return Err(ErrorCode::InvalidTopicException);
        }
        if directory.is_offline() {
            return Err(ErrorCode::KafkaStorageError);
        }
        if directory.is_cordoned() {
            return Err(ErrorCode::InvalidReplicaAssignment);
        }
        let replica = self.replica(topic, partition).inspect_err(|error| {
            if *error == ErrorCode::UnknownTopicOrPartition {
                self.moves.set_preferred(topic, partition, Arc::clone(&directory));
            }
        })?;
        self.moves.interrupted.lock().remove(&(replica.topic_id, replica.partition));
        if let Some(future) = replica.future() {
            if Arc::ptr_eq(&future.directory, &directory) {
                return Ok(());
            }
            self.cancel(&replica);
        }
        if replica.is_in(&directory) {
            return Ok(());
        }
        // Checkpoint entries of an earlier log in that directory must not apply to the copy.
        self.correct_checkpoints();
        self.begin_move(&replica, &directory)
    }

    fn directory_at(&self, path: &str) -> Result<Arc<LogDirectory>, ErrorCode> {
        let is_asked_for = |known: &Path| absolute(known).is_ok_and(|known| known == Path::new(path));
        let found = self.directories().into_iter().find(|directory| is_asked_for(directory.path()));
        found.ok_or_else(|| {
            if self.missing_directories().iter().any(|missing| is_asked_for(missing)) {
                ErrorCode::KafkaStorageError
            } else {
                ErrorCode::LogDirNotFound
            }
        })
    }

    fn begin_move(&self, replica: &Arc<LocalReplica>, directory: &Arc<LogDirectory>) -> Result<(), ErrorCode> {
        let (topic, partition) = (&replica.topic, replica.partition);
        let refuse = |reason: &dyn std::fmt::Display| {
            tracing::error!(
                "{topic}-{partition}: failed to move the log to {}: {reason}",
                directory.path().display()
            );
            ErrorCode::KafkaStorageError
        };
        let target = directory.files().partition_dir(topic, partition);
        if !matches!(directory.disk().len(&target), Ok(None)) {
            return Err(refuse(&format!("{} exists and is not a log", target.display())));
        }
        let dir = directory
            .files()
            .future_dir(topic, partition)
            .ok_or(ErrorCode::InvalidTopicException)?;
        let disk: Arc<dyn Disk> = Arc::clone(directory.disk()) as _;
        let (identity, config) = replica.inspect(|log| (log.identity().clone(), copy_config(log)))?;
        let log = PartitionLog::open(disk, dir, identity, config, OpenState::default(), clock::now_ms()).map_err(|error| {
            directory.disk().report_record(&error.source);
            refuse(&error)
        })?;
        let future = FutureLog::new(Arc::clone(directory), log);
        if let Err(error) = replica.begin_move(Arc::clone(&future)) {
            self.discard(&future);
            return Err(refuse(&error));
        }
        self.reinstate((replica.topic_id, partition), directory);
        tracing::info!("{topic}-{partition}: moving the log to {}", directory.path().display());
        self.services.copies.add(Arc::downgrade(replica), future);
        Ok(())
    }

    pub fn cancel_move(&self, replica: &Arc<LocalReplica>, future: &Arc<FutureLog>) {
        let _alone = self.moves.altering.lock();
        if replica.future().is_some_and(|wanted| Arc::ptr_eq(&wanted, future)) {
            self.cancel(replica);
        }
    }

    /// Ends a move whose source or destination hangs. It begins again when both are online.
    pub(crate) fn interrupt_move(&self, replica: &Arc<LocalReplica>, future: &Arc<FutureLog>) {
        {
            let _alone = self.moves.altering.lock();
            if future.has_ended() || replica.is_in(&future.directory) {
                return;
            }
            let to = future.directory.path();
            tracing::warn!(
                "{}-{}: the move to {} waits for a disk that hangs, and then begins again",
                replica.topic,
                replica.partition.0,
                to.display()
            );
            replica.end_move();
            self.discard(future);
            self.correct_checkpoints();
            self.moves
                .interrupted
                .lock()
                .insert((replica.topic_id, replica.partition), to.to_owned());
        }
        self.restart_interrupted_moves();
    }

    /// Begins the interrupted moves whose logs and destinations are online again. Blocks.
    pub(super) fn restart_interrupted_moves(&self) {
        let directories = self.directories();
        let mut due = Vec::new();
        self.moves.interrupted.lock().retain(|(id, index), to| {
            let Some(topic) = self.topic_by_id(*id) else { return false };
            let is_source_back = match topic.replica(index.0) {
                Ok(replica) => !replica.directory().is_abandoned(),
                Err(ErrorCode::KafkaStorageError) => false,
                Err(_) => return false,
            };
            let is_due = is_source_back && directories.iter().any(|it| it.path() == to && !it.is_abandoned());
            due.extend(is_due.then(|| (topic, *index, absolute(&to).unwrap_or_default())));
            !is_due
        });
        for (topic, index, to) in due {
            if let Err(error) = self.move_replica(&topic.name, index.0, &to.to_string_lossy()) {
                tracing::error!("{}-{index}: failed to move the log to {}: {error}", topic.name, to.display());
            }
        }
    }

    fn cancel(&self, replica: &Arc<LocalReplica>) {
        if let Some(future) = replica.end_move() {
            let to = future.directory.path().display();
            tracing::info!("{}-{}: cancelled the move to {to}", replica.topic, replica.partition.0);
            self.discard(&future);
            self.correct_checkpoints();
        }
    }

    fn discard(&self, future: &Arc<FutureLog>) {
        match future.discard() {
            Ok(Some(dir)) => self
                .services
                .schedule
                .add(Instant::now(), Task::RemoveLog(Arc::clone(&future.directory), dir, None)),
            Ok(None) => {}
            // If the future log stays, the next startup finds it and resumes the move.
            Err(error) => tracing::warn!("failed to delete a future log: {error}"),
        }
    }

    /// Corrects a directory's checkpoints after a future log was truncated, before its offsets are reused. Blocks.
    pub(crate) fn on_future_truncated(&self, directory: &LogDirectory) {
        directory.mark_checkpoints_stale();
        self.correct_checkpoints();
    }

    pub(super) fn delete_moving(&self, replica: &Arc<LocalReplica>) {
        if let Some(future) = replica.end_move() {
            self.discard(&future);
        }
        if let Some(replaced) = replica.take_replaced() {
            self.remove_replaced(replaced);
        }
    }

    /// Deletes a replaced log, now that its successor is durable. Blocks.
    pub(crate) fn remove_replaced(&self, mut replaced: Box<ReplacedLog>) {
        // Checkpoint the new log, so that the next startup need not recover all of it. A failure is already reported and logged.
        let _ = self.write_checkpoints(&replaced.successor);
        let directory = Arc::clone(&replaced.directory);
        directory.partition_removed();
        directory.mark_checkpoints_stale();
        let bytes = replaced.log.size_in_bytes();
        match replaced.log.mark_deleted() {
            Ok(dir) => {
                directory.deleting.lock().insert(dir.clone(), bytes);
                let due = Instant::now() + delay(replaced.log.config());
                let task = Task::RemoveLog(Arc::clone(&directory), dir, Some(replaced));
                self.services.schedule.add(due, task);
            }
            Err(error) => {
                directory.report(&error);
                self.supersede(replaced.log.identity(), &directory);
                tracing::error!("a log that has moved to another directory is removed at the next start: {error}");
            }
        }
        self.correct_checkpoints();
    }

    /// Deletes the replaced logs at shutdown, after the mover has stopped.
    pub(super) fn end_moves(&self) {
        let topics = self.topics();
        if topics
            .iter()
            .flat_map(|topic| topic.replicas())
            .any(|replica| replica.has_replaced_log())
        {
            self.directories().iter().for_each(|directory| directory.committer().drain());
        }
        for task in self.services.schedule.take(|task| matches!(task, Task::RemoveReplaced(_))) {
            if let Task::RemoveReplaced(replaced) = task {
                self.remove_replaced(replaced);
            }
        }
    }

    /// Resumes a move that a restart has interrupted. `found` is the state of the current log, or `None` if it had to be created.
    pub(super) fn resume_move(&self, replica: &Arc<LocalReplica>, found: Option<&OpenState>) {
        let is_copy =
            |(future, _): &mut LogOnDisk| future.identity.topic == replica.topic && future.identity.partition == replica.partition;
        let futures: Vec<LogOnDisk> = self.moves.found.lock().extract_if(.., is_copy).collect();
        for (future, directory) in futures {
            let (dir, to) = (future.dir.clone(), Arc::clone(&directory));
            let is_of_topic = future.identity.topic_id == replica.topic_id;
            let moves = replica.future().is_some();
            to.mark_checkpoints_stale();
            match found {
                Some(state) if is_of_topic && !moves => {
                    // If a future log has no checkpoint entries, another release has run here since, and may have compacted the source log.
                    let is_known = future.open_state.imported_start.is_some();
                    match is_known.then(|| self.resume_copy(replica, (future, directory), state)) {
                        Some(Ok(())) => continue,
                        Some(Err(reason)) => tracing::warn!(dir = %dir.display(), "restarting a log move from the beginning: {reason}"),
                        None => tracing::info!(dir = %dir.display(), "restarting a log move from the beginning"),
                    }
                    self.mark_deleted(&to, &dir);
                    // A failure is already logged.
                    let _ = self.begin_move(replica, &to);
                }
                // A future log that Kafka has left may have no topic id.
                None if is_of_topic || future.identity.topic_id == TopicId::ZERO => match to.files().set_aside(&dir) {
                    Ok(aside) => tracing::error!(
                        "found an incomplete future log without its current log; it is set aside as {}",
                        aside.display()
                    ),
                    Err(error) => {
                        tracing::error!(dir = %dir.display(), %error, "failed to set aside an incomplete future log that has no current log")
                    }
                },
                _ => self.mark_deleted(&to, &dir),
            }
        }
    }

    fn resume_copy(&self, replica: &Arc<LocalReplica>, (future, directory): LogOnDisk, source: &OpenState) -> Result<(), String> {
        let disk: Arc<dyn Disk> = Arc::clone(directory.disk()) as _;
        let (identity, config) = replica
            .inspect(|log| (log.identity().clone(), copy_config(log)))
            .map_err(|hung| hung.to_string())?;
        let mut log = PartitionLog::open(disk, future.dir, identity, config, future.open_state, clock::now_ms())
            .map_err(|error| error.to_string())?;
        if log.has_damage() {
            return Err("the copy has lost records".to_owned());
        }
        let cut = replica.inspect(|whole| {
            log.truncate_to_common_prefix(whole)?;
            if !source.clean_shutdown {
                // A crash may have lost unsynced records, and their offsets may have been reused since.
                log.truncate_copy(source.recovery_point)?;
            }
            Ok(())
        });
        cut.map_err(|hung| hung.to_string())?
            .map_err(|error: dohle_storage::LogError| error.to_string())?;
        log.take_removable_files(i64::MAX).remove();
        let future = FutureLog::new(directory, log);
        replica.begin_move(Arc::clone(&future)).map_err(|error| error.to_string())?;
        self.services.copies.add(Arc::downgrade(replica), future);
        Ok(())
    }

    pub(super) fn mark_deleted(&self, directory: &Arc<LogDirectory>, dir: &Path) {
        match directory.files().mark_deleted(dir) {
            Ok(removed) => {
                let task = Task::RemoveLog(Arc::clone(directory), removed, None);
                self.services.schedule.add(Instant::now(), task);
            }
            Err(error) => tracing::warn!(dir = %dir.display(), %error, "cannot mark a log for deletion"),
        }
    }
}

/// The future logs in a directory, in the order of the partitions.
pub(super) fn futures_in(topics: &[Arc<TopicReplicas>], directory: &Arc<LogDirectory>) -> Vec<Arc<FutureLog>> {
    let futures = topics
        .iter()
        .flat_map(|topic| topic.replicas())
        .filter_map(|replica| replica.future());
    futures.filter(|future| Arc::ptr_eq(&future.directory, directory)).collect()
}

/// Retention is off for a future log: it follows the log start offset of its source.
fn copy_config(source: &PartitionLog) -> Arc<LogConfig> {
    Arc::new(LogConfig {
        delete: false,
        ..LogConfig::clone(source.config())
    })
}

/// How long deleted files stay for readers that are still using them.
pub(super) fn delay(config: &LogConfig) -> Duration {
    Duration::from_millis(u64::try_from(config.file_delete_delay_ms).unwrap_or_default())
}

#[cfg(test)]
mod tests;
