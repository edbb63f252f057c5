//! Console endpoints for messages: an incremental search whose state the page holds, one message, and the download of its key or value.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use dohle_client::admin::offsets::at;
use dohle_client::cluster_metadata::Topic;
use dohle_client::config::IsolationLevel;
use dohle_client::{Admin, ConsumerRecord, TopicPartition};
use dohle_records::bounds::{Bound, Bounds};
use dohle_records::decoding::{Decoded, Format, Part};
use dohle_records::filter::Filter;
use dohle_records::scan::Stretches;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::decoding::Checker;
use super::preview::{self, Preview, shown};
use super::scan::{Extent, TimedScan};
use super::search::{Found, Search};
use super::topics::{describe, offsets, with_leader};
use crate::body::RequestBody;
use crate::caller::Caller;
use crate::error::RestError;
use crate::limits::{CLUSTER_WAIT_MAX, CONSOLE_PAGE_MAX, CONSOLE_STEP_TIME};
use crate::response::{Parameters, RestResult, json, records};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Query {
    topic: String,
    #[serde(default)]
    count: usize,
    #[serde(default)]
    newest_first: bool,
    /// Also the records that a `read_committed` consumer does not get.
    #[serde(default)]
    pub(super) uncommitted: bool,
    partition: Option<i32>,
    /// Where to begin: at one offset in all partitions, at a time, or at an offset of each.
    offset: Option<i64>,
    time_ms: Option<i64>,
    #[serde(default)]
    offsets: Vec<(i32, i64)>,
    /// Only records before this time.
    until_ms: Option<i64>,
    /// The whole key, as text or as `0x` with hexadecimal digits.
    key: Option<String>,
    /// A part of the key, of the value or of a header.
    text: Option<String>,
    /// Conditions on the value's JSON.
    fields: Option<String>,
    #[serde(default)]
    pub(super) key_format: Format,
    #[serde(default)]
    pub(super) value_format: Format,
    /// As the answer to the step before has them.
    left: Option<Vec<(i32, i64, i64)>>,
    span: Option<u32>,
}

/// One step. The answer says what is `left`, and the `span` that the next step has time for.
pub(super) async fn find(caller: Caller, body: RequestBody) -> RestResult {
    let query: Query = body.parse()?;
    if !(1..=CONSOLE_PAGE_MAX).contains(&query.count) || query.span == Some(0) {
        let allowed = format!("count must be 1 to {CONSOLE_PAGE_MAX}, and span at least 1");
        return Err(RestError::unprocessable(allowed));
    }
    let filter = query.filter()?;
    let (topic, stretches, offline) = query.locate(&caller).await?;
    let searched = as_rows(&stretches);
    let span = query.span.unwrap_or(CONSOLE_PAGE_MAX as u32);
    let mut search = Search::new(stretches, query.newest_first, i64::from(span), query.count);
    // Where single records take that long, less cannot be asked for.
    let time_max = if span == 1 { CLUSTER_WAIT_MAX } else { CONSOLE_STEP_TIME };
    let extent = if filter.is_empty() && query.until_ms.is_none() {
        Extent::Page
    } else {
        Extent::All
    };
    let mut scan = TimedScan::begin(&caller, &topic, search.step().clone(), query.isolation(), extent, time_max).await?;
    let began = Instant::now();
    let (mut checker, mut undecoded) = (Checker::new(&caller), None);
    while let Some(records) = scan.next().await? {
        for record in &records {
            search.pass(record.partition, record.timestamp_ms);
            if search.is_satisfied(record.partition) || !query.covers(record.timestamp_ms) {
                continue;
            }
            let key = checker.decode(record, Part::Key, query.key_format).await;
            let decoded = [key, checker.decode(record, Part::Value, query.value_format).await];
            for part in &decoded {
                if let Decoded::OverLimit(reason) | Decoded::Unavailable(reason) = part {
                    undecoded.get_or_insert_with(|| reason.clone());
                }
            }
            let is_match = filter.matches(record, &decoded, checker.decoder());
            if is_match.map_err(|reason| undecoded = Some(reason)) == Ok(true) {
                let violations = [Part::Key, Part::Value].map(|part| {
                    let violation = checker.violation(record, part, &decoded[part as usize]);
                    violation.map_err(|reason| _ = undecoded.get_or_insert(reason)).ok()?
                });
                search.add(Found {
                    partition: record.partition,
                    offset: record.offset,
                    time_ms: record.timestamp_ms,
                    shown: Preview::of(record, decoded, violations),
                });
            }
            tokio::task::consume_budget().await;
        }
        scan.give_up(&search.take_satisfied());
    }
    let (mut page, left) = search.finish(scan.left());
    let span = next_span(span, scan.left().is_empty(), page.len() == query.count, began.elapsed());
    // The next scan needs its permits.
    drop(scan);
    let mut held_back = Vec::new();
    if query.uncommitted {
        Box::pin(mark_uncommitted(&caller, &topic, &mut page)).await?;
    } else if query.left.is_none() {
        held_back = Box::pin(with_open_transaction(&caller, &topic)).await?;
    }
    Ok(json(&json!({
        "held_back": held_back, "hints": filter.hints(),
        "messages": page.iter().map(shown).collect::<Value>(),
        "searched": searched, "left": as_rows(&left), "span": span, "offline": offline, "undecoded": undecoded,
    })))
}

/// Reads the page's offsets again, as a `read_committed` consumer.
async fn mark_uncommitted(caller: &Caller, topic: &Topic, page: &mut [Found<Preview>]) -> Result<(), RestError> {
    let (admin, isolation) = (caller.clients().admin().await?, IsolationLevel::ReadCommitted);
    let mut stretches = Stretches::new();
    for (tp, stable) in offsets(&admin, &with_leader(topic), at::LATEST, isolation).await? {
        let own = page.iter().filter(|found| found.partition == tp.partition && found.offset < stable);
        let own = BTreeSet::from_iter(own.map(|found| found.offset));
        stretches.extend(own.first().zip(own.last()).map(|(first, last)| (tp.partition, *first..last + 1)));
    }
    let mut unseen = BTreeSet::from_iter(page.iter().map(|found| (found.partition, found.offset)));
    let mut scan = TimedScan::begin(caller, topic, stretches, isolation, Extent::All, CLUSTER_WAIT_MAX).await?;
    while let Some(records) = scan.next().await? {
        for record in records {
            unseen.remove(&(record.partition, record.offset));
        }
    }
    if !scan.left().is_empty() {
        return Err(RestError::unavailable("The brokers send no messages. Try again later."));
    }
    for found in page {
        found.shown.is_uncommitted = unseen.contains(&(found.partition, found.offset));
    }
    Ok(())
}

/// The partitions whose last records an open transaction holds back.
async fn with_open_transaction(caller: &Caller, topic: &Topic) -> Result<Vec<i32>, RestError> {
    let (admin, led) = (caller.clients().admin().await?, with_leader(topic));
    let ends = offsets(&admin, &led, at::LATEST, IsolationLevel::ReadUncommitted).await?;
    let stable = offsets(&admin, &led, at::LATEST, IsolationLevel::ReadCommitted).await?;
    let held = ends.iter().filter(|(tp, end)| stable.get(*tp).is_some_and(|stable| stable < *end));
    Ok(held.map(|(tp, _)| tp.partition).collect())
}

impl Query {
    /// Producers choose timestamps, so a record between the right offsets may have any.
    fn covers(&self, time_ms: i64) -> bool {
        self.time_ms.is_none_or(|from| time_ms >= from) && self.until_ms.is_none_or(|until| time_ms < until)
    }

    pub(super) fn bounds(&self) -> Bounds {
        Bounds {
            from: self.time_ms.map(Bound::Time).or(self.offset.map(Bound::Offset)),
            until: self.until_ms.map(Bound::Time),
            follows: false,
        }
    }

    pub(super) fn filter(&self) -> Result<Filter, RestError> {
        Filter::new(self.key.as_deref(), self.text.as_deref(), self.fields.as_deref()).map_err(RestError::unprocessable)
    }

    /// The topic, what is to be read of it, and the partitions without a leader.
    pub(super) async fn locate(&self, caller: &Caller) -> Result<(Topic, Stretches, Vec<i32>), RestError> {
        if self.time_ms.is_some_and(|time| time < 0) {
            return Err(RestError::unprocessable("The time must not be before 1970."));
        }
        if self.time_ms.zip(self.until_ms).is_some_and(|(from, until)| from >= until) {
            return Err(RestError::unprocessable("The end must be after the start."));
        }
        let admin = caller.clients().admin().await?;
        let mut topic = describe(&admin, &self.topic).await?;
        let is_wanted = |index| self.partition.is_none_or(|wanted| wanted == index);
        topic.partitions.retain(|partition| is_wanted(partition.index));
        if topic.partitions.is_empty() {
            return Err(RestError::no_partition());
        }
        let stretches = stretches(&admin, &with_leader(&topic), self).await?;
        let indexes = topic.partitions.iter().map(|partition| partition.index);
        let offline = indexes.filter(|index| !stretches.contains_key(index)).collect();
        Ok((topic, stretches, offline))
    }

    pub(super) fn isolation(&self) -> IsolationLevel {
        match self.uncommitted {
            true => IsolationLevel::ReadUncommitted,
            false => IsolationLevel::ReadCommitted,
        }
    }
}

/// What the query asks for of each partition, as far as the partition has it.
async fn stretches(admin: &Admin, partitions: &[TopicPartition], query: &Query) -> Result<Stretches, RestError> {
    let starts = offsets(admin, partitions, at::EARLIEST, query.isolation()).await?;
    let ends = offsets(admin, partitions, at::LATEST, query.isolation()).await?;
    let at_time = match query.time_ms.filter(|_| query.left.is_none()) {
        Some(time_ms) => Some(offsets(admin, partitions, time_ms, query.isolation()).await?),
        None => None,
    };
    let of_each: BTreeMap<i32, i64> = query.offsets.iter().copied().collect();
    let left = query
        .left
        .as_ref()
        .map(|left| left.iter().map(|&(index, from, to)| (index, from..to)));
    let left: Option<Stretches> = left.map(Iterator::collect);
    let stretches = ends.iter().filter_map(|(tp, &end)| {
        let asked = match (&left, &at_time) {
            (Some(left), _) => left.get(&tp.partition).cloned().unwrap_or(end..end),
            (None, Some(found)) => found.get(tp).copied().unwrap_or(end)..end,
            (None, None) => of_each.get(&tp.partition).copied().or(query.offset).unwrap_or(0)..end,
        };
        let end = asked.end.clamp(0, end);
        Some((tp.partition, asked.start.max(*starts.get(tp)?).min(end)..end))
    });
    Ok(stretches.collect())
}

fn as_rows(stretches: &Stretches) -> Vec<(i32, i64, i64)> {
    stretches
        .iter()
        .map(|(&index, stretch)| (index, stretch.start, stretch.end))
        .collect()
}

/// A search with few matches takes longer steps, as long as it has the time.
fn next_span(span: u32, was_read: bool, is_page_full: bool, took: Duration) -> u32 {
    match was_read {
        false => (span / 8).max(1),
        true if !is_page_full && took < CONSOLE_STEP_TIME / 6 => span.saturating_mul(4),
        true => span,
    }
}

#[derive(Deserialize)]
pub(super) struct Wanted {
    topic: String,
    partition: i32,
    offset: i64,
    part: Part,
    bytes_max: Option<usize>,
    format: Option<Format>,
}

#[derive(Deserialize)]
pub(super) struct Place {
    topic: String,
    partition: i32,
    offset: i64,
}

/// The headers of one message, which the list leaves out.
pub(super) async fn headers(caller: Caller, Parameters(place): Parameters<Place>) -> RestResult {
    let record = read_one(&caller, &place.topic, place.partition, place.offset).await?;
    Ok(json(
        &json!({"headers": preview::headers(&record), "header_count": record.headers.len()}),
    ))
}

/// A key or a value as it is stored, or with a `format` as JSON.
pub(super) async fn bytes(caller: Caller, Parameters(wanted): Parameters<Wanted>) -> RestResult {
    let record = read_one(&caller, &wanted.topic, wanted.partition, wanted.offset).await?;
    let mut bytes = match Checker::new(&caller)
        .decode(&record, wanted.part, wanted.format.unwrap_or(Format::Raw))
        .await
    {
        Decoded::Raw => wanted.part.of(&record).cloned().unwrap_or_default(),
        Decoded::Json { text, .. } => Bytes::from(text),
        Decoded::Invalid(reason) => return Err(RestError::unprocessable(reason)),
        Decoded::OverLimit(reason) | Decoded::Unavailable(reason) => return Err(RestError::unavailable(reason)),
    };
    bytes.truncate(wanted.bytes_max.unwrap_or(usize::MAX));
    let permits = [caller.proxy.begin_read()?, caller.proxy.response_budget.take(bytes.len())?];
    Ok(records(bytes.to_vec(), "application/octet-stream", permits))
}

pub(super) async fn read_one(caller: &Caller, topic: &str, partition: i32, offset: i64) -> Result<ConsumerRecord, RestError> {
    let admin = caller.clients().admin().await?;
    let topic = describe(&admin, topic).await?;
    let mut led = with_leader(&topic);
    led.retain(|tp| tp.partition == partition);
    let isolation = IsolationLevel::ReadUncommitted;
    let ends = offsets(&admin, &led, at::LATEST, isolation).await?;
    let ends = ends.into_iter().filter(|(_, end)| (0..*end).contains(&offset));
    let stretch = ends.map(|(tp, _)| (tp.partition, offset..offset + 1)).collect();
    let mut scan = TimedScan::begin(caller, &topic, stretch, isolation, Extent::Page, CLUSTER_WAIT_MAX).await?;
    while let Some(mut found) = scan.next().await? {
        if let Some(record) = found.pop() {
            return Ok(record);
        }
    }
    Err(RestError::not_found(format!("No message can be read at offset {offset}.")))
}
