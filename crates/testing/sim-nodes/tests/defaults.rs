//! What a cluster promises if nobody has set a replication factor, `min.insync.replicas` or a flush policy.

use dohle_client::admin::topics::NewTopic;
use dohle_sim_nodes::{Cluster, NodeFault, Partition, block_on, now, secs, simulate, sleep, wait_until};

use crate::assert_contains;

fn create(cluster: &Cluster, name: &str) -> Partition {
    let topic = NewTopic {
        name: name.to_owned(),
        ..NewTopic::default()
    };
    block_on(cluster.admin().create_topic(&topic)).unwrap();
    let partition = cluster.partition(name, 0);
    partition.end_offset();
    partition
}

/// Node 1 is the controller, and the brokers are 2, 3 and 4.
fn three_brokers() -> Cluster {
    Cluster::builder(4).controllers(1).brokers(3).default_min_isr().start()
}

#[test]
fn records_survive_a_power_failure_of_all_machines_and_the_loss_of_any_one() {
    for lost in 1..=3 {
        simulate(move || {
            let cluster = Cluster::builder(3).default_min_isr().start();
            let partition = create(&cluster, "t");
            partition.write(0..100);
            cluster.nodes().for_each(|id| cluster.cut_power(id));
            cluster.nodes().filter(|id| *id != lost).for_each(|id| cluster.boot(id));
            partition.write([100]);
            assert_eq!(partition.read_numbers(), Vec::from_iter(0..=100));
        });
    }
}

#[test]
fn a_topic_gets_three_replicas_while_a_broker_is_down_and_needs_two_of_them() {
    simulate(|| {
        let cluster = three_brokers();
        let hasty = cluster.producer(&[("delivery.timeout.ms", "5000"), ("request.timeout.ms", "2000")]);
        cluster.stop(4);
        let partition = create(&cluster, "t");
        assert_eq!(partition.metadata().replicas.len(), 3);
        assert_contains(&cluster.dohle("topics --describe --topic t").success(), "min.insync.replicas=2");
        partition.write([0]);

        cluster.stop(3);
        let warning = "to t-0 are rejected: 1 of 3 replicas are in sync, and min.insync.replicas is 2";
        wait_until("the leader names the setting", || cluster.log(2).contains(warning));
        partition.write_with(&hasty, [-1]).unwrap_err();
        partition.alter_topic(&[("min.insync.replicas", "1")]).unwrap();
        partition.write([1]);
        assert_eq!(partition.read_numbers(), [0, 1]);
    });
}

#[test]
fn a_topic_waits_briefly_for_a_third_broker_after_the_second_has_joined() {
    for (third_joins, replicas) in [(true, 3), (false, 1)] {
        simulate(move || {
            let cluster = Cluster::builder(5).controllers(3).brokers(3).default_min_isr().start();
            for id in [4, 5] {
                cluster.stop(id);
                cluster.dohle(&format!("cluster unregister --id {id}")).success();
            }
            cluster.restart(4);
            if third_joins {
                cluster.boot(5);
                cluster.inject(5, NodeFault::Pause, secs(4));
            } else {
                // The whole wait is longer than this client's timeout.
                sleep(secs(4));
            }
            assert_eq!(create(&cluster, "t").metadata().replicas.len(), replicas);
        });
    }
}

#[test]
fn the_command_that_status_gives_for_a_single_replica_also_raises_the_minimum() {
    simulate(|| {
        let cluster = three_brokers();
        let partition = cluster.topic("t").on(&[2]).create();
        partition.write([0]);
        let status = cluster.dohle("status").stdout;
        assert_contains(&status, "Topics that one lost disk would destroy");
        assert_contains(&status, "--alter --topic=t --replication-factor 3");
        cluster.dohle("topics --alter --topic=t --replication-factor 3").success();
        assert!(!cluster.dohle("status").stdout.contains("one lost disk"));

        let hasty = cluster.producer(&[("delivery.timeout.ms", "5000"), ("request.timeout.ms", "2000")]);
        cluster.stop(3);
        cluster.stop(4);
        partition.write_with(&hasty, [-1]).unwrap_err();
        assert_eq!(partition.read_numbers(), [0]);
    });
}

#[test]
fn acks_one_waits_for_the_disk_only_without_a_follower_or_if_a_setting_asks_for_it() {
    for (replicas, setting, waits) in [
        (&[2, 3, 4][..], ("flush.ms", "1000"), false),
        (&[2, 3, 4], ("flush.policy", "commit"), true),
        (&[2, 3, 4], ("flush.messages", "1"), true),
        (&[2], ("flush.ms", "1000"), true),
    ] {
        simulate(move || {
            let cluster = three_brokers();
            let partition = cluster.topic("t").on(replicas).set(setting.0, setting.1).create();
            let producer = cluster.producer(&[("acks", "1"), ("enable.idempotence", "false")]);
            partition.write_with(&producer, [0]).unwrap();
            wait_until("the record is committed", || partition.end_offset() == 1);
            cluster.inject(2, NodeFault::SlowDisk(2000), secs(10));
            let began = now();
            partition.write_with(&producer, [1]).unwrap();
            assert_eq!(now() - began >= secs(1), waits, "{replicas:?} {setting:?}");
        });
    }
}
