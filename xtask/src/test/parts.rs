//! What `cargo xtask test` consists of.
//!
//! The run is bound by CPU time, so the aim is to keep every core busy. Tests with real servers spend much of their time waiting. The Python
//! tests therefore start as soon as the binary exists, and the Rust test programs are built beside them at a lower priority.

use super::{cpu, report};
use crate::build::{self, ci_binary, ci_cargo};
use crate::process::{command, output, root, run, run_within};
use crate::pytest::Pytest;
use crate::schedule::workers;
use crate::workspace::Workspace;
use crate::{fuzz, manual, package, scripts, setup, verify};
use anyhow::Result;
use std::collections::BTreeSet;
use std::fs;
use std::process::Command;
use std::time::Duration;

/// Much longer than any part takes, and short enough that CI still shows what hangs.
const TIME_MAX: Duration = Duration::from_secs(70 * 60);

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
    "tables",
    "keeper",
    "embedded",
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
    part("deny", &["setup"], |_| verify::dependencies()),
    part("manual", &["system"], |_| manual::test()),
    part("binary", &["system"], |_| build::binary()),
    // Cargo runs one command at a time in a profile's folder, hence the order of `package`, `build`, `doctests` and `lints`.
    part("package", &["binary"], |_| make_packages()),
    part("build", &["system"], |filters| build::tests(&packages(filters)))
        .after(&["binary", "package"])
        .nice(10),
    part("doctests", &["system"], |_| doctests()).after(&["build"]),
    part("lints", &["build"], |filters| verify::lints(&packages(filters))).after(&["doctests"]),
    part("python", &["setup", "binary", "package"], python),
    // Either of `python` and `rust` runs as many tests at once as the processors can bear.
    part("rust", &["setup", "build"], rust).after(&["python"]),
    part("three-nodes", &["setup", "binary"], three_nodes).after(&["python", "build"]),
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
    let mut nextest = rust_tests(&packages(filters))?;
    // A crate may have no tests, but one that is selected by name has to exist.
    let names_tests = filters.iter().any(|filter| filter.contains("test("));
    nextest.arg(if names_tests { "--no-tests=fail" } else { "--no-tests=warn" });
    nextest.args(filters.iter().map(|filter| format!("--filterset={filter}")));
    nextest.arg(cpu::runner_option()).env(cpu::LOG_VARIABLE, cpu::log_file("rust"));
    let outcome = run_within(TIME_MAX, nextest);
    if written.exists() {
        fs::rename(written, report::junit_file("rust"))?;
    }
    outcome
}

/// Runs the tests of `packages`, or of all if there are none.
pub(crate) fn rust_tests(packages: &[&str]) -> Result<Command> {
    let mut nextest = build::nextest(&["--run-ignored=all", &format!("--test-threads={}", workers())], packages)?;
    nextest.env("DOHLE_SIM_SEEDS", SIMULATED_SEEDS);
    Ok(nextest)
}

/// The packages in filters that begin with `package(=NAME)` or `binary_id(=NAME::PROGRAM)`.
fn packages<'a>(filters: &[&'a str]) -> Vec<&'a str> {
    let names = filters.iter().filter_map(|filter| filter.split(['=', ':', ')']).nth(1));
    Vec::from_iter(BTreeSet::from_iter(names))
}

/// Only for the crates that have a code block in a doc comment: rustdoc takes seconds to find none.
fn doctests() -> Result<()> {
    let workspace = Workspace::read()?;
    let files = output(command(
        "git",
        &["grep", "--untracked", "-lE", "^ *//[/!] ```", "--", "crates/*/src/*.rs"],
    ))?;
    let owners = files.lines().filter_map(|path| workspace.owner(path));
    let packages = BTreeSet::from_iter(owners.map(|owner| owner.name.as_str()));
    run(ci_cargo(&["test", "--doc", "--quiet"], &Vec::from_iter(packages)))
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

fn pytest(part: &str, selected: &[&str], all: &[&str]) -> Pytest {
    Pytest::new(&ci_binary(), TIME_MAX)
        .env(cpu::LOG_VARIABLE, cpu::log_file(part))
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
    fn only_the_packages_of_the_selected_tests_are_built() {
        let filters = [
            "binary_id(=dohle::integration) & test(=a::b)",
            "package(=dohle-tier)",
            "package(=dohle)",
        ];
        assert_eq!(packages(&filters), ["dohle", "dohle-tier"]);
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
                // `cargo xtask long` runs the upgrade tests.
                assert!(SUITES.contains(&suite) || suite == "upgrade", "no part runs {path}");
            }
        }
    }
}
