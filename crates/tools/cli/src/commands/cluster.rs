//! `dohle cluster`: prints the cluster id and endpoints, balances replicas, and decommissions or unregisters brokers.

use std::ffi::OsString;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use dohle_client::admin::cluster_info::DescribedBroker;
use dohle_text::columns;

use crate::arguments::{run_tool, usage};
use crate::connect::{Bootstrap, block_on, connect_admin};
use crate::listing::{Format, FormatFlag, Listing, row};
use crate::output::stdout;

mod balance;
mod drain;
mod flush;
mod follow;
mod layout;
mod maintenance;
mod mover;
mod proposal;
pub(super) mod replication_factor;
mod retire;
mod survey;

use drain::DrainArgs;
use mover::Pace;

/// Describe a cluster, balance its replicas, or decommission a broker.
#[derive(Debug, Parser)]
#[command(name = "dohle cluster", version)]
struct ClusterArgs {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Print the id of the cluster
    ClusterId {
        #[command(flatten)]
        server: Server,
        #[command(flatten)]
        listing: FormatFlag,
    },
    /// Print the address of each broker
    ListEndpoints {
        #[command(flatten)]
        server: Server,
        /// Also list fenced brokers
        #[arg(long)]
        include_fenced_brokers: bool,
        #[command(flatten)]
        listing: FormatFlag,
    },
    /// Print the API versions of each broker or controller
    ApiVersions {
        #[command(flatten)]
        server: Server,
        #[command(flatten)]
        listing: FormatFlag,
    },
    /// Unregister a controller that has been removed from the voters
    UnregisterController {
        #[command(flatten)]
        server: Server,
        /// The id of the controller
        #[arg(long, short, value_name = "ID")]
        id: i32,
    },
    /// Unregister a broker that will not come back
    Unregister {
        #[command(flatten)]
        server: Server,
        /// The id of the broker
        #[arg(long, short, value_name = "ID")]
        id: i32,
        /// Unregister it even if it is in service and has replicas
        #[arg(long)]
        force: bool,
    },
    /// Move all replicas off a broker, and unregister it once it has stopped; safe to interrupt and run again
    Decommission {
        #[command(flatten)]
        server: Server,
        /// The id of the broker
        #[arg(long, short, value_name = "ID")]
        id: i32,
        /// Only show what would move
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        pace: Pace,
    },
    /// Have the controller move all replicas off a broker or one of its disks, and place no new ones there
    Drain(DrainArgs),
    /// Move leadership off a broker, and keep its replicas in place however long it is down
    Maintenance {
        #[command(flatten)]
        server: Server,
        /// The id of the broker
        #[arg(long, short, value_name = "ID")]
        id: i32,
        /// Enter maintenance mode, which outlasts restarts
        #[arg(long, required_unless_present = "disable")]
        enable: bool,
        /// Leave maintenance mode
        #[arg(long, conflicts_with = "enable")]
        disable: bool,
    },
    /// Check that a node can stop without blocking writes; exits with 0 if so, 1 if not, and 2 if the check failed
    CanStop {
        #[command(flatten)]
        server: Server,
        #[command(flatten)]
        check: maintenance::StopCheck,
    },
    /// Upload all records of tiered topics and make a backup, for a planned move with `dohle restore`
    Flush {
        #[command(flatten)]
        server: Server,
        /// Fail if that is not complete after this time
        #[arg(long, value_name = "MS", default_value_t = 3_600_000)]
        timeout_ms: u32,
    },
    /// Propose reassignments that even out racks, disks, traffic, bytes, replicas and leaders
    Balance {
        #[command(flatten)]
        server: Server,
        /// Execute the reassignments; safe to interrupt and run again
        #[arg(long)]
        execute: bool,
        /// Leave these topics in place
        #[arg(long, value_name = "TOPIC,...", value_delimiter = ',', conflicts_with = "cancel")]
        exclude_topics: Vec<String>,
        /// Stop the moves that --execute has started
        #[arg(long, conflicts_with_all = ["execute", "format", "throttle", "max_moves"])]
        cancel: bool,
        #[command(flatten)]
        pace: Pace,
        /// Output format of the proposed reassignments
        #[arg(long, value_enum, conflicts_with = "execute")]
        format: Option<Format>,
    },
}

#[derive(Debug, Args)]
struct Server {
    /// The server(s) to connect to
    #[arg(long, short, value_name = "HOST:PORT,...", default_value = "localhost:9092")]
    bootstrap_server: String,
    /// The controller(s) to connect to instead
    #[arg(long, short = 'C', value_name = "HOST:PORT,...", conflicts_with = "bootstrap_server")]
    bootstrap_controller: Option<String>,
    /// Property file with settings for the client
    #[arg(long, short, visible_alias = "config", value_name = "FILE")]
    command_config: Option<PathBuf>,
}

pub(crate) fn run(arguments: &[OsString]) -> ExitCode {
    run_tool(arguments, |args: &ClusterArgs| match cluster(args) {
        Err(error) if matches!(args.action, Action::CanStop { .. }) => {
            eprintln!("Cannot check whether the node can stop: {error:#}");
            Ok(ExitCode::from(maintenance::UNKNOWN))
        }
        ended => ended,
    })
}

/// Fails if the action needs brokers and is given controllers.
fn checked_server(args: &ClusterArgs) -> anyhow::Result<&Server> {
    let (Action::ClusterId { server, .. }
    | Action::ListEndpoints { server, .. }
    | Action::ApiVersions { server, .. }
    | Action::UnregisterController { server, .. }
    | Action::Unregister { server, .. }
    | Action::Decommission { server, .. }
    | Action::Drain(DrainArgs { server, .. })
    | Action::Maintenance { server, .. }
    | Action::CanStop { server, .. }
    | Action::Flush { server, .. }
    | Action::Balance { server, .. }) = &args.action;
    let needs_brokers = matches!(
        args.action,
        Action::Decommission { .. } | Action::Balance { .. } | Action::Drain(_) | Action::Maintenance { .. } | Action::CanStop { .. }
    );
    if server.bootstrap_controller.is_some() && needs_brokers {
        return usage("Replica assignments are only available from brokers: use --bootstrap-server");
    }
    if server.bootstrap_controller.is_some() && matches!(args.action, Action::Flush { .. }) {
        return usage("Only brokers upload records: use --bootstrap-server");
    }
    Ok(server)
}

fn cluster(args: &ClusterArgs) -> anyhow::Result<ExitCode> {
    let server = checked_server(args)?;
    block_on(async {
        let bootstrap = Bootstrap::of(&server.bootstrap_server, server.bootstrap_controller.as_deref());
        let admin = connect_admin(bootstrap, server.command_config.as_ref()).await?;
        let mut out = stdout();
        match &args.action {
            Action::ClusterId { listing, .. } => match (admin.describe_cluster(false).await?.cluster_id, listing.format) {
                (id, Some(format)) => Listing::new(["cluster_id"], [row![id]]).print(format)?,
                (Some(id), None) => writeln!(out, "Cluster ID: {id}")?,
                (None, None) => writeln!(out, "No cluster ID found. The Kafka version is probably too old.")?,
            },
            Action::ListEndpoints {
                include_fenced_brokers,
                listing,
                ..
            } => {
                let described = admin.describe_cluster(*include_fenced_brokers).await?;
                let rows = described.brokers.iter();
                let rows =
                    rows.map(|DescribedBroker { broker, is_fenced }| row![broker.id, broker.host, broker.port, broker.rack, is_fenced]);
                match listing.format {
                    Some(format) => Listing::new(["node", "host", "port", "rack", "fenced"], rows).print(format)?,
                    None => write_endpoints(&mut out, &described.brokers)?,
                }
            }
            Action::ApiVersions { listing, .. } => super::broker_api_versions::print(&admin, listing.format).await?,
            Action::UnregisterController { id, .. } => {
                admin.unregister_controller(*id).await?;
                writeln!(out, "Controller {id} is no longer registered.")?;
            }
            Action::Unregister { id, force, .. } => {
                if !force && server.bootstrap_controller.is_none() {
                    retire::must_be_unused(&admin, *id).await?;
                }
                retire::unregister(&admin, *id).await?;
            }
            Action::Decommission { id, dry_run, pace, .. } => retire::decommission(&admin, *id, pace, *dry_run).await?,
            Action::Drain(args) => drain::run(&admin, args).await?,
            Action::Maintenance { id, enable, .. } => maintenance::set(&admin, *id, *enable).await?,
            Action::CanStop { check, .. } => return maintenance::can_stop(&admin, check).await,
            Action::Balance { cancel: true, .. } => balance::cancel(&admin).await?,
            Action::Flush { timeout_ms, .. } => flush::flush(&admin, millis(*timeout_ms), &mut out).await?,
            Action::Balance {
                execute,
                exclude_topics,
                pace,
                format,
                ..
            } => balance::balance(&admin, pace, exclude_topics, *execute, *format).await?,
        }
        out.flush()?;
        Ok(ExitCode::SUCCESS)
    })
}

fn millis(ms: u32) -> Duration {
    Duration::from_millis(ms.into())
}

fn write_endpoints(out: &mut impl Write, brokers: &[DescribedBroker]) -> io::Result<()> {
    let hosts = brokers.iter().map(|described| columns::width(&described.broker.host));
    let widths = [10, hosts.max().unwrap_or(0).max("HOST".len()), 10, 10, 10, 15];
    let headings = ["ID", "HOST", "PORT", "RACK", "STATE", "ENDPOINT_TYPE"];
    writeln!(out, "{}", columns::line(&headings, &widths, " "))?;
    for DescribedBroker { broker, is_fenced } in brokers {
        let (id, port) = (broker.id.to_string(), broker.port.to_string());
        let rack = broker.rack.as_deref().unwrap_or("null");
        let state = if *is_fenced { "fenced" } else { "unfenced" };
        let row: [&str; 6] = [&id, &broker.host, &port, rack, state, "broker"];
        writeln!(out, "{}", columns::line(&row, &widths, " "))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use dohle_client::cluster_metadata::Broker;

    use super::*;

    #[test]
    fn endpoints_are_the_columns_of_kafka() {
        let broker = Broker {
            id: 1,
            host: "127.0.0.1".into(),
            port: 19192,
            rack: None,
        };
        let mut out = Vec::new();
        write_endpoints(&mut out, &[DescribedBroker { broker, is_fenced: false }]).unwrap();
        assert_eq!(
            String::from_utf8(out).unwrap(),
            "ID         HOST      PORT       RACK       STATE      ENDPOINT_TYPE  \n\
             1          127.0.0.1 19192      null       unfenced   broker         \n"
        );
    }
}
