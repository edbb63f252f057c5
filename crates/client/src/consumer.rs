//! The consumer: prefetches and returns records in order, from manually assigned partitions or from its share of a group's subscription.
//!
//! `poll` does the reading: it keeps one fetch per node in flight ([`fetching`]), whose answer arrives while the application works on the
//! last one. What an answer holds is decoded batch by batch in [`fetched`]; what to ask for next is told by [`fetch_session`]. A member of
//! a group has a task beside that, in [`group`]; partitions are taken and given up in `poll` ([`rebalancing`], or with `group.protocol=consumer`
//! [`reconciling`]).

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use dohle_protocol::batch::{BatchError, TimestampType};
use dohle_protocol::record::{Header, RecordError};
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;

use crate::cluster::Cluster;
use crate::cluster_metadata::{ClusterMetadata, TopicPartition};
use crate::config::ConsumerConfig;
use crate::error::ClientError;

mod auto_commit;
mod fetch_limits;
mod fetch_session;
mod fetched;
mod fetching;
mod gap;
mod group;
mod listener;
mod offsets;
mod positions;
mod prefetched;
mod progress;
mod rebalancing;
mod reconciling;
mod topic_ids;
mod truncation;

pub use dohle_client_core::assignors::Assignor;
pub(crate) use dohle_client_core::assignors::by_topic;
pub use fetch_limits::FetchLimits;
pub use gap::{Gap, Unread};
pub use group::PendingCommit;
pub use listener::RebalanceListener;
pub use offsets::{GroupMetadata, OffsetAndMetadata, Offsets};
pub use topic_ids::TopicIdentity;

use fetching::{CompletedFetch, NodeFetch};
use group::Group;
use listener::NoOpListener;
use positions::Lookup;
use prefetched::Prefetched;
use progress::Progress;
use topic_ids::KnownTopic;
use truncation::Validation;

/// The position from which to start consuming.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StartAt {
    Earliest,
    Latest,
    Offset(i64),
    /// The first record at or after this time; the end if there is none.
    Timestamp(i64),
    /// The group's committed offset, or `auto.offset.reset` if there is none. In that case `latest` leaves a partition that already has a
    /// position where it is.
    Committed,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerRecord {
    pub topic: Arc<str>,
    pub partition: i32,
    pub offset: i64,
    pub leader_epoch: i32,
    pub timestamp_ms: i64,
    pub timestamp_type: TimestampType,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Vec<Header>,
}

#[derive(Debug, thiserror::Error)]
pub enum ConsumeError {
    #[error("Offset {offset} of partition {partition} is out of range, and auto.offset.reset is none")]
    OutOfRange { partition: TopicPartition, offset: i64 },
    #[error("No committed offset for partition {partition}, and auto.offset.reset is none")]
    NoOffset { partition: TopicPartition },
    #[error("{partition} at offset {offset}: {reason}")]
    BadBatch {
        partition: TopicPartition,
        offset: i64,
        reason: BatchError,
    },
    #[error("{partition} at offset {offset}: {reason}")]
    BadRecord {
        partition: TopicPartition,
        offset: i64,
        reason: RecordError,
    },
    #[error("{partition}: {reason}")]
    Partition { partition: TopicPartition, reason: ClientError },
    #[error("Partition {partition} is not assigned to this consumer")]
    NotAssigned { partition: TopicPartition },
    #[error("To subscribe to topics or to commit offsets, a group.id must be configured")]
    NoGroup,
    #[error(transparent)]
    Client(#[from] ClientError),
}

/// The boundary offsets of a partition, as of its last fetch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionEnds {
    pub log_start: i64,
    pub high_watermark: i64,
    pub last_stable: i64,
}

/// Consumes records from partitions that are assigned manually or by its group.
pub struct Consumer {
    cluster: Arc<Cluster>,
    config: ConsumerConfig,
    group: Option<Group>,
    listener: Box<dyn RebalanceListener>,
    partitions: BTreeMap<TopicPartition, Progress>,
    topics: BTreeMap<Arc<str>, KnownTopic>,
    /// The metadata with which `topics` was last compared.
    followed_metadata: Weak<ClusterMetadata>,
    avoids_skipping: bool,
    /// The partition counts of the topics that `latest` may skip; `None` for all topics.
    latest_limit: Option<BTreeMap<Arc<str>, usize>>,
    /// The group's assignment may have been made for a topic that has been recreated with other partitions.
    needs_rebalance: bool,
    /// Tasks, because a lookup takes several requests, and `poll` returns at once while other partitions have records.
    lookups: JoinSet<Lookup>,
    next_lookup: u64,
    validations: JoinSet<Validation>,
    sessions: BTreeMap<i32, NodeFetch>,
    in_flight: FuturesUnordered<BoxFuture<'static, CompletedFetch>>,
    fetched: Prefetched,
    /// See [`Consumer::replan`].
    may_need_lookups: bool,
    may_need_fetches: bool,
    limits: Option<FetchLimits>,
    is_fetch_requested: bool,
    /// At most one, which goes on when `poll` is given up.
    refreshing: FuturesUnordered<JoinHandle<Result<(), ClientError>>>,
    refresh_failures: u32,
    refresh_not_before: Instant,
}

impl Consumer {
    pub async fn connect(config: ConsumerConfig) -> Result<Consumer, ClientError> {
        let cluster = Cluster::connect(config.client.clone()).await?;
        Ok(Consumer::new(cluster, config))
    }

    /// Must be called within a tokio runtime.
    pub fn new(cluster: Arc<Cluster>, config: ConsumerConfig) -> Consumer {
        Consumer {
            group: config.group.clone().map(|group| Group::new(cluster.clone(), group)),
            cluster,
            config,
            listener: Box::new(NoOpListener),
            partitions: BTreeMap::new(),
            topics: BTreeMap::new(),
            followed_metadata: Weak::new(),
            avoids_skipping: false,
            latest_limit: None,
            needs_rebalance: false,
            lookups: JoinSet::new(),
            next_lookup: 0,
            validations: JoinSet::new(),
            sessions: BTreeMap::new(),
            in_flight: FuturesUnordered::new(),
            fetched: Prefetched::default(),
            may_need_lookups: false,
            may_need_fetches: false,
            limits: None,
            is_fetch_requested: false,
            refreshing: FuturesUnordered::new(),
            refresh_failures: 0,
            refresh_not_before: Instant::now(),
        }
    }

    pub fn cluster(&self) -> &Arc<Cluster> {
        &self.cluster
    }

    /// Sets the listener that is notified when a rebalance revokes or assigns partitions.
    pub fn set_listener(&mut self, listener: impl RebalanceListener + 'static) {
        self.listener = Box::new(listener);
    }

    /// Limits `auto.offset.reset=latest` to where reading first begins: after an offset out of range, and in partitions that are added
    /// later, the consumer starts at the oldest record. Gaps are then left to the listener to report, and are not logged.
    pub fn avoid_skipping(&mut self) {
        self.avoids_skipping = true;
    }

    /// Limits `auto.offset.reset=latest` to these topics, each with its number of partitions. Any other partition without a committed
    /// offset is read from its oldest record, such as one of a topic that matches the subscription later.
    pub fn limit_latest_to(&mut self, partition_counts: BTreeMap<Arc<str>, usize>) {
        self.latest_limit = Some(partition_counts);
    }

    /// Replaces the assignment and drops prefetched records. For consumers that have not subscribed.
    ///
    /// Every partition starts again at its `StartAt`; [`Consumer::change_assignment`] keeps positions, as Java's `assign` does. With
    /// auto-commit, the positions of the partitions that are left out are committed.
    pub fn assign(&mut self, partitions: impl IntoIterator<Item = (TopicPartition, StartAt)>) {
        let starts = BTreeMap::from_iter(partitions);
        self.auto_commit_unassigned(&starts);
        let before = std::mem::take(&mut self.partitions);
        self.clear_assignment();
        for (tp, start) in starts {
            let mut progress = Progress::new(start);
            progress.instead_of_latest = before.get(&tp).and_then(Progress::last_position);
            self.partitions.insert(tp, progress);
        }
    }

    fn clear_assignment(&mut self) {
        self.partitions.clear();
        self.topics.clear();
        self.sessions.clear();
        self.in_flight.clear();
        self.lookups = JoinSet::new();
        self.validations = JoinSet::new();
        self.fetched = Prefetched::default();
    }

    /// Like `assign`, but partitions that are already assigned keep their positions.
    pub fn change_assignment(&mut self, partitions: impl IntoIterator<Item = (TopicPartition, StartAt)>) {
        let starts = BTreeMap::from_iter(partitions);
        self.auto_commit_unassigned(&starts);
        self.partitions.retain(|tp, _| starts.contains_key(tp));
        self.fetched.retain(|tp| starts.contains_key(tp));
        for (tp, start) in starts {
            self.partitions.entry(tp).or_insert_with(|| Progress::new(start));
        }
        self.replan();
    }

    /// The currently assigned partitions.
    pub fn assignment(&self) -> Vec<TopicPartition> {
        self.partitions.keys().cloned().collect()
    }

    /// Moves the position of a partition, regardless of what has been consumed or committed.
    pub fn seek(&mut self, partition: &TopicPartition, start: StartAt) -> Result<(), ConsumeError> {
        let progress = self.progress_mut(partition)?;
        let (position, has_fetched) = (progress.last_position(), progress.fetched > 0);
        progress.restart(start);
        progress.instead_of_latest = position;
        if has_fetched {
            self.fetched.retain(|tp| tp != partition);
        }
        self.replan();
        Ok(())
    }

    /// Like `seek`, to a place at which this log was read. The leader epoch, of the record there or the one before it, keeps a truncation
    /// detectable.
    pub fn seek_with_epoch(&mut self, partition: &TopicPartition, offset: i64, leader_epoch: i32) -> Result<(), ConsumeError> {
        self.seek(partition, StartAt::Offset(offset))?;
        self.progress_mut(partition)?.begin(offset, leader_epoch);
        Ok(())
    }

    /// Stops consuming these partitions until they are resumed. They stay assigned.
    pub fn pause(&mut self, partitions: &[TopicPartition]) -> Result<(), ConsumeError> {
        partitions.iter().try_for_each(|partition| {
            self.progress_mut(partition)?.paused = true;
            Ok(())
        })
    }

    pub fn resume(&mut self, partitions: &[TopicPartition]) -> Result<(), ConsumeError> {
        partitions.iter().try_for_each(|partition| {
            if std::mem::take(&mut self.progress_mut(partition)?.paused) {
                self.fetched.resume(partition);
                self.replan();
            }
            Ok(())
        })
    }

    pub fn paused(&self) -> Vec<TopicPartition> {
        let paused = self.partitions.iter().filter(|(_, progress)| progress.paused);
        paused.map(|(tp, _)| tp.clone()).collect()
    }

    /// The offset of the next record that `poll` will return; unknown until a `poll` has looked it up.
    pub fn position(&self, partition: &TopicPartition) -> Option<i64> {
        self.partitions.get(partition)?.position
    }

    /// The position, and the leader epoch of the record before it; -1 if that is unknown.
    pub fn position_with_epoch(&self, partition: &TopicPartition) -> Option<(i64, i32)> {
        let progress = self.partitions.get(partition)?;
        Some((progress.position?, progress.position_epoch))
    }

    /// The offset of the next fetch. Records from [`Consumer::position`] up to it are in memory.
    pub fn fetch_position(&self, partition: &TopicPartition) -> Option<i64> {
        self.partitions.get(partition)?.next_fetch
    }

    /// The boundary offsets of a partition, as of its last fetch.
    pub fn ends(&self, partition: &TopicPartition) -> Option<PartitionEnds> {
        self.partitions.get(partition)?.ends
    }

    /// Returns at most `max.poll.records` records, in order within each partition, or none if none arrive within `wait_max`.
    ///
    /// A corrupt batch is an error on every call, until you seek past it or pause its partition.
    ///
    /// A topic that is deleted and created again is read from its beginning, and a truncated log from where it diverges; see [`Gap`].
    ///
    /// Records count as processed when `poll` is called again: only then can their offsets be auto-committed. Cancel-safe: no record is
    /// lost if the future is dropped.
    pub async fn poll(&mut self, wait_max: Duration) -> Result<Vec<ConsumerRecord>, ConsumeError> {
        let deadline = Instant::now()
            .checked_add(wait_max)
            .unwrap_or_else(|| Instant::now() + Duration::from_secs(86_400 * 365));
        let _polling = (self.begin_poll(), self.reconciler().map(|reconciler| reconciler.member.polling()));
        let mut has_waited = false;
        loop {
            self.follow_topics();
            self.follow_group()?;
            self.reconcile()?;
            self.auto_commit();
            while let Some(lookup) = self.lookups.try_join_next() {
                self.take_lookup(lookup)?;
            }
            while let Some(validation) = self.validations.try_join_next() {
                self.take_validation(validation)?;
            }
            let is_drained = self.fetched.is_drained();
            if is_drained {
                self.replan();
            }
            self.start_requests();
            if !is_drained && !self.is_giving_up() {
                let records = self.take_records()?;
                if !records.is_empty() {
                    return Ok(records);
                }
                // A partition may have waited until the rest was drained.
                continue;
            }
            if std::mem::replace(&mut has_waited, true) && self.fetches_on_request() {
                return Ok(Vec::new());
            }
            // Partitions that wait for their back-off need a look even if no answer comes.
            let retry = self.partitions.values().filter_map(|progress| progress.not_before).min();
            let wake = [retry, self.auto_commit_at()].into_iter().flatten().fold(deadline, Instant::min);
            self.replan();
            tokio::select! {
                Some(completed) = self.in_flight.next() => {
                    self.on_fetch_completed(completed)?;
                    // Otherwise a slow application would get the records of only one broker per poll.
                    while let Some(completed) = self.in_flight.next().now_or_never().flatten() {
                        self.on_fetch_completed(completed)?;
                    }
                }
                Some(refreshed) = self.refreshing.next() => self.take_refreshed(refreshed)?,
                Some(lookup) = self.lookups.join_next() => self.take_lookup(lookup)?,
                Some(validation) = self.validations.join_next() => self.take_validation(validation)?,
                () = group_changed(&mut self.group) => {}
                () = tokio::time::sleep_until(wake) => {
                    self.clear_passed_back_offs();
                    if Instant::now() >= deadline {
                        return Ok(Vec::new());
                    }
                }
            }
        }
    }

    /// Makes `poll` look through all partitions for requests to start. It does so anyway before and after it waits, but not for each
    /// handful of prefetched records.
    fn replan(&mut self) {
        (self.may_need_lookups, self.may_need_fetches) = (true, true);
    }

    fn start_requests(&mut self) {
        if std::mem::take(&mut self.may_need_lookups) {
            self.start_lookups();
        }
        if std::mem::take(&mut self.is_fetch_requested) || self.may_need_fetches && self.may_prefetch() {
            self.may_need_fetches = false;
            self.start_fetches();
        }
    }

    fn clear_passed_back_offs(&mut self) {
        let now = Instant::now();
        for progress in self.partitions.values_mut() {
            progress.not_before = progress.not_before.filter(|not_before| *not_before > now);
        }
    }

    fn progress_mut(&mut self, partition: &TopicPartition) -> Result<&mut Progress, ConsumeError> {
        self.partitions.get_mut(partition).ok_or_else(|| ConsumeError::NotAssigned {
            partition: partition.clone(),
        })
    }
}

async fn group_changed(group: &mut Option<Group>) {
    match group {
        Some(group) => group.changed().await,
        None => std::future::pending().await,
    }
}
