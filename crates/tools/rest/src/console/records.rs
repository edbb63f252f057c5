//! Console endpoints that copy one record, spread a tombstone, and delete the records before an offset.

use dohle_client::config::IsolationLevel;
use dohle_client::{ConsumerRecord, ProducerRecord, TopicPartition};
use dohle_records::decoding::{Decoded, Format, Part};
use dohle_records::import::older_keys;
use dohle_records::scan::Stretches;
use dohle_records::subjects;
use dohle_records::tombstones::Tombstones;
use serde::Deserialize;
use serde_json::json;

use super::decoding::Checker;
use super::messages::read_one;
use super::scan::{Extent, admit};
use super::topic_schemas;
use super::topics::describe;
use crate::audit::Reported;
use crate::body::RequestBody;
use crate::caller::Caller;
use crate::error::RestError;
use crate::limits::CONSOLE_SCHEMA_TIMEOUT;
use crate::response::{RestResult, json};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CopyRecord {
    topic: String,
    partition: i32,
    offset: i64,
    target: String,
    /// Also if the target's consumers cannot decode it.
    force: bool,
}

/// Keeps the bytes of key, value and headers, and within a topic the partition. The timestamp is new, or retention might delete the copy at once.
pub(super) async fn copy(caller: Caller, body: RequestBody) -> RestResult {
    let wanted: CopyRecord = body.parse()?;
    let topic = describe(&caller.clients().admin().await?, &wanted.target).await?.name;
    let record = ConsumerRecord {
        topic,
        ..read_one(&caller, &wanted.topic, wanted.partition, wanted.offset).await?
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
    let copy = ProducerRecord {
        partition: (wanted.target == wanted.topic).then_some(wanted.partition),
        headers: record.headers,
        ..ProducerRecord::new(record.topic, record.key, record.value)
    };
    let written = caller.clients().producer().await?.send(copy).await?.wait().await?;
    Ok(json(&json!({"partition": written.partition.partition, "offset": written.offset})))
}

/// Fails if the consumers of the copy's topic may not be able to decode this part, also if the registry cannot tell.
async fn check_readable(caller: &Caller, source: &str, copy: &ConsumerRecord, part: Part) -> Result<(), String> {
    let (Some(registry), Some(_)) = (caller.proxy.registry_for(caller), part.of(copy)) else {
        return Ok(());
    };
    let latest = tokio::time::timeout(CONSOLE_SCHEMA_TIMEOUT, subjects::latest(&registry, &part.subject(&copy.topic)))
        .await
        .map_err(|_| "The schema registry is not responding.")?
        .map_err(|error| format!("The topic's schema cannot be looked up: {error}"))?;
    match latest.as_ref().and_then(|latest| latest["subject"].as_str()) {
        Some(subject) => {
            let (id, _) = part
                .framed(copy)
                .ok_or_else(|| format!("It has no schema id, and they expect {subject}."))?;
            match topic_schemas::is_version_of(caller, id, &part.subject(source), subject).await {
                Ok(true) => {}
                Ok(false) => return Err(format!("Its schema {id} is not a version of {subject}.")),
                Err(error) => return Err(format!("Its schema {id} cannot be looked up: {}", error.message())),
            }
        }
        None if *source == *copy.topic => {}
        None => return Ok(()),
    }
    let mut checker = Checker::new(caller);
    match checker.decode(copy, part, Format::Auto).await {
        Decoded::Invalid(reason) | Decoded::OverLimit(reason) | Decoded::Unavailable(reason) => Err(reason),
        decoded => checker.violation(copy, part, &decoded)?.map_or(Ok(()), Err),
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Place {
    topic: String,
    partition: i32,
    offset: i64,
    /// The key as it was typed, if a schema has encoded it.
    key_json: Option<String>,
}

/// Copies a tombstone to wherever the topic has its key in any version of its schema, and responds with what it has found.
pub(super) async fn spread(caller: Caller, body: RequestBody) -> RestResult {
    let place: Place = body.parse()?;
    let record = read_one(&caller, &place.topic, place.partition, place.offset).await?;
    if record.key.is_none() || record.value.is_some() {
        return Err(RestError::unprocessable("The message is no tombstone."));
    }
    let topic = describe(&caller.clients().admin().await?, &place.topic).await?;
    let all = Stretches::from_iter(topic.partitions.iter().map(|partition| (partition.index, 0..i64::MAX)));
    let (origin, _permits) = admit(&caller, &topic, &all, IsolationLevel::ReadUncommitted, Extent::All).await?;
    let other_keys = match &place.key_json {
        Some(key) => Box::pin(older_keys(topic.name.clone(), caller.proxy.registry_for(&caller), key)).await,
        None => Ok(Vec::new()),
    };
    let mut tombstones = Tombstones::new(origin);
    let tombstone = ProducerRecord {
        partition: Some(record.partition),
        timestamp_ms: Some(record.timestamp_ms),
        headers: record.headers,
        ..ProducerRecord::new(topic.name, record.key, None)
    };
    tombstones.add(tombstone, other_keys.map_err(RestError::unavailable)?);
    let producer = caller.clients().producer().await?;
    let spread = tombstones.spread(producer).await;
    Ok(json(&spread.map_err(|error| RestError::unavailable(error.to_string()))?))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct DeleteRecords {
    topic: String,
    /// Each partition, and the offset before which it is deleted.
    before: Vec<(i32, i64)>,
}

/// Responds with the partitions that failed, and why.
pub(super) async fn delete(caller: Caller, body: RequestBody) -> RestResult {
    let DeleteRecords { topic, before } = body.parse()?;
    let admin = caller.clients().admin().await?;
    let topic = describe(&admin, &topic).await?;
    let exists = |index: i32| usize::try_from(index).is_ok_and(|index| index < topic.partitions.len());
    if !before.iter().all(|&(index, offset)| exists(index) && offset >= 0) {
        return Err(RestError::unprocessable("Each partition must exist, and each offset be 0 or more."));
    }
    let before = before
        .iter()
        .map(|&(index, offset)| (TopicPartition::new(topic.name.clone(), index), offset))
        .collect();
    let results = admin.delete_records(&before).await;
    let is_any_deleted = results.values().any(Result::is_ok);
    let failures = results
        .iter()
        .filter_map(|(tp, result)| Some((tp.partition, result.as_ref().err()?.to_string())));
    let response = json(&Vec::from_iter(failures));
    Ok(match results.into_values().find_map(Result::err) {
        Some(error) => Reported::error(&RestError::from(error), is_any_deleted).attach(response),
        None => response,
    })
}
