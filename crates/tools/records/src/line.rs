//! Writes a record as a line: its value alone, or all of it as JSON or CSV.
//!
//! A JSON line loses nothing. A key or value is `null`, `text`, `base64`, or decoded `json` with its stored bytes beside it:
//!
//! ```text
//! {"partition":0,"offset":5,"timestamp":1700000000000,"key_encoding":"text","key":"a","value_encoding":"json","value":{"id":1},
//!  "value_bytes":"AAAAAAEC","value_schema":"5d1c7e0b6a92f348","headers":[{"name":"h","encoding":"text","value":"x"}]}
//! ```

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use dohle_client::ConsumerRecord;
use serde::{Deserialize, Serialize};

use crate::decoding::{Decoded, Part, Source};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LineFormat {
    /// The decoded or stored value; `null` for a tombstone.
    Value,
    Jsonl,
    /// For spreadsheets.
    Csv,
}

impl LineFormat {
    /// What comes before the first record.
    pub fn head(self) -> &'static str {
        match self {
            LineFormat::Value | LineFormat::Jsonl => "",
            LineFormat::Csv => "\u{feff}partition,offset,timestamp,key_encoding,key,value_encoding,value,headers\r\n",
        }
    }

    /// Appends the line with its end. `decoded` is the key and the value.
    pub fn write(self, record: &ConsumerRecord, decoded: &[Decoded; 2], out: &mut Vec<u8>) {
        match self {
            LineFormat::Value => {
                let json = decoded[1].json().map(str::as_bytes);
                out.extend_from_slice(json.or(record.value.as_deref()).unwrap_or(b"null"));
            }
            LineFormat::Jsonl => json_line(record, decoded, out),
            LineFormat::Csv => csv_line(record, decoded, out),
        }
        out.push(b'\n');
    }
}

/// How a key, a value or a header is written.
#[derive(Clone, Copy)]
enum Encoded<'a> {
    Null,
    Text(&'a str),
    Base64(&'a [u8]),
    Json(&'a str),
}

impl<'a> Encoded<'a> {
    fn of(bytes: Option<&'a [u8]>, decoded: &'a Decoded) -> Encoded<'a> {
        // Binary formats have these control characters, and logs do not. Without a branch, the loop is vectorized.
        let is_binary = |byte: &u8| (*byte < 0x09) | ((0x0e..0x20).contains(byte) & (*byte != 0x1b));
        match (bytes, decoded.json()) {
            (None, _) => Encoded::Null,
            (_, Some(json)) => Encoded::Json(json),
            (Some(bytes), None) => match str::from_utf8(bytes) {
                Ok(text) if !bytes.iter().fold(false, |any, byte| any | is_binary(byte)) => Encoded::Text(text),
                _ => Encoded::Base64(bytes),
            },
        }
    }

    fn name(self) -> &'static str {
        match self {
            Encoded::Null => "null",
            Encoded::Text(_) => "text",
            Encoded::Base64(_) => "base64",
            Encoded::Json(_) => "json",
        }
    }

    fn write(self, out: &mut Vec<u8>) {
        match self {
            Encoded::Null => append(out, ["null"]),
            Encoded::Text(text) => append_json(out, &text),
            // It is not parsed again, so long numbers keep their digits.
            Encoded::Json(json) => append(out, [json]),
            Encoded::Base64(bytes) => {
                let start = out.len() + 1;
                out.resize(start + bytes.len().div_ceil(3) * 4 + 1, b'"');
                STANDARD.encode_slice(bytes, &mut out[start..]).expect("there is space for it");
            }
        }
    }

    fn text(self) -> Option<Cow<'a, str>> {
        match self {
            Encoded::Null => None,
            Encoded::Text(text) | Encoded::Json(text) => Some(text.into()),
            Encoded::Base64(bytes) => Some(STANDARD.encode(bytes).into()),
        }
    }
}

fn append<const N: usize>(out: &mut Vec<u8>, texts: [&str; N]) {
    for text in texts {
        out.extend_from_slice(text.as_bytes());
    }
}

fn append_json(out: &mut Vec<u8>, value: &impl Serialize) {
    serde_json::to_writer(out, value).expect("plain data into memory");
}

fn json_line(record: &ConsumerRecord, decoded: &[Decoded; 2], out: &mut Vec<u8>) {
    append(out, [r#"{"partition":"#]);
    append_json(out, &record.partition);
    append(out, [r#","offset":"#]);
    append_json(out, &record.offset);
    append(out, [r#","timestamp":"#]);
    append_json(out, &record.timestamp_ms);
    for (part, decoded) in [Part::Key, Part::Value].into_iter().zip(decoded) {
        let (name, bytes) = (part.as_str(), part.of(record).map(|bytes| &bytes[..]));
        let encoded = Encoded::of(bytes, decoded);
        append(out, [r#",""#, name, r#"_encoding":""#, encoded.name(), r#"",""#, name, r#"":"#]);
        encoded.write(out);
        let (Decoded::Json { source, message, .. }, Some(bytes)) = (decoded, bytes) else {
            continue;
        };
        append(out, [r#",""#, name, r#"_bytes":"#]);
        Encoded::Base64(bytes).write(out);
        let (field, text) = match source {
            Source::Schema(.., fingerprint) => ("_schema", fingerprint.as_str()),
            Source::MessagePack => ("_format", "message_pack"),
            Source::Integer => ("_format", "integer"),
            Source::Coordinator => ("_format", "coordinator"),
        };
        append(out, [r#",""#, name, field, r#"":""#, text, r#"""#]);
        if let Some(message) = message {
            append(out, [r#",""#, name, r#"_message":"#]);
            append_json(out, message);
        }
    }
    append(out, [r#","headers":"#]);
    headers(record, out);
    out.push(b'}');
}

fn headers(record: &ConsumerRecord, out: &mut Vec<u8>) {
    out.push(b'[');
    for (index, header) in record.headers.iter().enumerate() {
        append(out, [if index == 0 { "" } else { "," }, r#"{"name":"#]);
        match str::from_utf8(&header.key) {
            Ok(name) => Encoded::Text(name).write(out),
            Err(_) => {
                Encoded::Base64(&header.key).write(out);
                append(out, [r#","name_encoding":"base64""#]);
            }
        }
        let value = Encoded::of(header.value.as_deref(), &Decoded::Raw);
        append(out, [r#","encoding":""#, value.name(), r#"","value":"#]);
        value.write(out);
        out.push(b'}');
    }
    out.push(b']');
}

fn csv_line(record: &ConsumerRecord, decoded: &[Decoded; 2], out: &mut Vec<u8>) {
    append(out, [&format!("{},{},{}", record.partition, record.offset, record.timestamp_ms)]);
    for (part, decoded) in [Part::Key, Part::Value].into_iter().zip(decoded) {
        let encoded = Encoded::of(part.of(record).map(|bytes| &bytes[..]), decoded);
        cell(Some(encoded.name()), out);
        cell(encoded.text().as_deref(), out);
    }
    let mut json = Vec::new();
    headers(record, &mut json);
    cell(Some(&String::from_utf8_lossy(&json)), out);
    out.push(b'\r');
}

const FORMULA_SIGNS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

/// A comma and the cell. A spreadsheet would run a formula, and round or reformat a number or date: an apostrophe prevents that.
fn cell(text: Option<&str>, out: &mut Vec<u8>) {
    out.push(b',');
    let Some(text) = text else { return };
    let is_blank = |c: char| c.is_whitespace() || c == '\u{feff}';
    let trimmed = text.trim_start_matches(is_blank);
    let is_number = trimmed.starts_with(|c: char| c.is_ascii_digit() || c == '.')
        && trimmed
            .chars()
            .all(|c| c.is_ascii_digit() || is_blank(c) || ".,:/eE+%-".contains(c));
    let mut needs_apostrophe = text.starts_with(['\'', '\t', '\r', '\n']) || trimmed.starts_with(FORMULA_SIGNS) || is_number;
    out.push(b'"');
    // A spreadsheet that splits at semicolons ignores our quotes, so it also starts a cell after a semicolon or line break. An apostrophe
    // there changes the text for all other readers, so only a formula that could call a function or a program gets one.
    for (index, piece) in text.split_inclusive([';', '\r', '\n']).enumerate() {
        if index > 0 {
            needs_apostrophe =
                piece.trim_start_matches([' ', '\t', '"']).starts_with(FORMULA_SIGNS) && piece.contains(['(', '（', '|', '!']);
        }
        append(out, [if needs_apostrophe { "'" } else { "" }, &piece.replace('"', "\"\"")]);
    }
    out.push(b'"');
}

#[cfg(test)]
pub(crate) mod tests {
    use bytes::Bytes;
    use dohle_protocol::batch::TimestampType;
    use dohle_protocol::record::Header;
    use dohle_schema::framing::SchemaId;
    use dohle_schema::{Schema, SchemaType, Strictness};
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::decoding::Fingerprint;

    pub(crate) fn record(key: Option<&[u8]>, value: Option<&[u8]>) -> ConsumerRecord {
        ConsumerRecord {
            topic: "t".into(),
            partition: 0,
            offset: 5,
            leader_epoch: 0,
            timestamp_ms: 17,
            timestamp_type: TimestampType::CreateTime,
            key: key.map(Bytes::copy_from_slice),
            value: value.map(Bytes::copy_from_slice),
            headers: Vec::new(),
        }
    }

    fn line(format: LineFormat, record: &ConsumerRecord, decoded: &[Decoded; 2]) -> String {
        let mut out = Vec::new();
        format.write(record, decoded, &mut out);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn decoded_parts_keep_their_bytes_and_headers_their_order() {
        let mut record = record(Some(b"\x07"), Some(b"\0\0\0\0\x01\x02"));
        let nameless = Header {
            key: Bytes::from_static(b"\xff"),
            value: None,
        };
        record.headers = vec![Header::new("h", "x"), nameless, Header::new("h", "\0")];
        let json = |source, text: &str| Decoded::Json {
            source,
            text: text.to_owned(),
            message: None,
            declared_names: None,
        };
        let schema = Schema::parse(SchemaType::Avro, r#""int""#, &[], Strictness::New).unwrap();
        let by_schema = Source::Schema(SchemaType::Avro, SchemaId::Id(1), Fingerprint::of(&schema));
        let decoded = [json(Source::Integer, "7"), json(by_schema, r#"{"id":1}"#)];
        let expected = concat!(
            r#"{"partition":0,"offset":5,"timestamp":17,"key_encoding":"json","key":7,"key_bytes":"Bw==","key_format":"integer","#,
            r#""value_encoding":"json","value":{"id":1},"value_bytes":"AAAAAAEC","value_schema":"3f2b87a9fe7cc9b1","#,
            r#""headers":[{"name":"h","encoding":"text","value":"x"},"#,
            r#"{"name":"/w==","name_encoding":"base64","encoding":"null","value":null},{"name":"h","encoding":"base64","value":"AA=="}]}"#,
            "\n"
        );
        assert_eq!(line(LineFormat::Jsonl, &record, &decoded), expected);
        assert_eq!(line(LineFormat::Value, &record, &decoded), "{\"id\":1}\n");
    }

    #[test]
    fn a_spreadsheet_takes_no_text_for_a_formula_or_a_number() {
        for (text, expected) in [
            ("plain 1", "plain 1"),
            (" ＝1", "' ＝1"),
            ("'a", "''a"),
            ("2027-01-05 18:00", "'2027-01-05 18:00"),
            ("7 dwarfs", "7 dwarfs"),
            ("a;-5;'b", "a;-5;'b"),
            ("[\n  -5,\n  \"@type\"\n]", "[\n  -5,\n  \"\"@type\"\"\n]"),
            ("a; \"=F(1);b\n@c|d;e", "a;' \"\"=F(1);b\n'@c|d;e"),
        ] {
            let line = line(LineFormat::Csv, &record(None, Some(text.as_bytes())), &[Decoded::Raw, Decoded::Raw]);
            assert_eq!(line, format!("0,5,17,\"null\",,\"text\",\"{expected}\",\"[]\"\r\n"));
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]
        #[test]
        fn any_bytes_can_be_read_from_their_one_line(bytes in prop_oneof![any::<Vec<u8>>(), "(?s).{0,9}".prop_map(String::into_bytes)]) {
            let line = line(LineFormat::Jsonl, &record(None, Some(&bytes)), &[Decoded::Raw, Decoded::Raw]);
            prop_assert_eq!(line.find(['\r', '\n']), Some(line.len() - 1));
            let parsed: serde_json::Value = serde_json::from_str(&line).unwrap();
            let text = parsed["value"].as_str().unwrap();
            let read = if parsed["value_encoding"] == "text" { text.into() } else { STANDARD.decode(text).unwrap() };
            prop_assert_eq!(read, bytes);
        }
    }
}
