//! Plans that create a topic, delete one, and add partitions.

use dohle_client::Admin;
use dohle_client::admin::topics::NewTopic;
use serde::Deserialize;
use serde_json::json;

use super::affected::{add_groups, add_producers, broker_setting, known_ranges, messages_in, user_topic};
use super::plan::{Plan, Preview, applied, counted};
use crate::error::RestError;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Create {
    topic: String,
    partitions: Option<i32>,
    replicas: Option<i16>,
    configs: Vec<Config>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Config {
    name: String,
    value: String,
}

pub(super) async fn create(admin: Admin, wanted: Create) -> Result<Plan, RestError> {
    let topic = NewTopic {
        name: wanted.topic,
        partitions: wanted.partitions,
        replication_factor: wanted.replicas,
        configs: wanted.configs.into_iter().map(|config| (config.name, config.value)).collect(),
        ..NewTopic::default()
    };
    admin.validate_topic(&topic).await?;
    Ok(Preview::default().then(async move {
        admin.create_topic(&topic).await?;
        applied(format!("Topic {} is created.", topic.name))
    }))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Delete {
    topic: String,
}

pub(super) async fn delete(admin: Admin, wanted: Delete) -> Result<Plan, RestError> {
    let name = wanted.topic;
    let topic = user_topic(&admin, &name).await?;
    let mut preview = Preview::default();
    // Another topic may have taken the name since the preview.
    preview.cost(format!("topic {}", topic.id), 1);
    let ranges = known_ranges(&admin, &topic, &mut preview).await;
    match messages_in(&ranges) {
        0 => preview.note("No messages were found in it."),
        messages => preview.warn(
            "messages",
            json!(["This permanently deletes up to ", counted(messages, "message"), "."]),
        ),
    }
    add_groups(&admin, &name, &ranges, None, &mut preview).await;
    if add_producers(&admin, &topic, &mut preview).await {
        let effect = match broker_setting(&admin, &topic, "auto.create.topics.enable").await.as_deref() {
            Some("false") => "Their writes will fail.",
            Some(_) => "Stop them first: their next write creates the topic again, with the default partitions and settings.",
            None => "Stop them first: their next write fails, or creates the topic again with the default partitions and settings.",
        };
        preview.note_as("warn", effect);
    }
    Ok(preview.then(async move {
        admin.delete_topic(&name).await?;
        applied(format!("Topic {name} is deleted."))
    }))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct AddPartitions {
    topic: String,
    total: i32,
}

pub(super) async fn add_partitions(admin: Admin, wanted: AddPartitions) -> Result<Plan, RestError> {
    let AddPartitions { topic: name, total } = wanted;
    let topic = user_topic(&admin, &name).await?;
    admin.validate_partitions(&name, total).await?;
    let mut preview = Preview::default();
    let now = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
    preview.cost(format!("replaces {now}"), 1);
    preview.note(json!([
        "The topic goes from ",
        now,
        " to ",
        total,
        " partitions. This cannot be undone."
    ]));
    let order = "% of the keys move to another partition. Their new messages may be read before their old ones, which stay where they are.";
    preview.note_as("warn", json!(["About ", moved_keys_percent(now, total), order]));
    let ranges = known_ranges(&admin, &topic, &mut preview).await;
    add_groups(&admin, &name, &ranges, None, &mut preview).await;
    preview.note("A consumer with auto.offset.reset=latest misses what is written to a new partition before it is assigned.");
    add_producers(&admin, &topic, &mut preview).await;
    Ok(preview.then(async move {
        admin.create_partitions(&name, total, None).await?;
        applied(format!("Topic {name} has {total} partitions."))
    }))
}

/// A key's partition is its hash modulo the count. Of each `lcm(old, new)` hashes, `old` keep their partition.
fn moved_keys_percent(old: i32, new: i32) -> i64 {
    let (mut divisor, mut rest) = (i64::from(new.max(1)), i64::from(old));
    while rest > 0 {
        (divisor, rest) = (rest, divisor % rest);
    }
    100 - 100 * divisor / i64::from(new.max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_share_of_moved_keys_is_that_of_counting_them() {
        for (old, new) in [(1, 2), (2, 3), (3, 6), (4, 6), (6, 7), (12, 30)] {
            let hashes = old * new;
            let staying = (0..hashes).filter(|hash| hash % old == hash % new).count() as i64;
            assert_eq!(
                moved_keys_percent(old, new),
                100 - 100 * staying / i64::from(hashes),
                "{old} to {new}"
            );
        }
    }
}
