//! The APIs that the active controller handles, whichever node receives them: their mapping to `dohle_metadata`, and their forwarding.

use bytes::Bytes;
use dohle_metadata::controller::producer_ids::ProducerIdBlock;
use dohle_metadata::controller::{ControllerReply, ControllerRequest, Refusal, brokers};
use dohle_network::{AuthorizationOutcome, Authorize, ClientIdentity};
use dohle_protocol::messages::allocate_producer_ids::{AllocateProducerIdsRequest, AllocateProducerIdsResponse};
use dohle_protocol::messages::alter_client_quotas::AlterClientQuotasRequest;
use dohle_protocol::messages::alter_configs::AlterConfigsRequest;
use dohle_protocol::messages::alter_mirror::AlterMirrorRequest;
use dohle_protocol::messages::alter_partition::{AlterPartitionRequest, AlterPartitionResponse};
use dohle_protocol::messages::alter_partition_reassignments::AlterPartitionReassignmentsRequest;
use dohle_protocol::messages::broker_heartbeat::BrokerHeartbeatRequest;
use dohle_protocol::messages::broker_registration::BrokerRegistrationRequest;
use dohle_protocol::messages::create_acls::CreateAclsRequest;
use dohle_protocol::messages::create_partitions::CreatePartitionsRequest;
use dohle_protocol::messages::create_topics::CreateTopicsRequest;
use dohle_protocol::messages::delete_acls::DeleteAclsRequest;
use dohle_protocol::messages::delete_topics::DeleteTopicsRequest;
use dohle_protocol::messages::elect_leaders::ElectLeadersRequest;
use dohle_protocol::messages::incremental_alter_configs::IncrementalAlterConfigsRequest;
use dohle_protocol::messages::list_partition_reassignments::ListPartitionReassignmentsRequest;
use dohle_protocol::messages::unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse};
use dohle_protocol::wire::{Decoder, Encoder};
use dohle_protocol::{ApiKey, ErrorCode, Message, Request};

use crate::client::ControllerClient;

/// Why the controller on this node did not perform a request.
#[derive(Debug)]
pub enum ControllerError {
    /// This node is not the active controller; the request had no effect.
    NotActive(Refusal),
    Refused(Refusal),
}

impl From<Refusal> for ControllerError {
    fn from(refusal: Refusal) -> ControllerError {
        ControllerError::Refused(refusal)
    }
}

impl From<ControllerError> for Refusal {
    fn from(not_submitted: ControllerError) -> Refusal {
        match not_submitted {
            ControllerError::NotActive(refusal) | ControllerError::Refused(refusal) => refusal,
        }
    }
}

/// A request that only the active controller handles.
pub trait ControllerApi: Authorize<Response: Send> + Clone + Send + Sync + 'static {
    /// Whether a retry is safe: apart from skipped epochs and ids, it has the effect of a single request.
    const IS_IDEMPOTENT: bool = true;

    /// What the response to a resent request says, given that an earlier copy may still take effect.
    fn after_resend(response: Self::Response) -> Self::Response {
        response
    }

    /// The version in which the request is forwarded: the newest, unless an older one carries more.
    fn version(&self) -> i16 {
        *Self::KEY.valid_versions().end()
    }

    /// Handles the request on this node's controller.
    fn decide(
        self,
        controller: &ControllerClient,
        client: Option<&ClientIdentity>,
    ) -> impl Future<Output = Result<Self::Response, ControllerError>> + Send;
}

/// Requests that `dohle_metadata` decides: the variant of `ControllerRequest` and `ControllerReply`, the request, and what the reply is as a
/// response. What differs from the defaults of [`ControllerApi`] follows in braces.
macro_rules! decided {
    ($($variant:ident($request:ty): $response:expr, { $($differs:tt)* })*) => {
        $(impl ControllerApi for $request {
            async fn decide(self, controller: &ControllerClient, client: Option<&ClientIdentity>) -> Result<Self::Response, ControllerError> {
                let response: Result<Self::Response, Refusal> = match controller.submit(ControllerRequest::$variant(self.into()), client).await? {
                    ControllerReply::$variant(reply) => ($response)(reply),
                    other => unreachable!("the reply to {} is not {other:?}", Self::KEY),
                };
                Ok(response?)
            }

            $($differs)*
        })*

        /// Handles a request that another node has forwarded. The response has the version of the request.
        pub async fn handle_forwarded(controller: &ControllerClient, forwarded: ForwardedRequest) -> Result<Bytes, Refusal> {
            match forwarded.key {
                $(<$request as Request>::KEY => handle_forwarded_as::<$request>(controller, forwarded).await,)*
                other => Err(invalid_request(&format!("{other} is not a controller API"))),
            }
        }
    };
}

decided! {
    CreateTopics(CreateTopicsRequest): Ok, {
        const IS_IDEMPOTENT: bool = false;
    }
    DeleteTopics(DeleteTopicsRequest): Ok, {
        const IS_IDEMPOTENT: bool = false;

        /// Version 6 has no room for a list of names.
        fn version(&self) -> i16 {
            if self.topic_names.is_empty() { 6 } else { 5 }
        }
    }
    CreatePartitions(CreatePartitionsRequest): Ok, {
        const IS_IDEMPOTENT: bool = false;
    }
    AlterConfigs(AlterConfigsRequest): Ok, {}
    IncrementalAlterConfigs(IncrementalAlterConfigsRequest): Ok, {}
    AlterClientQuotas(AlterClientQuotasRequest): Ok, {}
    AlterMirror(AlterMirrorRequest): std::convert::identity, {}
    CreateAcls(CreateAclsRequest): Ok, {}
    DeleteAcls(DeleteAclsRequest): Ok, {
        const IS_IDEMPOTENT: bool = false;
    }
    AlterPartition(AlterPartitionRequest): Ok, {
        /// A leader stops waiting for a follower that the controller has rejected. But the follower may be eligible again when the earlier
        /// copy arrives, so the leader has to treat the outcome as unknown.
        fn after_resend(mut response: AlterPartitionResponse) -> AlterPartitionResponse {
            let partitions = response.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
            for partition in partitions.filter(|partition| partition.error_code == ErrorCode::IneligibleReplica.code()) {
                partition.error_code = ErrorCode::RequestTimedOut.code();
            }
            response
        }
    }
    ElectLeaders(ElectLeadersRequest): Ok, {}
    AlterPartitionReassignments(AlterPartitionReassignmentsRequest): Ok, {}
    ListPartitionReassignments(ListPartitionReassignmentsRequest): Ok, {}
    RegisterBroker(BrokerRegistrationRequest): |epoch: Result<_, _>| epoch.map(|epoch| brokers::registration_response(&Ok(epoch))), {}
    // A rejected broker needs more than an error code.
    BrokerHeartbeat(BrokerHeartbeatRequest): |state| Ok(brokers::heartbeat_response(&state)), {}
    UnregisterBroker(UnregisterBrokerRequest): |done: Result<_, _>| done.map(|()| UnregisterBrokerResponse::default()), {}
    AllocateProducerIds(AllocateProducerIdsRequest): |block: Result<_, _>| block.map(allocated), {}
}

fn allocated(block: ProducerIdBlock) -> AllocateProducerIdsResponse {
    AllocateProducerIdsResponse {
        producer_id_start: block.first.0,
        producer_id_len: i32::try_from(block.len).unwrap_or(i32::MAX),
        ..AllocateProducerIdsResponse::default()
    }
}

/// A request that has come from another node.
#[derive(Debug)]
pub struct ForwardedRequest {
    pub key: ApiKey,
    pub version: i16,
    /// The request in that version, without a header.
    pub body: Bytes,
    /// `None`: the node itself asks.
    pub client: Option<ClientIdentity>,
}

/// [`handle_forwarded`] for one API. Authorizes the client as if it had connected directly.
pub async fn handle_forwarded_as<R: ControllerApi>(controller: &ControllerClient, forwarded: ForwardedRequest) -> Result<Bytes, Refusal> {
    let ForwardedRequest { version, body, client, .. } = forwarded;
    if !R::KEY.valid_versions().contains(&version) {
        return Err(invalid_request(&format!("version {version} of {} is not supported", R::KEY)));
    }
    let mut request: R = decode(version, body)?;
    let authorizer = || controller.authorizer.for_remote_client(R::KEY, version, client.as_ref()?);
    let completion = match authorizer().map(|authorizer| request.authorize(&authorizer)) {
        None | Some(AuthorizationOutcome::Allowed) => None,
        Some(AuthorizationOutcome::Partly(completion)) => Some(completion),
        Some(AuthorizationOutcome::Refused(response)) => return encode(&response, version),
    };
    let mut response = request.decide(controller, client.as_ref()).await?;
    if let (Some(completion), Some(authorizer)) = (completion, authorizer()) {
        completion(&authorizer, &mut response);
    }
    encode(&response, version)
}

pub(super) fn encode<M: Message>(message: &M, version: i16) -> Result<Bytes, Refusal> {
    let mut encoder = Encoder::new();
    message
        .encode(&mut encoder, version)
        .map_err(|error| invalid_request(&error.to_string()))?;
    Ok(encoder.finish().to_bytes())
}

pub(super) fn decode<M: Message>(version: i16, body: Bytes) -> Result<M, Refusal> {
    M::decode(&mut Decoder::new(body), version).map_err(|error| invalid_request(&error.to_string()))
}

/// The error for a request that cannot be forwarded.
fn invalid_request(why: &str) -> Refusal {
    Refusal::new(
        ErrorCode::InvalidRequest,
        format!("The request cannot be forwarded to the controller: {why}"),
    )
}

#[cfg(test)]
mod tests;
