//! `exec`: each line that a command prints is an event.
//!
//! A stop ends the command and reads its output to the end. A crash loses what the channels do not have yet: a pipe cannot be read again.

use std::convert::Infallible;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use futures_util::future::BoxFuture;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::net::unix::pipe::Receiver;
use tokio_util::sync::CancellationToken;

use super::pieces::{ByLine, Inbox};
use super::retry::put_or_record_loss;
use crate::charset::Charset;
use crate::coprocess::read_command;
use crate::event::Event;
use crate::failure::Failure;
use crate::limits::{COMMAND_STOP_MAX, LINE_BYTES_MAX};
use crate::settings::Settings;
use crate::source::{Collector, Source};

struct Exec {
    /// Program and arguments.
    command: Vec<String>,
    /// How long after its end the command is run again; `None`: never.
    restart: Option<Duration>,
    logs_errors: bool,
    charset: Charset,
}

pub(super) fn make(settings: &mut Settings) -> Option<Box<dyn Source>> {
    let command = read_command(settings);
    let restart_delay = settings.millis("restartThrottle", 10_000);
    // Lines are passed on as they come.
    for key in ["batchSize", "batchTimeout"] {
        settings.optional(key);
    }
    settings.warn(
        "command",
        "lines that are not in the channels yet are lost if the agent crashes; TAILDIR and spooldir lose none",
    );
    Some(Box::new(Exec {
        command,
        restart: settings.flag("restart", false).then_some(restart_delay),
        // The manual and the program of Flume do not agree on the name.
        logs_errors: settings.flag("logStdErr", false) | settings.flag("logStderr", false),
        charset: Charset::of_source(settings, "charset"),
    }))
}

impl Source for Exec {
    fn run(self: Box<Self>, collector: Collector, stop: CancellationToken) -> BoxFuture<'static, Result<(), Failure>> {
        Box::pin(async move {
            let name = self.command.join(" ");
            loop {
                let ended = self.run_once(&collector, &stop).await;
                if stop.is_cancelled() {
                    return Ok(());
                }
                let ended = ended.map_or_else(
                    |error| format!("cannot start {name:?}: {error}"),
                    |status| format!("{name:?} exited: {status}"),
                );
                let Some(restart_delay) = self.restart else {
                    tracing::warn!("{ended}; set restart=true to restart it");
                    return Ok(());
                };
                tracing::warn!("{ended}; restarting it in {} ms", restart_delay.as_millis());
                if stop.run_until_cancelled(tokio::time::sleep(restart_delay)).await.is_none() {
                    return Ok(());
                }
            }
        })
    }
}

impl Exec {
    async fn run_once(&self, collector: &Collector, stop: &CancellationToken) -> io::Result<ExitStatus> {
        let [program, arguments @ ..] = self.command.as_slice() else {
            return Err(io::Error::other("the command is empty"));
        };
        let mut command = Command::new(program);
        command.args(arguments).stdin(Stdio::null()).stdout(Stdio::piped());
        command.stderr(if self.logs_errors { Stdio::piped() } else { Stdio::null() });
        // A shell's children end with it.
        command.process_group(0);
        let mut child = command.spawn()?;
        if let Some(errors) = child.stderr.take() {
            tokio::spawn(log_lines(Receiver::from_owned_fd(OwnedFd::from(errors))?));
        }
        let printed = child.stdout.take().map(OwnedFd::from).expect("it is piped");
        let printed = Receiver::from_owned_fd(printed)?;
        let (group, killed) = (Pid::from_child(&child), CancellationToken::new());
        let finishing = async {
            // A process that has left the group can keep the pipe open.
            let read = killed.run_until_cancelled(self.read_lines(printed, collector, stop)).await;
            let status = tokio::task::spawn_blocking(move || child.wait()).await.map_err(io::Error::other)?;
            read.unwrap_or(Ok(())).and(status)
        };
        tokio::select! {
            biased;
            never = signal_on_stop(group, stop, &killed) => match never {},
            status = finishing => status,
        }
    }

    async fn read_lines(&self, mut printed: Receiver, collector: &Collector, stop: &CancellationToken) -> io::Result<()> {
        let mut lines = Inbox::new(ByLine {
            line_bytes_max: LINE_BYTES_MAX,
        });
        loop {
            let is_end = lines.fill(&mut printed).await? == 0;
            let read: Vec<Event> = lines.take(is_end).map(|line| self.charset.event(line.bytes)).collect();
            let events = || read.clone();
            if put_or_record_loss(collector, stop, "the command", events).await.is_err() || is_end {
                return Ok(());
            }
        }
    }
}

async fn log_lines(mut errors: Receiver) {
    let mut lines = Inbox::new(ByLine {
        line_bytes_max: LINE_BYTES_MAX,
    });
    while lines.fill(&mut errors).await.is_ok_and(|count| count > 0) {
        lines
            .take(false)
            .for_each(|line| tracing::info!("{}", String::from_utf8_lossy(&line.bytes)));
    }
}

/// After `stop`, sends SIGTERM to a command's process group, and SIGKILL when the grace period is over. Never returns.
async fn signal_on_stop(group: Pid, stop: &CancellationToken, killed: &CancellationToken) -> Infallible {
    stop.cancelled().await;
    // The command may have exited already.
    let _ = kill_process_group(group, Signal::TERM);
    tokio::time::sleep(COMMAND_STOP_MAX).await;
    let _ = kill_process_group(group, Signal::KILL);
    killed.cancel();
    std::future::pending().await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::collecting;

    #[tokio::test]
    async fn a_shell_s_lines_are_events_and_a_stop_ends_all_that_it_has_started() {
        let (collector, mut collected) = collecting(100);
        let pairs = [
            ("shell", "/bin/sh -c"),
            ("command", "echo $((1 + 1)); sleep 1000 | cat; echo never"),
        ];
        let mut settings = Settings::of_pairs("a1.sources.r1", &pairs);
        let stop = CancellationToken::new();
        let running = tokio::spawn(make(&mut settings).unwrap().run(collector, stop.clone()));
        assert_eq!(collected.next().await.body, "2");
        stop.cancel();
        running.await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn a_stop_takes_the_lines_that_the_command_prints_until_it_exits() {
        let (collector, mut collected) = collecting(100);
        let script = "trap 'echo last; exit' TERM; echo first; while :; do sleep 0.1; done";
        let mut settings = Settings::of_pairs("a1.sources.r1", &[("shell", "/bin/sh -c"), ("command", script)]);
        let stop = CancellationToken::new();
        let running = tokio::spawn(make(&mut settings).unwrap().run(collector, stop.clone()));
        assert_eq!(collected.next().await.body, "first");
        stop.cancel();
        assert_eq!(collected.next().await.body, "last");
        running.await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn a_command_runs_again_if_it_is_to() {
        let (collector, mut collected) = collecting(100);
        let pairs = [("command", "echo again"), ("restart", "true"), ("restartThrottle", "1")];
        let mut settings = Settings::of_pairs("a1.sources.r1", &pairs);
        let stop = CancellationToken::new();
        let running = tokio::spawn(make(&mut settings).unwrap().run(collector, stop.clone()));
        for _ in 0..3 {
            assert_eq!(collected.next().await.body, "again");
        }
        stop.cancel();
        running.await.unwrap().unwrap();
    }
}
