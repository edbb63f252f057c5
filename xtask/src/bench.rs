//! `cargo xtask bench`: speed and memory of the release binary, alone and beside others.
//!
//! Every run writes to `target/bench`. Only `benches/publish.py` writes `docs/reference/benchmarks.md` and the README's figures, from the raw
//! values of a finished run of `benches/plan.py`.

use crate::build::{self, release_binary};
use crate::package::{self, Source};
use crate::process::{cargo, command, output, root, run as run_command};
use crate::pytest::Pytest;
use crate::setup;
use anyhow::{Context, Result, bail, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

const TIME_MAX: Duration = Duration::from_secs(6 * 60 * 60);
const FOLDER: &str = "target/bench";
/// Apart from the other runs, so that none of them overwrites its raw values.
const PAGE_FOLDER: &str = "target/bench/page";
/// Debian's packages for the file systems of `benches/volumes.py`.
const FOR_VOLUMES: &[&str] = &["e2fsprogs"];
/// Each takes a value, and is passed on to `benches/remote.py`.
const REMOTE_FLAGS: &[&str] = &["--dohle", "--kafka", "--dohle-metrics", "--kafka-metrics"];

#[derive(Debug, PartialEq)]
enum Bench<'a> {
    /// The run that writes the manual's page or one of its sections, with its arguments for pytest.
    Page(Build, Vec<&'a str>),
    /// Any other run on this machine, with its arguments for pytest.
    Local(Vec<&'a str>),
    /// Writes the page from this file of raw values.
    From(&'a str),
    /// Against brokers that run already, with the arguments for the script.
    Remote(Vec<&'a str>),
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Build {
    /// What `cargo build --release` makes.
    Plain,
    /// The binary of the packages, which takes two release builds and a training.
    Packaged,
}

pub(crate) fn run(arguments: &[String]) -> Result<()> {
    let bench = parse(&Vec::from_iter(arguments.iter().map(String::as_str)))?;
    if !setup::python().exists() {
        setup::run()?;
    }
    match bench {
        Bench::Page(build, options) => write_page(build, &options),
        Bench::Local(options) => measure(FOLDER, &options, Build::Plain),
        Bench::From(file) => publish(&std::path::absolute(file)?),
        Bench::Remote(options) => {
            // Before the build, which takes minutes.
            python("benches/remote.py", &[&options[..], &["--check"]].concat())?;
            build_program("dohle-load")?;
            python("benches/remote.py", &options)
        }
    }
}

fn parse<'a>(arguments: &[&'a str]) -> Result<Bench<'a>> {
    let (mut is_quick, mut is_all, mut only, mut from, mut remote) = (false, false, None, None, Vec::new());
    let mut section = None;
    let mut is_packaged = false;
    let mut restart: &[&str] = &[];
    let mut words = arguments.iter().copied();
    while let Some(flag) = words.next() {
        let mut value = || {
            let value = words.next().filter(|word| !word.starts_with("--"));
            value.with_context(|| format!("{flag} needs a value"))
        };
        match flag {
            "--quick" => is_quick = true,
            "--packaged" => is_packaged = true,
            "--all" => is_all = true,
            "--only" => only = Some(value()?),
            "--section" => section = Some(value()?),
            "--restart" => restart = &["--restart"],
            "--from" => from = Some(value()?),
            _ if REMOTE_FLAGS.contains(&flag) => remote.extend([flag, value()?]),
            _ => bail!(
                "unknown option `{flag}`; there are --quick, --all, --only, --section, --packaged, --restart, --from, {}",
                REMOTE_FLAGS.join(", ")
            ),
        }
    }
    ensure!(
        !is_packaged || (section.is_some() && !is_quick),
        "--packaged needs --section, without --quick"
    );
    let quick: &[&str] = if is_quick { &["--quick"] } else { &[] };
    if let Some(file) = from {
        ensure!(arguments.len() == 2, "--from takes no other option");
        return Ok(Bench::From(file));
    }
    if !remote.is_empty() {
        ensure!(
            !is_all && only.is_none() && section.is_none() && restart.is_empty(),
            "--all, --only, --section and --restart are for runs on this machine, not for brokers given by address"
        );
        return Ok(Bench::Remote([&remote, quick].concat()));
    }
    let (selection, is_for_page) = match (section, only, is_all) {
        (Some(name), None, false) => (vec!["--section", name], true),
        (Some(_), ..) => bail!("--section cannot be combined with --all or --only"),
        (None, Some(name), _) => (vec!["-k", name], false),
        (None, None, true) => (Vec::new(), false),
        (None, None, false) => (vec!["--for-page"], true),
    };
    let options = [&selection, quick, restart].concat();
    let build = if is_packaged || section.is_none() {
        Build::Packaged
    } else {
        Build::Plain
    };
    Ok(if is_for_page && !is_quick {
        Bench::Page(build, options)
    } else {
        Bench::Local(options)
    })
}

/// A failed test does not prevent the page unless the page would lose rows that it needs: the page names it, and the command fails afterwards.
fn write_page(build: Build, options: &[&str]) -> Result<()> {
    // What a run has published does not keep it from being resumed.
    let status = ["status", "--porcelain", "--", ":!README.md", ":!docs/reference/benchmarks*"];
    let changes = output(command("git", &status))?;
    ensure!(
        changes.is_empty(),
        "the page names one commit, but the work tree has uncommitted changes; commit them, or use --quick, --only or --all"
    );
    let raw = root().join(PAGE_FOLDER).join("benchmarks.json");
    if raw.exists() {
        fs::rename(&raw, raw.with_file_name("previous.json"))?;
    }
    let measured = measure(PAGE_FOLDER, options, build);
    if raw.exists() {
        publish(&raw)?;
    }
    measured
}

fn measure(folder: &str, options: &[&str], build: Build) -> Result<()> {
    let section_programs = match options {
        // Also rejects an unknown name before the build, which takes minutes.
        ["--section", name, ..] => Some(output(python_command("benches/publish.py", &["--check-section", name]))?),
        _ => None,
    };
    setup::install_missing(FOR_VOLUMES)?;
    let binary = match build {
        Build::Plain => cargo_binary()?,
        Build::Packaged => shipped_binary()?,
    };
    match section_programs {
        Some(packages) => packages.split_whitespace().try_for_each(build_program)?,
        None => build_all_programs()?,
    }
    let pytest = Pytest::new(&binary, TIME_MAX).arguments(&["benches", "-s", "--page", folder]);
    pytest.arguments(options).run()
}

fn build_program(package: &str) -> Result<()> {
    run_command(cargo(&["build", "--release", "--locked", "--package", package]))
}

fn build_all_programs() -> Result<()> {
    build_program("dohle-floor")?;
    build_program("dohle-load")?;
    let planner = ["--package", "dohle-balancer", "--example", "plan_time"];
    run_command(cargo(&[&["build", "--release", "--locked"], &planner[..]].concat()))
}

/// The static binary of the packages, where this machine can link it. The load program has to be beside it.
fn shipped_binary() -> Result<PathBuf> {
    if !package::binary::has_suitable_glibc() {
        return cargo_binary();
    }
    let binary = release_binary().with_file_name("dohle-static");
    package::binary::make(&Source::Pgo, &binary).map(|()| binary)
}

fn cargo_binary() -> Result<PathBuf> {
    build::release().map(|()| release_binary())
}

fn publish(raw: &Path) -> Result<()> {
    python("benches/publish.py", &[&raw.to_string_lossy()])
}

fn python(script: &str, arguments: &[&str]) -> Result<()> {
    run_command(python_command(script, arguments))
}

fn python_command(script: &str, arguments: &[&str]) -> Command {
    let mut python = command(&setup::python().to_string_lossy(), &[&[script], arguments].concat());
    // The load program lies beside it.
    python.env("DOHLE_BINARY", release_binary());
    python
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &str) -> Result<Bench<'_>> {
        parse(&Vec::from_iter(line.split_whitespace()))
    }

    #[test]
    fn only_a_full_run_of_the_plan_or_a_section_writes_the_page() {
        assert_eq!(parsed("").unwrap(), Bench::Page(Build::Packaged, vec!["--for-page"]));
        assert_eq!(
            parsed("--section a --packaged").unwrap(),
            Bench::Page(Build::Packaged, vec!["--section", "a"])
        );
        assert_eq!(
            parsed("--restart --section a").unwrap(),
            Bench::Page(Build::Plain, vec!["--section", "a", "--restart"])
        );
        assert_eq!(
            parsed("--section a --quick").unwrap(),
            Bench::Local(vec!["--section", "a", "--quick"])
        );
        assert_eq!(parsed("--quick").unwrap(), Bench::Local(vec!["--for-page", "--quick"]));
        assert_eq!(parsed("--all").unwrap(), Bench::Local(Vec::new()));
        assert_eq!(parsed("--quick --only a").unwrap(), Bench::Local(vec!["-k", "a", "--quick"]));
        assert_eq!(parsed("--from a").unwrap(), Bench::From("a"));
        assert_eq!(
            parsed("--quick --kafka a:1").unwrap(),
            Bench::Remote(vec!["--kafka", "a:1", "--quick"])
        );
    }

    #[test]
    fn bad_options_are_refused() {
        for (line, expected) in [
            ("--quik", "unknown option `--quik`"),
            ("--packaged", "needs --section"),
            ("--only", "--only needs a value"),
            ("--dohle --quick", "--dohle needs a value"),
            ("--from a --quick", "no other option"),
            ("--section a --only b", "cannot be combined"),
            ("--dohle a:1 --restart", "on this machine"),
            ("--dohle a:1 --all", "on this machine"),
        ] {
            let error = parsed(line).unwrap_err().to_string();
            assert!(error.contains(expected), "{line}: {error}");
        }
    }
}
