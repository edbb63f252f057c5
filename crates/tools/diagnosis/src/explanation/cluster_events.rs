//! Merges the brokers' reports of the same metadata changes into one short series of events.

use std::collections::{BTreeMap, BTreeSet};

use dohle_protocol::cluster_observations::{AFFECTED, ChangeAuthor, ClusterEvent};
use dohle_protocol::observations::Event;

use super::Entry;
use crate::Subject;
use crate::limits::{EXPLAIN_MERGE_MS, STATUS_NAMED_MAX};
use crate::snapshot::ClusterSnapshot;

type Reported = (i32, ClusterEvent);

pub(super) fn entries(snapshot: &ClusterSnapshot, subject: Option<&Subject>) -> Vec<Entry> {
    let hosts = match subject {
        Some(Subject::Topic(name)) => snapshot.hosts_of(name),
        _ => BTreeSet::new(),
    };
    let is_shown = |event: &&ClusterEvent| match subject {
        None => true,
        Some(Subject::Broker(id)) => event.broker == *id || is_for_all_brokers(event),
        Some(Subject::Topic(_)) if is_for_all_brokers(event) => !hosts.is_empty(),
        Some(Subject::Topic(_)) if event.topic.is_none() => event.kind != "controller_elected" && hosts.contains(&event.broker),
        Some(Subject::Topic(name)) => event.topic.as_ref() == Some(name),
        Some(Subject::Group(id)) => event.group.as_ref() == Some(id),
        Some(Subject::Client(_)) => false,
    };
    let mut reported = Vec::new();
    for (&observer, observed) in &snapshot.observations {
        reported.extend(
            observed
                .cluster_events
                .iter()
                .filter(is_shown)
                .map(|event| (observer, event.clone())),
        );
    }
    let mut events = deduplicate(reported);
    let mut authors: BTreeMap<&str, Vec<&ChangeAuthor>> = BTreeMap::new();
    for author in snapshot.observations.values().flat_map(|observed| &observed.authors) {
        authors.entry(&author.kind).or_default().push(author);
    }
    for (_, event) in &mut events {
        let clause = authors.get(event.kind.as_str()).and_then(|authors| by_whom(event, authors));
        event.message += &clause.unwrap_or_default();
    }
    let mut events = combine(events);
    if let Some(Subject::Topic(_)) = subject {
        // What its brokers did before the topic existed does not concern it.
        let first = events.iter().position(|(_, event)| event.topic.is_some());
        events.drain(..first.filter(|at| events[*at].1.kind == "topic_created").unwrap_or(0));
    }
    events.into_iter().map(entry).collect()
}

fn is_for_all_brokers(event: &ClusterEvent) -> bool {
    event.kind == "broker_configured" && event.broker < 0
}

/// The clause that names the clients whose requests can have made the change. `authors` are those of its kind.
fn by_whom(event: &ClusterEvent, authors: &[&ChangeAuthor]) -> Option<String> {
    let broker = (event.broker >= 0).then(|| event.broker.to_string());
    let resource = event
        .topic
        .as_deref()
        .or(event.group.as_deref())
        .or(broker.as_deref())
        .unwrap_or_default();
    let overlaps = |it: &ChangeAuthor| it.after_offset.max(event.after_offset) < it.last_offset.min(event.last_offset);
    let candidates = Vec::from_iter(authors.iter().copied().filter(|it| overlaps(it)));
    if !candidates.iter().any(|it| it.resource == resource) {
        return None;
    }
    // An event names only the first of its topics.
    let matching = candidates.into_iter().filter(|it| event.count > 1 || it.resource == resource);
    let clauses = BTreeSet::from_iter(matching.map(|it| match it.is_automatic {
        true => format!("automatically for client {}", it.client),
        false => format!("by client {}", it.client),
    }));
    let more = if clauses.len() > STATUS_NAMED_MAX { " or others" } else { "" };
    Some(format!(
        ", {}{more}",
        Vec::from_iter(clauses.into_iter().take(STATUS_NAMED_MAX)).join(" or ")
    ))
}

/// Keeps one report of each change, in the order of the metadata log. A broker that has fallen behind reports late, and a wide range.
fn deduplicate(reported: Vec<Reported>) -> Vec<Reported> {
    let mut candidates = Vec::from_iter(reported.into_iter().enumerate());
    candidates.sort_by_key(|(_, (observer, it))| (!it.has_reason, it.last_offset.saturating_sub(it.after_offset), *observer));
    // By kind and broker, the ranges that are covered: their last offset, the offset before them, and their observer.
    let mut covered: BTreeMap<(String, i32), BTreeMap<i64, (i64, i32)>> = BTreeMap::new();
    candidates.retain(|(_, (observer, event))| {
        let ranges = covered.entry((event.kind.clone(), event.broker)).or_default();
        let next = ranges.range(event.after_offset.saturating_add(1)..).next();
        let is_duplicate = next.is_some_and(|(_, (after, other))| *after < event.last_offset && other != observer);
        if !is_duplicate {
            ranges.insert(event.last_offset, (event.after_offset, *observer));
        }
        !is_duplicate
    });
    // Within one change, the event of a broker is the cause of those of partitions.
    candidates.sort_by_key(|(index, (_, event))| (event.last_offset, event.topic.is_some(), *index));
    let (mut changes, elections): (Vec<Reported>, Vec<Reported>) = candidates
        .into_iter()
        .map(|(_, it)| it)
        .partition(|(_, it)| it.kind != "controller_elected");
    // Brokers differ in their clocks and delays, but an effect must not appear before its cause.
    let mut latest_ms = i64::MAX;
    for (_, event) in changes.iter_mut().rev() {
        latest_ms = latest_ms.min(event.time_ms);
        event.time_ms = latest_ms;
    }
    changes.extend(elections);
    changes
}

/// Counts the same change of further partitions into an event shortly before.
fn combine(reported: Vec<Reported>) -> Vec<Reported> {
    let mut combined: Vec<Reported> = Vec::new();
    for (observer, event) in reported {
        let recent = combined.iter_mut().rev().map(|(_, earlier)| earlier);
        let mut recent = recent.take_while(|earlier| event.time_ms.saturating_sub(earlier.time_ms) < EXPLAIN_MERGE_MS);
        let is_other = |earlier: &ClusterEvent| (&earlier.topic, earlier.partition) != (&event.topic, event.partition);
        match recent.find(|earlier| earlier.message == event.message) {
            Some(earlier) if is_other(earlier) => earlier.count = earlier.count.saturating_add(event.count),
            _ => combined.push((observer, event)),
        }
    }
    combined
}

fn entry((observer, event): Reported) -> Entry {
    let topic = event.topic.as_deref().unwrap_or_default();
    let (first, noun) = match event.partition {
        ..0 => (format!("topic {topic}"), "topic"),
        index => (format!("{topic}-{index}"), "partition"),
    };
    let affected = match event.count {
        ..=1 => first,
        2 => format!("{first} and 1 more {noun}"),
        count => format!("{first} and {} more {noun}s", count - 1),
    };
    let event = Event {
        time_ms: event.time_ms,
        message: event.message.replacen(AFFECTED, &affected, usize::from(event.topic.is_some())),
        group: event.group,
        kind: event.kind,
        topic: event.topic,
        broker: event.broker,
        ..Event::default()
    };
    Entry { observer, event }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::sample::snapshot;

    fn left(time_ms: i64, (after_offset, last_offset): (i64, i64), partition: i32, count: i64) -> ClusterEvent {
        ClusterEvent {
            time_ms,
            after_offset,
            last_offset,
            kind: "isr_shrunk".to_owned(),
            message: "Left {}".to_owned(),
            topic: Some("t".to_owned()),
            partition,
            count,
            ..ClusterEvent::default()
        }
    }

    fn timeline(reports: Vec<Vec<ClusterEvent>>) -> Vec<String> {
        let mut snapshot = snapshot(&[], vec![]);
        for (id, events) in (1..).zip(reports) {
            snapshot.observations.entry(id).or_default().cluster_events = events;
        }
        let entries = entries(&snapshot, None).into_iter();
        entries.map(|it| format!("{} {}", it.event.time_ms, it.event.message)).collect()
    }

    #[test]
    fn a_change_appears_once_however_the_brokers_batch_it() {
        let stepwise = || vec![left(10, (4, 5), 0, 1), left(20, (5, 7), 1, 2)];
        let late = vec![left(9_000, (2, 9), 0, 3)];
        assert_eq!(timeline(vec![late, stepwise(), stepwise()]), ["10 Left t-0 and 2 more partitions"]);
    }

    #[test]
    fn a_restarted_broker_is_completed_by_the_others_and_a_repetition_stays_visible() {
        let (first, second) = (left(10, (4, 5), 0, 1), left(20, (8, 9), 0, 1));
        assert_eq!(
            timeline(vec![vec![second.clone()], vec![first, second]]),
            ["10 Left t-0", "20 Left t-0"]
        );
    }

    #[test]
    fn a_fencing_precedes_its_effects_whoever_reports_it() {
        let fenced = ClusterEvent {
            kind: "broker_fenced".to_owned(),
            message: "Fenced".to_owned(),
            topic: None,
            ..left(12, (4, 5), -1, 0)
        };
        assert_eq!(
            timeline(vec![vec![left(10, (4, 5), 0, 1)], vec![fenced]]),
            ["10 Fenced", "10 Left t-0"]
        );
    }

    #[test]
    fn a_change_gets_the_author_whose_request_named_its_topic_at_that_time() {
        let author = |client_id: &str, topic: &str, (after_offset, last_offset): (i64, i64)| {
            let mut author = ChangeAuthor {
                resource: topic.to_owned(),
                after_offset,
                last_offset,
                ..ChangeAuthor::default()
            };
            author.client.client_id = client_id.to_owned();
            author.client.host = "h".to_owned();
            author
        };
        let event = left(10, (4, 6), -1, 1);
        let others = [
            author("earlier", "t", (2, 4)),
            author("neighbour", "u", (4, 6)),
            author("no-op", "t", (5, 5)),
        ];
        let mut authors = Vec::from_iter(&others);
        assert_eq!(by_whom(&event, &authors), None);
        let own = author("script", "t", (3, 5));
        authors.push(&own);
        assert_eq!(by_whom(&event, &authors).as_deref(), Some(", by client script at h"));
    }

    #[test]
    fn the_report_with_the_reason_wins() {
        let reasoned = ClusterEvent {
            has_reason: true,
            message: "Why".to_owned(),
            ..left(11, (3, 5), 0, 1)
        };
        assert_eq!(timeline(vec![vec![left(10, (4, 5), 0, 1)], vec![reasoned]]), ["11 Why"]);
    }
}
