//! AlterMirror: a broker's change of a mirror, sent to a controller without an envelope.

use std::sync::Arc;

use dohle_protocol::messages::alter_mirror::{AlterMirrorRequest, AlterMirrorResponse};
use dohle_server::RequestContext;

use crate::state::BrokerState;

pub(crate) async fn handle(broker: &Arc<BrokerState>, _ctx: &RequestContext, request: AlterMirrorRequest) -> AlterMirrorResponse {
    let decided = broker.controller.handle_locally(request).await;
    decided.unwrap_or_else(|refusal| AlterMirrorResponse {
        error_code: refusal.code.code(),
        ..Default::default()
    })
}
