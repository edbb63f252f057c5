//! The persisted state of a transactional id, and its record format.

use std::collections::{BTreeMap, BTreeSet};

use dohle_protocol::ErrorCode;
use dohle_protocol::id::{ProducerEpoch, ProducerId};
use dohle_protocol::transaction_records::{PartitionsSchema, TransactionLogValue, TransactionStatus};

use crate::machine::Producer;
use crate::txn::identity::{CLIENT_EPOCH_MAX, Identity, ProducerMatch};
use crate::txn::request::{Protocol, TopicPartition};

/// An upper bound on the size of a record without its transactional id and partitions.
const RECORD_OVERHEAD_BYTES: usize = 128;
/// The size of a topic in a record, without its name and partitions.
const TOPIC_OVERHEAD_BYTES: usize = 16;
const PARTITION_BYTES: usize = 4;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Partitions(BTreeMap<String, BTreeSet<i32>>);

impl Partitions {
    pub fn insert(&mut self, partition: TopicPartition) {
        self.0.entry(partition.topic).or_default().insert(partition.partition);
    }

    pub fn contains(&self, partition: &TopicPartition) -> bool {
        self.0
            .get(&partition.topic)
            .is_some_and(|indexes| indexes.contains(&partition.partition))
    }

    pub fn contains_all(&self, others: &Partitions) -> bool {
        let has = |(topic, indexes): (&String, &BTreeSet<i32>)| self.0.get(topic).is_some_and(|own| own.is_superset(indexes));
        others.0.iter().all(has)
    }

    pub fn extend(&mut self, others: Partitions) {
        for (topic, indexes) in others.0 {
            self.0.entry(topic).or_default().extend(indexes);
        }
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = TopicPartition> {
        self.by_topic().flat_map(|(topic, indexes)| {
            indexes.iter().map(move |&partition| TopicPartition {
                topic: topic.to_owned(),
                partition,
            })
        })
    }

    pub fn by_topic(&self) -> impl Iterator<Item = (&str, &BTreeSet<i32>)> {
        self.0.iter().map(|(topic, indexes)| (topic.as_str(), indexes))
    }

    fn record_bytes(&self) -> usize {
        let of_topic = |(topic, indexes): (&str, &BTreeSet<i32>)| topic.len() + TOPIC_OVERHEAD_BYTES + PARTITION_BYTES * indexes.len();
        self.by_topic().map(of_topic).sum()
    }
}

impl FromIterator<TopicPartition> for Partitions {
    fn from_iter<I: IntoIterator<Item = TopicPartition>>(partitions: I) -> Partitions {
        let mut collected = Partitions::default();
        partitions.into_iter().for_each(|partition| collected.insert(partition));
        collected
    }
}

/// The persisted state of a transactional id.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Transaction {
    /// The producer id and epoch. Once the transaction is prepared, they are the values in its markers, which the client uses afterwards.
    pub(crate) identity: Identity,
    /// The next producer id, which Kafka writes at the end of a transaction that exhausts the epochs. Dohle only reads it.
    pub(crate) next_id: ProducerId,
    pub(crate) status: TransactionStatus,
    pub(crate) timeout_ms: i32,
    pub(crate) partitions: Partitions,
    /// When the latest transaction began, or -1 if none has since InitProducerId.
    pub(crate) started_ms: i64,
    pub(crate) updated_ms: i64,
    pub(crate) protocol: Protocol,
    /// Whether the log may have lost later epochs of the producer id, which partitions may still know.
    pub(crate) may_lack_epochs: bool,
}

impl Transaction {
    pub(crate) fn new(identity: Identity, timeout_ms: i32, now_ms: i64) -> Transaction {
        Transaction {
            identity,
            next_id: ProducerId::NONE,
            status: TransactionStatus::Empty,
            timeout_ms,
            partitions: Partitions::default(),
            started_ms: -1,
            updated_ms: now_ms,
            protocol: Protocol::V1,
            may_lack_epochs: false,
        }
    }

    pub(crate) fn is_ending(&self) -> bool {
        matches!(self.status, TransactionStatus::PrepareCommit | TransactionStatus::PrepareAbort)
    }

    pub(crate) fn is_open(&self) -> bool {
        self.status == TransactionStatus::Ongoing
    }

    /// Whether the transaction is open or prepared, so that its partitions still need a marker.
    pub(crate) fn is_unfinished(&self) -> bool {
        self.is_open() || self.is_ending()
    }

    /// Whether the prepared or completed transaction is a commit. Returns `None` in the states Empty and Ongoing.
    pub(crate) fn last_committed(&self) -> Option<bool> {
        match self.status {
            TransactionStatus::PrepareCommit | TransactionStatus::CompleteCommit => Some(true),
            TransactionStatus::PrepareAbort | TransactionStatus::CompleteAbort => Some(false),
            TransactionStatus::Empty | TransactionStatus::Ongoing => None,
        }
    }

    /// Whether this state differs from the persisted `in_log` only by completing its prepared transaction.
    pub(crate) fn is_end_of(&self, in_log: &Transaction) -> bool {
        in_log.is_ending() && !self.is_ending() && self.last_committed() == in_log.last_committed() && self.identity == in_log.identity
    }

    /// The time until the transaction times out. It is at most one timeout, because the start time may come from another node's clock.
    pub(crate) fn remaining_ms(&self, wall_ms: i64) -> i64 {
        let timeout_ms = i64::from(self.timeout_ms);
        self.started_ms
            .saturating_add(timeout_ms)
            .saturating_sub(wall_ms)
            .clamp(0, timeout_ms)
    }

    pub(crate) fn match_producer(&self, producer: Producer) -> ProducerMatch {
        // Kafka returns the next producer id to its client before the transaction has completed.
        let is_next = !self.next_id.is_none() && producer.id == self.next_id;
        if is_next {
            ProducerMatch::Current
        } else {
            self.identity.match_producer(producer)
        }
    }

    pub(crate) fn check_current(&self, producer: Producer) -> Result<(), ErrorCode> {
        match self.match_producer(producer) {
            ProducerMatch::Current => Ok(()),
            _ if producer.id == self.identity.current.id => Err(ErrorCode::ProducerFenced),
            _ => Err(ErrorCode::InvalidProducerIdMapping),
        }
    }

    pub(crate) fn record_bytes(&self, id: &str) -> usize {
        id.len() + RECORD_OVERHEAD_BYTES + self.partitions.record_bytes()
    }

    pub(crate) fn to_value(&self) -> TransactionLogValue {
        let Identity {
            current,
            previous_id,
            owner,
        } = self.identity;
        let of_topic = |(topic, indexes): (&str, &BTreeSet<i32>)| PartitionsSchema {
            topic: topic.to_owned(),
            partition_ids: indexes.iter().copied().collect(),
            ..PartitionsSchema::default()
        };
        let partitions = (self.status != TransactionStatus::Empty).then(|| self.partitions.by_topic().map(of_topic).collect());
        TransactionLogValue {
            producer_id: current.id.0,
            producer_epoch: current.epoch.0,
            previous_producer_id: previous_id.0,
            next_producer_id: self.next_id.0,
            transaction_timeout_ms: self.timeout_ms,
            transaction_status: self.status.code(),
            transaction_partitions: partitions,
            transaction_last_update_timestamp_ms: self.updated_ms,
            transaction_start_timestamp_ms: self.started_ms,
            client_transaction_version: match self.protocol {
                Protocol::V1 => 0,
                Protocol::V2 => 2,
            },
            owner_producer_id: owner.id.0,
            owner_producer_epoch: owner.epoch.0,
            may_lack_epochs: self.may_lack_epochs,
            ..TransactionLogValue::default()
        }
    }

    /// Reads a record's value. Returns `None` for a status that is never written to the log.
    pub(crate) fn from_value(value: &TransactionLogValue) -> Option<Transaction> {
        let (id, epoch) = value.producer();
        let current = Producer { id, epoch };
        let previous_id = ProducerId(value.previous_producer_id);
        let status = TransactionStatus::from_code(value.transaction_status)?;
        let is_v2 = value.client_transaction_version >= 2;
        let has_ended_with_v2 = is_v2 && !matches!(status, TransactionStatus::Empty | TransactionStatus::Ongoing);
        let owner = match (ProducerId(value.owner_producer_id), epoch) {
            // Kafka's records lack the owner's first epoch. Assume that the current producer, with v2, also had the epoch before EndTxn.
            (ProducerId::NONE, ProducerEpoch(0)) if has_ended_with_v2 && !previous_id.is_none() => last_of(previous_id),
            (ProducerId::NONE, ProducerEpoch(1..)) if has_ended_with_v2 => Producer {
                id,
                epoch: ProducerEpoch(epoch.0 - 1),
            },
            (ProducerId::NONE, _) => current,
            (id, _) => Producer {
                id,
                epoch: ProducerEpoch(value.owner_producer_epoch),
            },
        };
        let indexes = |schema: &PartitionsSchema| (schema.topic.clone(), schema.partition_ids.iter().copied().collect());
        Some(Transaction {
            identity: Identity {
                current,
                previous_id,
                owner,
            },
            next_id: ProducerId(value.next_producer_id),
            status,
            timeout_ms: value.transaction_timeout_ms,
            partitions: Partitions(value.transaction_partitions.iter().flatten().map(indexes).collect()),
            started_ms: value.transaction_start_timestamp_ms,
            updated_ms: value.transaction_last_update_timestamp_ms,
            protocol: if is_v2 { Protocol::V2 } else { Protocol::V1 },
            may_lack_epochs: value.may_lack_epochs,
        })
    }
}

fn last_of(id: ProducerId) -> Producer {
    Producer {
        id,
        epoch: ProducerEpoch(CLIENT_EPOCH_MAX),
    }
}
