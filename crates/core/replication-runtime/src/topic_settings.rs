//! The log, flush and replication settings that a topic's configuration gives its local replicas.

use std::sync::Arc;
use std::time::Duration;

use dohle_replication::{Durability, PartitionConfig};
use dohle_storage::LogConfig;

/// When appended records are synced, and what their acknowledgement means (`flush.policy`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FlushPolicy {
    /// Records are synced before they are committed, and so before `acks=all` is acknowledged or a consumer reads them.
    Commit,
    /// Records are synced `after` the first unsynced one, or when there are `records_max`. No acknowledgement waits for it.
    Interval { after: Duration, records_max: i64 },
    /// Records are synced when the operating system decides, when a segment is closed, and at a clean shutdown.
    Os,
}

impl FlushPolicy {
    pub(crate) fn durability(self) -> Durability {
        match self {
            FlushPolicy::Commit => Durability::Synced,
            FlushPolicy::Interval { .. } | FlushPolicy::Os => Durability::Written,
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct TopicSettings {
    pub log: Arc<LogConfig>,
    pub replication: ReplicationSettings,
}

/// The flush and ISR conditions that a record must meet before it is committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicationSettings {
    pub flush: FlushPolicy,
    /// Whether `acks=1` is acknowledged without waiting for the leader's sync, while other replicas are in sync.
    pub acks_one_skips_sync: bool,
    pub min_insync_replicas: usize,
    pub replica_lag_time_ms_max: i64,
}

impl ReplicationSettings {
    /// Whether records are synced before they are committed, by the leader and by the followers.
    pub(crate) fn always_syncs(&self) -> bool {
        self.flush == FlushPolicy::Commit
    }

    /// Whether large appends wait in memory for a direct write. That needs a sync before every acknowledgement. Replicated partitions use
    /// the page cache, because a follower that returns would otherwise read from the disk while producers wait for it.
    pub(crate) fn defers_writes(&self, replica_count: usize) -> bool {
        self.always_syncs() && replica_count == 1
    }

    pub(crate) fn rules(&self) -> PartitionConfig {
        PartitionConfig {
            durability: self.flush.durability(),
            acks_one_skips_sync: self.acks_one_skips_sync,
            min_insync_replicas: self.min_insync_replicas,
            replica_lag_time_ms_max: self.replica_lag_time_ms_max,
        }
    }
}

impl From<FlushPolicy> for ReplicationSettings {
    /// This policy, set explicitly, and otherwise the defaults.
    fn from(flush: FlushPolicy) -> ReplicationSettings {
        let rules = PartitionConfig::default();
        ReplicationSettings {
            flush,
            acks_one_skips_sync: false,
            min_insync_replicas: rules.min_insync_replicas,
            replica_lag_time_ms_max: rules.replica_lag_time_ms_max,
        }
    }
}
