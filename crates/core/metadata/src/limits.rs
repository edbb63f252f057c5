//! The limits on requests to the controller, and on the contents of the metadata.

/// The maximum length of a topic name, which leaves space for a partition index in its directory name.
pub const TOPIC_NAME_BYTES_MAX: usize = 249;

/// The maximum number of partitions that one request may create, over all its topics.
pub const PARTITIONS_PER_REQUEST_MAX: usize = 10_000;

/// The maximum number of keys that one request may alter, over all its resources.
pub const CONFIG_CHANGES_PER_REQUEST_MAX: usize = 10_000;

/// The maximum length of a configuration value: that of a protocol string.
pub const CONFIG_VALUE_BYTES_MAX: usize = i16::MAX as usize;

/// The maximum length of a user name or a salt: that of a protocol string.
pub const USER_NAME_BYTES_MAX: usize = i16::MAX as usize;

/// The minimum (RFC 7677) and maximum SCRAM iterations. A client computes that many hashes for each authentication.
pub const SCRAM_ITERATIONS_MIN: i32 = 4096;
pub const SCRAM_ITERATIONS_MAX: i32 = 16384;

pub const CREDENTIAL_CHANGES_PER_REQUEST_MAX: usize = 10_000;

pub const ACL_CHANGES_PER_REQUEST_MAX: usize = 10_000;

pub const QUOTA_ENTITIES_PER_REQUEST_MAX: usize = 10_000;

pub const PRODUCER_IDS_PER_BLOCK: i64 = 1000;

/// The broker session timeout in simulations and tests. A node uses `broker.session.timeout.ms`.
pub const BROKER_SESSION_TIMEOUT_MS: i64 = 3_000;

/// Once a metadata change has this many records, deferrable work waits for the next. This leaves room to fence the largest broker.
pub const DECISION_RECORDS_ENOUGH: usize = 20_000;

/// The maximum number of leaders that one round of preferred elections moves.
pub const ELECTIONS_PER_BALANCE_MAX: usize = 1000;

/// The delay before the next round of preferred elections, after one that has hit [`ELECTIONS_PER_BALANCE_MAX`].
pub const BALANCE_CONTINUATION_MS: i64 = 1_000;

/// The default replication factor, if there are enough brokers.
pub const DEFAULT_REPLICATION_FACTOR: usize = 3;

/// The default `min.insync.replicas` of a topic that has at least [`DEFAULT_REPLICATION_FACTOR`] replicas.
pub(crate) const DEFAULT_MIN_ISR: usize = 2;

pub const ERROR_MESSAGE_BYTES_MAX: usize = 1000;

/// The maximum number of leader epochs that are skipped to reach the last epoch in a leader's log. A larger gap is treated as corruption.
pub const LEADER_EPOCHS_PASSED_OVER_MAX: i32 = 10_000;

pub const MIRRORS_MAX: usize = 100;
/// The maximum number of partitions of one mirror. A failover of all of them must fit into one entry of the metadata log.
pub const MIRROR_PARTITIONS_MAX: usize = 50_000;
pub const MIRROR_ACLS_MAX: usize = 20_000;
pub const MIRROR_CLIENT_SETTINGS_MAX: usize = 20_000;

/// The maximum number of delegation tokens in a cluster, and for one requester.
pub const DELEGATION_TOKENS_MAX: usize = 100_000;
pub const DELEGATION_TOKENS_PER_REQUESTER_MAX: usize = 25_000;

/// Total length of the owner, the requester and the renewers of one delegation token.
pub const DELEGATION_TOKEN_PRINCIPAL_BYTES_MAX: usize = 8 * 1024;

/// The maximum number of expired delegation tokens that one entry of the metadata log removes.
pub const DELEGATION_TOKENS_PER_SWEEP_MAX: usize = 1000;

/// The maximum number of groups with a configuration. A configuration outlives its group.
pub const CONFIGURED_GROUPS_MAX: usize = 100_000;

/// The maximum number of client metrics subscriptions. Every client is matched against each of them.
pub const CLIENT_METRICS_SUBSCRIPTIONS_MAX: usize = 1000;

/// The maximum length of a configured group id or subscription name: that of a protocol string.
pub const RESOURCE_NAME_BYTES_MAX: usize = i16::MAX as usize;

/// The maximum number of dynamic settings of one broker, or of the default. Their keys can contain arbitrary listener names.
pub const BROKER_CONFIGS_MAX: usize = 1000;

pub(crate) const BALANCER_EVENTS_MAX: i64 = 100;

/// Within this time, the balancer's steps of the same kind are counted in a single entry of its history.
pub(crate) const BALANCER_EVENT_WINDOW_MS: i64 = 600_000;

/// The compiled size of `policy.topic.name.pattern`, which the controller compiles for each request that creates topics.
pub(crate) const NAME_PATTERN_COMPILED_BYTES_MAX: usize = 256 << 10;

/// How many present and former log directories of a broker the metadata remember.
pub const DIRECTORY_HISTORY_MAX: usize = 128;
