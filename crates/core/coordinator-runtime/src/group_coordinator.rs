//! The group coordinator: routes each request to the shard that owns its group.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use dohle_controller_runtime::ControllerClient;
use dohle_coordinator::{Assignor, Caller, Cluster, ConsumerGroupConfig, GroupAction, GroupConfig, GroupRequest, GroupShard, Producer};
use dohle_metadata::delta::Delta;
use dohle_metadata::image::ClusterImage;
use dohle_metadata::topic_name;
use dohle_node_config::config::Settings;
use dohle_node_config::memory;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::Offset;
use dohle_protocol::messages::offset_commit::OffsetCommitRequest;
use dohle_replication_runtime::{LocalReplica, MarkerError, ProduceError, ReplicaNode, TransactionEnd, TransactionalCommitter};
use dohle_service::clock;
use parking_lot::Mutex;

use crate::cluster_view::{ImageView, affects_assignments};
use crate::coordinator_topic::CoordinatorTopic;
use crate::group_monitor::GroupMonitor;
use crate::interventions;
use crate::limit_warnings::LimitWarnings;
use crate::metrics::groups::GroupMetrics;
use crate::parked_marker::Committed;
use crate::pending_reply::PendingReply;
use crate::protocol_gate::ProtocolGate;
use crate::shard_services::{Environment, ShardId};
use crate::shard_table::ShardTable;
use crate::share::{ShareStateClient, StateWorker};
use crate::{limits, parked_effects};

/// The response to a group request, or a coordinator error.
pub type GroupResult = parked_effects::ShardResult<GroupShard>;

pub struct GroupCoordinator {
    pub shards: ShardTable<GroupShard>,
    pub protocols: ProtocolGate,
    pub(super) metrics: Arc<GroupMetrics>,
    pub(super) monitor: Arc<GroupMonitor>,
    /// The metadata that this broker has applied, and so agrees with its ACLs. Shards are loaded with it.
    cluster: Arc<Mutex<Cluster>>,
}

struct GroupEnvironment {
    cluster: Arc<Mutex<Cluster>>,
    node: Arc<ReplicaNode>,
    metrics: Arc<GroupMetrics>,
    monitor: Arc<GroupMonitor>,
    share_state: StateWorker,
    limit_warnings: LimitWarnings,
}

impl fmt::Debug for GroupEnvironment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("groups")
    }
}

impl Environment<GroupShard> for GroupEnvironment {
    fn config(&self, _: &LocalReplica) -> GroupConfig {
        group_config(&self.node.settings.load(), self.cluster.lock().clone())
    }

    fn load_chunk_bytes(&self) -> usize {
        self.node.settings.load().groups.topic.load_buffer_bytes
    }

    fn act(&self, shard_id: ShardId, action: GroupAction, outcome: Result<(), ErrorCode>) {
        match action {
            GroupAction::ShareState(work) => self.share_state.start(shard_id, work, outcome),
            GroupAction::RecordTooLarge {
                group_id,
                members,
                bytes,
                bytes_max,
            } => self.limit_warnings.group_too_large(&group_id, members, bytes, bytes_max),
            GroupAction::MemberMemoryExhausted { group_id } => self.limit_warnings.member_memory_exhausted(&group_id),
            GroupAction::PartitionsLeftOut { group_id, partitions } => tracing::error!(
                group = ?group_id,
                partitions,
                "partitions are not assigned: a member's assignment would exceed max.message.bytes of __consumer_offsets (add members), \
                 or the coordinator has no memory left for members"
            ),
        }
    }

    fn count(&self, machine: &mut GroupShard) {
        self.metrics.counted(machine.take_counters());
    }

    fn decided(&self, machine: &mut GroupShard, has_records: bool) {
        for expired in machine.take_expiries() {
            let intervention = interventions::of_expiry(expired);
            self.node.services.interventions.record(intervention, clock::steady_ms());
        }
        let events = machine.take_events();
        if has_records || !events.is_empty() {
            self.monitor.on_activity(events);
        }
    }

    fn skipped(&self, partition: i32, offset: Offset) {
        self.metrics.skipped(partition, offset);
    }

    fn loaded(&self, elapsed: Duration) {
        self.metrics.loaded(elapsed);
        self.monitor.on_activity(Vec::new());
    }
}

impl GroupCoordinator {
    pub fn new(node: Arc<ReplicaNode>, controller: Arc<ControllerClient>, share_state: Arc<ShareStateClient>) -> Arc<GroupCoordinator> {
        let monitor = Arc::new(GroupMonitor::new(Arc::clone(&node), Arc::clone(&share_state)));
        Arc::new_cyclic(|groups| GroupCoordinator::with_worker(node, controller, monitor, StateWorker::new(groups, share_state)))
    }

    fn with_worker(
        node: Arc<ReplicaNode>,
        controller: Arc<ControllerClient>,
        monitor: Arc<GroupMonitor>,
        share_state: StateWorker,
    ) -> GroupCoordinator {
        let metrics = Arc::new(GroupMetrics::default());
        let cluster = Arc::default();
        let environment = Arc::new(GroupEnvironment {
            cluster: Arc::clone(&cluster),
            node: Arc::clone(&node),
            metrics: Arc::clone(&metrics),
            monitor: Arc::clone(&monitor),
            share_state,
            limit_warnings: LimitWarnings::default(),
        });
        let topic = CoordinatorTopic::new(
            topic_name::CONSUMER_OFFSETS,
            |settings| &settings.groups.topic,
            Arc::clone(&node),
            controller,
        );
        GroupCoordinator {
            cluster,
            protocols: ProtocolGate::new(Arc::clone(&node)),
            shards: ShardTable::new(node, topic, environment, memory::budget(limits::GROUP_MEMBER_BYTES_MAX)),
            metrics,
            monitor,
        }
    }

    /// Loads the shards that this broker leads at startup. `image` is as of `offset` in the metadata log.
    pub fn start(&self, image: &Arc<ClusterImage>, offset: Offset) {
        self.publish_view(image, Some(offset));
        self.shards.update_leadership(image);
    }

    /// Called after this broker has applied a metadata change. Groups look at the new view when their members next send a heartbeat.
    pub fn on_metadata_update(&self, image: &Arc<ClusterImage>, offset: Offset, delta: &Delta) {
        self.monitor.on_metadata_update(delta);
        let cluster = self.publish_view(image, affects_assignments(delta).then_some(offset));
        self.shards.update_with_view(image, delta, Some(cluster));
    }

    /// Without `version`, the view keeps that of the one before.
    fn publish_view(&self, image: &Arc<ClusterImage>, version: Option<Offset>) -> Cluster {
        let mut cluster = self.cluster.lock();
        *cluster = Cluster::new(ImageView {
            image: Arc::clone(image),
            settings: self.shards.node.settings.load_full(),
            version: version.map_or(cluster.version(), |offset| offset.0),
        });
        cluster.clone()
    }

    /// Submits the request to the group's shard and waits for the response. The request is processed when this future is first polled.
    pub async fn ask(&self, caller: &Caller, group: &str, request: GroupRequest) -> GroupResult {
        self.begin(caller, group, request)?.response().await
    }

    /// Like [`GroupCoordinator::ask`], but rejects an empty group id.
    pub async fn ask_named(&self, caller: &Caller, group: &str, request: GroupRequest) -> GroupResult {
        if group.is_empty() {
            return Err(ErrorCode::InvalidGroupId);
        }
        self.ask(caller, group, request).await
    }

    /// Submits the request without waiting for the response.
    pub fn begin(&self, caller: &Caller, group: &str, request: GroupRequest) -> Result<PendingReply<GroupShard>, ErrorCode> {
        self.shards.for_key(group)?.ask(caller, request)
    }

    /// Commits offsets in a transaction. [`ProduceError::Unverified`] means that the transaction coordinator must first verify that the
    /// group is part of it.
    pub fn begin_in_transaction(
        &self,
        caller: &Caller,
        committer: TransactionalCommitter,
        commit: OffsetCommitRequest,
    ) -> Result<PendingReply<GroupShard>, ProduceError> {
        let shard = self.shards.for_key(&commit.group_id)?;
        let (id, epoch) = committer.producer;
        let request = GroupRequest::CommitInTransaction(Producer { id, epoch }, commit);
        shard.ask_in_transaction(caller, request, committer)
    }

    /// Submits the request to all shards. Returns the first error.
    pub fn begin_on_all_shards(&self, caller: &Caller, request: &GroupRequest) -> Result<Vec<PendingReply<GroupShard>>, ErrorCode> {
        self.shards.ask_all(caller, request)
    }

    /// Writes a transaction marker to one partition of `__consumer_offsets`.
    pub(super) fn end_transaction(&self, partition: i32, end: &TransactionEnd) -> Result<Committed, MarkerError> {
        self.shards.for_partition(partition)?.end_transaction(end)
    }
}

fn group_config(all: &Settings, cluster: Cluster) -> GroupConfig {
    let (settings, protocols) = (&all.groups, &all.group_protocols);
    let ms = |duration: Duration| i64::try_from(duration.as_millis()).unwrap_or(i64::MAX);
    GroupConfig {
        session_timeout_ms_min: settings.session_timeout_ms_min,
        session_timeout_ms_max: settings.session_timeout_ms_max,
        initial_rebalance_delay_ms: settings.initial_rebalance_delay_ms,
        group_size_max: settings.size_max,
        offset_metadata_bytes_max: settings.offset_metadata_bytes_max,
        offsets_retention_ms: ms(settings.offsets_retention),
        offsets_retention_check_interval_ms: ms(settings.offsets_retention_check_interval),
        groups_max: limits::GROUPS_PER_SHARD_MAX,
        offsets_max: limits::OFFSETS_PER_SHARD_MAX,
        consumer: ConsumerGroupConfig {
            assignors: protocols
                .consumer_assignors
                .iter()
                .filter_map(|name| Assignor::named(name))
                .collect(),
            allows_upgrade: protocols.allows_upgrade,
            allows_downgrade: protocols.allows_downgrade,
        },
        differences: all.differences,
        cluster,
        // The batch size limit is set when a shard is loaded.
        ..GroupConfig::default()
    }
}
