//! Checks whether the cluster would survive the failure of a node or a rack. That is a risk only where its settings promise it.

use dohle_client::TopicPartition;
use dohle_client::admin::fault_tolerance::{Racks, is_quorum_too_small};

use crate::findings::{
    Findings, NO_SPARE_REPLICA, NO_SPARE_VOTER, RACK_SHARED, SINGLE_REPLICA, TOO_FEW_RACKS, TWO_VOTERS, VOTERS_SHARE_RACK,
};
use crate::snapshot::ClusterSnapshot;

pub(super) fn check(snapshot: &ClusterSnapshot, findings: &mut Findings) {
    let brokers = || snapshot.metadata.brokers.values().chain(&snapshot.fenced);
    let has_several_brokers = brokers().count() > 1;
    let racks = Racks::of(brokers(), snapshot.balancer.as_ref());
    let voters = Vec::from_iter(
        snapshot
            .quorum
            .iter()
            .flat_map(|quorum| &quorum.voters)
            .map(|voter| voter.replica_id),
    );
    let mut needs_third_voter = false;
    for topic in snapshot.metadata.topics.values() {
        let min_in_sync = snapshot.min_in_sync.get(&*topic.name).copied().unwrap_or(1);
        let mut fewest_replicas = usize::MAX;
        for partition in &topic.partitions {
            let tp = TopicPartition::new(topic.name.clone(), partition.index);
            let adding = snapshot.adding.get(&tp).map(Vec::as_slice).unwrap_or_default();
            let replicas = Vec::from_iter(partition.replicas.iter().copied().filter(|id| !adding.contains(id)));
            fewest_replicas = fewest_replicas.min(replicas.len());
            needs_third_voter |= is_quorum_too_small(voters.len(), replicas.len(), min_in_sync);
            let critical = racks.as_ref().and_then(|racks| racks.critical(&replicas, min_in_sync));
            if let Some(rack) = critical.filter(|rack| rack.is_avoidable || replicas.len() > min_in_sync) {
                let kind = if rack.is_avoidable { &RACK_SHARED } else { &TOO_FEW_RACKS };
                findings.add(kind, || {
                    (tp.to_string(), format!("{rack}, and min.insync.replicas is {min_in_sync}"))
                });
            }
        }
        if has_several_brokers && fewest_replicas == 1 {
            findings.add(&SINGLE_REPLICA, || {
                (topic.name.to_string(), "the replication factor is 1".to_owned())
            });
        } else if has_several_brokers && fewest_replicas <= min_in_sync {
            let reason = || format!("the replication factor is {fewest_replicas}, and min.insync.replicas is {min_in_sync}");
            findings.add(&NO_SPARE_REPLICA, || (topic.name.to_string(), reason()));
        }
    }
    let (kind, reason) = match voters[..] {
        [only] if has_several_brokers => (&NO_SPARE_VOTER, format!("no leader can change while node {only} is down")),
        [one, other] => {
            let kind = if needs_third_voter { &TWO_VOTERS } else { &NO_SPARE_VOTER };
            (kind, format!("no leader can change while node {one} or node {other} is down"))
        }
        _ => match racks.and_then(|racks| racks.critical(&voters, voters.len() / 2 + 1)) {
            Some(rack) => (&VOTERS_SHARE_RACK, rack.to_string()),
            None => return,
        },
    };
    findings.add(kind, || ("the voters".to_owned(), reason));
}

#[cfg(test)]
mod tests {
    use dohle_client::admin::quorum::QuorumDescription;
    use dohle_client::cluster_metadata::Broker;
    use dohle_protocol::messages::describe_quorum::ReplicaState;

    use super::*;
    use crate::check::sample::{broker, partition, snapshot};
    use crate::findings::Severity::{self, Notice, Risk};

    /// Brokers 1 to 4 are in the racks a, b, c and a, and `min.insync.replicas` is 2.
    fn found(voters: &[i32], replicas: &[i32], adding: &[i32]) -> Vec<(&'static str, Severity)> {
        let mut snapshot = snapshot(&[], vec![partition(0, 1, replicas, replicas)]);
        snapshot.fenced = Vec::from_iter("abca".chars().zip(1..).map(|(rack, id)| Broker {
            rack: Some(rack.to_string()),
            ..broker(id)
        }));
        snapshot.min_in_sync.insert("t".into(), 2);
        snapshot.adding.insert(TopicPartition::new("t", 0), adding.to_vec());
        snapshot.quorum = Some(QuorumDescription {
            leader_id: 1,
            leader_epoch: 1,
            high_watermark: 0,
            voters: voters
                .iter()
                .map(|&replica_id| ReplicaState {
                    replica_id,
                    ..Default::default()
                })
                .collect(),
            observers: vec![],
            nodes: vec![],
        });
        let mut findings = Findings::default();
        check(&snapshot, &mut findings);
        findings
            .found
            .iter()
            .map(|finding| (finding.kind.name, finding.kind.severity))
            .collect()
    }

    #[test]
    fn a_shared_rack_is_a_risk_until_the_new_replica_has_arrived() {
        assert_eq!(found(&[1, 2, 3], &[1, 2, 3], &[]), []);
        assert_eq!(found(&[1, 2, 3], &[1, 2, 4], &[]), [("rack_shared", Risk)]);
        assert_eq!(found(&[1, 2, 3], &[1, 2, 3, 4], &[3]), [("rack_shared", Risk)]);
        assert_eq!(found(&[1, 2, 4], &[1, 2, 3], &[]), [("voters_share_rack", Notice)]);
    }

    #[test]
    fn a_topic_has_a_single_replica_until_another_has_arrived() {
        assert_eq!(found(&[1, 2, 3], &[1], &[]), [("single_replica", Notice)]);
        assert_eq!(found(&[1, 2, 3], &[1, 2, 3], &[2, 3]), [("single_replica", Notice)]);
    }

    #[test]
    fn two_voters_are_a_risk_if_a_topic_is_meant_to_survive_a_failure() {
        assert_eq!(found(&[1, 2], &[1, 2, 3], &[]), [("two_voters", Risk)]);
        assert_eq!(
            found(&[1, 2], &[1, 2], &[]),
            [("no_spare_replica", Notice), ("no_spare_voter", Notice)]
        );
        assert_eq!(found(&[1], &[1, 2, 3], &[]), [("no_spare_voter", Notice)]);
    }
}
