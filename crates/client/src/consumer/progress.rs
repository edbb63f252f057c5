//! The consumed, fetched and committed offsets of one partition.

use std::collections::BTreeMap;
use std::time::Duration;

use dohle_protocol::messages::fetch::PartitionData;
use tokio::time::Instant;
use uuid::Uuid;

use super::truncation::FetchEpochs;
use super::{PartitionEnds, StartAt};
use crate::cluster_metadata::{Broker, ClusterMetadata, Leader, TopicPartition};
use crate::retry::Backoff;

/// A follower nearby, to which the leader sends this consumer (KIP-392).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Follower {
    node: i32,
    /// Then the leader is asked again.
    until: Instant,
}

pub(super) struct Progress {
    pub(super) start: StartAt,
    /// The position before a restart at [`StartAt::Committed`]. Without a committed offset, a reset to the end would skip what follows it.
    pub(super) instead_of_latest: Option<i64>,
    /// With the consumer protocol, the topic in which the partition is assigned. A later topic of the same name may have another owner.
    pub(super) assigned_id: Option<Uuid>,
    /// Next offset to hand to the application; `None` until the start is looked up.
    pub(super) position: Option<i64>,
    /// Leader epoch of the record before the position; -1: not known.
    pub(super) position_epoch: i32,
    /// Next offset to ask for.
    pub(super) next_fetch: Option<i64>,
    pub(super) epochs: FetchEpochs,
    /// The offset that was out of range, until the next one is looked up.
    pub(super) out_of_range: Option<i64>,
    /// Answers not yet consumed.
    pub(super) fetched: usize,
    /// The number of the lookup that was started last.
    pub(super) lookup: Option<u64>,
    pub(super) paused: bool,
    /// What the group has committed, as far as this consumer knows.
    pub(super) committed: Option<i64>,
    pub(super) not_before: Option<Instant>,
    pub(super) failures: u32,
    pub(super) ends: Option<PartitionEnds>,
    follower: Option<Follower>,
}

impl Progress {
    pub(super) fn new(start: StartAt) -> Progress {
        Progress {
            start,
            instead_of_latest: None,
            assigned_id: None,
            position: None,
            position_epoch: -1,
            next_fetch: None,
            epochs: FetchEpochs::new(-1, -1),
            out_of_range: None,
            fetched: 0,
            lookup: None,
            paused: false,
            committed: None,
            not_before: None,
            failures: 0,
            ends: None,
            follower: None,
        }
    }

    /// Begins anew, elsewhere. What was fetched must be dropped by the caller.
    pub(super) fn restart(&mut self, start: StartAt) {
        *self = Progress {
            assigned_id: self.assigned_id,
            paused: self.paused,
            committed: self.committed,
            ends: self.ends,
            ..Progress::new(start)
        };
        if let StartAt::Offset(offset) = start {
            self.begin(offset, -1);
        }
    }

    /// The start is found. `epoch` is that of the record before it, or -1.
    pub(super) fn begin(&mut self, offset: i64, epoch: i32) {
        self.lookup = None;
        self.instead_of_latest = None;
        self.next_fetch = Some(offset);
        self.epochs = FetchEpochs::new(epoch, -1);
        self.follow_next_fetch();
    }

    /// Moves the position to the next fetch, unless records that were fetched before a reset are still to be handed out.
    pub(super) fn follow_next_fetch(&mut self) {
        if self.fetched == 0 && self.next_fetch.is_some() {
            (self.position, self.position_epoch) = (self.next_fetch, self.epochs.last_batch);
        }
    }

    /// The offset to ask for, if anything is to be asked now.
    pub(super) fn to_fetch(&self) -> Option<i64> {
        self.next_fetch.filter(|_| self.not_before.is_none() && !self.paused)
    }

    /// The partition's leader, unless it is one in another topic than the assigned one.
    pub(super) fn leader(&self, partition: &TopicPartition, metadata: &ClusterMetadata) -> Option<Leader> {
        metadata
            .leader(partition)
            .filter(|leader| self.assigned_id.is_none_or(|id| id == leader.topic_id))
    }

    pub(super) fn back_off(&mut self, backoff: &Backoff) {
        self.failures += 1;
        self.not_before = Some(Instant::now() + backoff.after(self.failures));
    }

    pub(super) fn note_ends(&mut self, data: &PartitionData) {
        self.failures = 0;
        self.ends = Some(PartitionEnds {
            log_start: data.log_start_offset,
            high_watermark: data.high_watermark,
            last_stable: data.last_stable_offset,
        });
    }

    pub(super) fn read_from_follower(&mut self, node: i32, max_age: Duration) {
        let until = Instant::now() + max_age;
        self.follower = Some(Follower { node, until });
    }

    /// The node to fetch from: the follower, as long as it is there and the time has not come to ask the leader again.
    pub(super) fn source(&self, leader: i32, brokers: &BTreeMap<i32, Broker>) -> i32 {
        let usable = |follower: &Follower| follower.until > Instant::now() && brokers.contains_key(&follower.node);
        self.follower.filter(usable).map_or(leader, |follower| follower.node)
    }

    /// The follower has failed; `false` if this node is none.
    pub(super) fn leave_follower(&mut self, node: i32) -> bool {
        self.follower.take_if(|follower| follower.node == node).is_some()
    }

    /// The position, or the previous one while the start is being looked up.
    pub(super) fn last_position(&self) -> Option<i64> {
        self.position.or(self.instead_of_latest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_is_read_from_until_it_fails_or_its_time_is_over() {
        let broker = |id| Broker {
            id,
            host: "h".into(),
            port: 1,
            rack: None,
        };
        let brokers = BTreeMap::from([(1, broker(1)), (2, broker(2))]);
        let mut progress = Progress::new(StartAt::Earliest);
        assert_eq!(progress.source(1, &brokers), 1);
        progress.read_from_follower(2, Duration::from_secs(10));
        assert_eq!(progress.source(1, &brokers), 2);
        assert!(!progress.leave_follower(1), "the leader failed, not the follower");
        assert!(progress.leave_follower(2));
        assert_eq!(progress.source(1, &brokers), 1);
        progress.read_from_follower(3, Duration::from_secs(10));
        assert_eq!(progress.source(1, &brokers), 1, "it is not there");
        progress.read_from_follower(2, Duration::ZERO);
        assert_eq!(progress.source(1, &brokers), 1, "its time is over");
    }
}
