//! The metadata delta: the changes between two images that a broker acts on.

use std::sync::Arc;

use dohle_protocol::acl::Acl;
use dohle_protocol::id::{BrokerId, PartitionIndex, TopicId};

use crate::image::ClusterImage;
use crate::image::shared_map::{Difference, SharedMap};
use crate::image::topics::{PartitionImage, TopicImage};

/// The changes between two images. Each list is sorted by name, index or id.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Delta {
    /// The deleted topics. One that was created again under the same name is also in `topics_created`.
    pub topics_deleted: Vec<Arc<TopicImage>>,
    /// The created topics. Their partitions are also in [`Delta::partitions`].
    pub topics_created: Vec<Arc<TopicImage>>,
    pub partitions: Vec<PartitionDelta>,
    /// The names of the existing topics whose configuration, default of `min.insync.replicas` or mirror state has changed.
    pub topic_configs: Vec<Arc<str>>,
    /// The brokers whose configuration has changed; `None` stands for the default of all brokers.
    pub broker_configs: Vec<Option<BrokerId>>,
    pub group_configs: Vec<Arc<str>>,
    pub client_metrics_changed: bool,
    pub brokers: Vec<BrokerId>,
    pub acls_created: Vec<Acl>,
    pub acls_deleted: Vec<Acl>,
    pub quotas_changed: bool,
    pub features_changed: bool,
    /// The partitions whose record of tiered offsets and objects was added, changed or removed.
    pub tier_pointers: Vec<(TopicId, PartitionIndex)>,
    /// Partitions whose committed log start offset or tombstone offset has risen, or is gone with their topic.
    pub log_starts: Vec<(TopicId, PartitionIndex)>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct PartitionDelta {
    pub topic: Arc<str>,
    pub topic_id: TopicId,
    pub index: PartitionIndex,
    pub before: Option<PartitionImage>,
    pub now: PartitionImage,
}

impl PartitionDelta {
    /// Whether this change may have lost committed records: the leader was elected uncleanly, or by a comparison of logs.
    pub fn may_have_lost_records(&self) -> bool {
        let Some(before) = self.before.as_ref().filter(|_| self.now.recovering && !self.now.leader.is_none()) else {
            return false;
        };
        // A partition that is still recovering from one loss of records can lose records again.
        !before.recovering || before.needs_log_comparison() || !before.counts_as_complete(self.now.leader)
    }
}

impl Delta {
    pub fn between(before: &ClusterImage, now: &ClusterImage) -> Delta {
        let mut delta = Delta {
            broker_configs: changed_keys(before.configs().brokers(), now.configs().brokers()),
            group_configs: changed_keys(before.configs().groups(), now.configs().groups()),
            client_metrics_changed: !changed_keys(before.configs().client_metrics(), now.configs().client_metrics()).is_empty(),
            brokers: changed_keys(before.brokers().by_id(), now.brokers().by_id()),
            log_starts: changed_keys(&before.log_starts().offsets, &now.log_starts().offsets),
            tier_pointers: changed_keys(&before.tiers().pointers, &now.tiers().pointers),
            ..Delta::default()
        };
        let (old, new) = (&before.log_starts().tombstone_offsets, &now.log_starts().tombstone_offsets);
        delta.log_starts.extend(changed_keys(old, new));
        for difference in before.topics().by_name().differences(now.topics().by_name()) {
            match difference {
                Difference::Added(_, topic) => delta.created(topic),
                Difference::Removed(_, topic) => delta.topics_deleted.push(Arc::clone(topic)),
                Difference::Changed { before, now, .. } if before.id != now.id => {
                    delta.topics_deleted.push(Arc::clone(before));
                    delta.created(now);
                }
                Difference::Changed { before, now, .. } => {
                    delta.partitions_of(now, &before.partitions);
                    if before.default_min_isr() != now.default_min_isr() {
                        delta.topic_configs.push(Arc::clone(&now.name));
                    }
                }
            }
        }
        for difference in before.acls().by_acl().differences(now.acls().by_acl()) {
            match difference {
                Difference::Added(acl, ()) => delta.acls_created.push(acl.clone()),
                Difference::Removed(acl, ()) => delta.acls_deleted.push(acl.clone()),
                Difference::Changed { .. } => unreachable!("there is nothing behind a rule that could change"),
            }
        }
        delta.features_changed = before.features() != now.features();
        delta.quotas_changed = before.quotas().differs_from(now.quotas());
        delta
            .topic_configs
            .extend(changed_keys(before.configs().topics(), now.configs().topics()));
        delta
            .topic_configs
            .extend(changed_keys(&before.mirrors().topics, &now.mirrors().topics));
        delta.topic_configs.sort();
        delta.topic_configs.dedup();
        delta.topic_configs.retain(|name| now.topic(name).is_some());
        delta
    }

    pub fn is_empty(&self) -> bool {
        *self == Delta::default()
    }

    /// Whether log start offsets have changed, and nothing else. Such deltas are frequent, and concern only their own replicas.
    pub fn has_only_log_starts(&self) -> bool {
        let only_log_starts = Delta {
            log_starts: self.log_starts.clone(),
            ..Delta::default()
        };
        !self.log_starts.is_empty() && *self == only_log_starts
    }

    fn created(&mut self, topic: &Arc<TopicImage>) {
        self.topics_created.push(Arc::clone(topic));
        self.partitions_of(topic, &SharedMap::default());
    }

    fn partitions_of(&mut self, topic: &TopicImage, before: &SharedMap<PartitionIndex, PartitionImage>) {
        self.partitions
            .extend(before.differences(&topic.partitions).into_iter().map(|difference| {
                let (index, before, now) = match difference {
                    Difference::Added(index, now) => (index, None, now),
                    Difference::Changed { key, before, now } => (key, Some(before.clone()), now),
                    Difference::Removed(index, _) => unreachable!("partition {}-{index} cannot go without its topic", topic.name),
                };
                PartitionDelta {
                    topic: Arc::clone(&topic.name),
                    topic_id: topic.id,
                    index: *index,
                    before,
                    now: now.clone(),
                }
            }));
    }
}

fn changed_keys<K: Ord + Clone, V: PartialEq>(before: &SharedMap<K, V>, now: &SharedMap<K, V>) -> Vec<K> {
    let key_of = |difference| match difference {
        Difference::Added(key, _) | Difference::Removed(key, _) | Difference::Changed { key, .. } => K::clone(key),
    };
    before.differences(now).into_iter().map(key_of).collect()
}
