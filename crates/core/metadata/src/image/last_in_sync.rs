//! What the metadata know of the log with which a member of the last known ELR was in sync.
//!
//! A broker can return with another log than that one: an empty one on a bare mount point, or an older one on a volume that had failed or
//! was not mounted for a while. Unclean recovery trusts only the log that was in sync.

use dohle_protocol::id::BrokerId;
use uuid::Uuid;

use super::brokers::BrokerImage;
use super::directories::UNOPENED_DIRECTORY;
use crate::record::{LastInSyncReplica, PartitionChangeRecord, SupersededReplicaLog};

/// A log that a broker has [given up](crate::superseded_logs) in a failed directory. In that broker epoch, it is in sync only with another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SupersededLog {
    pub broker: BrokerId,
    pub broker_epoch: i64,
    pub directory: Uuid,
}

impl SupersededLog {
    pub(crate) fn new(broker: BrokerId, broker_epoch: i64, directory: Uuid) -> SupersededLog {
        SupersededLog {
            broker,
            broker_epoch,
            directory,
        }
    }

    pub(super) fn from_record(record: &SupersededReplicaLog) -> SupersededLog {
        SupersededLog::new(BrokerId(record.broker_id), record.broker_epoch, record.directory_id)
    }

    pub(crate) fn to_record(self) -> SupersededReplicaLog {
        SupersededReplicaLog {
            broker_id: self.broker.0,
            broker_epoch: self.broker_epoch,
            directory_id: self.directory,
            ..SupersededReplicaLog::default()
        }
    }
}

/// A replica that had all committed records when its broker crashed, when it resigned for a longer log, or when it lost its log as the
/// last ISR member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LastInSync {
    pub broker: BrokerId,
    /// The broker epoch in which the replica was last in the ISR or ELR.
    pub broker_epoch: i64,
    /// Whether it has resigned for a longer log. Its disk may have lost synced records, so its durable mark proves nothing.
    pub was_outranked: bool,
    /// Unless this is empty, the log has been missing, and the entry counts for nothing until it is found in one of these directories.
    /// The broker had them while it was in sync, and has been without them ever since it began a new log.
    pub hidden_in: Vec<Uuid>,
}

impl LastInSync {
    /// Whether the broker had given up its log in this directory when it was in sync.
    pub fn has_superseded(&self, logs: &[SupersededLog], directory: Uuid) -> bool {
        logs.contains(&SupersededLog::new(self.broker, self.broker_epoch, directory))
    }

    /// The entry once the log is in none of the broker's present directories. `None` if no absent one can have it.
    pub(crate) fn without_log(mut self, broker: &BrokerImage, superseded: &[SupersededLog]) -> Option<LastInSync> {
        if self.hidden_in.is_empty() {
            let may_have_log = |id: &Uuid| *id != UNOPENED_DIRECTORY && !self.has_superseded(superseded, *id);
            self.hidden_in = broker.directories.used_in(self.broker_epoch).filter(may_have_log).collect();
        }
        self.hidden_in.retain(|id| broker.directories.was_absent(*id, broker.epoch));
        (!self.hidden_in.is_empty()).then_some(self)
    }

    /// The entry once the broker has shown in which directory its log is, or that it has none.
    pub(crate) fn with_log_in(mut self, broker: &BrokerImage, superseded: &[SupersededLog], directory: Option<Uuid>) -> Option<LastInSync> {
        if !directory.is_some_and(|id| self.hidden_in.contains(&id)) {
            return self.without_log(broker, superseded);
        }
        self.hidden_in.clear();
        Some(self)
    }

    /// Whether the broker has a directory again in which the log may be hidden.
    pub(crate) fn may_have_returned(&self, broker: &BrokerImage) -> bool {
        self.hidden_in.iter().any(|id| !broker.directories.was_absent(*id, broker.epoch))
    }
}

pub(super) fn from_records(records: &[LastInSyncReplica]) -> Vec<LastInSync> {
    let from_record = |record: &LastInSyncReplica| LastInSync {
        broker: BrokerId(record.broker_id),
        broker_epoch: record.broker_epoch,
        was_outranked: record.was_outranked,
        hidden_in: record.hidden_in.clone(),
    };
    records.iter().map(from_record).collect()
}

/// Applies a partition change to the entries, which are sorted by broker.
pub(super) fn apply(replicas: &mut Vec<LastInSync>, change: &PartitionChangeRecord) {
    let is_replaced = |id: i32| change.last_in_sync.iter().any(|new| new.broker_id == id);
    replicas.retain(|known| !change.removed_last_in_sync.contains(&known.broker.0) && !is_replaced(known.broker.0));
    replicas.extend(from_records(&change.last_in_sync));
    replicas.sort_unstable_by_key(|known| known.broker);
}

pub(crate) fn to_records(replicas: &[LastInSync]) -> Vec<LastInSyncReplica> {
    let to_record = |replica: &LastInSync| LastInSyncReplica {
        broker_id: replica.broker.0,
        broker_epoch: replica.broker_epoch,
        was_outranked: replica.was_outranked,
        hidden_in: replica.hidden_in.clone(),
        ..LastInSyncReplica::default()
    };
    replicas.iter().map(to_record).collect()
}
