//! Collects what heartbeats tell the controller about replicas: which have lost acknowledged records, the logs of replicas that have
//! crashed or are in unclean recovery, and which syncs that reassignments await are done.
//!
//! These reports come from the replicas and from metadata changes. Every heartbeat carries them until the controller has acted.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use dohle_metadata::config::broker::BrokerView;
use dohle_metadata::config::topic::topic_key;
use dohle_metadata::controller::replica_reports::reliance;
use dohle_metadata::image::ClusterImage;
use dohle_metadata::image::topics::PartitionImage;
use dohle_node_config::config::NodeConfig;
use dohle_protocol::id::{BrokerId, LeaderEpoch, PartitionIndex, TopicId};
use dohle_protocol::messages::broker_heartbeat::{CUT_SHORT, DAMAGED_WITHIN, ReplicaReport, SyncedReplica, UNREADABLE};
use dohle_replication::{ReassignmentSync, Reliance};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::fenced_peers::FencedPeers;
use crate::local_replica::LocalReplica;
use crate::table::ReplicaTable;

#[derive(Debug, Default)]
pub struct ReplicaReports {
    damaged: Mutex<Vec<Weak<LocalReplica>>>,
    /// Held while `damaged` is taken out and scanned, so that its own lock is never held together with a replica's.
    scanning: Mutex<()>,
    /// Partitions whose logs cannot be opened.
    offline: Mutex<Vec<(TopicId, PartitionIndex)>>,
    /// Replicas that need a later leader epoch than the one in which this broker leads.
    awaiting_epoch_bump: Mutex<Vec<Weak<LocalReplica>>>,
    /// The partitions that need a report of the log here, each with the partition epoch that has shown that.
    recovering: Mutex<BTreeMap<Key, i32>>,
    /// Replicas whose sync a reassignment awaits.
    syncing: Mutex<BTreeMap<Key, Weak<LocalReplica>>>,
    fenced_peers: FencedPeers,
    added: Notify,
}

impl ReplicaReports {
    pub fn add(&self, damaged: Weak<LocalReplica>) {
        self.damaged.lock().push(damaged);
        self.added.notify_one();
    }

    pub(crate) fn add_offline(&self, topic: TopicId, partition: PartitionIndex) {
        self.offline.lock().push((topic, partition));
        self.added.notify_one();
    }

    pub(crate) fn add_awaiting_epoch_bump(&self, leading: Weak<LocalReplica>) {
        self.awaiting_epoch_bump.lock().push(leading);
        self.added.notify_one();
    }

    pub(crate) fn add_syncing(&self, replica: &Arc<LocalReplica>) {
        self.syncing
            .lock()
            .insert((replica.topic_id, replica.partition), Arc::downgrade(replica));
        self.added.notify_one();
    }

    /// Triggers a heartbeat after a sync that the controller may be waiting for.
    pub(crate) fn on_synced(&self, is_for_reassignment: bool) {
        if is_for_reassignment || self.fenced_peers.is_syncing() {
            self.added.notify_one();
        }
    }

    /// The fenced brokers whose shared logs are synced. Starts the syncs that are due. Blocks.
    pub fn collect_synced_for(&self, image: &ClusterImage, replicas: &ReplicaTable, me: BrokerId) -> Vec<BrokerId> {
        self.fenced_peers.collect_synced(image, replicas, me)
    }

    /// The syncs to confirm to the controller. Starts those that are due.
    pub fn collect_synced(&self) -> Vec<SyncedReplica> {
        let mut synced = Vec::new();
        self.syncing.lock().retain(|(topic, index), replica| {
            let Some(replica) = replica.upgrade() else { return false };
            let sync = replica.sync_for_reassignment();
            if let ReassignmentSync::Done { partition_epoch } = sync {
                synced.push(SyncedReplica {
                    topic_id: topic.0,
                    partition_index: index.0,
                    partition_epoch,
                    ..SyncedReplica::default()
                });
            }
            sync != ReassignmentSync::NotAwaited
        });
        synced
    }

    /// Whether a replica may be waiting for a leader epoch bump. It does not wait for a lock, whose holder may wait for a disk.
    pub fn needs_epoch_bump(&self) -> bool {
        self.awaiting_epoch_bump
            .try_lock()
            .is_none_or(|awaiting_epoch_bump| !awaiting_epoch_bump.is_empty())
    }

    /// Queues a report of this broker's log, if the controller needs one.
    pub fn on_partition_change(&self, topic: TopicId, index: PartitionIndex, partition: &PartitionImage, me: BrokerId) {
        if partition.awaits_report_of(me) {
            self.recovering.lock().insert((topic, index), partition.partition_epoch);
            self.added.notify_one();
        }
    }

    /// Whether the controller may be waiting for a log end in an unclean recovery. It never blocks.
    pub fn has_recovering_partitions(&self) -> bool {
        self.recovering.try_lock().is_none_or(|recovering| !recovering.is_empty())
    }

    /// Brings the next heartbeat forward.
    pub fn send_soon(&self) {
        self.added.notify_one();
    }

    pub async fn added(&self) {
        self.added.notified().await;
    }

    /// Starts the repair of damaged replicas that the controller no longer relies on. Call it for every metadata version, since a later one
    /// may rely on them again.
    pub fn on_metadata_update(&self, image: &ClusterImage, me: BrokerId) {
        self.scan_damaged(image, me, |_| {});
        if self.fenced_peers.has_new(image, me) {
            self.added.notify_one();
        }
    }

    fn scan_damaged(&self, image: &ClusterImage, me: BrokerId, mut report: impl FnMut(&LocalReplica)) {
        let _alone = self.scanning.lock();
        let mut damaged = std::mem::take(&mut *self.damaged.lock());
        damaged.retain(|replica| {
            let Some(replica) = replica.upgrade() else { return false };
            let topic = image.topic_by_id(replica.topic_id);
            let Some(partition) = topic.and_then(|topic| topic.partitions.get(&replica.partition)) else {
                return false;
            };
            let role = reliance(image, partition, me, replica.is_missing());
            let is_damaged = replica.is_damaged_still(role);
            // The controller also compares replicas that are about to join the ISR, or that an operator might elect.
            let may_be_elected = || role == Reliance::Leaderless && replica.is_missing();
            let needs_report = || role == Reliance::Trusted || replica.has_damage() || may_be_elected();
            if is_damaged && needs_report() {
                report(&replica);
            }
            is_damaged
        });
        self.damaged.lock().append(&mut damaged);
    }

    /// Whether a failed directory requires fencing the whole broker. It takes no replica's lock.
    ///
    /// The first directory does, since it holds the node's own files. So does one with a partition's last in-sync replica, because only
    /// fencing lets another be elected. A hung disk may recover, so it counts only if the topic allows unclean elections.
    pub fn needs_fencing(&self, image: &ClusterImage, replicas: &ReplicaTable, config: &NodeConfig) -> bool {
        let me = BrokerId(config.node_id);
        let view = BrokerView::of(image, me, config.values.as_map());
        let has_to_resign = |key @ (id, index): Key| {
            let Some(topic) = image.topic_by_id(id) else { return false };
            let partition = topic.partitions.get(&index);
            let is_last = partition.is_some_and(|partition| partition.isr == [me] && partition.original_replicas().len() > 1);
            let may_return = || open_replica(replicas, key).is_none_or(|replica| replica.directory().disk().may_be_reopened());
            let needs_election = || !may_return() || allows_unclean_elections(image.topic_config(&topic.name), view);
            is_last && needs_election()
        };
        replicas.directories().first().is_some_and(|first| first.is_unavailable())
            || in_failed_directories(replicas).into_iter().any(has_to_resign)
    }

    /// The reports to send, given the latest metadata. Blocks.
    pub fn collect_reports(&self, image: &ClusterImage, replicas: &ReplicaTable, me: BrokerId) -> Vec<ReplicaReport> {
        replicas.store_broker_epoch(image);
        let partition = |(topic, partition): Key| image.topic_by_id(topic)?.partitions.get(&partition);
        let role = |key: Key| partition(key).map(|partition| reliance(image, partition, me, false));
        let mut reports = Vec::new();
        self.scan_damaged(image, me, |replica| reports.extend(replica.report()));
        let replica = |key: &Key| open_replica(replicas, *key);
        let mut offline = self.offline.lock();
        // Drop the partitions whose logs have been opened since.
        offline.retain(|key| replica(key).is_none());
        // An unclean election must not choose such a log either, and follows the failure of a leader at once.
        let may_lead = |key: &&Key| role(**key).is_some_and(|role| role != Reliance::Best);
        reports.extend(offline.iter().filter(may_lead).map(|key| without_log(*key, partition(*key))));
        reports.extend(in_failed_directories(replicas).into_iter().filter_map(|key| match role(key)? {
            Reliance::Trusted => Some(of_failed_directory(key, replica(&key).as_deref(), partition(key))),
            Reliance::Spare | Reliance::Leaderless => Some(without_log(key, partition(key))),
            Reliance::Best => None,
        }));
        let mut awaiting_epoch_bump = self.awaiting_epoch_bump.lock();
        awaiting_epoch_bump.retain(|replica| {
            let request = replica.upgrade().and_then(|replica| replica.request_for_later_epoch());
            request.map(|request| reports.push(request)).is_some()
        });
        let mut recovering = self.recovering.lock();
        recovering.retain(|key, partition_epoch| {
            let known = partition(*key);
            let Some(partition) = known.filter(|partition| partition.awaits_report_of(me)) else {
                // The key may have been added after `image` was taken.
                return known.is_some_and(|partition| partition.partition_epoch < *partition_epoch);
            };
            let report = replica(key).and_then(|replica| match partition.last_known_elr.contains(&me) {
                true => replica.report().ok(),
                false => replica.report_with_epochs().ok(),
            });
            // Only a comparison of logs needs to hear of one that is not open. It would otherwise count as a loss.
            reports.extend(report.or_else(|| partition.is_in_unclean_recovery().then(|| without_log(*key, Some(partition)))));
            true
        });
        reports
    }
}

type Key = (TopicId, PartitionIndex);

fn allows_unclean_elections(overrides: &BTreeMap<String, String>, broker: BrokerView<'_>) -> bool {
    const KEY: &str = "unclean.leader.election.enable";
    let value = overrides
        .get(KEY)
        .cloned()
        .or_else(|| topic_key(KEY).map(|key| broker.topic_default(key)));
    value.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

fn open_replica(replicas: &ReplicaTable, (topic, index): Key) -> Option<Arc<LocalReplica>> {
    replicas.topic_by_id(topic)?.replica(index.0).cloned().ok()
}

fn in_failed_directories(replicas: &ReplicaTable) -> Vec<Key> {
    // Skip the first directory: its failure fences the whole broker.
    if !replicas.directories().iter().skip(1).any(|directory| directory.is_offline()) {
        return Vec::new();
    }
    let topics = replicas.topics();
    let failed = topics
        .iter()
        .flat_map(|topic| topic.replicas())
        .filter(|replica| replica.directory().is_offline());
    let open = failed.map(|replica| (replica.topic_id, replica.partition));
    open.chain(replicas.unopened_in_abandoned_directories()).collect()
}

/// The report for a replica in a failed directory. It counts as damaged, so it leaves the ISR if another replica has its records.
fn of_failed_directory(key: Key, replica: Option<&LocalReplica>, partition: Option<&PartitionImage>) -> ReplicaReport {
    let report = replica.and_then(|replica| replica.report().ok()).unwrap_or_else(|| ReplicaReport {
        // Not `CUT_SHORT`, because no record is known to be lost.
        condition: DAMAGED_WITHIN,
        ..without_log(key, partition)
    });
    ReplicaReport {
        condition: report.condition.max(DAMAGED_WITHIN),
        damage_end: -1,
        is_damage_shared: false,
        is_inaccessible: true,
        ..report
    }
}

fn without_log((topic, index): Key, partition: Option<&PartitionImage>) -> ReplicaReport {
    ReplicaReport {
        topic_id: topic.0,
        partition_index: index.0,
        leader_epoch: partition.map_or(LeaderEpoch::NONE, |partition| partition.leader_epoch).0,
        condition: CUT_SHORT,
        log_end: UNREADABLE,
        is_inaccessible: true,
        ..ReplicaReport::default()
    }
}
