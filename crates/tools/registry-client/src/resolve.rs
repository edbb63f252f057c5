//! Finds or registers the schema that a producer writes with.

use std::sync::Arc;

use dohle_schema::framing::{self, SchemaId};
use dohle_schema::{DataError, JsonStyle, Schema, Strictness};
use serde_json::Value;

use crate::client::{RegistryClient, path_segment};
use crate::error::RegistryError;
use crate::limits::{LATEST_TTL, LOOKUP_TTL};
use crate::rules::check_writable;
use crate::source::{Parsed, SchemaSource, integer};
use crate::subject::{Part, SubjectName};

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Selector {
    Latest,
    Version(i32),
    /// The subject must have a version with this id.
    Id(i32),
    /// With `register`, it becomes a new version if the subject lacks it.
    Text {
        source: SchemaSource,
        register: bool,
        normalize: bool,
    },
}

#[derive(Debug)]
pub struct Registered {
    pub subject: String,
    pub id: i32,
    pub version: i32,
    pub schema: Arc<Schema>,
    writable: Result<(), RegistryError>,
}

#[derive(PartialEq, Eq, Hash)]
pub(crate) struct Lookup {
    topic: String,
    part: Part,
    name: SubjectName,
    selector: Selector,
}

impl Registered {
    /// The bytes of a key or value: the id, then the data. `message` names a Protobuf message other than the file's first.
    pub fn encode(&self, json: &str, style: JsonStyle, message: Option<&str>) -> Result<Vec<u8>, DataError> {
        Ok(framing::frame(self.id, &self.schema.encode(json, style, message)?))
    }
}

impl RegistryClient {
    /// The schema to write a key or value of `topic` with. Fails if it has rules for writing.
    pub async fn resolve(&self, topic: &str, part: Part, name: SubjectName, selector: Selector) -> Result<Arc<Registered>, RegistryError> {
        let registered = self.select(topic, part, name, selector).await?;
        registered.writable.clone().map(|()| registered)
    }

    /// The latest schema of a topic's keys or values, for a reader.
    pub async fn latest(&self, topic: &str, part: Part) -> Result<Arc<Schema>, RegistryError> {
        let registered = self.select(topic, part, SubjectName::Topic, Selector::Latest).await?;
        Ok(Arc::clone(&registered.schema))
    }

    /// The result is cached briefly, and for as long as the registry is unavailable.
    async fn select(&self, topic: &str, part: Part, name: SubjectName, selector: Selector) -> Result<Arc<Registered>, RegistryError> {
        let ttl = match selector {
            Selector::Latest | Selector::Version(-1) => LATEST_TTL,
            _ => LOOKUP_TTL,
        };
        let lookup = Lookup {
            topic: topic.to_owned(),
            part,
            name,
            selector,
        };
        let key = (self.authorization.clone(), lookup);
        let stale = match self.shared.lookups.get(&key) {
            Some(entry) if entry.is_younger_than(ttl) => return Ok(entry.value),
            stale => stale,
        };
        let (registered, bytes) = match (Box::pin(self.look_up(&key.1)).await, stale) {
            (Ok((registered, bytes)), _) => {
                let bytes = bytes + registered.subject.len() + self.authorization.as_deref().map_or(0, str::len);
                (Arc::new(registered), bytes)
            }
            (Err(error), Some(stale)) if error.is_transient() => (stale.value, stale.bytes),
            (Err(error), _) => return Err(error),
        };
        self.shared.lookups.insert(key, Arc::clone(&registered), bytes);
        Ok(registered)
    }

    /// Also returns the size of the schema.
    async fn look_up(&self, lookup: &Lookup) -> Result<(Registered, usize), RegistryError> {
        let subject_of = |schema: Option<&Schema>| lookup.name.subject(&lookup.topic, lookup.part, schema);
        let (subject, response, parsed) = match &lookup.selector {
            Selector::Latest => self.version(subject_of(None)?, "latest").await?,
            Selector::Version(version) => self.version(subject_of(None)?, &version.to_string()).await?,
            Selector::Id(id) => {
                let parsed = self.parsed(SchemaId::Id(*id), &subject_of(None).unwrap_or_default()).await?;
                let subject = subject_of(Some(&parsed.schema))?;
                let mut response = self.find(&subject, &parsed.source, false).await?;
                // The same text may have several ids, which differ in their metadata.
                response["id"] = Value::from(*id);
                (subject, response, parsed)
            }
            Selector::Text {
                source,
                register,
                normalize,
            } => {
                let parsed = self
                    .parse(source, &subject_of(None).unwrap_or_default(), Strictness::Stored)
                    .await?;
                let subject = subject_of(Some(&parsed.schema))?;
                // Looking first needs no permission to write, and works with a read-only registry.
                let response = match self.find(&subject, source, *normalize).await {
                    Err(error) if *register && error.status() == Some(404) => self.register(&subject, source, *normalize).await?,
                    response => response?,
                };
                (subject, response, parsed)
            }
        };
        let registered = Registered {
            id: integer(&response, "id")?,
            version: integer(&response, "version")?,
            subject,
            schema: parsed.schema,
            writable: parsed.writable.and(check_writable(&response)),
        };
        Ok((registered, parsed.bytes))
    }

    async fn version(&self, subject: String, version: &str) -> Result<(String, Value, Parsed), RegistryError> {
        let path = format!("/subjects/{}/versions/{version}", path_segment(&subject));
        let response = self.request("GET", &path, None).await?;
        let parsed = self.parsed(SchemaId::Id(integer(&response, "id")?), &subject).await?;
        Ok((subject, response, parsed))
    }

    /// The subject's version with this schema: an object with `id` and `version`.
    async fn find(&self, subject: &str, source: &SchemaSource, normalize: bool) -> Result<Value, RegistryError> {
        let path = format!("/subjects/{}{}", path_segment(subject), normalize_query(normalize));
        let response = self.request("POST", &path, Some(&source.to_json())).await?;
        integer(&response, "version")?;
        Ok(response)
    }

    /// Registers a schema, unless the subject has it, and returns an object with its `id` and `version`.
    pub async fn register(&self, subject: &str, source: &SchemaSource, normalize: bool) -> Result<Value, RegistryError> {
        let path = format!("/subjects/{}/versions{}", path_segment(subject), normalize_query(normalize));
        let response = self.request("POST", &path, Some(&source.to_json())).await?;
        match integer(&response, "version") {
            Ok(1..) => Ok(response),
            // Older registries respond with the id alone.
            _ => self.find(subject, source, normalize).await,
        }
    }
}

/// Without it the subject's own setting counts.
fn normalize_query(normalize: bool) -> &'static str {
    if normalize { "?normalize=true" } else { "" }
}
