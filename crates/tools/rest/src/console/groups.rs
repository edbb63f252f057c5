//! Console endpoints for one group of any type: describe, delete, and reset offsets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dohle_client::admin::any_groups::GroupType;
use dohle_client::admin::group_offsets::GroupOffsets;
use dohle_client::admin::offsets::at;
use dohle_client::cluster::Topics;
use dohle_client::config::IsolationLevel::ReadUncommitted;
use dohle_client::consumer::OffsetAndMetadata;
use dohle_client::{Admin, ConsumerConfig, TopicPartition};
use dohle_service::clock::now_ms;
use serde::Deserialize;
use serde_json::{Value, json};

use super::topics::{self, offsets, with_leader};
use crate::body::RequestBody;
use crate::caller::Caller;
use crate::error::RestError;
use crate::groups::{describe, progress, readers};
use crate::limits::CONSOLE_PROBE_TIMEOUT;
use crate::response::{Parameters, RestResult, json, no_content};

/// Names of groups stand in the query: a browser takes `..` out of a path.
#[derive(Deserialize)]
pub(super) struct Named {
    group: String,
}

pub(super) async fn get(caller: Caller, Parameters(Named { group }): Parameters<Named>) -> RestResult {
    let admin = caller.clients().admin().await?;
    let described = describe(&admin, &group).await?;
    let (progress, observed) = tokio::join!(
        progress(&admin, &group, described.group_type),
        dohle_diagnosis::observe_groups(&admin, CONSOLE_PROBE_TIMEOUT, Some(group.as_str())),
    );
    let positions = progress?.partitions;
    let description = &described.description;
    let readers = readers(description);
    let mut all: BTreeSet<TopicPartition> = positions.keys().chain(readers.keys().copied()).cloned().collect();
    all.extend(observed.uncommitted(&group));
    let ends = ends(&admin, all.clone()).await?;
    let starts = offsets(&admin, &Vec::from_iter(ends.keys().cloned()), at::EARLIEST, ReadUncommitted).await?;
    let lags = observed.lags(&group, &positions, &starts, &ends).into_iter();
    let lags = BTreeMap::from_iter(lags.filter_map(|it| Some((it.partition, it.records?))));
    let partitions = all.iter().map(|tp| {
        let (position, end) = (positions.get(tp), ends.get(tp).copied());
        let members = readers.get(tp).map(Vec::as_slice).unwrap_or_default();
        json!({
            "topic": &*tp.topic, "partition": tp.partition, "committed": position.map(|position| position.offset), "end": end,
            "lag": lags.get(tp),
            "start": starts.get(tp),
            "member": members.first().map(|member| &member.id), "readers": members.len(),
        })
    });
    let members = description.members.iter().map(|member| {
        json!({
            "id": member.id, "instance": member.instance_id, "client": member.client_id, "host": member.host,
            "partitions": member.assignment.iter().map(|tp| json!([&*tp.topic, tp.partition])).collect::<Value>(),
        })
    });
    Ok(json(&json!({
        "time_ms": now_ms(), "state": description.state, "assignor": description.assignor, "coordinator": description.coordinator,
        "isolation_level": observed.isolation(), "quota": observed.quota(&description.members),
        "why_only_near": dohle_diagnosis::poison::why_only_near(described.group_type),
        "type": described.group_type.name(), "members": members.collect::<Value>(), "partitions": partitions.collect::<Value>(),
    })))
}

pub(super) async fn delete(caller: Caller, Parameters(Named { group }): Parameters<Named>) -> RestResult {
    let admin = caller.clients().admin().await?;
    must_be_empty(&admin, &group).await?;
    let mut deleted = admin.delete_groups(std::slice::from_ref(&group)).await?;
    deleted.remove(&group).ok_or_else(RestError::no_group)??;
    Ok(no_content())
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Reset {
    group: String,
    topic: String,
    /// Milliseconds since 1970, -1 for the end, or -2 for the start.
    time: i64,
}

/// All partitions of the topic, or none.
pub(super) async fn reset(caller: Caller, body: RequestBody) -> RestResult {
    let reset: Reset = body.parse()?;
    if reset.time < at::EARLIEST {
        return Err(RestError::unprocessable("time must be milliseconds since 1970, -1 or -2"));
    }
    let admin = caller.clients().admin().await?;
    let group_type = must_be_empty(&admin, &reset.group).await?;
    let topic = topics::describe(&admin, &reset.topic).await?;
    let led = with_leader(&topic);
    let mut found = offsets(&admin, &led, at::LATEST, ReadUncommitted).await?;
    if found.len() < topic.partitions.len() {
        return Err(RestError::unavailable(
            "Some partitions of the topic have no leader. Nothing was changed.",
        ));
    }
    let at_time = crate::offsets::offsets_at(&admin, &led.iter().map(|tp| (tp.clone(), reset.time)).collect()).await?;
    found.extend(at_time.into_iter().filter(|(_, offset)| *offset >= 0));
    set_offsets(&caller, &admin, reset.group, group_type, found).await
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Move {
    group: String,
    topic: String,
    partition: i32,
    offset: i64,
}

/// An offset outside the log is refused: the consumer would go wherever `auto.offset.reset` says.
pub(super) async fn move_in_partition(caller: Caller, body: RequestBody) -> RestResult {
    let wanted: Move = body.parse()?;
    let admin = caller.clients().admin().await?;
    let group_type = must_be_empty(&admin, &wanted.group).await?;
    let topic = topics::describe(&admin, &wanted.topic).await?;
    if topic.partitions.iter().all(|partition| partition.index != wanted.partition) {
        return Err(RestError::no_partition());
    }
    let mut led = with_leader(&topic);
    led.retain(|tp| tp.partition == wanted.partition);
    let first = offsets(&admin, &led, at::EARLIEST, ReadUncommitted).await?.pop_first();
    let last = offsets(&admin, &led, at::LATEST, ReadUncommitted).await?.pop_first();
    let Some(((tp, start), (_, end))) = first.zip(last) else {
        return Err(RestError::unavailable("The partition has no leader. Nothing was changed."));
    };
    if !(start..=end).contains(&wanted.offset) {
        return Err(RestError::unprocessable(format!("The offset must be between {start} and {end}.")));
    }
    set_offsets(&caller, &admin, wanted.group, group_type, BTreeMap::from([(tp, wanted.offset)])).await
}

async fn set_offsets(
    caller: &Caller,
    admin: &Admin,
    group: String,
    group_type: GroupType,
    found: BTreeMap<TopicPartition, i64>,
) -> RestResult {
    if group_type == GroupType::Share {
        for result in admin.alter_share_group_offsets(&group, &found).await?.into_values() {
            result?;
        }
        return Ok(no_content());
    }
    let mut properties = caller.clients().consumer_properties();
    properties.set("group.id", group);
    let config = ConsumerConfig::from_properties(&properties).map_err(RestError::kafka)?;
    let offsets = found.into_iter().map(|(tp, offset)| (tp, OffsetAndMetadata::new(offset))).collect();
    caller.clients().consumer(config).await?.commit_offsets(offsets).await?;
    Ok(no_content())
}

async fn must_be_empty(admin: &Admin, group: &str) -> Result<GroupType, RestError> {
    let described = describe(admin, group).await?;
    if described.description.members.is_empty() {
        return Ok(described.group_type);
    }
    Err(RestError::invalid_request("The group has members. Stop its consumers first."))
}

pub(super) async fn committed(admin: &Admin, group: &str) -> Result<GroupOffsets, RestError> {
    let mut committed = admin.list_group_offsets(&[group.to_owned()]).await?;
    Ok(committed.remove(group).ok_or_else(RestError::no_group)??)
}

/// Of those among the partitions that exist and have a leader.
pub(super) async fn ends(admin: &Admin, partitions: BTreeSet<TopicPartition>) -> Result<BTreeMap<TopicPartition, i64>, RestError> {
    let mut names: Vec<Arc<str>> = partitions.iter().map(|tp| tp.topic.clone()).collect();
    names.dedup();
    if names.is_empty() {
        return Ok(BTreeMap::new());
    }
    let named = Topics::Named {
        names: &names,
        create_missing: false,
    };
    // Members may read topics that this user cannot see. To name those would add denials to the audit log.
    let topics = if admin.is_restricted() { Topics::All } else { named };
    let metadata = admin.cluster().refresh_patiently(topics).await?;
    let led: Vec<TopicPartition> = partitions.into_iter().filter(|tp| metadata.leader(tp).is_some()).collect();
    offsets(admin, &led, at::LATEST, ReadUncommitted).await
}

/// A client may commit any number.
pub(super) fn lag(end: i64, committed: i64) -> i64 {
    end.saturating_sub(committed).max(0)
}
