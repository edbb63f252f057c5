//! What takes too long for `cargo xtask test`. `cargo xtask long` runs all of it, on the binary that users run; `faults` and `applications`
//! run a part each. docs/internals/faults.md lists the faults.

mod progress;

use crate::build::{self, ci_binary, release_binary};
use crate::process::{self, cargo, command, output};
use crate::pytest::Pytest;
use crate::{fuzz, instructions, oracles, package, released, setup};
use anyhow::{Result, bail, ensure};
use progress::Progress;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Ten times the power cuts of one node and the faults of a cluster, and 200 leaders that are killed.
const MANY_FAULTS: &[&str] = &["--cycles", "300", "--rounds", "10"];
const MANY_KILLS: &[&str] = &["tests/cluster/test_leader_kills.py", "-s", "--kills", "200"];
/// Of each simulated world.
const SEEDS: &str = "20000";
const SIMULATED_NODES: [&str; 2] = ["--minutes", "10"];
/// Of each property test.
const PROPERTY_CASES: &str = "5000";
/// Of each fuzz target.
const FUZZ_SECONDS: u32 = 30;
/// Of each step.
const TIME_MAX: Duration = Duration::from_secs(4 * 60 * 60);
/// What `cargo xtask test` leaves out of its run on three nodes.
const CLIENTS_ON_THREE_NODES: &[&str] = &[
    "tests/clients/test_java_tools.py",
    "tests/clients/groups/test_java_groups.py",
    "tests/clients/groups/test_storm.py",
];

/// The unit of resuming. Each builds what it needs.
struct Step {
    /// `GROUP` or `GROUP/MEMBER`.
    name: String,
    run: Box<dyn Fn() -> Result<()>>,
}

fn step(name: impl Into<String>, run: impl Fn() -> Result<()> + 'static) -> Step {
    Step {
        name: name.into(),
        run: Box::new(run),
    }
}

/// Those that need the release binary come last.
fn steps() -> Result<Vec<Step>> {
    let mut steps = vec![
        step("oracles/recordings", oracles::check_recordings),
        step("oracles/zookeeper", oracles::more_zookeeper_seeds),
        step("simulation/machines", simulate),
        step("simulation/nodes", || crate::simulate::run(&SIMULATED_NODES.map(String::from))),
        step("simulation/mirrors", || {
            crate::simulate::run(&["--mirror", "--minutes", "5"].map(String::from))
        }),
        step("properties", try_other_seeds),
        step("instructions", instructions::run),
    ];
    for target in fuzz::targets()? {
        steps.push(step(format!("fuzz/{target}"), move || fuzz::run_target(&target, FUZZ_SECONDS)));
    }
    let marked = output(command(
        "git",
        &[
            "grep",
            "-lF",
            "mark.long",
            "--",
            "tests/*/*.py",
            ":!tests/faults",
            ":!tests/upgrade",
        ],
    ))?;
    for suite in BTreeSet::from_iter(marked.lines().filter_map(|path| path.split('/').nth(1).map(str::to_owned))) {
        steps.push(step(format!("marked/{suite}"), move || marked_tests(&suite)));
    }
    steps.push(step("three-nodes", || {
        pytest(&release_binary()?, CLIENTS_ON_THREE_NODES).nodes(3).run()
    }));
    for release in released::ALL {
        steps.push(step(format!("upgrade/{}", release.version), move || upgrade(release)));
    }
    for file in output(command("git", &["ls-files", "tests/faults/test_*.py"]))?
        .lines()
        .map(str::to_owned)
    {
        let name = file.trim_end_matches(".py").replace("tests/faults/test_", "faults/");
        steps.push(step(name, move || {
            pytest(&release_binary()?, &[&file, "-s", "-v"]).arguments(MANY_FAULTS).run()
        }));
    }
    steps.push(step("leader-kills", || pytest(&release_binary()?, MANY_KILLS).run()));
    Ok(steps)
}

/// `arguments` are those after `long`.
pub(crate) fn run(arguments: &[String]) -> Result<()> {
    let (mut steps, mut progress) = (steps()?, Progress::of_work_tree()?);
    if arguments == ["--list"] {
        for Step { name, .. } in &steps {
            println!("{:<8} {name}", if progress.has_passed(name) { "passed" } else { "to run" });
        }
        return Ok(());
    }
    progress.lock()?;
    match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        [] => {}
        ["--only", names] => steps = select(steps, names)?,
        ["--restart"] => progress.clear()?,
        _ => bail!(
            "`{}` is not expected here; give at most one of --only NAMES, --list and --restart",
            arguments.join(" ")
        ),
    }
    setup::run()?;
    resume(&steps, &mut progress)
}

/// `names` are steps and groups of steps, with commas between them.
fn select(mut steps: Vec<Step>, names: &str) -> Result<Vec<Step>> {
    let is_named = |step: &Step, name: &str| step.name == name || step.name.split('/').next() == Some(name);
    for name in names.split(',') {
        ensure!(
            steps.iter().any(|step| is_named(step, name)),
            "no step is named `{name}`; --list shows all"
        );
    }
    steps.retain(|step| names.split(',').any(|name| is_named(step, name)));
    Ok(steps)
}

/// Runs every step that has not passed yet, even if one fails.
fn resume(steps: &[Step], progress: &mut Progress) -> Result<()> {
    let mut failed = Vec::new();
    for Step { name, run } in steps {
        let began = Instant::now();
        if progress.has_passed(name) {
            println!("xtask long: {name} passed earlier");
        } else if let Err(error) = run() {
            eprintln!("xtask long: {name} FAILED: {error:#}");
            failed.push(name.as_str());
        } else {
            progress.add(name)?;
            println!("xtask long: {name} passed in {} s", began.elapsed().as_secs());
        }
    }
    ensure!(failed.is_empty(), "failed: {}", failed.join(","));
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

/// The tests of a suite that are marked `long`.
fn marked_tests(suite: &str) -> Result<()> {
    if suite == "packages" {
        package::run(&[])?;
    }
    process::run(cargo(&["build", "--release", "--locked", "--package", "dohle-load"]))?;
    pytest(&release_binary()?, &[&format!("tests/{suite}"), "-m", "long"]).run()
}

fn upgrade(release: &released::Release) -> Result<()> {
    released::build(release)?;
    let pytest = pytest(&release_binary()?, &["tests/upgrade"]);
    pytest.env(released::VARIABLE, released::binary(release)?).run()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_run_repeats_only_what_has_not_passed() {
        let folder = std::env::temp_dir().join(format!("dohle-long-{}", std::process::id()));
        let run = |commit, steps: &[Step]| {
            resume(steps, &mut Progress::open(&folder, commit).unwrap())
                .unwrap_err()
                .to_string()
        };
        assert_eq!(run("one", &[step("a", || bail!("red")), step("b", || Ok(()))]), "failed: a");
        let failing = ["a", "b"].map(|name| step(name, || bail!("red")));
        assert_eq!(run("one", &failing), "failed: a");
        assert_eq!(run("two", &failing), "failed: a,b");
        Progress::open(&folder, "one").unwrap().clear().unwrap();
        assert_eq!(run("one", &failing), "failed: a,b");
        std::fs::remove_dir_all(folder).unwrap();
    }

    #[test]
    fn steps_are_selected_by_name_or_group() {
        let selected = select(steps().unwrap(), "faults/groups,marked/agent,fuzz/text,oracles").unwrap();
        let names = Vec::from_iter(selected.into_iter().map(|step| step.name));
        assert_eq!(
            names,
            [
                "oracles/recordings",
                "oracles/zookeeper",
                "fuzz/text",
                "marked/agent",
                "faults/groups"
            ]
        );
        assert!(select(steps().unwrap(), "oracle").is_err());
    }
}
