//! `cargo xtask test`: everything that CI runs.
//!
//! Tests wait a lot, so two lanes of them run at once. What only computes (lints, building the fuzzers, counts of instructions) runs beside
//! them, on the processor time that they leave.

use crate::process::{cargo, command, line, root, run as run_command, run_within};
use crate::{faults, fuzz, instructions, package, setup, verify};
use anyhow::{Context, Result, bail};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

/// Per target.
const FUZZ_SECONDS: u32 = 12;

/// Of each world. `cargo xtask faults` runs more.
const SIMULATED_SEEDS: &str = "5000";

/// The client suites that mean something on several nodes; the others look at the files of one, or start servers of their own. Apache's
/// tools, which take long to start, and the storm are left to `cargo xtask faults`.
const ON_THREE_NODES: &[&str] = &[
    "tests/clients/test_confluent.py",
    "tests/clients/test_kafka_python.py",
    "tests/clients/test_kcat.py",
    "tests/clients/test_transactions.py",
    "tests/clients/groups/test_aiokafka_groups.py",
    "tests/clients/groups/test_confluent_groups.py",
    "tests/clients/groups/test_kafka_python_groups.py",
    "tests/clients/groups/test_kafkajs_groups.py",
    "tests/clients/groups/test_kcat_groups.py",
];
/// Much longer than the tests of one kind take beside the other lane, and short enough that CI still shows what hangs.
pub(crate) const TESTS_TIME_MAX: Duration = Duration::from_secs(50 * 60);

/// Name, and what it runs.
type Part = (&'static str, fn() -> Result<()>);

/// Without these there is nothing to test.
const FIRST: &[Part] = &[
    ("setup", setup::run),
    ("style", verify::style),
    ("build", || ci_binary().map(|_| ())),
];
/// Takes about as long as the other lane.
const FIRST_LANE: &[Part] = &[("clients", clients), ("clusters", clusters)];
/// All that mounts a loop device or makes a namespace for mounts is in this lane: a namespace keeps each disk that was mounted when it was
/// made, and a test could not cut its power.
const SECOND_LANE: &[Part] = &[
    ("rust", rust),
    ("keeper", keeper),
    ("agent", agent),
    ("console", console),
    ("applications", applications),
    ("powercut", power_cut),
    ("faults", cluster_faults),
    // Not beside the tests: its limits go by the clock.
    ("fuzz", || fuzz::run(FUZZ_SECONDS)),
    // Last, for it asks cargo, which is locked while the lints run.
    ("packages", packages),
];
/// Lints come last: they wait for the same lock as the start of `rust`.
const BESIDE: &[Part] = &[
    ("fuzzbuild", fuzz::build),
    ("instructions", instructions::run),
    ("lints", verify::lints),
];

/// `only` names parts, with commas between them.
pub(crate) fn run(only: Option<&str>) -> Result<()> {
    let Some(only) = only else { return whole() };
    let parts = || [FIRST, FIRST_LANE, SECOND_LANE, BESIDE].into_iter().flatten();
    let mut chosen = Vec::new();
    for name in only.split(',') {
        let Some(part) = parts().find(|(part, _)| *part == name) else {
            let names: Vec<&str> = parts().map(|(part, _)| *part).collect();
            bail!("no part named {name}; there are: {}", names.join(", "));
        };
        chosen.push(*part);
    }
    println!("all passed: {}", each(&chosen)?);
    Ok(())
}

fn whole() -> Result<()> {
    let first = each(FIRST)?;
    let (beside, second_lane) = (Lane::start("beside", BESIDE, "19")?, Lane::start("second-lane", SECOND_LANE, "0")?);
    let first_lane = each(FIRST_LANE);
    // Waited for in any case: one run shows all that is wrong.
    let (second_lane, beside) = (second_lane.finish(), beside.finish());
    println!("all passed: {first}; then at once {}; {}; {}", first_lane?, second_lane?, beside?);
    Ok(())
}

/// Runs the parts one after the other, all of them even if some fail. Returns how long each took.
fn each(parts: &[Part]) -> Result<String> {
    let (mut times, mut failures) = (Vec::new(), Vec::new());
    for (name, part) in parts {
        let start = Instant::now();
        if let Err(error) = part() {
            eprintln!("xtask test: {name}: {error:#}");
            failures.push(*name);
        }
        times.push(format!("{name} {} s", start.elapsed().as_secs()));
    }
    if !failures.is_empty() {
        bail!("failed: {}", failures.join(", "));
    }
    Ok(times.join(", "))
}

/// Parts that this program runs in a second process.
struct Lane {
    child: Child,
    output: PathBuf,
}

impl Lane {
    /// With a `niceness` of 19 it lets everybody else go first.
    fn start(name: &str, parts: &[Part], niceness: &str) -> Result<Lane> {
        let output = root().join(format!("target/test-{name}.txt"));
        let file = File::create(&output)?;
        let names: Vec<&str> = parts.iter().map(|(name, _)| *name).collect();
        let program = std::env::current_exe()?;
        let arguments = ["-n", niceness, &program.to_string_lossy(), "test", "--only", &names.join(",")];
        let mut lane = command("nice", &arguments);
        eprintln!("$ {} > {}", line(&lane), output.display());
        lane.stdout(file.try_clone()?).stderr(file);
        Ok(Lane {
            child: lane.spawn()?,
            output,
        })
    }

    /// Waits for the end and returns the last line. The rest is printed only if something failed: the end of the output is
    /// for failures.
    fn finish(mut self) -> Result<String> {
        let status = self.child.wait()?;
        let printed = fs::read(&self.output)?;
        let printed = String::from_utf8_lossy(&printed);
        if !status.success() {
            println!("{printed}");
            bail!("the parts in {} ended with {status}", self.output.display());
        }
        let last = printed.lines().last().context("a lane has printed nothing")?;
        Ok(last.trim_start_matches("all passed: ").to_owned())
    }
}

/// Unit, simulation and in-process tests of every crate, and the tests of the binary with Rust's own Kafka clients.
fn rust() -> Result<()> {
    // Now, so that no later part of this lane asks cargo.
    ci_binary()?;
    let cargo = ci_cargo("test", &["--workspace", "--no-fail-fast"]);
    // Some tests close the terminal of a node, which under `nohup` would go on.
    let mut tests = command("env", &["--default-signal=HUP"]);
    tests.arg(cargo.get_program()).args(cargo.get_args());
    tests.env("DOHLE_SIM_SEEDS", SIMULATED_SEEDS);
    run_within(TESTS_TIME_MAX, tests)
}

/// The binary under real clients and beside a real Apache Kafka.
fn clients() -> Result<()> {
    pytest(&ci_binary()?, &["tests/clients", "-m", "not long"])
}

/// Three nodes under the same clients, what acks mean there, and ten leaders that are killed.
fn clusters() -> Result<()> {
    let binary = ci_binary()?;
    pytest(&binary, &["tests/cluster"])?;
    pytest_on(3, TESTS_TIME_MAX, &binary, ON_THREE_NODES)
}

/// Clients of ZooKeeper with one member of keeper, and with three of which some fail.
fn keeper() -> Result<()> {
    pytest(&ci_binary()?, &["tests/keeper", "-m", "not long"])
}

/// Agents between senders and destinations that fail.
fn agent() -> Result<()> {
    pytest(&ci_binary()?, &["tests/agent", "-m", "not long"])
}

/// The quickest of the tests with Flink and Kafka Streams.
fn applications() -> Result<()> {
    pytest(&ci_binary()?, &["tests/applications", "-m", "not long"])
}

/// Each package in a clean root. They are made of what the tests have compiled, and kept apart from those for users.
fn packages() -> Result<()> {
    let (binary, folder) = (ci_binary()?, root().join("target/ci/packages"));
    // Those of another version would be found, too.
    let _ = fs::remove_dir_all(&folder);
    package::make(&package::Source::Profile("ci".to_owned()), &folder)?;
    pytest(&binary, &["tests/packages", &format!("--packages={}", folder.display())])
}

/// The console's page in Chromium.
fn console() -> Result<()> {
    pytest(&ci_binary()?, &["tests/console"])
}

fn cluster_faults() -> Result<()> {
    faults::clusters(&ci_binary()?, TESTS_TIME_MAX, &["-m", "not long"])
}

fn power_cut() -> Result<()> {
    faults::power_cut(&ci_binary()?, false)
}

/// Builds the tests in Rust, and with them the node that they run.
pub(crate) fn ci_binary() -> Result<PathBuf> {
    static BUILT: OnceLock<()> = OnceLock::new();
    if BUILT.get().is_none() {
        run_command(ci_build())?;
        BUILT.get_or_init(|| ());
    }
    Ok(root().join("target/ci/dohle"))
}

/// The one build of CI. Any other choice of packages or targets would compile libraries again, with other features.
pub(crate) fn ci_build() -> Command {
    ci_cargo("test", &["--workspace", "--no-run"])
}

/// Optimised a little, and with the system's allocator: jemalloc alone builds for minutes.
pub(crate) fn ci_cargo(subcommand: &str, arguments: &[&str]) -> Command {
    let mut ci = cargo(&[subcommand, "--profile", "ci", "--no-default-features", "--locked"]);
    ci.args(arguments);
    ci
}

/// Builds what users run.
pub(crate) fn release_binary() -> Result<PathBuf> {
    run_command(cargo(&["build", "--release", "--locked", "--package", "dohle"]))?;
    Ok(root().join("target/release/dohle"))
}

/// Runs pytest against `binary` in the environment of the Python clients.
pub(crate) fn pytest(binary: &Path, arguments: &[&str]) -> Result<()> {
    pytest_on(1, TESTS_TIME_MAX, binary, arguments)
}

/// The same, where a test that asks for a server gets so many nodes as one, and all have so much time.
pub(crate) fn pytest_on(nodes: u32, time_max: Duration, binary: &Path, arguments: &[&str]) -> Result<()> {
    let python = setup::python();
    let mut pytest = command(
        &python.to_string_lossy(),
        &["-m", "pytest", "-q", "--durations=10", "-p", "no:cacheprovider"],
    );
    pytest.args(arguments);
    pytest.env("DOHLE_BINARY", binary).env("DOHLE_NODES", nodes.to_string());
    run_within(time_max, pytest)
}
