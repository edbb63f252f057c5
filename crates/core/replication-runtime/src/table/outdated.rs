//! Finds the logs on a volume that has returned after the broker ran without it. Newer logs may be hidden in its mount point.

use std::sync::Arc;

use dohle_metadata::image::ClusterImage;
use dohle_metadata::image::brokers::BrokerImage;
use dohle_metadata::image::topics::PartitionImage;
use dohle_protocol::messages::broker_heartbeat::{CUT_SHORT, ReplicaReport};
use dohle_protocol::node_report::{ReplicaLoss, StrayLog};
use uuid::Uuid;

use super::ReplicaTable;
use crate::directories::log_directory::LogDirectory;
use crate::local_replica::LocalReplica;

impl ReplicaTable {
    /// Reports as missing the sole replicas that have led without the directory in which they are now. The controller finds the outdated
    /// logs of other partitions by itself, because such a start counts as a crash, and begins their unclean recovery.
    pub fn report_outdated_sole_replicas(&self, image: &ClusterImage) -> Vec<ReplicaReport> {
        let Some(me) = image.broker(self.services.me) else {
            return Vec::new();
        };
        let was_absent = |directory: Uuid| me.directories.was_absent(directory, me.unfenced_epoch);
        if !self.directories().iter().any(|directory| was_absent(directory.id())) {
            return Vec::new();
        }
        let outdated = self.replicas_where(image, |partition, _, directory| {
            partition.replicas == [me.id] && !partition.needs_log_comparison() && was_absent(directory.id())
        });
        let to_report = |replica: &Arc<LocalReplica>| ReplicaReport {
            topic_id: replica.topic_id.0,
            partition_index: replica.partition.0,
            condition: CUT_SHORT,
            log_end: 0,
            is_missing: true,
            ..ReplicaReport::default()
        };
        outdated.iter().map(to_report).collect()
    }

    /// The outdated and truncated logs of partitions without a leader, for the tools. To an operator, the complete log is missing.
    pub fn outdated_logs(&self, image: &ClusterImage) -> Vec<ReplicaLoss> {
        let mut truncated = self.replicas_where(image, |partition, me, _| {
            partition.needs_log_comparison() && partition.last_known_elr.contains(&me.id)
        });
        truncated.retain(|replica| replica.is_cut_short());
        let outdated = self.replicas_where(image, |partition, me, directory| {
            partition.leader.is_none() && partition.is_outdated_in(me, directory.id(), directory.broker_epoch())
        });
        let to_loss = |replica: &Arc<LocalReplica>| ReplicaLoss {
            topic: replica.topic.to_string(),
            partition: replica.partition.0,
            is_missing: true,
            damage_end: -1,
            ..ReplicaLoss::default()
        };
        outdated.iter().chain(&truncated).map(to_loss).collect()
    }

    /// The logs of partitions without a leader that were moved away while this broker was down. They are outdated, but may be the last copy.
    pub fn stray_logs_without_leader(&self, image: &ClusterImage) -> Vec<StrayLog> {
        let found = self.found.lock();
        let identities = found.values().map(|(log, _)| &log.identity).filter(|log| {
            let partition = image
                .topic_by_id(log.topic_id)
                .and_then(|topic| topic.partitions.get(&log.partition));
            partition.is_some_and(|partition| partition.leader.is_none() && !partition.replicas.contains(&self.services.me))
        });
        let strays = identities.map(|log| StrayLog {
            topic: log.topic.to_string(),
            partition: log.partition.0,
            ..StrayLog::default()
        });
        let mut strays = Vec::from_iter(strays);
        strays.sort_by(|one, other| (&one.topic, one.partition).cmp(&(&other.topic, other.partition)));
        strays
    }

    /// The open replicas that `accepts` selects by their partition, this broker and their directory.
    fn replicas_where(
        &self,
        image: &ClusterImage,
        accepts: impl Fn(&PartitionImage, &BrokerImage, &LogDirectory) -> bool,
    ) -> Vec<Arc<LocalReplica>> {
        let Some(me) = image.broker(self.services.me) else {
            return Vec::new();
        };
        let is_accepted = |replica: &&Arc<LocalReplica>| {
            let topic = image.topic_by_id(replica.topic_id);
            let partition = topic.and_then(|topic| topic.partitions.get(&replica.partition));
            partition.is_some_and(|partition| accepts(partition, me, &replica.directory()))
        };
        let topics = self.topics();
        let replicas = topics.iter().flat_map(|topic| topic.replicas());
        replicas.filter(is_accepted).cloned().collect()
    }
}
