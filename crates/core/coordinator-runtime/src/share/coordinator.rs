//! The share coordinator: routes each operation to the shard that owns its share partition, and prunes the shards' logs.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

use dohle_controller_runtime::ControllerClient;
use dohle_coordinator::share_state::{ShareKey, StateAction, StateConfig, StateOperation, StateRequest, StateResult, StateShard};
use dohle_metadata::delta::Delta;
use dohle_metadata::image::ClusterImage;
use dohle_metadata::topic_name;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{Offset, PartitionIndex, TopicId};
use dohle_replication_runtime::{LocalReplica, ReplicaNode};
use dohle_service::system;
use futures_util::future::join_all;
use prometheus_client::registry::Registry;
use tokio::runtime::Handle;
use uuid::Uuid;

use super::state_messages::StateMessage;
use crate::coordinator_topic::CoordinatorTopic;
use crate::end_offsets::EndOffsets;
use crate::limits;
use crate::metrics::groups::GroupPosition;
use crate::metrics::share::ShareStateMetrics;
use crate::shard_runtime::{INTERNAL_CALLER, Shard};
use crate::shard_services::{Environment, ShardId};
use crate::shard_table::ShardTable;

pub struct ShareCoordinator {
    pub shards: ShardTable<StateShard>,
    pub(super) metrics: Arc<ShareStateMetrics>,
}

struct ShareEnvironment {
    node: Arc<ReplicaNode>,
    coordinator: Weak<ShareCoordinator>,
    /// Actions may be released by a thread that syncs the log.
    runtime: Handle,
    metrics: Arc<ShareStateMetrics>,
}

impl fmt::Debug for ShareEnvironment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("share state")
    }
}

impl Environment<StateShard> for ShareEnvironment {
    fn config(&self, _: &LocalReplica) -> StateConfig {
        let settings = self.node.settings.load();
        let share = &settings.group_protocols.share;
        StateConfig {
            updates_per_snapshot: share.updates_per_snapshot,
            prune_interval_ms: i64::try_from(share.prune_interval.as_millis()).unwrap_or(i64::MAX),
            ..StateConfig::default()
        }
    }

    fn load_chunk_bytes(&self) -> usize {
        self.node.settings.load().group_protocols.share.topic.load_buffer_bytes
    }

    fn act(&self, shard_id: ShardId, action: StateAction, outcome: Result<(), ErrorCode>) {
        if let (Some(coordinator), Ok(())) = (self.coordinator.upgrade(), outcome) {
            let tracked = coordinator.shards.services.tasks.token();
            // The caller may be a thread of the committer.
            let _runtime = self.runtime.enter();
            system::spawn_blocking(move || {
                coordinator.execute(shard_id, action);
                drop((coordinator, tracked));
            });
        }
    }

    fn count(&self, _: &mut StateShard) {}

    fn skipped(&self, partition: i32, _: Offset) {
        self.metrics.skipped(partition);
    }

    fn loaded(&self, elapsed: Duration) {
        self.metrics.loaded(elapsed);
    }
}

impl ShareCoordinator {
    pub fn new(node: Arc<ReplicaNode>, controller: Arc<ControllerClient>) -> Arc<ShareCoordinator> {
        let metrics = Arc::new(ShareStateMetrics::default());
        let topic = CoordinatorTopic::new(
            topic_name::SHARE_GROUP_STATE,
            |settings| &settings.group_protocols.share.topic,
            Arc::clone(&node),
            controller,
        );
        Arc::new_cyclic(|coordinator| {
            let environment = Arc::new(ShareEnvironment {
                node: Arc::clone(&node),
                coordinator: Weak::clone(coordinator),
                runtime: Handle::current(),
                metrics: Arc::clone(&metrics),
            });
            ShareCoordinator {
                shards: ShardTable::new(node, topic, environment, 0),
                metrics,
            }
        })
    }

    /// Called after this broker has applied a metadata change.
    pub fn on_metadata_update(&self, image: &ClusterImage, delta: &Delta) {
        self.shards.on_metadata_update(image, delta);
        let deleted: BTreeSet<Uuid> = delta.topics_deleted.iter().map(|topic| topic.id.0).collect();
        if !deleted.is_empty() {
            for shard in self.shards.all() {
                // A shard that is not loaded finds out at its next sweep.
                let _ = shard.submit(StateRequest::TopicsDeleted(deleted.clone()));
            }
        }
    }

    /// Handles a request of another broker. The operations for one shard are written as one batch.
    pub async fn handle<R: StateMessage>(&self, request: &R) -> R::Response {
        let operations = request.operations();
        let keys: Vec<ShareKey> = operations.iter().map(|(key, _)| key.clone()).collect();
        let mut results: Vec<StateResult> = vec![Ok(None); keys.len()];
        let image = self.shards.node.quorum.image();
        // Each shard with its operations, and their indexes in the request.
        let mut by_shard = BTreeMap::new();
        for (index, (key, operation)) in operations.into_iter().enumerate() {
            let shard = self.shards.for_key(&key.to_string());
            match shard.and_then(|shard| check_partition(&image, &key).map(|()| shard)) {
                Ok(shard) => {
                    let batch = by_shard.entry(shard.replica.partition.0).or_insert((shard, Vec::new(), Vec::new()));
                    batch.1.push(index);
                    batch.2.push((key, operation));
                }
                Err(error) => results[index] = Err(error.into()),
            }
        }
        let batches = by_shard.into_values();
        let batches = batches.map(|(shard, indexes, operations)| async move { (indexes, self.run(&shard, operations).await) });
        for (indexes, of_shard) in join_all(batches).await {
            indexes
                .into_iter()
                .zip(of_shard)
                .for_each(|(index, result)| results[index] = result);
        }
        R::response(keys.into_iter().zip(results).collect())
    }

    /// Returns a result for each operation.
    pub(super) async fn run(&self, shard: &Arc<Shard<StateShard>>, operations: Vec<(ShareKey, StateOperation)>) -> Vec<StateResult> {
        let count = operations.len();
        let writes = operations.iter().filter(|(_, it)| matches!(it, StateOperation::Write(_))).count();
        self.metrics.submitted(writes);
        let response = match shard.ask(&INTERNAL_CALLER, StateRequest::Operations(operations)) {
            Ok(pending) => pending.response().await,
            Err(error) => Err(error),
        };
        response.unwrap_or_else(|error| vec![Err(error.into()); count])
    }

    pub fn register_metrics(&self, registry: &mut Registry) {
        self.metrics.register(registry);
    }

    /// Sets the gauges for a scrape.
    pub async fn update_metrics(self: &Arc<Self>, end_offsets: &EndOffsets) {
        let coordinator = Arc::clone(self);
        let (partitions, positions) = system::spawn_blocking(move || coordinator.positions()).await.unwrap_or_default();
        let lags = end_offsets.lags(&positions).await;
        self.metrics.set(partitions, lags.into_iter());
    }

    /// The number of share partitions, and for each its start offset plus the records that are settled beyond it.
    fn positions(&self) -> (usize, Vec<GroupPosition>) {
        let mut partitions = 0;
        let mut settled: Vec<(ShareKey, i64)> = Vec::new();
        for shard in self.shards.all() {
            shard.inspect(|machine| {
                partitions += machine.states().len();
                let states = machine.states();
                let shown = states.filter(|(key, state)| state.start_offset >= 0 && key.group.len() <= limits::GROUP_LABEL_BYTES_MAX);
                for (key, state) in shown.take(limits::GROUP_LAGS_PER_SCRAPE_MAX - settled.len()) {
                    let complete = i64::from(state.delivery_complete_count.max(0));
                    settled.push((key.clone(), state.start_offset.saturating_add(complete)));
                }
            });
        }
        let image = self.shards.node.quorum.image();
        let positions = settled.into_iter().filter_map(|(key, offset)| {
            Some(GroupPosition {
                group: key.group.to_string(),
                topic: image.topic_by_id(TopicId(key.topic_id))?.name.to_string(),
                partition: key.partition,
                offset,
            })
        });
        (partitions, positions.collect())
    }

    /// Blocks.
    fn execute(&self, shard_id: ShardId, action: StateAction) {
        let Some(shard) = self.shards.for_load(shard_id) else { return };
        match action {
            StateAction::Prune(offset) => match shard.replica.delete_records(Some(offset)) {
                Ok(_) | Err(ErrorCode::NotLeaderOrFollower) => {}
                Err(error) => tracing::warn!(shard = shard_id.partition, %error, "failed to prune {}", topic_name::SHARE_GROUP_STATE),
            },
            StateAction::CheckTopics(mut topics) => {
                let image = self.shards.node.quorum.image();
                topics.retain(|id| image.topic_by_id(TopicId(*id)).is_none());
                if !topics.is_empty() {
                    let _ = shard.submit_result(shard_id, StateRequest::TopicsDeleted(topics));
                }
            }
        }
    }
}

/// A negative partition passes: the shard has a more precise error for it.
pub(super) fn check_partition(image: &ClusterImage, key: &ShareKey) -> Result<(), ErrorCode> {
    let topic = image.topic_by_id(TopicId(key.topic_id));
    if key.partition < 0 || topic.is_some_and(|topic| topic.partitions.get(&PartitionIndex(key.partition)).is_some()) {
        return Ok(());
    }
    Err(ErrorCode::UnknownTopicOrPartition)
}
