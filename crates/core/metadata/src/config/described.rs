//! Configuration as DescribeConfigs returns it: each value with its source and its synonyms.

use std::collections::BTreeMap;

use super::broker::BrokerView;
use super::client_metrics::CLIENT_METRICS_KEYS;
use super::group::{GroupKey, group_keys};
use super::group_config::{GroupDefaults, effective_value};
use super::key::ConfigKey;
use super::replication::MIN_INSYNC_REPLICAS;
use super::source::ConfigSource;
use super::topic::{INTERNAL_SEGMENT_BYTES, TOPIC_KEYS, TopicKey};

#[derive(Debug, Clone, PartialEq)]
pub struct DescribedConfig {
    pub name: &'static str,
    /// The value, or `None` if it is unset or sensitive.
    pub value: Option<String>,
    pub source: ConfigSource,
    pub read_only: bool,
    pub sensitive: bool,
    /// The `config_type` in DescribeConfigs.
    pub wire_type: i8,
    pub doc: &'static str,
    /// The key's values from each source, highest precedence first.
    pub synonyms: Vec<DescribedSynonym>,
}

impl DescribedConfig {
    /// Replaces the key's fixed default by one that depends on the cluster.
    #[must_use]
    pub fn with_default(mut self, default: usize) -> DescribedConfig {
        if self.source == ConfigSource::Default {
            self.value = Some(default.to_string());
        }
        if let Some(synonym) = self.synonyms.iter_mut().find(|it| it.source == ConfigSource::Default) {
            synonym.value = Some(default.to_string());
        }
        self
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DescribedSynonym {
    pub name: &'static str,
    pub value: Option<String>,
    pub source: ConfigSource,
}

/// Describes all keys of a topic, sorted by name. `default_min_isr` is the topic's [default](super::replication::default_min_isr).
pub fn describe_topic(overrides: &BTreeMap<String, String>, broker: BrokerView<'_>, default_min_isr: usize) -> Vec<DescribedConfig> {
    let describe = |topic_key: &TopicKey| {
        let described = describe_topic_key(topic_key, overrides, broker);
        match described.name {
            MIN_INSYNC_REPLICAS => described.with_default(default_min_isr),
            _ => described,
        }
    };
    let internal = Some(&INTERNAL_SEGMENT_BYTES).filter(|internal| overrides.contains_key(internal.key.name));
    let mut configs = Vec::from_iter(TOPIC_KEYS.iter().chain(internal).map(describe));
    configs.sort_by_key(|config| config.name);
    configs
}

fn describe_topic_key(topic_key: &TopicKey, overrides: &BTreeMap<String, String>, broker: BrokerView<'_>) -> DescribedConfig {
    let key = topic_key.key;
    let set = overrides.get(key.name);
    let own = own_synonym(&key, overrides, ConfigSource::Topic);
    // As in Kafka, the default is listed only for a topic key that has exactly one broker synonym.
    let default = topic_key.key.default.filter(|_| topic_key.synonyms.len() == 1);
    let inherited = topic_key
        .first_synonym()
        .map_or_else(Vec::new, |name| broker_synonyms(name, default, broker));
    let value = set.cloned().unwrap_or_else(|| broker.topic_default(topic_key));
    described(&key, Some(value), own.into_iter().chain(inherited).collect())
}

/// Describes all keys of a group, sorted by name.
pub fn describe_group(overrides: &BTreeMap<String, String>, broker: BrokerView<'_>) -> Vec<DescribedConfig> {
    let resolved = GroupDefaults::of(broker).resolve(overrides);
    let describe = |group_key: &GroupKey| {
        let key = &group_key.key;
        let own = own_synonym(key, overrides, ConfigSource::Group);
        let inherited = broker_synonyms(group_key.broker_default.unwrap_or(*key).name, key.default, broker);
        let value = effective_value(group_key, overrides.get(key.name).map(String::as_str), broker);
        let interval_ms = resolved.timing_of_interval(group_key).map(|it| i64::from(it.heartbeat_interval_ms));
        let number = interval_ms.or(value.as_long()).map(|number| number.to_string());
        let synonyms: Vec<_> = own.into_iter().chain(inherited).collect();
        described(key, number.or_else(|| synonyms.first()?.value.clone()), synonyms)
    };
    let mut configs: Vec<_> = group_keys().map(describe).collect();
    configs.sort_unstable_by_key(|config| config.name);
    configs
}

/// Describes all keys of a client metrics subscription, sorted by name.
pub fn describe_client_metrics(configs: &BTreeMap<String, String>) -> Vec<DescribedConfig> {
    let describe = |key: &ConfigKey| {
        let value = configs.get(key.name).cloned().or(key.default.map(str::to_owned));
        described(key, value, Vec::from_iter(own_synonym(key, configs, ConfigSource::ClientMetrics)))
    };
    CLIENT_METRICS_KEYS.iter().map(describe).collect()
}

fn own_synonym(key: &ConfigKey, overrides: &BTreeMap<String, String>, source: ConfigSource) -> Option<DescribedSynonym> {
    overrides.get(key.name).map(|value| DescribedSynonym {
        name: key.name,
        value: Some(value.clone()),
        source,
    })
}

/// Describes the broker's values of `keys`, in the same order.
pub fn describe_broker<'k>(keys: impl IntoIterator<Item = &'k ConfigKey>, broker: BrokerView<'_>) -> Vec<DescribedConfig> {
    let describe = |key: &ConfigKey| {
        let synonyms = broker_synonyms(key.name, key.default, broker);
        described(key, synonyms.first().and_then(|strongest| strongest.value.clone()), synonyms)
    };
    keys.into_iter().map(describe).collect()
}

fn broker_synonyms(name: &'static str, default: Option<&str>, broker: BrokerView<'_>) -> Vec<DescribedSynonym> {
    let set = broker
        .layers()
        .into_iter()
        .filter_map(|(source, values)| Some((source, values.get(name)?.trim())));
    let all = set.chain(default.map(|default| (ConfigSource::Default, default)));
    all.map(|(source, value)| DescribedSynonym {
        name,
        value: Some(value.to_owned()),
        source,
    })
    .collect()
}

fn described(key: &ConfigKey, value: Option<String>, mut synonyms: Vec<DescribedSynonym>) -> DescribedConfig {
    let sensitive = key.is_sensitive();
    if sensitive {
        synonyms.iter_mut().for_each(|synonym| synonym.value = None);
    }
    DescribedConfig {
        name: key.name,
        value: value.filter(|_| !sensitive),
        source: synonyms.first().map_or(ConfigSource::Default, |strongest| strongest.source),
        read_only: key.is_read_only(),
        sensitive,
        wire_type: key.kind.wire_type(),
        doc: key.doc,
        synonyms,
    }
}
