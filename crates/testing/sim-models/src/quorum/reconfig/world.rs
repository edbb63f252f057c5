//! One run: membership changes while nodes crash, lose their disks, and links break. Then the removed members stay down, and the others have to agree.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dohle_raft::{Group, GroupConfig, GroupId, NodeId, Role};
use dohle_storage::FaultyDisk;
use openraft::AsyncRuntime;

use super::NODES;
use super::clients::Clients;
use super::ledger::{Ledger, Record, Roster};
use super::member::Member;
use crate::quorum::check::Checker;
use crate::quorum::network::{Life, Network};
use crate::quorum::runtime::SimRuntime;
use crate::quorum::surroundings::{Simulated, elapsed_ms, sleep_ms};
use crate::random::Random;
use crate::violation::{Violation, demand};

const GROUP: GroupId = GroupId {
    number: 1,
    name: "keeper",
    has_registrar: true,
};
const BREAKING_MS: i64 = 15_000;
/// A leader may wait for absent voters once, before it goes on.
const HEALING_MS: i64 = 60_000;

pub(super) struct World {
    random: Random,
    checker: Checker,
    network: Network,
    first: Roster,
    disks: BTreeMap<NodeId, FaultyDisk>,
    /// The nodes whose disks were replaced. Like keeper's, they form no new group.
    replaced: BTreeSet<NodeId>,
    /// The last of those, until it has the log again.
    unsettled: Option<NodeId>,
    clients: Clients,
    /// The longest that any node has had.
    history: Vec<Record>,
}

impl World {
    pub(super) fn new(seed: u64, checker: Checker) -> World {
        let mut random = Random::new(seed);
        let voters: u8 = *random.pick(&[0b10, 0b1110, 0b1110, 0b11_1110]);
        let clients = Clients {
            nodes: Arc::default(),
            observed: Arc::default(),
            checker: checker.clone(),
            enough: Life::begin(),
            is_calm: random.chance(300),
        };
        clients.observed.lock().needed = voters;
        clients.observed.lock().voters_min = voters.count_ones();
        World {
            random,
            checker,
            network: Network::default(),
            first: Roster { voters, members: voters },
            disks: BTreeMap::new(),
            replaced: BTreeSet::new(),
            unsettled: None,
            clients,
            history: Vec::new(),
        }
    }

    pub(super) async fn run(mut self) -> Result<(), Violation> {
        self.network.set_quality(0, 2_000);
        for id in NODES {
            self.start(id).await?;
        }
        drop(SimRuntime::spawn(self.clients.clone().keep_writing()));
        drop(SimRuntime::spawn(self.clients.clone().operate()));
        while elapsed_ms() < BREAKING_MS {
            sleep_ms(self.random.between(20..=700)).await;
            self.check()?;
            if !self.clients.is_calm {
                self.break_something().await?;
            }
        }
        self.clients.enough.end();
        self.mend().await?;
        self.come_to_rest().await
    }

    fn runs(&self, id: NodeId) -> bool {
        self.clients.nodes.lock().contains_key(&id)
    }

    async fn start(&mut self, id: NodeId) -> Result<(), Violation> {
        if self.runs(id) {
            return Ok(());
        }
        let (life, ledger) = (Life::begin(), Ledger::default());
        let may_form = self.first.has(id) && !self.replaced.contains(&id);
        let config = GroupConfig {
            group: GROUP,
            node_id: id,
            role: Role::Voter,
            cluster: Arc::new(|| None),
            dir: "log".into(),
            voters: self.first.members().addresses.into_iter().filter(|_| may_form).collect(),
            deployment: dohle_raft::Deployment::default(),
            bootstrap: NODES.map(|id| id.to_string()).collect(),
            peers: self.network.exit_of(id, &life),
        };
        let disk = Arc::new(self.disks.entry(id).or_default().clone());
        let started = Group::<Simulated>::start(config, ledger.clone(), disk).await;
        let started = started.map_err(|error| Violation(format!("node {id} does not start: {error}")))?;
        let member = Arc::new(Member::new(started, ledger, life, self.first));
        self.network.connect(id, &member, &member.life);
        drop(SimRuntime::spawn(Arc::clone(&member).run()));
        self.checker.line("start", 0, format_args!("{id}"), "Start");
        self.clients.nodes.lock().insert(id, member);
        Ok(())
    }

    /// Its power fails: what was not synced is gone, or not.
    fn kill(&mut self, id: NodeId) {
        let Some(node) = self.clients.nodes.lock().remove(&id) else {
            return;
        };
        node.life.end();
        let seed = self.random.draw();
        self.disks.entry(id).and_modify(|disk| *disk = disk.crash(seed));
        self.checker.line("kill", 0, format_args!("{id}"), "Kill");
    }

    async fn break_something(&mut self) -> Result<(), Violation> {
        let everybody: Vec<NodeId> = NODES.collect();
        let leader = self.clients.leader().filter(|_| self.random.chance(500));
        let id = leader.map_or_else(|| *self.random.pick(&everybody), |(id, _)| id);
        match self.random.below(14) {
            12.. => self.replace_disk(id).await?,
            0 | 1 => self.kill(id),
            2..=5 => {
                for id in NODES {
                    self.start(id).await?;
                }
            }
            6 => {
                let ways = self.random.below(3);
                self.network.isolate(id, &everybody, ways);
                self.checker.line("cut", ways as i16, format_args!("{id} {ways}"), "Cut");
            }
            7..=9 => {
                self.network.heal();
                self.checker.line("heal", 0, format_args!(""), "Heal");
            }
            10 => self.network.draw_quality(&mut self.random),
            _ => self.stop_those_that_left(),
        }
        Ok(())
    }

    fn is_needed(&self, id: NodeId) -> bool {
        self.clients.observed.lock().needed & 1 << id != 0
    }

    /// Restarts a member on an empty disk, if a majority keeps its logs.
    async fn replace_disk(&mut self, id: NodeId) -> Result<(), Violation> {
        let is_settled = |node: &Arc<Member>| node.group.has_caught_up() && !node.group.is_recovering();
        self.unsettled
            .take_if(|id| self.clients.nodes.lock().get(id).is_some_and(is_settled));
        let voters_min = self.clients.observed.lock().voters_min;
        if self.unsettled.is_some() || voters_min < 3 || self.history.is_empty() || !self.is_needed(id) {
            return Ok(());
        }
        self.kill(id);
        self.disks.insert(id, FaultyDisk::new());
        self.replaced.insert(id);
        self.unsettled = Some(id);
        self.checker.line("disk", 0, format_args!("{id}"), "NewDisk");
        self.start(id).await
    }

    fn stop_those_that_left(&mut self) {
        for id in NODES {
            if !self.is_needed(id) {
                self.kill(id);
            }
        }
    }

    /// In half of the runs, those that have left go on running and must not disturb.
    async fn mend(&mut self) -> Result<(), Violation> {
        self.network.heal();
        self.network.set_quality(0, 1_000);
        let stops = !self.clients.is_calm && self.random.chance(500);
        if stops {
            self.stop_those_that_left();
        }
        for id in NODES {
            if !stops || self.is_needed(id) {
                self.start(id).await?;
            }
        }
        self.checker.line("mended", 0, format_args!(""), "Mended");
        Ok(())
    }

    /// A term has one leader, and all nodes apply the same records.
    fn check(&mut self) -> Result<(), Violation> {
        for (id, node) in self.clients.nodes.lock().iter() {
            self.checker.on_status(*id, &node.group.status());
            let records = node.ledger.records();
            let agrees = records.iter().zip(&self.history).all(|(own, known)| own == known);
            demand!(agrees, "node {id} has applied other records than another node");
            if records.len() > self.history.len() {
                self.history = records;
            }
        }
        self.checker.result()
    }

    async fn come_to_rest(&mut self) -> Result<(), Violation> {
        let deadline_ms = elapsed_ms() + HEALING_MS;
        let mut works_for = 0;
        // For longer than an election takes.
        while works_for < 10 {
            let is_written = self.clients.write().await;
            sleep_ms(300).await;
            self.check()?;
            let unrest = self.unrest().or((!is_written).then(|| "nothing can be written".to_owned()));
            works_for = if unrest.is_some() { 0 } else { works_for + 1 };
            if let Some(unrest) = unrest {
                demand!(
                    elapsed_ms() < deadline_ms,
                    "after the faults have stopped, {unrest}: {}",
                    self.describe()
                );
            }
        }
        let observed = self.clients.observed.lock();
        let lost = observed.committed.iter().find(|record| !self.history.contains(record));
        demand!(lost.is_none(), "{lost:?} was acknowledged, and is lost");
        let phantom = observed.refused.iter().find(|record| self.history.contains(record));
        demand!(phantom.is_none(), "{phantom:?} was refused, and has happened");
        Ok(())
    }

    /// In what the group does not agree yet with the members that its machine names.
    fn unrest(&self) -> Option<String> {
        if self.clients.observed.lock().is_waiting {
            return Some("a change has no answer".to_owned());
        }
        let Some((id, leader)) = self.clients.leader() else {
            return Some("nobody leads".to_owned());
        };
        let (roster, status) = (leader.roster(), leader.group.status());
        let voters: BTreeSet<NodeId> = status.voters.iter().map(|voter| voter.node_id).collect();
        if voters != roster.members().voters || !voters.contains(&id) {
            return Some(format!("{id} leads {voters:?} instead of {:?}", roster.members().voters));
        }
        let nodes = self.clients.nodes.lock();
        let lags = |id: &NodeId| nodes.get(id).is_none_or(|node| node.ledger.records() != self.history);
        let wrong = NODES
            .into_iter()
            .find(|id| roster.has(*id) != leader.group.address_of(*id).is_some() || roster.has(*id) && lags(id));
        wrong.map(|id| format!("node {id} gets the log without being a member, or is one and lacks it"))
    }

    fn describe(&self) -> String {
        let nodes = self.clients.nodes.lock();
        let observed = nodes.iter().map(|(id, node)| {
            let status = node.group.status();
            let voters: Vec<NodeId> = status.voters.iter().map(|voter| voter.node_id).collect();
            let (leader, term, end) = (status.leader, status.leader_epoch.0, status.high_watermark.0);
            format!("{id}: leader {leader:?} in term {term}, at {end}, voters {voters:?}")
        });
        observed.collect::<Vec<_>>().join("; ")
    }
}
