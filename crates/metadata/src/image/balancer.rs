//! The balancer's stored state: which reassignments are its own, and what an operator has asked for.

use dohle_protocol::id::{BrokerId, PartitionIndex, TopicId};

use super::shared_map::SharedMap;
use crate::record::{BalancerJobRecord, BalancerMoveRecord, MetadataRecord, PartitionChangeRecord};

pub type PartitionKey = (TopicId, PartitionIndex);

/// Why a replica moves, the most urgent reason first. The numbers are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(i8)]
pub enum Reason {
    Lost = 1,
    Drain = 2,
    Rack = 3,
    Disk = 4,
    Replicas = 5,
    /// Only the preferred leader changes.
    Leader = 6,
}

impl Reason {
    pub const ALL: [Reason; 6] = [
        Reason::Lost,
        Reason::Drain,
        Reason::Rack,
        Reason::Disk,
        Reason::Replicas,
        Reason::Leader,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Reason::Lost => "lost",
            Reason::Drain => "drain",
            Reason::Rack => "rack",
            Reason::Disk => "disk",
            Reason::Replicas => "replicas",
            Reason::Leader => "leader",
        }
    }
}

/// Replaces one replica of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaMove {
    pub reason: Reason,
    pub from: BrokerId,
    pub to: BrokerId,
    /// The log directory, if the target has several.
    pub directory: Option<String>,
}

impl ReplicaMove {
    pub(crate) fn to_record(&self, (topic, index): PartitionKey) -> BalancerMoveRecord {
        BalancerMoveRecord {
            topic_id: topic.0,
            partition_index: index.0,
            reason: self.reason as i8,
            from: self.from.0,
            to: self.to.0,
            directory: self.directory.clone(),
            ..Default::default()
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct BalancerImage {
    pub heals_by_default: bool,
    pub moves: SharedMap<PartitionKey, ReplicaMove>,
    pub job: BalancerJobRecord,
}

impl BalancerImage {
    pub(super) fn set_move(&mut self, record: &BalancerMoveRecord) {
        let key = (TopicId(record.topic_id), PartitionIndex(record.partition_index));
        let Some(reason) = Reason::ALL.into_iter().find(|reason| *reason as i8 == record.reason) else {
            self.moves.remove(&key);
            return;
        };
        let (from, to, directory) = (BrokerId(record.from), BrokerId(record.to), record.directory.clone());
        self.moves.insert(
            key,
            ReplicaMove {
                reason,
                from,
                to,
                directory,
            },
        );
    }

    pub(super) fn on_partition_change(&mut self, record: &PartitionChangeRecord) {
        if record.replicas.is_some() || record.adding_replicas.is_some() || record.removing_replicas.is_some() {
            self.moves
                .remove(&(TopicId(record.topic_id), PartitionIndex(record.partition_index)));
        }
    }

    pub(super) fn remove_topic(&mut self, topic: TopicId) {
        for key in self.moves.clone().keys().filter(|key| key.0 == topic) {
            self.moves.remove(key);
        }
    }

    pub(super) fn write(&self, records: &mut Vec<MetadataRecord>) {
        records.extend(self.moves.iter().map(|(key, running)| running.to_record(*key).into()));
        records.extend((self.job != BalancerJobRecord::default()).then(|| self.job.clone().into()));
    }
}
