//! The topics of a run. Each has its own rule for which records may disappear.

use dohle_client::admin::topics::NewTopic;

use crate::plan::{Action, Client, Operation, Plan};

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

/// The topics that the plan needs.
pub(crate) fn of(plan: &Plan) -> Vec<&'static str> {
    let has = |operation| plan.steps.iter().any(|step| step.action == Action::Operate(operation));
    let mut topics = vec![EVENTS, TABLE];
    topics.extend(plan.clients.contains(&Client::ShareMember).then_some(JOBS));
    topics.extend((plan.tiered || has(Operation::DeleteRecords)).then_some(ARCHIVE));
    topics.extend(has(Operation::RecreateTopic).then_some(SCRATCH));
    topics.extend(plan.clients.contains(&Client::Copier).then_some(COPY));
    topics
}

pub(crate) fn definition(plan: &Plan, name: &str) -> NewTopic {
    let mut configs = Vec::from_iter((name == TABLE).then_some(("cleanup.policy", "compact")));
    // A restore refuses to abort transactions that compaction has relied on.
    if plan.tiered && name != JOBS && (name != TABLE || plan.restore_after_ms.is_none()) {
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
        replication_factor: Some(plan.replication_factor() as i16),
        assignment: Vec::new(),
        configs: configs.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
    }
}
