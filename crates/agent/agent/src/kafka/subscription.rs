//! The topics that a component reads, and where it begins in them.

use std::collections::BTreeMap;
use std::sync::Arc;

use dohle_client::cluster::Topics;
use dohle_client::config::OffsetReset;
use dohle_client::consumer::ConsumeError;
use dohle_client::{Admin, ClientError, Cluster, Consumer, ConsumerConfig};

use super::TopicFile;
use super::claim::OWNERS_SUFFIX;
use crate::pattern::Pattern;

#[derive(Debug, Clone)]
pub(crate) enum Subscription {
    Named(Vec<Arc<str>>),
    /// The pattern, and its text.
    Matching(Pattern, String),
}

impl Subscription {
    pub(crate) fn contains(&self, topic: &str) -> bool {
        match self {
            Subscription::Named(names) => names.iter().any(|name| **name == *topic),
            Subscription::Matching(pattern, _) => {
                !topic.ends_with(OWNERS_SUFFIX) && pattern.is_match(topic, "the topic is not read") == Ok(true)
            }
        }
    }

    /// The partition counts of the topics that exist now.
    pub(super) async fn existing(&self, cluster: &Cluster) -> Result<BTreeMap<Arc<str>, usize>, ClientError> {
        let topics = match self {
            Subscription::Named(names) => Topics::Named {
                names,
                create_missing: false,
            },
            Subscription::Matching(..) => Topics::All,
        };
        let metadata = cluster.refresh_patiently(topics).await?;
        let found = metadata.topics.values().filter(|topic| self.contains(&topic.name));
        Ok(found.map(|topic| (Arc::clone(&topic.name), topic.partitions.len())).collect())
    }

    /// A subscribed consumer. `latest` applies only at the very first start, and to the partitions that exist then.
    pub(crate) async fn connect(&self, config: &ConsumerConfig, file: &TopicFile) -> Result<Consumer, ConsumeError> {
        let mut consumer = Consumer::connect(config.clone()).await?;
        if config.offset_reset == OffsetReset::Latest {
            let cluster = Arc::clone(consumer.cluster());
            let has_started = file.read(&reader_name(&cluster, config)).is_some() || self.has_offsets(&cluster, config).await?;
            let skipped = if has_started {
                BTreeMap::new()
            } else {
                self.existing(&cluster).await?
            };
            consumer.limit_latest_to(skipped);
        }
        match self {
            Subscription::Named(names) => consumer.subscribe(names.iter().cloned())?,
            Subscription::Matching(..) => {
                let subscription = self.clone();
                consumer.subscribe_matching(move |topic| subscription.contains(topic))?;
            }
        }
        Ok(consumer)
    }

    async fn has_offsets(&self, cluster: &Arc<Cluster>, config: &ConsumerConfig) -> Result<bool, ClientError> {
        let groups = [super::group_of(config).to_owned()];
        let offsets = Admin::new(Arc::clone(cluster)).list_group_offsets(&groups).await?;
        let offsets = offsets.into_values().next().transpose()?.unwrap_or_default();
        Ok(offsets.keys().any(|partition| self.contains(&partition.topic)))
    }
}

/// Cluster id and group.
pub(super) fn reader_name(cluster: &Cluster, config: &ConsumerConfig) -> String {
    let id = cluster.metadata().cluster_id.clone().unwrap_or_default();
    format!("{id}/{}", super::group_of(config))
}
