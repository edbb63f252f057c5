//! Wraps a consumer for REST: records are held until they are delivered, and no commit passes an undelivered record.
//!
//! Confluent's proxy is a thin layer over Java's consumer, and so is this one over ours: positions and automatic commits are the
//! consumer's. Java's consumer acts only during a read, whereas this one joins, rebalances and looks up positions between requests.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use dohle_client::config::IsolationLevel;
use dohle_client::consumer::{ConsumeError, Offsets, StartAt};
use dohle_client::{Admin, ClientError, Consumer, ConsumerConfig, ConsumerRecord, TopicPartition};
use dohle_protocol::ErrorCode;
use dohle_regex::Pattern;
use tokio::time::Instant;

use crate::clients::Clients;
use crate::delivered::{Delivered, Watcher, partition_of};
use crate::error::RestError;
use crate::instance::InstanceSettings;
use crate::limits::{
    AUTO_COMMIT_INTERVAL, AUTO_COMMIT_INTERVAL_MIN, FETCH_BYTES_MAX, FIRST_ASSIGNMENT_WAIT_MAX, HELD_IDLE_MAX, LEAVE_TIMEOUT,
    POLL_RECORDS_MAX, READ_RECORDS_MAX, REJOINS_MAX,
};
use crate::receipt::{Receipt, WriteState};

const IDLE_POLL: Duration = Duration::from_secs(3600);
const POSITIONS_POLL: Duration = Duration::from_millis(20);

pub(crate) struct Reader {
    consumer: Consumer,
    wants: Wants,
    /// The subscription that the consumer still has, while the one in `wants` waits for the next read.
    replaced: Option<Wants>,
    delivered: Arc<Delivered>,
    auto_commit: bool,
    isolation: IsolationLevel,
    /// Until then, a read without a `timeout` waits for the positions of new partitions.
    positions_due: Instant,
    /// Read, and not delivered.
    held: VecDeque<ConsumerRecord>,
    held_bytes: usize,
    /// Met while nobody was there to be told.
    failure: Option<ConsumeError>,
    /// Refusals that were not told, since it last worked. They count across reads, which may be too short to meet several.
    rejoins: u32,
}

/// What the instance reads. The three ways exclude each other.
#[derive(Clone)]
pub(crate) enum Wants {
    Nothing,
    Topics(BTreeSet<String>),
    Pattern(Pattern),
    Partitions,
}

impl Wants {
    fn is_same_subscription(&self, other: &Wants) -> bool {
        match (self, other) {
            (Wants::Topics(topics), Wants::Topics(others)) => topics == others,
            (Wants::Pattern(pattern), Wants::Pattern(other)) => pattern.as_str() == other.as_str(),
            _ => false,
        }
    }
}

/// A topic on which the pattern exceeds its backtracking limit is not read.
pub(crate) fn is_subscribed(pattern: &Pattern, topic: &str) -> bool {
    let matched = pattern.is_match(topic);
    matched.inspect_err(|error| tracing::warn!("topic_pattern {:?} skips the topic {topic}: {error}", pattern.as_str())) == Ok(true)
}

/// When a read ends.
pub(crate) struct ReadWish {
    /// Of the request itself: then it is all the time there is.
    pub(crate) timeout: Option<Duration>,
    pub(crate) timeout_default: Duration,
    pub(crate) bytes_min: usize,
    pub(crate) bytes_max: usize,
}

impl Reader {
    pub(crate) async fn connect(settings: &InstanceSettings, delivered: Arc<Delivered>, clients: &Clients) -> Result<Reader, RestError> {
        let mut properties = clients.consumer_properties();
        properties.set("group.id", settings.group.as_str());
        properties.set("auto.offset.reset", settings.offset_reset.as_str());
        properties.set("enable.auto.commit", settings.auto_commit.to_string());
        properties.set_default("auto.commit.interval.ms", AUTO_COMMIT_INTERVAL.as_millis().to_string());
        properties.set_default("max.poll.records", POLL_RECORDS_MAX.to_string());
        properties.set_default("fetch.max.bytes", FETCH_BYTES_MAX.to_string());
        let mut config = ConsumerConfig::from_properties(&properties).map_err(RestError::invalid_consumer_config)?;
        if let Some(interval) = config.group.as_mut().and_then(|group| group.auto_commit_interval.as_mut()) {
            *interval = AUTO_COMMIT_INTERVAL_MIN.max(*interval);
        }
        let isolation = config.isolation;
        let mut consumer = clients.consumer(config).await?;
        consumer.set_listener(Watcher(delivered.clone()));
        Ok(Reader {
            consumer,
            wants: Wants::Nothing,
            replaced: None,
            delivered,
            auto_commit: settings.auto_commit,
            isolation,
            positions_due: Instant::now(),
            held: VecDeque::new(),
            held_bytes: 0,
            failure: None,
            rejoins: 0,
        })
    }

    pub(crate) fn wants(&self) -> &Wants {
        &self.wants
    }

    /// The client has received the first `seen` responses.
    pub(crate) fn acknowledge(&self, seen: u64) {
        self.delivered.acknowledge(seen);
    }

    /// Whether the last response is still being written. If it has failed, goes back to its first records.
    pub(crate) fn is_response_pending(&mut self) -> bool {
        if self.delivered.take_back_failed() {
            self.let_go();
        }
        self.delivered.last_response() != WriteState::Written
    }

    /// A rebalance resets the positions to the committed offsets. So without auto-commit, a later subscription takes effect only with the
    /// next read, as in Java: until then the client can commit what it has read.
    pub(crate) fn subscribe(&mut self, wants: Wants) -> Result<(), RestError> {
        let is_first = match (&self.wants, &wants) {
            (Wants::Nothing, _) => true,
            (Wants::Topics(_), Wants::Topics(_)) | (Wants::Pattern(_), Wants::Pattern(_)) => false,
            _ => return Err(exclusive()),
        };
        let replaced = std::mem::replace(&mut self.wants, wants);
        self.replaced.get_or_insert(replaced);
        if is_first || self.auto_commit {
            self.apply_subscription()?;
        }
        Ok(())
    }

    pub(crate) fn apply_subscription(&mut self) -> Result<(), RestError> {
        let Some(replaced) = self.replaced.take() else { return Ok(()) };
        if !replaced.is_same_subscription(&self.wants) {
            self.let_go();
        }
        self.subscribe_consumer()
    }

    fn subscribe_consumer(&mut self) -> Result<(), RestError> {
        match &self.wants {
            Wants::Topics(topics) => self.consumer.subscribe(topics.iter().map(String::as_str))?,
            Wants::Pattern(pattern) => {
                let pattern = pattern.clone();
                self.consumer.subscribe_matching(move |topic| is_subscribed(&pattern, topic))?;
            }
            Wants::Nothing | Wants::Partitions => {}
        }
        Ok(())
    }

    /// Leaves the group, or ends a manual assignment. With auto-commit, it commits first. Not cancel-safe.
    pub(crate) async fn unsubscribe(&mut self) -> Result<(), RestError> {
        let left = self.consumer.unsubscribe(LEAVE_TIMEOUT).await;
        let was_manual = matches!(self.wants, Wants::Partitions);
        self.wants = Wants::Nothing;
        self.replaced = None;
        self.held.clear();
        self.held_bytes = 0;
        self.failure = None;
        self.delivered.forget();
        match left {
            Err(error) if was_manual => tracing::warn!("failed to commit delivered offsets: {error}"),
            left => left?,
        }
        Ok(())
    }

    /// Partitions that stay assigned keep their positions.
    pub(crate) async fn assign(&mut self, partitions: BTreeSet<TopicPartition>) -> Result<(), RestError> {
        if !matches!(self.wants, Wants::Nothing | Wants::Partitions) {
            return Err(exclusive());
        }
        if self.auto_commit
            && let Err(error) = self.commit_positions(true).await
        {
            tracing::warn!("failed to commit delivered offsets: {}", error.message());
        }
        let before = BTreeSet::from_iter(self.consumer.assignment());
        self.delivered.revoke(before.difference(&partitions));
        self.delivered.assign(partitions.difference(&before));
        self.consumer
            .change_assignment(partitions.into_iter().map(|tp| (tp, StartAt::Committed)));
        self.wants = Wants::Partitions;
        self.failure = None;
        Ok(())
    }

    pub(crate) fn assignment(&self) -> Vec<TopicPartition> {
        self.consumer.assignment()
    }

    /// An error unless all of these are assigned. A rebalance in progress is given time to end.
    pub(crate) async fn must_have(&mut self, partitions: &[TopicPartition]) -> Result<(), RestError> {
        let missing = |consumer: &Consumer| {
            let assigned = consumer.assignment();
            partitions.iter().find(|tp| assigned.binary_search(tp).is_err())
        };
        if missing(&self.consumer).is_some() {
            self.apply_subscription()?;
            self.collect_records(Instant::now(), false).await;
        }
        self.finish_rebalance().await;
        match missing(&self.consumer) {
            Some(missing) => Err(RestError::illegal_state(format!("No current assignment for partition {missing}"))),
            None => Ok(()),
        }
    }

    async fn finish_rebalance(&mut self) {
        let deadline = Instant::now() + FIRST_ASSIGNMENT_WAIT_MAX;
        while self.failure.is_none() && Instant::now() < deadline {
            let is_subscribed = matches!(self.wants, Wants::Topics(_) | Wants::Pattern(_));
            let awaits_first = is_subscribed && self.delivered.assigned_at().is_none();
            if !awaits_first && !self.consumer.is_rebalancing() {
                return;
            }
            self.collect_records(deadline, false).await;
        }
    }

    /// Looks up offsets by time, with the consumer's connections and isolation level. -1 where no record is that late.
    pub(crate) async fn offsets_at(&mut self, times: &BTreeMap<TopicPartition, i64>) -> Result<BTreeMap<TopicPartition, i64>, RestError> {
        let admin = Admin::new(self.consumer.cluster().clone());
        let found = admin.list_offsets(times, self.isolation).await?;
        found.into_iter().map(|(tp, found)| Ok((tp, found?.offset))).collect()
    }

    pub(crate) fn seek(&mut self, to: BTreeMap<TopicPartition, i64>) -> Result<(), RestError> {
        self.failure = None;
        for (tp, offset) in to {
            self.consumer.seek(&tp, StartAt::Offset(offset))?;
            self.delivered.seek(&tp);
        }
        Ok(())
    }

    /// Fills what is held, until there is enough of it or the time is over. Records stay held until `deliver`, so that a request that
    /// is given up loses none.
    pub(crate) async fn read(&mut self, wish: &ReadWish) -> Result<(), RestError> {
        if matches!(self.wants, Wants::Nothing) {
            return Err(RestError::illegal_state(
                "Consumer is not subscribed to any topics or assigned any partitions",
            ));
        }
        self.apply_subscription()?;
        self.start_reading();
        let began = Instant::now();
        loop {
            self.drop_revoked();
            if !self.held.is_empty() && self.held_bytes >= wish.bytes_min.min(wish.bytes_max) {
                break;
            }
            if let Some(failure) = self.failure.take_if(|_| self.held.is_empty()) {
                if !is_refusal(&failure) || self.rejoins == REJOINS_MAX {
                    self.rejoins = 0;
                    return Err(failure.into());
                }
                // It may be of the past: this request may have brought the next token. A member that was refused does not try again by itself.
                self.rejoins += 1;
                self.subscribe_consumer()?;
            }
            if self.failure.is_some() {
                // Told when nothing is held any more.
                return Ok(());
            }
            let deadline = match (wish.timeout, self.delivered.assigned_at()) {
                (Some(timeout), _) => began + timeout,
                (None, Some(assigned_at)) => began.max(assigned_at) + wish.timeout_default,
                (None, None) => began + FIRST_ASSIGNMENT_WAIT_MAX.max(wish.timeout_default),
            };
            if Instant::now() < deadline {
                self.collect_records(deadline, true).await;
            } else if wish.timeout.is_none() && self.awaits_positions() {
                self.collect_records(Instant::now() + POSITIONS_POLL, true).await;
            } else {
                break;
            }
        }
        // What has arrived along with the first records.
        while self.held_bytes < wish.bytes_max && self.held.len() < READ_RECORDS_MAX {
            let before = self.held.len();
            self.collect_records(Instant::now(), true).await;
            if self.held.len() <= before {
                break;
            }
        }
        Ok(())
    }

    /// Java's consumer looks up a position in the first read, and so finds every commit that was made until then. The position that was
    /// looked up earlier counts only in place of the log's end.
    fn start_reading(&mut self) {
        for tp in self.delivered.start_reading() {
            let sought = self.consumer.seek(&tp, StartAt::Committed);
            sought.expect("it is assigned");
            self.failure.take_if(|failure| matches!(failure, ConsumeError::NoOffset { .. }));
            self.positions_due = Instant::now() + FIRST_ASSIGNMENT_WAIT_MAX;
        }
    }

    /// With `latest`, a client takes an empty response to mean that it will get every later record. That holds once the positions are known.
    fn awaits_positions(&mut self) -> bool {
        self.start_reading();
        let metadata = self.consumer.cluster().metadata();
        let may_have_leader = |tp: &TopicPartition| !metadata.topics.contains_key(&tp.topic) || metadata.leader(tp).is_some();
        let is_awaited = |tp: &TopicPartition| self.consumer.position(tp).is_none() && may_have_leader(tp);
        Instant::now() < self.positions_due && self.consumer.assignment().iter().any(is_awaited)
    }

    /// The held records that fit into a response; at least one, if any is held.
    pub(crate) fn deliverable(&mut self, bytes_max: usize) -> &[ConsumerRecord] {
        self.drop_revoked();
        let (mut count, mut bytes) = (0, 0);
        for record in self.held.iter().take(READ_RECORDS_MAX) {
            bytes += size_of(record);
            if count > 0 && bytes > bytes_max {
                break;
            }
            count += 1;
        }
        &self.held.make_contiguous()[..count]
    }

    /// Counts the first `count` of the `deliverable` records as delivered. The others stay held.
    pub(crate) fn deliver(&mut self, count: usize) -> Receipt {
        let (sent, rest) = self.held.make_contiguous().split_at(count);
        let receipt = self.delivered.send(sent, rest, self.consumer.positions());
        self.held_bytes -= sent.iter().map(size_of).sum::<usize>();
        self.held.drain(..count);
        receipt
    }

    /// Commits the position of every partition that has one, up to its first unacknowledged record.
    pub(crate) async fn commit_positions(&mut self, wait: bool) -> Result<(), RestError> {
        let mut offsets = self.consumer.positions();
        self.delivered.limit(&mut offsets);
        let mut committed = Ok(());
        if !offsets.is_empty() {
            committed = self.commit_once(offsets, wait).await;
        }
        if matches!(self.wants, Wants::Topics(_) | Wants::Pattern(_)) && committed.is_ok() {
            committed = self.commit_revoked(wait).await;
        }
        match committed {
            Err(ConsumeError::Client(error)) if is_of_deleted_topic(&error) => Ok(()),
            committed => Ok(committed?),
        }
    }

    /// Java's consumer would still own the partitions that were revoked after the last read. They are committed too, unless their new
    /// owner is already further.
    async fn commit_revoked(&mut self, wait: bool) -> Result<(), ConsumeError> {
        let mut offsets = self.delivered.revoked_since_read();
        if offsets.is_empty() {
            return Ok(());
        }
        let committed = self.consumer.committed(&Vec::from_iter(offsets.keys().cloned())).await?;
        offsets.retain(|tp, next| committed.get(tp).is_none_or(|committed| committed.offset < next.offset));
        self.commit(offsets, wait).await
    }

    /// A client cannot know of a rebalance between its requests, so a commit that fails for that reason is repeated after it.
    pub(crate) async fn commit(&mut self, offsets: Offsets, wait: bool) -> Result<(), ConsumeError> {
        match self.commit_once(offsets.clone(), wait).await {
            Err(ConsumeError::Client(error)) if is_of_rebalance(&error) => {
                self.finish_rebalance().await;
                self.commit_once(offsets, wait).await
            }
            committed => committed,
        }
    }

    async fn commit_once(&mut self, offsets: Offsets, wait: bool) -> Result<(), ConsumeError> {
        let pending = self.consumer.start_commit_of(offsets)?;
        if wait {
            pending.wait().await?;
        }
        Ok(())
    }

    pub(crate) fn committed(&self, partitions: &[TopicPartition]) -> impl Future<Output = Result<Offsets, ConsumeError>> + Send + use<> {
        self.consumer.committed(partitions)
    }

    /// Keeps the reader in its group, and commits what is due; until it is dropped. Nothing is fetched, and what has been is let go soon.
    pub(crate) async fn tend(&mut self) {
        let mut lets_go_at = Some(Instant::now() + HELD_IDLE_MAX);
        while self.failure.is_none() {
            self.drop_revoked();
            let wake = lets_go_at.unwrap_or_else(|| Instant::now() + IDLE_POLL);
            self.collect_records(wake, false).await;
            if self.failure.is_none() && lets_go_at.take_if(|at| *at <= Instant::now()).is_some() {
                self.let_go();
            }
        }
        std::future::pending().await
    }

    /// What was fetched and not delivered is fetched again when somebody reads.
    fn let_go(&mut self) {
        let held = self.delivered.release_held();
        for tp in self.consumer.assignment() {
            let held = held.get(&tp).map(|first| (first.offset, first.leader_epoch));
            if let Some((offset, epoch)) = held.or_else(|| self.consumer.position_with_epoch(&tp)) {
                let sought = self.consumer.seek_with_epoch(&tp, offset, epoch);
                sought.expect("it is assigned");
            }
        }
        self.held = VecDeque::new();
        self.held_bytes = 0;
    }

    pub(crate) async fn close(mut self, seen: u64) {
        self.delivered.acknowledge(seen);
        if let Err(error) = self.unsubscribe().await {
            tracing::warn!("failed to close a consumer instance cleanly: {}", error.message());
        }
    }

    /// One step: some records, a rebalance, a commit, or the deadline. Without `reads` only what keeps the reader in its group.
    async fn collect_records(&mut self, deadline: Instant, reads: bool) {
        if reads {
            self.start_reading();
        }
        let paused = match reads {
            true => self.consumer.resume(&self.consumer.paused()),
            false => self.consumer.pause(&self.consumer.assignment()),
        };
        paused.expect("they are its own partitions");
        let assignment_changes = self.delivered.assignment_changes();
        let polled = tokio::select! {
            // New partitions must be started or paused before the consumer fetches from them.
            biased;
            () = assignment_changes => return,
            polled = self.consumer.poll(deadline.saturating_duration_since(Instant::now())) => polled,
        };
        match polled {
            Ok(records) => {
                if self.consumer.membership().is_some() || !records.is_empty() {
                    self.rejoins = 0;
                }
                self.drop_revoked();
                self.held_bytes += records.iter().map(size_of).sum::<usize>();
                self.delivered.hold(&records);
                self.held.extend(records);
            }
            Err(error) => self.failure = Some(error),
        }
    }

    /// Drops the held records of partitions that were revoked, or whose position has been moved.
    fn drop_revoked(&mut self) {
        let revoked = self.delivered.take_revoked();
        if !revoked.is_empty() {
            self.held.retain(|record| !revoked.contains(&partition_of(record)));
            self.held_bytes = self.held.iter().map(size_of).sum();
        }
    }
}

/// What counts for `max_bytes` and `fetch.min.bytes`.
pub(crate) fn size_of(record: &ConsumerRecord) -> usize {
    let headers = record.headers.iter().flat_map(|header| [Some(&header.key), header.value.as_ref()]);
    let parts = [record.key.as_ref(), record.value.as_ref()].into_iter().chain(headers);
    parts.flatten().map(|bytes| bytes.len()).sum()
}

/// The commit succeeded, except for the offsets of a deleted topic, in which nothing is left to resume.
fn is_of_deleted_topic(error: &ClientError) -> bool {
    error.code() == Some(ErrorCode::InconsistentTopicId)
}

fn is_of_rebalance(error: &ClientError) -> bool {
    matches!(
        error.code(),
        Some(ErrorCode::RebalanceInProgress | ErrorCode::IllegalGeneration | ErrorCode::UnknownMemberId)
    )
}

/// Of the login, or of the right to be in the group.
fn is_refusal(failure: &ConsumeError) -> bool {
    let (ConsumeError::Client(error) | ConsumeError::Partition { reason: error, .. }) = failure else {
        return false;
    };
    matches!(
        error.code(),
        Some(ErrorCode::SaslAuthenticationFailed | ErrorCode::GroupAuthorizationFailed)
    )
}

fn exclusive() -> RestError {
    RestError::illegal_state("Subscription to topics, partitions and pattern are mutually exclusive")
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use dohle_protocol::batch::TimestampType;
    use dohle_protocol::record::Header;

    #[test]
    fn headers_count_as_keys_and_values_do() {
        let record = ConsumerRecord {
            topic: "t".into(),
            partition: 0,
            offset: 0,
            leader_epoch: 0,
            timestamp_ms: 0,
            timestamp_type: TimestampType::CreateTime,
            key: Some(Bytes::from_static(b"k")),
            value: Some(Bytes::from_static(b"va")),
            headers: vec![Header::new("abc", "defg")],
        };
        assert_eq!(size_of(&record), 10);
    }
}
