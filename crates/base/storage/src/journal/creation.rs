//! Creates the journal's file, and replays the creation of a log's files.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use dohle_protocol::id::{Offset, TopicId};

use super::background::Job;
use super::ring::Ring;
use super::{FILE_NAME, Journal, NEW_FILE_NAME, Phase, recovery};
use crate::disk::Disk;
use crate::log_file::is_unsupported;
use crate::{checkpoint, file_name, limits, manifest, meta_properties};

impl Journal {
    /// Creates a journal of `file_bytes`. Blocks. After a failure each log syncs its own files, and the journal tries again later.
    pub fn enable(&self, file_bytes: u64) {
        assert!(file_bytes >= limits::JOURNAL_BYTES_MIN, "the size of the journal was validated");
        let mut state = self.state.lock();
        assert_eq!(state.phase, Phase::Off, "a journal is enabled once");
        state.phase = Phase::Creating;
        state.file_bytes = file_bytes;
        drop(state);
        self.create();
    }

    /// Counts a sync that the journal would have saved. After enough of them, a creation that has failed is repeated.
    pub(crate) fn count_small_sync(self: &Arc<Self>) {
        let mut state = self.state.lock();
        if let Phase::Missing(syncs) = state.phase {
            state.phase = Phase::Missing(syncs + 1);
            if syncs + 1 == limits::JOURNAL_RETRY_SYNCS {
                state.phase = Phase::Creating;
                state.jobs.push_back(Job::Create);
            }
        }
        self.start_worker(state);
    }

    pub(super) fn create(&self) {
        let mut ring = self.ring.lock();
        if self.state.lock().phase != Phase::Creating || self.disk.is_offline() {
            return;
        }
        match self.create_file() {
            Ok(created) => {
                *ring = Some(created);
                self.state.lock().phase = Phase::Open;
                self.is_open.store(true, Ordering::Release);
            }
            Err(error) => {
                // A leftover file has no entries, and is removed at shutdown or at the next start.
                let _ = recovery::remove(&*self.disk, &self.dir);
                let mut state = self.state.lock();
                state.phase = if is_unsupported(&error) { Phase::Off } else { Phase::Missing(0) };
                if !std::mem::replace(&mut state.has_logged_fallback, true) {
                    tracing::info!(dir = %self.dir.display(), "cannot create a journal, so each partition is synced separately: {error}");
                }
            }
        }
    }

    fn create_file(&self) -> io::Result<Ring> {
        let file_bytes = self.state.lock().file_bytes;
        let needed = file_bytes.saturating_mul(limits::JOURNAL_FREE_SPACE_FACTOR);
        if self.disk.free_bytes(&self.dir)? < needed {
            return Err(io::Error::other(format!("less than {needed} bytes are free")));
        }
        let path = self.dir.join(NEW_FILE_NAME);
        let ring = Ring::create(&*self.disk, &path, file_bytes)?;
        self.disk.rename(&path, &self.dir.join(FILE_NAME))?;
        self.disk.sync_dir(&self.dir)?;
        meta_properties::set_journal_fence(&*self.disk, &self.dir, true)?;
        Ok(ring)
    }
}

/// What the folder of a log held when one of its segments was created.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Folder {
    pub(crate) topic_id: TopicId,
    pub(crate) has_durable_mark: bool,
}

impl Folder {
    /// Creates `segment` in the log's folder `dir`, and the files of a log that has never been synced. Returns false, and creates nothing,
    /// if the manifest shows that they were synced later: a missing file is then a loss, or was removed on purpose.
    pub(super) fn restore(self, disk: &dyn Disk, dir: &Path, segment: Offset) -> io::Result<bool> {
        let last_listed = manifest::read(disk, dir).and_then(|manifest| Some(manifest.segments.last()?.base_offset));
        if last_listed >= Some(segment) {
            return Ok(false);
        }
        disk.create_file(&dir.join(file_name::of(segment, file_name::LOG)))?;
        if disk.len(&dir.join(file_name::MANIFEST))?.is_some() {
            return Ok(true);
        }
        disk.create_file(&dir.join(file_name::MANIFEST_GUARD))?;
        if self.has_durable_mark {
            disk.create_file(&dir.join(file_name::DURABLE_MARK))?;
        }
        if !self.topic_id.is_zero() {
            let path = dir.join(file_name::PARTITION_METADATA);
            disk.write(&path, &checkpoint::encode_partition_metadata(self.topic_id))?;
        }
        Ok(true)
    }

    /// Whether `dir` may be this log's folder, and not that of another topic with the same name.
    pub(super) fn may_be(self, disk: &dyn Disk, dir: &Path) -> bool {
        let found = checkpoint::read_partition_metadata(disk, &dir.join(file_name::PARTITION_METADATA));
        found.is_none_or(|found| found == self.topic_id)
    }
}
