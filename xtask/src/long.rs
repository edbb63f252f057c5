//! `cargo xtask long`: what takes too long for `cargo xtask test`. [`steps`] lists it, and [`progress`] lets a run resume.

mod inputs;
mod progress;
pub(crate) mod steps;

use crate::process::root;
use crate::schedule::{Ended, Job, Outcome, Scheduler, minutes};
use crate::setup;
use anyhow::{Context, Result, bail, ensure};
use inputs::WorkTree;
use progress::Progress;
use steps::{Kind, Step};

const FOLDER: &str = "target/long";

/// `arguments` are those after `long`.
pub(crate) fn run(arguments: &[String]) -> Result<()> {
    let steps = steps::all()?;
    let tree = WorkTree::read()?;
    let mut progress = Progress::open(&root().join(FOLDER), &tree)?;
    let mut selected = Vec::from_iter(steps.iter().filter(|step| step.kind != Kind::Build));
    if arguments == ["--list"] {
        for step in selected {
            println!("{:<8} {}", if progress.has_passed(step) { "passed" } else { "to run" }, step.name);
        }
        return Ok(());
    }
    let scheduler = Scheduler::new(root().join(FOLDER), "long-step")?;
    match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        [] => {}
        ["--only", names] => selected = select(selected, names)?,
        ["--restart"] => progress.clear()?,
        _ => bail!(
            "`{}` is not expected here; give at most one of --only NAMES, --list and --restart",
            arguments.join(" ")
        ),
    }
    setup::run()?;
    let ended = scheduler.run(jobs(&steps, &selected, &progress), |ended| {
        let passed = selected
            .iter()
            .find(|step| step.name == ended.name && ended.outcome == Outcome::Passed);
        passed.map_or(Ok(()), |step| progress.add(step))
    })?;
    finish(&ended)
}

/// Runs one step in the process that the [`Scheduler`] has started for it.
pub(crate) fn run_step(arguments: &[String]) -> Result<()> {
    let name = arguments.first().context("the name of a step is missing")?;
    let step = steps::all()?.into_iter().find(|step| step.name == *name);
    (step.with_context(|| format!("no step is named {name}"))?.run)()
}

/// `names` are steps and groups of steps, with commas between them.
fn select<'a>(mut steps: Vec<&'a Step>, names: &str) -> Result<Vec<&'a Step>> {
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

/// The selected steps that have not passed yet, and the builds that they need. Those always run: their output may have been deleted.
fn jobs(all: &[Step], selected: &[&Step], progress: &Progress) -> Vec<Job> {
    let open = Vec::from_iter(selected.iter().filter(|step| !progress.has_passed(step)));
    let is_wanted = |step: &&Step| open.iter().any(|open| open.name == step.name || open.needs.contains(&step.name));
    Vec::from_iter(all.iter().filter(is_wanted).map(|step| step.job(all)))
}

fn finish(ended: &[Ended]) -> Result<()> {
    println!("\nstep                           result    start    time     CPU");
    for step in ended {
        let [start, time, cpu] = [step.started, step.ended - step.started, step.cpu].map(minutes);
        println!("{:<30} {:<7} {start:>7} {time:>7} {cpu:>7}", step.name, step.outcome);
    }
    let time = minutes(ended.iter().map(|step| step.ended).max().unwrap_or_default());
    let failed = Vec::from_iter(
        ended
            .iter()
            .filter(|step| step.outcome == Outcome::Failed)
            .map(|step| step.name.as_str()),
    );
    ensure!(
        failed.is_empty(),
        "{} failed, in {time}. The logs are in {FOLDER}",
        failed.join(", ")
    );
    println!("all passed in {time}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(selection: &str, progress: &Progress) -> Result<String> {
        let all = steps::all()?;
        let jobs = jobs(&all, &select(Vec::from_iter(&all), selection)?, progress);
        Ok(Vec::from_iter(jobs.into_iter().map(|job| job.name)).join(" "))
    }

    #[test]
    fn a_run_has_the_named_steps_that_have_not_passed_on_their_sources_and_their_builds() {
        let folder = std::env::temp_dir().join(format!("dohle-long-{}", std::process::id()));
        let mut tree = WorkTree::read().unwrap();
        let selection = "faults/groups,oracles,marked/agent";
        let to_run = |tree: &WorkTree| names(selection, &Progress::open(&folder, tree).unwrap()).unwrap();
        let whole = "build/tests build/release oracles/recordings oracles/zookeeper faults/groups marked/agent";
        assert_eq!(to_run(&tree), whole);
        for step in steps::all().unwrap().iter().filter(|step| step.name != "oracles/zookeeper") {
            Progress::open(&folder, &tree).unwrap().add(step).unwrap();
        }
        let rest = "build/tests oracles/zookeeper";
        for (path, expected) in [
            ("README.md", rest),
            ("docs/reference/benchmarks.md", rest),
            (
                "tests/faults/test_groups.py",
                "build/tests build/release oracles/zookeeper faults/groups",
            ),
            ("crates/broker/src/lib.rs", whole),
        ] {
            let original = tree.hashes.insert(path.to_owned(), 0).unwrap();
            assert_eq!(to_run(&tree), expected, "{path}");
            tree.hashes.insert(path.to_owned(), original);
        }
        let mut progress = Progress::open(&folder, &tree).unwrap();
        progress.clear().unwrap();
        assert_eq!(to_run(&tree), whole);
        assert!(names("oracle", &progress).is_err());
        std::fs::remove_dir_all(folder).unwrap();
    }
}
