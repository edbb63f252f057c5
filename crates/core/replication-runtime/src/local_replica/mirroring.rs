//! The leader of a mirrored partition: appends another cluster's batches unchanged, and seals the log when the mirror stops.
//!
//! Every call names the leader epoch in which it was decided. A pause or a stop begins a new epoch, which fences late fetch responses.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use dohle_metadata::controller::log_starts::Retention;
use dohle_protocol::ErrorCode;
use dohle_protocol::control_record::{EndTxnMarker, RESET_PRODUCER_ID};
use dohle_protocol::id::{LeaderEpoch, Offset, ProducerEpoch};
use dohle_protocol::messages::alter_mirror::MirrorPartition;
use dohle_replication::{Acks, CheckpointReason, ReplicaLog};
use dohle_service::clock;
use dohle_storage::{AppendError, ReadError};
use tokio::time::Instant;

use super::storage::ReplicaStorage;
use super::{Effect, LocalReplica, ProduceContext, ProduceError, State};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MirrorLog {
    pub start: Offset,
    pub high_watermark: Offset,
    pub end: Offset,
    /// The leader epoch of the last record; [`LeaderEpoch::NONE`] if the log has never held one.
    pub last_epoch: LeaderEpoch,
}

/// Why a mirrored log ends with records that are not the source's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rewind {
    Drill,
    Failback,
}

/// A truncation that [`LocalReplica::plan_rewind`] has allowed.
#[derive(Debug, Clone, Copy)]
pub struct RewindPlan {
    offset: Offset,
    /// The first offset of the oldest transaction that is open at `offset`, or `offset`.
    stable_end: Offset,
}

impl LocalReplica {
    pub fn is_mirrored(&self) -> bool {
        self.config.load().mirrored
    }

    pub fn is_protected(&self) -> bool {
        self.config.load().protected
    }

    /// The offset up to which retention may delete records.
    pub fn retention_limit(&self) -> Offset {
        match (self.is_mirrored(), self.is_protected()) {
            (false, _) => Offset(i64::MAX),
            (true, true) => self.lock().map_or(Offset::ZERO, |state| state.source_log_start),
            (true, false) => Offset::ZERO,
        }
    }

    pub fn mirror_log(&self, leader_epoch: LeaderEpoch) -> Result<MirrorLog, ErrorCode> {
        let state = self.lock()?;
        let log = &state.storage.log;
        Ok(MirrorLog {
            start: log.earliest_offset(),
            high_watermark: state.role().leader(leader_epoch)?.high_watermark(),
            end: log.log_end_offset(),
            last_epoch: log.last_record_epoch(),
        })
    }

    /// Appends whole batches of the source, if the log still ends at `log_end`.
    pub fn append_mirrored(
        self: &Arc<LocalReplica>,
        leader_epoch: LeaderEpoch,
        log_end: Offset,
        records: Bytes,
    ) -> Result<(), ProduceError> {
        self.grow_mirror(leader_epoch, log_end, records.len() as u64, |storage| {
            let info = storage.append_fetched(records, leader_epoch)?;
            storage.schedule_flush(Instant::now());
            if info.rolled {
                storage.on_segment_rolled();
            }
            Ok(info.rolled || storage.has_records_to_flush())
        })
    }

    /// Empties a log that ends at `log_end`, and restarts it at the later offset `start`. The caller corrects the checkpoints. Blocks.
    /// A protected log is emptied only if it `is_first_copy`, which has never been complete.
    pub fn restart_mirror(
        self: &Arc<LocalReplica>,
        leader_epoch: LeaderEpoch,
        log_end: Offset,
        start: Offset,
        is_first_copy: bool,
    ) -> Result<(), ProduceError> {
        assert!(start > log_end, "a mirror only skips forward: from {log_end} to {start}");
        if !is_first_copy {
            self.lock()?.check_unprotected(Some(start))?;
        }
        self.grow_mirror(leader_epoch, log_end, 0, |storage| {
            storage.tail.clear();
            storage.location.directory.mark_checkpoints_stale();
            storage.log.truncate_fully_and_start_at(start)?;
            Ok(true)
        })
    }

    /// Runs `write` on the mirror's leader, and updates the replication state. `write` returns whether the log needs a sync, and may move
    /// the log end even if it fails.
    fn grow_mirror(
        self: &Arc<LocalReplica>,
        leader_epoch: LeaderEpoch,
        log_end: Offset,
        bytes: u64,
        write: impl FnOnce(&mut ReplicaStorage) -> Result<bool, AppendError>,
    ) -> Result<(), ProduceError> {
        let mut state = self.lock()?;
        state.check_mirror_leader(leader_epoch)?;
        let State { replica, storage, .. } = &mut *state;
        if storage.log.log_end_offset() != log_end {
            return Err(ErrorCode::OffsetOutOfRange.into());
        }
        let written = write(storage).map_err(|error| storage.on_leader_error(error, replica.replica_count() > 1));
        let mut effects = if storage.log.log_end_offset() < log_end {
            // The empty log was moved back for a batch that begins below its start, and the write failed. A leader's end must not fall.
            replica.resign()
        } else {
            let restarted_at = Some(storage.log.log_start_offset()).filter(|start| *start > log_end);
            replica.on_mirrored(storage, restarted_at, bytes)
        };
        match &written {
            Ok(true) => effects.push(Effect::Sync),
            Err(failure) if failure.is_disk_failure => effects.extend(replica.on_disk_failure()),
            Ok(false) | Err(_) => {}
        }
        storage.schedule_checkpoint(CheckpointReason::Progress);
        drop(state);
        self.carry_out(effects);
        written.map(drop).map_err(|failure| ProduceError::Log(failure.error))
    }

    /// Raises the log start offset to the source's, which must not be above the high watermark. A protected copy leaves that to its retention.
    pub fn trim_mirror(&self, leader_epoch: LeaderEpoch, start: Offset) -> Result<(), ErrorCode> {
        let state = &mut *self.lock()?;
        state.check_mirror_leader(leader_epoch)?;
        if state.check_unprotected(Some(start)).is_err() {
            state.source_log_start = start;
            return Ok(());
        }
        state.replica.trim(&mut state.storage, Some(start))?;
        state.storage.schedule_checkpoint(CheckpointReason::Deletion);
        self.publish_log_start(state, start, Retention::NONE);
        Ok(())
    }

    /// Aborts the open transactions, and clears the state of the copied producers. With `needs_record` it writes a marker even if there are
    /// no producers: once that is committed, no in-sync replica has further records of the source.
    pub fn seal_mirror(self: &Arc<LocalReplica>, leader_epoch: LeaderEpoch, needs_record: bool) -> Result<(), ProduceError> {
        let mut state = self.lock()?;
        state.check_mirror_leader(leader_epoch)?;
        let producers = state.storage.log.producers();
        let open = producers
            .open_transactions()
            .map(|txn| (txn.producer_id, txn.epoch, txn.coordinator_epoch.max(0)));
        let reset = (needs_record || !producers.is_empty()).then_some((RESET_PRODUCER_ID, ProducerEpoch(i16::MAX), i32::MAX));
        let markers = Vec::from_iter(open.chain(reset));
        let context = ProduceContext {
            ends_transaction: true,
            ..ProduceContext::of_coordinator(leader_epoch, clock::now_ms())
        };
        let mut effects = Vec::new();
        let written = markers.into_iter().try_for_each(|(id, epoch, coordinator_epoch)| {
            let marker = EndTxnMarker {
                committed: false,
                coordinator_epoch,
            };
            let batch = marker.to_batch(context.now_ms, id, epoch, leader_epoch);
            self.write(&mut state, batch.into(), &context, 0, &mut effects).map(drop)
        });
        drop(state);
        self.carry_out(effects);
        written
    }

    /// Whether the leader's log has to be truncated before the mirror can go on. Any replica may become the leader with such records.
    pub fn pending_rewind(&self, leader_epoch: LeaderEpoch, stored: &MirrorPartition) -> Option<Rewind> {
        if stored.drill_offset < 0 && stored.rewind_offset < 0 {
            return None;
        }
        let log = self.mirror_log(leader_epoch).ok()?;
        // The source may reach the epochs of a drill one day, but not at the same offset.
        let begins_at_drill = || {
            let before = self.end_offset_for_epoch(leader_epoch, LeaderEpoch(stored.drill_epoch - 1));
            before.is_ok_and(|it| it.end_offset.0 <= stored.drill_offset)
        };
        let ends_with = |offset: i64, epochs: Range<i32>| (0..log.end.0).contains(&offset) && epochs.contains(&log.last_epoch.0);
        if ends_with(stored.drill_offset, stored.drill_epoch..stored.undo_epoch) && begins_at_drill() {
            Some(Rewind::Drill)
        } else {
            ends_with(stored.rewind_offset, 0..stored.rewind_epoch).then_some(Rewind::Failback)
        }
    }

    /// The end of the records that were compacted or uploaded. Neither can be undone, and both have used the outcomes of transactions.
    fn irrevocable_end(&self, state: &State) -> Offset {
        let tiered_end = self.tier_pointer().map_or(Offset::ZERO, |pointer| Offset(pointer.end_offset));
        // An earlier leader has compacted up to the tombstone offset.
        state.storage.log.compacted_end().max(tiered_end).max(self.tombstone_offset())
    }

    /// Checks that a truncation to `offset` gives the log that once ended there, in which transactions may have been open. Blocks.
    pub fn plan_rewind(&self, offset: Offset) -> Result<Option<RewindPlan>, ProduceError> {
        let state = self.lock()?;
        let (log, irrevocable_end) = (state.storage.log.read_view(), self.irrevocable_end(&state));
        drop(state);
        if offset < log.log_start_offset().max(irrevocable_end) {
            return Ok(None);
        }
        let directory = self.directory();
        let stable_end = log.last_stable_offset_at(&**directory.disk(), offset, clock::now_ms());
        let stable_end = stable_end.map_err(|error| ReadError::Io(error).error_code())?;
        Ok((irrevocable_end <= stable_end).then_some(RewindPlan { offset, stable_end }))
    }

    /// Resigns, and truncates the log. The caller corrects the checkpoints, and asks for a new epoch. Blocks.
    pub fn rewind_mirror(self: &Arc<LocalReplica>, leader_epoch: LeaderEpoch, plan: RewindPlan) -> Result<(), ProduceError> {
        let RewindPlan { offset, stable_end } = plan;
        let mut state = self.lock()?;
        state.check_mirror_leader(leader_epoch)?;
        // The cleaner may have gone on since the plan. Uploads wait for a pending rewind.
        if self.irrevocable_end(&state) > stable_end {
            return Err(ErrorCode::OffsetOutOfRange.into());
        }
        let State { replica, storage, .. } = &mut *state;
        let effects = replica.resign();
        storage.tail.clear();
        storage.location.directory.mark_checkpoints_stale();
        let truncated = storage.log.truncate_to(offset).and_then(|_| storage.log.sync());
        if let Err(error) = &truncated {
            // Only recovery repairs a log that is half truncated.
            storage.location.directory.disk().fail(error);
            replica.stop_writes();
        }
        drop(state);
        self.carry_out(effects);
        truncated.map(drop).map_err(|error| ProduceError::Log(error.into()))
    }

    /// Whether this replica was elected in `leader_epoch` but has resigned, so that it needs a new epoch to lead.
    pub fn has_resigned(&self, leader_epoch: LeaderEpoch) -> bool {
        let Ok(state) = self.lock() else { return false };
        let is_elected = state.role().leader_epoch() == leader_epoch && state.role().leader_id() == self.services.me;
        is_elected && !state.replica.is_leader() && state.restart.is_none() && !state.is_offline()
    }
}

impl State {
    fn check_mirror_leader(&self, leader_epoch: LeaderEpoch) -> Result<(), ErrorCode> {
        self.replica.check_append(&self.storage, leader_epoch, Acks::All)?;
        if self.storage.is_mirrored() {
            Ok(())
        } else {
            Err(ErrorCode::FencedLeaderEpoch)
        }
    }
}
