//! Builds the parts of a Fetch response that hold no records.

use std::collections::BTreeMap;

use bytes::{Buf, Bytes};
use dohle_protocol::id::{Offset, PartitionIndex, TopicId};
use dohle_protocol::messages::fetch::{AbortedTransaction, EpochEndOffset, FetchResponse, PartitionData};
use dohle_protocol::{ErrorCode, private_tags};
use dohle_replication::{EpochEnd, FetchPartition, Isolation, PartitionId, PartitionOffsets};
use dohle_storage::txn_index::AbortedTxn;

pub(crate) fn with_diverging_epoch(response: PartitionData, end: EpochEnd) -> PartitionData {
    PartitionData {
        diverging_epoch: EpochEndOffset {
            epoch: end.epoch.0,
            end_offset: end.end_offset.0,
            ..EpochEndOffset::default()
        },
        ..response
    }
}

#[inline]
pub(crate) fn empty_response(wanted: &FetchPartition, offsets: PartitionOffsets, isolation: Isolation) -> PartitionData {
    PartitionData {
        partition_index: wanted.key.partition,
        high_watermark: offsets.high_watermark.0,
        last_stable_offset: offsets.last_stable_offset.0,
        log_start_offset: offsets.log_start_offset.0,
        aborted_transactions: (isolation == Isolation::ReadCommitted).then(Vec::new),
        records: Some(Bytes::new()),
        ..PartitionData::default()
    }
}

pub(crate) fn error_response(wanted: &FetchPartition, error: ErrorCode) -> PartitionData {
    PartitionData {
        partition_index: wanted.key.partition,
        error_code: error.code(),
        high_watermark: -1,
        // As in Kafka, the list is empty for an unknown partition, and null for other errors.
        aborted_transactions: matches!(error, ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId).then(Vec::new),
        records: Some(Bytes::new()),
        ..PartitionData::default()
    }
}

pub(crate) fn on_the_wire(aborted: AbortedTxn) -> AbortedTransaction {
    AbortedTransaction {
        producer_id: aborted.producer_id.0,
        first_offset: aborted.first_offset.0,
        ..AbortedTransaction::default()
    }
}

/// What a leader tells a follower that fetches below the tombstone offset, which the follower's own metadata may not show yet.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LeaderCompaction {
    pub(crate) tombstone_offset: Offset,
    /// The records have come from a log that is compacted below this offset.
    pub(crate) cleaned_to: Offset,
}

pub(crate) fn warn_of_removed_tombstones(response: &mut PartitionData, fetch_offset: Offset, tombstone_offset: Offset, cleaned_to: Offset) {
    if fetch_offset < tombstone_offset {
        let content = Bytes::from([tombstone_offset.0.to_be_bytes(), cleaned_to.0.to_be_bytes()].concat());
        response.unknown_tagged_fields.push(private_tags::TOMBSTONE_OFFSET, content);
    }
}

/// The partitions for which the leader has called [`warn_of_removed_tombstones`].
pub(crate) fn partitions_below_tombstone_offset(response: &FetchResponse) -> BTreeMap<PartitionId, LeaderCompaction> {
    let mut partitions = BTreeMap::new();
    for topic in &response.responses {
        for data in &topic.partitions {
            let mut fields = data.unknown_tagged_fields.iter();
            if let Some((_, content)) = fields.find(|(tag, _)| *tag == private_tags::TOMBSTONE_OFFSET) {
                let mut content = &content[..];
                let compaction = LeaderCompaction {
                    tombstone_offset: Offset(content.try_get_i64().unwrap_or(i64::MAX)),
                    cleaned_to: Offset(content.try_get_i64().unwrap_or(0)),
                };
                partitions.insert((TopicId(topic.topic_id), PartitionIndex(data.partition_index)), compaction);
            }
        }
    }
    partitions
}
