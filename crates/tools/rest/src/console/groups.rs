//! Console endpoint that describes one group of any type.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dohle_client::admin::group_offsets::GroupOffsets;
use dohle_client::admin::offsets::at;
use dohle_client::cluster::Topics;
use dohle_client::config::IsolationLevel::ReadUncommitted;
use dohle_client::{Admin, TopicPartition};
use dohle_service::clock::now_ms;
use serde::Deserialize;
use serde_json::{Value, json};

use super::topics::offsets;
use crate::caller::Caller;
use crate::error::RestError;
use crate::groups::{describe, progress, readers};
use crate::limits::CONSOLE_PROBE_TIMEOUT;
use crate::response::{Parameters, RestResult, json};

/// Names of groups stand in the query: a browser takes `..` out of a path.
#[derive(Deserialize)]
pub(super) struct Named {
    pub(super) group: String,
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
