//! Transactions that stay open in a partition although no coordinator knows them: their readers would wait for ever.
//!
//! None of ours does that: a leader asks before it takes the first record. But a log may have been written by another server, or its coordinator's log
//! may be lost. So whoever leads a partition in which a transaction has been open for a while asks all coordinators, and aborts it if none knows it twice in
//! a row: the first time a coordinator may just have moved to a broker that had been asked before.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dohle_client::ClientError;
use dohle_lean::CollectTree;
use dohle_metadata::image::ClusterImage;
use dohle_metadata::topic_name::TRANSACTION_STATE;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{BrokerId, LeaderEpoch, Offset, PartitionIndex, ProducerId, TopicId};
use dohle_protocol::messages::add_partitions_to_txn::AddPartitionsToTxnRequest;
use dohle_protocol::messages::describe_transactions::DescribeTransactionsRequest;
use dohle_protocol::messages::list_transactions::ListTransactionsRequest;
use dohle_protocol::transaction_records::TransactionStatus;
use dohle_replication::Marker;
use dohle_storage::producer_state::OpenTxn;
use tokio_util::sync::CancellationToken;

use super::group_coordinator::GroupCoordinator;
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
pub(crate) async fn run(node: Arc<ReplicaNode>, groups: Arc<GroupCoordinator>, links: NodeLinks, stop: CancellationToken) {
    let reported = &node.services.long_transactions;
    let mut suspects = Suspects::new();
    while stop.run_until_cancelled(reported.added()).await.is_some() {
        let cells: Vec<Arc<Cell>> = reported.take().into_iter().filter_map(|cell| cell.upgrade()).collect();
        let looked = end_hanging(&node, &groups, &links, cells, &mut suspects);
        if stop.run_until_cancelled(looked).await.is_none() {
            return;
        }
    }
}

async fn end_hanging(node: &ReplicaNode, groups: &GroupCoordinator, links: &NodeLinks, cells: Vec<Arc<Cell>>, suspects: &mut Suspects) {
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
    let producers = open.iter().map(|(_, open)| open.producer_id).collect_tree();
    let known = match Known::ask(node, links, &producers).await {
        Ok(known) => known,
        // The cells report them again.
        Err(error) => return tracing::debug!("not all coordinators say which transactions are open: {error}"),
    };
    let is_looked_at = |(topic, partition, ..): &(TopicId, PartitionIndex, ProducerId, Offset)| places.contains(&(*topic, *partition));
    let before: Suspects = suspects.extract_if(.., |suspect, _| is_looked_at(suspect)).collect_tree();
    for (cell, open) in open.into_iter().filter(|(cell, open)| !known.awaits(cell, open)) {
        let suspect = (cell.topic_id, cell.partition, open.producer_id, open.first_offset);
        if before.get(&suspect) == Some(&epochs) {
            end(node, groups, &cell, open).await;
        } else {
            suspects.insert(suspect, epochs.clone());
        }
    }
}

async fn end(node: &ReplicaNode, groups: &GroupCoordinator, cell: &Cell, open: OpenTxn) {
    let ended = EndedTransaction {
        end: TransactionEnd {
            marker: Marker {
                producer_id: open.producer_id,
                epoch: open.epoch,
                coordinator_epoch: open.coordinator_epoch.max(0),
                has_own_epoch: false,
                connection: node.services.connections.next(),
            },
            committed: false,
            only: Some(open),
        },
        partitions: vec![(cell.topic.to_string(), vec![cell.partition.0])],
    };
    let outcomes = transaction_markers::write_markers(&node.replicas, groups, &[ended]).await;
    let outcome = outcomes.map_or(ErrorCode::RequestTimedOut, |outcomes| outcomes[0]);
    let (topic, partition, producer, since) = (&cell.topic, cell.partition.0, open.producer_id, open.first_offset);
    if outcome.is_none() {
        tracing::warn!(
            "{topic}-{partition}: aborted a transaction of producer {producer}, open since offset {since}: no coordinator knows it"
        );
    } else {
        // It is reported again.
        tracing::debug!("{topic}-{partition}: a transaction of producer {producer} cannot be aborted yet: {outcome}");
    }
}

/// Partitions for which a coordinator will send a marker.
#[derive(Debug, Default)]
struct Known {
    /// Of open transactions.
    open: BTreeSet<(ProducerId, String, i32)>,
    /// Of those that are ending. Their producers may have new ids already.
    ending: BTreeSet<(String, i32)>,
}

impl Known {
    fn awaits(&self, cell: &Cell, open: &OpenTxn) -> bool {
        let place = (cell.topic.to_string(), cell.partition.0);
        self.ending.contains(&place) || self.open.contains(&(open.producer_id, place.0, place.1))
    }

    /// Has every coordinator say what it knows of these producers: an error if one does not.
    async fn ask(node: &ReplicaNode, links: &NodeLinks, producers: &BTreeSet<ProducerId>) -> Result<Known, ClientError> {
        let image = node.quorum.image();
        let mut known = Known::default();
        for coordinator in coordinators(&image)? {
            let address = endpoints::inter_broker(&image, &node.config, coordinator)
                .ok_or_else(|| ClientError::Incomplete(format!("broker {coordinator} has not said where it is")))?;
            known.add(links, &address, producers).await?;
        }
        Ok(known)
    }

    async fn add(&mut self, links: &NodeLinks, address: &str, producers: &BTreeSet<ProducerId>) -> Result<(), ClientError> {
        use TransactionStatus::{Ongoing, PrepareAbort, PrepareCommit};
        let connection = links.open(address).await?;
        // Whoever is no broker in the other's eyes gets shorter lists without an error, and would abort what is alive. This question says so.
        let allowed = connection.call(&AddPartitionsToTxnRequest::default()).await?;
        ClientError::check(allowed.error_code, None)?;
        let open = ListTransactionsRequest {
            state_filters: vec![Ongoing.name().to_owned()],
            producer_id_filters: producers.iter().map(|id| id.0).collect(),
            ..ListTransactionsRequest::default()
        };
        let ending = ListTransactionsRequest {
            state_filters: [PrepareCommit, PrepareAbort].map(|state| state.name().to_owned()).into(),
            ..ListTransactionsRequest::default()
        };
        let mut ids = BTreeSet::new();
        // In this order: one that ends in between is in the second list.
        for request in [open, ending] {
            let listed = connection.call(&request).await?;
            ClientError::check(listed.error_code, None)?;
            ids.extend(listed.transaction_states.into_iter().map(|state| state.transactional_id));
        }
        let ids: Vec<String> = ids.into_iter().collect();
        for ids in ids.chunks(limits::TRANSACTIONS_PER_QUESTION_MAX) {
            let request = DescribeTransactionsRequest {
                transactional_ids: ids.to_vec(),
                ..DescribeTransactionsRequest::default()
            };
            for state in connection.call(&request).await?.transaction_states {
                match ErrorCode::from_code(state.error_code) {
                    ErrorCode::None => {}
                    // It has been forgotten since.
                    ErrorCode::TransactionalIdNotFound => continue,
                    error => return Err(ClientError::refused(error.code(), None)),
                }
                let is_open = state.transaction_state == Ongoing.name();
                for topic in state.topics {
                    for partition in topic.partitions {
                        if is_open {
                            self.open.insert((ProducerId(state.producer_id), topic.topic.clone(), partition));
                        } else {
                            self.ending.insert((topic.topic.clone(), partition));
                        }
                    }
                }
            }
        }
        Ok(())
    }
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
