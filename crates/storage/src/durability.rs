//! Tracks how much of a log is durable.
//!
//! One sync makes records, truncations, new files and leader epochs durable, and the log goes on changing while it runs. So changes are
//! counted, and a sync says up to which of them it reaches.

use dohle_protocol::id::Offset;

/// What of one log has been synced.
#[derive(Debug, Default)]
pub(crate) struct Durability {
    /// Every record below is durable.
    synced: Offset,
    truncations: Changes,
    /// Names of files that were made or changed in the directory.
    names: Changes,
    /// Changes of the leader epochs; durable when they are in the checkpoint.
    epochs: Changes,
    /// The directory is new: the one above it has to be synced as well, and what says whose it is.
    is_dir_new: bool,
}

/// Changes of one kind.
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

/// Up to which changes a sync reaches.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SyncMark {
    truncations: u64,
    names: u64,
    epochs: u64,
}

impl Durability {
    /// A log that has just been made, with its directory.
    pub(crate) fn of_new_log() -> Durability {
        let mut durability = Durability::default();
        durability.on_name_change();
        durability.is_dir_new = true;
        durability
    }

    /// A log that was found with durable records below `synced`. Unless it was closed in order, what the last process did and did not sync is
    /// in need of a sync by this one.
    pub(crate) fn of_found_log(synced: Offset, is_intact: bool) -> Durability {
        let unknown = || Changes {
            made: u64::from(!is_intact),
            synced: 0,
        };
        Durability {
            synced,
            truncations: unknown(),
            names: unknown(),
            epochs: Changes::default(),
            is_dir_new: !is_intact,
        }
    }

    /// Every record below is durable.
    pub(crate) fn synced(&self) -> Offset {
        self.synced
    }

    /// Whether nothing needs a sync of its own. A new file has records before long, and a leader's epoch goes along with the next sync.
    pub(crate) fn is_complete(&self, log_end: Offset) -> bool {
        self.synced >= log_end && self.truncations.are_synced()
    }

    /// Whether everything is durable except the records from `offset` on.
    pub(crate) fn lacks_only_records_from(&self, offset: Offset) -> bool {
        self.synced == offset && self.truncations.are_synced() && self.names.are_synced() && self.epochs.are_synced()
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

    /// The directory has a new file, or one of another name.
    pub(crate) fn on_name_change(&mut self) {
        self.names.made += 1;
    }

    /// Takes what a change of the leader epochs returns: whether there was one.
    pub(crate) fn on_epochs(&mut self, has_changed: bool) {
        self.epochs.made += u64::from(has_changed);
    }

    /// What lies at `offset` and behind it is being removed. A sync that is running does not speak for what is appended there after this.
    pub(crate) fn on_truncation(&mut self, offset: Offset) {
        self.truncations.made += 1;
        self.names.made += 1;
        self.lower_to(offset);
    }

    /// The truncation has removed a whole batch, which began here.
    pub(crate) fn lower_to(&mut self, log_end: Offset) {
        self.synced = self.synced.min(log_end);
    }

    /// Nothing is left of the log, and the next record gets `offset`.
    pub(crate) fn restart_at(&mut self, offset: Offset) {
        self.synced = offset;
    }

    /// The log is in another directory, with other epochs. What was durable in the old one has to be synced under the new name.
    pub(crate) fn on_move(&mut self) {
        self.truncations.made += 1;
        self.names.made += 1;
        self.epochs.made += 1;
        self.is_dir_new = true;
    }

    /// What a sync that begins now reaches.
    pub(crate) fn mark(&self) -> SyncMark {
        SyncMark {
            truncations: self.truncations.made,
            names: self.names.made,
            epochs: self.epochs.made,
        }
    }

    /// A sync of the records below `up_to` and of the changes up to `mark` has succeeded. Returns up to where records are durable now.
    pub(crate) fn on_synced(&mut self, up_to: Offset, mark: SyncMark) -> Offset {
        if mark.names > self.names.synced {
            self.names.synced = mark.names;
            self.is_dir_new = false;
        }
        self.epochs.synced = self.epochs.synced.max(mark.epochs);
        self.truncations.synced = self.truncations.synced.max(mark.truncations);
        // After a truncation there may be other records below `up_to` than those that were synced.
        if mark.truncations == self.truncations.made {
            self.synced = self.synced.max(up_to);
        }
        self.synced
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sync_does_not_speak_for_what_was_written_after_a_truncation() {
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
    fn only_a_log_that_was_closed_in_order_needs_no_sync() {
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
