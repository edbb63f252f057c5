//! A node that starts after a power cut, or on a bad disk.

use std::io::ErrorKind;
use std::path::Path;

use dohle_sim_nodes::Client::{OffsetCommitter, Producer, Transactor};
use dohle_sim_nodes::NodeFault::{Crash, FailDisk, FullDisk};
use dohle_sim_nodes::Operation::{AddPartition, RecreateTopic};
use dohle_sim_nodes::{Cluster, Simulation, Workload, WorkloadOptions, block_on, millis, secs, simulate, sleep, wait_until};
use dohle_storage::disk::Operation;
use dohle_storage::{Disk, RESERVE};

use crate::assert_contains;

#[test]
fn acknowledged_records_return_from_the_journal_after_a_power_cut() {
    simulate(|| {
        let cluster = Cluster::builder(1).short_intervals().set("log.flush.policy", "commit").start();
        let load = Workload::start(&cluster, &[Producer, Transactor]);
        sleep(secs(2));
        cluster.cut_power(1);
        cluster.restart(1);
        sleep(secs(4));
        cluster.inject(1, FailDisk(7), secs(1));
        sleep(secs(1));
        load.check();
        assert_contains(&cluster.log(1), "restored records from it");
    });
}

#[test]
fn under_interval_a_power_cut_takes_no_record_that_is_older_than_the_interval() {
    simulate(|| {
        let cluster = Cluster::start(1);
        let partition = cluster.topic("t").set("flush.policy", "interval").create();
        for round in 0..10 {
            partition.write([round]);
            sleep(millis(1_100));
            cluster.cut_power(1);
            cluster.restart(1);
            assert_eq!(partition.read_numbers(), Vec::from_iter(0..=round));
        }
    });
}

#[test]
fn groups_and_transactions_go_on_after_a_power_cut_of_all_under_os() {
    simulate(|| {
        let cluster = Cluster::builder(3).set("log.flush.policy", "os").start();
        let orders = cluster.topic("orders").create();
        let transact = |value: String, commits: bool| {
            let producer = cluster.producer(&[("transactional.id", "shop")]);
            producer.begin_transaction().unwrap();
            orders.write_with(&producer, [value]).unwrap();
            match commits {
                true => block_on(producer.commit_transaction()).unwrap(),
                false => block_on(producer.abort_transaction()).unwrap(),
            }
        };
        for round in 0..5 {
            transact(format!("aborted {round}"), false);
            transact(format!("at risk {round}"), true);
            cluster.nodes().for_each(|id| cluster.cut_power(id));
            cluster.restart_all();
            let latest = format!("after {round}");
            transact(latest.clone(), true);
            wait_until("the new transaction is visible", || orders.read().last() == Some(&latest));
            assert!(!orders.read().iter().any(|value| value.starts_with("aborted")));
            let mut consumer = cluster.consumer(&[("group.id", "readers")]);
            consumer.subscribe(["orders"]).unwrap();
            wait_until("the group has read it", || {
                let records = block_on(consumer.poll(secs(1))).unwrap();
                records.iter().any(|record| record.value.as_deref() == Some(latest.as_bytes()))
            });
            block_on(consumer.commit()).unwrap();
        }
    });
}

#[test]
fn a_record_whose_sync_has_failed_is_durable_after_a_restart() {
    simulate(|| {
        let cluster = Cluster::builder(1).set("log.journal.enable", "false").start();
        let partition = cluster.topic("t").set("flush.policy", "commit").create();
        partition.write([0]);
        let segment = partition.files(1, ".log").remove(0);
        cluster
            .disk(1)
            .fail(Operation::Sync, segment.to_str().unwrap(), ErrorKind::Other, 1);
        let producer = cluster.producer(&[("delivery.timeout.ms", "5000"), ("request.timeout.ms", "1000")]);
        partition.write_with(&producer, [1]).unwrap_err();
        cluster.stop(1);
        cluster.restart(1);
        partition.write([2]);
        assert_eq!(partition.read_numbers(), [0, 1, 2]);

        cluster.cut_power(1);
        cluster.restart(1);
        assert_eq!(partition.read_numbers(), [0, 1, 2]);
    });
}

#[test]
fn logs_that_failed_to_open_on_a_full_disk_come_online_without_a_restart() {
    Simulation::new().latency(millis(40)).run(|| {
        let cluster = Cluster::builder(2).controllers(1).brokers(1).short_intervals().start();
        let options = WorkloadOptions {
            operations: vec![RecreateTopic, AddPartition],
            ..WorkloadOptions::default()
        };
        let mut load = Workload::start_with(&cluster, &[Producer, Transactor, OffsetCommitter], options);
        // A start by the supervisor has 200 ms to use the node's reserve, before the fault takes that space too.
        cluster.inject(2, Crash, secs(10));
        sleep(secs(9));
        cluster.inject(2, FullDisk, secs(25));
        sleep(secs(11));
        load.operate(RecreateTopic);
        sleep(secs(1));
        load.operate(AddPartition);
        sleep(secs(13));

        load.check();
        assert_contains(&cluster.log(2), "opened the log of an offline partition");
    });
}

/// Restarts a broker on disks that are full for 20 seconds, and whose reserves are used up.
fn restart_without_space(cluster: &Cluster, id: usize) {
    cluster.crash(id);
    for dir in cluster.log_dirs(id) {
        cluster.disk(id).remove_file(&Path::new(&dir).join(RESERVE)).unwrap();
    }
    cluster.inject(id, FullDisk, secs(20));
    cluster.restart(id);
    sleep(secs(1));
}

#[test]
fn a_log_that_a_full_disk_prevented_is_not_missing_after_a_restart() {
    simulate(|| {
        let cluster = Cluster::builder(2).controllers(1).brokers(1).start();
        cluster.topic("old").create().write([0]);
        restart_without_space(&cluster, 2);
        cluster.dohle("topics --delete --topic old").success();
        sleep(secs(1));
        cluster.dohle("topics --create --topic new").success();
        wait_until("the log has failed to open", || cluster.log(2).contains("new-0: no storage space"));
        cluster.crash(2);
        sleep(secs(20));

        cluster.restart(2);
        cluster.partition("new", 0).write([1]);
        assert_eq!(cluster.partition("new", 0).read_numbers(), [1]);
    });
}

#[test]
fn a_journal_frees_the_space_that_its_removal_needs() {
    simulate(|| {
        let cluster = Cluster::builder(2).controllers(1).brokers(1).log_dirs(2).start();
        let partition = cluster.topic("t").create();
        let second = cluster.log_dirs(2)[1].clone();
        let targets = [(partition.name(), second.clone())].into();
        block_on(cluster.admin().alter_replica_log_dirs(2, &targets)).unwrap();
        wait_until("the log has moved", || {
            partition.files(2, ".log").iter().any(|file| file.starts_with(&second))
        });
        (0..10).for_each(|value| partition.write([value]));
        restart_without_space(&cluster, 2);

        assert_contains(&cluster.log(2), &format!("replayed the journal dir={second}"));
        sleep(secs(20));
        partition.write([10]);
        assert_eq!(partition.read_numbers(), Vec::from_iter(0..=10));
    });
}
