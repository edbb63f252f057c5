//! The producer: batches records per partition and delivers them in order and, by default, exactly once.
//!
//! `send` puts a record into the [`accumulator`]; one [`sender`] task takes batches that are due, numbers them, hands them to one
//! task per node and judges the answers. Ordering and numbering of one partition live in `partition_queue`.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use bytes::Bytes;
use dohle_protocol::error_code::ErrorCode;
use dohle_protocol::record::Header;
use dohle_service::clock::now_ms;
use parking_lot::Mutex;
use tokio::task::JoinHandle;

use crate::cluster::Cluster;
use crate::cluster_metadata::{Topic, TopicPartition};
use crate::config::ProducerConfig;
use crate::error::ClientError;

mod accumulator;
mod batch;
mod delivery;
mod disposition;
mod node_link;
mod partition_queue;
pub mod partitioner;
mod sender;
mod transactions;

use accumulator::Accumulator;
pub use delivery::{Delivery, DeliveryRun, RecordMetadata};
use partitioner::{Partitioner, StickyPartition, partition_for_key, round_robin_partition};
use transactions::Transactions;
pub use transactions::{SOFTWARE_THAT_RETURNS, TransactionError};

/// A record to send.
#[derive(Debug, Clone)]
pub struct ProducerRecord {
    pub topic: Arc<str>,
    /// `None`: chosen by the key's hash, or by the sticky partitioner for a record without a key.
    pub partition: Option<i32>,
    /// `None`: now.
    pub timestamp_ms: Option<i64>,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Vec<Header>,
}

impl ProducerRecord {
    pub fn new(topic: impl Into<Arc<str>>, key: Option<Bytes>, value: Option<Bytes>) -> ProducerRecord {
        ProducerRecord {
            topic: topic.into(),
            partition: None,
            timestamp_ms: None,
            key,
            value,
            headers: Vec::new(),
        }
    }
}

/// Why a record was not delivered.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ProduceError {
    #[error(
        "The message is {size} bytes when serialized which is larger than {max}, which is the value of the max.request.size configuration."
    )]
    TooLarge { size: usize, max: usize },
    #[error("{message}")]
    Refused { code: ErrorCode, message: String },
    #[error("Expiring {records} record(s) for {partition}: {waited_ms} ms have passed since batch creation; the last error was: {last}")]
    Expired {
        records: usize,
        partition: TopicPartition,
        waited_ms: u128,
        last: String,
    },
    #[error("Topic {topic} has no partition {partition}, its number of partitions is {partitions}.")]
    NoSuchPartition {
        topic: Arc<str>,
        partition: i32,
        partitions: usize,
    },
    #[error("Timed out after {waited_ms} ms waiting for buffer space: buffer.memory is full.")]
    BufferFull { waited_ms: u128 },
    #[error("The producer is closed.")]
    Closed,
    /// It was still waiting when its transaction failed or was aborted.
    #[error("The record was not sent because its transaction failed or was aborted.")]
    Dropped,
    #[error(transparent)]
    Transaction(#[from] TransactionError),
    #[error(transparent)]
    Client(#[from] ClientError),
}

/// A running producer. Call [`Producer::close`]: what is not yet delivered when it is dropped is lost.
///
/// With a `transactional.id`, records are sent in transactions only:
///
/// ```no_run
/// # async fn example(producer: dohle_client::Producer, record: dohle_client::ProducerRecord) -> Result<(), Box<dyn std::error::Error>> {
/// producer.init_transactions().await?;
/// producer.begin_transaction()?;
/// producer.send(record).await?;
/// producer.commit_transaction().await?;
/// # Ok(())
/// # }
/// ```
pub struct Producer {
    cluster: Arc<Cluster>,
    config: Arc<ProducerConfig>,
    accumulator: Arc<Accumulator>,
    transactions: Option<Arc<Transactions>>,
    sticky: Mutex<BTreeMap<Arc<str>, StickyPartition>>,
    partitioner: Partitioner,
    /// Records that [`Partitioner::RoundRobin`] has placed, by topic.
    round_robin: Mutex<HashMap<Arc<str>, usize>>,
    sender: JoinHandle<()>,
}

impl Producer {
    /// Connects to the cluster, waiting at most `max.block.ms`.
    pub async fn connect(config: ProducerConfig) -> Result<Producer, ClientError> {
        let cluster = Cluster::connect_within(config.client.clone(), config.block_max).await?;
        Ok(Producer::new(cluster, config))
    }

    pub fn new(cluster: Arc<Cluster>, config: ProducerConfig) -> Producer {
        let config = Arc::new(config);
        let transactions = Transactions::of(&cluster, &config);
        let accumulator = Arc::new(Accumulator::new(config.clone(), transactions.clone()));
        let sender = sender::Sender::new(cluster.clone(), config.clone(), accumulator.clone(), transactions.clone());
        let sender = tokio::spawn(sender.run());
        Producer {
            cluster,
            config,
            accumulator,
            transactions,
            sticky: Mutex::default(),
            partitioner: Partitioner::default(),
            round_robin: Mutex::default(),
            sender,
        }
    }

    /// Sets how the partition of a record that names none is chosen.
    pub fn with_partitioner(mut self, partitioner: Partitioner) -> Producer {
        self.partitioner = partitioner;
        self
    }

    pub fn cluster(&self) -> &Arc<Cluster> {
        &self.cluster
    }

    /// Queues a record. Waits at most `max.block.ms` for the topic's metadata and for buffer space; the delivery is awaited separately.
    /// Outside a transaction, an invalid record fails without the rest of its batch.
    ///
    /// Records of one partition are delivered in call order if the producer is idempotent, or if `max.in.flight.requests.per.connection`
    /// is 1. Otherwise later batches can overtake one that is retried or split.
    pub async fn send(&self, record: ProducerRecord) -> Result<Delivery, ProduceError> {
        let size = batch::batch_bytes_of(&record);
        if size > self.config.request_bytes_max {
            return Err(ProduceError::TooLarge {
                size,
                max: self.config.request_bytes_max,
            });
        }
        let choose = || self.choose_partition(self.cluster.metadata().topic(&record.topic)?, &record, size);
        let partition = match choose() {
            Some(chosen) => chosen?,
            None => {
                self.cluster
                    .wait_for_topic(&record.topic, self.config.create_topics, self.config.block_max)
                    .await?;
                choose().ok_or(ProduceError::Closed)??
            }
        };
        let tp = TopicPartition {
            topic: record.topic.clone(),
            partition,
        };
        self.accumulator
            .append(tp, &record, record.timestamp_ms.unwrap_or_else(now_ms))
            .await
    }

    /// Queues the first of these records, as many as belong to one topic and need no wait. That costs much less than a call for each.
    ///
    /// Returns their deliveries in order. Pass the next record to [`Producer::send`], which waits for it, or returns its error.
    pub fn send_ready(&self, records: &[ProducerRecord]) -> Vec<DeliveryRun> {
        let (metadata, now_ms) = (self.cluster.metadata(), now_ms());
        let Some(topic) = records.first().and_then(|first| metadata.topic(&first.topic)) else {
            return Vec::new();
        };
        let placed = records.iter().map_while(|record| {
            let size = batch::batch_bytes_of(record);
            let is_valid = size <= self.config.request_bytes_max && record.topic == topic.name;
            let partition = is_valid.then(|| self.choose_partition(topic, record, size))??.ok()?;
            Some((partition, record, size))
        });
        self.accumulator.append_ready(&topic.name, placed, now_ms)
    }

    /// `None` while the topic's partitions are not known.
    fn choose_partition(&self, topic: &Topic, record: &ProducerRecord, size: usize) -> Option<Result<i32, ProduceError>> {
        let partitions = Some(topic.partitions.len()).filter(|count| *count > 0)?;
        Some(match (record.partition, &record.key) {
            (Some(partition), _) if usize::try_from(partition).is_ok_and(|p| p < partitions) => Ok(partition),
            (Some(partition), _) => Err(ProduceError::NoSuchPartition {
                topic: record.topic.clone(),
                partition,
                partitions,
            }),
            (None, _) if self.partitioner == Partitioner::RoundRobin => Ok(round_robin_partition(
                topic,
                self.round_robin.lock().entry(topic.name.clone()).or_default(),
            )),
            (None, Some(key)) if self.partitioner == Partitioner::ByKey => Ok(partition_for_key(key, partitions)),
            (None, _) => Ok(self.stick(topic, size)),
        })
    }

    fn stick(&self, topic: &Topic, size: usize) -> i32 {
        let mut sticky = self.sticky.lock();
        let next = |sticky: &mut StickyPartition| sticky.next(topic, size, self.config.batch_bytes);
        match sticky.get_mut(&topic.name) {
            Some(known) => next(known),
            None => next(sticky.entry(topic.name.clone()).or_default()),
        }
    }

    /// Sends all queued records without lingering, and waits until none is outstanding. Cancel-safe.
    pub async fn flush(&self) {
        self.accumulator.flush().await;
    }

    /// Waits until every record is delivered or has failed, then stops. An open transaction is aborted.
    pub async fn close(mut self) {
        self.abort_open_transaction().await;
        self.accumulator.close();
        // A sender that panicked has nothing left to deliver.
        let _ = (&mut self.sender).await;
    }
}

impl Drop for Producer {
    fn drop(&mut self) {
        self.sender.abort();
    }
}
