//! Console endpoints for topics: a compact list, their sizes, and the partitions of one topic.

use std::collections::BTreeMap;
use std::sync::Arc;

use dohle_client::admin::offsets::at;
use dohle_client::cluster::Topics;
use dohle_client::cluster_metadata::Topic;
use dohle_client::config::IsolationLevel;
use dohle_client::{Admin, ClientError, TopicPartition};
use serde::Deserialize;
use serde_json::{Value, json};

use super::cluster::{LogDirs, log_dirs};
use super::replication::Reassignments;
use crate::caller::Caller;
use crate::error::RestError;
use crate::limits::CONSOLE_PROBE_TIMEOUT;
use crate::response::{Parameters, RestResult, check_topic, json};

/// A row for each: name, whether it is internal, partitions, replicas, partitions that are offline, and those that lack a replica.
pub(super) async fn list(caller: Caller) -> RestResult {
    let admin = caller.clients().admin().await?;
    let metadata = admin.cluster().refresh_patiently(Topics::All).await?;
    let reassignments = Reassignments::of(&admin, &Vec::from_iter(metadata.topics.values())).await;
    let rows = metadata.topics.values().map(|topic| {
        let partitions = &topic.partitions;
        let led = || partitions.iter().filter(|partition| partition.leader >= 0);
        let lacking = led().filter(|partition| reassignments.is_under_replicated(topic, partition));
        let replicas = partitions.first().map_or(0, |partition| partition.replicas.len());
        let offline = partitions.len() - led().count();
        (
            &*topic.name,
            topic.is_internal,
            partitions.len(),
            replicas,
            offline,
            lacking.count(),
        )
    });
    Ok(json(&rows.collect::<Vec<_>>()))
}

/// Pairs of a name and the bytes of one copy of the topic.
pub(super) async fn sizes(caller: Caller) -> RestResult {
    let admin = caller.clients().admin().await?;
    let mut partitions = largest_replicas(log_dirs(&admin, None).await?);
    partitions.extend(admin.tiered_sizes(CONSOLE_PROBE_TIMEOUT).await);
    let mut topics: BTreeMap<&str, i64> = BTreeMap::new();
    for (tp, bytes) in &partitions {
        *topics.entry(&tp.topic).or_default() += bytes;
    }
    Ok(json(&Vec::from_iter(topics)))
}

#[derive(Deserialize)]
pub(super) struct Named {
    topic: String,
}

pub(super) async fn get(caller: Caller, Parameters(named): Parameters<Named>) -> RestResult {
    let admin = caller.clients().admin().await?;
    let topic = describe(&admin, &named.topic).await?;
    let led = with_leader(&topic);
    let starts = offsets(&admin, &led, at::EARLIEST, IsolationLevel::ReadUncommitted).await?;
    let ends = offsets(&admin, &led, at::LATEST, IsolationLevel::ReadUncommitted).await?;
    // Sizes need a right on the cluster, which the reader of a topic may lack.
    let mut sizes = largest_replicas(log_dirs(&admin, Some(&led)).await.unwrap_or_default());
    sizes.extend(admin.tiered_sizes(CONSOLE_PROBE_TIMEOUT).await);
    let reassignments = Reassignments::of(&admin, &[&topic]).await;
    let partitions = topic.partitions.iter().map(|partition| {
        let tp = TopicPartition::new(topic.name.clone(), partition.index);
        json!({
            "partition": partition.index, "leader": partition.leader, "replicas": partition.replicas, "in_sync": partition.in_sync,
            "start": starts.get(&tp), "end": ends.get(&tp), "size": sizes.get(&tp),
            "is_under_replicated": reassignments.is_under_replicated(&topic, partition),
        })
    });
    let is_protected = !admin.protected_topics(vec![named.topic]).await.is_empty();
    Ok(json(
        &json!({"is_internal": is_internal(&topic), "is_protected": is_protected, "partitions": partitions.collect::<Value>()}),
    ))
}

/// The schema registry's topic counts too, although the metadata does not mark it.
pub(super) fn is_internal(topic: &Topic) -> bool {
    topic.is_internal || &*topic.name == "_schemas"
}

/// As the cluster has it now.
pub(super) async fn describe(admin: &Admin, name: &str) -> Result<Topic, RestError> {
    check_topic(name)?;
    let names = [Arc::from(name)];
    let named = Topics::Named {
        names: &names,
        create_missing: false,
    };
    let metadata = admin.cluster().refresh_patiently(named).await?;
    let topic = metadata.topics.get(name).ok_or_else(RestError::topic_not_hosted)?;
    if topic.partitions.is_empty() {
        ClientError::check(topic.error.code(), None)?;
    }
    Ok(topic.clone())
}

/// A question about one of the others would wait for its leader.
pub(super) fn with_leader(topic: &Topic) -> Vec<TopicPartition> {
    let led = topic.partitions.iter().filter(|partition| partition.leader >= 0);
    led.map(|partition| TopicPartition::new(topic.name.clone(), partition.index))
        .collect()
}

/// At a time, or at one of [`at`]. Partitions without an answer are left out, and so are those where no record is that late.
pub(super) async fn offsets(
    admin: &Admin,
    partitions: &[TopicPartition],
    time_ms: i64,
    isolation: IsolationLevel,
) -> Result<BTreeMap<TopicPartition, i64>, RestError> {
    let wanted = partitions.iter().map(|tp| (tp.clone(), time_ms)).collect();
    let found = admin.list_offsets(&wanted, isolation).await?.into_iter();
    let found = found.filter_map(|(tp, found)| Some((tp, found.ok()?.offset)));
    Ok(found.filter(|(_, offset)| *offset >= 0).collect())
}

fn largest_replicas(brokers: Vec<LogDirs>) -> BTreeMap<TopicPartition, i64> {
    dohle_client::admin::log_dirs::largest_replicas(brokers.into_iter().flat_map(|(_, dirs)| dirs.unwrap_or_default()))
}
