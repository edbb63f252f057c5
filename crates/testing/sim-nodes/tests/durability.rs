//! No move, election or truncation gives up the more durable copy of a record.

use std::collections::BTreeMap;
use std::path::Path;

use dohle_client::consumer::{GroupMetadata, OffsetAndMetadata};
use dohle_sim_nodes::{Cluster, DATA_DIR, Partition, block_on, network, now, secs, simulate, sleep, wait_until};
use dohle_storage::Disk;

/// Node 1 is the controller, and the brokers begin at 2.
fn with_brokers(count: usize) -> Cluster {
    Cluster::builder(count + 1)
        .controllers(1)
        .brokers(count)
        .set("min.insync.replicas", "1")
        .set("log.flush.policy", "os")
        .start()
}

#[track_caller]
fn assert_holds(partition: &Partition, count: i64) {
    assert_eq!(partition.read_numbers(), Vec::from_iter(0..count));
}

#[test]
fn a_sole_target_that_loses_power_as_it_joins_the_isr_has_all_records() {
    simulate(|| {
        let cluster = with_brokers(2);
        let partition = cluster.topic("t").on(&[2]).create();
        partition.write(0..100);
        network::cut(2, 3);
        partition.start_move_to(&[3]);
        sleep(secs(1));
        cluster.pause(1);
        network::heal();
        let segment = |id| cluster.disk(id).read(&partition.files(id, ".log")[0]).unwrap();
        wait_until("the log is copied", || segment(2) == segment(3));
        sleep(secs(1));
        cluster.cut_power(3);
        cluster.resume(1);
        sleep(secs(3));
        assert_eq!(partition.metadata().replicas, [3, 2]);
        cluster.restart(3);
        wait_until("the move is complete", || partition.metadata().replicas == [3]);
        assert_holds(&partition, 100);
    });
}

#[test]
fn a_move_does_not_wait_for_a_dead_replica_that_it_does_not_concern() {
    for (replicas, targets) in [(&[2, 3, 4][..], &[5, 3, 4][..]), (&[2, 4], &[5, 4]), (&[2, 4], &[2, 4, 5])] {
        simulate(move || {
            let cluster = with_brokers(4);
            let partition = cluster.topic("t").on(replicas).create();
            partition.write(0..100);
            cluster.stop(4);
            let began = now();
            partition.move_to(targets);
            assert!(now() - began < secs(5), "{:?}", now() - began);
            cluster.cut_power(5);
            cluster.restart(5);
            assert_holds(&partition, 100);
        });
    }
}

#[test]
fn a_move_waits_for_a_dead_replica_if_its_end_would_shrink_the_isr_or_stop_writes() {
    for (targets, min_isr) in [(&[3, 4][..], "1"), (&[5, 3, 4], "3")] {
        simulate(move || {
            let cluster = with_brokers(4);
            let partition = cluster.topic("t").on(&[2, 3, 4]).set("min.insync.replicas", min_isr).create();
            cluster.stop(4);
            partition.start_move_to(targets);
            sleep(secs(20));
            assert!(partition.metadata().in_sync.contains(&2));
            partition.write(0..100);
            cluster.restart(4);
            partition.wait_for_isr(targets);
        });
    }
}

#[test]
fn a_replica_is_not_removed_in_favour_of_one_that_has_just_lost_power() {
    simulate(|| {
        let cluster = with_brokers(2);
        let partition = cluster.topic("t").on(&[2, 3]).create();
        partition.write(0..100);
        cluster.cut_power(3);
        partition.start_move_to(&[3]);
        cluster.restart(3);
        wait_until("the move is complete", || partition.metadata().replicas == [3]);
        assert_holds(&partition, 100);
    });
}

#[test]
fn moved_records_survive_a_power_cut_of_all_new_replicas() {
    simulate(|| {
        let cluster = with_brokers(3);
        let partition = cluster.topic("t").on(&[2]).create();
        partition.write(0..100);
        partition.move_to(&[3, 4]);
        cluster.cut_power(3);
        cluster.cut_power(4);
        cluster.restart_all();
        assert_holds(&partition, 100);
    });
}

#[test]
fn a_sole_source_keeps_syncing_so_that_its_move_can_be_cancelled() {
    simulate(|| {
        let cluster = with_brokers(3);
        let partition = cluster.topic("t").on(&[2]).set("flush.policy", "commit").create();
        cluster.stop(4);
        partition.start_move_to(&[3, 4]);
        partition.wait_for_isr(&[2, 3]);
        partition.write(0..100);
        cluster.cut_power(2);
        let cancelled = block_on(cluster.admin().alter_reassignments(&BTreeMap::from([(partition.name(), None)])));
        cancelled.unwrap()[&partition.name()].as_ref().unwrap();
        cluster.restart(2);
        assert_holds(&partition, 100);
    });
}

/// Node 3 has lost the second 50 of 100 records in a power cut, and is back. Node 2 has stopped in order with all of them.
fn short_log_returns_first() -> (Cluster, Partition) {
    let cluster = with_brokers(2);
    let partition = cluster.topic("t").on(&[2, 3]).create();
    partition.write(0..50);
    cluster.disk(3).sync_file_system(Path::new(DATA_DIR)).unwrap();
    let written_back = cluster.disk(3).crash(0);
    partition.write(50..100);
    cluster.replace_disk(3, written_back);
    cluster.stop(2);
    cluster.restart(3);
    sleep(secs(120));
    assert_eq!(partition.metadata().leader, -1);
    (cluster, partition)
}

#[test]
fn a_partition_waits_for_the_replica_that_stopped_in_order_and_status_names_it() {
    simulate(|| {
        let (cluster, partition) = short_log_returns_first();
        let status = cluster.dohle("status").stdout;
        assert!(
            status.contains("waits for node 2") && status.contains("dohle cluster unregister"),
            "{status}"
        );
        cluster.restart(2);
        partition.wait_for_isr(&[2, 3]);
        assert_holds(&partition, 100);
    });
}

#[test]
fn an_abandoned_replica_sets_its_committed_records_aside() {
    simulate(|| {
        let (cluster, partition) = short_log_returns_first();
        cluster.dohle("cluster unregister --id 2").success();
        assert_holds(&partition, 50);
        let disk = cluster.disk(2);
        let segment = partition.files(2, ".log").remove(0);
        let whole = disk.read(&segment).unwrap();
        cluster.restart(2);
        partition.wait_for_isr(&[2, 3]);

        let folders = Path::new(DATA_DIR).join("set-aside/t-0");
        let folder = folders.join(&disk.list(&folders).unwrap()[0].name);
        let saved = disk.read(&folder.join("00000000000000000050.log")).unwrap();
        assert_eq!([disk.read(&segment).unwrap(), saved].concat(), whole);
        assert!(cluster.log(2).contains(&format!("set aside in {}", folder.display())));
    });
}

#[test]
fn a_killed_replica_sets_aside_what_it_committed_after_its_last_checkpoint() {
    simulate(|| {
        let cluster = with_brokers(2);
        let partition = cluster.topic("t").on(&[2, 3]).create();
        partition.write(0..50);
        cluster.stop(3);
        partition.write(50..100);
        cluster.crash(2);
        cluster.restart(3);
        cluster.dohle("cluster unregister --id 2").success();
        assert_holds(&partition, 50);
        cluster.restart(2);
        partition.wait_for_isr(&[2, 3]);
        assert!(cluster.log(2).contains("set-aside/t-0/truncated-50-99."));
    });
}

#[test]
fn the_offsets_of_a_transaction_are_as_durable_as_its_output() {
    simulate(|| {
        let cluster = Cluster::builder(3).set("log.flush.policy", "os").start();
        let input = cluster.topic("input").create();
        let output = cluster.topic("output").create();
        let producer = cluster.producer(&[("transactional.id", "copier")]);
        assert_eq!(input.committed_offset("copiers"), None);
        let described = || {
            cluster
                .dohle("configs --describe --all --entity-type topics --entity-name __consumer_offsets")
                .success()
        };
        assert!(described().contains(" flush.policy=os"));
        // The coordinators' topics exist already, as after an upgrade.
        output.alter_topic(&[("flush.policy", "commit")]).unwrap();
        wait_until("the offsets are synced", || described().contains(" flush.policy=commit"));

        let offsets = BTreeMap::from([(input.name(), OffsetAndMetadata::new(100))]);
        let group = GroupMetadata {
            group_id: "copiers".to_owned(),
            generation: -1,
            member_id: String::new(),
            instance_id: None,
        };
        producer.begin_transaction().unwrap();
        output.write_with(&producer, 0..100).unwrap();
        block_on(producer.send_offsets_to_transaction(&offsets, &group)).unwrap();
        block_on(producer.commit_transaction()).unwrap();
        cluster.nodes().for_each(|id| cluster.cut_power(id));
        cluster.restart_all();
        wait_until("the offset is committed", || input.committed_offset("copiers") == Some(100));
        wait_until("the output is committed", || output.read().len() == 100);
    });
}
