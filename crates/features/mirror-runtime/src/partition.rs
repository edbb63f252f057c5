//! A mirrored partition while this broker leads it in one epoch.

use std::fmt;
use std::sync::Arc;

use anyhow::{Result, anyhow};
use dohle_metadata::record::MirrorTopicRecord;
use dohle_mirror::copy::{Failure, Position};
use dohle_mirror::{OpenTransaction, PartitionKey, Progress};
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{LeaderEpoch, Offset};
use dohle_protocol::messages::alter_mirror::MirrorPartition;
use dohle_protocol::messages::mirror::{PartitionStatus, TopicState};
use dohle_replication_runtime::{LocalReplica, MirrorLog, ProduceError, ReplicaNode, Rewind, RewindPlan};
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
    /// What the metadata are to hold. It is reported until they do.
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
    /// The source has shown the log's last batch since the lease was granted, or the log is empty.
    pub(crate) is_confirmed: bool,
    /// The epoch of a batch that waits for a higher local one. Old sources show their epochs nowhere else.
    pub(crate) fetched_epoch: Option<LeaderEpoch>,
    /// The source does not know the log's last epoch, because the mirror has given it to batches that had none.
    pub(crate) unknown_epoch: Option<LeaderEpoch>,
    /// For `_schemas`: the failover has raised the floor of schema ids.
    pub(crate) has_skipped_schema_ids: bool,
}

/// What the link knows about the source, for the status of a topic's partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SourceHealth<'a> {
    Responding,
    /// Fetches wait for a quota or for the mirror's own throttle, so silence is no error.
    Throttled,
    TopicDeleted,
    /// The source's metadata cannot be read, for this reason.
    Failing(&'a str),
}

impl State {
    /// Whether the partition has never caught up with its source.
    pub(crate) fn is_first_copy(&self) -> bool {
        self.wanted.synced_ms < 0 && self.progress.synced_ms().is_none()
    }

    /// Copies the progress into what is reported.
    pub(crate) fn note_progress(&mut self) {
        self.wanted.source_end = self.progress.source_end().unwrap_or(self.wanted.source_end);
        self.wanted.synced_ms = self.progress.synced_ms().unwrap_or(self.wanted.synced_ms);
        self.wanted.synced_offset = self.progress.synced_offset().unwrap_or(self.wanted.synced_offset);
    }

    /// Fills in the lag, or says why it is unknown.
    fn report_lag(&self, status: &mut PartitionStatus, source: SourceHealth<'_>, is_copying: bool, now_ms: i64) {
        let lag = match source {
            _ if self.wanted.failure.is_some() => None,
            SourceHealth::Failing(_) if self.route.is_none() => None,
            SourceHealth::TopicDeleted => {
                status.is_deleted_at_source = true;
                status.error = None;
                Some(0)
            }
            _ => self.progress.lag(status.high_watermark, now_ms),
        };
        let behind_since_ms = self.progress.synced_ms().unwrap_or(self.behind_since_ms);
        status.lag = lag.unwrap_or(-1);
        status.lag_ms = if lag == Some(0) { 0 } else { (now_ms - behind_since_ms).max(1) };
        if lag.is_some() || !is_copying {
            return;
        }
        let is_late = self
            .changed_at
            .is_some_and(|at| at.elapsed().as_millis() as i64 >= limits::CONTACT_VALID_MS);
        match source {
            SourceHealth::Failing(error) => status.error = Some(error.to_owned()),
            _ if status.error.is_some() => {}
            SourceHealth::Responding if is_late => status.error = Some("the source does not respond".to_owned()),
            // A new leader learns it in a moment.
            _ if !is_late && self.progress.synced_ms().is_none() => status.lag_ms = -1,
            _ => {}
        }
    }

    pub(crate) fn revoke(&mut self) {
        self.route = None;
        self.changed_at = Some(Instant::now());
        self.leases += 1;
        self.is_confirmed = false;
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
        self.topic.is_copy_of(route.topic_id)
    }

    pub(crate) fn is_copying(&self, state: &State) -> bool {
        self.topic.state() == TopicState::Mirroring && state.wanted.failure.is_none()
    }

    pub(crate) fn fail(&self, state: &mut State, failure: &Failure) {
        tracing::error!("mirror {}: {self} has failed, and keeps its records: {failure}", self.topic.mirror);
        state.note_progress();
        state.wanted.failure = Some(failure.to_string());
        state.wanted.end_offset = self.log().map_or(-1, |log| log.end.0);
        state.wanted.skips_hole = false;
        state.error = None;
        state.source_start = None;
        state.revoke();
    }

    /// Admits the records behind a gap, and returns the open transactions whose markers may have expired in it. If tombstones may have, the
    /// logs have to be compared. It returns `None` until that is stored.
    pub(crate) fn admit_gap(&self) -> Option<Vec<OpenTransaction>> {
        let inspected = self.replica.inspect(|log| {
            (
                log.config().delete_retention_ms,
                Vec::from_iter(log.producers().open_transactions()),
            )
        });
        let (retention_ms, open) = inspected.ok()?;
        let mut state = self.state.lock();
        let now_ms = clock::now_ms();
        let synced_ms = state
            .progress
            .synced_ms()
            .unwrap_or(state.stored.synced_ms)
            .max(self.topic.created_ms);
        // Before a failback, this log has been behind for an unknown time.
        let is_failback = state.stored.rewind_offset >= 0 && synced_ms == self.topic.created_ms;
        if now_ms - synced_ms < retention_ms && !is_failback {
            return Some(Vec::new());
        }
        state.late_gaps += 1;
        let is_stored = std::mem::replace(&mut state.wanted.needs_comparison, true) && state.stored.needs_comparison;
        // The retention of a marker begins only when the source has removed the batches of its transaction.
        let at_risk = open.into_iter().filter(|txn| {
            state.appends_since_ms.is_none_or(|since_ms| txn.last_seen_ms < since_ms)
                || now_ms - txn.last_seen_ms >= retention_ms.max(limits::CONTACT_VALID_MS)
        });
        let at_risk = at_risk.map(|txn| OpenTransaction {
            producer_id: txn.producer_id,
            epoch: txn.epoch,
            coordinator_epoch: txn.coordinator_epoch,
            first_offset: txn.first_offset,
        });
        is_stored.then(|| at_risk.collect())
    }

    /// The comparison waits until the partition has caught up, so that one covers all gaps.
    pub(crate) fn is_due_for_comparison(&self) -> bool {
        let state = self.state.lock();
        let is_recent = |synced_ms| clock::now_ms() - synced_ms < limits::CONTACT_VALID_MS;
        state.wanted.needs_comparison && self.is_copying(&state) && state.progress.synced_ms().is_some_and(is_recent)
    }

    /// Whether the log has to be truncated now, before it can go on.
    pub(crate) fn pending_rewind(&self, state: &State) -> Option<Rewind> {
        if state.wanted.failure.is_some() || self.topic.state().is_stopped() {
            return None;
        }
        let pending = self.replica.pending_rewind(self.epoch, &state.stored);
        pending.filter(|rewind| *rewind == Rewind::Drill || self.is_copying(state))
    }

    /// Fails the partition with `refusal` if the records from `offset` on cannot be taken back. Blocks.
    pub(crate) fn plan_rewind(&self, offset: Offset, refusal: &Failure) -> Result<Option<RewindPlan>> {
        let plan = self.replica.plan_rewind(offset).map_err(local_error)?;
        if plan.is_none() {
            self.fail(&mut self.state.lock(), refusal);
        }
        Ok(plan)
    }

    /// The replica resigns, and leads again in the next epoch. Blocks.
    pub(crate) fn rewind(&self, node: &ReplicaNode, plan: RewindPlan) -> Result<()> {
        let truncated = self.replica.rewind_mirror(self.epoch, plan).map_err(local_error);
        node.replicas.correct_checkpoints();
        truncated
    }

    /// Moves the log start offset towards the source's. Returns the offset instead if tiered storage has to do that.
    pub(crate) fn follow_log_start(&self) -> Option<Offset> {
        let mut state = self.state.lock();
        let wanted = state.source_start?;
        let log = self.log().ok()?;
        state.source_start.take_if(|_| wanted <= log.start);
        let start = Some(wanted.min(log.high_watermark)).filter(|start| *start > log.start)?;
        if self.replica.is_tiered() && !self.replica.is_protected() {
            return Some(start);
        }
        // After an error, `source_start` is still set for the next call.
        let _ = self.replica.trim_mirror(self.epoch, start);
        None
    }

    pub(crate) fn status(&self, source: SourceHealth<'_>) -> PartitionStatus {
        let mut state = self.state.lock();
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
        status.log_start = log.start.0;
        status.high_watermark = log.high_watermark.0;
        status.error = state.error.clone();
        if self.topic.state().follows() {
            state.progress.advance(log.high_watermark.0);
            state.report_lag(&mut status, source, self.is_copying(&state), clock::now_ms());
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

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn silence_is_an_error_unless_a_throttle_or_a_deletion_explains_it() {
        let state = State {
            changed_at: Some(Instant::now() - Duration::from_secs(6)),
            ..State::default()
        };
        let cases = [
            (SourceHealth::Responding, -1, Some("the source does not respond")),
            (SourceHealth::Failing("refused"), -1, Some("refused")),
            (SourceHealth::Throttled, -1, None),
            (SourceHealth::TopicDeleted, 0, None),
        ];
        for (source, lag, error) in cases {
            let mut status = PartitionStatus::default();
            state.report_lag(&mut status, source, true, 1000);
            assert_eq!((status.lag, status.error.as_deref()), (lag, error), "{source:?}");
        }
    }
}
