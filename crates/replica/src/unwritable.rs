//! Finds the local replicas that reject writes. It takes no partition's lock and does not touch a disk, since that may hang.

use dohle_protocol::ErrorCode;
use dohle_protocol::id::{PartitionIndex, TopicId};
use dohle_protocol::node_report::UnwritableReplica;

use crate::replica_node::ReplicaNode;

impl ReplicaNode {
    /// Whether the replica's log could not be opened, or its disk is failed, full or stalled. `None` if there is no such replica yet.
    pub(crate) fn rejects_writes(&self, (topic, index): (TopicId, PartitionIndex)) -> Option<bool> {
        match self.replicas.topic_by_id(topic)?.replica(index.0) {
            Ok(replica) => {
                let directory = replica.directory();
                let disk = directory.disk();
                Some(disk.is_offline() || disk.refuses_records() || disk.watchdog().is_stalled())
            }
            Err(error) => (error == ErrorCode::KafkaStorageError).then_some(true),
        }
    }

    /// The replicas that are assigned to this broker, but cannot be written now.
    pub fn unwritable_replicas(&self) -> Vec<UnwritableReplica> {
        let mut unwritable = Vec::new();
        for topic in self.quorum.image().topics().iter() {
            for (index, partition) in topic.partitions.iter() {
                if partition.replicas.contains(&self.services.me) && self.rejects_writes((topic.id, *index)).unwrap_or(true) {
                    unwritable.push(UnwritableReplica {
                        topic_id: topic.id.0,
                        partition: index.0,
                        ..UnwritableReplica::default()
                    });
                }
            }
        }
        unwritable
    }
}
