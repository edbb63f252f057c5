//! A schema as the API carries it, and its parsing together with the schemas that it refers to.

use std::collections::HashSet;
use std::sync::Arc;

use dohle_schema::{Referenced, Schema, SchemaType, Strictness};
use serde_json::{Value, json};

use crate::client::{RegistryClient, path_segment};
use crate::error::{Kind, RegistryError};
use crate::limits::{REFERENCES_BYTES_MAX, REFERENCES_MAX};
use crate::subject::context_of;

/// The text of a schema, not parsed.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct SchemaSource {
    pub kind: SchemaType,
    pub text: String,
    pub references: Vec<Reference>,
}

/// A version of another subject, and the name by which a schema refers to it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Reference {
    pub name: String,
    pub subject: String,
    /// -1 is the latest.
    pub version: i32,
}

#[derive(Clone)]
pub(crate) struct Parsed {
    pub(crate) schema: Arc<Schema>,
    /// As the registry has it, which is what it will find again.
    pub(crate) source: Arc<SchemaSource>,
    /// The size of its text and that of its references.
    pub(crate) bytes: usize,
    /// What its rules allow, if it was fetched by its id.
    pub(crate) writable: Result<(), RegistryError>,
}

impl SchemaSource {
    /// Reads `schema`, `schemaType` and `references` from a response.
    pub fn from_json(object: &Value) -> Result<SchemaSource, RegistryError> {
        let text = object["schema"].as_str().ok_or_else(|| missing("schema"))?;
        let kind = object["schemaType"].as_str().unwrap_or("AVRO");
        let unknown = |_| RegistryError::new(Kind::InvalidSchema, format!("the schema type {kind} is not AVRO, PROTOBUF or JSON"));
        Ok(SchemaSource {
            kind: kind.parse().map_err(unknown)?,
            text: text.to_owned(),
            references: Reference::list_from_json(&object["references"]).ok_or_else(|| missing("references"))?,
        })
    }

    /// The body of a request that registers, looks up or checks it.
    pub fn to_json(&self) -> Value {
        let reference = |reference: &Reference| json!({"name": reference.name, "subject": reference.subject, "version": reference.version});
        let references: Vec<Value> = self.references.iter().map(reference).collect();
        json!({"schema": self.text, "schemaType": self.kind.as_str(), "references": references})
    }
}

impl Reference {
    /// Reads an array of objects with `name`, `subject` and `version`. Null is an empty one.
    pub fn list_from_json(list: &Value) -> Option<Vec<Reference>> {
        let reference = |object: &Value| {
            Some(Reference {
                name: object["name"].as_str()?.to_owned(),
                subject: object["subject"].as_str()?.to_owned(),
                version: integer(object, "version").ok()?,
            })
        };
        match list {
            Value::Null => Some(Vec::new()),
            list => list.as_array()?.iter().map(reference).collect(),
        }
    }

    /// Its subject in full: unless it names a context, it lies in that of the subject that refers to it.
    pub fn subject_from(&self, referrer: &str) -> String {
        match context_of(&self.subject) {
            "" => format!("{}{}", context_of(referrer), self.subject),
            _ => self.subject.clone(),
        }
    }
}

pub(crate) fn integer(object: &Value, field: &str) -> Result<i32, RegistryError> {
    let number = object[field].as_i64().and_then(|number| i32::try_from(number).ok());
    number.ok_or_else(|| missing(field))
}

fn missing(field: &str) -> RegistryError {
    RegistryError::new(
        Kind::InvalidResponse,
        format!("the schema registry's response has no valid {field:?}"),
    )
}

/// A step of the depth-first walk over references.
enum Step {
    Fetch(Reference),
    /// The name and text of a schema whose own references are done.
    Emit(String, String),
}

impl RegistryClient {
    pub(crate) async fn parse(&self, source: &SchemaSource, subject: &str, strictness: Strictness) -> Result<Parsed, RegistryError> {
        let texts = self.referenced_texts(source, subject).await?;
        let referenced: Vec<Referenced<'_>> = texts.iter().map(|(name, text)| Referenced { name, text }).collect();
        let schema = Schema::parse(source.kind, &source.text, &referenced, strictness);
        Ok(Parsed {
            schema: Arc::new(schema.map_err(|error| RegistryError::new(Kind::InvalidSchema, error))?),
            source: Arc::new(source.clone()),
            bytes: source.text.len() + texts.iter().map(|(_, text)| text.len()).sum::<usize>(),
            writable: Ok(()),
        })
    }

    /// The names and texts of all that `source` refers to, each once, dependencies first.
    async fn referenced_texts(&self, source: &SchemaSource, subject: &str) -> Result<Vec<(String, String)>, RegistryError> {
        let fetches = |source: &SchemaSource, referrer: &str| -> Vec<Step> {
            let in_full = |reference: &Reference| Reference {
                subject: reference.subject_from(referrer),
                ..reference.clone()
            };
            source.references.iter().rev().map(in_full).map(Step::Fetch).collect()
        };
        let (mut texts, mut seen, mut bytes) = (Vec::new(), HashSet::new(), 0);
        let mut steps = fetches(source, subject);
        while let Some(step) = steps.pop() {
            let reference = match step {
                Step::Emit(name, text) => {
                    texts.push((name, text));
                    continue;
                }
                Step::Fetch(reference) if seen.insert(reference.clone()) => reference,
                Step::Fetch(_) => continue,
            };
            let path = format!(
                "/subjects/{}/versions/{}?deleted=true",
                path_segment(&reference.subject),
                reference.version
            );
            let referenced = SchemaSource::from_json(&self.request("GET", &path, None).await?)?;
            let nested = fetches(&referenced, &reference.subject);
            bytes += referenced.text.len();
            if seen.len() > REFERENCES_MAX || nested.len() > REFERENCES_MAX || bytes > REFERENCES_BYTES_MAX {
                let message = format!("the schema refers to more than {REFERENCES_MAX} others, or {REFERENCES_BYTES_MAX} bytes of them");
                return Err(RegistryError::new(Kind::InvalidSchema, message));
            }
            steps.push(Step::Emit(reference.name, referenced.text));
            steps.extend(nested);
        }
        Ok(texts)
    }
}
