//! Keeps the coordinators' topics at least as durable as the topics that they serve.
//!
//! If a power failure keeps a transaction's output and loses its offsets, the application writes that output twice. Any group or
//! transaction may use any topic, so a coordinator's topic has the policy `commit` while another topic is synced sooner than it would be.

use std::collections::BTreeMap;

use super::broker::BrokerView;
use super::topic_config::{FlushPolicy, TopicConfig};
use crate::image::ClusterImage;
use crate::image::topics::{PartitionImage, TopicImage};
use crate::topic_name::{SCHEMAS, is_internal};

/// How much of what is acknowledged may be unsynced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SyncLag {
    ms: i64,
    records: i64,
}

impl SyncLag {
    const NONE: SyncLag = SyncLag { ms: 0, records: 0 };
    const UNLIMITED: SyncLag = SyncLag {
        ms: i64::MAX,
        records: i64::MAX,
    };

    /// The least among the topics of applications. May visit every partition.
    pub fn of_served_topics(image: &ClusterImage, broker: BrokerView<'_>) -> SyncLag {
        let defaults = TopicConfig::resolve(&BTreeMap::new(), broker);
        let mut least = SyncLag::UNLIMITED;
        for topic in image
            .topics()
            .iter()
            .filter(|topic| !is_internal(&topic.name) && &*topic.name != SCHEMAS)
        {
            let overrides = image.topic_config(&topic.name);
            let has_own_policy = overrides.keys().any(|key| key.starts_with("flush."));
            let own = has_own_policy.then(|| TopicConfig::resolve(overrides, broker));
            least = least.min(SyncLag::of(own.as_ref().unwrap_or(&defaults), has_sole_replica(topic)));
            if least == SyncLag::NONE {
                break;
            }
        }
        least
    }

    /// Whether a coordinator's topic with these settings needs `commit` to stay within this lag. Its own `flush.policy` always applies.
    pub fn requires_commit(self, overrides: &BTreeMap<String, String>, broker: BrokerView<'_>) -> bool {
        let own = SyncLag::of(&TopicConfig::resolve(overrides, broker), false);
        !overrides.contains_key("flush.policy") && own.min(self) != own
    }

    fn of(config: &TopicConfig, has_sole_replica: bool) -> SyncLag {
        let policy = if has_sole_replica {
            config.flush_policy
        } else {
            config.flush_policy_replicated
        };
        match policy {
            FlushPolicy::Commit => SyncLag::NONE,
            FlushPolicy::Interval => SyncLag {
                ms: config.flush_ms,
                records: config.flush_messages,
            },
            FlushPolicy::Os => SyncLag::UNLIMITED,
        }
    }

    fn min(self, other: SyncLag) -> SyncLag {
        SyncLag {
            ms: self.ms.min(other.ms),
            records: self.records.min(other.records),
        }
    }
}

/// Whether a partition has one replica, before or after its reassignment.
fn has_sole_replica(topic: &TopicImage) -> bool {
    let is_sole = |it: &PartitionImage| it.replicas.len() == it.adding_replicas.len().max(it.removing_replicas.len()) + 1;
    topic.partitions.values().any(is_sole)
}
