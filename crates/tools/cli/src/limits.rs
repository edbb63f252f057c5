//! All limits and timeouts of the tools.

use std::time::Duration;

/// A line of input to a producing tool; far above what any topic accepts.
pub(crate) const LINE_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Blocks of lines read ahead of the producer.
pub(crate) const LINE_BLOCKS_AHEAD: usize = 16;

/// Deliveries whose outcome has not been looked at.
pub(crate) const DELIVERIES_PENDING_MAX: usize = 100_000;

/// Failed lines that `produce` lists.
pub(crate) const FAILED_LINES_SHOWN_MAX: usize = 10;

/// For tools that wait until they are told to stop: longer than any of them lives.
pub(crate) const WITHOUT_END: Duration = Duration::from_secs(u32::MAX as u64);

/// How often the console consumer looks for new partitions of its topic, at most.
pub(crate) const PARTITIONS_REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// And for new topics that match a pattern, which makes the cluster list them all.
pub(crate) const TOPICS_REFRESH_INTERVAL: Duration = Duration::from_secs(60);

/// A batch that `dump-log` reads into memory.
pub(crate) const DUMPED_BATCH_BYTES_MAX: usize = 1024 * 1024 * 1024;

/// How long `server-stop` waits for a server to end.
pub(crate) const STOP_WAIT: Duration = Duration::from_secs(60);

/// Groups whose offsets are reset at the same time: one sync of the disk serves many.
pub(crate) const COMMITS_AT_ONCE: usize = 64;

/// Partitions of topics in one answer, where no flag says otherwise.
pub(crate) const PARTITIONS_PER_RESPONSE: i32 = 2000;

/// Partitions whose producers are asked about in one request.
pub(crate) const PARTITIONS_ASKED_AT_ONCE: usize = 500;

/// Lines of nodes that wait to be printed by `dev`; a node that says more waits.
pub(crate) const DEV_LINES_AHEAD: usize = 1024;

/// A schedule of `prove` takes no longer, beside four waits for somebody who does not answer.
pub(crate) const SCHEDULE_MAX: Duration = Duration::from_secs(5 * 60);

/// A connection to a ZooKeeper.
pub(crate) const ZOOKEEPER_DIAL: Duration = Duration::from_secs(6);

/// Its first answer. That it has not come is said much earlier.
pub(crate) const ZOOKEEPER_RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
pub(crate) const ZOOKEEPER_WAIT_NOTICE_AFTER: Duration = Duration::from_secs(1);

/// How long a ZooKeeper that is just starting may refuse connections, and the pause between the attempts.
pub(crate) const ZOOKEEPER_START_WAIT: Duration = Duration::from_secs(5);
pub(crate) const ZOOKEEPER_START_RETRY: Duration = Duration::from_millis(100);

/// How long a broker that is just starting has to register there. A new one may first wait ten seconds for other brokers.
pub(crate) const BROKERS_AWAITED: Duration = Duration::from_secs(15);
pub(crate) const BROKERS_WAIT_NOTICE_AFTER: Duration = Duration::from_secs(3);

/// Who does not answer to a farewell is left.
pub(crate) const ZOOKEEPER_FAREWELL: Duration = Duration::from_millis(500);

/// The topics that `waste` names of each kind of finding; the others are counted.
pub(crate) const WASTE_NAMED_MAX: usize = 3;

/// The latest events that `explain` prints as text. Its JSON has all.
pub(crate) const EXPLAIN_EVENTS_MAX: usize = 40;

/// The latest events of the balancer that `status` prints as text. Its JSON has all.
pub(crate) const STATUS_BALANCER_EVENTS_MAX: usize = 3;

/// How often `cluster flush` asks the brokers for their progress.
pub(crate) const FLUSH_POLL: Duration = Duration::from_millis(250);

/// `waste` looks back no further, and has producers watched no longer than brokers do it.
pub(crate) const WASTE_IDLE_MS_MAX: i64 = 3650 * 86_400_000;
pub(crate) const WASTE_SAMPLE_MS_MAX: i64 = 300_000;

/// A topic has too many partitions if it has at least so many, and so many times those that it needs.
pub(crate) const WASTE_PARTITIONS_MIN: usize = 12;
pub(crate) const WASTE_PARTITIONS_FACTOR: usize = 4;

/// What one partition is to take on average: a small part of what it can, which leaves room for peaks.
pub(crate) const WASTE_PARTITION_BYTES_PER_SECOND: f64 = 100.0 * 1024.0;

/// A producer would gain from batches if it sends so many in all and in each second, and they are smaller than Kafka's `batch.size`.
pub(crate) const WASTE_BATCHES_MIN: i64 = 20;
pub(crate) const WASTE_BATCH_BYTES_SMALL: i64 = 16 * 1024;

/// Lists and keys within each other in a file for `apply`, which needs five.
pub(crate) const CLUSTER_FILE_DEPTH_MAX: usize = 32;

/// Memory for the copies that its anchors and aliases expand to: enough for 100,000 topics with a dozen shared settings each.
pub(crate) const CLUSTER_FILE_ALIASED_BYTES_MAX: usize = 128 * 1024 * 1024;

/// How often SCRAM may hash a password: the least of RFC 7677, and the most of Kafka's servers.
pub(crate) const SCRAM_ITERATIONS: std::ops::RangeInclusive<u32> = 4096..=16384;

/// Of name, salt and password of a user together; the metadata hold no longer name or salt.
pub(crate) const SCRAM_USER_BYTES_MAX: usize = i16::MAX as usize;

/// How long `accept-loss` waits for a former replica to open its log and report it.
pub(crate) const STRAY_LOG_REPORT_TIMEOUT: Duration = Duration::from_secs(60);

/// How often a tool that moves replicas looks how far they are, and how often it says so.
pub(crate) const MOVES_POLL_INTERVAL: Duration = Duration::from_millis(500);
pub(crate) const MOVES_REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// A move that the controller has taken, and that so many looks in a row do not show, was taken back by somebody.
pub(crate) const MOVE_POLLS_UNSEEN_MAX: u32 = 60;

/// The default of `--max-moves` in a cluster without a balancer.
pub(crate) const MOVES_MAX: usize = 50;

/// A broker that is to be unregistered, and does not answer within this time, counts as gone.
pub(crate) const SIGN_OF_LIFE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long `configs --alter` tries to count the records that its change deletes.
pub(crate) const DELETION_COUNT_TIMEOUT: Duration = Duration::from_secs(5);

/// A principal, resource name or host in an ACL; servers store no longer one.
pub(crate) const ACL_NAME_BYTES_MAX: usize = i16::MAX as usize;

/// How often `server-stop` checks a process where the system has no pidfd.
#[cfg(not(target_os = "linux"))]
pub(crate) const STOP_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The name of a profile.
pub(crate) const PROFILE_NAME_BYTES_MAX: usize = 64;

/// One file of a support bundle. Of a longer log, the end is kept.
pub(crate) const BUNDLE_PART_BYTES_MAX: usize = 32 * 1024 * 1024;

/// How much of a log is read before its start is dropped.
pub(crate) const BUNDLE_READ_BYTES: u64 = 1024 * 1024;

/// Journal entries in a support bundle.
pub(crate) const BUNDLE_JOURNAL_LINES_MAX: usize = 100_000;

/// A shorter secret is hidden only next to its key: it would match ordinary text everywhere.
pub(crate) const BUNDLE_SECRET_BYTES_MIN: usize = 4;

/// Topics that `apply` and `configs --describe` put into one request.
pub(crate) const TOPICS_PER_BATCH: usize = 100;

/// Requests that `apply` and `configs --describe` have in flight, where each is about one item.
pub(crate) const ADMIN_REQUESTS_IN_FLIGHT: usize = 16;

/// How long `topics --sort-by-size` waits for the sizes of tiered topics.
pub(crate) const TIERED_SIZES_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a completion waits for the cluster's names.
pub(crate) const COMPLETION_TIMEOUT: Duration = Duration::from_secs(2);

/// Requests that `dohle schemas` has in flight.
pub(crate) const REGISTRY_REQUESTS_IN_FLIGHT: usize = 8;

/// The entries that it asks for in one page of a list, and in all its pages.
pub(crate) const REGISTRY_PAGE_ENTRIES: usize = 1000;
pub(crate) const REGISTRY_LIST_MAX: usize = 10_000_000;

/// How long a tool waits for the brokers' warnings about schema validation, and between two requests for them.
pub(crate) const VALIDATION_REPORT_TIMEOUT: Duration = Duration::from_secs(10);
pub(crate) const VALIDATION_REPORT_BACKOFF: Duration = Duration::from_millis(100);

/// The time for all requests of `allow-scale-down`, and the size of a response.
pub(crate) const KUBERNETES_TIMEOUT: Duration = Duration::from_secs(30);
pub(crate) const KUBERNETES_RESPONSE_BYTES_MAX: usize = 8 << 20;

/// A second stop signal within this time repeats the first: `timeout` signals its child, and then the whole process group.
pub(crate) const SIGNAL_REPEAT_WINDOW: Duration = Duration::from_millis(500);

/// How long `e2e-latency` waits for its topic, and for each record.
pub(crate) const LATENCY_TIMEOUT: Duration = Duration::from_secs(60);

/// The size of a key, value or header of its records, in bytes.
pub(crate) const LATENCY_FIELD_BYTES_MAX: i64 = 256 * 1024 * 1024;

/// The response to `srvr` that `zookeeper status` reads.
pub(crate) const ZOOKEEPER_STATUS_BYTES_MAX: u64 = 64 * 1024;

/// How long a tool waits to learn the user's permissions, or what a broker has seen of tokens. It goes on without them.
pub(crate) const SECURITY_STATE_TIMEOUT: Duration = Duration::from_secs(5);

/// The groups that the text of the security report lists.
pub(crate) const REPORTED_GROUPS_MAX: usize = 20;
