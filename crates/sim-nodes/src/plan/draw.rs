//! Draws a plan. Each seed enables only some kinds of clients and faults, so that those meet often.

use dohle_sim_core::random::Random;

use super::{Action, Client, NodeFault, Operation, Plan, Step};
use crate::balancing::Balancing;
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
    (4, 1, 3),
    (4, 3, 4),
    (5, 1, 4),
    (5, 3, 2),
    (5, 5, 5),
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
                .pick(&[None, None, Some("commit"), Some("commit"), Some("interval"), Some("os")])
                .map(str::to_owned),
            mirror: None,
            latency_ms: *random.pick(&[1, 1, 5, 40]),
            tiered,
            restore_after_ms: (tiered && random.chance(400)).then(|| *random.pick(&[0, 3_000, LOSS_WINDOW.as_millis() as u64])),
            restore_again_after_ms: Vec::new(),
            mutants: Vec::new(),
            clients: clients(random),
            steps: Vec::new(),
        };
        let victim = 1 + random.below(nodes);
        let kinds = Vec::from_iter((0..plan.candidates(random).len()).filter(|_| random.chance(400)));
        let (gap_max_ms, mut at_ms) = (*random.pick(&[3_000, 6_000, 12_000]), 0);
        while !kinds.is_empty() && at_ms < u64::from(fault_seconds) * 1000 {
            let action = plan.candidates(random)[*random.pick(&kinds)];
            let for_max_ms = *random.pick(&[300, 3_000, 3_000, 10_000, 25_000]);
            let for_ms = 1 + random.below(for_max_ms) as u64;
            plan.steps.push(Step {
                at_ms,
                for_ms,
                action: plan.survivable(action, victim),
            });
            // Some faults strike while the previous one is being handled.
            let gap_max_ms = if random.chance(300) { 100 } else { gap_max_ms };
            at_ms += random.below(gap_max_ms) as u64;
        }
        while plan.restore_after_ms.is_some() && plan.restore_again_after_ms.len() < 2 && random.chance(500) {
            plan.restore_again_after_ms
                .push(*random.pick(&[0, 7_000, 20_000, LOSS_WINDOW.as_millis() as u64]));
        }
        plan
    }

    /// One action of each kind.
    fn candidates(&self, random: &mut Random) -> Vec<Action> {
        use NodeFault::{Crash, FailDisk, FullDisk, Pause, PowerCut, ReplaceDisk, Shutdown, SlowDisk};
        use Operation::{AddPartition, DeleteRecords, DisableTiering, ElectLeaders, EnableTiering, Reassign, RecreateTopic};
        let machines = Vec::from_iter((CLIENTS..=self.nodes).chain(self.tiered.then_some(STORE)));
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
            ReplaceDisk,
        ];
        actions.extend(faults.map(|fault| Action::Node(node, fault)));
        actions.extend([Reassign, Reassign, ElectLeaders, AddPartition, RecreateTopic, DeleteRecords].map(Action::Operate));
        if self.balancing.is_some() {
            actions.extend([Action::Operate(Operation::InstructBalancer); 2]);
        }
        if self.tiered {
            actions.extend([Action::FailStore(30), Action::FailStore(100)]);
            actions.extend([DisableTiering, EnableTiering].map(Action::Operate));
        }
        actions
    }

    /// Weakens a fault to a crash if docs/concepts/durability.md allows it to lose records. Only `victim` may lose acknowledged data.
    fn survivable(&self, action: Action, victim: MachineId) -> Action {
        let is_synced = self.flush_policy.as_deref().map_or(self.brokers == 1, |policy| policy == "commit");
        let is_expendable = |id| (id == victim && self.brokers > 1) || !self.broker_ids().contains(&id);
        match action {
            Action::Node(id, NodeFault::ReplaceDisk) if id <= self.controllers || !is_expendable(id) => Action::Node(id, NodeFault::Crash),
            _ if is_synced => action,
            Action::Node(id, NodeFault::PowerCut | NodeFault::FailDisk(_)) if !is_expendable(id) => Action::Node(id, NodeFault::Crash),
            Action::Leader(NodeFault::PowerCut) => Action::Leader(NodeFault::Crash),
            Action::AllNodes(NodeFault::PowerCut) => Action::AllNodes(NodeFault::Crash),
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
