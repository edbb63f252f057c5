//! The journal of a log directory: makes small appends to any number of logs durable with one write.
//!
//! An append goes to its segment through the page cache, as always. Instead of syncing the segment, the committer writes a copy of the
//! bytes to the journal, a ring in one file. A checkpoint syncs the segments in the background and frees the ring. After a crash,
//! [`replay`] writes the copies to their segments before any log is opened.
//!
//! Invariants:
//!
//! 1. A log stages an append only if everything before it is durable: records, file names, truncations and leader epochs. So a replay
//!    creates no file and leaves no hole, and only the last journaled segment of a log can be unsynced.
//! 2. Before a journaled segment is truncated, replaced, renamed or deleted, it is synced and its entries are durably revoked. From then
//!    on it is as if there had been no journal.
//! 3. A log stages and revokes under its own lock, so the journal has its entries in the order of its changes.
//! 4. A frame is written only after the previous one is durable. So only the last can be torn.
//! 5. Blocks are reused or [erased](erasure) only below the start that both copies of the header have. Their segments are synced then.
//! 6. While the journal has entries, `meta.properties` is fenced against programs that would not replay them.
//!
//! Locks are taken in this order: the log's, `ring`, `erasing`, `state`.

mod background;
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
use std::time::Duration;

use dohle_protocol::id::Offset;
use parking_lot::{Mutex, MutexGuard};

use crate::dir_disk::DirDisk;
use crate::disk::{Disk, DiskFile};
use crate::limits;
use crate::segment::Segment;
use crate::sync_target::unless_deleted;
use crate::transient_error::TransientError;

use background::Job;
use erasure::{Erasure, OnDeletion, SegmentId};
use format::Entry;
use progress::Progress;
use ring::Ring;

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
    on_deletion: OnceLock<OnDeletion>,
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
    /// The journal's file does not exist yet. The number counts the syncs that a journal would have saved.
    Unused(u64),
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
    /// Bytes journaled since a sync of `last_file` was last queued.
    unsynced_bytes: usize,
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
            on_deletion: OnceLock::new(),
        })
    }

    /// Allows a journal of `file_bytes`. It is created in the background once the directory has had enough small syncs to justify that.
    pub fn enable(&self, file_bytes: u64) {
        assert!(file_bytes >= limits::JOURNAL_BYTES_MIN, "the size of the journal was validated");
        let mut state = self.state.lock();
        assert_eq!(state.phase, Phase::Off, "a journal is enabled once");
        state.phase = Phase::Unused(0);
        state.file_bytes = file_bytes;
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

    /// Adds `bytes`, the end of `segment`, to the journal's next write. Returns false if the segment has to be synced instead.
    pub(crate) fn stage(&self, log: &Arc<str>, segment: &Segment, bytes: &[u8]) -> bool {
        let state = &mut *self.state.lock();
        let staged_max = limits::JOURNAL_STAGED_BYTES_MAX.min(state.file_bytes / 4);
        if state.phase != Phase::Open || (state.staged.len() + bytes.len()) as u64 > staged_max {
            return false;
        }
        let base_offset = segment.base_offset();
        let file = segment.log().stored();
        let entry = Entry::Append {
            log,
            segment: base_offset,
            position: segment.size() - bytes.len() as u64,
            bytes,
        };
        entry.encode(&mut state.staged);
        state.staged_segments.push((Arc::clone(log), base_offset));
        let journaled = state.logs.entry(Arc::clone(log)).or_insert_with(|| JournaledLog {
            first_segment: base_offset,
            last_segment: base_offset,
            last_file: Arc::clone(file),
            last_frame: 0,
            unsynced_bytes: 0,
        });
        (journaled.last_segment, journaled.last_file) = (base_offset, Arc::clone(file));
        journaled.last_frame = state.next_frame;
        journaled.unsynced_bytes += bytes.len();
        if journaled.unsynced_bytes >= limits::JOURNAL_UNSYNCED_BYTES_MAX {
            state.jobs.push_back(journaled.sync_job());
        }
        true
    }

    /// Makes all staged entries durable. Blocks.
    pub(crate) fn commit(self: &Arc<Self>) -> io::Result<()> {
        self.write_frame(None)
    }

    /// Syncs the segments of `log` with base offsets up to `through`, and ensures that journal replay never writes to them. The caller
    /// holds the log's lock. Blocks on disk I/O if the journal has entries for those segments.
    pub(crate) fn revoke(self: &Arc<Self>, log: &str, through: Offset) -> io::Result<()> {
        let unsynced = match self.state.lock().logs.get(log) {
            Some(found) if found.first_segment <= through => (found.last_segment <= through).then(|| Arc::clone(&found.last_file)),
            _ => return Ok(()),
        };
        if let Some(file) = &unsynced {
            self.sync_segment(&**file)?;
            self.sync_closed_segments()?;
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
        self.or_offline("writing the journal", || ring.append(&entries, revocation.is_some()))?;
        let mut state = self.state.lock();
        state.write_count += 1;
        state.erasure.on_frame(segments, ring.end(), ring.reused_before());
        state.plan_checkpoint(ring);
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

    /// Syncs the file system if a dirty file has been closed, because a reopened file may not report a failed write-back.
    /// Call it between syncing segments and dropping their entries.
    fn sync_closed_segments(&self) -> io::Result<()> {
        let synced = self.state.lock().synced_dirty_closes;
        if self.disk.dirty_close_count() == synced {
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
