//! The operations of a replica that the scrubber and the repairer use.

use bytes::Bytes;
use dohle_protocol::id::{BrokerId, LeaderEpoch};
use dohle_storage::{DamagedRange, LogError, PatchError, ReadView};

use super::LocalReplica;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RepairSource {
    pub leader: BrokerId,
    pub epoch: LeaderEpoch,
}

impl LocalReplica {
    /// A view of the log for the scrubber; `None` if the log is closed or deleted, or its directory has failed.
    pub(crate) fn scrub_view(&self) -> Option<ReadView> {
        let state = self.lock().ok()?;
        (!state.is_offline()).then(|| state.storage.log.read_view())
    }

    /// Whether records that have not been deleted are known to be damaged or missing.
    pub fn has_damage(&self) -> bool {
        let Ok(state) = self.lock() else { return false };
        state.integrity.has_damage_within() && state.storage.log.has_damage()
    }

    /// Whether the permissions of a segment have failed a read, and it has not been verified since.
    pub(crate) fn has_denied_segment(&self) -> bool {
        self.scrub_view().is_some_and(|log| log.has_denied_segment())
    }

    /// The leader to repair from; `None` unless this replica waits for a repair and can be written.
    pub(crate) fn repair_source(&self) -> Option<RepairSource> {
        let state = self.lock().ok()?;
        let (leader, epoch) = (state.role().leader_id(), state.role().leader_epoch());
        let is_following = !leader.is_none() && leader != self.services.me;
        (state.integrity.awaits_repair() && is_following && state.check_writable().is_ok()).then_some(RepairSource { leader, epoch })
    }

    /// Whether only a new copy of the log can repair it, although its batches may be intact.
    pub(crate) fn needs_copy(&self) -> bool {
        self.lock().is_ok_and(|state| state.storage.needs_copy)
    }

    /// Overwrites damaged bytes with the batches of another replica, durably. Blocks.
    pub(crate) fn patch(&self, range: &DamagedRange, batches: &Bytes) -> Result<(), PatchError> {
        let patched = {
            let mut state = self.lock().map_err(|_| PatchError::Outdated)?;
            state.check_writable().map_err(|_| PatchError::Outdated)?;
            state.storage.log.patch(range, batches)
        };
        patched?.sync_data().map_err(|source| {
            // A retried fsync could succeed although the data is lost, so take the directory offline.
            self.directory().disk().fail(&source);
            PatchError::Log(LogError {
                action: "syncing",
                path: range.damage.path.clone(),
                source,
            })
        })
    }

    /// Ends the repair, and resumes fetching. Returns false, and changes nothing, if the log still has damage.
    pub(crate) fn end_repair(&self) -> bool {
        {
            let Ok(mut state) = self.lock() else { return false };
            let log = state.log_extent();
            if state.storage.needs_copy || !state.integrity.on_repaired(log) {
                return false;
            }
        }
        self.retry_cleaning();
        self.services.replica_reports.send_soon();
        self.queue_fetch(true);
        true
    }

    /// Gives up the repair, because the leader of `epoch` lacks the records too. The replica follows it again, and may rejoin the ISR.
    /// Returns false, and changes nothing, if more damage was found during the repair.
    pub(crate) fn give_up_repair(&self, epoch: LeaderEpoch) -> bool {
        {
            let Ok(mut state) = self.lock() else { return true };
            if state.storage.log.has_new_damage() {
                return false;
            }
            let log = state.log_extent();
            if !state.integrity.on_leader_damaged(epoch, log) {
                return true;
            }
        }
        self.services.replica_reports.send_soon();
        self.queue_fetch(true);
        true
    }

    /// The leader that shares this replica's damage; `None` unless the repair was given up in the current epoch.
    pub(crate) fn source_with_shared_damage(&self) -> Option<RepairSource> {
        let state = self.lock().ok()?;
        let (leader, epoch) = (state.role().leader_id(), state.role().leader_epoch());
        state
            .integrity
            .is_shared(state.log_extent())
            .then_some(RepairSource { leader, epoch })
    }

    /// Restarts a repair that was given up, because the leader has the records after all. The replica leaves the ISR for it.
    pub(crate) fn resume_repair(&self) {
        let Ok(mut state) = self.lock() else { return };
        state.integrity.resume_repair();
        drop(state);
        self.services.replica_reports.send_soon();
    }

    /// Allows this log to be discarded and copied again, after the leader of `epoch` has served all its records intact.
    pub(crate) fn allow_replacement(&self, epoch: LeaderEpoch) {
        if self.lock().is_ok_and(|mut state| state.integrity.on_leader_verified(epoch)) {
            self.queue_fetch(true);
        }
    }
}
