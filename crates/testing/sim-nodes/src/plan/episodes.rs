//! Adds to most plans what independent faults would hardly produce: absences, unmounted volumes, reordered directories, firewalls, or the
//! same damage on several replicas.

use dohle_sim_core::random::Random;

use super::NodeFault::{Crash, Pause, PowerCut, ReorderLogDirs, ReplaceDisk, Shutdown, Unmount};
use super::{Action, Client, NodeFault, Operation, Plan, Step};
use crate::availability::{CHECK_TIME, ELECTION_TIME, FENCING_TIME};
use crate::os::{Firewall, MachineId, Ports};
use crate::topics::DELETE_RETENTION;

/// By then the checker has seen the healthy cluster.
const START_MS: u64 = 5_000;
/// Long enough for a broker to be fenced, and for the checker to notice.
const LAG_MS: u64 = FENCING_TIME.as_millis() as u64 + 3_000;
/// Long enough for nodes to start, and for the checker to demand leaders.
const QUIET_MS: u64 = ELECTION_TIME.as_millis() as u64 + 8_000;
/// Long enough for a node to restart and catch up.
const CATCH_UP_MS: u64 = 15_000;
/// Long enough for a controller to notice even a stateful firewall, and to resign.
const RESIGN_MS: u64 = 50_000;
/// Long enough for a segment to roll, and for two rounds of compaction to remove a value and then its tombstone.
const EXPIRY_MS: u64 = DELETE_RETENTION.as_millis() as u64 + 35_000;
/// By then each log has a closed segment.
const ROLLED_MS: u64 = 25_000;

impl Plan {
    pub(super) fn draw_episode(&mut self, end_ms: u64) {
        let random = &mut Random::new(self.seed.rotate_left(8));
        match random.below(10) {
            0 | 1 => self.draw_absence(random),
            2 => self.draw_unmount_among_faults(random, end_ms),
            3 => self.draw_unmounts_at_once(random),
            4 => self.draw_reordering(random, end_ms),
            5 => self.draw_firewalls(random, end_ms),
            6 | 7 => self.draw_long_absence(random, end_ms),
            8 => self.draw_corruption(random),
            _ => {}
        }
        self.steps.sort_by_key(|step| step.at_ms);
    }

    /// One broker stays away while the other nodes go down and return. In half of the plans it also misses all other faults.
    fn draw_absence(&mut self, random: &mut Random) {
        let Some(absent) = self.draw_dispensable_broker(random) else {
            return;
        };
        let soon_ms = up_to(random, LAG_MS);
        let outage_ms = START_MS + *random.pick(&[0, 0, soon_ms, LAG_MS, LAG_MS]);
        let (fault, spread_ms) = (
            *random.pick(&[Crash, Crash, PowerCut, PowerCut, Shutdown]),
            *random.pick(&[0, 0, 2_000]),
        );
        let mut back_ms = outage_ms + spread_ms + 3_000 + QUIET_MS;
        self.postpone_steps(back_ms);
        if random.chance(500) {
            back_ms = self
                .steps
                .iter()
                .map(|step| step.at_ms + step.for_ms + QUIET_MS)
                .fold(back_ms, u64::max);
        }
        self.add(START_MS, back_ms, absent, *random.pick(&[Crash, PowerCut, Shutdown]));
        for id in (1..=self.nodes).filter(|id| *id != absent) {
            if random.chance(900) {
                let at_ms = outage_ms + up_to(random, spread_ms);
                self.add(at_ms, at_ms + 1 + up_to(random, 3_000), id, fault);
            }
        }
    }

    /// One node is away until the others have compacted the tombstones and markers that it has missed, or for weeks.
    fn draw_long_absence(&mut self, random: &mut Random, end_ms: u64) {
        let dispensable = self.draw_dispensable_broker(random).filter(|_| random.chance(800));
        let id = dispensable.unwrap_or_else(|| 1 + random.below(self.nodes));
        for client in [Client::Transactor, Client::OffsetCommitter] {
            if !self.clients.contains(&client) {
                self.clients.push(client);
            }
        }
        let at_ms = START_MS + up_to(random, 15_000);
        // The other faults would often keep the cleaners from finishing.
        let for_ms = EXPIRY_MS + *random.pick(&[10_000, end_ms]);
        if random.chance(500) {
            self.postpone_steps(at_ms + EXPIRY_MS);
        }
        let fault = *random.pick(&[Crash, Pause, PowerCut, Shutdown]);
        let action = *random.pick(&[Action::Node(id, fault), Action::Node(id, fault), Action::Isolate(id)]);
        self.add_action(at_ms, for_ms, action);
        if random.chance(800) {
            self.add_action(at_ms + for_ms - 20_000, 1, Action::SkipDays(20));
        }
    }

    /// A batch is corrupt on all replicas, or on all but one that is down, and the operator follows the advice of `dohle status`.
    fn draw_corruption(&mut self, random: &mut Random) {
        self.postpone_steps(ROLLED_MS + *random.pick(&[0, 20_000, 45_000]));
        // If the last good copy is to be lost later, it is corrupted with the others.
        let is_safe = |id: &MachineId| !self.struck().by_disk_loss.contains(id);
        let spared = self.draw_dispensable_broker(random).filter(|id| random.chance(500) && is_safe(id));
        if let Some(id) = spared {
            self.add(ROLLED_MS, ROLLED_MS + 25_000, id, *random.pick(&[Crash, Pause, Shutdown]));
        }
        self.add_action(ROLLED_MS + 500, 1, Action::CorruptBatch(spared));
        for after_ms in [2_000, 15_000, 25_000] {
            self.add_action(ROLLED_MS + after_ms + up_to(random, 5_000), 1, Action::FollowAdvice);
        }
    }

    /// A broker without which the cluster keeps a quorum and another broker.
    fn draw_dispensable_broker(&self, random: &mut Random) -> Option<MachineId> {
        let leaves_a_quorum = |id: &MachineId| *id > self.controllers || self.controllers >= 3;
        let candidates = Vec::from_iter(self.broker_ids().filter(leaves_a_quorum));
        (self.brokers > 1).then(|| *random.pick(&candidates))
    }

    /// One broker runs without a volume while the other faults strike.
    fn draw_unmount_among_faults(&mut self, random: &mut Random, end_ms: u64) {
        // Only then can topics have a single replica.
        if self.brokers == 1 || random.chance(500) {
            self.steps.retain(|step| !step.action.assigns_replicas());
            self.balancing = None;
        }
        let id = self.nodes - random.below(self.brokers);
        for _ in 0..=random.below(2) {
            let (at_ms, for_max_ms) = (up_to(random, end_ms), *random.pick(&[10_000, 40_000]));
            let fault = self.draw_volume(random, id, true);
            self.add(at_ms, at_ms + 2_000 + up_to(random, for_max_ms), id, fault);
        }
    }

    /// Several or all brokers start without a volume, and get it back one by one. In half of the plans the other faults and the
    /// balancer wait until that is over, because only then can topics have a single replica.
    fn draw_unmounts_at_once(&mut self, random: &mut Random) {
        let mut later_steps = Vec::new();
        if self.brokers == 1 || random.chance(500) {
            later_steps = std::mem::take(&mut self.steps);
            later_steps.retain(|step| step.action != Action::Operate(Operation::InstructBalancer));
            self.balancing = None;
        }
        let mut brokers = Vec::from_iter(self.broker_ids());
        brokers.sort_by_cached_key(|_| random.draw());
        let unmounted = &brokers[..brokers.len().min(*random.pick(&[2, 3, usize::MAX]))];
        let fault = *random.pick(&[Crash, Shutdown, PowerCut]);
        // Topics are synced only if all brokers lose power.
        let stopped = if fault == PowerCut || random.chance(500) {
            &brokers[..]
        } else {
            unmounted
        };
        let lagging = random.chance(400).then(|| *random.pick(stopped));
        let down_ms = START_MS + lagging.map_or(0, |_| LAG_MS);
        let up_ms = down_ms + 6_000;
        for &id in stopped {
            self.add(if lagging == Some(id) { START_MS } else { down_ms }, up_ms, id, fault);
        }
        let mut mount_ms = up_ms + 8_000;
        for &id in unmounted {
            mount_ms += *random.pick(&[300, 4_000, 8_000, QUIET_MS]);
            let fault = self.draw_volume(random, id, id == unmounted[0]);
            self.add(down_ms, mount_ms, id, fault);
        }
        let episode = std::mem::replace(&mut self.steps, later_steps);
        self.postpone_steps(mount_ms + CATCH_UP_MS);
        self.steps.extend(episode);
    }

    /// Some firewalls strike among the other faults. Before them one node has a firewall alone, and the others must work if they can.
    fn draw_firewalls(&mut self, random: &mut Random, end_ms: u64) {
        for _ in 0..=random.below(3) {
            let (at_ms, for_ms) = (up_to(random, end_ms), 1 + up_to(random, 30_000));
            let action = Action::Firewall(1 + random.below(self.nodes), draw_firewall(random));
            self.steps.push(Step { at_ms, for_ms, action });
        }
        let (id, check_ms) = (1 + random.below(self.nodes), CHECK_TIME.as_millis() as u64);
        self.postpone_steps(START_MS + RESIGN_MS + check_ms);
        self.add_action(START_MS, RESIGN_MS + check_ms, Action::Firewall(id, draw_firewall(random)));
        if (id > self.controllers || self.controllers >= 3) && self.broker_ids() != (id..=id) {
            self.add_action(START_MS + RESIGN_MS, 1, Action::CheckOthers(id));
        }
    }

    fn draw_reordering(&mut self, random: &mut Random, end_ms: u64) {
        self.log_dirs.get_or_insert(2);
        // On a new disk, a controller would put its metadata log into the directory that is first by mistake.
        for step in &mut self.steps {
            if let Action::Node(id, fault @ ReplaceDisk) = &mut step.action
                && *id <= self.controllers
            {
                *fault = Crash;
            }
        }
        for _ in 0..=random.below(3) {
            let (at_ms, for_ms) = (up_to(random, end_ms), 2_000 + up_to(random, 20_000));
            let one = self.nodes - random.below(self.brokers);
            for id in if random.chance(300) { self.broker_ids() } else { one..=one } {
                self.add(at_ms, at_ms + for_ms, id, ReorderLogDirs);
            }
        }
    }

    /// Only one of several controllers may lose its metadata log, since a lost majority needs an operator. A sole controller keeps
    /// another directory, without which it would be a new node.
    fn draw_volume(&mut self, random: &mut Random, id: MachineId, may_lose_metadata: bool) -> NodeFault {
        let is_controller = id <= self.controllers;
        if is_controller {
            self.log_dirs.get_or_insert(2);
        }
        let replaces = |other| self.steps.iter().any(|step| step.action == Action::Node(other, ReplaceDisk));
        let is_alone = may_lose_metadata && (1..=self.controllers).all(|other| other == id || !replaces(other));
        let first = usize::from(is_controller && self.controllers > 1 && !is_alone);
        Unmount(first + random.below(self.log_dirs.unwrap_or(1) - first))
    }

    fn postpone_steps(&mut self, by_ms: u64) {
        self.steps.iter_mut().for_each(|step| step.at_ms += by_ms);
    }

    fn add(&mut self, at_ms: u64, until_ms: u64, id: MachineId, fault: NodeFault) {
        self.add_action(at_ms, until_ms - at_ms, Action::Node(id, fault));
    }
}

fn draw_firewall(random: &mut Random) -> Firewall {
    let ports = *random.pick(&[Ports::Both, Ports::Broker, Ports::Controller]);
    *random.pick(&[
        Firewall::Inbound(ports),
        Firewall::Inbound(ports),
        Firewall::InboundNew(ports),
        Firewall::Outbound(ports),
    ])
}

fn up_to(random: &mut Random, max_ms: u64) -> u64 {
    random.draw() % (max_ms + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_replace_and_unmount_the_metadata_disks_of_controllers() {
        let plans = Vec::from_iter((0..400).map(|seed| Plan::draw(seed, 60)).filter(|plan| plan.controllers > 1));
        for fault in [ReplaceDisk, Unmount(0)] {
            let strikes =
                |plan: &Plan| (1..=plan.controllers).any(|id| plan.steps.iter().any(|step| step.action == Action::Node(id, fault)));
            assert!(plans.iter().any(strikes), "{fault:?}");
        }
    }

    #[test]
    fn seeds_unmount_one_several_and_all_brokers_also_under_topics_that_rely_on_one_copy() {
        let mut seen = [false; 5];
        for plan in (0..400).map(|seed| Plan::draw(seed, 60)) {
            plan.validate().unwrap();
            let unmounted = plan.unmounted_brokers().len();
            if unmounted == 0 {
                continue;
            }
            let has_sole_replica = plan.topics.values().any(|topic| topic.replicas == 1);
            let kinds = [
                unmounted == 1 && plan.brokers > 1,
                (2..plan.brokers).contains(&unmounted),
                unmounted == plan.brokers && unmounted > 1,
                has_sole_replica && plan.brokers > 1,
                plan.topics.values().any(|topic| topic.replicas > 1 && topic.min_isr == 1),
            ];
            seen = std::array::from_fn(|kind| seen[kind] || kinds[kind]);
        }
        assert_eq!(seen, [true; 5]);
    }
}
