//! Previews a topic configuration change: the effective values, and the records that it would delete.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use dohle_service::clock;

use super::Admin;
use super::configs::{ConfigChange, ConfigEntry, ConfigSource, Resource};
use super::offsets::at;
use crate::cluster_metadata::TopicPartition;
use crate::config::IsolationLevel;
use crate::error::ClientError;

/// Topic keys whose default may be set on the broker in minutes or hours, with the stem of those broker keys. DescribeConfigs does not list
/// such a default among the synonyms of the topic key.
const DEFAULTS_IN_OTHER_UNITS: [(&str, &str); 3] = [
    ("retention.ms", "log.retention"),
    ("segment.ms", "log.roll"),
    ("segment.jitter.ms", "log.roll.jitter"),
];

/// In the order of precedence, with their milliseconds.
const UNITS: [(&str, i64); 3] = [("ms", 1), ("minutes", 60_000), ("hours", 3_600_000)];

const TIERED_SIZES_TIMEOUT: Duration = Duration::from_secs(10);

type Values = BTreeMap<String, String>;

/// The effect of a change of configuration on one topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConfigPreview {
    /// The effective values, whether set on the topic or inherited.
    pub before: BTreeMap<String, String>,
    /// The effective values after the change. A key is missing if it is reset to a default that this user cannot read.
    pub after: BTreeMap<String, String>,
    /// `None`: no stored record would be deleted now.
    pub deletion: Option<RecordDeletion>,
}

impl ConfigPreview {
    /// The new `retention.ms`, if records expire sooner than before.
    pub fn shorter_retention_ms(&self) -> Option<i64> {
        Tightening::between(&self.before, &self.after)
            .into_iter()
            .find_map(|tightening| match tightening {
                Tightening::Age { max_ms } => Some(max_ms),
                _ => None,
            })
    }
}

/// Records that a new configuration would delete. They are counted by offsets, and logs are deleted by whole segments, so fewer may be
/// deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordDeletion {
    pub records: i64,
    /// The total number of records in the topic.
    pub of_records: i64,
    pub reasons: Vec<&'static str>,
}

impl fmt::Display for RecordDeletion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "up to {} of {} records: {}",
            self.records,
            self.of_records,
            self.reasons.join("; ")
        )
    }
}

/// A way in which a new configuration keeps less than the old one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Tightening {
    Age {
        max_ms: i64,
    },
    Size {
        max_bytes: i64,
    },
    /// Records of this age and older are compacted.
    Compaction {
        lag_ms: i64,
    },
    /// Tiered storage is disabled.
    LocalOnly,
    /// The same with a local retention. Beyond it, the broker also gives up records that the leader has and another replica lacks.
    CommonToReplicas,
    /// A limit becomes a default that cannot be read.
    Unknown,
}

impl Tightening {
    fn between(before: &Values, after: &Values) -> Vec<Tightening> {
        let has = |values: &Values, policy: &str| {
            let policies = values.get("cleanup.policy").map_or("", String::as_str);
            policies.split(',').any(|listed| listed.trim().eq_ignore_ascii_case(policy))
        };
        let limit = |values: &Values, policy: &str, key: &str| {
            let number = values.get(key).and_then(|value| value.trim().parse::<i64>().ok());
            number.filter(|number| *number >= 0 && has(values, policy))
        };
        let lower = |policy, key| limit(after, policy, key).filter(|new| limit(before, policy, key).is_none_or(|old| *new < old));
        let is_unknown = |key: &str| before.contains_key(key) && !after.contains_key(key);
        let has_unknown_limit = has(after, "delete") && (is_unknown("retention.ms") || is_unknown("retention.bytes"));
        let disables_tiering = is_tiered(before) && !is_tiered(after);
        let has_local_limit = ["local.retention.ms", "local.retention.bytes"]
            .iter()
            .any(|key| before.get(*key).is_some_and(|value| value.trim().parse::<u64>().is_ok()));
        let found = [
            lower("delete", "retention.ms").map(|max_ms| Tightening::Age { max_ms }),
            lower("delete", "retention.bytes").map(|max_bytes| Tightening::Size { max_bytes }),
            lower("compact", "min.compaction.lag.ms").map(|lag_ms| Tightening::Compaction { lag_ms }),
            disables_tiering.then_some(Tightening::LocalOnly),
            (disables_tiering && has_local_limit).then_some(Tightening::CommonToReplicas),
            (has_unknown_limit || is_unknown("cleanup.policy")).then_some(Tightening::Unknown),
        ];
        found.into_iter().flatten().collect()
    }

    fn reason(self) -> &'static str {
        match self {
            Tightening::Age { .. } => "those older than retention.ms",
            Tightening::Size { .. } => "the oldest, beyond retention.bytes (estimated from the average size)",
            Tightening::Compaction { .. } => "compaction keeps only the last record of each key",
            Tightening::LocalOnly => "those that are only in tiered storage",
            Tightening::CommonToReplicas => "uploaded ones beyond the local retention that a replica lacks",
            Tightening::Unknown => "the broker's default applies, and reading it needs DescribeConfigs on the cluster",
        }
    }
}

/// The first offset of a partition, and the one behind its last.
type Ranges = BTreeMap<TopicPartition, (i64, i64)>;

impl Admin {
    /// Previews a configuration change without applying it. Fails if records would have to be counted in a partition that has no leader.
    pub async fn preview_topic_configs(&self, topic: &str, changes: &[ConfigChange]) -> Result<ConfigPreview, ClientError> {
        let entries = self.describe_configs(&[Resource::Topic(topic.to_owned())], true).await?.concat();
        let before = values(&entries);
        let mut after = before.clone();
        for change in changes {
            let (key, value) = match change {
                ConfigChange::Set(key, value) => (key, Some(value.clone())),
                ConfigChange::Delete(key) => match entries.iter().find(|entry| entry.name == *key) {
                    Some(entry) if entry.source == ConfigSource::Topic => (key, self.inherited_value(entry).await),
                    _ => continue,
                },
            };
            after.remove(key);
            after.extend(value.map(|value| (key.clone(), value)));
        }
        let deletion = self
            .count_deletion(topic, &Tightening::between(&before, &after), is_tiered(&before))
            .await?;
        Ok(ConfigPreview { before, after, deletion })
    }

    async fn inherited_value(&self, entry: &ConfigEntry) -> Option<String> {
        let Some((_, stem)) = DEFAULTS_IN_OTHER_UNITS.iter().find(|(key, _)| *key == entry.name) else {
            let mut inherited = entry.synonyms.iter().filter(|synonym| synonym.source != ConfigSource::Topic);
            return inherited.find_map(|synonym| synonym.value.clone());
        };
        let synonyms = entry.synonyms.iter().rev();
        let synonyms = synonyms.filter_map(|synonym| Some((synonym.name.clone(), synonym.value.clone()?)));
        if let Some(value) = in_millis(stem, &synonyms.collect()) {
            return Some(value);
        }
        let broker = *self.cluster.metadata().brokers.keys().next()?;
        let of_broker = self.describe_configs(&[Resource::Broker(broker)], false).await.ok()?;
        in_millis(stem, &values(&of_broker.concat()))
    }

    async fn count_deletion(
        &self,
        topic: &str,
        tightenings: &[Tightening],
        is_tiered: bool,
    ) -> Result<Option<RecordDeletion>, ClientError> {
        if tightenings.is_empty() {
            return Ok(None);
        }
        let described = self.describe_topics(&[topic.to_owned()], i32::MAX).await?;
        let partitions = described.iter().flat_map(|topic| &topic.partitions);
        let is_replicated = partitions.clone().any(|partition| partition.replicas.len() > 1);
        let partitions: Vec<_> = partitions.map(|partition| TopicPartition::new(topic, partition.index)).collect();
        let starts = self.offsets_at(partitions.iter(), at::EARLIEST).await?;
        let ends = self.offsets_at(partitions.iter(), at::LATEST).await?;
        let ranges: Ranges = partitions.into_iter().zip(starts.into_iter().zip(ends)).collect();
        let (mut deleted, mut reasons) = (vec![0; ranges.len()], Vec::new());
        for tightening in tightenings {
            let counts = match *tightening {
                Tightening::Age { max_ms: age_ms } | Tightening::Compaction { lag_ms: age_ms @ 1.. } => {
                    self.count_older(&ranges, age_ms).await?
                }
                Tightening::Size { max_bytes } => count_beyond(&ranges, &self.sizes(&ranges, is_tiered).await, max_bytes),
                Tightening::LocalOnly => {
                    let local = self.offsets_at(ranges.keys(), at::EARLIEST_LOCAL).await?;
                    ranges.values().zip(local).map(|((start, _), local)| local - start).collect()
                }
                Tightening::CommonToReplicas if !is_replicated => continue,
                Tightening::CommonToReplicas => {
                    let tiered = self.offsets_at(ranges.keys(), at::LATEST_TIERED).await?;
                    ranges.values().zip(tiered).map(|((start, _), last)| last + 1 - start).collect()
                }
                Tightening::Compaction { .. } | Tightening::Unknown => ranges.values().map(|(start, end)| end - start).collect(),
            };
            reasons.extend(counts.iter().any(|count| *count > 0).then(|| tightening.reason()));
            deleted.iter_mut().zip(counts).for_each(|(most, count)| *most = count.max(*most));
        }
        Ok((!reasons.is_empty()).then(|| RecordDeletion {
            records: deleted.iter().sum(),
            of_records: ranges.values().map(|(start, end)| end - start).sum(),
            reasons,
        }))
    }

    /// In the order of the partitions.
    async fn offsets_at(&self, partitions: impl Iterator<Item = &TopicPartition>, timestamp: i64) -> Result<Vec<i64>, ClientError> {
        let wanted = partitions.map(|tp| (tp.clone(), timestamp)).collect();
        let found = self.list_offsets(&wanted, IsolationLevel::ReadUncommitted).await?;
        found.into_values().map(|found| Ok(found?.offset)).collect()
    }

    async fn count_older(&self, ranges: &Ranges, age_ms: i64) -> Result<Vec<i64>, ClientError> {
        let now_ms = clock::now_ms();
        let first_retained = self.offsets_at(ranges.keys(), now_ms.saturating_sub(age_ms).max(0)).await?;
        let older = |(&(start, end), retained): (&(i64, i64), i64)| if retained < 0 { end - start } else { retained.min(end) - start };
        Ok(ranges.values().zip(first_retained).map(older).collect())
    }

    /// The bytes that `retention.bytes` limits.
    async fn sizes(&self, ranges: &Ranges, is_tiered: bool) -> BTreeMap<TopicPartition, i64> {
        if is_tiered {
            return self.tiered_sizes(TIERED_SIZES_TIMEOUT).await;
        }
        let partitions: Vec<TopicPartition> = ranges.keys().cloned().collect();
        let brokers: Vec<i32> = self.cluster.metadata().brokers.keys().copied().collect();
        let mut sizes: BTreeMap<TopicPartition, i64> = BTreeMap::new();
        for broker in brokers {
            let dirs = self.describe_log_dirs(broker, Some(&partitions)).await.unwrap_or_default();
            for replica in dirs.into_iter().flat_map(|dir| dir.replicas) {
                let size = sizes.entry(replica.partition).or_default();
                *size = replica.size_bytes.max(*size);
            }
        }
        sizes
    }
}

/// All records of a partition count if its size is unknown.
fn count_beyond(ranges: &Ranges, sizes: &BTreeMap<TopicPartition, i64>, max_bytes: i64) -> Vec<i64> {
    let beyond = |(tp, (start, end)): (&TopicPartition, &(i64, i64))| match sizes.get(tp) {
        Some(&size) if size <= max_bytes => 0,
        Some(&size) => ((end - start) as f64 * (size - max_bytes) as f64 / size as f64).ceil() as i64,
        None => end - start,
    };
    ranges.iter().map(beyond).collect()
}

fn is_tiered(values: &Values) -> bool {
    values
        .get("remote.storage.enable")
        .is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

fn values(entries: &[ConfigEntry]) -> Values {
    let known = entries.iter().filter_map(|entry| Some((entry.name.clone(), entry.value.clone()?)));
    known.collect()
}

/// The first that is set of `STEM.ms`, `STEM.minutes` and `STEM.hours`.
fn in_millis(stem: &str, values: &Values) -> Option<String> {
    UNITS.iter().find_map(|(unit, factor)| {
        let number: i64 = values.get(&format!("{stem}.{unit}"))?.trim().parse().ok()?;
        Some(number.saturating_mul(*factor).max(-1).to_string())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `key=value` between blanks, over the defaults. A key without a value is unknown.
    fn configured(text: &str) -> Values {
        let all = format!("cleanup.policy=delete retention.ms=1000 retention.bytes=-1 min.compaction.lag.ms=0 {text}");
        let pairs = all.split_whitespace().filter_map(|pair| pair.split_once('='));
        let mut values: Values = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        values.retain(|_, value| !value.is_empty());
        values
    }

    #[test]
    fn only_what_keeps_less_than_before_counts() {
        use Tightening::{Age, Compaction, Size, Unknown};
        for (before, after, expected) in [
            ("", "retention.ms=7", vec![Age { max_ms: 7 }]),
            ("", "retention.ms=2000", vec![]),
            ("", "retention.ms=-1", vec![]),
            ("retention.ms=-1", "", vec![Age { max_ms: 1000 }]),
            ("", "retention.bytes=5", vec![Size { max_bytes: 5 }]),
            ("cleanup.policy=compact", "", vec![Age { max_ms: 1000 }]),
            ("cleanup.policy=compact", "cleanup.policy=compact retention.ms=7", vec![]),
            ("", "cleanup.policy=compact,delete", vec![Compaction { lag_ms: 0 }]),
            ("cleanup.policy=compact,delete", "", vec![]),
            ("", "retention.ms=", vec![Unknown]),
        ] {
            assert_eq!(
                Tightening::between(&configured(before), &configured(after)),
                expected,
                "{before} -> {after}"
            );
        }
    }

    #[test]
    fn a_default_of_the_broker_may_be_in_another_unit() {
        let default = |text| in_millis("log.retention", &configured(text));
        assert_eq!(default("log.retention.hours=2").as_deref(), Some("7200000"));
        assert_eq!(default("log.retention.hours=2 log.retention.minutes=-1").as_deref(), Some("-1"));
        assert_eq!(default(""), None);
    }
}
