//! The leader role: advances the high watermark, decides on acknowledgements, and proposes ISR changes.

mod demotion;
mod handover;
mod longer_log;
mod release;

use std::collections::VecDeque;

use dohle_protocol::ErrorCode;
use dohle_protocol::id::{BrokerId, LeaderEpoch, Offset};

use crate::ack_timer::AckTimer;
use crate::acks::Acks;
use crate::assignment::{Assignment, EpochEnd, LogEnd, PartitionConfig};
use crate::backlog::Backlog;
use crate::follower_fetch::{FollowerFetch, FollowerFetchResult};
use crate::follower_state::FollowerState;
use crate::isr::{InSyncReplica, Isr, IsrProposal, IsrState, Purpose};
use crate::limits::{TAKEOVER_MS, UNREAD_APPENDS_MAX};
use crate::mutant::{Mutant, mutant_is};
pub(crate) use demotion::Demotion;
use handover::Handover;
pub use handover::ReplicationProgress;

/// The leader's state in one leader epoch. The high watermark is the lowest acknowledged offset in the maximal ISR, and never moves back.
#[derive(Debug, Clone)]
pub struct Leader {
    me: BrokerId,
    rules: PartitionConfig,
    high_watermark: Offset,
    /// The log end offset when this replica became the leader.
    epoch_start: Offset,
    log: LogEnd,
    /// The log start offset that a follower needs to join the ISR, because clients may have been told that the records below it are
    /// deleted. Retention does not raise this offset, or a follower might never catch up.
    deleted_before: Option<Offset>,
    isr: Isr,
    followers: Vec<FollowerState>,
    is_moving_sole_replica: bool,
    elr: Vec<BrokerId>,
    /// The end offset and size of each append above the high watermark, to count the bytes that become readable when it advances.
    unread: VecDeque<(Offset, u64)>,
    /// The latest time passed in by the caller.
    now_ms: i64,
    /// Until this time, clients may still have requests in flight to the previous leader.
    takeover_ends_ms: i64,
    /// A follower that was found to be slow. It is kept out of the ISR while enough other replicas are in sync.
    demoted: Option<BrokerId>,
    /// The appends that the demoted follower lacks.
    backlog: Option<Box<Backlog>>,
    handover: Option<Handover>,
    /// The end of the last batch with `acks=1`, also from earlier epochs of this leadership.
    pub(crate) acks_one_end: Offset,
    /// Whether this broker is in controlled shutdown.
    is_stopping: bool,
    /// When the leader last checked for followers that have stopped making progress, and its log end offset at that time.
    stall_check: (i64, Offset),
    ack_timer: AckTimer,
}

impl Leader {
    pub(crate) fn new(
        me: BrokerId,
        assignment: &Assignment,
        rules: PartitionConfig,
        demotion: Option<Demotion>,
        high_watermark: Offset,
        log: LogEnd,
        now_ms: i64,
    ) -> Leader {
        let mut leader = Leader {
            me,
            rules,
            high_watermark: high_watermark.min(log.written),
            epoch_start: log.written,
            log,
            deleted_before: None,
            isr: Isr::new(assignment),
            followers: Vec::new(),
            is_moving_sole_replica: false,
            elr: Vec::new(),
            unread: VecDeque::new(),
            now_ms,
            // Epoch 0 has no previous leader.
            takeover_ends_ms: if assignment.leader_epoch > LeaderEpoch(0) {
                now_ms.saturating_add(TAKEOVER_MS)
            } else {
                i64::MIN
            },
            demoted: None,
            backlog: None,
            handover: None,
            acks_one_end: Offset::ZERO,
            is_stopping: false,
            stall_check: (now_ms, Offset::ZERO),
            ack_timer: AckTimer::default(),
        };
        leader.set_replicas(assignment);
        leader.set_demoted(demotion);
        leader.expect_demoted();
        leader.set_successor(assignment, now_ms);
        leader.advance();
        leader
    }

    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Whether the high watermark has reached the start of this leader epoch.
    /// Until then it may be below one that the previous leader reported.
    pub fn is_settled(&self) -> bool {
        self.high_watermark >= self.epoch_start
    }

    /// The last stable offset, given the first offset of the oldest open transaction.
    pub fn last_stable_offset(&self, first_unstable: Option<Offset>) -> Offset {
        first_unstable.map_or(self.high_watermark, |offset| offset.min(self.high_watermark))
    }

    pub fn in_sync_replicas(&self) -> &[BrokerId] {
        self.isr.committed()
    }

    /// Whether the replica is in the committed ISR or in a pending proposal.
    pub fn may_be_in_sync(&self, id: BrokerId) -> bool {
        self.isr.may_contain(id)
    }

    /// Whether clients may still have requests in flight to a previous leader.
    pub(crate) fn is_taking_over(&self, now_ms: i64) -> bool {
        !self.followers.is_empty() && now_ms < self.takeover_ends_ms
    }

    /// Whether the ISR is below `min.insync.replicas`, so that the high watermark cannot advance.
    pub fn is_under_min_isr(&self) -> bool {
        let min = self.rules.min_insync_replicas.min(self.followers.len() + 1);
        self.isr.committed().len() < min && !self.is_moving_sole_replica && !mutant_is(Mutant::CommitBelowMinIsr)
    }

    /// Whether records may be appended for a producer with `acks`.
    pub fn check_acks(&self, acks: Acks) -> Result<(), ErrorCode> {
        if acks == Acks::All && self.is_under_min_isr() {
            return Err(ErrorCode::NotEnoughReplicas);
        }
        if self.isr.proposes_new_member_as_leader() {
            // That replica would not get the records.
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        Ok(())
    }

    /// The replica that a consumer should read from instead (KIP-392): the in-sync replica in its rack with the highest log end offset.
    pub fn preferred_read_replica(&self, offset: Offset, is_near: impl Fn(BrokerId) -> bool) -> Option<BrokerId> {
        if is_near(self.me) {
            return None;
        }
        let holds = |follower: &&FollowerState| follower.end.is_some_and(|end| end >= offset) && follower.log_start <= offset;
        let in_sync = self.followers.iter().filter(|follower| self.isr.committed().contains(&follower.id));
        let near = in_sync.filter(|follower| is_near(follower.id)).filter(holds);
        near.max_by_key(|follower| (follower.end, follower.caught_up_ms()))
            .map(|follower| follower.id)
    }

    /// The lowest log start offset among the live and in-sync replicas. `log_start` is the leader's.
    pub fn low_watermark(&self, log_start: Offset, is_alive: impl Fn(BrokerId) -> bool) -> Offset {
        let others = self
            .followers
            .iter()
            .filter(|follower| is_alive(follower.id) || self.isr.may_contain(follower.id));
        others.map(|follower| follower.log_start).fold(log_start, Offset::min)
    }

    pub(crate) fn partition_epoch(&self) -> i32 {
        self.isr.partition_epoch()
    }

    pub(crate) fn log(&self) -> LogEnd {
        self.log
    }

    pub(crate) fn needs_sync(&self) -> bool {
        self.log.needs_sync(self.rules.durability) || self.needs_sync_for_release()
    }

    /// The leader's log end offset, or its synced offset if the flush policy requires a sync.
    fn ackable_end(&self) -> Offset {
        self.log.ackable_end(self.rules.durability)
    }

    /// The end of the records that this leader has stored well enough for `acks=1`.
    fn acks_one_ackable_end(&self) -> Offset {
        if self.rules.acks_one_skips_sync && self.isr.committed().len() > 1 {
            self.log.written
        } else {
            self.ackable_end()
        }
    }

    /// Whether the records below `end` satisfy `acks`.
    pub(crate) fn is_acknowledged(&self, acks: Acks, end: Offset) -> bool {
        match acks {
            Acks::None => true,
            Acks::Leader => self.acknowledged_end() >= end,
            Acks::All => self.high_watermark >= end || mutant_is(Mutant::AckOnAppend),
        }
    }

    /// Applies a metadata change within the leader epoch. Returns the bytes that became readable.
    pub(crate) fn on_assignment(&mut self, assignment: &Assignment, now_ms: i64) -> Option<u64> {
        self.now_ms = self.now_ms.max(now_ms);
        let was_in_sync = self.isr.committed().to_vec();
        self.isr
            .commit(assignment.partition_epoch, &assignment.isr, assignment.needs_release);
        self.set_replicas(assignment);
        self.set_successor(assignment, now_ms);
        // A replica that the controller removed from the ISR is presumed down. The high watermark ignores it until it fetches again.
        let is_out = |id: &BrokerId| was_in_sync.contains(id) && !assignment.isr.contains(id);
        for follower in self.followers.iter_mut().filter(|follower| is_out(&follower.id)) {
            follower.is_eligible = false;
        }
        self.advance()
    }

    /// Records an append of `bytes` that ends at `log_end`. Returns the bytes that became readable.
    pub(crate) fn on_append(&mut self, log_end: Offset, bytes: u64) -> Option<u64> {
        let before = self.log.written;
        assert!(log_end >= before, "a leader's log only grows: {log_end} after {before}");
        self.log.written = log_end;
        if let Some(backlog) = &mut self.backlog {
            backlog.on_append(log_end, bytes);
        }
        let is_full = self.unread.len() >= UNREAD_APPENDS_MAX;
        match self.unread.back_mut() {
            Some(last) if is_full => *last = (log_end, last.1 + bytes),
            _ => self.unread.push_back((log_end, bytes)),
        }
        self.advance()
    }

    pub(crate) fn on_deletion(&mut self, log_start: Offset) {
        self.deleted_before = Some(log_start);
    }

    pub(crate) fn skip_to(&mut self, start: Offset) {
        self.high_watermark = self.high_watermark.max(start);
        self.log.synced = self.log.synced.max(start);
    }

    /// Records that the log is synced up to `synced`. Returns the bytes that became readable.
    pub(crate) fn on_synced(&mut self, synced: Offset) -> Option<u64> {
        self.log.synced = self.log.synced.max(synced.min(self.log.written));
        self.advance()
    }

    pub(crate) fn set_rules(&mut self, rules: PartitionConfig) -> Option<u64> {
        self.rules = rules;
        self.advance()
    }

    /// Validates a follower's fetch, and records its fetch offset as replicated.
    pub(crate) fn on_follower_fetch(
        &mut self,
        fetch: &FollowerFetch,
        log_start: Offset,
        epoch_end: impl FnOnce(LeaderEpoch) -> Option<EpochEnd>,
        now_ms: i64,
    ) -> Result<FollowerFetchResult, ErrorCode> {
        self.now_ms = self.now_ms.max(now_ms);
        let leader_end = self.log.written;
        let may_trail = self.may_trail(fetch.replica);
        let names_epoch = !fetch.current_leader_epoch.is_none();
        let Some(follower) = self.followers.iter_mut().find(|follower| follower.id == fetch.replica) else {
            // The follower may have a newer assignment than this leader.
            return Err(if names_epoch {
                ErrorCode::UnknownLeaderEpoch
            } else {
                ErrorCode::NotLeaderOrFollower
            });
        };
        let latest = fetch.active_epoch.max(Some(follower.broker_epoch));
        if fetch.broker_epoch != -1 && latest > Some(fetch.broker_epoch) && !mutant_is(Mutant::StaleBrokerEpoch) {
            // The fetch has a stale broker epoch, and the restarted broker may have lost records (KIP-903).
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        if !mutant_is(Mutant::NoDivergence)
            && let Some(end) = fetch.reader_end().divergence(epoch_end)?
        {
            return Ok(FollowerFetchResult::Diverging(end));
        }
        if fetch.offset < log_start || fetch.offset > leader_end {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        follower.on_fetch(fetch, leader_end, may_trail, self.now_ms);
        self.ack_timer.on_fetch(fetch.replica, fetch.offset, self.now_ms);
        self.measure_backlog();
        // Earlier leaders may have deleted any record below the log start offset. Tiered storage can lower that offset.
        self.deleted_before = Some(self.deleted_before.map_or(log_start, |offset| offset.min(log_start)));
        Ok(FollowerFetchResult::Read)
    }

    /// Proposes adding a follower that has caught up to the ISR (KIP-320). It must have reached both the high watermark and the start of
    /// this epoch. It must also have deleted the records that clients have deleted, or its election would bring them back.
    pub(crate) fn expand(&mut self, id: BrokerId) -> Option<IsrProposal> {
        let follower = self.followers.iter().find(|follower| follower.id == id)?;
        if self.isr.has_pending() || self.isr.committed().contains(&id) || !follower.is_eligible || self.can_spare(id) {
            return None;
        }
        let has_all = follower
            .end
            .is_some_and(|end| end >= self.high_watermark && (end >= self.epoch_start || mutant_is(Mutant::ExpandTooEarly)));
        let has_deleted = self.deleted_before <= Some(follower.log_start.max(Offset::ZERO));
        let members: Vec<BrokerId> = self.isr.committed().iter().copied().chain([id]).collect();
        (has_all && has_deleted).then(|| self.propose(&members))
    }

    /// Returns the AlterPartition proposal to send, if any: a retry of the pending one, or an ISR without the lagging or slow followers.
    pub(crate) fn on_tick(&mut self, now_ms: i64) -> Option<IsrProposal> {
        self.now_ms = self.now_ms.max(now_ms);
        self.check_for_stalls();
        if self.isr.has_pending() {
            return self.isr.on_tick(self.now_ms, self.rules.replica_lag_time_ms_max);
        }
        let lags = |id: BrokerId| {
            let follower = self.followers.iter().find(|follower| follower.id == id);
            follower.is_some_and(|follower| !self.is_caught_up(follower))
        };
        let stays = |id: &BrokerId| !lags(*id) && !self.can_spare(*id);
        let members: Vec<BrokerId> = self.isr.committed().iter().copied().filter(stays).collect();
        (members.len() < self.isr.committed().len()).then(|| self.propose(&members))
    }

    /// Stops waiting for followers outside the ISR whose brokers are fenced or restarted. Returns the bytes that became readable.
    pub(crate) fn on_brokers(&mut self, active_epoch: impl Fn(BrokerId) -> Option<i64>) -> Option<u64> {
        self.is_stopping = active_epoch(self.me).is_none();
        for follower in &mut self.followers {
            follower.is_eligible &= follower.is_active(active_epoch(follower.id));
        }
        self.advance()
    }

    pub(crate) fn on_isr_response(&mut self, sent: &IsrProposal, response: Result<IsrState, ErrorCode>) -> Option<u64> {
        if self.isr.on_response(sent, response) {
            self.advance()
        } else {
            None
        }
    }

    fn propose(&mut self, members: &[BrokerId]) -> IsrProposal {
        self.propose_with(members, Purpose::ChangeIsr)
    }

    fn propose_with(&mut self, members: &[BrokerId], purpose: Purpose) -> IsrProposal {
        let epoch_of = |id: BrokerId| match self.followers.iter().find(|follower| follower.id == id) {
            Some(follower) if !mutant_is(Mutant::StaleBrokerEpoch) => follower.broker_epoch,
            _ => -1,
        };
        let isr = members.iter().map(|id| InSyncReplica {
            id: *id,
            broker_epoch: epoch_of(*id),
        });
        let isr = isr.collect();
        self.isr.propose(isr, purpose, self.now_ms)
    }

    fn set_replicas(&mut self, assignment: &Assignment) {
        self.is_moving_sole_replica = assignment.is_moving_sole_replica;
        self.set_elr(assignment);
        let others = assignment.replicas.iter().filter(|id| **id != self.me);
        let known = std::mem::take(&mut self.followers);
        let mut known: Vec<FollowerState> = known
            .into_iter()
            .filter(|follower| assignment.replicas.contains(&follower.id))
            .collect();
        for id in others {
            if !known.iter().any(|follower| follower.id == *id) {
                known.push(FollowerState::new(*id, assignment.isr.contains(id), self.now_ms));
            }
        }
        self.followers = known;
    }

    fn is_caught_up(&self, follower: &FollowerState) -> bool {
        follower.is_caught_up(self.log.written, self.now_ms, self.rules.replica_lag_time_ms_max)
    }

    /// Advances the high watermark, and returns the bytes that became readable. The high watermark also waits for followers that are about
    /// to join the ISR, because on a busy partition they would otherwise never reach it.
    pub(crate) fn advance(&mut self) -> Option<u64> {
        if !self.may_commit() {
            return None;
        }
        let mut ackable_end = self.acknowledged_end().min(self.ackable_end());
        for follower in &self.followers {
            let end = follower.end.unwrap_or(Offset::ZERO);
            if self.isr.may_contain(follower.id) {
                ackable_end = ackable_end.min(end);
            } else if follower.is_eligible && self.is_caught_up(follower) && !mutant_is(Mutant::NoMaximalIsr) {
                let limit = if self.can_spare(follower.id) {
                    self.backlog_limit(end)
                } else {
                    Some(end)
                };
                ackable_end = ackable_end.min(limit.unwrap_or(ackable_end));
            }
        }
        if ackable_end <= self.high_watermark {
            return None;
        }
        self.high_watermark = ackable_end;
        let count = self.unread.partition_point(|(end, _)| *end <= ackable_end);
        let bytes = self.unread.drain(..count).map(|(_, bytes)| bytes).sum::<u64>();
        Some(bytes.max(1))
    }
}
