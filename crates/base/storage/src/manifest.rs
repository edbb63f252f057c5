//! The manifest of a log: a checksummed record of its segments, so that recovery can distinguish a lost file from a deleted one.
//!
//! Invariants:
//!
//! 1. The names of all listed segments are durable. All but the last are *sealed*: their records are durable, and their sizes final.
//! 2. The manifest changes before a listed segment is deleted, truncated or replaced, and before an append leaves a gap in the offsets.
//! 3. The manifest is valid only beside a guard file, which is removed before a program without manifests gets the log.
//!
//! `file` stores it, `partition_log/sealing` decides when, and `partition_log/recovery` compares it with the files.

pub(crate) mod file;

use bytes::{Buf, BufMut};
use dohle_protocol::batch::crc32c;
use dohle_protocol::id::{LeaderEpoch, Offset, TopicId};
use uuid::Uuid;

use crate::batch_epochs::BatchEpochs;
use crate::epoch_cache::{EpochCache, EpochStart};

pub use file::{ManifestUpdate, read, remove};

const MAGIC: &[u8; 8] = b"DOHLEMF0";

/// The durable description of a log: its offsets, leader epochs and segments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Manifest {
    pub topic_id: TopicId,
    /// The local log start offset. The metadata may have a later one.
    pub log_start: Offset,
    /// The records below this offset are durable.
    pub synced_end: Offset,
    /// No gap in the offsets precedes a batch that reaches this offset, including batches that are appended later.
    /// In a compacted log, it also bounds the records in whose favour others were removed.
    pub gaps_end: Offset,
    /// Whether the manifest was written at a clean shutdown, so that the last segment's entry is complete too.
    pub is_closed: bool,
    pub has_producers: bool,
    pub epochs: EpochCache,
    /// The segments by base offset. Empty while the log is being restarted at `log_start`.
    pub segments: Vec<SegmentEntry>,
    pub swap: Option<Swap>,
}

/// One segment in a [`Manifest`]. An unknown value matches any file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SegmentEntry {
    pub base_offset: Offset,
    pub size: Option<u64>,
    /// The CRC-32C of the transaction index. An absent file counts as empty.
    pub txn_index_crc: Option<u32>,
    pub indexes: Option<IndexSummary>,
    pub(crate) epochs: BatchEpochs,
}

/// The expected sizes and max timestamp of a segment's indexes, checked at their first use. Each lookup checks its entry against the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IndexSummary {
    pub offset_entries: u32,
    pub time_entries: u32,
    pub max_timestamp: i64,
}

/// A cleaned segment that may have replaced the segments from its base offset up to `end`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Swap {
    pub segment: SegmentEntry,
    pub end: Offset,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ManifestError {
    #[error("its checksum does not match")]
    Checksum,
    #[error("it has an unknown version")]
    Version,
    #[error("its content is invalid")]
    Malformed,
}

impl Manifest {
    pub fn encode(&self) -> Vec<u8> {
        let mut out = MAGIC.to_vec();
        out.put_u128(self.topic_id.0.as_u128());
        out.put_i64(self.log_start.0);
        out.put_i64(self.synced_end.0);
        out.put_i64(self.gaps_end.0);
        out.put_u8(self.is_closed.into());
        out.put_u8(self.has_producers.into());
        put_epoch_starts(&mut out, self.epochs.entries());
        out.put_u32(self.segments.len() as u32);
        self.segments.iter().for_each(|segment| segment.encode(&mut out));
        put_optional(&mut out, self.swap.as_ref(), |out, swap| {
            swap.segment.encode(out);
            out.put_i64(swap.end.0);
        });
        out.put_u32(crc32c(&out));
        out
    }

    pub fn decode(bytes: &[u8]) -> Result<Manifest, ManifestError> {
        strip_checksum(bytes).ok_or(ManifestError::Checksum)?;
        let (manifest, rest) = Manifest::decode_first(bytes)?;
        rest.is_empty().then_some(manifest).ok_or(ManifestError::Malformed)
    }

    /// Decodes the manifest at the start of `bytes`, and returns the bytes after it too.
    fn decode_first(bytes: &[u8]) -> Result<(Manifest, &[u8]), ManifestError> {
        let mut input = bytes.strip_prefix(MAGIC).ok_or(ManifestError::Version)?;
        let manifest = Manifest::decode_fields(&mut input).ok_or(ManifestError::Malformed)?;
        let crc = crc32c(&bytes[..bytes.len() - input.len()]);
        if input.try_get_u32().ok() != Some(crc) {
            return Err(ManifestError::Checksum);
        }
        let is_sorted = manifest.segments.is_sorted_by(|one, next| one.base_offset < next.base_offset);
        is_sorted.then_some((manifest, input)).ok_or(ManifestError::Malformed)
    }

    fn decode_fields(input: &mut &[u8]) -> Option<Manifest> {
        Some(Manifest {
            topic_id: TopicId(Uuid::from_u128(input.try_get_u128().ok()?)),
            log_start: get_offset(input)?,
            synced_end: get_offset(input)?,
            gaps_end: get_offset(input)?,
            is_closed: get_bool(input)?,
            has_producers: get_bool(input)?,
            epochs: get_epochs(input)?,
            segments: (0..input.try_get_u32().ok()?)
                .map(|_| SegmentEntry::decode(input))
                .collect::<Option<_>>()?,
            swap: get_optional(input, |input| {
                Some(Swap {
                    segment: SegmentEntry::decode(input)?,
                    end: get_offset(input)?,
                })
            })?,
        })
    }

    /// Panics rather than store a manifest that recovery would misread.
    fn assert_consistent(&self) {
        let is_ordered = self.segments.is_sorted_by(|one, next| one.base_offset < next.base_offset);
        assert!(is_ordered, "the segments are out of order: {self:?}");
        let is_durable = match self.segments.last() {
            Some(last) => last.base_offset <= self.synced_end,
            None => self.log_start == self.synced_end,
        };
        assert!(is_durable, "unsynced records are sealed: {self:?}");
        let is_described = self.segments.last().is_some_and(|last| last.size.is_some());
        assert!(
            self.is_closed || !is_described,
            "only a closed log's last segment has a final size: {self:?}"
        );
        let is_swap_valid = self.swap.as_ref().is_none_or(|swap| swap.segment.base_offset < swap.end);
        assert!(is_swap_valid, "the swap replaces nothing: {self:?}");
    }

    fn first_offset(&self) -> Offset {
        self.segments.first().map_or(Offset::ZERO, |first| first.base_offset)
    }

    pub(crate) fn position(&self, base_offset: Offset) -> Option<usize> {
        self.segments.binary_search_by_key(&base_offset, |entry| entry.base_offset).ok()
    }
}

impl SegmentEntry {
    /// An entry with only the base offset, which matches any files.
    pub(crate) fn named(base_offset: Offset) -> SegmentEntry {
        SegmentEntry {
            base_offset,
            size: None,
            txn_index_crc: None,
            indexes: None,
            epochs: BatchEpochs::default(),
        }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.put_i64(self.base_offset.0);
        put_optional(out, self.size, BufMut::put_u64);
        put_optional(out, self.txn_index_crc, BufMut::put_u32);
        put_optional(out, self.indexes, |out, indexes| {
            out.put_u32(indexes.offset_entries);
            out.put_u32(indexes.time_entries);
            out.put_i64(indexes.max_timestamp);
        });
        put_epoch_starts(out, &self.epochs.runs);
    }

    fn decode(input: &mut &[u8]) -> Option<SegmentEntry> {
        Some(SegmentEntry {
            base_offset: get_offset(input)?,
            size: get_optional(input, |input| input.try_get_u64().ok())?,
            txn_index_crc: get_optional(input, |input| input.try_get_u32().ok())?,
            indexes: get_optional(input, |input| {
                Some(IndexSummary {
                    offset_entries: input.try_get_u32().ok()?,
                    time_entries: input.try_get_u32().ok()?,
                    max_timestamp: input.try_get_i64().ok()?,
                })
            })?,
            epochs: BatchEpochs {
                runs: get_epoch_starts(input)?,
            },
        })
    }
}

/// The bytes before the CRC-32C at the end, if they match it.
pub(crate) fn strip_checksum(bytes: &[u8]) -> Option<&[u8]> {
    let (content, crc) = bytes.split_last_chunk()?;
    (crc32c(content) == u32::from_be_bytes(*crc)).then_some(content)
}

fn put_optional<T>(out: &mut Vec<u8>, value: Option<T>, put: impl FnOnce(&mut Vec<u8>, T)) {
    out.put_u8(value.is_some().into());
    if let Some(value) = value {
        put(out, value);
    }
}

fn get_optional<T>(input: &mut &[u8], get: impl FnOnce(&mut &[u8]) -> Option<T>) -> Option<Option<T>> {
    if get_bool(input)? { get(input).map(Some) } else { Some(None) }
}

fn get_bool(input: &mut &[u8]) -> Option<bool> {
    input.try_get_u8().ok().filter(|byte| *byte <= 1).map(|byte| byte == 1)
}

fn get_offset(input: &mut &[u8]) -> Option<Offset> {
    input.try_get_i64().ok().filter(|offset| *offset >= 0).map(Offset)
}

pub(crate) fn put_epoch_starts(out: &mut Vec<u8>, starts: &[EpochStart]) {
    out.put_u32(starts.len() as u32);
    for start in starts {
        out.put_i32(start.epoch.0);
        out.put_i64(start.start_offset.0);
    }
}

pub(crate) fn get_epoch_starts(input: &mut &[u8]) -> Option<Vec<EpochStart>> {
    let mut starts = Vec::new();
    for _ in 0..input.try_get_u32().ok()? {
        starts.push(EpochStart {
            epoch: LeaderEpoch(input.try_get_i32().ok()?),
            start_offset: get_offset(input)?,
        });
    }
    starts
        .is_sorted_by(|one, next| one.start_offset < next.start_offset)
        .then_some(starts)
}

fn get_epochs(input: &mut &[u8]) -> Option<EpochCache> {
    let starts = get_epoch_starts(input)?;
    let mut epochs = EpochCache::default();
    for start in &starts {
        epochs.assign(start.epoch, start.start_offset);
    }
    // `assign` drops entries that do not increase, so a difference means malformed input.
    (epochs.entries() == starts).then_some(epochs)
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;

    use super::*;

    type EntryFields = (Option<u64>, Option<u32>, Option<(u32, u32, i64)>, [(u8, i32); 3]);

    fn entry((base_offset, (size, txn_index_crc, indexes, runs)): (i64, EntryFields)) -> SegmentEntry {
        let mut epochs = BatchEpochs::default();
        for (offset, epoch) in runs {
            epochs.record(Offset(offset.into()), LeaderEpoch(epoch));
        }
        SegmentEntry {
            epochs,
            base_offset: Offset(base_offset),
            size,
            txn_index_crc,
            indexes: indexes.map(|(offset_entries, time_entries, max_timestamp)| IndexSummary {
                offset_entries,
                time_entries,
                max_timestamp,
            }),
        }
    }

    prop_compose! {
        fn manifests()(
            (id, is_closed, has_producers) in any::<(u128, bool, bool)>(),
            (start, end) in (0..i64::MAX, 0..i64::MAX),
            starts in vec((0..i32::MAX, 0..i64::MAX), 0..8),
            segments in btree_map(0..i64::MAX, any::<EntryFields>(), 0..8),
            swap in any::<Option<EntryFields>>(),
        ) -> Manifest {
            let mut epochs = EpochCache::default();
            for (epoch, offset) in starts {
                epochs.assign(LeaderEpoch(epoch), Offset(offset));
            }
            Manifest {
                topic_id: TopicId(Uuid::from_u128(id)),
                log_start: Offset(start),
                synced_end: Offset(end),
                gaps_end: Offset(end / 2),
                is_closed,
                has_producers,
                epochs,
                segments: segments.into_iter().map(entry).collect(),
                swap: swap.map(|fields| Swap { segment: entry((start, fields)), end: Offset(end) }),
            }
        }
    }

    proptest! {
        #[test]
        fn a_manifest_is_read_back_unless_it_is_cut_or_a_bit_flips(manifest in manifests(), at in any::<usize>()) {
            let mut bytes = manifest.encode();
            prop_assert_eq!(Manifest::decode(&bytes), Ok(manifest));
            let position = at / 8 % bytes.len();
            prop_assert!(Manifest::decode(&bytes[..position]).is_err());
            bytes[position] ^= 1 << (at % 8);
            prop_assert_eq!(Manifest::decode(&bytes), Err(ManifestError::Checksum));
        }

        #[test]
        fn other_content_with_a_valid_checksum_is_refused_or_read_exactly(manifest in manifests(), (at, byte) in any::<(usize, u8)>()) {
            let mut bytes = strip_checksum(&manifest.encode()).unwrap().to_vec();
            let position = at % bytes.len();
            bytes[position] = byte;
            bytes.put_u32(crc32c(&bytes));
            if let Ok(decoded) = Manifest::decode(&bytes) {
                prop_assert_eq!(decoded.encode(), bytes);
            }
        }
    }
}
