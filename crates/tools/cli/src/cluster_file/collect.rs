//! Reads the current state of a cluster.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context;
use dohle_client::admin::configs::{ConfigEntry, ConfigSource, Resource};
use dohle_client::admin::entity_configs::EntityType;
use dohle_client::{Admin, ClientError, TopicPartition, cluster_metadata};
use dohle_protocol::ErrorCode;
use dohle_protocol::acl::{Acl, AclFilter};

use super::{GroupConfigs, Quotas, Topic};
use crate::connect::pipelined;

pub(crate) async fn topics(admin: &Admin, is_meant: impl Fn(&cluster_metadata::Topic) -> bool) -> anyhow::Result<BTreeMap<String, Topic>> {
    let mut listed = admin.list_topics().await.context("Failed to list topics")?;
    listed.retain(is_meant);
    if listed.is_empty() {
        return Ok(BTreeMap::new());
    }
    let moves = match admin.list_reassignments(None).await {
        Err(ClientError::Unsupported { .. }) => BTreeMap::new(),
        // Whoever may only see topics can apply them.
        Err(error) if error.code() == Some(ErrorCode::ClusterAuthorizationFailed) => BTreeMap::new(),
        moves => moves.context("Failed to list partition reassignments")?,
    };
    let resources: Vec<Resource> = listed.iter().map(|topic| Resource::Topic(topic.name.to_string())).collect();
    let described = admin.describe_configs(&resources, false).await;
    let described = described.context("Failed to describe topic configurations")?;
    let topic = |(topic, configs): (cluster_metadata::Topic, Vec<ConfigEntry>)| {
        // Replicas that are about to go do not count any more.
        let leaving = moves
            .get(&TopicPartition::new(&*topic.name, 0))
            .map_or(0, |moving| moving.removing.len());
        let replicas = topic.partitions.first().map_or(0, |partition| partition.replicas.len());
        let set = configs.into_iter().filter(|entry| entry.source == ConfigSource::Topic);
        let state = Topic {
            partitions: i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX),
            replication_factor: i16::try_from(replicas.saturating_sub(leaving)).unwrap_or(i16::MAX),
            configs: set.filter_map(|entry| Some((entry.name, entry.value?))).collect(),
        };
        (topic.name.to_string(), state)
    };
    Ok(listed.into_iter().zip(described).map(topic).collect())
}

/// Groups without a configuration of their own are left out.
pub(crate) async fn groups(admin: &Admin, names: impl IntoIterator<Item = &String>) -> anyhow::Result<GroupConfigs> {
    let described = names.into_iter().map(async |name| {
        let entries = admin.describe_entity_configs(EntityType::Group, name, false).await;
        let entries = entries.with_context(|| format!("Failed to describe the configuration of group {name:?}"))?;
        let set = entries.into_iter().filter(|entry| entry.source == ConfigSource::Group);
        anyhow::Ok((name.clone(), set.filter_map(|entry| Some((entry.name, entry.value?))).collect()))
    });
    let mut groups = GroupConfigs::from_iter(pipelined(described).await?);
    groups.retain(|_, configs| !configs.is_empty());
    Ok(groups)
}

/// `None`: the cluster heeds no rules, and keeps none.
pub(crate) async fn acls(admin: &Admin) -> anyhow::Result<Option<BTreeSet<Acl>>> {
    match admin.acls(&AclFilter::EVERYTHING).await {
        Err(error) if error.code() == Some(ErrorCode::SecurityDisabled) => Ok(None),
        acls => Ok(Some(acls.context("Failed to describe ACLs")?.into_iter().collect())),
    }
}

pub(crate) async fn quotas(admin: &Admin) -> anyhow::Result<Quotas> {
    match admin.all_quotas().await {
        Err(ClientError::Unsupported { .. }) => Ok(Quotas::new()),
        quotas => quotas.context("Failed to describe quotas"),
    }
}

/// Those with a password for SCRAM.
pub(crate) async fn users(admin: &Admin) -> anyhow::Result<BTreeSet<String>> {
    match admin.scram_users(&[]).await {
        Err(ClientError::Unsupported { .. }) => Ok(BTreeSet::new()),
        users => Ok(users.context("Failed to describe users")?.into_keys().collect()),
    }
}
