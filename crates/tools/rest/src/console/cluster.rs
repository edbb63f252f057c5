//! Console endpoints for the cluster: brokers, partition health, the quorum and the disks.

use std::collections::BTreeMap;

use dohle_client::admin::cluster_info::DescribedBroker;
use dohle_client::admin::log_dirs::LogDirDescription;
use dohle_client::cluster::Topics;
use dohle_client::cluster_metadata::{Broker, ClusterMetadata};
use dohle_client::{Admin, ClientError, TopicPartition};
use dohle_protocol::ErrorCode;
use dohle_protocol::messages::describe_quorum::ReplicaState;
use futures_util::future::join_all;
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::replication::Reassignments;
use crate::caller::Caller;
use crate::error::RestError;
use crate::limits::{CONSOLE_PROBE_TIMEOUT, CONSOLE_PROBLEMS_MAX, CONSOLE_VOTER_SILENCE};
use crate::response::{RestResult, json};

pub(super) async fn brokers(caller: Caller) -> RestResult {
    let admin = caller.clients().responsive_admin().await?;
    let cluster = admin.describe_cluster(true).await?;
    let states: Vec<_> = cluster.brokers.iter().map(|described| state(&admin, described)).collect();
    let brokers = cluster.brokers.iter().zip(join_all(states).await).map(|(described, state)| {
        let broker = &described.broker;
        json!({"id": broker.id, "address": broker.address(), "rack": broker.rack, "is_fenced": described.is_fenced, "state": state})
    });
    let security = &admin.cluster().config().security;
    Ok(json(&json!({
        "id": cluster.cluster_id,
        "version": env!("CARGO_PKG_VERSION"),
        "brokers": brokers.collect::<Value>(),
        "registry": caller.proxy.registry_for(&caller).map(|registry| registry.urls()),
        "user": caller.user_name(),
        "is_restricted": admin.is_restricted(),
        "is_read_only": caller.proxy.config.is_read_only,
        "tools_need_settings": security.tls.is_some() || security.login.is_some(),
    })))
}

/// A fenced broker may be running: one with a full disk asks to be fenced.
async fn state(admin: &Admin, described: &DescribedBroker) -> &'static str {
    if !described.is_fenced {
        return "up";
    }
    match probe(admin, &described.broker, false).await {
        Some(dirs) if dirs.iter().any(LogDirDescription::is_full) => "full",
        Some(_) => "fenced",
        None => "down",
    }
}

/// The log directories of a broker, fenced or not. `None`: it does not respond. Empty: it refuses to tell this user.
async fn probe(admin: &Admin, broker: &Broker, with_replicas: bool) -> Option<Vec<LogDirDescription>> {
    match timeout(CONSOLE_PROBE_TIMEOUT, admin.probe_log_dirs(broker, with_replicas))
        .await
        .ok()?
    {
        Ok(dirs) => Some(dirs),
        Err(ClientError::Refused { .. }) => Some(Vec::new()),
        Err(_) => None,
    }
}

#[derive(Default, Serialize)]
pub(super) struct Health {
    topics: usize,
    partitions: usize,
    offline: usize,
    under_replicated: usize,
    /// By broker, as is the next.
    leaders: BTreeMap<i32, usize>,
    replicas: BTreeMap<i32, usize>,
    /// Some of the partitions that are counted above, the offline ones first.
    #[serde(rename = "troubles")]
    problems: Vec<Value>,
}

pub(super) async fn health(caller: Caller) -> RestResult {
    let admin = caller.clients().responsive_admin().await?;
    let metadata = admin.cluster().refresh_patiently(Topics::All).await?;
    Ok(json(&Health::of(&admin, &metadata).await))
}

impl Health {
    pub(super) async fn of(admin: &Admin, metadata: &ClusterMetadata) -> Health {
        let reassignments = Reassignments::of(admin, &Vec::from_iter(metadata.topics.values())).await;
        let mut health = Health::default();
        let mut problems = Vec::new();
        for topic in metadata.topics.values() {
            health.topics += usize::from(!topic.is_internal);
            for partition in &topic.partitions {
                health.partitions += 1;
                *health.leaders.entry(partition.leader).or_default() += 1;
                for &broker in &partition.replicas {
                    *health.replicas.entry(broker).or_default() += 1;
                }
                if partition.leader < 0 {
                    health.offline += 1;
                } else if reassignments.is_under_replicated(topic, partition) {
                    health.under_replicated += 1;
                } else {
                    continue;
                }
                problems.push((topic, partition));
            }
        }
        problems.sort_by_key(|(topic, partition)| (partition.leader >= 0, topic.is_internal));
        let shown = problems.iter().take(CONSOLE_PROBLEMS_MAX).map(|(topic, partition)| {
            json!({
                "topic": &*topic.name, "partition": partition.index,
                "leader": partition.leader, "replicas": partition.replicas, "in_sync": partition.in_sync,
            })
        });
        health.problems = shown.collect();
        health
    }
}

pub(super) async fn quorum(caller: Caller) -> RestResult {
    let admin = caller.clients().admin().await?;
    let quorum = admin.describe_quorum().await?;
    // A broker that reaches the leader too slowly describes the quorum from memory, which shows no majority.
    let has_majority =
        quorum.has_majority(CONSOLE_VOTER_SILENCE) || !dohle_diagnosis::availability(&admin, CONSOLE_PROBE_TIMEOUT).await?.lacks_controller;
    let member = |replica: &ReplicaState, votes: bool| {
        let node = quorum.nodes.iter().find(|node| node.node_id == replica.replica_id);
        let listener = node.and_then(|node| node.listeners.first());
        json!({
            "id": replica.replica_id, "votes": votes, "end": replica.log_end_offset,
            "address": listener.map(|listener| format!("{}:{}", listener.host, listener.port)),
            "fetched_ms": replica.last_fetch_timestamp, "caught_up_ms": replica.last_caught_up_timestamp,
        })
    };
    let voters = quorum.voters.iter().map(|replica| member(replica, true));
    let observers = quorum.observers.iter().map(|replica| member(replica, false));
    Ok(json(&json!({
        "leader": quorum.leader_id, "epoch": quorum.leader_epoch, "high_watermark": quorum.high_watermark,
        "has_majority": has_majority, "members": voters.chain(observers).collect::<Value>(),
    })))
}

pub(super) async fn disks(caller: Caller) -> RestResult {
    let mut shown = Vec::new();
    let admin = caller.clients().admin().await?;
    let mut all = log_dirs(&admin, None).await?;
    let mut fenced = admin.describe_cluster(true).await?.brokers;
    fenced.retain(|described| all.iter().all(|(id, _)| *id != described.broker.id));
    let probes: Vec<_> = fenced.iter().map(|described| probe(&admin, &described.broker, true)).collect();
    let probed = fenced.iter().zip(join_all(probes).await);
    all.extend(probed.filter_map(|(described, dirs)| Some((described.broker.id, Ok(dirs?)))));
    for (broker, dirs) in all {
        match dirs {
            Err(error) => shown.push(json!({"broker": broker, "error": error.to_string()})),
            Ok(dirs) => shown.extend(dirs.iter().map(|dir| {
                json!({
                    "broker": broker, "path": dir.path, "total": dir.total_bytes, "free": dir.usable_bytes, "is_full": dir.is_full(),
                    "error": (dir.error != ErrorCode::None).then_some("the directory is offline"),
                    "replicas": dir.replicas.len(),
                    "size": dir.replicas.iter().map(|replica| replica.size_bytes).sum::<i64>(),
                })
            })),
        }
    }
    Ok(json(&shown))
}

/// What a broker says of its directories.
pub(super) type LogDirs = (i32, Result<Vec<LogDirDescription>, ClientError>);

/// Asks all brokers that are not fenced at once. One that fails hides no other, but a missing right is the error of all.
pub(super) async fn log_dirs(admin: &Admin, partitions: Option<&[TopicPartition]>) -> Result<Vec<LogDirs>, RestError> {
    let metadata = admin.cluster().refresh_patiently(Topics::None).await?;
    let brokers: Vec<i32> = metadata.brokers.keys().copied().collect();
    let asked: Vec<_> = brokers.iter().map(|&broker| admin.describe_log_dirs(broker, partitions)).collect();
    let responses = join_all(asked).await;
    let mut errors = responses.iter().filter_map(|response| response.as_ref().err());
    match errors.find(|error| error.code() == Some(ErrorCode::ClusterAuthorizationFailed)) {
        Some(error) => Err(error.clone().into()),
        None => Ok(brokers.into_iter().zip(responses).collect()),
    }
}
