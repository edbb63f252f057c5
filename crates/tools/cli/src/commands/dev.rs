//! `dohle dev`: runs a local development cluster. Each node is a separate process, both broker and controller; all stop together.

mod http_ports;
mod ports;
mod sample_traffic;

use std::ffi::OsString;
use std::io::{self, Write};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::process::{Command, ExitCode};

use anyhow::Context;
use clap::Parser;
use dohle_service::host_port;
use dohle_service::ready_file::{self, ReadyFile};
use dohle_supervisor::limits::NODES_MAX;
use dohle_supervisor::{Event, Layout, NodePorts, Process};
use dohle_text::properties::{Style, format_line};
use futures_util::FutureExt;
use rustix::process::Signal;
use tokio::sync::mpsc;

use crate::arguments::{run_tool, usage};
use crate::connect::block_on;
use crate::limits::DEV_LINES_AHEAD;
use crate::stop_signal::{Asked, stop_signal};
use http_ports::HttpPorts;

/// Run a cluster of several nodes on this machine, until Ctrl-C.
#[derive(Debug, Parser)]
#[command(name = "dohle dev", version)]
struct DevArgs {
    /// Number of nodes; each is a broker and a controller
    #[arg(long, value_name = "COUNT", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=NODES_MAX))]
    nodes: u16,
    /// Data directory; node 1 uses the subdirectory node-1, and so on
    #[arg(long, value_name = "DIR", default_value = "./dohle-dev")]
    data_dir: PathBuf,
    /// Client port of the first node; its controller uses the next port, the second node the one after, and so on
    #[arg(long, value_name = "PORT", default_value_t = 9092)]
    port: u16,
    /// Console port of the first node; the others use the following ports [default: the first free ports from 9480]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    console_port: Option<u16>,
    /// Port for /metrics and /health of the first node; the others use the following ports [default: the first free ports from 9404]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    metrics_port: Option<u16>,
    /// Schema registry port of the first node; the others use the following ports [default: the first free ports from 8081]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    schema_registry_port: Option<u16>,
    /// Also run the REST proxy, in the first node
    #[arg(long)]
    rest: bool,
    /// Port of the REST proxy [default: the first free port from 8082]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..), requires = "rest")]
    rest_port: Option<u16>,
    /// Produce a few Avro records per second to the topic sample-orders, and consume them in the group sample-billing
    #[arg(long)]
    sample_traffic: bool,
    /// A configuration setting for all nodes (repeatable)
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<String>,
    /// Also run keeper, the ZooKeeper-compatible service; its data is in the subdirectory keeper
    #[arg(long)]
    keeper: bool,
    /// Client port of keeper
    #[arg(long, value_name = "PORT", default_value_t = 2181, requires = "keeper")]
    keeper_port: u16,
}

impl DevArgs {
    /// Those of brokers and controllers.
    fn kafka_ports(&self) -> RangeInclusive<u16> {
        self.port..=self.port + (2 * self.nodes - 1)
    }

    fn layout(&self) -> Layout {
        let ports = self.kafka_ports().step_by(2).map(|clients| NodePorts {
            clients,
            controller: clients + 1,
        });
        Layout {
            host: "localhost",
            listen_host: listen_host(),
            ports: ports.collect(),
            // With a relative path, the nodes would refuse to start a second cluster in another working directory.
            data_dir: std::path::absolute(&self.data_dir).unwrap_or_else(|_| self.data_dir.clone()),
        }
    }

    fn sets(&self, key: &str) -> bool {
        let mut pairs = self.settings.iter().filter_map(|setting| setting.split_once('='));
        pairs.any(|(name, _)| name.trim() == key)
    }
}

/// Stands for keeper among the numbers of nodes.
const KEEPER: u16 = 0;

struct Node {
    number: u16,
    process: Process,
    is_ready: bool,
}

pub(crate) fn run(arguments: &[OsString]) -> ExitCode {
    run_tool(arguments, |args: &DevArgs| {
        check(args)?;
        ReadyFile::remove_stale();
        check_ports(args)?;
        let http = HttpPorts::choose(args)?;
        block_on(dev(args, &http))
    })
}

fn check(args: &DevArgs) -> anyhow::Result<()> {
    if u16::checked_add(args.port, 2 * args.nodes - 1).is_none() {
        return usage(format!("Cannot allocate {} ports starting at {}", 2 * args.nodes, args.port));
    }
    if args.keeper && args.kafka_ports().contains(&args.keeper_port) {
        return usage(format!("--keeper-port {}: a node uses this port", args.keeper_port));
    }
    if let Some(setting) = args.settings.iter().find(|setting| !setting.contains('=')) {
        return usage(format!("--set {setting}: expected KEY=VALUE"));
    }
    if args.rest && args.sets("rest.listeners") {
        return usage("--rest cannot be combined with --set rest.listeners; use --rest-port");
    }
    let mut address_keys = ["listeners", "process.roles", "schema.registry.listeners"].into_iter();
    if let Some(key) = address_keys.find(|key| args.sample_traffic && args.sets(key)) {
        return usage(format!(
            "--sample-traffic needs the default listeners, and cannot be combined with --set {key}"
        ));
    }
    anyhow::ensure!(
        !args.data_dir.join("meta.properties").exists(),
        "{} is the data directory of a node; choose another one with --data-dir",
        args.data_dir.display()
    );
    Ok(())
}

/// Before anything is started or written.
fn check_ports(args: &DevArgs) -> anyhow::Result<()> {
    let of_nodes = args.kafka_ports().filter(|_| !args.sets("listeners")).map(|port| (port, "--port"));
    for (port, flag) in of_nodes.chain(args.keeper.then_some((args.keeper_port, "--keeper-port"))) {
        if let Some(holder) = ports::in_use(port) {
            anyhow::bail!("{holder}; stop it, or choose another one with {flag}");
        }
    }
    Ok(())
}

async fn dev(args: &DevArgs, http: &HttpPorts) -> anyhow::Result<ExitCode> {
    let program = std::env::current_exe().context("cannot find the dohle executable")?;
    let (events, mut received) = mpsc::channel(DEV_LINES_AHEAD);
    let mut nodes: Vec<Node> = Vec::new();
    if args.keeper {
        configure_keeper(args)?;
    }
    let keeper = args.keeper.then_some(KEEPER);
    for number in keeper.into_iter().chain(1..=args.nodes) {
        let arguments = start_arguments(args, http, number);
        nodes.push(start(number, Command::new(&program).args(arguments), &events)?);
    }
    drop(events);
    let mut code = ExitCode::SUCCESS;
    let mut stopping = false;
    let mut announced = false;
    let mut ready: Option<ReadyFile> = None;
    let mut stop = std::pin::pin!(stop_signal(Asked::Once));
    let mut traffic = sample_traffic::run(args.layout().bootstrap_servers(), http.registry_urls()).boxed_local();
    // Ends when the last node has ended.
    loop {
        tokio::select! {
            event = received.recv() => match event {
                None => return Ok(code),
                Some((number, Event::Line(line))) => print_line(&format!("{} | {line}", name(number))),
                Some((number, Event::Ready)) => nodes.iter_mut().filter(|node| node.number == number).for_each(|node| node.is_ready = true),
                Some((number, Event::Exited(status))) => {
                    let index = nodes.iter().position(|node| node.number == number);
                    let ended = nodes.swap_remove(index.expect("a node ends once"));
                    print_line(&format!("{} exited: {status}", name(number)));
                    if !stopping && !ended.is_ready {
                        print_line("It failed to start; stopping the other nodes");
                        code = ExitCode::FAILURE;
                        stopping = true;
                        signal_all(&nodes, Signal::TERM);
                    } else if !stopping {
                        print_line(&format!("Start it again with: {}", command_line(&start_arguments(args, http, number))));
                    }
                }
            },
            never = &mut traffic, if args.sample_traffic && announced && !stopping => match never {},
            signalled = &mut stop => {
                // A signal is the normal way to end `dev`, so it does not set the exit code.
                let _ = signalled?;
                stop.set(stop_signal(Asked::Again));
                // Who does not wait for an orderly end says so a second time.
                signal_all(&nodes, if stopping { Signal::KILL } else { Signal::TERM });
                stopping = true;
                drop(ready.take());
            }
        }
        let all_are_ready = nodes.len() == usize::from(args.nodes) + usize::from(args.keeper) && nodes.iter().all(|node| node.is_ready);
        if all_are_ready && !announced && !stopping {
            ready = ReadyFile::create();
            announce(args, http);
            announced = true;
        }
    }
}

fn announce(args: &DevArgs, http: &HttpPorts) {
    http.announce();
    let keeper = if args.keeper {
        format!(", and keeper at localhost:{}", args.keeper_port)
    } else {
        String::new()
    };
    print_line(&format!(
        "{} nodes are ready at {}{keeper}; Ctrl-C stops them",
        args.nodes,
        args.layout().bootstrap_servers()
    ));
}

/// The host of the listeners for clients. In a container it is not the advertised one.
fn listen_host() -> String {
    host_port::default_listen_host().unwrap_or_else(|| "localhost".to_owned())
}

fn name(number: u16) -> String {
    if number == KEEPER {
        "keeper".to_owned()
    } else {
        format!("node {number}")
    }
}

fn keeper_file(args: &DevArgs) -> PathBuf {
    args.data_dir.join("keeper").join("zoo.cfg")
}

/// Written anew each time, as the flags say.
fn configure_keeper(args: &DevArgs) -> anyhow::Result<()> {
    let file = keeper_file(args);
    let folder = args.data_dir.join("keeper");
    std::fs::create_dir_all(&folder).with_context(|| folder.display().to_string())?;
    let data = format_line("dataDir", &std::path::absolute(&folder)?.to_string_lossy(), Style::Ascii);
    let text = format!(
        "{data}clientPort={}\nclientPortAddress={}\nadmin.enableServer=false\n",
        args.keeper_port,
        listen_host()
    );
    std::fs::write(&file, text).with_context(|| file.display().to_string())
}

/// The cluster goes on even if nobody reads what it says.
fn print_line(line: &str) {
    let _ = writeln!(io::stdout(), "{line}");
}

/// As somebody would type them; what the user sets comes last, and wins.
fn start_arguments(args: &DevArgs, http: &HttpPorts, number: u16) -> Vec<OsString> {
    if number == KEEPER {
        return vec!["zookeeper".into(), "start".into(), keeper_file(args).into()];
    }
    let mut settings = Vec::from_iter(http.settings(number));
    settings.extend_from_slice(&args.settings);
    let mut arguments = args.layout().start_arguments(number, settings);
    arguments.insert(0, "start".into());
    arguments
}

/// For a person: what a shell would not read as it stands is in quotes.
fn command_line(arguments: &[OsString]) -> String {
    let quoted = arguments.iter().map(|argument| {
        let text = argument.to_string_lossy();
        let is_plain = text.chars().all(|c| c.is_ascii_alphanumeric() || "-_./,:=@".contains(c));
        if is_plain { text.into_owned() } else { format!("'{text}'") }
    });
    format!("dohle {}", quoted.collect::<Vec<_>>().join(" "))
}

/// The node stops gracefully if this process is killed. Call it on the main thread: on Linux the node follows the thread that starts it.
fn start(number: u16, command: &mut Command, events: &mpsc::Sender<(u16, Event)>) -> anyhow::Result<Node> {
    command.arg(format!("--end-with-parent={}", std::process::id()));
    command.env_remove(ready_file::VARIABLE);
    let events = events.clone();
    // Nobody listens when this process ends itself.
    let report = move |event: Event| drop(events.blocking_send((number, event)));
    let process = Process::spawn(command, Box::new(report)).with_context(|| format!("{} cannot be started", name(number)))?;
    Ok(Node {
        number,
        process,
        is_ready: false,
    })
}

fn signal_all(nodes: &[Node], signal: Signal) {
    nodes.iter().for_each(|node| node.process.signal(signal));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn args(arguments: &[&str]) -> Result<DevArgs, String> {
        let args = DevArgs::try_parse_from([&["dev"], arguments].concat()).map_err(|error| error.to_string())?;
        check(&args).map_err(|error| error.to_string()).map(|()| args)
    }

    #[test]
    fn each_node_has_ports_and_a_directory_of_its_own_and_knows_all_voters() {
        let args = args(&["--data-dir", "/d", "--port", "1000", "--set", "num.partitions=7"]).unwrap();
        let http = HttpPorts {
            consoles: vec![1, 2, 3],
            metrics: vec![4, 5, 6],
            registries: vec![7, 8, 9],
            rest: vec![10],
        };
        let line = command_line(&start_arguments(&args, &http, 2));
        assert_eq!(
            line,
            "dohle start --data-dir /d/node-2 --set node.id=2 --set process.roles=broker,controller \
             --set listeners=PLAINTEXT://localhost:1002,CONTROLLER://localhost:1003 --set advertised.listeners=PLAINTEXT://localhost:1002 \
             --set controller.listener.names=CONTROLLER \
             --set controller.quorum.voters=1@localhost:1001,2@localhost:1003,3@localhost:1005 \
             --set default.replication.factor=3 --set min.insync.replicas=2 \
             --set console.listener=localhost:2 --set metrics.listener=localhost:5 \
             --set schema.registry.listeners=http://localhost:8 --set num.partitions=7"
        );
        assert_eq!(args.layout().bootstrap_servers(), "localhost:1000,localhost:1002,localhost:1004");
    }

    #[test]
    fn what_cannot_work_is_refused() {
        let node = tempfile::tempdir().unwrap();
        std::fs::write(node.path().join("meta.properties"), "").unwrap();
        for (arguments, part) in [
            (&["--nodes", "0"][..], "0"),
            (&["--nodes", "100"], "100"),
            (&["--port", "65533"], "allocate 6 ports"),
            (&["--set", "a"], "expected KEY=VALUE"),
            (&["--keeper", "--keeper-port", "9095"], "a node uses this port"),
            (&["--rest-port", "8082"], "--rest"),
            (&["--rest", "--set", "rest.listeners=http://localhost:1"], "use --rest-port"),
            (&["--sample-traffic", "--set", "schema.registry.listeners="], "default listeners"),
            (&["--keeper-port", "2181"], "--keeper"),
            (&["--data-dir", node.path().to_str().unwrap()], "data directory of a node"),
        ] {
            let error = args(arguments).unwrap_err();
            assert!(error.contains(part), "{arguments:?}: {error}");
        }
        assert!(args(&["--nodes", "1", "--port", "65534"]).is_ok());
    }
}
