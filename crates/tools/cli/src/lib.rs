//! Every command-line tool, with Kafka's flags, output and exit codes.
//!
//! It must not know the broker: tools talk to servers through `dohle_client`, to ZooKeeper through `dohle_keeper_client`, and to files through
//! `dohle_storage` and `dohle_protocol` (dumping and formatting, offline).
//!
//! Start at [`run`] and [`tool`] (the list of tools); each tool is one file under [`commands`], and `arguments` says how all of
//! them read their flags and report what is wrong.

// First, since its macros hold for the modules that follow.
#[macro_use]
mod terminal;

mod arguments;
mod cluster_file;
mod commands;
mod connect;
mod controller_listeners;
mod feature_catalog;
mod group_tools;
mod help;
mod input_file;
mod json_events;
mod limits;
mod line_source;
mod listing;
mod manual;
mod metrics_table;
mod missing_topic;
mod output;
mod pacing;
mod private_files;
mod process_handle;
mod profiles;
mod progress;
mod prove;
mod retired_flags;
mod schema_registry;
mod schema_validation;
mod secrets;
mod stop_signal;
mod table;
mod time_text;
mod tool;
mod topic_pattern;
mod unreadable_logs;
mod zookeeper;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

pub use commands::status::status_as_json;
use dohle_protocol::version;
use dohle_service::logging;
pub use manual::command_reference;
pub use profiles::{add_profile, warn_of_unused_profile};
pub use secrets::secret_start;
use tool::{TOOLS, Tool};

/// Runs the tool that the arguments name (the first one is the program), and returns what it exits with.
pub fn run(arguments: Vec<OsString>) -> ExitCode {
    // The client logs its warnings to stderr. `DOHLE_LOG=debug` shows more.
    logging::start(logging::Format::Brief, logging::Filter::from_env_or("warn"));
    let mut arguments = arguments.into_iter();
    let program = arguments.next().unwrap_or_default();
    let program = Path::new(&program).file_stem().and_then(|name| name.to_str()).unwrap_or_default();
    // Called by the name of one of Kafka's scripts.
    if let Some(code) = program
        .strip_prefix("kafka-")
        .and_then(|name| run_named(name, arguments.as_slice()))
    {
        return code;
    }
    let Some(name) = arguments.next() else {
        eprint!("{}", help::overview(false));
        return ExitCode::FAILURE;
    };
    match name.to_str() {
        Some("help" | "--help" | "-h") => output::print_and_exit(&help::overview(arguments.any(|word| word == "--all"))),
        Some("version" | "--version" | "-V") => output::print_and_exit(&format!("dohle {}\n", version::description())),
        Some(server @ ("rest" | "schema-registry")) => {
            eprintln!("dohle {server} has one action: dohle {server} start");
            ExitCode::FAILURE
        }
        tool => tool.and_then(|name| run_named(name, arguments.as_slice())).unwrap_or_else(|| {
            eprintln!("{}", help::unknown_tool(&name.to_string_lossy()));
            ExitCode::FAILURE
        }),
    }
}

/// `None` if no tool has this name or alias.
fn run_named(name: &str, arguments: &[OsString]) -> Option<ExitCode> {
    let mut arguments = arguments.to_vec();
    let name = schema_registry::expand_alias(name, &mut arguments).unwrap_or(name);
    Some(find(name)?.run(&arguments))
}

fn find(name: &str) -> Option<&'static Tool> {
    TOOLS.iter().find(|tool| tool.name == name)
}
