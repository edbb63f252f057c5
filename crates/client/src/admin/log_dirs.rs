//! Describes the log directories of a broker, and moves replicas between them.

use std::collections::BTreeMap;

use dohle_protocol::acl::Operation;
use dohle_protocol::error_code::ErrorCode;
use dohle_protocol::messages::alter_replica_log_dirs::{AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest};
use dohle_protocol::messages::describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsRequest, DescribeLogDirsResponse};

use super::{Admin, PerPartition, by_topic};
use crate::cluster_metadata::TopicPartition;
use crate::error::ClientError;

#[derive(Debug, Clone)]
pub struct LogDirDescription {
    pub path: String,
    pub error: ErrorCode,
    /// Size of the volume in bytes. Here and below, `None` if the server does not report it.
    pub total_bytes: Option<i64>,
    /// Free bytes of the volume.
    pub usable_bytes: Option<i64>,
    pub replicas: Vec<LogDirReplica>,
}

#[derive(Debug, Clone)]
pub struct LogDirReplica {
    pub partition: TopicPartition,
    pub size_bytes: i64,
    /// For a future replica, its lag behind the current log; otherwise the log's lag behind the high watermark.
    pub offset_lag: i64,
    /// Whether this is a future replica, which replaces the current log once it has caught up.
    pub is_future: bool,
}

/// The bytes of one copy of each partition: those of its largest replica in `dirs`.
pub fn largest_replicas(dirs: impl IntoIterator<Item = LogDirDescription>) -> BTreeMap<TopicPartition, i64> {
    let mut sizes = BTreeMap::new();
    for replica in dirs.into_iter().flat_map(|dir| dir.replicas) {
        let size = sizes.entry(replica.partition).or_default();
        *size = replica.size_bytes.max(*size);
    }
    sizes
}

impl Admin {
    /// All replicas of one broker, or those of the given partitions.
    pub async fn describe_log_dirs(
        &self,
        broker: i32,
        partitions: Option<&[TopicPartition]>,
    ) -> Result<Vec<LogDirDescription>, ClientError> {
        self.require(Operation::Describe)?;
        let topics = partitions.map(|partitions| {
            let mut topics: Vec<DescribableLogDirTopic> = Vec::new();
            for tp in partitions {
                match topics.last_mut().filter(|topic| *topic.topic == *tp.topic) {
                    Some(topic) => topic.partitions.push(tp.partition),
                    None => topics.push(DescribableLogDirTopic {
                        topic: tp.topic.to_string(),
                        partitions: vec![tp.partition],
                        ..Default::default()
                    }),
                }
            }
            topics
        });
        let response = self
            .cluster
            .call_node(
                broker,
                &DescribeLogDirsRequest {
                    topics,
                    ..Default::default()
                },
            )
            .await?;
        read_log_dirs(response)
    }

    /// Starts moving replicas of one broker to other log directories, given as absolute paths (KIP-113). A move in progress is redirected,
    /// or cancelled if the target is the current directory. A replica that the broker does not have yet (`REPLICA_NOT_AVAILABLE`) will be
    /// created there.
    pub async fn alter_replica_log_dirs(&self, broker: i32, dirs: &BTreeMap<TopicPartition, String>) -> Result<PerPartition, ClientError> {
        let mut by_path: BTreeMap<&str, Vec<&TopicPartition>> = BTreeMap::new();
        for (tp, path) in dirs {
            by_path.entry(path).or_default().push(tp);
        }
        let dirs = by_path.into_iter().map(|(path, partitions)| AlterReplicaLogDir {
            path: path.to_owned(),
            topics: by_topic(partitions)
                .into_iter()
                .map(|(name, partitions)| AlterReplicaLogDirTopic {
                    name: name.to_string(),
                    partitions,
                    ..Default::default()
                })
                .collect(),
            ..Default::default()
        });
        let request = AlterReplicaLogDirsRequest {
            dirs: dirs.collect(),
            ..Default::default()
        };
        let response = self.cluster.call_node(broker, &request).await?;
        let mut outcomes = PerPartition::new();
        for topic in response.results {
            for partition in topic.partitions {
                let outcome = ClientError::check(partition.error_code, None);
                outcomes.insert(TopicPartition::new(topic.topic_name.as_str(), partition.partition_index), outcome);
            }
        }
        Ok(outcomes)
    }
}

pub(super) fn read_log_dirs(response: DescribeLogDirsResponse) -> Result<Vec<LogDirDescription>, ClientError> {
    ClientError::check(response.error_code, None)?;
    let dirs = response.results.into_iter().map(|dir| LogDirDescription {
        path: dir.log_dir,
        error: ErrorCode::from_code(dir.error_code),
        total_bytes: Some(dir.total_bytes).filter(|bytes| *bytes >= 0),
        usable_bytes: Some(dir.usable_bytes).filter(|bytes| *bytes >= 0),
        replicas: dir
            .topics
            .iter()
            .flat_map(|topic| {
                topic.partitions.iter().map(|p| LogDirReplica {
                    partition: TopicPartition::new(topic.name.as_str(), p.partition_index),
                    size_bytes: p.partition_size,
                    offset_lag: p.offset_lag,
                    is_future: p.is_future_key,
                })
            })
            .collect(),
    });
    Ok(dirs.collect())
}
