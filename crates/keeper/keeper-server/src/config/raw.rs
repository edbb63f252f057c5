//! The raw values of a configuration file, with their line numbers, errors and warnings.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::RangeInclusive;

use dohle_text::{properties, setting};

use super::MemberAddresses;
use super::keys::{self, Known};

#[derive(Debug, Clone)]
struct Value {
    /// Without spaces around it.
    text: String,
    /// File and line, or an environment variable.
    origin: String,
    /// It comes from a `-D` option.
    is_option: bool,
}

/// Faults are collected, so that all can be shown at once.
#[derive(Debug, Default)]
pub(super) struct RawConfig {
    values: BTreeMap<String, Value>,
    pub(super) faults: Vec<String>,
    pub(super) warnings: Vec<String>,
    /// Those of the warnings that suggest another key. They may explain a fault.
    pub(super) misspellings: Vec<String>,
}

impl RawConfig {
    /// Adds what stands in a file. The last of two values of a key is used. `is_allowed` is for files that may not have all keys.
    pub(super) fn add(&mut self, text: &[u8], name: &str, is_allowed: fn(&str) -> bool) {
        let found = match properties::parse(text) {
            Ok(found) => found,
            Err(error) => return self.faults.push(format!("{name}: {error}")),
        };
        for property in found {
            let (key, text) = (property.key.trim().to_owned(), property.value.trim().to_owned());
            let origin = format!("{name} line {}", property.line);
            let is_option = false;
            if key.is_empty() {
                self.warnings.push(format!("{origin} has a value but no key, and is ignored"));
            } else if !is_allowed(&key) {
                let key = key.escape_debug();
                self.faults.push(format!("{origin}: {key} does not belong in this file"));
            } else {
                self.insert(key, Value { text, origin, is_option });
            }
        }
    }

    /// Adds the key of a `-D` option. If the file has another value, that one is used unless the option `overrides` it.
    pub(super) fn add_option(&mut self, key: &str, text: &str, variable: &str, overrides: bool) {
        match self.values.get(key) {
            Some(earlier) if earlier.text == text => {}
            Some(Value { origin, .. }) if !overrides => {
                let key = key.escape_debug();
                self.warnings.push(format!("{variable}: {key} is overridden by {origin}"));
            }
            _ => {
                let (text, origin, is_option) = (text.to_owned(), variable.to_owned(), true);
                self.insert(key.to_owned(), Value { text, origin, is_option });
            }
        }
    }

    fn insert(&mut self, key: String, value: Value) {
        let (origin, shown) = (&value.origin, key.escape_debug().to_string());
        match keys::look_up(&key) {
            Known::Here => {}
            Known::Done => return,
            Known::Idle => {
                return self
                    .warnings
                    .push(format!("{origin}: {shown} is a ZooKeeper setting that keeper ignores"));
            }
            Known::Ineffective(reason) => return self.warnings.push(format!("{origin}: {shown} is ignored: {reason}")),
            Known::Missing(_) if keys::is_harmless(&key, &value.text) => return,
            Known::Missing(reason) => self.faults.push(format!("{origin}: {shown} cannot be used: {reason}")),
            // Without its peers a member would serve alone, or count another majority than they do.
            Known::No(_) if keys::resembles_member(&key) && MemberAddresses::parse(&value.text).is_ok() => {
                let fault = format!("{origin}: {shown} is not a known key, so this member would be left out: write server.N, or remove it");
                return self.faults.push(fault);
            }
            Known::No(None) => return self.warnings.push(format!("{origin}: {shown} is not a known key, and is ignored")),
            // Judged when all keys are known.
            Known::No(Some(_)) => {}
        }
        if let Some(earlier) = self.values.get(&key) {
            let earlier = &earlier.origin;
            self.warnings
                .push(format!("{origin}: {shown} was set before ({earlier}); the last value is used"));
        }
        self.values.insert(key, value);
    }

    /// Removes the keys that resemble known ones. ZooKeeper ignores them, but one that was meant to protect the service is a fault.
    pub(super) fn check_spelling(&mut self) {
        for (key, value) in self.values.clone() {
            let Known::No(Some(known)) = keys::look_up(&key) else { continue };
            self.values.remove(&key);
            // Spaces of other kinds come along with text from web pages, and cannot be seen.
            let start = format!("{}: {} is not a known key", value.origin, key.escape_debug());
            if keys::is_protection(known) && keys::is_same_but_for_typos(&key, known) && !keys::is_off(&value.text) && !self.has(known) {
                self.faults
                    .push(format!("{start}, so it would protect nothing: write {known}, or remove it"));
            } else {
                let warning = format!("{start}, and is ignored; did you mean {known}?");
                self.warnings.push(warning.clone());
                self.misspellings.push(warning);
            }
        }
    }

    /// The keys that `-D` options have set, each with its variable.
    pub(super) fn options(&self) -> Vec<String> {
        let options = self.values.iter().filter(|(_, value)| value.is_option);
        options
            .map(|(key, value)| format!("{} ({})", key.escape_debug(), value.origin))
            .collect()
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.values.contains_key(key)
    }

    /// `None` if the key is missing or has no value.
    pub(super) fn text(&self, key: &str) -> Option<&str> {
        self.values
            .get(key)
            .map(|value| value.text.as_str())
            .filter(|text| !text.is_empty())
    }

    /// Keys that begin like this, without that, and their values.
    pub(super) fn family(&self, prefix: &str) -> Vec<(String, String)> {
        let in_family = self
            .values
            .iter()
            .filter_map(|(key, value)| Some((key.strip_prefix(prefix)?, value)));
        in_family.map(|(rest, value)| (rest.to_owned(), value.text.clone())).collect()
    }

    /// Notes what is wrong with the value of a key.
    pub(super) fn refuse(&mut self, key: &str, why: impl Display) {
        let text = self.describe(key);
        self.faults.push(format!("{text}: {why}"));
    }

    pub(super) fn warn(&mut self, key: &str, what: impl Display) {
        let text = self.describe(key);
        self.warnings.push(format!("{text}: {what}"));
    }

    fn describe(&self, key: &str) -> String {
        let described = match self.values.get(key) {
            Some(Value { origin, .. }) if key.ends_with("assword") => format!("{origin}: {key}"),
            Some(Value { text, origin, .. }) => format!("{origin}: {key}={text}"),
            None => key.to_owned(),
        };
        described.replace(char::is_control, " ")
    }

    /// A whole number. `None` if there is none, or a wrong one, which is noted.
    pub(super) fn number(&mut self, key: &str, allowed: &RangeInclusive<i64>) -> Option<i64> {
        let text = self.values.get(key).map(|value| value.text.clone())?;
        // Java reads system properties, such as `jute.maxbuffer`, in hexadecimal too.
        let hexadecimal = text.strip_prefix("0x").or(text.strip_prefix("0X"));
        match hexadecimal.map_or_else(|| text.parse(), |digits| i64::from_str_radix(digits, 16)) {
            Ok(number) if allowed.contains(&number) => Some(number),
            _ => {
                let (least, most) = (allowed.start(), allowed.end());
                self.refuse(key, format!("it must be a whole number from {least} to {most}"));
                None
            }
        }
    }

    pub(super) fn flag(&mut self, key: &str, default: bool) -> bool {
        let Some(value) = self.values.get(key) else { return default };
        setting::boolean(&value.text).unwrap_or_else(|| {
            self.refuse(key, "it must be true or false");
            default
        })
    }
}
