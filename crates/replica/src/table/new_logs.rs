//! Lets the next start judge new logs, which are created without a sync of their own: a power cut may cost one its folder or its topic id.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use dohle_quorum::MetadataVersion;
use dohle_storage::{Disk, RememberedMetadata, SyncError};

use super::{ReplicaTable, TopicAssignment};
use crate::stray_logs;

impl ReplicaTable {
    /// Records which topics a directory has before the first log is created in it. Only those can claim a log without a topic id.
    pub(super) fn remember_first_use(&self, assignments: &[TopicAssignment], version: &MetadataVersion) {
        let directories = self.directories().iter();
        for directory in directories.filter(|directory| directory.files().remembered() == RememberedMetadata::default()) {
            let ids = BTreeMap::from_iter(assignments.iter().map(|topic| (&*topic.name, topic.id)));
            let mut remembered = stray_logs::remembered(version, self.services.me);
            for (log, _) in self.found.lock().values().filter(|(_, other)| Arc::ptr_eq(other, directory)) {
                remembered.topics.extend(ids.get(&*log.identity.topic).copied());
            }
            if let Err(error) = directory.files().remember(remembered) {
                tracing::warn!(dir = %directory.path().display(), %error, "failed to store the metadata summary for stray log detection");
            }
        }
    }

    /// Makes the folders of new sole replicas durable, and their entries in `created-logs`. No other replica could show whether such a log
    /// had records. Blocks.
    pub fn sync_new_sole_replicas(&self) {
        if self.has_new_sole_replicas.swap(false, Ordering::AcqRel)
            && let Some(storage) = self.storage.get()
        {
            let first = &storage.directories[0];
            if let Err(SyncError::Failed(error)) = first.disk().sync_dir(first.path()).map_err(SyncError::of_sync) {
                first.disk().fail(&error);
            } else if let Err(error) = storage.created.sync() {
                tracing::warn!(dir = %first.path().display(), %error, "cannot sync the list of created logs");
            }
        }
    }

    /// Makes new folders durable before `created-logs` names them. That file is in the first directory, whose file system keeps the order.
    pub(super) fn sync_new_folders(&self, partitions_before: &[usize]) {
        for (directory, before) in self.directories().iter().zip(partitions_before).skip(1) {
            if directory.partitions() != *before
                && let Err(SyncError::Failed(error)) = directory.disk().sync_dir(directory.path()).map_err(SyncError::of_sync)
            {
                directory.disk().fail(&error);
            }
        }
    }
}
