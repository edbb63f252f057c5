//! Follows a partition in which a group has no committed offset: where its lag begins, and whether `auto.offset.reset` skips records.
//!
//! A new group may begin wherever it likes. A group that already reads the topic is expected to get every record from then on, and all
//! records of a partition that is added.

use dohle_protocol::partition_progress::PartitionReader;

use super::partition_lag::Sample;

#[derive(Debug)]
pub(super) struct FirstRead {
    /// Whether the partition was added while the group was reading its topic.
    is_added: bool,
    /// The first offset that the group is expected to get, and has not been seen to fetch.
    due: Option<i64>,
    /// The high watermark when the partition first had an owner, or the lower offset at which the owner began.
    began_at: Option<i64>,
    /// The leader epoch in which the group's fetches up to `due` were seen.
    leader_epoch: i32,
    /// The client hash of the latest owner.
    owner_hash: Option<i32>,
}

impl FirstRead {
    pub(super) fn new(is_added: bool) -> FirstRead {
        FirstRead {
            is_added,
            due: is_added.then_some(0),
            began_at: None,
            leader_epoch: 0,
            owner_hash: None,
        }
    }

    /// The offset from which the lag counts, unless the log starts later.
    pub(super) fn start_offset(&self) -> i64 {
        if self.is_added { 0 } else { self.began_at.unwrap_or(0) }
    }

    /// Returns the offsets that the group has skipped, once it has committed. `previous_ms` is the time of the previous sample.
    pub(super) fn update(&mut self, sample: &Sample<'_>, reads_topic: bool, previous_ms: i64) -> Option<(i64, i64)> {
        let Sample { position, progress, .. } = *sample;
        let owner_hash = sample.owner.map(|owner| owner.client_hash);
        let joined_ms = sample.owner.and_then(|owner| owner.joined_ms);
        // Members may have come and gone since the previous sample, and any reader may have been one of them.
        let has_new_owner = joined_ms > Some(previous_ms);
        let is_own = |reader: &&PartitionReader| [owner_hash, self.owner_hash].contains(&Some(reader.client_hash));
        let first_offsets = progress.readers.iter().filter(is_own).map(|reader| reader.first_offset);
        let first_offset = first_offsets.filter(|offset| *offset >= 0).min();
        let mut readers = Vec::from_iter(progress.readers.iter().filter(|reader| has_new_owner || is_own(reader)));
        readers.sort_unstable_by_key(|reader| reader.first_offset);
        self.owner_hash = owner_hash.or(self.owner_hash);
        if owner_hash.is_some() {
            let began_at = self.began_at.unwrap_or(progress.high_watermark);
            self.began_at = Some(first_offset.map_or(began_at, |offset| offset.min(began_at)));
        }
        let knows_readers = progress.has_all_readers && progress.leader_epoch >= 0;
        if !knows_readers || progress.leader_epoch != self.leader_epoch {
            // What was read until now is unknown.
            self.due = None;
        }
        self.leader_epoch = progress.leader_epoch;
        let Some(mut due) = self.due else {
            self.due = (reads_topic && knows_readers).then_some(progress.high_watermark);
            return None;
        };
        for reader in &readers {
            if reader.first_offset <= due.max(progress.log_start_offset) {
                due = due.max(reader.next_offset);
            }
        }
        self.due = Some(due);
        // An offset that is older than its owner was set by a tool.
        let is_own_commit = owner_hash.is_some() && joined_ms <= Some(position.commit_ms);
        let resumed_at = readers.iter().map(|reader| reader.first_offset).filter(|offset| *offset > due);
        let resumed_at = resumed_at.fold(position.offset.min(progress.high_watermark), i64::min);
        (is_own_commit && resumed_at > due).then_some((due, resumed_at))
    }
}
