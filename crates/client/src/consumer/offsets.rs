//! Types for offset commits.

use std::collections::BTreeMap;

use crate::cluster_metadata::TopicPartition;

/// The offset of the next record to consume, with the application's metadata.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OffsetAndMetadata {
    pub offset: i64,
    /// The leader epoch of the previous record; -1 if unknown.
    pub leader_epoch: i32,
    pub metadata: String,
}

impl OffsetAndMetadata {
    pub fn new(offset: i64) -> OffsetAndMetadata {
        OffsetAndMetadata {
            offset,
            leader_epoch: -1,
            metadata: String::new(),
        }
    }
}

/// Without an epoch: a commit that claims epoch 0 would look truncated after the first leader change.
impl Default for OffsetAndMetadata {
    fn default() -> OffsetAndMetadata {
        OffsetAndMetadata::new(0)
    }
}

/// The identity of a group member, for a producer that commits its offsets in a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupMetadata {
    pub group_id: String,
    /// The generation id; -1 if the partitions were assigned manually.
    pub generation: i32,
    /// Empty if the partitions were assigned manually.
    pub member_id: String,
    pub instance_id: Option<String>,
}

pub type Offsets = BTreeMap<TopicPartition, OffsetAndMetadata>;
