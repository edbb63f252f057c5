//! An in-memory model of the partition log: offsets, leader epochs, the synced offset and producer sequences.

use std::collections::BTreeMap;
use std::rc::Rc;

use dohle_protocol::ErrorCode;
use dohle_protocol::id::{LeaderEpoch, Offset};
use dohle_replication::{AppendFailure, Appended, CheckpointReason, EpochEnd, LogEnd, Refusal, ReplicaLog, Truncation, WriteError};
use dohle_storage::epoch_cache::{self, EpochCache};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) epoch: i32,
    /// 0: of no producer that counts.
    pub(super) producer: u16,
    pub(super) sequence: u32,
    pub(super) value: u32,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct NewBatch {
    pub(super) producer: u16,
    pub(super) sequence: u32,
    pub(super) value: u32,
    /// Why a batch that the producer sent before this one was rejected, if one was.
    pub(super) earlier_rejection: Option<ErrorCode>,
}

#[derive(Debug)]
pub(super) struct FetchedRecords {
    pub(super) offset: i64,
    pub(super) records: Rc<[Record]>,
    /// False only for a seeded bug.
    pub(super) updates_producers: bool,
}

/// Sequences and offsets of the last batches of a producer.
type Window = Vec<(u32, i64)>;

/// Batches of a producer that can be response from new ones.
const WINDOW_BATCHES: usize = 5;

#[derive(Debug, Clone, Default)]
pub(super) struct ModelLog {
    base: i64,
    records: Vec<Record>,
    synced: i64,
    pub(super) epochs: EpochCache,
    has_durable_mark: bool,
    pub(super) producers: BTreeMap<u16, Window>,
    /// As of the last checkpoint.
    pub(super) high_watermark: i64,
    /// Everything below is known to be what is committed.
    pub(super) verified: i64,
    /// Counts the times that it was truncated: a sync that began before says nothing.
    pub(super) truncations: u32,
}

/// What a batch is to a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sequence {
    Next,
    DuplicateOf(i64),
    OutOfOrder,
}

impl ModelLog {
    pub(super) fn start(&self) -> i64 {
        self.base
    }

    pub(super) fn end(&self) -> i64 {
        self.base + self.records.len() as i64
    }

    pub(super) fn synced(&self) -> i64 {
        self.synced
    }

    pub(super) fn at(&self, offset: i64) -> Option<&Record> {
        self.records.get(usize::try_from(offset - self.base).ok()?)
    }

    pub(super) fn read(&self, offset: i64, count_max: usize) -> &[Record] {
        let from = ((offset - self.base) as usize).min(self.records.len());
        let to = (from + count_max).min(self.records.len());
        &self.records[from..to]
    }

    fn sequence(&self, producer: u16, sequence: u32) -> Sequence {
        let Some(window) = self.producers.get(&producer) else {
            return Sequence::Next;
        };
        match window.iter().find(|(other, _)| *other == sequence) {
            Some((_, offset)) => Sequence::DuplicateOf(*offset),
            None if window.last().is_some_and(|(last, _)| last + 1 == sequence) => Sequence::Next,
            None => Sequence::OutOfOrder,
        }
    }

    /// Whether batches before this one are missing, or may be: of a producer that is not known any number is taken.
    fn is_ahead(&self, producer: u16, sequence: Sequence) -> bool {
        match sequence {
            Sequence::Next => !self.producers.contains_key(&producer),
            Sequence::DuplicateOf(_) => false,
            Sequence::OutOfOrder => true,
        }
    }

    fn append(&mut self, record: Record, updates_producers: bool) {
        let offset = self.end();
        self.epochs.assign(LeaderEpoch(record.epoch), Offset(offset));
        self.records.push(record);
        if updates_producers {
            note(&mut self.producers, record, offset);
        }
    }

    pub(super) fn sync_to(&mut self, offset: i64) {
        self.synced = self.synced.max(offset.min(self.end()));
    }

    pub(super) fn truncate_to(&mut self, to: i64) {
        if to < self.base {
            return self.reset(to);
        }
        self.records.truncate((to - self.base) as usize);
        self.epochs.truncate_from_end(Offset(self.end()));
        self.synced = self.synced.min(self.end());
        self.verified = self.verified.min(self.end());
        self.producers = self.rebuilt();
        self.truncations += 1;
    }

    pub(super) fn reset(&mut self, to: i64) {
        *self = ModelLog {
            base: to,
            synced: to,
            verified: to,
            high_watermark: to,
            truncations: self.truncations + 1,
            ..ModelLog::default()
        };
    }

    /// The producers as a scan of the log finds them.
    pub(super) fn rebuilt(&self) -> BTreeMap<u16, Window> {
        let mut producers = BTreeMap::new();
        for (index, record) in self.records.iter().enumerate() {
            note(&mut producers, *record, self.base + index as i64);
        }
        producers
    }

    /// The first offset that has to stay so that no batch of a producer is forgotten altogether.
    pub(super) fn first_needed(&self) -> i64 {
        let latest = self.producers.values().filter_map(|window| window.last());
        latest.map(|(_, offset)| *offset).min().unwrap_or(self.base)
    }
}

impl ReplicaLog for ModelLog {
    type Batch<'a> = NewBatch;
    type AppendInfo = ();
    type AppendError = Refusal;
    type Records = FetchedRecords;
    type View = ();

    fn log_start(&self) -> Offset {
        Offset(self.base)
    }

    fn log_end(&self) -> LogEnd {
        LogEnd {
            written: Offset(self.end()),
            synced: Offset(self.synced),
        }
    }

    /// There are no transactions here.
    fn last_stable_offset(&mut self, high_watermark: Offset) -> Offset {
        high_watermark
    }

    fn last_record_epoch(&self) -> LeaderEpoch {
        self.epochs.latest().map_or(LeaderEpoch::NONE, |latest| latest.epoch)
    }

    fn epoch_end(&self, epoch: LeaderEpoch) -> Option<EpochEnd> {
        known(self.epochs.end_offset_for(epoch, Offset(self.end())))
    }

    fn epoch_end_as_leader(&self, leader_epoch: LeaderEpoch, epoch: LeaderEpoch) -> Option<EpochEnd> {
        known(self.epochs.end_offset_for_leader(leader_epoch, epoch, Offset(self.end())))
    }

    fn read_view(&self) {}

    /// A disk error kills the process here.
    fn accepts_writes(&self) -> bool {
        true
    }

    fn has_durable_mark(&self) -> bool {
        self.has_durable_mark
    }

    fn may_have_durable_mark(&self) -> bool {
        self.has_durable_mark
    }

    fn set_durable_mark(&mut self, is_set: bool) {
        self.has_durable_mark = is_set;
    }

    fn append_as_leader(&mut self, batch: NewBatch, leader_epoch: LeaderEpoch) -> Result<Appended<()>, AppendFailure<Refusal>> {
        let reject = |error| AppendFailure {
            error,
            is_disk_failure: false,
        };
        let sequence = self.sequence(batch.producer, batch.sequence);
        if let Some(reason) = batch.earlier_rejection.filter(|_| self.is_ahead(batch.producer, sequence)) {
            return Err(reject(Refusal::AfterRejected(reason)));
        }
        let (end, readable_bytes) = match sequence {
            Sequence::OutOfOrder => return Err(reject(Refusal::Own(ErrorCode::OutOfOrderSequenceNumber))),
            Sequence::DuplicateOf(offset) => (offset + 1, None),
            Sequence::Next => {
                let record = Record {
                    epoch: leader_epoch.0,
                    producer: batch.producer,
                    sequence: batch.sequence,
                    value: batch.value,
                };
                self.append(record, true);
                (self.end(), Some(1))
            }
        };
        Ok(Appended {
            end: Offset(end),
            readable_bytes,
            info: (),
        })
    }

    fn append_as_follower(&mut self, fetched: FetchedRecords, _: LeaderEpoch) -> Result<bool, WriteError> {
        if fetched.offset != self.end() {
            return Err(WriteError::Retriable);
        }
        for record in fetched.records.iter() {
            self.append(*record, fetched.updates_producers);
        }
        Ok(false)
    }

    fn truncate(&mut self, truncation: Truncation) -> Result<(), WriteError> {
        match truncation {
            Truncation::Diverged { offset, .. } => self.truncate_to(offset.0),
            Truncation::BelowLogStart(offset) => self.reset(offset.0),
            Truncation::Corrupt => self.reset(0),
        }
        Ok(())
    }

    /// Durable at once, as if the checkpoints were written with it. Only committed records are deleted, so they have a high watermark of at least
    /// `offset`.
    fn delete_records_before(&mut self, Offset(offset): Offset) -> Offset {
        if offset > self.base {
            self.records.drain(..(offset - self.base) as usize);
            self.base = offset;
            self.synced = self.synced.max(offset);
            self.verified = self.verified.max(offset);
            self.high_watermark = self.high_watermark.max(offset);
            self.epochs.truncate_from_start(Offset(offset));
        }
        Offset(self.base)
    }

    /// There is no flush timer here.
    fn update_flush_policy(&mut self) -> bool {
        false
    }

    /// Checkpoints are written at random ticks.
    fn schedule_checkpoint(&self, _: CheckpointReason) {}
}

fn known(end: epoch_cache::EpochEnd) -> Option<EpochEnd> {
    (end.end_offset.0 >= 0).then_some(EpochEnd {
        epoch: end.epoch,
        end_offset: end.end_offset,
    })
}

fn note(producers: &mut BTreeMap<u16, Window>, record: Record, offset: i64) {
    if record.producer == 0 {
        return;
    }
    let window = producers.entry(record.producer).or_default();
    if window.len() == WINDOW_BATCHES {
        window.remove(0);
    }
    window.push((record.sequence, offset));
}
