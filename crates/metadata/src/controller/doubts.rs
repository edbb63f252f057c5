//! Unclean recovery: tracks partitions where no replica is known to have all committed records, and their replicas' log end offsets.
//!
//! After a crash of all, or when the last replica in sync has lost its log, the longest log leads: the one whose last record is of the latest
//! epoch, and of those the one that ends last. Whatever was committed in an epoch is in the logs that went further in it, so if anybody has all,
//! the longest log has (as in an election of Raft). A leader that has committed older records, and has none of its own epoch yet, shows that epoch
//! all the same, as a leader of Raft begins with an entry of its own.

use std::collections::BTreeMap;

use dohle_protocol::id::{BrokerId, PartitionIndex, TopicId};
use dohle_protocol::messages::broker_heartbeat::ReplicaReport;

use super::Controller;
use super::draft::Draft;
use super::partition_change::PartitionChange;
use super::replica_reports::{CUT_SHORT, INTACT, NOT_OPEN_YET};
use super::soft::Soft;
use crate::image::ClusterImage;
use crate::image::topics::PartitionImage;
use crate::limits::SESSIONS_TO_COME_BACK;
use crate::record::MetadataRecord;

type Key = (TopicId, PartitionIndex);

/// What a controller has heard of partitions in doubt. The next one is told again.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Doubts {
    /// `None`: nobody has looked yet which partitions are.
    partitions: Option<BTreeMap<Key, Doubt>>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Doubt {
    logs: BTreeMap<BrokerId, Log>,
    /// Since when the last replica in sync is there.
    since_ms: Option<i64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Log {
    broker_epoch: i64,
    leader_epoch: i32,
    condition: i8,
    last_epoch: i32,
    end: i64,
}

impl Doubts {
    /// Takes note of what was decided.
    pub(super) fn note(&mut self, image: &ClusterImage, records: &[MetadataRecord]) {
        let in_doubt = |(id, index): &Key| {
            let partition = image.topic_by_id(*id).and_then(|topic| topic.partitions.get(index));
            partition.is_some_and(PartitionImage::is_in_doubt)
        };
        let Some(partitions) = &mut self.partitions else {
            let all = image.topics().iter().flat_map(|topic| {
                let partitions = topic.partitions.iter().filter(|(_, partition)| partition.is_in_doubt());
                partitions.map(|(index, _)| ((topic.id, *index), Doubt::default()))
            });
            self.partitions = Some(all.collect());
            return;
        };
        for record in records {
            if let MetadataRecord::PartitionChange(change) = record {
                let key = (TopicId(change.topic_id), PartitionIndex(change.partition_index));
                if in_doubt(&key) {
                    partitions.entry(key).or_default();
                }
            }
        }
    }

    pub(super) fn hear(&mut self, broker: BrokerId, broker_epoch: i64, report: &ReplicaReport) {
        let key = (TopicId(report.topic_id), PartitionIndex(report.partition_index));
        if let Some(doubt) = self.partitions.as_mut().and_then(|partitions| partitions.get_mut(&key)) {
            let log = Log {
                broker_epoch,
                leader_epoch: report.leader_epoch,
                condition: report.condition,
                last_epoch: report.last_epoch,
                end: report.log_end,
            };
            doubt.logs.insert(broker, log);
        }
    }
}

impl Controller {
    /// Lets the longest log lead where all replicas have shown theirs; or, where only a crash is the reason for the doubt, where the others had
    /// time to come back.
    pub(super) fn settle_doubts(&self, draft: &mut Draft, soft: &mut Soft) {
        let (now_ms, patience_ms) = (soft.now_ms(), SESSIONS_TO_COME_BACK * self.session_timeout_ms);
        let Some(partitions) = &mut soft.doubts.partitions else { return };
        partitions.retain(|(id, index), doubt| {
            let image = draft.image();
            let Some(topic) = image.topic_by_id(*id) else { return false };
            let Some(partition) = topic.partitions.get(index).filter(|partition| partition.is_in_doubt()) else {
                return false;
            };
            let Some(leader) = doubt.longest(image, partition, now_ms, patience_ms) else {
                return true;
            };
            let mut change = PartitionChange::new(partition, self.rules(image, &topic.name));
            change.settle(leader);
            let record = change.record(*id, *index, &|id| id == leader);
            draft.extend(record.map(Into::into));
            false
        });
    }
}

impl Doubt {
    fn longest(&mut self, image: &ClusterImage, partition: &PartitionImage, now_ms: i64, patience_ms: i64) -> Option<BrokerId> {
        let brokers = image.brokers();
        let shown = |id: BrokerId| {
            let log = self.logs.get(&id).filter(|_| brokers.is_active(id))?;
            let is_of_now = brokers.last_epoch(id) == Some(log.broker_epoch) && log.leader_epoch == partition.leader_epoch.0;
            is_of_now.then_some(*log)
        };
        // Whoever was unregistered does not come back.
        let replicas = partition.replicas.iter().copied().filter(|id| brokers.get(*id).is_some());
        let missing = replicas.clone().any(|id| shown(id).is_none_or(|log| log.end == NOT_OPEN_YET));
        let last = partition.isr[0];
        self.since_ms = if brokers.is_active(last) {
            self.since_ms.or(Some(now_ms))
        } else {
            None
        };
        if partition.replicas.iter().all(|id| *id == last || brokers.get(*id).is_none()) {
            return Some(last).filter(|_| self.since_ms.is_some());
        }
        // The others are unfinished copies. An election would complete the move, and delete a log whose disk may only be unmounted.
        if partition.original_replicas() == [last] && shown(last).is_some_and(|log| log.condition == CUT_SHORT && log.end <= 0) {
            return None;
        }
        if missing {
            let has_waited = self.since_ms.is_some_and(|since_ms| now_ms - since_ms > patience_ms);
            match shown(last) {
                _ if !has_waited => return None,
                // A broker of an earlier release tells nothing.
                None => return Some(last),
                Some(log) if log.condition == CUT_SHORT => return None,
                Some(_) => {}
            }
        }
        let readable = replicas.filter_map(|id| Some((id, shown(id)?))).filter(|(_, log)| log.end >= 0);
        let rank = |(id, log): &(BrokerId, Log)| (log.last_epoch, log.end, log.condition == INTACT, *id == last);
        readable.max_by_key(rank).map(|(id, _)| id)
    }
}
