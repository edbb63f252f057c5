//! The operating system's files, with a bound on how many idle logs keep open.

use std::fs;
use std::io::{self, IoSlice, IoSliceMut};
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::UNIX_EPOCH;

use bytes::Bytes;
use parking_lot::Mutex;
use rustix::fs::{FallocateFlags, FileType, Mode, OFlags};
use rustix::io::Errno;

use super::file_systems::{FileSystems, syncfs_reports_failures};
use super::read_buffers::ReadBuffers;
use super::{DirEntry, Disk, DiskFile, EntryKind, WriteThroughFile, file_lock, system_calls, temporary_path};
use crate::{file_name, limits};

/// The real file system. Clones share one budget of open files.
#[derive(Debug, Clone)]
pub struct RealDisk {
    open_files: Arc<OpenFiles>,
    read_buffers: Arc<ReadBuffers>,
    file_systems: Arc<FileSystems>,
}

impl RealDisk {
    /// Derives the budget of open files from the process's limit, so raise that limit first.
    pub fn new() -> RealDisk {
        let allowed = rustix::process::getrlimit(rustix::process::Resource::Nofile)
            .current
            .unwrap_or(u64::MAX);
        RealDisk::with_open_files_max(limits::open_files_for_logs(allowed as usize))
    }

    pub fn with_open_files_max(open_files_max: usize) -> RealDisk {
        RealDisk::on_kernel(open_files_max, syncfs_reports_failures())
    }

    /// Multiplies the size of the pool of read buffers, for a machine on which more reads run at once.
    pub fn with_cache_factor(self, factor: usize) -> RealDisk {
        RealDisk {
            read_buffers: ReadBuffers::new(factor),
            ..self
        }
    }

    fn on_kernel(open_files_max: usize, syncfs_reports_failures: bool) -> RealDisk {
        RealDisk {
            open_files: Arc::new(OpenFiles {
                max: open_files_max.max(1),
                syncfs_reports_failures,
                ring: Mutex::default(),
            }),
            read_buffers: ReadBuffers::new(1),
            file_systems: Arc::default(),
        }
    }
}

impl Default for RealDisk {
    fn default() -> RealDisk {
        RealDisk::new()
    }
}

impl Disk for RealDisk {
    fn file(&self, path: PathBuf) -> Arc<dyn DiskFile> {
        Arc::new_cyclic(|this| RealFile {
            this: this.clone(),
            open_files: Arc::clone(&self.open_files),
            read_buffers: Arc::clone(&self.read_buffers),
            state: Mutex::new(FileState { path, open: None }),
            used: AtomicBool::new(false),
            dirty: AtomicBool::new(false),
            sync_failure: Mutex::default(),
            slot: AtomicUsize::new(NO_SLOT),
        })
    }

    fn create_file(&self, path: &Path) -> io::Result<()> {
        open_regular(path, OFlags::WRONLY | OFlags::CREATE).map(drop)
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        let fd = open_regular(path, OFlags::RDONLY)?;
        let length = rustix::fs::fstat(&fd)?.st_size as u64;
        if length > limits::SMALL_FILE_BYTES_MAX {
            return Err(io::Error::new(
                io::ErrorKind::FileTooLarge,
                format!("{length} bytes in {}", path.display()),
            ));
        }
        read_exactly(&fd, 0, length as usize)
    }

    fn replace(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        let temporary = temporary_path(path);
        let fd = open_regular(&temporary, OFlags::WRONLY | OFlags::CREATE | OFlags::TRUNC)?;
        write_fully(&fd, 0, content)?;
        system_calls::sync_data(&fd)?;
        fs::rename(&temporary, path)?;
        self.sync_dir(path.parent().unwrap_or(Path::new(".")))
    }

    fn write(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        let fd = open_regular(path, OFlags::WRONLY | OFlags::CREATE | OFlags::TRUNC)?;
        write_fully(&fd, 0, content)
    }

    fn len(&self, path: &Path) -> io::Result<Option<u64>> {
        match rustix::fs::lstat(path) {
            Ok(stat) if FileType::from_raw_mode(stat.st_mode) == FileType::RegularFile => Ok(Some(stat.st_size as u64)),
            Ok(_) => Err(not_regular(path)),
            Err(Errno::NOENT) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    fn created_ms(&self, path: &Path) -> io::Result<i64> {
        let created = fs::symlink_metadata(path)?.created()?;
        Ok(created.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as i64))
    }

    fn modified_ms(&self, path: &Path) -> io::Result<i64> {
        let modified = fs::symlink_metadata(path)?.modified()?;
        Ok(modified.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as i64))
    }

    fn set_modified_ms(&self, path: &Path, modified_ms: i64) -> io::Result<()> {
        let since = std::time::Duration::from_millis(modified_ms.max(0) as u64);
        fs::File::from(open_regular(path, OFlags::WRONLY)?).set_modified(UNIX_EPOCH + since)
    }

    fn next_data(&self, path: &Path, position: u64) -> io::Result<Option<u64>> {
        match rustix::fs::seek(open_regular(path, OFlags::RDONLY)?, rustix::fs::SeekFrom::Data(position)) {
            Ok(next) => Ok(Some(next)),
            Err(Errno::NXIO) => Ok(None),
            // Not every file system supports `SEEK_DATA`.
            Err(_) => Ok(Some(position)),
        }
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        let mut entries = Vec::new();
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            let file_type = entry.file_type()?;
            let kind = match () {
                () if file_type.is_file() => EntryKind::File,
                () if file_type.is_dir() => EntryKind::Directory,
                () if file_type.is_symlink() && fs::metadata(entry.path()).is_ok_and(|target| target.is_dir()) => {
                    EntryKind::LinkToDirectory
                }
                () => EntryKind::Other,
            };
            // A name that is not UTF-8 cannot be a log's file, so a lossy conversion is harmless.
            entries.push(DirEntry {
                name: entry.file_name().to_string_lossy().into_owned(),
                kind,
            });
        }
        Ok(entries)
    }

    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        // Files follow the umask, so their directories keep other users out.
        fs::DirBuilder::new().recursive(true).mode(0o750).create(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn hard_link(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::hard_link(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        if self.is_link(dir) {
            remove_linked(dir)
        } else {
            fs::remove_dir_all(dir)
        }
    }

    fn is_link(&self, dir: &Path) -> bool {
        fs::symlink_metadata(dir).is_ok_and(|found| found.is_symlink())
    }

    fn watch_file_system(&self, dir: &Path) -> io::Result<()> {
        self.file_systems.watch(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        Ok(rustix::fs::fsync(open_dir(dir)?)?)
    }

    fn sync_file_system(&self, dir: &Path) -> io::Result<()> {
        self.file_systems.sync(dir)?;
        if self.open_files.syncfs_reports_failures {
            return Ok(());
        }
        // The data is already written, so these syncs only collect each file's errors.
        for file in self.open_files.dirty() {
            match file.sync_data() {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                result => result?,
            }
        }
        Ok(())
    }

    fn reserve(&self, path: &Path, bytes: u64) -> io::Result<()> {
        let fd = open_regular(path, OFlags::WRONLY | OFlags::CREATE)?;
        // Shrink without `fallocate`, which could fail on a full disk.
        if rustix::fs::fstat(&fd)?.st_size as u64 >= bytes {
            return Ok(rustix::fs::ftruncate(&fd, bytes)?);
        }
        match rustix::fs::fallocate(&fd, FallocateFlags::empty(), 0, bytes) {
            Ok(()) => {}
            // Not every file system supports `fallocate`.
            Err(Errno::OPNOTSUPP) => write_fully(&fd, 0, &vec![0; bytes as usize])?,
            Err(error) => return Err(error.into()),
        }
        Ok(rustix::fs::ftruncate(&fd, bytes)?)
    }

    fn dirty_close_count(&self) -> u64 {
        self.open_files.ring.lock().dirty_closes
    }

    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        let found = rustix::fs::statvfs(dir)?;
        Ok(found.f_bavail.saturating_mul(found.f_frsize))
    }

    fn create_write_through(&self, path: &Path, bytes: u64) -> io::Result<Box<dyn WriteThroughFile>> {
        self.file(path.to_owned()).allocate(0, bytes)?;
        let fd = system_calls::open_uncached(|flags| open_regular(path, OFlags::WRONLY | DATA_SYNC | flags))?;
        Ok(Box::new(RealWriteThroughFile(fd)))
    }

    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Send + Sync>>> {
        let fd = open_regular(path, OFlags::RDWR | OFlags::CREATE)?;
        Ok(file_lock::try_lock(&fd)?.then(|| Box::new(fd) as _))
    }
}

/// On Linux, rustix's `OFlags::DSYNC` is `O_SYNC`, which also writes the inode whenever its modification time has changed.
const DATA_SYNC: OFlags = OFlags::from_bits_retain(libc::O_DSYNC as _);

#[derive(Debug)]
struct RealWriteThroughFile(OwnedFd);

impl WriteThroughFile for RealWriteThroughFile {
    fn write_at(&self, position: u64, data: &[u8]) -> io::Result<()> {
        write_fully(&self.0, position, data)
    }
}

/// The open files, with clock (second chance) eviction. It prefers to close a file that has been idle and has no unsynced data.
#[derive(Debug)]
struct OpenFiles {
    max: usize,
    /// If false, only the descriptor that wrote a file reports its failed write-back, so a dirty file must stay open until it is synced.
    syncfs_reports_failures: bool,
    ring: Mutex<Ring>,
}

#[derive(Debug, Default)]
struct Ring {
    slots: Vec<Option<Weak<RealFile>>>,
    free_slots: Vec<usize>,
    hand: usize,
    dirty_closes: u64,
}

const NO_SLOT: usize = usize::MAX;

impl OpenFiles {
    /// The number of candidates that an eviction examines. If all are dirty or recently used, the last one is closed anyway.
    const CANDIDATES_MAX: usize = 8;

    fn opened(&self, file: &RealFile) {
        // Drop these files only after unlocking `ring`, because dropping a file's last reference locks it.
        let mut examined = Vec::new();
        let mut ring = self.ring.lock();
        ring.add(file);
        for _ in 0..ring.slots.len() {
            if ring.open_count() <= self.max || examined.len() == Self::CANDIDATES_MAX {
                break;
            }
            let Some(candidate) = ring.next() else { continue };
            // The descriptor that wrote always reports a failed write-back. A reopened one does so only while the kernel caches the error.
            let is_dirty = candidate.dirty.load(Ordering::Relaxed);
            let keep = candidate.used.swap(false, Ordering::Relaxed) || is_dirty;
            let must_keep = is_dirty && !self.syncfs_reports_failures;
            if (!keep || examined.len() + 1 == Self::CANDIDATES_MAX)
                && !must_keep
                && let Some(mut state) = candidate.state.try_lock()
            {
                state.open = None;
                ring.remove(&candidate);
                ring.dirty_closes += u64::from(is_dirty);
            }
            examined.push(candidate);
        }
        drop(ring);
    }

    /// The open files with unsynced data.
    fn dirty(&self) -> Vec<Arc<RealFile>> {
        let ring = self.ring.lock();
        let open = ring.slots.iter().flatten().filter_map(Weak::upgrade);
        // Drop the clean files only after unlocking `ring`, because dropping a file's last reference locks it.
        let (dirty, clean): (Vec<_>, Vec<_>) = open.partition(|file| file.dirty.load(Ordering::Relaxed));
        drop(ring);
        drop(clean);
        dirty
    }
}

impl Ring {
    fn open_count(&self) -> usize {
        self.slots.len() - self.free_slots.len()
    }

    fn add(&mut self, file: &RealFile) {
        if file.slot.load(Ordering::Relaxed) != NO_SLOT {
            return;
        }
        let slot = self.free_slots.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        self.slots[slot] = Some(file.this.clone());
        file.slot.store(slot, Ordering::Relaxed);
    }

    fn remove(&mut self, file: &RealFile) {
        let slot = file.slot.swap(NO_SLOT, Ordering::Relaxed);
        if slot != NO_SLOT {
            self.slots[slot] = None;
            self.free_slots.push(slot);
        }
    }

    fn next(&mut self) -> Option<Arc<RealFile>> {
        self.hand = (self.hand + 1) % self.slots.len();
        self.slots[self.hand].as_ref()?.upgrade()
    }
}

#[derive(Debug)]
struct RealFile {
    this: Weak<RealFile>,
    open_files: Arc<OpenFiles>,
    read_buffers: Arc<ReadBuffers>,
    state: Mutex<FileState>,
    used: AtomicBool,
    dirty: AtomicBool,
    /// Locked during each call that can report a failed write. The kernel reports a failed write only once, but every later sync has to fail too.
    sync_failure: Mutex<Option<Errno>>,
    slot: AtomicUsize,
}

#[derive(Debug)]
struct FileState {
    path: PathBuf,
    open: Option<OpenFile>,
}

#[derive(Debug, Clone)]
struct OpenFile {
    fd: Arc<OwnedFd>,
    writable: bool,
}

impl RealFile {
    fn for_reading(&self) -> io::Result<Arc<OwnedFd>> {
        self.open(OFlags::empty())
    }

    fn for_writing(&self) -> io::Result<Arc<OwnedFd>> {
        self.dirty.store(true, Ordering::Relaxed);
        self.open(OFlags::CREATE)
    }

    fn open(&self, create: OFlags) -> io::Result<Arc<OwnedFd>> {
        self.used.store(true, Ordering::Relaxed);
        let mut state = self.state.lock();
        if let Some(open) = &state.open
            && (open.writable || create.is_empty())
        {
            return Ok(Arc::clone(&open.fd));
        }
        let opened = match open_regular(&state.path, OFlags::RDWR | create) {
            Ok(fd) => OpenFile {
                fd: Arc::new(fd),
                writable: true,
            },
            // A file system that became read-only still serves reads.
            Err(_) if create.is_empty() => OpenFile {
                fd: Arc::new(open_regular(&state.path, OFlags::RDONLY)?),
                writable: false,
            },
            Err(error) => return Err(error),
        };
        let fd = Arc::clone(&opened.fd);
        state.open = Some(opened);
        drop(state);
        self.open_files.opened(self);
        Ok(fd)
    }
}

impl DiskFile for RealFile {
    fn read_at(&self, position: u64, length_max: usize) -> io::Result<Bytes> {
        read_exactly(&*self.for_reading()?, position, length_max).map(Bytes::from)
    }

    fn read_nonblocking(&self, position: u64, length_max: usize) -> io::Result<Option<Bytes>> {
        let fd = self.for_reading()?;
        let mut buffer = self.read_buffers.take(length_max);
        let mut length = 0;
        while length < length_max {
            let mut rest = [IoSliceMut::new(&mut buffer.as_mut()[length..length_max])];
            match system_calls::read_cached(&fd, &mut rest, position + length as u64) {
                Ok(0) => break,
                Ok(count) => length += count,
                Err(Errno::INTR) => {}
                Err(Errno::AGAIN | Errno::OPNOTSUPP) => return Ok(None),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(Some(Bytes::from_owner(buffer).slice(..length)))
    }

    fn read_uncached(&self, position: u64, length_max: usize) -> io::Result<Bytes> {
        // Use a temporary descriptor, so that an idle log keeps no file open.
        let open = |flags| open_regular(&self.state.lock().path, OFlags::RDONLY | flags);
        match system_calls::open_uncached(open).and_then(|fd| read_direct(&fd, position, length_max)) {
            // The file system has no direct I/O, or wants another alignment.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => {
                read_exactly(&open(OFlags::empty())?, position, length_max).map(Bytes::from)
            }
            outcome => outcome,
        }
    }

    fn path(&self) -> PathBuf {
        self.state.lock().path.clone()
    }

    fn write_at(&self, position: u64, data: &[u8]) -> io::Result<()> {
        write_fully(&*self.for_writing()?, position, data)
    }

    fn write_direct(&self, position: u64, buffers: &[Bytes]) -> io::Result<bool> {
        let buffered = self.for_writing()?;
        let identity = |fd: &OwnedFd| rustix::fs::fstat(fd).map(|stat| (stat.st_dev, stat.st_ino));
        // Use a temporary descriptor, so that a log keeps only one open. The path may refer to another file by now.
        match system_calls::open_uncached(|flags| open_regular(&self.state.lock().path, OFlags::WRONLY | flags)) {
            Ok(direct) if identity(&direct)? == identity(&buffered)? => write_vectored_fully(&direct, position, buffers).map(|()| true),
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => Err(error),
            _ => Ok(false),
        }
    }

    fn allocate(&self, position: u64, length: u64) -> io::Result<()> {
        match system_calls::allocate(&*self.for_writing()?, position, length) {
            Err(Errno::OPNOTSUPP) => Err(io::ErrorKind::Unsupported.into()),
            result => Ok(result?),
        }
    }

    fn len(&self) -> io::Result<u64> {
        Ok(rustix::fs::fstat(&*self.for_reading()?)?.st_size as u64)
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        Ok(rustix::fs::ftruncate(&*self.for_writing()?, length)?)
    }

    fn start_write_back(&self, range: Range<u64>) -> io::Result<()> {
        // A file that has been closed is left to the kernel.
        let Some(OpenFile { fd, .. }) = self.state.lock().open.clone() else {
            return Ok(());
        };
        // If a sync is running, it finds the failed writes itself.
        if let Some(mut failure) = self.sync_failure.try_lock() {
            match system_calls::await_write_back(&fd, &range) {
                Err(Errno::NOSYS) => return Err(io::ErrorKind::Unsupported.into()),
                result => *failure = failure.or(result.err()),
            }
            if let Some(errno) = *failure {
                // Keep only the error's text: the pages are lost even if the disk was merely full.
                return Err(io::Error::other(errno.to_string()));
            }
        }
        Ok(system_calls::start_write_back(&fd, &range)?)
    }

    fn sync_data(&self) -> io::Result<()> {
        // Do not create the file: a deleted file needs no sync.
        let fd = self.for_reading()?;
        // Clear the flag first, so that a write during the sync makes the file dirty again.
        self.dirty.store(false, Ordering::Relaxed);
        let mut failure = self.sync_failure.lock();
        *failure = failure.or_else(|| system_calls::sync_data(&*fd).err());
        failure.map_or(Ok(()), |errno| Err(errno.into()))
    }

    fn rename(&self, to: &Path) -> io::Result<()> {
        let mut state = self.state.lock();
        fs::rename(&state.path, to)?;
        to.clone_into(&mut state.path);
        Ok(())
    }

    fn moved_to(&self, path: PathBuf) {
        self.state.lock().path = path;
    }

    fn close(&self) {
        self.state.lock().open = None;
        self.open_files.ring.lock().remove(self);
    }
}

impl Drop for RealFile {
    fn drop(&mut self) {
        self.open_files.ring.lock().remove(self);
    }
}

/// Opens without following a symbolic link and without waiting for the other end of a FIFO.
fn open_regular(path: &Path, flags: OFlags) -> io::Result<OwnedFd> {
    let flags = flags | OFlags::CLOEXEC | OFlags::NOFOLLOW | OFlags::NONBLOCK;
    let fd = rustix::fs::open(path, flags, Mode::from_raw_mode(0o644))?;
    if FileType::from_raw_mode(rustix::fs::fstat(&fd)?.st_mode) != FileType::RegularFile {
        return Err(not_regular(path));
    }
    Ok(fd)
}

pub(super) fn open_dir(dir: &Path) -> io::Result<OwnedFd> {
    // `Path::parent` is empty for a relative name without a slash.
    let dir = if dir.as_os_str().is_empty() { Path::new(".") } else { dir };
    Ok(rustix::fs::open(
        dir,
        OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC,
        Mode::empty(),
    )?)
}

fn not_regular(path: &Path) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, format!("{} is not a regular file", path.display()))
}

/// Removes a symbolic link to a log's directory, and the log's files in that directory. Unrelated files are left.
fn remove_linked(link: &Path) -> io::Result<()> {
    let target = fs::canonicalize(link)?;
    for entry in fs::read_dir(&target)? {
        let entry = entry?;
        if entry.file_type()?.is_file() && entry.file_name().to_str().is_some_and(file_name::is_of_a_log) {
            fs::remove_file(entry.path())?;
        }
    }
    match fs::remove_dir(&target) {
        Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => {
            tracing::warn!(dir = %target.display(), "the directory of a deleted log contains unrelated files; leaving them in place");
        }
        result => result?,
    }
    fs::remove_file(link)
}

fn read_exactly(fd: &OwnedFd, position: u64, length_max: usize) -> io::Result<Vec<u8>> {
    let mut data = Vec::with_capacity(length_max);
    while data.len() < length_max {
        let at = position + data.len() as u64;
        match rustix::io::pread(fd, rustix::buffer::spare_capacity(&mut data), at) {
            Ok(0) => break,
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
    data.truncate(length_max);
    Ok(data)
}

/// Reads from an `O_DIRECT` descriptor, which needs the position, length and memory aligned to the device's blocks.
fn read_direct(fd: &OwnedFd, position: u64, length_max: usize) -> io::Result<Bytes> {
    const ALIGNMENT: usize = 4096;
    let skipped = (position % ALIGNMENT as u64) as usize;
    let wanted = (skipped + length_max).next_multiple_of(ALIGNMENT);
    let mut memory = vec![0; wanted + ALIGNMENT];
    let start = memory.as_ptr().addr().next_multiple_of(ALIGNMENT) - memory.as_ptr().addr();
    let mut length = 0;
    // A partial block means the end of the file.
    while length < wanted && length.is_multiple_of(ALIGNMENT) {
        match rustix::io::pread(
            fd,
            &mut memory[start + length..start + wanted],
            position - skipped as u64 + length as u64,
        ) {
            Ok(0) => break,
            Ok(count) => length += count,
            Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(Bytes::from(memory).slice(start + skipped.min(length)..start + length.min(skipped + length_max)))
}

fn write_fully(fd: &OwnedFd, mut position: u64, mut data: &[u8]) -> io::Result<()> {
    while !data.is_empty() {
        match rustix::io::pwrite(fd, data, position) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => {
                position += written as u64;
                data = &data[written..];
            }
            Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

fn write_vectored_fully(fd: &OwnedFd, mut position: u64, buffers: &[Bytes]) -> io::Result<()> {
    let mut slices: Vec<IoSlice<'_>> = buffers.iter().map(|buffer| IoSlice::new(buffer)).collect();
    let mut rest = &mut slices[..];
    while !rest.is_empty() {
        match rustix::io::pwritev(fd, &rest[..rest.len().min(limits::WRITE_VECTORS_MAX)], position) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => {
                position += written as u64;
                IoSlice::advance_slices(&mut rest, written);
            }
            Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open_count(disk: &RealDisk) -> usize {
        disk.open_files.ring.lock().open_count()
    }

    #[test]
    fn files_beyond_the_budget_are_closed_and_opened_again_when_used() {
        let dir = tempfile::tempdir().unwrap();
        let disk = RealDisk::with_open_files_max(4);
        let files: Vec<_> = (0..20).map(|n| disk.file(dir.path().join(n.to_string()))).collect();
        for (n, file) in files.iter().enumerate() {
            file.write_at(0, n.to_string().as_bytes()).unwrap();
            file.sync_data().unwrap();
        }
        assert!(open_count(&disk) <= 4, "{} open", open_count(&disk));
        for (n, file) in files.iter().enumerate() {
            assert_eq!(file.read_at(0, 10).unwrap(), n.to_string());
        }
        assert!(open_count(&disk) <= 4);
        files.iter().for_each(|file| file.close());
        assert_eq!(open_count(&disk), 0);
        assert_eq!(files[3].read_at(0, 10).unwrap(), "3");
        drop(files);
        assert_eq!(open_count(&disk), 0);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn write_back_is_no_sync_and_does_not_reopen_a_file() {
        let dir = tempfile::tempdir().unwrap();
        let disk = RealDisk::new();
        let file = disk.file(dir.path().join("log"));
        file.write_at(0, &[1; 8192]).unwrap();
        file.start_write_back(0..1 << 20).unwrap();
        assert_eq!(disk.open_files.dirty().len(), 1);
        file.close();
        file.start_write_back(0..4096).unwrap();
        assert_eq!(open_count(&disk), 0);
    }

    #[test]
    fn a_fifo_or_a_symbolic_link_is_neither_followed_nor_waited_for() {
        let dir = tempfile::tempdir().unwrap();
        let (fifo, link) = (dir.path().join("fifo"), dir.path().join("link"));
        rustix::fs::mknodat(rustix::fs::CWD, &fifo, FileType::Fifo, Mode::from_raw_mode(0o600), 0).unwrap();
        std::os::unix::fs::symlink("/etc/passwd", &link).unwrap();
        let disk = RealDisk::new();
        for path in [&fifo, &link] {
            assert!(disk.read(path).is_err());
            assert!(disk.len(path).is_err());
            assert!(disk.file(path.clone()).read_at(0, 1).is_err());
            assert!(disk.file(path.clone()).write_at(0, b"x").is_err());
        }
    }

    #[test]
    fn dirty_files_stay_open_until_synced_if_syncfs_reports_no_errors() {
        let dir = tempfile::tempdir().unwrap();
        let disk = RealDisk::on_kernel(4, false);
        let files: Vec<_> = (0..20).map(|n| disk.file(dir.path().join(n.to_string()))).collect();
        files.iter().for_each(|file| file.write_at(0, b"x").unwrap());
        assert_eq!((open_count(&disk), disk.open_files.dirty().len()), (20, 20));
        fs::remove_file(dir.path().join("7")).unwrap();
        disk.sync_file_system(dir.path()).unwrap();
        assert_eq!(disk.open_files.dirty().len(), 0);
        disk.file(dir.path().join("another")).write_at(0, b"x").unwrap();
        assert!(open_count(&disk) < 20);
    }

    #[test]
    fn of_a_linked_directory_only_the_files_of_a_log_are_removed() {
        let dir = tempfile::tempdir().unwrap();
        let disk = RealDisk::new();
        for (name, other) in [("alone", None), ("shared", Some("notes.txt"))] {
            let (target, link) = (dir.path().join(name), dir.path().join("link"));
            disk.create_dir(&target).unwrap();
            for file in [
                "00000000000000000000.log",
                "00000000000000000000.log.3.deleted",
                "partition.metadata",
            ] {
                disk.create_file(&target.join(file)).unwrap();
            }
            other.into_iter().for_each(|file| disk.create_file(&target.join(file)).unwrap());
            std::os::unix::fs::symlink(&target, &link).unwrap();
            disk.remove_dir(&link).unwrap();
            assert!(link.symlink_metadata().is_err());
            let left: Option<Vec<String>> = disk
                .list(&target)
                .ok()
                .map(|left| left.into_iter().map(|entry| entry.name).collect());
            assert_eq!(left, other.map(|file| vec![file.to_owned()]), "{name}");
        }
    }

    #[test]
    fn a_lock_is_exclusive_until_its_guard_is_dropped() {
        let dir = tempfile::tempdir().unwrap();
        let disk = RealDisk::new();
        let guard = disk.lock(&dir.path().join(".lock")).unwrap().unwrap();
        assert!(disk.lock(&dir.path().join(".lock")).unwrap().is_none());
        drop(guard);
        assert!(disk.lock(&dir.path().join(".lock")).unwrap().is_some());
    }
}
