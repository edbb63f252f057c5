//! Plans that produce a record, copy one, and delete the oldest ones.

use std::collections::BTreeMap;

use bytes::Bytes;
use dohle_client::admin::configs::Resource;
use dohle_client::cluster_metadata::Topic;
use dohle_client::{Admin, ConsumerRecord, ProducerRecord};
use dohle_diagnosis::reset_plan::Offsets;
use dohle_protocol::acl::Operation;
use dohle_protocol::record::Header;
use dohle_records::decoding::Part;
use serde::Deserialize;
use serde_json::json;

use super::affected::{add_groups, ranges, scope, user_topic};
use super::plan::{Applied, Failure, Plan, Preview, applied, counted, in_all_partitions};
use crate::base64_text;
use crate::caller::Caller;
use crate::console::messages::read_one;
use crate::console::records::check_readable;
use crate::error::RestError;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Produce {
    topic: String,
    partition: Option<i32>,
    key: Option<Data>,
    value: Option<Data>,
    headers: Vec<(String, Option<String>)>,
}

#[derive(Deserialize)]
#[serde(tag = "type", content = "data", rename_all = "UPPERCASE")]
enum Data {
    String(String),
    /// In base64.
    Binary(String),
}

impl Data {
    fn into_bytes(self) -> Result<Bytes, RestError> {
        match self {
            Data::String(text) => Ok(text.into()),
            Data::Binary(text) => Ok(base64_text::decode(&text)
                .ok_or_else(|| RestError::unprocessable("The data is not base64."))?
                .into()),
        }
    }
}

pub(super) async fn produce(caller: Caller, admin: Admin, wanted: Produce) -> Result<Plan, RestError> {
    let topic = writable_topic(&admin, &wanted.topic).await?;
    let header = |(name, value): (String, Option<String>)| Header {
        key: name.into(),
        value: value.map(Bytes::from),
    };
    let key = wanted.key.map(Data::into_bytes).transpose()?;
    let value = wanted.value.map(Data::into_bytes).transpose()?;
    let record = ProducerRecord {
        partition: wanted.partition,
        headers: wanted.headers.into_iter().map(header).collect(),
        ..ProducerRecord::new(topic.name, key, value)
    };
    Ok(Preview::default().then(send(caller, record, "message")))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct CopyRecord {
    topic: String,
    partition: i32,
    offset: i64,
    target: String,
    /// Also if the target's consumers cannot decode it.
    force: bool,
}

/// Keeps the bytes of key, value and headers, and within a topic the partition. The timestamp is new, or retention might delete the copy at once.
pub(super) async fn copy(caller: Caller, admin: Admin, wanted: CopyRecord) -> Result<Plan, RestError> {
    let topic = writable_topic(&admin, &wanted.target).await?.name;
    let record = ConsumerRecord {
        topic,
        ..Box::pin(read_one(&caller, &wanted.topic, wanted.partition, wanted.offset)).await?
    };
    for part in [Part::Key, Part::Value] {
        if !wanted.force
            && let Err(reason) = Box::pin(check_readable(&caller, &wanted.topic, &record, part)).await
        {
            return Err(RestError::unprocessable(format!(
                "The message could stop the consumers of {}. {reason}",
                wanted.target
            )));
        }
    }
    let mut preview = Preview::default();
    if record.key.is_some() && is_compacted(&admin, &wanted.target).await {
        let effect = if record.value.is_some() {
            "the copy replaces the key's current value"
        } else {
            "this tombstone deletes the key's current value"
        };
        preview.warn("compacted", format!("{} is compacted, so {effect}.", wanted.target));
    }
    let copy = ProducerRecord {
        partition: (wanted.target == wanted.topic).then_some(wanted.partition),
        headers: record.headers,
        ..ProducerRecord::new(record.topic, record.key, record.value)
    };
    Ok(preview.then(send(caller, copy, "copy")))
}

/// False if the user may not read the topic's settings.
async fn is_compacted(admin: &Admin, topic: &str) -> bool {
    let resources = [Resource::Topic(topic.to_owned())];
    let entries = Box::pin(admin.describe_configs(&resources, false))
        .await
        .unwrap_or_default()
        .concat();
    let policy = entries.into_iter().find(|entry| entry.name == "cleanup.policy");
    policy
        .and_then(|entry| entry.value)
        .is_some_and(|policy| policy.contains("compact"))
}

/// Without this check, a user who may write nowhere would be refused a producer id, with an error about the cluster.
async fn writable_topic(admin: &Admin, name: &str) -> Result<Topic, RestError> {
    let topic = user_topic(admin, name).await?;
    if !admin.denied_topics(Operation::Write, &[name.to_owned()]).await?.is_empty() {
        return Err(RestError::not_authorized(format!("It needs Write permission on the topic {name}.")));
    }
    Ok(topic)
}

async fn send(caller: Caller, record: ProducerRecord, noun: &'static str) -> Result<Applied, Failure> {
    let producer = caller.clients().producer().await.map_err(|error| Failure::unsent(error.into()))?;
    let delivery = producer.send(record).await.map_err(|error| Failure::unsent(error.into()))?;
    let written = delivery.wait().await?;
    let (tp, offset) = (written.partition, written.offset);
    Ok(Applied {
        message: format!("The {noun} has offset {offset} in partition {} of {}.", tp.partition, tp.topic),
        details: json!({"partition": tp.partition, "offset": offset}),
    })
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Delete {
    topic: String,
    partition: Option<i32>,
    /// Null: the end.
    before: Option<i64>,
    /// The offset for each partition, from the preview. So the messages that have arrived since then stay.
    pinned: Option<Vec<(i32, i64)>>,
}

pub(super) async fn delete(admin: Admin, wanted: Delete) -> Result<Plan, RestError> {
    let topic = user_topic(&admin, &wanted.topic).await?;
    if wanted.before.is_some() && wanted.partition.is_none() && topic.partitions.len() > 1 {
        return Err(RestError::unprocessable("An offset needs a partition."));
    }
    let ranges = ranges(&admin, &scope(&topic, wanted.partition)?).await?;
    let pinned = wanted.pinned.map(BTreeMap::<i32, i64>::from_iter);
    let mut before = Offsets::new();
    let mut messages = 0;
    for (tp, &(start, end)) in &ranges {
        let offset = match &pinned {
            Some(pinned) => pinned.get(&tp.partition).copied().unwrap_or(start),
            None => wanted.before.unwrap_or(end),
        };
        if !(0..=end).contains(&offset) {
            return Err(RestError::unprocessable(format!(
                "The offset must be between 0 and {end}, the end of {tp}."
            )));
        }
        messages += (offset - start).max(0);
        before.insert(tp.clone(), offset);
    }
    let mut preview = Preview::default();
    preview.cost(format!("topic {}", topic.id), 1);
    preview.cost("messages", messages);
    preview.note_as(
        "warn",
        json!([
            "This permanently deletes up to ",
            counted(messages, "message"),
            ". Newer ones stay."
        ]),
    );
    preview.pinned = json!({"pinned": Vec::from_iter(before.iter().map(|(tp, offset)| (tp.partition, *offset)))});
    add_groups(&admin, &wanted.topic, &ranges, Some(&before), &mut preview).await;
    Ok(preview.then(async move {
        in_all_partitions(admin.delete_records(&before).await)?;
        applied("The messages are deleted.")
    }))
}
