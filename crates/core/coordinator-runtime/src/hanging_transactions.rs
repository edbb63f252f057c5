//! Commits or aborts hanging transactions: those that are open in a partition although no coordinator will send their marker. They would
//! block `read_committed` consumers forever.
//!
//! The log may have been written by another server, a power cut may have lost the marker, or the coordinator's log may be lost. So a
//! partition leader asks all coordinators about a transaction that has been open for a while. If none has it in progress, they search their
//! logs, and the leader writes the marker: a commit if one of them has committed it, otherwise an abort.

use std::collections::BTreeSet;
use std::sync::Arc;

use dohle_client_core::ClientError;
use dohle_controller_runtime::NodeConnections;
use dohle_metadata::image::ClusterImage;
use dohle_metadata::topic_name::TRANSACTION_STATE;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::BrokerId;
use dohle_protocol::messages::look_up_transactions::{
    COMMITTED, IN_PROGRESS, LookUpTransactionsRequest, LookUpTransactionsResponse, LookedUpTransaction, NOT_COMMITTED,
};
use dohle_replication::Marker;
use dohle_replication_runtime::{LocalReplica, ReplicaNode, TransactionEnd};
use dohle_service::clock;
use dohle_storage::producer_state::OpenTxn;
use tokio_util::sync::CancellationToken;

use crate::group_coordinator::GroupCoordinator;
use crate::transaction_coordinator::TransactionCoordinator;
use crate::transaction_markers::EndedTransaction;
use crate::{limits, transaction_markers};

/// A transaction, and the replica in which it is open.
struct Suspect {
    replica: Arc<LocalReplica>,
    open: OpenTxn,
}

impl Suspect {
    /// The marker may have arrived while the coordinators were being asked.
    fn is_still_open(&self) -> bool {
        self.replica
            .inspect(|log| log.producers().open_transactions().any(|other| other == self.open))
            == Ok(true)
    }

    fn to_request(&self) -> LookedUpTransaction {
        let Suspect { replica, open } = self;
        let last_timestamp = replica.inspect(|log| log.producers().get(open.producer_id).map(|entry| entry.last_timestamp));
        LookedUpTransaction {
            producer_id: open.producer_id.0,
            producer_epoch: open.epoch.0,
            last_timestamp: last_timestamp.ok().flatten().unwrap_or(-1),
            topic: replica.topic.to_string(),
            partition: replica.partition.0,
            ..LookedUpTransaction::default()
        }
    }
}

/// Checks the long-running transactions that the replicas report, until `stop`.
pub async fn run(
    transactions: Arc<TransactionCoordinator>,
    groups: Arc<GroupCoordinator>,
    peers: NodeConnections,
    stop: CancellationToken,
) {
    let reported = &transactions.shards.node.services.long_transactions;
    while stop.run_until_cancelled(reported.added()).await.is_some() {
        let mut suspects = Vec::new();
        for replica in reported.take().into_iter().filter_map(|replica| replica.upgrade()) {
            let long = replica.long_transactions(clock::now_ms()).into_iter();
            suspects.extend(long.map(|open| Suspect {
                replica: Arc::clone(&replica),
                open,
            }));
        }
        let repaired = async {
            let mut suspects = suspects.into_iter().peekable();
            while suspects.peek().is_some() {
                let some = suspects.by_ref().take(limits::TRANSACTIONS_PER_LOOKUP_MAX).collect();
                repair(&transactions, &groups, &peers, some).await?;
            }
            Ok::<(), ClientError>(())
        };
        if let Some(Err(error)) = stop.run_until_cancelled(repaired).await {
            // The replicas report them again.
            tracing::debug!("hanging transaction check failed, will retry: {error}");
        }
    }
}

async fn repair(
    transactions: &TransactionCoordinator,
    groups: &GroupCoordinator,
    peers: &NodeConnections,
    suspects: Vec<Suspect>,
) -> Result<(), ClientError> {
    // Most are merely long-running, such as those between two Flink checkpoints.
    let hanging = not_in_progress(transactions, peers, suspects, false).await?;
    if hanging.is_empty() {
        return Ok(());
    }
    let hanging = hanging.into_iter().map(|(suspect, _)| suspect).collect();
    for (Suspect { replica, open }, is_committed) in not_in_progress(transactions, peers, hanging, true).await? {
        end(&transactions.shards.node, groups, &replica, open, is_committed).await;
    }
    Ok(())
}

async fn end(node: &ReplicaNode, groups: &GroupCoordinator, replica: &LocalReplica, open: OpenTxn, committed: bool) {
    let ended = EndedTransaction {
        end: TransactionEnd {
            marker: Marker {
                producer_id: open.producer_id,
                epoch: open.epoch,
                coordinator_epoch: open.coordinator_epoch.max(0),
                has_own_epoch: false,
                connection: node.services.connections.next(),
            },
            committed,
            decided_ms: None,
            only: Some(open),
        },
        partitions: vec![(replica.topic.to_string(), vec![replica.partition.0])],
    };
    let outcomes = transaction_markers::write_markers(&node.replicas, groups, &[ended], limits::MARKER_COMMIT_WAIT_MAX).await;
    let outcome = outcomes.map_or(ErrorCode::RequestTimedOut, |outcomes| outcomes[0]);
    let (topic, partition, producer, since) = (&replica.topic, replica.partition.0, open.producer_id, open.first_offset);
    if !outcome.is_none() {
        // It is reported again.
        return tracing::debug!(
            "{topic}-{partition}: failed to write the marker for a hanging transaction of producer {producer}, will retry: {outcome}"
        );
    }
    let (ended, why) = match committed {
        true => ("committed", "its coordinator had committed it, and the marker was missing"),
        false => ("aborted", "no coordinator has it open or committed"),
    };
    tracing::warn!("{topic}-{partition}: {ended} a hanging transaction of producer {producer}, open since offset {since}: {why}");
}

/// Returns the transactions that no coordinator will complete, and whether each was committed. Fails unless every shard has responded.
async fn not_in_progress(
    transactions: &TransactionCoordinator,
    peers: &NodeConnections,
    suspects: Vec<Suspect>,
    searches_log: bool,
) -> Result<Vec<(Suspect, bool)>, ClientError> {
    let request = LookUpTransactionsRequest {
        searches_log,
        transactions: suspects.iter().map(Suspect::to_request).collect(),
        ..LookUpTransactionsRequest::default()
    };
    let image = transactions.shards.node.quorum.image();
    // There are no shards if the topic has never been created.
    let shards = || image.topic(TRANSACTION_STATE).into_iter().flat_map(|topic| topic.partitions.iter());
    let mut pending: BTreeSet<i32> = shards().map(|(index, _)| index.0).collect();
    let coordinators: BTreeSet<BrokerId> = shards().map(|(_, shard)| shard.leader).filter(|leader| !leader.is_none()).collect();
    let mut outcomes = vec![NOT_COMMITTED; suspects.len()];
    for coordinator in coordinators {
        let response = ask(transactions, peers, &image, coordinator, &request).await?;
        ClientError::check(response.error_code, None)?;
        if response.outcomes.len() != outcomes.len() {
            return Err(ClientError::Incomplete(format!(
                "the response of broker {coordinator} omits transactions"
            )));
        }
        pending.retain(|shard| !response.shards.contains(shard));
        for (outcome, reported) in outcomes.iter_mut().zip(response.outcomes) {
            if reported != NOT_COMMITTED && *outcome != IN_PROGRESS {
                *outcome = reported;
            }
        }
    }
    if let Some(shard) = pending.first() {
        return Err(ClientError::Incomplete(format!(
            "{TRANSACTION_STATE}-{shard} has no leader, or has just moved"
        )));
    }
    let resolved = suspects.into_iter().zip(outcomes);
    let hanging = resolved.filter(|(suspect, outcome)| *outcome != IN_PROGRESS && suspect.is_still_open());
    Ok(hanging.map(|(suspect, outcome)| (suspect, outcome == COMMITTED)).collect())
}

async fn ask(
    transactions: &TransactionCoordinator,
    peers: &NodeConnections,
    image: &ClusterImage,
    coordinator: BrokerId,
    request: &LookUpTransactionsRequest,
) -> Result<LookUpTransactionsResponse, ClientError> {
    let node = &transactions.shards.node;
    if coordinator == node.services.me {
        return Ok(transactions.look_up(request.clone()).await);
    }
    let connection = peers.open_broker(image, &node.config, coordinator).await?;
    connection.start(request, 0, limits::TRANSACTION_LOOKUP_TIMEOUT).await?.wait().await
}
