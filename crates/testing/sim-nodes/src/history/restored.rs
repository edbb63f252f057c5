//! What docs/operating/restore.md allows a restore to lose.

use std::collections::BTreeSet;

use dohle_sim_core::violation::demand;

use super::{Checked, History, Logs, RecordId, ids_in, key_of};
use crate::settings::Changes;
use crate::topics::{ALL, COPY, EVENTS, JOBS, METRICS, TABLE};

/// The topics from which nothing is deleted.
const COMPLETE: [&str; 3] = [EVENTS, JOBS, METRICS];

/// It depends on the time since the last fault, and on the risks that the operator has accepted.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RestorePromise {
    /// The earlier records have reached the store.
    pub(crate) retained_before: RecordId,
    pub(crate) has_whole_transactions: bool,
    /// Compaction has removed no value in favour of a transaction that the restore aborts.
    pub(crate) has_all_keys: bool,
}

impl History {
    /// Checks that a restore has lost only recent ends of partitions and whole transactions, and writes those off.
    pub(crate) fn check_restored(&mut self, logs: &Logs, promise: RestorePromise) -> Checked {
        let restored = BTreeSet::from_iter(ALL.into_iter().filter(|topic| *topic != COPY).flat_map(|topic| ids_in(logs, topic)));
        let transactions = BTreeSet::from_iter(restored.iter().filter_map(|id| self.records[*id].transaction));
        for (id, record) in self.records.iter().enumerate() {
            let Some(offset) = record.offset.filter(|_| !record.is_gone && !restored.contains(&id)) else {
                continue;
            };
            let is_due = id < promise.retained_before && self.promised_offset(record).is_some();
            let log = logs.get(&record.partition).map_or(&[][..], |log| &log.records);
            if *record.partition.topic == *TABLE && is_due && promise.has_all_keys {
                let is_superseded = log.iter().any(|(later, other)| *later > offset && key_of(*other) == key_of(id));
                demand!(is_superseded, "old key not restored: {id} {record:?}");
            }
            if !COMPLETE.contains(&&*record.partition.topic) {
                continue;
            }
            demand!(!is_due, "old record not restored: {id} {record:?}");
            match record.transaction {
                Some(transaction) => demand!(
                    !transactions.contains(&transaction) || !promise.has_whole_transactions,
                    "part of a transaction restored: without {id} {record:?}"
                ),
                None => demand!(
                    log.last().is_none_or(|(last, _)| offset > *last),
                    "gap in a restored log: {id} {record:?}"
                ),
            }
        }
        // Deletions, acknowledgements and settings since the last backup are undone, but what an earlier restore has lost stays lost.
        for (id, record) in self.records.iter_mut().enumerate() {
            record.is_gone = !restored.contains(&id) || (record.is_gone && COMPLETE.contains(&&*record.partition.topic));
        }
        self.archive_start_min = 0;
        self.accepted.clear();
        self.changes = Changes::default();
        self.check_logs(logs)
    }
}
