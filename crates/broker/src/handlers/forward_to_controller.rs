//! ForwardToController: another node asks the controller, which has to be here. It is not looked for elsewhere: that is up to who asks.
//!
//! The controller decides, and does not run the handler that clients reach: what that does for a client, such as counting its errors, the
//! node that the client has asked does.

use std::sync::Arc;

use bytes::Bytes;
use dohle_metadata::controller::Refusal;
use dohle_protocol::messages::add_raft_voter::AddRaftVoterRequest;
use dohle_protocol::messages::alter_user_scram_credentials::AlterUserScramCredentialsRequest;
use dohle_protocol::messages::create_delegation_token::CreateDelegationTokenRequest;
use dohle_protocol::messages::describe_quorum::DescribeQuorumRequest;
use dohle_protocol::messages::expire_delegation_token::ExpireDelegationTokenRequest;
use dohle_protocol::messages::forward_to_controller::{ForwardToControllerRequest, ForwardToControllerResponse};
use dohle_protocol::messages::remove_raft_voter::RemoveRaftVoterRequest;
use dohle_protocol::messages::renew_delegation_token::RenewDelegationTokenRequest;
use dohle_protocol::messages::update_features::UpdateFeaturesRequest;
use dohle_protocol::{ApiKey, ErrorCode};

use crate::cluster::controller_api::{PassedOn, answer, decide_for_node};
use crate::cluster::controller_client::ControllerClient;
use crate::request_context::{ClientIdentity, RequestContext};
use crate::state::BrokerState;

pub(crate) async fn handle(
    broker: &Arc<BrokerState>,
    _ctx: &RequestContext,
    request: ForwardToControllerRequest,
) -> ForwardToControllerResponse {
    match decide(&broker.controller, request).await {
        Ok(body) => ForwardToControllerResponse {
            metadata_offset: broker.quorum.version().offset.0,
            body,
            ..ForwardToControllerResponse::default()
        },
        Err(refusal) => ForwardToControllerResponse {
            error_code: refusal.code.code(),
            error_message: Some(refusal.message),
            ..ForwardToControllerResponse::default()
        },
    }
}

async fn decide(controller: &ControllerClient, request: ForwardToControllerRequest) -> Result<Bytes, Refusal> {
    let code = request.request_api_key;
    let unknown = || Refusal::new(ErrorCode::InvalidRequest, format!("there is no API {code}"));
    let key = ApiKey::from_code(code).ok_or_else(unknown)?;
    if controller.other_leader().is_some() {
        return Err(ErrorCode::NotController.into());
    }
    let client = (!request.client_address.is_empty()).then(|| ClientIdentity {
        principal: request.principal.into(),
        client_id: request.client_id,
        address: request.client_address,
        retries_throttled: request.client_retries_throttled,
    });
    let passed_on = PassedOn {
        key,
        version: request.request_api_version,
        body: request.body,
        client,
    };
    match key {
        // What is decided beside `dohle_metadata`, or prepared for it.
        ApiKey::AddRaftVoter => answer::<AddRaftVoterRequest>(controller, passed_on).await,
        ApiKey::RemoveRaftVoter => answer::<RemoveRaftVoterRequest>(controller, passed_on).await,
        ApiKey::DescribeQuorum => answer::<DescribeQuorumRequest>(controller, passed_on).await,
        ApiKey::AlterUserScramCredentials => answer::<AlterUserScramCredentialsRequest>(controller, passed_on).await,
        ApiKey::UpdateFeatures => answer::<UpdateFeaturesRequest>(controller, passed_on).await,
        ApiKey::CreateDelegationToken => answer::<CreateDelegationTokenRequest>(controller, passed_on).await,
        ApiKey::RenewDelegationToken => answer::<RenewDelegationTokenRequest>(controller, passed_on).await,
        ApiKey::ExpireDelegationToken => answer::<ExpireDelegationTokenRequest>(controller, passed_on).await,
        _ => decide_for_node(controller, passed_on).await,
    }
}
