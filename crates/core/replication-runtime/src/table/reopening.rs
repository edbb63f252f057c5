//! Replaces a log directory whose disk has hung by its *successor*: the same directory, reopened after the disk has responded.
//!
//! Its replicas are dropped, and their logs are recovered like any that were temporarily offline (`offline.rs`). The table knows where each
//! partition lives now, so a folder that was deleted, moved or rebuilt elsewhere meanwhile is never opened.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use dohle_protocol::ErrorCode;
use dohle_protocol::id::{PartitionIndex, TopicId};
use dohle_quorum::MetadataVersion;
use dohle_replication::PartitionId;
use dohle_storage::{Disk, FoundLog, LogIdentity, file_name};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::{LogOnDisk, ReplicaTable, Slot, TopicReplicas};
use crate::directories::log_directory::LogDirectory;
use crate::directories::stray_logs;
use crate::local_replica::LocalReplica;

/// The log directories that were reopened after a disk hang and have yet to replace their old handles, oldest first.
#[derive(Debug, Default)]
pub(super) struct Successors {
    waiting: Mutex<Vec<Successor>>,
    added: Notify,
}

#[derive(Debug)]
struct Successor {
    old: Arc<LogDirectory>,
    new: Arc<LogDirectory>,
    logs: Vec<FoundLog>,
}

/// The role of a log that was found in a reopened directory.
#[derive(Clone, Copy)]
enum Role {
    /// The log of a partition that is offline.
    Current(PartitionId),
    /// The log has no record that is still needed.
    Obsolete,
    /// The partition is now in another directory, whose log may not have all these records durably yet. The next start compares both.
    Copy,
    /// The metadata neither assign the partition here nor show that it was deleted.
    Stray,
}

impl ReplicaTable {
    /// Completes the delayed requests of the replicas in a directory whose disk has hung. Blocks.
    pub fn retire_replicas_in(&self, directory: &Arc<LogDirectory>) {
        self.replicas_in(directory, |replica| replica.retire());
        self.services.replica_reports.send_soon();
    }

    /// Queues the reopened directory `new`, with the logs found in it, for [`ReplicaTable::replace_directories`].
    pub fn add_successor(&self, old: Arc<LogDirectory>, new: Arc<LogDirectory>, logs: Vec<FoundLog>) {
        self.successors.waiting.lock().push(Successor { old, new, logs });
        self.successors.added.notify_one();
    }

    /// Waits until a log directory has been reopened after a disk hang. Cancel safe.
    pub async fn successor_added(&self) {
        self.successors.added.notified().await;
    }

    /// Takes the directories that were reopened after a disk hang into use; [`ReplicaTable::retry_offline`] then opens their logs.
    /// `version` must not be older than the applied metadata. Must not run concurrently with a metadata change. Blocks.
    pub fn replace_directories(&self, version: &MetadataVersion) {
        let waiting = std::mem::take(&mut *self.successors.waiting.lock());
        for successor in waiting {
            self.replace_directory(successor, version);
        }
        self.correct_checkpoints();
        self.restart_interrupted_moves();
    }

    fn replace_directory(&self, Successor { old, new, logs }: Successor, version: &MetadataVersion) {
        let retired = self.take_replicas_offline(&old);
        let is_elsewhere = |(_, directory): &LogOnDisk| !Arc::ptr_eq(directory, &old);
        self.found.lock().retain(|_, log| is_elsewhere(log));
        for logs in [&self.unopened, &self.copies, &self.moves.found] {
            logs.lock().retain(is_elsewhere);
        }
        let roles = Vec::from_iter(logs.iter().map(|log| self.role_of(&log.identity, &old, version)));
        let mut current = BTreeSet::new();
        for (log, role) in logs.into_iter().zip(roles) {
            if let Role::Current(partition) = role {
                current.insert(partition);
            }
            self.keep_or_delete(log, role, &new);
        }
        for future in new.take_futures() {
            self.mark_deleted(&new, &future.dir);
        }
        for replica in &retired {
            if let Some(future) = replica.awaited_future() {
                self.interrupt_move(replica, &future);
            }
            // If the log had just moved to this directory, reopening has synced it, so its old copy can be deleted.
            if current.contains(&(replica.topic_id, replica.partition))
                && let Some(replaced) = replica.take_replaced()
            {
                self.remove_replaced(replaced);
            }
        }
        let retired = retired.iter().map(|replica| (replica.topic_id, replica.partition));
        self.retries.on_directory_reopened(&old, &new, retired.chain(current));
        new.inherit_from(&old);
        new.mark_checkpoints_stale();
        new.watch_disk(&self.services);
        let replace = |directory: Arc<LogDirectory>| {
            if Arc::ptr_eq(&directory, &old) {
                Arc::clone(&new)
            } else {
                directory
            }
        };
        let directories = self.directories().into_iter().map(replace).collect();
        let storage = self.storage.get().expect("the directories are attached before they are watched");
        storage.directories.store(Arc::new(directories));
    }

    fn take_replicas_offline(&self, directory: &Arc<LogDirectory>) -> Vec<Arc<LocalReplica>> {
        let mut retired = Vec::new();
        let mut changed: BTreeMap<TopicId, (Arc<str>, Vec<Slot>)> = BTreeMap::new();
        for topic in self.topics() {
            for replica in topic.replicas().filter(|replica| replica.is_in(directory)) {
                let (_, slots) = changed
                    .entry(replica.topic_id)
                    .or_insert_with(|| (Arc::clone(&topic.name), topic.slots.clone()));
                slots[replica.partition.0 as usize] = Slot::Offline;
                retired.push(Arc::clone(replica));
            }
        }
        self.topics.update(|topics| {
            for (id, (name, slots)) in changed {
                topics.insert(name, id, slots);
            }
        });
        // The order of a hash map must not decide anything, or a simulation would not replay.
        retired.sort_by_key(|replica| (replica.topic_id, replica.partition));
        retired.iter().for_each(|replica| replica.retire());
        retired
    }

    fn role_of(&self, log: &LogIdentity, old: &LogDirectory, version: &MetadataVersion) -> Role {
        // The hang may have interrupted the creation of a log before it got its topic id.
        let is_of_topic = |topic: &Arc<TopicReplicas>| topic.id == log.topic_id || log.topic_id.is_zero();
        let topic = self.topic(&log.topic).filter(is_of_topic);
        let was_deleted = old.lists_deleted_log(&log.topic, log.partition);
        match topic.as_ref().map(|topic| (topic.id, topic.replica(log.partition.0))) {
            Some((_, Ok(replica))) if was_deleted || self.has_all_records(replica, version) => Role::Obsolete,
            Some((_, Ok(_))) => Role::Copy,
            Some((_, Err(ErrorCode::KafkaStorageError))) if self.has_unopened_log(&log.topic, log.partition) => Role::Copy,
            Some((id, Err(ErrorCode::KafkaStorageError))) => Role::Current((id, log.partition)),
            _ if was_deleted || stray_logs::is_stray(log, &old.files().remembered(), version, self.services.me) => Role::Obsolete,
            _ => Role::Stray,
        }
    }

    fn has_all_records(&self, replica: &LocalReplica, version: &MetadataVersion) -> bool {
        let topic = version.image.topic_by_id(replica.topic_id);
        let partition = topic.and_then(|topic| topic.partitions.get(&replica.partition));
        let is_in_sync = partition.is_some_and(|partition| partition.isr.contains(&self.services.me));
        // Check for an offline directory last: after a disk hang, `has_replaced_log` returns false whatever the state is.
        is_in_sync && !replica.has_replaced_log() && !replica.directory().is_offline()
    }

    fn has_unopened_log(&self, topic: &str, partition: PartitionIndex) -> bool {
        let is_meant = |(log, _): &LogOnDisk| *log.identity.topic == *topic && log.identity.partition == partition;
        self.unopened.lock().iter().any(is_meant)
    }

    fn keep_or_delete(&self, log: FoundLog, role: Role, directory: &Arc<LogDirectory>) {
        let key = (Arc::clone(&log.identity.topic), log.identity.partition);
        let with_directory = |log| (log, Arc::clone(directory));
        match role {
            Role::Current(partition) => {
                self.reinstate(partition, directory);
                self.unopened.lock().push(with_directory(log));
            }
            Role::Obsolete => {
                tracing::info!(dir = %log.dir.display(), "deleting a stray log: the partition was deleted or moved away while its disk hung");
                self.mark_deleted(directory, &log.dir);
                // Remember the deletion, in case the disk has hung again and the folder remains.
                directory.on_log_deleted(&key.0, key.1);
            }
            Role::Copy => {
                tracing::warn!(dir = %log.dir.display(), "the partition is in another log directory now; this copy is kept until the next start");
                // It falls behind from now on, so it must not prove anything if the other log is lost.
                let unmarked = directory.disk().remove_file(&log.dir.join(file_name::DURABLE_MARK));
                if let Err(error) = unmarked.and_then(|()| directory.disk().sync_dir(&log.dir))
                    && error.kind() != io::ErrorKind::NotFound
                {
                    directory.disk().fail(&error);
                }
                self.copies.lock().push(with_directory(log));
            }
            Role::Stray => {
                let duplicate = self.found.lock().insert(key, with_directory(log));
                self.copies.lock().extend(duplicate);
            }
        }
    }
}
