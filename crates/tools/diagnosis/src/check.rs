//! Runs the health checks on the snapshot and builds the report. No I/O, no clock.

use super::Subject;
use super::findings::Findings;
use super::report::Report;
use super::snapshot::ClusterSnapshot;

mod balancer;
pub(crate) mod client_problems;
pub(crate) mod disks;
mod fault_tolerance;
mod group_problems;
mod groups;
pub(crate) mod hot_partitions;
mod loopback;
mod mirrors;
mod nodes;
mod partitions;
mod quorum;
#[cfg(test)]
pub(crate) mod sample;
mod settings;
mod slow;
pub(crate) mod slow_writes;
mod sync_limit;
mod throttles;
mod tiering;
mod transactions;
pub(crate) mod writes;

pub(crate) fn check(snapshot: &ClusterSnapshot) -> Report {
    check_about(snapshot, None)
}

/// Builds the report with only the findings about `subject`, if there is one.
pub(crate) fn check_about(snapshot: &ClusterSnapshot, subject: Option<Subject>) -> Report {
    let hosts = match &subject {
        Some(Subject::Topic(name)) => snapshot.hosts_of(name),
        _ => Default::default(),
    };
    let mut findings = Findings::about(subject).hosted_by(hosts);
    loopback::check(snapshot, &mut findings);
    let quorum = quorum::check(snapshot, &mut findings);
    let nodes = nodes::check(snapshot, quorum.as_ref(), &mut findings);
    settings::check(snapshot, &mut findings);
    throttles::check(snapshot, &mut findings);
    let writability = partitions::check(snapshot, &nodes, &mut findings);
    let slow_brokers = slow::check(snapshot, &mut findings);
    slow_writes::check(snapshot, &slow_brokers, &mut findings);
    sync_limit::check(snapshot, &mut findings);
    fault_tolerance::check(snapshot, &mut findings);
    if let Some(state) = &snapshot.balancer {
        balancer::check(state, &mut findings);
    }
    transactions::check(snapshot, &mut findings);
    group_problems::check(snapshot, &mut findings);
    let groups = groups::check(snapshot, &mut findings);
    client_problems::check(snapshot, &mut findings);
    hot_partitions::check(snapshot, &mut findings);
    mirrors::check(&snapshot.mirrors, &mut findings);
    let tiering = tiering::check(snapshot, &mut findings);
    let topics = &snapshot.metadata.topics;
    Report {
        cluster_id: snapshot.metadata.cluster_id.clone(),
        nodes,
        quorum,
        balancer: snapshot.balancer.clone(),
        topics: topics.len(),
        partitions: topics.values().map(|topic| topic.partitions.len()).sum(),
        unwritable_partitions: writability.unwritable,
        unchecked_partitions: writability.unchecked,
        lacks_controller: snapshot.lacks_controller(),
        groups,
        mirrors: snapshot.mirrors.clone(),
        tiering,
        findings: findings.finish(snapshot),
        checked: checked(snapshot),
        missing: snapshot.missing.to_vec(),
    }
}

/// The parts of the cluster of which the snapshot has something, as noun phrases.
fn checked(snapshot: &ClusterSnapshot) -> Vec<String> {
    let counted = |count: usize, noun: &str| (count > 0).then(|| format!("{count} {noun}{}", if count == 1 { "" } else { "s" }));
    let named = |is_seen: bool, what: &str| is_seen.then(|| what.to_owned());
    let observations = || snapshot.observations.values();
    let parts = [
        counted(snapshot.metadata.brokers.len() - snapshot.silent.len(), "broker"),
        named(snapshot.quorum.is_some(), "the controller quorum"),
        counted(snapshot.log_dirs.values().map(Vec::len).sum(), "disk"),
        counted(snapshot.partitions().count(), "partition"),
        named(observations().any(|it| !it.followers.is_empty()), "the latency of replication"),
        counted(snapshot.groups.len(), "group"),
        counted(snapshot.mirrors.len(), "mirror"),
        named(observations().next().is_some(), "the errors that clients get"),
    ];
    parts.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::sample::{partition, snapshot};
    use super::*;

    #[test]
    fn a_cluster_is_healthy_unless_there_is_a_fault() {
        let healthy = check(&snapshot(&[1, 2], vec![partition(0, 2, &[1, 2], &[1, 2])]));
        assert!(healthy.is_healthy());
        assert_eq!(
            (healthy.topics, healthy.partitions, healthy.findings.len()),
            (1, 1, 1),
            "a notice is no trouble"
        );
        let unhealthy = check(&snapshot(&[1], vec![partition(0, 1, &[1, 2], &[1])]));
        assert!(!unhealthy.is_healthy());
    }
}
