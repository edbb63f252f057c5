//! Parses the definition of one agent from a configuration file.

use std::collections::{BTreeMap, BTreeSet};

use dohle_text::nearest::nearest;
use dohle_text::properties::{self, Property};

use crate::effect::is_tuning;
use crate::outside::Outside;
use crate::problem::{Problem, Severity};
use crate::short_form;
use crate::variables::{Read, Variables};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    pub value: String,
    /// The value if it is a regular expression: see [`Property::pattern`].
    pub pattern: String,
    pub line: usize,
}

impl Entry {
    /// For a value that does not come from a property file.
    pub fn literal(value: &str, line: usize) -> Entry {
        Entry {
            value: value.to_owned(),
            pattern: value.to_owned(),
            line,
        }
    }
}

/// What an agent consists of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Channel,
    Source,
    Sink,
    SinkGroup,
    /// Brings values from elsewhere into the file.
    Filter,
}

impl Kind {
    pub(crate) const ALL: [Kind; 5] = [Kind::Channel, Kind::Source, Kind::Sink, Kind::SinkGroup, Kind::Filter];

    /// The word after the agent's name.
    pub fn key(self) -> &'static str {
        match self {
            Kind::Channel => "channels",
            Kind::Source => "sources",
            Kind::Sink => "sinks",
            Kind::SinkGroup => "sinkgroups",
            Kind::Filter => "configfilters",
        }
    }

    /// The word in a heading of the short form.
    pub(crate) fn noun(self) -> &'static str {
        self.key().trim_end_matches('s')
    }

    fn of_key(key: &str) -> Option<Kind> {
        Kind::ALL.into_iter().find(|kind| kind.key() == key)
    }
}

/// What a file says of one source, channel or sink.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Component {
    /// Such as `a1.sources.r1`.
    pub path: String,
    /// Where the component is listed.
    pub line: usize,
    pub entries: BTreeMap<String, Entry>,
}

#[derive(Debug)]
pub struct AgentText {
    pub name: String,
    lists: BTreeMap<Kind, Entry>,
    components: BTreeMap<Kind, BTreeMap<String, BTreeMap<String, Entry>>>,
    /// In the short form: the line at which a component begins, by its path.
    headings: BTreeMap<String, usize>,
    /// What is wrong with single lines.
    pub problems: Vec<Problem>,
}

impl AgentText {
    /// Reads Flume's form or the short one. Without a `name`, the file must have one agent only.
    pub fn read(bytes: &[u8], name: Option<&str>, outside: &Outside) -> Result<AgentText, Problem> {
        AgentText::read_with(bytes, name, Some(outside)).map(|(agent, _)| agent)
    }

    /// Without `outside`, variables stay as they are. Also returns all keys that a variable can name.
    pub(crate) fn read_with(bytes: &[u8], name: Option<&str>, outside: Option<&Outside>) -> Result<(AgentText, Vec<Property>), Problem> {
        let mut file = short_form::expand(properties::parse(bytes).map_err(Problem::of_file)?)?;
        let mut agent = AgentText {
            name: choose_agent(&file.properties, name)?,
            lists: BTreeMap::new(),
            components: BTreeMap::new(),
            headings: file.headings,
            problems: Vec::new(),
        };
        let mut all = file.variables.remove(&agent.name).unwrap_or_default();
        all.extend_from_slice(&file.properties);
        let variables = outside.map(|outside| Variables::new(outside, &all, env_filters(&all, &agent.name)));
        for property in &file.properties {
            agent.add(property, variables.as_ref());
        }
        Ok((agent, all))
    }

    fn add(&mut self, property: &Property, variables: Option<&Variables<'_>>) {
        let key = property.key.trim();
        let Some((agent, rest)) = key.split_once('.') else {
            return self.warn(property, "a key must begin with the name of an agent and a dot");
        };
        if agent.trim() != self.name {
            return;
        }
        if property.value.trim().is_empty() {
            return self.warn(property, "the value is empty, so the key is ignored");
        }
        let text = |read: Read| variables.map_or_else(|| Ok(read(property).trim().to_owned()), |known| known.replace(property, read));
        let (value, pattern) = match (text(|property| property.value.clone()), text(Property::pattern)) {
            (Ok(value), Ok(pattern)) => (value, pattern),
            (Err(reason), _) | (_, Err(reason)) => return self.note(property, Severity::Error, reason),
        };
        let entry = Entry {
            value,
            pattern,
            line: property.line,
        };
        let (kind, rest) = rest.split_once('.').map_or((rest, None), |(kind, rest)| (kind, Some(rest)));
        let Some(kind) = Kind::of_key(kind.trim()) else {
            let known = Kind::ALL.map(Kind::key);
            let near = nearest(kind, known);
            // Without a component and a key, it may be a variable.
            let is_typo = near.is_some() && rest.is_some_and(|rest| rest.contains('.') && !is_tuning(rest));
            let meant = near.map_or_else(|| known.join(", "), |near| format!("did you mean {near}?"));
            let severity = if is_typo { Severity::Error } else { Severity::Warning };
            return self.note(property, severity, format!("unknown part of an agent: {meant}"));
        };
        if rest.is_some() && is_quoted(&entry.value) {
            self.warn(property, "the quotes are part of the value");
        }
        let before = match rest.map(|rest| rest.split_once('.')) {
            None => self.lists.insert(kind, entry),
            Some(Some((component, key))) if !component.trim().is_empty() && !key.trim().is_empty() => {
                let keys = self
                    .components
                    .entry(kind)
                    .or_default()
                    .entry(component.trim().to_owned())
                    .or_default();
                keys.insert(key.trim().to_owned(), entry)
            }
            Some(_) => {
                let form = format!("a setting must have the form {}.{}.NAME.KEY=VALUE", self.name, kind.key());
                return self.warn(property, &form);
            }
        };
        if let Some(before) = before {
            self.warn(
                property,
                &format!("the key is also set in line {}; this value is used", before.line),
            );
        }
    }

    /// The components of a kind, in the order in which the file lists them.
    pub fn take_components(&mut self, kind: Kind) -> Vec<Component> {
        let mut described = self.components.remove(&kind).unwrap_or_default();
        let list_key = format!("{}.{}", self.name, kind.key());
        let list = self.lists.remove(&kind);
        let line = list.as_ref().map_or(0, |list| list.line);
        let mut named = BTreeSet::new();
        let mut found = Vec::new();
        for name in list.iter().flat_map(|list| names(&list.value)) {
            if name.starts_with('#') {
                self.problems.push(Problem {
                    line,
                    key: list_key.clone(),
                    value: None,
                    severity: Severity::Error,
                    reason: "a comment needs a line of its own".to_owned(),
                    suggestion: Vec::new(),
                });
                break;
            }
            if named.insert(name.to_owned()) {
                let entries = described.remove(name).unwrap_or_default();
                let path = format!("{list_key}.{name}");
                let line = self.headings.get(&path).copied().unwrap_or(line);
                found.push(Component { path, line, entries });
            }
        }
        for (name, keys) in described {
            let line = keys.values().map(|entry| entry.line).min().unwrap_or_default();
            self.problems.push(Problem {
                line,
                key: format!("{list_key}.{name}"),
                value: None,
                severity: Severity::Warning,
                reason: format!("it is not used, because {list_key} does not list it"),
                suggestion: Vec::new(),
            });
        }
        found
    }

    fn warn(&mut self, property: &Property, reason: &str) {
        self.note(property, Severity::Warning, reason.to_owned());
    }

    fn note(&mut self, property: &Property, severity: Severity, reason: String) {
        self.problems.push(Problem {
            line: property.line,
            key: property.key.trim().to_owned(),
            value: None,
            severity,
            reason,
            suggestion: Vec::new(),
        });
    }
}

/// Names in a list, between blanks or commas, perhaps in quotes.
pub fn names(list: &str) -> impl Iterator<Item = &str> {
    list.split(|character: char| character.is_whitespace() || matches!(character, ',' | '"' | '\''))
        .filter(|name| !name.is_empty())
}

fn is_quoted(value: &str) -> bool {
    let within = |quote: char| value.len() > 1 && value.starts_with(quote) && value.ends_with(quote);
    within('"') || within('\'')
}

fn choose_agent(properties: &[Property], name: Option<&str>) -> Result<String, Problem> {
    let agents: BTreeSet<&str> = properties
        .iter()
        .filter_map(|property| property.key.trim().split_once('.'))
        .filter(|(_, rest)| Kind::of_key(rest.split('.').next().unwrap_or_default().trim()).is_some())
        .map(|(agent, _)| agent.trim())
        .filter(|agent| !agent.is_empty())
        .collect();
    let all = agents.iter().copied().collect::<Vec<_>>().join(", ");
    match name {
        Some(name) if agents.contains(name) => Ok(name.to_owned()),
        _ if agents.is_empty() => Err(Problem::of_file(
            "no agent is defined; a definition begins with `a1.sources = r1`, where a1 is the name of the agent",
        )),
        Some(name) => Err(Problem::of_file(format!("there is no agent {name}; the file defines {all}"))),
        None if agents.len() == 1 => Ok(all),
        None => Err(Problem::of_file(format!("choose one of the agents with --name: {all}"))),
    }
}

/// The filters that give variables of the environment. Others are refused where they are read.
fn env_filters<'a>(properties: &'a [Property], agent: &str) -> BTreeSet<&'a str> {
    let filter = |property: &'a Property| {
        let rest = property.key.trim().strip_prefix(agent)?.strip_prefix(".configfilters.")?;
        let name = rest.strip_suffix(".type")?;
        let kind = property.value.trim();
        let is_env = kind.eq_ignore_ascii_case("env") || kind == "org.apache.flume.configfilter.EnvironmentVariableConfigFilter";
        is_env.then_some(name)
    };
    properties.iter().filter_map(filter).collect()
}

#[cfg(test)]
mod tests;
