//! A parsed schema of any of the three formats.

use crate::avro::AvroSchema;
use crate::budget::Budget;
use crate::error::{DataError, SchemaError, excerpt};
use crate::json_schema::JsonSchema;
use crate::limits::{JSON_DEPTH_MAX, REFERENCED_BYTES_MAX, SCHEMA_BYTES_MAX, SHAPE_STEPS_MAX};
use crate::protobuf::ProtobufSchema;
use crate::typed::{Shape, Typed};
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

/// The format of a schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SchemaType {
    Avro,
    Protobuf,
    Json,
}

impl SchemaType {
    /// The value of `schemaType` in the registry's API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Avro => "AVRO",
            Self::Protobuf => "PROTOBUF",
            Self::Json => "JSON",
        }
    }
}

impl fmt::Display for SchemaType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl FromStr for SchemaType {
    type Err = SchemaError;

    fn from_str(text: &str) -> Result<Self, SchemaError> {
        [Self::Avro, Self::Protobuf, Self::Json]
            .into_iter()
            .find(|kind| kind.as_str().eq_ignore_ascii_case(text))
            .ok_or_else(|| SchemaError::new(format!("unknown schema type '{}': use AVRO, PROTOBUF or JSON", excerpt(text))))
    }
}

/// A schema that another one refers to.
#[derive(Debug, Clone, Copy)]
pub struct Referenced<'a> {
    /// What the referring schema calls it: a type's full name, a file's name or a URI.
    pub name: &'a str,
    pub text: &'a str,
}

/// How closely a schema is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Strictness {
    /// It is being registered.
    New,
    /// It is in a registry already: accept what older parsers let through.
    Stored,
}

/// How Avro data is written as JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JsonStyle {
    /// Avro's JSON encoding: the value of a union is wrapped in its type's name.
    Avro,
    /// Unions are not wrapped, decimals, dates and times are readable, and other bytes are in base64.
    Plain,
    /// As `Plain`, but a union's value is wrapped if it looks like that of another branch. So it is encoded to the same branch again.
    Exact,
}

/// Whether JSON Schema's keyword `format` restricts a string.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Formats {
    Ignore,
    Check,
}

/// A value with placeholders, for a person to fill in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Template {
    /// The full name of the Protobuf message.
    pub message: Option<String>,
    /// In [`JsonStyle::Plain`]. `None` if it would be too large.
    pub json: Option<String>,
}

/// JSON Schema's `compatibilityPolicy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Policy {
    Strict,
    /// Optional properties may be added and removed.
    Lenient,
}

/// Whether one schema reads what another wrote. It does if there are no incompatibilities.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Comparison {
    /// Each names the field and a way out.
    pub incompatibilities: Vec<String>,
    /// The comparison ended at a limit, which is its only incompatibility. The schemas may be compatible.
    pub is_incomplete: bool,
}

impl Comparison {
    /// What cannot be shown to be compatible is not.
    pub(crate) fn exhausted(limit: crate::budget::Exhausted) -> Self {
        Self {
            incompatibilities: vec![format!(
                "the comparison exceeds a limit: {limit}: simplify the schema, or set the compatibility level to NONE"
            )],
            is_incomplete: true,
        }
    }
}

/// A parsed schema with all that it refers to.
#[derive(Debug)]
pub struct Schema(Format);

#[derive(Debug)]
enum Format {
    Avro(Box<AvroSchema>),
    Protobuf(Box<ProtobufSchema>),
    Json(Box<JsonSchema>),
}

impl Schema {
    /// `references` are all schemas that this one refers to, directly or not, dependencies first.
    pub fn parse(kind: SchemaType, text: &str, references: &[Referenced<'_>], strictness: Strictness) -> Result<Schema, SchemaError> {
        check_size("the schema has", text.len(), SCHEMA_BYTES_MAX)?;
        let referenced = references.iter().map(|reference| reference.text.len()).sum();
        check_size("the referenced schemas have", referenced, REFERENCED_BYTES_MAX)?;
        let schema = Schema(match kind {
            SchemaType::Avro => Format::Avro(Box::new(AvroSchema::parse(text, references, strictness)?)),
            SchemaType::Protobuf => Format::Protobuf(Box::new(ProtobufSchema::parse(text, references, strictness)?)),
            SchemaType::Json => Format::Json(Box::new(JsonSchema::parse(text, references, strictness)?)),
        });
        if strictness == Strictness::New {
            // Otherwise it would be stored, and could not be parsed again.
            check_size("as it would be stored, the schema has", schema.text().len(), SCHEMA_BYTES_MAX)?;
        }
        Ok(schema)
    }

    pub fn kind(&self) -> SchemaType {
        match self.0 {
            Format::Avro(_) => SchemaType::Avro,
            Format::Protobuf(_) => SchemaType::Protobuf,
            Format::Json(_) => SchemaType::Json,
        }
    }

    /// The text that a registry stores. Parsing it gives the same text again. Protobuf's names of types are spelt in full.
    pub fn text(&self) -> &str {
        match &self.0 {
            Format::Avro(schema) => schema.text(),
            Format::Protobuf(schema) => schema.text(),
            Format::Json(schema) => schema.text(),
        }
    }

    /// The text that a registry stores under `normalize`: what has no order is sorted.
    pub fn normalized_text(&self) -> String {
        match &self.0 {
            Format::Avro(schema) => schema.normalized_text(),
            Format::Protobuf(schema) => schema.normalized_text(),
            Format::Json(schema) => schema.normalized_text(),
        }
    }

    /// For Avro, a text that needs no references: their types are defined where they are first used. `None` also if that nests too deeply.
    pub fn resolved_text(&self) -> Option<String> {
        match &self.0 {
            Format::Avro(schema) => schema.resolved_text(),
            Format::Protobuf(_) | Format::Json(_) => None,
        }
    }

    /// For Protobuf, the `FileDescriptorProto` in base64.
    pub fn serialized(&self) -> Option<String> {
        match &self.0 {
            Format::Protobuf(schema) => schema.serialized(),
            Format::Avro(_) | Format::Json(_) => None,
        }
    }

    /// The name that the record name strategies use: of the Avro type, of the first Protobuf message, or the JSON Schema's title.
    pub fn full_name(&self) -> Option<String> {
        match &self.0 {
            Format::Avro(schema) => schema.full_name(),
            Format::Protobuf(schema) => schema.full_name(),
            Format::Json(schema) => schema.full_name(),
        }
    }

    /// The name of the type in `payload`: of the Avro type, of the Protobuf message, or the JSON Schema's title.
    pub fn type_name(&self, payload: &[u8]) -> Option<String> {
        match &self.0 {
            Format::Protobuf(schema) => schema.message_name(payload),
            Format::Avro(_) | Format::Json(_) => self.full_name(),
        }
    }

    /// The paths that a `.proto` file imports, other than the built-in ones.
    pub fn protobuf_imports(text: &str) -> Result<Vec<String>, SchemaError> {
        ProtobufSchema::imports(text)
    }

    /// Whether a record name strategy can give this name: that of [`Schema::full_name`], or of any message of a Protobuf file.
    pub fn has_record(&self, name: &str) -> bool {
        self.full_name().as_deref() == Some(name) || matches!(&self.0, Format::Protobuf(schema) if schema.has_message(name))
    }

    /// For Protobuf, the names of the fields of the messages that are not nested in another.
    pub fn outer_message_fields(&self) -> Vec<&str> {
        match &self.0 {
            Format::Protobuf(schema) => schema.outer_message_fields(),
            Format::Avro(_) | Format::Json(_) => Vec::new(),
        }
    }

    /// Whether a consumer with this schema reads all that a producer with `writer` can write.
    pub fn can_read(&self, writer: &Schema, policy: Policy) -> Comparison {
        match (&self.0, &writer.0) {
            (Format::Avro(reader), Format::Avro(writer)) => reader.can_read(writer),
            (Format::Protobuf(reader), Format::Protobuf(writer)) => reader.can_read(writer),
            (Format::Json(reader), Format::Json(writer)) => reader.can_read(writer, policy),
            _ => Comparison {
                incompatibilities: vec![format!(
                    "the reader's schema type is {} and the writer's is {}: keep the type, or use another subject",
                    self.kind(),
                    writer.kind()
                )],
                ..Comparison::default()
            },
        }
    }

    /// The data as compact JSON. `payload` is what follows the schema id; for Protobuf it begins with the message indexes.
    pub fn decode(&self, payload: &[u8], style: JsonStyle) -> Result<String, DataError> {
        match &self.0 {
            Format::Avro(schema) => schema.decode(payload, style),
            Format::Protobuf(schema) => schema.decode(payload),
            Format::Json(_) => JsonSchema::decode(payload),
        }
    }

    /// The start of `payload` that selects a Protobuf message, and with it the shape. Empty for the other formats.
    pub fn message_indexes<'a>(&self, payload: &'a [u8]) -> Result<&'a [u8], DataError> {
        match &self.0 {
            Format::Protobuf(schema) => schema.message_indexes(payload),
            Format::Avro(_) | Format::Json(_) => Ok(&[]),
        }
    }

    /// The shape of the values. For Protobuf it is that of the message in `payload`, or else of the first message.
    pub fn shape(&self, payload: Option<&[u8]>) -> Result<Shape, DataError> {
        let budget = &mut Budget::new(SHAPE_STEPS_MAX, JSON_DEPTH_MAX);
        let shape = match &self.0 {
            Format::Avro(schema) => schema.shape(budget),
            Format::Protobuf(schema) => schema.shape(payload.unwrap_or(&[0]), budget),
            Format::Json(schema) => schema.shape(budget),
        };
        shape.map(Shape::at_top).map_err(|error| {
            if error.is_limit() {
                DataError::limit("the schema is too large when each use of a type is written out")
            } else {
                error.into()
            }
        })
    }

    /// The data as typed values. `shape` is what [`Schema::shape`] returns for this payload.
    pub fn read<'a>(&'a self, shape: &Shape, payload: &'a [u8]) -> Result<Typed<'a>, DataError> {
        match &self.0 {
            Format::Avro(schema) => schema.read(shape, payload),
            Format::Protobuf(schema) => schema.read(shape, payload),
            Format::Json(schema) => schema.read(shape, payload),
        }
    }

    /// The payload for a JSON text. `message` names a Protobuf message other than the first.
    pub fn encode(&self, json: &str, style: JsonStyle, message: Option<&str>) -> Result<Vec<u8>, DataError> {
        match &self.0 {
            Format::Avro(schema) => schema.encode(json, style),
            Format::Protobuf(schema) => schema.encode(json, message),
            Format::Json(schema) => schema.encode(json),
        }
    }

    /// Checks that `payload` is one whole value of this schema.
    pub fn validate(&self, payload: &[u8]) -> Result<(), DataError> {
        self.validate_with(payload, Formats::Ignore)
    }

    /// Like [`Schema::validate`]. The result depends on nothing but the arguments.
    pub fn validate_with(&self, payload: &[u8], formats: Formats) -> Result<(), DataError> {
        match &self.0 {
            Format::Avro(schema) => schema.validate(payload),
            Format::Protobuf(schema) => schema.validate(payload),
            Format::Json(schema) => schema.validate(payload, formats),
        }
    }

    /// Fails if even a tiny record can be too expensive to validate.
    pub fn check_cost(&self) -> Result<(), SchemaError> {
        match &self.0 {
            Format::Json(schema) => schema.check_cost(),
            Format::Avro(_) | Format::Protobuf(_) => Ok(()),
        }
    }

    /// The parts of the schema that validation cannot apply, or only within limits that a valid record may exceed.
    pub fn validation_warnings(&self, formats: Formats) -> BTreeSet<String> {
        match &self.0 {
            Format::Json(schema) => schema.validation_warnings(formats),
            Format::Avro(_) | Format::Protobuf(_) => BTreeSet::new(),
        }
    }

    /// For Avro, all the names and defaults that [`Strictness::New`] refuses.
    pub fn flaws(&self) -> Option<BTreeSet<String>> {
        match &self.0 {
            Format::Avro(schema) => Some(schema.flaws()),
            Format::Protobuf(_) | Format::Json(_) => None,
        }
    }

    /// One template, or for Protobuf one for each top-level message.
    pub fn templates(&self) -> Vec<Template> {
        let json = match &self.0 {
            Format::Avro(schema) => schema.template(),
            Format::Protobuf(schema) => return schema.templates(),
            Format::Json(schema) => schema.template(),
        };
        vec![Template { message: None, json }]
    }

    /// Whether this is a Protobuf schema that cannot decode an `Any` with this type URL.
    pub fn lacks_packed_type(&self, url: &str) -> bool {
        matches!(&self.0, Format::Protobuf(schema) if !schema.has_packed_type(url))
    }

    /// For Protobuf, the name in JSON and the declared name of each field for which they differ.
    pub fn renamed_fields(&self) -> BTreeSet<(&str, &str)> {
        match &self.0 {
            Format::Protobuf(schema) => schema.renamed_fields(),
            Format::Avro(_) | Format::Json(_) => BTreeSet::new(),
        }
    }

    /// The names that [`JsonStyle::Exact`] may wrap a value in.
    pub fn branch_names(&self) -> BTreeSet<&str> {
        match &self.0 {
            Format::Avro(schema) => schema.branch_names(),
            Format::Protobuf(_) | Format::Json(_) => BTreeSet::new(),
        }
    }
}

fn check_size(what: &str, bytes: usize, limit: usize) -> Result<(), SchemaError> {
    if bytes > limit {
        return Err(SchemaError::too_large(format!("{what} {bytes} bytes, and the limit is {limit}")));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn templates_can_be_encoded() {
        let avro = r#"{"type":"record","name":"R","fields":[{"name":"day","type":{"type":"int","logicalType":"date"}},
            {"name":"tags","type":["null",{"type":"array","items":"string"}]},{"name":"next","type":["R","null"]}]}"#;
        let protobuf = r#"syntax = "proto3"; import "google/protobuf/timestamp.proto";
            message M { repeated int32 item_ids = 1; oneof o { string a = 2; bool b = 3; } M next = 4; google.protobuf.Timestamp at = 5; }"#;
        let json = r##"{"properties":{"kind":{"oneOf":[{"const":"a"}]},"n":{"type":"integer","minimum":3},"next":{"$ref":"#"}},
            "allOf":[{"properties":{"tags":{"items":{"type":["null","string"]}}}}]}"##;
        for (kind, text, expected) in [
            (SchemaType::Avro, avro, r#"{"day":"1970-01-01","tags":[""],"next":null}"#),
            (
                SchemaType::Protobuf,
                protobuf,
                r#"{"itemIds":[0],"a":"","at":"1970-01-01T00:00:00Z"}"#,
            ),
            (SchemaType::Json, json, r#"{"kind":"a","n":3,"tags":[""]}"#),
        ] {
            let schema = Schema::parse(kind, text, &[], Strictness::New).unwrap();
            let Template { message, json } = schema.templates().remove(0);
            assert_eq!(json.unwrap(), expected);
            schema.encode(expected, JsonStyle::Plain, message.as_deref()).unwrap();
        }
    }

    #[test]
    fn a_schema_that_outgrows_the_limit_when_it_is_printed_is_refused() {
        let text = format!(
            r#"{{"type":"int","doc2":"{}","n":[{}1]}}"#,
            "x".repeat(SCHEMA_BYTES_MAX - 1000),
            "1e6,".repeat(200)
        );
        let error = Schema::parse(SchemaType::Avro, &text, &[], Strictness::New).unwrap_err();
        assert!(error.is_too_large() && error.to_string().contains("stored"), "{error}");
    }
}
