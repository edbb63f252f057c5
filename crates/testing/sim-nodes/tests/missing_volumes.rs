//! A volume that is not mounted costs no record, and a new disk needs no command while another replica has everything.

use std::path::Path;

use dohle_sim_nodes::{Cluster, DATA_DIR, MachineId, NodeFault, Partition, block_on, network, secs, simulate, sleep, wait_until};
use dohle_storage::Disk;

use crate::assert_contains;

/// Node 1 is the controller, and the others are brokers with one volume each.
fn with_brokers(count: usize) -> Cluster {
    Cluster::builder(1 + count).controllers(1).brokers(count).start()
}

pub(crate) fn remount(cluster: &Cluster, id: MachineId, dir: usize) {
    cluster.stop(id);
    cluster.mount(id, dir);
    cluster.restart(id);
}

#[track_caller]
pub(crate) fn assert_waits_for_missing_log(cluster: &Cluster, partition: &Partition) {
    sleep(secs(30));
    assert_eq!(partition.metadata().leader, -1);
    assert_contains(&cluster.dohle("status").stdout, "Partitions that wait for missing logs");
}

#[track_caller]
pub(crate) fn assert_has_all(partition: &Partition, replicas: &[MachineId], count: i64) {
    partition.wait_for_isr(replicas);
    assert_eq!(partition.read_numbers(), Vec::from_iter(0..count));
}

#[test]
fn a_replica_that_is_behind_does_not_replace_the_last_in_sync_one_without_its_volume() {
    for (replicas, end) in [(&[2, 3][..], Cluster::stop as fn(&Cluster, _)), (&[2, 3, 4], Cluster::crash)] {
        simulate(move || {
            let cluster = with_brokers(replicas.len());
            let partition = cluster.topic("t").on(replicas).set("min.insync.replicas", "1").create();
            partition.write(0..10);
            replicas[1..].iter().for_each(|id| cluster.stop(*id));
            partition.write(10..100);
            end(&cluster, 2);
            cluster.unmount(2, 0);
            cluster.restart_all();
            assert_waits_for_missing_log(&cluster, &partition);
            remount(&cluster, 2, 0);
            assert_has_all(&partition, replicas, 100);
        });
    }
}

#[test]
fn a_volume_that_returns_stands_in_for_the_disk_of_the_last_in_sync_replica() {
    for policy in ["commit", "os"] {
        simulate(move || {
            let cluster = with_brokers(3);
            let topic = cluster.topic("t").on(&[2, 3, 4]).set("min.insync.replicas", "2");
            let partition = topic.set("flush.policy", policy).create();
            cluster.stop(4);
            partition.write(0..10);
            cluster.crash(3);
            cluster.unmount(3, 0);
            // Broker 3 reports its loss, but cannot copy the log.
            network::cut(3, 2);
            cluster.restart(3);
            assert_eq!(partition.leader(), 2);
            cluster.crash(2);
            cluster.unmount(2, 0);
            network::heal();
            cluster.restart_all();
            assert_waits_for_missing_log(&cluster, &partition);
            remount(&cluster, 3, 0);
            assert_has_all(&partition, &[2, 3, 4], 10);
        });
    }
}

#[test]
fn a_volume_that_returns_does_not_replace_an_equal_log_that_was_in_sync_without_it() {
    simulate(|| {
        let cluster = Cluster::builder(3).controllers(1).brokers(2).log_dirs(2).start();
        let partition = cluster.topic("t").on(&[2, 3]).set("min.insync.replicas", "2").create();
        let move_log = |dir: usize| {
            let path = cluster.log_dirs(3)[dir].clone();
            let moves = [(partition.name(), path.clone())].into();
            block_on(cluster.admin().alter_replica_log_dirs(3, &moves)).unwrap();
            wait_until("the log has moved", || partition.files(3, ".log")[0].starts_with(&path));
        };
        move_log(1);
        partition.write(0..10);
        cluster.stop(3);
        cluster.unmount(3, 1);
        cluster.restart(3);
        partition.wait_for_isr(&[2, 3]);
        move_log(0);

        [3, 2].into_iter().for_each(|id| cluster.crash(id));
        cluster.mount(3, 1);
        (0..2).for_each(|dir| cluster.unmount(2, dir));
        cluster.restart_all();
        assert_has_all(&partition, &[2, 3], 10);
    });
}

#[test]
fn a_sole_replica_leads_again_after_a_start_at_which_its_disk_had_failed() {
    simulate(|| {
        let cluster = Cluster::builder(2).controllers(1).brokers(1).log_dirs(2).start();
        let partitions = ["a", "b"].map(|name| cluster.topic(name).on(&[2]).create());
        partitions.iter().for_each(|partition| partition.write(0..10));
        cluster.stop(1);
        // The broker opens its log directories only once it has found the controller.
        cluster.inject(2, NodeFault::Crash, secs(1));
        sleep(secs(3));
        cluster.fail_log_dir(2, 1);
        cluster.restart(1);
        sleep(secs(30));
        assert_contains(&cluster.log(2), "may be in the offline log directory");
        cluster.stop(2);
        cluster.restart(2);
        partitions.iter().for_each(|partition| assert_has_all(partition, &[2], 10));
        assert!(cluster.problems().is_empty());
    });
}

#[test]
fn an_automatic_unclean_election_passes_over_a_replica_in_a_failed_directory() {
    simulate(|| {
        let cluster = Cluster::builder(4).controllers(1).brokers(3).log_dirs(2).start();
        let topic = cluster.topic("t").on(&[2, 3, 4]).set("min.insync.replicas", "1");
        let partition = topic.set("unclean.leader.election.enable", "true").create();
        let second = cluster.log_dirs(3)[1].clone();
        block_on(
            cluster
                .admin()
                .alter_replica_log_dirs(3, &[(partition.name(), second.clone())].into()),
        )
        .unwrap();
        wait_until("the log has moved", || partition.files(3, ".log")[0].starts_with(&second));
        cluster.fail_log_dir(3, 1);
        partition.write(0..10);
        cluster.stop(4);
        partition.wait_for_isr(&[2]);
        sleep(secs(5));
        cluster.crash(2);
        sleep(secs(30));
        assert_eq!(partition.metadata().leader, -1);
        cluster.restart(4);
        assert_has_all(&partition, &[4], 10);
    });
}

#[test]
fn an_empty_sole_replica_leads_again_once_its_volume_is_back() {
    for dir in [0, 1] {
        simulate(move || {
            let cluster = Cluster::builder(2).controllers(1).brokers(1).log_dirs(2).start();
            let partitions = ["a", "b", "c", "d"].map(|name| cluster.topic(name).on(&[2]).create());
            // With all logs on that volume, some of their placeholders go to the other one.
            let targets = partitions
                .iter()
                .map(|partition| (partition.name(), cluster.log_dirs(2)[dir].clone()));
            block_on(cluster.admin().alter_replica_log_dirs(2, &targets.collect())).unwrap();
            sleep(secs(5));
            cluster.crash(2);
            cluster.unmount(2, dir);
            cluster.restart(2);
            assert_contains(&cluster.log(2), "its log was not found");
            remount(&cluster, 2, dir);
            partitions.iter().for_each(|partition| partition.write([0]));
            assert!(cluster.problems().is_empty());
        });
    }
}

#[test]
fn a_new_disk_needs_no_command_after_all_brokers_were_stopped() {
    for last in [2, 3] {
        simulate(move || {
            let cluster = with_brokers(2);
            let [written, empty] =
                ["written", "empty"].map(|name| cluster.topic(name).on(&[2, 3]).set("min.insync.replicas", "2").create());
            written.write(0..100);
            cluster.stop(5 - last);
            cluster.stop(last);
            cluster.unmount(last, 0);
            cluster.restart_all();
            assert_has_all(&written, &[2, 3], 100);
            assert_has_all(&empty, &[2, 3], 0);
        });
    }
}

#[test]
fn a_new_disk_needs_no_command_after_its_broker_has_led_without_a_commit() {
    for end in [Cluster::stop as fn(&Cluster, _), Cluster::crash] {
        simulate(move || {
            let cluster = with_brokers(2);
            let topic = cluster.topic("t").on(&[2, 3]).set("flush.policy", "commit");
            let partition = topic.set("min.insync.replicas", "2").create();
            partition.write(0..100);
            end(&cluster, 3);
            partition.wait_for_isr(&[2]);
            cluster.crash(2);
            cluster.restart(2);
            wait_until("broker 2 leads again", || partition.metadata().leader == 2);
            cluster.crash(2);
            cluster.unmount(2, 0);
            cluster.restart_all();
            assert_has_all(&partition, &[2, 3], 100);
        });
    }
}

#[test]
fn with_a_minimum_of_one_a_new_disk_in_the_last_broker_to_stop_needs_a_command() {
    simulate(|| {
        let cluster = with_brokers(2);
        let partition = cluster.topic("t").on(&[2, 3]).set("min.insync.replicas", "1").create();
        partition.write(0..100);
        cluster.stop(2);
        cluster.stop(3);
        cluster.unmount(3, 0);
        cluster.restart_all();
        sleep(secs(30));
        assert_eq!(partition.metadata().leader, -1);
        assert!(cluster.dohle("accept-loss --execute").success().contains("Accepted"));
        assert_has_all(&partition, &[2, 3], 100);
    });
}

#[test]
fn an_older_first_directory_does_not_make_a_lost_log_look_as_if_it_had_never_been_created() {
    simulate(|| {
        let cluster = Cluster::builder(3).controllers(1).brokers(2).log_dirs(2).start();
        cluster.stop(2);
        cluster.unmount(2, 0);
        cluster.restart(2);
        let topics = ["a", "b", "c", "d"].map(|name| {
            cluster
                .topic(name)
                .on(&[2, 3])
                .set("flush.policy", "commit")
                .set("min.insync.replicas", "1")
                .create()
        });
        topics.iter().for_each(|partition| partition.write(0..10));
        cluster.stop(3);
        remount(&cluster, 2, 0);
        cluster.restart(3);
        sleep(secs(30));
        let (waiting, led): (Vec<_>, Vec<_>) = topics.iter().partition(|partition| partition.metadata().leader == -1);
        assert!(!waiting.is_empty(), "no log was on the mount point");
        led.iter().for_each(|partition| assert_has_all(partition, &[2, 3], 10));
    });
}

#[test]
fn a_new_disk_needs_no_command_after_all_nodes_went_down_together() {
    for (fault, replaced) in [NodeFault::Crash, NodeFault::Shutdown]
        .into_iter()
        .flat_map(|fault| [1, 2, 3].map(|id| (fault, id)))
    {
        simulate(move || {
            let cluster = Cluster::start(3);
            let partition = cluster.topic("t").on(&[1, 2, 3]).set("min.insync.replicas", "2").create();
            partition.write(0..100);
            cluster.nodes().for_each(|id| cluster.inject(id, fault, secs(86_400)));
            wait_until("all nodes are down", || cluster.nodes().all(|id| !cluster.is_running(id)));
            cluster.unmount(replaced, 0);
            cluster.nodes().filter(|id| *id != replaced).for_each(|id| cluster.boot(id));
            sleep(secs(30));
            cluster.restart(replaced);
            assert_has_all(&partition, &[1, 2, 3], 100);
        });
    }
}

/// Each broker has rebooted without its volume and copied the log to the mount point. The last 90 records are only there.
fn with_volumes_mounted_over_newer_logs() -> (Cluster, Partition) {
    let cluster = with_brokers(3);
    let partition = cluster.topic("t").on(&[2, 3, 4]).set("min.insync.replicas", "2").create();
    partition.write(0..10);
    for id in cluster.brokers() {
        cluster.stop(id);
        cluster.unmount(id, 0);
        cluster.restart(id);
        partition.wait_for_isr(&[2, 3, 4]);
    }
    partition.write(10..100);
    for id in cluster.brokers() {
        cluster.stop(id);
        cluster.mount(id, 0);
    }
    cluster.restart_all();
    assert_waits_for_missing_log(&cluster, &partition);
    (cluster, partition)
}

#[test]
fn volumes_that_hide_newer_logs_are_not_elected_however_often_they_restart() {
    simulate(|| {
        let (cluster, partition) = with_volumes_mounted_over_newer_logs();
        cluster.brokers().for_each(|id| cluster.stop(id));
        cluster.restart_all();
        assert_waits_for_missing_log(&cluster, &partition);
        cluster.stop(4);
        cluster.unmount(4, 0);
        cluster.restart(4);
        assert_has_all(&partition, &[2, 3, 4], 100);
    });
}

#[test]
fn an_outdated_log_is_not_elected_after_a_move_to_another_disk() {
    simulate(|| {
        let cluster = Cluster::builder(3).controllers(1).brokers(2).log_dirs(2).start();
        let topic = cluster.topic("t").on(&[2, 3]).set("flush.policy", "commit");
        let partition = topic.set("min.insync.replicas", "2").create();
        partition.write(0..10);
        let dirs = cluster.log_dirs(3);
        let move_to = |dir: usize| {
            block_on(
                cluster
                    .admin()
                    .alter_replica_log_dirs(3, &[(partition.name(), dirs[dir].clone())].into()),
            )
        };
        move_to(0).unwrap();
        sleep(secs(5));
        cluster.stop(3);
        cluster.unmount(3, 0);
        cluster.restart(3);
        partition.wait_for_isr(&[2, 3]);
        move_to(0).unwrap();
        sleep(secs(5));
        partition.write(10..100);
        cluster.crash(2);
        partition.wait_for_isr(&[3]);
        remount(&cluster, 3, 0);
        move_to(1).unwrap();
        sleep(secs(30));
        cluster.crash(3);
        cluster.restart(3);
        sleep(secs(30));
        assert_eq!(partition.metadata().leader, -1);
        cluster.restart(2);
        assert_has_all(&partition, &[2, 3], 100);
        wait_until("the move is complete", || partition.files(3, ".log")[0].starts_with(&dirs[1]));
    });
}

#[test]
fn an_operator_can_give_up_the_hidden_logs() {
    simulate(|| {
        let (cluster, partition) = with_volumes_mounted_over_newer_logs();
        assert_contains(&cluster.dohle("accept-loss --execute").success(), "Accepted.");
        assert_has_all(&partition, &[2, 3, 4], 10);
    });
}

#[test]
fn a_sole_replica_waits_for_the_directory_in_which_it_last_led() {
    simulate(|| {
        let cluster = with_brokers(1);
        let old = cluster.topic("old").on(&[2]).create();
        old.write(0..10);
        cluster.stop(2);
        cluster.unmount(2, 0);
        cluster.restart(2);
        let new = cluster.topic("new").on(&[2]).create();
        new.write(0..20);
        remount(&cluster, 2, 0);
        assert_has_all(&old, &[2], 10);
        assert_waits_for_missing_log(&cluster, &new);
        cluster.stop(2);
        cluster.unmount(2, 0);
        cluster.restart(2);
        assert_has_all(&new, &[2], 20);
    });
}

#[test]
fn accept_loss_skips_a_partition_while_a_broker_cannot_open_its_log() {
    simulate(|| {
        // A node whose journal has records of that log would refuse to start.
        let builder = Cluster::builder(3).controllers(1).brokers(2);
        let cluster = builder.set("log.journal.enable", "false").start();
        let partition = cluster.topic("t").on(&[2, 3]).create();
        partition.write(0..100);
        cluster.brokers().for_each(|id| cluster.crash(id));
        let [log, aside] = ["t-0", "aside"].map(|name| Path::new(DATA_DIR).join(name));
        cluster.disk(3).remove_dir(&log).unwrap();
        cluster.disk(2).rename(&log, &aside).unwrap();
        cluster.disk(2).write(&log, b"not a log").unwrap();
        cluster.restart_all();
        assert_waits_for_missing_log(&cluster, &partition);
        for command in [
            "accept-loss",
            "accept-loss --execute",
            "accept-loss --execute --topic t --partition 0",
        ] {
            assert_contains(&cluster.dohle(command).stdout, "Not accepted: broker 2 cannot open its log");
        }
        let election = cluster.dohle("leader-election --election-type unclean --topic t --partition 0");
        assert_ne!(election.status, 0);
        assert_eq!(partition.metadata().leader, -1);
        cluster.stop(2);
        cluster.disk(2).remove_file(&log).unwrap();
        cluster.disk(2).rename(&aside, &log).unwrap();
        cluster.restart(2);
        assert_has_all(&partition, &[2, 3], 100);
    });
}

#[test]
fn an_automatic_unclean_election_passes_over_a_follower_that_cannot_open_its_log() {
    simulate(|| {
        let cluster = with_brokers(3);
        let topic = cluster.topic("t").on(&[2, 3, 4]).set("min.insync.replicas", "1");
        let partition = topic.set("unclean.leader.election.enable", "true").create();
        partition.write(0..100);
        cluster.stop(3);
        cluster.stop(4);
        let [log, aside] = ["t-0", "aside"].map(|name| Path::new(DATA_DIR).join(name));
        cluster.disk(3).rename(&log, &aside).unwrap();
        cluster.disk(3).write(&log, b"not a log").unwrap();
        cluster.restart(3);
        sleep(secs(30));
        cluster.crash(2);
        sleep(secs(30));
        assert_eq!(partition.metadata().leader, -1);
        cluster.restart(4);
        assert_has_all(&partition, &[4], 100);
    });
}
