//! Translates the metadata image into this broker's assignments for the replica table.

use std::cell::OnceCell;
use std::sync::Arc;
use std::time::Duration;

use dohle_broker::offsets_compaction;
use dohle_metadata::config::broker::BrokerView;
use dohle_metadata::config::coordinator_flush::SyncLag;
use dohle_metadata::config::policy::{TopicPolicy, deletes_by_broker_default};
use dohle_metadata::config::replication;
use dohle_metadata::config::topic_config::{self, TopicCompression, TopicConfig};
use dohle_metadata::image::ClusterImage;
use dohle_metadata::image::topics::{PartitionImage, TopicImage};
use dohle_metadata::topic_name::{CONSUMER_OFFSETS, is_internal};
use dohle_node_config::config::{NodeConfig, Settings};
use dohle_protocol::id::{BrokerId, PartitionIndex};
use dohle_replication_runtime::limits::FLUSH_INTERVAL_MAX;
use dohle_replication_runtime::{FlushPolicy, ReplicationSettings, TopicAssignment, TopicSettings};
use dohle_storage::{CompressionSetting, LogConfig};

use crate::limits::TIERED_SEGMENT_BYTES_MAX;

/// Computes this broker's assignments and topic settings from one version of the metadata.
pub(crate) struct Assignments<'a> {
    image: &'a ClusterImage,
    me: BrokerId,
    view: BrokerView<'a>,
    producer_id_expiration_ms: i64,
    replica_lag_time_ms_max: i64,
    config: &'a NodeConfig,
    /// The settings of every topic that has no configuration of its own, apart from `min.insync.replicas`.
    default_settings: OnceCell<TopicSettings>,
    served_sync_lag: OnceCell<SyncLag>,
}

impl<'a> Assignments<'a> {
    pub(crate) fn new(image: &'a ClusterImage, config: &'a NodeConfig) -> Assignments<'a> {
        let me = BrokerId(config.node_id);
        let expiration = Settings::of(image, me, &config.values).producer_id_expiration;
        Assignments {
            image,
            me,
            view: BrokerView::of(image, me, config.values.as_map()),
            producer_id_expiration_ms: i64::try_from(expiration.as_millis()).unwrap_or(i64::MAX),
            replica_lag_time_ms_max: config.values.number("replica.lag.time.max.ms"),
            config,
            default_settings: OnceCell::new(),
            served_sync_lag: OnceCell::new(),
        }
    }

    pub(crate) fn all(&self) -> Vec<TopicAssignment> {
        let all = self.image.topics().iter().map(|topic| self.of_topic(topic));
        all.filter(|assignment| !assignment.partitions.is_empty()).collect()
    }

    pub(crate) fn of_topic(&self, topic: &TopicImage) -> TopicAssignment {
        self.of_partitions(topic, topic.partitions.iter().map(|(index, partition)| (*index, partition)))
    }

    pub(crate) fn of_partitions<'p>(
        &self,
        topic: &TopicImage,
        partitions: impl Iterator<Item = (PartitionIndex, &'p PartitionImage)>,
    ) -> TopicAssignment {
        let mine = partitions.filter(|(_, partition)| partition.replicas.contains(&self.me));
        let assigned = mine.map(|(index, partition)| (index, partition.assignment(self.image, (topic.id, index), self.me)));
        TopicAssignment {
            name: Arc::clone(&topic.name),
            id: topic.id,
            settings: self.settings(&topic.name),
            partitions: assigned.collect(),
        }
    }

    pub(crate) fn flush_policy(&self, topic: &str) -> topic_config::FlushPolicy {
        self.topic_config(topic).flush_policy
    }

    /// Whether all replicas of the topic sync a record before it is committed. Brokers of 0.7.0 do that by default only for sole replicas.
    pub(super) fn commits_synced(&self, topic: &str) -> bool {
        let config = self.topic_config(topic);
        let is_replicated = || self.image.topic(topic).is_some_and(|topic| topic.is_replicated());
        let may_differ = !config.is_flush_policy_explicit && !self.image.features().leaders_release_elr() && is_replicated();
        config.flush_policy == topic_config::FlushPolicy::Commit && !may_differ
    }

    pub(crate) fn min_insync_replicas(&self, topic: &str) -> usize {
        replication::min_isr(self.image, topic, self.view)
    }

    pub(crate) fn settings(&self, topic: &str) -> TopicSettings {
        let is_protected = !topic.is_empty() && TopicPolicy::of(self.image).keeps_records(topic);
        let overrides = self.image.topic_config(topic);
        let is_mirrored = self.image.mirrors().owner(topic).is_some();
        let is_drill = self.image.mirrors().topic(topic).is_some_and(|it| it.is_drill);
        if is_mirrored || is_drill {
            const CENTURY_MS: i64 = 100 * 365 * 24 * 60 * 60 * 1000;
            let mut settings = self.resolve(topic);
            let log = Arc::make_mut(&mut settings.log);
            // Turn off local retention: a mirror deletes records when its source does, and keeps them if the source is lost.
            // A protected copy waits for both its source and its own retention.
            if is_drill || !is_protected || !log.delete {
                (log.retention_ms, log.retention_bytes) = (-1, -1);
            }
            if is_mirrored {
                (log.mirrored, log.delete) = (true, true);
            }
            // Undoing a drill truncates the log, and needs all mirrored records. The topic is mirrored while the drill begins and ends.
            if is_drill {
                (log.min_compaction_lag_ms, log.max_compaction_lag_ms) = (CENTURY_MS, i64::MAX);
            }
            return settings;
        }
        if topic == CONSUMER_OFFSETS {
            let mut settings = self.resolve(topic);
            let lag_ms = offsets_compaction::lag_ms(self.config, &TopicConfig::resolve(overrides, self.view));
            Arc::make_mut(&mut settings.log).min_compaction_lag_ms = lag_ms;
            return settings;
        }
        if overrides.is_empty() && !is_internal(topic) && !is_protected {
            let mut settings = self.default_settings.get_or_init(|| self.resolve(topic)).clone();
            settings.replication.min_insync_replicas = self.min_insync_replicas(topic);
            return settings;
        }
        self.resolve(topic)
    }

    /// Whether this internal topic must fsync before it acknowledges (`flush.policy=commit`), to be as durable as the topics it serves.
    pub(super) fn is_raised_to_commit(&self, topic: &str) -> bool {
        let served = || {
            self.served_sync_lag
                .get_or_init(|| SyncLag::of_served_topics(self.image, self.view))
        };
        is_internal(topic) && served().requires_commit(self.image.topic_config(topic), self.view)
    }

    fn topic_config(&self, topic: &str) -> TopicConfig {
        let mut config = TopicConfig::resolve(self.image.topic_config(topic), self.view);
        if self.is_raised_to_commit(topic) {
            config.flush_policy = topic_config::FlushPolicy::Commit;
        }
        config
    }

    fn resolve(&self, topic: &str) -> TopicSettings {
        let config = self.topic_config(topic);
        let protected = !topic.is_empty() && TopicPolicy::of(self.image).keeps_records(topic);
        TopicSettings {
            log: Arc::new(LogConfig {
                protected,
                retention_needs_approval: protected && deletes_by_broker_default(self.image.topic_config(topic), self.view),
                ..self.log_config(&config)
            }),
            replication: self.replication(topic, &config),
        }
    }

    fn replication(&self, topic: &str, config: &TopicConfig) -> ReplicationSettings {
        ReplicationSettings {
            flush: flush_policy(config),
            acks_one_skips_sync: !config.is_flush_policy_explicit,
            min_insync_replicas: self.min_insync_replicas(topic),
            replica_lag_time_ms_max: self.replica_lag_time_ms_max,
        }
    }

    fn log_config(&self, config: &TopicConfig) -> LogConfig {
        let size = |bytes: i32| u32::try_from(bytes).unwrap_or_default();
        let segment_bytes_max = match config.tiering {
            Some(_) => TIERED_SEGMENT_BYTES_MAX.max(size(config.max_message_bytes)),
            None => u32::MAX,
        };
        LogConfig {
            tiered: config.tiering.is_some(),
            segment_bytes: size(config.segment_bytes).min(segment_bytes_max),
            segment_ms: config.segment_ms,
            segment_jitter_ms: config.segment_jitter_ms,
            segment_index_bytes: size(config.segment_index_bytes),
            index_interval_bytes: size(config.index_interval_bytes),
            retention_ms: config.retention_ms,
            retention_bytes: config.retention_bytes,
            max_message_bytes: size(config.max_message_bytes),
            strict_validation: config.strict_validation,
            timestamp_type: config.timestamp_type,
            timestamp_before_max_ms: config.timestamp_before_max_ms,
            timestamp_after_max_ms: config.timestamp_after_max_ms,
            compression: match config.compression {
                TopicCompression::Producer => CompressionSetting::Producer,
                TopicCompression::Codec(codec, level) => CompressionSetting::Codec(codec, level),
            },
            compact: config.compact,
            delete_retention_ms: config.delete_retention_ms,
            min_compaction_lag_ms: config.min_compaction_lag_ms,
            max_compaction_lag_ms: config.max_compaction_lag_ms,
            min_cleanable_dirty_ratio: config.min_cleanable_dirty_ratio,
            delete: config.delete,
            file_delete_delay_ms: config.file_delete_delay_ms,
            producer_id_expiration_ms: self.producer_id_expiration_ms,
            ..LogConfig::default()
        }
    }
}

fn flush_policy(config: &TopicConfig) -> FlushPolicy {
    match config.flush_policy {
        topic_config::FlushPolicy::Commit => FlushPolicy::Commit,
        topic_config::FlushPolicy::Os => FlushPolicy::Os,
        topic_config::FlushPolicy::Interval => {
            let interval = Duration::from_millis(u64::try_from(config.flush_ms).unwrap_or_default());
            FlushPolicy::Interval {
                after: interval.min(FLUSH_INTERVAL_MAX),
                records_max: config.flush_messages,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use dohle_node_config::config::Overrides;

    use super::*;

    #[test]
    fn offset_commits_stay_uncompacted_until_backups_have_seen_them() {
        let lags = |url: Option<&str>| {
            let overrides = Overrides {
                set: Vec::from_iter(url.map(|url| ("remote.log.storage.url".to_owned(), url.to_owned()))),
                ..Overrides::default()
            };
            let image = ClusterImage::default();
            let (config, _) = NodeConfig::load(None, &overrides).unwrap();
            [CONSUMER_OFFSETS, "other"].map(|topic| Assignments::new(&image, &config).settings(topic).log.min_compaction_lag_ms)
        };
        assert_eq!([lags(None), lags(Some("s3://bucket"))], [[0, 0], [180_000, 0]]);
    }
}
