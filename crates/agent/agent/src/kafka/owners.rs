//! The topic `NAME.dohle-owners`, where agents note what must outlast both their disks and their group's offsets. It has one partition.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use dohle_client::admin::offsets::at;
use dohle_client::config::IsolationLevel;
use dohle_client::consumer::{ConsumeError, StartAt};
use dohle_client::{Admin, ClientConfig, ClientError, Cluster, Consumer, ProducerRecord, TopicPartition};

use super::TopicWriter;
use super::creation::{ensure_topic, is_forbidden, topic_exists, unlimited_retention};
use crate::failure::Failure;
use crate::limits::GROUP_POLLED_EVERY;

pub(super) const OWNERS_SUFFIX: &str = ".dohle-owners";

const TOPIC_NAME_CHARS_MAX: usize = 249;

#[derive(Debug, Clone)]
pub(super) struct OwnersTopic(Arc<str>);

pub(super) enum OwnersError {
    /// The cluster does not let this client use the topic.
    Forbidden(Failure),
    Unavailable(Failure),
}

impl From<ClientError> for OwnersError {
    fn from(error: ClientError) -> OwnersError {
        match is_forbidden(&error) {
            true => OwnersError::Forbidden(error.into()),
            false => OwnersError::Unavailable(error.into()),
        }
    }
}

impl From<ConsumeError> for OwnersError {
    fn from(error: ConsumeError) -> OwnersError {
        match error {
            ConsumeError::Client(reason) | ConsumeError::Partition { reason, .. } => reason.into(),
            other => OwnersError::Unavailable(other.into()),
        }
    }
}

impl fmt::Display for OwnersTopic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl OwnersTopic {
    /// Of a topic or a group. Groups whose names no topic can have may share one: the keys tell them apart.
    pub(super) fn of(name: &str) -> OwnersTopic {
        let mut name = name.replace(|letter: char| !letter.is_ascii_alphanumeric() && !".-".contains(letter), "_");
        name.truncate(TOPIC_NAME_CHARS_MAX - OWNERS_SUFFIX.len());
        OwnersTopic(format!("{name}{OWNERS_SUFFIX}").into())
    }

    /// All keys and values, in their order.
    pub(super) async fn read(&self, cluster: &Arc<Cluster>, client: &ClientConfig) -> Result<Vec<(String, Bytes)>, OwnersError> {
        let mut records = Vec::new();
        if !topic_exists(cluster, &self.0).await? {
            return Ok(records);
        }
        let partition = TopicPartition::new(Arc::clone(&self.0), 0);
        let latest = BTreeMap::from([(partition.clone(), at::LATEST)]);
        let ends = Admin::new(Arc::clone(cluster))
            .list_offsets(&latest, IsolationLevel::ReadUncommitted)
            .await?;
        let end = ends.into_values().next().transpose()?.map_or(0, |found| found.offset);
        let mut consumer = Consumer::new(Arc::clone(cluster), super::plain_consumer(client, None));
        consumer.assign([(partition.clone(), StartAt::Earliest)]);
        while consumer.position(&partition).unwrap_or(0) < end {
            for record in consumer.poll(GROUP_POLLED_EVERY).await? {
                let key = super::record::text(record.key.as_deref().unwrap_or_default());
                records.push((key, record.value.unwrap_or_default()));
            }
        }
        Ok(records)
    }

    /// Writes the value under each key.
    pub(super) async fn append(
        &self,
        cluster: &Arc<Cluster>,
        client: &ClientConfig,
        keys: Vec<String>,
        value: &str,
    ) -> Result<(), OwnersError> {
        ensure_topic(cluster, &self.0, Some(1), |_| unlimited_retention()).await?;
        let record = |key: String| ProducerRecord {
            partition: Some(0),
            ..ProducerRecord::new(Arc::clone(&self.0), Some(key.into()), Some(value.to_owned().into()))
        };
        let writer = TopicWriter::new(super::plain_producer(client));
        match writer.write(keys.into_iter().map(record).collect()).await.pop() {
            Some(unwritten) if unwritten.is_denied || unwritten.is_refused => Err(OwnersError::Forbidden(unwritten.reason)),
            Some(unwritten) => Err(OwnersError::Unavailable(unwritten.reason)),
            None => Ok(()),
        }
    }
}
