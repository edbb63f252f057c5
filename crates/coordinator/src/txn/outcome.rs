//! Finds out what has become of a transaction that is still open in a partition.
//!
//! Apache Kafka can complete a commit without writing every marker (KAFKA-20734), and a partition that is not synced can lose one in a power cut. The
//! transactional id may have moved on since, so the outcome is read from the coordinator's log, not from its present state.

use std::collections::BTreeMap;

use dohle_protocol::id::{ProducerEpoch, ProducerId};
use dohle_protocol::transaction_records::{TransactionLogValue, TransactionStatus};

use crate::machine::Producer;
use crate::txn::identity::LAST_EPOCH_GIVEN;
use crate::txn::request::{Protocol, TopicPartition};
use crate::txn::transaction::Transaction;
use crate::txn::turn::Turn;

/// Records in a partition that no marker has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenTransaction {
    pub producer: Producer,
    pub partition: TopicPartition,
}

/// What a shard's present state says about an [`OpenTransaction`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Knowledge {
    /// The producer id is not in this shard.
    Unknown,
    /// The partition will get its marker.
    InProgress,
    /// No marker will come. An [`OutcomeSearch`] in the shard's log says which one is missing.
    Finished,
}

impl Turn<'_> {
    /// One pass over the ids, however many transactions are asked for.
    pub(super) fn look_up(&self, open: &[OpenTransaction]) -> Vec<Knowledge> {
        let mut owners: BTreeMap<ProducerId, Option<&Transaction>> = open.iter().map(|open| (open.producer.id, None)).collect();
        for (_, transaction) in self.transactions() {
            for id in [transaction.identity.current.id, transaction.identity.previous_id] {
                if let Some(owner) = owners.get_mut(&id).filter(|_| !id.is_none()) {
                    *owner = Some(transaction);
                }
            }
        }
        let knowledge = |open: &OpenTransaction| match owners[&open.producer.id] {
            None => Knowledge::Unknown,
            Some(transaction) if will_mark(transaction, open) => Knowledge::InProgress,
            Some(_) => Knowledge::Finished,
        };
        open.iter().map(knowledge).collect()
    }
}

fn will_mark(transaction: &Transaction, open: &OpenTransaction) -> bool {
    let current = transaction.identity.current;
    // A coordinator of v1 that aborts by itself raises the epoch, too.
    let is_fenced = transaction.status == TransactionStatus::PrepareAbort && current == next_epoch(open.producer);
    transaction.is_unfinished() && transaction.partitions.contains(&open.partition) && (writer(transaction) == open.producer || is_fenced)
}

/// Id and epoch of the transaction's records.
fn writer(transaction: &Transaction) -> Producer {
    let current = transaction.identity.current;
    if transaction.protocol == Protocol::V1 || transaction.last_committed().is_none() {
        return current;
    }
    let (id, epoch) = match current.epoch.0 {
        ..=0 => (transaction.identity.previous_id, LAST_EPOCH_GIVEN),
        epoch => (current.id, epoch - 1),
    };
    Producer {
        id,
        epoch: ProducerEpoch(epoch),
    }
}

fn next_epoch(producer: Producer) -> Producer {
    Producer {
        epoch: ProducerEpoch(producer.epoch.0.saturating_add(1)),
        ..producer
    }
}

/// Is shown the records of a shard's log in their order. The last transaction of that epoch with that partition counts.
#[derive(Debug)]
pub struct OutcomeSearch {
    open: OpenTransaction,
    is_committed: bool,
    /// The producer's last record was a PrepareCommit, which lists its partitions.
    is_prepared: bool,
}

impl OutcomeSearch {
    pub fn new(open: OpenTransaction) -> OutcomeSearch {
        OutcomeSearch {
            open,
            is_committed: false,
            is_prepared: false,
        }
    }

    pub fn on_record(&mut self, value: &TransactionLogValue) {
        if ![value.producer_id, value.previous_producer_id].contains(&self.open.producer.id.0) {
            return;
        }
        let Some(transaction) = Transaction::from_value(value).filter(|transaction| writer(transaction) == self.open.producer) else {
            return;
        };
        let is_prepared = transaction.status == TransactionStatus::PrepareCommit;
        if transaction.partitions.contains(&self.open.partition) {
            self.is_committed = is_prepared;
        } else if transaction.status == TransactionStatus::CompleteCommit && !self.is_prepared {
            // Compaction has removed the record with the partitions.
            self.is_committed = true;
        }
        self.is_prepared = is_prepared || self.is_prepared && transaction.status == TransactionStatus::CompleteCommit;
    }

    pub fn is_committed(&self) -> bool {
        self.is_committed
    }
}
