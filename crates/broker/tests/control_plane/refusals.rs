//! One request of each kind, and the error that a client without rights gets for it.

use std::collections::BTreeSet;

use dohle_protocol::messages::add_offsets_to_txn::AddOffsetsToTxnRequest;
use dohle_protocol::messages::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use dohle_protocol::messages::add_raft_voter::AddRaftVoterRequest;
use dohle_protocol::messages::alter_client_quotas::{AlterClientQuotasRequest, QuotaAlteration};
use dohle_protocol::messages::alter_configs::{self, AlterConfigsRequest};
use dohle_protocol::messages::alter_partition_reassignments::AlterPartitionReassignmentsRequest;
use dohle_protocol::messages::alter_replica_log_dirs::{AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest};
use dohle_protocol::messages::alter_user_scram_credentials::{AlterUserScramCredentialsRequest, ScramCredentialDeletion};
use dohle_protocol::messages::create_acls::{AclCreation, CreateAclsRequest};
use dohle_protocol::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use dohle_protocol::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use dohle_protocol::messages::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use dohle_protocol::messages::delete_groups::DeleteGroupsRequest;
use dohle_protocol::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use dohle_protocol::messages::delete_topics::DeleteTopicsRequest;
use dohle_protocol::messages::describe_acls::DescribeAclsRequest;
use dohle_protocol::messages::describe_client_quotas::DescribeClientQuotasRequest;
use dohle_protocol::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use dohle_protocol::messages::describe_groups::DescribeGroupsRequest;
use dohle_protocol::messages::describe_log_dirs::DescribeLogDirsRequest;
use dohle_protocol::messages::describe_producers::{self, DescribeProducersRequest};
use dohle_protocol::messages::describe_quorum::DescribeQuorumRequest;
use dohle_protocol::messages::describe_topic_partitions::{self, DescribeTopicPartitionsRequest};
use dohle_protocol::messages::describe_transactions::DescribeTransactionsRequest;
use dohle_protocol::messages::describe_user_scram_credentials::DescribeUserScramCredentialsRequest;
use dohle_protocol::messages::elect_leaders::ElectLeadersRequest;
use dohle_protocol::messages::end_txn::EndTxnRequest;
use dohle_protocol::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use dohle_protocol::messages::find_coordinator::FindCoordinatorRequest;
use dohle_protocol::messages::heartbeat::HeartbeatRequest;
use dohle_protocol::messages::incremental_alter_configs::{self, IncrementalAlterConfigsRequest};
use dohle_protocol::messages::init_producer_id::InitProducerIdRequest;
use dohle_protocol::messages::join_group::JoinGroupRequest;
use dohle_protocol::messages::leave_group::LeaveGroupRequest;
use dohle_protocol::messages::list_config_resources::ListConfigResourcesRequest;
use dohle_protocol::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use dohle_protocol::messages::list_partition_reassignments::ListPartitionReassignmentsRequest;
use dohle_protocol::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use dohle_protocol::messages::offset_commit::{OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use dohle_protocol::messages::offset_delete::OffsetDeleteRequest;
use dohle_protocol::messages::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup};
use dohle_protocol::messages::offset_for_leader_epoch::{OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic};
use dohle_protocol::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use dohle_protocol::messages::remove_raft_voter::RemoveRaftVoterRequest;
use dohle_protocol::messages::sync_group::SyncGroupRequest;
use dohle_protocol::messages::txn_offset_commit::{TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic};
use dohle_protocol::messages::unregister_broker::UnregisterBrokerRequest;
use dohle_protocol::messages::update_features::UpdateFeaturesRequest;
use dohle_protocol::messages::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest};
use dohle_protocol::{ApiKey, ErrorCode, Request};

use crate::node::Client;

const TOPIC: ErrorCode = ErrorCode::TopicAuthorizationFailed;
const GROUP: ErrorCode = ErrorCode::GroupAuthorizationFailed;
const CLUSTER: ErrorCode = ErrorCode::ClusterAuthorizationFailed;
const TRANSACTIONAL_ID: ErrorCode = ErrorCode::TransactionalIdAuthorizationFailed;

fn key<R: Request>(_: &R) -> ApiKey {
    R::KEY
}

fn newest<R: Request>(_: &R) -> i16 {
    *R::KEY.valid_versions().end()
}

/// Each request with the error in its response, and the newest version in which topics have names.
macro_rules! refused {
    ($client:ident; $($request:ident { $($field:ident: $value:expr),* } in $version:expr => |$response:ident| $code:expr, $error:expr;)*) => {{
        let mut tried = BTreeSet::new();
        $({
            let request = $request { $($field: $value,)* ..$request::default() };
            let version = newest(&request).min($version);
            let $response = $client.call(version, &request).await;
            assert_eq!(ErrorCode::from_code($code), $error, "{}", key(&request));
            tried.insert(key(&request));
        })*
        tried
    }};
}

/// All that is about topic `t`, group `g` and transactional id `x`.
pub(crate) async fn ask_for_everything(client: &mut Client) -> BTreeSet<ApiKey> {
    let mut tried = about_records(client).await;
    tried.extend(about_topics(client).await);
    tried.extend(about_groups(client).await);
    tried.extend(about_transactions(client).await);
    tried.extend(about_the_cluster(client).await);
    tried
}

fn t() -> String {
    "t".to_owned()
}

async fn about_records(client: &mut Client) -> BTreeSet<ApiKey> {
    let written = TopicProduceData {
        name: t(),
        partition_data: vec![PartitionProduceData::default()],
        ..TopicProduceData::default()
    };
    let read = FetchTopic {
        topic: t(),
        partitions: vec![FetchPartition::default()],
        ..FetchTopic::default()
    };
    let listed = ListOffsetsTopic {
        name: t(),
        partitions: vec![ListOffsetsPartition::default()],
        ..ListOffsetsTopic::default()
    };
    let epoch = OffsetForLeaderTopic {
        topic: t(),
        partitions: vec![OffsetForLeaderPartition::default()],
        ..OffsetForLeaderTopic::default()
    };
    let deleted = DeleteRecordsTopic {
        name: t(),
        partitions: vec![DeleteRecordsPartition::default()],
        ..DeleteRecordsTopic::default()
    };
    let described = describe_producers::TopicRequest {
        name: t(),
        partition_indexes: vec![0],
        ..describe_producers::TopicRequest::default()
    };
    refused! { client;
        ProduceRequest { acks: 1, topic_data: vec![written] } in 12 => |it| it.responses[0].partition_responses[0].error_code, TOPIC;
        FetchRequest { topics: vec![read] } in 12 => |it| it.responses[0].partitions[0].error_code, TOPIC;
        ListOffsetsRequest { topics: vec![listed] } in 99 => |it| it.topics[0].partitions[0].error_code, TOPIC;
        OffsetForLeaderEpochRequest { topics: vec![epoch] } in 99 => |it| it.topics[0].partitions[0].error_code, TOPIC;
        DeleteRecordsRequest { topics: vec![deleted] } in 99 => |it| it.topics[0].partitions[0].error_code, TOPIC;
        DescribeProducersRequest { topics: vec![described] } in 99 => |it| it.topics[0].partitions[0].error_code, TOPIC;
    }
}

async fn about_topics(client: &mut Client) -> BTreeSet<ApiKey> {
    let known = MetadataRequestTopic {
        name: Some(t()),
        ..MetadataRequestTopic::default()
    };
    let paged = describe_topic_partitions::TopicRequest {
        name: t(),
        ..describe_topic_partitions::TopicRequest::default()
    };
    let new = CreatableTopic {
        name: "new".to_owned(),
        num_partitions: 1,
        replication_factor: 1,
        ..CreatableTopic::default()
    };
    let grown = CreatePartitionsTopic {
        name: t(),
        count: 5,
        ..CreatePartitionsTopic::default()
    };
    let described = DescribeConfigsResource {
        resource_type: 2,
        resource_name: t(),
        ..DescribeConfigsResource::default()
    };
    let replaced = alter_configs::AlterConfigsResource {
        resource_type: 2,
        resource_name: t(),
        ..alter_configs::AlterConfigsResource::default()
    };
    let altered = incremental_alter_configs::AlterConfigsResource {
        resource_type: 4,
        ..incremental_alter_configs::AlterConfigsResource::default()
    };
    refused! { client;
        MetadataRequest { topics: Some(vec![known]) } in 99 => |it| it.topics[0].error_code, TOPIC;
        DescribeTopicPartitionsRequest { topics: vec![paged] } in 99 => |it| it.topics[0].error_code, TOPIC;
        CreateTopicsRequest { topics: vec![new] } in 99 => |it| it.topics[0].error_code, TOPIC;
        DeleteTopicsRequest { topic_names: vec![t()] } in 5 => |it| it.responses[0].error_code, TOPIC;
        CreatePartitionsRequest { topics: vec![grown] } in 99 => |it| it.results[0].error_code, TOPIC;
        DescribeConfigsRequest { resources: vec![described] } in 99 => |it| it.results[0].error_code, TOPIC;
        AlterConfigsRequest { resources: vec![replaced] } in 99 => |it| it.responses[0].error_code, TOPIC;
        IncrementalAlterConfigsRequest { resources: vec![altered] } in 99 => |it| it.responses[0].error_code, CLUSTER;
    }
}

async fn about_groups(client: &mut Client) -> BTreeSet<ApiKey> {
    let g = || "g".to_owned();
    let committed = OffsetCommitRequestTopic {
        name: t(),
        partitions: vec![OffsetCommitRequestPartition::default()],
        ..OffsetCommitRequestTopic::default()
    };
    let fetched = OffsetFetchRequestGroup {
        group_id: g(),
        ..OffsetFetchRequestGroup::default()
    };
    refused! { client;
        FindCoordinatorRequest { coordinator_keys: vec![g()] } in 99 => |it| it.coordinators[0].error_code, GROUP;
        JoinGroupRequest { group_id: g() } in 99 => |it| it.error_code, GROUP;
        SyncGroupRequest { group_id: g() } in 99 => |it| it.error_code, GROUP;
        HeartbeatRequest { group_id: g() } in 99 => |it| it.error_code, GROUP;
        LeaveGroupRequest { group_id: g() } in 99 => |it| it.error_code, GROUP;
        OffsetCommitRequest { group_id: g(), topics: vec![committed] } in 9 => |it| it.topics[0].partitions[0].error_code, GROUP;
        OffsetFetchRequest { groups: vec![fetched] } in 99 => |it| it.groups[0].error_code, GROUP;
        OffsetDeleteRequest { group_id: g() } in 99 => |it| it.error_code, GROUP;
        DescribeGroupsRequest { groups: vec![g()] } in 99 => |it| it.groups[0].error_code, GROUP;
        DeleteGroupsRequest { groups_names: vec![g()] } in 99 => |it| it.results[0].error_code, GROUP;
    }
}

async fn about_transactions(client: &mut Client) -> BTreeSet<ApiKey> {
    let x = || "x".to_owned();
    let added = AddPartitionsToTxnTopic {
        name: t(),
        partitions: vec![0],
        ..AddPartitionsToTxnTopic::default()
    };
    let committed = TxnOffsetCommitRequestTopic {
        name: t(),
        partitions: vec![TxnOffsetCommitRequestPartition::default()],
        ..TxnOffsetCommitRequestTopic::default()
    };
    let marker = WritableTxnMarker {
        topics: vec![WritableTxnMarkerTopic {
            name: t(),
            partition_indexes: vec![0],
            ..WritableTxnMarkerTopic::default()
        }],
        ..WritableTxnMarker::default()
    };
    refused! { client;
        InitProducerIdRequest { transactional_id: Some(x()) } in 99 => |it| it.error_code, TRANSACTIONAL_ID;
        AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: x(), v3_and_below_topics: vec![added]
        } in 3 => |it| it.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code, TRANSACTIONAL_ID;
        AddPartitionsToTxnRequest {} in 99 => |it| it.error_code, CLUSTER;
        AddOffsetsToTxnRequest { transactional_id: x() } in 99 => |it| it.error_code, TRANSACTIONAL_ID;
        TxnOffsetCommitRequest { transactional_id: x(), topics: vec![committed] } in 5 => |it| it.topics[0].partitions[0].error_code, TRANSACTIONAL_ID;
        EndTxnRequest { transactional_id: x() } in 99 => |it| it.error_code, TRANSACTIONAL_ID;
        DescribeTransactionsRequest { transactional_ids: vec![x()] } in 99 => |it| it.transaction_states[0].error_code, TRANSACTIONAL_ID;
        WriteTxnMarkersRequest { markers: vec![marker] } in 99 => |it| it.markers[0].topics[0].partitions[0].error_code, CLUSTER;
    }
}

async fn about_the_cluster(client: &mut Client) -> BTreeSet<ApiKey> {
    let dir = AlterReplicaLogDir {
        topics: vec![AlterReplicaLogDirTopic {
            name: t(),
            partitions: vec![0],
            ..AlterReplicaLogDirTopic::default()
        }],
        ..AlterReplicaLogDir::default()
    };
    let deletion = ScramCredentialDeletion {
        name: "alice".to_owned(),
        mechanism: 1,
        ..ScramCredentialDeletion::default()
    };
    refused! { client;
        AddRaftVoterRequest {} in 99 => |it| it.error_code, CLUSTER;
        RemoveRaftVoterRequest {} in 99 => |it| it.error_code, CLUSTER;
        AlterPartitionReassignmentsRequest {} in 99 => |it| it.error_code, CLUSTER;
        ListPartitionReassignmentsRequest {} in 99 => |it| it.error_code, CLUSTER;
        AlterReplicaLogDirsRequest { dirs: vec![dir] } in 99 => |it| it.results[0].partitions[0].error_code, CLUSTER;
        DescribeLogDirsRequest {} in 99 => |it| it.error_code, CLUSTER;
        DescribeQuorumRequest {} in 99 => |it| it.error_code, CLUSTER;
        ElectLeadersRequest {} in 99 => |it| it.error_code, CLUSTER;
        ListConfigResourcesRequest {} in 99 => |it| it.error_code, CLUSTER;
        UnregisterBrokerRequest { broker_id: 1 } in 99 => |it| it.error_code, CLUSTER;
        UpdateFeaturesRequest {} in 99 => |it| it.error_code, CLUSTER;
        DescribeClientQuotasRequest {} in 99 => |it| it.error_code, CLUSTER;
        AlterClientQuotasRequest { entries: vec![QuotaAlteration::default()] } in 99 => |it| it.entries[0].error_code, CLUSTER;
        DescribeAclsRequest {} in 99 => |it| it.error_code, CLUSTER;
        CreateAclsRequest { creations: vec![AclCreation::default()] } in 99 => |it| it.results[0].error_code, CLUSTER;
        DeleteAclsRequest { filters: vec![DeleteAclsFilter::default()] } in 99 => |it| it.filter_results[0].error_code, CLUSTER;
        DescribeUserScramCredentialsRequest {} in 99 => |it| it.error_code, CLUSTER;
        AlterUserScramCredentialsRequest { deletions: vec![deletion] } in 99 => |it| it.results[0].error_code, CLUSTER;
    }
}
