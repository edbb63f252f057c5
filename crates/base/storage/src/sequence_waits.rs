//! Makes an unknown producer retry a batch whose predecessors may still be in flight to the previous leader.
//!
//! The first batch of an unknown producer may have any sequence number, because its state may have expired (KIP-360). But right after a
//! leader change, its earlier batches may be stuck at a frozen or partitioned leader, while a Java client already sends the next ones here.
//! If those were appended, the retries of the earlier batches would be out of order forever, and their records lost.
//!
//! So a first batch with a sequence above 0 gets a retriable error, until its predecessors arrive or the client's request to the old leader
//! must have timed out. Then the lowest rejected sequence is accepted first. The others are rejected for as long again, so that none of
//! them overtakes it. After a planned change the old leader responds, so the caller passes a short wait.

use std::collections::BTreeMap;

use dohle_protocol::batch::{BatchHeader, sequence_is_before};
use dohle_protocol::id::{LeaderEpoch, ProducerEpoch, ProducerId};

use crate::limits;

#[derive(Debug, Clone, Default)]
pub(crate) struct SequenceWaits {
    awaited: BTreeMap<ProducerId, Wait>,
}

#[derive(Debug, Clone, Copy)]
struct Wait {
    producer_epoch: ProducerEpoch,
    leader_epoch: LeaderEpoch,
    since_ms: i64,
    sequence_wait_ms: i64,
    /// The lowest base sequence received during this wait.
    first_sequence: i32,
}

impl Wait {
    fn begin(batch: &BatchHeader, leader_epoch: LeaderEpoch, now_ms: i64, sequence_wait_ms: i64) -> Wait {
        Wait {
            producer_epoch: batch.producer_epoch,
            leader_epoch,
            since_ms: now_ms,
            sequence_wait_ms,
            first_sequence: batch.base_sequence,
        }
    }

    fn is_about(&self, batch: &BatchHeader, leader_epoch: LeaderEpoch) -> bool {
        (self.producer_epoch, self.leader_epoch) == (batch.producer_epoch, leader_epoch)
    }

    /// Whether a batch with `base_sequence` must still be retried. Setting the clock back ends the wait.
    fn lasts(&self, base_sequence: i32, now_ms: i64) -> bool {
        let sequence_wait_ms = if base_sequence == self.first_sequence {
            self.sequence_wait_ms
        } else {
            self.sequence_wait_ms.saturating_mul(2)
        };
        (0..sequence_wait_ms).contains(&now_ms.saturating_sub(self.since_ms))
    }

    fn is_over(&self, leader_epoch: LeaderEpoch, now_ms: i64) -> bool {
        self.leader_epoch != leader_epoch || !self.lasts(self.first_sequence, now_ms)
    }
}

impl SequenceWaits {
    pub(crate) fn is_empty(&self) -> bool {
        self.awaited.is_empty()
    }

    /// Whether `batch`, from an unknown producer, must wait for its predecessors.
    /// With a `sequence_wait_ms` of 0 no wait begins, but a running one continues.
    #[cold]
    pub(crate) fn are_awaited(&mut self, batch: &BatchHeader, leader_epoch: LeaderEpoch, now_ms: i64, sequence_wait_ms: i64) -> bool {
        let known = self.awaited.get_mut(&batch.producer_id);
        if let Some(wait) = known.filter(|wait| wait.is_about(batch, leader_epoch)) {
            if sequence_is_before(batch.base_sequence, wait.first_sequence) {
                wait.first_sequence = batch.base_sequence;
            }
            return wait.lasts(batch.base_sequence, now_ms);
        }
        self.awaited.remove(&batch.producer_id);
        if self.awaited.len() >= limits::SEQUENCE_WAITS_MAX {
            self.awaited.retain(|_, wait| !wait.is_over(leader_epoch, now_ms));
        }
        let begins = sequence_wait_ms > 0 && self.awaited.len() < limits::SEQUENCE_WAITS_MAX;
        if begins {
            let wait = Wait::begin(batch, leader_epoch, now_ms, sequence_wait_ms);
            self.awaited.insert(batch.producer_id, wait);
        }
        begins
    }

    pub(crate) fn forget(&mut self, producer_id: ProducerId) {
        self.awaited.remove(&producer_id);
    }
}
