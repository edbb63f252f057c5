//! Tests of the cases in which a remedy is withheld. crates/testing/sim-nodes/tests/advice.rs runs the commands that are advised.

use dohle_client::TopicPartition;
use dohle_client::admin::any_groups::{GroupType, Position};
use dohle_client::admin::groups::MemberDescription;
use dohle_client::admin::log_dirs::{LogDirDescription, LogDirReplica};
use dohle_protocol::ErrorCode;
use dohle_protocol::client_observations::ClientProblem;
use dohle_protocol::group_observations::{GroupProblem, problem};
use dohle_protocol::messages::balancer::{BalancerResponse, SlowBroker};

use crate::check::check;
use crate::check::sample::{broker, partition, quorum, snapshot};
use crate::snapshot::{ClusterSnapshot, Group};

/// The finding's next steps, and then what is withheld.
fn advice(snapshot: &ClusterSnapshot, kind: &str) -> String {
    let finding = check(snapshot).findings.into_iter().find(|it| it.kind.name == kind).expect(kind);
    format!("{} | {}", finding.next("-b"), finding.advice.withheld().join("; "))
}

#[track_caller]
fn assert_advice(snapshot: &ClusterSnapshot, kind: &str, part: &str, absent: &str) {
    let advice = advice(snapshot, kind);
    assert!(advice.contains(part) && !advice.contains(absent), "{advice}");
}

#[test]
fn a_slow_broker_is_not_stopped_if_a_partition_or_the_quorum_needs_it() {
    let slow_third = |replicas: &[i32], voters: &[(i32, i64)]| {
        let mut snapshot = snapshot(&[1, 2, 3], vec![partition(0, 1, replicas, replicas)]);
        snapshot.min_in_sync.insert("t".into(), 2);
        snapshot.quorum = Some(quorum(1, voters));
        snapshot.balancer = Some(BalancerResponse {
            slow_brokers: vec![SlowBroker {
                id: 3,
                ..SlowBroker::default()
            }],
            ..BalancerResponse::default()
        });
        snapshot
    };
    let all = [(1, 0), (2, 0), (3, 0)];
    assert_advice(&slow_third(&[1, 2, 3], &all), "node_slow", "can-stop -b --id 3", "stopping");
    assert_advice(
        &slow_third(&[1, 3], &all),
        "node_slow",
        "because writes to t-0 would fail",
        "can-stop",
    );
    let one_away = [(1, 0), (2, 9_000), (3, 0)];
    assert_advice(
        &slow_third(&[1, 2, 3], &one_away),
        "node_slow",
        "would have no majority",
        "can-stop",
    );
}

#[test]
fn a_running_voter_is_not_started_and_a_sole_replica_is_not_unregistered() {
    let mut snapshot = snapshot(&[1, 2, 3], vec![partition(0, -1, &[4], &[4])]);
    snapshot.fenced.push(broker(4));
    snapshot.quorum = Some(quorum(1, &[(1, 0), (2, 0), (3, 9_000)]));
    assert_advice(&snapshot, "voter_away", "node 3 is running", "start the node");
    assert_advice(&snapshot, "partition_offline", "no other replica of t-0 is running", "unregister");
}

/// A cluster with a group of one member that has this problem in the topic `t`, which has one partition of 1,000 bytes.
fn with_group(kind: &str, free_bytes: i64) -> ClusterSnapshot {
    let mut snapshot = snapshot(&[1], vec![partition(0, 1, &[1], &[1])]);
    let position = Position {
        offset: 5,
        reported_lag: None,
    };
    snapshot.groups.push(Group {
        id: "g".to_owned(),
        group_type: GroupType::Classic,
        state: "Stable".to_owned(),
        members: Some(1),
        has_had_members: true,
        positions: [(TopicPartition::new("t", 0), position)].into(),
    });
    snapshot.observations.entry(1).or_default().group_problems.push(GroupProblem {
        kind: kind.to_owned(),
        group: "g".to_owned(),
        topic: Some("t".to_owned()),
        ..GroupProblem::default()
    });
    let settings = [("cleanup.policy", "delete"), ("retention.ms", "500"), ("retention.bytes", "-1")];
    snapshot
        .topic_settings
        .insert("t".to_owned(), settings.map(|(name, value)| (name, value.to_owned())).into());
    let dir = LogDirDescription {
        path: "/d".to_owned(),
        error: ErrorCode::None,
        total_bytes: None,
        usable_bytes: Some(free_bytes),
        replicas: vec![LogDirReplica {
            partition: TopicPartition::new("t", 0),
            size_bytes: 1_000,
            offset_lag: 0,
            is_future: false,
        }],
    };
    snapshot.log_dirs.insert(1, vec![dir]);
    snapshot
}

#[test]
fn the_retention_is_raised_only_if_that_saves_records_and_fits_on_the_disks() {
    let kind = problem::MISSED_RECORDS;
    let mut snapshot = with_group(kind, 1 << 30);
    assert_advice(&snapshot, kind, "--add-config retention.ms=1000;", "--delete");
    assert_advice(&with_group(kind, 1_500), kind, "could fill the disk of node 1", "--add-config");
    let mut unseen = with_group(kind, 1 << 30);
    unseen.log_dirs.clear();
    assert_advice(&unseen, kind, "the free space of node 1 could not be read", "--add-config");
    snapshot.observations.entry(1).or_default().client_problems.push(ClientProblem {
        kind: "client_records_expired".to_owned(),
        topic: Some("t".to_owned()),
        ..ClientProblem::default()
    });
    assert_advice(&snapshot, kind, "timestamps that have already expired", "--add-config");
}

#[test]
fn a_stopped_group_may_live_on_under_the_id_of_a_running_one() {
    let mut snapshot = with_group(problem::IDLE_MEMBERS, 1 << 30);
    let mut old = with_group(problem::IDLE_MEMBERS, 1 << 30).groups.remove(0);
    (old.id, old.members) = ("old".to_owned(), Some(0));
    snapshot.groups.push(old);
    snapshot.ends.insert(TopicPartition::new("t", 0), 9);
    assert_advice(&snapshot, "group_stopped", "now runs as group g,", "--delete");
    snapshot.groups.remove(0);
    assert_advice(&snapshot, "group_stopped", "start their consumers", "now runs");
}

#[test]
fn a_cause_is_listed_only_if_the_state_of_the_group_fits_it() {
    let causes = |snapshot: &ClusterSnapshot| {
        let findings = Vec::from_iter(check(snapshot).findings.iter().map(|finding| finding.to_json("-b").to_string()));
        findings.concat()
    };
    let mut stuck = with_group(problem::STUCK, 1 << 30);
    for (end, fits) in [(6, true), (7, false)] {
        stuck.ends.insert(TopicPartition::new("t", 0), end);
        assert_eq!(causes(&stuck).contains("exactly one record behind"), fits);
    }
    let mut idle = with_group(problem::NOT_FETCHING, 1 << 30);
    assert!(!causes(&idle).contains("static member"));
    idle.groups[0].state = "PreparingRebalance".to_owned();
    assert!(causes(&idle).contains("static member"));
}

#[test]
fn no_single_record_is_blamed_for_a_stall() {
    for kind in [problem::STUCK, problem::NOT_FETCHING, problem::NOT_COMMITTING] {
        let mut snapshot = with_group(kind, 1 << 30);
        snapshot.ends.insert(TopicPartition::new("t", 0), 9);
        snapshot.observations.entry(1).or_default().group_problems[0].partition = 0;
        assert_advice(&snapshot, kind, "--partition 0 --from 0 --until 505", "--to-offset 6");
        assert_advice(
            &snapshot,
            kind,
            "Any of them may be the cause: by default librdkafka",
            "share group",
        );
        let problems = &mut snapshot.observations.entry(1).or_default().group_problems;
        let mut later = problems[0].clone();
        (later.kind, later.partition) = (problem::STUCK.to_owned(), 1);
        problems.push(later);
        assert_advice(&snapshot, problem::STUCK, "--partition 0", "--partition 1");
        assert_eq!(Vec::from_iter(crate::poison::stalls(&snapshot).iter().map(|it| it.partition)), [0]);
        snapshot.groups[0].group_type = GroupType::Share;
        assert_advice(&snapshot, kind, "leaves its whole batch unacknowledged", "librdkafka");
    }
}

#[test]
fn consumers_are_not_added_beyond_the_partitions() {
    let kind = problem::LAG_GROWS;
    assert_advice(
        &with_group(kind, 1 << 30),
        kind,
        "already has one for each partition",
        "or add consumers",
    );
}

#[test]
fn a_name_that_looks_like_the_placeholder_stays_as_it_is() {
    let step = super::Step::command("", crate::Subject::Client("it's {server}".to_owned()).command(super::SERVER));
    assert_eq!(step.to_text("-b"), r"dohle explain client 'it'\''s {server}' -b");
}

#[test]
fn no_record_is_blamed_while_the_offsets_are_pending_in_a_transaction() {
    let mut snapshot = with_group(problem::NOT_FETCHING, 1 << 30);
    snapshot.ends.insert(TopicPartition::new("t", 0), 9);
    let observed = snapshot.observations.entry(1).or_default();
    observed.group_problems[0].partition = 0;
    observed.client_problems.push(ClientProblem {
        cause: "UNSTABLE_OFFSET_COMMIT".to_owned(),
        group: Some("g".to_owned()),
        ..ClientProblem::default()
    });
    assert_advice(&snapshot, problem::BLOCKED, "to find the transaction", "read the records");
    assert!(check(&snapshot).findings.iter().all(|it| it.kind.name != problem::NOT_FETCHING));
    assert!(crate::poison::stalls(&snapshot).is_empty());
    snapshot.observations.entry(1).or_default().now_ms = 50_000;
    assert_advice(&snapshot, problem::NOT_FETCHING, "read the records", "transaction");
}

#[test]
fn partitions_are_not_added_for_idle_members_while_another_has_several() {
    let kind = problem::IDLE_MEMBERS;
    let mut snapshot = with_group(kind, 1 << 30);
    for (topics, part, absent) in [
        (&["a"][..], "add partitions", "assignor"),
        (&["a", "b"][..], "assignor", "add partitions"),
    ] {
        let member = MemberDescription {
            id: "m".to_owned(),
            instance_id: None,
            client_id: "app".to_owned(),
            host: "/h".to_owned(),
            assignment: topics.iter().map(|topic| TopicPartition::new(*topic, 0)).collect(),
        };
        snapshot.members.insert("g".to_owned(), vec![member]);
        assert_advice(&snapshot, kind, part, absent);
    }
}

#[test]
fn consumers_are_not_added_for_a_lag_in_one_partition() {
    let kind = problem::LAG_GROWS;
    let mut snapshot = with_group(kind, 1 << 30);
    snapshot.metadata = crate::check::sample::metadata(&[1], vec![partition(0, 1, &[1], &[1]), partition(1, 1, &[1], &[1])]);
    let [first, second] = [0, 1].map(|index| TopicPartition::new("t", index));
    let position = snapshot.groups[0].positions[&first];
    snapshot.groups[0].positions.insert(second.clone(), position);
    snapshot.ends = [(first, 95), (second.clone(), 15)].into();
    assert_advice(&snapshot, kind, "90% of the lag is in t-0", "or add consumers");
    snapshot.ends.insert(second, 95);
    assert_advice(&snapshot, kind, "or add consumers", "same key");
}
