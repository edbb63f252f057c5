//! AlterMirror (key 20011, not Kafka's): a broker asks the controller to change a mirror.
//!
//! [`MirrorLink`], [`MirrorSettings`] and [`MirrorPartition`] are stored in metadata records too, so new fields must be tagged.

use bytes::Bytes;
use uuid::Uuid;

use crate::acl::{Acl, Operation, PatternType, Permission, ResourceType};
use crate::quota::QuotaEntity;
use crate::wire::TaggedFields;
use crate::{ApiKey, Message, Request};

/// Creates `link` with `topics` and `acls`.
pub const CREATE: i8 = 0;
/// Creates or updates `topics`, and replaces the copied ACLs if `acls` is given. With `client_settings` it replaces only those.
pub const SYNC: i8 = 1;
/// Stores the `reports` of partition leaders.
pub const REPORT: i8 = 2;
/// Moves `topic_names` to `state`. With `is_whole` it applies to the link too.
pub const SET_STATE: i8 = 3;
/// Replaces the settings and credentials of the link, and deletes the read-only copies in `topic_names`.
pub const RECONFIGURE: i8 = 4;
pub const DELETE: i8 = 5;
/// Fails `topic_names` over in a way that can be undone.
pub const START_DRILL: i8 = 6;
/// Makes `topic_names` read-only again, so that their leaders truncate what the drill has written.
pub const UNDO_DRILL: i8 = 7;
/// Resumes copying `topic_names` after [`UNDO_DRILL`].
pub const END_DRILL: i8 = 8;

#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0", flexible = "0+")]
pub struct AlterMirrorRequest {
    pub operation: i8,
    /// Its name and creation time identify the mirror.
    pub link: MirrorLink,
    pub topics: Vec<SourceTopic>,
    pub acls: Option<Vec<MirrorAcl>>,
    pub reports: Vec<PartitionReport>,
    pub topic_names: Vec<String>,
    pub is_whole: bool,
    /// A [`super::mirror::TopicState`].
    pub state: i8,
    /// Resuming accepts the holes at which partitions have failed; deleting also deletes the topics that are still mirrored.
    pub accepts_loss: bool,
    pub now_ms: i64,
    /// Whether `client_settings` is given.
    #[field(tag = 0)]
    pub has_client_settings: bool,
    #[field(tag = 1)]
    pub client_settings: Vec<ClientSetting>,
    /// With any operation: the schema registry issues only higher ids from now on.
    #[field(tag = 2)]
    pub schema_id_floor: i32,
    pub unknown_tagged_fields: TaggedFields,
}

impl Request for AlterMirrorRequest {
    const KEY: ApiKey = ApiKey::AlterMirror;
    type Response = AlterMirrorResponse;
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0", flexible = "0+")]
pub struct AlterMirrorResponse {
    pub error_code: i16,
    /// Why topics or client settings of a sync were left out.
    pub skipped: Vec<String>,
    pub unknown_tagged_fields: TaggedFields,
}

/// The link to a source cluster.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct MirrorLink {
    pub name: String,
    pub created_ms: i64,
    pub source_cluster_id: String,
    pub settings: MirrorSettings,
    /// The client settings for the source that are not secret.
    pub client_config: Vec<Setting>,
    /// The secret ones, encrypted with a key that the metadata do not hold.
    pub sealed_config: Bytes,
    pub is_paused: bool,
    /// The whole mirror was promoted or failed over, so new topics and ACLs no longer follow.
    pub is_stopped: bool,
    pub unknown_tagged_fields: TaggedFields,
}

/// The options of `dohle mirror create`.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct MirrorSettings {
    /// The source's bootstrap servers.
    pub source: String,
    /// Regular expressions for whole names, as are the next three lists. No pattern includes everything.
    pub topics: Vec<String>,
    pub excluded_topics: Vec<String>,
    pub groups: Vec<String>,
    pub excluded_groups: Vec<String>,
    #[field(default = true)]
    pub copies_acls: bool,
    /// -1: the source's, but at most the number of brokers.
    #[field(default = -1)]
    pub replication_factor: i16,
    /// For new topics: settings that do not follow the source.
    pub topic_config: Vec<Setting>,
    /// Bytes per second and broker; 0: unlimited.
    pub throttle: i64,
    /// How often topics, configurations, ACLs and group offsets are copied.
    #[field(default = 5000)]
    pub sync_interval_ms: i32,
    #[field(tag = 0)]
    pub copies_quotas: bool,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct Setting {
    pub name: String,
    pub value: String,
    pub unknown_tagged_fields: TaggedFields,
}

impl Setting {
    pub fn new(name: impl Into<String>, value: impl Into<String>) -> Setting {
        Setting {
            name: name.into(),
            value: value.into(),
            ..Default::default()
        }
    }
}

/// A setting of a group, or a client quota.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct ClientSetting {
    /// The group's id; empty for a quota.
    pub group: String,
    /// The types and names of a quota's entity. An empty name is the default of its type.
    pub entity: Vec<Setting>,
    pub name: String,
    pub value: String,
    pub unknown_tagged_fields: TaggedFields,
}

impl ClientSetting {
    /// `None` for the setting of a group, and for an entity that Dohle does not support.
    pub fn quota_entity(&self) -> Option<QuotaEntity> {
        let parts = self
            .entity
            .iter()
            .map(|part| (part.name.as_str(), Some(part.value.as_str()).filter(|name| !name.is_empty())));
        QuotaEntity::parse(parts).ok()
    }

    /// Identifies the setting in messages, as in `producer_byte_rate of user 'alice'`.
    pub fn label(&self) -> String {
        let parts = self.entity.iter().map(|part| match part.value.as_str() {
            "" => format!("the default {}", part.name),
            name => format!("{} '{}'", part.name, name.escape_debug()),
        });
        match self.group.as_str() {
            "" => format!("{} of {}", self.name, Vec::from_iter(parts).join(", ")),
            group => format!("{} of group {}", self.name, group.escape_debug()),
        }
    }
}

/// A topic as the source has it.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct SourceTopic {
    pub name: String,
    /// Nil if the source has no topic ids.
    pub source_id: Uuid,
    /// For a failback: the local topic that becomes the mirror.
    pub local_id: Uuid,
    pub replication_factor: i16,
    /// The source's leader epoch of each partition.
    pub leader_epochs: Vec<i32>,
    /// All settings that follow the source.
    pub configs: Vec<Setting>,
    /// The initial state of partitions that have a start offset or fail back.
    pub partitions: Vec<MirrorPartition>,
    /// Copies the topic even if an earlier copy was made writable and then deleted.
    #[field(tag = 0)]
    pub is_copied_again: bool,
    pub unknown_tagged_fields: TaggedFields,
}

/// The durable state of a mirrored partition. How far it has been copied is not part of it: that is the end of its log.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct MirrorPartition {
    pub index: i32,
    /// Earlier records are not copied.
    pub start_offset: i64,
    /// Why copying has stopped until an operator resumes it.
    pub failure: Option<String>,
    /// Where the copied records ended at a failure or a stop.
    #[field(default = -1)]
    pub end_offset: i64,
    /// The operator has accepted a hole at `end_offset`.
    pub skips_hole: bool,
    /// The source's last known high watermark.
    #[field(default = -1)]
    pub source_end: i64,
    /// Everything that the source had at this time was copied.
    #[field(default = -1)]
    pub synced_ms: i64,
    /// The source may have removed tombstones before they were copied, so the logs have to be compared.
    pub needs_comparison: bool,
    /// The first leader epoch after the stop. All copied records have earlier ones.
    #[field(default = -1)]
    pub stop_epoch: i32,
    /// The producers whose open transactions the stop has aborted.
    pub aborted_producers: Vec<i64>,
    /// The markers of the stop are committed.
    pub is_sealed: bool,
    /// For a failback: the source never got the local records from this offset on whose epoch is below `rewind_epoch`.
    #[field(default = -1)]
    pub rewind_offset: i64,
    #[field(default = -1)]
    pub rewind_epoch: i32,
    /// The broker and the file that hold those records.
    pub set_aside: Option<String>,
    /// For a failback: the source never had the records below this offset, so its log start does not delete them here.
    pub keeps_below: i64,
    /// Where the log was last restarted, because the source had deleted the records before.
    pub restart_offset: i64,
    /// The source had deleted some of those while the mirror existed.
    pub has_skipped: bool,
    /// The log start offset when the last drill began.
    #[field(tag = 0)]
    pub drill_log_start: i64,
    /// The first offset that the last undone drill has written.
    #[field(tag = 1, default = -1)]
    pub drill_offset: i64,
    /// The first leader epoch of the last undone drill.
    #[field(tag = 2)]
    pub drill_epoch: i32,
    /// The first leader epoch after the last undone drill.
    #[field(tag = 3)]
    pub undo_epoch: i32,
    /// The source's high watermark at `synced_ms`. A log that ends below it has lost records since.
    #[field(tag = 4)]
    pub synced_offset: i64,
    /// The copy has had the policy `compact`, so it may lack superseded records, whatever its policy is now.
    #[field(tag = 5)]
    pub was_compacted: bool,
    pub unknown_tagged_fields: TaggedFields,
}

/// A leader's update of a mirrored partition.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct PartitionReport {
    pub topic_id: Uuid,
    /// The report is ignored unless this is the current epoch.
    pub leader_epoch: i32,
    /// The leader needs an epoch above this one.
    #[field(default = -1)]
    pub epoch_to_exceed: i32,
    pub partition: MirrorPartition,
    pub unknown_tagged_fields: TaggedFields,
}

/// An ACL, in the codes of [`crate::acl`].
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct MirrorAcl {
    pub resource_type: i8,
    pub resource_name: String,
    pub pattern_type: i8,
    pub principal: String,
    pub host: String,
    pub operation: i8,
    pub permission: i8,
    pub unknown_tagged_fields: TaggedFields,
}

impl MirrorAcl {
    /// `None` if a code is unknown, or valid only in filters.
    pub fn to_acl(&self) -> Option<Acl> {
        Some(Acl {
            resource_type: ResourceType::from_code(self.resource_type).filter(|it| *it != ResourceType::Any)?,
            resource_name: self.resource_name.clone(),
            pattern_type: PatternType::from_code(self.pattern_type)
                .filter(|it| matches!(it, PatternType::Literal | PatternType::Prefixed))?,
            principal: self.principal.clone(),
            host: self.host.clone(),
            operation: Operation::from_code(self.operation).filter(|it| *it != Operation::Any)?,
            permission: Permission::from_code(self.permission).filter(|it| *it != Permission::Any)?,
        })
    }
}
