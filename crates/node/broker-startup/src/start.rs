//! `dohle start`: parses the command line, runs a node, and shuts it down on a signal.

use std::ffi::OsString;
use std::io::{IsTerminal, Write};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::pin::Pin;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Instant;

use dohle_broker_admin::logging;
use dohle_client_core::SecurityProtocol;
use dohle_container::zookeeper::Guard;
use dohle_container::{InitialTopics, published_port};
use dohle_controller_runtime::identity;
use dohle_node_config::config::{
    ConfigError, Listener, Listeners, NodeConfig, Overrides, Secured, advertised, must_stay_protected, not_enforced,
};
use dohle_node_config::memory;
use dohle_service::logging::Format;
use dohle_service::process;
use dohle_service::ready_file::ReadyFile;
use dohle_service::signals::{Hangup, Signals};
use dohle_storage::{LogDirError, RealDisk, StartupWatch};
use thiserror::Error;

use crate::spare_workers::{self, NodeRuntime};
use crate::{Broker, StartError, log_directories};
use earlier_data::EarlierData;

mod check;
mod container;
mod earlier_data;

const USAGE: &str = "\
Runs a node: a broker, a controller, or both in one process (process.roles).

Usage: dohle start [server.properties] [OPTIONS]

Without a file the node listens on localhost:9092 and keeps its data in ./dohle-data.

Options:
  --set KEY=VALUE       sets a configuration key over the file; may be given several times (--override is the same)
  --data-dir DIR        the data directory (log.dirs)
  --listen HOST:PORT    where clients connect (listeners)
  --secure              requires TLS and SASL authentication; see dohle-data/security/admin.properties
  --join FILE           joins a cluster that was started with --secure; FILE is a copy of dohle-data/security/join.token there
  --secrets DIR         like --secure, with the files of `dohle generate-secrets` and controller.quorum.voters instead of a join token
  --certificate-name N  adds a host name, *.DOMAIN or an IP address to the certificate of --secure; may be given several times
  --check               validates the configuration, and exits; it binds no port and leaves the data directory alone
  --kafka-env           takes settings from KAFKA_* variables and the cluster id from CLUSTER_ID, as Kafka's container images do
  --container           like --kafka-env, and also uses the files and volumes that are mounted where those images expect them
  --write-config FILE   writes the settings of --kafka-env or --container to FILE, and exits
  --log-level LEVEL     error, warn, info, debug or trace, or a list such as info,dohle_broker=debug [env: DOHLE_LOG]
  --log-format FORMAT   text or json
  -daemon               runs the node in the background; its output goes to kafkaServer.out (-name NAME: to NAME.out) in
                        the directory LOG_DIR of the environment, or ./logs
  -h, --help            prints this text
";

#[derive(Debug, Default, PartialEq, Eq)]
struct Arguments {
    properties: Option<PathBuf>,
    overrides: Overrides,
    secure: bool,
    join: Option<PathBuf>,
    secrets: Option<PathBuf>,
    kafka_env: bool,
    container: bool,
    /// Set by `kafka-server-start.sh`, whose callers wait for Kafka's log messages.
    announces_as_kafka: bool,
    write_config: Option<PathBuf>,
    check: bool,
    log_level: Option<String>,
    log_format: Format,
    /// What the node's lifetime is tied to. Only `dohle dev` (the parent process) and `-daemon` (nothing) change the default.
    lifetime: Lifetime,
    help: bool,
}

/// The startup steps beyond the node itself. Most are for a configuration that was written for Kafka's images or for ZooKeeper mode.
struct Extras {
    earlier_data: EarlierData,
    kafka_env: bool,
    announces_as_kafka: bool,
    topics: InitialTopics,
    guard: Option<Guard>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Lifetime {
    #[default]
    Terminal,
    /// The node ends with its parent process, which has this id.
    Parent(i32),
    /// The node runs in the background, and outlives its terminal.
    Unbound,
}

impl Lifetime {
    fn hangup(self) -> Hangup {
        match self {
            Lifetime::Terminal => Hangup::ReceiveUnlessIgnored,
            Lifetime::Parent(_) => Hangup::Receive,
            Lifetime::Unbound => Hangup::Ignore,
        }
    }
}

#[derive(Debug, Error)]
enum MainError {
    #[error("{0}\nTry `dohle start --help`.")]
    Usage(String),
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error("{0:#}")]
    Container(#[from] anyhow::Error),
    #[error("{0}")]
    Logging(logging::InvalidLevel),
    #[error("failed to start the async runtime: {0}")]
    Runtime(std::io::Error),
    #[error(transparent)]
    Start(#[from] StartError),
    #[error("{0}")]
    Companion(String),
    #[error("{0}")]
    EarlierData(String),
    #[error(
        "this node exits because it can no longer follow the cluster metadata: {0}. If its disk is full or broken, fix that and start the node again"
    )]
    Quorum(String),
    #[error("this node exits because another process has registered as broker {0}: each needs a node.id of its own")]
    Superseded(i32),
    #[error(
        "this node has stopped before its followers had caught up, so up to {0} records that were acknowledged with acks=1 may be lost. Its \
         log names the partitions"
    )]
    Abandoned(i64),
}

/// A service that is embedded in the broker's process. It starts after the client listeners, and stops before them.
///
/// Used as a trait object: with a type parameter, most of the node would be compiled in the caller's crate.
pub trait Companion {
    /// Validates the service's settings without starting anything.
    fn check(&self, config: &NodeConfig) -> Result<(), String>;

    /// Starts the service. `bootstrap` is this node's address. On an error the node exits.
    fn start<'a>(
        &'a mut self,
        broker: &'a Broker,
        config: &'a NodeConfig,
        bootstrap: &'a str,
    ) -> Pin<Box<dyn Future<Output = Result<(), String>> + 'a>>;

    fn shutdown(self: Box<Self>) -> Pin<Box<dyn Future<Output = ()>>>;
}

/// Runs a node until it receives a signal; `arguments` are those after the name of the command.
pub fn main_start(arguments: Vec<OsString>, companion: Box<dyn Companion>) -> ExitCode {
    let began = Instant::now();
    match run(arguments, companion, began) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // Ignore a write error: standard error may be closed.
            let _ = writeln!(std::io::stderr(), "dohle start: {error}{}", lock_holder(&error));
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: Vec<OsString>, companion: Box<dyn Companion>, began: Instant) -> Result<(), MainError> {
    let mut arguments = parse(arguments)?;
    if arguments.help {
        print!("{USAGE}");
        return Ok(());
    }
    if let Lifetime::Parent(parent) = arguments.lifetime
        && !process::hang_up_when_parent_exits(parent).map_err(MainError::Runtime)?
    {
        return Ok(());
    }
    let setup = arguments.kafka_env.then(|| container::read(&mut arguments)).transpose()?;
    if let (Some(setup), Some(file)) = (&setup, &arguments.write_config) {
        return Ok(setup.write_properties(file)?);
    }
    ReadyFile::remove_stale();
    memory::follow_cgroup();
    if arguments.check {
        return check::run(arguments, &*companion);
    }
    let (mut config, warnings, secured) = load(&arguments)?;
    let earlier_data = EarlierData::check(&config)?;
    logging::start(arguments.log_format, arguments.log_level.as_deref()).map_err(MainError::Logging)?;
    let disk_watch = log_directories::watch_startup(&config, Arc::new(RealDisk::default()));
    check_cluster_id(&config)?;
    process::raise_open_files_limit();
    let runtime = NodeRuntime::start(config.log_dirs.len()).map_err(MainError::Runtime)?;
    let mut extras = Extras {
        earlier_data,
        kafka_env: false,
        announces_as_kafka: arguments.announces_as_kafka,
        topics: InitialTopics::default(),
        guard: None,
    };
    if !runtime.block_on(container::find_cluster(&mut config, &mut arguments, secured.is_some(), &mut extras))? {
        return Ok(());
    }
    extras.earlier_data.check_volume(&config)?;
    tracing::info!("{}", first_line(&config));
    log_memory_limit();
    let ignored = match setup {
        Some(setup) => {
            setup.write_users(&config)?;
            (extras.kafka_env, extras.topics) = (true, setup.topics);
            setup.warnings
        }
        None => config.ignored_variables(std::env::vars_os()).into_iter().collect(),
    };
    let of_addresses = advertised::warnings(&config)
        .into_iter()
        .chain(published_port::advice(&config.listeners));
    for warning in warnings.into_iter().chain(ignored).chain(of_addresses) {
        tracing::warn!("{warning}");
    }
    let outcome = runtime.block_on(async {
        let stop = Signals::listen(arguments.lifetime.hangup()).map_err(MainError::Runtime)?;
        config.listeners.fetch_token_keys();
        let secured = secured.map(Arc::new);
        if let Some(secured) = secured.clone() {
            tokio::spawn(secured.keep_renewed());
        }
        serve(config, companion, stop, began, secured, extras, disk_watch).await
    });
    if outcome.is_err() || spare_workers::is_any_disk_stalled() {
        // Do not wait for a disk that may hang.
        runtime.shutdown_background();
    }
    outcome
}

fn log_memory_limit() {
    if let Some(limit) = memory::limit() {
        let (mebibytes, percent) = (limit >> 20, memory::budget(100));
        tracing::info!("the cgroup limits memory to {mebibytes} MiB, so the default memory budgets are reduced to {percent}%");
    }
}

/// The first log line, with node id, cluster and data directories. New directories are marked, so that an unmounted volume is noticed.
fn first_line(config: &NodeConfig) -> String {
    let described = config.log_dirs.iter().map(|dir| {
        let is_new = match std::fs::read_dir(dir) {
            // A new ext4 volume has `lost+found`, and the volume of the container image has the link `opt`.
            Ok(mut entries) => {
                entries.all(|entry| entry.is_ok_and(|entry| entry.file_name() == "lost+found" || entry.file_name() == "opt"))
            }
            Err(error) => error.kind() == std::io::ErrorKind::NotFound,
        };
        let dir = std::path::absolute(dir).unwrap_or_else(|_| dir.clone());
        format!("{}{}", dir.display(), if is_new { " (new)" } else { "" })
    });
    let cluster = match identity::cluster_id(&RealDisk::default(), &config.log_dirs) {
        Ok(Some(id)) => format!("of cluster {id}"),
        Ok(None) => "of no cluster yet".to_owned(),
        Err(_) => "of several clusters".to_owned(),
    };
    let version = dohle_protocol::version::description();
    let data = described.collect::<Vec<_>>().join(", ");
    format!("dohle {version} starts as node {} {cluster}, data in {data}", config.node_id)
}

fn load(arguments: &Arguments) -> Result<(NodeConfig, Vec<String>, Option<Secured>), ConfigError> {
    let loaded = load_in_mode(arguments)?;
    not_enforced::check(loaded.0.values.as_map())?;
    Ok(loaded)
}

fn load_in_mode(arguments: &Arguments) -> Result<(NodeConfig, Vec<String>, Option<Secured>), ConfigError> {
    let file = arguments.properties.as_deref();
    if let Some(secrets) = &arguments.secrets {
        if arguments.join.is_some() {
            return Err(ConfigError::Rule("only one of --secrets and --join can be given".to_owned()));
        }
        let (config, warnings, secured) = Secured::load_provided(file, &arguments.overrides, secrets)?;
        return Ok((config, warnings, Some(secured)));
    }
    if arguments.secure || arguments.join.is_some() {
        let (config, warnings, secured) = Secured::load(file, &arguments.overrides, arguments.join.as_deref())?;
        return Ok((config, warnings, Some(secured)));
    }
    if !arguments.overrides.certificate_names.is_empty() {
        return Err(ConfigError::Rule("--certificate-name needs --secure".to_owned()));
    }
    let (config, warnings) = NodeConfig::load(file, &arguments.overrides)?;
    must_stay_protected(&config)?;
    Ok((config, warnings, None))
}

/// Rejects the data of a cluster other than the one that `CLUSTER_ID` names.
fn check_cluster_id(config: &NodeConfig) -> Result<(), ConfigError> {
    let Some(configured) = &config.cluster_id else { return Ok(()) };
    match identity::cluster_id(&RealDisk::default(), &config.log_dirs) {
        Ok(Some(stored)) if stored != *configured => Err(ConfigError::Rule(format!(
            "CLUSTER_ID is {configured}, but the data in {} belongs to cluster {stored}. Correct the variable, or use another directory",
            config.log_dirs[0].display()
        ))),
        _ => Ok(()),
    }
}

/// Names the process that holds the lock on a directory.
fn lock_holder(error: &MainError) -> String {
    let (MainError::Start(StartError::LogDir(LogDirError::Locked { path }))
    | MainError::Config(ConfigError::LogDir(LogDirError::Locked { path }))) = error
    else {
        return String::new();
    };
    identity::lock_holder(path)
        .map(|pid| format!("; the lock is held by pid {pid}"))
        .unwrap_or_default()
}

async fn serve(
    config: NodeConfig,
    mut companion: Box<dyn Companion>,
    mut stop: Signals,
    began: Instant,
    secured: Option<Arc<Secured>>,
    extras: Extras,
    disk_watch: Option<StartupWatch>,
) -> Result<(), MainError> {
    let data = Vec::from_iter(config.log_dirs.iter().map(|dir| dir.display().to_string())).join(", ");
    let node_id = config.node_id;
    let broker = tokio::select! {
        started = Broker::start(config.clone()) => started?,
        // Startup may wait indefinitely for other nodes.
        signal = stop.recv() => {
            tracing::info!("{}: stopped before the node was ready", signal.name());
            return Ok(());
        }
    };
    drop(disk_watch);
    extras.earlier_data.record_start();
    if let Some(secured) = secured.clone() {
        keep_token_current(&broker, secured);
    }
    if let Some(address) = own_address(&broker, &config)
        && let Err(reason) = companion.start(&broker, &config, &address).await
    {
        broker.shutdown().await;
        return Err(MainError::Companion(reason));
    }
    broker.create_topics(extras.topics).await;
    let addresses = addresses(&broker, &config);
    let ready_file = ReadyFile::create();
    for sentence in open_to_all(&config.listeners).iter().chain(&config.not_enforced) {
        tracing::warn!("{sentence}");
    }
    // Ignore a write error: standard output may be closed.
    let _ = writeln!(
        std::io::stdout(),
        "dohle node {node_id} is ready after {} ms on {addresses}, data in {data}",
        began.elapsed().as_millis()
    );
    if extras.kafka_env {
        container::announce(&broker, &config);
    } else if extras.announces_as_kafka {
        container::announce_start(&config);
    }
    if let Some(secured) = secured {
        // Print secrets only to a terminal: other users may be able to read a log file.
        let announcement = secured.announcement(std::io::stdout().is_terminal());
        let _ = writeln!(std::io::stdout(), "{announcement}");
    }
    let name = tokio::select! {
        signal = stop.recv() => signal.name(),
        // Exit without a controlled shutdown, which needs the quorum. Other brokers can then take over at once.
        failure = broker.failed() => return Err(MainError::Quorum(failure)),
        () = broker.superseded() => return Err(MainError::Superseded(node_id)),
        error = extras.earlier_data.claimed(&broker, &config) => return Err(error),
        Some(error) = second_cluster(extras.guard, &config) => return Err(error.into()),
    };
    tracing::info!("{name}: stopping; a second signal ends the process at once");
    stop.exit_on_next();
    drop(ready_file);
    companion.shutdown().await;
    shut_down(broker).await
}

async fn shut_down(broker: Broker) -> Result<(), MainError> {
    let abandoned = broker.shutdown().await;
    tracing::info!("stopped");
    match abandoned {
        0 => Ok(()),
        records => Err(MainError::Abandoned(records)),
    }
}

/// Waits until brokers of a different cluster register in the same ZooKeeper, and returns that error. Without `guard` it returns `None`.
async fn second_cluster(guard: Option<Guard>, config: &NodeConfig) -> Option<anyhow::Error> {
    let guard = guard?;
    let cluster_id = identity::cluster_id(&RealDisk::default(), &config.log_dirs).ok()??;
    Some(guard.violated(&cluster_id).await)
}

/// The client listeners, or the controller listeners of a node that is no broker.
fn addresses(broker: &Broker, config: &NodeConfig) -> String {
    let clients = broker.listeners().iter();
    let mut addresses: Vec<String> = clients.map(|(name, address)| format!("{name}://{address}")).collect();
    if !config.roles.broker {
        let controllers = config.listeners.controllers.iter();
        addresses.extend(controllers.map(|listener| format!("{}://{}", listener.name, listener.bind)));
    }
    addresses.join(", ")
}

fn keep_token_current(broker: &Broker, secured: Arc<Secured>) {
    broker.follow_voters(move |voters| {
        if let Err(error) = secured.write_token(voters) {
            tracing::warn!("failed to update the controllers in the join token: {error}");
        }
    });
}

/// The warning about listeners that other machines can reach without encryption or authentication, if there are any.
fn open_to_all(listeners: &Listeners) -> Option<String> {
    let is_open = |listener: &&Listener| {
        let is_outside = |address: &SocketAddr| !address.ip().is_loopback();
        listener.protocol == SecurityProtocol::Plaintext && listener.bind.socket_addresses().iter().flatten().any(is_outside)
    };
    let open = listeners.clients.iter().chain(&listeners.controllers).filter(is_open);
    let open: Vec<String> = open.map(|listener| format!("{}://{}", listener.name, listener.bind)).collect();
    (!open.is_empty()).then(|| {
        format!(
            "other machines may connect to {} in plain text and without authentication. --secure protects a new cluster; docs/operating/security.md shows \
             how to protect this one",
            open.join(", ")
        )
    })
}

/// The local address for embedded clients, plaintext if possible. `None` if the node has no client listener.
fn own_address(broker: &Broker, config: &NodeConfig) -> Option<String> {
    let is_plain = |name: &str| {
        let mut listeners = config.listeners.clients.iter();
        listeners.any(|listener| listener.name == name && listener.protocol == SecurityProtocol::Plaintext)
    };
    let mut listeners = broker.listeners().iter();
    let plain = listeners.find(|(name, _)| is_plain(name));
    let (_, mut address) = *plain.or(broker.listeners().first())?;
    if address.ip().is_unspecified() {
        address.set_ip(match address {
            SocketAddr::V4(_) => Ipv4Addr::LOCALHOST.into(),
            SocketAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
        });
    }
    Some(address.to_string())
}

fn parse(arguments: impl IntoIterator<Item = OsString>) -> Result<Arguments, MainError> {
    let usage = |text: String| MainError::Usage(text);
    let mut parsed = Arguments::default();
    let mut rest = arguments.into_iter();
    while let Some(argument) = rest.next() {
        let text = argument.to_string_lossy().into_owned();
        let (flag, inline) = match text.split_once('=') {
            Some((flag, value)) if flag.starts_with("--") => (flag.to_string(), Some(OsString::from(value))),
            _ => (text.clone(), None),
        };
        let mut value = || {
            inline
                .clone()
                .or_else(|| rest.next())
                .ok_or_else(|| usage(format!("{flag} needs a value")))
        };
        let as_text = |value: OsString| {
            value
                .into_string()
                .map_err(|value| usage(format!("{} is not UTF-8", value.to_string_lossy())))
        };
        match flag.as_str() {
            "-h" | "--help" => parsed.help = true,
            "--set" | "--override" => {
                let pair = as_text(value()?)?;
                let (key, value) = pair
                    .split_once('=')
                    .ok_or_else(|| usage(format!("{flag} {pair}: write KEY=VALUE")))?;
                parsed.overrides.set.push((key.trim().to_string(), value.trim().to_string()));
            }
            "--data-dir" => parsed.overrides.data_dir = Some(PathBuf::from(value()?)),
            "--listen" => parsed.overrides.listen = Some(as_text(value()?)?),
            "--log-level" => parsed.log_level = Some(as_text(value()?)?),
            "--log-format" => {
                parsed.log_format = match as_text(value()?)?.as_str() {
                    "text" => Format::Text,
                    "json" => Format::Json,
                    other => return Err(usage(format!("--log-format {other}: text or json"))),
                }
            }
            "--secure" => parsed.secure = true,
            "--join" => parsed.join = Some(PathBuf::from(value()?)),
            "--secrets" => parsed.secrets = Some(PathBuf::from(value()?)),
            "--certificate-name" => parsed.overrides.certificate_names.push(as_text(value()?)?),
            "--check" => parsed.check = true,
            "--kafka-env" => parsed.kafka_env = true,
            "--container" => (parsed.kafka_env, parsed.container) = (true, true),
            "--write-config" => (parsed.kafka_env, parsed.write_config) = (true, Some(PathBuf::from(value()?))),
            "--announce-as-kafka" => parsed.announces_as_kafka = true,
            "--outlive-terminal" => parsed.lifetime = Lifetime::Unbound,
            "--end-with-parent" => {
                let id = as_text(value()?)?;
                let id = id
                    .parse()
                    .map_err(|_| usage(format!("{flag} {id}: it must be the id of a process")))?;
                parsed.lifetime = Lifetime::Parent(id);
            }
            unknown if unknown.starts_with('-') => return Err(usage(format!("unknown option {unknown}"))),
            _ if parsed.properties.is_some() => return Err(usage(format!("{text}: only one properties file can be given"))),
            _ => parsed.properties = Some(PathBuf::from(argument)),
        }
    }
    Ok(parsed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(arguments: &[&str]) -> Arguments {
        parse(arguments.iter().map(OsString::from)).unwrap()
    }

    fn refused(arguments: &[&str]) -> String {
        parse(arguments.iter().map(OsString::from)).unwrap_err().to_string()
    }

    #[test]
    fn the_arguments_of_start_are_parsed() {
        assert_eq!(parsed(&[]), Arguments::default());
        let found = parsed(&[
            "server.properties",
            "--set",
            "a=b=c",
            "--override=d=e",
            "--data-dir",
            "/d",
            "--listen=:1",
            "--log-format=json",
            "--secure",
        ]);
        assert!(found.secure);
        assert_eq!(found.properties, Some(PathBuf::from("server.properties")));
        assert_eq!(
            found.overrides.set,
            [("a".to_string(), "b=c".to_string()), ("d".to_string(), "e".to_string())]
        );
        assert_eq!(found.overrides.data_dir, Some(PathBuf::from("/d")));
        assert_eq!(found.overrides.listen.as_deref(), Some(":1"));
        assert_eq!(found.log_format, Format::Json);
    }

    #[test]
    fn listeners_that_others_reach_in_plain_text_are_named() {
        let warning = |listeners: &str| {
            let overrides = parsed(&["--set", &format!("listeners={listeners}")]).overrides;
            open_to_all(&NodeConfig::load(None, &overrides).unwrap().0.listeners)
        };
        assert_eq!(warning("PLAINTEXT://localhost:1,CONTROLLER://127.0.0.2:2"), None);
        let both = warning("PLAINTEXT://:1,CONTROLLER://0.0.0.0:2").unwrap();
        assert!(
            both.contains("PLAINTEXT://:1, CONTROLLER://0.0.0.0:2") && both.contains("--secure"),
            "{both}"
        );
    }

    #[test]
    fn c4_wrong_arguments_are_named() {
        assert!(refused(&["--nonsense"]).contains("unknown option --nonsense"));
        assert!(refused(&["--set"]).contains("--set needs a value"));
        assert!(refused(&["--set", "a"]).contains("write KEY=VALUE"));
        assert!(refused(&["a", "b"]).contains("only one properties file"));
    }
}
