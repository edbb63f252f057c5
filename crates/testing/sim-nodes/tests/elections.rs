//! After a crash, a partition waits only for replicas that may have a record which the others lack.

use std::path::Path;

use dohle_sim_nodes::{Cluster, DATA_DIR, Partition, network, secs, simulate, sleep};
use dohle_storage::Disk;

fn three_nodes() -> Cluster {
    Cluster::builder(3).set("min.insync.replicas", "2").start()
}

#[track_caller]
fn assert_goes_on_after(partition: &Partition, count: i64) {
    partition.write([count]);
    assert_eq!(partition.read_numbers(), Vec::from_iter(0..=count));
}

#[test]
fn two_nodes_restart_without_the_third_that_was_dead_before() {
    for loses_power in [false, true] {
        simulate(move || {
            let cluster = three_nodes();
            let [busy, idle, empty] =
                ["busy", "idle", "empty"].map(|name| cluster.topic(name).on(&[3, 1, 2]).set("flush.policy", "os").create());
            busy.write(0..50);
            idle.write(0..50);
            cluster.crash(3);
            busy.wait_for_isr(&[1, 2]);
            busy.write(50..100);
            sleep(secs(1));
            for id in [1, 2] {
                if loses_power {
                    cluster.disk(id).sync_file_system(Path::new(DATA_DIR)).unwrap();
                    cluster.cut_power(id);
                } else {
                    cluster.crash(id);
                }
            }
            cluster.boot(1);
            cluster.restart(2);
            for (partition, count) in [(&busy, 100), (&idle, 50), (&empty, 0)] {
                assert_goes_on_after(partition, count);
            }
        });
    }
}

#[test]
fn after_a_power_failure_of_all_the_last_broker_to_return_may_have_the_only_copy() {
    for last in 1..=3 {
        simulate(move || {
            let cluster = three_nodes();
            let partition = cluster.topic("t").on(&[1, 2, 3]).set("flush.policy", "os").create();
            partition.write(0..50);
            cluster.disk(last).sync_file_system(Path::new(DATA_DIR)).unwrap();
            cluster.nodes().for_each(|id| cluster.cut_power(id));
            cluster.nodes().filter(|id| *id != last).for_each(|id| cluster.boot(id));
            sleep(secs(60));
            assert_eq!(partition.metadata().leader, -1);
            cluster.restart(last);
            assert_goes_on_after(&partition, 50);
        });
    }
}

#[test]
fn the_only_running_replica_of_two_restarts_alone() {
    simulate(|| {
        let cluster = Cluster::builder(3).controllers(1).brokers(2).start();
        let partition = cluster.topic("t").on(&[2, 3]).set("min.insync.replicas", "1").create();
        partition.write(0..50);
        cluster.stop(3);
        partition.write(50..100);
        // Broker 2 confirms with its next heartbeats that it has synced what broker 3 has.
        sleep(secs(1));
        cluster.crash(2);
        cluster.restart(2);
        assert_goes_on_after(&partition, 100);
    });
}

#[test]
fn brokers_sync_the_logs_that_they_share_with_a_fenced_one() {
    simulate(|| {
        let cluster = three_nodes();
        let partition = cluster.topic("t").on(&[1, 2, 3]).set("flush.policy", "os").create();
        partition.write(0..50);
        cluster.crash(3);
        partition.wait_for_isr(&[1, 2]);
        sleep(secs(1));
        for id in [1, 2] {
            cluster.cut_power(id);
        }
        cluster.boot(1);
        cluster.restart(2);
        assert_goes_on_after(&partition, 50);
    });
}

#[test]
fn the_only_running_replica_leads_although_it_restarts_twice() {
    simulate(|| {
        let cluster = Cluster::builder(3).controllers(1).brokers(2).start();
        let topic = cluster.topic("t").on(&[2, 3]).set("min.insync.replicas", "2");
        let partition = topic.set("flush.policy", "commit").create();
        partition.write(0..100);
        cluster.crash(2);
        partition.wait_for_isr(&[3]);
        // Broker 3 counts as the leader until its session expires.
        cluster.cut_power(3);
        cluster.restart(2);
        cluster.crash(2);
        cluster.restart(2);
        assert_eq!(partition.leader(), 2);
        cluster.restart(3);
        assert_goes_on_after(&partition, 100);
    });
}

#[test]
fn after_a_crash_of_all_only_a_synced_topic_goes_on_without_the_third_node() {
    for away in 1..=3 {
        simulate(move || {
            let cluster = three_nodes();
            let synced = cluster.topic("synced").on(&[1, 2, 3]).create();
            let unsynced = cluster.topic("unsynced").on(&[1, 2, 3]).set("flush.policy", "os").create();
            synced.write(0..100);
            unsynced.write(0..100);
            cluster.nodes().for_each(|id| cluster.crash(id));
            cluster.nodes().filter(|id| *id != away).for_each(|id| cluster.boot(id));
            assert_goes_on_after(&synced, 100);
            assert_eq!(unsynced.metadata().leader, -1);
            cluster.restart(away);
            assert_goes_on_after(&unsynced, 100);
        });
    }
}

#[test]
fn a_fenced_broker_fetches_nothing_and_catches_up_when_it_is_unfenced() {
    simulate(|| {
        let cluster = Cluster::builder(3).controllers(1).brokers(2).start();
        let partition = cluster.topic("t").on(&[2, 3]).set("min.insync.replicas", "1").create();
        partition.write(0..50);
        network::cut(1, 3);
        network::cut(3, 1);
        partition.wait_for_isr(&[2]);
        let size = |id| cluster.disk(id).len(&partition.files(id, ".log")[0]).unwrap();
        let before = size(3);
        partition.write(50..100);
        sleep(secs(5));
        assert_eq!(size(3), before);
        network::heal();
        partition.wait_for_isr(&[2, 3]);
        assert_eq!(size(3), size(2));
    });
}

#[test]
fn a_volume_that_returns_after_a_delay_does_not_count_as_complete() {
    simulate(|| {
        let cluster = Cluster::builder(3).controllers(1).brokers(2).start();
        let topic = cluster.topic("t").on(&[3, 2]).set("min.insync.replicas", "2");
        let partition = topic.set("flush.policy", "commit").create();
        partition.write(0..3);
        cluster.stop(2);
        cluster.unmount(2, 0);
        cluster.restart(2);
        partition.wait_for_isr(&[2, 3]);
        partition.write(3..9);
        cluster.crash(3);
        partition.wait_for_isr(&[2]);
        cluster.stop(2);
        cluster.mount(2, 0);
        for _ in 0..2 {
            cluster.restart(2);
            sleep(secs(30));
            assert_eq!(partition.metadata().leader, -1);
            cluster.crash(2);
        }
        cluster.restart(2);
        cluster.restart(3);
        assert_goes_on_after(&partition, 9);
    });
}
