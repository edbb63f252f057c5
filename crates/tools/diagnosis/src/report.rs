//! The status report, independent of its output format.

use std::collections::BTreeSet;

use dohle_protocol::messages::balancer::BalancerResponse;
use dohle_protocol::messages::mirror::MirrorStatus;
use serde_json::{Value, json};

use super::findings::{DISK_HANGS, Finding, RECORDS_LOST, Severity};

pub struct Report {
    pub cluster_id: Option<String>,
    pub nodes: Vec<Node>,
    /// The controller quorum; `None` if no broker has described it.
    pub quorum: Option<Quorum>,
    /// The balancer's state; `None` if the cluster has no balancer, or it did not respond.
    pub balancer: Option<BalancerResponse>,
    pub topics: usize,
    pub partitions: usize,
    /// The partitions on which a write with `acks=all` fails.
    pub unwritable_partitions: usize,
    /// The other partitions whose leader did not respond in time.
    pub unchecked_partitions: usize,
    /// Whether there is evidence that no controller is active.
    pub lacks_controller: bool,
    pub groups: Groups,
    pub mirrors: Vec<MirrorStatus>,
    /// The totals of tiered storage; `None` without tiered topics.
    pub tiering: Option<Tiering>,
    pub findings: Vec<Finding>,
    /// The parts of the cluster that were checked, as noun phrases.
    pub checked: Vec<String>,
    pub missing: Vec<Missing>,
}

#[derive(Debug, Default)]
pub struct Tiering {
    pub remote_bytes: u64,
    /// The bytes in closed segments that are not uploaded yet.
    pub upload_lag_bytes: u64,
    /// The longest time for which a partition has had an upload due without completing one.
    pub upload_lag_ms: i64,
}

impl Report {
    pub fn is_healthy(&self) -> bool {
        !self.has(Severity::Fault)
    }

    /// Whether there is nothing but notices and past losses.
    pub fn is_strictly_healthy(&self) -> bool {
        let is_tolerated = |finding: &Finding| matches!(finding.kind.severity, Severity::Loss | Severity::Notice);
        self.findings.iter().all(is_tolerated)
    }

    /// Whether the first line lists findings.
    pub fn has_alarm(&self) -> bool {
        self.findings.iter().any(|finding| finding.kind.severity.is_alarm())
    }

    /// The first line of `dohle status`: the state of the cluster, what was found, and what could not be seen.
    pub fn headline(&self) -> String {
        let seen = if self.missing.is_empty() { "" } else { ", as far as can be seen" };
        let listed = self.findings.iter().filter(|finding| finding.kind.severity.is_alarm());
        let listed = Vec::from_iter(listed.map(|finding| format!("{}: {}.", finding.kind.caption, finding.count))).join(" ");
        let writes = match (self.unwritable_partitions, self.partitions) {
            (0, _) if self.findings.iter().any(|finding| *finding.kind == DISK_HANGS) => "Writes may be BLOCKED.".to_owned(),
            (0, all) if self.unchecked_partitions > 0 => {
                format!("Writes to {} of {all} partitions could not be checked.", self.unchecked_partitions)
            }
            (0, _) if self.findings.iter().any(|finding| finding.kind.fails_writes) => "Writes of some clients FAIL.".to_owned(),
            (0, _) => format!("Writes succeed{seen}."),
            (some, 1) => format!("Writes with acks=all FAIL on {some} of 1 partition."),
            (some, all) => format!("Writes with acks=all FAIL on {some} of {all} partitions."),
        };
        let state = if !self.is_healthy() {
            format!("The cluster is NOT WELL. {writes} {listed}")
        } else if self.has(Severity::Degraded) || self.unwritable_partitions > 0 {
            format!("The cluster is DEGRADED. {writes} {listed}")
        } else if self.findings.iter().any(|finding| *finding.kind == RECORDS_LOST) {
            format!("The cluster has LOST RECORDS. {writes} {listed}")
        } else if self.has(Severity::Loss) {
            format!("The cluster MAY HAVE LOST RECORDS. {writes} {listed}")
        } else if self.has(Severity::Client) {
            format!("The cluster is well{seen}, but some clients are not. {listed}")
        } else {
            format!("The cluster is well{seen}.")
        };
        state + &not_seen(&self.missing)
    }

    /// The sentence that limits a report without alarms to what was checked. `None` if the first line lists findings.
    pub fn scope(&self) -> Option<String> {
        (!self.has_alarm()).then(|| format!("Checked: {}.", self.checked.join(", ")))
    }

    pub fn has(&self, severity: Severity) -> bool {
        self.findings.iter().any(|finding| finding.kind.severity == severity)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    pub id: i32,
    pub address: Option<String>,
    pub rack: Option<String>,
    pub is_broker: bool,
    pub is_voter: bool,
    pub state: NodeState,
    /// The number of partitions that the node leads.
    pub leads: usize,
    pub log_dirs: Vec<LogDir>,
    /// The node's process; `None` if the node sends no report.
    pub process: Option<Process>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Process {
    pub version: String,
    pub commit: Option<String>,
    pub uptime_ms: i64,
    /// The resident memory.
    pub memory_bytes: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeState {
    InService,
    /// The node runs and responds, but is out of service.
    Fenced,
    Silent,
    Away,
    /// A dedicated controller that has sent no report, in a quorum without a leader.
    Unknown,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogDir {
    pub path: String,
    pub is_offline: bool,
    pub is_full: bool,
    /// The bytes of all replicas in the directory.
    pub used_bytes: u64,
    /// The free space of the volume; `None` if the server does not report it.
    pub free_bytes: Option<u64>,
    /// The size of the volume; `None` if the server does not report it.
    pub total_bytes: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Quorum {
    /// The active controller; `None` if there is none at present.
    pub leader: Option<i32>,
    pub epoch: i32,
    pub voters: Vec<Voter>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Voter {
    pub id: i32,
    pub address: Option<String>,
    pub state: VoterState,
    /// The number of metadata records that the voter does not have yet.
    pub lag: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VoterState {
    Leads,
    Follows,
    Behind,
    Away,
    /// No leader has described the voter.
    Unknown,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Groups {
    pub total: usize,
    pub without_members: usize,
    /// The number of groups that have records left to read.
    pub lagging: usize,
    pub worst: Vec<GroupLag>,
}

#[derive(Debug, PartialEq, Eq)]
pub struct GroupLag {
    pub id: String,
    pub group_type: &'static str,
    pub state: String,
    pub members: Option<usize>,
    /// The lag in records, over all partitions.
    pub lag: i64,
}

/// A part of the cluster's state that could not be collected.
#[derive(Debug, PartialEq, Eq)]
pub struct Missing {
    pub what: &'static str,
    pub reason: String,
    /// The nodes that the part belongs to; empty if it belongs to the whole cluster.
    pub nodes: BTreeSet<i32>,
}

/// The sentence that names the missing parts, after a space. Empty if there are none.
pub(crate) fn not_seen(missing: &[Missing]) -> String {
    let mut parts = Vec::from_iter(missing.iter().map(Missing::part));
    parts.dedup();
    match parts.is_empty() {
        true => String::new(),
        false => format!(" Not seen: {}.", parts.join("; ")),
    }
}

impl Missing {
    /// What is missing, with the nodes that it belongs to.
    pub fn part(&self) -> String {
        let nodes = Vec::from_iter(self.nodes.iter().map(i32::to_string));
        match nodes.len() {
            0 => self.what.to_owned(),
            1 => format!("{} of node {}", self.what, nodes[0]),
            _ => format!("{} of nodes {}", self.what, nodes.join(", ")),
        }
    }

    pub fn to_json(&self) -> Value {
        json!({"what": self.what, "nodes": self.nodes, "reason": self.reason})
    }
}
