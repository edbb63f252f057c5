//! Every bound of this crate, in one place.

use std::time::Duration;

/// Requests of one connection that may be in the works together.
pub(crate) const IN_FLIGHT_PER_CONNECTION_MAX: usize = 64;

/// Requests up to this size are gathered in a buffer that serves the connection's next requests too; larger ones get their own memory.
pub(crate) const SHARED_READ_BUFFER_BYTES: usize = 32 << 10;

/// Requests up to this size are copied out of the shared buffer, so that they do not keep it alive.
pub(crate) const COPIED_REQUEST_BYTES_MAX: usize = 4 << 10;

/// With less room than this left in the shared buffer, a new one is begun instead of reading in small pieces.
pub(crate) const READ_BYTES_MIN: usize = 4 << 10;

/// Memory for a request beyond the shared buffer grows from this size, by doubling, as its bytes arrive.
pub(crate) const LARGE_REQUEST_BYTES_FIRST: usize = 1 << 20;

/// A large request that is arriving keeps its memory, however much others need it, unless its client is silent for so long or slower than this;
/// and so long where it cannot go on for lack of memory itself.
pub(crate) const ARRIVAL_SILENCE_MAX: Duration = Duration::from_secs(1);
pub(crate) const ARRIVAL_BYTES_PER_SECOND_MIN: f64 = 65_536.0;
pub(crate) const ARRIVAL_WAIT_MAX: Duration = Duration::from_secs(15);

/// Who waits for memory looks this often whether others do not come on.
pub(crate) const ARRIVAL_LOOK_PAUSE: Duration = Duration::from_millis(250);

/// Lines in the log about connections from one address with the same trouble, in this time; further ones are counted.
pub(crate) const COMPLAINT_LINES_MAX: u64 = 10;
pub(crate) const COMPLAINTS_COUNTED: Duration = Duration::from_secs(60);

/// Addresses and kinds of trouble that are told apart in that.
pub(crate) const COMPLAINT_KINDS_MAX: usize = 1_000;

/// So much of an encrypted request wakes its connection at once, during so long after the first wait for it. The second is far below
/// [`ARRIVAL_SILENCE_MAX`].
pub(crate) const GATHERED_BYTES_MAX: usize = 256 << 10;
pub(crate) const GATHERING_MAX: Duration = Duration::from_millis(100);

/// A connection that stays silent for this long in the middle of a request is closed.
pub(crate) const HALF_REQUEST_SILENCE_MAX: Duration = Duration::from_secs(30);

/// No further request of a connection is begun while this much of its answers waits to be written.
pub(crate) const UNWRITTEN_BYTES_MAX: usize = 1 << 20;

/// Pieces of answers that one system call writes.
pub(crate) const WRITE_PIECES_MAX: usize = 64;

/// Where the system chooses the port of a listener with several addresses, it is asked this often for one that is free at all of them.
pub(crate) const FREE_PORT_TRIES: usize = 10;

/// Characters of a name that somebody gives who has not logged in; the log has no more of it.
pub(crate) const STRANGERS_TEXT_MAX: usize = 100;

/// A client has so long to show who it is. A handshake takes a few exchanges, and a busy client its time.
pub(crate) const ADMISSION_MAX: Duration = Duration::from_secs(30);

/// Clients that may show who they are at the same time; one more, and the one that has taken longest is given up. At most a quarter of all connections.
pub(crate) const NEWCOMERS_MAX: usize = 20_000;
/// With more than so many, those are given up that have had their while. A busy node needs seconds for the handshakes of all who come back at once.
pub(crate) const NEWCOMERS_MANY: usize = 2_000;
pub(crate) const NEWCOMERS_WHILE: Duration = Duration::from_secs(10);

/// A key that nobody knows is looked for at its provider, and not more often than this.
pub(crate) const TOKEN_KEYS_PAUSE: Duration = Duration::from_secs(10);

/// Keys that did not come are asked for again after so long. The login that asks may wait for a provider that is silent.
pub(crate) const TOKEN_KEYS_RETRY: Duration = Duration::from_secs(60);

/// A key store or trust store that a request names. Those with all public authorities have a few hundred kilobytes.
pub(crate) const STORE_FILE_BYTES_MAX: u64 = 16 << 20;

/// Tokens of logins up to this size are in nobody's way; longer ones share the memory below.
pub(crate) const SHORT_TOKEN_BYTES: usize = 8 << 10;
pub(crate) const TOKEN_BYTES: usize = 64 << 20;

/// Connections that the kernel holds for us before they are accepted.
pub(crate) const ACCEPT_BACKLOG: i32 = 1024;

/// While `max.connections` are open, it is looked this often whether the limit was changed.
pub(crate) const CONNECTIONS_MAX_LOOK: Duration = Duration::from_secs(1);

/// Pause after the kernel refused to give us a connection (usually for lack of file descriptors), which would otherwise repeat at once.
pub(crate) const ACCEPT_ERROR_PAUSE: Duration = Duration::from_millis(100);

/// What requests are still in the works at a shutdown have this long to finish.
pub(crate) const SHUTDOWN_DRAIN_MAX: Duration = Duration::from_secs(5);

/// ZooKeeper is told of the end of a node, or finds out by the silence.
pub(crate) const ZOOKEEPER_FAREWELL: Duration = Duration::from_millis(500);

/// Pause after ZooKeeper has refused what a node wrote there.
pub(crate) const ZOOKEEPER_RETRY: Duration = Duration::from_secs(5);

/// What one of its nodes holds; its own limit is a megabyte for a whole request.
pub(crate) const ZOOKEEPER_NODE_BYTES_MAX: usize = 900_000;

/// Topics that a new controller compares with what is there together, and nodes of each.
pub(crate) const ZOOKEEPER_TOPICS_AT_ONCE: usize = 64;
pub(crate) const ZOOKEEPER_READS_AT_ONCE: usize = 256;

/// One line of a properties file, continuations included.
pub(crate) const PROPERTIES_LINE_BYTES_MAX: usize = 1 << 20;

/// A disk with less free space than both of these gets new partitions only if no other disk has more.
pub(crate) const NEARLY_FULL_FREE_PERCENT: u64 = 5;
pub(crate) const NEARLY_FULL_FREE_BYTES: u64 = 10 << 30;

/// The first pass of the scrub begins no later than this after the start, and no pass sooner than this after the one before.
pub(crate) const FIRST_SCRUB_DELAY_MAX: Duration = Duration::from_secs(3600);
pub(crate) const SCRUB_INTERVAL_MIN: Duration = Duration::from_millis(100);

/// What a step of the scrub counts at least against its rate: many small logs cost seeks, not bytes.
pub(crate) const SCRUB_STEP_COST_BYTES_MIN: u64 = 64 << 10;

/// Bytes that the repair of a replica fetches at a time.
pub(crate) const REPAIR_FETCH_BYTES_MAX: i32 = 1 << 20;

/// How long a repair waits for records that the leader has and does not send.
pub(crate) const REPAIR_THROTTLE_WAIT_MAX: Duration = Duration::from_secs(120);

/// Wait after a failed repair: at first, and at most.
pub(crate) const REPAIR_BACKOFF_MIN: Duration = Duration::from_secs(1);
pub(crate) const REPAIR_BACKOFF_MAX: Duration = Duration::from_secs(300);

/// Recent batches kept in memory, of all partitions together.
pub(crate) const TAIL_CACHE_BYTES: usize = 64 << 20;

/// Recent batches kept in memory, of one partition.
pub(crate) const TAIL_CACHE_BYTES_PER_PARTITION: usize = 4 << 20;

/// The recent batches of a partition to which nothing is appended for this long are dropped.
pub(crate) const TAIL_CACHE_IDLE_MAX: Duration = Duration::from_secs(10);

/// Records in one answer to a fetch, whatever client and configuration allow; a single larger batch excepted.
pub(crate) const FETCH_BYTES_MAX: usize = 1 << 30;

/// Records of one answer that are in memory at one time: a batch of a megabyte and what surrounds it. The others are read when these are written.
pub(crate) const ANSWER_MEMORY_BYTES: usize = (1 << 20) + (64 << 10);

/// The same where [`READERS_MEMORY_BYTES`] are taken.
pub(crate) const ANSWER_MEMORY_BYTES_MIN: usize = 64 << 10;

/// Records of answers in memory that are not written yet, of all connections together. Who comes later has [`ANSWER_MEMORY_BYTES_MIN`].
pub(crate) const READERS_MEMORY_BYTES: usize = 64 << 20;

/// When less than this is left to be written of what is in memory, the next records are read.
pub(crate) const READ_RECORDS_BELOW: usize = 16 << 10;

/// Threads that open logs, when there are many to be opened.
pub(crate) const OPEN_THREADS_MAX: usize = 4;

/// Logs for which another thread is worth while.
pub(crate) const LOGS_PER_OPEN_THREAD_MIN: usize = 64;

/// With `flush.policy=interval`, records are synced after this long at the latest, whatever is configured.
pub(crate) const FLUSH_INTERVAL_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// Bytes that may become readable when a transaction ends. No fetch waits for more: each looks then whether it has enough.
pub(crate) const READABLE_BEHIND_MARKER: u64 = i32::MAX as u64;

/// Bytes of requests in memory at one time, unless `queued.max.request.bytes` says otherwise.
pub(crate) const REQUEST_BYTES: usize = 256 << 20;

/// Bytes of requests in memory at one time, of one connection to a listener of the controller; a single larger request excepted.
pub(crate) const CONTROLLER_CONNECTION_BYTES: usize = 32 << 20;

/// How long a change of the metadata may take, whatever the client says.
pub(crate) const CONTROLLER_TIMEOUT_MIN: Duration = Duration::from_secs(1);
pub(crate) const CONTROLLER_TIMEOUT_MAX: Duration = Duration::from_secs(60);

/// How long a change of the metadata may take for which a client cannot say that. By default clients give up after 30 s.
pub(crate) const CONTROLLER_TIMEOUT_UNSAID: Duration = Duration::from_secs(25);

/// The cleaner looks again after this time at a log whose time will come later.
pub(crate) const CLEANER_LOOK_AFTER_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// While the cleaner is slowed down, it looks this often whether it should stop.
pub(crate) const CLEANER_SLEEP_MAX: Duration = Duration::from_millis(100);

/// When a segment is complete, the recovery points are written down within this time.
pub(crate) const CHECKPOINT_AFTER_ROLL: Duration = Duration::from_secs(1);

/// When a follower has deleted what its leader has, that is written down within this time: a client may wait for it. Many deletions in a row are
/// written down together.
pub(crate) const CHECKPOINT_AFTER_DELETION: Duration = Duration::from_millis(50);

/// Groups in one partition of `__consumer_offsets`.
pub(crate) const GROUPS_PER_SHARD_MAX: usize = 10_000;

/// Committed offsets in one partition of `__consumer_offsets`, of all its groups together.
pub(crate) const OFFSETS_PER_SHARD_MAX: usize = 200_000;

/// Between two warnings that `transactional.id.max.per.partition` is reached.
pub(crate) const TRANSACTIONAL_ID_WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Open transactions in one request to a coordinator.
pub(crate) const TRANSACTIONS_PER_LOOKUP_MAX: usize = 10_000;

/// The coordinator may have to read its logs for the response.
pub(crate) const TRANSACTION_LOOKUP_TIMEOUT: Duration = Duration::from_secs(120);

/// Between two looks for clients that have lost their connections.
pub(crate) const LOST_CLIENT_PAUSE: Duration = Duration::from_secs(5);

/// So many looks in a row find no connection of a client that is gone. librdkafka waits up to 10 s before it connects again (`reconnect.backoff.max.ms`), and
/// Apache's client as long for a broker that does not answer (`socket.connection.setup.timeout.ms`).
pub(crate) const LOOKS_FOR_CLIENT: usize = 3;

/// Transactions whose markers go to one broker in one request.
pub(crate) const MARKERS_PER_REQUEST_MAX: usize = 1_000;

/// Requests with markers that are on their way to one broker.
pub(crate) const MARKER_REQUESTS_MAX: usize = 8;

/// A broker that has not answered such a request within this time is asked again, on another connection.
pub(crate) const MARKER_TIMEOUT: Duration = Duration::from_secs(5);

/// What the members of all groups on this broker take in memory; beyond it nobody joins.
pub(crate) const GROUP_MEMBER_BYTES_MAX: usize = 512 << 20;

/// Replies that may wait at one partition that a coordinator keeps its records in.
pub(crate) const SHARD_REPLIES_MAX: usize = 100_000;

/// Partitions that one kind of coordinator loads at the same time.
pub(crate) const SHARD_LOADS_MAX: usize = 2;

/// A coordinator's partition that could not be written is loaded again after this time.
pub(crate) const SHARD_RELOAD_PAUSE: Duration = Duration::from_secs(1);

/// A coordinator's batch that would be larger than this uncompressed is skipped when it is loaded.
pub(crate) const SHARD_BATCH_BYTES_DECOMPRESSED_MAX: usize = 64 << 20;

/// Part of a coordinator's batch that is left for what surrounds the records of one decision.
pub(crate) const SHARD_BATCH_OVERHEAD_BYTES: usize = 1024;

/// Requests about transactions that may be under way to one other broker, each by a connection of its own.
pub(crate) const TRANSACTION_QUESTIONS_MAX: usize = 8;

/// Transactions in one such request.
pub(crate) const TRANSACTIONS_PER_QUESTION_MAX: usize = 1_000;

/// A coordinator that has not answered within this time is not there. It may let a request wait for the end of the transaction before.
pub(crate) const TRANSACTION_QUESTION_TIMEOUT: Duration = Duration::from_secs(3);

/// Partitions with an open transaction that one scrape of the metrics may hold; further ones are counted, not shown.
pub(crate) const OPEN_TRANSACTIONS_PER_SCRAPE_MAX: usize = 10_000;

/// Whoever sends a transaction marker that is not committed within this time is told so, and sends it again.
pub(crate) const MARKER_COMMIT_WAIT_MAX: Duration = Duration::from_secs(1);

/// Nobody waits longer for a disk to tell its room. Prometheus gives up after 10 s.
pub(crate) const ROOM_WAIT_MAX: Duration = Duration::from_secs(3);

/// A controller that takes longer to tell of itself is shown without its version, uptime, memory and disk.
pub(crate) const CONTROLLER_REPORT_WAIT_MAX: Duration = Duration::from_secs(1);

/// Lags that one scrape of the metrics may hold; further ones are counted, not shown.
pub(crate) const GROUP_LAGS_PER_SCRAPE_MAX: usize = 10_000;

/// Groups with longer names have no lag in the metrics.
pub(crate) const GROUP_LABEL_BYTES_MAX: usize = 256;

/// Metadata and assignments of members in one answer to DescribeGroups; groups beyond it are refused.
pub(crate) const GROUP_RESPONSE_BYTES_MAX: usize = 64 << 20;

/// Offsets in one answer to OffsetFetch; groups beyond it are refused.
pub(crate) const OFFSETS_PER_RESPONSE_MAX: usize = 1_000_000;

/// A connection to another node is there within this time, or counts as impossible.
pub(crate) const PEER_CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Calls to other nodes that may take longer go by a connection of their own.
pub(crate) const QUICK_CALL_MAX: Duration = Duration::from_secs(1);

/// A heartbeat that is not answered within this time is sent again.
pub(crate) const HEARTBEAT_TIMEOUT: Duration = Duration::from_millis(900);

/// A line of the log about what somebody has administered names so many partitions of a topic, and counts the rest.
pub(crate) const AUDITED_PARTITIONS_MAX: usize = 50;

/// Audit lines of one kind, per address and minute, about acts that applications perform too: offset resets and fencing. The rest is counted.
pub(crate) const AUDIT_LINES_MAX: u64 = 100;

/// Partitions for which a connection remembers its last commit from outside a group.
pub(crate) const DIRECT_COMMITS_TRACKED_MAX: usize = 20_000;

/// `created-logs` is rewritten when it has this many lines more than twice the number of logs.
pub(crate) const CREATED_LOGS_STALE_LINES_MAX: usize = 4096;

/// An unused replication throttle adds up for this long.
pub(crate) const REPLICATION_THROTTLE_BURST: Duration = Duration::from_secs(1);

/// A throttled replica is checked again after this long at the latest.
pub(crate) const REPLICATION_THROTTLE_RECHECK: Duration = Duration::from_millis(500);

/// Traffic of in-sync followers holds back throttled ones for this long at most; Kafka's default window.
pub(crate) const REPLICATION_THROTTLE_WINDOW: Duration = Duration::from_secs(11);

/// A client id is cut to this length in the log line about an unsupported request.
pub(crate) const LOGGED_CLIENT_ID_CHARS_MAX: usize = 200;

/// How often a node checks that the metadata quorum has a majority, and how often it repeats the warning that it has none.
pub(crate) const MAJORITY_CHECK_INTERVAL: Duration = Duration::from_secs(3);
pub(crate) const MAJORITY_WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// A client that takes over the same transactional id again within this time gets no further audit line, for so many ids at most.
pub(crate) const TAKEOVER_REPEAT_INTERVAL: Duration = Duration::from_secs(3600);
pub(crate) const TAKEOVERS_TRACKED_MAX: usize = 100_000;

/// While there is no controller, it is looked for this often.
pub(crate) const CONTROLLER_RETRY: Duration = Duration::from_millis(100);

/// While a node waits for a majority or for the controller, it says so this often.
pub(crate) const WAITING_SAID_EVERY: Duration = Duration::from_secs(5);

/// A broker whose id another one seems to have waits this much longer than a session for the other to be fenced.
pub(crate) const REGISTRATION_PATIENCE: Duration = Duration::from_secs(5);

/// When a process dies, all that had a connection to it know within this time.
pub(crate) const SUSPICION_ARISES: Duration = Duration::from_millis(2);

/// Clients that ask for the metadata wait this long to be told what has become of a broker of which a connection broke.
pub(crate) const SUSPICION_MAX: Duration = Duration::from_millis(500);

/// Clients are told where a broker was for this long after it died.
pub(crate) const GONE_LISTED: Duration = Duration::from_secs(3);

/// How often a starting or stopping broker asks whether it may.
pub(crate) const MEMBERSHIP_POLL: Duration = Duration::from_millis(50);

/// A broker that stops gives its leaderships away within this time, or goes all the same.
pub(crate) const CONTROLLED_SHUTDOWN_MAX: Duration = Duration::from_secs(3);

/// A broker that stops does not wait longer for a controller that says nothing.
pub(crate) const CONTROLLER_SILENCE_AT_SHUTDOWN_MAX: Duration = Duration::from_millis(1_500);

/// Other nodes' requests that are in the works at a shutdown have this long to finish.
pub(crate) const PEER_DRAIN_MAX: Duration = Duration::from_millis(500);

/// When the connection of a broker breaks, its listener is dialled after each of these times: whoever is about to end may still accept.
pub(crate) const DIAL_AFTER: [Duration; 4] = [
    Duration::ZERO,
    Duration::from_millis(20),
    Duration::from_millis(100),
    Duration::from_millis(300),
];

/// A listener that has not answered for this long does not refuse.
pub(crate) const DIAL_TIMEOUT: Duration = Duration::from_millis(500);

/// Preferred replicas are made leaders again after this time at the latest, whatever is configured.
pub(crate) const LEADER_BALANCE_INTERVAL_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// Records of one partition in one answer to this broker as a follower; a single larger batch excepted.
pub(crate) const REPLICA_FETCH_PARTITION_BYTES_MAX: i32 = 1 << 20;

/// Records in one answer to this broker as a follower.
pub(crate) const REPLICA_FETCH_BYTES_MAX: i32 = 10 << 20;

/// A leader that has nothing new answers a follower after this time.
pub(crate) const REPLICA_FETCH_WAIT_MAX: Duration = Duration::from_millis(500);

/// So often a follower looks through all that it follows from one leader, and not only at what has changed: not everything that ends a question is an
/// event.
pub(crate) const REPLICA_LOOK_THROUGH: Duration = Duration::from_secs(5);

/// After an error a follower asks again after this time.
pub(crate) const REPLICA_FETCH_PAUSE: Duration = Duration::from_millis(50);

/// Copies of logs to other directories that go on at the same time, whatever is configured.
pub(crate) const MOVE_THREADS_MAX: usize = 16;

/// Bytes that such a copy takes at once; between two steps it may be told to end.
pub(crate) const MOVE_STEP_BYTES: u64 = 8 << 20;

/// Bytes of a copy that are written and not synced.
pub(crate) const MOVE_UNSYNCED_BYTES_MAX: u64 = 64 << 20;

/// When a copy takes the place of its log, producers wait for the sync of what is not durable of it: at first no more than this.
pub(crate) const MOVE_LAST_UNSYNCED_BYTES: u64 = 4 << 20;

/// The last bytes of a log, which are copied while it is locked.
pub(crate) const MOVE_LAST_BYTES_MAX: u64 = 256 << 10;

/// Room that copies leave to others on a disk; on small ones a sixteenth of it.
pub(crate) const MOVE_ROOM_BYTES_MIN: u64 = 256 << 20;

/// A copy that cannot go on looks again after this time.
pub(crate) const MOVE_PAUSE: Duration = Duration::from_secs(1);

/// Partitions that are not on this broker yet, and for which an operator has named a directory.
pub(crate) const DIRECTORY_WISHES_MAX: usize = 100_000;

/// A follower that could not append what it was sent asks for it again after this time.
pub(crate) const REPLICA_FAILURE_PAUSE: Duration = Duration::from_secs(1);

/// A broker that found no room on a disk takes no part for so long, after which it sees whether there is some.
pub(crate) const DISK_FULL_PAUSE: Duration = Duration::from_secs(5);

/// When a partition is to be followed from now on, others that may come with it are waited for this long.
pub(crate) const REPLICA_GATHER_PAUSE: Duration = Duration::from_millis(5);

/// A follower waits this long for a sync before it asks about other partitions without those that are being synced.
pub(crate) const REPLICA_SYNC_WAIT_MAX: Duration = Duration::from_secs(1);

/// A leader that is not reached, or does not answer, within these times is given up for the moment.
pub(crate) const REPLICA_CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
pub(crate) const REPLICA_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// How often leaders look whether their followers lag.
pub(crate) const REPLICA_TICK: Duration = Duration::from_millis(500);

/// A proposal of replicas in sync is sent again if there is no answer within this time.
pub(crate) const ISR_PROPOSAL_TIMEOUT: Duration = Duration::from_secs(3);

/// How often it is looked whether the followers have deleted what a client had deleted.
pub(crate) const LOW_WATERMARK_LOOK: Duration = Duration::from_millis(50);

/// A batch that was sent to another leader is waited for as long as its client waits for an answer, which is no longer than this, and a while
/// more.
pub(crate) const LATE_BATCHES_TIMEOUT_MS_MAX: i64 = 60_000;
pub(crate) const LATE_BATCHES_MARGIN_MS: i64 = 1_000;

/// Names whose rights are remembered for a connection, and how long they may be.
pub(crate) const KNOWN_RIGHTS_MAX: usize = 500;
pub(crate) const KNOWN_RIGHTS_NAME_BYTES_MAX: usize = 256;

/// Addresses of a machine that are written into the certificate that a node makes for itself. Java's clients take 32 KiB in a handshake.
pub(crate) const CERTIFICATE_ADDRESSES_MAX: usize = 500;

/// How long a token lets nodes join, and how often a node writes a new one.
pub(crate) const JOIN_TOKEN_LIFETIME: Duration = Duration::from_secs(24 * 60 * 60);
pub(crate) const JOIN_TOKEN_RENEWAL: Duration = Duration::from_secs(10 * 60);

/// A node that joins waits so long for one controller, between two rounds of all, and altogether.
pub(crate) const JOIN_ANSWER_MAX: Duration = Duration::from_secs(10);
pub(crate) const JOIN_RETRY: Duration = Duration::from_millis(500);
pub(crate) const JOIN_WAIT_MAX: Duration = Duration::from_secs(60);

/// Accounts of quotas that a node keeps apart, and how often it forgets those that are not in use.
pub(crate) const QUOTA_ACCOUNTS_MAX: usize = 100_000;
pub(crate) const QUOTA_SWEEP_PAUSE: Duration = Duration::from_secs(10);

/// The longest wait that `throttle_time_ms` can tell.
pub(crate) const THROTTLE_TIME_MAX: Duration = Duration::from_millis(i32::MAX as u64);

/// The longest wait of one request for `request_percentage`, and the greatest debt: a machine that stands still is no fault of a client (KIP-124).
pub(crate) const REQUEST_TIME_THROTTLE_MAX: Duration = Duration::from_secs(1);
pub(crate) const REQUEST_TIME_DEBT_WINDOWS_MAX: f64 = 10.0;

/// Most partitions that a topic is charged before the controller has looked at the number.
pub(crate) const MUTATIONS_PER_TOPIC_MAX: usize = 10_000;

/// A new connection over `connection_creation_rate` waits so long at most; if that is not enough, it is closed then (KIP-612).
pub(crate) const CONNECTION_DELAY_MAX: Duration = Duration::from_secs(1);

/// Connections that wait to be closed for their rate. Further ones are closed at once.
pub(crate) const REFUSED_CONNECTIONS_HELD_MAX: usize = 128;

/// Addresses of other nodes that are remembered.
pub(crate) const NODE_ADDRESSES_MAX: usize = 10_000;

/// Producers that are told apart while `dohle waste` watches, each with one topic; so much is kept of a client id.
pub(crate) const SENDERS_MAX: usize = 10_000;
pub(crate) const SENDER_ID_BYTES_MAX: usize = 256;

/// One request watches them no longer.
pub(crate) const SENDERS_WATCH_MAX: Duration = Duration::from_secs(300);

/// Connections to the port for metrics; one more waits to be accepted.
pub(crate) const HTTP_CONNECTIONS_MAX: usize = 1024;

/// The headers of a request there.
pub(crate) const HTTP_HEADERS_BYTES_MAX: usize = 64 * 1024;

/// For `/health`, a controller or voter that is silent for this long is away.
pub(crate) const HEALTH_PATIENCE: Duration = Duration::from_secs(3);

/// How long `/health` repeats what it has found out.
pub(crate) const HEALTH_KEPT: Duration = Duration::from_millis(500);
