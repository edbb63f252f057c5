//! OffsetDelete: deletes a group's committed offsets for topics that it does not subscribe to.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use dohle_broker::handlers::audit;
use dohle_broker::state::BrokerState;
use dohle_coordinator::{GroupRequest, GroupResponse};
use dohle_coordinator_runtime::caller;
use dohle_network::RequestContext;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::PartitionIndex;
use dohle_protocol::messages::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic, OffsetDeleteResponse, OffsetDeleteResponsePartition,
    OffsetDeleteResponseTopic,
};

pub(crate) async fn handle(broker: &Arc<BrokerState>, ctx: &RequestContext, mut request: OffsetDeleteRequest) -> OffsetDeleteResponse {
    let unknown = take_unknown(broker, &mut request);
    let group = request.group_id.clone();
    let mut deletions = broker.groups.offset_deletions(&group);
    let caller = caller::anonymous(ctx);
    let pending = broker.groups.ask_named(&caller, &group, GroupRequest::DeleteOffsets(request));
    let mut response = match pending.await {
        Ok(GroupResponse::DeleteOffsets(response)) => response,
        Ok(other) => unreachable!("the response to DeleteOffsets is not {other:?}"),
        Err(error) => OffsetDeleteResponse {
            error_code: error.code(),
            ..OffsetDeleteResponse::default()
        },
    };
    if response.error_code == ErrorCode::None.code() {
        response.topics = merged(unknown, response.topics);
    }
    let mut deleted = HashSet::new();
    for topic in &response.topics {
        let outcomes = topic.partitions.iter().map(|it| (it.partition_index, it.error_code));
        audit::done_in(ctx, format_args!("offsets of group {group} deleted"), &topic.name, outcomes);
        let succeeded = topic.partitions.iter().filter(|it| it.error_code == 0);
        deleted.extend(succeeded.map(|it| (topic.name.as_str(), it.partition_index)));
    }
    deletions.retain(|it| deleted.contains(&(it.topic.as_str(), it.partition)));
    broker.groups.on_offsets_changed(ctx, &group, deletions);
    response
}

/// Removes unknown partitions from the request, and returns their errors.
fn take_unknown(broker: &BrokerState, request: &mut OffsetDeleteRequest) -> Vec<OffsetDeleteResponseTopic> {
    let image = broker.quorum.image();
    let mut unknown = Vec::new();
    for topic in &mut request.topics {
        let found = image.topic(&topic.name);
        let exists = |partition: &OffsetDeleteRequestPartition| {
            found.is_some_and(|found| found.partitions.get(&PartitionIndex(partition.partition_index)).is_some())
        };
        let (here, missing): (Vec<_>, Vec<_>) = std::mem::take(&mut topic.partitions).into_iter().partition(exists);
        topic.partitions = here;
        if !missing.is_empty() {
            unknown.push(refused(topic, &missing));
        }
    }
    request.topics.retain(|topic| !topic.partitions.is_empty());
    unknown
}

fn refused(topic: &OffsetDeleteRequestTopic, partitions: &[OffsetDeleteRequestPartition]) -> OffsetDeleteResponseTopic {
    let partitions = partitions.iter().map(|partition| OffsetDeleteResponsePartition {
        partition_index: partition.partition_index,
        error_code: ErrorCode::UnknownTopicOrPartition.code(),
    });
    OffsetDeleteResponseTopic {
        name: topic.name.clone(),
        partitions: partitions.collect(),
    }
}

/// Merges the results: rejected partitions come first, and each topic appears once.
fn merged(refused: Vec<OffsetDeleteResponseTopic>, deleted: Vec<OffsetDeleteResponseTopic>) -> Vec<OffsetDeleteResponseTopic> {
    let mut topics: Vec<OffsetDeleteResponseTopic> = Vec::with_capacity(refused.len() + deleted.len());
    // An index avoids quadratic time: a request may name very many topics.
    let mut indexes: HashMap<_, usize> = HashMap::new();
    for topic in refused.into_iter().chain(deleted) {
        match indexes.entry(topic.name.clone()) {
            Entry::Occupied(entry) => topics[*entry.get()].partitions.extend(topic.partitions),
            Entry::Vacant(entry) => {
                entry.insert(topics.len());
                topics.push(topic);
            }
        }
    }
    topics
}
