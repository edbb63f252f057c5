//! WriteTxnMarkers: writes commit or abort markers, for a coordinator or for an operator who aborts a transaction.

use std::sync::Arc;

use dohle_coordinator_runtime::{EndedTransaction, transaction_markers};
use dohle_network::{HandlerResponse, RequestContext, is_client_id_of_node};
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{ProducerEpoch, ProducerId};
use dohle_protocol::messages::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult, WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
};
use dohle_replication::Marker;
use dohle_replication_runtime::{TransactionEnd, not_leader};
use dohle_storage::PartitionLog;

use crate::handlers::audit;
use crate::state::BrokerState;

/// From this version of the transaction protocol on, a marker's epoch is above that of the records (KIP-890, KIP-1228).
const OWN_EPOCH_FROM: i8 = 2;

pub(crate) async fn handle(
    broker: &Arc<BrokerState>,
    ctx: &RequestContext,
    request: WriteTxnMarkersRequest,
) -> HandlerResponse<WriteTxnMarkersResponse> {
    let ended: Vec<EndedTransaction> = request
        .markers
        .into_iter()
        .map(|marker| ended(marker, ctx.connection.number))
        .collect();
    let is_node = ctx.client_id.as_deref().is_some_and(is_client_id_of_node) && broker.authorizer.may_be_node(ctx);
    // A marker with a stale epoch from a coordinator is only a retry, so the epoch is checked only for senders that are not brokers.
    let stale = if is_node { Vec::new() } else { stale_epochs(broker, &ended) };
    let wait = transaction_markers::commit_wait(&request.unknown_tagged_fields);
    let Ok(mut outcomes) = transaction_markers::write_markers(&broker.replicas, &broker.groups, &ended, wait).await else {
        return HandlerResponse::Close("a transaction marker may have been resent on another connection".to_owned());
    };
    for (outcome, is_stale) in outcomes.iter_mut().zip(stale) {
        if is_stale && matches!(outcome, ErrorCode::None | ErrorCode::TransactionCoordinatorFenced) {
            *outcome = ErrorCode::InvalidProducerEpoch;
        }
    }
    let mut outcomes = outcomes.into_iter();
    let mut outcome_of = |topic: &str, partition_index: i32| {
        let error = outcomes.next().unwrap_or(ErrorCode::UnknownServerError);
        let error = not_leader::correct_error_by_name(&broker.quorum, topic, partition_index, error);
        WritableTxnMarkerPartitionResult {
            partition_index,
            error_code: error.code(),
            ..WritableTxnMarkerPartitionResult::default()
        }
    };
    let mut markers = Vec::with_capacity(ended.len());
    for EndedTransaction { end, partitions } in &ended {
        let topics = partitions.iter().map(|(name, indexes)| WritableTxnMarkerTopicResult {
            partitions: indexes.iter().map(|index| outcome_of(name, *index)).collect(),
            name: name.clone(),
            ..WritableTxnMarkerTopicResult::default()
        });
        markers.push(WritableTxnMarkerResult {
            producer_id: end.marker.producer_id.0,
            topics: topics.collect(),
            ..WritableTxnMarkerResult::default()
        });
    }
    if !is_node {
        audit_markers(ctx, &ended, &markers);
    }
    WriteTxnMarkersResponse {
        markers,
        ..WriteTxnMarkersResponse::default()
    }
    .into()
}

/// For each partition, whether the producer has moved on to a later epoch than the one that the marker ends. Such a marker is not written.
fn stale_epochs(broker: &BrokerState, ended: &[EndedTransaction]) -> Vec<bool> {
    let mut stale = Vec::new();
    for EndedTransaction { end, partitions } in ended {
        let marker = &end.marker;
        let is_stale = |log: &PartitionLog| {
            log.producers().get(marker.producer_id).is_some_and(|known| {
                let is_next_open = marker.epoch == known.epoch && marker.has_own_epoch && known.txn_first_offset.is_some();
                marker.epoch < known.epoch || is_next_open
            })
        };
        for (topic, indexes) in partitions {
            let replicas = indexes.iter().map(|index| broker.replicas.replica(topic, *index));
            stale.extend(replicas.map(|replica| replica.is_ok_and(|replica| replica.inspect(is_stale) == Ok(true))));
        }
    }
    stale
}

/// Writes audit lines for markers that an operator has sent instead of a coordinator.
fn audit_markers(ctx: &RequestContext, ended: &[EndedTransaction], results: &[WritableTxnMarkerResult]) {
    for (transaction, result) in ended.iter().zip(results) {
        let producer = result.producer_id;
        let how = if transaction.end.committed { "committed" } else { "aborted" };
        for topic in &result.topics {
            let outcomes = topic.partitions.iter().map(|it| (it.partition_index, it.error_code));
            audit::done_in(ctx, format_args!("transaction of producer {producer} {how}"), &topic.name, outcomes);
        }
    }
}

fn ended(marker: WritableTxnMarker, connection: u64) -> EndedTransaction {
    EndedTransaction {
        end: TransactionEnd {
            marker: Marker {
                producer_id: ProducerId(marker.producer_id),
                epoch: ProducerEpoch(marker.producer_epoch),
                coordinator_epoch: marker.coordinator_epoch,
                has_own_epoch: marker.transaction_version >= OWN_EPOCH_FROM,
                connection,
            },
            committed: marker.transaction_result,
            decided_ms: transaction_markers::decision_time(&marker.unknown_tagged_fields),
            only: None,
        },
        partitions: marker
            .topics
            .into_iter()
            .map(|topic| (topic.name, topic.partition_indexes))
            .collect(),
    }
}
