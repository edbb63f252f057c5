//! A replica that has lost files is repaired, and costs the others nothing.

use std::io::ErrorKind;
use std::path::Path;

use dohle_protocol::batch::patch_base_offset;
use dohle_protocol::id::Offset;
use dohle_sim_nodes::{Cluster, DATA_DIR, MachineId, Partition, secs, simulate, sleep, wait_until};
use dohle_storage::Disk;
use dohle_storage::disk::Operation;

use crate::accepted_gaps::commit;
use crate::assert_contains;

/// An idle follower learns the high watermark within this time. It needs it to serve reads below `min.insync.replicas`.
const HIGH_WATERMARK_DELAY: std::time::Duration = secs(1);

/// Node 1 is the controller, and the brokers begin at 2.
fn with_brokers(count: usize) -> Cluster {
    let builder = Cluster::builder(count + 1).controllers(1).brokers(count);
    builder.set("min.insync.replicas", "1").start()
}

/// One broker, node 2, that syncs a log's own files. A journal would restore what a script takes from them.
fn without_journal() -> Cluster {
    let builder = Cluster::builder(2).controllers(1).brokers(1);
    builder.set("min.insync.replicas", "1").set("log.journal.enable", "false").start()
}

/// The leader stops last, loses these of its three segments, and returns first.
fn leader_loses(lost: &'static [usize]) {
    simulate(move || {
        let cluster = with_brokers(2);
        let topic = cluster.topic("t").on(&[2, 3]).set("segment.bytes", "1048576");
        let partition = topic.set("min.insync.replicas", "2").create();
        let values = ["a", "b", "c"].map(|letter| letter.repeat(600_000));
        values.iter().for_each(|value| partition.write([value]));
        cluster.stop(3);
        cluster.stop(2);
        let segments = partition.files(2, ".log");
        lost.iter().for_each(|at| cluster.disk(2).remove_file(&segments[*at]).unwrap());
        cluster.restart(2);
        cluster.restart(3);
        let sizes = |id| Vec::from_iter(segments.iter().map(|path| cluster.disk(id).len(path).unwrap()));
        wait_until("the log is repaired", || sizes(2) == sizes(3));
        partition.wait_for_isr(&[2, 3]);
        assert!(cluster.log(2).contains("has lost records"));
        sleep(HIGH_WATERMARK_DELAY);
        cluster.stop(3);
        assert!(partition.read() == values);
    });
}

#[test]
fn a_leader_without_its_first_segment_does_not_raise_the_log_start() {
    leader_loses(&[0]);
}

#[test]
fn a_leader_without_its_last_segment_makes_nobody_truncate() {
    leader_loses(&[2]);
}

#[test]
fn a_leader_without_any_segment_makes_nobody_truncate() {
    leader_loses(&[0, 1, 2]);
}

#[test]
fn the_status_names_the_offsets_of_a_last_segment_only_if_no_replica_has_them() {
    for (replicas, is_lost) in [(&[2][..], true), (&[2, 3], false)] {
        simulate(move || {
            let cluster = with_brokers(replicas.len());
            let (partition, _) = with_segments(&cluster, replicas);
            replicas.iter().rev().for_each(|id| cluster.stop(*id));
            cluster.disk(2).remove_file(&partition.files(2, ".log")[2]).unwrap();
            cluster.restart_all();
            partition.wait_for_isr(replicas);
            partition.write(["d"]);
            let status = cluster.dohle("status").stdout;
            let shown = ["lost their newest records", "t-0: offsets 2 to 2"].map(|text| status.contains(text));
            assert_eq!(shown, [is_lost; 2], "{status}");
            let headline = status.lines().next().unwrap();
            assert_eq!(headline.contains("lost their newest records"), is_lost, "{status}");
        });
    }
}

#[test]
fn if_every_log_has_lost_its_end_the_status_names_the_command_that_goes_on() {
    simulate(|| {
        let cluster = with_brokers(2);
        let (partition, values) = with_segments(&cluster, &[2, 3]);
        for id in [3, 2] {
            cluster.stop(id);
            cluster.disk(id).remove_file(&partition.files(id, ".log")[2]).unwrap();
        }
        cluster.restart_all();
        sleep(secs(30));
        assert_eq!(partition.metadata().leader, -1);
        assert_contains(&cluster.dohle("status").stdout, "dohle accept-loss");
        assert_contains(&cluster.dohle("accept-loss --execute").success(), "Accepted.");
        assert_eq!(partition.read(), values[..2]);
    });
}

#[test]
fn a_corrupt_last_batch_keeps_its_offsets_after_a_crash_and_a_torn_one_does_not() {
    type Harm = fn(&mut Vec<u8>);
    let cases: [(Harm, i64); 3] = [
        (|bytes| *bytes.iter_mut().nth_back(12).unwrap() ^= 1, 10),
        (|bytes| bytes.truncate(bytes.len() - 3), 5),
        (|bytes| bytes.iter_mut().rev().take(9).for_each(|byte| *byte = 0), 5),
    ];
    for ((harm, next_offset), codec) in cases
        .into_iter()
        .flat_map(|case| ["none", "gzip", "lz4", "zstd"].map(|codec| (case, codec)))
    {
        simulate(move || {
            let cluster = without_journal();
            let partition = cluster.topic("t").on(&[2]).create();
            let producer = cluster.producer(&[("linger.ms", "100"), ("compression.type", codec)]);
            [0..5, 5..10]
                .into_iter()
                .for_each(|values| partition.write_with(&producer, values).unwrap());
            cluster.crash(2);
            cluster.disk(2).tamper(&partition.files(2, ".log")[0], harm);
            cluster.restart(2);
            partition.write([10]);
            assert_eq!(partition.read_numbers(), [0, 1, 2, 3, 4, 10]);
            assert_eq!(partition.records()[5].offset, next_offset);
            assert_eq!(cluster.dohle("status").stdout.contains("t-0: offsets 5 to 9"), next_offset == 10);
        });
    }
}

#[test]
fn a_recreated_topic_does_not_get_a_log_that_has_lost_its_topic_id() {
    simulate(|| {
        let cluster = with_brokers(2);
        cluster.topic("t").on(&[2, 3]).create().write(0..10);
        cluster.crash(2);
        cluster
            .disk(2)
            .tamper(&Path::new(DATA_DIR).join("t-0/partition.metadata"), Vec::clear);
        cluster.dohle("topics --delete --topic t").success();
        let partition = cluster.topic("t").on(&[3, 2]).create();
        partition.write(100..120);
        cluster.restart(2);
        partition.wait_for_isr(&[2, 3]);
        cluster.stop(3);
        assert_eq!(partition.read_numbers(), Vec::from_iter(100..120));
    });
}

#[test]
fn a_recreated_topic_does_not_get_a_log_that_a_move_has_left_in_two_directories() {
    simulate(|| {
        let builder = Cluster::builder(3).controllers(1).brokers(2).log_dirs(2);
        let cluster = builder.set("min.insync.replicas", "1").start();
        cluster.topic("t").on(&[2, 3]).create().write(0..10);
        cluster.crash(2);
        let disk = cluster.disk(2);
        let mut folders = Vec::from_iter(cluster.log_dirs(2).iter().map(|dir| Path::new(dir).join("t-0")));
        folders.sort_by_key(|folder| disk.files(folder).is_empty());
        disk.create_dir(&folders[1]).unwrap();
        for (path, bytes) in disk.files(&folders[0]) {
            disk.write(&folders[1].join(path.file_name().unwrap()), &bytes).unwrap();
        }
        cluster.dohle("topics --delete --topic t").success();
        let partition = cluster.topic("t").on(&[3, 2]).create();
        partition.write(100..120);
        cluster.restart(2);
        partition.wait_for_isr(&[2, 3]);
        cluster.stop(3);
        assert_eq!(partition.read_numbers(), Vec::from_iter(100..120));
    });
}

#[test]
fn a_killed_replica_sets_its_records_aside_after_the_others_have_recovered() {
    simulate(|| {
        let cluster = with_brokers(3);
        let partition = cluster.topic("t").on(&[2, 3, 4]).create();
        partition.write(0..50);
        cluster.stop(3);
        cluster.stop(4);
        partition.write(50..100);
        cluster.crash(2);
        cluster.restart(3);
        cluster.restart(4);
        cluster.dohle("cluster unregister --id 2").success();
        partition.wait_for_isr(&[3, 4]);
        cluster.restart(2);
        partition.wait_for_isr(&[2, 3, 4]);
        assert!(cluster.log(2).contains("set-aside/t-0/truncated-50-99."));
    });
}

#[test]
fn a_longer_log_that_nobody_can_follow_is_not_elected_and_sets_its_end_aside() {
    simulate(|| {
        let cluster = with_brokers(2);
        let topic = cluster.topic("t").on(&[2, 3]).set("segment.bytes", "1048576");
        let partition = topic.set("min.insync.replicas", "2").set("flush.policy", "commit").create();
        partition.write([0]);
        // With this disk, broker 3 has crashed before the leader's next appends.
        let disk = cluster.disk(3).crash_keeping(|_| true);
        for letter in ["a", "b"] {
            partition.write([letter.repeat(600_000)]);
        }
        sleep(secs(2));
        cluster.crash(2);
        cluster.crash(3);
        cluster.replace_disk(3, disk);
        cluster.disk(2).remove_file(&partition.files(2, ".log")[0]).unwrap();
        cluster.restart(2);
        cluster.restart(3);
        wait_until("the end is saved", || cluster.log(2).contains("set-aside/t-0/truncated-1-2."));
        partition.wait_for_isr(&[2, 3]);
        partition.write([1]);
        assert_eq!(partition.read_numbers(), [0, 1]);
    });
}

#[test]
fn a_partition_waits_for_an_unreadable_log_until_it_is_repaired_or_abandoned() {
    for is_abandoned in [false, true] {
        simulate(move || {
            let cluster = with_brokers(2);
            let partition = cluster.topic("t").on(&[2, 3]).create();
            partition.write(0..50);
            cluster.stop(3);
            partition.write(50..100);
            cluster.crash(2);
            cluster.boot(2);
            let segment = &partition.files(2, ".log")[0];
            cluster
                .disk(2)
                .fail(Operation::Read, &segment.to_string_lossy(), ErrorKind::PermissionDenied, u64::MAX);
            cluster.restart(3);
            wait_until("the controller warns", || {
                cluster.log(1).contains("a log that its broker cannot open")
            });
            let status = cluster.dohle("status");
            assert!(
                status
                    .stdout
                    .contains("t-0: waits for node 2 (cannot open the log), or for `dohle leader-election"),
                "{}",
                status.stdout
            );
            if is_abandoned {
                cluster
                    .dohle("leader-election --election-type unclean --topic t --partition 0")
                    .success();
            }
            cluster.stop(2);
            cluster.restart(2);
            partition.wait_for_isr(&[2, 3]);
            assert_eq!(partition.read_numbers(), Vec::from_iter(0..if is_abandoned { 50 } else { 100 }));
            assert_eq!(cluster.log(2).contains("set-aside/t-0/truncated-50-99."), is_abandoned);
        });
    }
}

#[test]
fn a_follower_that_cannot_open_its_log_is_not_called_behind() {
    simulate(|| {
        let cluster = with_brokers(2);
        let partition = cluster.topic("t").on(&[2, 3]).create();
        partition.write(0..10);
        cluster.crash(3);
        cluster.boot(3);
        fail_reads(&cluster, &partition, 3, ErrorKind::PermissionDenied, u64::MAX);
        wait_until("the status names the cause", || {
            cluster.dohle("status").stdout.contains("t-0: without node 3 (cannot open the log)")
        });
    });
}

/// Creates a topic of three segments on these brokers, and returns their values.
fn with_segments(cluster: &Cluster, replicas: &[MachineId]) -> (Partition, [String; 3]) {
    let topic = cluster.topic("t").on(replicas).set("segment.bytes", "1048576");
    let partition = topic.set("min.insync.replicas", &replicas.len().to_string()).create();
    let values = ["a", "b", "c"].map(|letter| letter.repeat(600_000));
    values.iter().for_each(|value| partition.write([value]));
    // Recent records are served from memory.
    replicas.iter().rev().for_each(|id| cluster.stop(*id));
    replicas.iter().for_each(|id| cluster.restart(*id));
    partition.wait_for_isr(replicas);
    (partition, values)
}

fn fail_reads(cluster: &Cluster, partition: &Partition, id: MachineId, kind: ErrorKind, times: u64) {
    let segment = &partition.files(id, ".log")[0];
    cluster.disk(id).fail(Operation::Read, &segment.to_string_lossy(), kind, times);
}

#[test]
fn a_leader_that_cannot_read_a_segment_is_replaced_and_copied_again() {
    for kind in [ErrorKind::PermissionDenied, ErrorKind::Other] {
        simulate(move || {
            let cluster = with_brokers(2);
            let (partition, values) = with_segments(&cluster, &[2, 3]);
            fail_reads(&cluster, &partition, 2, kind, u64::MAX);
            assert!(partition.read() == values);
            assert_contains(&cluster.log(2), "t-0/00000000000000000000.log cannot be read");
            wait_until("the log is replaced", || cluster.log(2).contains("is replaced by the leader's"));
            cluster.disk(2).clear_faults();
            partition.wait_for_isr(&[2, 3]);
            sleep(HIGH_WATERMARK_DELAY);
            cluster.stop(3);
            assert!(partition.read() == values);
        });
    }
}

#[test]
fn a_coordinator_that_cannot_read_its_log_is_replaced() {
    simulate(|| {
        let builder = Cluster::builder(4).controllers(1).brokers(3);
        let cluster = builder.set("offsets.topic.num.partitions", "1").start();
        let partition = cluster.topic("t").on(&[2, 3, 4]).create();
        partition.write(0..10);
        commit(&cluster, &partition, "g", 7);
        let offsets = cluster.partition("__consumer_offsets", 0);
        offsets.wait_for_isr(&[2, 3, 4]);
        let replicas = Vec::from_iter(offsets.metadata().replicas.iter().map(|id| *id as MachineId));
        fail_reads(&cluster, &offsets, replicas[1], ErrorKind::PermissionDenied, u64::MAX);
        cluster.crash(replicas[0]);
        wait_until("the third replica leads", || offsets.metadata().leader == replicas[2] as i32);
        assert_eq!(partition.committed_offset("g"), Some(7));
    });
}

#[test]
fn a_single_failed_read_changes_nothing() {
    simulate(|| {
        let cluster = with_brokers(2);
        let (partition, values) = with_segments(&cluster, &[2, 3]);
        fail_reads(&cluster, &partition, 2, ErrorKind::Other, 1);
        assert!(partition.read() == values);
        sleep(secs(10));
        assert_eq!(partition.leader(), 2);
        assert!(!cluster.log(2).contains("has lost records"));
    });
}

#[test]
fn a_segment_that_no_broker_may_read_stops_no_write_and_counts_as_no_loss() {
    for replicas in [&[2][..], &[2, 3]] {
        simulate(move || {
            let cluster = with_brokers(replicas.len());
            let (partition, values) = with_segments(&cluster, replicas);
            for id in replicas {
                fail_reads(&cluster, &partition, *id, ErrorKind::PermissionDenied, u64::MAX);
            }
            let consume = "console-consumer --topic t --partition 0 --from-beginning --timeout-ms 20000";
            assert_eq!(cluster.dohle(consume).stdout, "");
            partition.wait_for_isr(replicas);
            partition.write(["d"]);
            assert_contains(&cluster.dohle("status").stdout, "Nodes with damaged records");
            let accepted = cluster.dohle("accept-loss --delete-earlier-records --execute");
            assert_contains(&accepted.stdout, "No partition has a loss to accept.");
            replicas.iter().for_each(|id| cluster.disk(*id).clear_faults());
            assert!(partition.read()[..3] == values);
            wait_until("no broker reports damage", || !cluster.dohle("status").stdout.contains("damaged"));
            partition.wait_for_isr(replicas);
            partition.write(["e"]);
        });
    }
}

#[test]
fn a_start_that_cannot_register_leaves_the_journal_for_the_next() {
    simulate(|| {
        let cluster = with_brokers(1);
        let partition = cluster.topic("t").on(&[2]).create();
        (0..5).for_each(|value| partition.write([value]));
        // The session of the previous process has to expire first.
        cluster.cut_power(2);
        cluster.boot(2);
        wait_until("the journal is replayed", || cluster.log(2).contains("replayed the journal"));
        cluster.crash(2);
        let segment = partition.files(2, ".log").pop().unwrap();
        cluster.disk(2).tamper(&segment, |bytes| bytes.truncate(bytes.len() - 10));
        cluster.restart(2);
        assert_eq!(partition.read_numbers(), Vec::from_iter(0..5));
    });
}

/// Both replicas have synced ten records. Broker 3 has lost the last five unnoticed, and is elected before broker 2 returns.
fn with_leader_that_lacks_synced_records(end_of_other: fn(&Cluster, MachineId), has_later_epoch: bool) -> (Cluster, Partition) {
    let cluster = with_brokers(2);
    let topic = cluster.topic("t").on(&[2, 3]).set("flush.policy", "commit");
    let partition = topic.set("min.insync.replicas", "2").create();
    partition.write(0..5);
    let copy = cluster.disk(3).crash_keeping(|_| true);
    if has_later_epoch {
        cluster.stop(2);
        cluster.restart(2);
        partition.wait_for_isr(&[2, 3]);
    }
    partition.write(5..10);
    end_of_other(&cluster, 2);
    cluster.crash(3);
    cluster.replace_disk(3, copy);
    cluster.restart(3);
    wait_until("broker 3 leads", || partition.metadata().leader == 3);
    (cluster, partition)
}

#[test]
fn a_leader_that_lacks_synced_records_resigns_when_a_replica_returns_with_them() {
    for (end, has_later_epoch) in [Cluster::crash, Cluster::stop]
        .into_iter()
        .flat_map(|end| [(end, false), (end, true)])
    {
        simulate(move || {
            let (cluster, partition) = with_leader_that_lacks_synced_records(end, has_later_epoch);
            cluster.crash(3);
            cluster.restart(3);
            sleep(secs(30));
            cluster.restart(2);
            partition.wait_for_isr(&[2, 3]);
            assert_contains(&cluster.log(3), "t-0: broker 2 has returned with a longer log");
            assert_eq!(partition.read_numbers(), Vec::from_iter(0..10));
        });
    }
}

#[test]
fn a_leader_that_has_resigned_for_a_longer_log_is_not_elected_before_it_has_caught_up() {
    simulate(|| {
        let (cluster, partition) = with_leader_that_lacks_synced_records(Cluster::crash, false);
        let segment = partition.files(3, ".log").remove(0);
        cluster
            .disk(3)
            .fail(Operation::Write, &segment.to_string_lossy(), ErrorKind::StorageFull, u64::MAX);
        cluster.restart(2);
        wait_until("broker 2 leads", || partition.metadata().leader == 2);
        cluster.crash(2);
        cluster.disk(3).clear_faults();
        sleep(secs(30));
        assert_eq!(partition.metadata().leader, -1);
        cluster.restart(2);
        partition.wait_for_isr(&[2, 3]);
        assert_eq!(partition.read_numbers(), Vec::from_iter(0..10));
    });
}

#[test]
fn a_leader_that_has_acknowledged_new_records_does_not_resign_for_a_longer_log() {
    simulate(|| {
        let (cluster, partition) = with_leader_that_lacks_synced_records(Cluster::crash, false);
        let producer = cluster.producer(&[("acks", "1"), ("enable.idempotence", "false")]);
        partition.write_with(&producer, [20]).unwrap();
        cluster.restart(2);
        partition.wait_for_isr(&[2, 3]);
        assert_eq!(partition.read_numbers(), [0, 1, 2, 3, 4, 20]);
    });
}

#[test]
fn an_ordinary_failover_sets_nothing_aside() {
    simulate(|| {
        let cluster = with_brokers(2);
        let partition = cluster.topic("t").on(&[2, 3]).create();
        partition.write([0]);
        cluster.crash(2);
        // The leader had appended a second batch, which its follower never got.
        cluster.disk(2).tamper(&partition.files(2, ".log")[0], |bytes| {
            let mut batch = bytes.clone();
            patch_base_offset(&mut batch, Offset(1));
            bytes.extend(batch);
        });
        partition.wait_for_isr(&[3]);
        partition.write([1]);
        cluster.restart(2);
        partition.wait_for_isr(&[2, 3]);
        assert!(cluster.log(2).contains("it diverges") && !cluster.log(2).contains("set aside"));
    });
}

#[test]
fn a_sole_replica_without_records_moves_after_a_power_cut() {
    for has_created_log in [true, false] {
        simulate(move || {
            let cluster = with_brokers(2);
            cluster.topic("earlier").on(&[2]).create().write([0]);
            let mut disk = cluster.disk(2).crash_keeping(|_| false);
            let partition = cluster.topic("t").on(&[2]).create();
            sleep(secs(1));
            cluster.crash(2);
            if has_created_log {
                disk = cluster.disk(2).crash_keeping(|_| false);
            }
            cluster.replace_disk(2, disk);
            sleep(secs(20));
            partition.start_move_to(&[3]);
            cluster.restart(2);
            partition.wait_for_isr(&[3]);
            partition.write(0..10);
        });
    }
}

#[test]
fn a_sole_replica_keeps_its_log_without_both_copies_of_its_topic_id() {
    simulate(|| {
        let cluster = without_journal();
        let partition = cluster.topic("t").on(&[2]).create();
        partition.write(0..10);
        cluster.crash(2);
        let disk = cluster.disk(2).crash_keeping(|_| false);
        for name in ["t-0/partition.metadata", "t-0/dohle.manifest"] {
            disk.remove_file(&Path::new(DATA_DIR).join(name)).unwrap();
        }
        cluster.replace_disk(2, disk);
        cluster.restart(2);
        assert_eq!(partition.read_numbers(), Vec::from_iter(0..10));
    });
}
