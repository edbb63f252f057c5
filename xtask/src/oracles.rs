//! Runs the differential tests against a live Kafka and ZooKeeper. Otherwise they compare with recordings.

use crate::process::run;
use crate::{build, setup};
use anyhow::Result;
use std::process::Command;

/// Seeds that have no recording.
const MORE_ZOOKEEPER_SEEDS: &str = "2..22";

/// `cargo xtask record`. `words` select tests by a part of their names.
pub(crate) fn record(words: &[String]) -> Result<()> {
    setup::run()?;
    let mut tests = differential_tests("record")?;
    tests.args(words);
    run(tests)
}

/// Also fails if a real server contradicts its recording.
pub(crate) fn check_recordings() -> Result<()> {
    run(differential_tests("live")?)
}

pub(crate) fn more_zookeeper_seeds() -> Result<()> {
    let mut tests = differential_tests("live")?;
    tests.arg("zookeeper").env("DOHLE_DIFFERENTIAL_SEEDS", MORE_ZOOKEEPER_SEEDS);
    run(tests)
}

fn differential_tests(oracle: &str) -> Result<Command> {
    let filter = "--filterset=package(=dohle) & test(/^differential::/)";
    // Each test starts a JVM.
    let mut tests = build::nextest(&["--profile=long", "--test-threads=2", "--no-tests=fail", filter], &["dohle"])?;
    tests.env("DOHLE_ORACLE", oracle);
    Ok(tests)
}
