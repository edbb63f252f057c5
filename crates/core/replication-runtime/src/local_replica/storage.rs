//! Implements [`ReplicaLog`] on a partition's files, with the work after each write: tail cache, flush timer, checkpoints, disk errors.

use std::sync::Arc;

use bytes::Bytes;
use dohle_metadata::topic_name;
use dohle_protocol::id::{LeaderEpoch, Offset};
use dohle_replication::{AppendFailure, Appended, CheckpointReason, EpochEnd, LogEnd, ReplicaLog, Truncation, WriteError};
use dohle_service::{bulk, clock};
use dohle_storage::{
    AppendContext, AppendError, AppendInfo, AppendOrigin, LogError, PartitionLog, PendingBatch, ReadView, epoch_cache, with_inline_writes,
};
use tokio::time::Instant;

use super::ProduceContext;
use super::set_aside::SetAsideState;
use crate::directories::log_location::LogLocation;
use crate::fetch::tail_cache::TailCache;
use crate::limits;
use crate::maintenance::schedule::Task;
use crate::remote_log::TierSeed;
use crate::services::ReplicaServices;
use crate::topic_settings::{FlushPolicy, ReplicationSettings};

#[derive(Debug)]
pub(super) struct ReplicaStorage {
    pub(super) log: PartitionLog,
    pub(super) location: Arc<LogLocation>,
    pub(super) settings: ReplicationSettings,
    pub(super) flush_scheduled: bool,
    pub(super) tail: TailCache,
    pub(super) last_append: Option<Instant>,
    /// The leader epochs and producer state with which a follower restarts its log at the end of the tiered records.
    pub(super) seed: Option<Box<TierSeed>>,
    pub(super) set_aside: SetAsideState,
    /// Compaction has relied on records that the leader lacks, so a truncation would leave this log without keys that the leader has.
    pub(super) needs_copy: bool,
    services: Arc<ReplicaServices>,
    /// The policy that the log is set up for. It follows `settings` when the replica applies them.
    flush: FlushPolicy,
    /// Whether a follower's write error was logged, and no append has succeeded since.
    has_logged_error: bool,
}

pub(super) struct LeaderBatch<'a> {
    pub(super) batch: PendingBatch<'a>,
    pub(super) context: &'a ProduceContext,
    /// How long an unknown producer that starts above sequence 0 must retry, as its earlier batches may be in flight to the old leader.
    pub(super) sequence_wait_ms: i64,
    /// Whether the partition has other replicas, which could lead if this disk is full.
    pub(super) is_replicated: bool,
}

pub(super) struct FetchedRecords {
    pub(super) records: Bytes,
    pub(super) now: Instant,
}

impl ReplicaStorage {
    pub(super) fn new(
        log: PartitionLog,
        location: Arc<LogLocation>,
        services: &Arc<ReplicaServices>,
        settings: ReplicationSettings,
    ) -> ReplicaStorage {
        let mut storage = ReplicaStorage {
            log,
            location,
            settings,
            flush_scheduled: false,
            tail: TailCache::new(Arc::clone(&services.tail_budget)),
            last_append: None,
            seed: None,
            set_aside: SetAsideState::default(),
            needs_copy: false,
            services: Arc::clone(services),
            flush: settings.flush,
            has_logged_error: false,
        };
        storage.attach_journal();
        storage
    }

    pub(super) fn attach_journal(&mut self) {
        self.log.attach_journal(self.location.directory.files().journal());
        self.log.set_journaled(self.flush == FlushPolicy::Commit);
    }

    /// Lets large appends stay in memory until their sync, if the settings allow it. Call it when settings or replicas change.
    pub(super) fn start_deferring_writes(&mut self, replica_count: usize) {
        if self.settings.defers_writes(replica_count) {
            self.log.defer_writes(Arc::clone(&self.services.write_buffers));
        }
    }

    /// Starts the timer of an interval flush policy, unless it runs.
    pub(super) fn schedule_flush(&mut self, now: Instant) {
        if let (FlushPolicy::Interval { after, .. }, false) = (self.flush, self.flush_scheduled) {
            self.flush_scheduled = true;
            self.services.schedule.add(now + after, Task::Flush(self.location.replica.clone()));
        }
    }

    /// Starts the timer that empties the tail cache of an idle partition, unless it runs.
    pub(super) fn schedule_tail_eviction(&mut self, now: Instant) {
        if self.last_append.is_none() {
            let task = Task::DropTail(self.location.replica.clone());
            self.services.schedule.add(now + limits::TAIL_CACHE_IDLE_MAX, task);
        }
        self.last_append = Some(now);
    }

    /// Whether as many records are unsynced as the flush policy allows, or the log needs its first sync.
    pub(super) fn has_records_to_flush(&self) -> bool {
        let unsynced = self.log.log_end_offset() - self.log.durable_end();
        matches!(self.flush, FlushPolicy::Interval { records_max, .. } if unsynced >= records_max) || self.nears_first_roll()
    }

    /// Whether a log that was never synced has filled half of its first segment. A sync stores the log's manifest in the background.
    /// Otherwise the roll would store it, and wait for the disk under the partition's lock.
    fn nears_first_roll(&self) -> bool {
        let bytes_min = u64::from(self.log.config().segment_bytes / 2).max(limits::FIRST_SYNC_BYTES_MIN);
        self.log.durable_end() == Offset::ZERO && self.log.size_in_bytes() >= bytes_min
    }

    pub(super) fn on_segment_rolled(&self) {
        // Checkpoint the recovery point soon: below it, recovery reports damage as corruption instead of truncating it as a torn write.
        self.location.directory.plan_checkpoint_soon(&self.services);
        if self.log.config().compact {
            self.services.cleaner.add(self.location.replica.clone());
        }
        if self.log.config().tiered {
            self.services.tier.changed.add(self.location.replica.clone());
        }
    }

    /// Replaces the log by an empty one that continues the tiered records.
    pub(super) fn restart_after_tier(&mut self, seed: &TierSeed) -> Result<(), LogError> {
        self.tail.clear();
        self.location.directory.mark_checkpoints_stale();
        self.log.continue_tiered(seed.end, &seed.epochs, &seed.producers, clock::now_ms())
    }

    #[cold]
    pub(super) fn on_leader_error(&self, error: AppendError, is_replicated: bool) -> AppendFailure<AppendError> {
        if let AppendError::Storage(reason) = &error {
            if !self.location.directory.report(reason) {
                let identity = self.log.identity();
                tracing::error!(topic = %identity.topic, partition = identity.partition.0, "{reason}");
            } else if is_replicated {
                self.location.directory.note_refused_replicated();
            }
        }
        AppendFailure {
            is_disk_failure: error.is_disk_failure(),
            error,
        }
    }

    /// Appends fetched batches. After DeleteRecords the leader's log may start inside a batch: an empty log takes that whole batch, as in
    /// Kafka, and keeps its start offset.
    pub(super) fn append_fetched(&mut self, records: Bytes, leader_epoch: LeaderEpoch) -> Result<AppendInfo, AppendError> {
        let start = self.log.log_start_offset();
        let now_ms = clock::now_ms();
        if start < self.log.log_end_offset() {
            return self.log.append_as_follower(records, leader_epoch, now_ms);
        }
        match self.log.append_as_follower(records.clone(), leader_epoch, now_ms) {
            Err(AppendError::Offsets { first, last, log_end })
                if log_end == start && (Offset::ZERO..start).contains(&first) && start <= last =>
            {
                self.log.truncate_fully_and_start_at(first).map_err(AppendError::Storage)?;
                let info = self.log.append_as_follower(records, leader_epoch, now_ms)?;
                self.log.delete_records_before(start);
                Ok(info)
            }
            appended => appended,
        }
    }

    fn on_follower_error(&mut self, error: &AppendError) -> WriteError {
        if !std::mem::replace(&mut self.has_logged_error, true) {
            let (topic, partition) = (&self.log.identity().topic, self.log.identity().partition.0);
            tracing::error!("{topic}-{partition}: replication from the leader failed, and is retried: {error}");
        }
        if let AppendError::Storage(reason) = error
            && self.location.directory.report(reason)
        {
            self.location.directory.note_refused_replicated();
            WriteError::Retriable
        } else if error.is_disk_failure() {
            WriteError::DiskFailure
        } else {
            WriteError::Retriable
        }
    }

    pub(super) fn on_set_aside_error(&mut self, error: LogError) {
        if error.transient_error().is_none() {
            self.on_follower_error(&AppendError::Storage(error));
        } else if !std::mem::replace(&mut self.has_logged_error, true) {
            // Do not report the error to the directory, which may still have space for its other partitions.
            let (topic, partition) = (&self.log.identity().topic, self.log.identity().partition.0);
            tracing::error!("{topic}-{partition}: this replica stays out of sync until it can set records aside: {error}");
        }
    }

    /// Whether the leader may lack committed records from the very start of this log. The leader may then also lack the records that were
    /// deleted here, and would never end a transaction that began in them.
    fn may_diverge_before_start(&self, offset: Offset, high_watermark: Offset) -> bool {
        offset <= self.log.earliest_offset() && self.set_aside.may_lose_committed(&self.log, offset, high_watermark)
    }

    /// Refuses a truncation that needs a new copy of the log instead. It does so once: the replica fetches again only if no copy is possible.
    fn check_compaction(&mut self, offset: Offset, high_watermark: Offset) -> Result<(), WriteError> {
        // Compaction relies only on committed records. A mirror removes those without an unclean election.
        let may_be_committed = self.is_mirrored() || self.set_aside.may_lose_committed(&self.log, offset, high_watermark);
        if self.needs_copy || !may_be_committed || offset >= self.log.log_end_offset() {
            return Ok(());
        }
        let has_relied = bulk::run(bulk::ITEMS_MIN, || self.log.has_compaction_relied_on(offset));
        self.needs_copy = has_relied.map_err(|error| self.on_follower_error(&AppendError::Storage(error)))?;
        if self.needs_copy { Err(WriteError::Retriable) } else { Ok(()) }
    }

    fn log_truncation(&self, truncation: Truncation) {
        let (topic, partition) = (&self.log.identity().topic, self.log.identity().partition.0);
        let end = self.log.log_end_offset();
        match truncation {
            Truncation::Diverged { offset, high_watermark } if offset < high_watermark => tracing::warn!(
                "{topic}-{partition}: truncating the log from offset {end} to {offset}, below the high watermark {high_watermark}: \
                 the leader does not have these committed records"
            ),
            Truncation::Diverged { offset, .. } => {
                tracing::info!("{topic}-{partition}: truncating the log from offset {end} to {offset}: it diverges from the leader's");
            }
            Truncation::BelowLogStart(offset) if self.seed.as_ref().is_some_and(|seed| seed.end == offset) => {
                tracing::info!("{topic}-{partition}: restarting the log at offset {offset}, behind the tiered records; it ended at {end}");
            }
            Truncation::BelowLogStart(offset) => tracing::warn!(
                "{topic}-{partition}: the partition's log start offset {offset} is beyond this log's end offset {end}: \
                 truncating the whole log, and restarting it there"
            ),
            Truncation::Corrupt => {
                tracing::warn!("{topic}-{partition}: this copy, up to {end}, is replaced by the leader's");
            }
        }
    }
}

impl ReplicaLog for ReplicaStorage {
    type Batch<'a> = LeaderBatch<'a>;
    type AppendInfo = AppendInfo;
    type AppendError = AppendError;
    type Records = FetchedRecords;
    type View = ReadView;

    fn log_start(&self) -> Offset {
        self.log.earliest_offset()
    }

    fn log_end(&self) -> LogEnd {
        LogEnd {
            written: self.log.log_end_offset(),
            synced: self.log.durable_end(),
        }
    }

    fn last_stable_offset(&mut self, high_watermark: Offset) -> Offset {
        self.log.last_stable_offset(high_watermark)
    }

    fn last_record_epoch(&self) -> LeaderEpoch {
        self.log.last_record_epoch()
    }

    fn epoch_end(&self, epoch: LeaderEpoch) -> Option<EpochEnd> {
        known(self.log.end_offset_for_epoch(epoch))
    }

    fn leading_gap_after(&self, epoch: LeaderEpoch) -> Option<Offset> {
        self.log.leading_gap_after(epoch)
    }

    fn epoch_end_as_leader(&self, leader_epoch: LeaderEpoch, epoch: LeaderEpoch) -> Option<EpochEnd> {
        let log_end = self.log.log_end_offset();
        known(self.log.epochs().end_offset_for_leader(leader_epoch, epoch, log_end))
    }

    fn read_view(&self) -> ReadView {
        self.log.read_view_at(clock::now_ms())
    }

    fn accepts_writes(&self) -> bool {
        self.location.directory.accepts_writes()
    }

    fn is_mirrored(&self) -> bool {
        self.log.config().mirrored
    }

    /// Whether the log start offset is committed in the metadata log. Tiered partitions keep it with their range of tiered offsets instead,
    /// and internal topics are pruned based on records that a crash may lose.
    fn is_start_in_metadata(&self) -> bool {
        !self.log.config().tiered && !topic_name::is_internal(&self.log.identity().topic)
    }

    fn has_unsynced_truncation(&self) -> bool {
        self.log.has_unsynced_truncation()
    }

    fn has_durable_mark(&self) -> bool {
        self.log.has_durable_mark()
    }

    fn may_have_durable_mark(&self) -> bool {
        self.log.may_have_durable_mark()
    }

    fn set_durable_mark(&mut self, is_set: bool) {
        // A failure is safe, and the next sync tries again.
        if let Err(error) = self.log.set_durable_mark(is_set) {
            let (topic, partition) = (&self.log.identity().topic, self.log.identity().partition.0);
            tracing::debug!("{topic}-{partition}: cannot update the durable mark: {error}");
        }
    }

    #[inline]
    fn append_as_leader(
        &mut self,
        new: LeaderBatch<'_>,
        leader_epoch: LeaderEpoch,
    ) -> Result<Appended<AppendInfo>, AppendFailure<AppendError>> {
        let context = new.context;
        let append = AppendContext {
            leader_epoch,
            now_ms: context.now_ms,
            origin: context.origin,
            zstd_allowed: context.zstd_allowed,
            earlier_rejection: context.earlier_rejection,
            sequence_wait_ms: new.sequence_wait_ms,
        };
        // Only a client's append writes on this thread: a coordinator holds its shard's lock, which a hung disk must not block.
        let is_from_client = context.origin == AppendOrigin::Client;
        let info = match with_inline_writes(is_from_client, || self.log.append_as_leader(new.batch, append)) {
            Ok(info) => info,
            Err(error) => return Err(self.on_leader_error(error, new.is_replicated)),
        };
        self.location.directory.disk().io_budget().record_append(info.bytes.len());
        self.set_aside.on_log_confirmed();
        let readable_bytes = if context.ends_transaction {
            limits::READABLE_BYTES_AFTER_MARKER
        } else {
            info.bytes.len() as u64
        };
        Ok(Appended {
            end: info.last_offset + 1,
            readable_bytes: (!info.duplicate).then_some(readable_bytes),
            info,
        })
    }

    fn append_as_follower(&mut self, fetched: FetchedRecords, leader_epoch: LeaderEpoch) -> Result<bool, WriteError> {
        self.location.directory.disk().io_budget().record_append(fetched.records.len());
        let appended = with_inline_writes(true, || self.append_fetched(fetched.records, leader_epoch));
        let info = appended.map_err(|error| self.on_follower_error(&error))?;
        self.has_logged_error = false;
        self.schedule_flush(fetched.now);
        if info.rolled {
            self.on_segment_rolled();
        }
        Ok(self.has_records_to_flush() || info.rolled)
    }

    fn truncate(&mut self, truncation: Truncation) -> Result<(), WriteError> {
        if let Truncation::Diverged { offset, high_watermark } = truncation {
            self.check_compaction(offset, high_watermark)?;
            if !self.set_aside.allows_truncation(&self.log, offset, high_watermark) {
                return Err(WriteError::Retriable);
            }
        }
        self.tail.clear();
        self.log_truncation(truncation);
        let end_before = self.log.log_end_offset();
        // A truncation may wait for the disk, which must not hold up the worker's other tasks.
        let truncated = bulk::run(bulk::ITEMS_MIN, || match truncation {
            Truncation::Diverged { offset, high_watermark } if self.may_diverge_before_start(offset, high_watermark) => {
                self.log.truncate_fully_and_start_at(offset)
            }
            Truncation::Diverged { offset, .. } => self.log.truncate_to(offset).map(drop),
            Truncation::BelowLogStart(offset) => match self.seed.take().filter(|seed| seed.end == offset) {
                Some(seed) => self.restart_after_tier(&seed),
                None => self.log.truncate_fully_and_start_at(offset),
            },
            Truncation::Corrupt => self.log.truncate_fully_and_start_at(Offset::ZERO),
        });
        if let Err(error) = &truncated
            && matches!(truncation, Truncation::Diverged { .. })
            && self.log.log_end_offset() != end_before
        {
            let (topic, partition) = (&self.log.identity().topic, self.log.identity().partition.0);
            tracing::error!("{topic}-{partition}: truncation failed half way: {error}; this replica is stopped until the broker restarts");
            self.has_logged_error = true;
        }
        truncated.map_err(|error| self.on_follower_error(&AppendError::Storage(error)))?;
        self.set_aside.on_truncated();
        self.needs_copy &= matches!(truncation, Truncation::Diverged { .. });
        self.location.directory.mark_checkpoints_stale();
        Ok(())
    }

    fn delete_records_before(&mut self, offset: Offset) -> Offset {
        self.log.delete_records_before(offset)
    }

    fn update_flush_policy(&mut self) -> bool {
        let flush = self.settings.flush;
        let has_changed = self.flush != flush;
        if has_changed {
            self.flush = flush;
            self.log.set_journaled(flush == FlushPolicy::Commit);
            self.flush_scheduled = false;
        }
        has_changed
    }

    fn schedule_checkpoint(&self, reason: CheckpointReason) {
        match reason {
            CheckpointReason::Progress => self.location.directory.plan_checkpoint(&self.services),
            CheckpointReason::Deletion => self.location.directory.plan_checkpoint_of_deletion(&self.services),
        }
    }
}

fn known(end: epoch_cache::EpochEnd) -> Option<EpochEnd> {
    (!end.epoch.is_none()).then_some(EpochEnd {
        epoch: end.epoch,
        end_offset: end.end_offset,
    })
}
