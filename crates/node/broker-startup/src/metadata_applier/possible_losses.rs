//! Decides whether an election without a complete replica may have lost acknowledged records, and reports that.

use dohle_metadata::delta::PartitionDelta;
use dohle_metadata::image::topics::{PartitionImage, TopicImage};
use dohle_protocol::id::{Offset, PartitionIndex};
use dohle_replication_runtime::ReplicaNode;

use super::Assignments;

/// Whether acknowledged records may be missing after this change.
pub(super) fn follows(node: &ReplicaNode, assignments: &Assignments<'_>, change: &PartitionDelta) -> bool {
    let was_in_sync = |before: &PartitionImage| before.needs_log_comparison() && before.last_in_sync_of(change.now.leader).is_some();
    change.may_have_lost_records()
        && !(change.before.as_ref().is_some_and(was_in_sync) && was_never_written(node, assignments, &change.topic, change.index))
}

/// The durable mark is synced with a log's first record. So under `commit`, logs are also compared just because they are empty.
/// A broker without the log leaves the warning to those that have it.
pub(super) fn was_never_written(node: &ReplicaNode, assignments: &Assignments<'_>, topic: &str, index: PartitionIndex) -> bool {
    let replica = node.replicas.topic(topic).and_then(|topic| topic.replica(index.0).ok().cloned());
    assignments.commits_synced(topic)
        && replica.is_none_or(|it| it.loss().is_none() && it.inspect(|log| log.log_end_offset()) == Ok(Offset::ZERO))
}

pub(super) fn warn(node: &ReplicaNode, topic: &TopicImage, index: PartitionIndex) {
    node.services.possible_losses.add((topic.id, index));
    let name = &topic.name;
    tracing::warn!("{name}-{index}: acknowledged records may be missing: no remaining replica is known to hold all of them");
}
