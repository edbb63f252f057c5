//! A node that starts after a power cut, or on a bad disk.

use dohle_sim_nodes::Client::{OffsetCommitter, Producer, Transactor};
use dohle_sim_nodes::NodeFault::{Crash, FailDisk, FullDisk};
use dohle_sim_nodes::Operation::{AddPartition, RecreateTopic};
use dohle_sim_nodes::{Cluster, Simulation, Workload, WorkloadOptions, millis, secs, simulate, sleep};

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
