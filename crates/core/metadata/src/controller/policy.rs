//! Enforces the [topic policy](crate::config::policy). A rule refuses changes for the worse; topics that already break it keep working.

use std::collections::{BTreeMap, BTreeSet};

use dohle_protocol::ErrorCode;
use dohle_protocol::id::BrokerId;

use super::Controller;
use super::draft::Draft;
use super::refusal::Refusal;
use crate::config::broker::BrokerView;
use crate::config::policy::{
    MAX_PARTITIONS, MIN_INSYNC_REPLICAS, MIN_REPLICATION_FACTOR, NAME_PATTERN, TopicPolicy, compile_name_pattern, is_exempt, is_policy_key,
    validate,
};
use crate::config::replication::{self, default_min_isr, default_min_isr_of_new, explicit_min_isr, min_isr};
use crate::config::resource::ConfigResource;
use crate::config::topic_config::TopicConfig;
use crate::image::ClusterImage;
use crate::limits::{DEFAULT_MIN_ISR, DEFAULT_REPLICATION_FACTOR};

type Configs = BTreeMap<String, String>;

/// A topic setting that decides when records are deleted.
struct RetentionKey {
    name: &'static str,
    /// The broker setting that applies without an override.
    default: &'static str,
    /// A topic setting whose valid values depend on this one.
    dependent: Option<&'static str>,
}

const RETENTION_KEYS: [RetentionKey; 5] = [
    RetentionKey::new("retention.ms", "log.retention.ms", Some("local.retention.ms")),
    RetentionKey::new("retention.bytes", "log.retention.bytes", Some("local.retention.bytes")),
    RetentionKey::new(
        "min.compaction.lag.ms",
        "log.cleaner.min.compaction.lag.ms",
        Some("max.compaction.lag.ms"),
    ),
    RetentionKey::new("delete.retention.ms", "log.cleaner.delete.retention.ms", None),
    RetentionKey::new("cleanup.policy", "log.cleanup.policy", None),
];

impl RetentionKey {
    const fn new(name: &'static str, default: &'static str, dependent: Option<&'static str>) -> RetentionKey {
        RetentionKey { name, default, dependent }
    }

    fn copy(&self, from: &Configs, to: &mut Configs) {
        for key in std::iter::once(self.name).chain(self.dependent) {
            to.remove(key);
            to.extend(from.get(key).map(|value| (key.to_owned(), value.clone())));
        }
    }
}

fn violation(what: &str, rule: &str, value: impl std::fmt::Display) -> Result<(), Refusal> {
    Err(Refusal::new(
        ErrorCode::PolicyViolation,
        format!("{what}, which violates {rule}={value}."),
    ))
}

pub(super) fn check_partitions(image: &ClusterImage, topic: &str, count: usize) -> Result<(), Refusal> {
    match TopicPolicy::of(image).number(MAX_PARTITIONS) {
        Some(max) if count > max && !is_exempt(topic) => {
            violation(&format!("Topic '{topic}' would have {count} partitions"), MAX_PARTITIONS, max)
        }
        _ => Ok(()),
    }
}

/// Checks the replicas of a new topic, or of a partition that loses some. A partition never waits for more replicas than it has, so they
/// must also be enough for the lowest `min.insync.replicas`.
fn check_replication_factor(image: &ClusterImage, topic: &str, factor: usize) -> Result<(), Refusal> {
    for rule in [MIN_REPLICATION_FACTOR, MIN_INSYNC_REPLICAS] {
        if let Some(min) = TopicPolicy::of(image).number(rule).filter(|min| factor < *min && !is_exempt(topic)) {
            return violation(&format!("Topic '{topic}' would have replication factor {factor}"), rule, min);
        }
    }
    Ok(())
}

fn check_name(draft: &Draft, topic: &str) -> Result<(), Refusal> {
    let Some(source) = TopicPolicy::of(draft.image()).text(NAME_PATTERN) else {
        return Ok(());
    };
    let pattern = draft.name_pattern.get_or_init(|| compile_name_pattern(source).ok());
    if pattern.as_ref().is_some_and(|pattern| matches!(pattern.is_match(topic), Ok(true))) {
        return Ok(());
    }
    violation(&format!("A topic would have the name '{topic}'"), NAME_PATTERN, source)
}

/// `before` is `None` for a new topic.
fn check_min_insync_replicas(image: &ClusterImage, subject: &str, before: Option<usize>, after: usize) -> Result<(), Refusal> {
    let is_lowered = before.is_none_or(|before| after < before);
    match TopicPolicy::of(image).number(MIN_INSYNC_REPLICAS) {
        Some(min) if is_lowered && after < min => {
            let what = format!("{subject} would have {}={after}", replication::MIN_INSYNC_REPLICAS);
            violation(&what, MIN_INSYNC_REPLICAS, min)
        }
        _ => Ok(()),
    }
}

/// The setting by which `after` deletes records that `before` retains.
pub(super) fn shortened_by(before: &TopicConfig, after: &TopicConfig) -> Option<&'static str> {
    let limit = |config: &TopicConfig, value: i64| if config.delete && value >= 0 { value } else { i64::MAX };
    let is_younger = limit(after, after.retention_ms) < limit(before, before.retention_ms);
    let is_smaller = limit(after, after.retention_bytes) < limit(before, before.retention_bytes);
    let causes = [
        ("cleanup.policy", after.compact && !before.compact),
        ("cleanup.policy", !before.delete && (is_younger || is_smaller)),
        ("retention.ms", is_younger),
        ("retention.bytes", is_smaller),
        (
            "min.compaction.lag.ms",
            after.compact && after.min_compaction_lag_ms < before.min_compaction_lag_ms,
        ),
        (
            "delete.retention.ms",
            after.compact && after.delete_retention_ms < before.delete_retention_ms,
        ),
        ("remote.storage.enable", before.tiering.is_some() && after.tiering.is_none()),
    ];
    causes.into_iter().find(|(_, applies)| *applies).map(|(key, _)| key)
}

fn check_retention(image: &ClusterImage, topic: &str, before: &TopicConfig, after: &TopicConfig) -> Result<(), Refusal> {
    shortened_by(before, after).map_or(Ok(()), |key| {
        TopicPolicy::of(image).check_unprotected(topic, &format!("get a shorter retention through {key}"))
    })
}

/// Validates changes to the topic policy keys. `is_replaced` is true for AlterConfigs, which must not remove such a key by omitting it.
fn check_rules(id: Option<BrokerId>, before: &Configs, after: &Configs, is_replaced: bool) -> Result<(), Refusal> {
    for (name, value) in after
        .iter()
        .filter(|(name, value)| is_policy_key(name) && before.get(*name) != Some(value))
    {
        if id.is_some() {
            let message = format!("Broker-level {name} cannot be altered: it is the same for all brokers.");
            return Err(Refusal::new(ErrorCode::InvalidConfig, message));
        }
        validate(name, value).map_err(|message| Refusal::new(ErrorCode::InvalidConfig, message))?;
    }
    match before
        .keys()
        .find(|name| is_replaced && is_policy_key(name) && !after.contains_key(*name))
    {
        Some(name) => {
            let message = format!("AlterConfigs would remove {name}, because it omits it. Include it, or use IncrementalAlterConfigs.");
            Err(Refusal::new(ErrorCode::PolicyViolation, message))
        }
        None => Ok(()),
    }
}

impl Controller {
    pub(super) fn check_new_topic(&self, draft: &Draft, topic: &str, replicas: &[Vec<BrokerId>], own: &Configs) -> Result<(), Refusal> {
        let image = draft.image();
        if is_exempt(topic) {
            return Ok(());
        }
        check_name(draft, topic)?;
        check_partitions(image, topic, replicas.len())?;
        let factor = replicas.first().map_or(0, Vec::len);
        check_replication_factor(image, topic, factor)?;
        if TopicPolicy::of(image).text(MIN_INSYNC_REPLICAS).is_none() {
            return Ok(());
        }
        // A broker that has been down since this controller became active must not block new topics.
        let running = BTreeSet::from_iter(image.brokers().iter().filter(|broker| !broker.fenced).map(|broker| broker.id));
        for (id, view) in self.broker_views(draft) {
            if running.contains(&id) || self.knows_file(draft, id) {
                let minimum = explicit_min_isr(own, view).unwrap_or_else(|| default_min_isr_of_new(image, factor));
                check_min_insync_replicas(image, &format!("Topic '{topic}'"), None, minimum)?;
            }
        }
        Ok(())
    }

    /// Checks a reassignment that leaves a partition with only `factor` replicas, which may also lower the default minimum.
    pub(super) fn check_fewer_replicas(&self, draft: &Draft, topic: &str, factor: usize) -> Result<(), Refusal> {
        let image = draft.image();
        check_replication_factor(image, topic, factor)?;
        if factor < DEFAULT_REPLICATION_FACTOR && !is_exempt(topic) {
            for (_, view) in self.broker_views(draft) {
                let after = explicit_min_isr(image.topic_config(topic), view).unwrap_or(1);
                check_min_insync_replicas(image, &format!("Topic '{topic}'"), Some(min_isr(image, topic, view)), after)?;
            }
        }
        Ok(())
    }

    /// Takes back the changes in `after` that would shorten the retention of a protected topic.
    pub(super) fn keep_protected_retention(&self, draft: &Draft, topic: &str, before: &Configs, after: &mut Configs) {
        let is_allowed = |configs: &Configs| self.check_retention_overrides(draft, topic, before, configs).is_ok();
        if is_allowed(after) {
            return;
        }
        let wanted = after.clone();
        for key in &RETENTION_KEYS {
            key.copy(before, after);
        }
        for key in &RETENTION_KEYS {
            key.copy(&wanted, after);
            if !is_allowed(after) {
                key.copy(before, after);
            }
        }
    }

    /// Compares the values in force, so a removed override counts as a change to the default.
    pub(super) fn check_config_policy(
        &self,
        draft: &Draft,
        resource: &ConfigResource,
        (before, after): (&Configs, &Configs),
        is_replaced: bool,
    ) -> Result<(), Refusal> {
        let is_on = draft.image().configs().broker(None).keys().any(|name| is_policy_key(name));
        match resource {
            ConfigResource::Topic(topic) if is_on => self.check_overrides(draft, topic, before, after),
            ConfigResource::Broker(id) => {
                check_rules(*id, before, after, is_replaced)?;
                if is_on { self.check_defaults(draft, *id, after) } else { Ok(()) }
            }
            _ => Ok(()),
        }
    }

    fn check_overrides(&self, draft: &Draft, topic: &str, before: &Configs, after: &Configs) -> Result<(), Refusal> {
        self.check_retention_overrides(draft, topic, before, after)?;
        let default = default_min_isr(draft.image(), topic);
        for (_, view) in self.broker_views(draft) {
            let [before, after] = [before, after].map(|own| explicit_min_isr(own, view).unwrap_or(default));
            if !is_exempt(topic) {
                check_min_insync_replicas(draft.image(), &format!("Topic '{topic}'"), Some(before), after)?;
            }
        }
        Ok(())
    }

    /// Also refuses to remove an override if the default that replaces it is in a file that this controller does not know.
    fn check_retention_overrides(&self, draft: &Draft, topic: &str, before: &Configs, after: &Configs) -> Result<(), Refusal> {
        let policy = TopicPolicy::of(draft.image());
        if policy.protection(topic).is_none() {
            return Ok(());
        }
        for (id, view) in self.broker_views(draft) {
            let [old, new] = [before, after].map(|own| TopicConfig::resolve(own, view));
            check_retention(draft.image(), topic, &old, &new)?;
            for RetentionKey { name, default, .. } in RETENTION_KEYS {
                let is_known = self.knows_file(draft, id) || view.cluster.contains_key(default) || view.broker.contains_key(default);
                if !is_known && before.contains_key(name) && !after.contains_key(name) {
                    policy.check_unprotected(
                        topic,
                        &format!("lose its override of {name} while the cluster has no dynamic {default}"),
                    )?;
                }
            }
        }
        Ok(())
    }

    /// A broker reports its file in each heartbeat.
    pub(super) fn knows_file(&self, draft: &Draft, id: BrokerId) -> bool {
        id == self.node_id || draft.broker_files.get(id).is_some()
    }

    /// Checks new dynamic settings of one broker, or of all, against the rules from before the change.
    fn check_defaults(&self, draft: &Draft, altered: Option<BrokerId>, settings: &Configs) -> Result<(), Refusal> {
        let (image, no_overrides) = (draft.image(), Configs::new());
        for (id, old) in self.broker_views(draft) {
            let new = match altered {
                None => BrokerView { cluster: settings, ..old },
                Some(altered) if altered == id => BrokerView { broker: settings, ..old },
                Some(_) => continue,
            };
            for default in [1, DEFAULT_MIN_ISR] {
                let [before, after] = [old, new].map(|view| explicit_min_isr(&no_overrides, view).unwrap_or(default));
                check_min_insync_replicas(image, "Topics without an override", Some(before), after)?;
            }
            let resolve = |own: &Configs| [old, new].map(|view| TopicConfig::resolve(own, view));
            let [before, after] = resolve(&no_overrides);
            if before == after {
                continue;
            }
            let mut checked = BTreeSet::new();
            let names = image.topics().iter().map(|topic| &*topic.name);
            for topic in names.filter(|topic| TopicPolicy::of(image).protection(topic).is_some()) {
                let own = image.topic_config(topic);
                if checked.insert(own) {
                    let [before, after] = resolve(own);
                    check_retention(image, topic, &before, &after)?;
                }
            }
        }
        Ok(())
    }

    /// The defaults on each broker, any of which may come to lead a partition. This node's file stands in for one that is not reported.
    fn broker_views<'a>(&'a self, draft: &'a Draft) -> Vec<(BrokerId, BrokerView<'a>)> {
        let image = draft.image();
        let ids = image.brokers().iter().map(|broker| broker.id);
        let view = |id| BrokerView::of(image, id, draft.broker_files.get(id).unwrap_or(&self.file));
        ids.map(|id| (id, view(id))).collect()
    }
}
