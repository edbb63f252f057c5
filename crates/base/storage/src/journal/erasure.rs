//! Overwrites the frames that hold deleted records, which would otherwise stay readable until the ring reuses their blocks.
//!
//! An erasure is a checkpoint, followed by writes of zeros to the frames that it has freed. A crash leaves one of these states:
//!
//! - Before a copy of the header has the new start: nothing is overwritten, and the replay is the usual one.
//! - Between the two copies: the segments are synced, and nothing is overwritten, so either copy will do.
//! - During a write of zeros: a replay ignores those blocks, whatever they hold, since no frame in them has an LSN from the start on.
//!
//! In each case the next start removes the whole file, so a pending erasure need not be stored.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dohle_protocol::id::Offset;

use super::Journal;
use super::background::Job;
use crate::limits;
use crate::transient_error::TransientError;

/// A log's name, and the base offset of one of its segments.
pub(super) type SegmentId = (Arc<str>, Offset);

#[derive(Debug, Default)]
pub(super) struct Erasure {
    /// The LSN at which the last frame with records of each segment ends. That frame may be freed.
    frame_ends: BTreeMap<SegmentId, u64>,
    /// The file has nothing of the frames before this LSN: they were erased, or their blocks reused.
    gone_before: u64,
    /// The LSN at which the last frame with deleted records ends.
    deleted_before: u64,
    stage: Stage,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Stage {
    #[default]
    Idle,
    /// The journal's owner has been asked to call [`Journal::erase_deleted`].
    Requested,
    /// The frames from `cursor` to `end` are erased. The newest go first, because new frames overwrite the oldest anyway.
    Running { cursor: u64, end: u64 },
}

pub(super) struct OnDeletion(Box<dyn Fn() + Send + Sync>);

impl fmt::Debug for OnDeletion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OnDeletion")
    }
}

impl Erasure {
    /// Notes a frame that ends at `end`, and has reused the blocks of those before `reused_before`.
    pub(super) fn on_frame(&mut self, segments: Vec<SegmentId>, end: u64, reused_before: u64) {
        self.frame_ends.extend(segments.into_iter().map(|segment| (segment, end)));
        self.gone_before = self.gone_before.max(reused_before);
    }

    /// Forgets the segments of which the file has nothing.
    pub(super) fn prune(&mut self) {
        self.frame_ends.retain(|_, end| *end > self.gone_before);
    }

    pub(super) fn is_running(&self) -> bool {
        matches!(self.stage, Stage::Running { .. })
    }
}

impl Journal {
    /// Sets the callback for when the journal holds deleted records. It must not block, and must arrange for one later call of
    /// [`Journal::erase_deleted`]; the deletions until then share one erasure. May be called only once.
    pub fn on_deletion(&self, callback: impl Fn() + Send + Sync + 'static) {
        assert!(
            self.on_deletion.set(OnDeletion(Box::new(callback))).is_ok(),
            "there is one callback"
        );
    }

    /// Starts to overwrite the frames with deleted records, in the background.
    pub fn erase_deleted(self: &Arc<Self>) {
        let mut state = self.state.lock();
        if state.erasure.stage == Stage::Requested {
            let end = state.erasure.deleted_before;
            state.erasure.stage = Stage::Running { cursor: end, end };
            state.jobs.push_back(Job::Erase);
            self.start_worker(state);
        }
    }

    /// Notes that records are deleted from the segments of `log` with base offsets up to `through`.
    pub(crate) fn note_deletion(&self, log: &Arc<str>, through: Offset) {
        let mut state = self.state.lock();
        let erasure = &mut state.erasure;
        let segments = (Arc::clone(log), Offset(i64::MIN))..=(Arc::clone(log), through);
        let ends = erasure.frame_ends.extract_if(segments, |_, _| true).map(|(_, end)| end);
        erasure.deleted_before = ends.fold(erasure.deleted_before, u64::max);
        drop(state);
        self.request_erasure();
    }

    fn request_erasure(&self) {
        let mut state = self.state.lock();
        let erasure = &mut state.erasure;
        if erasure.stage != Stage::Idle || erasure.deleted_before <= erasure.gone_before {
            return;
        }
        erasure.stage = Stage::Requested;
        drop(state);
        if let Some(OnDeletion(callback)) = self.on_deletion.get() {
            callback();
        }
    }

    /// Runs one step of the erasure. Returns the pause before the next, which leaves the device to commits for a while.
    pub(super) fn continue_erasure(&self) -> Duration {
        let started = Instant::now();
        match self.erasure_step() {
            Ok(false) => self.state.lock().jobs.push_back(Job::Erase),
            // The next start removes the journal.
            Err(_) if self.disk.is_offline() => {}
            Ok(true) | Err(_) => {
                self.state.lock().erasure.stage = Stage::Idle;
                self.request_erasure();
            }
        }
        started.elapsed().min(limits::JOURNAL_ERASE_PAUSE_MAX)
    }

    /// Begins a checkpoint if frames to erase are live, and otherwise overwrites some. Returns true when none is left.
    fn erasure_step(&self) -> io::Result<bool> {
        let mut guard = self.lock_ring()?;
        self.check_online()?;
        let mut state = self.state.lock();
        let (Some(ring), Stage::Running { cursor, end }) = (guard.as_mut(), state.erasure.stage) else {
            return Ok(true);
        };
        if cursor <= state.erasure.gone_before {
            state.erasure.gone_before = state.erasure.gone_before.max(end);
            state.erasure.prune();
            return Ok(true);
        }
        if !ring.is_freed(end) {
            state.begin_checkpoint_now(ring);
            return Ok(false);
        }
        let zeros = ring.reserve_for_zeros(state.erasure.gone_before..cursor);
        state.erasure.stage = Stage::Running { cursor: zeros.lsn, end };
        drop(state);
        // Commits go on meanwhile, unless one reaches these blocks.
        let _erasing = self.erasing.lock();
        drop(guard);
        zeros.write().map(|()| false).inspect_err(|error| {
            // A full copy-on-write file system has no space even for an overwrite. The erasure is then repeated later.
            if TransientError::of(error).is_none() {
                self.disk
                    .fail(&io::Error::other(format!("erasing from the journal failed: {error}")));
            }
        })
    }
}
