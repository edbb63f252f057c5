//! Java's property files (`java.util.Properties.load`): comments, continuations, escapes, any of `=`, `:` or white space between key and value.

use crate::decode::{NotText, decode_unchecked};
use encoding_rs::Encoding;
use std::iter::Peekable;
use std::str::Chars;
use thiserror::Error;

/// One `key=value`, with the number of the line on which it starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Property {
    /// Empty if the line begins with `=` or `:`.
    pub key: String,
    pub value: String,
    /// The value with its escapes as they are written, on one line.
    pub written: String,
    pub line: usize,
}

impl Property {
    /// The value as a regular expression. An escape that the format does not define keeps its backslash, so `\d` and `\\d` both mean a digit.
    pub fn pattern(&self) -> String {
        let mut rest = self.written.chars().peekable();
        unescape_until(&mut rest, |_| false, UnknownEscapes::Keep, self.line).unwrap_or_else(|_| self.value.clone())
    }
}

/// What becomes of the backslash in an escape that the format does not define.
#[derive(Clone, Copy, PartialEq, Eq)]
enum UnknownEscapes {
    Drop,
    Keep,
}

/// Why a file is refused.
#[derive(Debug, Clone, Copy, Error, PartialEq, Eq)]
pub enum PropertiesError {
    #[error(transparent)]
    NotText(#[from] NotText),
    #[error("line {line}: \\u must be followed by the four hexadecimal digits of a character; a backslash itself is written \\\\")]
    BadUnicodeEscape { line: usize },
}

/// All properties in the order of the file; a key that stands twice is returned twice.
///
/// The file is UTF-8, or UTF-16 with a byte order mark. Its comments may have any bytes.
pub fn parse(bytes: &[u8]) -> Result<Vec<Property>, PropertiesError> {
    parse_text(&decode_unchecked(bytes))
}

/// Like [`parse`], for a file that Kafka has run with: without a byte order mark it is Latin-1.
pub fn parse_as_kafka(bytes: &[u8]) -> Result<Vec<Property>, PropertiesError> {
    match Encoding::for_bom(bytes) {
        Some(_) => parse(bytes),
        None => parse_text(&encoding_rs::mem::decode_latin1(bytes)),
    }
}

/// How [`format_line`] writes a property.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Style {
    /// `key=value` in ASCII, which Java reads the same way.
    Ascii,
    /// `key = value` in UTF-8.
    Readable,
}

/// The line, with its line feed, that [`parse`] reads as this key and value.
pub fn format_line(key: &str, value: &str, style: Style) -> String {
    let separator = if style == Style::Ascii { "=" } else { " = " };
    format!("{}{separator}{}\n", escape(key, " =:#!", style), escape(value, "", style))
}

fn escape(text: &str, special: &str, style: Style) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        let is_visible = !character.is_control() && character != '\u{feff}';
        match character {
            '\t' | '\n' | '\r' | '\\' => escaped.extend(character.escape_default()),
            ' ' if escaped.is_empty() => escaped.push_str("\\ "),
            _ if special.contains(character) => escaped.extend(['\\', character]),
            _ if is_visible && (character.is_ascii() || style == Style::Readable) => escaped.push(character),
            _ => escaped.extend(character.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}"))),
        }
    }
    escaped
}

fn parse_text(text: &str) -> Result<Vec<Property>, PropertiesError> {
    let mut properties = Vec::new();
    let mut natural_lines = text.lines().flat_map(|line| line.split('\r')).enumerate();
    while let Some((index, first)) = natural_lines.next() {
        // A byte order mark is also where one file was joined to another.
        let first = first.trim_start_matches('\u{feff}').trim_start_matches(is_blank);
        if first.starts_with(['#', '!']) {
            continue;
        }
        NotText::check(first, index + 1)?;
        let mut logical = first.to_string();
        while ends_in_continuation(&logical) {
            logical.pop();
            let Some((index, next)) = natural_lines.next() else { break };
            NotText::check(next, index + 1)?;
            logical.push_str(next.trim_start_matches(is_blank));
        }
        if !logical.is_empty() {
            properties.push(property(&logical, index + 1)?);
        }
    }
    Ok(properties)
}

fn is_blank(character: char) -> bool {
    matches!(character, ' ' | '\t' | '\x0c')
}

fn ends_in_continuation(line: &str) -> bool {
    line.bytes().rev().take_while(|&byte| byte == b'\\').count() % 2 == 1
}

fn property(logical: &str, line: usize) -> Result<Property, PropertiesError> {
    let mut rest = logical.chars().peekable();
    let ends_key = |character| is_blank(character) || matches!(character, '=' | ':');
    let key = unescape_until(&mut rest, ends_key, UnknownEscapes::Drop, line)?;
    while rest.next_if(|&character| is_blank(character)).is_some() {}
    rest.next_if(|&character| matches!(character, '=' | ':'));
    while rest.next_if(|&character| is_blank(character)).is_some() {}
    let written = rest.clone().collect();
    let value = unescape_until(&mut rest, |_| false, UnknownEscapes::Drop, line)?;
    Ok(Property { key, value, written, line })
}

fn unescape_until(
    rest: &mut Peekable<Chars<'_>>,
    is_end: impl Fn(char) -> bool,
    unknown: UnknownEscapes,
    line: usize,
) -> Result<String, PropertiesError> {
    let mut text = String::new();
    while let Some(character) = rest.next_if(|&character| !is_end(character)) {
        if character != '\\' {
            text.push(character);
            continue;
        }
        match rest.next() {
            Some('t') => text.push('\t'),
            Some('n') => text.push('\n'),
            Some('r') => text.push('\r'),
            Some('f') => text.push('\x0c'),
            Some('u') => text.push(unicode_escape(rest).ok_or(PropertiesError::BadUnicodeEscape { line })?),
            // Java writes these with a backslash.
            Some(special @ ('\\' | ' ' | '=' | ':' | '#' | '!')) => text.push(special),
            Some(other) if unknown == UnknownEscapes::Keep => text.extend(['\\', other]),
            Some(other) => text.push(other),
            None => {}
        }
    }
    Ok(text)
}

/// The character after `\u`: four digits, or a surrogate pair of two escapes.
fn unicode_escape(rest: &mut Peekable<Chars<'_>>) -> Option<char> {
    let first = utf16_unit(rest)?;
    if let Some(character) = char::from_u32(u32::from(first)) {
        return Some(character);
    }
    if rest.next()? != '\\' || rest.next()? != 'u' {
        return None;
    }
    let second = utf16_unit(rest)?;
    char::decode_utf16([first, second]).next()?.ok()
}

fn utf16_unit(rest: &mut Peekable<Chars<'_>>) -> Option<u16> {
    let mut unit = 0u32;
    for _ in 0..4 {
        unit = unit << 4 | rest.next()?.to_digit(16)?;
    }
    u16::try_from(unit).ok()
}

#[cfg(test)]
mod tests;
