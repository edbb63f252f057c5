//! A log's use of its directory's [`Journal`]: which syncs the journal can replace, and revoking entries before segments change.
//!
//! The journal makes records durable at once, also the first ones of a leader epoch, a segment or a log. The files that describe them
//! follow in a background sync. Until then the recovery point stays below those records, so a recovery rebuilds the files.

use std::sync::Arc;

use bytes::Bytes;
use dohle_protocol::id::Offset;

use super::{LogError, PartitionLog};
use crate::journal::{Append, Folder, Journal};
use crate::sync_target::SyncTarget;
use crate::write_buffers::WriteBuffers;

#[derive(Debug)]
pub(super) struct Journaling {
    journal: Arc<Journal>,
    name: Arc<str>,
    is_enabled: bool,
    /// The appends since the last sync began. `None` if the next sync cannot use the journal.
    tail: Option<Tail>,
}

#[derive(Debug, Default)]
struct Tail {
    appends: Vec<Append>,
    bytes: usize,
    /// The log end offset before the first append.
    start: Offset,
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
        });
    }

    /// Sets whether small appends are buffered for the journal until the next sync. That pays off only if a sync follows each append.
    pub fn set_journaled(&mut self, is_enabled: bool) {
        if let Some(journaling) = &mut self.journaling {
            journaling.is_enabled = is_enabled;
        }
        self.restart_journal_tail();
    }

    /// Records that the log directory has been synced since this log was created. The journal can then take the log's first records.
    pub fn on_parent_synced(&mut self) {
        self.durability.on_parent_synced();
    }

    /// Whether the journal can replace the next sync. A log without unsynced records is assumed to fit.
    pub fn fits_journal(&self) -> bool {
        let fits = self.is_journaled() && (self.journal_tail().is_some() || self.needs_no_commit());
        fits && self.journaling.as_ref().is_some_and(|journaling| journaling.journal.is_open())
    }

    pub(super) fn is_journaled(&self) -> bool {
        self.journaling.as_ref().is_some_and(|journaling| journaling.is_enabled)
    }

    /// Stages the unsynced appends, if any, in the journal. `None` if [`PartitionLog::take_sync_target`] is needed instead.
    /// `logs_in_write` is the number of logs that wait for this write to the journal.
    pub fn take_journal_target(&mut self, logs_in_write: usize) -> Option<SyncTarget> {
        if self.needs_no_commit() {
            return Some(self.journal_target(None));
        }
        let (Journaling { journal, name, .. }, tail) = self.journal_tail()?;
        let folder = (!self.durability.are_names_synced()).then(|| Folder {
            topic_id: self.identity.topic_id,
            has_durable_mark: self.has_durable_mark(),
        });
        if tail.bytes > journal.log_bytes_max(logs_in_write) || !journal.stage(name, &tail.appends, folder) {
            return None;
        }
        let target = self.journal_target(Some(Arc::clone(journal)));
        self.segments.active().log().begin_journal_write();
        self.restart_journal_tail();
        Some(target)
    }

    /// The sync of the files that the journal has left unsynced, if there are any. Appends keep using the journal while it runs.
    pub fn take_background_target(&mut self) -> Option<SyncTarget> {
        (self.journaling.is_some() && !self.is_closed && !self.torn && self.has_unsynced_files()).then(|| SyncTarget {
            is_awaited: false,
            ..self.file_target()
        })
    }

    fn journal_target(&self, journal: Option<Arc<Journal>>) -> SyncTarget {
        SyncTarget::in_journal(journal, self.log_end, self.durability.mark(), self.has_unsynced_files())
    }

    /// Whether the log has records, and a file that describes them is not durable.
    pub(super) fn has_unsynced_files(&self) -> bool {
        let are_synced = self.durability.are_names_synced() && self.durability.are_epochs_synced() && !self.manifest.is_outdated();
        !are_synced && self.log_end > Offset::ZERO
    }

    /// Whether all records are durable, and anything else can wait for a background sync.
    fn needs_no_commit(&self) -> bool {
        let is_journal_ahead = self.recovery_point() < self.log_end && self.lacks_only_records_from(self.log_end);
        is_journal_ahead || self.is_synced()
    }

    fn lacks_only_records_from(&self, offset: Offset) -> bool {
        self.durability.lacks_only_records_from(offset) && !self.manifest.is_required()
    }

    /// The buffers in which the next append may wait for a direct write. A slow device does better with the journal or a shared sync.
    pub(super) fn direct_write_buffers(&self) -> Option<&Arc<WriteBuffers>> {
        let is_slow = self.journaling.as_ref().is_some_and(|journaling| journaling.journal.is_slow());
        self.write_buffers.as_ref().filter(|_| !is_slow)
    }

    /// Buffers `bytes` for the journal. Call it after they are written to the active segment, and before the log end offset advances.
    pub(super) fn extend_journal_tail(&mut self, bytes: &Bytes) {
        let Some(Journaling {
            journal, tail: Some(tail), ..
        }) = &mut self.journaling
        else {
            return;
        };
        if tail.bytes + bytes.len() > journal.log_bytes_max(1) {
            return self.bypass_journal();
        }
        if tail.appends.is_empty() {
            tail.start = self.log_end;
        }
        let segment = self.segments.active();
        tail.bytes += bytes.len();
        tail.appends.push(Append {
            segment: segment.base_offset(),
            file: Arc::clone(segment.log().stored()),
            position: segment.size() - bytes.len() as u64,
            bytes: bytes.clone(),
        });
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

    /// Tells the journal that the names of all files are durable, and so are the segments before the active one.
    pub(super) fn on_names_synced(&self) {
        if let Some(Journaling { journal, name, .. }) = &self.journaling {
            journal.on_names_synced(name);
        }
    }

    /// Call it before any segment up to the one at `index` is truncated, replaced, renamed or deleted. May wait for the disk.
    pub(super) fn revoke_journaled(&mut self, index: usize) -> Result<(), LogError> {
        let through = self.segments[index].base_offset();
        let Some(Journaling { journal, name, tail, .. }) = &mut self.journaling else {
            return Ok(());
        };
        tail.take_if(|tail| tail.appends.first().is_some_and(|first| first.segment <= through));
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

    /// The buffered appends, if they have been written to the page cache, and no earlier change needs a sync before they count.
    fn journal_tail(&self) -> Option<(&Journaling, &Tail)> {
        let journaling = self.journaling.as_ref()?;
        let tail = journaling.tail.as_ref().filter(|tail| !tail.appends.is_empty())?;
        let is_written = !self.torn && !self.segments.active().log().has_pending_below(u64::MAX);
        (is_written && self.lacks_only_records_from(tail.start)).then_some((journaling, tail))
    }

    fn restart_journal_tail(&mut self) {
        if let Some(journaling) = &mut self.journaling {
            journaling.tail = journaling.is_enabled.then(Tail::default);
        }
    }
}
