//! The real controller, on a metadata log that commits at once. Its clock stands still, so sessions end only in steps.

use std::collections::BTreeMap;
use std::rc::Rc;

use dohle_metadata::controller::balancer::{Action, Round, Step};
use dohle_metadata::controller::{Controller, ControllerReply, ControllerRequest, ControllerState, METADATA_FEATURE, METADATA_LEVEL};
use dohle_metadata::image::ClusterImage;
use dohle_metadata::image::balancer::{PartitionKey, Reason, ReplicaMove};
use dohle_metadata::image::topics::PartitionImage;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{BrokerId, Offset, PartitionIndex};
use dohle_protocol::messages::alter_partition::{AlterPartitionRequest, TopicData};
use dohle_protocol::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use dohle_protocol::messages::broker_registration::{BrokerRegistrationRequest, Listener};
use dohle_protocol::messages::create_topics::{CreatableReplicaAssignment, CreatableTopic, CreateTopicsRequest};
use dohle_protocol::messages::elect_leaders::ElectLeadersRequest;
use dohle_protocol::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest};
use dohle_protocol::messages::update_features::{FeatureUpdateKey, UpdateFeaturesRequest};
use dohle_replication::{IsrProposal, IsrState};
use uuid::Uuid;

use crate::broker::Broker;

pub(crate) const TOPIC: &str = "t";
pub(crate) const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";
const CLUSTER: &str = "searched";
const TOPIC_RESOURCE: i8 = 2;

/// One version of the metadata.
#[derive(Debug, Clone, Default)]
pub(crate) struct Metadata {
    pub(crate) image: Rc<ClusterImage>,
    pub(crate) offset: i64,
}

impl Metadata {
    pub(crate) fn key(&self) -> PartitionKey {
        (self.image.topic(TOPIC).expect("the topic exists").id, PartitionIndex(0))
    }

    pub(crate) fn partition(&self) -> Option<&PartitionImage> {
        self.image.topic(TOPIC)?.partitions.values().next()
    }

    pub(crate) fn active_epoch(&self, id: BrokerId) -> Option<i64> {
        self.image.broker(id).filter(|it| it.is_active()).map(|it| it.epoch)
    }

    pub(crate) fn is_rebuilding(&self, id: BrokerId) -> bool {
        self.image.balancer().rebuilds_on(id).next().is_some()
    }

    pub(crate) fn is_fenced(&self, id: BrokerId) -> bool {
        self.image.brokers().is_fenced(id)
    }
}

#[derive(Debug, Clone)]
pub(crate) struct ActiveController {
    inner: Rc<Controller>,
    state: Rc<ControllerState>,
    pub(crate) latest: Metadata,
    /// The `min.insync.replicas` in its file.
    pub(crate) minimum: usize,
}

pub(crate) fn file(minimum: usize) -> BTreeMap<String, String> {
    BTreeMap::from([(MIN_INSYNC_REPLICAS.to_owned(), minimum.to_string())])
}

impl ActiveController {
    pub(crate) fn new(minimum: usize, level: i16) -> ActiveController {
        let mut controller = ActiveController {
            inner: Rc::new(Controller {
                file: file(minimum),
                initial_features: BTreeMap::from([(METADATA_FEATURE.to_owned(), level)]),
                ..Controller::new(BrokerId(100))
            }),
            state: Rc::default(),
            latest: Metadata::default(),
            minimum,
        };
        let cluster_id = CLUSTER.to_owned();
        controller.ask(ControllerRequest::Bootstrap { cluster_id });
        controller
    }

    /// Another process is active from now on, which knows only the metadata and its file.
    pub(crate) fn fail_over(&mut self, minimum: usize) {
        Rc::make_mut(&mut self.inner).file = file(minimum);
        (self.state, self.minimum) = (Rc::default(), minimum);
    }

    pub(crate) fn ask(&mut self, request: ControllerRequest) -> ControllerReply {
        let state = Rc::make_mut(&mut self.state);
        state.reached(Offset(self.latest.offset));
        let decision = self.inner.decide(&self.latest.image, state, 1, 1, request);
        for record in &decision.records {
            Rc::make_mut(&mut self.latest.image).apply(record);
            self.latest.offset += 1;
        }
        decision.reply
    }

    pub(crate) fn create_topic(&mut self, replicas: usize) {
        let topic = CreatableTopic {
            name: TOPIC.to_owned(),
            num_partitions: -1,
            replication_factor: -1,
            assignments: vec![CreatableReplicaAssignment {
                broker_ids: Vec::from_iter(0..replicas as i32),
                ..Default::default()
            }],
            ..Default::default()
        };
        self.ask(ControllerRequest::CreateTopics(CreateTopicsRequest {
            topics: vec![topic],
            ..Default::default()
        }));
    }

    /// Registers a new process, and returns its broker epoch.
    pub(crate) fn register(&mut self, broker: &Broker) -> i64 {
        let id = broker.id;
        let broker_epoch = self.latest.image.broker(id).map_or(-1, |known| known.epoch);
        self.ask(ControllerRequest::BrokerDisconnected {
            broker_id: id,
            broker_epoch,
        });
        let reply = self.ask(ControllerRequest::RegisterBroker(BrokerRegistrationRequest {
            broker_id: id.0,
            cluster_id: CLUSTER.to_owned(),
            incarnation_id: Uuid::from_u128(self.latest.offset as u128),
            listeners: vec![Listener {
                host: id.to_string(),
                ..Default::default()
            }],
            log_dirs: broker.directory_ids(),
            previous_broker_epoch: broker.ended_epoch(),
            ..Default::default()
        }));
        match reply {
            ControllerReply::RegisterBroker(Ok(epoch)) => epoch,
            other => panic!("broker {id} cannot register: {other:?}"),
        }
    }

    pub(crate) fn fence(&mut self, broker_id: BrokerId) {
        let broker_epoch = self.latest.image.broker(broker_id).map_or(-1, |known| known.epoch);
        self.ask(ControllerRequest::FenceBroker { broker_id, broker_epoch });
        self.ask(ControllerRequest::CheckSessions);
    }

    pub(crate) fn alter_partition(&mut self, leader: BrokerId, broker_epoch: i64, proposal: &IsrProposal) -> Result<IsrState, ErrorCode> {
        let (topic, index) = self.latest.key();
        let reply = self.ask(ControllerRequest::AlterPartition(AlterPartitionRequest {
            broker_id: leader.0,
            broker_epoch,
            topics: vec![TopicData {
                topic_id: topic.0,
                partitions: vec![proposal.to_request(index)],
                ..Default::default()
            }],
            ..Default::default()
        }));
        let ControllerReply::AlterPartition(response) = reply else {
            unreachable!("each request has its reply")
        };
        let topic = response.topics.first().ok_or(ErrorCode::from_code(response.error_code))?;
        IsrState::from_response(&topic.partitions[0])
    }

    pub(crate) fn set_minimum(&mut self, minimum: usize) {
        let resource = AlterConfigsResource {
            resource_type: TOPIC_RESOURCE,
            resource_name: TOPIC.to_owned(),
            configs: vec![AlterableConfig {
                name: MIN_INSYNC_REPLICAS.to_owned(),
                value: Some(minimum.to_string()),
                ..Default::default()
            }],
            ..Default::default()
        };
        self.ask(ControllerRequest::IncrementalAlterConfigs(IncrementalAlterConfigsRequest {
            resources: vec![resource],
            ..Default::default()
        }));
    }

    /// Starts a reassignment, or cancels it with `None`.
    pub(crate) fn reassign(&mut self, replicas: Option<Vec<i32>>) {
        let topic = ReassignableTopic {
            name: TOPIC.to_owned(),
            partitions: vec![ReassignablePartition {
                replicas,
                ..Default::default()
            }],
            ..Default::default()
        };
        self.ask(ControllerRequest::AlterPartitionReassignments(AlterPartitionReassignmentsRequest {
            topics: vec![topic],
            allow_replication_factor_change: true,
            ..Default::default()
        }));
    }

    /// Takes the balancer's step for a rebuild. Its note is never removed, so a later failure finds it in place.
    pub(crate) fn rebuild(&mut self, id: BrokerId) {
        let step = Step {
            partition: self.latest.key(),
            partition_epoch: self.latest.partition().expect("the topic exists").partition_epoch,
            action: Action::Start(ReplicaMove {
                reason: Reason::Lost,
                from: id,
                to: id,
                directory: Some("neighbor".to_owned()),
            }),
        };
        self.ask(ControllerRequest::BalancerRound(Round {
            steps: vec![step],
            ..Round::default()
        }));
    }

    pub(crate) fn elect_preferred(&mut self) {
        self.ask(ControllerRequest::ElectLeaders(ElectLeadersRequest {
            topic_partitions: None,
            ..Default::default()
        }));
    }

    pub(crate) fn raise_level(&mut self) {
        self.ask(ControllerRequest::UpdateFeatures(UpdateFeaturesRequest {
            feature_updates: vec![FeatureUpdateKey {
                feature: METADATA_FEATURE.to_owned(),
                max_version_level: METADATA_LEVEL,
                ..Default::default()
            }],
            ..Default::default()
        }));
    }
}
