//! What takes too long for `cargo xtask test`. `cargo xtask long` runs all of it, on the binary that users run; `faults` and `applications`
//! run a part each. docs/internals/faults.md lists the faults.

use crate::build::{self, ci_binary, release_binary};
use crate::process::{self, cargo};
use crate::pytest::Pytest;
use crate::{released, setup};
use anyhow::{Result, bail};
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Ten times the power cuts of one node and the faults of a cluster, and 200 leaders that are killed.
const MANY_FAULTS: &[&str] = &["--cycles", "300", "--rounds", "10"];
const MANY_KILLS: &[&str] = &["tests/cluster/test_leader_kills.py", "-s", "--kills", "200"];
/// Of each simulated world.
const SEEDS: &str = "20000";
/// Of each property test.
const PROPERTY_CASES: &str = "5000";
/// Of each step.
const TIME_MAX: Duration = Duration::from_secs(4 * 60 * 60);
/// What `cargo xtask test` leaves out of its run on three nodes.
const CLIENTS_ON_THREE_NODES: &[&str] = &[
    "tests/clients/test_java_tools.py",
    "tests/clients/groups/test_java_groups.py",
    "tests/clients/groups/test_storm.py",
];

/// A name, and what runs against the binary.
type Step = (&'static str, fn(&Path) -> Result<()>);

const STEPS: &[Step] = &[
    ("marked tests", marked_tests),
    ("three nodes", |binary| pytest(binary, CLIENTS_ON_THREE_NODES).nodes(3).run()),
    ("upgrades", upgrades),
    ("simulation", |_| simulate()),
    ("property tests", |_| try_other_seeds()),
    ("faults", |binary| inject_faults(binary, true)),
];

/// Runs every step, even if one fails.
pub(crate) fn run() -> Result<()> {
    setup::run()?;
    let binary = release_binary()?;
    let mut failed = Vec::new();
    for (name, step) in STEPS {
        if let Err(error) = step(&binary) {
            eprintln!("xtask long: {name}: {error:#}");
            failed.push(*name);
        }
    }
    if !failed.is_empty() {
        bail!("failed: {}", failed.join(", "));
    }
    Ok(())
}

/// `cargo xtask faults`: power cuts, kills, pauses, cut networks and broken disks against real processes.
pub(crate) fn faults(many: bool) -> Result<()> {
    setup::run()?;
    inject_faults(&release_binary()?, many)
}

/// `cargo xtask applications`: all tests of docs/developing/applications.md. `options` are pytest's.
pub(crate) fn applications(options: &[String]) -> Result<()> {
    setup::run()?;
    build::binary()?;
    let options = Vec::from_iter(options.iter().map(String::as_str));
    pytest(&ci_binary(), &["tests/applications"]).arguments(&options).run()
}

/// All with the mark `long`, in whatever suite: real OpenSearch, HBase and HDFS behind the agent among them.
fn marked_tests(binary: &Path) -> Result<()> {
    let compare = ["--package", "dohle-keeper", "--example", "compare"];
    process::run(cargo(&[&["build", "--release", "--locked"], &compare[..]].concat()))?;
    process::run(cargo(&["build", "--release", "--locked", "--package", "dohle-load"]))?;
    pytest(binary, &["tests", "--ignore=tests/faults", "-m", "long"]).run()
}

fn upgrades(binary: &Path) -> Result<()> {
    released::ALL.iter().try_for_each(|release| {
        released::build(release)?;
        let pytest = pytest(binary, &["tests/upgrade"]);
        pytest.env(released::VARIABLE, released::binary(release)?).run()
    })
}

/// In the profile of the tests, which keeps the assertions of the code.
fn simulate() -> Result<()> {
    let mut tests = build::nextest(&["--profile=long", "--filterset=package(=dohle-sim)"])?;
    tests.env("DOHLE_SIM_SEEDS", SEEDS);
    process::run_within(TIME_MAX, tests)
}

/// `PROPTEST_RNG_SEED=N cargo xtask test --only rust` repeats the seed that this prints.
fn try_other_seeds() -> Result<()> {
    let seed = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    eprintln!("xtask long: {}={seed}", build::PROPTEST_SEED);
    let mut tests = build::nextest(&["--profile=long", "--filterset=not (package(=dohle) | package(=dohle-sim))"])?;
    tests
        .env(build::PROPTEST_SEED, seed.to_string())
        .env("PROPTEST_CASES", PROPERTY_CASES);
    process::run_within(TIME_MAX, tests)
}

/// The figures of each test are shown (`-s`).
fn inject_faults(binary: &Path, many: bool) -> Result<()> {
    let faults = pytest(binary, &["tests/faults", "-s", "-v"]);
    if !many {
        return faults.run();
    }
    faults.arguments(MANY_FAULTS).run().and(pytest(binary, MANY_KILLS).run())
}

fn pytest(binary: &Path, arguments: &[&str]) -> Pytest {
    Pytest::new(binary, TIME_MAX).arguments(arguments)
}
