//! The effective configuration of one topic: its overrides on top of the broker's defaults.

use std::collections::BTreeMap;

use dohle_protocol::batch::TimestampType;
use dohle_protocol::compression::Compression;

use super::broker::BrokerView;
use super::key::{ConfigError, ConfigValue};
use super::tiering::{Tiering, is_tiered};
use super::topic::{INTERNAL_SEGMENT_BYTES, topic_key};
use crate::limits::CONFIG_VALUE_BYTES_MAX;

/// When a replica syncs its records to disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum FlushPolicy {
    /// Records are synced before they are acknowledged.
    #[default]
    Commit,
    /// Records are synced after the acknowledgement, within `flush.ms` or `flush.messages`.
    Interval,
    /// Records reach the disk whenever the operating system writes them back.
    Os,
}

impl FlushPolicy {
    pub fn name(self) -> &'static str {
        match self {
            FlushPolicy::Commit => "commit",
            FlushPolicy::Interval => "interval",
            FlushPolicy::Os => "os",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TopicCompression {
    Producer,
    /// Compress with this codec and level. `None` is the codec's default level.
    Codec(Compression, Option<i32>),
}

/// The effective values of the topic settings that Dohle implements, except [`min.insync.replicas`](super::replication::min_isr).
#[derive(Debug, Clone, PartialEq)]
pub struct TopicConfig {
    pub compact: bool,
    pub delete: bool,
    pub compression: TopicCompression,
    pub delete_retention_ms: i64,
    pub file_delete_delay_ms: i64,
    pub flush_messages: i64,
    pub flush_ms: i64,
    pub flush_policy: FlushPolicy,
    /// Whether a setting chooses the flush policy: `flush.policy`, or `flush.messages=1` or `flush.ms=0`, which make Kafka sync each write.
    pub is_flush_policy_explicit: bool,
    pub index_interval_bytes: i32,
    pub max_compaction_lag_ms: i64,
    pub max_message_bytes: i32,
    pub min_cleanable_dirty_ratio: f64,
    pub min_compaction_lag_ms: i64,
    pub timestamp_after_max_ms: i64,
    pub timestamp_before_max_ms: i64,
    pub timestamp_type: TimestampType,
    /// `retention.bytes`; -1 means no limit.
    pub retention_bytes: i64,
    /// `retention.ms`; -1 means no limit.
    pub retention_ms: i64,
    pub segment_bytes: i32,
    pub segment_index_bytes: i32,
    pub segment_jitter_ms: i64,
    pub segment_ms: i64,
    pub strict_validation: bool,
    pub tiering: Option<Tiering>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TopicConfigError {
    #[error("Unknown topic config name: {0}")]
    Unknown(String),
    #[error(transparent)]
    Value(#[from] ConfigError),
    #[error("The value of {0} is longer than {CONFIG_VALUE_BYTES_MAX} bytes.")]
    TooLong(&'static str),
    #[error("conflict topic config setting min.compaction.lag.ms ({min}) > max.compaction.lag.ms ({max})")]
    CompactionLag { min: i64, max: i64 },
}

impl TopicConfig {
    /// The effective configuration of a topic with these overrides. Invalid values, which a newer version may have stored, are ignored.
    pub fn resolve(overrides: &BTreeMap<String, String>, broker: BrokerView<'_>) -> TopicConfig {
        let values = Resolved { overrides, broker };
        let policies = values.get("cleanup.policy");
        let has_policy = |name: &str| policies.as_list().is_some_and(|list| list.iter().any(|policy| policy == name));
        TopicConfig {
            compact: has_policy("compact"),
            delete: has_policy("delete"),
            compression: values.compression(),
            delete_retention_ms: values.long("delete.retention.ms"),
            file_delete_delay_ms: values.long("file.delete.delay.ms"),
            flush_messages: values.long("flush.messages"),
            flush_ms: values.long("flush.ms"),
            flush_policy: values.flush_policy(),
            is_flush_policy_explicit: values.is_set("flush.policy") || values.long("flush.messages") == 1 || values.long("flush.ms") == 0,
            index_interval_bytes: values.int("index.interval.bytes"),
            max_compaction_lag_ms: values.long("max.compaction.lag.ms"),
            max_message_bytes: values.int("max.message.bytes"),
            min_cleanable_dirty_ratio: values.double("min.cleanable.dirty.ratio"),
            min_compaction_lag_ms: values.long("min.compaction.lag.ms"),
            timestamp_after_max_ms: values.long("message.timestamp.after.max.ms"),
            timestamp_before_max_ms: values.long("message.timestamp.before.max.ms"),
            timestamp_type: values.timestamp_type(),
            retention_bytes: values.long("retention.bytes"),
            retention_ms: values.long("retention.ms"),
            segment_bytes: values.segment_bytes(),
            segment_index_bytes: values.int("segment.index.bytes"),
            segment_jitter_ms: values.long("segment.jitter.ms"),
            segment_ms: values.long("segment.ms"),
            strict_validation: values.get("strict.validation").as_bool() == Some(true),
            tiering: is_tiered(overrides).then(|| Tiering {
                local_retention_ms: values.long("local.retention.ms"),
                local_retention_bytes: values.long("local.retention.bytes"),
                copy_lag_ms: values.long("remote.copy.lag.ms"),
                copy_lag_bytes: values.long("remote.copy.lag.bytes"),
                copy_disabled: values.get("remote.log.copy.disable").as_bool() == Some(true),
            }),
        }
    }

    pub fn validate(overrides: &BTreeMap<String, String>) -> Result<(), TopicConfigError> {
        for (name, text) in overrides {
            let key = topic_key(name).ok_or_else(|| TopicConfigError::Unknown(name.clone()))?.key;
            if text.len() > CONFIG_VALUE_BYTES_MAX {
                return Err(TopicConfigError::TooLong(key.name));
            }
            let value = key.parse(text)?;
            let allowed = match key.name {
                "leader.replication.throttled.replicas" | "follower.replication.throttled.replicas" if !is_replica_list(&value) => {
                    "* or a list of partition:broker pairs"
                }
                _ => continue,
            };
            return Err(ConfigError {
                name: name.clone(),
                value: text.clone(),
                allowed: allowed.to_owned(),
            }
            .into());
        }
        check_compaction_lag(overrides)
    }
}

/// Checks that `min.compaction.lag.ms` does not exceed `max.compaction.lag.ms`.
fn check_compaction_lag(overrides: &BTreeMap<String, String>) -> Result<(), TopicConfigError> {
    let [min, max] = ["min.compaction.lag.ms", "max.compaction.lag.ms"].map(|name| {
        let key = topic_key(name).expect("the name of a registered key").key;
        let text = overrides.get(name).map(String::as_str).or(key.default);
        text.and_then(|text| key.parse(text).ok()?.as_long()).unwrap_or_default()
    });
    if min > max {
        Err(TopicConfigError::CompactionLag { min, max })
    } else {
        Ok(())
    }
}

fn is_replica_list(value: &ConfigValue) -> bool {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let is_pair = |item: &String| {
        item.split_once(':')
            .is_some_and(|(partition, broker)| is_number(partition) && is_number(broker))
    };
    value.as_list().is_some_and(|items| items == ["*"] || items.iter().all(is_pair))
}

/// Looks up a topic's effective values by key. Panics on a key that is not registered.
struct Resolved<'a> {
    overrides: &'a BTreeMap<String, String>,
    broker: BrokerView<'a>,
}

impl Resolved<'_> {
    fn get(&self, name: &str) -> ConfigValue {
        let topic_key = topic_key(name).expect("the name of a registered key");
        let set = self.overrides.get(name).and_then(|text| topic_key.key.parse(text).ok());
        let inherited = || topic_key.key.parse(&self.broker.topic_default(topic_key)).ok();
        set.or_else(inherited)
            .or_else(|| topic_key.key.default_value())
            .expect("every topic key has a default")
    }

    /// Whether the topic or the broker gives the key a value.
    fn is_set(&self, name: &str) -> bool {
        let mut synonyms = topic_key(name).expect("the name of a registered key").synonyms.iter();
        self.overrides.contains_key(name) || synonyms.any(|synonym| self.broker.get(synonym.name).is_some())
    }

    fn long(&self, name: &str) -> i64 {
        self.get(name).as_long().expect("the key is of type long")
    }

    fn int(&self, name: &str) -> i32 {
        self.get(name).as_int().expect("the key is of type int")
    }

    fn double(&self, name: &str) -> f64 {
        self.get(name).as_double().expect("the key is of type double")
    }

    fn text(&self, name: &str) -> String {
        let ConfigValue::String(text) = self.get(name) else {
            unreachable!("the key {name} is of type string")
        };
        text
    }

    fn segment_bytes(&self) -> i32 {
        let key = INTERNAL_SEGMENT_BYTES.key;
        let internal = self.overrides.get(key.name).and_then(|text| key.parse(text).ok()?.as_int());
        internal.unwrap_or_else(|| self.int("segment.bytes"))
    }

    fn compression(&self) -> TopicCompression {
        match self.text("compression.type").as_str() {
            "gzip" => {
                let level = Some(self.int("compression.gzip.level")).filter(|level| *level > 0);
                TopicCompression::Codec(Compression::Gzip, level)
            }
            "lz4" => TopicCompression::Codec(Compression::Lz4, None),
            "snappy" => TopicCompression::Codec(Compression::Snappy, None),
            "zstd" => TopicCompression::Codec(Compression::Zstd, Some(self.int("compression.zstd.level"))),
            "uncompressed" => TopicCompression::Codec(Compression::None, None),
            _ => TopicCompression::Producer,
        }
    }

    fn flush_policy(&self) -> FlushPolicy {
        match self.text("flush.policy").as_str() {
            "interval" => FlushPolicy::Interval,
            "os" => FlushPolicy::Os,
            _ => FlushPolicy::Commit,
        }
    }

    fn timestamp_type(&self) -> TimestampType {
        if self.text("message.timestamp.type") == "LogAppendTime" {
            TimestampType::LogAppendTime
        } else {
            TimestampType::CreateTime
        }
    }
}

#[cfg(test)]
mod tests;
