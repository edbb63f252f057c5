//! Compares a mirrored log with its source, batch by batch, as a `read_committed` consumer would read them.
//!
//! Each cluster compacts at its own pace. So in a compacted log a record may be on one side only, if it is a tombstone, was aborted, or has a
//! committed successor with the same key. Any other record that only the mirror has was deleted by a tombstone that the mirror never saw.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher};

use dohle_protocol::batch::{BatchHeader, RecordBatch, crc32c_append};
use dohle_protocol::control_record::EndTxnMarker;
use dohle_protocol::id::{Offset, ProducerId};
use dohle_protocol::record::{DecodeLimits, Record};

use crate::limits::{DECOMPRESSED_BYTES_MAX, UNMATCHED_KEYS_MAX};
use crate::outcomes::{Outcome, ReadBatch};

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Difference {
    #[error("the records at offset {0} differ")]
    Changed(Offset),
    #[error("the transaction at offset {0} is aborted on one side, and committed on the other")]
    Outcome(Offset),
    #[error("only the mirror has offset {0}")]
    OnlyMirror(Offset),
    #[error("only the source has offset {0}")]
    OnlySource(Offset),
    #[error("the batch at offset {0} is corrupt")]
    Corrupt(Offset),
    #[error("too many keys are compacted on one side only; compare again after both have compacted")]
    TooManyKeys,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Side {
    Mirror,
    Source,
}

/// The hash of a record's key, and its offset.
type Version = (u64, Offset);

#[derive(Debug, Default)]
pub struct Comparison {
    is_compacted: bool,
    /// The records below this offset are older than the mirror, as after a failback. Either side may have been compacted then.
    pub may_be_compacted_below: Offset,
    /// Records that are equal on both sides, without transaction markers.
    pub records: i64,
    /// Over the checksums of equal batches, and the values of equal records in other batches.
    pub checksum: u32,
    /// The values that only one side has, and that have no successor so far.
    unmatched: BTreeMap<Version, Side>,
    /// The records of open transactions that are unmatched, or will be successors if they are committed.
    undecided: BTreeMap<ProducerId, Vec<(Version, Option<Side>)>>,
}

impl Comparison {
    pub fn new(is_compacted: bool) -> Comparison {
        Comparison {
            is_compacted,
            ..Default::default()
        }
    }

    /// Takes the batches that end at the same offset, in the order of their offsets.
    pub fn compare(&mut self, ours: Option<&ReadBatch>, theirs: Option<&ReadBatch>) -> Result<(), Difference> {
        let Some(ReadBatch { batch: any, .. }) = ours.or(theirs) else {
            return Ok(());
        };
        let offset = any.header.base_offset;
        any.verify_crc().map_err(|_| Difference::Corrupt(offset))?;
        let with_records = [ours, theirs].into_iter().flatten().filter(|it| it.batch.header.record_count > 0);
        let mut decided = with_records.map(|it| it.outcome).filter(|it| *it != Outcome::Open);
        let outcome = decided.next().unwrap_or(Outcome::Open);
        if decided.any(|other| other != outcome) {
            return Err(Difference::Outcome(offset));
        }
        match (ours.map(|it| &it.batch), theirs.map(|it| &it.batch)) {
            (Some(ours), Some(theirs)) if is_copy_of(ours, theirs) => {
                self.records += if ours.header.is_control() {
                    0
                } else {
                    i64::from(ours.header.record_count)
                };
                self.checksum = crc32c_append(self.checksum, &ours.header.crc.to_be_bytes());
                self.note_successors(ours, outcome)
            }
            (ours, theirs) if self.is_compacted => self.compare_records(&any.header, outcome, ours, theirs),
            (ours, theirs) if offset < self.may_be_compacted_below && have_keys(ours)? && have_keys(theirs)? => {
                self.compare_records(&any.header, outcome, ours, theirs)
            }
            (Some(_), Some(_)) => Err(Difference::Changed(offset)),
            (Some(_), None) => Err(Difference::OnlyMirror(offset)),
            (None, _) => Err(Difference::OnlySource(offset)),
        }
    }

    /// Whether later batches of the source may still explain a difference.
    pub fn has_unmatched(&self) -> bool {
        !self.unmatched.is_empty()
    }

    /// Takes a batch that is not compared, but may hold successors.
    pub fn skip(&mut self, read: &ReadBatch) -> Result<(), Difference> {
        self.note_successors(&read.batch, read.outcome)
    }

    /// The first difference that nothing has explained.
    pub fn finish(&self) -> Result<(), Difference> {
        match self.unmatched.iter().min_by_key(|((_, offset), _)| *offset) {
            Some(((_, offset), Side::Mirror)) => Err(Difference::OnlyMirror(*offset)),
            Some(((_, offset), Side::Source)) => Err(Difference::OnlySource(*offset)),
            None => Ok(()),
        }
    }

    fn note_successors(&mut self, batch: &RecordBatch, outcome: Outcome) -> Result<(), Difference> {
        if !self.has_unmatched() && !batch.header.is_control() {
            return Ok(());
        }
        let records = records(Some(batch))?;
        records
            .values()
            .try_for_each(|record| self.note(&batch.header, outcome, record, None))
    }

    fn compare_records(
        &mut self,
        header: &BatchHeader,
        outcome: Outcome,
        ours: Option<&RecordBatch>,
        theirs: Option<&RecordBatch>,
    ) -> Result<(), Difference> {
        let (ours, theirs) = (records(ours)?, records(theirs)?);
        for (offset, record) in BTreeMap::from_iter(ours.iter().chain(&theirs)) {
            let only_on = match (ours.get(offset), theirs.get(offset)) {
                (Some(ours), Some(theirs)) if ours != theirs => return Err(Difference::Changed(*offset)),
                (Some(_), Some(_)) => {
                    self.records += i64::from(!header.is_control());
                    self.checksum = crc32c_append(self.checksum, record.value.as_deref().unwrap_or_default());
                    None
                }
                (Some(_), None) => Some(Side::Mirror),
                (None, _) => Some(Side::Source),
            };
            self.note(header, outcome, record, only_on)?;
        }
        Ok(())
    }

    fn note(&mut self, header: &BatchHeader, outcome: Outcome, record: &Record, only_on: Option<Side>) -> Result<(), Difference> {
        if header.is_control() {
            if let Some(marker) = EndTxnMarker::from_record(record).map_err(|_| Difference::Corrupt(record.offset))? {
                self.end_transaction(header.producer_id, marker.committed);
            }
        } else if let Some(key) = record.key.as_ref().filter(|_| outcome != Outcome::Aborted) {
            let mut hasher = DefaultHasher::new();
            hasher.write(key);
            let version = (hasher.finish(), record.offset);
            if let Some(side) = only_on.filter(|_| record.value.is_some()) {
                self.unmatched.insert(version, side);
            }
            if outcome == Outcome::Committed {
                self.supersede(version, only_on);
            } else if self.unmatched.range((version.0, Offset::ZERO)..=version).next().is_some() {
                self.undecided.entry(header.producer_id).or_default().push((version, only_on));
            }
        }
        if self.unmatched.len() > UNMATCHED_KEYS_MAX {
            Err(Difference::TooManyKeys)
        } else {
            Ok(())
        }
    }

    fn end_transaction(&mut self, producer: ProducerId, is_committed: bool) {
        for (version, only_on) in self.undecided.remove(&producer).unwrap_or_default() {
            if is_committed {
                self.supersede(version, only_on);
            } else {
                self.unmatched.remove(&version);
            }
        }
    }

    /// A record that only one side has replaces no value of the other side.
    fn supersede(&mut self, version: Version, only_on: Option<Side>) {
        let is_replaced = |_: &Version, side: &mut Side| only_on.is_none_or(|it| it == *side);
        self.unmatched
            .extract_if((version.0, Offset::ZERO)..version, is_replaced)
            .for_each(drop);
    }
}

/// A batch without a leader epoch gets one when it is copied. No other byte may differ.
fn is_copy_of(ours: &RecordBatch, theirs: &RecordBatch) -> bool {
    let partition_leader_epoch = theirs.header.partition_leader_epoch;
    if !partition_leader_epoch.is_none() {
        return ours.bytes == theirs.bytes;
    }
    BatchHeader {
        partition_leader_epoch,
        ..ours.header
    } == theirs.header
        && ours.payload() == theirs.payload()
}

fn have_keys(batch: Option<&RecordBatch>) -> Result<bool, Difference> {
    Ok(records(batch)?.values().all(|record| record.key.is_some()))
}

fn records(batch: Option<&RecordBatch>) -> Result<BTreeMap<Offset, Record>, Difference> {
    let Some(batch) = batch else { return Ok(BTreeMap::new()) };
    let records = batch.records(DecodeLimits {
        decompressed_bytes_max: DECOMPRESSED_BYTES_MAX,
    });
    let decoded = records.and_then(|records| records.map(|record| record.map(|record| (record.offset, record))).collect());
    decoded.map_err(|_| Difference::Corrupt(batch.header.base_offset))
}
