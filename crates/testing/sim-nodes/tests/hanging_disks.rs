//! A log directory whose disk hangs goes offline alone, and comes back by itself with all its records.

use std::collections::BTreeMap;
use std::path::Path;

use dohle_sim_nodes::Action::{AllNodes, Node, Operate};
use dohle_sim_nodes::Client::{ClassicMember, Copier, OffsetCommitter, Producer, ShareMember, Transactor};
use dohle_sim_nodes::NodeFault::HangLogDir;
use dohle_sim_nodes::Operation::{MoveBetweenLogDirs, RecreateTopic};
use dohle_sim_nodes::{Cluster, MachineId, Partition, Workload, WorkloadOptions, block_on, millis, secs, simulate, sleep, wait_until};
use dohle_storage::Disk;
use dohle_storage::disk::Operation::SyncFileSystem;

use crate::{assert_contains, starts};

const HUNG: &str = "offline until it responds again";

fn start(nodes: usize) -> Cluster {
    Cluster::builder(nodes).log_dirs(2).short_intervals().start()
}

fn start_move(cluster: &Cluster, partition: &Partition, id: MachineId, dir: usize) -> bool {
    let target = BTreeMap::from([(partition.name(), cluster.log_dirs(id)[dir].clone())]);
    block_on(cluster.admin().alter_replica_log_dirs(id as i32, &target)).unwrap()[&partition.name()].is_ok()
}

/// The folders of a partition in a log directory, without those that are marked for deletion.
fn folders(cluster: &Cluster, partition: &Partition, id: MachineId, dir: usize) -> Vec<String> {
    let entries = cluster.disk(id).list(Path::new(&cluster.log_dirs(id)[dir])).unwrap();
    let names = entries.into_iter().map(|entry| entry.name);
    names
        .filter(|name| name.starts_with(&partition.to_string()) && !name.ends_with("-delete"))
        .collect()
}

fn wait_until_only_in(cluster: &Cluster, partition: &Partition, id: MachineId, dir: usize) {
    wait_until(&format!("{partition} is only in directory {dir}"), || {
        folders(cluster, partition, id, dir) == [partition.to_string()] && folders(cluster, partition, id, 1 - dir).is_empty()
    });
}

/// Creates a topic whose replicas are all in the log directory `dir`.
fn create_in(cluster: &Cluster, name: &str, replicas: &[MachineId], dir: usize) -> Partition {
    let partition = cluster.topic(name).on(replicas).create();
    partition.write(0..10);
    for id in replicas {
        assert!(start_move(cluster, &partition, *id, dir));
        wait_until_only_in(cluster, &partition, *id, dir);
    }
    partition
}

fn is_writable(cluster: &Cluster, partition: &Partition) -> bool {
    let producer = cluster.producer(&[("delivery.timeout.ms", "5000"), ("request.timeout.ms", "2000")]);
    partition.write_with(&producer, [-1]).is_ok()
}

/// The records that were acknowledged. A write of [`is_writable`] may have taken effect although it failed.
fn acknowledged(partition: &Partition) -> Vec<i64> {
    partition.read_numbers().into_iter().filter(|number| *number >= 0).collect()
}

#[test]
fn a_single_node_takes_writes_again_after_each_hang_and_keeps_them_through_a_power_cut() {
    let outcome = simulate(|| {
        let cluster = start(1);
        let (hung, other) = (create_in(&cluster, "hung", &[1], 1), create_in(&cluster, "other", &[1], 0));
        for round in 1..=3 {
            cluster.hang_log_dir(1, 1, 0);
            assert!(!is_writable(&cluster, &hung));
            assert!(is_writable(&cluster, &other));
            assert!(!cluster.problems().is_empty());
            cluster.thaw_log_dir(1, 1);
            hung.write(round * 10..round * 10 + 10);
        }
        wait_until("the cluster is healthy", || cluster.problems().is_empty());
        cluster.cut_power(1);
        cluster.restart(1);
        assert_eq!(acknowledged(&hung), Vec::from_iter(0..40));
    });
    assert_eq!(starts(&outcome.trace), 2);
}

#[test]
fn a_write_that_hangs_is_stored_once_although_its_producer_repeats_it() {
    simulate(|| {
        let cluster = start(1);
        let hung = create_in(&cluster, "hung", &[1], 1);
        let producer = cluster.producer(&[]);
        for after in 0..6 {
            cluster.inject(1, HangLogDir(1, after), secs(3));
            hung.write_with(&producer, [10 + after]).unwrap();
            sleep(secs(4));
        }
        assert_eq!(hung.read_numbers(), Vec::from_iter(0..16));
        assert_contains(&cluster.log(1), HUNG);
    });
}

#[test]
fn a_replica_whose_disk_has_hung_replaces_a_leader_that_returns_with_a_new_disk() {
    simulate(|| {
        let cluster = Cluster::builder(3).controllers(1).brokers(2).log_dirs(2).short_intervals().start();
        let hung = create_in(&cluster, "hung", &[2, 3], 1);
        cluster.hang_log_dir(3, 1, 0);
        // The follower notices the hang at its next write.
        assert!(!is_writable(&cluster, &hung));
        hung.wait_for_isr(&[2]);
        cluster.crash(2);
        cluster.unmount(2, 1);
        cluster.thaw_log_dir(3, 1);
        cluster.restart(2);
        hung.wait_for_isr(&[2, 3]);
        assert_eq!(acknowledged(&hung), Vec::from_iter(0..10));
    });
}

#[test]
fn a_replica_leaves_the_isr_while_its_disk_hangs_and_catches_up_afterwards() {
    simulate(|| {
        let cluster = start(3);
        let (hung, other) = (
            create_in(&cluster, "hung", &[1, 2, 3], 1),
            create_in(&cluster, "other", &[1, 2, 3], 0),
        );
        cluster.hang_log_dir(1, 1, 0);
        hung.write(10..20);
        hung.wait_for_isr(&[2, 3]);
        other.write(10..20);
        other.wait_for_isr(&[1, 2, 3]);
        cluster.thaw_log_dir(1, 1);
        hung.wait_for_isr(&[1, 2, 3]);
        hung.move_to(&[1]);
        assert_eq!(hung.read_numbers(), Vec::from_iter(0..20));
    });
}

#[test]
fn the_last_replica_in_sync_waits_for_its_disk_without_stopping_the_broker_and_leads_in_a_later_epoch() {
    simulate(|| {
        let cluster = start(3);
        let (hung, other) = (create_in(&cluster, "hung", &[1, 2], 1), create_in(&cluster, "other", &[1], 0));
        hung.alter_topic(&[("min.insync.replicas", "1")]).unwrap();
        cluster.stop(2);
        hung.write(10..20);
        let epoch = hung.metadata().leader_epoch;
        cluster.hang_log_dir(1, 1, 0);
        assert!(!is_writable(&cluster, &hung));
        cluster.restart(2);
        sleep(secs(20));
        assert!(is_writable(&cluster, &other));
        cluster.thaw_log_dir(1, 1);
        hung.write(20..30);
        hung.wait_for_isr(&[1, 2]);
        assert!(hung.metadata().leader_epoch > epoch);
        hung.move_to(&[2]);
        assert_eq!(acknowledged(&hung), Vec::from_iter(0..30));
    });
}

#[test]
fn the_last_replica_in_sync_makes_way_if_its_topic_allows_unclean_elections() {
    simulate(|| {
        let cluster = start(3);
        let hung = create_in(&cluster, "hung", &[1, 2], 1);
        hung.alter_topic(&[("min.insync.replicas", "1")]).unwrap();
        cluster.stop(2);
        hung.write(10..20);
        cluster.hang_log_dir(1, 1, 0);
        assert!(!is_writable(&cluster, &hung));
        cluster.restart(2);
        hung.alter_topic(&[("unclean.leader.election.enable", "true")]).unwrap();
        hung.wait_for_isr(&[2]);
        hung.write(20..30);
        cluster.thaw_log_dir(1, 1);
        hung.wait_for_isr(&[1, 2]);
        hung.move_to(&[1]);
        assert_eq!(acknowledged(&hung), Vec::from_iter((0..10).chain(20..30)));
    });
}

#[test]
fn a_directory_stays_offline_if_its_disk_has_dropped_writes_during_the_hang() {
    simulate(|| {
        let cluster = start(1);
        let (hung, other) = (create_in(&cluster, "hung", &[1], 1), create_in(&cluster, "other", &[1], 0));
        cluster.hang_log_dir(1, 1, 0);
        assert!(!is_writable(&cluster, &hung));
        // Only once, as the kernel reports it.
        cluster
            .disk(1)
            .fail(SyncFileSystem, &cluster.log_dirs(1)[1], std::io::ErrorKind::StorageFull, 1);
        cluster.thaw_log_dir(1, 1);
        sleep(secs(30));
        assert_contains(&cluster.log(1), "stays offline until the node restarts");
        assert!(!is_writable(&cluster, &hung) && is_writable(&cluster, &other));
    });
}

#[test]
fn a_topic_that_is_recreated_during_a_hang_does_not_get_the_old_log_back() {
    simulate(|| {
        let cluster = start(1);
        let old = create_in(&cluster, "orders", &[1], 1);
        cluster.hang_log_dir(1, 1, 0);
        assert!(!is_writable(&cluster, &old));
        cluster.dohle("topics --delete --topic orders").success();
        let new = cluster.topic("orders").on(&[1]).create();
        new.write([100]);
        cluster.thaw_log_dir(1, 1);
        wait_until_only_in(&cluster, &new, 1, 0);
        assert_eq!(new.read_numbers(), [100]);
    });
}

#[test]
fn a_topic_that_is_recreated_during_a_hang_keeps_its_log_through_a_crash() {
    simulate(|| {
        let cluster = start(1);
        let old = create_in(&cluster, "orders", &[1], 1);
        cluster.hang_log_dir(1, 1, 0);
        assert!(!is_writable(&cluster, &old));
        cluster.dohle("topics --delete --topic orders").success();
        let new = cluster.topic("orders").on(&[1]).create();
        new.write([100]);
        cluster.crash(1);
        cluster.restart(1);
        assert_eq!(new.read_numbers(), [100]);
    });
}

#[test]
fn a_log_whose_creation_hangs_is_created_in_another_directory() {
    simulate(|| {
        let cluster = start(1);
        for after in 0..5 {
            // So that the second directory has the fewest partitions.
            create_in(&cluster, &format!("filler{after}"), &[1], 0);
            cluster.hang_log_dir(1, 1, after);
            let new = cluster.topic(&format!("new{after}")).on(&[1]).create();
            cluster.thaw_log_dir(1, 1);
            new.write(0..10);
            sleep(secs(2));
            assert_eq!([folders(&cluster, &new, 1, 0), folders(&cluster, &new, 1, 1)].concat().len(), 1);
            assert_eq!(new.read_numbers(), Vec::from_iter(0..10));
        }
        assert_contains(&cluster.log(1), HUNG);
    });
}

#[test]
fn a_move_is_completed_whichever_of_its_calls_hangs() {
    let outcome = simulate(|| {
        let cluster = start(1);
        let moving = create_in(&cluster, "moving", &[1], 0);
        let mut end = 10;
        for after in 0..30 {
            for to in [1, 0] {
                cluster.inject(1, HangLogDir(1, after), secs(1));
                while !start_move(&cluster, &moving, 1, to) {
                    sleep(millis(500));
                }
                sleep(secs(1));
                wait_until_only_in(&cluster, &moving, 1, to);
                moving.write([end]);
                end += 1;
            }
        }
        assert_eq!(moving.read_numbers(), Vec::from_iter(0..end));
    });
    assert_contains(&outcome.trace, "waits for a disk that hangs, and then begins again");
}

#[test]
fn a_disk_may_hang_again_while_its_logs_are_reopened_and_during_a_shutdown() {
    simulate(|| {
        let cluster = start(1);
        let hung = create_in(&cluster, "hung", &[1], 1);
        for after in 0..20 {
            cluster.hang_log_dir(1, 1, 0);
            assert!(!is_writable(&cluster, &hung));
            cluster.thaw_log_dir(1, 1);
            let responses = || cluster.log(1).matches("the log directory responds again").count();
            let before = responses();
            while responses() == before {
                sleep(millis(1));
            }
            cluster.inject(1, HangLogDir(1, 3 * after), secs(1));
            hung.write([10 + after]);
        }
        cluster.hang_log_dir(1, 1, 2);
        cluster.stop(1);
        cluster.restart(1);
        assert_eq!(acknowledged(&hung), Vec::from_iter(0..30));
    });
}

#[test]
fn groups_transactions_and_tiered_storage_go_on_after_hangs_on_all_brokers() {
    let outcome = simulate(|| {
        let cluster = Cluster::builder(3)
            .log_dirs(2)
            .tiered()
            .short_intervals()
            .set("log.flush.policy", "commit")
            .start();
        let options = WorkloadOptions {
            operations: vec![MoveBetweenLogDirs, RecreateTopic],
            ..WorkloadOptions::default()
        };
        let clients = [Producer, Transactor, OffsetCommitter, ClassicMember, ShareMember, Copier];
        let mut load = Workload::start_with(&cluster, &clients, options);
        load.play(&[
            (0, 4_000, Node(1, HangLogDir(1, 3))),
            (1_000, 1_000, Operate(RecreateTopic)),
            (7_000, 1_000, Operate(MoveBetweenLogDirs)),
            (7_000, 5_000, AllNodes(HangLogDir(1, 20))),
        ]);
        load.check();
    });
    assert_contains(&outcome.trace, HUNG);
    assert_eq!(starts(&outcome.trace), 3);
}

#[test]
fn a_broker_whose_first_directory_hangs_is_fenced_and_returns_without_a_restart() {
    simulate(|| {
        let cluster = Cluster::start(3);
        let orders = cluster.topic("orders").on(&[1, 2, 3]).create();
        orders.write(0..5);
        cluster.inject(1, HangLogDir(0, 0), secs(200));
        orders.write(5..10);
        wait_until("node 1 is fenced", || cluster.log(2).contains("broker 1 is fenced"));
        orders.write(10..15);
        sleep(secs(200));
        orders.wait_for_isr(&[1, 2, 3]);
        orders.move_to(&[1]);
        assert_eq!(orders.read_numbers(), Vec::from_iter(0..15));
        assert_eq!(starts(&cluster.log(1)), 1);
    });
}
