//! Copies JSON text without its excluded members. Numbers and strings keep their spelling, and so their digits.

use dohle_schema::DataError;

use super::{Search, Step, StepKind};
use crate::limits::JSON_TEXT_NESTING_MAX;

/// `None` if the text has no such member.
pub(super) fn without_excluded(search: &mut Search<'_>, text: &str) -> Result<Option<String>, DataError> {
    let mut copier = Copier {
        search,
        rest: text,
        copy: String::new(),
        has_removed: false,
    };
    match copier.value(0) {
        Some(()) if copier.rest.trim_ascii().is_empty() => Ok(copier.has_removed.then_some(copier.copy)),
        _ => Err(DataError::new("JSON text is malformed or too deep")),
    }
}

struct Copier<'a, 'b> {
    search: &'a mut Search<'b>,
    rest: &'a str,
    copy: String,
    has_removed: bool,
}

impl<'a> Copier<'a, '_> {
    fn value(&mut self, depth: usize) -> Option<()> {
        let token = self.token()?;
        self.copy.push_str(token);
        let close = match token {
            "{" => "}",
            "[" => "]",
            _ => return Some(()),
        };
        if depth == JSON_TEXT_NESTING_MAX {
            return None;
        }
        let (first, mut is_packed) = (self.copy.len(), false);
        while !self.skip(close) {
            let start = self.copy.len();
            if start > first {
                self.copy.push(',');
            }
            if token == "[" {
                self.value(depth + 1)?;
            } else if self.member(depth + 1)? || is_packed {
                self.copy.truncate(start);
                self.has_removed = true;
            } else if start == first {
                is_packed = self.is_unknown_any(&self.copy[start..]);
            }
            self.skip(",");
        }
        self.copy.push_str(close);
        Some(())
    }

    fn member(&mut self, depth: usize) -> Option<bool> {
        let token = self.token()?;
        let name: String = serde_json::from_str(token).ok()?;
        self.skip(":").then_some(())?;
        self.copy.extend([token, ":"]);
        let aliases = self.search.cut.declared_names.get(&name).map_or(&[][..], Vec::as_slice);
        let step = Step::new(name, StepKind::Respelt);
        let is_excluded = self.search.enter(Step { aliases, ..step });
        self.value(depth)?;
        self.search.path.pop();
        Some(is_excluded)
    }

    /// Whether an object with this first member is an `Any` whose bytes cannot be decoded. They may have an excluded field.
    fn is_unknown_any(&self, member: &str) -> bool {
        let url = member
            .strip_prefix(r#""@type":"#)
            .and_then(|url| serde_json::from_str::<String>(url).ok());
        let is_unknown = url
            .zip(self.search.cut.schema.as_ref())
            .is_some_and(|(url, schema)| schema.lacks_packed_type(&url));
        is_unknown && self.rest.starts_with(r#","value":"#)
    }

    fn skip(&mut self, sign: &str) -> bool {
        let rest = self.rest.trim_ascii_start().strip_prefix(sign);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    /// An opening bracket, a string, a number or a word.
    fn token(&mut self) -> Option<&'a str> {
        let text = self.rest.trim_ascii_start();
        let mut bytes = text.bytes();
        let length = match bytes.next()? {
            b'{' | b'[' => 1,
            b'"' => {
                let mut is_escaped = false;
                2 + bytes.position(|byte| {
                    let is_end = byte == b'"' && !is_escaped;
                    is_escaped = byte == b'\\' && !is_escaped;
                    is_end
                })?
            }
            _ => text
                .bytes()
                .take_while(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(byte))
                .count(),
        };
        let token;
        (token, self.rest) = text.split_at(length);
        (length > 0).then_some(token)
    }
}
