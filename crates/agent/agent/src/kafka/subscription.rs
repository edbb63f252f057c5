//! The topics that a component reads, and where it begins in them.

use std::collections::BTreeMap;
use std::sync::Arc;

use dohle_client::cluster::Topics;
use dohle_client::config::OffsetReset;
use dohle_client::{ClientError, Cluster, Consumer, ConsumerConfig};

use super::TopicFile;
use super::claim::group_key;
use super::first_start::FirstStart;
use super::owners::OWNERS_SUFFIX;
use crate::failure::Failure;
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

    /// What stands for a group's reading of these topics in an [owners topic](super::owners).
    pub(super) async fn keys(&self, cluster: &Cluster, group: &str) -> Result<Vec<String>, ClientError> {
        let topics = match self {
            Subscription::Named(names) => names.clone(),
            Subscription::Matching(_, pattern) => self.existing(cluster).await?.into_keys().chain([pattern.as_str().into()]).collect(),
        };
        Ok(topics.iter().map(|topic| group_key(group, topic)).collect())
    }

    /// A subscribed consumer. `latest` applies only at the very first start, and to the partitions that exist then.
    pub(crate) async fn connect(&self, config: &ConsumerConfig, file: &TopicFile) -> Result<Consumer, Failure> {
        let mut consumer = Consumer::connect(config.clone()).await?;
        if config.offset_reset == OffsetReset::Latest {
            let cluster = Arc::clone(consumer.cluster());
            let first_start = FirstStart::of(self, config);
            let has_started = file.read(&reader_name(&cluster, config)).is_some() || first_start.is_over(&cluster).await?;
            let skipped = if has_started {
                BTreeMap::new()
            } else {
                self.existing(&cluster).await?
            };
            tokio::spawn(first_start.note(Arc::downgrade(&cluster), !skipped.is_empty()));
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
}

/// Cluster id and group.
pub(super) fn reader_name(cluster: &Cluster, config: &ConsumerConfig) -> String {
    let id = cluster.metadata().cluster_id.clone().unwrap_or_default();
    format!("{id}/{}", super::group_of(config))
}
