//! An acknowledged deletion stays, its offsets are not used again, and all replicas start at the same offset.

use std::collections::BTreeMap;

use dohle_sim_nodes::{Cluster, MachineId, Partition, block_on, secs, simulate, sleep, wait_until};

/// Node 1 is the controller, and 2 and 3 are the brokers.
fn two_brokers() -> Cluster {
    Cluster::builder(3)
        .controllers(1)
        .brokers(2)
        .set("min.insync.replicas", "1")
        .set("log.retention.check.interval.ms", "1000")
        .start()
}

/// Writes one more record, and checks that both replicas serve nothing but that, at `start`.
#[track_caller]
fn assert_continues_at(cluster: &Cluster, log: &Partition, start: i64) {
    log.write([start]);
    cluster.restart_all();
    log.wait_for_isr(&[2, 3]);
    assert_eq!((log.start_offset(), log.read_numbers()), (start, vec![start]));
    cluster.stop(log.leader());
    assert_eq!((log.start_offset(), log.read_numbers()), (start, vec![start]));
}

#[test]
fn a_deletion_outlasts_a_power_cut_that_takes_the_end_of_all_logs() {
    simulate(|| {
        let cluster = two_brokers();
        let log = cluster.topic("t").on(&[2, 3]).set("flush.policy", "os").create();
        log.write(0..100);
        log.delete_records(90);
        let disks = Vec::from_iter(cluster.nodes().map(|id| cluster.disk(id).crash_keeping(|_| false)));
        cluster.nodes().for_each(|id| cluster.cut_power(id));
        cluster.nodes().zip(disks).for_each(|(id, disk)| cluster.replace_disk(id, disk));
        cluster.restart_all();
        assert_continues_at(&cluster, &log, 90);
    });
}

#[test]
fn a_replica_that_missed_a_deletion_applies_it_before_it_leads() {
    simulate(|| {
        let cluster = two_brokers();
        let log = cluster.topic("t").on(&[2, 3]).set("min.insync.replicas", "2").create();
        log.write(0..100);
        cluster.stop(3);
        log.delete_records(90);
        cluster.stop(2);
        cluster.restart(3);
        assert_eq!(log.leader(), 3);
        cluster.restart(2);
        log.wait_for_isr(&[2, 3]);
        assert_eq!(log.read_numbers(), Vec::from_iter(90..100));
    });
}

#[test]
fn an_unclean_leader_does_not_assign_deleted_offsets_again() {
    simulate(|| {
        let cluster = two_brokers();
        let log = cluster
            .topic("t")
            .on(&[2, 3])
            .set("unclean.leader.election.enable", "true")
            .create();
        log.write(0..50);
        cluster.stop(3);
        log.write(50..100);
        log.delete_records(90);
        cluster.stop(2);
        cluster.restart(3);
        assert_continues_at(&cluster, &log, 90);
    });
}

#[test]
fn without_a_controller_only_a_deletion_that_changes_nothing_succeeds() {
    simulate(|| {
        let cluster = two_brokers();
        let log = cluster.topic("t").on(&[2, 3]).create();
        log.write(0..100);
        log.delete_records(10);
        cluster.crash(1);
        log.delete_records(10);
        let results = block_on(cluster.admin().delete_records(&BTreeMap::from([(log.name(), 20)])));
        assert!(results[&log.name()].is_err());
        assert_eq!(log.start_offset(), 10);
        cluster.restart(1);
        log.delete_records(20);
        assert_eq!(log.start_offset(), 20);
    });
}

#[test]
fn the_deletions_of_many_partitions_are_one_entry_of_the_metadata_log() {
    simulate(|| {
        let cluster = Cluster::start(1);
        cluster.topic("t").partitions(20).create();
        let logs = Vec::from_iter((0..20).map(|index| cluster.partition("t", index)));
        logs.iter().for_each(|log| log.write(0..2));
        let entries = || {
            let status = cluster.dohle("metadata-quorum describe --status").success();
            let high_watermark = status.lines().find_map(|line| line.strip_prefix("HighWatermark:"));
            high_watermark.unwrap().trim().parse::<i64>().unwrap()
        };
        let before = entries();
        for _ in 0..2 {
            let results = block_on(cluster.admin().delete_records(&logs.iter().map(|log| (log.name(), 1)).collect()));
            assert!(results.values().all(|start| matches!(start, Ok(1))), "{results:?}");
            assert_eq!(entries(), before + 1);
        }
    });
}

#[test]
fn the_retention_of_the_leader_decides_for_all_replicas() {
    simulate(|| {
        let cluster = two_brokers();
        cluster.stop(3);
        cluster.configure(3, "log.retention.ms", "5000");
        cluster.restart(3);
        let log = cluster.topic("t").on(&[2, 3]).set("min.insync.replicas", "2").create();
        log.write(0..10);
        let segments = log.files(3, ".log");
        sleep(secs(10));
        assert_eq!(log.files(3, ".log"), segments);

        cluster.stop(2);
        wait_until("the records have expired", || log.start_offset() == 10);
        wait_until("their segment is deleted", || !log.files(3, ".log").contains(&segments[0]));
        cluster.stop(3);
        cluster.restart(2);
        assert_eq!(log.start_offset(), 10);
    });
}

#[test]
fn retention_frees_the_disks_without_a_controller() {
    simulate(|| {
        let cluster = two_brokers();
        let log = cluster.topic("t").on(&[2, 3]).set("retention.ms", "5000").create();
        log.write(0..10);
        let segment = log.files(2, ".log").remove(0);
        cluster.crash(1);
        wait_until("the segments are deleted", || {
            cluster.brokers().all(|id| !log.files(id, ".log").contains(&segment))
        });
    });
}

#[test]
fn a_follower_that_diverged_in_deleted_records_forgets_their_transaction() {
    simulate(|| {
        let cluster = Cluster::builder(3)
            .controllers(1)
            .brokers(2)
            .set("min.insync.replicas", "1")
            .set("unclean.leader.election.enable", "true")
            .set("transaction.state.log.replication.factor", "1")
            .set("transaction.state.log.min.isr", "1")
            .start();
        let log = cluster.topic("t").on(&[3, 2]).create();
        log.write(0..10);
        cluster.stop(2);
        log.write(10..100);
        cluster.stop(3);

        // The transaction begins below the log start offset, and ends above it.
        cluster.restart(2);
        let producer = cluster.producer(&[("transactional.id", "lost")]);
        producer.begin_transaction().unwrap();
        log.write_with(&producer, 1010..1050).unwrap();
        log.write_with(&producer, 1050..1060).unwrap();
        block_on(producer.commit_transaction()).unwrap();
        wait_until("the transaction is visible", || log.read().len() == 60);
        log.delete_records(50);
        cluster.stop(2);

        cluster.restart(3);
        log.write(100..110);
        cluster.restart(2);
        log.wait_for_isr(&[2, 3]);
        cluster.stop(3);
        assert_eq!(log.read_numbers(), Vec::from_iter(50..110));
    });
}

/// All nodes are controllers too. Node 1 retains records for an hour, and the others for a second.
fn protected_on(replicas: &[MachineId]) -> (Cluster, Partition) {
    let cluster = Cluster::builder(3)
        .set("min.insync.replicas", "1")
        .set("log.retention.check.interval.ms", "1000")
        .set_on(1, "log.retention.ms", "3600000")
        .set_on(2, "log.retention.ms", "1000")
        .set_on(3, "log.retention.ms", "1000")
        .start();
    let log = cluster.topic("t").on(replicas).create();
    cluster
        .dohle("configs --alter --broker-defaults --add-config policy.topic.protected=t")
        .success();
    log.write(0..10);
    (cluster, log)
}

#[test]
fn a_protected_topic_keeps_its_records_on_a_broker_with_a_shorter_default() {
    for is_moved in [true, false] {
        simulate(move || {
            let (cluster, log) = protected_on(if is_moved { &[1] } else { &[1, 2] });
            if is_moved {
                log.move_to(&[2]);
            } else {
                cluster.crash(1);
            }
            sleep(secs(40));
            assert_eq!((log.leader(), log.start_offset()), (2, 0));
        });
    }
}

#[test]
fn the_retention_of_a_protected_topic_goes_on_if_its_brokers_agree() {
    simulate(|| {
        let (_cluster, log) = protected_on(&[2, 3]);
        wait_until("the records expire", || log.start_offset() == 10);
    });
}

#[test]
fn without_a_controller_a_protected_topic_expires_only_by_a_limit_that_its_replicas_share() {
    simulate(|| {
        let cluster = Cluster::builder(3)
            .controllers(1)
            .brokers(2)
            .set("log.retention.check.interval.ms", "1000")
            .set_on(3, "log.retention.ms", "20000")
            .start();
        let [by_default, by_override] = ["t", "u"].map(|name| cluster.topic(name).on(&[3, 2]).create());
        let alone = cluster.topic("v").on(&[3]).create();
        cluster.dohle("configs --alter --topic u --add-config retention.ms=20000").success();
        cluster
            .dohle("configs --alter --broker-defaults --add-config policy.topic.protected=[t,u,v]")
            .success();
        for log in [&by_default, &by_override, &alone] {
            log.write(0..10);
        }
        cluster.crash(1);
        sleep(secs(90));
        assert_eq!(cluster.log(3).matches("deleted old segments").count(), 2);
        cluster.boot(1);
        sleep(secs(30));
        assert_eq!([&by_default, &by_override, &alone].map(Partition::start_offset), [0, 10, 10]);
        assert_eq!(cluster.log(3).matches("retention of a protected topic waits").count(), 1);
    });
}
