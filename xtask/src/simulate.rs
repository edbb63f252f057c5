//! `cargo xtask simulate`: builds and runs the simulator of whole nodes.

use crate::process::{self, cargo, command};
use anyhow::Result;
use std::ffi::OsStr;

pub(crate) fn build() -> Result<()> {
    process::run(cargo(&["build", "--profile=simulation", "--locked", "--package=dohle-sim-nodes"]))
}

/// Needs [`build`]. `options` are the simulator's.
pub(crate) fn run(options: &[impl AsRef<OsStr>]) -> Result<()> {
    let mut simulator = command("target/simulation/dohle-sim-nodes", &[]);
    simulator.args(options);
    process::run(simulator)
}
