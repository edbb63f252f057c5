//! The file system trait that logs use, so that tests can inject faults.

mod fault;
mod file_lock;
mod file_systems;
mod read_buffers;
mod real;
mod system_calls;

use std::fmt;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::transient_error::TransientError;
use crate::write_back::WriteBack;

pub use fault::{FaultyDisk, Operation};
pub use real::RealDisk;
pub(crate) use system_calls::own_read_bytes;

pub use crate::watchdog::thread_read_bytes;

/// A file system as the logs use it. Paths are absolute or relative to the process, as in `std::fs`.
pub trait Disk: Send + Sync + fmt::Debug {
    /// Returns a handle that opens the file on demand. This call does no I/O.
    fn file(&self, path: PathBuf) -> Arc<dyn DiskFile>;

    /// Creates an empty file; an existing one keeps its content.
    fn create_file(&self, path: &Path) -> io::Result<()>;

    /// The whole content of a small regular file; symbolic links, FIFOs and oversized files are errors.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>>;

    /// Replaces a file atomically and durably: writes a temporary file, syncs it, renames it to `path`, and syncs the directory.
    fn replace(&self, path: &Path, content: &[u8]) -> io::Result<()>;

    /// Writes a whole new file without syncing anything.
    fn write(&self, path: &Path, content: &[u8]) -> io::Result<()>;

    /// Length of a regular file, `None` if it does not exist; anything else than a regular file is an error.
    fn len(&self, path: &Path) -> io::Result<Option<u64>>;

    /// Time of the file's creation in milliseconds since 1970. Not every file system records it.
    fn created_ms(&self, _path: &Path) -> io::Result<i64> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Time of the last modification in milliseconds since 1970.
    fn modified_ms(&self, path: &Path) -> io::Result<i64>;

    /// Sets the time of the last modification. Retention uses it for a segment without timestamps.
    fn set_modified_ms(&self, _path: &Path, _modified_ms: i64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// The first position from `position` on that is not in a hole of a sparse file; `None` if the rest of the file is a hole.
    fn next_data(&self, _path: &Path, position: u64) -> io::Result<Option<u64>> {
        Ok(Some(position))
    }

    /// The entries of a directory, in no particular order.
    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>>;

    /// Creates a directory and its missing parents.
    fn create_dir(&self, dir: &Path) -> io::Result<()>;

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Gives a file a second name. Not every file system can.
    fn hard_link(&self, _from: &Path, _to: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn remove_file(&self, path: &Path) -> io::Result<()>;

    /// Removes a directory recursively. Behind a symbolic link, removes only a log's files, and the directory if that empties it.
    fn remove_dir(&self, dir: &Path) -> io::Result<()>;

    /// Whether the directory is a symbolic link, so that it may be on another file system than its neighbours.
    fn is_link(&self, _dir: &Path) -> bool {
        false
    }

    /// Starts tracking write errors on the file system of `dir`. [`Disk::sync_file_system`] reports only errors after this call.
    fn watch_file_system(&self, _dir: &Path) -> io::Result<()> {
        Ok(())
    }

    /// Makes the names in a directory durable.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;

    /// Makes all writes to the file system of `dir` durable. After an error it never succeeds again.
    fn sync_file_system(&self, dir: &Path) -> io::Result<()>;

    /// Makes a placeholder file occupy exactly `bytes` of disk space. After an error it may occupy less.
    fn reserve(&self, path: &Path, bytes: u64) -> io::Result<()>;

    /// How often a file with unsynced data was closed to save descriptors.
    /// Only [`Disk::sync_file_system`] reliably reports a failed write-back of such a file.
    fn dirty_close_count(&self) -> u64 {
        0
    }

    /// The space that this process can still use on the file system of `dir`.
    fn free_bytes(&self, _dir: &Path) -> io::Result<u64> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Creates a file with `bytes` allocated. Fails with `Unsupported` or `InvalidInput` unless the file system supports direct I/O and
    /// overwrites in place, without needing free space.
    fn create_write_through(&self, _path: &Path, _bytes: u64) -> io::Result<Box<dyn WriteThroughFile>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Reports a failed [`DiskFile`] write to the directory's health tracking.
    /// Returns true for a [`crate::TransientError`], after which a retry may succeed, perhaps at once.
    fn report(&self, error: &io::Error) -> bool {
        TransientError::of(error).is_some()
    }

    /// Reports the latency of a sync that producers have waited for, to the directory's [`crate::IoBudget`].
    fn record_sync(&self, _latency: Duration) {}

    /// The queue for the early write-back of unsynced appends. Only the disk of a log directory has one.
    fn write_back(&self) -> Option<Arc<WriteBack>> {
        None
    }

    /// Locks a file exclusively, creating it if necessary. Returns `None` if it is already locked. Dropping the guard unlocks it.
    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Send + Sync>>>;

    /// Only a simulated disk has a scheduler.
    fn scheduler(&self) -> Option<Arc<dyn Scheduler>> {
        None
    }
}

/// In a simulation, replaces the threads of a [`crate::Committer`], and reports hung disks to a [`crate::Watchdog`].
pub trait Scheduler: Send + Sync + fmt::Debug {
    /// Runs `step` later, never within this call.
    fn defer(&self, step: Box<dyn FnOnce() + Send>);

    /// Runs all deferred steps now, and those that they defer.
    fn run_deferred(&self);

    /// Whether the call that is about to be made to the log directory `dir` hangs.
    fn hangs(&self, _dir: &Path) -> bool {
        false
    }

    /// Runs `step` when the disk of `dir` responds again, never within this call.
    fn after_hang(&self, _dir: &Path, step: Box<dyn FnOnce() + Send>) {
        self.defer(step);
    }
}

/// A file that stays open, and whose writes bypass the page cache and are durable when they return.
pub trait WriteThroughFile: Send + Sync + fmt::Debug {
    /// Writes `data` durably. `position` and the address and length of `data` must be multiples of 4096.
    /// After an error, any of the sectors may have been written.
    fn write_at(&self, position: u64, data: &[u8]) -> io::Result<()>;
}

/// A regular file that is opened on demand, and closed when too many files are open.
pub trait DiskFile: Send + Sync + fmt::Debug {
    /// Reads up to `length_max` bytes from `position`; fewer only at the end of the file.
    fn read_at(&self, position: u64, length_max: usize) -> io::Result<Bytes>;

    /// Like [`DiskFile::read_at`], but returns `None` if the read might wait for the disk.
    fn read_nonblocking(&self, position: u64, length_max: usize) -> io::Result<Option<Bytes>> {
        self.read_at(position, length_max).map(Some)
    }

    /// Like [`DiskFile::read_at`], but bypasses the page cache where the file system allows that.
    fn read_uncached(&self, position: u64, length_max: usize) -> io::Result<Bytes> {
        self.read_at(position, length_max)
    }

    fn path(&self) -> PathBuf;

    /// Writes all of `data` at `position`. After an error any part of it may have been written.
    fn write_at(&self, position: u64, data: &[u8]) -> io::Result<()>;

    /// Writes with direct I/O. `position` and each buffer's address and length must be multiples of 4096.
    /// The caller must fall back to [`DiskFile::write_at`]: once after `Ok(false)`, and always after `Unsupported` or `InvalidInput`.
    fn write_direct(&self, _position: u64, _buffers: &[Bytes]) -> io::Result<bool> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Allocates disk space for direct writes, without changing the length. [`DiskFile::set_len`] frees what lies beyond the end.
    fn allocate(&self, _position: u64, _length: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn len(&self) -> io::Result<u64>;

    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }

    fn set_len(&self, length: u64) -> io::Result<()>;

    /// Starts writing the cached pages of `range` to the disk. It makes nothing durable, and blocks while the disk's queue is full.
    /// It also reports an earlier write-back that has failed. That error is never transient, and every later sync fails too.
    fn start_write_back(&self, _range: Range<u64>) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Makes the content durable (`fdatasync`).
    fn sync_data(&self) -> io::Result<()>;

    /// Closes the file descriptor. The next use reopens the file.
    fn close(&self);

    /// Renames the file and updates this handle atomically, so that a concurrent read never opens the old name.
    fn rename(&self, to: &Path) -> io::Result<()>;

    /// Updates the handle's path after a parent directory has been renamed.
    fn moved_to(&self, path: PathBuf);
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DirEntry {
    pub name: String,
    pub kind: EntryKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EntryKind {
    File,
    Directory,
    LinkToDirectory,
    /// Any other symbolic link, or a FIFO, socket or device. Logs never open these.
    Other,
}

/// Removes a file that is no longer needed. A failure is only logged.
pub(crate) fn remove_unneeded(disk: &dyn Disk, path: &Path) {
    match disk.remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            tracing::warn!(path = %path.display(), %error, "cannot remove a file");
        }
        _ => {}
    }
}

/// Replaces several small files like [`Disk::replace`], but syncs each directory only once.
pub(crate) fn replace_all(disk: &dyn Disk, files: &[(PathBuf, Vec<u8>)]) -> io::Result<()> {
    files
        .iter()
        .try_for_each(|(path, content)| disk.write(&temporary_path(path), content))?;
    files.iter().try_for_each(|(path, _)| disk.file(temporary_path(path)).sync_data())?;
    files.iter().try_for_each(|(path, _)| disk.rename(&temporary_path(path), path))?;
    let mut dirs: Vec<&Path> = files.iter().filter_map(|(path, _)| path.parent()).collect();
    dirs.dedup();
    dirs.into_iter().try_for_each(|dir| disk.sync_dir(dir))
}

fn temporary_path(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".tmp");
    PathBuf::from(name)
}
