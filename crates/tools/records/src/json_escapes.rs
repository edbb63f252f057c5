//! Resolves the escapes of JSON strings (RFC 8259, section 7), so that a search finds `é` where a producer has written `\u00e9`.

/// `None`: there is no backslash. What is not a valid escape stays as it is, so the bytes need not be JSON.
pub(crate) fn unescaped(bytes: &[u8]) -> Option<Vec<u8>> {
    memchr::memchr(b'\\', bytes)?;
    let (mut plain, mut rest) = (Vec::with_capacity(bytes.len()), bytes);
    while let Some(at) = memchr::memchr(b'\\', rest) {
        plain.extend_from_slice(&rest[..at]);
        let (character, length) = escape(&rest[at..]).unwrap_or(('\\', 1));
        plain.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
        rest = &rest[at + length..];
    }
    plain.extend_from_slice(rest);
    Some(plain)
}

/// The character of the escape at the start of `bytes`, and the length of that escape.
fn escape(bytes: &[u8]) -> Option<(char, usize)> {
    let character = match *bytes.get(1)? {
        byte @ (b'"' | b'\\' | b'/') => char::from(byte),
        b'b' => '\u{8}',
        b'f' => '\u{c}',
        b'n' => '\n',
        b'r' => '\r',
        b't' => '\t',
        _ => {
            let units = bytes.as_chunks::<6>().0.iter().take(2).map_while(|escape| code_unit(escape));
            let character = char::decode_utf16(units).next()?.ok()?;
            return Some((character, 6 * character.len_utf16()));
        }
    };
    Some((character, 2))
}

fn code_unit(escape: &[u8]) -> Option<u16> {
    let mut digits = escape.strip_prefix(b"\\u")?.iter();
    digits.try_fold(0, |unit: u16, digit| Some((unit << 4) | char::from(*digit).to_digit(16)? as u16))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn what_is_no_escape_stays() {
        assert_eq!(unescaped(b"plain"), None);
        assert_eq!(unescaped(br"a\/b \\u0041").unwrap(), br"a/b \u0041");
        for broken in [r"\", r"\u12", r"\u+123", r"\ud83d x", r"C:\data"] {
            assert_eq!(unescaped(broken.as_bytes()).unwrap(), broken.as_bytes());
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]
        #[test]
        fn both_spellings_of_a_string_come_to_its_text(text in "(?s).{0,20}\n") {
            let ascii: String = text.encode_utf16().map(|unit| format!("\\u{unit:04X}")).collect();
            prop_assert_eq!(unescaped(ascii.as_bytes()).unwrap(), text.as_bytes());
            let quoted = format!("\"{text}\"");
            prop_assert_eq!(unescaped(&serde_json::to_vec(&text).unwrap()).unwrap(), quoted.as_bytes());
        }
    }
}
