//! Builds one partition change: the new replicas, leader, ISR and ELR. `docs/concepts/elections.md` states the rule.
//!
//! The leader is elected from the ISR, or else from the eligible leader replicas (ELR, KIP-966). Nothing is committed while there are any,
//! so they have all committed records. A leader that is still alive is not replaced at once, but [hands over](super::handover).

use dohle_protocol::id::{BrokerId, PartitionIndex, TopicId};
use dohle_replication::Condition;
use uuid::Uuid;

use super::observations::Observations;
use crate::image::ClusterImage;
use crate::image::balancer::PartitionKey;
use crate::image::last_in_sync::{self, LastInSync, SupersededLog};
use crate::image::topics::{PartitionImage, raw_ids};
use crate::mutant::{Mutant, mutant_is};
use crate::record::{NO_LEADER_CHANGE, NO_RECOVERY_CHANGE, PartitionChangeRecord};

#[derive(Debug, Clone, Copy)]
pub(super) struct TopicRules<'a> {
    pub(super) image: &'a ClusterImage,
    pub(super) observations: &'a Observations,
    pub(super) min_insync_replicas: usize,
    pub(super) unclean_election: bool,
}

/// Why a partition changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// The caller edits the ISR or the replicas, or a broker has become available. The leader stays if it can.
    Routine,
    /// The balancer edits the replicas, or has the leader hand over to this replica. It never causes an unclean election.
    Balancer(Option<BrokerId>),
    /// The first replica is to lead, if it can.
    Preferred,
    /// The target replicas of a reassignment have synced their logs, so the old ones can be removed.
    TargetsSynced,
    /// The broker stops or is fenced.
    Leaving(BrokerId, Leaving),
    /// The broker has restarted after a crash, or is unregistered.
    Crash(BrokerId),
    /// The broker cannot access its log. That is no evidence of a loss.
    Inaccessible(BrokerId),
    /// The broker's log has lost records.
    Loss(BrokerId),
    /// The broker has shown the durable mark on the log with which it was in sync.
    Proof(BrokerId),
    /// This replica leads at once, because the leader has handed over to it, or cannot be reached by its followers.
    Takeover(BrokerId),
    /// The leader resigns for an eligible replica that has a longer log.
    Outranked { leader: BrokerId, by: BrokerId },
    /// The leader keeps its leadership, because its successor does not catch up.
    HandoverCalledOff,
    /// Unclean recovery has found the best log on this replica.
    Comparison(BrokerId),
    /// An operator forces an unclean election: of this replica, or of any if none has reported its log.
    Forced(Option<BrokerId>),
    /// The leader has synced the committed records, and goes on without the ELR.
    Release,
    /// `min.insync.replicas` has changed.
    NewMinimum,
    /// The broker starts a new log, which must not pass for the one that was in sync.
    Rebuild(BrokerId),
    /// A broker reports whether its log in a directory is superseded.
    Superseded(SupersededLog, bool),
    /// The broker has a directory again without which its log was missing. The log is now in this directory, or still missing.
    VolumeReturned(BrokerId, Option<Uuid>),
    /// The cluster has reached the level at which leaders release the ELR.
    Upgrade,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Leaving {
    /// A controlled shutdown, which loses no records. The last active broker stays the leader, and resumes in the same leader epoch.
    Clean,
    /// Like [`Leaving::Clean`], but the broker has no more time to hand its leaderships over.
    Overdue,
    /// The broker may have lost records, so it leads again only in a new leader epoch.
    Lost,
}

impl Cause {
    /// The replica that is no longer known to have all committed records.
    fn doubted(self) -> Option<BrokerId> {
        match self {
            Cause::Crash(id) | Cause::Inaccessible(id) | Cause::Loss(id) | Cause::Outranked { leader: id, .. } => Some(id),
            _ => None,
        }
    }
}

#[derive(Clone)]
pub(super) struct PartitionChange<'a> {
    key: PartitionKey,
    before: &'a PartitionImage,
    rules: TopicRules<'a>,
    cause: Cause,
    /// The partition's new state. The caller may edit its replicas and ISR; the rest is computed.
    pub(super) after: PartitionImage,
    /// Whether no replica is known to have all committed records; see [`PartitionImage::needs_log_comparison`].
    needs_log_comparison: bool,
}

impl PartitionChange<'_> {
    pub(super) fn new<'a>(key: PartitionKey, before: &'a PartitionImage, rules: TopicRules<'a>, cause: Cause) -> PartitionChange<'a> {
        let mut change = PartitionChange {
            key,
            before,
            rules,
            cause,
            after: before.clone(),
            needs_log_comparison: before.needs_log_comparison(),
        };
        let has_complete = change.complete_replicas().next().is_some();
        match cause {
            Cause::Leaving(id, _) => change.remove_from_isr(id),
            Cause::Crash(id) | Cause::Inaccessible(id) | Cause::Loss(id) if has_complete => change.remove_from_isr(id),
            // A sole replica leads again after a crash, since no other log can be better.
            Cause::Crash(_) if before.replicas.len() == 1 => {}
            Cause::Crash(_) | Cause::Inaccessible(_) | Cause::Loss(_) => change.needs_log_comparison = true,
            Cause::Proof(id) if change.needs_log_comparison => change.end_comparison(id),
            Cause::Outranked { by, .. } => change.after.isr = vec![by],
            Cause::Comparison(id) | Cause::Forced(Some(id)) => {
                change.end_comparison(id);
                change.after.recovering = true;
            }
            _ => {}
        }
        change
    }

    pub(super) fn remove_from_isr(&mut self, broker: BrokerId) {
        self.after.isr.retain(|id| *id != broker);
    }

    fn end_comparison(&mut self, best: BrokerId) {
        self.after.isr = vec![best];
        self.needs_log_comparison = false;
    }

    /// The replicas that are known to have all committed records, apart from those that this change adds to the ISR.
    pub(super) fn complete_replicas(&self) -> impl Iterator<Item = BrokerId> + '_ {
        self.before.replicas.iter().copied().filter(|id| self.is_complete(*id))
    }

    fn is_complete(&self, id: BrokerId) -> bool {
        self.cause == Cause::Proof(id) || (self.was_complete(id) && self.cause.doubted() != Some(id))
    }

    fn was_complete(&self, id: BrokerId) -> bool {
        self.before.counts_as_complete(id) && !self.before.last_known_elr.contains(&id)
    }

    fn can_lead(&self, id: BrokerId) -> bool {
        let brokers = self.rules.image.brokers();
        let is_allowed = match self.cause {
            Cause::Leaving(other, _) | Cause::Crash(other) | Cause::Inaccessible(other) | Cause::Loss(other) => id != other,
            Cause::Balancer(Some(only)) | Cause::Takeover(only) | Cause::Comparison(only) => id == only,
            // What an operator has asked for stays in force. The balancer and a reassignment try again by themselves.
            Cause::HandoverCalledOff => {
                let leader = self.before.leader;
                id == leader || !brokers.is_active(leader) || brokers.marks(leader).in_maintenance
            }
            _ => true,
        };
        is_allowed && brokers.is_active(id)
    }

    /// Elects the leader and builds the record, or returns `None` if nothing changes.
    pub(super) fn record(mut self) -> Option<PartitionChangeRecord> {
        match self.cause {
            Cause::Release | Cause::NewMinimum => self.update_eligible(self.cause == Cause::Release),
            Cause::Rebuild(_) | Cause::VolumeReturned(..) => {}
            Cause::Superseded(log, is_superseded) if is_superseded == self.before.superseded_logs.contains(&log) => {}
            Cause::Superseded(log, true) => self.after.superseded_logs.push(log),
            Cause::Superseded(log, false) => self.after.superseded_logs.retain(|known| *known != log),
            Cause::Upgrade => {
                let others = self.before.replicas.iter().filter(|id| !self.before.was_in_sync(**id));
                self.after.last_known_elr.extend(others);
            }
            _ => self = self.elected(),
        }
        self.update_last_in_sync();
        self.expire_superseded_logs();
        self.assert_consistent();
        difference(self.key.0, self.key.1, self.before, &self.after)
    }

    fn assert_consistent(&self) {
        let (before, after) = (self.before, &self.after);
        let is_led_from_isr = after.leader.is_none() || after.isr.contains(&after.leader);
        let are_lists_disjoint = !after.elr.iter().any(|id| after.isr.contains(id));
        let is_successor_valid = after.successor.is_none_or(|id| id != after.leader && after.replicas.contains(&id));
        assert!(
            is_led_from_isr && are_lists_disjoint && is_successor_valid,
            "{:?} changes {before:?} to {after:?}",
            self.cause
        );
    }

    /// The change with its leader, or with the successor that a live leader is to hand over to.
    fn elected(mut self) -> Self {
        let unelected = self.can_hand_over().then(|| self.clone());
        self.elect();
        // If nobody else can follow a stopping leader, its successor stays, even out of sync: it may still catch up.
        let can_follow = |id: &BrokerId| self.can_lead(*id) && self.after.replicas.contains(id);
        let winner = [self.after.leader].into_iter().chain(self.before.successor).find(can_follow);
        match unelected.zip(winner) {
            Some((unelected, winner)) if winner != self.before.leader => unelected.handing_over_to(winner),
            _ => {
                self.after.successor = self.after.successor.filter(|id| self.stays_successor(*id) && self.can_lead(*id));
                self
            }
        }
    }

    /// Whether the current leader is alive and has its records, so that it can pass them on to a successor.
    fn can_hand_over(&self) -> bool {
        let leader = self.before.leader;
        let is_replaced_at_once = match self.cause {
            Cause::Leaving(id, leaving) => id == leader && leaving != Leaving::Clean,
            Cause::Takeover(_) | Cause::Comparison(_) | Cause::Forced(Some(_)) => true,
            _ => self.cause.doubted() == Some(leader) || self.needs_log_comparison,
        };
        let is_alive = self.rules.image.broker(leader).is_some_and(|broker| !broker.fenced);
        is_alive && !is_replaced_at_once && self.after.replicas.contains(&leader) && !mutant_is(Mutant::NoHandover)
    }

    /// Names the successor instead of electing it. Until it leads, the leader stays in the ISR, and a reassignment does not complete.
    fn handing_over_to(mut self, successor: BrokerId) -> Self {
        let leader = self.before.leader;
        if !self.after.isr.contains(&leader) {
            let stays = |id: &BrokerId| *id == leader || self.after.isr.contains(id);
            self.after.isr = self.before.isr.iter().copied().filter(stays).collect();
        }
        self.after.successor = Some(successor);
        self.update_eligible(false);
        self
    }

    /// Whether a hand-over goes on through a change that does not call for it.
    fn stays_successor(&self, successor: BrokerId) -> bool {
        let (leader, image) = (self.after.leader, self.rules.image);
        let is_candidate = self.after.isr.contains(&successor) && !self.after.removing_replicas.contains(&successor);
        let is_worse = image.leader_rank(successor) > image.leader_rank(leader);
        let prefers_leader = self.cause == Cause::Preferred && self.after.replicas.first() == Some(&leader);
        let is_wanted = self.after.removing_replicas.contains(&leader) || !(is_worse || prefers_leader);
        leader == self.before.leader && is_candidate && is_wanted
    }

    /// Sets the leader, and the ISR and ELR that go with it.
    fn elect(&mut self) {
        self.complete_reassignment();
        let clean = match self.needs_log_comparison {
            true => None,
            false => self.leader_in_sync().or_else(|| self.eligible_leader()),
        };
        let unclean = clean.is_none().then(|| self.unclean_leader()).flatten();
        let leader = clean.or(unclean);
        if let Some(leader) = leader.filter(|id| unclean.is_some() || !self.after.isr.contains(id)) {
            self.after.isr = vec![leader];
        }
        self.keep_isr_non_empty();
        self.after.leader = leader.or_else(|| self.stopping_leader()).unwrap_or(BrokerId::NONE);
        self.after.recovering |= unclean.is_some();
        self.update_eligible(unclean.is_some() || matches!(self.cause, Cause::Forced(Some(_))));
    }

    /// The leader that stays in a controlled shutdown although nobody can follow it: for good if it is the last active broker, and
    /// otherwise until its own heartbeat ends the leadership, which may wait for the release of the ELR.
    fn stopping_leader(&self) -> Option<BrokerId> {
        let leader = self.before.leader;
        let is_last = |broker| {
            !self
                .rules
                .image
                .brokers()
                .iter()
                .any(|other| other.id != broker && other.is_active())
        };
        let stays = match self.cause {
            Cause::Leaving(broker, Leaving::Clean | Leaving::Overdue) if is_last(broker) => true,
            Cause::Leaving(broker, _) if broker == leader => false,
            _ => self.before.successor.is_none() && self.can_hand_over() && !self.rules.image.brokers().is_active(leader),
        };
        (stays && self.after.isr.contains(&leader)).then_some(leader)
    }

    /// Completes a reassignment once enough target replicas are in sync. If it removes a replica, they must also have synced their logs.
    fn complete_reassignment(&mut self) {
        if !self.after.removing_replicas.is_empty() && self.cause != Cause::TargetsSynced {
            return;
        }
        let stays = |id: &BrokerId| !self.after.removing_replicas.contains(id);
        let replicas: Vec<BrokerId> = self.after.replicas.iter().copied().filter(stays).collect();
        let isr: Vec<BrokerId> = self.after.isr.iter().copied().filter(stays).collect();
        if self.after.is_reassigning() && self.after.are_targets_in_sync() {
            self.after.replicas = replicas;
            self.after.isr = isr;
            self.after.adding_replicas.clear();
            self.after.removing_replicas.clear();
        }
    }

    fn leader_in_sync(&self) -> Option<BrokerId> {
        let may_lead = |id: &BrokerId| self.after.isr.contains(id) && self.can_lead(*id);
        let preferred = self.after.replicas.first().filter(|_| self.cause == Cause::Preferred);
        // If the leader fails during a hand-over, its successor is the most likely to have all records.
        let current = [&self.before.leader].into_iter().chain(&self.before.successor);
        let candidates = preferred.into_iter().chain(current).chain(&self.after.replicas);
        candidates
            .copied()
            .filter(may_lead)
            .min_by_key(|id| self.rules.image.leader_rank(*id))
    }

    fn eligible_leader(&self) -> Option<BrokerId> {
        let may_lead = |id: &BrokerId| !self.before.isr.contains(id) && self.is_complete(*id) && self.can_lead(*id);
        self.after.replicas.iter().copied().find(may_lead)
    }

    /// The winner of an unclean election, if one is allowed.
    pub(super) fn unclean_leader(&self) -> Option<BrokerId> {
        let is_forced = matches!(self.cause, Cause::Forced(_));
        if !is_forced && (!self.rules.unclean_election || matches!(self.cause, Cause::Preferred | Cause::Balancer(_))) {
            return None;
        }
        // A replica that the balancer has partly copied would replace the complete one, so only an operator may elect it, as a last resort.
        let arriving = self.rules.image.balancer().moves.get(&self.key).map(|running| running.to);
        let has_lost_original = self.before.needs_log_comparison() && self.before.original_replicas().len() == 1;
        let arriving = arriving.filter(|_| !(is_forced && has_lost_original));
        let leader = self.unclean_leader_without(arriving, is_forced);
        leader.or_else(|| is_forced.then(|| self.unclean_leader_without(None, is_forced))?)
    }

    fn unclean_leader_without(&self, excluded: Option<BrokerId>, is_forced: bool) -> Option<BrokerId> {
        let can_lead = |id: BrokerId| self.can_lead(id) && Some(id) != excluded;
        let condition = |id: BrokerId| self.rules.observations.condition(id, self.key);
        // During unclean recovery, an operator's election gets here only if no live replica has reported a log.
        // The last ISR member may have lost its log, so it comes after the others.
        let may_have_lost = |id: &BrokerId| is_forced && self.before.needs_log_comparison() && self.before.isr.contains(id);
        let held_all_once = self.after.last_known_elr.iter().filter(|id| self.after.replicas.contains(id));
        let candidates = held_all_once.chain(&self.after.replicas).copied();
        // A missing log may be on a volume that is not mounted, so it does not replace one that is only out of reach.
        let is_out_of_reach = |id: BrokerId| !can_lead(id) || condition(id) <= Some(Condition::Unreadable);
        let mut registered = self
            .after
            .replicas
            .iter()
            .copied()
            .filter(|id| self.rules.image.broker(*id).is_some());
        let may_start_empty = is_forced || !registered.any(is_out_of_reach);
        let can_serve = |id: &BrokerId| match condition(*id) {
            Some(Condition::Unreadable) => false,
            Some(Condition::Missing) => may_start_empty,
            Some(Condition::CutShort | Condition::DamagedBelow(_) | Condition::Intact) | None => true,
        };
        let leader = candidates.filter(|id| can_lead(*id) && can_serve(id)).min_by_key(|id| {
            let is = |worse| condition(*id) == Some(worse);
            (is(Condition::Missing), is(Condition::CutShort), may_have_lost(id))
        })?;
        // The previous controller may have known that this broker cannot open its log. A successor has to fetch before it leads.
        (condition(leader).is_some() || is_forced || self.can_hand_over()).then_some(leader)
    }

    /// Keeps the last members in an ISR that would become empty, so that they can lead again.
    fn keep_isr_non_empty(&mut self) {
        if self.after.isr.is_empty() {
            let stays = |id: &BrokerId| self.after.replicas.contains(id) && self.cause.doubted() != Some(*id);
            let last: Vec<BrokerId> = self.before.isr.iter().copied().filter(stays).collect();
            let eligible = self.before.elr.iter().copied().find(stays);
            self.after.isr = if last.is_empty() { Vec::from_iter(eligible) } else { last };
        }
        assert!(!self.after.isr.is_empty(), "nobody is left of {:?}", self.before);
    }

    /// Whether the ISR is so large that the replicas which have left it are not needed. Only the leader gives up the second copy.
    fn has_enough_in_sync(&self) -> bool {
        let (after, minimum) = (&self.after, self.rules.min_insync_replicas);
        let needed = if self.rules.image.features().leaders_release_elr() && !mutant_is(Mutant::NoSecondCopy) {
            minimum.max(2)
        } else if after.replicas.len() == 2 && after.original_replicas().len() == 1 {
            // A sole replica commits alone while it is moved.
            1
        } else {
            minimum
        };
        !after.leader.is_none() && after.isr.len() >= needed
    }

    /// Sorts the replicas that have left the ISR into the ELR and the last known ELR, or clears both.
    fn update_eligible(&mut self, clears: bool) {
        let isr = &self.after.isr;
        let left = self
            .after
            .replicas
            .iter()
            .filter(|id| !isr.contains(id) && self.before.was_in_sync(**id));
        let (mut elr, mut last_known): (Vec<_>, Vec<_>) = left.partition(|id| self.is_complete(**id));
        if clears || self.has_enough_in_sync() {
            (elr, last_known) = (Vec::new(), Vec::new());
        } else if self.needs_log_comparison {
            last_known.splice(..0, isr.iter().copied());
        }
        (self.after.elr, self.after.last_known_elr) = (elr, last_known);
    }

    /// Remembers in which broker epoch each member of the last known ELR was in sync, until it reports a loss. The last ISR member
    /// keeps its entry even then, because its volume may return. So does any other whose missing log may be on an absent volume.
    fn update_last_in_sync(&mut self) {
        let (image, observations) = (self.rules.image, self.rules.observations);
        let may_be_hidden = |id| observations.condition(id, self.key) == Some(Condition::Missing) && image.features().leaders_release_elr();
        let superseded = &self.after.superseded_logs;
        let entry = |&broker: &BrokerId| {
            let known = match self.was_complete(broker) {
                true => LastInSync {
                    broker,
                    broker_epoch: image.broker(broker)?.unfenced_epoch,
                    was_outranked: matches!(self.cause, Cause::Outranked { .. }),
                    hidden_in: Vec::new(),
                },
                false => self.before.last_in_sync_or_hidden(broker)?.clone(),
            };
            match self.cause {
                _ if self.after.isr.contains(&broker) => Some(known),
                Cause::Loss(id) if id == broker && may_be_hidden(id) => known.without_log(image.broker(id)?, superseded),
                Cause::Loss(id) | Cause::Rebuild(id) if id == broker => None,
                Cause::VolumeReturned(id, directory) if id == broker => known.with_log_in(image.broker(id)?, superseded, directory),
                _ => Some(known),
            }
        };
        let mut entries = Vec::from_iter(self.after.last_known_elr.iter().filter_map(entry));
        entries.sort_unstable_by_key(|known| known.broker);
        self.after.last_in_sync = entries;
    }

    /// Drops the superseded logs of broker epochs that no election can ask about any more. That alone is not worth a record.
    fn expire_superseded_logs(&mut self) {
        if self.after.superseded_logs.is_empty() || self.after == *self.before {
            return;
        }
        let (image, last_in_sync) = (self.rules.image, &self.after.last_in_sync);
        self.after.superseded_logs.retain(|log| {
            let is_of_last_run = image.broker(log.broker).is_some_and(|it| it.unfenced_epoch <= log.broker_epoch);
            is_of_last_run
                || last_in_sync
                    .iter()
                    .any(|it| (it.broker, it.broker_epoch) == (log.broker, log.broker_epoch))
        });
    }
}

/// The record that changes `before` into `after`, or `None` if they are equal.
fn difference(topic: TopicId, index: PartitionIndex, before: &PartitionImage, after: &PartitionImage) -> Option<PartitionChangeRecord> {
    if before == after {
        return None;
    }
    let changed = |before: &Vec<BrokerId>, after: &Vec<BrokerId>| (before != after).then(|| raw_ids(after));
    // Removing a replica bumps the leader epoch, which fences that replica.
    let loses_replicas = before.replicas.iter().any(|id| !after.replicas.contains(id));
    let new_last_in_sync = after.last_in_sync.iter().filter(|known| !before.last_in_sync.contains(known));
    let old_last_in_sync = before.last_in_sync.iter().map(|known| known.broker);
    Some(PartitionChangeRecord {
        topic_id: topic.0,
        partition_index: index.0,
        isr: changed(&before.isr, &after.isr),
        leader: if before.leader != after.leader || loses_replicas {
            after.leader.0
        } else {
            NO_LEADER_CHANGE
        },
        successor: if before.successor == after.successor {
            NO_LEADER_CHANGE
        } else {
            after.successor.unwrap_or(BrokerId::NONE).0
        },
        replicas: changed(&before.replicas, &after.replicas),
        adding_replicas: changed(&before.adding_replicas, &after.adding_replicas),
        removing_replicas: changed(&before.removing_replicas, &after.removing_replicas),
        eligible_leader_replicas: changed(&before.elr, &after.elr),
        last_known_elr: changed(&before.last_known_elr, &after.last_known_elr),
        last_in_sync: last_in_sync::to_records(&Vec::from_iter(new_last_in_sync.cloned())),
        removed_last_in_sync: old_last_in_sync
            .filter(|id| after.last_in_sync_or_hidden(*id).is_none())
            .map(|id| id.0)
            .collect(),
        superseded_logs: (before.superseded_logs != after.superseded_logs)
            .then(|| after.superseded_logs.iter().map(|log| log.to_record()).collect()),
        leader_recovery_state: if before.recovering == after.recovering {
            NO_RECOVERY_CHANGE
        } else {
            after.recovering.into()
        },
        ..PartitionChangeRecord::default()
    })
}
