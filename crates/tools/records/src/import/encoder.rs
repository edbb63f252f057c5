//! Turns the keys or the values of lines into bytes for one topic.
//!
//! What is written decodes, at the destination, to the JSON of its line. Stored bytes are kept wherever they do.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use dohle_protocol::record::Header;
use dohle_registry_client::{Registered, RegistryClient, RegistryError, Selector, SubjectName, path_segment};
use dohle_schema::framing::{self, SchemaId};
use dohle_schema::json;
use dohle_schema::{JsonStyle, Schema};

use super::edit::is_edited;
use super::message_pack;
use crate::decoding::{Fingerprint, Part, integer};
use crate::limits::DECODER_IDS_MAX;
use crate::subjects;

/// A key or value, as a line gives it.
pub(super) enum Field {
    Null,
    Bytes(Bytes),
    /// Encoded with the topic's schema, if it has one.
    Json(String),
    /// The same, but without a schema a string stands for its characters.
    Untyped(String),
    /// JSON that an export has decoded, and that may have been edited since.
    Decoded(String, Stored),
}

/// What an export has decoded.
pub(super) struct Stored {
    pub(super) bytes: Bytes,
    /// Of its schema.
    pub(super) fingerprint: Option<String>,
    /// Its type, since a Protobuf schema may have several.
    pub(super) message: Option<String>,
    /// If it had no schema.
    pub(super) format: Option<String>,
}

impl Field {
    /// Its text, if that may be JSON.
    pub(super) fn json(&self) -> Option<&str> {
        match self {
            Field::Null => None,
            Field::Bytes(bytes) => str::from_utf8(bytes).ok(),
            Field::Json(json) | Field::Untyped(json) | Field::Decoded(json, _) => Some(json),
        }
    }
}

/// An exported record's own schema, and its id at the destination.
type Counterpart = (SchemaId, Arc<Schema>);

pub(super) struct Encoder {
    topic: Arc<str>,
    part: Part,
    registry: Option<RegistryClient>,
    /// Once it has been looked up. One input is written with one version.
    latest: Option<Option<Arc<Registered>>>,
    versions: Vec<Arc<Registered>>,
    /// By the id and the fingerprint at the source.
    counterparts: HashMap<(SchemaId, Option<String>), Option<Counterpart>>,
}

impl Encoder {
    pub(super) fn new(topic: Arc<str>, part: Part, registry: Option<RegistryClient>) -> Encoder {
        Encoder {
            topic,
            part,
            latest: registry.is_none().then_some(None),
            registry,
            versions: Vec::new(),
            counterparts: HashMap::new(),
        }
    }

    /// A line as it is, unless the topic has a schema. `text` is `bytes`.
    pub(super) async fn text(&mut self, text: &str, bytes: &Bytes) -> Result<Bytes, String> {
        match self.latest().await? {
            Some(latest) => encode_with(latest, text, None),
            None => Ok(bytes.clone()),
        }
    }

    /// Removes a header that names the schema, if the result has its id in front.
    pub(super) async fn encode(&mut self, field: Field, headers: &mut Vec<Header>) -> Result<Option<Bytes>, String> {
        let (json, is_untyped) = match field {
            Field::Null => return Ok(None),
            Field::Bytes(bytes) => return self.check_undecoded(&bytes, headers).await.map(|()| Some(bytes)),
            Field::Decoded(json, stored) => {
                let restored = self.restore(&json, stored, headers).await;
                return restored.map_err(|reason| format!("its {} cannot be written: {reason}", self.part.as_str()));
            }
            Field::Json(json) => (json, false),
            Field::Untyped(json) => (json, true),
        };
        let Some(latest) = self.latest().await? else {
            return Ok(Some(match (is_untyped && json.starts_with('"')).then(|| json::parse(&json)) {
                Some(Ok(json::Value::String(text))) => text.into(),
                _ => json.into(),
            }));
        };
        let bytes = encode_with(latest, &json, None)?;
        headers.retain(|header| header.key != self.part.in_registry().header());
        Ok(Some(bytes))
    }

    /// Refuses bytes that were exported without their schema, and that this topic's consumers would decode with whatever has their id here.
    async fn check_undecoded(&mut self, bytes: &[u8], headers: &[Header]) -> Result<(), String> {
        let Some((id, payload)) = framing::split(bytes, self.schema_header(headers).as_deref()) else {
            return Ok(());
        };
        if matches!(id, SchemaId::Id(..=0)) || self.latest().await?.is_none() {
            return Ok(());
        }
        match self.counterpart(id, None).await? {
            Some((_, schema)) if schema.decode(&payload, JsonStyle::Exact).is_ok() => Err(format!(
                "its {} has the schema id {id}, which may mean something else here; export it again with --schema-registry",
                self.part.as_str()
            )),
            _ => Ok(()),
        }
    }

    fn schema_header(&self, headers: &[Header]) -> Option<Bytes> {
        headers
            .iter()
            .rfind(|header| header.key == self.part.in_registry().header())?
            .value
            .clone()
    }

    /// The JSON as each version of the topic's subject before the latest encodes it, if it does.
    pub(super) async fn in_other_versions(&mut self, json: &str) -> Result<Vec<Bytes>, String> {
        Ok(self
            .versions()
            .await?
            .iter()
            .skip(1)
            .filter_map(|version| encode_with(version, json, None).ok())
            .collect())
    }

    /// Those of the topic's subject, the latest first.
    async fn versions(&mut self) -> Result<&[Arc<Registered>], String> {
        if let (Some(latest), Some(registry)) = (self.latest().await?.cloned(), &self.registry)
            && self.versions.is_empty()
        {
            let failed = |error: RegistryError| format!("the versions of {} cannot be looked up: {error}", latest.subject);
            let path = format!("/subjects/{}/versions", path_segment(&latest.subject));
            let numbers = Box::pin(registry.request("GET", &path, None)).await.map_err(failed)?;
            let numbers = numbers.as_array().into_iter().flatten().rev().filter_map(serde_json::Value::as_i64);
            let mut versions = vec![latest.clone()];
            for number in Vec::from_iter(numbers.map(|number| number as i32).filter(|number| *number != latest.version)) {
                let (name, selector) = (SubjectName::Explicit(latest.subject.clone()), Selector::Version(number));
                versions.push(
                    Box::pin(registry.resolve(&self.topic, self.part.in_registry(), name, selector))
                        .await
                        .map_err(failed)?,
                );
            }
            self.versions = versions;
        }
        Ok(&self.versions)
    }

    /// The latest version of the topic's subject, if it has one.
    pub(super) async fn latest(&mut self) -> Result<Option<&Arc<Registered>>, String> {
        if self.latest.is_none() {
            let found = Box::pin(self.look_up_latest()).await;
            let part = self.part.as_str();
            self.latest = Some(found.map_err(|error| format!("the schema of the topic's {part}s cannot be looked up: {error}"))?);
        }
        Ok(self.latest.as_ref().and_then(Option::as_ref))
    }

    async fn look_up_latest(&self) -> Result<Option<Arc<Registered>>, RegistryError> {
        let Some(registry) = &self.registry else { return Ok(None) };
        let found = subjects::latest(registry, &self.part.subject(&self.topic)).await?;
        let Some(subject) = found.as_ref().and_then(|found| found["subject"].as_str()) else {
            return Ok(None);
        };
        let name = SubjectName::Explicit(subject.to_owned());
        registry
            .resolve(&self.topic, self.part.in_registry(), name, Selector::Latest)
            .await
            .map(Some)
    }

    async fn restore(&mut self, json: &str, stored: Stored, headers: &mut Vec<Header>) -> Result<Option<Bytes>, String> {
        if let Some(format) = &stored.format {
            return restore_without_schema(json, &stored.bytes, format);
        }
        let header = self.schema_header(headers);
        let (source_id, payload) = framing::split(&stored.bytes, header.as_deref()).ok_or("the stored bytes have no schema id")?;
        let counterpart = self.counterpart(source_id, stored.fingerprint).await?;
        let exported = counterpart
            .as_ref()
            .and_then(|(_, schema)| schema.decode(&payload, JsonStyle::Exact).ok());
        let is_unedited = exported.map(|exported| is_edited(&exported, json)).transpose()? == Some(false);
        if !is_unedited && json == "null" {
            return Ok(None);
        }
        let own = match &counterpart {
            Some((id, _)) if is_unedited && *id == source_id => return Ok(Some(stored.bytes.clone())),
            Some((id, _)) if is_unedited => Ok((*id, payload.to_vec())),
            Some((id, schema)) => self
                .encode_edited(*id, schema, stored.message.as_deref(), json)
                .await
                .map(|data| (*id, data)),
            None => Err(format!(
                "the destination lacks schema {source_id}, or has another under this id, and {} does not exist; \
                 copy the schemas with `dohle schemas export` and `import`, or register one",
                self.part.subject(&self.topic)
            )),
        };
        let bytes = match own {
            Ok((SchemaId::Id(id), data)) => framing::frame(id, &data).into(),
            // The header stays, and has what the payload has in front of the stored bytes.
            Ok((SchemaId::Guid(_), data)) => return Ok(Some(Bytes::from(data).slice(payload.len() - stored.bytes.len()..))),
            Err(reason) => encode_with(self.latest().await?.ok_or(reason)?, json, stored.message.as_deref())?,
        };
        headers.retain(|header| header.key != self.part.in_registry().header());
        Ok(Some(bytes))
    }

    async fn encode_edited(&self, id: SchemaId, schema: &Schema, message: Option<&str>, json: &str) -> Result<Vec<u8>, String> {
        if let Some(registry) = &self.registry {
            let subject = self.part.subject(&self.topic);
            Box::pin(registry.schema_to_write(id, &subject))
                .await
                .map_err(|error| error.to_string())?;
        }
        let encoded = schema.encode(json, JsonStyle::Exact, message);
        encoded.map_err(|error| format!("it does not match schema {id}: {error}"))
    }

    async fn counterpart(&mut self, id: SchemaId, fingerprint: Option<String>) -> Result<Option<Counterpart>, String> {
        let key = (id, fingerprint);
        if let Some(known) = self.counterparts.get(&key) {
            return Ok(known.clone());
        }
        let found = Box::pin(self.find_counterpart(id, key.1.as_deref())).await?;
        if self.counterparts.len() >= DECODER_IDS_MAX {
            self.counterparts.clear();
        }
        self.counterparts.insert(key, found.clone());
        Ok(found)
    }

    /// The schema with this fingerprint: under the same id, or as a version of the topic's subject.
    async fn find_counterpart(&mut self, id: SchemaId, wanted: Option<&str>) -> Result<Option<Counterpart>, String> {
        let part = self.part.as_str();
        let registry = self.registry.clone().ok_or_else(|| {
            format!("it has a schema, and no registry is named; give --schema-registry, or remove {part}_bytes to write it as plain JSON")
        })?;
        let failed = |error: RegistryError| format!("schema {id} cannot be looked up: {error}");
        let is_wanted = |schema: &Schema| wanted.is_none_or(|wanted| Fingerprint::of(schema).as_str() == wanted);
        match registry.schema_in(id, &self.part.subject(&self.topic)).await {
            Ok(schema) if is_wanted(&schema) => return Ok(Some((id, schema))),
            Err(error) if !error.is_unknown_schema() && !error.is_invalid_schema() => return Err(failed(error)),
            _ if wanted.is_none() => return Ok(None),
            _ => {}
        }
        let found = self.versions().await?.iter().find(|version| is_wanted(&version.schema));
        Ok(found.map(|found| (SchemaId::Id(found.id), found.schema.clone())))
    }
}

fn encode_with(schema: &Registered, json: &str, message: Option<&str>) -> Result<Bytes, String> {
    let encoded = schema.encode(json, JsonStyle::Exact, message).map(Bytes::from);
    encoded.map_err(|error| format!("it does not match version {} of {}: {error}", schema.version, schema.subject))
}

fn restore_without_schema(json: &str, stored: &Bytes, format: &str) -> Result<Option<Bytes>, String> {
    let exported = match format {
        "integer" => integer(stored)?,
        "message_pack" => dohle_schema::message_pack::to_json(stored).map_err(|error| error.to_string())?,
        _ => return Err(format!("the format {format:?} can only be read")),
    };
    if !is_edited(&exported, json)? {
        return Ok(Some(stored.clone()));
    }
    let encoded = match format {
        _ if json == "null" => return Ok(None),
        "integer" => {
            let bytes = json.parse::<i64>().map(|number| number.to_be_bytes()[8 - stored.len()..].to_vec());
            let fitting = bytes.ok().filter(|bytes| integer(bytes).is_ok_and(|number| number == json));
            fitting.ok_or_else(|| format!("it must be an integer of {} bytes", stored.len()))?
        }
        _ if message_pack::from_json(&exported)? == stored[..] => message_pack::from_json(json)?,
        _ => return Err("it is MessagePack with types that JSON lacks, which an edit would change".to_owned()),
    };
    Ok(Some(encoded.into()))
}
