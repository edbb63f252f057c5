//! Keeps an hour of changes to brokers, leaders, ISRs, topics and settings, for the diagnostic command `dohle explain`.

mod changes;
mod settings;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use dohle_protocol::cluster_observations::ClusterEvent;
use dohle_protocol::id::BrokerId;
use dohle_protocol::observations::HISTORY_MS;
use dohle_quorum::Quorum;
use dohle_service::clock;
use dohle_text::duration::span_text;
use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

pub use self::changes::{of_brokers, of_topics};
pub use self::settings::of_settings;
use crate::limits::{HISTORY_CHANGES_MAX, HISTORY_TOPICS_MAX};

/// One change in the cluster's event history, such as an ISR shrink, with all the topics that it affected at the same time.
#[derive(Debug, Clone, PartialEq)]
pub struct Change {
    kind: &'static str,
    message: String,
    /// The old and new values of changed settings, for callers that may read those.
    values: String,
    broker: BrokerId,
    has_reason: bool,
    /// The affected topics; empty if the change is about a node.
    topics: Vec<Affected>,
    group: Option<Arc<str>>,
}

/// What a change is about, and thus which permission a caller needs to see it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resource<'a> {
    Cluster,
    Topic(&'a str),
    Group(&'a str),
}

type Filter<'a> = &'a dyn Fn(Resource<'_>) -> bool;

#[derive(Debug, Clone, PartialEq)]
struct Affected {
    topic: Arc<str>,
    /// The first affected partition, or -1 for the whole topic.
    first_partition: i32,
    count: i32,
}

#[derive(Debug)]
struct Entry {
    time_ms: i64,
    /// The range of metadata log offsets in which the change happened. The start is exclusive, and the end is inclusive.
    offsets: (i64, i64),
    change: Change,
}

#[derive(Debug, Default)]
struct Entries {
    all: VecDeque<Arc<Entry>>,
    /// The total number of affected topics over all entries.
    topics: usize,
    /// The time of the latest entry that was removed.
    removed_ms: Option<i64>,
}

#[derive(Debug, Default)]
pub struct ClusterHistory(Mutex<Entries>);

impl ClusterHistory {
    /// Adds the changes between two offsets of the metadata log.
    pub fn record(&self, time_ms: i64, offsets: (i64, i64), changes: impl IntoIterator<Item = Change>) {
        let mut entries = self.0.lock();
        for change in changes {
            entries.topics += change.topics.len();
            entries.all.push_back(Arc::new(Entry { time_ms, offsets, change }));
        }
        while let Some(oldest) = entries.all.front().cloned() {
            let is_too_much = entries.all.len() > HISTORY_CHANGES_MAX || entries.topics > HISTORY_TOPICS_MAX;
            if !is_too_much && oldest.time_ms > time_ms - HISTORY_MS {
                break;
            }
            entries.all.pop_front();
            entries.topics -= oldest.change.topics.len();
            entries.removed_ms = Some(oldest.time_ms);
        }
    }

    /// Whether changes of the last hour were dropped to stay within the limits.
    pub fn has_dropped(&self, now_ms: i64) -> bool {
        self.0.lock().removed_ms.is_some_and(|time_ms| time_ms > now_ms - HISTORY_MS)
    }

    /// The events of the last hour for the resources that `includes` accepts, with the values of those that `sees_values` accepts.
    pub fn events(&self, now_ms: i64, includes: Filter<'_>, sees_values: Filter<'_>) -> Vec<ClusterEvent> {
        // Cloned, so that the metadata applier does not wait for the lock while `includes` checks ACLs.
        let entries = self.0.lock().all.clone();
        let event = |entry: &Arc<Entry>| {
            let change = &entry.change;
            let topics = Vec::from_iter(change.topics.iter().filter(|it| includes(Resource::Topic(&it.topic))));
            let first = topics.first();
            let mut resources = Vec::from_iter(topics.iter().map(|it| Resource::Topic(&it.topic)));
            if change.topics.is_empty() {
                resources.extend(Some(change.group.as_deref().map_or(Resource::Cluster, Resource::Group)).filter(|it| includes(*it)));
            }
            let is_shown = !resources.is_empty();
            let has_values = !change.values.is_empty() && resources.into_iter().all(sees_values);
            is_shown.then(|| ClusterEvent {
                time_ms: entry.time_ms,
                after_offset: entry.offsets.0,
                last_offset: entry.offsets.1,
                kind: change.kind.to_owned(),
                message: match has_values {
                    true => format!("{}: {}", change.message, change.values),
                    false => change.message.clone(),
                },
                broker: change.broker.0,
                has_reason: change.has_reason,
                topic: first.map(|it| it.topic.to_string()),
                partition: first.map_or(-1, |it| it.first_partition),
                count: topics.iter().map(|it| i64::from(it.count)).sum(),
                group: change.group.as_deref().map(str::to_owned),
                ..ClusterEvent::default()
            })
        };
        let recent = entries.iter().filter(|entry| entry.time_ms > now_ms - HISTORY_MS);
        recent.filter_map(event).collect()
    }

    /// Records each election of an active controller, until `stop`.
    pub async fn follow_elections(self: Arc<Self>, quorum: Arc<Quorum>, stop: CancellationToken) {
        let mut leaders = quorum.watch_leader();
        let mut vacant_since: Option<Instant> = None;
        // The borrow must end first: `status` borrows the same channel, which deadlocks if a writer is waiting.
        let has_leader = leaders.borrow_and_update().is_some();
        let mut known_epoch = has_leader.then(|| quorum.status().leader_epoch);
        while let Some(Ok(())) = stop.run_until_cancelled(leaders.changed()).await {
            let leader = leaders.borrow_and_update().as_ref().map(|leader| leader.node_id);
            let Some(id) = leader else {
                vacant_since.get_or_insert_with(Instant::now);
                continue;
            };
            let vacancy = vacant_since.take().map(|since| since.elapsed());
            let epoch = quorum.status().leader_epoch;
            if known_epoch.replace(epoch) != Some(epoch) {
                let epoch = i64::from(epoch.0);
                self.record(clock::now_ms(), (epoch - 1, epoch), [election(BrokerId(id as i32), vacancy)]);
            }
        }
    }
}

fn election(node: BrokerId, vacancy: Option<Duration>) -> Change {
    let vacancy = vacancy.filter(|vacancy| vacancy.as_secs() > 1);
    let after = vacancy.map(|vacancy| format!(", after {} without one", span_text(vacancy.as_millis() as i64)));
    let message = format!("Node {node} became the active controller{}", after.unwrap_or_default());
    Change::of_node("controller_elected", node, message)
}

impl Change {
    fn of_node(kind: &'static str, broker: BrokerId, message: String) -> Change {
        Change {
            kind,
            message,
            broker,
            has_reason: false,
            values: String::new(),
            topics: Vec::new(),
            group: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(topics: impl IntoIterator<Item = &'static str>) -> Change {
        let affected = |topic: &str| Affected {
            topic: topic.into(),
            first_partition: 0,
            count: 2,
        };
        Change {
            topics: topics.into_iter().map(affected).collect(),
            ..Change::of_node("kind", BrokerId(1), String::new())
        }
    }

    #[test]
    fn hidden_topics_are_neither_named_nor_counted() {
        let history = ClusterHistory::default();
        history.record(1, (0, 1), [change([]), change(["secret"]), change(["secret", "a", "b"])]);
        let events = history.events(1, &|it| matches!(it, Resource::Topic("a" | "b")), &|_| true);
        let shown = Vec::from_iter(events.iter().map(|event| (event.topic.as_deref(), event.count)));
        assert_eq!(shown, [(Some("a"), 4)]);
        assert_eq!(history.events(1, &|_| true, &|_| true).len(), 3);
    }

    #[test]
    fn values_are_shown_only_to_a_caller_that_may_read_them_for_all_topics() {
        let history = ClusterHistory::default();
        let configured = Change {
            values: "from 1 to 2".to_owned(),
            ..change(["a", "b"])
        };
        history.record(1, (0, 1), [configured]);
        let message = |sees_values: Filter<'_>| history.events(1, &|_| true, sees_values).remove(0).message;
        assert_eq!(message(&|_| true), ": from 1 to 2");
        assert_eq!(message(&|it| it == Resource::Topic("a")), "");
    }

    #[test]
    fn the_history_is_bounded_and_reports_what_it_drops_early() {
        let history = ClusterHistory::default();
        history.record(0, (0, 1), [change([])]);
        history.record(HISTORY_MS, (1, 2), [change([])]);
        assert!(!history.has_dropped(HISTORY_MS));
        history.record(HISTORY_MS, (2, 3), vec![change([]); HISTORY_CHANGES_MAX]);
        assert!(history.has_dropped(HISTORY_MS));
        assert_eq!(history.events(HISTORY_MS, &|_| true, &|_| true).len(), HISTORY_CHANGES_MAX);
        history.record(HISTORY_MS, (3, 4), vec![change(vec!["t"; HISTORY_TOPICS_MAX / 2]); 3]);
        assert_eq!(history.events(HISTORY_MS, &|_| true, &|_| true).len(), 2);
    }
}
