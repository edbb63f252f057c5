//! The causes that can lie behind a finding. A report lists those that the evidence does not rule out, if more than one remains.

use serde_json::{Value, json};

use crate::advice::Case;
use crate::limits::{CATCH_UP_MS, SLOW_CAUSE_MS};

/// A possible cause of a finding.
#[derive(Debug)]
pub struct Cause {
    pub text: &'static str,
    /// What an operator would observe if this is the cause.
    pub sign: &'static str,
    fits: fn(Case<'_>) -> bool,
}

impl PartialEq for Cause {
    fn eq(&self, other: &Cause) -> bool {
        self.text == other.text
    }
}

impl Eq for Cause {}

impl Cause {
    /// A cause that the cluster's responses cannot rule out.
    pub(crate) const fn new(text: &'static str, sign: &'static str) -> Cause {
        Cause {
            text,
            sign,
            fits: |_| true,
        }
    }

    const fn only_if(self, fits: fn(Case<'_>) -> bool) -> Cause {
        Cause { fits, ..self }
    }

    pub(crate) fn to_json(&self) -> Value {
        json!({"cause": self.text, "sign": self.sign})
    }
}

/// Empty if at most one cause fits. The finding's reason then names it.
pub(crate) fn remaining(case: Case<'_>) -> Vec<&'static Cause> {
    let fitting = Vec::from_iter(case.finding.kind.causes.iter().filter(|cause| (cause.fits)(case)));
    if fitting.len() > 1 { fitting } else { Vec::new() }
}

fn has_timed_out(case: Case<'_>) -> bool {
    case.brokers()
        .any(|id| case.snapshot.silent.get(&id).is_some_and(|it| it.is_timeout))
}

fn misses_controller(case: Case<'_>) -> bool {
    case.brokers().any(|id| case.snapshot.reaches_controller(id) != Some(true))
}

fn are_running(case: Case<'_>) -> bool {
    let is_working = |id: i32| case.snapshot.metadata.brokers.contains_key(&id) && case.snapshot.is_running(id);
    let has_failed_disk = |id: i32| {
        case.snapshot
            .log_dirs
            .get(&id)
            .into_iter()
            .flatten()
            .any(|dir| !dir.error.is_none() || dir.is_full())
    };
    case.brokers().all(|id| is_working(id) && !has_failed_disk(id))
}

fn has_just_started(case: Case<'_>) -> bool {
    let uptime_ms = |id: i32| case.snapshot.reports.get(&id).map(|report| report.uptime_ms);
    case.brokers().any(|id| uptime_ms(id).is_none_or(|ms| ms < CATCH_UP_MS))
}

fn may_be_throttled(case: Case<'_>) -> bool {
    let setting = |topic| case.snapshot.setting(topic, "follower.replication.throttled.replicas");
    case.topic().and_then(setting) != Some("")
}

fn has_no_stall(case: Case<'_>) -> bool {
    case.broker()
        .is_some_and(|id| !crate::check::slow_writes::stalls(case.snapshot, id))
}

fn is_one_behind(case: Case<'_>) -> bool {
    let positions = case.group().into_iter().flat_map(|group| &group.positions);
    let lags = positions.filter_map(|(tp, position)| Some(position.lag(*case.snapshot.ends.get(tp)?)));
    lags.max() == Some(1)
}

pub(crate) static OF_SILENCE: [Cause; 4] = [
    Cause::new("the process has ended", "its service manager or its log shows an exit").only_if(|case| !has_timed_out(case)),
    Cause::new("the machine is down or cut off", "other machines cannot reach it either")
        .only_if(|case| has_timed_out(case) && misses_controller(case)),
    Cause::new(
        "the process is frozen or overloaded",
        "a connection from its own machine gets no response either",
    )
    .only_if(has_timed_out),
    Cause::new(
        "its advertised address is wrong, or blocked from this machine",
        "a connection from its own machine works",
    ),
];

pub(crate) static OF_FENCING: [Cause; 3] = [
    Cause::new("it is starting or stopping", "its log shows a recovery or a shutdown"),
    Cause::new("it cannot reach a controller", "its log says that it waits for the quorum").only_if(misses_controller),
    Cause::new("it cannot write to its first log directory", "its log has an I/O error"),
];

pub(crate) static OF_LAGGING_REPLICA: [Cause; 4] = [
    Cause::new("it is catching up after its start", "the number of these partitions falls")
        .only_if(|case| are_running(case) && has_just_started(case)),
    Cause::new(
        "a throttle that a reassignment has left holds it back",
        "the topic has follower.replication.throttled.replicas, and the broker a throttled rate",
    )
    .only_if(|case| are_running(case) && may_be_throttled(case)),
    Cause::new(
        "it cannot reach the leader, or only slowly",
        "its log has failed fetches from that leader",
    )
    .only_if(are_running),
    Cause::new(
        "its disk cannot keep up",
        "the disk is fully busy, and the partitions of all leaders are affected",
    )
    .only_if(are_running),
];

pub(crate) static OF_SLOW_FOLLOWER: [Cause; 2] = [
    Cause::new(
        "its network link",
        "a ping from another broker takes as long, or loses packets, during a spell",
    )
    .only_if(has_no_stall),
    Cause::new("its disk", "iostat shows long waits during a spell, and pings are fast").only_if(has_no_stall),
];

pub(crate) static OF_SLOW_REPLICATION: [Cause; 3] = [
    Cause::new(
        "more load than the brokers can take",
        "the producers' rates have risen, and the waits end with the load",
    ),
    Cause::new("the network between the brokers", "a ping between them takes as long"),
    Cause::new("the followers' disks", "their syncs take as long").only_if(|case| {
        let mut syncs = case.snapshot.observations.values().flat_map(|observed| &observed.syncs).peekable();
        syncs.peek().is_none() || syncs.any(|it| it.median_ms >= SLOW_CAUSE_MS)
    }),
];

pub(crate) static OF_OPEN_TRANSACTION: [Cause; 2] = [
    Cause::new(
        "the producer commits only at checkpoints, as Flink does",
        "it still writes, and the transaction ends at the next checkpoint",
    ),
    Cause::new("the producer hangs or has died", "it has stopped writing, or its checkpoints fail"),
];

pub(crate) static OF_STUCK_GROUP: [Cause; 4] = [
    Cause::new(
        "the application commits the offset of its last record, instead of the next one",
        "every partition is exactly one record behind, and each restart repeats that record",
    )
    .only_if(is_one_behind),
    Cause::new(
        "the application fails on one record",
        "its log repeats an error, and any member stops at the same offset",
    ),
    Cause::new(
        "the application waits for another system",
        "all its partitions stopped at the same time",
    ),
    Cause::new(
        "the application commits only rarely",
        "its output goes on, and the offset jumps later",
    ),
];

pub(crate) static OF_IDLE_CONSUMER: [Cause; 4] = [
    Cause::new(
        "the rebalance waits for a member that has hung or gone, such as a static member under its old instance id",
        "the group stays in PreparingRebalance, and lists a member that no longer runs",
    )
    .only_if(|case| case.group().is_some_and(|group| group.state == "PreparingRebalance")),
    Cause::new(
        "the application hangs while it processes a record",
        "it fetches from none of its partitions",
    ),
    Cause::new("the application has paused the partition", "it still fetches from others"),
    Cause::new(
        "the client cannot reach the partition's leader",
        "only that broker's partitions stand, and its log has connection errors",
    ),
];

pub(crate) static OF_MISSED_RECORDS: [Cause; 2] = [
    Cause::new(
        "the group was stopped or slow for longer than the retention",
        "the peaks of its lag reach the topic's retention",
    )
    .only_if(|case| !case.has_expired_timestamps() && !case.has_only_skipped()),
    Cause::new(
        "the records were deleted early",
        "the topic's timeline has a lower retention, or somebody has called DeleteRecords",
    ),
];
