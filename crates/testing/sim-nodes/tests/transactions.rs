//! Each transaction gets its own markers, whatever happens to its coordinator.

use dohle_client::Producer;
use dohle_sim_nodes::{CLIENTS, Cluster, ClusterBuilder, Partition, block_on, millis, network, now, secs, simulate, sleep};

/// Node 1 is the controller, and the others are brokers, which stay in sync and unfenced for long when they hang.
fn with_late_fencing(nodes: usize) -> ClusterBuilder {
    Cluster::builder(nodes)
        .controllers(1)
        .brokers(nodes - 1)
        .set("transaction.state.log.min.isr", "1")
        .set("min.insync.replicas", "1")
        .set("broker.session.timeout.ms", "60000")
        .set("replica.lag.time.max.ms", "30000")
        .set("auto.leader.rebalance.enable", "false")
}

/// All v1 transactions of a producer share one epoch.
fn use_transactions_v1(cluster: &Cluster) {
    cluster.dohle("features downgrade --feature transaction.version=1").success();
    sleep(secs(1));
}

fn begin(producer: &Producer, partition: &Partition, value: &str) {
    producer.begin_transaction().unwrap();
    partition.write_with(producer, [value]).unwrap();
}

#[test]
fn a_late_marker_result_of_an_earlier_load_does_not_complete_the_next_transaction() {
    simulate(|| {
        let cluster = with_late_fencing(5).set("transaction.state.log.num.partitions", "1").start();
        use_transactions_v1(&cluster);
        let output = cluster.topic("output").on(&[3, 5]).set("min.insync.replicas", "2").create();
        let blocked = cluster.topic("blocked").on(&[3, 4]).create();
        let [other, writer] = ["other", "writer"].map(|id| cluster.producer(&[("transactional.id", id)]));
        let state = cluster.partition("__transaction_state", 0);
        state.move_to(&[2]);
        state.move_to(&[2, 3]);
        begin(&writer, &output, "first");
        begin(&other, &blocked, "x");

        // Both markers are slow. That of the writer is resent first, and alone.
        cluster.pause(4);
        cluster.pause(5);
        block_on(writer.commit_transaction()).unwrap();
        sleep(millis(700));
        block_on(other.commit_transaction()).unwrap();
        // This loads the coordinator again on the same broker. The response for its copy of the writer's marker waits for `blocked`.
        state.move_to(&[2]);
        sleep(secs(1));
        cluster.resume(5);
        begin(&writer, &output, "second");
        cluster.crash(5);
        output.wait_for_isr(&[3]);
        block_on(writer.commit_transaction()).unwrap();
        sleep(secs(6));
        cluster.resume(4);
        cluster.restart(5);
        output.wait_for_isr(&[3, 5]);

        begin(&writer, &output, "aborted");
        block_on(writer.abort_transaction()).unwrap();
        sleep(secs(1));
        assert_eq!(output.read(), ["first", "second"]);
    });
}

#[test]
fn a_partition_that_cannot_commit_its_marker_does_not_hold_up_other_transactions() {
    simulate(|| {
        let cluster = with_late_fencing(4).set("transaction.state.log.num.partitions", "1").start();
        let healthy = cluster.topic("healthy").on(&[3, 2]).create();
        let blocked = cluster.topic("blocked").on(&[3, 4]).create();
        let [other, writer] = ["other", "writer"].map(|id| cluster.producer(&[("transactional.id", id)]));
        cluster.partition("__transaction_state", 0).move_to(&[2]);
        // Otherwise the writer may ask the paused node for its first metadata.
        begin(&writer, &healthy, "first");
        block_on(writer.commit_transaction()).unwrap();
        begin(&other, &blocked, "blocked");
        cluster.pause(4);
        block_on(other.commit_transaction()).unwrap();

        // That spans several retries of the blocked marker. Each transaction waits for the marker of the one before.
        let (began, mut count) = (now(), 0);
        while now() - began < secs(12) {
            let before = now();
            begin(&writer, &healthy, "value");
            block_on(writer.commit_transaction()).unwrap();
            let limit = if count < 2 { secs(1) } else { millis(400) };
            assert!(now() - before < limit, "transaction {count} took {:?}", now() - before);
            count += 1;
            sleep(millis(50));
        }

        cluster.resume(4);
        begin(&other, &blocked, "next");
        block_on(other.commit_transaction()).unwrap();
        sleep(secs(1));
        assert_eq!(blocked.read(), ["blocked", "next"]);
        assert_eq!(healthy.read().len(), 1 + count);
    });
}

#[test]
fn transactions_end_in_a_partition_whose_every_commit_takes_seconds() {
    simulate(|| {
        let cluster = with_late_fencing(4).set("transaction.state.log.num.partitions", "1").start();
        use_transactions_v1(&cluster);
        let distant = cluster.topic("distant").on(&[3, 4]).create();
        let writer = cluster.producer(&[
            ("transactional.id", "writer"),
            ("request.timeout.ms", "30000"),
            ("delivery.timeout.ms", "60000"),
        ]);
        cluster.partition("__transaction_state", 0).move_to(&[2]);
        network::set_delay(3, 4, millis(400));
        for value in ["first", "second", "third"] {
            begin(&writer, &distant, value);
            block_on(writer.commit_transaction()).unwrap();
        }
        sleep(secs(5));
        assert_eq!(distant.read(), ["first", "second", "third"]);
    });
}

#[test]
fn a_deposed_coordinator_does_not_get_a_running_transaction_aborted() {
    simulate(|| {
        let cluster = with_late_fencing(4)
            .set("transaction.state.log.num.partitions", "2")
            .set("transaction.abort.timed.out.transaction.cleanup.interval.ms", "2000")
            .start();
        let output = cluster.topic("output").on(&[4]).create();
        // The first transactional producer creates the coordinator's topic.
        drop(cluster.producer(&[("transactional.id", "a")]));
        let [moving, staying] = [0, 1].map(|index| cluster.partition("__transaction_state", index));
        staying.move_to(&[2]);
        moving.move_to(&[2]);
        moving.move_to(&[2, 3]);

        // Broker 2 does not learn that it has lost a shard, and is still asked because of its other one.
        network::cut(2, 1);
        network::cut(2, CLIENTS);
        moving.move_to(&[3]);
        let writer = cluster.producer(&[("transactional.id", "b")]);
        begin(&writer, &output, "committed");
        cluster.stop(3);
        sleep(secs(10));

        network::heal();
        cluster.restart(3);
        block_on(writer.commit_transaction()).unwrap();
        sleep(secs(1));
        assert_eq!(output.read(), ["committed"]);
    });
}
