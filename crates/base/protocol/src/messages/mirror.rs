//! Mirror (key 20010, not Kafka's): the operations of `dohle mirror`. Any broker serves them, and asks the others for their parts.

use uuid::Uuid;

use super::alter_mirror::{MirrorPartition, MirrorSettings, Setting};
use crate::wire::TaggedFields;
use crate::{ApiKey, Message, Request};

/// Whether a server with these finalized features serves this API, which ApiVersions does not list. Kafka does not, nor does a mirror's source
/// that runs a release before 0.4.0.
pub fn is_supported(features: &std::collections::BTreeMap<String, i16>) -> bool {
    features.get("dohle.metadata").is_some_and(|level| *level >= 4)
}

pub const DESCRIBE: i8 = 0;
pub const CREATE: i8 = 1;
pub const PAUSE: i8 = 2;
pub const RESUME: i8 = 3;
pub const VERIFY: i8 = 4;
pub const PROMOTE: i8 = 5;
pub const FAILOVER: i8 = 6;
pub const DELETE: i8 = 7;
/// Between brokers: copies the offsets of the groups that the receiver coordinates.
pub const COPY_OFFSETS: i8 = 8;
/// The dry run of [`PROMOTE`].
pub const CHECK_PROMOTE: i8 = 9;
/// Adds the `topics` and `groups` of the request's settings to the mirror's filters.
pub const ADD: i8 = 10;
/// Excludes the `excluded_topics` and `excluded_groups` of the request's settings.
pub const REMOVE: i8 = 11;
pub const START_DRILL: i8 = 12;
pub const UNDO_DRILL: i8 = 13;
/// Between brokers: takes back what the groups that the receiver coordinates have committed in a drill.
pub const RESET_GROUPS: i8 = 14;

/// The state of a topic in its mirror. The numbers are stored in the metadata.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TopicState {
    Mirroring = 0,
    Paused = 1,
    Promoting = 2,
    FailingOver = 3,
    Promoted = 4,
    FailedOver = 5,
}

impl TopicState {
    /// An unknown state counts as paused, in which nothing is written.
    pub fn from_code(code: i8) -> TopicState {
        match code {
            0 => TopicState::Mirroring,
            2 => TopicState::Promoting,
            3 => TopicState::FailingOver,
            4 => TopicState::Promoted,
            5 => TopicState::FailedOver,
            _ => TopicState::Paused,
        }
    }

    /// Whether no promote or failover has begun.
    pub fn follows(self) -> bool {
        matches!(self, TopicState::Mirroring | TopicState::Paused)
    }

    pub fn is_stopping(self) -> bool {
        matches!(self, TopicState::Promoting | TopicState::FailingOver)
    }

    /// Whether the topic accepts writes.
    pub fn is_stopped(self) -> bool {
        matches!(self, TopicState::Promoted | TopicState::FailedOver)
    }
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0", flexible = "0+")]
pub struct MirrorRequest {
    pub operation: i8,
    /// From another broker, which wants only the receiver's part.
    pub is_local: bool,
    /// The metadata offset that the receiver of a local request must have applied.
    #[field(default = -1)]
    pub metadata_offset: i64,
    /// Empty describes all mirrors.
    pub name: String,
    /// `None`: the whole mirror.
    pub topics: Option<Vec<String>>,
    #[field(default = 30_000)]
    pub timeout_ms: i32,
    /// For a new mirror. Resuming takes `source` unless it is empty.
    pub settings: MirrorSettings,
    /// The client settings for the source, with secrets in clear text. `None` keeps those of a mirror that is resumed.
    pub source_config: Option<Vec<Setting>>,
    /// The new throttle of a mirror that is resumed; -1 keeps it.
    #[field(default = -1)]
    pub throttle: i64,
    /// A new mirror leaves out older records; -1: none.
    #[field(default = -1)]
    pub start_time_ms: i64,
    /// A new mirror takes over the local topics that the source has mirrored before.
    pub is_failback: bool,
    /// How long the source must not be written before a promote.
    pub quiet_ms: i32,
    /// See [`super::alter_mirror::AlterMirrorRequest::accepts_loss`].
    pub accepts_loss: bool,
    /// The kinds of [`MirrorRisk`] despite which a promote goes on.
    #[field(tag = 0)]
    pub accepted_risks: Vec<String>,
    // Tag 1 is retired.
    pub unknown_tagged_fields: TaggedFields,
}

impl Request for MirrorRequest {
    const KEY: ApiKey = ApiKey::Mirror;
    type Response = MirrorResponse;
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0", flexible = "0+")]
pub struct MirrorResponse {
    pub error_code: i16,
    pub error_message: Option<String>,
    /// The state after the operation.
    pub mirrors: Vec<MirrorStatus>,
    /// The random id of the broker process that responds. It tells a cluster from a started backup, which has the same cluster id.
    #[field(tag = 0)]
    pub incarnation_id: Uuid,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct MirrorStatus {
    pub name: String,
    pub source_cluster_id: String,
    pub settings: MirrorSettings,
    pub is_paused: bool,
    pub is_stopped: bool,
    /// What fails at present, apart from single partitions.
    pub errors: Vec<String>,
    /// What is not copied.
    pub warnings: Vec<String>,
    pub topics: Vec<TopicStatus>,
    /// What a promote would lose, skip or repeat.
    #[field(tag = 0)]
    pub risks: Vec<MirrorRisk>,
    // Tag 1 is retired.
    /// The cluster's schema registry issues only higher ids. A failback takes this over.
    #[field(tag = 2)]
    pub schema_id_floor: i32,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct TopicStatus {
    pub name: String,
    pub topic_id: Uuid,
    pub source_id: Uuid,
    /// A [`TopicState`].
    pub state: i8,
    pub partitions: Vec<PartitionStatus>,
    /// The topic is in a drill: writable, or paused while the drill is undone.
    #[field(tag = 0)]
    pub is_drill: bool,
    pub unknown_tagged_fields: TaggedFields,
}

/// A mirrored partition as its leader sees it. A number is -1 if it is unknown.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct PartitionStatus {
    pub stored: MirrorPartition,
    #[field(default = -1)]
    pub log_start: i64,
    #[field(default = -1)]
    pub high_watermark: i64,
    /// The source's last known high watermark.
    #[field(default = -1)]
    pub source_end: i64,
    /// In offsets; unknown unless the source has just responded.
    #[field(default = -1)]
    pub lag: i64,
    /// The time since the partition last had everything that the source had.
    #[field(default = -1)]
    pub lag_ms: i64,
    /// Why copying is stalled. It is retried.
    pub error: Option<String>,
    /// After a verify: the number of records that are equal on both sides.
    #[field(default = -1)]
    pub verified_records: i64,
    /// After a verify: the CRC-32C over what was equal.
    pub checksum: i32,
    /// After a verify: the first difference.
    pub difference: Option<String>,
    #[field(tag = 0)]
    pub is_deleted_at_source: bool,
    pub unknown_tagged_fields: TaggedFields,
}

/// A difference between the source and the copy that matters after a switch.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct MirrorRisk {
    /// The name by which it is accepted, such as `groups`.
    pub kind: String,
    /// Empty if it concerns all topics.
    pub topic: String,
    pub message: String,
    pub unknown_tagged_fields: TaggedFields,
}
