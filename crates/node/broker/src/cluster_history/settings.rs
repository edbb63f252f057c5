//! Describes changed settings and quotas with their old and new values. The value of a secret is never copied.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dohle_metadata::config::resource::ConfigResource;
use dohle_metadata::delta::Delta;
use dohle_metadata::image::ClusterImage;
use dohle_network::audit::is_public_setting;
use dohle_protocol::id::BrokerId;

use super::Change;
use crate::limits::{HISTORY_CHANGES_MAX, HISTORY_SETTINGS_MAX, HISTORY_VALUE_BYTES_MAX};

type Settings = BTreeMap<String, String>;

/// The settings in which two versions of a resource differ.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Difference {
    /// Their names.
    pub(super) keys: String,
    /// Their old and new values, in the same order.
    pub(super) values: String,
}

impl Difference {
    pub(super) fn of_configs(resource_type: i8, old: &Settings, new: &Settings) -> Option<Difference> {
        Difference::of(old, new, |key| is_public_setting(resource_type, key))
    }

    fn of(old: &Settings, new: &Settings, is_public: impl Fn(&str) -> bool) -> Option<Difference> {
        let changed = BTreeSet::from_iter(old.keys().chain(new.keys()).filter(|key| old.get(*key) != new.get(*key)));
        let named = Vec::from_iter(changed.iter().take(HISTORY_SETTINGS_MAX).map(|key| key.as_str()));
        let values = named.iter().map(|&key| match is_public(key) {
            true => format!("from {} to {}", shown(old.get(key)), shown(new.get(key))),
            false => "a hidden value".to_owned(),
        });
        let more = match changed.len() - named.len() {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        (!named.is_empty()).then(|| Difference {
            keys: named.join(", ") + &more,
            values: Vec::from_iter(values).join("; "),
        })
    }

    fn into_change(self, kind: &'static str, broker: BrokerId, owner: &str) -> Change {
        Change {
            values: self.values,
            ..Change::of_node(kind, broker, format!("Changed {} of {owner}", self.keys))
        }
    }
}

fn shown(value: Option<&String>) -> String {
    match value {
        None => "the default".to_owned(),
        Some(value) if value.is_empty() => "an empty value".to_owned(),
        Some(value) if value.len() > HISTORY_VALUE_BYTES_MAX => {
            format!("{}...", &value[..value.floor_char_boundary(HISTORY_VALUE_BYTES_MAX)])
        }
        Some(value) => value.clone(),
    }
}

/// The changes of the settings of brokers and groups, and of quotas.
pub fn of_settings(before: &ClusterImage, now: &ClusterImage, delta: &Delta) -> Vec<Change> {
    let (old, new) = (before.configs(), now.configs());
    let mut changes = Vec::new();
    for &id in &delta.broker_configs {
        let owner = id.map_or("all brokers".to_owned(), |id| format!("broker {id}"));
        let difference = Difference::of_configs(ConfigResource::BROKER, old.broker(id), new.broker(id));
        changes.extend(difference.map(|it| it.into_change("broker_configured", id.unwrap_or(BrokerId::NONE), &owner)));
    }
    for id in &delta.group_configs {
        let difference = Difference::of_configs(ConfigResource::GROUP, old.group(id), new.group(id));
        changes.extend(difference.map(|it| Change {
            group: Some(Arc::clone(id)),
            ..it.into_change("group_configured", BrokerId::NONE, &format!("group {id}"))
        }));
    }
    if delta.quotas_changed {
        changes.extend(of_quotas(before, now));
    }
    changes
}

/// The entity stands among the values, because it may name a user.
fn of_quotas(before: &ClusterImage, now: &ClusterImage) -> Vec<Change> {
    let old = BTreeMap::from_iter(before.quotas().iter());
    let new = BTreeMap::from_iter(now.quotas().iter());
    let changed = BTreeSet::from_iter(old.keys().chain(new.keys()).copied().filter(|it| old.get(it) != new.get(it)));
    let mut changes = Vec::new();
    for entity in changed.into_iter().take(HISTORY_CHANGES_MAX) {
        let [old, new] = [&old, &new].map(|all| {
            let quotas = all.get(entity).copied().into_iter().flatten();
            Settings::from_iter(quotas.map(|(key, value)| (key.name().to_owned(), value.to_string())))
        });
        if let Some(mut difference) = Difference::of(&old, &new, |_| true) {
            difference.values += &format!(", for {}", shown(Some(&entity.to_string())));
            changes.push(difference.into_change("quota_changed", BrokerId::NONE, "a quota"));
        }
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(pairs: &[(&str, &str)]) -> Settings {
        pairs.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn only_changed_settings_are_named_and_secrets_have_no_values() {
        let old = settings(&[
            ("log.retention.ms", "5"),
            ("num.io.threads", "8"),
            ("listener.name.a.ssl.key.password", "old"),
        ]);
        let new = settings(&[("num.io.threads", "8"), ("listener.name.a.ssl.key.password", "new")]);
        let difference = Difference::of_configs(ConfigResource::BROKER, &old, &new).unwrap();
        assert_eq!(difference.keys, "listener.name.a.ssl.key.password, log.retention.ms");
        assert_eq!(difference.values, "a hidden value; from 5 to the default");
        assert_eq!(Difference::of_configs(ConfigResource::BROKER, &old, &old), None);
    }
}
