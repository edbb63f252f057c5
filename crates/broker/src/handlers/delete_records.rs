//! DeleteRecords: advances the log start offset. Responds when the new offset is checkpointed and the live followers have reached it.

use std::sync::Arc;

use dohle_controller_client::request_timeout;
use dohle_metadata::topic_name;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::Offset;
use dohle_protocol::messages::delete_records::{
    DeleteRecordsPartitionResult, DeleteRecordsRequest, DeleteRecordsResponse, DeleteRecordsTopicResult,
};
use dohle_replica::{LocalReplica, LogDirectory, not_leader};
use dohle_server::RequestContext;
use dohle_service::system;
use futures_util::future::join_all;
use tokio::time::Instant;

use crate::handlers::audit;
use crate::limits;
use crate::state::BrokerState;

/// In a request: up to the high watermark.
const HIGH_WATERMARK: i64 = -1;

pub(crate) async fn handle(broker: &Arc<BrokerState>, ctx: &RequestContext, request: DeleteRecordsRequest) -> DeleteRecordsResponse {
    let deadline = Instant::now() + request_timeout(request.timeout_ms);
    let deleting = Arc::clone(broker);
    match system::spawn_blocking(move || delete_all(&deleting, request)).await {
        Ok((mut topics, changed, tiered)) => {
            delete_tiered(broker, tiered, &mut topics, deadline).await;
            wait_for_followers(broker, changed, &mut topics, deadline).await;
            for topic in &topics {
                let outcomes = topic.partitions.iter().map(|it| (it.partition_index, it.error_code));
                audit::done_in(ctx, "records deleted", &topic.name, outcomes);
            }
            DeleteRecordsResponse {
                topics,
                ..DeleteRecordsResponse::default()
            }
        }
        Err(error) => std::panic::resume_unwind(error.into_panic()),
    }
}

/// A log whose start offset has advanced.
struct Changed {
    /// The indexes of its topic and partition in the response.
    place: (usize, usize),
    cell: Arc<LocalReplica>,
    log_start: Offset,
}

/// A partition with tiered storage, whose start offset is in the metadata.
struct Tiered {
    place: (usize, usize),
    replica: Arc<LocalReplica>,
    offset: Option<Offset>,
}

async fn delete_tiered(broker: &BrokerState, tiered: Vec<Tiered>, topics: &mut [DeleteRecordsTopicResult], deadline: Instant) {
    let deletions = (tiered.iter()).map(|it| tokio::time::timeout_at(deadline, broker.tier.delete_records(&it.replica, it.offset)));
    for (Tiered { place, .. }, outcome) in tiered.iter().zip(join_all(deletions).await) {
        let result = &mut topics[place.0].partitions[place.1];
        (result.low_watermark, result.error_code) = match outcome.unwrap_or(Err(ErrorCode::RequestTimedOut)) {
            Ok(log_start) => (log_start.0, 0),
            Err(error) => (-1, error.code()),
        };
    }
}

fn delete_all(broker: &Arc<BrokerState>, request: DeleteRecordsRequest) -> (Vec<DeleteRecordsTopicResult>, Vec<Changed>, Vec<Tiered>) {
    let mut tiered = Vec::new();
    let mut changed: Vec<Changed> = Vec::new();
    let mut topics = Vec::new();
    for (topic_place, topic) in request.topics.into_iter().enumerate() {
        let partitions = topic.partitions.iter().enumerate().map(|(place, asked)| {
            let offset = (asked.offset != HIGH_WATERMARK).then_some(Offset(asked.offset));
            let result = DeleteRecordsPartitionResult {
                partition_index: asked.partition_index,
                ..DeleteRecordsPartitionResult::default()
            };
            if let Ok(replica) = broker.replicas.replica(&topic.name, asked.partition_index)
                && replica.is_tiered()
                && !replica.is_mirrored()
            {
                let place = (topic_place, place);
                tiered.push(Tiered { place, replica, offset });
                return result;
            }
            match delete(broker, &topic.name, asked.partition_index, offset) {
                Ok((cell, log_start)) => {
                    let place = (topic_place, place);
                    changed.push(Changed { place, cell, log_start });
                    DeleteRecordsPartitionResult {
                        low_watermark: log_start.0,
                        ..result
                    }
                }
                Err(error) => DeleteRecordsPartitionResult {
                    low_watermark: -1,
                    error_code: error.code(),
                    ..result
                },
            }
        });
        let partitions = partitions.collect();
        topics.push(DeleteRecordsTopicResult {
            partitions,
            name: topic.name,
            ..DeleteRecordsTopicResult::default()
        });
    }
    if !make_durable(broker, &changed, &mut topics) {
        changed.clear();
    }
    (topics, changed, tiered)
}

async fn wait_for_followers(broker: &BrokerState, mut changed: Vec<Changed>, topics: &mut [DeleteRecordsTopicResult], deadline: Instant) {
    loop {
        let image = broker.quorum.image();
        let is_there = |id| image.broker(id).is_some_and(|broker| !broker.fenced);
        changed.retain(|Changed { place, cell, log_start }| {
            let result = &mut topics[place.0].partitions[place.1];
            match cell.low_watermark(is_there) {
                Ok(low) if low < *log_start => return true,
                Ok(low) => result.low_watermark = low.0,
                Err(error) => (result.low_watermark, result.error_code) = (-1, error.code()),
            }
            false
        });
        if changed.is_empty() {
            return;
        }
        if Instant::now() >= deadline {
            for Changed { place, .. } in changed {
                let result = &mut topics[place.0].partitions[place.1];
                (result.low_watermark, result.error_code) = (-1, ErrorCode::RequestTimedOut.code());
            }
            return;
        }
        tokio::time::sleep(limits::LOW_WATERMARK_POLL).await;
    }
}

fn delete(broker: &BrokerState, topic: &str, partition: i32, offset: Option<Offset>) -> Result<(Arc<LocalReplica>, Offset), ErrorCode> {
    if topic_name::is_internal(topic) {
        return Err(ErrorCode::InvalidTopicException);
    }
    let found = broker.replicas.replica(topic, partition);
    let cell = found.map_err(|error| not_leader::correct_error_by_name(&broker.quorum, topic, partition, error))?;
    let log_start = cell.delete_records(offset)?;
    Ok((cell, log_start))
}

/// Checkpoints the log start offsets; false if that fails. The next retention check deletes the segments below them.
fn make_durable(broker: &Arc<BrokerState>, changed: &[Changed], topics: &mut [DeleteRecordsTopicResult]) -> bool {
    let mut directories: Vec<Arc<LogDirectory>> = Vec::new();
    let is_written = loop {
        // A log may have moved to another directory meanwhile.
        let elsewhere = changed
            .iter()
            .find(|Changed { cell, .. }| !directories.iter().any(|directory| cell.is_in(directory)));
        let Some(Changed { cell, .. }) = elsewhere else { break true };
        let directory = cell.directory();
        if broker.replicas.write_checkpoints(&directory).is_err() {
            break false;
        }
        directories.push(directory);
    };
    if is_written {
        return true;
    }
    let succeeded = topics
        .iter_mut()
        .flat_map(|topic| &mut topic.partitions)
        .filter(|partition| partition.error_code == 0);
    succeeded.for_each(|partition| partition.error_code = ErrorCode::KafkaStorageError.code());
    false
}
