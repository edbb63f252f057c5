//! The command line of `dohle tables`. Most flags stand for a setting.

use std::ffi::OsString;
use std::path::Path;

use dohle_client::Properties;

pub(crate) const USAGE: &str = "\
Writes topics to Apache Iceberg tables, exactly once. It works with any Kafka cluster. To embed it in a node, set tables.config there.

Usage: dohle tables run [tables.properties] [OPTIONS]
       dohle tables describe [tables.properties] [OPTIONS]
       dohle tables verify [tables.properties] [OPTIONS]

Commands:
  run       writes and maintains the tables
  describe  shows the rows, lag and errors of each table, and why it waits
  verify    checks that each committed record is exactly one row

Options:
  --bootstrap-server <HOST:PORT>  comma-separated brokers (bootstrap.servers) [default: localhost:9092]
  --profile <NAME>                takes the cluster, the registry and the catalog from a saved profile
  --topic <REGEX>                 topics that each get a table of the same name (topics); repeatable
  --location <PATH>               the directory or the URL of a store that holds the tables (location)
  --schema-registry <URL>         takes the columns from this schema registry (schema.registry.url)
  --schema <FILE>                 takes the columns from an .avsc, .proto or JSON Schema file (schema.file)
  --partition-by <EXPRESSION>     day(COLUMN), hour(COLUMN) or none (partition.by) [default: day(kafka_timestamp)]
  --set <KEY=VALUE>               overrides a key of the file; repeatable
  --once                          with run: writes what the topics hold now, and exits
  --format <FORMAT>               with describe and verify: table or json [default: table]
  -h, --help                      prints this text
";

const SETTINGS: [(&str, &str); 5] = [
    ("--bootstrap-server", "bootstrap.servers"),
    ("--location", "location"),
    ("--schema-registry", "schema.registry.url"),
    ("--schema", "schema.file"),
    ("--partition-by", "partition.by"),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    Run,
    RunOnce,
    Describe,
    Verify,
}

#[derive(Debug)]
pub(crate) struct Arguments {
    pub(crate) action: Action,
    pub(crate) prints_json: bool,
    pub(crate) profile: Option<String>,
    pub(crate) properties: Properties,
}

impl Arguments {
    /// Parses the arguments after `dohle tables`. Returns `None` for `--help`.
    pub(crate) fn parse(arguments: &[OsString]) -> Result<Option<Arguments>, String> {
        let words: Option<Vec<&str>> = arguments.iter().map(|word| word.to_str()).collect();
        let mut words = words.ok_or("the arguments must be UTF-8")?.into_iter();
        let mut action = match words.next() {
            Some("run") => Action::Run,
            Some("describe") => Action::Describe,
            Some("verify") => Action::Verify,
            Some("-h" | "--help" | "help") => return Ok(None),
            _ => return Err("the first argument must be run, describe or verify. Try `dohle tables --help`.".to_owned()),
        };
        let mut prints_json = false;
        let (mut file, mut profile) = (None, None);
        let mut pairs = Vec::new();
        let mut topics = Vec::new();
        while let Some(word) = words.next() {
            let (flag, inline) = word.split_once('=').map_or((word, None), |(flag, value)| (flag, Some(value)));
            let mut value = || {
                inline
                    .or_else(|| words.next().filter(|word| !word.starts_with("--")))
                    .filter(|value| !value.is_empty())
                    .ok_or(format!("{flag} needs a value"))
            };
            if let Some((_, key)) = SETTINGS.iter().find(|(known, _)| *known == flag) {
                pairs.push(format!("{key}={}", value()?));
                continue;
            }
            match flag {
                "-h" | "--help" => return Ok(None),
                "--profile" => profile = Some(value()?.to_owned()),
                "--topic" => topics.push(value()?),
                "--set" => pairs.push(value()?.to_owned()),
                "--once" if inline.is_some() => return Err("--once takes no value".to_owned()),
                "--once" if matches!(action, Action::Run | Action::RunOnce) => action = Action::RunOnce,
                "--format" if matches!(action, Action::Describe | Action::Verify) => match value()? {
                    format @ ("table" | "json") => prints_json = format == "json",
                    other => return Err(format!("--format {other}: it must be table or json")),
                },
                _ if flag.starts_with('-') => return Err(format!("{flag} is no option of this command. Try `dohle tables --help`.")),
                _ if file.is_some() => return Err(format!("{word}: only one properties file can be given")),
                _ => file = Some(Path::new(word)),
            }
        }
        let mut properties = file
            .map(Properties::from_file)
            .transpose()
            .map_err(|error| error.to_string())?
            .unwrap_or_default();
        if !topics.is_empty() {
            properties.set("topics", topics.join(","));
        }
        properties.add_pairs(&pairs).map_err(|error| error.to_string())?;
        Ok(Some(Arguments {
            action,
            prints_json,
            profile,
            properties,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_flag_is_named() {
        for (line, message) in [
            ("run --location --once", "--location needs a value"),
            ("run --once=true", "--once takes no value"),
            ("verify --once", "no option of this command"),
        ] {
            let error = Arguments::parse(&Vec::from_iter(line.split(' ').map(OsString::from))).unwrap_err();
            assert!(error.contains(message), "{line}: {error}");
        }
    }
}
