//! Reports the brokers that the balancer finds much slower than the others, and the disks that are slow by any standard.

use std::collections::BTreeSet;

use dohle_client::cluster_metadata::Partition;
use dohle_protocol::messages::balancer::SlowBroker;
use dohle_protocol::observations::DirectorySyncs;
use indicatif::HumanBytes;

use crate::Subject;
use crate::advice::Remedy;
use crate::findings::{Findings, Kind, Severity};
use crate::limits::{SIMILAR_SYNCS_FACTOR, SLOW_SYNC_MS, SLOW_SYNCS_TOTAL_MS};
use crate::snapshot::ClusterSnapshot;

static NODE_SLOW: Kind = Kind::new(
    Severity::Degraded,
    "node_slow",
    "Brokers that are much slower than the others",
    "repair the link, disk or CPU; {explain}",
)
.with_remedies(&[Remedy::StopBroker])
.causing(&["under_replicated"]);
static DEMOTED_BACKLOG: Kind = Kind::new(
    Severity::Risk,
    "demoted_backlog",
    "Demoted brokers that are behind",
    "check before you stop another broker",
)
.with_remedies(&[Remedy::Inspect("dohle cluster can-stop {server} --id ID --wait-ms 60000")]);
static DISK_SLOW: Kind = Kind::new(
    Severity::Degraded,
    "disk_slow",
    "Slow disks that writes wait for",
    "check the disks, their limits, and what else uses them; {explain}",
);

/// Returns the brokers that it has reported as slow.
pub(super) fn check(snapshot: &ClusterSnapshot, findings: &mut Findings) -> BTreeSet<i32> {
    let named = snapshot.balancer.as_ref().map_or(&[][..], |state| &state.slow_brokers[..]);
    for broker in named {
        let about = subjects(snapshot, findings, broker.id);
        findings.add_about(&NODE_SLOW, &about, || (format!("node {}", broker.id), describe(snapshot, broker)));
        if broker.backlog_bytes > 0 {
            findings.add_about(&DEMOTED_BACKLOG, &[Subject::Broker(broker.id)], || {
                let backlog = HumanBytes(broker.backlog_bytes.unsigned_abs());
                let reason = format!("it lacks {backlog}; if another broker stops, writes wait until it has fetched them");
                (format!("node {}", broker.id), reason)
            });
        }
    }
    let directories = snapshot.observations.iter();
    let directories = Vec::from_iter(directories.flat_map(|(id, observed)| observed.syncs.iter().map(move |syncs| (*id, syncs))));
    let slow = Vec::from_iter(directories.iter().copied().filter(|(_, syncs)| is_lastingly_slow(syncs)));
    let is_shared = directories.windows(2).any(|pair| pair[0].0 != pair[1].0);
    let slowest_ms = slow.iter().map(|(_, syncs)| syncs.median_ms).max();
    let is_similar = |slowest_ms| {
        directories
            .iter()
            .all(|(_, syncs)| SIMILAR_SYNCS_FACTOR * syncs.median_ms >= slowest_ms)
    };
    if is_shared && slowest_ms.is_some_and(is_similar) {
        let shortest_ms = directories.iter().map(|(_, syncs)| syncs.median_ms).min().unwrap_or_default();
        let reason = format!("a sync takes {shortest_ms} ms or more, so the load or the storage as a whole is the cause");
        findings.add(&DISK_SLOW, || ("all brokers".to_owned(), reason));
        return snapshot.observations.keys().copied().collect();
    }
    let reported = named.iter().map(|broker| broker.id).chain(slow.iter().map(|(id, _)| *id)).collect();
    for (id, syncs) in slow.into_iter().filter(|(id, _)| named.iter().all(|broker| broker.id != *id)) {
        let about = subjects(snapshot, findings, id);
        findings.add_about(&DISK_SLOW, &about, || {
            (
                format!("node {id}"),
                format!("a sync in {} takes {} ms", syncs.path, syncs.median_ms),
            )
        });
    }
    reported
}

fn is_lastingly_slow(syncs: &DirectorySyncs) -> bool {
    syncs.median_ms >= SLOW_SYNC_MS && syncs.median_ms.saturating_mul(syncs.count) >= SLOW_SYNCS_TOTAL_MS
}

fn waits_for(partition: &Partition, id: i32) -> bool {
    partition.in_sync.contains(&id)
}

/// The broker, and the topic that is being explained if its writes wait for the broker.
pub(super) fn subjects(snapshot: &ClusterSnapshot, findings: &Findings, id: i32) -> Vec<Subject> {
    let is_affected = |subject: &&Subject| {
        let Subject::Topic(name) = subject else { return false };
        let topic = snapshot.metadata.topics.get(name.as_str());
        topic.is_some_and(|topic| topic.partitions.iter().any(|partition| waits_for(partition, id)))
    };
    let topic = findings.subject().filter(is_affected).cloned();
    [Subject::Broker(id)].into_iter().chain(topic).collect()
}

fn describe(snapshot: &ClusterSnapshot, broker: &SlowBroker) -> String {
    let text = format!("{} {}", broker.message, broker.action);
    let mut waiting = snapshot.metadata.topics.values().flat_map(|topic| {
        let partitions = topic.partitions.iter().filter(move |partition| waits_for(partition, broker.id));
        partitions.map(move |partition| (&topic.name, partition.index))
    });
    let Some((topic, index)) = waiting.next().filter(|_| broker.is_demoted) else {
        return text;
    };
    match waiting.count() {
        0 => format!("{text} Writes to {topic}-{index} still wait for it."),
        more => format!("{text} Writes to {topic}-{index} and {more} more still wait for it."),
    }
}

#[cfg(test)]
mod tests {
    use dohle_protocol::messages::balancer::BalancerResponse;
    use dohle_protocol::observations::Observations;

    use super::*;
    use crate::check::check_about;
    use crate::check::sample::{partition, snapshot};

    fn reported(snapshot: &ClusterSnapshot, subject: Option<Subject>) -> Vec<String> {
        let findings = check_about(snapshot, subject).findings.into_iter();
        let cases = findings
            .filter(|it| !["no_spare_replica", "single_replica"].contains(&it.kind.name))
            .flat_map(|finding| {
                let named = finding.named.into_iter();
                named.map(move |case| format!("{}, {}: {}", finding.kind.name, case.what, case.reason))
            });
        cases.collect()
    }

    fn with_slow_third(is_demoted: bool, partitions: Vec<Partition>) -> ClusterSnapshot {
        let mut snapshot = snapshot(&[1, 2, 3], partitions);
        let slow = SlowBroker {
            id: 3,
            is_demoted,
            message: "Why.".to_owned(),
            action: "What.".to_owned(),
            ..SlowBroker::default()
        };
        snapshot.balancer = Some(BalancerResponse {
            slow_brokers: vec![slow],
            ..BalancerResponse::default()
        });
        snapshot
    }

    #[test]
    fn what_a_demotion_does_on_purpose_is_no_problem_but_other_missing_replicas_are() {
        let spared = || partition(0, 1, &[3, 1, 2], &[1, 2]);
        let demoted = with_slow_third(true, vec![spared()]);
        assert_eq!(reported(&demoted, None), ["node_slow, node 3: Why. What."]);
        let report = check_about(&demoted, None);
        assert!(report.is_healthy() && !report.is_strictly_healthy());
        assert!(!check_about(&with_slow_third(false, vec![spared()]), None).is_healthy());
        assert!(!check_about(&with_slow_third(true, vec![partition(0, 1, &[1, 2, 3], &[1])]), None).is_healthy());
    }

    #[test]
    fn the_backlog_of_a_demoted_broker_is_a_risk() {
        let mut snapshot = with_slow_third(true, vec![partition(0, 1, &[1, 2, 3], &[1, 2])]);
        snapshot.balancer.as_mut().unwrap().slow_brokers[0].backlog_bytes = 300;
        let expected = "demoted_backlog, node 3: it lacks 300 B; if another broker stops, writes wait until it has fetched them";
        assert_eq!(reported(&snapshot, None)[1], expected);
        assert!(check_about(&snapshot, None).is_healthy());
    }

    #[test]
    fn partitions_that_cannot_spare_the_broker_are_named_also_for_their_topic() {
        let topic = || Some(Subject::Topic("t".to_owned()));
        let spared = || partition(0, 1, &[1, 2, 3], &[1, 2]);
        let expected = "node_slow, node 3: Why. What. Writes to t-1 still wait for it.".to_owned();
        assert!(reported(&with_slow_third(true, vec![spared(), partition(1, 1, &[1, 3], &[1, 3])]), topic()).contains(&expected));
        assert!(
            reported(&with_slow_third(true, vec![spared()]), topic())
                .iter()
                .all(|it| !it.starts_with("node_slow"))
        );
    }

    #[test]
    fn a_disk_is_named_if_it_stays_slow_but_no_broker_is_if_all_disks_are() {
        let check = |disks: &[(i64, i64)], expected: &[&str]| {
            let mut snapshot = snapshot(&[1, 2, 3], Vec::new());
            for (id, &(median_ms, count)) in (1..).zip(disks) {
                let syncs = vec![DirectorySyncs {
                    path: "/d".to_owned(),
                    median_ms,
                    count,
                    ..DirectorySyncs::default()
                }];
                let observed = Observations {
                    syncs,
                    ..Observations::default()
                };
                snapshot.observations.insert(id, observed);
            }
            assert_eq!(reported(&snapshot, None), expected, "{disks:?}");
        };
        check(&[(900, 20)], &["disk_slow, node 1: a sync in /d takes 900 ms"]);
        check(&[(5, 64), (900, 20)], &["disk_slow, node 2: a sync in /d takes 900 ms"]);
        check(&[(300, 20), (3000, 20)], &["disk_slow, node 2: a sync in /d takes 3000 ms"]);
        check(&[(3000, 2)], &[]);
        check(&[(300, 64); 3], &[]);
        let all = "disk_slow, all brokers: a sync takes 450 ms or more, so the load or the storage as a whole is the cause";
        check(&[(450, 64), (900, 20), (600, 3)], &[all]);
    }
}
