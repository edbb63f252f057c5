//! AddRaftVoter: a controller that runs is given a vote, once it has caught up. The leader of the quorum does so; other nodes pass it on.
//!
//! Voters are known by their numbers, as in a static list; the id of a voter's directory is not kept.

use std::sync::Arc;

use dohle_metadata::controller::Refusal;
use dohle_protocol::messages::add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse};
use dohle_protocol::{ApiKey, ErrorCode};
use dohle_quorum::Quorum;

use crate::cluster::controller_api::{ControllerApi, Undecided};
use crate::cluster::controller_client::{self, ControllerClient};
use crate::config::Endpoint;
use crate::handlers::{audit, voter_change};
use crate::request_context::{ClientIdentity, RequestContext};
use crate::state::BrokerState;

pub(crate) async fn handle(broker: &Arc<BrokerState>, ctx: &RequestContext, request: AddRaftVoterRequest) -> AddRaftVoterResponse {
    let outcome = match request.clone().decide(&broker.controller, Some(&ctx.client())).await {
        Err(Undecided::NotHere(_)) => {
            broker
                .controller
                .pass_on(ctx, &request, controller_client::timeout(request.timeout_ms))
                .await
        }
        here => here.map_err(Refusal::from),
    };
    let response = outcome.unwrap_or_else(refused);
    audit::done(ctx, response.error_code, format_args!("voter {} added", request.voter_id));
    broker.metrics.errors(ApiKey::AddRaftVoter, [response.error_code]);
    response
}

impl ControllerApi for AddRaftVoterRequest {
    const MAY_BE_REPEATED: bool = false;

    async fn decide(self, here: &ControllerClient, _client: Option<&ClientIdentity>) -> Result<AddRaftVoterResponse, Undecided> {
        add(&here.quorum, self).await.map_err(voter_change::undecided)?;
        Ok(AddRaftVoterResponse::default())
    }

    fn refusal(response: &AddRaftVoterResponse) -> (i16, Option<&str>) {
        (response.error_code, response.error_message.as_deref())
    }
}

fn refused(refusal: Refusal) -> AddRaftVoterResponse {
    AddRaftVoterResponse {
        error_code: refusal.code.code(),
        error_message: Some(refusal.message),
        ..AddRaftVoterResponse::default()
    }
}

async fn add(quorum: &Arc<Quorum>, request: AddRaftVoterRequest) -> Result<(), Refusal> {
    let voter = voter_change::check(quorum, request.cluster_id.as_deref(), request.voter_id)?;
    // The first one is that by which controllers reach each other.
    let Some(listener) = request.listeners.into_iter().next() else {
        return Err(Refusal::new(ErrorCode::InvalidRequest, "The voter has no listener."));
    };
    let (host, port) = (listener.host, listener.port);
    let address = Endpoint { host, port }.to_string();
    let adding = Arc::clone(quorum);
    let change = async move { adding.add_voter(voter, address).await };
    voter_change::carry_out(change, controller_client::timeout(request.timeout_ms)).await
}
