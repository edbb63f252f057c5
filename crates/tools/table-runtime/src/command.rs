//! `dohle tables`: runs an action, and prints its results.

use std::ffi::OsString;
use std::io::{self, Write};
use std::process::ExitCode;
use std::sync::Arc;

use dohle_service::logging::{self, Filter, Format};
use dohle_service::signals::{Hangup, Signals};
use dohle_text::columns;
use futures_util::FutureExt;
use serde_json::Value as Json;
use tokio_util::sync::CancellationToken;

use crate::arguments::{Action, Arguments, USAGE};
use crate::budget::Memory;
use crate::error::{Error, Result};
use crate::maintenance::Maintenance;
use crate::service::{self, Process};
use crate::session::{self, End, Mode};
use crate::settings::Settings;
use crate::table::Table;
use crate::topic::Topic;
use crate::{describe, metrics, verify};

const ONCE_COLUMNS: &[&str] = &["table", "rows", "error_rows", "missed_offsets"];

/// The result of an action for one table.
#[derive(Default)]
pub(crate) struct Report {
    /// A JSON object with a value for each output column. Unknown values are omitted.
    pub(crate) cells: Json,
    /// Sentences that are printed below the columns.
    pub(crate) notes: Vec<String>,
}

/// Adds to the settings those of the named profile, or of the current one.
type AddProfile = fn(Option<&str>, &mut dohle_client::Properties) -> Result<(), String>;

pub fn main_tables(arguments: &[OsString], memory: Memory, add_profile: AddProfile) -> ExitCode {
    match run(arguments, memory, add_profile) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // Standard error may be closed.
            let _ = writeln!(io::stderr(), "dohle tables: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Runs `dohle tables` on the caller's runtime and with the caller's log. The action `run` ends when `stop` is cancelled. Standard output
/// is written to `output`.
pub async fn run_tables(arguments: &[OsString], stop: CancellationToken, output: &mut String) -> Result<(), String> {
    let arguments = Arguments::parse(arguments)?.ok_or(USAGE)?;
    execute(&arguments, stop, output).await
}

fn run(arguments: &[OsString], memory: Memory, add_profile: AddProfile) -> Result<(), String> {
    let Some(mut arguments) = Arguments::parse(arguments)? else {
        return print(USAGE);
    };
    add_profile(arguments.profile.as_deref(), &mut arguments.properties)?;
    memory.set_default(&mut arguments.properties);
    let is_server = arguments.action == Action::Run;
    let (format, level) = if is_server {
        (Format::Text, "info")
    } else {
        (Format::Brief, "warn")
    };
    logging::start(format, Filter::from_env_or(level));
    dohle_service::process::raise_open_files_limit();
    let runtime = service::runtime()?;
    let mut output = String::new();
    let work = async {
        let stop = if is_server { stop_on_signal()? } else { CancellationToken::new() };
        execute(&arguments, stop, &mut output).await
    };
    let result = runtime.block_on(work.boxed());
    runtime.shutdown_background();
    print(&output).and(result)
}

fn stop_on_signal() -> Result<CancellationToken, String> {
    let mut signals = Signals::listen(Hangup::Unchanged).map_err(|error| error.to_string())?;
    let stop = CancellationToken::new();
    let trigger = stop.clone();
    tokio::spawn(async move {
        signals.recv().await;
        signals.exit_on_next();
        trigger.cancel();
    });
    Ok(stop)
}

async fn execute(arguments: &Arguments, stop: CancellationToken, output: &mut String) -> Result<(), String> {
    let process = Process::new(Settings::read(&arguments.properties, None)?);
    if arguments.action != Action::Run {
        return for_each_table(&process, arguments, output).boxed().await;
    }
    metrics::start(&process).await?;
    service::run(process, stop).boxed().await;
    Ok(())
}

async fn for_each_table(process: &Arc<Process>, arguments: &Arguments, output: &mut String) -> Result<(), String> {
    let cluster = process.connect().await.map_err(|error| error.to_string())?;
    let mut reports = Vec::new();
    let mut failed = Vec::new();
    let mut columns = ONCE_COLUMNS;
    let discovered = process.discover(&cluster).await.map_err(|error| error.to_string())?;
    for (name, settings) in discovered.tables {
        let table = Table::new(process, &cluster, settings);
        let mut report = Report::default();
        report.cells["table"] = name.as_str().into();
        let result;
        (columns, result) = match arguments.action {
            Action::Describe => (describe::COLUMNS, describe::run(&table, &mut report).boxed().await),
            Action::Verify => (verify::COLUMNS, verify::run(&table, &mut report).boxed().await),
            Action::Run | Action::RunOnce => (ONCE_COLUMNS, run_once(&table, &mut report).boxed().await),
        };
        if let Err(error) = result {
            report.notes.push(error.to_string());
            failed.push(name);
        }
        reports.push(report);
    }
    *output = if arguments.prints_json {
        to_json(columns, reports)
    } else {
        to_text(columns, &reports)
    };
    let failure = (!failed.is_empty()).then(|| format!("problems with {}", failed.join(", ")));
    let problems: Vec<String> = failure.into_iter().chain(discovered.unmatched).collect();
    if problems.is_empty() { Ok(()) } else { Err(problems.join("; ")) }
}

/// Writes the records that the topic holds now. It joins no consumer group, because a race with another writer only costs time.
async fn run_once(table: &Table, report: &mut Report) -> Result<()> {
    let mut retries = table.retries(false);
    loop {
        let commits = table.status.lock().commits;
        let end = session::run(table, Mode::Once, &CancellationToken::new()).await;
        describe::add_counts(table, report);
        if table.status.lock().commits > commits {
            Box::pin(crate::group::publish_once(table)).await;
            retries = table.retries(false);
        }
        match end {
            Ok(End::Finished) => {
                report.notes.extend(Topic::look_up(table).await?.held_back().await?);
                return Maintenance::default().pass(table).await;
            }
            Ok(End::Outdated) => {
                retries
                    .after(Error::Unavailable("another process is writing the table".to_owned()))
                    .await?
            }
            Err(error) => retries.after(error).await?,
        }
    }
}

fn to_json(columns: &[&str], reports: Vec<Report>) -> String {
    let object = |Report { mut cells, notes }| {
        // Add the missing columns as null.
        for column in columns {
            cells[*column] = cells[*column].take();
        }
        cells["notes"] = notes.into();
        cells
    };
    format!("{:#}\n", Json::Array(reports.into_iter().map(object).collect()))
}

fn to_text(columns: &[&str], reports: &[Report]) -> String {
    let cell = |report: &Report, column: &str| match &report.cells[column] {
        Json::Null => "-".to_owned(),
        Json::String(text) => text.clone(),
        other => other.to_string(),
    };
    let mut rows: Vec<Vec<String>> = vec![columns.iter().map(|column| column.to_uppercase().replace('_', "-")).collect()];
    rows.extend(reports.iter().map(|report| columns.iter().map(|name| cell(report, name)).collect()));
    let widths = columns::widths(&rows);
    let mut lines: Vec<String> = rows.iter().map(|row| columns::line(row, &widths, "  ")).collect();
    for report in reports {
        lines.extend(report.notes.iter().map(|note| format!("\n{}: {note}", cell(report, "table"))));
    }
    lines.iter().flat_map(|line| [line.trim_end(), "\n"]).collect()
}

fn print(text: &str) -> Result<(), String> {
    match io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(format!("cannot write the output: {error}")),
        _ => Ok(()),
    }
}
