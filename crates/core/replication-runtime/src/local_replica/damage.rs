//! Drives the [`Integrity`](dohle_replication::Integrity) of a replica that has lost acknowledged records: reports the loss to the controller,
//! and then has it repaired from the leader (`replication/repairer.rs`).

use std::fmt::Display;
use std::io;

use dohle_protocol::id::{BrokerId, LeaderEpoch, Offset};
use dohle_protocol::messages::broker_heartbeat::ReplicaReport;
use dohle_protocol::node_report::ReplicaLoss;
use dohle_replication::{Condition, FetcherStep, LogExtent, LostEnd, Reliance, ReplicaLog};
use dohle_storage::{PartitionLog, ReadError, ReadRequest, ReadResult, ReadView};

use super::{DiskHung, LocalReplica, State};

impl State {
    pub(super) fn log_extent(&self) -> LogExtent {
        let log = &self.storage.log;
        LogExtent {
            leader_epoch: self.role().leader_epoch(),
            start: log.log_start_offset(),
            end: log.log_end_offset(),
            damage_end: log.damage_end(),
        }
    }

    /// Whether this is an empty placeholder for a missing log.
    fn stands_in(&self) -> bool {
        !self.integrity.is_whole() && self.integrity.is_missing(self.log_extent())
    }
}

impl LocalReplica {
    /// Reports that acknowledged records inside this log are missing or corrupt. Call it whenever that is detected.
    ///
    /// If another replica may have them, this one leaves the ISR and is repaired from the leader. If it is the only or the best replica, it
    /// keeps serving its intact records.
    pub fn report_damage(&self, why: &dyn Display) {
        let Ok(mut state) = self.lock() else { return };
        let (was_whole, log) = (state.integrity.is_whole(), state.log_extent());
        let may_be_repairable = state.integrity.is_shared(log) && state.storage.log.has_new_damage();
        if may_be_repairable && state.integrity.resume_repair() {
            self.services.replica_reports.send_soon();
        }
        if !state.integrity.on_damage(log) && !may_be_repairable {
            return;
        }
        drop(state);
        self.on_new_loss(was_whole);
        if self.has_denied_segment() {
            let (topic, partition) = (&self.topic, self.partition.0);
            tracing::error!(
                "{topic}-{partition}: {why}. If another replica has the records, it takes over and this one is copied again. If not, \
                 consumers stop there until this node's user may read the file"
            );
            return;
        }
        tracing::error!(
            "{}-{}: this replica has lost records: {why}. If another replica has them, it takes over and this one is repaired. If not, \
             consumers stop there: restore the file from a backup while the node is stopped, or give up only those records with \
             `dohle accept-loss`",
            self.topic,
            self.partition.0
        );
    }

    /// Has the log replaced like a damaged one, if compaction has relied on records that the leader lacks.
    pub(super) fn request_copy(&self, state: &mut State) {
        let (was_whole, log) = (state.integrity.is_whole(), state.log_extent());
        if state.integrity.on_damage(log) {
            tracing::warn!(
                "{}-{}: compaction has removed records in favour of later ones that the leader does not have. This replica leaves the ISR, \
                 and is copied again",
                self.topic,
                self.partition.0
            );
        }
        if was_whole {
            self.services.replica_reports.add(self.this.clone());
        }
    }

    /// Reports the damage that a failed read has marked in the log, if there is any.
    pub(crate) fn report_marked_damage(&self, why: &dyn Display) {
        if self.inspect(PartitionLog::has_damage) == Ok(true) {
            self.report_damage(why);
        }
    }

    /// Queues a report for the controller, and withdraws the pending fetch.
    fn on_new_loss(&self, was_whole: bool) {
        if was_whole {
            self.services.replica_reports.add(self.this.clone());
        }
        self.renew_fetch();
    }

    /// Reads from a view of this log that was made in `epoch`, and reports damage for repair, so that a retry can succeed. Blocks.
    pub fn read_log(&self, log: &ReadView, epoch: LeaderEpoch, request: ReadRequest) -> Result<ReadResult, ReadError> {
        log.read(request).inspect_err(|error| {
            self.report_if_damaged(epoch, request, error);
        })
    }

    /// Reports damage if a read in `epoch` has failed on missing, corrupt or unreadable records. Returns whether it has.
    pub(crate) fn report_if_damaged(&self, epoch: LeaderEpoch, request: ReadRequest, error: &ReadError) -> bool {
        let is_loss = match error {
            ReadError::Corrupt { .. } => true,
            // The log may have moved to another directory since the read began.
            ReadError::Missing { .. } => {
                let again = self.inspect(PartitionLog::read_view).map(|log| log.find(request, 0));
                matches!(again, Ok(Err(ReadError::Missing { .. })))
            }
            ReadError::Unreadable { end, source, .. } => self.mark_if_unreadable(request, *end, source),
            ReadError::OffsetOutOfRange { .. } | ReadError::Io(_) => false,
        };
        // In a later epoch, the log may have been truncated during the read.
        let is_damaged = is_loss && self.is_in_epoch(epoch);
        if is_damaged {
            self.report_damage(error);
        }
        is_damaged
    }

    /// Reports damage if a read in the current epoch has failed on a missing or unreadable segment. Blocks.
    pub fn report_failed_read(&self, request: ReadRequest, error: &ReadError) {
        if let Ok(epoch) = self.lock().map(|state| state.role().leader_epoch()) {
            self.report_if_damaged(epoch, request, error);
        }
    }

    /// Marks the segment that ends at `end`, if its I/O error is not a single one. Returns whether it has. Blocks.
    fn mark_if_unreadable(&self, request: ReadRequest, end: Offset, source: &io::Error) -> bool {
        let Some(log) = self.scrub_view() else { return false };
        if !log.is_marked(end) {
            match log.read(request) {
                Err(ReadError::Unreadable { .. }) => {}
                again => return matches!(again, Err(ReadError::Corrupt { .. })),
            }
        }
        // A directory that has failed or hung fails every read.
        if self.directory().is_offline() {
            return false;
        }
        let was_denied = log.has_denied_segment();
        log.note_unreadable(end, source);
        if !was_denied && log.has_denied_segment() {
            self.services.repairs.add(self.this.clone());
        }
        true
    }

    /// Whether another replica that may have the lost records leads, or is in the ISR and can take over.
    pub fn has_others_in_sync(&self) -> bool {
        let Ok(state) = self.lock() else { return true };
        let epoch = state.role().leader_epoch();
        let may_have_records = |id: &BrokerId| *id != self.services.me && !state.integrity.is_shared_with(epoch, *id);
        let leader = state.role().leader(epoch).ok();
        leader.is_none_or(|leader| leader.in_sync_replicas().iter().any(may_have_records))
    }

    /// Records that a follower has fetched at damaged offsets in `epoch`, and so lacks them too.
    pub(crate) fn note_shared_damage(&self, epoch: LeaderEpoch, follower: BrokerId) {
        let Ok(mut state) = self.lock() else { return };
        state.integrity.on_fetch_of_damage(epoch, follower);
    }

    /// Reports what recovery has found. `high_watermark` is the checkpointed one.
    pub(crate) fn report_recovery(&self, high_watermark: Offset) -> Result<(), DiskHung> {
        if self.inspect(PartitionLog::has_damage)? {
            // Apply the tiered offsets first, so that damaged records that are also in tiered storage do not count as lost.
            self.apply_tier_pointer();
        }
        // Report a lost end first, so that no heartbeat has only the damage within the log.
        if let Some((why, former_end)) = self.inspect(|log| Some((log.lost_end()?.to_owned(), log.former_end())))? {
            self.report_cut_short(why, former_end.map_or(Offset::ZERO, |end| end.max(high_watermark)));
        }
        if let Some(missing) = self.inspect(PartitionLog::first_missing)? {
            let last = missing.end - 1;
            self.report_damage(&format!("the segment with the offsets from {} to {last} is missing", missing.start));
        } else if self.inspect(PartitionLog::has_damage)? {
            self.report_damage(&"recovery has found damaged batches within its log");
        }
        Ok(())
    }

    /// Reports that the log ends below `former_end`. The metadata will show whether the partition relied on those records.
    pub(crate) fn report_cut_short(&self, why: String, former_end: Offset) {
        let is_empty = self.inspect(|log| log.log_start_offset() == log.log_end_offset());
        let lost = LostEnd {
            is_missing: is_empty == Ok(true),
            former_end,
            reason: Some(why),
        };
        self.note_lost_end(lost, true);
    }

    /// Reports that no log was found at startup. `was_created` is whether this node ever had one, if that is known. The controller gets a
    /// report in any case, so that safety does not depend on it. `former_end` is the log's end in the checkpoints, or 0.
    pub(crate) fn report_missing_log(&self, was_created: Option<bool>, former_end: Offset) {
        const WHY: &str = "its log was not found";
        let is_missing = was_created != Some(false);
        if was_created == Some(true) {
            self.raise_alarm(WHY);
        }
        // Checkpoints may describe an earlier topic of the same name. A tiered log is restarted at the end of its uploads, in a new epoch.
        let knows_end = was_created == Some(true) && !self.is_tiered();
        let lost = LostEnd {
            is_missing,
            former_end: if knows_end { former_end } else { Offset::ZERO },
            reason: was_created.is_none().then(|| WHY.to_owned()),
        };
        self.note_lost_end(lost, is_missing);
    }

    fn note_lost_end(&self, lost: LostEnd, needs_marker: bool) {
        let Ok(mut state) = self.lock() else { return };
        if needs_marker {
            self.persist_loss(&state, Some(lost.former_end));
        }
        let was_whole = state.integrity.is_whole();
        state.integrity.on_lost_end(lost);
        drop(state);
        self.on_new_loss(was_whole);
    }

    /// Writes or removes the marker for lost records. Without it, the next startup could not tell this log from one that never held more.
    pub(super) fn persist_loss(&self, state: &State, former_end: Option<Offset>) {
        if let Err(error) = state.storage.log.note_loss(former_end) {
            tracing::warn!(
                "{}-{}: cannot update the marker for lost records: {error}",
                self.topic,
                self.partition.0
            );
        }
    }

    /// Logs the pending loss as an error. Call it when the partition turns out to have relied on the lost records.
    pub(crate) fn log_pending_loss(&self) {
        if let Some(why) = self.lock().ok().and_then(|mut state| state.integrity.take_unlogged_reason()) {
            self.raise_alarm(&why);
        }
    }

    fn raise_alarm(&self, why: &str) {
        tracing::error!("{}-{}: this replica has lost records: {why}", self.topic, self.partition.0);
    }

    /// Builds this replica's report for the controller: its condition, last epoch and log end offset.
    pub fn report(&self) -> Result<ReplicaReport, DiskHung> {
        self.log_pending_loss();
        let state = self.lock()?;
        let (log, directory) = (&state.storage.log, &state.storage.location.directory);
        Ok(ReplicaReport {
            topic_id: self.topic_id.0,
            partition_index: self.partition.0,
            last_epoch: log.last_record_epoch().0,
            is_durable: log.has_durable_mark() && state.integrity.is_whole() && !state.is_offline(),
            directory_id: directory.id(),
            directory_epoch: directory.broker_epoch(),
            ..state.integrity.report(state.log_extent())
        })
    }

    /// Like [`LocalReplica::report`], for a replica that leads only if its log continues another.
    pub(crate) fn report_with_epochs(&self) -> Result<ReplicaReport, DiskHung> {
        let earlier_epochs = self.lock()?.storage.earlier_epochs();
        Ok(ReplicaReport {
            earlier_epochs,
            ..self.report()?
        })
    }

    /// Whether the log has records, and is known to have lost later ones.
    pub(crate) fn is_cut_short(&self) -> bool {
        let report = self.lock().map(|state| state.integrity.report(state.log_extent()));
        report.is_ok_and(|report| Condition::of(&report) == Condition::CutShort && report.log_end > 0)
    }

    /// Whether this is an empty placeholder for a log that was not found.
    pub(crate) fn is_missing(&self) -> bool {
        self.lock().is_ok_and(|state| state.stands_in())
    }

    /// Describes the records that this replica has lost, for the tools; `None` if there are none. Blocks.
    pub fn loss(&self) -> Option<ReplicaLoss> {
        let state = self.lock().ok()?;
        let damage_end = state.storage.log.damage_end();
        if !state.stands_in() && damage_end.is_none() {
            return None;
        }
        let log = state.storage.log.read_view();
        if log.has_denied_segment() {
            return None;
        }
        let loss = ReplicaLoss {
            topic: self.topic.to_string(),
            partition: self.partition.0,
            is_missing: state.stands_in(),
            is_shared: state.integrity.is_shared(state.log_extent()),
            log_start: state.storage.log.earliest_offset().0,
            damage_end: damage_end.map_or(-1, |end| end.0),
            ..ReplicaLoss::default()
        };
        drop(state);
        let is_partly_tiered = loss.log_start < log.log_start_offset().0;
        Some(ReplicaLoss {
            has_earlier_records: damage_end.is_some_and(|end| is_partly_tiered || has_records_below(&log, end)),
            ..loss
        })
    }

    /// Advances a damaged replica's state, given the partition's `reliance` on it. Returns whether it still has to be tracked.
    pub(crate) fn is_damaged_still(&self, reliance: Reliance) -> bool {
        let Ok(mut guard) = self.lock() else { return false };
        let state = &mut *guard;
        let is_deleted = self.forget_deleted_damage(state);
        // A leader keeps the records that its compaction has relied on.
        if state.replica.is_leader() && std::mem::take(&mut state.storage.needs_copy) {
            state.integrity.on_repaired(state.log_extent());
        }
        let consequences = state.integrity.on_metadata(reliance, state.log_extent());
        if consequences.removes_marker {
            self.persist_loss(state, None);
        }
        match consequences.unlogged_reason {
            Some(why) if reliance == Reliance::Best => self.raise_alarm(&why),
            Some(why) => tracing::warn!(
                "{}-{}: this replica catches up from the leader: {why}",
                self.topic,
                self.partition.0
            ),
            None => {}
        }
        let effects = self.settle_lost_end(state);
        let is_whole = state.integrity.is_whole();
        drop(guard);
        if let Some(this) = self.this.upgrade() {
            this.carry_out(effects);
        }
        if is_deleted || consequences.starts_repair {
            self.queue_fetch(true);
        }
        !is_whole
    }

    /// Ends the damage if the log start offset has passed all of it, and resumes compaction. Returns whether it has.
    pub(super) fn forget_deleted_damage(&self, state: &mut State) -> bool {
        let is_deleted = state.integrity.has_damage_within() && state.integrity.on_log_start(state.log_extent());
        if is_deleted {
            self.retry_cleaning();
        }
        is_deleted
    }

    /// Empties the log, so that the fetcher for `leader` copies it again from the leader's log start offset.
    pub(crate) fn discard_log(&self, leader: BrokerId) -> FetcherStep {
        let Ok(mut guard) = self.lock() else { return FetcherStep::Ignore };
        let state = &mut *guard;
        if state.role().leader_id() != leader || !state.integrity.may_discard_log(state.role().leader_epoch()) {
            return FetcherStep::Ignore;
        }
        let step = state.replica.discard_log(&mut state.storage);
        if step == FetcherStep::Truncated {
            state.integrity.on_repaired(state.log_extent());
            self.services.metrics.integrity.replaced();
            self.retry_cleaning();
        }
        step
    }
}

/// Whether any record below `end` can be read. Blocks.
fn has_records_below(log: &ReadView, end: Offset) -> bool {
    let mut offset = log.log_start_offset();
    while offset < end {
        let request = ReadRequest {
            offset,
            upper_bound: end,
            max_bytes: 1,
            min_one_batch: true,
        };
        match log.read(request) {
            Ok(read) => return !read.records.is_empty(),
            Err(ReadError::Corrupt { .. } | ReadError::Missing { .. }) => offset = log.offset_after_damage(offset),
            Err(ReadError::OffsetOutOfRange { .. } | ReadError::Unreadable { .. } | ReadError::Io(_)) => return true,
        }
    }
    false
}
