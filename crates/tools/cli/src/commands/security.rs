//! `dohle security report`: reports who can access each listener, which ACLs never match, and which certificates expire soon.
//!
//! `collect` asks the cluster for its settings and ACLs, and `probe` comes to each listener as a stranger. `listeners` and
//! `dohle_diagnosis::access` check what they have found, and `report` prints it.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Parser};
use dohle_client::{Admin, ClientConfig};

use crate::arguments::run_tool;
use crate::connect::{block_on, properties_of};
use crate::listing::Format;
use crate::output::stdout;

mod collect;
mod listeners;
mod node;
mod probe;
mod report;
pub(super) mod rules;
mod whoami;

use report::Report;

/// What the tool exits with if the cluster does not tell its settings or ACLs.
const NOT_FOUND_OUT: u8 = 2;

/// Audit the security configuration of a cluster.
#[derive(Debug, Parser)]
#[command(name = "dohle security", version)]
enum SecurityArgs {
    /// Report who can access each listener, which ACLs never match, and which certificates expire soon.
    ///
    /// Exits with 0 if there is no problem, with 1 if there is one, and with 2 if the check failed.
    Report(ReportArgs),
    /// Print your principal and your groups, as ACLs must name them.
    Whoami(whoami::WhoamiArgs),
}

#[derive(Debug, Args)]
struct ReportArgs {
    /// The server(s) to connect to [default: bootstrap.servers of the property file, or localhost:9092]
    #[arg(long, value_name = "HOST:PORT,...")]
    bootstrap_server: Option<String>,
    /// Property file with the credentials of a user who is authorized to describe the cluster and its configuration
    #[arg(long, value_name = "FILE")]
    command_config: Option<PathBuf>,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Table)]
    format: Format,
    /// Report certificates that expire within this many days
    #[arg(long, default_value_t = 21)]
    days: u16,
    /// Timeout of each request
    #[arg(long, value_name = "MS", default_value_t = 5000, value_parser = clap::value_parser!(u64).range(1..=3_600_000))]
    timeout: u64,
}

pub(crate) fn run(arguments: &[OsString]) -> ExitCode {
    run_tool(arguments, |action: &SecurityArgs| {
        let args = match action {
            SecurityArgs::Report(args) => args,
            SecurityArgs::Whoami(args) => return whoami::whoami(args),
        };
        let report = match block_on(Box::pin(collect_report(args))) {
            Ok(report) => report,
            Err(error) => {
                eprintln!("Cannot check the security of the cluster: {error:#}");
                return Ok(ExitCode::from(NOT_FOUND_OUT));
            }
        };
        let mut out = stdout();
        match args.format {
            Format::Table => report.write_text(&mut out)?,
            Format::Json => writeln!(out, "{}", report.to_json())?,
        }
        out.flush()?;
        Ok(ExitCode::from(u8::from(report.problems() > 0)))
    })
}

async fn collect_report(args: &ReportArgs) -> anyhow::Result<Report> {
    let mut properties = properties_of(args.command_config.as_ref())?;
    match &args.bootstrap_server {
        Some(servers) => properties.set("bootstrap.servers", servers),
        None => properties.set_default("bootstrap.servers", "localhost:9092"),
    }
    let wait_max = Duration::from_millis(args.timeout);
    let config = ClientConfig {
        api_timeout: wait_max,
        request_timeout: wait_max,
        connect_timeout: wait_max,
        ..ClientConfig::from_properties(&properties)?
    };
    collect::collect(&Admin::connect(config).await?, args.days).await
}
