//! Streams groups (KIP-1071): topologies, tasks and offsets.

use super::configs::configure_group;
use super::script::{Script, TOPIC};
use crate::differential::cases::Definition;
use crate::differential::cases::admin::create_topic;
use crate::differential::peer::Peer;
use dohle_protocol::ApiKey;
use dohle_protocol::messages::delete_groups::DeleteGroupsRequest;
use dohle_protocol::messages::offset_commit::OffsetCommitRequest;
use dohle_protocol::messages::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup};
use dohle_protocol::messages::streams_group_describe::StreamsGroupDescribeRequest;
use dohle_protocol::messages::streams_group_heartbeat::{
    CopartitionGroup, Endpoint, KeyValue, StreamsGroupHeartbeatRequest, Subtopology, TaskIds, TaskOffset, TopicInfo, Topology,
};
use dohle_protocol::messages::streams_group_topology_description_update::{
    SOURCE, StreamsGroupTopologyDescriptionUpdateRequest, TopologyDescriptionNode, TopologyDescriptionSubtopology,
};

const HEARTBEAT: ApiKey = ApiKey::StreamsGroupHeartbeat;
/// With as many partitions as `TOPIC`.
const CHANGELOG: &str = "streams-changelog";
/// With two partitions.
const SMALL_TOPIC: &str = "streams-small";

pub(super) const CASES: &[Definition] = &[
    ("streams-invalid", HEARTBEAT, invalid_requests),
    ("streams-topologies", HEARTBEAT, topologies),
    ("streams-internal-topics", HEARTBEAT, internal_topics),
    ("streams-reconciliation", HEARTBEAT, reconciliation),
    ("streams-offsets", HEARTBEAT, offsets),
    ("streams-static", HEARTBEAT, static_members),
    ("streams-reports", HEARTBEAT, reports),
    ("streams-description", HEARTBEAT, description),
];

fn script(peer: &Peer, name: &str, version: i16) -> Script {
    let mut script = Script::new(peer, name, HEARTBEAT, version);
    create_topic(script.peer(), CHANGELOG, 3, &[]);
    if create_topic(script.peer(), SMALL_TOPIC, 2, &[]) {
        script.wait_for_metadata();
    }
    script
}

fn subtopology(id: &str, sources: &[&str], repartition_sources: &[&str], sinks: &[&str], changelogs: &[&str]) -> Subtopology {
    let internal = |name: &&str| TopicInfo {
        name: (*name).into(),
        ..Default::default()
    };
    Subtopology {
        subtopology_id: id.into(),
        source_topics: sources.iter().map(ToString::to_string).collect(),
        repartition_source_topics: repartition_sources.iter().map(internal).collect(),
        repartition_sink_topics: sinks.iter().map(ToString::to_string).collect(),
        state_changelog_topics: changelogs.iter().map(internal).collect(),
        ..Default::default()
    }
}

/// All its inputs are copartitioned.
fn joining(mut subtopology: Subtopology) -> Subtopology {
    subtopology.copartition_groups = vec![CopartitionGroup {
        source_topics: (0..).take(subtopology.source_topics.len()).collect(),
        repartition_source_topics: (0..).take(subtopology.repartition_source_topics.len()).collect(),
        ..Default::default()
    }];
    subtopology
}

fn topology(join: &mut StreamsGroupHeartbeatRequest) -> &mut Topology {
    join.topology.get_or_insert_default()
}

/// The only thread of its process. It reads `TOPIC` into a store.
struct Thread {
    join: StreamsGroupHeartbeatRequest,
    /// Has the epochs of the last response, and lists the tasks last assigned.
    next: StreamsGroupHeartbeatRequest,
}

impl Thread {
    fn new(script: &Script, id: &str) -> Thread {
        let next = StreamsGroupHeartbeatRequest {
            group_id: script.group.clone(),
            member_id: id.into(),
            endpoint_information_epoch: -1,
            active_tasks: Some(Vec::new()),
            standby_tasks: Some(Vec::new()),
            warmup_tasks: Some(Vec::new()),
            ..Default::default()
        };
        let mut join = StreamsGroupHeartbeatRequest {
            rebalance_timeout_ms: 60_000,
            process_id: Some(format!("process-{id}")),
            user_endpoint: Some(Endpoint {
                host: format!("{id}.invalid"),
                ..Default::default()
            }),
            ..next.clone()
        };
        topology(&mut join).subtopologies = vec![subtopology("0", &[TOPIC], &[], &[], &[CHANGELOG])];
        Thread { join, next }
    }

    fn send(&mut self, script: &mut Script, label: &str, change: impl FnOnce(&mut StreamsGroupHeartbeatRequest)) {
        let mut request = self.next.clone();
        change(&mut request);
        let mut response = script.call(&request);
        if let Some(response) = response.as_mut().filter(|response| response.error_code == 0) {
            self.next.member_epoch = response.member_epoch;
            self.next.endpoint_information_epoch = response.endpoint_information_epoch;
            if response.active_tasks.is_some() {
                self.next.active_tasks.clone_from(&response.active_tasks);
                self.next.standby_tasks.clone_from(&response.standby_tasks);
            }
            for entry in response.partitions_by_user_endpoint.iter_mut().flatten() {
                let topics = entry.active_partitions.iter_mut().chain(&mut entry.standby_partitions);
                topics.for_each(|topic| topic.partitions.sort_unstable());
            }
        }
        script.record(&format!("{} {label}", request.member_id), &response);
    }

    fn join(&mut self, script: &mut Script) {
        let join = self.join.clone();
        self.send(script, "joins", |request| *request = join);
    }

    fn heartbeat(&mut self, script: &mut Script) {
        self.send(script, "heartbeats", |_| {});
    }

    fn leave(&mut self, script: &mut Script) {
        self.send(script, "leaves", |request| request.member_epoch = -1);
    }
}

fn without_lists(request: &mut StreamsGroupHeartbeatRequest) {
    (request.active_tasks, request.standby_tasks, request.warmup_tasks) = (None, None, None);
}

fn task(subtopology_id: &str, partition: i32) -> Option<Vec<TaskIds>> {
    Some(vec![TaskIds {
        subtopology_id: subtopology_id.into(),
        partitions: vec![partition],
        ..Default::default()
    }])
}

fn describe_request(group: &str) -> StreamsGroupDescribeRequest {
    StreamsGroupDescribeRequest {
        group_ids: vec![group.into()],
        include_authorized_operations: true,
        ..Default::default()
    }
}

fn describe(script: &mut Script, group: &str) {
    let mut response = script.call(&describe_request(group));
    for group in response.iter_mut().flat_map(|response| &mut response.groups) {
        group.members.sort_by_key(|member| member.member_id.clone());
    }
    script.record("describe", &response);
}

type Change = fn(&mut StreamsGroupHeartbeatRequest);

fn invalid_requests(peer: &mut Peer, version: i16) -> String {
    let mut script = script(peer, "streams-invalid", version);
    let changes: [(&str, Change); 18] = [
        ("empty group id", |join| join.group_id.clear()),
        ("blank member id", |join| join.member_id = " ".into()),
        ("empty instance id", |join| join.instance_id = Some(String::new())),
        ("empty rack", |join| join.rack_id = Some(String::new())),
        ("no rebalance timeout", |join| join.rebalance_timeout_ms = -1),
        ("null tasks", |join| join.standby_tasks = None),
        ("owns tasks", |join| join.active_tasks = task("0", 0)),
        ("warm-up tasks", |join| join.warmup_tasks = task("0", 0)),
        ("no topology", |join| join.topology = None),
        ("regex", |join| topology(join).subtopologies[0].source_topic_regex.push(".*".into())),
        ("Kafka's topic", |join| {
            topology(join).subtopologies[0].source_topics[0] = "__consumer_offsets".into()
        }),
        ("invalid topic", |join| {
            topology(join).subtopologies[0].source_topics[0] = "a b".into()
        }),
        ("sized changelog", |join| {
            topology(join).subtopologies[0].state_changelog_topics[0].partitions = 3
        }),
        ("epoch -3", |join| join.member_epoch = -3),
        ("epoch -2", |join| join.member_epoch = -2),
        ("late topology", |join| join.member_epoch = 5),
        ("unknown group", |join| (join.member_epoch, join.topology) = (5, None)),
        ("leaves an unknown group", |join| (join.member_epoch, join.topology) = (-1, None)),
    ];
    for (label, change) in changes {
        let mut request = Thread::new(&script, "a").join;
        change(&mut request);
        script.exchange(label, &request);
    }
    for group in [script.group.clone(), String::new()] {
        describe(&mut script, &group);
    }
    let mut a = Thread::new(&script, "a");
    a.join(&mut script);
    let changes: [(&str, Change); 7] = [
        ("unknown subtopology", |request| request.active_tasks = task("9", 0)),
        ("unknown task", |request| request.standby_tasks = task("0", 3)),
        ("partial lists", |request| request.warmup_tasks = None),
        ("future epoch", |request| request.member_epoch += 1),
        ("past epoch", |request| request.member_epoch -= 1),
        ("unknown member", |request| request.member_id = "b".into()),
        ("unknown member leaves", |request| {
            (request.member_id, request.member_epoch) = ("b".into(), -1)
        }),
    ];
    for (label, change) in changes {
        a.send(&mut script, label, change);
    }
    script.end()
}

fn topologies(peer: &mut Peer, version: i16) -> String {
    let mut script = script(peer, "streams-topologies", version);
    let mut fixed = joining(subtopology("1", &[SMALL_TOPIC], &["r"], &[], &[]));
    fixed.repartition_source_topics[0].partitions = 5;
    let cases = [
        ("empty", vec![]),
        ("missing-sources", vec![subtopology("0", &["d", "c", "b", "a"], &[], &[], &[])]),
        ("no-sources", vec![subtopology("0", &[], &[], &[], &[])]),
        ("loop", vec![subtopology("0", &[], &["r"], &["r"], &[])]),
        ("no-sink", vec![subtopology("0", &[TOPIC], &["r"], &[], &[])]),
        (
            "unequal-join",
            vec![joining(subtopology("0", &[TOPIC, SMALL_TOPIC], &[], &[], &[]))],
        ),
        ("fixed-join", vec![subtopology("0", &[TOPIC], &[], &["r"], &[]), fixed]),
        ("small-changelog", vec![subtopology("0", &[TOPIC], &[], &[], &[SMALL_TOPIC])]),
    ];
    for (name, subtopologies) in cases {
        let mut join = Thread::new(&script, "a").join;
        // Kafka fails to list the endpoints of a topology that has no partition counts.
        (join.group_id, join.user_endpoint) = (format!("{}-{name}", script.group), None);
        topology(&mut join).subtopologies = subtopologies;
        script.exchange(name, &join);
        describe(&mut script, &join.group_id);
    }
    for (id, epoch, source) in [("a", 1, TOPIC), ("b", 0, SMALL_TOPIC), ("c", 1, SMALL_TOPIC), ("c", 2, TOPIC)] {
        let mut thread = Thread::new(&script, id);
        topology(&mut thread.join).epoch = epoch;
        topology(&mut thread.join).subtopologies[0].source_topics[0] = source.into();
        thread.join(&mut script);
    }
    script.end()
}

fn internal_topics(peer: &mut Peer, version: i16) -> String {
    let mut script = script(peer, "streams-internal-topics", version);
    let group = script.group.clone();
    let (repartition, changelog) = (format!("{group}-repartition"), format!("{group}-changelog"));
    let mut reader = joining(subtopology("1", &[SMALL_TOPIC], &[&repartition], &[], &[&changelog]));
    reader.state_changelog_topics[0].topic_configs = vec![KeyValue {
        key: "cleanup.policy".into(),
        value: "compact".into(),
        ..Default::default()
    }];
    let mut join = Thread::new(&script, "a").join;
    topology(&mut join).subtopologies = vec![subtopology("0", &[TOPIC], &[], &[&repartition], &[]), reader];
    // Kafka names the missing topics in no order, and the epochs depend on when each is created.
    let statuses = script.call(&join).and_then(|response| response.status);
    script.record(
        "statuses",
        &statuses.map(|all| Vec::from_iter(all.iter().map(|status| status.status_code))),
    );
    script.wait_until("the topics exist", |script| {
        script.call(&join).and_then(|response| response.status) == Some(Vec::new())
    });
    let described = script.call(&describe_request(&group)).map(|mut response| response.groups.remove(0));
    script.record(
        "ready",
        &described.map(|group| (group.group_state, group.topology, group.members[0].assignment.clone())),
    );
    script.end()
}

/// Both nodes have one standby replica.
fn reconciliation(peer: &mut Peer, version: i16) -> String {
    let mut script = script(peer, "streams-reconciliation", version);
    let group = script.group.clone();
    let [mut a, mut b] = ["a", "b"].map(|id| Thread::new(&script, id));
    a.join(&mut script);
    a.heartbeat(&mut script);
    b.join.rack_id = Some("rack".into());
    b.join(&mut script);
    a.heartbeat(&mut script);
    a.send(&mut script, "confirms nothing", without_lists);
    describe(&mut script, &group);
    for _ in 0..3 {
        b.heartbeat(&mut script);
        a.heartbeat(&mut script);
    }
    describe(&mut script, &group);
    a.send(&mut script, "asks for a shutdown", |request| request.shutdown_application = true);
    a.leave(&mut script);
    describe(&mut script, &group);
    for _ in 0..3 {
        b.heartbeat(&mut script);
    }
    b.join(&mut script);
    b.leave(&mut script);
    describe(&mut script, &group);
    Thread::new(&script, "c").join(&mut script);
    script.end()
}

fn offsets(peer: &mut Peer, version: i16) -> String {
    let mut script = script(peer, "streams-offsets", version);
    let group = script.group.clone();
    let commit = |script: &mut Script, member_id: &str, epoch: i32, partition: i32| {
        let request = OffsetCommitRequest {
            member_id: member_id.into(),
            generation_id_or_member_epoch: epoch,
            ..script.commit_request(&[(TOPIC, partition, epoch.into(), Some(""))])
        };
        script.exchange(&format!("{member_id} commits {partition} at {epoch}"), &request);
    };
    commit(&mut script, "", -1, 1);
    describe(&mut script, &group);
    let [mut a, mut b] = ["a", "b"].map(|id| Thread::new(&script, id));
    for thread in [&mut a, &mut b] {
        thread.join.user_endpoint = None;
        thread.join(&mut script);
    }
    a.heartbeat(&mut script);
    a.heartbeat(&mut script);
    for (member_id, epoch, partition) in [
        ("a", 3, 0),
        ("a", 2, 0),
        ("a", 2, 2),
        ("a", 1, 0),
        ("a", 4, 0),
        ("c", 3, 0),
        ("", -1, 0),
    ] {
        commit(&mut script, member_id, epoch, partition);
    }
    for (member_id, member_epoch) in [(Some("a"), 2), (Some("c"), 3)] {
        let request = OffsetFetchRequest {
            groups: vec![OffsetFetchRequestGroup {
                group_id: group.clone(),
                member_id: member_id.map(Into::into),
                member_epoch,
                ..Default::default()
            }],
            ..Default::default()
        };
        script.exchange(&format!("{member_id:?} fetches at {member_epoch}"), &request);
    }
    let delete = DeleteGroupsRequest {
        groups_names: vec![group.clone()],
        ..Default::default()
    };
    script.describe();
    script.exchange("delete", &delete);
    a.leave(&mut script);
    b.leave(&mut script);
    commit(&mut script, "", -1, 0);
    script.exchange("delete", &delete);
    describe(&mut script, &group);
    script.end()
}

fn static_members(peer: &mut Peer, version: i16) -> String {
    let mut script = script(peer, "streams-static", version);
    let group = script.group.clone();
    let [mut a, mut b, mut c] = ["a", "b", "c"].map(|id| {
        let mut thread = Thread::new(&script, id);
        thread.join.instance_id = Some("instance".into());
        thread.next.instance_id = Some("instance".into());
        thread
    });
    b.join.process_id.clone_from(&a.join.process_id);
    a.join(&mut script);
    b.join(&mut script);
    a.send(&mut script, "names another instance", |request| {
        request.instance_id = Some("other".into())
    });
    a.send(&mut script, "steps out", |request| request.member_epoch = -2);
    describe(&mut script, &group);
    b.join(&mut script);
    a.send(&mut script, "is replaced", |request| request.member_epoch = 2);
    a.leave(&mut script);
    describe(&mut script, &group);
    b.send(&mut script, "steps out", |request| request.member_epoch = -2);
    c.join(&mut script);
    c.heartbeat(&mut script);
    c.leave(&mut script);
    describe(&mut script, &group);
    script.end()
}

/// Task offsets and client tags.
fn reports(peer: &mut Peer, version: i16) -> String {
    let mut script = script(peer, "streams-reports", version);
    let group = script.group.clone();
    let offsets = |partitions: [i32; 2]| {
        Vec::from(partitions.map(|partition| TaskOffset {
            subtopology_id: "0".into(),
            partition,
            offset: 7,
            ..Default::default()
        }))
    };
    let mut a = Thread::new(&script, "a");
    a.join(&mut script);
    a.send(&mut script, "reports offsets", |request| {
        request.task_offsets = Some(offsets([9, 1]))
    });
    a.send(&mut script, "reports ends", |request| {
        request.task_end_offsets = Some(offsets([0, 1]))
    });
    a.send(&mut script, "repeats a task", |request| {
        request.task_offsets = Some(offsets([1, 1]))
    });
    describe(&mut script, &group);
    configure_group(
        &mut script,
        &[
            ("streams.rack.aware.assignment.tags", "zone"),
            ("streams.acceptable.recovery.lag", "5"),
            ("streams.task.offset.interval.ms", "20000"),
        ],
    );
    let mut response = script.call(&a.next).expect("a response");
    response.status.iter_mut().flatten().for_each(|status| status.status_detail.clear());
    a.next.member_epoch = response.member_epoch;
    script.record("lacks a tag", &Some(response));
    a.next.client_tags = Some(vec![KeyValue {
        key: "zone".into(),
        ..Default::default()
    }]);
    a.heartbeat(&mut script);
    script.end()
}

fn description(peer: &mut Peer, version: i16) -> String {
    let mut script = script(peer, "streams-description", version);
    let group = script.group.clone();
    let describe = StreamsGroupDescribeRequest {
        include_topology_description: version >= 1,
        ..describe_request(&group)
    };
    let push = |script: &mut Script, member_id: &str, topology_epoch, node_type| {
        let mut request = StreamsGroupTopologyDescriptionUpdateRequest {
            group_id: group.clone(),
            member_id: member_id.into(),
            topology_epoch,
            ..Default::default()
        };
        request.topology_description.subtopologies = vec![TopologyDescriptionSubtopology {
            subtopology_id: "0".into(),
            nodes: vec![TopologyDescriptionNode {
                name: "source".into(),
                node_type,
                source_topics: vec![TOPIC.into()],
                ..Default::default()
            }],
            ..Default::default()
        }];
        script.exchange(
            &format!("{member_id} describes epoch {topology_epoch} with type {node_type}"),
            &request,
        );
    };
    push(&mut script, "a", 0, SOURCE);
    script.exchange("no group", &describe);
    let mut a = Thread::new(&script, "a");
    a.join(&mut script);
    script.exchange("no description", &describe);
    for (member_id, epoch, node_type) in [("b", 0, SOURCE), ("a", 1, SOURCE), ("a", 0, 9), ("a", 0, SOURCE)] {
        push(&mut script, member_id, epoch, node_type);
    }
    a.heartbeat(&mut script);
    script.exchange("described", &describe);
    script.end()
}
