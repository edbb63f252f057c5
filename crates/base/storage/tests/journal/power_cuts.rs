//! Seeded sequences of all operations that change a log. Each ends in a power cut at any disk operation, and another during the replay.

use std::collections::BTreeSet;
use std::error::Error;
use std::path::Path;
use std::sync::Arc;

use dohle_protocol::id::Offset;
use dohle_storage::{Disk, FaultyDisk, LogConfig};
use proptest::prelude::*;

use super::directory::{DATA, Directory, Partition};
use crate::fixture::compaction::{Entry, LIMITS, entries, keyed, try_clean};
use crate::fixture::{NOW_MS, try_append};

const PARTITIONS: usize = 2;

#[derive(Debug, Clone, Copy)]
enum Action {
    Append {
        key: u8,
        bytes: usize,
    },
    /// One step of the committer or the checkpoint.
    Step(usize),
    Drain,
    Roll,
    /// Lets the journal take the first records of a new log.
    SyncFolder,
    Truncate(i64),
    /// Deletes the records up to this many offsets before the recovery point, and then applies retention.
    DeleteRecords(i64),
    Compact,
    /// Recreates the log with the same name and topic id, as when a partition moves away and back.
    Recreate,
    /// Starts to erase deleted records from the journal.
    Erase,
}

fn action() -> impl Strategy<Value = Action> {
    let bytes = prop_oneof![150 => 0usize..100, 30 => 3_000usize..9_000, 2 => Just(70_000), 1 => Just(270_000)];
    prop_oneof![
        30 => (0u8..4, bytes).prop_map(|(key, bytes)| Action::Append { key, bytes }),
        30 => (0usize..6).prop_map(Action::Step),
        15 => Just(Action::Drain),
        4 => Just(Action::Roll),
        8 => Just(Action::SyncFolder),
        2 => (1i64..5).prop_map(Action::Truncate),
        1 => (0i64..2).prop_map(Action::DeleteRecords),
        2 => Just(Action::Compact),
        1 => Just(Action::Recreate),
        5 => Just(Action::Erase),
    ]
}

fn config(index: usize) -> LogConfig {
    LogConfig {
        compact: index == 0,
        ..LogConfig::default()
    }
}

/// A partition, and the records that it may hold after a power cut.
struct Model {
    index: usize,
    partition: Arc<Partition>,
    /// The live records, which must survive if they are below the durable end.
    records: BTreeSet<Entry>,
    /// The records that are being removed, and may or may not survive. No other record may survive.
    removing: BTreeSet<Entry>,
    is_deleted: bool,
}

impl Model {
    fn remove(&mut self, is_removed: impl Fn(&Entry) -> bool) {
        self.removing.extend(self.records.extract_if(.., is_removed));
    }

    fn durable_end(&self) -> Offset {
        if self.is_deleted {
            Offset::ZERO
        } else {
            self.partition.log.lock().durable_end()
        }
    }

    fn recovery_point(&self) -> Offset {
        self.durable_end().min(self.partition.log.lock().recovery_point())
    }

    fn run(&mut self, directory: &Directory, action: Action, number: usize) -> Result<(), Box<dyn Error>> {
        let partition = Arc::clone(&self.partition);
        let log = &partition.log;
        let start = log.lock().log_start_offset();
        let end = log.lock().log_end_offset();
        match action {
            Action::Append { key, bytes } => {
                let key = key.to_string();
                let value = format!("{number}{}", "x".repeat(bytes));
                self.records.insert((end.0, key.clone(), Some(value.clone())));
                try_append(&mut log.lock(), keyed(&[(&key, Some(&value))]))?;
                directory.committer.enqueue(partition.clone());
            }
            Action::Step(choice) => _ = directory.steps.run(choice),
            Action::Drain => directory.committer.drain(),
            Action::Erase => directory.dir.journal().erase_deleted(),
            Action::Roll => log.lock().roll(NOW_MS)?,
            Action::SyncFolder => directory.sync_folder(&partition)?,
            Action::Truncate(count) if end - count >= start => {
                self.remove(|record| record.0 >= end.0 - count);
                log.lock().truncate_to(end - count)?;
                log.lock().sync()?;
                self.removing.retain(|record| record.0 < end.0 - count);
            }
            Action::DeleteRecords(retained) => {
                let offset = start.max(self.durable_end() - retained);
                self.remove(|record| record.0 < offset.0);
                log.lock().delete_records_before(offset);
                log.lock().apply_retention(NOW_MS, offset)?;
            }
            Action::Compact if config(self.index).compact => {
                let all = self.records.clone();
                let durable = self.recovery_point().0;
                self.remove(|old| all.iter().any(|new| new.1 == old.1 && old.0 < new.0 && new.0 < durable));
                try_clean(log, NOW_MS, LIMITS).transpose()?;
                self.records = entries(log).into_iter().collect();
                self.removing.retain(|record| record.0 < start.0);
            }
            Action::Recreate => {
                self.remove(|_| true);
                self.is_deleted = true;
                log.lock().mark_deleted()?;
                directory.disk.sync_dir(Path::new(DATA))?;
                self.removing.clear();
                self.partition = directory.open_with(self.index, config(self.index), Offset::ZERO)?;
                self.is_deleted = false;
            }
            Action::Truncate(_) | Action::Compact => {}
        }
        Ok(())
    }

    fn check(&self, restarted: &Directory) {
        let durable_end = self.durable_end();
        let partition = restarted.open_with(self.index, config(self.index), self.recovery_point()).unwrap();
        assert!(!partition.log.lock().has_damage());
        let found: BTreeSet<Entry> = entries(&partition.log).into_iter().collect();
        let lost = self.records.difference(&found).find(|record| record.0 < durable_end.0);
        assert_eq!(lost.map(|record| record.0), None, "lost in partition {}", self.index);
        let revived = found.difference(&self.records).find(|record| !self.removing.contains(record));
        assert_eq!(revived.map(|record| record.0), None, "revived in partition {}", self.index);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn no_durable_record_is_lost_and_no_removed_one_returns(
        actions in prop::collection::vec((0..PARTITIONS, action()), 20..200),
        (cut_after, replay_cut_after, seed) in (20u64..400, 0u64..25, any::<u64>()),
    ) {
        let directory = Directory::start(&FaultyDisk::new()).unwrap();
        let mut models: Vec<_> = (0..PARTITIONS).map(|index| Model {
            index,
            partition: directory.open_with(index, config(index), Offset::ZERO).unwrap(),
            records: BTreeSet::new(),
            removing: BTreeSet::new(),
            is_deleted: false,
        }).collect();
        directory.disk.interrupt(cut_after, u64::MAX);
        for (number, (index, action)) in actions.into_iter().enumerate() {
            if models[index].run(&directory, action, number).is_err() {
                break;
            }
        }
        let cut = if seed.is_multiple_of(2) { FaultyDisk::crash } else { FaultyDisk::crash_with_torn_sectors };
        let disk = cut(&directory.disk, seed);
        disk.interrupt(replay_cut_after, u64::MAX);
        drop(Directory::start(&disk));

        let restarted = Directory::start(&cut(&disk, seed / 2)).unwrap();
        models.iter().for_each(|model| model.check(&restarted));
    }
}
