//! Saves records that may have been committed before a follower truncates them: this may be their last copy.
//!
//! The truncation is refused at first. The fetcher then copies the records without the partition's lock, and applies the response again.

use std::ops::Range;

use dohle_protocol::id::{LeaderEpoch, Offset};
use dohle_replication::{Assignment, FetchMode, FetchToken};
use dohle_service::bulk;
use dohle_storage::{LogError, PartitionLog, SetAside};

use super::{LocalReplica, State};

#[derive(Debug, Default)]
pub(super) struct SetAsideState {
    /// Whether the leader may have been elected uncleanly. Records above the local high watermark may then have been committed too.
    distrusts_leader: bool,
    /// Whether a leader epoch has begun since this log was last known to be a prefix of the leader's.
    has_new_leader: bool,
    /// The records that must be saved before a refused truncation is retried.
    pending: Option<Box<SetAside>>,
    /// The offset range already copied to a folder for the operator, so that a retry of the truncation does not copy it again.
    saved: Option<Range<Offset>>,
}

impl SetAsideState {
    /// Notes whether an election since `known_epoch`, the last epoch that this replica has seen, may have been unclean, and returns that.
    pub(super) fn on_assignment(&mut self, assignment: &Assignment, known_epoch: LeaderEpoch) -> bool {
        let elections = assignment.leader_epoch.0.saturating_sub(known_epoch.0);
        let may_be_unclean = assignment.is_recovering || !(0..=assignment.clean_epochs).contains(&elections);
        self.distrusts_leader |= may_be_unclean;
        self.has_new_leader |= elections != 0;
        may_be_unclean
    }

    /// Whether the leader may lack records that an unfinished copy of a compacted log relies on. A mirror rewinds in any new epoch.
    pub(super) fn may_invalidate_copy(&self, log: &PartitionLog) -> bool {
        match log.config().mirrored {
            true => self.has_new_leader && log.relies_on_later_records() == Some(true),
            false => self.distrusts_leader && log.relies_on_later_records() != Some(false),
        }
    }

    /// Trusts the leader again, once this log is known to be a prefix of the leader's.
    pub(super) fn on_log_confirmed(&mut self) {
        (self.distrusts_leader, self.has_new_leader) = (false, false);
    }

    pub(super) fn on_truncated(&mut self) {
        self.saved = None;
    }

    /// Whether a truncation to `offset` may lose committed records. A mirror's are still in the source cluster, or saved at failback.
    pub(super) fn may_lose_committed(&self, log: &PartitionLog, offset: Offset, high_watermark: Offset) -> bool {
        let may_be_committed = offset < high_watermark || self.distrusts_leader;
        may_be_committed && !log.config().mirrored
    }

    /// Whether the log may be truncated to `offset` now. If not, the records to save first are left in `pending`.
    pub(super) fn allows_truncation(&mut self, log: &PartitionLog, offset: Offset, high_watermark: Offset) -> bool {
        if self.may_lose_committed(log, offset, high_watermark) && self.saved != Some(offset..log.log_end_offset()) {
            self.pending = log.plan_set_aside(offset).map(Box::new);
        }
        self.pending.is_none()
    }

    pub(super) fn take_pending(&mut self) -> Option<SetAside> {
        self.pending.take().map(|records| *records)
    }
}

impl LocalReplica {
    fn save(&self, records: SetAside) -> Result<(), LogError> {
        let folder = records.save()?;
        self.services.metrics.integrity.set_aside();
        tracing::warn!(
            "{}-{}: the truncated records are set aside in {}. Read them with `dohle dump-log`, and then delete the folder",
            self.topic,
            self.partition.0,
            folder.display()
        );
        Ok(())
    }

    /// Saves the records that a truncation to `offset` could lose, before a damaged log is replaced by the leader's. Blocks.
    pub(crate) fn set_aside_from(&self, offset: Offset) -> Result<(), LogError> {
        let records = {
            let State { replica, storage, .. } = &mut *self.lock_for("setting aside records of")?;
            let high_watermark = replica.high_watermark_to_checkpoint(&*storage);
            storage.set_aside.allows_truncation(&storage.log, offset, high_watermark);
            storage.set_aside.take_pending()
        };
        if let Some(records) = records {
            let offsets = records.offsets.clone();
            self.save(records)?;
            self.lock_for("setting aside records of")?.storage.set_aside.saved = Some(offsets);
        }
        Ok(())
    }

    /// Saves `records`. Returns a token to apply the leader's response again, unless the epoch or the log has changed meanwhile. Blocks.
    pub(super) fn set_aside(&self, records: SetAside, leader_epoch: LeaderEpoch) -> Option<FetchToken> {
        let offsets = records.offsets.clone();
        let saved = bulk::run(bulk::ITEMS_MIN, || self.save(records));
        let State { replica, storage, .. } = &mut *self.lock().ok()?;
        let is_current = replica.role().leader_epoch() == leader_epoch && storage.log.log_end_offset() == offsets.end;
        if let Err(error) = saved {
            // Report the error only if the log is unchanged: otherwise its files may simply have been deleted meanwhile.
            if is_current && !replica.has_stopped_writes() {
                storage.on_set_aside_error(error);
            }
            return None;
        }
        if !is_current {
            return None;
        }
        storage.set_aside.saved = Some(offsets);
        replica
            .next_fetch(&*storage, FetchMode::OneAtATime)
            .map(|(position, _)| position.token)
    }
}
