//! All limits and timeouts of the proxy that are not configuration keys.

use std::time::Duration;

/// Largest body of one request; beyond it the answer is 413.
pub const BODY_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Bodies that are held at one time, all requests together; beyond it the answer is 429.
pub const BODIES_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Keys, values and headers of answers that are not sent yet, all together; beyond it the answer is 429.
pub const RESPONSES_BYTES_MAX: usize = 256 * 1024 * 1024;

/// The connection is closed if the client reads nothing of a response for this long.
pub const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a request waits until the instance's previous response is written, so that it can acknowledge that response.
pub const PREVIOUS_RESPONSE_WAIT: Duration = Duration::from_secs(1);

/// Of a body that is too large so much is read and dropped, so that its sender lives to see the answer.
pub const BODY_BYTES_DROPPED_MAX: usize = 256 * 1024 * 1024;

/// A body has this long, and longer the more of it has arrived.
pub const BODY_TIMEOUT: Duration = Duration::from_secs(10);

/// Slower bodies run out of time.
pub const BODY_BYTES_PER_SECOND_MIN: usize = 16 * 1024;

/// From the start of a request, or the end of the one before it on the connection, until its headers have arrived.
pub const HEADERS_TIMEOUT: Duration = Duration::from_secs(30);

/// Request line and headers; beyond it the answer is 431 or 414.
pub const HEADERS_BYTES_MAX: usize = 64 * 1024;

/// Number of headers; beyond it the answer is 431.
pub const HEADERS_MAX: usize = 100;

/// Open connections of all listeners; one more waits to be accepted.
pub const CONNECTIONS_MAX: usize = 4096;

/// Depth of arrays and objects in a body; Jackson's limit.
pub const JSON_DEPTH_MAX: usize = 1000;

/// Consumer instances; beyond it the answer is 429.
pub const INSTANCES_MAX: usize = 4000;

/// Reads that wait or gather records, or whose answers are not sent yet; beyond it the answer is 429.
pub const READS_IN_FLIGHT_MAX: usize = 2048;

/// Bytes of keys, values and headers in one answer, and the largest `max_bytes`.
pub const READ_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Records in one answer.
pub const READ_RECORDS_MAX: usize = 100_000;

/// Longest `timeout` of a read; a longer one is cut.
pub const READ_TIMEOUT_MAX: Duration = Duration::from_secs(60);

/// How long a read without a `timeout` of its own waits for the instance's first partitions, before its time begins.
pub const FIRST_ASSIGNMENT_WAIT_MAX: Duration = Duration::from_secs(30);

/// Records that an instance takes from the client library at once.
pub const POLL_RECORDS_MAX: usize = 100;

/// How long an instance that nobody reads from holds what it has fetched.
pub const HELD_IDLE_MAX: Duration = Duration::from_secs(5);

/// Bytes of one fetch of an instance.
pub const FETCH_BYTES_MAX: usize = 8 * 1024 * 1024;

/// What `fetch.min.bytes` may be; -1 asks for no more than a record.
pub const FETCH_BYTES_MIN: std::ops::RangeInclusive<i64> = -1..=10_000_000;

/// Bytes of a group's or an instance's name, of a topic pattern, and topics in one subscription.
pub const NAME_BYTES_MAX: usize = 255;
pub const PATTERN_BYTES_MAX: usize = 1000;
/// What a topic pattern is compiled to.
pub const PATTERN_COMPILED_BYTES_MAX: usize = 256 * 1024;
/// Backtracking steps of a topic pattern on one name.
pub const PATTERN_BACKTRACKS_MAX: usize = 20_000;
pub const SUBSCRIPTION_TOPICS_MAX: usize = 1000;

/// Kafka's limit for names of topics.
pub const TOPIC_BYTES_MAX: usize = 249;

/// The default of `consumer.auto.commit.interval.ms`.
pub const AUTO_COMMIT_INTERVAL: Duration = Duration::from_secs(5);

/// A shorter `consumer.auto.commit.interval.ms` is raised to this, because an idle instance wakes up once per interval.
pub const AUTO_COMMIT_INTERVAL_MIN: Duration = Duration::from_millis(100);

/// How long an instance that is closed may take to commit and to leave its group.
pub const LEAVE_TIMEOUT: Duration = Duration::from_secs(10);

/// How often idle instances are looked for.
pub const REAPER_INTERVAL: Duration = Duration::from_secs(1);

/// How long a request waits for a cluster that cannot be reached, unless `client.default.api.timeout.ms` says otherwise: not for the minute
/// that tools are given.
pub const CLUSTER_WAIT_MAX: Duration = Duration::from_secs(15);

/// How long the cluster may take to answer before the proxy counts as not ready.
pub const READY_WAIT_MAX: Duration = Duration::from_secs(5);

/// How long a record's topic may take to come into being.
pub const TOPIC_WAIT_MAX: Duration = Duration::from_secs(10);

/// When stopping: how long requests may take to end.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Open streams of records; beyond it the answer is 429.
pub const STREAMS_MAX: usize = 512;

/// Answers that a stream of records holds for a client that does not read them; beyond it no more records are read.
pub const STREAM_RESPONSES_MAX: usize = 16_384;

/// How long a stream may stay between two records. A record that has begun to arrive has the time of a body.
pub const STREAM_IDLE_MAX: Duration = Duration::from_secs(60);

/// How long a stream may live.
pub const STREAM_DURATION_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// Entries of one batch of records, and bytes of each one's id; beyond it the answer is 42208.
pub const BATCH_ENTRIES_MAX: usize = 1000;
pub const BATCH_ID_BYTES_MAX: usize = 80;

/// Topics whose configurations are asked for at a time.
pub const TOPICS_PER_PAGE: usize = 100;

/// Partitions in one page of a description.
pub const PARTITIONS_PER_PAGE: i32 = 2000;

/// Passwords, tokens and certificates that are remembered as accepted; beyond it the one that was not used for longest is forgotten.
pub const SESSIONS_MAX: usize = 1000;

/// A login without requests is forgotten after this time.
pub const SESSION_IDLE_MAX: Duration = Duration::from_mins(5);

/// How long a login is trusted before the cluster is asked again (`authentication.cache.ms`).
pub const SESSION_TRUSTED: Duration = Duration::from_secs(30);

/// Logins that the cluster is asked about for the first time, at once; others wait for their turn, and then get 429.
pub const NEW_SESSIONS_MAX: usize = 32;

/// Lines in the log about callers that are not let in, in one minute.
pub const REFUSAL_LINES_MAX: usize = 60;

/// The reason in such a line, which holds a stranger's text.
pub const REFUSAL_CHARS_MAX: usize = 500;

/// How often an instance that the cluster has refused tries again, before a read answers 401 or 403.
pub const REJOINS_MAX: u32 = 2;

/// Partitions that are offline or lack a replica, and that the console's first page names; it counts all.
pub const CONSOLE_PROBLEMS_MAX: usize = 100;

/// How long the console works on the preview of a change.
pub(crate) const CONSOLE_PLAN_TIMEOUT: Duration = Duration::from_secs(45);

/// How long a preview waits for a part that it can do without, such as the groups of a topic.
pub(crate) const CONSOLE_AFFECTED_TIMEOUT: Duration = Duration::from_secs(5);

/// The producers that a preview names.
pub(crate) const CONSOLE_AFFECTED_NAMED_MAX: usize = 5;

/// A preview names the producers that have written within this time.
pub(crate) const CONSOLE_ACTIVE_PRODUCER_MS: i64 = 300_000;

/// The topics whose messages the preview of a broker's retention counts.
pub(crate) const CONSOLE_PREVIEWED_TOPICS_MAX: usize = 200;

/// The attempts to apply a change whose results the console remembers.
pub(crate) const CONSOLE_ATTEMPTS_MAX: usize = 1000;

pub(crate) const CONSOLE_ATTEMPT_ID_BYTES_MAX: usize = 64;

/// How long the console waits for the record of a share group that it is to skip.
pub(crate) const CONSOLE_SHARE_FETCH_WAIT_MS: i32 = 3000;

/// The moves that the console lists in a dry run.
pub(crate) const CONSOLE_PLANNED_MOVES_MAX: usize = 1000;

/// Messages in one step of the console's search.
pub const CONSOLE_PAGE_MAX: usize = 100;

/// How long such a step reads before it answers with what it has.
pub const CONSOLE_STEP_TIME: Duration = Duration::from_secs(2);

/// Polls that a step may add to its time, for partitions that have not answered yet.
pub const CONSOLE_LATE_POLLS_MAX: u32 = 80;

/// Steps and other reads of the console that hold records at one time. Further ones wait.
pub const CONSOLE_SCANS_MAX: usize = 8;

/// What one fetch of the console takes of each partition: the more partitions, the less.
pub const CONSOLE_PARTITION_BYTES: std::ops::RangeInclusive<usize> = 32 * 1024..=1024 * 1024;

/// Of each key and value in the console's list of messages. The page asks for the rest when a message is opened.
pub const CONSOLE_PREVIEW_BYTES: usize = 1024;

/// Different schema ids that one request of the console looks up.
pub const CONSOLE_SCHEMA_LOOKUPS_MAX: usize = 500;

/// After so long without a schema, the console shows the messages undecoded.
pub const CONSOLE_SCHEMA_TIMEOUT: Duration = Duration::from_secs(10);

/// Transactional ids that the console lists, the open ones first; it counts all.
pub const CONSOLE_TRANSACTIONS_MAX: usize = 10_000;

/// Headers of an opened message that the console shows; it counts and searches all.
pub const CONSOLE_HEADERS_MAX: usize = 1000;

/// What it shows of their names and values together.
pub const CONSOLE_HEADERS_BYTES_MAX: usize = 256 * 1024;

/// The last records of a partition of `__consumer_offsets` that are read for the past of a group.
pub const CONSOLE_HISTORY_RECORDS_MAX: i64 = 200_000;

/// The last generations of a group that the console shows.
pub const CONSOLE_GENERATIONS_MAX: usize = 100;

/// Times in the past at which the lag of a group is worked out; each costs a ListOffsets.
pub const CONSOLE_LAG_POINTS: i64 = 60;

/// How long the console's checks wait for each response.
pub const CONSOLE_PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// A voter that the leader has not heard from for so long does not count for the majority.
pub const CONSOLE_VOTER_SILENCE: Duration = Duration::from_secs(5);

/// The largest key or value that the console decodes, or filters by its fields.
pub const CONSOLE_DECODED_BYTES_MAX: usize = 16 * 1024 * 1024;

/// A download ends once it has this size: the browser holds all of it before it saves the file.
pub const CONSOLE_DOWNLOAD_BYTES_MAX: usize = 1024 * 1024 * 1024;

/// Groups in one page of the console's list.
pub(crate) const CONSOLE_GROUPS_PAGE_MAX: usize = 1000;

/// Pages of groups that are computed at once. Further requests wait.
pub(crate) const CONSOLE_GROUP_LISTINGS_MAX: usize = 2;

/// Groups are described in chunks: the size of the first one, the largest size, and the partitions that a chunk should have.
pub(crate) const GROUP_CHUNK_FIRST: usize = 50;
pub(crate) const GROUP_CHUNK_MAX: usize = 1000;
pub(crate) const GROUP_CHUNK_PARTITIONS: usize = 20_000;

/// The JSON that the console encodes with a schema.
pub const CONSOLE_ENCODED_BYTES_MAX: usize = 1024 * 1024;

/// Requests that a standalone schema registry has passed to brokers at one time. Others wait.
pub(crate) const FORWARDED_REQUESTS_MAX: usize = 64;

/// How long it waits for a broker's response: longer than a broker tries to catch up and then to write.
pub(crate) const FORWARDING_TIMEOUT: Duration = Duration::from_secs(50);

/// Single sign-on sessions of one console. Beyond that, the least recently used one ends.
pub(crate) const OIDC_SESSIONS_MAX: usize = 1000;

/// Such sessions of one user.
pub(crate) const OIDC_SESSIONS_PER_USER_MAX: usize = 10;

/// The lifetime of a session, unless `oidc.session.max.ms` is set.
pub(crate) const OIDC_SESSION_DEFAULT: Duration = Duration::from_hours(12);

/// A session without requests ends after this time.
pub(crate) const OIDC_SESSION_IDLE_MAX: Duration = Duration::from_hours(1);

/// The time that a user has to authenticate at the identity provider.
pub(crate) const OIDC_SIGN_IN_TIME_MAX: Duration = Duration::from_mins(15);

/// Authorization codes that are exchanged at once. Further sign-ins get 429.
pub(crate) const OIDC_CODE_EXCHANGES_MAX: usize = 32;

/// An access token is refreshed this long before it expires, but not in the first half of its lifetime.
pub(crate) const OIDC_REFRESH_MARGIN_MAX: Duration = Duration::from_mins(1);

/// An access token with a longer lifetime is treated as if it had this one.
pub(crate) const OIDC_TOKEN_LIFETIME_MAX: Duration = Duration::from_hours(30 * 24);

/// The timeout of one request to the identity provider.
pub(crate) const OIDC_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The largest response of the identity provider.
pub(crate) const OIDC_RESPONSE_BYTES_MAX: usize = 256 * 1024;

/// The delay before a failed discovery or refresh is tried again.
pub(crate) const OIDC_RETRY_BACKOFF: Duration = Duration::from_secs(3);

/// How long a discovery document is cached.
pub(crate) const OIDC_DISCOVERY_TTL: Duration = Duration::from_hours(1);

/// The allowed clock skew for ID tokens, in seconds.
pub(crate) const OIDC_CLOCK_SKEW_S: i64 = 60;

/// The largest body of a change whose names are copied into its audit record.
pub(crate) const AUDITED_BODY_BYTES_MAX: usize = 256 << 10;

/// How long the console assumes that a user who may describe the cluster still may.
pub(crate) const PERMISSIONS_TRUSTED: Duration = Duration::from_secs(30);

/// How long credentials that one listener has refused wait for another listener, whose address may be out of the node's reach.
pub(crate) const FURTHER_ROUTE_TIMEOUT: Duration = Duration::from_secs(3);
