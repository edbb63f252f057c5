//! OffsetCommit: stores a group's offsets. Responds when they are durable.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use dohle_coordinator::{GroupRequest, GroupResponse};
use dohle_coordinator_runtime::{GroupResult, caller, offset_change};
use dohle_metadata::image::ClusterImage;
use dohle_network::RequestContext;
use dohle_network::audit::groups::on_offset_reset;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{PartitionIndex, TopicId};
use dohle_protocol::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetCommitResponse, OffsetCommitResponsePartition,
    OffsetCommitResponseTopic,
};
use uuid::Uuid;

use crate::handlers::audit;
use crate::limits::AUDITED_PARTITIONS_MAX;
use crate::state::BrokerState;

/// The first version that names topics by id.
const TOPIC_IDS_FROM: i16 = 10;

pub(crate) async fn handle(broker: &Arc<BrokerState>, ctx: &RequestContext, request: OffsetCommitRequest) -> OffsetCommitResponse {
    let (request, refused) = split_unknown(&broker.quorum.image(), request, ctx.api_version >= TOPIC_IDS_FROM);
    let requested = request.topics.clone();
    let result = if requested.is_empty() {
        None
    } else {
        let group = request.group_id.clone();
        let is_member = request.generation_id_or_member_epoch >= 0;
        let old_offsets = if is_member { Vec::new() } else { old_offsets(broker, &request) };
        let request = GroupRequest::CommitOffsets(request);
        let result = broker.groups.ask(&caller::anonymous(ctx), &group, request).await;
        if !is_member && let Ok(GroupResponse::CommitOffsets(response)) = &result {
            record_resets(broker, ctx, &group, &requested, old_offsets, response);
        }
        Some(result)
    };
    OffsetCommitResponse {
        topics: merge_results(refused, &requested, result),
        ..OffsetCommitResponse::default()
    }
}

/// The group's present offsets in the partitions of the request, in its order.
fn old_offsets(broker: &BrokerState, request: &OffsetCommitRequest) -> Vec<i64> {
    let topics = request.topics.iter();
    let partitions = topics.flat_map(|topic| topic.partitions.iter().map(move |it| (topic.name.as_str(), it.partition_index)));
    broker.groups.committed_offsets(&request.group_id, partitions)
}

/// Records the stored offsets of a non-member's commit that may be an offset reset. `old_offsets` and `response` are in request order.
fn record_resets(
    broker: &BrokerState,
    ctx: &RequestContext,
    group: &str,
    requested: &[OffsetCommitRequestTopic],
    old_offsets: Vec<i64>,
    response: &OffsetCommitResponse,
) {
    let mut old_offsets = old_offsets.into_iter();
    let mut resets = Vec::new();
    let mut has_regular_part = false;
    for (topic, outcome) in requested.iter().zip(&response.topics) {
        let mut of_topic = Vec::new();
        for (partition, result) in topic.partitions.iter().zip(&outcome.partitions) {
            let (index, offset) = (partition.partition_index, partition.committed_offset);
            let old_offset = old_offsets.next().unwrap_or(-1);
            if result.error_code != 0 {
                continue;
            }
            if ctx.connection.direct_commits.may_be_reset(group, &topic.name, index, offset) || offset < old_offset {
                of_topic.push((index, offset));
                resets.push(offset_change(&topic.name, index, old_offset, offset));
            } else {
                has_regular_part |= offset > old_offset;
            }
        }
        audit_reset(broker, ctx, (group, &topic.name), &of_topic, outcome);
    }
    broker.groups.on_direct_commit(ctx, group, resets, has_regular_part);
}

/// Writes an audit line for the reset partitions of one topic, which come with their new offsets.
fn audit_reset(
    broker: &BrokerState,
    ctx: &RequestContext,
    (group, name): (&str, &str),
    reset: &[(i32, i64)],
    outcome: &OffsetCommitResponseTopic,
) {
    if let Some(failed) = outcome.partitions.iter().find(|it| it.error_code != 0) {
        on_offset_reset(&broker.audit, ctx, (group, name), &[], failed.error_code);
    }
    if reset.is_empty() {
        return;
    }
    on_offset_reset(&broker.audit, ctx, (group, name), reset, 0);
    let (partitions, offsets): (Vec<i32>, Vec<i64>) = reset.iter().copied().take(AUDITED_PARTITIONS_MAX).unzip();
    let more = match reset.len() - partitions.len() {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let act = format_args!("offsets of group {group} set by a non-member: topic {name}, partitions {partitions:?} to {offsets:?}{more}");
    audit::done_limited(broker, ctx, "offsets set by a non-member", act);
}

/// Splits a request into the partitions that exist, by topic name, and the errors for the rest.
pub(super) fn split_unknown(
    image: &ClusterImage,
    mut request: OffsetCommitRequest,
    by_id: bool,
) -> (OffsetCommitRequest, Vec<OffsetCommitResponseTopic>) {
    let mut refused = Vec::new();
    for topic in std::mem::take(&mut request.topics) {
        let topic = known(image, topic, by_id, &mut refused);
        request.topics.extend(topic);
    }
    (request, refused)
}

/// Merges the errors in `refused` with the coordinator's `result` for `requested`. `result` is `None` if the coordinator was not asked.
pub(super) fn merge_results(
    refused: Vec<OffsetCommitResponseTopic>,
    requested: &[OffsetCommitRequestTopic],
    result: Option<GroupResult>,
) -> Vec<OffsetCommitResponseTopic> {
    let mut committed = match result {
        None => Vec::new(),
        Some(Ok(GroupResponse::CommitOffsets(response))) => response.topics,
        Some(Ok(other)) => unreachable!("the response to CommitOffsets is not {other:?}"),
        Some(Err(error)) => requested.iter().map(|topic| all_refused(topic, error)).collect(),
    };
    // The coordinator responds in request order, without topic ids.
    for (topic, requested) in committed.iter_mut().zip(requested) {
        topic.topic_id = requested.topic_id;
    }
    merged(refused, committed)
}

/// Returns the topic, named and with only its existing partitions. Errors for the other partitions are added to `refused`.
fn known(
    image: &ClusterImage,
    mut topic: OffsetCommitRequestTopic,
    by_id: bool,
    refused: &mut Vec<OffsetCommitResponseTopic>,
) -> Option<OffsetCommitRequestTopic> {
    let found = if by_id {
        image.topic_by_id(TopicId(topic.topic_id)).ok_or(ErrorCode::UnknownTopicId)
    } else {
        topic.topic_id = Uuid::nil();
        image.topic(&topic.name).ok_or(ErrorCode::UnknownTopicOrPartition)
    };
    let found = match found {
        Ok(found) => found,
        Err(error) => {
            refused.push(all_refused(&topic, error));
            return None;
        }
    };
    if by_id {
        topic.name = found.name.to_string();
    }
    let exists = |partition: &OffsetCommitRequestPartition| found.partitions.get(&PartitionIndex(partition.partition_index)).is_some();
    if !topic.partitions.iter().all(exists) {
        let (here, missing) = std::mem::take(&mut topic.partitions).into_iter().partition(exists);
        topic.partitions = missing;
        refused.push(all_refused(&topic, ErrorCode::UnknownTopicOrPartition));
        topic.partitions = here;
    }
    (!topic.partitions.is_empty()).then_some(topic)
}

fn all_refused(topic: &OffsetCommitRequestTopic, error: ErrorCode) -> OffsetCommitResponseTopic {
    let partitions = topic.partitions.iter().map(|partition| OffsetCommitResponsePartition {
        partition_index: partition.partition_index,
        error_code: error.code(),
        ..OffsetCommitResponsePartition::default()
    });
    OffsetCommitResponseTopic {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        partitions: partitions.collect(),
        ..OffsetCommitResponseTopic::default()
    }
}

/// Merges the results in Kafka's order: rejected partitions come first, and each topic appears once.
fn merged(refused: Vec<OffsetCommitResponseTopic>, committed: Vec<OffsetCommitResponseTopic>) -> Vec<OffsetCommitResponseTopic> {
    let mut topics: Vec<OffsetCommitResponseTopic> = Vec::with_capacity(refused.len() + committed.len());
    // An index avoids quadratic time: a request may name very many topics.
    let mut indexes: HashMap<_, usize> = HashMap::new();
    for topic in refused.into_iter().chain(committed) {
        match indexes.entry((topic.name.clone(), topic.topic_id)) {
            Entry::Occupied(entry) => topics[*entry.get()].partitions.extend(topic.partitions),
            Entry::Vacant(entry) => {
                entry.insert(topics.len());
                topics.push(topic);
            }
        }
    }
    topics
}
