//! Group commit: makes the logs of one directory durable, covering many appends and many logs with one sync.
//!
//! While a log is being synced, whatever is appended to it waits for the next sync of that log: the running sync is the batching window.
//! Only writes to the [`crate::Journal`], a write-ahead file that the logs share, are ever delayed further, as `pacing` decides.
//!
//! A log waits in one of two queues, called lanes. One thread commits the small appends of all logs with one write to the journal. Other
//! threads sync files, so a large append does not hold up the small ones.
//!
//! The journal leaves the files of a new leader epoch, segment or log unsynced. A third lane syncs those in the background, while the log
//! keeps using the other two.

mod pacing;
mod send_pattern;
mod wake_ups;
mod write_limit;

use std::collections::VecDeque;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};

use crate::disk::{Disk, Scheduler};
use crate::limits;
use crate::sync_target::{SyncError, SyncTarget, sync_together};

use pacing::{Appends, Pacing};
pub use send_pattern::{SendHistory, SendPattern};
pub use wake_ups::batch_syncs;

/// A log that the committer can sync: the owner of a [`crate::PartitionLog`] and its lock.
pub trait Syncable: Send + Sync {
    /// The state that the committer keeps with each log.
    fn sync_state(&self) -> &SyncState;

    /// The files to sync, or `None` if the whole log is durable. Locks the log briefly.
    fn take_sync_target(&self) -> Option<SyncTarget>;

    /// Whether the unsynced appends are probably small enough for the directory's write-ahead journal. Must not block.
    fn fits_journal(&self) -> bool {
        false
    }

    /// Adds the unsynced appends to the journal's next write; `None` if the log's files must be synced instead. Locks the log briefly.
    fn take_journal_target(&self, _logs_in_write: usize) -> Option<SyncTarget> {
        None
    }

    /// The files that the journal has left unsynced, if any. Their sync may overlap others of this log. Locks the log briefly.
    fn take_background_target(&self) -> Option<SyncTarget> {
        None
    }

    /// Called on a committer thread when `target` is durable. Passes it to the log, and advances the offsets that depend on it.
    fn on_synced(&self, target: &SyncTarget);

    /// Called after [`Syncable::on_synced`] of all logs that shared the sync, so that a woken fetch finds all their records at once.
    fn wake_waiters(&self) {}

    /// Called if this or an earlier sync failed, after which the directory is never synced again.
    /// A transient error is not reported here: the committer retries that sync.
    fn on_sync_failed(&self, error: &io::Error);
}

/// Whether a log waits for a sync, or is being synced.
#[derive(Debug, Default)]
pub struct SyncState {
    phase: AtomicU8,
    /// The number of sync requests since the last sync began, per [`SendPattern`]. They affect only how long a sync is delayed.
    requests: [AtomicU32; 3],
    awaits_background_sync: AtomicBool,
}

const IDLE: u8 = 0;
const QUEUED: u8 = 1;
const RUNNING: u8 = 2;
/// The log is being synced, and has been appended to since that sync began.
const RUNNING_AGAIN: u8 = 3;

impl SyncState {
    /// Marks the log as needing a sync. Returns true if the caller must queue the log.
    fn request(&self) -> bool {
        let next = |state| match state {
            IDLE => Some(QUEUED),
            RUNNING => Some(RUNNING_AGAIN),
            _ => None,
        };
        self.phase.try_update(Ordering::AcqRel, Ordering::Acquire, next) == Ok(IDLE)
    }

    /// Adds the requests that this sync covers to `appends`.
    fn start(&self, appends: &mut Appends) {
        self.phase.store(RUNNING, Ordering::Release);
        let take = |pattern: SendPattern| self.requests[pattern as usize].swap(0, Ordering::AcqRel);
        appends.waiting += take(SendPattern::Waiting);
        appends.pipelining += take(SendPattern::Pipelining);
        appends.streaming += take(SendPattern::Streaming);
    }

    /// Whether a producer that would be slowed by a delay waits for the next sync, which must then not wait for more appends.
    fn is_urgent(&self) -> bool {
        let has = |pattern: SendPattern| self.requests[pattern as usize].load(Ordering::Acquire) > 0;
        has(SendPattern::Waiting) || has(SendPattern::Pipelining)
    }

    /// Ends a sync. Returns true if the caller must queue the log again.
    fn finish(&self) -> bool {
        let next = |state| Some(if state == RUNNING_AGAIN { QUEUED } else { IDLE });
        self.phase.try_update(Ordering::AcqRel, Ordering::Acquire, next) == Ok(RUNNING_AGAIN)
    }
}

/// Syncs the logs of one directory. Threads are started when there is work for them; dropping the committer lets them finish the queue and end.
pub struct Committer {
    shared: Arc<Shared>,
}

struct Shared {
    /// Replaces the sync threads in a simulation.
    scheduler: Option<Arc<dyn Scheduler>>,
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    /// Called once, with the error that takes the directory offline.
    on_failure: Box<dyn Fn(&io::Error) + Send + Sync>,
    queue: Mutex<Queue>,
    /// Signals that a log has been queued, for each lane.
    work: [Condvar; LANES.len()],
    /// Signals that a producer cannot tolerate a delay, so the journal's thread must stop waiting for more appends.
    urgent: Condvar,
    /// Signals that a thread has become idle, for [`Committer::drain`].
    idle: Condvar,
    /// The end time and duration of the latest syncs that producers waited for.
    awaited: Mutex<VecDeque<(Instant, Duration)>>,
    /// The long ones among them, until [`Committer::take_stalls`].
    stalls: Mutex<Vec<(Instant, Duration)>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Lane {
    Files,
    Journal,
    Background,
}

const LANES: [Lane; 3] = [Lane::Files, Lane::Journal, Lane::Background];

impl Lane {
    fn threads_max(self) -> usize {
        if self == Lane::Files { limits::SYNC_THREADS_MAX } else { 1 }
    }
}

#[derive(Default)]
struct LaneQueue {
    logs: VecDeque<Arc<dyn Syncable>>,
    threads: usize,
    idle_threads: usize,
}

#[derive(Default)]
struct Queue {
    lanes: [LaneQueue; LANES.len()],
    /// The number of [`Hold`] guards. No sync begins while one exists.
    holds: usize,
    /// The number of callers in [`Committer::drain`]. No background sync is delayed while there is one.
    drains: usize,
    /// Whether the journal has found the device slow to flush.
    are_flushes_slow: bool,
    closed: bool,
    /// Logs whose sync met a [`crate::TransientError`]. [`Committer::resume`] queues them again.
    postponed: Vec<Arc<dyn Syncable>>,
    /// The error of the first failed sync. No sync is attempted after it.
    failed: Option<Arc<io::Error>>,
}

impl Queue {
    fn lane(&mut self, lane: Lane) -> &mut LaneQueue {
        &mut self.lanes[lane as usize]
    }

    /// Dequeues the logs for the next sync: all of them if they can share it, and otherwise one.
    fn take(&mut self, lane: Lane) -> Vec<Arc<dyn Syncable>> {
        let shared_from = match lane {
            Lane::Journal | Lane::Background => 1,
            Lane::Files if self.are_flushes_slow => limits::EARLY_SYNCFS_FROM_LOGS,
            Lane::Files => limits::SYNCFS_FROM_LOGS,
        };
        let logs = &mut self.lane(lane).logs;
        let takes_all = logs.len() >= shared_from;
        let taken = if takes_all { logs.len() } else { 1 };
        logs.drain(..taken).collect()
    }
}

/// The logs that share one sync.
struct Round {
    lane: Lane,
    logs: Vec<Arc<dyn Syncable>>,
    /// What must be synced for each log, with the index of that log in `logs`.
    targets: Vec<(usize, SyncTarget)>,
}

impl Round {
    fn is_awaited(&self) -> bool {
        self.targets.iter().any(|(_, target)| target.is_awaited)
    }
}

impl Committer {
    pub fn new(disk: Arc<dyn Disk>, dir: PathBuf, on_failure: impl Fn(&io::Error) + Send + Sync + 'static) -> Committer {
        let shared = Shared {
            scheduler: disk.scheduler(),
            disk,
            dir,
            on_failure: Box::new(on_failure),
            queue: Mutex::default(),
            work: Default::default(),
            urgent: Condvar::new(),
            idle: Condvar::new(),
            awaited: Mutex::default(),
            stalls: Mutex::default(),
        };
        Committer { shared: Arc::new(shared) }
    }

    /// Requests a sync of everything appended to the log so far. Returns at once; the result goes to the log's [`Syncable`] callbacks.
    pub fn enqueue(&self, log: Arc<dyn Syncable>) {
        self.enqueue_from(log, SendPattern::Waiting);
    }

    /// Like [`Committer::enqueue`], for an append whose sender may tolerate a delay.
    pub fn enqueue_from(&self, log: Arc<dyn Syncable>, sender: SendPattern) {
        log.sync_state().requests[sender as usize].fetch_add(1, Ordering::AcqRel);
        if log.sync_state().request() {
            self.shared.push(log);
        } else if log.sync_state().phase.load(Ordering::Acquire) == QUEUED {
            // The thread that has queued the log may be blocked within its batch, or the journal may wait for more appends.
            self.shared.request_wake_up(Lane::Files, false);
            self.shared.request_wake_up(Lane::Journal, sender != SendPattern::Streaming);
        }
    }

    /// Begins no sync until the guard is dropped, so that logs that are queued together share one sync.
    /// Hold it only briefly, because it delays acknowledgements.
    pub fn hold(&self) -> Hold<'_> {
        self.shared.queue.lock().holds += 1;
        Hold(&self.shared)
    }

    /// Blocks until all requested syncs have finished.
    pub fn drain(&self) {
        if let Some(scheduler) = &self.shared.scheduler {
            return scheduler.run_deferred();
        }
        let mut queue = self.shared.queue.lock();
        let is_busy = |lane: &LaneQueue| lane.threads > 0 && (!lane.logs.is_empty() || lane.idle_threads < lane.threads);
        queue.drains += 1;
        self.shared.wake_all();
        while queue.lanes.iter().any(is_busy) {
            self.shared.idle.wait(&mut queue);
        }
        queue.drains -= 1;
    }

    /// Retries the syncs that were postponed by a transient error, and begins those of a [batch](batch_syncs) whose thread is stuck.
    pub fn resume(&self) {
        let postponed = std::mem::take(&mut self.shared.queue.lock().postponed);
        for log in postponed {
            self.enqueue(log);
        }
        for lane in LANES {
            self.shared.wake(lane, true);
        }
    }

    /// The durations of the latest syncs that producers waited for and that ended within `window`.
    pub fn recent_syncs(&self, window: Duration) -> Vec<Duration> {
        let awaited = self.shared.awaited.lock();
        let now = Instant::now();
        let recent = awaited.iter().filter(|(ended, _)| now.duration_since(*ended) <= window);
        recent.map(|(_, took)| *took).collect()
    }

    /// The end and the duration of each long sync that producers have waited for since the last call.
    pub fn take_stalls(&self) -> Vec<(Instant, Duration)> {
        std::mem::take(&mut *self.shared.stalls.lock())
    }

    pub fn has_failed(&self) -> bool {
        self.shared.queue.lock().failed.is_some()
    }
}

/// A guard that keeps syncs from beginning until it is dropped, so that logs that are queued together share one sync.
#[must_use = "syncs begin when this is dropped"]
pub struct Hold<'a>(&'a Shared);

impl Drop for Hold<'_> {
    fn drop(&mut self) {
        self.0.queue.lock().holds -= 1;
        self.0.wake_all();
    }
}

impl Drop for Committer {
    fn drop(&mut self) {
        self.shared.queue.lock().closed = true;
        self.shared.wake_all();
    }
}

impl Shared {
    fn push(self: &Arc<Self>, log: Arc<dyn Syncable>) {
        let lane = if log.fits_journal() { Lane::Journal } else { Lane::Files };
        self.push_to(lane, log);
    }

    fn push_to(self: &Arc<Self>, lane: Lane, log: Arc<dyn Syncable>) {
        let mut queue = self.queue.lock();
        let is_urgent = log.sync_state().is_urgent();
        queue.lane(lane).logs.push_back(log);
        if !wake_ups::defer(self, lane, is_urgent) {
            self.notify(queue, lane, 1, is_urgent);
        }
    }

    fn request_wake_up(self: &Arc<Self>, lane: Lane, is_urgent: bool) {
        if !wake_ups::defer(self, lane, is_urgent) {
            self.wake(lane, is_urgent);
        }
    }

    /// Wakes or starts the threads for all queued logs of a lane. `is_urgent` also ends the journal's wait for more appends.
    fn wake(self: &Arc<Self>, lane: Lane, is_urgent: bool) {
        let mut queue = self.queue.lock();
        let count = queue.lane(lane).logs.len();
        self.notify(queue, lane, count, is_urgent);
    }

    /// Wakes or starts a thread for each of `count` new logs. Reports the error if that fails and the lane has no other thread.
    fn notify(self: &Arc<Self>, mut queue: MutexGuard<'_, Queue>, lane: Lane, count: usize, is_urgent: bool) {
        if lane == Lane::Journal && is_urgent {
            self.urgent.notify_one();
        }
        let mut failure = None;
        for _ in 0..count.min(lane.threads_max()) {
            self.work[lane as usize].notify_one();
            failure = self.ensure_thread(queue.lane(lane), lane);
        }
        let has_none = queue.lane(lane).threads == 0;
        drop(queue);
        if let (Some(error), true) = (failure, has_none) {
            // The log stays in the queue until there is a thread.
            self.disk.report(&error);
        }
    }

    fn wake_all(&self) {
        for work in &self.work {
            work.notify_all();
        }
    }

    /// Starts a thread if the lane has more queued logs than idle threads. Returns the error if spawning fails.
    fn ensure_thread(self: &Arc<Self>, queue: &mut LaneQueue, lane: Lane) -> Option<io::Error> {
        if queue.logs.len() <= queue.idle_threads || queue.threads >= lane.threads_max() {
            return None;
        }
        if self.scheduler.is_some() {
            queue.threads += 1;
            self.defer(move |shared| shared.run_simulated(lane));
            return None;
        }
        let shared = Arc::clone(self);
        let spawned = thread::Builder::new().name("committer".into()).spawn(move || shared.run(lane));
        queue.threads += usize::from(spawned.is_ok());
        spawned.err()
    }

    fn run(self: Arc<Self>, lane: Lane) {
        let mut pacing = Pacing::default();
        let mut batching = Duration::ZERO;
        let mut started = Instant::now();
        let mut fixed_interval = None;
        while let Some(logs) = self.next(lane, started, batching) {
            let (round, appends) = self.begin(lane, logs);
            started = Instant::now();
            let result = self.sync(&round);
            let took = started.elapsed();
            if round.is_awaited() {
                self.record_awaited(started, took);
                self.disk.record_sync(took);
            }
            let journal = round.targets.first().and_then(|(_, target)| target.journal.as_ref());
            fixed_interval = journal.map_or(fixed_interval, |journal| journal.write_interval());
            batching = match (lane, fixed_interval) {
                (Lane::Journal, None) => pacing.batching_delay(started, appends),
                _ => Duration::ZERO,
            };
            let interval = journal.map_or(Duration::ZERO, |journal| {
                let interval = fixed_interval.unwrap_or_else(|| pacing.write_interval(started + took, took, appends));
                journal.count_delay(!batching.is_zero(), !interval.is_zero());
                interval
            });
            self.finish(round, result);
            if !interval.is_zero() {
                #[expect(clippy::disallowed_methods, reason = "a rate limit waits for a time")]
                thread::sleep(interval.saturating_sub(started.elapsed()));
            }
        }
    }

    fn record_awaited(&self, started: Instant, took: Duration) {
        let mut awaited = self.awaited.lock();
        if awaited.len() == limits::RECENT_SYNCS_MAX {
            awaited.pop_front();
        }
        awaited.push_back((started + took, took));
        if took >= limits::STALLED_SYNC_MIN {
            let mut stalls = self.stalls.lock();
            if stalls.len() < limits::RECENT_SYNCS_MAX {
                stalls.push((started + took, took));
            }
        }
    }

    /// The steps of [`Shared::run`] in a simulation, which may run other tasks between them. The scheduler's delays replace the pacing.
    fn run_simulated(self: &Arc<Self>, lane: Lane) {
        let mut queue = self.queue.lock();
        assert_eq!(queue.holds, 0, "a hold ends before its owner waits");
        if queue.lane(lane).logs.is_empty() {
            queue.lane(lane).threads -= 1;
            return;
        }
        let logs = queue.take(lane);
        drop(queue);
        let (round, _) = self.begin(lane, logs);
        let started = Instant::now();
        self.defer(move |shared| {
            let result = shared.sync(&round);
            shared.defer(move |shared| {
                if round.is_awaited() {
                    shared.record_awaited(started, started.elapsed());
                }
                shared.finish(round, result);
                shared.run_simulated(lane);
            });
        });
    }

    fn defer(self: &Arc<Self>, step: impl FnOnce(&Arc<Shared>) + Send + 'static) {
        let scheduler = self.scheduler.as_ref().expect("only a simulation defers");
        let shared = Arc::clone(self);
        scheduler.defer(Box::new(move || step(&shared)));
    }

    /// Waits for the logs of the next sync, and then up to `batching` for more appends, unless a producer cannot tolerate a delay. For logs
    /// that were already queued, that time counts from `last_start`. Returns `None` when the committer has been dropped.
    fn next(&self, lane: Lane, last_start: Instant, batching: Duration) -> Option<Vec<Arc<dyn Syncable>>> {
        let mut queue = self.queue.lock();
        let was_empty = queue.lane(lane).logs.is_empty();
        self.wait_for_logs(&mut queue, lane)?;
        if lane == Lane::Background {
            let may_wait = |queue: &mut Queue| queue.drains == 0 && !queue.closed;
            self.work[lane as usize].wait_while_for(&mut queue, may_wait, limits::BACKGROUND_SYNC_DELAY);
        }
        if !batching.is_zero() {
            let first_append = if was_empty { Instant::now() } else { last_start };
            let may_wait = |queue: &mut Queue| !queue.lane(lane).logs.iter().any(|log| log.sync_state().is_urgent());
            self.urgent.wait_while_until(&mut queue, may_wait, first_append + batching);
            // A hold may have begun meanwhile.
            self.wait_for_logs(&mut queue, lane)?;
        }
        Some(queue.take(lane))
    }

    /// Waits until the lane has logs, and no hold exists. Returns `None` if the thread has to end instead.
    fn wait_for_logs(&self, queue: &mut MutexGuard<'_, Queue>, lane: Lane) -> Option<()> {
        while queue.lane(lane).logs.is_empty() || queue.holds > 0 {
            if queue.closed && queue.lane(lane).logs.is_empty() {
                queue.lane(lane).threads -= 1;
                return None;
            }
            queue.lane(lane).idle_threads += 1;
            self.idle.notify_all();
            self.work[lane as usize].wait(queue);
            queue.lane(lane).idle_threads -= 1;
        }
        Some(())
    }

    fn begin(self: &Arc<Self>, lane: Lane, logs: Vec<Arc<dyn Syncable>>) -> (Round, Appends) {
        let mut appends = Appends::default();
        // A later append requests another sync. Earlier appends are covered by the target that is taken below.
        for log in &logs {
            match lane {
                Lane::Background => log.sync_state().awaits_background_sync.store(false, Ordering::SeqCst),
                Lane::Files | Lane::Journal => log.sync_state().start(&mut appends),
            }
        }
        (self.take_targets(lane, logs), appends)
    }

    fn take_targets(self: &Arc<Self>, lane: Lane, logs: Vec<Arc<dyn Syncable>>) -> Round {
        let failed = self.queue.lock().failed.clone();
        if let Some(error) = failed {
            logs.iter().for_each(|log| log.on_sync_failed(&error));
            let targets = Vec::new();
            return Round { lane, logs, targets };
        }
        if lane == Lane::Journal {
            return batch_syncs(|| self.stage(logs));
        }
        let take = |log: &Arc<dyn Syncable>| match lane {
            Lane::Background => log.take_background_target(),
            Lane::Files | Lane::Journal => log.take_sync_target(),
        };
        let indexed = logs.iter().enumerate();
        let targets = indexed.filter_map(|(index, log)| Some((index, take(log)?))).collect();
        Round { lane, logs, targets }
    }

    /// Adds the appends of the `queued` logs to the journal's next write. A log that no longer fits is queued for a sync of its files.
    fn stage(self: &Arc<Self>, queued: Vec<Arc<dyn Syncable>>) -> Round {
        let logs_in_write = queued.len();
        let mut logs = Vec::with_capacity(logs_in_write);
        let mut targets = Vec::with_capacity(logs_in_write);
        let mut is_full = false;
        for log in queued {
            let target = (!is_full).then(|| log.take_journal_target(logs_in_write));
            let Some(Some(target)) = target else {
                self.push_to(if is_full { Lane::Journal } else { Lane::Files }, log);
                continue;
            };
            if target.leaves_files_unsynced && !log.sync_state().awaits_background_sync.swap(true, Ordering::SeqCst) {
                self.push_to(Lane::Background, Arc::clone(&log));
            }
            if let Some(journal) = &target.journal {
                is_full = journal.has_full_write();
                if targets.is_empty() {
                    self.queue.lock().are_flushes_slow = journal.is_slow();
                }
                targets.push((logs.len(), target));
            }
            logs.push(log);
        }
        let lane = Lane::Journal;
        Round { lane, logs, targets }
    }

    fn sync(&self, round: &Round) -> Result<(), SyncError> {
        match &round.targets[..] {
            // All these logs have staged their appends in the same journal, so committing it through the first target syncs them all.
            [(_, first), ..] if first.journal.is_some() => first.sync(&*self.disk),
            few if few.len() < limits::EARLY_SYNCFS_FROM_LOGS => few.iter().try_for_each(|(_, target)| target.sync(&*self.disk)),
            many => sync_together(&*self.disk, &self.dir, many.iter().map(|(_, target)| target)),
        }
    }

    fn finish(self: &Arc<Self>, Round { lane, logs, targets }: Round, result: Result<(), SyncError>) {
        match result {
            Ok(()) => {
                targets.iter().for_each(|(index, target)| logs[*index].on_synced(target));
                targets.iter().for_each(|(index, _)| logs[*index].wake_waiters());
            }
            Err(SyncError::Postponed(error)) => {
                // Postpone the logs before reporting the error, or the directory could recover and resume without them.
                self.queue.lock().postponed.extend(logs.iter().cloned());
                self.disk.report(&error);
            }
            Err(SyncError::Failed(error)) => self.fail(error, &logs),
        }
        drop(targets);
        for log in logs {
            if lane != Lane::Background && log.sync_state().finish() {
                self.push(log);
            }
        }
    }

    fn fail(&self, error: io::Error, logs: &[Arc<dyn Syncable>]) {
        // The watchdog has already logged a hung disk.
        if !crate::watchdog::Abandoned::is_cause_of(&error) {
            tracing::error!(dir = %self.dir.display(), %error, "fsync failed; the log directory is now offline");
        }
        let error = Arc::new(error);
        let first = self.queue.lock().failed.replace(Arc::clone(&error)).is_none();
        if first {
            (self.on_failure)(&error);
        }
        logs.iter().for_each(|log| log.on_sync_failed(&error));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;
    use crate::disk::FaultyDisk;

    #[derive(Default)]
    struct Queued(SyncState);

    impl Syncable for Queued {
        fn sync_state(&self) -> &SyncState {
            &self.0
        }

        fn take_sync_target(&self) -> Option<SyncTarget> {
            None
        }

        fn fits_journal(&self) -> bool {
            true
        }

        fn on_synced(&self, _: &SyncTarget) {}

        fn on_sync_failed(&self, _: &io::Error) {}
    }

    #[test]
    fn a_waiting_sender_ends_the_batching_whether_its_log_is_queued_or_not() {
        for is_queued in [false, true] {
            let committer = Committer::new(Arc::new(FaultyDisk::new()), "/".into(), |_| {});
            // The thread that is spawned below acts as the journal's thread.
            committer.shared.queue.lock().lane(Lane::Journal).threads = 1;
            let shared = Arc::clone(&committer.shared);
            let (ended, end) = mpsc::channel();
            thread::spawn(move || {
                shared.next(Lane::Journal, Instant::now(), Duration::from_secs(3600));
                ended.send(())
            });
            let streamed = Arc::<Queued>::default();
            committer.enqueue_from(streamed.clone(), SendPattern::Streaming);
            assert!(end.recv_timeout(Duration::from_millis(50)).is_err());
            committer.enqueue(if is_queued { streamed } else { Arc::<Queued>::default() });
            end.recv_timeout(Duration::from_secs(60)).unwrap();
        }
    }

    #[test]
    fn a_batch_delays_its_own_syncs_and_not_those_of_another_thread() {
        let committer = Committer::new(Arc::new(FaultyDisk::new()), "/".into(), |_| {});
        let has_thread = || committer.shared.queue.lock().lane(Lane::Journal).threads > 0;
        let log = Arc::<Queued>::default();
        batch_syncs(|| {
            committer.enqueue(log.clone());
            assert!(!has_thread());
            thread::scope(|scope| drop(scope.spawn(|| committer.enqueue(log.clone()))));
            assert!(has_thread());
        });
    }

    #[test]
    fn a_hold_that_begins_during_the_batching_delays_the_sync() {
        let committer = Committer::new(Arc::new(FaultyDisk::new()), "/".into(), |_| {});
        let shared = Arc::clone(&committer.shared);
        shared.queue.lock().lane(Lane::Journal).threads = 1;
        committer.enqueue_from(Arc::<Queued>::default(), SendPattern::Streaming);
        let journal = thread::spawn(move || shared.next(Lane::Journal, Instant::now(), Duration::from_secs(3600)));
        // This wakes a thread only once it is batching, and does not end the batching.
        while !committer.shared.urgent.notify_one() {
            thread::yield_now();
        }
        let hold = committer.hold();
        committer.enqueue(Arc::<Queued>::default());
        while !journal.is_finished() && committer.shared.queue.lock().lane(Lane::Journal).idle_threads == 0 {
            thread::yield_now();
        }
        assert!(!journal.is_finished(), "a sync has begun during the hold");
        committer.enqueue(Arc::<Queued>::default());
        drop(hold);
        assert_eq!(journal.join().unwrap().unwrap().len(), 3);
    }
}
