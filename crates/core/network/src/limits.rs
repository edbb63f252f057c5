//! The limits and timeouts of this crate.

use std::ops::RangeInclusive;
use std::time::Duration;

pub(crate) const IN_FLIGHT_PER_CONNECTION_MAX: usize = 64;

/// Requests up to this size are read into a buffer that the connection reuses; larger ones get their own allocation.
pub(crate) const SHARED_READ_BUFFER_BYTES: usize = 32 << 10;

/// Requests up to this size are copied out of the shared buffer, so that they do not keep it alive.
pub(crate) const COPIED_REQUEST_BYTES_MAX: usize = 4 << 10;

/// When the shared read buffer has less free space than this, a new buffer is allocated to avoid small reads.
pub(crate) const READ_BYTES_MIN: usize = 4 << 10;

/// The initial buffer size for a request that exceeds the shared read buffer. The buffer doubles as the bytes arrive.
pub(crate) const LARGE_REQUEST_BYTES_FIRST: usize = 1 << 20;

/// Under memory pressure, a partial request is evicted if it is idle for this long, arrives below the minimum rate, or waits too long for
/// memory.
pub(crate) const PARTIAL_REQUEST_IDLE_MAX: Duration = Duration::from_secs(1);
pub(crate) const PARTIAL_REQUEST_BYTES_PER_SECOND_MIN: f64 = 65_536.0;
pub(crate) const PARTIAL_REQUEST_MEMORY_WAIT_MAX: Duration = Duration::from_secs(15);

/// How often a request that waits for memory checks for stalled ones to evict.
pub(crate) const PARTIAL_REQUEST_RECHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Log lines for each kind of problem and address in one window; further ones are only counted.
pub(crate) const RATE_LIMITED_LINES_MAX: u64 = 10;
pub(crate) const RATE_LIMITED_LOG_WINDOW: Duration = Duration::from_secs(60);

/// Most pairs of problem and address that are counted separately.
pub(crate) const RATE_LIMITED_KINDS_MAX: usize = 1_000;

/// The highest receive low-water mark for a TLS request.
pub(crate) const RECEIVE_LOW_WATER_BYTES_MAX: usize = 256 << 10;
/// How long a request's receive low-water mark applies. It is far below [`PARTIAL_REQUEST_IDLE_MAX`].
pub(crate) const RECEIVE_LOW_WATER_TIMEOUT: Duration = Duration::from_millis(100);

/// A connection that stays silent for this long in the middle of a request is closed.
pub(crate) const MID_REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// No further request of a connection is started while this much of its responses waits to be written.
pub(crate) const UNWRITTEN_BYTES_MAX: usize = 1 << 20;

/// The maximum number of buffers in one vectored write.
pub(crate) const WRITE_PIECES_MAX: usize = 64;

/// Attempts to find an ephemeral port that is free on all addresses of a listener.
pub(crate) const FREE_PORT_TRIES: usize = 10;

/// Names sent by an unauthenticated client are truncated to this many characters in the log.
pub const UNAUTHENTICATED_TEXT_MAX: usize = 100;

/// Time limit for the TLS handshake and SASL authentication: several round trips with a client that may be busy.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(30);

/// The maximum number of unauthenticated connections; beyond it the oldest is closed. They are also limited to a quarter of all
/// connections.
pub(crate) const UNAUTHENTICATED_MAX: usize = 20_000;
/// With more unauthenticated connections than this, those older than the grace period are closed. A busy node needs seconds for the
/// handshakes of a reconnect storm.
pub(crate) const UNAUTHENTICATED_EVICTION_THRESHOLD: usize = 2_000;
pub(crate) const UNAUTHENTICATED_GRACE_PERIOD: Duration = Duration::from_secs(10);

/// SASL tokens up to this size are not charged to a budget; longer ones share [`TOKEN_BYTES`].
pub(crate) const SHORT_TOKEN_BYTES: usize = 8 << 10;
pub(crate) const TOKEN_BYTES: usize = 64 << 20;

/// How often the acceptor rereads `max.connections` while that limit is reached.
pub(crate) const CONNECTIONS_MAX_RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The next records are read from disk when fewer bytes than this remain to be written.
pub(crate) const READ_RECORDS_BELOW: usize = 16 << 10;

/// The default memory budget for requests, which `queued.max.request.bytes` overrides.
pub(crate) const REQUEST_BYTES: usize = 256 << 20;

/// The request memory budget of each connection to a controller listener. A single larger request may exceed it.
pub(crate) const CONTROLLER_CONNECTION_BYTES: usize = 32 << 20;

/// The limit on audit lines per kind, address and minute for actions that applications also perform: offset resets and fencing.
pub(crate) const AUDIT_LINES_MAX: u64 = 100;

/// The maximum number of partitions for which a connection tracks its last offset commit as a non-member.
pub(crate) const DIRECT_COMMITS_TRACKED_MAX: usize = 20_000;

/// Partitions for which a connection remembers a write with `acks=0`.
pub(crate) const UNACKNOWLEDGED_PARTITIONS_MAX: usize = 20_000;

/// A client id is cut to this length in the log line about an unsupported request.
pub(crate) const LOGGED_CLIENT_ID_CHARS_MAX: usize = 200;

/// Most resource names in a connection's authorization cache, and their maximum length.
pub(crate) const AUTHORIZATION_CACHE_NAMES_MAX: usize = 500;
pub(crate) const AUTHORIZATION_CACHE_NAME_BYTES_MAX: usize = 256;

/// Most quota accounts of a node, and how often idle ones are removed.
pub(crate) const QUOTA_ACCOUNTS_MAX: usize = 100_000;
pub(crate) const QUOTA_SWEEP_INTERVAL: Duration = Duration::from_secs(10);

/// The longest delay that fits in `throttle_time_ms`.
pub(crate) const THROTTLE_TIME_MAX: Duration = Duration::from_millis(i32::MAX as u64);

/// The longest throttle time of one request for `request_percentage`, and the largest debt: a stalled machine is not the client's fault
/// (KIP-124).
pub(crate) const REQUEST_TIME_THROTTLE_MAX: Duration = Duration::from_secs(1);
pub(crate) const REQUEST_TIME_DEBT_WINDOWS_MAX: f64 = 10.0;

/// The longest delay for a new connection over `connection_creation_rate`. One that would need more is closed after this time (KIP-612).
pub(crate) const CONNECTION_DELAY_MAX: Duration = Duration::from_secs(1);

/// The maximum number of rate-limited connections that are held open before being closed. Further ones are closed at once.
pub(crate) const REFUSED_CONNECTIONS_HELD_MAX: usize = 128;

/// The maximum number of node addresses that are exempt from the default IP quota.
pub(crate) const NODE_ADDRESSES_MAX: usize = 10_000;

/// The client's software name and version are each truncated to this length.
pub(crate) const SOFTWARE_BYTES_MAX: usize = 256;

/// Group members that one connection tracks, and the length of the group id and member id of each. A client has one; a proxy may have more.
pub(crate) const GROUP_MEMBERS_TRACKED_MAX: usize = 64;
pub(crate) const GROUP_MEMBER_ID_BYTES_TRACKED_MAX: usize = 1024;

/// The latency percentiles exported under Kafka's metric names cover the last one to two windows of this length.
pub(crate) const LATENCY_WINDOW: Duration = Duration::from_secs(60);

/// The maximum number of unsent responses that a connection times. Beyond it, the oldest is recorded as sent.
pub(crate) const TIMED_RESPONSES_MAX: usize = 256;

/// Request counts are tracked for API versions below this. A higher version, which only ApiVersions can have, counts as version 0.
pub(crate) const COUNTED_API_VERSIONS: usize = 32;

/// Responses such as Metadata need no permit below this many items, and are not charged to the memory budget below this many bytes.
pub(crate) const LARGE_RESPONSE_ITEMS_MIN: usize = 1_000;
pub(crate) const LARGE_RESPONSE_BYTES_MIN: usize = 16 << 10;

/// The memory budget, over all connections, for large unsent responses that list topics, groups and the like.
pub(crate) const LARGE_RESPONSES_BYTES: usize = 64 << 20;

/// While others wait for response memory, a client must read this much of a large response per period (64 KiB/s), or be disconnected.
pub(crate) const LARGE_RESPONSE_READ_PERIOD: Duration = Duration::from_secs(5);
pub(crate) const LARGE_RESPONSE_BYTES_PER_PERIOD_MIN: usize = 320 << 10;

/// The number of file descriptors reserved for other nodes: a sixteenth of those not used for logs, clamped to this range.
pub(crate) const FILES_RESERVED_FOR_NODES: RangeInclusive<usize> = 64..=2_048;

/// The length of a time slot in the client history. Rates are summed over [`CLIENT_SLOTS`] slots.
pub(crate) const CLIENT_SLOT_MS: i64 = 5_000;
pub(crate) const CLIENT_SLOTS: usize = 12;
pub(crate) const CLIENT_WINDOW_MS: i64 = CLIENT_SLOT_MS * CLIENT_SLOTS as i64;

/// The time between two Produce requests counts up to this length, so that a pause or a stall does not hide how a producer sends.
pub(crate) const WINDOW_STEP_MS_MAX: u64 = 1_000;

/// A producer allows only one request in flight if it has exactly one for this share of the time. Idempotent librdkafka does that for
/// each partition whose batches have several records.
pub(crate) const WINDOW_OF_ONE_PERCENT_MIN: i32 = 80;

/// A producer's use of its requests in flight is reported once it has been sending for this long within a time slot.
pub(crate) const WINDOW_OBSERVED_MS_MIN: u64 = 2_000;

/// The client history truncates client ids, users and resource names to this length.
pub(crate) const OBSERVED_NAME_BYTES_MAX: usize = 249;
pub(crate) const OBSERVED_SOFTWARE_BYTES_MAX: usize = 48;
pub(crate) const PROBLEM_DETAIL_BYTES_MAX: usize = 320;

/// The maximum number of rows, by client and topic, in the traffic table.
pub(crate) const CLIENT_TRAFFIC_ROWS_MAX: usize = 4_096;
/// How many client ids of one application get their own traffic statistics for a topic. Further ids are counted together.
pub(crate) const CLIENT_TRAFFIC_IDS_MAX: usize = 32;
pub(crate) const CLIENT_TRAFFIC_REPORTED_MAX: usize = 500;

/// The maximum number of rows in each of the two tables of client problems.
pub(crate) const CLIENT_PROBLEM_ROWS_MAX: usize = 1_024;
pub(crate) const CLIENT_PROBLEM_IDS_MAX: usize = 8;
pub(crate) const CLIENT_PROBLEMS_REPORTED_MAX: usize = 200;

/// How many separate series of occurrences are stored for one client problem. A gap of [`EPISODE_GAP_MS`] ends a series.
pub(crate) const EPISODES_MAX: usize = 4;
pub(crate) const EPISODE_GAP_MS: i64 = 120_000;

/// The number of partitions and topics at which a connection's counts are collected early.
pub(crate) const CONNECTION_COUNTS_MAX: usize = 1_024;

/// The number of connections that the observer collects before it yields to other tasks.
pub(crate) const COLLECTED_AT_ONCE_MAX: usize = 256;

/// The maximum number of authorization denials recorded for one connection in each [`CLIENT_SLOT_MS`] interval.
pub(crate) const DENIALS_PER_SLOT_MAX: u32 = 1_000;

/// The maximum number of partitions whose write load is tracked.
pub(crate) const LOAD_PARTITIONS_MAX: usize = 16_384;
pub(crate) const LOAD_PARTITIONS_REPORTED_MAX: usize = 3;

/// The number of top writers tracked per partition. A writer with more than a quarter of the bytes is always among them.
pub(crate) const PARTITION_WRITERS_MAX: usize = 4;
pub(crate) const WRITER_HALF_LIFE_MS: i64 = 30_000;

/// The maximum number of per-minute topic load samples. A minute with fewer than [`LOAD_SAMPLE_BYTES_MIN`] bytes is not sampled.
pub(crate) const LOAD_SAMPLES_MAX: usize = 8_192;
pub(crate) const LOAD_SAMPLE_BYTES_MIN: u64 = 128 << 10;

/// The maximum number of hosts recorded as having reached this broker at its advertised address.
pub(crate) const REACHING_HOSTS_MAX: usize = 1_024;

/// How long a remote client has to connect to an advertised loopback address before `dohle status` reports a problem.
pub(crate) const LOOPBACK_GRACE_MS: i64 = 3_000;

/// After this many failures in a series, `dohle status` reports a problem. Fewer rejected writes are a notice for [`RECENT_PROBLEM_MS`].
pub(crate) const REPEATED_PROBLEM_MIN: u64 = 3;
pub(crate) const RECENT_PROBLEM_MS: i64 = 300_000;

/// A connection that closes within this time counts as short-lived.
pub(crate) const SHORT_CONNECTION_MS: i64 = 10_000;

/// The thresholds for reporting connection and producer churn: the count per minute, and how many five-second intervals it must span. A
/// deployment opens many connections and creates many producers, but only briefly, and closes only the unused connections.
pub(crate) const SHORT_CONNECTION_RATE: (u64, usize) = (30, 3);
pub(crate) const EMPTY_CONNECTION_RATE: (u64, usize) = (300, 8);
pub(crate) const NEW_PRODUCER_RATE: (u64, usize) = (100, 11);
pub(crate) const THROTTLED_MICROS_RATE: (u64, usize) = (3_000_000, 1);

/// The threshold from which an error that clients expect or retry is recorded: the count per minute, and the intervals that it must span.
pub(crate) const PERSISTING_ERROR_RATE: (u64, usize) = (5, 4);
/// After that, such an error is a notice once it has occurred in so many five-second intervals.
pub(crate) const RETRIED_ERROR_SLOTS_MIN: usize = 6;
/// An error that clients do not retry is a finding once it has occurred in so many five-second intervals.
pub(crate) const RECURRING_ERROR_SLOTS_MIN: usize = 3;
/// The distinct errors and resources of one response that the client history records. The metrics count all.
pub(crate) const ERRORS_PER_RESPONSE_MAX: usize = 32;
/// The threshold for reporting records that arrive past their retention.
pub(crate) const EXPIRED_RECORD_RATE: (u64, usize) = (10, 1);

/// The denied changes of one request that the audit log describes. Denial records count the others.
pub(crate) const AUDITED_DENIED_CHANGES_MAX: usize = 100;

/// The failed partitions that the audit record of a partly successful change lists.
pub(crate) const AUDITED_FAILED_PARTITIONS_MAX: usize = 100;
