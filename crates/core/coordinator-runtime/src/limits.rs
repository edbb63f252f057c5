//! The limits and timeouts of this crate.

use std::time::Duration;

/// Groups in one partition of `__consumer_offsets`.
pub(crate) const GROUPS_PER_SHARD_MAX: usize = 10_000;

/// Committed offsets in one partition of `__consumer_offsets`, of all its groups together.
pub(crate) const OFFSETS_PER_SHARD_MAX: usize = 200_000;

/// Time to reconnect for a consumer whose connection closed after its join was parked.
pub(crate) const PARKED_JOIN_GRACE_MS: i32 = 1_000;

/// A group or a transactional id that is too large is logged once in this interval, and so many of them in all.
pub(crate) const LIMIT_WARNING_INTERVAL: Duration = Duration::from_secs(60);
pub(crate) const LIMIT_WARNINGS_MAX: usize = 10;

/// Minimum time between two warnings that `transactional.id.max.per.partition` is reached.
pub(crate) const TRANSACTIONAL_ID_WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Open transactions in one request to a coordinator.
pub(crate) const TRANSACTIONS_PER_LOOKUP_MAX: usize = 10_000;

/// A coordinator refuses to search its logs if it cannot catch up with the controller's metadata within this time.
pub(crate) const LOOKUP_CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);

/// The coordinator may have to read its logs for the response.
pub(crate) const TRANSACTION_LOOKUP_TIMEOUT: Duration = Duration::from_secs(120);

/// Time between two checks whether a disconnected client has reconnected.
pub(crate) const RECONNECT_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Consecutive failed checks before a client is considered gone. librdkafka waits up to 10 s before it reconnects
/// (`reconnect.backoff.max.ms`), and the Java client as long for an unresponsive broker (`socket.connection.setup.timeout.ms`).
pub(crate) const RECONNECT_CHECKS_MAX: usize = 3;

/// Transactions in one WriteTxnMarkers request.
pub(crate) const MARKERS_PER_REQUEST_MAX: usize = 1_000;

/// WriteTxnMarkers requests in flight to one broker.
pub(crate) const MARKER_REQUESTS_MAX: usize = 8;

/// After this timeout a WriteTxnMarkers request is retried on a new connection.
pub(crate) const MARKER_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a scrape waits for the end offsets of other brokers. Prometheus gives up after 10 s by default.
pub(crate) const LAG_LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// Memory for the members of all groups on this broker. Further joins are rejected.
pub(crate) const GROUP_MEMBER_BYTES_MAX: usize = 512 << 20;

pub(crate) const SHARD_REPLIES_MAX: usize = 100_000;

/// Partitions that one kind of coordinator loads at the same time.
pub(crate) const SHARD_LOADS_MAX: usize = 2;

/// Back-off before a shard is reloaded after a failed write.
pub(crate) const SHARD_RELOAD_BACKOFF: Duration = Duration::from_secs(1);

/// A coordinator's batch that would be larger than this uncompressed is skipped when it is loaded.
pub(crate) const SHARD_BATCH_BYTES_DECOMPRESSED_MAX: usize = 64 << 20;

/// Bytes of a coordinator's batch that are reserved for the framing of one decision's records.
pub(crate) const SHARD_BATCH_OVERHEAD_BYTES: usize = 1024;

/// Verification requests in flight to one broker, each on its own connection.
pub(crate) const VERIFICATION_REQUESTS_MAX: usize = 8;

/// Transactions in one verification request.
pub(crate) const TRANSACTIONS_PER_VERIFICATION_MAX: usize = 1_000;

/// Timeout of a verification request. The coordinator may hold it until the previous transaction has completed.
pub(crate) const VERIFICATION_TIMEOUT: Duration = Duration::from_secs(10);

/// A marker that is not committed within this time gets a timeout error, and its sender retries.
pub(crate) const MARKER_COMMIT_WAIT_MAX: Duration = Duration::from_secs(5);

/// How long a marker that is not committed may delay the responses to other markers. It is then resent where it delays no new ones.
pub(crate) const MARKER_FIRST_WAIT: Duration = Duration::from_millis(500);

/// Lags that one scrape of the metrics may hold; further ones are counted, not shown.
pub(crate) const GROUP_LAGS_PER_SCRAPE_MAX: usize = 10_000;

/// Groups with longer names have no lag in the metrics.
pub(crate) const GROUP_LABEL_BYTES_MAX: usize = 256;

/// A client that takes over the same transactional id again within this time gets no further audit line, for so many ids at most.
pub(crate) const TAKEOVER_REPEAT_INTERVAL: Duration = Duration::from_secs(3600);
pub(crate) const TAKEOVERS_TRACKED_MAX: usize = 100_000;

/// The transactional ids whose client a coordinator remembers, to name it when it aborts a transaction.
pub(crate) const TRANSACTIONAL_CLIENTS_MAX: usize = 8_192;

/// Batches of share state operations in flight to one local shard, and to one other broker, each of those on its own connection.
pub(crate) const SHARE_STATE_BATCHES_PER_SHARD_MAX: usize = 2;
pub(crate) const SHARE_STATE_BATCHES_PER_BROKER_MAX: usize = 8;

/// The size of such a batch. An operation counts 1, or more if it or its response may be large.
pub(crate) const SHARE_STATE_BATCH_WEIGHT_MAX: usize = 1_000;

/// Operations that wait for one shard or broker. Further ones back off.
pub(crate) const SHARE_STATE_WAITING_MAX: usize = 100_000;

/// Back-off before a share state operation is retried.
pub(crate) const SHARE_STATE_BACKOFF_MIN: Duration = Duration::from_millis(2);
pub(crate) const SHARE_STATE_BACKOFF_MAX: Duration = Duration::from_millis(250);

/// How long a request waits for the creation or the first load of an internal topic, and how often it checks the load.
pub(crate) const NEW_TOPIC_WAIT_MAX: Duration = Duration::from_secs(5);
pub(crate) const NEW_TOPIC_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Log lines about rebalances within the window: of all groups, and of one.
pub(crate) const GROUP_LOG_WINDOW_MS: i64 = 60_000;
pub(crate) const GROUP_LOG_LINES_MAX: usize = 600;
pub(crate) const GROUP_LOG_LINES_PER_GROUP_MAX: usize = 60;

/// A client that is closed after leaving its group closes its connection within this time.
pub(crate) const DEPARTURE_CLOSE_MS: i64 = 5_000;

/// The connections that are watched because a member has just joined or left on them.
pub(crate) const MEMBER_CONNECTIONS_MAX: usize = 10_000;

/// Groups, members and partitions that are copied under one lock of a shard, and that are sampled together.
pub(crate) const LAG_PAGE_ITEMS: usize = 1_000;
pub(crate) const LAG_BATCH_ITEMS: usize = 20_000;

/// How long a sample of the lag serves scrapes and tools, for each group, member and partition in it.
pub(crate) const LAG_FRESH_PER_ITEM: Duration = Duration::from_micros(200);

/// How long a request waits for a new sample. It is short, because a leader that does not respond must not make this broker look slow.
pub(crate) const LAG_REFRESH_WAIT: Duration = Duration::from_millis(300);

/// The time from the first activity of a group to the first sample.
pub(crate) const LAG_START_DELAY: Duration = Duration::from_secs(1);

/// Threads that read logs for the lag of groups.
pub(crate) const PROGRESS_READERS_MAX: usize = 2;

/// Problems of one kind in the response to a tool.
pub(crate) const GROUP_PROBLEMS_PER_KIND_MAX: usize = 1_000;

/// The groups without members that a broker reports as running.
pub(crate) const SELF_ASSIGNED_GROUPS_MAX: usize = 10_000;

/// The partitions and topics in the lag scopes of one response.
pub(crate) const LAG_SCOPE_ITEMS_MAX: usize = 50_000;
