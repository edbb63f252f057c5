//! Reports the outcome of a batch to the senders of its records.

use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::ProduceError;
use crate::cluster_metadata::TopicPartition;

/// The partition and offset of a delivered record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordMetadata {
    pub partition: TopicPartition,
    /// -1 with `acks=0`, where the server sends no response.
    pub offset: i64,
    pub timestamp_ms: i64,
}

/// A server's yes to a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Ack {
    /// Of the first record, or -1.
    pub(super) base_offset: i64,
    /// -1: the records keep their own timestamps.
    pub(super) log_append_time_ms: i64,
}

/// The outcome of what once was one batch. It may have been split; then each part reports for itself.
#[derive(Debug, Default)]
pub(super) struct Completion {
    parts: Mutex<Vec<Part>>,
    changed: Notify,
}

/// The indexes, ascending, that the records of a part had in the original batch; `None` for that batch itself.
pub(super) type Indexes = Option<Arc<[u32]>>;

#[derive(Debug)]
struct Part {
    indexes: Indexes,
    outcome: Result<Ack, ProduceError>,
    at: Instant,
}

impl Completion {
    pub(super) fn complete(&self, indexes: Indexes, outcome: Result<Ack, ProduceError>) {
        self.parts.lock().push(Part {
            indexes,
            outcome,
            at: Instant::now(),
        });
        self.changed.notify_waiters();
    }

    /// Waits until `look` finds something.
    async fn until<T>(&self, look: impl Fn() -> Option<T>) -> T {
        // Most of a batch is asked for when the batch is done already.
        if let Some(found) = look() {
            return found;
        }
        loop {
            let changed = self.changed.notified();
            tokio::pin!(changed);
            changed.as_mut().enable();
            if let Some(found) = look() {
                return found;
            }
            changed.await;
        }
    }

    fn of_record(&self, index: u32) -> Option<(Result<Ack, ProduceError>, Instant)> {
        let parts = self.parts.lock();
        let (part, offset_delta) = parts.iter().find_map(|part| match &part.indexes {
            Some(indexes) => Some((part, indexes.binary_search(&index).ok()? as i64)),
            None => Some((part, i64::from(index))),
        })?;
        let to_record = |ack: &Ack| match ack.base_offset {
            -1 => *ack,
            base => Ack {
                base_offset: base + offset_delta,
                ..*ack
            },
        };
        Some((part.outcome.as_ref().map(to_record).map_err(Clone::clone), part.at))
    }
}

/// The pending outcome of one record.
#[derive(Debug)]
pub struct Delivery {
    pub(super) completion: Arc<Completion>,
    pub(super) index: u32,
    pub(super) partition: TopicPartition,
    pub(super) timestamp_ms: i64,
}

impl Delivery {
    /// Waits until the record is delivered or has failed.
    pub async fn wait(&self) -> Result<RecordMetadata, ProduceError> {
        self.completion.until(|| self.outcome()).await
    }

    /// When the outcome became known.
    pub fn completed_at(&self) -> Option<Instant> {
        self.completion.of_record(self.index).map(|(_, at)| at)
    }

    /// The outcome, if it is known.
    pub fn outcome(&self) -> Option<Result<RecordMetadata, ProduceError>> {
        let (outcome, _) = self.completion.of_record(self.index)?;
        Some(outcome.map(|ack| RecordMetadata {
            partition: self.partition.clone(),
            offset: ack.base_offset,
            timestamp_ms: if ack.log_append_time_ms >= 0 {
                ack.log_append_time_ms
            } else {
                self.timestamp_ms
            },
        }))
    }
}

/// The pending outcome of consecutive records that went into one batch.
#[derive(Debug)]
pub struct DeliveryRun {
    pub(super) completion: Arc<Completion>,
    pub(super) indexes: Range<u32>,
}

/// A run of one record.
impl From<Delivery> for DeliveryRun {
    fn from(delivery: Delivery) -> DeliveryRun {
        DeliveryRun {
            completion: delivery.completion,
            indexes: delivery.index..delivery.index + 1,
        }
    }
}

impl DeliveryRun {
    pub fn record_count(&self) -> usize {
        self.indexes.len()
    }

    /// Waits until all are delivered or have failed, and returns the [failures](DeliveryRun::failures).
    pub async fn wait(&self) -> Vec<(usize, ProduceError)> {
        self.completion.until(|| self.failures()).await
    }

    /// The records that have failed, by their position in the run, once the outcome of all is known.
    pub fn failures(&self) -> Option<Vec<(usize, ProduceError)>> {
        let is_written_whole = |part: &Part| part.indexes.is_none() && part.outcome.is_ok();
        if self.completion.parts.lock().first().map(is_written_whole)? {
            return Some(Vec::new());
        }
        let mut failures = Vec::new();
        for (position, index) in self.indexes.clone().enumerate() {
            failures.extend(self.completion.of_record(index)?.0.err().map(|error| (position, error)));
        }
        Some(failures)
    }
}
