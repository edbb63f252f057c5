//! Cuts the power at every disk operation of every short sequence of actions, and checks each recovery against one oracle.
//!
//! `DOHLE_CRASH_DEPTH` is the length of the longest sequences. In one recovery of each sequence, the power fails again at every operation.
//! In sequences that are two actions shorter, it does so in all recoveries.

mod oracle;
mod subject;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use dohle_protocol::batch::crc32c;
use dohle_storage::FaultyDisk;

use oracle::Expected;
use subject::{Action, Fallible, Kind, Subject};

const DEFAULT_DEPTH: usize = 1;
/// Up to this many unsynced operations, every subset is tried.
const EXHAUSTIVE_MAX: usize = 4;

/// The subsets of `count` operations to persist: all of them for a few operations, and otherwise each prefix, each single operation, and
/// each complement of one.
fn subsets(count: usize) -> BTreeSet<Vec<bool>> {
    let subset = |keeps: &dyn Fn(usize) -> bool| Vec::from_iter((0..count).map(keeps));
    if count <= EXHAUSTIVE_MAX {
        return (0..1 << count).map(|bits: u32| subset(&|at| (bits >> at) & 1 == 1)).collect();
    }
    (0..=count)
        .flat_map(|one| [subset(&|at| at < one), subset(&|at| at == one), subset(&|at| at != one)])
        .collect()
}

type Fingerprint = Vec<(u32, u32)>;

fn fingerprint(disk: &FaultyDisk) -> Fingerprint {
    let files = disk.files(Path::new("/"));
    files
        .iter()
        .map(|(path, bytes)| (crc32c(path.as_os_str().as_encoded_bytes()), crc32c(bytes)))
        .collect()
}

struct Search {
    kind: Kind,
    /// The disk states already checked, since many crash points leave the same files. The flag is set if recovery was interrupted too.
    checked: BTreeMap<Expected, BTreeSet<(Fingerprint, bool)>>,
}

impl Search {
    fn new(kind: Kind) -> Search {
        Search {
            kind,
            checked: BTreeMap::new(),
        }
    }

    /// Crashes within and after the last action. Shorter sequences cover the earlier actions.
    fn crash_everywhere(&mut self, earlier: &[Action], last: Action, crashes_again: bool) -> Fallible {
        for operations in 0.. {
            let mut subject = Subject::new(self.kind)?;
            earlier.iter().try_for_each(|action| subject.run(*action, u64::MAX))?;
            let result = subject.run(last, operations);
            self.cut_power(&subject.disk, &subject.expected, crashes_again)
                .map_err(|error| format!("{error}\n  after {operations} operations of {last:?}"))?;
            if !subject.disk.was_interrupted() {
                result?;
                return self.recover(&subject.disk.crash(operations), &subject.expected, true);
            }
        }
        unreachable!("an action has an end")
    }

    fn cut_power(&mut self, disk: &FaultyDisk, expected: &Expected, crashes_again: bool) -> Fallible {
        let unsynced = disk.unsynced();
        for subset in subsets(unsynced.len()) {
            let keeps = BTreeMap::from_iter(unsynced.keys().copied().zip(subset));
            let left = disk.crash_keeping(|id| keeps[&id]);
            if self
                .checked
                .entry(expected.clone())
                .or_default()
                .insert((fingerprint(&left), crashes_again))
            {
                self.recover(&left, expected, crashes_again).map_err(|error| {
                    let fates = unsynced
                        .iter()
                        .map(|(id, what)| format!("\n    {} {what}", if keeps[id] { "kept" } else { "lost" }));
                    format!("{error}\n  at a power cut{}", String::from_iter(fates))
                })?;
            }
        }
        Ok(())
    }

    fn recover(&mut self, left: &FaultyDisk, expected: &Expected, crashes_again: bool) -> Fallible {
        if !crashes_again {
            return Subject::recover(self.kind, left, expected).map(drop);
        }
        for operations in 0.. {
            let disk = left.crash_keeping(|_| true);
            disk.interrupt(operations, u64::MAX);
            let recovered = Subject::recover(self.kind, &disk, expected);
            if !disk.was_interrupted() {
                // The recovered log must survive further appends and crashes.
                let mut subject = recovered?;
                self.cut_power(&disk, expected, false)?;
                [Action::Append, Action::Commit]
                    .into_iter()
                    .try_for_each(|action| subject.run(action, u64::MAX))?;
                let result = self.cut_power(&disk, &subject.expected, false);
                return Ok(result.map_err(|error| format!("{error}\n  after a commit to the recovered log"))?);
            }
            self.cut_power(&disk, expected, false)
                .map_err(|error| format!("{error}\n  after {operations} operations of the recovery"))?;
        }
        unreachable!("a recovery has an end")
    }
}

fn enumerate(kind: Kind) {
    let depth = std::env::var("DOHLE_CRASH_DEPTH").map_or(DEFAULT_DEPTH, |text| text.parse().expect("DOHLE_CRASH_DEPTH must be a number"));
    let mut search = Search::new(kind);
    let mut sequences = vec![Vec::new()];
    let mut failures = Vec::new();
    for length in 1..=depth {
        for earlier in std::mem::take(&mut sequences) {
            for last in kind.actions() {
                let sequence = [&earlier[..], &[last]].concat();
                match search.crash_everywhere(&earlier, last, length + 2 <= depth) {
                    Ok(()) => sequences.push(sequence),
                    Err(error) => {
                        println!("{kind:?} {sequence:?}: {error}");
                        failures.push(sequence);
                    }
                }
            }
        }
    }
    println!("checked {} disks", search.checked.values().map(BTreeSet::len).sum::<usize>());
    assert!(failures.is_empty(), "{} sequences fail: {failures:?}", failures.len());
}

#[test]
fn a_new_log_recovers_from_every_crash_point() {
    enumerate(Kind::New);
}

#[test]
fn a_journaled_log_recovers_from_every_crash_point() {
    enumerate(Kind::Journaled);
}

#[test]
fn the_first_records_of_a_log_an_epoch_or_a_segment_survive_in_the_journal() {
    use Action::{Append, Checkpoint, Commit, Elect, JournalOnly, Roll, Truncate};
    for kind in [Kind::NewJournaled, Kind::Journaled] {
        for sequence in [
            &[Append, JournalOnly][..],
            &[Append, Commit],
            &[Elect, JournalOnly, Checkpoint],
            &[Append, Roll, Elect, JournalOnly, Checkpoint],
            &[Append, JournalOnly, Roll, Append, JournalOnly, Commit],
            &[Append, Append, Append, Roll, Append, JournalOnly, Truncate],
        ] {
            check(kind, sequence);
        }
    }
}

#[test]
fn a_new_journaled_log_recovers_from_every_crash_point() {
    enumerate(Kind::NewJournaled);
}

#[test]
fn a_compacted_log_recovers_from_every_crash_point() {
    enumerate(Kind::Compacted);
}

#[test]
fn a_tiered_log_recovers_from_every_crash_point() {
    enumerate(Kind::Tiered);
}

/// Checks one sequence that is longer than [`DEFAULT_DEPTH`].
fn check(kind: Kind, sequence: &[Action]) {
    let (last, earlier) = sequence.split_last().unwrap();
    if let Err(error) = Search::new(kind).crash_everywhere(earlier, *last, false) {
        panic!("{kind:?} {sequence:?}: {error}");
    }
}

#[test]
fn rebuilding_the_transaction_index_of_a_compacted_segment_keeps_its_producers() {
    check(Kind::Compacted, &[Action::Abort, Action::Compact]);
}

#[test]
fn a_log_that_loses_deleted_records_restarts_without_producers() {
    check(Kind::Journaled, &[Action::Abort, Action::DeleteRecords]);
}

#[test]
fn truncating_all_records_keeps_the_producers_of_expired_ones() {
    for write in [Action::Append, Action::Abort, Action::Elect] {
        check(Kind::Journaled, &[Action::Expire, write, Action::Truncate]);
    }
}

#[test]
fn resume_points_of_truncated_records_are_not_used_for_their_successors() {
    use Action::{Abort, Append, Checkpoint, Commit, Truncate};
    let rewritten = [
        Append, Abort, Append, Commit, Checkpoint, Truncate, Abort, Append, Append, Commit, Checkpoint,
    ];
    for length in 6..=rewritten.len() {
        check(Kind::Journaled, &rewritten[..length]);
    }
}
