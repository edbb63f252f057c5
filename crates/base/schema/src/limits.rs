//! Limits on schemas and data. Those on depth keep an unoptimised build within a stack of 2 MiB.

/// The text of one schema.
pub const SCHEMA_BYTES_MAX: usize = 4 << 20;

/// The texts of all schemas that one schema refers to, directly or not.
pub const REFERENCED_BYTES_MAX: usize = 16 << 20;

/// Arrays and objects within each other, in any JSON text.
pub const JSON_DEPTH_MAX: usize = 256;

/// Characters of a user's text that a message repeats.
pub(crate) const EXCERPT_CHARS_MAX: usize = 120;

/// Fields and items in the path of a message about data.
pub(crate) const PATH_SEGMENTS_MAX: usize = 16;

/// Incompatibilities that one comparison of Avro or JSON schemas lists.
pub const MESSAGES_MAX: usize = 50;

/// Steps of one comparison of Avro or JSON schemas, and of checking the defaults of an Avro schema.
pub const SCHEMA_STEPS_MAX: usize = 2_000_000;

/// Avro types within each other in such a comparison, through names and references.
pub const COMPARISON_DEPTH_MAX: usize = 400;

/// The same for subschemas of a JSON Schema, each of which takes more of the stack.
pub const JSON_COMPARISON_DEPTH_MAX: usize = 256;

/// Steps for one Avro or JSON value, for each of its bytes.
pub const DATA_STEPS_PER_BYTE: usize = 64;

/// Further steps for one binary Avro value.
pub const DATA_STEPS_BASE: usize = 10_000;

/// Further steps for one JSON value, which may leave out fields and be tried against many alternatives.
pub const JSON_DATA_STEPS_BASE: usize = 100_000;

/// Steps for one JSON record, whatever its size and its schema.
pub const JSON_DATA_STEPS_MAX: usize = 1_000_000_000;

/// Values and keys in a JSON record that is validated, or encoded as Avro or Protobuf.
pub const JSON_VALUES_MAX: usize = 4_000_000;

/// Subschemas that a JSON Schema may apply to one value, each counted as often as references lead to it.
pub const JSON_APPLICATIONS_MAX: usize = 250_000;

/// The validator caches the result of a subschema that took this many steps on a value.
pub(crate) const JSON_CACHED_STEPS_MIN: usize = 128;

/// Cached results for one record.
pub(crate) const JSON_CACHED_RESULTS_MAX: usize = 8192;

/// The longest constant by which an alternative of `anyOf` or `oneOf` is indexed.
pub(crate) const JSON_INDEXED_CONSTANT_BYTES_MAX: usize = 256;

/// The memory to reserve for validating a record of this size. The limits on the number of values cap it.
pub fn validation_bytes(record_bytes: usize) -> usize {
    record_bytes.saturating_mul(40).min(192 << 20)
}

pub(crate) const TEMPLATE_VALUES_MAX: usize = 5000;

/// Nesting of a template.
pub(crate) const TEMPLATE_DEPTH_MAX: usize = 32;

/// The size of a template.
pub(crate) const TEMPLATE_BYTES_MAX: usize = 256 << 10;

/// Messages of a Protobuf file that get a template.
pub(crate) const TEMPLATES_MAX: usize = 100;

/// Bytes of a string or number that count as one step.
pub(crate) const TEXT_BYTES_PER_STEP: usize = 16;

/// One Avro value, decoded or encoded.
pub const OUTPUT_BYTES_MAX: usize = 64 << 20;

/// All names in an Avro schema and its references, each with its namespace.
pub const AVRO_NAME_BYTES_MAX: usize = 32 << 20;

/// An Avro decimal of a higher precision is shown as bytes.
pub const AVRO_DECIMAL_DIGITS_MAX: usize = 1000;

/// The subschemas that a JSON Schema uses, those in its references included.
pub const JSON_SUBSCHEMAS_MAX: usize = 100_000;

/// Every `$id` and `$ref` to another document, each with its base URI.
pub const JSON_URI_BYTES_MAX: usize = 32 << 20;

/// Subschemas that are applied within each other to one value.
pub const JSON_VALIDATION_DEPTH_MAX: usize = 800;

/// Different patterns in a JSON Schema.
pub const JSON_PATTERNS_MAX: usize = 1000;

/// Those among them that exceed [`SMALL_PATTERN`].
pub const JSON_LARGE_PATTERNS_MAX: usize = 16;

/// The limits on backtracking with which a string is tried again, in turn, after that of [`SMALL_PATTERN`].
pub const PATTERN_RETRY_BACKTRACKS: [usize; 5] = [4_000, 20_000, 100_000, 1_000_000, 10_000_000];

/// The backtracks that any string may take.
pub const PATTERN_BACKTRACKS_BASE: usize = 100_000;

/// The backtracks that a long string may take for each byte.
pub const PATTERN_BACKTRACKS_PER_BYTE: usize = 200;

/// Backtracks that count as one step.
pub(crate) const PATTERN_BACKTRACKS_PER_STEP: usize = 4;

/// What most patterns and strings stay within.
pub const SMALL_PATTERN: dohle_regex::Limits = dohle_regex::Limits {
    backtracks: 500,
    compiled_bytes: 128 << 10,
};

/// The size that any pattern must stay within.
pub const LARGE_PATTERN: dohle_regex::Limits = dohle_regex::Limits {
    compiled_bytes: 10 << 20,
    ..SMALL_PATTERN
};

/// Protobuf messages, groups and option values within each other, in a schema. `protoc` allows 31.
pub const PROTOBUF_NESTING_MAX: usize = 32;

/// Protobuf messages within each other, in data: as in Google's libraries.
pub const PROTOBUF_DATA_DEPTH_MAX: usize = 100;

/// A Protobuf name with its package and its enclosing messages.
pub const PROTOBUF_NAME_BYTES_MAX: usize = 512;

/// The full names and the options of a Protobuf schema and of its imports.
pub const PROTOBUF_EXPANDED_BYTES_MAX: usize = 32 << 20;

/// Text that parsing a Protobuf schema repeats: options for each further extension range, a map's for its key and its value, and the name
/// of the extended message for each extension.
pub const PROTOBUF_REPEATED_BYTES_MAX: usize = 1 << 20;

/// The values that are held while one Protobuf record is read. One byte of data can be a value, which takes 40 bytes of memory.
pub const PROTOBUF_VALUES_MAX: usize = 4_000_000;

/// One Protobuf record as JSON.
pub const PROTOBUF_JSON_BYTES_MAX: usize = 64 << 20;

/// The incompatibilities that a comparison of Protobuf schemas lists.
pub const PROTOBUF_FINDINGS_MAX: usize = 100;

/// MessagePack's arrays and maps within each other.
pub const MESSAGE_PACK_DEPTH_MAX: usize = 100;

/// Structs, lists and maps within each other in a shape. What lies deeper is JSON text.
pub const SHAPE_DEPTH_MAX: usize = 16;

/// Steps to find the shape of a schema. A type takes one each time that it is used, and long names and descriptions take more.
pub const SHAPE_STEPS_MAX: usize = 200_000;

/// The typed values of one record, nulls included. Each takes 32 bytes.
pub const TYPED_VALUES_MAX: usize = 2_000_000;
