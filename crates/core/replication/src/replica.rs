//! The state machine of a local replica: applies the decisions of its [`Partition`] to a log. The broker and the simulator both run it.
//!
//! The caller holds the partition's lock, passes the same log to every call, and carries out the effects after it has released the lock.
//!
//! These invariants are asserted:
//!
//! - The leader epoch never decreases.
//! - The high watermark never moves back, except to the end of a truncated log.
//! - `last stable offset <= high watermark <= log end offset`. On a follower the right half holds whenever it has finished applying a fetch
//!   response: in between, a truncation may have moved the log end offset below the high watermark.
//! - Only a leader appends for producers, and a leader removes no record at or above the committed log start offset.
//!
//! A truncation below the high watermark is logged, not asserted: a follower cannot tell whether the election was unclean.

mod durable_mark;
mod following;
mod leading;
mod log_start;
mod reading;

use dohle_protocol::ErrorCode;
use dohle_protocol::id::{BrokerId, LeaderEpoch, Offset};

use crate::assignment::{Assignment, PartitionConfig};
use crate::effect::Effect;
use crate::partition::Partition;
use crate::replica_log::ReplicaLog;
use crate::waiters::ParkedFetch;

use durable_mark::MarkState;
pub use following::FetcherStep;
pub use reading::{ReadRequest, ReadResult};

/// A local replica's state machine. `P` identifies a parked Produce response, `F` a parked Fetch.
#[derive(Debug, Clone)]
pub struct Replica<P, F> {
    me: BrokerId,
    role: Partition<P, F>,
    /// The numbers of replicas and in-sync replicas in the metadata.
    replica_count: usize,
    isr_size: usize,
    /// The configured settings. While `may_be_left_alone` is set, `acks=1` does not skip the sync.
    rules: PartitionConfig,
    may_be_left_alone: bool,
    mark: MarkState,
    /// While a reassignment waits for this replica to sync: the partition epoch, and the offset up to which the log must be synced.
    awaited_sync: Option<(i32, Offset)>,
    /// Records below this offset do not come back after a crash.
    checkpointed_log_start: Offset,
    /// The epoch of the last record, and the log end offset, when the log was opened.
    end_at_start: (LeaderEpoch, Offset),
    /// The log start offset in the metadata, or 0.
    committed_log_start: Offset,
    /// Whether the log was truncated, and the checkpoints may still describe the removed records.
    has_stale_checkpoints: bool,
    /// Whether, at the last assignment, this replica led in an earlier epoch than that of its last record.
    was_log_ahead_of_epoch: bool,
    /// The error for producers once the log can no longer be written. Reads continue.
    write_error: Option<ErrorCode>,
}

#[derive(Debug)]
pub struct Assigned<P, F> {
    pub effects: Vec<Effect<P, F>>,
    pub is_new_epoch: bool,
    pub has_fewer_replicas: bool,
    /// The leader's log ends in a later epoch than its leader epoch. The caller must ask the controller to raise the leader epoch.
    pub needs_later_epoch: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReassignmentSync {
    NotAwaited,
    /// The log is not synced far enough yet. The caller must sync it, and check again.
    Due,
    /// The log is synced, which the caller must report to the controller.
    Done {
        partition_epoch: i32,
    },
}

impl<P, F: ParkedFetch> Replica<P, F> {
    /// Creates a replica that rejects every request until it has an assignment. `high_watermark` is the checkpointed one, or 0.
    pub fn new(log: &impl ReplicaLog, me: BrokerId, rules: PartitionConfig, high_watermark: Offset) -> Replica<P, F> {
        let mut mark = MarkState::default();
        Replica {
            me,
            role: Partition::new(me, mark.enforce(log, rules), high_watermark.min(log.log_end().written)),
            replica_count: 1,
            isr_size: 1,
            rules,
            may_be_left_alone: false,
            mark,
            awaited_sync: None,
            checkpointed_log_start: log.log_start(),
            end_at_start: (log.last_record_epoch(), log.log_end().written),
            committed_log_start: Offset::ZERO,
            has_stale_checkpoints: false,
            was_log_ahead_of_epoch: false,
            write_error: None,
        }
    }

    pub fn role(&self) -> &Partition<P, F> {
        &self.role
    }

    pub fn is_leader(&self) -> bool {
        self.role.leader(LeaderEpoch::NONE).is_ok()
    }

    pub fn replica_count(&self) -> usize {
        self.replica_count
    }

    pub fn isr_size(&self) -> usize {
        self.isr_size
    }

    pub fn has_stopped_writes(&self) -> bool {
        self.write_error.is_some()
    }

    /// Whether the log can be written now, as leader or as follower.
    pub fn check_writable(&self, log: &impl ReplicaLog) -> Result<(), ErrorCode> {
        match self.write_error {
            Some(error) => Err(error),
            None if !log.accepts_writes() => Err(ErrorCode::KafkaStorageError),
            None if self.was_log_ahead_of_epoch && self.replica_count > 1 => Err(ErrorCode::NotLeaderOrFollower),
            None => Ok(()),
        }
    }

    /// Applies the leader, the ISR and the replicas from the metadata.
    /// Returns `None` if a truncation has made the checkpoints stale; the caller must then write them and call again.
    pub fn assign(&mut self, log: &mut impl ReplicaLog, assignment: &Assignment, now_ms: i64) -> Option<Assigned<P, F>> {
        if std::mem::take(&mut self.has_stale_checkpoints) {
            return None;
        }
        let has_fewer_replicas = std::mem::replace(&mut self.replica_count, assignment.replicas.len()) > assignment.replicas.len();
        self.isr_size = assignment.isr.len();
        let log_end = log.log_end();
        let before = self.role.leader_epoch();
        let mut effects = self.transition(log, |role| role.on_assignment(assignment, log_end, now_ms));
        // Do this after the new ISR is applied, so that relaxing the sync requirement cannot rely on a replica that was just removed.
        if self.may_be_left_alone != assignment.may_be_left_alone {
            self.may_be_left_alone = assignment.may_be_left_alone;
            effects.extend(self.apply_rules(log));
        }
        self.mark.on_assignment(assignment, self.me);
        self.update_mark(log, &mut effects);
        self.awaited_sync = assignment.awaits_sync.then_some((assignment.partition_epoch, log_end.written));
        let leader_epoch = self.role.leader_epoch();
        assert!(
            leader_epoch >= before,
            "the leader epoch moved back from {before} to {leader_epoch}"
        );
        let is_new_epoch = leader_epoch > before;
        let is_ahead = self.is_log_ahead_of_epoch(log);
        let needs_later_epoch = !std::mem::replace(&mut self.was_log_ahead_of_epoch, is_ahead) && is_ahead;
        Some(Assigned {
            effects,
            is_new_epoch,
            has_fewer_replicas,
            needs_later_epoch,
        })
    }

    /// Whether this replica leads in an earlier epoch than that of its last record, as with a log that was copied from another partition. Followers
    /// reject an epoch that goes back, so it appends nothing until the controller has raised the leader epoch.
    pub fn is_log_ahead_of_epoch(&self, log: &impl ReplicaLog) -> bool {
        self.is_leader() && log.last_record_epoch() > self.role.leader_epoch()
    }

    pub fn set_rules(&mut self, log: &mut impl ReplicaLog, rules: PartitionConfig) -> Vec<Effect<P, F>> {
        self.rules = rules;
        let mut effects = self.apply_rules(log);
        self.update_mark(log, &mut effects);
        effects
    }

    /// The configured settings, as they apply to the present assignment.
    fn assigned_rules(&self) -> PartitionConfig {
        PartitionConfig {
            acks_one_skips_sync: self.rules.acks_one_skips_sync && !self.may_be_left_alone,
            ..self.rules
        }
    }

    fn apply_rules(&mut self, log: &mut impl ReplicaLog) -> Vec<Effect<P, F>> {
        let rules = self.assigned_rules();
        let rules = self.mark.enforce(log, rules);
        let mut effects = self.transition(log, |role| role.set_rules(rules));
        if log.update_flush_policy() {
            // Records written under the old flush policy must not stay unsynced longer than the new one allows.
            effects.push(Effect::Sync);
        }
        effects
    }

    pub fn on_synced(&mut self, log: &mut impl ReplicaLog) -> Vec<Effect<P, F>> {
        let synced = log.log_end().synced;
        let mut effects = self.transition(log, |role| role.on_synced(synced));
        self.update_mark(log, &mut effects);
        effects
    }

    /// Whether the log is synced as far as a reassignment requires. Later appends are left to the topic's flush policy.
    pub fn reassignment_sync(&self, log: &impl ReplicaLog) -> ReassignmentSync {
        let Some((partition_epoch, offset)) = self.awaited_sync.filter(|_| !self.has_stopped_writes()) else {
            return ReassignmentSync::NotAwaited;
        };
        let end = log.log_end();
        if end.synced < offset.min(end.written) || log.has_unsynced_truncation() {
            ReassignmentSync::Due
        } else {
            ReassignmentSync::Done { partition_epoch }
        }
    }

    /// The high watermark to checkpoint. It is capped at the log end offset, which it may exceed during a truncation.
    pub fn high_watermark_to_checkpoint(&self, log: &impl ReplicaLog) -> Offset {
        self.role.high_watermark().min(log.log_end().written)
    }

    /// Records the log start offset that the checkpoint now holds. Returns whether it has changed.
    pub fn set_checkpointed_log_start(&mut self, log_start: Offset) -> bool {
        std::mem::replace(&mut self.checkpointed_log_start, log_start) != log_start
    }

    /// Stops writes after a permanent write or sync error, and fails the parked Produce responses.
    pub fn on_disk_failure(&mut self) -> Vec<Effect<P, F>> {
        self.write_error = Some(ErrorCode::KafkaStorageError);
        self.fail_parked_produces()
    }

    /// Rejects all further writes with KAFKA_STORAGE_ERROR, unless they are rejected already.
    pub fn stop_writes(&mut self) {
        self.write_error.get_or_insert(ErrorCode::KafkaStorageError);
    }

    /// Completes the parked Produce responses with KAFKA_STORAGE_ERROR.
    pub fn fail_parked_produces(&mut self) -> Vec<Effect<P, F>> {
        self.role.fail_produces(ErrorCode::KafkaStorageError)
    }

    /// Closes the replica because the partition is deleted or the broker shuts down.
    /// Parked requests complete, and writes fail with `error`.
    pub fn close(&mut self, error: ErrorCode) -> Vec<Effect<P, F>> {
        self.write_error = Some(error);
        self.role.give_up(error)
    }

    /// Stops leading or following until the next leader epoch, because the log is being replaced. Parked requests complete.
    /// The caller must write the checkpoints before the next assignment.
    pub fn resign(&mut self) -> Vec<Effect<P, F>> {
        self.has_stale_checkpoints = false;
        self.checkpointed_log_start = Offset::ZERO;
        self.role.give_up(ErrorCode::NotLeaderOrFollower)
    }

    /// Runs `change` on the leader or follower state, and asserts the invariants of the high watermark afterwards.
    #[inline]
    fn transition<T>(&mut self, log: &impl ReplicaLog, change: impl FnOnce(&mut Partition<P, F>) -> T) -> T {
        let before = self.role.high_watermark();
        let result = change(&mut self.role);
        let after = self.role.high_watermark();
        let log_end = log.log_end().written;
        assert!(
            after >= before.min(log_end),
            "the high watermark moved back from {before} to {after}"
        );
        assert!(
            after <= log_end || !self.is_leader(),
            "the leader's high watermark {after} is beyond its log end offset {log_end}"
        );
        result
    }
}

#[cfg(test)]
mod tests;
