//! The recent traffic of one connection. Only its own requests update it, so connections do not contend.

use std::sync::Arc;

use dohle_protocol::client_observations::NO_TIMESTAMP;
use dohle_protocol::id::TopicId;

use super::{Client, WindowUse};
use crate::limits::{CLIENT_SLOT_MS, CONNECTION_COUNTS_MAX, DENIALS_PER_SLOT_MAX};

#[derive(Debug, Clone, Copy)]
pub struct Transfer<'a> {
    pub topic_id: TopicId,
    pub topic: &'a Arc<str>,
    /// The partition that was written to, or `None` for a read.
    pub written_partition: Option<i32>,
    pub bytes: u64,
    pub records: u64,
    /// How old the timestamp of a written batch is, or [`NO_TIMESTAMP`].
    pub timestamp_age_ms: i64,
    /// Whether that timestamp is already past the topic's retention.
    pub is_expired: bool,
}

impl<'a> Transfer<'a> {
    #[inline]
    pub fn read(topic_id: TopicId, topic: &'a Arc<str>, bytes: u64, records: u64) -> Transfer<'a> {
        Transfer {
            topic_id,
            topic,
            written_partition: None,
            bytes,
            records,
            timestamp_age_ms: NO_TIMESTAMP,
            is_expired: false,
        }
    }
}

/// The sum of the writes to a partition, or of the reads from a topic.
#[derive(Debug)]
pub(super) struct Count {
    pub(super) topic_id: TopicId,
    pub(super) topic: Arc<str>,
    pub(super) written_partition: Option<i32>,
    pub(super) bytes: u64,
    pub(super) records: u64,
    pub(super) batches: u64,
    pub(super) largest_batch_bytes: u64,
    /// The age of the latest batch's timestamp.
    pub(super) timestamp_age_ms: i64,
    pub(super) are_all_expired: bool,
}

impl Count {
    pub(super) fn is_read(&self) -> bool {
        self.written_partition.is_none()
    }
}

#[derive(Debug, Default)]
pub(crate) struct Activity {
    /// The time of the connection's first ApiVersions, Produce or Fetch request.
    pub(crate) opened_ms: Option<i64>,
    /// The client id in ApiVersions, which comes before authentication.
    pub(crate) first_id: Box<str>,
    /// The client that sent the latest Produce or Fetch.
    pub(crate) client: Option<Client>,
    pub(crate) has_new_producer: bool,
    /// The Produce requests since the last collection.
    pub(crate) window: WindowUse,
    /// The isolation level of the latest Fetch, as in [`dohle_protocol::group_observations::isolation`].
    pub(crate) isolation: i8,
    /// Whether the connection is queued to have its counts moved into the broker's client history.
    pub(crate) is_listed: bool,
    /// When the oldest entry of `counts` was created.
    since_ms: i64,
    /// The traffic since the last collection, sorted by topic id and partition.
    counts: Vec<Count>,
    /// The number of the latest five-second interval with an authorization denial, and the count of denials in that interval.
    denials: (i64, u32),
}

impl Activity {
    /// Adds to an existing count. Returns false if there is none.
    #[inline]
    pub(crate) fn try_add(&mut self, transfer: Transfer<'_>) -> bool {
        let Ok(index) = self.find(transfer) else { return false };
        let count = &mut self.counts[index];
        count.bytes += transfer.bytes;
        count.records += transfer.records;
        count.batches += 1;
        count.largest_batch_bytes = count.largest_batch_bytes.max(transfer.bytes);
        count.timestamp_age_ms = transfer.timestamp_age_ms;
        count.are_all_expired &= transfer.is_expired;
        true
    }

    /// Adds a count for a new partition or topic. If the activity is full, the caller must collect it first.
    pub(crate) fn insert(&mut self, transfer: Transfer<'_>, now_ms: i64) {
        if self.counts.is_empty() {
            self.since_ms = now_ms;
        }
        let count = Count {
            topic_id: transfer.topic_id,
            topic: Arc::clone(transfer.topic),
            written_partition: transfer.written_partition,
            bytes: transfer.bytes,
            records: transfer.records,
            batches: 1,
            largest_batch_bytes: transfer.bytes,
            timestamp_age_ms: transfer.timestamp_age_ms,
            are_all_expired: transfer.is_expired,
        };
        let (Ok(index) | Err(index)) = self.find(transfer);
        self.counts.insert(index, count);
    }

    #[inline]
    fn find(&self, transfer: Transfer<'_>) -> Result<usize, usize> {
        let key = (transfer.topic_id.0.as_u128(), transfer.written_partition);
        self.counts
            .binary_search_by_key(&key, |it| (it.topic_id.0.as_u128(), it.written_partition))
    }

    pub(crate) fn is_full(&self) -> bool {
        self.counts.len() >= CONNECTION_COUNTS_MAX
    }

    pub(super) fn take_counts(&mut self) -> (i64, Vec<Count>) {
        (self.since_ms, std::mem::take(&mut self.counts))
    }

    /// Counts an authorization denial. Returns whether it is within the limit per five seconds: one request can name millions of topics.
    pub(crate) fn admits_denial(&mut self, now_ms: i64) -> bool {
        let slot = now_ms / CLIENT_SLOT_MS;
        let before = if self.denials.0 == slot { self.denials.1 } else { 0 };
        self.denials = (slot, before.saturating_add(1));
        before < DENIALS_PER_SLOT_MAX
    }
}
