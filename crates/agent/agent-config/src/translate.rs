//! Writes one agent of a file in the short form.

use std::collections::BTreeMap;

use dohle_text::properties::{Property, Style, format_line};

use crate::agent_text::{AgentText, Component, Kind};
use crate::problem::Problem;
use crate::short_form::{implied, is_name};

/// The way that events take.
const ORDER: [Kind; 5] = [Kind::Filter, Kind::Source, Kind::Channel, Kind::Sink, Kind::SinkGroup];

/// The agent in the short form, without comments and unused components. Variables stay as they are, so that no secret of the environment gets
/// into the text.
///
/// # Errors
///
/// If the file has no such agent, or a name cannot stand in a heading.
pub fn translate(bytes: &[u8], name: Option<&str>) -> Result<String, Problem> {
    let (mut agent, properties) = AgentText::read_with(bytes, name, None)?;
    let mut others: BTreeMap<&str, &Property> = properties.iter().map(|other| (other.key.trim(), other)).collect();
    let components: Vec<(Kind, Component)> = ORDER
        .into_iter()
        .flat_map(|kind| agent.take_components(kind).into_iter().map(move |component| (kind, component)))
        .collect();
    let name_of = |component: &Component| component.path.splitn(3, '.').last().unwrap_or_default().to_owned();
    let channels = components.iter().filter(|(kind, _)| *kind == Kind::Channel);
    let channels: Vec<String> = channels.map(|(_, channel)| name_of(channel)).collect();
    let (mut sections, mut values) = (String::new(), Vec::new());
    for (kind, component) in &components {
        sections += "\n";
        sections += &heading(kind.noun(), &name_of(component), component.line)?;
        let mut entries: Vec<_> = component.entries.iter().collect();
        entries.sort_by_key(|(key, entry)| (*key != "type", entry.line));
        for (key, entry) in entries {
            let property = others.remove(format!("{}.{key}", component.path).as_str());
            values.push(entry.value.as_str());
            if implied(*kind, &channels) != Some((key, &entry.value)) {
                sections += &line(key, &entry.value, property.filter(|property| property.line == entry.line));
            }
        }
    }
    let mut text = heading("agent", &agent.name, 0)?;
    // Other keys of the file come along if a value names them.
    while let Some(value) = values.pop() {
        for (variable, _) in value.split("${").skip(1).filter_map(|rest| rest.split_once('}')) {
            let key = variable.split_once(":-").map_or(variable, |(key, _)| key);
            if let Some(property) = others.remove(key) {
                text += &line(key, property.value.trim(), Some(property));
                values.push(property.value.trim());
            }
        }
    }
    Ok(text + &sections)
}

/// A value that reads differently as a pattern stays as it is written: only the agent knows which keys are patterns.
fn line(key: &str, value: &str, property: Option<&Property>) -> String {
    match property.filter(|property| property.pattern() != property.value) {
        Some(property) => format!("{} {}\n", format_line(key, "", Style::Readable).trim_end(), property.written),
        None => format_line(key, value, Style::Readable),
    }
}

fn heading(kind: &str, name: &str, line: usize) -> Result<String, Problem> {
    if is_name(name) {
        return Ok(format!("[{kind} {name}]\n"));
    }
    let reason = format!("{name} cannot be a name in the short form, where names have no variables, dots or brackets");
    Err(Problem {
        line,
        ..Problem::of_file(reason)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Outside;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    #[test]
    fn variables_stay_and_other_agents_go() {
        let flume = "root=/var\ndir=${root}/log\na.sinks=k\na.channels=c\na.sinks.k.path=${dir}\na.sinks.k.type=s3\na.sinks.k.channel=c\n\
                     a.sinks.k.secretKey=${env:SECRET}\na.channels.c.type=file\nb.sinks=k\nb.sinks.k.password=hidden\n";
        let short = "[agent a]\ndir = ${root}/log\nroot = /var\n\n[channel c]\ntype = file\n\n\
                     [sink k]\ntype = s3\npath = ${dir}\nsecretKey = ${env:SECRET}\n";
        assert_eq!(translate(flume.as_bytes(), Some("a")).unwrap(), short);
        assert_eq!(translate(short.as_bytes(), None).unwrap(), short);
        assert_eq!(translate(b"\na.sinks=${env:SINKS}", None).unwrap_err().line, 2);
    }

    #[test]
    fn a_pattern_keeps_its_backslashes_in_variables_and_in_the_short_form() {
        let flume = "digit=\\d\na.sources=r\na.sources.r.regex=${digit}\\.\\\\s\n";
        for text in [flume.to_owned(), translate(flume.as_bytes(), None).unwrap()] {
            let mut agent = AgentText::read(text.as_bytes(), None, &Outside::default()).unwrap();
            let entry = &agent.take_components(Kind::Source)[0].entries["regex"];
            assert_eq!((&*entry.value, &*entry.pattern), (r"d.\s", r"\d\.\s"), "{text}");
        }
    }

    fn meaning(text: &str) -> Vec<(String, String, String)> {
        let mut agent = AgentText::read(text.as_bytes(), None, &Outside::default()).unwrap();
        let entries = |part: Component| {
            part.entries
                .into_iter()
                .map(move |(key, entry)| (part.path.clone(), key, entry.value))
        };
        ORDER
            .into_iter()
            .flat_map(|kind| agent.take_components(kind))
            .flat_map(entries)
            .collect()
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]
        #[test]
        fn both_forms_mean_the_same(channels in "c|c d", settings in prop::collection::vec(("[a-z.:=#! é]{1,8}", "(?s).{0,12}"), 0..8)) {
            let mut flume = format!("a.channels={channels}\na.channels.c.type=log\na.channels.d.type=file\na.sources=r\na.sources.r.channels=c\n");
            let coded = |text: &str| text.encode_utf16().map(|unit| format!("\\u{unit:04x}")).collect::<Vec<_>>().concat();
            for (key, value) in settings {
                flume += &format!("a.sources.r.{}={}\n", coded(&key), coded(&value));
            }
            prop_assert_eq!(meaning(&translate(flume.as_bytes(), None).unwrap()), meaning(&flume));
        }
    }
}
