//! What an operator does to a running cluster. An operation may fail, or take effect after its error.

use std::collections::BTreeMap;
use std::rc::Rc;

use anyhow::{Result, ensure};
use dohle_client::admin::configs::{ConfigChange, Resource};
use dohle_client::admin::elections::Election;
use dohle_client::admin::entity_configs::EntityType;
use dohle_client::cluster_metadata::{ClusterMetadata, Leader, Partition};
use dohle_client::{Admin, TopicPartition};
use dohle_protocol::ErrorCode;
use dohle_protocol::messages::metadata::MetadataRequest;

use crate::clients::{SHARE_GROUP, Shared};
use crate::plan::Operation;
use crate::topics::{self, ARCHIVE, EVENTS, SCRATCH};
use crate::{Cluster, balancing, os, trace};

const PARTITIONS_MAX: usize = 6;

/// All partitions, including those of internal topics.
pub(crate) async fn partitions(admin: &Admin) -> Result<BTreeMap<TopicPartition, Partition>> {
    let mut all = BTreeMap::new();
    for topic in admin.list_topics().await? {
        all.extend(
            topic
                .partitions
                .into_iter()
                .map(|partition| (TopicPartition::new(topic.name.clone(), partition.index), partition)),
        );
    }
    Ok(all)
}

/// Creates what is missing, once all brokers are up.
pub(crate) async fn set_up(shared: &Shared) -> Result<()> {
    let admin = shared.admin().await?;
    shared.cluster.ensure_brokers_are_up(&admin).await?;
    for topic in topics::of(shared) {
        create(&admin, shared, topic).await?;
    }
    Ok(admin
        .alter_entity_configs(EntityType::Group, SHARE_GROUP, &set("share.auto.offset.reset", "earliest"), false)
        .await?)
}

async fn create(admin: &Admin, shared: &Shared, topic: &str) -> Result<()> {
    match admin.create_topic(&topics::definition(shared, topic)).await {
        Err(error) if error.code() != Some(ErrorCode::TopicAlreadyExists) => Err(error.into()),
        _ => Ok(()),
    }
}

pub(crate) fn set(key: &str, value: &str) -> [ConfigChange; 1] {
    [ConfigChange::Set(key.to_owned(), value.to_owned())]
}

pub(crate) async fn run(shared: Rc<Shared>, operation: Operation) -> Result<()> {
    let (admin, archive) = (shared.admin().await?, Resource::Topic(ARCHIVE.to_owned()));
    match operation {
        Operation::Reassign => reassign(&admin, &shared.cluster).await?,
        Operation::ElectLeaders => drop(admin.elect_leaders(Election::Preferred, None).await?),
        Operation::InstructBalancer => balancing::instruct(&admin, &shared.cluster).await?,
        Operation::AddPartition => {
            let count = partitions(&admin)
                .await?
                .keys()
                .filter(|partition| *partition.topic == *EVENTS)
                .count();
            admin.create_partitions(EVENTS, PARTITIONS_MAX.min(count + 1) as i32, None).await?;
        }
        Operation::RecreateTopic => {
            let doomed = shared.history.borrow().acknowledged_in(SCRATCH);
            if admin.delete_topic(SCRATCH).await.is_ok() {
                shared.history.borrow_mut().mark_gone(doomed);
            }
            create(&admin, &shared, SCRATCH).await?;
        }
        Operation::DeleteRecords => {
            let before = os::below(shared.history.borrow().acknowledged_in(ARCHIVE).len() + 1) as i64;
            raise(&mut shared.history.borrow_mut().archive_start_max, before);
            raise(&mut shared.history.borrow_mut().archive_deletion_max, before);
            let partition = TopicPartition::new(ARCHIVE, 0);
            let leader = admin.cluster().leader(&partition).await?;
            let results = admin.delete_records(&BTreeMap::from([(partition, before)])).await;
            results.into_values().try_for_each(|result| result.map(drop))?;
            // Otherwise a replica that has missed the deletion may be elected.
            if is_at_min_isr(&admin, &shared.cluster, leader).await? {
                raise(&mut shared.history.borrow_mut().archive_start_min, before);
                trace::count("operator: deleted records for good");
            }
        }
        Operation::DisableTiering => {
            shared.history.borrow_mut().archive_start_max = i64::MAX;
            admin.alter_configs(&archive, &set("remote.storage.enable", "false")).await?;
        }
        Operation::EnableTiering => admin.alter_configs(&archive, &set("remote.storage.enable", "true")).await?,
    }
    trace::line(format_args!("{operation:?} has succeeded"));
    trace::count(&format!("operator: {operation:?}"));
    Ok(())
}

/// Whether `leader` still leads the archive, with enough replicas in sync. The metadata of other brokers may be outdated.
async fn is_at_min_isr(admin: &Admin, cluster: &Cluster, leader: Leader) -> Result<bool> {
    let request = MetadataRequest {
        topics: None,
        ..MetadataRequest::default()
    };
    let metadata = ClusterMetadata::empty().updated(admin.cluster().call_node(leader.node, &request).await?);
    let partition = metadata.topic(ARCHIVE).and_then(|topic| topic.partitions.first());
    let min = cluster.setting("min.insync.replicas").unwrap_or_default().parse::<usize>()?;
    Ok(partition.is_some_and(|partition| partition.leader_epoch == leader.epoch && partition.in_sync.len() >= min))
}

fn raise(bound: &mut i64, to: i64) {
    *bound = to.max(*bound);
}

/// Moves about half of all partitions to random brokers.
async fn reassign(admin: &Admin, cluster: &Cluster) -> Result<()> {
    let mut targets = BTreeMap::new();
    for partition in partitions(admin).await?.into_keys().filter(|_| os::below(2) == 0) {
        let mut brokers = Vec::from_iter(cluster.brokers());
        let replicas = (0..cluster.replication_factor()).map(|_| brokers.swap_remove(os::below(brokers.len())) as i32);
        targets.insert(partition, Some(replicas.collect()));
    }
    Ok(admin
        .alter_reassignments(&targets)
        .await?
        .into_values()
        .collect::<Result<(), _>>()?)
}

/// Makes a follower the preferred leader of each partition.
pub(crate) async fn prefer_followers(admin: &Admin) -> Result<()> {
    let targets = partitions(admin)
        .await?
        .into_iter()
        .map(|(name, Partition { mut replicas, leader, .. })| {
            replicas.sort_by_cached_key(|id| (*id == leader, os::below(100)));
            (name, Some(replicas))
        });
    Ok(admin
        .alter_reassignments(&targets.collect())
        .await?
        .into_values()
        .collect::<Result<(), _>>()?)
}

pub(crate) async fn elect_preferred(admin: &Admin) -> Result<()> {
    admin.elect_leaders(Election::Preferred, None).await?;
    for (name, partition) in partitions(admin).await? {
        ensure!(partition.replicas.first() == Some(&partition.leader), "{name} is {partition:?}");
    }
    Ok(())
}
