//! What the console shows of a message: the beginnings of its key and value, and once it is opened its headers.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dohle_client::ConsumerRecord;
use dohle_records::decoding::{Decoded, Part};
use serde_json::{Value, json};

use super::search::Found;
use crate::limits::{CONSOLE_HEADERS_BYTES_MAX, CONSOLE_HEADERS_MAX, CONSOLE_PREVIEW_BYTES};

/// Its parts are copies, which keep no fetched batch alive.
pub(super) struct Preview {
    key: Option<Data>,
    value: Option<Data>,
    /// Its transaction was aborted, or it follows the start of an open one.
    pub(super) is_uncommitted: bool,
}

/// A key or a value.
struct Data {
    stored: Beginning,
    /// The JSON, and what it was decoded from.
    decoded: Option<(String, Beginning)>,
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
        Preview {
            key: Data::of(record, Part::Key, key, key_violation),
            value: Data::of(record, Part::Value, value, value_violation),
            is_uncommitted: false,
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
            Decoded::Json { source, text, message, .. } => {
                let format = message.map_or_else(|| source.to_string(), |message| format!("{source}, {message}"));
                (Some((format, Beginning::of(text.as_bytes(), CONSOLE_PREVIEW_BYTES))), violation)
            }
            Decoded::Invalid(reason) | Decoded::OverLimit(reason) | Decoded::Unavailable(reason) => (None, Some(reason)),
        };
        let stored = Beginning::of(part.of(record)?, CONSOLE_PREVIEW_BYTES);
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
        if let Some((format, text)) = &self.decoded {
            shown["decoded"] = text.to_json();
            shown["decoded"]["format"] = json!(format);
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
    fn of(bytes: &[u8], bytes_max: usize) -> Beginning {
        Beginning {
            bytes: bytes[..bytes.len().min(bytes_max)].to_vec(),
            size: bytes.len(),
        }
    }

    fn to_json(&self) -> Value {
        json!({"base64": STANDARD.encode(&self.bytes), "size": self.size})
    }
}

pub(super) fn shown(found: &Found<Preview>) -> Value {
    let preview = &found.shown;
    json!({
        "partition": found.partition, "offset": found.offset, "time_ms": found.time_ms,
        "key": preview.key.as_ref().map(Data::to_json), "value": preview.value.as_ref().map(Data::to_json),
        "is_uncommitted": preview.is_uncommitted,
    })
}

/// Pairs of a name and a value, as far as the limits allow.
pub(super) fn headers(record: &ConsumerRecord) -> Value {
    let mut remaining = CONSOLE_HEADERS_BYTES_MAX;
    let mut shown = Vec::new();
    for header in record.headers.iter().take(CONSOLE_HEADERS_MAX) {
        if remaining == 0 {
            break;
        }
        let mut part = |bytes: &[u8]| {
            let beginning = Beginning::of(bytes, remaining);
            remaining -= beginning.bytes.len();
            beginning.to_json()
        };
        let name = part(&header.key);
        shown.push(json!([name, header.value.as_deref().map(part)]));
    }
    shown.into()
}
