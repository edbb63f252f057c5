//! The `.txnindex` file of one segment, with its entries in memory: they are few, and every read_committed fetch asks for them.

use std::io;
use std::sync::Arc;

use dohle_protocol::batch::crc32c;
use dohle_protocol::id::Offset;

use crate::disk::DiskFile;
use crate::txn_index::{self, AbortedTxn, ENTRY_BYTES};

#[derive(Debug)]
pub(crate) struct TxnFile {
    file: Arc<dyn DiskFile>,
    entries: Vec<AbortedTxn>,
    /// The checksum of `entries`, once it has been asked for.
    crc: Option<u32>,
    was_truncated: bool,
    /// The index has been reset, and the next replay of the segment fills it.
    pub(crate) needs_rebuild: bool,
    /// See [`TxnFile::remember_outcomes`].
    previous: Option<Vec<AbortedTxn>>,
}

impl TxnFile {
    /// No aborted transaction. The file does not exist before the first.
    pub(crate) fn empty(file: Arc<dyn DiskFile>) -> TxnFile {
        TxnFile {
            file,
            entries: Vec::new(),
            crc: None,
            was_truncated: false,
            needs_rebuild: false,
            previous: None,
        }
    }

    pub(crate) fn file(&self) -> &Arc<dyn DiskFile> {
        &self.file
    }

    pub(crate) fn entries(&self) -> &[AbortedTxn] {
        &self.entries
    }

    /// The CRC-32C of the file.
    pub(crate) fn crc(&mut self) -> u32 {
        let bytes = self.entries.iter().flat_map(|txn| txn.to_bytes());
        *self.crc.get_or_insert_with(|| crc32c(&Vec::from_iter(bytes)))
    }

    /// Also if it is empty now: a power cut would bring its entries back.
    pub(crate) fn needs_sync(&self) -> bool {
        self.was_truncated || !self.entries.is_empty()
    }

    /// Reads the file, which exists. What makes no sense is an error of kind `InvalidData`.
    pub(crate) fn load(&mut self, segment_base: Offset) -> io::Result<()> {
        let bytes = self.file.read_at(0, self.file.len()? as usize)?;
        self.entries = txn_index::decode(&bytes, segment_base).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
        self.crc = None;
        Ok(())
    }

    pub(crate) fn append(&mut self, txn: AbortedTxn) -> io::Result<()> {
        self.file.write_at((self.entries.len() * ENTRY_BYTES) as u64, &txn.to_bytes())?;
        self.entries.push(txn);
        self.crc = None;
        Ok(())
    }

    /// Forgets the transactions whose marker is not below `log_end`.
    pub(crate) fn truncate(&mut self, log_end: Offset) -> io::Result<()> {
        let kept = txn_index::retained(&self.entries, log_end);
        if kept < self.entries.len() {
            self.file.set_len((kept * ENTRY_BYTES) as u64)?;
            self.entries.truncate(kept);
            self.crc = None;
            self.was_truncated = true;
        }
        Ok(())
    }

    /// Before the index of a damaged segment is rebuilt: it is the only other record of what the damaged markers said.
    pub(crate) fn remember_outcomes(&mut self, segment_base: Offset, has_file: bool) -> io::Result<()> {
        match if has_file { self.load(segment_base) } else { Ok(()) } {
            Ok(()) => self.previous = Some(std::mem::take(&mut self.entries)),
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    pub(crate) fn take_outcomes(&mut self) -> Option<Vec<AbortedTxn>> {
        self.previous.take()
    }

    /// Forgets everything, also what an unreadable file holds.
    pub(crate) fn reset(&mut self, has_file: bool) -> io::Result<()> {
        self.entries.clear();
        self.crc = None;
        self.needs_rebuild = true;
        self.was_truncated |= has_file;
        if has_file { self.file.set_len(0) } else { Ok(()) }
    }
}
