//! The keys of one component, as typed values.
//!
//! A value that is not allowed is noted, and its default is returned, so that all that is wrong is found at once. What nobody has asked for is
//! unknown, and is told with the name that was probably meant. That is an error unless it is safe to ignore the key.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Display, Write};
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use dohle_agent_config::effect::{is_critical, is_tuning};
use dohle_agent_config::{Component, Entry, Outside, Problem, Severity, names};
use dohle_client::Properties;
use dohle_text::nearest::nearest;
use dohle_text::setting;

use crate::pipeline::Pipeline;

/// See the module. Making a component out of it opens no socket and changes no file: `agent check` does so, too.
#[derive(Debug, Clone)]
pub(crate) struct Settings {
    /// Such as `a1.sources.r1`.
    path: String,
    /// What stands before every key that is asked for now, such as `interceptors.i1.`; see [`Settings::within`].
    within: String,
    /// Where the component is listed.
    line: usize,
    entries: BTreeMap<String, Entry>,
    asked: BTreeSet<String>,
    groups: BTreeSet<String>,
    problems: Vec<Problem>,
    outside: Arc<Outside>,
    pub(crate) pipeline: Pipeline,
}

impl Settings {
    pub(crate) fn new(component: Component) -> Settings {
        Settings {
            path: component.path,
            within: String::new(),
            line: component.line,
            entries: component.entries,
            asked: BTreeSet::new(),
            groups: BTreeSet::new(),
            problems: Vec::new(),
            outside: Arc::default(),
            pipeline: Pipeline::default(),
        }
    }

    /// For components that depend on the environment or the command line.
    pub(crate) fn with_outside(mut self, outside: &Outside) -> Settings {
        self.outside = Arc::new(outside.clone());
        self
    }

    pub(crate) fn outside(&self) -> &Outside {
        &self.outside
    }

    /// Each pair in a line of its own, behind one that names the component.
    #[cfg(test)]
    pub(crate) fn of_pairs(path: &str, pairs: &[(&str, &str)]) -> Settings {
        let entry = |(line, (key, value)): (usize, &(&str, &str))| ((*key).to_owned(), Entry::literal(value, line + 2));
        Settings::new(Component {
            path: path.to_owned(),
            line: 1,
            entries: pairs.iter().enumerate().map(entry).collect(),
        })
    }

    /// The name of the component, such as `r1`.
    pub(crate) fn name(&self) -> &str {
        self.path.rsplit('.').next().unwrap_or_default()
    }

    pub(crate) fn agent(&self) -> &str {
        self.path.split('.').next().unwrap_or_default()
    }

    /// The agent's name in the names of its files.
    pub(crate) fn local_name(&self) -> &str {
        match self.pipeline.installation.name.as_str() {
            "" => self.agent(),
            name => name,
        }
    }

    /// A value, without counting as a use of its key; empty if it is not set.
    pub(crate) fn value(&self, key: &str) -> &str {
        self.entries.get(key).map_or("", |entry| &entry.value)
    }

    /// All keys and values, in a text that is the same if nothing has changed.
    pub(crate) fn fingerprint(&self) -> String {
        let mut text = String::new();
        for (key, entry) in &self.entries {
            let _ = writeln!(text, "{key}={}", entry.pattern);
        }
        text
    }

    /// `None` if it is not given.
    pub(crate) fn optional(&mut self, key: &str) -> Option<String> {
        let key = format!("{}{key}", self.within);
        let value = self.entries.get(&key).map(|entry| entry.value.clone());
        self.asked.insert(key);
        value
    }

    /// Like [`Settings::optional`], for a regular expression: its backslashes may be single or doubled.
    pub(crate) fn pattern(&mut self, key: &str) -> Option<String> {
        self.optional(key)?;
        self.entries
            .get(&format!("{}{key}", self.within))
            .map(|entry| entry.pattern.clone())
    }

    /// `None` if the key is missing or its value is empty.
    pub(crate) fn non_empty(&mut self, key: &str) -> Option<String> {
        self.optional(key).filter(|value| !value.is_empty())
    }

    /// An error, and an empty text, if it is not given.
    pub(crate) fn text(&mut self, key: &str) -> String {
        let value = self.optional(key);
        value.unwrap_or_else(|| {
            self.refuse(key, "it is missing");
            String::new()
        })
    }

    pub(crate) fn text_or(&mut self, key: &str, default: &str) -> String {
        self.optional(key).unwrap_or_else(|| default.to_owned())
    }

    /// What `parse` makes of the value; `allowed` completes the sentence "it must be".
    pub(crate) fn parsed<T>(&mut self, key: &str, default: T, allowed: impl Display, parse: impl FnOnce(&str) -> Option<T>) -> T {
        let Some(value) = self.optional(key) else { return default };
        parse(&value).unwrap_or_else(|| {
            self.refuse(key, format!("it must be {allowed}"));
            default
        })
    }

    pub(crate) fn number<T>(&mut self, key: &str, default: T, range: RangeInclusive<T>) -> T
    where
        T: FromStr + PartialOrd + Display,
    {
        let allowed = format!("a number from {} to {}", range.start(), range.end());
        self.parsed(key, default, allowed, |value| setting::number(value, &range).ok())
    }

    pub(crate) fn port(&mut self, key: &str) -> u16 {
        if self.optional(key).is_none() {
            self.refuse(key, "it is missing");
        }
        self.number(key, 0, 0..=u16::MAX)
    }

    /// Of a key that counts seconds.
    pub(crate) fn seconds(&mut self, key: &str, default: u64) -> Duration {
        Duration::from_secs(self.number(key, default, 0..=u64::from(u32::MAX)))
    }

    /// Of a key that counts milliseconds.
    pub(crate) fn millis(&mut self, key: &str, default: u64) -> Duration {
        Duration::from_millis(self.number(key, default, 0..=u64::from(u32::MAX)))
    }

    pub(crate) fn flag(&mut self, key: &str, default: bool) -> bool {
        self.parsed(key, default, "true or false", setting::boolean)
    }

    /// In any case of letters. Returned as it stands in `allowed`.
    pub(crate) fn one_of(&mut self, key: &str, default: &'static str, allowed: &[&'static str]) -> &'static str {
        let texts = format!("one of {}", allowed.join(", "));
        self.parsed(key, default, texts, |value| setting::one_of(value, allowed))
    }

    /// Names between blanks or commas; none if the key is not given.
    pub(crate) fn names(&mut self, key: &str) -> Vec<String> {
        let list = self.text_or(key, "");
        names(&list).map(str::to_owned).collect()
    }

    /// All keys that begin with `prefix`, without it.
    pub(crate) fn group(&mut self, prefix: &str) -> Properties {
        let prefix = format!("{}{prefix}", self.within);
        let mut group = Properties::default();
        for (key, entry) in &self.entries {
            if let Some(rest) = key.strip_prefix(&prefix) {
                group.set(rest, &entry.value);
            }
        }
        self.groups.insert(prefix);
        group
    }

    /// Like [`Settings::group`], but the keys stay unknown unless somebody else asks for them.
    pub(crate) fn peek(&self, prefix: &str) -> Vec<(String, String)> {
        let prefix = format!("{}{prefix}", self.within);
        let below = |(key, entry): (&String, &Entry)| Some((key.strip_prefix(&prefix)?.to_owned(), entry.value.clone()));
        self.entries.iter().filter_map(below).collect()
    }

    /// Reads a part: every key that `read` asks for stands behind `prefix`.
    pub(crate) fn within<T>(&mut self, prefix: &str, read: impl FnOnce(&mut Settings) -> T) -> T {
        let before = self.within.len();
        self.within.push_str(prefix);
        let made = read(self);
        self.within.truncate(before);
        made
    }

    /// The key was called `old` in earlier versions of Flume.
    pub(crate) fn renamed(&mut self, old: &str, new: &str) {
        if self.optional(old).is_none() || self.entries.contains_key(new) {
            return;
        }
        self.warn(old, format!("the key was renamed to {new}"));
        if let Some(entry) = self.entries.get(old).cloned() {
            self.entries.insert(new.to_owned(), entry);
        }
    }

    pub(crate) fn refuse(&mut self, key: &str, reason: impl Display) {
        self.note(key, Severity::Error, &reason, Vec::new());
    }

    /// For a path, which would be taken with the comment behind it, and name no file.
    pub(crate) fn refuse_comment(&mut self, key: &str) {
        if self
            .optional(key)
            .is_some_and(|value| value.contains(" #") || value.contains("\t#"))
        {
            self.refuse(key, "a comment needs a line of its own");
        }
    }

    /// Notes what is wrong with a key, and the keys and values to write instead. `is_of_part`: they belong to the part that is being read.
    pub(crate) fn refuse_and_suggest(&mut self, key: &str, reason: impl Display, lines: &[(String, String)], is_of_part: bool) {
        let part = if is_of_part { self.within.as_str() } else { "" };
        let line = |(key, value): &(String, String)| format!("{}.{part}{key} = {}", self.path, value.replace('\\', r"\\"));
        let suggestion = lines.iter().map(line).collect();
        self.note(key, Severity::Error, &reason, suggestion);
    }

    /// Notes what works, but perhaps not as it is meant.
    pub(crate) fn warn(&mut self, key: &str, reason: impl Display) {
        self.note(key, Severity::Warning, &reason, Vec::new());
    }

    /// A warning about a key, for a check that spans several components.
    pub(crate) fn warning(&self, key: &str, reason: impl Display) -> Problem {
        self.problem(key, Severity::Warning, &reason, Vec::new())
    }

    fn note(&mut self, key: &str, severity: Severity, reason: &dyn Display, suggestion: Vec<String>) {
        let key = format!("{}{key}", self.within);
        let problem = self.problem(&key, severity, reason, suggestion);
        if !self.problems.contains(&problem) {
            self.problems.push(problem);
        }
        // Whatever is wrong with it, it is not unknown.
        self.asked.insert(key);
    }

    fn problem(&self, key: &str, severity: Severity, reason: &dyn Display, suggestion: Vec<String>) -> Problem {
        let entry = self.entries.get(key);
        Problem {
            line: entry.map_or(self.line, |entry| entry.line),
            key: format!("{}.{key}", self.path),
            value: entry.map(|entry| entry.value.clone()).filter(|value| !is_secret(key, value)),
            severity,
            reason: reason.to_string(),
            suggestion,
        }
    }

    /// Whether what was made of these settings must not run.
    pub(crate) fn has_errors(&self) -> bool {
        self.problems.iter().any(Problem::is_error)
    }

    /// All that is wrong, with the keys that nobody has asked for.
    pub(crate) fn finish(mut self) -> Vec<Problem> {
        let is_known = |key: &String| self.asked.contains(key) || self.groups.iter().any(|prefix| key.starts_with(prefix.as_str()));
        let unknown: Vec<String> = self.entries.keys().filter(|key| !is_known(key)).cloned().collect();
        let known = self.asked.clone();
        for key in unknown {
            // A part is turned off by taking it from its list.
            if let Some((list, name)) = self.unlisted_part(&key, &known) {
                self.warn(&key, format!("it is not used, because {list} does not list {name}"));
                continue;
            }
            let is_misplaced = |other: &&str| key.ends_with(&format!(".{other}")) || other.ends_with(&format!(".{key}"));
            let candidates = || known.iter().map(String::as_str);
            let meant = nearest(&key, candidates()).or_else(|| candidates().find(is_misplaced));
            let has_effect = match meant {
                Some(meant) => !self.entries.contains_key(meant) && !is_tuning(meant) && !is_default(meant, self.value(&key)),
                None => is_critical(&key),
            };
            match meant {
                Some(meant) if has_effect => self.refuse(&key, format!("unknown key; did you mean {meant}? Correct or remove it")),
                Some(meant) => self.warn(&key, format!("unknown key; did you mean {meant}?")),
                None if has_effect => self.refuse(&key, "unknown key, which is not safe to ignore; correct or remove it"),
                None => self.warn(&key, "unknown key"),
            }
        }
        self.problems
    }

    /// The list and the name, if the key is of an interceptor, serializer, file group or port that the component does not list.
    fn unlisted_part(&self, key: &str, known: &BTreeSet<String>) -> Option<(String, String)> {
        let starts = key.match_indices('.').map(|(dot, _)| key.split_at(dot));
        let mut parts = starts.filter_map(|(before, rest)| {
            let list = match before {
                "headers" => "filegroups",
                "charset.port" => "ports",
                _ if ["interceptors", "serializers", "filegroups"].contains(&before.rsplit('.').next()?) => before,
                _ => return None,
            };
            Some((list.to_owned(), rest[1..].split('.').next()?.to_owned()))
        });
        parts.find(|(list, name)| known.contains(list) && !names(self.value(list)).any(|listed| listed == name))
    }
}

/// Many published files have `hdfs.serializer=Text`, which Flume ignores too.
fn is_default(key: &str, value: &str) -> bool {
    key.ends_with("serializer") && value.eq_ignore_ascii_case("text")
}

/// Values that are not for logs.
pub(crate) fn is_secret(key: &str, value: &str) -> bool {
    let key = key.to_ascii_lowercase();
    let has_credentials = value.split_once("://").is_some_and(|(_, rest)| rest.contains('@'));
    has_credentials
        || ["password", "apikey", "secret", "token", "jaas", "credential", "user.info"]
            .iter()
            .any(|word| key.contains(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(pairs: &[(&str, &str)]) -> Settings {
        Settings::of_pairs("a1.sources.r1", pairs)
    }

    fn texts(settings: Settings) -> Vec<String> {
        settings.finish().iter().map(ToString::to_string).collect()
    }

    #[test]
    fn all_that_is_wrong_is_reported_at_once_with_line_key_and_what_is_allowed() {
        let mut settings = settings(&[
            ("port", "70000"),
            ("wait", "soon"),
            ("ordered", "perhaps"),
            ("mode", "fast"),
            ("storePassword", "hidden"),
        ]);
        assert_eq!(settings.port("port"), 0);
        assert_eq!(settings.seconds("wait", 3), Duration::from_secs(3));
        assert!(settings.flag("ordered", true));
        assert_eq!(settings.one_of("mode", "safe", &["safe", "quick"]), "safe");
        assert_eq!(settings.text("bind"), "");
        settings.refuse("storePassword", "it is too short");
        assert!(settings.has_errors());
        assert_eq!(
            texts(settings),
            [
                "line 2: a1.sources.r1.port=70000: it must be a number from 0 to 65535",
                "line 3: a1.sources.r1.wait=soon: it must be a number from 0 to 4294967295",
                "line 4: a1.sources.r1.ordered=perhaps: it must be true or false",
                "line 5: a1.sources.r1.mode=fast: it must be one of safe, quick",
                "line 1: a1.sources.r1.bind: it is missing",
                "line 6: a1.sources.r1.storePassword: it is too short",
            ]
        );
    }

    #[test]
    fn keys_that_nobody_asked_for_are_reported_with_the_name_that_was_meant() {
        let mut settings = settings(&[
            ("batchsize", "5"),
            ("kafka.producer.linger.ms", "5"),
            ("interceptors.i1.type", "host"),
        ]);
        assert_eq!(settings.number("batchSize", 100, 1..=1000), 100);
        assert_eq!(settings.group("kafka.producer.").get("linger.ms"), Some("5"));
        let kind = settings.within("interceptors.i1.", |settings| settings.text("type"));
        assert_eq!(kind, "host");
        assert!(!settings.has_errors());
        assert_eq!(
            texts(settings),
            ["line 2: a1.sources.r1.batchsize=5: unknown key; did you mean batchSize?"]
        );
    }

    #[test]
    fn an_unknown_key_is_an_error_unless_it_is_safe_to_ignore() {
        for (key, is_error) in [
            ("intercepters", true),
            ("fileType", true),
            ("interceptors.i1.replacestring", true),
            ("kafka.security.protocol", true),
            ("sslEnabled", true),
            ("transactionCapactiy", false),
            ("channel", false),
            ("hdfs.serializer", false),
            ("interceptors.i2.replaceString", false),
            ("interceptors.password.type", false),
            ("owner", false),
        ] {
            let list = if key.starts_with("interceptors.") {
                "interceptors"
            } else {
                "serializers"
            };
            let mut settings = settings(&[(key, "Text"), ("channels", "c1"), (list, "i1")]);
            let known = "channels interceptors serializers interceptors.i1.replaceString hdfs.fileType serializer transactionCapacity";
            for known in known.split(' ') {
                settings.optional(known);
            }
            assert_eq!(Vec::from_iter(settings.finish().iter().map(Problem::is_error)), [is_error], "{key}");
        }
    }
}
