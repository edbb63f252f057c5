//! The role of a local replica (leader or follower), the leader epoch checks, and the parked requests.

use dohle_protocol::ErrorCode;
use dohle_protocol::id::{BrokerId, LeaderEpoch, Offset};

use crate::ack_timer::AckDelay;
use crate::acks::Acks;
use crate::assignment::{Assignment, EpochEnd, LogEnd, PartitionConfig};
use crate::effect::Effect;
use crate::follower::Follower;
use crate::follower_fetch::{FetchMode, FetchPosition, FetchResult, FetchToken, FollowerFetch, FollowerFetchResult, FollowerStep};
use crate::isr::{IsrProposal, IsrState};
use crate::leader::{Demotion, Leader};
use crate::limits::{HANDOVER_SEQUENCE_WAIT_MS, TAKEOVER_MS};
use crate::mutant::{Mutant, mutant_is};
use crate::pace::Pace;
use crate::waiters::{ByteWaiters, OffsetWaiters, ParkedFetch, Reader, WaitKey};

#[derive(Debug, Clone)]
enum Role {
    Leader(Box<Leader>),
    Follower(Follower),
    /// The partition has no leader, or this broker is no longer one of its replicas.
    Unassigned,
}

/// A local replica's role and its parked requests. `P` identifies a parked Produce response, `F` a parked Fetch.
#[derive(Debug, Clone)]
pub struct Partition<P, F> {
    me: BrokerId,
    rules: PartitionConfig,
    role: Role,
    leader: BrokerId,
    leader_epoch: LeaderEpoch,
    partition_epoch: i32,
    /// The high watermark at the time when this replica last became a leader or a follower.
    high_watermark: Offset,
    /// The slow broker that a leader keeps out of the ISR while enough other replicas are in sync.
    demoted: Option<BrokerId>,
    pace: Pace,
    /// Until this time, requests of clients may be stuck at a leader that has failed.
    failover_ends_ms: i64,
    next_token: u64,
    /// The `acks=all` responses, which wait for the high watermark.
    produces: OffsetWaiters<P>,
    /// The `acks=1` responses, which wait for the leader's own sync.
    own_produces: OffsetWaiters<P>,
    /// The responses to batches that a hand-over's pause has rejected. They wait for its end, so that clients retry only once.
    paused_produces: Vec<P>,
    fetches: ByteWaiters<F>,
}

impl<P, F: ParkedFetch> Partition<P, F> {
    /// Creates a partition that rejects every request until it has an assignment. `high_watermark` is the checkpointed one, or 0.
    pub(crate) fn new(me: BrokerId, rules: PartitionConfig, high_watermark: Offset) -> Partition<P, F> {
        Partition {
            me,
            rules,
            role: Role::Unassigned,
            leader: BrokerId::NONE,
            leader_epoch: LeaderEpoch::NONE,
            partition_epoch: -1,
            high_watermark,
            demoted: None,
            pace: Pace::default(),
            failover_ends_ms: i64::MIN,
            next_token: 0,
            produces: OffsetWaiters::new(),
            own_produces: OffsetWaiters::new(),
            paused_produces: Vec::new(),
            fetches: ByteWaiters::new(),
        }
    }

    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    /// The last known leader, as a hint for clients that contact the wrong broker (KIP-951).
    pub fn leader_id(&self) -> BrokerId {
        self.leader
    }

    /// This replica's high watermark. It may lag behind the records that are actually committed.
    pub fn high_watermark(&self) -> Offset {
        match &self.role {
            Role::Leader(leader) => leader.high_watermark(),
            Role::Follower(follower) => follower.high_watermark(),
            Role::Unassigned => self.high_watermark,
        }
    }

    /// The leader's state. Fails if this replica is not the leader, or if the client's leader epoch differs.
    pub fn leader(&self, current_leader_epoch: LeaderEpoch) -> Result<&Leader, ErrorCode> {
        self.check_epoch(current_leader_epoch)?;
        match &self.role {
            Role::Leader(leader) => Ok(leader),
            Role::Follower(_) | Role::Unassigned => Err(ErrorCode::NotLeaderOrFollower),
        }
    }

    /// The offset up to which a consumer may read from this replica, which may be a follower (KIP-392).
    pub fn readable_end(&self, current_leader_epoch: LeaderEpoch) -> Result<Offset, ErrorCode> {
        self.check_epoch(current_leader_epoch)?;
        match &self.role {
            Role::Leader(_) | Role::Follower(_) => Ok(self.high_watermark()),
            Role::Unassigned => Err(ErrorCode::NotLeaderOrFollower),
        }
    }

    /// How long a leader waits for the earlier batches of an unknown producer, whose client resends a stuck request after `resend_ms`.
    #[inline]
    pub fn sequence_wait_ms(&self, resend_ms: i64, now_ms: i64) -> i64 {
        match &self.role {
            Role::Leader(leader) if leader.is_taking_over(now_ms) && now_ms < self.failover_ends_ms => resend_ms,
            Role::Leader(leader) if leader.is_taking_over(now_ms) => resend_ms.min(HANDOVER_SEQUENCE_WAIT_MS),
            _ => 0,
        }
    }

    /// Whether `assignment` follows the failure of a leader. A replica that starts without another leader has to assume so.
    fn is_failover(&self, assignment: &Assignment) -> bool {
        if self.leader_epoch.is_none() {
            return assignment.leader_epoch > LeaderEpoch(0) && [self.me, BrokerId::NONE].contains(&assignment.leader);
        }
        // The last ISR member stays in the ISR when it fails.
        let is_gone = assignment.leader.is_none() && !assignment.stopping.contains(&self.leader);
        !self.leader.is_none() && self.leader != assignment.leader && (is_gone || assignment.has_failed(self.leader))
    }

    fn check_epoch(&self, current_leader_epoch: LeaderEpoch) -> Result<(), ErrorCode> {
        if !current_leader_epoch.is_none() && current_leader_epoch < self.leader_epoch {
            return Err(ErrorCode::FencedLeaderEpoch);
        }
        if !current_leader_epoch.is_none() && current_leader_epoch > self.leader_epoch {
            return Err(ErrorCode::UnknownLeaderEpoch);
        }
        Ok(())
    }

    /// Applies an assignment from the metadata. One with a stale leader or partition epoch is ignored.
    pub(crate) fn on_assignment(&mut self, assignment: &Assignment, log: LogEnd, now_ms: i64) -> Vec<Effect<P, F>> {
        let known = match &self.role {
            Role::Leader(leader) => leader.partition_epoch(),
            Role::Follower(_) | Role::Unassigned => self.partition_epoch,
        };
        let is_old = assignment.leader_epoch == self.leader_epoch && assignment.partition_epoch <= known;
        let mut effects = Vec::new();
        if assignment.leader_epoch < self.leader_epoch || is_old {
            // The leader may know this partition epoch from an AlterPartition response, which has only the ISR.
            if let Role::Leader(leader) = &mut self.role
                && is_old
                && assignment.partition_epoch == known
            {
                leader.set_elr(assignment);
                leader.set_successor(assignment, now_ms);
                self.on_handover_change(&mut effects);
                effects.extend(self.sync_if_needed());
                self.release_if_due(&mut effects);
            }
            return effects;
        }
        let is_new_epoch = assignment.leader_epoch > self.leader_epoch;
        if self.is_failover(assignment) {
            self.failover_ends_ms = now_ms.saturating_add(TAKEOVER_MS);
        }
        self.partition_epoch = assignment.partition_epoch;
        self.leader_epoch = assignment.leader_epoch;
        self.leader = assignment.leader;
        match &mut self.role {
            Role::Leader(leader) if !is_new_epoch => {
                let readable = leader.on_assignment(assignment, now_ms);
                self.on_in_sync(readable, &mut effects);
            }
            Role::Follower(_) if !is_new_epoch => {}
            _ => self.begin_epoch(assignment, log, now_ms, &mut effects),
        }
        self.on_handover_change(&mut effects);
        self.release_if_due(&mut effects);
        self.fail_if_under_min_isr(&mut effects);
        effects
    }

    fn begin_epoch(&mut self, assignment: &Assignment, log: LogEnd, now_ms: i64, effects: &mut Vec<Effect<P, F>>) {
        self.high_watermark = self.high_watermark();
        self.sample_pace(now_ms);
        if assignment.leader == self.me {
            let mut leader = Leader::new(self.me, assignment, self.rules, self.demotion(), self.high_watermark, log, now_ms);
            if let Role::Leader(before) = &self.role {
                leader.acks_one_end = before.acks_one_end;
            }
            if leader.high_watermark() > self.high_watermark {
                // The new leader is the only in-sync replica, so its whole log is now committed.
                // Wake the consumer fetches that were parked while it was a follower.
                effects.extend(self.fetches.take_all().map(|parked| Effect::WakeFetch { parked }));
            }
            self.role = Role::Leader(Box::new(leader));
            effects.extend(self.sync_if_needed());
            // A leader that continues in a new epoch may have parked Produce responses.
            self.acknowledge(effects);
            return;
        }
        let is_follower = !assignment.leader.is_none() && assignment.replicas.contains(&self.me);
        self.role = if is_follower {
            Role::Follower(Follower::new(
                assignment.leader,
                assignment.leader_epoch,
                self.rules,
                self.high_watermark,
                log,
            ))
        } else {
            Role::Unassigned
        };
        effects.extend(self.fail_parked(ErrorCode::NotLeaderOrFollower));
        effects.extend(self.sync_if_needed());
        effects.extend(self.fetch_if_due());
    }

    pub(crate) fn on_append(&mut self, log_end: Offset, bytes: u64) -> Vec<Effect<P, F>> {
        let readable = self.leading().on_append(log_end, bytes);
        let mut effects = self.sync_if_needed();
        let followers = self.fetches.take_satisfied(Reader::Follower, bytes);
        effects.extend(followers.map(|parked| Effect::WakeFetch { parked }));
        self.on_readable(readable, &mut effects);
        effects
    }

    /// Advances the leader's high watermark to its new log start offset, and wakes all parked fetches.
    pub(crate) fn skip_to(&mut self, start: Offset) -> Vec<Effect<P, F>> {
        self.leading().skip_to(start);
        let mut effects = Vec::from_iter(self.fetches.take_all().map(|parked| Effect::WakeFetch { parked }));
        self.acknowledge(&mut effects);
        effects
    }

    pub(crate) fn on_synced(&mut self, synced: Offset) -> Vec<Effect<P, F>> {
        let mut effects = Vec::new();
        match &mut self.role {
            Role::Leader(leader) => {
                let readable = leader.on_synced(synced);
                effects.extend(leader.release().map(Effect::ProposeIsr));
                self.on_readable(readable, &mut effects);
                self.acknowledge(&mut effects);
            }
            Role::Follower(follower) => {
                follower.on_synced(synced);
                effects = self.fetch_if_due();
            }
            Role::Unassigned => {}
        }
        effects
    }

    /// Applies a configuration change. If it no longer requires syncs, requests that waited for one complete.
    pub(crate) fn set_rules(&mut self, rules: PartitionConfig) -> Vec<Effect<P, F>> {
        self.rules = rules;
        let mut effects = Vec::new();
        match &mut self.role {
            Role::Leader(leader) => {
                let readable = leader.set_rules(rules);
                effects = self.sync_if_needed();
                self.on_readable(readable, &mut effects);
                self.acknowledge(&mut effects);
                self.release_if_due(&mut effects);
                self.fail_if_under_min_isr(&mut effects);
            }
            Role::Follower(follower) => {
                follower.set_rules(rules);
                effects = self.sync_if_needed();
                effects.extend(self.fetch_if_due());
            }
            Role::Unassigned => {}
        }
        effects
    }

    /// Handles a follower's fetch.
    /// `log_start` and `epoch_end` describe the local log. Call it once for each request, and not again when a parked one wakes.
    pub(crate) fn on_follower_fetch(
        &mut self,
        fetch: &FollowerFetch,
        log_start: Offset,
        epoch_end: impl FnOnce(LeaderEpoch) -> Option<EpochEnd>,
        now_ms: i64,
    ) -> Result<(FollowerFetchResult, Vec<Effect<P, F>>), ErrorCode> {
        if !mutant_is(Mutant::NoFetchEpochCheck) {
            self.check_epoch(fetch.current_leader_epoch)?;
        }
        let Role::Leader(leader) = &mut self.role else {
            return Err(ErrorCode::NotLeaderOrFollower);
        };
        let result = leader.on_follower_fetch(fetch, log_start, epoch_end, now_ms)?;
        let mut effects = Vec::new();
        if result == FollowerFetchResult::Read {
            effects.extend(leader.expand(fetch.replica).map(Effect::ProposeIsr));
            let is_handing_over = leader.is_handing_over();
            let readable = leader.advance();
            self.on_readable(readable, &mut effects);
            if is_handing_over {
                self.on_handover_change(&mut effects);
            }
        }
        Ok((result, effects))
    }

    /// Resigns in favour of a follower that diverges at `end`, if its log is the better one. Returns `None` if it has to truncate.
    pub(crate) fn resign_if_outranked(&mut self, fetch: &FollowerFetch, end: EpochEnd) -> Option<Vec<Effect<P, F>>> {
        let leader = self.leading();
        let is_outranked = leader.is_outranked(fetch, end);
        is_outranked.then(|| Vec::from_iter(leader.resign_for(fetch).map(Effect::ProposeIsr)))
    }

    /// Shrinks the ISR and retries proposals. Call it several times within `replica.lag.time.max.ms`.
    pub(crate) fn on_tick(&mut self, now_ms: i64) -> Vec<Effect<P, F>> {
        let mut effects = Vec::new();
        if let Role::Leader(leader) = &mut self.role {
            effects.extend(leader.on_tick(now_ms).or_else(|| leader.release()).map(Effect::ProposeIsr));
            // Time has passed, so a lagging follower or an expired ISR proposal may no longer hold back the high watermark.
            let is_handing_over = leader.is_handing_over();
            let readable = leader.advance();
            self.on_readable(readable, &mut effects);
            if is_handing_over {
                self.on_handover_change(&mut effects);
            }
        }
        effects
    }

    /// Checks the followers against the active brokers' epochs. Call it as often as [`Partition::on_tick`], because nothing else detects
    /// the death of a follower that is about to join the ISR.
    pub(crate) fn on_brokers(&mut self, active_epoch: impl Fn(BrokerId) -> Option<i64>) -> Vec<Effect<P, F>> {
        let mut effects = Vec::new();
        if let Role::Leader(leader) = &mut self.role {
            let readable = leader.on_brokers(active_epoch);
            self.on_readable(readable, &mut effects);
        }
        effects
    }

    pub(crate) fn set_demoted(&mut self, demoted: Option<BrokerId>) {
        self.demoted = demoted;
        let demotion = self.demotion();
        if let Role::Leader(leader) = &mut self.role {
            leader.set_demoted(demotion);
        }
    }

    fn demotion(&self) -> Option<Demotion> {
        let records_per_minute = self.pace.records_per_minute();
        self.demoted.map(|broker| Demotion {
            broker,
            records_per_minute,
        })
    }

    /// Measures how fast records are committed. A follower does that too, because it may take over from a demoted leader.
    pub(crate) fn sample_pace(&mut self, now_ms: i64) {
        let high_watermark = self.high_watermark();
        self.pace.sample(high_watermark, now_ms);
    }

    #[inline]
    pub(crate) fn time_append(&mut self, now_ms: impl FnOnce() -> i64) {
        self.leading().time_append(now_ms);
    }

    pub(crate) fn collect_ack_delays(&mut self, out: &mut Vec<AckDelay>) {
        if let Role::Leader(leader) = &mut self.role {
            leader.collect_ack_delays(out);
        }
    }

    pub(crate) fn on_isr_response(&mut self, sent: &IsrProposal, response: Result<IsrState, ErrorCode>) -> Vec<Effect<P, F>> {
        let mut effects = Vec::new();
        if let Role::Leader(leader) = &mut self.role {
            let is_accepted = response.is_ok();
            let readable = leader.on_isr_response(sent, response);
            self.on_in_sync(readable, &mut effects);
            // After a rejection, the next tick asks again.
            if is_accepted {
                self.release_if_due(&mut effects);
            }
            self.fail_if_under_min_isr(&mut effects);
        }
        effects
    }

    /// Starts the next fetch; responses to earlier ones are then ignored. If this returns `None`, wait for [`Effect::Fetch`].
    pub(crate) fn next_fetch(&mut self, last_fetched_epoch: LeaderEpoch, mode: FetchMode) -> Option<FetchPosition> {
        let Role::Follower(follower) = &mut self.role else { return None };
        if self.fetches.has_consumer() {
            follower.note_consumer();
        }
        let token = FetchToken(self.next_token);
        self.next_token += 1;
        follower.next_fetch(token, last_fetched_epoch, mode)
    }

    /// Abandons the fetch in flight, so that its response is ignored. Does not start another fetch.
    pub(crate) fn forget_fetch(&mut self) {
        if let Role::Follower(follower) = &mut self.role {
            follower.forget_fetch();
        }
    }

    /// Whether this follower has fetched in the current leader epoch. A new leader may be waiting for the first fetch.
    pub fn has_fetched(&self) -> bool {
        matches!(&self.role, Role::Follower(follower) if follower.has_fetched())
    }

    /// Decides how to apply the leader's response. `epoch_end` looks up an epoch in the local log.
    pub(crate) fn on_fetch_response(
        &mut self,
        token: FetchToken,
        result: FetchResult,
        epoch_end: impl FnOnce(LeaderEpoch) -> Option<EpochEnd>,
    ) -> FollowerStep {
        match &mut self.role {
            Role::Follower(follower) => follower.on_fetch_response(token, result, epoch_end),
            Role::Leader(_) | Role::Unassigned => FollowerStep::Ignore,
        }
    }

    /// Records the new log end after the follower has appended or truncated because of a fetch response.
    pub(crate) fn on_followed(&mut self, log: LogEnd) -> Vec<Effect<P, F>> {
        let Role::Follower(follower) = &mut self.role else {
            return Vec::new();
        };
        let has_more = follower.on_log(log);
        let mut effects = self.sync_if_needed();
        if has_more {
            effects.extend(self.fetches.take_all().map(|parked| Effect::WakeFetch { parked }));
        }
        effects.extend(self.fetch_if_due());
        effects
    }

    /// Fails all parked Produce responses with `error`. Parked fetches are not affected.
    pub(crate) fn fail_produces(&mut self, error: ErrorCode) -> Vec<Effect<P, F>> {
        let all = self.produces.take_all().chain(self.own_produces.take_all());
        let all = all.chain(self.paused_produces.drain(..));
        let refuse = |parked| Effect::CompleteProduce {
            parked,
            outcome: Err(error),
        };
        all.map(refuse).collect()
    }

    /// Stops leading or following, for example because the topic is deleted or the broker stops, and completes all parked requests.
    pub(crate) fn give_up(&mut self, error: ErrorCode) -> Vec<Effect<P, F>> {
        self.high_watermark = self.high_watermark();
        self.role = Role::Unassigned;
        self.fail_parked(error)
    }

    /// Whether the records below `end` satisfy `acks`. If not, the response must be parked.
    pub(crate) fn is_acknowledged(&self, acks: Acks, end: Offset) -> bool {
        match &self.role {
            Role::Leader(leader) => leader.is_acknowledged(acks, end),
            Role::Follower(_) | Role::Unassigned => false,
        }
    }

    /// Notes that a producer with `acks=1` has written up to `end`.
    pub(crate) fn on_acks_one(&mut self, end: Offset) {
        if let Role::Leader(leader) = &mut self.role {
            leader.acks_one_end = leader.acks_one_end.max(end);
        }
    }

    /// Parks a Produce response until the records below `end` satisfy `acks`.
    pub(crate) fn park_produce(&mut self, acks: Acks, end: Offset, parked: P) {
        match acks {
            Acks::All => self.produces.park(end, parked),
            Acks::None | Acks::Leader => self.own_produces.park(end, parked),
        }
    }

    /// Parks the response to a rejected batch until a hand-over's pause ends. Does nothing if appends are not paused.
    pub(crate) fn park_while_paused(&mut self, ticket: impl FnOnce() -> P) {
        if matches!(&self.role, Role::Leader(leader) if leader.is_paused()) {
            self.paused_produces.push(ticket());
        }
    }

    /// Parks a fetch that has read up to `seen`: the high watermark, or for a follower the log end offset.
    /// Returns `None` if that offset has moved since, in which case the fetch must read again.
    pub(crate) fn park_fetch(&mut self, reader: Reader, seen: Offset, parked: F) -> Option<WaitKey> {
        let end = match (&self.role, reader) {
            (Role::Leader(leader), Reader::Follower) => leader.log().written,
            (Role::Leader(_), Reader::Consumer) | (Role::Follower(_), Reader::Consumer) => self.high_watermark(),
            (Role::Follower(_), Reader::Follower) | (Role::Unassigned, _) => return None,
        };
        if let Role::Follower(follower) = &mut self.role {
            follower.note_consumer();
        }
        (end == seen).then(|| self.fetches.park(reader, parked))
    }

    /// Whether a consumer's fetch is parked on this partition.
    pub fn is_awaited(&self) -> bool {
        self.fetches.has_consumer()
    }

    pub(crate) fn on_log_start(&self) {
        self.fetches.notify_followers();
    }

    pub(crate) fn on_deletion(&mut self, log_start: Offset) {
        self.leading().on_deletion(log_start);
    }

    /// Removes a parked fetch that has timed out, or that another partition has woken.
    pub(crate) fn cancel_fetch(&mut self, key: WaitKey) {
        self.fetches.cancel(key);
    }

    fn leading(&mut self) -> &mut Leader {
        match &mut self.role {
            Role::Leader(leader) => leader,
            Role::Follower(_) | Role::Unassigned => panic!("only a leader appends for clients"),
        }
    }

    fn sync_if_needed(&self) -> Vec<Effect<P, F>> {
        let is_needed = match &self.role {
            Role::Leader(leader) => leader.needs_sync(),
            Role::Follower(follower) => follower.needs_sync(),
            Role::Unassigned => false,
        };
        if is_needed { vec![Effect::Sync] } else { Vec::new() }
    }

    fn release_if_due(&mut self, effects: &mut Vec<Effect<P, F>>) {
        if let Role::Leader(leader) = &mut self.role {
            effects.extend(leader.release().map(Effect::ProposeIsr));
        }
    }

    fn fetch_if_due(&self) -> Vec<Effect<P, F>> {
        match &self.role {
            Role::Follower(follower) if follower.has_new_position() => vec![Effect::Fetch],
            _ => Vec::new(),
        }
    }

    fn on_readable(&mut self, readable: Option<u64>, effects: &mut Vec<Effect<P, F>>) {
        let Some(bytes) = readable else { return };
        self.acknowledge(effects);
        let consumers = self.fetches.take_satisfied(Reader::Consumer, bytes);
        effects.extend(consumers.map(|parked| Effect::WakeFetch { parked }));
    }

    /// Handles a possible ISR change. What `acks=1` waits for depends on the ISR size, and a release of the ELR requires a sync.
    fn on_in_sync(&mut self, readable: Option<u64>, effects: &mut Vec<Effect<P, F>>) {
        self.on_readable(readable, effects);
        self.acknowledge(effects);
        effects.extend(self.sync_if_needed());
    }

    /// Advances a hand-over after an event that may have begun, furthered or ended it, and completes the responses that it held back.
    fn on_handover_change(&mut self, effects: &mut Vec<Effect<P, F>>) {
        let Role::Leader(leader) = &mut self.role else { return };
        effects.extend(leader.continue_handover().map(Effect::ProposeIsr));
        if !leader.is_paused() {
            let outcome = Err(ErrorCode::NotLeaderOrFollower);
            let rejected = std::mem::take(&mut self.paused_produces).into_iter();
            effects.extend(rejected.map(|parked| Effect::CompleteProduce { parked, outcome }));
        }
        let readable = leader.advance();
        self.on_readable(readable, effects);
        self.acknowledge(effects);
    }

    fn acknowledge(&mut self, effects: &mut Vec<Effect<P, F>>) {
        let Role::Leader(leader) = &self.role else { return };
        let own = self.own_produces.take_reached(leader.acknowledged_end());
        let all = self.produces.take_reached(leader.high_watermark());
        effects.extend(all.chain(own).map(|parked| Effect::CompleteProduce { parked, outcome: Ok(()) }));
    }

    /// Fails the parked `acks=all` responses while the ISR is below `min.insync.replicas`. Their records may still be committed later.
    fn fail_if_under_min_isr(&mut self, effects: &mut Vec<Effect<P, F>>) {
        if let Role::Leader(leader) = &self.role
            && leader.is_under_min_isr()
        {
            effects.extend(self.produces.take_all().map(|parked| Effect::CompleteProduce {
                parked,
                outcome: Err(ErrorCode::NotEnoughReplicasAfterAppend),
            }));
        }
    }

    fn fail_parked(&mut self, error: ErrorCode) -> Vec<Effect<P, F>> {
        let mut effects = self.fail_produces(error);
        effects.extend(self.fetches.take_all().map(|parked| Effect::WakeFetch { parked }));
        effects
    }
}

#[cfg(test)]
mod tests;
