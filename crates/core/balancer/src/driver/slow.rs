//! Tracks the outliers across rounds: reports a broker that stays slow, demotes at most one, and ends the demotion without flapping.
//!
//! The demotion is a note in the metadata. The controller keeps leaderships off that broker, and each leader decides for itself whether its
//! partition can do without that broker in the ISR.

use std::collections::{BTreeMap, BTreeSet};

use dohle_metadata::config::balancer::leader_racks;
use dohle_metadata::controller::balancer::{Action, Step, can_elect};
use dohle_metadata::image::balancer::NoteKind;
use dohle_protocol::id::BrokerId;
use dohle_protocol::messages::balancer::SlowBroker;
use dohle_protocol::messages::report_load::ReportLoadRequest;

use super::memory::Memory;
use super::monitor::Monitor;
use super::{Situation, steps};
use crate::cluster::BrokerState;
use crate::limits::{
    CATCH_UP_GRACE_MS, DEMOTE_AFTER_MS, DEMOTION_DOUBLINGS_MAX, DEMOTION_HOLD_MS, DEMOTION_MEMORY_MS, DEMOTION_SUSPENSION_MS,
    SLOW_AFTER_MS, SLOW_FACTOR, SLOW_ROUND_MS_MAX, STEPS_PER_ROUND_MAX, STILL_SLOW_FACTOR,
};
use crate::outlier::{Cause, Comparison, Finding, Margin, Outlier};

#[derive(Default)]
pub(super) struct SlowBrokers {
    suspects: BTreeMap<BrokerId, Suspect>,
    /// The demoted broker, which is always one of the suspects.
    demoted: Option<BrokerId>,
    /// How many demotions of each broker have ended with its recovery, and when the last one did.
    recoveries: BTreeMap<BrokerId, (i64, i64)>,
    /// Why no broker may be demoted, and until when.
    suspension: Option<(&'static str, i64)>,
    /// When each broker in service began to catch up after its start, by id and epoch. `None` once it has caught up or the grace period is
    /// over.
    catching_up_since: BTreeMap<(BrokerId, i64), Option<i64>>,
    last_round_ms: Option<i64>,
    /// The demoted broker's replication lag in bytes, by the id of the leader that reported it.
    backlog_bytes: BTreeMap<i32, i64>,
}

/// A broker that has recently been an outlier.
#[derive(Default)]
struct Suspect {
    epoch: Option<i64>,
    /// How long the broker has been an outlier. `delaying_ms` is how long it has also delayed replication without a break.
    slow_ms: i64,
    delaying_ms: i64,
    last_slow_ms: i64,
    latest: Outlier,
    /// When a round last identified the cause of the broker's slowness.
    cause_seen_ms: i64,
    /// The message with which the broker was first reported as slow; `None` before that. Its note keeps this text, because a changing one
    /// would write a metadata record in every round.
    named_with: Option<String>,
}

impl SlowBrokers {
    pub(super) fn demoted(&self) -> Option<BrokerId> {
        self.demoted
    }

    fn suspend(&mut self, reason: &'static str, now_ms: i64) {
        self.suspension = Some((reason, now_ms + DEMOTION_SUSPENSION_MS));
    }

    pub(super) fn recall(&mut self, now: Situation<'_>) {
        for (note, value) in now.image.balancer().notes_of(NoteKind::Slow) {
            let suspect = Suspect {
                epoch: now.image.brokers().last_epoch(note.broker),
                last_slow_ms: now.now_ms,
                latest: Outlier {
                    message: value.text.clone(),
                    ..Outlier::default()
                },
                named_with: Some(value.text.clone()),
                ..Suspect::default()
            };
            self.suspects.insert(note.broker, suspect);
            self.recoveries.insert(note.broker, (value.number, now.now_ms));
        }
        self.demoted = now.image.balancer().demoted().filter(|id| self.suspects.contains_key(id));
    }

    pub(super) fn remember(&self, memory: &mut Memory) {
        for (id, suspect) in &self.suspects {
            if let Some(message) = &suspect.named_with {
                memory.add(NoteKind::Slow.of_broker(*id), self.recoveries_of(*id), message);
            }
        }
        memory.add_flags(self.demoted.map(|id| NoteKind::Demoted.of_broker(id)));
    }

    pub(super) fn observe(&mut self, now: Situation<'_>, reports: &[(ReportLoadRequest, bool)]) {
        if reports.iter().any(|(report, _)| report.has_checked_stop) {
            self.suspend("can-stop has just checked another broker", now.now_ms);
        }
        let last_round_ms = self.last_round_ms.replace(now.now_ms).unwrap_or(now.now_ms);
        let round_ms = (now.now_ms - last_round_ms).min(SLOW_ROUND_MS_MAX);
        let is_serving = |report: &ReportLoadRequest| {
            let broker = now.image.broker(BrokerId(report.broker_id));
            report.is_loaded && broker.is_some_and(|it| it.is_active() && it.epoch == report.broker_epoch)
        };
        let current = reports.iter().filter(|(report, is_current)| *is_current && is_serving(report));
        let current = current.map(|(report, _)| report);
        self.backlog_bytes
            .extend(current.clone().map(|report| (report.broker_id, report.demoted_backlog_bytes)));
        self.backlog_bytes.retain(|id, _| now.image.brokers().is_active(BrokerId(*id)));
        self.follow_starts(now);
        let is_complete = current.clone().count() == now.image.brokers().iter().filter(|it| it.is_active()).count();
        let comparison = Comparison::new(current);
        for broker in now.image.brokers().iter() {
            let is_named = self.suspects.get(&broker.id).is_some_and(|it| it.named_with.is_some());
            let is_in_other_rack = |id| now.image.broker(BrokerId(id)).is_some_and(|other| other.rack != broker.rack);
            let is_catching_up = matches!(self.catching_up_since.get(&(broker.id, broker.epoch)), Some(Some(_)));
            let margin = margin(now, is_named);
            let mut finding = comparison.evaluate(broker.id.0, margin, is_in_other_rack);
            if is_complete && !matches!(finding, Finding::Slow(_)) {
                finding = comparison.recurring_stalls(broker.id.0, margin).map_or(finding, Finding::Slow);
            }
            match finding {
                Finding::Slow(_) if is_catching_up && !is_named => {}
                Finding::Slow(outlier) => {
                    let suspect = self.suspects.entry(broker.id).or_insert_with(|| Suspect {
                        epoch: Some(broker.epoch),
                        ..Suspect::default()
                    });
                    suspect.add_round(outlier, round_ms, now.now_ms);
                }
                Finding::Normal if is_named => self.suspects.entry(broker.id).or_default().delaying_ms = 0,
                Finding::Normal => drop(self.suspects.remove(&broker.id)),
                Finding::Idle => {}
            }
        }
    }

    /// Tracks which brokers are still catching up after a start. They are expected to be slow, and are not reported.
    fn follow_starts(&mut self, now: Situation<'_>) {
        let before = std::mem::take(&mut self.catching_up_since);
        let active = now.image.brokers().iter().filter(|broker| broker.is_active());
        let mut lagging = None;
        for broker in active {
            let key = (broker.id, broker.epoch);
            let since_ms = before.get(&key).copied().unwrap_or(Some(now.now_ms));
            let since_ms = since_ms.filter(|since_ms| now.now_ms - since_ms < CATCH_UP_GRACE_MS);
            let since_ms = since_ms.filter(|_| lagging.get_or_insert_with(|| out_of_sync(now)).contains(&broker.id));
            self.catching_up_since.insert(key, since_ms);
        }
    }

    /// Ends and begins demotions. `monitor` must have observed the same round.
    pub(super) fn decide(&mut self, now: Situation<'_>, monitor: &Monitor) {
        self.recoveries.retain(|_, (_, at_ms)| now.now_ms - *at_ms < DEMOTION_MEMORY_MS);
        if let Some(id) = self.demoted.filter(|id| self.remaining_hold_ms(now, *id) <= 0) {
            self.recoveries.insert(id, (self.recoveries_of(id) + 1, now.now_ms));
            self.demoted = None;
        }
        self.suspects.retain(|id, suspect| {
            // Forget a suspect that has restarted, because the restart may have removed the cause.
            let is_same = now.image.brokers().is_active(*id) && now.image.brokers().last_epoch(*id) == suspect.epoch;
            is_same && (self.demoted == Some(*id) || now.now_ms - suspect.last_slow_ms < SLOW_AFTER_MS)
        });
        if let Some(reason) = SlowBrokers::find_unrest(now, monitor) {
            self.suspend(reason, now.now_ms);
        }
        self.suspension.take_if(|(_, until_ms)| *until_ms <= now.now_ms);
        let may_demote = now.config.demotes_slow_broker && self.suspension.is_none();
        let delaying = self.suspects.iter().filter(|(_, suspect)| suspect.delaying_ms >= SLOW_AFTER_MS);
        let candidate = match Vec::from_iter(delaying)[..] {
            [(id, suspect)] if suspect.delaying_ms >= DEMOTE_AFTER_MS => Some(*id),
            _ => None,
        };
        let demoted = self.demoted.filter(|id| self.suspects.contains_key(id));
        self.demoted = demoted.or(candidate).filter(|_| may_demote);
    }

    /// Why no broker may be demoted now: a condition under which all replicas are needed in sync.
    fn find_unrest(now: Situation<'_>, monitor: &Monitor) -> Option<&'static str> {
        let brokers = now.image.brokers();
        let mut holders = monitor.brokers.iter().filter(|(_, observed)| observed.has_replicas);
        if holders.any(|(id, _)| !brokers.is_active(*id) || brokers.marks(*id).in_maintenance) {
            Some("a broker is or has just been out of service")
        } else if !monitor.links.impaired(now).is_empty() || !monitor.links.describe_cuts(now).is_empty() {
            Some("some brokers cannot connect to each other")
        } else {
            now.image.balancer().job.is_rebalancing.then_some("a rebalance is running")
        }
    }

    fn recoveries_of(&self, id: BrokerId) -> i64 {
        self.recoveries.get(&id).map_or(0, |(count, _)| *count)
    }

    /// The time until a broker's demotion ends, if it is not slow again. The hold time doubles with each repeated demotion, because a
    /// broker may be fast only while it leads nothing.
    fn remaining_hold_ms(&self, now: Situation<'_>, id: BrokerId) -> i64 {
        let hold_ms = DEMOTION_HOLD_MS << self.recoveries_of(id).clamp(0, DEMOTION_DOUBLINGS_MAX);
        self.suspects.get(&id).map_or(i64::MAX, |it| it.last_slow_ms + hold_ms - now.now_ms)
    }

    /// Moves the demoted broker's leaderships to in-sync replicas.
    pub(super) fn hand_overs(&self, now: Situation<'_>, monitor: &Monitor) -> Vec<Step> {
        let Some(from) = self.demoted else { return Vec::new() };
        let mut steps = Vec::new();
        for topic in now.image.topics().iter() {
            let racks = leader_racks(now.image, &topic.name);
            let is_preferred = |id: BrokerId| {
                now.image
                    .broker(id)
                    .is_some_and(|it| it.rack.iter().any(|rack| racks.contains(rack)))
            };
            for (index, assigned) in topic
                .partitions
                .iter()
                .filter(|(_, it)| it.leader == from && it.successor.is_none())
            {
                let is_ready = |id: &BrokerId| monitor.brokers[id].state == BrokerState::Ready && can_elect(now.image, assigned, *id);
                let in_sync = assigned
                    .replicas
                    .iter()
                    .copied()
                    .filter(|id| *id != from && assigned.isr.contains(id));
                if let Some(to) = in_sync.filter(is_ready).min_by_key(|id| !is_preferred(*id)) {
                    steps.push(steps::step((topic.id, *index), assigned, Action::HandOver { from, to }));
                }
            }
        }
        steps.truncate(STEPS_PER_ROUND_MAX);
        steps
    }

    pub(super) fn describe(&self, now: Situation<'_>) -> Vec<SlowBroker> {
        let named = self.suspects.iter().filter(|(_, suspect)| suspect.named_with.is_some());
        let described = named.map(|(id, suspect)| SlowBroker {
            id: id.0,
            cause: suspect.latest.cause.name().to_owned(),
            is_demoted: self.demoted == Some(*id),
            message: suspect.latest.message.clone(),
            action: self.describe_action(now, *id, suspect),
            backlog_bytes: if self.demoted == Some(*id) {
                self.backlog_bytes.values().copied().fold(0, i64::saturating_add)
            } else {
                0
            },
            ..SlowBroker::default()
        });
        described.collect()
    }

    fn describe_action(&self, now: Situation<'_>, id: BrokerId, suspect: &Suspect) -> String {
        let quiet_s = (now.now_ms - suspect.last_slow_ms) / 1000;
        let obstacle = match self.suspension {
            _ if self.demoted == Some(id) && quiet_s == 0 => {
                return "It is demoted: it still replicates, but writes wait for it only where a partition needs it.".to_owned();
            }
            _ if self.demoted == Some(id) => {
                let remaining_s = self.remaining_hold_ms(now, id) / 1000;
                return format!("It is demoted, has not been slow for {quiet_s} s, and returns in {remaining_s} s.");
            }
            _ if quiet_s > 0 => return format!("It has not been slow for {quiet_s} s."),
            _ if !now.config.demotes_slow_broker => "cluster.balancer.slow.broker.demotion.enable is not true",
            _ if !suspect.latest.delays_replication => "it has always been this distant, or delays no replicated writes",
            Some((reason, _)) => reason,
            None if self.suspects.values().filter(|it| it.named_with.is_some()).count() > 1 => "it is not the only slow one",
            None => return "It is demoted if it stays slow.".to_owned(),
        };
        format!("It is not demoted, because {obstacle}.")
    }
}

impl Suspect {
    fn add_round(&mut self, outlier: Outlier, round_ms: i64, now_ms: i64) {
        self.slow_ms = outlier.span_ms.max(self.slow_ms + round_ms);
        self.delaying_ms = if outlier.delays_replication {
            outlier.span_ms.max(self.delaying_ms + round_ms)
        } else {
            0
        };
        self.last_slow_ms = now_ms;
        if self.slow_ms >= SLOW_AFTER_MS {
            self.named_with.get_or_insert_with(|| outlier.message.clone());
        }
        if outlier.cause != Cause::Unknown {
            self.cause_seen_ms = now_ms;
        }
        // Keep the last known cause for a while: on a link with jitter, one fast probe does not mean that the cause is gone.
        if outlier.cause == Cause::Unknown && self.latest.cause != Cause::Unknown && now_ms - self.cause_seen_ms < SLOW_AFTER_MS {
            self.latest.delays_replication = outlier.delays_replication;
        } else {
            self.latest = outlier;
        }
    }
}

fn out_of_sync(now: Situation<'_>) -> BTreeSet<BrokerId> {
    let mut brokers = BTreeSet::new();
    for topic in now.image.topics().iter() {
        for (_, assigned) in topic.partitions.iter() {
            brokers.extend(assigned.replicas.iter().filter(|id| !assigned.isr.contains(id)));
        }
    }
    brokers
}

/// The margin for an outlier. It is lower for a broker that is already reported as slow, so that the report does not flap.
fn margin(now: Situation<'_>, is_named: bool) -> Margin {
    let threshold_ms = now.config.slow_broker_threshold_ms;
    let (factor, ms) = if is_named {
        (STILL_SLOW_FACTOR, threshold_ms / 2)
    } else {
        (SLOW_FACTOR, threshold_ms)
    };
    Margin { factor, ms }
}
