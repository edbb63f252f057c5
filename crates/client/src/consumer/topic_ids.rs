//! Ties positions to topic ids, so that a topic that is deleted and created again is read from its beginning.
//!
//! Java's consumer keeps its position in that case, and skips as many records of the new topic as it had read of the old one.
//!
//! Cached metadata may be older than a position, so an id is only adopted from the metadata of a lookup, or from a successful fetch.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use uuid::Uuid;

use super::gap::{Gap, Unread};
use super::group::Stage;
use super::offsets::Offsets;
use super::{Consumer, StartAt};
use crate::cluster_metadata::{Topic, TopicPartition};
use crate::config::OffsetReset;
use crate::limits::TOPICS_REMEMBERED_MAX;

/// Distinguishes a topic from earlier and later topics of the same name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TopicIdentity {
    pub id: Uuid,
    /// Partitions from this index on were created after reading began. 0 if the whole topic was.
    pub first_new_partition: i32,
}

/// Outlives a rebalance, during which a topic may be recreated too.
pub(super) struct KnownTopic {
    identity: TopicIdentity,
    partition_count: usize,
    /// By partition, the position in the deleted topic of this name.
    old_positions: BTreeMap<i32, i64>,
}

impl Consumer {
    /// The topic that the records of the last `poll` belong to. Unknown before it is first read, and with brokers older than Kafka 2.8.
    pub fn topic_identity(&self, topic: &str) -> Option<TopicIdentity> {
        self.topics.get(topic).map(|known| known.identity)
    }

    /// Restores what an earlier consumer knew, so that a recreation in between is noticed. Call it after `subscribe` or `assign`.
    pub fn restore_topic_identity(&mut self, topic: Arc<str>, identity: TopicIdentity) {
        let known = KnownTopic {
            identity,
            partition_count: 0,
            old_positions: BTreeMap::new(),
        };
        self.topics.insert(topic, known);
        self.followed_metadata = Weak::new();
    }

    pub(super) fn adopt_topic(&mut self, topic: &Topic) {
        if topic.id.is_nil() {
            return;
        }
        if let Some(known) = self.topics.get_mut(&topic.name) {
            if known.identity.id == topic.id {
                known.partition_count = topic.partitions.len();
            }
            return;
        }
        if self.topics.len() >= TOPICS_REMEMBERED_MAX + self.partitions.len() {
            let partitions = &self.partitions;
            self.topics.retain(|name, _| {
                let first = partitions.range(TopicPartition::new(name.clone(), 0)..).next();
                first.is_some_and(|(tp, _)| tp.topic == *name)
            });
        }
        let known = KnownTopic {
            identity: TopicIdentity {
                id: topic.id,
                first_new_partition: topic.partitions.len() as i32,
            },
            partition_count: topic.partitions.len(),
            old_positions: BTreeMap::new(),
        };
        self.topics.insert(topic.name.clone(), known);
        self.followed_metadata = Weak::new();
    }

    /// Starts over in every topic that has another id in the cluster's metadata.
    pub(super) fn follow_topics(&mut self) {
        let metadata = self.cluster.metadata();
        let replaced = |(name, known): (&Arc<str>, &KnownTopic)| {
            let topic = metadata.topic(name)?;
            (!topic.id.is_nil() && topic.id != known.identity.id).then_some(topic)
        };
        if self.followed_metadata.as_ptr() != Arc::as_ptr(&metadata) {
            self.followed_metadata = Arc::downgrade(&metadata);
            let recreated: Vec<&Topic> = self.topics.iter().filter_map(replaced).collect();
            recreated.into_iter().for_each(|topic| self.start_over(topic));
        }
        if self.needs_rebalance
            && let Some(membership) = self.group.as_ref().and_then(|group| group.membership.as_ref())
            && matches!(membership.stage(), Stage::Settled)
        {
            membership.link.must_join(false);
            self.needs_rebalance = false;
        }
    }

    fn start_over(&mut self, topic: &Topic) {
        // Everything in the new topic was written after the old position, so `latest` must not skip it. `none` asks for an error.
        let start = match self.config.offset_reset {
            OffsetReset::Fail => StartAt::Committed,
            OffsetReset::Earliest | OffsetReset::Latest => StartAt::Earliest,
        };
        let mut unread = Vec::new();
        for (tp, progress) in self.partitions.iter_mut().filter(|(tp, _)| tp.topic == topic.name) {
            unread.extend(progress.position.map(|position| Unread {
                partition: tp.clone(),
                position,
                end: progress.ends.map(|ends| ends.high_watermark),
            }));
            // A partition that has just been assigned looks up its start again: another member may have read the new topic.
            let is_fresh = progress.position.is_none() && progress.start != StartAt::Latest;
            progress.restart(if is_fresh { progress.start } else { start });
            (progress.committed, progress.ends) = (None, None);
        }
        self.fetched.retain(|tp| tp.topic != topic.name);
        self.replan();
        let known = KnownTopic {
            identity: TopicIdentity {
                id: topic.id,
                first_new_partition: 0,
            },
            partition_count: topic.partitions.len(),
            old_positions: unread.iter().map(|old| (old.partition.partition, old.position)).collect(),
        };
        let old = self.topics.insert(topic.name.clone(), known);
        if let Some(group) = &mut self.group {
            if let Some((offsets, _)) = &mut group.auto_commit {
                offsets.retain(|tp, _| tp.topic != topic.name);
            }
            self.needs_rebalance |= old.is_some_and(|old| match old.partition_count {
                // Known from before a restart, after which a static member gets its old assignment back.
                0 => group.config.instance_id.is_some(),
                count => count != topic.partitions.len(),
            });
        }
        let topic = topic.name.clone();
        self.report(&Gap::TopicRecreated { topic, unread });
    }

    pub(super) fn report(&mut self, gap: &Gap) {
        if !self.avoids_skipping {
            tracing::warn!("{gap}");
        }
        self.listener.skipped(gap);
    }

    /// Whether all records of the partition were written after reading began.
    pub(super) fn is_new(&self, partition: &TopicPartition) -> bool {
        if let Some(counts) = &self.latest_limit
            && partition.partition as usize >= counts.get(&partition.topic).copied().unwrap_or(0)
        {
            return true;
        }
        self.topic_identity(&partition.topic).is_some_and(|identity| {
            identity.first_new_partition == 0 || (self.avoids_skipping && partition.partition >= identity.first_new_partition)
        })
    }

    /// Removes the offsets that can only come from a deleted topic, and returns the ids of the topics that the others belong to.
    pub(super) fn identify(&self, offsets: &mut Offsets) -> BTreeMap<Arc<str>, Uuid> {
        let mut ids = BTreeMap::new();
        offsets.retain(|tp, next| {
            let Some(known) = self.topics.get(&tp.topic) else { return true };
            let was_reached = known.old_positions.get(&tp.partition).is_some_and(|old| next.offset <= *old);
            let is_ahead = self
                .partitions
                .get(tp)
                .is_some_and(|progress| progress.position < Some(next.offset));
            if was_reached && is_ahead {
                tracing::warn!("Offset {} of {tp} is not committed: it belongs to a deleted topic", next.offset);
                return false;
            }
            let assigned_id = self.partitions.get(tp).and_then(|progress| progress.assigned_id);
            ids.insert(tp.topic.clone(), assigned_id.unwrap_or(known.identity.id));
            true
        });
        ids
    }
}
