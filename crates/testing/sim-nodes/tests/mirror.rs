//! A mirror named `m` between two clusters.

mod completeness;
mod drills;
mod expired_markers;
mod last_sync;
mod obstacles;
mod other_features;
mod protection;
mod rewinds;

use anyhow::ensure;
use dohle_client::consumer::OffsetAndMetadata;
use dohle_sim_nodes::Action::{Cut, Isolate, Leader, Node, Operate, ResetConnections, SlowNetwork, SwapAddresses};
use dohle_sim_nodes::Client::{ClassicMember, Copier, OffsetCommitter, Producer, Replayer, Transactor};
use dohle_sim_nodes::NodeFault::{Crash, Shutdown};
use dohle_sim_nodes::Operation::{AddPartition, ElectLeaders, InstructBalancer};
use dohle_sim_nodes::{
    Cluster, MachineId, Partition, Simulation, Workload, WorkloadOptions, block_on, millis, secs, simulate, sleep, wait_for, wait_until,
};
use dohle_storage::Disk;
use serde_json::{Value, json};

use crate::assert_contains;

#[track_caller]
fn create_mirror(source: &Cluster, target: &Cluster, flags: &str) {
    let command = format!(
        "mirror create m --source {} --sync-interval-ms 300 {flags}",
        source.bootstrap_servers()
    );
    target.dohle(&command).success();
}

/// What `dohle mirror describe` says about partition 0 of a topic, or null.
fn describe(target: &Cluster, topic: &str) -> Value {
    let report: Value = serde_json::from_str(&target.dohle("mirror describe m --format json").stdout).unwrap_or_default();
    let found = report[0]["topics"].as_array().into_iter().flatten().find(|it| it["topic"] == topic);
    found.map_or(Value::Null, |topic| topic["partitions"][0].clone())
}

/// Waits until [`describe`] has these fields.
#[track_caller]
fn wait_for_copy(target: &Cluster, topic: &str, fields: &Value) {
    wait_for(&format!("{fields} in {topic}"), || {
        let found = describe(target, topic);
        ensure!(
            fields.as_object().unwrap().iter().all(|(key, value)| found.get(key) == Some(value)),
            "{found}"
        );
        Ok(())
    });
}

const PROMOTE: &str = "mirror promote m --quiet-ms 0";
const ALL_RECORDS: &str = "Promoted with all records";

/// Two single nodes. The first has ten records in topic `t`, which the second has copied.
fn mirrored_pair() -> (Cluster, Cluster, Partition) {
    let source = Cluster::start(1);
    let target = Cluster::start(1);
    let original = source.topic("t").create();
    original.write(0..10);
    create_mirror(&source, &target, "");
    wait_for_copy(&target, "t", &json!({"end_offset": 10, "lag": 0}));
    (source, target, original)
}

#[track_caller]
fn commit(cluster: &Cluster, group: &str, offset: i64) {
    let offsets = [(cluster.partition("t", 0).name(), OffsetAndMetadata::new(offset))].into();
    let results = block_on(cluster.admin().alter_group_offsets(group, &offsets)).unwrap();
    assert!(results.values().all(Result::is_ok), "{results:?}");
}

#[track_caller]
fn set_share_offset(cluster: &Cluster, offset: i64) {
    cluster
        .dohle(&format!(
            "share-groups --reset-offsets --group workers --topic t --to-offset {offset} --execute"
        ))
        .success();
}

fn share_offset(cluster: &Cluster) -> Option<i64> {
    let groups = block_on(cluster.admin().list_share_group_offsets(&["workers".to_owned()])).ok()?;
    groups.into_values().next()?.ok()?.into_values().next()?.ok()?.start_offset
}

fn log_bytes(cluster: &Cluster, id: MachineId) -> Vec<u8> {
    let segments = cluster.partition("t", 0).files(id, ".log");
    segments.iter().flat_map(|path| cluster.disk(id).read(path).unwrap()).collect()
}

#[test]
fn all_replicas_start_inside_a_batch_and_stop_without_their_leader() {
    simulate(|| {
        let source = Cluster::start(1);
        let target = Cluster::start(3);
        let original = source.topic("t").create();
        let copy = target.partition("t", 0);
        original.write(0..5);
        original.delete_records(2);

        create_mirror(&source, &target, "--replication-factor=3");
        wait_for_copy(&target, "t", &json!({"start_offset": 2, "end_offset": 5}));
        let bytes = log_bytes(&source, 1);
        assert!(!bytes.is_empty());
        wait_until("all replicas have the source's bytes", || {
            target.nodes().all(|id| log_bytes(&target, id) == bytes)
        });
        copy.wait_for_isr(&[7, 8, 9]);

        target.crash(copy.leader());
        original.delete_records(3);
        wait_for_copy(&target, "t", &json!({"start_offset": 3, "lag": 0}));
        target.dohle("mirror failover m").success();
        copy.write(["new"]);
        assert_eq!(copy.read(), ["3", "4", "new"]);
    });
}

#[test]
fn a_hole_fails_an_empty_partition_that_was_in_sync_but_restarts_a_first_copy() {
    simulate(|| {
        let source = Cluster::start(1);
        let target = Cluster::start(1);
        let [empty, large] = ["empty", "large"].map(|name| source.topic(name).create());
        for _ in 0..12 {
            large.write(["x".repeat(1000)]);
        }
        create_mirror(&source, &target, "--throttle=1000");
        wait_for_copy(&target, "empty", &json!({"lag": 0}));
        wait_until("the first batch is copied", || {
            describe(&target, "large")["end_offset"].as_i64() > Some(0)
        });

        large.delete_records(11);
        target.dohle("mirror pause m --topics=empty").success();
        empty.write(["a", "b"]);
        empty.delete_records(1);
        target.dohle("mirror resume m").success();
        wait_for_copy(&target, "empty", &json!({"state": "failed"}));
        wait_for_copy(&target, "large", &json!({"skipped_to": 11, "end_offset": 12}));
    });
}

#[test]
fn a_failover_aborts_the_half_of_a_transaction_without_a_marker_and_names_its_producer() {
    simulate(|| {
        let source = Cluster::start(1);
        let target = Cluster::builder(1)
            .set("transaction.abort.timed.out.transaction.cleanup.interval.ms", "100")
            .start();
        let producer = source.producer(&[("transactional.id", "split")]);
        producer.begin_transaction().unwrap();
        for name in ["early", "late"] {
            source.topic(name).create().write_with(&producer, ["half"]).unwrap();
        }
        create_mirror(&source, &target, "");
        wait_for_copy(&target, "late", &json!({"end_offset": 1}));
        target.dohle("mirror pause m --topics late").success();
        block_on(producer.commit_transaction()).unwrap();
        wait_for_copy(&target, "early", &json!({"end_offset": 2}));
        wait_for_copy(&target, "late", &json!({"lag": 1}));
        let listed = source.dohle("transactions list --format json").json();
        assert_eq!(listed.as_array().unwrap().len(), 1);

        source.pause(1);
        assert_contains(
            &target.dohle("mirror failover m").success(),
            "At least 1 offsets of the source are not here",
        );
        source.crash(1);
        target.crash(7);
        target.restart(7);
        let report = target.dohle("mirror failover m --format json").json();
        let partitions = report[0]["topics"].as_array().unwrap().iter().map(|topic| &topic["partitions"][0]);
        let losses = Value::from_iter(partitions.map(|it| json!([it["aborted_producers"], it["left_behind"]])));
        assert_eq!(losses, json!([[[], 0], [[listed[0]["producer_id"]], 1]]));

        let [early, late] = ["early", "late"].map(|name| target.partition(name, 0));
        let producer = target.producer(&[("transactional.id", "split")]);
        producer.begin_transaction().unwrap();
        late.write_with(&producer, ["next"]).unwrap();
        block_on(producer.commit_transaction()).unwrap();
        wait_until("the commit is visible", || early.read() == ["half"] && late.read() == ["next"]);
    });
}

#[test]
fn a_mirror_is_promoted_without_loss_and_fails_back() {
    let outcome = simulate(|| {
        let source = Cluster::builder(3).short_intervals().start();
        let options = WorkloadOptions {
            mirror: Some(Cluster::builder(1).short_intervals().start()),
            ..WorkloadOptions::default()
        };
        let load = Workload::start_with(&source, &[Producer, Transactor], options);
        sleep(secs(3));
        source.cut_power(load.leader());
        sleep(secs(3));
        source.restart_all();
        load.check_promotion();
    });
    assert!(outcome.counts.contains_key("mirror: failed back"));
}

#[test]
fn a_mirror_copies_all_groups_after_brokers_of_its_source_have_swapped_addresses() {
    Simulation::new().seed(2160).latency(millis(5)).run(|| {
        let builder = |nodes| {
            Cluster::builder(nodes)
                .short_intervals()
                .set("log.flush.policy", "interval")
                .set("cluster.balancer.mode", "heal")
                .set("cluster.balancer.interval.ms", "1000")
                .set("cluster.balancer.node.timeout.ms", "500")
                .set("cluster.balancer.throttled.rate", "20000")
        };
        let source = builder(4).controllers(1).brokers(3).start();
        let options = WorkloadOptions {
            operations: vec![AddPartition, ElectLeaders, InstructBalancer],
            is_restorable: false,
            mirror: Some(builder(3).start()),
        };
        let clients = [
            Producer,
            OffsetCommitter,
            OffsetCommitter,
            ClassicMember,
            ClassicMember,
            Copier,
            Copier,
            Replayer,
        ];
        let mut load = Workload::start_with(&source, &clients, options);
        load.play(&[
            (0, 293, Operate(ElectLeaders)),
            (3_480, 8_288, Cut(2, 0)),
            (3_567, 21, Node(2, Crash)),
            (3_588, 396, SlowNetwork(0, 30)),
            (5_324, 300, SlowNetwork(7, 300)),
            (7_680, 4_816, Cut(2, 3)),
            (10_233, 3_000, ResetConnections(7)),
            (18_145, 1_781, Operate(AddPartition)),
            (22_749, 1_562, Operate(InstructBalancer)),
            (22_800, 1_948, Operate(ElectLeaders)),
            (24_534, 3_000, SlowNetwork(9, 300)),
            (29_133, 15_000, Isolate(8)),
            (31_502, 598, Cut(4, 2)),
            (31_577, 1_593, Node(4, Shutdown)),
            (31_599, 120, Operate(ElectLeaders)),
            (35_985, 511, Cut(4, 1)),
            (42_331, 1_475, Node(2, Crash)),
            (44_128, 1_862, SwapAddresses(3, 4)),
            (45_416, 300, SlowNetwork(8, 300)),
            (46_242, 3_000, Node(8, Shutdown)),
            (47_322, 174, Cut(2, 3)),
            (47_332, 61, SlowNetwork(0, 30)),
            (48_772, 300, SlowNetwork(7, 300)),
            (50_218, 230, Leader(Crash)),
            (57_558, 4_237, Operate(ElectLeaders)),
            (57_874, 1_127, Operate(ElectLeaders)),
        ]);
        load.check_promotion();
    });
}
