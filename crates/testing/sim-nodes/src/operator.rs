//! What an operator does to a running cluster. An operation may fail, or take effect after its error.

use std::collections::BTreeMap;
use std::rc::Rc;

use anyhow::{Result, ensure};
use dohle_client::admin::configs::{ConfigChange, Resource};
use dohle_client::admin::elections::Election;
use dohle_client::admin::entity_configs::EntityType;
use dohle_client::cluster_metadata::Partition;
use dohle_client::{Admin, TopicPartition};
use dohle_protocol::ErrorCode;

use crate::clients::{SHARE_GROUP, Shared};
use crate::node::RESTART_DELAY;
use crate::plan::{NodeFault, Operation};
use crate::time::millis;
use crate::topics::{self, ARCHIVE, EVENTS, SCRATCH};
use crate::{Cluster, balancing, deletions, os, settings, trace};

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
    let mut changed = None;
    match operation {
        Operation::ChangeSettings => changed = Some(settings::change(&admin, &shared).await?),
        Operation::Reassign => reassign(&admin, &shared).await?,
        Operation::CancelReassignments => {
            let moving = admin.list_reassignments(None).await?.into_keys();
            admin
                .alter_reassignments(&moving.map(|partition| (partition, None)).collect())
                .await?;
        }
        Operation::MoveBetweenLogDirs => move_between_log_dirs(&admin, &shared.cluster).await?,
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
        Operation::DeleteRecords => delete_records(&admin, &shared).await?,
        Operation::DisableTiering => {
            shared.deletions.borrow_mut().disabling_tiering += 1;
            let result = admin.alter_configs(&archive, &set("remote.storage.enable", "false")).await;
            deletions::allow_end_of_tiering(&shared);
            if result
                .as_ref()
                .err()
                .is_none_or(|error| error.code() == Some(ErrorCode::InvalidConfig))
            {
                shared.deletions.borrow_mut().disabling_tiering -= 1;
            }
            result?;
        }
        Operation::EnableTiering => admin.alter_configs(&archive, &set("remote.storage.enable", "true")).await?,
    }
    trace::line(format_args!("{operation:?} has succeeded"));
    trace::count(&format!("operator: {operation:?}"));
    cut_power_on_success(&shared).await;
    if let Some(change) = changed {
        change.wait_for_brokers(&shared).await;
    }
    Ok(())
}

async fn cut_power_on_success(shared: &Shared) {
    let nodes = shared.cut_on_success.take();
    if nodes.is_empty() {
        return;
    }
    let latency_ms = os::with(|os| os.machines.latency.as_millis() as usize);
    tokio::time::sleep(millis(os::below(10 + 8 * latency_ms) as u64)).await;
    for id in nodes {
        trace::line(format_args!("PowerCut of node {id}"));
        shared.cluster.node(id).inject(NodeFault::PowerCut, os::now() + RESTART_DELAY);
    }
    shared.inspect_disks();
}

/// Often deletes all records, which puts the start above what is synced.
async fn delete_records(admin: &Admin, shared: &Shared) -> Result<()> {
    let partition = TopicPartition::new(ARCHIVE, 0);
    let end = shared.history.borrow().records_in(&partition).max().map_or(0, |(last, _)| last + 1);
    let before = end.min(os::below(2 * end as usize + 1) as i64);
    raise(&mut shared.history.borrow_mut().archive_start_max, before);
    let results = admin.delete_records(&BTreeMap::from([(partition, before)])).await;
    results.into_values().try_for_each(|result| result.map(drop))?;
    raise(&mut shared.history.borrow_mut().archive_start_min, before);
    Ok(())
}

async fn move_between_log_dirs(admin: &Admin, cluster: &Cluster) -> Result<()> {
    let broker = cluster.brokers().start() + os::below(cluster.brokers().count());
    let dirs = cluster.log_dirs(broker);
    let mut replicas = partitions(admin).await?;
    replicas.retain(|_, partition| partition.replicas.contains(&(broker as i32)));
    let targets = replicas.into_keys().map(|name| (name, dirs[os::below(dirs.len())].clone()));
    let results = admin.alter_replica_log_dirs(broker as i32, &targets.collect()).await?;
    Ok(results.into_values().collect::<Result<(), _>>()?)
}

fn raise(bound: &mut i64, to: i64) {
    *bound = to.max(*bound);
}

/// Moves about half of all partitions to random brokers.
async fn reassign(admin: &Admin, shared: &Shared) -> Result<()> {
    let mut targets = BTreeMap::new();
    for partition in partitions(admin).await?.into_keys().filter(|_| os::below(2) == 0) {
        let mut brokers = Vec::from_iter(shared.cluster.brokers());
        let replicas =
            (0..topics::replication_factor(shared, &partition.topic)).map(|_| brokers.swap_remove(os::below(brokers.len())) as i32);
        targets.insert(partition, Some(replicas.collect()));
    }
    Ok(admin
        .alter_reassignments(&targets)
        .await?
        .into_values()
        .collect::<Result<(), _>>()?)
}

/// Makes the replica with the next higher id the preferred leader of each partition, so that all lead in turn.
pub(crate) async fn prefer_followers(admin: &Admin) -> Result<()> {
    let targets = partitions(admin)
        .await?
        .into_iter()
        .map(|(name, Partition { mut replicas, leader, .. })| {
            replicas.sort_by_key(|id| (*id <= leader, *id));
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
