//! The commands that `dohle status` advises are run as they are printed, and must remove the problem.

use dohle_client::Consumer;
use dohle_sim_nodes::{Cluster, Partition, block_on, dohle, secs, simulate, sleep, wait_until};
use serde_json::Value;

use crate::assert_contains;

pub(crate) fn finding(cluster: &Cluster, kind: &str) -> Option<Value> {
    let report = cluster.status();
    report["findings"]
        .as_array()?
        .iter()
        .find(|finding| finding["kind"] == kind)
        .cloned()
}

#[track_caller]
pub(crate) fn wait_for_finding(cluster: &Cluster, kind: &str) -> Value {
    let mut found = None;
    wait_until(&format!("status reports {kind}"), || {
        found = finding(cluster, kind);
        found.is_some()
    });
    found.unwrap()
}

#[track_caller]
fn wait_until_gone(cluster: &Cluster, kind: &str) {
    wait_until(&format!("{kind} is gone"), || finding(cluster, kind).is_none());
}

fn commands(finding: &Value) -> Vec<&str> {
    let steps = finding["steps"].as_array().unwrap().iter();
    steps.filter_map(|step| step["command"].as_str()).collect()
}

/// Runs the advised command that contains `word`, and returns its output. The names in these tests need no quotes.
#[track_caller]
pub(crate) fn follow(finding: &Value, word: &str) -> String {
    let command = commands(finding).into_iter().find(|command| command.contains(word));
    let command = command.unwrap_or_else(|| panic!("no command has {word:?}: {finding}"));
    assert_contains(finding["next"].as_str().unwrap(), command);
    dohle(&Vec::from_iter(command.split_whitespace().skip(1))).success()
}

fn member(cluster: &Cluster) -> Consumer {
    let mut consumer = cluster.consumer(&[("group.id", "g")]);
    consumer.subscribe(["t"]).unwrap();
    consumer
}

fn poll(consumer: &mut Consumer) -> Vec<i64> {
    block_on(consumer.poll(secs(1)))
        .unwrap()
        .iter()
        .map(|record| record.offset)
        .collect()
}

/// A member of the group `g` that has read and committed the one record in the topic.
fn caught_up_member(cluster: &Cluster, partition: &Partition) -> Consumer {
    partition.write(["first"]);
    let mut consumer = member(cluster);
    wait_until("the record is read", || !poll(&mut consumer).is_empty());
    block_on(consumer.commit()).unwrap();
    consumer
}

/// Polls without committing, until `status` has a finding of this kind.
fn poll_until_finding(cluster: &Cluster, consumer: &mut Consumer, kind: &str) -> Value {
    wait_until(&format!("status reports {kind}"), || {
        poll(consumer);
        finding(cluster, kind).is_some()
    });
    finding(cluster, kind).unwrap()
}

#[test]
fn the_record_that_a_group_is_stuck_at_is_shown_and_skipped() {
    simulate(|| {
        let cluster = Cluster::start(1);
        let partition = cluster.topic("t").create();
        let mut consumer = caught_up_member(&cluster, &partition);
        partition.write(["poison", "good"]);
        let stuck = poll_until_finding(&cluster, &mut consumer, "group_stuck");
        assert!(stuck["possible_causes"].as_array().unwrap().len() > 1, "{stuck}");
        // `dohle consume` needs a thread, which the simulator cannot run.
        assert_contains(&commands(&stuck).concat(), "--partition 0 --from 0 --until 501");
        assert_contains(&follow(&stuck, "explain"), "stuck at offset 1 of t-0");
        block_on(consumer.close(secs(5))).unwrap();
        assert_contains(&follow(&wait_for_finding(&cluster, "group_stopped"), "--describe"), "LAG");
        let chosen: Value = serde_json::from_str(&stuck.to_string().replace("OFFSET", "2")).unwrap();
        follow(&chosen, "--reset-offsets");
        assert_eq!(partition.committed_offset("g"), Some(2));
    });
}

#[test]
fn a_group_goes_on_after_the_transaction_that_blocks_it_is_aborted() {
    simulate(|| {
        let cluster = Cluster::start(1);
        let partition = cluster.topic("t").create();
        let mut consumer = caught_up_member(&cluster, &partition);
        let producer = cluster.producer(&[("transactional.id", "gone"), ("transaction.timeout.ms", "900000")]);
        producer.begin_transaction().unwrap();
        partition.write_with(&producer, ["open"]).unwrap();
        partition.write(["waiting"]);
        let blocked = poll_until_finding(&cluster, &mut consumer, "group_blocked");
        assert_contains(&follow(&wait_for_finding(&cluster, "transaction_long"), "list"), "gone");
        follow(&blocked, "force-terminate");
        wait_until("the record behind it is read", || poll(&mut consumer) == [2]);
    });
}

#[test]
fn a_longer_retention_saves_the_records_of_a_stopped_group_and_its_deletion_ends_the_finding() {
    simulate(|| {
        let cluster = Cluster::builder(1).short_intervals().disk_bytes(1 << 30).start();
        let partition = cluster.topic("t").set("retention.ms", "120000").create();
        block_on(caught_up_member(&cluster, &partition).close(secs(5))).unwrap();
        partition.write(["unread"]);
        follow(&wait_for_finding(&cluster, "group_near_retention"), "retention.ms");
        sleep(secs(110));
        assert_contains(&partition.read().join(","), "unread");
        follow(&wait_for_finding(&cluster, "group_near_retention"), "--delete");
        wait_until_gone(&cluster, "group_near_retention");
    });
}

#[test]
fn a_group_beyond_the_end_skips_no_new_record_after_the_reset() {
    simulate(|| {
        let cluster = Cluster::start(1);
        let partition = cluster.topic("t").create();
        partition.write(0..9);
        cluster
            .dohle("consumer-groups --reset-offsets --group g --topic t --to-latest --execute")
            .success();
        let offsets = block_on(cluster.admin().list_group_offsets(&["g".to_owned()])).unwrap().remove("g");
        let mut offsets = offsets.unwrap().unwrap();
        offsets.values_mut().for_each(|commit| commit.offset = 20);
        block_on(cluster.admin().alter_group_offsets("g", &offsets)).unwrap();
        let beyond = wait_for_finding(&cluster, "group_beyond_end");
        partition.write(["new"]);
        follow(&beyond, "--reset-offsets");
        assert_eq!(partition.committed_offset("g"), Some(9));
    });
}

#[test]
fn explain_shows_what_removes_records_and_where_a_group_has_no_offset() {
    simulate(|| {
        let cluster = Cluster::start(1);
        cluster.topic("t").set("retention.ms", "3600000").create().write(0..3);
        cluster
            .dohle("consumer-groups --reset-offsets --group g --topic t --to-latest --execute")
            .success();
        let table = |subject: &str, name: &str| {
            let explained = cluster.dohle(&format!("explain {subject} --format json")).json();
            explained["tables"][name][0].clone()
        };
        assert_eq!(table("topic t", "retention")["retention_ms"], 3_600_000);
        assert_eq!(table("group g", "uncommitted"), Value::Null);
        cluster.dohle("topics --alter --topic t --partitions 3").success();
        wait_until("explain shows the new partitions", || {
            table("group g", "uncommitted")["without_offset"] == 2
        });
    });
}

#[test]
fn the_commands_after_a_stop_for_maintenance_are_advised_only_once_the_node_is_back() {
    simulate(|| {
        let cluster = Cluster::builder(3).set("auto.leader.rebalance.enable", "false").start();
        let partition = cluster.topic("t").on(&[3, 1, 2]).create();
        cluster.topic("pairs").on(&[1, 3]).set("min.insync.replicas", "2").create();
        cluster.dohle("cluster maintenance --enable --id 3").success();
        cluster.stop(3);
        assert_contains(&follow(&wait_for_finding(&cluster, "under_min_in_sync"), "topics"), "pairs");
        assert_contains(&follow(&wait_for_finding(&cluster, "under_replicated"), "topics"), "pairs");
        for kind in ["node_in_maintenance", "not_preferred"] {
            assert_eq!(commands(&wait_for_finding(&cluster, kind)), [""; 0]);
        }
        cluster.restart(3);
        wait_until_gone(&cluster, "under_replicated");
        assert_eq!(commands(&wait_for_finding(&cluster, "not_preferred")), [""; 0]);
        follow(&wait_for_finding(&cluster, "node_in_maintenance"), "maintenance");
        wait_until_gone(&cluster, "node_in_maintenance");
        wait_until("node 3 leads again", || partition.leader() == 3);
    });
}

#[test]
fn the_preferred_leader_returns_at_once() {
    simulate(|| {
        let cluster = Cluster::builder(3).set("auto.leader.rebalance.enable", "false").start();
        let partition = cluster.topic("t").on(&[3, 1, 2]).create();
        cluster.crash(3);
        partition.wait_for_isr(&[1, 2]);
        cluster.restart(3);
        wait_until_gone(&cluster, "under_replicated");
        follow(&wait_for_finding(&cluster, "not_preferred"), "leader-election");
        wait_until_gone(&cluster, "not_preferred");
    });
}
