//! One process of ours on loopback: started, stopped, killed, and started again on the same data.

use super::{Connection, becomes_true, free_port};
use dohle_protocol::messages::api_versions::ApiVersionsRequest;
use std::fmt::Debug;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

pub(crate) const BINARY: &str = env!("CARGO_BIN_EXE_dohle");

/// A node with a directory of its own. The process is killed when this is dropped.
pub(crate) struct Node {
    process: Option<Child>,
    folder: tempfile::TempDir,
    port: u16,
    settings: Vec<String>,
    starts: u32,
}

/// The process ended instead of answering.
#[derive(Debug)]
pub(crate) struct StartRefused {
    pub(crate) status: ExitStatus,
    pub(crate) output: String,
}

impl Node {
    /// Starts a node with settings of the form `key=value`, and waits until it answers.
    pub(crate) fn start(settings: &[&str]) -> Node {
        let mut node = Node::prepare(settings);
        node.start_again();
        node
    }

    /// Everything but the process, so that files can be put into place first.
    pub(crate) fn prepare(settings: &[&str]) -> Node {
        Node {
            process: None,
            folder: tempfile::tempdir().unwrap(),
            port: free_port(),
            settings: settings.iter().map(ToString::to_string).collect(),
            starts: 0,
        }
    }

    /// From the next start on.
    pub(crate) fn set(&mut self, setting: &str) {
        self.settings.push(setting.to_owned());
    }

    /// Starts a node that was stopped or killed, on the same data and port.
    pub(crate) fn start_again(&mut self) {
        self.try_start()
            .unwrap_or_else(|refused| panic!("the node ends with {}:\n{}", refused.status, refused.output));
    }

    pub(crate) fn try_start(&mut self) -> Result<(), StartRefused> {
        assert!(self.process.is_none(), "the node runs");
        self.starts += 1;
        let log = File::create(self.log_path()).unwrap();
        let mut command = Command::new(BINARY);
        command.arg("start");
        if !self.settings.iter().any(|setting| setting.starts_with("log.dirs=")) {
            command.arg("--data-dir").arg(self.data());
        }
        command
            .args(["--listen", &self.address()])
            // The first member of a group need not wait for others here, unless a test sets it.
            .args(["--set", "group.initial.rebalance.delay.ms=0"]);
        for kind in ["consumer", "share", "streams"] {
            command.args(["--set", &format!("group.{kind}.heartbeat.interval.ms=500")]);
        }
        command.args(["--set", "group.consumer.assignment.interval.ms=0"]);
        for setting in &self.settings {
            command.args(["--set", setting]);
        }
        // An embedded agent has files in its home directory.
        command.env("HOME", self.folder.path());
        command.current_dir(self.folder.path()).stdin(Stdio::null());
        let mut process = command
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .expect("the binary runs");
        let mut exit = None;
        let is_decided = becomes_true(|| {
            exit = process.try_wait().unwrap();
            exit.is_some() || responds(self.port)
        });
        if !is_decided {
            let _ = process.kill();
            panic!("the node does not answer:\n{}", self.log());
        }
        if let Some(status) = exit {
            return Err(StartRefused {
                status,
                output: self.log(),
            });
        }
        self.process = Some(process);
        Ok(())
    }

    /// SIGKILL: what was not handed to the kernel is gone.
    pub(crate) fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }

    /// SIGTERM, then the exit status.
    pub(crate) fn stop(&mut self) -> ExitStatus {
        self.terminate();
        self.wait()
    }

    /// SIGTERM, without waiting for what comes of it.
    pub(crate) fn terminate(&self) {
        let id = self.process.as_ref().expect("the node runs").id();
        let id = rustix::process::Pid::from_raw(id as i32).expect("a process id");
        rustix::process::kill_process(id, rustix::process::Signal::TERM).expect("the process is ours");
    }

    /// Waits for the end of a process that was told to end.
    pub(crate) fn wait(&mut self) -> ExitStatus {
        let process = self.process.as_mut().expect("the node runs");
        let has_stopped = becomes_true(|| process.try_wait().unwrap().is_some());
        assert!(has_stopped, "the node does not stop:\n{}", self.log());
        self.process.take().expect("the node ran").wait().unwrap()
    }

    /// Waits until the process has done something that its files tell.
    pub(crate) fn wait_until(&self, what: &str, has_done: impl Fn(&Node) -> bool) {
        assert!(becomes_true(|| has_done(self)), "{what}: not yet\n{}", self.log());
    }

    pub(crate) fn connect(&self) -> Connection {
        Connection::open(self.port)
    }

    pub(crate) fn id(&self) -> u32 {
        self.process.as_ref().expect("the node runs").id()
    }

    pub(crate) fn port(&self) -> u16 {
        self.port
    }

    /// As clients are told: `127.0.0.1:PORT`.
    pub(crate) fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// The directory around the data, for files of the test.
    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.folder.path().join("data")
    }

    /// What the process has printed since its last start.
    pub(crate) fn log(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(self.log_path()).unwrap()).into_owned()
    }

    fn log_path(&self) -> PathBuf {
        self.folder.path().join(format!("log.{}", self.starts))
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
    }
}

fn responds(port: u16) -> bool {
    let Ok(mut connection) = Connection::try_open(port) else {
        return false;
    };
    connection.call(0, &ApiVersionsRequest::default()).is_some()
}
