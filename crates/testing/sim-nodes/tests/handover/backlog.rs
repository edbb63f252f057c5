//! A stop behind a burst of writes with `acks=1` waits while its followers make progress, and `can-stop` refuses what would take too long.

use std::time::Duration;

use dohle_sim_nodes::{Cluster, Partition, millis, network, now, secs, simulate};

use super::{BROKERS, PAUSE_MAX, STOP_STALL_MAX, three_brokers};
use crate::assert_contains;

pub(super) const FAILS: &str = "exits with 1";
const STOP_MAX: Duration = secs(50);
const CAN_STOP: &str = "cluster can-stop --id 2 --accept-unavoidable";

/// Broker 2 has acknowledged `count` records, of which its followers fetch ten per second.
fn behind_a_burst(count: i64) -> (Cluster, Partition) {
    let cluster = three_brokers().set("replica.fetch.max.bytes", "1024").start();
    let partition = cluster.topic("t").on(&BROKERS).create();
    let producer = cluster.producer(&[("acks", "1"), ("enable.idempotence", "false"), ("linger.ms", "0")]);
    partition.write([-1]);
    [3, 4].into_iter().for_each(|id| network::set_delay(2, id, millis(250)));
    (0..count).for_each(|value| partition.write_with(&producer, [format!("{value:1000}")]).unwrap());
    (cluster, partition)
}

fn time_of_stop(cluster: &Cluster) -> Duration {
    let began = now();
    cluster.stop(2);
    now() - began
}

#[test]
fn a_stop_waits_for_followers_that_make_progress_even_if_they_leave_the_isr() {
    for has_controller in [true, false] {
        simulate(move || {
            let (cluster, partition) = behind_a_burst(420);
            if !has_controller {
                cluster.crash(1);
            }
            let time = time_of_stop(&cluster);
            assert!((3 * STOP_STALL_MAX..STOP_MAX).contains(&time), "{time:?}");
            assert!(!cluster.log(2).contains(FAILS));
            if !has_controller {
                cluster.restart(1);
            }
            assert_ne!(partition.leader(), 2);
            partition.write([420]);
            assert_eq!(partition.read_numbers(), Vec::from_iter(-1..=420));
        });
    }
}

#[test]
fn a_longer_backlog_is_refused_by_can_stop_and_makes_a_stop_fail_at_its_time_limit() {
    simulate(|| {
        let (cluster, _) = behind_a_burst(1000);
        assert_contains(&cluster.dohle(CAN_STOP).failure(), "the followers of broker 2 need about");
        let time = time_of_stop(&cluster);
        assert!((STOP_MAX..STOP_MAX + PAUSE_MAX).contains(&time), "{time:?}");
        assert_contains(&cluster.log(2), FAILS);
    });
}

#[test]
fn can_stop_accepts_a_backlog_that_a_stop_waits_for() {
    simulate(|| {
        let (cluster, partition) = behind_a_burst(150);
        cluster.dohle(CAN_STOP).success();
        cluster.stop(2);
        partition.write([150]);
        assert_eq!(partition.read_numbers(), Vec::from_iter(-1..=150));
    });
}

#[test]
fn a_stop_that_leaves_only_unacknowledged_records_behind_succeeds_soon() {
    simulate(|| {
        let (cluster, partition) = behind_a_burst(0);
        [1, 3, 4].into_iter().for_each(|id| cluster.crash(id));
        let settings = [
            ("request.timeout.ms", "2000"),
            ("delivery.timeout.ms", "3000"),
            ("enable.idempotence", "false"),
        ];
        partition.write_with(&cluster.producer(&settings), [0]).unwrap_err();
        assert!(time_of_stop(&cluster) < STOP_STALL_MAX);
        assert!(!cluster.log(2).contains(FAILS));
    });
}
