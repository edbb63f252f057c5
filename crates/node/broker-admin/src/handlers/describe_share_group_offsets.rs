//! DescribeShareGroupOffsets: the start offset and the lag of share partitions (KIP-1226). The start offset is -1 if there is no state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dohle_broker::state::BrokerState;
use dohle_coordinator::share_group::{ShareRequest, ShareResponse};
use dohle_coordinator::{GroupRequest, GroupResponse};
use dohle_coordinator_runtime::{GroupProtocol, ShareKey, ShareState, StateOperation, caller};
use dohle_metadata::image::ClusterImage;
use dohle_metadata::topic_name;
use dohle_network::RequestContext;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::TopicId;
use dohle_protocol::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsResponse,
    DescribeShareGroupOffsetsResponseGroup, DescribeShareGroupOffsetsResponsePartition, DescribeShareGroupOffsetsResponseTopic,
};
use uuid::Uuid;

use crate::limits;

type Topic = DescribeShareGroupOffsetsResponseTopic;
type Partition = DescribeShareGroupOffsetsResponsePartition;

/// The response has the groups in the order of the request; authorization relies on that.
pub(crate) async fn handle(
    broker: &Arc<BrokerState>,
    ctx: &RequestContext,
    request: DescribeShareGroupOffsetsRequest,
) -> DescribeShareGroupOffsetsResponse {
    let is_enabled = broker.groups.protocols.is_enabled(GroupProtocol::Share);
    let mut response = DescribeShareGroupOffsetsResponse::default();
    let mut bytes = 0;
    let mut is_available = true;
    for requested in request.groups {
        let mut group = DescribeShareGroupOffsetsResponseGroup {
            group_id: requested.group_id.clone(),
            ..Default::default()
        };
        let topics = if !is_enabled {
            Err(ErrorCode::UnsupportedVersion)
        } else if bytes >= limits::GROUP_RESPONSE_BYTES_MAX || !is_available {
            Err(ErrorCode::CoordinatorNotAvailable)
        } else {
            describe(broker, ctx, requested).await
        };
        // After one timeout, fail the remaining groups at once: each would wait for the same timeout.
        is_available &= topics != Err(ErrorCode::CoordinatorNotAvailable);
        match topics {
            Ok(topics) => group.topics = topics,
            Err(error) => (group.error_code, group.error_message) = (error.code(), is_enabled.then(|| error.message().to_owned())),
        }
        let topics = group.topics.iter();
        bytes += topics
            .map(|it| it.topic_name.len() + size_of_val(&it.partitions[..]))
            .sum::<usize>();
        response.groups.push(group);
    }
    response
}

/// The start offsets of a share group by topic and partition, for the record of a reset. Empty if they are not available.
pub(super) async fn start_offsets(broker: &BrokerState, ctx: &RequestContext, group_id: &str) -> BTreeMap<(String, i32), i64> {
    let image = broker.quorum.image();
    let all = DescribeShareGroupOffsetsRequestGroup {
        group_id: group_id.to_owned(),
        topics: None,
        ..Default::default()
    };
    let topics = topics_of(broker, ctx, &image, all).await.unwrap_or_default();
    let states = summaries(broker, &image, group_id, &topics).await.unwrap_or_default();
    let named = |((id, index), state): ((Uuid, i32), ShareState)| {
        Some(((image.topic_by_id(TopicId(id))?.name.to_string(), index), state.start_offset))
    };
    states.into_iter().filter_map(named).collect()
}

/// The requested partitions, or all of the group, without their state.
async fn topics_of(
    broker: &BrokerState,
    ctx: &RequestContext,
    image: &ClusterImage,
    group: DescribeShareGroupOffsetsRequestGroup,
) -> Result<Vec<Topic>, ErrorCode> {
    let mut topics: Vec<Topic> = match group.topics {
        Some(topics) => {
            let id_of = |name: &str| image.topic(name).map_or(Uuid::nil(), |topic| topic.id.0);
            let topics = topics.into_iter();
            topics
                .map(|it| without_state(id_of(&it.topic_name), it.topic_name, it.partitions))
                .collect()
        }
        None => {
            let request = GroupRequest::Share(ShareRequest::Partitions(group.group_id.clone()));
            let listed = match broker.groups.ask(&caller::anonymous(ctx), &group.group_id, request).await? {
                GroupResponse::Share(ShareResponse::Partitions(listed)) => listed,
                other => unreachable!("the partitions of a share group are not {other:?}"),
            };
            let named = |(id, partitions)| Some(without_state(id, image.topic_by_id(TopicId(id))?.name.to_string(), partitions));
            listed.into_iter().filter_map(named).collect()
        }
    };
    // As in Kafka, unknown topics come last.
    topics.sort_by_key(|topic| topic.topic_id.is_nil());
    Ok(topics)
}

async fn describe(
    broker: &BrokerState,
    ctx: &RequestContext,
    group: DescribeShareGroupOffsetsRequestGroup,
) -> Result<Vec<Topic>, ErrorCode> {
    let image = broker.quorum.image();
    let group_id = group.group_id.clone();
    let mut topics = topics_of(broker, ctx, &image, group).await?;
    let states = summaries(broker, &image, &group_id, &topics).await?;
    let has_lag = |state: &ShareState| state.start_offset >= 0 && state.delivery_complete_count >= 0;
    let lagging = states.iter().filter(|(_, state)| has_lag(state));
    let lagging = lagging.filter_map(|((id, index), _)| Some((&*image.topic_by_id(TopicId(*id))?.name, *index)));
    let timeout = broker.settings.load().group_protocols.share.write_timeout;
    let end_offsets = broker.end_offsets.look_up(&lagging.collect::<Vec<_>>(), timeout).await;
    for topic in &mut topics {
        for partition in &mut topic.partitions {
            let Some(state) = states.get(&(topic.topic_id, partition.partition_index)) else {
                continue;
            };
            (partition.start_offset, partition.leader_epoch) = (state.start_offset, state.leader_epoch);
            match end_offsets.get(&(topic.topic_name.as_str(), partition.partition_index)) {
                Some(Ok(end)) => {
                    partition.lag = (end - state.start_offset)
                        .saturating_sub(state.delivery_complete_count.into())
                        .max(0)
                }
                Some(Err(error)) => (partition.error_code, partition.error_message) = (error.code(), Some(error.message().to_owned())),
                None => {}
            }
        }
    }
    Ok(topics)
}

/// Reads the share state of the partitions. Fails if a share coordinator is unreachable: a missing state would look like a new group.
async fn summaries(
    broker: &BrokerState,
    image: &ClusterImage,
    group: &str,
    topics: &[Topic],
) -> Result<BTreeMap<(Uuid, i32), ShareState>, ErrorCode> {
    let mut states = BTreeMap::new();
    if image.topic(topic_name::SHARE_GROUP_STATE).is_none() {
        return Ok(states);
    }
    let existing = topics.iter().flat_map(|topic| {
        let count = image
            .topic_by_id(TopicId(topic.topic_id))
            .map_or(0, |it| it.partitions.len() as i32);
        let indexes = topic.partitions.iter().map(|partition| partition.partition_index);
        indexes
            .filter(move |index| (0..count).contains(index))
            .map(|index| (topic.topic_id, index))
    });
    let group: Arc<str> = group.into();
    let summarize = |(topic_id, partition)| {
        let group = Arc::clone(&group);
        (
            ShareKey {
                group,
                topic_id,
                partition,
            },
            StateOperation::Summarize,
        )
    };
    let operations: Vec<_> = existing.collect::<BTreeSet<_>>().into_iter().map(summarize).collect();
    let results = broker.share_state.run_all(&operations, || true).await;
    for ((key, _), result) in operations.iter().zip(results) {
        match result.map_err(|error| error.code()) {
            Ok(state) => states.extend(state.map(|state| ((key.topic_id, key.partition), state))),
            Err(ErrorCode::UnknownTopicOrPartition) => {}
            Err(_) => return Err(ErrorCode::CoordinatorNotAvailable),
        }
    }
    Ok(states)
}

fn without_state(topic_id: Uuid, topic_name: String, partitions: Vec<i32>) -> Topic {
    let partition = |partition_index| Partition {
        partition_index,
        start_offset: -1,
        ..Partition::default()
    };
    Topic {
        topic_name,
        topic_id,
        partitions: partitions.into_iter().map(partition).collect(),
        ..Topic::default()
    }
}
