//! Connects each broker's real [`dohle_replication::Replica`] to the simulated disk, clock and controller: assignments, ticks, syncs and effects.

use dohle_metadata::image::topics::PartitionImage;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{LeaderEpoch, PartitionIndex};
use dohle_protocol::messages::broker_heartbeat::SyncedReplica;
use dohle_replication::{Durability, IsrProposal, ReassignmentSync};

use super::broker::{Effect, Replica};
use super::mutant::Mutant;
use super::plan::REQUEST_TIMEOUT_MS;
use super::world::{Body, CONTROLLER, Event, Fetched, Request, World};
use crate::violation::Violation;

impl World {
    pub(super) fn assign(&mut self, index: usize, partition: usize, known: &PartitionImage, local_ms: i64) -> Result<(), Violation> {
        let rules = self.plan.rules;
        let mutant = self.mutant;
        let broker = &mut self.brokers[index];
        let id = broker.id;
        let (Some(process), log) = (&mut broker.process, &mut broker.logs[partition]) else {
            return Ok(());
        };
        let replica = process.replicas[partition].get_or_insert_with(|| Replica::new(log, id, rules));
        if replica.partition_epoch == known.partition_epoch {
            return Ok(());
        }
        replica.partition_epoch = known.partition_epoch;
        let image = &self.controller.images[process.applied];
        let key = (
            self.controller.topic.expect("a partition has a topic"),
            PartitionIndex(partition as i32),
        );
        let mut assignment = known.assignment(image, key, id);
        if mutant == Some(Mutant::EpochNotBumped) {
            assignment.leader_epoch = LeaderEpoch(0);
        }
        let has_new_leader = known.leader_epoch > replica.role().leader_epoch() && known.leader != id && !known.leader.is_none();
        if mutant == Some(Mutant::TruncateToHighWatermark) && has_new_leader && replica.high_watermark() < log.end() {
            let held = self.checker.committed_in(log, partition);
            log.truncate_to(replica.high_watermark());
            self.checker.truncation(id, log, partition, held)?;
        }
        let assigned = loop {
            match replica.machine.assign(log, &assignment, local_ms) {
                Some(assigned) => break assigned,
                None => replica.checkpoint(log),
            }
        };
        if assigned.is_new_epoch {
            replica.fetch = None;
            replica.proposal = None;
            replica.epoch_start = None;
            if replica.machine.is_leader() {
                replica.epoch_start = Some((known.leader_epoch, log.end()));
                self.checker.windows(id, log)?;
            }
        }
        self.carry_out(index, partition, assigned.effects)
    }

    /// The partition was reassigned to other brokers.
    pub(super) fn remove_replica(&mut self, index: usize, partition: usize) -> Result<(), Violation> {
        let broker = &mut self.brokers[index];
        let removed = broker.process.as_mut().and_then(|process| process.replicas[partition].take());
        broker.logs[partition].reset(0);
        let Some(mut replica) = removed else { return Ok(()) };
        self.carry_out(index, partition, replica.machine.close(ErrorCode::NotLeaderOrFollower))
    }

    /// Write-back by the operating system, periodic checkpoints, request timeouts and the replica's own tick.
    pub(super) fn tick_partition(&mut self, index: usize, partition: usize, now_ms: i64) -> Result<(), Violation> {
        let is_written_back = self.random.chance(50);
        let is_checkpoint = self.random.chance(100);
        let local_ms = self.brokers[index].local_ms(now_ms);
        let Some(process) = &self.brokers[index].process else {
            return Ok(());
        };
        let image = &self.controller.images[process.applied];
        let active_epoch = |id| image.broker(id).filter(|known| known.is_active()).map(|known| known.epoch);
        let Some((log, replica)) = self.brokers[index].replica(partition) else {
            return Ok(());
        };
        let mut effects = Vec::new();
        if is_written_back {
            log.sync_to(log.end());
            effects.extend(replica.machine.on_synced(log));
        }
        if is_checkpoint {
            replica.checkpoint(log);
        }
        let is_timed_out = |sent_ms: i64| now_ms - sent_ms > REQUEST_TIMEOUT_MS;
        if let Some((proposal, _)) = replica.proposal.take_if(|(_, sent_ms)| is_timed_out(*sent_ms)) {
            effects.extend(replica.machine.on_isr_response(log, &proposal, Err(ErrorCode::RequestTimedOut)));
        }
        effects.extend(replica.machine.on_tick(log, local_ms, active_epoch).unwrap_or_default());
        let timed_out = replica.fetch.take_if(|(_, sent_ms)| is_timed_out(*sent_ms));
        self.carry_out(index, partition, effects)?;
        timed_out.map_or(Ok(()), |(token, _)| self.fetched(index, partition, token, Fetched::Failed))
    }

    /// Checks the invariants of a replica that has changed, and carries out its effects.
    pub(super) fn carry_out(&mut self, index: usize, partition: usize, effects: Vec<Effect>) -> Result<(), Violation> {
        self.checker.replica(self.controller.image(), &mut self.brokers, index, partition)?;
        for effect in effects {
            match effect {
                Effect::Sync => self.plan_sync(index, partition),
                Effect::Fetch => self.plan_fetch(index, partition),
                Effect::WakeFetch { parked } => match parked {},
                Effect::CompleteProduce { parked, outcome } => {
                    self.acknowledge(index, partition, parked, outcome.map(|()| parked.offset))?;
                }
                Effect::ProposeIsr(proposal) => self.propose_isr(index, partition, proposal),
            }
        }
        Ok(())
    }

    fn propose_isr(&mut self, index: usize, partition: usize, proposal: IsrProposal) {
        let now_ms = self.queue.now_ms();
        let Some(process) = &mut self.brokers[index].process else { return };
        let (Some(epoch), Some(replica)) = (process.epoch, &mut process.replicas[partition]) else {
            return;
        };
        replica.proposal = Some((proposal.clone(), now_ms));
        let request = Request::Alter {
            epoch,
            partition,
            proposal,
        };
        self.send(index, CONTROLLER, Body::ControllerRequest(request));
    }

    /// The syncs that a heartbeat confirms for reassignments. Starts those that are due.
    pub(super) fn collect_synced(&mut self, index: usize) -> Vec<SyncedReplica> {
        let mut synced = Vec::new();
        for partition in 0..self.plan.partitions {
            let (Some(topic), Some((log, replica))) = (self.controller.topic, self.brokers[index].replica(partition)) else {
                continue;
            };
            match replica.machine.reassignment_sync(log) {
                ReassignmentSync::NotAwaited => {}
                ReassignmentSync::Due => self.plan_sync(index, partition),
                ReassignmentSync::Done { partition_epoch } => synced.push(SyncedReplica {
                    topic_id: topic.0,
                    partition_index: partition as i32,
                    partition_epoch,
                    ..Default::default()
                }),
            }
        }
        synced
    }

    fn plan_sync(&mut self, index: usize, partition: usize) {
        let after_ms = self.random.between(0..=self.plan.sync_ms_max);
        let life = self.brokers[index].life;
        let Some((log, replica)) = self.brokers[index].replica(partition) else {
            return;
        };
        if std::mem::replace(&mut replica.sync_is_planned, true) {
            return;
        }
        let event = Event::Synced {
            broker: index,
            life,
            partition,
            to: log.end(),
            truncations: log.truncations,
        };
        self.queue.after(after_ms, event);
    }

    pub(super) fn synced(&mut self, index: usize, partition: usize, to: i64, truncations: u32) -> Result<(), Violation> {
        let is_commit = self.plan.rules.durability == Durability::Synced;
        let Some((log, replica)) = self.brokers[index].replica(partition) else {
            return Ok(());
        };
        replica.sync_is_planned = false;
        // What was written after a truncation is not what was synced.
        if log.truncations == truncations {
            log.sync_to(to);
        }
        let mut effects = replica.machine.on_synced(log);
        if is_commit && log.synced() < log.end() {
            effects.push(Effect::Sync);
        }
        self.carry_out(index, partition, effects)
    }
}
