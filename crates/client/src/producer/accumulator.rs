//! Buffers unsent records and accounts for their memory.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::batch::Batch;
use super::delivery::{Ack, Delivery};
use super::partition_queue::{News, PartitionQueue};
use super::transactions::Transactions;
use super::{ProduceError, ProducerRecord};
use crate::cluster_metadata::TopicPartition;
use crate::config::ProducerConfig;

pub(super) struct Accumulator {
    config: Arc<ProducerConfig>,
    transactions: Option<Arc<Transactions>>,
    state: Mutex<State>,
    /// For the sender: a batch became due, or something else has changed.
    pub(super) work: Notify,
    /// For the sender: `lingers_until` was set.
    lingering: Notify,
    /// For those who wait in `append`.
    space_freed: Notify,
    /// For those who wait in `flush`.
    idle: Notify,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) queues: BTreeMap<TopicPartition, PartitionQueue>,
    buffered_bytes: usize,
    /// Batches that are waiting or in flight.
    pub(super) outstanding: usize,
    /// When the first batch is due that was opened since the sender last went through the queues. It does not do that for each of them.
    pub(super) lingers_until: Option<Instant>,
    flushing: usize,
    closed: bool,
}

impl Accumulator {
    pub(super) fn new(config: Arc<ProducerConfig>, transactions: Option<Arc<Transactions>>) -> Accumulator {
        Accumulator {
            config,
            transactions,
            state: Mutex::default(),
            work: Notify::new(),
            lingering: Notify::new(),
            space_freed: Notify::new(),
            idle: Notify::new(),
        }
    }

    pub(super) async fn append(&self, tp: TopicPartition, record: &ProducerRecord, timestamp_ms: i64) -> Result<Delivery, ProduceError> {
        let size = super::batch::batch_bytes_of(record);
        let mut deadline = None;
        loop {
            let space_freed = self.space_freed.notified();
            tokio::pin!(space_freed);
            space_freed.as_mut().enable();
            {
                let mut state = self.state.lock();
                if state.closed {
                    return Err(ProduceError::Closed);
                }
                // Here, so that whoever ends the transaction after this waits for the record.
                if let Some(transactions) = &self.transactions {
                    transactions.state.lock().check_open()?;
                }
                // A record larger than the whole buffer is let through alone.
                if state.buffered_bytes == 0 || state.buffered_bytes + size <= self.config.buffer_bytes {
                    return Ok(self.push(&mut state, tp, record, timestamp_ms));
                }
            }
            self.work.notify_one();
            let deadline = *deadline.get_or_insert_with(|| Instant::now() + self.config.block_max);
            if tokio::time::timeout_at(deadline, space_freed).await.is_err() {
                return Err(ProduceError::BufferFull {
                    waited_ms: self.config.block_max.as_millis(),
                });
            }
        }
    }

    fn push(&self, state: &mut State, partition: TopicPartition, record: &ProducerRecord, timestamp_ms: i64) -> Delivery {
        let (linger, was_urgent) = self.linger(state);
        let queue = match state.queues.get_mut(&partition) {
            Some(queue) => queue,
            None => state.queues.entry(partition.clone()).or_default(),
        };
        let before = queue.back_bytes();
        let (batch, index, news) = queue.append(record, timestamp_ms, self.config.batch_bytes, self.config.compression);
        let grown = if index == 0 { batch.bytes } else { batch.bytes - before };
        let created = batch.created;
        let delivery = Delivery {
            completion: batch.completion.clone(),
            index,
            partition,
            timestamp_ms,
        };
        state.buffered_bytes += grown;
        state.outstanding += usize::from(index == 0);
        let is_urgent = self.linger(state).1;
        if news == News::Opened && !is_urgent && !linger.is_zero() && !self.must_add_to_transaction(&delivery.partition) {
            if state.lingers_until.is_none() {
                state.lingers_until = Some(created + linger);
                self.lingering.notify_one();
            }
        } else if news != News::None || is_urgent != was_urgent {
            self.work.notify_one();
        }
        delivery
    }

    fn must_add_to_transaction(&self, partition: &TopicPartition) -> bool {
        let transactions = self.transactions.as_ref();
        transactions.is_some_and(|transactions| !transactions.state.lock().has(partition))
    }

    /// Waits until a batch is due that the sender has not seen. Cancel-safe.
    pub(super) async fn lingered(&self) {
        loop {
            match self.with(|state| state.lingers_until) {
                Some(due) => return tokio::time::sleep_until(due).await,
                None => self.lingering.notified().await,
            }
        }
    }

    /// Runs `change` on the queues; the sender's way in.
    pub(super) fn with<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        change(&mut self.state.lock())
    }

    /// Tells those who sent the records, and frees the memory. The queue has been settled by the caller.
    pub(super) fn complete(&self, batch: &Batch, outcome: Result<Ack, ProduceError>) {
        batch.completion.complete(batch.indexes.clone(), outcome);
        let idle = {
            let mut state = self.state.lock();
            state.buffered_bytes = state.buffered_bytes.saturating_sub(batch.bytes);
            state.outstanding -= 1;
            state.outstanding == 0
        };
        self.space_freed.notify_waiters();
        if idle {
            self.idle.notify_waiters();
        }
    }

    /// How long the first batch of a queue may still wait for company.
    pub(super) fn linger(&self, state: &State) -> (Duration, bool) {
        let full = state.buffered_bytes >= self.config.buffer_bytes / 2;
        (self.config.linger, state.closed || state.flushing > 0 || full)
    }

    /// May be cancelled; then batches linger again.
    pub(super) async fn flush(&self) {
        let _flushing = Flushing::begin(self);
        self.work.notify_one();
        loop {
            let idle = self.idle.notified();
            tokio::pin!(idle);
            idle.as_mut().enable();
            if self.state.lock().outstanding == 0 {
                return;
            }
            idle.await;
        }
    }

    pub(super) fn close(&self) {
        self.state.lock().closed = true;
        self.work.notify_one();
        self.space_freed.notify_waiters();
    }

    /// Closed, and nothing is left to do.
    pub(super) fn is_finished(&self) -> bool {
        let state = self.state.lock();
        state.closed && state.outstanding == 0
    }
}

/// Somebody waits in `flush`: no batch lingers.
struct Flushing<'a>(&'a Accumulator);

impl Flushing<'_> {
    fn begin(accumulator: &Accumulator) -> Flushing<'_> {
        accumulator.state.lock().flushing += 1;
        Flushing(accumulator)
    }
}

impl Drop for Flushing<'_> {
    fn drop(&mut self) {
        self.0.state.lock().flushing -= 1;
    }
}
