//! Selects records by their key, by text anywhere in them, and by the fields of their value.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use dohle_client::ConsumerRecord;
use dohle_schema::json::{Document, Item, Kind};
use memchr::memmem;

use crate::decoding::{Decoded, Decoder};
use crate::field_filter::{DeclaredNames, FieldFilter};
use crate::json_escapes::unescaped;

/// Each condition may hold for the bytes, or for the JSON that they were decoded to.
#[derive(Default)]
pub struct Filter {
    key: Option<String>,
    key_bytes: Option<Vec<u8>>,
    /// The key in the form of [`canonical`], if it is JSON.
    key_json: Option<String>,
    text: Option<String>,
    /// One for each spelling of the text.
    finders: Vec<memmem::Finder<'static>>,
    fields: Option<FieldFilter>,
    /// Whether the fields of any value have been looked at.
    has_tried_fields: AtomicBool,
    has_matched: AtomicBool,
}

impl Filter {
    /// `key` is the whole key, as text or as `0x` with hexadecimal digits. `text` is a part of the key, the value or a header. `fields`
    /// are conditions such as `customer.id = 42 && total > 9.5`.
    pub fn new(key: Option<&str>, text: Option<&str>, fields: Option<&str>) -> Result<Filter, String> {
        let digits = key.and_then(|key| key.strip_prefix("0x"));
        Ok(Filter {
            key: key.map(str::to_owned),
            key_bytes: digits.and_then(|digits| data_encoding::HEXLOWER_PERMISSIVE.decode(digits.as_bytes()).ok()),
            key_json: key.and_then(canonical),
            text: text.map(str::to_owned),
            finders: Vec::from_iter(
                text.into_iter()
                    .flat_map(spellings)
                    .map(|text| memmem::Finder::new(&text).into_owned()),
            ),
            fields: fields.map(FieldFilter::parse).transpose()?,
            ..Filter::default()
        })
    }

    /// If no record has matched: sentences on what the query may not mean as it was typed. `None` if the records so far cannot tell.
    pub fn hints(&self) -> Option<Vec<String>> {
        if self.has_matched.load(Relaxed) {
            return Some(Vec::new());
        }
        let typed = [("key", &self.key), ("text", &self.text)].into_iter();
        let padded = typed.filter(|(_, text)| text.as_deref().is_some_and(|text| text.trim() != text));
        let mut hints =
            Vec::from_iter(padded.map(|(what, _)| format!("The {what} begins or ends with a space, which is searched for too.")));
        match &self.fields {
            Some(fields) if self.has_tried_fields.load(Relaxed) => hints.extend(fields.unseen_paths().into_iter().map(|path| {
                format!("No value that was searched is JSON with the field `{path}`. Write a field as in customer.id or lines.0.sku.")
            })),
            Some(_) if hints.is_empty() => return None,
            _ => {}
        }
        Some(hints)
    }

    pub fn is_empty(&self) -> bool {
        !self.reads_keys() && !self.has_fields()
    }

    pub(crate) fn reads_keys(&self) -> bool {
        self.key.is_some() || self.text.is_some()
    }

    pub(crate) fn has_key_bytes(&self) -> bool {
        self.key_bytes.is_some()
    }

    pub(crate) fn has_fields(&self) -> bool {
        self.fields.is_some()
    }

    /// The error says why the decoder's budget does not allow a look at the fields.
    pub fn matches(&self, record: &ConsumerRecord, decoded: &[Decoded; 2], decoder: &Decoder) -> Result<bool, String> {
        Ok(self.matches_key(record, &decoded[0]) && self.matches_content(record, decoded, decoder)?)
    }

    pub(crate) fn matches_key(&self, record: &ConsumerRecord, key: &Decoded) -> bool {
        let Some(text) = self.key.as_deref() else { return true };
        let is_string = |json: &str| json.starts_with('"') && serde_json::from_str::<String>(json).is_ok_and(|string| string == text);
        let is_same_json = |json: &str| self.key_json.is_some() && canonical(json) == self.key_json;
        let bytes = record.key.as_deref();
        bytes.is_some_and(|bytes| bytes == text.as_bytes() || Some(bytes) == self.key_bytes.as_deref())
            || key.json().is_some_and(|json| json == text || is_string(json) || is_same_json(json))
    }

    /// The conditions other than the key.
    pub(crate) fn matches_content(&self, record: &ConsumerRecord, [key, value]: &[Decoded; 2], decoder: &Decoder) -> Result<bool, String> {
        let holds = |text: &memmem::Finder| {
            let headers = record.headers.iter().flat_map(|header| header.value.iter().chain([&header.key]));
            let parts = record.key.iter().chain(&record.value).chain(headers).map(|part| &part[..]);
            let mut parts = parts.chain(key.json().into_iter().chain(value.json()).map(str::as_bytes));
            parts.any(|part| text.find(part).is_some() || unescaped(part).is_some_and(|part| text.find(&part).is_some()))
        };
        let is_match = self.text.is_none() || self.finders.iter().any(holds);
        let Some(fields) = self.fields.as_ref().filter(|_| is_match) else {
            return Ok(self.note(is_match));
        };
        self.has_tried_fields.store(true, Relaxed);
        let (json, names) = match value {
            Decoded::Json { text, declared_names, .. } => (text.as_bytes(), declared_names.as_deref()),
            _ => (record.value.as_deref().unwrap_or_default(), None),
        };
        let matches = || fields.matches(json, names.unwrap_or(&DeclaredNames::default()));
        decoder.within_budget(json.len(), matches).map(|is_match| self.note(is_match))
    }

    fn note(&self, is_match: bool) -> bool {
        if is_match {
            self.has_matched.store(true, Relaxed);
        }
        is_match
    }
}

/// A piece of JSON such as `"id": 7` is stored with or without its spaces, however it is shown.
fn spellings(text: &str) -> BTreeSet<String> {
    let mut all = BTreeSet::from([text.to_owned()]);
    if text.contains("\":") {
        let compact = text.replace("\": ", "\":").replace(", \"", ",\"");
        all.extend([compact.replace("\":", "\": ").replace(",\"", ", \""), compact]);
    }
    all
}

/// JSON without spaces, and with the members of its objects sorted. `None` if the text is not JSON.
fn canonical(text: &str) -> Option<String> {
    fn sorted(item: Item<'_>) -> String {
        match item.kind {
            Kind::Object => {
                let members = BTreeSet::from_iter(item.members().map(|(name, value)| format!("{}:{}", name.to_json(), sorted(value))));
                format!("{{{}}}", Vec::from_iter(members).join(","))
            }
            Kind::Array => format!("[{}]", Vec::from_iter(item.items().map(sorted)).join(",")),
            _ => item.to_json(),
        }
    }
    Some(sorted(Document::parse(text, usize::MAX).ok()?.root()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decoding::Source;
    use crate::line::tests::record;

    fn matches(filter: &Filter, value: &str) -> bool {
        let key = Decoded::Json {
            source: Source::MessagePack,
            text: r#"{"shop":"a b","id":7}"#.to_owned(),
            message: None,
            declared_names: None,
        };
        let record = record(Some(b"\x82"), Some(value.as_bytes()));
        filter.matches(&record, &[key, Decoded::Raw], &Decoder::new(None, None)).unwrap()
    }

    #[test]
    fn json_is_found_however_it_is_spaced() {
        for (key, expected) in [(r#"{ "id": 7, "shop": "a b" }"#, true), (r#"{"id":7,"shop":"ab"}"#, false)] {
            assert_eq!(matches(&Filter::new(Some(key), None, None).unwrap(), ""), expected, "{key}");
        }
        for text in [r#""n": 1, "m""#, r#""n":1,"m""#] {
            let filter = Filter::new(None, Some(text), None).unwrap();
            let values = [r#"{"n":1,"m":2}"#, r#"{"n": 1, "m": 2}"#, r#"{"n":2,"m":2}"#];
            assert_eq!(values.map(|value| matches(&filter, value)), [true, true, false], "{text}");
        }
    }

    #[test]
    fn only_a_query_without_a_match_gets_hints() {
        let filter = Filter::new(None, None, Some("a = 1 && b[0] = 2 || a = 3")).unwrap();
        assert_eq!(filter.hints(), None);
        assert!(!matches(&filter, r#"{"a":2,"b":[2]}"#));
        assert!(matches!(&filter.hints().unwrap()[..], [hint] if hint.contains("`b[0]`")));
        assert!(matches(&filter, r#"{"a":3}"#));
        assert_eq!(filter.hints(), Some(Vec::new()));
        assert!(Filter::new(Some("k "), None, None).unwrap().hints().unwrap()[0].contains("space"));
    }
}
