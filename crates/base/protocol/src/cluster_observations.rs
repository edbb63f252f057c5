//! The observations about brokers, partitions and log directories: see [`crate::observations`].

use crate::Message;
use crate::client_observations::ObservedClient;
use crate::wire::TaggedFields;

/// Stands in [`ClusterEvent::message`] for the partitions or topics that the event concerns.
pub const AFFECTED: &str = "{}";

/// A change of the cluster's metadata. Every broker observes it, so a tool has to merge their reports.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct ClusterEvent {
    pub time_ms: i64,
    /// The change lies after this offset of the metadata log. Brokers apply changes in batches of their own, so two reports are of the same
    /// event if their ranges overlap. The election of a controller has epochs instead of offsets.
    pub after_offset: i64,
    /// The inclusive end of that range.
    pub last_offset: i64,
    /// A name for programs, such as `isr_shrunk`. It never changes.
    pub kind: String,
    /// A sentence without a full stop. It contains [`AFFECTED`] if `topic` is set.
    pub message: String,
    /// The broker that the event is about, or -1.
    #[field(default = -1)]
    pub broker: i32,
    /// The message has a reason that not every broker knows.
    pub has_reason: bool,
    /// The first topic that is affected.
    pub topic: Option<String>,
    /// Its first partition that is affected; -1 if the event is about whole topics.
    #[field(default = -1)]
    pub partition: i32,
    /// The number of affected partitions or topics.
    pub count: i64,
    /// The group whose settings have changed.
    #[field(tag = 0)]
    pub group: Option<String>,
    pub unknown_tagged_fields: TaggedFields,
}

/// A client whose request has changed the metadata. Only the broker that has received the request knows it.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct ChangeAuthor {
    /// The [`ClusterEvent::kind`] of the change.
    pub kind: String,
    /// The name of the topic or group, or the id of the broker. Empty for quotas and for the default of all brokers.
    pub resource: String,
    /// The change lies after this offset of the metadata log, and not after `last_offset`.
    pub after_offset: i64,
    pub last_offset: i64,
    pub client: ObservedClient,
    /// The broker has created the topic because the client needed it.
    pub is_automatic: bool,
    pub unknown_tagged_fields: TaggedFields,
}

/// The address that the broker gives to the clients of a listener.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct AdvertisedListener {
    pub name: String,
    /// Empty if each client gets the address at which it has reached the broker.
    pub host: String,
    pub port: i32,
    pub unknown_tagged_fields: TaggedFields,
}

/// The partitions that one replication throttle of the broker holds back. They share its rate.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct ThrottledReplicas {
    /// `leader.replication.throttled.rate` or `follower.replication.throttled.rate`.
    pub setting: String,
    pub bytes_per_second: i64,
    pub topics: Vec<ThrottledTopic>,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct ThrottledTopic {
    pub topic: String,
    /// Ascending.
    pub partitions: Vec<i32>,
    pub unknown_tagged_fields: TaggedFields,
}

/// The aborted transactions in a partition's local log.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct PartitionAborts {
    pub topic: String,
    pub partition: i32,
    pub transactions: i64,
    /// The producer of the latest one, its first offset, and the offset of its marker.
    pub producer_id: i64,
    pub first_offset: i64,
    pub last_offset: i64,
    pub unknown_tagged_fields: TaggedFields,
}

/// Partitions that the broker leads, but cannot write.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct RejectingPartitions {
    pub topic: String,
    pub partitions: Vec<i32>,
    /// A clause such as "the log directory is offline".
    pub reason: String,
    pub unknown_tagged_fields: TaggedFields,
}

/// The values of [`DirectoryContent::kind`].
pub mod content {
    /// Records that a truncation or a failback has removed from their log.
    pub const SET_ASIDE: &str = "set_aside";
    /// Logs of partitions that the broker does not have.
    pub const STRAY: &str = "stray";
    /// Logs that wait for their removal.
    pub const DELETED: &str = "deleted";
    pub const METADATA: &str = "metadata";
    /// Any other file or folder.
    pub const OTHER: &str = "other";
}

/// What DescribeLogDirs does not report about a log directory.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct DirectoryReport {
    pub path: String,
    /// Why it takes no writes at present.
    pub problem: Option<String>,
    /// Its largest entries apart from the replicas. Unless space is low or the request asks for history, only set-aside records are listed.
    pub contents: Vec<DirectoryContent>,
    /// For how long its disk has not responded to the watchdog's small reads or syncs.
    #[field(tag = 0)]
    pub silence_ms: i64,
    pub unknown_tagged_fields: TaggedFields,
}

/// A file or folder in a log directory.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct DirectoryContent {
    /// From [`content`].
    pub kind: String,
    pub name: String,
    pub bytes: i64,
    pub unknown_tagged_fields: TaggedFields,
}
