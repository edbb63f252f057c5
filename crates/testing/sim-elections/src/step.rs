//! The steps of a history, and which of them a state allows. Brokers are named by their index.

use dohle_metadata::controller::{METADATA_FEATURE, METADATA_LEVEL};

use crate::broker::Broker;
use crate::scenario::Fault;
use crate::world::World;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Write(u8),
    /// One round trip of this follower, with at most one record. A damaged follower repairs its log instead.
    Fetch(u8),
    /// A sync that the replica has asked for completes.
    Sync(u8),
    /// More than `replica.lag.time.max.ms` passes for this leader.
    Lag(u8),
    /// A clean stop. Unless the scenario is planned, it does not wait for hand-overs.
    Stop(u8),
    /// The process dies, and the controller notices.
    Crash(u8),
    Start(u8),
    /// The session of a broker that is dead or cut off expires.
    Fence(u8),
    PowerFailure(u8),
    CutOff(u8),
    /// One AlterPartition request of a broker that is cut off gets through, and so does its response.
    Propose(u8),
    /// The same, but the response is lost.
    LoseResponse(u8),
    Reconnect(u8),
    DelayFetch(u8),
    DeliverFetch,
    FailStart(u8),
    NewDisk(u8),
    Unmount(u8),
    /// Swaps the volume and the mount point, or restores the copy.
    Swap(u8),
    Copy(u8),
    FailDirectory(u8),
    /// The balancer has the replica of a failed directory rebuilt in the other.
    Rebuild(u8),
    StartWithoutNeighbor(u8),
    /// The log loses its last record.
    Truncate(u8),
    /// The record at this offset becomes unreadable on this broker.
    Damage(u8, u8),
    ChangePolicy(u8),
    ChangeMinimum,
    ChangeFile(u8),
    ChangeControllerFile,
    /// The partition moves to the brokers with these bits.
    Reassign(u8),
    CancelReassignment,
    ElectPreferred,
    FailOver,
    RaiseLevel,
}

impl Step {
    /// The faults of which the step uses up one.
    pub(crate) fn faults(self) -> &'static [Fault] {
        match self {
            Step::PowerFailure(_) => &[Fault::PowerFailure],
            Step::Lag(_) => &[Fault::Lag],
            Step::CutOff(_) => &[Fault::CutOff],
            Step::DelayFetch(_) => &[Fault::LateFetch],
            Step::FailStart(_) => &[Fault::FailedStart],
            Step::NewDisk(_) => &[Fault::NewDisk],
            Step::Unmount(_) => &[Fault::Unmount],
            Step::FailDirectory(_) => &[Fault::FailedDirectory],
            Step::StartWithoutNeighbor(_) => &[Fault::UnopenedDirectory],
            Step::Copy(_) => &[Fault::OlderCopy, Fault::Snapshot],
            Step::Truncate(_) => &[Fault::Truncation],
            Step::Damage(..) => &[Fault::InnerDamage],
            Step::ChangePolicy(_) => &[Fault::PolicyChange],
            Step::ChangeMinimum => &[Fault::MinimumChange],
            Step::ChangeFile(_) | Step::ChangeControllerFile => &[Fault::FileChange],
            Step::Reassign(_) => &[Fault::Reassignment],
            Step::ElectPreferred => &[Fault::PreferredElection],
            Step::FailOver => &[Fault::ControllerFailover],
            _ => &[],
        }
    }
}

impl World {
    pub(crate) fn steps(&self) -> Vec<Step> {
        let mut steps = vec![
            Step::ChangeMinimum,
            Step::ChangeControllerFile,
            Step::ElectPreferred,
            Step::FailOver,
        ];
        for broker in &self.brokers {
            self.add_steps_of(broker, &mut steps);
        }
        let partition = self.partition();
        if partition.is_reassigning() {
            steps.push(Step::CancelReassignment);
        } else {
            let now: u8 = partition.replicas.iter().map(|id| 1 << id.0).sum();
            let is_one_move =
                |target: &u8| target.count_ones() >= 2 && (target & !now).count_ones() <= 1 && (now & !target).count_ones() <= 1;
            steps.extend(
                (0..1 << self.brokers.len())
                    .filter(|target| *target != now)
                    .filter(is_one_move)
                    .map(Step::Reassign),
            );
        }
        steps.extend(self.late_fetch.map(|_| Step::DeliverFetch));
        let level = self.controller.latest.image.features().level(METADATA_FEATURE);
        steps.extend((level < METADATA_LEVEL).then_some(Step::RaiseLevel));
        steps.retain(|step| step.faults().is_empty() || step.faults().iter().any(|fault| self.faults.contains(fault)));
        steps
    }

    fn add_steps_of(&self, broker: &Broker, steps: &mut Vec<Step>) {
        let (at, log) = (broker.id.0 as u8, &broker.volume.log);
        let mut add = |is_possible: bool, step: fn(u8) -> Step| steps.extend(is_possible.then_some(step(at)));
        let is_fenced = self.controller.latest.is_fenced(broker.id);
        add(broker.process.is_some() || !log.is_synced(), Step::PowerFailure);
        add(true, Step::ChangePolicy);
        add(broker.spare.is_none(), Step::Copy);
        if let Some(process) = &broker.process {
            let leads = broker.replica().is_some_and(|replica| replica.is_leader());
            let follows = broker.replica().is_some() && !leads;
            add(
                leads && self.writes > 0 && !(process.is_stopping && self.is_last_below_minimum(broker)),
                Step::Write,
            );
            add(leads, Step::Lag);
            add(follows, Step::Fetch);
            add(follows && self.late_fetch.is_none(), Step::DelayFetch);
            add(process.wants_sync, Step::Sync);
            add(
                broker.replica().is_some() && broker.online_neighbor().is_some(),
                Step::FailDirectory,
            );
            add(broker.volume.is_offline && !is_fenced, Step::Rebuild);
            add(!self.scenario.is_planned || self.may_stop(broker), Step::Stop);
            add(!self.scenario.is_planned, Step::Crash);
            add(!process.is_cut_off, Step::CutOff);
            add(process.is_cut_off, Step::Reconnect);
            add(process.is_cut_off && !is_fenced && !self.scenario.is_planned, Step::Fence);
            add(process.is_cut_off && process.proposal.is_some(), Step::Propose);
            add(process.is_cut_off && process.proposal.is_some(), Step::LoseResponse);
        } else {
            add(true, Step::Start);
            add(true, Step::FailStart);
            add(broker.has_two_logs(), Step::StartWithoutNeighbor);
            add(!is_fenced, Step::Fence);
            add(true, Step::NewDisk);
            add(true, Step::ChangeFile);
            add(broker.spare.is_none(), Step::Unmount);
            add(self.may_swap(broker), Step::Swap);
            add(log.synced > 1, Step::Truncate);
        }
        steps.extend((0..log.synced as u8).map(|offset| Step::Damage(at, offset)));
    }

    /// Whether the broker is the last in-sync replica, and cannot commit. The manual says that its stop may give up records of `acks=1`.
    fn is_last_below_minimum(&self, broker: &Broker) -> bool {
        self.partition().isr == [broker.id] && self.scenario.min_insync_replicas > 1
    }

    /// Whether a planned stop may begin: one at a time, and only if the manual promises that it keeps all records.
    fn may_stop(&self, broker: &Broker) -> bool {
        let is_stopping = |it: &Broker| it.process.as_ref().is_some_and(|process| process.is_stopping);
        let is_done = broker.read().count() == broker.volume.log.records().len();
        !self.brokers.iter().any(is_stopping) && (is_done || !self.is_last_below_minimum(broker))
    }

    fn may_swap(&self, broker: &Broker) -> bool {
        let Some(spare) = &broker.spare else { return false };
        let last_run = self
            .controller
            .latest
            .image
            .broker(broker.id)
            .map_or(0, |known| known.unfenced_epoch);
        match spare.directory_id == broker.at_path_of(spare).directory_id {
            true => spare.broker_epoch < last_run || self.scenario.faults.contains(&Fault::Snapshot),
            false => broker.is_unmounted(),
        }
    }
}

impl Broker {
    pub(crate) fn is_unmounted(&self) -> bool {
        self.spare
            .as_ref()
            .is_some_and(|spare| spare.directory_id < self.at_path_of(spare).directory_id)
    }
}
