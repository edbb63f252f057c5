//! A replica of a tiered partition: applies the *tier pointer*, the metadata record of which offsets are in tiered storage.
//!
//! Tiered records were committed, so they take precedence. A follower restarts its log at the tiered end when its leader no longer has the
//! next offset locally. An elected replica whose log ends below the tiered end, differs there, or lacks the marker of a tiered transaction,
//! leads only after it has caught up with the store, and in a leader epoch that it cannot have used before.

use std::sync::Arc;

use dohle_metadata::record::TierPointerRecord;
use dohle_protocol::control_record::EndTxnMarker;
use dohle_protocol::id::{LeaderEpoch, Offset};
use dohle_protocol::messages::broker_heartbeat::ReplicaReport;
use dohle_protocol::{ErrorCode, batch};
use dohle_replication::{Assignment, CheckpointReason, FetchResult, ReplicaLog};
use dohle_service::clock;
use dohle_storage::producer_state::OpenTxn;
use dohle_storage::{AppendError, LogError, PartitionLog, ReadRequest, SegmentSummary};
use tokio::sync::Notify;

use super::{LocalReplica, State, complete};
use crate::limits;
use crate::remote_log::{RemoteRead, RemoteSearch, TierSeed};
use crate::table::ReplicaTable;

/// The role of a replica that waits for leader epochs and producer state from tiered storage, to restart its log at the tiered end.
#[derive(Debug)]
pub(super) enum Restart {
    Follower,
    Leader(Box<HeldBack>),
}

/// The postponed leadership of an elected replica that lacks tiered records.
#[derive(Debug)]
pub(super) struct HeldBack {
    pub(super) assignment: Assignment,
    /// The leader epoch in which the replica was first elected, and in which it must not lead. A clean restart keeps the epoch, so the lost
    /// records may have been written in it, and consumers detect reused offsets only in a later epoch.
    spent_epoch: LeaderEpoch,
}

impl HeldBack {
    fn has_fresh_epoch(&self) -> bool {
        self.assignment.leader_epoch > self.spent_epoch
    }
}

/// Whether the log has to be restarted at the tiered end.
fn diverges(log: &PartitionLog, pointer: &TierPointerRecord, assignment: &Assignment) -> bool {
    let local_epoch = log.epoch_at_tiered_end(Offset(pointer.end_offset), LeaderEpoch(pointer.last_epoch));
    // Compare epochs only after an unclean election, which leaves the leader alone in the ISR.
    pointer.diverges(log.log_end_offset(), local_epoch.filter(|_| assignment.isr.len() == 1))
}

/// Whether the log would append a retried batch again, because it no longer knows the producers of the tiered records.
fn lacks_producers(log: &PartitionLog, pointer: &TierPointerRecord) -> bool {
    log.lacks_producers_of(Offset(pointer.start_offset)..Offset(pointer.end_offset))
}

/// The open transactions that began in tiered records. Uploads end at the last stable offset, so this log has lost their markers.
fn without_marker(log: &PartitionLog, pointer: &TierPointerRecord) -> Vec<OpenTxn> {
    if log.config().mirrored {
        // A mirror copies the marker from its source again.
        return Vec::new();
    }
    let is_tiered = |txn: &OpenTxn| txn.first_offset.0 < pointer.end_offset && pointer.start_offset < pointer.end_offset;
    log.producers().open_transactions().take_while(is_tiered).collect()
}

#[derive(Debug)]
pub struct LocalTier {
    /// The leader epoch if this replica leads; `None` on a follower.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The log start offset, including the tiered records.
    pub log_start: Offset,
    pub last_stable_offset: Offset,
    pub segments: Vec<SegmentSummary>,
}

impl LocalReplica {
    pub fn tier_pointer(&self) -> Option<Arc<TierPointerRecord>> {
        self.services.tier.applied.load().pointer(self.topic_id, self.partition).cloned()
    }

    /// Whether the partition has left this broker, or its log has failed for good.
    pub fn is_closed(&self) -> bool {
        self.lock().map_or(true, |state| state.replica.has_stopped_writes())
    }

    pub fn is_tiered(&self) -> bool {
        self.config.load().tiered
    }

    /// Updates the log's range of tiered offsets. Call it when the metadata have changed that range.
    pub fn apply_tier_pointer(&self) {
        let Ok(mut state) = self.lock() else { return };
        self.apply_pointer_to(&mut state);
    }

    pub(super) fn apply_pointer_to(&self, state: &mut State) {
        let pointer = self.tier_pointer();
        let storage = &mut state.storage;
        if pointer.is_none() && !storage.log.config().tiered {
            return;
        }
        let before = storage.log.log_start_offset();
        let (start, rewritten_end, end) = pointer.map_or((0, 0, 0), |it| (it.start_offset, it.rewritten_end, it.end_offset));
        storage.log.set_tiered(Offset(start)..Offset(end));
        storage.log.supersede_local_before(Offset(rewritten_end));
        if storage.log.log_start_offset() != before {
            storage.schedule_checkpoint(CheckpointReason::Deletion);
        }
        self.services.tier.changed.add(self.this.clone());
    }

    /// Whether this replica has been elected, but must restore its state from tiered storage before it leads.
    pub(super) fn holds_back(&self, state: &mut State, assignment: &Assignment) -> bool {
        let spent_epoch = match state.restart.take() {
            Some(Restart::Leader(held)) => Some(held.spent_epoch),
            _ => None,
        };
        self.apply_pointer_to(state);
        if assignment.leader != self.services.me || state.replica.is_leader() {
            return false;
        }
        let (Some(pointer), log) = (self.tier_pointer(), &state.storage.log) else {
            return false;
        };
        if !diverges(log, &pointer, assignment) && !lacks_producers(log, &pointer) && without_marker(log, &pointer).is_empty() {
            return false;
        }
        state.replica.forget_fetch();
        state.restart = Some(Restart::Leader(Box::new(HeldBack {
            assignment: assignment.clone(),
            spent_epoch: spent_epoch.unwrap_or(assignment.leader_epoch),
        })));
        true
    }

    /// The epoch of a leadership that is postponed until the leader epochs and producer state are loaded from tiered storage.
    pub fn held_back_epoch(&self) -> Option<LeaderEpoch> {
        match &self.lock().ok()?.restart {
            Some(Restart::Leader(held)) => Some(held.assignment.leader_epoch),
            _ => None,
        }
    }

    /// A report that makes the controller raise the leader epoch, if this replica must not lead in the current one.
    pub(crate) fn request_for_later_epoch(&self) -> Option<ReplicaReport> {
        let spent_epoch = {
            let state = self.lock().ok()?;
            match &state.restart {
                Some(Restart::Leader(held)) if !held.has_fresh_epoch() => Some(held.spent_epoch),
                _ => state.spent_epoch,
            }
        };
        match spent_epoch {
            Some(spent_epoch) => Some(ReplicaReport {
                last_epoch: spent_epoch.0.saturating_add(1),
                ..self.report().ok()?
            }),
            None => self.is_log_ahead_of_epoch().then(|| self.report().ok())?,
        }
    }

    /// Handles OFFSET_MOVED_TO_TIERED_STORAGE. Fetches fail until the leader epochs and producer state are downloaded from the store.
    pub(crate) fn on_moved_to_tier(&self) -> FetchResult {
        let Ok(mut guard) = self.lock() else { return FetchResult::Failed };
        let state = &mut *guard;
        let log_end = state.storage.log.log_end_offset();
        if let Some(seed) = state.storage.seed.as_ref().filter(|seed| seed.end > log_end) {
            return FetchResult::OutOfRange {
                log_start: seed.end,
                log_end: seed.end,
            };
        }
        // Download only if the metadata show tiered offsets beyond the log end. Otherwise this broker's metadata lag the leader's.
        if state.restart.is_none() && self.tier_pointer().is_some_and(|pointer| pointer.end_offset > log_end.0) {
            state.restart = Some(Restart::Follower);
            self.services.tier.changed.add(self.this.clone());
        }
        FetchResult::Failed
    }

    pub fn needs_tier_seed(&self) -> bool {
        self.lock().is_ok_and(|state| state.restart.is_some())
    }

    /// Supplies the leader epochs and producer state from tiered storage. A follower restarts its log with them at its next fetch. An
    /// elected replica does so once the controller has raised the leader epoch, and then leads. Blocks.
    pub fn continue_tiered(self: &Arc<LocalReplica>, seed: TierSeed, table: &ReplicaTable) -> Result<(), AppendError> {
        let Ok(mut guard) = self.lock() else { return Ok(()) };
        let state = &mut *guard;
        let pointer = self.tier_pointer().filter(|pointer| pointer.end_offset == seed.end.0);
        let Some(pointer) = pointer.filter(|_| !state.is_offline()) else {
            return Ok(());
        };
        let assignment = match &state.restart {
            Some(Restart::Leader(held)) if held.has_fresh_epoch() => held.assignment.clone(),
            // The controller has not raised the leader epoch yet. When it does, the caller is woken again.
            Some(Restart::Leader(_)) => return Ok(()),
            _ => {
                state.storage.seed = state.restart.take().map(|_| Box::new(seed));
                return Ok(());
            }
        };
        // Resign first: the state of the old role refers to the old log.
        let effects = state.replica.resign();
        let caught_up = self.catch_up_with_tier(state, &seed, &pointer, &assignment);
        drop(guard);
        effects.into_iter().for_each(complete);
        caught_up?;
        table.correct_checkpoints();
        self.assign_or_resume(None);
        Ok(())
    }

    fn catch_up_with_tier(
        &self,
        state: &mut State,
        seed: &TierSeed,
        pointer: &TierPointerRecord,
        assignment: &Assignment,
    ) -> Result<(), AppendError> {
        let topic = &self.topic;
        let partition = self.partition.0;
        let storage = &mut state.storage;
        if diverges(&storage.log, pointer, assignment) {
            tracing::warn!(
                "{topic}-{partition}: this replica was elected, but its log (up to offset {}) lacks the tiered records. It continues at their \
                 end, offset {}; later records are lost, if there were any",
                storage.log.log_end_offset(),
                seed.end
            );
            storage.restart_after_tier(seed)?;
        } else if lacks_producers(&storage.log, pointer) {
            tracing::warn!("{topic}-{partition}: the producer snapshots are lost, and are restored from tiered storage");
            storage.log.restore_producers(seed.end, &seed.producers, clock::now_ms())?;
        }
        // Consumers may have read the tiered records, so each transaction must end with the outcome that the store has recorded.
        for txn in without_marker(&storage.log, pointer) {
            let epoch = assignment.leader_epoch;
            let now_ms = clock::now_ms();
            let marker = EndTxnMarker {
                committed: !seed.aborted.contains(&txn.producer_id),
                coordinator_epoch: txn.coordinator_epoch.max(0),
            };
            let mut bytes = Vec::from(marker.to_batch(now_ms, txn.producer_id, txn.epoch, epoch));
            batch::patch_base_offset(&mut bytes, storage.log.log_end_offset());
            storage.log.append_as_follower(bytes.into(), epoch, now_ms)?;
            tracing::warn!(
                "{topic}-{partition}: the transaction that begins at offset {} has lost its marker, and perhaps its last records. It is {} again, \
                 as it was when it was uploaded",
                txn.first_offset,
                if marker.committed { "committed" } else { "aborted" }
            );
        }
        storage.log.sync()?;
        Ok(())
    }

    /// A snapshot of the local log for the uploader; `None` if the log is offline. Blocks.
    pub fn local_tier(&self) -> Result<Option<LocalTier>, LogError> {
        let Ok(mut guard) = self.lock() else { return Ok(None) };
        let state = &mut *guard;
        if state.is_offline() {
            return Ok(None);
        }
        let high_watermark = state.role().high_watermark();
        Ok(Some(LocalTier {
            leader_epoch: state.replica.is_leader().then(|| state.role().leader_epoch()),
            log_start: state.storage.log.earliest_offset(),
            last_stable_offset: state.storage.log.last_stable_offset(high_watermark),
            segments: state.storage.log.segment_summaries(clock::now_ms())?,
        }))
    }

    /// Closes the active segment if it still begins at `base_offset`, so that it can be uploaded or compacted. Blocks.
    pub fn roll_segment(self: &Arc<LocalReplica>, base_offset: Offset) -> Result<(), LogError> {
        let mut state = self.lock_for("rolling")?;
        let is_active = state
            .storage
            .log
            .segment_summaries(clock::now_ms())?
            .last()
            .is_some_and(|it| it.base_offset == base_offset);
        if is_active && state.check_writable().is_ok() {
            state.storage.log.roll(clock::now_ms())?;
            state.storage.on_segment_rolled();
            drop(state);
            self.carry_out(vec![super::Effect::Sync]);
        }
        Ok(())
    }

    /// Deletes the local segments below `offset`, as far as the metadata show their records to be in tiered storage. Blocks.
    pub fn delete_local_before(&self, offset: Offset) -> Result<(), LogError> {
        self.commit_manifest(|state| {
            let offset = offset.min(state.role().high_watermark());
            state.storage.log.prepare_local_deletion(offset)
        });
        let mut state = self.lock_for("deleting segments of")?;
        let offset = offset.min(state.role().high_watermark());
        if !state.is_offline() && state.storage.log.delete_local_before(offset, clock::now_ms())? > 0 {
            self.plan_checkpoint();
        }
        let removable = state.storage.log.take_removable_files(clock::now_ms());
        drop(state);
        removable.remove();
        Ok(())
    }

    /// Finds the first tiered record with at least `timestamp`; for `None`, the first with the largest timestamp.
    pub fn search_tiered(&self, timestamp: Option<i64>) -> Result<RemoteSearch, ErrorCode> {
        Ok(self.services.tier.remote()?.search(self, timestamp))
    }

    /// Reads tiered records, and waits for their download. Returns `None` on a timeout; the download continues for the next call.
    pub async fn read_tiered(&self, request: ReadRequest) -> Result<Option<RemoteRead>, ErrorCode> {
        let remote = self.services.tier.remote()?;
        let ready = Arc::new(Notify::new());
        let reading = async {
            loop {
                match remote.read(self, request, &ready) {
                    Ok(None) => ready.notified().await,
                    read => return read,
                }
            }
        };
        tokio::time::timeout(limits::TIERED_READ_WAIT_MAX, reading)
            .await
            .unwrap_or(Ok(None))
    }
}
