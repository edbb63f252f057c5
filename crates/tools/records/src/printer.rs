//! Decodes one record as far as is needed, filters it, and writes its line.

use dohle_client::ConsumerRecord;
use dohle_schema::framing::SchemaId;

use crate::decoding::{Decoded, Decoder, Format, Part};
use crate::filter::Filter;
use crate::line::LineFormat;

/// Makes text safe for where it goes.
pub type Escape = fn(&[u8]) -> Vec<u8>;

pub struct Printer {
    pub decoder: Decoder,
    /// Of keys and of values.
    pub formats: [Format; 2],
    pub filter: Filter,
    pub line_format: LineFormat,
    /// Applied to each line without its end.
    pub escape: Option<Escape>,
    /// A registry that fails ends the read. Otherwise the records count as undecoded.
    pub needs_registry: bool,
}

/// Why a record cannot be dealt with now.
pub(crate) enum Halt {
    /// It can once the decoder has looked up this id.
    Lookup(Part, SchemaId),
    Registry(String),
}

/// Records that have something in common.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Tally {
    pub count: u64,
    /// The place of the first, and the reason.
    first: String,
}

impl Tally {
    fn note(&mut self, record: &ConsumerRecord, reason: &str) {
        if self.count == 0 {
            self.first = format!("offset {} of partition {}. {reason}", record.offset, record.partition);
        }
        self.count += 1;
    }
}

#[derive(Debug, Default)]
pub struct Undecoded {
    /// They were written with their stored bytes.
    pub written: Tally,
    /// They were left out, although they might match the filter once decoded.
    pub unfiltered: Tally,
}

impl Undecoded {
    pub fn sentences(&self) -> Vec<String> {
        let tallies = [
            (&self.written, "Values that are left undecoded"),
            (&self.unfiltered, "Records that may match, but cannot be decoded"),
        ];
        let noted = tallies.into_iter().filter(|(tally, _)| tally.count > 0);
        noted
            .map(|(tally, what)| format!("{what}: {}, first {}", tally.count, tally.first))
            .collect()
    }
}

impl Printer {
    fn decode(&self, record: &ConsumerRecord, part: Part) -> Result<Decoded, Halt> {
        match self.decoder.decode_now(record, part, self.formats[part as usize]) {
            Ok(Decoded::Unavailable(reason)) if self.needs_registry => Err(Halt::Registry(reason)),
            Ok(decoded) => Ok(decoded),
            Err(id) => Err(Halt::Lookup(part, id)),
        }
    }

    /// Why a part that names a schema, or was said to have a format, is not JSON.
    fn problem<'a>(&self, record: &ConsumerRecord, part: Part, decoded: &'a Decoded) -> Option<&'a str> {
        match decoded {
            Decoded::Json { .. } => None,
            Decoded::Invalid(reason) | Decoded::OverLimit(reason) | Decoded::Unavailable(reason) => Some(reason),
            Decoded::Raw if self.formats[part as usize] == Format::Raw => None,
            Decoded::Raw => part
                .framed(record)
                .map(|_| "It has a schema id, and no schema registry is configured."),
        }
    }

    /// The decoded key, if it passes the filter.
    pub(crate) fn matching_key(&self, record: &ConsumerRecord, undecoded: &mut Undecoded) -> Result<Option<Decoded>, Halt> {
        if !self.filter.reads_keys() {
            return Ok(Some(Decoded::Raw));
        }
        let key = self.decode(record, Part::Key)?;
        if self.filter.matches_key(record, &key) {
            return Ok(Some(key));
        }
        // A key that is given as bytes needs no decoding. One that the registry rejects is most likely a plain number.
        if !self.filter.has_key_bytes()
            && !matches!(key, Decoded::Invalid(_))
            && let Some(reason) = self.problem(record, Part::Key, &key)
        {
            undecoded.unfiltered.note(record, reason);
        }
        Ok(None)
    }

    /// Appends the record's line if it passes the filter. After a [`Halt`] nothing has changed.
    pub(crate) fn print(&self, record: &ConsumerRecord, undecoded: &mut Undecoded, out: &mut Vec<u8>) -> Result<bool, Halt> {
        let Some(mut key) = self.matching_key(record, undecoded)? else {
            return Ok(false);
        };
        if self.line_format != LineFormat::Value && !self.filter.reads_keys() {
            key = self.decode(record, Part::Key)?;
        }
        let decoded = [key, self.decode(record, Part::Value)?];
        let problem = self.problem(record, Part::Value, &decoded[1]);
        match self.filter.matches_content(record, &decoded, &self.decoder) {
            Ok(true) => {}
            Ok(false) => {
                if let Some(reason) = problem.filter(|_| self.filter.has_fields() || !matches!(decoded[1], Decoded::Invalid(_))) {
                    undecoded.unfiltered.note(record, reason);
                }
                return Ok(false);
            }
            Err(reason) => {
                undecoded.unfiltered.note(record, &reason);
                return Ok(false);
            }
        }
        if let Some(reason) = problem {
            undecoded.written.note(record, reason);
        }
        let start = out.len();
        self.line_format.write(record, &decoded, out);
        if let Some(escape) = self.escape {
            let escaped = escape(&out[start..out.len() - 1]);
            out.splice(start..out.len() - 1, escaped);
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::line::tests::record;

    #[test]
    fn what_cannot_be_decoded_is_counted_where_it_matters() {
        const FRAMED: &[u8] = b"\0\0\0\0\x01x";
        // The filters, the key and the value; then the lines, and the records that were written undecoded or could not be filtered.
        for (key, fields, stored_key, value, expected) in [
            (None, None, FRAMED, &b"1"[..], (1, 0, 0)),
            (None, None, b"k", FRAMED, (1, 1, 0)),
            (None, Some("a = 1"), b"k", FRAMED, (0, 0, 1)),
            (None, Some("a = 1"), b"k", b"text", (0, 0, 0)),
            (Some("other"), Some("a = 1"), b"k", FRAMED, (0, 0, 0)),
            (Some("k"), None, FRAMED, b"1", (0, 0, 1)),
            (Some("0x00"), None, FRAMED, b"1", (0, 0, 0)),
            (Some("0x000000000178"), None, FRAMED, b"1", (1, 0, 0)),
        ] {
            let printer = Printer {
                decoder: Decoder::new(None, None),
                formats: [Format::Auto; 2],
                filter: Filter::new(key, None, fields).unwrap(),
                line_format: LineFormat::Jsonl,
                escape: None,
                needs_registry: true,
            };
            let (mut undecoded, mut out) = (Undecoded::default(), Vec::new());
            assert!(
                printer
                    .print(&record(Some(stored_key), Some(value)), &mut undecoded, &mut out)
                    .is_ok()
            );
            let lines = out.iter().filter(|byte| **byte == b'\n').count();
            assert_eq!(
                (lines, undecoded.written.count, undecoded.unfiltered.count),
                expected,
                "{key:?} {fields:?}"
            );
        }
    }
}
