//! Deleted records are overwritten in the journal, at a bounded cost, and without harm to the others at any crash point.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use dohle_protocol::id::Offset;
use dohle_storage::disk::Operation;
use dohle_storage::{Disk, FaultyDisk, LogConfig, Syncable};

use super::directory::{Directory, JOURNAL, Partition};
use super::values_after_start;
use crate::fixture::NOW_MS;
use crate::fixture::compaction::{LIMITS, put, try_clean};

const SECRET: &str = "alice@example.com";

/// Partition 0 has the secret in the journal. Partition 1 has records before and after it whose only durable copy is there.
struct Subject {
    directory: Directory,
    partitions: Vec<Arc<Partition>>,
    requests: Arc<AtomicUsize>,
}

impl Subject {
    /// The ring has 14 blocks, and `earlier_frames` decides where in it the secret lies.
    fn new(earlier_frames: usize) -> Subject {
        let (directory, partitions) = Directory::with_partitions(2);
        let requests = Arc::<AtomicUsize>::default();
        let counted = Arc::clone(&requests);
        directory
            .dir
            .journal()
            .on_deletion(move || _ = counted.fetch_add(1, Ordering::Relaxed));
        (0..earlier_frames).for_each(|_| directory.commit(&partitions[1..], "x"));
        directory.commit(&partitions[..1], SECRET);
        directory.commit(&partitions[1..], "y");
        let subject = Subject {
            directory,
            partitions,
            requests,
        };
        assert!(subject.has_secret());
        subject
    }

    fn has_secret(&self) -> bool {
        has_secret(&self.directory.disk)
    }

    fn requests(&self) -> usize {
        self.requests.load(Ordering::Relaxed)
    }

    fn delete(&self) {
        self.partitions[0].log.lock().mark_deleted().unwrap();
    }

    fn erase(&self) {
        self.directory.dir.journal().erase_deleted();
        self.directory.committer.drain();
    }

    fn assert_others_survive(&self, disk: &FaultyDisk) {
        assert_eq!(values_after_start(disk, 1), self.partitions[1].values().concat());
    }
}

fn has_secret(disk: &FaultyDisk) -> bool {
    let journal = disk.read(Path::new(JOURNAL)).unwrap();
    journal.windows(SECRET.len()).any(|bytes| bytes == SECRET.as_bytes())
}

#[test]
fn every_kind_of_deletion_erases_live_and_freed_frames() {
    let deletions: [fn(&Subject); 5] = [
        Subject::delete,
        |subject| _ = subject.partitions[0].log.lock().truncate_to(Offset(2)).unwrap(),
        |subject| _ = subject.partitions[0].log.lock().delete_records_before(Offset(3)),
        |subject| assert_eq!(subject.partitions[0].log.lock().apply_retention(i64::MAX, Offset(3)).unwrap(), 1),
        |subject| {
            let log = &subject.partitions[0].log;
            log.lock().update_config(Arc::new(LogConfig {
                compact: true,
                ..LogConfig::default()
            }));
            put(log, "key", "newer");
            log.lock().roll(NOW_MS).unwrap();
            log.lock().sync().unwrap();
            try_clean(log, NOW_MS, LIMITS).unwrap().unwrap();
        },
    ];
    for (kind, delete) in deletions.into_iter().enumerate() {
        for earlier_frames in 0..30 {
            let subject = Subject::new(earlier_frames);
            delete(&subject);
            assert!(subject.has_secret() && subject.requests() == 1, "{kind}, {earlier_frames}");
            subject.erase();
            assert!(!subject.has_secret() && subject.requests() == 1, "{kind}, {earlier_frames}");
            subject.assert_others_survive(&subject.directory.disk.crash(1));
        }
    }
}

#[test]
fn a_power_cut_at_any_point_of_an_erasure_loses_nothing_and_the_next_start_erases() {
    let mut operations = Vec::new();
    for earlier_frames in [0, 3, 13, 15, 20] {
        for cut_after in 0.. {
            let subject = Subject::new(earlier_frames);
            subject.delete();
            subject.directory.disk.interrupt(cut_after, u64::MAX);
            subject.erase();
            for seed in 0..4 {
                let disk = subject.directory.disk.crash_with_torn_sectors(seed);
                subject.assert_others_survive(&disk);
                assert!(!has_secret(&disk));
            }
            if !subject.directory.dir.disk().is_offline() {
                assert!(!has_secret(&subject.directory.disk.crash(0)), "{earlier_frames}, {cut_after}");
                operations.push(cut_after);
                break;
            }
        }
    }
    assert_eq!(operations[0], 4, "a segment, two headers, and the zeros: {operations:?}");
    assert!(!operations.contains(&0));
}

#[test]
fn commits_between_the_steps_of_an_erasure_survive() {
    for (earlier_frames, commits_per_step) in (0..30).flat_map(|frames| [1, 3, 9].map(|commits| (frames, commits))) {
        let subject = Subject::new(earlier_frames);
        subject.delete();
        subject.directory.dir.journal().erase_deleted();
        for _ in 0..8 {
            subject.directory.steps.run(0);
            for _ in 0..commits_per_step {
                let other = &subject.partitions[1];
                put(&other.log, "key", "z");
                let target = other.take_journal_target(1).unwrap();
                target.sync(&subject.directory.disk).unwrap();
                other.on_synced(&target);
            }
            subject.assert_others_survive(&subject.directory.disk.crash(1));
        }
        subject.directory.committer.drain();
        assert!(!subject.has_secret());
    }
}

#[test]
fn deletions_share_an_erasure_and_one_during_it_gets_the_next() {
    let subject = Subject::new(0);
    let truncate = || subject.partitions[1].log.lock().truncate_to(Offset(2)).unwrap();
    subject.delete();
    truncate();
    assert_eq!(subject.requests(), 1);
    subject.directory.commit(&subject.partitions[1..], "synced with the truncation");
    subject.directory.commit(&subject.partitions[1..], SECRET);
    subject.directory.dir.journal().erase_deleted();
    truncate();
    subject.directory.committer.drain();
    assert!(subject.has_secret() && subject.requests() == 2);
    subject.erase();
    assert!(!subject.has_secret() && subject.requests() == 2);
}

#[test]
fn retention_on_a_busy_directory_causes_no_erasure() {
    let subject = Subject::new(0);
    let log = &subject.partitions[0].log;
    for _ in 0..3 {
        log.lock().roll(NOW_MS).unwrap();
        (0..20).for_each(|_| subject.directory.commit(&subject.partitions, "x"));
        let active = log.lock().active_base_offset();
        log.lock().delete_records_before(active);
        assert_eq!(log.lock().apply_retention(NOW_MS, active).unwrap(), 1);
    }
    assert!(!subject.has_secret() && subject.requests() == 0);
}

#[test]
fn an_erasure_that_finds_the_disk_full_is_repeated() {
    let subject = Subject::new(0);
    subject.delete();
    subject.directory.dir.journal().erase_deleted();
    // The first step, the sync of the other partition, and the new header.
    (0..3).for_each(|_| assert!(subject.directory.steps.run(0)));
    subject.directory.disk.fail(Operation::Sync, JOURNAL, ErrorKind::StorageFull, 1);
    subject.directory.committer.drain();
    assert!(!subject.directory.dir.disk().is_offline() && subject.requests() == 2);
    subject.erase();
    assert!(!subject.has_secret());
}

#[test]
fn the_checkpoint_of_many_partitions_is_one_sync() {
    let (directory, partitions) = Directory::with_partitions(60);
    directory.commit(&partitions, SECRET);
    partitions[0].log.lock().mark_deleted().unwrap();
    directory.dir.journal().erase_deleted();
    let before = directory.disk.count(Operation::Sync);
    directory.committer.drain();
    assert_eq!(directory.disk.count(Operation::Sync) - before, 3, "two headers, and the zeros");
    assert!(!has_secret(&directory.disk));
    assert_eq!(values_after_start(&directory.disk.crash(1), 59), format!("ab{SECRET}"));
}
