//! A log whose files differ from its manifest, or whose manifest is lost or stale.

use std::path::{Path, PathBuf};

use dohle_protocol::id::{BrokerId, LeaderEpoch, Offset};
use dohle_storage::disk::Operation;
use dohle_storage::file_name::{MANIFEST, MANIFEST_GUARD, MANIFEST_GUARDS};
use dohle_storage::{Disk, FaultyDisk, LogConfig, LogDir, LogKind, LogPositions, OpenState, PartitionLog};

use crate::fixture::*;

const START: Offset = Offset(4);
const END: Offset = Offset(120);
const KAFKA_STARTS: &str = "data/log-start-offset-checkpoint";

fn open_dir(disk: &FaultyDisk) -> LogDir {
    LogDir::open(arc(disk), Path::new("data"), "cluster", BrokerId(1)).unwrap()
}

fn start(disk: &FaultyDisk) -> (LogDir, PartitionLog) {
    let mut dir = open_dir(disk);
    let state = dir.take_logs().first().map(|found| found.open_state);
    (dir, open_with(&arc(disk), small(), state.unwrap_or_default()))
}

/// Returns the disk after a clean shutdown, or after a sync and a power cut.
fn stop(disk: &FaultyDisk, (dir, mut log): (LogDir, PartitionLog), is_clean: bool) -> FaultyDisk {
    log.note_loss(log.lost_end().map(|_| log.former_end().unwrap_or_default())).unwrap();
    if is_clean {
        log.close_clean().unwrap();
        dir.mark_clean_shutdown(1).unwrap();
    } else {
        log.sync().unwrap();
    }
    let positions = LogPositions {
        topic: identity().topic,
        partition: identity().partition,
        recovery_point: log.log_end_offset(),
        log_start: log.log_start_offset(),
        high_watermark: log.log_end_offset(),
        cleaned_to: None,
    };
    dir.write_checkpoints(&[positions]).unwrap();
    disk.crash_keeping(|_| false)
}

/// A stopped log of several segments, with three epochs, and committed and aborted transactions.
fn stopped(is_clean: bool) -> FaultyDisk {
    let disk = FaultyDisk::new();
    let (dir, mut log) = start(&disk);
    for n in 0..27 {
        append(&mut log, transactional_batch(1, 3 * n, 3));
        append_marker(&mut log, 1, n % 3 == 0);
    }
    for epoch in [1, 2] {
        log.append_as_leader(batch(6, 10, NOW_MS), context(epoch)).unwrap();
    }
    log.delete_records_before(START);
    // Make the log start offset durable, as a replica does before it acknowledges the deletion.
    log.prepare_log_start().unwrap().commit().unwrap();
    assert!(log.segment_count() > 3 && log.log_end_offset() == END);
    stop(&disk, (dir, log), is_clean)
}

/// All state of an undamaged log that consumers, producers and followers can observe.
fn content(log: &PartitionLog) -> impl PartialEq + std::fmt::Debug + use<> {
    assert!(!log.has_damage() && log.lost_end().is_none());
    let view = log.read_view();
    let offsets = read_offsets(&view, log.log_start_offset().0);
    let aborted = view.aborted_transactions(START, END);
    (
        offsets,
        aborted,
        log.epochs().clone(),
        log.producers().to_snapshot(),
        log.segment_summaries(NOW_MS).unwrap(),
    )
}

fn guards(disk: &FaultyDisk) -> Vec<String> {
    files(disk, "")
        .into_iter()
        .filter(|name| name.starts_with(MANIFEST_GUARD))
        .collect()
}

fn remove_segment(disk: &FaultyDisk, name: &str) {
    for file in files(disk, "").iter().filter(|file| file.starts_with(&name[..20])) {
        disk.remove_file(&path(file)).unwrap();
    }
}

#[test]
fn damage_to_any_file_but_a_segment_changes_nothing() {
    let damages: [fn(&FaultyDisk, &Path); 4] = [
        |disk, path| disk.remove_file(path).unwrap(),
        |disk, path| disk.tamper(path, Vec::clear),
        |disk, path| disk.tamper(path, |bytes| bytes.truncate(bytes.len().saturating_sub(34))),
        |disk, path| disk.tamper(path, |bytes| bytes.iter_mut().rev().skip(1).take(1).for_each(|byte| *byte ^= 1)),
    ];
    for is_clean in [true, false] {
        let intact = stopped(is_clean);
        let expected = content(&start(&intact.crash(0)).1);
        let derived = files(&intact, "").into_iter().filter(|name| !name.ends_with(".log"));
        let checkpoints = [PathBuf::from(KAFKA_STARTS)];
        for file in derived.map(|name| path(&name)).chain(checkpoints) {
            for (kind, damage) in damages.iter().enumerate() {
                let mut disk = intact.crash(0);
                damage(&disk, &file);
                for _ in 0..2 {
                    let running = start(&disk);
                    assert_eq!(content(&running.1), expected, "damage {kind} of {file:?}, clean: {is_clean}");
                    disk = stop(&disk, running, is_clean);
                }
            }
        }
    }
}

#[test]
fn a_transaction_index_is_not_trusted_once_the_manifest_is_lost() {
    // A power cut during a rebuild can leave it empty.
    let damages: [fn(&mut Vec<u8>); 2] = [Vec::clear, |bytes| bytes[17] ^= 1];
    for (is_clean, damage) in [true, false].into_iter().flat_map(|is_clean| damages.map(|it| (is_clean, it))) {
        let disk = stopped(is_clean);
        let expected = content(&start(&disk.crash(0)).1);
        disk.tamper(&path(&files(&disk, "txnindex")[0]), damage);
        disk.remove_file(&path(MANIFEST)).unwrap();
        assert_eq!(content(&start(&disk).1), expected, "clean: {is_clean}");
    }
}

#[test]
fn a_segment_with_a_corrupt_marker_keeps_its_transaction_index_without_a_manifest() {
    let disk = stopped(true);
    let aborted = |disk: &FaultyDisk| start(disk).1.read_view().aborted_transactions(START, END);
    let expected = aborted(&disk.crash(0));
    disk.tamper(&path(&files(&disk, ".log")[0]), |bytes| {
        let headers = dohle_protocol::batch::batches(bytes.clone().into()).map(|batch| batch.unwrap().header);
        let mut end = 0;
        for header in headers {
            end += header.size_in_bytes();
            bytes[end - 1] ^= u8::from(header.is_control());
        }
    });
    disk.remove_file(&path(MANIFEST)).unwrap();
    assert_eq!(aborted(&disk), expected);
}

#[test]
fn batches_that_an_imported_epoch_cache_lacks_are_no_gap() {
    let disk = stopped(true);
    dohle_storage::manifest::remove(&disk, Path::new(DIR)).unwrap();
    disk.tamper(&path("leader-epoch-checkpoint"), |bytes| *bytes = b"0\n1\n2 114\n".to_vec());
    let (_, log) = start(&disk);
    assert_eq!(log.epochs().entries()[0].start_offset, Offset(114));
    assert_eq!(log.leading_gap_after(LeaderEpoch(0)), None);
}

#[test]
fn all_derived_files_are_rebuilt_with_and_without_a_manifest() {
    let removals: [&[&str]; 4] = [
        &["index", "snapshot", "checkpoint"],
        &["snapshot"],
        &["index", MANIFEST_GUARD, ".tmp"],
        &["txnindex", MANIFEST],
    ];
    for suffixes in removals {
        let disk = stopped(true);
        let expected = content(&start(&disk.crash(0)).1);
        for name in suffixes.iter().flat_map(|suffix| files(&disk, suffix)) {
            disk.remove_file(&path(&name)).unwrap();
        }
        assert_eq!(content(&start(&disk).1), expected, "{suffixes:?}");
    }
}

#[test]
fn any_lost_segments_are_reported_at_every_start_and_the_log_start_stays() {
    for (is_clean, has_manifest) in [(true, true), (false, true), (true, false), (false, false)] {
        let intact = stopped(is_clean);
        let names = files(&intact, ".log");
        for lost in 1..1 << names.len() {
            let mut disk = intact.crash(0);
            let removed = names.iter().enumerate().filter(|(at, _)| lost & (1 << at) != 0);
            removed.for_each(|(_, name)| remove_segment(&disk, name));
            if !has_manifest {
                disk.remove_file(&path(MANIFEST)).unwrap();
            }
            for _ in 0..2 {
                let (dir, log) = start(&disk);
                let case = format!("{lost:b}, clean: {is_clean}, manifest: {has_manifest}");
                assert_eq!(log.log_start_offset(), START, "{case}");
                assert_eq!(log.lost_end().is_some(), lost >> (names.len() - 1) == 1, "{case}");
                assert!(log.has_damage() || log.lost_end().is_some(), "{case}");
                for offset in START.0..log.log_end_offset().0 {
                    match log.read_view().read(everything(Offset(offset))) {
                        Ok(read) => assert!((read.first_offset.0..read.next_offset.0).contains(&offset), "{case}"),
                        Err(_) => assert!(log.first_missing().is_some(), "{case}"),
                    }
                }
                disk = stop(&disk, (dir, log), is_clean);
            }
        }
    }
}

#[test]
fn a_segment_of_another_size_is_damage_until_it_is_restored_or_its_records_are_deleted() {
    let intact = stopped(true);
    let first = path(&files(&intact, ".log")[0]);
    let bytes = intact.read(&first).unwrap();
    for size in [0, transactional_batch(1, 0, 3).len(), bytes.len() - 1, bytes.len() + 1] {
        let disk = intact.crash(0);
        disk.tamper(&first, |bytes| bytes.resize(size, 0));
        let (dir, mut log) = start(&disk);
        assert!(log.has_damage() && log.read_view().repair_need().unwrap().needs_copy);
        assert_eq!(log.apply_retention(NOW_MS, END).unwrap(), 0, "other replicas have the records");
        let disk = stop(&disk, (dir, log), true);
        let (_, mut log) = start(&disk.crash(0));
        assert!(log.has_damage());
        log.delete_records_before(Offset(60));
        assert!(!log.has_damage() && log.apply_retention(NOW_MS, END).unwrap() > 0);
        disk.replace(&first, &bytes).unwrap();
        assert_eq!(content(&start(&disk).1), content(&start(&intact.crash(0)).1));
    }
}

#[test]
fn a_truncation_into_a_lost_segment_ends_before_the_loss() {
    let disk = stopped(true);
    remove_segment(&disk, &files(&disk, ".log")[1]);
    let (dir, mut log) = start(&disk);
    let missing = log.first_missing().unwrap();
    assert_eq!(log.truncate_to(missing.end).unwrap(), missing.start);
    assert_eq!(append(&mut log, batch(1, 1, NOW_MS)), missing.start.0);
    let expected = content(&log);
    assert_eq!(content(&start(&stop(&disk, (dir, log), false)).1), expected);
}

#[test]
fn a_manifest_of_0_5_0_does_not_count_after_an_older_release_has_opened_the_log() {
    for is_clean in [true, false] {
        let mut disk = stopped(is_clean);
        MANIFEST_GUARDS.iter().for_each(|name| disk.remove_file(&path(name)).unwrap());
        remove_segment(&disk, &files(&disk, ".log")[0]);
        disk.replace(Path::new(KAFKA_STARTS), b"0\n1\ntopic 0 60\n").unwrap();
        for _ in 0..2 {
            let (_, mut log) = start(&disk);
            assert_eq!((log.log_start_offset().0, log.log_end_offset(), log.has_damage()), (60, END, false));
            log.sync().unwrap();
            disk = disk.crash_keeping(|_| false);
            assert_eq!(guards(&disk), MANIFEST_GUARDS);
        }
    }
}

#[test]
fn a_sync_that_a_deletion_overtakes_does_not_list_the_deleted_segments_again() {
    let disk = stopped(true);
    let (_, mut log) = start(&disk);
    log.roll(NOW_MS).unwrap();
    let overtaken = log.take_sync_target().unwrap();
    log.delete_records_before(Offset(60));
    log.prepare_retention(NOW_MS, END).unwrap().commit().unwrap();
    let syncs = disk.count(Operation::Sync);
    assert!(log.apply_retention(NOW_MS, END).unwrap() > 0);
    assert_eq!(disk.count(Operation::Sync), syncs, "a prepared deletion does not wait for the disk");
    overtaken.sync(&disk).unwrap();
    log.on_synced(&overtaken);
    let (_, log) = start(&disk.crash_keeping(|_| true));
    assert!(!log.has_damage() && log.log_start_offset() > START);
}

#[test]
fn a_log_that_ends_below_its_start_restarts_there() {
    let disk = stopped(false);
    for log_start in [Some(Offset(200)), None] {
        let log = open_with(
            &arc(&disk),
            small(),
            OpenState {
                log_start,
                ..OpenState::default()
            },
        );
        assert_eq!((log.log_start_offset().0, log.log_end_offset().0, log.lost_end()), (200, 200, None));
    }
}

#[test]
fn a_new_log_does_not_restart_at_the_start_of_an_earlier_one() {
    let disk = stopped(false);
    let dir = open_dir(&disk);
    dir.set_aside(Path::new(DIR)).unwrap();
    new_log(&disk, small());
    assert_eq!(start(&disk.crash_keeping(|_| true)).1.log_end_offset(), Offset::ZERO);
}

#[test]
fn an_import_notices_a_missing_segment_by_its_index() {
    for lost in [0, 1] {
        let disk = stopped(true);
        dohle_storage::manifest::remove(&disk, Path::new(DIR)).unwrap();
        disk.remove_file(&path(&files(&disk, ".log")[lost])).unwrap();
        let (_, log) = start(&disk);
        assert_eq!((log.log_start_offset(), log.has_damage()), (START, true));
    }
}

#[test]
fn a_shutdown_neither_replaces_nor_syncs_a_manifest() {
    let mut disk = stopped(false);
    for round in 1..4 {
        let (dir, mut log) = start(&disk);
        log.append_as_leader(batch(1, 1500, NOW_MS), context(2)).unwrap();
        let expected = content(&log);
        let counts = || [Operation::Rename, Operation::Sync, Operation::SyncDir].map(|operation| disk.count(operation));
        let before = counts();
        log.close_clean().unwrap();
        assert_eq!((counts(), files(&disk, ".tmp")), (before, vec![MANIFEST_GUARDS[1].to_owned()]));
        for seed in 0..20 {
            let (_, log) = start(&disk.crash(seed));
            assert!(!log.has_damage() && log.lost_end().is_none(), "a power cut during the shutdown");
        }
        disk = stop(&disk, (dir, log), true);
        let restarted = disk.crash(0);
        let (_, log) = start(&restarted);
        assert!(log.recovery_point() == END + round && !log.has_unsynced_truncation(), "no recovery");
        assert_eq!(content(&log), expected);
        assert_eq!(content(&start(&restarted.crash(0)).1), expected);
    }
}

#[test]
fn an_imported_replica_takes_a_missing_first_segment_for_lost_unless_a_deletion_explains_it() {
    for (is_clean, retention_ms, was_deleted, is_lost) in [
        (true, 1000, false, true),
        (false, -1, false, true),
        (false, 1000, false, false),
        (false, -1, true, false),
    ] {
        let disk = stopped(is_clean);
        dohle_storage::manifest::remove(&disk, Path::new(DIR)).unwrap();
        let first = files(&disk, ".log").remove(0);
        remove_segment(&disk, &first);
        if was_deleted {
            disk.create_file(&path(&format!("{first}.1.deleted"))).unwrap();
        }
        let state = OpenState {
            is_replicated: true,
            ..open_dir(&disk).take_logs()[0].open_state
        };
        let log = open_with(&arc(&disk), LogConfig { retention_ms, ..small() }, state);
        assert_eq!([log.log_start_offset() == START, log.has_damage()], [is_lost; 2]);
    }
}

#[test]
fn no_checkpoint_lowers_the_start_offset_in_the_manifest() {
    for checkpointed in [0, i64::MAX] {
        let state = OpenState {
            log_start: Some(Offset(checkpointed)),
            ..OpenState::default()
        };
        assert_eq!(open_with(&arc(&stopped(false)), small(), state).log_start_offset(), START);
    }
}

#[test]
fn only_a_standalone_log_returns_to_an_earlier_start() {
    for (kind, expected) in [(LogKind::Partition, START), (LogKind::Standalone, Offset(1))] {
        let state = OpenState {
            kind,
            log_start: Some(Offset(1)),
            ..OpenState::default()
        };
        assert_eq!(open_with(&arc(&stopped(false)), small(), state).log_start_offset(), expected);
    }
}

/// Either marker file makes the segment list valid: release 0.5.0 lacks the first, and backups without temporary files lack the second.
#[test]
fn the_manifest_counts_with_either_guard_and_the_other_is_restored() {
    for (is_clean, guard) in [true, false]
        .into_iter()
        .flat_map(|is_clean| MANIFEST_GUARDS.map(|guard| (is_clean, guard)))
    {
        let disk = stopped(is_clean);
        disk.remove_file(&path(guard)).unwrap();
        remove_segment(&disk, &files(&disk, ".log")[1]);
        assert!(start(&disk).1.first_missing().is_some(), "{guard}, clean: {is_clean}");
        assert_eq!(guards(&disk), MANIFEST_GUARDS);
    }
}

#[test]
fn the_log_start_in_the_manifest_survives_a_crash_regardless_of_kafkas_checkpoint() {
    let disk = stopped(true);
    let (_, mut log) = start(&disk);
    log.delete_records_before(Offset(8));
    assert!(log.durable_log_start() < Offset(8));
    log.prepare_log_start().unwrap().commit().unwrap();
    assert!(log.durable_log_start() == Offset(8) && log.prepare_log_start().is_none());
    disk.replace(Path::new(KAFKA_STARTS), b"0\n1\ntopic 0 60\n").unwrap();
    assert_eq!(start(&disk.crash_keeping(|_| false)).1.log_start_offset(), Offset(8));
}

#[test]
fn the_log_starts_of_0_5_0_count_until_the_next_checkpoint() {
    let checked = Path::new("data/dohle.log-starts");
    let text = b"0\n1\ntopic 0 8\n";
    let crc = dohle_protocol::batch::crc32c(text);
    // If the checksummed copy is corrupt, Kafka's checkpoint is used.
    for (crc, expected) in [(crc, 8), (!crc, 12)] {
        let disk = stopped(false);
        disk.replace(checked, &[&text[..], &crc.to_be_bytes()].concat()).unwrap();
        disk.replace(Path::new(KAFKA_STARTS), b"0\n1\ntopic 0 12\n").unwrap();
        let (dir, mut log) = start(&disk);
        log.prepare_log_start().unwrap().commit().unwrap();
        let disk = stop(&disk, (dir, log), false);
        assert_eq!((disk.len(checked).unwrap(), start(&disk).1.log_start_offset().0), (None, expected));
    }
}

#[test]
fn the_first_sync_after_an_import_writes_a_complete_manifest() {
    for is_clean in [true, false] {
        let disk = stopped(is_clean);
        let expected = content(&start(&disk.crash(0)).1);
        dohle_storage::manifest::remove(&disk, Path::new(DIR)).unwrap();
        let (_, mut log) = start(&disk);
        assert!(log.has_outdated_manifest(), "a replica syncs such a log before it serves requests");
        log.sync().unwrap();
        let disk = disk.crash_keeping(|_| false);
        let manifest = dohle_storage::manifest::read(&disk, Path::new(DIR)).unwrap();
        let (_, sealed) = manifest.segments.split_last().unwrap();
        assert!(
            sealed.len() + 1 == log.segment_count() && sealed.iter().all(|entry| entry.size.is_some() && entry.txn_index_crc.is_some())
        );
        for checkpoint in ["log-start-offset", "recovery-point-offset", "topic-0/leader-epoch"] {
            disk.remove_file(Path::new(&format!("data/{checkpoint}-checkpoint"))).unwrap();
        }
        assert_eq!(content(&start(&disk).1), expected);
    }
}
