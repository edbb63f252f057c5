//! The last step of a reassignment: removes the old replicas once the remaining ones have synced their logs.
//!
//! A replica in the ISR may have its whole log in the page cache, or may have lost power a moment ago. So each target replica syncs when it
//! sees [`PartitionImage::awaits_syncs`], and confirms that in its heartbeats. A confirmation holds for one partition epoch, so a crash, an
//! election or a new target voids it. Nothing is stored: brokers repeat their confirmations to the next controller.

use std::collections::BTreeMap;

use dohle_protocol::id::{BrokerId, PartitionIndex, TopicId};
use dohle_protocol::messages::broker_heartbeat::SyncedReplica;

use super::Controller;
use super::draft::Draft;
use super::partition_change::{Cause, PartitionChange};
use crate::image::ClusterImage;
use crate::image::balancer::PartitionKey;
use crate::image::topics::PartitionImage;
use crate::mutant::{Mutant, mutant_is};
use crate::record::MetadataRecord;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct PendingRemovals {
    /// The partitions whose reassignment waits for log syncs, with the partition epoch in which each replica has confirmed its sync.
    partitions: BTreeMap<PartitionKey, BTreeMap<BrokerId, i32>>,
    has_scanned_image: bool,
}

impl PendingRemovals {
    /// After a metadata change, starts tracking the partitions whose reassignment waits for the target replicas to sync their logs.
    pub(super) fn track(&mut self, image: &ClusterImage, records: &[MetadataRecord]) {
        if !std::mem::replace(&mut self.has_scanned_image, true) {
            for topic in image.topics().iter() {
                let waiting = topic.partitions.iter().filter(|(_, partition)| partition.awaits_syncs());
                self.partitions
                    .extend(waiting.map(|(index, _)| ((topic.id, *index), BTreeMap::new())));
            }
        }
        for record in records {
            let MetadataRecord::PartitionChange(change) = record else {
                continue;
            };
            let key = (TopicId(change.topic_id), PartitionIndex(change.partition_index));
            let partition = image.topic_by_id(key.0).and_then(|topic| topic.partitions.get(&key.1));
            if partition.is_some_and(PartitionImage::awaits_syncs) {
                self.partitions.entry(key).or_default();
            }
        }
    }

    pub(super) fn on_heartbeat(&mut self, broker: BrokerId, synced: Vec<SyncedReplica>) {
        for replica in synced {
            let key = (TopicId(replica.topic_id), PartitionIndex(replica.partition_index));
            if let Some(confirmed) = self.partitions.get_mut(&key) {
                confirmed.insert(broker, replica.partition_epoch);
            }
        }
    }
}

impl Controller {
    /// Completes the reassignments whose target replicas have all confirmed their syncs, up to the record limit of one metadata change.
    pub(super) fn remove_old_replicas(&self, draft: &mut Draft, pending: &mut PendingRemovals) {
        pending.partitions.retain(|(id, index), confirmed| {
            if draft.is_full() {
                return true;
            }
            let image = draft.image();
            let Some(topic) = image.topic_by_id(*id) else { return false };
            let Some(partition) = topic.partitions.get(index).filter(|partition| partition.awaits_syncs()) else {
                return false;
            };
            // A target that is down is not waited for, unless the partition would reject writes without the old replicas.
            let rules = self.rules(draft, &topic.name);
            let needed = rules.min_insync_replicas.min(partition.target_replicas().count());
            if !partition.is_reassignment_cancelled() && partition.targets_in_sync().count() < needed {
                return true;
            }
            let has_synced = |id| confirmed.get(&id) == Some(&partition.partition_epoch);
            // Do not wait for syncs to remove only unregistered brokers: their replicas are lost, and a sole broker may send no heartbeats.
            let removes_copy = partition.removing_replicas.iter().any(|id| image.broker(*id).is_some());
            if removes_copy && !mutant_is(Mutant::RemovedBeforeSync) && !partition.targets_in_sync().all(has_synced) {
                return true;
            }
            let record = PartitionChange::new((*id, *index), partition, rules, Cause::TargetsSynced).record();
            draft.extend(record.map(Into::into));
            false
        });
    }
}
