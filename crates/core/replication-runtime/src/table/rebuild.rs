//! Replaces the replica of a failed log directory with an empty one in another directory, which then fetches from the leader.
//!
//! The old log stays on its disk, and is reported as [superseded](super::superseded) first. If that disk returns, the next start keeps the
//! better of the two logs (`copies`).

use std::path::Path;

use dohle_metadata::image::ClusterImage;
use dohle_replication::PartitionId;

use super::{ReplicaTable, Slot, TopicAssignment};

impl ReplicaTable {
    /// Whether the partition is offline because its directory has failed, or was missing at startup.
    pub fn can_rebuild(&self, partition @ (id, index): PartitionId) -> bool {
        let Some(topic) = self.topic_by_id(id) else { return false };
        match topic.slots.get(index.0 as usize) {
            Some(Slot::Online(replica)) => replica.directory().is_offline(),
            Some(Slot::Offline) if !self.missing_directories().is_empty() && !self.awaits_retry(partition) => {
                let unopened = self.unopened.lock();
                !unopened
                    .iter()
                    .any(|(log, _)| log.identity.topic == topic.name && log.identity.partition == index)
            }
            _ => false,
        }
    }

    /// Starts the assignment's partitions afresh in the directory `path`, if `image` shows their old logs as superseded. Otherwise it
    /// reports those, and has to be called again. The controller must no longer count on them. Must not run concurrently with a metadata
    /// change. Blocks.
    pub fn rebuild(&self, image: &ClusterImage, assignment: &TopicAssignment, path: &str) {
        let name = &assignment.name;
        for partition @ (_, index) in assignment.partition_ids() {
            if let Ok(failed) = self.replica(name, index.0) {
                self.supersede_in(partition, &failed.directory());
            }
        }
        self.report_superseded_logs(image);
        if !assignment
            .partition_ids()
            .all(|partition| self.are_superseded_logs_stored(partition))
        {
            return;
        }
        for (index, _) in &assignment.partitions {
            let failed = self.replica(name, index.0);
            self.insert(assignment, std::iter::once((*index, Slot::Absent)));
            if let Ok(failed) = failed {
                // Its directory is offline, so an error is expected.
                let _ = failed.close();
                self.delete_moving(&failed);
            }
            tracing::info!("balancer: rebuilding {name}-{index} in {path}, because its log directory has failed");
            // The replica does not exist now, so this call fails, but records the preferred directory for the new one.
            let _ = self.move_replica(name, index.0, path);
        }
        self.add(assignment);
    }

    /// The logs in a directory that could not be opened. They cannot be copied to another directory.
    pub(crate) fn unopened_in(&self, path: &Path) -> usize {
        self.unopened
            .lock()
            .iter()
            .filter(|(_, directory)| directory.path() == path)
            .count()
    }
}
