//! Supplies the server and the credentials of a command that names neither, from a saved profile or from environment variables.
//!
//! A server and its credentials always come from the same source, so that no password reaches another cluster. A source that the command line
//! does not name is announced on standard error. Kafka's scripts use none.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use anyhow::{Context, ensure};
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{ArgMatches, Command};
use dohle_client::Properties;

use crate::arguments::matches_of;
use crate::schema_registry::URL_KEY;
use crate::zookeeper::ZookeeperFlag;

mod store;
mod target;
mod variables;

pub(crate) use store::Store;
pub(crate) use target::{KEEPER_KEY, Target};
pub(crate) use variables::variable_names;

const FLAG: &str = "--profile";
const SERVERS: &str = "bootstrap.servers";
/// Set by the scripts in `bin/`.
const DISABLED: &str = "DOHLE_NO_PROFILE";
/// The value of `--command-config` that stands for credentials in environment variables.
const ENVIRONMENT: &str = "<environment>";

/// The ids of the arguments that name a server.
const SERVER_IDS: [&str; 3] = ["bootstrap_server", "bootstrap_controller", "servers"];
/// The ids of those that name a file with credentials, which may name a server too.
const CONFIG_IDS: [&str; 2] = ["command_config", "admin_config"];

/// The id of the argument that names a schema registry.
const REGISTRY_ID: &str = "schema_registry";

/// The target that this process uses.
static ACTIVE: OnceLock<Target> = OnceLock::new();

/// The profile, or the environment, that has supplied this command's server.
pub(crate) fn active() -> Option<&'static Target> {
    ACTIVE.get()
}

/// The client settings that `file` stands for, if it is that of the active target.
pub(crate) fn credentials(file: &Path) -> Option<&'static Properties> {
    active()
        .filter(|target| target.config.as_deref() == Some(file))
        .map(|target| &target.kafka)
}

/// Whether `file` stands for environment variables.
pub(crate) fn is_environment(file: &Path) -> bool {
    file == Path::new(ENVIRONMENT)
}

/// The arguments, without `--profile` and with the flags that the profile or the environment supplies.
pub(crate) fn complete(command: &Command, arguments: &[OsString]) -> anyhow::Result<Vec<OsString>> {
    if !takes_profile(command) {
        return Ok(arguments.to_vec());
    }
    let (named, mut arguments) = take_flag(arguments)?;
    ensure!(
        named.is_none() || ZookeeperFlag::among(&arguments).is_none(),
        "Only one of {FLAG} and --zookeeper can be given."
    );
    let mut command = command.clone();
    let lacks_arguments = [
        ErrorKind::MissingRequiredArgument,
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand,
    ];
    let matches = match matches_of(&mut command, &arguments) {
        Ok(matches) => matches,
        // `prove` disturbs a cluster, so it has no default server, and takes only a profile that is named.
        Err(error) if named.is_some() && has_server_flag(&command) && lacks_arguments.contains(&error.kind()) => ArgMatches::default(),
        // The tool reports the error, or prints its help.
        Err(_) => return Ok(arguments),
    };
    let only_registry = !connects(&command);
    let has_server = match only_registry {
        // With both flags, the profile supplies only the credentials.
        true => named.is_none() && is_set(&matches, &[REGISTRY_ID]),
        false => is_set(&matches, &SERVER_IDS) || arguments.iter().any(|argument| sets_server(argument)),
    };
    let Some(target) = choose(named.as_deref(), has_server, is_set(&matches, &CONFIG_IDS))? else {
        return Ok(arguments);
    };
    let target = ACTIVE.get_or_init(|| target);
    if only_registry {
        return Ok(arguments);
    }
    target.announce(&target.servers);
    // Flags of the tool itself precede its action. Those of an action follow it.
    let at = match has_server_flag(&command) {
        true => 0,
        false => arguments.iter().position(|argument| argument == "--").unwrap_or(arguments.len()),
    };
    let mut flags = vec![OsString::from(format!("--bootstrap-server={}", target.servers))];
    flags.extend(target.config.iter().flat_map(|file| ["--command-config".into(), file.into()]));
    arguments.splice(at..at, flags);
    Ok(arguments)
}

/// The target of a command that has `--profile`, a server or credentials of its own, or none of them.
pub(crate) fn choose(named: Option<&str>, has_server: bool, has_config: bool) -> anyhow::Result<Option<Target>> {
    if let Some(name) = named {
        ensure!(
            !has_server && !has_config,
            "{FLAG} supplies the server and the credentials: omit it, or omit the flags for those."
        );
        return Target::of_profile(name).map(Some);
    }
    if has_server || is_kafka_script() {
        return Ok(None);
    }
    let target = Target::implicit()?;
    if let Some(target) = target.as_ref().filter(|_| has_config) {
        eprintln!(
            "Not using {}: a command with its own properties file also needs its own server",
            target.source
        );
        return Ok(None);
    }
    Ok(target)
}

/// Completes the settings of `dohle tables`, which are properties instead of flags.
pub fn add_profile(named: Option<&str>, settings: &mut Properties) -> Result<(), String> {
    let (has_server, has_config) = (settings.get(SERVERS).is_some(), settings.keys().any(is_security_key));
    let Some(target) = choose(named, has_server, has_config).map_err(|error| format!("{error:#}"))? else {
        return Ok(());
    };
    target.announce(&target.servers);
    // Credentials go only to the profile's own servers.
    let names_registry = settings.get(URL_KEY).is_some_and(|url| !target.may_reach_registry(url));
    let names_catalog = settings.get("catalog.uri").or(settings.get("location")).is_some();
    for (section, is_used) in [(&target.registry, !names_registry), (&target.catalog, !names_catalog)] {
        for key in section.keys().filter(|_| is_used) {
            settings.set_default(key, section.get(key).unwrap_or_default());
        }
    }
    // Its other settings, such as a group, are not meant for the writer of tables.
    for key in target.kafka.keys().filter(|key| is_security_key(key)) {
        settings.set(key, target.kafka.get(key).unwrap_or_default());
    }
    settings.set(SERVERS, target.servers);
    Ok(())
}

/// For the REST proxy and the registry, which would lend the profile's credentials to everybody who reaches their port.
pub fn warn_of_unused_profile(arguments: &[OsString]) {
    let is_help = |argument: &OsString| argument == "--help" || argument == "-h";
    let is_server = |argument: &OsString| argument.as_encoded_bytes().starts_with(b"--bootstrap-server") || sets_server(argument);
    if !arguments.iter().any(is_help)
        && let Ok(Some(target)) = choose(None, arguments.iter().any(is_server), false)
    {
        eprintln!("Not using {}: a server takes its cluster from its own settings", target.source);
    }
}

fn is_security_key(key: &str) -> bool {
    ["security.", "ssl.", "sasl."].iter().any(|prefix| key.starts_with(prefix))
}

pub(crate) fn takes_profile(command: &Command) -> bool {
    let has_registry_flag = command.get_arguments().any(|argument| argument.get_id() == REGISTRY_ID);
    (connects(command) || has_registry_flag) && command.get_name().trim_start_matches("dohle ") != "profile"
}

fn has_server_flag(command: &Command) -> bool {
    command.get_arguments().any(|argument| argument.get_id() == SERVER_IDS[0])
}

fn connects(command: &Command) -> bool {
    has_server_flag(command) || command.get_subcommands().any(connects)
}

pub(crate) fn is_kafka_script() -> bool {
    let program = PathBuf::from(std::env::args_os().next().unwrap_or_default());
    let is_link = program
        .file_name()
        .is_some_and(|name| name.as_encoded_bytes().starts_with(b"kafka-"));
    is_link || std::env::var_os(DISABLED).is_some_and(|value| !value.is_empty())
}

/// As in `--producer-props bootstrap.servers=HOST:PORT`.
fn sets_server(argument: &OsStr) -> bool {
    let argument = argument.to_string_lossy();
    argument.contains("bootstrap.servers=") || argument.contains("bootstrap.controllers=")
}

fn is_set(matches: &ArgMatches, ids: &[&str]) -> bool {
    let mut present = matches.ids().map(|id| id.as_str()).filter(|id| ids.contains(id));
    present.any(|id| matches.value_source(id) == Some(ValueSource::CommandLine))
        || matches.subcommand().is_some_and(|(_, matches)| is_set(matches, ids))
}

/// The flag is not declared to the parser: it would make abbreviations such as `--pro` ambiguous.
pub(crate) fn take_flag(arguments: &[OsString]) -> anyhow::Result<(Option<String>, Vec<OsString>)> {
    let (mut name, mut rest) = (None, Vec::new());
    let mut arguments = arguments.iter();
    while let Some(argument) = arguments.next() {
        let value = match argument.to_str().and_then(|text| text.strip_prefix(FLAG)) {
            Some("") => arguments
                .next()
                .and_then(|value| value.to_str())
                .context("--profile needs the name of a profile")?,
            Some(value) if value.starts_with('=') => &value[1..],
            _ => {
                rest.push(argument.clone());
                continue;
            }
        };
        ensure!(name.replace(value.to_owned()).is_none(), "{FLAG} can be given only once");
    }
    Ok((name, rest))
}
