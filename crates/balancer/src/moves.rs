//! The planner's output: moves, and what cannot be mended.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use dohle_metadata::image::balancer::{Reason, ReplicaMove};
use dohle_protocol::messages::balancer::{BalancerResponse, MoveDescription, ProblemDescription};

use crate::limits::PARTITIONS_NAMED_MAX;

#[derive(Debug, Clone, Default)]
pub struct Plan {
    /// The most urgent first. The moves of one partition must run in this order.
    pub moves: Vec<Move>,
    /// The replicas that should move and cannot, by broker id.
    pub(crate) stuck: BTreeMap<(i32, Reason, Obstacle), PartitionList>,
    /// The disks that stay above the limit: broker id and path.
    pub(crate) full_disks: Vec<(i32, String)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Move {
    pub topic: Arc<str>,
    pub partition: i32,
    pub change: ReplicaMove,
    pub bytes: i64,
    /// The partition's broker ids after this move.
    pub replicas: Vec<i32>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Obstacle {
    NoLeader,
    TooFewBrokers,
    NoRoom,
    Racks,
    OtherMove,
    UnknownSize,
}

impl Obstacle {
    fn text(self) -> &'static str {
        match self {
            Obstacle::NoLeader => "there is no leader to replicate from",
            Obstacle::TooFewBrokers => "too few brokers are in service for the replication factor",
            Obstacle::NoRoom => "no other broker has an uncordoned disk with enough room",
            Obstacle::Racks => "the brokers that would keep the spread over racks are unavailable or full",
            Obstacle::OtherMove => "another reassignment is running",
            Obstacle::UnknownSize => "the size has not been reported yet",
        }
    }
}

/// Counts partitions, and names the first few.
#[derive(Debug, Clone, Default)]
pub(crate) struct PartitionList {
    count: usize,
    named: Vec<String>,
}

impl PartitionList {
    pub(crate) fn add(&mut self, topic: &str, index: i32) {
        self.count += 1;
        if self.named.len() < PARTITIONS_NAMED_MAX {
            self.named.push(format!("{topic}-{index}"));
        }
    }
}

impl fmt::Display for PartitionList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.named.join(", "))?;
        match self.count - self.named.len() {
            0 => Ok(()),
            more => write!(f, " and {more} more"),
        }
    }
}

impl Move {
    pub(crate) fn describe(&self) -> MoveDescription {
        MoveDescription {
            directory: self.change.directory.clone(),
            replicas: self.replicas.clone(),
            bytes: self.bytes,
            ..describe(&self.topic, self.partition, &self.change)
        }
    }
}

pub(crate) fn describe(topic: &str, partition: i32, change: &ReplicaMove) -> MoveDescription {
    MoveDescription {
        topic: topic.to_owned(),
        partition,
        reason: change.reason.name().to_owned(),
        from: change.from.0,
        to: change.to.0,
        ..MoveDescription::default()
    }
}

impl Plan {
    pub fn problems(&self) -> Vec<ProblemDescription> {
        let stuck = self.stuck.iter().map(|((broker, reason, obstacle), partitions)| {
            let what = match reason {
                Reason::Lost => format!("Cannot replace the lost replicas of {partitions} on broker {broker}"),
                Reason::Rack => format!("Cannot move {partitions} from broker {broker} to another rack"),
                _ => format!("Cannot move {partitions} off broker {broker}"),
            };
            let is_transient = matches!(obstacle, Obstacle::OtherMove | Obstacle::UnknownSize);
            ProblemDescription::new(format!("{what}: {}.", obstacle.text()), is_transient)
        });
        let full = self.full_disks.iter().map(|(broker, path)| {
            let message = format!("Cannot relieve {path} of broker {broker}: none of its remaining replicas can move to an emptier disk.");
            ProblemDescription::new(message, false)
        });
        stuck.chain(full).collect()
    }

    /// Forgets the partitions without a leader, which must not keep a dead broker's other replicas from moving.
    pub fn ignore_leaderless(&mut self) {
        self.stuck.retain(|(.., obstacle), _| *obstacle != Obstacle::NoLeader);
    }

    /// The problems that waiting will not solve, as one message.
    pub fn refusal(&self) -> Option<String> {
        let lasting = self.problems().into_iter().filter(|problem| !problem.is_transient);
        lasting.map(|problem| problem.message).reduce(|all, next| format!("{all} {next}"))
    }

    pub fn describe(&self) -> BalancerResponse {
        BalancerResponse {
            moves: self.moves.iter().map(Move::describe).collect(),
            problems: self.problems(),
            ..BalancerResponse::default()
        }
    }
}
