//! The cost of a round of writes: it must not depend on what the logs have just done, nor grow with their number.

use std::path::Path;
use std::sync::Arc;

use dohle_protocol::id::Offset;
use dohle_storage::journal::{self, ReplayMode};
use dohle_storage::{Disk, FaultyDisk, batch_syncs};

use super::directory::{DATA, Directory, Partition};
use super::{SEGMENT, syncs, values_after_start};
use crate::fixture::compaction::keyed;
use crate::fixture::{NOW_MS, context};

/// Appends in `epoch` to each partition, and returns the number of syncs until all appends are durable. Background syncs stay queued.
fn round(directory: &Directory, partitions: &[Arc<Partition>], epoch: i32, value: &str) -> u64 {
    let before: u64 = syncs(&directory.disk).iter().sum();
    batch_syncs(|| {
        for partition in partitions {
            let batch = keyed(&[("key", Some(value))]);
            partition.log.lock().append_as_leader(batch, context(epoch)).unwrap();
            directory.committer.enqueue(partition.clone());
        }
    });
    while !partitions.iter().all(|partition| partition.is_durable()) {
        assert!(directory.steps.run_newest());
    }
    syncs(&directory.disk).iter().sum::<u64>() - before
}

fn new_logs(count: usize) -> (Directory, Vec<Arc<Partition>>) {
    let directory = Directory::start_with_journal(&FaultyDisk::new(), 1 << 20).unwrap();
    let partitions = Vec::from_iter((0..count).map(|index| directory.open(index)));
    for partition in &partitions {
        partition.log.lock().set_durable_mark(true).unwrap();
        directory.sync_folder(partition).unwrap();
    }
    (directory, partitions)
}

#[test]
fn the_first_writes_of_a_topic_an_epoch_and_a_segment_take_one_flush() {
    let (directory, partitions) = new_logs(8);
    let mut expected = String::new();
    for (epoch, rolls, value) in [(0, false, "new"), (1, false, "elected"), (1, true, "rolled")] {
        for partition in partitions.iter().filter(|_| rolls) {
            partition.log.lock().roll(NOW_MS).unwrap();
        }
        assert_eq!(round(&directory, &partitions, epoch, value), 1, "{value}");
        expected.push_str(value);
        let restarted = Directory::start(&directory.disk.crash_keeping(|_| false)).unwrap();
        for index in 0..partitions.len() {
            let recovered = restarted.open(index);
            assert_eq!(recovered.values().concat(), expected);
            let log = recovered.log.lock();
            assert!(log.has_durable_mark() && log.lost_end().is_none() && log.last_record_epoch().0 == epoch);
        }
        let [_, _, file_systems] = syncs(&directory.disk);
        directory.committer.drain();
        assert_eq!(syncs(&directory.disk)[2], file_systems + 2, "all logs share the background sync");
        for partition in &partitions {
            let log = partition.log.lock();
            assert!(log.recovery_point() == log.log_end_offset() && !log.has_outdated_manifest());
        }
    }
}

#[test]
fn the_recovery_point_waits_for_the_files_that_describe_the_records() {
    let (directory, partitions) = new_logs(1);
    round(&directory, &partitions, 0, "a");
    round(&directory, &partitions, 0, "b");
    assert_eq!(partitions[0].log.lock().recovery_point(), Offset::ZERO);
    directory.committer.drain();
    assert_eq!(partitions[0].log.lock().recovery_point(), Offset(2));
}

#[test]
fn appends_go_on_during_the_background_sync_and_leave_no_work_for_a_revocation() {
    let (directory, partitions) = new_logs(1);
    round(&directory, &partitions, 0, "a");
    let background = partitions[0].log.lock().take_background_target().unwrap();
    assert_eq!(round(&directory, &partitions, 0, "b"), 1);
    background.sync(&directory.disk).unwrap();
    let mut log = partitions[0].log.lock();
    log.on_synced(&background);
    assert_eq!(log.recovery_point(), Offset(2));
    log.truncate_to(Offset(1)).unwrap();
    assert_eq!(syncs(&directory.disk)[2], 0);
}

#[test]
fn a_checkpoint_of_the_journal_keeps_new_files() {
    let directory = Directory::start(&FaultyDisk::new()).unwrap();
    let partitions = [directory.open(0)];
    directory.sync_folder(&partitions[0]).unwrap();
    for _ in 0..12 {
        round(&directory, &partitions, 0, "x");
        while directory.steps.len() > 1 {
            directory.steps.run_newest();
        }
    }
    assert_eq!(partitions[0].log.lock().recovery_point(), Offset::ZERO);
    assert_eq!(values_after_start(&directory.disk.crash_keeping(|_| false), 0).len(), 12);
}

#[test]
fn a_replay_restores_neither_a_removed_mark_nor_a_lost_segment() {
    let (directory, partitions) = new_logs(1);
    round(&directory, &partitions, 0, "a");
    partitions[0].log.lock().set_durable_mark(false).unwrap();
    round(&directory, &partitions, 0, "b");
    assert!(!partitions[0].log.lock().may_have_durable_mark());
    let restarted = Directory::start(&directory.disk.crash(1)).unwrap();
    assert!(!restarted.open(0).log.lock().has_durable_mark());

    let disk = directory.disk.crash(1);
    disk.remove_file(Path::new(SEGMENT)).unwrap();
    let replayed = journal::replay(&disk, Path::new(DATA), ReplayMode::Strict).unwrap().unwrap();
    assert!(replayed.warnings[0].starts_with(SEGMENT));
}

#[test]
fn more_bytes_take_hardly_more_flushes_on_a_slow_disk() {
    let directory = Directory::start_with_journal(&FaultyDisk::new(), 16 << 20).unwrap();
    let partitions = Vec::from_iter((0..8).map(|index| directory.open(index)));
    directory.set_flush_time(8);
    (0..2).for_each(|_| directory.commit(&partitions, "a"));
    for bytes in [50_000, 200_000, 400_000] {
        assert_eq!(round(&directory, &partitions, 0, &"x".repeat(bytes)), 1, "{bytes}");
        directory.committer.drain();
    }
}
