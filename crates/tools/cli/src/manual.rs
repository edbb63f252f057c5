//! The whole command line as one tree, from which completion, man pages and the command reference are made.
//!
//! Nothing is written down twice: a tool gives the flags that it parses, a server the text of its `--help` ([`help_text`]).

use std::cell::RefCell;
use std::path::Path;
use std::process;

use anyhow::{Context, ensure};
use clap::Command;

use crate::tool::{TOOLS, Tool};

mod help_text;
mod reference;

pub use reference::command_reference;

/// What the binary routes past the tools.
const SERVERS: &[&[&str]] = &[
    &["start"],
    &["adopt"],
    &["restore"],
    &["agent"],
    &["tables"],
    &["rest", "start"],
    &["schema-registry", "start"],
    &["zookeeper", "start"],
    &["zookeeper", "import"],
    &["zookeeper", "recover"],
];

/// Between [`flags_of_tool`] and [`hand_over`].
enum FlagsRequest {
    Open,
    Done(Box<Command>),
}

thread_local! {
    static FLAGS_REQUEST: RefCell<Option<FlagsRequest>> = const { RefCell::new(None) };
}

/// Every tool calls this before it reads its arguments. `true`: it was only asked for its flags, and has nothing more to do.
pub(crate) fn hand_over(flags: impl FnOnce() -> Command) -> bool {
    FLAGS_REQUEST.with_borrow_mut(|request| {
        let Some(request) = request else { return false };
        *request = FlagsRequest::Done(Box::new(flags()));
        true
    })
}

pub(crate) fn flags_of_tool(tool: &Tool) -> Option<Command> {
    FLAGS_REQUEST.set(Some(FlagsRequest::Open));
    _ = tool.run(&["--help".into()]);
    match FLAGS_REQUEST.take()? {
        FlagsRequest::Done(flags) => Some(*flags),
        FlagsRequest::Open => None,
    }
}

/// `dohle` with its servers and tools as subcommands. Fails if this program cannot be run for the help of its servers.
pub(crate) fn command_line() -> anyhow::Result<Command> {
    let mut dohle = tools()?;
    let program = std::env::current_exe().context("cannot find the dohle executable")?;
    for words in SERVERS {
        dohle = with_server(dohle, words, server_help(&program, words)?.leak());
    }
    Ok(dohle)
}

fn server_help(program: &Path, words: &[&str]) -> anyhow::Result<String> {
    let asked = || format!("{} {} --help", program.display(), words.join(" "));
    let help = process::Command::new(program)
        .args(words)
        .arg("--help")
        .output()
        .with_context(asked)?;
    ensure!(help.status.success(), "{} exited with {}", asked(), help.status);
    Ok(String::from_utf8(help.stdout)?)
}

fn tools() -> anyhow::Result<Command> {
    let mut dohle = Command::new("dohle")
        .version(env!("CARGO_PKG_VERSION"))
        .about("Distributed event log that speaks the Apache Kafka protocol: its servers and its tools")
        .disable_help_subcommand(true);
    for tool in TOOLS {
        let flags = flags_of_tool(tool).with_context(|| format!("cannot get the options of {}", tool.name))?;
        dohle = dohle.subcommand(flags.name(tool.name));
    }
    Ok(dohle)
}

fn with_server(parent: Command, words: &[&'static str], help: &'static str) -> Command {
    match words {
        [] => parent,
        // Servers stand before tools.
        [name] => parent.subcommand(help_text::parse(name, help).display_order(0)),
        [group, rest @ ..] if parent.find_subcommand(group).is_some() => {
            parent.mut_subcommand(group, |group| with_server(group, rest, help))
        }
        [group, rest @ ..] => {
            let group = Command::new(group).about(help_text::summary(help)).subcommand_required(true);
            parent.subcommand(with_server(group, rest, help).display_order(0))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_tool_reports_its_flags_and_runs_as_usual_afterwards() {
        let dohle = tools().unwrap();
        assert_eq!(dohle.get_subcommands().count(), TOOLS.len());
        let topics = dohle.find_subcommand("topics").unwrap();
        assert!(topics.get_arguments().any(|flag| flag.get_long() == Some("replication-factor")));
        assert!(!hand_over(|| topics.clone()));
        dohle.debug_assert();
    }
}
