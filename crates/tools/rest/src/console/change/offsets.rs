//! Plans that move a group's offsets, restore them, and delete the group. New offsets are found as for `--reset-offsets`.

use std::collections::{BTreeMap, BTreeSet};

use dohle_client::admin::any_groups::{GroupType, Position};
use dohle_client::admin::group_offsets::GroupOffsets;
use dohle_client::consumer::OffsetAndMetadata;
use dohle_client::{Admin, TopicPartition};
use dohle_diagnosis::reset_plan::{Offsets, Target, new_offsets};
use serde::Deserialize;
use serde_json::{Value, json};

use super::affected::{Ranges, offset_cell, ranges, scope};
use super::plan::{Plan, Preview, applied, counted, in_all_partitions};
use super::share_skip;
use crate::caller::Caller;
use crate::console::groups::{Named, ends};
use crate::console::topics;
use crate::error::RestError;
use crate::groups::{describe, progress};
use crate::limits::CONSOLE_PROBE_TIMEOUT;
use crate::response::{Parameters, RestResult, json};

struct Group {
    id: String,
    group_type: GroupType,
    members: usize,
    positions: BTreeMap<TopicPartition, Position>,
}

impl Group {
    async fn read(admin: &Admin, id: String) -> Result<Group, RestError> {
        let described = describe(admin, &id).await?;
        let progress = progress(admin, &id, described.group_type).await?;
        if let Some(error) = progress.error {
            return Err(error.into());
        }
        Ok(Group {
            id,
            group_type: described.group_type,
            members: described.description.members.len(),
            positions: progress.partitions,
        })
    }

    /// Brokers move the offsets only of a group without members.
    fn preview(&self) -> Preview {
        let mut preview = Preview::default();
        let consumers = if self.members == 1 { "consumer" } else { "consumers" };
        let members = self.members;
        preview.waits_for =
            (members > 0).then(|| format!("Stop the group's {members} {consumers} now. The change is applied as soon as none is left."));
        preview
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Destination {
    Earliest,
    Latest,
    TimeMs(i64),
    Offset(i64),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Reset {
    group: String,
    topic: String,
    /// Null: all.
    partition: Option<i32>,
    to: Destination,
    /// The offset for each partition, from the preview. So the messages that have arrived since then are not skipped.
    pinned: Option<Vec<(i32, i64)>>,
}

pub(super) async fn reset(admin: Admin, wanted: Reset) -> Result<Plan, RestError> {
    let group = Group::read(&admin, wanted.group).await?;
    let topic = topics::describe(&admin, &wanted.topic).await?;
    let scope = scope(&topic, wanted.partition)?;
    let target = match (wanted.pinned, wanted.to) {
        (Some(pinned), _) => {
            let offsets = pinned
                .into_iter()
                .map(|(index, offset)| (TopicPartition::new(topic.name.clone(), index), offset));
            Target::File(BTreeMap::from([(
                group.id.clone(),
                offsets.filter(|(tp, _)| scope.contains(tp)).collect(),
            )]))
        }
        (None, Destination::Earliest) => Target::Earliest,
        (None, Destination::Latest) => Target::Latest,
        (None, Destination::TimeMs(time_ms)) => Target::Time(time_ms),
        (None, Destination::Offset(offset)) => Target::Offset(offset),
    };
    let planned = new_offsets(&admin, &group.id, &target, &scope, &GroupOffsets::new()).await?;
    let ranges = ranges(&admin, &scope).await?;
    if let Target::Offset(offset) = target {
        must_be_within(&ranges, offset, 0)?;
    }
    let mut preview = group.preview();
    if !planned.without_later_record.is_empty() {
        let partitions = counted(planned.without_later_record.len() as i64, "partition");
        preview.note_as(
            "warn",
            json!([
                "No message is that late in ",
                partitions,
                ", so the group goes to the end there. Check the date."
            ]),
        );
    }
    preview.pinned = json!({"pinned": Vec::from_iter(planned.offsets.iter().map(|(tp, offset)| (tp.partition, *offset)))});
    Ok(plan_moves(admin, group, planned.offsets, &ranges, preview))
}

/// `offset` must lie in each range, and at least `margin` before its end.
fn must_be_within(ranges: &Ranges, offset: i64, margin: i64) -> Result<(), RestError> {
    match ranges.values().find(|(start, end)| !(*start..=end - margin).contains(&offset)) {
        Some((start, end)) => Err(RestError::unprocessable(format!(
            "The offset must be between {start} and {}.",
            end - margin
        ))),
        None => Ok(()),
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Skip {
    group: String,
    topic: String,
    partition: i32,
    offset: i64,
}

/// Moves the group past one record.
pub(super) async fn skip(admin: Admin, wanted: Skip) -> Result<Plan, RestError> {
    let group = Group::read(&admin, wanted.group).await?;
    let topic = topics::describe(&admin, &wanted.topic).await?;
    let ranges = ranges(&admin, &scope(&topic, Some(wanted.partition))?).await?;
    let offset = wanted.offset;
    must_be_within(&ranges, offset, 1)?;
    let tp = TopicPartition::new(topic.name.clone(), wanted.partition);
    let mut preview = group.preview();
    if group.group_type != GroupType::Share {
        return Ok(plan_moves(admin, group, Offsets::from([(tp, offset + 1)]), &ranges, preview));
    }
    let first = group.positions.get(&tp).map(|position| position.offset.max(ranges[&tp].0));
    let first = first.filter(|first| *first <= offset);
    let first = first.ok_or_else(|| RestError::unprocessable(format!("The group is not waiting for offset {offset}.")))?;
    preview.cost("skips", offset + 1 - first);
    let skipped = match first == offset {
        true => json!(["The group skips 1 message, offset ", offset, "."]),
        false => json!(["The group skips its unfinished messages from offset ", first, " to ", offset, "."]),
    };
    preview.note_as("warn", skipped);
    preview.note("It is rejected, so it goes to the group's dead-letter queue if there is one. Later messages keep their state.");
    Ok(preview.then(share_skip::reject_up_to(admin, group.id, topic, tp, offset)))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Restore {
    group: String,
    /// The time of the event in the group's timeline.
    time_ms: i64,
}

/// Moves the group back to the offsets that it had before a reset, or before they were deleted.
pub(super) async fn restore(admin: Admin, wanted: Restore) -> Result<Plan, RestError> {
    let events = Box::pin(dohle_diagnosis::offset_resets(&admin, CONSOLE_PROBE_TIMEOUT, &wanted.group)).await?;
    let event = events.into_iter().find(|event| event.time_ms == wanted.time_ms);
    let event = event.ok_or_else(|| RestError::not_found("No broker remembers this reset."))?;
    let group = match Group::read(&admin, wanted.group.clone()).await {
        Err(error) if error.code() == RestError::no_group().code() => Group {
            id: wanted.group,
            group_type: GroupType::Classic,
            members: 0,
            positions: BTreeMap::new(),
        },
        group => group?,
    };
    let mut old: Offsets = event
        .offsets
        .iter()
        .filter(|change| change.old_offset >= 0)
        .map(|change| (TopicPartition::new(change.topic.as_str(), change.partition), change.old_offset))
        .collect();
    let recorded: BTreeSet<TopicPartition> = old.keys().cloned().collect();
    let scope: BTreeSet<TopicPartition> = ends(&admin, recorded).await?.into_keys().collect();
    old.retain(|tp, _| scope.contains(tp));
    if old.is_empty() {
        return Err(RestError::unprocessable(
            "None of these partitions had an offset before, and is available now.",
        ));
    }
    let mut preview = group.preview();
    let left_out = (event.offsets.len() - old.len()) as i64 + i64::from(event.omitted_offsets);
    preview.cost("partitions left out", left_out);
    if left_out > 0 {
        let reason = " cannot be restored: without an earlier offset, unavailable, hidden, or not recorded.";
        preview.note_as("warn", json!([counted(left_out, "partition"), reason]));
    }
    let target = Target::File(BTreeMap::from([(group.id.clone(), old)]));
    let planned = new_offsets(&admin, &group.id, &target, &scope, &GroupOffsets::new()).await?;
    preview.cost("offsets outside the log", planned.warnings.len() as i64);
    if let Some(warning) = planned.warnings.first() {
        preview.note_as("warn", format!("Not all old offsets are still in the log. {warning}."));
    }
    let ranges = ranges(&admin, &scope).await?;
    Ok(plan_moves(admin, group, planned.offsets, &ranges, preview))
}

/// The resets that can be restored, the latest first.
pub(in crate::console) async fn list_resets(caller: Caller, Parameters(named): Parameters<Named>) -> RestResult {
    let admin = caller.clients().admin().await?;
    let events = Box::pin(dohle_diagnosis::offset_resets(&admin, CONSOLE_PROBE_TIMEOUT, &named.group)).await?;
    let rows = events.iter().map(|event| {
        json!({"time_ms": event.time_ms, "text": event.message, "can_restore": event.offsets.iter().any(|change| change.old_offset >= 0)})
    });
    Ok(json(&Value::from_iter(rows)))
}

/// The messages that a move to `new` skips, and those that it delivers again. `start` and `end` are those of the log.
fn cost_of_move(old: Option<Position>, new: i64, (start, end): (i64, i64)) -> (i64, i64) {
    let from = old.map_or(start, |old| old.offset.clamp(start, end));
    // A share group has finished some messages after its start offset, and a move forgets which.
    let finished = old.and_then(|old| old.reported_lag).map_or(0, |lag| (end - from - lag).max(0));
    ((new - from).max(0), (from - new).max(0) + finished.min((end - new).max(0)))
}

fn plan_moves(admin: Admin, group: Group, offsets: Offsets, ranges: &Ranges, mut preview: Preview) -> Plan {
    let mut rows = Vec::new();
    let (mut all_skipped, mut all_repeated) = (0, 0);
    for (tp, &new) in &offsets {
        let old = group.positions.get(tp).copied();
        let (skipped, repeated) = cost_of_move(old, new, ranges[tp]);
        preview.cost(format!("skips in {tp}"), skipped);
        preview.cost(format!("repeats in {tp}"), repeated);
        all_skipped += skipped;
        all_repeated += repeated;
        rows.push(json!([
            tp.to_string(),
            offset_cell(old.map(|old| old.offset)),
            new,
            skipped,
            repeated
        ]));
    }
    let summary = json!([
        "The group skips ",
        counted(all_skipped, "message"),
        ", and reads ",
        counted(all_repeated, "message"),
        " again."
    ]);
    preview.note_as(if all_skipped + all_repeated > 0 { "warn" } else { "" }, summary);
    preview.table(
        "New offsets",
        &["Partition", "Old offset", "New offset", "Skipped", "Read again"],
        &rows,
    );
    if group.group_type == GroupType::Share {
        preview.note("A share group forgets which messages it has acknowledged in these partitions, so those numbers are upper bounds.");
    }
    preview.then(async move {
        let results = if group.group_type == GroupType::Share {
            admin.alter_share_group_offsets(&group.id, &offsets).await?
        } else {
            let commits: GroupOffsets = offsets
                .into_iter()
                .map(|(tp, offset)| (tp, OffsetAndMetadata::new(offset)))
                .collect();
            admin.alter_group_offsets(&group.id, &commits).await?
        };
        in_all_partitions(results)?;
        applied("The offsets are moved. Start the group's consumers again.")
    })
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct DeleteGroup {
    group: String,
}

pub(super) async fn delete_group(admin: Admin, wanted: DeleteGroup) -> Result<Plan, RestError> {
    let group = Group::read(&admin, wanted.group).await?;
    if group.members > 0 {
        return Err(RestError::invalid_request("The group has members. Stop its consumers first."));
    }
    let partitions: BTreeSet<TopicPartition> = group.positions.keys().cloned().collect();
    let ends = ends(&admin, partitions).await?;
    let mut preview = Preview::default();
    preview.note_as(
        "warn",
        "The group loses its offsets. Consumers that join it later begin where their auto.offset.reset says.",
    );
    let mut rows = Vec::new();
    for (tp, position) in &group.positions {
        preview.cost(format!("offset {} in {tp}", position.offset), 1);
        let unread = ends.get(tp).map_or_else(|| "unknown".into(), |end| Value::from(position.lag(*end)));
        rows.push(json!([tp.to_string(), position.offset, unread]));
    }
    if !rows.is_empty() {
        preview.table("Deleted offsets", &["Partition", "Offset", "Unread messages"], &rows);
    }
    if admin.is_restricted() {
        preview.note("It also loses its offsets in any topics that are hidden from your user.");
    }
    Ok(preview.then(async move {
        for result in admin.delete_groups(std::slice::from_ref(&group.id)).await?.into_values() {
            result?;
        }
        applied(format!("Group {} is deleted.", group.id))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_move_costs_the_messages_between_its_offsets_that_are_in_the_log() {
        let cost = |offset: i64, reported_lag: Option<i64>, new: i64| cost_of_move(Some(Position { offset, reported_lag }), new, (10, 20));
        assert_eq!(
            [cost(14, None, 20), cost(14, None, 10), cost(14, None, 14)],
            [(6, 0), (0, 4), (0, 0)]
        );
        assert_eq!([cost(3, None, 12), cost(99, None, 18)], [(2, 0), (0, 2)]);
        assert_eq!(cost_of_move(None, 20, (10, 20)), (10, 0));
        assert_eq!([cost(14, Some(1), 15), cost(14, Some(1), 20)], [(1, 5), (6, 0)]);
    }
}
