//! RemoveRaftVoter: a controller loses its vote. The leader of the quorum does so, and may remove itself; other nodes pass it on.
//!
//! Voters are known by their numbers; the id of a voter's directory does not matter.

use std::sync::Arc;

use dohle_metadata::controller::Refusal;
use dohle_protocol::ApiKey;
use dohle_protocol::messages::remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};
use dohle_quorum::Quorum;

use crate::cluster::controller_api::{ControllerApi, Undecided};
use crate::cluster::controller_client::ControllerClient;
use crate::handlers::{audit, voter_change};
use crate::limits::CONTROLLER_TIMEOUT_UNSAID;
use crate::request_context::{ClientIdentity, RequestContext};
use crate::state::BrokerState;

pub(crate) async fn handle(broker: &Arc<BrokerState>, ctx: &RequestContext, request: RemoveRaftVoterRequest) -> RemoveRaftVoterResponse {
    let outcome = match request.clone().decide(&broker.controller, Some(&ctx.client())).await {
        Err(Undecided::NotHere(_)) => broker.controller.pass_on(ctx, &request, CONTROLLER_TIMEOUT_UNSAID).await,
        here => here.map_err(Refusal::from),
    };
    let response = outcome.unwrap_or_else(refused);
    audit::done(ctx, response.error_code, format_args!("voter {} removed", request.voter_id));
    broker.metrics.errors(ApiKey::RemoveRaftVoter, [response.error_code]);
    response
}

impl ControllerApi for RemoveRaftVoterRequest {
    const MAY_BE_REPEATED: bool = false;

    async fn decide(self, here: &ControllerClient, _client: Option<&ClientIdentity>) -> Result<RemoveRaftVoterResponse, Undecided> {
        remove(&here.quorum, self).await.map_err(voter_change::undecided)?;
        Ok(RemoveRaftVoterResponse::default())
    }

    fn refusal(response: &RemoveRaftVoterResponse) -> (i16, Option<&str>) {
        (response.error_code, response.error_message.as_deref())
    }
}

fn refused(refusal: Refusal) -> RemoveRaftVoterResponse {
    RemoveRaftVoterResponse {
        error_code: refusal.code.code(),
        error_message: Some(refusal.message),
        ..RemoveRaftVoterResponse::default()
    }
}

async fn remove(quorum: &Arc<Quorum>, request: RemoveRaftVoterRequest) -> Result<(), Refusal> {
    let voter = voter_change::check(quorum, request.cluster_id.as_deref(), request.voter_id)?;
    let removing = Arc::clone(quorum);
    let change = async move { removing.remove_voter(voter).await };
    voter_change::carry_out(change, CONTROLLER_TIMEOUT_UNSAID).await
}
