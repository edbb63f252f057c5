//! Carries in an event what a record has and Flume's events lack: a binary key, a null value, and headers that are binary, null or repeated.
//!
//! All of it is in text headers, so it passes every channel, the dead letters and other agents, Flume's among them.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use dohle_client::ConsumerRecord;
use dohle_protocol::record::Header;
use serde::{Deserialize, Serialize};

use crate::event::Event;

/// The key of the record, as in Flume.
pub(crate) const KEY: &str = "key";
/// A copy of [`KEY`] if that is Base64. The two differ once an interceptor has set another key.
pub(crate) const KEY_BASE64: &str = "kafkaKeyBase64";
/// `true` if the value is null. It counts only while the body is empty.
pub(crate) const TOMBSTONE: &str = "kafkaTombstone";
/// The record's headers, as a JSON array of pairs.
pub(crate) const HEADERS: &str = "kafkaHeaders";
/// `CLUSTER-ID/TOPIC`, if the source's topic header names that topic.
pub(crate) const ORIGIN: &str = "kafkaOrigin";

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Field {
    Text(String),
    Binary { base64: String },
}

impl Field {
    fn of(bytes: &[u8]) -> Field {
        match str::from_utf8(bytes) {
            Ok(text) => Field::Text(text.to_owned()),
            Err(_) => Field::Binary {
                base64: STANDARD.encode(bytes),
            },
        }
    }

    fn into_bytes(self) -> Bytes {
        match self {
            Field::Text(text) => text.into(),
            Field::Binary { base64 } => STANDARD.decode(&base64).map_or_else(|_| base64.into(), Bytes::from),
        }
    }
}

/// UTF-8 as it is, and other bytes in Base64.
pub(crate) fn text(bytes: &[u8]) -> String {
    let (Field::Text(text) | Field::Binary { base64: text }) = Field::of(bytes);
    text
}

pub(crate) fn copy_key_and_null(record: &ConsumerRecord, event: &mut Event) {
    if let Some(key) = &record.key {
        if str::from_utf8(key).is_err() {
            event.headers.insert(KEY_BASE64.to_owned(), text(key));
        }
        event.headers.insert(KEY.to_owned(), text(key));
    }
    if record.value.is_none() {
        event.headers.insert(TOMBSTONE.to_owned(), "true".to_owned());
    }
}

/// An event that already carries headers keeps them: they are those of its first record.
pub(crate) fn copy_headers<'a>(headers: impl IntoIterator<Item = &'a Header>, event: &mut Event) {
    let pair = |header: &Header| (Field::of(&header.key), header.value.as_deref().map(Field::of));
    let pairs = Vec::from_iter(headers.into_iter().map(pair));
    if !pairs.is_empty() && !event.headers.contains_key(HEADERS) {
        let json = serde_json::to_string(&pairs).expect("it has only strings");
        event.headers.insert(HEADERS.to_owned(), json);
    }
}

pub(crate) fn key(event: &Event) -> Option<Bytes> {
    let key = event.headers.get(KEY)?.clone();
    let is_binary = event.headers.get(KEY_BASE64) == Some(&key);
    let field = if is_binary {
        Field::Binary { base64: key }
    } else {
        Field::Text(key)
    };
    Some(field.into_bytes())
}

pub(crate) fn value(event: &Event) -> Option<Bytes> {
    let is_null = event.body.is_empty() && event.headers.get(TOMBSTONE).is_some_and(|value| value == "true");
    (!is_null).then(|| event.body.clone())
}

pub(crate) fn headers(event: &Event) -> Result<Vec<Header>, String> {
    let Some(json) = event.headers.get(HEADERS) else {
        return Ok(Vec::new());
    };
    let pairs: Vec<(Field, Option<Field>)> =
        serde_json::from_str(json).map_err(|error| format!("the header {HEADERS} is invalid: {error}"))?;
    let header = |(key, value): (Field, Option<Field>)| Header {
        key: key.into_bytes(),
        value: value.map(Field::into_bytes),
    };
    Ok(pairs.into_iter().map(header).collect())
}

#[cfg(test)]
mod tests {
    use dohle_protocol::batch::TimestampType;
    use proptest::prelude::*;

    use super::*;

    fn event_of(key: Option<Vec<u8>>, value: Option<Vec<u8>>, headers: Vec<Header>) -> (Event, ConsumerRecord) {
        let record = ConsumerRecord {
            topic: "t".into(),
            partition: 0,
            offset: 0,
            leader_epoch: 0,
            timestamp_ms: 0,
            timestamp_type: TimestampType::CreateTime,
            key: key.map(Bytes::from),
            value: value.map(Bytes::from),
            headers,
        };
        let mut event = Event::new(record.value.clone().unwrap_or_default());
        copy_key_and_null(&record, &mut event);
        copy_headers(&record.headers, &mut event);
        (event, record)
    }

    fn bytes() -> impl Strategy<Value = Vec<u8>> {
        prop::collection::vec(any::<u8>(), 0..3)
    }

    proptest! {
        #[test]
        fn a_record_comes_back_as_it_was(
            first in prop::option::of(bytes()),
            second in prop::option::of(bytes()),
            pairs in prop::collection::vec((bytes(), prop::option::of(bytes())), 0..4),
        ) {
            let header = |(key, value): (Vec<u8>, Option<Vec<u8>>)| Header { key: key.into(), value: value.map(Bytes::from) };
            let (event, record) = event_of(first, second, pairs.into_iter().map(header).collect());
            prop_assert_eq!((key(&event), value(&event), headers(&event)), (record.key, record.value, Ok(record.headers)));
        }
    }

    #[test]
    fn what_an_interceptor_sets_replaces_the_original() {
        let (mut event, _) = event_of(Some(vec![200]), None, Vec::new());
        event.headers.insert(KEY.to_owned(), "text".to_owned());
        event.body = "body".into();
        assert_eq!((key(&event), value(&event)), (Some("text".into()), Some("body".into())));
    }
}
