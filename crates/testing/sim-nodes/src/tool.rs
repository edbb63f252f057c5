//! Runs the command-line tools against simulated nodes, and captures what they print.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Seek, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::process::ExitCode;

use crate::os::c_library::redirect;
use crate::trace;

/// What a tool has printed, and its exit status.
#[derive(Debug)]
#[must_use = "check the exit status, for example with `success`"]
pub struct ToolOutput {
    pub status: u8,
    pub stdout: String,
    pub stderr: String,
}

impl ToolOutput {
    #[track_caller]
    pub fn success(self) -> String {
        self.assert_status(0);
        self.stdout
    }

    /// Asserts that the status is 1, and returns both streams.
    #[track_caller]
    pub fn failure(self) -> String {
        self.assert_status(1);
        self.stdout + &self.stderr
    }

    /// Asserts that the status is 0, and parses standard output.
    #[track_caller]
    pub fn json(self) -> serde_json::Value {
        serde_json::from_str(&self.success()).expect("the tool has printed no JSON")
    }

    #[track_caller]
    fn assert_status(&self, expected: u8) {
        assert_eq!(self.status, expected, "wrong exit status:\n{}{}", self.stdout, self.stderr);
    }
}

/// Runs `dohle` with exactly these arguments; [`Cluster::dohle`](crate::Cluster::dohle) is shorter.
/// Tools see real files: the working directory is a temporary one.
pub fn dohle(arguments: &[&str]) -> ToolOutput {
    trace::line(format_args!("dohle {}", arguments.join(" ")));
    let arguments = ["dohle"].iter().chain(arguments).map(OsString::from).collect();
    let run = || dohle_cli::run(arguments);
    let ((code, stderr), stdout) = capture(io::stdout().as_fd(), || capture(io::stderr().as_fd(), run));
    let status = (0..=u8::MAX).find(|status| ExitCode::from(*status) == code).expect("it is a byte");
    tracing::debug!("exit status {status}:\n{stdout}{stderr}");
    ToolOutput { status, stdout, stderr }
}

pub(crate) fn capture<T>(stream: BorrowedFd<'_>, run: impl FnOnce() -> T) -> (T, String) {
    let captured = |mut file: File| {
        let original = stream.try_clone_to_owned()?;
        redirect(stream, file.as_fd());
        let result = run();
        io::stdout().flush()?;
        redirect(stream, original.as_fd());
        file.rewind()?;
        Ok((result, io::read_to_string(file)?))
    };
    tempfile::tempfile_in(".")
        .and_then(captured)
        .expect("cannot capture the tool's output")
}
