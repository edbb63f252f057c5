//! `cargo xtask simulate`: builds and runs the simulator of whole nodes.

use crate::process::{self, cargo};
use anyhow::Result;

/// `options` are the simulator's. The profile of the tests keeps debug assertions and overflow checks.
pub(crate) fn run(options: &[String]) -> Result<()> {
    let mut simulator = cargo(&["run", "--locked", "--profile", "ci", "--package", "dohle-sim-nodes", "--"]);
    simulator.args(options);
    process::run(simulator)
}
