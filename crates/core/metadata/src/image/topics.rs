//! The topics, by name and by id, and their partitions.

use std::sync::Arc;

use dohle_protocol::id::{BrokerId, LeaderEpoch, PartitionIndex, TopicId};
use dohle_replication::Assignment;
use uuid::Uuid;

use super::ClusterImage;
use super::balancer::PartitionKey;
use super::brokers::{BrokerImage, BrokersImage};
use super::last_in_sync::{self, LastInSync, SupersededLog};
use super::shared_map::SharedMap;
use crate::limits::{DEFAULT_MIN_ISR, DEFAULT_REPLICATION_FACTOR};
use crate::mutant::{Mutant, mutant_is};
use crate::record::{
    LeaderEpochRecord, MetadataRecord, NO_LEADER_CHANGE, NO_RECOVERY_CHANGE, PartitionChangeRecord, PartitionRecord, RemoveTopicRecord,
    TopicRecord,
};
use crate::topic_name;

#[derive(Debug, Clone, Default, PartialEq)]
pub struct TopicsImage {
    by_name: SharedMap<Arc<str>, Arc<TopicImage>>,
    names: SharedMap<TopicId, Arc<str>>,
    /// The names that contain `.` or `_`, keyed by the name with `.` replaced by `_`, to detect collisions in metric names.
    metric_names: SharedMap<String, Arc<str>>,
    /// How many replicas each broker has. A broker without any has no entry.
    replica_counts: SharedMap<BrokerId, usize>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicImage {
    pub name: Arc<str>,
    pub id: TopicId,
    /// The partitions, numbered from 0 without gaps.
    pub partitions: SharedMap<PartitionIndex, PartitionImage>,
    /// See [`TopicRecord::raises_min_isr`].
    raises_min_isr: bool,
    /// How many partitions have fewer than [`DEFAULT_REPLICATION_FACTOR`] replicas, apart from those that a reassignment is adding.
    partitions_with_few_replicas: usize,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PartitionImage {
    /// The replicas in the order of preference. During a reassignment, both the old and the new ones.
    pub replicas: Vec<BrokerId>,
    /// The ISR. It is never empty: the last member stays even if its broker is down.
    pub isr: Vec<BrokerId>,
    /// The leader, or [`BrokerId::NONE`] if there is none.
    pub leader: BrokerId,
    pub leader_epoch: LeaderEpoch,
    /// The replica that the leader is handing over to. It is elected when the leader reports that it has caught up.
    pub successor: Option<BrokerId>,
    /// Incremented by every change of the partition.
    pub partition_epoch: i32,
    pub adding_replicas: Vec<BrokerId>,
    pub removing_replicas: Vec<BrokerId>,
    /// The eligible leader replicas (KIP-966): they have left the ISR, and nothing has been committed since.
    pub elr: Vec<BrokerId>,
    /// The former ISR and ELR members that have since crashed or reported a loss, and so may lack committed records.
    pub last_known_elr: Vec<BrokerId>,
    /// What is known of the logs of those that have reported no loss, and of the last ISR member.
    pub last_in_sync: Vec<LastInSync>,
    /// The logs that present or former replicas have left in failed directories.
    pub superseded_logs: Vec<SupersededLog>,
    /// Whether committed records may be missing, after an unclean election or a comparison of logs.
    pub recovering: bool,
    /// How many of the latest leader epochs are known to have begun with a clean election.
    pub clean_epochs: i32,
}

impl TopicImage {
    pub fn is_replicated(&self) -> bool {
        self.partitions.values().any(|partition| partition.replicas.len() > 1)
    }

    /// The topic's `min.insync.replicas` if no setting gives it.
    pub fn default_min_isr(&self) -> usize {
        if self.raises_min_isr && self.partitions_with_few_replicas == 0 {
            DEFAULT_MIN_ISR
        } else {
            1
        }
    }

    /// The number of replicas of the first partition, excluding those that a reassignment will remove.
    pub fn replication_factor(&self) -> usize {
        let first = self.partitions.values().next();
        first.map_or(0, |partition| partition.replicas.len() - partition.removing_replicas.len())
    }
}

impl TopicsImage {
    pub fn len(&self) -> usize {
        self.by_name.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    pub fn get(&self, name: &str) -> Option<&Arc<TopicImage>> {
        self.by_name.get(name)
    }

    pub fn get_by_id(&self, id: TopicId) -> Option<&Arc<TopicImage>> {
        self.by_name.get(&**self.names.get(&id)?)
    }

    pub fn iter(&self) -> impl Iterator<Item = &Arc<TopicImage>> {
        self.by_name.values()
    }

    /// The topics whose names are at least `name`, in order.
    pub fn iter_from(&self, name: &str) -> impl Iterator<Item = &Arc<TopicImage>> {
        self.by_name.iter_from(name).map(|(_, topic)| topic)
    }

    /// The existing topic whose metric names would collide with those of a topic called `name`.
    pub fn colliding_with(&self, name: &str) -> Option<&str> {
        self.metric_names.get(&topic_name::metric_name(name)?).map(|existing| &**existing)
    }

    /// How many replicas are assigned to a broker, including those that a reassignment adds or removes.
    pub fn replicas_on(&self, broker: BrokerId) -> usize {
        self.replica_counts.get(&broker).copied().unwrap_or(0)
    }

    fn count_replicas(&mut self, brokers: &[BrokerId], change: isize) {
        for &broker in brokers {
            match self.replicas_on(broker).saturating_add_signed(change) {
                0 => self.replica_counts.remove(&broker),
                count => self.replica_counts.insert(broker, count),
            };
        }
    }

    pub(crate) fn by_name(&self) -> &SharedMap<Arc<str>, Arc<TopicImage>> {
        &self.by_name
    }

    pub(super) fn create(&mut self, record: &TopicRecord) {
        let name: Arc<str> = record.name.as_str().into();
        let id = TopicId(record.topic_id);
        let topic = TopicImage {
            name: Arc::clone(&name),
            id,
            partitions: SharedMap::default(),
            raises_min_isr: record.raises_min_isr,
            partitions_with_few_replicas: 0,
        };
        let same_name = self.by_name.insert(Arc::clone(&name), Arc::new(topic));
        assert!(same_name.is_none(), "topic {name} is created twice");
        if let Some(metric_name) = topic_name::metric_name(&name) {
            self.metric_names.insert(metric_name, Arc::clone(&name));
        }
        let same_id = self.names.insert(id, name);
        assert!(same_id.is_none(), "topic id {id} is given twice");
    }

    pub(super) fn create_partition(&mut self, record: &PartitionRecord) {
        let partition = PartitionImage {
            replicas: broker_ids(&record.replicas),
            isr: broker_ids(&record.isr),
            leader: BrokerId(record.leader),
            leader_epoch: LeaderEpoch(record.leader_epoch),
            successor: optional_id(record.successor),
            partition_epoch: record.partition_epoch,
            adding_replicas: broker_ids(&record.adding_replicas),
            removing_replicas: broker_ids(&record.removing_replicas),
            elr: broker_ids(&record.eligible_leader_replicas),
            last_known_elr: broker_ids(&record.last_known_elr),
            last_in_sync: last_in_sync::from_records(&record.last_in_sync),
            superseded_logs: record.superseded_logs.iter().map(SupersededLog::from_record).collect(),
            recovering: record.leader_recovery_state > 0,
            clean_epochs: record.clean_epochs,
        };
        self.count_replicas(&partition.replicas, 1);
        let topic = self.topic_mut(TopicId(record.topic_id));
        topic.partitions_with_few_replicas += usize::from(partition.has_few_replicas());
        let same = topic.partitions.insert(PartitionIndex(record.partition_index), partition);
        assert!(
            same.is_none(),
            "partition {}-{} is created twice",
            topic.name,
            record.partition_index
        );
    }

    pub(super) fn change_partition(&mut self, record: &PartitionChangeRecord) {
        let topic = self.topic_mut(TopicId(record.topic_id));
        let partition = topic.partitions.get_mut(&PartitionIndex(record.partition_index));
        let partition = partition.expect("only a partition that exists is changed");
        topic.partitions_with_few_replicas -= usize::from(partition.has_few_replicas());
        let moved = record
            .replicas
            .as_ref()
            .map(|after| (partition.replicas.clone(), broker_ids(after)));
        for (field, change) in [
            (&mut partition.replicas, &record.replicas),
            (&mut partition.isr, &record.isr),
            (&mut partition.adding_replicas, &record.adding_replicas),
            (&mut partition.removing_replicas, &record.removing_replicas),
            (&mut partition.elr, &record.eligible_leader_replicas),
            (&mut partition.last_known_elr, &record.last_known_elr),
        ] {
            if let Some(ids) = change {
                *field = broker_ids(ids);
            }
        }
        last_in_sync::apply(&mut partition.last_in_sync, record);
        if let Some(logs) = &record.superseded_logs {
            partition.superseded_logs = logs.iter().map(SupersededLog::from_record).collect();
        }
        if record.leader_recovery_state != NO_RECOVERY_CHANGE {
            partition.recovering = record.leader_recovery_state > 0;
        }
        if record.successor != NO_LEADER_CHANGE {
            partition.successor = optional_id(record.successor);
        }
        if record.leader != NO_LEADER_CHANGE {
            partition.leader = BrokerId(record.leader);
            partition.leader_epoch.0 += 1;
            partition.clean_epochs = partition.clean_epochs.saturating_add(1);
        }
        if partition.recovering {
            partition.clean_epochs = 0;
        }
        partition.partition_epoch += 1;
        topic.partitions_with_few_replicas += usize::from(partition.has_few_replicas());
        if let Some((before, after)) = moved {
            self.count_replicas(&after, 1);
            self.count_replicas(&before, -1);
        }
    }

    pub(super) fn raise_leader_epoch(&mut self, record: &LeaderEpochRecord) {
        let topic = self.topic_mut(TopicId(record.topic_id));
        let partition = topic.partitions.get_mut(&PartitionIndex(record.partition_index));
        let partition = partition.expect("only a partition that exists is changed");
        partition.leader_epoch = partition.leader_epoch.max(LeaderEpoch(record.leader_epoch));
        partition.partition_epoch += 1;
    }

    pub(super) fn remove(&mut self, record: &RemoveTopicRecord) -> Arc<TopicImage> {
        let name = self
            .names
            .remove(&TopicId(record.topic_id))
            .expect("only a topic that exists is removed");
        if let Some(metric_name) = topic_name::metric_name(&name) {
            self.metric_names.remove(&metric_name);
        }
        let topic = self.by_name.remove(&*name).expect("a topic with an id has a name");
        for partition in topic.partitions.values() {
            self.count_replicas(&partition.replicas, -1);
        }
        topic
    }

    fn topic_mut(&mut self, id: TopicId) -> &mut TopicImage {
        let name = self.names.get(&id).expect("a partition belongs to a topic that exists");
        Arc::make_mut(self.by_name.get_mut(&**name).expect("a topic with an id has a name"))
    }

    pub(super) fn write(&self, records: &mut Vec<MetadataRecord>) {
        for topic in self.iter() {
            records.push(
                TopicRecord {
                    name: topic.name.to_string(),
                    topic_id: topic.id.0,
                    raises_min_isr: topic.raises_min_isr,
                    ..Default::default()
                }
                .into(),
            );
            records.extend(
                topic
                    .partitions
                    .iter()
                    .map(|(index, partition)| partition.to_record(topic.id, *index).into()),
            );
        }
    }
}

impl PartitionImage {
    /// Whether the slow broker `demoted` may stay out of the ISR; the leader also checks the ISR size. False during a reassignment, which
    /// needs all replicas in sync. Also false if the other in-sync replicas are all in one rack and `demoted` is in another.
    pub fn can_spare(&self, brokers: &BrokersImage, demoted: BrokerId) -> bool {
        let rack_of = |id: BrokerId| brokers.get(id).and_then(|broker| broker.rack.as_deref());
        let mut racks = self.isr.iter().filter(|id| **id != demoted).map(|id| rack_of(*id));
        let first = racks.next().flatten();
        !self.is_reassigning() && (first == rack_of(demoted) || racks.any(|rack| rack != first))
    }

    pub fn is_reassigning(&self) -> bool {
        !self.adding_replicas.is_empty() || !self.removing_replicas.is_empty()
    }

    fn has_few_replicas(&self) -> bool {
        self.replicas.len() < self.adding_replicas.len() + DEFAULT_REPLICATION_FACTOR
    }

    /// Whether no replica is known to have all committed records, because the last ISR member has crashed or lost records.
    /// That member is then in the last known ELR, and the partition has no leader until the replicas' logs have been compared.
    pub fn needs_log_comparison(&self) -> bool {
        self.leader.is_none() && self.isr.iter().any(|id| self.last_known_elr.contains(id))
    }

    /// Whether all replicas report their logs to the controller: there is no leader, and a replica that had all committed records has since
    /// crashed or lost some. A clean election is still possible unless [`PartitionImage::needs_log_comparison`] is true.
    pub fn is_in_unclean_recovery(&self) -> bool {
        self.leader.is_none() && !self.last_known_elr.is_empty()
    }

    /// Whether the controller needs a report of this replica's log: to compare it, or to make the replica eligible again.
    pub fn awaits_report_of(&self, replica: BrokerId) -> bool {
        self.replicas.contains(&replica) && (self.is_in_unclean_recovery() || self.last_in_sync_or_hidden(replica).is_some())
    }

    /// Whether the leader must have the ELR and the last known ELR cleared before it commits.
    pub fn needs_release(&self, image: &ClusterImage) -> bool {
        !(self.elr.is_empty() && self.last_known_elr.is_empty()) && image.features().leaders_release_elr()
    }

    /// The partition as its replica on broker `me` needs to know it.
    pub fn assignment(&self, image: &ClusterImage, key: PartitionKey, me: BrokerId) -> Assignment {
        let is_stopping = |id: &BrokerId| image.broker(*id).is_some_and(|it| it.in_controlled_shutdown && !it.fenced);
        Assignment {
            leader: self.leader,
            leader_epoch: self.leader_epoch,
            partition_epoch: self.partition_epoch,
            replicas: self.replicas.clone(),
            isr: self.isr.clone(),
            elr: self.elr.clone(),
            needs_release: self.needs_release(image),
            uses_durable_mark: image.features().leaders_release_elr(),
            successor: self.successor,
            stopping: self.replicas.iter().copied().filter(is_stopping).collect(),
            is_moving_sole_replica: self.replicas.len() == 2 && image.balancer().moves.contains_key(&key),
            may_be_left_alone: self.may_leave_alone(me),
            awaits_sync: self.awaits_sync_of(me),
            is_recovering: self.recovering,
            clean_epochs: self.clean_epochs,
        }
    }

    pub fn original_replicas(&self) -> Vec<BrokerId> {
        let added = |id: &BrokerId| self.adding_replicas.contains(id);
        self.replicas.iter().copied().filter(|id| !added(id)).collect()
    }

    /// Whether the replica leads, or can be elected without a report of its log.
    pub fn counts_as_complete(&self, replica: BrokerId) -> bool {
        self.leader == replica || self.isr.contains(&replica) || self.elr.contains(&replica)
    }

    pub(crate) fn was_in_sync(&self, replica: BrokerId) -> bool {
        [&self.isr, &self.elr, &self.last_known_elr]
            .iter()
            .any(|ids| ids.contains(&replica))
    }

    /// Whether no replica but the last ISR member is known to have been in sync at the last commit.
    pub(crate) fn has_no_second_copy(&self) -> bool {
        self.replicas.iter().filter(|id| self.was_in_sync(**id)).count() < 2
    }

    /// `None` while the log with which the replica was in sync is missing.
    pub fn last_in_sync_of(&self, replica: BrokerId) -> Option<&LastInSync> {
        self.last_in_sync_or_hidden(replica).filter(|known| known.hidden_in.is_empty())
    }

    pub fn last_in_sync_or_hidden(&self, replica: BrokerId) -> Option<&LastInSync> {
        self.last_in_sync.iter().find(|known| known.broker == replica)
    }

    /// Like [`PartitionImage::last_in_sync_of`], but also if the volume of a missing log may have returned.
    pub(crate) fn expected_log_of(&self, image: &ClusterImage, replica: BrokerId) -> Option<&LastInSync> {
        let may_have_returned = |known: &LastInSync| image.broker(replica).is_some_and(|broker| known.may_have_returned(broker));
        self.last_in_sync_or_hidden(replica)
            .filter(|known| known.hidden_in.is_empty() || may_have_returned(known))
    }

    /// Whether the broker's log is older than the one with which it was in sync: it was superseded or its directory absent then, or it is a
    /// copy from the earlier broker epoch `stored_epoch`. A restored backup of a sole replica does not count, since there is no better log.
    pub fn is_outdated_in(&self, broker: &BrokerImage, directory: Uuid, stored_epoch: i64) -> bool {
        let is_copy = |epoch: i64| self.replicas.len() > 1 && (0..epoch).contains(&stored_epoch);
        let in_sync = self.last_in_sync_of(broker.id).filter(|_| !mutant_is(Mutant::OutdatedLogTrusted));
        in_sync.is_some_and(|it| {
            let was_absent = broker.directories.was_absent(directory, it.broker_epoch);
            was_absent || is_copy(it.broker_epoch) || it.has_superseded(&self.superseded_logs, directory)
        })
    }

    /// Whether an election would take a log in this directory for the one with which the broker was last in sync.
    pub fn trusts_log_in(&self, broker: &BrokerImage, directory: Uuid, stored_epoch: i64) -> bool {
        let known = self.last_in_sync_or_hidden(broker.id);
        known.is_some_and(|it| it.hidden_in.is_empty() || it.hidden_in.contains(&directory))
            && !self.is_outdated_in(broker, directory, stored_epoch)
    }

    /// The replicas that remain when the reassignment completes.
    pub fn target_replicas(&self) -> impl Iterator<Item = BrokerId> {
        self.replicas.iter().copied().filter(|id| !self.removing_replicas.contains(id))
    }

    pub(crate) fn targets_in_sync(&self) -> impl Iterator<Item = BrokerId> {
        self.target_replicas().filter(|id| self.isr.contains(id))
    }

    /// Whether the reassignment is cancelled, and so removes only the replicas that it added.
    pub(crate) fn is_reassignment_cancelled(&self) -> bool {
        self.adding_replicas == self.removing_replicas
    }

    /// Whether enough target replicas are in sync: the added ones, and as many as there are of the original ones, unless all are.
    /// One is enough for a cancelled reassignment.
    pub(crate) fn are_targets_in_sync(&self) -> bool {
        let in_sync = self.targets_in_sync().count();
        let originals = self.isr.iter().filter(|id| !self.adding_replicas.contains(id)).count();
        let has_added = self
            .target_replicas()
            .all(|id| self.isr.contains(&id) || !self.adding_replicas.contains(&id));
        let keeps_isr_size = in_sync >= originals.min(self.target_replicas().count());
        in_sync > 0 && (self.is_reassignment_cancelled() || (has_added && keeps_isr_size))
    }

    /// Whether the reassignment only waits for the in-sync target replicas to sync their logs before it removes the old replicas.
    pub fn awaits_syncs(&self) -> bool {
        !self.removing_replicas.is_empty() && !self.leader.is_none() && self.are_targets_in_sync()
    }

    pub fn awaits_sync_of(&self, replica: BrokerId) -> bool {
        self.awaits_syncs() && !self.removing_replicas.contains(&replica)
    }

    /// Whether completing or cancelling the reassignment would leave this replica as the only one in sync.
    pub fn may_leave_alone(&self, replica: BrokerId) -> bool {
        let is_only_original = |among: &[BrokerId]| among.iter().filter(|id| !self.adding_replicas.contains(id)).eq([&replica]);
        let is_only_target = self
            .target_replicas()
            .filter(|id| *id == replica || self.isr.contains(id) || self.adding_replicas.contains(id))
            .eq([replica]);
        self.is_reassigning()
            && !mutant_is(Mutant::RemovedBeforeSync)
            && (is_only_target || is_only_original(&self.replicas) || is_only_original(&self.isr))
    }

    pub(crate) fn to_record(&self, topic: TopicId, index: PartitionIndex) -> PartitionRecord {
        PartitionRecord {
            topic_id: topic.0,
            partition_index: index.0,
            replicas: raw_ids(&self.replicas),
            isr: raw_ids(&self.isr),
            leader: self.leader.0,
            leader_epoch: self.leader_epoch.0,
            partition_epoch: self.partition_epoch,
            adding_replicas: raw_ids(&self.adding_replicas),
            removing_replicas: raw_ids(&self.removing_replicas),
            eligible_leader_replicas: raw_ids(&self.elr),
            last_known_elr: raw_ids(&self.last_known_elr),
            last_in_sync: last_in_sync::to_records(&self.last_in_sync),
            superseded_logs: self.superseded_logs.iter().map(|log| log.to_record()).collect(),
            leader_recovery_state: self.recovering.into(),
            clean_epochs: self.clean_epochs,
            successor: self.successor.unwrap_or(BrokerId::NONE).0,
            ..Default::default()
        }
    }
}

fn optional_id(raw: i32) -> Option<BrokerId> {
    Some(BrokerId(raw)).filter(|id| !id.is_none())
}

fn broker_ids(raw: &[i32]) -> Vec<BrokerId> {
    raw.iter().map(|id| BrokerId(*id)).collect()
}

pub(crate) fn raw_ids(ids: &[BrokerId]) -> Vec<i32> {
    ids.iter().map(|id| id.0).collect()
}
