//! Every configuration key of a topic, and the broker keys that give its default.

use super::key::{ConfigKey, ConfigKind, Dynamic};
use super::schema_validation::STRATEGIES;

#[derive(Debug, Clone, Copy)]
pub struct TopicKey {
    pub key: ConfigKey,
    /// Broker keys that set the default for all topics; the first one that is set counts.
    pub synonyms: &'static [Synonym],
    pub support: Support,
}

/// A broker key that sets the default of a topic key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Synonym {
    pub name: &'static str,
    /// The factor that converts the broker key's unit to the topic key's.
    pub factor: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Support {
    ActedOn,
    /// The key is validated, stored and described, but has no effect, for this reason.
    Accepted(&'static str),
}

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;

const POSITIVE_LONG: ConfigKind = ConfigKind::long_from(1);
const NOT_NEGATIVE_LONG: ConfigKind = ConfigKind::long_from(0);
const LONG_MAX: &str = "9223372036854775807";
const WEEK_MS: &str = "604800000";

/// A single topic may have a retention of 0, but the broker default may not, as in Kafka.
const RETENTION_MS: &str = "retention.ms";

macro_rules! topic_keys {
    ($($name:literal, $kind:expr, $default:expr, [$($synonym:literal $(* $factor:expr)?),*], $support:expr, $doc:literal;)*) => {
        /// All topic keys, sorted by name.
        pub static TOPIC_KEYS: &[TopicKey] = &[$(TopicKey {
            key: ConfigKey::new($name, $kind, Some($default), $doc).dynamic(Dynamic::ClusterWide),
            synonyms: &[$(Synonym { name: $synonym, factor: topic_keys!(@ $($factor)?) }),*],
            support: $support,
        }),*];
    };
    (@) => { 1 };
    (@ $factor:expr) => { $factor };
}

topic_keys! {
    "balancer.exclude", ConfigKind::Boolean, "false", [], Support::ActedOn,
    "Whether the balancer leaves this topic in place, except for replicas that are lost or drained (not a Kafka setting).";
    "cleanup.policy", ConfigKind::EnumList(&["compact", "delete"]), "delete", ["log.cleanup.policy"], Support::ActedOn,
    "The retention policy: `delete` removes whole segments by age and size, `compact` keeps the last record of each key (every record \
     must have one). With neither, everything is kept.";
    "compression.gzip.level", ConfigKind::IntOrNone { max: 9 }, "-1", ["compression.gzip.level"], Support::ActedOn,
    "Compression level if `compression.type` is `gzip`: 1 to 9, or -1 for the codec's default.";
    "compression.lz4.level", ConfigKind::Int { min: 1, max: 17 }, "9", ["compression.lz4.level"],
    Support::Accepted("the lz4 encoder in use has one level"),
    "Compression level if `compression.type` is `lz4`.";
    "compression.type", ConfigKind::Enum(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]), "producer", ["compression.type"],
    Support::ActedOn,
    "Compression codec of the batches in the log; `producer` keeps the producer's codec.";
    "compression.zstd.level", ConfigKind::Int { min: -131_072, max: 22 }, "3", ["compression.zstd.level"], Support::ActedOn,
    "Compression level if `compression.type` is `zstd`.";
    "confluent.key.schema.validation", ConfigKind::Boolean, "false", [], Support::ActedOn,
    "Whether a key must be null or name a schema of the topic's subject in the schema registry (docs/operating/schema-registry.md).";
    "confluent.key.subject.name.strategy", STRATEGIES, "io.confluent.kafka.serializers.subject.TopicNameStrategy", [], Support::ActedOn,
    "With `confluent.key.schema.validation`: how the subject is named.";
    "confluent.schema.validation.context.name", ConfigKind::String, "default", [], Support::ActedOn,
    "The registry context in which validation looks for the subject, such as `.eu`. `default` tries the default context, then the others if it has \
             neither the subject nor the id.";
    "confluent.value.schema.validation", ConfigKind::Boolean, "false", [], Support::ActedOn,
    "Whether a value must be null or name a schema of the topic's subject in the schema registry.";
    "confluent.value.subject.name.strategy", STRATEGIES, "io.confluent.kafka.serializers.subject.TopicNameStrategy", [], Support::ActedOn,
    "With `confluent.value.schema.validation`: how the subject is named.";
    "delete.retention.ms", NOT_NEGATIVE_LONG, "86400000", ["log.cleaner.delete.retention.ms"], Support::ActedOn,
    "How long a compacted log keeps a tombstone after it was first cleaned.";
    "errors.deadletterqueue.group.enable", ConfigKind::Boolean, "false", [], Support::ActedOn,
    "Whether share groups may use this topic as a dead-letter queue.";
    "file.delete.delay.ms", NOT_NEGATIVE_LONG, "60000", ["log.segment.delete.delay.ms"], Support::ActedOn,
    "How long the file of a deleted segment is kept for reads in progress.";
    "flush.messages", POSITIVE_LONG, LONG_MAX, ["log.flush.interval.messages"], Support::ActedOn,
    "With `flush.policy=interval`: the number of unsynced records that triggers an fsync. Unless a policy is set, 1 makes `acks=1` wait \
     for the fsync.";
    "flush.ms", NOT_NEGATIVE_LONG, "1000", ["log.flush.interval.ms", "log.flush.scheduler.interval.ms"], Support::ActedOn,
    "With `flush.policy=interval`: the maximum time between writing a record and its fsync; at most a day. Unless a policy is set, 0 \
     makes `acks=1` wait for the fsync.";
    "flush.policy", ConfigKind::Enum(&["commit", "interval", "os"]), "commit", ["log.flush.policy"], Support::ActedOn,
    "When records are synced to disk (not a Kafka setting). `commit`: before they are acknowledged, so they survive a power failure. \
     `interval`: an fsync starts within `flush.ms`, or earlier after `flush.messages`. `os`: the operating system decides when to sync, \
     as in Kafka. With several replicas in sync, `acks=1` waits for the fsync only if `commit` is set explicitly. The topics of the \
     coordinators default to `commit` while another topic is synced sooner than they would be.";
    "follower.replication.throttled.replicas", ConfigKind::List, "", [], Support::ActedOn,
    "Replicas whose replication is throttled on the follower side: `partition:broker` pairs, or `*`.";
    "index.interval.bytes", ConfigKind::int_from(0), "65536", ["log.index.interval.bytes"], Support::ActedOn,
    "The offset index has one entry for about this many bytes of the log. (Kafka's default is 4096.)";
    "leader.preferred.racks", ConfigKind::List, "", [], Support::ActedOn,
    "The racks in which the balancer keeps this topic's leaders while an in-sync replica is there (not a Kafka setting).";
    "leader.replication.throttled.replicas", ConfigKind::List, "", [], Support::ActedOn,
    "Replicas whose replication is throttled on the leader side: `partition:broker` pairs, or `*`.";
    "local.retention.bytes", ConfigKind::long_from(-2), "-2", ["log.local.retention.bytes"], Support::ActedOn,
    "With tiered storage: how much of a partition stays on the broker's disk; -2 uses `retention.bytes`.";
    "local.retention.ms", ConfigKind::long_from(-2), "-2", ["log.local.retention.ms"], Support::ActedOn,
    "With tiered storage: how long a segment stays on the broker's disk; -2 uses `retention.ms`.";
    "max.compaction.lag.ms", POSITIVE_LONG, LONG_MAX, ["log.cleaner.max.compaction.lag.ms"], Support::ActedOn,
    "Maximum time that a record stays uncompacted, also if nothing more is written to its partition.";
    "max.decompressed.message.bytes", ConfigKind::Int { min: 1, max: 2_147_483_639 }, "67108864", ["max.decompressed.message.bytes"],
    Support::Accepted("the limit is always 64 MiB, or `max.message.bytes` if that is larger"),
    "Maximum decompressed size of a compressed batch.";
    "max.message.bytes", ConfigKind::int_from(0), "1048588", ["message.max.bytes"], Support::ActedOn,
    "Maximum size of a record batch, as it is written to the log (after compression).";
    "message.downconversion.enable", ConfigKind::Boolean, "true", ["log.message.downconversion.enable"],
    Support::Accepted("only one record format is supported"),
    "Whether records are converted for very old consumers, which Kafka 4 does not do either.";
    "message.timestamp.after.max.ms", NOT_NEGATIVE_LONG, "3600000", ["log.message.timestamp.after.max.ms"], Support::ActedOn,
    "How far a producer's timestamp may be ahead of the broker's clock.";
    "message.timestamp.before.max.ms", NOT_NEGATIVE_LONG, LONG_MAX, ["log.message.timestamp.before.max.ms"], Support::ActedOn,
    "How far a producer's timestamp may be behind the broker's clock.";
    "message.timestamp.type", ConfigKind::Enum(&["CreateTime", "LogAppendTime"]), "CreateTime", ["log.message.timestamp.type"],
    Support::ActedOn,
    "Whether a record carries its producer's timestamp or the time at which it was appended.";
    "min.cleanable.dirty.ratio", ConfigKind::Double { min: 0.0, max: 1.0 }, "0.5", ["log.cleaner.min.cleanable.ratio"], Support::ActedOn,
    "A log is compacted when more than this fraction of its inactive segments is dirty (not compacted yet).";
    "min.compaction.lag.ms", NOT_NEGATIVE_LONG, "0", ["log.cleaner.min.compaction.lag.ms"], Support::ActedOn,
    "A record younger than this is not compacted.";
    "min.insync.replicas", ConfigKind::int_from(1), "1", ["min.insync.replicas"], Support::ActedOn,
    "Writes with acks=all are rejected while the ISR has fewer replicas than this. If it is set nowhere, it is 2 for a topic with \
     three or more replicas, unless that was created before `dohle.metadata=8` or adopted from Kafka.";
    "preallocate", ConfigKind::Boolean, "false", ["log.preallocate"], Support::Accepted("files grow as they are written"),
    "Whether a segment file is preallocated when it is created.";
    "remote.copy.lag.bytes", ConfigKind::long_from(-1), "-1", ["log.remote.copy.lag.bytes"], Support::ActedOn,
    "With tiered storage: a closed segment is uploaded once this many bytes follow it; 0 is at once, -1 uses the local retention.";
    "remote.copy.lag.ms", ConfigKind::long_from(-1), "0", ["log.remote.copy.lag.ms"], Support::ActedOn,
    "With tiered storage: a closed segment is uploaded once its newest record is this old; 0 is at once, -1 uses the local retention.";
    "remote.log.copy.disable", ConfigKind::Boolean, "false", [], Support::ActedOn,
    "With tiered storage: whether uploads are paused. What was uploaded stays readable.";
    "remote.log.delete.on.disable", ConfigKind::Boolean, "false", [], Support::ActedOn,
    "With tiered storage: whether it may be disabled, which deletes the tiered records.";
    "remote.storage.enable", ConfigKind::Boolean, "false", [], Support::ActedOn,
    "Whether closed segments are uploaded to the store of `remote.log.storage.url` (docs/operating/tiered-storage.md).";
    "retention.bytes", ConfigKind::long_from(-1), "-1", ["log.retention.bytes"], Support::ActedOn,
    "The oldest segments are deleted while a partition is larger than this; -1 is no limit.";
    "retention.ms", ConfigKind::long_from(-1), WEEK_MS,
    ["log.retention.ms", "log.retention.minutes" * MINUTE_MS, "log.retention.hours" * HOUR_MS], Support::ActedOn,
    "A segment is deleted when its newest record is older than this; -1 is no limit.";
    "schema.validation.depth", ConfigKind::Enum(&["id", "record"]), "id", [], Support::ActedOn,
    "What schema validation checks (not a Kafka setting): only the schema `id`, or also that the `record` decodes with that schema.";
    "schema.validation.formats", ConfigKind::Boolean, "false", [], Support::ActedOn,
    "With `schema.validation.depth=record`: whether JSON Schema's keyword `format` is checked (not a Kafka setting).";
    "segment.bytes", ConfigKind::int_from(1 << 20), "1073741824", ["log.segment.bytes"], Support::ActedOn,
    "Size at which a new segment is rolled.";
    "segment.index.bytes", ConfigKind::int_from(4), "10485760", ["log.index.size.max.bytes"], Support::ActedOn,
    "Size of a segment's offset index at which a new segment is rolled.";
    "segment.jitter.ms", NOT_NEGATIVE_LONG, "0", ["log.roll.jitter.ms", "log.roll.jitter.hours" * HOUR_MS], Support::ActedOn,
    "Maximum random jitter subtracted from `segment.ms`, so that partitions do not all roll at once.";
    "segment.ms", POSITIVE_LONG, WEEK_MS, ["log.roll.ms", "log.roll.hours" * HOUR_MS], Support::ActedOn,
    "Age at which a segment is rolled even if it is not full.";
    "strict.validation", ConfigKind::Boolean, "true", ["log.strict.validation"], Support::ActedOn,
    "Whether each record of a batch is validated before the batch is stored, which decompresses compressed batches (not a Kafka setting: \
     Kafka always validates). If `false`, only the header and the checksum are checked, and malformed records reach consumers.";
    "unclean.leader.election.enable", ConfigKind::Boolean, "false", ["unclean.leader.election.enable"], Support::ActedOn,
    "Whether a replica outside the ISR may be elected leader if no in-sync replica is left; acknowledged records may be lost.";
}

/// Kafka's key for tests that need small segments. It has no default, and is described only for a topic that sets it.
pub static INTERNAL_SEGMENT_BYTES: TopicKey = TopicKey {
    key: ConfigKey::new(
        "internal.segment.bytes",
        ConfigKind::int_from(1),
        None,
        "For tests: replaces `segment.bytes`, and may be less than 1 MiB. A larger batch is rejected.",
    )
    .dynamic(Dynamic::ClusterWide),
    synonyms: &[],
    support: Support::ActedOn,
};

pub fn topic_key(name: &str) -> Option<&'static TopicKey> {
    if name == INTERNAL_SEGMENT_BYTES.key.name {
        return Some(&INTERNAL_SEGMENT_BYTES);
    }
    TOPIC_KEYS
        .binary_search_by(|candidate| candidate.key.name.cmp(name))
        .ok()
        .map(|index| &TOPIC_KEYS[index])
}

impl TopicKey {
    /// The broker key with the highest precedence for the default.
    pub fn first_synonym(&self) -> Option<&'static str> {
        self.synonyms.first().map(|synonym| synonym.name)
    }

    /// The broker keys that set this topic key's default. Only the last of them has a default value, which equals the topic key's.
    pub fn broker_keys(&self) -> impl Iterator<Item = ConfigKey> {
        let last = self.synonyms.len().saturating_sub(1);
        self.synonyms.iter().enumerate().map(move |(index, synonym)| {
            let default = self.key.default.filter(|_| index == last);
            match synonym.factor {
                1 => {
                    let dynamic = if index == 0 { Dynamic::ClusterWide } else { Dynamic::ReadOnly };
                    ConfigKey {
                        name: synonym.name,
                        default,
                        dynamic,
                        kind: if self.is_retention() {
                            ConfigKind::LongOrNone
                        } else {
                            self.key.kind
                        },
                        ..self.key
                    }
                }
                factor => ConfigKey::new(synonym.name, self.kind_in_units_of(factor), default.map(in_hours), self.key.doc),
            }
        })
    }

    fn is_retention(&self) -> bool {
        self.key.name == RETENTION_MS
    }

    /// The type of a synonym in hours or minutes, which is an int in Kafka.
    fn kind_in_units_of(&self, factor: i64) -> ConfigKind {
        let ConfigKind::Long { min, .. } = self.key.kind else {
            return self.key.kind;
        };
        if self.is_retention() {
            return ConfigKind::IntOrNone { max: i32::MAX };
        }
        // A positive minimum in milliseconds is a minimum of one in a coarser unit.
        assert!(min <= 1 && factor > 1);
        ConfigKind::int_from(min as i32)
    }
}

/// Converts a default from milliseconds to hours, for the broker keys in hours.
fn in_hours(default_ms: &'static str) -> &'static str {
    match default_ms {
        WEEK_MS => "168",
        "0" => "0",
        other => unreachable!("no topic key with a synonym in hours has the default {other}"),
    }
}

/// The broker keys that set the defaults of all topic keys.
pub fn broker_keys() -> impl Iterator<Item = ConfigKey> {
    TOPIC_KEYS.iter().flat_map(TopicKey::broker_keys)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_in_order_and_their_defaults_fit() {
        assert!(TOPIC_KEYS.is_sorted_by(|one, other| one.key.name < other.key.name));
        for key in TOPIC_KEYS.iter().map(|topic| topic.key).chain(broker_keys()) {
            let _ = key.default_value();
            assert!(key.doc.ends_with('.') || key.doc.ends_with(')'), "{}", key.name);
        }
    }

    #[test]
    fn broker_keys_have_kafkas_types_and_defaults() {
        let described = |name: &str| {
            let key = broker_keys().find(|key| key.name == name).unwrap();
            (key.kind, key.default, key.dynamic)
        };
        assert_eq!(described("log.retention.ms"), (ConfigKind::LongOrNone, None, Dynamic::ClusterWide));
        assert_eq!(
            described("log.retention.minutes"),
            (ConfigKind::IntOrNone { max: i32::MAX }, None, Dynamic::ReadOnly)
        );
        assert_eq!(
            described("log.retention.hours"),
            (ConfigKind::IntOrNone { max: i32::MAX }, Some("168"), Dynamic::ReadOnly)
        );
        assert_eq!(
            described("log.roll.hours"),
            (ConfigKind::int_from(1), Some("168"), Dynamic::ReadOnly)
        );
        assert_eq!(described("log.flush.scheduler.interval.ms").1, Some("1000"));
        assert_eq!(
            described("log.segment.bytes"),
            (ConfigKind::int_from(1 << 20), Some("1073741824"), Dynamic::ClusterWide)
        );
    }
}
