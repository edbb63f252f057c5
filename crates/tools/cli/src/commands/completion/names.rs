//! Finds the profiles, topics or groups that fit a place in a command line.

use std::ffi::OsString;

use anyhow::Context;
use clap::{Command, CommandFactory, Parser};
use dohle_service::{host_port, system};
use dohle_text::setting;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use crate::connect::{ServerArgs, block_on};
use crate::limits::COMPLETION_TIMEOUT;
use crate::manual::flags_of_tool;
use crate::profiles::{self, Store};
use crate::terminal;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Profile,
    Topic,
    Group,
}

const TOPIC_FLAGS: &str = "--topic --topics --topic-list --exclude-topics --input-topic --input-topics --intermediate-topics \
    --internal-topics --delete-internal-topic";
const GROUP_FLAGS: &str = "--group --groups --group-id --exclude-groups --application-id";

/// All flags whose values may be names, with blanks between them.
pub(super) fn naming_flags() -> String {
    format!("{TOPIC_FLAGS} {GROUP_FLAGS} --profile --source --entity-name")
}

/// The flags of the typed line that choose the cluster.
#[derive(Debug, Parser)]
#[command(no_binary_name = true)]
struct Connection {
    #[command(flatten)]
    server: ServerArgs,
}

/// The words that `current` can become, behind `words` and before `later`. `None` if no name belongs there.
pub(super) fn fitting(words: &[String], current: &str, later: &[String]) -> Option<Vec<String>> {
    // The first word is the program.
    let mut words = Vec::from_iter(words.iter().skip(1).map(String::as_str));
    let mut start = 0;
    if current.starts_with('-') {
        let (flag, _) = current.split_once('=')?;
        words.push(flag);
        start = flag.len() + 1;
    }
    let kind = kind_behind(&words)?;
    if kind == Kind::Topic {
        start = current.rfind(',').map_or(start, |comma| comma + 1);
    }
    let (head, typed) = current.split_at(start);
    words.extend(later.iter().map(String::as_str));
    let mut names = list(kind, &words).unwrap_or_default();
    names.retain(|name| name.starts_with(typed) && terminal::escape(name, &[]) == *name);
    Some(names.iter().map(|name| format!("{head}{name}")).collect())
}

fn kind_behind(words: &[&str]) -> Option<Kind> {
    let (tool, last) = (*words.first()?, *words.last()?);
    let of_type = |name: &str| match name.trim_end_matches('s') {
        "topic" => Some(Kind::Topic),
        "group" => Some(Kind::Group),
        _ => None,
    };
    match last {
        "--profile" => return Some(Kind::Profile),
        "--source" if tool == "mirror" => return Some(Kind::Profile),
        "--entity-name" => return of_type(value_of("--entity-type", words)?),
        _ if TOPIC_FLAGS.split(' ').any(|flag| flag == last) => return Some(Kind::Topic),
        _ if GROUP_FLAGS.split(' ').any(|flag| flag == last) => return Some(Kind::Group),
        _ => {}
    }
    let command = flags_of_tool(crate::find(tool)?)?;
    match (tool, positionals(&command, &words[1..])?.as_slice()) {
        ("profile", ["use" | "delete"]) => Some(Kind::Profile),
        ("explain", [name]) => of_type(name),
        (_, provided) => of_type(command.get_positionals().nth(provided.len())?.get_id().as_str()),
    }
}

/// The words that are neither flags nor their values. `None` if the last flag still needs its value.
fn positionals<'a>(command: &Command, words: &[&'a str]) -> Option<Vec<&'a str>> {
    let takes_value = |long: &str| {
        let mut flags = command.get_arguments();
        long == "profile" || flags.any(|flag| flag.get_long() == Some(long) && flag.get_action().takes_values())
    };
    let (mut words, mut found) = (words.iter(), Vec::new());
    while let Some(word) = words.next() {
        match word.strip_prefix("--") {
            Some(long) if takes_value(long) => _ = words.next()?,
            Some(_) => {}
            None => found.push(*word),
        }
    }
    Some(found)
}

fn value_of<'a>(flag: &str, words: &[&'a str]) -> Option<&'a str> {
    let value = |(index, word): (usize, &&'a str)| match word.strip_prefix(flag)? {
        "" => words.get(index + 1).copied(),
        rest => rest.strip_prefix('='),
    };
    words.iter().enumerate().find_map(value)
}

fn list(kind: Kind, words: &[&str]) -> anyhow::Result<Vec<String>> {
    if kind == Kind::Profile {
        return Store::locate()?.names();
    }
    let flags = ["--bootstrap-server", "--broker-list", "--command-config", "--profile"]
        .into_iter()
        .filter_map(|flag| {
            let value = value_of(flag, words)?;
            Some(OsString::from(format!(
                "{}={value}",
                flag.replace("broker-list", "bootstrap-server")
            )))
        });
    let arguments = profiles::complete(&Connection::command(), &Vec::from_iter(flags))?;
    let server = Connection::try_parse_from(arguments)?.server;
    let names = async {
        // The client would wait for a cluster that is down.
        let addresses = setting::list(&server.bootstrap_server).filter_map(|it| host_port::split(it.rsplit("://").next()?));
        let mut attempts = FuturesUnordered::from_iter(addresses.map(system::connect));
        while attempts.next().await.context("no server accepts connections")?.is_err() {}
        let admin = server.admin().await?;
        anyhow::Ok(match kind {
            Kind::Group => Vec::from_iter(admin.list_groups(&[], &[]).await?.into_iter().map(|group| group.id)),
            _ => Vec::from_iter(admin.list_topics().await?.iter().map(|topic| topic.name.to_string())),
        })
    };
    block_on(async { tokio::time::timeout(COMPLETION_TIMEOUT, names).await? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_words_before_the_cursor_decide_what_is_named() {
        for (line, kind) in [
            ("topics --describe --topic", Some(Kind::Topic)),
            ("configs --entity-type=groups --entity-name", Some(Kind::Group)),
            ("configs --entity-type users --entity-name", None),
            ("explain --profile a group", Some(Kind::Group)),
            ("explain group --timeout", None),
            ("explain topic t", None),
            ("consume --last 3", Some(Kind::Topic)),
            ("produce t", None),
            ("profile use", Some(Kind::Profile)),
            ("profile create", None),
            ("mirror create m --source", Some(Kind::Profile)),
            ("topics --command-config", None),
        ] {
            assert_eq!(kind_behind(&Vec::from_iter(line.split(' '))), kind, "{line}");
        }
    }
}
