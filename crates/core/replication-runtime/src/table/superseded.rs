//! Keeps the broker's [superseded logs](dohle_metadata::superseded_logs), and holds a new log back until the controller has stored them.

use std::sync::Arc;

use dohle_metadata::image::ClusterImage;
use dohle_protocol::messages::broker_heartbeat::SupersededLogReport;
use dohle_replication::PartitionId;
use dohle_storage::LogIdentity;

use super::ReplicaTable;
use super::offline::OpenFailure;
use crate::directories::log_directory::LogDirectory;

impl ReplicaTable {
    /// The changes that `image` does not show yet, for the next heartbeat.
    pub fn report_superseded_logs(&self, image: &ClusterImage) -> Vec<SupersededLogReport> {
        self.superseded.lock().compare(image, self.services.me)
    }

    /// Whether the controller may not know all superseded logs yet. It waits for no disk.
    pub fn has_unreported_superseded_logs(&self) -> bool {
        self.superseded.lock().needs_report()
    }

    pub(crate) fn are_superseded_logs_stored(&self, partition: PartitionId) -> bool {
        self.superseded.lock().is_stored(partition)
    }

    /// Gives up a log that cannot be deleted.
    pub(super) fn supersede(&self, log: &LogIdentity, directory: &LogDirectory) {
        self.supersede_in((log.topic_id, log.partition), directory);
    }

    pub(super) fn supersede_in(&self, partition: PartitionId, directory: &LogDirectory) {
        self.superseded.lock().insert(partition, directory.id());
        self.expedite_report(partition);
    }

    /// Notes that the directory is to hold the partition's log again.
    pub(super) fn reinstate(&self, partition: PartitionId, directory: &LogDirectory) {
        self.superseded.lock().remove(partition, directory.id());
        self.expedite_report(partition);
    }

    /// Fails until a new log in this directory cannot be mistaken for an earlier one of the partition.
    pub(super) fn check_superseded(&self, partition: PartitionId, directory: &Arc<LogDirectory>) -> Result<(), OpenFailure> {
        self.reinstate(partition, directory);
        if self.are_superseded_logs_stored(partition) {
            return Ok(());
        }
        let reason = "its new log waits until the controller knows that the earlier one is outdated".to_owned();
        Err(OpenFailure::transient(reason, Arc::clone(directory)))
    }

    fn expedite_report(&self, partition: PartitionId) {
        if !self.are_superseded_logs_stored(partition) {
            self.services.replica_reports.send_soon();
        }
    }
}
