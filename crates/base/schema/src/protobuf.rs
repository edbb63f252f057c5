//! Protobuf: proto2, proto3, and the editions 2023 and 2024.
//!
//! A schema comes as `.proto` text (`parser`) or as a `FileDescriptorProto` in base64 (`descriptor_reader`). Both give an `ast::File`.
//! `linker` spells its types in full and its options in one way, so `printer` gives both the same text, without comments. Data and
//! compatibility work on the `pool` of all types.

mod ast;
mod builtin;
mod checks;
mod compatibility;
mod descriptor_reader;
mod descriptor_writer;
mod from_json;
mod indexes;
mod lexer;
mod linker;
mod normalize;
mod options;
mod parser;
mod pool;
mod printer;
mod record;
mod symbols;
mod template;
#[cfg(test)]
mod tests;
mod to_json;
mod typed;
mod well_known;
pub mod wire;

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use self::ast::{File, package_scope, shown};
use self::linker::Linker;
use self::pool::{MessageType, Pool};
use self::record::{Record, Unknown};
pub(crate) use self::well_known::parse_timestamp;
use crate::limits::{SCHEMA_BYTES_MAX, TEMPLATES_MAX};
use crate::{Comparison, DataError, Referenced, SchemaError, Strictness, Template, json};

#[derive(Debug)]
pub(crate) struct ProtobufSchema {
    text: String,
    file: File,
    pool: Pool,
}

/// Parses text or a descriptor. Every statement of a text has a character that base64 lacks.
fn read_source(text: &str) -> Result<File, SchemaError> {
    let is_base64 = text
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b"+/=-_\r\n".contains(&byte));
    let descriptor = if is_base64 {
        from_json::base64(&text.replace(['\r', '\n'], ""))
    } else {
        None
    };
    match descriptor {
        Some(bytes) if !bytes.is_empty() => descriptor_reader::read(&bytes),
        _ => parser::parse(text),
    }
}

impl ProtobufSchema {
    pub(crate) fn parse(text: &str, references: &[Referenced<'_>], strictness: Strictness) -> Result<Self, SchemaError> {
        let strict = matches!(strictness, Strictness::New);
        let mut file = read_source(text)?;
        let imports = Linker::for_imports(&file, references)?;
        let link = |file: &mut File| {
            let mut linker = imports.clone();
            linker.link(file, own_path(file), strict).map(|()| linker.pool)
        };
        let mut pool = link(&mut file)?;
        let printed = printer::print(&file);
        if strict && printed.len() > SCHEMA_BYTES_MAX {
            return Err(SchemaError::too_large(format!(
                "with its names in full, the schema exceeds {} MiB",
                SCHEMA_BYTES_MAX >> 20
            )));
        }
        // The schema is what its stored text says, and that text is known to load.
        if printed != text {
            file = parser::parse(&printed)?;
            pool = link(&mut file)?;
        }
        Ok(Self { text: printed, file, pool })
    }

    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    pub(crate) fn normalized_text(&self) -> String {
        let mut file = self.file.clone();
        normalize::normalize(&mut file);
        printer::print(&file)
    }

    pub(crate) fn serialized(&self) -> Option<String> {
        Some(STANDARD.encode(descriptor_writer::write(&self.file)))
    }

    /// Of the first message, or else of the first enum.
    pub(crate) fn imports(text: &str) -> Result<Vec<String>, SchemaError> {
        let paths = read_source(text)?.imports.into_iter().map(|import| import.path);
        Ok(paths.filter(|path| builtin::text(path).is_none()).collect())
    }

    pub(crate) fn message_name(&self, payload: &[u8]) -> Option<String> {
        Some(self.split(payload).ok()?.0.name.trim_start_matches('.').to_owned())
    }

    pub(crate) fn full_name(&self) -> Option<String> {
        let types = &self.file.types;
        let name = types
            .messages
            .first()
            .map(|message| &message.name)
            .or(types.enums.first().map(|declared| &declared.name))?;
        Some(shown(&format!("{}.{name}", package_scope(&self.file.package))).to_owned())
    }

    pub(crate) fn has_message(&self, full_name: &str) -> bool {
        indexes::write(&self.file, Some(full_name)).is_ok_and(|(found, _)| shown(&found) == full_name)
    }

    pub(crate) fn outer_message_fields(&self) -> Vec<&str> {
        let fields = self.file.types.messages.iter().flat_map(|message| &message.fields);
        fields.map(|field| field.name.as_str()).collect()
    }

    pub(crate) fn can_read(&self, writer: &Self) -> Comparison {
        compatibility::compare(self, writer)
    }

    pub(crate) fn decode(&self, payload: &[u8]) -> Result<String, DataError> {
        self.split(payload)
            .and_then(|(ty, data)| to_json::to_json(&self.pool, ty, &Record::read(&self.pool, ty, data, Unknown::Skip, 0)?))
            .map_err(data_error)
    }

    pub(crate) fn encode(&self, json: &str, message: Option<&str>) -> Result<Vec<u8>, DataError> {
        let json = json::parse_data(json)?;
        let (name, mut payload) = indexes::write(&self.file, message).map_err(DataError::new)?;
        payload.extend(
            self.pool
                .message(&name)
                .and_then(|ty| from_json::from_json(&self.pool, ty, &json))
                .map_err(DataError::new)?,
        );
        Ok(payload)
    }

    /// Unknown fields pass, as they do in every reader. A known field with another wire type does not.
    pub(crate) fn validate(&self, payload: &[u8]) -> Result<(), DataError> {
        self.split(payload)
            .and_then(|(ty, data)| Record::validate(&self.pool, ty, data))
            .map_err(data_error)
    }

    pub(crate) fn templates(&self) -> Vec<Template> {
        let messages = self.file.types.messages.iter().take(TEMPLATES_MAX);
        let names = messages.map(|message| format!("{}.{}", package_scope(&self.file.package), message.name));
        names
            .map(|name| Template {
                json: template::json(&self.pool, &name),
                message: Some(shown(&name).to_owned()),
            })
            .collect()
    }

    pub(crate) fn has_packed_type(&self, url: &str) -> bool {
        self.pool.message_at(url).is_some()
    }

    pub(crate) fn renamed_fields(&self) -> BTreeSet<(&str, &str)> {
        let fields = self.pool.messages.values().flat_map(|message| message.fields.values());
        let names = fields.map(|field| (field.json_name.as_str(), field.name.as_str()));
        names.filter(|(in_json, declared)| in_json != declared).collect()
    }

    /// The type that the message indexes name, and the data behind them.
    fn split<'a>(&self, payload: &'a [u8]) -> Result<(&MessageType, &'a [u8]), String> {
        let (name, data) = indexes::read(&self.file, payload)?;
        Ok((self.pool.message(&name)?, data))
    }
}

fn data_error(message: String) -> DataError {
    if message.starts_with(record::LIMIT) {
        DataError::limit(message)
    } else {
        DataError::new(message)
    }
}

/// A schema has no path, but one that a client registers for a well-known type must be treated as that type.
fn own_path(file: &File) -> &'static str {
    if file.package == "google.protobuf" {
        "google/protobuf/"
    } else {
        ""
    }
}
