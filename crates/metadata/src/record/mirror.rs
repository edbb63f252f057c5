//! Records of mirrors.

use dohle_protocol::Message;
use dohle_protocol::messages::alter_mirror::{MirrorAcl, MirrorLink, MirrorPartition};
use dohle_protocol::messages::mirror::TopicState;
use dohle_protocol::wire::TaggedFields;
use uuid::Uuid;

/// Creates or replaces a mirror.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0", flexible = "0+")]
pub struct MirrorRecord {
    pub link: MirrorLink,
    /// The ACLs that the mirror has created, and deletes when the source does.
    pub acls: Vec<MirrorAcl>,
    pub unknown_tagged_fields: TaggedFields,
}

/// Removes a mirror with the state of its topics and partitions.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0", flexible = "0+")]
pub struct RemoveMirrorRecord {
    pub name: String,
    pub unknown_tagged_fields: TaggedFields,
}

/// A topic belongs to a mirror. After a stop this outlasts the topic, so that it is not copied again.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0", flexible = "0+")]
pub struct MirrorTopicRecord {
    pub name: String,
    pub topic_id: Uuid,
    pub mirror: String,
    /// The topic's id at the source; nil if it has none.
    pub source_id: Uuid,
    pub created_ms: i64,
    /// A [`TopicState`].
    pub state: i8,
    pub unknown_tagged_fields: TaggedFields,
}

impl MirrorTopicRecord {
    pub fn state(&self) -> TopicState {
        TopicState::from_code(self.state)
    }
}

/// Replaces the state of a mirrored partition.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0", flexible = "0+")]
pub struct MirrorPartitionRecord {
    pub topic_id: Uuid,
    pub partition: MirrorPartition,
    pub unknown_tagged_fields: TaggedFields,
}

/// Raises the leader epoch by any amount, and the partition epoch by one. The leader stays.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0", flexible = "0+")]
pub struct LeaderEpochRecord {
    pub topic_id: Uuid,
    pub partition_index: i32,
    pub leader_epoch: i32,
    pub unknown_tagged_fields: TaggedFields,
}
