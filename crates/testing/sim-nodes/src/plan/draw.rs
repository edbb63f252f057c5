//! Draws a plan. Each seed enables only some kinds of clients and faults, so that those meet often.

use std::collections::BTreeMap;

use dohle_sim_core::random::Random;

use super::{Action, Client, NodeFault, Operation, Plan, Step};
use crate::balancing::Balancing;
use crate::damage::{Files, Harm};
use crate::os::{CLIENTS, MachineId, STORE};
use crate::restore::LOSS_WINDOW;

/// Nodes, controllers and brokers.
const LAYOUTS: &[(usize, usize, usize)] = &[
    (1, 1, 1),
    (2, 1, 1),
    (2, 1, 2),
    (3, 3, 3),
    (3, 3, 3),
    (3, 3, 3),
    (3, 1, 2),
    (4, 1, 3),
    (4, 3, 4),
    (5, 1, 4),
    (5, 3, 2),
    (5, 5, 5),
];

/// A tenth of the seeds repeats each of these, because what they can break needs a power cut in a narrow window.
const FOCUS: &[Action] = &[
    Action::Operate(Operation::Reassign),
    Action::Operate(Operation::DeleteRecords),
    Action::Operate(Operation::ChangeSettings),
    Action::Leader(NodeFault::PowerCut),
    Action::AllNodes(NodeFault::PowerCut),
];

impl Plan {
    pub(crate) fn draw(seed: u64, fault_seconds: u32) -> Plan {
        let random = &mut Random::new(seed);
        let (nodes, controllers, brokers) = *random.pick(LAYOUTS);
        let tiered = random.chance(500);
        let mut plan = Plan {
            seed,
            nodes,
            controllers,
            brokers,
            balancing: Balancing::draw(seed),
            flush_policy: random
                .pick(&[None, None, None, Some("os"), Some("commit"), Some("interval"), Some("os")])
                .map(str::to_owned),
            topics: BTreeMap::new(),
            later_topics: BTreeMap::new(),
            log_dirs: *random.pick(&[None, None, Some(2), Some(3)]),
            mirror: None,
            latency_ms: *random.pick(&[1, 1, 5, 40]),
            tiered,
            restore_after_ms: (tiered && random.chance(400)).then(|| *random.pick(&[0, 3_000, LOSS_WINDOW.as_millis() as u64])),
            restore_again_after_ms: Vec::new(),
            mutants: Vec::new(),
            clients: clients(random),
            steps: Vec::new(),
        };
        if plan.restore_after_ms.is_none() {
            let writers = *Random::new(seed.rotate_left(48)).pick(&[0, 0, 0, 1, 2]);
            plan.clients.extend(std::iter::repeat_n(Client::TableWriter, writers));
        }
        plan.draw_steps(random, u64::from(fault_seconds) * 1000);
        while plan.restore_after_ms.is_some() && plan.restore_again_after_ms.len() < 2 && random.chance(500) {
            plan.restore_again_after_ms
                .push(*random.pick(&[0, 7_000, 20_000, LOSS_WINDOW.as_millis() as u64]));
        }
        plan.draw_hangs(u64::from(fault_seconds) * 1000);
        plan.draw_episode(u64::from(fault_seconds) * 1000);
        plan.draw_advice();
        plan.with_drawn_topics()
    }

    fn draw_steps(&mut self, random: &mut Random, end_ms: u64) {
        let victim = 1 + random.below(self.nodes);
        let focus = FOCUS.get(Random::new(self.seed.rotate_left(16)).below(10));
        // Then groups and transactions also run on topics that are not synced.
        let spares_others = random.chance(350) && focus.is_none();
        let follow_up_chance = if focus.is_some() { 900 } else { *random.pick(&[0, 500, 900]) };
        let kinds = Vec::from_iter((0..self.candidates(random).len()).filter(|_| random.chance(400)));
        let (gap_max_ms, mut at_ms) = (*random.pick(&[3_000, 6_000, 12_000]), 0);
        while !kinds.is_empty() && at_ms < end_ms {
            let action = match focus {
                Some(focus) if random.chance(400) => *focus,
                _ => self.candidates(random)[*random.pick(&kinds)],
            };
            let follow_ups = if random.chance(follow_up_chance) {
                self.follow_ups(action, random)
            } else {
                Vec::new()
            };
            let delay_ms = random.below(30 + 15 * self.latency_ms as usize) as u64;
            for (at_ms, action) in std::iter::once((at_ms, action)).chain(follow_ups.into_iter().map(|next| (at_ms + delay_ms, next))) {
                let for_max_ms = *random.pick(&[300, 3_000, 3_000, 10_000, 25_000]);
                let for_ms = 1 + random.below(for_max_ms) as u64;
                let at_ms = if matches!(action, Action::PowerCutOnSuccess(_)) {
                    at_ms - delay_ms
                } else {
                    at_ms
                };
                let action = self.confined(action, victim, spares_others);
                self.steps.push(Step { at_ms, for_ms, action });
            }
            // Some faults strike while the previous one is being handled.
            let gap_max_ms = if random.chance(300) { 100 } else { gap_max_ms };
            at_ms += random.below(gap_max_ms) as u64;
        }
        self.steps.sort_by_key(|step| step.at_ms);
    }

    /// Lets disks hang in half of the plans with several log directories, and a fifth of the others: on one broker or on all, often during another step.
    fn draw_hangs(&mut self, end_ms: u64) {
        let random = &mut Random::new(self.seed.rotate_left(40));
        let dirs = self.log_dirs.unwrap_or(1);
        if !random.chance(if dirs > 1 { 500 } else { 200 }) {
            return;
        }
        for _ in 0..1 + random.below(6) {
            let at_ms = match !self.steps.is_empty() && random.chance(600) {
                true => random.pick(&self.steps).at_ms,
                false => random.below(end_ms.max(1) as usize) as u64,
            };
            let after_max = *random.pick(&[1, 10, 100]);
            let fault = NodeFault::HangLogDir(random.below(dirs), random.below(after_max) as u32);
            let broker = self.nodes - random.below(self.brokers);
            let action = *random.pick(&[Action::Node(broker, fault), Action::Leader(fault), Action::AllNodes(fault)]);
            let for_ms = *random.pick(&[300, 3_000, 10_000, 25_000]);
            self.steps.push(Step { at_ms, for_ms, action });
        }
        self.steps.sort_by_key(|step| step.at_ms);
    }

    /// In half of the plans, the operator follows the advice of `dohle status` during or soon after a few faults of disks.
    fn draw_advice(&mut self) {
        use NodeFault::{FailLogDir, FullDisk, HangLogDir, PowerCut, ReplaceDisk, Unmount};
        let random = &mut Random::new(self.seed.rotate_left(24));
        let mut faults = self.steps.clone();
        faults.retain(|step| match step.action {
            Action::Node(_, fault) | Action::AllNodes(fault) => {
                matches!(
                    fault,
                    FailLogDir(_) | FullDisk | HangLogDir(..) | PowerCut | ReplaceDisk | Unmount(_)
                )
            }
            action => matches!(action, Action::Damage(..)),
        });
        if faults.is_empty() || random.chance(500) {
            return;
        }
        for _ in 0..=random.below(5) {
            let fault = *random.pick(&faults);
            let delay_ms = *random.pick(&[fault.for_ms / 2, fault.for_ms + 1_000, fault.for_ms + 5_000]);
            self.add_action(fault.at_ms + delay_ms, 1, Action::FollowAdvice);
        }
        self.steps.sort_by_key(|step| step.at_ms);
    }

    pub(super) fn add_action(&mut self, at_ms: u64, for_ms: u64, action: Action) {
        self.steps.push(Step { at_ms, for_ms, action });
    }

    /// Faults that strike any set of nodes at once, a few round trips after `action`: before it is durable, or has been noticed.
    fn follow_ups(&self, action: Action, random: &mut Random) -> Vec<Action> {
        let fault = match action {
            Action::Operate(Operation::Reassign) if random.chance(200) => return vec![Action::Operate(Operation::CancelReassignments)],
            Action::Operate(_) if random.chance(700) => {
                return self
                    .broker_ids()
                    .filter(|_| random.chance(700))
                    .map(Action::PowerCutOnSuccess)
                    .collect();
            }
            Action::Operate(_) => NodeFault::PowerCut,
            Action::Node(_, NodeFault::PowerCut) | Action::Leader(NodeFault::PowerCut) => {
                *random.pick(&[NodeFault::PowerCut, NodeFault::Shutdown])
            }
            _ => return Vec::new(),
        };
        (1..=self.nodes)
            .filter(|_| random.chance(450))
            .map(|id| Action::Node(id, fault))
            .collect()
    }

    fn candidates(&self, random: &mut Random) -> Vec<Action> {
        use NodeFault::{Crash, FailDisk, FullDisk, Pause, PowerCut, ReplaceDisk, Shutdown, SlowDisk};
        use Operation::{AddPartition, DeleteRecords, DisableTiering, ElectLeaders, EnableTiering, Reassign, RecreateTopic};
        let has_store = self.tiered || self.clients.contains(&Client::TableWriter);
        let machines = Vec::from_iter((CLIENTS..=self.nodes).chain(has_store.then_some(STORE)));
        let (node, machine, client) = (1 + random.below(self.nodes), *random.pick(&machines), *random.pick(&self.clients));
        let delay_ms = *random.pick(&[30, 300, 3_000]);
        // A restore needs clocks that agree within two seconds.
        let skew_max_ms = if self.restore_after_ms.is_some() { 1_500 } else { 20_000 };
        let mut actions = vec![
            Action::Leader(*random.pick(&[Shutdown, Crash, PowerCut, Pause])),
            Action::AllNodes(*random.pick(&[Shutdown, Crash, PowerCut])),
            Action::Cut(node, machine),
            Action::Cut(machine, node),
            Action::Isolate(machine),
            Action::SlowNetwork(machine, delay_ms),
            Action::ResetConnections(machine),
            Action::SkewClock(machine, random.below(skew_max_ms) as u32),
            Action::SwapAddresses(node, node % self.nodes + 1),
            Action::KillClient(client),
            Action::PauseClient(client),
        ];
        let faults = [
            Shutdown,
            Crash,
            PowerCut,
            Pause,
            FullDisk,
            SlowDisk(delay_ms),
            FailDisk(random.below(30) as u32),
            NodeFault::FailLogDir(random.below(6)),
            ReplaceDisk,
        ];
        actions.extend(faults.map(|fault| Action::Node(node, fault)));
        actions.extend([Reassign, Reassign, ElectLeaders, AddPartition, RecreateTopic, DeleteRecords].map(Action::Operate));
        actions.extend([Operation::CancelReassignments, Operation::ChangeSettings].map(Action::Operate));
        // Always the same, so that a second voter is left when a disk is lost.
        let voter = 1 + Random::new(self.seed.rotate_left(56)).below(self.controllers);
        actions.extend((self.controllers >= 3).then_some(Action::RemoveVoter(voter)));
        actions.extend(
            self.log_dirs
                .iter()
                .flat_map(|_| [Action::Operate(Operation::MoveBetweenLogDirs); 2]),
        );
        let broker = self.nodes - random.below(self.brokers);
        let harm = *random.pick(&[Harm::Delete, Harm::Delete, Harm::Shorten, Harm::FlipBit]);
        let others = *random.pick(&[Files::Indexes, Files::Indexes, Files::Checkpoints]);
        actions.extend([Files::Segments, Files::SideFiles, others].map(|files| Action::Damage(broker, files, harm)));
        if self.balancing.is_some() {
            actions.extend([Action::Operate(Operation::InstructBalancer); 2]);
        }
        if has_store {
            actions.extend([Action::FailStore(30), Action::FailStore(100)]);
        }
        if self.tiered {
            actions.extend([DisableTiering, EnableTiering].map(Action::Operate));
        }
        actions
    }

    /// Only `victim` loses synced records or its disk, so that some settings survive the plan.
    fn confined(&self, action: Action, victim: MachineId, spares_others: bool) -> Action {
        use NodeFault::{Crash, FailDisk, FailLogDir, PowerCut, ReplaceDisk};
        let has_copies = self.brokers > 1 && self.broker_ids().contains(&victim);
        let is_replaceable = (has_copies || !self.broker_ids().contains(&victim)) && (victim > self.controllers || self.controllers > 1);
        match action {
            Action::Node(_, ReplaceDisk) if is_replaceable => Action::Node(victim, ReplaceDisk),
            Action::Node(id, ReplaceDisk) => Action::Node(id, Crash),
            Action::Damage(_, Files::Segments, harm) if has_copies => Action::Damage(victim, Files::Segments, harm),
            Action::Damage(id, Files::Segments, harm) => Action::Damage(id, Files::SideFiles, harm),
            _ if !spares_others => action,
            Action::Node(id, PowerCut | FailDisk(_) | FailLogDir(_)) if id != victim && self.broker_ids().contains(&id) => {
                Action::Node(id, Crash)
            }
            Action::PowerCutOnSuccess(_) => Action::PowerCutOnSuccess(victim),
            Action::Leader(PowerCut) => Action::Leader(Crash),
            Action::AllNodes(PowerCut) => Action::AllNodes(Crash),
            _ => action,
        }
    }
}

fn clients(random: &mut Random) -> Vec<Client> {
    use Client::{ClassicMember, ConsumerMember, Copier, OffsetCommitter, Producer, Replayer, ShareMember, StreamsMember, Transactor};
    let mut clients = vec![Producer];
    for client in [
        Transactor,
        OffsetCommitter,
        ClassicMember,
        ConsumerMember,
        ShareMember,
        StreamsMember,
        Copier,
        Replayer,
    ] {
        clients.extend(std::iter::repeat_n(client, *random.pick(&[0, 0, 0, 1, 2])));
    }
    clients.extend(random.chance(500).then_some(Client::Monitor));
    clients
}
