//! Carries out the balancer's steps, and stores an operator's instructions for it.
//!
//! Steps are planned outside the controller loop, on an older image. Each is validated again here, and skipped if it is outdated.

mod history;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dohle_protocol::ErrorCode;
use dohle_protocol::id::BrokerId;
use dohle_protocol::messages::balancer::{BalancerRequest, operation};

use super::draft::Draft;
use super::partition_change::{Cause, PartitionChange};
use super::reassignments::start_reassignment;
use super::{Controller, ControllerState, Refusal};
use crate::image::ClusterImage;
use crate::image::balancer::{Note, NoteKind, NoteValue, PartitionKey, Reason, ReplicaMove};
use crate::image::brokers::Marks;
use crate::image::topics::PartitionImage;
use crate::record::{BalancerJobRecord, DirectoryDrainRecord};

/// Why new partitions avoid a broker, the weakest reason first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Avoidance {
    /// The broker's disks are above `cluster.balancer.max.disk.percent`.
    Filling,
    Maintenance,
    Full,
    CannotFetch,
    /// Other brokers cannot reach the broker, so the periodic preferred election skips it too.
    Unreachable,
    Draining,
    /// All of the broker's log directories are cordoned.
    Cordoned,
}

pub type AvoidedBrokers = Arc<BTreeMap<BrokerId, Avoidance>>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Starts a replica move. A move within one broker rebuilds the replica of a failed disk.
    Start(ReplicaMove),
    /// Ends the partition's reassignment by dropping this out-of-sync replica. Dropping the new replica cancels the reassignment.
    Drop(BrokerId),
    /// Cancels the partition's reassignment, because the new replica on this broker makes no progress.
    TakeBack(BrokerId),
    /// Elects this replica, which is in one of the topic's preferred racks. The order of the replicas stays.
    Elect(BrokerId),
    /// Takes the leadership from a broker that cannot be reached. The order of the replicas stays.
    Demote { from: BrokerId, to: BrokerId },
    /// Moves the leadership away from a broker that was found to be slow. The order of the replicas stays.
    HandOver { from: BrokerId, to: BrokerId },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    pub partition: PartitionKey,
    /// The step is valid only at this partition epoch.
    pub partition_epoch: i32,
    pub action: Action,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub struct Round {
    pub steps: Vec<Step>,
    /// The brokers whose disks should get no new partitions.
    pub avoided: AvoidedBrokers,
    /// The stored rebalance or drain request of the operator, before and after these steps.
    pub job: Option<(BalancerJobRecord, BalancerJobRecord)>,
    /// Changes to the observations that the balancer stores for the next active controller. `None` removes one.
    pub notes: Vec<(Note, Option<NoteValue>)>,
}

/// Refuses a balancer request that excludes an unknown topic.
pub fn check_request(image: &ClusterImage, request: &BalancerRequest) -> Result<(), Refusal> {
    match request.excluded_topics.iter().find(|name| image.topic(name).is_none()) {
        Some(name) => Err(Refusal::new(
            ErrorCode::InvalidRequest,
            format!("Cannot exclude the unknown topic {name:?}."),
        )),
        None => Ok(()),
    }
}

/// Refuses a broker id that is not registered, has no replicas, and is not marked for a drain or maintenance.
pub fn require_broker(image: &ClusterImage, id: BrokerId) -> Result<(), Refusal> {
    let mut partitions = image.topics().iter().flat_map(|topic| topic.partitions.values());
    let is_marked = image.brokers().marks(id) != Marks::default();
    if image.broker(id).is_some() || is_marked || partitions.any(|partition| partition.replicas.contains(&id)) {
        return Ok(());
    }
    let registered = Vec::from_iter(image.brokers().iter().map(|broker| broker.id.to_string())).join(",");
    let message = format!("Unknown broker {id}; registered brokers: {registered}");
    Err(Refusal::new(ErrorCode::BrokerIdNotRegistered, message))
}

impl Controller {
    /// Applies the replica moves and elections that the balancer has planned, and returns the steps that were carried out.
    pub(super) fn run_balancer_round(&self, draft: &mut Draft, state: &mut ControllerState, mut round: Round, now_ms: i64) -> Vec<Step> {
        state.avoided = round.avoided;
        if let Some((_, rest)) = round.job.filter(|(planned, _)| *planned == draft.image().balancer().job) {
            if draft.image().balancer().job.is_rebalancing && !rest.is_rebalancing {
                history::add(draft, now_ms, "rebalance", "The rebalance ended.".to_owned());
            }
            draft.push(rest);
        }
        for (note, value) in &round.notes {
            history::add_note(draft, now_ms, note, value.as_ref());
            draft.push(note.to_record(value.as_ref()));
        }
        round.steps.retain(|step| self.take_step(draft, step).is_some());
        history::add_steps(draft, now_ms, &round.steps);
        round.steps
    }

    fn take_step(&self, draft: &mut Draft, step: &Step) -> Option<()> {
        let image = draft.image();
        let brokers = draft.image().brokers();
        let topic = image.topic_by_id(step.partition.0)?;
        let partition = topic.partitions.get(&step.partition.1)?;
        if partition.partition_epoch != step.partition_epoch || !brokers.is_active(partition.leader) {
            return None;
        }
        let cause = match &step.action {
            // A leader that its followers cannot reach cannot hand over.
            Action::Demote { to, .. } => Cause::Takeover(*to),
            Action::Elect(to) | Action::HandOver { to, .. } => Cause::Balancer(Some(*to)),
            Action::Start(planned) if planned.from == planned.to => Cause::Rebuild(planned.to),
            Action::Start(planned) if planned.reason == Reason::Leader => Cause::Preferred,
            Action::Start(_) | Action::Drop(_) | Action::TakeBack(_) => Cause::Balancer(None),
        };
        let mut change = PartitionChange::new(step.partition, partition, self.rules(draft, &topic.name), cause);
        let mut ownership = None;
        match &step.action {
            Action::Drop(id) | Action::TakeBack(id) => drop_replica(&mut change.after, image.balancer().moves.get(&step.partition)?, *id)?,
            Action::Elect(to) | Action::Demote { to, .. } | Action::HandOver { to, .. } if can_elect(image, partition, *to) => {}
            Action::Elect(_) | Action::Demote { .. } | Action::HandOver { .. } => return None,
            Action::Start(planned) if !can_start(image, partition, planned) => return None,
            Action::Start(planned) if planned.from == planned.to => {
                let directory = NoteValue {
                    number: 0,
                    text: planned.directory.clone()?,
                };
                let forgotten = change.record();
                draft.extend(forgotten.map(Into::into));
                draft.push(NoteKind::Rebuild.of_replica(planned.to, step.partition).to_record(Some(&directory)));
                return Some(());
            }
            Action::Start(planned) if planned.reason == Reason::Leader => {
                let position = partition.replicas.iter().position(|id| *id == planned.to)?;
                change.after.replicas.swap(0, position);
            }
            Action::Start(planned) => {
                let replaced = |id: &BrokerId| if *id == planned.from { planned.to } else { *id };
                let target = Vec::from_iter(partition.replicas.iter().map(replaced));
                if planned.reason != Reason::Lost {
                    self.replica_limit(image, &topic.name)
                        .check_reassignment(image, partition, &target)
                        .ok()?;
                }
                start_reassignment(&mut change.after, target);
                ownership = Some(planned.to_record(step.partition).into());
            }
        }
        let record = change.record()?;
        draft.push(record);
        draft.extend(ownership);
        Some(())
    }

    pub(super) fn instruct_balancer(&self, draft: &mut Draft, request: &BalancerRequest, now_ms: i64) -> Result<(), Refusal> {
        check_request(draft.image(), request)?;
        let invalid = |message: String| Err(Refusal::new(ErrorCode::InvalidRequest, message));
        if request.bytes_per_second < 0 || request.moves_max < 0 {
            return invalid("The rate and the number of moves must not be negative.".to_owned());
        }
        let id = BrokerId(request.node_id);
        let before = draft.image().brokers().marks(id);
        let mut job = draft.image().balancer().job.clone();
        let mut marks = before;
        match request.operation {
            operation::REBALANCE | operation::CANCEL_REBALANCE => {
                job.is_rebalancing = request.operation == operation::REBALANCE;
                job.excluded_topics = Vec::from_iter(BTreeSet::from_iter(request.excluded_topics.iter().cloned()));
            }
            operation::DRAIN_DIRECTORY | operation::CANCEL_DRAIN_DIRECTORY => mark_directory(draft, request)?,
            operation::DRAIN | operation::CANCEL_DRAIN => marks.is_draining = request.operation == operation::DRAIN,
            operation::ENABLE_MAINTENANCE | operation::DISABLE_MAINTENANCE => {
                require_broker(draft.image(), id)?;
                marks.in_maintenance = request.operation == operation::ENABLE_MAINTENANCE;
            }
            other => return invalid(format!("There is no balancer operation {other}.")),
        }
        if marks != before {
            require_broker(draft.image(), id)?;
            draft.push(marks.to_record(id));
        }
        if matches!(
            request.operation,
            operation::REBALANCE | operation::DRAIN | operation::DRAIN_DIRECTORY
        ) {
            // A request that sets no throttle or move limit keeps the limits of the rebalance or drain in progress.
            if request.bytes_per_second > 0 {
                job.bytes_per_second = request.bytes_per_second;
            }
            if request.moves_max > 0 {
                job.moves_max = request.moves_max;
            }
        }
        if job != draft.image().balancer().job {
            draft.push(job);
        }
        if marks.in_maintenance != before.in_maintenance {
            self.elect_for_maintenance(draft, id);
        }
        if !draft.records().is_empty() {
            history::add_instruction(draft, now_ms, request);
        }
        Ok(())
    }

    /// Moves leadership off a broker that enters maintenance, or back to one that leaves it.
    fn elect_for_maintenance(&self, draft: &mut Draft, id: BrokerId) {
        let brokers = draft.image().brokers().clone();
        let concerned = |_: &Draft, _: &str, partition: &PartitionImage| {
            let may_change = brokers.marks(partition.leader).in_maintenance || partition.replicas[0] == id;
            let may_change = may_change || partition.successor == Some(id);
            may_change && brokers.is_active(partition.leader)
        };
        self.change_partitions(draft, Cause::Preferred, concerned);
    }
}

fn mark_directory(draft: &mut Draft, request: &BalancerRequest) -> Result<(), Refusal> {
    let id = BrokerId(request.node_id);
    require_broker(draft.image(), id)?;
    let is_draining = request.operation == operation::DRAIN_DIRECTORY;
    if draft.image().balancer().draining_on(id).any(|path| path == request.directory) != is_draining {
        draft.push(DirectoryDrainRecord {
            broker_id: id.0,
            path: request.directory.clone(),
            is_draining,
            ..Default::default()
        });
    }
    Ok(())
}

/// Whether the replica has all committed records, and may take the leadership from a live leader.
pub fn can_elect(image: &ClusterImage, partition: &PartitionImage, id: BrokerId) -> bool {
    // A partition's only replica is not replaced by the one to which it is being moved.
    let is_eligible = partition.elr.contains(&id) && partition.original_replicas().len() > 1;
    let has_all_records = partition.isr.contains(&id) || is_eligible;
    has_all_records && !partition.recovering && image.brokers().is_active(id)
}

/// Whether an operator has asked to empty the broker, or one of its log directories.
pub fn has_drain(image: &ClusterImage, id: BrokerId) -> bool {
    image.brokers().marks(id).is_draining || image.balancer().draining_on(id).next().is_some()
}

fn can_start(image: &ClusterImage, partition: &PartitionImage, planned: &ReplicaMove) -> bool {
    let brokers = image.brokers();
    let fits = match planned.reason {
        _ if planned.from == planned.to => !partition.counts_as_complete(planned.to) && brokers.is_active(partition.leader),
        Reason::Leader => partition.isr.contains(&planned.to),
        Reason::Drain if !has_drain(image, planned.from) => false,
        _ => partition.replicas.contains(&planned.from) && !partition.replicas.contains(&planned.to),
    };
    fits && !partition.is_reassigning() && brokers.is_active(planned.to) && brokers.marks(planned.to) == Marks::default()
}

/// Ends a move by dropping an out-of-sync replica, keeping the replication factor and the ISR.
/// An old replica is dropped only if the new one is in sync.
fn drop_replica(partition: &mut PartitionImage, running: &ReplicaMove, dropped: BrokerId) -> Option<()> {
    let lacks_replacement = dropped != running.to && !partition.isr.contains(&running.to);
    if partition.isr.contains(&dropped) || lacks_replacement {
        return None;
    }
    // The reassignment only waits for the target replicas to sync their logs, so let it complete.
    let lacks_target = !partition.is_reassignment_cancelled() && partition.target_replicas().any(|id| !partition.isr.contains(&id));
    if partition.awaits_syncs() && !lacks_target {
        return None;
    }
    // The replica being moved away is last in the list, and takes the position of the dropped one.
    let position = partition.replicas.iter().position(|id| *id == dropped)?;
    partition.replicas.swap_remove(position);
    // An old replica may be the only one that has synced some records. Like the target of a cancelled reassignment, it is removed once
    // the in-sync replicas have synced their logs.
    let pending = Vec::from_iter((dropped != running.to).then_some(dropped));
    partition.replicas.extend(&pending);
    (partition.adding_replicas, partition.removing_replicas) = (pending.clone(), pending);
    Some(())
}
