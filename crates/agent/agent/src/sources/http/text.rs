//! Converts the body of a request to UTF-8.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8};

use crate::charset::{self, FileCharset, OnInvalid};

/// The encoding is that of the byte order mark, else the charset of `content_type`, else UTF-8. Invalid bytes stay as they are.
pub(super) fn to_utf_8<'a>(body: &'a [u8], content_type: &str) -> Cow<'a, [u8]> {
    let name = charset_name(content_type).unwrap_or("UTF-8").to_ascii_uppercase();
    let (encoding, mark) = match (body, name.as_str()) {
        ([0xff, 0xfe, 0, 0, rest @ ..], _) | (rest, "UTF-32LE") => return from_utf_32(rest, u32::from_le_bytes).into(),
        ([0, 0, 0xfe, 0xff, rest @ ..], _) | (rest, "UTF-32" | "UTF-32BE") => return from_utf_32(rest, u32::from_be_bytes).into(),
        _ => Encoding::for_bom(body).unwrap_or_else(|| (declared(&name), 0)),
    };
    let body = &body[mark..];
    if encoding == UTF_8 {
        return body.into();
    }
    Vec::from(charset::decode(encoding, body.to_vec().into(), OnInvalid::Keep).0).into()
}

fn charset_name(content_type: &str) -> Option<&str> {
    let mut parameters = content_type.split(';').filter_map(|parameter| parameter.split_once('='));
    let (_, name) = parameters.find(|(name, _)| name.trim().eq_ignore_ascii_case("charset"))?;
    Some(name.trim().trim_matches('"'))
}

fn declared(name: &str) -> &'static Encoding {
    FileCharset::named(name).map_or(UTF_8, FileCharset::encoding)
}

fn from_utf_32(body: &[u8], unit: fn([u8; 4]) -> u32) -> Vec<u8> {
    let mut text = Vec::with_capacity(body.len());
    for bytes in body.as_chunks().0 {
        match char::from_u32(unit(*bytes)) {
            Some(letter) => text.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes()),
            None => text.extend_from_slice(bytes),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "[\"日志\"]";

    fn encoded(text: &str) -> [(&'static str, Vec<u8>); 7] {
        let utf_32 = |bytes: fn(u32) -> [u8; 4]| Vec::from_iter(text.chars().flat_map(|letter| bytes(letter as u32)));
        let utf_16 = |bytes: fn(u16) -> [u8; 2]| Vec::from_iter(text.encode_utf16().flat_map(bytes));
        [
            ("utf-32le", utf_32(u32::to_le_bytes)),
            ("UTF-32BE", utf_32(u32::to_be_bytes)),
            ("UTF-32", utf_32(u32::to_be_bytes)),
            ("utf-16le", utf_16(u16::to_le_bytes)),
            ("UTF-16BE", utf_16(u16::to_be_bytes)),
            ("UTF-16", utf_16(u16::to_be_bytes)),
            ("UTF-8", text.as_bytes().to_vec()),
        ]
    }

    #[test]
    fn a_byte_order_mark_takes_precedence_over_the_declared_charset() {
        for (name, body) in encoded(&format!("\u{feff}{TEXT}")) {
            assert_eq!(to_utf_8(&body, "text/plain; charset=ISO-8859-1"), TEXT.as_bytes(), "{name}");
        }
    }

    #[test]
    fn a_body_without_a_mark_is_in_the_declared_charset_or_stays_as_it_is() {
        for (name, body) in encoded(TEXT) {
            assert_eq!(to_utf_8(&body, &format!("text/plain; charset={name}")), TEXT.as_bytes(), "{name}");
            assert_eq!(to_utf_8(&body, "application/json"), body, "{name}");
        }
        assert_eq!(to_utf_8(b"[\xe9]", "text/plain; Charset=\"latin1\""), "[é]".as_bytes());
        assert_eq!(to_utf_8(b"[\xff]", "text/plain; charset=EUC-KR"), &b"[\xff]"[..]);
        // These bytes are also valid UTF-8.
        assert_eq!(to_utf_8(b"[\xc3\xa2]", "text/plain; charset=EUC-KR"), "[창]".as_bytes());
        assert_eq!(to_utf_8(b"[\xe9]", "application/json"), &b"[\xe9]"[..]);
    }
}
