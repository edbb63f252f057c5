//! `cargo xtask simulate`: builds and runs the simulator of whole nodes.

use crate::process::{self, cargo};
use anyhow::Result;

/// `options` are the simulator's.
pub(crate) fn run(options: &[String]) -> Result<()> {
    let mut simulator = cargo(&["run", "--profile=simulation", "--locked", "--package=dohle-sim-nodes", "--"]);
    simulator.args(options);
    process::run(simulator)
}
