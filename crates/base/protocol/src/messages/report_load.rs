//! ReportLoad (key 20005, not Kafka's): a broker reports its disks and replicas to the active controller's balancer.
//!
//! It is a long poll: the controller responds when it wants the next report. So it gets fresh reports without connecting to brokers.

use uuid::Uuid;

use crate::wire::TaggedFields;
use crate::{ApiKey, Message, Request};

#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0", flexible = "0+")]
pub struct ReportLoadRequest {
    pub broker_id: i32,
    pub broker_epoch: i64,
    /// From the last response.
    pub round: Uuid,
    /// Until its logs are loaded, a broker reports only that it is alive.
    pub is_loaded: bool,
    /// The online log directories.
    pub directories: Vec<DirectoryLoad>,
    /// Replicas in a failed directory, or whose logs cannot be opened.
    pub offline: Vec<ReplicaLoad>,
    // Tag 0 is retired.
    #[field(tag = 1)]
    pub probes: Vec<Probe>,
    /// The followers that have acknowledged writes in the last seconds. This and the next timings are upper quartiles.
    #[field(tag = 2)]
    pub followers: Vec<FollowerDelay>,
    /// The time of a sync that writes wait for, in the slowest log directory; -1 if there was none.
    #[field(tag = 3, default = -1)]
    pub sync_ms: i64,
    #[field(tag = 4)]
    pub sync_directory: String,
    /// How late the broker's timers fire.
    #[field(tag = 5, default = -1)]
    pub scheduling_delay_ms: i64,
    /// Since its last report, the broker has checked whether a broker can stop. That needs a slow one in the ISRs.
    #[field(tag = 6)]
    pub has_checked_stop: bool,
    /// The bytes that the demoted broker lacks of the partitions that this one leads without it.
    #[field(tag = 7)]
    pub demoted_backlog_bytes: i64,
    /// The stalls of the last `stalls_observed_ms`, the oldest first.
    #[field(tag = 8)]
    pub stalls: Vec<DiskStall>,
    /// 0 if the broker does not record stalls.
    #[field(tag = 9)]
    pub stalls_observed_ms: i64,
    /// The log directory of the latest stall.
    #[field(tag = 10)]
    pub stall_directory: String,
    pub unknown_tagged_fields: TaggedFields,
}

/// A period in which writes have waited for a disk of the reporting broker without a break.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct DiskStall {
    pub ended_ago_ms: i64,
    pub duration_ms: i64,
    pub unknown_tagged_fields: TaggedFields,
}

/// How long a follower of the reporting broker takes to acknowledge an append.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct FollowerDelay {
    pub broker_id: i32,
    pub delay_ms: i64,
    /// The delay of the slowest other follower for the same appends; -1 if there is none.
    pub others_ms: i64,
    pub unknown_tagged_fields: TaggedFields,
}

/// The outcome of the latest attempt to reach another broker.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct Probe {
    pub broker_id: i32,
    pub broker_epoch: i64,
    /// Why a request to its inter-broker listener has failed.
    pub error: Option<String>,
    /// The names of its other listeners whose advertised addresses have accepted a connection.
    pub open_listeners: Vec<String>,
    /// The names of the listeners whose addresses have not.
    pub closed_listeners: Vec<String>,
    /// The time of the request; -1 if it has failed.
    #[field(tag = 0, default = -1)]
    pub round_trip_ms: i64,
    /// The shortest such time since the reporting broker started.
    #[field(tag = 1, default = -1)]
    pub best_round_trip_ms: i64,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct DirectoryLoad {
    pub path: String,
    /// 0 if the file system reports no size, and -1 if it has not responded.
    pub total_bytes: i64,
    pub free_bytes: i64,
    /// In logs that wait for their deletion.
    pub deleting_bytes: i64,
    pub is_cordoned: bool,
    pub replicas: Vec<ReplicaLoad>,
    /// The disk rejects writes for lack of space.
    #[field(tag = 0)]
    pub is_full: bool,
    /// A draining directory is reported on its own, even if it shares a volume.
    #[field(tag = 1)]
    pub is_draining: bool,
    /// In a draining directory: the logs that are still needed, including those whose copies are not durable yet.
    #[field(tag = 2)]
    pub needed_logs: i32,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct ReplicaLoad {
    pub topic_id: Uuid,
    pub partition: i32,
    /// Local bytes, without those in tiered storage.
    pub bytes: i64,
    /// Written and read by clients since the last report.
    pub traffic_bytes: i64,
    /// The log is being copied here from another directory.
    pub is_future: bool,
    /// The replica is offline because its directory has failed, so the broker can rebuild it in another.
    #[field(tag = 0)]
    pub can_rebuild: bool,
    pub unknown_tagged_fields: TaggedFields,
}

impl Request for ReportLoadRequest {
    const KEY: ApiKey = ApiKey::ReportLoad;
    type Response = ReportLoadResponse;
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0", flexible = "0+")]
pub struct ReportLoadResponse {
    pub error_code: i16,
    pub round: Uuid,
    /// The broker starts these before its next report.
    pub directory_moves: Vec<DirectoryMove>,
    /// For a dry run: the next report shows this directory as draining.
    #[field(tag = 0)]
    pub previewed_directory: Option<String>,
    /// The slow broker that leaders keep out of their ISRs, or -1.
    #[field(tag = 1, default = -1)]
    pub demoted_broker: i32,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct DirectoryMove {
    pub topic: String,
    pub partition: i32,
    pub path: String,
    pub unknown_tagged_fields: TaggedFields,
}
