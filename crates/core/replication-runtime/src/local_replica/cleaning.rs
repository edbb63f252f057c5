//! The operations of a replica that the log cleaner uses.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use dohle_storage::{CleanError, CleanerStats, Cleaning, Dirtiness, LogConfig, PartitionLog, SharedLog};

use super::{LocalReplica, State, complete};

/// The cleaner's last findings about a log, readable without the lock.
#[derive(Debug, Default)]
pub(super) struct CleaningNotes {
    /// The dirty ratio at the last check, as the bits of an `f64`.
    dirty_ratio: AtomicU64,
    uncleanable: AtomicBool,
}

impl SharedLog for LocalReplica {
    fn with_log<T>(&self, use_log: impl FnOnce(&mut PartitionLog) -> T) -> Result<T, CleanError> {
        let mut state = self.lock().map_err(|_| CleanError::Stopped)?;
        Ok(use_log(&mut state.storage.log))
    }
}

impl LocalReplica {
    /// Measures the dirty part of the log. `None` if the log cannot be compacted now.
    pub(crate) fn dirtiness(&self, now_ms: i64) -> Option<(Dirtiness, Arc<LogConfig>)> {
        let dirtiness = self.find_dirtiness(&mut *self.lock().ok()?, now_ms);
        let ratio = dirtiness.as_ref().map_or(0.0, |(dirtiness, _)| dirtiness.ratio());
        self.cleaning.dirty_ratio.store(ratio.to_bits(), Ordering::Relaxed);
        dirtiness
    }

    /// Whether `max.compaction.lag.ms` limits how long records stay uncompacted in the local log.
    pub(crate) fn has_compaction_deadline(&self) -> bool {
        let config = self.config.load();
        config.compact && !config.tiered && config.max_compaction_lag_ms < i64::MAX
    }

    /// Rolls the active segment if `max.compaction.lag.ms` requires that. Returns when to call this again, if the lag is limited. Blocks.
    pub(crate) fn roll_if_overdue(self: &Arc<LocalReplica>, now_ms: i64, backoff: Duration) -> Option<Duration> {
        let idle_ms = i64::try_from(backoff.as_millis()).unwrap_or(i64::MAX);
        let found = self.inspect(|log| (log.time_to_overdue_roll_ms(idle_ms, now_ms), log.active_base_offset()));
        let rolled = match found.ok()? {
            (Ok(None), _) => return None,
            (Ok(Some(remaining_ms @ 1..)), _) => return Some(Duration::from_millis(remaining_ms.unsigned_abs())),
            (Ok(Some(_)), active) => self.roll_segment(active),
            (Err(error), _) => Err(error),
        };
        if let Err(error) = rolled {
            tracing::warn!(topic = %self.topic, partition = self.partition.0, "log cleaner: cannot roll an overdue segment: {error}");
        }
        Some(backoff)
    }

    pub(crate) fn begin_cleaning(&self, now_ms: i64) -> Option<Cleaning> {
        let mut state = self.lock().ok()?;
        let (dirtiness, _) = self.find_dirtiness(&mut state, now_ms)?;
        let cleaning = state.storage.log.begin_cleaning(&dirtiness, now_ms)?;
        Some(cleaning.with_hold(self.tombstone_hold(&state)))
    }

    fn find_dirtiness(&self, state: &mut State, now_ms: i64) -> Option<(Dirtiness, Arc<LogConfig>)> {
        let config = Arc::clone(state.storage.log.config());
        // A tiered log is compacted in the store. Replicas that removed different tombstones would upload a mix that revives deleted keys.
        let is_compacted_here = config.compact && !config.tiered;
        // Do not compact during a move: the future log would mix records from before and after the compaction.
        if !is_compacted_here || state.future.is_some() || self.is_uncleanable() || state.check_writable().is_err() {
            return None;
        }
        self.propose_tombstone_offset(state);
        let high_watermark = state.role().high_watermark();
        let last_stable_offset = state.storage.log.last_stable_offset(high_watermark);
        match state.storage.log.dirtiness(last_stable_offset, now_ms) {
            Ok(dirtiness) => Some((dirtiness, config)),
            Err(error) => {
                tracing::warn!(topic = %self.topic, partition = self.partition.0, "log cleaner: cannot compute the dirty ratio: {error}");
                None
            }
        }
    }

    /// Empties the tail cache after a compaction, which may have removed cached records.
    pub(crate) fn on_cleaned(&self, stats: &CleanerStats) {
        let Ok(mut state) = self.lock() else { return };
        state.storage.tail.clear();
        state.tombstones.ends = stats.tombstones;
        state.tombstones.deleted_keys = None;
        self.propose_tombstone_offset(&state);
    }

    /// Marks the log as uncleanable, after an error that a retry would repeat.
    pub(crate) fn on_uncleanable(&self, error: &CleanError) {
        self.mark_uncleanable();
        if matches!(error, CleanError::Damaged { .. }) {
            self.report_damage(error);
        }
        let CleanError::Log(reason) = error else { return };
        // Only a restart recovers a half-finished segment swap, even after a transient error. Until then another replica has to lead.
        self.directory().disk().fail(reason);
        let effects = {
            let Ok(mut state) = self.lock() else { return };
            state.replica.stop_writes();
            state.replica.fail_parked_produces()
        };
        effects.into_iter().for_each(complete);
    }

    pub(crate) fn mark_uncleanable(&self) {
        self.cleaning.uncleanable.store(true, Ordering::Relaxed);
    }

    /// Makes an uncleanable log eligible for compaction again, after its damage has been repaired.
    pub(super) fn retry_cleaning(&self) {
        if self.cleaning.uncleanable.swap(false, Ordering::Relaxed) {
            self.services.cleaner.add(self.this.clone());
        }
    }

    pub(crate) fn is_uncleanable(&self) -> bool {
        self.cleaning.uncleanable.load(Ordering::Relaxed)
    }

    /// The part of the log that was dirty at the cleaner's last check.
    pub(crate) fn dirty_ratio(&self) -> f64 {
        f64::from_bits(self.cleaning.dirty_ratio.load(Ordering::Relaxed))
    }
}
