//! A replica as leader: appends for producers, waits for acknowledgements, and maintains the ISR.

use dohle_protocol::ErrorCode;
use dohle_protocol::id::{BrokerId, LeaderEpoch, Offset};

use super::Replica;
use crate::ack_timer::AckDelay;
use crate::acks::Acks;
use crate::effect::Effect;
use crate::isr::{IsrProposal, IsrState};
use crate::leader::Leader;
use crate::replica_log::{AppendFailure, Appended, ReplicaLog};
use crate::waiters::ParkedFetch;

impl<P, F: ParkedFetch> Replica<P, F> {
    /// Whether a producer with `acks` may append. [`LeaderEpoch::NONE`] matches any epoch.
    #[inline]
    pub fn check_append(&self, log: &impl ReplicaLog, leader_epoch: LeaderEpoch, acks: Acks) -> Result<&Leader, ErrorCode> {
        let leader = self.role.leader(leader_epoch)?;
        leader.check_acks(acks)?;
        self.check_writable(log)?;
        if leader.high_watermark() < self.committed_log_start {
            // Restarting the log at the committed log start offset failed, so an append would reuse deleted offsets.
            return Err(ErrorCode::KafkaStorageError);
        }
        Ok(leader)
    }

    /// Appends a batch. [`Replica::check_append`] must have passed under the same lock.
    #[inline]
    pub fn append_as_leader<L: ReplicaLog>(
        &mut self,
        log: &mut L,
        batch: L::Batch<'_>,
        effects: &mut Vec<Effect<P, F>>,
    ) -> Result<Appended<L::AppendInfo>, L::AppendError> {
        assert!(self.is_leader(), "only a leader appends for producers");
        let appended = match log.append_as_leader(batch, self.role.leader_epoch()) {
            Ok(appended) => appended,
            Err(AppendFailure { error, is_disk_failure }) => {
                if is_disk_failure {
                    effects.extend(self.on_disk_failure());
                }
                return Err(error);
            }
        };
        if let Some(bytes) = appended.readable_bytes {
            let more = self.transition(log, |role| role.on_append(appended.end, bytes));
            if effects.is_empty() {
                *effects = more;
            } else {
                effects.extend(more);
            }
        }
        Ok(appended)
    }

    /// Records that this leader has appended `bytes` copied from another cluster, or has restarted the mirrored log at a later offset.
    pub fn on_mirrored(&mut self, log: &impl ReplicaLog, restarted_at: Option<Offset>, bytes: u64) -> Vec<Effect<P, F>> {
        let mut effects = self.transition(log, |role| role.on_append(log.log_end().written, bytes));
        if let Some(start) = restarted_at {
            effects.extend(self.transition(log, |role| role.skip_to(start)));
        }
        effects
    }

    /// Records that this leader has appended a gap in place of lost records.
    pub fn on_gap_appended(&mut self, log: &impl ReplicaLog) -> Vec<Effect<P, F>> {
        self.transition(log, |role| role.on_append(log.log_end().written, 1))
    }

    /// Parks a Produce response until the records below `end` satisfy `acks`. If they already do, returns false without calling `ticket`.
    /// A duplicate batch has to wait like any other, since the original may not be committed yet.
    #[inline]
    pub fn park_until_acknowledged(&mut self, acks: Acks, end: Offset, ticket: impl FnOnce() -> P) -> bool {
        let is_parked = !self.role.is_acknowledged(acks, end);
        if is_parked {
            self.role.park_produce(acks, end, ticket());
        }
        is_parked
    }

    /// Like [`Replica::park_until_acknowledged`], for the batch that a producer has just sent.
    #[inline]
    pub fn park_produce(&mut self, acks: Acks, end: Offset, ticket: impl FnOnce() -> P) -> bool {
        if acks == Acks::Leader {
            self.role.on_acks_one(end);
        }
        self.park_until_acknowledged(acks, end, ticket)
    }

    /// Fails the parked Produce responses, because another broker probably leads by now. Their records may still be committed.
    pub fn redirect_parked_produces(&mut self) -> Vec<Effect<P, F>> {
        self.role.fail_produces(ErrorCode::NotLeaderOrFollower)
    }

    /// Parks the response to a batch that [`Leader::is_paused`] has rejected. It fails with NOT_LEADER_OR_FOLLOWER when the pause ends.
    pub fn park_while_paused(&mut self, ticket: impl FnOnce() -> P) {
        self.role.park_while_paused(ticket);
    }

    /// Like [`Replica::park_until_acknowledged`] with `acks=all`, for records that were appended before the lock was last released.
    pub fn park_until_committed(
        &mut self,
        log: &impl ReplicaLog,
        leader_epoch: LeaderEpoch,
        end: Offset,
        ticket: impl FnOnce() -> P,
        effects: &mut Vec<Effect<P, F>>,
    ) -> Result<bool, ErrorCode> {
        let leader = self.role.leader(leader_epoch)?;
        if leader.high_watermark() >= end {
            return Ok(false);
        }
        let is_under_min_isr = leader.is_under_min_isr();
        // If the log has failed, the uncommitted records will never be committed.
        self.check_writable(log)?;
        if is_under_min_isr {
            // Fail in the same way as the responses that were parked when the ISR shrank.
            effects.push(Effect::CompleteProduce {
                parked: ticket(),
                outcome: Err(ErrorCode::NotEnoughReplicasAfterAppend),
            });
        } else {
            self.role.park_produce(Acks::All, end, ticket());
        }
        Ok(true)
    }

    /// Shrinks the ISR by the followers that lag, and retries a pending proposal. Call it several times within `replica.lag.time.max.ms`.
    /// `active_epoch` is the broker epoch of each unfenced broker. `None` if this replica has no followers.
    pub fn on_tick(
        &mut self,
        log: &impl ReplicaLog,
        now_ms: i64,
        active_epoch: impl Fn(BrokerId) -> Option<i64>,
    ) -> Option<Vec<Effect<P, F>>> {
        self.role.sample_pace(now_ms);
        if self.replica_count < 2 || !self.is_leader() {
            return None;
        }
        let mut effects = self.transition(log, |role| role.on_brokers(active_epoch));
        effects.extend(self.transition(log, |role| role.on_tick(now_ms)));
        Some(effects)
    }

    /// Sets the slow broker to keep out of the ISR while enough other replicas are in sync.
    /// It takes effect with the next tick or fetch, and outlasts the leader epoch.
    pub fn set_demoted(&mut self, demoted: Option<BrokerId>) {
        self.role.set_demoted(demoted);
    }

    /// Starts measuring how long the followers take to acknowledge the latest append.
    /// Only the first call after [`Replica::collect_ack_delays`] reads the clock.
    #[inline]
    pub fn time_append(&mut self, now_ms: impl FnOnce() -> i64) {
        self.role.time_append(now_ms);
    }

    /// Adds to `out` how long each follower has taken to acknowledge the timed append, once they all have.
    pub fn collect_ack_delays(&mut self, out: &mut Vec<AckDelay>) {
        self.role.collect_ack_delays(out);
    }

    pub fn on_isr_response(
        &mut self,
        log: &impl ReplicaLog,
        sent: &IsrProposal,
        response: Result<IsrState, ErrorCode>,
    ) -> Vec<Effect<P, F>> {
        self.transition(log, |role| role.on_isr_response(sent, response))
    }
}
