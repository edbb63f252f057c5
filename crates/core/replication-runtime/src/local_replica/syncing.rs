//! Syncs that the controller waits for, whatever the topic's flush policy is.

use std::sync::Arc;

use dohle_protocol::id::Offset;
use dohle_replication::{ReassignmentSync, ReplicaLog};

use super::{Effect, LocalReplica};

impl LocalReplica {
    pub(crate) fn sync_for_reassignment(self: &Arc<LocalReplica>) -> ReassignmentSync {
        let sync = self.lock().map_or(ReassignmentSync::NotAwaited, |state| state.reassignment_sync());
        if sync == ReassignmentSync::Due {
            self.carry_out(vec![Effect::Sync]);
        }
        sync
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
