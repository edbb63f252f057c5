//! The leader's periodic ISR maintenance, and the controller's responses to it.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use dohle_protocol::ErrorCode;
use dohle_protocol::id::{BrokerId, LeaderEpoch, Offset};
use dohle_replication::{Acks, Assignment, IsrProposal, IsrState, ReplicationProgress};

use super::{LocalReplica, State, complete};
use crate::produce::ack_ticket::AckTicket;
use crate::replication::isr_sender::Scanned;

impl LocalReplica {
    /// Applies the controller's response to an AlterPartition request.
    pub(crate) fn on_isr_response(self: &Arc<LocalReplica>, sent: &IsrProposal, response: Result<IsrState, ErrorCode>) {
        match &response {
            Ok(state) => {
                let isr: Vec<i32> = state.isr.iter().map(|id| id.0).collect();
                tracing::debug!("{}-{}: the ISR is {isr:?}", self.topic, self.partition.0);
            }
            Err(code) => tracing::debug!("{}-{}: the ISR change was rejected: {code}", self.topic, self.partition.0),
        }
        let effects = {
            let Ok(mut guard) = self.lock() else { return };
            let State { replica, storage, .. } = &mut *guard;
            replica.on_isr_response(storage, sent, response)
        };
        self.carry_out(effects);
    }

    /// Checks the followers for lag, and adds what the leader knows of them to `scanned`. `active_epoch` returns an active broker's epoch.
    /// Returns whether this replica has followers, and so must be checked again.
    pub(crate) fn tick(
        self: &Arc<LocalReplica>,
        now_ms: i64,
        active_epoch: impl Fn(BrokerId) -> Option<i64>,
        demoted: Option<BrokerId>,
        scanned: &mut Scanned,
    ) -> bool {
        let effects = {
            let Ok(mut guard) = self.lock() else { return false };
            let State { replica, storage, .. } = &mut *guard;
            replica.set_demoted(demoted);
            replica.collect_ack_delays(&mut scanned.delays);
            if let Ok(leader) = replica.role().leader(LeaderEpoch::NONE) {
                scanned.demoted_backlog_bytes += leader.demoted_backlog_bytes();
                scanned.has_handover |= leader.is_handing_over();
            }
            replica.on_tick(storage, now_ms, active_epoch)
        };
        let Some(effects) = effects else { return false };
        self.carry_out(effects);
        true
    }

    /// Registers a waiter from `ticket` until the whole log meets `acks=1`. Does nothing if it already does, or another broker leads.
    pub fn park_until_stored(&self, ticket: impl FnOnce() -> AckTicket) {
        let Ok(mut state) = self.lock_for_request() else { return };
        if state.role().leader(LeaderEpoch::NONE).is_ok() && state.check_writable().is_ok() {
            let end = state.storage.log.log_end_offset();
            state.replica.park_until_acknowledged(Acks::Leader, end, ticket);
        }
    }

    /// Registers a waiter from `ticket` if a hand-over has paused appends. It fails with NOT_LEADER_OR_FOLLOWER when the pause ends.
    pub fn park_while_paused(&self, ticket: impl FnOnce() -> AckTicket) {
        if let Ok(mut state) = self.lock_for_request() {
            state.replica.park_while_paused(ticket);
        }
    }

    /// Whether the broker is out of the ISR only because it is demoted, or has just been.
    pub(crate) fn is_excluded_as_slow(&self, id: BrokerId) -> bool {
        self.services.was_recently_demoted(id)
    }

    /// Fails the writes that wait for their acknowledgement with NOT_LEADER_OR_FOLLOWER.
    pub fn redirect_waiting_writes(&self) {
        let effects = self.lock().map(|mut state| state.replica.redirect_parked_produces());
        effects.into_iter().flatten().for_each(complete);
    }

    /// `None` unless this replica leads.
    pub fn replication_progress(&self) -> Option<ReplicationProgress> {
        Some(self.lock().ok()?.role().leader(LeaderEpoch::NONE).ok()?.progress())
    }

    /// Whether a crash of the machine can take no committed record from this replica.
    pub fn always_syncs(&self) -> bool {
        self.lock().is_ok_and(|state| state.storage.settings.always_syncs())
    }

    /// Logs and counts the records that are given up, if `assignment` replaces this leader before its successor has caught up.
    pub(super) fn warn_of_unfinished_handover(&self, state: &State, assignment: &Assignment) {
        let Ok(leader) = state.role().leader(LeaderEpoch::NONE) else {
            return;
        };
        let next = assignment.leader;
        let is_replaced = assignment.leader_epoch > state.role().leader_epoch() && next != self.services.me && !next.is_none();
        let records = leader.records_missing_on(next);
        if is_replaced && (leader.is_handing_over() || self.services.is_closing()) && records > 0 {
            self.services.abandoned_records.fetch_add(records, Ordering::Relaxed);
            tracing::warn!(
                "{}-{}: the hand-over did not finish; broker {next} leads, and may lack up to {records} records that were acknowledged with \
                 acks=1",
                self.topic,
                self.partition.0
            );
        }
    }

    /// Whether this replica leads in an earlier epoch than that of its last record. It cannot append until the epoch is raised.
    pub(crate) fn is_log_ahead_of_epoch(&self) -> bool {
        self.lock().is_ok_and(|state| state.replica.is_log_ahead_of_epoch(&state.storage))
    }

    /// The lowest log start offset among the replicas that may be in sync, or whose brokers are alive.
    pub fn low_watermark(&self, is_alive: impl Fn(BrokerId) -> bool) -> Result<Offset, ErrorCode> {
        let state = self.lock()?;
        let leader = state.role().leader(LeaderEpoch::NONE)?;
        Ok(leader.low_watermark(state.storage.log.earliest_offset(), is_alive))
    }

    pub(super) fn warn_of_later_epoch(&self, state: &State) {
        let (last, epoch) = (state.storage.log.last_record_epoch(), state.role().leader_epoch());
        tracing::warn!(
            "{}-{}: the log ends in leader epoch {last}, but this broker leads in epoch {epoch}; it may have been copied from another partition. \
             Followers can replicate new records only after the controller has raised the leader epoch",
            self.topic,
            self.partition.0
        );
    }
}
