//! A drill or a failback takes back no record or marker that a replica has used for compaction or an upload.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use dohle_client::ProducerRecord;
use dohle_client::admin::offsets::at;
use dohle_sim_nodes::{ClusterBuilder, DATA_DIR, millis, network};

use super::*;

const CLEANED: &str = "log cleaner: cleaned a log topic=t ";
const COPIED_AGAIN: &str = "and is copied again";
const NEVER_MS: &str = "86400000";
const COMPACT: (&str, &str) = ("cleanup.policy", "compact");
const TIERED: (&str, &str) = ("remote.storage.enable", "true");
const TIERED_COPIES: &str = "--topic-config remote.storage.enable=true --topic-config local.retention.ms=1000";

fn eager(nodes: usize) -> ClusterBuilder {
    Cluster::builder(nodes)
        .set("min.insync.replicas", "1")
        .set("log.roll.ms", "1000")
        .set("log.cleaner.backoff.ms", "10")
        .set("log.cleaner.min.cleanable.ratio", "0")
        .set("remote.log.manager.task.interval.ms", "300")
}

fn create(cluster: &Cluster, (key, value): (&str, &str)) -> Partition {
    cluster.topic("t").set(key, value).create()
}

/// Writes one batch, which begins a segment.
fn put(log: &Partition, producer: &dohle_client::Producer, keys: Range<usize>, value: &str) {
    sleep(secs(2));
    let record = |key: usize| ProducerRecord {
        key: Some(key.to_string().into()),
        ..log.record(value)
    };
    log.send(producer, keys.map(record).collect()).unwrap();
}

/// The latest value of each key, in the order of the keys.
fn table(log: &Partition) -> Vec<String> {
    let entries = log.records().into_iter().map(|record| (record.key, record.value.unwrap()));
    let values = BTreeMap::from_iter(entries).into_values();
    values.map(|value| String::from_utf8_lossy(&value).into_owned()).collect()
}

/// Writes the offsets 0 to 3 into two segments, and leaves their transaction open.
fn begin(cluster: &Cluster, log: &Partition) -> dohle_client::Producer {
    let job = cluster.producer(&[("transactional.id", "job"), ("transaction.timeout.ms", "600000")]);
    job.begin_transaction().unwrap();
    put(log, &job, 0..2, "job");
    put(log, &job, 2..4, "job");
    job
}

fn wait_for_end(target: &Cluster, end: i64) {
    wait_for_copy(target, "t", &json!({"state": "mirroring", "end_offset": end, "lag": 0}));
}

fn fail_back(main: &Cluster, standby: &Cluster) {
    create_mirror(standby, main, "--failback");
}

#[test]
fn verify_allows_for_compaction_that_has_been_turned_off() {
    simulate(|| {
        let (main, standby) = (eager(1).start(), eager(1).set("log.cleaner.enable", "false").start());
        let log = create(&main, COMPACT);
        create_mirror(&main, &standby, "");
        let producer = main.producer(&[]);
        (0..3).for_each(|_| put(&log, &producer, 0..2, "value"));
        wait_until("the source has compacted", || log.records().len() < 6);
        wait_for_end(&standby, 6);
        log.alter_topic(&[("cleanup.policy", "delete")]).unwrap();
        wait_until("the copy has the new policy", || {
            standby
                .dohle("topics --describe --topic t")
                .success()
                .contains("cleanup.policy=delete")
        });
        assert_eq!(standby.partition("t", 0).records().len(), 6);
        standby.dohle("mirror verify m").success();

        standby.dohle(PROMOTE).success();
        main.stop(1);
        main.disk(1)
            .tamper(&Path::new(DATA_DIR).join("cleaner-offset-checkpoint"), Vec::clear);
        main.restart(1);
        fail_back(&main, &standby);
        wait_for_copy(&main, "t", &json!({"state": "mirroring", "lag": 0}));
        main.dohle("mirror verify m").success();
    });
}

/// The failback stops, and its advice gives the main site the standby's records.
#[track_caller]
fn assert_refused(main: &Cluster, standby: &Cluster) {
    fail_back(main, standby);
    wait_for_copy(main, "t", &json!({"state": "failed"}));
    assert_contains(&main.dohle(PROMOTE).failure(), "delete it here, so that it is copied anew");
    main.dohle("topics --delete --topic t").success();
    assert_promoted_with_same_table(standby, main);
}

#[track_caller]
fn assert_promoted_with_same_table(source: &Cluster, target: &Cluster) {
    let original = source.partition("t", 0);
    wait_for_end(target, original.end_offset());
    target.dohle("mirror verify m").success();
    assert_contains(&target.dohle(PROMOTE).success(), ALL_RECORDS);
    assert_eq!(table(&target.partition("t", 0)), table(&original));
}

#[test]
fn a_drill_does_not_compact_the_transaction_that_it_aborts() {
    simulate(|| {
        let (source, target) = (eager(1).start(), eager(1).start());
        let original = create(&source, COMPACT);
        let job = begin(&source, &original);
        create_mirror(&source, &target, "");
        wait_for_end(&target, 4);
        target.dohle("mirror drill m").success();
        put(&target.partition("t", 0), &target.producer(&[]), 0..4, "drill");
        sleep(secs(5));

        assert!(!target.dohle("mirror drill m --undo").success().contains("copied anew"));
        block_on(job.commit_transaction()).unwrap();
        wait_for_end(&target, 5);
        assert_promoted_with_same_table(&source, &target);
        assert_eq!(table(&target.partition("t", 0)), ["job"; 4]);
    });
}

#[test]
fn a_drill_that_uploads_the_transaction_that_it_aborts_is_copied_anew() {
    for is_open in [false, true] {
        simulate(move || {
            let (source, target) = (eager(1).start(), eager(1).tiered().set("remote.log.roll.ms", NEVER_MS).start());
            let original = source.topic("t").create();
            let copy = target.partition("t", 0);
            create_mirror(&source, &target, TIERED_COPIES);
            let job = begin(&source, &original);
            let commit = || block_on(job.commit_transaction()).unwrap();
            if !is_open {
                commit();
            }
            wait_for_end(&target, if is_open { 4 } else { 5 });
            target.dohle("mirror drill m --allow-tiered").success();
            // The last segment, with the drill's marker, stays open.
            copy.alter_topic(&[("segment.ms", NEVER_MS)]).unwrap();
            wait_until("the first segment is uploaded", || copy.offset(at::LATEST_TIERED) > 0);

            assert_eq!(target.dohle("mirror drill m --undo").success().contains("copied anew"), is_open);
            if is_open {
                commit();
            }
            wait_for_end(&target, 5);
            wait_until("the first segment is only in the store", || copy.offset(at::EARLIEST_LOCAL) > 0);
            assert_promoted_with_same_table(&source, &target);
            assert_eq!(table(&copy), ["job"; 4]);
        });
    }
}

/// The standby gets the records of a transaction, and perhaps its marker. The main site uses its outcome, and then writes one more record.
fn fail_over_after_a_commit(setting: (&'static str, &'static str), has_marker: bool) -> (Cluster, Cluster) {
    let (main, standby) = (eager(1).tiered().start(), eager(1).start());
    let log = create(&main, setting);
    let job = begin(&main, &log);
    // The marker goes into the second segment, which stays open.
    log.alter_topic(&[("segment.ms", NEVER_MS)]).unwrap();
    create_mirror(&main, &standby, "");
    if has_marker {
        block_on(job.commit_transaction()).unwrap();
    }
    wait_for_end(&standby, 4 + i64::from(has_marker));
    standby.dohle("mirror pause m").success();
    if !has_marker {
        block_on(job.commit_transaction()).unwrap();
    }
    wait_until("the first segment is compacted or uploaded", || {
        main.log(1).contains(CLEANED) || log.offset(at::LATEST_TIERED) > 0
    });
    // The second segment is not to be uploaded, not even after the restart.
    log.alter_topic(&[("remote.copy.lag.ms", NEVER_MS)]).unwrap();
    put(&log, &main.producer(&[]), 0..1, "lost");
    main.crash(1);
    standby.dohle("mirror failover m").success();
    put(&standby.partition("t", 0), &standby.producer(&[]), 4..5, "new");
    main.restart(1);
    (main, standby)
}

#[test]
fn a_failback_is_refused_if_it_would_abort_a_compacted_or_uploaded_transaction() {
    for setting in [COMPACT, TIERED] {
        simulate(move || {
            let (main, standby) = fail_over_after_a_commit(setting, false);
            assert_refused(&main, &standby);
            assert_eq!(table(&main.partition("t", 0)), ["new"]);
        });
    }
}

#[test]
fn a_compacted_or_tiered_topic_fails_back_if_the_standby_has_all_that_was_used() {
    for setting in [COMPACT, TIERED] {
        simulate(move || {
            let (main, standby) = fail_over_after_a_commit(setting, true);
            fail_back(&main, &standby);
            assert_promoted_with_same_table(&standby, &main);
            assert_contains(&main.dohle("mirror describe m").success(), "Set aside from t-0: offsets 5 to 5");
            assert_eq!(table(&main.partition("t", 0)), ["job", "job", "job", "job", "new"]);
        });
    }
}

#[test]
fn a_compacted_topic_that_was_never_synced_fails_back_after_a_crash() {
    simulate(|| {
        let main = Cluster::builder(1).set("log.flush.policy", "os").start();
        let (standby, log) = (Cluster::start(1), create(&main, COMPACT));
        put(&log, &main.producer(&[]), 0..2, "old");
        create_mirror(&main, &standby, "");
        wait_for_end(&standby, 2);
        standby.dohle("mirror failover m").success();
        put(&log, &main.producer(&[]), 0..2, "lost");
        main.crash(1);
        main.restart(1);
        put(&standby.partition("t", 0), &standby.producer(&[]), 2..3, "new");
        fail_back(&main, &standby);
        assert_promoted_with_same_table(&standby, &main);
    });
}

/// Of the brokers 2 to 4, only 3 compacts.
fn with_one_cleaner() -> Cluster {
    let builder = eager(4).controllers(1).brokers(3).set("log.cleaner.backoff.ms", NEVER_MS);
    builder.set_on(3, "log.cleaner.backoff.ms", "10").start()
}

/// Overwrites two of the three keys, and waits until broker 3 has dropped their old values.
fn overwrite_and_compact(cluster: &Cluster, log: &Partition) {
    let producer = cluster.producer(&[]);
    put(log, &producer, 0..2, "lost");
    put(log, &producer, 0..1, "lost");
    wait_until("broker 3 has compacted", || cluster.log(3).contains("records_removed: 2"));
}

/// Broker 2 leads, and has not compacted.
fn fail_over_before_compaction() -> (Cluster, Cluster, Partition) {
    let (main, standby) = (with_one_cleaner(), Cluster::start(1));
    let log = main.topic("t").on(&[2, 3]).set(COMPACT.0, COMPACT.1).create();
    put(&log, &main.producer(&[]), 0..3, "old");
    create_mirror(&main, &standby, "");
    wait_for_end(&standby, 3);
    standby.dohle("mirror failover m").success();
    overwrite_and_compact(&main, &log);
    put(&standby.partition("t", 0), &standby.producer(&[]), 3..4, "new");
    (main, standby, log)
}

#[test]
fn a_follower_that_has_compacted_beyond_a_failback_is_copied_again() {
    for loses_checkpoint in [false, true] {
        simulate(move || {
            let (main, standby, log) = fail_over_before_compaction();
            if loses_checkpoint {
                // As after a crash in the middle of a round.
                main.crash(3);
                let checkpoint = Path::new(DATA_DIR).join("cleaner-offset-checkpoint");
                main.disk(3).remove_file(&checkpoint).unwrap();
                main.configure(3, "log.cleaner.backoff.ms", NEVER_MS);
                main.configure(3, "log.cleaner.enable", "false");
                main.restart(3);
            }
            fail_back(&main, &standby);
            assert_promoted_with_same_table(&standby, &main);
            log.move_to(&[3]);
            assert_eq!(table(&log), ["old", "old", "old", "new"]);
            assert_eq!(main.log(3).matches(COPIED_AGAIN).count(), 1);
        });
    }
}

#[test]
fn a_failback_is_promoted_only_when_no_replica_in_sync_has_the_records_that_were_set_aside() {
    simulate(|| {
        let (main, standby) = (Cluster::builder(3).controllers(1).brokers(2).start(), Cluster::start(1));
        let log = main.topic("t").on(&[2, 3]).set("min.insync.replicas", "1").create();
        let producer = main.producer(&[("enable.idempotence", "false")]);
        log.write_with(&producer, ["old"]).unwrap();
        create_mirror(&main, &standby, "");
        wait_for_end(&standby, 1);
        standby.dohle("mirror failover m").success();
        log.write_with(&producer, ["lost"]).unwrap();

        network::cut_one_way_for(3, 2, secs(20));
        fail_back(&main, &standby);
        wait_for_end(&main, 1);
        wait_until("the mirror is promoted", || main.dohle(PROMOTE).status == 0);
        main.crash(2);
        assert_eq!(log.read(), ["old"]);
    });
}

#[test]
fn a_failback_is_refused_by_a_leader_that_has_copied_compacted_batches() {
    simulate(|| {
        let (main, standby, log) = fail_over_before_compaction();
        log.move_to(&[3]);
        log.move_to(&[4]);
        assert!(!main.log(4).contains(CLEANED));
        assert_refused(&main, &standby);
    });
}

#[test]
fn a_follower_that_has_compacted_beyond_an_unclean_election_is_copied_again() {
    simulate(|| {
        let cluster = with_one_cleaner();
        let topic = cluster.topic("t").on(&[3, 2]).set(COMPACT.0, COMPACT.1);
        let log = topic.set("unclean.leader.election.enable", "true").create();
        put(&log, &cluster.producer(&[]), 0..3, "old");
        cluster.stop(2);
        overwrite_and_compact(&cluster, &log);
        cluster.stop(3);
        cluster.restart(2);
        put(&log, &cluster.producer(&[]), 3..4, "new");

        cluster.restart(3);
        log.wait_for_isr(&[2, 3]);
        cluster.stop(2);
        assert_eq!(table(&log), ["old", "old", "old", "new"]);
        assert_contains(&cluster.log(3), "the truncated records are set aside");
    });
}

#[test]
fn a_failback_names_a_key_whose_tombstone_the_failover_has_missed() {
    simulate(|| {
        let (main, standby) = (eager(1).start(), eager(1).start());
        let topic = main.topic("t").set("cleanup.policy", "compact");
        let (original, producer) = (topic.set("delete.retention.ms", "1000").create(), main.producer(&[]));
        put(&original, &producer, 0..1, "deleted");
        create_mirror(&main, &standby, "");
        wait_for_end(&standby, 1);
        standby.dohle("mirror pause m").success();
        let tombstone = ProducerRecord {
            key: Some("0".into()),
            value: None,
            ..original.record("")
        };
        original.send(&producer, vec![tombstone]).unwrap();
        (0..8).for_each(|_| put(&original, &producer, 1..2, "kept"));

        // The source fails between the copy and the comparison.
        network::set_delay(*main.nodes().start(), *standby.nodes().start(), millis(500));
        standby.dohle("mirror resume m").success();
        wait_until("the copy", || describe(&standby, "t")["end_offset"].as_i64() > Some(1));
        main.nodes().for_each(|id| main.crash(id));
        assert_contains(&standby.dohle("mirror failover m").success(), "may hold deleted keys");
        assert_eq!(table(&standby.partition("t", 0)), ["deleted", "kept"]);

        main.restart_all();
        fail_back(&main, &standby);
        wait_until("the failure", || {
            describe(&main, "t")["error"]
                .to_string()
                .contains("still has the record at offset 0")
        });
    });
}
