//! Monitors a consumer of the agent: shows its lag, records what the cluster deletes before it is read, and commits where reading begins
//! and resumes, so that a restart skips no records.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dohle_client::consumer::{Gap, OffsetAndMetadata, Offsets, PendingCommit, RebalanceListener};
use dohle_client::{Consumer, ConsumerConfig, ConsumerRecord, TopicPartition};
use dohle_protocol::ErrorCode;
use parking_lot::Mutex;
use uuid::Uuid;

use super::lag::Lag;
use super::probe::{Findings, Probe};
use super::subscription::{Subscription, reader_name};
use super::topic_file::{Identities, TopicFile};
use super::unread::{self, Unread};
use super::writer::Written;
use crate::in_memory::Marker;
use crate::loss::{Loss, Losses};
use crate::positions::Positions;

/// A broker that has just started may not know a topic yet. One that is missing for this long is deleted.
const MISSING_MAX: Duration = Duration::from_secs(5);

/// While polls return records that were fetched earlier, all partitions are checked only so often.
const FULL_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// What outlives a consumer.
#[derive(Clone)]
pub(crate) struct Watched {
    pub(crate) positions: Arc<Positions>,
    pub(crate) losses: Losses,
    pub(crate) file: TopicFile,
    /// What the agent itself has written to the topic.
    pub(crate) written: Arc<Written>,
}

pub(crate) struct Watch {
    watched: Watched,
    /// Cluster id and group.
    reader: String,
    identities: Identities,
    /// Whether the file shows that the first start is over.
    has_started: bool,
    gaps: Gaps,
    lag: Lag,
    unread: Unread,
    probe: Probe,
    /// Topics that do not exist, and since when; `None` once that is reported.
    missing: BTreeMap<Arc<str>, Option<Instant>>,
    committed: BTreeMap<TopicPartition, i64>,
    committing: Option<PendingCommit>,
    marker: Option<Marker>,
    last_full_check: Instant,
}

/// What a poll has found.
#[derive(Default)]
pub(crate) struct NotedLosses {
    /// Records that retention has deleted.
    pub(crate) expired: usize,
    /// Offsets of earlier records of these topics must not be committed.
    pub(crate) recreated: Vec<Arc<str>>,
}

#[derive(Clone, Default)]
struct Gaps(Arc<Mutex<Vec<Gap>>>);

impl RebalanceListener for Gaps {
    fn skipped(&mut self, gap: &Gap) {
        self.0.lock().push(gap.clone());
    }
}

impl Watch {
    /// For a consumer that has just subscribed to the topics.
    pub(crate) fn new(watched: Watched, consumer: &mut Consumer, config: &ConsumerConfig, topics: &Subscription) -> Watch {
        let reader = reader_name(consumer.cluster(), config);
        let saved = watched.file.read(&reader);
        let has_started = saved.is_some();
        let mut identities = saved.unwrap_or_default();
        identities.retain(|topic, _| topics.contains(topic));
        for (topic, identity) in &identities {
            consumer.restore_topic_identity(Arc::clone(topic), *identity);
        }
        watched.file.record_crashes(&watched.losses);
        let gaps = Gaps::default();
        consumer.set_listener(gaps.clone());
        consumer.avoid_skipping();
        Watch {
            lag: Lag::new(Arc::clone(&watched.positions)),
            watched,
            reader,
            identities,
            has_started,
            gaps,
            unread: Unread::default(),
            probe: Probe::default(),
            missing: BTreeMap::new(),
            committed: BTreeMap::new(),
            committing: None,
            marker: None,
            last_full_check: Instant::now(),
        }
    }

    /// The record before `next` is delivered, with all that were read earlier. The caller commits `next`.
    pub(crate) fn deliver(&mut self, partition: &TopicPartition, next: &OffsetAndMetadata) {
        self.committed.insert(partition.clone(), next.offset);
        self.lag.deliver(partition, next.offset, next.leader_epoch);
    }

    /// Whether the caller holds events of a deleted topic, which a crash would lose.
    pub(crate) fn set_holds_deleted(&mut self, holds: bool) {
        if holds != self.marker.is_some() {
            self.marker = holds.then(|| self.watched.file.marker()).flatten();
        }
    }

    /// After each poll, before its records are passed on.
    pub(crate) fn note(&mut self, consumer: &mut Consumer, polled: &[ConsumerRecord]) -> NotedLosses {
        let mut noted = NotedLosses::default();
        let gaps = std::mem::take(&mut *self.gaps.0.lock());
        let partitions = Vec::from_iter(super::runs(polled).into_iter().map(|(partition, _)| partition));
        let is_routine = gaps.is_empty() && !polled.is_empty() && partitions.iter().all(|partition| self.unread.0.contains_key(partition));
        if is_routine && consumer.prefetched_bytes() > 0 && self.last_full_check.elapsed() < FULL_CHECK_INTERVAL {
            self.follow_positions(consumer, &partitions);
            self.lag.read(polled);
            return noted;
        }
        self.last_full_check = Instant::now();
        for gap in gaps {
            match gap {
                Gap::OutOfRange { partition, from, to } => {
                    if to < from {
                        self.committed.remove(&partition);
                    }
                    let loss = self.unread.skipped(&partition, from, to);
                    self.record_expired(loss, &mut noted);
                }
                Gap::TopicRecreated { topic, unread } => {
                    for last in unread {
                        if let Some(known) = self.unread.0.get_mut(&last.partition) {
                            known.end = known.end.max(last.end.unwrap_or(0));
                        }
                    }
                    self.note_recreated(&topic);
                    noted.recreated.push(topic);
                }
                _ => {}
            }
        }
        let owned = consumer.assignment();
        self.follow_identities(consumer, &owned);
        self.follow_positions(consumer, &owned);
        if let Some(findings) = self.probe.take() {
            self.note_bounds(&findings, &owned, &mut noted);
            self.note_missing(&findings);
        }
        self.forget_deleted(&owned);
        let metadata = consumer.cluster().metadata();
        let is_fetched = |partition: &TopicPartition| {
            owned.binary_search(partition).is_ok() && metadata.leader(partition).is_some() && !self.missing.contains_key(&partition.topic)
        };
        if !consumer.paused().is_empty() || !self.unread.0.keys().all(is_fetched) {
            self.probe.start(consumer.cluster(), self.unread.0.keys().cloned());
        }
        let end = |partition: &TopicPartition| self.unread.0.get(partition).map(|known| known.end);
        self.lag.read(polled);
        self.lag.show(consumer, &owned, end);
        self.commit_positions(consumer, &owned);
        noted
    }

    fn record_expired(&self, loss: Option<Loss>, noted: &mut NotedLosses) {
        if let Some(loss) = loss {
            noted.expired += loss.events.unwrap_or(0) as usize;
            self.watched.losses.record(loss);
        }
    }

    fn note_recreated(&mut self, topic: &Arc<str>) {
        // The last probe may have seen the old topic's end.
        if let Some(findings) = self.probe.take() {
            self.extend_ends(&findings);
        }
        self.add_written();
        let count = self.unread.remove_topic(topic);
        let is_reported = self.missing.remove(topic) == Some(None);
        if count > 0 || !is_reported {
            self.watched.losses.record(unread::deleted(topic, count, "deleted and recreated"));
        }
        self.lag.forget(topic);
        self.committed.retain(|partition, _| partition.topic != *topic);
    }

    fn add_written(&mut self) {
        for (partition, known) in &mut self.unread.0 {
            known.end = known.end.max(self.watched.written.end(known.topic_id, partition.partition));
        }
    }

    fn follow_identities(&mut self, consumer: &Consumer, owned: &[TopicPartition]) {
        let topics = self.identities.keys().chain(owned.iter().map(|partition| &partition.topic));
        let current = topics.filter_map(|topic| Some((Arc::clone(topic), consumer.topic_identity(topic)?)));
        let current: Identities = current.collect();
        if current == self.identities && (self.has_started || consumer.is_rebalancing()) {
            return;
        }
        self.has_started = true;
        for (topic, identity) in current.iter().filter(|(topic, _)| !self.identities.contains_key(*topic)) {
            if self.watched.written.has_other_topic(identity.id) {
                let loss = unread::deleted(topic, 0, "deleted and recreated before it was first read");
                self.watched.losses.record(loss);
            }
        }
        self.watched.file.write(&self.reader, &current);
        self.identities = current;
    }

    fn follow_positions(&mut self, consumer: &Consumer, owned: &[TopicPartition]) {
        for partition in owned {
            let Some(position) = consumer.position(partition) else { continue };
            let known = self.unread.0.entry(partition.clone()).or_default();
            known.topic_id = self.identities.get(&partition.topic).map_or(Uuid::nil(), |identity| identity.id);
            known.position = position;
            known.fetched = consumer.fetch_position(partition).unwrap_or(known.fetched);
            known.end = known.end.max(consumer.ends(partition).map_or(0, |ends| ends.high_watermark));
        }
    }

    fn extend_ends(&mut self, findings: &Findings) {
        for (partition, bounds) in &findings.bounds {
            if let Some(known) = self.unread.0.get_mut(partition).filter(|known| known.topic_id == bounds.topic_id) {
                known.end = known.end.max(bounds.end);
            }
        }
    }

    fn note_bounds(&mut self, findings: &Findings, owned: &[TopicPartition], noted: &mut NotedLosses) {
        self.extend_ends(findings);
        for (partition, bounds) in &findings.bounds {
            let Some(known) = self.unread.0.get_mut(partition).filter(|known| known.topic_id == bounds.topic_id) else {
                continue;
            };
            if owned.binary_search(partition).is_ok() {
                let loss = unread::expired(partition, known.lose_up_to(bounds.start));
                self.record_expired(loss, noted);
            } else {
                // It still exists, so it has gone to another member.
                self.unread.0.remove(partition);
            }
        }
    }

    fn note_missing(&mut self, findings: &Findings) {
        // A topic that is back may be a new one, which the consumer has yet to report.
        let is_back = |topic: &Arc<str>| {
            let id = self.identities.get(topic).map_or(Uuid::nil(), |identity| identity.id);
            let mut found = findings.bounds.iter();
            found.any(|(partition, bounds)| partition.topic == *topic && bounds.topic_id == id)
        };
        self.missing.retain(|topic, _| !is_back(topic));
        for topic in &findings.missing {
            let since = self.missing.entry(Arc::clone(topic)).or_insert_with(|| Some(Instant::now()));
            if since.take_if(|since| since.elapsed() >= MISSING_MAX).is_some() {
                self.add_written();
                let partitions = self.unread.0.iter_mut().filter(|(partition, _)| partition.topic == *topic);
                let count = partitions.map(|(_, known)| known.lose_up_to(known.end)).sum();
                self.watched.losses.record(unread::deleted(topic, count, "deleted"));
            }
        }
    }

    /// Stops probing the topics whose deletion is reported and whose partitions are revoked. Most never come back.
    fn forget_deleted(&mut self, owned: &[TopicPartition]) {
        self.missing.retain(|topic, since| {
            if since.is_some() {
                return self.unread.0.keys().any(|partition| partition.topic == *topic);
            }
            if owned.iter().any(|partition| partition.topic == *topic) {
                return true;
            }
            // What was fetched and not yet returned went with the partitions.
            let count = self.unread.remove_topic(topic);
            if count > 0 {
                self.watched.losses.record(unread::deleted(topic, count, "deleted"));
            }
            self.identities.contains_key(topic)
        });
    }

    /// Commits the positions that no delivery will: where reading began, and behind a gap.
    fn commit_positions(&mut self, consumer: &mut Consumer, owned: &[TopicPartition]) {
        match self.committing.as_mut().map(PendingCommit::outcome) {
            Some(None) => return,
            // Offsets of a deleted topic are not worth another attempt; the others were committed.
            Some(Some(Err(error))) if error.code() != Some(ErrorCode::InconsistentTopicId) => self.committed.clear(),
            Some(Some(_)) | None => {}
        }
        self.committing = None;
        self.committed.retain(|partition, _| owned.binary_search(partition).is_ok());
        let open = owned.iter().filter_map(|partition| {
            let (next, epoch) = self.lag.first_undelivered(consumer, partition)?;
            (self.committed.get(partition) < Some(&next)).then(|| (partition.clone(), with_epoch(next, epoch)))
        });
        let open: Offsets = open.collect();
        if !open.is_empty()
            && let Ok(pending) = consumer.start_commit_of(open.clone())
        {
            self.committed
                .extend(open.into_iter().map(|(partition, next)| (partition, next.offset)));
            self.committing = Some(pending);
        }
    }
}

/// With the epoch, the group's next reader detects a truncation below the offset.
pub(crate) fn with_epoch(offset: i64, leader_epoch: i32) -> OffsetAndMetadata {
    OffsetAndMetadata {
        leader_epoch,
        ..OffsetAndMetadata::new(offset)
    }
}
