//! Finds the fenced brokers that unclean recovery need not wait for.
//!
//! After power failures on all in-sync replicas, a replica outside the ISR may have the last copy of a committed record. But a fenced broker
//! fetches nothing. So the others sync the logs that they share with it, and confirm that in their heartbeats. From then on it is *redundant*.

use std::collections::BTreeMap;

use dohle_protocol::id::BrokerId;

use super::brokers::change_of;
use super::draft::Draft;
use crate::image::ClusterImage;
use crate::image::brokers::BrokerImage;

/// For each broker, the fenced ones for which its last heartbeat has confirmed a sync. Brokers repeat that to the next controller.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct SyncConfirmations(BTreeMap<BrokerId, Vec<BrokerId>>);

impl SyncConfirmations {
    /// Marks those of `fenced` as redundant for which all unfenced brokers have synced.
    pub(super) fn on_heartbeat(&mut self, draft: &mut Draft, sender: &BrokerImage, fenced: Vec<BrokerId>) {
        if fenced.is_empty() || sender.fenced || !draft.image().features().leaders_release_elr() {
            self.0.remove(&sender.id);
            return;
        }
        self.0.insert(sender.id, fenced.clone());
        for id in fenced {
            let image = draft.image();
            let has_synced = |other: &BrokerImage| other.fenced || self.0.get(&other.id).is_some_and(|ids| ids.contains(&id));
            if let Some(broker) = image.broker(id).filter(|broker| broker.awaits_syncs())
                && image.brokers().iter().all(|other| has_synced(other))
                && !lacks_leader_to_sync(image, id)
            {
                draft.push(change_of(broker, |record| record.is_redundant = true));
            }
        }
    }
}

/// Whether `broker` is out of sync in a partition without a leader, whose complete replicas may be down or have lost records already.
fn lacks_leader_to_sync(image: &ClusterImage, broker: BrokerId) -> bool {
    let mut partitions = image.topics().iter().flat_map(|topic| topic.partitions.values());
    partitions.any(|partition| partition.leader.is_none() && partition.replicas.contains(&broker) && !partition.was_in_sync(broker))
}
