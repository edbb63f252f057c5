//! What can be said about a record that stops a group, for `explain` and the console.
//!
//! Brokers see a group's offsets, but not which record its application fails on. So nothing here names a record.

use dohle_client::admin::any_groups::GroupType;
use dohle_protocol::group_observations::problem;

use crate::snapshot::ClusterSnapshot;

/// The problems that a record can cause, in the order of their findings.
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

/// Of each group, the partition that `explain` names comes first.
pub(crate) fn stalls(snapshot: &ClusterSnapshot) -> Vec<Stall> {
    let problems = snapshot.observations.values().flat_map(|observed| &observed.group_problems);
    let ordered = STALLS
        .into_iter()
        .flat_map(|kind| problems.clone().filter(move |it| it.kind == kind));
    let stalls = ordered.filter(|it| it.partition >= 0).filter_map(|it| {
        Some(Stall {
            group: it.group.clone(),
            topic: it.topic.clone()?,
            partition: it.partition,
            reason: it.message.clone(),
        })
    });
    stalls.collect()
}
