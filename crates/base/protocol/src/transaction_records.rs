//! Records of `__transaction_state`, in Kafka's format: key and value each start with a version.

use bytes::Bytes;

use crate::Message;
use crate::id::{ProducerEpoch, ProducerId};
use crate::versioned::{after_version, with_version};
use crate::wire::{DecodeError, Decoder, EncodeError, TaggedFields};

/// Keys of other versions would be records of another kind.
const TRANSACTION_KEY: i16 = 0;
/// The version with tagged fields, which every Kafka since 4.0 reads.
const TRANSACTION_VALUE: i16 = 1;

/// What the log says about one transactional id. A value of `None` is a tombstone.
#[derive(Debug, Clone, PartialEq)]
pub struct TransactionRecord {
    pub transactional_id: String,
    pub value: Option<TransactionLogValue>,
}

/// State of a transactional id after a change.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0-1", flexible = "1+")]
pub struct TransactionLogValue {
    pub producer_id: i64,
    /// Id of the last transaction that ended, if epochs ran out with it.
    #[field(versions = "1+", tag = 0, default = -1, ignorable)]
    pub previous_producer_id: i64,
    /// Id for the time after this transaction; -1: the same.
    #[field(versions = "1+", tag = 1, default = -1, ignorable)]
    pub next_producer_id: i64,
    pub producer_epoch: i16,
    /// Epoch that belongs to `next_producer_id` (KIP-939).
    #[field(versions = "1+", tag = 3, default = -1, ignorable)]
    pub next_producer_epoch: i16,
    pub transaction_timeout_ms: i32,
    /// See [`TransactionStatus`].
    pub transaction_status: i8,
    /// Null in the state [`TransactionStatus::Empty`], and only there.
    pub transaction_partitions: Option<Vec<PartitionsSchema>>,
    pub transaction_last_update_timestamp_ms: i64,
    /// -1 if there is no transaction.
    pub transaction_start_timestamp_ms: i64,
    /// 2 if the client takes a new epoch with every transaction (KIP-890).
    #[field(versions = "1+", tag = 2, ignorable)]
    pub client_transaction_version: i16,
    /// Id and epoch that the present producer got when it took over from another one. Not Kafka's, whose readers pass over tags that they
    /// don't know.
    #[field(versions = "1+", tag = 10000, default = -1, ignorable)]
    pub owner_producer_id: i64,
    #[field(versions = "1+", tag = 10001, default = -1, ignorable)]
    pub owner_producer_epoch: i16,
    /// The log may have lost later epochs of this producer id. Not Kafka's either.
    #[field(versions = "1+", tag = 10002, ignorable)]
    pub may_lack_epochs: bool,
    pub unknown_tagged_fields: TaggedFields,
}

/// Partitions of one topic.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "1+")]
pub struct PartitionsSchema {
    pub topic: String,
    pub partition_ids: Vec<i32>,
    pub unknown_tagged_fields: TaggedFields,
}

/// Kafka's numbers and names for the states of a transaction. It has two more, which are in no record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[repr(i8)]
pub enum TransactionStatus {
    Empty = 0,
    Ongoing = 1,
    PrepareCommit = 2,
    PrepareAbort = 3,
    CompleteCommit = 4,
    CompleteAbort = 5,
}

impl TransactionStatus {
    /// Every state, in the order of the numbers.
    pub const ALL: [TransactionStatus; 6] = [
        TransactionStatus::Empty,
        TransactionStatus::Ongoing,
        TransactionStatus::PrepareCommit,
        TransactionStatus::PrepareAbort,
        TransactionStatus::CompleteCommit,
        TransactionStatus::CompleteAbort,
    ];

    pub fn from_code(code: i8) -> Option<TransactionStatus> {
        Self::ALL.into_iter().find(|status| status.code() == code)
    }

    pub fn code(self) -> i8 {
        self as i8
    }

    /// As ListTransactions and DescribeTransactions print it.
    pub fn name(self) -> &'static str {
        match self {
            TransactionStatus::Empty => "Empty",
            TransactionStatus::Ongoing => "Ongoing",
            TransactionStatus::PrepareCommit => "PrepareCommit",
            TransactionStatus::PrepareAbort => "PrepareAbort",
            TransactionStatus::CompleteCommit => "CompleteCommit",
            TransactionStatus::CompleteAbort => "CompleteAbort",
        }
    }
}

impl TransactionLogValue {
    /// The id and epoch that the record is about.
    pub fn producer(&self) -> (ProducerId, ProducerEpoch) {
        (ProducerId(self.producer_id), ProducerEpoch(self.producer_epoch))
    }
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0")]
struct TransactionLogKey {
    transactional_id: String,
}

impl TransactionRecord {
    /// Key and value. Strings may not be longer than [`STRING_BYTES_MAX`](crate::limits::STRING_BYTES_MAX), which nothing is that came
    /// in a request.
    pub fn encode(&self) -> (Bytes, Option<Bytes>) {
        self.try_encode()
            .expect("strings and partitions are within what the protocol allows")
    }

    fn try_encode(&self) -> Result<(Bytes, Option<Bytes>), EncodeError> {
        let key = TransactionLogKey {
            transactional_id: self.transactional_id.clone(),
        };
        let value = self.value.as_ref().map(|value| with_version(value, TRANSACTION_VALUE));
        Ok((with_version(&key, TRANSACTION_KEY)?, value.transpose()?))
    }

    /// `Ok(None)` for a key of a kind that this program does not know: to be skipped.
    pub fn decode(key: Bytes, value: Option<Bytes>) -> Result<Option<TransactionRecord>, DecodeError> {
        let mut key = Decoder::new(key);
        let version = key.i16()?;
        if version != TRANSACTION_KEY {
            return Ok(None);
        }
        let TransactionLogKey { transactional_id } = Message::decode(&mut key, version)?;
        Ok(Some(TransactionRecord {
            transactional_id,
            value: value.map(after_version).transpose()?,
        }))
    }
}

#[cfg(test)]
mod tests;
