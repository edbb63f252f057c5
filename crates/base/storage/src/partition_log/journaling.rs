//! A log's use of its directory's [`Journal`]: which syncs the journal can replace, and revoking entries before segments change.

use std::sync::Arc;

use dohle_protocol::id::Offset;

use super::{LogError, PartitionLog};
use crate::journal::Journal;
use crate::limits;
use crate::sync_target::SyncTarget;

#[derive(Debug)]
pub(super) struct Journaling {
    journal: Arc<Journal>,
    name: Arc<str>,
    is_enabled: bool,
    /// A copy of the batches from `tail_start` to the log end. `None` if the next sync cannot use the journal.
    tail: Option<Vec<u8>>,
    tail_start: Offset,
}

impl PartitionLog {
    /// Connects the log to its directory's journal, unless its folder is a symbolic link: the journal might not sync that file system.
    pub fn attach_journal(&mut self, journal: &Arc<Journal>) {
        let name = self.dir.path().file_name().and_then(|name| name.to_str());
        self.journaling = name.filter(|_| !self.dir.is_linked()).map(|name| Journaling {
            journal: Arc::clone(journal),
            name: name.into(),
            is_enabled: false,
            tail: None,
            tail_start: self.log_end,
        });
    }

    /// Sets whether small appends are buffered for the journal until the next sync. That pays off only if a sync follows each append.
    pub fn set_journaled(&mut self, is_enabled: bool) {
        if let Some(journaling) = &mut self.journaling {
            journaling.is_enabled = is_enabled;
        }
        self.restart_journal_tail();
    }

    /// Whether the journal can replace the next sync. A fully synced log is assumed to fit.
    pub fn fits_journal(&self) -> bool {
        let fits = self.is_journaled() && (self.journal_tail().is_some() || self.is_synced());
        fits && self.journaling.as_ref().is_some_and(|journaling| journaling.journal.is_open())
    }

    pub(super) fn is_journaled(&self) -> bool {
        self.journaling.as_ref().is_some_and(|journaling| journaling.is_enabled)
    }

    /// Stages the unsynced appends, if any, in the journal. `None` if [`PartitionLog::take_sync_target`] is needed instead.
    /// `logs_in_write` is the number of logs that wait for this write to the journal.
    pub fn take_journal_target(&mut self, logs_in_write: usize) -> Option<SyncTarget> {
        if self.is_synced() {
            return Some(SyncTarget::in_journal(None, self.log_end, self.durability.mark()));
        }
        let (Journaling { journal, name, .. }, tail) = self.journal_tail()?;
        let is_cheaper_alone = logs_in_write == 1 && tail.len() > limits::JOURNAL_APPEND_BYTES_MAX;
        if is_cheaper_alone || !journal.stage(name, self.segments.active(), tail) {
            return None;
        }
        let target = SyncTarget::in_journal(Some(Arc::clone(journal)), self.log_end, self.durability.mark());
        self.segments.active().log().begin_sync();
        self.restart_journal_tail();
        Some(target)
    }

    /// Buffers `bytes`, which have just been appended to the active segment, for the journal.
    pub(super) fn extend_journal_tail(&mut self, bytes: &[u8]) {
        let is_small = bytes.len() <= limits::JOURNAL_APPEND_BYTES_MAX;
        match self.journaling.as_mut().and_then(|journaling| journaling.tail.as_mut()) {
            Some(tail) if is_small && tail.len() + bytes.len() <= limits::JOURNAL_SHARED_BYTES_MAX => tail.extend_from_slice(bytes),
            _ => self.bypass_journal(),
        }
    }

    /// Makes the next sync go to the log's own files instead of the journal.
    pub(super) fn bypass_journal(&mut self) {
        if let Some(journaling) = &mut self.journaling {
            journaling.tail = None;
        }
    }

    pub(super) fn on_file_sync(&mut self) {
        if let Some((journaling, _)) = self.journal_tail() {
            journaling.journal.count_small_sync();
        }
        self.restart_journal_tail();
    }

    /// Call it before any segment up to the one at `index` is truncated, replaced, renamed or deleted. May wait for the disk.
    pub(super) fn revoke_journaled(&self, index: usize) -> Result<(), LogError> {
        let Some(Journaling { journal, name, .. }) = &self.journaling else {
            return Ok(());
        };
        let through = self.segments[index].base_offset();
        let revoked = journal.revoke(name, through);
        // The revocation has written what was staged, so the journal knows all frames of these segments.
        self.erase_journaled(through);
        revoked.map_err(|source| self.error("revoking the journal entries of", source))
    }

    /// Has the journal's copies of the segments with base offsets up to `through` overwritten soon.
    pub(super) fn erase_journaled(&self, through: Offset) {
        if let Some(Journaling { journal, name, .. }) = &self.journaling {
            journal.note_deletion(name, through);
        }
    }

    /// The buffered appends, if they have been written to the page cache and are the log's only unsynced change.
    fn journal_tail(&self) -> Option<(&Journaling, &[u8])> {
        let journaling = self.journaling.as_ref()?;
        let tail = journaling.tail.as_deref().filter(|tail| !tail.is_empty())?;
        let is_written = !self.torn && !self.segments.active().log().has_pending_below(u64::MAX);
        (is_written && !self.manifest.is_outdated() && self.durability.lacks_only_records_from(journaling.tail_start))
            .then_some((journaling, tail))
    }

    fn restart_journal_tail(&mut self) {
        if let Some(journaling) = &mut self.journaling {
            journaling.tail = journaling.is_enabled.then(Vec::new);
            journaling.tail_start = self.log_end;
        }
    }
}
