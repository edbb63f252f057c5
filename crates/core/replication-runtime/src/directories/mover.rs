//! Moves logs between this broker's log directories (AlterReplicaLogDirs). Nothing runs while there are no moves.

use std::io;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use dohle_metadata::image::topics::PartitionImage;
use dohle_service::system;
use dohle_storage::{AppendError, Pacer, ReadError, TransientError};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::directories::copy_queue::Move;
use crate::directories::future_log::{Copied, CopyError, FutureLog};
use crate::directories::log_directory::LogDirectory;
use crate::directories::volumes::Volume;
use crate::limits;
use crate::local_replica::{Finish, LocalReplica};
use crate::replica_node::ReplicaNode;

/// Moves logs until `stop`. Unfinished moves resume after a restart.
pub async fn run(broker: Arc<ReplicaNode>, stop: CancellationToken) {
    let directories = broker.replicas.directories().len().max(1);
    let asked_for = broker.config.values.optional("num.replica.alter.log.dirs.threads");
    let threads = asked_for
        .and_then(|threads| threads.parse().ok())
        .map_or(directories, NonZeroUsize::get);
    let mover = Arc::new(Mover {
        broker: Arc::clone(&broker),
        stop: stop.clone(),
        permits: Semaphore::new(threads.min(limits::MOVE_THREADS_MAX)),
        debt: Mutex::new(Debt {
            bytes: 0.0,
            since: Instant::now(),
        }),
    });
    let mut moves = JoinSet::new();
    loop {
        for job in broker.services.copies.take() {
            moves.spawn(Arc::clone(&mover).run_move(job));
        }
        tokio::select! {
            () = stop.cancelled() => break,
            () = broker.services.copies.added() => {}
            Some(_) = moves.join_next() => {}
        }
    }
    // Each move watches `stop` too, so this wait is short.
    while moves.join_next().await.is_some() {}
}

struct Mover {
    broker: Arc<ReplicaNode>,
    stop: CancellationToken,
    /// Limits concurrent copy steps.
    permits: Semaphore,
    debt: Mutex<Debt>,
}

/// Bytes copied in excess of the throttle rate, which all moves share.
#[derive(Debug)]
struct Debt {
    bytes: f64,
    since: Instant,
}

impl Debt {
    /// Subtracts the bytes that the rate has allowed until `now`, and returns how long to wait for the remaining excess.
    fn settle(&mut self, bytes_per_second: Option<u64>, now: Instant) -> Duration {
        let Some(rate) = bytes_per_second.map(|rate| rate.max(1) as f64) else {
            self.bytes = 0.0;
            return Duration::ZERO;
        };
        let paid = now.saturating_duration_since(self.since).as_secs_f64() * rate;
        self.bytes = (self.bytes - paid).max(0.0);
        self.since = now;
        Duration::from_secs_f64((self.bytes / rate).min(limits::MOVE_BACKOFF.as_secs_f64()))
    }
}

enum Step {
    /// This many bytes were copied, and the move continues.
    Copied(u64),
    /// Nothing can be copied at present.
    Wait,
    End,
}

impl Mover {
    async fn run_move(self: Arc<Mover>, job: Move) {
        let mut is_logged = false;
        let pacer = Arc::new(Pacer::default());
        while !self.stop.is_cancelled() && !job.future.has_ended() {
            let step = {
                let _permit = self.permits.acquire().await.expect("it is never closed");
                let this = Arc::clone(&self);
                let job = job.clone();
                let pacer = Arc::clone(&pacer);
                system::spawn_blocking(move || this.step(&job, &pacer, &mut is_logged).map(|step| (step, is_logged))).await
            };
            match step {
                Ok(Some((Step::Copied(bytes), logged))) => {
                    is_logged = logged;
                    self.debt.lock().bytes += bytes as f64;
                    pacer.charge(job.future.directory.disk().io_budget(), bytes);
                    self.throttle(&job).await;
                    let delay = job.replica.upgrade().map_or(Duration::ZERO, |replica| replica.take_delay(&pacer));
                    if !delay.is_zero() {
                        self.sleep(&job, delay).await;
                    }
                }
                Ok(Some((Step::Wait, logged))) => {
                    is_logged = logged;
                    self.sleep(&job, limits::MOVE_BACKOFF).await;
                }
                Ok(Some((Step::End, _)) | None) => return,
                Err(error) => {
                    tracing::error!(%error, "failed to move a log to another log directory; the move resumes after a restart");
                    return;
                }
            }
        }
    }

    /// Waits until the copied bytes are within the throttle rate, which may change meanwhile.
    async fn throttle(&self, job: &Move) {
        loop {
            let rate = self.broker.settings.load().moved_bytes_per_second_max;
            let delay = self.debt.lock().settle(rate, Instant::now());
            if delay.is_zero() || self.stop.is_cancelled() || job.future.has_ended() {
                return;
            }
            self.sleep(job, delay).await;
        }
    }

    async fn sleep(&self, job: &Move, delay: Duration) {
        tokio::select! {
            () = tokio::time::sleep(delay) => {}
            () = job.future.ended() => {}
            () = self.stop.cancelled() => {}
        }
    }

    /// Runs one step of the move. Returns `None` if the partition is gone.
    fn step(&self, job: &Move, pacer: &Pacer, is_logged: &mut bool) -> Option<Step> {
        let replica = job.replica.upgrade()?;
        let future = &job.future;
        let topic = &replica.topic;
        let partition = replica.partition.0;
        let to = future.directory.path().display();
        let is_interrupted = || replica.directory().is_abandoned() || future.directory.is_abandoned();
        let interrupt = || {
            self.broker.replicas.interrupt_move(&replica, future);
            Some(Step::End)
        };
        if is_interrupted() {
            return interrupt();
        }
        if future.directory.is_offline() {
            return Some(self.abort_move(&replica, future, &"the destination log directory is offline"));
        }
        if self.would_mislead_election(&replica, future) {
            if !std::mem::replace(is_logged, true) {
                tracing::warn!("{topic}-{partition}: the move to {to} waits until this replica is in sync again");
            }
            return Some(Step::Wait);
        }
        if !self
            .broker
            .replicas
            .are_superseded_logs_stored((replica.topic_id, replica.partition))
        {
            return Some(Step::Wait);
        }
        let has_space = Volume::of(future.directory.path()).is_none_or(Volume::has_space_for_moves);
        if !has_space || !future.directory.accepts_writes() {
            if !std::mem::replace(is_logged, true) {
                tracing::warn!("{topic}-{partition}: the move to {to} is waiting for disk space");
            }
            return Some(Step::Wait);
        }
        *is_logged = false;
        let copied = pacer.metered(&replica.io_budget(), || self.copy(&replica, future));
        // Check for a hung disk again, so that its error is not blamed on the destination.
        if is_interrupted() {
            return interrupt();
        }
        Some(copied.unwrap_or_else(|error| match is_transient(&future.directory, &error) {
            true => Step::Wait,
            false => self.abort_move(&replica, future, &error),
        }))
    }

    /// Whether one of the two directories was absent or older when the replica was last in sync. Unclean recovery tells an outdated log by that.
    fn would_mislead_election(&self, replica: &LocalReplica, future: &FutureLog) -> bool {
        let image = self.broker.quorum.image();
        let topic = image.topic_by_id(replica.topic_id);
        let partition = topic.and_then(|topic| topic.partitions.get(&replica.partition));
        let directories = [&replica.directory(), &future.directory].map(|it| (it.id(), it.broker_epoch()));
        let is_outdated = |(it, me): (&PartitionImage, &Arc<_>)| directories.iter().any(|(id, epoch)| it.is_outdated_in(me, *id, *epoch));
        partition.zip(image.broker(self.broker.services.me)).is_some_and(is_outdated)
    }

    fn copy(&self, replica: &Arc<LocalReplica>, future: &Arc<FutureLog>) -> Result<Step, CopyError> {
        let Some(source) = replica.copy_source(future) else {
            return Ok(Step::End);
        };
        let rate = self.broker.settings.load().moved_bytes_per_second_max;
        let bytes_max = rate.map_or(limits::MOVE_STEP_BYTES, |rate| (rate / 4).min(limits::MOVE_STEP_BYTES));
        let steps = [
            replica.io_budget().step_bytes(Duration::ZERO),
            future.directory.disk().io_budget().step_bytes(Duration::ZERO),
        ];
        let bytes_max = steps.into_iter().flatten().fold(bytes_max, |bytes, step| bytes.min(step as u64));
        let copied = match future.copy(&source, bytes_max.max(1))? {
            Copied::Ended => return Ok(Step::End),
            Copied::Cut => {
                self.broker.replicas.on_future_truncated(&future.directory);
                return Ok(Step::Copied(0));
            }
            Copied::Bytes {
                copied, needs_sync: true, ..
            } => {
                future.sync()?;
                future.directory.plan_checkpoint(&self.broker.services);
                return Ok(Step::Copied(copied));
            }
            Copied::Bytes {
                copied,
                is_complete: false,
                ..
            } => return Ok(Step::Copied(copied)),
            Copied::Bytes { copied, .. } => copied,
        };
        let dir = future.directory.files().partition_dir(&replica.topic, replica.partition);
        Ok(match replica.finish_move(future, dir)? {
            Finish::Ended => Step::End,
            // Nothing was copied, so back off. The log that an earlier move replaced may not have been released yet.
            Finish::Incomplete if copied == 0 => Step::Wait,
            Finish::Incomplete => Step::Copied(copied),
            Finish::Done => {
                self.debt.lock().bytes += copied as f64;
                let to = future.directory.path().display();
                tracing::info!("{}-{}: moved the log to {to}", replica.topic, replica.partition.0);
                Step::End
            }
        })
    }

    fn abort_move(&self, replica: &Arc<LocalReplica>, future: &Arc<FutureLog>, why: &dyn std::fmt::Display) -> Step {
        let to = future.directory.path().display();
        tracing::error!("{}-{}: failed to move the log to {to}: {why}", replica.topic, replica.partition.0);
        self.broker.replicas.cancel_move(replica, future);
        replica.report_marked_damage(why);
        Step::End
    }
}

/// Whether a retry may succeed. A permanent error of the destination disk takes that log directory offline.
fn is_transient(directory: &LogDirectory, error: &CopyError) -> bool {
    let source = match error {
        CopyError::Append(AppendError::Storage(error)) | CopyError::Log(error) => &error.source,
        CopyError::SyncPostponed(source) => source,
        CopyError::Sync(source) => {
            directory.disk().fail(source);
            return false;
        }
        CopyError::Source(ReadError::Io(source)) => return TransientError::of(source).is_some(),
        CopyError::Source(_) | CopyError::Append(_) => return false,
    };
    // A name conflict at the log's path is not a failure of the disk.
    let is_taken = matches!(
        source.kind(),
        io::ErrorKind::DirectoryNotEmpty | io::ErrorKind::AlreadyExists | io::ErrorKind::NotADirectory
    );
    let is_transient = directory.disk().report_record(source);
    if !is_transient && !is_taken {
        directory.disk().fail(source);
    }
    is_transient
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_wait_for_the_throttle_until_it_is_lifted() {
        let begin = Instant::now();
        let mut debt = Debt {
            bytes: 1000.0,
            since: begin,
        };
        assert_eq!(debt.settle(Some(2000), begin), Duration::from_millis(500));
        assert_eq!(
            debt.settle(Some(2000), begin + Duration::from_millis(400)),
            Duration::from_millis(100)
        );
        assert_eq!(debt.settle(Some(2000), begin + Duration::from_secs(2)), Duration::ZERO);
        debt.bytes = 1e9;
        assert_eq!(
            debt.settle(Some(0), begin + Duration::from_secs(2)),
            limits::MOVE_BACKOFF,
            "looked at again"
        );
        assert_eq!(debt.settle(None, begin + Duration::from_secs(2)), Duration::ZERO);
    }
}
