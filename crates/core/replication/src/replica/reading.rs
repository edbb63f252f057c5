//! Serves fetches: those of followers, and those of consumers from the leader or from a follower (KIP-392).

use dohle_protocol::ErrorCode;
use dohle_protocol::id::{BrokerId, LeaderEpoch, Offset};

use super::Replica;
use crate::assignment::EpochEnd;
use crate::divergence::ReaderEnd;
use crate::effect::Effect;
use crate::follower_fetch::{FollowerFetch, FollowerFetchResult};
use crate::mutant::{Mutant, mutant_is};
use crate::partition_view::{Isolation, PartitionOffsets, PartitionView};
use crate::replica_log::ReplicaLog;
use crate::waiters::{ParkedFetch, Reader, WaitKey};

#[derive(Debug, Clone, Copy)]
pub struct ReadRequest<'a> {
    pub reader: ReaderEnd,
    /// The reader's leader epoch, or [`LeaderEpoch::NONE`] if it sends none.
    pub current_leader_epoch: LeaderEpoch,
    /// Whether only the leader may serve the request.
    pub from_leader: bool,
    pub isolation: Isolation,
    /// The brokers in the consumer's rack, if it may be redirected.
    pub near: &'a [BrokerId],
    /// The follower's fetch position. `None` for a consumer, or if the leader has already recorded the position from this request.
    pub follower: Option<&'a FollowerFetch>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadResult {
    /// The reader's log diverges from the local log at this epoch and offset.
    Diverging(EpochEnd),
    /// The consumer should read from this replica in its rack.
    PreferredReplica(BrokerId),
    /// Read the records from the fetch offset up to `upper_bound`.
    Records { upper_bound: Offset },
    /// There are no records. If the fetch was parked, this holds the key with which to cancel it.
    Empty(Option<WaitKey>),
}

impl<P, F: ParkedFetch> Replica<P, F> {
    /// Decides the response to a fetch. If there are no records, parks the fetch under the handle that `ticket` creates.
    /// The caller must carry out `effects` even after an error. `now_ms` is called only for followers.
    pub fn read<L: ReplicaLog>(
        &mut self,
        log: &mut L,
        request: &ReadRequest<'_>,
        ticket: Option<&mut dyn FnMut() -> F>,
        now_ms: impl FnOnce() -> i64,
        effects: &mut Vec<Effect<P, F>>,
    ) -> Result<(PartitionView<L::View>, ReadResult), ErrorCode> {
        let follower = request.follower.map(|fetch| self.on_follower_fetch(log, fetch, now_ms(), effects));
        let follower = follower.transpose()?;
        let current_leader_epoch = if mutant_is(Mutant::NoFetchEpochCheck) {
            LeaderEpoch::NONE
        } else {
            request.current_leader_epoch
        };
        let view = self.view(log, current_leader_epoch, request.from_leader)?;
        let offset = request.reader.offset;
        let isolation = request.isolation;
        if offset > view.log_end_offset && isolation != Isolation::Everything && log.is_mirrored() {
            // The consumer has read further on the source cluster than this mirror has copied, and must not reset its position.
            return Err(ErrorCode::OffsetNotAvailable);
        }
        let divergence = match follower {
            Some(FollowerFetchResult::Diverging(end)) => Some(end),
            None if isolation != Isolation::Everything => self.consumer_divergence(log, request.reader)?,
            Some(FollowerFetchResult::Read) | None => None,
        };
        if let Some(end) = divergence {
            return Ok((view, ReadResult::Diverging(end)));
        }
        if offset < view.log_start_offset || offset > view.log_end_offset {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        if let Some(preferred) = self.preferred_read_replica(request) {
            return Ok((view, ReadResult::PreferredReplica(preferred)));
        }
        let upper_bound = view.upper_bound(isolation);
        if offset < upper_bound {
            return Ok((view, ReadResult::Records { upper_bound }));
        }
        let (reader, seen) = match isolation {
            Isolation::Everything => (Reader::Follower, offset),
            Isolation::ReadUncommitted | Isolation::ReadCommitted => (Reader::Consumer, view.high_watermark),
        };
        let parked = ticket.and_then(|ticket| self.role.park_fetch(reader, seen, ticket()));
        Ok((view, ReadResult::Empty(parked)))
    }

    /// The offsets for a consumer at the high watermark, if [`Replica::read`] would return [`ReadResult::Empty`]. This is much cheaper.
    pub fn offsets_if_idle(&self, log: &mut impl ReplicaLog, request: &ReadRequest<'_>) -> Option<PartitionOffsets> {
        let high_watermark = self.role.readable_end(request.current_leader_epoch).ok()?;
        let is_idle = request.reader.offset == high_watermark
            && (log.log_start()..=log.log_end().written).contains(&high_watermark)
            && (!request.from_leader || self.role.leader(LeaderEpoch::NONE).is_ok())
            && self.consumer_divergence(log, request.reader) == Ok(None)
            && self.preferred_read_replica(request).is_none();
        is_idle.then(|| PartitionOffsets {
            log_start_offset: log.log_start(),
            last_stable_offset: log.last_stable_offset(high_watermark),
            high_watermark,
        })
    }

    fn preferred_read_replica(&self, request: &ReadRequest<'_>) -> Option<BrokerId> {
        if request.near.is_empty() {
            return None;
        }
        let leader = self.role.leader(LeaderEpoch::NONE).ok()?;
        leader.preferred_read_replica(request.reader.offset, |id| request.near.contains(&id))
    }

    /// Records a follower's position, which may raise the high watermark or expand the ISR. Call it once for each request, and not again when a
    /// parked one wakes.
    pub fn on_follower_fetch(
        &mut self,
        log: &impl ReplicaLog,
        fetch: &FollowerFetch,
        now_ms: i64,
        effects: &mut Vec<Effect<P, F>>,
    ) -> Result<FollowerFetchResult, ErrorCode> {
        let leader_epoch = self.role.leader_epoch();
        let epoch_end = |epoch| {
            let mut end = log.epoch_end_as_leader(leader_epoch, epoch)?;
            // A copy of a compacted log may have no batch at its start. It cannot confirm what a follower has there.
            if let Some(start) = log.leading_gap_after(epoch) {
                end.end_offset = end.end_offset.min(start);
            }
            Some(end)
        };
        let (result, more) = self.transition(log, |role| role.on_follower_fetch(fetch, log.log_start(), epoch_end, now_ms))?;
        if effects.is_empty() {
            *effects = more;
        } else {
            effects.extend(more);
        }
        // Only a log that is as recovery has left it may have lost records unnoticed. A mirror truncates on purpose.
        if let FollowerFetchResult::Diverging(end) = result
            && self.end_at_start == (log.last_record_epoch(), log.log_end().written)
            && !log.is_mirrored()
            && let Some(resignation) = self.role.resign_if_outranked(fetch, end)
        {
            effects.extend(resignation);
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        Ok(result)
    }

    /// The partition's offsets for a client in `current_leader_epoch`.
    pub fn view<L: ReplicaLog>(
        &self,
        log: &mut L,
        current_leader_epoch: LeaderEpoch,
        from_leader: bool,
    ) -> Result<PartitionView<L::View>, ErrorCode> {
        let (high_watermark, is_settled) = match self.role.leader(current_leader_epoch) {
            Ok(leader) => (leader.high_watermark(), leader.is_settled()),
            Err(ErrorCode::NotLeaderOrFollower) if !from_leader => (self.role.readable_end(current_leader_epoch)?, true),
            Err(error) => return Err(error),
        };
        let last_stable_offset = log.last_stable_offset(high_watermark);
        assert!(
            last_stable_offset <= high_watermark,
            "the last stable offset {last_stable_offset} is beyond the high watermark {high_watermark}"
        );
        Ok(PartitionView {
            log: log.read_view(),
            leader_epoch: self.role.leader_epoch(),
            log_start_offset: log.log_start(),
            last_stable_offset,
            high_watermark,
            log_end_offset: log.log_end().written,
            is_settled,
        })
    }

    /// The largest epoch that is not above `epoch`, and its end offset (OffsetForLeaderEpoch).
    pub fn end_offset_for_epoch(
        &self,
        log: &impl ReplicaLog,
        current_leader_epoch: LeaderEpoch,
        epoch: LeaderEpoch,
    ) -> Result<Option<EpochEnd>, ErrorCode> {
        self.role.leader(current_leader_epoch)?;
        Ok(log.epoch_end_as_leader(self.role.leader_epoch(), epoch))
    }

    /// Parks a fetch that has read everything below `seen`: the high watermark, or for a follower the log end offset.
    /// Returns `None` if that offset has moved since, in which case the fetch must read again.
    pub fn park_fetch(&mut self, reader: Reader, seen: Offset, ticket: F) -> Option<WaitKey> {
        self.role.park_fetch(reader, seen, ticket)
    }

    /// Removes a parked fetch that has timed out, or that another partition has woken.
    pub fn cancel_fetch(&mut self, key: WaitKey) {
        self.role.cancel_fetch(key);
    }

    /// Where a consumer's position diverges from the log, if it sends the epoch of its last record.
    fn consumer_divergence(&self, log: &impl ReplicaLog, reader: ReaderEnd) -> Result<Option<EpochEnd>, ErrorCode> {
        if reader.last_epoch >= LeaderEpoch(0) {
            // Only the leader can check for divergence.
            self.role.leader(LeaderEpoch::NONE)?;
        }
        reader.divergence(|epoch| log.epoch_end_as_leader(self.role.leader_epoch(), epoch))
    }
}
