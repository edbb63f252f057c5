//! Detects a disk that hangs, and keeps callers from hanging with it. See docs/internals/storage.md#a-disk-that-hangs.

mod detector;
mod io_threads;
mod startup;
mod watched_disk;

use std::cell::Cell;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::sync::{Arc, OnceLock, Weak};
use std::thread::{self, JoinHandle, Thread};
use std::time::Duration;

use crate::disk::Disk;
use crate::limits::{DISK_CALL_WAIT_STEP, WATCHDOG_TICK};
use crate::sharded::Sharded;

use detector::Detector;
pub use detector::Responsiveness;
use io_threads::IoThreads;
pub use io_threads::thread_read_bytes;
pub use startup::StartupWatch;
pub(crate) use watched_disk::WatchedDisk;

/// The file that a probe writes, syncs and removes.
const PROBE: &str = ".probe";

/// How a directory is watched.
#[derive(Debug, Clone, Copy)]
pub struct WatchConfig {
    pub timeout: Duration,
    /// Whether the node can go on without this directory. Calls then fail once it hangs, and it never comes back, because they may still
    /// take effect. Otherwise they wait for the disk.
    pub may_abandon: bool,
    /// Runs something that may block for long, so that the caller's async runtime can move its other tasks.
    pub run_blocking: fn(&mut dyn FnMut()),
}

/// Watches the calls to the disk of one directory, once it is started.
#[derive(Debug)]
pub struct Watchdog {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    started: OnceLock<(WatchConfig, Thread)>,
    responsiveness: AtomicU8,
    /// Running calls by generation. New calls join the current one, which changes only when the other is empty. So no call reads a clock.
    running: Sharded<[AtomicUsize; 2]>,
    generation: AtomicUsize,
    /// A call has begun since the last tick. Without calls the thread sleeps.
    is_active: AtomicBool,
    io_threads: IoThreads,
}

thread_local! {
    static WRITES_INLINE: Cell<bool> = const { Cell::new(false) };
}

/// Lets `append` write to the page cache on this thread, which is then lost if the disk hangs. Only for tasks that the node can replace.
#[inline]
pub fn with_inline_writes<T>(is_allowed: bool, append: impl FnOnce() -> T) -> T {
    struct Restore(bool);
    impl Drop for Restore {
        fn drop(&mut self) {
            WRITES_INLINE.set(self.0);
        }
    }
    let _restore = Restore(WRITES_INLINE.replace(is_allowed));
    append()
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
            running: Default::default(),
            generation: AtomicUsize::new(0),
            is_active: AtomicBool::new(false),
            io_threads: IoThreads::default(),
        })
    }

    /// `on_change` gets the old and the new state, and must not use the disk.
    pub(crate) fn start(
        self: &Arc<Self>,
        config: WatchConfig,
        on_change: impl Fn(Responsiveness, Responsiveness) + Send + 'static,
    ) -> io::Result<()> {
        let this = Arc::downgrade(self);
        let watching = thread::Builder::new()
            .name("disk-watchdog".into())
            .spawn(move || watch(&this, config, &on_change))?;
        assert!(
            self.started.set((config, watching.thread().clone())).is_ok(),
            "a watchdog is started once"
        );
        Ok(())
    }

    /// Also true if the disk hangs.
    pub fn is_stalled(&self) -> bool {
        self.responsiveness.load(Ordering::Acquire) != Responsiveness::Responsive as u8
    }

    pub fn is_hung(&self) -> bool {
        self.responsiveness.load(Ordering::Acquire) == Responsiveness::Hung as u8
    }

    /// Whether the disk hangs, and nothing waits for it any more.
    pub fn is_abandoned(&self) -> bool {
        self.is_hung() && self.may_abandon()
    }

    fn may_abandon(&self) -> bool {
        self.started.get().is_some_and(|(config, _)| config.may_abandon)
    }

    pub(crate) fn check_not_abandoned(&self) -> io::Result<()> {
        if self.is_abandoned() {
            return Err(io::Error::new(io::ErrorKind::TimedOut, "the disk does not respond"));
        }
        Ok(())
    }

    fn begin_call(&self) -> Option<RunningCall<'_>> {
        let (_, thread) = self.started.get()?;
        let running = &self.running.local()[self.generation.load(Ordering::SeqCst)];
        running.fetch_add(1, Ordering::SeqCst);
        if !self.is_active.load(Ordering::SeqCst) {
            self.is_active.store(true, Ordering::SeqCst);
            thread.unpark();
        }
        Some(RunningCall(running))
    }

    /// Makes a call on this thread.
    #[inline]
    fn call_inline<T>(&self, call: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        self.check_not_abandoned()?;
        let _running = self.begin_call();
        let result = call();
        self.check_not_abandoned().and(result)
    }

    /// Makes a call that fails when the disk is abandoned.
    fn call<T: Send + 'static>(&self, call: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
        if !self.may_abandon() && !self.is_stalled() {
            return self.call_inline(call);
        }
        self.call_inline(|| {
            let (sender, receiver) = mpsc::sync_channel(1);
            let read_bytes = self.wait_for(&self.io_threads.run(Box::new(move || drop(sender.send(call())))))?;
            io_threads::add_read_bytes(read_bytes);
            receiver.recv().map_err(io::Error::other)?
        })
    }

    fn wait_for(&self, done: &Receiver<u64>) -> io::Result<u64> {
        let mut outcome = done.recv_timeout(DISK_CALL_WAIT_STEP);
        if let (Err(RecvTimeoutError::Timeout), Some((config, _))) = (outcome, self.started.get()) {
            (config.run_blocking)(&mut || {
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

    /// If this is true, the next call unparks the thread.
    fn is_idle(&self) -> bool {
        !self.is_active.swap(false, Ordering::SeqCst) && self.running.iter().flatten().all(|running| running.load(Ordering::SeqCst) == 0)
    }

    fn start_probe(&self) -> Option<JoinHandle<()>> {
        let (disk, dir) = (Arc::clone(&self.disk), self.dir.clone());
        thread::Builder::new()
            .name("disk-probe".into())
            .spawn(move || probe_disk(&*disk, &dir))
            .ok()
    }
}

/// Returns when the disk has responded. An error is a response too.
fn probe_disk(disk: &dyn Disk, dir: &Path) {
    let path = dir.join(PROBE);
    let _ = disk.write(&path, b"\n").and_then(|()| disk.file(path.clone()).sync_data());
    let _ = disk.remove_file(&path);
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        if let Some((_, thread)) = self.started.get() {
            thread.unpark();
        }
    }
}

fn watch(watchdog: &Weak<Watchdog>, config: WatchConfig, on_change: &dyn Fn(Responsiveness, Responsiveness)) {
    let tick = WATCHDOG_TICK.min(config.timeout / 4);
    let mut detector = Detector::new(config.timeout.div_duration_f64(tick) as u64);
    let (mut state, mut probe) = (Responsiveness::Responsive, None::<JoinHandle<()>>);
    loop {
        #[expect(clippy::disallowed_methods, reason = "a hang is the absence of an event")]
        thread::sleep(tick);
        let Some(watchdog) = watchdog.upgrade() else { return };
        probe.take_if(|probe| probe.is_finished());
        let has_old_calls = watchdog.has_old_calls();
        let before = std::mem::replace(&mut state, detector.tick(has_old_calls, probe.is_some()));
        if state != before {
            watchdog.responsiveness.store(state as u8, Ordering::Release);
            on_change(before, state);
        }
        if watchdog.is_abandoned() {
            return;
        }
        if probe.is_none() && has_old_calls {
            probe = watchdog.start_probe();
        } else if probe.is_none() && watchdog.is_idle() {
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
        let (watchdog, (sender, changes)) = (Watchdog::new(Arc::new(FaultyDisk::new()), "/".into()), mpsc::channel());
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
        let late = watchdog.call_inline(|| Ok(changes.iter().any(|state| state == Responsiveness::Hung)));
        assert_eq!(late.unwrap_err().kind(), io::ErrorKind::TimedOut);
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
