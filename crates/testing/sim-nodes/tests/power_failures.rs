//! After a power failure of all machines, applications start again, and the cluster reports a possible loss if and only if there is one.

use dohle_client::Producer;
use dohle_sim_nodes::{Cluster, Partition, block_on, now, secs, simulate, sleep};

use crate::assert_contains;

fn start(nodes: usize, flush_policy: &str) -> (Cluster, Partition) {
    let cluster = Cluster::builder(nodes)
        .disk_bytes(1 << 30)
        .set("log.flush.policy", flush_policy)
        .start();
    let partition = cluster.topic("t").create();
    (cluster, partition)
}

/// Syncs all logs.
fn restart_cleanly(cluster: &Cluster) {
    for id in cluster.nodes() {
        cluster.stop(id);
        cluster.restart(id);
        sleep(secs(3));
    }
}

/// Cuts the power of all machines, which loses what is not synced in the paths that contain `lost`.
fn fail_power(cluster: &Cluster, lost: &str) {
    for id in cluster.nodes() {
        let disk = cluster.disk(id);
        let unsynced = disk.unsynced();
        cluster.replace_disk(id, disk.crash_keeping(|operation| !unsynced[&operation].contains(lost)));
    }
    cluster.restart_all();
    sleep(secs(20));
}

/// Starts the application, which takes a new epoch, and commits one record.
fn run_application(cluster: &Cluster, partition: &Partition, value: i64) -> Producer {
    let producer = cluster.producer(&[("transactional.id", "job")]);
    producer.begin_transaction().unwrap();
    partition.write_with(&producer, [value]).unwrap();
    block_on(producer.commit_transaction()).unwrap();
    sleep(secs(1));
    producer
}

#[test]
fn an_application_is_not_fenced_by_the_epochs_that_its_coordinator_has_lost() {
    for (nodes, restarts_first) in [(3, false), (3, true), (1, false), (1, true)] {
        simulate(move || {
            let (cluster, partition) = start(nodes, "os");
            run_application(&cluster, &partition, 0);
            restart_cleanly(&cluster);
            (1..6).for_each(|value| drop(run_application(&cluster, &partition, value)));
            fail_power(&cluster, "__transaction_state");
            if restarts_first {
                restart_cleanly(&cluster);
            }
            let began = now();
            let replaced = run_application(&cluster, &partition, 6);
            assert!(now() - began < secs(10), "{:?}", now() - began);
            run_application(&cluster, &partition, 7);
            replaced.begin_transaction().unwrap();
            partition.write_with(&replaced, [-1]).unwrap_err();
            assert_eq!(partition.read_numbers(), Vec::from_iter(0..8));
        });
    }
}

#[test]
fn status_does_not_call_a_cluster_well_that_has_lost_unsynced_records() {
    for nodes in [3, 1] {
        simulate(move || {
            let (cluster, partition) = start(nodes, "os");
            partition.write(0..5);
            restart_cleanly(&cluster);
            assert_contains(&cluster.dohle("status").success(), "The cluster is well.");
            partition.write(5..10);
            fail_power(&cluster, "");
            assert_eq!(partition.read_numbers(), Vec::from_iter(0..5));
            let status = cluster.dohle("status").success();
            assert!(
                status.starts_with("The cluster MAY HAVE LOST RECORDS.") && status.contains("t-0"),
                "{status}"
            );
        });
    }
}

#[test]
fn under_commit_nothing_warns_of_a_loss() {
    for nodes in [3, 1] {
        simulate(move || {
            let (cluster, partition) = start(nodes, "commit");
            cluster.topic("empty").partitions(3).create();
            run_application(&cluster, &partition, 0);
            fail_power(&cluster, "");
            assert_eq!(partition.read_numbers(), [0]);
            assert_contains(&cluster.dohle("status").success(), "The cluster is well.");
            let logs = String::from_iter(cluster.nodes().map(|id| cluster.log(id)));
            let texts = logs + &cluster.dohle("explain topic empty").success();
            for alarm in ["may be missing", "lost records", "longest of those available"] {
                assert!(!texts.contains(alarm), "{alarm}: {texts}");
            }
        });
    }
}
