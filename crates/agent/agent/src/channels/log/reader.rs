//! The task that reads the topic of a channel, as a member of its group.
//!
//! It polls all the time, also while the destination is away for a day: a member that does not poll loses its partitions. Until the taker has room for
//! more, the partitions are paused, and nothing is fetched.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use dohle_client::consumer::{ConsumeError, Offsets};
use dohle_client::{Consumer, ConsumerConfig, ConsumerRecord, TopicPartition};
use dohle_service::clock::now_ms;
use tokio::sync::{mpsc, oneshot};

use super::{ChannelTopic, Format, Tags};
use crate::counters::ChannelCounters;
use crate::event::{EventId, Taken};
use crate::failure::Failure;
use crate::kafka::{Subscription, Watch, Watched, with_epoch};
use crate::limits::BACKOFF;
use crate::loss::Loss;
use crate::outage::Outage;

/// How long one poll waits for records.
const POLL: Duration = Duration::from_secs(1);

/// How long the group is given to hear that its member leaves.
const LEAVE_MAX: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub(super) struct Reader {
    pub(super) config: ConsumerConfig,
    pub(super) topic: Arc<str>,
    pub(super) setup: Arc<ChannelTopic>,
    pub(super) format: Format,
    pub(super) tags: Arc<Tags>,
    pub(super) watched: Watched,
    pub(super) counters: Arc<ChannelCounters>,
}

/// Where the group is to go on.
pub(super) struct Commit {
    pub(super) runs: Vec<DeliveredRun>,
    pub(super) done: oneshot::Sender<Result<(), Failure>>,
}

/// Consecutive events of one partition.
pub(super) struct DeliveredRun {
    pub(super) last: EventId,
    /// Of the last event.
    pub(super) leader_epoch: i32,
    pub(super) count: usize,
}

/// Events that are read and not delivered. Those of a topic that has been recreated since exist nowhere else.
#[derive(Default)]
struct Held {
    /// Not passed to the taker yet.
    ahead: Vec<Taken>,
    /// The name of the log that was read last.
    current: Arc<str>,
    /// By the name of their log, including those that the taker has.
    counts: BTreeMap<Arc<str>, usize>,
}

impl Held {
    fn release(&mut self, log: &str, count: usize) {
        if let Some(held) = self.counts.get_mut(log) {
            *held = held.saturating_sub(count);
        }
        self.counts.retain(|_, held| *held > 0);
    }

    /// Whoever has got a partition meanwhile reads it from what is committed, unless the log is not the `existing` one any more.
    fn take_ahead(&mut self, owned: &[TopicPartition], existing: Option<&str>) -> Vec<Taken> {
        let mut ahead = std::mem::take(&mut self.ahead);
        if existing != Some(&*self.current) {
            return ahead;
        }
        let is_owned = |id: &EventId| owned.binary_search_by_key(&id.partition, |owned| owned.partition).is_ok();
        let before = ahead.len();
        ahead.retain(|taken| is_owned(&taken.id) || taken.id.channel != self.current);
        self.release(&Arc::clone(&self.current), before - ahead.len());
        ahead
    }

    fn of_deleted_topics(&self) -> usize {
        let deleted = self.counts.iter().filter(|(log, _)| **log != self.current);
        deleted.map(|(_, count)| count).sum()
    }
}

impl Reader {
    /// Until the taker hangs up.
    pub(super) async fn run(self, events: mpsc::Sender<Vec<Taken>>, commits: mpsc::Receiver<Commit>) {
        let mut held = Held::default();
        self.keep_reading(events, commits, &mut held).await;
        if held.of_deleted_topics() > 0 {
            self.watched.losses.record(Loss {
                events: Some(held.of_deleted_topics() as u64),
                bytes: None,
                origin: self.topic.to_string(),
                reason: "they were read before the topic was deleted, and the sink stopped before it could deliver them".to_owned(),
            });
        }
    }

    /// Begins anew after an error.
    async fn keep_reading(&self, events: mpsc::Sender<Vec<Taken>>, mut commits: mpsc::Receiver<Commit>, held: &mut Held) {
        let mut outage = Outage::of(format!("the reader of topic {}", self.topic));
        let mut backoff = BACKOFF;
        loop {
            let connect = async {
                self.setup.ready().await;
                self.subscription().connect(&self.config, &self.watched.file).await
            };
            let connected = tokio::select! {
                () = events.closed() => return,
                connected = Box::pin(connect) => connected,
            };
            let failure = match connected {
                Ok(consumer) => match self.read(consumer, &events, &mut commits, &mut outage, held).await {
                    Ok(()) => return,
                    Err(error) => Failure::new(error),
                },
                Err(failure) => failure,
            };
            outage.goes_on(&failure);
            tokio::select! {
                () = events.closed() => return,
                () = tokio::time::sleep(backoff.next_delay()) => {}
            }
        }
    }

    fn subscription(&self) -> Subscription {
        Subscription::Named(vec![Arc::clone(&self.topic)])
    }

    async fn read(
        &self,
        mut consumer: Consumer,
        events: &mpsc::Sender<Vec<Taken>>,
        commits: &mut mpsc::Receiver<Commit>,
        outage: &mut Outage,
        held: &mut Held,
    ) -> Result<(), ConsumeError> {
        let mut watch = Watch::new(self.watched.clone(), &mut consumer, &self.config, &self.subscription());
        loop {
            watch.set_holds_deleted(held.of_deleted_topics() > 0);
            tokio::select! {
                biased;
                commit = commits.recv() => match commit {
                    Some(commit) => {
                        commit.runs.iter().for_each(|run| held.release(&run.last.channel, run.count));
                        let offsets = self.deliver(&consumer, &mut watch, &commit);
                        start_commit(&mut consumer, offsets, commit, Arc::clone(&self.tags));
                    }
                    None => break,
                },
                permit = events.reserve(), if !held.ahead.is_empty() => {
                    let Ok(permit) = permit else { break };
                    let owned = consumer.assignment();
                    let existing = consumer.cluster().metadata().topic(&self.topic).map(|_| self.name_of_log(&consumer));
                    permit.send(held.take_ahead(&owned, existing.as_deref()));
                    consumer.resume(&owned)?;
                }
                polled = consumer.poll(POLL) => {
                    let polled = polled?;
                    let noted = watch.note(&mut consumer, &polled);
                    self.counters.expired.add(noted.expired);
                    self.tags.note_ends(unread_ends(&consumer, &polled));
                    if !polled.is_empty() || !noted.recreated.is_empty() {
                        held.current = self.name_of_log(&consumer);
                        *held.counts.entry(Arc::clone(&held.current)).or_default() += polled.len();
                        let tagged = polled.iter().zip(self.tags.of(&polled, now_ms()));
                        held.ahead.extend(tagged.map(|(record, tag)| self.taken(record, &held.current, tag)));
                    }
                    if !held.ahead.is_empty() {
                        let owned = consumer.assignment();
                        consumer.pause(&owned)?;
                    }
                    outage.ends();
                }
            }
        }
        if let Err(error) = consumer.close(LEAVE_MAX).await {
            tracing::debug!("cannot leave the consumer group cleanly: {error}");
        }
        Ok(())
    }

    /// Topics of one name are in other clusters, too, and come again after they were deleted: events of different ones must not have the same ids.
    fn name_of_log(&self, consumer: &Consumer) -> Arc<str> {
        let id = consumer
            .topic_identity(&self.topic)
            .map(|identity| identity.id.simple().to_string());
        let id = id.or_else(|| consumer.cluster().metadata().cluster_id.clone());
        id.map_or_else(|| Arc::clone(&self.topic), |id| format!("{}-{id}", self.topic).into())
    }

    /// Returns the offsets to commit: only of partitions that this member still owns, in the topic that it reads now.
    fn deliver(&self, consumer: &Consumer, watch: &mut Watch, commit: &Commit) -> Offsets {
        let (owned, log) = (consumer.assignment(), self.name_of_log(consumer));
        let mut offsets = Offsets::new();
        for run in commit.runs.iter().filter(|run| run.last.channel == log) {
            let partition = TopicPartition::new(Arc::clone(&self.topic), run.last.partition);
            if owned.binary_search(&partition).is_ok() {
                let next = with_epoch(run.last.offset + 1, run.leader_epoch);
                watch.deliver(&partition, &next);
                offsets.insert(partition, next);
            }
        }
        offsets
    }

    fn taken(&self, record: &ConsumerRecord, log: &Arc<str>, tag: Option<u64>) -> Taken {
        Taken {
            event: self.format.event(record),
            id: EventId {
                channel: Arc::clone(log),
                partition: record.partition,
                offset: record.offset,
                tag,
            },
            leader_epoch: record.leader_epoch,
        }
    }
}

/// The end offsets of the fetched partitions; 0 for those that had nothing to read before this poll.
fn unread_ends(consumer: &Consumer, polled: &[ConsumerRecord]) -> impl Iterator<Item = (i32, i64)> {
    let runs = polled.chunk_by(|one, next| one.partition == next.partition);
    let polled = LazyCell::new(|| BTreeSet::from_iter(runs.map(|run| run[0].partition)));
    consumer.assignment().into_iter().filter_map(move |owned| {
        let end = consumer.ends(&owned)?.high_watermark;
        let has_unread = polled.contains(&owned.partition) || consumer.position(&owned)? < end;
        Some((owned.partition, if has_unread { end } else { 0 }))
    })
}

/// Starts it; commits are carried out one after the other.
fn start_commit(consumer: &mut Consumer, offsets: Offsets, commit: Commit, tags: Arc<Tags>) {
    let committed = Vec::from_iter(offsets.iter().map(|(owned, next)| (owned.partition, next.offset)));
    match consumer.start_commit_of(offsets) {
        Ok(pending) => {
            tokio::spawn(async move {
                let outcome = pending.wait().await.inspect(|()| tags.note_commit(&committed));
                // The taker may not want to know any more.
                let _ = commit.done.send(outcome.map_err(Failure::from));
            });
        }
        Err(error) => drop(commit.done.send(Err(Failure::new(error)))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::Event;

    #[test]
    fn events_of_a_revoked_partition_are_only_dropped_if_they_can_be_read_again() {
        for (existing, passed) in [(Some("t-1"), 0), (Some("t-2"), 1), (None, 1)] {
            let current: Arc<str> = "t-1".into();
            let id = EventId {
                channel: Arc::clone(&current),
                partition: 0,
                offset: 7,
                tag: None,
            };
            let event = Event::new("event");
            let mut held = Held {
                ahead: vec![Taken {
                    event,
                    id,
                    leader_epoch: 0,
                }],
                counts: BTreeMap::from([(Arc::clone(&current), 1)]),
                current,
            };
            assert_eq!(held.take_ahead(&[], existing).len(), passed);
            assert_eq!(held.counts.values().sum::<usize>(), passed);
        }
    }
}
