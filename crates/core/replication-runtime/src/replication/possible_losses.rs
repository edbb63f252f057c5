//! Remembers the partitions that may have lost acknowledged records although no log shows it, for `dohle status`.

use std::collections::BTreeMap;

use dohle_protocol::node_report::PossibleLoss;
use dohle_replication::PartitionId;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::limits::POSSIBLE_LOSS_REPORTED_FOR;
use crate::replica_node::ReplicaNode;

#[derive(Debug, Default)]
pub struct PossibleLosses(Mutex<BTreeMap<PartitionId, Instant>>);

impl PossibleLosses {
    pub fn add(&self, partition: PartitionId) {
        self.0.lock().insert(partition, Instant::now());
    }
}

impl ReplicaNode {
    /// The recent possible losses of the topics that still exist.
    pub fn possible_losses(&self) -> Vec<PossibleLoss> {
        let image = self.quorum.image();
        let mut losses = self.services.possible_losses.0.lock();
        losses.retain(|_, at| at.elapsed() < POSSIBLE_LOSS_REPORTED_FOR);
        let described = losses.iter().filter_map(|((topic, index), at)| {
            Some(PossibleLoss {
                topic: image.topic_by_id(*topic)?.name.to_string(),
                partition: index.0,
                age_ms: at.elapsed().as_millis() as i64,
                ..PossibleLoss::default()
            })
        });
        described.collect()
    }
}
