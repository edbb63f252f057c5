//! What a broker has observed in the last hour, for `dohle status`, `dohle explain` and the console.
//!
//! Request and response travel as a tagged field of DescribeCluster, through [`crate::node_report::attach`]. That API needs no
//! permission; the broker leaves out what the caller may not describe. Other servers ignore the request. Add fields only with a tag.

use crate::Message;
use crate::client_observations::{ClientProblem, ClientTraffic, TopicLoad};
use crate::cluster_observations::{
    AdvertisedListener, ChangeAuthor, ClusterEvent, DirectoryReport, PartitionAborts, RejectingPartitions, ThrottledReplicas,
};
use crate::group_observations::{GroupLagReport, GroupMember, GroupProblem, LagScope, OffsetChange};
use crate::messages::report_load::FollowerDelay;
use crate::wire::TaggedFields;

/// How long a broker remembers events.
pub const HISTORY_MS: i64 = 3_600_000;

/// Asks for the present state, which findings are made from. At most one of the names is set.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0", flexible = "0+")]
pub struct ObservationRequest {
    /// Also asks for events, and for the details of what is named below.
    pub with_history: bool,
    pub group: Option<String>,
    pub topic: Option<String>,
    pub client_id: Option<String>,
    /// Asks only for [`Observations::aborts`], of these topics.
    #[field(tag = 0)]
    pub aborts_of: Vec<String>,
    pub unknown_tagged_fields: TaggedFields,
}

impl ObservationRequest {
    /// Whether the request asks for this event.
    pub fn includes(&self, event: &Event) -> bool {
        let matches = |wanted: &Option<String>, name: &Option<String>| wanted.is_none() || wanted == name;
        self.with_history
            && matches(&self.group, &event.group)
            && matches(&self.topic, &event.topic)
            && matches(&self.client_id, &event.client_id)
    }
}

/// The observations of one broker.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0", flexible = "0+")]
pub struct Observations {
    /// The broker's wall clock, to which all times in here refer.
    pub now_ms: i64,
    /// Nothing is known from before the process started.
    pub uptime_ms: i64,
    pub events: Vec<Event>,
    /// Events of the last hour were dropped to stay within a limit.
    pub has_dropped_events: bool,
    /// The broker has not run before with its present metadata log, so it has lost no history.
    #[field(tag = 10)]
    pub is_first_start: bool,
    /// The groups without members that have committed recently, and whose partitions are being read beyond their offsets.
    #[field(tag = 11)]
    pub self_assigned_groups: Vec<String>,
    /// How long the broker has waited for its followers in the last seconds. Tags 20 to 25 need Describe permission on the cluster.
    #[field(tag = 20)]
    pub followers: Vec<FollowerDelay>,
    #[field(tag = 21)]
    pub syncs: Vec<DirectorySyncs>,
    /// How late the broker's tasks have run in the last seconds; -1 if it is unknown.
    #[field(tag = 22, default = -1)]
    pub scheduling_delay_ms: i64,
    /// The slow spells of the last hour, in the order in which they began.
    #[field(tag = 23)]
    pub slow_spells: Vec<SlowSpell>,
    /// The setting `cluster.balancer.slow.broker.threshold.ms`.
    #[field(tag = 24)]
    pub slow_threshold_ms: i64,
    /// The time since the broker was last in contact with an active controller; -1 if it is unknown.
    #[field(tag = 25, default = -1)]
    pub controller_silence_ms: i64,
    #[field(tag = 30)]
    pub group_problems: Vec<GroupProblem>,
    /// The lag of the group that the request names, if this broker has sampled it.
    #[field(tag = 31)]
    pub group_lags: Vec<GroupLagReport>,
    /// The members of the group that the request names, if this broker coordinates it. There may be more.
    #[field(tag = 32)]
    pub group_members: Vec<GroupMember>,
    /// The groups whose lag does not follow from their committed offsets alone.
    #[field(tag = 33)]
    pub lag_scopes: Vec<LagScope>,
    /// Some of `lag_scopes` were left out to stay within a limit.
    #[field(tag = 34)]
    pub has_more_lag_scopes: bool,
    /// The partitions of [`ObservationRequest::aborts_of`] that this broker leads, and that have aborted transactions.
    #[field(tag = 35)]
    pub aborts: Vec<PartitionAborts>,
    /// Present problems of clients. With `with_history`, also the failed connections of the last hour.
    #[field(tag = 40)]
    pub client_problems: Vec<ClientProblem>,
    /// With `with_history`, the busiest clients of the last hour, in descending order.
    #[field(tag = 41)]
    pub client_traffic: Vec<ClientTraffic>,
    /// The last minute of each topic that clients have written to.
    #[field(tag = 42)]
    pub topic_loads: Vec<TopicLoad>,
    /// The earlier minutes in which the topic that the request names was busy.
    #[field(tag = 43)]
    pub past_topic_loads: Vec<TopicLoad>,
    /// For how long the loads have included every write.
    #[field(tag = 44)]
    pub loads_complete_for_ms: i64,
    /// With `with_history`, the error responses of the last hour. One error of one client may have several entries.
    #[field(tag = 45)]
    pub client_errors: Vec<ClientProblem>,
    /// What the broker did on its own, before the last hour, to the group, topic or client that the request names.
    #[field(tag = 46)]
    pub earlier_events: Vec<Event>,
    /// With `with_history`, unless the request names a group or a client.
    #[field(tag = 50)]
    pub cluster_events: Vec<ClusterEvent>,
    #[field(tag = 51)]
    pub rejecting: Vec<RejectingPartitions>,
    /// It needs Describe permission on the cluster.
    #[field(tag = 52)]
    pub directories: Vec<DirectoryReport>,
    /// Who has asked this broker for the changes in `cluster_events`.
    #[field(tag = 60)]
    pub authors: Vec<ChangeAuthor>,
    /// It needs Describe permission on the cluster.
    #[field(tag = 61)]
    pub listeners: Vec<AdvertisedListener>,
    /// It needs DescribeConfigs permission on the cluster.
    #[field(tag = 62)]
    pub throttles: Vec<ThrottledReplicas>,
    pub unknown_tagged_fields: TaggedFields,
}

/// The [`SlowSpell::broker_id`] of a spell in which the reporting broker's own tasks ran late.
pub const OWN_TASKS: i32 = -1;

/// A period in which a follower was slow to acknowledge the reporting broker's appends.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct SlowSpell {
    /// The follower, or [`OWN_TASKS`].
    pub broker_id: i32,
    pub began_ago_ms: i64,
    pub ended_ago_ms: i64,
    /// The part of the period that was slow.
    pub slow_ms: i64,
    /// The mean of the slow waits.
    pub delay_ms: i64,
    /// The mean wait for the other followers of the same appends; -1 if there were none.
    pub others_ms: i64,
    /// The shortest wait for this follower since the reporting broker started.
    pub shortest_ms: i64,
    pub unknown_tagged_fields: TaggedFields,
}

/// The latest syncs that writes have waited for in a log directory, within the last minute.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct DirectorySyncs {
    pub path: String,
    pub median_ms: i64,
    pub count: i64,
    pub unknown_tagged_fields: TaggedFields,
}

/// One line of a timeline. It appears in the timeline of each group, topic, client and broker that it names.
///
/// The caller sees it if it may describe the group and the topic. An event with neither needs Describe permission on the cluster.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct Event {
    /// The first occurrence.
    pub time_ms: i64,
    /// The latest occurrence, if there were several.
    pub last_ms: i64,
    #[field(default = 1)]
    pub count: i64,
    /// A name for programs, such as `write_rejected`. It never changes.
    pub kind: String,
    /// A sentence without a full stop, which can be read alone. Names in it are not escaped.
    pub message: String,
    pub group: Option<String>,
    pub topic: Option<String>,
    pub client_id: Option<String>,
    /// The client's IP address.
    pub host: Option<String>,
    /// Another broker that the event is about, or -1.
    #[field(default = -1)]
    pub broker: i32,
    /// The principal of the event's author. `None` if it is not authenticated, or the caller may not describe the cluster.
    #[field(tag = 0)]
    pub user: Option<String>,
    /// The offsets that were reset or deleted, sorted by topic and partition, if the request names their group.
    #[field(tag = 1)]
    pub offsets: Vec<OffsetChange>,
    /// At least so many changed offsets are missing from `offsets`, because of a limit or because their topics are hidden.
    #[field(tag = 2)]
    pub omitted_offsets: i32,
    pub unknown_tagged_fields: TaggedFields,
}
