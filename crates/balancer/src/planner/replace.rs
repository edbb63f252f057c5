//! Moves the replicas that must not stay: lost ones, those of draining brokers, and those that share a rack.

use std::cmp::Reverse;

use super::{Planner, Target};
use crate::cluster::{BrokerState, Replica, ReplicaState};
use crate::{Obstacle, Reason};

impl Planner<'_> {
    /// The partitions with the fewest in-sync replicas go first, and of those the largest, which are the hardest to fit.
    pub(super) fn replace(&mut self, reason: Reason) {
        let must_go = |replica: &&Replica| match reason {
            Reason::Lost => replica.state == ReplicaState::Lost,
            _ => self.cluster.brokers[replica.broker].is_draining,
        };
        let mut leaving = Vec::new();
        for (at, partition) in self.cluster.partitions.iter().enumerate() {
            for replica in partition.replicas.iter().filter(must_go) {
                let in_sync = partition.replicas.iter().filter(|replica| replica.state == ReplicaState::InSync);
                leaving.push((in_sync.count(), Reverse(partition.bytes), at, replica.broker));
            }
        }
        leaving.sort_unstable();
        for (_, _, partition, from) in leaving {
            match self.replacement(partition, from) {
                Ok(target) => self.move_replica(partition, from, target, reason),
                Err(obstacle) => self.report(partition, from, reason, obstacle),
            }
        }
    }

    fn replacement(&self, at: usize, from: usize) -> Result<Target, Obstacle> {
        let partition = &self.cluster.partitions[at];
        if !partition.has_leader {
            return Err(Obstacle::NoLeader);
        }
        let Some(target) = self.best_target(at, from, usize::MAX, 1.0) else {
            let mut brokers = self.cluster.brokers.iter().enumerate();
            let has_spare = brokers.any(|(other, broker)| broker.is_available() && partition.replica_on(other).is_none());
            return Err(match partition.bytes {
                _ if !has_spare => Obstacle::TooFewBrokers,
                _ if partition.is_pinned => Obstacle::OtherMove,
                None => Obstacle::UnknownSize,
                Some(_) => Obstacle::NoRoom,
            });
        };
        // A working replica is not given up for a worse rack, unless its rack is being retired.
        let crowding = self.crowding(at, from, self.rack_of[target.broker]);
        let is_working = partition
            .replica_on(from)
            .is_some_and(|replica| replica.state == ReplicaState::InSync);
        if is_working && crowding > self.own_crowding(at, from) && self.has_better_rack(at, from, crowding) {
            return Err(Obstacle::Racks);
        }
        Ok(target)
    }

    /// Whether a less crowded rack has a broker for the replica, even one that cannot take it now.
    fn has_better_rack(&self, partition: usize, from: usize, crowding: usize) -> bool {
        let better = (0..self.racks.len()).filter(|rack| self.crowding(partition, from, *rack) < crowding);
        better.flat_map(|rack| &self.racks[rack].brokers).any(|at| {
            let broker = &self.cluster.brokers[*at];
            !broker.is_draining && broker.state != BrokerState::Lost && self.cluster.partitions[partition].replica_on(*at).is_none()
        })
    }

    pub(super) fn repair_racks(&mut self) {
        if self.racks.len() > 1 {
            for partition in 0..self.cluster.partitions.len() {
                while self.repair_one(partition).is_some() {}
            }
        }
    }

    /// Moves a replica out of the partition's most crowded rack.
    fn repair_one(&mut self, at: usize) -> Option<()> {
        let partition = &self.cluster.partitions[at];
        partition.balanceable_bytes()?;
        let settled = partition.replicas.iter().filter(|replica| replica.state == ReplicaState::InSync);
        let ranked = settled.map(|replica| (self.own_crowding(at, replica.broker), self.totals[replica.broker], replica.broker));
        let (crowding, _, from) = ranked.max()?;
        let target = self.best_target(at, from, crowding.checked_sub(1)?, self.cluster.disk_limit);
        if target.is_none() && self.has_better_rack(at, from, crowding) {
            self.report(at, from, Reason::Rack, Obstacle::NoRoom);
        }
        self.move_replica(at, from, target?, Reason::Rack);
        Some(())
    }

    fn report(&mut self, partition: usize, from: usize, reason: Reason, obstacle: Obstacle) {
        let (partition, broker) = (&self.cluster.partitions[partition], self.cluster.brokers[from].id);
        self.plan
            .stuck
            .entry((broker, reason, obstacle))
            .or_default()
            .add(&partition.topic, partition.index);
    }
}
