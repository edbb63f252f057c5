//! Plans that change one key of a topic or a broker. The messages that it deletes are counted as for `dohle apply`.

use std::collections::BTreeSet;

use dohle_client::Admin;
use dohle_client::admin::config_preview::ConfigPreview;
use dohle_client::admin::configs::{ConfigChange, ConfigEntry, ConfigSource, Resource};
use dohle_client::admin::offsets::at;
use dohle_client::cluster_metadata::Topic;
use dohle_client::config::IsolationLevel;
use dohle_diagnosis::reset_plan::Offsets;
use dohle_service::clock::now_ms;
use serde::Deserialize;
use serde_json::{Value, json};

use super::affected::{add_groups, broker_setting, messages_in, ranges, scope};
use super::plan::{Plan, Preview, applied, counted};
use crate::console::topics::describe;
use crate::error::RestError;
use crate::limits::CONSOLE_PREVIEWED_TOPICS_MAX;

const CONSENT: &str = "Permanently delete these messages";

/// Kafka's default of `log.retention.check.interval.ms`, for users who may not read it.
const DEFAULT_CHECK_INTERVAL_MS: i64 = 300_000;

/// The keys of a broker that decide which records are retained, each with the topic key whose default it is.
const RETENTION_DEFAULTS: [(&str, &str); 4] = [
    ("log.retention.ms", "retention.ms"),
    ("log.retention.bytes", "retention.bytes"),
    ("log.cleanup.policy", "cleanup.policy"),
    ("log.cleaner.min.compaction.lag.ms", "min.compaction.lag.ms"),
];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct OfTopic {
    topic: String,
    name: String,
    /// Null resets the key.
    value: Option<String>,
}

pub(super) async fn of_topic(admin: Admin, wanted: OfTopic) -> Result<Plan, RestError> {
    let OfTopic {
        topic: name,
        name: key,
        value,
    } = wanted;
    let topic = describe(&admin, &name).await?;
    let resource = Resource::Topic(name.clone());
    let changes = [change_of(&key, value)];
    admin.validate_configs(&resource, &changes).await?;
    let effect = Box::pin(admin.preview_topic_configs(&name, &changes)).await?;
    let mut preview = Preview::default();
    preview.replaces(&key, &shown(&key, effect.before.get(&key)), &shown(&key, effect.after.get(&key)));
    add_availability(&topic, &key, effect.after.get(&key).map_or("", String::as_str), &mut preview);
    if effect.deletion.is_some() || effect.shorter_retention_ms().is_some() {
        Box::pin(add_deletion(&admin, &topic, &effect, &mut preview)).await?;
    }
    Ok(plan(admin, preview, resource, changes))
}

fn add_availability(topic: &Topic, key: &str, value: &str, preview: &mut Preview) {
    if key == "unclean.leader.election.enable" && value.eq_ignore_ascii_case("true") {
        preview.warn(
            "unclean elections",
            "A replica that is out of sync may then become the leader, which loses acknowledged messages.",
        );
    }
    if key == "min.insync.replicas"
        && let Ok(needed) = value.parse::<usize>()
    {
        let short = topic.partitions.iter().filter(|partition| partition.in_sync.len() < needed).count() as i64;
        preview.cost("partitions below the minimum", short);
        if short > 0 {
            let text = json!([
                "Writes with acks=all may fail in ",
                counted(short, "partition"),
                " with fewer in-sync replicas than that."
            ]);
            preview.note_as("warn", text);
        }
    }
}

/// Says which messages are deleted, and when.
async fn add_deletion(admin: &Admin, topic: &Topic, effect: &ConfigPreview, preview: &mut Preview) -> Result<(), RestError> {
    let ranges = ranges(admin, &scope(topic, None)?).await?;
    let messages = messages_in(&ranges);
    if messages == 0 {
        return Ok(());
    }
    preview.consent = Some(CONSENT);
    if let Some(deletion) = &effect.deletion {
        preview.warn("deleted messages", format!("This deletes {deletion}."));
    }
    if let Some(retention_ms) = effect.shorter_retention_ms() {
        let wanted: Offsets = ranges.keys().map(|tp| (tp.clone(), at::MAX_TIMESTAMP)).collect();
        let mut newest_ms = -1_i64;
        for found in admin.list_offsets(&wanted, IsolationLevel::ReadUncommitted).await?.into_values() {
            newest_ms = newest_ms.max(found?.timestamp_ms);
        }
        let interval = broker_setting(admin, topic, "log.retention.check.interval.ms").await;
        let interval_ms = interval.and_then(|text| text.parse().ok()).unwrap_or(DEFAULT_CHECK_INTERVAL_MS);
        // Records without a timestamp are as old as their file.
        let written_ms = if newest_ms < 0 { now_ms() } else { newest_ms };
        add_expiry(messages, written_ms.saturating_add(retention_ms), interval_ms, effect, preview);
    } else {
        preview.note("They are deleted in the background, by whole segments, and stay readable until then.");
    }
    add_groups(admin, &topic.name, &ranges, None, preview).await;
    Ok(())
}

/// `expiry_ms` is the time at which the newest message expires.
fn add_expiry(messages: i64, expiry_ms: i64, check_interval_ms: i64, effect: &ConfigPreview, preview: &mut Preview) {
    let now_ms = now_ms();
    let all = json!(["The topic has ", counted(messages, "message")]);
    let text = match expiry_ms.saturating_sub(now_ms) {
        ..=0 => json!([all, ", and all of them expire at once."]),
        left_ms => json!([all, ", and all of them expire within ", {"about_ms": left_ms}, ", by ", {"time_ms": expiry_ms}, "."]),
    };
    preview.warn("expiring messages", text);
    let gone_ms = expiry_ms.max(now_ms).saturating_add(check_interval_ms);
    let segment_ms = effect.after.get("segment.ms").and_then(|text| text.parse::<i64>().ok());
    let delay = segment_ms.map_or_else(|| json!(""), |ms| json!([" by up to segment.ms, ", {"duration_ms": ms}]));
    preview.note(json!([
        "An expired message stays readable until the newest one in its segment has expired too. So they are gone by ",
        {"time_ms": gone_ms},
        ". New writes can delay that",
        delay,
        ". To remove messages at once, use Delete messages."
    ]));
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct OfBroker {
    broker: i32,
    name: String,
    /// Null resets the key.
    value: Option<String>,
}

pub(super) async fn of_broker(admin: Admin, wanted: OfBroker) -> Result<Plan, RestError> {
    let OfBroker { broker, name: key, value } = wanted;
    let resource = Resource::Broker(broker);
    let changes = [change_of(&key, value.clone())];
    admin.validate_configs(&resource, &changes).await?;
    let entries = admin.describe_configs(std::slice::from_ref(&resource), true).await?.concat();
    let mut preview = Preview::default();
    if let Some(entry) = entries.into_iter().find(|entry| entry.name == key && !entry.is_sensitive) {
        let new = value.or_else(|| inherited(&entry));
        preview.replaces(&key, &shown(&key, entry.value.as_ref()), &shown(&key, new.as_ref()));
        if let Some((_, topic_key)) = RETENTION_DEFAULTS.into_iter().find(|(of_broker, _)| *of_broker == key) {
            Box::pin(add_inheriting_topics(&admin, topic_key, new, &mut preview)).await?;
        }
    }
    Ok(plan(admin, preview, resource, changes))
}

/// The value that applies without the broker's own.
fn inherited(entry: &ConfigEntry) -> Option<String> {
    let next = entry.synonyms.iter().find(|synonym| synonym.source != ConfigSource::Broker);
    next.filter(|synonym| synonym.name == entry.name)?.value.clone()
}

/// Lists the topics without their own value of `key` that would retain less. `value` is `None` if the new default is not known.
async fn add_inheriting_topics(admin: &Admin, key: &str, value: Option<String>, preview: &mut Preview) -> Result<(), RestError> {
    let mut names: Vec<String> = admin.list_topics().await?.into_iter().map(|topic| topic.name.to_string()).collect();
    let hidden = BTreeSet::from_iter(admin.topics_with_hidden_configs(&names).await?);
    names.retain(|name| !hidden.contains(name));
    let resources: Vec<Resource> = names.iter().cloned().map(Resource::Topic).collect();
    let described = admin.describe_configs(&resources, false).await?;
    let inheriting: Vec<String> = names
        .into_iter()
        .zip(described)
        .filter(|(_, entries)| !entries.iter().any(|entry| entry.name == key && entry.source == ConfigSource::Topic))
        .map(|(name, _)| name)
        .collect();
    let reach = counted(inheriting.len() as i64, "topic");
    preview.note(json!(["On this broker, it applies to ", reach, format!(" without an own {key}.")]));
    let mut is_complete = value.is_some() && !admin.is_restricted() && inheriting.len() <= CONSOLE_PREVIEWED_TOPICS_MAX;
    let mut rows = Vec::new();
    if let Some(value) = value {
        let changes = [ConfigChange::Set(key.to_owned(), value)];
        for name in inheriting.into_iter().take(CONSOLE_PREVIEWED_TOPICS_MAX) {
            let Ok(effect) = Box::pin(admin.preview_topic_configs(&name, &changes)).await else {
                is_complete = false;
                continue;
            };
            if effect.deletion.is_some() || effect.shorter_retention_ms().is_some() {
                preview.cost(format!("topic {name}"), 1);
                rows.push(json!([name, effect.deletion.map_or(0, |deletion| deletion.records)]));
            }
        }
    }
    if !rows.is_empty() {
        preview.note_as(
            "warn",
            "These topics will retain less. Messages are deleted in the background, by whole segments.",
        );
        preview.table("Affected topics", &["Topic", "Messages that are already beyond the limit"], &rows);
    }
    if !is_complete {
        preview.warn(
            "unchecked topics",
            "Not all topics could be checked. They may permanently lose messages.",
        );
    }
    preview.consent = (!rows.is_empty() || !is_complete).then_some(CONSENT);
    Ok(())
}

fn change_of(key: &str, value: Option<String>) -> ConfigChange {
    match value {
        Some(value) => ConfigChange::Set(key.to_owned(), value),
        None => ConfigChange::Delete(key.to_owned()),
    }
}

fn plan(admin: Admin, preview: Preview, resource: Resource, changes: [ConfigChange; 1]) -> Plan {
    let later = if preview.consent.is_some() {
        " Messages are deleted in the background, not at once."
    } else {
        ""
    };
    let message = match &changes[0] {
        ConfigChange::Set(key, _) => format!("{key} is changed.{later}"),
        ConfigChange::Delete(key) => format!("{key} is reset.{later}"),
    };
    preview.then(async move {
        admin.alter_configs(&resource, &changes).await?;
        applied(message)
    })
}

/// A value with its meaning, so that a forgotten unit shows.
fn shown(key: &str, value: Option<&String>) -> Value {
    let Some(value) = value else { return "the default".into() };
    match value.parse::<i64>() {
        Ok(..0 | i64::MAX) => value.as_str().into(),
        Ok(number) if key.ends_with(".ms") => json!([value, " (", {"duration_ms": number}, ")"]),
        Ok(number) if key.ends_with(".bytes") => json!([value, " (", {"bytes": number}, ")"]),
        _ => value.as_str().into(),
    }
}
