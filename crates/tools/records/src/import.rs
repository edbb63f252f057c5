//! Turns lines of text into records for one topic: values, the JSON lines of an export, or the rows of a CSV file.

mod csv;
mod edit;
mod encoder;
mod key_order;
mod line;
mod message_pack;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use bytes::Bytes;
use dohle_client::ProducerRecord;
use dohle_registry_client::RegistryClient;
use dohle_schema::json::{Document, Item, Kind};
use dohle_text::NotText;

use self::csv::Rows;
use self::encoder::{Encoder, Field};
use self::key_order::KeyOrder;
use self::line::Line;
use crate::decoding::Part;
use crate::limits::FIELD_NAMES_SHOWN_MAX;

/// What the lines are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// Each is a value: text, or JSON if the topic has a schema.
    Value,
    /// Each is a whole record, as an export writes it.
    Jsonl,
    /// The first names the columns, and each row becomes a JSON object.
    Csv,
}

#[derive(Debug, Clone)]
pub struct Options {
    pub format: Format,
    /// The field of the value that becomes the key.
    pub key_field: Option<String>,
    pub keeps_partition: bool,
    pub keeps_time: bool,
    /// Whether the topic keeps only each key's last value.
    pub is_compacted: bool,
}

/// A line that cannot become a record.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("Line {line}: {reason}")]
pub struct BadLine {
    pub line: u64,
    pub reason: String,
}

pub struct Importer {
    topic: Arc<str>,
    options: Options,
    keys: Encoder,
    values: Encoder,
    /// Made at the first line of a CSV file.
    rows: Option<Rows>,
    key_order: KeyOrder,
    other_keys: Vec<Bytes>,
    lines_read: u64,
    /// Where the current record began. A row of a CSV file may have several lines.
    first_line: u64,
}

impl Importer {
    /// The registry is asked only when a line needs a schema.
    pub fn new(topic: Arc<str>, registry: Option<RegistryClient>, options: Options) -> Importer {
        Importer {
            keys: Encoder::new(topic.clone(), Part::Key, registry.clone()),
            values: Encoder::new(topic.clone(), Part::Value, registry),
            topic,
            options,
            rows: None,
            key_order: KeyOrder::default(),
            other_keys: Vec::new(),
            lines_read: 0,
            first_line: 0,
        }
    }

    /// Whether each line will become a value without a schema id.
    pub async fn writes_plain_values(&mut self) -> Result<bool, String> {
        Ok(self.options.format != Format::Jsonl && self.values.latest().await?.is_none())
    }

    /// If the last record was a tombstone whose key was encoded with a schema: that key in the schema's other versions.
    pub fn take_other_keys(&mut self) -> Vec<Bytes> {
        std::mem::take(&mut self.other_keys)
    }

    /// What the user should know of the records that were left out.
    pub fn remarks(&self) -> Vec<String> {
        let KeyOrder { left_out, is_partial, .. } = self.key_order;
        let left_out =
            (left_out > 0).then(|| format!("Records left out because another partition had a newer one of their key: {left_out}."));
        let partial = "There were too many keys to check. If one lay in several partitions, an older value may now be its last.";
        left_out.into_iter().chain(is_partial.then(|| partial.to_owned())).collect()
    }

    /// The line in which the last record began, counted from 1.
    pub fn line_number(&self) -> u64 {
        self.first_line
    }

    /// Takes the next line, without its end. `None` if it is blank, a header, not the end of a row, or left out.
    pub async fn read(&mut self, line: Bytes) -> Result<Option<ProducerRecord>, BadLine> {
        self.lines_read += 1;
        if !self.is_within_row() {
            self.first_line = self.lines_read;
        }
        let Some(text) = str::from_utf8(&line).ok().filter(|_| memchr::memchr(0, &line).is_none()) else {
            return Err(BadLine {
                line: self.lines_read,
                reason: format!("it is not UTF-8; {}", NotText::REMEDY),
            });
        };
        let record = match self.options.format {
            Format::Csv => self.row(text).await,
            _ if text.trim().is_empty() => return Ok(None),
            Format::Value => self.value(text, &line).await.map(Some),
            Format::Jsonl => self.exported(text).await,
        };
        record.map_err(|reason| self.bad_line(reason))
    }

    /// Call it at the end of the input.
    pub fn finish(&self) -> Result<(), BadLine> {
        match self.is_within_row() {
            true => Err(self.bad_line("a quotation mark is never closed".to_owned())),
            false => Ok(()),
        }
    }

    fn is_within_row(&self) -> bool {
        self.rows.as_ref().is_some_and(Rows::is_within_row)
    }

    fn bad_line(&self, reason: String) -> BadLine {
        BadLine {
            line: self.first_line,
            reason,
        }
    }

    /// `text` is `bytes`.
    async fn value(&mut self, text: &str, bytes: &Bytes) -> Result<ProducerRecord, String> {
        let value = self.values.text(text, bytes).await?;
        let key = self.key_in(text).await?;
        Ok(ProducerRecord::new(self.topic.clone(), key, Some(value)))
    }

    async fn row(&mut self, line: &str) -> Result<Option<ProducerRecord>, String> {
        let rows = match &mut self.rows {
            Some(rows) => rows,
            none => none.insert(Rows::new(self.values.latest().await?.map(|latest| latest.schema.clone()))),
        };
        let Some(json) = rows.read(line)? else { return Ok(None) };
        let key = self.key_in(&json).await?;
        let value = self.values.encode(Field::Json(json), &mut Vec::new()).await?;
        Ok(Some(ProducerRecord::new(self.topic.clone(), key, value)))
    }

    async fn exported(&mut self, text: &str) -> Result<Option<ProducerRecord>, String> {
        let mut line = Line::parse(text)?;
        self.other_keys = match (&line.key, &line.value) {
            (Field::Json(key) | Field::Untyped(key), Field::Null) => self.keys.in_other_versions(key).await?,
            _ => Vec::new(),
        };
        let key = match self.options.key_field {
            Some(_) => self.key_in(line.value.json().unwrap_or("null")).await?,
            None => self.keys.encode(line.key, &mut line.headers).await?,
        };
        let value = self.values.encode(line.value, &mut line.headers).await?;
        if self.options.is_compacted
            && !self.options.keeps_partition
            && let (Some(key), Some(partition), Some(time_ms)) = (&key, line.partition, line.timestamp)
            && !self.key_order.admit(key, partition, time_ms)
        {
            return Ok(None);
        }
        let lacks = |name: &str| format!("it has no {name} to keep");
        let partition = self
            .options
            .keeps_partition
            .then(|| line.partition.ok_or_else(|| lacks("partition")));
        let timestamp = self.options.keeps_time.then(|| line.timestamp.ok_or_else(|| lacks("timestamp")));
        Ok(Some(ProducerRecord {
            partition: partition.transpose()?,
            // Records of Kafka's oldest format have the time -1.
            timestamp_ms: timestamp.transpose()?.filter(|time| *time >= 0),
            headers: line.headers,
            ..ProducerRecord::new(self.topic.clone(), key, value)
        }))
    }

    /// The key that [`Options::key_field`] takes from a value.
    async fn key_in(&mut self, json: &str) -> Result<Option<Bytes>, String> {
        let Some(path) = &self.options.key_field else { return Ok(None) };
        let document = Document::parse(json, usize::MAX).map_err(|error| format!("a key needs a value in JSON: {error}"))?;
        let field = field_at(document.root(), path).filter(|field| field.kind != Kind::Null && !field.text().is_empty());
        let field = field.ok_or_else(|| {
            let names = Vec::from_iter(document.root().members().take(FIELD_NAMES_SHOWN_MAX).map(|(name, _)| name.text()));
            format!("the key's field {path:?} is missing or empty; the value has the fields {names:?}")
        })?;
        self.keys.encode(Field::Untyped(field.to_json()), &mut Vec::new()).await
    }
}

/// A key in JSON, as the older versions of the topic's key schema encode it.
pub async fn older_keys(topic: Arc<str>, registry: Option<RegistryClient>, json: &str) -> Result<Vec<Bytes>, String> {
    Encoder::new(topic, Part::Key, registry).in_other_versions(json).await
}

/// Whether a line is one of an export. As a value it would be written with its whole wrapping.
pub fn is_exported_line(line: &[u8]) -> bool {
    let is_line = |text: &str| text.contains("\"value_encoding\"") && Line::parse(text).is_ok();
    str::from_utf8(line).is_ok_and(is_line)
}

/// The member with this name, or else the one that its dots lead to.
fn field_at<'a>(object: Item<'a>, path: &str) -> Option<Item<'a>> {
    let member = |name: &str| {
        let exact = object.members().find(|(key, _)| key.text() == name);
        let similar = || object.members().find(|(key, _)| folded(&key.text()) == folded(name));
        exact.or_else(similar).map(|(_, value)| value)
    };
    member(path).or_else(|| path.split_once('.').and_then(|(name, rest)| field_at(member(name)?, rest)))
}

/// A name without the case and the separators in which people's headers differ.
fn folded(name: &str) -> String {
    name.replace(['_', ' ', '-'], "").to_lowercase()
}
