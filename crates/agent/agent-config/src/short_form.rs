//! The short form of a configuration: `[agent a1]`, and a section such as `[source r1]` for each component.
//!
//! Lines are those of Java's property files, as in Flume's form. Reading the short form means making Flume's keys of it.

use std::collections::{BTreeMap, BTreeSet};

use dohle_text::properties::Property;

use crate::agent_text::Kind;
use crate::problem::Problem;

/// A file in Flume's form, whichever form it was written in.
#[derive(Debug, Default)]
pub(crate) struct Expanded {
    pub(crate) properties: Vec<Property>,
    /// By agent, the keys right below its heading. They are for `${KEY}` alone.
    pub(crate) variables: BTreeMap<String, Vec<Property>>,
    /// The line of each component's heading, by its path.
    pub(crate) headings: BTreeMap<String, usize>,
}

struct Section {
    agent: String,
    /// `None` for the agent itself.
    kind: Option<Kind>,
    name: String,
    line: usize,
    properties: Vec<Property>,
}

pub(crate) fn expand(properties: Vec<Property>) -> Result<Expanded, Problem> {
    let mut expanded = Expanded::default();
    // A line in brackets does no harm in Flume's form.
    if !properties.iter().any(is_heading) || properties.iter().any(is_type_of_flumes_channel) {
        return Ok(Expanded { properties, ..expanded });
    }
    let sections = sections(properties)?;
    let mut lists: BTreeMap<(String, Kind), (usize, Vec<String>)> = BTreeMap::new();
    for section in &sections {
        if let Some(kind) = section.kind {
            let (_, names) = lists.entry((section.agent.clone(), kind)).or_insert((section.line, Vec::new()));
            names.push(section.name.clone());
        }
    }
    for section in sections {
        let channels = lists.get(&(section.agent.clone(), Kind::Channel));
        expanded.add(section, channels.map_or(&[], |(_, names)| names));
    }
    for ((agent, kind), (line, names)) in lists {
        let key = format!("{agent}.{}", kind.key());
        expanded.properties.push(unwritten(&key, &names.join(" "), line));
    }
    Ok(expanded)
}

impl Expanded {
    fn add(&mut self, mut section: Section, channels: &[String]) {
        let Some(kind) = section.kind else {
            self.variables.insert(section.name, section.properties);
            return;
        };
        if let Some((key, value)) = implied(kind, channels)
            && section.properties.iter().all(|property| property.key.trim() != key)
        {
            section.properties.push(unwritten(key, value, section.line));
        }
        let path = format!("{}.{}.{}", section.agent, kind.key(), section.name);
        for property in section.properties {
            let key = format!("{path}.{}", property.key.trim());
            self.properties.push(Property { key, ..property });
        }
        self.headings.insert(path, section.line);
    }
}

/// A property that follows from the headings. Its value has only names, which need no escapes.
fn unwritten(key: &str, value: &str, line: usize) -> Property {
    Property {
        key: key.to_owned(),
        value: value.to_owned(),
        written: value.to_owned(),
        line,
    }
}

/// The key that a section need not have, and its value then.
pub(crate) fn implied(kind: Kind, channels: &[String]) -> Option<(&'static str, &str)> {
    match (kind, channels) {
        (Kind::Channel, _) => Some(("type", "log")),
        (Kind::Source, [only]) => Some(("channels", only)),
        (Kind::Sink, [only]) => Some(("channel", only)),
        _ => None,
    }
}

/// Whether it can stand in a heading, in a list and in a key.
pub(crate) fn is_name(name: &str) -> bool {
    !name.is_empty() && !name.contains(|letter: char| letter.is_whitespace() || ".,\"'[]{}#\\".contains(letter))
}

fn is_heading(property: &Property) -> bool {
    property.key.trim().starts_with('[')
}

fn is_type_of_flumes_channel(property: &Property) -> bool {
    matches!(
        property.key.split('.').map(str::trim).collect::<Vec<_>>()[..],
        [_, "channels", _, "type"]
    )
}

fn sections(properties: Vec<Property>) -> Result<Vec<Section>, Problem> {
    const NO_AGENT: &str = "a file with sections begins with the name of its agent, such as [agent a1]";
    let (mut sections, mut seen) = (Vec::<Section>::new(), BTreeSet::new());
    for property in properties {
        let line = property.line;
        let wrong = |reason: &str| Problem {
            line,
            ..Problem::of_file(reason)
        };
        if !is_heading(&property) {
            sections.last_mut().ok_or_else(|| wrong(NO_AGENT))?.properties.push(property);
            continue;
        }
        let (kind, name) = heading(&format!("{} {}", property.key, property.value)).ok_or_else(|| {
            let kinds = Kind::ALL.map(Kind::noun).join(", ");
            wrong(&format!(
                "a heading must be [KIND NAME], with a name without spaces or dots, and one of the kinds agent, {kinds}"
            ))
        })?;
        let agent = match kind {
            None => name.clone(),
            Some(_) => sections.last().ok_or_else(|| wrong(NO_AGENT))?.agent.clone(),
        };
        if !seen.insert((agent.clone(), kind, name.clone())) {
            return Err(wrong(&format!("{name} already has a section")));
        }
        sections.push(Section {
            agent,
            kind,
            name,
            line,
            properties: Vec::new(),
        });
    }
    Ok(sections)
}

fn heading(text: &str) -> Option<(Option<Kind>, String)> {
    let (within, after) = text.trim().strip_prefix('[')?.split_once(']')?;
    let (word, name) = within.trim().split_once(char::is_whitespace)?;
    let kind = match word.to_ascii_lowercase().as_str() {
        "agent" => None,
        word => Some(Kind::ALL.into_iter().find(|kind| word == kind.noun() || word == kind.key())?),
    };
    let (name, is_alone) = (name.trim(), after.is_empty() || after.trim_start().starts_with('#'));
    (is_alone && is_name(name)).then(|| (kind, name.to_owned()))
}

#[cfg(test)]
mod tests {
    use crate::{AgentText, Kind, Outside};

    fn read(text: &str, name: Option<&str>) -> Result<AgentText, String> {
        AgentText::read(text.as_bytes(), name, &Outside::default()).map_err(|problem| problem.to_string())
    }

    #[test]
    fn the_only_channel_is_that_of_all_and_each_agent_has_its_own_variables() {
        let text =
            "[agent a]\ndir=/a\n[ Sink  k ] # last\npath=${dir}\n[channel c]\n[agent b]\ndir=/b\n[channel c]\n[channel d]\n[sink k]\n";
        let mut first = read(text, Some("a")).unwrap();
        let sink = first.take_components(Kind::Sink).remove(0);
        assert_eq!((&*sink.entries["channel"].value, &*sink.entries["path"].value), ("c", "/a"));
        assert_eq!(first.take_components(Kind::Channel)[0].entries["type"].value, "log");
        assert_eq!(first.problems, []);
        let mut second = read(text, Some("b")).unwrap();
        assert!(second.take_components(Kind::Sink)[0].entries.is_empty());
        assert_eq!(second.take_components(Kind::Channel)[1].line, 9);
    }

    #[test]
    fn a_wrong_heading_is_reported_by_its_line() {
        for (text, expected) in [
            ("[source r1]", "line 1: a file with sections begins"),
            ("[agent a]\n[sorce r1]", "line 2: a heading must be"),
            ("[agent a]\n[source r.1]", "line 2: a heading must be"),
            ("[agent a]\n[source r1] type=seq", "line 2: a heading must be"),
            ("[agent a]\n[sink k]\n[sink k]", "line 3: k already has a section"),
        ] {
            assert!(read(text, None).unwrap_err().starts_with(expected), "{text}");
        }
        assert_eq!(
            read("[my agent]\na1.channels=c\na1.channels.c.type=memory", None).unwrap().name,
            "a1"
        );
    }
}
