//! Decides which running moves end early, and which planned ones start now.

use std::collections::{BTreeMap, BTreeSet};

use dohle_metadata::controller::balancer::{Action, Step, has_drain};
use dohle_metadata::image::ClusterImage;
use dohle_metadata::image::balancer::{NoteKind, PartitionKey, Reason, ReplicaMove};
use dohle_metadata::image::topics::PartitionImage;
use dohle_protocol::id::{BrokerId, PartitionIndex};

use super::model::Model;
use super::{Driver, Orders, Situation};
use crate::limits::{LARGE_COPIES_PER_LEADER_MAX, LARGE_COPY_BYTES, STEPS_PER_ROUND_MAX};
use crate::{Move, Plan};

pub(super) fn partition(image: &ClusterImage, (topic, index): PartitionKey) -> Option<&PartitionImage> {
    image.topic_by_id(topic)?.partitions.get(&index)
}

pub(super) fn running(image: &ClusterImage) -> impl Iterator<Item = (PartitionKey, &PartitionImage, &ReplicaMove)> {
    image
        .balancer()
        .moves
        .iter()
        .filter_map(|(key, change)| Some((*key, partition(image, *key)?, change)))
}

pub(super) fn step(partition: PartitionKey, assigned: &PartitionImage, action: Action) -> Step {
    Step {
        partition,
        partition_epoch: assigned.partition_epoch,
        action,
    }
}

/// Why a running move is not copying. A blocked move does not count against the limit of concurrent moves.
pub(super) fn blocker(image: &ClusterImage, assigned: &PartitionImage, change: &ReplicaMove) -> Option<String> {
    if !image.brokers().is_active(assigned.leader) {
        Some("the partition has no leader".to_owned())
    } else if !image.brokers().is_active(change.to) {
        Some(format!("broker {} is not in service", change.to))
    } else {
        let lagging = assigned.replicas.iter().find(|id| !assigned.isr.contains(id))?;
        assigned
            .isr
            .contains(&change.to)
            .then(|| format!("the replica on broker {lagging} is out of sync"))
    }
}

pub(super) fn endings(now: Situation<'_>, model: &Model, driver: &Driver) -> Vec<Step> {
    let Driver {
        monitor, ledger, stalls, ..
    } = driver;
    let is_draining = |id: BrokerId| now.image.brokers().marks(id).is_draining;
    // Cancel a copy to an unreachable broker at once, because that broker could complete it and then lead. Cancel a copy to an otherwise
    // impaired broker if it is still empty, and any copy that has stalled for too long.
    let is_hopeless = |key: PartitionKey, to: BrokerId| {
        let is_empty = model.copy_on(key, to).is_none_or(|(bytes, _)| bytes == 0);
        monitor.links.is_unreachable(now, to)
            || is_empty && monitor.links.impairment(now, to).is_some()
            || stalls.has_timed_out(now, key, to)
    };
    let ending = |(key, assigned, change): (PartitionKey, &PartitionImage, &ReplicaMove)| {
        let is_abandoned = |id: BrokerId| is_draining(id) || monitor.is_lost(now, id, key);
        let dropped = if assigned.isr.contains(&change.to) {
            // The target is in sync, but the reassignment may wait for another replica. So drop a lagging one that is leaving or lost.
            let mut lagging = assigned.replicas.iter().rev().copied().filter(|id| !assigned.isr.contains(id));
            lagging.find(|id| *id == change.from || is_draining(*id) || is_abandoned(*id) && now.wants(Reason::Lost))?
        } else if is_hopeless(key, change.to) {
            return Some(step(key, assigned, Action::TakeBack(change.to)));
        } else {
            let is_other_lost = |id: &BrokerId| *id != change.from && monitor.is_lost(now, *id, key);
            let is_wanted = match change.reason {
                _ if is_draining(change.from) => true,
                Reason::Drain => has_drain(now.image, change.from),
                Reason::Lost => now.wants(Reason::Lost) && !assigned.isr.contains(&change.from),
                Reason::Disk => now.wants(Reason::Disk),
                // A partition has one move at a time, so cancel this one to let a lost replica be replaced.
                _ if assigned.replicas.iter().any(is_other_lost) => false,
                Reason::Rack if !ledger.crowded.contains_key(&key) => now.wants(Reason::Replicas),
                reason => now.wants(reason),
            };
            let is_asked_for = change.reason == Reason::Drain || is_draining(change.from);
            let is_overfull = model.copy_on(key, change.to).is_some_and(|(_, disk)| {
                !disk.has_capacity(-disk.reserve() / 2) || !is_asked_for && disk.is_critical(model.cluster.disk_limit)
            });
            let is_unavailable = now.image.broker(change.to).is_none() || now.image.brokers().marks(change.to).in_maintenance;
            (!is_wanted || is_overfull || is_unavailable || is_abandoned(change.to)).then_some(change.to)?
        };
        Some(step(key, assigned, Action::Drop(dropped)))
    };
    let led = running(now.image).filter(|(_, assigned, _)| now.image.brokers().is_active(assigned.leader));
    led.filter_map(ending).take(STEPS_PER_ROUND_MAX).collect()
}

#[derive(Default)]
struct Slots {
    all: usize,
    lost: usize,
    /// The number of moves of lost and drained replicas.
    urgent: usize,
    /// The number of large copies, by leader and by whether they replace lost replicas.
    large: BTreeMap<(BrokerId, bool), usize>,
}

impl Slots {
    fn take(&mut self, reason: Reason, leader: BrokerId, bytes: i64) {
        self.all += usize::from(reason != Reason::Leader);
        self.lost += usize::from(reason == Reason::Lost);
        self.urgent += usize::from(matches!(reason, Reason::Lost | Reason::Drain));
        *self.large.entry((leader, reason == Reason::Lost)).or_default() += usize::from(bytes >= LARGE_COPY_BYTES);
    }

    fn is_free(&self, reason: Reason, leader: BrokerId, bytes: i64, moves_max: usize) -> bool {
        let large = self.large.get(&(leader, reason == Reason::Lost)).copied().unwrap_or(0);
        let has_slot = match reason {
            Reason::Lost => self.lost < moves_max,
            Reason::Drain | Reason::Disk => self.all < moves_max,
            Reason::Rack | Reason::LeaderRack | Reason::Traffic | Reason::Bytes | Reason::Replicas => {
                self.all < moves_max && self.urgent == 0
            }
            // A change of the preferred leader starts only if no replica move holds a slot, because the planner chooses leaders for the
            // assignment after all replica moves.
            Reason::Leader => self.all == 0,
        };
        has_slot && (bytes < LARGE_COPY_BYTES || large < LARGE_COPIES_PER_LEADER_MAX)
    }
}

/// Adds the moves that can start now to `orders`, and returns the others.
pub(super) fn start<'a>(now: Situation<'_>, model: &Model, plan: &'a Plan, orders: &mut Orders) -> Vec<&'a Move> {
    let mut slots = Slots::default();
    for (key, assigned, change) in running(now.image).filter(|(_, assigned, change)| blocker(now.image, assigned, change).is_none()) {
        slots.take(change.reason, assigned.leader, model.size(key, assigned).unwrap_or(0));
    }
    for (note, _) in now.image.balancer().notes_of(NoteKind::Rebuild) {
        if let Some(assigned) = partition(now.image, note.partition).filter(|it| now.image.brokers().is_active(it.leader)) {
            slots.take(Reason::Lost, assigned.leader, model.size(note.partition, assigned).unwrap_or(0));
        }
    }
    // A broker copies one replica at a time between its disks, or a batch of small ones for a drain.
    let mut local_bytes = BTreeMap::from_iter(model.local_moves.iter().map(|(_, broker)| (*broker, LARGE_COPY_BYTES)));
    let (mut seen, mut queued) = (BTreeSet::new(), Vec::new());
    for planned in &plan.moves {
        let Some(topic) = now.image.topic(&planned.topic) else { continue };
        let (key, change) = ((topic.id, PartitionIndex(planned.partition)), &planned.change);
        let Some(assigned) = topic.partitions.get(&key.1) else { continue };
        let awaits_space = change.reason.evens_out() && model.cluster.awaits_deletions(change.to.0);
        let is_next = seen.insert(key) && !awaits_space && !assigned.is_reassigning() && orders.round.steps.len() < STEPS_PER_ROUND_MAX;
        let is_local = change.from == change.to && change.reason != Reason::Lost;
        if is_next && is_local && local_bytes.get(&change.to).is_none_or(|bytes| *bytes < LARGE_COPY_BYTES) {
            let batch = if change.reason == Reason::Drain { now.config.moves_max } else { 1 };
            *local_bytes.entry(change.to).or_default() += planned.bytes.max(LARGE_COPY_BYTES / batch as i64 + 1);
            orders.directory_moves.push(planned.clone());
        } else if is_next && !is_local && slots.is_free(change.reason, assigned.leader, planned.bytes, now.config.moves_max) {
            slots.take(change.reason, assigned.leader, planned.bytes);
            orders.round.steps.push(step(key, assigned, Action::Start(change.clone())));
        } else {
            queued.push(planned);
        }
    }
    queued
}
