//! The state of the cluster, and what each step does to it. Metadata, heartbeats and AlterPartition take no time, unless a broker is cut off.

use std::rc::Rc;

use dohle_metadata::controller::{ControllerReply, ControllerRequest};
use dohle_metadata::image::topics::PartitionImage;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{BrokerId, Offset};
use dohle_replication::limits::REPLICA_LAG_TIME_MS_MAX;
use dohle_replication::{
    Acks, FetchMode, FetchResult, FetchToken, FetcherStep, FollowerFetch, FollowerFetchResult, RecoveryStep, ReplicaLog,
};

use crate::broker::Broker;
use crate::clients::{Clients, Value};
use crate::controller::ActiveController;
use crate::directories::SECOND_DIRECTORY;
use crate::disk::{Record, Volume};
use crate::scenario::{Fault, Policy, Scenario};
use crate::step::Step;

/// A follower's request on its way to a leader.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Fetch {
    pub(crate) leader: BrokerId,
    pub(crate) request: FollowerFetch,
    token: FetchToken,
}

#[derive(Debug, Clone)]
pub(crate) struct World {
    pub(crate) scenario: Rc<Scenario>,
    pub(crate) controller: ActiveController,
    pub(crate) brokers: Vec<Broker>,
    pub(crate) clients: Clients,
    pub(crate) late_fetch: Option<Fetch>,
    /// The faults and writes that may still happen.
    pub(crate) faults: Vec<Fault>,
    pub(crate) writes: Value,
    now_ms: i64,
}

impl World {
    /// A cluster in which all replicas have one committed record, which only `commit` has synced.
    pub(crate) fn new(scenario: &Scenario) -> World {
        let broker = |index| Broker {
            id: BrokerId(index as i32),
            volume: Volume::empty(1),
            neighbor: scenario
                .faults
                .contains(&Fault::FailedDirectory)
                .then(|| Volume::empty(SECOND_DIRECTORY)),
            spare: None,
            policy: scenario.policy,
            minimum: scenario.min_insync_replicas,
            process: None,
        };
        let mut world = World {
            scenario: Rc::new(scenario.clone()),
            controller: ActiveController::new(scenario.min_insync_replicas, scenario.level),
            brokers: (0..scenario.brokers).map(broker).collect(),
            clients: Clients::default(),
            late_fetch: None,
            faults: scenario.faults.clone(),
            writes: scenario.writes + 1,
            now_ms: 0,
        };
        (0..scenario.brokers as u8).for_each(|at| world.take(Step::Start(at)));
        world.controller.create_topic(scenario.replicas);
        world.settle();
        world.take(Step::Write(0));
        world.replicate();
        assert_eq!(world.brokers[0].read().count(), 1, "the first record is not committed");
        scenario.beginning.iter().for_each(|step| world.take(*step));
        world
    }

    pub(crate) fn partition(&self) -> &PartitionImage {
        self.controller.latest.partition().expect("the topic exists")
    }

    /// Lets every replica fetch and sync often enough to acknowledge one more record.
    pub(crate) fn replicate(&mut self) {
        for _ in 0..2 {
            for at in 0..self.brokers.len() as u8 {
                self.take(Step::Fetch(at));
                if self.brokers[at as usize].process.as_ref().is_some_and(|process| process.wants_sync) {
                    self.take(Step::Sync(at));
                }
            }
        }
    }

    pub(crate) fn take(&mut self, step: Step) {
        if let Some(used) = self.faults.iter().position(|fault| step.faults().contains(fault)) {
            self.faults.remove(used);
        }
        match step {
            Step::Write(at) => {
                let acks = if self.scenario.is_planned { Acks::Leader } else { Acks::All };
                self.writes -= Value::from(self.brokers[at as usize].write(self.writes, acks));
            }
            Step::Fetch(at) => self.fetch(at as usize),
            Step::DelayFetch(at) => self.late_fetch = self.send_fetch(at as usize),
            Step::DeliverFetch => self.late_fetch.take().into_iter().for_each(|fetch| self.deliver(fetch)),
            Step::Sync(at) => self.brokers[at as usize].sync(),
            Step::Lag(at) => {
                self.now_ms += REPLICA_LAG_TIME_MS_MAX + 1;
                self.tick(at as usize);
            }
            Step::Stop(at) => self.stop(at as usize),
            Step::Crash(at) => {
                self.brokers[at as usize].process = None;
                self.controller.fence(BrokerId(at.into()));
            }
            Step::Start(at) | Step::FailStart(at) | Step::StartWithoutNeighbor(at) => self.start(at as usize, step),
            Step::Rebuild(at) => self.controller.rebuild(BrokerId(at.into())),
            Step::Fence(at) => self.controller.fence(BrokerId(at.into())),
            Step::CutOff(at) | Step::Reconnect(at) => {
                let process = self.brokers[at as usize].process.as_mut().expect("the broker runs");
                process.is_cut_off = step == Step::CutOff(at);
            }
            Step::Propose(at) | Step::LoseResponse(at) => self.propose(at as usize, step == Step::Propose(at)),
            Step::ChangeMinimum => self.controller.set_minimum(3 - self.scenario.min_insync_replicas),
            Step::ChangeControllerFile => self.fail_over(3 - self.controller.minimum),
            Step::FailOver => self.fail_over(self.controller.minimum),
            Step::Reassign(bits) => self.controller.reassign(Some((0..8).filter(|id| bits >> id & 1 == 1).collect())),
            Step::CancelReassignment => self.controller.reassign(None),
            Step::ElectPreferred => self.controller.elect_preferred(),
            Step::RaiseLevel => self.controller.raise_level(),
            Step::PowerFailure(at)
            | Step::NewDisk(at)
            | Step::Unmount(at)
            | Step::Swap(at)
            | Step::Copy(at)
            | Step::FailDirectory(at)
            | Step::Truncate(at)
            | Step::Damage(at, _)
            | Step::ChangePolicy(at)
            | Step::ChangeFile(at) => strike(&mut self.brokers[at as usize], step, self.now_ms),
        }
        self.settle();
    }

    /// Exchanges messages with the controller until nothing changes. Consumers read from every broker after each of them.
    fn settle(&mut self) {
        let mut quiet_rounds = 0;
        // A controlled shutdown needs further heartbeats to see that the others have caught up.
        let rounds_needed = if self.scenario.is_planned { 3 } else { 1 };
        for _ in 0..100 {
            let before = self.controller.latest.offset;
            (0..self.brokers.len()).for_each(|at| self.run(at));
            quiet_rounds = if self.controller.latest.offset == before {
                quiet_rounds + 1
            } else {
                0
            };
            if quiet_rounds == rounds_needed {
                return;
            }
        }
        panic!("the metadata never stop changing: {:?}", self.partition());
    }

    fn run(&mut self, at: usize) {
        let broker = &mut self.brokers[at];
        broker.serve(&mut self.clients);
        let Some(process) = &broker.process else { return };
        let (is_connected, latest) = (!process.is_cut_off, &self.controller.latest);
        if is_connected && process.metadata.offset != latest.offset {
            broker.learn(latest, self.now_ms);
        }
        // A sync is a step of its own only where its time matters: before a power failure, and when a stop waits for it.
        if !self.faults.contains(&Fault::PowerFailure) && !self.scenario.is_planned && !broker.volume.log.is_synced() {
            broker.sync();
            broker.volume.log.sync();
        }
        broker.serve(&mut self.clients);
        if is_connected {
            self.propose(at, true);
            self.send_heartbeat(at, false);
            self.brokers[at].serve(&mut self.clients);
        }
    }

    fn send_heartbeat(&mut self, at: usize, is_overdue: bool) {
        let Some(mut request) = self.brokers[at].heartbeat(&self.controller.latest) else {
            return;
        };
        request.want_fence |= is_overdue;
        let reply = self.controller.ask(ControllerRequest::BrokerHeartbeat(request));
        if matches!(reply, ControllerReply::BrokerHeartbeat(Ok(state)) if state.should_shut_down) {
            self.brokers[at].stop_cleanly();
        }
    }

    fn propose(&mut self, at: usize, has_response: bool) {
        let broker = &mut self.brokers[at];
        let Some(process) = &mut broker.process else { return };
        let Some(proposal) = process.proposal.take() else { return };
        let response = self.controller.alter_partition(broker.id, process.epoch, &proposal);
        let response = if has_response { response } else { Err(ErrorCode::RequestTimedOut) };
        broker.drive(|replica, log, effects| effects.extend(replica.on_isr_response(log, &proposal, response)));
        if !has_response {
            self.tick(at);
        }
    }

    fn tick(&mut self, at: usize) {
        let broker = &mut self.brokers[at];
        let Some(metadata) = broker.process.as_ref().map(|process| process.metadata.clone()) else {
            return;
        };
        broker.drive(|replica, log, effects| {
            effects.extend(
                replica
                    .on_tick(log, self.now_ms, |id| metadata.active_epoch(id))
                    .into_iter()
                    .flatten(),
            )
        });
    }

    fn start(&mut self, at: usize, step: Step) {
        let broker = &mut self.brokers[at];
        broker.open_directories(!matches!(step, Step::StartWithoutNeighbor(_)));
        let epoch = self.controller.register(broker);
        broker.start(epoch, &self.controller.latest, self.now_ms);
        if matches!(step, Step::FailStart(_)) {
            broker.sync();
            broker.process = None;
        }
    }

    fn stop(&mut self, at: usize) {
        let id = self.brokers[at].id;
        let process = self.brokers[at].process.as_mut().expect("the broker runs");
        process.is_stopping = true;
        if !self.scenario.is_planned {
            if !process.is_cut_off {
                self.send_heartbeat(at, true);
            }
            if self.brokers[at].process.is_some() {
                self.brokers[at].stop_cleanly();
                self.controller.fence(id);
            }
        }
    }

    fn fail_over(&mut self, minimum: usize) {
        self.controller.fail_over(minimum);
        let processes = self.brokers.iter_mut().filter_map(|broker| broker.process.as_mut());
        processes.for_each(|process| process.last_heartbeat = None);
    }

    fn fetch(&mut self, at: usize) {
        let broker = &mut self.brokers[at];
        let (extent, Some(leader)) = (broker.extent(), broker.replica().map(|replica| replica.role().leader_id())) else {
            return;
        };
        match broker
            .process
            .as_mut()
            .map(|process| process.integrity.next_step(extent.leader_epoch))
        {
            Some(RecoveryStep::Fetch) => self.send_fetch(at).into_iter().for_each(|fetch| self.deliver(fetch)),
            Some(RecoveryStep::Repair) if !leader.is_none() => self.repair(at, leader.0 as usize),
            _ => {}
        }
    }

    /// Replaces the damaged records by the leader's, or drops them if the leader has others there.
    fn repair(&mut self, at: usize, leader: usize) {
        let epoch = self.brokers[at].extent().leader_epoch;
        if self.brokers[leader]
            .replica()
            .is_none_or(|replica| replica.role().leader(epoch).is_err())
        {
            return;
        }
        let source = self.brokers[leader].volume.log.records().to_vec();
        let broker = &mut self.brokers[at];
        let is_shared = |(own, theirs): (&Record, &Record)| own.is_damaged && theirs.is_damaged;
        if !broker.volume.log.records().iter().zip(&source).any(is_shared) {
            // The next fetch truncates a record that the leader does not have.
            broker
                .volume
                .log
                .edit(|records| records.iter_mut().for_each(|record| record.is_damaged = false));
        }
        let log = broker.extent();
        let integrity = &mut broker.process.as_mut().expect("the broker runs").integrity;
        if !integrity.on_repaired(log) {
            integrity.on_leader_damaged(epoch, log);
        }
    }

    fn send_fetch(&mut self, at: usize) -> Option<Fetch> {
        let broker = &mut self.brokers[at];
        let (id, broker_epoch) = (broker.id, broker.process.as_ref()?.epoch);
        let (position, log_start) = broker.drive(|replica, log, _| replica.next_fetch(log, FetchMode::OneAtATime))??;
        let request = FollowerFetch {
            replica: id,
            broker_epoch,
            active_epoch: None,
            current_leader_epoch: position.current_leader_epoch,
            offset: position.offset,
            sent_to: None,
            last_fetched_epoch: position.last_fetched_epoch,
            log_start,
        };
        let (leader, token) = (position.leader, position.token);
        Some(Fetch { leader, request, token })
    }

    fn deliver(&mut self, fetch: Fetch) {
        let (result, record) = self.serve_fetch(fetch).unwrap_or((FetchResult::Failed, None));
        let follower = &mut self.brokers[fetch.request.replica.0 as usize];
        if follower
            .process
            .as_ref()
            .is_none_or(|process| process.epoch != fetch.request.broker_epoch)
        {
            return;
        }
        follower.drive(|replica, log, effects| {
            if replica.on_fetch_response(log, fetch.token, result, record, effects) == FetcherStep::Truncated {
                replica.finish_truncation(log, fetch.leader, effects);
            }
        });
        follower.review_damage();
    }

    fn serve_fetch(&mut self, fetch: Fetch) -> Option<(FetchResult, Option<Record>)> {
        let leader = &mut self.brokers[fetch.leader.0 as usize];
        let active_epoch = leader.process.as_ref()?.metadata.active_epoch(fetch.request.replica);
        let request = FollowerFetch {
            active_epoch,
            ..fetch.request
        };
        leader.drive(|replica, log, effects| {
            let (log_start, log_end) = (Offset::ZERO, log.log_end().written);
            match replica.on_follower_fetch(log, &request, self.now_ms, effects) {
                Ok(FollowerFetchResult::Read) => {
                    let (record, high_watermark) = (log.records().get(request.offset.0 as usize), replica.role().high_watermark());
                    let is_readable = record.is_none_or(|record| !record.is_damaged);
                    is_readable.then_some((FetchResult::Records { high_watermark, log_start }, record.copied()))
                }
                Ok(FollowerFetchResult::Diverging(end)) => Some((FetchResult::Diverging(end), None)),
                Err(ErrorCode::OffsetOutOfRange) => Some((FetchResult::OutOfRange { log_start, log_end }, None)),
                Err(_) => None,
            }
        })?
    }
}

/// Applies a step that concerns only one machine.
fn strike(broker: &mut Broker, step: Step, now_ms: i64) {
    let volume = &mut broker.volume;
    match step {
        Step::PowerFailure(_) => {
            volume.log.lose_power();
            broker.neighbor.iter_mut().for_each(|neighbor| neighbor.log.lose_power());
            broker.process = None;
        }
        Step::NewDisk(_) => *volume = Volume::replacement(volume.directory_id + 1),
        Step::Unmount(_) => broker.spare = Some(std::mem::replace(volume, Volume::replacement(volume.directory_id + 1))),
        Step::Swap(_) => broker.mount_spare(),
        Step::FailDirectory(_) => broker.fail_directory(now_ms),
        Step::Copy(_) => broker.spare.insert(volume.clone()).log.lose_power(),
        Step::Truncate(_) => {
            let end = volume.log.synced;
            volume.lost_end = volume.lost_end.max(Some(end));
            volume.log.edit(|records| records.truncate(end - 1));
        }
        Step::Damage(_, offset) => {
            volume.log.edit(|records| records[offset as usize].is_damaged = true);
            broker.find_damage();
            broker.review_damage();
        }
        Step::ChangePolicy(_) => {
            broker.policy = if broker.policy == Policy::Commit {
                Policy::Os
            } else {
                Policy::Commit
            };
            if let Some(metadata) = broker.process.as_ref().map(|process| process.metadata.clone()) {
                broker.learn(&metadata, now_ms);
            }
        }
        Step::ChangeFile(_) => broker.minimum = 3 - broker.minimum,
        other => unreachable!("{other:?} concerns the cluster"),
    }
}
