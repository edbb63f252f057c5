//! On a broker with two log directories, a log that stays behind in a failed one is never elected, and any other that returns is.

use std::io::ErrorKind;

use dohle_sim_nodes::{Cluster, MachineId, Partition, block_on, network, secs, simulate, sleep, wait_until};
use dohle_storage::disk::Operation;

use crate::missing_volumes::{assert_has_all, assert_waits_for_missing_log, remount};

/// Node 1 is the controller. The partition is on brokers 2 and 3, and has ten records. Broker 3 keeps it in the directory `dir`.
fn with_log_in(dir: usize, brokers: usize, balancer: &str, minimum: &str) -> (Cluster, Partition) {
    let builder = Cluster::builder(1 + brokers).controllers(1).brokers(brokers).log_dirs(2);
    let cluster = builder
        .disk_bytes(64 << 20)
        .set("cluster.balancer.mode", balancer)
        .set("cluster.balancer.interval.ms", "1000")
        .set("cluster.balancer.node.timeout.ms", "4000")
        .start();
    let topic = cluster.topic("t").on(&[2, 3]).set("flush.policy", "commit");
    let partition = topic.set("min.insync.replicas", minimum).create();
    partition.write(0..10);
    let moves = [(partition.name(), cluster.log_dirs(3)[dir].clone())].into();
    block_on(cluster.admin().alter_replica_log_dirs(3, &moves)).unwrap();
    wait_until("the log has moved", || is_in(&cluster, &partition, dir));
    sleep(secs(5));
    (cluster, partition)
}

fn is_in(cluster: &Cluster, partition: &Partition, dir: usize) -> bool {
    let files = partition.files(3, ".log");
    files.iter().any(|path| path.starts_with(&cluster.log_dirs(3)[dir]))
}

fn replace_disks(cluster: &Cluster, id: MachineId) {
    (0..2).for_each(|dir| cluster.unmount(id, dir));
}

/// Broker 3 has a new log in its first directory. It returns without that, but with the failed one. Broker 2 loses its disks.
#[track_caller]
fn assert_waits_for_new_log(cluster: &Cluster, partition: &Partition) {
    wait_until("the new log exists", || is_in(cluster, partition, 0));
    partition.wait_for_isr(&[2, 3]);
    partition.write(20..30);
    [2, 3].into_iter().for_each(|id| cluster.crash(id));
    replace_disks(cluster, 2);
    cluster.unmount(3, 0);
    cluster.restart_all();
    assert!(is_in(cluster, partition, 1), "the old log is gone");
    assert_waits_for_missing_log(cluster, partition);
    remount(cluster, 3, 0);
    assert_has_all(partition, &[2, 3], 30);
}

#[test]
fn a_log_from_before_a_rebuild_is_not_elected() {
    simulate(|| {
        let (cluster, partition) = with_log_in(1, 2, "heal", "1");
        cluster.fail_log_dir(3, 1);
        partition.write(10..20);
        assert_waits_for_new_log(&cluster, &partition);
    });
}

#[test]
fn a_log_from_before_a_move_to_another_broker_and_back_is_not_elected() {
    simulate(|| {
        let (cluster, partition) = with_log_in(1, 3, "off", "1");
        cluster.fail_log_dir(3, 1);
        partition.write(10..20);
        partition.move_to(&[2, 4]);
        partition.move_to(&[2, 3]);
        assert_waits_for_new_log(&cluster, &partition);
    });
}

#[test]
fn a_failed_directory_whose_log_was_not_rebuilt_counts_when_it_returns() {
    simulate(|| {
        let (cluster, partition) = with_log_in(1, 2, "off", "2");
        cluster.fail_log_dir(3, 1);
        // The failure shows only at a write. This one is not committed.
        let producer = cluster.producer(&[("acks", "1"), ("enable.idempotence", "false")]);
        partition.write_with(&producer, [10]).unwrap();
        partition.wait_for_isr(&[2]);
        [3, 2].into_iter().for_each(|id| cluster.crash(id));
        replace_disks(&cluster, 2);
        cluster.restart_all();
        assert_has_all(&partition, &[2, 3], 10);
    });
}

#[test]
fn one_of_two_volumes_that_returns_stands_in_for_the_disks_of_the_last_in_sync_replica() {
    for dir in [0, 1] {
        simulate(move || {
            let (cluster, partition) = with_log_in(dir, 2, "off", "2");
            cluster.crash(3);
            cluster.unmount(3, dir);
            // Broker 3 reports its loss, but cannot copy the log.
            network::cut(3, 2);
            cluster.restart(3);
            assert_eq!(partition.leader(), 2);
            cluster.crash(2);
            replace_disks(&cluster, 2);
            network::heal();
            cluster.restart_all();
            assert_waits_for_missing_log(&cluster, &partition);
            remount(&cluster, 3, dir);
            assert_has_all(&partition, &[2, 3], 10);
        });
    }
}

#[test]
fn a_directory_that_cannot_store_the_broker_epoch_is_not_taken_for_an_older_copy() {
    simulate(|| {
        let (cluster, partition) = with_log_in(1, 2, "off", "1");
        cluster.stop(2);
        partition.write(10..20);
        cluster.stop(3);
        let file = format!("{}/broker-epoch", cluster.log_dirs(3)[1]);
        cluster.boot(3);
        cluster.disk(3).fail(Operation::Write, &file, ErrorKind::Other, u64::MAX);
        sleep(secs(10));
        cluster.crash(3);
        cluster.restart_all();
        assert_has_all(&partition, &[2, 3], 20);
    });
}
