//! Records that no replica has are given up by an operator, and by nobody else.

use std::collections::BTreeMap;
use std::path::Path;

use dohle_client::cluster_metadata;
use dohle_client::consumer::OffsetAndMetadata;
use dohle_sim_nodes::{Cluster, DATA_DIR, Partition, block_on, secs, simulate, sleep, wait_until};
use dohle_storage::Disk;

use crate::assert_contains;

fn stop_all(cluster: &Cluster) {
    cluster.nodes().rev().for_each(|id| cluster.stop(id));
}

/// Three nodes with two volumes each. One of the two partitions is on the second volumes.
fn on_two_volumes() -> (Cluster, [Partition; 2]) {
    let cluster = Cluster::builder(3).log_dirs(2).set("min.insync.replicas", "2").start();
    let partitions = ["a", "b"].map(|name| cluster.topic(name).on(&[1, 2, 3]).create());
    partitions.iter().for_each(|partition| partition.write(0..100));
    stop_all(&cluster);
    (cluster, partitions)
}

#[test]
fn a_partition_waits_for_volumes_that_are_not_mounted_and_loses_nothing() {
    simulate(|| {
        let (cluster, partitions) = on_two_volumes();
        cluster.nodes().for_each(|id| cluster.unmount(id, 1));
        // The empty logs that stand in must not pass for real ones at a later start.
        for _ in 0..2 {
            cluster.restart_all();
            sleep(secs(30));
            assert_eq!(partitions.iter().filter(|partition| partition.metadata().leader < 0).count(), 1);
            let status = cluster.dohle("status").stdout;
            assert_contains(&status, "missing on node 1, node 2, node 3");
            assert_contains(&status, "dohle accept-loss");
            stop_all(&cluster);
        }
        cluster.restart_all();
        for id in cluster.nodes() {
            cluster.stop(id);
            cluster.mount(id, 1);
            cluster.restart(id);
            sleep(secs(10));
        }
        for partition in partitions {
            partition.wait_for_isr(&[1, 2, 3]);
            assert_eq!(partition.read_numbers(), Vec::from_iter(0..100));
        }
    });
}

/// The first broker returns while the others still count as in sync, and is told to copy its log from them.
#[test]
fn brokers_that_return_one_by_one_without_their_volumes_do_not_start_empty() {
    for replicas in [&[2, 3][..], &[2, 3, 4]] {
        simulate(move || {
            let builder = Cluster::builder(4).controllers(1).brokers(3);
            let cluster = builder.set("broker.session.timeout.ms", "60000").start();
            let partition = cluster.topic("t").on(replicas).set("min.insync.replicas", "2").create();
            partition.write(0..100);
            for id in replicas {
                cluster.disk(*id).sync_file_system(Path::new(DATA_DIR)).unwrap();
            }
            replicas.iter().for_each(|id| cluster.cut_power(*id));
            for id in replicas.iter().rev() {
                cluster.unmount(*id, 0);
                cluster.restart(*id);
                sleep(secs(3));
            }
            sleep(secs(30));
            assert_eq!(partition.metadata().leader, -1);
            for id in replicas {
                cluster.stop(*id);
                cluster.mount(*id, 0);
                cluster.restart(*id);
            }
            partition.wait_for_isr(replicas);
            assert_eq!(partition.read_numbers(), Vec::from_iter(0..100));
        });
    }
}

#[test]
fn one_new_volume_needs_no_command_whichever_node_has_it() {
    for id in 1..=3 {
        simulate(move || {
            let (cluster, partitions) = on_two_volumes();
            cluster.unmount(id, 1);
            cluster.restart_all();
            for partition in partitions {
                partition.wait_for_isr(&[1, 2, 3]);
                assert_eq!(partition.read_numbers(), Vec::from_iter(0..100));
            }
            assert_contains(&cluster.dohle("accept-loss").success(), "No partition has a loss to accept.");
        });
    }
}

#[test]
fn a_missing_log_starts_empty_when_the_operator_accepts_that() {
    for replicas in [&[1][..], &[1, 2, 3]] {
        simulate(move || {
            let cluster = Cluster::start(replicas.len());
            let [lost, other] = ["lost", "other"].map(|name| cluster.topic(name).on(replicas).create());
            // The second loss is not covered by the first acceptance.
            for _ in 0..2 {
                lost.write(0..100);
                stop_all(&cluster);
                for id in cluster.nodes() {
                    cluster.disk(id).remove_dir(&Path::new(DATA_DIR).join("lost-0")).unwrap();
                }
                cluster.restart_all();
                other.write([0]);
                sleep(secs(30));
                assert_contains(&cluster.dohle("accept-loss").success(), "lost-0: the log is missing on broker");
                assert_eq!(lost.metadata().leader, -1);
                assert_contains(&cluster.dohle("accept-loss --execute").success(), "Accepted.");
                lost.write([7]);
                lost.wait_for_isr(replicas);
                assert_eq!(lost.read_numbers(), [7]);
                wait_until("no finding is left", || cluster.problems().is_empty());
            }
        });
    }
}

#[test]
fn an_accepted_loss_keeps_the_records_that_a_former_replica_has() {
    simulate(|| {
        let cluster = Cluster::builder(4).controllers(1).brokers(3).start();
        let partition = cluster.topic("t").on(&[2, 3]).set("min.insync.replicas", "1").create();
        partition.write(0..100);
        cluster.stop(3);
        partition.move_to(&[2, 4]);
        partition.write(100..150);
        for id in [4, 2] {
            cluster.stop(id);
            cluster.disk(id).remove_dir(&Path::new(DATA_DIR).join("t-0")).unwrap();
        }
        [2, 4, 3].into_iter().for_each(|id| cluster.restart(id));
        sleep(secs(30));
        assert_contains(&cluster.dohle("accept-loss").success(), "A copy from before a move is on broker 3");
        assert_eq!(partition.metadata().replicas.len(), 2);
        assert_contains(&cluster.dohle("accept-loss --execute").success(), "Accepted.");
        wait_until("the partition is back on its replicas", || partition.metadata().replicas == [2, 4]);
        partition.wait_for_isr(&[2, 4]);
        assert_eq!(partition.read_numbers(), Vec::from_iter(0..100));
    });
}

fn remove_segment_on_all(cluster: &Cluster, partition: &Partition, index: usize) {
    sleep(secs(120));
    stop_all(cluster);
    for id in cluster.nodes() {
        cluster.disk(id).remove_file(&partition.files(id, ".log")[index]).unwrap();
    }
    cluster.restart_all();
}

#[track_caller]
fn assert_is_unchanged(partition: &Partition, before: &cluster_metadata::Partition) {
    let now = partition.metadata();
    assert_eq!((now.leader_epoch, &now.in_sync), (before.leader_epoch, &before.in_sync));
}

/// A compacted topic with one record in each of three segments, of which all replicas have lost one.
fn equally_damaged(index: usize) -> (Cluster, Partition) {
    let cluster = Cluster::builder(3).set("min.insync.replicas", "2").start();
    let partition = cluster.topic("t").on(&[1, 2, 3]).set("internal.segment.bytes", "100").create();
    (0..3).for_each(|value| partition.write([value]));
    remove_segment_on_all(&cluster, &partition, index);
    partition.write([3]);
    sleep(secs(20));
    let settled = partition.metadata();
    assert_eq!(settled.in_sync.len(), 3);
    sleep(secs(60));
    assert_is_unchanged(&partition, &settled);
    let compacted = [("cleanup.policy", "compact"), ("min.compaction.lag.ms", "3600000")];
    partition.alter_topic(&compacted).unwrap();
    (cluster, partition)
}

#[test]
fn replicas_without_their_oldest_segment_take_writes_and_one_command_accepts_the_loss() {
    simulate(|| {
        let (cluster, partition) = equally_damaged(0);
        assert_contains(&cluster.dohle("status").stdout, "dohle accept-loss");
        let accepted = cluster.dohle("accept-loss --execute").success();
        assert_eq!(
            accepted,
            "t-0: the records from offset 0 to 0 are lost. All other records stay. Accepted.\n"
        );
        assert_eq!(partition.read_numbers(), [1, 2, 3]);
        wait_until("no finding is left", || cluster.problems().is_empty());
    });
}

#[test]
fn a_damaged_follower_rejoins_after_the_other_one() {
    simulate(|| {
        let (cluster, partition) = equally_damaged(0);
        let follower = partition.leader() % 3 + 1;
        cluster.stop(follower);
        cluster.restart(follower);
        partition.wait_for_isr(&[1, 2, 3]);
        assert_contains(&cluster.dohle("accept-loss --execute").success(), "Accepted.");
    });
}

#[test]
fn compaction_continues_after_a_corrupt_batch_is_abandoned() {
    simulate(|| {
        let cluster = Cluster::builder(3).set("min.insync.replicas", "2").start();
        let topic = cluster.topic("t").on(&[1, 2, 3]).set("cleanup.policy", "compact");
        let partition = topic.set("min.compaction.lag.ms", "3600000").create();
        let write = |value: &str| {
            let mut record = partition.record(value);
            record.key = Some("k".into());
            partition.send(&cluster.producer(&[]), vec![record]).unwrap();
        };
        ["corrupt", "old", "new"].into_iter().for_each(write);
        stop_all(&cluster);
        for id in cluster.nodes() {
            cluster.disk(id).tamper(&partition.files(id, ".log")[0], |bytes| bytes[70] ^= 1);
        }
        cluster.restart_all();
        let eager = [
            ("min.compaction.lag.ms", "0"),
            ("min.cleanable.dirty.ratio", "0"),
            ("segment.ms", "1"),
        ];
        partition.alter_topic(&eager).unwrap();
        write("active");
        sleep(secs(120));
        assert_contains(&cluster.dohle("accept-loss --execute").success(), "from offset 0 to 0 are lost");
        wait_until("the log is compacted", || !partition.read().contains(&"old".to_owned()));
        wait_until("no finding is left", || cluster.problems().is_empty());
        let settled = partition.metadata();
        sleep(secs(120));
        assert_is_unchanged(&partition, &settled);
    });
}

#[test]
fn an_operator_who_gives_up_a_dead_broker_does_not_get_a_new_disk_as_the_leader() {
    for min_in_sync in ["1", "2"] {
        simulate(move || {
            let cluster = Cluster::builder(4).controllers(1).brokers(3).start();
            let partition = cluster.topic("t").on(&[2, 3, 4]).set("min.insync.replicas", min_in_sync).create();
            partition.write(0..50);
            cluster.stop(4);
            partition.write(50..60);
            cluster.stop(3);
            cluster.crash(2);
            cluster.disk(3).remove_dir(&Path::new(DATA_DIR).join("t-0")).unwrap();
            sleep(secs(30));
            cluster.restart(3);
            cluster.restart(4);
            sleep(secs(10));
            cluster.dohle("accept-loss --execute --topic t --partition 0").success();
            partition.wait_for_isr(&[3, 4]);
            assert_eq!(partition.read_numbers(), Vec::from_iter(0..50));
        });
    }
}

#[test]
fn intact_records_before_the_damage_are_deleted_only_on_request() {
    simulate(|| {
        let (cluster, partition) = equally_damaged(1);
        cluster.dohle("accept-loss --execute --delete-earlier-records").success();
        assert_eq!(partition.read_numbers(), [2, 3]);
    });
}

#[test]
fn groups_work_again_after_a_loss_in_the_offsets_topic_is_accepted() {
    simulate(|| {
        let builder = Cluster::builder(3).set("min.insync.replicas", "2");
        let cluster = builder.set("offsets.topic.num.partitions", "1").start();
        let input = cluster.topic("input").create();
        assert_eq!(input.committed_offset("group"), None);
        let offsets = cluster.partition("__consumer_offsets", 0);
        offsets
            .alter_topic(&[("internal.segment.bytes", "1300"), ("min.compaction.lag.ms", "3600000")])
            .unwrap();
        let commit = |offset| {
            let committed = BTreeMap::from([(input.name(), OffsetAndMetadata::new(offset))]);
            let outcomes = block_on(cluster.admin().alter_group_offsets("group", &committed)).unwrap();
            outcomes[&input.name()].as_ref().unwrap();
        };
        (1..=40).for_each(commit);
        offsets.alter_topic(&[("internal.segment.bytes", "1000000")]).unwrap();
        remove_segment_on_all(&cluster, &offsets, 0);
        sleep(secs(20));
        offsets.wait_for_isr(&[1, 2, 3]);
        // Another coordinator loads what is left, although damaged replicas are in sync with it.
        let coordinator = offsets.leader();
        cluster.stop(coordinator);
        cluster.restart(coordinator);
        offsets.wait_for_isr(&[1, 2, 3]);
        assert_eq!(input.committed_offset("group"), Some(40));
        assert_contains(
            &cluster.dohle("accept-loss --execute").success(),
            "__consumer_offsets-0: the records",
        );
        assert_eq!(input.committed_offset("group"), Some(40));
        commit(41);
        wait_until("no finding is left", || cluster.problems().is_empty());
    });
}
