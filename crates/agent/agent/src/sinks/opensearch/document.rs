//! Events as documents, in the forms of Flume's serializers.

use std::collections::BTreeMap;
use std::io::Write;

use base64::prelude::{BASE64_STANDARD, Engine};
use jiff::Timestamp;
use serde::de::IgnoredAny;

use super::layout::{Encoding, Layout};
use crate::event::Event;
use crate::marks::TIME_ERROR;
use crate::template::timestamp_ms;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// `@message`, `@timestamp`, `@source_host`, ..., and all headers in `@fields`.
    Logstash,
    /// `body`, and beside it the headers.
    Dynamic,
    /// The body is the document.
    Body,
}

/// A header, and the field that Logstash has for it.
const LOGSTASH_FIELDS: [(&str, &str); 4] = [
    ("source", "@source"),
    ("type", "@type"),
    ("host", "@source_host"),
    ("src_path", "@source_path"),
];

pub(super) const TIMESTAMP: &str = "@timestamp";

/// Ends the name of a field that takes over from one whose type does not accept text.
const RENAMED_SUFFIX: &str = "_text";

/// Ends the name of the field that has the bytes of a body which is not UTF-8.
const BYTES_SUFFIX: &str = "_base64";

/// Appends the document, on one line, and returns whether it has a substitute for the event's text or time. An error says why the event is none.
///
/// `timestamp` is a field that the document must have, with the time to use if the event has none.
pub(super) fn write(form: Form, layout: Layout, timestamp: Option<(&str, i64)>, event: &Event, out: &mut Vec<u8>) -> Result<bool, String> {
    let (headers, text) = (&event.headers, str::from_utf8(&event.body).ok());
    let has_timestamp = match form {
        Form::Body if text.is_none() => return Err("the body is not UTF-8; set inputCharset on the source".to_owned()),
        Form::Body => write_body(&event.body, timestamp.map(|(field, _)| field), out)?,
        Form::Dynamic => {
            write_message("body", layout.body, text.ok_or(&event.body[..]), out);
            if layout.headers == Encoding::Renamed {
                write_headers_as_text("headers", headers, out);
            } else {
                let is_taken = |name: &str| name == "body" || text.is_none() && name.strip_suffix(BYTES_SUFFIX) == Some("body");
                write_fields(headers.iter().filter(|(name, _)| !is_taken(name)), layout.headers, out);
            }
            layout.headers != Encoding::Renamed && timestamp.is_some_and(|(field, _)| headers.contains_key(field))
        }
        Form::Logstash => {
            write_message("@message", layout.body, text.ok_or(&event.body[..]), out);
            let has_timestamp = write_logstash(headers, layout.headers, out);
            if layout.headers == Encoding::Renamed {
                write_headers_as_text("@fields", headers, out);
            } else {
                out.extend_from_slice(b",\"@fields\":{");
                let mut fields = Vec::new();
                write_fields(headers.iter(), layout.headers, &mut fields);
                out.extend_from_slice(fields.get(1..).unwrap_or_default());
                out.push(b'}');
            }
            has_timestamp && timestamp.is_some_and(|(field, _)| field == TIMESTAMP)
        }
    };
    let mut is_altered = text.is_none();
    if let (Some((field, arrival_ms)), false) = (timestamp, has_timestamp) {
        let provided = headers.get(TIMESTAMP).and_then(|text| text.parse().ok());
        let (own, arrival) = (provided.or_else(|| event_time(headers)), Timestamp::from_millisecond(arrival_ms));
        write_timestamp(field, own.or(arrival.ok()).unwrap_or_default(), out);
        let marked = headers.get(TIME_ERROR).map(String::as_str);
        let has_header = headers.contains_key("timestamp") || headers.contains_key(TIMESTAMP);
        let found = own.is_none().then_some(if has_header { "unreadable" } else { "missing" });
        // The other forms have the mark among their headers.
        if let Some(error) = marked.or(found).filter(|_| form == Form::Body || marked.is_none()) {
            write_field(TIME_ERROR, error, Encoding::Text, out);
        }
        is_altered |= own.is_none();
    }
    out.push(b'}');
    Ok(is_altered)
}

/// Whether the event's document is the same at any time of delivery.
pub(super) fn has_own_time(form: Form, event: &Event) -> bool {
    let at = |time_ms| {
        let mut out = Vec::new();
        write(form, Layout::default(), Some((TIMESTAMP, time_ms)), event, &mut out).map(|_| out)
    };
    at(0) == at(1)
}

/// Writes a body that is a document, without its closing brace. Returns whether it has `timestamp_field`.
fn write_body(body: &[u8], timestamp_field: Option<&str>, out: &mut Vec<u8>) -> Result<bool, String> {
    let body = body.trim_ascii();
    if !body.starts_with(b"{") {
        return Err("the body is not a JSON object".to_owned());
    }
    let has_timestamp = match timestamp_field {
        None => serde_json::from_slice::<IgnoredAny>(body).map(|_| false),
        Some(field) => serde_json::from_slice::<BTreeMap<String, IgnoredAny>>(body).map(|fields| {
            // A field with a dot in its name may be in a nested object.
            fields.contains_key(field) || field.split_once('.').is_some_and(|(outer, _)| fields.contains_key(outer))
        }),
    };
    let has_timestamp = has_timestamp.map_err(|error| format!("the body is not a JSON object: {error}"))?;
    write_json(body[..body.len() - 1].trim_ascii_end(), out);
    Ok(has_timestamp)
}

/// Opens the document with the field for the body: its text, or else its bytes.
fn write_message(field: &str, encoding: Encoding, body: Result<&str, &[u8]>, out: &mut Vec<u8>) {
    let suffix = if encoding == Encoding::Renamed { RENAMED_SUFFIX } else { "" };
    for part in ["{\"", field, suffix, "\":"] {
        out.extend_from_slice(part.as_bytes());
    }
    match body {
        Ok(text) => write_value(text, encoding, out),
        Err(bytes) => {
            write_text(&String::from_utf8_lossy(bytes), out);
            write_field(
                &format!("{field}{BYTES_SUFFIX}"),
                &BASE64_STANDARD.encode(bytes),
                Encoding::Text,
                out,
            );
        }
    }
}

fn write_headers_as_text(field: &str, headers: &BTreeMap<String, String>, out: &mut Vec<u8>) {
    let text = serde_json::json!(headers).to_string();
    write_field(&format!("{field}{RENAMED_SUFFIX}"), &text, Encoding::Text, out);
}

/// `None` also for a time beyond the year 9999, which the default format of a date field rejects.
fn event_time(headers: &BTreeMap<String, String>) -> Option<Timestamp> {
    Timestamp::from_millisecond(timestamp_ms(headers)?).ok()
}

fn write_timestamp(field: &str, time: Timestamp, out: &mut Vec<u8>) {
    if out.last() != Some(&b'{') {
        out.push(b',');
    }
    write_text(field, out);
    write!(out, ":\"{time:.3}\"").expect("text can be written into memory");
}

/// Returns whether it has written `@timestamp`.
fn write_logstash(headers: &BTreeMap<String, String>, encoding: Encoding, out: &mut Vec<u8>) -> bool {
    let header = |name: &str| headers.get(name).filter(|value| !value.trim().is_empty());
    let time = event_time(headers).filter(|_| header(TIMESTAMP).is_none());
    if let Some(time) = time {
        write_timestamp(TIMESTAMP, time, out);
    }
    let provided = LOGSTASH_FIELDS.iter().filter(|(_, field)| header(field).is_none());
    for (name, field) in provided.filter(|_| encoding != Encoding::Renamed) {
        if let Some(value) = header(name) {
            write_field(field, value, encoding, out);
        }
    }
    time.is_some()
}

/// Each with a comma in front.
fn write_fields<'a>(fields: impl Iterator<Item = (&'a String, &'a String)>, encoding: Encoding, out: &mut Vec<u8>) {
    fields.for_each(|(name, value)| write_field(name, value, encoding, out));
}

fn write_field(name: &str, value: &str, encoding: Encoding, out: &mut Vec<u8>) {
    out.push(b',');
    write_text(name, out);
    out.push(b':');
    write_value(value, encoding, out);
}

fn write_value(value: &str, encoding: Encoding, out: &mut Vec<u8>) {
    if encoding == Encoding::Detected && is_object(value.as_bytes()) {
        write_json(value.as_bytes(), out);
    } else {
        write_text(value, out);
    }
}

pub(super) fn is_object(value: &[u8]) -> bool {
    value.trim_ascii_start().starts_with(b"{") && serde_json::from_slice::<IgnoredAny>(value).is_ok()
}

/// The text is valid: a line end in it stands between two values, and would end the document.
fn write_json(json: &[u8], out: &mut Vec<u8>) {
    out.extend(json.iter().map(|byte| if matches!(byte, b'\n' | b'\r') { b' ' } else { *byte }));
}

pub(super) fn write_text(text: &str, out: &mut Vec<u8>) {
    // Ids and most lines need no escapes. Without an early exit, the compiler can vectorise the search.
    let needs_escapes = text
        .as_bytes()
        .iter()
        .fold(false, |found, &byte| found | (byte < b' ') | (byte == b'"') | (byte == b'\\'));
    if needs_escapes {
        serde_json::to_writer(out, text).expect("text can be written into memory");
    } else {
        out.push(b'"');
        out.extend_from_slice(text.as_bytes());
        out.push(b'"');
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use serde_json::{Value, json};

    fn event(body: &[u8], headers: &[(&str, &str)]) -> Event {
        Event {
            headers: headers
                .iter()
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                .collect(),
            body: body.to_vec().into(),
        }
    }

    fn document(form: Form, event: &Event) -> Value {
        document_with(form, Layout::default(), None, event)
    }

    fn document_with(form: Form, layout: Layout, timestamp: Option<(&str, i64)>, event: &Event) -> Value {
        let mut out = Vec::new();
        write(form, layout, timestamp, event, &mut out).unwrap();
        assert!(!out.contains(&b'\n'), "{}", String::from_utf8_lossy(&out));
        serde_json::from_slice(&out).unwrap()
    }

    #[test]
    fn documents_have_the_forms_of_flume() {
        let plain = event(b"a \"b\"\n", &[("host", "web1"), ("timestamp", "1767571205007"), ("k", "v")]);
        let fields = json!({"host": "web1", "timestamp": "1767571205007", "k": "v"});
        assert_eq!(
            document(Form::Logstash, &plain),
            json!({"@message": "a \"b\"\n", "@timestamp": "2026-01-05T00:00:05.007Z", "@source_host": "web1", "@fields": fields})
        );
        assert_eq!(document(Form::Logstash, &event(b"", &[])), json!({"@message": "", "@fields": {}}));
        assert_eq!(document(Form::Dynamic, &event(b"x", &[("a", "b")])), json!({"body": "x", "a": "b"}));
        let structured = event(b"{\"a\":\r\n [1, 2]}", &[]);
        assert_eq!(document(Form::Logstash, &structured)["@message"], json!({"a": [1, 2]}));
        assert_eq!(document(Form::Body, &structured), json!({"a": [1, 2]}));
        for invalid in [plain, event(b"{\"a\":", &[])] {
            let written = write(Form::Body, Layout::default(), None, &invalid, &mut Vec::new());
            assert!(written.unwrap_err().contains("not a JSON object"));
        }
    }

    #[test]
    fn a_body_that_is_not_utf_8_keeps_its_bytes() {
        let korean = event(b"{\"a\":\"\xb0\"}", &[]);
        let (text, bytes) = ("{\"a\":\"\u{fffd}\"}", "eyJhIjoisCJ9");
        assert_eq!(document(Form::Dynamic, &korean), json!({"body": text, "body_base64": bytes}));
        assert_eq!(document(Form::Logstash, &korean)["@message_base64"], bytes);
        let written = |form| write(form, Layout::default(), None, &korean, &mut Vec::new());
        assert_eq!(written(Form::Logstash), Ok(true));
        assert!(written(Form::Body).unwrap_err().contains("not UTF-8"));
    }

    #[test]
    fn a_time_that_stands_in_for_a_missing_or_unreadable_one_is_marked() {
        let document = |form, header| document_with(form, Layout::default(), Some((TIMESTAMP, 0)), &event(b"{}", &[header]));
        for form in [Form::Logstash, Form::Dynamic, Form::Body] {
            assert_eq!(document(form, ("timestamp", "yesterday"))[TIME_ERROR], "unreadable");
            assert_eq!(document(form, ("other", "7"))[TIME_ERROR], "missing");
            assert_eq!(document(form, ("timestamp", "7"))[TIME_ERROR], Value::Null);
            assert!(
                document(form, (TIME_ERROR, "missing"))
                    .to_string()
                    .contains(r#""timestampError":"missing""#)
            );
        }
    }

    #[test]
    fn a_required_timestamp_is_added_unless_the_document_has_it() {
        let time = |form, body: &str, headers: &[(&str, &str)]| {
            let mut out = Vec::new();
            write(
                form,
                Layout::default(),
                Some(("@timestamp", 0)),
                &event(body.as_bytes(), headers),
                &mut out,
            )
            .unwrap();
            let times = serde_json::from_slice::<Value>(&out).unwrap()["@timestamp"].to_string();
            let in_fields = usize::from(form == Form::Logstash && headers.iter().any(|(name, _)| *name == "@timestamp"));
            assert_eq!(String::from_utf8(out).unwrap().matches("@timestamp").count(), 1 + in_fields);
            times
        };
        for form in [Form::Logstash, Form::Dynamic, Form::Body] {
            assert_eq!(time(form, " { \n} ", &[]), "\"1970-01-01T00:00:00.000Z\"");
            assert_eq!(time(form, "{\"a\":{}}", &[("timestamp", "7")]), "\"1970-01-01T00:00:00.007Z\"");
            assert_eq!(
                time(form, "{}", &[("@timestamp", "2026-01-05T00:00:05.007Z")]),
                "\"2026-01-05T00:00:05.007Z\""
            );
        }
        assert_eq!(time(Form::Body, "{\"@timestamp\":5}", &[("timestamp", "7")]), "5");
    }

    proptest! {
        #[test]
        fn any_event_is_a_document(body: Vec<u8>, name in "[@a-z{\"\\\\]{0,9}", value: String) {
            let event = event(&body, &[(&name, &value)]);
            for encoding in [Encoding::Detected, Encoding::Text, Encoding::Renamed] {
                let layout = Layout { body: encoding, headers: encoding };
                document_with(Form::Logstash, layout, None, &event);
                document_with(Form::Dynamic, layout, Some(("@timestamp", 0)), &event);
            }
        }
    }
}
