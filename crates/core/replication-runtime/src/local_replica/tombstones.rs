//! Keeps the replicas of a compacted partition from missing tombstones and transaction markers. See docs/internals/compaction.md.
//!
//! 1. No replica removes one at or above the partition's *tombstone offset*, which the leader commits in the metadata.
//! 2. While a replica is out of sync, all stay for [`limits::TOMBSTONE_HOLD_MAX`] longer, and the offset passes only those that are older.
//! 3. A log that ends below the offset is *stale*: it may have records whose tombstones are gone. It is copied again.
//! 4. Records from a log that was compacted up to the offset have no such tombstones. A copy keeps that [`CompactedPrefix`], whoever leads.

use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{BrokerId, LeaderEpoch, Offset};
use dohle_replication::FetcherStep;
use dohle_service::{bulk, system};
use dohle_storage::cleaner::DeletedKeys;
use dohle_storage::{CompactedPrefix, DamagedSegment, Disk, LogError, TombstoneEnds, TombstoneHold};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{LocalReplica, NextFetch, RepairSource, State};
use crate::fetch::response::LeaderCompaction;
use crate::limits;

const END: Offset = Offset(i64::MAX);

#[derive(Debug, Default)]
pub(super) struct Tombstones {
    /// What the last cleaning round has found.
    pub(super) ends: TombstoneEnds,
    /// The tombstones that were applied to batches for another replica. Cached until the next cleaning round.
    pub(super) deleted_keys: Option<Arc<Mutex<DeletedKeys>>>,
    catch_up: CatchUp,
    /// `None` until this replica has fetched below the tombstone offset.
    prefix: Option<Prefix>,
    /// The folder with a replaced log, and the leader epoch of the copy. It is deleted if the new log catches up in that epoch.
    old_log: Option<(PathBuf, LeaderEpoch)>,
}

#[derive(Debug, Clone, Copy)]
struct Prefix {
    known: CompactedPrefix,
    stored: CompactedPrefix,
}

/// What a follower does if its log ends below the tombstone offset.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum CatchUp {
    /// The log then counts as stale.
    #[default]
    Unchecked,
    /// The log is stale. The follower does not fetch while the log of the leader of this epoch is verified.
    Stale(LeaderEpoch),
    /// The leader of this epoch has served its records intact, so the stale log can be discarded.
    Redundant(LeaderEpoch),
    /// The follower goes on: since this time its records have come from `leader`, which holds their tombstones. Another leader may have
    /// compacted further. Records from before that time are safe while the tombstone offset is at most `safe_to`.
    Copying { leader: BrokerId, since: Instant, safe_to: Offset },
}

impl State {
    fn are_all_in_sync(&self) -> bool {
        self.replica.isr_size() >= self.replica.replica_count()
    }

    /// What the fetcher has to do instead of a fetch, if the log is stale.
    pub(super) fn next_step_if_stale(&self) -> Option<NextFetch> {
        let current = self.role().leader_epoch();
        match self.tombstones.catch_up {
            CatchUp::Stale(epoch) if epoch == current => Some(NextFetch::NotYet),
            CatchUp::Redundant(epoch) if epoch == current => Some(NextFetch::DiscardLog),
            _ => None,
        }
    }

    /// Whether the log is stale, given that the leader has sent records from its end, which is below the tombstone offset.
    /// If not, the compacted prefix is updated for those records. After an error they must not be appended.
    pub(super) fn is_stale(&mut self, leader: LeaderCompaction, now: Instant) -> Result<bool, LogError> {
        // A tiered log is compacted in the store, which moves the local start of every replica.
        if self.storage.log.config().tiered {
            return Ok(false);
        }
        let (needed, end, source) = (leader.tombstone_offset, self.storage.log.log_end_offset(), self.role().leader_id());
        let is_copying = matches!(self.tombstones.catch_up, CatchUp::Copying { leader, since, safe_to }
            if leader == source && now.duration_since(since) < limits::TOMBSTONE_HOLD_MAX && needed <= safe_to);
        let mut prefix = match self.tombstones.prefix {
            Some(prefix) => prefix,
            None => self
                .storage
                .log
                .read_compacted_prefix()
                .map(|stored| Prefix { known: stored, stored })?,
        };
        let is_safe = self.is_log_empty() || (end <= prefix.known.end && needed <= prefix.known.cleaned_to);
        if is_safe {
            prefix.known = CompactedPrefix {
                end: if leader.cleaned_to >= needed { END } else { end },
                cleaned_to: needed,
            };
        }
        if is_safe && !is_copying {
            self.tombstones.catch_up = CatchUp::Copying {
                leader: source,
                since: now,
                safe_to: needed,
            };
        }
        self.store_prefix(prefix)?;
        Ok(!is_safe && !is_copying)
    }

    fn store_prefix(&mut self, Prefix { known, stored }: Prefix) -> Result<(), LogError> {
        let log = &self.storage.log;
        let mut due = known;
        if log.has_unsynced_truncation() {
            // A power failure could bring the removed records back, so the stored prefix must not grow yet.
            (due.end, due.cleaned_to) = (due.end.min(stored.end), due.cleaned_to.min(stored.cleaned_to));
        }
        if due != stored {
            bulk::run(bulk::ITEMS_MIN, || log.write_compacted_prefix(due, stored))?;
        }
        self.tombstones.prefix = Some(Prefix { known, stored: due });
        Ok(())
    }

    /// After an unclean election, new tombstones can get offsets below the tombstone offset, and the prefix has not seen those.
    pub(super) fn clear_prefix(&mut self) {
        self.tombstones.prefix = None;
        if self.storage.log.config().compact
            && let Err(error) = self.storage.log.clear_compacted_prefix()
        {
            tracing::warn!("{error}");
            self.storage.location.directory.report(&error);
            // The next copied records try again.
            let (known, stored) = (CompactedPrefix::default(), CompactedPrefix { end: END, cleaned_to: END });
            self.tombstones.prefix = Some(Prefix { known, stored });
        }
    }

    pub(super) fn is_log_empty(&self) -> bool {
        self.storage.log.log_start_offset() >= self.storage.log.log_end_offset()
    }

    /// Notes that an empty log has fetched its first records.
    pub(super) fn begin_copy(&mut self, now: Instant) {
        self.tombstones.catch_up = CatchUp::Copying {
            leader: self.role().leader_id(),
            since: now,
            safe_to: END,
        };
    }
}

impl LocalReplica {
    pub(crate) fn tombstone_offset(&self) -> Offset {
        self.services.log_starts.tombstone_offset((self.topic_id, self.partition))
    }

    /// Whether damage may have taken tombstones that this log has not applied yet, and that other replicas no longer keep.
    pub(crate) fn may_have_lost_tombstones(&self) -> bool {
        let retained_from = self.tombstone_offset();
        let Ok(state) = self.lock() else { return false };
        let log = &state.storage.log;
        let first_damaged = log.damaged_segments().first().map(DamagedSegment::base_offset);
        let applied_to = log.cleaned_to().unwrap_or(Offset::ZERO);
        first_damaged.is_some_and(|first| first < retained_from) && log.damage_end().is_some_and(|end| applied_to < end.min(retained_from))
    }

    /// Removes from batches for another replica the values whose tombstones that replica may no longer have. Blocks.
    pub(super) fn without_deleted_values(&self, records: Bytes) -> Result<Bytes, ErrorCode> {
        let mut state = self.lock()?;
        let log = &mut state.storage.log;
        let stable_end = log.last_stable_offset(log.log_end_offset());
        let unapplied = log.cleaned_to().unwrap_or(Offset::ZERO)..self.tombstone_offset().min(stable_end);
        if unapplied.is_empty() || records.is_empty() {
            return Ok(records);
        }
        let log = log.read_view();
        let deleted_keys = Arc::clone(state.tombstones.deleted_keys.get_or_insert_default());
        drop(state);
        let mut deleted_keys = deleted_keys.lock();
        deleted_keys.collect(&log, unapplied).map_err(|error| error.error_code())?;
        deleted_keys.filter(records).map_err(|_| ErrorCode::CorruptMessage)
    }

    pub(super) fn tombstone_hold(&self, state: &State) -> TombstoneHold {
        // A replica without a role may not know yet that it has peers.
        if state.replica.is_leader() && state.replica.replica_count() == 1 {
            return TombstoneHold::NONE;
        }
        let hold_ms = limits::TOMBSTONE_HOLD_MAX.as_millis() as i64;
        TombstoneHold {
            from: self.tombstone_offset(),
            extra_ms: if state.are_all_in_sync() { 0 } else { hold_ms },
        }
    }

    /// Lets a leader raise the tombstone offset over the tombstones that all replicas have, or that have been held for long enough.
    pub(super) fn propose_tombstone_offset(&self, state: &State) {
        let ends = state.tombstones.ends;
        let offset = if state.are_all_in_sync() { ends.all } else { ends.expired };
        // The log may have been truncated since the round.
        let offset = offset.min(state.storage.log.cleaned_to().unwrap_or(Offset::ZERO));
        if state.replica.is_leader() && offset > self.tombstone_offset() {
            let partition = (self.topic_id, self.partition);
            self.services
                .log_starts
                .propose_tombstone_offset(partition, state.role().leader_epoch(), offset);
        }
    }

    /// The end of the part of a stale log that need not be copied again, if there is one.
    fn retained_end(&self, state: &State) -> Option<Offset> {
        let (prefix, log) = (state.tombstones.prefix?.known, &state.storage.log);
        // A mirror's follower cannot tell this truncation from a rewind.
        let is_inside = log.log_start_offset() < prefix.end && prefix.end < log.log_end_offset() && !log.config().mirrored;
        (is_inside && prefix.cleaned_to >= self.tombstone_offset()).then_some(prefix.end)
    }

    /// Stops fetching into a stale log. The next attempt to fetch hands it to the repairer.
    pub(super) fn on_stale(&self, state: &mut State) {
        tracing::warn!(
            "{}-{}: this replica ends at offset {}, and compaction may have removed later tombstones or transaction markers that it lacks. It \
             is copied again from offset {}",
            self.topic,
            self.partition.0,
            state.storage.log.log_end_offset(),
            self.retained_end(state).unwrap_or(state.storage.log.log_start_offset())
        );
        state.tombstones.catch_up = CatchUp::Stale(state.role().leader_epoch());
    }

    /// The leader whose log has to be verified; `None` unless this log is stale.
    pub(crate) fn stale_log_source(&self) -> Option<RepairSource> {
        let state = self.lock().ok()?;
        let (leader, epoch) = (state.role().leader_id(), state.role().leader_epoch());
        (state.tombstones.catch_up == CatchUp::Stale(epoch)).then_some(RepairSource { leader, epoch })
    }

    /// Saves the stale log if the leader is the only in-sync replica, whose disk may fail during the copy. Blocks.
    pub(crate) fn save_stale_log(&self) -> Result<(), LogError> {
        let (records, epoch) = {
            let state = self.lock_for("setting aside records of")?;
            let is_needed = state.replica.isr_size() < 2 && state.tombstones.old_log.is_none();
            let records = is_needed.then(|| state.storage.log.plan_set_aside(Offset::ZERO)).flatten();
            (records, state.role().leader_epoch())
        };
        if let Some(records) = records {
            let folder = records.save()?;
            let (topic, partition) = (&self.topic, self.partition.0);
            tracing::info!(
                "{topic}-{partition}: the old log is kept in {} until the copy has caught up",
                folder.display()
            );
            self.lock_for("setting aside records of")?.tombstones.old_log = Some((folder, epoch));
        }
        Ok(())
    }

    /// Ends the verification of the leader's log. Unless that is intact, this log may have the only copy of a record, and is continued.
    pub(crate) fn on_leader_verified(&self, source: RepairSource, is_intact: bool) {
        {
            let Ok(mut state) = self.lock() else { return };
            if state.tombstones.catch_up != CatchUp::Stale(source.epoch) {
                return;
            }
            state.tombstones.catch_up = match is_intact {
                true => CatchUp::Redundant(source.epoch),
                false => CatchUp::Copying {
                    leader: source.leader,
                    since: Instant::now(),
                    safe_to: END,
                },
            };
        }
        self.queue_fetch(true);
    }

    /// Truncates a stale log to its compacted prefix, if the fetcher for `leader` may replace it. Returns `None` for any other log.
    pub(crate) fn discard_stale_log(&self, leader: BrokerId) -> Option<FetcherStep> {
        let state = &mut *self.lock().ok()?;
        if state.role().leader_id() != leader || state.tombstones.catch_up != CatchUp::Redundant(state.role().leader_epoch()) {
            return None;
        }
        let step = match self.retained_end(state) {
            Some(end) => {
                // The leader has accepted a fetch from the end of this log, and has all its records.
                state.storage.set_aside.on_log_confirmed();
                state.replica.discard_from(&mut state.storage, end)
            }
            None => state.replica.discard_log(&mut state.storage),
        };
        if step == FetcherStep::Truncated {
            state.tombstones.catch_up = CatchUp::Unchecked;
            self.retry_cleaning();
        }
        Some(step)
    }

    /// Ends a copy, once the follower has reached the leader's high watermark.
    pub(super) fn on_caught_up(&self, state: &mut State, now: Instant) {
        let was_copying = state.tombstones.catch_up != CatchUp::Unchecked;
        state.tombstones.catch_up = CatchUp::Unchecked;
        // After an unclean election the leader's whole log can be below the offset, and the next lag would begin the copy again.
        if was_copying && self.tombstone_offset() > state.storage.log.log_end_offset() {
            state.begin_copy(now);
        }
        let Some((folder, epoch)) = state.tombstones.old_log.take() else {
            return;
        };
        if epoch != state.role().leader_epoch() {
            tracing::warn!(
                "{}-{}: the leader has changed during the copy, and may lack records of the old log in {}. Delete that folder if you do \
                 not need it",
                self.topic,
                self.partition.0,
                folder.display()
            );
            return;
        }
        let directory = self.directory();
        drop(system::spawn_blocking(move || {
            if let Err(error) = directory.disk().remove_dir(&folder) {
                tracing::warn!("cannot delete the replaced log in {}: {error}", folder.display());
            }
        }));
    }
}
