//! Console endpoints that copy one record, and delete the records before an offset.

use dohle_client::{ConsumerRecord, ProducerRecord, TopicPartition};
use serde::Deserialize;
use serde_json::json;

use super::decoding::{Decoded, Decoder, Format, Part};
use super::messages::read_one;
use super::topics::describe;
use crate::answer::{Answer, json};
use crate::body::RequestBody;
use crate::caller::Caller;
use crate::error::RestError;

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
pub(super) async fn copy(caller: Caller, body: RequestBody) -> Answer {
    let wanted: CopyRecord = body.parse()?;
    let topic = describe(&caller.clients().admin().await?, &wanted.target).await?.name;
    let record = ConsumerRecord {
        topic,
        ..read_one(&caller, &wanted.topic, wanted.partition, wanted.offset).await?
    };
    let mut decoder = Decoder::new(&caller);
    for part in [Part::Key, Part::Value] {
        if !wanted.force
            && (wanted.target == wanted.topic || decoder.subject(&record.topic, part).await.is_some())
            && let Decoded::Invalid(reason) | Decoded::Json { problem: Some(reason), .. } =
                decoder.decode(&record, part, Format::Auto).await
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

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct DeleteRecords {
    topic: String,
    /// Each partition, and the offset before which it is deleted.
    before: Vec<(i32, i64)>,
}

/// Responds with the partitions that failed, and why.
pub(super) async fn delete(caller: Caller, body: RequestBody) -> Answer {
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
    let results = admin.delete_records(&before).await.into_iter();
    Ok(json(&Vec::from_iter(
        results.filter_map(|(tp, result)| Some((tp.partition, result.err()?.to_string()))),
    )))
}
