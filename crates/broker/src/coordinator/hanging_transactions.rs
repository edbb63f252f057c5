//! Ends transactions that are open in a partition although no coordinator will send their marker: their readers would wait for ever.
//!
//! The log may have been written by another server, a power cut may have taken the marker, or the coordinator's log may be lost. So the leader of a
//! partition asks all coordinators about a transaction that has been open for a while. If one has committed it, the leader writes that marker. It aborts
//! what none has committed twice in a row: the first time a coordinator may just have moved to a broker that had been asked before.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dohle_client::ClientError;
use dohle_lean::CollectTree;
use dohle_metadata::image::ClusterImage;
use dohle_metadata::topic_name::TRANSACTION_STATE;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{BrokerId, LeaderEpoch, Offset, PartitionIndex, ProducerId, TopicId};
use dohle_protocol::messages::look_up_transactions::{COMMITTED, LookUpTransactionsRequest, LookedUpTransaction, NOT_COMMITTED};
use dohle_replication::Marker;
use dohle_storage::producer_state::OpenTxn;
use tokio_util::sync::CancellationToken;

use super::group_coordinator::GroupCoordinator;
use super::transaction_coordinator::TransactionCoordinator;
use super::transaction_markers::{self, EndedTransaction};
use crate::clock;
use crate::cluster::endpoints;
use crate::cluster::peers::NodeLinks;
use crate::limits;
use crate::replica::cell::{Cell, TransactionEnd};
use crate::replica::replica_node::ReplicaNode;

/// Transactions that no coordinator knew when they were looked for last, by the partition that they are open in and where they begin there; with the
/// leader epochs of the coordinators' partitions at that time.
type Suspects = BTreeMap<(TopicId, PartitionIndex, ProducerId, Offset), Vec<LeaderEpoch>>;

/// Looks at what the cells report, until `stop`.
pub(crate) async fn run(
    transactions: Arc<TransactionCoordinator>,
    groups: Arc<GroupCoordinator>,
    links: NodeLinks,
    stop: CancellationToken,
) {
    let node = &transactions.shards.node;
    let reported = &node.services.long_transactions;
    let mut suspects = Suspects::new();
    while stop.run_until_cancelled(reported.added()).await.is_some() {
        let cells: Vec<Arc<Cell>> = reported.take().into_iter().filter_map(|cell| cell.upgrade()).collect();
        let looked = end_hanging(&transactions, &groups, &links, cells, &mut suspects);
        if stop.run_until_cancelled(looked).await.is_none() {
            return;
        }
    }
}

async fn end_hanging(
    transactions: &TransactionCoordinator,
    groups: &GroupCoordinator,
    links: &NodeLinks,
    cells: Vec<Arc<Cell>>,
    suspects: &mut Suspects,
) {
    let node = &transactions.shards.node;
    let now_ms = clock::now_ms();
    let places: BTreeSet<_> = cells.iter().map(|cell| (cell.topic_id, cell.partition)).collect_tree();
    let open: Vec<(Arc<Cell>, OpenTxn)> = cells
        .into_iter()
        .flat_map(|cell| {
            let open = cell.long_transactions(now_ms);
            open.into_iter().map(move |open| (Arc::clone(&cell), open))
        })
        .collect();
    if open.is_empty() {
        return;
    }
    let epochs = coordinator_epochs(&node.quorum.image());
    let outcomes = match look_up(transactions, links, &open).await {
        Ok(outcomes) => outcomes,
        // The cells report them again.
        Err(error) => return tracing::debug!("not all coordinators say which transactions are open: {error}"),
    };
    let is_looked_at = |(topic, partition, ..): &(TopicId, PartitionIndex, ProducerId, Offset)| places.contains(&(*topic, *partition));
    let before: Suspects = suspects.extract_if(.., |suspect, _| is_looked_at(suspect)).collect_tree();
    for ((cell, open), outcome) in open.into_iter().zip(outcomes) {
        let suspect = (cell.topic_id, cell.partition, open.producer_id, open.first_offset);
        match outcome {
            COMMITTED => end(node, groups, &cell, open, true).await,
            NOT_COMMITTED if before.get(&suspect) == Some(&epochs) => end(node, groups, &cell, open, false).await,
            NOT_COMMITTED => drop(suspects.insert(suspect, epochs.clone())),
            _ => {}
        }
    }
}

async fn end(node: &ReplicaNode, groups: &GroupCoordinator, cell: &Cell, open: OpenTxn, committed: bool) {
    if !cell.inspect(|log| log.producers().open_transactions().any(|other| other == open)) {
        // It has ended in the usual way while the coordinators were asked.
        return;
    }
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
            only: Some(open),
        },
        partitions: vec![(cell.topic.to_string(), vec![cell.partition.0])],
    };
    let outcomes = transaction_markers::write_markers(&node.replicas, groups, &[ended]).await;
    let outcome = outcomes.map_or(ErrorCode::RequestTimedOut, |outcomes| outcomes[0]);
    let (topic, partition, producer, since) = (&cell.topic, cell.partition.0, open.producer_id, open.first_offset);
    if !outcome.is_none() {
        // It is reported again.
        return tracing::debug!("{topic}-{partition}: a transaction of producer {producer} cannot be ended yet: {outcome}");
    }
    let (ended, why) = match committed {
        true => ("committed", "its coordinator had committed it, and the marker was missing"),
        false => ("aborted", "no coordinator has it open or committed"),
    };
    tracing::warn!("{topic}-{partition}: {ended} a hanging transaction of producer {producer}, open since offset {since}: {why}");
}

/// What the coordinators say of each transaction: an error unless every one responds.
async fn look_up(transactions: &TransactionCoordinator, links: &NodeLinks, open: &[(Arc<Cell>, OpenTxn)]) -> Result<Vec<i8>, ClientError> {
    let node = &transactions.shards.node;
    let image = node.quorum.image();
    let asked = |(cell, open): &(Arc<Cell>, OpenTxn)| LookedUpTransaction {
        producer_id: open.producer_id.0,
        producer_epoch: open.epoch.0,
        topic: cell.topic.to_string(),
        partition: cell.partition.0,
        ..LookedUpTransaction::default()
    };
    let mut outcomes = vec![NOT_COMMITTED; open.len()];
    for coordinator in coordinators(&image)? {
        let chunk = limits::TRANSACTIONS_PER_LOOKUP_MAX;
        for (open, outcomes) in open.chunks(chunk).zip(outcomes.chunks_mut(chunk)) {
            let request = LookUpTransactionsRequest {
                transactions: open.iter().map(asked).collect(),
                ..LookUpTransactionsRequest::default()
            };
            let response = if coordinator == node.services.me {
                transactions.look_up(request).await
            } else {
                let address = endpoints::inter_broker(&image, &node.config, coordinator)
                    .ok_or_else(|| ClientError::Incomplete(format!("broker {coordinator} has not said where it is")))?;
                let connection = links.open(&address).await?;
                connection
                    .start(&request, 0, limits::TRANSACTION_LOOKUP_TIMEOUT)
                    .await?
                    .wait()
                    .await?
            };
            ClientError::check(response.error_code, None)?;
            if response.outcomes.len() != open.len() {
                return Err(ClientError::Incomplete(format!("broker {coordinator} has left out transactions")));
            }
            for (outcome, said) in outcomes.iter_mut().zip(response.outcomes) {
                *outcome = said.max(*outcome);
            }
        }
    }
    Ok(outcomes)
}

/// Whoever leads a partition in which coordinators keep their records; none if there never was a coordinator.
fn coordinators(image: &ClusterImage) -> Result<BTreeSet<BrokerId>, ClientError> {
    let partitions = image
        .topic(TRANSACTION_STATE)
        .into_iter()
        .flat_map(|topic| topic.partitions.values());
    let leaders: BTreeSet<BrokerId> = partitions.map(|partition| partition.leader).collect_tree();
    if leaders.iter().any(|leader| leader.is_none()) {
        return Err(ClientError::Incomplete(format!("a partition of {TRANSACTION_STATE} has no leader")));
    }
    Ok(leaders)
}

/// Any of them changes when a coordinator moves.
fn coordinator_epochs(image: &ClusterImage) -> Vec<LeaderEpoch> {
    let topic = image.topic(TRANSACTION_STATE).into_iter();
    topic
        .flat_map(|topic| topic.partitions.values())
        .map(|partition| partition.leader_epoch)
        .collect()
}
