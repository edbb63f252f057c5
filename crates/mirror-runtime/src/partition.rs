//! A mirrored partition while this broker leads it in one epoch.

use std::fmt;
use std::sync::Arc;

use anyhow::{Result, anyhow};
use dohle_metadata::record::MirrorTopicRecord;
use dohle_mirror::copy::{self, Failure, Position};
use dohle_mirror::{PartitionKey, Progress};
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{LeaderEpoch, Offset};
use dohle_protocol::messages::alter_mirror::MirrorPartition;
use dohle_protocol::messages::mirror::{PartitionStatus, TopicState};
use dohle_replica::{LocalReplica, MirrorLog, ProduceError};
use dohle_service::clock;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::limits;
use crate::source::Route;

pub(crate) struct Partition {
    pub(crate) key: PartitionKey,
    pub(crate) replica: Arc<LocalReplica>,
    pub(crate) epoch: LeaderEpoch,
    pub(crate) topic: Arc<MirrorTopicRecord>,
    /// Taken before the replica's lock.
    pub(crate) state: Mutex<State>,
}

#[derive(Default)]
pub(crate) struct State {
    /// What the metadata hold.
    pub(crate) stored: MirrorPartition,
    /// What they are to hold. It is reported until they do.
    pub(crate) wanted: MirrorPartition,
    pub(crate) progress: Progress,
    /// An estimate of when the partition fell behind, until `progress` knows.
    pub(crate) behind_since_ms: i64,
    pub(crate) error: Option<String>,
    /// The route of the valid lease, if there is one.
    pub(crate) route: Option<Route>,
    /// Counts the leases. Only the latest is valid.
    leases: u64,
    /// Since when the partition has had its lease, or has been without one.
    pub(crate) changed_at: Option<Instant>,
    /// The leases that have ended since the last good response.
    pub(crate) retries: u32,
    /// The source's log start offset, while it is above the local one.
    pub(crate) source_start: Option<Offset>,
    /// Counts the gaps that need a comparison, so that one which ran meanwhile does not clear them.
    pub(crate) late_gaps: u64,
    /// When this leader first appended a batch.
    pub(crate) appends_since_ms: Option<i64>,
}

impl State {
    /// Copies the progress into what is reported.
    pub(crate) fn note_progress(&mut self) {
        self.wanted.source_end = self.progress.source_end().unwrap_or(self.wanted.source_end);
        self.wanted.synced_ms = self.progress.synced_ms().unwrap_or(self.wanted.synced_ms);
    }

    pub(crate) fn revoke(&mut self) {
        (self.route, self.changed_at) = (None, Some(Instant::now()));
        self.leases += 1;
        self.progress.lose_contact();
    }
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.key.0, self.key.1)
    }
}

pub(crate) fn local_error(error: impl Into<ProduceError>) -> anyhow::Error {
    match error.into() {
        ProduceError::Log(error) => anyhow!("the local log rejects the write: {error}"),
        other => anyhow!("the local replica responds with {}", other.error_code()),
    }
}

impl Partition {
    pub(crate) fn log(&self) -> Result<MirrorLog, ErrorCode> {
        self.replica.mirror_log(self.epoch)
    }

    pub(crate) fn position(&self) -> Result<Position> {
        let log = self.log().map_err(local_error)?;
        Ok(Position {
            start: log.start,
            end: log.end,
            last_epoch: log.last_epoch,
            leader_epoch: self.epoch,
        })
    }

    pub(crate) fn is_same_topic(&self, route: Route) -> bool {
        self.topic.source_id.is_nil() || route.topic_id.is_nil() || self.topic.source_id == route.topic_id
    }

    pub(crate) fn is_copying(&self, state: &State) -> bool {
        self.topic.state() == TopicState::Mirroring && state.wanted.failure.is_none()
    }

    pub(crate) fn fail(&self, state: &mut State, failure: &Failure) {
        tracing::error!("mirror {}: {self} has failed, and keeps its records: {failure}", self.topic.mirror);
        state.note_progress();
        state.wanted.failure = Some(failure.to_string());
        state.wanted.end_offset = self.log().map_or(-1, |log| log.end.0);
        (state.wanted.skips_hole, state.error, state.source_start) = (false, None, None);
        state.revoke();
    }

    /// Whether records behind a gap may be appended now. If the logs have to be compared, that is stored first.
    pub(crate) fn admit_gap(&self, gap: Offset) -> Result<bool, Failure> {
        let (retention_ms, oldest_open_ms) = self.replica.inspect(|log| {
            let open = log.producers().open_transactions().map(|txn| txn.last_seen_ms);
            (log.config().delete_retention_ms, open.min())
        });
        let (mut state, now_ms) = (self.state.lock(), clock::now_ms());
        // The retention of a marker begins only when the source has removed the batches of its transaction.
        let is_marker_at_risk = oldest_open_ms.is_some_and(|seen_ms| {
            state.appends_since_ms.is_none_or(|since_ms| seen_ms < since_ms)
                || now_ms - seen_ms >= retention_ms.max(limits::CONTACT_VALID_MS)
        });
        let synced_ms = state
            .progress
            .synced_ms()
            .unwrap_or(state.stored.synced_ms)
            .max(self.topic.created_ms);
        // Before a failback, this log has been behind for an unknown time.
        let is_failback = state.stored.rewind_offset >= 0 && synced_ms == self.topic.created_ms;
        if !copy::on_gap(gap, now_ms - synced_ms, retention_ms, is_marker_at_risk)? && !is_failback {
            return Ok(true);
        }
        state.late_gaps += 1;
        Ok(std::mem::replace(&mut state.wanted.needs_comparison, true) && state.stored.needs_comparison)
    }

    /// The comparison waits until the partition has caught up, so that one covers all gaps.
    pub(crate) fn is_due_for_comparison(&self) -> bool {
        let state = self.state.lock();
        let is_recent = |synced_ms| clock::now_ms() - synced_ms < limits::CONTACT_VALID_MS;
        state.wanted.needs_comparison && self.is_copying(&state) && state.progress.synced_ms().is_some_and(is_recent)
    }

    pub(crate) fn needs_rewind(&self) -> bool {
        self.has_own_records(&self.state.lock())
    }

    /// After a failback: whether the log still ends with records that the source never got.
    pub(crate) fn has_own_records(&self, state: &State) -> bool {
        let is_own = |log: MirrorLog| log.end.0 > state.stored.rewind_offset && (0..state.stored.rewind_epoch).contains(&log.last_epoch.0);
        state.stored.rewind_offset >= 0 && self.is_copying(state) && self.log().is_ok_and(is_own)
    }

    /// Moves the log start offset towards the source's. Returns the offset instead if tiered storage has to do that.
    pub(crate) fn follow_log_start(&self) -> Option<Offset> {
        let mut state = self.state.lock();
        let (wanted, log) = (state.source_start?, self.log().ok()?);
        state.source_start.take_if(|_| wanted <= log.start);
        let start = Some(wanted.min(log.high_watermark)).filter(|start| *start > log.start)?;
        if self.replica.is_tiered() {
            return Some(start);
        }
        // After an error, `source_start` is still set for the next call.
        let _ = self.replica.trim_mirror(self.epoch, start);
        None
    }

    /// `source_error` is why the source's metadata cannot be read, if so.
    pub(crate) fn status(&self, source_error: Option<&String>) -> PartitionStatus {
        let (mut state, now_ms) = (self.state.lock(), clock::now_ms());
        let mut status = PartitionStatus {
            stored: state.stored.clone(),
            source_end: state.progress.source_end().unwrap_or(state.stored.source_end),
            ..Default::default()
        };
        let log = match self.log() {
            Ok(log) => log,
            Err(error) => {
                return PartitionStatus {
                    error: Some(local_error(error).to_string()),
                    ..status
                };
            }
        };
        (status.log_start, status.high_watermark, status.error) = (log.start.0, log.high_watermark.0, state.error.clone());
        if !self.topic.state().follows() {
            return status;
        }
        state.progress.advance(log.high_watermark.0);
        let is_known = state.wanted.failure.is_none() && (source_error.is_none() || state.route.is_some());
        status.lag = state.progress.lag(log.high_watermark.0, now_ms).filter(|_| is_known).unwrap_or(-1);
        status.lag_ms = if status.lag == 0 {
            0
        } else {
            (now_ms - state.progress.synced_ms().unwrap_or(state.behind_since_ms)).max(1)
        };
        if status.lag < 0 && self.is_copying(&state) {
            let is_late = state
                .changed_at
                .is_some_and(|at| at.elapsed().as_millis() as i64 >= limits::CONTACT_VALID_MS);
            status.error = source_error
                .cloned()
                .or(status.error)
                .or_else(|| is_late.then(|| "the source does not respond".to_owned()));
            if status.error.is_none() && state.progress.synced_ms().is_none() {
                // A new leader learns it in a moment.
                status.lag_ms = -1;
            }
        }
        status
    }
}

/// The right of one fetcher to fetch a partition. Dropping it has the partition routed again.
pub(crate) struct Lease {
    pub(crate) partition: Arc<Partition>,
    pub(crate) route: Route,
    number: u64,
    released: Arc<Notify>,
}

impl Lease {
    pub(crate) fn grant(partition: &Arc<Partition>, state: &mut State, route: Route, released: &Arc<Notify>) -> Lease {
        state.revoke();
        state.route = Some(route);
        Lease {
            partition: Arc::clone(partition),
            route,
            number: state.leases,
            released: Arc::clone(released),
        }
    }

    /// Runs `update` unless the lease is revoked, and returns whether it did.
    pub(crate) fn update(&self, update: impl FnOnce(&mut State)) -> bool {
        let mut state = self.partition.state.lock();
        (state.leases == self.number).then(|| update(&mut state)).is_some()
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.update(|state| {
            state.revoke();
            state.retries = state.retries.saturating_add(1);
        });
        self.released.notify_one();
    }
}
