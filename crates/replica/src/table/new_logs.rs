//! Lets the next start judge new logs, which are created without a sync of their own: a power cut may cost one its folder or its topic id.

use std::collections::BTreeMap;
use std::sync::Arc;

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
