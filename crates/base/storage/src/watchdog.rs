//! Detects a disk that hangs, and keeps callers from hanging with it. See docs/internals/storage.md#a-disk-that-hangs.
//!
//! A hung disk is *abandoned* when its callers stop waiting. Reopening its directory relies on these invariants:
//!
//! 1. The disk stays abandoned, and no call begins on it. So a remaining handle to one of its files or logs cannot change anything.
//! 2. A call that was running fails, even if it took effect.
//! 3. [`Watchdog::has_responded`] is true only after all those calls have returned, and their errors have been recorded.

mod detector;
mod io_threads;
mod read_check;
mod startup;
mod watched_disk;

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::sync::{Arc, OnceLock, Weak};
use std::thread::{self, JoinHandle, Thread};
use std::time::Duration;
use std::{fmt, io};

use crate::disk::{Disk, Scheduler};
use crate::limits::{DISK_CALL_WAIT_STEP, WATCHDOG_TICK};
use crate::sharded::Sharded;
use crate::transient_error::TransientError;

use detector::Detector;
pub use detector::Responsiveness;
use io_threads::IoThreads;
pub use io_threads::thread_read_bytes;
use read_check::ReadCheck;
pub use startup::StartupWatch;
pub(crate) use watched_disk::WatchedDisk;

/// The file that a probe writes, syncs and removes.
const PROBE: &str = ".probe";

#[derive(Debug, Clone, Copy)]
pub struct WatchConfig {
    pub timeout: Duration,
    /// Whether the node can go on without this directory. Calls then fail once it hangs, and the directory has to be reopened
    /// ([`crate::LogDir::reopen`]). Otherwise they wait for the disk.
    pub may_abandon: bool,
    /// Runs a closure that may block for a long time, so that the caller's async runtime can move its other tasks.
    pub run_blocking: fn(&mut dyn FnMut()),
}

/// Watches the calls to the disk of one directory, once it is started.
#[derive(Debug)]
pub struct Watchdog {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    started: OnceLock<Started>,
    responsiveness: AtomicU8,
    silence_ms: AtomicU64,
    is_abandoned: AtomicBool,
    has_responded: AtomicBool,
    /// Whether a call has returned an I/O error, which its caller may not have seen.
    has_failed: AtomicBool,
    /// The number of running calls in each of two generations. New calls join the current one, which changes only when the other is empty.
    /// So old calls are detected without any call reading a clock.
    running: Sharded<[AtomicUsize; 2]>,
    generation: AtomicUsize,
    /// Whether a call has begun since the last tick. The watchdog's thread parks while there are none.
    is_active: AtomicBool,
    io_threads: IoThreads,
    /// The number of calls on the I/O threads, which may outlive callers that have stopped waiting.
    jobs: AtomicUsize,
}

#[derive(Debug, thiserror::Error)]
#[error("the disk does not respond")]
pub(crate) struct Abandoned;

impl Abandoned {
    pub(crate) fn is_cause_of(error: &io::Error) -> bool {
        error.get_ref().is_some_and(|cause| cause.is::<Abandoned>())
    }
}

struct Started {
    config: WatchConfig,
    observer: Observer,
    on_change: Box<dyn Fn(Responsiveness, Responsiveness) + Send + Sync>,
}

impl fmt::Debug for Started {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.config.fmt(f)
    }
}

enum Observer {
    Thread(Thread),
    /// No call can block in a simulation. A call that the simulator makes hang takes effect, and times out at once if its disk may be
    /// abandoned.
    Simulator(Arc<dyn Scheduler>),
}

/// Which disk calls run on the caller's thread while the disk responds. The others run on I/O threads.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Inline {
    Nothing,
    /// All calls to a directory that cannot be abandoned.
    FirstDirectory,
    /// Those calls, and the writes to any directory.
    AllWrites,
}

thread_local! {
    static INLINE: Cell<Inline> = const { Cell::new(Inline::FirstDirectory) };
}

/// Lets `append` write on this thread, which blocks if the disk hangs. Use it only in tasks that the node can replace.
#[inline]
pub fn with_inline_writes<T>(is_allowed: bool, append: impl FnOnce() -> T) -> T {
    with_inline(if is_allowed { Inline::AllWrites } else { Inline::FirstDirectory }, append)
}

/// Runs the disk calls of `work` on I/O threads, even in the first directory. If one hangs, the caller's runtime goes on with its other tasks.
pub fn with_io_threads<T>(work: impl FnOnce() -> T) -> T {
    with_inline(Inline::Nothing, work)
}

#[inline]
fn with_inline<T>(inline: Inline, work: impl FnOnce() -> T) -> T {
    struct Restore(Inline);
    impl Drop for Restore {
        fn drop(&mut self) {
            INLINE.set(self.0);
        }
    }
    let _restore = Restore(INLINE.replace(inline));
    work()
}

struct RunningCall<'a>(&'a AtomicUsize);

impl Drop for RunningCall<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

impl Watchdog {
    pub(crate) fn new(disk: Arc<dyn Disk>, dir: PathBuf) -> Arc<Watchdog> {
        Arc::new(Watchdog {
            disk,
            dir,
            started: OnceLock::new(),
            responsiveness: AtomicU8::new(Responsiveness::Responsive as u8),
            silence_ms: AtomicU64::new(0),
            is_abandoned: AtomicBool::new(false),
            has_responded: AtomicBool::new(false),
            has_failed: AtomicBool::new(false),
            running: Default::default(),
            generation: AtomicUsize::new(0),
            is_active: AtomicBool::new(false),
            io_threads: IoThreads::default(),
            jobs: AtomicUsize::new(0),
        })
    }

    /// Starts watching. `on_change` gets the old and the new state, and must not use the disk.
    /// For an abandoned disk, its last call reports the change from hung to responsive, although [`Watchdog::is_hung`] stays true.
    pub(crate) fn start(
        self: &Arc<Self>,
        config: WatchConfig,
        on_change: impl Fn(Responsiveness, Responsiveness) + Send + Sync + 'static,
    ) -> io::Result<()> {
        let observer = match self.disk.scheduler() {
            Some(scheduler) => Observer::Simulator(scheduler),
            None => {
                let this = Arc::downgrade(self);
                let watching = thread::Builder::new()
                    .name("disk-watchdog".into())
                    .spawn(move || watch(&this, config))?;
                Observer::Thread(watching.thread().clone())
            }
        };
        let started = Started {
            config,
            observer,
            on_change: Box::new(on_change),
        };
        assert!(self.started.set(started).is_ok(), "a watchdog is started once");
        Ok(())
    }

    /// The underlying disk, for reopening an abandoned directory.
    pub(crate) fn unwatched_disk(&self) -> Arc<dyn Disk> {
        Arc::clone(&self.disk)
    }

    /// Whether the disk is slow to respond, or hangs.
    pub fn is_stalled(&self) -> bool {
        self.responsiveness.load(Ordering::Acquire) != Responsiveness::Responsive as u8
    }

    /// For how long the disk has completed neither its oldest call nor a probe, or not a small read. It stops when the disk is abandoned.
    pub fn silence(&self) -> Duration {
        Duration::from_millis(self.silence_ms.load(Ordering::Relaxed))
    }

    pub fn is_hung(&self) -> bool {
        self.responsiveness.load(Ordering::Acquire) == Responsiveness::Hung as u8
    }

    /// Whether the disk hangs, and its calls fail instead of waiting.
    #[inline]
    pub fn is_abandoned(&self) -> bool {
        self.is_abandoned.load(Ordering::SeqCst)
    }

    /// Whether the disk was abandoned, and all calls to it have returned since.
    pub fn has_responded(&self) -> bool {
        self.has_responded.load(Ordering::SeqCst)
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::SeqCst)
    }

    fn may_abandon(&self) -> bool {
        self.started.get().is_some_and(|started| started.config.may_abandon)
    }

    fn change(&self, before: Responsiveness, now: Responsiveness) {
        self.responsiveness.store(now as u8, Ordering::Release);
        if now == Responsiveness::Hung && self.may_abandon() {
            self.is_abandoned.store(true, Ordering::SeqCst);
        }
        self.started.get().inspect(|started| (started.on_change)(before, now));
    }

    fn on_responded(&self) {
        self.has_responded.store(true, Ordering::SeqCst);
        self.started
            .get()
            .inspect(|started| (started.on_change)(Responsiveness::Hung, Responsiveness::Responsive));
    }

    /// Records the error of a call whose caller may have stopped waiting.
    fn note<T>(&self, result: io::Result<T>) -> io::Result<T> {
        use io::ErrorKind::{AlreadyExists, DirectoryNotEmpty, NotFound, Unsupported};
        result.inspect_err(|error| {
            let is_harmless =
                matches!(error.kind(), NotFound | AlreadyExists | DirectoryNotEmpty | Unsupported) || TransientError::of(error).is_some();
            if self.is_stalled() && !is_harmless {
                self.has_failed.store(true, Ordering::SeqCst);
            }
        })
    }

    /// Records the error of a sync. The kernel may drop pages that it fails to sync, even for lack of space, and reports that only once.
    fn note_sync(&self, result: io::Result<()>) -> io::Result<()> {
        result.inspect_err(|error| {
            let was_not_attempted = error.kind() == io::ErrorKind::NotFound || TransientError::of(error) == Some(TransientError::OpenFiles);
            if !was_not_attempted {
                self.has_failed.store(true, Ordering::SeqCst);
            }
        })
    }

    pub(crate) fn check_not_abandoned(&self) -> io::Result<()> {
        if self.is_abandoned() {
            return Err(io::Error::new(io::ErrorKind::TimedOut, Abandoned));
        }
        Ok(())
    }

    fn begin_call(self: &Arc<Self>) -> io::Result<Option<RunningCall<'_>>> {
        self.check_not_abandoned()?;
        let thread = match self.started.get().map(|started| &started.observer) {
            Some(Observer::Thread(thread)) => thread,
            Some(Observer::Simulator(scheduler)) => {
                self.simulate_hang(&**scheduler);
                return Ok(None);
            }
            None => return Ok(None),
        };
        let running = &self.running.local()[self.generation.load(Ordering::SeqCst)];
        running.fetch_add(1, Ordering::SeqCst);
        let call = RunningCall(running);
        // Check again, because the disk may have been abandoned before `has_calls` could see this call.
        self.check_not_abandoned()?;
        if !self.is_active.load(Ordering::SeqCst) {
            self.is_active.store(true, Ordering::SeqCst);
            thread.unpark();
        }
        Ok(Some(call))
    }

    #[cold]
    fn simulate_hang(self: &Arc<Self>, scheduler: &dyn Scheduler) {
        if !self.is_hung() && scheduler.hangs(&self.dir) {
            self.change(Responsiveness::Responsive, Responsiveness::Hung);
            let this = Arc::clone(self);
            let respond = move || match this.is_abandoned() {
                true => this.on_responded(),
                false => this.change(Responsiveness::Hung, Responsiveness::Responsive),
            };
            scheduler.after_hang(&self.dir, Box::new(respond));
        }
    }

    #[inline]
    fn call_inline<T>(self: &Arc<Self>, call: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        let _running = self.begin_call()?;
        let result = self.note(call());
        self.check_not_abandoned().and(result)
    }

    /// Runs a disk call, on an I/O thread if necessary, so that the caller can fail when the disk is abandoned.
    fn call<T: Send + 'static>(self: &Arc<Self>, call: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
        let has_thread = self
            .started
            .get()
            .is_some_and(|started| matches!(started.observer, Observer::Thread(_)));
        let may_block = !self.may_abandon() && !self.is_stalled() && INLINE.get() != Inline::Nothing;
        if !has_thread || may_block {
            return self.call_inline(call);
        }
        let _running = self.begin_call()?;
        let (sender, receiver) = mpsc::sync_channel(1);
        let this = Arc::clone(self);
        self.jobs.fetch_add(1, Ordering::SeqCst);
        let done = self.io_threads.run(Box::new(move || {
            let _job = RunningCall(&this.jobs);
            drop(sender.send(this.note(call())));
        }));
        let read_bytes = self.wait_for(&done);
        self.check_not_abandoned()?;
        io_threads::add_read_bytes(read_bytes?);
        receiver.recv().map_err(io::Error::other)?
    }

    fn wait_for(&self, done: &Receiver<u64>) -> io::Result<u64> {
        let mut outcome = done.recv_timeout(DISK_CALL_WAIT_STEP);
        if let (Err(RecvTimeoutError::Timeout), Some(started)) = (outcome, self.started.get()) {
            (started.config.run_blocking)(&mut || {
                while outcome == Err(RecvTimeoutError::Timeout) && !self.is_abandoned() {
                    outcome = done.recv_timeout(WATCHDOG_TICK);
                }
            });
        }
        outcome.map_err(io::Error::other)
    }

    /// Begins a new generation, unless calls of the previous one are still running. Returns whether any are.
    fn has_old_calls(&self) -> bool {
        let previous = 1 - self.generation.load(Ordering::SeqCst);
        let has_any = self.running.iter().any(|running| running[previous].load(Ordering::SeqCst) > 0);
        if !has_any {
            self.generation.store(previous, Ordering::SeqCst);
        }
        has_any
    }

    /// Whether any disk call is running. Reads `jobs` last, because a call leaves `running` only after an I/O thread counts it there.
    fn has_calls(&self) -> bool {
        self.running.iter().flatten().any(|running| running.load(Ordering::SeqCst) > 0) || self.jobs.load(Ordering::SeqCst) > 0
    }

    /// Whether no call has begun since the last tick, and none is running. If so, the next call unparks the watchdog's thread.
    fn is_idle(&self) -> bool {
        !self.is_active.swap(false, Ordering::SeqCst) && !self.has_calls()
    }

    fn start_probe(&self) -> Option<JoinHandle<()>> {
        let disk = Arc::clone(&self.disk);
        let dir = self.dir.clone();
        thread::Builder::new()
            .name("disk-probe".into())
            .spawn(move || probe_disk(&*disk, &dir))
            .ok()
    }
}

/// Writes and syncs one byte, and returns when the disk has responded, even with an error.
fn probe_disk(disk: &dyn Disk, dir: &Path) {
    let path = dir.join(PROBE);
    let _ = disk.write(&path, b"\n").and_then(|()| disk.file(path.clone()).sync_data());
    let _ = disk.remove_file(&path);
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        if let Some(Observer::Thread(thread)) = self.started.get().map(|started| &started.observer) {
            thread.unpark();
        }
    }
}

fn watch(watchdog: &Weak<Watchdog>, config: WatchConfig) {
    let tick = WATCHDOG_TICK.min(config.timeout / 4);
    let mut detector = Detector::new(config.timeout.div_duration_f64(tick) as u64);
    let mut state = Responsiveness::Responsive;
    let mut probe = None::<JoinHandle<()>>;
    let mut read_check = ReadCheck::default();
    loop {
        #[expect(clippy::disallowed_methods, reason = "a hang is the absence of an event")]
        thread::sleep(tick);
        let Some(watchdog) = watchdog.upgrade() else { return };
        probe.take_if(|probe| probe.is_finished());
        if watchdog.is_abandoned() {
            if probe.is_none() && !watchdog.has_calls() {
                return watchdog.on_responded();
            }
            continue;
        }
        let has_old_calls = watchdog.has_old_calls();
        let before = std::mem::replace(&mut state, detector.tick(has_old_calls, probe.is_some()));
        let read_ticks = read_check.tick(&watchdog.disk, &watchdog.dir);
        let silence_ms = detector.silent_ticks().max(read_ticks) * tick.as_millis() as u64;
        watchdog.silence_ms.store(silence_ms, Ordering::Relaxed);
        if state != before {
            watchdog.change(before, state);
        }
        if watchdog.is_abandoned() {
            continue;
        }
        if probe.is_none() && has_old_calls {
            probe = watchdog.start_probe();
        } else if probe.is_none() && !read_check.is_running() && watchdog.is_idle() {
            drop(watchdog);
            thread::park();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::FaultyDisk;

    fn started(may_abandon: bool) -> (Arc<Watchdog>, Receiver<Responsiveness>) {
        let watchdog = Watchdog::new(Arc::new(FaultyDisk::new()), "/".into());
        let (sender, changes) = mpsc::channel();
        let config = WatchConfig {
            timeout: Duration::from_millis(20),
            may_abandon,
            run_blocking: |wait| wait(),
        };
        watchdog.start(config, move |_, state| sender.send(state).unwrap_or(())).unwrap();
        (watchdog, changes)
    }

    #[test]
    fn a_call_that_never_returns_fails_and_no_later_one_reaches_the_disk() {
        let (watchdog, _) = started(true);
        let (_release, released) = mpsc::channel::<()>();
        let error = watchdog.call(move || Ok(released.recv())).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        assert!(watchdog.call_inline::<()>(|| panic!("the disk is abandoned")).is_err());
    }

    #[test]
    fn a_write_that_returns_after_the_disk_was_abandoned_has_failed() {
        let (watchdog, changes) = started(true);
        let result = watchdog.call_inline(|| Ok(changes.iter().any(|state| state == Responsiveness::Hung)));
        assert_eq!(result.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }

    /// Hangs in a call that ends with `outcome`, and returns when the watchdog has seen the call end.
    fn respond_after_hang(outcome: fn(&Watchdog) -> io::Result<()>) -> Arc<Watchdog> {
        let (watchdog, changes) = started(true);
        let (release, released) = mpsc::channel();
        let this = Arc::clone(&watchdog);
        watchdog
            .call(move || released.recv().map_err(io::Error::other).and(outcome(&this)))
            .unwrap_err();
        assert!(changes.iter().any(|state| state == Responsiveness::Hung));
        // The caller has timed out, and probes succeed, but the hung call can still change a file.
        assert_eq!(changes.recv_timeout(Duration::from_millis(200)), Err(RecvTimeoutError::Timeout));
        assert!(!watchdog.has_responded());
        release.send(()).unwrap();
        assert_eq!(changes.recv(), Ok(Responsiveness::Responsive));
        assert!(watchdog.has_responded());
        watchdog
    }

    #[test]
    fn a_disk_has_responded_only_when_the_abandoned_call_has_returned_and_stays_abandoned() {
        let watchdog = respond_after_hang(|_| Ok(()));
        assert!(!watchdog.has_failed());
        assert!(watchdog.call::<()>(|| panic!("the disk is abandoned")).is_err());
    }

    #[test]
    fn an_error_that_no_caller_has_seen_is_recorded_unless_it_loses_nothing() {
        assert!(respond_after_hang(|_| Err(io::Error::other("I/O error"))).has_failed());
        assert!(respond_after_hang(|watchdog| watchdog.note_sync(Err(io::ErrorKind::StorageFull.into()))).has_failed());
        assert!(!respond_after_hang(|_| Err(io::ErrorKind::StorageFull.into())).has_failed());
        assert!(!respond_after_hang(|watchdog| watchdog.note_sync(Err(io::ErrorKind::NotFound.into()))).has_failed());
    }

    #[test]
    fn a_disk_that_cannot_be_abandoned_comes_back() {
        let (watchdog, changes) = started(false);
        assert!(
            watchdog
                .call_inline(|| Ok(changes.iter().any(|state| state == Responsiveness::Hung)))
                .unwrap()
        );
        assert!(changes.iter().any(|state| state == Responsiveness::Responsive));
        assert_eq!(watchdog.call(|| Ok(7)).unwrap(), 7);
    }
}
