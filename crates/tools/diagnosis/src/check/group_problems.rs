//! Turns the problems that coordinators report of their groups into findings. The rules are in `dohle_coordinator::monitor`.

use std::collections::BTreeSet;

use dohle_protocol::group_observations::GroupProblem;
use dohle_protocol::group_observations::problem::IDLE_MEMBERS;

use crate::Subject;
use crate::findings::Findings;
use crate::findings::groups::{KINDS, OFFSETS_PENDING, UNEVENLY_ASSIGNED};
use crate::poison::waits_for_offsets;
use crate::snapshot::ClusterSnapshot;

pub(super) fn check(snapshot: &ClusterSnapshot, findings: &mut Findings) {
    let problems = snapshot.observations.values().flat_map(|observed| &observed.group_problems);
    let mut waiting = BTreeSet::new();
    for kind in &KINDS {
        // A group's former coordinator may report the same as its present one.
        let mut seen = BTreeSet::new();
        for problem in problems.clone().filter(|problem| problem.kind == kind.name) {
            if waits_for_offsets(snapshot, problem) {
                if waiting.insert(&problem.group) {
                    let describe = || (problem.group.clone(), pending_reason(snapshot, &problem.group));
                    findings.add_about(&OFFSETS_PENDING, &subjects(problem), describe);
                }
            } else if seen.insert((&problem.group, &problem.topic, &problem.client_id, &problem.host)) {
                let mut members = snapshot.members.get(&problem.group).into_iter().flatten();
                let is_uneven = kind.name == IDLE_MEMBERS && members.any(|member| member.assignment.len() > 1);
                let kind = if is_uneven { &UNEVENLY_ASSIGNED } else { kind };
                findings.add_about(kind, &subjects(problem), || (problem.group.clone(), reason(snapshot, problem)));
            }
        }
    }
}

fn pending_reason(snapshot: &ClusterSnapshot, group: &str) -> String {
    let reason = "its consumers get UNSTABLE_OFFSET_COMMIT, and cannot start until the transaction that has committed its offsets ends";
    match snapshot.transaction_with_offsets(group) {
        Some((id, _)) => format!("{reason}, probably that with transactional.id {id}"),
        None => reason.to_owned(),
    }
}

fn subjects(problem: &GroupProblem) -> Vec<Subject> {
    let group = Some(Subject::Group(problem.group.clone()));
    let subjects = [
        group,
        problem.client_id.clone().map(Subject::Client),
        problem.topic.clone().map(Subject::Topic),
    ];
    subjects.into_iter().flatten().collect()
}

/// The problem's message, with the transactional id of a blocking transaction added. The partition knows only its producer id.
fn reason(snapshot: &ClusterSnapshot, problem: &GroupProblem) -> String {
    let mut transactions = snapshot.transactions.iter();
    match transactions.find(|(_, it)| problem.producer_id >= 0 && it.producer_id == problem.producer_id) {
        Some((id, _)) => format!("{}, with transactional.id {id}", problem.message),
        None => problem.message.clone(),
    }
}

#[cfg(test)]
mod tests {
    use dohle_client::admin::transactions::TransactionDescription;
    use dohle_protocol::group_observations::problem;
    use dohle_protocol::observations::Observations;

    use super::*;
    use crate::check::sample::snapshot;

    #[test]
    fn a_problem_is_reported_once_with_its_transaction_and_above_its_consequence() {
        let of_kind = |kind: &str, producer_id| GroupProblem {
            kind: kind.to_owned(),
            group: "g".to_owned(),
            producer_id,
            message: "waits".to_owned(),
            ..GroupProblem::default()
        };
        let observed = Observations {
            group_problems: vec![
                of_kind(problem::NEAR_RETENTION, -1),
                of_kind("of_a_later_release", -1),
                of_kind(problem::BLOCKED, 7),
            ],
            ..Observations::default()
        };
        let transaction = TransactionDescription {
            coordinator: 1,
            producer_id: 7,
            producer_epoch: 0,
            state: "Ongoing".into(),
            timeout_ms: 600_000,
            started_at_ms: Some(0),
            partitions: vec![],
        };
        let mut snapshot = snapshot(&[1, 2], vec![]);
        snapshot.observations = [(1, observed.clone()), (2, observed)].into();
        snapshot.transactions = vec![("payments".to_owned(), transaction)];
        let mut findings = Findings::default();
        check(&snapshot, &mut findings);
        let expected = [
            (problem::BLOCKED, 1, "g: waits, with transactional.id payments".to_owned()),
            (problem::NEAR_RETENTION, 1, "g: waits".to_owned()),
        ];
        assert_eq!(findings.reported(), expected);
        assert_eq!(findings.in_order()[1].cause.map(|cause| cause.name), Some(problem::BLOCKED));
    }
}
