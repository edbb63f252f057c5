//! Buffers unsent records and accounts for their memory.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::batch::Batch;
use super::delivery::{Ack, Completion, Delivery, DeliveryRun};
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
                self.check_open(&state)?;
                if self.has_space(&state, size) {
                    let (completion, index) = self.push(&mut state, &tp, record, timestamp_ms, |_| true);
                    return Ok(Delivery {
                        completion: completion.expect("it was asked for"),
                        index,
                        partition: tp,
                        timestamp_ms,
                    });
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

    /// Appends records, each with its partition and size, until one would have to wait or would fail.
    pub(super) fn append_ready<'a>(
        &self,
        topic: &Arc<str>,
        records: impl Iterator<Item = (i32, &'a ProducerRecord, usize)>,
        now_ms: i64,
    ) -> Vec<DeliveryRun> {
        let (mut state, mut runs) = (self.state.lock(), Vec::<DeliveryRun>::new());
        if self.check_open(&state).is_err() {
            return runs;
        }
        let mut tp = TopicPartition::new(topic.clone(), 0);
        for (partition, record, size) in records {
            if !self.has_space(&state, size) {
                break;
            }
            tp.partition = partition;
            let is_new = |completion: &Arc<Completion>| runs.last().is_none_or(|run| !Arc::ptr_eq(&run.completion, completion));
            match self.push(&mut state, &tp, record, record.timestamp_ms.unwrap_or(now_ms), is_new) {
                (Some(completion), index) => runs.push(DeliveryRun {
                    completion,
                    indexes: index..index + 1,
                }),
                (None, _) => runs.last_mut().expect("it has the same batch").indexes.end += 1,
            }
        }
        runs
    }

    /// Under the lock, so that whoever ends the transaction after this waits for the record.
    fn check_open(&self, state: &State) -> Result<(), ProduceError> {
        if state.closed {
            return Err(ProduceError::Closed);
        }
        if let Some(transactions) = &self.transactions {
            transactions.state.lock().check_open()?;
        }
        Ok(())
    }

    /// A record larger than the whole buffer is let through alone.
    fn has_space(&self, state: &State, size: usize) -> bool {
        state.buffered_bytes == 0 || state.buffered_bytes + size <= self.config.buffer_bytes
    }

    /// Returns the completion of the record's batch if it `is_wanted`, and the record's index in it.
    fn push(
        &self,
        state: &mut State,
        partition: &TopicPartition,
        record: &ProducerRecord,
        timestamp_ms: i64,
        is_wanted: impl FnOnce(&Arc<Completion>) -> bool,
    ) -> (Option<Arc<Completion>>, u32) {
        let (linger, was_urgent) = self.linger(state);
        let queue = match state.queues.get_mut(partition) {
            Some(queue) => queue,
            None => state.queues.entry(partition.clone()).or_default(),
        };
        let before = queue.back_bytes();
        let (batch, index, news) = queue.append(record, timestamp_ms, self.config.batch_bytes, self.config.compression);
        let grown = if index == 0 { batch.bytes } else { batch.bytes - before };
        let created = batch.created;
        let completion = is_wanted(&batch.completion).then(|| batch.completion.clone());
        state.buffered_bytes += grown;
        state.outstanding += usize::from(index == 0);
        let is_urgent = self.linger(state).1;
        if news == News::Opened && !is_urgent && !linger.is_zero() && !self.must_add_to_transaction(partition) {
            if state.lingers_until.is_none() {
                state.lingers_until = Some(created + linger);
                self.lingering.notify_one();
            }
        } else if news != News::None || is_urgent != was_urgent {
            self.work.notify_one();
        }
        (completion, index)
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
