//! Reads a journal: distinguishes a torn last frame from corruption, and yields the appends that were not revoked.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use dohle_protocol::id::Offset;

use super::format::{BLOCK, Entry, Frame, HEADER_POSITIONS, Header, RING_POSITION};
use crate::blocks::BLOCK_BYTES;
use crate::disk::{Disk, DiskFile};
use crate::limits;

/// An entry's position in the journal: the LSN of its frame, and its index in that frame.
type EntryId = (u64, usize);

/// A journal that has been scanned once. It holds one chunk of the file in memory.
pub(super) struct Reader {
    file: Arc<dyn DiskFile>,
    header: Header,
    chunk_lsn: u64,
    chunk: Bytes,
    /// The journal positions (log sequence numbers) of the writes that are safe to replay.
    replayable: Range<u64>,
    revocations: BTreeMap<String, Vec<(EntryId, Offset)>>,
    /// The file position of an unreadable block, or of an invalid journal write that valid ones follow.
    pub(super) corrupt_at: Option<u64>,
}

impl Reader {
    /// Opens and scans the journal. Fails with `InvalidData` if no part of it can be replayed.
    pub(super) fn open(disk: &dyn Disk, path: &Path) -> io::Result<Reader> {
        let file = disk.file(path.to_owned());
        let found = file.len()?;
        let written_end = written_end(disk, path, found)?;
        let mut headers = Vec::new();
        for position in HEADER_POSITIONS {
            headers.extend(file.read_at(position, BLOCK_BYTES).ok().and_then(|block| Header::decode(&block)));
        }
        let header = headers.into_iter().max_by_key(|header| header.start);
        let header = header.ok_or_else(|| invalid("its header is corrupt or unreadable, or was written by a newer release".to_owned()))?;
        let expected = RING_POSITION + header.ring_bytes;
        if found < expected {
            return Err(invalid(format!("it has {found} bytes instead of {expected}")));
        }
        let mut reader = Reader {
            file,
            header,
            chunk_lsn: 0,
            chunk: Bytes::new(),
            replayable: header.start..header.start,
            revocations: BTreeMap::new(),
            corrupt_at: None,
        };
        // A ring with unwritten blocks has not wrapped around yet.
        let is_first_lap = written_end < expected && header.start < header.ring_bytes;
        reader.scan(if is_first_lap {
            written_end - RING_POSITION
        } else {
            header.start + header.ring_bytes
        })?;
        Ok(reader)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.replayable.is_empty()
    }

    pub(super) fn ring_bytes(&self) -> u64 {
        self.header.ring_bytes
    }

    /// Calls `visit` with each entry that was not revoked, oldest first.
    pub(super) fn for_each_entry(&mut self, mut visit: impl FnMut(Entry<'_>) -> io::Result<()>) -> io::Result<()> {
        let mut rest = self.replayable.clone();
        while let Some((frame, entries)) = self.next_frame(&mut rest)? {
            for (id, entry) in self.decode(frame, &entries)? {
                let (log, segment) = entry.subject();
                let mut revocations = self.revocations.get(log).into_iter().flatten();
                if !revocations.any(|(at, through)| id <= *at && segment <= *through) {
                    visit(entry)?;
                }
            }
        }
        Ok(())
    }

    /// Finds the replayable frames and the revocations. Searches up to the LSN `end`, since a valid frame proves that all earlier ones
    /// were once complete.
    fn scan(&mut self, end: u64) -> io::Result<()> {
        let mut rest = self.header.start..end;
        while let Some((frame, entries)) = self.next_frame(&mut rest)? {
            let expected = std::mem::replace(&mut self.replayable.end, rest.start);
            if frame.lsn > expected {
                self.corrupt_at.get_or_insert(self.header.locate(expected, 0).0);
                if frame.revocations_end > expected {
                    // A corrupt frame has cancelled appends, and it is unknown which, so nothing before this frame may be replayed.
                    self.replayable.start = frame.lsn;
                }
            }
            for (id, entry) in self.decode(frame, &entries)? {
                if let Entry::Revoke { log, through } = entry {
                    self.revocations.entry(log.to_owned()).or_default().push((id, through));
                }
            }
        }
        Ok(())
    }

    /// The first valid frame in `rest` and its entries. Advances `rest` beyond it.
    fn next_frame(&mut self, rest: &mut Range<u64>) -> io::Result<Option<(Frame, Bytes)>> {
        while rest.start < rest.end {
            if let Some(frame) = Frame::peek(&self.read(rest.start, BLOCK_BYTES)?)
                && (frame.id, frame.lsn) == (self.header.id, rest.start)
                && Frame::size(frame.entry_bytes) as u64 <= rest.end - rest.start
            {
                let bytes = self.read(frame.lsn, Frame::size(frame.entry_bytes))?;
                if let Some(entries) = frame.entries(&bytes) {
                    rest.start += bytes.len() as u64;
                    return Ok(Some((frame, bytes.slice_ref(entries))));
                }
            }
            rest.start += BLOCK;
        }
        Ok(None)
    }

    fn read(&mut self, lsn: u64, length: usize) -> io::Result<Bytes> {
        if lsn < self.chunk_lsn || lsn + length as u64 > self.chunk_lsn + self.chunk.len() as u64 {
            let (position, available) = self.header.locate(lsn, length.max(limits::SCAN_CHUNK_BYTES_MAX));
            let mut chunk = self.read_blocks(position, available);
            if available < length {
                chunk = [chunk, self.read_blocks(RING_POSITION, length - available)].concat().into();
            }
            if chunk.len() < length {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            (self.chunk_lsn, self.chunk) = (lsn, chunk);
        }
        let start = (lsn - self.chunk_lsn) as usize;
        Ok(self.chunk.slice(start..start + length))
    }

    /// Reads from the file, and returns zeros for unreadable blocks.
    fn read_blocks(&mut self, position: u64, length: usize) -> Bytes {
        match self.file.read_at(position, length) {
            Ok(bytes) => bytes,
            Err(_) if length > BLOCK_BYTES => {
                let blocks = (position..position + length as u64).step_by(BLOCK_BYTES);
                blocks.flat_map(|position| self.read_blocks(position, BLOCK_BYTES)).collect()
            }
            Err(_) => {
                self.corrupt_at.get_or_insert(position);
                vec![0; length].into()
            }
        }
    }

    fn decode<'a>(&self, frame: Frame, mut encoded: &'a [u8]) -> io::Result<Vec<(EntryId, Entry<'a>)>> {
        let malformed = || {
            invalid(format!(
                "the frame at byte {} has a malformed entry",
                self.header.locate(frame.lsn, 0).0
            ))
        };
        let mut entries = Vec::new();
        while !encoded.is_empty() {
            entries.push(((frame.lsn, entries.len()), Entry::decode(&mut encoded).ok_or_else(malformed)?));
        }
        Ok(entries)
    }
}

/// A position from which the file has never been written, or `length`. It spares a quiet node from reading its whole journal.
fn written_end(disk: &dyn Disk, path: &Path, length: u64) -> io::Result<u64> {
    let mut end = 2 * limits::JOURNAL_FILL_BYTES;
    while end < length && disk.next_data(path, end)?.is_some() {
        end *= 2;
    }
    Ok(end.min(length))
}

fn invalid(problem: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, problem)
}
