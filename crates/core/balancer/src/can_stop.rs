//! Finds the partitions that would reject writes with `acks=all` if a broker stopped now, and a backlog that its stop would give up.
//!
//! The ISR alone is not enough: a dead broker stays in it until its session expires, and a follower that cannot reach its leader stays in
//! it while the partition is idle. So a replica counts only if its broker has provided [`Evidence`] during the check.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use dohle_metadata::image::ClusterImage;
use dohle_metadata::image::balancer::PartitionKey;
use dohle_metadata::image::topics::PartitionImage;
use dohle_protocol::id::{BrokerId, PartitionIndex, TopicId};
use dohle_protocol::messages::balancer::ProblemDescription;
use dohle_protocol::node_report::Readiness;

use crate::limits::STOP_BACKLOG_MS_MAX;
use crate::moves::PartitionList;

/// The readiness responses of the brokers that would keep running.
#[derive(Debug, Default)]
pub struct Evidence {
    brokers: BTreeMap<BrokerId, Readiness>,
    unwritable: BTreeSet<(BrokerId, PartitionKey)>,
    /// How long the followers of the stopping broker need for the records that it has acknowledged with `acks=1`.
    pub backlog_ms: i64,
}

impl Evidence {
    pub fn add(&mut self, id: BrokerId, mut readiness: Readiness) {
        for replica in readiness.unwritable.drain(..) {
            self.unwritable
                .insert((id, (TopicId(replica.topic_id), PartitionIndex(replica.partition))));
        }
        self.brokers.insert(id, readiness);
    }

    /// Why the replica on a broker cannot acknowledge writes.
    fn fault_of(&self, image: &ClusterImage, id: BrokerId, key: PartitionKey) -> Option<Cause> {
        let Some(readiness) = self.brokers.get(&id) else {
            return Some(Cause::Silent(id));
        };
        if image.broker(id).is_none_or(|broker| broker.epoch != readiness.broker_epoch) {
            Some(Cause::Restarting(id))
        } else if readiness.lacks_controller {
            Some(Cause::LacksController(id))
        } else {
            self.unwritable.contains(&(id, key)).then_some(Cause::Unwritable(id))
        }
    }

    /// Why fewer than `needed` replicas would acknowledge writes without the broker `stopping`.
    fn shortage(
        &self,
        image: &ClusterImage,
        key: PartitionKey,
        partition: &PartitionImage,
        stopping: BrokerId,
        needed: usize,
    ) -> Option<Cause> {
        let others = || remaining(image, partition, stopping);
        if others().count() < needed {
            let is_out = |id: &BrokerId| partition.replicas.contains(id) && !partition.isr.contains(id);
            return Some(image.balancer().demoted().filter(is_out).map_or(Cause::OutOfSync, Cause::Demoted));
        }
        let working = Vec::from_iter(others().filter(|id| self.fault_of(image, *id, key).is_none()));
        if working.len() < needed {
            return others().find_map(|id| self.fault_of(image, id, key));
        }
        // The next leader must work too: the controller elects by the ISR alone, and a broken leader blocks writes even with enough working
        // followers.
        let candidates = partition.replicas.iter().copied().filter(|id| others().any(|other| other == *id));
        let next_leader = candidates.min_by_key(|id| (*id != partition.leader, image.leader_rank(*id)));
        if let Some(fault) = next_leader.and_then(|id| self.fault_of(image, id, key)) {
            return Some(fault);
        }
        // Enough followers must reach the leader, and at least one even if writes need none: otherwise clients may not reach it either.
        let spare = working.len().saturating_sub(needed.max(2));
        let keeps_leader = working.contains(&partition.leader);
        let mut leaders = working.iter().filter(|id| !keeps_leader || **id == partition.leader);
        leaders.find_map(|leader| {
            let mut cut_off = working.iter().filter(|id| self.brokers[*id].unreachable.contains(&leader.0));
            cut_off.nth(spare).map(|follower| Cause::CutOff(*follower, *leader))
        })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    OutOfSync,
    Demoted(BrokerId),
    Silent(BrokerId),
    Restarting(BrokerId),
    LacksController(BrokerId),
    Unwritable(BrokerId),
    /// The first broker, a follower, cannot connect to the second, which is or may become its leader.
    CutOff(BrokerId, BrokerId),
    StillMoving,
    /// The replication factor is too low. This is the only cause that waiting cannot remove.
    TooFewReplicas,
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Cause::OutOfSync => f.write_str("too few other replicas are in sync"),
            Cause::Demoted(id) => write!(f, "broker {id} is demoted because it is slow, and now returns to the ISR"),
            Cause::Silent(id) => write!(f, "broker {id} does not respond"),
            Cause::Restarting(id) => write!(f, "broker {id} is restarting"),
            Cause::LacksController(id) => write!(f, "broker {id} cannot reach the active controller"),
            Cause::Unwritable(id) => write!(f, "broker {id} cannot write to its replica"),
            Cause::CutOff(follower, leader) => write!(f, "broker {follower} cannot connect to broker {leader}"),
            Cause::StillMoving => f.write_str("the replica has not moved to another broker yet"),
            Cause::TooFewReplicas => f.write_str("the replication factor is not above min.insync.replicas"),
        }
    }
}

fn remaining(image: &ClusterImage, partition: &PartitionImage, stopping: BrokerId) -> impl Iterator<Item = BrokerId> {
    partition
        .isr
        .iter()
        .copied()
        .filter(move |id| *id != stopping && image.brokers().is_active(*id))
}

/// The brokers whose evidence is needed, each with the brokers that it would share an ISR with, itself included.
pub fn brokers_to_ask(image: &ClusterImage, stopping: BrokerId) -> BTreeMap<BrokerId, BTreeSet<BrokerId>> {
    let mut brokers = BTreeMap::<BrokerId, BTreeSet<BrokerId>>::new();
    let partitions = image.topics().iter().flat_map(|topic| topic.partitions.values());
    for partition in partitions.filter(|partition| partition.isr.contains(&stopping)) {
        for id in remaining(image, partition, stopping) {
            brokers.entry(id).or_default().extend(remaining(image, partition, stopping));
        }
    }
    brokers
}

/// The reasons why the broker `stopping` cannot stop now; empty if it can. `min_isr` returns a topic's `min.insync.replicas`.
pub fn blockers(image: &ClusterImage, min_isr: impl Fn(&str) -> usize, stopping: BrokerId, evidence: &Evidence) -> Vec<ProblemDescription> {
    let mut blocked = BTreeMap::<Cause, PartitionList>::new();
    let is_draining = image.brokers().marks(stopping).is_draining;
    for topic in image.topics().iter() {
        let configured = min_isr(&topic.name);
        for (index, partition) in topic.partitions.iter().filter(|(_, partition)| partition.isr.contains(&stopping)) {
            let others = partition.replicas.len() - 1;
            let is_leaving = is_draining || partition.removing_replicas.contains(&stopping);
            let lacks_spare = (others < configured).then_some(if is_leaving { Cause::StillMoving } else { Cause::TooFewReplicas });
            // A partition that cannot stay writable still waits for its other replicas, so that it stays readable.
            let shortage = evidence.shortage(image, (topic.id, *index), partition, stopping, configured.min(others));
            if let Some(cause) = shortage.or(lacks_spare) {
                blocked.entry(cause).or_default().add(&topic.name, index.0);
            }
        }
    }
    let problem = |(cause, partitions): (Cause, PartitionList)| {
        ProblemDescription::new(
            format!("Writes to {partitions} would fail: {cause}."),
            cause != Cause::TooFewReplicas,
        )
    };
    blocked
        .into_iter()
        .map(problem)
        .chain(backlog(stopping, evidence.backlog_ms))
        .collect()
}

fn backlog(stopping: BrokerId, backlog_ms: i64) -> Option<ProblemDescription> {
    let why = match backlog_ms {
        ..=STOP_BACKLOG_MS_MAX => return None,
        i64::MAX => "make no progress in fetching them".to_owned(),
        _ => format!("need about {} s to fetch them", backlog_ms / 1000),
    };
    let message = format!("Records that were acknowledged with acks=1 could be lost: the followers of broker {stopping} {why}.");
    Some(ProblemDescription::new(message, true))
}

#[cfg(test)]
mod tests {
    use dohle_metadata::record::{MetadataRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord};
    use dohle_protocol::messages::balancer::StopDecision::{self, Never, NotYet, Yes};
    use dohle_protocol::node_report::UnwritableReplica;
    use uuid::Uuid;

    use super::*;

    const TOPIC: Uuid = Uuid::from_u128(7);

    /// Checks broker 1 with `min.insync.replicas=2`. The first of `isr` leads, and `third` is the response of broker 3.
    fn check(replicas: &[i32], isr: &[i32], third: Option<&Readiness>) -> (StopDecision, String) {
        let broker = |broker_id| RegisterBrokerRecord {
            broker_id,
            broker_epoch: 0,
            fenced: false,
            ..Default::default()
        };
        let mut records: Vec<MetadataRecord> = (1..=4).map(|id| broker(id).into()).collect();
        records.push(
            TopicRecord {
                name: "t".to_owned(),
                topic_id: TOPIC,
                ..Default::default()
            }
            .into(),
        );
        records.push(
            PartitionRecord {
                topic_id: TOPIC,
                replicas: replicas.to_vec(),
                isr: isr.to_vec(),
                leader: isr[0],
                ..Default::default()
            }
            .into(),
        );
        let image = ClusterImage::from_records(&records);
        let mut evidence = Evidence::default();
        for id in brokers_to_ask(&image, BrokerId(1)).into_keys() {
            match (id.0, third) {
                (3, None) => {}
                (3, Some(readiness)) => evidence.add(id, readiness.clone()),
                _ => evidence.add(id, Readiness::default()),
            }
        }
        let problems = blockers(&image, |_| 2, BrokerId(1), &evidence);
        (
            StopDecision::of(&problems),
            problems.into_iter().map(|problem| problem.message).collect(),
        )
    }

    fn cut_off_from(id: i32) -> Readiness {
        Readiness {
            unreachable: vec![id],
            ..Readiness::default()
        }
    }

    #[test]
    fn a_broker_can_stop_only_if_enough_other_replicas_are_in_sync() {
        let decision = |isr: &[i32]| check(&[1, 2, 3], isr, Some(&Readiness::default())).0;
        assert_eq!([decision(&[1, 2, 3]), decision(&[1, 2]), decision(&[2, 3])], [Yes, NotYet, Yes]);
    }

    #[test]
    fn an_in_sync_replica_counts_only_with_evidence_that_it_works() {
        let unwritable = vec![UnwritableReplica {
            topic_id: TOPIC,
            ..Default::default()
        }];
        for (third, cause) in [
            (None, "does not respond"),
            (
                Some(Readiness {
                    broker_epoch: -1,
                    ..Readiness::default()
                }),
                "is restarting",
            ),
            (
                Some(Readiness {
                    lacks_controller: true,
                    ..Readiness::default()
                }),
                "cannot reach the active controller",
            ),
            (
                Some(Readiness {
                    unwritable,
                    ..Readiness::default()
                }),
                "cannot write to its replica",
            ),
            (Some(cut_off_from(2)), "cannot connect to broker 2"),
        ] {
            let message = format!("Writes to t-0 would fail: broker 3 {cause}.");
            assert_eq!(check(&[1, 2, 3], &[1, 2, 3], third.as_ref()), (NotYet, message));
            assert_eq!(check(&[1, 2, 3, 4], &[1, 2, 3, 4], third.as_ref()).0, Yes, "{cause}");
        }
    }

    #[test]
    fn the_next_leader_has_to_work_even_if_enough_others_do() {
        assert_eq!(check(&[1, 3, 2, 4], &[1, 2, 3, 4], None).0, NotYet);
        assert_eq!(check(&[1, 3, 2, 4], &[2, 1, 3, 4], None).0, Yes);
    }

    #[test]
    fn a_leader_that_stays_need_not_reach_its_followers() {
        assert_eq!(check(&[1, 2, 3], &[3, 1, 2], Some(&cut_off_from(2))).0, Yes);
    }

    #[test]
    fn an_outage_is_unavoidable_only_once_all_other_replicas_work() {
        assert_eq!(check(&[1], &[1], None).0, Never);
        assert_eq!(check(&[1, 2], &[1, 2], None).0, Never);
        assert_eq!(check(&[1, 2], &[1], None).0, NotYet);
        assert_eq!(check(&[1, 3], &[1, 3], None).0, NotYet);
    }
}
