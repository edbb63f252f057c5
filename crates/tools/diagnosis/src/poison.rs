//! What can be said about a record that stops a group, for `explain` and the console.
//!
//! Brokers see a group's offsets, but not which record its application fails on. So nothing here names a record.

use std::collections::BTreeSet;

use dohle_client::admin::any_groups::GroupType;
use dohle_protocol::group_observations::{GroupProblem, problem};

use crate::snapshot::ClusterSnapshot;

/// The problems that a record can cause.
const STALLS: [&str; 3] = [problem::STUCK, problem::NOT_FETCHING, problem::NOT_COMMITTING];

/// A partition in which a group's offset stands still although a member has records to read.
#[derive(Debug, PartialEq, Eq)]
pub struct Stall {
    pub group: String,
    pub topic: String,
    pub partition: i32,
    /// The coordinator's sentence, without a full stop.
    pub reason: String,
}

/// Why the record at a group's offset need not be the cause. A clause without a full stop.
pub fn why_only_near(group_type: GroupType) -> &'static str {
    match group_type {
        GroupType::Share => {
            "a share group stands at its oldest record that is not acknowledged, and a consumer that fails on one record leaves its whole \
             batch unacknowledged"
        }
        _ => {
            "by default librdkafka commits a record as soon as it hands it to the application, so the cause lies just before the offset, \
             while Java commits only after a whole poll, so it lies at the offset or after it"
        }
    }
}

/// The problems that a record may have caused, with each group's suspect first.
///
/// A member that hangs stops in all its partitions, and they may show that in different ways. The coordinator lists first the one whose
/// next record has waited longest, which is where the member has most likely stopped.
pub(crate) fn suspects(snapshot: &ClusterSnapshot) -> impl Iterator<Item = &GroupProblem> {
    let problems = snapshot.observations.values().flat_map(|observed| &observed.group_problems);
    problems.filter(move |it| it.partition >= 0 && STALLS.contains(&it.kind.as_str()) && !waits_for_offsets(snapshot, it))
}

/// Whether the problem is a stall that no record has caused: the consumer cannot get its offsets.
pub(crate) fn waits_for_offsets(snapshot: &ClusterSnapshot, it: &GroupProblem) -> bool {
    STALLS.contains(&it.kind.as_str()) && snapshot.has_pending_offsets(&it.group)
}

/// The first suspect in each topic of each group.
pub(crate) fn stalls(snapshot: &ClusterSnapshot) -> Vec<Stall> {
    let mut seen = BTreeSet::new();
    let firsts = suspects(snapshot).filter(|it| seen.insert((it.group.clone(), it.topic.clone())));
    let stalls = firsts.filter_map(|it| {
        Some(Stall {
            group: it.group.clone(),
            topic: it.topic.clone()?,
            partition: it.partition,
            reason: it.message.clone(),
        })
    });
    stalls.collect()
}
