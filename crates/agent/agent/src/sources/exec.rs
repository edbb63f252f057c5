//! `exec`: each line that a command prints is an event.
//!
//! What the command has printed and the channels do not have yet is lost when the agent ends: the command is not asked to say it again.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus, Stdio};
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
        "lines that are not in the channels yet are lost when the agent stops; TAILDIR and spooldir lose none",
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
        let read = self.read_lines(Receiver::from_owned_fd(printed)?, collector, stop).await;
        let status = end(child, stop).await?;
        read.map(|()| status)
    }

    async fn read_lines(&self, mut printed: Receiver, collector: &Collector, stop: &CancellationToken) -> io::Result<()> {
        let mut lines = Inbox::new(ByLine {
            line_bytes_max: LINE_BYTES_MAX,
        });
        while let Some(count) = stop.run_until_cancelled(lines.fill(&mut printed)).await {
            let is_end = count? == 0;
            let read: Vec<Event> = lines.take(is_end).map(|line| self.charset.event(line.bytes)).collect();
            let events = || read.clone();
            if put_or_record_loss(collector, stop, "the command", events).await.is_err() || is_end {
                break;
            }
        }
        Ok(())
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

/// Waits for the end of a command; one that is to stop is asked first, and then made to.
async fn end(mut child: Child, stop: &CancellationToken) -> io::Result<ExitStatus> {
    let group = Pid::from_child(&child);
    let mut waiting = tokio::task::spawn_blocking(move || child.wait());
    for signal in [Signal::TERM, Signal::KILL] {
        let grace_period = async {
            stop.cancelled().await;
            if signal == Signal::KILL {
                tokio::time::sleep(COMMAND_STOP_MAX).await;
            }
        };
        tokio::select! {
            status = &mut waiting => return status.map_err(io::Error::other)?,
            () = grace_period => {}
        }
        // It may have ended in this moment.
        let _ = kill_process_group(group, signal);
    }
    waiting.await.map_err(io::Error::other)?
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
