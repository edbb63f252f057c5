//! A replica that was away brings back no deleted key, deleted group or aborted record.

use std::time::Duration;

use dohle_client::ProducerRecord;
use dohle_sim_nodes::{Cluster, MachineId, Partition, block_on, millis, network, now, secs, simulate, sleep, wait_until};
use dohle_storage::Disk;

use crate::accepted_gaps::flip;
use crate::assert_contains;

const BEYOND_THE_HOLD: Duration = Duration::from_secs(8 * 24 * 60 * 60);
const COPIED: &str = "It is copied again";
const EAGER: [(&str, &str); 3] = [
    ("internal.segment.bytes", "400"),
    ("min.cleanable.dirty.ratio", "0"),
    ("delete.retention.ms", "1000"),
];

/// Node 1 is the controller, and 2 to 4 are the brokers.
fn three_brokers() -> Cluster {
    Cluster::builder(4)
        .controllers(1)
        .brokers(3)
        .set("min.insync.replicas", "1")
        .set("log.cleaner.backoff.ms", "300")
        .set("offsets.topic.num.partitions", "1")
        .set("offsets.retention.minutes", "1000000")
        .set("producer.id.expiration.ms", "3000")
        .set("producer.id.expiration.check.interval.ms", "500")
        .start()
}

fn compacted(cluster: &Cluster, replicas: &[MachineId]) -> Partition {
    let log = cluster.topic("t").on(replicas).set("cleanup.policy", "compact").create();
    log.alter_topic(&EAGER).unwrap();
    log
}

fn record(log: &Partition, key: &str, value: Option<&str>) -> ProducerRecord {
    ProducerRecord {
        key: Some(key.to_owned().into()),
        value: value.map(|value| value.to_owned().into()),
        ..log.record("")
    }
}

fn put(cluster: &Cluster, log: &Partition, key: &str, value: Option<&str>) {
    log.send(&cluster.producer(&[]), vec![record(log, key, value)]).unwrap();
}

/// Writes one key for long enough that several cleaning rounds run.
fn compact(cluster: &Cluster, log: &Partition) {
    for _ in 0..8 {
        put(cluster, log, "filler", Some(&"x".repeat(200)));
        sleep(secs(1));
    }
}

fn pass_the_hold(cluster: &Cluster) {
    cluster.nodes().for_each(|id| cluster.set_clock_ahead(id, BEYOND_THE_HOLD));
}

/// The records other than fillers, as `key=value`. A tombstone has no value.
fn entries(log: &Partition) -> Vec<String> {
    let text = |bytes: Option<&[u8]>| String::from_utf8_lossy(bytes.unwrap_or_default()).into_owned();
    let records = log.records().into_iter();
    let entries = records.map(|record| format!("{}={}", text(record.key.as_deref()), text(record.value.as_deref())));
    entries.filter(|entry| !entry.starts_with("filler")).collect()
}

/// Makes broker 4 the leader, once it is in sync.
fn read_from_broker_4(cluster: &Cluster, log: &Partition) -> Vec<String> {
    log.wait_for_isr(&[2, 3, 4]);
    log.move_to(&[4]);
    compact(cluster, log);
    entries(log)
}

/// Deletes the key `ann` while broker 4 is away.
fn with_missed_tombstone(replicas: &[MachineId], leave: impl Fn(&Cluster)) -> (Cluster, Partition) {
    let cluster = three_brokers();
    let log = compacted(&cluster, replicas);
    put(&cluster, &log, "ann", Some("Rome"));
    put(&cluster, &log, "bob", Some("Oslo"));
    leave(&cluster);
    log.wait_for_isr(&replicas[..replicas.len() - 1]);
    put(&cluster, &log, "ann", None);
    compact(&cluster, &log);
    assert_eq!(entries(&log), ["bob=Oslo", "ann="]);
    (cluster, log)
}

#[test]
fn a_tombstone_waits_for_an_absent_replica_and_goes_after_its_return() {
    simulate(|| {
        let (cluster, log) = with_missed_tombstone(&[2, 3, 4], |cluster| cluster.stop(4));
        cluster.stop(2);
        cluster.restart(2);
        compact(&cluster, &log);
        assert_eq!(entries(&log), ["bob=Oslo", "ann="]);
        cluster.restart(4);
        log.wait_for_isr(&[2, 3, 4]);
        compact(&cluster, &log);
        assert_eq!(entries(&log), ["bob=Oslo"]);
        assert_eq!(read_from_broker_4(&cluster, &log), ["bob=Oslo"]);
        assert!(!cluster.log(4).contains(COPIED));
    });
}

#[test]
fn a_replica_that_returns_after_the_hold_is_copied_again() {
    simulate(|| {
        let (cluster, log) = with_missed_tombstone(&[2, 3, 4], |cluster| cluster.stop(4));
        pass_the_hold(&cluster);
        compact(&cluster, &log);
        assert_eq!(entries(&log), ["bob=Oslo"]);
        (1..=3).for_each(|id| cluster.stop(id));
        cluster.restart_all();
        assert_eq!(read_from_broker_4(&cluster, &log), ["bob=Oslo"]);
        assert_eq!(cluster.log(4).matches(COPIED).count(), 1);
    });
}

#[test]
fn a_replica_that_was_cut_off_without_a_restart_is_copied_again() {
    simulate(|| {
        let (cluster, log) = with_missed_tombstone(&[2, 3, 4], |_| network::isolate(4));
        pass_the_hold(&cluster);
        compact(&cluster, &log);
        assert_eq!(entries(&log), ["bob=Oslo"]);
        network::heal();
        assert_eq!(read_from_broker_4(&cluster, &log), ["bob=Oslo"]);
    });
}

fn with_follower_that_does_not_compact() -> (Cluster, Partition) {
    let cluster = three_brokers();
    cluster.stop(4);
    cluster.configure(4, "log.cleaner.enable", "false");
    cluster.restart(4);
    let log = compacted(&cluster, &[2, 4]);
    (cluster, log)
}

#[test]
fn a_follower_that_has_lost_a_tombstone_before_applying_it_is_copied_again_when_a_gap_is_accepted() {
    simulate(|| {
        let (cluster, log) = with_follower_that_does_not_compact();
        for (key, value) in [("ann", Some("Rome")), ("ann", None), ("bob", Some("Oslo")), ("eve", Some("Bern"))] {
            put(&cluster, &log, key, value);
        }
        put(&cluster, &log, "zoe", Some("Graz"));
        compact(&cluster, &log);
        assert_eq!(entries(&log), ["bob=Oslo", "eve=Bern", "zoe=Graz"]);
        [4, 2].into_iter().for_each(|id| cluster.stop(id));
        for (id, offset) in [(2, 3), (4, 1), (4, 3)] {
            flip(&cluster, &log, id, offset);
        }
        for id in [2, 4] {
            cluster.configure(id, "log.scrub.interval.ms", "10000");
            cluster.restart(id);
        }
        sleep(secs(90));
        cluster
            .dohle("leader-election --election-type preferred --all-topic-partitions")
            .success();
        sleep(secs(30));
        assert_eq!(log.leader(), 2);
        cluster.dohle("accept-loss --execute").success();
        wait_until("the follower is copied", || cluster.log(4).contains("may have lost tombstones"));
        sleep(secs(30));
        log.wait_for_isr(&[2, 4]);
        log.move_to(&[4]);
        assert_eq!(entries(&log), ["bob=Oslo", "zoe=Graz"]);
    });
}

#[test]
fn records_that_are_restored_from_a_less_compacted_replica_bring_no_deleted_value_back() {
    simulate(|| {
        let (cluster, log) = with_follower_that_does_not_compact();
        for (key, value) in [("bob", Some("Oslo")), ("ann", Some("Rome")), ("eve", Some("Bern")), ("ann", None)] {
            put(&cluster, &log, key, value);
        }
        compact(&cluster, &log);
        assert_eq!(entries(&log), ["bob=Oslo", "eve=Bern"]);
        [4, 2].into_iter().for_each(|id| cluster.stop(id));
        // Neither log can be repaired in place, and the one whose damage ends first leads.
        cluster.disk(2).tamper(&log.files(2, ".log")[0], |bytes| bytes.truncate(10));
        let later = log.files(4, ".log").into_iter().nth_back(1).unwrap();
        cluster.disk(4).remove_file(&later).unwrap();
        [2, 4].into_iter().for_each(|id| cluster.restart(id));
        sleep(secs(60));
        assert_eq!(log.leader(), 2);
        cluster.dohle("accept-loss --execute").success();
        assert_eq!(entries(&log), ["bob=Oslo", "eve=Bern", "ann="]);
    });
}

#[test]
fn a_replica_on_an_old_copy_of_its_disk_is_copied_again() {
    simulate(|| {
        let (cluster, log) = with_missed_tombstone(&[2, 3, 4], |cluster| cluster.stop(4));
        let old_disk = cluster.disk(4).crash_keeping(|_| true);
        cluster.restart(4);
        log.wait_for_isr(&[2, 3, 4]);
        compact(&cluster, &log);
        assert_eq!(entries(&log), ["bob=Oslo"]);
        cluster.stop(4);
        cluster.replace_disk(4, old_disk);
        cluster.restart(4);
        assert_eq!(read_from_broker_4(&cluster, &log), ["bob=Oslo"]);
    });
}

#[test]
fn a_new_replica_copies_a_compacted_log_once() {
    simulate(|| {
        let cluster = three_brokers();
        let log = compacted(&cluster, &[2, 3]);
        (0..20).for_each(|key| put(&cluster, &log, &key.to_string(), Some(&"x".repeat(200))));
        put(&cluster, &log, "0", None);
        compact(&cluster, &log);
        log.move_to(&[2, 3, 4]);
        assert_eq!(read_from_broker_4(&cluster, &log).len(), 19);
        assert!(!cluster.log(4).contains(COPIED));
    });
}

/// Broker 4 begins to copy 60 keys from broker 2, two per second. The key 30 is deleted, but broker 3 may not have applied that.
fn with_slow_copy(is_broker_3_compacted: bool) -> (Cluster, Partition) {
    let cluster = three_brokers();
    for (id, key, value) in [
        (3, "log.cleaner.enable", is_broker_3_compacted.to_string()),
        (4, "replica.fetch.max.bytes", "300".into()),
    ] {
        cluster.stop(id);
        cluster.configure(id, key, &value);
        cluster.restart(id);
    }
    let log = compacted(&cluster, &[2, 3]);
    (0..60).for_each(|key| put(&cluster, &log, &key.to_string(), Some(&"x".repeat(200))));
    put(&cluster, &log, "30", None);
    compact(&cluster, &log);
    assert_eq!(entries(&log).len(), 59);
    [2, 3].into_iter().for_each(|id| network::set_delay(id, 4, millis(250)));
    log.start_move_to(&[2, 3, 4]);
    (cluster, log)
}

fn wait_for_copy_of(cluster: &Cluster, log: &Partition, offset: i64) {
    wait_until(&format!("broker 4 has offset {offset}"), || {
        let last = log.files(4, ".log").pop().filter(|_| cluster.is_running(4));
        last.and_then(|path| path.file_stem()?.to_str()?.parse().ok()) >= Some(offset)
    });
}

#[test]
fn a_copy_goes_on_after_elections_and_restarts() {
    simulate(|| {
        let (cluster, log) = with_slow_copy(true);
        let began = now();
        for (offset, id) in [(10, 2), (20, 3), (30, 4)] {
            wait_for_copy_of(&cluster, &log, offset);
            cluster.stop(id);
            cluster.restart(id);
        }
        wait_for_copy_of(&cluster, &log, 40);
        cluster.crash(4);
        cluster.restart(4);
        log.wait_for_isr(&[2, 3, 4]);
        assert!(!cluster.log(4).contains(COPIED));
        assert!(now() - began < secs(70), "{:?}", now() - began);
        assert_eq!(read_from_broker_4(&cluster, &log).len(), 59);
    });
}

#[test]
fn an_unfinished_copy_begins_again_if_an_unclean_election_takes_the_records_that_it_relies_on() {
    for (crashes, overlap) in [(false, 0), (true, 0), (true, 40)] {
        simulate(move || {
            let cluster = three_brokers();
            cluster.stop(4);
            cluster.configure(4, "replica.fetch.max.bytes", "300");
            cluster.restart(4);
            let log = compacted(&cluster, &[2, 3]);
            log.alter_topic(&[("unclean.leader.election.enable", "true")]).unwrap();
            (0..60).for_each(|key| put(&cluster, &log, &key.to_string(), Some(&"x".repeat(200))));
            cluster.stop(3);
            (0..overlap).for_each(|key| put(&cluster, &log, &format!("filler-{key}"), Some(&"x".repeat(200))));
            put(&cluster, &log, "1", Some("lost"));
            compact(&cluster, &log);
            network::set_delay(2, 4, millis(250));
            log.start_move_to(&[2, 3, 4]);
            wait_for_copy_of(&cluster, &log, 10);
            if overlap > 0 {
                cluster.crash(4);
                cluster.restart(4);
                wait_for_copy_of(&cluster, &log, 64);
            }
            match crashes {
                true => cluster.crash(4),
                false => cluster.stop(4),
            }
            cluster.crash(2);
            cluster.restart(3);
            assert_eq!(log.leader(), 3);
            cluster.restart(4);
            log.wait_for_isr(&[3, 4]);
            cluster.stop(3);
            assert_eq!(entries(&log).len(), 60);
        });
    }
}

#[test]
fn only_the_records_from_a_leader_that_has_not_applied_a_tombstone_are_copied_again() {
    for restarts in [false, true] {
        simulate(move || {
            let (cluster, log) = with_slow_copy(false);
            wait_for_copy_of(&cluster, &log, 10);
            cluster.stop(2);
            cluster.restart(2);
            wait_for_copy_of(&cluster, &log, 35);
            if restarts {
                cluster.crash(4);
            }
            cluster.stop(3);
            cluster.restart_all();
            assert_eq!(read_from_broker_4(&cluster, &log).len(), 59);
            assert_contains(&cluster.log(4), &format!("{COPIED} from offset 1"));
        });
    }
}

#[test]
fn the_old_log_is_retained_during_a_copy_from_the_only_other_replica() {
    simulate(|| {
        let (cluster, log) = with_missed_tombstone(&[2, 4], |cluster| cluster.stop(4));
        pass_the_hold(&cluster);
        compact(&cluster, &log);
        cluster.restart(4);
        log.wait_for_isr(&[2, 4]);
        let output = cluster.log(4);
        let (_, rest) = output.split_once("the old log is kept in ").unwrap();
        let folder = rest.split(' ').next().unwrap();
        wait_until("the old log is deleted", || cluster.disk(4).list(folder.as_ref()).is_err());
        cluster.stop(2);
        assert_eq!(entries(&log), ["bob=Oslo"]);
    });
}

#[test]
fn a_stale_log_with_the_only_copy_of_a_record_is_not_discarded() {
    simulate(|| {
        let (cluster, log) = with_missed_tombstone(&[2, 4], |cluster| cluster.stop(4));
        pass_the_hold(&cluster);
        compact(&cluster, &log);
        cluster.stop(2);
        let has_bob = |bytes: &[u8]| bytes.windows(4).position(|window| window == b"Oslo");
        for file in log.files(2, ".log") {
            cluster
                .disk(2)
                .tamper(&file, |bytes| has_bob(bytes).into_iter().for_each(|at| bytes[at] ^= 1));
        }
        cluster.restart_all();
        sleep(secs(60));
        let is_intact = |file: &std::path::PathBuf| has_bob(&cluster.disk(4).read(file).unwrap()).is_some();
        assert!(log.files(4, ".log").iter().any(is_intact));
    });
}

#[test]
fn an_aborted_record_stays_hidden_after_a_short_absence() {
    simulate(|| miss_an_abort(false));
}

#[test]
fn an_aborted_record_stays_hidden_after_a_long_absence() {
    simulate(|| miss_an_abort(true));
}

fn miss_an_abort(is_long: bool) {
    let cluster = three_brokers();
    let log = compacted(&cluster, &[2, 3, 4]);
    // The first batch of a log stays, and its marker would too.
    put(&cluster, &log, "filler", Some("first"));
    let producer = cluster.producer(&[("transactional.id", "app")]);
    producer.begin_transaction().unwrap();
    log.send(&producer, vec![record(&log, "ann", Some("aborted"))]).unwrap();
    cluster.stop(4);
    block_on(producer.abort_transaction()).unwrap();
    producer.begin_transaction().unwrap();
    log.send(&producer, vec![record(&log, "bob", Some("committed"))]).unwrap();
    block_on(producer.commit_transaction()).unwrap();
    compact(&cluster, &log);
    if is_long {
        pass_the_hold(&cluster);
        compact(&cluster, &log);
    }
    cluster.restart(4);
    assert_eq!(read_from_broker_4(&cluster, &log), ["bob=committed"]);
    assert_eq!(cluster.log(4).contains(COPIED), is_long);
}

#[test]
fn a_deleted_group_stays_deleted_after_a_long_absence() {
    simulate(|| {
        let cluster = three_brokers();
        let topic = cluster.topic("t").on(&[2]).create();
        let commit = |group: &str| {
            let command = format!("consumer-groups --group {group} --topic t --reset-offsets --to-latest --execute");
            cluster.dohle(&command).success();
            sleep(secs(1));
        };
        commit("deleted");
        let offsets = cluster.partition("__consumer_offsets", 0);
        offsets.wait_for_isr(&[2, 3, 4]);
        offsets.alter_topic(&[("segment.ms", "300"), EAGER[1], EAGER[2]]).unwrap();
        cluster.stop(4);
        let results = block_on(cluster.admin().delete_groups(&["deleted".to_owned()])).unwrap();
        assert!(results["deleted"].is_ok());
        (0..12).for_each(|_| commit("kept"));
        pass_the_hold(&cluster);
        (0..16).for_each(|_| commit("kept"));
        cluster.restart(4);
        offsets.wait_for_isr(&[2, 3, 4]);
        offsets.move_to(&[4]);
        assert_eq!((topic.committed_offset("deleted"), topic.committed_offset("kept")), (None, Some(0)));
        assert!(cluster.log(4).contains(COPIED));
    });
}

/// Broker 4 returns with records that it never committed. Its leader has copied the log after compaction removed the records at those offsets.
fn entries_after_a_divergence(log_start: i64) -> Vec<String> {
    let cluster = three_brokers();
    let log = compacted(&cluster, &[4, 2]);
    log.alter_topic(&[("cleanup.policy", "compact,delete")]).unwrap();
    put(&cluster, &log, "ann", Some("Rome"));
    network::cut(4, 2);
    let producer = cluster.producer(&[("acks", "1"), ("enable.idempotence", "false")]);
    for key in ["bob", "eve"] {
        log.send(&producer, vec![record(&log, key, Some("Oslo"))]).unwrap();
    }
    cluster.crash(4);
    compact(&cluster, &log);
    network::heal();
    log.delete_records(log_start);
    log.start_move_to(&[3, 4]);
    wait_until("broker 3 leads", || log.leader() == 3);
    cluster.restart(4);
    log.move_to(&[4]);
    entries(&log)
}

#[test]
fn a_copy_of_a_compacted_log_knows_where_each_leader_epoch_began() {
    simulate(|| assert_eq!(entries_after_a_divergence(0), ["ann=Rome"]));
}

#[test]
fn a_follower_drops_what_it_has_before_the_first_leader_epoch_of_a_compacted_copy() {
    simulate(|| assert_eq!(entries_after_a_divergence(2), [""; 0]));
}
