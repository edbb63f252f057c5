//! What a coordinator has observed of its groups: a part of [`crate::observations::Observations`].

use crate::Message;
use crate::wire::TaggedFields;

/// The values of [`GroupProblem::kind`], which are also the names of the findings.
pub mod problem {
    pub const REBALANCING: &str = "group_rebalancing";
    pub const TOPIC_UNASSIGNED: &str = "group_topic_unassigned";
    pub const BLOCKED: &str = "group_blocked";
    pub const STUCK: &str = "group_stuck";
    pub const NOT_FETCHING: &str = "group_not_fetching";
    pub const NOT_COMMITTING: &str = "group_not_committing";
    pub const NEVER_COMMITS: &str = "group_never_commits";
    pub const LAG_GROWS: &str = "group_lag_grows";
    pub const IDLE_MEMBERS: &str = "group_idle_members";
    pub const NEAR_RETENTION: &str = "group_near_retention";
    pub const MISSED_RECORDS: &str = "group_missed_records";
}

/// The kind of the event in which a client outside a group has set its offsets.
pub const OFFSETS_RESET: &str = "offsets_reset";
/// The kind of the event in which a client has deleted offsets, or their whole group.
pub const OFFSETS_DELETED: &str = "offsets_deleted";

/// The bits of a set of isolation levels. No bit is set if the level is unknown.
pub mod isolation {
    pub const READ_UNCOMMITTED: i8 = 1;
    pub const READ_COMMITTED: i8 = 2;

    pub fn of(is_read_committed: bool) -> i8 {
        if is_read_committed { READ_COMMITTED } else { READ_UNCOMMITTED }
    }

    /// The value of `isolation.level`, or `mixed`.
    pub fn name(levels: i8) -> Option<&'static str> {
        match levels {
            0 => None,
            READ_UNCOMMITTED => Some("read_uncommitted"),
            READ_COMMITTED => Some("read_committed"),
            _ => Some("mixed"),
        }
    }
}

/// Something that is wrong with a group at present.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct GroupProblem {
    /// From [`problem`].
    pub kind: String,
    pub group: String,
    /// The only topic that the message is about.
    pub topic: Option<String>,
    /// The member that causes it.
    pub client_id: Option<String>,
    pub host: Option<String>,
    /// The producer whose transaction blocks the group; -1 if there is none.
    #[field(default = -1)]
    pub producer_id: i64,
    /// A sentence without a full stop, which does not name the group. Names in it are not escaped.
    pub message: String,
    /// The partition of `topic` in which the group has stalled, or -1.
    #[field(tag = 10, default = -1)]
    pub partition: i32,
    /// The missed records were still in the log when the group skipped them.
    #[field(tag = 20)]
    pub is_only_skipped: bool,
    pub unknown_tagged_fields: TaggedFields,
}

/// The lag of the group that the request names. A former coordinator has only `samples`.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct GroupLagReport {
    pub is_coordinator: bool,
    /// Oldest first. Empty unless the caller may describe all of the group's topics.
    pub samples: Vec<LagSample>,
    /// 1 if the lag grows, -1 if it shrinks, otherwise 0.
    pub trend: i8,
    pub idle_members: i32,
    /// Records that were deleted or skipped before the group got them, in the last hour; -1 before the first sample.
    pub missed_records: i64,
    /// Those that are furthest behind come first. There may be more.
    pub partitions: Vec<PartitionLag>,
    /// The group's type as ListGroups spells it. Empty unless this broker coordinates the group.
    #[field(tag = 0)]
    pub group_type: String,
    #[field(tag = 1)]
    pub state: String,
    #[field(tag = 2, default = -1)]
    pub members: i32,
    /// The [`isolation`] levels with which the members fetch.
    #[field(tag = 3)]
    pub isolation: i8,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct LagSample {
    pub time_ms: i64,
    /// The sum over the group's partitions.
    pub records: i64,
    /// The time since the oldest record that the group has not committed arrived; -1 if it is unknown.
    pub lag_ms: i64,
    pub unknown_tagged_fields: TaggedFields,
}

/// A number is -1 if it is unknown or does not apply.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct PartitionLag {
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
    pub records: i64,
    pub lag_ms: i64,
    /// How soon retention can delete the next record.
    pub expires_in_ms: i64,
    /// The member that is assigned the partition.
    pub client_id: Option<String>,
    pub host: Option<String>,
    pub unknown_tagged_fields: TaggedFields,
}

/// A member of the group that the request names.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct GroupMember {
    pub member_id: String,
    pub instance_id: Option<String>,
    pub client_id: String,
    /// The address from which the member last joined.
    pub host: String,
    /// The assignors that the member supports, in its order of preference; empty if it leaves the choice to the coordinator.
    pub assignors: Vec<String>,
    /// The first subscribed topics that the caller may describe.
    pub subscribed_topics: Vec<String>,
    /// The subscribed regular expression, if the coordinator evaluates it.
    pub subscribed_regex: Option<String>,
    /// The first topics that the caller may describe and of which the member has partitions.
    pub assigned_topics: Vec<AssignedTopic>,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct AssignedTopic {
    pub topic: String,
    pub partition_count: i32,
    pub unknown_tagged_fields: TaggedFields,
}

/// What the coordinator knows of a group's lag beyond its committed offsets. It has only topics that the caller may describe.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct LagScope {
    pub group: String,
    /// The topics in which the group has offsets, but to which no member subscribes. They add nothing to the lag.
    pub left_topics: Vec<String>,
    /// The partitions that add to the lag although the group has no offset for them.
    pub uncommitted: Vec<UncommittedPartition>,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct UncommittedPartition {
    pub topic: String,
    pub partition: i32,
    /// The offset from which the lag counts, unless the log starts later.
    pub start_offset: i64,
    pub unknown_tagged_fields: TaggedFields,
}

/// A group's offset in one partition before and after a reset; -1 stands for none.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct OffsetChange {
    pub topic: String,
    pub partition: i32,
    pub old_offset: i64,
    pub new_offset: i64,
    pub unknown_tagged_fields: TaggedFields,
}
