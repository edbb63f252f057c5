//! The crate's fixed limits. The configurable ones are in [`GroupConfig`](crate::GroupConfig).

/// A transaction is aborted early when its producer loses all connections, but only if its timeout is at most this long.
pub const DEAD_CLIENT_TIMEOUT_MS_MAX: i32 = 60_000;

/// The maximum number of members in a group, including pending members.
pub const MEMBERS_MAX: usize = 10_000;

/// A new member is removed if its first JoinGroup waits for this long, because its client may be gone.
pub const NEW_MEMBER_JOIN_TIMEOUT_MS: i64 = 5 * 60 * 1000;

/// The protocols offered by all members of a group may total this multiple of the record size limit, since only one protocol is stored.
pub const PROTOCOLS_PER_RECORD: usize = 8;

/// The memory usage of a protocol in addition to its name and metadata.
pub const PROTOCOL_OVERHEAD_BYTES: usize = 64;

/// The fixed memory usage of a member or pending member: its fields, its id and its map entries.
pub const MEMBER_OVERHEAD_BYTES: usize = 1024;

/// The maximum length of the client id or instance id that prefixes the UUID in a member id.
pub const MEMBER_ID_PREFIX_BYTES_MAX: usize = 255;

/// The approximate maximum number of records that one expiry sweep writes. A later sweep does the rest.
pub const SWEEP_RECORDS_MAX: usize = 10_000;

/// An upper bound on the size of an offset record without its strings.
pub const OFFSET_RECORD_OVERHEAD_BYTES: usize = 64;

/// The memory usage of a subscribed topic name in addition to its bytes.
pub const TOPIC_NAME_OVERHEAD_BYTES: usize = 48;

/// The memory usage of an assigned partition in a consumer group: in a target, in a current assignment and in the index of holders.
pub const ASSIGNED_PARTITION_BYTES: usize = 128;

/// Upper bounds on the size of a current assignment record: the fixed part without the key's strings, each topic, and each partition. A
/// topic counts twice, as it may be both assigned and pending revocation.
pub const ASSIGNMENT_RECORD_BYTES: usize = 32;
pub const ASSIGNMENT_RECORD_TOPIC_BYTES: usize = 56;
pub const ASSIGNMENT_RECORD_PARTITION_BYTES: usize = 8;

/// After an assignment, a group waits (members + partitions) / this many ms, so that the joins of a large group are assigned together.
pub const ASSIGNED_ITEMS_PER_MS: usize = 200;

/// With at least this many members and partitions, a consumer group is assigned at most once in [`LARGE_ASSIGNMENT_INTERVAL_MS`], as in
/// Kafka: each new target costs a record and a heartbeat for every member.
pub const LARGE_ASSIGNMENT_ITEMS: usize = 5_000;
pub const LARGE_ASSIGNMENT_INTERVAL_MS: i64 = 1_000;

/// After hashing its topics' metadata, a consumer group waits (partitions / this value) ms before it hashes them again.
pub const HASHED_PARTITIONS_PER_MS: i64 = 100;

/// After resolving a regex, a consumer group waits (topics in the cluster / this value) ms before it resolves the regex again.
pub const REGEX_TOPICS_PER_MS: usize = 10;

pub const ERROR_MESSAGE_BYTES_MAX: usize = 2_048;

/// The maximum number of requests for one transactional id that wait for its previous transaction to complete.
pub const PARKED_REQUESTS_MAX: usize = 64;

/// How long a transactional request may wait before it fails with the retriable CONCURRENT_TRANSACTIONS.
pub const PARKED_MS_MAX: i64 = 1_000;

/// The back-off before a failed transaction marker is sent again.
pub const MARKER_RETRY_MS: i64 = 100;

/// The longest delay before a CompleteCommit or CompleteAbort record is written. The delay lets them be batched.
pub const ENDED_UNWRITTEN_MS_MAX: i64 = 1_000;

/// The maximum number of transactional ids that one expiry sweep removes. A later sweep does the rest.
pub const EXPIRED_IDS_MAX: usize = 10_000;

/// A full shard evicts one in this many of its transactional ids at once.
pub const EVICTED_IDS_ONE_IN: usize = 100;

/// How long the coordinator tracks which connection an idle transactional id last used. TCP gives up on a delayed request much sooner.
pub const CONNECTIONS_REMEMBERED_MS: i64 = 3_600_000;

pub const SHARE_PARTITIONS_PER_SHARD_MAX: usize = 100_000;

/// Upper bounds on the size of a partition, and of a topic without its name, in the record that lists a share group's partitions.
pub const SHARE_PARTITION_BYTES: usize = 20;
pub const SHARE_TOPIC_OVERHEAD_BYTES: usize = 48;

/// Upper bounds on the encoded size of a state batch, and of a share snapshot without its batches and group id.
pub const SHARE_STATE_BATCH_BYTES: usize = 20;
pub const SHARE_RECORD_OVERHEAD_BYTES: usize = 128;

/// Kafka's limit for the id that a share consumer chooses.
pub const SHARE_MEMBER_ID_CHARS_MAX: usize = 36;

/// The longest time that a share group join waits for its partitions' state. It never waits more than half a heartbeat interval.
pub const SHARE_JOIN_WAIT_MS_MAX: i64 = 10_000;

/// Back-off after the share coordinator has failed to initialize or delete state.
pub const SHARE_STATE_RETRY_MS: i64 = 1_000;

/// The maximum number of admin requests for one share group that wait for the share coordinator.
pub const SHARE_WAITERS_MAX: usize = 1_000;

/// The limits on a Streams group's subtopologies, their id length and their tasks. They keep a member's tasks within a 1 MiB record.
pub const SUBTOPOLOGIES_MAX: usize = 2_048;
pub const SUBTOPOLOGY_ID_BYTES_MAX: usize = 64;
pub const STREAMS_TASKS_MAX: u64 = 50_000;

/// The memory limit for a Streams group's topology, which stays in memory as long as the group exists, even without members.
pub const TOPOLOGY_BYTES_MAX: usize = 8 << 20;

/// The limit on input topics, summed over all tasks of a Streams group. It bounds the endpoint list in heartbeat responses.
pub const STREAMS_TASK_INPUTS_MAX: u64 = 1_000_000;

/// The memory usage of an active or standby task: its entries in the target, the current assignment and the index of holders.
pub const STREAMS_TASK_BYTES: usize = 256;

/// A client id, member id or reason in an event is cut to this length.
pub const EVENT_TEXT_BYTES_MAX: usize = 255;

/// The maximum number of group events that one request or timer tick emits. Beyond it, each new event replaces the last one.
pub const EVENTS_PER_DECISION_MAX: usize = 10_000;

/// The members of a group that `dohle explain` lists, and the topics or assignors that it lists for one member or transaction.
pub const REPORTED_MEMBERS_MAX: usize = 100;
pub const REPORTED_NAMES_MAX: usize = 8;

/// The maximum number of events that a broker stores for one group. [`HISTORY_BYTES_MAX`] limits their memory over all groups.
pub const HISTORY_EVENTS_PER_GROUP_MAX: usize = 500;
pub const HISTORY_BYTES_MAX: usize = 6 << 20;

/// The maximum number of rebalance problems, and of partition problems, reported for one group.
pub const PROBLEMS_PER_GROUP_MAX: usize = 8;

/// The window in which a group's rebalances are counted. It fits two rebalances at the default `max.poll.interval.ms`.
pub const REBALANCE_WINDOW_MS: i64 = 15 * 60_000;

/// A client that repeatedly caused rebalances is reported as a problem for at least this long after the last rebalance.
pub const REBALANCE_QUIET_MS_MIN: i64 = 2 * 60_000;

/// A member that rejoins within this time after a change of its group is reacting to that change, and is not blamed for the rebalance.
pub const REBALANCE_FOLLOW_UP_MS: i64 = 60_000;

/// Rebalance requests within this time count as one.
pub const REBALANCE_TOGETHER_MS: i64 = 1_000;

/// The time between two lag samples while a group has records to read. Otherwise [`LAG_QUIET_INTERVAL_MS`] applies.
pub const LAG_INTERVAL_MS: i64 = 5_000;
pub const LAG_QUIET_INTERVAL_MS: i64 = 15_000;

/// The lag sampling interval in ms is at least the broker's total of groups, members and partitions divided by this value.
pub const LAG_ITEMS_PER_MS: i64 = 2;

/// The maximum number of record timestamps that are read from logs in one round of lag sampling.
pub const LAG_READS_PER_ROUND_MAX: usize = 1_000;

/// The maximum number of lag samples, of 24 bytes each, over all groups of a broker. Each group keeps at least four.
pub const LAG_POINTS_MAX: usize = 200_000;
pub const LAG_POINTS_PER_GROUP_MAX: usize = 240;

/// The maximum number of groups whose lag samples are retained after they were deleted or moved to another coordinator.
pub const LAG_RETIRED_GROUPS_MAX: usize = 5_000;

/// The memory limit for the history of when each group's lag problems began and ended.
pub const LAG_NOTE_BYTES_MAX: usize = 2 << 20;

/// The maximum number of topics per group for which missed records are counted.
pub const LAG_LOSSES_PER_GROUP_MAX: usize = 100;

pub const LAG_REPORTED_PARTITIONS_MAX: usize = 20;

/// How long a committed offset may stay unchanged with records to read before that is a problem. It can grow to [`LAG_STALL_MS_MAX`].
pub const LAG_STALL_MS: i64 = 30_000;
pub const LAG_STALL_MS_MAX: i64 = 30 * 60_000;

/// A long transaction sets a partition's rhythm for this many times its own duration.
pub const TRANSACTION_RHYTHM_PERIODS: i64 = 5;

/// A gap between two lag samples counts at most this much towards a stall, because the broker itself may have been stalled.
pub const LAG_SAMPLE_GAP_MS_MAX: i64 = 2 * 60_000;

/// A partition's stall time is reset once it has had no owner for this long.
pub const LAG_UNOWNED_MS_MAX: i64 = 60_000;

/// A consumer that leaves records unfetched for this long counts as not fetching.
pub const LAG_FETCH_IDLE_MS: i64 = 15_000;

/// Lag below this time is normal for a healthy consumer between two commits.
pub const LAG_NOTICEABLE_MS: i64 = 10_000;

/// The trend of a lag is its change over this time.
pub const LAG_TREND_SPAN_MS: i64 = 30_000;

/// A group without members counts as active for this long after a commit.
pub const LAG_ACTIVE_MS: i64 = 5 * 60_000;

/// A lagging group is reported at an earlier stage if retention will delete its next unread record within this time.
pub const LAG_RETENTION_SOON_MS: i64 = 3_600_000;

/// The offset resets that a broker remembers of one group, and the partitions that it remembers of one reset.
pub const RESETS_PER_GROUP_MAX: usize = 10;
pub const RESET_PARTITIONS_MAX: usize = 2_000;

/// The memory for the offset resets of all groups of a broker.
pub const RESET_BYTES_MAX: usize = 8 << 20;

/// The partitions that the message about a reset names.
pub const RESET_NAMED_PARTITIONS_MAX: usize = 4;

/// The latest additions of partitions that a broker remembers.
pub const PARTITION_ADDITIONS_MAX: usize = 2_000;

/// A partition that has a committed offset at its first sample is checked for a skipped start only this long after it was added.
pub const LAG_NEW_PARTITION_MS: i64 = 60_000;
