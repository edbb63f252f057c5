//! A shard: runs a coordinator's state machine on one internal topic partition that this broker leads.
//!
//! [`Machine`] documents what this runtime guarantees to the state machine.

mod loading;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use dohle_coordinator::{Caller, Decision, Effect, Machine, MetadataChange, Origin, Producer, ReplyToken};
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{LeaderEpoch, Offset};
use dohle_replication_runtime::{
    AckTicket, LocalReplica, MarkerError, ProduceContext, ProduceError, TransactionEnd, TransactionalCommitter,
};
use dohle_service::{bulk, clock};
use dohle_storage::limits::DISK_CALL_WAIT_STEP;
use dohle_storage::{AppendError, AppendInfo};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, oneshot};
use uuid::Uuid;

use crate::parked_effects::{ParkedEffects, ShardResult};
use crate::parked_marker::Committed;
use crate::pending_reply::PendingReply;
use crate::shard_services::{ClientBytes, ShardId, ShardServices};
use crate::{journal, limits, parked_marker, shard_timer};

#[derive(Debug)]
pub(crate) struct Shard<M: Machine> {
    pub(super) replica: Arc<LocalReplica>,
    /// Records are appended in this epoch or not at all.
    pub(super) leader_epoch: LeaderEpoch,
    pub(super) services: Arc<ShardServices<M>>,
    /// Wakes the timer to recompute its deadline.
    pub(super) timer_changed: Notify,
    next_token: AtomicU64,
    state: Mutex<State<M>>,
}

enum State<M: Machine> {
    Loading {
        /// Metadata changes that arrived during the load.
        change: MetadataChange,
    },
    Active(Box<Active<M>>),
    /// This broker is no longer the leader, or the shard is waiting to be reloaded.
    Ended,
}

struct Active<M: Machine> {
    machine: M,
    waiting: HashMap<ReplyToken, oneshot::Sender<ShardResult<M>>>,
    /// The log end offset after the last append.
    appended: Offset,
    /// The wall-clock time of the current step, which its records get as their timestamp.
    wall_ms: i64,
    /// The timer's next deadline; `None` if no timer is running.
    timer_due_ms: Option<i64>,
    /// Largest batch that the log accepts.
    batch_bytes_max: usize,
    client_bytes: ClientBytes<M>,
    id: ShardId,
}

/// The caller of requests that do not come from a client.
pub(super) const INTERNAL_CALLER: Caller = Caller {
    client_id: String::new(),
    client_host: String::new(),
    api_version: 0,
    connection: 0,
};

pub(super) enum TimerPlan {
    SleepMs(u64),
    End,
}

struct WriteFailure {
    error: ErrorCode,
    /// The log is unchanged and still writable.
    is_intact: bool,
}

impl From<ProduceError> for WriteFailure {
    fn from(error: ProduceError) -> WriteFailure {
        let is_intact = match &error {
            ProduceError::Log(error) => !error.is_disk_failure() && !matches!(error, AppendError::Torn),
            // Nothing is appended while too few replicas are in sync, and the log is as it was.
            _ => error.error_code() == ErrorCode::NotEnoughReplicas,
        };
        let error = error.error_code();
        WriteFailure { error, is_intact }
    }
}

impl<M: Machine> std::fmt::Debug for State<M> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            State::Loading { .. } => "loading",
            State::Active(_) => "active",
            State::Ended => "ended",
        })
    }
}

impl<M: Machine> State<M> {
    fn active(&mut self) -> Result<&mut Active<M>, ErrorCode> {
        match self {
            State::Active(active) => Ok(active),
            State::Loading { .. } => Err(ErrorCode::CoordinatorLoadInProgress),
            State::Ended => Err(ErrorCode::NotCoordinator),
        }
    }
}

impl<M: Machine> Active<M> {
    /// Reads both clocks for the next step of the state machine, and returns the monotonic time.
    fn read_clocks(&mut self) -> i64 {
        let now_ms = clock::steady_ms();
        self.wall_ms = clock::now_ms();
        self.machine.set_wall_clock_offset(self.wall_ms - now_ms);
        now_ms
    }

    fn next_timer_ms(&self) -> Option<i64> {
        self.machine.next_timer_ms().filter(|_| !self.machine.is_idle())
    }
}

impl<M: Machine> Shard<M> {
    /// The holder may be waiting for a stalled disk, which must not block one worker after the other.
    fn lock(&self) -> MutexGuard<'_, State<M>> {
        let locked = self.state.try_lock_for(DISK_CALL_WAIT_STEP);
        locked.unwrap_or_else(|| bulk::run(bulk::ITEMS_MIN, || self.state.lock()))
    }

    pub(super) fn new(replica: Arc<LocalReplica>, leader_epoch: LeaderEpoch, services: Arc<ShardServices<M>>) -> Arc<Shard<M>> {
        let shard = Shard {
            replica,
            leader_epoch,
            services,
            timer_changed: Notify::new(),
            next_token: AtomicU64::new(0),
            state: Mutex::new(State::Loading {
                change: MetadataChange::default(),
            }),
        };
        let shard = Arc::new(shard);
        shard.begin_loading();
        shard
    }

    /// Processes a request. Its records are appended when this returns; the reply follows once they are acknowledged.
    pub(super) fn ask(self: &Arc<Shard<M>>, caller: &Caller, request: M::Request) -> Result<PendingReply<M>, ErrorCode> {
        self.ask_if(caller, request, |_| Ok(()))
    }

    /// Like [`Shard::ask`], and also returns the end of the records that the response reflects.
    pub(super) fn ask_with_log_end(self: &Arc<Shard<M>>, request: M::Request) -> Result<(PendingReply<M>, Offset), ErrorCode> {
        let mut log_end = Offset::ZERO;
        let pending = self.ask_if(&INTERNAL_CALLER, request, |appended| {
            log_end = appended;
            Ok(())
        })?;
        Ok((pending, log_end))
    }

    /// Like [`Shard::ask`], for a request that writes in a transaction. [`ProduceError::Unverified`] means that the transaction coordinator
    /// must first verify that this partition is part of it.
    pub(super) fn ask_in_transaction(
        self: &Arc<Shard<M>>,
        caller: &Caller,
        request: M::Request,
        committer: TransactionalCommitter,
    ) -> Result<PendingReply<M>, ProduceError> {
        let mut refused = None;
        let pending = self.ask_if(caller, request, |_| {
            let entered = self.replica.enter_transaction(self.leader_epoch, committer);
            entered.map_err(|error| refused.insert(error).error_code())
        });
        pending.map_err(|code| refused.unwrap_or(ProduceError::Refused(code)))
    }

    fn ask_if(
        self: &Arc<Shard<M>>,
        caller: &Caller,
        request: M::Request,
        may: impl FnOnce(Offset) -> Result<(), ErrorCode>,
    ) -> Result<PendingReply<M>, ErrorCode> {
        let token = self.new_token();
        let fresh_id = if M::needs_fresh_id(&request) { Uuid::new_v4() } else { Uuid::nil() };
        let (sender, receiver) = oneshot::channel();
        self.run_step(|active, now_ms| {
            if active.waiting.len() >= limits::SHARD_REPLIES_MAX {
                return Err(ErrorCode::CoordinatorNotAvailable);
            }
            may(active.appended)?;
            active.waiting.insert(token, sender);
            active.machine.set_client_bytes_max(active.client_bytes.available());
            Ok(active.machine.decide(now_ms, caller, token, fresh_id, request))
        })?;
        Ok(PendingReply::new(receiver, Arc::clone(self), token))
    }

    /// Processes an internal request that needs no response.
    pub(super) fn submit(self: &Arc<Shard<M>>, request: M::Request) -> Result<(), ErrorCode> {
        let token = self.new_token();
        self.run_step(|active, now_ms| Ok(active.machine.decide(now_ms, &INTERNAL_CALLER, token, Uuid::nil(), request)))
    }

    /// Processes the result of an action of the load `of`. Any other load refuses it.
    pub(super) fn submit_result(self: &Arc<Shard<M>>, of: ShardId, result: M::Request) -> Result<(), ErrorCode> {
        let token = self.new_token();
        self.run_step(|active, now_ms| {
            if active.id != of {
                return Err(ErrorCode::NotCoordinator);
            }
            Ok(active.machine.decide(now_ms, &INTERNAL_CALLER, token, Uuid::nil(), result))
        })
    }

    pub(super) fn is_loaded_as(&self, id: ShardId) -> bool {
        matches!(&*self.lock(), State::Active(active) if active.id == id)
    }

    /// Drops the pending reply. The state machine is not affected.
    pub(super) fn cancel(&self, token: ReplyToken) {
        if let State::Active(active) = &mut *self.lock() {
            active.waiting.remove(&token);
        }
    }

    /// Appends a transaction marker, unless it has been written already.
    pub(super) fn end_transaction(self: &Arc<Shard<M>>, end: &TransactionEnd) -> Result<Committed, MarkerError> {
        let _guard = PanicGuard(self);
        let mut state = self.lock();
        let active = state.active()?;
        match parked_marker::write(&self.replica, self.leader_epoch, end) {
            Ok((written, when_committed)) => {
                if let Some(log_end) = written {
                    active.appended = log_end;
                    let producer = Producer {
                        id: end.marker.producer_id,
                        epoch: end.marker.epoch,
                    };
                    active.machine.replay_marker(producer, end.committed);
                    self.arm(active);
                }
                Ok(when_committed)
            }
            Err(MarkerError::Refused(ProduceError::Log(error))) => {
                let failure = WriteFailure::from(ProduceError::Log(error));
                if !failure.is_intact {
                    self.unload(&mut state);
                    self.schedule_reload();
                }
                Err(failure.error.into())
            }
            Err(error) => Err(error),
        }
    }

    pub(super) fn on_metadata(self: &Arc<Shard<M>>, change: &MetadataChange) {
        if let State::Loading { change: earlier } = &mut *self.lock() {
            return earlier.absorb(change.clone());
        }
        // If this shard is unloaded, the next load sees the change.
        let _ = self.run_step(|active, now_ms| Ok(active.machine.on_metadata(now_ms, change)));
    }

    /// Unloads the shard. Waiting clients are told to find the coordinator again; requests whose records were appended still get their
    /// responses.
    pub(super) fn end(&self) {
        self.unload(&mut self.lock());
    }

    /// Calls `read` with the state machine; `None` if the shard is not loaded.
    pub(super) fn inspect<T>(&self, read: impl FnOnce(&M) -> T) -> Option<T> {
        match &*self.lock() {
            State::Active(active) => Some(read(&active.machine)),
            State::Loading { .. } | State::Ended => None,
        }
    }

    /// Adds the counts since the last call to the metrics.
    pub(super) fn publish_counters(&self) {
        if let State::Active(active) = &mut *self.lock() {
            self.services.environment.count(&mut active.machine);
        }
    }

    /// Runs the due timers, if `load` is still the current load.
    pub(super) fn fire(self: &Arc<Shard<M>>, load: u64) -> TimerPlan {
        let _guard = PanicGuard(self);
        let mut state = self.lock();
        let Some(active) = state.active().ok().filter(|active| active.id.load == load) else {
            return TimerPlan::End;
        };
        let now_ms = active.read_clocks();
        if active.machine.next_timer_ms().is_some_and(|due| due <= now_ms) {
            self.step(&mut state, |machine| machine.on_timers(now_ms));
        }
        let State::Active(active) = &mut *state else {
            return TimerPlan::End;
        };
        active.timer_due_ms = active.next_timer_ms().map(|due| due.max(now_ms + 1));
        match active.timer_due_ms {
            Some(due) => TimerPlan::SleepMs((due - now_ms).unsigned_abs()),
            None => TimerPlan::End,
        }
    }

    fn new_token(&self) -> ReplyToken {
        ReplyToken(self.next_token.fetch_add(1, Ordering::Relaxed))
    }

    /// Runs one step of the state machine under the lock, and applies its decision.
    fn run_step(self: &Arc<Shard<M>>, step: impl FnOnce(&mut Active<M>, i64) -> Result<Decision<M>, ErrorCode>) -> Result<(), ErrorCode> {
        let _guard = PanicGuard(self);
        let mut state = self.lock();
        let active = state.active()?;
        let now_ms = active.read_clocks();
        let decision = step(active, now_ms)?;
        self.settle(&mut state, decision);
        if let State::Active(active) = &mut *state {
            self.arm(active);
        }
        Ok(())
    }

    /// Runs a step that no request has triggered, with the lock already held.
    fn step(self: &Arc<Shard<M>>, state: &mut State<M>, decide: impl FnOnce(&mut M) -> Decision<M>) {
        if let State::Active(active) = state {
            let decision = decide(&mut active.machine);
            self.settle(state, decision);
        }
    }

    /// Appends and replays the decision's records, and parks its effects.
    fn settle(self: &Arc<Shard<M>>, state: &mut State<M>, decision: Decision<M>) {
        let State::Active(active) = state else { return };
        self.services.environment.decided(&mut active.machine, !decision.records.is_empty());
        let is_revocable = decision.is_revocable;
        let Err((failure, effects)) = self.apply_decision(active, decision) else {
            return;
        };
        let (topic, partition) = (&self.replica.topic, self.replica.partition.0);
        tracing::warn!(topic = %topic, shard = partition, error = %failure.error, "failed to append coordinator records");
        if let Some(effects) = effects {
            effects.release(Err(failure.error));
        }
        if !(failure.is_intact && is_revocable) {
            self.unload(state);
            self.schedule_reload();
        }
    }

    /// On failure, returns the effects unless they are already parked.
    fn apply_decision(&self, active: &mut Active<M>, decision: Decision<M>) -> Result<(), (WriteFailure, Option<ParkedEffects<M>>)> {
        let mut effects = ParkedEffects::none(&self.services.environment, active.id);
        for effect in decision.effects {
            match effect {
                Effect::Reply { token, response } => {
                    if let Some(to) = active.waiting.remove(&token) {
                        effects.reply(to, response);
                    }
                }
                Effect::Do(action) if M::may_precede_commit(&action) => self.services.environment.act(active.id, action, Ok(())),
                Effect::Do(action) => effects.act(action),
            }
        }
        let mut effects = Some(effects);
        let written = if decision.records.is_empty() {
            self.park(active.appended, &mut effects)
        } else {
            self.append(active, &decision.records, decision.transaction, &mut effects)
        };
        if let Err(failure) = written {
            return Err((failure, effects));
        }
        active.client_bytes.set(active.machine.client_bytes());
        if let Some(effects) = effects {
            effects.release(Ok(()));
        }
        Ok(())
    }

    /// Takes the effects if there is something to wait for.
    fn park(&self, end: Offset, effects: &mut Option<ParkedEffects<M>>) -> Result<(), WriteFailure> {
        if effects.as_ref().is_none_or(ParkedEffects::is_empty) {
            return Ok(());
        }
        let ticket = || effects.take().expect("a ticket is requested once").into();
        let parked = self.replica.park_until_acknowledged(self.leader_epoch, end, ticket);
        parked.map(|_| ()).map_err(|error| WriteFailure { error, is_intact: false })
    }

    /// Appends the records, replays them, and parks the effects behind the last batch.
    fn append(
        &self,
        active: &mut Active<M>,
        mut records: &[M::Record],
        transaction: Option<Producer>,
        effects: &mut Option<ParkedEffects<M>>,
    ) -> Result<(), WriteFailure> {
        let batches = journal::batches(records, transaction, active.wall_ms, active.batch_bytes_max);
        let count = batches.len();
        for (number, batch) in batches.into_iter().enumerate() {
            let is_last = number + 1 == count;
            let ticket = || {
                let of_batch = if is_last { effects.take() } else { None };
                of_batch
                    .unwrap_or_else(|| ParkedEffects::none(&self.services.environment, active.id))
                    .into()
            };
            let written = self.write(batch.bytes, active.wall_ms, ticket).map_err(|failure| WriteFailure {
                is_intact: failure.is_intact && number == 0,
                ..failure
            })?;
            active.appended = written.last_offset + 1;
            let (in_batch, rest) = records.split_at(batch.records);
            for (record, offset) in in_batch.iter().zip(written.base_offset.0..) {
                let offset = Offset(offset);
                active.machine.replay(Origin { offset, transaction }, record);
            }
            records = rest;
        }
        Ok(())
    }

    /// Appends one batch. `ticket` is called if the acknowledgement has to be waited for.
    fn write(&self, batch: bytes::Bytes, now_ms: i64, ticket: impl FnOnce() -> AckTicket) -> Result<AppendInfo, WriteFailure> {
        let context = ProduceContext::of_coordinator(self.leader_epoch, now_ms);
        let (written, _) = self.replica.append(batch, context, ticket)?;
        Ok(written)
    }

    fn unload(&self, state: &mut State<M>) {
        let State::Active(mut active) = std::mem::replace(state, State::Ended) else {
            return;
        };
        self.services.environment.count(&mut active.machine);
        for effect in active.machine.abandon() {
            match effect {
                Effect::Reply { token, response } => {
                    if let Some(to) = active.waiting.remove(&token) {
                        let _ = to.send(Ok(response));
                    }
                }
                Effect::Do(action) => self.services.environment.act(active.id, action, Ok(())),
            }
        }
        self.timer_changed.notify_one();
    }

    fn arm(self: &Arc<Shard<M>>, active: &mut Active<M>) {
        let Some(due) = active.next_timer_ms() else { return };
        match active.timer_due_ms {
            Some(planned) if planned <= due => {}
            Some(_) => {
                active.timer_due_ms = Some(due);
                self.timer_changed.notify_one();
            }
            None => {
                active.timer_due_ms = Some(due);
                self.services.tasks.spawn(shard_timer::run(Arc::clone(self), active.id.load));
            }
        }
    }
}

/// A panic under the shard's lock may leave the state machine inconsistent, so the shard is reloaded.
struct PanicGuard<'a, M: Machine>(&'a Arc<Shard<M>>);

impl<M: Machine> Drop for PanicGuard<'_, M> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            *self.0.state.lock() = State::Ended;
            self.0.schedule_reload();
        }
    }
}
