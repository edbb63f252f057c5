//! A segment's `.log` file, whose large appends can wait in memory and be written with direct I/O by the sync that follows them.
//!
//! Only whole blocks are written directly. The partial blocks at both ends go through the page cache, so the file is never padded.
//! Reads see appended bytes whether or not they have been written.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use parking_lot::{Mutex, MutexGuard};

use crate::blocks::Blocks;
use crate::disk::DiskFile;
use crate::limits;
use crate::write_back::{DirtyTail, WriteBack};
use crate::write_buffers::WriteBuffers;

/// A segment's `.log` file. Only one caller at a time may append, truncate or rename; reads and syncs may run concurrently.
#[derive(Debug)]
pub(crate) struct LogFile {
    file: Arc<dyn DiskFile>,
    write_back: Option<Arc<WriteBack>>,
    /// Held while pending bytes are written. Taken before `state`.
    writing: Mutex<()>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The bytes appended since the last sync began, and the bytes that the last sync covered.
    unsynced_bytes: usize,
    last_sync_bytes: usize,
    dirty_tail: DirtyTail,
    /// Whether all further appends to this segment go through the page cache.
    avoids_direct: bool,
    /// The state of direct writes, created by the first deferred append.
    deferred: Option<Box<Deferred>>,
}

#[derive(Debug)]
struct Deferred {
    buffers: Arc<WriteBuffers>,
    /// The deferred appends in file order, with gaps where appends were not deferred.
    pieces: VecDeque<Piece>,
    /// The number of leading pieces that have been written. The others are pending, and are contiguous.
    written: usize,
    /// Whether deferred bytes have been read, which makes the written pieces worth caching.
    has_readers: bool,
    /// The file range that was dropped from the write buffers although the file has readers.
    evicted: Range<u64>,
    /// Disk space is allocated up to this position, so that a full disk fails an append and not its sync. 0 after a truncation.
    allocated_to: u64,
}

#[derive(Debug, Clone)]
struct Piece {
    position: u64,
    bytes: Bytes,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WriteMode {
    /// Direct I/O, which waits for the disk.
    Direct,
    PageCache,
}

impl Piece {
    fn end(&self) -> u64 {
        self.position + self.bytes.len() as u64
    }
}

impl Deferred {
    fn first_pending(&self) -> Option<&Piece> {
        self.pieces.get(self.written)
    }
}

impl LogFile {
    pub(crate) fn new(file: Arc<dyn DiskFile>, write_back: Option<Arc<WriteBack>>) -> Arc<LogFile> {
        Arc::new(LogFile {
            file,
            write_back,
            writing: Mutex::new(()),
            state: Mutex::default(),
        })
    }

    /// The underlying file, without the pending bytes.
    pub(crate) fn stored(&self) -> &Arc<dyn DiskFile> {
        &self.file
    }

    /// Appends at `position`, the end of the file. With `buffers`, the write may be deferred to the next sync, which the caller must start.
    pub(crate) fn append(self: &Arc<Self>, position: u64, data: &[u8], buffers: Option<&Arc<WriteBuffers>>) -> io::Result<()> {
        let (is_pending, is_worth_deferring, to_write_back) = {
            let mut state = self.state.lock();
            state.unsynced_bytes = state.unsynced_bytes.saturating_add(data.len());
            let is_pending = state.deferred.as_ref().and_then(|deferred| deferred.first_pending()).is_some();
            let is_large = data.len().max(state.last_sync_bytes) >= limits::DIRECT_WRITE_BYTES_MIN;
            // With `buffers` a sync follows at once. Write-back gains nothing then, unless the journal replaces that sync.
            let to_write_back = match buffers {
                Some(_) if is_pending || is_large => None,
                _ => state.dirty_tail.extend(position..position + data.len() as u64),
            };
            (is_pending, !state.avoids_direct && (is_pending || is_large), to_write_back)
        };
        if is_worth_deferring && buffers.is_some_and(|buffers| self.defer(position, data, buffers)) {
            return Ok(());
        }
        if is_pending {
            self.write_pending(WriteMode::PageCache)?;
        }
        self.file.write_at(position, data)?;
        if let (Some(range), Some(write_back)) = (to_write_back, &self.write_back) {
            write_back.enqueue(&self.file, range);
        }
        Ok(())
    }

    /// Copies an append into the write buffers. Returns false if it has to be written now instead.
    fn defer(self: &Arc<Self>, position: u64, data: &[u8], buffers: &Arc<WriteBuffers>) -> bool {
        if !buffers.can_hold(data.len()) {
            return false;
        }
        let mut state = self.state.lock();
        let deferred = state.deferred.get_or_insert_with(|| {
            Box::new(Deferred {
                buffers: Arc::clone(buffers),
                pieces: VecDeque::new(),
                written: 0,
                has_readers: false,
                evicted: position..position,
                allocated_to: position,
            })
        });
        let end = position + data.len() as u64;
        // Do not allocate disk space while a direct write may be running, as that would block. The sync allocates ahead instead.
        let allocates = deferred.allocated_to < end && deferred.first_pending().is_none();
        drop(state);
        if allocates && !self.allocate(position, end, buffers) {
            return false;
        }
        let Some(bytes) = buffers.copy(self, position, data) else {
            return false;
        };
        let piece = Piece { position, bytes };
        self.with_deferred(|deferred| deferred.pieces.push_back(piece)).is_some()
    }

    /// Allocates disk space from `position` to somewhat beyond `end`.
    /// If that fails, later appends go through the page cache, where a full disk fails them at once.
    fn allocate(&self, position: u64, end: u64, buffers: &WriteBuffers) -> bool {
        let to = end + allocated_ahead(end);
        // Record the allocation first, because a failed one may still allocate a part.
        self.with_deferred(|deferred| deferred.allocated_to = deferred.allocated_to.max(to));
        let allocated = self.file.allocate(position, to - position);
        allocated.inspect_err(|error| self.fall_back(buffers, error)).is_ok()
    }

    #[cold]
    fn fall_back(&self, buffers: &WriteBuffers, error: &io::Error) {
        self.state.lock().avoids_direct = true;
        if is_unsupported(error) && buffers.is_first_fallback() {
            tracing::info!(path = %self.file.path().display(), %error,
                "direct writes are not supported on this file system; writing through the page cache instead");
        }
    }

    fn with_deferred<T>(&self, action: impl FnOnce(&mut Deferred) -> T) -> Option<T> {
        self.state.lock().deferred.as_deref_mut().map(action)
    }

    /// Called when a sync of this file begins.
    pub(crate) fn begin_sync(&self) {
        self.begin_journal_write();
        self.state.lock().dirty_tail = DirtyTail::default();
    }

    /// Called when the journal takes the latest appends. They still need their write-back.
    pub(crate) fn begin_journal_write(&self) {
        let mut state = self.state.lock();
        state.last_sync_bytes = std::mem::take(&mut state.unsynced_bytes);
    }

    pub(crate) fn has_pending_below(&self, end: u64) -> bool {
        self.with_deferred(|deferred| deferred.first_pending().is_some_and(|piece| piece.position < end)) == Some(true)
    }

    /// Writes the appends that are pending now. After an error the rest stays pending, and the call can be retried.
    pub(crate) fn write_pending(&self, mode: WriteMode) -> io::Result<()> {
        let pending_end = |deferred: &mut Deferred| deferred.first_pending().and(deferred.pieces.back()).map(Piece::end);
        let Some(end) = self.with_deferred(pending_end).flatten() else {
            return Ok(());
        };
        let mut writing = self.writing.lock();
        while let Some((buffers, position, run)) = self.next_run(end) {
            let runs_low = |deferred: &mut Deferred| deferred.allocated_to < end + allocated_ahead(end) / 2;
            if mode == WriteMode::Direct && self.with_deferred(runs_low) == Some(true) {
                self.allocate(position, end, &buffers);
            }
            self.write_run(&buffers, position, &run, mode)?;
            self.with_deferred(|deferred| deferred.written += run.len());
            // An append that finds no free buffer must not wait for all of a long direct write.
            MutexGuard::bump(&mut writing);
        }
        Ok(())
    }

    /// The pending pieces below `end` for one write, and their position.
    fn next_run(&self, end: u64) -> Option<(Arc<WriteBuffers>, u64, Vec<Bytes>)> {
        let state = self.state.lock();
        let deferred = state.deferred.as_ref()?;
        let start = deferred.first_pending().filter(|piece| piece.position < end)?.position;
        let end = end.min(start + limits::DIRECT_WRITE_BYTES_MAX);
        let run = deferred.pieces.range(deferred.written..).take_while(|piece| piece.position < end);
        Some((Arc::clone(&deferred.buffers), start, run.map(|piece| piece.bytes.clone()).collect()))
    }

    fn write_run(&self, buffers: &WriteBuffers, position: u64, run: &[Bytes], mode: WriteMode) -> io::Result<()> {
        let length: usize = run.iter().map(Bytes::len).sum();
        if mode == WriteMode::PageCache || length < limits::DIRECT_WRITE_BYTES_MIN / 2 {
            return self.write_buffered(position, run);
        }
        let Blocks { head, whole, tail } = Blocks::of(position, run);
        let (whole_at, tail_at) = (position + head.len() as u64, position + (length - tail.len()) as u64);
        self.write_buffered(position, &[head])?;
        match self.file.write_direct(whole_at, &whole) {
            Ok(true) => buffers.count_direct((tail_at - whole_at) as usize),
            Ok(false) => self.write_buffered(whole_at, &whole)?,
            Err(error) if is_unsupported(&error) => {
                self.fall_back(buffers, &error);
                self.write_buffered(whole_at, &whole)?;
            }
            Err(error) => return Err(error),
        }
        self.write_buffered(tail_at, &[tail])
    }

    fn write_buffered(&self, mut position: u64, pieces: &[impl AsRef<[u8]>]) -> io::Result<()> {
        for piece in pieces.iter().map(AsRef::as_ref).filter(|piece| !piece.is_empty()) {
            self.file.write_at(position, piece)?;
            position += piece.len() as u64;
        }
        Ok(())
    }

    /// Writes the pending appends, and frees the disk space that is allocated beyond `size`, the end of the file.
    pub(crate) fn finish(&self, size: u64) -> io::Result<()> {
        self.write_pending(WriteMode::PageCache)?;
        match self.with_deferred(|deferred| deferred.allocated_to > 0) {
            Some(true) => self.set_len(size),
            _ => Ok(()),
        }
    }

    /// Prevents later writes to a file that is being deleted. Readers still get the pending bytes if those can be written now.
    pub(crate) fn abandon(&self) {
        let _ = self.write_pending(WriteMode::PageCache);
        let _writing = self.writing.lock();
        self.state.lock().deferred = None;
    }

    pub(crate) fn has_readers(&self) -> bool {
        self.with_deferred(|deferred| deferred.has_readers) == Some(true)
    }

    /// Evicts the written pieces that begin below the position `end`.
    pub(crate) fn evict_below(&self, end: u64) {
        self.with_deferred(|deferred| {
            let count = deferred.pieces.partition_point(|piece| piece.position < end).min(deferred.written);
            if let Some(last) = deferred.pieces.drain(..count).next_back() {
                deferred.evicted.end = last.end();
            }
            deferred.written -= count;
            if deferred.pieces.is_empty() {
                deferred.pieces.shrink_to_fit();
            }
        });
    }

    /// The buffered appends that overlap a read. A read of evicted ones ends direct writes: the page cache serves a lagging reader better.
    fn pieces_for_reader(&self, position: u64, end: u64) -> Vec<Piece> {
        let state = &mut *self.state.lock();
        let Some(deferred) = &mut state.deferred else { return Vec::new() };
        if !deferred.has_readers && end > deferred.evicted.start {
            deferred.has_readers = true;
            deferred.evicted.start = deferred.evicted.end;
        }
        state.avoids_direct |= position.max(deferred.evicted.start) < end.min(deferred.evicted.end);
        overlapping(deferred, 0, position, end)
    }
}

/// How far to allocate beyond the end of a file: a quarter of its size, so that small logs take little space.
fn allocated_ahead(size: u64) -> u64 {
    (size / 4).min(limits::ALLOCATED_AHEAD_BYTES_MAX)
}

/// Whether the error means that the file system lacks the operation, or needs another alignment.
pub(crate) fn is_unsupported(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::Unsupported | io::ErrorKind::InvalidInput)
}

/// The pieces from index `first` on that overlap `position..end`.
fn overlapping(deferred: &Deferred, first: usize, position: u64, end: u64) -> Vec<Piece> {
    let first = first.max(deferred.pieces.partition_point(|piece| piece.end() <= position));
    let pieces = deferred.pieces.range(first..).take_while(|piece| piece.position < end);
    pieces.cloned().collect()
}

/// Reads a range from `pieces`, and uses `read_file` for the parts that they do not cover.
fn read_through(
    pieces: &[Piece],
    position: u64,
    length_max: usize,
    read_file: impl Fn(u64, usize) -> io::Result<Option<Bytes>>,
) -> io::Result<Option<Bytes>> {
    let end = position + length_max as u64;
    let part = |piece: &Piece| {
        let (from, to) = (position.max(piece.position), end.min(piece.end()));
        piece.bytes.slice((from - piece.position) as usize..(to - piece.position) as usize)
    };
    match pieces {
        [] => return read_file(position, length_max),
        [piece] if piece.position <= position && end <= piece.end() => return Ok(Some(part(piece))),
        _ => {}
    }
    let mut read = BytesMut::with_capacity(length_max);
    for piece in pieces.iter().map(Some).chain([None]) {
        let from = position + read.len() as u64;
        let gap = piece.map_or(end, |piece| piece.position).saturating_sub(from) as usize;
        if gap > 0 {
            let Some(stored) = read_file(from, gap)? else { return Ok(None) };
            read.extend_from_slice(&stored);
            if stored.len() < gap {
                break;
            }
        }
        read.extend_from_slice(&piece.map(part).unwrap_or_default());
    }
    Ok(Some(read.freeze()))
}

impl DiskFile for LogFile {
    fn read_at(&self, position: u64, length_max: usize) -> io::Result<Bytes> {
        let pieces = self.pieces_for_reader(position, position + length_max as u64);
        let read = read_through(&pieces, position, length_max, |at, length| self.file.read_at(at, length).map(Some));
        Ok(read?.unwrap_or_default())
    }

    fn read_nonblocking(&self, position: u64, length_max: usize) -> io::Result<Option<Bytes>> {
        let pieces = self.pieces_for_reader(position, position + length_max as u64);
        read_through(&pieces, position, length_max, |at, length| self.file.read_nonblocking(at, length))
    }

    fn read_uncached(&self, position: u64, length_max: usize) -> io::Result<Bytes> {
        let end = position + length_max as u64;
        let pending = self.with_deferred(|deferred| overlapping(deferred, deferred.written, position, end));
        let read_file = |at, length| self.file.read_uncached(at, length).map(Some);
        Ok(read_through(&pending.unwrap_or_default(), position, length_max, read_file)?.unwrap_or_default())
    }

    fn path(&self) -> PathBuf {
        self.file.path()
    }

    fn write_at(&self, position: u64, data: &[u8]) -> io::Result<()> {
        self.write_pending(WriteMode::PageCache)?;
        self.evict_below(position + data.len() as u64);
        self.file.write_at(position, data)
    }

    fn len(&self) -> io::Result<u64> {
        let buffered = self.with_deferred(|deferred| deferred.pieces.back().map(Piece::end));
        Ok(self.file.len()?.max(buffered.flatten().unwrap_or(0)))
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        let _writing = self.writing.lock();
        let pending_from = self.with_deferred(|deferred| {
            let retained = deferred.pieces.partition_point(|piece| piece.position < length);
            deferred.pieces.truncate(retained);
            deferred.written = deferred.written.min(retained);
            if let Some(last) = deferred.pieces.back_mut() {
                last.bytes.truncate((length - last.position) as usize);
            }
            deferred.evicted = deferred.evicted.start.min(length)..deferred.evicted.end.min(length);
            // Truncation frees the space beyond the end of the file.
            deferred.allocated_to = 0;
            deferred.first_pending().map(|piece| piece.position)
        });
        self.file.set_len(pending_from.flatten().unwrap_or(length))
    }

    fn sync_data(&self) -> io::Result<()> {
        self.write_pending(WriteMode::Direct)?;
        self.file.sync_data()
    }

    fn close(&self) {
        self.file.close();
    }

    fn rename(&self, to: &Path) -> io::Result<()> {
        self.file.rename(to)
    }

    fn moved_to(&self, path: PathBuf) {
        self.file.moved_to(path);
    }
}
