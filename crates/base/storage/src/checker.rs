//! Verifies a segment batch by batch, and finds where valid batches continue after corruption.
//!
//! A batch is intact if it matches its checksum, its offsets fit between those of its neighbours, and it has the leader epoch that it was
//! written with. The checksum covers neither the base offset nor the epoch.
//! An intact message of format 0 or 1 ends the check with an [`OldFormat`] error, and is never reported as damage.

mod tail;

use std::fmt;
use std::io;
use std::ops::Range;
use std::path::PathBuf;

use bytes::Bytes;
use dohle_protocol::batch::{BatchError, BatchHeader, ChecksumWalk, HEADER_BYTES, LOG_OVERHEAD_BYTES, RecordBatch};
use dohle_protocol::compression::Compression;
use dohle_protocol::control_record::EndTxnMarker;
use dohle_protocol::id::{LeaderEpoch, Offset};

use crate::disk::DiskFile;
use crate::limits;
use crate::old_format::{self, MessageHeader, OldFormat};
use crate::scan::{InvalidBatch, ScanError};
use crate::segment::Segment;
use crate::transient_error::TransientError;

pub(crate) use tail::{TailEvidence, Writer};

/// The smallest unit that a disk writes.
const SECTOR_BYTES: u64 = 512;
/// The size of a batch's base offset. A shorter run of zeros proves nothing, because most intact batches start with one.
const BASE_OFFSET_BYTES: u64 = 8;

/// A corrupt range of a segment, between two intact batches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Damage {
    pub path: PathBuf,
    pub bytes: Range<u64>,
    /// The offsets that the corrupt bytes may have held.
    pub offsets: Range<Offset>,
    pub reason: String,
    /// Whether the range may hold a batch with a valid checksum: one with a wrong offset or epoch, or one inside a record's value.
    pub(crate) may_hold_batches: bool,
    /// Whether the file ends within the first corrupt batch.
    pub(crate) is_short: bool,
    /// Whether only the leader epoch of the first corrupt batch is wrong.
    pub(crate) has_wrong_epoch: bool,
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (path, Damage { bytes, offsets, .. }) = (self.path.display(), self);
        write!(f, "{path} is corrupt between bytes {} and {}", bytes.start, bytes.end)?;
        if !offsets.is_empty() {
            write!(f, ", which held the offsets {} to {}", offsets.start, offsets.end - 1)?;
        }
        write!(f, ": {}", self.reason)
    }
}

#[derive(Debug)]
pub(crate) enum Checked {
    /// An intact batch, with its position in the file.
    Intact(u64, BatchHeader),
    Damaged(Damage),
}

/// Iterates over a segment's batches and corrupt ranges. Its memory is bounded even if length fields are corrupt.
pub(crate) struct Checker<'a> {
    segment: &'a Segment,
    size: u64,
    /// The segment's end offset, or `i64::MAX` if it is unknown.
    end_offset: Offset,
    position: u64,
    next_offset: Offset,
    /// What other files say about the offsets and epochs of a segment that may not have been synced. Set only during recovery.
    tail: Option<&'a TailEvidence>,
    previous_epoch: LeaderEpoch,
    bypasses_cache: bool,
    buffer: Bytes,
    buffer_position: u64,
    rewritten_to: u64,
}

impl<'a> Checker<'a> {
    pub(crate) fn new(segment: &'a Segment, end_offset: Option<Offset>) -> Checker<'a> {
        Checker {
            segment,
            size: segment.size(),
            end_offset: end_offset.unwrap_or(Offset(i64::MAX)),
            position: 0,
            next_offset: segment.base_offset(),
            tail: None,
            previous_epoch: LeaderEpoch::NONE,
            bypasses_cache: false,
            buffer: Bytes::new(),
            buffer_position: 0,
            rewritten_to: 0,
        }
    }

    /// Starts with the batch at `position`, which must not begin below `next_offset`.
    pub(crate) fn resume(mut self, position: u64, next_offset: Offset) -> Checker<'a> {
        self.position = position;
        self.next_offset = next_offset;
        self
    }

    /// Prepares the check of a segment that may not have been synced, and that follows a batch of `previous_epoch`.
    pub(crate) fn recovering(mut self, tail: &'a TailEvidence, previous_epoch: LeaderEpoch) -> Checker<'a> {
        self.tail = Some(tail);
        self.previous_epoch = previous_epoch;
        self
    }

    pub(crate) fn previous_epoch(&self) -> LeaderEpoch {
        self.previous_epoch
    }

    /// Stops the check at the file position `end`.
    pub(crate) fn within(mut self, end: u64) -> Checker<'a> {
        self.size = self.size.min(end);
        self
    }

    /// Fails unless the next batch is intact.
    pub(crate) fn verify_next(&mut self) -> Result<BatchHeader, ScanError> {
        let position = self.position;
        self.batch_at(position)?.map_err(|reason| ScanError::Invalid { position, reason })
    }

    pub(crate) fn bypass_cache(mut self, bypasses_cache: bool) -> Checker<'a> {
        self.bypasses_cache = bypasses_cache;
        self
    }

    /// The position and next offset, from which [`Checker::resume`] can continue.
    pub(crate) fn progress(&self) -> (u64, Offset) {
        (self.position, self.next_offset)
    }

    /// Uses the index to find the first intact batch or corrupt range that reaches `offset`.
    pub(crate) fn seek(segment: &Segment, offset: Offset, end_offset: Option<Offset>) -> io::Result<Option<Checked>> {
        let mut checker = Checker::new(segment, end_offset);
        // Start from an intact batch, so that the first offset of any damage is known.
        let mut below = offset;
        while below >= segment.base_offset() {
            let lookup = segment.unverified_lookup(below)?;
            let is_start = |header: BatchHeader| header.base_offset <= lookup.offset_max;
            if lookup.position == 0 || checker.batch_at(lookup.position)?.is_ok_and(is_start) {
                checker.position = lookup.position;
                break;
            }
            below = below.min(lookup.offset_max) - 1;
        }
        loop {
            let checked = checker.next()?;
            if checked.is_none() || checker.next_offset > offset {
                return Ok(checked);
            }
        }
    }

    /// Reads on to the end, or to the first damage.
    pub(crate) fn finds_no_damage(mut self) -> io::Result<bool> {
        loop {
            match self.next()? {
                Some(Checked::Intact(..)) => {}
                other => return Ok(other.is_none()),
            }
        }
    }

    pub(crate) fn next(&mut self) -> io::Result<Option<Checked>> {
        let position = self.position;
        if position >= self.size {
            return Ok(None);
        }
        let reason = match self.batch_at(position)? {
            Ok(header) => {
                self.position += header.size_in_bytes() as u64;
                self.next_offset = header.next_offset();
                self.previous_epoch = header.partition_leader_epoch;
                return Ok(Some(Checked::Intact(position, header)));
            }
            Err(reason) => reason,
        };
        self.refuse_old_format(position)?;
        let mut has_candidates = false;
        let (end, end_offset) = self
            .next_intact(position, &mut has_candidates)?
            .unwrap_or((self.size, self.end_offset));
        let damage = Damage {
            path: self.segment.log().path(),
            bytes: position..end,
            offsets: self.next_offset..end_offset.max(self.next_offset),
            reason: reason.to_string(),
            may_hold_batches: has_candidates || !matches!(reason, InvalidBatch::Format(_)),
            has_wrong_epoch: matches!(reason, InvalidBatch::Epoch { .. }),
            is_short: end == self.size && matches!(reason, InvalidBatch::Format(BatchError::Cut { .. })),
        };
        (self.position, self.next_offset) = (end, damage.offsets.end);
        Ok(Some(Checked::Damaged(damage)))
    }

    /// The transaction marker in the intact batch at `position`, if it has one.
    pub(crate) fn marker(&mut self, position: u64, header: BatchHeader) -> io::Result<Option<EndTxnMarker>> {
        if !header.is_control() {
            return Ok(None);
        }
        Ok(EndTxnMarker::from_batch(&self.batch(position, header)?).ok().flatten())
    }

    /// The whole intact batch at `position`.
    pub(crate) fn batch(&mut self, position: u64, header: BatchHeader) -> io::Result<RecordBatch> {
        let mut bytes = self.read(position, header.size_in_bytes())?;
        if bytes.len() < header.size_in_bytes() {
            bytes = self.segment.log().read_at(position, header.size_in_bytes())?;
        }
        bytes.truncate(header.size_in_bytes());
        Ok(RecordBatch { header, bytes })
    }

    /// Writes the batch at `position`, which has just been checked, over itself, so that the next sync makes it durable.
    ///
    /// Linux marks the pages that it has failed to write as clean. They stay readable, also after a restart, but no sync writes them.
    pub(crate) fn rewrite(&mut self, position: u64) -> io::Result<()> {
        let file = self.segment.log();
        self.rewritten_to = self.rewritten_to.max(position);
        while self.rewritten_to < self.position {
            // Take the whole buffer, so that the following batches need no write of their own.
            let (at, bytes) = (self.rewritten_to, self.read(self.rewritten_to, 1)?);
            if bytes.is_empty() {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            if let Err(error) = file.write_at(at, &bytes) {
                // A full copy-on-write file system cannot overwrite. That does no harm if the disk has the bytes.
                let is_full = TransientError::of(&error) == Some(TransientError::DiskSpace);
                if !is_full || file.read_uncached(at, bytes.len())? != bytes {
                    return Err(error);
                }
            }
            self.rewritten_to += bytes.len() as u64;
        }
        Ok(())
    }

    /// Whether the damage looks like an unsynced write after a power cut: the file ends early or in zeros, or has zeroed sectors.
    pub(crate) fn is_lost_write(&mut self, damage: &Damage) -> io::Result<bool> {
        // Two zeros are required, because most intact batches end in one.
        let ends_in_zeros = damage.bytes.end == self.size && self.is_zeroed(self.size.saturating_sub(2)..self.size)?;
        Ok(damage.is_short || ends_in_zeros || self.has_zeroed_sector(damage)?)
    }

    fn has_zeroed_sector(&mut self, damage: &Damage) -> io::Result<bool> {
        if self.has_lost_start_of_base_offset(damage)? {
            return Ok(true);
        }
        let mut start = damage.bytes.start;
        loop {
            let end = (start + 1).next_multiple_of(SECTOR_BYTES);
            // A lost sector can end in the leading zeros of the next base offset, which leaves that batch intact.
            if start >= damage.bytes.end || end > self.size {
                return Ok(false);
            }
            if end - start >= BASE_OFFSET_BYTES && self.is_zeroed(start..end)? {
                return Ok(true);
            }
            start = end;
        }
    }

    /// The end offset of the corrupt batches at the end of the file, if they were written completely, and so may have been acknowledged.
    pub(crate) fn end_of_complete_batches(&mut self, damage: &Damage) -> io::Result<Option<Offset>> {
        if damage.bytes.end != self.size || self.has_zeroed_sector(damage)? {
            return Ok(None);
        }
        let (mut position, mut end) = (damage.bytes.start, damage.offsets.start);
        let mut intact_zeros_max = 0;
        while position < self.size {
            // The header is unverified, so its two counts of the records have to agree.
            let header = BatchHeader::parse(&self.read(position, HEADER_BYTES)?).ok();
            let is_plausible = |header: &BatchHeader| header.record_count > 0 && header.record_count - 1 == header.last_offset_delta;
            let Some(header) = header.filter(is_plausible) else {
                return Ok(None);
            };
            position += header.size_in_bytes() as u64;
            end = Offset(end.0.saturating_add(header.record_count.into()));
            // A record ends in a zero. An lz4 frame adds four, and gzip ends with a 32-bit length.
            intact_zeros_max = match header.compression() {
                Ok(Compression::Lz4) => 5,
                Ok(Compression::Gzip) => 3,
                _ => 1,
            };
        }
        if position != self.size {
            return Ok(None);
        }
        let last_sector = (self.size - 1) / SECTOR_BYTES * SECTOR_BYTES;
        let is_torn = self.is_zeroed(last_sector.max(self.size - intact_zeros_max - 1)..self.size)?;
        Ok((!is_torn).then_some(end))
    }

    /// Whether a sector ends within the damaged batch's base offset, and has zeros where that offset must have other bytes.
    fn has_lost_start_of_base_offset(&mut self, damage: &Damage) -> io::Result<bool> {
        let start = damage.bytes.start;
        let lost_bytes = start.next_multiple_of(SECTOR_BYTES) - start;
        if !(1..BASE_OFFSET_BYTES).contains(&lost_bytes) {
            return Ok(false);
        }
        // The batch may have begun at a higher offset, if it was copied from a compacted log.
        let lost_digits = damage.offsets.start.0 >> (8 * (BASE_OFFSET_BYTES - lost_bytes));
        Ok(lost_digits != 0 && self.is_zeroed(start..self.size.min(start + lost_bytes))?)
    }

    fn is_zeroed(&mut self, range: Range<u64>) -> io::Result<bool> {
        let mut is_zeroed = true;
        self.for_each_piece(range, |piece| is_zeroed &= piece.iter().all(|byte| *byte == 0))?;
        Ok(is_zeroed)
    }

    /// The header of the batch at `position`, or why that batch is not intact.
    fn batch_at(&mut self, position: u64) -> io::Result<Result<BatchHeader, InvalidBatch>> {
        let header = match BatchHeader::parse(&self.read(position, HEADER_BYTES)?) {
            Ok(header) => header,
            Err(reason) => return Ok(Err(reason.into())),
        };
        if let Err(reason) = self.verify(position, header)? {
            return Ok(Err(reason.into()));
        }
        let (base, last, expected) = (header.base_offset, header.last_offset(), self.next_offset);
        let mut fits = self.may_be_next(&header);
        if fits && base > expected {
            // Compaction leaves gaps. A corrupt, too high base offset leaves one too, but also makes the batch overlap the next.
            let following = self.header_after(position, &header)?;
            let overlaps_next = following.is_some_and(|following| (expected..=last).contains(&following.base_offset));
            let overlaps_end = expected < self.end_offset && last >= self.end_offset;
            // Judge a gap only at the current position: in a search after damage, `expected` is not where the previous batch ends.
            let is_unconfirmed = following.is_none() && position == self.position;
            let is_unannounced = is_unconfirmed && self.tail.is_some_and(|tail| last >= tail.gaps_end);
            fits = !overlaps_next && !overlaps_end && !is_unannounced;
        }
        if !fits {
            return Ok(Err(InvalidBatch::Offsets { base, last, expected }));
        }
        let Some(tail) = self.tail.filter(|tail| base >= tail.listed_end) else {
            return Ok(self.segment.verify_epoch(&header).map(|()| header));
        };
        let epoch = header.partition_leader_epoch;
        if epoch != self.previous_epoch {
            let next = self.header_after(position, &header)?;
            let second = match &next {
                Some(next) => self.header_after(position + header.size_in_bytes() as u64, next)?,
                None => None,
            };
            let following = [next, second].map(|header| Some(header?.partition_leader_epoch));
            if !tail.allows_epoch(self.previous_epoch, &header, following) {
                return Ok(Err(InvalidBatch::Epoch { base, epoch }));
            }
        }
        Ok(Ok(header))
    }

    /// The unverified header that follows the batch at `position`.
    fn header_after(&mut self, position: u64, header: &BatchHeader) -> io::Result<Option<BatchHeader>> {
        Ok(BatchHeader::parse(&self.read(position + header.size_in_bytes() as u64, HEADER_BYTES)?).ok())
    }

    fn may_be_next(&self, header: &BatchHeader) -> bool {
        let (base, last) = (header.base_offset, header.last_offset());
        base >= self.next_offset && last >= base && last.0 < i64::MAX && self.segment.can_hold(last)
    }

    /// Verifies the length and checksum of the batch at `position`, using `header` instead of the stored header.
    fn verify(&mut self, position: u64, header: BatchHeader) -> io::Result<Result<(), BatchError>> {
        let (needed, have) = (header.size_in_bytes(), (self.size - position) as usize);
        if needed > have {
            return Ok(Err(BatchError::Cut { needed, have }));
        }
        let mut walk = ChecksumWalk::default();
        let mut outcome = walk.follow(&header.to_bytes());
        let is_whole = self.for_each_piece(position + HEADER_BYTES as u64..position + needed as u64, |piece| {
            outcome = outcome.and_then(|_| walk.follow(piece));
        })?;
        Ok(if is_whole {
            outcome.map(drop)
        } else {
            Err(BatchError::Cut { needed, have })
        })
    }

    /// Fails if an intact message of format 0 or 1 is at `position`.
    fn refuse_old_format(&mut self, position: u64) -> io::Result<()> {
        let header = MessageHeader::parse(&self.read(position, HEADER_BYTES)?);
        let Some(header) = header.filter(|header| header.size <= self.size - position) else {
            return Ok(());
        };
        let mut crc = flate2::Crc::new();
        let covered = position + old_format::MAGIC_AT as u64..position + header.size;
        if !self.for_each_piece(covered, |piece| crc.update(piece))? || crc.sum() != header.crc {
            return Ok(());
        }
        let found = OldFormat {
            path: self.segment.log().path(),
            position,
            offset: header.offset,
            magic: header.magic,
        };
        Err(io::Error::new(io::ErrorKind::Unsupported, found))
    }

    /// The position and base offset of the first intact batch after the corrupt one at position `damaged`.
    fn next_intact(&mut self, damaged: u64, has_candidates: &mut bool) -> io::Result<Option<(u64, Offset)>> {
        let header = BatchHeader::parse(&self.read(damaged, HEADER_BYTES)?).ok();
        let declared_end = header.map_or(damaged, |header| damaged + header.size_in_bytes() as u64);
        // Usually only the records are corrupt, and the length field is right.
        if (damaged + 1..self.size).contains(&declared_end)
            && let Ok(next) = self.batch_at(declared_end)?
            && next.base_offset <= self.next_offset + header.map_or(0, |header| i64::from(header.last_offset_delta)) + 1
        {
            return Ok(Some((declared_end, next.base_offset)));
        }
        let mut position = damaged;
        for _ in 0..limits::RESYNC_CANDIDATES_MAX {
            let Some(candidate) = self.next_candidate(position + 1)? else {
                break;
            };
            position = candidate;
            *has_candidates = true;
            // A record's value may itself be a batch. A real batch begins inside the corrupt one only if the length field is wrong.
            if let Some(header) = header.filter(|_| position < declared_end) {
                let batch_length = (position - damaged) as i32 - LOG_OVERHEAD_BYTES as i32;
                if position - damaged < HEADER_BYTES as u64 || self.verify(damaged, BatchHeader { batch_length, ..header })?.is_err() {
                    continue;
                }
            }
            self.refuse_old_format(position)?;
            if let Ok(next) = self.batch_at(position)? {
                return Ok(Some((position, next.base_offset)));
            }
        }
        Ok(None)
    }

    /// The first position from `position` on whose bytes look like the header of a batch or old message of this segment.
    fn next_candidate(&mut self, mut position: u64) -> io::Result<Option<u64>> {
        loop {
            let bytes = self.read(position, HEADER_BYTES)?;
            if bytes.is_empty() {
                return Ok(None);
            }
            // A header that straddles the end of the buffer is examined after the next read.
            let starts = if bytes.len() < HEADER_BYTES {
                bytes.len()
            } else {
                bytes.len() - HEADER_BYTES + 1
            };
            let is_candidate = |at: &usize| {
                let rest = &bytes[*at..];
                let left = self.size - position - *at as u64;
                match rest.get(old_format::MAGIC_AT) {
                    Some(0 | 1) => MessageHeader::parse(rest).is_some_and(|header| {
                        header.size <= left && header.offset >= self.next_offset && self.segment.can_hold(header.offset)
                    }),
                    Some(2) => {
                        BatchHeader::parse(rest).is_ok_and(|header| header.size_in_bytes() as u64 <= left && self.may_be_next(&header))
                    }
                    _ => false,
                }
            };
            if let Some(at) = (0..starts).find(is_candidate) {
                return Ok(Some(position + at as u64));
            }
            position += starts as u64;
        }
    }

    /// Passes the bytes of `range` to `take`, in pieces. Returns false if the file ends before the range does.
    fn for_each_piece(&mut self, mut range: Range<u64>, mut take: impl FnMut(&[u8])) -> io::Result<bool> {
        while !range.is_empty() {
            let piece = self.read(range.start, 1)?;
            if piece.is_empty() {
                return Ok(false);
            }
            let length = piece.len().min((range.end - range.start) as usize);
            take(&piece[..length]);
            range.start += length as u64;
        }
        Ok(true)
    }

    /// Reads at least `length` bytes from `position` on, unless the segment ends earlier.
    fn read(&mut self, position: u64, length: usize) -> io::Result<Bytes> {
        let remaining = self.size.saturating_sub(position) as usize;
        if remaining == 0 {
            return Ok(Bytes::new());
        }
        let buffer_end = self.buffer_position + self.buffer.len() as u64;
        if position < self.buffer_position || position + length.min(remaining) as u64 > buffer_end {
            let file = self.segment.log();
            let length = remaining.min(limits::CHECK_CHUNK_BYTES);
            self.buffer = if self.bypasses_cache {
                file.read_uncached(position, length)?
            } else {
                file.read_at(position, length)?
            };
            self.buffer_position = position;
        }
        Ok(self.buffer.slice((position - self.buffer_position) as usize..))
    }
}
