//! Heartbeat: renews a group member's session, and tells it whether the group is rebalancing.

use std::sync::Arc;

use dohle_coordinator::{GroupRequest, GroupResponse};
use dohle_coordinator_runtime::caller;
use dohle_network::RequestContext;
use dohle_protocol::ErrorCode;
use dohle_protocol::messages::heartbeat::{HeartbeatRequest, HeartbeatResponse};

use crate::state::BrokerState;

pub(crate) async fn handle(broker: &Arc<BrokerState>, ctx: &RequestContext, request: HeartbeatRequest) -> HeartbeatResponse {
    let group = request.group_id.clone();
    broker.groups.note_heartbeat(&ctx.connection, &group, &request.member_id);
    let caller = caller::anonymous(ctx);
    let pending = broker.groups.ask_named(&caller, &group, GroupRequest::Heartbeat(request));
    match pending.await {
        Ok(GroupResponse::Heartbeat(response)) => response,
        Ok(other) => unreachable!("the response to Heartbeat is not {other:?}"),
        // As in Kafka: no session expires while groups are loading, so members need no error.
        Err(ErrorCode::CoordinatorLoadInProgress) => HeartbeatResponse::default(),
        Err(error) => HeartbeatResponse {
            error_code: error.code(),
            ..HeartbeatResponse::default()
        },
    }
}
