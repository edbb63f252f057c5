//! Keeps the group and transaction coordinators' internal topics at least as durable as the applications' topics.
//!
//! If a power failure keeps a transaction's output but loses its offsets, the application writes that output twice. Any group may use any
//! topic, so a coordinator's topic is synced before each acknowledgement whenever some other topic would be synced sooner.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::broker::BrokerView;
use super::topic_config::{FlushPolicy, TopicConfig};
use crate::image::ClusterImage;
use crate::image::topics::TopicImage;
use crate::mutant::{Mutant, mutant_is};
use crate::topic_name::{SCHEMAS, is_internal};

/// How much acknowledged data may be unsynced, in time and in records.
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

    /// The strictest limit on unsynced data among the applications' topics. Visits no partitions, and few topics without flush overrides.
    pub fn of_served_topics(image: &ClusterImage, broker: BrokerView<'_>) -> SyncLag {
        let topics = image.topics();
        let overrides = image.configs().flush_overrides();
        let is_served = |topic: &&Arc<TopicImage>| !is_internal(&topic.name) && &*topic.name != SCHEMAS;
        let has_defaults = |topic: &&Arc<TopicImage>| is_served(topic) && !overrides.contains_key(&*topic.name);
        // Topics without overrides all have the same policy.
        let with_defaults = topics.iter().find(has_defaults);
        let with_overrides = overrides.keys().filter_map(|name| topics.get(name)).filter(is_served);
        let mut least = SyncLag::UNLIMITED;
        let mut resolved = BTreeSet::new();
        for topic in with_defaults.into_iter().chain(with_overrides) {
            if resolved.insert(overrides.get(&*topic.name)) {
                least = least.min(SyncLag::of(&TopicConfig::resolve(image.topic_config(&topic.name), broker)));
            }
            if least == SyncLag::NONE {
                break;
            }
        }
        least
    }

    /// Whether a coordinator's topic needs `flush.policy=commit` to stay within this limit. False if `overrides` sets a policy.
    pub fn requires_commit(self, overrides: &BTreeMap<String, String>, broker: BrokerView<'_>) -> bool {
        let own = SyncLag::of(&TopicConfig::resolve(overrides, broker));
        !overrides.contains_key("flush.policy") && own.min(self) != own && !mutant_is(Mutant::UnsyncedCoordinators)
    }

    fn of(config: &TopicConfig) -> SyncLag {
        match config.flush_policy {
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
