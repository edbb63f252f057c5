//! The topics of a run. Each has its own rule for which records may disappear.

use std::ops::Range;
use std::time::Duration;

use dohle_client::admin::topics::NewTopic;

use crate::clients::Shared;
use crate::durability::{Durability, default_min_isr};
use crate::plan::{Client, Operation};

/// Keeps everything. It gains partitions, and groups consume it.
pub(crate) const EVENTS: &str = "events";
/// Compacted.
pub(crate) const TABLE: &str = "table";
/// Consumed by the share group.
pub(crate) const JOBS: &str = "jobs";
/// Loses its oldest records to DeleteRecords, and when tiered storage is disabled.
pub(crate) const ARCHIVE: &str = "archive";
/// Deleted and created again.
pub(crate) const SCRATCH: &str = "scratch";
/// The copiers' output: each record of [`EVENTS`] exactly once.
pub(crate) const COPY: &str = "copy";
/// Keeps everything, and is searched by time. No group or transaction uses it, so it can have any settings.
pub(crate) const METRICS: &str = "metrics";
/// Loses its oldest records to `retention.ms`.
pub(crate) const TRACES: &str = "traces";
/// Compacted, with tombstones and transaction markers that expire within a run.
pub(crate) const ACCOUNTS: &str = "accounts";
pub(crate) const ALL: [&str; 9] = [EVENTS, TABLE, JOBS, ARCHIVE, SCRATCH, COPY, METRICS, TRACES, ACCOUNTS];

pub(crate) const ARCHIVE_LOCAL_RETENTION: Duration = Duration::from_secs(40);
pub(crate) const TRACES_RETENTION: Duration = Duration::from_secs(40);
/// `delete.retention.ms` of [`ACCOUNTS`], and of the coordinators' topics where groups are deleted.
pub(crate) const DELETE_RETENTION: Duration = Duration::from_secs(15);
pub(crate) const DELETE_RETENTION_KEY: &str = "log.cleaner.delete.retention.ms";

/// The topics that a workload needs.
pub(crate) fn of(shared: &Shared) -> Vec<&'static str> {
    let has = |operation| shared.options.operations.contains(&operation);
    let mut topics = vec![EVENTS, TABLE];
    topics.extend(shared.clients.contains(&Client::ShareMember).then_some(JOBS));
    topics.extend((shared.cluster.is_tiered() || has(Operation::DeleteRecords)).then_some(ARCHIVE));
    topics.extend(has(Operation::RecreateTopic).then_some(SCRATCH));
    topics.extend(shared.clients.contains(&Client::Copier).then_some(COPY));
    topics.extend(
        [METRICS, TRACES, ACCOUNTS]
            .into_iter()
            .filter(|name| shared.drawn_topics.contains_key(*name)),
    );
    topics
}

pub(crate) fn replication_factor(shared: &Shared, name: &str) -> usize {
    shared
        .drawn_topics
        .get(name)
        .map_or(shared.cluster.replication_factor(), |topic| topic.replicas)
}

/// The settings that a broker may have applied to a topic, also to an internal one, at some point of this time.
pub(crate) fn durabilities(shared: &Shared, name: &str, time: Range<Duration>) -> Vec<Durability> {
    let first = first_durability(shared, name);
    let Some(later) = shared.later_topics.borrow().get(name).cloned() else {
        return vec![first];
    };
    let changes = &shared.history.borrow().changes;
    let candidates = [(first, false), (later, true)].into_iter();
    let applied = candidates.filter(|(_, is_later)| changes.during(time.clone()).any(|change| change.is_later == *is_later));
    applied.map(|(durability, _)| durability).collect()
}

fn first_durability(shared: &Shared, name: &str) -> Durability {
    shared.drawn_topics.get(name).cloned().unwrap_or_else(|| {
        let replicas = shared.cluster.replication_factor();
        let min_isr = shared.cluster.setting("min.insync.replicas").and_then(|text| text.parse().ok());
        Durability {
            replicas,
            min_isr: replicas.min(min_isr.unwrap_or(default_min_isr(replicas))),
            flush_policy: None,
        }
    })
}

pub(crate) fn definition(shared: &Shared, name: &str) -> NewTopic {
    let mut configs = Vec::new();
    let mut set = |key: &str, value: &dyn ToString| configs.push((key.to_owned(), value.to_string()));
    match name {
        TABLE => set("cleanup.policy", &"compact"),
        ACCOUNTS => {
            set("cleanup.policy", &"compact");
            set("delete.retention.ms", &DELETE_RETENTION.as_millis());
        }
        TRACES => set("retention.ms", &TRACES_RETENTION.as_millis()),
        _ => {}
    }
    if let Some(topic) = shared.drawn_topics.get(name) {
        if topic.min_isr != default_min_isr(topic.replicas) || shared.cluster.setting("min.insync.replicas").is_some() {
            set("min.insync.replicas", &topic.min_isr);
        }
        topic.flush_policy.iter().for_each(|policy| set("flush.policy", policy));
    }
    if shared.cluster.is_tiered() {
        let local_ms = if name == ARCHIVE {
            ARCHIVE_LOCAL_RETENTION.as_millis()
        } else {
            5_000
        };
        set("remote.storage.enable", &true);
        set("local.retention.ms", &local_ms);
        set("remote.log.delete.on.disable", &true);
    }
    NewTopic {
        name: name.to_owned(),
        partitions: Some(if matches!(name, EVENTS | COPY) { 2 } else { 1 }),
        replication_factor: Some(replication_factor(shared, name) as i16),
        assignment: Vec::new(),
        configs,
    }
}
