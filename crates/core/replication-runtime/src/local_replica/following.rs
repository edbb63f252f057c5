//! The operations of a follower that its fetcher uses: the next fetch position, and applying the leader's response.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use dohle_protocol::batch::BatchHeader;
use dohle_protocol::id::{BrokerId, Offset};
use dohle_replication::{FetchMode, FetchPosition, FetchResult, FetchToken, FetcherStep, RecoveryStep};
use tokio::time::Instant;

use super::storage::FetchedRecords;
use super::{Effect, LocalReplica, Restart, State};
use crate::fetch::response::LeaderCompaction;
use crate::replication::fetcher_queues::{FetcherId, FetcherKind};

#[derive(Debug)]
pub(crate) enum NextFetch {
    Fetch {
        position: FetchPosition,
        log_start: Offset,
    },
    /// The log has to be synced or repaired first. The partition is queued for its fetcher again afterwards.
    NotYet,
    /// The log is corrupt or stale, and has to be emptied first ([`LocalReplica::discard_log`]).
    DiscardLog,
    /// The partition moves to another fetcher for the same leader.
    HandOver(FetcherId),
    /// There is nothing to fetch: another fetcher owns the partition, or the log cannot be written.
    Nothing,
}

impl LocalReplica {
    /// Adds the partition to the queue of its leader's fetcher.
    pub(super) fn queue_fetch(&self, is_urgent: bool) {
        let Some(this) = self.this.upgrade() else { return };
        let fetcher = {
            let Ok(state) = self.lock() else { return };
            (state.role().leader_id(), state.fetcher)
        };
        self.services.followed.add(fetcher, &this, is_urgent);
    }

    /// Queues the partition again if it has been fetched in this epoch, so that its fetcher replaces the pending fetch position.
    pub(super) fn renew_fetch(&self) {
        if self.lock().is_ok_and(|state| state.role().has_fetched()) {
            self.queue_fetch(false);
        }
    }

    /// Queues the partition for a new fetcher, after the previous fetcher for `leader` has exited.
    pub(crate) fn follow_again(&self, leader: BrokerId) {
        if leader != self.services.me && self.lock().is_ok_and(|state| state.role().leader_id() == leader) {
            self.queue_fetch(true);
        }
    }

    pub(crate) fn next_fetch(&self, (leader, slot): FetcherId, mode: FetchMode) -> NextFetch {
        let Ok(mut guard) = self.lock() else { return NextFetch::Nothing };
        let state = &mut *guard;
        // Change nothing for a fetcher that does not own the partition: the owner's fetch in flight must stay valid.
        if slot != state.fetcher
            || !state.replica.can_fetch_from(&state.storage, leader)
            || matches!(state.restart, Some(Restart::Leader(_)))
        {
            return NextFetch::Nothing;
        }
        if state.next_fetcher != slot {
            state.fetcher = state.next_fetcher;
            return NextFetch::HandOver((leader, state.fetcher));
        }
        let step = state.integrity.next_step(state.role().leader_epoch());
        if step != RecoveryStep::Fetch {
            state.replica.forget_fetch();
            if step == RecoveryStep::DiscardLog {
                return NextFetch::DiscardLog;
            }
            if step == RecoveryStep::Repair {
                self.services.repairs.add(self.this.clone());
            }
            return NextFetch::NotYet;
        }
        if let Some(step) = state.next_step_if_stale() {
            state.replica.forget_fetch();
            if matches!(step, NextFetch::NotYet) {
                self.services.repairs.add(self.this.clone());
            }
            return step;
        }
        match state.replica.next_fetch(&state.storage, mode) {
            Some((position, log_start)) => NextFetch::Fetch { position, log_start },
            None => NextFetch::NotYet,
        }
    }

    /// Handles a response that says that this log ends below the tombstone offset. Returns true if it must not be applied.
    pub(crate) fn rejects_as_stale(&self, position: FetchPosition, leader: LeaderCompaction, now: Instant) -> bool {
        let Ok(mut state) = self.lock() else { return false };
        if state.role().leader_epoch() != position.current_leader_epoch {
            return false;
        }
        let is_stale = match state.is_stale(leader, now) {
            Ok(is_stale) => is_stale && state.storage.log.log_end_offset() == position.offset,
            Err(error) => {
                if !state.storage.location.directory.report(&error) {
                    tracing::warn!("{}-{}: {error}", self.topic, self.partition.0);
                }
                return true;
            }
        };
        if is_stale && state.next_step_if_stale().is_none() {
            self.on_stale(&mut state);
        }
        is_stale
    }

    pub(crate) fn on_fetch_response(
        self: &Arc<LocalReplica>,
        token: FetchToken,
        result: FetchResult,
        records: Bytes,
        now: Instant,
    ) -> FetcherStep {
        let has_records = !records.is_empty();
        let first_batch = has_records.then(|| BatchHeader::parse(&records).ok()).flatten();
        let records = has_records.then_some(FetchedRecords { records, now });
        let mut effects = Vec::new();
        let (step, to_set_aside, leader_epoch) = {
            let Ok(mut guard) = self.lock() else { return FetcherStep::Ignore };
            let state = &mut *guard;
            let was_empty = state.is_log_empty();
            let is_copy_invalid = state.storage.set_aside.may_invalidate_copy(&state.storage.log);
            let step = state
                .replica
                .on_fetch_response(&mut state.storage, token, result, records, &mut effects);
            if let (FetchResult::Records { high_watermark, .. }, FetcherStep::Continue | FetcherStep::AwaitSync) = (result, step) {
                let lag = high_watermark.0.saturating_sub(state.storage.log.log_end_offset().0);
                self.follower_lag.store(lag, Ordering::Relaxed);
                if let Some(first_batch) = &first_batch {
                    self.on_replicated(first_batch, high_watermark, state.storage.log.log_end_offset());
                }
                let is_lagging = lag > 0;
                state.storage.needs_copy |= is_copy_invalid;
                state.storage.log.inherit_compaction(high_watermark);
                state.storage.set_aside.on_log_confirmed();
                if !is_lagging {
                    self.on_caught_up(state, now);
                } else if was_empty {
                    state.begin_copy(now);
                }
                let kind = if is_lagging { FetcherKind::CatchUp } else { FetcherKind::Tail };
                state.next_fetcher = self.services.followed.slot(&self.topic, self.partition, kind);
                if is_lagging && has_records && step == FetcherStep::Continue {
                    // Sync while catching up, or the kernel would flush the whole backlog at once and stall other syncs. No request waits.
                    effects.push(Effect::Sync);
                }
            }
            if state.storage.needs_copy {
                self.request_copy(state);
            }
            (step, state.storage.set_aside.take_pending(), state.role().leader_epoch())
        };
        self.carry_out(effects);
        match to_set_aside.and_then(|records| self.set_aside(records, leader_epoch)) {
            Some(token) => self.on_fetch_response(token, result, Bytes::new(), now),
            None => step,
        }
    }

    /// Completes a truncation, once the fetcher for `leader` has written the checkpoints after [`FetcherStep::Truncated`].
    pub(crate) fn finish_truncation(self: &Arc<LocalReplica>, leader: BrokerId) -> FetcherStep {
        let mut effects = Vec::new();
        let step = {
            let Ok(mut guard) = self.lock() else { return FetcherStep::Ignore };
            let State { replica, storage, .. } = &mut *guard;
            replica.finish_truncation(storage, leader, &mut effects)
        };
        self.carry_out(effects);
        step
    }
}
