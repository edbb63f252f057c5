//! One run of pytest, in the environment that [`setup`] has made.

use crate::process::{command, run_within};
use crate::setup;
use anyhow::Result;
use std::ffi::OsStr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

pub(crate) struct Pytest {
    command: Command,
    time_max: Duration,
}

impl Pytest {
    /// Against `binary`. After `time_max` it is killed, with all that it has started.
    pub(crate) fn new(binary: &Path, time_max: Duration) -> Pytest {
        let arguments = ["-m", "pytest", "-q", "-rfEs", "-p", "no:cacheprovider"];
        let mut command = command(&setup::python().to_string_lossy(), &arguments);
        // Every worker and client process would compile the harness again.
        command.env_remove("PYTHONDONTWRITEBYTECODE");
        Pytest { command, time_max }.env("DOHLE_BINARY", binary).nodes(1)
    }

    pub(crate) fn arguments(mut self, arguments: &[&str]) -> Pytest {
        self.command.args(arguments);
        self
    }

    pub(crate) fn env(mut self, name: &str, value: impl AsRef<OsStr>) -> Pytest {
        self.command.env(name, value);
        self
    }

    /// A test that asks for a server gets a cluster of so many nodes.
    pub(crate) fn nodes(self, count: u32) -> Pytest {
        self.env("DOHLE_NODES", count.to_string())
    }

    /// The tests of a file share servers, so they stay with one worker. Files are taken in the order of the arguments.
    pub(crate) fn workers(self, count: usize) -> Pytest {
        self.arguments(&["-n", &count.to_string(), "--dist=loadfile", "--no-loadscope-reorder"])
    }

    pub(crate) fn run(self) -> Result<()> {
        run_within(self.time_max, self.command)
    }
}
