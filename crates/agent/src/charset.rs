//! Character encodings. Events hold UTF-8, or whatever came in its place.

use std::borrow::Cow;

use bytes::Bytes;
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};

use crate::settings::Settings;

/// How others write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Charset(&'static Encoding);

impl Charset {
    pub(crate) const UTF_8: Charset = Charset(UTF_8);

    /// The encoding that a key names; lines must end with the same byte in it as in UTF-8.
    pub(crate) fn read(settings: &mut Settings, key: &str) -> Charset {
        settings.parsed(
            key,
            Charset::UTF_8,
            "an encoding such as UTF-8, ISO-8859-1, GBK or windows-1251",
            Charset::named,
        )
    }

    pub(crate) fn named(name: &str) -> Option<Charset> {
        let name = if name.eq_ignore_ascii_case("UTF8") { "UTF-8" } else { name };
        let found = Encoding::for_label(name.as_bytes())?;
        (found != UTF_16LE && found != UTF_16BE).then_some(Charset(found))
    }

    /// The text in this encoding.
    pub(crate) fn encode(self, text: &str) -> Cow<'_, [u8]> {
        self.0.encode(text).0
    }

    /// The text in UTF-8. What is said to be UTF-8 stays as it is, though some of it may not be.
    pub(crate) fn read_text(self, bytes: Bytes) -> Bytes {
        if self == Charset::UTF_8 || bytes.is_ascii() {
            return bytes;
        }
        let (text, _) = self.0.decode_without_bom_handling(&bytes);
        Bytes::from(text.into_owned())
    }
}

/// The encoding of a file. Unlike a stream, a file may be in UTF-16.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FileCharset {
    /// A line ends with the same byte as in UTF-8.
    Narrow(Charset),
    /// With the byte order, if the name of the encoding gives one.
    Utf16(Option<ByteOrder>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ByteOrder {
    Big,
    Little,
}

impl FileCharset {
    pub(crate) const UTF_8: FileCharset = FileCharset::Narrow(Charset::UTF_8);

    pub(crate) fn read(settings: &mut Settings, key: &str) -> FileCharset {
        let allowed = "an encoding such as UTF-8, UTF-16, ISO-8859-1, GBK or windows-1251";
        settings.parsed(key, FileCharset::UTF_8, allowed, FileCharset::named)
    }

    /// Knows Java's names for UTF-16.
    pub(crate) fn named(name: &str) -> Option<FileCharset> {
        Some(match name.to_ascii_lowercase().replace(['-', '_'], "").as_str() {
            "utf16" | "unicode" => FileCharset::Utf16(None),
            "utf16be" | "xutf16be" | "unicodebig" | "unicodebigunmarked" => FileCharset::Utf16(Some(ByteOrder::Big)),
            "utf16le" | "xutf16le" | "xutf16lebom" | "unicodelittle" | "unicodelittleunmarked" => {
                FileCharset::Utf16(Some(ByteOrder::Little))
            }
            _ => FileCharset::Narrow(Charset::named(name)?),
        })
    }
}

impl ByteOrder {
    /// Of a file that starts with these bytes. A byte order mark decides, then the `configured` order, then the first line feed.
    /// The default is Java's.
    pub(crate) fn detect(start: &[u8], configured: Option<ByteOrder>) -> ByteOrder {
        let mut units = start.chunks_exact(2);
        let of_line_feed = || {
            units.find_map(|unit| match unit {
                [0, b'\n'] => Some(ByteOrder::Big),
                [b'\n', 0] => Some(ByteOrder::Little),
                _ => None,
            })
        };
        match start {
            [0xfe, 0xff, ..] => ByteOrder::Big,
            [0xff, 0xfe, ..] => ByteOrder::Little,
            _ => configured.or_else(of_line_feed).unwrap_or(ByteOrder::Big),
        }
    }

    /// The code unit at the start of `bytes`.
    pub(crate) fn unit(self, bytes: &[u8]) -> u16 {
        match self {
            ByteOrder::Big => u16::from_be_bytes([bytes[0], bytes[1]]),
            ByteOrder::Little => u16::from_le_bytes([bytes[0], bytes[1]]),
        }
    }

    /// The text in UTF-8, with U+FFFD for what is malformed.
    pub(crate) fn decode(self, bytes: &[u8]) -> Bytes {
        let encoding = if self == ByteOrder::Big { UTF_16BE } else { UTF_16LE };
        Bytes::from(encoding.decode_without_bom_handling(bytes).0.into_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_of_others_become_utf_8() {
        let read = |name: &str, bytes: &'static [u8]| Charset::named(name).unwrap().read_text(Bytes::from_static(bytes));
        assert_eq!(read("ISO-8859-1", b"M\xfcnchen"), "München");
        assert_eq!(read("GBK", b"\xc8\xd5\xd6\xbe"), "日志");
        assert_eq!(read("utf8", b"a\xff"), &b"a\xff"[..]);
        assert_eq!(Charset::named("UTF-16"), None);
        assert_eq!(Charset::named("klingon"), None);
    }
}
