//! The topics of a run. Each has its own rule for which records may disappear.

use dohle_client::admin::topics::NewTopic;

use crate::clients::Shared;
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

/// The topics that a workload needs.
pub(crate) fn of(shared: &Shared) -> Vec<&'static str> {
    let has = |operation| shared.options.operations.contains(&operation);
    let mut topics = vec![EVENTS, TABLE];
    topics.extend(shared.clients.contains(&Client::ShareMember).then_some(JOBS));
    topics.extend((shared.cluster.is_tiered() || has(Operation::DeleteRecords)).then_some(ARCHIVE));
    topics.extend(has(Operation::RecreateTopic).then_some(SCRATCH));
    topics.extend(shared.clients.contains(&Client::Copier).then_some(COPY));
    topics
}

pub(crate) fn definition(shared: &Shared, name: &str) -> NewTopic {
    let mut configs = Vec::from_iter((name == TABLE).then_some(("cleanup.policy", "compact")));
    // A restore refuses to abort transactions that compaction has relied on.
    if shared.cluster.is_tiered() && name != JOBS && (name != TABLE || !shared.options.is_restorable) {
        let local_ms = if name == ARCHIVE { "40000" } else { "5000" };
        configs.extend([
            ("remote.storage.enable", "true"),
            ("local.retention.ms", local_ms),
            ("remote.log.delete.on.disable", "true"),
        ]);
    }
    NewTopic {
        name: name.to_owned(),
        partitions: Some(if matches!(name, EVENTS | COPY) { 2 } else { 1 }),
        replication_factor: Some(shared.cluster.replication_factor() as i16),
        assignment: Vec::new(),
        configs: configs.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
    }
}
