//! The result of a read for a fetch: the first batches, and the location of the rest, which are read while they are sent.

use std::sync::Arc;

use bytes::Bytes;
use dohle_protocol::batch::HEADER_BYTES;
use dohle_protocol::id::Offset;

use super::{Piece, ReadError, ReadRequest, ReadView, Window, find_anew};
use crate::limits;
use crate::read_ends::ReadEnd;
use crate::scan::{InvalidBatch, ScanError};
use crate::segment::Segment;
use crate::stored_batches::{StoredBatches, StoredBatchesError};

/// Whole batches; none if there is nothing below the bound, or the first batch does not fit.
#[derive(Debug, Clone)]
pub struct Found {
    /// The first of them.
    pub records: Bytes,
    /// Those behind them.
    pub stored: Option<StoredBatches>,
    /// Where to go on reading: the offset after the last batch; the requested offset if there is none.
    pub next_offset: Offset,
}

impl ReadView {
    /// Like [`ReadView::read`], but no more than `memory_max` bytes are read, and the request may ask for as many as it likes. Blocks.
    pub fn find(&self, request: ReadRequest, memory_max: usize) -> Result<Found, ReadError> {
        let found = self.look(request, |segment, request| {
            find_in(segment, request, memory_max, self.is_recent(request))
        })?;
        Ok(found.unwrap_or(Found {
            records: Bytes::new(),
            stored: None,
            next_offset: request.offset,
        }))
    }
}

fn find_in(segment: &Arc<Segment>, request: ReadRequest, memory_max: usize, is_recent: bool) -> Result<Piece<Found>, ScanError> {
    let in_memory = ReadRequest {
        max_bytes: request.max_bytes.min(memory_max),
        ..request
    };
    let window = find_anew(
        segment,
        in_memory,
        memory_max.max(limits::APPROACH_BYTES).saturating_add(HEADER_BYTES),
    )?;
    let Some(first) = window.first else { return Ok(Piece::End) };
    let first_bytes = first.size_in_bytes();
    if first.last_offset() >= request.upper_bound || (first_bytes > request.max_bytes && !request.min_one_batch) {
        return Ok(Piece::Refused);
    }
    let (truncations, is_recent) = (window.truncations, is_recent && window.is_near_end());
    let (mut position, mut records, mut next_offset) = (window.position, Bytes::new(), request.offset);
    if first_bytes <= memory_max {
        match window.collect(in_memory, is_recent)? {
            Piece::Batches(read) => (records, next_offset) = (read.records, read.next_offset),
            Piece::Refused => return Ok(Piece::Refused),
            Piece::End => return Ok(Piece::End),
        }
        position += records.len() as u64;
    }
    let bytes_max = match records.len() {
        0 => request.max_bytes.max(first_bytes),
        read => request.max_bytes.saturating_sub(read),
    };
    let is_damaged = segment.read_ends().is_damaged();
    // What fits into memory has been read; and what may be damaged is looked at before anything of it is sent.
    let bytes_max = match (is_damaged, records.is_empty()) {
        (false, true) => bytes_max,
        (false, false) if request.max_bytes > memory_max => bytes_max,
        (true, true) => first_bytes,
        (_, false) => 0,
    };
    let walk = Window::at(position, segment, truncations);
    let end = walk.pass(position.saturating_add(bytes_max as u64), request.upper_bound, next_offset)?;
    let mut stored = None;
    if end.position > position {
        let batches = StoredBatches::new(segment, position, end.position, truncations, !is_recent);
        if is_damaged && !is_readable(&batches, position)? {
            return Ok(Piece::Refused);
        }
        segment.read_ends().note(next_offset, end, truncations);
        next_offset = end.offset;
        stored = Some(batches);
    }
    Ok(Piece::Batches(Found {
        records,
        stored,
        next_offset,
    }))
}

/// False if somebody has cut the file meanwhile.
fn is_readable(batches: &StoredBatches, position: u64) -> Result<bool, ScanError> {
    match batches.check() {
        Ok(()) => Ok(true),
        Err(StoredBatchesError::Deleted | StoredBatchesError::Truncated) => Ok(false),
        Err(StoredBatchesError::Io(error)) => Err(ScanError::Io(error)),
        Err(StoredBatchesError::Overlap { base, last, expected }) => Err(ScanError::Invalid {
            position,
            reason: InvalidBatch::Offsets { base, last, expected },
        }),
        Err(StoredBatchesError::Epoch { base, epoch }) => Err(ScanError::Invalid {
            position,
            reason: InvalidBatch::Epoch { base, epoch },
        }),
        Err(StoredBatchesError::Damaged { reason, .. }) => Err(ScanError::Invalid {
            position,
            reason: reason.into(),
        }),
    }
}

impl Window<'_> {
    /// Goes over the batches that end no further than `limit` and lie below the bound, and reads little more than the headers of the last. `offset`
    /// is the one that comes before the first of them. Returns where they end.
    fn pass(mut self, limit: u64, upper_bound: Offset, mut offset: Offset) -> Result<ReadEnd, ScanError> {
        if limit - self.position > limits::APPROACH_BYTES as u64 {
            self.follow_index(limit, upper_bound, &mut offset)?;
        }
        let mut batch_bytes = None;
        // Where the last batch began, if there was a gap before it.
        let mut after_gap = None;
        while self.position < limit.min(self.size) {
            if self.bytes.len() < HEADER_BYTES {
                self.fill(limits::APPROACH_BYTES)?;
            }
            // What is damaged ends the batches before it; whoever begins there is told.
            let Ok(header) = self.header() else { break };
            if let Some(before) = after_gap.filter(|_| header.base_offset < offset) {
                // Its base offset is wrong, or that of this one.
                (self.position, offset) = before;
                break;
            }
            let bytes = header.size_in_bytes();
            if self.position + bytes as u64 > limit || header.last_offset() >= upper_bound {
                batch_bytes = Some(bytes);
                break;
            }
            after_gap = (header.base_offset > offset).then_some((self.position, offset));
            offset = header.next_offset();
            self.skip(bytes);
        }
        Ok(ReadEnd {
            offset,
            position: self.position,
            batch_bytes,
        })
    }

    /// Goes to the last batch in the index that the limits allow, if that is one.
    fn follow_index(&mut self, limit: u64, upper_bound: Offset, offset: &mut Offset) -> Result<(), ScanError> {
        let Some((position, last_offset)) = self.segment.last_indexed(limit, upper_bound)? else {
            return Ok(());
        };
        if position <= self.position || position >= self.size {
            return Ok(());
        }
        let before = (self.position, self.bytes.clone());
        self.position = position;
        self.fill(limits::APPROACH_BYTES)?;
        match self.header() {
            Ok(header) if header.last_offset() == last_offset => *offset = header.base_offset,
            Ok(_) | Err(ScanError::Invalid { .. }) => (self.position, self.bytes) = before,
            Err(error) => return Err(error),
        }
        Ok(())
    }
}
