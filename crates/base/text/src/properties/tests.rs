//! Files by hand, and files of any pairs in all the ways in which they are written.

use super::*;
use proptest::prelude::*;

fn pairs(file: impl AsRef<[u8]>) -> Vec<(String, String)> {
    let properties = parse(file.as_ref()).unwrap();
    properties.into_iter().map(|property| (property.key, property.value)).collect()
}

fn pair(key: &str, value: &str) -> (String, String) {
    (key.to_string(), value.to_string())
}

#[test]
fn g7_byte_order_mark_crlf_comments_and_blank_lines() {
    assert_eq!(
        pairs("\u{feff}a=1\r\n# b=2\r\n  ! c=3\r\n\r\n\t d = 4\r\n"),
        [pair("a", "1"), pair("d", "4")]
    );
    assert_eq!(pairs("a=1\rb=2\r"), [pair("a", "1"), pair("b", "2")]);
    assert_eq!(pairs("a=1\n\u{feff}b=2\n"), [pair("a", "1"), pair("b", "2")]);
}

#[test]
fn g7_a_line_without_equals_sign_is_split_as_java_splits_it() {
    assert_eq!(
        pairs("a b\nc:d\ne\nf = = g\nh=i \n=====\n"),
        [
            pair("a", "b"),
            pair("c", "d"),
            pair("e", ""),
            pair("f", "= g"),
            pair("h", "i "),
            pair("", "====")
        ]
    );
}

#[test]
fn g7_continuations_and_escapes() {
    assert_eq!(
        pairs("a=1,\\\n   2,\\\r\n3\nb=x\\\\\nc=2\n\\\n\n"),
        [pair("a", "1,2,3"), pair("b", "x\\"), pair("c", "2")]
    );
    assert_eq!(pairs("a\\ b\\==\\t\\u0041\\uD83D\\uDE00\\q"), [pair("a b=", "\tA\u{1f600}q")]);
}

#[test]
fn a_pattern_keeps_the_backslash_of_an_undefined_escape() {
    for (written, pattern) in [
        (r"\d{4}\b\.\[\p{L}\1", r"\d{4}\b\.\[\p{L}\1"),
        (r"\\d+\.\\s\\\\", r"\d+\.\s\\"),
        (r"(?\:a)(?\=b)(?\!\#)\ \t\u0041", "(?:a)(?=b)(?!#) \tA"),
    ] {
        assert_eq!(parse(format!("a={written}").as_bytes()).unwrap()[0].pattern(), pattern);
    }
}

#[test]
fn g7_the_last_of_two_stays_last() {
    assert_eq!(pairs("a=1\na=2"), [pair("a", "1"), pair("a", "2")]);
}

#[test]
fn a_comment_is_in_any_encoding_and_a_property_in_utf_8() {
    let file = b"# Gr\xf6\xdfe\na=1\n  ! \xc8\xd5\xd6\xbe\xc4\xbf\xc2\xbc \\\nb=\xc3\xb6\n";
    assert_eq!(pairs(file), [pair("a", "1"), pair("b", "ö")]);
    for (file, line) in [
        (&b"# \xf6\na=\xf6\n"[..], 2),
        (b"a=1\r\n\xbf\xc0\xb7\xf9=1\r\n", 2),
        (b"a=1,\\\r 2,\\\r #\xf6", 3),
        (b"#\0\n\0a\0=\0b\0", 2),
    ] {
        assert_eq!(parse(file), Err(NotText { line }.into()), "{file:?}");
    }
}

#[test]
fn kafkas_file_is_latin_1_unless_it_has_a_byte_order_mark() {
    let value = |file: &[u8]| parse_as_kafka(file).unwrap().remove(0).value;
    assert_eq!(value(b"a=\xf6\x80"), "ö\u{80}");
    assert_eq!(value("a=ö".as_bytes()), "Ã¶");
    assert_eq!(value("\u{feff}a=ö".as_bytes()), "ö");
}

#[test]
fn only_the_readable_style_keeps_other_letters_than_ascii() {
    let lines = [Style::Ascii, Style::Readable].map(|style| format_line("a b", " 오\\=\n", style));
    assert_eq!(lines, ["a\\ b=\\ \\uc624\\\\=\\n\n", "a\\ b = \\ 오\\\\=\\n\n"]);
}

#[test]
fn g7_what_cannot_be_read_names_its_line() {
    assert_eq!(parse(b"a=1\nb=\\u00"), Err(PropertiesError::BadUnicodeEscape { line: 2 }));
    assert_eq!(parse(b"a=C:\\users"), Err(PropertiesError::BadUnicodeEscape { line: 1 }));
    assert_eq!(parse(b"\xff\xfea\0\n\0b"), Err(NotText { line: 2 }.into()));
}

/// As `java.util.Properties.store` writes it, with any of the separators that it reads.
fn written(pairs: &[(String, String)], separator: &str, line_end: &str) -> String {
    let escaped = |text: &str| -> String {
        let escape = |character| match character {
            '\t' => "\\t".to_string(),
            '\n' => "\\n".to_string(),
            '\r' => "\\r".to_string(),
            '\x0c' => "\\f".to_string(),
            '\0' => "\\u0000".to_string(),
            ' ' | '=' | ':' | '#' | '!' | '\\' => format!("\\{character}"),
            other => other.to_string(),
        };
        text.chars().map(escape).collect()
    };
    let lines = pairs
        .iter()
        .map(|(key, value)| format!("{}{separator}{}{line_end}", escaped(key), escaped(value)));
    format!("# written{line_end}{}", lines.collect::<String>())
}

proptest! {
    #[test]
    fn every_file_is_read_as_it_was_written(
        pairs_written in prop::collection::vec(("[a-zß.=: #\u{1f600}]{1,8}", any::<String>()), 0..8),
        separator in prop::sample::select(vec!["=", ":", " = ", "\t", "  :"]),
        line_end in prop::sample::select(vec!["\n", "\r\n", "\r", "\n\n", "\\\n \n"]),
        encoding in 0..4,
    ) {
        let file = written(&pairs_written, separator, line_end);
        let bytes = match encoding {
            0 => file.into_bytes(),
            1 => format!("\u{feff}{file}").into_bytes(),
            2 => format!("\u{feff}{file}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
            _ => format!("\u{feff}{file}").encode_utf16().flat_map(u16::to_be_bytes).collect(),
        };
        prop_assert_eq!(pairs(bytes), pairs_written);
    }

    #[test]
    fn a_formatted_line_is_read_back(key in "[a =:#!\\\\é\u{feff}]{1,6}", value in "[a =:#\"\\\\\n\r\t\x0c\0é😀]{0,12}") {
        for style in [Style::Ascii, Style::Readable] {
            prop_assert_eq!(pairs(format_line(&key, &value, style)), [pair(&key, &value)]);
        }
        prop_assert!(format_line(&key, &value, Style::Ascii).is_ascii());
    }

    #[test]
    fn any_bytes_are_a_file_or_an_error(bytes: Vec<u8>) {
        let lines = bytes.iter().filter(|byte| matches!(byte, b'\n' | b'\r')).count() + 1;
        for property in parse(&bytes).unwrap_or_default() {
            prop_assert!(property.line <= lines);
        }
    }
}
