//! Finds the format and the schema of each record's key.

use std::borrow::Cow;
use std::sync::Arc;

use dohle_client::ConsumerRecord;
use dohle_registry_client::{DecodeError, Decoder, Part};
use dohle_schema::framing::{self, KEY_HEADER, SchemaId};
use dohle_schema::{JsonStyle, Schema, SchemaType};
use dohle_table::{TableSchema, Value};

use crate::error::{Error, Result};
use crate::settings::ValueFormat;
use crate::table::Table;

/// The decoder of record keys. It caches unknown schema ids, so it is replaced after each commit.
pub(crate) struct Keys {
    /// The format of the keys, or `None` if they are not decoded.
    format: Option<ValueFormat>,
    /// Whether `format` is merely assumed from the values. A numeric key can begin like a schema id, so a key alone does not confirm it.
    is_guess: bool,
    /// Whether the keys are known to have schemas, from a setting or because one has been found. Only then does the table wait for a
    /// missing one.
    has_schemas: bool,
    decoder: Option<Decoder>,
    /// The schema id of the last key, and its schema or why there is none.
    last: Option<(SchemaId, Result<Arc<Schema>, String>)>,
}

impl Keys {
    pub(crate) fn new(table: &Table, columns: &TableSchema) -> Keys {
        let settings = &table.settings;
        let of_values = Some(&settings.format).filter(|format| matches!(format, ValueFormat::Registry | ValueFormat::ConnectJson));
        let registry = table.process.settings.registry.clone();
        let is_excluded = settings.exclusion.as_ref().is_some_and(|exclusion| exclusion.has_key);
        Keys {
            format: if is_excluded {
                Some(ValueFormat::Bytes)
            } else {
                settings.key_format.as_ref().or(of_values).cloned()
            },
            is_guess: settings.key_format.is_none() && !columns.has_decoded_keys(),
            has_schemas: settings.key_format.is_some() || columns.has_decoded_keys(),
            decoder: registry.map(|client| Decoder::new(client, JsonStyle::Plain)),
            last: None,
        }
    }

    /// The record's key with its format, if that is known. The result may borrow from `payload`. The error is the id of a schema to load
    /// first.
    pub(crate) fn format_of<'a, 'b: 'a>(
        &'a self,
        record: &'b ConsumerRecord,
        payload: &'a mut Cow<'b, [u8]>,
    ) -> Result<Option<Value<'a>>, SchemaId> {
        let Some((bytes, format)) = record.key.as_deref().zip(self.format.as_ref()) else {
            return Ok(None);
        };
        Ok(match format {
            ValueFormat::Text => Some(Value::Text),
            ValueFormat::Bytes => Some(Value::Bytes),
            ValueFormat::ConnectJson => (!self.is_guess || bytes.starts_with(br#"{"schema":"#)).then_some(Value::ConnectJson),
            ValueFormat::Fixed(schema) => {
                // Prepend the Protobuf message index 0, which selects the file's first message.
                *payload = match schema.kind() {
                    SchemaType::Protobuf => [&[0][..], bytes].concat().into(),
                    _ => bytes.into(),
                };
                Some(Value::Encoded { schema, payload })
            }
            ValueFormat::Registry => {
                let header = record.headers.iter().rfind(|header| header.key == KEY_HEADER);
                let Some((id, rest)) = framing::split(bytes, header.and_then(|header| header.value.as_deref())) else {
                    return Ok((!self.is_guess).then_some(Value::Undecodable("it does not begin with a zero byte and a schema id")));
                };
                *payload = rest;
                match self.last.as_ref().filter(|(last, _)| *last == id).ok_or(id)? {
                    (_, Ok(schema)) => Some(Value::Encoded { schema, payload }),
                    (_, Err(reason)) => Some(Value::Undecodable(reason)),
                }
            }
        })
    }

    /// Loads a key's schema from the registry. Fails if the table has to wait for it.
    pub(crate) async fn load(&mut self, table: &Table, id: SchemaId) -> Result<()> {
        if std::mem::take(&mut self.is_guess) && !has_key_subject(table).await? {
            self.format = None;
            return Ok(());
        }
        let decoder = self.decoder.as_mut().expect("the settings have a registry if a table needs one");
        let schema = match decoder.schema(&table.settings.topic, Part::Key, id).await {
            Ok(schema) => Ok(schema),
            Err(DecodeError::Record(reason)) if !self.has_schemas => Err(reason),
            Err(DecodeError::Record(reason)) => {
                table.settings.abandoned.check(table.name(), id, &format!("{reason} for its key"))?;
                Err(reason)
            }
            Err(DecodeError::Registry(error)) => return Err(Error::Unavailable(format!("cannot load schema {id} for a key: {error}"))),
        };
        self.has_schemas |= schema.is_ok();
        self.last = Some((id, schema));
        Ok(())
    }
}

/// Whether the registry has the subject `TOPIC-key`. A subject that the writer may not read counts as missing.
async fn has_key_subject(table: &Table) -> Result<bool> {
    let registry = table.process.settings.registry.as_ref();
    let registry = registry.expect("the settings have a registry if a table needs one");
    let topic = &table.settings.topic;
    match Box::pin(registry.latest(topic, Part::Key)).await {
        Err(error) if error.is_transient() => Err(Error::Unavailable(format!("cannot look for the subject {topic}-key: {error}"))),
        found => Ok(found.is_ok()),
    }
}
