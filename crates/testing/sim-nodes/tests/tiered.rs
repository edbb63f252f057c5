//! Tiered storage with several replicas.

use std::ops::Range;

use dohle_client::ProducerRecord;
use dohle_client::admin::offsets::at::{EARLIEST_LOCAL, LATEST_TIERED};
use dohle_sim_nodes::Client::Producer;
use dohle_sim_nodes::Operation::{DisableTiering, EnableTiering};
use dohle_sim_nodes::{
    Cluster, DATA_DIR, MachineId, Partition, TopicBuilder, Workload, WorkloadOptions, block_on, now, secs, simulate, sleep, store, trace,
    wait_until,
};

use crate::{assert_contains, starts};

const DISABLED: &[(&str, &str)] = &[("remote.storage.enable", "false"), ("remote.log.delete.on.disable", "true")];

fn tiered_cluster() -> Cluster {
    Cluster::builder(3)
        .tiered()
        .set("remote.log.manager.task.interval.ms", "100")
        .set("log.segment.delete.delay.ms", "0")
        .start()
}

/// A topic whose segments leave the disk as soon as they are uploaded.
fn tiered_topic(cluster: &Cluster) -> TopicBuilder {
    cluster
        .topic("t")
        .set("remote.storage.enable", "true")
        .set("segment.bytes", "1048576")
        .set("local.retention.bytes", "1")
        .set("retention.ms", "-1")
}

/// Writes records with old timestamps. Each is a batch, and ten fill a segment.
fn write_large(cluster: &Cluster, log: &Partition, numbers: Range<i64>) {
    let record = |number| ProducerRecord {
        timestamp_ms: Some(1_700_000_000_000 + number),
        ..log.record(&format!("{}{number:10}", " ".repeat(99_990)))
    };
    log.send(&cluster.producer(&[]), numbers.map(record).collect()).unwrap();
}

#[test]
fn a_leader_without_producer_snapshots_takes_the_producers_from_the_store() {
    simulate(|| {
        let cluster = tiered_cluster();
        let log = tiered_topic(&cluster).on(&[1]).create();
        log.write(["early"]);
        write_large(&cluster, &log, 0..25);
        wait_until("the first segment has left the disk", || log.offset(EARLIEST_LOCAL) > 0);
        let describe = "transactions describe-producers --topic t --partition 0";
        let producers = || cluster.dohle(describe).success().lines().skip(1).count();
        assert_eq!(producers(), 2);
        cluster.stop(1);
        for snapshot in log.files(1, ".snapshot") {
            cluster.disk(1).tamper(&snapshot, |bytes| bytes[8] ^= 1);
        }
        cluster.restart(1);
        assert_eq!(log.records().len(), 26);
        assert_eq!(producers(), 2);
    });
}

#[test]
fn leader_changes_do_not_put_off_an_upload() {
    simulate(|| {
        let cluster = tiered_cluster();
        let log = tiered_topic(&cluster).set("segment.ms", "8000").create();
        write_large(&cluster, &log, 0..1);
        let deadline = now() + secs(25);
        while log.objects().is_empty() {
            let term_start = now();
            assert!(term_start < deadline, "the record is not uploaded");
            cluster.stop(log.leader());
            cluster.restart_all();
            log.wait_for_isr(&[1, 2, 3]);
            sleep(secs(1));
            assert!(now() < term_start + secs(8), "a term must be shorter than segment.ms");
        }
    });
}

#[test]
fn tiering_is_not_disabled_while_a_replica_lacks_retained_records() {
    simulate(|| {
        let cluster = tiered_cluster();
        let log = tiered_topic(&cluster).on(&[1, 2]).set("min.insync.replicas", "1").create();
        cluster.stop(2);
        write_large(&cluster, &log, 0..11);
        wait_until("a segment is only in the store", || log.offset(EARLIEST_LOCAL) >= 10);
        log.alter_topic(&[("local.retention.bytes", "1500000")]).unwrap();
        write_large(&cluster, &log, 11..21);
        wait_until("a local segment is uploaded", || log.offset(LATEST_TIERED) == 19);
        assert_contains(&log.alter_topic(DISABLED).unwrap_err().to_string(), "broker 2 has not reported");

        cluster.restart(2);
        log.wait_for_isr(&[1, 2]);
        assert_contains(
            &log.alter_topic(DISABLED).unwrap_err().to_string(),
            "broker 2 lacks offsets 10 to 19",
        );

        // The leader still has those offsets, but only because it deletes whole segments.
        write_large(&cluster, &log, 21..27);
        assert_eq!(log.offset(EARLIEST_LOCAL), 10);
        let configs = "{remote.storage.enable: false, remote.log.delete.on.disable: true}";
        let file = format!("topics:\n  t: {{partitions: 1, replication-factor: 2, configs: {configs}}}\n");
        std::fs::write("cluster.yaml", file).unwrap();
        assert_contains(&cluster.dohle("apply cluster.yaml --yes").failure(), "up to 20 of 27 records");

        assert!(!log.objects().is_empty());
        log.alter_topic(DISABLED).unwrap();
        wait_until("the replicas begin at one offset", || log.start_offset() == 20);
        wait_until("the objects are deleted", || log.objects().is_empty());
        cluster.stop(1);
        assert_eq!(log.read_numbers(), Vec::from_iter(20..27));
    });
}

#[test]
fn tiering_is_not_disabled_while_one_replica_has_the_last_copy() {
    simulate(|| {
        let cluster = tiered_cluster();
        let log = tiered_topic(&cluster).on(&[1, 2]).set("min.insync.replicas", "1").create();
        cluster.stop(2);
        write_large(&cluster, &log, 0..11);
        wait_until("a segment is only in the store", || log.offset(EARLIEST_LOCAL) >= 10);
        log.alter_topic(&[("local.retention.bytes", "-2")]).unwrap();
        for end in [21, 31] {
            write_large(&cluster, &log, end - 10..end);
            wait_until("the closed segments are uploaded", || log.offset(LATEST_TIERED) == end - 2);
        }
        cluster.restart(2);
        log.wait_for_isr(&[1, 2]);

        // The repair would end the state under test.
        cluster
            .dohle("configs --alter --entity-type brokers --entity-default --add-config remote.log.manager.copy.max.bytes.per.second=1")
            .success();
        write_large(&cluster, &log, 31..41);
        sleep(secs(1));
        store::lose(log.objects().iter().filter(|name| name.ends_with(".log")).nth(1).unwrap());
        log.alter_topic(&[("local.retention.bytes", "1")]).unwrap();
        wait_until("the leader has noticed", || cluster.log(1).contains("t-0: cannot apply retention"));
        assert_contains(&log.alter_topic(DISABLED).unwrap_err().to_string(), "broker 2 lacks offsets 10 to ");
        assert_eq!(log.read_numbers(), Vec::from_iter(0..41));
        log.delete_records(20);
    });
}

/// Uploads three objects with ten records each. The replicas keep their segments.
fn with_three_objects(cluster: &Cluster, replicas: &[MachineId]) -> Partition {
    let topic = cluster.topic("t").on(replicas).set("remote.storage.enable", "true");
    let log = topic.set("segment.bytes", "1048576").set("retention.ms", "-1").create();
    for numbers in [0..11, 11..21, 21..31] {
        write_large(cluster, &log, numbers.clone());
        wait_until("the closed segments are uploaded", || log.offset(LATEST_TIERED) == numbers.end - 2);
    }
    assert_eq!(log.objects().len(), 3);
    log
}

#[track_caller]
fn assert_all_is_read_from_the_store(cluster: &Cluster, log: &Partition) {
    log.alter_topic(&[("local.retention.bytes", "1")]).unwrap();
    wait_until("the segments are deleted", || {
        // Retention by size keeps the segment with the last record. After a flush, an empty one follows it.
        cluster
            .brokers()
            .all(|id| log.files(id, ".log").len() <= 1 + log.files(id, "031.log").len())
    });
    assert_eq!(log.read_numbers(), Vec::from_iter(0..31));
}

#[test]
fn a_lost_object_is_uploaded_again_before_its_segment_expires() {
    simulate(|| {
        let cluster = tiered_cluster();
        let log = with_three_objects(&cluster, &[1, 2]);
        store::lose(&log.objects()[1]);
        assert_all_is_read_from_the_store(&cluster, &log);
        assert_contains(&cluster.log(1), "offsets 10 to 29 are uploaded again");
        wait_until("the replaced object is deleted", || log.objects().len() == 2);
    });
}

#[test]
fn a_new_leader_uploads_lost_objects_again_even_without_the_head() {
    simulate(|| {
        let cluster = tiered_cluster();
        let log = with_three_objects(&cluster, &[1]);
        cluster.dohle("cluster flush").success();
        for (lost, from) in [(3..4, 30), (1..2, 10), (0..2, 0)] {
            let objects = log.objects();
            cluster.stop(1);
            objects[lost].iter().for_each(|name| store::lose(name));
            cluster.restart(1);
            wait_until("the repair", || {
                trace().contains(&format!("offsets {from} to 30 are uploaded again"))
            });
            wait_until("the sweep", || log.objects().len() == from / 10 + 1);
        }
        assert_all_is_read_from_the_store(&cluster, &log);
    });
}

#[test]
fn a_follower_with_the_last_copy_uploads_it_again() {
    simulate(|| {
        let cluster = Cluster::builder(2)
            .controllers(1)
            .tiered()
            .set_on(1, "log.local.retention.bytes", "1")
            .start();
        let log = with_three_objects(&cluster, &[1, 2]);
        wait_until("the leader has deleted its segments", || log.offset(EARLIEST_LOCAL) == 30);
        store::lose(&log.objects()[0]);
        assert_all_is_read_from_the_store(&cluster, &log);
        assert_contains(&cluster.log(2), "offsets 0 to 29 are uploaded again");
    });
}

#[test]
fn lost_objects_that_no_replica_has_do_not_keep_later_ones_from_being_repaired() {
    simulate(|| {
        let cluster = tiered_cluster();
        let log = with_three_objects(&cluster, &[1]);
        log.alter_topic(&[("local.retention.bytes", "2000000")]).unwrap();
        wait_until("the first segment is deleted", || log.offset(EARLIEST_LOCAL) == 10);
        log.objects().iter().for_each(|name| store::lose(name));
        log.alter_topic(&[("local.retention.bytes", "1")]).unwrap();
        wait_until("all segments are deleted", || log.offset(EARLIEST_LOCAL) == 30);
        assert_eq!(log.start_offset(), 0, "only an operator gives records up");
        log.delete_records(10);
        assert_eq!(log.read_numbers(), Vec::from_iter(10..31));
    });
}

/// Restarts the only replica without the newest object.
fn lose_head(cluster: &Cluster, log: &Partition) {
    // A shutdown would upload the active segment.
    cluster.crash(1);
    store::lose(log.objects().last().unwrap());
    cluster.restart(1);
}

#[test]
fn a_lost_head_that_no_replica_has_costs_only_its_own_records_until_it_is_put_back() {
    simulate(|| {
        let cluster = tiered_cluster();
        let log = with_three_objects(&cluster, &[1]);
        log.alter_topic(&[("local.retention.bytes", "1")]).unwrap();
        wait_until("the segments are deleted", || log.offset(EARLIEST_LOCAL) == 30);
        lose_head(&cluster, &log);
        write_large(&cluster, &log, 31..52);
        wait_until("later records are only in the store", || log.offset(EARLIEST_LOCAL) > 31);
        assert_contains(&cluster.log(1), "Uploads go on, but consumers stop at offsets 20 to 29");
        assert_contains(&cluster.dohle("status").stdout, "there is no such object");
        for (offset, count) in [(0, 20), (30, 22)] {
            let consume = format!("console-consumer --topic t --partition 0 --offset {offset} --max-messages {count}");
            assert_eq!(cluster.dohle(&consume).success().lines().count(), count);
        }
        store::put_back();
        assert_eq!(log.read_numbers(), Vec::from_iter(0..52));
    });
}

#[test]
fn a_new_replica_joins_after_the_loss_of_a_head_that_an_aborted_transaction_crosses() {
    simulate(|| {
        let cluster = tiered_cluster();
        let log = tiered_topic(&cluster).on(&[1]).create();
        write_large(&cluster, &log, 0..29);
        let producer = cluster.producer(&[("transactional.id", "shop")]);
        producer.begin_transaction().unwrap();
        let aborted = ProducerRecord {
            timestamp_ms: Some(1_700_000_000_029),
            ..log.record("aborted")
        };
        log.send(&producer, vec![aborted]).unwrap();
        write_large(&cluster, &log, 30..32);
        block_on(producer.abort_transaction()).unwrap();
        wait_until("the segments are deleted", || log.offset(EARLIEST_LOCAL) == 32);
        log.alter_topic(&[
            ("remote.copy.lag.ms", "3600000"),
            ("remote.copy.lag.bytes", "100000000"),
            ("local.retention.bytes", "-2"),
        ])
        .unwrap();
        lose_head(&cluster, &log);
        assert_eq!(log.offset(LATEST_TIERED), 31, "the marker is the first local record");
        wait_until("the list is rebuilt", || cluster.log(1).contains("Uploads go on"));
        log.move_to(&[2]);
        assert_eq!(log.offset(LATEST_TIERED), 31, "the list is still the head");
        log.alter_topic(&[("remote.copy.lag.ms", "0")]).unwrap();
        write_large(&cluster, &log, 33..52);
        wait_until("uploads go on", || log.offset(LATEST_TIERED) > 32);
        store::put_back();
        assert_eq!(log.read_numbers(), Vec::from_iter((0..29).chain(30..32).chain(33..52)));
    });
}

#[test]
fn tiering_is_disabled_and_enabled_before_two_restores() {
    simulate(|| {
        let cluster = Cluster::builder(2).controllers(1).tiered().short_intervals().start();
        let options = WorkloadOptions {
            operations: vec![DisableTiering, EnableTiering],
            is_restorable: true,
            mirror: None,
        };
        let mut load = Workload::start_with(&cluster, &[Producer], options);
        sleep(secs(20));
        load.operate(DisableTiering);
        sleep(secs(5));
        load.operate(EnableTiering);
        sleep(secs(3));
        assert_contains(&trace(), "DisableTiering has succeeded");
        assert_contains(&trace(), "EnableTiering has succeeded");

        assert!(load.restore_after(secs(60)));
        assert!(load.restore_after(secs(20)));
        load.check();
        assert_eq!(starts(&trace()), 6);
    });
}

#[test]
fn replicas_keep_their_start_while_the_end_of_tiering_waits_for_the_controller() {
    simulate(|| {
        let cluster = Cluster::builder(4).controllers(1).brokers(3).tiered().short_intervals().start();
        let options = WorkloadOptions {
            operations: vec![DisableTiering],
            ..WorkloadOptions::default()
        };
        let mut load = Workload::start_with(&cluster, &[Producer], options);
        sleep(secs(45));
        cluster.crash(1);
        sleep(secs(1));
        let requested = trace().len();
        load.operate(DisableTiering);
        sleep(secs(13));
        cluster.restart(1);
        wait_until("tiering is disabled", || trace().contains("DisableTiering has succeeded"));
        load.check();

        let trace = trace();
        let (waiting, _) = trace[requested..].split_once("DisableTiering has succeeded").unwrap();
        let deletion = format!("deleted old segments dir={DATA_DIR}/");
        assert_contains(&trace, &deletion);
        assert_contains(waiting, " is ready");
        assert!(!waiting.contains(&format!("{deletion}archive-0")), "{waiting}");
    });
}

#[test]
fn an_old_copy_of_the_disks_reports_its_lost_store_at_every_call() {
    simulate(|| {
        let cluster = Cluster::builder(1).tiered().start();
        sleep(secs(1));
        cluster.stop(1);
        let copy = cluster.disk(1).crash_keeping(|_| true);
        cluster.restart(1);
        sleep(secs(1));
        cluster.replace_disk(1, copy);
        cluster.restart(1);
        let is_reported = || cluster.status().to_string().contains("owns the store");
        wait_until("the first report", is_reported);
        for _ in 0..30 {
            sleep(secs(1));
            assert!(is_reported());
        }
    });
}

#[test]
fn a_follower_is_repaired_although_the_leader_has_its_damaged_records_only_in_the_store() {
    simulate(|| {
        let cluster = tiered_cluster();
        let log = tiered_topic(&cluster).on(&[1, 2]).set("min.insync.replicas", "1").create();
        write_large(&cluster, &log, 0..5);
        cluster.crash(2);
        crate::accepted_gaps::flip(&cluster, &log, 2, 3);
        write_large(&cluster, &log, 5..25);
        wait_until("the leader has deleted them", || log.offset(EARLIEST_LOCAL) > 5);
        log.alter_topic(&[("local.retention.bytes", "-2")]).unwrap();
        cluster.restart(2);
        log.wait_for_isr(&[1, 2]);
        assert_contains(&cluster.log(2), "is replaced by the leader's");
        cluster.stop(1);
        assert_eq!(log.records().len(), 25);
    });
}

#[test]
fn uploads_pass_an_accepted_gap() {
    simulate(|| {
        let cluster = Cluster::builder(1)
            .tiered()
            .set("remote.log.manager.task.interval.ms", "100")
            .start();
        let log = tiered_topic(&cluster).create();
        write_large(&cluster, &log, 0..5);
        // A shutdown would upload the records.
        cluster.crash(1);
        crate::accepted_gaps::flip(&cluster, &log, 1, 3);
        cluster.restart(1);
        write_large(&cluster, &log, 5..25);
        wait_until("the loss is accepted", || {
            cluster.dohle("accept-loss --execute").stdout.contains("from offset 3 to 3")
        });
        wait_until("the gap is only in the store", || log.offset(EARLIEST_LOCAL) > 3);
        assert_eq!(
            Vec::from_iter(log.records().iter().map(|it| it.offset)),
            Vec::from_iter((0..3).chain(4..25))
        );
    });
}
