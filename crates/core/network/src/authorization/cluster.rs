//! Authorization of cluster-level requests: one permission covers the whole request.

use dohle_protocol::ErrorCode;
use dohle_protocol::acl::Operation::{Alter, ClusterAction, Describe, DescribeConfigs};
use dohle_protocol::messages::add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse};
use dohle_protocol::messages::allocate_producer_ids::{AllocateProducerIdsRequest, AllocateProducerIdsResponse};
use dohle_protocol::messages::alter_mirror::{AlterMirrorRequest, AlterMirrorResponse};
use dohle_protocol::messages::alter_partition::{AlterPartitionRequest, AlterPartitionResponse};
use dohle_protocol::messages::alter_partition_reassignments::{AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse};
use dohle_protocol::messages::alter_replica_log_dirs::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult, AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse,
};
use dohle_protocol::messages::balancer::{BalancerRequest, BalancerResponse};
use dohle_protocol::messages::broker_heartbeat::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};
use dohle_protocol::messages::broker_registration::{BrokerRegistrationRequest, BrokerRegistrationResponse};
use dohle_protocol::messages::describe_acls::{DescribeAclsRequest, DescribeAclsResponse};
use dohle_protocol::messages::describe_client_quotas::{DescribeClientQuotasRequest, DescribeClientQuotasResponse};
use dohle_protocol::messages::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};
use dohle_protocol::messages::describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use dohle_protocol::messages::describe_quorum::{DescribeQuorumRequest, DescribeQuorumResponse};
use dohle_protocol::messages::describe_user_scram_credentials::{
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
};
use dohle_protocol::messages::elect_leaders::{
    ElectLeadersRequest, ElectLeadersResponse, PartitionResult, ReplicaElectionResult, TopicPartitions,
};
use dohle_protocol::messages::forward_to_controller::{ForwardToControllerRequest, ForwardToControllerResponse};
use dohle_protocol::messages::list_config_resources::{ListConfigResourcesRequest, ListConfigResourcesResponse};
use dohle_protocol::messages::list_partition_reassignments::{ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse};
use dohle_protocol::messages::look_for_clients::{LookForClientsRequest, LookForClientsResponse};
use dohle_protocol::messages::look_up_transactions::{LookUpTransactionsRequest, LookUpTransactionsResponse};
use dohle_protocol::messages::mirror::{self, MirrorRequest, MirrorResponse};
use dohle_protocol::messages::peer_rpc::{PeerRpcRequest, PeerRpcResponse};
use dohle_protocol::messages::remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};
use dohle_protocol::messages::report_load::{ReportLoadRequest, ReportLoadResponse};
use dohle_protocol::messages::schema_log::{SchemaLogRequest, SchemaLogResponse};
use dohle_protocol::messages::unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse};
use dohle_protocol::messages::unregister_controller::{UnregisterControllerRequest, UnregisterControllerResponse};
use dohle_protocol::messages::update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use dohle_protocol::node_report::{NodeQuestion, attached};

use super::{AuthorizationOutcome, Authorize, ClientAuthorizer};

pub(super) const REFUSED: ErrorCode = ErrorCode::ClusterAuthorizationFailed;

/// Implements [`Authorize`] for requests that need one operation on the cluster. The braces name the error message field, if any.
macro_rules! needs_cluster_operation {
    ($($operation:ident: $request:ident => $response:ident { $($message:ident)? };)*) => {
        $(impl Authorize for $request {
            fn authorize(&mut self, authorizer: &ClientAuthorizer<'_>) -> AuthorizationOutcome<$response> {
                if authorizer.may_cluster($operation) {
                    return AuthorizationOutcome::Allowed;
                }
                AuthorizationOutcome::Refused($response {
                    error_code: REFUSED.code(),
                    $($message: Some(REFUSED.message().to_owned()),)?
                    ..$response::default()
                })
            }
        })*
    };
}

impl Authorize for DescribeLogDirsRequest {
    fn authorize(&mut self, authorizer: &ClientAuthorizer<'_>) -> AuthorizationOutcome<DescribeLogDirsResponse> {
        let is_allowed = match attached::<NodeQuestion>(&self.unknown_tagged_fields) {
            Ok(Some(node_request)) if !node_request.readiness_with.is_empty() || node_request.with_backlog => authorizer.is_node(),
            Ok(Some(node_request)) if !node_request.intact_batches_of.is_empty() => authorizer.is_node(),
            Ok(Some(node_request)) if node_request.local_starts_of.is_some() => authorizer.is_node(),
            Ok(Some(node_request)) if node_request.flush_step != 0 => authorizer.may_cluster(Alter),
            _ => authorizer.may_cluster(Describe),
        };
        if is_allowed {
            return AuthorizationOutcome::Allowed;
        }
        AuthorizationOutcome::Refused(DescribeLogDirsResponse {
            error_code: REFUSED.code(),
            ..DescribeLogDirsResponse::default()
        })
    }
}

impl Authorize for BalancerRequest {
    fn authorize(&mut self, authorizer: &ClientAuthorizer<'_>) -> AuthorizationOutcome<BalancerResponse> {
        if authorizer.may_cluster(if self.is_read_only() { Describe } else { Alter }) {
            return AuthorizationOutcome::Allowed;
        }
        AuthorizationOutcome::Refused(BalancerResponse {
            error_code: REFUSED.code(),
            ..BalancerResponse::default()
        })
    }
}

/// Brokers also send DescribeQuorum to collect diagnostics from controllers for a client. For that, a node's permission is enough.
impl Authorize for DescribeQuorumRequest {
    fn authorize(&mut self, authorizer: &ClientAuthorizer<'_>) -> AuthorizationOutcome<DescribeQuorumResponse> {
        let collects = matches!(attached::<NodeQuestion>(&self.unknown_tagged_fields), Ok(Some(_)));
        let is_node_report = collects && authorizer.is_node();
        if is_node_report || authorizer.may_cluster(Describe) {
            return AuthorizationOutcome::Allowed;
        }
        AuthorizationOutcome::Refused(DescribeQuorumResponse {
            error_code: REFUSED.code(),
            error_message: Some(REFUSED.message().to_owned()),
            ..DescribeQuorumResponse::default()
        })
    }
}

needs_cluster_operation! {
    Describe: DescribeAclsRequest => DescribeAclsResponse { error_message };
    Describe: DescribeUserScramCredentialsRequest => DescribeUserScramCredentialsResponse { error_message };
    Describe: ListPartitionReassignmentsRequest => ListPartitionReassignmentsResponse { error_message };
    DescribeConfigs: DescribeClientQuotasRequest => DescribeClientQuotasResponse { error_message };
    DescribeConfigs: ListConfigResourcesRequest => ListConfigResourcesResponse {};
    Alter: AddRaftVoterRequest => AddRaftVoterResponse { error_message };
    Alter: AlterPartitionReassignmentsRequest => AlterPartitionReassignmentsResponse { error_message };
    Alter: RemoveRaftVoterRequest => RemoveRaftVoterResponse { error_message };
    Alter: UnregisterBrokerRequest => UnregisterBrokerResponse { error_message };
    Alter: UnregisterControllerRequest => UnregisterControllerResponse { error_message };
    Alter: UpdateFeaturesRequest => UpdateFeaturesResponse { error_message };
    // Inter-node requests.
    ClusterAction: AllocateProducerIdsRequest => AllocateProducerIdsResponse {};
    ClusterAction: AlterMirrorRequest => AlterMirrorResponse {};
    ClusterAction: AlterPartitionRequest => AlterPartitionResponse {};
    ClusterAction: BrokerHeartbeatRequest => BrokerHeartbeatResponse {};
    ClusterAction: BrokerRegistrationRequest => BrokerRegistrationResponse {};
    ClusterAction: ForwardToControllerRequest => ForwardToControllerResponse { error_message };
    ClusterAction: PeerRpcRequest => PeerRpcResponse {};
    ClusterAction: ReportLoadRequest => ReportLoadResponse {};
}

/// A broker listener needs no permission. A controller listener needs Alter on the cluster (KIP-919).
impl Authorize for DescribeClusterRequest {
    fn authorize(&mut self, authorizer: &ClientAuthorizer<'_>) -> AuthorizationOutcome<DescribeClusterResponse> {
        if authorizer.is_controller_listener && !authorizer.may_cluster(Alter) {
            return AuthorizationOutcome::Refused(DescribeClusterResponse {
                error_code: REFUSED.code(),
                error_message: Some(REFUSED.message().to_owned()),
                ..DescribeClusterResponse::default()
            });
        }
        if !self.include_cluster_authorized_operations {
            return AuthorizationOutcome::Allowed;
        }
        AuthorizationOutcome::Partly(Box::new(|authorizer, response| {
            response.cluster_authorized_operations = authorizer.cluster_operations();
        }))
    }
}

/// The response has no error field. If denied, it lists all producers as connected, so that the coordinator aborts no transaction.
impl Authorize for LookForClientsRequest {
    fn authorize(&mut self, authorizer: &ClientAuthorizer<'_>) -> AuthorizationOutcome<LookForClientsResponse> {
        if authorizer.may_cluster(ClusterAction) {
            return AuthorizationOutcome::Allowed;
        }
        AuthorizationOutcome::Refused(LookForClientsResponse {
            are_connected: vec![true; self.clients.len()],
            ..LookForClientsResponse::default()
        })
    }
}

impl Authorize for LookUpTransactionsRequest {
    fn authorize(&mut self, authorizer: &ClientAuthorizer<'_>) -> AuthorizationOutcome<LookUpTransactionsResponse> {
        if authorizer.may_cluster(ClusterAction) {
            return AuthorizationOutcome::Allowed;
        }
        AuthorizationOutcome::Refused(LookUpTransactionsResponse {
            error_code: ErrorCode::ClusterAuthorizationFailed.code(),
            ..LookUpTransactionsResponse::default()
        })
    }
}

impl Authorize for MirrorRequest {
    fn authorize(&mut self, authorizer: &ClientAuthorizer<'_>) -> AuthorizationOutcome<MirrorResponse> {
        let operation = match self.operation {
            _ if self.is_local => ClusterAction,
            mirror::DESCRIBE => Describe,
            _ => Alter,
        };
        if authorizer.may_cluster(operation) {
            return AuthorizationOutcome::Allowed;
        }
        AuthorizationOutcome::Refused(MirrorResponse {
            error_code: REFUSED.code(),
            ..MirrorResponse::default()
        })
    }
}

impl Authorize for SchemaLogRequest {
    fn authorize(&mut self, authorizer: &ClientAuthorizer<'_>) -> AuthorizationOutcome<SchemaLogResponse> {
        if authorizer.may_cluster(ClusterAction) {
            return AuthorizationOutcome::Allowed;
        }
        AuthorizationOutcome::Refused(SchemaLogResponse {
            error_code: ErrorCode::ClusterAuthorizationFailed.code(),
            ..SchemaLogResponse::default()
        })
    }
}

/// Version 0 of the response has no top-level error, so a denial is reported for each partition.
impl Authorize for ElectLeadersRequest {
    fn authorize(&mut self, authorizer: &ClientAuthorizer<'_>) -> AuthorizationOutcome<ElectLeadersResponse> {
        if authorizer.may_cluster(Alter) {
            return AuthorizationOutcome::Allowed;
        }
        if authorizer.api_version > 0 {
            return AuthorizationOutcome::Refused(ElectLeadersResponse {
                error_code: REFUSED.code(),
                ..ElectLeadersResponse::default()
            });
        }
        let result = |partition_id: &i32| PartitionResult {
            partition_id: *partition_id,
            error_code: REFUSED.code(),
            error_message: Some(REFUSED.message().to_owned()),
            ..PartitionResult::default()
        };
        let of_topic = |topic: TopicPartitions| ReplicaElectionResult {
            partition_result: topic.partitions.iter().map(result).collect(),
            topic: topic.topic,
            ..ReplicaElectionResult::default()
        };
        let topics = self.topic_partitions.take().unwrap_or_default().into_iter();
        AuthorizationOutcome::Refused(ElectLeadersResponse {
            replica_election_results: topics.map(of_topic).collect(),
            ..ElectLeadersResponse::default()
        })
    }
}

impl Authorize for AlterReplicaLogDirsRequest {
    fn authorize(&mut self, authorizer: &ClientAuthorizer<'_>) -> AuthorizationOutcome<AlterReplicaLogDirsResponse> {
        if authorizer.may_cluster(Alter) {
            return AuthorizationOutcome::Allowed;
        }
        let result = |partition_index: &i32| AlterReplicaLogDirPartitionResult {
            partition_index: *partition_index,
            error_code: REFUSED.code(),
            ..AlterReplicaLogDirPartitionResult::default()
        };
        let topics = self.dirs.drain(..).flat_map(|dir| dir.topics);
        let results = topics.map(|topic| AlterReplicaLogDirTopicResult {
            partitions: topic.partitions.iter().map(result).collect(),
            topic_name: topic.name,
            ..AlterReplicaLogDirTopicResult::default()
        });
        AuthorizationOutcome::Refused(AlterReplicaLogDirsResponse {
            results: results.collect(),
            ..AlterReplicaLogDirsResponse::default()
        })
    }
}
