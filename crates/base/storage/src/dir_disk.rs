//! The health of a log directory's disk: records write errors, and reserves disk space for writes that must succeed.
//!
//! A directory is **writable**, **rejects writes** of records while a [`TransientError`] lasts, or is **offline** permanently.
//! A directory whose disk has hung gets a new `DirDisk` when it is reopened.
//!
//! The reserve is a preallocated file. On a full disk it is released piece by piece for votes, checkpoints, metadata and topic deletions,
//! but never for records. Released at once, it would go to the process that is filling the disk. Records are accepted again when the whole
//! reserve can be reallocated.

use std::error::Error;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::dir_states::{DirState, StateChange, StateChanges};
use crate::disk::{DirEntry, Disk, DiskFile, WriteThroughFile};
use crate::io_budget::IoBudget;
use crate::limits;
use crate::transient_error::TransientError;
use crate::watchdog::{Responsiveness, WatchConfig, Watchdog, WatchedDisk};
use crate::write_back::WriteBack;

pub const RESERVE: &str = ".reserve";

const WRITABLE: u8 = 0;
const REJECTS_WRITES: u8 = 1;
const OFFLINE: u8 = 2;

/// The disk of one log directory. On a full disk, its own writes are retried with reserve space; writes to a [`DiskFile`] are not.
pub struct DirDisk {
    disk: Arc<dyn Disk>,
    watchdog: Arc<Watchdog>,
    dir: PathBuf,
    /// `WRITABLE`, `REJECTS_WRITES` or `OFFLINE`. Every append reads it.
    state: AtomicU8,
    io_budget: Arc<IoBudget>,
    write_back: Arc<WriteBack>,
    refusal: Mutex<Refusal>,
    changes: StateChanges,
    on_change: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

#[derive(Debug, Default)]
struct Refusal {
    since: Option<Instant>,
    /// When [`DirDisk::check_recovered`] last probed the disk.
    last_check: Option<Instant>,
    /// The current size of the reserve, in bytes.
    reserve: u64,
}

impl fmt::Debug for DirDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DirDisk")
            .field("dir", &self.dir)
            .field("state", &self.state)
            .field("refusal", &self.refusal)
            .finish_non_exhaustive()
    }
}

impl DirDisk {
    /// Wraps the disk of an existing directory. If the reserve does not fit, it is released for the startup, and records are rejected.
    pub(crate) fn new(disk: Arc<dyn Disk>, dir: &Path) -> Arc<DirDisk> {
        let scheduler = disk.scheduler();
        let watchdog = Watchdog::new(disk, dir.to_owned());
        let this = Arc::new_cyclic(|this| DirDisk {
            write_back: WriteBack::new(Weak::clone(this), scheduler),
            disk: Arc::new(WatchedDisk(Arc::clone(&watchdog))),
            watchdog,
            dir: dir.to_owned(),
            state: AtomicU8::new(WRITABLE),
            io_budget: Arc::default(),
            refusal: Mutex::new(Refusal {
                reserve: limits::RESERVE_BYTES,
                ..Refusal::default()
            }),
            changes: StateChanges::default(),
            on_change: OnceLock::new(),
        });
        if let Err(error) = this.allocate_reserve() {
            this.shrink_reserve(&mut this.refusal.lock(), 0);
            // An error that is not transient will recur at the next write.
            this.report(&error);
        }
        this
    }

    /// Sets the callback for when the directory starts or stops rejecting records. May be called only once.
    pub fn on_change(&self, changed: impl Fn() + Send + Sync + 'static) {
        assert!(self.on_change.set(Box::new(changed)).is_ok(), "only one is told");
    }

    /// Starts the watchdog. `on_change` gets the old and the new state, and must not use the disk.
    pub fn watch(
        self: &Arc<Self>,
        config: WatchConfig,
        on_change: impl Fn(Responsiveness, Responsiveness) + Send + Sync + 'static,
    ) -> io::Result<()> {
        let this = Arc::downgrade(self);
        self.watchdog.start(config, move |before, now| {
            let Some(this) = this.upgrade() else { return };
            let dir = this.dir.display();
            let ms = config.timeout.as_millis();
            let reason = format!("its disk has not responded for {ms} ms (log.dir.io.timeout.ms)");
            match (before, now) {
                (_, Responsiveness::Hung) => {
                    tracing::error!(%dir, "log directory is offline until it responds again: {reason}");
                    this.changes.record(DirState::Offline(reason));
                }
                (Responsiveness::Hung, _) => {
                    tracing::info!(%dir, "the log directory responds again");
                    if this.state.load(Ordering::Acquire) == WRITABLE {
                        this.changes.record(DirState::Writable);
                    }
                    this.notify_change();
                }
                _ => {}
            }
            on_change(before, now);
        })
    }

    pub fn watchdog(&self) -> &Watchdog {
        &self.watchdog
    }

    /// The latest changes between taking and rejecting writes, oldest first.
    pub fn state_changes(&self) -> Vec<StateChange> {
        self.changes.all()
    }

    /// Continues the history of the same directory from before its disk hung.
    pub fn inherit_state_changes(&self, earlier: &DirDisk) {
        self.changes.inherit(&earlier.changes);
    }

    pub fn io_budget(&self) -> &Arc<IoBudget> {
        &self.io_budget
    }

    /// Whether writes to this directory have stopped permanently. Reads are still attempted.
    pub fn is_offline(&self) -> bool {
        self.state.load(Ordering::Acquire) == OFFLINE || self.watchdog.is_abandoned()
    }

    /// Whether records are rejected for now, because of a transient error.
    pub fn refuses_records(&self) -> bool {
        self.state.load(Ordering::Acquire) == REJECTS_WRITES
    }

    /// Whether the directory is offline only because its disk has hung, and not for an I/O error.
    pub fn may_be_reopened(&self) -> bool {
        self.watchdog.is_abandoned() && self.state.load(Ordering::Acquire) != OFFLINE && !self.watchdog.has_failed()
    }

    /// Takes a directory whose disk has hung offline until the node restarts.
    pub fn give_up(&self, reason: &dyn Error) {
        self.state.store(OFFLINE, Ordering::Release);
        self.changes.record(DirState::Offline(reason.to_string()));
        tracing::error!(dir = %self.dir.display(), "the log directory stays offline until the node restarts: {reason}");
    }

    /// Takes the directory offline after an I/O error. Does nothing after the disk has hung, when every call fails anyway.
    pub fn fail(&self, reason: &dyn Error) {
        if !self.watchdog.is_abandoned() && self.state.swap(OFFLINE, Ordering::AcqRel) != OFFLINE {
            tracing::error!(dir = %self.dir.display(), "log directory is now offline: {reason}");
            self.changes.record(DirState::Offline(reason.to_string()));
        }
    }

    /// Checks, at most once a second, whether the transient error has ended. Returns whether records can be written.
    pub fn check_recovered(&self) -> bool {
        {
            if !self.refuses_records() {
                return !self.is_offline();
            }
            // While one thread probes the disk, the others do not wait for it.
            let Some(mut refusal) = self.refusal.try_lock() else { return false };
            let now = Instant::now();
            if refusal
                .last_check
                .is_some_and(|last_check| now - last_check < limits::RECOVERY_CHECK_INTERVAL)
            {
                return false;
            }
            refusal.last_check = Some(now);
            if self.allocate_reserve().is_err() {
                let left = refusal.reserve;
                self.shrink_reserve(&mut refusal, left);
                return false;
            }
            refusal.reserve = limits::RESERVE_BYTES;
            if self.change_state(REJECTS_WRITES, WRITABLE) {
                let lasted = refusal.since.map_or_else(Default::default, |since| since.elapsed());
                tracing::info!(dir = %self.dir.display(), ?lasted, "the log directory accepts writes again");
                self.changes.record(DirState::Writable);
            }
        }
        self.notify_change();
        !self.is_offline()
    }

    /// Allocates the reserve. Fails unless some more space is free, or the next record would fill the disk again.
    fn allocate_reserve(&self) -> io::Result<()> {
        let path = self.dir.join(RESERVE);
        self.disk.reserve(&path, limits::RESERVE_BYTES + limits::FREE_BYTES_MIN)?;
        self.disk.reserve(&path, limits::RESERVE_BYTES)
    }

    fn shrink_reserve(&self, refusal: &mut Refusal, bytes: u64) {
        refusal.reserve = bytes;
        let path = self.dir.join(RESERVE);
        // Errors are harmless: a missing reserve has nothing to release, and a failed resize changes nothing.
        let _ = match bytes {
            0 => self.disk.remove_file(&path),
            left => self.disk.reserve(&path, left),
        };
    }

    /// Releases a piece of the reserve for a retry. Returns false if the reserve is used up.
    fn release_reserve_piece(&self) -> bool {
        let mut refusal = self.refusal.lock();
        let had = refusal.reserve;
        if had > 0 {
            self.shrink_reserve(&mut refusal, had.saturating_sub(limits::RESERVE_PIECE_BYTES));
        }
        had > 0
    }

    /// Reports a failed write of records. Like [`Disk::report`], but releases none of the reserve. Returns whether the error is transient.
    pub fn report_record(&self, error: &io::Error) -> bool {
        let transient_error = TransientError::of(error);
        if let Some(transient_error) = transient_error {
            self.refuse(transient_error, error);
        }
        transient_error.is_some()
    }

    fn refuse(&self, transient_error: TransientError, error: &io::Error) {
        {
            let mut refusal = self.refusal.lock();
            if !self.change_state(WRITABLE, REJECTS_WRITES) {
                return;
            }
            refusal.since = Some(Instant::now());
            self.changes.record(DirState::RejectsWrites(transient_error.to_string()));
            // Log every change, so that the last line is always current. `last_check` limits changes to one a second.
            tracing::error!(
                dir = %self.dir.display(),
                "the log directory rejects writes: {transient_error} ({error}). To recover, {}. Reads are not affected",
                transient_error.advice()
            );
        }
        self.notify_change();
    }

    fn change_state(&self, from: u8, to: u8) -> bool {
        self.state.compare_exchange(from, to, Ordering::AcqRel, Ordering::Acquire).is_ok()
    }

    fn notify_change(&self) {
        if let Some(changed) = self.on_change.get() {
            changed();
        }
    }

    /// Runs `write`, and retries it on a full disk for as long as a piece of the reserve can be released.
    fn with_reserve<T>(&self, write: impl Fn(&dyn Disk) -> io::Result<T>) -> io::Result<T> {
        loop {
            let error = match write(&*self.disk) {
                Err(error) => error,
                done => return done,
            };
            self.report_record(&error);
            if TransientError::of(&error) != Some(TransientError::DiskSpace) || !self.release_reserve_piece() {
                return Err(error);
            }
        }
    }
}

impl Disk for DirDisk {
    fn scheduler(&self) -> Option<Arc<dyn crate::disk::Scheduler>> {
        self.disk.scheduler()
    }

    fn file(&self, path: PathBuf) -> Arc<dyn DiskFile> {
        self.disk.file(path)
    }

    fn create_file(&self, path: &Path) -> io::Result<()> {
        self.with_reserve(|disk| disk.create_file(path))
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.disk.read(path)
    }

    fn replace(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        self.with_reserve(|disk| disk.replace(path, content))
    }

    fn write(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        self.with_reserve(|disk| disk.write(path, content))
    }

    fn len(&self, path: &Path) -> io::Result<Option<u64>> {
        self.disk.len(path)
    }

    fn created_ms(&self, path: &Path) -> io::Result<i64> {
        self.disk.created_ms(path)
    }

    fn modified_ms(&self, path: &Path) -> io::Result<i64> {
        self.disk.modified_ms(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        self.disk.list(dir)
    }

    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        self.with_reserve(|disk| disk.create_dir(dir))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.with_reserve(|disk| disk.rename(from, to))
    }

    fn hard_link(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.hard_link(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.disk.remove_file(path)
    }

    fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        self.disk.remove_dir(dir)
    }

    fn is_link(&self, dir: &Path) -> bool {
        self.disk.is_link(dir)
    }

    fn watch_file_system(&self, dir: &Path) -> io::Result<()> {
        self.disk.watch_file_system(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.disk.sync_dir(dir)
    }

    fn sync_file_system(&self, dir: &Path) -> io::Result<()> {
        self.disk.sync_file_system(dir)
    }

    fn record_sync(&self, latency: Duration) {
        // A simulation has no background threads to throttle, and must not depend on the real disk's counters.
        if self.disk.scheduler().is_none() {
            self.io_budget.record_sync(latency, Instant::now());
        }
    }

    fn write_back(&self) -> Option<Arc<WriteBack>> {
        Some(Arc::clone(&self.write_back))
    }

    fn lock(&self, path: &Path) -> io::Result<Option<Box<dyn Send + Sync>>> {
        self.disk.lock(path)
    }

    fn reserve(&self, path: &Path, bytes: u64) -> io::Result<()> {
        self.disk.reserve(path, bytes)
    }

    fn dirty_close_count(&self) -> u64 {
        self.disk.dirty_close_count()
    }

    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        self.disk.free_bytes(dir)
    }

    fn next_data(&self, path: &Path, position: u64) -> io::Result<Option<u64>> {
        self.disk.next_data(path, position)
    }

    fn create_write_through(&self, path: &Path, bytes: u64) -> io::Result<Box<dyn WriteThroughFile>> {
        self.disk.create_write_through(path, bytes)
    }

    fn report(&self, error: &io::Error) -> bool {
        let is_transient = self.report_record(error);
        if TransientError::of(error) == Some(TransientError::DiskSpace) {
            self.release_reserve_piece();
        }
        is_transient
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;

    use super::*;
    use crate::disk::FaultyDisk;

    const DIR: &str = "/data";

    fn dir_disk(disk: &FaultyDisk) -> (Arc<DirDisk>, Arc<AtomicUsize>) {
        disk.create_dir(Path::new(DIR)).unwrap();
        let dir_disk = DirDisk::new(Arc::new(disk.clone()), Path::new(DIR));
        let changes = Arc::<AtomicUsize>::default();
        let counted = Arc::clone(&changes);
        dir_disk.on_change(move || {
            counted.fetch_add(1, Ordering::Relaxed);
        });
        (dir_disk, changes)
    }

    fn disk_full() -> io::Error {
        io::ErrorKind::StorageFull.into()
    }

    #[test]
    fn a_full_disk_uses_the_reserve_for_metadata_and_rejects_records() {
        let disk = FaultyDisk::new();
        let (dir_disk, changes) = dir_disk(&disk);
        disk.set_free_bytes(Some(0));
        assert!(!dir_disk.refuses_records());
        dir_disk.replace(Path::new("/data/vote"), b"3").unwrap();
        assert!(dir_disk.refuses_records() && !dir_disk.check_recovered());
        assert_eq!(dir_disk.read(Path::new("/data/vote")).unwrap(), b"3");
        disk.set_free_bytes(Some(limits::RESERVE_BYTES + limits::FREE_BYTES_MIN));
        assert!(!dir_disk.check_recovered(), "it was looked just now");
        dir_disk.refusal.lock().last_check = None;
        assert!(dir_disk.check_recovered() && !dir_disk.refuses_records());
        assert_eq!(changes.load(Ordering::Relaxed), 2);
        // The reserve has been reallocated.
        disk.set_free_bytes(Some(0));
        dir_disk.replace(Path::new("/data/vote"), b"4").unwrap();
        // However often the disk fills up, it is probed only once a second.
        assert!(dir_disk.refuses_records() && dir_disk.refusal.lock().last_check.is_some());
    }

    #[test]
    fn a_process_that_fills_the_disk_does_not_get_the_reserve() {
        let disk = FaultyDisk::new();
        let (dir_disk, _) = dir_disk(&disk);
        disk.set_free_bytes(Some(0));
        assert!(dir_disk.report_record(&disk_full()) && dir_disk.refuses_records());
        let filler = |bytes: u64| disk.reserve(Path::new("/data/full"), bytes).is_ok();
        assert!(!filler(1), "records gave nothing up");
        // A metadata write frees another piece of the reserve, even if the process that fills the disk has taken the previous piece.
        dir_disk.report(&disk_full());
        assert!(filler(limits::RESERVE_PIECE_BYTES) && !filler(limits::RESERVE_PIECE_BYTES + 1));
        let large = vec![0; 3 * limits::RESERVE_PIECE_BYTES as usize];
        dir_disk.replace(Path::new("/data/checkpoint"), &large).unwrap();
        dir_disk.refusal.lock().last_check = None;
        assert!(!dir_disk.check_recovered());
        dir_disk.replace(Path::new("/data/vote"), b"3").unwrap();
        // A write that is larger than the whole reserve fails.
        let larger = vec![0; 2 * limits::RESERVE_BYTES as usize];
        assert_eq!(
            dir_disk.replace(Path::new("/data/x"), &larger).unwrap_err().kind(),
            io::ErrorKind::StorageFull
        );
    }

    #[test]
    fn a_start_on_a_full_disk_uses_the_reserve_of_the_last_run() {
        let disk = FaultyDisk::new();
        drop(dir_disk(&disk));
        disk.set_free_bytes(Some(0));
        let (dir_disk, _) = dir_disk(&disk);
        assert!(dir_disk.refuses_records());
        disk.write(Path::new("/data/checkpoint"), &[0; 1000]).unwrap();
    }

    #[test]
    fn a_broken_disk_stays_offline_whatever_else_is_reported() {
        let (dir_disk, _) = dir_disk(&FaultyDisk::new());
        let broken = io::Error::other("broken");
        assert!(!dir_disk.report(&broken));
        dir_disk.fail(&broken);
        assert!(dir_disk.report(&disk_full()));
        assert!(dir_disk.is_offline() && !dir_disk.check_recovered() && !dir_disk.refuses_records());
    }
}
