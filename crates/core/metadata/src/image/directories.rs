//! The log directories with which a broker has registered, by broker epoch.
//!
//! A volume that returns after the broker has run without it has intact but outdated logs, and hides the newer ones in its mount point.
//! A restored backup differs from that: it has the id of the directory that it replaces, and hides nothing.

use dohle_protocol::id::BrokerId;
use uuid::Uuid;

use super::ClusterImage;
use crate::limits::DIRECTORY_HISTORY_MAX;
use crate::mutant::{Mutant, mutant_is};
use crate::record::DirectoryUse;

/// Stands in a registration for the directories that the broker could not open. It then replaces no log, so none becomes outdated.
pub const UNOPENED_DIRECTORY: Uuid = Uuid::max();

#[derive(Debug, Clone, Default, PartialEq)]
pub struct DirectoryHistory(pub(crate) Vec<DirectoryUse>);

impl DirectoryHistory {
    /// The history after a registration in `epoch` with these directories. `previous_epoch` is that of the registration before.
    pub(crate) fn with_registration(mut self, previous_epoch: Option<i64>, epoch: i64, directories: &[Uuid]) -> DirectoryHistory {
        for &id in directories.iter().take(DIRECTORY_HISTORY_MAX) {
            let is_continued = |known: &DirectoryUse| known.id == id && Some(known.last_broker_epoch) == previous_epoch;
            let continued = self.0.iter().position(is_continued).map(|index| self.0.remove(index));
            self.0.push(DirectoryUse {
                id,
                first_broker_epoch: continued.map_or(epoch, |known| known.first_broker_epoch),
                last_broker_epoch: epoch,
                ..DirectoryUse::default()
            });
        }
        self.0.drain(..self.0.len().saturating_sub(DIRECTORY_HISTORY_MAX));
        self
    }

    /// The directories with which the broker has registered in `epoch`.
    pub(crate) fn used_in(&self, epoch: i64) -> impl Iterator<Item = Uuid> {
        let is_in_epoch = move |known: &&DirectoryUse| (known.first_broker_epoch..=known.last_broker_epoch).contains(&epoch);
        self.0.iter().filter(is_in_epoch).map(|known| known.id)
    }

    /// Whether the broker had this directory before `epoch`, and ran without it in that epoch.
    /// A directory that is new since then does not count: an operator has moved any logs in it there.
    pub fn was_absent(&self, id: Uuid, epoch: i64) -> bool {
        let mut in_epoch = self.used_in(epoch).peekable();
        let was_used_before = self.0.iter().any(|known| known.id == id && known.last_broker_epoch < epoch);
        was_used_before && in_epoch.peek().is_some() && in_epoch.all(|used| used != id && used != UNOPENED_DIRECTORY)
    }
}

/// Whether a directory that was last used in the broker epoch `stored` may store the present one. It may not while an election could
/// take one of its logs for a later one, or another restart would make an old copy look up to date.
pub fn may_store_epoch(image: &ClusterImage, broker: BrokerId, stored: i64) -> bool {
    let partitions = image.topics().iter().flat_map(|topic| topic.partitions.values());
    let mut last_in_sync = partitions.filter_map(|partition| partition.expected_log_of(image, broker));
    last_in_sync.all(|known| known.broker_epoch <= stored) || mutant_is(Mutant::OldCopyForgotten)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The history of registrations in the epochs from 1 on.
    fn history(registrations: &[&[u128]]) -> DirectoryHistory {
        (1..).zip(registrations).fold(DirectoryHistory::default(), |history, (epoch, ids)| {
            history.with_registration(Some(epoch - 1), epoch, &Vec::from_iter(ids.iter().copied().map(Uuid::from_u128)))
        })
    }

    #[test]
    fn a_directory_was_absent_only_in_a_known_epoch_after_its_first_use() {
        let history = history(&[&[1, 2], &[1, 3], &[1, 2], &[], &[1, 2, 4]]);
        let absences = |id| Vec::from_iter((0..=6).filter(|epoch| history.was_absent(Uuid::from_u128(id), *epoch)));
        assert_eq!([1, 2, 3, 4, 5].map(absences), [vec![], vec![2], vec![3, 5], vec![], vec![]]);
    }

    #[test]
    fn restarts_add_nothing_and_new_disks_replace_the_oldest() {
        assert_eq!(history(&[&[1_u128, 2][..]; 500]).0.len(), 2);
        let disks = Vec::from_iter((2..500).map(|id| [1, id]));
        let history = history(&Vec::from_iter(disks.iter().map(|ids| &ids[..])));
        assert_eq!(history.0.len(), DIRECTORY_HISTORY_MAX);
        assert!(history.0.iter().any(|known| known.first_broker_epoch == 1));
    }
}
