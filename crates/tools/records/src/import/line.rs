//! Parses the JSON line of one record. An export writes every field; a person may leave out all but `value`.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use dohle_protocol::record::Header;
use dohle_schema::json::{Document, Item, Kind};

use super::encoder::{Field, Stored};

pub(super) struct Line {
    pub(super) partition: Option<i32>,
    pub(super) timestamp: Option<i64>,
    pub(super) key: Field,
    pub(super) value: Field,
    pub(super) headers: Vec<Header>,
}

/// The fields of a line that describe its key, or its value.
#[derive(Default)]
struct Described<'a> {
    data: Option<Item<'a>>,
    encoding: Option<Item<'a>>,
    bytes: Option<Item<'a>>,
    schema: Option<Item<'a>>,
    message: Option<Item<'a>>,
    format: Option<Item<'a>>,
}

const OTHER_FORMAT: &str = "for one value a line, use --format value";

impl Line {
    pub(super) fn parse(text: &str) -> Result<Line, String> {
        let document = Document::parse(text, usize::MAX).map_err(|error| format!("it is not one JSON object: {error}"))?;
        let (mut key, mut value) = (Described::default(), Described::default());
        let (mut partition, mut timestamp, mut headers) = (None, None, Vec::new());
        for (name, item) in document.root().members() {
            match &*name.text() {
                "partition" => partition = Some(integer(item, "partition")?),
                "timestamp" => timestamp = Some(integer(item, "timestamp")?),
                "offset" => {}
                "headers" if matches!(item.kind, Kind::Array | Kind::Null) => {
                    headers = item.items().map(header).collect::<Result<_, _>>()?
                }
                "headers" => return Err(HEADER_FORM.to_owned()),
                name => {
                    let slot = match (name.strip_prefix("key"), name.strip_prefix("value")) {
                        (Some(suffix), _) => key.slot(suffix),
                        (_, Some(suffix)) => value.slot(suffix),
                        _ => None,
                    };
                    *slot.ok_or_else(|| format!("a record has no field {name:?}; {OTHER_FORMAT}"))? = Some(item);
                }
            }
        }
        if value.data.is_none() {
            return Err(format!("it has no field \"value\"; write null for a tombstone, or, {OTHER_FORMAT}"));
        }
        Ok(Line {
            partition,
            timestamp,
            key: key.field("key")?,
            value: value.field("value")?,
            headers,
        })
    }
}

impl<'a> Described<'a> {
    fn slot(&mut self, suffix: &str) -> Option<&mut Option<Item<'a>>> {
        match suffix {
            "" => Some(&mut self.data),
            "_encoding" => Some(&mut self.encoding),
            "_bytes" => Some(&mut self.bytes),
            "_schema" => Some(&mut self.schema),
            "_message" => Some(&mut self.message),
            "_format" => Some(&mut self.format),
            _ => None,
        }
    }

    /// An edit may have changed the type of the data and left the encoding, which therefore counts only for strings.
    fn field(&self, name: &str) -> Result<Field, String> {
        let Some(data) = self.data else { return Ok(Field::Null) };
        let encoding = self.encoding.map(Item::text);
        Ok(match (encoding.as_deref(), data.kind, self.bytes) {
            (Some("json"), _, Some(bytes)) => Field::Decoded(
                data.to_json(),
                Stored {
                    bytes: base64(bytes, &format!("{name}_bytes"))?,
                    fingerprint: self.schema.map(|schema| schema.text().into_owned()),
                    message: self.message.map(|message| message.text().into_owned()),
                    format: self.format.map(|format| format.text().into_owned()),
                },
            ),
            (None | Some("json" | "text" | "base64" | "null"), Kind::Null, _) => Field::Null,
            (Some("text"), Kind::String, _) => Field::Bytes(data.text().into_owned().into()),
            (Some("base64"), Kind::String, _) => Field::Bytes(base64(data, name)?),
            (Some("json"), ..) => Field::Json(data.to_json()),
            (None | Some("text" | "base64" | "null"), ..) => Field::Untyped(data.to_json()),
            (Some(other), ..) => return Err(format!("{name}_encoding is {other:?}; it must be json, text, base64 or null")),
        })
    }
}

const HEADER_FORM: &str = r#"headers must be a list such as [{"name":"trace","value":"4bf9"}]"#;

fn header(item: Item<'_>) -> Result<Header, String> {
    let [mut name, mut name_encoding, mut value, mut encoding] = [None; 4];
    for (key, item) in item.members() {
        *match &*key.text() {
            "name" => &mut name,
            "name_encoding" => &mut name_encoding,
            "value" => &mut value,
            "encoding" => &mut encoding,
            _ => return Err(HEADER_FORM.to_owned()),
        } = Some(item);
    }
    let bytes = |data: Option<Item<'_>>, encoding: Option<Item<'_>>| {
        let data = data.filter(|data| data.kind != Kind::Null);
        let decoded = data.map(|data| match encoding.map(Item::text).as_deref() {
            Some("base64") => base64(data, "a header"),
            None | Some("text" | "null") => Ok(data.text().into_owned().into()),
            Some(other) => Err(format!("a header's encoding is {other:?}; it must be text, base64 or null")),
        });
        decoded.transpose()
    };
    Ok(Header {
        key: bytes(name, name_encoding)?.ok_or(HEADER_FORM)?,
        value: bytes(value, encoding)?,
    })
}

fn base64(item: Item<'_>, name: &str) -> Result<Bytes, String> {
    let bytes = STANDARD.decode(&*item.text());
    bytes.map(Bytes::from).map_err(|error| format!("{name} is not base64: {error}"))
}

fn integer<T: std::str::FromStr>(item: Item<'_>, name: &str) -> Result<T, String> {
    item.text().parse().map_err(|_| format!("{name} must be a whole number"))
}
