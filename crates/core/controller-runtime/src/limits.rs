//! The limits and timeouts of this crate.

use std::time::Duration;

/// Bounds for the client's timeout of a metadata change.
pub const CONTROLLER_TIMEOUT_MIN: Duration = Duration::from_secs(1);
pub const CONTROLLER_TIMEOUT_MAX: Duration = Duration::from_secs(60);

/// Timeout of a metadata change whose request has none. By default clients give up after 30 s.
pub const CONTROLLER_TIMEOUT_DEFAULT: Duration = Duration::from_secs(25);

/// Timeout of each step of connecting to another node: Kafka's `socket.connection.setup.timeout.ms`.
pub const PEER_CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// How often a node checks that the metadata quorum has a majority, and how often it repeats the warning that it has none.
pub(crate) const MAJORITY_CHECK_INTERVAL: Duration = Duration::from_secs(3);
pub(crate) const MAJORITY_WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// A broker without a controller may suspend leaderships after a session, after so many request timeouts of the quorum, or after this
/// time, whichever is longest. The last is three times the wait of an observer's poll.
pub(crate) const ISOLATION_ROUND_TRIPS: u32 = 6;
pub(crate) const ISOLATION_TIMEOUT_MIN: Duration = Duration::from_secs(6);

/// The pause between such a broker's probes of the others.
pub(crate) const ISOLATION_PROBE_INTERVAL: Duration = Duration::from_secs(2);

/// How long the balancer waits for the brokers' load reports, and how long it holds back the response to one.
pub(crate) const LOAD_REPORTS_TIMEOUT: Duration = Duration::from_secs(10);
pub const LOAD_REPORT_HOLD: Duration = Duration::from_secs(30);

/// The balancer's shortest pause between two rounds, and what each replica of the largest broker adds to its interval.
pub(crate) const BALANCER_INTERVAL_MIN: Duration = Duration::from_millis(100);
pub(crate) const BALANCER_INTERVAL_PER_REPLICA: Duration = Duration::from_micros(200);

/// A dry run collects reports up to this many times, with this pause, while it is undecided whether a broker can take work.
pub(crate) const PREVIEW_ROUNDS_MAX: usize = 6;
pub(crate) const PREVIEW_INTERVAL: Duration = Duration::from_millis(500);

/// How often the active controller checks whether all nodes support a higher level of `dohle.metadata`, while there is one.
pub(crate) const LEVEL_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Retry back-off while there is no active controller.
pub const CONTROLLER_RETRY: Duration = Duration::from_millis(100);

/// How often a node logs that it waits for a majority or for the controller.
pub const WAITING_LOG_INTERVAL: Duration = Duration::from_secs(5);

/// Delays before the probes of a broker whose connection broke. There are several, because an exiting process may still accept.
pub(crate) const PROBE_DELAYS: [Duration; 4] = [
    Duration::ZERO,
    Duration::from_millis(20),
    Duration::from_millis(100),
    Duration::from_millis(300),
];

/// A probe that times out does not count as refused.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_millis(500);

/// Automatic topic creations that one broker has in flight. Further clients are told to retry.
pub(crate) const AUTO_CREATIONS_MAX: usize = 64;

/// How long after the first registration of a broker a new topic waits for enough brokers to be replicated.
pub(crate) const NEW_BROKERS_WAIT: Duration = Duration::from_secs(10);

/// Most partitions charged for one topic before the controller has validated the count.
pub(crate) const MUTATIONS_PER_TOPIC_MAX: usize = 10_000;

/// The round trips that a check of the majority allows for, including those of a new connection, and its shortest timeout.
pub(crate) const MAJORITY_ROUND_TRIPS: u32 = 4;
pub(crate) const MAJORITY_TIMEOUT_MIN: Duration = Duration::from_secs(3);

/// How long one attempt to create a Streams group's internal topics may take.
pub(crate) const STREAMS_TOPICS_TIMEOUT: Duration = Duration::from_secs(15);

/// After a failure to create a Streams group's internal topics: the time until the next attempt, and how long the failure is reported.
pub(crate) const STREAMS_TOPICS_BACKOFF: Duration = Duration::from_secs(5);
pub(crate) const STREAMS_TOPICS_FAILURE_RETENTION: Duration = Duration::from_secs(60);

/// Streams groups whose internal topics are being created, or could not be; and the length of one topic's error message.
pub(crate) const STREAMS_TOPICS_GROUPS_MAX: usize = 1_000;
pub(crate) const STREAMS_TOPICS_ERROR_BYTES_MAX: usize = 1_024;

/// Broker sessions between two checks for partitions without a leader. One that is found twice is logged.
pub(crate) const LEADERLESS_CHECK_SESSIONS: u32 = 3;

/// How long the response to a change of maintenance mode waits for the broker's hand-overs.
pub(crate) const MAINTENANCE_HANDOVER_WAIT: Duration = Duration::from_secs(5);

/// How long the removal of a voter waits for a majority of the remaining ones to respond, and how often it checks.
pub(crate) const VOTER_RESPONSE_WAIT_MAX: Duration = Duration::from_secs(5);
pub(crate) const VOTER_RESPONSE_POLL: Duration = Duration::from_millis(50);

/// How long a stopping broker waits for followers that make progress, which `can-stop` relies on.
pub const STOP_HANDOVER_MAX: Duration = Duration::from_millis(dohle_balancer::STOP_HANDOVER_MS_MAX as u64);

/// The changes of one API whose authors a node remembers. One request records at most as many.
pub(crate) const AUTHORED_CHANGES_MAX: usize = 1_000;
/// The length to which the resource and the details of such a change are cut.
pub(crate) const AUTHORED_TEXT_BYTES_MAX: usize = 300;
