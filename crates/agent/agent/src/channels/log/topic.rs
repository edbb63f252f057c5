//! Sets up the topic of a channel, and deletes its delivered records.
//!
//! Retention cannot distinguish delivered records from a backlog, so the topic gets none. Instead the agent deletes the records that
//! are older than the cluster's retention, once every group that reads the topic has committed them.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use dohle_client::admin::configs::{ConfigChange, ConfigSource, Resource};
use dohle_client::admin::offsets::at;
use dohle_client::config::IsolationLevel;
use dohle_client::{Admin, ClientConfig, ClientError, Cluster, TopicPartition};
use dohle_protocol::ErrorCode;
use dohle_service::clock::now_ms;
use tokio::sync::OnceCell;
use tokio_util::task::AbortOnDropHandle;

use crate::failure::Failure;
use crate::kafka::{Claim, REPLICAS, TopicConfigs, ensure_topic, is_forbidden, may_be_claimed, topic_exists, unlimited_retention};
use crate::limits::BACKOFF;
use crate::outage::Outage;

/// Marks a topic whose records the agent may delete, unlike one that its owner keeps for ever. Without compaction the setting has no
/// effect, and the value is one below its default.
const MARK: (&str, &str) = ("max.compaction.lag.ms", "9223372036854775806");

/// How long a marked topic keeps delivered records. The brokers use this setting only for compaction, too.
const DELIVERED_RETENTION: &str = "delete.retention.ms";

/// Kafka's default, for a cluster that does not report its own.
const DEFAULT_RETENTION_MS: i64 = 7 * 24 * HOUR_MS;

const HOUR_MS: i64 = 60 * 60 * 1000;

/// When the cleaner looks again after an error, or while the topic is missing.
const RETRY_MS: i64 = 10_000;

pub(super) struct ChannelTopic {
    config: Config,
    prepared: OnceCell<()>,
    /// The task that deletes delivered records, from when the topic is prepared.
    cleaner: OnceLock<AbortOnDropHandle<()>>,
}

#[derive(Clone)]
pub(super) struct Config {
    pub(super) name: Arc<str>,
    pub(super) claims: Vec<Arc<Claim>>,
    /// The client that creates the topic.
    pub(super) creator: ClientConfig,
    /// The client that can see the channel's group.
    pub(super) cleaner: ClientConfig,
    /// The group of the channel's sinks, which may run in another agent.
    pub(super) group: String,
    /// Whether this agent has sinks, or its file names their group.
    pub(super) expects_group: bool,
    pub(super) has_default_name: bool,
    /// Whether an existing topic is the channel's own, and not an application's that it merely reads or writes.
    pub(super) is_own: bool,
}

impl ChannelTopic {
    pub(super) fn new(config: Config) -> ChannelTopic {
        ChannelTopic {
            config,
            prepared: OnceCell::new(),
            cleaner: OnceLock::new(),
        }
    }

    /// Returns when this pipeline may use the topic. Cancel safe.
    pub(super) async fn ready(&self) {
        self.prepared.get_or_init(|| Box::pin(self.config.prepare())).await;
        self.cleaner
            .get_or_init(|| AbortOnDropHandle::new(tokio::spawn(Box::pin(self.config.clone().keep_cleaning()))));
    }
}

impl Config {
    async fn prepare(&self) {
        for claim in &self.claims {
            claim.granted().await;
        }
        let name = &self.name;
        let mut backoff = BACKOFF;
        let mut outage = Outage::of(format!("the creation of topic {name}"));
        loop {
            match self.create().await {
                Ok(()) => return outage.ends(),
                Err(error) if is_forbidden(&error) => {
                    return tracing::warn!("cannot create topic {name} with replicas and without retention: {error}");
                }
                Err(error) => outage.goes_on(&Failure::new(error)),
            }
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }

    async fn create(&self) -> Result<(), ClientError> {
        let cluster = Cluster::connect(self.creator.clone()).await?;
        if self.has_default_name || topic_exists(&cluster, &self.name).await? || creates_topics(&cluster).await {
            ensure_topic(&cluster, &self.name, None, retention_until_delivered).await?;
        }
        let (name, metadata) = (&self.name, cluster.metadata());
        let mut partitions = metadata.topic(name).into_iter().flat_map(|topic| &topic.partitions);
        if self.is_own && metadata.brokers.len() > 1 && partitions.any(|partition| partition.replicas.len() == 1) {
            tracing::warn!("topic {name} has one replica, so one disk can take its backlog with it; reassign it to {REPLICAS} replicas");
        }
        Ok(())
    }

    async fn keep_cleaning(self) {
        let mut outage = Outage::of(format!("the retention of topic {}", self.name));
        loop {
            let interval_ms = match self.clean().await {
                Ok(interval_ms) => {
                    outage.ends();
                    interval_ms.min(HOUR_MS)
                }
                Err(error) if is_forbidden(&error) => {
                    let needs = "It needs DESCRIBE_CONFIGS, ALTER_CONFIGS and DELETE on the topic";
                    outage.goes_on(&Failure::new(format!("{error}. {needs}")));
                    HOUR_MS
                }
                Err(error) => {
                    outage.goes_on(&Failure::new(error));
                    RETRY_MS
                }
            };
            tokio::time::sleep(Duration::from_millis(interval_ms as u64)).await;
        }
    }

    /// Returns when to look again.
    async fn clean(&self) -> Result<i64, ClientError> {
        let admin = Admin::connect(self.cleaner.clone()).await?;
        if !topic_exists(admin.cluster(), &self.name).await? {
            return Ok(RETRY_MS);
        }
        let retention_ms = match self.delivered_retention(&admin).await {
            Ok(Some(retention_ms)) => retention_ms,
            Err(error) if self.is_own || !is_forbidden(&error) => return Err(error),
            _ => return Ok(HOUR_MS),
        };
        // All agents of a channel round to the same time, so only the first of them has to list the groups.
        let interval_ms = (retention_ms / 8).max(1000);
        let before_ms = now_ms().saturating_sub(retention_ms).max(0) / interval_ms * interval_ms;
        let starts = self.offsets_at(&admin, at::EARLIEST).await?;
        let ends = self.offsets_at(&admin, at::LATEST).await?;
        let mut old = self.offsets_at(&admin, before_ms).await?;
        for (partition, offset) in old.iter_mut().filter(|(_, offset)| **offset < 0) {
            *offset = ends.get(partition).copied().unwrap_or(0);
        }
        old.retain(|partition, offset| starts.get(partition).is_some_and(|start| *offset > *start));
        if !old.is_empty() {
            // The offsets of sinks that have been away for long have expired, but their claim has not.
            let has_sinks = self.expects_group || may_be_claimed(admin.cluster(), &self.cleaner, &self.group, &self.name).await;
            let mut delivered = deletable(old, &self.committed(&admin).await?, has_sinks.then_some(&self.group));
            delivered.retain(|partition, offset| *offset > starts[partition]);
            admin
                .delete_records(&delivered)
                .await
                .into_values()
                .try_for_each(|start| start.map(drop))?;
        }
        Ok(interval_ms)
    }

    /// `None` if the agent deletes nothing. Converts the channel's own topic first, unless it has a retention of its own.
    async fn delivered_retention(&self, admin: &Admin) -> Result<Option<i64>, ClientError> {
        let topic = Resource::Topic(self.name.to_string());
        let entries = admin.describe_configs(std::slice::from_ref(&topic), false).await?.concat();
        let is_chosen = entries
            .iter()
            .any(|entry| entry.name.starts_with("retention.") && entry.source == ConfigSource::Topic);
        let mut configs = TopicConfigs::from_iter(entries.into_iter().filter_map(|entry| Some((entry.name, entry.value?))));
        let has = |configs: &TopicConfigs, key: &str, value: &str| configs.get(key).is_some_and(|found| found == value);
        if self.is_own && !is_chosen && has(&configs, "cleanup.policy", "delete") {
            configs = retention_until_delivered(&configs);
            let changes = Vec::from_iter(configs.clone().into_iter().map(|(key, value)| ConfigChange::Set(key, value)));
            admin.alter_configs(&topic, &changes).await?;
        }
        let is_marked = has(&configs, MARK.0, MARK.1) && has(&configs, "retention.ms", "-1");
        Ok(number(&configs, DELIVERED_RETENTION).filter(|_| is_marked))
    }

    /// -1 for a partition that has no record from that time on.
    async fn offsets_at(&self, admin: &Admin, time: i64) -> Result<BTreeMap<TopicPartition, i64>, ClientError> {
        let metadata = admin.cluster().metadata();
        let partitions = metadata.topic(&self.name).into_iter().flat_map(|topic| &topic.partitions);
        let wanted = BTreeMap::from_iter(partitions.map(|partition| (TopicPartition::new(Arc::clone(&self.name), partition.index), time)));
        let found = admin.list_offsets(&wanted, IsolationLevel::ReadUncommitted).await?;
        found.into_iter().map(|(partition, found)| Ok((partition, found?.offset))).collect()
    }

    /// The group, partition and offset of each commit in this topic that the client may see.
    async fn committed(&self, admin: &Admin) -> Result<Vec<(String, TopicPartition, i64)>, ClientError> {
        let groups = Vec::from_iter(admin.list_groups(&[], &[]).await?.into_iter().map(|group| group.id));
        let mut committed = Vec::new();
        for (group, offsets) in admin.list_group_offsets(&groups).await? {
            let offsets = match offsets {
                Err(error) if matches!(error.code(), Some(ErrorCode::GroupAuthorizationFailed | ErrorCode::GroupIdNotFound)) => continue,
                offsets => offsets?,
            };
            let in_topic = offsets.into_iter().filter(|(partition, _)| partition.topic == self.name);
            committed.extend(in_topic.map(|(partition, next)| (group.clone(), partition, next.offset)));
        }
        Ok(committed)
    }
}

/// A cluster that is known not to create topics automatically leaves that to its operator, who may want other partitions.
async fn creates_topics(cluster: &Arc<Cluster>) -> bool {
    let broker = Vec::from_iter(cluster.metadata().brokers.keys().take(1).map(|id| Resource::Broker(*id)));
    let entries = Admin::new(Arc::clone(cluster)).describe_configs(&broker, false).await;
    let mut entries = entries.into_iter().flatten().flatten();
    !entries.any(|entry| entry.name == "auto.create.topics.enable" && entry.value.as_deref() == Some("false"))
}

/// Lowers the offsets to what all groups have committed. A partition is left out until some group, or else the `own` one, has a commit.
fn deletable(
    mut old: BTreeMap<TopicPartition, i64>,
    committed: &[(String, TopicPartition, i64)],
    own: Option<&str>,
) -> BTreeMap<TopicPartition, i64> {
    old.retain(|partition, offset| {
        let mut commits = committed.iter().filter(|(_, other, _)| other == partition);
        *offset = commits.clone().map(|(_, _, next)| *next).fold(*offset, i64::min);
        commits.any(|(group, _, _)| own.is_none_or(|own| own == group))
    });
    old
}

/// The overrides for a topic that would otherwise have the `defaults`.
fn retention_until_delivered(defaults: &TopicConfigs) -> TopicConfigs {
    let by_time = Some(number(defaults, "retention.ms").unwrap_or(DEFAULT_RETENTION_MS)).filter(|limit| *limit >= 0);
    // A cluster that limits its topics by size may have no space for days of records.
    let by_size = number(defaults, "retention.bytes").filter(|limit| *limit >= 0).map(|_| HOUR_MS);
    let mut configs = unlimited_retention();
    if let Some(retention_ms) = by_time.into_iter().chain(by_size).min() {
        configs.insert(MARK.0.to_owned(), MARK.1.to_owned());
        configs.insert(DELIVERED_RETENTION.to_owned(), retention_ms.to_string());
    }
    configs
}

fn number(configs: &TopicConfigs, key: &str) -> Option<i64> {
    configs.get(key)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_old_records_that_every_group_has_committed_are_deleted() {
        let partition = |index| TopicPartition::new("t", index);
        let old = BTreeMap::from_iter((0..4).map(|index| (partition(index), 50)));
        let committed = [("own", 0, 90), ("own", 1, 40), ("other", 1, 30), ("other", 2, 20)];
        let committed = committed.map(|(group, index, next)| (group.to_owned(), partition(index), next));
        let offsets = |own| Vec::from_iter(deletable(old.clone(), &committed, own).into_values());
        assert_eq!(offsets(Some("own")), [50, 30]);
        assert_eq!(offsets(None), [50, 30, 20]);
    }

    #[test]
    fn delivered_records_stay_as_long_as_the_cluster_would_keep_them() {
        for (time, size, expected) in [("5000", "-1", Some(5000)), ("-1", "100", Some(HOUR_MS)), ("-1", "-1", None)] {
            let defaults = [("retention.ms", time), ("retention.bytes", size)].map(|(key, value)| (key.to_owned(), value.to_owned()));
            let configs = retention_until_delivered(&defaults.into());
            assert_eq!(number(&configs, DELIVERED_RETENTION), expected);
            assert_eq!(configs.contains_key(MARK.0), expected.is_some());
            assert_eq!(["retention.ms", "retention.bytes"].map(|key| number(&configs, key)), [Some(-1); 2]);
        }
    }
}
