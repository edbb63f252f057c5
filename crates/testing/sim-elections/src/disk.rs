//! A broker's volume with the partition's log: what is in the page cache, and what would survive a power failure.

use dohle_protocol::id::{LeaderEpoch, Offset};
use dohle_replication::{AppendFailure, Appended, CheckpointReason, EpochEnd, LogEnd, ReplicaLog, Truncation, WriteError};

use crate::clients::Value;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) epoch: LeaderEpoch,
    /// `None` for an offset that a leader has skipped.
    pub(crate) value: Option<Value>,
    pub(crate) is_damaged: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Content {
    pub(crate) records: Vec<Record>,
    pub(crate) has_mark: bool,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Log {
    pub(crate) cached: Content,
    pub(crate) stored: Content,
    /// The records below this offset are synced, as far as the process knows.
    pub(crate) synced: usize,
}

#[derive(Debug, Clone)]
pub(crate) struct Volume {
    pub(crate) directory_id: u128,
    /// Whether the running process has found the directory failed, or could not open it.
    pub(crate) is_offline: bool,
    /// Whether a process has opened a log here.
    pub(crate) has_log: bool,
    pub(crate) log: Log,
    /// The content of the file `broker-epoch`, or -1.
    pub(crate) broker_epoch: i64,
    /// The broker epoch in the marker of a clean shutdown, or -1.
    pub(crate) ended_epoch: i64,
    /// The former end in the marker `records-lost`.
    pub(crate) lost_end: Option<usize>,
}

impl Volume {
    pub(crate) fn empty(directory_id: u128) -> Volume {
        Volume {
            directory_id,
            is_offline: false,
            has_log: false,
            log: Log::default(),
            broker_epoch: -1,
            ended_epoch: -1,
            lost_end: None,
        }
    }

    /// A volume on which the next start misses the log.
    pub(crate) fn replacement(directory_id: u128) -> Volume {
        Volume {
            lost_end: Some(0),
            ..Volume::empty(directory_id)
        }
    }
}

impl Log {
    pub(crate) fn records(&self) -> &[Record] {
        &self.cached.records
    }

    pub(crate) fn is_synced(&self) -> bool {
        self.cached == self.stored
    }

    pub(crate) fn sync(&mut self) {
        self.stored.clone_from(&self.cached);
        self.synced = self.records().len();
    }

    /// Leaves the synced records. The operating system may have written the mark back before them.
    pub(crate) fn lose_power(&mut self) {
        self.stored.has_mark |= self.cached.has_mark;
        self.cached.clone_from(&self.stored);
        self.sync();
    }

    /// Changes the records on the disk itself.
    pub(crate) fn edit(&mut self, edit: impl Fn(&mut Vec<Record>)) {
        edit(&mut self.cached.records);
        edit(&mut self.stored.records);
        self.synced = self.synced.min(self.records().len());
    }

    pub(crate) fn damage_end(&self) -> Option<Offset> {
        self.records().iter().rposition(|record| record.is_damaged).map(|at| offset(at + 1))
    }
}

pub(crate) fn offset(index: usize) -> Offset {
    Offset(index as i64)
}

impl ReplicaLog for Log {
    type Batch<'a> = Option<Value>;
    type AppendInfo = ();
    type AppendError = ();
    type Records = Record;
    type View = ();

    fn log_start(&self) -> Offset {
        Offset::ZERO
    }

    fn log_end(&self) -> LogEnd {
        LogEnd {
            written: offset(self.records().len()),
            synced: offset(self.synced),
        }
    }

    fn last_stable_offset(&mut self, high_watermark: Offset) -> Offset {
        high_watermark
    }

    fn last_record_epoch(&self) -> LeaderEpoch {
        self.records().last().map_or(LeaderEpoch::NONE, |record| record.epoch)
    }

    fn epoch_end(&self, epoch: LeaderEpoch) -> Option<EpochEnd> {
        self.epoch_end_as_leader(self.last_record_epoch(), epoch)
    }

    fn epoch_end_as_leader(&self, leader_epoch: LeaderEpoch, epoch: LeaderEpoch) -> Option<EpochEnd> {
        let end = self.records().partition_point(|record| record.epoch <= epoch);
        let floor = self.records()[..end].last().filter(|_| epoch != leader_epoch);
        (LeaderEpoch(0)..=leader_epoch).contains(&epoch).then(|| EpochEnd {
            epoch: floor.map_or(epoch, |record| record.epoch),
            end_offset: offset(end),
        })
    }

    fn read_view(&self) {}

    fn accepts_writes(&self) -> bool {
        true
    }

    fn has_unsynced_truncation(&self) -> bool {
        self.stored.records.len() > self.synced
    }

    fn has_durable_mark(&self) -> bool {
        self.cached.has_mark
    }

    fn may_have_durable_mark(&self) -> bool {
        self.cached.has_mark || self.stored.has_mark
    }

    fn set_durable_mark(&mut self, is_set: bool) {
        self.stored.has_mark |= self.cached.has_mark;
        self.cached.has_mark = is_set;
    }

    fn append_as_leader(&mut self, value: Option<Value>, epoch: LeaderEpoch) -> Result<Appended<()>, AppendFailure<()>> {
        let is_damaged = false;
        self.cached.records.push(Record { epoch, value, is_damaged });
        Ok(Appended {
            end: self.log_end().written,
            readable_bytes: Some(1),
            info: (),
        })
    }

    fn append_as_follower(&mut self, record: Record, _: LeaderEpoch) -> Result<bool, WriteError> {
        self.cached.records.push(record);
        Ok(false)
    }

    fn truncate(&mut self, truncation: Truncation) -> Result<(), WriteError> {
        let end = match truncation {
            Truncation::Diverged { offset, .. } => offset.0 as usize,
            Truncation::BelowLogStart(_) | Truncation::Corrupt => 0,
        };
        self.cached.records.truncate(end);
        self.synced = self.synced.min(end);
        Ok(())
    }

    fn delete_records_before(&mut self, _: Offset) -> Offset {
        Offset::ZERO
    }

    fn update_flush_policy(&mut self) -> bool {
        false
    }

    fn schedule_checkpoint(&self, _: CheckpointReason) {}
}
