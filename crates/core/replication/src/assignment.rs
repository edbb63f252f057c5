//! The inputs that determine a replica's state as leader or follower: its assignment, its configuration, and the end of its log.

use dohle_protocol::id::{BrokerId, LeaderEpoch, Offset};

use crate::limits::REPLICA_LAG_TIME_MS_MAX;

/// A partition's leader, replicas and ISR according to the committed metadata.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assignment {
    /// The leader, or [`BrokerId::NONE`] if there is none.
    pub leader: BrokerId,
    pub leader_epoch: LeaderEpoch,
    /// Incremented by every change of the partition.
    pub partition_epoch: i32,
    pub replicas: Vec<BrokerId>,
    pub isr: Vec<BrokerId>,
    /// The eligible leader replicas (ELR): those outside the ISR that have all committed records.
    pub elr: Vec<BrokerId>,
    /// The controller relies on replicas outside the ISR, so the leader commits nothing until it has released them.
    pub needs_release: bool,
    /// Whether the controller trusts the durable mark of a log.
    pub uses_durable_mark: bool,
    /// The replica that the leader is to hand the leadership over to.
    pub successor: Option<BrokerId>,
    /// The replicas whose brokers are in a controlled shutdown, and still respond.
    pub stopping: Vec<BrokerId>,
    /// The balancer is moving a partition with one replica. The new replica does not count toward the minimum ISR, or writes would block.
    pub is_moving_sole_replica: bool,
    /// A reassignment may remove all other in-sync replicas at any moment, so `acks=1` already waits as if this replica were the only one.
    pub may_be_left_alone: bool,
    /// A reassignment is waiting for this replica to sync its current log to disk before it removes the old replicas.
    pub awaits_sync: bool,
    /// The leader may lack committed records, and no follower has joined the ISR since its election.
    pub is_recovering: bool,
    /// How many of the latest leader epochs are known to have begun with a clean election.
    pub clean_epochs: i32,
}

impl Assignment {
    pub fn alone(leader: BrokerId, leader_epoch: LeaderEpoch) -> Assignment {
        Assignment {
            leader,
            leader_epoch,
            partition_epoch: leader_epoch.0,
            replicas: vec![leader],
            isr: vec![leader],
            elr: Vec::new(),
            needs_release: false,
            uses_durable_mark: false,
            successor: None,
            stopping: Vec::new(),
            is_moving_sole_replica: false,
            may_be_left_alone: false,
            awaits_sync: false,
            is_recovering: false,
            clean_epochs: 0,
        }
    }

    /// Whether a leader that has just been replaced has failed. One that has handed over stays in sync, is stopping, or was moved away.
    pub(crate) fn has_failed(&self, former_leader: BrokerId) -> bool {
        self.replicas.contains(&former_leader) && !self.isr.contains(&former_leader) && !self.stopping.contains(&former_leader)
    }
}

/// When a replica counts a record toward acknowledgements and the high watermark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Durability {
    /// A record counts once it is synced, so that no client sees a record that a power failure could lose.
    Synced,
    /// A record counts once it is written, as in Kafka. It is synced later.
    Written,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionConfig {
    pub durability: Durability,
    /// Whether `acks=1` is acknowledged without waiting for the leader's sync, while other replicas are in sync.
    pub acks_one_skips_sync: bool,
    /// `min.insync.replicas`, which is capped at the number of replicas when applied.
    pub min_insync_replicas: usize,
    pub replica_lag_time_ms_max: i64,
}

impl PartitionConfig {
    pub(crate) fn always_syncs(&self) -> bool {
        self.durability == Durability::Synced
    }
}

impl Default for PartitionConfig {
    fn default() -> PartitionConfig {
        PartitionConfig {
            durability: Durability::Written,
            acks_one_skips_sync: false,
            min_insync_replicas: 1,
            replica_lag_time_ms_max: REPLICA_LAG_TIME_MS_MAX,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogEnd {
    pub written: Offset,
    pub synced: Offset,
}

impl LogEnd {
    /// The end of the records that may be acknowledged under `durability`.
    pub(crate) fn ackable_end(self, durability: Durability) -> Offset {
        match durability {
            Durability::Synced => self.synced,
            Durability::Written => self.written,
        }
    }

    pub(crate) fn needs_sync(self, durability: Durability) -> bool {
        self.ackable_end(durability) < self.written
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EpochEnd {
    /// The largest epoch in the log that is not above the requested one.
    pub epoch: LeaderEpoch,
    pub end_offset: Offset,
}
