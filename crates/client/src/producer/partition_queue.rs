//! The batches of one partition: their order, their sequence numbers, and when the next may be sent. No I/O, no clock.
//!
//! A number (`position`) is given when a batch is first sent, and it keeps it over retries, so that the server can tell a repetition
//! from a new batch. A numbered batch that is given up leaves a gap that the server would never let pass: then all in flight is
//! awaited and the rest is numbered from zero under the next epoch. Batches that the server may have written are first retried with their
//! old numbers, until it acknowledges them or rejects their sequence.
//!
//! A server takes any number from a producer that it does not know. So one batch is in flight until the first has been delivered: if that
//! were refused, the second could pass it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use dohle_protocol::compression::Compression;
use dohle_protocol::id::ProducerEpoch;
use tokio::time::Instant;
use uuid::Uuid;

use super::ProducerRecord;
use super::batch::{Batch, Identity, Stamp};

#[derive(Default)]
pub(super) struct PartitionQueue {
    /// In order; only the last one may still take records.
    waiting: VecDeque<Batch>,
    in_flight: usize,
    /// One that is in flight was sent before; nothing else is sent meanwhile.
    retry_in_flight: bool,
    identity: Option<Identity>,
    /// The server knows its producer id.
    is_known: bool,
    /// The topic that batches were last sent to.
    topic_id: Uuid,
    next_position: u64,
    has_gap: bool,
    not_before: Option<Instant>,
}

/// What a record has changed about the first waiting batch, which is the only one that the sender considers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum News {
    None,
    Opened,
    /// It need not linger any more.
    Complete,
}

impl PartitionQueue {
    /// Queues a record; the batch it is in, its index in it, and what that means for the sender.
    pub(super) fn append(
        &mut self,
        record: &ProducerRecord,
        timestamp_ms: i64,
        bytes_max: usize,
        compression: Compression,
    ) -> (&Batch, u32, News) {
        let appended = self
            .waiting
            .back_mut()
            .and_then(|open| open.append(record, timestamp_ms, bytes_max));
        let index = appended.unwrap_or_else(|| {
            let batch = self.waiting.push_back_mut(Batch::new(compression));
            let index = batch.append(record, timestamp_ms, bytes_max);
            index.expect("an empty batch takes any record")
        });
        let batch = self.waiting.back().expect("it took the record");
        let news = match (self.waiting.len(), appended) {
            (1, _) if batch.bytes >= bytes_max => News::Complete,
            (1, None) => News::Opened,
            (2, None) => News::Complete,
            _ => News::None,
        };
        (batch, index, news)
    }

    /// From when on the first waiting batch may be sent; `None` if that depends on an answer.
    pub(super) fn due_at(&self, linger: Duration, bytes_max: usize, at_once: bool) -> Option<Instant> {
        let first = self.waiting.front()?;
        let is_unknown_producer = self.identity.is_some() && !self.is_known;
        if self.in_flight > 0 && (first.is_back || self.has_gap || self.retry_in_flight || is_unknown_producer) {
            return None;
        }
        let complete = at_once || self.waiting.len() > 1 || first.is_back || first.bytes >= bytes_max;
        let due = if complete { first.created } else { first.created + linger };
        Some(self.not_before.map_or(due, |not_before| due.max(not_before)))
    }

    /// Whether the next batch needs an identity that this queue does not have.
    pub(super) fn needs_identity(&self) -> bool {
        match self.identity {
            None => true,
            Some(identity) => self.needs_next_epoch() && identity.epoch.0 == i16::MAX,
        }
    }

    /// If the first batch is not written, no later one is.
    fn needs_next_epoch(&self) -> bool {
        self.has_gap && !self.waiting.front().is_some_and(|first| first.may_be_written)
    }

    /// Whether `offered` is the identity that this queue has used up.
    pub(super) fn has_spent_identity(&self, offered: Option<Identity>) -> bool {
        self.identity.map(|identity| identity.id) == offered.map(|identity| identity.id)
    }

    /// Whether another batch may be why this one, which is in flight, is out of order: one that awaits its answer, or an earlier one that came back.
    pub(super) fn has_other_unsettled(&self, batch: &Batch) -> bool {
        self.in_flight > 1
            || self
                .waiting
                .front()
                .is_some_and(|first| first.position.is_some() && first.position < batch.position)
    }

    /// Bytes of the batch that takes records now.
    pub(super) fn back_bytes(&self) -> usize {
        self.waiting.back().map_or(0, |batch| batch.bytes)
    }

    pub(super) fn first_bytes(&self) -> usize {
        self.waiting.front().map_or(0, |batch| batch.bytes)
    }

    /// The coordinator of transactions gives each of them its epoch; with a new one the numbering begins anew.
    pub(super) fn adopt(&mut self, identity: Identity) {
        if self.identity != Some(identity) {
            self.is_known &= self.identity.is_some_and(|old| old.id == identity.id);
            self.number_anew_as(identity);
        }
    }

    /// Whether batches may be sent to this topic. A recreated one does not know the producer and accepts any sequence number, so a later
    /// batch must not overtake those that are still on their way to the old one.
    pub(super) fn follow_topic(&mut self, id: Uuid) -> bool {
        if self.is_of_other_topic(id) {
            if self.in_flight > 0 {
                return false;
            }
            self.is_known = false;
        }
        self.topic_id = id;
        true
    }

    pub(super) fn is_of_other_topic(&self, id: Uuid) -> bool {
        !id.is_nil() && !self.topic_id.is_nil() && self.topic_id != id
    }

    /// Takes the first batch to send it. `identity` is used if this queue has none; `None` for a producer that is not idempotent.
    pub(super) fn take(&mut self, identity: Option<Identity>) -> (Batch, Stamp) {
        if identity.is_some() && (self.needs_next_epoch() || self.needs_identity()) {
            self.number_anew(identity);
        }
        let mut batch = self.waiting.pop_front().expect("the caller knows that a batch is due");
        let position = *batch.position.get_or_insert_with(|| {
            let position = self.next_position;
            self.next_position += u64::from(batch.record_count);
            position
        });
        self.retry_in_flight = batch.is_back;
        batch.attempts += 1;
        self.in_flight += 1;
        (batch, self.identity.map(|identity| (identity, position)))
    }

    fn number_anew(&mut self, fresh: Option<Identity>) {
        let next = match self.identity {
            Some(old) if old.epoch.0 < i16::MAX => Some(Identity {
                epoch: ProducerEpoch(old.epoch.0 + 1),
                ..old
            }),
            _ => fresh,
        };
        self.is_known = false;
        self.number_anew_as(next.expect("the caller has one"));
    }

    fn number_anew_as(&mut self, identity: Identity) {
        assert!(self.in_flight == 0, "what is in flight has its number");
        self.identity = Some(identity);
        self.next_position = 0;
        self.has_gap = false;
        for batch in &mut self.waiting {
            batch.position = None;
            batch.note_unwritten();
        }
    }

    /// The batch is done with, well or not.
    pub(super) fn finish(&mut self, is_delivered: bool) {
        self.is_known |= is_delivered;
        self.settle(!is_delivered);
    }

    /// The server has appended `part`, so it does not have the batch that `part` was split from, nor the other parts of it.
    pub(super) fn note_appended_part(&mut self, part: &Batch) {
        self.siblings_of(part).for_each(Batch::note_unwritten);
    }

    /// The waiting parts of the same original batch. None has been sent, since parts go one at a time.
    fn siblings_of(&mut self, part: &Batch) -> impl Iterator<Item = &mut Batch> {
        let is_sibling = move |batch: &&mut Batch| Arc::ptr_eq(&batch.completion, &part.completion);
        self.waiting.iter_mut().take_while(is_sibling)
    }

    fn settle(&mut self, leaves_gap: bool) {
        self.in_flight -= 1;
        self.retry_in_flight &= self.in_flight > 0;
        self.has_gap |= leaves_gap;
    }

    /// The batch (or what it was split into) will be sent again, before all that came after it.
    pub(super) fn put_back(&mut self, batches: impl IntoIterator<Item = Batch>, not_before: Option<Instant>, number_anew: bool) {
        self.settle(number_anew);
        self.not_before = not_before;
        for mut batch in batches {
            batch.is_back = true;
            batch.may_be_written &= !number_anew;
            let is_later = |other: &Batch| other.position.is_none_or(|position| Some(position) > batch.position);
            let index = self.waiting.iter().position(is_later).unwrap_or(self.waiting.len());
            self.waiting.insert(index, batch);
        }
    }

    /// The `parts` of a rejected batch, which may lack some of its records, will be sent in its place. They are numbered from its position
    /// without a gap, so that the server accepts them only if no earlier attempt has written the whole.
    ///
    /// If it is itself a part of a batch that may be written, its siblings cannot take a new epoch, so they close the gap too. They do not
    /// if the part may be written as well: the server could acknowledge a sibling with the same numbers as a duplicate, and lose it.
    pub(super) fn put_back_parts(&mut self, whole: &Batch, mut parts: Vec<Batch>) {
        let mut records = 0;
        for part in &mut parts {
            part.position = whole.position.map(|position| position + u64::from(records));
            records += part.record_count;
        }
        let gap = u64::from(whole.record_count - records);
        if whole.parent_may_be_written && !whole.part_may_be_written {
            for sibling in self.siblings_of(whole).filter(|sibling| sibling.parent_may_be_written) {
                sibling.position = sibling.position.map(|position| position - gap);
            }
        }
        self.has_gap |= gap > 0;
        self.put_back(parts, None, false);
    }

    /// Removes the waiting batches created before `cutoff`.
    pub(super) fn take_expired(&mut self, cutoff: Instant) -> Vec<Batch> {
        let mut expired = Vec::new();
        while self.waiting.front().is_some_and(|batch| batch.created <= cutoff) {
            let batch = self.waiting.pop_front().expect("just seen");
            self.has_gap |= batch.position.is_some();
            expired.push(batch);
        }
        expired
    }

    pub(super) fn take_all_waiting(&mut self) -> Vec<Batch> {
        self.not_before = None;
        self.has_gap |= self.waiting.iter().any(|batch| batch.position.is_some());
        self.waiting.drain(..).collect()
    }

    pub(super) fn has_in_flight(&self) -> bool {
        self.in_flight > 0
    }

    /// Whether anything waits to be sent.
    pub(super) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub(super) fn oldest(&self) -> Option<Instant> {
        self.waiting.front().map(|batch| batch.created)
    }
}

#[cfg(test)]
mod tests;
