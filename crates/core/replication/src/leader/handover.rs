//! The leader's side of a planned leader change: lets the successor catch up, and then resigns.
//!
//! The controller names the successor in the metadata. The leader then goes through the [`Stage`]s, and resigns with an AlterPartition
//! request, which is valid for one partition epoch.
//!
//! Invariant: once the leader may have sent its resignation, it has acknowledged no record that the successor lacks. So it is safe to take
//! appends again while the outcome is unknown, and a lost request or a controller failover does not prolong the pause.

use dohle_protocol::id::{BrokerId, Offset};

use super::Leader;
use crate::assignment::Assignment;
use crate::follower_state::FollowerState;
use crate::isr::{IsrProposal, Purpose};
use crate::limits::{HANDOVER_DRAIN_MS_MAX, HANDOVER_MS_MAX, HANDOVER_PAUSE_MS_MAX, HANDOVER_REDIRECT_MS, HANDOVER_STALL_MS};

#[derive(Debug, Clone, Copy)]
pub(super) struct Handover {
    /// The successor in the metadata, and the partition epoch of that metadata.
    named: BrokerId,
    partition_epoch: i32,
    /// The follower that is to lead. A stopping leader replaces a named one that is slow.
    successor: BrokerId,
    began_ms: i64,
    stage: Stage,
}

#[derive(Debug, Clone, Copy)]
enum Stage {
    /// The successor lacks acknowledged records. Producers are slowed: `limit`, the end of the records that may be acknowledged, advances
    /// half as fast as the successor. `position` is the successor's offset when `limit` last advanced, at `since_ms`.
    CatchingUp {
        limit: Offset,
        position: Option<Offset>,
        since_ms: i64,
    },
    /// The successor makes no progress, so producers are not held back until it has passed `position`.
    Stalled { position: Option<Offset> },
    /// The successor has all acknowledged records. Appends are paused while it fetches the others, which would have to be sent again.
    Draining { end: Offset, paused_ms: i64 },
    /// The leader asks the controller to elect the successor.
    Resigning { paused_ms: i64 },
}

/// How far the followers that may succeed a leader have got.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicationProgress {
    pub log_end: Offset,
    /// The end of the records that have been acknowledged with `acks=1`.
    pub acks_one_end: Offset,
    /// During a hand-over, the offset that the successor has to reach.
    pub handover_end: Option<Offset>,
    /// The offsets that the in-sync followers and the successor have confirmed.
    pub confirmed: Vec<Offset>,
}

impl ReplicationProgress {
    /// For each follower, how many records below `end` it has not confirmed.
    pub fn missing_below(&self, end: Offset) -> impl Iterator<Item = i64> {
        self.confirmed.iter().map(move |confirmed| (end - *confirmed).max(0))
    }
}

impl Leader {
    pub fn is_handing_over(&self) -> bool {
        self.handover.is_some()
    }

    /// Whether producers' appends are paused, because the leadership is about to move.
    #[inline]
    pub fn is_paused(&self) -> bool {
        self.handover.as_ref().is_some_and(|handover| match handover.stage {
            Stage::Draining { paused_ms, .. } | Stage::Resigning { paused_ms } => self.now_ms - paused_ms < HANDOVER_PAUSE_MS_MAX,
            Stage::CatchingUp { .. } | Stage::Stalled { .. } => false,
        })
    }

    /// How many records the follower `id` has not confirmed, up to the last one that was acknowledged with `acks=1`.
    pub fn records_missing_on(&self, id: BrokerId) -> i64 {
        (self.acknowledged_end().min(self.acks_one_end) - self.confirmed_by(id)).max(0)
    }

    pub fn progress(&self) -> ReplicationProgress {
        let may_succeed = |id: &BrokerId| self.isr.committed().contains(id) || self.handover.is_some_and(|it| it.successor == *id);
        let followers = self.followers.iter().map(|follower| follower.id).filter(may_succeed);
        ReplicationProgress {
            log_end: self.log.written,
            acks_one_end: self.acknowledged_end().min(self.acks_one_end),
            handover_end: self.handover.map(|_| self.acknowledged_end()),
            confirmed: followers.map(|id| self.confirmed_by(id)).collect(),
        }
    }

    /// The offset up to which the in-sync follower `id` is known to have the log.
    pub fn confirmed_by(&self, id: BrokerId) -> Offset {
        self.end_of(id).unwrap_or(self.high_watermark)
    }

    /// The end of the records that satisfy `acks=1`. The high watermark does not pass it either.
    #[inline]
    pub(crate) fn acknowledged_end(&self) -> Offset {
        let own = self.acks_one_ackable_end();
        let Some(handover) = &self.handover else { return own };
        match handover.stage {
            Stage::CatchingUp { limit, .. } => own.min(limit),
            Stage::Stalled { .. } => own,
            Stage::Draining { .. } | Stage::Resigning { .. } => own.min(self.end_of(handover.successor).unwrap_or(Offset::ZERO)),
        }
    }

    /// Begins, continues or ends a hand-over as the metadata say. Their partition epoch must be the current one, which voids any
    /// resignation of an earlier one.
    pub(crate) fn set_successor(&mut self, assignment: &Assignment, now_ms: i64) {
        self.now_ms = self.now_ms.max(now_ms);
        self.handover = assignment.successor.map(|named| {
            let continues = |it: &Handover| it.named == named && (it.successor == named || assignment.isr.contains(&it.successor));
            let begun = Handover {
                named,
                partition_epoch: assignment.partition_epoch,
                successor: named,
                began_ms: self.now_ms,
                stage: self.catching_up(named),
            };
            Handover {
                partition_epoch: assignment.partition_epoch,
                ..self.handover.filter(continues).unwrap_or(begun)
            }
        });
    }

    /// Advances the hand-over. Returns the request that ends it, when that is due: the resignation, or the request to call it off.
    pub(crate) fn continue_handover(&mut self) -> Option<IsrProposal> {
        let mut handover = self.handover?;
        handover.successor = self.faster_successor(&handover).unwrap_or(handover.successor);
        handover.stage = self.next_stage(handover.stage, handover.successor);
        let acknowledged = self.acknowledged_end();
        let next_leader = match handover.stage {
            // The response to an ISR change may have come before the metadata, which may name another successor.
            _ if self.isr.has_pending() || handover.partition_epoch != self.isr.partition_epoch() => None,
            Stage::Resigning { .. } => Some(handover.successor),
            Stage::CatchingUp { .. } | Stage::Stalled { .. } if self.now_ms - handover.began_ms >= HANDOVER_MS_MAX => {
                // The controller may insist, as for a broker in maintenance.
                handover.began_ms = self.now_ms;
                Some(self.me)
            }
            Stage::CatchingUp { .. } | Stage::Stalled { .. } | Stage::Draining { .. } => None,
        };
        self.handover = Some(handover);
        assert!(
            self.acknowledged_end() >= acknowledged,
            "a hand-over takes back acknowledgements: {self:?}"
        );
        let next_leader = next_leader?;
        let needed = self.acknowledged_end().max(self.high_watermark);
        assert!(
            next_leader == self.me || self.end_of(next_leader) >= Some(needed),
            "the successor lacks acknowledged records: {self:?}"
        );
        let members = self.isr.committed().to_vec();
        Some(self.propose_with(&members, Purpose::NextLeader(next_leader)))
    }

    fn next_stage(&self, stage: Stage, successor: BrokerId) -> Stage {
        let end = self.end_of(successor);
        match stage {
            Stage::CatchingUp { limit, .. } if end >= Some(limit) => {
                let draining = Stage::Draining {
                    end: self.log.written,
                    paused_ms: self.now_ms,
                };
                self.next_stage(draining, successor)
            }
            // A stop cannot be called off, so each further acknowledgement would only add to what it may have to give up.
            Stage::CatchingUp { .. } if self.is_stopping => stage,
            Stage::CatchingUp { limit, position, since_ms } => {
                let step = end.zip(position).map_or(0, |(end, position)| (end - position) / 2);
                if step > 0 {
                    Stage::CatchingUp {
                        limit: self.log.written.min(limit + step),
                        position: end,
                        since_ms: self.now_ms,
                    }
                } else if self.now_ms - since_ms >= HANDOVER_STALL_MS {
                    Stage::Stalled { position: end }
                } else {
                    let position = position.or(end);
                    Stage::CatchingUp { limit, position, since_ms }
                }
            }
            Stage::Stalled { position } if end > position || self.is_stopping => self.next_stage(self.catching_up(successor), successor),
            Stage::Draining { end: drained, paused_ms } if end >= Some(drained) || self.now_ms - paused_ms >= HANDOVER_DRAIN_MS_MAX => {
                Stage::Resigning { paused_ms }
            }
            Stage::Stalled { .. } | Stage::Draining { .. } | Stage::Resigning { .. } => stage,
        }
    }

    fn catching_up(&self, successor: BrokerId) -> Stage {
        Stage::CatchingUp {
            limit: self.log.written,
            position: self.end_of(successor),
            since_ms: self.now_ms,
        }
    }

    /// For a stopping leader whose successor is slow: another in-sync follower that has all acknowledged records.
    fn faster_successor(&self, handover: &Handover) -> Option<BrokerId> {
        let Stage::CatchingUp { limit, .. } = handover.stage else {
            return None;
        };
        let is_late = self.now_ms - handover.began_ms >= HANDOVER_REDIRECT_MS && self.end_of(handover.successor) < Some(limit);
        let is_ready = |it: &&FollowerState| it.is_eligible && it.end >= Some(limit) && self.isr.committed().contains(&it.id);
        let ready = self.followers.iter().find(is_ready);
        ready.filter(|_| self.is_stopping && is_late).map(|follower| follower.id)
    }

    fn end_of(&self, id: BrokerId) -> Option<Offset> {
        self.followers.iter().find(|follower| follower.id == id)?.end
    }
}
