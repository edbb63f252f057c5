//! Splits a command line that is being typed into words, as a shell will.

use std::mem::take;

/// The word at the cursor, without its quotes.
#[derive(Debug, Default)]
pub(super) struct Current {
    pub(super) text: String,
    /// The quote that is still open.
    quote: Option<char>,
    /// Where in `text` that quote began.
    quote_start: usize,
    /// Behind the last `=` or `:` outside of quotes, at which bash begins a new word.
    break_end: usize,
}

/// The words that are complete, and the last one. An exported variable counts if it is a whole word, as in `--bootstrap-server $B`.
pub(super) fn split(line: &str) -> (Vec<String>, Current) {
    let (mut words, mut current) = (Vec::new(), Current::default());
    let mut rest = line.chars().peekable();
    while let Some(c) = rest.next() {
        match (c, current.quote) {
            ('\\', None) => current.text.extend(rest.next()),
            ('\\', Some('"')) => current.text.push(rest.next_if(|next| "$`\"\\".contains(*next)).unwrap_or(c)),
            ('"' | '\'', None) => (current.quote, current.quote_start) = (Some(c), current.text.len()),
            (_, Some(quote)) if c == quote => current.quote = None,
            (' ' | '\t' | '\n', None) => words.extend(Some(take(&mut current).text).filter(|word| !word.is_empty())),
            ('=' | ':', None) => {
                current.text.push(c);
                current.break_end = current.text.len();
            }
            _ => current.text.push(c),
        }
    }
    let expanded = |word: String| {
        let value = word
            .strip_prefix('$')
            .and_then(|name| std::env::var(name.trim_matches(['{', '}'])).ok());
        value.unwrap_or(word)
    };
    (words.into_iter().map(expanded).collect(), current)
}

impl Current {
    /// What bash must insert to make `word` of this one. It replaces only the end of a word, and quotes nothing itself.
    pub(super) fn for_bash(&self, word: &str) -> String {
        let start = if self.quote.is_some() { self.quote_start } else { self.break_end };
        let quoted = |c: char| match (c, self.quote) {
            ('\'', Some('\'')) => "'\\''".to_owned(),
            ('!', Some('"')) => "\"\\!\"".to_owned(),
            ('$' | '`' | '"' | '\\', Some('"')) => format!("\\{c}"),
            (_, None) if c.is_ascii() && !c.is_ascii_alphanumeric() && !"-_.,/".contains(c) => format!("\\{c}"),
            _ => c.to_string(),
        };
        word[start..].chars().map(quoted).collect()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn quotes_are_removed_and_bash_gets_the_end_of_the_word() {
        let (words, current) = split(r#"dohle  'a b' "c\"\d" e\ f --group=x:y"#);
        assert_eq!(words, ["dohle", "a b", r#"c"\d"#, "e f"]);
        assert_eq!(current.for_bash("--group=x:y $(z)"), r"y\ \$\(z\)");
    }

    proptest! {
        #[test]
        fn an_inserted_name_is_read_back(name in "[ -~주문]{1,12}", quote in "['\"]?") {
            let inserted = split(&quote).1.for_bash(&name);
            let (words, current) = split(&format!("{quote}{inserted}{quote}"));
            prop_assert_eq!((words.len(), current.text), (0, name));
        }
    }
}
