//! Handles brokers' reports on their replicas: lost records, durable marks, superseded logs, and records of future epochs.
//!
//! A broker repeats a report until the metadata reflect it, so the controller need not store any.

use std::collections::BTreeMap;
use std::sync::Arc;

use dohle_protocol::id::{BrokerId, PartitionIndex, TopicId};
use dohle_protocol::messages::broker_heartbeat::{CUT_SHORT, INTACT, ReplicaReport, SupersededLogReport};
use dohle_replication::{Condition, Reliance};

use super::Controller;
use super::draft::Draft;
use super::partition_change::{Cause, PartitionChange};
use super::state::ControllerState;
use crate::image::ClusterImage;
use crate::image::balancer::PartitionKey;
use crate::image::brokers::BrokerImage;
use crate::image::last_in_sync::SupersededLog;
use crate::image::topics::PartitionImage;
use crate::limits::LEADER_EPOCHS_PASSED_OVER_MAX;
use crate::mutant::{Mutant, mutant_is};
use crate::record::PartitionChangeRecord;

/// How the partition depends on a replica that has lost records, or whose whole log `is_missing`.
pub fn reliance(image: &ClusterImage, partition: &PartitionImage, broker: BrokerId, is_missing: bool) -> Reliance {
    let is_unfenced = image.broker(broker).is_some_and(|known| !known.fenced);
    let is_elected_despite_loss = is_unfenced && partition.recovering && partition.leader == broker && partition.isr == [broker];
    // Even a sole replica starts empty only after an unclean election.
    let is_sole = partition.replicas == [broker] && (!is_missing || mutant_is(Mutant::MissingLogElected));
    // Such a replica must report its loss before it copies records, or a partial copy would pass for the log that was in sync.
    let was_complete = partition.expected_log_of(image, broker).is_some() && !partition.needs_log_comparison();
    if is_sole || is_elected_despite_loss {
        Reliance::Best
    } else if partition.counts_as_complete(broker) || was_complete {
        Reliance::Trusted
    } else if image.brokers().is_active(partition.leader) {
        Reliance::Spare
    } else {
        Reliance::Leaderless
    }
}

fn key(report: &ReplicaReport) -> PartitionKey {
    (TopicId(report.topic_id), PartitionIndex(report.partition_index))
}

impl Controller {
    /// Handles a heartbeat's replica reports. A replica that has lost records leaves the leadership and the ISR if others may have them.
    pub(super) fn on_replica_reports(
        &self,
        draft: &mut Draft,
        state: &mut ControllerState,
        broker: &BrokerImage,
        reports: &[ReplicaReport],
    ) {
        let damaged = reports.iter().filter(|report| report.condition != INTACT);
        let damaged = Arc::new(BTreeMap::from_iter(damaged.map(|report| (key(report), Condition::of(report)))));
        let earlier = state
            .observations
            .damaged
            .insert(broker.id, Arc::clone(&damaged))
            .unwrap_or_default();
        draft.observations.damaged.insert(broker.id, Arc::clone(&damaged));
        for report in reports {
            state.unclean_recovery.on_report(broker.id, broker.epoch, report);
            raise_epoch_to_log(draft, broker.id, report);
            let found = self.on_returned_volume(draft, broker, report);
            draft.extend(found.map(Into::into));
            let record = match report.condition {
                INTACT if report.is_durable && !damaged.contains_key(&key(report)) => self.on_durable_mark(draft, broker, report),
                INTACT => None,
                _ => self.on_damage(draft, broker.id, report),
            };
            draft.extend(record.map(Into::into));
        }
        // A topic that allows unclean elections may have waited for a log that has now been opened.
        let is_opened = |(key, before): (&PartitionKey, &Condition)| *before == Condition::Unreadable && damaged.get(key) != Some(before);
        if broker.is_active() && earlier.iter().any(is_opened) {
            self.elect(draft);
        }
    }

    /// Stores which logs the broker has given up in its present epoch.
    pub(super) fn on_superseded_logs(&self, draft: &mut Draft, broker: &BrokerImage, reports: &[SupersededLogReport]) {
        for report in reports {
            let record = self.on_superseded_log(draft, broker, report);
            draft.extend(record.map(Into::into));
        }
    }

    fn on_superseded_log(&self, draft: &Draft, broker: &BrokerImage, report: &SupersededLogReport) -> Option<PartitionChangeRecord> {
        let key = (TopicId(report.topic_id), PartitionIndex(report.partition_index));
        let topic = draft.image().topic_by_id(key.0)?;
        let partition = topic.partitions.get(&key.1)?;
        // If this metadata change is at its record limit, the broker repeats the report later.
        if draft.is_full() || !draft.image().features().leaders_release_elr() {
            return None;
        }
        let log = SupersededLog::new(broker.id, broker.epoch, report.directory_id);
        PartitionChange::new(
            key,
            partition,
            self.rules(draft, &topic.name),
            Cause::Superseded(log, report.is_superseded),
        )
        .record()
    }

    /// Notes whether a volume that returns has the log that was missing. Otherwise a partial copy could get there later, and pass for it.
    fn on_returned_volume(&self, draft: &Draft, broker: &BrokerImage, report: &ReplicaReport) -> Option<PartitionChangeRecord> {
        let topic = draft.image().topic_by_id(key(report).0)?;
        let partition = topic.partitions.get(&key(report).1)?;
        if !partition.last_in_sync_or_hidden(broker.id)?.may_have_returned(broker) || report.directory_id.is_nil() {
            return None;
        }
        let cause = Cause::VolumeReturned(broker.id, (!report.is_missing).then_some(report.directory_id));
        PartitionChange::new(key(report), partition, self.rules(draft, &topic.name), cause).record()
    }

    /// Makes a replica eligible again if it has the log with which it was in sync. Nothing has been committed since.
    fn on_durable_mark(&self, draft: &Draft, broker: &BrokerImage, report: &ReplicaReport) -> Option<PartitionChangeRecord> {
        let topic = draft.image().topic_by_id(key(report).0)?;
        let partition = topic.partitions.get(&key(report).1)?;
        // A broker of 0.7.0 reports its flush policy instead of a mark, and no epoch.
        let is_same_log = partition.last_in_sync_of(broker.id).is_some_and(|it| !it.was_outranked) && report.directory_epoch >= 0;
        let is_same_log = is_same_log && !mutant_is(Mutant::WaitsForEveryReplica);
        // If this metadata change is at its record limit, the broker repeats the report later.
        if !is_same_log || partition.is_outdated_in(broker, report.directory_id, report.directory_epoch) || draft.is_full() {
            return None;
        }
        PartitionChange::new(key(report), partition, self.rules(draft, &topic.name), Cause::Proof(broker.id)).record()
    }

    fn on_damage(&self, draft: &Draft, broker: BrokerId, report: &ReplicaReport) -> Option<PartitionChangeRecord> {
        let image = draft.image();
        let topic = image.topic_by_id(key(report).0)?;
        let partition = topic.partitions.get(&key(report).1)?;
        if partition.needs_log_comparison() || reliance(image, partition, broker, report.is_missing) != Reliance::Trusted {
            return None;
        }
        let cause = if report.is_inaccessible { Cause::Inaccessible } else { Cause::Loss };
        let change = PartitionChange::new(key(report), partition, self.rules(draft, &topic.name), cause(broker));
        // A log with damage in the middle keeps serving its other records until a better replica is active.
        let is_better = |other| image.brokers().is_active(other) && may_have_more(draft, other, partition, broker, report);
        let is_replaced = report.condition == CUT_SHORT || change.complete_replicas().any(is_better);
        is_replaced.then(|| change.record())?
    }
}

/// Whether `other` may have records that the damaged replica lacks. A damaged follower leaves the ISR first, and tries to repair its log.
/// If all replicas are damaged alike, they end up in the ISR, led by the one whose damage ends at the lowest offset.
fn may_have_more(draft: &Draft, other: BrokerId, partition: &PartitionImage, damaged: BrokerId, report: &ReplicaReport) -> bool {
    if partition.leader != damaged {
        return !(report.is_damage_shared && report.leader_epoch == partition.leader_epoch.0);
    }
    match draft.observations.condition(other, key(report)) {
        // The extent of the damage is unknown, as for a failed directory.
        _ if report.damage_end < 0 => true,
        // The other broker has not reported yet, so wait for its next heartbeat.
        None => false,
        Some(Condition::Intact) => true,
        Some(Condition::DamagedBelow(end)) => end.0 < report.damage_end,
        Some(Condition::CutShort | Condition::Missing | Condition::Unreadable) => false,
    }
}

/// Raises the leader epoch to the last epoch in the leader's log, which can be higher if the log was copied from elsewhere.
/// Followers would reject records of an earlier epoch after it.
fn raise_epoch_to_log(draft: &mut Draft, broker: BrokerId, report: &ReplicaReport) {
    let (id, index) = (TopicId(report.topic_id), PartitionIndex(report.partition_index));
    let topic = draft.image().topic_by_id(id);
    let Some(partition) = topic.and_then(|topic| topic.partitions.get(&index)) else {
        return;
    };
    let passed_over = i64::from(report.last_epoch) - i64::from(partition.leader_epoch.0);
    // If this metadata change is at its record limit, the broker repeats the report later.
    if draft.is_full() || partition.leader != broker || !(1..=LEADER_EPOCHS_PASSED_OVER_MAX.into()).contains(&passed_over) {
        return;
    }
    // Each record that sets the leader increments the leader epoch.
    for _ in 0..passed_over {
        draft.push(PartitionChangeRecord {
            topic_id: id.0,
            partition_index: index.0,
            leader: broker.0,
            ..PartitionChangeRecord::default()
        });
    }
}
