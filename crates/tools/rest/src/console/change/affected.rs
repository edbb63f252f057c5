//! What a change of a topic affects: its messages, groups and producers. What cannot be found out becomes a warning.

use std::collections::{BTreeMap, BTreeSet};

use dohle_client::admin::any_groups::{Position, reading_groups};
use dohle_client::admin::configs::Resource;
use dohle_client::admin::offsets::at;
use dohle_client::cluster_metadata::Topic;
use dohle_client::{Admin, ClientError, TopicPartition};
use dohle_diagnosis::reset_plan::{Offsets, offsets_at};
use dohle_protocol::observations::ObservationRequest;
use futures_util::future::join_all;
use serde_json::{Value, json};

use super::plan::Preview;
use crate::console::topics::{describe, is_internal, with_leader};
use crate::error::RestError;
use crate::limits::{CONSOLE_ACTIVE_PRODUCER_MS, CONSOLE_AFFECTED_NAMED_MAX, CONSOLE_AFFECTED_TIMEOUT};

/// The log start offset and the high watermark of each partition.
pub(super) type Ranges = BTreeMap<TopicPartition, (i64, i64)>;

/// A group's position in each partition of one topic.
type Positions = BTreeMap<TopicPartition, Position>;

/// Refuses a topic whose records the cluster itself depends on.
pub(super) async fn user_topic(admin: &Admin, name: &str) -> Result<Topic, RestError> {
    let topic = describe(admin, name).await?;
    if is_internal(&topic) {
        return Err(RestError::unprocessable(format!(
            "{name} is an internal topic, which only the cluster writes to."
        )));
    }
    Ok(topic)
}

/// One partition of the topic, or all. Each must have a leader.
pub(super) fn scope(topic: &Topic, only: Option<i32>) -> Result<BTreeSet<TopicPartition>, RestError> {
    let mut scope = BTreeSet::new();
    for partition in topic
        .partitions
        .iter()
        .filter(|partition| only.is_none_or(|only| only == partition.index))
    {
        if partition.leader < 0 {
            return Err(RestError::unavailable(format!(
                "Partition {} of {} has no leader.",
                partition.index, topic.name
            )));
        }
        scope.insert(TopicPartition::new(topic.name.clone(), partition.index));
    }
    if scope.is_empty() {
        Err(RestError::no_partition())
    } else {
        Ok(scope)
    }
}

pub(super) async fn ranges(admin: &Admin, scope: &BTreeSet<TopicPartition>) -> Result<Ranges, RestError> {
    let starts = offsets_at(admin, scope, at::EARLIEST).await?;
    let ends = offsets_at(admin, scope, at::LATEST).await?;
    Ok(starts
        .into_iter()
        .zip(ends.into_values())
        .map(|((tp, start), end)| (tp, (start, end.max(start))))
        .collect())
}

/// The ranges of the partitions that have a leader, for a change that is also possible while some are offline.
pub(super) async fn known_ranges(admin: &Admin, topic: &Topic, preview: &mut Preview) -> Ranges {
    let led = BTreeSet::from_iter(with_leader(topic));
    let found = tokio::time::timeout(CONSOLE_AFFECTED_TIMEOUT, Box::pin(ranges(admin, &led))).await;
    let found = found.ok().and_then(Result::ok).unwrap_or_default();
    if found.len() < topic.partitions.len() {
        preview.warn(
            "uncounted messages",
            "Some partitions are unavailable, so their messages are not counted.",
        );
    }
    found
}

pub(super) fn messages_in(ranges: &Ranges) -> i64 {
    ranges.values().map(|(start, end)| end - start).sum()
}

/// Names the groups that read the topic, with their unread messages. With `before`, it counts only the messages before those offsets.
pub(super) async fn add_groups(admin: &Admin, topic: &str, ranges: &Ranges, before: Option<&Offsets>, preview: &mut Preview) {
    let Ok(Ok((groups, is_complete))) = tokio::time::timeout(CONSOLE_AFFECTED_TIMEOUT, Box::pin(groups_of(admin, topic))).await else {
        return preview.warn("unknown groups", "The groups that read the topic could not be listed.");
    };
    let mut rows = Vec::new();
    for (group, positions) in &groups {
        let unread = unread(positions, ranges, before);
        preview.cost(format!("group {group}"), 1);
        preview.cost(format!("unread by {group}"), if before.is_some() { unread } else { 0 });
        rows.push(json!([group, unread]));
    }
    if !rows.is_empty() {
        let header = if before.is_some() {
            "Unread messages that it loses"
        } else {
            "Unread messages"
        };
        preview.table("Affected groups", &["Group", header], &rows);
    }
    if !is_complete {
        preview.note("There may be other groups: some are unavailable, or hidden from your user.");
    } else if rows.is_empty() {
        preview.note("No group reads the topic.");
    }
}

fn unread(positions: &Positions, ranges: &Ranges, before: Option<&Offsets>) -> i64 {
    let in_partition = |(tp, position): (&TopicPartition, &Position)| {
        let &(start, end) = ranges.get(tp)?;
        let limit = before.map_or(Some(end), |before| before.get(tp).copied())?;
        Some((limit - position.offset.clamp(start, end)).clamp(0, position.lag(end).max(0)))
    };
    positions.iter().filter_map(in_partition).sum()
}

/// The groups that have an offset or an assignment in the topic, and whether those are certain to be all.
async fn groups_of(admin: &Admin, topic: &str) -> Result<(BTreeMap<String, Positions>, bool), ClientError> {
    let listed = admin.list_groups(&[], &[]).await?;
    let reading = reading_groups(&listed);
    let mut groups = BTreeMap::new();
    let mut is_complete = !admin.is_restricted();
    for (id, progress) in admin.group_progress(&reading).await? {
        is_complete &= progress.is_ok();
        let mut positions = progress.map(|progress| progress.partitions).unwrap_or_default();
        positions.retain(|tp, _| *tp.topic == *topic);
        if !positions.is_empty() {
            groups.insert(id, positions);
        }
    }
    let others: Vec<String> = listed
        .into_iter()
        .filter(|group| group.state != "Empty" && !groups.contains_key(&group.id))
        .map(|group| group.id)
        .collect();
    for (id, described) in admin.describe_any_groups(&others).await? {
        let members = described.map(|group| group.description.members).unwrap_or_default();
        if members.iter().any(|member| member.assignment.iter().any(|tp| *tp.topic == *topic)) {
            groups.insert(id, Positions::new());
        }
    }
    Ok((groups, is_complete))
}

/// Names the clients that have written to the topic lately, and returns whether there are any.
pub(super) async fn add_producers(admin: &Admin, topic: &Topic, preview: &mut Preview) -> bool {
    let wanted = ObservationRequest {
        with_history: true,
        topic: Some(topic.name.to_string()),
        ..ObservationRequest::default()
    };
    let leaders: BTreeSet<i32> = topic
        .partitions
        .iter()
        .map(|partition| partition.leader)
        .filter(|id| *id >= 0)
        .collect();
    let requests: Vec<_> = leaders.into_iter().map(|id| producers_at(admin, id, &wanted)).collect();
    let responses = join_all(requests).await;
    if responses.iter().any(Option::is_none) {
        preview.warn("unknown producers", "A broker has not reported the topic's producers.");
    }
    let producers: BTreeSet<String> = responses.into_iter().flatten().flatten().collect();
    if producers.is_empty() {
        return false;
    }
    let named = Vec::from_iter(producers.iter().take(CONSOLE_AFFECTED_NAMED_MAX).map(String::as_str)).join("; ");
    let more = if producers.len() > CONSOLE_AFFECTED_NAMED_MAX {
        "; and more"
    } else {
        ""
    };
    preview.warn(
        "producers",
        format!("Producers have written to it in the last five minutes: {named}{more}."),
    );
    true
}

async fn producers_at(admin: &Admin, broker: i32, wanted: &ObservationRequest) -> Option<Vec<String>> {
    let observed = tokio::time::timeout(CONSOLE_AFFECTED_TIMEOUT, Box::pin(admin.observations(broker, wanted))).await;
    let traffic = observed.ok()?.ok()??.client_traffic.into_iter();
    let active = traffic.filter(|it| !it.is_read && wanted.topic.as_ref() == Some(&it.topic) && it.idle_ms < CONSOLE_ACTIVE_PRODUCER_MS);
    Some(active.map(|it| it.client.to_string()).collect())
}

/// A setting of the topic's first leader, if the user may read it.
pub(super) async fn broker_setting(admin: &Admin, topic: &Topic, key: &str) -> Option<String> {
    let leader = topic.partitions.iter().map(|partition| partition.leader).find(|id| *id >= 0)?;
    let resources = [Resource::Broker(leader)];
    let described = tokio::time::timeout(CONSOLE_AFFECTED_TIMEOUT, Box::pin(admin.describe_configs(&resources, false))).await;
    described.ok()?.ok()?.concat().into_iter().find(|entry| entry.name == key)?.value
}

/// A table's cell for an offset that may be missing.
pub(super) fn offset_cell(offset: Option<i64>) -> Value {
    offset.map_or_else(|| "none".into(), Value::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unread_messages_lie_within_the_log_and_before_the_limit() {
        let tp = TopicPartition::new("t", 0);
        let ranges = Ranges::from([(tp.clone(), (10, 20))]);
        let count = |offset: i64, reported_lag: Option<i64>, before: Option<i64>| {
            let before = before.map(|before| Offsets::from([(tp.clone(), before)]));
            unread(
                &Positions::from([(tp.clone(), Position { offset, reported_lag })]),
                &ranges,
                before.as_ref(),
            )
        };
        assert_eq!([count(14, None, None), count(3, None, None), count(99, None, None)], [6, 10, 0]);
        assert_eq!([count(14, None, Some(16)), count(14, None, Some(12))], [2, 0]);
        assert_eq!(count(14, Some(1), None), 1);
    }
}
