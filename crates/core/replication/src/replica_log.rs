//! The log as a [`Replica`](crate::Replica) sees it. The broker implements it with files, the simulator in memory.

use dohle_protocol::id::{LeaderEpoch, Offset};
use dohle_protocol::messages::broker_heartbeat::EarlierEpoch;

use crate::assignment::{EpochEnd, LogEnd};
use crate::limits::EARLIER_EPOCHS_REPORTED_MAX;

/// The log of one local replica. Records are opaque: the replica only passes them on, and decides by offsets and epochs.
pub trait ReplicaLog {
    /// A batch from a producer, with what is needed to validate it.
    type Batch<'a>;
    type AppendInfo;
    type AppendError;
    type Records;
    /// A snapshot that can be read without the partition's lock.
    type View;

    fn log_start(&self) -> Offset;

    fn log_end(&self) -> LogEnd;

    /// The first offset of the oldest open transaction, at most `high_watermark`.
    fn last_stable_offset(&mut self, high_watermark: Offset) -> Offset;

    /// The leader epoch of the last record, or [`LeaderEpoch::NONE`] if the log has never held one.
    fn last_record_epoch(&self) -> LeaderEpoch;

    /// The largest epoch in the log that is not above `epoch`, and its end offset.
    fn epoch_end(&self, epoch: LeaderEpoch) -> Option<EpochEnd>;

    /// Where the local log starts, if it knows only epochs after `epoch`, and compaction has left no batch before the first of them.
    fn leading_gap_after(&self, _epoch: LeaderEpoch) -> Option<Offset> {
        None
    }

    /// Where the epochs before that of the last record end, latest first. They show whether this log continues a shorter one.
    fn earlier_epochs(&self) -> Vec<EarlierEpoch> {
        let before = |epoch: LeaderEpoch| {
            self.epoch_end(LeaderEpoch(epoch.0 - 1))
                .filter(|it| it.end_offset > self.log_start())
        };
        let ends = std::iter::successors(before(self.last_record_epoch()), |later| before(later.epoch));
        let to_report = |end: EpochEnd| EarlierEpoch {
            epoch: end.epoch.0,
            end_offset: end.end_offset.0,
            ..EarlierEpoch::default()
        };
        ends.take(EARLIER_EPOCHS_REPORTED_MAX).map(to_report).collect()
    }

    /// Like [`ReplicaLog::epoch_end`], but treats `leader_epoch` as part of the log even before it has a record.
    fn epoch_end_as_leader(&self, leader_epoch: LeaderEpoch, epoch: LeaderEpoch) -> Option<EpochEnd>;

    fn read_view(&self) -> Self::View;

    /// Whether the log accepts writes, which it does not while the disk is full or offline.
    fn accepts_writes(&self) -> bool;

    /// Whether the records, with their offsets and epochs, are copied from another cluster.
    fn is_mirrored(&self) -> bool {
        false
    }

    /// Whether log start offsets are committed in the cluster metadata, so that a deletion need not wait for a checkpoint.
    fn is_start_in_metadata(&self) -> bool {
        false
    }

    /// Whether a truncation or restart of the log is not durable yet, which [`LogEnd::synced`] does not show.
    fn has_unsynced_truncation(&self) -> bool {
        false
    }

    /// Whether the log has the durable mark, which says that every record that it has let count as committed is synced.
    fn has_durable_mark(&self) -> bool;

    /// Whether the next start could find the durable mark. A removed one may come back until the log's next sync.
    fn may_have_durable_mark(&self) -> bool;

    /// Writes or removes the durable mark. After a failure, the log is as before.
    fn set_durable_mark(&mut self, is_set: bool);

    /// Validates a batch, assigns its offsets and appends it, unless it is a duplicate.
    fn append_as_leader(
        &mut self,
        batch: Self::Batch<'_>,
        leader_epoch: LeaderEpoch,
    ) -> Result<Appended<Self::AppendInfo>, AppendFailure<Self::AppendError>>;

    /// Appends batches with the offsets that the leader assigned. Returns whether the log asks for a sync.
    fn append_as_follower(&mut self, records: Self::Records, leader_epoch: LeaderEpoch) -> Result<bool, WriteError>;

    /// Truncates the log. The checkpoints are stale afterwards, since they may describe removed records.
    fn truncate(&mut self, truncation: Truncation) -> Result<(), WriteError>;

    /// Raises the log start offset to `offset`, which is at most the log end offset. Returns the log start offset.
    fn delete_records_before(&mut self, offset: Offset) -> Offset;

    /// Applies the configured flush policy. Returns whether it has changed.
    fn update_flush_policy(&mut self) -> bool;

    fn schedule_checkpoint(&self, reason: CheckpointReason);
}

#[derive(Debug)]
pub struct Appended<I> {
    /// The offset after the batch's last record.
    pub end: Offset,
    /// The bytes that count toward the `min_bytes` of parked fetches. `None` for a duplicate, which was not written.
    pub readable_bytes: Option<u64>,
    pub info: I,
}

#[derive(Debug)]
pub struct AppendFailure<E> {
    pub error: E,
    /// Whether the disk has failed, so that the log must not be written again.
    pub is_disk_failure: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteError {
    /// The write may be retried: for example, the disk is full or the batches do not continue the log.
    Retriable,
    /// The disk has failed, and the log must not be written again.
    DiskFailure,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Truncation {
    /// Removes the records from `offset` on, which the leader lacks. Only an unclean election or lost disks put it below `high_watermark`.
    Diverged { offset: Offset, high_watermark: Offset },
    /// Removes all records, because the partition's log start offset is beyond the end of this log. The log restarts at this offset.
    BelowLogStart(Offset),
    /// Removes all records, because the log is corrupt. The log restarts at offset 0.
    Corrupt,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckpointReason {
    /// An offset has moved. The next periodic checkpoint is early enough.
    Progress,
    /// The log start offset has moved, and a DeleteRecords request may be waiting for that to be durable.
    Deletion,
}
