//! What a run consists of: a cluster, its clients and a schedule of faults. A seed draws a plan, and a plan determines a run.

mod draw;
mod episodes;
mod topics;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};

use crate::balancing::Balancing;
use crate::damage::{Files, Harm};
use crate::durability::Durability;
use crate::mirror::MirrorPlan;
use crate::os::{Firewall, LAST, MachineId, STORE};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Plan {
    /// Decides all delays, and all random numbers of the processes.
    pub(crate) seed: u64,
    pub(crate) nodes: usize,
    /// The first nodes are the controllers.
    pub(crate) controllers: usize,
    /// The last nodes are the brokers.
    pub(crate) brokers: usize,
    /// `log.flush.policy`.
    pub(crate) flush_policy: Option<String>,
    /// A topic without an entry has up to three replicas, and must lose nothing.
    #[serde(default)]
    pub(crate) topics: BTreeMap<String, Durability>,
    /// What each `ChangeSettings` gives these topics, or takes back.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) later_topics: BTreeMap<String, Durability>,
    /// Of each broker; one by default.
    pub(crate) log_dirs: Option<usize>,
    pub(crate) balancing: Option<Balancing>,
    pub(crate) latency_ms: u64,
    pub(crate) mirror: Option<MirrorPlan>,
    #[serde(default)]
    pub(crate) tiered: bool,
    /// This long after the faults, all disks are lost and the cluster is restored from its store.
    pub(crate) restore_after_ms: Option<u64>,
    /// How long each restored cluster runs before it is lost and restored too.
    #[serde(default)]
    pub(crate) restore_again_after_ms: Vec<u64>,
    /// The names of the seeded bugs that all nodes have.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) mutants: Vec<String>,
    pub(crate) clients: Vec<Client>,
    pub(crate) steps: Vec<Step>,
}

/// A kind of application in a [`Workload`](crate::Workload).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Client {
    Producer,
    Transactor,
    OffsetCommitter,
    ClassicMember,
    ConsumerMember,
    ShareMember,
    StreamsMember,
    /// Consumes and produces in transactions.
    Copier,
    /// Reads from the start again and again.
    Replayer,
    /// Runs `dohle status` again and again.
    Monitor,
    /// Runs `dohle tables run`.
    TableWriter,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Step {
    /// Counted from when all clients have begun to work.
    pub(crate) at_ms: u64,
    pub(crate) for_ms: u64,
    pub(crate) action: Action,
}

/// A fault or an operation in a schedule. See [`Workload::play`](crate::Workload::play).
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub enum Action {
    Node(MachineId, NodeFault),
    /// Strikes the broker that has acknowledged the latest record.
    Leader(NodeFault),
    AllNodes(NodeFault),
    /// Cuts a node's power for a moment, a few round trips after the next operation has succeeded.
    PowerCutOnSuccess(MachineId),
    /// Stops a node, in order or not, and damages files before it starts again.
    Damage(MachineId, Files, Harm),
    /// Flips a bit of the same old batch on all replicas of a partition, except on this broker.
    CorruptBatch(Option<MachineId>),
    /// Runs `dohle status`, and the commands that it advises.
    FollowAdvice,
    Cut(MachineId, MachineId),
    Isolate(MachineId),
    Firewall(MachineId, Firewall),
    /// Fails the run unless all brokers but this node are unfenced, and the controller takes a change.
    CheckOthers(MachineId),
    SlowNetwork(MachineId, u32),
    ResetConnections(MachineId),
    /// Sets how many milliseconds a wall clock is ahead, which may move it back.
    SkewClock(MachineId, u32),
    /// Sets all wall clocks ahead by this many days, as if they had passed.
    SkipDays(u32),
    /// Two nodes restart with each other's addresses, and their names follow later.
    SwapAddresses(MachineId, MachineId),
    /// Fails this percentage of requests, some after they have taken effect.
    FailStore(usize),
    KillClient(Client),
    PauseClient(Client),
    Operate(Operation),
    /// Removes a controller from the voters, and adds it again at the end of the step.
    RemoveVoter(MachineId),
}

/// A fault of one node. See [`Cluster::inject`](crate::Cluster::inject).
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub enum NodeFault {
    Shutdown,
    Crash,
    PowerCut,
    Pause,
    /// No space is free, and every 200 ms another program takes what the node has freed.
    FullDisk,
    /// Each operation takes up to this many milliseconds longer.
    SlowDisk(u32),
    /// The disk fails after this many operations. At the end of the step the node restarts, with or without a power cut.
    FailDisk(u32),
    /// One log directory fails, counted modulo their number. At the end of the step the node restarts, with or without a power cut.
    FailLogDir(usize),
    /// This log directory hangs after this many calls, until the end of the step or a restart. The first one hangs at once, and
    /// holds up all background disk work of its node.
    HangLogDir(usize, u32),
    ReplaceDisk,
    /// The node restarts without the volume of this log directory. At the end of the step it restarts with it.
    Unmount(usize),
    /// The node restarts with its first log directory listed last. At the end of the step it restarts with the right order.
    ReorderLogDirs,
}

/// What an operator does to the topics of a [`Workload`](crate::Workload), with seeded arguments.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub enum Operation {
    Reassign,
    CancelReassignments,
    MoveBetweenLogDirs,
    ElectLeaders,
    /// Starts or ends a drain, a maintenance or a rebalance.
    InstructBalancer,
    AddPartition,
    RecreateTopic,
    DeleteRecords,
    DisableTiering,
    EnableTiering,
    /// Changes `cleanup.policy`, and in a seeded run also `flush.policy` and `min.insync.replicas`.
    ChangeSettings,
}

impl Action {
    /// Whether it may create a replica, or move one to another disk.
    fn assigns_replicas(self) -> bool {
        use Operation::{AddPartition, InstructBalancer, MoveBetweenLogDirs, Reassign, RecreateTopic};
        matches!(
            self,
            Action::Operate(AddPartition | InstructBalancer | MoveBetweenLogDirs | Reassign | RecreateTopic)
        )
    }
}

impl Plan {
    pub(crate) fn broker_ids(&self) -> RangeInclusive<MachineId> {
        self.nodes - self.brokers + 1..=self.nodes
    }

    /// The nodes of the second cluster, each a broker and a controller.
    pub(crate) fn mirror_ids(&self) -> RangeInclusive<MachineId> {
        STORE + 1..=STORE + self.mirror.map_or(0, |mirror| mirror.nodes)
    }

    /// Checks a plan from a file.
    pub(crate) fn validate(&self) -> Result<()> {
        let nodes = 1..=self.nodes;
        ensure!((1..STORE).contains(&self.nodes), "nodes must be 1 to {}", STORE - 1);
        ensure!(
            nodes.contains(&self.controllers) && nodes.contains(&self.brokers) && self.controllers + self.brokers >= self.nodes,
            "controllers and brokers must each be 1 to {}, and every node must have a role",
            self.nodes
        );
        ensure!(
            self.mirror.is_none_or(|it| (1..=LAST - STORE).contains(&it.nodes)),
            "a mirror has 1 to {} nodes",
            LAST - STORE
        );
        ensure!(self.clients.contains(&Client::Producer), "clients must include a Producer");
        ensure!(self.tiered || self.restore_after_ms.is_none(), "restore_after_ms needs tiered");
        ensure!(
            !self.clients.contains(&Client::TableWriter) || (self.restore_after_ms.is_none() && self.mirror.is_none()),
            "a TableWriter stops at a restore or a mirror"
        );
        ensure!(self.steps.is_sorted_by_key(|step| step.at_ms), "steps must be sorted by at_ms");
        ensure!(
            self.log_dirs.is_none_or(|count| (1..=9).contains(&count)),
            "log_dirs must be 1 to 9"
        );
        let corrupts = self.steps.iter().any(|step| matches!(step.action, Action::CorruptBatch(_)));
        ensure!(!corrupts || self.mirror.is_none(), "CorruptBatch does not go with a mirror");
        self.validate_topics()?;
        for Step { action, .. } in &self.steps {
            if let Action::Node(_, NodeFault::Unmount(dir))
            | Action::Leader(NodeFault::Unmount(dir))
            | Action::AllNodes(NodeFault::Unmount(dir)) = *action
            {
                let dirs = self.log_dirs.unwrap_or(1);
                ensure!(
                    dir < dirs && matches!(action, Action::Node(id, _) if self.broker_ids().contains(id)),
                    "{action:?}: Unmount needs the id of a broker, and a log directory from 0 to {}",
                    dirs - 1
                );
            }
            let exists = match *action {
                Action::Node(id, _) => nodes.contains(&id) || self.mirror_ids().contains(&id),
                Action::Damage(id, ..) | Action::PowerCutOnSuccess(id) | Action::Firewall(id, _) | Action::CheckOthers(id) => {
                    nodes.contains(&id)
                }
                Action::RemoveVoter(id) => (1..=self.controllers).contains(&id),
                Action::SwapAddresses(one, other) => nodes.contains(&one) && nodes.contains(&other),
                Action::Cut(from, to) => from.max(to) <= LAST,
                Action::Isolate(id) | Action::SlowNetwork(id, _) | Action::ResetConnections(id) | Action::SkewClock(id, _) => id <= LAST,
                _ => true,
            };
            ensure!(
                exists,
                "{action:?}: the nodes are 1 to {}, the clients 0 and the store {STORE}",
                self.nodes
            );
        }
        crate::mutants::validate(&self.mutants)
    }

    /// JSON with one step per line.
    pub(crate) fn to_json(&self) -> String {
        let json = serde_json::to_string(self).expect("its keys are strings");
        json.replace("{\"at_ms\"", "\n  {\"at_ms\"")
    }
}
