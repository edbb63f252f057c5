//! A regular expression from a component's settings, in Java's syntax, that logs when it exceeds its backtracking limit.

use std::sync::Arc;

use dohle_regex::{LimitExceeded, Limits, SyntaxError};

use crate::counters::Count;
use crate::settings::Settings;

#[derive(Debug, Clone)]
pub(crate) struct Pattern {
    pub(crate) regex: dohle_regex::Pattern,
    /// How often the limit was exceeded.
    failures: Arc<Count>,
}

impl Pattern {
    /// Matches anywhere in a text.
    pub(crate) fn anywhere(source: &str) -> Result<Pattern, SyntaxError> {
        dohle_regex::Pattern::new(source).map(Pattern::new)
    }

    /// Matches whole texts only.
    pub(crate) fn whole(source: &str) -> Result<Pattern, SyntaxError> {
        dohle_regex::Pattern::whole(source, Limits::DEFAULT).map(Pattern::new)
    }

    /// Matches whole names of files, topics or headers.
    pub(crate) fn name(source: &str) -> Result<Pattern, SyntaxError> {
        dohle_regex::Pattern::whole(source, Limits::NAMES).map(Pattern::new)
    }

    /// Like [`Pattern::name`], but `app*.log` means what it does in a shell. As an expression, it would only repeat the `p`.
    pub(crate) fn file_name(source: &str) -> Result<Pattern, SyntaxError> {
        if source.replace(r"\.", ".").contains(['\\', '(', '[', '{', '|', '+', '?']) {
            return Pattern::name(source);
        }
        let mut expression = String::new();
        for letter in source.chars() {
            if letter == '*' && (!expression.ends_with('.') || expression.ends_with(r"\.")) {
                expression.push('.');
            }
            expression.push(letter);
        }
        Pattern::name(&expression)
    }

    fn new(regex: dohle_regex::Pattern) -> Pattern {
        let failures = Arc::default();
        Pattern { regex, failures }
    }

    /// Compiles the value of `key`, which is required unless there is a default. `None`: the problem has been noted in the settings.
    pub(crate) fn read(
        settings: &mut Settings,
        key: &str,
        default: Option<&str>,
        compile: impl FnOnce(&str) -> Result<Pattern, SyntaxError>,
    ) -> Option<Pattern> {
        let source = match default {
            Some(default) => settings.pattern(key).unwrap_or_else(|| default.to_owned()),
            None if settings.text(key).is_empty() => return None,
            None => settings.pattern(key)?,
        };
        if source.split([' ', '\t']).skip(1).any(|word| word == "#") && !source.contains("(?x") {
            settings.refuse(key, "a comment needs a line of its own; to match a # between spaces, write [#]");
        }
        let refuse = |error: &SyntaxError| settings.refuse(key, format!("invalid regular expression: {error}"));
        compile(&source).inspect_err(refuse).ok()
    }

    /// Fails if one of the first `count` groups may capture something else than in Java.
    pub(crate) fn with_groups(self, count: usize) -> Result<Pattern, SyntaxError> {
        (1..=count.min(self.regex.group_count())).try_for_each(|group| self.regex.check_group(group))?;
        Ok(self)
    }

    /// `consequence` says what the caller does if the limit is exceeded.
    pub(crate) fn is_match(&self, text: &str, consequence: &str) -> Result<bool, LimitExceeded> {
        self.regex.is_match(text).inspect_err(|_| self.log_failure(consequence))
    }

    /// Logs the 1st, 2nd, 4th, 8th failure and so on.
    pub(crate) fn log_failure(&self, consequence: &str) {
        if let Some(count) = self.failures.add_and_log(1) {
            let source = self.regex.as_str();
            tracing::error!("the regular expression {source} exceeded its backtracking limit ({count} times so far): {consequence}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_name_may_be_a_glob() {
        for (source, name, is_match) in [
            ("app*.log", "app-1.log", true),
            ("*.log", "a.log", true),
            (r"app\.*", "app.log", true),
            (".*log", "a.log", true),
            (r"app\d*\.log", "app1x.log", false),
            ("app(-1)*.log", "app-2.log", false),
        ] {
            assert_eq!(Pattern::file_name(source).unwrap().regex.is_match(name), Ok(is_match), "{source}");
        }
    }

    #[test]
    fn a_comment_behind_a_pattern_is_refused() {
        for (source, is_refused) in [(r"\d{16} # cards", true), (r"order #\d+", false), (r"(?x)\d+ # digits", false)] {
            let mut settings = Settings::of_pairs("a1.sources.r1", &[("regex", source)]);
            Pattern::read(&mut settings, "regex", None, Pattern::anywhere);
            assert_eq!(settings.has_errors(), is_refused, "{source}");
        }
    }
}
