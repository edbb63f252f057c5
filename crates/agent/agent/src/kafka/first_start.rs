//! Tells the very first start of a reader, at which `latest` skips records, from all later ones.
//!
//! A disk can be new and offsets expire, so the first start is also noted in the group's [`OwnersTopic`]. That happens only once the
//! group has offsets: the other agents of a first deployment must start at the end, too.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use dohle_client::{Admin, ClientConfig, ClientError, Cluster, ConsumerConfig};

use super::Subscription;
use super::owners::{OwnersError, OwnersTopic};
use crate::failure::Failure;
use crate::limits::{BACKOFF, CLAIM_MAX};
use crate::this_machine;

pub(super) struct FirstStart {
    client: ClientConfig,
    group: String,
    topics: Subscription,
    owners: OwnersTopic,
}

impl FirstStart {
    pub(super) fn of(topics: &Subscription, config: &ConsumerConfig) -> FirstStart {
        let group = super::group_of(config);
        FirstStart {
            client: config.client.clone(),
            group: group.to_owned(),
            topics: topics.clone(),
            owners: OwnersTopic::of(group),
        }
    }

    /// Whether the cluster shows that the group has read one of the topics before. Fails if it cannot tell for now.
    pub(super) async fn is_over(&self, cluster: &Arc<Cluster>) -> Result<bool, Failure> {
        if self.has_offsets(cluster).await? {
            return Ok(true);
        }
        match self.in_time(self.keys(cluster)).await {
            Ok((noted, _)) => Ok(!noted.is_empty()),
            // Noting this start will report it.
            Err(OwnersError::Forbidden(_)) => Ok(false),
            Err(OwnersError::Unavailable(failure)) => Err(Failure::new(format!("topic {}: {failure}", self.owners))),
        }
    }

    /// Tries until it is noted, or the reader has dropped its cluster. `skips`: this start skips records.
    pub(super) async fn note(self, cluster: Weak<Cluster>, skips: bool) {
        let mut backoff = BACKOFF;
        while let Some(cluster) = cluster.upgrade() {
            match self.in_time(self.try_to_note(&cluster, skips)).await {
                Ok(true) => return,
                Ok(false) | Err(OwnersError::Unavailable(_)) => {}
                Err(OwnersError::Forbidden(failure)) => {
                    let FirstStart { group, owners, .. } = &self;
                    return tracing::warn!(
                        "an agent with a new disk will skip records if the offsets of group {group} expire: topic {owners}: {failure}. \
                         Allow that topic, or set kafka.consumer.auto.offset.reset=earliest"
                    );
                }
            }
            drop(cluster);
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }

    /// Returns false if it is too early.
    async fn try_to_note(&self, cluster: &Arc<Cluster>, skips: bool) -> Result<bool, OwnersError> {
        if skips && !self.has_offsets(cluster).await? {
            return Ok(false);
        }
        let (_, missing) = self.keys(cluster).await?;
        if !missing.is_empty() {
            let value = serde_json::json!({"host": this_machine::name()}).to_string();
            self.owners.append(cluster, &self.client, missing, &value).await?;
        }
        Ok(true)
    }

    /// The keys that the topic has, and those that it lacks.
    async fn keys(&self, cluster: &Arc<Cluster>) -> Result<(Vec<String>, Vec<String>), OwnersError> {
        let noted = BTreeSet::from_iter(self.owners.read(cluster, &self.client).await?.into_iter().map(|(key, _)| key));
        let keys = self.topics.keys(cluster, &self.group).await?.into_iter();
        Ok(keys.map(|key| format!("start of {key}")).partition(|key| noted.contains(key)))
    }

    async fn has_offsets(&self, cluster: &Arc<Cluster>) -> Result<bool, ClientError> {
        let groups = std::slice::from_ref(&self.group);
        let offsets = Admin::new(Arc::clone(cluster)).list_group_offsets(groups).await?;
        let offsets = offsets.into_values().next().transpose()?.unwrap_or_default();
        Ok(offsets.keys().any(|partition| self.topics.contains(&partition.topic)))
    }

    async fn in_time<T>(&self, attempt: impl Future<Output = Result<T, OwnersError>>) -> Result<T, OwnersError> {
        let outcome = tokio::time::timeout(CLAIM_MAX, Box::pin(attempt)).await;
        outcome.unwrap_or_else(|_| Err(OwnersError::Unavailable(Failure::new("it is unavailable"))))
    }
}
