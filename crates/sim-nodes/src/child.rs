//! Runs each plan in a process of its own, so that no global state of a library carries over from one run to the next.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};

use crate::plan::Plan;
use crate::scenario;
use crate::trace::{OUTCOME_FILE, Outcome};

const PLAN_FILE: &str = "plan.json";
/// Unoptimised futures need a large stack.
const STACK_BYTES: usize = 64 << 20;

pub(crate) fn run(plan: &Plan, verbosity: u8) -> Result<Outcome> {
    let dir = tempfile::tempdir()?;
    fs::write(dir.path().join(PLAN_FILE), plan.to_json())?;
    let status = Command::new(std::env::current_exe()?)
        .arg("--child")
        .args((0..verbosity).map(|_| "--trace"))
        .current_dir(&dir)
        .env_clear()
        // Keeps the store's client from loading the machine's certificates.
        .env("SSL_CERT_FILE", "/dev/null")
        .stdout(if verbosity > 0 { Stdio::inherit() } else { Stdio::null() })
        .status()
        .context("cannot start a run")?;
    if !status.success() {
        return Ok(Outcome {
            failure: Some(format!("the run hung or aborted: {status}")),
            ..Outcome::default()
        });
    }
    Ok(serde_json::from_slice(&fs::read(dir.path().join(OUTCOME_FILE))?)?)
}

/// The child's side of [`run`]. It returns only an error.
pub(crate) fn main(verbosity: u8) -> Result<bool> {
    let plan = read_plan(Path::new(PLAN_FILE))?;
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
    let _ = thread.spawn::<_, ()>(move || scenario::simulate(plan, verbosity))?.join();
    bail!("the simulation did not start")
}

pub(crate) fn read_plan(path: &Path) -> Result<Plan> {
    let read = || {
        let plan: Plan = serde_json::from_slice(&fs::read(path)?)?;
        plan.validate().map(|()| plan)
    };
    read().with_context(|| format!("cannot use the plan {}", path.display()))
}
