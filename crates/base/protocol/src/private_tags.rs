//! The tagged fields that Dohle adds to Kafka's messages. Kafka's own tags count from 0, and its decoders skip unknown ones.
//!
//! A tag is unique within its struct, and is never reused. Stored records declare their tags, from 10000 on, in the structs of
//! [`crate::coordinator_records`] and [`crate::transaction_records`].

/// In a partition of DeleteShareGroupState: the highest state epoch that the deletion applies to.
pub const DELETE_EPOCH: u32 = 10_000;
/// In a marker of WriteTxnMarkers: the time at which the transaction was decided.
pub const DECISION_TIME: u32 = 20_000;
/// In a WriteTxnMarkers request: how many milliseconds the leader may wait for the markers to be committed (uint32).
pub const COMMIT_WAIT: u32 = 20_000;
/// In a node's CreateTopics request for an internal topic: the configured replication factor (int16).
pub const CONFIGURED_FACTOR: u32 = 20_000;
/// In DescribeLogDirs and DescribeQuorum: a request for a [node report](crate::node_report), or the report.
pub const NODE_REPORT: u32 = 20_000;
/// In a partition of a DeleteRecords request: the [gaps](crate::lost_records) to accept.
pub const ACCEPTED_GAPS: u32 = 20_000;
/// In a partition of a DeleteRecords response: the error message, in UTF-8. Kafka has no field for it.
pub const ERROR_MESSAGE: u32 = 20_000;
/// In a partition of a Fetch response to a follower: the tombstone offset (int64), if the fetch is below it. From 0.8.0 on, the offset
/// up to which the leader has compacted its log (int64) follows.
pub const TOMBSTONE_OFFSET: u32 = 20_037;
/// In a follower's Fetch request and its response: no content, and the session is pipelined. In a partition of that request: flags (int8).
/// In a partition of that response: the offset after its records (int64).
pub const PIPELINE: u32 = 20_050;
/// In a BrokerHeartbeat request: the reports on the broker's replicas.
pub const REPLICA_REPORTS: u32 = 20_001;
/// In a BrokerHeartbeat request or response: the static configs.
pub const STATIC_CONFIGS: u32 = 20_002;
/// In a BrokerHeartbeat request: the synced replicas.
pub const SYNCED_REPLICAS: u32 = 20_003;
/// In a BrokerHeartbeat request: the fenced brokers (int32 each) with which the sender shares no log that it has not synced since.
pub const SYNCED_FOR_BROKERS: u32 = 20_042;
/// In a BrokerHeartbeat request: the changes of the sender's superseded logs.
pub const SUPERSEDED_LOGS: u32 = 20_043;
/// In an AlterPartition request: the proposed log start offsets.
pub const LOG_STARTS: u32 = 20_032;
/// In a partition of an AlterPartition request: the next leader (int32), which ends a hand-over.
pub const NEXT_LEADER: u32 = 20_033;
/// In a partition of an AlterPartition request: the leader releases the ELR. In a partition of its response: it has yet to. No content.
pub const ELR_RELEASE: u32 = 20_034;
/// In a BrokerHeartbeat request: the static configs of a broker with the controller role.
pub const COMBINED_STATIC_CONFIGS: u32 = 20_040;
/// In DescribeCluster: a request for the [security state](crate::security_state), or that state.
pub const SECURITY_STATE: u32 = 20_041;
