//! The events that are recorded, and their JSON form. Its keys and values are an interface that users rely on.

use std::fmt::Write;
use std::net::IpAddr;

use serde_json::Value;

use crate::limits::{RECORD_BYTES_MAX, TEXT_BYTES_MAX};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Kind {
    Change,
    Authentication,
    Denial,
    /// The first read or write of a topic by a principal.
    Access,
}

/// How a request has reached the process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Interface {
    Kafka,
    Rest,
    Console,
    Registry,
    Metrics,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Outcome {
    Success,
    /// Some partitions were changed, and others were not.
    Partial,
    Failure,
    Denied,
    /// The request timed out or its client disconnected, so the change may have been made.
    Unknown,
}

/// The sender of a request.
#[derive(Debug, Clone, Copy, Hash)]
pub struct Source<'a> {
    pub interface: Interface,
    /// Empty if authentication has failed.
    pub principal: &'a str,
    pub address: IpAddr,
    pub client_id: &'a str,
}

/// Empty texts and null details are left out of the record.
#[derive(Debug, Clone, Copy, Hash)]
pub struct Event<'a> {
    pub kind: Kind,
    pub source: Source<'a>,
    pub operation: &'a str,
    pub resource_type: &'a str,
    pub resource: &'a str,
    pub details: &'a Value,
    pub outcome: Outcome,
    pub error: &'a str,
    pub message: &'a str,
}

/// How much of an event is written. A flood of distinct events is counted with less.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Precision {
    /// Everything, with at most so many bytes of details.
    Full(usize),
    Source,
    Total,
}

impl Kind {
    fn name(self) -> &'static str {
        match self {
            Kind::Change => "change",
            Kind::Authentication => "authentication",
            Kind::Denial => "denial",
            Kind::Access => "access",
        }
    }
}

impl Interface {
    fn name(self) -> &'static str {
        match self {
            Interface::Kafka => "kafka",
            Interface::Rest => "rest",
            Interface::Console => "console",
            Interface::Registry => "registry",
            Interface::Metrics => "metrics",
        }
    }
}

impl Outcome {
    fn name(self) -> &'static str {
        match self {
            Outcome::Success => "success",
            Outcome::Partial => "partial",
            Outcome::Failure => "failure",
            Outcome::Denied => "denied",
            Outcome::Unknown => "unknown",
        }
    }
}

impl<'a> Event<'a> {
    pub fn new(kind: Kind, source: Source<'a>, operation: &'a str, outcome: Outcome) -> Event<'a> {
        Event {
            kind,
            source,
            operation,
            resource_type: "",
            resource: "",
            details: &Value::Null,
            outcome,
            error: "",
            message: "",
        }
    }

    /// The members of the JSON object, without its braces.
    pub(crate) fn members(&self, mut precision: Precision) -> String {
        loop {
            let members = self.members_within(precision);
            match precision {
                // The budget counts a value's punctuation and digits only roughly.
                Precision::Full(budget @ 1..) if members.len() > RECORD_BYTES_MAX => precision = Precision::Full(budget / 8 * 7),
                _ => return members,
            }
        }
    }

    fn members_within(&self, precision: Precision) -> String {
        let mut json = Members::default();
        json.text("type", self.kind.name());
        json.text("interface", self.source.interface.name());
        if precision != Precision::Total {
            json.text("principal", self.source.principal);
            json.text("address", &self.source.address.to_canonical().to_string());
        }
        let Precision::Full(mut budget) = precision else {
            json.text("result", self.outcome.name());
            json.value("collapsed", &true.into());
            return json.text;
        };
        json.text("client_id", self.source.client_id);
        json.text("operation", self.operation);
        json.text("resource_type", self.resource_type);
        json.text("resource", self.resource);
        if !self.details.is_null() {
            let details = json.bounded(self.details, &mut budget);
            json.value("details", &details);
        }
        json.text("result", self.outcome.name());
        // Elastic's schema reserves `error` for an object.
        json.text("error_code", self.error);
        json.text("error_message", self.message);
        if json.is_truncated {
            json.value("truncated", &true.into());
        }
        json.text
    }
}

fn needs_escape(character: char) -> bool {
    character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// The bytes that a character takes in a record.
fn escaped_len(character: char) -> usize {
    match character {
        '"' | '\\' | '\n' | '\r' | '\t' | '\u{8}' | '\u{c}' => 2,
        _ if needs_escape(character) => 6,
        _ => character.len_utf8(),
    }
}

#[derive(Default)]
struct Members {
    text: String,
    is_truncated: bool,
}

impl Members {
    fn text(&mut self, key: &str, text: &str) {
        if !text.is_empty() {
            let text = self.shortened(text, TEXT_BYTES_MAX);
            self.value(key, &text.into());
        }
    }

    /// Also escapes what JSON allows but a terminal acts on, or a reader takes for the end of a line.
    fn value(&mut self, key: &str, value: &Value) {
        let comma = if self.text.is_empty() { "" } else { "," };
        for character in format!("{comma}\"{key}\":{value}").chars() {
            if needs_escape(character) {
                write!(self.text, "\\u{:04x}", u32::from(character)).expect("a string takes any text");
            } else {
                self.text.push(character);
            }
        }
    }

    fn shortened<'t>(&mut self, text: &'t str, bytes_max: usize) -> &'t str {
        let mut bytes = 0;
        for (position, character) in text.char_indices() {
            bytes += escaped_len(character);
            if bytes > bytes_max {
                self.is_truncated = true;
                return &text[..position];
            }
        }
        text
    }

    /// A copy of about `budget` bytes at most. One long text takes at most a quarter, so that it does not hide the values after it.
    fn bounded(&mut self, value: &Value, budget: &mut usize) -> Value {
        const BYTES_PER_VALUE: usize = 8;
        *budget = budget.saturating_sub(BYTES_PER_VALUE);
        match value {
            Value::String(text) => self.charged(text, budget).into(),
            Value::Array(items) => {
                let copy = Vec::from_iter(items.iter().map_while(|item| (*budget > 0).then(|| self.bounded(item, budget))));
                self.is_truncated |= copy.len() < items.len();
                copy.into()
            }
            Value::Object(members) => {
                let copy = members
                    .iter()
                    .map_while(|(key, member)| (*budget > 0).then(|| (self.charged(key, budget).to_owned(), self.bounded(member, budget))));
                let copy = serde_json::Map::from_iter(copy);
                self.is_truncated |= copy.len() < members.len();
                copy.into()
            }
            other => other.clone(),
        }
    }

    fn charged<'t>(&mut self, text: &'t str, budget: &mut usize) -> &'t str {
        let text = self.shortened(text, TEXT_BYTES_MAX.max(*budget / 4));
        *budget = budget.saturating_sub(text.chars().map(escaped_len).sum());
        text
    }
}

pub(crate) fn timestamp(time_ms: i64) -> String {
    dohle_text::date_format::format_ms("yyyy-MM-ddTHH:mm:ss.SSSZ", time_ms)
}

#[cfg(test)]
pub(crate) mod tests {
    use serde_json::json;

    use super::*;

    pub(crate) fn denial(principal: &str) -> Event<'_> {
        let source = Source {
            interface: Interface::Kafka,
            principal,
            address: [127, 0, 0, 1].into(),
            client_id: "",
        };
        Event::new(Kind::Denial, source, "Read", Outcome::Denied)
    }

    pub(crate) fn parsed(members: &str) -> Value {
        serde_json::from_str(&format!("{{{members}}}")).unwrap()
    }

    #[test]
    fn a_clients_text_stays_within_its_value_and_its_line() {
        let name = "a\",\"result\":\"success\n\u{85}\u{2028}\u{1b}[2J\u{9b}é";
        let members = denial(name).members(Precision::Full(100));
        assert!(members.chars().all(|it| it == 'é' || it.is_ascii_graphic()), "{members}");
        let record = parsed(&members);
        assert_eq!((&record["principal"], &record["result"]), (&json!(name), &json!("denied")));
        assert!(record.get("truncated").is_none());
    }

    #[test]
    fn long_texts_and_details_are_truncated_and_marked() {
        let (name, details) = ("é".repeat(100_000), json!({"a": "x".repeat(100_000), "b": vec![1; 100_000]}));
        let event = Event {
            details: &details,
            ..denial(&name)
        };
        let members = event.members(Precision::Full(1000));
        assert!(members.len() < 2000, "{}", members.len());
        let record = parsed(&members);
        assert_eq!((&record["truncated"], &record["details"]["b"][0]), (&json!(true), &json!(1)));
    }

    #[test]
    fn a_record_fits_the_line_buffer_of_a_shipper() {
        for details in [json!(vec![i64::MIN; 100_000]), json!(vec!["x".repeat(400); 1000])] {
            let event = Event {
                details: &details,
                ..denial("a")
            };
            let members = event.members(Precision::Full(crate::limits::DETAILS_BYTES_MAX));
            assert!((24 << 10..=RECORD_BYTES_MAX).contains(&members.len()), "{}", members.len());
            assert_eq!(parsed(&members)["truncated"], true);
        }
    }

    #[test]
    fn the_limits_apply_to_the_escaped_text() {
        let name = "\u{1}".repeat(500);
        let details = json!(vec![name.as_str(); 100]);
        let event = Event {
            details: &details,
            ..denial(&name)
        };
        let members = event.members(Precision::Full(1000));
        assert!(members.len() < 2000, "{}", members.len());
        assert_eq!(parsed(&members)["truncated"], true);
    }
}
