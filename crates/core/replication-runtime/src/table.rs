//! The table of this broker's replicas, by topic name and by topic id: opens, checkpoints, deletes and closes their logs.

mod broker_epoch;
mod closing;
mod copies;
mod moves;
mod new_logs;
mod offline;
mod outdated;
mod rebuild;
mod reopening;
mod startup_warnings;
mod superseded;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, HashMap};
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::ArcSwap;
use dohle_metadata::superseded_logs::SupersededLogs;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{Offset, PartitionIndex, TopicId};
use dohle_quorum::MetadataVersion;
use dohle_replication::{Assignment, PartitionId};
use dohle_service::clock;
use dohle_storage::{Disk, FoundLog, LogIdentity, LogPositions, OpenState, PartitionLog, ShardedLock, SharedLog, manifest};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::directories::created_logs::CreatedLogs;
use crate::directories::future_log::FutureLog;
use crate::directories::log_directory::LogDirectory;
use crate::directories::stray_logs;
use crate::limits;
use crate::local_replica::LocalReplica;
use crate::maintenance::schedule::Task;
use crate::services::ReplicaServices;
use crate::topic_settings::TopicSettings;

use moves::Moves;
use offline::{OpenFailure, Retries};
use reopening::Successors;

#[derive(Debug, Clone)]
pub struct TopicAssignment {
    pub name: Arc<str>,
    pub id: TopicId,
    pub settings: TopicSettings,
    pub partitions: Vec<(PartitionIndex, Assignment)>,
}

impl TopicAssignment {
    fn partition_ids(&self) -> impl Iterator<Item = PartitionId> {
        self.partitions.iter().map(|(index, _)| (self.id, *index))
    }
}

/// The partitions of one topic. Replaced as a whole when partitions are added.
#[derive(Debug)]
pub struct TopicReplicas {
    pub name: Arc<str>,
    id: TopicId,
    /// One slot per partition, by partition index.
    slots: Vec<Slot>,
}

#[derive(Debug, Clone)]
enum Slot {
    /// The partition does not exist, or has no replica on this broker.
    Absent,
    /// The partition's log, or its log directory, cannot be opened.
    Offline,
    Online(Arc<LocalReplica>),
}

impl TopicReplicas {
    #[inline]
    pub fn replica(&self, partition: i32) -> Result<&Arc<LocalReplica>, ErrorCode> {
        let slot = usize::try_from(partition).ok().and_then(|index| self.slots.get(index));
        match slot {
            Some(Slot::Online(replica)) => Ok(replica),
            Some(Slot::Offline) => Err(ErrorCode::KafkaStorageError),
            Some(Slot::Absent) | None => Err(ErrorCode::UnknownTopicOrPartition),
        }
    }

    /// The replicas that a report can inspect without waiting for a stalled disk.
    pub fn responsive_replicas(&self) -> impl Iterator<Item = &Arc<LocalReplica>> {
        self.replicas().filter(|replica| !replica.is_stuck())
    }

    pub fn replicas(&self) -> impl Iterator<Item = &Arc<LocalReplica>> {
        self.slots.iter().filter_map(|slot| match slot {
            Slot::Online(replica) => Some(replica),
            Slot::Absent | Slot::Offline => None,
        })
    }
}

#[derive(Debug)]
pub struct ReplicaTable {
    services: Arc<ReplicaServices>,
    /// The log directories; unset until the cluster id is known. The controller listener serves requests before that, with an empty table.
    storage: OnceLock<Storage>,
    /// Logs that were found at the start and are not open yet.
    found: Mutex<HashMap<(Arc<str>, PartitionIndex), LogOnDisk>>,
    /// Logs that could not be opened. Their checkpoint entries are kept for the next attempt.
    unopened: Mutex<Vec<LogOnDisk>>,
    retries: Retries,
    successors: Successors,
    /// Duplicate logs of partitions that already have a log in `found`.
    copies: Mutex<Vec<LogOnDisk>>,
    moves: Moves,
    superseded: Mutex<SupersededLogs>,
    /// Open logs that `created-logs` does not name yet.
    unrecorded: Mutex<Vec<Arc<LocalReplica>>>,
    /// Whether the start has read the directories' broker epochs. It holds the lock until it has stored the new one.
    has_read_epochs: Mutex<bool>,
    topics: ShardedLock<Topics>,
}

#[derive(Debug)]
struct Storage {
    directories: ArcSwap<Vec<Arc<LogDirectory>>>,
    /// Directories that could not be opened at startup. Partitions that are found nowhere else may be in them.
    missing: Vec<PathBuf>,
    created: CreatedLogs,
}

/// A log on the disk, and the directory that it is in.
type LogOnDisk = (FoundLog, Arc<LogDirectory>);

#[derive(Debug, Default)]
struct Topics {
    by_name: HashMap<Arc<str>, Arc<TopicReplicas>>,
    by_id: HashMap<TopicId, Arc<TopicReplicas>>,
}

impl Topics {
    fn insert(&mut self, name: Arc<str>, id: TopicId, slots: Vec<Slot>) {
        let topic = Arc::new(TopicReplicas {
            name: Arc::clone(&name),
            id,
            slots,
        });
        self.by_name.insert(name, Arc::clone(&topic));
        self.by_id.insert(id, topic);
    }
}

impl ReplicaTable {
    /// A table without log directories, and so without partitions.
    pub fn new(services: Arc<ReplicaServices>) -> ReplicaTable {
        ReplicaTable {
            services,
            storage: OnceLock::new(),
            found: Mutex::default(),
            unopened: Mutex::default(),
            retries: Retries::default(),
            successors: Successors::default(),
            copies: Mutex::default(),
            moves: Moves::default(),
            superseded: Mutex::default(),
            unrecorded: Mutex::default(),
            has_read_epochs: Mutex::default(),
            topics: ShardedLock::default(),
        }
    }

    /// Takes the log directories into use, with the logs that were found in them. Call it once, before [`ReplicaTable::start`].
    pub fn attach(&self, opened: Vec<(Arc<LogDirectory>, Vec<FoundLog>)>, missing: Vec<PathBuf>) {
        let mut directories = Vec::new();
        for (directory, logs) in opened {
            for log in logs {
                let key = (Arc::clone(&log.identity.topic), log.identity.partition);
                let duplicate = self.found.lock().insert(key, (log, Arc::clone(&directory)));
                self.copies.lock().extend(duplicate);
            }
            directory.watch_disk(&self.services);
            self.moves.add_found_in(&directory);
            directories.push(directory);
        }
        let first = directories.first().expect("a node does not start without its first log directory");
        let created = CreatedLogs::open(Arc::clone(first.disk()) as _, first.path());
        if first.files().clean_shutdown() {
            created.expect_complete();
        }
        let storage = Storage {
            directories: ArcSwap::from_pointee(directories),
            missing,
            created,
        };
        assert!(self.storage.set(storage).is_ok(), "the log directories are attached once");
    }

    pub fn topic(&self, name: &str) -> Option<Arc<TopicReplicas>> {
        self.topics.read().by_name.get(name).cloned()
    }

    pub fn topic_by_id(&self, id: TopicId) -> Option<Arc<TopicReplicas>> {
        self.topics.read().by_id.get(&id).cloned()
    }

    pub fn replica(&self, topic: &str, partition: i32) -> Result<Arc<LocalReplica>, ErrorCode> {
        let topic = self.topic(topic).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        topic.replica(partition).cloned()
    }

    pub fn topics(&self) -> Vec<Arc<TopicReplicas>> {
        self.topics.read().by_id.values().cloned().collect()
    }

    pub(crate) fn replicas_in(&self, directory: &Arc<LogDirectory>, act: impl Fn(&Arc<LocalReplica>)) {
        for topic in self.topics() {
            topic.replicas().filter(|replica| replica.is_in(directory)).for_each(&act);
        }
    }

    /// The directories that could be opened at the start. One whose disk has hung is replaced when that responds again.
    pub fn directories(&self) -> Vec<Arc<LogDirectory>> {
        self.storage
            .get()
            .map_or_else(Vec::new, |storage| storage.directories.load().to_vec())
    }

    /// Whether the first directory hangs. Its replicas may then stay locked for any time.
    pub fn waits_for_hung_disk(&self) -> bool {
        self.directories().first().is_some_and(|first| first.disk().watchdog().is_hung())
    }

    pub fn missing_directories(&self) -> &[PathBuf] {
        self.storage.get().map_or(&[], |storage| &storage.missing)
    }

    /// How many log directories have failed, or could not be opened at startup.
    pub fn offline_directory_count(&self) -> usize {
        let failed = self.directories().into_iter().filter(|directory| directory.is_unavailable());
        failed.count() + self.missing_directories().len()
    }

    /// Whether this node has ever created a log for the partition; `None` if that is unknown.
    fn was_created(&self, partition: PartitionId) -> Option<bool> {
        self.storage.get()?.created.contains(partition)
    }

    /// The offset at which a log that was not found had ended according to the checkpoints, or 0.
    fn end_of_missing_log(&self, topic: &str, partition: PartitionIndex) -> Offset {
        let directories = self.directories();
        let ends = directories.iter().filter_map(|it| it.files().end_of_missing_log(topic, partition));
        ends.max().unwrap_or_default()
    }

    fn update_created(&self, update: impl FnOnce(&CreatedLogs)) {
        if let Some(storage) = self.storage.get() {
            update(&storage.created);
        }
    }

    /// Opens all partitions that the metadata assign to this broker at startup. Stray logs are deleted after `delete_delay`. Blocks.
    pub fn start(&self, assignments: &[TopicAssignment], version: &MetadataVersion, delete_delay: Duration) {
        let me = self.services.me;
        let is_stray = |(log, directory): &LogOnDisk| stray_logs::is_stray(&log.identity, &directory.files().remembered(), version, me);
        let mut strays: Vec<LogOnDisk> = self
            .found
            .lock()
            .extract_if(|_, found| is_stray(found))
            .map(|(_, found)| found)
            .collect();
        strays.extend(self.copies.lock().extract_if(.., |found| is_stray(found)));
        strays.extend(self.moves.found.lock().extract_if(.., |found| is_stray(found)));
        self.promote_sole_copies();
        for (log, directory) in strays {
            directory.mark_checkpoints_stale();
            match directory.files().mark_deleted(&log.dir) {
                Ok(dir) => {
                    tracing::info!(dir = %log.dir.display(), "deleting a stray log: the partition was deleted or moved away while this node was down");
                    let due = Instant::now() + delete_delay;
                    self.services.schedule.add(due, Task::RemoveLog(directory, dir, None));
                }
                Err(error) => {
                    tracing::warn!(dir = %log.dir.display(), %error, "cannot mark a log for deletion");
                    self.supersede(&log.identity, &directory);
                }
            }
        }
        self.claim_directories(&version.image);
        self.prefer_trusted_copies(&version.image);
        self.record_adopted_logs(assignments);
        self.remember_first_use(assignments, version);
        self.warn_of_never_created(assignments);
        self.warn_of_unsynced(assignments);
        // Hold the syncs until all logs are open, and batch them: no producer is waiting yet, and after a crash each log needs one.
        let directories = self.directories();
        let holds: Vec<_> = directories.iter().map(|directory| directory.committer().hold()).collect();
        self.open_all(assignments, true);
        drop(holds);
        self.record_all_logs(assignments);
        let (found, futures) = (self.found.lock(), self.moves.found.lock());
        let is_unknown = |(log, _): &&LogOnDisk| self.topic(&log.identity.topic).is_none();
        let is_unused = |(log, _): &&LogOnDisk| !self.awaits_retry((log.identity.topic_id, log.identity.partition));
        for (log, directory) in found.values().filter(is_unused).chain(futures.iter().filter(is_unknown)) {
            self.services.metrics.strays.add(log, &**directory.disk());
            tracing::warn!(
                dir = %log.dir.display(),
                "stray log: the metadata do not have this partition, and do not show that it was deleted; its log is kept. It may be \
                 the only copy: check log.dirs and the volumes of the controllers"
            );
        }
    }

    /// Stores the metadata summary that the next startup needs to detect stray logs.
    pub fn remember(&self, directory: &Arc<LogDirectory>, version: &MetadataVersion) {
        if directory.is_offline() {
            return;
        }
        let mut now = stray_logs::remembered(version, self.services.me);
        let topics = self.topics();
        let replicas = topics.iter().flat_map(|topic| topic.replicas());
        let moves_here = |replica: &LocalReplica| replica.future().is_some_and(|future| Arc::ptr_eq(&future.directory, directory));
        now.topics = replicas
            .filter(|replica| replica.is_in(directory) || moves_here(replica))
            .map(|replica| replica.topic_id)
            .collect();
        let unopened = self.unopened.lock();
        let here = unopened.iter().filter(|(_, other)| Arc::ptr_eq(other, directory));
        now.topics.extend(here.map(|(found, _)| found.identity.topic_id));
        drop(unopened);
        if let Err(error) = directory.files().remember(now) {
            // A failure is harmless: the previous file is older, but still valid.
            tracing::warn!(dir = %directory.path().display(), %error, "failed to store the metadata summary for stray log detection");
        }
    }

    /// Syncs the recovered logs, so that all their records are readable. A checkpoint beyond a log's end is corrected before those offsets
    /// are reused. Blocks.
    pub fn settle(&self) {
        for directory in &self.directories() {
            directory.committer().drain();
            // Store each log start offset again: it may come from the now obsolete file of a clean shutdown, or a 0.5.0 checkpoint.
            self.replicas_in(directory, |replica| replica.persist_log_start());
            // After a crash, the checkpoints may list logs that were deleted shortly before it.
            if !directory.files().clean_shutdown() {
                directory.mark_checkpoints_stale();
            }
        }
        self.correct_checkpoints();
    }

    /// Opens partitions that have been added: a new topic, or more partitions of one. Blocks.
    pub fn add(&self, assignment: &TopicAssignment) {
        if assignment.partitions.is_empty() {
            return;
        }
        for directory in &self.directories() {
            let mut partitions = assignment.partitions.iter();
            if partitions.any(|(partition, _)| directory.lists_deleted_log(&assignment.name, *partition)) {
                directory.mark_checkpoints_stale();
            }
        }
        self.correct_checkpoints();
        self.open_all(std::slice::from_ref(assignment), false);
        self.correct_checkpoints();
    }

    pub fn configure(&self, id: TopicId, settings: &TopicSettings) {
        if let Some(topic) = self.topic_by_id(id) {
            topic.replicas().for_each(|replica| replica.configure(settings));
        }
    }

    /// Applies new leaders and ISRs to existing replicas. Blocks.
    pub fn assign(&self, assignment: &TopicAssignment) {
        let Some(topic) = self.topic_by_id(assignment.id) else { return };
        let directories = self.directories();
        let _together: Vec<_> = directories.iter().map(|directory| directory.committer().hold()).collect();
        for (partition, assigned) in &assignment.partitions {
            let Ok(replica) = topic.replica(partition.0) else { continue };
            while !replica.assign(assigned) {
                self.correct_checkpoints();
            }
        }
    }

    /// Removes deleted topics. Afterwards their names are free. Their files are deleted after a delay. Blocks.
    pub fn remove(&self, ids: impl Iterator<Item = TopicId>) {
        ids.for_each(|id| self.remove_topic(id));
        self.correct_checkpoints();
    }

    fn remove_topic(&self, id: TopicId) {
        self.update_created(|created| created.remove(id, |_| true));
        let removed = self.topics.update(|topics| {
            let topic = topics.by_id.remove(&id)?;
            topics.by_name.remove(&topic.name);
            Some(topic)
        });
        let Some(removed) = removed else { return };
        for directory in &self.directories() {
            directory.files().journal().prepare_deletion(&removed.name);
        }
        self.remove_offline(&removed.name, id, |_| true);
        for replica in removed.replicas() {
            self.delete(replica, ErrorCode::UnknownTopicOrPartition);
        }
        self.superseded.lock().remove_topic(id);
    }

    /// Removes partitions that were reassigned to other brokers. Their logs are deleted like those of a deleted topic. Blocks.
    pub fn remove_partitions(&self, id: TopicId, partitions: &[PartitionIndex]) {
        let partitions: BTreeSet<PartitionIndex> = partitions.iter().copied().collect();
        self.update_created(|created| created.remove(id, |index| partitions.contains(&index)));
        let mut removed = Vec::new();
        let name = self.topics.update(|topics| {
            let known = topics.by_id.get(&id)?;
            let name = Arc::clone(&known.name);
            let mut slots = known.slots.clone();
            for partition in &partitions {
                let slot = usize::try_from(partition.0).ok().and_then(|index| slots.get_mut(index));
                if let Some(Slot::Online(replica)) = slot.map(|slot| std::mem::replace(slot, Slot::Absent)) {
                    removed.push(replica);
                }
            }
            topics.insert(name.clone(), id, slots);
            Some(name)
        });
        let Some(name) = name else { return };
        self.remove_offline(&name, id, |index| partitions.contains(&index));
        for replica in removed {
            self.delete(&replica, ErrorCode::NotLeaderOrFollower);
        }
        self.correct_checkpoints();
    }

    fn delete(&self, replica: &Arc<LocalReplica>, reason: ErrorCode) {
        let delay = moves::delay(&replica.log_config());
        let bytes = replica.inspect(PartitionLog::size_in_bytes).unwrap_or(0);
        let deleted = replica.delete(reason);
        // Read the directory only after the deletion, which ends any move.
        let directory = replica.directory();
        if deleted.is_err() {
            self.supersede_in((replica.topic_id, replica.partition), &directory);
        }
        match deleted {
            Ok(dir) => {
                directory.deleting.lock().insert(dir.clone(), bytes);
                let task = Task::RemoveLog(Arc::clone(&directory), dir, None);
                self.services.schedule.add(Instant::now() + delay, task);
            }
            Err(error) if directory.report(&error) => {
                tracing::error!("the log of a deleted partition is removed at the next start: {error}");
                self.discard_log(
                    directory.files().partition_dir(&replica.topic, replica.partition),
                    Arc::clone(&directory),
                    delay,
                );
            }
            Err(_) => {}
        }
        directory.on_log_deleted(&replica.topic, replica.partition);
        directory.plan_checkpoint(&self.services);
        self.delete_moving(replica);
    }

    pub fn write_checkpoints(&self, directory: &Arc<LogDirectory>) -> io::Result<()> {
        directory
            .write_checkpoints(|| self.positions(directory))
            .map(|written| self.on_checkpointed(directory, &written))
    }

    /// Persists the log start offsets after a checkpoint: records that a follower reports as deleted must not reappear after a crash.
    fn on_checkpointed(&self, directory: &Arc<LogDirectory>, positions: &[LogPositions]) {
        for written in positions {
            // Skip the entries of future logs, whose replicas are still in another directory.
            if let Ok(replica) = self.replica(&written.topic, written.partition.0)
                && replica.is_in(directory)
            {
                replica.persist_log_start();
            }
        }
    }

    /// Rewrites stale checkpoints. Blocks.
    pub fn correct_checkpoints(&self) {
        for directory in &self.directories() {
            // A failure is already reported and logged.
            if let Ok(written) = directory.correct_checkpoints(|| self.positions(directory)) {
                self.on_checkpointed(directory, &written);
            }
        }
    }

    /// The checkpoint entries of a directory, those of the open logs first.
    fn positions(&self, directory: &Arc<LogDirectory>) -> Vec<LogPositions> {
        self.positions_with(directory, &moves::futures_in(&self.topics(), directory))
    }

    /// Returns the checkpoint entries of `directory`'s logs and of `futures`. A disk hang leaves the list incomplete, but it is not stored.
    fn positions_with(&self, directory: &Arc<LogDirectory>, futures: &[Arc<FutureLog>]) -> Vec<LogPositions> {
        let topics = self.topics();
        let replicas = topics.iter().flat_map(|topic| topic.replicas());
        let online = replicas
            .filter(|replica| replica.is_in(directory))
            .filter_map(|replica| replica.positions().ok());
        let futures = futures.iter().map(|future| future.progress().positions);
        let (unopened, strays) = (self.unopened.lock(), self.found.lock());
        let (copies, not_resumed) = (self.copies.lock(), self.moves.found.lock());
        let others = unopened
            .iter()
            .chain(strays.values())
            .chain(copies.iter())
            .chain(not_resumed.iter())
            .filter(|(_, other)| Arc::ptr_eq(other, directory));
        online.chain(futures).chain(others.map(|(found, _)| found.positions())).collect()
    }

    /// Opens the assigned logs that are not open yet, in parallel if there are many.
    fn open_all(&self, assignments: &[TopicAssignment], at_start: bool) {
        let all = assignments.iter().flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(move |(partition, assigned)| (topic, (*partition, assigned)))
        });
        let is_missing = |(topic, (partition, _)): &(&TopicAssignment, (PartitionIndex, &Assignment))| {
            self.topic_by_id(topic.id).is_none_or(|open| open.replica(partition.0).is_err())
        };
        let wanted: Vec<_> = all.filter(is_missing).collect();
        let opened: Vec<OnceLock<Slot>> = wanted.iter().map(|_| OnceLock::new()).collect();
        let next = AtomicUsize::new(0);
        let work = || {
            let take = || next.fetch_add(1, Ordering::Relaxed);
            while let Some(((topic, (partition, assigned)), slot)) = Some(take()).and_then(|at| wanted.get(at).zip(opened.get(at))) {
                slot.get_or_init(|| self.open_slot(topic, *partition, assigned, at_start));
            }
        };
        let threads = (wanted.len() / limits::LOGS_PER_OPEN_THREAD_MIN).min(limits::OPEN_THREADS_MAX);
        let threads = if dohle_service::system::is_simulated() { 1 } else { threads };
        std::thread::scope(|scope| {
            // Ignore a failure to spawn a thread: the others do its work.
            let spawn = || std::thread::Builder::new().spawn_scoped(scope, work);
            (1..threads).for_each(|_| drop(spawn()));
            work();
        });
        let slots = opened.into_iter().filter_map(OnceLock::into_inner);
        let mut slots = wanted
            .iter()
            .map(|(topic, (partition, _))| (topic.id, *partition))
            .zip(slots)
            .peekable();
        for topic in assignments {
            let of_topic = std::iter::from_fn(|| slots.next_if(|((id, _), _)| *id == topic.id));
            self.insert(topic, of_topic.map(|((_, partition), slot)| (partition, slot)));
        }
    }

    fn insert(&self, topic: &TopicAssignment, opened: impl Iterator<Item = (PartitionIndex, Slot)>) {
        let mut slots = self.topic_by_id(topic.id).map_or_else(Vec::new, |known| known.slots.clone());
        for (partition, slot) in opened {
            let index = usize::try_from(partition.0).expect("the metadata hold no negative partition");
            if slots.len() <= index {
                slots.resize(index + 1, Slot::Absent);
            }
            slots[index] = slot;
        }
        self.topics.update(|topics| topics.insert(Arc::clone(&topic.name), topic.id, slots));
        // Signal again that a partition has followers: the task that checks their lag may have run before the topic was in the table.
        if topic.partitions.iter().any(|(_, assigned)| assigned.replicas.len() > 1) {
            self.services.isr_proposals.partition_is_replicated();
        }
    }

    fn open_slot(&self, topic: &TopicAssignment, partition: PartitionIndex, assigned: &Assignment, at_start: bool) -> Slot {
        match self.open(topic, partition, assigned, at_start) {
            Ok(replica) => {
                if self.is_reopening((topic.id, partition)) {
                    replica.on_reopened(assigned);
                }
                replica.assign(assigned);
                // Sync an imported log, so that its list of segments (the manifest) is written for the first time.
                if replica.inspect(PartitionLog::has_outdated_manifest) == Ok(true) {
                    replica.flush();
                }
                if assigned.replicas.len() == 1 {
                    replica.log_pending_loss();
                }
                if self.was_created((topic.id, partition)) != Some(true) {
                    self.unrecorded.lock().push(Arc::clone(&replica));
                }
                self.on_opened(topic, partition);
                Slot::Online(replica)
            }
            Err(failure) => {
                self.on_open_failure(topic, partition, at_start, failure);
                Slot::Offline
            }
        }
    }

    fn open(
        &self,
        assignment: &TopicAssignment,
        partition: PartitionIndex,
        assigned: &Assignment,
        at_start: bool,
    ) -> Result<Arc<LocalReplica>, OpenFailure> {
        let identity = LogIdentity {
            topic: Arc::clone(&assignment.name),
            partition,
            topic_id: assignment.id,
        };
        let retried = self.log_to_retry(assignment, partition);
        let is_retry = retried.is_some();
        let found = if is_retry {
            retried
        } else {
            self.take_found(assignment, partition, at_start)?
        };
        let Some((mut found, directory)) = found else {
            let (dir, directory) = self.new_log_path(assignment, partition, at_start)?;
            let created = self.open_in(
                (dir.clone(), Arc::clone(&directory)),
                identity,
                (OpenState::default(), Offset::ZERO),
                assignment,
            );
            if created.is_err() && directory.is_abandoned() {
                // The disk has hung, so retry in another directory.
                self.supersede_in((assignment.id, partition), &directory);
                return self.open(assignment, partition, assigned, at_start);
            }
            let replica = created.inspect_err(|_| self.discard_log(dir, directory, Duration::ZERO))?;
            if at_start {
                let is_sole = assigned.replicas.len() == 1 || assigned.may_be_left_alone;
                let was_created = self.was_created((assignment.id, partition));
                // Do not report a sole replica's log that was never created: a move would wait for it forever.
                if !(was_created == Some(false) && is_sole && assigned.isr == [self.services.me]) {
                    replica.report_missing_log(was_created, self.end_of_missing_log(&assignment.name, partition));
                }
                self.resume_move(&replica, None);
            }
            return Ok(replica);
        };
        found.open_state.leader_epoch = Some(assigned.leader_epoch);
        found.open_state.is_replicated = assigned.replicas.len() > 1;
        let opened = self.open_in(
            (found.dir.clone(), Arc::clone(&directory)),
            identity,
            (found.open_state, found.high_watermark),
            assignment,
        );
        match &opened {
            Ok(replica) => {
                let end = self.complete_recovery(replica, &found);
                if let Some(end) = end.filter(|end| is_retry && *end < found.open_state.recovery_point) {
                    self.lower_recovery_point(&found.dir, end);
                }
                self.resume_move(replica, Some(&found.open_state));
            }
            Err(_) if is_retry => {}
            Err(failure) => {
                // After a transient failure, force recovery: the attempt may have stopped halfway through rebuilding an index.
                found.open_state.clean_shutdown &= !failure.is_transient();
                self.unopened.lock().push((found, directory));
            }
        }
        opened
    }

    /// Applies the cleaner's checkpoint and the committed log start, and reports lost records. Returns the log end, unless the disk hangs.
    fn complete_recovery(&self, replica: &LocalReplica, found: &FoundLog) -> Option<Offset> {
        let applied = replica.with_log(|log| {
            log.set_cleaned_to(found.cleaned_to);
            // Apply the log start offset from the metadata first, so that deleted records are not reported as lost.
            if log.has_damage() && !log.config().tiered {
                let start = self.services.log_starts.committed((replica.topic_id, replica.partition));
                log.delete_records_before(start.min(log.log_end_offset()));
            }
        });
        applied.ok()?;
        replica.report_recovery(found.high_watermark).ok()?;
        replica.inspect(PartitionLog::log_end_offset).ok()
    }

    fn new_log_path(
        &self,
        assignment: &TopicAssignment,
        partition: PartitionIndex,
        at_start: bool,
    ) -> Result<(PathBuf, Arc<LogDirectory>), OpenFailure> {
        if let (true, Some(missing)) = (at_start, self.missing_directories().first()) {
            return Err(OpenFailure::permanent(format!(
                "its log is in no online log directory, and may be in the offline log directory {}",
                missing.display()
            )));
        }
        let wanted = self.moves.take_preferred(&assignment.name, partition);
        let directory = wanted.or_else(|| self.least_loaded());
        let directory = directory.ok_or_else(|| OpenFailure::permanent("all log directories are offline".to_owned()))?;
        let dir = directory.files().partition_dir(&assignment.name, partition);
        self.discard_leftover(&dir)?;
        // Anything at this path is not a log, or startup would have found it. It may be a FIFO or a dangling symbolic link.
        if !matches!(directory.disk().len(&dir), Ok(None)) {
            if directory.is_abandoned() {
                return self.new_log_path(assignment, partition, at_start);
            }
            return Err(OpenFailure::permanent(format!("{} exists and is not a log", dir.display())));
        }
        self.check_superseded((assignment.id, partition), &directory)?;
        Ok((dir, directory))
    }

    fn open_in(
        &self,
        (dir, directory): (PathBuf, Arc<LogDirectory>),
        identity: LogIdentity,
        (state, high_watermark): (OpenState, Offset),
        assignment: &TopicAssignment,
    ) -> Result<Arc<LocalReplica>, OpenFailure> {
        if directory.is_offline() && !directory.is_abandoned() {
            return Err(OpenFailure::permanent("its log directory is offline".to_owned()));
        }
        let disk: Arc<dyn Disk> = Arc::clone(directory.disk()) as _;
        let config = Arc::clone(&assignment.settings.log);
        let log = PartitionLog::open(disk, dir, identity, config, state, clock::now_ms())
            .map_err(|error| OpenFailure::of_io(error.to_string(), &error.source, &directory))?;
        if log.recovery_point() < state.recovery_point {
            directory.mark_checkpoints_stale();
        }
        let services = Arc::clone(&self.services);
        let replication = assignment.settings.replication;
        let replica = LocalReplica::new(log, directory, services, replication, high_watermark);
        self.services.producer_budget.admit_loaded(&replica);
        if replica.has_compaction_deadline() {
            // A quiet log rolls no segment, which would otherwise be the first thing to bring it to the cleaner.
            self.services.cleaner.add(Arc::downgrade(&replica));
        }
        Ok(replica)
    }

    /// Takes the log that was found for a partition at startup. A log with another topic id is set aside. So is one without an id if the
    /// partition is new here: it may belong to a deleted topic, and have lost its id in a power cut.
    fn take_found(
        &self,
        assignment: &TopicAssignment,
        partition: PartitionIndex,
        at_start: bool,
    ) -> Result<Option<LogOnDisk>, OpenFailure> {
        self.check_copies(assignment, partition)?;
        let Some((found, directory)) = self.found.lock().remove(&(Arc::clone(&assignment.name), partition)) else {
            return Ok(None);
        };
        let (mut found, directory) = self.best_copy(assignment, (found, directory));
        let is_listed = || manifest::read(&**directory.disk(), &found.dir).is_some_and(|manifest| manifest.topic_id == assignment.id);
        if found.identity.topic_id != assignment.id && is_listed() {
            // Trust the id in the log's checksummed list of segments. `partition.metadata` has no checksum, and recovery rewrites it.
            found.identity.topic_id = assignment.id;
            found.open_state.clean_shutdown = false;
        }
        let found_id = found.identity.topic_id;
        let is_new = || {
            let may_have_lost_id = !directory.files().clean_shutdown() && self.was_created((assignment.id, partition)) != Some(true);
            let is_of_earlier_topic = || may_have_lost_id && stray_logs::is_new_here(assignment.id, &directory.files().remembered());
            !at_start || is_of_earlier_topic()
        };
        let is_usable_without_id = || found_id.is_zero() && !is_new();
        if found_id == assignment.id || is_usable_without_id() {
            return Ok(Some((found, directory)));
        }
        let aside = directory.files().set_aside(&found.dir).map_err(|error| {
            self.found
                .lock()
                .insert((Arc::clone(&assignment.name), partition), (found.clone(), Arc::clone(&directory)));
            OpenFailure::of_io(format!("{}: {error}", found.dir.display()), &error, &directory)
        })?;
        directory.mark_checkpoints_stale();
        tracing::warn!(dir = %found.dir.display(), aside = %aside.display(), "set aside a stray log that has the same topic name but another topic id, or none");
        Ok(None)
    }

    /// The directory with the fewest partitions, among those with the most headroom.
    fn least_loaded(&self) -> Option<Arc<LogDirectory>> {
        let directories = self.directories();
        let working = directories.iter().filter(|directory| !directory.is_offline());
        let has_choice = directories.len() > 1;
        working
            .min_by_key(|directory| {
                (
                    directory.is_cordoned(),
                    has_choice.then(|| directory.fullness()),
                    directory.partitions(),
                )
            })
            .cloned()
    }
}
