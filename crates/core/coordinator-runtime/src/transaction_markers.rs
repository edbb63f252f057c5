//! Writes transaction markers to the partitions that this broker leads. Those for `__consumer_offsets` go through the group coordinator.

use std::time::Duration;

use dohle_metadata::topic_name;
use dohle_protocol::id::LeaderEpoch;
use dohle_protocol::wire::TaggedFields;
use dohle_protocol::{ErrorCode, private_tags};
use dohle_replication::Marker;
use dohle_replication_runtime::{MarkerError, ReplicaTable, TransactionEnd};
use tokio::time::Instant;

use crate::group_coordinator::GroupCoordinator;
use crate::parked_marker::Committed;
use crate::{limits, parked_marker};

pub(crate) fn with_decision_time(decided_ms: i64) -> TaggedFields {
    let mut fields = TaggedFields::default();
    fields.push(private_tags::DECISION_TIME, decided_ms.to_be_bytes().to_vec().into());
    fields
}

/// `None` for the marker of a tool or of an older node.
pub fn decision_time(fields: &TaggedFields) -> Option<i64> {
    let (_, content) = fields.iter().find(|(tag, _)| *tag == private_tags::DECISION_TIME)?;
    Some(i64::from_be_bytes(content[..].try_into().ok()?)).filter(|ms| *ms >= 0)
}

pub(crate) fn with_commit_wait(wait: Duration) -> TaggedFields {
    let mut fields = TaggedFields::default();
    let wait_ms = u32::try_from(wait.as_millis()).unwrap_or(u32::MAX);
    fields.push(private_tags::COMMIT_WAIT, wait_ms.to_be_bytes().to_vec().into());
    fields
}

/// How long a WriteTxnMarkers request with these fields waits for its markers to be committed.
pub fn commit_wait(fields: &TaggedFields) -> Duration {
    let content = fields.iter().find(|(tag, _)| *tag == private_tags::COMMIT_WAIT);
    let wait_ms = content
        .and_then(|(_, content)| content[..].try_into().ok())
        .map_or(u32::MAX, u32::from_be_bytes);
    Duration::from_millis(wait_ms.into()).min(limits::MARKER_COMMIT_WAIT_MAX)
}

/// The outcome of one transaction, and the partitions to write it to.
#[derive(Debug, Clone)]
pub struct EndedTransaction {
    pub end: TransactionEnd,
    /// Topic names with partition indexes.
    pub partitions: Vec<(String, Vec<i32>)>,
}

/// A marker arrived on a connection that its sender may have abandoned. It must be resent on a new one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reconnect;

/// Waits until the markers are committed or have failed, and returns each partition's result in the order of `ended`. REQUEST_TIMED_OUT
/// means that the marker is written and was not committed within `wait`; a retry gets the result.
pub async fn write_markers(
    replicas: &ReplicaTable,
    groups: &GroupCoordinator,
    ended: &[EndedTransaction],
    wait: Duration,
) -> Result<Vec<ErrorCode>, Reconnect> {
    // Append all before waiting for any, so that one fsync covers them.
    let mut written = Vec::new();
    for transaction in ended {
        for (topic, partitions) in &transaction.partitions {
            for partition in partitions {
                written.push(match write(replicas, groups, transaction, topic, *partition) {
                    Ok(committed) => Ok(committed),
                    Err(MarkerError::Refused(error)) => Err(error.error_code()),
                    Err(MarkerError::Reconnect) => return Err(Reconnect),
                });
            }
        }
    }
    let deadline = Instant::now() + wait;
    let mut outcomes = Vec::with_capacity(written.len());
    for committed in written {
        outcomes.push(match committed {
            Ok(committed) => outcome(committed, deadline).await,
            Err(error) => error,
        });
    }
    Ok(outcomes)
}

fn write(
    replicas: &ReplicaTable,
    groups: &GroupCoordinator,
    ended: &EndedTransaction,
    topic: &str,
    partition: i32,
) -> Result<Committed, MarkerError> {
    let Marker { producer_id, epoch, .. } = ended.end.marker;
    if producer_id.0 < 0 || epoch.0 < 0 {
        // No transactional producer has a negative id or epoch.
        return Err(ErrorCode::InvalidRecord.into());
    }
    if topic == topic_name::CONSUMER_OFFSETS {
        return groups.end_transaction(partition, &ended.end);
    }
    if topic_name::is_internal(topic) {
        return Err(ErrorCode::InvalidTopicException.into());
    }
    let replica = replicas.replica(topic, partition)?;
    parked_marker::write(&replica, LeaderEpoch::NONE, &ended.end).map(|(_, committed)| committed)
}

async fn outcome(committed: Committed, deadline: Instant) -> ErrorCode {
    match tokio::time::timeout_at(deadline, committed).await {
        Ok(Ok(Ok(()))) => ErrorCode::None,
        Ok(Ok(Err(error))) => error,
        // The ticket was dropped without a result.
        Ok(Err(_)) => ErrorCode::NotLeaderOrFollower,
        Err(_) => ErrorCode::RequestTimedOut,
    }
}
