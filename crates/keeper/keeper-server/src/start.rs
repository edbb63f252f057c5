//! `dohle zookeeper start`: parses the arguments, runs a member, and shuts it down on a signal.

use std::ffi::OsString;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

use dohle_service::data_location::DataLocation;
use dohle_service::logging::{self, Filter, Format};
use dohle_service::process;
use dohle_service::signals::{Hangup, Signals};
use thiserror::Error;

use crate::config::{ConfigError, KeeperConfig};
use crate::server::{KeeperServer, StartError};

const USAGE: &str = "\
Runs keeper, a coordination service for the clients of ZooKeeper.

Usage: dohle zookeeper start ZOO.CFG

ZOO.CFG is a configuration file of ZooKeeper: clientPort and dataDir are enough.

Options:
  --check     validates the configuration, and exits; it binds no port and leaves the data directory alone
  -daemon     runs keeper in the background, with its output in zookeeper.out (NAME.out with -name NAME) in $LOG_DIR
              or ./logs
  -h, --help  prints this text
";

#[derive(Debug, Error)]
enum MainError {
    #[error("{0}\nTry `dohle zookeeper start --help`.")]
    Usage(String),
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error("cannot start the runtime: {0}")]
    Runtime(#[from] io::Error),
    #[error(transparent)]
    Start(#[from] StartError),
    #[error("this member failed: {0}")]
    Failed(String),
    #[error("dataDir: {0}")]
    EarlierData(String),
}

/// The arguments after `dohle zookeeper start`.
#[derive(Debug, Default, PartialEq, Eq)]
struct Arguments {
    file: PathBuf,
    /// This process exits when that one does.
    parent: Option<i32>,
    /// It was started in the background.
    outlives_terminal: bool,
    check: bool,
}

/// Runs one member until it is told to stop.
pub fn main_start(arguments: impl IntoIterator<Item = OsString>) -> ExitCode {
    let began = Instant::now();
    match run(arguments, began) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // Standard error may be closed.
            let _ = writeln!(io::stderr(), "dohle zookeeper start: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: impl IntoIterator<Item = OsString>, began: Instant) -> Result<(), MainError> {
    let Some(arguments) = parse(arguments)? else {
        print!("{USAGE}");
        return Ok(());
    };
    if let Some(parent) = arguments.parent
        && !process::hang_up_when_parent_exits(parent)?
    {
        return Ok(());
    }
    let loaded = KeeperConfig::load(&arguments.file)?;
    logging::start(Format::Text, Filter::from_env_without_openraft("info"));
    if arguments.check {
        loaded.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
        println!("The configuration of keeper {} is valid.", loaded.config.member);
        return Ok(());
    }
    let version = dohle_protocol::version::description();
    tracing::info!("dohle {version} starts as keeper {}", loaded.config.member);
    loaded.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    process::raise_open_files_limit();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .thread_name("dohle-keeper")
        .build()?;
    let outcome = runtime.block_on(serve(loaded.config, arguments.outlives_terminal, began));
    // Do not wait for a disk that may hang.
    runtime.shutdown_background();
    outcome
}

async fn serve(config: KeeperConfig, outlives_terminal: bool, began: Instant) -> Result<(), MainError> {
    let mut signals = Signals::listen(if outlives_terminal { Hangup::Ignore } else { Hangup::Receive })?;
    let (member, data) = (config.member, config.data_dir.display().to_string());
    let location = check_location(&config).map_err(MainError::EarlierData)?;
    let server = tokio::select! {
        started = KeeperServer::start(config) => started?,
        _ = signals.recv() => return Ok(()),
    };
    location.iter().for_each(DataLocation::record);
    let addresses: Vec<String> = server.addresses().iter().map(ToString::to_string).collect();
    // Standard output may be closed.
    let _ = writeln!(
        io::stdout(),
        "dohle keeper {member} is ready after {} ms on {}, data in {data}",
        began.elapsed().as_millis(),
        addresses.join(", ")
    );
    tokio::select! {
        failure = server.failed() => return Err(MainError::Failed(failure)),
        _ = signals.recv() => {}
    }
    tracing::info!("shutting down; a second signal forces an immediate exit");
    tokio::select! {
        ended = server.shutdown() => Ok(ended?),
        _ = signals.recv() => Ok(()),
    }
}

/// Fails if `dataDir` is empty because the working directory has changed, or because its volume is not mounted.
fn check_location(config: &KeeperConfig) -> Result<Option<DataLocation>, String> {
    let address = config.client.as_ref().or(config.secure.as_ref().map(|secure| &secure.address));
    let port = address.map(|address| address.port).filter(|port| *port != 0);
    let location = port.and_then(|port| DataLocation::of(&format!("keeper-{}-{port}", config.member), &config.data_dir));
    if let Some(location) = &location {
        let has_data = |dir: &Path| dir.join(crate::server::DIR).exists();
        location.check_working_directory(has_data)?;
        location.check_volume(has_data)?;
    }
    Ok(location)
}

/// `None` means `--help`.
fn parse(arguments: impl IntoIterator<Item = OsString>) -> Result<Option<Arguments>, MainError> {
    let mut file = None;
    let mut parsed = Arguments::default();
    for argument in arguments {
        let text = argument.to_string_lossy();
        if let Some(id) = text.strip_prefix("--end-with-parent=") {
            let id = id
                .parse()
                .map_err(|_| MainError::Usage(format!("{text}: it must be the id of a process")))?;
            parsed.parent = Some(id);
            continue;
        }
        match &*text {
            "-h" | "--help" => return Ok(None),
            "--check" => parsed.check = true,
            "--outlive-terminal" => parsed.outlives_terminal = true,
            unknown if unknown.starts_with('-') => return Err(MainError::Usage(format!("unknown option {unknown}"))),
            _ if file.is_some() => return Err(MainError::Usage(format!("{text}: only one configuration file can be given"))),
            _ => file = Some(PathBuf::from(&argument)),
        }
    }
    let missing = || MainError::Usage("a configuration file is needed, such as config/zookeeper.properties".to_owned());
    parsed.file = file.ok_or_else(missing)?;
    Ok(Some(parsed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_of_start() {
        let parse = |arguments: &[&str]| parse(arguments.iter().map(OsString::from));
        let parsed = parse(&["--end-with-parent=7", "zoo.cfg", "--outlive-terminal"]).unwrap().unwrap();
        assert_eq!(
            (parsed.file.as_path(), parsed.parent, parsed.outlives_terminal),
            (Path::new("zoo.cfg"), Some(7), true)
        );
        assert!(parse(&["a", "--help"]).unwrap().is_none());
        for (arguments, part) in [
            (&[][..], "a configuration file is needed"),
            (&["a", "b"], "only one configuration file"),
            (&["--nonsense"], "unknown option --nonsense"),
            (&["--end-with-parent=x"], "id of a process"),
        ] {
            let error = parse(arguments).unwrap_err().to_string();
            assert!(error.contains(part), "{arguments:?}: {error}");
        }
    }
}
