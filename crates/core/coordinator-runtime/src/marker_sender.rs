//! Allocates producer ids and writes transaction markers for the transaction coordinator.
//!
//! Markers for partitions that this broker leads are written directly; the others are sent to their leaders ([`marker_channel`]). The shard
//! gets a result for every partition, and retries those that failed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dohle_controller_runtime::{NodeConnections, ProducerIds};
use dohle_coordinator::Producer;
use dohle_coordinator::txn::{MarkerResult, Partitions, Protocol, TopicPartition, TxnAction, TxnRequest};
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{BrokerId, PartitionIndex};
use dohle_protocol::messages::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerResult, WritableTxnMarkerTopic};
use dohle_replication::Marker;
use dohle_replication_runtime::{ReplicaNode, TransactionEnd};
use futures_util::FutureExt;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::group_coordinator::GroupCoordinator;
use crate::marker_channel::MarkerChannel;
use crate::pending_actions::PendingAction;
use crate::shard_services::ShardId;
use crate::transaction_coordinator::TransactionCoordinator;
use crate::transaction_markers::EndedTransaction;
use crate::{limits, marker_channel, transaction_markers};

/// Markers of transaction version 2 have an epoch of their own (KIP-1228).
const OWN_EPOCH_VERSION: i8 = 2;

pub struct MarkerSender {
    pub(super) node: Arc<ReplicaNode>,
    groups: Arc<GroupCoordinator>,
    transactions: Arc<TransactionCoordinator>,
    producer_ids: Arc<ProducerIds>,
    pub(super) peers: NodeConnections,
    /// One for each other broker that has led a partition of a transaction.
    channels: Mutex<BTreeMap<BrokerId, Arc<MarkerChannel>>>,
}

/// The marker of a transaction, for some of its partitions.
#[derive(Debug, Clone)]
pub(super) struct PendingMarker {
    shard_id: ShardId,
    id: String,
    pub(super) producer: Producer,
    committed: bool,
    protocol: Protocol,
    decided_ms: Option<i64>,
    partitions: Partitions,
}

impl MarkerSender {
    pub fn new(
        node: Arc<ReplicaNode>,
        groups: Arc<GroupCoordinator>,
        transactions: Arc<TransactionCoordinator>,
        producer_ids: Arc<ProducerIds>,
        peers: NodeConnections,
    ) -> MarkerSender {
        MarkerSender {
            node,
            groups,
            transactions,
            producer_ids,
            peers,
            channels: Mutex::default(),
        }
    }

    pub async fn run(self: Arc<MarkerSender>, stop: CancellationToken) {
        while let Some(actions) = stop.run_until_cancelled(self.transactions.actions.take()).await {
            actions.into_iter().for_each(|pending| self.execute(pending));
        }
    }

    fn execute(self: &Arc<MarkerSender>, PendingAction { shard_id, action, outcome }: PendingAction) {
        // A marker that followed those of a later load could end the producer's next transaction.
        if self.transactions.shards.for_load(shard_id).is_none() {
            return;
        }
        match action {
            TxnAction::AllocateProducerId => {
                let sender = Arc::clone(self);
                self.spawn(async move {
                    let fresh = sender.producer_ids.next().await.ok();
                    sender.submit(shard_id, TxnRequest::ProducerId(fresh.map(|id| id.0)));
                });
            }
            // The coordinator logs it itself.
            TxnAction::ReportEviction(_) | TxnAction::ReportRecordTooLarge { .. } => {}
            TxnAction::WriteMarkers {
                id,
                producer,
                committed,
                protocol,
                decided_ms,
                partitions,
            } => {
                let pending = PendingMarker {
                    shard_id,
                    id,
                    producer,
                    committed,
                    protocol,
                    decided_ms,
                    partitions: partitions.into_iter().collect(),
                };
                match outcome {
                    Ok(()) => self.send(&pending),
                    Err(error) => self.on_error(&pending, error),
                }
            }
        }
    }

    /// Splits the partitions by leader, and sends each leader its part.
    fn send(self: &Arc<MarkerSender>, pending: &PendingMarker) {
        let image = self.node.quorum.image();
        let mut by_leader: BTreeMap<BrokerId, Partitions> = BTreeMap::new();
        let mut gone = Vec::new();
        for partition in pending.partitions.iter() {
            match image.partition(&partition.topic, PartitionIndex(partition.partition)) {
                Some(found) => by_leader.entry(found.leader).or_default().insert(partition),
                // It existed when it was added to the transaction.
                None => gone.push((partition, MarkerResult::TopicGone)),
            }
        }
        self.report(pending, gone);
        for (leader, partitions) in by_leader {
            let pending = pending.part(partitions);
            if leader.is_none() {
                self.on_error(&pending, ErrorCode::LeaderNotAvailable);
            } else if leader == self.node.services.me {
                self.write(pending);
            } else {
                self.channel(leader).send(pending);
            }
        }
    }

    fn write(self: &Arc<MarkerSender>, pending: PendingMarker) {
        let sender = Arc::clone(self);
        let mut writing = Box::pin(async move {
            // Treat it as if it arrived on a new connection.
            let ended = pending.ended(sender.node.services.connections.next());
            match transaction_markers::write_markers(&sender.node.replicas, &sender.groups, &[ended], limits::MARKER_COMMIT_WAIT_MAX).await
            {
                Ok(outcomes) => {
                    let results = pending.partitions.iter().zip(outcomes);
                    sender.report(&pending, results.map(|(partition, error)| (partition, result_of(error))).collect());
                }
                Err(_) => sender.on_error(&pending, ErrorCode::NetworkException),
            }
        });
        // Spawn a task only if the write has to wait.
        if (&mut writing).now_or_never().is_none() {
            self.spawn(writing);
        }
    }

    fn channel(self: &Arc<MarkerSender>, leader: BrokerId) -> Arc<MarkerChannel> {
        let mut channels = self.channels.lock();
        let channel = channels.entry(leader).or_insert_with(|| {
            let channel = Arc::new(MarkerChannel::new(leader));
            self.spawn(marker_channel::run(Arc::clone(self), Arc::clone(&channel)));
            channel
        });
        Arc::clone(channel)
    }

    /// Reports the results for one transaction from a leader's response, in which each producer id occurs at most once.
    ///
    /// If the leader `has_waited` for the whole time allowed, the partitions that timed out are not reported. Their marker is returned.
    pub(super) fn on_response(
        &self,
        pending: &PendingMarker,
        results: &[WritableTxnMarkerResult],
        has_waited: bool,
    ) -> Option<PendingMarker> {
        let of_producer = results.iter().filter(|result| result.producer_id == pending.producer.id.0);
        let mut codes: BTreeMap<(&str, i32), i16> = BTreeMap::new();
        for topic in of_producer.flat_map(|result| &result.topics) {
            let partitions = topic.partitions.iter();
            codes.extend(partitions.map(|partition| ((topic.name.as_str(), partition.partition_index), partition.error_code)));
        }
        let results = pending.partitions.iter().map(|partition| {
            let code = codes.get(&(partition.topic.as_str(), partition.partition));
            let error = code.map_or(ErrorCode::UnknownServerError, |code| ErrorCode::from_code(*code));
            (partition, result_of(error))
        });
        let is_slow =
            |(_, result): &(TopicPartition, MarkerResult)| has_waited && *result == MarkerResult::Refused(ErrorCode::RequestTimedOut);
        let (slow, known): (Vec<_>, Vec<_>) = results.partition(is_slow);
        self.report(pending, known);
        (!slow.is_empty()).then(|| pending.part(slow.into_iter().map(|(partition, _)| partition).collect()))
    }

    /// Whether the load of the shard that asked for this marker still exists.
    pub(super) fn is_wanted(&self, pending: &PendingMarker) -> bool {
        self.transactions.shards.for_load(pending.shard_id).is_some()
    }

    /// Reports the same error for all partitions: none is known to have the marker.
    pub(super) fn on_error(&self, pending: &PendingMarker, error: ErrorCode) {
        let results = pending.partitions.iter().map(|partition| (partition, MarkerResult::Refused(error)));
        self.report(pending, results.collect());
    }

    fn report(&self, pending: &PendingMarker, results: Vec<(TopicPartition, MarkerResult)>) {
        if !results.is_empty() {
            let request = TxnRequest::Markers {
                id: pending.id.clone(),
                producer: pending.producer,
                results,
            };
            self.submit(pending.shard_id, request);
        }
    }

    /// If the shard was unloaded the result is dropped: the next load requests everything again.
    fn submit(&self, shard_id: ShardId, request: TxnRequest) {
        let submitted = self
            .transactions
            .shards
            .for_partition(shard_id.partition)
            .and_then(|shard| shard.submit_result(shard_id, request));
        if let Err(error) = submitted {
            tracing::debug!(shard = shard_id.partition, %error, "dropped a result: the transaction coordinator was unloaded");
        }
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.transactions.shards.spawn(task);
    }
}

impl PendingMarker {
    /// The same marker for a subset of the partitions.
    fn part(&self, partitions: Partitions) -> PendingMarker {
        PendingMarker {
            id: self.id.clone(),
            partitions,
            ..*self
        }
    }

    fn has_own_epoch(&self) -> bool {
        self.protocol == Protocol::V2
    }

    /// For a write to local partitions.
    fn ended(&self, connection: u64) -> EndedTransaction {
        let marker = Marker {
            producer_id: self.producer.id,
            epoch: self.producer.epoch,
            coordinator_epoch: self.shard_id.leader_epoch.0,
            has_own_epoch: self.has_own_epoch(),
            connection,
        };
        let of_topic = |(topic, partitions): (&str, &BTreeSet<i32>)| (topic.to_owned(), partitions.iter().copied().collect());
        EndedTransaction {
            end: TransactionEnd {
                marker,
                committed: self.committed,
                decided_ms: self.decided_ms,
                only: None,
            },
            partitions: self.partitions.by_topic().map(of_topic).collect(),
        }
    }

    pub(super) fn marker(&self) -> WritableTxnMarker {
        let of_topic = |(name, partitions): (&str, &BTreeSet<i32>)| WritableTxnMarkerTopic {
            name: name.to_owned(),
            partition_indexes: partitions.iter().copied().collect(),
            ..WritableTxnMarkerTopic::default()
        };
        WritableTxnMarker {
            producer_id: self.producer.id.0,
            producer_epoch: self.producer.epoch.0,
            transaction_result: self.committed,
            topics: self.partitions.by_topic().map(of_topic).collect(),
            coordinator_epoch: self.shard_id.leader_epoch.0,
            transaction_version: if self.has_own_epoch() { OWN_EPOCH_VERSION } else { 0 },
            unknown_tagged_fields: self.decided_ms.map(transaction_markers::with_decision_time).unwrap_or_default(),
        }
    }
}

fn result_of(error: ErrorCode) -> MarkerResult {
    match error {
        ErrorCode::None => MarkerResult::Written,
        error => MarkerResult::Refused(error),
    }
}
