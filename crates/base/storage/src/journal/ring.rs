//! Writes the journal's file.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use uuid::Uuid;

use super::format::{self, BLOCK, Frame, HEADER_POSITIONS, Header, RING_POSITION};
use crate::disk::{Disk, WriteThroughFile};
use crate::limits;

/// The journal's file. The frames from `header.start` to `end` are live, and `end - header.start <= header.ring_bytes`.
#[derive(Debug)]
pub(super) struct Ring {
    file: Arc<dyn WriteThroughFile>,
    header: Header,
    end: u64,
    revocations_end: u64,
    /// The blocks before this LSN have been written at least once.
    filled_end: u64,
    /// The LSN of the blocks that were last reserved for zeros.
    zeros_lsn: Option<u64>,
}

/// A write of zeros, which needs no access to the ring.
pub(super) struct Zeros {
    file: Arc<dyn WriteThroughFile>,
    pub(super) lsn: u64,
    position: u64,
    length: u64,
}

impl Zeros {
    pub(super) fn write(&self) -> io::Result<()> {
        let mut zeros = format::aligned(self.length as usize);
        zeros.resize(self.length as usize, 0);
        self.file.write_at(self.position, &zeros)
    }
}

impl Ring {
    /// Allocates the file, and makes it durable as an empty journal.
    pub(super) fn create(disk: &dyn Disk, path: &Path, file_bytes: u64) -> io::Result<Ring> {
        let file_bytes = file_bytes / BLOCK * BLOCK;
        let mut ring = Ring {
            file: disk.create_write_through(path, file_bytes)?.into(),
            header: Header {
                id: Uuid::new_v4().as_u64_pair().1,
                ring_bytes: file_bytes - RING_POSITION,
                start: 0,
            },
            end: 0,
            revocations_end: 0,
            filled_end: 0,
            zeros_lsn: None,
        };
        let file = disk.file(path.to_owned());
        file.set_len(file_bytes)?;
        file.sync_data()?;
        ring.write_header(ring.header)?;
        Ok(ring)
    }

    /// The log sequence number of the next write: the number of bytes written to the journal so far.
    pub(super) fn end(&self) -> u64 {
        self.end
    }

    pub(super) fn used_percent(&self) -> u64 {
        (self.end - self.header.start) * 100 / self.header.ring_bytes
    }

    /// Whether the ring has space for a frame with `entry_bytes`, and for an empty frame after it.
    pub(super) fn has_capacity(&self, entry_bytes: usize) -> bool {
        !self.would_reuse(self.header.start, entry_bytes)
    }

    /// Whether an append of `entry_bytes` has to wait until the reserved zeros are written.
    pub(super) fn reaches_zeros(&self, entry_bytes: usize) -> bool {
        self.zeros_lsn.is_some_and(|lsn| self.would_reuse(lsn, entry_bytes))
    }

    /// Whether an append of `entry_bytes` may overwrite a block that was written at `lsn` or later.
    fn would_reuse(&self, lsn: u64, entry_bytes: usize) -> bool {
        self.end + Frame::size(entry_bytes) as u64 + BLOCK > lsn + self.header.ring_bytes
    }

    /// Later frames have overwritten everything before this LSN.
    pub(super) fn reused_before(&self) -> u64 {
        self.end.saturating_sub(self.header.ring_bytes)
    }

    /// Whether no replay needs the frames before `lsn`.
    pub(super) fn is_freed(&self, lsn: u64) -> bool {
        lsn <= self.header.start
    }

    /// Reserves the last blocks of `freed` for one write of zeros.
    pub(super) fn reserve_for_zeros(&mut self, freed: Range<u64>) -> Zeros {
        assert!(
            self.reused_before() <= freed.start && self.is_freed(freed.end),
            "a live frame is never erased"
        );
        let lap_start = (freed.end - 1) / self.header.ring_bytes * self.header.ring_bytes;
        let lsn = freed
            .end
            .saturating_sub(limits::JOURNAL_ERASE_BYTES)
            .max(freed.start)
            .max(lap_start);
        self.zeros_lsn = Some(lsn);
        Zeros {
            file: Arc::clone(&self.file),
            lsn,
            position: self.header.locate(lsn, 0).0,
            length: freed.end - lsn,
        }
    }

    /// Writes `entries` to the journal durably. After an error nothing more may be written.
    pub(super) fn append(&mut self, entries: &[u8], has_revocation: bool) -> io::Result<()> {
        assert!(self.has_capacity(entries.len()), "a live frame is never overwritten");
        self.write_frame(entries)?;
        if has_revocation {
            self.revocations_end = self.end;
            // Corruption of the last write looks like a torn write, so the last one must never be one that cancels appends.
            self.write_frame(&[])?;
        }
        Ok(())
    }

    fn write_frame(&mut self, entries: &[u8]) -> io::Result<()> {
        let frame = Frame {
            id: self.header.id,
            lsn: self.end,
            revocations_end: self.revocations_end,
            entry_bytes: entries.len(),
        };
        let end = self.end + Frame::size(entries.len()) as u64;
        let bytes = frame.encode(entries, self.fill_after(end));
        let (position, length) = self.header.locate(self.end, bytes.len());
        self.file.write_at(position, &bytes[..length])?;
        if length < bytes.len() {
            self.file.write_at(RING_POSITION, &bytes[length..])?;
        }
        self.end = end;
        Ok(())
    }

    /// The number of zeros to write after a frame that ends at the LSN `end`. The first write to a block changes the file system's
    /// metadata, which takes further flushes. So a write that pays for those also prepares the blocks of the next ones.
    fn fill_after(&mut self, end: u64) -> usize {
        if end <= self.filled_end || end >= self.header.ring_bytes {
            return 0;
        }
        self.filled_end = self.header.ring_bytes.min(end + limits::JOURNAL_FILL_BYTES);
        (self.filled_end - end) as usize
    }

    /// Frees the journal before the position `lsn`. The segments of those entries have been synced.
    pub(super) fn free_before(&mut self, lsn: u64) -> io::Result<()> {
        if self.is_freed(lsn) {
            return Ok(());
        }
        self.write_header(Header { start: lsn, ..self.header })
    }

    /// Writes the two copies of the header one after the other, so that one is always intact. Either is enough for a replay.
    fn write_header(&mut self, header: Header) -> io::Result<()> {
        let block = header.encode();
        for position in HEADER_POSITIONS {
            self.file.write_at(position, &block)?;
        }
        self.header = header;
        Ok(())
    }
}
