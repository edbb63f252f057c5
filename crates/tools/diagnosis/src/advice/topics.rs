//! Checks the remedies that change partitions, topics or the contents of a disk.

use dohle_client::admin::log_dirs::LogDirDescription;
use dohle_protocol::cluster_observations::content;
use dohle_text::shell::quoted;

use super::{Case, Outcome, Step};
use crate::check::disks::{is_low, usages};
use crate::findings::DISK_FULL;
use crate::snapshot::{ClusterSnapshot, Group};

/// `accept-loss` acts on the losses that brokers report. Without `--execute` it only lists what would be lost.
pub(super) fn accept_loss(case: Case<'_>, text: &str) -> Option<Outcome> {
    let has_loss = case.snapshot.reports.values().any(|report| !report.losses.is_empty());
    has_loss.then(|| Outcome::Advised(Step::command(text, "dohle accept-loss {server}")))
}

/// The command elects in all partitions, so every preferred replica has to be fit to lead.
pub(super) fn elect_preferred(case: Case<'_>) -> Option<Outcome> {
    let snapshot = case.snapshot;
    for (_, partition) in snapshot.partitions() {
        let Some(&preferred) = partition.replicas.first().filter(|id| **id != partition.leader) else {
            continue;
        };
        if snapshot.is_named_slow(preferred) {
            return Some(Outcome::Withheld(format!("a preferred election, because node {preferred} is slow")));
        }
        let mut marked = snapshot.balancer.iter().flat_map(|state| &state.marked_brokers);
        let is_leaving = marked.any(|broker| broker.id == preferred && (broker.in_maintenance || broker.is_draining));
        if is_leaving || !partition.in_sync.contains(&preferred) || !snapshot.is_running(preferred) || snapshot.lacks_controller() {
            return None;
        }
    }
    let command = "dohle leader-election {server} --election-type preferred --all-topic-partitions";
    Some(Outcome::Advised(Step::command("to move it now", command)))
}

pub(super) fn add_replicas(case: Case<'_>) -> Option<Outcome> {
    let snapshot = case.snapshot;
    let topic = &case.finding.named[0].what;
    let needed = snapshot.min_in_sync.get(topic).copied().unwrap_or(1) + 1;
    let brokers = snapshot.metadata.brokers.len() + snapshot.fenced.len();
    let first = if brokers < needed { "add a broker, and " } else { "" };
    let factor = needed.max(brokers.min(3));
    // The tool takes a regular expression.
    let pattern = quoted(&topic.replace('.', r"\."));
    let command = format!("dohle topics {{server}} --alter --topic={pattern} --replication-factor {factor}");
    Some(Outcome::Advised(Step::command(
        format!("{first}give each of them more replicas"),
        command,
    )))
}

pub(super) fn free_space(case: Case<'_>) -> Option<Outcome> {
    let id = case.broker()?;
    let dirs = case.snapshot.log_dirs.get(&id)?;
    let is_reported = |dir: &&LogDirDescription| is_low(dir) && dir.is_full() == (*case.finding.kind == DISK_FULL);
    let dir = dirs.iter().filter(|dir| dir.error.is_none()).find(is_reported)?;
    let step = usages(case.snapshot, id, dir).into_iter().find_map(|usage| usage.remedy);
    let has_other_disk = dirs.iter().any(|dir| dir.error.is_none() && !is_low(dir));
    Some(Outcome::Advised(step.unwrap_or_else(|| match has_other_disk {
        true => Step::text("free up disk space, or see \"Move partitions to another disk\" in docs/operating/disks.md"),
        false => Step::text("free up disk space, or grow the volume"),
    })))
}

/// The step that makes a topic smaller. Retention deletes whole segments, and nothing of a topic that is only compacted.
pub(crate) fn shrink(snapshot: &ClusterSnapshot, topic: &str, largest_partition_bytes: u64) -> Option<Step> {
    let segment_bytes: u64 = snapshot.setting(topic, "segment.bytes")?.parse().ok()?;
    if snapshot.metadata.topics.get(topic)?.is_internal || !snapshot.setting(topic, "cleanup.policy")?.contains("delete") {
        return None;
    }
    let retained = (largest_partition_bytes / 2).min(largest_partition_bytes.saturating_sub(segment_bytes));
    if snapshot.setting(topic, "remote.storage.enable")? == "true" {
        // A segment leaves the disk only after its upload.
        let can_upload = snapshot.reports.values().all(|report| report.tier_error.is_none());
        let setting = format!("local.retention.bytes={}", retained.max(1));
        return can_upload.then(|| Step::command(format!("keep less of {topic} on local disks"), alter(topic, &setting)));
    }
    let mut mirrored = snapshot.mirrors.iter().flat_map(|mirror| &mirror.topics);
    if snapshot.protected_topics.iter().any(|name| name == topic) || mirrored.any(|it| it.name == topic) {
        return None;
    }
    let mut text = match retained {
        0 => format!("each partition of {topic} is one segment. To delete ALL its records"),
        _ => format!("to delete the oldest records of {topic} for good"),
    };
    let lags = |group: &&Group| {
        let mut positions = group.positions.iter().filter(|(tp, _)| *tp.topic == *topic);
        positions.any(|(tp, position)| snapshot.ends.get(tp).is_some_and(|end| position.lag(*end) > 0))
    };
    if let Some(group) = snapshot.groups.iter().find(lags) {
        text += &format!(", perhaps before group {} has read them", group.id);
    }
    Some(Step::command(text, alter(topic, &format!("retention.bytes={retained}"))))
}

fn alter(topic: &str, settings: &str) -> String {
    let name = quoted(topic);
    format!("dohle configs {{server}} --alter --entity-type topics --entity-name={name} --add-config {settings}")
}

pub(super) fn read_set_aside(case: Case<'_>) -> Option<Outcome> {
    let id = case.broker()?;
    let folder = case.snapshot.observations.get(&id)?.directories.iter().find_map(|dir| {
        let set_aside = dir.contents.iter().find(|it| it.kind == content::SET_ASIDE)?;
        Some(format!("{}/{}", dir.path, set_aside.name))
    })?;
    Some(Outcome::Advised(Step::text(format!(
        "on node {id}, recover what you need from {folder} with dohle dump-log, and then delete that folder"
    ))))
}

/// Doubles the topic's limits, if they are what deletes its records and the disks have the space.
pub(super) fn raise_retention(case: Case<'_>) -> Option<Outcome> {
    let (snapshot, topic) = (case.snapshot, case.topic()?);
    let withheld = |reason: &str| Some(Outcome::Withheld(format!("a longer retention for {topic}, because {reason}")));
    if case.has_expired_timestamps() {
        return withheld("its records arrive with timestamps that have already expired");
    }
    let Some(policy) = snapshot.setting(topic, "cleanup.policy") else {
        return withheld("its settings could not be read");
    };
    let doubled = ["retention.ms", "retention.bytes"].into_iter().filter_map(|name| {
        let limit = snapshot.setting(topic, name)?.parse::<i64>().ok().filter(|limit| *limit > 0)?;
        Some(format!("{name}={}", limit.saturating_mul(2)))
    });
    let doubled = Vec::from_iter(doubled);
    if doubled.is_empty() || !policy.contains("delete") {
        return withheld("it has no limit that could be doubled");
    }
    let is_unseen = |id: &i32| snapshot.is_running(*id) && !snapshot.log_dirs.contains_key(id);
    if let Some(id) = snapshot.hosts_of(topic).into_iter().find(is_unseen) {
        return withheld(&format!("the free space of node {id} could not be read"));
    }
    let lacks_space = |dir: &LogDirDescription| {
        let replicas = dir.replicas.iter().filter(|replica| *replica.partition.topic == *topic);
        let size = replicas.fold(0_i64, |sum, replica| sum.saturating_add(replica.size_bytes));
        size > 0 && dir.usable_bytes.is_some_and(|free| free / 2 < size)
    };
    if let Some((id, _)) = snapshot.log_dirs.iter().find(|(_, dirs)| dirs.iter().any(lacks_space)) {
        return withheld(&format!("it could fill the disk of node {id}"));
    }
    let text = "raise the topic's retention until the group has caught up";
    Some(Outcome::Advised(Step::command(text, alter(topic, &doubled.join(",")))))
}
