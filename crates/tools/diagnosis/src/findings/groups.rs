//! The kinds of findings that the coordinators of groups report.

use dohle_protocol::group_observations::problem;

use super::{Kind, Severity};
use crate::advice::Remedy;
use crate::causes;

/// The findings that follow when a group makes no progress, or too little.
const FALLING_BEHIND: &[&str] = &[problem::NEAR_RETENTION, problem::MISSED_RECORDS];

const fn client(name: &'static str, caption: &'static str, next: &'static str) -> Kind {
    Kind::new(Severity::Client, name, caption, next)
}

/// The kinds of group problems. Findings of equal severity are listed in this order.
pub(crate) static KINDS: [Kind; 11] = [
    client(
        problem::REBALANCING,
        "Groups that keep rebalancing",
        "check that client's log. If it is slow, lower its max.poll.records or raise its max.poll.interval.ms; {explain}",
    )
    .causing(&[
        problem::STUCK,
        problem::NOT_FETCHING,
        problem::NOT_COMMITTING,
        problem::LAG_GROWS,
        problem::NEAR_RETENTION,
        problem::MISSED_RECORDS,
    ]),
    client(
        problem::TOPIC_UNASSIGNED,
        "Groups with a subscribed topic that nobody reads",
        "compare the members' subscriptions. If they are different applications, give each its own group.id; {explain}",
    )
    .causing(&[
        problem::STUCK,
        problem::NOT_FETCHING,
        problem::NOT_COMMITTING,
        problem::IDLE_MEMBERS,
        problem::NEAR_RETENTION,
        problem::MISSED_RECORDS,
    ]),
    client(
        problem::BLOCKED,
        "Groups that wait for an open transaction",
        "check whether that producer still writes; {explain}",
    )
    .with_causes(&causes::OF_OPEN_TRANSACTION)
    .with_remedies(&[Remedy::AbortTransaction])
    .causing(FALLING_BEHIND),
    client(
        problem::STUCK,
        "Groups that are stuck at one offset",
        "check what that client does with the records around that offset; {explain}",
    )
    .with_causes(&causes::OF_STUCK_GROUP)
    .with_remedies(&[Remedy::ShowRecord, Remedy::SkipRecord])
    .causing(FALLING_BEHIND),
    client(
        problem::NOT_FETCHING,
        "Groups with a member that does not fetch",
        "check that client's log and threads; {explain}",
    )
    .with_causes(&causes::OF_IDLE_CONSUMER)
    .with_remedies(&[Remedy::ShowRecord])
    .causing(FALLING_BEHIND),
    client(
        problem::NOT_COMMITTING,
        "Groups that fetch without committing",
        "check whether that client hangs on a record, or its commits fail; {explain}",
    )
    .with_remedies(&[Remedy::ShowRecord])
    .causing(FALLING_BEHIND),
    client(problem::LAG_GROWS, "Groups whose lag grows", "{explain}")
        .with_remedies(&[Remedy::SpeedUpConsumers, Remedy::AddConsumers, Remedy::CheckKeys])
        .causing(FALLING_BEHIND),
    client(problem::NEAR_RETENTION, "Groups that retention is about to overtake", "{explain}")
        .with_remedies(&[Remedy::RaiseRetention, Remedy::DeleteGroup]),
    client(problem::MISSED_RECORDS, "Groups that have missed records", "{explain}")
        .with_causes(&causes::OF_MISSED_RECORDS)
        .with_remedies(&[Remedy::RecoverMissed, Remedy::RaiseRetention, Remedy::DeleteGroup]),
    Kind::new(
        Severity::Notice,
        problem::NEVER_COMMITS,
        "Groups that fetch and have never committed",
        "unless the application stores its offsets elsewhere, or reads everything again at each start, make it commit them; {explain}",
    ),
    Kind::new(
        Severity::Notice,
        problem::IDLE_MEMBERS,
        "Groups with members that have no partition",
        "if no other member has several partitions, and those members are meant to work, add partitions; {explain}",
    ),
];

/// The variant of `group_idle_members` in which the group has partitions to spare.
pub(crate) static UNEVENLY_ASSIGNED: Kind = Kind::new(
    Severity::Notice,
    problem::IDLE_MEMBERS,
    "Groups with idle members, although another member has several partitions",
    "compare the members' subscriptions and assignors. The range assignor divides each topic separately, so small topics all go to the \
     same members; roundrobin and cooperative-sticky spread them, unless the application joins those topics; {explain}",
)
.causing(&[problem::LAG_GROWS]);

/// The variant of `group_blocked` in which the transaction has committed offsets of the group.
pub(crate) static OFFSETS_PENDING: Kind = client(
    problem::BLOCKED,
    "Groups whose offsets are pending in an open transaction",
    "check whether that producer still runs. A new instance of the application ends its earlier transaction only if it uses the same \
     transactional.id; {explain}",
)
.with_remedies(&[Remedy::AbortTransaction])
.causing(&["client_errors_persist", problem::NEAR_RETENTION, problem::MISSED_RECORDS]);
