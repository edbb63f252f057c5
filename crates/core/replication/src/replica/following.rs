//! A replica as follower: chooses the next fetch offset, and applies the leader's response by appending or truncating.

use dohle_protocol::ErrorCode;
use dohle_protocol::id::{BrokerId, LeaderEpoch, Offset};

use super::Replica;
use crate::effect::Effect;
use crate::follower_fetch::{FetchMode, FetchPosition, FetchResult, FetchToken, FollowerStep};
use crate::replica_log::{CheckpointReason, ReplicaLog, Truncation, WriteError};
use crate::waiters::ParkedFetch;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FetcherStep {
    /// Fetch again at once.
    Continue,
    /// Wait for [`Effect::Fetch`], because the log must be synced first. A pipelined fetcher need not wait.
    AwaitSync,
    /// Fetch again after a short back-off.
    BackOff,
    /// Fetch again after a long back-off, because the log could not be written.
    WriteFailed,
    /// Write the checkpoints and call [`Replica::finish_truncation`] before fetching again, or the old checkpoints would describe new
    /// records.
    Truncated,
    /// Do nothing: the response is stale, or the partition has moved to another fetcher.
    Ignore,
}

impl<P, F: ParkedFetch> Replica<P, F> {
    /// Whether the fetcher for `leader` is responsible for this replica, and the log can be written.
    pub fn can_fetch_from(&self, log: &impl ReplicaLog, leader: BrokerId) -> bool {
        self.role.leader_id() == leader && !leader.is_none() && leader != self.me && self.check_writable(log).is_ok()
    }

    /// Returns the next fetch position, and the log start offset to report to the leader. Responses to earlier fetches are then ignored.
    /// If this returns `None`, wait for [`Effect::Fetch`].
    pub fn next_fetch(&mut self, log: &impl ReplicaLog, mode: FetchMode) -> Option<(FetchPosition, Offset)> {
        let last_epoch = log.last_record_epoch();
        // Report only a durable log start offset, because the leader may confirm a deletion to a client based on it.
        let log_start = self.durable_log_start(log);
        self.role.next_fetch(last_epoch, mode).map(|position| (position, log_start))
    }

    /// Abandons the fetch in flight, so that its response is ignored. Does not start another fetch.
    pub fn forget_fetch(&mut self) {
        self.role.forget_fetch();
    }

    /// Applies the leader's response. `records` is `None` if it has none.
    pub fn on_fetch_response<L: ReplicaLog>(
        &mut self,
        log: &mut L,
        token: FetchToken,
        result: FetchResult,
        records: Option<L::Records>,
        effects: &mut Vec<Effect<P, F>>,
    ) -> FetcherStep {
        let step = self.role.on_fetch_response(token, result, |epoch| log.epoch_end(epoch));
        if !matches!(step, FollowerStep::Ignore) && self.check_writable(log).is_err() {
            return FetcherStep::Ignore;
        }
        let before = self.checkpointed_offsets(log);
        let appended = match step {
            FollowerStep::Ignore => return FetcherStep::Ignore,
            FollowerStep::BackOff => return FetcherStep::BackOff,
            FollowerStep::TruncateTo(offset) => {
                let high_watermark = self.role.high_watermark();
                return self.truncate(log, Truncation::Diverged { offset, high_watermark });
            }
            FollowerStep::ResetTo(offset) => return self.truncate(log, Truncation::BelowLogStart(offset)),
            FollowerStep::Append { log_start } => self.append_as_follower(log, records, log_start, effects),
        };
        let next = self.on_log_changed(log, effects);
        if self.checkpointed_offsets(log) != before {
            log.schedule_checkpoint(CheckpointReason::Progress);
        }
        if appended.is_ok() { next } else { FetcherStep::WriteFailed }
    }

    /// Resumes fetching after a truncation, once the fetcher for `leader` has written the checkpoints.
    pub fn finish_truncation(&mut self, log: &impl ReplicaLog, leader: BrokerId, effects: &mut Vec<Effect<P, F>>) -> FetcherStep {
        self.has_stale_checkpoints = false;
        log.schedule_checkpoint(CheckpointReason::Progress);
        if self.role.leader_id() != leader {
            // The fetcher for the new leader has taken over.
            return FetcherStep::Ignore;
        }
        self.on_log_changed(log, effects)
    }

    /// Empties a corrupt log, so that it is fetched again from the start. A leader keeps its log.
    pub fn discard_log(&mut self, log: &mut impl ReplicaLog) -> FetcherStep {
        if self.is_leader() {
            return FetcherStep::Ignore;
        }
        self.truncate(log, Truncation::Corrupt)
    }

    /// Removes the records from `offset` on, so that they are fetched again. The leader must have them. A leader keeps its log.
    pub fn discard_from(&mut self, log: &mut impl ReplicaLog, offset: Offset) -> FetcherStep {
        if self.is_leader() {
            return FetcherStep::Ignore;
        }
        let high_watermark = offset;
        self.truncate(log, Truncation::Diverged { offset, high_watermark })
    }

    fn append_as_follower<L: ReplicaLog>(
        &mut self,
        log: &mut L,
        records: Option<L::Records>,
        leader_log_start: Offset,
        effects: &mut Vec<Effect<P, F>>,
    ) -> Result<(), WriteError> {
        if let Some(records) = records {
            let appended = log.append_as_follower(records, self.role.leader_epoch());
            if appended.inspect_err(|error| self.on_write_error(*error))? {
                effects.push(Effect::Sync);
            }
        }
        let log_start = leader_log_start.min(log.log_end().written);
        if log_start > log.log_start() {
            log.delete_records_before(log_start);
        }
        // Checkpoint even if retention has already deleted the records, because the leader waits for a durable log start offset.
        if log_start > self.durable_log_start(log) {
            log.schedule_checkpoint(CheckpointReason::Deletion);
        }
        Ok(())
    }

    fn truncate(&mut self, log: &mut impl ReplicaLog, truncation: Truncation) -> FetcherStep {
        assert!(!self.is_leader(), "a leader never truncates its log: {truncation:?}");
        let is_diverged = matches!(truncation, Truncation::Diverged { .. });
        let end_before = log.log_end().written;
        if !is_diverged {
            self.checkpointed_log_start = Offset::ZERO;
        }
        match log.truncate(truncation) {
            Ok(()) => {
                self.has_stale_checkpoints = true;
                FetcherStep::Truncated
            }
            Err(error) => {
                // A partial truncation removes records without rebuilding the producer state, and the next fetch would leave a gap.
                // Only log recovery repairs that.
                let is_half_done = is_diverged && log.log_end().written != end_before;
                self.on_write_error(if is_half_done { WriteError::DiskFailure } else { error });
                FetcherStep::WriteFailed
            }
        }
    }

    pub(super) fn on_write_error(&mut self, error: WriteError) {
        if error == WriteError::DiskFailure {
            self.write_error = Some(ErrorCode::KafkaStorageError);
        }
    }

    /// Passes the new log end to the follower state. Returns the fetcher's next step, instead of an [`Effect::Fetch`] to wake it.
    fn on_log_changed(&mut self, log: &impl ReplicaLog, effects: &mut Vec<Effect<P, F>>) -> FetcherStep {
        let log_end = log.log_end();
        effects.extend(self.transition(log, |role| role.on_followed(log_end)));
        if let Ok(high_watermark) = self.role.readable_end(LeaderEpoch::NONE) {
            let log_end = log_end.written;
            assert!(
                high_watermark <= log_end,
                "the follower's high watermark {high_watermark} is beyond its log end offset {log_end}"
            );
        }
        let before = effects.len();
        effects.retain(|effect| !matches!(effect, Effect::Fetch));
        if effects.len() < before {
            FetcherStep::Continue
        } else {
            FetcherStep::AwaitSync
        }
    }

    /// The checkpointed offsets that applying a fetch response can change.
    fn checkpointed_offsets(&self, log: &impl ReplicaLog) -> [Offset; 3] {
        [self.role.high_watermark(), log.log_end().written, log.log_start()]
    }
}
