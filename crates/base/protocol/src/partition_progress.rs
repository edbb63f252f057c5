//! What a partition's leader reports to a group coordinator that measures the lag of its groups.
//!
//! Request and response travel as a tagged field of ListOffsets, through [`crate::node_report::attach`]. Only nodes may ask.

use crate::Message;
use crate::cluster_observations::PartitionAborts;
use crate::wire::TaggedFields;

/// An age or a time left that is not known, or does not apply.
pub const UNKNOWN: i64 = -1;

/// The age at an offset from which on there are only transaction markers and aborted records.
pub const NOTHING_TO_READ: i64 = -2;

#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0", flexible = "0+")]
pub struct ProgressRequest {
    pub partitions: Vec<WantedPartition>,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct WantedPartition {
    pub topic: String,
    pub partition: i32,
    /// The offsets that groups read next, ascending.
    pub offsets: Vec<i64>,
    /// Those of them whose age is wanted, ascending. Each costs a read of the log.
    pub aged_offsets: Vec<i64>,
    #[field(tag = 0)]
    pub with_aborts: bool,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(versions = "0", flexible = "0+")]
pub struct ProgressResponse {
    /// In the order of the request.
    pub partitions: Vec<PartitionProgress>,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct PartitionProgress {
    pub error_code: i16,
    pub log_start_offset: i64,
    pub last_stable_offset: i64,
    pub high_watermark: i64,
    /// The producer whose open transaction holds back the last stable offset; -1 if there is none.
    #[field(default = -1)]
    pub open_producer_id: i64,
    /// How long that transaction has been open.
    pub open_ms: i64,
    /// The topic's `retention.ms`; -1 if records do not expire.
    #[field(default = -1)]
    pub retention_ms: i64,
    /// The wanted offsets that are below the high watermark, ascending.
    pub offsets: Vec<OffsetAge>,
    /// Whether `readers` has every consumer that has fetched recently. It has not if they are too many, or may read from followers.
    pub has_all_readers: bool,
    pub readers: Vec<PartitionReader>,
    pub skips: Vec<SkippedRange>,
    /// A leader knows only its own readers, so `readers` may lack those of other epochs. -1 from a release before 0.8.0.
    #[field(tag = 0, default = -1)]
    pub leader_epoch: i32,
    /// One entry if it was wanted, and the log has aborted transactions.
    #[field(tag = 1)]
    pub aborts: Vec<PartitionAborts>,
    pub unknown_tagged_fields: TaggedFields,
}

#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct OffsetAge {
    pub offset: i64,
    /// The time since the first record from there on arrived, or since its timestamp if that is not known;
    /// [`UNKNOWN`] or [`NOTHING_TO_READ`].
    pub age_ms: i64,
    /// How soon retention can delete that record; [`UNKNOWN`] if it never does, or the record is only in tiered storage.
    pub expires_in_ms: i64,
    /// How old the record's timestamp was when it arrived. Retention counts from the timestamp.
    #[field(tag = 0)]
    pub age_on_arrival_ms: i64,
    pub unknown_tagged_fields: TaggedFields,
}

/// A connection on which a consumer has fetched records.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct PartitionReader {
    /// [`crate::placement::java_hash`] of its client id.
    pub client_hash: i32,
    /// The offset after the last record that it got.
    pub next_offset: i64,
    /// The time since then.
    pub idle_ms: i64,
    /// The offset of its first fetch that returned records.
    #[field(tag = 0, default = -1)]
    pub first_offset: i64,
    /// Its [isolation level](crate::group_observations::isolation).
    #[field(tag = 1)]
    pub isolation: i8,
    pub unknown_tagged_fields: TaggedFields,
}

/// A consumer's offset was out of range, and it went on at a higher one.
#[derive(Debug, Clone, PartialEq, Message)]
#[message(flexible = "0+")]
pub struct SkippedRange {
    pub client_hash: i32,
    pub from_offset: i64,
    pub to_offset: i64,
    pub ago_ms: i64,
    pub unknown_tagged_fields: TaggedFields,
}
