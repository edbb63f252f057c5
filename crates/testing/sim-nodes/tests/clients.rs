//! `dohle-client` on a bad network, and across restarts.

use dohle_client::cluster::Topics;
use dohle_protocol::messages::metadata::MetadataRequest;
use dohle_sim_nodes::Client::Producer;
use dohle_sim_nodes::Operation::RecreateTopic;
use dohle_sim_nodes::{CLIENTS, Cluster, Workload, WorkloadOptions, block_on, millis, network, secs, simulate, sleep, wait_until};
use tokio::time::timeout;

use crate::assert_contains;

/// The simulator fails a run in which a process spins.
#[test]
fn a_producer_without_a_leader_sleeps_during_a_slow_metadata_request() {
    simulate(|| {
        let cluster = Cluster::builder(1).short_intervals().start();
        let options = WorkloadOptions {
            operations: vec![RecreateTopic],
            ..WorkloadOptions::default()
        };
        let mut load = Workload::start_with(&cluster, &[Producer], options);
        network::slow_down_for(CLIENTS, millis(1_500), secs(90));
        for _ in 0..6 {
            load.operate(RecreateTopic);
            sleep(secs(12));
        }
        sleep(secs(18));
        load.check();
    });
}

#[test]
fn a_transaction_commits_its_records_and_offsets_after_a_crash_of_its_coordinator() {
    simulate(|| {
        let cluster = Cluster::start(1);
        let input = cluster.topic("t").partitions(2).replication_factor(1).create();
        let output = cluster.partition("t", 1);
        input.write(["a"]);
        let mut consumer = cluster.consumer(&[("group.id", "copiers")]);
        consumer.subscribe(["t"]).unwrap();
        wait_until("the input is read", || !block_on(consumer.poll(secs(1))).unwrap().is_empty());

        let producer = cluster.producer(&[("transactional.id", "copier")]);
        producer.begin_transaction().unwrap();
        output.write_with(&producer, ["A"]).unwrap();
        block_on(producer.send_offsets_to_transaction(&consumer.positions(), &consumer.group_metadata().unwrap())).unwrap();
        cluster.crash(1);
        cluster.restart(1);
        assert_eq!((output.read().len(), input.committed_offset("copiers")), (0, None));

        block_on(producer.commit_transaction()).unwrap();
        wait_until("the output is visible", || output.read() == ["A"]);
        wait_until("the offset is committed", || input.committed_offset("copiers") == Some(1));
    });
}

#[test]
fn a_batch_after_an_expired_one_is_written_once() {
    simulate(|| {
        let cluster = with_fixed_leaders();
        let orders = cluster.topic("orders").on(&[2, 3]).create();
        let producer = cluster.producer(&[("request.timeout.ms", "20000"), ("delivery.timeout.ms", "35000")]);
        orders.write_with(&producer, ["a"]).unwrap();

        // The leader appends both batches, but cannot acknowledge them.
        network::cut(2, 3);
        let first = block_on(producer.send(orders.record("b"))).unwrap();
        sleep(secs(15));
        let second = block_on(producer.send(orders.record("c"))).unwrap();
        assert_contains(&block_on(first.wait()).unwrap_err().to_string(), "Expiring");
        network::heal();

        assert_eq!(block_on(second.wait()).unwrap().offset, 2);
        orders.write_with(&producer, ["d"]).unwrap();
        assert_eq!(orders.read(), ["a", "b", "c", "d"]);
    });
}

#[test]
fn a_batch_that_becomes_too_large_before_its_retry_is_written_once() {
    simulate(|| {
        let cluster = with_fixed_leaders();
        let orders = cluster.topic("orders").on(&[2, 3]).create();
        let producer = cluster.producer(&[("linger.ms", "100"), ("compression.type", "none")]);
        orders.write_with(&producer, ["a"]).unwrap();
        let large = "b".repeat(1000);

        // The leader appends the batch, but cannot acknowledge it.
        network::cut(2, 3);
        let deliveries = [&large, &large].map(|value| block_on(producer.send(orders.record(value))).unwrap());
        sleep(secs(1));
        cluster
            .dohle("configs --alter --topic orders --add-config max.message.bytes=1500")
            .success();
        for delivery in deliveries {
            assert_contains(&block_on(delivery.wait()).unwrap_err().to_string(), "may have written it");
        }
        network::heal();

        // On its first attempt, the same batch is split and delivered.
        orders.write_with(&producer, [&large, &large]).unwrap();
        assert_eq!(orders.read(), ["a", &large, &large, &large, &large]);
    });
}

#[test]
fn a_batch_is_appended_while_the_one_before_it_waits_for_its_acknowledgement() {
    simulate(|| {
        let cluster = Cluster::builder(3).controllers(1).start();
        let orders = cluster.topic("orders").on(&[2, 3]).create();
        let producer = cluster.producer(&[]);
        orders.write_with(&producer, ["first"]).unwrap();

        network::cut(2, 3);
        let segment = &orders.files(2, ".log")[0];
        let deliveries = ["second", "third"].map(|value| {
            let delivery = block_on(producer.send(orders.record(value))).unwrap();
            sleep(secs(1));
            let stored = dohle_storage::Disk::read(&cluster.disk(2), segment).unwrap();
            assert_contains(&String::from_utf8_lossy(&stored), value);
            delivery
        });
        network::heal();
        assert_eq!(deliveries.map(|delivery| block_on(delivery.wait()).unwrap().offset), [1, 2]);
    });
}

/// A cut link neither shrinks an ISR nor moves a leader.
fn with_fixed_leaders() -> Cluster {
    let builder = Cluster::builder(3).controllers(1).set("replica.lag.time.max.ms", "600000");
    builder.set("cluster.balancer.mode", "off").start()
}

#[test]
fn a_request_for_any_broker_avoids_one_that_has_stalled() {
    simulate(|| {
        let cluster = Cluster::builder(4).controllers(1).brokers(3).start();
        let admin = cluster.admin();
        let ask = async |id| timeout(secs(4), admin.cluster().call_node(id, &MetadataRequest::default())).await;
        for hanging in cluster.brokers() {
            assert!(cluster.brokers().all(|id| block_on(ask(id as i32)).is_ok()));
            cluster.pause(hanging);
            assert!(block_on(ask(hanging as i32)).is_err());
            // The client may also have used this broker as its bootstrap server.
            let refresh = async || timeout(secs(4), admin.cluster().refresh(Topics::None)).await.is_ok();
            assert!(block_on(refresh()) || block_on(refresh()));
            cluster.resume(hanging);
            sleep(secs(10));
        }
    });
}
