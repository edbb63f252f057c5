//! Names with `%{header}`, `%Y-%m-%d`, `%[localhost]` and `%[IP]` in them, as Flume writes them: of topics, indices and folders.

use std::collections::BTreeMap;
use std::fmt::Write;

use dohle_text::date_format::format_ms;

use crate::this_machine;
use crate::zone::Zone;

const TIMES: &str = "aAbBcdeDHIjklmMnpsStyYz";

#[derive(Debug, Clone, PartialEq, Eq)]
enum Part {
    Text(String),
    Header(String),
    Time(char),
    /// Of this machine.
    Address,
    /// Of this machine, with its domain.
    FullName,
}

/// A name that depends on an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Template(Vec<Part>);

impl Template {
    pub(crate) fn parse(text: &str) -> Result<Template, String> {
        let mut parts = Vec::new();
        let mut literal = String::new();
        let mut rest = text;
        while let Some(at) = rest.find('%') {
            literal.push_str(&rest[..at]);
            let escape = &rest[at + 1..];
            let until = |end: char| {
                escape[1..]
                    .split_once(end)
                    .ok_or_else(|| format!("{:?} has no {end:?}", &rest[at..]))
            };
            let part = match escape.chars().next() {
                Some('{') => {
                    let (name, after) = until('}')?;
                    rest = after;
                    Part::Header(name.to_owned())
                }
                Some('[') => {
                    let (name, after) = until(']')?;
                    rest = after;
                    match name.to_ascii_lowercase().as_str() {
                        "localhost" => Part::Text(this_machine::name()),
                        "fqdn" => Part::FullName,
                        "ip" => Part::Address,
                        _ => return Err(format!("%[{name}] is not supported; use %[localhost], %[FQDN] or %[IP]")),
                    }
                }
                Some('%') => {
                    rest = &escape[1..];
                    Part::Text("%".to_owned())
                }
                Some(letter) if TIMES.contains(letter) => {
                    rest = &escape[1..];
                    Part::Time(letter)
                }
                Some(other) => return Err(format!("%{other} is not a known escape sequence; a percent sign is written %%")),
                None => return Err("it ends with a percent sign, which is written %%".to_owned()),
            };
            match part {
                Part::Text(text) => literal.push_str(&text),
                part => {
                    parts.extend((!literal.is_empty()).then(|| Part::Text(std::mem::take(&mut literal))));
                    parts.push(part);
                }
            }
        }
        literal.push_str(rest);
        parts.extend((!literal.is_empty()).then_some(Part::Text(literal)));
        Ok(Template(parts))
    }

    /// The name, if it is the same for all events.
    pub(crate) fn fixed(&self) -> Option<&str> {
        match self.0.as_slice() {
            [] => Some(""),
            [Part::Text(text)] => Some(text),
            _ => None,
        }
    }

    pub(crate) fn has_headers(&self) -> bool {
        self.0.iter().any(|part| matches!(part, Part::Header(_)))
    }

    pub(crate) fn has_time(&self) -> bool {
        self.0.iter().any(|part| matches!(part, Part::Time(_)))
    }

    /// The text before the first escape that depends on an event.
    pub(crate) fn fixed_prefix(&self) -> &str {
        match self.0.first() {
            Some(Part::Text(text)) => text,
            _ => "",
        }
    }

    /// The name for an event of that time; a header that it does not have leaves nothing.
    pub(crate) fn fill(&self, headers: &BTreeMap<String, String>, time_ms: i64, zone: &Zone) -> String {
        self.fill_rounded(headers, time_ms, time_ms, zone)
    }

    /// The same with a rounded time. As in Flume, `%t` alone shows the exact one.
    pub(crate) fn fill_rounded(&self, headers: &BTreeMap<String, String>, exact_ms: i64, time_ms: i64, zone: &Zone) -> String {
        let mut name = String::new();
        let shown_ms = zone.shown_ms(time_ms);
        for part in &self.0 {
            match part {
                Part::Text(text) => name.push_str(text),
                Part::Header(header) => name.push_str(headers.get(header).map_or("", String::as_str)),
                Part::Address => name.push_str(this_machine::address()),
                Part::FullName => name.push_str(this_machine::full_name()),
                Part::Time('t') => name.push_str(&exact_ms.to_string()),
                Part::Time(letter) => write_time(&mut name, *letter, time_ms, shown_ms),
            }
        }
        name
    }
}

/// Milliseconds since 1970 in the header `timestamp`.
pub(crate) fn timestamp_ms(headers: &BTreeMap<String, String>) -> Option<i64> {
    headers.get("timestamp")?.trim().parse().ok()
}

fn write_time(name: &mut String, letter: char, time_ms: i64, shown_ms: i64) {
    let number = |pattern: &str| format_ms(pattern, shown_ms).parse::<i64>().unwrap_or_default();
    let hour_12 = || (number("H") + 11) % 12 + 1;
    let text = match letter {
        'a' => format_ms("EEE", shown_ms),
        'A' => format_ms("EEEE", shown_ms),
        'b' => format_ms("MMM", shown_ms),
        'B' => format_ms("MMMM", shown_ms),
        'c' => format_ms("EEE MMM d HH:mm:ss yyyy", shown_ms),
        'd' => format_ms("dd", shown_ms),
        'e' => format_ms("d", shown_ms),
        'D' => format!("{}/{:02}", format_ms("MM/dd", shown_ms), number("y") % 100),
        'H' => format_ms("HH", shown_ms),
        'I' => format!("{:02}", hour_12()),
        'j' => format_ms("DDD", shown_ms),
        'k' => format_ms("H", shown_ms),
        'l' => hour_12().to_string(),
        'm' => format_ms("MM", shown_ms),
        'M' => format_ms("mm", shown_ms),
        'n' => format_ms("M", shown_ms),
        'p' => if number("H") < 12 { "AM" } else { "PM" }.to_owned(),
        's' => (time_ms / 1000).to_string(),
        'S' => format_ms("ss", shown_ms),
        'y' => format!("{:02}", number("y") % 100),
        'Y' => format_ms("yyyy", shown_ms),
        _ => {
            let minutes = (shown_ms - time_ms) / 60_000;
            let sign = if minutes < 0 { '-' } else { '+' };
            format!("{sign}{:02}{:02}", minutes.abs() / 60, minutes.abs() % 60)
        }
    };
    let _ = name.write_str(&text);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_filled_as_flume_does() {
        let headers = BTreeMap::from([("host".to_owned(), "web1".to_owned())]);
        let zone = Zone::named("+01:00").unwrap();
        let fill = |text: &str| Template::parse(text).unwrap().fill(&headers, 1_767_571_205_000, &zone);
        for (text, expected) in [
            ("plain", "plain"),
            ("%{host}-%{none}-x", "web1--x"),
            ("/logs/%Y-%m-%d/%H%M/%S", "/logs/2026-01-05/0100/05"),
            ("%a %A %b %B %e %n %k %I %l %p", "Mon Monday Jan January 5 1 1 01 1 AM"),
            ("%c|%D|%j|%y|%z", "Mon Jan 5 01:00:05 2026|01/05/26|005|26|+0100"),
            ("%s %t 100%%", "1767571205 1767571205000 100%"),
        ] {
            assert_eq!(fill(text), expected, "{text}");
        }
        assert_eq!(Template::parse("a%%b").unwrap().fixed(), Some("a%b"));
        assert_eq!(Template::parse("a%Y").unwrap().fixed(), None);
        // Nobody asks a resolver before there is an event.
        assert_eq!(Template::parse("a-%[IP]").unwrap().0, [Part::Text("a-".to_owned()), Part::Address]);
        for wrong in ["%", "%{host", "%[nowhere]", "%[x", "%Q", "%é"] {
            assert!(Template::parse(wrong).is_err(), "{wrong}");
        }
    }
}
