//! What the console's list shows of a message: the beginnings of its key, value and headers.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dohle_client::ConsumerRecord;
use dohle_records::decoding::{Decoded, Part, Source};
use serde_json::{Value, json};

use super::search::Found;
use crate::limits::{CONSOLE_HEADERS_BYTES_MAX, CONSOLE_HEADERS_MAX, CONSOLE_PREVIEW_BYTES};

/// Its parts are copies, which keep no fetched batch alive.
pub(super) struct Preview {
    key: Option<Data>,
    value: Option<Data>,
    headers: Vec<[Option<Beginning>; 2]>,
    header_count: usize,
}

/// A key or a value.
struct Data {
    stored: Beginning,
    /// The JSON, and what it was decoded from.
    decoded: Option<(Source, Beginning)>,
    problem: Option<String>,
    /// The problem lies with the record, not with the registry or a limit.
    is_invalid: bool,
    schema_id: Option<String>,
}

struct Beginning {
    bytes: Vec<u8>,
    /// Of the whole.
    size: usize,
}

impl Preview {
    /// `violations`: how the key and the value violate their JSON Schemas.
    pub(super) fn of(record: &ConsumerRecord, [key, value]: [Decoded; 2], violations: [Option<String>; 2]) -> Preview {
        let [key_violation, value_violation] = violations;
        let headers = record.headers.iter().take(CONSOLE_HEADERS_MAX);
        let mut retained = 0;
        let headers = headers.map(|header| [Some(Beginning::of(&header.key)), header.value.as_deref().map(Beginning::of)]);
        let headers = headers.take_while(|parts| {
            retained += parts.iter().flatten().map(|part| part.bytes.len()).sum::<usize>();
            retained <= CONSOLE_HEADERS_BYTES_MAX
        });
        Preview {
            key: Data::of(record, Part::Key, key, key_violation),
            value: Data::of(record, Part::Value, value, value_violation),
            headers: headers.collect(),
            header_count: record.headers.len(),
        }
    }
}

impl Data {
    fn of(record: &ConsumerRecord, part: Part, decoded: Decoded, violation: Option<String>) -> Option<Data> {
        let is_invalid = violation.is_some() || matches!(decoded, Decoded::Invalid(_));
        let schema_id = part
            .framed(record)
            .filter(|_| decoded != Decoded::Raw)
            .map(|(id, _)| id.to_string());
        let (decoded, problem) = match decoded {
            Decoded::Raw => (None, None),
            Decoded::Json { source, text, .. } => (Some((source, Beginning::of(text.as_bytes()))), violation),
            Decoded::Invalid(reason) | Decoded::OverLimit(reason) | Decoded::Unavailable(reason) => (None, Some(reason)),
        };
        let stored = Beginning::of(part.of(record)?);
        Some(Data {
            stored,
            decoded,
            problem,
            is_invalid,
            schema_id,
        })
    }

    fn to_json(&self) -> Value {
        let mut shown = self.stored.to_json();
        if let Some((source, text)) = &self.decoded {
            shown["decoded"] = text.to_json();
            shown["decoded"]["format"] = json!(source.to_string());
        }
        if let Some(problem) = &self.problem {
            shown["problem"] = json!(problem);
            shown["is_invalid"] = json!(self.is_invalid);
        }
        if let Some(id) = &self.schema_id {
            shown["schema_id"] = json!(id);
        }
        shown
    }
}

impl Beginning {
    fn of(bytes: &[u8]) -> Beginning {
        Beginning {
            bytes: bytes[..bytes.len().min(CONSOLE_PREVIEW_BYTES)].to_vec(),
            size: bytes.len(),
        }
    }

    fn to_json(&self) -> Value {
        json!({"base64": STANDARD.encode(&self.bytes), "size": self.size})
    }
}

pub(super) fn shown(found: &Found<Preview>) -> Value {
    let preview = &found.shown;
    let header = |parts: &[Option<Beginning>; 2]| json!(parts.each_ref().map(|part| part.as_ref().map(Beginning::to_json)));
    json!({
        "partition": found.partition, "offset": found.offset, "time_ms": found.time_ms,
        "key": preview.key.as_ref().map(Data::to_json), "value": preview.value.as_ref().map(Data::to_json),
        "headers": preview.headers.iter().map(header).collect::<Value>(), "header_count": preview.header_count,
    })
}
