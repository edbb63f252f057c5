//! DeleteShareGroupOffsets: deletes an empty share group's state for some topics.

use std::sync::Arc;

use dohle_broker::handlers::audit;
use dohle_broker::state::BrokerState;
use dohle_coordinator::share_group::{ShareRequest, ShareResponse};
use dohle_coordinator::{GroupRequest, GroupResponse};
use dohle_coordinator_runtime::{GroupProtocol, GroupResult, caller, offset_change};
use dohle_network::RequestContext;
use dohle_protocol::messages::delete_share_group_offsets::{DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse};

use super::describe_share_group_offsets::start_offsets;

pub(crate) async fn handle(
    broker: &Arc<BrokerState>,
    ctx: &RequestContext,
    request: DeleteShareGroupOffsetsRequest,
) -> DeleteShareGroupOffsetsResponse {
    let id = request.group_id.clone();
    let old_offsets = Box::pin(start_offsets(broker, ctx, &id)).await;
    let response = match submit(broker, ctx, &id, request).await {
        Ok(GroupResponse::Share(ShareResponse::DeleteOffsets(response))) => response,
        Ok(other) => unreachable!("the response to DeleteOffsets is not {other:?}"),
        Err(error) => DeleteShareGroupOffsetsResponse {
            error_code: error.code(),
            error_message: Some(error.message().to_owned()),
            ..DeleteShareGroupOffsetsResponse::default()
        },
    };
    let mut changes = Vec::new();
    for topic in &response.responses {
        let name = &topic.topic_name;
        audit::done(
            ctx,
            topic.error_code,
            format_args!("offsets of share group {id} deleted for topic {name}"),
        );
        let deleted = old_offsets
            .range((name.clone(), 0)..=(name.clone(), i32::MAX))
            .filter(|_| topic.error_code == 0);
        changes.extend(deleted.map(|((_, index), old)| offset_change(name, *index, *old, -1)));
    }
    broker.groups.on_offsets_changed(ctx, &id, changes);
    response
}

async fn submit(broker: &BrokerState, ctx: &RequestContext, id: &str, request: DeleteShareGroupOffsetsRequest) -> GroupResult {
    broker.groups.protocols.require(GroupProtocol::Share)?;
    let request = GroupRequest::Share(ShareRequest::DeleteOffsets(request));
    broker.groups.ask_named(&caller::anonymous(ctx), id, request).await
}
