//! The `dohle` binary: `start` runs a node, `rest start` a standalone REST proxy, `zookeeper start` keeper, `zookeeper import` imports
//! ZooKeeper's data, `adopt` takes over a Kafka node, `restore` starts over from tiered storage, `agent` collects events, `tables` writes
//! Iceberg tables, and everything else is a tool.

mod daemon;
mod embedded;
#[cfg(test)]
mod git_head;
#[cfg(all(target_env = "gnu", not(feature = "jemalloc")))]
mod glibc_allocator;
#[cfg(target_env = "gnu")]
mod host_names;
mod listed_arguments;
mod schema_registry;
mod test_node;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use daemon::{ScriptOptions, Server};
use embedded::Embedded;

#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    #[cfg(target_os = "linux")]
    if let Some(status) = dohle_container::init::run_if_process_one() {
        return status;
    }
    #[cfg(target_env = "gnu")]
    host_names::use_built_in_sources();
    // Set by `build.rs`.
    if let Some(commit) = option_env!("DOHLE_COMMIT").filter(|commit| !commit.is_empty()) {
        dohle_protocol::version::set_commit(commit);
    }
    let arguments: Vec<OsString> = with_help_flag(std::env::args_os().collect());
    listed_arguments::hide_secrets();
    match command(&arguments) {
        Command::Start(rest) => start(Server::Node, rest),
        Command::ServerStart(rest) => start(Server::Node, &[&["--announce-as-kafka".into()], rest].concat()),
        Command::KeeperStart(rest) => start(Server::Keeper, rest),
        Command::Adopt(rest) => dohle_adopt::main_adopt(rest.iter().cloned()),
        Command::Restore(rest) => dohle_restore::main_restore(rest.iter().cloned()),
        Command::KeeperImport(rest) => dohle_keeper_server::main_import(rest.iter().cloned()),
        Command::KeeperRecover(rest) => dohle_keeper_server::main_recover(rest.iter().cloned()),
        Command::RestStart(rest) => start(Server::Proxy, rest),
        Command::RegistryStart(rest) => start(Server::Registry, rest),
        Command::Tables(rest) => {
            #[cfg(all(target_env = "gnu", not(feature = "jemalloc")))]
            glibc_allocator::release_large_buffers();
            dohle_broker_startup::memory::follow_cgroup();
            let memory = dohle_table_runtime::Memory::Own(dohle_broker_startup::memory::limit());
            dohle_table_runtime::main_tables(rest, memory, dohle_cli::add_profile)
        }
        Command::Agent(rest) => dohle_agent::main_agent(rest.iter().cloned()),
        Command::FlumeNg(rest) => dohle_agent::main_flume_ng(rest.iter().cloned()),
        Command::TestNode(rest) => test_node::run(rest),
        Command::Tool => dohle_cli::run(arguments),
    }
}

/// `dohle help TOOL` is `dohle TOOL --help`. `dohle rest` and `dohle schema-registry` have one action, whose help is their own.
fn with_help_flag(mut arguments: Vec<OsString>) -> Vec<OsString> {
    let words: Vec<&str> = arguments.iter().map(|word| word.to_str().unwrap_or_default()).collect();
    let program = words
        .first()
        .and_then(|path| Path::new(path).file_stem()?.to_str())
        .unwrap_or_default();
    let is_script = program == "flume-ng" || program.starts_with("kafka-") || program.starts_with("zookeeper-");
    match words.get(1..).unwrap_or_default() {
        _ if is_script => {}
        ["help", "--all"] => {}
        [server] | [server, "--help" | "-h" | "help"] | ["help", server] if matches!(*server, "rest" | "schema-registry") => {
            let asked = [*server, "start", "--help"].map(OsString::from);
            arguments.truncate(1);
            arguments.extend(asked);
        }
        ["help", _, ..] => {
            arguments.remove(1);
            arguments.push("--help".into());
        }
        _ => {}
    }
    arguments
}

fn start(server: Server, arguments: &[OsString]) -> ExitCode {
    let options = ScriptOptions::take(server, arguments);
    if matches!(server, Server::Proxy | Server::Registry) {
        dohle_cli::warn_of_unused_profile(arguments);
    }
    match server {
        _ if options.is_daemon => options.start_in_background(),
        Server::Node => dohle_broker_startup::main_start(options.arguments, Box::<Embedded>::default()),
        Server::Keeper => dohle_keeper_server::main_start(options.arguments),
        Server::Proxy => dohle_rest::main_start(options.arguments),
        Server::Registry => dohle_rest::main_start_registry(options.arguments),
    }
}

/// What is asked for, with the arguments after it.
enum Command<'a> {
    Start(&'a [OsString]),
    /// As Kafka's script is called.
    ServerStart(&'a [OsString]),
    RestStart(&'a [OsString]),
    RegistryStart(&'a [OsString]),
    KeeperStart(&'a [OsString]),
    Adopt(&'a [OsString]),
    Restore(&'a [OsString]),
    KeeperImport(&'a [OsString]),
    KeeperRecover(&'a [OsString]),
    Tables(&'a [OsString]),
    Agent(&'a [OsString]),
    /// As Flume's script is called.
    FlumeNg(&'a [OsString]),
    TestNode(&'a [OsString]),
    Tool,
}

/// By a subcommand, or by calling the binary by the name of Kafka's script.
fn command(arguments: &[OsString]) -> Command<'_> {
    let program = arguments.first().and_then(|path| Path::new(path).file_stem()).unwrap_or_default();
    if program == "kafka-server-start" {
        return Command::ServerStart(&arguments[1..]);
    }
    if program == "zookeeper-server-start" {
        return Command::KeeperStart(&arguments[1..]);
    }
    if program == "flume-ng" {
        return Command::FlumeNg(&arguments[1..]);
    }
    let word = |index: usize| arguments.get(index).and_then(|word| word.to_str());
    match (word(1), word(2)) {
        (Some("start"), _) => Command::Start(&arguments[2..]),
        (Some("server-start"), _) => Command::ServerStart(&arguments[2..]),
        (Some("rest"), Some("start")) => Command::RestStart(&arguments[3..]),
        (Some("schema-registry"), Some("start")) => Command::RegistryStart(&arguments[3..]),
        (Some("test-node"), _) => Command::TestNode(&arguments[2..]),
        (Some("adopt"), _) => Command::Adopt(&arguments[2..]),
        (Some("restore"), _) => Command::Restore(&arguments[2..]),
        (Some("tables"), _) => Command::Tables(&arguments[2..]),
        (Some("agent"), _) => Command::Agent(&arguments[2..]),
        (Some("flume-ng"), _) => Command::FlumeNg(&arguments[2..]),
        (Some("zookeeper"), Some("start")) => Command::KeeperStart(&arguments[3..]),
        (Some("zookeeper"), Some("import")) => Command::KeeperImport(&arguments[3..]),
        (Some("zookeeper"), Some("recover")) => Command::KeeperRecover(&arguments[3..]),
        _ => Command::Tool,
    }
}
