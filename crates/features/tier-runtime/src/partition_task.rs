//! The task of one tiered partition. On every replica it deletes local segments, and restarts a log that needs it. On the leader it also
//! uploads, applies retention, compacts, and deletes objects.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use dohle_metadata::config::broker::BrokerView;
use dohle_metadata::config::topic_config::TopicConfig;
use dohle_metadata::controller::log_starts::Retention;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{LeaderEpoch, Offset};
use dohle_replication_runtime::{LocalReplica, LocalTier};
use dohle_service::clock;
use dohle_tier::limits::OBJECT_BYTES;
use dohle_tier::{Chain, Change, LocalLog, LocalSegment, ObjectId, Pointer, Policy, Upload, next_upload, untiered_bytes};
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedMutexGuard, OwnedSemaphorePermit};
use tokio::time::Instant;

use crate::bucket::object_name;
use crate::cleaner::{self, Round};
use crate::error::TierError;
use crate::flush::FlushCheck;
use crate::metrics::Operation;
use crate::repair::{self, RepairSchedule};
use crate::reported_starts::ReportedStarts;
use crate::service::TieredStorage;
use crate::{PartitionId, blocking, limits, local_retention, pointer, seed, upload};

/// What others tell a partition's task.
#[derive(Debug)]
pub(crate) struct Inbox {
    pub(crate) replica: Weak<LocalReplica>,
    pub(crate) wake: Notify,
    /// DeleteRecords holds it for its change, which would void one that the task has begun.
    pub(crate) commit_lock: Arc<tokio::sync::Mutex<()>>,
    /// Objects that no pointer names, and since when.
    obsolete: Mutex<BTreeMap<ObjectId, Instant>>,
    needs_sweep: AtomicBool,
    /// Since when an upload has been due without one completing.
    pub(crate) upload_due_since: Mutex<Option<Instant>>,
    /// The first offset of this broker's last upload, and when it was committed.
    pub(crate) last_upload: Mutex<Option<(Offset, Instant)>>,
    /// The records below this offset are uploaded without delay.
    pub(crate) flush_to: Mutex<Offset>,
    pub(crate) flush_check: Mutex<FlushCheck>,
    /// The first local offset whose object the store has lost.
    pub(crate) only_local: Mutex<Option<Offset>>,
    /// Locked while the local retention deletes, so only in blocking tasks.
    pub(crate) reported_starts: Arc<Mutex<ReportedStarts>>,
    /// The offsets of the last read that has failed.
    pub(crate) unreadable: Mutex<Option<Range<Offset>>>,
}

impl Inbox {
    pub(crate) fn new(replica: Weak<LocalReplica>) -> Inbox {
        Inbox {
            replica,
            wake: Notify::new(),
            commit_lock: Arc::default(),
            obsolete: Mutex::default(),
            needs_sweep: AtomicBool::new(false),
            upload_due_since: Mutex::default(),
            last_upload: Mutex::default(),
            flush_to: Mutex::new(Offset::ZERO),
            flush_check: Mutex::default(),
            only_local: Mutex::default(),
            reported_starts: Arc::default(),
            unreadable: Mutex::default(),
        }
    }

    /// The objects are deleted after `file.delete.delay.ms`, when no reader needs them any more.
    pub(crate) fn delete_later(&self, objects: &[ObjectId]) {
        let (mut obsolete, now) = (self.obsolete.lock(), Instant::now());
        let capacity = limits::PENDING_DELETIONS_MAX.saturating_sub(obsolete.len());
        obsolete.extend(objects.iter().take(capacity).map(|id| (*id, now)));
        self.needs_sweep.fetch_or(objects.len() > capacity, Ordering::Relaxed);
        self.wake.notify_one();
    }

    pub(crate) fn request_sweep(&self) {
        self.needs_sweep.store(true, Ordering::Relaxed);
        self.wake.notify_one();
    }
}

/// The pointer and the local log at one moment.
pub(crate) struct Tiers {
    pub(crate) pointer: Pointer,
    local: LocalTier,
    segments: Vec<LocalSegment>,
}

impl Tiers {
    /// `None` if the log is offline. Blocks.
    pub(crate) fn of(replica: &LocalReplica) -> Result<Option<Tiers>, TierError> {
        let pointer = pointer::applied(replica)?;
        let Some(local) = replica.local_tier()? else { return Ok(None) };
        let segments = local.segments.iter().map(|segment| LocalSegment {
            base_offset: segment.base_offset,
            end_offset: segment.end_offset,
            bytes: segment.bytes,
            newest_ms: segment.newest_ms,
        });
        let segments = segments.collect();
        Ok(Some(Tiers { pointer, local, segments }))
    }

    pub(crate) fn log(&self) -> LocalLog<'_> {
        LocalLog {
            log_start: self.local.log_start,
            last_stable_offset: self.local.last_stable_offset,
            segments: &self.segments,
        }
    }
}

/// The first upload of a compacted log, which one pointer commits as a whole. Replicas may have removed different tombstones, so a chain
/// that one began and another continued could bring back a deleted key.
struct FirstUpload {
    epoch: LeaderEpoch,
    /// The committed one.
    pointer: Pointer,
    chain: Chain,
    /// No replica has compacted beyond this offset.
    until: Offset,
}

pub(crate) struct PartitionTask {
    tier: Arc<TieredStorage>,
    inbox: Arc<Inbox>,
    partition: PartitionId,
    /// When the next round is due. Each step of a round may bring it forward.
    next_round: Instant,
    retry_delay: Duration,
    stable_poll: Duration,
    /// The active segment, and a time before its first record that is not tiered.
    active_since_ms: Option<(Offset, i64)>,
    /// When this task last looked at the active segment as the leader.
    polled_ms: Option<i64>,
    /// The earliest time at which the active segment is closed because of the retention.
    rolls_expired_from: Instant,
    next_sweep: Option<Instant>,
    /// Acquired between two rounds, for the next one.
    sweep_permit: Option<OwnedSemaphorePermit>,
    /// The leader epoch for which a sweep was scheduled, and whether tiering was enabled then.
    swept_for: Option<(LeaderEpoch, bool)>,
    /// A proposal has failed. Its objects may count as garbage only once the pointer has moved on.
    sweeps_after_commit: bool,
    first_upload: Option<FirstUpload>,
    /// DeleteRecords has voided a change, so it has to wait for the next ones. Any other failure ends that: it must work without the store.
    holds_commit_lock: bool,
    commit_lock: Option<OwnedMutexGuard<()>>,
    cleaning: Option<Round>,
    /// The earliest time for the next cleaning round.
    cleans_from: Instant,
    repairs: RepairSchedule,
}

impl PartitionTask {
    pub(crate) fn new(tier: Arc<TieredStorage>, inbox: Arc<Inbox>, partition: PartitionId) -> PartitionTask {
        PartitionTask {
            tier,
            inbox,
            partition,
            next_round: Instant::now(),
            retry_delay: limits::RETRY_DELAY_MIN,
            stable_poll: limits::STABLE_POLL_MIN,
            active_since_ms: None,
            polled_ms: None,
            rolls_expired_from: Instant::now(),
            next_sweep: None,
            sweep_permit: None,
            swept_for: None,
            sweeps_after_commit: false,
            first_upload: None,
            holds_commit_lock: false,
            commit_lock: None,
            cleaning: None,
            cleans_from: Instant::now(),
            repairs: RepairSchedule::default(),
        }
    }

    /// Runs until the replica has left this broker, or its log has failed.
    pub(crate) async fn run(mut self) {
        while let Some(replica) = self.inbox.replica.upgrade().filter(|replica| !replica.is_closed()) {
            self.next_round = Instant::now() + self.tier.interval("remote.log.manager.task.interval.ms");
            let (tier, inbox) = (Arc::clone(&self.tier), Arc::clone(&self.inbox));
            let has_failed = tokio::select! {
                is_ok = self.round(&replica) => !is_ok,
                never = local_retention::keep_applying(&tier, &inbox, &replica) => match never {},
            };
            drop(replica);
            if has_failed {
                // Not woken early: a busy partition would retry with every segment.
                tokio::time::sleep(self.retry_delay).await;
                self.retry_delay = limits::RETRY_DELAY_MAX.min(self.retry_delay * 2);
            } else {
                self.retry_delay = limits::RETRY_DELAY_MIN;
                self.wait_for_next_round().await;
            }
        }
        (self.commit_lock, self.sweep_permit) = (None, None);
        // An upload may have ended after the folder of its deleted topic was emptied. Otherwise the next leader's sweep does this too.
        if let Err(error) = self.delete_obsolete(Duration::ZERO).await {
            tracing::debug!("cannot delete obsolete objects: {error}");
        }
    }

    /// A sweep waits for its permit here, where it delays no upload. A round that comes between keeps no place in the queue.
    async fn wait_for_next_round(&mut self) {
        let permit = async {
            match self.next_sweep {
                Some(due) => tokio::time::sleep_until(due).await,
                None => std::future::pending().await,
            }
            Arc::clone(&self.tier.sweeps).acquire_owned().await.ok()
        };
        self.sweep_permit = tokio::select! {
            permit = permit => permit,
            _ = tokio::time::timeout_at(self.next_round, self.inbox.wake.notified()) => None,
        };
    }

    /// Returns false if the task should back off. A failed step does not keep the others from running.
    async fn round(&mut self, replica: &Arc<LocalReplica>) -> bool {
        let tier = Arc::clone(&self.tier);
        let config = topic_config(&tier, replica);
        let policy = policy(&config).filter(|_| replica.is_tiered());
        let mut is_ok = true;
        let mut note = |operation, result: Result<(), TierError>| match result {
            Ok(()) => tier.health.note_success((replica.topic_id, replica.partition), operation),
            Err(error) => {
                tier.health.note_failure(replica, operation, &error);
                // A lost object may stay lost until an operator acts, and a back-off would slow down the uploads.
                is_ok &= error.is_damage() && matches!(operation, Operation::Retention | Operation::Check);
            }
        };
        // First, so that an upload does not keep other partitions from sweeping.
        let swept = match self.sweep_permit {
            Some(_) => self.delete_garbage(replica, policy.is_some(), &config).await,
            None => Ok(()),
        };
        let deleted = local_retention::apply(&tier, &self.inbox, replica, policy.as_ref()).await;
        let restarted = self.restart(replica).await;
        if self.holds_commit_lock && self.commit_lock.is_none() {
            self.commit_lock = Some(Arc::clone(&self.inbox.commit_lock).lock_owned().await);
        }
        let repaired = self.repair_if_due(replica, policy.as_ref()).await;
        let uploaded = self.upload_due(replica, policy.as_ref(), &config).await;
        let expired = self.apply_retention(replica, policy.as_ref()).await;
        let compacted = self.compact(replica, &config).await;
        if let Some(error) = [&repaired, &uploaded, &compacted]
            .into_iter()
            .find_map(|result| result.as_ref().err())
        {
            self.holds_commit_lock = matches!(error, TierError::Controller(ErrorCode::InvalidUpdateVersion));
        }
        if self.first_upload.is_none() || !self.holds_commit_lock {
            self.commit_lock = None;
        }
        let collected = match swept {
            Ok(()) => self.delete_garbage(replica, policy.is_some(), &config).await,
            failed => failed,
        };
        let checked = tier.check_for_flush(&self.inbox, replica).await;
        let results = [
            (Operation::Restart, restarted),
            (Operation::Upload, uploaded),
            (Operation::Check, checked.and(repaired)),
            (Operation::Retention, deleted.and(expired)),
            (Operation::Compact, compacted),
            (Operation::Delete, collected),
        ];
        for (operation, result) in results {
            if result.as_ref().is_err_and(TierError::is_damage) {
                self.repairs.suspect_loss();
            }
            note(operation, result);
        }
        if let Some(due) = self.repairs.due_at(replica) {
            self.wake_at(due);
        }
        is_ok
    }

    async fn repair_if_due(&mut self, replica: &Arc<LocalReplica>, policy: Option<&Policy>) -> Result<(), TierError> {
        if self.repairs.due_at(replica).is_none_or(|due| due > Instant::now()) {
            return Ok(());
        }
        let outcome = match policy {
            Some(policy) if !policy.copy_disabled => match Box::pin(repair::run(&self.tier, &self.inbox, replica)).await {
                Ok(false) if self.repairs.is_persistent() => Box::pin(repair::replace_missing_head(&self.tier, &self.inbox, replica)).await,
                outcome => outcome,
            },
            _ => Ok(false),
        };
        self.repairs.record_attempt(&outcome);
        outcome.map(drop)
    }

    fn wake_at(&mut self, at: Instant) {
        self.next_round = self.next_round.min(at);
    }

    async fn restart(&self, replica: &Arc<LocalReplica>) -> Result<(), TierError> {
        if !replica.needs_tier_seed() {
            return Ok(());
        }
        let seed = seed::load(&self.tier.bucket, self.partition, pointer::applied(replica)?).await?;
        let (replica, table) = (Arc::clone(replica), Arc::clone(&self.tier.node.replicas));
        Ok(blocking(move || replica.continue_tiered(seed, &table)).await?)
    }

    /// Uploads at most one object. Its commit wakes the task for the next.
    async fn upload_due(&mut self, replica: &Arc<LocalReplica>, policy: Option<&Policy>, config: &TopicConfig) -> Result<(), TierError> {
        let led = match (policy.filter(|policy| !policy.copy_disabled), replica.leading_epoch()) {
            (Some(policy), Ok(epoch)) if !self.awaits_rewind(replica, epoch) => tiers(replica).await?.map(|tiers| (policy, epoch, tiers)),
            _ => None,
        };
        let Some((policy, epoch, tiers)) = led else {
            (*self.inbox.upload_due_since.lock(), self.active_since_ms, self.polled_ms) = (None, None, None);
            self.sweeps_after_commit |= self.first_upload.take().is_some();
            return Ok(());
        };
        self.roll_if_old(replica, &tiers, policy, config).await?;
        let Some(upload) = self.plan_upload(replica, epoch, &tiers, policy).await? else {
            *self.inbox.upload_due_since.lock() = None;
            if tiers
                .segments
                .last()
                .is_some_and(|active| active.base_offset > tiers.local.last_stable_offset)
            {
                self.wake_at(Instant::now() + self.stable_poll);
                self.stable_poll = limits::STABLE_POLL_MAX.min(self.stable_poll * 2);
            }
            return Ok(());
        };
        self.stable_poll = limits::STABLE_POLL_MIN;
        self.inbox.upload_due_since.lock().get_or_insert_with(Instant::now);
        if tiers.pointer.head.is_none() {
            // Reports about an earlier chain are obsolete, as after tiering was disabled and enabled again.
            let reported = Arc::clone(&self.inbox.reported_starts);
            blocking(move || *reported.lock() = ReportedStarts::default()).await;
        }
        self.upload(replica, epoch, &tiers, upload).await?;
        *self.inbox.upload_due_since.lock() = None;
        Ok(())
    }

    /// Whether a mirror is going to truncate the log. An upload could be committed after that. Those of earlier epochs are fenced.
    fn awaits_rewind(&self, replica: &LocalReplica, epoch: LeaderEpoch) -> bool {
        let image = self.tier.node.quorum.image();
        let stored = image.mirrors().partition(replica.topic_id, replica.partition.0);
        image.mirrors().owner(&replica.topic).is_some() && stored.failure.is_none() && replica.pending_rewind(epoch, &stored).is_some()
    }

    /// Begins or continues a [`FirstUpload`] if the log needs one.
    async fn plan_upload(
        &mut self,
        replica: &Arc<LocalReplica>,
        epoch: LeaderEpoch,
        tiers: &Tiers,
        policy: &Policy,
    ) -> Result<Option<Upload>, TierError> {
        let (pointer, log, now_ms) = (tiers.pointer, tiers.log(), clock::now_ms());
        if let Some(voided) = self.first_upload.take_if(|first| (first.epoch, first.pointer) != (epoch, pointer)) {
            self.holds_commit_lock |= voided.epoch == epoch;
            self.sweeps_after_commit = true;
        }
        let at_once = Policy { copy_lag_ms: 0, ..*policy };
        let is_flushing = *self.inbox.flush_to.lock() > pointer.end;
        let due = next_upload(&pointer, &log, if is_flushing { &at_once } else { policy }, now_ms);
        let is_first = pointer.head.is_none() && due.is_some();
        if is_first && self.first_upload.is_none() && replica.inspect(|log| log.config().compact || log.cleaned_to().is_some())? {
            self.first_upload = Some(FirstUpload {
                epoch,
                pointer,
                chain: Chain::new(pointer, None),
                until: log.last_stable_offset,
            });
        }
        let Some(first) = &self.first_upload else { return Ok(due) };
        if let Some(active) = tiers.segments.last().filter(|active| active.base_offset < first.until) {
            let (replica, base_offset) = (Arc::clone(replica), active.base_offset);
            blocking(move || replica.roll_segment(base_offset)).await?;
        }
        Ok(next_upload(first.chain.pointer(), &log, &at_once, now_ms))
    }

    /// The records of a silent partition must reach the store too, and expire.
    async fn roll_if_old(
        &mut self,
        replica: &Arc<LocalReplica>,
        tiers: &Tiers,
        policy: &Policy,
        config: &TopicConfig,
    ) -> Result<(), TierError> {
        let lag_ms_max = if config.compact { config.max_compaction_lag_ms } else { i64::MAX };
        let age_max = self
            .tier
            .interval("remote.log.roll.ms")
            .min(milliseconds(config.segment_ms.min(lag_ms_max)));
        let (from, now_ms) = (tiers.pointer.end.max(tiers.local.log_start), clock::now_ms());
        let polled_ms = self.polled_ms.replace(now_ms);
        let Some(active) = tiers.segments.last().filter(|active| active.bytes > 0 && active.end_offset > from) else {
            self.active_since_ms = None;
            self.wake_at(Instant::now() + age_max.max(limits::ROLL_POLL_MIN));
            return Ok(());
        };
        let base_offset = active.base_offset;
        let known = self.active_since_ms.filter(|(known, _)| *known == base_offset);
        let since_ms = match known.map(|(_, since_ms)| since_ms).or(polled_ms) {
            Some(since_ms) => since_ms,
            // After a restart or a leader change. Records of unknown age are due.
            None => {
                let replica = Arc::clone(replica);
                blocking(move || replica.inspect(|log| log.active_segment_created_ms()))
                    .await?
                    .unwrap_or(0)
            }
        };
        self.active_since_ms = Some((base_offset, since_ms.min(now_ms)));
        let left = age_max.saturating_sub(milliseconds(now_ms - since_ms));
        // During a backfill the active segment is always expired, and every upload begins another round.
        let is_expired = Instant::now() >= self.rolls_expired_from && dohle_tier::is_active_segment_expired(&tiers.log(), policy, now_ms);
        if !left.is_zero() && !is_expired && *self.inbox.flush_to.lock() <= base_offset.max(from) {
            self.wake_at(Instant::now() + left);
            return Ok(());
        }
        self.rolls_expired_from = Instant::now() + self.tier.interval("remote.log.manager.task.interval.ms");
        let replica = Arc::clone(replica);
        Ok(blocking(move || replica.roll_segment(base_offset)).await?)
    }

    async fn upload(&mut self, replica: &Arc<LocalReplica>, epoch: LeaderEpoch, tiers: &Tiers, upload: Upload) -> Result<(), TierError> {
        let tier = Arc::clone(&self.tier);
        // First, so that nothing is read while the store is unreachable.
        tier.owned_store().await?;
        let chain = match &self.first_upload {
            Some(first) => first.chain.clone(),
            None => tier.bucket.chain(self.partition, tiers.pointer).await?,
        };
        let bytes = untiered_bytes(chain.pointer(), &tiers.log()).clamp(limits::UPLOAD_CHARGE_BYTES_MIN, OBJECT_BYTES);
        let _memory = tier.upload_memory.acquire_many(bytes as u32).await;
        let (source, missing) = (Arc::clone(replica), upload.missing.clone());
        let change = blocking(move || upload::build(&source, epoch, &chain, &upload)).await?;
        let next = *change.chain.pointer();
        if let Some(first) = self.first_upload.as_mut().filter(|first| next.end < first.until) {
            let staged = change.staged();
            if let Err(uncommitted) = tier.write(self.partition, change.puts).await {
                self.inbox.delete_later(&uncommitted.objects);
                return Err(uncommitted.error);
            }
            first.chain = staged;
            self.wake_at(Instant::now());
        } else {
            self.sweeps_after_commit |= tiers.pointer.is_abandoned_by(&next);
            self.commit(epoch, change).await?;
            self.first_upload = None;
            *self.inbox.last_upload.lock() = Some((tiers.pointer.end, Instant::now()));
        }
        if let Some(missing) = missing {
            let (topic, index, last) = (&replica.topic, replica.partition.0, missing.end - 1);
            tracing::error!(
                "{topic}-{index}: the offsets from {} to {last} are lost: neither tier has them",
                missing.start
            );
        }
        Ok(())
    }

    /// Does one step of a cleaning round, and begins one if that is due.
    async fn compact(&mut self, replica: &LocalReplica, config: &TopicConfig) -> Result<(), TierError> {
        let (tier, running) = (Arc::clone(&self.tier), self.cleaning.take());
        let is_compacted = config.compact && replica.is_tiered() && tier.node.settings.load().cleaner.enabled;
        let Some(epoch) = replica.leading_epoch().ok().filter(|_| is_compacted) else {
            return Ok(());
        };
        let mut chain = tier.bucket.chain(self.partition, pointer::applied(replica)?).await?;
        let mut round = match running.filter(|round| round.epoch == epoch) {
            Some(round) => round,
            None => {
                let (policy, now_ms) = (cleaner::policy(config), clock::now_ms());
                let due = |chain: &Chain| chain.due_for_cleaning(&policy, now_ms);
                let Some(dirty) = tier.bucket.query(self.partition, &mut chain, due).await? else {
                    return Ok(());
                };
                let may_begin = self.cleans_from <= Instant::now();
                let Some(permit) = may_begin.then(|| Arc::clone(&tier.cleaner).try_acquire_owned().ok()).flatten() else {
                    self.wake_at(Instant::now() + limits::CLEANER_POLL);
                    return Ok(());
                };
                tier.owned_store().await?;
                Round::new(&tier, (replica, epoch), policy, dirty, permit)
            }
        };
        let mut step = round.step(&tier, replica, chain).await?;
        if let Some(change) = step.change.take() {
            self.commit(epoch, change).await?;
        }
        if step.is_last {
            round.log_end(replica);
            // Long enough for a waiting partition to take its turn.
            self.cleans_from = Instant::now() + limits::CLEANER_POLL;
        } else {
            self.cleaning = Some(round);
        }
        self.wake_at(Instant::now());
        Ok(())
    }

    /// Commits a change, and sees to the deletion of what is garbage afterwards.
    async fn commit(&mut self, epoch: LeaderEpoch, change: Change) -> Result<(), TierError> {
        let tier = Arc::clone(&self.tier);
        let uncommitted = match tier.commit(self.partition, epoch, change, Retention::NONE).await {
            Ok(obsolete) => {
                self.inbox.delete_later(&obsolete);
                if std::mem::take(&mut self.sweeps_after_commit) {
                    self.inbox.request_sweep();
                }
                return Ok(());
            }
            Err(uncommitted) => uncommitted,
        };
        if !uncommitted.was_proposed || tier.node.quorum.image().topic_by_id(self.partition.0).is_none() {
            self.inbox.delete_later(&uncommitted.objects);
        } else {
            self.sweeps_after_commit = true;
            self.inbox.request_sweep();
        }
        Err(uncommitted.error)
    }

    async fn apply_retention(&self, replica: &Arc<LocalReplica>, policy: Option<&Policy>) -> Result<(), TierError> {
        let Some(policy) = policy else { return Ok(()) };
        let Some(tiers) = tiers(replica).await? else { return Ok(()) };
        let (log, now_ms) = (tiers.log(), clock::now_ms());
        // A mirror starts where its source does. A protected copy has its own retention, and stays behind its source.
        let limit = replica.retention_limit();
        let is_limited = (policy.retention_ms >= 0 || policy.retention_bytes >= 0) && limit > log.log_start;
        let Some(epoch) = tiers.local.leader_epoch.filter(|_| is_limited) else {
            return Ok(());
        };
        let bucket = &self.tier.bucket;
        let mut chain = bucket.chain(self.partition, tiers.pointer).await?;
        let start = bucket
            .query(self.partition, &mut chain, |chain| chain.retention(&log, policy, now_ms))
            .await?;
        let start = start.min(limit);
        if start > log.log_start {
            let (ms, bytes) = (policy.retention_ms, policy.retention_bytes);
            self.tier.trim(replica, epoch, start, Retention { ms, bytes }).await?;
        }
        Ok(())
    }

    async fn delete_garbage(&mut self, replica: &LocalReplica, is_tiered: bool, config: &TopicConfig) -> Result<(), TierError> {
        let permit = self.sweep_permit.take();
        // The sweep is left to a leader with a store. The upload reports that this node has none.
        if self.tier.bucket.store().is_err() {
            return Ok(());
        }
        let (delay, now) = (milliseconds(config.file_delete_delay_ms), Instant::now());
        let led = replica.leading_epoch().ok().map(|epoch| (epoch, is_tiered));
        // The former leader may have left objects, and so does disabling tiered storage.
        let is_new = led.is_some() && std::mem::replace(&mut self.swept_for, led) != led;
        if self.inbox.needs_sweep.swap(false, Ordering::Relaxed) || is_new {
            self.next_sweep = Some(self.next_sweep.map_or(now + delay, |next| next.min(now + delay)));
        }
        self.delete_obsolete(delay).await?;
        if self.next_sweep.is_some_and(|next| next <= now)
            && let Some(_permit) = permit.or_else(|| Arc::clone(&self.tier.sweeps).try_acquire_owned().ok())
        {
            let is_pending = |id: &ObjectId| self.inbox.obsolete.lock().contains_key(id);
            let may_lack_objects = self.tier.sweep(replica, is_pending).await?;
            if may_lack_objects {
                self.repairs.suspect_loss();
            }
            self.next_sweep = led.filter(|_| is_tiered).map(|_| now + limits::SWEEP_INTERVAL);
        }
        let next_deletion = self.inbox.obsolete.lock().values().min().map(|since| *since + delay);
        next_deletion.into_iter().for_each(|at| self.wake_at(at));
        Ok(())
    }

    async fn delete_obsolete(&self, delay: Duration) -> Result<(), TierError> {
        let due: Vec<ObjectId> = {
            let obsolete = self.inbox.obsolete.lock();
            let due = obsolete.iter().filter(|(_, since)| since.elapsed() >= delay);
            due.map(|(id, _)| *id).take(limits::LIST_PAGE).collect()
        };
        let names: Vec<String> = due.iter().map(|id| object_name(self.partition, *id)).collect();
        let mut deleted = BTreeSet::new();
        let outcome = self.tier.delete(&names, |position| deleted.extend([due[position]])).await;
        self.inbox.obsolete.lock().retain(|id, _| !deleted.contains(id));
        outcome
    }
}

pub(crate) fn topic_config(tier: &TieredStorage, replica: &LocalReplica) -> TopicConfig {
    let (node, image) = (&tier.node, tier.node.quorum.image());
    let broker = BrokerView::of(&image, node.services.me, node.config.values.as_map());
    TopicConfig::resolve(image.topic_config(&replica.topic), broker)
}

pub(crate) async fn tiers(replica: &Arc<LocalReplica>) -> Result<Option<Tiers>, TierError> {
    let replica = Arc::clone(replica);
    blocking(move || Tiers::of(&replica)).await
}

/// `None` if the topic is not tiered.
pub(crate) fn policy(config: &TopicConfig) -> Option<Policy> {
    let tiering = config.tiering?;
    let total = |retention| if config.delete { retention } else { -1 };
    Some(Policy {
        retention_ms: total(config.retention_ms),
        retention_bytes: total(config.retention_bytes),
        local_retention_ms: tiering.local_retention_ms,
        local_retention_bytes: tiering.local_retention_bytes,
        copy_lag_ms: tiering.copy_lag_ms,
        copy_lag_bytes: tiering.copy_lag_bytes,
        copy_disabled: tiering.copy_disabled,
    })
}

fn milliseconds(ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or_default()).min(limits::DELAY_MAX)
}
