//! Tests of the journal: the cost of a commit, and the state after each kind of failure.

pub(crate) mod directory;
mod erasure;
mod first_writes;
mod power_cuts;

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use dohle_protocol::id::{BrokerId, Offset, PartitionIndex};
use dohle_storage::disk::Operation;
use dohle_storage::journal::{self, ReplayMode};
use dohle_storage::{Disk, FaultyDisk, LogDir, OpenState, PartitionLog, RealDisk, Syncable};

use crate::fixture::compaction::{keyed, put};
use crate::fixture::{NOW_MS, append, append_marker, identity, transactional_batch};
use directory::{DATA, Directory, JOURNAL};

const SEGMENT: &str = "/data/topic-0/00000000000000000000.log";
const META: &str = "/data/meta.properties";
const BLOCK: usize = 4096;

fn syncs(disk: &FaultyDisk) -> [u64; 3] {
    [Operation::Sync, Operation::SyncDir, Operation::SyncFileSystem].map(|operation| disk.count(operation))
}

fn values_after_start(disk: &FaultyDisk, index: usize) -> String {
    Directory::start(disk).unwrap().open(index).values().concat()
}

fn refusal(disk: &FaultyDisk) -> String {
    Directory::start(disk).err().expect("the start is refused").to_string()
}

fn is_fenced(disk: &FaultyDisk) -> bool {
    !disk.read(Path::new(META)).unwrap().ends_with(b"\nversion=1\n")
}

fn has_journal(disk: &FaultyDisk) -> bool {
    disk.len(Path::new(JOURNAL)).unwrap().is_some()
}

/// A disk after a power cut, on which "c", "d" and "e" are only in the journal, in its blocks 2 to 4.
fn with_three_frames() -> FaultyDisk {
    let (directory, partitions) = Directory::with_partitions(1);
    let synced = directory.disk.read(Path::new(SEGMENT)).unwrap();
    for value in ["c", "d", "e"] {
        directory.commit(&partitions, value);
    }
    let disk = directory.disk.crash(0);
    disk.tamper(Path::new(SEGMENT), |bytes| *bytes = synced);
    disk
}

fn corrupt_block(disk: &FaultyDisk, block: usize) {
    disk.tamper(Path::new(JOURNAL), |bytes| bytes[block * BLOCK + 30] ^= 1);
}

#[test]
fn a_commit_is_one_write_for_any_number_of_partitions() {
    for count in [1, 10, 60] {
        let (directory, partitions) = Directory::with_partitions(count);
        let [files, dirs, file_systems] = syncs(&directory.disk);
        directory.commit(&partitions, "c");
        assert_eq!(syncs(&directory.disk), [files + 1, dirs, file_systems]);
        assert!(partitions.iter().all(|partition| partition.is_durable()));
        // The second power cut shows that the replay has synced its writes.
        let replayed = Directory::start(&directory.disk.crash(1)).unwrap();
        let restarted = Directory::start(&replayed.disk.crash(2)).unwrap();
        assert!((0..count).all(|index| restarted.open(index).values() == ["a", "b", "c"]));
    }
}

#[test]
fn a_slower_flush_admits_more_bytes_to_the_journal() {
    for (flush_ms, logs_in_write, batches, is_journaled) in [(0, 1, 8, true), (0, 1, 9, false), (8, 4, 30, true), (8, 8, 30, false)] {
        let directory = Directory::start_with_journal(&FaultyDisk::new(), 4 << 20).unwrap();
        let partitions = [directory.open(0)];
        directory.commit(&partitions, "a");
        directory.set_flush_time(flush_ms);
        for _ in 0..batches {
            put(&partitions[0].log, "key", &"x".repeat(16_000));
        }
        let journaled = partitions[0].take_journal_target(logs_in_write);
        assert_eq!(journaled.is_some(), is_journaled, "{batches} batches, {logs_in_write} logs");
        let target = journaled.or_else(|| partitions[0].take_sync_target()).unwrap();
        target.sync(&directory.disk).unwrap();
        assert_eq!(values_after_start(&directory.disk.crash(1), 0), partitions[0].values().concat());
    }
}

#[test]
fn large_appends_and_aborts_sync_the_segment_and_later_appends_return_to_the_journal() {
    let (directory, partitions) = Directory::with_partitions(1);
    let log = &partitions[0].log;
    let writes = |value: &str| {
        directory.commit(&partitions, value);
        assert!(partitions[0].is_durable());
        directory.dir.journal().take_write_count()
    };
    assert_eq!([writes("c"), writes(&"x".repeat(70_000)), writes("d")], [1, 0, 1]);
    log.lock().roll(NOW_MS).unwrap();
    assert_eq!([writes("e"), writes("f")], [1, 1]);
    append(&mut log.lock(), transactional_batch(1, 0, 1));
    append_marker(&mut log.lock(), 1, false);
    assert_eq!([writes("g"), writes("h")], [0, 1]);
    log.lock().set_journaled(false);
    assert_eq!([writes("i"), writes("j")], [0, 0]);
    assert_eq!(values_after_start(&directory.disk.crash(1), 0), partitions[0].values().concat());
}

#[test]
fn a_commit_syncs_the_file_system_only_if_the_checkpoint_lags() {
    for lags in [false, true] {
        let (directory, partitions) = Directory::with_partitions(2);
        directory.commit(&partitions[1..], "c");
        for _ in 0..40 {
            put(&partitions[0].log, "key", "x");
            let target = partitions[0].take_journal_target(1).unwrap();
            target.sync(&directory.disk).unwrap();
            partitions[0].on_synced(&target);
            if !lags {
                directory.steps.run(0);
            }
        }
        assert_eq!(directory.disk.count(Operation::SyncFileSystem) > 0, lags);
        assert_eq!(values_after_start(&directory.disk.crash(1), 0).len(), 42);
        assert_eq!(values_after_start(&directory.disk.crash(1), 1), "abc");
    }
}

#[test]
fn an_append_that_is_truncated_between_staging_and_commit_does_not_return() {
    let (directory, partitions) = Directory::with_partitions(1);
    put(&partitions[0].log, "key", "c");
    let target = partitions[0].take_journal_target(1).unwrap();
    partitions[0].log.lock().truncate_to(Offset(2)).unwrap();
    directory.commit(&partitions, "d");
    target.sync(&directory.disk).unwrap();
    assert_eq!(values_after_start(&directory.disk.crash(1), 0), "abd");
}

#[test]
fn a_topic_of_many_partitions_is_deleted_without_a_write_for_each() {
    let (directory, partitions) = Directory::with_partitions(50);
    directory.commit(&partitions, "c");
    directory.dir.journal().prepare_deletion("topic");
    let before = syncs(&directory.disk);
    for partition in &partitions {
        partition.log.lock().mark_deleted().unwrap();
    }
    assert_eq!(syncs(&directory.disk), before);
    directory.commit(&[directory.open(0)], "new");
    assert_eq!(values_after_start(&directory.disk.crash(1), 0), "new");
}

#[test]
fn a_torn_last_frame_ends_the_journal_and_one_header_is_enough() {
    for (block, expected) in [(4, "abcd"), (0, "abcde"), (1, "abcde")] {
        let disk = with_three_frames();
        corrupt_block(&disk, block);
        assert_eq!(values_after_start(&disk, 0), expected);
        assert!(disk.len(Path::new("/data/dohle.journal.kept")).unwrap().is_none());
    }
}

#[test]
fn an_untrustworthy_journal_is_refused_until_the_replay_is_forced() {
    let check = |damage: &dyn Fn(&FaultyDisk), problem: &str, salvaged: i64| {
        let disk = with_three_frames();
        damage(&disk);
        let files = || [SEGMENT, JOURNAL, META].map(|path| disk.read(Path::new(path)).unwrap());
        let before = files();
        let message = refusal(&disk);
        assert!(message.contains(problem) && message.contains("--force"), "{message}");
        assert!(files() == before);
        let replayed = journal::replay(&disk, Path::new(DATA), ReplayMode::Force).unwrap().unwrap();
        assert!(replayed.warnings.concat().contains("may be lost"));
        assert!(Directory::start(&disk).unwrap().open(0).log.lock().log_end_offset().0 >= salvaged);
    };
    check(&|disk| corrupt_block(disk, 3), "corrupt at byte 12288", 3);
    check(&|disk| (0..2).for_each(|block| corrupt_block(disk, block)), "header is corrupt", 2);
    check(
        &|disk| disk.tamper(Path::new(JOURNAL), |bytes| bytes.truncate(3 * BLOCK)),
        "12288 bytes instead of 65536",
        2,
    );
    let unfenced = b"cluster.id=cluster\nnode.id=1\nversion=1\n";
    check(&|disk| disk.replace(Path::new(META), unfenced).unwrap(), "no longer mentions", 5);
}

#[test]
fn a_forced_replay_revives_nothing_if_the_revocation_is_corrupt() {
    let (directory, partitions) = Directory::with_partitions(2);
    directory.commit(&partitions[..1], "c");
    partitions[0].log.lock().truncate_to(Offset(2)).unwrap();
    partitions[0].log.lock().sync().unwrap();
    let disk = directory.disk.crash(1);
    corrupt_block(&disk, 3);
    assert!(refusal(&disk).contains("corrupt"), "not taken for a torn write");
    directory.commit(&partitions[1..], "d");
    let disk = directory.disk.crash(1);
    corrupt_block(&disk, 3);
    journal::replay(&disk, Path::new(DATA), ReplayMode::Force).unwrap();
    assert_eq!([0, 1].map(|index| values_after_start(&disk, index)), ["ab", "abd"]);
}

#[test]
fn a_missing_or_cut_segment_is_reported_and_left_as_it_is() {
    for length in [None, Some(0)] {
        let disk = with_three_frames();
        disk.tamper(Path::new(SEGMENT), Vec::clear);
        if length.is_none() {
            disk.remove_file(Path::new(SEGMENT)).unwrap();
        }
        let replayed = journal::replay(&disk, Path::new(DATA), ReplayMode::Strict).unwrap().unwrap();
        assert!(replayed.warnings[0].starts_with(SEGMENT) && disk.read(Path::new("/data/dohle.journal.kept")).is_ok());
        assert_eq!((disk.len(Path::new(SEGMENT)).unwrap(), is_fenced(&disk)), (length, false));
        assert!(Directory::start(&disk).unwrap().open(0).log.lock().lost_end().is_some());
    }
}

#[test]
fn the_replay_follows_a_log_that_was_moved_to_another_directory() {
    let disk = with_three_frames();
    let folder = Path::new(SEGMENT).parent().unwrap();
    let other = Path::new("/other");
    let moved = other.join(folder.file_name().unwrap());
    disk.create_dir(other).unwrap();
    disk.rename(folder, &moved).unwrap();
    let replayed = journal::replay_among(&disk, Path::new(DATA), &[other.to_owned()], ReplayMode::Strict);
    assert_eq!(replayed.unwrap().unwrap().warnings, [""; 0]);
    disk.rename(&moved, folder).unwrap();
    assert_eq!(values_after_start(&disk, 0), "abcde");
}

#[test]
fn a_forced_replay_gets_past_a_missing_journal_and_io_errors() {
    let check = |damage: &dyn Fn(&FaultyDisk), problem: &str| {
        let disk = with_three_frames();
        damage(&disk);
        assert!(refusal(&disk).contains(problem) && is_fenced(&disk));
        let replayed = journal::replay(&disk, Path::new(DATA), ReplayMode::Force).unwrap().unwrap();
        assert!(replayed.warnings[0].contains(problem) && Directory::start(&disk).is_ok());
    };
    check(&|disk| disk.remove_file(Path::new(JOURNAL)).unwrap(), "it is missing");
    check(
        &|disk| disk.fail(Operation::Read, JOURNAL, ErrorKind::Other, u64::MAX),
        "unreadable",
    );
    check(&|disk| disk.fail(Operation::Write, SEGMENT, ErrorKind::Other, u64::MAX), SEGMENT);
    check(&|disk| disk.fail(Operation::Sync, SEGMENT, ErrorKind::Other, u64::MAX), SEGMENT);
}

#[test]
fn a_failed_commit_or_checkpoint_takes_the_directory_offline_and_keeps_the_journal() {
    for (path, kind) in [
        (JOURNAL, ErrorKind::Other),
        (JOURNAL, ErrorKind::StorageFull),
        (SEGMENT, ErrorKind::Other),
    ] {
        let (directory, partitions) = Directory::with_partitions(1);
        directory.commit(&partitions, "c");
        directory.disk.fail(Operation::Sync, path, kind, 1);
        (0..20).for_each(|_| directory.commit(&partitions, "x"));
        assert!(directory.dir.disk().is_offline());
        let durable = partitions[0].log.lock().recovery_point().0 as usize;
        assert_eq!(durable, if path == JOURNAL { 3 } else { 9 });
        assert!(
            partitions[0]
                .log
                .lock()
                .truncate_to(Offset(2))
                .unwrap_err()
                .transient_error()
                .is_none()
        );
        assert!(directory.dir.mark_clean_shutdown(1).is_err() && is_fenced(&directory.disk));
        let disk = directory.disk.crash(1);
        let replayed = journal::replay(&disk, Path::new(DATA), ReplayMode::Strict).unwrap().unwrap();
        assert!(replayed.segments == 1 && values_after_start(&disk, 0).len() >= durable);
    }
}

#[test]
fn a_full_disk_delays_the_journal_and_does_not_block_a_deletion() {
    let disk = FaultyDisk::new();
    disk.set_free_bytes(Some(5 << 20));
    let directory = Directory::start_with_journal(&disk, 2 << 20).unwrap();
    let partitions = [directory.open(0)];
    for (free_bytes, is_open) in [(Some(5 << 20), false), (None, true)] {
        directory.disk.set_free_bytes(free_bytes);
        (0..=dohle_storage::limits::JOURNAL_RETRY_SYNCS).for_each(|_| directory.commit(&partitions, "x"));
        assert_eq!((directory.dir.journal().is_open(), is_fenced(&directory.disk)), (is_open, is_open));
        assert!(partitions[0].is_durable());
    }
    directory.disk.set_free_bytes(Some(0));
    partitions[0].log.lock().mark_deleted().unwrap();
    assert!(!directory.dir.disk().is_offline());
}

#[test]
fn a_replay_on_a_full_disk_uses_the_reserve_or_keeps_the_journal() {
    let disk = with_three_frames();
    disk.set_free_bytes(Some(0));
    assert!(refusal(&disk).contains("which is kept") && is_fenced(&disk));
    disk.set_free_bytes(Some(10_000));
    disk.reserve(Path::new("/data/.reserve"), 10_000).unwrap();
    journal::replay(&disk, Path::new(DATA), ReplayMode::Strict).unwrap();
    assert_eq!(values_after_start(&disk, 0), "abcde");
}

#[test]
fn the_fence_stays_until_the_segments_are_complete_wherever_a_shutdown_is_cut() {
    for cut_after in 0.. {
        let (directory, partitions) = Directory::with_partitions(1);
        directory.commit(&partitions, "c");
        let complete = directory.disk.read(Path::new(SEGMENT)).unwrap();
        partitions[0].log.lock().close_clean().unwrap();
        directory.disk.interrupt(cut_after, u64::MAX);
        let is_clean = directory.dir.mark_clean_shutdown(1).is_ok();
        let disk = directory.disk.crash(cut_after);
        let is_released = !is_fenced(&disk);
        assert!(!is_released || !has_journal(&disk) && disk.read(Path::new(SEGMENT)).unwrap() == complete);
        assert_eq!(values_after_start(&disk, 0), "abc");
        if is_clean {
            assert!(is_released);
            break;
        }
    }
}

#[test]
fn a_replay_on_a_real_disk_finds_frames_beyond_the_first_megabytes() {
    let folder = tempfile::tempdir().unwrap();
    let open = || LogDir::open(Arc::new(RealDisk::new()), folder.path(), "cluster", BrokerId(1)).unwrap();
    let dir = open();
    dir.journal().enable(32 << 20);
    let path = dir.partition_dir("topic", PartitionIndex(0));
    let mut log = PartitionLog::open(
        dir.disk().clone(),
        path.clone(),
        identity(),
        Arc::default(),
        OpenState::default(),
        NOW_MS,
    )
    .unwrap();
    log.attach_journal(dir.journal());
    log.set_journaled(true);
    log.on_parent_synced();
    for _ in 0..50 {
        append(&mut log, keyed(&[("key", Some(&"x".repeat(100_000)))]));
        let target = log.take_journal_target(1).unwrap();
        target.sync(&**dir.disk()).unwrap();
        log.on_synced(&target);
    }
    let segment = path.join("00000000000000000000.log");
    let complete = std::fs::read(&segment).unwrap();
    drop((log, dir));
    std::fs::remove_file(&segment).unwrap();
    open();
    assert!(std::fs::read(&segment).unwrap() == complete);
}

#[test]
fn tools_learn_which_segments_are_incomplete() {
    let incomplete = |disk: &FaultyDisk| journal::incomplete_segments(disk, Path::new(DATA), &[PathBuf::from(SEGMENT)]).unwrap();
    assert_eq!(incomplete(&with_three_frames()).len(), 1);
    let (running, partitions) = Directory::with_partitions(1);
    running.commit(&partitions, "c");
    assert!(incomplete(&running.disk).is_empty());
}
