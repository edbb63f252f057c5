//! One partition on this broker: its log and its replication state under one lock.
//!
//! The replication logic is [`dohle_replication::Replica`], which the simulator runs too. This module adds the lock, the files (`storage.rs`),
//! transactions and log maintenance. The lock is held for computation and for writes to the page cache, never across an `await` or a sync. Effects
//! (a sync to start, responses to complete) are carried out after it is released.

mod arrivals;
mod cleaning;
mod copying;
mod damage;
mod following;
mod gaps;
mod leading;
mod locking;
mod log_start;
mod mirroring;
mod producers;
mod progress;
mod reading;
mod reopening;
mod repair;
mod set_aside;
mod share_reads;
mod storage;
mod syncing;
mod tiering;
mod tombstones;
mod transactions;

use std::io;
use std::ops::{Deref, DerefMut};
use std::path::PathBuf;
use std::sync::atomic::AtomicI64;
use std::sync::{Arc, Weak};

use arc_swap::ArcSwap;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{LeaderEpoch, Offset, PartitionIndex, TopicId};
use dohle_replication::{
    Acks, Appended, Assignment, CheckpointReason, Integrity, JoinRule, Partition, ReassignmentSync, Replica, ReplicaLog, TransactionGate,
};
use dohle_service::clock;
use dohle_storage::batch_validator::ValidationContext;
use dohle_storage::{
    AppendError, AppendInfo, AppendOrigin, LogConfig, LogError, LogPositions, NewBatch, PartitionLog, PendingBatch, SendPattern,
};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::directories::future_log::FutureLog;
use crate::directories::log_directory::LogDirectory;
use crate::directories::log_location::{CurrentLocation, LogLocation};
use crate::fetch::readers::Readers;
use crate::fetch::wait::FetchTicket;
use crate::limits;
use crate::metrics::traffic::Traffic;
use crate::produce::ack_ticket::AckTicket;
use crate::produce::arrivals::Arrivals;
use crate::produce::produced_batch::{Produced, ProducedBatch};
use crate::produce::producer_budget::ProducerAccount;
use crate::replication::fetcher_queues::{FetcherKind, FetcherSlot};
use crate::services::ReplicaServices;
use crate::topic_settings::{ReplicationSettings, TopicSettings};

use cleaning::CleaningNotes;
pub(crate) use copying::{CopySource, Finish, ReplacedLog};
pub(crate) use following::NextFetch;
pub use locking::DiskHung;
pub use mirroring::{MirrorLog, Rewind, RewindPlan};
pub(crate) use reading::{PartitionRead, ReadOutcome, Watcher};
pub(crate) use repair::RepairSource;
use storage::{LeaderBatch, ReplicaStorage};
pub use tiering::LocalTier;
use tiering::Restart;
use tombstones::Tombstones;
pub(crate) use transactions::Verified;
pub use transactions::{MarkerError, PendingVerification, TransactionEnd, TransactionalCommitter};

pub(crate) type Effect = dohle_replication::Effect<AckTicket, FetchTicket>;

#[derive(Debug)]
pub struct LocalReplica {
    /// A weak reference to this replica, for queues and timers.
    this: Weak<LocalReplica>,
    pub topic: Arc<str>,
    pub topic_id: TopicId,
    pub partition: PartitionIndex,
    pub(crate) traffic: Traffic,
    pub(crate) readers: Readers,
    arrivals: Mutex<Arrivals>,
    /// The leader's high watermark minus this log's end, at the last fetch as a follower.
    pub(crate) follower_lag: AtomicI64,
    services: Arc<ReplicaServices>,
    /// A copy of the log's location in `state`, readable without the lock.
    location: CurrentLocation,
    /// The configuration of the log, readable without the lock.
    config: ArcSwap<LogConfig>,
    cleaning: CleaningNotes,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    replica: Replica<AckTicket, FetchTicket>,
    storage: ReplicaStorage,
    /// This log's share of `producer.state.max.bytes`. It is updated whenever the replica's lock is released.
    producer_account: ProducerAccount,
    /// The future log in another directory, while the replica is moving.
    future: Option<Arc<FutureLog>>,
    /// The old log after a move to another log directory. It is kept until the new log is durable.
    replaced: Option<Box<ReplacedLog>>,
    /// The transaction verification state. It is replaced in each leader epoch.
    gate: TransactionGate,
    /// Whether a check for long transactions is scheduled.
    watches_transactions: bool,
    /// What the replica has lost of its acknowledged records, and how far it has recovered.
    integrity: Integrity,
    /// Set while the log waits to be restarted at the end of the tiered records.
    restart: Option<Restart>,
    /// The leader epoch in which the log was reopened after a disk hang. The replica must not lead in that epoch.
    spent_epoch: Option<LeaderEpoch>,
    /// Whether some segments have expired, but cannot be deleted until the log start offset in the metadata log has passed them.
    has_expired_segments: bool,
    tombstones: Tombstones,
    /// For the leader of a protected copy: the log start offset of its source. Retention deletes nothing above it.
    source_log_start: Offset,
    /// The only fetcher that may fetch for this follower.
    fetcher: FetcherSlot,
    /// The fetcher that takes over before the next fetch. Only a fetch response changes it, so two fetchers never fetch at once.
    next_fetcher: FetcherSlot,
}

#[derive(Debug, Clone, Copy)]
pub struct ProduceContext {
    pub origin: AppendOrigin,
    /// The epoch in which the records were created; [`LeaderEpoch::NONE`] matches any.
    pub leader_epoch: LeaderEpoch,
    pub acks: Acks,
    pub zstd_allowed: bool,
    /// The error with which an earlier batch of this producer was recently rejected. Batches sent after that one get the same error.
    pub earlier_rejection: Option<ErrorCode>,
    /// How long after a leader change an unknown producer must retry if it starts above sequence 0: earlier batches may be in flight.
    pub sequence_wait_ms: i64,
    /// The transaction coordinator's response, if the batch is being retried after its transaction had to be verified.
    pub verified: Option<Verified>,
    /// The number of the request's connection, by which delayed requests of transaction protocol v1 are fenced; `None` if that is off.
    pub connection: Option<u64>,
    /// Whether a producer that the log does not know must begin at sequence 0, as in transaction protocol v2.
    pub starts_at_zero: bool,
    /// The rule that decides when a transactional batch needs no verification.
    pub join_rule: JoinRule,
    /// Whether the batch is a transaction marker, which makes earlier records visible to `read_committed` consumers.
    pub ends_transaction: bool,
    pub now_ms: i64,
    pub now: Instant,
    pub request_bytes: usize,
    pub sender: SendPattern,
}

impl ProduceContext {
    pub fn of_coordinator(leader_epoch: LeaderEpoch, now_ms: i64) -> ProduceContext {
        ProduceContext {
            origin: AppendOrigin::Coordinator,
            leader_epoch,
            acks: Acks::All,
            zstd_allowed: true,
            earlier_rejection: None,
            sequence_wait_ms: 0,
            verified: None,
            connection: None,
            starts_at_zero: false,
            join_rule: JoinRule::SameEpoch,
            ends_transaction: false,
            now_ms,
            now: Instant::now(),
            request_bytes: 0,
            sender: SendPattern::Waiting,
        }
    }
}

/// Why a batch was not appended.
#[derive(Debug)]
pub enum ProduceError {
    Refused(ErrorCode),
    Log(AppendError),
    /// The transaction coordinator has to verify the transaction first.
    Unverified(PendingVerification),
}

impl ProduceError {
    pub fn error_code(&self) -> ErrorCode {
        match self {
            ProduceError::Refused(error) => *error,
            ProduceError::Log(error) => error.error_code(),
            ProduceError::Unverified(_) => ErrorCode::InvalidTxnState,
        }
    }
}

impl From<ErrorCode> for ProduceError {
    fn from(code: ErrorCode) -> ProduceError {
        ProduceError::Refused(code)
    }
}

impl LocalReplica {
    /// Creates a replica, which has no role until it is assigned one. `high_watermark` comes from the checkpoint.
    pub fn new(
        log: PartitionLog,
        directory: Arc<LogDirectory>,
        services: Arc<ReplicaServices>,
        settings: ReplicationSettings,
        high_watermark: Offset,
    ) -> Arc<LocalReplica> {
        let identity = log.identity().clone();
        let config = ArcSwap::new(Arc::clone(log.config()));
        let fetcher = services.followed.slot(&identity.topic, identity.partition, FetcherKind::Tail);
        directory.partition_added();
        Arc::new_cyclic(|this| {
            let location = LogLocation::new(directory, Weak::clone(this));
            let storage = ReplicaStorage::new(log, Arc::clone(&location), &services, settings);
            let state = State {
                replica: Replica::new(&storage, services.me, settings.rules(), high_watermark),
                storage,
                producer_account: ProducerAccount::new(&services, this),
                future: None,
                replaced: None,
                gate: TransactionGate::new(0),
                watches_transactions: false,
                integrity: Integrity::default(),
                restart: None,
                spent_epoch: None,
                has_expired_segments: false,
                tombstones: Tombstones::default(),
                source_log_start: Offset::ZERO,
                fetcher,
                next_fetcher: fetcher,
            };
            LocalReplica {
                this: Weak::clone(this),
                topic: identity.topic,
                topic_id: identity.topic_id,
                partition: identity.partition,
                traffic: Traffic::new(),
                readers: Readers::default(),
                arrivals: Mutex::default(),
                follower_lag: AtomicI64::new(0),
                location: CurrentLocation::new(location),
                state: Mutex::new(state),
                config,
                services,
                cleaning: CleaningNotes::default(),
            }
        })
    }

    pub fn directory(&self) -> Arc<LogDirectory> {
        Arc::clone(&self.location.load().directory)
    }

    pub fn log_config(&self) -> Arc<LogConfig> {
        self.config.load_full()
    }

    pub fn is_in(&self, directory: &Arc<LogDirectory>) -> bool {
        Arc::ptr_eq(&self.location.load().directory, directory)
    }

    /// Applies the partition's leader and ISR. If it returns false, the caller must rewrite the checkpoint files and call it again.
    pub fn assign(self: &Arc<LocalReplica>, assignment: &Assignment) -> bool {
        self.assign_or_resume(Some(assignment))
    }

    /// Applies the leader and ISR. With `None`, applies those that were postponed until the log had caught up with tiered storage.
    fn assign_or_resume(self: &Arc<LocalReplica>, assignment: Option<&Assignment>) -> bool {
        let held;
        let (assigned, assignment) = {
            let Ok(mut guard) = self.lock() else { return true };
            let state = &mut *guard;
            let assignment = match (assignment, &state.restart) {
                (Some(assignment), _) => assignment,
                (None, Some(Restart::Leader(held_back))) => {
                    held = held_back.assignment.clone();
                    &held
                }
                (None, _) => return true,
            };
            if state.awaits_later_epoch(assignment, self.services.me) || self.holds_back(state, assignment) {
                drop(guard);
                self.services.replica_reports.add_awaiting_epoch_bump(self.this.clone());
                return true;
            }
            let failed = state.write_pending_unless_deferring(state.storage.settings, assignment.replicas.len());
            let known_epoch = state.role().leader_epoch().max(state.storage.log.last_record_epoch());
            if state.storage.set_aside.on_assignment(assignment, known_epoch) {
                state.clear_prefix();
            }
            if !state.replica.is_leader() {
                // Only leaders learn periodically which slow broker to keep out of the ISR, so tell a follower now, in case it is elected.
                state.replica.set_demoted(self.services.demoted());
            }
            self.warn_of_unfinished_handover(state, assignment);
            let assigned = state.replica.assign(&mut state.storage, assignment, clock::steady_ms());
            state.storage.start_deferring_writes(state.replica.replica_count());
            let Some(mut assigned) = assigned else {
                drop(guard);
                self.carry_out(failed);
                return false;
            };
            assigned.effects.extend(failed);
            assigned.effects.extend(self.apply_log_start_to(state));
            assigned.effects.extend(self.settle_lost_end(state));
            if assigned.has_fewer_replicas {
                self.traffic.reset(clock::steady_ms());
            }
            if assigned.is_new_epoch {
                state.renew_gate(&self.services.connections);
                self.watch_transactions(state, Instant::now());
            }
            if !state.replica.is_leader() {
                // A follower may truncate the cached batches.
                state.storage.tail.clear();
            }
            if assigned.needs_later_epoch {
                self.warn_of_later_epoch(state);
            }
            (assigned, assignment)
        };
        if assigned.needs_later_epoch {
            self.services.replica_reports.add_awaiting_epoch_bump(self.this.clone());
        }
        if assignment.replicas.len() > 1 {
            self.services.isr_proposals.partition_is_replicated();
        }
        if assignment.successor.is_some() && assignment.leader == self.services.me {
            self.services.isr_proposals.on_handover();
        }
        self.carry_out(assigned.effects);
        if assignment.awaits_sync {
            self.services.replica_reports.add_syncing(self);
        }
        true
    }

    pub fn configure(self: &Arc<LocalReplica>, settings: &TopicSettings) {
        let effects = {
            let Ok(mut guard) = self.lock() else { return };
            let state = &mut *guard;
            let mut effects = state.write_pending_unless_deferring(settings.replication, state.replica.replica_count());
            let State { replica, storage, .. } = state;
            storage.log.update_config(Arc::clone(&settings.log));
            self.config.store(Arc::clone(&settings.log));
            storage.settings = settings.replication;
            storage.start_deferring_writes(replica.replica_count());
            effects.extend(replica.set_rules(storage, settings.replication.rules()));
            effects
        };
        self.carry_out(effects);
        self.apply_tier_pointer();
        self.apply_log_start();
        if settings.log.compact {
            self.services.cleaner.add(Arc::downgrade(self));
        }
    }

    /// Appends one batch. If the response must wait, the flag is true, and the waiter that `ticket` creates is completed later.
    pub fn append<'a>(
        self: &Arc<LocalReplica>,
        batch: impl Into<NewBatch<'a>>,
        context: ProduceContext,
        ticket: impl FnOnce() -> AckTicket,
    ) -> Result<(AppendInfo, bool), ProduceError> {
        self.produce(batch.into(), context, ticket).map(|it| (it.info, it.is_parked))
    }

    /// Like [`LocalReplica::append`], and also returns the batch's event for the caller's statistics.
    pub fn produce(
        self: &Arc<LocalReplica>,
        batch: NewBatch<'_>,
        context: ProduceContext,
        ticket: impl FnOnce() -> AckTicket,
    ) -> Result<Produced, ProduceError> {
        let mut effects = Vec::new();
        let config = self.config.load();
        let batch = self.validate(batch, &config, &context)?;
        let appended = self.append_locked(&mut *self.lock_for_request()?, batch, &context, ticket, &mut effects);
        self.carry_out_for(context.sender, effects);
        appended
    }

    /// Like [`LocalReplica::append`], but only if the log ends at `log_end`. OFFSET_OUT_OF_RANGE if it does not.
    pub fn append_at(
        self: &Arc<LocalReplica>,
        log_end: Offset,
        batch: NewBatch<'_>,
        context: ProduceContext,
        ticket: impl FnOnce() -> AckTicket,
    ) -> Result<(AppendInfo, bool), ProduceError> {
        let mut effects = Vec::new();
        let config = self.config.load();
        let batch = self.validate(batch, &config, &context)?;
        let mut state = self.lock()?;
        let appended = match self.skip_lost_offsets(&mut state, &mut effects) {
            Ok(()) if state.storage.log.log_end_offset() != log_end => Err(ErrorCode::OffsetOutOfRange.into()),
            Ok(()) => self.append_locked(&mut state, batch, &context, ticket, &mut effects),
            Err(error) => Err(error),
        };
        drop(state);
        self.carry_out(effects);
        appended.map(|it| (it.info, it.is_parked))
    }

    /// Validates a batch before the lock is taken. A batch that has to wait for its transaction's verification is validated after that.
    #[inline]
    fn validate<'a>(&self, batch: NewBatch<'a>, config: &'a LogConfig, context: &ProduceContext) -> Result<PendingBatch<'a>, DiskHung> {
        if self.needs_verification(batch.header, context)? {
            return Ok(batch.into());
        }
        let context = ValidationContext {
            origin: context.origin,
            now_ms: context.now_ms,
            zstd_allowed: context.zstd_allowed,
        };
        Ok(PendingBatch::validated(batch, config, context))
    }

    fn append_locked(
        self: &Arc<LocalReplica>,
        state: &mut State,
        mut pending: PendingBatch<'_>,
        context: &ProduceContext,
        ticket: impl FnOnce() -> AckTicket,
        effects: &mut Vec<Effect>,
    ) -> Result<Produced, ProduceError> {
        let leader = state.replica.check_append(&state.storage, context.leader_epoch, context.acks)?;
        if state.storage.is_mirrored() {
            return Err(ErrorCode::PolicyViolation.into());
        }
        // Coordinators' writes are committed before they count, and a rejection would make a client with `acks=0` lose more records.
        if (leader.is_paused() || self.services.is_closing()) && context.origin == AppendOrigin::Client && context.acks != Acks::None {
            return Err(ErrorCode::NotLeaderOrFollower.into());
        }
        if let Some(header) = pending.batch.header
            && header.is_transactional()
            && context.origin == AppendOrigin::Client
        {
            self.admit(state, header, &mut pending.batch.records, context)?;
        }
        let sequence_wait_ms = state.role().sequence_wait_ms(context.sequence_wait_ms, clock::steady_ms());
        let (info, batch) = self.write(state, pending, context, sequence_wait_ms, effects)?;
        let is_parked = state.replica.park_produce(context.acks, info.last_offset + 1, ticket);
        Ok(Produced { info, is_parked, batch })
    }

    /// Appends a batch that has passed the checks of the replica and of its transaction.
    fn write(
        self: &Arc<LocalReplica>,
        state: &mut State,
        batch: PendingBatch<'_>,
        context: &ProduceContext,
        sequence_wait_ms: i64,
        effects: &mut Vec<Effect>,
    ) -> Result<(AppendInfo, ProducedBatch), ProduceError> {
        self.skip_lost_offsets(state, effects)?;
        let header = batch.batch.header;
        let batch = LeaderBatch {
            batch,
            context,
            sequence_wait_ms,
            is_replicated: state.replica.replica_count() > 1,
        };
        let appended = state.replica.append_as_leader(&mut state.storage, batch, effects);
        let Appended { end, mut info, .. } = appended.map_err(ProduceError::Log)?;
        let produced = ProducedBatch::new(header, &info, context.now_ms);
        if info.duplicate {
            return Ok((info, produced));
        }
        state.replica.time_append(clock::steady_ms);
        let bytes = std::mem::take(&mut info.bytes);
        if context.origin == AppendOrigin::Client {
            self.on_produced(&produced);
        }
        state.storage.tail.push(info.base_offset, end, bytes, context.request_bytes);
        state.storage.schedule_flush(context.now);
        state.storage.schedule_tail_eviction(context.now);
        self.watch_transactions(state, context.now);
        state.storage.schedule_checkpoint(CheckpointReason::Progress);
        if state.storage.has_records_to_flush() || info.rolled {
            effects.push(Effect::Sync);
        }
        if info.rolled {
            state.storage.on_segment_rolled();
        }
        Ok((info, produced))
    }

    /// Registers a waiter from `ticket` until all records below `end` are committed. Returns false, without one, if they already are.
    pub fn park_until_acknowledged(
        &self,
        leader_epoch: LeaderEpoch,
        end: Offset,
        ticket: impl FnOnce() -> AckTicket,
    ) -> Result<bool, ErrorCode> {
        let mut effects = Vec::new();
        let is_parked = {
            let State { replica, storage, .. } = &mut *self.lock()?;
            replica.park_until_committed(storage, leader_epoch, end, ticket, &mut effects)
        };
        effects.into_iter().for_each(complete);
        is_parked
    }

    /// The epoch in which this broker leads the partition, if it does.
    pub fn leading_epoch(&self) -> Result<LeaderEpoch, ErrorCode> {
        let state = self.lock()?;
        state.role().leader(LeaderEpoch::NONE)?;
        Ok(state.role().leader_epoch())
    }

    /// Like [`LocalReplica::leading_epoch`], but also fails if the log cannot be written.
    pub fn writable_epoch(&self) -> Result<LeaderEpoch, ErrorCode> {
        let state = self.lock()?;
        state.role().leader(LeaderEpoch::NONE)?;
        state.check_writable()?;
        Ok(state.role().leader_epoch())
    }

    /// Calls `read` with the log, under the partition's lock. Do not use it for frequent requests.
    pub fn inspect<T>(&self, read: impl FnOnce(&PartitionLog) -> T) -> Result<T, DiskHung> {
        Ok(read(&self.lock()?.storage.log))
    }

    pub fn positions(&self) -> Result<LogPositions, DiskHung> {
        let State { replica, storage, .. } = &*self.lock()?;
        Ok(LogPositions {
            topic: Arc::clone(&self.topic),
            partition: self.partition,
            recovery_point: storage.log.recovery_point(),
            log_start: storage.log.log_start_offset(),
            high_watermark: replica.high_watermark_to_checkpoint(storage),
            cleaned_to: storage.log.cleaned_to(),
        })
    }

    pub(crate) fn expire_producers(&self, now_ms: i64) {
        let Ok(mut state) = self.lock() else { return };
        state.storage.log.expire_producers(now_ms);
    }

    /// Starts a sync, when the interval of the flush policy has passed.
    pub(crate) fn flush(self: &Arc<LocalReplica>) {
        let Ok(mut state) = self.lock() else { return };
        state.storage.flush_scheduled = false;
        drop(state);
        self.carry_out(vec![Effect::Sync]);
    }

    /// Empties the tail cache if the partition is idle. Otherwise returns when to check again.
    pub(crate) fn drop_idle_tail(&self, now: Instant) -> Option<Instant> {
        let storage = &mut self.lock().ok()?.storage;
        let idle_from = storage.last_append? + limits::TAIL_CACHE_IDLE_MAX;
        if now < idle_from {
            return Some(idle_from);
        }
        storage.tail.clear();
        // The next append schedules the next check.
        storage.last_append = None;
        None
    }

    /// Removes the partition from this broker: renames the log, and fails the delayed requests with `reason`. Returns the renamed
    /// directory, which the caller must remove.
    pub(crate) fn delete(&self, reason: ErrorCode) -> Result<PathBuf, LogError> {
        let (result, effects) = {
            let State { replica, storage, .. } = &mut *self.lock_to_close().map_err(|hung| self.log_error("deleting", hung))?;
            storage.tail.clear();
            let effects = replica.close(reason);
            storage.location.directory.partition_removed();
            (storage.log.mark_deleted(), effects)
        };
        effects.into_iter().for_each(complete);
        result
    }

    /// Flushes the log and accepts no more appends. Delayed requests fail with NOT_LEADER_OR_FOLLOWER. Returns the log end offset.
    pub fn close(&self) -> Result<Offset, LogError> {
        let (result, effects) = {
            let State {
                replica,
                storage,
                spent_epoch,
                ..
            } = &mut *self.lock_to_close().map_err(|hung| self.log_error("closing", hung))?;
            // A log that must not lead in the current epoch does not close cleanly, because a clean restart may keep that epoch.
            let is_usable = !replica.has_stopped_writes() && spent_epoch.is_none();
            let effects = replica.close(ErrorCode::NotLeaderOrFollower);
            let result = if is_usable {
                storage.log.close_clean().map(|()| storage.log.log_end_offset())
            } else {
                // Memory and files may differ, so the next start has to recover the log.
                Err(LogError {
                    action: "closing",
                    path: storage.log.dir().to_owned(),
                    source: io::Error::other("the log has failed earlier"),
                })
            };
            (result, effects)
        };
        effects.into_iter().for_each(complete);
        result
    }

    /// Resumes fetching and compaction, after the directory accepts writes again.
    pub(crate) fn resume(self: &Arc<LocalReplica>) {
        let (leader, is_compacted) = {
            let Ok(state) = self.lock() else { return };
            (state.role().leader_id(), state.storage.log.config().compact)
        };
        if !leader.is_none() {
            self.follow_again(leader);
        }
        if is_compacted {
            self.services.cleaner.add(Arc::downgrade(self));
        }
    }

    fn plan_checkpoint(&self) {
        self.location.load().directory.plan_checkpoint(&self.services);
    }

    fn carry_out(self: &Arc<LocalReplica>, effects: Vec<Effect>) {
        self.carry_out_for(SendPattern::Waiting, effects);
    }

    fn carry_out_for(self: &Arc<LocalReplica>, sender: SendPattern, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Sync => self.location.load_full().sync(sender),
                Effect::ProposeIsr(proposal) => self.services.isr_proposals.add(self, proposal),
                Effect::Fetch => self.queue_fetch(true),
                effect => complete(effect),
            }
        }
    }
}

impl State {
    fn role(&self) -> &Partition<AckTicket, FetchTicket> {
        self.replica.role()
    }

    /// Writes the deferred appends to the file, if the new settings or replica count end direct writes.
    fn write_pending_unless_deferring(&mut self, settings: ReplicationSettings, replica_count: usize) -> Vec<Effect> {
        if !settings.defers_writes(replica_count)
            && let Err(error) = self.storage.log.stop_deferring_writes()
        {
            self.storage.location.directory.disk().fail(&error);
            return self.replica.on_disk_failure();
        }
        Vec::new()
    }

    fn reassignment_sync(&self) -> ReassignmentSync {
        self.replica.reassignment_sync(&self.storage)
    }

    fn check_writable(&self) -> Result<(), ErrorCode> {
        self.replica.check_writable(&self.storage)
    }

    /// Whether the log is closed or has failed, or its directory has. A full disk is not offline.
    fn is_offline(&self) -> bool {
        self.replica.has_stopped_writes() || self.storage.location.directory.is_offline()
    }

    fn is_at(&self, location: &LogLocation) -> bool {
        std::ptr::eq(&*self.storage.location, location)
    }
}

/// Delivers the outcome in `effect` to the delayed produce or fetch request that waits for it.
fn complete(effect: Effect) {
    match effect {
        Effect::Sync | Effect::ProposeIsr(_) | Effect::Fetch => {}
        Effect::CompleteProduce { parked, outcome } => parked.complete(outcome),
        Effect::WakeFetch { parked } => parked.wake(),
    }
}

/// The guard of a replica's lock. If its holder panics, the state may be inconsistent, so the replica accepts no more writes.
struct Locked<'a>(MutexGuard<'a, State>);

impl Deref for Locked<'_> {
    type Target = State;

    fn deref(&self) -> &State {
        &self.0
    }
}

impl DerefMut for Locked<'_> {
    fn deref_mut(&mut self) -> &mut State {
        &mut self.0
    }
}

impl Drop for Locked<'_> {
    fn drop(&mut self) {
        let producers = self.0.storage.log.producers().len();
        self.0.producer_account.set(producers);
        if std::thread::panicking() {
            self.0.replica.stop_writes();
        }
    }
}

#[cfg(test)]
mod tests;
