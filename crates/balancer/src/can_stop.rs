//! Finds the partitions that would reject writes with `acks=all` if a broker stopped now.

use std::collections::BTreeMap;

use dohle_metadata::config::balancer::BalancerConfig;
use dohle_metadata::image::ClusterImage;
use dohle_protocol::id::BrokerId;
use dohle_protocol::messages::balancer::ProblemDescription;

use crate::moves::PartitionList;

/// Empty if the partitions can do without the broker.
pub fn blockers(image: &ClusterImage, config: BalancerConfig, broker: BrokerId) -> Vec<ProblemDescription> {
    let mut blocked = BTreeMap::<bool, PartitionList>::new();
    for topic in image.topics().iter() {
        let configured = config.min_isr(image, &topic.name);
        for (index, partition) in topic.partitions.iter().filter(|(_, partition)| partition.isr.contains(&broker)) {
            let required = configured.min(partition.replicas.len());
            let others = partition.isr.iter().filter(|id| **id != broker && image.brokers().is_active(**id));
            if others.count() < required {
                let is_transient = partition.replicas.len() > required || image.brokers().marks(broker).is_draining;
                blocked.entry(is_transient).or_default().add(&topic.name, index.0);
            }
        }
    }
    let problems = blocked.into_iter().map(|(is_transient, partitions)| {
        let why = match is_transient {
            true => "too few other replicas are in sync",
            false => "the replication factor is not above min.insync.replicas",
        };
        ProblemDescription::new(format!("Writes to {partitions} would fail: {why}."), is_transient)
    });
    problems.collect()
}
