//! Connects a replica to its directory's committer, and starts the syncs that the controller waits for under any flush policy.

use std::io;
use std::sync::Arc;

use dohle_protocol::id::Offset;
use dohle_replication::{ReassignmentSync, ReplicaLog};
use dohle_storage::{SyncState, SyncTarget, Syncable};
use tokio::time::Instant;

use super::{Effect, LocalReplica, Locked, complete};
use crate::directories::log_location::LogLocation;
use crate::limits;
use crate::maintenance::schedule::Task;

impl LocalReplica {
    pub(crate) fn sync_for_reassignment(self: &Arc<LocalReplica>) -> ReassignmentSync {
        let sync = self.lock().map_or(ReassignmentSync::NotAwaited, |state| state.reassignment_sync());
        if sync == ReassignmentSync::Due {
            self.carry_out(vec![Effect::Sync]);
        }
        sync
    }

    /// Records that the name of the log's folder is durable.
    pub(crate) fn on_folder_synced(&self) {
        if let Ok(mut state) = self.lock() {
            state.storage.log.on_parent_synced();
        }
    }

    pub(crate) fn written_end(&self) -> Option<Offset> {
        Some(self.lock().ok()?.storage.log_end().written)
    }

    /// Starts a sync, and returns true, unless the log is synced up to `offset` or cannot be synced at all.
    pub(crate) fn start_sync_to(self: &Arc<LocalReplica>, offset: Offset) -> bool {
        let is_due = self.lock().is_ok_and(|state| {
            let end = state.storage.log_end();
            end.synced < offset.min(end.written) && !state.is_offline()
        });
        if is_due {
            self.carry_out(vec![Effect::Sync]);
        }
        is_due
    }
}

impl Syncable for LogLocation {
    fn sync_state(&self) -> &SyncState {
        &self.sync_state
    }

    fn take_sync_target(&self) -> Option<SyncTarget> {
        let local = self.replica.upgrade()?;
        let mut state = local.lock().ok()?;
        state.is_at(self).then(|| state.storage.log.take_sync_target())?
    }

    fn fits_journal(&self) -> bool {
        let Some(local) = self.replica.upgrade() else { return false };
        let fits = local.state.try_lock().map(|state| state.storage.log.fits_journal());
        // If the replica is locked, assume that its appends fit the journal. The journal's thread checks again.
        fits.unwrap_or_else(|| self.directory.files().journal().is_open())
    }

    fn take_journal_target(&self, logs_in_write: usize) -> Option<SyncTarget> {
        let local = self.replica.upgrade()?;
        let mut state = Locked(local.state.try_lock_for(limits::JOURNAL_LOCK_WAIT_MAX)?);
        state.is_at(self).then(|| state.storage.log.take_journal_target(logs_in_write))?
    }

    fn take_background_target(&self) -> Option<SyncTarget> {
        let local = self.replica.upgrade()?;
        let mut state = local.lock().ok()?;
        (state.is_at(self) && !state.is_offline()).then(|| state.storage.log.take_background_target())?
    }

    fn on_synced(&self, target: &SyncTarget) {
        let Some(local) = self.replica.upgrade() else { return };
        let (mut effects, records, is_first_fetch, replaced) = {
            let Ok(mut guard) = local.lock() else { return };
            let state = &mut *guard;
            if !state.is_at(self) {
                return;
            }
            let was_due = state.reassignment_sync() == ReassignmentSync::Due;
            let before = state.storage.log.durable_end();
            let synced = state.storage.log.on_synced(target);
            let effects = state.replica.on_synced(&mut state.storage);
            let ends_wait = was_due && state.reassignment_sync() != ReassignmentSync::Due;
            local.services.replica_reports.on_synced(ends_wait);
            (effects, synced - before, !state.role().has_fetched(), state.replaced.take())
        };
        local.services.metrics.synced(records);
        if effects.iter().any(|effect| matches!(effect, Effect::Fetch)) {
            // A new leader needs the first fetch of each follower to advance its high watermark.
            local.queue_fetch(is_first_fetch);
        }
        let immediate = effects.extract_if(.., |effect| matches!(effect, Effect::ProposeIsr(_) | Effect::Sync));
        local.carry_out(immediate.collect());
        self.completed.lock().append(&mut effects);
        if let Some(replaced) = replaced {
            local.services.schedule.add(Instant::now(), Task::RemoveReplaced(replaced));
        }
    }

    fn wake_waiters(&self) {
        let effects = std::mem::take(&mut *self.completed.lock());
        effects.into_iter().for_each(complete);
    }

    fn on_sync_failed(&self, _: &io::Error) {
        let Some(local) = self.replica.upgrade() else { return };
        let effects = {
            let Ok(mut state) = local.lock_to_close() else { return };
            if !state.is_at(self) {
                return;
            }
            state.replica.on_disk_failure()
        };
        effects.into_iter().for_each(complete);
    }
}
