//! `dohle zookeeper shell` runs the commands of ZooKeeper's `zkCli.sh`; `dohle zookeeper stop` stops local keepers.

use std::ffi::OsString;
use std::io::{BufRead, IsTerminal, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use clap::{Args, Parser, Subcommand};
use dohle_keeper_client::Ensemble;
use tokio::sync::mpsc;

use crate::arguments::run_tool;
use crate::commands::server_stop::{Kind, stop, without_daemon_flag};
use crate::connect::block_on;
use crate::limits;
use crate::profiles::{self, KEEPER_KEY};
use crate::zookeeper::connect;

mod command;
mod members;
mod print;
mod server_file;
mod words;

use command::{Failure, Shell};
use server_file::ServerFile;

/// Read and change znodes, and start and stop keeper.
#[derive(Debug, Parser)]
#[command(
    name = "dohle zookeeper",
    version,
    arg_required_else_help = true,
    after_help = "dohle zookeeper start ZOO.CFG runs a keeper\n\
                  dohle zookeeper import DATADIR ZOO.CFG imports the data of a ZooKeeper\n\
                  dohle zookeeper recover ZOO.CFG starts a new ensemble from a surviving member"
)]
struct ZookeeperArgs {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Run one command, or read commands from standard input
    #[command(after_help = command::HELP)]
    Shell(ShellArgs),
    /// Stop the keepers on this machine
    Stop {
        /// Only the one with this dataDir
        #[arg(long, value_name = "DIR")]
        data_dir: Option<PathBuf>,
        /// Only the one with the dataDir of this file
        #[arg(long, value_name = "ZOO.CFG", conflicts_with = "data_dir")]
        config: Option<PathBuf>,
    },
    /// Print the mode of the server that a file configures: standalone, leader, follower or observer
    Status {
        /// The server's configuration file
        #[arg(value_name = "ZOO.CFG")]
        config: PathBuf,
    },
}

#[derive(Debug, Args)]
struct ShellArgs {
    /// The connection string: servers and an optional chroot. Without it, zookeeper.connect of --profile NAME or of the current profile
    #[arg(value_name = "HOST:PORT,...[/PATH]")]
    server: Ensemble,
    /// The command with its options
    #[arg(value_name = "COMMAND", trailing_var_arg = true, allow_hyphen_values = true)]
    command: Vec<String>,
}

pub(crate) fn run(arguments: &[OsString]) -> ExitCode {
    let arguments = match with_ensemble_of_profile(without_daemon_flag(arguments)) {
        Ok(arguments) => arguments,
        Err(error) => {
            eprintln!("{error:#}");
            return ExitCode::FAILURE;
        }
    };
    run_tool(&arguments, |args: &ZookeeperArgs| match &args.action {
        Action::Shell(shell) => block_on(run_shell(shell)),
        Action::Stop { config: Some(file), .. } => match ServerFile::read(file)?.data_dir()? {
            dir if dir.is_dir() => stop(Kind::Keeper, Some(&dir)),
            _ => {
                println!("No server to stop");
                Ok(ExitCode::FAILURE)
            }
        },
        Action::Stop { data_dir, .. } => stop(Kind::Keeper, data_dir.as_deref()),
        Action::Status { config } => block_on(ServerFile::read(config)?.print_status()),
    })
}

/// Inserts the connection string, if the shell's command or nothing stands in its place.
fn with_ensemble_of_profile(arguments: Vec<OsString>) -> anyhow::Result<Vec<OsString>> {
    if arguments.first().is_none_or(|action| action != "shell") {
        return Ok(arguments);
    }
    // Behind a server, every word belongs to the command.
    let lacks_server = |word: &OsString| {
        word.to_str()
            .is_some_and(|word| command::is_command(word) || word.starts_with("--profile"))
    };
    if !arguments.get(1).is_none_or(lacks_server) {
        return Ok(arguments);
    }
    let (named, mut arguments) = profiles::take_flag(&arguments)?;
    if let Some(target) = profiles::choose(named.as_deref(), false, false)? {
        let missing = || {
            format!(
                "{} names no keeper: add {KEEPER_KEY} to its settings, or pass HOST:PORT",
                target.source
            )
        };
        let ensemble = target.keeper.as_deref().with_context(missing)?.trim();
        target.announce(ensemble);
        arguments.insert(1, ensemble.into());
    }
    Ok(arguments)
}

async fn run_shell(args: &ShellArgs) -> anyhow::Result<ExitCode> {
    println!("Connecting to {}", args.server);
    let session = connect(&args.server).await?;
    // Scripts count the lines before the answer.
    println!("\nWATCHER::\n\nWatchedEvent state:SyncConnected type:None path:null");
    let mut shell = Shell::new(session);
    let code = if args.command.is_empty() {
        converse(&mut shell, &args.server).await?
    } else {
        execute(&mut shell, &args.command).await?
    };
    shell.session.close(limits::ZOOKEEPER_FAREWELL).await;
    Ok(code)
}

/// Says what is wrong on standard error, and goes on.
async fn execute(shell: &mut Shell, words: &[String]) -> anyhow::Result<ExitCode> {
    match shell.execute(words).await {
        Ok(output) => {
            let mut out = crate::output::stdout();
            out.write_all(&output)?;
            out.flush()?;
            Ok(ExitCode::SUCCESS)
        }
        Err(failure) => {
            eprintln!("{failure}");
            // As the shell of the system reports it, and ZooKeeper's does.
            Ok(ExitCode::from(if matches!(failure, Failure::NoSuchCommand(_)) { 127 } else { 1 }))
        }
    }
}

/// Until the input ends, or asks to stop. The exit code is that of the last command.
async fn converse(shell: &mut Shell, server: &Ensemble) -> anyhow::Result<ExitCode> {
    let prompts = std::io::stdin().is_terminal();
    let mut lines = lines_of_stdin();
    let mut code = ExitCode::SUCCESS;
    loop {
        if prompts {
            print!("[zk: {server}] ");
            std::io::stdout().flush()?;
        }
        let Some(line) = lines.recv().await else { return Ok(code) };
        let words = words::split(&line);
        match words.first().map(String::as_str) {
            None => {}
            Some("quit" | "close") => return Ok(code),
            Some(_) => code = execute(shell, &words).await?,
        }
    }
}

fn lines_of_stdin() -> mpsc::Receiver<String> {
    let (sender, lines) = mpsc::channel(1);
    std::thread::spawn(move || {
        let mut input = std::io::stdin().lock();
        let mut line = Vec::new();
        while input.read_until(b'\n', &mut line).is_ok_and(|length| length > 0) {
            let text = String::from_utf8_lossy(&std::mem::take(&mut line)).into_owned();
            if sender.blocking_send(text).is_err() {
                return;
            }
        }
    });
    lines
}
