//! Decodes the records of a Kafka source into JSON documents, with the schemas of a registry.
//!
//! A record that is itself at fault becomes a dead letter. While the registry is unavailable or lacks a schema, the source waits, and
//! commits nothing.
//!
//! A key that is a string loses its quotes.

use std::collections::BTreeSet;
use std::sync::Arc;

use dohle_client::{ConsumerRecord, Properties};
use dohle_registry_client::{DecodeError, Decoded, Decoder, Part, RegistryClient, RegistrySettings};
use dohle_schema::{JsonStyle, framing};
use futures_util::future::BoxFuture;
use tokio_util::sync::CancellationToken;

use super::{Form, letters};
use crate::dead_letters::{DeadLetters, Letter};
use crate::event::{Event, Taken};
use crate::failure::Failure;
use crate::kafka::partition_of;
use crate::kafka::record::{self, HEADERS, KEY, KEY_BASE64};
use crate::limits::{BACKOFF, DECODED_BYTES_MAX};
use crate::outage::Outage;
use crate::settings::Settings;
use crate::source::{Collector, LetterDecoder};
use crate::sources::retry::{Stopped, put_until_taken};

const URL: &str = "schema.registry.url";
const ABANDONED: &str = "schema.abandonedIds";

pub(super) struct Schemas {
    /// The name of the source.
    source: String,
    registry: RegistryClient,
    style: JsonStyle,
    decodes_keys: bool,
    /// Ids or GUIDs of schemas that are not waited for, or `any`.
    abandoned: BTreeSet<String>,
    dead_letters: Arc<DeadLetters>,
}

struct Replayed {
    schemas: Schemas,
    form: Form,
}

enum Undecoded {
    /// No later attempt can succeed.
    Invalid(String),
    Postponed(Failure),
}

impl Schemas {
    /// `None` without a registry, or after an error in `settings`.
    pub(super) fn read(settings: &mut Settings) -> Option<Schemas> {
        settings.optional(URL)?;
        if settings.flag("useFlumeEventFormat", false) {
            settings.refuse(
                URL,
                "records in Flume's format have no schema id; remove this key or useFlumeEventFormat",
            );
        }
        let style = match settings.one_of("schema.jsonStyle", "plain", &["plain", "avro"]) {
            "avro" => JsonStyle::Avro,
            _ => JsonStyle::Plain,
        };
        let decodes_keys = settings.flag("schema.decodeKeys", false);
        let mut kafka = Properties::default();
        settings
            .peek("kafka.consumer.")
            .into_iter()
            .for_each(|(key, value)| kafka.set(key, value));
        let registry = RegistrySettings::read(&mut |key| settings.optional(key), &kafka).and_then(|registry| registry.client());
        Some(Schemas {
            source: settings.name().to_owned(),
            abandoned: settings.names(ABANDONED).into_iter().collect(),
            dead_letters: Arc::new(DeadLetters::read(settings)),
            registry: registry.map_err(|reason| settings.refuse(URL, reason)).ok()?,
            style,
            decodes_keys,
        })
    }

    pub(super) fn into_decoder(mut self, form: Form) -> (Box<dyn LetterDecoder>, Arc<DeadLetters>) {
        // A replay waits for no schema: the letter stays.
        self.abandoned.insert("any".to_owned());
        let dead_letters = Arc::clone(&self.dead_letters);
        (Box::new(Replayed { schemas: self, form }), dead_letters)
    }

    /// Returns when the channels have the events of all records, except for the dead letters.
    pub(super) async fn put(
        &self,
        records: &[ConsumerRecord],
        form: &Form,
        collector: &Collector,
        stop: &CancellationToken,
    ) -> Result<(), Stopped> {
        let mut decoder = Decoder::new(self.registry.clone(), self.style);
        let mut letters = Vec::new();
        let (mut events, mut bytes) = (Vec::new(), 0);
        for record in records {
            match self.event_with_retries(&mut decoder, record, form, stop).await? {
                Ok(event) => {
                    bytes += event.body.len() + event.headers.get(KEY).map_or(0, String::len);
                    events.push(event);
                }
                Err(reason) => letters.push(Letter {
                    component: self.source.clone(),
                    event: letters::letter(form, record),
                    id: None,
                    reason: undecodable(record, &reason),
                }),
            }
            if bytes >= DECODED_BYTES_MAX {
                put_until_taken(collector, stop, || events.clone()).await?;
                (events, bytes) = (Vec::new(), 0);
            }
        }
        put_until_taken(collector, stop, || events.clone()).await?;
        let Some(first) = letters.first() else { return Ok(()) };
        let mut backoff = BACKOFF;
        let mut outage = self.outage();
        while let Err(failure) = stop
            .run_until_cancelled(Box::pin(self.dead_letters.keep(letters.clone())))
            .await
            .ok_or(Stopped)?
        {
            outage.goes_on(&Failure::new(format!("{failure}; {}", first.reason)));
            backoff.wait(stop).await;
        }
        outage.ends();
        collector.counters().dead_letters.add(letters.len());
        let (source, count, reason) = (&self.source, letters.len(), &first.reason);
        tracing::warn!("source {source}: {count} events went to the dead letters, the first of them because: {reason}");
        Ok(())
    }

    fn outage(&self) -> Outage {
        Outage::of(format!("source {}", self.source))
    }

    /// The inner error says what is wrong with the record.
    async fn event_with_retries(
        &self,
        decoder: &mut Decoder,
        record: &ConsumerRecord,
        form: &Form,
        stop: &CancellationToken,
    ) -> Result<Result<Event, String>, Stopped> {
        let (mut backoff, mut outage) = (BACKOFF, None);
        let decoded = loop {
            match stop.run_until_cancelled(self.event(decoder, record, form)).await.ok_or(Stopped)? {
                Ok(event) => break Ok(event),
                Err(Undecoded::Invalid(reason)) => break Err(reason),
                Err(Undecoded::Postponed(failure)) => {
                    outage.get_or_insert_with(|| self.outage()).goes_on(&failure);
                    backoff.wait(stop).await;
                    // A decoder remembers which schemas are missing.
                    *decoder = Decoder::new(self.registry.clone(), self.style);
                }
            }
        };
        if let Some(mut outage) = outage {
            outage.ends();
        }
        Ok(decoded)
    }

    async fn event(&self, decoder: &mut Decoder, record: &ConsumerRecord, form: &Form) -> Result<Event, Undecoded> {
        let mut event = form.event(record);
        if let Some(Decoded { id, json, .. }) = self.decode(decoder, record, Part::Value).await? {
            event.body = json.into();
            event.headers.insert("schemaId".to_owned(), id.to_string());
        }
        if self.decodes_keys
            && let Some(key) = self.decode(decoder, record, Part::Key).await?
        {
            event.headers.remove(KEY_BASE64);
            // A string loses its quotes, so that it can name a document or a row.
            event
                .headers
                .insert(KEY.to_owned(), serde_json::from_str(&key.json).unwrap_or(key.json));
        }
        // A copy must not name the schema of what is JSON now.
        if event.headers.remove(HEADERS).is_some() {
            let is_stale =
                |name: &[u8]| name == Part::Value.header().as_bytes() || (self.decodes_keys && name == Part::Key.header().as_bytes());
            record::copy_headers(record.headers.iter().filter(|header| !is_stale(&header.key)), &mut event);
        }
        Ok(event)
    }

    async fn decode(&self, decoder: &mut Decoder, record: &ConsumerRecord, part: Part) -> Result<Option<Decoded>, Undecoded> {
        let reason = match decoder.decode(record, part).await {
            Ok(decoded) => return Ok(decoded),
            Err(DecodeError::Registry(error)) => return Err(Undecoded::Postponed(Failure::new(error))),
            Err(DecodeError::Record(reason)) => reason,
        };
        let (bytes, reason) = match part {
            Part::Key => (&record.key, format!("in its key, {reason}")),
            Part::Value => (&record.value, reason),
        };
        let header = record.headers.iter().rfind(|header| header.key == part.header());
        let framed = framing::split(
            bytes.as_deref().unwrap_or_default(),
            header.and_then(|header| header.value.as_deref()),
        );
        if let Some(id) = framed.map(|(id, _)| id)
            && !self.abandoned.contains("any")
            && !self.abandoned.contains(&id.to_string())
            && decoder.schema(&record.topic, part, id).await.is_err()
        {
            return Err(Undecoded::Postponed(Failure::new(format!(
                "record {} of {}: {reason}. Check {URL}, or restore the schema. To make its records dead letters, add {id} to {ABANDONED}",
                record.offset,
                partition_of(record)
            ))));
        }
        Err(Undecoded::Invalid(reason))
    }
}

impl LetterDecoder for Replayed {
    fn decode<'a>(&'a self, letters: &'a [Taken]) -> BoxFuture<'a, Result<Vec<Result<Event, String>>, Failure>> {
        Box::pin(async move {
            let mut decoder = Decoder::new(self.schemas.registry.clone(), self.schemas.style);
            let (mut form, mut events) = (self.form.clone(), Vec::new());
            for letter in letters {
                let (cluster_id, record) = match letters::record_of(&letter.event) {
                    Ok(restored) => restored,
                    Err(reason) => {
                        events.push(Err(reason));
                        continue;
                    }
                };
                cluster_id.clone_into(&mut form.cluster_id);
                events.push(match self.schemas.event(&mut decoder, &record, &form).await {
                    Ok(event) => Ok(event),
                    Err(Undecoded::Invalid(reason)) => Err(undecodable(&record, &reason)),
                    Err(Undecoded::Postponed(failure)) => return Err(failure),
                });
            }
            Ok(events)
        })
    }
}

fn undecodable(record: &ConsumerRecord, reason: &str) -> String {
    format!("record {} of {} cannot be decoded: {reason}", record.offset, partition_of(record))
}
