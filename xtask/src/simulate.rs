//! `cargo xtask simulate`: builds and runs the simulator of whole nodes.

use crate::build::ci_cargo;
use crate::process::{self, root};
use anyhow::Result;
use std::process::Command;

/// `options` are the simulator's. It shares the build of the tests, which keeps debug assertions and overflow checks.
pub(crate) fn run(options: &[String]) -> Result<()> {
    // The example selects the same features as the tests do.
    process::run(ci_cargo(&["build", "--bin", "dohle-sim-nodes", "--example", "write_and_read"]))?;
    let mut simulator = Command::new(root().join("target/ci/dohle-sim-nodes"));
    simulator.args(options);
    process::run(simulator)
}
