//! An in-memory cluster for the controller's tests. The records of each request are applied at once.

mod acls;
mod alter_partition;
mod broker_files;
mod brokers;
mod configs;
mod damage;
mod defaults;
mod delegation_tokens;
mod durable_mark;
mod elections;
mod eligible;
mod features;
mod group_configs;
mod handover;
mod internal_topics;
mod large_decisions;
mod log_starts;
mod mirrors;
mod missing_volumes;
mod partitions;
mod placement;
mod policy;
mod properties;
mod quotas;
mod random_cluster;
mod reassignments;
mod release;
mod replica_limit;
mod restarts;
mod scram;
mod shutdown;
mod tiers;
mod topics;
mod unclean_recovery;

use super::brokers::BrokerState;
use super::*;
use crate::image::topics::PartitionImage;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{Offset, PartitionIndex};
use dohle_protocol::messages::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreatableTopicResult, CreateTopicsRequest,
};
use uuid::Uuid;

const CLUSTER: &str = "5L6g3nShT-eMCtK--X86sw";

struct Cluster {
    controller: Controller,
    image: ClusterImage,
    state: ControllerState,
    now_ms: i64,
    seed: u128,
    log: Vec<MetadataRecord>,
    /// Whether [`Cluster::ask`] has leaders resign as soon as they have a successor.
    resigns_at_once: bool,
    /// Whether [`Cluster::ask`] has leaders release the ELR as soon as their minimum allows.
    releases_at_once: bool,
}

impl Cluster {
    /// A cluster with brokers 1 to `brokers`, all registered and active.
    fn of(brokers: i32) -> Cluster {
        let mut cluster = Cluster {
            controller: Controller::new(BrokerId(1)),
            image: ClusterImage::default(),
            state: ControllerState::default(),
            now_ms: 1_000_000,
            seed: 7,
            log: Vec::new(),
            resigns_at_once: true,
            releases_at_once: true,
        };
        cluster.ask(ControllerRequest::Bootstrap {
            cluster_id: CLUSTER.to_owned(),
        });
        for id in 1..=brokers {
            let epoch = cluster.register(id, 100 + id as u128).unwrap();
            cluster.beat(id, epoch, false, false).unwrap();
        }
        cluster
    }

    fn decide(&mut self, request: ControllerRequest) -> Decision {
        self.seed += 1;
        self.state.reached(Offset(self.offset()));
        let decision = self
            .controller
            .decide(&self.image, &mut self.state, self.now_ms, self.seed, request);
        for record in &decision.records {
            self.image.apply(record);
        }
        self.log.extend(decision.records.iter().cloned());
        decision
    }

    fn ask(&mut self, request: ControllerRequest) -> ControllerReply {
        let reply = self.decide(request).reply;
        if self.resigns_at_once {
            handover::resign_all(self);
        }
        if self.releases_at_once {
            release::release_all(self);
        }
        reply
    }

    fn offset(&self) -> i64 {
        self.log.len() as i64 - 1
    }

    /// Registers a broker without a previous broker epoch, as after a crash.
    fn register(&mut self, id: i32, incarnation: u128) -> Result<i64, Refusal> {
        self.register_with(registration(id, incarnation))
    }

    /// Registers a broker after a clean shutdown in `previous_broker_epoch`.
    fn register_again(&mut self, id: i32, incarnation: u128, previous_broker_epoch: i64) -> Result<i64, Refusal> {
        self.register_with(BrokerRegistrationRequest {
            previous_broker_epoch,
            ..registration(id, incarnation)
        })
    }

    fn register_with(&mut self, registration: BrokerRegistrationRequest) -> Result<i64, Refusal> {
        let ControllerReply::RegisterBroker(reply) = self.ask(ControllerRequest::RegisterBroker(registration)) else {
            unreachable!()
        };
        reply
    }

    fn beat(&mut self, id: i32, broker_epoch: i64, want_fence: bool, want_shut_down: bool) -> Result<BrokerState, Refusal> {
        self.beat_with(BrokerHeartbeatRequest {
            broker_id: id,
            broker_epoch,
            current_metadata_offset: self.offset(),
            want_fence,
            want_shut_down,
            ..Default::default()
        })
    }

    fn beat_with(&mut self, heartbeat: BrokerHeartbeatRequest) -> Result<BrokerState, Refusal> {
        let ControllerReply::BrokerHeartbeat(reply) = self.ask(ControllerRequest::BrokerHeartbeat(heartbeat)) else {
            unreachable!()
        };
        reply
    }

    /// Sends an ordinary heartbeat, which also unfences the broker.
    fn alive(&mut self, id: i32) {
        let epoch = self.epoch(id);
        self.beat(id, epoch, false, false).unwrap();
    }

    fn fence(&mut self, id: i32) {
        let epoch = self.epoch(id);
        assert!(self.beat(id, epoch, true, false).unwrap().fenced);
    }

    fn on_replicas(&mut self, replicas: &[i32]) {
        let result = self.create(with_replicas(topic("t", -1, -1), &[(0, replicas)]));
        assert_eq!(error_of(result.error_code, &result.error_message), (ErrorCode::None, ""));
    }

    fn partition(&self, topic: &str) -> &PartitionImage {
        self.image.partition(topic, PartitionIndex(0)).unwrap()
    }

    /// The leader and ISR of the topic's first partition.
    fn led(&self, topic: &str) -> (i32, Vec<i32>) {
        let partition = self.partition(topic);
        (partition.leader.0, crate::image::topics::raw_ids(&partition.isr))
    }

    /// The ISR, ELR and last known ELR of the topic's first partition.
    fn holders(&self, topic: &str) -> [Vec<i32>; 3] {
        let partition = self.partition(topic);
        [&partition.isr, &partition.elr, &partition.last_known_elr].map(|ids| crate::image::topics::raw_ids(ids))
    }

    fn set_topic_config(&mut self, topic: &str, name: &str, value: &str) {
        let outcome = self.set_config(2, topic, &[(name, 0, Some(value))]);
        assert_eq!(outcome.0, ErrorCode::None, "{}", outcome.1);
    }

    fn set_feature_level(&mut self, name: &str, level: i16) {
        let record = FeatureLevelRecord {
            name: name.to_owned(),
            level,
            ..Default::default()
        };
        self.image.apply(&record.into());
    }

    fn epoch(&self, id: i32) -> i64 {
        self.image.broker(BrokerId(id)).unwrap().epoch
    }

    fn create_all(&mut self, topics: Vec<CreatableTopic>, validate_only: bool) -> Vec<CreatableTopicResult> {
        let request = CreateTopicsRequest {
            topics,
            validate_only,
            ..Default::default()
        };
        let ControllerReply::CreateTopics(response) = self.ask(ControllerRequest::CreateTopics(request)) else {
            unreachable!()
        };
        response.topics
    }

    fn create(&mut self, topic: CreatableTopic) -> CreatableTopicResult {
        self.create_all(vec![topic], false).remove(0)
    }

    fn topic(&mut self, name: &str, partitions: i32, replication_factor: i16) {
        let result = self.create(topic(name, partitions, replication_factor));
        assert_eq!(error_of(result.error_code, &result.error_message), (ErrorCode::None, ""));
    }

    fn set_config(&mut self, resource: i8, name: &str, configs: &[(&str, i8, Option<&str>)]) -> (ErrorCode, String) {
        configs::incremental(self, vec![configs::resource(resource, name, configs)], false).remove(0)
    }
}

fn registration(id: i32, incarnation: u128) -> BrokerRegistrationRequest {
    BrokerRegistrationRequest {
        broker_id: id,
        incarnation_id: Uuid::from_u128(incarnation),
        cluster_id: CLUSTER.to_owned(),
        features: supported_broker_features(),
        ..Default::default()
    }
}

fn ids(raw: &[i32]) -> Vec<BrokerId> {
    raw.iter().map(|id| BrokerId(*id)).collect()
}

fn topic(name: &str, num_partitions: i32, replication_factor: i16) -> CreatableTopic {
    CreatableTopic {
        name: name.to_owned(),
        num_partitions,
        replication_factor,
        ..Default::default()
    }
}

fn with_configs(mut topic: CreatableTopic, configs: &[(&str, Option<&str>)]) -> CreatableTopic {
    let to_wire = |(name, value): &(&str, Option<&str>)| CreatableTopicConfig {
        name: name.to_string(),
        value: value.map(str::to_owned),
        ..Default::default()
    };
    topic.configs = configs.iter().map(to_wire).collect();
    topic
}

fn with_replicas(mut topic: CreatableTopic, assignments: &[(i32, &[i32])]) -> CreatableTopic {
    let to_wire = |(partition_index, broker_ids): &(i32, &[i32])| CreatableReplicaAssignment {
        partition_index: *partition_index,
        broker_ids: broker_ids.to_vec(),
        ..Default::default()
    };
    topic.assignments = assignments.iter().map(to_wire).collect();
    topic
}

fn error_of(code: i16, message: &Option<String>) -> (ErrorCode, &str) {
    (ErrorCode::from_code(code), message.as_deref().unwrap_or_default())
}
