//! What `cargo xtask test` consists of.
//!
//! The run is bound by processor time. The Rust tests are built and run first, so that their failures show early. Tests with real servers
//! spend much of their time waiting, so each of the two large parts has a small one beside it, and the last release is built at a lower
//! priority, on the time that they leave.

use super::report;
use crate::build::{self, ci_binary, ci_cargo};
use crate::process::{root, run, run_within};
use crate::pytest::Pytest;
use crate::schedule::workers;
use crate::{fuzz, package, released, scripts, setup, verify};
use anyhow::Result;
use std::fs;
use std::time::Duration;

/// Much longer than any part takes, and short enough that CI still shows what hangs.
const TIME_MAX: Duration = Duration::from_secs(50 * 60);

/// Of each world. `cargo xtask long` runs more.
const SIMULATED_SEEDS: &str = "1000";

const PACKAGES: &str = "target/ci/packages";

/// The folders under `tests/` that the part `python` runs from one queue. Those with the longest files come first.
pub(super) const SUITES: &[&str] = &[
    "tiered",
    "faults",
    "packages",
    "cluster",
    "applications",
    "clients",
    "console",
    "agent",
    "migration",
    "mirror",
    "keeper",
];

/// The client suites that mean something on several nodes; the others look at the files of one, or start servers of their own. Apache's
/// tools and the storm are left to `cargo xtask long`.
pub(super) const ON_THREE_NODES: &[&str] = &[
    "tests/clients/test_transactions.py",
    "tests/clients/test_confluent.py",
    "tests/clients/test_kafka_python.py",
    "tests/clients/test_kcat.py",
    "tests/clients/groups/test_aiokafka_groups.py",
    "tests/clients/groups/test_confluent_groups.py",
    "tests/clients/groups/test_kafka_python_groups.py",
    "tests/clients/groups/test_kafkajs_groups.py",
    "tests/clients/groups/test_kcat_groups.py",
];

pub(super) struct Part {
    pub(super) name: &'static str,
    /// Parts that must have passed. They are run too, selected or not.
    pub(super) needs: &'static [&'static str],
    /// Parts that must have ended, if they are run at all.
    pub(super) after: &'static [&'static str],
    pub(super) niceness: u8,
    /// Takes the tests to run: nextest's filters or pytest's paths. None means all.
    pub(super) run: fn(&[&str]) -> Result<()>,
}

/// A part stands below all that it waits for.
pub(super) const PARTS: &[Part] = &[
    part("system", &[], |_| setup::debian_packages()),
    part("style", &[], |_| verify::style().and(fuzz::check_lock_file())),
    part("setup", &["system"], |_| setup::tools()),
    part("scripts", &["setup"], |_| scripts::check()),
    part("binary", &["system"], |_| build::binary()),
    part("package", &["binary"], |_| make_packages()),
    // Cargo runs one command at a time in a profile's folder, hence the order of `package`, `build`, `doctests` and `lints`.
    part("build", &["binary"], |_| build::tests()).after(&["package"]),
    part("rust", &["setup", "build"], rust),
    part("three-nodes", &["setup", "binary"], three_nodes).after(&["build"]),
    part("doctests", &["build"], |_| run(ci_cargo(&["test", "--doc", "--quiet"]))),
    part("lints", &["build"], |_| verify::lints()).after(&["doctests"]),
    // Either of `python` and `rust` runs as many tests at once as the processors can bear.
    part("python", &["setup", "package"], python).after(&["rust"]),
    part("release", &["system"], |_| released::build(released::LATEST)).nice(10),
    part("upgrade", &["setup", "binary", "release"], upgrade).after(&["three-nodes"]),
];

const fn part(name: &'static str, needs: &'static [&'static str], run: fn(&[&str]) -> Result<()>) -> Part {
    Part {
        name,
        needs,
        after: &[],
        niceness: 0,
        run,
    }
}

impl Part {
    const fn after(self, after: &'static [&'static str]) -> Part {
        Part { after, ..self }
    }

    const fn nice(self, niceness: u8) -> Part {
        Part { niceness, ..self }
    }
}

pub(super) fn find(name: &str) -> Option<&'static Part> {
    PARTS.iter().find(|part| part.name == name)
}

/// Unit, simulation and in-process tests of every crate, and the tests of the binary with Rust's own Kafka clients.
fn rust(filters: &[&str]) -> Result<()> {
    let written = root().join("target/nextest/default/junit.xml");
    let _ = fs::remove_file(&written);
    let mut nextest = build::nextest(&["--run-ignored=all", "--no-tests=fail", &format!("--test-threads={}", workers())])?;
    nextest.args(filters.iter().map(|filter| format!("--filterset={filter}")));
    nextest.env("DOHLE_SIM_SEEDS", SIMULATED_SEEDS);
    let outcome = run_within(TIME_MAX, nextest);
    if written.exists() {
        fs::rename(written, report::junit_file("rust"))?;
    }
    outcome
}

/// The binary under real clients, beside real servers and through faults.
fn python(tests: &[&str]) -> Result<()> {
    let suites = Vec::from_iter(SUITES.iter().map(|suite| format!("tests/{suite}")));
    let all = Vec::from_iter(suites.iter().map(String::as_str));
    // These wait more than the Rust tests do.
    let pytest = pytest("python", tests, &all).workers(workers() * 3 / 2);
    pytest.env("DOHLE_PACKAGES", root().join(PACKAGES)).run()
}

fn three_nodes(tests: &[&str]) -> Result<()> {
    pytest("three-nodes", tests, ON_THREE_NODES).workers(workers() / 2).nodes(3).run()
}

fn upgrade(tests: &[&str]) -> Result<()> {
    let pytest = pytest("upgrade", tests, &["tests/upgrade"]);
    pytest.env(released::VARIABLE, released::binary(released::LATEST)?).run()
}

fn pytest(part: &str, selected: &[&str], all: &[&str]) -> Pytest {
    Pytest::new(&ci_binary(), TIME_MAX)
        .arguments(if selected.is_empty() { all } else { selected })
        .arguments(&["-m", "not long", &format!("--junitxml={}", report::junit_file(part).display())])
}

/// Of what the tests have compiled, and apart from those for users.
fn make_packages() -> Result<()> {
    let folder = root().join(PACKAGES);
    // Those of another version would be found, too.
    let _ = fs::remove_dir_all(&folder);
    package::make(&package::Source::Profile("ci".to_owned()), &folder)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_waits_only_for_parts_above_it() {
        for (index, part) in PARTS.iter().enumerate() {
            for name in part.needs.iter().chain(part.after) {
                assert!(PARTS[..index].iter().any(|above| above.name == *name), "{}: {name}", part.name);
            }
        }
    }

    #[test]
    fn every_folder_of_python_tests_is_run() {
        for path in crate::process::tracked_files().unwrap() {
            let path = path.to_string_lossy();
            if let Some(below) = path
                .strip_prefix("tests/")
                .filter(|_| path.contains("/test_") && path.ends_with(".py"))
            {
                let suite = below.split('/').next().unwrap();
                assert!(SUITES.contains(&suite) || suite == "upgrade", "no part runs {path}");
            }
        }
    }
}
