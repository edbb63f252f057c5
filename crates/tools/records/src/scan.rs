//! Reads a range of offsets from each of several partitions of one topic, and notes what the cluster no longer has of them.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use dohle_client::cluster::Topics;
use dohle_client::cluster_metadata::Topic;
use dohle_client::config::OffsetReset;
use dohle_client::consumer::{ConsumeError, FetchLimits, Gap, RebalanceListener, StartAt, TopicIdentity};
use dohle_client::{ClientError, Cluster, Consumer, ConsumerConfig, ConsumerRecord, TopicPartition};
use dohle_protocol::ErrorCode;

use crate::limits::{CHUNK_BYTES, DELETED_AFTER, FETCH_BYTES_MAX, POLL_RECORDS_MAX};
use crate::missing::{Cause, Missing};

/// A pass over all partitions is made once in so many records for each of them, so that its cost per record is constant.
const RECORDS_PER_SWEEP: usize = 16;

/// Offsets by the index of their partition.
pub type Stretches = BTreeMap<i32, Range<i64>>;

/// Where records come from.
#[derive(Clone)]
pub struct Origin {
    pub cluster: Arc<Cluster>,
    /// No group is joined, whatever this says.
    pub config: ConsumerConfig,
    /// Offsets belong to the topic with this id.
    pub topic: Topic,
}

impl Origin {
    pub(crate) fn partition(&self, index: i32) -> TopicPartition {
        TopicPartition::new(self.topic.name.clone(), index)
    }

    pub(crate) async fn refresh(&self) -> Result<(), ClientError> {
        let topics = Topics::Named {
            names: std::slice::from_ref(&self.topic.name),
            create_missing: false,
        };
        self.cluster.refresh(topics).await.map(drop)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pace {
    /// Fetches only when all that was fetched has been returned, for callers that soon give up.
    OnDemand,
    Ahead,
    /// Waits for records that are not written yet.
    Following,
}

pub struct Scan {
    consumer: Consumer,
    topic: Arc<str>,
    poll_wait: Duration,
    gaps: Receiver<Gap>,
    /// What is not read yet; no stretch is empty.
    left: Stretches,
    missing: Vec<Missing>,
    passed: u64,
    /// How long polls have waited since anything was read. Time that the caller took does not count.
    idle: Duration,
    /// The consumer has other partitions than those that are left.
    needs_assignment: bool,
    records_since_sweep: usize,
}

struct GapListener(Sender<Gap>);

impl RebalanceListener for GapListener {
    fn skipped(&mut self, gap: &Gap) {
        _ = self.0.send(gap.clone());
    }
}

impl Scan {
    pub async fn begin(origin: &Origin, mut stretches: Stretches, pace: Pace) -> Result<Scan, ClientError> {
        stretches.retain(|_, stretch| !stretch.is_empty());
        let Topic { name, id, .. } = &origin.topic;
        // Metadata from before the topic was created would make it seem replaced.
        if !stretches.is_empty() && origin.cluster.metadata().topic(name).is_some_and(|known| known.id != *id) {
            origin.refresh().await?;
        }
        let config = ConsumerConfig {
            group: None,
            offset_reset: OffsetReset::Earliest,
            fetch_bytes_min: 1,
            poll_records_max: POLL_RECORDS_MAX,
            ..origin.config.clone()
        };
        // A stretch may end in markers of transactions, which wake no poll. A fetch ahead of the last record ends at once, and leaves its
        // connection to the next one.
        let (poll_wait_ms, response_wait_ms) = if pace == Pace::Following { (250, 200) } else { (25, 10) };
        let mut consumer = Consumer::new(origin.cluster.clone(), config);
        consumer.limit_fetches(FetchLimits {
            response_bytes: FETCH_BYTES_MAX as i32,
            response_wait: Duration::from_millis(response_wait_ms),
            prefetch_bytes: if pace == Pace::OnDemand { 1 } else { FETCH_BYTES_MAX },
            poll_bytes: CHUNK_BYTES,
        });
        let (listener, gaps) = channel();
        consumer.set_listener(GapListener(listener));
        consumer.avoid_skipping();
        let mut scan = Scan {
            consumer,
            topic: name.clone(),
            poll_wait: Duration::from_millis(poll_wait_ms),
            gaps,
            left: stretches,
            missing: Vec::new(),
            passed: 0,
            idle: Duration::ZERO,
            needs_assignment: true,
            records_since_sweep: 0,
        };
        scan.sweep();
        if !id.is_nil() {
            let identity = TopicIdentity {
                id: *id,
                first_new_partition: i32::MAX,
            };
            scan.consumer.restore_topic_identity(name.clone(), identity);
        }
        Ok(scan)
    }

    /// More records, in order within each partition. It returns after a moment even if there are none.
    pub async fn next(&mut self) -> Result<Vec<ConsumerRecord>, ConsumeError> {
        // Records that are fetched already come without a wait, and other tasks may share this thread.
        tokio::task::yield_now().await;
        if self.needs_assignment && self.consumer.prefetched_bytes() == 0 {
            // The next fetch asks only for what is left.
            self.sweep();
        }
        let polled = self.consumer.poll(self.poll_wait).await;
        while let Ok(gap) = self.gaps.try_recv() {
            self.note_gap(&gap);
        }
        let mut records = polled?;
        let (count, passed_before) = (records.len(), self.passed);
        let is_same_partition = |a: &ConsumerRecord, b: &ConsumerRecord| a.partition == b.partition;
        let partitions: Vec<i32> = records.chunk_by(is_same_partition).map(|run| run[0].partition).collect();
        let mut current = (-1, 0..0);
        records.retain(|record| {
            if current.0 != record.partition {
                current = (record.partition, self.left.get(&record.partition).cloned().unwrap_or(0..0));
            }
            current.1.contains(&record.offset)
        });
        partitions.into_iter().for_each(|index| self.follow_position(index));
        self.records_since_sweep += count;
        if count == 0 || self.records_since_sweep >= RECORDS_PER_SWEEP * self.left.len() {
            self.sweep();
        }
        let is_idle = count == 0 && self.passed == passed_before;
        self.idle = if is_idle { self.idle + self.poll_wait } else { Duration::ZERO };
        if self.idle >= DELETED_AFTER && self.is_topic_unknown() {
            self.lose_all(&Cause::TopicDeleted);
        }
        Ok(records)
    }

    /// Like [`Scan::next`], but gives up what cannot be read, and all if nothing has come for `silence_max`.
    pub(crate) async fn next_or_lose(&mut self, silence_max: Option<Duration>) -> Vec<ConsumerRecord> {
        match (self.next().await, silence_max) {
            (Ok(_), Some(max)) if self.idle > max => self.lose_all(&Cause::Silent(max.as_secs())),
            (Ok(records), _) => return records,
            (Err(error), _) => {
                let cause = Cause::Failed(error.to_string());
                match error {
                    ConsumeError::BadBatch { partition, .. } | ConsumeError::BadRecord { partition, .. } => {
                        self.lose(partition.partition, cause);
                        self.sweep();
                    }
                    _ => self.lose_all(&cause),
                }
            }
        }
        Vec::new()
    }

    /// What is neither read nor given up.
    pub fn left(&self) -> &Stretches {
        &self.left
    }

    /// Reads no more of this partition, and returns what was left of it.
    pub fn give_up(&mut self, partition: i32) -> Option<Range<i64>> {
        self.left.remove(&partition).inspect(|_| self.needs_assignment = true)
    }

    /// What has been found to be gone since the last call.
    pub fn take_missing(&mut self) -> Vec<Missing> {
        std::mem::take(&mut self.missing)
    }

    pub(crate) fn add(&mut self, stretches: Stretches) {
        self.left.extend(stretches);
        self.needs_assignment = true;
    }

    /// The offsets that have been read.
    pub(crate) fn passed(&self) -> u64 {
        self.passed
    }

    /// Gives up the rest of a partition as missing.
    pub(crate) fn lose(&mut self, partition: i32, cause: Cause) {
        if let Some(offsets) = self.give_up(partition) {
            self.missing.push(Missing::new(partition, offsets, cause));
        }
    }

    pub(crate) fn lose_all(&mut self, cause: &Cause) {
        while let Some((&partition, _)) = self.left.first_key_value() {
            self.lose(partition, cause.clone());
        }
    }

    /// Takes back records that [`Scan::next`] has returned last.
    pub(crate) fn put_back(&mut self, records: &[ConsumerRecord]) {
        for record in records.iter().rev() {
            self.left.entry(record.partition).or_insert(0..record.offset + 1).start = record.offset;
        }
    }

    fn is_topic_unknown(&self) -> bool {
        let metadata = self.consumer.cluster().metadata();
        let topic = metadata.topics.get(&self.topic);
        topic.is_some_and(|topic| topic.error == ErrorCode::UnknownTopicOrPartition)
    }

    fn note_gap(&mut self, gap: &Gap) {
        let Gap::OutOfRange { partition, from, to } = gap else {
            return self.lose_all(&Cause::TopicRecreated);
        };
        let index = partition.partition;
        match self.left.get(&index).filter(|stretch| *from < stretch.end) {
            Some(_) if to < from => self.lose(index, Cause::Truncated),
            Some(stretch) => self.missing.push(Missing::new(index, *from..stretch.end.min(*to), Cause::Deleted)),
            None => {}
        }
    }

    fn follow_position(&mut self, index: i32) {
        let Some(stretch) = self.left.get_mut(&index) else { return };
        let position = self.consumer.position(&TopicPartition::new(self.topic.clone(), index));
        let start = position.unwrap_or(0).clamp(stretch.start, stretch.end);
        self.passed += start.abs_diff(stretch.start);
        stretch.start = start;
        if stretch.is_empty() {
            self.give_up(index);
        }
    }

    /// Finds the partitions that have advanced without a record, and drops what was fetched of finished ones.
    pub(crate) fn sweep(&mut self) {
        self.records_since_sweep = 0;
        for index in Vec::from_iter(self.left.keys().copied()) {
            self.follow_position(index);
        }
        if std::mem::take(&mut self.needs_assignment) {
            let starts = self.left.iter();
            let starts = starts.map(|(&index, stretch)| (TopicPartition::new(self.topic.clone(), index), StartAt::Offset(stretch.start)));
            self.consumer.change_assignment(starts);
        }
    }
}
