//! The kinds of findings about clients.

use dohle_protocol::ErrorCode;
use dohle_protocol::client_observations::problem;

use super::{Kind, Severity};
use crate::advice::Remedy;

const CORRECT_LISTENER: Remedy =
    Remedy::Restart("set that broker's advertised.listeners to an address that its clients can reach, and restart it");

/// What follows for a group whose members are held up.
const FALLING_BEHIND: &[&str] = &["group_not_fetching", "group_lag_grows", "group_near_retention"];

/// The kinds of client problems that brokers report. Findings of equal severity are listed in this order.
pub(crate) static KINDS: [Kind; 12] = [
    Kind::new(
        Severity::Degraded,
        problem::LOOPBACK_ADVERTISED,
        "Brokers that send remote clients to localhost",
        "{explain}",
    )
    .with_remedies(&[CORRECT_LISTENER])
    .failing_writes(),
    Kind::new(
        Severity::Client,
        problem::CANNOT_CONNECT,
        "Clients that cannot connect",
        "correct that client's credentials, certificates or security.protocol, or raise the limit that is named; {explain}",
    ),
    Kind::new(
        Severity::Client,
        problem::WRITES_REJECTED,
        "Clients whose writes are rejected",
        "correct that client's records, or the topic's settings or ACLs; {explain}",
    )
    .failing_writes(),
    Kind::new(
        Severity::Client,
        problem::RECORDS_EXPIRED,
        "Clients whose records are past the retention when they arrive",
        "correct the timestamps that this client sets, or give the topic message.timestamp.type=LogAppendTime. If the timestamps are \
         right, retention.ms must exceed their age; {explain}",
    )
    .causing(&["group_near_retention", "group_missed_records"]),
    requests_fail(
        "Clients whose requests keep failing",
        "look for that error in the client's log, and compare its settings with the message; {explain}",
    ),
    Kind::new(
        Severity::Client,
        problem::DENIED,
        "Clients that lack a permission",
        "stop that client, or grant the permission if it should have it (docs/operating/authorization.md); {explain}",
    )
    .causing(FALLING_BEHIND),
    Kind::new(
        Severity::Client,
        problem::THROTTLED,
        "Clients that a quota throttles",
        "slow that client down, or raise the quota if the brokers can take the load (docs/operating/quotas.md); {explain}",
    )
    .causing(FALLING_BEHIND),
    Kind::new(
        Severity::Client,
        problem::PRODUCER_CHURN,
        "Clients that keep creating producers",
        "make that program create one producer and reuse it; {explain}",
    )
    .causing(&[problem::CONNECTION_CHURN]),
    Kind::new(
        Severity::Client,
        problem::CONNECTION_CHURN,
        "Clients that keep opening connections",
        "make that program create one client and reuse it; {explain}",
    ),
    Kind::new(
        Severity::Notice,
        problem::WRITE_WAS_REJECTED,
        "Clients with a rejected write in the last five minutes",
        "check whether that client has lost records; {explain}",
    ),
    Kind::new(
        Severity::Notice,
        problem::UNKNOWN_TOPIC,
        "Clients that wait for a topic that does not exist",
        "create the topic, or correct its name in that client; {explain}",
    ),
    Kind::new(
        Severity::Notice,
        problem::ERRORS_PERSIST,
        "Clients that keep retrying after an error",
        "if no finding above explains that error, look for it in the client's log; {explain}",
    ),
];

const fn requests_fail(caption: &'static str, next: &'static str) -> Kind {
    Kind::new(Severity::Client, problem::REQUESTS_FAIL, caption, next).causing(&[
        "group_rebalancing",
        "group_stuck",
        "group_not_fetching",
        "group_not_committing",
        "group_lag_grows",
    ])
}

/// The variants of `client_requests_fail` for errors with a few well-known causes.
static BY_ERROR: [(&[ErrorCode], Kind); 4] = [
    (
        &[ErrorCode::ProducerFenced, ErrorCode::InvalidProducerEpoch],
        requests_fail(
            "Producers that keep being fenced",
            "either two producers share that transactional.id and need one each, or its transactions exceed transaction.timeout.ms. \
             The timeline gives the reason for each abort; {explain}",
        ),
    ),
    (
        &[ErrorCode::FencedInstanceId, ErrorCode::UnreleasedInstanceId],
        requests_fail(
            "Consumers whose group.instance.id is in use",
            "give each consumer its own group.instance.id. If the previous holder has crashed, this ends when its session expires; \
             {explain}",
        ),
    ),
    (
        &[ErrorCode::InconsistentGroupProtocol],
        requests_fail(
            "Consumers that cannot join their group",
            "add one of the members' assignors to that client's partition.assignment.strategy, or give it its own group.id if it is \
             another application; {explain}",
        ),
    ),
    (
        &[ErrorCode::UnknownMemberId],
        requests_fail(
            "Consumers whose commits keep failing",
            "either that consumer is removed from its group before it commits, which the timeline shows, or it assigns its own \
             partitions and needs a group.id without members; {explain}",
        ),
    ),
];

/// The variant of `kind` whose advice fits the error with this name, or else `kind` itself.
pub(crate) fn for_error(kind: &'static Kind, error_name: &str) -> &'static Kind {
    let mut variants = BY_ERROR.iter().filter(|(_, variant)| variant.name == kind.name);
    let found = variants.find(|(errors, _)| errors.iter().any(|error| error.name() == error_name));
    found.map_or(kind, |(_, variant)| variant)
}

pub(crate) static TIMESTAMPS_AHEAD: Kind = Kind::new(
    Severity::Notice,
    "client_timestamps_ahead",
    "Clients whose timestamps are in the future",
    "correct that client's clock or timestamps. Unless the topic uses LogAppendTime, retention.ms counts from them, and one such record \
     holds back the deletion of its segment and of all later ones; {explain}",
);

pub(crate) static HOT_PARTITION: Kind = Kind::new(
    Severity::Notice,
    "hot_partition",
    "Partitions that get far more writes than the others of their topic",
    "check that client's keys and partitioner; {explain}",
)
.causing(&["group_lag_grows"]);

pub(crate) static LOOPBACK_UNREACHABLE: Kind = Kind::new(
    Severity::Fault,
    "loopback_unreachable",
    "Brokers that advertise localhost, and cannot be reached from here",
    "",
)
.with_remedies(&[CORRECT_LISTENER])
.causing(&["node_silent", "writes_blocked", "node_impaired"]);
