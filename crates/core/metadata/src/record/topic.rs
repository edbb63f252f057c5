//! Records of topics and partitions.

use dohle_protocol::Message;
use dohle_protocol::wire::TaggedFields;
use uuid::Uuid;

/// Creates a topic. The records of its partitions follow.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0-0", flexible = "0+")]
pub struct TopicRecord {
    pub name: String,
    pub topic_id: Uuid,
    /// Whether `min.insync.replicas` defaults to 2 while the topic has three or more replicas. Since level 8.
    #[field(versions = "0+", tag = 0)]
    pub raises_min_isr: bool,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0-1", flexible = "0+")]
pub struct PartitionRecord {
    pub topic_id: Uuid,
    pub partition_index: i32,
    /// The replicas, in the order of preference.
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
    /// The leader, or -1 if there is none.
    pub leader: i32,
    pub leader_epoch: i32,
    /// Incremented by every change of the partition.
    pub partition_epoch: i32,
    #[field(versions = "1+", tag = 0)]
    pub adding_replicas: Vec<i32>,
    #[field(versions = "1+", tag = 1)]
    pub removing_replicas: Vec<i32>,
    /// The replicas outside the ISR that have all committed records (KIP-966).
    #[field(versions = "1+", tag = 2)]
    pub eligible_leader_replicas: Vec<i32>,
    #[field(versions = "1+", tag = 3)]
    pub last_known_elr: Vec<i32>,
    /// 1 if committed records may be missing, after an unclean election or a comparison of logs.
    #[field(versions = "1+", tag = 4)]
    pub leader_recovery_state: i8,
    /// How many of the latest leader epochs are known to have begun with a clean election.
    #[field(versions = "1+", tag = 5)]
    pub clean_epochs: i32,
    /// The replica that the leader is handing over to, or -1. Since level 7.
    #[field(versions = "1+", tag = 6, default = -1)]
    pub successor: i32,
    /// Written from level 7 of `dohle.metadata` on.
    #[field(versions = "1+", tag = 7)]
    pub last_in_sync: Vec<LastInSyncReplica>,
    /// Since level 8.
    #[field(versions = "1+", tag = 8)]
    pub superseded_logs: Vec<SupersededReplicaLog>,
    pub unknown_tagged_fields: TaggedFields,
}

/// The stored form of [`crate::image::last_in_sync::LastInSync`].
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct LastInSyncReplica {
    pub broker_id: i32,
    pub broker_epoch: i64,
    // Releases before 0.8.0 wrote the tags 0 to 2, so they must not be used again.
    #[field(tag = 3)]
    pub was_outranked: bool,
    /// Since level 8.
    #[field(tag = 4)]
    pub hidden_in: Vec<Uuid>,
    pub unknown_tagged_fields: TaggedFields,
}

/// The stored form of [`crate::image::last_in_sync::SupersededLog`].
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct SupersededReplicaLog {
    pub broker_id: i32,
    pub broker_epoch: i64,
    pub directory_id: Uuid,
    pub unknown_tagged_fields: TaggedFields,
}

/// The value of [`PartitionChangeRecord::leader`] that leaves the leader unchanged. Likewise for the successor.
pub const NO_LEADER_CHANGE: i32 = -2;

/// The value of [`PartitionChangeRecord::leader_recovery_state`] that leaves the state unchanged.
pub const NO_RECOVERY_CHANGE: i8 = -1;

/// Changes a partition and increments its partition epoch. If it sets the leader, it also increments the leader epoch.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0-1", flexible = "0+")]
pub struct PartitionChangeRecord {
    pub topic_id: Uuid,
    pub partition_index: i32,
    /// The new ISR, or `None` if unchanged.
    #[field(versions = "0+", tag = 0)]
    pub isr: Option<Vec<i32>>,
    /// The new leader, -1 for no leader, or [`NO_LEADER_CHANGE`].
    #[field(versions = "0+", tag = 1, default = -2)]
    pub leader: i32,
    /// The new replicas, or `None` if unchanged.
    #[field(versions = "0+", tag = 2)]
    pub replicas: Option<Vec<i32>>,
    /// The new adding replicas, or `None` if unchanged.
    #[field(versions = "1+", tag = 3)]
    pub adding_replicas: Option<Vec<i32>>,
    /// The new removing replicas, or `None` if unchanged.
    #[field(versions = "1+", tag = 4)]
    pub removing_replicas: Option<Vec<i32>>,
    /// The new ELR, or `None` if unchanged.
    #[field(versions = "1+", tag = 5)]
    pub eligible_leader_replicas: Option<Vec<i32>>,
    /// The new last known ELR, or `None` if unchanged.
    #[field(versions = "1+", tag = 6)]
    pub last_known_elr: Option<Vec<i32>>,
    /// 1 if committed records may be missing, after an unclean election or a comparison of logs; 0 once the leader has recovered;
    /// [`NO_RECOVERY_CHANGE`] if unchanged.
    #[field(versions = "1+", tag = 7, default = -1)]
    pub leader_recovery_state: i8,
    /// The replica that the leader is to hand over to, -1 for none, or [`NO_LEADER_CHANGE`]. Since level 7.
    #[field(versions = "1+", tag = 8, default = -2)]
    pub successor: i32,
    /// The entries of [`PartitionRecord::last_in_sync`] that are added or replaced.
    #[field(versions = "1+", tag = 9)]
    pub last_in_sync: Vec<LastInSyncReplica>,
    /// The brokers whose entries in [`PartitionRecord::last_in_sync`] are removed.
    #[field(versions = "1+", tag = 10)]
    pub removed_last_in_sync: Vec<i32>,
    /// The new superseded logs, or `None` if unchanged. Since level 8.
    #[field(versions = "1+", tag = 11)]
    pub superseded_logs: Option<Vec<SupersededReplicaLog>>,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0-0", flexible = "0+")]
pub struct RemoveTopicRecord {
    pub topic_id: Uuid,
    pub unknown_tagged_fields: TaggedFields,
}
