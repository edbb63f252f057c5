//! Parses the input of Flume's `JSONHandler`: an array of events, each with headers and a body.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::lenient::{self, Kind, Value};
use crate::charset::escape_invalid;
use crate::event::Event;

/// Reads `[{"headers": {...}, "body": "..."}, ...]`; a single event needs no array. Invalid UTF-8 in a body is kept.
pub(super) fn events(text: &[u8]) -> Result<Vec<Event>, String> {
    if text.trim_ascii().is_empty() {
        return Err("the body is empty; an array of events is expected: [{\"headers\": {}, \"body\": \"...\"}]".to_owned());
    }
    let mut events = Vec::new();
    for document in lenient::parse(text).map_err(|error| format!("the body is not JSON: {error}"))? {
        match document.kind {
            // A comma too many makes a null.
            Kind::Array(items) => events.extend(items.into_iter().filter(|item| item.kind != Kind::Null)),
            Kind::Object(_) => events.push(document),
            _ => return Err("the body is not an array of events".to_owned()),
        }
    }
    events.into_iter().zip(1..).map(|(event, number)| read(event, number)).collect()
}

/// `number` says which event it is, from 1.
fn read(object: Value, number: usize) -> Result<Event, String> {
    let Kind::Object(fields) = object.kind else {
        return Err(format!("event {number} is not an object with headers and body"));
    };
    let (mut event, mut body, mut has_other_fields) = (Event::default(), None, false);
    for (name, value) in fields {
        match text_of(name).as_deref() {
            Some(b"headers") => event.headers = headers(value, number)?,
            Some(b"body") => body = Some(text_of(value).unwrap_or_default()),
            _ => has_other_fields = true,
        }
    }
    // Flume drops the other fields, even if they are all that the event says.
    event.body = match body {
        None if has_other_fields => Bytes::copy_from_slice(object.source),
        body => body.unwrap_or_default().into(),
    };
    Ok(event)
}

/// Headers are an object, or an array of pairs. PHP and Lua write an empty map as `[]`.
fn headers(value: Value, number: usize) -> Result<BTreeMap<String, String>, String> {
    let pair = |pair: Value<'_>| match pair.kind {
        Kind::Array(parts) => <[Value; 2]>::try_from(parts)
            .ok()
            .map(|[name, value]| (text_of(name), text_of(value))),
        _ => None,
    };
    let pairs = match value.kind {
        Kind::Null => Some(Vec::new()),
        Kind::Object(fields) => Some(fields.into_iter().map(|(name, value)| (text_of(name), text_of(value))).collect()),
        Kind::Array(pairs) => pairs.into_iter().map(pair).collect(),
        Kind::Text(_) => None,
    };
    let mut headers = BTreeMap::new();
    for (name, value) in pairs.ok_or_else(|| format!("the headers of event {number} are not an object"))? {
        let Some(name) = name else {
            return Err(format!("a header of event {number} has no name"));
        };
        let name = escape_invalid(&name);
        headers.extend(value.map(|value| (name, escape_invalid(&value))));
    }
    Ok(headers)
}

/// `None` for null. An array or object is taken as it is written.
fn text_of(value: Value) -> Option<Vec<u8>> {
    match value.kind {
        Kind::Text(text) => Some(text.into_owned()),
        Kind::Null => None,
        Kind::Array(_) | Kind::Object(_) => Some(value.source.to_vec()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_taken_as_they_are_written() {
        let text = br#"[{"headers":{"n":1799000000.120,"ok":true,"no":null},"body":"\ud83d"},{"message":"a"},{"headers":[]},]"#;
        let found = events(text).unwrap();
        let headers = Vec::from_iter(found[0].headers.iter().map(|(name, value)| format!("{name}={value}")));
        assert_eq!(headers, ["n=1799000000.120", "ok=true"]);
        assert_eq!(
            Vec::from_iter(found.into_iter().map(|event| event.body)),
            ["?", r#"{"message":"a"}"#, ""]
        );
        assert_eq!(events(br#"{"body":"alone"}"#).unwrap()[0].body, "alone");
        assert_eq!(events(b"[]").unwrap(), []);
    }

    #[test]
    fn structured_values_and_objects_in_a_row_are_accepted() {
        let found = events(br#"{"a":"b"} {"body":{"a":1}} [{"headers":{"h":[1]},"message":"m"}]"#).unwrap();
        assert_eq!(found[2].headers["h"], "[1]");
        assert_eq!(
            Vec::from_iter(found.into_iter().map(|event| event.body)),
            [r#"{"a":"b"}"#, r#"{"a":1}"#, r#"{"headers":{"h":[1]},"message":"m"}"#]
        );
    }

    #[test]
    fn what_is_wrong_is_reported() {
        for (body, words) in [
            (&b""[..], "empty"),
            (b"{", "not JSON"),
            (b"3", "not an array of events"),
            (br#"[{"body":"a"}, 3]"#, "event 2 is not an object"),
            (br#"{"body":"a"} b"#, "expected the end"),
        ] {
            let error = events(body).unwrap_err();
            assert!(error.contains(words), "{error}");
        }
    }
}
