//! Records the consumer's read positions at the partitions of a fetch.

use bytes::Bytes;
use dohle_protocol::ErrorCode;

use super::FetchPass;
use crate::fetch::partition_view::Isolation;
use crate::fetch::readers::Consumer;
use crate::local_replica::LocalReplica;

impl FetchPass {
    /// Each replica that has returned records, with their bytes and the number of offsets that they span. Call it after the final read.
    pub fn reads(&self) -> impl Iterator<Item = (&LocalReplica, usize, i64)> {
        self.plan.partitions.iter().zip(&self.results).filter_map(|(wanted, result)| {
            let bytes = result.response.records.as_ref().map_or(0, Bytes::len) + result.response.records_absent;
            let replica = result.replica.as_deref().filter(|_| bytes > 0)?;
            Some((replica, bytes, result.next_offset.0.saturating_sub(wanted.fetch_offset.0)))
        })
    }

    pub fn is_read_committed(&self) -> bool {
        self.limits.isolation == Isolation::ReadCommitted
    }

    /// Records the consumer's fetch offset at each partition. Call it after the final read. `consumer` is called at most once.
    pub fn note_positions(&self, consumer: impl Fn() -> Consumer) {
        if self.is_from_follower() {
            return;
        }
        let consumer = || consumer().reading_committed(self.is_read_committed());
        let mut known = None;
        for (wanted, result) in self.plan.partitions.iter().zip(&self.results) {
            let offset = wanted.fetch_offset;
            if result.next_offset > offset
                && let Some(replica) = &result.replica
            {
                replica
                    .readers
                    .on_read(*known.get_or_insert_with(consumer), offset.0, result.next_offset.0);
            } else if result.response.error_code == ErrorCode::OffsetOutOfRange.code()
                && let Ok(replica) = self.replica(wanted)
            {
                replica.readers.on_out_of_range(*known.get_or_insert_with(consumer), offset.0);
            }
        }
    }
}
