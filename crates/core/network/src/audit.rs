//! Describes requests and connections for the audit log.
//!
//! Every served request implements [`Audited`], so an API cannot be added without deciding what is recorded. Dispatch records the changes
//! on the node that receives the request, which knows the client and sees denials too.

mod authentication;
mod cluster;
mod configs;
pub mod groups;
mod results;
mod security;
mod topics;

use std::sync::Arc;

use dohle_audit::{AuditLog, Change, Interface, Outcome, Pending, Source};
use dohle_metadata::image::ClusterImage;
use dohle_protocol::{Request, messages};

use crate::limits::AUDITED_DENIED_CHANGES_MAX;
use crate::request_context::{ClientIdentity, RequestContext};

pub use authentication::on_reauthentication;
pub(crate) use authentication::{on_authenticated, on_authentication_failure};
pub use configs::is_public_setting;
pub use results::Results;

/// What a request alone does not show.
pub struct AuditContext {
    pub image: Arc<ClusterImage>,
    /// Whether the sender is a node of this cluster.
    pub is_node: bool,
}

pub trait Audited: Request {
    /// False for an API that dispatch never records. Its requests do not pay for the audit log.
    const IS_AUDITED: bool = true;

    /// False for a request that only validates or describes.
    fn is_change(&self, _context: &AuditContext) -> bool {
        true
    }

    /// The requested changes, without secrets.
    fn changes(&self, context: &AuditContext) -> impl Iterator<Item = Change>;

    fn report(response: &Self::Response, results: &mut Results);
}

/// The changes of a request that is being handled. If it is dropped without a response, their outcome is recorded as unknown.
pub struct RequestAudit(Box<Pending>);

impl RequestAudit {
    /// The first changes of a request that has yet to be authorized. Denial records cover the others.
    pub fn requested<R: Audited>(request: &R, context: &AuditContext) -> Vec<Change> {
        request.changes(context).take(AUDITED_DENIED_CHANGES_MAX).collect()
    }

    /// Records the `requested` changes as denied, except those that are still `allowed`.
    pub fn begin(
        log: &Arc<AuditLog>,
        ctx: &RequestContext,
        mut requested: Vec<Change>,
        allowed: impl Iterator<Item = Change>,
    ) -> RequestAudit {
        let allowed = Pending::new(log, source(ctx), ctx.api.name(), allowed);
        requested.retain(|change| !allowed.changes.contains(change));
        requested.iter_mut().for_each(|change| change.outcome = Outcome::Denied);
        drop(Pending::new(log, source(ctx), ctx.api.name(), requested));
        RequestAudit(Box::new(allowed))
    }

    /// For a request that this node makes because of a client's, as in automatic topic creation.
    pub fn on_behalf_of<R: Audited>(
        log: &Arc<AuditLog>,
        client: &ClientIdentity,
        operation: &str,
        request: &R,
        image: Arc<ClusterImage>,
    ) -> Self {
        let source = Source {
            interface: Interface::Kafka,
            principal: client.principal.as_str(),
            address: client.ip(),
            client_id: &client.client_id,
        };
        let context = AuditContext { image, is_node: false };
        let mut pending = Pending::new(log, source, operation, request.changes(&context));
        // Clients repeat these requests while they time out.
        pending.counts_unknown = true;
        RequestAudit(Box::new(pending))
    }

    pub fn finish<R: Audited>(mut self, response: &R::Response) {
        let mut results = Results::default();
        R::report(response, &mut results);
        results.apply(&mut self.0.changes);
    }
}

/// Those of a request's `changes` that were made, wholly or in part.
pub fn made_changes<R: Audited>(mut changes: Vec<Change>, response: &R::Response) -> Vec<Change> {
    let mut results = Results::default();
    R::report(response, &mut results);
    results.apply(&mut changes);
    changes.retain(|change| matches!(change.outcome, Outcome::Success | Outcome::Partial));
    changes
}

pub(crate) fn source(ctx: &RequestContext) -> Source<'_> {
    Source {
        interface: Interface::Kafka,
        principal: ctx.connection.principal.as_str(),
        address: ctx.connection.peer_addr.ip(),
        client_id: ctx.client_id.as_deref().unwrap_or_default(),
    }
}

macro_rules! not_audited {
    ($($api:ident($request:ident),)*) => {
        $(impl Audited for messages::$api::$request {
            const IS_AUDITED: bool = false;

            fn changes(&self, _context: &AuditContext) -> impl Iterator<Item = Change> {
                std::iter::empty()
            }

            fn report(_response: &Self::Response, _results: &mut Results) {}
        })*
    };
}

not_audited! {
    // These change nothing.
    api_versions(ApiVersionsRequest),
    consumer_group_describe(ConsumerGroupDescribeRequest),
    describe_acls(DescribeAclsRequest),
    describe_client_quotas(DescribeClientQuotasRequest),
    describe_cluster(DescribeClusterRequest),
    describe_configs(DescribeConfigsRequest),
    describe_delegation_token(DescribeDelegationTokenRequest),
    describe_groups(DescribeGroupsRequest),
    describe_log_dirs(DescribeLogDirsRequest),
    describe_producers(DescribeProducersRequest),
    describe_quorum(DescribeQuorumRequest),
    describe_share_group_offsets(DescribeShareGroupOffsetsRequest),
    describe_topic_partitions(DescribeTopicPartitionsRequest),
    describe_transactions(DescribeTransactionsRequest),
    describe_user_scram_credentials(DescribeUserScramCredentialsRequest),
    list_config_resources(ListConfigResourcesRequest),
    list_groups(ListGroupsRequest),
    list_offsets(ListOffsetsRequest),
    list_partition_reassignments(ListPartitionReassignmentsRequest),
    list_transactions(ListTransactionsRequest),
    offset_fetch(OffsetFetchRequest),
    offset_for_leader_epoch(OffsetForLeaderEpochRequest),
    share_group_describe(ShareGroupDescribeRequest),
    streams_group_describe(StreamsGroupDescribeRequest),
    // The ordinary work of producers and consumers.
    add_offsets_to_txn(AddOffsetsToTxnRequest),
    add_partitions_to_txn(AddPartitionsToTxnRequest),
    consumer_group_heartbeat(ConsumerGroupHeartbeatRequest),
    end_txn(EndTxnRequest),
    fetch(FetchRequest),
    find_coordinator(FindCoordinatorRequest),
    get_telemetry_subscriptions(GetTelemetrySubscriptionsRequest),
    heartbeat(HeartbeatRequest),
    join_group(JoinGroupRequest),
    produce(ProduceRequest),
    push_telemetry(PushTelemetryRequest),
    sasl_authenticate(SaslAuthenticateRequest),
    sasl_handshake(SaslHandshakeRequest),
    share_acknowledge(ShareAcknowledgeRequest),
    share_fetch(ShareFetchRequest),
    share_group_heartbeat(ShareGroupHeartbeatRequest),
    streams_group_topology_description_update(StreamsGroupTopologyDescriptionUpdateRequest),
    sync_group(SyncGroupRequest),
    txn_offset_commit(TxnOffsetCommitRequest),
    // Only the handler can distinguish an administrative use of these, and records it.
    init_producer_id(InitProducerIdRequest),
    leave_group(LeaveGroupRequest),
    metadata(MetadataRequest),
    offset_commit(OffsetCommitRequest),
    streams_group_heartbeat(StreamsGroupHeartbeatRequest),
    // The ordinary work of nodes.
    allocate_producer_ids(AllocateProducerIdsRequest),
    alter_partition(AlterPartitionRequest),
    broker_heartbeat(BrokerHeartbeatRequest),
    broker_registration(BrokerRegistrationRequest),
    delete_share_group_state(DeleteShareGroupStateRequest),
    initialize_share_group_state(InitializeShareGroupStateRequest),
    look_for_clients(LookForClientsRequest),
    look_up_transactions(LookUpTransactionsRequest),
    peer_rpc(PeerRpcRequest),
    read_share_group_state(ReadShareGroupStateRequest),
    read_share_group_state_summary(ReadShareGroupStateSummaryRequest),
    report_load(ReportLoadRequest),
    write_share_group_state(WriteShareGroupStateRequest),
}
