//! Runs the commands of `dohle agent`. A running agent reloads its configuration on SIGHUP, and stops on SIGTERM or SIGINT.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{self, Write};
use std::process::ExitCode;
use std::time::Instant;

use dohle_agent_config::{AgentText, Kind, Outside, Problem};
use dohle_service::logging::{self, Filter, Format};
use dohle_service::signals::{Hangup, Signal, Signals};
use tokio_util::sync::CancellationToken;

use crate::agent::Agent;
use crate::arguments::{Arguments, Command, USAGE};
use crate::failure::Failure;
use crate::file_watch::{FileWatch, read_config};
use crate::installation::Access;
use crate::kafka::Claim;
use crate::plan::Plan;
use crate::progress::Progress;
use crate::settings::Settings;
use crate::{avro_client, dead_letters, flume_env, limits, loss, monitoring, probes};

/// `dohle agent`; `arguments` are those after it.
pub fn main_agent(arguments: impl IntoIterator<Item = OsString>) -> ExitCode {
    let words = Vec::from_iter(arguments);
    carry_out(Arguments::parse(words.clone()), "agent", &words)
}

/// Flume's `flume-ng`; `arguments` are those after it.
pub fn main_flume_ng(arguments: impl IntoIterator<Item = OsString>) -> ExitCode {
    let words = Vec::from_iter(arguments);
    match words.split_first() {
        Some((mode, options)) if mode == "avro-client" => exit_code(avro_client::run(options)),
        _ => carry_out(Arguments::parse_flume_ng(words.clone()), "flume-ng", &words),
    }
}

fn carry_out(parsed: Result<Option<Arguments>, String>, subcommand: &str, words: &[OsString]) -> ExitCode {
    let outcome = match parsed {
        Ok(None) => {
            // Standard output may be closed.
            let _ = io::stdout().write_all(USAGE.as_bytes());
            Ok(())
        }
        Ok(Some(mut arguments)) => flume_env::apply(&mut arguments, subcommand, words).and_then(|()| run_command(&arguments)),
        Err(reason) => Err(format!("{reason}\nTry `dohle agent --help`.")),
    };
    exit_code(outcome)
}

fn exit_code(outcome: Result<(), String>) -> ExitCode {
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(reason) => {
            let _ = writeln!(io::stderr(), "dohle agent: {reason}");
            ExitCode::FAILURE
        }
    }
}

fn run_command(arguments: &Arguments) -> Result<(), String> {
    add_java_options(arguments);
    match &arguments.command {
        Command::Run => run(arguments),
        Command::Check { connects } => check(arguments, *connects),
        Command::Translate => translate(arguments),
        Command::Replay { component } => replay(arguments, component.as_deref()),
        Command::Losses => losses(arguments),
        Command::Adopt => adopt(arguments),
    }
}

/// Flume names its JAAS file and `krb5.conf` in `JAVA_OPTS`, or on the command line.
fn add_java_options(arguments: &Arguments) {
    dohle_kerberos::add_java_options(&std::env::var("JAVA_OPTS").unwrap_or_default());
    for (name, value) in &arguments.properties {
        dohle_kerberos::add_java_options(&format!("-D{name}={value}"));
    }
}

fn read(arguments: &Arguments) -> Result<Vec<u8>, String> {
    read_config(&arguments.file).map_err(|error| format!("{}: {error}", arguments.file.display()))
}

fn outside(arguments: &Arguments) -> Outside {
    let text = |value: OsString| value.into_string().ok();
    let environment = std::env::vars_os().filter_map(|(name, value)| Some((text(name)?, text(value)?)));
    Outside {
        environment: environment.collect(),
        properties: arguments.properties.clone(),
        class_path: arguments.class_path.clone(),
    }
}

/// The plan in a file, and what is wrong with it.
fn load(arguments: &Arguments, bytes: &[u8], access: Access) -> (Plan, Vec<Problem>) {
    Plan::read_file(
        bytes,
        arguments.name.as_deref(),
        &outside(arguments),
        Some((&arguments.file, access)),
    )
}

/// The agent's keys, whether or not it could run.
fn agent_text(arguments: &Arguments) -> Result<AgentText, String> {
    let text = AgentText::read(&read(arguments)?, arguments.name.as_deref(), &outside(arguments));
    text.map_err(|problem| format!("{}: {problem}", arguments.file.display()))
}

fn listed(problems: &[Problem]) -> String {
    let line = |problem: &Problem| format!("{}: {problem}\n", if problem.is_error() { "error" } else { "warning" });
    problems.iter().map(line).collect()
}

/// What `check` finds is told, but does not prevent it: the variables of the file may exist on another machine.
fn translate(arguments: &Arguments) -> Result<(), String> {
    let bytes = read(arguments)?;
    let short = dohle_agent_config::translate(&bytes, arguments.name.as_deref());
    let short = short.map_err(|problem| format!("{}: {problem}", arguments.file.display()))?;
    let (_, problems) = load(arguments, &bytes, Access::Read);
    let _ = io::stderr().write_all(listed(&problems).as_bytes());
    io::stdout().write_all(short.as_bytes()).map_err(|error| error.to_string())
}

fn check(arguments: &Arguments, connects: bool) -> Result<(), String> {
    let (plan, problems) = load(arguments, &read(arguments)?, Access::Read);
    let errors = problems.iter().filter(|problem| problem.is_error()).count();
    let mut text = listed(&problems);
    if errors == 0 {
        text.push_str(&plan.routes());
        text.push_str(&format!("agent {} can run: {}\n", plan.agent, plan.summary()));
    }
    let _ = io::stdout().write_all(text.as_bytes());
    match errors {
        0 if connects => block_on(probes::run(plan, &channels_in_topics(arguments)?, &mut io::stdout())),
        0 => Ok(()),
        1 => Err(format!("{} has 1 error", arguments.file.display())),
        errors => Err(format!("{} has {errors} errors", arguments.file.display())),
    }
}

fn replay(arguments: &Arguments, component: Option<&str>) -> Result<(), String> {
    start_log(&arguments.properties, Progress::on_stderr());
    let plan = load_valid(arguments, Access::Read)?;
    block_on(Claim::check_all(&plan.claims, Access::Read))?;
    block_on(dead_letters::replay(
        plan,
        &channels_in_topics(arguments)?,
        component,
        &mut io::stdout(),
    ))
}

/// The file may have errors.
fn losses(arguments: &Arguments) -> Result<(), String> {
    agent_text(arguments)?;
    loss::print(&load(arguments, &read(arguments)?, Access::Read).0.local_name)
}

fn adopt(arguments: &Arguments) -> Result<(), String> {
    start_log(&arguments.properties, Progress::on_stderr());
    let plan = load_valid(arguments, Access::Adopt)?;
    for claim in &plan.dir_claims {
        let adopted = claim.adopt();
        adopted.map_err(|failure| format!("cannot take over the file channel; stop the agent that it belongs to: {failure}"))?;
    }
    for claim in &plan.claims {
        block_on(claim.adopt())?;
    }
    let _ = writeln!(
        io::stdout(),
        "the backlog of agent {} now goes to the sinks in {}",
        plan.agent,
        arguments.file.display()
    );
    Ok(())
}

/// Other channels belong to the running agent, and a tool must not open them.
fn channels_in_topics(arguments: &Arguments) -> Result<Vec<String>, String> {
    let in_topic = |channel| {
        let mut settings = Settings::new(channel);
        let kind = settings.text_or("type", "").to_ascii_lowercase();
        (kind == "log" || kind.ends_with(".kafkachannel")).then(|| settings.name().to_owned())
    };
    let channels = agent_text(arguments)?.take_components(Kind::Channel);
    Ok(channels.into_iter().filter_map(in_topic).collect())
}

fn block_on(command: impl Future<Output = Result<(), String>>) -> Result<(), String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| error.to_string())?;
    let outcome = runtime.block_on(Box::pin(command));
    runtime.shutdown_background();
    outcome
}

fn run(arguments: &Arguments) -> Result<(), String> {
    let began = Instant::now();
    let progress = Progress::on_stderr();
    start_log(&arguments.properties, progress.clone());
    tracing::info!("dohle {} starts as agent", dohle_protocol::version::description());
    let plan = load_valid(arguments, Access::Claim)?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .thread_name("dohle-agent")
        .build();
    let runtime = runtime.map_err(|error| error.to_string())?;
    let outcome = runtime.block_on(serve(arguments, plan, began, progress.clone()));
    progress.finish();
    // Do not wait for a disk that may hang.
    runtime.shutdown_background();
    outcome
}

/// Logs the plan's warnings, and fails if it has errors.
fn load_valid(arguments: &Arguments, access: Access) -> Result<Plan, String> {
    let file = arguments.file.display();
    let (plan, problems) = load(arguments, &read(arguments)?, access);
    let (errors, warnings): (Vec<Problem>, Vec<Problem>) = problems.into_iter().partition(Problem::is_error);
    if errors.is_empty() {
        warnings.iter().for_each(|warning| tracing::warn!("{file}: {warning}"));
        return Ok(plan);
    }
    let errors: Vec<String> = errors.iter().map(|error| format!("{file}: {error}")).collect();
    Err(errors.join("\n"))
}

fn start_log(properties: &BTreeMap<String, String>, progress: Progress) {
    // Such as INFO,console.
    let of_flume = properties.get("flume.root.logger").and_then(|logger| logger.split(',').next());
    let level = of_flume.map_or("info".to_owned(), str::to_lowercase);
    logging::start_with_writer(Format::Text, Filter::from_env_or(&level), move || progress.clone());
}

async fn serve(arguments: &Arguments, plan: Plan, began: Instant, progress: Progress) -> Result<(), String> {
    let mut signals = Signals::listen(Hangup::Receive).map_err(|error| error.to_string())?;
    let mut agent = Agent::default();
    let stopped = CancellationToken::new();
    let _monitoring = stopped.clone().drop_guard();
    if let Some(address) = &arguments.metrics {
        let bound = monitoring::start(address, agent.metrics().clone(), stopped).await;
        let bound = bound.map_err(|error| format!("cannot serve metrics on {address}: {error}"))?;
        tracing::info!("serving metrics on http://{bound}/metrics");
    }
    Claim::check_all(&plan.claims, Access::Claim).await?;
    let (name, summary) = (plan.agent.clone(), plan.summary());
    let failures = agent.follow(plan).await;
    if let Some(failure) = failures.first() {
        agent.follow(Plan::default()).await;
        return Err(failure.to_string());
    }
    // Standard output may be closed.
    let _ = writeln!(
        io::stdout(),
        "dohle agent {name} is ready after {} ms: {summary}",
        began.elapsed().as_millis()
    );
    tokio::spawn(progress.follow(agent.metrics().clone()));
    follow_changes(arguments, &mut agent, &mut signals).await;
    signals.exit_on_next();
    agent.follow(Plan::default()).await;
    Ok(())
}

/// Reloads the configuration until a signal stops the agent.
async fn follow_changes(arguments: &Arguments, agent: &mut Agent, signals: &mut Signals) {
    let mut watch = FileWatch::new(&arguments.file);
    let mut failures: Vec<Failure> = Vec::new();
    loop {
        tokio::select! {
            signal = signals.recv() => {
                if signal != Signal::Hangup {
                    return;
                }
            }
            () = watch.changed(), if arguments.reloads => {}
            () = tokio::time::sleep(limits::BACKOFF_MAX), if !failures.is_empty() => {}
        }
        failures = reload(arguments, agent).await;
    }
}

/// Returns what could not be started; the next call retries it.
pub(crate) async fn reload(arguments: &Arguments, agent: &mut Agent) -> Vec<Failure> {
    match load_valid(arguments, Access::Claim) {
        Ok(plan) => {
            if let Err(refusal) = Claim::check_all(&plan.claims, Access::Claim).await {
                tracing::error!("keeping the current configuration: {refusal}");
                return vec![Failure::new(refusal)];
            }
            let summary = plan.summary();
            let failures = agent.follow(plan).await;
            failures.iter().for_each(|failure| tracing::error!("{failure}; retrying"));
            tracing::info!("configuration reloaded: {summary}");
            failures
        }
        Err(reason) => {
            tracing::error!("invalid configuration, keeping the current one until the file is fixed:\n{reason}");
            Vec::new()
        }
    }
}
