//! Resolves duplicate logs of one partition in different log directories, by using the one that is further ahead. A crash at the end of a
//! move leaves two almost identical logs; other duplicates come from manual copies, or from a disk that was offline for a while.

use std::collections::hash_map::Entry;
use std::sync::Arc;

use dohle_metadata::image::ClusterImage;
use dohle_protocol::id::PartitionIndex;
use dohle_service::clock;
use dohle_storage::{Disk, LogIdentity, PartitionLog, SyncError, manifest};
use tokio::time::Instant;

use super::offline::OpenFailure;
use super::{LogOnDisk, ReplicaTable, TopicAssignment, moves};
use crate::directories::log_directory::LogDirectory;
use crate::maintenance::schedule::Task;

impl ReplicaTable {
    /// Makes a duplicate the log of its partition if the other one has been removed as a stray log, such as that of a deleted topic.
    pub(super) fn promote_sole_copies(&self) {
        let mut found = self.found.lock();
        let mut copies = self.copies.lock();
        for copy in std::mem::take(&mut *copies) {
            match found.entry((Arc::clone(&copy.0.identity.topic), copy.0.identity.partition)) {
                Entry::Vacant(entry) => {
                    entry.insert(copy);
                }
                Entry::Occupied(_) => copies.push(copy),
            }
        }
    }

    /// Of two equal logs, the one in `found` stays. That must be the one in the directory that an election trusts. An outdated log is
    /// set aside for it, even if uncommitted records make it the longer one.
    pub(super) fn prefer_trusted_copies(&self, image: &ClusterImage) {
        let Some(me) = image.broker(self.services.me) else { return };
        let is_trusted = |(log, directory): &LogOnDisk| {
            let topic = image.topic(&log.identity.topic);
            let partition = topic.and_then(|topic| topic.partitions.get(&log.identity.partition));
            partition.is_some_and(|it| it.trusts_log_in(me, directory.id(), directory.broker_epoch()))
        };
        let is_outdated = |(log, directory): &LogOnDisk| {
            let topic = image.topic(&log.identity.topic);
            let partition = topic.and_then(|topic| topic.partitions.get(&log.identity.partition));
            partition.is_some_and(|it| it.is_outdated_in(me, directory.id(), directory.broker_epoch()))
        };
        let key = |(log, _): &LogOnDisk| (Arc::clone(&log.identity.topic), log.identity.partition);
        let (mut found, mut copies) = (self.found.lock(), self.copies.lock());
        for copy in copies.iter_mut().filter(|copy| is_trusted(copy)) {
            if let Some(first) = found.get_mut(&key(copy)).filter(|first| !is_trusted(first)) {
                std::mem::swap(first, copy);
            }
        }
        copies.retain(|copy| {
            let trusted = found.get(&key(copy)).filter(|first| is_trusted(first) && is_outdated(copy));
            trusted.inspect(|first| self.set_duplicate_aside(first, copy)).is_none()
        });
    }

    /// Fails while one of a partition's duplicate logs cannot be opened for a transient reason: it may be the better one.
    pub(super) fn check_copies(&self, assignment: &TopicAssignment, partition: PartitionIndex) -> Result<(), OpenFailure> {
        let is_copy = |(log, _): &&mut LogOnDisk| log.identity.topic_id == assignment.id && log.identity.partition == partition;
        let (mut found, mut copies) = (self.found.lock(), self.copies.lock());
        if !copies.iter_mut().any(|log| is_copy(&log)) {
            return Ok(());
        }
        for log in copies.iter_mut().chain(found.values_mut()).filter(is_copy) {
            if let Some(failure) = open(assignment, log).err().filter(OpenFailure::is_transient) {
                log.0.open_state.clean_shutdown = false;
                return Err(failure);
            }
        }
        Ok(())
    }

    /// The best of the logs that were found for this partition. The others are deleted if it contains all their records, durably.
    pub(super) fn best_copy(&self, assignment: &TopicAssignment, found: LogOnDisk) -> LogOnDisk {
        let partition = found.0.identity.partition;
        let is_copy = |(other, _): &mut LogOnDisk| other.identity.topic == assignment.name && other.identity.partition == partition;
        let others: Vec<LogOnDisk> = self.copies.lock().extract_if(.., is_copy).collect();
        others.into_iter().fold(found, |best, other| self.better(assignment, best, other))
    }

    fn better(&self, assignment: &TopicAssignment, one: LogOnDisk, other: LogOnDisk) -> LogOnDisk {
        let (one_is_of_topic, other_is_of_topic) = (is_of_topic(assignment, &one), is_of_topic(assignment, &other));
        let rank = |is_of_topic: Option<bool>| is_of_topic.map_or(1, |is| if is { 2 } else { 0 });
        let (mut best, mut rest) = if rank(one_is_of_topic) < rank(other_is_of_topic) {
            (other, one)
        } else {
            (one, other)
        };
        let mut is_contained = false;
        let mut dropped_start = None;
        // Opening a log stores the assigned topic id in it, which would give a deleted topic's records to this one.
        if one_is_of_topic == other_is_of_topic && one_is_of_topic != Some(false) {
            match (open(assignment, &best), open(assignment, &rest)) {
                (Ok(mut best_log), Ok(mut dropped)) => {
                    if best_log.compare_progress(&dropped).is_lt() {
                        std::mem::swap(&mut best, &mut rest);
                        std::mem::swap(&mut best_log, &mut dropped);
                    }
                    dropped_start = Some(dropped.log_start_offset());
                    is_contained = best_log.contains(&dropped) && sync(&mut best_log, &best.1);
                }
                (Err(_), Ok(_)) => std::mem::swap(&mut best, &mut rest),
                (_, Err(_)) => {}
            }
        }
        // The higher log start offset and high watermark of the two logs are valid for both.
        let state = &mut best.0.open_state;
        if is_contained {
            state.log_start = state.log_start.max(dropped_start);
            best.0.high_watermark = best.0.high_watermark.max(rest.0.high_watermark);
            self.delete_duplicate(assignment, &best, rest);
        } else {
            self.set_duplicate_aside(&best, &rest);
        }
        best
    }

    fn delete_duplicate(&self, assignment: &TopicAssignment, best: &LogOnDisk, (rest, directory): LogOnDisk) {
        let (used, dir) = (best.0.dir.display(), rest.dir.display());
        directory.mark_checkpoints_stale();
        match directory.files().mark_deleted(&rest.dir) {
            Ok(removed) => {
                tracing::info!("deleting the duplicate log {dir}: all its records are in {used}");
                let due = Instant::now() + moves::delay(&assignment.settings.log);
                self.services.schedule.add(due, Task::RemoveLog(directory, removed, None));
            }
            Err(error) => {
                tracing::warn!("failed to delete the duplicate log {dir}, all of whose records are in {used}: {error}");
                self.supersede(&rest.identity, &directory);
            }
        }
    }

    fn set_duplicate_aside(&self, best: &LogOnDisk, (rest, directory): &LogOnDisk) {
        let (used, dir) = (best.0.dir.display(), rest.dir.display());
        directory.mark_checkpoints_stale();
        match directory.files().set_aside(&rest.dir) {
            Ok(aside) => tracing::warn!(
                "a partition was in two log directories: {used} is used, and the other log, which is behind, is set aside as {}",
                aside.display()
            ),
            Err(error) => {
                tracing::warn!("a partition is in two log directories: {used} is used, and {dir} cannot be set aside: {error}");
                self.supersede(&rest.identity, directory);
            }
        }
    }
}

/// `None` if the log names no topic id.
fn is_of_topic(assignment: &TopicAssignment, (found, directory): &LogOnDisk) -> Option<bool> {
    let listed = manifest::read(&**directory.disk(), &found.dir).map(|manifest| manifest.topic_id);
    let ids = Vec::from_iter(listed.into_iter().chain([found.identity.topic_id]).filter(|id| !id.is_zero()));
    (!ids.is_empty()).then(|| ids.contains(&assignment.id))
}

/// Syncs the better log, which after a process crash may be only in the page cache. Returns whether it is durable.
fn sync(log: &mut PartitionLog, directory: &LogDirectory) -> bool {
    let synced = log.take_sync_target().map_or(Ok(()), |target| target.sync(&**directory.disk()));
    if let Err(SyncError::Failed(error)) = &synced {
        directory.disk().fail(error);
    }
    synced.is_ok()
}

fn open(assignment: &TopicAssignment, (found, directory): &LogOnDisk) -> Result<PartitionLog, OpenFailure> {
    let disk: Arc<dyn Disk> = Arc::clone(directory.disk()) as _;
    let identity = LogIdentity {
        topic_id: assignment.id,
        ..found.identity.clone()
    };
    let config = Arc::clone(&assignment.settings.log);
    PartitionLog::open(disk, found.dir.clone(), identity, config, found.open_state, clock::now_ms())
        .inspect_err(|error| tracing::error!("{error}"))
        .map_err(|error| OpenFailure::of_io(error.to_string(), &error.source, directory))
}
