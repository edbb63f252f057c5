//! The transaction coordinator: routes each request to the shard that owns its transactional id, and queues the shards' actions.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dohle_controller_runtime::ControllerClient;
use dohle_coordinator::txn::{Partitions, TxnAction, TxnConfig, TxnRequest, TxnResponse, TxnShard};
use dohle_metadata::image::ClusterImage;
use dohle_metadata::topic_name;
use dohle_network::RequestContext;
use dohle_node_config::config::Settings;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{BrokerId, Offset, PartitionIndex};
use dohle_replication_runtime::{LocalReplica, ReplicaNode};
use dohle_service::clock;
use parking_lot::Mutex;

use crate::coordinator_topic::CoordinatorTopic;
use crate::interventions::TransactionalClients;
use crate::limit_warnings::LimitWarnings;
use crate::limits;
use crate::metrics::transactions::TransactionMetrics;
use crate::pending_actions::{PendingAction, PendingActions};
use crate::shard_runtime::INTERNAL_CALLER;
use crate::shard_services::{Environment, ShardId};
use crate::shard_table::ShardTable;

pub struct TransactionCoordinator {
    pub shards: ShardTable<TxnShard>,
    pub(super) controller: Arc<ControllerClient>,
    pub(super) actions: Arc<PendingActions>,
    pub(super) metrics: Arc<TransactionMetrics>,
    clients: Arc<Mutex<TransactionalClients>>,
}

struct TransactionEnvironment {
    node: Arc<ReplicaNode>,
    actions: Arc<PendingActions>,
    metrics: Arc<TransactionMetrics>,
    clients: Arc<Mutex<TransactionalClients>>,
    /// When the limit of transactional ids was last logged.
    limit_logged: Mutex<Option<Instant>>,
    limit_warnings: LimitWarnings,
}

impl fmt::Debug for TransactionEnvironment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("transactions")
    }
}

impl TransactionEnvironment {
    fn report_eviction(&self, partition: i32, evicted: usize) {
        self.metrics.evicted(evicted);
        let limit = self.node.settings.load().transactions.ids_per_partition_max;
        let what = match evicted {
            0 => "refused a new transactional id, because all others have a transaction open",
            _ => "evicted the oldest finished transactional ids before their expiration",
        };
        let mut logged = self.limit_logged.lock();
        if logged.is_none_or(|at| at.elapsed() >= limits::TRANSACTIONAL_ID_WARNING_INTERVAL) {
            *logged = Some(Instant::now());
            tracing::warn!(
                "{}-{partition} has reached transactional.id.max.per.partition={limit}: {what}. Raise the limit, or lower \
                 transactional.id.expiration.ms",
                topic_name::TRANSACTION_STATE
            );
        }
    }
}

impl Environment<TxnShard> for TransactionEnvironment {
    fn config(&self, replica: &LocalReplica) -> TxnConfig {
        TxnConfig {
            complete_from: complete_from(&self.node.quorum.image(), replica).unwrap_or(Offset::ZERO),
            newest_connection: self.node.services.connections.newest(),
            ..transaction_config(&self.node.settings.load())
        }
    }

    fn load_chunk_bytes(&self) -> usize {
        self.node.settings.load().transactions.topic.load_buffer_bytes
    }

    fn act(&self, shard_id: ShardId, action: TxnAction, outcome: Result<(), ErrorCode>) {
        match action {
            TxnAction::ReportEviction(evicted) => self.report_eviction(shard_id.partition, evicted),
            TxnAction::ReportRecordTooLarge { id, bytes } => self.limit_warnings.transaction_too_large(&id, bytes),
            action => self.actions.push(PendingAction { shard_id, action, outcome }),
        }
    }

    fn count(&self, _: &mut TxnShard) {}

    fn decided(&self, machine: &mut TxnShard, _has_records: bool) {
        for aborted in machine.take_aborts() {
            let intervention = self.clients.lock().describe(aborted);
            self.node.services.interventions.record(intervention, clock::steady_ms());
        }
    }

    fn skipped(&self, partition: i32, offset: Offset) {
        self.metrics.skipped(partition, offset);
    }

    fn loaded(&self, elapsed: Duration) {
        self.metrics.loaded(elapsed);
    }
}

impl TransactionCoordinator {
    pub fn new(node: Arc<ReplicaNode>, controller: Arc<ControllerClient>) -> TransactionCoordinator {
        let actions = Arc::new(PendingActions::default());
        let metrics = Arc::new(TransactionMetrics::default());
        let clients = Arc::default();
        let environment = Arc::new(TransactionEnvironment {
            clients: Arc::clone(&clients),
            node: Arc::clone(&node),
            actions: Arc::clone(&actions),
            metrics: Arc::clone(&metrics),
            limit_logged: Mutex::default(),
            limit_warnings: LimitWarnings::default(),
        });
        let topic = CoordinatorTopic::new(
            topic_name::TRANSACTION_STATE,
            |settings| &settings.transactions.topic,
            Arc::clone(&node),
            Arc::clone(&controller),
        );
        TransactionCoordinator {
            shards: ShardTable::new(node, topic, environment, 0),
            controller,
            actions,
            metrics,
            clients,
        }
    }

    /// Remembers the client whose InitProducerId has succeeded, to name it if one of its transactions is aborted.
    pub fn on_initialized(&self, id: &str, ctx: &RequestContext) {
        self.clients.lock().insert(id, ctx);
    }

    /// The coordinator of a transactional id according to `image`. `__transaction_state` is created if it does not exist.
    pub fn coordinator_of(&self, image: &ClusterImage, id: &str) -> Result<BrokerId, ErrorCode> {
        self.shards.coordinator_of(image, id)
    }

    /// Submits the request to the id's shard and waits for the response. The request is processed when this future is first polled.
    pub async fn ask(&self, id: &str, request: TxnRequest) -> Result<TxnResponse, ErrorCode> {
        let shard = self.shards.for_key(id)?;
        if let TxnRequest::AddPartitions { partitions, .. } = &request
            && !self.exist(partitions)
        {
            // Markers could never be written to them.
            return Ok(TxnResponse::AddPartitions(ErrorCode::UnknownTopicOrPartition));
        }
        shard.ask(&INTERNAL_CALLER, request)?.response().await
    }

    /// Submits the request to all shards on this broker. Fails if any shard does, because the caller may abort a transaction that no
    /// response lists.
    pub async fn ask_all(&self, request: &TxnRequest) -> Result<Vec<TxnResponse>, ErrorCode> {
        // The shard is about to be reloaded, or the metadata are still being applied.
        let not_yet = |error| match error {
            ErrorCode::NotCoordinator => ErrorCode::CoordinatorLoadInProgress,
            error => error,
        };
        let mut responses = Vec::new();
        for shard in self.shards.all_led().map_err(not_yet)? {
            let pending = shard.ask(&INTERNAL_CALLER, request.clone()).map_err(not_yet)?;
            responses.push(pending.response().await.map_err(not_yet)?);
        }
        Ok(responses)
    }

    fn exist(&self, partitions: &Partitions) -> bool {
        let image = self.shards.node.quorum.image();
        let exists = |topic: &str, partition: i32| image.partition(topic, PartitionIndex(partition)).is_some();
        let mut topics = partitions.by_topic();
        topics.all(|(topic, indexes)| indexes.iter().all(|index| exists(topic, *index)))
    }
}

/// The offset at which the log went on after the last election that may have lost records.
fn complete_from(image: &ClusterImage, replica: &LocalReplica) -> Option<Offset> {
    let partition = image.partition(&replica.topic, replica.partition)?;
    // The election of a sole replica always counts as clean.
    let may_have_lost_its_end = partition.replicas.len() == 1 && !replica.always_syncs();
    let epoch = partition.leader_epoch.0 - if may_have_lost_its_end { 0 } else { partition.clean_epochs };
    let start = replica.inspect(|log| {
        let first = log.epochs().entries().iter().find(|start| start.epoch.0 >= epoch);
        first.map_or(log.log_end_offset(), |start| start.start_offset)
    });
    start.ok()
}

fn transaction_config(settings: &Settings) -> TxnConfig {
    let (differences, settings) = (settings.differences, &settings.transactions);
    let ms = |duration: Duration| i64::try_from(duration.as_millis()).unwrap_or(i64::MAX);
    TxnConfig {
        timeout_ms_max: settings.timeout_ms_max,
        id_expiration_ms: ms(settings.id_expiration),
        id_expiration_check_interval_ms: ms(settings.id_expiration_check_interval),
        differences,
        ids_max: settings.ids_per_partition_max,
        // The batch size limit is set when a shard is loaded.
        ..TxnConfig::default()
    }
}
