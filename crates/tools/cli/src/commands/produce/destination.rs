//! What `produce` knows of its topic, so that it can fail before it writes, and soon after the topic is gone.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{anyhow, ensure};
use bytes::Bytes;
use dohle_client::admin::configs::Resource;
use dohle_client::{Admin, Cluster, ConsumerConfig, ProducerConfig, ProducerRecord, Properties};
use dohle_protocol::ErrorCode;
use dohle_protocol::compression::Compression;
use dohle_records::limits::DELETED_AFTER;
use dohle_records::scan::Origin;
use tokio::time::Instant;

use crate::missing_topic::existing_topic;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct Destination {
    /// For reading the topic, which tells whether it has a schema, and where its keys are.
    pub(super) origin: Origin,
    pub(super) is_compacted: bool,
    /// If it is known, and records are not compressed.
    record_bytes_max: Option<usize>,
}

impl Destination {
    pub(super) async fn look_up(cluster: Arc<Cluster>, name: &str, producer: &ProducerConfig) -> anyhow::Result<Destination> {
        let topic = existing_topic(&cluster, name).await?;
        // A producer need not have the right to see them.
        let settings = Admin::new(cluster.clone())
            .describe_configs(&[Resource::Topic(name.into())], false)
            .await;
        let settings = settings.unwrap_or_default().concat();
        let setting = |key: &str| settings.iter().find(|entry| entry.name == key)?.value.as_deref();
        let mut defaults = Properties::default();
        defaults.set("bootstrap.servers", cluster.config().bootstrap_servers.join(","));
        let config = ConsumerConfig {
            client: cluster.config().clone(),
            ..ConsumerConfig::from_properties(&defaults)?
        };
        let bytes_max = setting("max.message.bytes").filter(|_| producer.compression == Compression::None);
        Ok(Destination {
            is_compacted: setting("cleanup.policy").is_some_and(|policy| policy.contains("compact")),
            record_bytes_max: bytes_max.and_then(|bytes| bytes.parse().ok()),
            origin: Origin { cluster, config, topic },
        })
    }

    /// The broker would refuse it only after later lines have been sent.
    pub(super) fn check_size(&self, line: u64, record: &ProducerRecord) -> anyhow::Result<()> {
        let bytes: usize = record.key.iter().chain(&record.value).map(Bytes::len).sum();
        let max = self.record_bytes_max.unwrap_or(usize::MAX);
        ensure!(
            bytes <= max,
            "Line {line}: it has {bytes} bytes, and the topic's max.message.bytes is {max}"
        );
        Ok(())
    }

    /// Goes by the metadata that the producer fetches after an error.
    pub(super) fn check_identity(&self) -> anyhow::Result<()> {
        let Origin { cluster, topic, .. } = &self.origin;
        let is_same = cluster.metadata().topic(&topic.name).is_none_or(|now| now.id == topic.id);
        ensure!(
            is_same,
            "Topic {} was deleted and created again, and has lost what was written before",
            topic.name
        );
        Ok(())
    }

    /// Returns once the topic has been deleted.
    pub(super) async fn deleted(&self) -> anyhow::Error {
        let (name, mut seen) = (&self.origin.topic.name, Instant::now());
        while seen.elapsed() < DELETED_AFTER {
            tokio::time::sleep(CHECK_INTERVAL).await;
            if let Err(error) = self.check_identity() {
                return error;
            }
            let metadata = self.origin.cluster.metadata();
            if metadata
                .topics
                .get(name)
                .is_none_or(|topic| topic.error != ErrorCode::UnknownTopicOrPartition)
            {
                seen = Instant::now();
            }
        }
        anyhow!("Topic {name} was deleted")
    }
}
