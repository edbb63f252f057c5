//! Uploads all records at once, for `dohle cluster flush`. Followers take part, so that a flush outlasts a leader change.

use dohle_protocol::id::Offset;

use crate::partition_task::{Inbox, policy, topic_config};
use crate::service::TieredStorage;

impl TieredStorage {
    /// Starts to upload the records that the tiered partitions have now.
    pub fn flush(&self) {
        for inbox in self.inboxes() {
            if let Some(replica) = inbox.replica.upgrade() {
                *inbox.flush_to.lock() = replica.inspect(|log| log.log_end_offset());
                inbox.wake.notify_one();
            }
        }
    }

    /// Describes a partition for which the last flush is waiting.
    pub fn flush_pending(&self) -> Option<String> {
        let pending = self.inboxes().iter().filter_map(|inbox| self.flush_pending_in(inbox)).min();
        self.store_error().or(pending)
    }

    fn flush_pending_in(&self, inbox: &Inbox) -> Option<String> {
        let replica = inbox.replica.upgrade().filter(|replica| replica.is_tiered())?;
        let (start, end) = replica.inspect(|log| (log.earliest_offset(), log.log_end_offset()));
        let from = start.max(Offset(replica.tier_pointer().map_or(0, |pointer| pointer.end_offset)));
        let to = end.min(*inbox.flush_to.lock());
        if from >= to {
            return None;
        }
        let reason = if policy(&topic_config(self, &replica))?.copy_disabled {
            Some("remote.log.copy.disable is true".to_owned())
        } else if replica.inspect(|log| log.producers().open_transactions().any(|txn| txn.first_offset < to)) {
            Some("a transaction is open".to_owned())
        } else {
            self.health.failure((replica.topic_id, replica.partition))
        };
        let reason = reason.map(|reason| format!(": {reason}")).unwrap_or_default();
        Some(format!(
            "offsets {from} to {} of {}-{} are not uploaded{reason}",
            to - 1,
            replica.topic,
            replica.partition
        ))
    }
}
