//! Draws the settings of each topic, once the faults are known.
//!
//! Transactions promise nothing on a topic that loses records, so their topics get settings that survive the faults, as the manual
//! advises, and the coordinators' topics follow them. All other topics get any settings, and `losses` computes what they may lose.
//! An unmounted volume excuses no loss.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use dohle_sim_core::random::Random;

use super::{Action, Client, NodeFault, Operation, Plan, Step};
use crate::MachineId;
use crate::damage::Files;
use crate::durability::{Durability, Struck};
use crate::topics::{ACCOUNTS, ALL, COPY, EVENTS, SCRATCH, TABLE};

/// `min.insync.replicas` of the coordinators' topics. They follow the other topics only in their flush policy.
const INTERNAL_MIN_ISR: usize = 2;
/// How long a node may keep running on a mount point after the end of its step.
const RESTART_MAX_MS: u64 = 15_000;

impl Plan {
    /// Replaces the settings of all topics.
    pub(crate) fn with_drawn_topics(mut self) -> Plan {
        let random = &mut Random::new(self.seed.rotate_left(32));
        self.topics.clear();
        self.later_topics.clear();
        let changes = self
            .steps
            .iter()
            .any(|step| step.action == Action::Operate(Operation::ChangeSettings));
        for name in ALL {
            let topic = self.draw_durability(random, name, &[1, 2, 2, 3, 3]);
            // A recreated topic would get its first settings back.
            if changes && name != SCRATCH && random.chance(700) {
                let later = self.draw_durability(random, name, &[topic.replicas]);
                self.later_topics.insert(name.to_owned(), later);
            }
            self.topics.insert(name.to_owned(), topic);
        }
        self
    }

    fn draw_durability(&self, random: &mut Random, name: &str, replica_counts: &[usize]) -> Durability {
        let struck = self.struck();
        loop {
            let replicas = self.brokers.min(*random.pick(replica_counts));
            let topic = Durability {
                replicas,
                min_isr: replicas.min(*random.pick(&[1, 1, 1, 2, 2, 3])),
                flush_policy: random
                    .pick(&[None, None, None, Some("commit"), Some("interval"), Some("os")])
                    .map(str::to_owned),
            };
            let weakest = Durability {
                min_isr: topic.min_isr.min(INTERNAL_MIN_ISR),
                ..topic.clone()
            };
            let is_durable = !weakest.may_lose(self.flush_policy.as_deref(), &struck);
            if (is_durable || !self.must_keep(name)) && self.suits_unmounts(&topic) {
                return topic;
            }
        }
    }

    /// Whether the topic avoids the two cases in which an unmounted volume is known to cost records, or manual work.
    fn suits_unmounts(&self, topic: &Durability) -> bool {
        let unmounted = self.unmounted_brokers();
        if unmounted.is_empty() {
            return true;
        }
        // The volume may have the only copy of what a power cut has taken from another broker. docs/reference/hazards.md lists that.
        if topic.replicas > 1 {
            let is_synced = topic.syncs_on_commit(self.flush_policy.as_deref());
            let without_power = self.struck().by_power_cut;
            return is_synced || without_power.iter().all(|id| unmounted.iter().all(|other| other == id));
        }
        // A sole replica that is put on a mount point has to be copied to the volume by hand.
        let is_before_a_mount = |step: &Step| self.unmounts().any(|(_, end_ms)| step.at_ms < end_ms + RESTART_MAX_MS);
        self.balancing.is_none()
            && !self
                .steps
                .iter()
                .any(|step| step.action.assigns_replicas() && is_before_a_mount(step))
    }

    pub(super) fn unmounted_brokers(&self) -> BTreeSet<MachineId> {
        self.unmounts().map(|(id, _)| id).collect()
    }

    /// Each broker that starts without a volume, and when it is to get it back.
    fn unmounts(&self) -> impl Iterator<Item = (MachineId, u64)> {
        self.steps.iter().filter_map(|step| match step.action {
            Action::Node(id, NodeFault::Unmount(_)) => Some((id, step.at_ms + step.for_ms)),
            _ => None,
        })
    }

    fn must_keep(&self, topic: &str) -> bool {
        match topic {
            EVENTS => self.clients.contains(&Client::Transactor) || self.clients.contains(&Client::Copier),
            TABLE => self.clients.contains(&Client::Transactor),
            COPY | ACCOUNTS => true,
            _ => false,
        }
    }

    /// The topics whose settings do not rule out a loss in this plan.
    pub(crate) fn fragile_topics(&self) -> Vec<String> {
        let struck = self.struck();
        let fragile = self
            .topics
            .iter()
            .chain(&self.later_topics)
            .filter(|(_, topic)| topic.may_lose(self.flush_policy.as_deref(), &struck));
        fragile.map(|(name, _)| name.clone()).collect()
    }

    pub(super) fn struck(&self) -> Struck {
        use NodeFault::{FailDisk, FailLogDir, PowerCut, ReplaceDisk};
        let mut struck = Struck::default();
        for step in &self.steps {
            let (ids, fault) = match step.action {
                Action::Node(id, fault) => (id..=id, fault),
                Action::Leader(fault) | Action::AllNodes(fault) => (self.broker_ids(), fault),
                Action::PowerCutOnSuccess(id) => (id..=id, PowerCut),
                Action::Damage(id, Files::Segments, _) => (id..=id, ReplaceDisk),
                _ => continue,
            };
            let brokers = ids.filter(|id| self.broker_ids().contains(id));
            match fault {
                PowerCut | FailDisk(_) | FailLogDir(_) => struck.by_power_cut.extend(brokers),
                ReplaceDisk => struck.by_disk_loss.extend(brokers),
                _ => {}
            }
        }
        struck
    }

    pub(super) fn validate_topics(&self) -> Result<()> {
        for (name, later) in &self.later_topics {
            ensure!(
                name != SCRATCH && self.topics.get(name).is_some_and(|first| first.replicas == later.replicas),
                "{name} in later_topics needs an entry in topics with as many replicas, and cannot be {SCRATCH}"
            );
        }
        for (name, topic) in self.topics.iter().chain(&self.later_topics) {
            ensure!(ALL.contains(&name.as_str()), "there is no topic {name}, only {}", ALL.join(", "));
            ensure!(
                (1..=topic.replicas).contains(&topic.min_isr) && topic.replicas <= self.brokers,
                "{name} needs 1 <= min_isr <= replicas <= brokers"
            );
            ensure!(
                matches!(topic.flush_policy.as_deref(), None | Some("commit" | "interval" | "os")),
                "the flush_policy of {name} must be commit, interval or os"
            );
        }
        Ok(())
    }
}
