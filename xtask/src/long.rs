//! `cargo xtask long`: what takes too long for `cargo xtask test`. [`steps`] lists it, and [`progress`] lets a run resume.

mod progress;
pub(crate) mod steps;

use crate::process::root;
use crate::schedule::{Ended, Job, Outcome, Scheduler, minutes};
use crate::setup;
use anyhow::{Context, Result, bail, ensure};
use progress::Progress;
use steps::{Kind, Step};

const FOLDER: &str = "target/long";

/// `arguments` are those after `long`.
pub(crate) fn run(arguments: &[String]) -> Result<()> {
    let (steps, mut progress) = (steps::all()?, Progress::of_work_tree()?);
    let mut selected = Vec::from_iter(steps.iter().filter(|step| step.kind != Kind::Build));
    if arguments == ["--list"] {
        for Step { name, .. } in selected {
            println!("{:<8} {name}", if progress.has_passed(name) { "passed" } else { "to run" });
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
    let ended = scheduler.run(jobs(&steps, &selected, &progress), |step| match step.outcome {
        Outcome::Passed => progress.add(&step.name),
        Outcome::Failed | Outcome::NotRun => Ok(()),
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
    let open = Vec::from_iter(selected.iter().filter(|step| !progress.has_passed(&step.name)));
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
    fn a_run_has_the_named_steps_that_have_not_passed_on_this_commit_and_their_builds() {
        let folder = std::env::temp_dir().join(format!("dohle-long-{}", std::process::id()));
        let progress = |commit| Progress::open(&folder, commit).unwrap();
        let (selection, whole) = (
            "faults/groups,oracles",
            "build/tests build/release oracles/recordings oracles/zookeeper faults/groups",
        );
        assert_eq!(names(selection, &progress("one")).unwrap(), whole);
        for step in ["build/tests", "build/release", "oracles/recordings", "faults/groups"] {
            progress("one").add(step).unwrap();
        }
        assert_eq!(names(selection, &progress("one")).unwrap(), "build/tests oracles/zookeeper");
        assert_eq!(names(selection, &progress("two")).unwrap(), whole);
        progress("one").clear().unwrap();
        assert_eq!(names(selection, &progress("one")).unwrap(), whole);
        assert!(names("oracle", &progress("one")).is_err());
        std::fs::remove_dir_all(folder).unwrap();
    }
}
