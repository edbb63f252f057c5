//! A test cluster of the real controller and driver, with brokers that are modelled only by their disks.

use std::collections::{BTreeMap, BTreeSet};

use dohle_metadata::config::balancer::BalancerConfig;
use dohle_metadata::config::broker::BrokerView;
use dohle_metadata::config::resource::ConfigResource;
use dohle_metadata::controller::balancer::Step;
use dohle_metadata::controller::{Controller, ControllerReply, ControllerRequest, ControllerState, handover, supported_broker_features};
use dohle_metadata::image::ClusterImage;
use dohle_metadata::image::topics::PartitionImage;
use dohle_metadata::record::{MetadataRecord, PartitionRecord, TopicRecord};
use dohle_protocol::id::{BrokerId, PartitionIndex, TopicId};
use dohle_protocol::messages::alter_partition::{AlterPartitionRequest, PartitionData, TopicData};
use dohle_protocol::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use dohle_protocol::messages::balancer::{BalancerRequest, BalancerResponse};
use dohle_protocol::messages::broker_heartbeat::{BrokerHeartbeatRequest, CUT_SHORT, ReplicaReport, SyncedReplica};
use dohle_protocol::messages::broker_registration::BrokerRegistrationRequest;
use dohle_protocol::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use dohle_protocol::messages::report_load::{DirectoryLoad, DiskStall, Probe, ReplicaLoad, ReportLoadRequest};
use uuid::Uuid;

use crate::outlier::tests::{Delays, measure};
use crate::{Driver, Orders, Situation};

pub(super) const TOPIC: Uuid = Uuid::from_u128(7);
/// A hundredth of a disk.
pub(super) const PERCENT: i64 = 1 << 30;
/// The node timeout is twelve rounds.
pub(super) const TIMEOUT: usize = 12;
const ROUND_MS: i64 = 5_000;

#[derive(Default)]
pub(super) struct Machine {
    pub(super) is_down: bool,
    pub(super) is_loading: bool,
    pub(super) is_cordoned: bool,
    pub(super) has_empty_disk: bool,
    pub(super) is_unreachable: bool,
    /// The brokers to which this broker cannot connect.
    pub(super) cannot_reach: Vec<i32>,
    /// The brokers to which this broker's probes are overdue.
    pub(super) awaits: Vec<i32>,
    pub(super) has_closed_listener: bool,
    /// Whether copies to this broker make no progress, although its probes succeed.
    pub(super) is_stuck: bool,
    pub(super) delays: Delays,
    /// The start and the duration of each stall of its disk, also of future ones.
    pub(super) stalls_ms: Vec<(i64, i64)>,
    /// When the broker began to record stalls.
    pub(super) started_ms: i64,
    pub(super) has_checked_stop: bool,
    pub(super) foreign_percent: i64,
    /// The space that the broker reports as awaiting deletion. It is used only as part of `foreign_percent`.
    pub(super) deleting_percent: i64,
    /// The partitions whose replica is on a failed disk of this broker.
    pub(super) offline: BTreeSet<i32>,
    /// The partitions of which this broker has a whole log. Those that have moved away are deleted only by [`World::delete_strays`].
    pub(super) logs: BTreeSet<i32>,
}

/// A cluster with one topic, `t`.
#[derive(Default)]
pub(super) struct World {
    pub(super) image: ClusterImage,
    pub(super) file: BTreeMap<String, String>,
    /// All steps that the controller has carried out.
    pub(super) steps: Vec<Step>,
    pub(super) driver: Driver,
    machines: BTreeMap<i32, Machine>,
    pub(super) sizes: Vec<i64>,
    /// The traffic of each partition, in bytes per round.
    pub(super) traffic: BTreeMap<i32, i64>,
    soft: ControllerState,
    pub(super) now_ms: i64,
}

fn raw(ids: &[BrokerId]) -> Vec<i32> {
    ids.iter().map(|id| id.0).collect()
}

impl World {
    /// Creates one broker for each letter, which names its rack, with ids from 1. `-` is no rack.
    pub(super) fn new(mode: &str, racks: &str) -> World {
        let mut world = World::default();
        world.set("mode", mode);
        world.set("node.timeout.ms", &(TIMEOUT as i64 * ROUND_MS).to_string());
        world.ask(ControllerRequest::Bootstrap { cluster_id: String::new() });
        for (broker_id, rack) in (1..).zip(racks.chars()) {
            let (rack, features) = ((rack != '-').then(|| rack.to_string()), supported_broker_features());
            world.ask(ControllerRequest::RegisterBroker(BrokerRegistrationRequest {
                broker_id,
                rack,
                features,
                ..Default::default()
            }));
            world.set_up(broker_id, true);
        }
        world.image.apply(
            &TopicRecord {
                name: "t".to_owned(),
                topic_id: TOPIC,
                ..Default::default()
            }
            .into(),
        );
        world
    }

    pub(super) fn set(&mut self, key: &str, value: &str) {
        self.file.insert(format!("cluster.balancer.{key}"), value.to_owned());
    }

    pub(super) fn set_on_topic(&mut self, key: &str, value: &str) {
        self.image
            .apply(&ConfigResource::Topic("t".to_owned()).to_record(key, Some(value)).into());
    }

    pub(super) fn machine(&mut self, id: i32) -> &mut Machine {
        self.machines.entry(id).or_default()
    }

    pub(super) fn add(&mut self, count: usize, replicas: &[i32], percent: i64) {
        for _ in 0..count {
            let partition_index = self.sizes.len() as i32;
            self.sizes.push(percent * PERCENT);
            replicas.iter().for_each(|id| self.machine(*id).logs.extend([partition_index]));
            let (leader, isr, replicas) = (replicas[0], replicas.to_vec(), replicas.to_vec());
            self.image.apply(
                &PartitionRecord {
                    topic_id: TOPIC,
                    partition_index,
                    leader,
                    isr,
                    replicas,
                    ..Default::default()
                }
                .into(),
            );
        }
    }

    pub(super) fn ask(&mut self, request: ControllerRequest) -> ControllerReply {
        let decision = Controller::new(BrokerId(1)).decide(&self.image, &mut self.soft, self.now_ms, self.now_ms as u128, request);
        decision.records.iter().for_each(|record| self.image.apply(record));
        self.resign();
        self.release();
        decision.reply
    }

    /// Ends the hand-overs in progress, as leaders do whose successors have all records.
    fn resign(&mut self) {
        let Some((topic, index, partition)) = handover::in_progress(&self.image).next() else {
            return;
        };
        let successor = partition.successor.map(|id| id.0);
        self.propose((topic.id, index), |data| data.with_next_leader(successor));
        self.confirm_syncs(index.0);
    }

    /// Releases the ELRs, as leaders do whose `min.insync.replicas` is met.
    fn release(&mut self) {
        let Some(topic) = self.image.topic("t") else { return };
        let minimum = self
            .image
            .topic_config("t")
            .get("min.insync.replicas")
            .map_or(1, |it| it.parse().unwrap());
        let is_due = |it: &PartitionImage| {
            it.needs_release(&self.image) && it.isr.len() >= minimum && self.image.broker(it.leader).is_some_and(|leader| !leader.fenced)
        };
        let due = topic
            .partitions
            .iter()
            .find(|(_, it)| is_due(it))
            .map(|(index, _)| (topic.id, *index));
        if let Some(key) = due {
            self.propose(key, |data| data.with_release(true));
        }
    }

    /// Sends an AlterPartition request as the partition's leader.
    fn propose(&mut self, (topic, index): (TopicId, PartitionIndex), purpose: impl FnOnce(PartitionData) -> PartitionData) {
        let partition = self.image.topic_by_id(topic).unwrap().partitions.get(&index).unwrap().clone();
        let data = PartitionData {
            partition_index: index.0,
            leader_epoch: partition.leader_epoch.0,
            partition_epoch: partition.partition_epoch,
            ..Default::default()
        };
        self.ask(ControllerRequest::AlterPartition(AlterPartitionRequest {
            broker_id: partition.leader.0,
            broker_epoch: self.epoch(partition.leader.0),
            topics: vec![TopicData {
                topic_id: topic.0,
                partitions: vec![purpose(data)],
                ..Default::default()
            }],
            ..Default::default()
        }));
    }

    pub(super) fn instruct(&mut self, operation: i8, id: i32) {
        let reply = self.ask(ControllerRequest::InstructBalancer(BalancerRequest::new(operation, id)));
        assert_eq!(reply, ControllerReply::InstructBalancer(Ok(())));
    }

    pub(super) fn reassign(&mut self, partition_index: i32, replicas: &[i32]) {
        let partitions = vec![ReassignablePartition {
            partition_index,
            replicas: Some(replicas.to_vec()),
            ..Default::default()
        }];
        let topics = vec![ReassignableTopic {
            name: "t".to_owned(),
            partitions,
            ..Default::default()
        }];
        self.ask(ControllerRequest::AlterPartitionReassignments(AlterPartitionReassignmentsRequest {
            topics,
            ..Default::default()
        }));
        self.driver.hold((TopicId(TOPIC), PartitionIndex(partition_index)), self.now_ms);
    }

    /// The brokers on which a new topic would be placed.
    pub(super) fn placement(&mut self, replication_factor: i16) -> Vec<i32> {
        let before = self.image.clone();
        let topics = vec![CreatableTopic {
            name: "new".to_owned(),
            num_partitions: 20,
            replication_factor,
            ..Default::default()
        }];
        self.ask(ControllerRequest::CreateTopics(CreateTopicsRequest {
            topics,
            ..Default::default()
        }));
        let after = std::mem::replace(&mut self.image, before);
        let partitions = after.topic("new").into_iter().flat_map(|topic| topic.partitions.values());
        Vec::from_iter(BTreeSet::from_iter(partitions.flat_map(|partition| raw(&partition.replicas))))
    }

    fn epoch(&self, id: i32) -> i64 {
        self.image.brokers().last_epoch(BrokerId(id)).unwrap()
    }

    pub(super) fn set_up(&mut self, broker_id: i32, is_up: bool) {
        self.machine(broker_id).is_down = !is_up;
        let (broker_epoch, want_fence) = (self.epoch(broker_id), !is_up);
        self.ask(ControllerRequest::BrokerHeartbeat(BrokerHeartbeatRequest {
            broker_id,
            broker_epoch,
            want_fence,
            ..Default::default()
        }));
    }

    /// Reports the broker's log of partition 0, and runs the controller's periodic check.
    pub(super) fn report_log(&mut self, broker_id: i32, condition: i8, log_end: i64) {
        let report = ReplicaReport {
            topic_id: TOPIC,
            leader_epoch: self.partition(0).leader_epoch.0,
            condition,
            log_end,
            is_missing: condition == CUT_SHORT && log_end == 0,
            ..Default::default()
        };
        let heartbeat = BrokerHeartbeatRequest {
            broker_id,
            broker_epoch: self.epoch(broker_id),
            ..Default::default()
        };
        self.ask(ControllerRequest::BrokerHeartbeat(
            heartbeat.with_replica_reports(vec![report]).unwrap(),
        ));
        self.ask(ControllerRequest::FenceExpiredBrokers);
    }

    /// A new controller starts from a snapshot.
    pub(super) fn fail_over(&mut self) {
        let stored = self
            .image
            .to_records()
            .into_iter()
            .map(|record| MetadataRecord::decode(&record.encode().unwrap()).unwrap());
        assert_eq!(ClusterImage::from_records(&Vec::from_iter(stored)), self.image);
        (self.driver, self.soft) = Default::default();
    }

    pub(super) fn partition(&self, index: i32) -> &PartitionImage {
        self.image.partition("t", PartitionIndex(index)).unwrap()
    }

    pub(super) fn replicas(&self) -> Vec<Vec<i32>> {
        (0..self.sizes.len() as i32)
            .map(|index| raw(&self.partition(index).replicas))
            .collect()
    }

    pub(super) fn counts(&self) -> Vec<usize> {
        let all = self.replicas().concat();
        self.machines
            .keys()
            .map(|id| all.iter().filter(|other| *other == id).count())
            .collect()
    }

    pub(super) fn set_isr(&mut self, partition_index: i32, new_isr: Vec<i32>) {
        self.set_isr_without_syncs(partition_index, new_isr);
        self.confirm_syncs(partition_index);
    }

    pub(super) fn set_isr_without_syncs(&mut self, partition_index: i32, new_isr: Vec<i32>) {
        let known = self.partition(partition_index);
        let (broker_id, leader_epoch, partition_epoch) = (known.leader.0, known.leader_epoch.0, known.partition_epoch);
        new_isr.iter().for_each(|id| self.machine(*id).logs.extend([partition_index]));
        let partitions = vec![PartitionData {
            partition_index,
            leader_epoch,
            partition_epoch,
            new_isr,
            ..Default::default()
        }];
        let (topics, broker_epoch) = (
            vec![TopicData {
                topic_id: TOPIC,
                partitions,
                ..Default::default()
            }],
            self.epoch(broker_id),
        );
        self.ask(ControllerRequest::AlterPartition(AlterPartitionRequest {
            broker_id,
            broker_epoch,
            topics,
            ..Default::default()
        }));
    }

    /// The target replicas confirm their syncs, if a reassignment awaits them.
    fn confirm_syncs(&mut self, partition_index: i32) {
        let partition = self.partition(partition_index).clone();
        let synced = SyncedReplica {
            topic_id: TOPIC,
            partition_index,
            partition_epoch: partition.partition_epoch,
            ..Default::default()
        };
        for id in partition.isr.iter().filter(|id| partition.awaits_sync_of(**id)) {
            let heartbeat = BrokerHeartbeatRequest {
                broker_id: id.0,
                broker_epoch: self.image.broker(*id).unwrap().epoch,
                ..Default::default()
            };
            self.ask(ControllerRequest::BrokerHeartbeat(
                heartbeat.with_synced_replicas(vec![synced.clone()]).unwrap(),
            ));
        }
    }

    /// Lets every replica catch up that can.
    pub(super) fn copy(&mut self) {
        for (index, mut isr) in (0..).zip(self.replicas()) {
            isr.retain(|id| self.image.brokers().is_active(BrokerId(*id)) && !self.machines[id].offline.contains(&index));
            isr.retain(|id| !self.machines[id].is_stuck);
            if !self.partition(index).leader.is_none() && isr != raw(&self.partition(index).isr) {
                self.set_isr(index, isr);
            }
            self.confirm_syncs(index);
        }
    }

    pub(super) fn delete_strays(&mut self) {
        let replicas = self.replicas();
        for (id, machine) in &mut self.machines {
            machine.logs.retain(|index| replicas[*index as usize].contains(id));
        }
    }

    fn report(&self, broker_id: i32, machine: &Machine) -> ReportLoadRequest {
        let load = |&partition: &i32| ReplicaLoad {
            topic_id: TOPIC,
            partition,
            bytes: self.sizes[partition as usize],
            traffic_bytes: self
                .traffic
                .get(&partition)
                .copied()
                .filter(|_| self.partition(partition).leader.0 == broker_id)
                .unwrap_or(0),
            can_rebuild: machine.has_empty_disk,
            ..Default::default()
        };
        let disk = |path: &str, foreign_percent: i64, replicas: Vec<ReplicaLoad>| DirectoryLoad {
            path: path.to_owned(),
            total_bytes: 100 * PERCENT,
            free_bytes: (100 - foreign_percent) * PERCENT - replicas.iter().map(|replica| replica.bytes).sum::<i64>(),
            deleting_bytes: machine.deleting_percent * PERCENT,
            is_cordoned: machine.is_cordoned,
            replicas,
            ..Default::default()
        };
        let mut replicas = Vec::from_iter(machine.logs.difference(&machine.offline).map(load));
        let arriving = self
            .image
            .balancer()
            .moves
            .iter()
            .filter(|(key, it)| it.to.0 == broker_id && !machine.logs.contains(&key.1.0));
        let crept = if machine.is_stuck { 0 } else { self.now_ms / ROUND_MS };
        replicas.extend(arriving.map(|(key, _)| ReplicaLoad {
            bytes: load(&key.1.0).bytes / 2 + crept,
            ..load(&key.1.0)
        }));
        let mut directories = vec![disk("/one", machine.foreign_percent, replicas)];
        directories.extend(machine.has_empty_disk.then(|| disk("/two", 0, Vec::new())));
        ReportLoadRequest {
            broker_id,
            broker_epoch: self.epoch(broker_id),
            is_loaded: !machine.is_loading,
            directories,
            probes: self
                .machines
                .keys()
                .filter(|id| **id != broker_id && !machine.awaits.contains(id))
                .map(|id| self.probe(machine, *id))
                .collect(),
            offline: machine.offline.iter().map(load).collect(),
            has_checked_stop: machine.has_checked_stop,
            ..Default::default()
        }
    }

    /// Adds the timings of writes to all partitions.
    fn with_timings(&self, mut report: ReportLoadRequest) -> ReportLoadRequest {
        let delays = Vec::from_iter(self.machines.values().map(|machine| machine.delays));
        let mut partitions = BTreeSet::new();
        // A test may have deleted the topic.
        let assigned = self.image.partition("t", PartitionIndex(0)).map(|_| self.replicas());
        for (index, mut replicas) in (0..).zip(assigned.unwrap_or_default()) {
            replicas.retain(|id| self.machines.get(id).is_some_and(|machine| !machine.is_down));
            replicas.sort_by_key(|id| *id != self.partition(index).leader.0);
            partitions.extend((!replicas.is_empty()).then_some(replicas));
        }
        measure(&mut report, &delays, &Vec::from_iter(partitions.iter().map(Vec::as_slice)));
        let machine = &self.machines[&report.broker_id];
        let stalls = machine.stalls_ms.iter().map(|&(began_ms, duration_ms)| DiskStall {
            ended_ago_ms: self.now_ms - began_ms - duration_ms,
            duration_ms,
            ..Default::default()
        });
        report.stalls_observed_ms = (self.now_ms - machine.started_ms).min(300_000);
        report.stalls = stalls
            .filter(|it| (0..report.stalls_observed_ms).contains(&it.ended_ago_ms))
            .collect();
        report.stall_directory = "/data".to_owned();
        report
    }

    fn probe(&self, from: &Machine, broker_id: i32) -> Probe {
        let to = &self.machines[&broker_id];
        let listener = |is_listed: bool| Vec::from_iter(is_listed.then(|| "EXTERNAL".to_owned()));
        Probe {
            broker_id,
            broker_epoch: self.epoch(broker_id),
            error: (to.is_unreachable || from.cannot_reach.contains(&broker_id)).then(|| "refused".to_owned()),
            open_listeners: listener(!to.has_closed_listener),
            closed_listeners: listener(to.has_closed_listener),
            ..Default::default()
        }
    }

    pub(super) fn config(&self) -> BalancerConfig {
        BalancerConfig::of(self.image.balancer(), BrokerView::of(&self.image, BrokerId(1), &self.file))
    }

    pub(super) fn plan(&mut self) -> Orders {
        self.now_ms += ROUND_MS;
        let running = self.machines.iter().filter(|(_, machine)| !machine.is_down);
        let reports = running
            .map(|(id, machine)| (self.with_timings(self.report(*id, machine)), true))
            .collect();
        let now = Situation {
            image: &self.image,
            config: self.config(),
            now_ms: self.now_ms,
        };
        self.driver.observe(now, reports);
        self.driver.run_round(now)
    }

    pub(super) fn submit(&mut self, orders: Orders) {
        let ControllerReply::BalancerRound(steps) = self.ask(ControllerRequest::BalancerRound(orders.round)) else {
            unreachable!()
        };
        self.steps.extend(steps);
    }

    /// Runs rounds in which the running copies stay about half done.
    pub(super) fn stall(&mut self, rounds: usize) {
        for _ in 0..rounds {
            let orders = self.plan();
            self.submit(orders);
        }
    }

    pub(super) fn run(&mut self, rounds: usize) {
        for _ in 0..rounds {
            self.stall(1);
            self.copy();
        }
    }

    pub(super) fn status(&self) -> BalancerResponse {
        self.driver.progress().describe(&self.image, self.config())
    }

    pub(super) fn problems(&self) -> Vec<String> {
        self.status().problems.into_iter().map(|problem| problem.message).collect()
    }
}
