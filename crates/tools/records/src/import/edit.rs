//! Tells whether the JSON of a line was edited since its export. Spacing, the order of fields and the spelling of numbers are no edits.

use std::cmp::Ordering;

use dohle_schema::json::{self, Value, compare_numbers};

/// Every number with so many digits survives a 64-bit float.
const FLOAT_DIGITS: usize = 15;

/// Fails if a long number has become its nearest float: a tool in the pipe has rounded it, and nobody meant to.
pub(super) fn is_edited(exported: &str, line: &str) -> Result<bool, String> {
    if exported == line {
        return Ok(false);
    }
    let sorted = |text: &str| {
        let mut value = json::parse(text).map_err(|error| error.to_string())?;
        value.sort_keys();
        Ok::<_, String>(value)
    };
    differs(&sorted(exported)?, &sorted(line)?)
}

/// Looks on after the first difference, for a rounded number.
fn differs(old: &Value, new: &Value) -> Result<bool, String> {
    let mut is_different = false;
    match (old, new) {
        (Value::Number(left), Value::Number(right)) => {
            is_different = compare_numbers(left, right) != Some(Ordering::Equal);
            if is_different && old.as_f64() == new.as_f64() && left.bytes().filter(u8::is_ascii_digit).count() > FLOAT_DIGITS {
                return Err(format!(
                    "the number {left} has been rounded to {right}, as jq before 1.7 and JavaScript do; use a tool that keeps long numbers"
                ));
            }
        }
        (Value::Array(old), Value::Array(new)) => {
            is_different = old.len() != new.len();
            for (old, new) in old.iter().zip(new) {
                is_different |= differs(old, new)?;
            }
        }
        (Value::Object(old), Value::Object(new)) => {
            is_different |= old.len() != new.len();
            for (name, old) in old {
                match new.binary_search_by(|(other, _)| other.encode_utf16().cmp(name.encode_utf16())) {
                    Ok(index) => is_different |= differs(old, &new[index].1)?,
                    Err(_) => is_different = true,
                }
            }
        }
        _ => is_different = old != new,
    }
    Ok(is_different)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_another_value_is_an_edit() {
        let exported = r#"{"id":9007199254740993,"total":1.50,"tags":["a"]}"#;
        let check = |line: &str| is_edited(exported, line);
        assert_eq!(check(r#"{"tags": ["\u0061"], "total": 1.5, "id": 9007199254740993}"#), Ok(false));
        for (from, to) in [
            ("1.50", "1.51"),
            (r#""a""#, r#""a","b""#),
            ("tags", "tag"),
            ("9007199254740993", "7"),
        ] {
            assert_eq!(check(&exported.replace(from, to)), Ok(true), "{to}");
        }
        let rounded = check(r#"{"a":0,"id":9007199254740992,"total":2}"#).unwrap_err();
        assert!(rounded.contains("9007199254740993 has been rounded"), "{rounded}");
    }
}
