//! Checks the log directories, and works out what fills a disk and which command frees space.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use dohle_client::admin::log_dirs::LogDirDescription;
use dohle_protocol::cluster_observations::{DirectoryContent, content};
use dohle_text::shell::quoted;
use indicatif::HumanBytes;

use crate::advice::{Remedy, Step, shrink};
use crate::findings::{DIRECTORY_OFFLINE, DISK_FULL, DISK_HANGS, DISK_LOW, DISK_SILENT, Findings, Kind, Severity};
use crate::limits::{DISK_CONTENT_BYTES_MIN, DISK_REMEDY_SHARE_MIN, DISK_SILENCE_MS, STATUS_NAMED_MAX};
use crate::report::{Node, NodeState};
use crate::snapshot::ClusterSnapshot;

static RECORDS_SET_ASIDE: Kind = Kind::new(
    Severity::Notice,
    "records_set_aside",
    "Log directories with records that were set aside",
    "see \"Records were set aside\" in docs/operating/troubleshooting.md",
)
.with_remedies(&[Remedy::ReadSetAside]);

/// Something that takes space on the volume of a log directory.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Usage {
    pub(crate) what: String,
    pub(crate) bytes: u64,
    /// The step that frees the space.
    pub(crate) remedy: Option<Step>,
}

pub(super) fn check(snapshot: &ClusterSnapshot, node: &Node, findings: &mut Findings) {
    let silent = check_silence(snapshot, node.id, findings);
    for dir in snapshot.log_dirs.get(&node.id).into_iter().flatten() {
        let name = || format!("node {}, {}", node.id, dir.path);
        let report = snapshot.directory_report(node.id, &dir.path);
        if !dir.error.is_none() {
            let reason = report.and_then(|report| report.problem.clone());
            let reason = reason.unwrap_or_else(|| "its disk has failed".to_owned());
            findings.add_for_node(&DIRECTORY_OFFLINE, node.id, || (name(), reason));
            continue;
        }
        let mut contents = report.into_iter().flat_map(|report| &report.contents);
        if let Some(set_aside) = contents.find(|it| it.kind == content::SET_ASIDE) {
            let reason = || format!("{} in the folder {}", HumanBytes(unsigned(set_aside.bytes)), set_aside.name);
            findings.add_for_node(&RECORDS_SET_ASIDE, node.id, || (name(), reason()));
        }
        let (Some(free), Some(total)) = (dir.usable_bytes.map(unsigned), dir.total_bytes.map(unsigned)) else {
            // Older servers never report their disk space.
            if node.process.is_some() && !silent.contains(&dir.path.as_str()) {
                findings.add_for_node(&DISK_SILENT, node.id, || (name(), "it does not report its disk space".to_owned()));
            }
            continue;
        };
        if !is_low(dir) {
            continue;
        }
        let (kind, usages) = (if dir.is_full() { &DISK_FULL } else { &DISK_LOW }, usages(snapshot, node.id, dir));
        let mut reason = format!("{} free of {}", HumanBytes(free), HumanBytes(total));
        if dir.is_full() && node.state == NodeState::Fenced {
            reason.push_str("; the node is running, but fenced until disk space is freed");
        }
        if !usages.is_empty() {
            let largest = usages.iter().take(STATUS_NAMED_MAX);
            let largest = Vec::from_iter(largest.map(|it| format!("{} ({})", it.what, HumanBytes(it.bytes))));
            reason = format!("{reason}. Largest: {}", largest.join(", "));
        }
        findings.add_for_node(kind, node.id, || (name(), reason));
    }
}

/// Reports the log directories whose disk hangs, but that are not offline yet. Returns their paths.
fn check_silence<'a>(snapshot: &'a ClusterSnapshot, id: i32, findings: &mut Findings) -> Vec<&'a str> {
    let is_offline = |path: &str| {
        let mut dirs = snapshot.log_dirs.get(&id).into_iter().flatten();
        dirs.any(|dir| dir.path == path && !dir.error.is_none())
    };
    let reports = snapshot
        .observations
        .get(&id)
        .into_iter()
        .flat_map(|observed| &observed.directories);
    let mut paths = Vec::new();
    for report in reports.filter(|it| it.silence_ms >= DISK_SILENCE_MS && !is_offline(&it.path)) {
        findings.add_for_node(&DISK_HANGS, id, || {
            let reason = format!("it has not responded for {} s", report.silence_ms / 1000);
            (format!("node {id}, {}", report.path), reason)
        });
        paths.push(report.path.as_str());
    }
    paths
}

/// Whether the volume is full, or less than a tenth of it is free.
pub(crate) fn is_low(dir: &LogDirDescription) -> bool {
    dir.is_full() || dir.usable_bytes.zip(dir.total_bytes).is_some_and(|(free, total)| free < total / 10)
}

fn unsigned(bytes: i64) -> u64 {
    u64::try_from(bytes).unwrap_or(0)
}

#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct TopicSize {
    total: u64,
    largest_partition: u64,
}

/// The sizes of the topics in a log directory, the largest first.
pub(crate) fn topic_sizes(dir: &LogDirDescription) -> Vec<(&str, TopicSize)> {
    let mut sizes: BTreeMap<&str, TopicSize> = BTreeMap::new();
    for replica in dir.replicas.iter().filter(|replica| replica.size_bytes > 0) {
        let size = sizes.entry(&*replica.partition.topic).or_default();
        size.total = size.total.saturating_add(unsigned(replica.size_bytes));
        size.largest_partition = size.largest_partition.max(unsigned(replica.size_bytes));
    }
    let mut sizes = Vec::from_iter(sizes);
    sizes.sort_by_key(|(_, size)| Reverse(size.total));
    sizes
}

/// What takes space on the volume, the largest first. Only a disk that is nearly full gets remedies, and only for its large contents.
pub(crate) fn usages(snapshot: &ClusterSnapshot, node: i32, dir: &LogDirDescription) -> Vec<Usage> {
    let topics = topic_sizes(dir).into_iter().map(|(topic, size)| Usage {
        what: format!("topic {topic}"),
        bytes: size.total,
        remedy: shrink(snapshot, topic, size.largest_partition),
    });
    let mut usages = Vec::from_iter(topics);
    // Without the broker's report it is not known what else the directory holds.
    if let Some(report) = snapshot.directory_report(node, &dir.path) {
        let is_notable = |it: &&DirectoryContent| it.kind == content::SET_ASIDE || it.bytes >= DISK_CONTENT_BYTES_MIN;
        usages.extend(
            report
                .contents
                .iter()
                .filter(is_notable)
                .map(|content| of_content(node, &dir.path, content)),
        );
        let inside = usages.iter().fold(0, |sum: u64, it| sum.saturating_add(it.bytes));
        let used = dir
            .total_bytes
            .zip(dir.usable_bytes)
            .map_or(0, |(total, free)| unsigned(total.saturating_sub(free)));
        usages.extend((used > inside).then(|| Usage {
            what: "other files on the volume".to_owned(),
            bytes: used - inside,
            remedy: Some(Step::command(
                format!("find those files on node {node}"),
                format!("du -xh -d 2 \"$(stat -c %m {})\"", quoted(&dir.path)),
            )),
        }));
    }
    let worthwhile_bytes = unsigned(dir.total_bytes.unwrap_or(0)) / DISK_REMEDY_SHARE_MIN;
    for usage in usages.iter_mut().filter(|it| it.bytes < worthwhile_bytes || !is_low(dir)) {
        usage.remedy = None;
    }
    usages.sort_by_key(|it| Reverse(it.bytes));
    usages
}

fn of_content(node: i32, dir: &str, content: &DirectoryContent) -> Usage {
    let name = &content.name;
    let remove = |records: &str| {
        let command = format!("rm -r {}", quoted(&format!("{dir}/{name}")));
        Some(Step::command(format!("if {records} are not needed, run on node {node}"), command))
    };
    let (what, remedy) = match content.kind.as_str() {
        content::SET_ASIDE => ("set-aside records".to_owned(), remove("the set-aside records")),
        // A stray log gets no command, because it may be the only copy of its records if the metadata was lost.
        content::STRAY => (format!("stray log {name}"), None),
        content::DELETED => (format!("deleted log {name}"), None),
        content::METADATA => (format!("metadata log {name}"), None),
        _ => (name.clone(), None),
    };
    Usage {
        what,
        bytes: unsigned(content.bytes),
        remedy,
    }
}

#[cfg(test)]
mod tests {
    use dohle_client::TopicPartition;
    use dohle_client::admin::log_dirs::LogDirReplica;
    use dohle_protocol::ErrorCode;
    use dohle_protocol::cluster_observations::DirectoryReport;

    use super::*;
    use crate::check::sample::snapshot;

    const GIB: i64 = 1 << 30;

    /// The advice for a full disk of 100 GiB.
    fn advice(topic_gib: i64, set_aside_gib: i64, policy: &str) -> String {
        let mut snapshot = snapshot(&[1], vec![]);
        let replica = LogDirReplica {
            partition: TopicPartition::new("t", 0),
            size_bytes: topic_gib * GIB,
            offset_lag: 0,
            is_future: false,
        };
        let dir = LogDirDescription {
            path: "/a b".to_owned(),
            error: ErrorCode::None,
            total_bytes: Some(100 * GIB),
            usable_bytes: Some(0),
            replicas: vec![replica],
        };
        snapshot.log_dirs.insert(1, vec![dir]);
        snapshot.observations.entry(1).or_default().directories.push(DirectoryReport {
            path: "/a b".to_owned(),
            contents: vec![DirectoryContent {
                kind: content::SET_ASIDE.to_owned(),
                name: "set-aside".to_owned(),
                bytes: set_aside_gib * GIB,
                ..DirectoryContent::default()
            }],
            ..DirectoryReport::default()
        });
        let settings = [
            ("cleanup.policy", policy.replace("protected", "delete")),
            ("segment.bytes", GIB.to_string()),
            ("remote.storage.enable", "false".to_owned()),
        ];
        snapshot.topic_settings.insert("t".to_owned(), settings.into());
        snapshot.protected_topics.extend((policy == "protected").then(|| "t".to_owned()));
        crate::check::check(&snapshot).findings[0].next("-b")
    }

    #[test]
    fn a_disk_that_has_been_silent_for_seconds_is_a_fault_until_its_directory_is_offline() {
        let faults = |silence_ms: i64, error: Option<ErrorCode>| {
            let mut snapshot = snapshot(&[1], vec![]);
            snapshot.observations.entry(1).or_default().directories.push(DirectoryReport {
                path: "/d".to_owned(),
                silence_ms,
                ..DirectoryReport::default()
            });
            let dir = |error| LogDirDescription {
                path: "/d".to_owned(),
                error,
                total_bytes: Some(GIB),
                usable_bytes: Some(GIB),
                replicas: Vec::new(),
            };
            snapshot.log_dirs.extend(error.map(|error| (1, vec![dir(error)])));
            let findings = crate::check::check(&snapshot).findings;
            let faults = findings.iter().filter(|it| it.kind.severity == Severity::Fault);
            Vec::from_iter(faults.map(|it| format!("{}: {}", it.kind.name, it.named[0].reason)))
        };
        let silent = ["disk_hangs: it has not responded for 6 s"];
        assert_eq!(faults(6_500, Some(ErrorCode::None)), silent);
        assert_eq!(faults(6_500, None), silent, "DescribeLogDirs has timed out");
        assert_eq!(faults(2_500, Some(ErrorCode::None)), [""; 0]);
        assert_eq!(
            faults(20_000, Some(ErrorCode::KafkaStorageError)),
            ["directory_offline: its disk has failed"]
        );
    }

    #[test]
    fn the_advice_is_about_the_largest_thing_that_a_command_can_shrink() {
        assert!(advice(80, 15, "delete").ends_with(&format!("retention.bytes={}; dohle explain broker 1 -b", 40 * GIB)));
        assert!(advice(15, 80, "delete").contains("rm -r '/a b/set-aside';"));
        assert!(advice(80, 15, "compact").contains("rm -r '/a b/set-aside';"));
        assert!(advice(80, 15, "protected").contains("rm -r '/a b/set-aside';"));
        assert!(advice(5, 5, "delete").contains("du -xh"));
        assert!(advice(98, 1, "compact").starts_with("free up disk space"));
    }
}
