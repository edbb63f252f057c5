//! The ways of writing and syncing that the bench compares. One thread syncs whatever was appended while its last sync ran.

use anyhow::{Result, bail, ensure};
use parking_lot::{Condvar, Mutex};
use rustix::fs::{FallocateFlags, Mode, OFlags};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::str::FromStr;
use tokio::sync::watch;

const BLOCK_BYTES: usize = 4096;
const HUGE_PAGE_BYTES: usize = 2 << 20;
/// More than the requests that one connection has in flight.
const STAGED_BYTES_MAX: usize = 80 << 20;
const PREALLOCATED_BYTES: u64 = 1 << 30;
/// A recycled file is written once at the start, and then overwritten in a circle.
const RECYCLED_BYTES: u64 = 256 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Design {
    /// Through the page cache.
    Buffered,
    /// `O_DIRECT`, extending the file.
    Direct,
    /// `O_DIRECT` into space from `fallocate`.
    Preallocated,
    /// `O_DIRECT` over blocks that were written before.
    Recycled,
    /// The log is buffered and never synced; a copy goes to a recycled write-ahead log.
    WriteAheadLog,
}

impl FromStr for Design {
    type Err = anyhow::Error;

    fn from_str(word: &str) -> Result<Design> {
        Ok(match word {
            "buffered" => Design::Buffered,
            "direct" => Design::Direct,
            "preallocated" => Design::Preallocated,
            "recycled" => Design::Recycled,
            "wal" => Design::WriteAheadLog,
            _ => bail!("unknown mode {word:?}; the modes are sink, buffered, direct, preallocated, recycled and wal"),
        })
    }
}

/// Aligned memory on huge pages.
struct Staged {
    memory: Vec<u8>,
    start: usize,
    length: usize,
}

impl Staged {
    #[expect(unsafe_code, reason = "rustix has no safe madvise")]
    fn new() -> Staged {
        let mut memory = vec![0; STAGED_BYTES_MAX + HUGE_PAGE_BYTES];
        let start = memory.as_ptr().addr().next_multiple_of(HUGE_PAGE_BYTES) - memory.as_ptr().addr();
        // SAFETY: the range is within `memory`, and this advice changes neither its content nor its mapping.
        unsafe { libc::madvise(memory[start..].as_mut_ptr().cast(), STAGED_BYTES_MAX, libc::MADV_HUGEPAGE) };
        Staged { memory, start, length: 0 }
    }

    fn push(&mut self, bytes: &[u8]) -> Result<()> {
        ensure!(self.length + bytes.len() <= STAGED_BYTES_MAX, "too many bytes wait for a sync");
        self.memory[self.start + self.length..][..bytes.len()].copy_from_slice(bytes);
        self.length += bytes.len();
        Ok(())
    }

    /// The last block is padded, and written again by the next sync.
    fn blocks(&self) -> &[u8] {
        &self.memory[self.start..][..self.length.next_multiple_of(BLOCK_BYTES)]
    }

    fn partial_block(&self) -> &[u8] {
        &self.memory[self.start..][self.length / BLOCK_BYTES * BLOCK_BYTES..self.length]
    }
}

struct Appended {
    staged: Staged,
    end: u64,
}

pub(crate) struct GroupCommit {
    design: Design,
    file: File,
    appended: Mutex<Appended>,
    has_grown: Condvar,
    synced: watch::Sender<u64>,
}

impl GroupCommit {
    pub(crate) fn new(log: &Path, design: Design) -> Result<GroupCommit> {
        let (path, flags) = match design {
            Design::Buffered => (log.to_owned(), OFlags::empty()),
            Design::WriteAheadLog => (log.with_extension("wal"), OFlags::DIRECT),
            _ => (log.to_owned(), OFlags::DIRECT),
        };
        let file = File::from(rustix::fs::open(
            path,
            flags | OFlags::WRONLY | OFlags::CREATE,
            Mode::RUSR | Mode::WUSR,
        )?);
        match design {
            Design::Buffered | Design::Direct => {}
            Design::Preallocated => rustix::fs::fallocate(&file, FallocateFlags::empty(), 0, PREALLOCATED_BYTES)?,
            Design::Recycled | Design::WriteAheadLog => {
                let mut zeros = Staged::new();
                zeros.length = HUGE_PAGE_BYTES;
                for position in (0..RECYCLED_BYTES + STAGED_BYTES_MAX as u64).step_by(zeros.length) {
                    file.write_all_at(zeros.blocks(), position)?;
                }
            }
        }
        file.sync_all()?;
        let staged = Staged::new();
        Ok(GroupCommit {
            design,
            file,
            appended: Mutex::new(Appended { staged, end: 0 }),
            has_grown: Condvar::new(),
            synced: watch::Sender::new(0),
        })
    }

    /// Whether the caller writes the log itself, through the page cache.
    pub(crate) fn is_log_buffered(&self) -> bool {
        matches!(self.design, Design::Buffered | Design::WriteAheadLog)
    }

    pub(crate) fn append(&self, pieces: [&[u8]; 2]) -> Result<()> {
        let mut appended = self.appended.lock();
        for piece in pieces {
            if self.design != Design::Buffered {
                appended.staged.push(piece)?;
            }
            appended.end += piece.len() as u64;
        }
        self.has_grown.notify_one();
        Ok(())
    }

    pub(crate) async fn wait_until_synced(&self, end: u64) -> Result<()> {
        self.synced.subscribe().wait_for(|synced| *synced >= end).await?;
        Ok(())
    }

    /// Returns only with an error.
    pub(crate) fn run(&self) -> Result<()> {
        let (mut writing, mut synced) = (Staged::new(), 0);
        loop {
            let mut appended = self.appended.lock();
            self.has_grown.wait_while(&mut appended, |appended| appended.end == synced);
            std::mem::swap(&mut appended.staged, &mut writing);
            appended.staged.length = 0;
            appended.staged.push(writing.partial_block())?;
            synced = appended.end;
            drop(appended);
            let position = match self.design {
                Design::Recycled | Design::WriteAheadLog => (synced - writing.length as u64) % RECYCLED_BYTES,
                _ => synced - writing.length as u64,
            };
            self.file.write_all_at(writing.blocks(), position)?;
            self.file.sync_data()?;
            self.synced.send_replace(synced);
        }
    }
}
