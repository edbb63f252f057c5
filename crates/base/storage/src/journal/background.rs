//! The journal's background work: syncs journaled segments, completes checkpoints, and erases.
//!
//! One worker runs the jobs in order. It issues one small I/O at a time, so that a commit never queues behind much of it.

use std::io;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::MutexGuard;

use super::progress::{self, Progress};
use super::ring::Ring;
use super::{Journal, JournaledLog, State};
use crate::disk::{Disk, DiskFile};
use crate::limits;

#[derive(Debug)]
pub(super) enum Job {
    /// Another attempt to create the file.
    Create,
    SyncSegment(Arc<dyn DiskFile>),
    SyncFileSystem,
    /// Frees the part of the journal that the checkpoint covers. The tasks queued before this one have synced its segments.
    Complete(Checkpoint),
    /// The next step of the erasure.
    Erase,
}

/// The end of the journal when a checkpoint began. Everything before it can be freed once the segments are synced.
#[derive(Debug, Clone, Copy)]
pub(super) struct Checkpoint {
    lsn: u64,
    next_frame: u64,
}

impl JournaledLog {
    pub(super) fn sync_job(&mut self) -> Job {
        self.needs_sync = false;
        Job::SyncSegment(Arc::clone(&self.last_file))
    }
}

impl State {
    /// Starts syncing the journaled segments once the journal is half full. One `syncfs` replaces many pending syncs at three
    /// quarters, and at once if flushes are slow.
    pub(super) fn plan_checkpoint(&mut self, ring: &Ring, are_flushes_slow: bool) {
        self.used_percent = ring.used_percent();
        if self.used_percent >= progress::BEGIN_PERCENT && self.checkpoint.is_none() {
            self.queue_segment_syncs();
            if are_flushes_slow && self.jobs.len() >= limits::EARLY_SYNCFS_FROM_LOGS {
                self.replace_syncs_with_syncfs();
            }
        } else if self.used_percent >= progress::SYNCFS_PERCENT && self.jobs.len() >= limits::SYNCFS_FROM_LOGS {
            self.replace_syncs_with_syncfs();
        } else {
            return;
        }
        self.queue_completion(ring);
    }

    /// Frees the whole journal as soon as possible, however full it is.
    pub(super) fn begin_checkpoint_now(&mut self, ring: &Ring) {
        self.queue_segment_syncs();
        if self.jobs.len() >= limits::SYNCFS_FROM_LOGS {
            self.replace_syncs_with_syncfs();
        }
        self.queue_completion(ring);
    }

    fn queue_segment_syncs(&mut self) {
        let unsynced = self.logs.values_mut().filter(|log| log.needs_sync);
        self.jobs.extend(unsynced.map(JournaledLog::sync_job));
    }

    fn replace_syncs_with_syncfs(&mut self) {
        self.jobs.retain(|job| matches!(job, Job::Erase));
        self.jobs.push_front(Job::SyncFileSystem);
    }

    fn queue_completion(&mut self, ring: &Ring) {
        self.jobs.push_back(Job::Complete(self.checkpoint_at_end(ring)));
        self.checkpoint = Some(Progress::new(self.jobs.len()));
    }

    fn checkpoint_at_end(&self, ring: &Ring) -> Checkpoint {
        Checkpoint {
            lsn: ring.end(),
            next_frame: self.next_frame,
        }
    }
}

impl Journal {
    /// Call it before deleting the logs of `topic`. If many have journal entries, one `syncfs` replaces a sync and a write per log. Blocks.
    pub fn prepare_deletion(&self, topic: &str) {
        let is_of_topic = |log: &&Arc<str>| log.rsplit_once('-').is_some_and(|(name, _)| name == topic);
        if self.state.lock().logs.keys().filter(is_of_topic).count() < limits::SYNCFS_FROM_LOGS {
            return;
        }
        let Ok(ring) = self.lock_ring() else { return };
        let checkpoint = ring.as_ref().map(|ring| self.state.lock().checkpoint_at_end(ring));
        drop(ring);
        if let Some(checkpoint) = checkpoint {
            // On failure the directory is already offline.
            let _ = self.sync_file_system().and_then(|()| self.complete(checkpoint));
        }
    }

    /// Starts the worker thread if there are jobs. The thread exits when the queue is empty.
    pub(super) fn start_worker(self: &Arc<Self>, mut state: MutexGuard<'_, State>) {
        if state.jobs.is_empty() || std::mem::replace(&mut state.has_worker, true) {
            return;
        }
        drop(state);
        if self.disk.scheduler().is_some() {
            return self.defer_job();
        }
        let journal = Arc::downgrade(self);
        let work = move || {
            while let Some(delay) = journal.upgrade().and_then(|journal| journal.run_job()) {
                #[expect(clippy::disallowed_methods, reason = "a rate limit waits for a time")]
                thread::sleep(delay);
            }
        };
        if thread::Builder::new().name("checkpointer".into()).spawn(work).is_err() {
            // The next sync tries again to start the thread.
            self.state.lock().has_worker = false;
        }
    }

    fn defer_job(self: &Arc<Self>) {
        let scheduler = self.disk.scheduler().expect("only a simulation defers");
        let journal = Arc::clone(self);
        scheduler.defer(Box::new(move || {
            if journal.run_job().is_some() {
                journal.defer_job();
            }
        }));
    }

    /// Runs one queued background task. Returns the delay before the next, or `None` if the queue was empty.
    fn run_job(&self) -> Option<Duration> {
        let mut state = self.state.lock();
        let Some(job) = state.jobs.pop_front() else {
            state.has_worker = false;
            return None;
        };
        drop(state);
        let started = Instant::now();
        // A failure takes the directory offline, after which no checkpoint completes.
        match job {
            Job::Create => self.create(),
            Job::SyncSegment(file) => drop(self.sync_segment(&*file)),
            Job::SyncFileSystem => drop(self.sync_file_system()),
            Job::Complete(checkpoint) => {
                let has_new_files = self.state.lock().logs.values().any(|log| log.has_new_files);
                let _ = self.sync_remaining_files(has_new_files).and_then(|()| self.complete(checkpoint));
                self.state.lock().checkpoint = None;
            }
            Job::Erase => return Some(self.continue_erasure()),
        }
        let state = &mut *self.state.lock();
        // An erasure has a deadline, and waits for these jobs.
        let checkpoint = state.checkpoint.as_mut().filter(|_| !state.erasure.is_running());
        Some(checkpoint.map_or(Duration::ZERO, |progress| progress.advance(started.elapsed(), state.used_percent)))
    }

    fn complete(&self, checkpoint: Checkpoint) -> io::Result<()> {
        if let Some(ring) = self.lock_ring()?.as_mut() {
            self.or_offline("writing the journal", || ring.free_before(checkpoint.lsn))?;
            let mut state = self.state.lock();
            state.logs.retain(|_, log| log.last_frame >= checkpoint.next_frame);
            state.erasure.prune();
        }
        Ok(())
    }
}
