//! The check that a copied record can be decoded, and the console endpoint that spreads a tombstone.

use dohle_client::config::IsolationLevel;
use dohle_client::{ConsumerRecord, ProducerRecord};
use dohle_records::decoding::{Decoded, Format, Part};
use dohle_records::import::older_keys;
use dohle_records::scan::Stretches;
use dohle_records::subjects;
use dohle_records::tombstones::Tombstones;
use serde::Deserialize;

use super::decoding::Checker;
use super::messages::read_one;
use super::scan::{Extent, admit};
use super::topic_schemas;
use super::topics::describe;
use crate::body::RequestBody;
use crate::caller::Caller;
use crate::error::RestError;
use crate::limits::CONSOLE_SCHEMA_TIMEOUT;
use crate::response::{RestResult, json};

/// Fails if the consumers of the copy's topic may not be able to decode this part, also if the registry cannot tell.
pub(super) async fn check_readable(caller: &Caller, source: &str, copy: &ConsumerRecord, part: Part) -> Result<(), String> {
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
