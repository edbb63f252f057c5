//! `elasticsearch` and `opensearch`: events as documents, written by bulk requests.
//!
//! A document's id is its event's, and an id is written once: what is sent again after a lost answer changes nothing. Whatever keeps the cluster
//! from taking documents (429, 5xx, missing rights, blocked indices, a broken connection) is waited out; a document that can never be taken is
//! refused with the cluster's reason, and the others go on. An event whose own index is unavailable is postponed.
//!
//! Some indices reject ids, such as `logsdb` with `route_on_sort_fields`. The sink then leaves them out, except for one trial a minute. In
//! a time series, events without a time get the time of delivery, a millisecond apart, and are retried after a conflict, so they can be
//! stored twice.

mod cluster;
mod document;
mod item_error;
mod layout;
mod transport;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use dohle_service::clock::now_ms;
use dohle_text::date_format::format_ms;
use futures_util::future::BoxFuture;

use super::arrived::Arrived;
use crate::charset::java_default;
use crate::counters::SinkCounters;
use crate::event::{EventId, Taken};
use crate::failure::Failure;
use crate::limits::{BULK_BACKOFF, BULK_BYTES, BULK_LARGE_BYTES, BULK_ROUNDS_MAX};
use crate::settings::Settings;
use crate::sink::{Delivered, Sink};
use crate::template::{Template, timestamp_ms};
use crate::zone::Zone;
use cluster::{Cluster, Outcome};
use document::{Form, TIMESTAMP};
use item_error::ItemError;
use layout::Layout;

/// Indices whose requirements are remembered. Beyond that, they are forgotten and have to ask again.
const STREAMS_MAX: usize = 10_000;

/// How often an index that has rejected ids gets one again. A rollover can change its mode.
const ID_TRIAL_INTERVAL_MS: i64 = 60_000;

struct OpenSearch {
    cluster: Cluster,
    documents: Documents,
    batch_size: usize,
    arrivals: Arrivals,
    /// Of batches that have failed, the events that are stored without their ids. The cluster would not recognise them in a retry.
    stored: Arrived,
    counters: Arc<SinkCounters>,
}

/// The first event of the last two batches, and when it came: events without a time get the same one in each attempt, and so the same index.
/// Deferred events may be retried between two attempts.
#[derive(Default)]
struct Arrivals([Option<(EventId, i64)>; 2]);

/// How events become documents, and where these go.
struct Documents {
    index: Template,
    /// Follows the name of the index, in the form of Java's `SimpleDateFormat`.
    date_pattern: Option<String>,
    zone: Zone,
    form: Form,
    id_header: Option<String>,
    routing_header: Option<String>,
    /// The indices that have accepted a document only without its id, and when to try one with its id again.
    assigning_ids: BTreeMap<String, i64>,
    /// Whether headers select the index.
    is_routed_by_headers: bool,
    /// By data stream: the time field that it has asked for.
    timestamp_fields: BTreeMap<String, String>,
    /// Whether postponed events are deferred. Otherwise they block the channel.
    defers: bool,
}

/// The state of one attempt to deliver a batch. Events are identified by their place in it.
struct Attempt<'a> {
    batch: &'a [Taken],
    /// The time of events that have none.
    arrival_ms: i64,
    /// For the events that did not fit the mapping: the layout to try, and the first error.
    fallbacks: BTreeMap<usize, (Layout, String)>,
    /// The events that have been sent again with a time field.
    stamped: BTreeSet<usize>,
    /// The data streams whose time field was unknown when the attempt began.
    new_streams: BTreeSet<String>,
    /// The events that are sent without their ids.
    without_id: BTreeSet<usize>,
    /// The events for which that is a guess, because every layout went to the failure store.
    guessed: BTreeSet<usize>,
    /// The events that test whether their index still rejects ids.
    id_trials: BTreeSet<usize>,
    /// The events whose documents have a substitute for their text or time.
    altered: BTreeSet<usize>,
    /// To be sent again at once, as different documents.
    rewritten: Vec<usize>,
    /// To be sent again after a pause, and the latest reason.
    waiting: Vec<usize>,
    reason: String,
    /// Rejected in a way that may be an outage, or may apply only to these events.
    suspects: Vec<(usize, String)>,
    /// Of requests that were rejected as a whole, and the latest reason.
    rejected: Option<(Vec<usize>, String)>,
    delivered: Delivered,
}

pub(super) fn make(settings: &mut Settings) -> Option<Box<dyn Sink>> {
    let cluster = Cluster::read(settings);
    java_default::check_sink(settings);
    // In Flume, only a positive time makes documents expire.
    if settings
        .optional("ttl")
        .is_some_and(|ttl| ttl.trim_start_matches('0').starts_with(|first: char| first.is_ascii_digit()))
    {
        let reason =
            "clusters no longer have a TTL, so the documents would never expire; set up an index lifecycle policy, and remove this key";
        settings.refuse("ttl", reason);
    }
    // Of the old protocol, and of types, which indices no longer have.
    for key in ["client", "clusterName", "indexType"] {
        settings.optional(key);
    }
    Some(Box::new(OpenSearch {
        cluster,
        documents: Documents::read(settings)?,
        batch_size: settings.number("batchSize", 1000, 1..=100_000),
        arrivals: Arrivals::default(),
        stored: Arrived::default(),
        counters: Arc::default(),
    }))
}

impl Arrivals {
    fn time_ms(&mut self, first: &EventId, now_ms: i64) -> i64 {
        let is_same = |arrival: &Option<(EventId, i64)>| arrival.as_ref().is_some_and(|(id, _)| id == first);
        if !is_same(&self.0[0]) {
            self.0.swap(0, 1);
            self.0[0].take_if(|(id, _)| id != first);
        }
        self.0[0].get_or_insert_with(|| (first.clone(), now_ms)).1
    }

    /// Forgets the latest batch. Those of its events that come again were not written, and get a new time.
    fn finish(&mut self) {
        self.0 = [self.0[1].take(), None];
    }
}

impl Documents {
    fn read(settings: &mut Settings) -> Option<Documents> {
        let class = |name: &str| format!("org.apache.flume.sink.elasticsearch.{name}");
        let allowed = "logstash, dynamic or json, or one of Flume's two classes. Instead of a class of your own, serializer=json stores a \
                       JSON body as the document";
        let form = settings.parsed("serializer", Form::Logstash, allowed, |name| {
            match name.to_ascii_lowercase().as_str() {
                "logstash" => Some(Form::Logstash),
                "dynamic" => Some(Form::Dynamic),
                "json" => Some(Form::Body),
                _ if name == class("ElasticSearchLogStashEventSerializer") => Some(Form::Logstash),
                _ => (name == class("ElasticSearchDynamicSerializer")).then_some(Form::Dynamic),
            }
        });
        let has_date = settings.parsed("indexNameBuilder", true, "simple or time, or one of Flume's two classes", |name| {
            let is_simple = name.eq_ignore_ascii_case("simple") || name == class("SimpleIndexNameBuilder");
            (is_simple || name.eq_ignore_ascii_case("time") || name == class("TimeBasedIndexNameBuilder")).then_some(!is_simple)
        });
        let date_pattern = settings.text_or("indexNameBuilder.dateFormat", "yyyy-MM-dd");
        let zone = Zone::read(settings, "indexNameBuilder.timeZone", Zone::UTC);
        let name = settings.text_or("indexName", "flume");
        if name.chars().any(|letter| letter.is_uppercase() || " \"*\\<|,>/?#".contains(letter)) && !name.contains('%') {
            settings.refuse(
                "indexName",
                "an index name must not contain uppercase letters, spaces or any of \"*\\<|,>/?#",
            );
        }
        let index = Template::parse(&name);
        if let Err(reason) = &index {
            settings.refuse("indexName", reason);
        }
        Some(Documents {
            index: index.ok()?,
            date_pattern: has_date.then_some(date_pattern),
            zone,
            form,
            id_header: settings.optional("idHeader"),
            routing_header: settings.optional("routingHeader"),
            assigning_ids: BTreeMap::new(),
            is_routed_by_headers: name.contains("%{"),
            timestamp_fields: BTreeMap::new(),
            defers: false,
        })
    }

    /// A request with as many of the events as it should hold. `part` keeps those; the others are returned.
    fn request(&mut self, attempt: &mut Attempt<'_>, part: &mut Vec<usize>) -> (Bytes, Vec<usize>) {
        let mut body = Vec::new();
        let mut written = Vec::with_capacity(part.len());
        let mut rest = Vec::new();
        for (position, &index) in part.iter().enumerate() {
            if body.len() >= BULK_BYTES {
                rest = part[position..].to_vec();
                break;
            }
            let before = body.len();
            let taken = &attempt.batch[index];
            let index_name = self.index_name(&taken.event.headers, attempt.arrival_ms);
            match self
                .assigning_ids
                .get_mut(&index_name)
                .filter(|_| !attempt.id_trials.contains(&index))
            {
                Some(due_ms) if *due_ms <= attempt.arrival_ms && !attempt.without_id.contains(&index) => {
                    *due_ms = attempt.arrival_ms + ID_TRIAL_INTERVAL_MS;
                    attempt.id_trials.insert(index);
                }
                Some(_) => _ = attempt.without_id.insert(index),
                None => {}
            }
            let has_id = !attempt.without_id.contains(&index);
            self.write_action(taken, &index_name, has_id, &mut body);
            // In a time series, the time is a part of the id.
            let default_ms = attempt.arrival_ms + if has_id { 0 } else { index as i64 % 1000 };
            let timestamp = self.timestamp_field(&index_name).map(|field| (field, default_ms));
            match document::write(self.form, attempt.layout(index), timestamp, &taken.event, &mut body) {
                Ok(is_altered) => {
                    let is_counted = self.time_header().is_some() && timestamp_ms(&taken.event.headers).is_none();
                    attempt.altered.extend((is_altered && !is_counted).then_some(index));
                    body.push(b'\n');
                    written.push(index);
                }
                Err(reason) => {
                    body.truncate(before);
                    attempt.delivered.refused.push((index, reason));
                }
            }
        }
        *part = written;
        (body.into(), rest)
    }

    /// For the name of the index. A time in the document is marked and counted with that, and Logstash's form always has one.
    fn time_header(&self) -> Option<&'static str> {
        let is_dated = self.date_pattern.is_some() || self.index.has_time();
        (is_dated && self.form != Form::Logstash).then_some("timestamp")
    }

    fn index_name(&self, headers: &BTreeMap<String, String>, now_ms: i64) -> String {
        self.index_name_at(headers, timestamp_ms(headers).unwrap_or(now_ms))
    }

    fn index_name_at(&self, headers: &BTreeMap<String, String>, time_ms: i64) -> String {
        let mut index = self.index.fill(headers, time_ms, &self.zone).to_lowercase();
        if let Some(pattern) = &self.date_pattern {
            index.push('-');
            index.push_str(&format_ms(pattern, self.zone.shown_ms(time_ms)).to_lowercase());
        }
        index
    }

    /// Whether the event goes to the index that all new events go to. If that one is unavailable, there is nothing to deliver in the meantime.
    fn is_for_current_index(&self, taken: &Taken, arrival_ms: i64) -> bool {
        !self.is_routed_by_headers && self.index_name(&taken.event.headers, arrival_ms) == self.index_name(&BTreeMap::new(), now_ms())
    }

    /// Whether the event was for another day's index when it came. One that has only waited past midnight is not.
    fn was_late(&self, taken: &Taken, arrival_ms: i64) -> bool {
        let headers = &taken.event.headers;
        self.index_name(headers, arrival_ms) != self.index_name_at(headers, arrival_ms)
    }

    /// Logstash's form always has a time.
    fn timestamp_field(&self, index_name: &str) -> Option<&str> {
        let asked_for = self.timestamp_fields.get(index_name).map(String::as_str);
        asked_for.or((self.form == Form::Logstash).then_some(TIMESTAMP))
    }

    fn write_action(&self, taken: &Taken, index_name: &str, has_id: bool, body: &mut Vec<u8>) {
        let header = |name: &Option<String>| taken.event.headers.get(name.as_ref()?).filter(|value| !value.is_empty());
        body.extend_from_slice(b"{\"create\":{\"_index\":");
        document::write_text(index_name, body);
        if has_id {
            body.extend_from_slice(b",\"_id\":");
            match header(&self.id_header) {
                Some(id) => document::write_text(id, body),
                None => document::write_text(&taken.id.to_string(), body),
            }
        }
        if let Some(routing) = header(&self.routing_header) {
            body.extend_from_slice(b",\"routing\":");
            document::write_text(routing, body);
        }
        body.extend_from_slice(b"}}\n");
    }
}

impl Sink for OpenSearch {
    fn time_header(&self) -> Option<&str> {
        self.documents.time_header()
    }

    fn probe(&mut self) -> BoxFuture<'_, Result<String, Failure>> {
        let index = (!self.documents.is_routed_by_headers).then(|| self.documents.index_name(&BTreeMap::new(), now_ms()));
        Box::pin(self.cluster.probe(index))
    }

    fn deliver<'a>(&'a mut self, batch: &'a [Taken]) -> BoxFuture<'a, Result<Delivered, Failure>> {
        Box::pin(async move {
            let Some(first) = batch.first() else { return Ok(Delivered::all()) };
            let arrival_ms = self.arrivals.time_ms(&first.id, now_ms());
            if self.documents.timestamp_fields.len() + self.documents.assigning_ids.len() > STREAMS_MAX {
                self.documents.timestamp_fields.clear();
                self.documents.assigning_ids.clear();
            }
            self.stored.begin();
            let mut attempt = Attempt::new(batch, arrival_ms);
            let mut left: Vec<usize> = (0..batch.len()).filter(|index| !self.stored.contains(&batch[*index].id)).collect();
            for round in 0..=BULK_ROUNDS_MAX {
                while !left.is_empty() {
                    self.send(&mut attempt, left).await?;
                    left = std::mem::take(&mut attempt.rewritten);
                }
                left = std::mem::take(&mut attempt.waiting);
                if left.is_empty() {
                    self.stored.finish(batch);
                    self.arrivals.finish();
                    return attempt.finish();
                }
                if round == BULK_ROUNDS_MAX {
                    return Err(Failure::new(format!(
                        "{} documents must be retried: {}",
                        left.len(),
                        attempt.reason
                    )));
                }
                tokio::time::sleep(BULK_BACKOFF * 2u32.pow(round)).await;
            }
            unreachable!("the last round returns")
        })
    }

    fn batch_size(&self) -> usize {
        self.batch_size
    }

    /// A document is only ever created, so no event overwrites another.
    fn ignores_order(&self) -> bool {
        true
    }

    fn expect_deferral(&mut self) {
        self.documents.defers = true;
    }

    fn count_in(&mut self, counters: Arc<SinkCounters>) {
        self.counters = counters;
    }
}

impl OpenSearch {
    /// Learns from the documents that were written whether their indices take ids.
    fn note_written(&mut self, attempt: &Attempt<'_>, part: &[usize], unwritten: &[(usize, ItemError, String)]) {
        if attempt.without_id.is_empty() && attempt.id_trials.is_empty() {
            return;
        }
        for (position, slot) in part.iter().enumerate() {
            if unwritten.binary_search_by_key(&position, |(position, ..)| *position).is_ok() {
                continue;
            }
            let taken = &attempt.batch[*slot];
            let index = self.documents.index_name(&taken.event.headers, attempt.arrival_ms);
            if !attempt.without_id.contains(slot) {
                self.documents.assigning_ids.remove(&index);
                continue;
            }
            self.stored.extend([taken.id.clone()]);
            self.documents.assigning_ids.entry(index).or_insert_with_key(|index| {
                tracing::info!("{index} assigns its own document ids, so it cannot recognise retries by their event ids");
                // A guess also succeeds if somebody has just repaired the stream.
                if attempt.guessed.contains(slot) {
                    0
                } else {
                    attempt.arrival_ms + ID_TRIAL_INTERVAL_MS
                }
            });
        }
    }

    fn count_altered(&self, attempt: &Attempt<'_>, part: &[usize], unwritten: &[(usize, ItemError, String)]) {
        let is_written = |position: usize| unwritten.binary_search_by_key(&position, |(position, ..)| *position).is_err();
        let is_altered = |(position, slot): &(usize, &usize)| attempt.altered.contains(slot) && is_written(*position);
        if let Some(count) = self
            .counters
            .altered
            .add_and_log(part.iter().enumerate().filter(is_altered).count())
        {
            tracing::warn!(
                "a document has a substitute for its text or time ({count} so far): a body that is not UTF-8 is kept in a field *_base64, and \
                 needs inputCharset on its source; the field timestampError marks a time that is missing or unreadable"
            );
        }
    }

    /// Sends the events once, and notes in `attempt` what has become of those that were not written.
    async fn send(&mut self, attempt: &mut Attempt<'_>, events: Vec<usize>) -> Result<(), Failure> {
        // The last part is sent first; order does not matter to an index.
        let mut parts = vec![events];
        while let Some(mut part) = parts.pop() {
            let (body, rest) = self.documents.request(attempt, &mut part);
            parts.extend((!rest.is_empty()).then_some(rest));
            if part.is_empty() {
                continue;
            }
            match (self.cluster.write(body, part.len()).await?, &part[..]) {
                (Outcome::Processed(unwritten), _) => {
                    self.note_written(attempt, &part, &unwritten);
                    self.count_altered(attempt, &part, &unwritten);
                    for (index, item_error, reason) in unwritten {
                        attempt.settle(&mut self.documents, part[index], &item_error, reason);
                    }
                }
                (Outcome::Rejected(reason), _) => {
                    let (rejected, latest) = attempt.rejected.get_or_insert_default();
                    rejected.extend(&part);
                    *latest = reason;
                }
                (Outcome::Suspect(failure), _) => return Err(failure.suspecting(0..attempt.batch.len())),
                (Outcome::MaybeTooLarge(failure), [index]) => attempt.suspects.push((*index, failure.to_string())),
                (Outcome::MaybeTooLarge(_), _) => {
                    let half = part.split_off(part.len() / 2);
                    parts.extend([half, part]);
                }
            }
        }
        Ok(())
    }
}

impl<'a> Attempt<'a> {
    fn new(batch: &'a [Taken], arrival_ms: i64) -> Attempt<'a> {
        Attempt {
            batch,
            arrival_ms,
            fallbacks: BTreeMap::new(),
            stamped: BTreeSet::new(),
            new_streams: BTreeSet::new(),
            without_id: BTreeSet::new(),
            guessed: BTreeSet::new(),
            id_trials: BTreeSet::new(),
            altered: BTreeSet::new(),
            rewritten: Vec::new(),
            waiting: Vec::new(),
            reason: String::new(),
            suspects: Vec::new(),
            rejected: None,
            delivered: Delivered::all(),
        }
    }

    fn finish(self) -> Result<Delivered, Failure> {
        let suspects = self.suspects.iter().map(|(index, _)| *index);
        let unwritten: Vec<usize> = self.delivered.undelivered().chain(suspects).collect();
        match (self.rejected, self.suspects.first()) {
            (Some((rejected, reason)), _) => Err(Failure::new(reason).rejecting([unwritten, rejected].concat())),
            (None, Some((_, reason))) => Err(Failure::new(reason).suspecting(unwritten)),
            (None, None) => Ok(self.delivered),
        }
    }

    fn layout(&self, index: usize) -> Layout {
        self.fallbacks.get(&index).map(|(layout, _)| *layout).unwrap_or_default()
    }

    /// Changes how the event is written, if that may get it accepted. Each change is tried once.
    fn rewrite(&mut self, documents: &mut Documents, position: usize, item_error: &ItemError, reason: &str) -> bool {
        let event = &self.batch[position].event;
        let index = documents.index_name(&event.headers, self.arrival_ms);
        let missing_field = match item_error {
            ItemError::NoTimestamp(field) => Some(field.as_str()),
            // Only data streams have a failure store.
            ItemError::FailureStore if documents.timestamp_field(&index).is_none() || self.new_streams.contains(&index) => Some(TIMESTAMP),
            _ => None,
        };
        if let Some(field) = missing_field
            && self.stamped.insert(position)
        {
            documents.timestamp_fields.insert(index.clone(), field.to_owned());
            self.new_streams.insert(index);
            return true;
        }
        let layout = match item_error {
            ItemError::Mapping | ItemError::FieldLimit => self.layout(position).fallback(documents.form, event, reason),
            ItemError::FailureStore if !self.guessed.contains(&position) => self.layout(position).next_guess(documents.form, event),
            _ => None,
        };
        if let Some(layout) = layout {
            self.fallbacks.entry(position).or_insert_with(|| (layout, reason.to_owned())).0 = layout;
            return true;
        }
        let omits_id = matches!(item_error, ItemError::IdForbidden | ItemError::FailureStore) && self.without_id.insert(position);
        if omits_id && *item_error == ItemError::FailureStore {
            self.guessed.insert(position);
            self.fallbacks.remove(&position);
        }
        omits_id
    }

    /// Decides what happens to an event that was not written.
    fn settle(&mut self, documents: &mut Documents, index: usize, item_error: &ItemError, mut reason: String) {
        if *item_error == ItemError::Conflict && !self.without_id.contains(&index) {
            // An earlier attempt wrote the document, and its response was lost.
            return;
        }
        if self.rewrite(documents, index, item_error, &reason) {
            return self.rewritten.push(index);
        }
        let taken = &self.batch[index];
        if matches!(item_error, ItemError::Mapping | ItemError::FieldLimit)
            && let Some((_, first)) = self.fallbacks.remove(&index)
        {
            reason = format!("{first}; and as text: {reason}");
        }
        match item_error {
            ItemError::Conflict => {
                reason.push_str("; the time series has this event already, or another with the same dimensions and time")
            }
            ItemError::NoRouting => reason.push_str("; routingHeader must name a header that has the value"),
            _ => {}
        }
        let is_suspect = match item_error {
            ItemError::NoPipeline => true,
            ItemError::IndexUnavailable | ItemError::InvalidIndexName => documents.is_for_current_index(taken, self.arrival_ms),
            ItemError::NoRouting => documents.routing_header.is_none(),
            // A node never has room for a document above its limit of indexing memory.
            ItemError::Overloaded => taken.event.size() > BULK_LARGE_BYTES,
            _ => false,
        };
        if is_suspect {
            return self.suspects.push((index, reason));
        }
        let is_outage = match item_error {
            ItemError::ClusterUnavailable | ItemError::Overloaded => true,
            // Old indices often live on nodes of their own.
            ItemError::DiskFull => !documents.was_late(taken, self.arrival_ms),
            _ => false,
        };
        let may_pass_later = match item_error {
            ItemError::IndexUnavailable | ItemError::DiskFull | ItemError::Unclear => true,
            // The document is the cause, so it must not block the channel until somebody raises the limit.
            ItemError::FieldLimit => documents.defers,
            ItemError::Conflict => !document::has_own_time(documents.form, &taken.event),
            _ => false,
        };
        if is_outage {
            self.waiting.push(index);
            self.reason = reason;
        } else if may_pass_later {
            self.delivered.postponed.push((index, reason));
        } else {
            self.delivered.refused.push((index, reason));
        }
    }
}

#[cfg(test)]
mod tests;
