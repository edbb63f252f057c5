//! Turns the problems that brokers report of their clients into findings. The rules are in `dohle_network`, in `client_history/cause.rs`.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use dohle_protocol::client_observations::{ClientProblem, NO_TIMESTAMP, problem};
use dohle_protocol::observations::Observations;
use dohle_text::duration::span_text;

use super::settings::has_invalid_certificate;
use crate::Subject;
use crate::findings::Findings;
use crate::findings::clients::{KINDS, TIMESTAMPS_AHEAD, for_error};
use crate::findings::settings::REJECTS_CERTIFICATE;
use crate::group_state::throttles_member;
use crate::limits::TIMESTAMP_AHEAD_MS;
use crate::snapshot::ClusterSnapshot;

/// One problem of one client, summed over all brokers that have observed it.
pub(crate) struct Merged<'a> {
    pub(crate) problem: &'a ClientProblem,
    pub(crate) observers: Vec<i32>,
    pub(crate) count: i64,
    pub(crate) first_ago_ms: i64,
    pub(crate) last_ago_ms: i64,
}

/// Merges the brokers' reports of the problems that `is_wanted` accepts. Its first argument is the id of the reporting broker.
pub(crate) fn merged(snapshot: &ClusterSnapshot, is_wanted: impl Fn(i32, &ClientProblem) -> bool) -> Vec<Merged<'_>> {
    merge(&snapshot.observations, |observed| &observed.client_problems, is_wanted)
}

/// Like [`merged`], for any `list` of problems in the brokers' observations. The most frequent problem comes first.
pub(crate) fn merge(
    observations: &BTreeMap<i32, Observations>,
    list: impl Fn(&Observations) -> &[ClientProblem],
    is_wanted: impl Fn(i32, &ClientProblem) -> bool,
) -> Vec<Merged<'_>> {
    let mut all = BTreeMap::new();
    for (&observer, observed) in observations {
        for it in list(observed).iter().filter(|it| is_wanted(observer, it)) {
            let (first_ago_ms, last_ago_ms) = (
                observed.now_ms.saturating_sub(it.first_ms),
                observed.now_ms.saturating_sub(it.last_ms),
            );
            let client = (&it.client.client_id, &it.client.host, &it.client.user);
            let resources = (&it.topic, &it.group, &it.instance_id, &it.transactional_id, &it.listener);
            let key = (&it.cause, &it.api, client, resources, it.broker);
            let merged = all.entry(key).or_insert(Merged {
                problem: it,
                observers: Vec::new(),
                count: 0,
                first_ago_ms,
                last_ago_ms,
            });
            if last_ago_ms < merged.last_ago_ms {
                (merged.problem, merged.last_ago_ms) = (it, last_ago_ms);
            }
            merged.first_ago_ms = merged.first_ago_ms.max(first_ago_ms);
            merged.count = merged.count.saturating_add(it.count);
            merged.observers.push(observer);
            merged.observers.dedup();
        }
    }
    let mut all = Vec::from_iter(all.into_values());
    all.sort_by_key(|merged| Reverse(merged.count));
    all
}

/// Only an explanation has the clients' traffic.
fn check_timestamps(snapshot: &ClusterSnapshot, findings: &mut Findings) {
    let traffic = snapshot.observations.values().flat_map(|observed| &observed.client_traffic);
    let ahead = traffic.filter(|it| (NO_TIMESTAMP + 1..-TIMESTAMP_AHEAD_MS).contains(&it.timestamp_age_ms));
    for it in BTreeMap::from_iter(ahead.map(|it| ((&it.client.client_id, &it.client.host, &it.topic), it))).into_values() {
        let about = [Subject::Client(it.client.client_id.clone()), Subject::Topic(it.topic.clone())];
        let reason = format!(
            "wrote to topic {} with timestamps {} ahead",
            it.topic,
            span_text(-it.timestamp_age_ms)
        );
        findings.add_about(&TIMESTAMPS_AHEAD, &about, || (format!("client {}", it.client), reason));
    }
}

pub(super) fn check(snapshot: &ClusterSnapshot, findings: &mut Findings) {
    check_timestamps(snapshot, findings);
    let repeated = merged(snapshot, |_, it| it.kind == problem::WRITES_REJECTED);
    let is_outdated = |it: &ClientProblem| match it.kind.as_str() {
        problem::UNKNOWN_TOPIC => it.topic.as_deref().is_some_and(|name| snapshot.metadata.topics.contains_key(name)),
        // Another broker already reports the same rejection as repeated.
        problem::WRITE_WAS_REJECTED => repeated
            .iter()
            .any(|other| (&other.problem.client, &other.problem.topic, &other.problem.cause) == (&it.client, &it.topic, &it.cause)),
        _ => false,
    };
    for kind in &KINDS {
        let mut brokers = Vec::new();
        for merged in merged(snapshot, |_, it| it.kind == kind.name && !is_outdated(it)) {
            let (it, about) = (merged.problem, subjects(snapshot, &merged, findings.subject()));
            if it.broker < 0 {
                let is_invalid = |id: &i32| {
                    it.listener
                        .as_deref()
                        .is_some_and(|name| has_invalid_certificate(snapshot, *id, name))
                };
                let kind = match it.cause == "tls_handshake" && merged.observers.iter().all(is_invalid) {
                    true => &REJECTS_CERTIFICATE,
                    false => for_error(kind, &it.cause),
                };
                findings.add_about(kind, &about, || (format!("client {}", it.client), reason(&merged)));
            } else if !brokers.contains(&it.broker) {
                brokers.push(it.broker);
                let reason = || format!("client {} {}", it.client, it.message);
                findings.add_about(kind, &about, || (format!("broker {}", it.broker), reason()));
            }
        }
    }
}

fn reason(merged: &Merged<'_>) -> String {
    let seconds = |ms: i64| span_text((ms / 1000).max(1) * 1000);
    let (message, ago) = (&merged.problem.message, seconds(merged.last_ago_ms));
    if merged.problem.kind == problem::THROTTLED {
        // A quota applies to each broker separately.
        let observers = Vec::from_iter(merged.observers.iter().map(i32::to_string));
        let noun = if observers.len() == 1 { "broker" } else { "brokers" };
        return format!("{message}, on {noun} {}", observers.join(", "));
    }
    match merged.count {
        ..=1 => format!("{message} ({ago} ago)"),
        count => format!("{message} ({count} times in {}, last {ago} ago)", seconds(merged.first_ago_ms)),
    }
}

/// The subjects whose explanations include a problem. The first is the one that `dohle status` suggests to explain.
fn subjects(snapshot: &ClusterSnapshot, merged: &Merged<'_>, explained: Option<&Subject>) -> Vec<Subject> {
    let (it, client) = (merged.problem, &merged.problem.client);
    let mut subjects = Vec::from_iter((it.broker >= 0).then_some(Subject::Broker(it.broker)));
    subjects.extend(match explained {
        // The brokers have reported only the explained client's problems, some of them under the pattern of its id.
        Some(explained @ Subject::Client(_)) => Some(explained.clone()),
        _ => (!client.client_id.is_empty()).then(|| Subject::Client(client.client_id.clone())),
    });
    subjects.extend(it.topic.clone().map(Subject::Topic));
    subjects.extend(it.group.clone().map(Subject::Group));
    if it.kind == problem::THROTTLED {
        let throttled = snapshot.members.iter().filter(|(_, members)| throttles_member(it, members));
        subjects.extend(throttled.map(|(id, _)| Subject::Group(id.clone())));
    }
    if let Some(Subject::Topic(name)) = explained.filter(|_| it.topic.is_none()) {
        let mut traffic = snapshot.observations.values().flat_map(|observed| &observed.client_traffic);
        let uses_topic = traffic.any(|it| (&it.topic, &it.client.client_id, &it.client.host) == (name, &client.client_id, &client.host));
        subjects.extend(uses_topic.then(|| Subject::Topic(name.clone())));
    }
    // The explanation of the topic or group also shows who else is affected.
    if matches!(it.kind.as_str(), problem::RECORDS_EXPIRED | problem::REQUESTS_FAIL) {
        let is_shared = |subject: &Subject| match subject {
            Subject::Group(_) => true,
            Subject::Topic(_) => it.kind == problem::RECORDS_EXPIRED,
            _ => false,
        };
        subjects.sort_by_key(|subject| !is_shared(subject));
    }
    if it.broker < 0 {
        subjects.extend(merged.observers.iter().copied().map(Subject::Broker));
    }
    subjects
}

#[cfg(test)]
mod tests {
    use dohle_protocol::client_observations::{ClientTraffic, ObservedClient};

    use super::*;
    use crate::check::sample::snapshot;

    fn observed(kind: &str, topic: &str, count: i64) -> Observations {
        let problem = ClientProblem {
            kind: kind.to_owned(),
            client: ObservedClient {
                client_id: "app-*".to_owned(),
                host: "10.0.0.7".to_owned(),
                ..ObservedClient::default()
            },
            topic: Some(topic.to_owned()),
            message: "failed".to_owned(),
            count,
            first_ms: 10_000,
            last_ms: 47_000,
            ..ClientProblem::default()
        };
        Observations {
            now_ms: 50_000,
            client_problems: vec![problem],
            ..Observations::default()
        }
    }

    #[test]
    fn the_reports_of_all_brokers_are_one_case_which_belongs_to_each_client_of_the_pattern() {
        let mut snapshot = snapshot(&[1, 2, 3], vec![]);
        let rejected = |count| observed(problem::WRITES_REJECTED, "t", count);
        snapshot.observations = [
            (1, rejected(5)),
            (2, rejected(7)),
            (3, observed(problem::WRITE_WAS_REJECTED, "t", 1)),
        ]
        .into();
        for subject in [None, Some(Subject::Client("app-7".to_owned())), Some(Subject::Broker(2))] {
            let mut findings = Findings::about(subject);
            check(&snapshot, &mut findings);
            let text = "client app-* at 10.0.0.7: failed (12 times in 40s, last 3s ago)";
            assert_eq!(findings.reported(), [(problem::WRITES_REJECTED, 1, text.to_owned())]);
        }
    }

    #[test]
    fn only_timestamps_far_in_the_future_are_reported() {
        let count = |timestamp_age_ms: i64| {
            let mut snapshot = snapshot(&[1], vec![]);
            snapshot.observations.entry(1).or_default().client_traffic.push(ClientTraffic {
                timestamp_age_ms,
                ..ClientTraffic::default()
            });
            let mut findings = Findings::default();
            check(&snapshot, &mut findings);
            findings.found.len()
        };
        assert_eq!([-3_000_000, -20_000, 3_000_000, NO_TIMESTAMP].map(count), [1, 0, 0, 0]);
    }

    #[test]
    fn a_missing_topic_is_no_finding_once_it_exists() {
        let count = |topic| {
            let mut snapshot = snapshot(&[1], vec![]);
            snapshot.observations = [(1, observed(problem::UNKNOWN_TOPIC, topic, 9))].into();
            let mut findings = Findings::default();
            check(&snapshot, &mut findings);
            findings.found.len()
        };
        assert_eq!((count("t"), count("misspelt")), (0, 1));
    }
}
