//! The limits and timeouts of this crate.

use std::time::Duration;

/// How long a shutdown waits for requests in flight.
pub(crate) const SHUTDOWN_DRAIN_MAX: Duration = Duration::from_secs(5);

/// How long a shutdown waits to close the ZooKeeper session. Otherwise the session expires.
pub(crate) const ZOOKEEPER_CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

/// Back-off after ZooKeeper rejects a write.
pub(crate) const ZOOKEEPER_RETRY: Duration = Duration::from_secs(5);

/// The most bytes in one znode. ZooKeeper's own limit is a megabyte per request.
pub(crate) const ZOOKEEPER_NODE_BYTES_MAX: usize = 900_000;

/// How many topics a new controller compares with their znodes at once, and how many concurrent ZooKeeper reads each may use.
pub(crate) const ZOOKEEPER_TOPICS_AT_ONCE: usize = 64;
pub(crate) const ZOOKEEPER_READS_AT_ONCE: usize = 256;

/// The memory budget for unsent records, over all connections. Once it is used up, a response gets `RESPONSE_MEMORY_BYTES_MIN`.
pub(crate) const RESPONSE_BUDGET_BYTES: usize = 64 << 20;

/// A broker whose id is still registered waits this much longer than a session timeout for the old registration to be fenced.
pub(crate) const REGISTRATION_GRACE: Duration = Duration::from_secs(5);

/// The heartbeat interval of a broker that is starting or shutting down.
pub(crate) const MEMBERSHIP_POLL: Duration = Duration::from_millis(50);

/// How long a stopping broker waits for followers that make no progress, and how often it checks during a hand-over.
/// [`dohle_controller_runtime::limits::STOP_HANDOVER_MAX`] limits the whole wait.
pub(crate) const HANDOVER_STALL_MAX: Duration = Duration::from_secs(10);
pub(crate) const HANDOVER_POLL: Duration = Duration::from_millis(250);

/// How long a broker that stops as a leader waits for such followers if they lack no acknowledged record, and how often it checks.
pub(crate) const LAST_FETCH_STALL_MAX: Duration = Duration::from_secs(2);
pub(crate) const LAST_FETCH_POLL: Duration = Duration::from_millis(50);

/// How often a suspended leader looks for waiting writes. One may have passed the check just before the suspension.
pub(crate) const SUSPENDED_WRITES_INTERVAL: Duration = Duration::from_secs(2);

/// A controlled shutdown is abandoned after this many quorum request timeouts, but no sooner than [`CONTROLLED_SHUTDOWN_MIN`].
pub(crate) const CONTROLLED_SHUTDOWN_ROUND_TRIPS: u32 = 7;
pub(crate) const CONTROLLED_SHUTDOWN_MIN: Duration = Duration::from_secs(3);

/// The minimum time that a controlled shutdown waits for a controller that does not respond.
pub(crate) const CONTROLLER_SILENCE_AT_SHUTDOWN_MIN: Duration = Duration::from_millis(1_500);

/// How long a shutdown waits for other nodes' requests in flight.
pub(crate) const PEER_DRAIN_MAX: Duration = Duration::from_millis(500);

/// Connections to the metrics port; further ones wait to be accepted.
pub(crate) const HTTP_CONNECTIONS_MAX: usize = 1024;

/// The most header bytes in one request to the metrics port.
pub(crate) const HTTP_HEADERS_BYTES_MAX: usize = 64 * 1024;

/// SCRAM logins on the metrics port that wait for their second request.
pub(crate) const HTTP_SCRAM_SESSIONS_MAX: usize = 64;

/// The minimum interval between two checks for the `/can-stop` endpoint. Each check makes the other brokers connect to one another.
pub(crate) const CAN_STOP_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// How long a scrape waits for the quorum's leader to confirm that it has a majority.
pub(crate) const SCRAPE_MAJORITY_TIMEOUT: Duration = Duration::from_secs(3);

/// The limit on metric series by listener, client software name and version. It is needed because clients choose name and version.
pub(crate) const CLIENT_KIND_SERIES_MAX: usize = 1000;

/// The minimum window for the rates and averages exported under Kafka's metric names, like Kafka's `metrics.sample.window.ms`.
pub(crate) const KAFKA_METRICS_WINDOW: Duration = Duration::from_secs(30);

/// A ready node is at most this many metadata entries behind the active controller. A few are always in flight on a busy cluster.
pub(crate) const READY_METADATA_LAG_MAX: i64 = 16;

/// How long `/health` caches its result.
pub(crate) const HEALTH_CACHE_TIME: Duration = Duration::from_millis(500);

/// The time that `/health` allows for the disks, on top of the timeout for the controller.
pub(crate) const HEALTH_DISK_TIMEOUT: Duration = Duration::from_secs(3);

/// A segment of a tiered topic is closed at this size, so that it becomes one object.
pub(crate) const TIERED_SEGMENT_BYTES_MAX: u32 = 128 << 20;

/// How often a log that failed to open for lack of space, files or memory is tried again.
pub(crate) const OFFLINE_LOG_RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// If the request threads run no task for this many broker session timeouts, the broker asks to be fenced and `/health` fails.
pub(crate) const WORKER_STALL_SESSION_TIMEOUTS: u32 = 4;

/// A broker heartbeat waits at most the session timeout divided by this for the replicas' state, and is then sent without it.
pub(crate) const REPORT_WAITS_PER_SESSION_TIMEOUT: u32 = 8;
