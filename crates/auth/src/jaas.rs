//! Java's way to write down logins (`sasl.jaas.config`): `class required name="value" ...;`.

use std::collections::BTreeMap;
use std::fmt;

/// One module: the class that Java would load, and its options.
#[derive(Clone, PartialEq, Eq)]
pub struct LoginModule {
    pub class: String,
    pub options: BTreeMap<String, String>,
}

/// Options are passwords, mostly.
impl fmt::Debug for LoginModule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LoginModule").field("class", &self.class).finish_non_exhaustive()
    }
}

/// The texts name what is missing, and never repeat a value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum JaasError {
    #[error("it names no login module")]
    Empty,
    #[error("it has more than one login module")]
    Several,
    #[error("behind the class must stand required, requisite, sufficient or optional")]
    Flag,
    #[error("the option {0} has no value; write {0}=\"value\"")]
    NoValue(String),
    #[error("it does not end with a semicolon")]
    Unfinished,
    #[error("a quotation mark is missing")]
    Quotes,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Token {
    Word(String),
    Equals,
    End,
}

impl LoginModule {
    /// Reads a text with one module.
    pub fn parse(text: &str) -> Result<LoginModule, JaasError> {
        let mut tokens = tokens(text)?.into_iter();
        let module = LoginModule::read(&mut tokens)?;
        tokens.next().map_or(Ok(module), |_| Err(JaasError::Several))
    }

    /// Reads a text with any number of modules.
    pub fn parse_all(text: &str) -> Result<Vec<LoginModule>, JaasError> {
        let mut tokens = tokens(text)?.into_iter().peekable();
        std::iter::from_fn(|| tokens.peek().is_some().then(|| LoginModule::read(&mut tokens))).collect()
    }

    fn read(tokens: &mut impl Iterator<Item = Token>) -> Result<LoginModule, JaasError> {
        let Some(Token::Word(class)) = tokens.next() else {
            return Err(JaasError::Empty);
        };
        let flags = ["required", "requisite", "sufficient", "optional"];
        match tokens.next() {
            Some(Token::Word(flag)) if flags.iter().any(|known| flag.eq_ignore_ascii_case(known)) => {}
            _ => return Err(JaasError::Flag),
        }
        let mut options = BTreeMap::new();
        loop {
            let name = match tokens.next() {
                Some(Token::Word(name)) => name,
                Some(Token::End) => break,
                Some(Token::Equals) => return Err(JaasError::NoValue(String::new())),
                None => return Err(JaasError::Unfinished),
            };
            let (Some(Token::Equals), Some(Token::Word(value))) = (tokens.next(), tokens.next()) else {
                return Err(JaasError::NoValue(name));
            };
            options.insert(name, value);
        }
        Ok(LoginModule { class, options })
    }

    /// The class without its package.
    pub fn name(&self) -> &str {
        self.class.rsplit('.').next().unwrap_or_default()
    }

    pub fn option(&self, name: &str) -> Option<&str> {
        self.options.get(name).map(String::as_str)
    }
}

fn tokens(text: &str) -> Result<Vec<Token>, JaasError> {
    let mut found = Vec::new();
    let mut rest = text.trim_start();
    while let Some(first) = rest.chars().next() {
        let behind = &rest[first.len_utf8()..];
        rest = match first {
            ';' => {
                found.push(Token::End);
                behind
            }
            '=' => {
                found.push(Token::Equals);
                behind
            }
            '"' | '\'' => {
                let (word, after) = quoted(behind, first).ok_or(JaasError::Quotes)?;
                found.push(Token::Word(word));
                after
            }
            '/' if behind.starts_with('/') => behind.split_once('\n').map_or("", |(_, after)| after),
            '/' if behind.starts_with('*') => behind.split_once("*/").map_or("", |(_, after)| after),
            _ => {
                let is_end = |character: char| character.is_whitespace() || matches!(character, ';' | '=' | '"' | '\'');
                let (word, after) = rest.split_at(rest.find(is_end).unwrap_or(rest.len()));
                found.push(Token::Word(word.to_owned()));
                after
            }
        }
        .trim_start();
    }
    Ok(found)
}

/// The text up to the closing mark, with Java's escapes, and what follows.
fn quoted(text: &str, mark: char) -> Option<(String, &str)> {
    let mut word = String::new();
    let mut characters = text.char_indices();
    while let Some((at, character)) = characters.next() {
        match character {
            _ if character == mark => return Some((word, &text[at + mark.len_utf8()..])),
            '\\' => word.push(match characters.next()?.1 {
                'n' => '\n',
                't' => '\t',
                'r' => '\r',
                other => other,
            }),
            other => word.push(other),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_examples_of_kafkas_manual_are_read() {
        let text = r#"org.apache.kafka.common.security.plain.PlainLoginModule required \
            username="admin" password="admin-secret" user_admin="admin-secret"
            user_alice='a;"b\\c' // a comment
            /* another */ user_bob=bob;"#
            .replace("\\\n", "\n");
        let module = LoginModule::parse(&text).unwrap();
        assert_eq!(module.name(), "PlainLoginModule");
        assert_eq!(module.option("password"), Some("admin-secret"));
        assert_eq!(module.option("user_alice"), Some(r#"a;"b\c"#));
        assert_eq!((module.option("user_bob"), module.options.len()), (Some("bob"), 5));
        assert!(!format!("{module:?}").contains("secret"));
    }

    #[test]
    fn what_is_missing_is_named_without_repeating_secrets() {
        for (text, expected) in [
            ("", JaasError::Empty),
            ("A", JaasError::Flag),
            ("A username=b;", JaasError::Flag),
            ("A required a=\"b\"", JaasError::Unfinished),
            ("A required a;", JaasError::NoValue("a".to_owned())),
            ("A required a=;", JaasError::NoValue("a".to_owned())),
            ("A required a=\"b;", JaasError::Quotes),
            ("A required; B required;", JaasError::Several),
        ] {
            assert_eq!(LoginModule::parse(text).unwrap_err(), expected, "{text}");
        }
    }
}
