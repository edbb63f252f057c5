//! Selects records by their key, by text anywhere in them, and by the fields of their value.

use dohle_client::ConsumerRecord;
use memchr::memmem;

use crate::decoding::{Decoded, Decoder};
use crate::field_filter::{DeclaredNames, FieldFilter};
use crate::json_escapes::unescaped;

/// Each condition may hold for the bytes, or for the JSON that they were decoded to.
#[derive(Default)]
pub struct Filter {
    key: Option<String>,
    key_bytes: Option<Vec<u8>>,
    text: Option<memmem::Finder<'static>>,
    fields: Option<FieldFilter>,
}

impl Filter {
    /// `key` is the whole key, as text or as `0x` with hexadecimal digits. `text` is a part of the key, the value or a header. `fields`
    /// are conditions such as `customer.id = 42 && total > 9.5`.
    pub fn new(key: Option<&str>, text: Option<&str>, fields: Option<&str>) -> Result<Filter, String> {
        let digits = key.and_then(|key| key.strip_prefix("0x"));
        Ok(Filter {
            key: key.map(str::to_owned),
            key_bytes: digits.and_then(|digits| data_encoding::HEXLOWER_PERMISSIVE.decode(digits.as_bytes()).ok()),
            text: text.map(|text| memmem::Finder::new(text).into_owned()),
            fields: fields.map(FieldFilter::parse).transpose()?,
        })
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
        let bytes = record.key.as_deref();
        bytes.is_some_and(|bytes| bytes == text.as_bytes() || Some(bytes) == self.key_bytes.as_deref())
            || key.json().is_some_and(|json| json == text || is_string(json))
    }

    /// The conditions other than the key.
    pub(crate) fn matches_content(&self, record: &ConsumerRecord, [key, value]: &[Decoded; 2], decoder: &Decoder) -> Result<bool, String> {
        let holds = |text: &memmem::Finder| {
            let headers = record.headers.iter().flat_map(|header| header.value.iter().chain([&header.key]));
            let parts = record.key.iter().chain(&record.value).chain(headers).map(|part| &part[..]);
            let mut parts = parts.chain(key.json().into_iter().chain(value.json()).map(str::as_bytes));
            parts.any(|part| text.find(part).is_some() || unescaped(part).is_some_and(|part| text.find(&part).is_some()))
        };
        let is_match = self.text.as_ref().is_none_or(holds);
        let Some(fields) = self.fields.as_ref().filter(|_| is_match) else {
            return Ok(is_match);
        };
        let (json, names) = match value {
            Decoded::Json { text, declared_names, .. } => (text.as_bytes(), declared_names.as_deref()),
            _ => (record.value.as_deref().unwrap_or_default(), None),
        };
        decoder.within_budget(json.len(), || fields.matches(json, names.unwrap_or(&DeclaredNames::default())))
    }
}
