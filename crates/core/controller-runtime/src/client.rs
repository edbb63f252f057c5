//! Sends a metadata change to the active controller, locally or over the network, and waits until this node has applied it.

use std::future;
use std::sync::Arc;
use std::time::Duration;

use dohle_audit::AuditLog;
use dohle_client_core::{ClientError, Connection, ExpectedNode};
use dohle_metadata::controller::{ControllerReply, ControllerRequest, Refusal};
use dohle_metadata::image::ClusterImage;
use dohle_network::audit::RequestAudit;
use dohle_network::{Authorizer, ClientIdentity, Quotas, RequestContext};
use dohle_node_config::config::{Endpoint, NodeConfig};
use dohle_node_config::expected_node;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{BrokerId, Offset};
use dohle_protocol::messages::create_topics::{CreateTopicsRequest, CreateTopicsResponse};
use dohle_protocol::messages::forward_to_controller::ForwardToControllerRequest;
use dohle_protocol::messages::list_partition_reassignments::ListPartitionReassignmentsRequest;
use dohle_quorum::{Leader, NodeId, Quorum, SubmitError};
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;

use crate::applied_offset::AppliedOffset;
use crate::audit_log::AuditDetails;
use crate::authors::{Authors, PendingChanges};
use crate::balancer::Balancer;
use crate::controller_api;
use crate::controller_api::{ControllerApi, ControllerError};
use crate::controller_file::ControllerFile;
use crate::isolation::Isolation;
use crate::limits;
use crate::liveness_log::LivenessLog;
use crate::moved_cluster::RegistrationHold;
use crate::mutations::Mutations;
use crate::new_brokers::NewBrokers;
use crate::peers::NodeConnections;
use crate::{streams_topics, voters};

/// This node's client of the active controller.
pub struct ControllerClient {
    pub config: Arc<NodeConfig>,
    pub quorum: Arc<Quorum>,
    /// Connections to the other members of the quorum.
    pub(super) peers: NodeConnections,
    /// The metadata offset that this node has applied.
    pub applied_offset: AppliedOffset,
    pub liveness_log: LivenessLog,
    pub isolation: Isolation,
    pub controller_file: ControllerFile,
    pub(crate) balancer: Balancer,
    /// Authorizes the requests that other nodes forward.
    pub(super) authorizer: Arc<Authorizer>,
    pub(super) quotas: Arc<Quotas>,
    pub audit: Arc<AuditLog>,
    pub authors: Authors,
    /// One permit for each automatic topic creation in flight.
    pub(super) auto_creations: Arc<Semaphore>,
    pub(super) streams_topics: streams_topics::Attempts,
    registration_hold: RegistrationHold,
    new_brokers: NewBrokers,
}

/// How one attempt to reach the controller ended.
enum Attempt<T> {
    Decided(T),
    /// The target is not the active controller; the request had no effect.
    NoController,
    /// The idempotent request is to be resent, but this copy may still take effect.
    Abandoned,
}

impl ControllerClient {
    pub fn new(
        config: Arc<NodeConfig>,
        quorum: Arc<Quorum>,
        peers: NodeConnections,
        authorizer: Arc<Authorizer>,
        quotas: Arc<Quotas>,
        audit: &Arc<AuditLog>,
    ) -> ControllerClient {
        ControllerClient {
            config,
            quorum,
            peers,
            applied_offset: AppliedOffset::default(),
            liveness_log: LivenessLog::default(),
            isolation: Isolation::default(),
            controller_file: ControllerFile::default(),
            balancer: Balancer::default(),
            authorizer,
            quotas,
            audit: Arc::clone(audit),
            authors: Authors::default(),
            auto_creations: Arc::new(Semaphore::new(limits::AUTO_CREATIONS_MAX)),
            streams_topics: streams_topics::Attempts::default(),
            registration_hold: RegistrationHold::default(),
            new_brokers: NewBrokers::default(),
        }
    }

    /// Submits a change. Returns once it is committed and this node has applied it.
    pub async fn change<R: ControllerApi>(&self, request: R, timeout: Duration) -> Result<R::Response, Refusal> {
        self.apply_change(None, request, timeout).await
    }

    /// Like [`Self::change`], on behalf of a client, whose identity is passed to the controller.
    pub async fn change_for<R: ControllerApi>(&self, ctx: &RequestContext, request: R, timeout: Duration) -> Result<R::Response, Refusal> {
        self.apply_change(Some(&ctx.client()), request, timeout).await
    }

    /// Creates topics that a client's request needs, and records that in the audit log. The controller learns of the client if `names_client`.
    pub(super) async fn auto_create(
        &self,
        (client, names_client): (&ClientIdentity, bool),
        request: CreateTopicsRequest,
        timeout: Duration,
    ) -> Result<CreateTopicsResponse, Refusal> {
        let audit = RequestAudit::on_behalf_of(&self.audit, client, "AutoCreateTopics", &request, self.quorum.image());
        let pending = PendingChanges::of(self, &request);
        let response = self.apply_change(names_client.then_some(client), request, timeout).await?;
        audit.finish::<CreateTopicsRequest>(&response);
        if let Some(mut pending) = pending {
            pending.set_automatic();
            pending.finish::<CreateTopicsRequest>(self, client, &response);
        }
        Ok(response)
    }

    async fn apply_change<R: ControllerApi>(
        &self,
        client: Option<&ClientIdentity>,
        request: R,
        timeout: Duration,
    ) -> Result<R::Response, Refusal> {
        let deadline = Instant::now() + timeout;
        let (response, offset) = self.call(client, request, deadline).await?;
        let applied_offset = tokio::time::timeout_at(deadline, self.applied_offset.reaches(offset)).await;
        applied_offset.map_err(|_| self.timed_out())?;
        Ok(response)
    }

    /// Waits until this node has applied metadata that `is_reached` accepts, but not beyond `deadline`.
    pub async fn wait_for_image(&self, deadline: Instant, is_reached: impl Fn(&ClusterImage) -> bool) {
        let mut versions = self.quorum.watch();
        let applied = async {
            let reached = versions
                .wait_for(|version| is_reached(&version.image))
                .await
                .map(|version| version.offset)
                .ok();
            if let Some(offset) = reached {
                self.applied_offset.reaches(offset).await;
            }
        };
        let _ = tokio::time::timeout_at(deadline, applied).await;
    }

    /// Submits a request, and retries while there is no controller. Also returns the metadata offset that includes the result.
    pub async fn ask<R: ControllerApi>(&self, request: R, timeout: Duration) -> Result<(R::Response, Offset), Refusal> {
        self.call(None, request, Instant::now() + timeout).await
    }

    /// Returns when this node has all metadata that were committed before the call.
    pub async fn catch_up(&self) {
        let committed = self.committed_offset().await;
        drop(self.quorum.watch().wait_for(|version| version.offset >= committed).await);
    }

    /// The metadata offset of the active controller, once it has applied its log. Waits for a controller as long as it takes.
    pub async fn committed_offset(&self) -> Offset {
        // This request changes nothing, but passes through the controller loop.
        let request = ListPartitionReassignmentsRequest {
            topics: Some(Vec::new()),
            ..ListPartitionReassignmentsRequest::default()
        };
        loop {
            if let Ok((_, offset)) = self.ask(request.clone(), limits::CONTROLLER_TIMEOUT_DEFAULT).await {
                return offset;
            }
            tokio::time::sleep(limits::CONTROLLER_RETRY).await;
        }
    }

    async fn call<R: ControllerApi>(
        &self,
        client: Option<&ClientIdentity>,
        request: R,
        deadline: Instant,
    ) -> Result<(R::Response, Offset), Refusal> {
        let mut was_resent = false;
        loop {
            let attempt = match self.other_leader() {
                Some(leader) => self.send(&leader, client, &request, deadline).await?,
                None => match tokio::time::timeout_at(deadline, request.clone().decide(self, client)).await {
                    Ok(Ok(response)) => Attempt::Decided((response, self.quorum.version().offset)),
                    Ok(Err(ControllerError::NotActive(_))) => Attempt::NoController,
                    Ok(Err(ControllerError::Refused(refusal))) => return Err(refusal),
                    Err(_) => return Err(self.timed_out()),
                },
            };
            match attempt {
                Attempt::Decided((response, offset)) if was_resent => return Ok((R::after_resend(response), offset)),
                Attempt::Decided(decided) => return Ok(decided),
                Attempt::NoController => {}
                Attempt::Abandoned => was_resent = true,
            }
            self.back_off(deadline).await?;
        }
    }

    /// Forwards a client's request to the active controller on another node. Does not wait until this node has applied the result.
    pub async fn forward<R: ControllerApi>(&self, ctx: &RequestContext, request: &R, timeout: Duration) -> Result<R::Response, Refusal> {
        let deadline = Instant::now() + timeout;
        let client = ctx.client();
        loop {
            if let Some(leader) = self.other_leader()
                && let Attempt::Decided((response, _)) = self.send(&leader, Some(&client), request, deadline).await?
            {
                return Ok(response);
            }
            self.back_off(deadline).await?;
        }
    }

    /// Handles a request on this node's controller. Fails if that is not the active one.
    pub async fn handle_locally<R: ControllerApi>(&self, request: R) -> Result<R::Response, Refusal> {
        Ok(request.decide(self, None).await?)
    }

    pub(crate) async fn submit(
        &self,
        mut request: ControllerRequest,
        client: Option<&ClientIdentity>,
    ) -> Result<ControllerReply, ControllerError> {
        self.registration_hold.check(self, &request)?;
        self.new_brokers.admit(self, &request).await;
        self.liveness_log.record_reason(&self.quorum.image(), &request);
        if let ControllerRequest::AlterPartitionReassignments(request) = &request {
            self.balancer.note_reassignments(&self.quorum.image(), request);
        }
        let asked = AuditDetails::from_request(&request);
        let mutations = client.and_then(|client| Mutations::admit(self, client, &mut request));
        let mut outcome = self.quorum.submit(request).await;
        if let Some(mutations) = mutations {
            mutations.complete(&mut outcome);
        }
        let reply = outcome.map_err(|error| not_submitted(&error))?;
        if let Some(asked) = asked {
            asked.log(&reply, client);
        }
        Ok(reply)
    }

    /// The active controller, unless it is this node or unknown.
    pub fn other_leader(&self) -> Option<Leader> {
        self.quorum.leader().filter(|leader| leader.node_id != self.config.quorum_id())
    }

    /// What a connection to node `id` checks its peer against.
    pub fn expected(&self, id: NodeId) -> Option<ExpectedNode> {
        expected_node(&self.quorum.image(), BrokerId(i32::try_from(id).ok()?))
    }

    /// Returns when another node than `leader` is the active controller.
    pub async fn replaced(&self, leader: &Leader) {
        leader_changed(self.quorum.watch_leader(), leader).await;
    }

    /// Opens a dedicated connection to a voter.
    pub async fn open(&self, voter: &Endpoint) -> Result<Connection, ClientError> {
        self.peers.open(&voter.to_string(), None).await
    }

    /// Whether the active controller is on this node.
    pub fn is_active_controller(&self) -> bool {
        self.quorum.leader().is_some_and(|leader| leader.node_id == self.config.quorum_id())
    }

    /// Whether this node is the only voter of the quorum.
    pub fn is_only_voter(&self) -> bool {
        let me = self.config.quorum_id();
        self.config.roles.controller && self.quorum.status().voters.iter().all(|voter| voter.node_id == me)
    }

    /// Whether this node is the only voter and the only broker.
    pub fn is_alone(&self) -> bool {
        self.is_only_voter() && self.quorum.image().brokers().iter().all(|other| other.id.0 == self.config.node_id)
    }

    /// Uses a dedicated connection: a failure to connect proves that the request had no effect, and other requests do not queue behind it.
    async fn send<R: ControllerApi>(
        &self,
        leader: &Leader,
        client: Option<&ClientIdentity>,
        request: &R,
        deadline: Instant,
    ) -> Result<Attempt<(R::Response, Offset)>, Refusal> {
        let opened = tokio::select! {
            opened = self.peers.open(&leader.address, self.expected(leader.node_id)) => opened.ok(),
            () = self.replaced(leader) => None,
            () = tokio::time::sleep_until(deadline) => None,
        };
        let Some(connection) = opened else {
            return Ok(Attempt::NoController);
        };
        // A controller that is not upgraded yet may know older versions only.
        let newest = connection.versions().newest_common(R::KEY);
        let version = newest.map_or(request.version(), |newest| newest.min(request.version()));
        let envelope = ForwardToControllerRequest {
            request_api_key: R::KEY.code(),
            request_api_version: version,
            body: controller_api::encode(request, version)?,
            principal: client.map_or(String::new(), |client| client.principal.as_str().to_owned()),
            client_id: client.map_or(String::new(), |client| client.client_id.clone()),
            client_address: client.map_or(String::new(), |client| client.address.clone()),
            client_groups: client.map_or(Vec::new(), |client| client.groups.to_vec()),
            client_retries_throttled: client.is_some_and(|client| client.retries_throttled),
            ..ForwardToControllerRequest::default()
        };
        let left = deadline.saturating_duration_since(Instant::now());
        let response = async { connection.start(&envelope, 0, left).await?.wait().await };
        let response = tokio::select! {
            response = response => response,
            // The old leader may be paused or partitioned.
            () = self.replaced(leader), if R::IS_IDEMPOTENT => return Ok(Attempt::Abandoned),
        };
        match response {
            Ok(response) => match ErrorCode::from_code(response.error_code) {
                ErrorCode::None => {
                    let decoded = controller_api::decode(version, response.body)?;
                    Ok(Attempt::Decided((decoded, Offset(response.metadata_offset))))
                }
                ErrorCode::NotController => Ok(Attempt::NoController),
                // Its metadata log has failed, so it will not be the controller for long.
                ErrorCode::KafkaStorageError if R::IS_IDEMPOTENT => Ok(Attempt::Abandoned),
                code => Err(Refusal::new(code, response.error_message.unwrap_or_default())),
            },
            Err(_) if Instant::now() >= deadline => Err(self.timed_out()),
            Err(_) if R::IS_IDEMPOTENT => Ok(Attempt::Abandoned),
            Err(error) => Err(Refusal::new(
                ErrorCode::RequestTimedOut,
                format!("The connection to the controller was lost, and the outcome of the request is unknown: {error}"),
            )),
        }
    }

    /// Waits for a leader change or the retry interval. Fails at the deadline.
    async fn back_off(&self, deadline: Instant) -> Result<(), Refusal> {
        let retry_at = Instant::now() + limits::CONTROLLER_RETRY;
        wait_for_change(&mut from_now(self.quorum.watch_leader()), retry_at.min(deadline)).await;
        if Instant::now() < deadline {
            return Ok(());
        }
        Err(Refusal::new(ErrorCode::RequestTimedOut, voters::why_no_controller(self)))
    }

    pub(super) fn timed_out(&self) -> Refusal {
        let mut message = "The metadata change timed out; it may still be applied.".to_owned();
        if let Some(missing) = voters::missing(self) {
            message = format!("{message} {missing}");
        }
        Refusal::new(ErrorCode::RequestTimedOut, message)
    }
}

/// The client's timeout, clamped because some clients send 0. It is 10% shorter, so that the error arrives before the client gives up.
pub fn request_timeout(timeout_ms: i32) -> Duration {
    let requested = Duration::from_millis(u64::try_from(timeout_ms).unwrap_or_default());
    (requested - requested / 10).clamp(limits::CONTROLLER_TIMEOUT_MIN, limits::CONTROLLER_TIMEOUT_MAX)
}

/// Returns when another node leads; never if the quorum ends before.
async fn leader_changed(mut leader: watch::Receiver<Option<Leader>>, asked: &Leader) {
    let another = |now: &Option<Leader>| now.as_ref().is_some_and(|now| now.node_id != asked.node_id);
    if leader.wait_for(another).await.is_err() {
        future::pending().await
    }
}

/// Marks the current value as seen, which a new receiver has not done.
fn from_now<T>(mut watched: watch::Receiver<T>) -> watch::Receiver<T> {
    watched.mark_unchanged();
    watched
}

/// Returns when the value has changed, or at `end`.
pub async fn wait_for_change<T>(watched: &mut watch::Receiver<T>, end: Instant) {
    if let Ok(Err(_)) = tokio::time::timeout_at(end, watched.changed()).await {
        // The quorum has shut down; the next attempt reports that.
        tokio::time::sleep_until(end).await;
    }
}

fn not_submitted(error: &SubmitError) -> ControllerError {
    let code = match error {
        SubmitError::NotController { .. } | SubmitError::ShutDown => ErrorCode::NotController,
        SubmitError::Unknown => ErrorCode::RequestTimedOut,
        SubmitError::TooLarge(_) => ErrorCode::PolicyViolation,
        SubmitError::Defect => ErrorCode::UnknownServerError,
        SubmitError::Failed(_) => ErrorCode::KafkaStorageError,
    };
    let refusal = Refusal::new(code, error.to_string());
    match error {
        SubmitError::NotController { .. } => ControllerError::NotActive(refusal),
        _ => ControllerError::Refused(refusal),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_node_backs_off_while_it_searches_for_a_controller() {
        let soon = || Instant::now() + limits::CONTROLLER_RETRY;
        let (sender, receiver) = watch::channel(0);
        sender.send_replace(1);
        let retry_at = soon();
        wait_for_change(&mut from_now(receiver.clone()), retry_at).await;
        assert!(Instant::now() >= retry_at, "the change was before");

        let mut watched = from_now(receiver.clone());
        sender.send_replace(2);
        let long = Instant::now() + limits::CONTROLLER_TIMEOUT_MAX;
        wait_for_change(&mut watched, long).await;
        assert!(Instant::now() < long);

        drop(sender);
        let retry_at = soon();
        wait_for_change(&mut from_now(receiver), retry_at).await;
        assert!(Instant::now() >= retry_at, "nobody tells of changes any more");
    }

    #[test]
    fn clients_get_a_response_before_their_timeout() {
        let (second, default_ms) = (Duration::from_secs(1), 30_000);
        assert_eq!(
            [request_timeout(default_ms), request_timeout(0), request_timeout(-1)],
            [27 * second, second, second]
        );
        assert!(request_timeout(i32::MAX) <= 60 * second && limits::CONTROLLER_TIMEOUT_DEFAULT < 30 * second);
    }

    #[tokio::test]
    async fn a_controller_that_does_not_respond_is_waited_for_until_there_is_another() {
        let leader = |node_id| Leader {
            node_id,
            address: String::new(),
        };
        let (sender, receiver) = watch::channel(Some(leader(1)));
        let asked = leader(1);
        let mut waiting = std::pin::pin!(leader_changed(receiver, &asked));
        for still in [Some(leader(1)), None] {
            sender.send_replace(still);
            assert!(tokio::time::timeout(limits::CONTROLLER_RETRY, &mut waiting).await.is_err());
        }
        sender.send_replace(Some(leader(2)));
        tokio::time::timeout(limits::CONTROLLER_TIMEOUT_MAX, &mut waiting).await.unwrap();
    }
}
