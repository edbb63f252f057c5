//! A snapshot of a log's segments and bounds, so that reads need not hold the partition's lock.

mod found;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use dohle_protocol::ErrorCode;
use dohle_protocol::batch::{BatchError, BatchHeader, HEADER_BYTES, verify_crc};
use dohle_protocol::id::Offset;

use crate::checker::{Checked, Checker};
use crate::disk::DiskFile;
use crate::old_format::OldFormat;
use crate::read_ends::ReadEnd;
use crate::scan::{InvalidBatch, ScanError};
use crate::segment::Segment;
use crate::transient_error::TransientError;
use crate::txn_index::{self, AbortedTxn};
use crate::{limits, segment_list};

pub use found::Found;

/// A cheap snapshot of a log's segments and bounds. A read's upper bound excludes records that are appended later.
#[derive(Debug, Clone)]
pub struct ReadView {
    pub(crate) segments: Arc<Vec<Arc<Segment>>>,
    pub(crate) log_start: Offset,
    pub(crate) log_end: Offset,
    /// Batches from this offset on have just been written to the last segment, and need no checksum verification.
    pub(crate) recent_from: Offset,
    /// The segments are compacted below this offset.
    pub cleaned_to: Offset,
}

#[derive(Debug, Clone, Copy)]
pub struct ReadRequest {
    /// The read starts with the whole batch that contains this offset.
    pub offset: Offset,
    /// No batch that reaches this offset is returned: high watermark, last stable offset or log end offset.
    pub upper_bound: Offset,
    pub max_bytes: usize,
    /// Return the first batch even if it is larger than `max_bytes`.
    pub min_one_batch: bool,
}

/// Whole, intact batches. Empty if there is none below the upper bound, or the first batch does not fit.
#[derive(Debug, Clone, Default)]
pub struct ReadResult {
    pub records: Bytes,
    /// Base offset of the first batch; the requested offset if there is none.
    pub first_offset: Offset,
    /// The offset after the last returned batch, or the requested offset if there is none.
    pub next_offset: Offset,
}

#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("offset {offset} is out of range: the log holds {log_start} to {log_end}")]
    OffsetOutOfRange {
        offset: Offset,
        log_start: Offset,
        log_end: Offset,
    },
    #[error("the log is corrupt near offset {offset}: {reason}")]
    Corrupt { offset: Offset, reason: String },
    /// The segment's file was removed externally, or the whole log was deleted. Retention never removes a file that a view can read.
    #[error("the file of the segment that holds offset {offset} is missing")]
    Missing { offset: Offset },
    /// The disk has failed the read, or the file's permissions forbid it. `end` is the end offset of its segment.
    #[error("{} cannot be read: {source}", path.display())]
    Unreadable { path: PathBuf, end: Offset, source: io::Error },
    #[error("reading the log: {0}")]
    Io(#[from] io::Error),
}

impl ReadError {
    pub fn error_code(&self) -> ErrorCode {
        match self {
            ReadError::OffsetOutOfRange { .. } => ErrorCode::OffsetOutOfRange,
            ReadError::Corrupt { .. } => ErrorCode::CorruptMessage,
            ReadError::Io(error) if OldFormat::is_cause_of(error) => ErrorCode::UnsupportedForMessageFormat,
            ReadError::Missing { .. } | ReadError::Unreadable { .. } | ReadError::Io(_) => ErrorCode::KafkaStorageError,
        }
    }

    pub(crate) fn from_scan(error: ScanError, offset: Offset) -> ReadError {
        match error {
            ScanError::Io(error) if error.kind() == io::ErrorKind::NotFound => ReadError::Missing { offset },
            ScanError::Io(error) => ReadError::Io(error),
            ScanError::Invalid { .. } => ReadError::Corrupt {
                offset,
                reason: error.to_string(),
            },
        }
    }
}

impl ReadView {
    pub fn log_start_offset(&self) -> Offset {
        self.log_start
    }

    pub fn log_end_offset(&self) -> Offset {
        self.log_end
    }

    /// Reads from at most one segment. Batches are verified unless they are recent ([`crate::PartitionLog::read_view_at`]).
    /// A corrupt batch is an error and is never returned, but the batches after it can still be read.
    pub fn read(&self, request: ReadRequest) -> Result<ReadResult, ReadError> {
        let read = self.visit_segments(request, |segment, request| {
            find_or_rebuild(segment, request, usize::MAX)?.collect(request, self.is_recent(request))
        })?;
        Ok(read.unwrap_or(ReadResult {
            records: Bytes::new(),
            first_offset: request.offset,
            next_offset: request.offset,
        }))
    }

    /// Calls `read` on the segment that holds the requested offset, and on later ones until it finds a batch.
    fn visit_segments<T>(
        &self,
        request: ReadRequest,
        read: impl Fn(&Arc<Segment>, ReadRequest) -> Result<Piece<T>, ScanError>,
    ) -> Result<Option<T>, ReadError> {
        let offset = request.offset;
        let request = self.bounded(request);
        if offset < self.log_start || offset > self.log_end {
            return Err(self.out_of_range(offset));
        }
        if offset >= request.upper_bound {
            return Ok(None);
        }
        for (at, segment) in self.segments.iter().enumerate().skip(self.segment_of(offset)) {
            let end = self.end_of(at);
            let upper_bound = request.upper_bound.min(end);
            match read(segment, ReadRequest { upper_bound, ..request }) {
                Ok(Piece::Batches(result)) => return Ok(Some(result)),
                // Neither the size limit nor the upper bound can have excluded a valid batch, so this one's offsets exceed the segment's.
                Ok(Piece::Refused) if request.min_one_batch && upper_bound == end => {
                    return self.damage_at(at, offset).map_or(Ok(None), Err);
                }
                Ok(Piece::Refused) => return Ok(None),
                // The segment ends below the offset, because its last batches were compacted away or lost.
                Ok(Piece::End) => check_not_lost(segment, offset, request.upper_bound)?,
                Err(error) => return Err(self.explain(error, at, offset)),
            }
        }
        Ok(None)
    }

    /// Converts the error of a read of the segment at index `at`. Locates any damage, and records it for the repair.
    #[cold]
    fn explain(&self, error: ScanError, at: usize, offset: Offset) -> ReadError {
        if matches!(error, ScanError::Invalid { .. })
            && let Some(found) = self.damage_at(at, offset)
        {
            return found;
        }
        let (segment, end) = (&self.segments[at], self.end_of(at));
        match ReadError::from_scan(error, offset) {
            error @ (ReadError::Corrupt { .. } | ReadError::Missing { .. }) => {
                segment.note_damage(end);
                error
            }
            ReadError::Io(source) if TransientError::of(&source).is_none() && !OldFormat::is_cause_of(&source) => {
                let path = segment.log().path();
                ReadError::Unreadable { path, end, source }
            }
            error => error,
        }
    }

    /// Verifies the first batch of the segment at index `at` that reaches `offset`. Returns the error if it is corrupt.
    #[cold]
    fn damage_at(&self, at: usize, offset: Offset) -> Option<ReadError> {
        let segment = &self.segments[at];
        match Checker::seek(segment, offset.max(segment.base_offset()), Some(self.end_of(at))) {
            Ok(Some(Checked::Damaged(damage))) => {
                segment.note_damage(damage.offsets.end);
                let reason = damage.to_string();
                Some(ReadError::Corrupt { offset, reason })
            }
            Err(error) if OldFormat::is_cause_of(&error) => Some(ReadError::Io(error)),
            _ => None,
        }
    }

    pub(crate) fn end_of(&self, at: usize) -> Offset {
        self.segments.get(at + 1).map_or(self.log_end, |next| next.base_offset())
    }

    fn is_recent(&self, request: ReadRequest) -> bool {
        request.offset >= self.recent_from
    }

    /// Continues where an earlier read of the segment ended, if that needs no disk wait and at most `memory_max` bytes.
    /// After `None`, the caller must use [`ReadView::read`] or [`ReadView::find`].
    pub fn read_sequential(&self, request: ReadRequest, memory_max: usize) -> Option<ReadResult> {
        let request = self.bounded(request);
        if request.offset < self.log_start || request.offset >= request.upper_bound {
            return None;
        }
        let segment = &self.segments[self.segment_of(request.offset)];
        let read = |end: ReadEnd, length: usize| {
            let readable = segment.size().saturating_sub(end.position) as usize;
            if request.max_bytes.min(readable).max(end.batch_bytes.unwrap_or(0)) > memory_max {
                return Ok(None);
            }
            segment.log().read_nonblocking(end.position, length)
        };
        let window = resume(segment, request, read).ok()??;
        if window.bytes.len() < window.first?.size_in_bytes() {
            return None;
        }
        match window.collect(request, self.is_recent(request)) {
            Ok(Piece::Batches(result)) => Some(result),
            _ => None,
        }
    }

    fn bounded(&self, request: ReadRequest) -> ReadRequest {
        ReadRequest {
            upper_bound: request.upper_bound.min(self.log_end),
            ..request
        }
    }

    fn segment_of(&self, offset: Offset) -> usize {
        segment_list::segment_of(&self.segments, offset)
    }

    /// The aborted transactions that overlap the offsets `from..to`, which a read_committed consumer must skip.
    pub fn aborted_transactions(&self, from: Offset, to: Offset) -> Vec<AbortedTxn> {
        let mut found = Vec::new();
        for segment in &self.segments[self.segment_of(from)..] {
            if txn_index::collect_overlapping(segment.aborted().entries(), from, to, &mut found) {
                break;
            }
        }
        found
    }

    /// The number of aborted transactions that end at or after `from`, and the latest of them.
    pub fn count_aborted(&self, from: Offset) -> Option<(usize, AbortedTxn)> {
        let mut count = 0;
        let mut latest = None;
        for segment in &self.segments[self.segment_of(from)..] {
            let aborted = segment.aborted();
            let entries = aborted.entries();
            let entries = &entries[entries.partition_point(|entry| entry.last_offset < from)..];
            count += entries.len();
            latest = entries.last().copied().or(latest);
        }
        Some((count, latest?))
    }

    /// The offset at which reading can continue after the damage at `offset`: the next intact batch, or the next segment.
    pub fn offset_after_damage(&self, offset: Offset) -> Offset {
        let mut at = self.segment_of(offset);
        loop {
            let end = self.end_of(at);
            let after_damage = match Checker::seek(&self.segments[at], offset.max(self.segments[at].base_offset()), Some(end)) {
                Ok(Some(Checked::Damaged(damage))) => damage.offsets.end,
                Ok(Some(Checked::Intact(_, header))) if header.base_offset > offset => header.base_offset,
                Ok(Some(Checked::Intact(_, header))) => header.next_offset(),
                // The offset was compacted away, and the damage is in a later segment.
                Ok(None) if at + 1 < self.segments.len() && !self.segments[at].is_lost_above(offset) => {
                    at += 1;
                    continue;
                }
                Ok(None) | Err(_) => end,
            };
            return after_damage.min(end).max(offset + 1);
        }
    }

    fn out_of_range(&self, offset: Offset) -> ReadError {
        ReadError::OffsetOutOfRange {
            offset,
            log_start: self.log_start,
            log_end: self.log_end,
        }
    }
}

/// Fails if a reader that continues after this segment would skip lost records.
#[cold]
pub(crate) fn check_not_lost(segment: &Segment, offset: Offset, bound: Offset) -> Result<(), ReadError> {
    match segment.loss().map(|loss| loss.offsets) {
        Some(lost) if !lost.is_empty() && lost.start < bound => {
            let reason = format!(
                "the records up to {} are missing because their segment is missing or truncated",
                lost.end - 1
            );
            Err(ReadError::Corrupt { offset, reason })
        }
        _ => Ok(()),
    }
}

/// Whether a batch that does not begin at `expected` fits between that offset and the first batch of `rest`.
#[cold]
fn may_follow_gap(header: &BatchHeader, expected: Offset, rest: &[u8]) -> bool {
    header.base_offset > expected && BatchHeader::parse(rest).is_ok_and(|next| next.base_offset >= header.next_offset())
}

enum Piece<T> {
    Batches(T),
    /// The next batch reaches the read's upper bound, or exceeds its size limit.
    Refused,
    /// No batch of this segment reaches the offset.
    End,
}

/// Finds the first batch that reaches the requested offset. If the index is wrong, rebuilds it and retries once.
fn find_or_rebuild(segment: &Segment, request: ReadRequest, read_max: usize) -> Result<Window<'_>, ScanError> {
    let found = match find(segment, request, read_max) {
        Err(ScanError::Invalid { .. }) if segment.rebuild_indexes_once()? => find(segment, request, read_max),
        found => found,
    };
    match found {
        Err(error @ ScanError::Invalid { .. }) => find_after_damage(segment, request.offset)?.ok_or(error),
        found => found,
    }
}

/// Finds the requested batch when there is damage between it and its index entry. Returns `None` if the batch itself is corrupt.
#[cold]
fn find_after_damage(segment: &Segment, offset: Offset) -> io::Result<Option<Window<'_>>> {
    let mut window = Window::at(0, segment, segment.read_ends().truncations());
    match Checker::seek(segment, offset.max(segment.base_offset()), None)? {
        Some(Checked::Damaged(_)) => return Ok(None),
        Some(Checked::Intact(position, header)) => (window.position, window.size, window.first) = (position, segment.size(), Some(header)),
        None => {}
    }
    Ok(Some(window))
}

/// A buffered part of a segment, starting at a batch boundary.
struct Window<'a> {
    segment: &'a Segment,
    size: u64,
    bytes: Bytes,
    position: u64,
    /// The first batch that reaches the requested offset, if any does.
    first: Option<BatchHeader>,
    /// The segment's truncation count before this read.
    truncations: u64,
}

impl<'a> Window<'a> {
    /// An empty window. `truncations` must be read before the segment's size, so that a size from before a truncation is detected.
    fn at(position: u64, segment: &'a Segment, truncations: u64) -> Window<'a> {
        Window {
            segment,
            size: segment.size(),
            bytes: Bytes::new(),
            position,
            first: None,
            truncations,
        }
    }
}

/// The window for a sequential read. Returns `None` if no earlier read ended at the requested offset, or `read` would block.
fn resume(
    segment: &Segment,
    request: ReadRequest,
    read: impl FnOnce(ReadEnd, usize) -> io::Result<Option<Bytes>>,
) -> io::Result<Option<Window<'_>>> {
    let (truncations, Some(end)) = segment.read_ends().find(request.offset) else {
        return Ok(None);
    };
    let mut window = Window::at(end.position, segment, truncations);
    if end.position >= window.size {
        return Ok(None);
    }
    let length = read_length(end.batch_bytes.unwrap_or(1), request).min((window.size - end.position) as usize);
    match read(end, length)? {
        Some(bytes) => window.bytes = bytes,
        None => return Ok(None),
    }
    window.first = window.header().ok().filter(|header| header.base_offset == request.offset);
    Ok(window.first.is_some().then_some(window))
}

/// The read size for a request, assuming that all batches have about `first_bytes`.
/// It covers the whole batches that fit, and the next header, so that the next read knows its batch's size.
fn read_length(first_bytes: usize, request: ReadRequest) -> usize {
    let bytes_max = request.max_bytes.clamp(HEADER_BYTES, limits::READ_BYTES_MAX);
    let fitting = match bytes_max / first_bytes {
        0 | 1 => first_bytes,
        count => {
            let bytes = count * first_bytes;
            bytes_max.min(bytes + bytes / 16)
        }
    };
    fitting + HEADER_BYTES
}

/// Finds the first batch that reaches the requested offset, in reads of at most `read_max` bytes.
fn find(segment: &Segment, request: ReadRequest, read_max: usize) -> Result<Window<'_>, ScanError> {
    if let Some(window) = resume(segment, request, |end, length| {
        segment.log().read_at(end.position, length.min(read_max)).map(Some)
    })? {
        return Ok(window);
    }
    let mut window = Window::at(0, segment, segment.read_ends().truncations());
    let lookup = segment.lookup(request.offset)?;
    window.position = lookup.position;
    let mut expected = segment.base_offset();
    let mut skipped = None;
    while window.position < window.size {
        if window.bytes.len() < HEADER_BYTES {
            window.fill(limits::SEEK_CHUNK_BYTES)?;
        }
        let header = window.header()?;
        let misled = window.position == lookup.position && header.base_offset > lookup.offset_max;
        // No checksum covers the base offset, so a wrong one shows only as an overlap with a neighbouring batch.
        let is_unconfirmed = header.last_offset() >= request.offset && (header.base_offset != expected || expected != request.offset);
        let is_moved = header.base_offset < expected || (is_unconfirmed && window.overlaps_next(&header)?);
        if misled || is_moved {
            let reason = InvalidBatch::Offsets {
                base: header.base_offset,
                last: header.last_offset(),
                expected,
            };
            return Err(ScanError::Invalid {
                position: window.position,
                reason,
            });
        }
        if header.last_offset() >= request.offset {
            window.first = Some(header);
            break;
        }
        expected = header.next_offset();
        skipped = Some((window.position, header.size_in_bytes()));
        window.skip(header.size_in_bytes());
    }
    // The offset seems to have been compacted away. Confirm that by verifying the previous batch.
    if let Some((position, size)) = skipped.filter(|_| window.first.is_none_or(|first| first.base_offset > request.offset)) {
        let mut before = Checker::new(segment, None)
            .within(position + size as u64)
            .resume(position, segment.base_offset());
        let header = before.verify_next()?;
        if position > 0 && position == lookup.position && header.last_offset() != lookup.offset_max {
            let (base, last, expected) = (header.base_offset, header.last_offset(), lookup.offset_max);
            let reason = InvalidBatch::Offsets { base, last, expected };
            return Err(ScanError::Invalid { position, reason });
        }
    }
    Ok(window)
}

impl Window<'_> {
    fn fill(&mut self, length: usize) -> io::Result<()> {
        let remaining = (self.size.saturating_sub(self.position)) as usize;
        self.bytes = self.segment.log().read_at(self.position, length.min(remaining))?;
        Ok(())
    }

    fn header(&self) -> Result<BatchHeader, ScanError> {
        let header = BatchHeader::parse(&self.bytes).map_err(|reason| self.invalid(reason))?;
        let remaining = (self.size - self.position) as usize;
        if header.size_in_bytes() > remaining {
            return Err(self.invalid(BatchError::Cut {
                needed: header.size_in_bytes(),
                have: remaining,
            }));
        }
        Ok(header)
    }

    /// Whether the current batch, which has `header`, overlaps the offsets of the next one.
    fn overlaps_next(&self, header: &BatchHeader) -> io::Result<bool> {
        let size = header.size_in_bytes();
        let next = match self.bytes.get(size..size + HEADER_BYTES) {
            Some(bytes) => BatchHeader::parse(bytes),
            None if self.position + (size + HEADER_BYTES) as u64 > self.size => return Ok(false),
            None => BatchHeader::parse(&self.segment.log().read_at(self.position + size as u64, HEADER_BYTES)?),
        };
        Ok(next.is_ok_and(|next| next.base_offset < header.next_offset()))
    }

    /// Whether the position is so near the segment's end that recently written batches need no verification.
    fn is_near_end(&self) -> bool {
        self.size - self.position <= limits::RECENT_BYTES_MAX
    }

    fn invalid(&self, reason: impl Into<InvalidBatch>) -> ScanError {
        ScanError::Invalid {
            position: self.position,
            reason: reason.into(),
        }
    }

    fn verify(&self, header: &BatchHeader, batch: &[u8]) -> Result<(), InvalidBatch> {
        verify_crc(batch)?;
        match self.segment.verify_epoch(header) {
            // After a concurrent truncation, another leader's batch may have this offset, so an epoch mismatch is not corruption.
            Err(_) if self.segment.read_ends().truncations() != self.truncations => Ok(()),
            verified => verified,
        }
    }

    fn skip(&mut self, length: usize) {
        self.position += length as u64;
        self.bytes = self.bytes.slice(length.min(self.bytes.len())..);
    }

    /// Takes as many whole batches as the request allows.
    fn collect(mut self, request: ReadRequest, is_recent: bool) -> Result<Piece<ReadResult>, ScanError> {
        let Some(first) = self.first else { return Ok(Piece::End) };
        let first_size = first.size_in_bytes();
        let is_too_large = first_size > request.max_bytes && !request.min_one_batch;
        if first.last_offset() >= request.upper_bound || is_too_large {
            return Ok(Piece::Refused);
        }
        let length = read_length(first_size, request);
        let mut next = Some(first);
        if self.bytes.len() < length.min((self.size - self.position) as usize) {
            self.fill(length)?;
            next = BatchHeader::parse(&self.bytes).ok();
        }
        let mut records = std::mem::take(&mut self.bytes);
        let bytes_max = records.len().min(request.max_bytes.max(first_size));
        let verifies = !(is_recent && self.is_near_end());
        let mut taken = 0;
        let mut next_offset = request.offset;
        while let Some(header) = &next {
            let end = taken + header.size_in_bytes();
            if end > bytes_max || header.last_offset() >= request.upper_bound {
                break;
            }
            if verifies && taken > 0 && header.base_offset != next_offset && !may_follow_gap(header, next_offset, &records[end..]) {
                // Stop before a batch with a suspicious base offset. The next read begins with it, and compares it with its neighbours.
                break;
            }
            if verifies && let Err(reason) = self.verify(header, &records[taken..end]) {
                self.segment.read_ends().note_damage();
                if taken > 0 {
                    break;
                }
                return Err(self.invalid(reason));
            }
            taken = end;
            next_offset = header.next_offset();
            next = BatchHeader::parse(&records[taken..]).ok();
        }
        if taken == 0 {
            // The first batch was found before the buffer was refilled, so the segment has been truncated in between.
            return Ok(Piece::Refused);
        }
        let end = ReadEnd {
            offset: next_offset,
            position: self.position + taken as u64,
            batch_bytes: next.map(|next| next.size_in_bytes()),
        };
        self.segment.read_ends().note(request.offset, end, self.truncations);
        records.truncate(taken);
        Ok(Piece::Batches(ReadResult {
            records,
            first_offset: first.base_offset,
            next_offset,
        }))
    }
}
