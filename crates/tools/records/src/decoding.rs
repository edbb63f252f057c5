//! Turns binary keys and values into JSON: by their schema, as MessagePack or integers, and as records of the coordinators.

use std::borrow::Cow;
use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use dohle_client::ConsumerRecord;
use dohle_coordinator_json::{group_records, transaction_records};
use dohle_registry_client::{self as registry, DecodeError, RegistryClient};
use dohle_schema::framing::{self, SchemaId};
use dohle_schema::{JsonStyle, Schema, SchemaType, message_pack};
use serde::Deserialize;
use sha2::{Digest, Sha256};

use crate::field_filter::DeclaredNames;
use crate::limits::DECODER_IDS_MAX;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Format {
    /// Whatever the topic or the first bytes suggest. Integers look like any other bytes.
    #[default]
    Auto,
    Raw,
    /// Signed and big-endian, as Kafka's serializers write them.
    Integer,
    MessagePack,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Part {
    Key,
    Value,
}

impl Part {
    pub fn in_registry(self) -> registry::Part {
        match self {
            Part::Key => registry::Part::Key,
            Part::Value => registry::Part::Value,
        }
    }

    pub fn as_str(self) -> &'static str {
        self.in_registry().as_str()
    }

    pub fn subject(self, topic: &str) -> String {
        format!("{topic}-{}", self.as_str())
    }

    /// The schema that this part of the record names, and its data.
    pub fn framed(self, record: &ConsumerRecord) -> Option<(SchemaId, Cow<'_, [u8]>)> {
        let header = record.headers.iter().rfind(|header| header.key == self.in_registry().header());
        let framed = framing::split(self.of(record)?, header.and_then(|header| header.value.as_deref()));
        // Small integers begin like this, and no registry issues such an id.
        framed.filter(|(id, _)| !matches!(id, SchemaId::Id(..=0)))
    }

    pub fn of(self, record: &ConsumerRecord) -> Option<&Bytes> {
        match self {
            Part::Key => record.key.as_ref(),
            Part::Value => record.value.as_ref(),
        }
    }
}

/// Identifies a schema in any registry, which its id does not: the first 16 hexadecimal digits of the SHA-256 of its text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fingerprint([u8; 16]);

impl Fingerprint {
    pub(crate) fn of(schema: &Schema) -> Fingerprint {
        let mut digits = [0; 16];
        data_encoding::HEXLOWER.encode_mut(&Sha256::digest(schema.text())[..8], &mut digits);
        Fingerprint(digits)
    }

    pub(crate) fn as_str(&self) -> &str {
        str::from_utf8(&self.0).expect("digits are ASCII")
    }
}

/// What JSON was decoded from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    Schema(SchemaType, SchemaId, Fingerprint),
    MessagePack,
    Integer,
    Coordinator,
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::Schema(kind, id, _) => write!(f, "{}, schema {id}", type_name(*kind)),
            Source::MessagePack => f.write_str("MessagePack"),
            Source::Integer => f.write_str("Integer"),
            Source::Coordinator => f.write_str("Coordinator record"),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decoded {
    /// The bytes are shown as they are.
    Raw,
    Json {
        source: Source,
        /// On one line.
        text: String,
        /// The type of Protobuf data.
        message: Option<String>,
        declared_names: Option<Arc<DeclaredNames>>,
    },
    /// The bytes are not what they seem or were said to be.
    Invalid(String),
    /// A limit was reached, so the bytes may be valid.
    OverLimit(String),
    /// The registry did not return the schema, so the bytes may be valid.
    Unavailable(String),
}

impl Decoded {
    pub fn json(&self) -> Option<&str> {
        match self {
            Decoded::Json { text, .. } => Some(text),
            _ => None,
        }
    }

    fn new(source: Source, result: Result<String, impl ToString>) -> Decoded {
        result.map_or_else(
            |error| Decoded::Invalid(error.to_string()),
            |text| Decoded::Json {
                source,
                text,
                message: None,
                declared_names: None,
            },
        )
    }
}

/// What a server spends on one client's records.
pub trait Budget: Send + Sync {
    /// The different schema ids that are looked up. Any binary data that begins with a zero seems to have one.
    fn lookups_max(&self) -> usize;

    fn lookup_timeout(&self) -> Duration;

    /// Calls `work`, which parses so many bytes, or returns why not.
    fn run(&self, bytes: usize, work: &mut dyn FnMut()) -> Result<(), String>;
}

/// For the records of one topic.
pub struct Decoder {
    registry: Option<registry::Decoder>,
    budget: Option<Box<dyn Budget>>,
    /// The ids that were looked up. The error is what to show instead.
    lookups: HashMap<(Part, SchemaId), Result<Loaded, Decoded>>,
    /// Once the registry has failed, no further lookup waits for it.
    outage: Option<String>,
}

struct Loaded {
    schema: Arc<Schema>,
    fingerprint: Fingerprint,
    declared_names: Arc<DeclaredNames>,
}

impl Decoder {
    /// Without a registry, data with a schema id stays [`Decoded::Raw`].
    pub fn new(registry: Option<RegistryClient>, budget: Option<Box<dyn Budget>>) -> Decoder {
        Decoder {
            registry: registry.map(|client| registry::Decoder::new(client, JsonStyle::Exact)),
            budget,
            lookups: HashMap::new(),
            outage: None,
        }
    }

    pub async fn decode(&mut self, record: &ConsumerRecord, part: Part, format: Format) -> Decoded {
        loop {
            match self.decode_now(record, part, format) {
                Ok(decoded) => return decoded,
                Err(id) => Box::pin(self.look_up(&record.topic, part, id)).await,
            }
        }
    }

    /// The error is an id that [`Decoder::look_up`] must be called with first.
    pub(crate) fn decode_now(&self, record: &ConsumerRecord, part: Part, format: Format) -> Result<Decoded, SchemaId> {
        let Some(bytes) = part.of(record) else { return Ok(Decoded::Raw) };
        Ok(match format {
            Format::Raw => Decoded::Raw,
            Format::Integer => Decoded::new(Source::Integer, integer(bytes)),
            Format::MessagePack => Decoded::new(Source::MessagePack, message_pack::to_json(bytes)),
            Format::Auto => match (coordinator_record(record, part), part.framed(record)) {
                (Some(decoded), _) => decoded,
                (None, Some((id, payload))) => match self.lookups.get(&(part, id)) {
                    Some(Ok(loaded)) => self.by_schema(loaded, id, &payload),
                    Some(Err(undecoded)) => undecoded.clone(),
                    None => self.without_lookup().ok_or(id)?,
                },
                (None, None) => guess_message_pack(bytes),
            },
        })
    }

    /// A schema that a record was decoded with.
    pub fn schema(&self, part: Part, id: SchemaId) -> Option<&Schema> {
        Some(&self.lookups.get(&(part, id))?.as_ref().ok()?.schema)
    }

    /// Runs `work`, which parses so many bytes, if the budget allows.
    pub fn within_budget<T>(&self, bytes: usize, work: impl Fn() -> T) -> Result<T, String> {
        let Some(budget) = &self.budget else { return Ok(work()) };
        let mut result = None;
        budget.run(bytes, &mut || result = Some(work()))?;
        Ok(result.expect("the budget has run it"))
    }

    fn by_schema(&self, loaded: &Loaded, id: SchemaId, payload: &[u8]) -> Decoded {
        match self.within_budget(payload.len(), || loaded.schema.decode(payload, JsonStyle::Exact)) {
            Ok(Ok(text)) => Decoded::Json {
                source: Source::Schema(loaded.schema.kind(), id, loaded.fingerprint),
                text,
                message: (loaded.schema.kind() == SchemaType::Protobuf)
                    .then(|| loaded.schema.type_name(payload))
                    .flatten(),
                declared_names: Some(Arc::clone(&loaded.declared_names)),
            },
            Ok(Err(error)) if error.is_limit() => Decoded::OverLimit(format!("This cannot be shown: {error}")),
            Ok(Err(error)) => Decoded::Invalid(format!("This cannot be decoded: it does not match schema {id}: {error}")),
            Err(reason) => Decoded::OverLimit(reason),
        }
    }

    /// What data with a new schema id comes to, if the registry is not to be asked.
    fn without_lookup(&self) -> Option<Decoded> {
        if self.registry.is_none() {
            return Some(Decoded::Raw);
        }
        if let Some(reason) = &self.outage {
            return Some(Decoded::Unavailable(reason.clone()));
        }
        let lookups_max = self.budget.as_ref()?.lookups_max();
        let reason = || format!("There are more than {lookups_max} schema ids. If the topic uses none, choose a format.");
        (self.lookups.len() >= lookups_max).then(|| Decoded::OverLimit(reason()))
    }

    pub(crate) async fn look_up(&mut self, topic: &Arc<str>, part: Part, id: SchemaId) {
        let Some(registry) = &mut self.registry else { return };
        let timeout = self.budget.as_ref().map_or(Duration::MAX, |budget| budget.lookup_timeout());
        let mut outage = |reason: String| Decoded::Unavailable(self.outage.insert(reason).clone());
        let outcome = match tokio::time::timeout(timeout, registry.schema(topic, part.in_registry(), id)).await {
            Ok(Ok(schema)) => Ok(Loaded {
                declared_names: Arc::new(DeclaredNames::of(&schema)),
                fingerprint: Fingerprint::of(&schema),
                schema,
            }),
            Ok(Err(DecodeError::Record(reason))) => Err(Decoded::Invalid(format!("This cannot be decoded: {reason}"))),
            Ok(Err(DecodeError::Registry(error))) if !error.is_transient() => Err(Decoded::Unavailable(format!("Schema {id}: {error}"))),
            Ok(Err(DecodeError::Registry(error))) => Err(outage(error.to_string())),
            Err(_) => Err(outage("The schema registry is not responding.".to_owned())),
        };
        if self.lookups.len() >= DECODER_IDS_MAX {
            self.lookups.clear();
        }
        self.lookups.insert((part, id), outcome);
    }
}

pub fn type_name(kind: SchemaType) -> &'static str {
    match kind {
        SchemaType::Avro => "Avro",
        SchemaType::Protobuf => "Protobuf",
        SchemaType::Json => "JSON Schema",
    }
}

pub(crate) fn integer(bytes: &[u8]) -> Result<String, String> {
    if ![1, 2, 4, 8].contains(&bytes.len()) {
        return Err(format!("An integer has 1, 2, 4 or 8 bytes, not {}.", bytes.len()));
    }
    let sign = i64::from(bytes[0].cast_signed());
    Ok(bytes[1..]
        .iter()
        .fold(sign, |number, byte| number << 8 | i64::from(*byte))
        .to_string())
}

fn guess_message_pack(bytes: &[u8]) -> Decoded {
    let is_likely = bytes.len() > 1 && message_pack::begins_with_container(bytes) && std::str::from_utf8(bytes).is_err();
    match is_likely.then(|| message_pack::to_json(bytes)) {
        Some(valid @ Ok(_)) => Decoded::new(Source::MessagePack, valid),
        _ => Decoded::Raw,
    }
}

/// `None` for any other topic.
fn coordinator_record(record: &ConsumerRecord, part: Part) -> Option<Decoded> {
    let dump = match &*record.topic {
        "__consumer_offsets" => group_records::dumped,
        "__share_group_state" => group_records::dumped_share_state,
        "__transaction_state" => transaction_records::dumped,
        _ => return None,
    };
    let both = dump(record.key.as_ref()?, record.value.as_ref());
    let text = both.map(|(key, value)| if part == Part::Key { key } else { value });
    Some(Decoded::new(Source::Coordinator, text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_are_signed_and_big_endian() {
        assert_eq!(integer(&[0xff]).unwrap(), "-1");
        assert_eq!(integer(&(-70_000i32).to_be_bytes()).unwrap(), "-70000");
        assert_eq!(integer(&i64::MAX.to_be_bytes()).unwrap(), i64::MAX.to_string());
        assert!(integer(&[]).is_err() && integer(&[0; 3]).is_err());
    }

    #[test]
    fn only_a_whole_array_or_map_is_taken_for_message_pack() {
        assert_eq!(guess_message_pack(b"\x81\xa1a\x01").json(), Some(r#"{"a":1}"#));
        for other in [&b"7"[..], b"\x80", b"\x81\xa1a", b"\x91\x01\x01", b"text"] {
            assert_eq!(guess_message_pack(other), Decoded::Raw);
        }
    }
}
