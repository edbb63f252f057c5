//! Parses the command line of `dohle agent` and of Flume's `flume-ng`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;

pub(crate) mod avro_client;
mod flume_ng;

pub(crate) const USAGE: &str = "\
Collects event streams and delivers them, as an Apache Flume configuration describes.

Usage: dohle agent run FLUME.CONF [OPTIONS]
       dohle agent check FLUME.CONF [OPTIONS]
       dohle agent translate FLUME.CONF [OPTIONS]
       dohle agent replay FLUME.CONF [OPTIONS]
       dohle agent losses FLUME.CONF [OPTIONS]
       dohle agent adopt FLUME.CONF [OPTIONS]

Commands:
  run        runs the agent until it is stopped; reloads the configuration when the file changes, or on SIGHUP
  check      validates the configuration and shows where events go; exits with 1 if the agent cannot run
  translate  prints the agent in the short form, which run and check also accept
  replay     redelivers dead letters, also while the agent runs; exits with 1 if some are left
  losses     lists the events that the agent has lost, with time, amount and reason
  adopt      takes over the backlog of an agent with the same names and other sinks, which this one replaces

Options:
  -n, --name NAME       the name of the agent; required if the file defines several
  -c, --conf DIR        the directory with flume-env.sh, and Hadoop's core-site.xml and hdfs-site.xml
      --connect         makes check try the address, authentication and permissions of each destination
      --component NAME  replays only the dead letters of this source, channel or sink
      --metrics ADDRESS serves metrics on this host and port: Flume's JSON, and Prometheus' format
      --no-reload-conf  reloads the configuration only on SIGHUP, not when the file changes
  -D NAME=VALUE         sets the value of ${sys:NAME} in the file
  -h, --help            prints this text

The command flume-ng takes Flume's own options: flume-ng agent --conf DIR --conf-file FILE --name NAME.
flume-ng avro-client --host HOST --port PORT --filename FILE sends lines to an Avro source.
";

const COMMANDS: &str = "run, check, translate, replay, losses or adopt";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Command {
    Run,
    Check {
        connects: bool,
    },
    Translate,
    /// Of one sink or channel, or of all.
    Replay {
        component: Option<String>,
    },
    Losses,
    Adopt,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Arguments {
    pub(crate) command: Command,
    pub(crate) file: PathBuf,
    pub(crate) name: Option<String>,
    /// `host:port`.
    pub(crate) metrics: Option<String>,
    /// Whether a changed file counts by itself.
    pub(crate) reloads: bool,
    pub(crate) properties: BTreeMap<String, String>,
    /// Where Hadoop's XML files are looked for first.
    pub(crate) class_path: Vec<PathBuf>,
    /// The value of `--conf`.
    pub(crate) conf_dir: Option<PathBuf>,
}

/// What was typed, while it is read.
#[derive(Debug, Default)]
struct Typed {
    command: Option<Command>,
    file: Option<PathBuf>,
    name: Option<String>,
    metrics: Option<String>,
    keeps_conf: bool,
    connects: bool,
    component: Option<String>,
    class_path: Vec<PathBuf>,
    conf_dir: Option<PathBuf>,
    properties: BTreeMap<String, String>,
}

impl Arguments {
    /// `None`: help is asked for.
    pub(crate) fn parse(arguments: impl IntoIterator<Item = OsString>) -> Result<Option<Arguments>, String> {
        let mut words = arguments.into_iter();
        let mut typed = Typed::default();
        while let Some(word) = words.next() {
            let text = word.to_string_lossy().into_owned();
            let (flag, inline) = split_flag(&text);
            let mut value = || value_of(&flag, inline.clone(), &mut words);
            match flag.as_str() {
                "-h" | "--help" | "help" => return Ok(None),
                "-n" | "--name" => typed.name = Some(value()?),
                "-c" | "--conf" => typed.set_conf_dir(value()?.into()),
                "--component" => typed.component = Some(value()?),
                "--connect" if inline.is_none() => typed.connects = true,
                "--metrics" => typed.metrics = Some(value()?),
                "--no-reload-conf" => typed.keeps_conf = true,
                "-D" => typed.add_property(&value()?)?,
                _ if text.starts_with("-D") => typed.add_property(&text[2..])?,
                _ if text.starts_with('-') && text.len() > 1 => return Err(format!("unknown option {flag}")),
                "run" if typed.command.is_none() => typed.command = Some(Command::Run),
                "check" if typed.command.is_none() => typed.command = Some(Command::Check { connects: false }),
                "translate" if typed.command.is_none() => typed.command = Some(Command::Translate),
                "replay" if typed.command.is_none() => typed.command = Some(Command::Replay { component: None }),
                "losses" if typed.command.is_none() => typed.command = Some(Command::Losses),
                "adopt" if typed.command.is_none() => typed.command = Some(Command::Adopt),
                _ if typed.command.is_none() => return Err(format!("unknown command {text}; expected {COMMANDS}")),
                _ if typed.file.is_some() => return Err(format!("{text}: only one file can be given")),
                _ => typed.file = Some(PathBuf::from(word)),
            }
        }
        typed.finish().map(Some)
    }
}

impl Typed {
    fn set_conf_dir(&mut self, dir: PathBuf) {
        self.class_path.insert(0, dir.clone());
        self.conf_dir = Some(dir);
    }

    fn add_property(&mut self, text: &str) -> Result<(), String> {
        let (name, value) = text.split_once('=').unwrap_or((text, ""));
        if name.is_empty() {
            return Err("-D needs NAME=VALUE".to_owned());
        }
        self.properties.insert(name.to_owned(), value.to_owned());
        Ok(())
    }

    fn finish(self) -> Result<Arguments, String> {
        let of_flume = monitoring(&self.properties)?;
        let command = match (self.command, self.component) {
            (None, _) => return Err(format!("the command is missing: {COMMANDS}")),
            (Some(Command::Check { .. }), None) => Command::Check { connects: self.connects },
            (Some(Command::Run | Command::Translate | Command::Replay { .. } | Command::Losses | Command::Adopt), _) if self.connects => {
                return Err("--connect is an option of check".to_owned());
            }
            (Some(Command::Replay { .. }), component) => Command::Replay { component },
            (Some(_), Some(_)) => return Err("--component is an option of replay".to_owned()),
            (Some(command), None) => command,
        };
        Ok(Arguments {
            command,
            file: self.file.ok_or("the configuration file is missing")?,
            name: self.name,
            metrics: self.metrics.or(of_flume),
            reloads: !self.keeps_conf,
            properties: self.properties,
            class_path: self.class_path,
            conf_dir: self.conf_dir,
        })
    }
}

/// Flume's way to ask for metrics; they are on all addresses of the machine there.
pub(crate) fn monitoring(properties: &BTreeMap<String, String>) -> Result<Option<String>, String> {
    let Some(kind) = properties.get("flume.monitoring.type") else {
        return Ok(None);
    };
    let port = properties.get("flume.monitoring.port").map_or("41414", String::as_str);
    match kind.to_ascii_lowercase().as_str() {
        "http" | "prometheus" => {
            let port: u16 = port
                .parse()
                .map_err(|_| format!("flume.monitoring.port={port}: it must be a port"))?;
            Ok(Some(format!("0.0.0.0:{port}")))
        }
        _ => Err(format!(
            "flume.monitoring.type={kind}: it must be http or prometheus; either one serves both formats"
        )),
    }
}

fn split_flag(text: &str) -> (String, Option<String>) {
    match text.split_once('=') {
        Some((flag, value)) if flag.starts_with("--") => (flag.to_owned(), Some(value.to_owned())),
        _ => (text.to_owned(), None),
    }
}

fn value_of(flag: &str, inline: Option<String>, words: &mut impl Iterator<Item = OsString>) -> Result<String, String> {
    let next = || words.next().map(|word| word.to_string_lossy().into_owned());
    inline.or_else(next).ok_or_else(|| format!("{flag} needs a value"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(words: &[&str]) -> Result<Option<Arguments>, String> {
        Arguments::parse(words.iter().map(OsString::from))
    }

    #[test]
    fn options_may_stand_anywhere() {
        let words = ["run", "-Dport=1", "--name=a1", "f.conf", "--metrics", "h:1", "-D", "host=h"];
        let arguments = parsed(&words).unwrap().unwrap();
        assert_eq!((arguments.command, arguments.file), (Command::Run, PathBuf::from("f.conf")));
        assert_eq!((arguments.name.as_deref(), arguments.metrics.as_deref()), (Some("a1"), Some("h:1")));
        assert_eq!((&*arguments.properties["port"], &*arguments.properties["host"]), ("1", "h"));
        assert!(parsed(&["check", "--help"]).unwrap().is_none());
    }

    #[test]
    fn what_is_missing_or_too_much_is_named() {
        for (words, expected) in [
            (&["run"][..], "the configuration file is missing"),
            (&["f.conf"], "unknown command f.conf"),
            (&[], "the command is missing"),
            (&["run", "a", "b"], "b: only one file"),
            (&["run", "--nme", "x"], "unknown option --nme"),
            (&["run", "f", "--component", "k1"], "an option of replay"),
            (&["run", "f", "--connect"], "an option of check"),
            (&["run", "f", "--name"], "--name needs a value"),
            (&["run", "f", "-Dflume.monitoring.type=ganglia"], "it must be http or prometheus"),
        ] {
            let error = parsed(words).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
