//! The observations about brokers, partitions and log directories: see [`crate::observations`].

use crate::Message;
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
    /// For how long its disk has completed neither a waiting call nor a probe.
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
