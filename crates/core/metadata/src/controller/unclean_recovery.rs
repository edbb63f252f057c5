//! Unclean recovery (KIP-966): collects the replicas' log ends for partitions that have no leader after a crash, and elects the leader that
//! [`election`] chooses.

mod election;

use std::collections::{BTreeMap, BTreeSet};

use dohle_protocol::ErrorCode;
use dohle_protocol::id::{BrokerId, PartitionIndex, TopicId};
use dohle_protocol::messages::broker_heartbeat::ReplicaReport;
use dohle_replication::Condition;

use super::Controller;
use super::draft::Draft;
use super::partition_change::{Cause, PartitionChange};
use super::refusal::Refusal;
use crate::image::ClusterImage;
use crate::image::balancer::PartitionKey;
use crate::image::topics::PartitionImage;
use crate::mutant::{Mutant, mutant_is};
use crate::record::MetadataRecord;
use election::{Log, Obstacle, Replica};

/// The log ends that replicas have reported for unclean recovery. They are not persisted: brokers repeat them to the next controller.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct UncleanRecovery {
    /// The log end that each replica has last reported, for each partition in unclean recovery.
    partitions: BTreeMap<PartitionKey, BTreeMap<BrokerId, Report>>,
    has_scanned_image: bool,
    /// Whether the metadata are unchanged since an election was last attempted for all partitions in unclean recovery.
    is_image_evaluated: bool,
    /// The partitions for which a replica has reported a different log since an election was last attempted.
    newly_reported: BTreeSet<PartitionKey>,
}

/// A replica's report of its log end.
/// It is valid while its broker and leader epochs are current, even if the broker is fenced, because no log grows without a leader.
#[derive(Debug, Clone, PartialEq)]
struct Report {
    broker_epoch: i64,
    log: ReplicaReport,
}

impl UncleanRecovery {
    /// Adds the partitions that are in unclean recovery after a metadata change.
    pub(super) fn track(&mut self, image: &ClusterImage, records: &[MetadataRecord]) {
        if !std::mem::replace(&mut self.has_scanned_image, true) {
            for topic in image.topics().iter() {
                let recovering = topic.partitions.iter().filter(|(_, partition)| partition.is_in_unclean_recovery());
                self.partitions
                    .extend(recovering.map(|(index, _)| ((topic.id, *index), BTreeMap::new())));
            }
        }
        self.is_image_evaluated &= records.is_empty();
        for record in records {
            if let MetadataRecord::PartitionChange(change) = record {
                let key = (TopicId(change.topic_id), PartitionIndex(change.partition_index));
                if recovering_partition(image, key).is_some() {
                    self.partitions.entry(key).or_default();
                }
            }
        }
    }

    pub(super) fn on_report(&mut self, broker: BrokerId, broker_epoch: i64, report: &ReplicaReport) {
        let key = (TopicId(report.topic_id), PartitionIndex(report.partition_index));
        if let Some(reports) = self.partitions.get_mut(&key) {
            let log = report.clone();
            let report = Report { broker_epoch, log };
            if reports.get(&broker) != Some(&report) {
                reports.insert(broker, report);
                self.newly_reported.insert(key);
            }
        }
    }

    /// The leader for an operator's unclean election. `None` if no active replica has reported its log, so that any of them will do.
    pub(super) fn forced_leader(&self, draft: &Draft, key: PartitionKey, partition: &PartitionImage) -> Result<Option<BrokerId>, Obstacle> {
        let no_reports = BTreeMap::new();
        let replicas = replicas(
            draft.image(),
            partition,
            &partition.replicas,
            self.partitions.get(&key).unwrap_or(&no_reports),
        );
        match election::force(&replicas) {
            // The replicas report their log ends only in unclean recovery, but their losses at any time.
            Err(Obstacle::Unreported(_)) if !partition.needs_log_comparison() => {}
            Ok(None) => {}
            outcome => return outcome,
        }
        let active = || replicas.iter().filter(|replica| replica.is_active).map(|replica| replica.id);
        let condition = |id: BrokerId| draft.observations.condition(id, key);
        let has_log = active().any(|id| condition(id).is_none_or(|it| it > Condition::CutShort));
        match active().find(|id| condition(*id) == Some(Condition::Unreadable)) {
            Some(id) if !has_log => Err(Obstacle::Unreadable(id)),
            _ => Ok(None),
        }
    }
}

impl Obstacle {
    pub(super) fn refusal(self, topic: &str, index: PartitionIndex) -> Refusal {
        let message = match self {
            Obstacle::Unreported(id) => {
                format!("Broker {id} has not reported its log of {topic}-{index} yet, which may be the longest. Try again.")
            }
            Obstacle::Unreadable(id) => format!(
                "No other replica has records of {topic}-{index}, and broker {id} cannot open its log. Fix the error that it has logged, \
                 and restart it. To give up those records, stop that broker first."
            ),
        };
        Refusal::new(ErrorCode::EligibleLeadersNotAvailable, message)
    }
}

impl Controller {
    /// Elects a leader for each partition in unclean recovery that has all the reports it needs, up to the record limit of one change.
    pub(super) fn finish_unclean_recoveries(&self, draft: &mut Draft, recovery: &mut UncleanRecovery) {
        let mut due = std::mem::take(&mut recovery.newly_reported);
        if !std::mem::replace(&mut recovery.is_image_evaluated, true) || !draft.records().is_empty() {
            due = recovery.partitions.keys().copied().collect();
        }
        for key in due {
            if draft.is_full() {
                // This metadata change is full, so evaluate all partitions again in the next one.
                recovery.is_image_evaluated = false;
                return;
            }
            if recovery
                .partitions
                .get(&key)
                .is_some_and(|reports| self.try_to_recover(draft, key, reports))
            {
                recovery.partitions.remove(&key);
            }
        }
    }

    /// Elects a leader if enough replicas have reported their logs. Returns whether the partition's unclean recovery is over.
    fn try_to_recover(&self, draft: &mut Draft, key: PartitionKey, reports: &BTreeMap<BrokerId, Report>) -> bool {
        let image = draft.image();
        let (Some(topic), Some(partition)) = (image.topic_by_id(key.0), recovering_partition(image, key)) else {
            return true;
        };
        let of = |ids: &[BrokerId]| replicas(image, partition, ids, reports);
        let best = election::decide(&of(&compared_replicas(image, partition))).filter(|_| partition.needs_log_comparison());
        let Some(leader) = best.and_then(|best| election::extend(&of(&partition.replicas), best)) else {
            return false;
        };
        let record = PartitionChange::new(key, partition, self.rules(draft, &topic.name), Cause::Comparison(leader)).record();
        draft.extend(record.map(Into::into));
        true
    }
}

fn recovering_partition(image: &ClusterImage, (topic, index): PartitionKey) -> Option<&PartitionImage> {
    let partition = image.topic_by_id(topic)?.partitions.get(&index)?;
    partition.is_in_unclean_recovery().then_some(partition)
}

/// The replicas whose logs unclean recovery compares: the last known ELR, without unregistered brokers, which are considered lost.
/// If all those are lost, the other replicas take their place.
fn compared_replicas(image: &ClusterImage, partition: &PartitionImage) -> Vec<BrokerId> {
    // A lone leader of 0.7.0 has not released the second copy, so any replica may hold it.
    let may_lack_copy = partition.has_no_second_copy() && !image.features().leaders_release_elr();
    let compares_all = may_lack_copy || has_lost_last_known(image, partition) || mutant_is(Mutant::WaitsForEveryReplica);
    let is_compared = |id: &BrokerId| image.broker(*id).is_some() && (compares_all || partition.last_known_elr.contains(id));
    partition.replicas.iter().copied().filter(is_compared).collect()
}

/// The replicas that unclean recovery waits for: those that it compares, and any other that may have the last copy of a record.
pub fn awaited_replicas(image: &ClusterImage, partition: &PartitionImage) -> Vec<BrokerId> {
    let compared = compared_replicas(image, partition);
    let is_awaited = |id: &BrokerId| compared.contains(id) || image.broker(*id).is_some_and(|broker| !broker.is_redundant);
    partition.replicas.iter().copied().filter(is_awaited).collect()
}

fn has_lost_last_known(image: &ClusterImage, partition: &PartitionImage) -> bool {
    partition.last_known_elr.iter().all(|id| image.broker(*id).is_none())
}

/// The state of the registered brokers among `ids`, as input for the election.
fn replicas(image: &ClusterImage, partition: &PartitionImage, ids: &[BrokerId], reports: &BTreeMap<BrokerId, Report>) -> Vec<Replica> {
    let replicas = ids.iter().filter_map(|id| image.broker(*id)).map(|broker| {
        let id = broker.id;
        let is_current = |it: &&Report| it.broker_epoch == broker.epoch && it.log.leader_epoch == partition.leader_epoch.0;
        let report = reports.get(&id).filter(is_current).map(|report| &report.log);
        let is_last_in_sync = partition.isr.contains(&id);
        Replica {
            id,
            is_active: broker.is_active(),
            is_redundant: broker.is_redundant,
            is_last_in_sync,
            was_in_sync: is_last_in_sync || partition.last_in_sync_of(id).is_some() || has_lost_last_known(image, partition),
            is_move_target: partition.adding_replicas.contains(&id),
            is_sole: partition.replicas.len() == 1,
            log: report.map(Log::of),
            earlier_epochs: report.map_or(Vec::new(), |report| report.earlier_epochs.clone()),
            is_outdated: report.is_some_and(|report| partition.is_outdated_in(broker, report.directory_id, report.directory_epoch)),
        }
    });
    replicas.collect()
}
