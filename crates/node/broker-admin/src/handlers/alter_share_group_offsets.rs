//! AlterShareGroupOffsets: sets the start offsets of an empty share group, and forgets what has been delivered.

use std::collections::BTreeMap;
use std::sync::Arc;

use dohle_broker::handlers::audit;
use dohle_broker::state::BrokerState;
use dohle_coordinator::share_group::{ShareRequest, ShareResponse};
use dohle_coordinator::{GroupRequest, GroupResponse};
use dohle_coordinator_runtime::{GroupProtocol, GroupResult, caller, offset_change};
use dohle_network::RequestContext;
use dohle_protocol::messages::alter_share_group_offsets::{AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse};

use super::describe_share_group_offsets::start_offsets;

pub(crate) async fn handle(
    broker: &Arc<BrokerState>,
    ctx: &RequestContext,
    request: AlterShareGroupOffsetsRequest,
) -> AlterShareGroupOffsetsResponse {
    let id = request.group_id.clone();
    let old_offsets = Box::pin(start_offsets(broker, ctx, &id)).await;
    let mut new_offsets = BTreeMap::new();
    for topic in &request.topics {
        new_offsets.extend(
            topic
                .partitions
                .iter()
                .map(|it| ((topic.topic_name.clone(), it.partition_index), it.start_offset)),
        );
    }
    let response = match submit(broker, ctx, &id, request).await {
        Ok(GroupResponse::Share(ShareResponse::AlterOffsets(response))) => response,
        Ok(other) => unreachable!("the response to AlterOffsets is not {other:?}"),
        Err(error) => AlterShareGroupOffsetsResponse {
            error_code: error.code(),
            error_message: Some(error.message().to_owned()),
            ..AlterShareGroupOffsetsResponse::default()
        },
    };
    let mut changes = Vec::new();
    for topic in &response.responses {
        let outcomes = topic.partitions.iter().map(|it| (it.partition_index, it.error_code));
        audit::done_in(ctx, format_args!("offsets of share group {id} reset"), &topic.topic_name, outcomes);
        for partition in topic.partitions.iter().filter(|it| it.error_code == 0) {
            let key = (topic.topic_name.clone(), partition.partition_index);
            let [old, new] = [&old_offsets, &new_offsets].map(|offsets| offsets.get(&key).copied().unwrap_or(-1));
            changes.push(offset_change(&key.0, key.1, old, new));
        }
    }
    broker.groups.on_offsets_changed(ctx, &id, changes);
    response
}

async fn submit(broker: &BrokerState, ctx: &RequestContext, id: &str, request: AlterShareGroupOffsetsRequest) -> GroupResult {
    broker.groups.protocols.require(GroupProtocol::Share)?;
    let request = GroupRequest::Share(ShareRequest::AlterOffsets(request));
    broker.groups.ask_named(&caller::anonymous(ctx), id, request).await
}
