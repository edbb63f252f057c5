//! Producers of one transactional id that replace each other, time out, reconnect and use stale epochs.
//!
//! After each step the sequence waits until the markers are written. A transaction with a short timeout is left to expire.

mod numbering;
mod reads;

use super::offsets::{self, Membership, PARTITIONS};
use super::run::{Run, Topic};
use crate::differential::peer::Peer;
use crate::harness::wait_until;
use dohle_protocol::ApiKey;
use dohle_protocol::builder::RecordBatchBuilder;
use dohle_protocol::id::{ProducerEpoch, ProducerId};
use dohle_protocol::messages::add_offsets_to_txn::AddOffsetsToTxnRequest;
use dohle_protocol::messages::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use dohle_protocol::messages::api_versions::ApiVersionsRequest;
use dohle_protocol::messages::end_txn::EndTxnRequest;
use dohle_protocol::messages::init_producer_id::InitProducerIdRequest;
use dohle_protocol::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use dohle_protocol::messages::update_features::{FeatureUpdateKey, UpdateFeaturesRequest};
use numbering::Numbering;
use std::time::{Instant, UNIX_EPOCH};

pub(super) const APIS: &[ApiKey] = &[
    ApiKey::InitProducerId,
    ApiKey::AddPartitionsToTxn,
    ApiKey::AddOffsetsToTxn,
    ApiKey::Produce,
    ApiKey::TxnOffsetCommit,
    ApiKey::EndTxn,
    ApiKey::DescribeTransactions,
    ApiKey::ListTransactions,
    ApiKey::DescribeProducers,
    ApiKey::Fetch,
    ApiKey::OffsetFetch,
];

const STEPS: usize = 40;
const LONG_TIMEOUT_MS: i32 = 600_000;
pub(super) const SHORT_TIMEOUT_MS: i32 = 700;
const UNKNOWN_PRODUCER_ID: i64 = 1 << 40;

pub(super) fn in_either_protocol(run: &mut Run) {
    let share = run.pick(&[0, 0, 100, 100, 50]);
    generate(run, share, false);
}

pub(super) fn in_first_protocol(run: &mut Run) {
    generate(run, 0, true);
}

/// Finalizes `transaction.version`, and waits until the broker has applied it.
pub(super) fn set_feature_level(peer: &mut Peer, level: i16) {
    const FEATURE: &str = "transaction.version";
    let current = |peer: &mut Peer| {
        let request = ApiVersionsRequest {
            client_software_name: "test".into(),
            client_software_version: "1".into(),
            ..Default::default()
        };
        let features = peer.call(4, &request).expect("a response").finalized_features;
        let feature = features.iter().find(|feature| feature.name == FEATURE);
        feature.map_or(0, |feature| feature.max_version_level)
    };
    if current(peer) == level {
        return;
    }
    let update = FeatureUpdateKey {
        feature: FEATURE.into(),
        max_version_level: level,
        upgrade_type: if level < current(peer) { 2 } else { 1 },
        ..Default::default()
    };
    let request = UpdateFeaturesRequest {
        feature_updates: vec![update],
        ..Default::default()
    };
    let response = peer.call(2, &request).expect("a response");
    assert_eq!(response.error_code, 0, "{response:?}");
    wait_until("the level is finalized", || current(peer) == level);
}

/// A whole transaction of the first protocol that commits offsets in the name of a group member.
pub(super) fn commit_as_member(run: &mut Run, topics: &[Topic], member: Membership) {
    run.find_coordinator(1);
    let request = InitProducerIdRequest {
        transactional_id: Some(run.name.clone()),
        transaction_timeout_ms: LONG_TIMEOUT_MS,
        ..Default::default()
    };
    let producer = run.call(4, &request).expect("a response");
    let identity = (producer.producer_id, producer.producer_epoch);
    add_offsets(run, identity);
    let version = run.version_in(ApiKey::TxnOffsetCommit, 3..=4);
    offsets::commit_in_transaction(run, version, topics, identity, member);
    let request = end_request(run, identity);
    run.exchange(4, &request);
    run.wait_until("the transaction has ended", |run| {
        reads::transaction(run).transaction_state.starts_with("Complete")
    });
}

fn add_offsets(run: &mut Run, (producer_id, producer_epoch): (i64, i16)) {
    let request = AddOffsetsToTxnRequest {
        transactional_id: run.name.clone(),
        producer_id,
        producer_epoch,
        group_id: run.name.clone(),
        ..Default::default()
    };
    let version = run.version(ApiKey::AddOffsetsToTxn);
    run.exchange(version, &request);
}

fn end_request(run: &mut Run, (producer_id, producer_epoch): (i64, i16)) -> EndTxnRequest {
    EndTxnRequest {
        transactional_id: run.name.clone(),
        producer_id,
        producer_epoch,
        committed: run.percent(55),
        ..Default::default()
    }
}

struct Producer {
    id: i64,
    epoch: i16,
    peer: Peer,
}

struct Sequence<'a, 'b> {
    run: &'a mut Run<'b>,
    topics: [Topic; 1],
    /// The share of steps, in percent, that use the second protocol (KIP-890).
    second_protocol_share: usize,
    is_second_protocol: bool,
    /// Of the feature `transaction.version`.
    is_level_1: bool,
    /// All but the last have been replaced.
    producers: Vec<Producer>,
    /// Of the producer that takes the current step.
    current: usize,
    partitions: [Numbering; PARTITIONS as usize],
}

fn generate(run: &mut Run, second_protocol_share: usize, is_level_1: bool) {
    let topics = [run.create_topic("t", PARTITIONS)];
    run.find_group_coordinator();
    run.find_coordinator(1);
    reads::describe_transaction(run);
    let uninitialized = Producer {
        id: UNKNOWN_PRODUCER_ID,
        epoch: 0,
        peer: run.peer.another(),
    };
    let mut sequence = Sequence {
        run,
        topics,
        second_protocol_share,
        is_second_protocol: false,
        is_level_1,
        producers: vec![uninitialized],
        current: 0,
        partitions: Default::default(),
    };
    if sequence.run.percent(20) {
        sequence.step();
    }
    sequence.start_producer();
    for _ in 0..STEPS {
        sequence.step();
    }
    for index in 0..PARTITIONS {
        reads::fetch(sequence.run, &sequence.topics[0], index);
    }
    offsets::fetch(sequence.run, &sequence.topics);
}

impl Sequence<'_, '_> {
    fn step(&mut self) {
        self.is_second_protocol = self.run.percent(self.second_protocol_share);
        match self.run.below(100) {
            0..6 => self.start_producer(),
            6..14 => self.as_producer(Self::bump_epoch),
            14..20 => self.as_producer(Self::add_some_partitions),
            20..42 => self.as_producer(Self::send_records),
            42..45 => self.as_producer(Self::add_offsets),
            45..55 => self.as_producer(Self::send_offsets),
            55..80 => self.as_producer(Self::end),
            80..82 => offsets::commit(self.run, &self.topics, Membership::NONE),
            82..83 => offsets::delete(self.run, &self.topics),
            83..90 => offsets::fetch(self.run, &self.topics),
            _ => reads::any(self.run, &self.topics[0]),
        }
    }

    /// Takes a step on the connection of a producer, usually the newest, and records the state that it leaves.
    fn as_producer(&mut self, step: fn(&mut Self)) {
        let newest = self.producers.len() - 1;
        self.current = self.run.mostly(newest, 12, &[newest.saturating_sub(1), newest.saturating_sub(2)]);
        if self.run.percent(10) {
            self.producers[self.current].peer = self.run.peer.another();
        }
        let began = Instant::now();
        std::mem::swap(&mut self.run.peer, &mut self.producers[self.current].peer);
        step(self);
        std::mem::swap(&mut self.run.peer, &mut self.producers[self.current].peer);
        self.settle(began);
    }

    fn settle(&mut self, began: Instant) {
        let elapsed_ms = began.elapsed().as_millis();
        let timeout_ms = reads::transaction(self.run).transaction_timeout_ms;
        let is_short = (1..LONG_TIMEOUT_MS).contains(&timeout_ms);
        self.run.transcript.was_too_slow |= is_short && elapsed_ms >= timeout_ms as u128;
        self.run.wait_until("the transaction has ended", |run| {
            let state = reads::transaction(run).transaction_state;
            !(state.starts_with("Prepare") || is_short && state == "Ongoing")
        });
        if reads::transaction(self.run).transaction_state != "Ongoing" {
            self.partitions.iter_mut().for_each(Numbering::on_ended);
        }
        reads::describe_transaction(self.run);
    }

    /// The producer's id and epoch, or now and then wrong ones.
    fn identity(&mut self) -> (i64, i16) {
        let Producer { id, epoch, .. } = self.producers[self.current];
        let (last, older) = ((epoch - 1).max(0), (epoch - 2).max(0));
        let wrong = [(id, last), (id, last), (id, older), (id, epoch + 1), (UNKNOWN_PRODUCER_ID, epoch)];
        self.run.mostly((id, epoch), 12, &wrong)
    }

    /// A version of the step's protocol; `second_since` is the first version of the second.
    fn version(&mut self, key: ApiKey, second_since: i16) -> i16 {
        let range = if self.is_second_protocol {
            second_since..=i16::MAX
        } else {
            0..=second_since - 1
        };
        self.run.version_in(key, range)
    }

    fn init(&mut self, version: i16, (producer_id, producer_epoch): (i64, i16)) -> Option<(i64, i16)> {
        let timeout_ms = self.run.mostly(LONG_TIMEOUT_MS, 12, &[SHORT_TIMEOUT_MS << self.run.attempt]);
        let request = InitProducerIdRequest {
            transactional_id: Some(self.run.mostly(self.run.name.clone(), 2, &[String::new()])),
            transaction_timeout_ms: self.run.mostly(timeout_ms, 4, &[0, -1, 900_001]),
            producer_id,
            producer_epoch,
            ..Default::default()
        };
        let response = self.run.exchange(version, &request)?;
        (response.error_code == 0).then_some((response.producer_id, response.producer_epoch))
    }

    fn start_producer(&mut self) {
        let version = self.run.version(ApiKey::InitProducerId);
        let mut peer = self.run.peer.another();
        std::mem::swap(&mut self.run.peer, &mut peer);
        let identity = self.init(version, (-1, -1));
        std::mem::swap(&mut self.run.peer, &mut peer);
        self.producers.extend(identity.map(|(id, epoch)| Producer { id, epoch, peer }));
        self.settle(Instant::now());
    }

    fn bump_epoch(&mut self) {
        // After an abort by the coordinator, Dohle responds at every level as Kafka does at level 2.
        if self.is_level_1 && matches!(&*reads::transaction(self.run).transaction_state, "Ongoing" | "CompleteAbort") {
            return;
        }
        let version = self.run.version_in(ApiKey::InitProducerId, 3..=i16::MAX);
        let (id, epoch) = self.identity();
        let identity = self.run.mostly((id, epoch), 4, &[(-1, epoch), (id, -1)]);
        if let Some(identity) = self.init(version, identity) {
            self.adopt(identity);
        }
    }

    /// Now and then the response is lost, and the producer goes on with its old epoch.
    fn adopt(&mut self, (id, epoch): (i64, i16)) {
        if self.run.percent(90) {
            let producer = &mut self.producers[self.current];
            (producer.id, producer.epoch) = (id, epoch);
        }
    }

    fn add_some_partitions(&mut self) {
        let identity = self.identity();
        let mut partitions = offsets::some_partitions(self.run, &self.topics);
        let version = self.run.version(ApiKey::AddPartitionsToTxn);
        if version >= 4 {
            // Brokers get another error for the partitions beside an unknown one.
            partitions.retain(|(topic, _)| topic.id == self.topics[0].id);
            partitions[0].1.retain(|index| (0..PARTITIONS).contains(index));
        }
        self.add_partitions(version, identity, partitions);
    }

    fn add_partitions(&mut self, version: i16, (producer_id, producer_epoch): (i64, i16), partitions: Vec<(Topic, Vec<i32>)>) {
        let topics = partitions.into_iter().map(|(topic, partitions)| AddPartitionsToTxnTopic {
            name: topic.name,
            partitions,
            ..Default::default()
        });
        let mut request = AddPartitionsToTxnRequest::default();
        if version >= 4 {
            request.transactions.push(AddPartitionsToTxnTransaction {
                transactional_id: self.run.name.clone(),
                producer_id,
                producer_epoch,
                verify_only: self.run.percent(50),
                topics: topics.collect(),
                ..Default::default()
            });
        } else {
            request.v3_and_below_transactional_id.clone_from(&self.run.name);
            (request.v3_and_below_producer_id, request.v3_and_below_producer_epoch) = (producer_id, producer_epoch);
            request.v3_and_below_topics = topics.collect();
        }
        self.run.exchange_with(version, &request, |response| {
            let batched = response.results_by_transaction.iter_mut().map(|result| &mut result.topic_results);
            for topics in batched.chain([&mut response.results_by_topic_v3_and_below]) {
                topics.sort_by_key(|topic| topic.name.clone());
                for topic in topics {
                    topic.results_by_partition.sort_by_key(|partition| partition.partition_index);
                }
            }
        });
    }

    fn send_records(&mut self) {
        let (identity, index) = (self.identity(), self.run.pick(&[0, 1]));
        if !self.is_second_protocol && self.run.percent(80) {
            let version = self.run.version_in(ApiKey::AddPartitionsToTxn, 0..=3);
            self.add_partitions(version, identity, vec![(self.topics[0].clone(), vec![index])]);
        }
        self.produce(identity, index);
    }

    fn produce(&mut self, (id, epoch): (i64, i16), index: i32) {
        let version = self.version(ApiKey::Produce, 12);
        let Some(sequence) = self.partitions[index as usize].choose(self.run, epoch) else {
            return;
        };
        // Nothing verifies a plain batch, so one with a future epoch would take the epoch of the next marker.
        let is_transactional = self.run.percent(96) || epoch > self.producers[self.current].epoch;
        let mut batch = RecordBatchBuilder::new().producer(ProducerId(id), ProducerEpoch(epoch), sequence);
        if is_transactional {
            batch = batch.transactional();
        }
        // With an old timestamp the marker would begin a new segment, and Kafka fetches from one segment at a time.
        let now_ms = UNIX_EPOCH.elapsed().expect("a clock that is set").as_millis() as i64;
        batch.append(now_ms, None, Some(b"value"), &[]);
        let partition = PartitionProduceData {
            index,
            records: Some(batch.build()),
            ..Default::default()
        };
        let topic = TopicProduceData {
            name: self.topics[0].name.clone(),
            topic_id: self.topics[0].id,
            partition_data: vec![partition],
            ..Default::default()
        };
        let request = ProduceRequest {
            transactional_id: is_transactional.then(|| self.run.name.clone()),
            acks: -1,
            timeout_ms: 30_000,
            topic_data: vec![topic],
            ..Default::default()
        };
        let response = self.run.call(version, &request);
        let is_known = id != UNKNOWN_PRODUCER_ID;
        let summary =
            format!("partition {index}, known id {is_known}, epoch {epoch}, sequence {sequence}, transactional {is_transactional}");
        self.run.note(ApiKey::Produce, version, &summary, &response);
        let is_accepted = response.is_some_and(|response| response.responses[0].partition_responses[0].error_code == 0);
        // The unknown producer has no effect on the known one.
        if is_known {
            self.partitions[index as usize].on_response(epoch, sequence, is_transactional, is_accepted);
        }
    }

    fn add_offsets(&mut self) {
        let identity = self.identity();
        add_offsets(self.run, identity);
    }

    fn send_offsets(&mut self) {
        let identity = self.identity();
        if !self.is_second_protocol && self.run.percent(80) {
            add_offsets(self.run, identity);
        }
        let version = self.version(ApiKey::TxnOffsetCommit, 5);
        let mut member = Membership::NONE;
        if version >= 3 && self.run.percent(10) {
            member.member_id = "unknown".into();
            member.generation = self.run.pick(&[-1, 0, 1]);
        }
        offsets::commit_in_transaction(self.run, version, &self.topics, identity, member);
    }

    fn end(&mut self) {
        let identity = self.identity();
        let request = end_request(self.run, identity);
        let version = self.version(ApiKey::EndTxn, 5);
        let response = self.run.exchange(version, &request);
        if let Some(response) = response.filter(|response| response.error_code == 0 && response.producer_id >= 0) {
            self.adopt((response.producer_id, response.producer_epoch));
        }
    }
}
