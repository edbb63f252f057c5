//! Records new logs for the next startup. They are created without a sync, so a power cut may remove a log's folder or its topic id.

use std::collections::BTreeMap;
use std::sync::Arc;

use dohle_quorum::MetadataVersion;
use dohle_replication::PartitionId;
use dohle_storage::{Disk, RememberedMetadata, SyncError};

use super::{ReplicaTable, TopicAssignment};
use crate::directories::stray_logs;

impl ReplicaTable {
    /// Records a directory's topics before the first log is created in it. Only those topics can later claim a log without a topic id.
    pub(super) fn remember_first_use(&self, assignments: &[TopicAssignment], version: &MetadataVersion) {
        let directories = self.directories();
        for directory in directories
            .iter()
            .filter(|directory| directory.files().remembered() == RememberedMetadata::default())
        {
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

    /// Fills `created-logs` at the first startup on a Kafka broker's data. The operator has accepted that any other logs are missing.
    pub(super) fn record_adopted_logs(&self, assignments: &[TopicAssignment]) {
        let found = self.found.lock();
        let mut directories = self.directories().into_iter();
        let is_first_use = directories.all(|directory| directory.files().remembered() == RememberedMetadata::default());
        if !is_first_use || found.is_empty() || !self.missing_directories().is_empty() {
            return;
        }
        let assigned = assignments
            .iter()
            .flat_map(|topic| topic.partition_ids().map(move |id| (topic, id)));
        let existing = assigned.filter(|(topic, (_, index))| found.contains_key(&(Arc::clone(&topic.name), *index)));
        self.update_created(|created| created.begin(existing.map(|(_, id)| id)));
    }

    /// Lists the logs that were opened since the last call in `created-logs`. It costs a sync, so call it once for many logs. Blocks.
    pub fn record_new_logs(&self) {
        let new = self.sync_new_folders();
        self.update_created(|created| created.add(new.into_iter()));
    }

    /// Rewrites `created-logs` at a start. An offline log stays listed.
    pub(super) fn record_all_logs(&self, assignments: &[TopicAssignment]) {
        let assigned = assignments.iter().flat_map(TopicAssignment::partition_ids);
        let mut logs = Vec::from_iter(assigned.filter(|partition| self.was_created(*partition) != Some(false)));
        logs.extend(self.sync_new_folders());
        self.update_created(|created| created.reset(logs.into_iter()));
    }

    /// Syncs the folders of new logs, and returns the durable ones. Only those go into `created-logs`, where a missing log means a loss.
    fn sync_new_folders(&self) -> Vec<PartitionId> {
        let mut new = std::mem::take(&mut *self.unrecorded.lock());
        for directory in &self.directories() {
            if new.iter().any(|replica| replica.is_in(directory))
                && let Err(error) = directory.disk().sync_dir(directory.path())
            {
                if let SyncError::Failed(error) = SyncError::of_sync(error) {
                    directory.disk().fail(&error);
                }
                new.retain(|replica| !replica.is_in(directory));
            }
        }
        new.iter().for_each(|replica| replica.on_folder_synced());
        new.iter().map(|replica| (replica.topic_id, replica.partition)).collect()
    }
}
