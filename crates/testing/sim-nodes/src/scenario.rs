//! The script of a seeded run: start, inject the plan's faults, and check the cluster.

use crate::plan::{Action, Plan};
use crate::topics::{ACCOUNTS, DELETE_RETENTION, DELETE_RETENTION_KEY};
use crate::{Cluster, ClusterBuilder, Workload, WorkloadOptions, millis};

/// For plans that skip days. Only tombstones, markers and the topic with a retention of its own expire then.
const LONG_RETENTION: &[(&str, &str)] = &[
    ("log.retention.ms", "-1"),
    ("offsets.retention.minutes", "525600"),
    ("producer.id.expiration.ms", "2147483647"),
    ("transactional.id.expiration.ms", "2147483647"),
];

pub(crate) fn run(plan: &Plan) {
    let cluster = builder(plan, plan.nodes)
        .controllers(plan.controllers)
        .brokers(plan.brokers)
        .start();
    let operations = plan.steps.iter().filter_map(|step| match step.action {
        Action::Operate(operation) => Some(operation),
        _ => None,
    });
    let options = WorkloadOptions {
        operations: operations.collect(),
        is_restorable: plan.restore_after_ms.is_some(),
        mirror: plan.mirror.map(|mirror| builder(plan, mirror.nodes).start()),
    };
    let mut load = Workload::start_on_topics(&cluster, &plan.clients, options, plan.topics.clone());
    load.fragile_topics = plan.fragile_topics();
    load.set_later_topics(plan.later_topics.clone());
    load.demand_leaders();
    load.play(&Vec::from_iter(
        plan.steps.iter().map(|step| (step.at_ms, step.for_ms, step.action)),
    ));
    match (plan.mirror, plan.restore_after_ms) {
        (Some(mirror), _) if mirror.fails_over => load.check_failover(),
        (Some(_), _) => load.check_promotion(),
        (None, None) => load.check(),
        (None, Some(first)) => {
            let mut delays_ms = std::iter::once(&first).chain(&plan.restore_again_after_ms);
            if delays_ms.all(|delay_ms| load.restore_after(millis(*delay_ms))) {
                load.check();
            }
        }
    }
}

fn builder(plan: &Plan, nodes: usize) -> ClusterBuilder {
    let mut builder = Cluster::builder(nodes)
        .short_intervals()
        .default_min_isr()
        .log_dirs(plan.log_dirs.unwrap_or(1))
        .disk_bytes(1 << 30)
        .set("log.index.interval.bytes", "200");
    for (key, value) in plan.balancing.iter().flat_map(|balancing| balancing.settings()) {
        builder = builder.set(key, &value);
    }
    if let Some(policy) = &plan.flush_policy {
        builder = builder.set("log.flush.policy", policy);
    }
    if plan.steps.iter().any(|step| matches!(step.action, Action::SkipDays(_))) {
        builder = LONG_RETENTION.iter().fold(builder, |builder, (key, value)| builder.set(key, value));
    }
    // A restore undoes recent deletions of groups.
    if plan.topics.contains_key(ACCOUNTS) && plan.restore_after_ms.is_none() {
        builder = builder.set(DELETE_RETENTION_KEY, &DELETE_RETENTION.as_millis().to_string());
    }
    if plan.tiered { builder.tiered() } else { builder }
}
