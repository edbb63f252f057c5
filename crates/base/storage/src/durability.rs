//! Tracks how much of a log is durable.
//!
//! One sync makes records, truncations, new files and leader epochs durable, and the log keeps changing while it runs.
//! So changes are counted, and each sync records the counts that it covers. A write to the journal covers only records.

use dohle_protocol::id::Offset;

#[derive(Debug, Default)]
pub(crate) struct Durability {
    /// The recovery point: all records below this offset are durable, and so are the files that describe them.
    synced: Offset,
    /// All records below this offset are durable, if only in the journal. It is at least `synced`.
    durable: Offset,
    truncations: Changes,
    /// Creations and renames of files in the log's directory.
    names: Changes,
    /// Those changes of `names` that a replay of the journal would not repeat.
    unjournaled_names: Changes,
    /// Changes of the leader epoch cache, which become durable with its checkpoint file.
    epochs: Changes,
    /// Whether the directory is new, so that its parent and `partition.metadata` must be synced too.
    is_dir_new: bool,
}

/// The number of changes of one kind, and how many of them are synced.
#[derive(Debug, Default)]
struct Changes {
    made: u64,
    synced: u64,
}

impl Changes {
    fn are_synced(&self) -> bool {
        self.made == self.synced
    }
}

/// The change counts that a sync covers.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SyncMark {
    truncations: u64,
    names: u64,
    unjournaled_names: u64,
    epochs: u64,
}

impl Durability {
    /// The state of a newly created log, whose directory is new too.
    pub(crate) fn of_new_log() -> Durability {
        let mut durability = Durability::default();
        durability.on_name_change();
        durability.is_dir_new = true;
        durability
    }

    /// The state of an opened log whose records are durable below `synced`.
    /// Unless `is_intact` (it was closed cleanly), the previous process may have left unsynced changes, so the log needs a sync.
    pub(crate) fn of_found_log(synced: Offset, is_intact: bool) -> Durability {
        let unknown = || Changes {
            made: u64::from(!is_intact),
            synced: 0,
        };
        Durability {
            synced,
            durable: synced,
            truncations: unknown(),
            names: unknown(),
            unjournaled_names: unknown(),
            epochs: Changes::default(),
            is_dir_new: !is_intact,
        }
    }

    pub(crate) fn synced(&self) -> Offset {
        self.synced
    }

    pub(crate) fn durable(&self) -> Offset {
        self.durable
    }

    /// Whether all records and truncations are durable. New files and leader epochs need no sync of their own: they join the next one.
    pub(crate) fn is_complete(&self, log_end: Offset) -> bool {
        self.synced >= log_end && self.truncations.are_synced()
    }

    /// Whether a recovery would find or rebuild everything except the records from `offset` on.
    pub(crate) fn lacks_only_records_from(&self, offset: Offset) -> bool {
        self.durable >= offset && self.truncations.are_synced() && self.unjournaled_names.are_synced()
    }

    pub(crate) fn are_truncations_synced(&self) -> bool {
        self.truncations.are_synced()
    }

    pub(crate) fn are_names_synced(&self) -> bool {
        self.names.are_synced()
    }

    pub(crate) fn are_epochs_synced(&self) -> bool {
        self.epochs.are_synced()
    }

    pub(crate) fn is_dir_new(&self) -> bool {
        self.is_dir_new
    }

    /// Records that a file was created or renamed in the log's directory.
    pub(crate) fn on_name_change(&mut self) {
        self.names.made += 1;
        self.unjournaled_names.made += 1;
    }

    /// Records a new file that a replay of the journal would create, if it gets the next append.
    pub(crate) fn on_journaled_name(&mut self) {
        self.names.made += 1;
    }

    /// Records that the name of a new log's directory is durable. A replay of the journal can create the files in it.
    pub(crate) fn on_parent_synced(&mut self) {
        if self.is_dir_new && self.truncations.made == 0 {
            self.unjournaled_names.synced = self.unjournaled_names.synced.max(1);
        }
    }

    /// Records a change of the leader epoch cache, if `has_changed`.
    pub(crate) fn on_epochs(&mut self, has_changed: bool) {
        self.epochs.made += u64::from(has_changed);
    }

    /// Records a truncation to `offset`. A running sync does not cover the records that are appended there afterwards.
    pub(crate) fn on_truncation(&mut self, offset: Offset) {
        self.truncations.made += 1;
        self.on_name_change();
        self.lower_to(offset);
    }

    /// Lowers the durable offset to `log_end`, after a truncation has removed the whole batch that began there.
    pub(crate) fn lower_to(&mut self, log_end: Offset) {
        self.synced = self.synced.min(log_end);
        self.durable = self.durable.min(log_end);
    }

    /// Records that the log was emptied and restarts at `offset`.
    pub(crate) fn restart_at(&mut self, offset: Offset) {
        self.synced = offset;
        self.durable = offset;
    }

    /// Records a move to another directory: truncations, file names and the leader epoch file must be synced again there.
    pub(crate) fn on_move(&mut self) {
        self.truncations.made += 1;
        self.on_name_change();
        self.epochs.made += 1;
        self.is_dir_new = true;
    }

    /// The changes that a sync would cover if it began now.
    pub(crate) fn mark(&self) -> SyncMark {
        SyncMark {
            truncations: self.truncations.made,
            names: self.names.made,
            unjournaled_names: self.unjournaled_names.made,
            epochs: self.epochs.made,
        }
    }

    /// Records a successful sync of the records below `up_to` and the changes up to `mark`. Returns the new recovery point.
    pub(crate) fn on_synced(&mut self, up_to: Offset, mark: SyncMark) -> Offset {
        if mark.names > self.names.synced {
            self.names.synced = mark.names;
            self.is_dir_new = false;
        }
        self.unjournaled_names.synced = self.unjournaled_names.synced.max(mark.unjournaled_names);
        self.epochs.synced = self.epochs.synced.max(mark.epochs);
        self.truncations.synced = self.truncations.synced.max(mark.truncations);
        if self.on_journaled(up_to, mark) {
            self.synced = self.synced.max(up_to);
        }
        self.synced
    }

    /// Records that only the records below `up_to` are durable. Returns false if a truncation since `mark` may have replaced some.
    pub(crate) fn on_journaled(&mut self, up_to: Offset, mark: SyncMark) -> bool {
        let is_current = mark.truncations == self.truncations.made;
        if is_current {
            self.durable = self.durable.max(up_to);
        }
        is_current
    }

    /// Records that the files that describe the journaled records are durable too.
    pub(crate) fn catch_up_with_journal(&mut self) {
        self.synced = self.durable;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sync_does_not_cover_appends_after_a_concurrent_truncation() {
        let mut durability = Durability::of_found_log(Offset(10), true);
        let before = durability.mark();
        durability.on_truncation(Offset(5));
        assert_eq!(durability.on_synced(Offset(20), before), Offset(5));
        assert!(!durability.is_complete(Offset(5)), "the truncation itself is not durable");
        let after = durability.mark();
        assert_eq!(durability.on_synced(Offset(7), after), Offset(7));
        assert!(durability.is_complete(Offset(7)) && !durability.is_complete(Offset(8)));
    }

    #[test]
    fn a_truncation_never_raises_what_is_durable() {
        let mut durability = Durability::of_found_log(Offset(10), true);
        durability.on_truncation(Offset(15));
        assert_eq!(durability.synced(), Offset(10));
        durability.lower_to(Offset(8));
        assert_eq!(durability.synced(), Offset(8));
        durability.restart_at(Offset(30));
        assert_eq!(durability.synced(), Offset(30), "there is nothing below");
    }

    #[test]
    fn changes_made_during_a_sync_wait_for_the_next() {
        let mut durability = Durability::of_new_log();
        assert!(durability.is_dir_new() && !durability.are_names_synced());
        let running = durability.mark();
        durability.on_name_change();
        durability.on_epochs(true);
        durability.on_synced(Offset(1), running);
        assert!(!durability.is_dir_new(), "made before the sync");
        assert!(!durability.are_names_synced() && !durability.are_epochs_synced());
        durability.on_synced(Offset(1), durability.mark());
        assert!(durability.are_names_synced() && durability.are_epochs_synced());
        durability.on_epochs(false);
        assert!(durability.are_epochs_synced());
    }

    #[test]
    fn only_a_cleanly_closed_log_needs_no_sync() {
        assert!(Durability::of_found_log(Offset(3), true).is_complete(Offset(3)));
        let crashed = Durability::of_found_log(Offset(3), false);
        assert!(!crashed.is_complete(Offset(3)) && !crashed.are_names_synced() && crashed.is_dir_new());
    }

    #[test]
    fn a_log_that_has_moved_is_synced_under_its_new_name() {
        let mut durability = Durability::of_found_log(Offset(3), true);
        let before = durability.mark();
        durability.on_move();
        durability.on_synced(Offset(3), before);
        assert!(!durability.is_complete(Offset(3)));
        assert!(durability.is_dir_new() && !durability.are_names_synced() && !durability.are_epochs_synced());
    }
}
