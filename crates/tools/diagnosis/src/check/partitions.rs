//! Checks the partitions: leaders, ISR, and why replicas are out of sync.

use std::collections::BTreeMap;

use dohle_client::TopicPartition;
use dohle_client::admin::availability::WriteFailure;
use dohle_client::cluster_metadata::Partition;
use dohle_text::duration::span_text;
use indicatif::HumanBytes;

use super::writes::{Unwritable, WriteCheck};
use crate::Subject;
use crate::findings::{
    Findings, LOG_MISSING, MOVING, NOT_PREFERRED, PARTITION_OFFLINE, RECORDS_LOST, RECORDS_MAY_BE_LOST, UNDER_MIN_IN_SYNC,
    UNDER_REPLICATED, WRITES_BLOCKED, WRITES_REJECTED,
};
use crate::report::{Node, NodeState};
use crate::snapshot::ClusterSnapshot;

/// The numbers of partitions on which writes are not known to succeed.
#[derive(Debug, Default)]
pub(super) struct Writability {
    pub(super) unwritable: usize,
    /// The partitions whose leader did not respond in time.
    pub(super) unchecked: usize,
}

pub(super) fn check(snapshot: &ClusterSnapshot, nodes: &[Node], findings: &mut Findings) -> Writability {
    let check = WriteCheck::new(snapshot, nodes);
    let (missing_logs, demoted) = (missing_logs(snapshot), snapshot.demoted());
    let mut writability = Writability::default();
    let nodes: BTreeMap<i32, &Node> = nodes.iter().map(|node| (node.id, node)).collect();
    for topic in snapshot.metadata.topics.values() {
        for partition in &topic.partitions {
            let tp = TopicPartition {
                topic: topic.name.clone(),
                partition: partition.index,
            };
            let min_in_sync = check.min_in_sync(&tp, partition);
            let adding = snapshot.adding.get(&tp).map(Vec::as_slice);
            if adding.is_some() {
                findings.add_about(&MOVING, &subjects(&tp, adding.unwrap_or_default()), || {
                    let adding = adding.unwrap_or_default();
                    let progress = copy_progress(snapshot, &tp, partition.leader, adding).unwrap_or_default();
                    (tp.to_string(), format!("new replicas on {}{progress}", named(&nodes, adding, "")))
                });
            }
            if partition.leader < 0 {
                if let Some(ids) = missing_logs.get(&tp) {
                    findings.add_about(&LOG_MISSING, &subjects(&tp, ids), || {
                        (tp.to_string(), format!("missing on {}", named(&nodes, ids, "")))
                    });
                }
                findings.add_about(&PARTITION_OFFLINE, &subjects(&tp, &partition.replicas), || {
                    (
                        tp.to_string(),
                        why_offline(
                            snapshot,
                            &tp,
                            partition,
                            adding.unwrap_or_default(),
                            missing_logs.get(&tp).map_or(&[], Vec::as_slice),
                            &nodes,
                        ),
                    )
                });
            } else {
                find_faults(snapshot, &tp, partition, min_in_sync, demoted, &nodes, findings);
            }
            if let Some(failure) = check.failure(&tp, partition) {
                writability.unwritable += 1;
                find_blocked(&tp, partition.leader, failure, &nodes, findings);
            } else if snapshot.silent.contains_key(&partition.leader) {
                writability.unchecked += 1;
            }
        }
    }
    find_losses(snapshot, findings);
    writability
}

/// How much of the leader's log the slowest of the new replicas has, as a clause.
fn copy_progress(snapshot: &ClusterSnapshot, tp: &TopicPartition, leader: i32, adding: &[i32]) -> Option<String> {
    let size = |id: i32| {
        let mut replicas = snapshot.log_dirs.get(&id)?.iter().flat_map(|dir| &dir.replicas);
        replicas
            .find(|it| it.partition == *tp && !it.is_future)
            .map(|it| it.size_bytes.unsigned_abs())
    };
    let all = size(leader)?;
    let copied = adding.iter().filter_map(|id| size(*id)).min()?.min(all);
    Some(format!(", {} of {} copied", HumanBytes(copied), HumanBytes(all)))
}

fn find_losses(snapshot: &ClusterSnapshot, findings: &mut Findings) {
    // Every replica reports a possible loss. The internal topics, which have many partitions, are named last.
    let key = |topic: &str, partition| (topic.starts_with("__"), TopicPartition::new(topic, partition));
    let possible = snapshot.reports.values().flat_map(|report| &report.possible_losses);
    let mut possible = BTreeMap::from_iter(possible.map(|loss| (key(&loss.topic, loss.partition), loss.age_ms)));
    for tail in snapshot.reports.values().flat_map(|report| &report.lost_tails) {
        possible.remove(&key(&tail.topic, tail.partition));
        let tp = TopicPartition::new(&*tail.topic, tail.partition);
        let offsets = format!("offsets {} to {}", tail.start_offset, tail.end_offset.saturating_sub(1));
        findings.add_about(&RECORDS_LOST, &subjects(&tp, &[]), || (tp.to_string(), offsets));
    }
    for ((_, tp), age_ms) in possible {
        let describe = || (tp.to_string(), format!("{} ago", span_text(age_ms)));
        findings.add_about(&RECORDS_MAY_BE_LOST, &subjects(&tp, &[]), describe);
    }
}

/// For each partition, the brokers that have not found its log.
fn missing_logs(snapshot: &ClusterSnapshot) -> BTreeMap<TopicPartition, Vec<i32>> {
    let mut missing: BTreeMap<TopicPartition, Vec<i32>> = BTreeMap::new();
    for (id, report) in &snapshot.reports {
        for loss in report.losses.iter().filter(|loss| loss.is_missing) {
            missing
                .entry(TopicPartition::new(&*loss.topic, loss.partition))
                .or_default()
                .push(*id);
        }
    }
    missing
}

/// Names the nodes that a partition without a leader waits for: the impaired ones among those that were in sync at the last commit.
/// If the server does not tell which those are, any impaired replica may have records that the running ones lack. A healthy node is never named, because the advice is to give it up.
fn why_offline(
    snapshot: &ClusterSnapshot,
    tp: &TopicPartition,
    partition: &Partition,
    adding: &[i32],
    missing: &[i32],
    nodes: &BTreeMap<i32, &Node>,
) -> String {
    let is_impaired =
        |id: &i32| snapshot.fenced.iter().any(|broker| broker.id == *id) || snapshot.is_down(*id) || snapshot.has_full_disk(*id);
    let is_unreadable = |id: &i32| snapshot.lacks_log(*id, tp);
    // Not every server lists its fenced brokers.
    let is_absent = |id: &i32| !snapshot.metadata.brokers.contains_key(id);
    let eligible = snapshot.eligible.get(tp).map_or(&[][..], Vec::as_slice);
    let was_in_sync = partition
        .replicas
        .iter()
        .filter(|id| partition.in_sync.contains(id) || eligible.contains(id));
    // If all logs that were in sync are missing, no other replica can end the wait.
    let has_log = was_in_sync.clone().any(|id| !missing.contains(id));
    let may_be_awaited = |id: &i32| is_impaired(id) && (eligible.is_empty() || has_log);
    let candidates = [
        Vec::from_iter(was_in_sync.copied().filter(is_impaired)),
        Vec::from_iter(partition.replicas.iter().copied().filter(may_be_awaited)),
        Vec::from_iter(partition.replicas.iter().copied().filter(is_unreadable)),
        Vec::from_iter(partition.in_sync.iter().copied().filter(is_absent)),
        Vec::from_iter(partition.replicas.iter().copied().filter(is_absent)),
    ];
    match candidates.iter().find(|ids| !ids.is_empty()) {
        None if !missing.is_empty() => "waits for its missing log".to_owned(),
        None => "waits for a replica's log (see the brokers' logs), or for `dohle leader-election --election-type unclean`".to_owned(),
        Some(ids) if ids.iter().all(|id| adding.contains(id) && !partition.in_sync.contains(id)) => {
            format!("waits for {}, or for `dohle reassign-partitions --cancel`", named(nodes, ids, ""))
        }
        // Unregistering the broker would give up its other logs too.
        Some(ids) if ids.iter().all(is_unreadable) => format!(
            "waits for {}, or for `dohle leader-election --election-type unclean`",
            named(nodes, ids, " (cannot open the log)")
        ),
        Some(ids) => format!("waits for {}", named(nodes, ids, "")),
    }
}

/// The brokers that are to blame, and the topic.
fn subjects(tp: &TopicPartition, culprits: &[i32]) -> Vec<Subject> {
    let brokers = culprits.iter().map(|id| Subject::Broker(*id));
    brokers.chain([Subject::Topic(tp.topic.to_string())]).collect()
}

fn find_blocked(tp: &TopicPartition, leader: i32, failure: Unwritable<'_>, nodes: &BTreeMap<i32, &Node>, findings: &mut Findings) {
    let failure = match failure {
        Unwritable::Outage(failure) => failure,
        Unwritable::Rejected(reason) => {
            let describe = || (tp.to_string(), format!("led by node {leader}, where {reason}"));
            return findings.add_about(&WRITES_REJECTED, &subjects(tp, &[leader]), describe);
        }
    };
    let (before, node, after) = match failure {
        // These failures have findings of their own.
        WriteFailure::NoLeader | WriteFailure::BelowMinInSync => return,
        WriteFailure::LeaderUnreachable(leader) | WriteFailure::LeaderDiskFull(leader) => ("led by", leader, ""),
        WriteFailure::StuckInSyncReplica(replica) => ("waits for", replica, ", which only a controller can remove from the ISR"),
    };
    findings.add_about(&WRITES_BLOCKED, &subjects(tp, &[node]), || {
        (tp.to_string(), format!("{before} {}{after}", named(nodes, &[node], "")))
    });
}

fn find_faults(
    snapshot: &ClusterSnapshot,
    tp: &TopicPartition,
    partition: &Partition,
    min_in_sync: usize,
    demoted: Option<i32>,
    nodes: &BTreeMap<i32, &Node>,
    findings: &mut Findings,
) {
    let Partition {
        leader, replicas, in_sync, ..
    } = partition;
    let adding = snapshot.adding.get(tp).map_or(&[][..], Vec::as_slice);
    let is_missing = |id: &&i32| !in_sync.contains(id) && !adding.contains(id);
    let missing: Vec<i32> = replicas.iter().filter(is_missing).copied().collect();
    let why_missing = |id: &i32| match snapshot.lacks_log(*id, tp) {
        true => named(nodes, &[*id], " (cannot open the log)"),
        false => named(nodes, &[*id], " (is behind)"),
    };
    let without = || format!("without {}", Vec::from_iter(missing.iter().map(why_missing)).join(", "));
    // A partition with fewer replicas than `min.insync.replicas` needs all of them (KIP-966).
    let needed = min_in_sync.min(replicas.len());
    if in_sync.len() < needed {
        findings.add_about(&UNDER_MIN_IN_SYNC, &subjects(tp, &missing), || {
            (tp.to_string(), format!("{} of {needed} in sync, {}", in_sync.len(), without()))
        });
    }
    if missing.iter().any(|id| Some(*id) != demoted) {
        findings.add_about(&UNDER_REPLICATED, &subjects(tp, &missing), || (tp.to_string(), without()));
    }
    if let Some(preferred) = replicas.first().filter(|id| *id != leader && Some(**id) != demoted) {
        findings.add_about(&NOT_PREFERRED, &subjects(tp, &[*preferred]), || {
            (
                tp.to_string(),
                format!("led by node {leader} instead of {}", named(nodes, &[*preferred], "")),
            )
        });
    }
}

/// `node 2 (not in service), node 3 (is behind)`. `in_service` is the remark for a node that is in service.
fn named(nodes: &BTreeMap<i32, &Node>, ids: &[i32], in_service: &str) -> String {
    let name = |id: &i32| {
        let node = nodes.get(id);
        let state = match node.map_or(NodeState::Away, |node| node.state) {
            NodeState::Away | NodeState::Unknown => " (not in service)",
            NodeState::Silent => " (not responding)",
            _ if node.is_some_and(|node| node.log_dirs.iter().any(|dir| dir.is_full && !dir.is_offline)) => " (its disk is full)",
            _ if node.is_some_and(|node| node.log_dirs.iter().any(|dir| dir.is_offline)) => " (has a log directory offline)",
            NodeState::Fenced => " (fenced)",
            NodeState::InService => in_service,
        };
        format!("node {id}{state}")
    };
    ids.iter().map(name).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use dohle_protocol::cluster_observations::RejectingPartitions;

    use super::*;
    use crate::check::nodes;
    use crate::check::sample::{broker, metadata, partition, snapshot};

    fn reported(snapshot: &ClusterSnapshot) -> Vec<(String, usize, String)> {
        let nodes = nodes::check(snapshot, None, &mut Findings::default());
        let mut findings = Findings::default();
        check(snapshot, &nodes, &mut findings);
        findings
            .reported()
            .into_iter()
            .map(|(name, count, first)| (name.to_owned(), count, first))
            .collect()
    }

    fn found(name: &str, count: usize, first: &str) -> (String, usize, String) {
        (name.to_owned(), count, first.to_owned())
    }

    #[test]
    fn a_missing_replica_is_named_with_its_reason() {
        let partitions = vec![
            partition(0, 1, &[1, 2, 3], &[1, 2, 3]),
            partition(1, 1, &[1, 2, 3], &[1]),
            partition(2, -1, &[3], &[3]),
            partition(3, 2, &[1, 2], &[1, 2]),
        ];
        let mut snapshot = snapshot(&[1, 2], partitions);
        snapshot.min_in_sync.insert("t".into(), 2);
        assert_eq!(
            reported(&snapshot),
            [
                found(
                    "under_min_in_sync",
                    1,
                    "t-1: 1 of 2 in sync, without node 2 (is behind), node 3 (not in service)"
                ),
                found("under_replicated", 1, "t-1: without node 2 (is behind), node 3 (not in service)"),
                found("partition_offline", 1, "t-2: waits for node 3 (not in service)"),
                found("not_preferred", 1, "t-3: led by node 2 instead of node 1"),
            ]
        );
    }

    #[test]
    fn only_the_leaders_own_rejection_makes_a_partition_unwritable() {
        let mut snapshot = snapshot(&[1, 2], vec![partition(0, 1, &[1], &[1]), partition(1, 2, &[2, 1], &[1, 2])]);
        snapshot.observations.entry(1).or_default().rejecting.push(RejectingPartitions {
            topic: "t".to_owned(),
            partitions: vec![0, 1],
            reason: "it is so".to_owned(),
            ..RejectingPartitions::default()
        });
        assert_eq!(
            reported(&snapshot),
            [found("writes_rejected", 1, "t-0: led by node 1, where it is so")]
        );
        let report = crate::check::check(&snapshot);
        assert!(report.is_healthy() && !report.is_strictly_healthy());
        assert!(
            report
                .headline()
                .starts_with("The cluster is DEGRADED. Writes with acks=all FAIL on 1 of 2 partitions.")
        );
    }

    #[test]
    fn unclean_recovery_names_the_registered_replica_that_is_down() {
        // Node 1 is back after a crash, node 3 is down, and node 4 is unregistered.
        for last_in_sync in [1, 3, 4] {
            let mut snapshot = snapshot(&[1, 2], vec![partition(0, -1, &[1, 2, 3, 4], &[last_in_sync])]);
            snapshot.fenced.push(broker(3));
            assert_eq!(
                reported(&snapshot),
                [found("partition_offline", 1, "t-0: waits for node 3 (not in service)")]
            );
        }
    }

    #[test]
    fn a_replica_that_was_not_in_sync_is_not_named_with_one_that_was() {
        let mut snapshot = snapshot(&[1], vec![partition(0, -1, &[1, 2, 3], &[1])]);
        snapshot.fenced.extend([broker(2), broker(3)]);
        snapshot.eligible.insert(TopicPartition::new("t", 0), vec![1, 3]);
        assert!(reported(&snapshot).contains(&found("partition_offline", 1, "t-0: waits for node 3 (not in service)")));
    }

    #[test]
    fn no_healthy_node_is_blamed_and_an_unfinished_move_can_be_cancelled() {
        let offline = || vec![partition(0, -1, &[1, 2], &[1])];
        assert!(!reported(&snapshot(&[1, 2], offline()))[0].2.contains("node"));
        let mut moving = snapshot(&[1], offline());
        moving.adding.insert(TopicPartition::new("t", 0), vec![2]);
        let reason = "t-0: waits for node 2 (not in service), or for `dohle reassign-partitions --cancel`";
        assert!(reported(&moving).contains(&found("partition_offline", 1, reason)));
    }

    #[test]
    fn replicas_on_their_way_are_not_missing_and_one_replica_is_enough_for_itself() {
        let mut snapshot = snapshot(&[1, 2], vec![partition(0, 1, &[1, 2], &[1]), partition(1, 1, &[1], &[1])]);
        snapshot.adding.insert(TopicPartition::new("t", 0), vec![2]);
        assert_eq!(reported(&snapshot), [found("moving", 1, "t-0: new replicas on node 2")]);
        snapshot.metadata = metadata(&[1], vec![partition(0, 1, &[1], &[1])]);
        snapshot.adding.clear();
        snapshot.min_in_sync.insert("t".into(), 2);
        assert_eq!(reported(&snapshot), []);
    }
}
