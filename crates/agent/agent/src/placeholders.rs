//! Lets a step that needs text work on any bytes, and gives the invalid ones back afterwards.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use bytes::Bytes;

/// Unicode's two planes for private use.
const PLACEHOLDERS: RangeInclusive<char> = '\u{f0000}'..='\u{10fffd}';

/// The body as one text, so that matches and anchors do not end at invalid UTF-8. Each invalid sequence becomes a private-use character that
/// the body does not have; the map says which.
pub(crate) fn with_placeholders(body: &[u8]) -> (Cow<'_, str>, BTreeMap<char, &[u8]>) {
    if let Ok(text) = str::from_utf8(body) {
        return (text.into(), BTreeMap::new());
    }
    let letters = body.utf8_chunks().flat_map(|chunk| chunk.valid().chars());
    let used: BTreeSet<char> = letters.filter(|letter| PLACEHOLDERS.contains(letter)).collect();
    let mut unused = PLACEHOLDERS.filter(|letter| !used.contains(letter));
    let mut placeholders = BTreeMap::new();
    let mut text = String::with_capacity(body.len());
    for chunk in body.utf8_chunks() {
        text.push_str(chunk.valid());
        if !chunk.invalid().is_empty() {
            let placeholder = placeholders.entry(chunk.invalid()).or_insert_with(|| unused.next());
            text.push(placeholder.unwrap_or(char::REPLACEMENT_CHARACTER));
        }
    }
    let invalid = placeholders.into_iter().filter_map(|(bytes, letter)| Some((letter?, bytes)));
    (text.into(), invalid.collect())
}

pub(crate) fn without_placeholders(text: String, invalid: &BTreeMap<char, &[u8]>) -> Bytes {
    if invalid.is_empty() {
        return text.into();
    }
    let mut body = Vec::with_capacity(text.len());
    for letter in text.chars() {
        match invalid.get(&letter) {
            Some(bytes) => body.extend_from_slice(bytes),
            None => body.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    body.into()
}
