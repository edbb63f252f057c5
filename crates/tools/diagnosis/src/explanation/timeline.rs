//! Merges the events of all brokers into one timeline, and reports its gaps.

use std::collections::BTreeMap;

use dohle_protocol::group_observations::{OffsetChange, problem};
use dohle_protocol::observations::{Event, HISTORY_MS};
use dohle_text::duration::span_text;
use serde_json::{Value, json};

use crate::Subject;
use crate::check::slow_writes;
use crate::findings::groups::KINDS;
use crate::limits::EXPLAIN_CONTINUES_MS;
use crate::report::Node;
use crate::snapshot::ClusterSnapshot;

/// An event, and the broker that has observed it.
#[derive(Debug, Clone, PartialEq)]
pub struct Entry {
    pub observer: i32,
    pub event: Event,
}

impl Entry {
    /// The event's message, with how often it has recurred. Several brokers may report the same of a client, so those events name theirs.
    pub fn text(&self) -> String {
        let event = &self.event;
        let is_about_client = event.group.is_none() && (event.client_id.is_some() || event.host.is_some());
        let text = match (event.count, event.last_ms.saturating_sub(event.time_ms)) {
            (..=1, _) => event.message.clone(),
            (count, ..1000) => format!("{} ({count} times)", event.message),
            (count, ms) => format!("{} ({count} times in {})", event.message, span_text(ms / 1000 * 1000)),
        };
        if is_about_client {
            format!("Broker {}: {text}", self.observer)
        } else {
            text
        }
    }

    pub(super) fn to_json(&self) -> Value {
        let event = &self.event;
        let known = |offset: i64| (offset >= 0).then_some(offset);
        let offset = |it: &OffsetChange| json!({"topic": it.topic, "partition": it.partition, "old": known(it.old_offset), "new": known(it.new_offset)});
        json!({
            "time_ms": event.time_ms,
            "last_ms": event.last_ms.max(event.time_ms),
            "count": event.count,
            "kind": event.kind,
            "message": event.message,
            "observer": self.observer,
            "broker": (event.broker >= 0).then_some(event.broker),
            "group": event.group,
            "topic": event.topic,
            "client_id": event.client_id,
            "host": event.host,
            "user": event.user,
            "offsets": Value::from_iter(event.offsets.iter().map(offset)),
        })
    }
}

pub(super) fn entries(snapshot: &ClusterSnapshot, subject: Option<&Subject>) -> Vec<Entry> {
    let mut entries = super::cluster_events::entries(snapshot, subject);
    for (&observer, observations) in &snapshot.observations {
        let events = observations.events.iter();
        let events = events.filter(|event| subject.is_none_or(|subject| subject.includes(observer, event)));
        entries.extend(events.cloned().map(|event| Entry { observer, event }));
    }
    entries.extend(super::writes::entries(snapshot, subject));
    entries.extend(super::clients::entries(snapshot, subject));
    let delays = slow_writes::events(snapshot).into_iter();
    let delays = delays.filter(|(observer, event)| subject.is_none_or(|subject| subject.includes(*observer, event)));
    entries.extend(delays.map(|(observer, event)| Entry { observer, event }));
    entries.sort_by_key(|entry| entry.event.time_ms);
    join_recurrences(entries)
}

/// Makes one entry of a group's finding that ends and soon begins again, and keeps only its last end. `entries` are ordered by time.
fn join_recurrences(entries: Vec<Entry>) -> Vec<Entry> {
    let mut joined: Vec<Option<Entry>> = Vec::new();
    // By kind, group and topic, the index of the finding's beginning, and that of its end if it has ended.
    let mut findings: BTreeMap<_, (usize, Option<usize>)> = BTreeMap::new();
    for entry in entries {
        let event = &entry.event;
        let ended = event.kind.strip_suffix("_ended");
        let Some(kind) = KINDS.iter().find(|kind| kind.name == ended.unwrap_or(&event.kind)) else {
            joined.push(Some(entry));
            continue;
        };
        // A group's lag grows as a whole. That finding names whichever topic is furthest behind at the time.
        let topic = event.topic.clone().filter(|_| kind.name != problem::LAG_GROWS);
        let key = (kind.name, event.group.clone(), topic);
        let is_recent = |end: usize| {
            joined[end]
                .as_ref()
                .is_some_and(|end| event.time_ms - end.event.time_ms <= EXPLAIN_CONTINUES_MS)
        };
        match findings.get_mut(&key) {
            Some((_, end)) if ended.is_some() => *end = Some(joined.len()),
            Some((beginning, end)) if end.is_none_or(is_recent) => {
                if let Some(end) = end.take() {
                    joined[end] = None;
                }
                if let Some(first) = &mut joined[*beginning] {
                    first.event.count = first.event.count.saturating_add(event.count);
                    first.event.last_ms = event.time_ms.max(event.last_ms);
                }
                continue;
            }
            _ if ended.is_some() => {}
            _ => drop(findings.insert(key, (joined.len(), None))),
        }
        joined.push(Some(entry));
    }
    joined.into_iter().flatten().collect()
}

pub(super) fn gaps(snapshot: &ClusterSnapshot, nodes: &[Node], subject: Option<&Subject>) -> Vec<String> {
    let matters = |node: &&Node| match subject {
        Some(Subject::Broker(id)) => node.id == *id && node.is_broker,
        _ => node.is_broker,
    };
    let gap = |node: &Node| {
        let id = node.id;
        match snapshot.observations.get(&id) {
            None if snapshot.is_running(id) && !snapshot.missing.has(id, "observations") => {
                Some(format!("Broker {id} reports no history. That needs Dohle."))
            }
            None => Some(format!(
                "Broker {id} is not in service or does not respond, so its history is missing."
            )),
            Some(observed) if observed.uptime_ms < HISTORY_MS && !observed.is_first_start => Some(format!(
                "Broker {id} started {} ago. Its history before that is lost.",
                span_text(observed.uptime_ms)
            )),
            Some(_) => None,
        }
    };
    let dropped = |node: &Node| {
        let observed = snapshot.observations.get(&node.id).filter(|observed| observed.has_dropped_events);
        observed.map(|_| format!("Broker {} had more events than it keeps, and has dropped some.", node.id))
    };
    let brokers = nodes.iter().filter(matters);
    brokers.flat_map(|node| gap(node).into_iter().chain(dropped(node))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::check;
    use crate::check::sample::snapshot;

    #[test]
    fn a_finding_that_keeps_returning_is_one_entry_and_a_later_incident_is_another() {
        let mut snapshot = snapshot(&[1], vec![]);
        let event = |second: i64, kind: &str| Event {
            time_ms: second * 1000,
            kind: kind.to_owned(),
            group: Some("g".to_owned()),
            ..Event::default()
        };
        let spell = |second: i64| [event(second, "group_lag_grows"), event(second + 5, "group_lag_grows_ended")];
        snapshot.observations.entry(1).or_default().events = (0..10).map(|index| index * 20).chain([2_000]).flat_map(spell).collect();
        let shown = Vec::from_iter(entries(&snapshot, None).iter().map(|it| (it.event.time_ms / 1000, it.event.count)));
        assert_eq!(shown, [(0, 10), (185, 1), (2_000, 1), (2_005, 1)]);
    }

    #[test]
    fn a_growing_lag_does_not_end_when_another_topic_is_furthest_behind() {
        let mut snapshot = snapshot(&[1], vec![]);
        let event = |time_ms: i64, kind: &str, topic: &str| Event {
            time_ms,
            kind: kind.to_owned(),
            group: Some("g".to_owned()),
            topic: Some(topic.to_owned()),
            ..Event::default()
        };
        snapshot.observations.entry(1).or_default().events = vec![
            event(1, "group_lag_grows", "a"),
            event(2, "group_lag_grows_ended", "a"),
            event(2, "group_lag_grows", "b"),
        ];
        let kinds = Vec::from_iter(entries(&snapshot, None).into_iter().map(|it| it.event.kind));
        assert_eq!(kinds, ["group_lag_grows"]);
    }

    #[test]
    fn only_a_broker_that_has_run_before_has_lost_history() {
        let mut snapshot = snapshot(&[1, 2], vec![]);
        for id in [1, 2] {
            let observed = snapshot.observations.entry(id).or_default();
            observed.uptime_ms = 5_000;
            observed.is_first_start = id == 1;
        }
        let gaps = gaps(&snapshot, &check(&snapshot).nodes, None);
        assert_eq!(gaps, ["Broker 2 started 5s ago. Its history before that is lost."]);
    }
}
