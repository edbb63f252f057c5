//! The journal of a log directory: makes small appends to any number of logs durable with one write.
//!
//! An append goes to its segment through the page cache, as always. Instead of syncing the segment, the committer writes a copy of the
//! bytes to the journal, a ring in one file. A checkpoint syncs the segments in the background and frees the ring. After a crash,
//! [`replay`] writes the copies to their segments before any log is opened.
//!
//! Invariants:
//!
//! 1. A log stages an append only if its folder, its earlier records and its truncations are durable. So a replay leaves no hole. It
//!    creates a segment, or the files of a new log, only if an entry says so. A log without such files has only its last segment unsynced.
//! 2. Before a journaled segment is truncated, replaced, renamed or deleted, it is synced and its entries are durably revoked. From then
//!    on it is as if there had been no journal.
//! 3. A log stages and revokes under its own lock, so the journal has its entries in the order of its changes.
//! 4. A frame is written only after the previous one is durable. So only the last can be torn.
//! 5. Blocks are reused or [erased](erasure) only below the start that both copies of the header have. Their segments are synced then.
//! 6. While the journal has entries, `meta.properties` is fenced against programs that would not replay them.
//!
//! Locks are taken in this order: the log's, `ring`, `erasing`, `state`.

mod background;
mod cost;
mod creation;
mod erasure;
mod format;
mod progress;
mod reader;
mod recovery;
mod ring;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use dohle_protocol::id::Offset;
use parking_lot::{Mutex, MutexGuard};

use crate::dir_disk::DirDisk;
use crate::disk::{Disk, DiskFile};
use crate::limits;
use crate::sync_target::unless_deleted;
use crate::transient_error::TransientError;

use background::Job;
use cost::FlushCost;
use erasure::{Erasure, OnDeletion, SegmentId};
use format::Entry;
use progress::Progress;
use ring::Ring;

pub(crate) use creation::Folder;
pub use recovery::{ReplayMode, Replayed, check, incomplete_segments, replay, replay_among};
pub(crate) use recovery::{remove, restore};

/// The journal's name in its log directory. A clean shutdown removes the file.
pub const FILE_NAME: &str = "dohle.journal";
/// The journal's name while it is being created.
const NEW_FILE_NAME: &str = "dohle.journal.tmp";

/// The journal of one log directory. Any failure to write it, or to sync a journaled segment, takes the directory offline.
#[derive(Debug)]
pub struct Journal {
    disk: Arc<DirDisk>,
    dir: PathBuf,
    /// The journal's file. Locked during each write of a frame or header.
    ring: Mutex<Option<Ring>>,
    /// Locked while freed frames are overwritten with zeros.
    erasing: Mutex<()>,
    /// This lock is never held during I/O.
    state: Mutex<State>,
    /// Whether the phase is `Open`. Appends read it without the lock.
    is_open: AtomicBool,
    cost: FlushCost,
    on_deletion: OnceLock<OnDeletion>,
}

/// Bytes that were written to a segment through the page cache.
#[derive(Debug)]
pub(crate) struct Append {
    pub(crate) segment: Offset,
    pub(crate) file: Arc<dyn DiskFile>,
    pub(crate) position: u64,
    pub(crate) bytes: Bytes,
}

impl Append {
    fn encode(&self, log: &str, folder: Option<Folder>, out: &mut Vec<u8>) {
        let Append { segment, position, .. } = *self;
        if let Some(folder) = folder.filter(|_| position == 0) {
            Entry::Create { log, segment, folder }.encode(out);
        }
        let append = Entry::Append {
            log,
            segment,
            position,
            bytes: &self.bytes,
        };
        append.encode(out);
    }
}

#[derive(Debug, Default)]
struct State {
    phase: Phase,
    file_bytes: u64,
    write_interval: Option<Duration>,
    /// The encoded entries for the next write to the journal.
    staged: Vec<u8>,
    /// The segments of those entries.
    staged_segments: Vec<SegmentId>,
    next_frame: u64,
    /// The logs with entries that a replay would apply, by the name of their directory.
    logs: BTreeMap<Arc<str>, JournaledLog>,
    jobs: VecDeque<Job>,
    has_worker: bool,
    checkpoint: Option<Progress>,
    erasure: Erasure,
    /// How full the journal's circular file was after the last write.
    used_percent: u64,
    has_logged_fallback: bool,
    /// How many files had been closed with unsynced data before the last `syncfs`.
    synced_dirty_closes: u64,
    /// The number of writes to the journal since the metrics last took this count.
    write_count: u64,
    /// How many journal writes have delayed the next one, since the metrics last took these counts.
    delay_counts: DelayCounts,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The journal is disabled, unsupported by the file system, or closed.
    #[default]
    Off,
    /// The journal's file could not be created. The number counts the syncs that a journal would have saved since.
    Missing(u64),
    Creating,
    Open,
}

/// How many journal writes have delayed the next write, by reason.
#[derive(Debug, Default)]
pub struct DelayCounts {
    pub batching: u64,
    pub rate_limit: u64,
}

#[derive(Debug)]
struct JournaledLog {
    /// The journal has no entries for this log's segments below this base offset.
    first_segment: Offset,
    last_segment: Offset,
    last_file: Arc<dyn DiskFile>,
    last_frame: u64,
    /// Whether appends were journaled since a sync of `last_file` was last queued.
    needs_sync: bool,
    /// Whether only the entries make the log's new files, and the end of the segment before them, durable.
    has_new_files: bool,
}

impl Journal {
    pub(crate) fn new(disk: Arc<DirDisk>, dir: &Path) -> Arc<Journal> {
        Arc::new(Journal {
            disk,
            dir: dir.to_owned(),
            ring: Mutex::default(),
            erasing: Mutex::default(),
            state: Mutex::default(),
            is_open: AtomicBool::new(false),
            cost: FlushCost::default(),
            on_deletion: OnceLock::new(),
        })
    }

    /// Limits the rate of commits, so that more appends share each. 0 leaves the rate to the committer.
    pub fn limit_writes(&self, per_second: u32) {
        self.state.lock().write_interval = Duration::from_secs(1).checked_div(per_second);
    }

    /// The minimum time between the starts of two commits.
    pub(crate) fn write_interval(&self) -> Option<Duration> {
        self.state.lock().write_interval
    }

    pub fn is_open(&self) -> bool {
        self.is_open.load(Ordering::Acquire)
    }

    /// The number of writes since the last call.
    pub fn take_write_count(&self) -> u64 {
        std::mem::take(&mut self.state.lock().write_count)
    }

    pub(crate) fn count_delay(&self, is_batching: bool, is_rate_limited: bool) {
        let counts = &mut self.state.lock().delay_counts;
        counts.batching += u64::from(is_batching);
        counts.rate_limit += u64::from(is_rate_limited);
    }

    /// The number of delayed writes since the last call.
    pub fn take_delay_counts(&self) -> DelayCounts {
        std::mem::take(&mut self.state.lock().delay_counts)
    }

    /// Whether a flush of the device takes so long that logs should rather share a sync of the file system.
    pub(crate) fn is_slow(&self) -> bool {
        self.cost.is_slow()
    }

    /// The most bytes that each of `logs` may add to the next write. A log with more is cheaper to sync in its own files.
    pub(crate) fn log_bytes_max(&self, logs: usize) -> usize {
        self.cost.log_bytes_max(logs)
    }

    /// Records how long a write of `bytes` has taken. The journal times its own writes, except in a simulation.
    pub fn record_write_time(&self, bytes: usize, took: Duration) {
        self.cost.record(bytes, took);
    }

    /// Whether further logs should wait for the write after the next.
    pub(crate) fn has_full_write(&self) -> bool {
        self.state.lock().staged.len() >= limits::JOURNAL_WRITE_BYTES
    }

    /// Adds `appends` to the journal's next write. Returns false if their segments have to be synced instead.
    /// `folder` is needed while the names of the log's files are not durable.
    pub(crate) fn stage(&self, log: &Arc<str>, appends: &[Append], folder: Option<Folder>) -> bool {
        let (Some(first), Some(last)) = (appends.first(), appends.last()) else {
            return true;
        };
        let state = &mut *self.state.lock();
        let staged_before = state.staged.len();
        for append in appends {
            append.encode(log, folder, &mut state.staged);
        }
        if state.phase != Phase::Open || state.staged.len() as u64 > limits::JOURNAL_STAGED_BYTES_MAX.min(state.file_bytes / 4) {
            state.staged.truncate(staged_before);
            return false;
        }
        let segments = appends.chunk_by(|one, next| one.segment == next.segment);
        state.staged_segments.extend(segments.map(|run| (Arc::clone(log), run[0].segment)));
        let journaled = state.logs.entry(Arc::clone(log)).or_insert_with(|| JournaledLog {
            first_segment: first.segment,
            last_segment: last.segment,
            last_file: Arc::clone(&last.file),
            last_frame: 0,
            needs_sync: false,
            has_new_files: false,
        });
        journaled.last_segment = last.segment;
        journaled.last_file = Arc::clone(&last.file);
        journaled.last_frame = state.next_frame;
        journaled.needs_sync = true;
        journaled.has_new_files = folder.is_some();
        true
    }

    /// Records that `log` has synced its new files itself.
    pub(crate) fn on_names_synced(&self, log: &str) {
        if let Some(journaled) = self.state.lock().logs.get_mut(log) {
            journaled.has_new_files = false;
        }
    }

    /// Makes all staged entries durable. Blocks.
    pub(crate) fn commit(self: &Arc<Self>) -> io::Result<()> {
        self.write_frame(None)
    }

    /// Syncs the segments of `log` with base offsets up to `through`, and ensures that journal replay never writes to them. The caller
    /// holds the log's lock. Blocks on disk I/O if the journal has entries for those segments.
    pub(crate) fn revoke(self: &Arc<Self>, log: &str, through: Offset) -> io::Result<()> {
        let (unsynced, has_new_files) = match self.state.lock().logs.get(log) {
            Some(found) if found.first_segment <= through => {
                let unsynced = (found.last_segment <= through).then(|| Arc::clone(&found.last_file));
                (unsynced, found.has_new_files)
            }
            _ => return Ok(()),
        };
        if let Some(file) = &unsynced {
            self.sync_segment(&**file)?;
        }
        if unsynced.is_some() || has_new_files {
            self.sync_remaining_files(has_new_files)?;
        }
        self.write_frame(Some(Entry::Revoke { log, through }))?;
        let mut state = self.state.lock();
        if unsynced.is_some() {
            state.logs.remove(log);
        } else if let Some(journaled) = state.logs.get_mut(log) {
            journaled.first_segment = through + 1;
        }
        Ok(())
    }

    /// Syncs the file system, and removes the journal and the line in `meta.properties` that keeps out programs that cannot replay it.
    pub fn close(&self) -> io::Result<()> {
        let mut ring = self.lock_ring()?;
        self.state.lock().phase = Phase::Off;
        self.is_open.store(false, Ordering::Release);
        self.sync_file_system()?;
        let _erasing = self.lock_unless_hung(&self.erasing)?;
        // Close the file first, so that removing it frees its space.
        *ring = None;
        self.or_offline("removing the journal", || remove(&*self.disk, &self.dir))?;
        let mut state = self.state.lock();
        state.logs.clear();
        state.jobs.clear();
        Ok(())
    }

    fn write_frame(self: &Arc<Self>, revocation: Option<Entry<'_>>) -> io::Result<()> {
        let mut ring = self.lock_ring()?;
        // Another thread may have taken the caller's entries, and failed to write them.
        self.check_online()?;
        // The journal is closed, and closing it has synced the segments.
        let Some(ring) = ring.as_mut() else { return Ok(()) };
        let (mut entries, segments) = {
            let mut state = self.state.lock();
            state.next_frame += 1;
            (std::mem::take(&mut state.staged), std::mem::take(&mut state.staged_segments))
        };
        if let Some(revocation) = revocation {
            revocation.encode(&mut entries);
        }
        if entries.is_empty() {
            return Ok(());
        }
        if !ring.has_capacity(entries.len()) {
            // The journal is full, because the background syncs of its segments have fallen behind.
            self.sync_file_system()?;
            self.or_offline("writing the journal", || ring.free_before(ring.end()))?;
        }
        if ring.reaches_zeros(entries.len()) {
            drop(self.lock_unless_hung(&self.erasing)?);
        }
        let started = Instant::now();
        self.or_offline("writing the journal", || ring.append(&entries, revocation.is_some()))?;
        if self.disk.scheduler().is_none() {
            self.record_write_time(entries.len(), started.elapsed());
        }
        let mut state = self.state.lock();
        if state.staged.is_empty() {
            entries.clear();
            entries.shrink_to(limits::JOURNAL_FILL_BYTES as usize);
            state.staged = entries;
        }
        state.write_count += 1;
        state.erasure.on_frame(segments, ring.end(), ring.reused_before());
        state.plan_checkpoint(ring, self.is_slow());
        self.start_worker(state);
        Ok(())
    }

    fn sync_segment(&self, file: &dyn DiskFile) -> io::Result<()> {
        self.or_offline("syncing a journaled segment", || match unless_deleted(file.sync_data()) {
            // `syncfs` needs no new file descriptor.
            Err(error) if TransientError::of(&error) == Some(TransientError::OpenFiles) => self.disk.sync_file_system(&self.dir),
            result => result.map(drop),
        })
    }

    fn sync_file_system(&self) -> io::Result<()> {
        let dirty_closes = self.disk.dirty_close_count();
        self.or_offline("syncing the file system", || self.disk.sync_file_system(&self.dir))?;
        self.state.lock().synced_dirty_closes = dirty_closes;
        Ok(())
    }

    /// Syncs the file system if entries stand for new files, or if a dirty file has been closed: a reopened file may not report a failed
    /// write-back. Call it between syncing the last segments and dropping entries.
    fn sync_remaining_files(&self, has_new_files: bool) -> io::Result<()> {
        let synced = self.state.lock().synced_dirty_closes;
        if !has_new_files && self.disk.dirty_close_count() == synced {
            return Ok(());
        }
        self.sync_file_system()
    }

    /// Runs `action` unless the directory is offline, and takes it offline if that fails. The journal then stays as it is for the next start.
    fn or_offline(&self, what: &str, action: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        self.check_online()?;
        // Keep only the error's text, so that no caller treats the error as transient.
        let result = action().map_err(|error| io::Error::other(format!("{what} failed: {error}")));
        result.inspect_err(|error| self.disk.fail(error))
    }

    fn lock_ring(&self) -> io::Result<MutexGuard<'_, Option<Ring>>> {
        self.lock_unless_hung(&self.ring)
    }

    /// Fails if the disk hangs, because the thread that holds the lock may never return from its write.
    fn lock_unless_hung<'a, T>(&self, mutex: &'a Mutex<T>) -> io::Result<MutexGuard<'a, T>> {
        loop {
            self.disk.watchdog().check_not_abandoned()?;
            if let Some(guard) = mutex.try_lock_for(limits::WATCHDOG_TICK) {
                return Ok(guard);
            }
        }
    }

    fn check_online(&self) -> io::Result<()> {
        if self.disk.is_offline() {
            return Err(io::Error::other("the log directory is offline"));
        }
        Ok(())
    }
}
