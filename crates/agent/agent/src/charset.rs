//! Character encodings. Events hold UTF-8, or whatever came in its place.

use std::borrow::Cow;
use std::collections::BTreeMap;

use bytes::Bytes;
use encoding_rs::{DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE};

use crate::event::Event;
use crate::marks::ENCODING_ERROR;
use crate::settings::Settings;

pub(crate) mod java_default;
mod java_names;

const INPUT_CHARSET: &str = "inputCharset";

/// The encoding with this name in Java, or this label on the web.
pub(crate) fn encoding_named(name: &str) -> Option<&'static Encoding> {
    Encoding::for_label_no_replacement(name.as_bytes()).or_else(|| java_names::find(name))
}

/// What becomes of bytes that are invalid in an encoding. All but the first are the values of Flume's `decodeErrorPolicy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum OnInvalid {
    #[default]
    Keep,
    Replace,
    Ignore,
    Fail,
}

impl OnInvalid {
    pub(crate) fn read(settings: &mut Settings, key: &str) -> OnInvalid {
        match settings.one_of(key, "", &["FAIL", "REPLACE", "IGNORE"]) {
            "FAIL" => OnInvalid::Fail,
            "REPLACE" => OnInvalid::Replace,
            "IGNORE" => OnInvalid::Ignore,
            _ => OnInvalid::Keep,
        }
    }

    /// Notes in an event what has become of its invalid bytes.
    pub(crate) fn mark(self, headers: &mut BTreeMap<String, String>) {
        let outcome = match self {
            OnInvalid::Keep | OnInvalid::Fail => "kept",
            OnInvalid::Replace => "replaced",
            OnInvalid::Ignore => "dropped",
        };
        headers.insert(ENCODING_ERROR.to_owned(), outcome.to_owned());
    }
}

/// The text in UTF-8, and whether all of it was valid. Text that is invalid in `encoding`, but already is UTF-8, is kept as a whole.
pub(crate) fn decode(encoding: &'static Encoding, bytes: Bytes, on_invalid: OnInvalid) -> (Bytes, bool) {
    match encoding.decode_without_bom_handling_and_without_replacement(&bytes) {
        Some(Cow::Borrowed(_)) => return (bytes, true),
        Some(Cow::Owned(text)) => return (text.into(), true),
        None if on_invalid == OnInvalid::Keep && encoding.is_ascii_compatible() && str::from_utf8(&bytes).is_ok() => return (bytes, false),
        None => {}
    }
    let mut decoder = encoding.new_decoder_without_bom_handling();
    let (mut text, mut buffer, mut at) = (Vec::with_capacity(bytes.len()), [0; 1024], 0);
    loop {
        let (result, read, written) = decoder.decode_to_utf8_without_replacement(&bytes[at..], &mut buffer, true);
        text.extend_from_slice(&buffer[..written]);
        at += read;
        match (result, on_invalid) {
            (DecoderResult::InputEmpty, _) => return (text.into(), false),
            (DecoderResult::OutputFull, _) | (_, OnInvalid::Ignore) => {}
            (_, OnInvalid::Replace) => text.extend_from_slice("\u{fffd}".as_bytes()),
            (DecoderResult::Malformed(length, after), _) => {
                let end = at - usize::from(after);
                text.extend_from_slice(&bytes[end - usize::from(length)..end]);
            }
        }
    }
}

/// For a header, which must be text: a byte that is not UTF-8 is written as `\xNN`.
pub(crate) fn escape_invalid(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    text
}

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

    /// Of a source. Each of Flume's has a key of its own for this, and all also take `inputCharset`.
    pub(crate) fn of_source(settings: &mut Settings, key: &str) -> Charset {
        let key = if settings.optional(INPUT_CHARSET).is_some() {
            if key != INPUT_CHARSET && settings.optional(key).is_some() {
                settings.warn(key, format!("{INPUT_CHARSET} overrides it"));
            }
            INPUT_CHARSET
        } else {
            key
        };
        java_default::of_source(settings, key, Charset::named).unwrap_or_else(|| Charset::read(settings, key))
    }

    pub(crate) fn named(name: &str) -> Option<Charset> {
        let found = encoding_named(name)?;
        (found != UTF_16LE && found != UTF_16BE).then_some(Charset(found))
    }

    pub(crate) fn encode(self, text: &str) -> Cow<'_, [u8]> {
        self.0.encode(text).0
    }

    /// The text in UTF-8, and whether it was valid. Invalid bytes are kept. What is said to be UTF-8 is not checked.
    pub(crate) fn read_text(self, bytes: Bytes) -> (Bytes, bool) {
        if self == Charset::UTF_8 {
            return (bytes, true);
        }
        decode(self.0, bytes, OnInvalid::Keep)
    }

    /// A line as an event.
    pub(crate) fn event(self, line: Bytes) -> Event {
        let (body, is_valid) = self.read_text(line);
        let mut event = Event::new(body);
        if !is_valid {
            OnInvalid::Keep.mark(&mut event.headers);
        }
        event
    }
}

/// The encoding of a file. Unlike a stream, a file may be in UTF-16.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FileCharset {
    /// A line ends with the same byte as in UTF-8.
    Narrow(Charset),
    Utf16(ByteOrder),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ByteOrder {
    Big,
    Little,
}

impl FileCharset {
    pub(crate) const UTF_8: FileCharset = FileCharset::Narrow(Charset::UTF_8);

    pub(crate) fn read(settings: &mut Settings) -> FileCharset {
        let default = java_default::of_source(settings, INPUT_CHARSET, FileCharset::named);
        let allowed = "an encoding such as UTF-8, UTF-16, ISO-8859-1, GBK or windows-1251";
        settings.parsed(INPUT_CHARSET, default.unwrap_or(FileCharset::UTF_8), allowed, FileCharset::named)
    }

    /// The encoding of a file that starts with these bytes, and the length of its byte order mark. A mark outweighs the configuration.
    pub(crate) fn of_file(self, start: &[u8]) -> (FileCharset, u64) {
        match start {
            [0xef, 0xbb, 0xbf, ..] => (FileCharset::UTF_8, 3),
            [0xfe, 0xff, ..] => (FileCharset::Utf16(ByteOrder::Big), 2),
            [0xff, 0xfe, ..] => (FileCharset::Utf16(ByteOrder::Little), 2),
            _ => (self, 0),
        }
    }

    pub(crate) fn encoding(self) -> &'static Encoding {
        match self {
            FileCharset::Narrow(charset) => charset.0,
            FileCharset::Utf16(ByteOrder::Big) => UTF_16BE,
            FileCharset::Utf16(ByteOrder::Little) => UTF_16LE,
        }
    }

    /// Knows Java's names for UTF-16. Without a byte order it is big-endian, as in Java.
    pub(crate) fn named(name: &str) -> Option<FileCharset> {
        Some(match name.to_ascii_lowercase().replace(['-', '_'], "").as_str() {
            "utf16" | "unicode" | "utf16be" | "xutf16be" | "iso10646ucs2" | "unicodebig" | "unicodebigunmarked" => {
                FileCharset::Utf16(ByteOrder::Big)
            }
            "utf16le" | "xutf16le" | "xutf16lebom" | "unicodelittle" | "unicodelittleunmarked" => FileCharset::Utf16(ByteOrder::Little),
            _ => FileCharset::Narrow(Charset::named(name)?),
        })
    }
}

impl ByteOrder {
    pub(crate) fn unit(self, bytes: &[u8]) -> u16 {
        match self {
            ByteOrder::Big => u16::from_be_bytes([bytes[0], bytes[1]]),
            ByteOrder::Little => u16::from_le_bytes([bytes[0], bytes[1]]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_of_others_become_utf_8() {
        let read = |name: &str, bytes: &'static [u8]| Charset::named(name).unwrap().read_text(Bytes::from_static(bytes)).0;
        assert_eq!(read("ISO-8859-1", b"M\xfcnchen"), "München");
        assert_eq!(read("GBK", b"\xc8\xd5\xd6\xbe"), "日志");
        assert_eq!(read("utf8", b"a\xff"), &b"a\xff"[..]);
        assert_eq!(Charset::named("UTF-16"), None);
        assert_eq!(Charset::named("klingon"), None);
    }

    #[test]
    fn invalid_bytes_are_retained_and_marked() {
        let korean = Charset::named("MS949").unwrap();
        assert_eq!(korean.event(Bytes::from_static(b"\xbc\xad\xbf\xef")), Event::new("서울"));
        for (line, body) in [
            (&b"\xbc\xad\xff \xbf"[..], ["서".as_bytes(), b"\xff \xbf"].concat()),
            ("결제 승인".as_bytes(), "결제 승인".into()),
        ] {
            let event = korean.event(Bytes::from_static(line));
            assert_eq!((&event.body[..], &*event.headers[ENCODING_ERROR]), (&body[..], "kept"));
        }
        assert_eq!(escape_invalid(b"\xc3\xa9 \xe9"), r"é \xe9");
    }

    #[test]
    fn javas_names_are_known() {
        for (names, bytes, text) in [
            ("MS949 x-windows-949 EUC_KR ms_949", &b"\xbc\xad\xbf\xef"[..], "서울"),
            ("MS936 CP936 x-mswin-936 EUC_CN", b"\xc8\xd5\xd6\xbe", "日志"),
            ("MS950 x-windows-950 Big5_HKSCS", b"\xa4\xa4", "中"),
            ("MS932 windows-932 SJIS", b"\x93\xfa", "日"),
            ("EUC_JP eucjis", b"\xc6\xfc", "日"),
            ("ISO2022JP ISO-2022-JP", b"\x1b$BF|\x1b(B", "日"),
            ("MS874 TIS620", b"\xa1", "ก"),
            ("ISO8859_1 8859_1 Cp1252", b"\xfc", "ü"),
            ("ISO8859_15_FDIS ISO8859_15 Latin-9", b"\xa4", "€"),
            ("ISO8859_2 8859_2", b"\xb3", "ł"),
            ("KOI8_U KOI8_R", b"\xc4", "д"),
            ("MacRoman x-MacRoman", b"\x9f", "ü"),
        ] {
            for name in names.split(' ') {
                assert_eq!(
                    Charset::named(name).expect(name).read_text(Bytes::from_static(bytes)).0,
                    text,
                    "{name}"
                );
            }
        }
        for without_decoder in ["ISO-2022-KR", "Cp037", "UTF-32"] {
            assert_eq!(Charset::named(without_decoder), None);
        }
    }
}
