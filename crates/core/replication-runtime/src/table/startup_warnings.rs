//! Warns at startup about partitions that may lack records, although their logs show no loss.

use std::sync::Arc;

use super::{ReplicaTable, TopicAssignment};

impl ReplicaTable {
    /// Logs one warning for all assigned partitions that this node never had a log for, because its data may be from an older backup.
    pub(super) fn warn_of_never_created(&self, assignments: &[TopicAssignment]) {
        let found = self.found.lock();
        let all = assignments
            .iter()
            .flat_map(|topic| topic.partition_ids().map(move |id| (&topic.name, id)));
        let mut new = all.filter(|(name, id)| self.was_created(*id) == Some(false) && !found.contains_key(&(Arc::clone(name), id.1)));
        if let Some((name, (_, index))) = new.next() {
            tracing::warn!(
                "creating empty logs for {} partitions, such as {name}-{index}, that were assigned to this broker while it was down. If its \
                 data directory was restored from a backup, they are newer than the backup",
                1 + new.count()
            );
        }
    }

    /// Logs one warning for all sole replicas that acknowledge without a sync and were not closed cleanly. The controller handles the
    /// others.
    pub(super) fn warn_of_unsynced(&self, assignments: &[TopicAssignment]) {
        let found = self.found.lock();
        let unsynced = assignments.iter().filter(|topic| !topic.settings.replication.always_syncs());
        let unreplicated = unsynced.flat_map(|topic| {
            let partitions = topic.partitions.iter().filter(|(_, assignment)| assignment.replicas.len() == 1);
            partitions.map(move |(index, _)| (topic, *index))
        });
        let was_open = |key| found.get(&key).is_some_and(|(_, directory)| !directory.files().clean_shutdown());
        let at_risk = Vec::from_iter(unreplicated.filter(|(topic, index)| was_open((Arc::clone(&topic.name), *index))));
        for (topic, index) in &at_risk {
            self.services.possible_losses.add((topic.id, *index));
        }
        if let Some((TopicAssignment { name, .. }, index)) = at_risk.first() {
            tracing::warn!(
                "this broker did not shut down cleanly. If its machine crashed or lost power, acknowledged records may be missing from {} \
                 partitions, such as {name}-{index}, that have one replica and a flush.policy other than commit",
                at_risk.len()
            );
        }
    }
}
