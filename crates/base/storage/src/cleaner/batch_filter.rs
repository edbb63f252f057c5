//! Filters the records of one batch during compaction.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use dohle_protocol::batch::{BatchHeader, RecordBatch, TimestampType};
use dohle_protocol::builder::{self, RecordBatchBuilder};
use dohle_protocol::id::{LeaderEpoch, Offset, ProducerEpoch, ProducerId};
use dohle_protocol::record::{DecodeLimits, Record, RecordError, RecordView};

use super::cleaned_txns::{CleanedTxns, Marker};
use super::keys::OffsetMap;
use super::record_offsets::RecordOffsets;
use super::tombstones::{TombstoneEnds, TombstoneHold};
use crate::limits;
use crate::log_config::{CompressionSetting, LogConfig};
use crate::producer_state::ProducerState;
use crate::txn_index::AbortedTxn;

/// The last batch of a producer. Compaction retains it, so that the producer state can be rebuilt from the log.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LastBatch {
    /// The last offset of the producer's last data batch, or `None` if the log has only a marker of this producer.
    data: Option<Offset>,
    epoch: ProducerEpoch,
}

pub(crate) fn last_batches(producers: &ProducerState) -> BTreeMap<ProducerId, LastBatch> {
    let last = |(id, entry): (ProducerId, &crate::producer_state::ProducerEntry)| {
        let data = entry.last_batch().map(|batch| batch.last_offset);
        (id, LastBatch { data, epoch: entry.epoch })
    };
    producers.iter().map(last).collect()
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Retained {
    Nothing,
    /// The batch is retained byte for byte.
    Whole,
    Changed(Bytes),
}

#[derive(Debug)]
pub(crate) struct Filtered {
    pub(crate) retained: Retained,
    pub(crate) records_removed: u64,
    /// The entry for the transaction index, if this batch is an abort marker that is still needed.
    pub(crate) aborted: Option<AbortedTxn>,
}

/// Decides which records a round retains. It must see all batches of the round, in order.
#[derive(Debug)]
pub(crate) struct BatchFilter<'a> {
    pub(crate) keys: &'a OffsetMap,
    pub(crate) txns: &'a mut CleanedTxns,
    pub(crate) last_batches: &'a BTreeMap<ProducerId, LastBatch>,
    /// The latest leader epoch so far. The first batch of a later one is retained, because a replica that copies the log learns from it
    /// where that epoch began. Otherwise it would miss a follower's divergence there.
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) config: &'a Arc<LogConfig>,
    pub(crate) now_ms: i64,
    pub(crate) hold: TombstoneHold,
    pub(crate) tombstones: TombstoneEnds,
}

impl BatchFilter<'_> {
    /// Filters one batch. With `ends_segment`, at least an empty batch is retained, so that the segment keeps its end offset.
    pub(crate) fn filter(&mut self, batch: &RecordBatch, ends_segment: bool) -> Result<Filtered, RecordError> {
        let header = &batch.header;
        let mut aborted = None;
        let (is_discarded, is_unneeded_marker) = if header.is_control() {
            match self.txns.on_control(batch)? {
                Marker::Needed(txn) => {
                    aborted = txn;
                    (false, false)
                }
                Marker::Unneeded => (self.hold.releases(header, self.now_ms), true),
            }
        } else {
            (self.txns.on_data(header), false)
        };
        let begins_epoch = header.partition_leader_epoch > self.leader_epoch;
        self.leader_epoch = self.leader_epoch.max(header.partition_leader_epoch);
        // A gap stays, because the schema registry skips as many ids as it has offsets.
        let keep_empty = ends_segment || begins_epoch || self.is_last_of_producer(header) || header.is_gap();
        let found = if is_discarded {
            RetainedRecords::default()
        } else {
            self.select_records(batch)?
        };
        let is_expiring = is_unneeded_marker || found.has_tombstones;
        if is_expiring && header.record_count > 0 {
            self.tombstones.add(header, self.hold.has_expired(header, self.now_ms));
        }
        let retained = match found.records {
            0 if !keep_empty => Retained::Nothing,
            0 if header.record_count == 0 => Retained::Whole,
            0 => Retained::Changed(builder::emptied(header)),
            _ if header.delete_horizon().is_none() && is_expiring => {
                let horizon_ms = self.now_ms.saturating_add(self.config.delete_retention_ms);
                Retained::Changed(with_horizon(header, &found, horizon_ms, self.level(header)))
            }
            retained if retained == header.record_count => Retained::Whole,
            _ => Retained::Changed(found.to_batch(header, self.level(header))?),
        };
        Ok(Filtered {
            retained,
            records_removed: (header.record_count - found.records) as u64,
            aborted,
        })
    }

    fn is_last_of_producer(&self, header: &BatchHeader) -> bool {
        let last = self.last_batches.get(&header.producer_id).filter(|_| header.has_producer_id());
        last.is_some_and(|last| match last.data {
            Some(offset) => header.last_offset() == offset,
            // The producer has only markers left, so retain the one with its latest epoch, which fences the older epochs.
            None => header.is_control() && header.producer_epoch == last.epoch,
        })
    }

    fn select_records(&self, batch: &RecordBatch) -> Result<RetainedRecords, RecordError> {
        let header = &batch.header;
        let drops_tombstones = self.hold.releases(header, self.now_ms);
        RetainedRecords::of(batch, self.keys.end(), |record, offset| {
            let is_last = |key: &[u8]| self.keys.last(key).is_none_or(|last| offset >= last);
            let is_live = || record.key.is_some_and(is_last) && !(record.value.is_none() && drops_tombstones);
            header.is_control() || offset >= self.keys.end() || is_live()
        })
    }

    /// The topic's compression level, if the batch uses the topic's codec.
    fn level(&self, header: &BatchHeader) -> Option<i32> {
        match self.config.compression {
            CompressionSetting::Codec(codec, level) if header.compression() == Ok(codec) => level,
            _ => None,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct RetainedRecords {
    records: i32,
    has_tombstones: bool,
    timestamp_delta_max: i64,
    slices: Vec<Bytes>,
}

impl RetainedRecords {
    /// Selects records of a batch. A tombstone at or above `examined_end` does not count as one, so that it gets no delete horizon yet.
    pub(super) fn of(
        batch: &RecordBatch,
        examined_end: Offset,
        is_retained: impl Fn(&RecordView<'_>, Offset) -> bool,
    ) -> Result<RetainedRecords, RecordError> {
        let header = &batch.header;
        let bytes = batch
            .records(DecodeLimits {
                decompressed_bytes_max: limits::DECOMPRESSED_BYTES_MAX,
            })?
            .bytes()
            .clone();
        let mut retained = RetainedRecords::default();
        let mut offsets = RecordOffsets::of(header);
        let mut rest = &bytes[..];
        for found in 0..header.record_count {
            if rest.is_empty() {
                let declared = header.record_count;
                return Err(RecordError::Count { declared, found });
            }
            let before = rest;
            let view = RecordView::take(&mut rest)?;
            let offset = offsets.next(&view)?;
            if is_retained(&view, offset) {
                let start = bytes.len() - before.len();
                let end = bytes.len() - rest.len();
                retained.add(bytes.slice(start..end), &view, offset < examined_end && !header.is_control());
            }
        }
        if !rest.is_empty() {
            return Err(RecordError::TrailingBytes(rest.len()));
        }
        Ok(retained)
    }

    pub(super) fn count(&self) -> i32 {
        self.records
    }

    /// Builds a batch of the retained records, unchanged and with the original codec.
    pub(super) fn to_batch(&self, header: &BatchHeader, level: Option<i32>) -> Result<Bytes, RecordError> {
        if self.records == 0 {
            return Ok(builder::emptied(header));
        }
        let max_timestamp = match header.timestamp_type() {
            TimestampType::LogAppendTime => header.max_timestamp,
            TimestampType::CreateTime => header.base_timestamp.wrapping_add(self.timestamp_delta_max),
        };
        let shortened = BatchHeader {
            max_timestamp,
            record_count: self.records,
            ..*header
        };
        Ok(builder::recompress(&shortened, &self.slices.concat(), header.compression()?, level))
    }

    fn add(&mut self, slice: Bytes, view: &RecordView<'_>, is_data: bool) {
        self.timestamp_delta_max = if self.records == 0 {
            view.timestamp_delta
        } else {
            self.timestamp_delta_max.max(view.timestamp_delta)
        };
        self.records += 1;
        self.has_tombstones |= is_data && view.value.is_none();
        self.slices.push(slice);
    }
}

/// Builds a batch of the retained records with a delete horizon. The horizon replaces the base timestamp, so each record is re-encoded.
fn with_horizon(header: &BatchHeader, retained: &RetainedRecords, horizon_ms: i64, level: Option<i32>) -> Bytes {
    let codec = header.compression().expect("the records have been decompressed");
    let mut builder = RecordBatchBuilder::new()
        .compression(codec, level)
        .producer(header.producer_id, header.producer_epoch, header.base_sequence)
        .base_offset(header.base_offset)
        .leader_epoch(header.partition_leader_epoch)
        .delete_horizon(horizon_ms);
    let stamped = header.timestamp_type() == TimestampType::LogAppendTime;
    if stamped {
        builder = builder.log_append_time(header.max_timestamp);
    }
    if header.is_transactional() {
        builder = builder.transactional();
    }
    if header.is_control() {
        builder = builder.control();
    }
    for slice in &retained.slices {
        let view = RecordView::take(&mut &slice[..]).expect("it has been decoded before");
        let shared = |bytes: &[u8]| slice.slice_ref(bytes);
        let timestamp = if stamped {
            header.max_timestamp
        } else {
            header.base_timestamp.wrapping_add(view.timestamp_delta)
        };
        builder.append_record(&Record {
            offset: header.base_offset + i64::from(view.offset_delta),
            timestamp,
            key: view.key.map(shared),
            value: view.value.map(shared),
            headers: view
                .headers()
                .map(|(key, value)| dohle_protocol::record::Header {
                    key: shared(key),
                    value: value.map(shared),
                })
                .collect(),
        });
    }
    builder.last_offset(header.last_offset()).build()
}
