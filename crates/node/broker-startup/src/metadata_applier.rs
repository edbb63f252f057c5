//! Applies metadata changes to this node: opens, deletes and configures partitions, and updates dynamic configuration, ACLs and quotas.

pub(crate) mod assignments;
mod possible_losses;

use std::sync::Arc;
use std::time::Duration;

use dohle_broker::cluster_history::{self, ClusterHistory};
use dohle_broker::metrics::kafka_counters::KafkaCounters;
use dohle_controller_runtime::ControllerClient;
use dohle_coordinator_runtime::{GroupCoordinator, ShareCoordinator, TransactionCoordinator};
use dohle_metadata::controller::replica_reports::reliance;
use dohle_metadata::delta::{Delta, PartitionDelta};
use dohle_metadata::image::ClusterImage;
use dohle_metadata::image::topics::{PartitionImage, TopicImage};
use dohle_metadata::topic_name;
use dohle_network::{Authorizer, Quotas};
use dohle_node_config::config::{Settings, altered, cordon};
use dohle_protocol::id::{BrokerId, PartitionIndex, TopicId};
use dohle_quorum::{Changes, MetadataChange, MetadataVersion};
use dohle_registry_runtime::SchemaRegistry;
use dohle_replication::Reliance;
use dohle_replication_runtime::{LocalReplica, ReplicaNode};
use dohle_service::{clock, system};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::limits::OFFLINE_LOG_RETRY_INTERVAL;
use assignments::Assignments;

pub(crate) struct MetadataApplier {
    pub(crate) node: Arc<ReplicaNode>,
    pub(crate) controller: Arc<ControllerClient>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) quotas: Arc<Quotas>,
    pub(crate) kafka_counters: Arc<KafkaCounters>,
    pub(crate) groups: Arc<GroupCoordinator>,
    pub(crate) transactions: Arc<TransactionCoordinator>,
    pub(crate) shares: Arc<ShareCoordinator>,
    pub(crate) schema_registry: Arc<SchemaRegistry>,
    pub(crate) history: Arc<ClusterHistory>,
}

impl MetadataApplier {
    /// Opens the partitions that are assigned to this broker at startup.
    pub(crate) async fn start(&self, start: MetadataVersion) {
        self.authorizer.on_applied(&start.image, start.offset);
        self.quotas.load(&start.image);
        altered::warn_about_ignored(&self.node.config, &start.image);
        configure_placement(&self.node, &start.image);
        let topics = start.image.topics().iter().map(|topic| &topic.name);
        self.schema_registry.validators.update(&start.image, topics);
        self.node.services.tier.applied.store(Arc::new(start.image.tiers().clone()));
        self.node.services.log_starts.update(&start.image);
        let version = start.clone();
        blocking(&self.node, move |node| {
            let assignments = Assignments::new(&version.image, &node.config);
            let delay_ms = assignments.settings("").log.file_delete_delay_ms;
            let delay = Duration::from_millis(u64::try_from(delay_ms).unwrap_or_default());
            node.configure_budgets();
            node.replicas.start(&assignments.all(), &version, delay);
            for topic in version.image.topics().iter() {
                for (index, partition) in topic.partitions.iter() {
                    // Warn of unclean recovery now: this broker's own registration after a crash may have started it, so no later delta
                    // shows it. Skip partitions with one replica, since they have no follower whose return would end the recovery.
                    let is_shared = partition.replicas.len() > 1 && partition.replicas.contains(&node.services.me);
                    if partition.recovering && is_shared && !possible_losses::was_never_written(node, &assignments, &topic.name, *index) {
                        possible_losses::warn(node, topic, *index);
                    }
                    report_for_unclean_recovery(node, topic.id, *index, partition);
                }
            }
        })
        .await;
        self.groups.start(&start.image, start.offset);
        self.transactions.shards.update_leadership(&start.image);
        self.shares.shards.update_leadership(&start.image);
        self.controller.applied_offset.advance_to(start.offset);
    }

    /// Applies every change after `applied`, until `stop`.
    pub(crate) async fn follow(self, mut applied: Arc<ClusterImage>, mut changes: Changes, stop: CancellationToken) {
        let mut before = self.node.quorum.image();
        let mut retry_at = Instant::now() + OFFLINE_LOG_RETRY_INTERVAL;
        loop {
            let change = tokio::select! {
                biased;
                () = stop.cancelled() => None,
                change = changes.recv() => change,
                () = self.node.replicas.successor_added() => {
                    blocking(&self.node, replace_directories).await;
                    retry_at = Instant::now();
                    continue;
                }
                () = tokio::time::sleep_until(retry_at), if self.node.replicas.has_logs_to_retry() => {
                    if !self.retry_offline_logs(&applied).await {
                        retry_at = Instant::now() + OFFLINE_LOG_RETRY_INTERVAL;
                    }
                    continue;
                }
            };
            let Some(change) = change else { return };
            let previous = std::mem::replace(&mut applied, Arc::clone(&change.version.image));
            let offset = change.version.offset;
            let is_awaited = change.delta.partitions.iter().any(|it| concerns_stopping_broker(&applied, it));
            if previous.balancer().draining_directories != applied.balancer().draining_directories {
                configure_placement(&self.node, &applied);
            }
            if change.delta.has_only_log_starts() {
                blocking(&self.node, move |node| apply_log_starts(node, &change)).await;
            } else if !change.delta.is_empty() || previous.features() != applied.features() {
                let (image, delta) = (Arc::clone(&change.version.image), Arc::clone(&change.delta));
                self.authorizer.apply_delta(&delta);
                if delta.quotas_changed {
                    self.quotas.load(&image);
                }
                // Update the validators before the partitions exist, so that no record escapes validation.
                let topics = delta.topics_created.iter().chain(&delta.topics_deleted).map(|topic| &topic.name);
                self.schema_registry.validators.update(&image, topics.chain(&delta.topic_configs));
                note_fenced(&self.node, &before, &change);
                self.record(&before, &previous, &change);
                before = Arc::clone(&image);
                blocking(&self.node, move |node| carry_out(node, &previous, &change)).await;
                self.kafka_counters.count_changes(&delta, self.controller.is_active_controller());
                self.node.fetch_sessions.on_metadata_update();
                self.groups.on_metadata_update(&image, offset, &delta);
                self.transactions.shards.on_metadata_update(&image, &delta);
                self.shares.on_metadata_update(&image, &delta);
            }
            if applied.balancer().rebuilds_on(self.node.services.me).next().is_some() {
                let image = Arc::clone(&applied);
                blocking(&self.node, move |node| begin_rebuilds(node, &image)).await;
            }
            self.authorizer.on_applied(&applied, offset);
            self.controller.applied_offset.advance_to(offset);
            if is_awaited {
                // A stopping broker waits for the heartbeats that confirm this change.
                self.node.services.replica_reports.send_soon();
            }
        }
    }

    /// Logs the brokers that were fenced since the image `logged`, and adds the changes since `previous` to the cluster's event history.
    fn record(&self, logged: &ClusterImage, previous: &ClusterImage, change: &MetadataChange) {
        let image = &*change.version.image;
        let delta = &*change.delta;
        let controller = &self.controller;
        let reasons = controller
            .liveness_log
            .log_changes(logged, image, &delta.brokers, controller.is_active_controller());
        let mut changes = cluster_history::of_brokers(previous, image, delta, &reasons);
        changes.extend(cluster_history::of_settings(previous, image, delta));
        let assignments = Assignments::new(image, &self.node.config);
        let min_isr = |topic: &str| assignments.min_insync_replicas(topic);
        let may_have_lost = |partition: &PartitionDelta| possible_losses::follows(&self.node, &assignments, partition);
        changes.extend(cluster_history::of_topics(previous, image, delta, &min_isr, &may_have_lost));
        let offsets = (controller.applied_offset.offset().0, change.version.offset.0);
        self.history.record(clock::now_ms(), offsets, changes);
    }

    /// Retries the offline logs that are due. Returns whether there were any.
    async fn retry_offline_logs(&self, image: &Arc<ClusterImage>) -> bool {
        let (node, applied) = (Arc::clone(&self.node), Arc::clone(image));
        if !system::spawn_blocking(move || retry_offline(&node, &applied))
            .await
            .unwrap_or(false)
        {
            return false;
        }
        self.node.services.replica_reports.on_metadata_update(image, self.node.services.me);
        self.node.fetch_sessions.on_metadata_update();
        self.groups.shards.update_leadership(image);
        self.transactions.shards.update_leadership(image);
        self.shares.shards.update_leadership(image);
        true
    }
}

fn concerns_stopping_broker(image: &ClusterImage, partition: &PartitionDelta) -> bool {
    let mut replicas = partition.now.replicas.iter().filter_map(|id| image.broker(*id));
    replicas.any(|broker| broker.in_controlled_shutdown && !broker.fenced)
}

fn replace_directories(node: &ReplicaNode) {
    node.replicas.replace_directories(&node.quorum.version());
    node.configure_budgets();
}

/// Tries to reopen offline logs. A log that may have lost records stays offline until the controller no longer relies on it. A log whose
/// disk only hung is reopened at once, and reports its state to the controller before it leads.
fn retry_offline(node: &ReplicaNode, image: &ClusterImage) -> bool {
    let me = node.services.me;
    let assignments = Assignments::new(image, &node.config);
    let may_open = |partition: &PartitionImage| {
        let is_best = reliance(image, partition, me, false) == Reliance::Best;
        partition.needs_log_comparison() || is_best || !partition.counts_as_complete(me)
    };
    node.replicas.retry_offline(|(id, index), is_reopening| {
        let topic = image.topic_by_id(id)?;
        let partition = topic
            .partitions
            .get(&index)
            .filter(|partition| is_reopening || may_open(partition))?;
        Some(assignments.of_partitions(topic, std::iter::once((index, partition)))).filter(|mine| !mine.partitions.is_empty())
    })
}

/// Recreates the replicas of a failed log directory in the directory that the balancer chose, if another broker leads with all records.
fn begin_rebuilds(node: &ReplicaNode, image: &ClusterImage) {
    let me = node.services.me;
    for ((id, index), path) in image.balancer().rebuilds_on(me).filter(|(key, _)| node.replicas.can_rebuild(*key)) {
        if let Some(topic) = image.topic_by_id(id)
            && let Some(partition) = topic.partitions.get(&index)
            && reliance(image, partition, me, false) == Reliance::Spare
        {
            let assignment = Assignments::new(image, &node.config).of_partitions(topic, std::iter::once((index, partition)));
            node.replicas.rebuild(image, &assignment, path);
        }
    }
}

/// Marks newly fenced brokers as possibly dead. Such brokers stay in Metadata responses while clients learn of the new leaders.
fn note_fenced(node: &ReplicaNode, before: &ClusterImage, change: &MetadataChange) {
    let is_active = |image: &ClusterImage, id| image.broker(id).is_some_and(|registered| !registered.fenced);
    for id in &change.delta.brokers {
        if is_active(before, *id) && !is_active(&change.version.image, *id) {
            node.suspects.may_be_gone(*id);
        }
    }
}

async fn blocking(node: &Arc<ReplicaNode>, work: impl FnOnce(&ReplicaNode) + Send + 'static) {
    let node = Arc::clone(node);
    if let Err(error) = system::spawn_blocking(move || work(&node)).await {
        tracing::error!(%error, "failed to apply a metadata change");
    }
}

fn carry_out(node: &ReplicaNode, previous: &ClusterImage, change: &MetadataChange) {
    let (image, delta) = (&*change.version.image, &*change.delta);
    let me = BrokerId(node.config.node_id);
    let settings_changed = delta.broker_configs.iter().any(|altered| altered.is_none_or(|id| id == me));
    if settings_changed {
        node.settings.store(Arc::new(Settings::of(image, me, &node.config.values)));
        node.settings_changed.notify_one();
        configure_placement(node, image);
        node.configure_budgets();
        altered::warn_about_lowered_min_isr(&node.config, image);
    }
    let assignments = Assignments::new(image, &node.config);
    node.replicas.remove(delta.topics_deleted.iter().map(|topic| topic.id));
    // Apply these before leadership: a new leader has to know its log start offset, and where the tiered records end.
    apply_log_starts(node, change);
    apply_tier_pointers(node, image, &delta.tier_pointers);
    // Configuration before leadership: a new leader must not commit anything below the min.insync.replicas of the same metadata version.
    let configure = |topic: &TopicImage| node.replicas.configure(topic.id, &assignments.settings(&topic.name));
    if settings_changed {
        image.topics().iter().for_each(|topic| configure(topic));
    } else {
        delta
            .topic_configs
            .iter()
            .filter_map(|name| image.topic(name))
            .for_each(|topic| configure(topic));
    }
    if may_change_flush_policies(delta) {
        let previous = Assignments::new(previous, &node.config);
        for topic in topic_name::INTERNAL.into_iter().filter_map(|name| image.topic(name)) {
            if previous.is_raised_to_commit(&topic.name) != assignments.is_raised_to_commit(&topic.name) {
                configure(topic);
            }
        }
    }
    for topic in &delta.topics_created {
        node.replicas.add(&assignments.of_topic(topic));
    }
    for partitions in delta.partitions.chunk_by(|one, other| one.topic_id == other.topic_id) {
        // Skip new topics, which were added above. A topic is new if its first partition did not exist before.
        let is_created = partitions[0].index.0 == 0 && partitions[0].before.is_none();
        if !is_created {
            change_partitions(node, image, &assignments, partitions);
        }
    }
    if image.features().leaders_release_elr() != previous.features().leaders_release_elr() {
        assignments.all().iter().for_each(|topic| node.replicas.assign(topic));
    }
    node.replicas.record_new_logs();
    log_handovers(me, delta);
    warn_of_small_isrs(me, &assignments, delta);
}

fn log_handovers(me: BrokerId, delta: &Delta) {
    let led = delta.partitions.iter().filter(|it| it.now.leader == me);
    let changed = led.filter(|it| {
        it.before
            .as_ref()
            .is_some_and(|before| before.leader == me && before.successor != it.now.successor)
    });
    let (begun, called_off): (Vec<_>, Vec<_>) = changed.partition(|it| it.now.successor.is_some());
    for (partitions, what) in [
        (begun, "handing over the leadership of"),
        (called_off, "called off the hand-over of"),
    ] {
        match partitions[..] {
            [] => {}
            [only] => tracing::info!("{what} {}-{}", only.topic, only.index),
            [first, ..] => tracing::info!("{what} {}-{} and {} more", first.topic, first.index, partitions.len() - 1),
        }
    }
}

/// Names the setting that blocks writes, once for the partitions that this broker leads and whose ISR has just become too small.
fn warn_of_small_isrs(me: BrokerId, assignments: &Assignments<'_>, delta: &Delta) {
    let minimum = |it: &PartitionDelta| assignments.min_insync_replicas(&it.topic);
    let mut blocked = delta.partitions.iter().filter(|it| {
        let is_blocked = |state: &PartitionImage| {
            state.leader == me && state.isr.len() < state.original_replicas().len() && state.isr.len() < minimum(it)
        };
        is_blocked(&it.now) && !it.before.as_ref().is_some_and(is_blocked)
    });
    if let Some(first) = blocked.next() {
        let others = match blocked.count() {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        let (in_sync, replicas) = (first.now.isr.len(), first.now.replicas.len());
        tracing::warn!(
            "writes with acks=all to {}-{}{others} are rejected: {in_sync} of {replicas} replicas are in sync, and \
             min.insync.replicas is {}",
            first.topic,
            first.index,
            minimum(first)
        );
    }
}

/// Whether the delta may change the strictest flush policy among the topics, which the internal topics follow.
fn may_change_flush_policies(delta: &Delta) -> bool {
    !delta.topic_configs.is_empty() || !delta.topics_created.is_empty() || !delta.topics_deleted.is_empty()
}

fn configure_placement(node: &ReplicaNode, image: &ClusterImage) {
    let used_percent_max = node.config.balancer(image).disk_percent_max as u8;
    cordon::warn_about_unknown(&node.config, image);
    for directory in node.replicas.directories() {
        directory.configure_placement(cordon::is_cordoned(&node.config, image, directory.path()), used_percent_max);
    }
}

fn apply_tier_pointers(node: &ReplicaNode, image: &ClusterImage, changed: &[(TopicId, PartitionIndex)]) {
    if changed.is_empty() {
        return;
    }
    node.services.tier.applied.store(Arc::new(image.tiers().clone()));
    local_replicas(node, changed).for_each(|replica| replica.apply_tier_pointer());
}

fn apply_log_starts(node: &ReplicaNode, change: &MetadataChange) {
    node.services.log_starts.update(&change.version.image);
    local_replicas(node, &change.delta.log_starts).for_each(|replica| replica.apply_log_start());
}

fn local_replicas(node: &ReplicaNode, partitions: &[(TopicId, PartitionIndex)]) -> impl Iterator<Item = Arc<LocalReplica>> {
    partitions
        .iter()
        .filter_map(|(id, index)| node.replicas.topic_by_id(*id)?.replica(index.0).ok().cloned())
}

/// Queues a report of the log end offset, if the metadata show that the partition is in unclean recovery.
fn report_for_unclean_recovery(node: &ReplicaNode, topic: TopicId, index: PartitionIndex, partition: &PartitionImage) {
    let services = &node.services;
    let me = node.services.me;
    services.replica_reports.on_partition_change(topic, index, partition, me);
}

/// Applies changes to an existing topic: partitions that are new, have changed, or have moved to or from this broker.
fn change_partitions(node: &ReplicaNode, image: &ClusterImage, assignments: &Assignments<'_>, partitions: &[PartitionDelta]) {
    let Some(topic) = image.topic_by_id(partitions[0].topic_id) else {
        return;
    };
    let me = node.services.me;
    let mut added = Vec::new();
    let mut changed = Vec::new();
    let mut removed = Vec::new();
    for partition in partitions {
        let was_here = partition.before.as_ref().is_some_and(|before| before.replicas.contains(&me));
        match (was_here, partition.now.replicas.contains(&me)) {
            (false, true) => added.push(partition),
            (true, true) => changed.push(partition),
            (true, false) => removed.push(partition.index),
            (false, false) => {}
        }
    }
    let of = |partitions: &[&PartitionDelta]| {
        assignments.of_partitions(topic, partitions.iter().map(|partition| (partition.index, &partition.now)))
    };
    for partition in changed.iter().filter(|it| possible_losses::follows(node, assignments, it)) {
        possible_losses::warn(node, topic, partition.index);
        if partition.before.as_ref().is_some_and(PartitionImage::is_in_unclean_recovery) {
            let (name, index, leader) = (&partition.topic, partition.index, partition.now.leader);
            tracing::warn!("{name}-{index}: broker {leader} leads, because its log is the longest of those available");
        }
    }
    if !removed.is_empty() {
        node.replicas.remove_partitions(topic.id, &removed);
    }
    for partition in &added {
        if let Some(path) = image
            .balancer()
            .moves
            .get(&(topic.id, partition.index))
            .and_then(|it| it.directory.as_ref())
        {
            // The replica does not exist yet, so this call fails, but records the preferred directory for it.
            let _ = node.replicas.move_replica(&topic.name, partition.index.0, path);
        }
    }
    if !added.is_empty() {
        node.replicas.add(&of(&added));
    }
    if !changed.is_empty() {
        node.replicas.assign(&of(&changed));
    }
    partitions
        .iter()
        .for_each(|partition| report_for_unclean_recovery(node, partition.topic_id, partition.index, &partition.now));
    node.services.replica_reports.on_metadata_update(image, me);
}
