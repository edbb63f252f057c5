//! Argument parsing and exit codes of the tools.

use std::ffi::OsString;
use std::process::ExitCode;
use std::str::FromStr;

use clap::Parser;
use clap::error::{ContextKind, ErrorKind};

use crate::listing::Format;
use crate::secrets::{redacted, secret_start};
use crate::zookeeper::ZookeeperFlag;
use crate::{output, retired_flags};

/// The tools whose scripts in Kafka ignore a word that belongs to no flag. The others refuse it there too.
const IGNORING_EXTRA_WORDS: &str = "acls broker-api-versions client-metrics configs console-consumer console-producer \
    console-share-consumer consumer-groups consumer-perf-test delegation-tokens delete-records dump-log e2e-latency get-offsets groups \
    leader-election log-dirs reassign-partitions server-stop share-groups streams-application-reset streams-groups topics";

/// The id of the hidden argument that collects those words.
const EXTRA_WORDS: &str = "extra_words";

/// The arguments fit the syntax, but not each other; the usage is printed behind it.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct UsageError(pub(crate) String);

/// Shorthand for an error that is a [`UsageError`].
pub(crate) fn usage<T>(message: impl Into<String>) -> anyhow::Result<T> {
    Err(UsageError(message.into()).into())
}

/// Parses an item of a list: blanks may follow the commas.
pub(crate) fn trimmed<T: FromStr>(text: &str) -> Result<T, T::Err> {
    text.trim().parse()
}

/// Reads the arguments and runs the tool; what it fails with is printed as `tool`'s Kafka script would, without a trace.
pub(crate) fn run_tool<T: Parser>(arguments: &[OsString], tool: impl FnOnce(&T) -> anyhow::Result<ExitCode>) -> ExitCode {
    run_tool_reporting(arguments, tool, |error| eprintln!("{error:#}"))
}

/// Like [`run_tool`], for tools that word their failures in a way of their own.
pub(crate) fn run_tool_reporting<T: Parser>(
    arguments: &[OsString],
    tool: impl FnOnce(&T) -> anyhow::Result<ExitCode>,
    report: impl FnOnce(&anyhow::Error),
) -> ExitCode {
    if crate::manual::hand_over(T::command) {
        return ExitCode::SUCCESS;
    }
    let (mut command, arguments) = match completed(for_parsing(T::command()), arguments) {
        Ok(completed) => completed,
        Err(error) => return fail_with(&format!("{error:#}")),
    };
    let arguments = &arguments;
    let mut has_format = false;
    let mut extra_words = Vec::new();
    let mut parse = |arguments: &[OsString]| {
        let matches = matches_of(&mut command, arguments)?;
        has_format = matches!(matches.try_get_one::<Format>("format"), Ok(Some(_)));
        extra_words = extra_words_of(&matches);
        T::from_arg_matches(&matches)
    };
    let zookeeper = ZookeeperFlag::among(arguments);
    if let Some(refusal) = zookeeper.as_ref().and_then(ZookeeperFlag::too_much) {
        return fail_with(&refusal);
    }
    let parsed = match zookeeper {
        // A mistake in another flag is said before anybody is asked.
        Some(flag) => match parse(&flag.replaced_by("localhost:9092")) {
            Ok(_) => match flag.brokers() {
                Ok(brokers) => parse(&flag.replaced_by(&brokers)),
                Err(refusal) => return fail_with(&refusal),
            },
            Err(error) if is_about(&error, "--bootstrap-server") => return fail_with(&flag.not_here()),
            Err(error) => Err(error),
        },
        None => parse(arguments),
    };
    let parsed = match parsed {
        Ok(parsed) => parsed,
        Err(error) if is_stray_word(&error) && may_hold_secret(&command, arguments) => {
            return fail_with("error: unexpected argument, [hidden] because it may be a secret. Is a flag or a pair of quotes missing?");
        }
        Err(error) => return end_with(&error),
    };
    for word in extra_words {
        eprintln!("WARN The argument {word:?} belongs to no option, and is ignored as by Kafka's script.");
    }
    match tool(&parsed) {
        Ok(code) => code,
        Err(error) if output::is_broken_pipe(&error) => ExitCode::SUCCESS,
        Err(error) => match error.downcast_ref::<UsageError>() {
            Some(UsageError(message)) => end_with(&command.error(ErrorKind::ArgumentConflict, message)),
            // Some of Kafka's tools print their failures to standard output, where a program expects the listing.
            None if has_format => fail_with(&format!("{error:#}")),
            None => {
                report(&error);
                ExitCode::FAILURE
            }
        },
    }
}

pub(crate) fn matches_of(command: &mut clap::Command, arguments: &[OsString]) -> Result<clap::ArgMatches, clap::Error> {
    match command.try_get_matches_from_mut(arguments) {
        Err(error) if error.kind() == ErrorKind::UnknownArgument => command.try_get_matches_from_mut(with_two_dashes(command, arguments)),
        matches => matches,
    }
}

fn for_parsing(mut command: clap::Command) -> clap::Command {
    if command.get_version().is_some() {
        command = command.version(dohle_protocol::version::description());
    }
    // Actions take the beginning of their usage lines from this name.
    let name = command.get_name().to_owned();
    command.bin_name(name).no_binary_name(true).infer_long_args(true)
}

/// The command that accepts the arguments, and those in today's form, with the server and the credentials of a profile.
fn completed(command: clap::Command, arguments: &[OsString]) -> anyhow::Result<(clap::Command, Vec<OsString>)> {
    let translated = retired_flags::translate(command.get_name().trim_start_matches("dohle "), arguments)?;
    for flag in translated.dropped {
        eprintln!("WARN {flag} has no effect, and Kafka has removed it.");
    }
    let command = accepting_extra_words(command, &translated.arguments);
    let arguments = crate::profiles::complete(&command, &translated.arguments)?;
    Ok((command, arguments))
}

fn extra_words_of(matches: &clap::ArgMatches) -> Vec<String> {
    let innermost = matches.subcommand().map_or(matches, |(_, action)| action);
    let words = innermost.try_get_many::<String>(EXTRA_WORDS).ok().flatten();
    words.into_iter().flatten().cloned().collect()
}

/// Only under the name of Kafka's script, and not if such a word may be the rest of a secret.
fn accepting_extra_words(command: clap::Command, arguments: &[OsString]) -> clap::Command {
    if !crate::profiles::is_kafka_script() || may_hold_secret(&command, arguments) {
        return command;
    }
    let words = clap::Arg::new(EXTRA_WORDS).action(clap::ArgAction::Append).hide(true);
    let tool = command.get_name().trim_start_matches("dohle ");
    if tool == "zookeeper" {
        command.mut_subcommand("stop", |stop| stop.arg(words))
    } else if IGNORING_EXTRA_WORDS.split(' ').any(|name| name == tool) {
        command.arg(words)
    } else {
        command
    }
}

/// Kafka's tools also take a long flag with one dash, as in `-topic`.
fn with_two_dashes(command: &clap::Command, arguments: &[OsString]) -> Vec<OsString> {
    let corrected = |argument: &OsString| {
        let text = argument.to_str()?.strip_prefix('-')?;
        let is_flag = command.get_arguments().any(|flag| flag.get_long() == text.split('=').next());
        is_flag.then(|| format!("--{text}").into())
    };
    arguments
        .iter()
        .map(|argument| corrected(argument).unwrap_or_else(|| argument.clone()))
        .collect()
}

/// An argument that is neither a flag nor the value of one.
fn is_stray_word(error: &clap::Error) -> bool {
    let argument = error.get(ContextKind::InvalidArg).map(ToString::to_string);
    error.kind() == ErrorKind::UnknownArgument && argument.is_some_and(|argument| !argument.starts_with('-'))
}

/// A stray word may be the rest of a password that the shell has split, or an HMAC without its flag.
fn may_hold_secret(command: &clap::Command, arguments: &[OsString]) -> bool {
    command.get_arguments().any(|flag| flag.get_long() == Some("hmac"))
        || arguments.iter().any(|argument| secret_start(argument.as_encoded_bytes()).is_some())
}

/// Help and version go to stdout and succeed; all else goes to stderr with the usage.
fn end_with(error: &clap::Error) -> ExitCode {
    let repeated = [ContextKind::InvalidArg, ContextKind::InvalidValue, ContextKind::InvalidSubcommand];
    let mut repeated = repeated.into_iter().filter_map(|kind| Some(error.get(kind)?.to_string()));
    if let Some(argument) = repeated.find(|argument| secret_start(argument.as_bytes()).is_some()) {
        return fail_with(&format!(
            "error: {}: '{}'\n\nFor more information, try '--help'.",
            error.kind(),
            redacted(&argument)
        ));
    }
    // Nobody reads any more: nothing can be done about it.
    let _ = error.print();
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => ExitCode::SUCCESS,
        _ => ExitCode::FAILURE,
    }
}

fn fail_with(message: &str) -> ExitCode {
    eprintln!("{message}");
    ExitCode::FAILURE
}

/// Whether the tool does not know this flag.
fn is_about(error: &clap::Error, flag: &str) -> bool {
    let named = error.get(ContextKind::InvalidArg).map(ToString::to_string);
    error.kind() == ErrorKind::UnknownArgument && named.is_some_and(|named| named.starts_with(flag))
}
