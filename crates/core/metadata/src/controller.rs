//! The controller: turns a request into metadata records, and into the response that is sent once they are committed.
//!
//! `decide` works on the image that results from all earlier records. Requests are Kafka protocol messages, so that any node can forward
//! them. [`brokers`] and [`producer_ids`] handle the requests of brokers, and [`periodic_tasks`] schedules the controller's own.

pub mod acls;
mod alter_partition;
pub mod balancer;
pub mod broker_files;
pub mod brokers;
mod configs;
pub mod delegation_tokens;
mod draft;
mod elections;
mod features;
pub mod handover;
pub mod internal_topics;
mod leadership;
pub mod log_starts;
mod mirrors;
mod observations;
mod partition_change;
mod partitions;
mod pending_removals;
pub mod periodic_tasks;
mod placement;
mod policy;
pub mod producer_ids;
mod protected_retention;
mod quotas;
mod random;
pub mod reassignments;
mod redundant_brokers;
mod refusal;
mod replica_limit;
pub mod replica_reports;
pub mod schemas_topic;
mod scram;
mod state;
pub mod tiers;
mod topics;
mod unclean_recovery;

use std::collections::BTreeMap;

use dohle_protocol::id::BrokerId;
use dohle_protocol::messages::allocate_producer_ids::AllocateProducerIdsRequest;
use dohle_protocol::messages::alter_client_quotas::{AlterClientQuotasRequest, AlterClientQuotasResponse};
use dohle_protocol::messages::alter_configs::{AlterConfigsRequest, AlterConfigsResponse};
use dohle_protocol::messages::alter_mirror::{AlterMirrorRequest, AlterMirrorResponse};
use dohle_protocol::messages::alter_partition::{AlterPartitionRequest, AlterPartitionResponse};
use dohle_protocol::messages::alter_partition_reassignments::{AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse};
use dohle_protocol::messages::alter_user_scram_credentials::AlterUserScramCredentialsResponse;
use dohle_protocol::messages::balancer::BalancerRequest;
use dohle_protocol::messages::broker_heartbeat::BrokerHeartbeatRequest;
use dohle_protocol::messages::broker_registration::BrokerRegistrationRequest;
use dohle_protocol::messages::create_acls::{CreateAclsRequest, CreateAclsResponse};
use dohle_protocol::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsResponse};
use dohle_protocol::messages::create_topics::{CreateTopicsRequest, CreateTopicsResponse};
use dohle_protocol::messages::delete_acls::{DeleteAclsRequest, DeleteAclsResponse};
use dohle_protocol::messages::delete_topics::{DeleteTopicsRequest, DeleteTopicsResponse};
use dohle_protocol::messages::elect_leaders::{ElectLeadersRequest, ElectLeadersResponse};
use dohle_protocol::messages::incremental_alter_configs::{IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};
use dohle_protocol::messages::list_partition_reassignments::{ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse};
use dohle_protocol::messages::unregister_broker::UnregisterBrokerRequest;
use dohle_protocol::messages::update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse};

use crate::config::broker::BrokerView;
use crate::config::key::ConfigKey;
use crate::image::ClusterImage;
use crate::limits::BROKER_SESSION_TIMEOUT_MS;
use crate::record::{ClusterRecord, DelegationTokenRecord, FeatureLevelRecord, MetadataRecord, ScramCredentialRecord};
pub use acls::check_acl;
use brokers::BrokerState;
use delegation_tokens::TokenRequest;
use draft::Draft;
pub use features::{Feature, features, supported_broker_features};
use producer_ids::ProducerIdBlock;
use random::Random;
pub use refusal::Refusal;
pub use scram::ScramChanges;
pub use state::ControllerState;
pub use unclean_recovery::awaited_replicas;

/// The feature whose level says which metadata records the cluster may hold.
pub const METADATA_FEATURE: &str = "dohle.metadata";
/// The highest level that this release supports. A cluster gets it once all its nodes support it.
pub const METADATA_LEVEL: i16 = 8;
/// The lowest level at which this release runs, which is the highest of the previous release. The controller raises a lower one at once.
pub const METADATA_LEVEL_MIN: i16 = 7;
/// The level from which leaders release the ELR, and logs have durable marks.
pub(crate) const ELR_RELEASE_LEVEL: i16 = 8;
/// The level from which `min.insync.replicas` defaults to 2 for new topics with three or more replicas.
pub(crate) const DEFAULT_MIN_ISR_LEVEL: i16 = 8;

/// Kafka's feature that selects the transaction protocol. From level 2 on, each transaction has its own producer epoch (KIP-890).
pub const TRANSACTION_FEATURE: &str = "transaction.version";
const TRANSACTION_LEVEL: i16 = 2;

/// Kafka's feature whose level 1 enables consumer groups (KIP-848).
pub const GROUP_FEATURE: &str = "group.version";

/// Kafka's feature whose level 1 enables share groups (KIP-932).
pub const SHARE_FEATURE: &str = "share.version";

/// The level of [`SHARE_FEATURE`] that adds dead letters (KIP-1191).
pub const DEAD_LETTER_LEVEL: i16 = 2;

/// Kafka's feature whose level 1 enables Streams groups (KIP-1071).
pub const STREAMS_FEATURE: &str = "streams.version";

/// The controller's logic, which turns requests into metadata records, with the configuration of the node on which it runs.
#[derive(Debug, Clone)]
pub struct Controller {
    pub node_id: BrokerId,
    /// This node's static configuration. It provides the defaults of new topics, unless a dynamic broker setting overrides them.
    pub file: BTreeMap<String, String>,
    /// The broker configuration keys other than the topic defaults.
    pub broker_keys: Vec<ConfigKey>,
    /// A broker without a heartbeat for this long is fenced.
    pub session_timeout_ms: i64,
    /// The SCRAM credentials that a new cluster is bootstrapped with (KIP-900).
    pub initial_users: Vec<ScramCredentialRecord>,
    /// The features that a new cluster starts with at a lower level than the latest.
    pub initial_features: BTreeMap<String, i16>,
    /// Whether CreateAcls refuses a Deny ACL that can never match a client. Kafka would store such an ACL.
    pub refuses_unenforced_deny: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub enum ControllerRequest {
    /// Writes the cluster id and the initial features, unless the cluster already has an id.
    Bootstrap {
        cluster_id: String,
    },
    CreateTopics(CreateTopicsRequest),
    DeleteTopics(DeleteTopicsRequest),
    CreatePartitions(CreatePartitionsRequest),
    AlterConfigs(AlterConfigsRequest),
    IncrementalAlterConfigs(IncrementalAlterConfigsRequest),
    RegisterBroker(BrokerRegistrationRequest),
    BrokerHeartbeat(BrokerHeartbeatRequest),
    UnregisterBroker(UnregisterBrokerRequest),
    /// Fences a broker whose process has exited: its connection broke, and its listener refuses a new one.
    FenceBroker {
        broker_id: BrokerId,
        broker_epoch: i64,
    },
    /// Reports that a broker's heartbeat connection has closed. The process may still be running.
    BrokerDisconnected {
        broker_id: BrokerId,
        broker_epoch: i64,
    },
    /// Asks whether [`ControllerRequest::FenceExpiredBrokers`] would fence a broker. Also continues unclean recoveries.
    CheckSessions,
    /// Fences brokers whose session has expired, up to the record limit of one metadata change. The next change fences the rest.
    FenceExpiredBrokers,
    /// Fences the broker on the previous active controller's node, which was silent before the failover, unless it has sent a heartbeat.
    FenceFormerController {
        broker_id: BrokerId,
    },
    AlterPartition(AlterPartitionRequest),
    ElectLeaders(ElectLeadersRequest),
    /// Elects preferred leaders. Submitted every `leader.imbalance.check.interval.seconds`.
    BalanceLeaders,
    BalancerRound(balancer::Round),
    InstructBalancer(BalancerRequest),
    AlterPartitionReassignments(AlterPartitionReassignmentsRequest),
    ListPartitionReassignments(ListPartitionReassignmentsRequest),
    UpdateFeatures(UpdateFeaturesRequest),
    AllocateProducerIds(AllocateProducerIdsRequest),
    AlterScramCredentials(ScramChanges),
    CreateAcls(CreateAclsRequest),
    DeleteAcls(DeleteAclsRequest),
    AlterClientQuotas(AlterClientQuotasRequest),
    AlterMirror(Box<AlterMirrorRequest>),
    DelegationToken(TokenRequest),
    /// Submitted every `delegation.token.expiry.check.interval.ms`, with the wall-clock time.
    RemoveExpiredTokens {
        now_ms: i64,
    },
}

/// The response to the [`ControllerRequest`] of the same name.
#[derive(Debug, Clone, PartialEq)]
pub enum ControllerReply {
    Bootstrap { cluster_id: String },
    CreateTopics(CreateTopicsResponse),
    DeleteTopics(DeleteTopicsResponse),
    CreatePartitions(CreatePartitionsResponse),
    AlterConfigs(AlterConfigsResponse),
    IncrementalAlterConfigs(IncrementalAlterConfigsResponse),
    RegisterBroker(Result<i64, Refusal>),
    BrokerHeartbeat(Result<BrokerState, Refusal>),
    UnregisterBroker(Result<(), Refusal>),
    FenceBroker(Result<(), Refusal>),
    BrokerDisconnected(Result<(), Refusal>),
    CheckSessions { has_expired: bool },
    FenceExpiredBrokers,
    FenceFormerController,
    AlterPartition(AlterPartitionResponse),
    ElectLeaders(ElectLeadersResponse),
    BalanceLeaders { moved: usize },
    BalancerRound(Vec<balancer::Step>),
    InstructBalancer(Result<(), Refusal>),
    AlterPartitionReassignments(AlterPartitionReassignmentsResponse),
    ListPartitionReassignments(ListPartitionReassignmentsResponse),
    UpdateFeatures(UpdateFeaturesResponse),
    AllocateProducerIds(Result<ProducerIdBlock, Refusal>),
    AlterScramCredentials(AlterUserScramCredentialsResponse),
    CreateAcls(CreateAclsResponse),
    DeleteAcls(DeleteAclsResponse),
    AlterClientQuotas(AlterClientQuotasResponse),
    AlterMirror(Result<AlterMirrorResponse, Refusal>),
    DelegationToken(Result<DelegationTokenRecord, Refusal>),
    RemoveExpiredTokens(Vec<DelegationTokenRecord>),
}

/// The records to commit atomically, and the response to send once they are committed.
#[derive(Debug, Clone, PartialEq)]
pub struct Decision {
    pub records: Vec<MetadataRecord>,
    pub reply: ControllerReply,
}

impl Controller {
    /// A controller with default settings, whose only broker keys are the topic defaults.
    pub fn new(node_id: BrokerId) -> Controller {
        Controller {
            node_id,
            file: BTreeMap::new(),
            broker_keys: Vec::new(),
            session_timeout_ms: BROKER_SESSION_TIMEOUT_MS,
            initial_users: Vec::new(),
            initial_features: BTreeMap::new(),
            refuses_unenforced_deny: true,
        }
    }

    /// Turns a request into records and a response. The result is deterministic: topic ids and replica placement come from `seed`.
    ///
    /// A level below [`METADATA_LEVEL_MIN`] is raised by the first record, whatever the request is.
    pub fn decide(
        &self,
        image: &ClusterImage,
        state: &mut ControllerState,
        now_ms: i64,
        seed: u128,
        request: ControllerRequest,
    ) -> Decision {
        if let Some(raise) = features::raise_to_minimum(image) {
            let mut raised = image.clone();
            raised.apply(&raise);
            let mut decision = self.decide(&raised, state, now_ms, seed, request);
            decision.records.insert(0, raise);
            return decision;
        }
        state.observe(now_ms, self.session_timeout_ms);
        let mut draft = Draft::new(image, state.avoided.clone());
        draft.broker_files = state.broker_files.clone();
        draft.observations = state.observations.clone();
        let may_complete_reassignment = matches!(
            request,
            ControllerRequest::BrokerHeartbeat(_)
                | ControllerRequest::AlterPartition(_)
                | ControllerRequest::AlterPartitionReassignments(_)
                | ControllerRequest::UnregisterBroker(_)
        );
        let reply = self.reply(&mut draft, state, now_ms, seed, request);
        state.pending_removals.track(draft.image(), draft.records());
        if may_complete_reassignment {
            self.remove_old_replicas(&mut draft, &mut state.pending_removals);
        }
        self.keep_retention_of_moved(image, &mut draft);
        state.unclean_recovery.track(draft.image(), draft.records());
        Decision {
            records: draft.into_records(),
            reply,
        }
    }

    fn reply(
        &self,
        draft: &mut Draft,
        state: &mut ControllerState,
        now_ms: i64,
        seed: u128,
        request: ControllerRequest,
    ) -> ControllerReply {
        use ControllerReply as Reply;
        use ControllerRequest as Request;
        let mut random = Random::new(seed);
        match request {
            Request::Bootstrap { cluster_id } => self.bootstrap(draft, cluster_id),
            Request::CreateTopics(request) => Reply::CreateTopics(self.create_topics(draft, &mut random, &request)),
            Request::DeleteTopics(request) => Reply::DeleteTopics(topics::delete_topics(self, draft, request)),
            Request::CreatePartitions(request) => {
                Reply::CreatePartitions(partitions::create_partitions(self, draft, &mut random, &request))
            }
            Request::AlterConfigs(request) => Reply::AlterConfigs(self.alter_configs(draft, &request)),
            Request::IncrementalAlterConfigs(request) => Reply::IncrementalAlterConfigs(self.incremental_alter_configs(draft, &request)),
            Request::RegisterBroker(request) => Reply::RegisterBroker(self.register_broker(draft, state, now_ms, request)),
            Request::BrokerHeartbeat(request) => Reply::BrokerHeartbeat(self.heartbeat(draft, state, &request)),
            Request::UnregisterBroker(request) => {
                Reply::UnregisterBroker(self.unregister_broker(draft, state, BrokerId(request.broker_id)))
            }
            Request::FenceBroker { broker_id, broker_epoch } => {
                Reply::FenceBroker(self.fence_broker(draft, state, broker_id, broker_epoch))
            }
            Request::BrokerDisconnected { broker_id, broker_epoch } => {
                Reply::BrokerDisconnected(self.on_disconnect(draft, state, broker_id, broker_epoch))
            }
            Request::CheckSessions => {
                self.finish_unclean_recoveries(draft, &mut state.unclean_recovery);
                let has_expired = !self.expired_brokers(draft, state).is_empty();
                Reply::CheckSessions { has_expired }
            }
            Request::FenceExpiredBrokers => {
                self.fence_expired_brokers(draft, state);
                self.finish_unclean_recoveries(draft, &mut state.unclean_recovery);
                Reply::FenceExpiredBrokers
            }
            Request::FenceFormerController { broker_id } => {
                self.fence_former_controller(draft, state, broker_id);
                Reply::FenceFormerController
            }
            Request::AlterPartition(request) => Reply::AlterPartition(self.alter_partition(draft, &request)),
            Request::ElectLeaders(request) => Reply::ElectLeaders(self.elect_leaders(draft, state, &request)),
            Request::BalanceLeaders => Reply::BalanceLeaders {
                moved: self.balance_leaders(draft),
            },
            Request::BalancerRound(round) => Reply::BalancerRound(self.run_balancer_round(draft, state, round, now_ms)),
            Request::InstructBalancer(request) => Reply::InstructBalancer(self.instruct_balancer(draft, &request, now_ms)),
            Request::AlterPartitionReassignments(request) => Reply::AlterPartitionReassignments(self.alter_reassignments(draft, &request)),
            Request::ListPartitionReassignments(request) => {
                Reply::ListPartitionReassignments(reassignments::list_reassignments(draft.image(), &request))
            }
            Request::UpdateFeatures(request) => Reply::UpdateFeatures(self.update_features(draft, &request)),
            Request::AllocateProducerIds(request) => Reply::AllocateProducerIds(producer_ids::allocate(draft, &request)),
            Request::AlterScramCredentials(changes) => Reply::AlterScramCredentials(scram::alter(draft, changes)),
            Request::CreateAcls(request) => Reply::CreateAcls(acls::create(self, draft, request)),
            Request::DeleteAcls(request) => Reply::DeleteAcls(acls::delete(draft, &request)),
            Request::AlterClientQuotas(request) => Reply::AlterClientQuotas(quotas::alter(draft, request)),
            Request::AlterMirror(request) => Reply::AlterMirror(self.alter_mirror(draft, &mut random, &request)),
            Request::DelegationToken(request) => Reply::DelegationToken(delegation_tokens::decide(draft, &mut random, &request)),
            Request::RemoveExpiredTokens { now_ms } => Reply::RemoveExpiredTokens(delegation_tokens::remove_expired(draft, now_ms)),
        }
    }

    fn bootstrap(&self, draft: &mut Draft, cluster_id: String) -> ControllerReply {
        if let Some(existing) = draft.image().cluster_id() {
            return ControllerReply::Bootstrap {
                cluster_id: existing.to_owned(),
            };
        }
        draft.push(ClusterRecord {
            cluster_id: cluster_id.clone(),
            heals_by_default: true,
            ..Default::default()
        });
        for &(name, first, last) in features::SUPPORTED {
            let lowest = if name == METADATA_FEATURE { METADATA_LEVEL_MIN } else { first };
            let level = self.initial_features.get(name).map_or(last, |level| (*level).clamp(lowest, last));
            draft.push(FeatureLevelRecord {
                name: name.to_owned(),
                level,
                ..Default::default()
            });
        }
        self.initial_users.iter().for_each(|user| draft.push(user.clone()));
        ControllerReply::Bootstrap { cluster_id }
    }

    fn view<'a>(&'a self, image: &'a ClusterImage) -> BrokerView<'a> {
        BrokerView::of(image, self.node_id, &self.file)
    }
}

#[cfg(test)]
mod tests;
