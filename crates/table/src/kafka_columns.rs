//! The columns that every table has, and their values for a record.

use dohle_protocol::record::Header;
use dohle_schema::typed::{Member, Primitive, Shape, Value};

use crate::columns::TIMESTAMPS;

pub(crate) const PARTITION: &str = "kafka_partition";
pub(crate) const OFFSET: &str = "kafka_offset";

const COUNT: usize = 8;
/// The timestamp of a record that has none.
const NO_TIMESTAMP: i64 = -1;

/// A record of a topic.
#[derive(Debug, Clone, Copy, Default)]
pub struct Record<'a> {
    pub partition: i32,
    pub offset: i64,
    pub timestamp_ms: i64,
    pub key: Option<&'a [u8]>,
    /// The whole value, with the prefix that names its schema.
    pub value: Option<&'a [u8]>,
    pub headers: &'a [Header],
}

pub(crate) fn members() -> [Member; COUNT] {
    let member = |name, primitive| Member::new(name, Shape::Primitive(primitive));
    let header = Shape::of_members(vec![member("key", Primitive::String), member("value", Primitive::Binary)]);
    [
        member(PARTITION, Primitive::Int),
        member(OFFSET, Primitive::Long),
        member("kafka_timestamp", Primitive::TimestampTz),
        member("kafka_key", Primitive::Binary),
        Member::new("kafka_headers", Shape::List(Box::new(header))),
        member("kafka_tombstone", Primitive::Boolean),
        member("kafka_error", Primitive::String),
        member("kafka_raw", Primitive::Binary),
    ]
}

/// The values of [`members`].
pub(crate) fn values<'a>(record: &Record<'a>, error: Option<&'a str>, keeps_raw: bool) -> [Value<'a>; COUNT] {
    let bytes = |bytes: Option<&'a [u8]>| bytes.map_or(Value::Null, |bytes| Value::Bytes(bytes.into()));
    let header = |header: &'a Header| {
        Value::Parts(vec![
            Value::Text(String::from_utf8_lossy(&header.key)),
            bytes(header.value.as_deref()),
        ])
    };
    let micros = i128::from(record.timestamp_ms) * 1000;
    let has_timestamp = record.timestamp_ms != NO_TIMESTAMP && TIMESTAMPS.contains(&micros);
    [
        Value::Integer(record.partition.into()),
        Value::Integer(record.offset.into()),
        if has_timestamp { Value::Integer(micros) } else { Value::Null },
        bytes(record.key),
        Value::Parts(record.headers.iter().map(header).collect()),
        Value::Boolean(record.value.is_none()),
        error.map_or(Value::Null, |error| Value::Text(error.into())),
        bytes(record.value.filter(|_| keeps_raw)),
    ]
}
