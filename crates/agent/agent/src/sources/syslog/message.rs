//! Messages of RFC 3164 and RFC 5424, and what devices make of them.
//!
//! An event's headers say what stands in front of the text, with Flume's names. The body is the text with its tag or, for RFC 5424, all that
//! follows the host.

use std::collections::BTreeMap;

use bytes::Bytes;
use memchr::memchr;

use super::time::{self, Clock, is_blank};
use crate::charset::escape_invalid;
use crate::event::Event;
use crate::marks::TIME_ERROR;

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";
/// Says that a message is `Invalid` (no priority) or `Incomplete` (cut, for it was too long).
pub(super) const STATUS: &str = "flume.syslog.status";

/// Flume's sources write some names in two ways.
#[derive(Debug, Clone, Copy)]
pub(super) struct Names {
    pub(super) priority: &'static str,
    pub(super) version: &'static str,
}

/// What of the front of a message stays in the body.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct RetainedFields {
    pub(super) all: bool,
    pub(super) priority: bool,
    pub(super) version: bool,
    pub(super) timestamp: bool,
    pub(super) hostname: bool,
}

impl RetainedFields {
    /// `none`, `all`, or names with spaces between them.
    pub(super) fn named(text: &str) -> Result<RetainedFields, String> {
        let mut retained = RetainedFields::default();
        for word in text.split([' ', ',', '\t']).filter(|word| !word.is_empty()) {
            match word.to_ascii_lowercase().as_str() {
                "none" | "false" => {}
                "all" | "true" => retained.all = true,
                "priority" => retained.priority = true,
                "version" => retained.version = true,
                "timestamp" => retained.timestamp = true,
                "hostname" => retained.hostname = true,
                _ => return Err(format!("{word:?} is not one of all, none, priority, version, timestamp, hostname")),
            }
        }
        Ok(retained)
    }
}

#[derive(Clone, Copy)]
struct Parts<'a> {
    priority: &'a [u8],
    version: &'a [u8],
    time_text: &'a [u8],
    time_ms: Option<i64>,
    host: &'a [u8],
    text: usize,
}

/// Without the line end that some senders put behind a message.
pub(super) fn trimmed(message: &Bytes) -> Bytes {
    let end = message
        .iter()
        .rposition(|byte| !matches!(byte, b'\n' | b'\r' | 0))
        .map_or(0, |last| last + 1);
    message.slice(..end)
}

/// Makes an event of a message. One that does not say when or by whom it was sent gets our time, and the sender's address as its host.
pub(super) fn read(message: &Bytes, names: Names, retained: &RetainedFields, clock: &Clock, peer: &str) -> Event {
    let from = if message.starts_with(BYTE_ORDER_MARK) {
        BYTE_ORDER_MARK.len()
    } else {
        0
    };
    let message = message.slice(from..);
    let mut headers = BTreeMap::new();
    let mut set = |name: &str, value: String| headers.insert(name.to_owned(), value);
    let Some(parts) = split(&message, clock) else {
        set("Facility", "0".to_owned());
        set("Severity", "0".to_owned());
        set(STATUS, "Invalid".to_owned());
        return Event { headers, body: message };
    };
    let number: u32 = escape_invalid(parts.priority).parse().unwrap_or_default();
    set("Facility", (number / 8).to_string());
    set("Severity", (number % 8).to_string());
    set(names.priority, escape_invalid(parts.priority));
    if !parts.version.is_empty() {
        set(names.version, escape_invalid(parts.version));
    }
    set("timestamp", parts.time_ms.unwrap_or(clock.now_ms).to_string());
    match (parts.time_ms, parts.time_text) {
        (Some(_), _) => None,
        (None, b"") => set(TIME_ERROR, "missing".to_owned()),
        // The body does not have it any more.
        (None, text) => set(TIME_ERROR, format!("unreadable: {}", escape_invalid(text))),
    };
    let host = if parts.host.is_empty() {
        peer.to_owned()
    } else {
        escape_invalid(parts.host)
    };
    if !host.is_empty() {
        set("host", host);
    }
    let body = if retained.all {
        message.clone()
    } else {
        body(&message, &parts, retained)
    };
    Event { headers, body }
}

/// The text, behind the parts that are to be kept.
fn body(message: &Bytes, parts: &Parts, retained: &RetainedFields) -> Bytes {
    let text = message.slice(parts.text..);
    // RFC 5424 puts a byte order mark between the structured data and the text.
    let mark = if parts.version.is_empty() {
        None
    } else {
        memchr(BYTE_ORDER_MARK[0], &text)
    };
    let mark = mark.filter(|mark| text[*mark..].starts_with(BYTE_ORDER_MARK));
    if mark.is_none() && *retained == RetainedFields::default() {
        return text;
    }
    let mut body = Vec::with_capacity(message.len());
    if retained.priority {
        body.extend_from_slice(&message[..parts.priority.len() + 2]);
    }
    for (part, is_retained) in [
        (parts.version, retained.version),
        (parts.time_text, retained.timestamp),
        (parts.host, retained.hostname),
    ] {
        if is_retained && !part.is_empty() {
            body.extend_from_slice(part);
            body.push(b' ');
        }
    }
    match mark {
        Some(mark) => {
            body.extend_from_slice(&text[..mark]);
            body.extend_from_slice(&text[mark + BYTE_ORDER_MARK.len()..]);
        }
        None => body.extend_from_slice(&text),
    }
    body.into()
}

/// `None` without a priority.
fn split<'a>(message: &'a [u8], clock: &Clock) -> Option<Parts<'a>> {
    let digits = message
        .strip_prefix(b"<")?
        .iter()
        .take(4)
        .take_while(|byte| byte.is_ascii_digit())
        .count();
    if !(1..=3).contains(&digits) || message.get(digits + 1) != Some(&b'>') {
        return None;
    }
    let bare = Parts {
        priority: &message[1..=digits],
        version: b"",
        time_text: b"",
        time_ms: None,
        host: b"",
        text: digits + 2,
    };
    // A version and blanks count only if a time follows them.
    for version_length in [0, 1] {
        let (version, rest) = message[bare.text..].split_at_checked(version_length).unwrap_or_default();
        let blanks = rest.iter().take_while(|byte| is_blank(**byte)).count();
        let mut parts = Parts {
            version,
            text: bare.text + version.len() + blanks,
            ..bare
        };
        if version.iter().all(u8::is_ascii_digit) && skip_time_and_host(message, &mut parts, clock).is_some() {
            return Some(parts);
        }
    }
    Some(bare)
}

/// `None` if the message has no time here.
fn skip_time_and_host<'a>(message: &'a [u8], parts: &mut Parts<'a>, clock: &Clock) -> Option<()> {
    let mut start = parts.text;
    let rest = &message[start..];
    if let [b'-', b' ' | b'\t', ..] = rest {
        parts.text += 2;
        skip_host(message, parts);
        // Without a version, only a host shows that the dash is not the start of the text.
        return (!parts.version.is_empty() || parts.text > start + 2).then_some(());
    }
    // Cisco's devices number their messages: `<189>42: Dec 23 ...`.
    let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
    if digits > 0 && rest[digits..].starts_with(b": ") {
        start += digits + 2;
    }
    let rest = &message[start..];
    let time = time::iso(rest, clock).or_else(|| time::bsd(rest, clock));
    let length = time.map(|(_, length)| length).or_else(|| time::unreadable(rest))?;
    parts.time_ms = time.map(|(time_ms, _)| time_ms);
    parts.time_text = &rest[..length];
    parts.text = start + length;
    match &message[parts.text..] {
        // What follows is the text: Cisco's devices leave the host out.
        [b':', b' ', ..] => parts.text += 2,
        [b' ' | b'\t', ..] => {
            parts.text += 1;
            skip_host(message, parts);
        }
        _ => {}
    }
    // A time that cannot be read stays in the text, unless a host shows that it is a header.
    (time.is_some() || !parts.host.is_empty()).then_some(())
}

fn skip_host<'a>(message: &'a [u8], parts: &mut Parts<'a>) {
    let rest = &message[parts.text..];
    let Some(length) = rest.iter().position(|byte| is_blank(*byte)) else {
        return;
    };
    let word = &rest[..length];
    if word == b"-" {
        parts.text += 2;
    } else if is_host(word) {
        parts.host = word;
        parts.text += length + 1;
    }
}

/// A tag such as `sshd[42]:` is no host; some devices leave the host out. A relay may add its own name, as in `web1/10.0.0.9`.
fn is_host(word: &[u8]) -> bool {
    let is_allowed = |byte: &u8| byte.is_ascii_alphanumeric() || b".-_:@%/".contains(byte) || !byte.is_ascii();
    let is_tag = word.starts_with(b"/") || (word.ends_with(b":") && !word.ends_with(b"::"));
    !word.is_empty() && !is_tag && word.iter().all(is_allowed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zone::Zone;
    use proptest::prelude::*;

    const NAMES: Names = Names {
        priority: "priority",
        version: "version",
    };
    static ZONE: Zone = Zone::UTC;
    /// 2026-01-05 12:00 UTC.
    static CLOCK: Clock = Clock {
        now_ms: 1_767_614_400_000,
        zone: &ZONE,
    };

    fn event(message: &[u8], retained: &str) -> Event {
        read(
            &Bytes::copy_from_slice(message),
            NAMES,
            &RetainedFields::named(retained).unwrap(),
            &CLOCK,
            "10.0.0.9",
        )
    }

    fn parts(message: &[u8]) -> (String, String, String) {
        let event = event(message, "none");
        let header = |name: &str| event.headers.get(name).cloned().unwrap_or_default();
        (
            header("timestamp"),
            header("host"),
            String::from_utf8_lossy(&event.body).into_owned(),
        )
    }

    #[test]
    fn a_message_that_gets_the_time_of_its_arrival_is_marked() {
        let mark = |message| event(message, "none").headers.remove(TIME_ERROR);
        assert_eq!(mark(b"<14>Jan  5 12:00:00 h x"), None);
        assert_eq!(mark(b"<14>x").unwrap(), "missing");
        assert_eq!(mark(b"<14>Okt  5 12:00:00 h x").unwrap(), "unreadable: Okt  5 12:00:00");
    }

    #[test]
    fn messages_of_both_standards_and_of_real_devices() {
        let now = "1767614400000";
        for (message, expected) in [
            (
                &b"<34>Jan  5 12:00:00 mymachine su: 'su root' failed"[..],
                (now, "mymachine", "su: 'su root' failed"),
            ),
            (
                b"<13>Jan  5 12:00:00 sshd[42]: no host here",
                (now, "10.0.0.9", "sshd[42]: no host here"),
            ),
            (b"<13>Jan  5 12:00:00 su: no host", (now, "10.0.0.9", "su: no host")),
            (b"<14> Jan  5 12:00:00 switch-3 up", (now, "switch-3", "up")),
            (b"<14>Jan  5 12:00:00 2001:db8::1 app: x", (now, "2001:db8::1", "app: x")),
            (b"<14>Jan  5 12:00:00 2041 pos: x", (now, "2041", "pos: x")),
            (b"<13>Dec 23 12:00:00 2019 kernel: x", ("1577102400000", "10.0.0.9", "kernel: x")),
            (b"<14>Okt  5 12:00:00 h x", (now, "h", "x")),
            (b"<14>5 apples", (now, "10.0.0.9", "5 apples")),
            (b"<14> indented", (now, "10.0.0.9", " indented")),
            (b"<13>no time at all", (now, "10.0.0.9", "no time at all")),
            (b"<13>", (now, "10.0.0.9", "")),
            (b"\xef\xbb\xbf<13>Jan  5 12:00:00 h marked", (now, "h", "marked")),
            (
                b"<189>42: *Jan  5 12:00:00.000: %LINK-3-UPDOWN: up",
                (now, "10.0.0.9", "%LINK-3-UPDOWN: up"),
            ),
            (b"<166>Jan 05 2026 12:00:00 fw1 : %ASA-6-1: x", (now, "fw1", ": %ASA-6-1: x")),
            (
                b"<165>1 2026-01-05T12:00:00.000Z host evntslog - ID47 [a b=\"c\"] \xef\xbb\xbftext",
                (now, "host", "evntslog - ID47 [a b=\"c\"] text"),
            ),
            (b"<165>1 - - - - - -", (now, "10.0.0.9", "- - - -")),
            (
                b"<13>2026-01-05T13:00:00+01:00 h tag: forwarded by rsyslog",
                (now, "h", "tag: forwarded by rsyslog"),
            ),
        ] {
            let (time, host, body) = parts(message);
            assert_eq!(
                (time.as_str(), host.as_str(), body.as_str()),
                expected,
                "{}",
                String::from_utf8_lossy(message)
            );
        }
    }

    #[test]
    fn headers_have_flumes_names() {
        let found = event(b"<165>1 2026-01-05T12:00:00Z h app", "none");
        let headers: Vec<(&str, &str)> = found.headers.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        let expected = [
            ("Facility", "20"),
            ("Severity", "5"),
            ("host", "h"),
            ("priority", "165"),
            ("timestamp", "1767614400000"),
            ("version", "1"),
        ];
        assert_eq!(headers, expected);
        let invalid = event(b"no priority", "none");
        assert_eq!(
            (invalid.headers[STATUS].as_str(), &invalid.body[..]),
            ("Invalid", &b"no priority"[..])
        );
    }

    #[test]
    fn retained_fields_stay_in_the_body() {
        let message = b"<165>1 2026-01-05T12:00:00Z h app text";
        for (retained, body) in [
            ("all", "<165>1 2026-01-05T12:00:00Z h app text"),
            ("false", "app text"),
            ("priority hostname", "<165>h app text"),
            ("timestamp, version", "1 2026-01-05T12:00:00Z app text"),
        ] {
            assert_eq!(event(message, retained).body, body, "{retained}");
        }
        assert!(RetainedFields::named("host").unwrap_err().contains("hostname"));
    }

    proptest! {
        #[test]
        fn any_bytes_become_an_event(start in "(<[0-9]{0,4}>)?[1 ]{0,3}(Jan  5 |2026-01-05T|42: |- )?(12:00:00)?", rest: Vec<u8>) {
            let message = [start.as_bytes(), &rest].concat();
            for retained in ["none", "all", "priority version timestamp hostname"] {
                let found = event(&message, retained);
                // Of a message without a priority all is kept.
                prop_assert!(found.headers.contains_key("host") || found.body.len() + BYTE_ORDER_MARK.len() >= message.len());
            }
        }
    }
}
