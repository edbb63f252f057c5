//! Topics: create, list, describe, add partitions, delete.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dohle_protocol::ApiKey;
use dohle_protocol::error_code::ErrorCode;
use dohle_protocol::messages::create_partitions::{CreatePartitionsAssignment, CreatePartitionsRequest, CreatePartitionsTopic};
use dohle_protocol::messages::create_topics::{CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use dohle_protocol::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use dohle_protocol::messages::describe_topic_partitions::{Cursor, DescribeTopicPartitionsRequest, TopicRequest};
use uuid::Uuid;

use super::Admin;
use crate::cluster::Topics;
use crate::cluster_metadata::Topic;
use crate::error::ClientError;
use crate::limits::TOPICS_PER_REQUEST;

/// The last version of DeleteTopics that has a list of names.
const DELETE_BY_NAME: i16 = 5;

const THROTTLED: ErrorCode = ErrorCode::ThrottlingQuotaExceeded;

/// One result per topic.
pub type PerTopic = BTreeMap<String, Result<(), ClientError>>;

#[derive(Debug, Clone, Default)]
pub struct NewTopic {
    pub name: String,
    /// `None`: the cluster's default.
    pub partitions: Option<i32>,
    pub replication_factor: Option<i16>,
    /// The replicas of each partition. Cannot be combined with a partition count or a replication factor.
    pub assignment: Vec<Vec<i32>>,
    pub configs: Vec<(String, String)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicDescription {
    pub name: String,
    pub id: Uuid,
    pub is_internal: bool,
    pub partitions: Vec<PartitionDescription>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionDescription {
    pub index: i32,
    /// -1: none.
    pub leader: i32,
    pub replicas: Vec<i32>,
    pub in_sync: Vec<i32>,
    /// Eligible leader replicas; `None` where the server does not support them.
    pub eligible: Option<Vec<i32>>,
    pub last_known_eligible: Option<Vec<i32>>,
}

/// The properties of a created or validated topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CreatedTopic {
    /// Here and below, -1 if the server is too old to report it.
    pub partitions: i32,
    pub replication_factor: i16,
}

impl Admin {
    pub async fn create_topic(&self, topic: &NewTopic) -> Result<CreatedTopic, ClientError> {
        self.create_or_validate_topic(topic, false).await
    }

    /// Validates the topic without creating it.
    pub async fn validate_topic(&self, topic: &NewTopic) -> Result<CreatedTopic, ClientError> {
        self.create_or_validate_topic(topic, true).await
    }

    async fn create_or_validate_topic(&self, topic: &NewTopic, validate_only: bool) -> Result<CreatedTopic, ClientError> {
        let mut results = self.create_topics(std::slice::from_ref(topic), validate_only).await?;
        results.remove(&topic.name).unwrap_or_else(|| Err(missing_result(&topic.name)))
    }

    /// Creates topics in one request, or with `validate_only` only checks them. A controller may refuse too many partitions at once.
    pub async fn create_topics(
        &self,
        topics: &[NewTopic],
        validate_only: bool,
    ) -> Result<BTreeMap<String, Result<CreatedTopic, ClientError>>, ClientError> {
        let mut request = CreateTopicsRequest {
            topics: topics.iter().map(creatable).collect(),
            timeout_ms: self.timeout_ms(),
            validate_only,
            ..Default::default()
        };
        let (begun, mut results) = (Instant::now(), BTreeMap::new());
        loop {
            let response = self.cluster.call_controller(&request).await?;
            for result in response.topics {
                let created = CreatedTopic {
                    partitions: result.num_partitions,
                    replication_factor: result.replication_factor,
                };
                let outcome = ClientError::check(result.error_code, result.error_message);
                results.insert(result.name, outcome.map(|()| created));
            }
            request.topics.retain(|topic| is_throttled(&results, &topic.name));
            if request.topics.is_empty() || !self.wait_for_quota(begun, response.throttle_time_ms).await {
                return Ok(results);
            }
        }
    }

    /// Lists all topics, sorted by name.
    pub async fn list_topics(&self) -> Result<Vec<Topic>, ClientError> {
        let metadata = self.cluster.refresh_patiently(Topics::All).await?;
        Ok(metadata.topics.values().cloned().collect())
    }

    /// Describes the topics in the given order. Fails on the first that does not exist.
    pub async fn describe_topics(&self, names: &[String], partitions_per_response: i32) -> Result<Vec<TopicDescription>, ClientError> {
        if names.is_empty() {
            return Ok(Vec::new());
        }
        let connection = self.cluster.any().await?;
        match connection.version_of(ApiKey::DescribeTopicPartitions) {
            Ok(_) => self.describe_in_pages(names, partitions_per_response).await,
            Err(_) => self.describe_by_metadata(names).await,
        }
    }

    async fn describe_in_pages(&self, names: &[String], partitions_per_response: i32) -> Result<Vec<TopicDescription>, ClientError> {
        // The server walks the topics in order of their names and says where to go on.
        let mut sorted: Vec<&String> = names.iter().collect();
        sorted.sort();
        let mut described: Vec<TopicDescription> = Vec::new();
        let mut cursor: Option<Cursor> = None;
        loop {
            let after = cursor.as_ref().map_or("", |cursor| cursor.topic_name.as_str());
            let topics = sorted.iter().filter(|name| name.as_str() >= after);
            let request = DescribeTopicPartitionsRequest {
                topics: topics
                    .map(|name| TopicRequest {
                        name: (*name).clone(),
                        ..Default::default()
                    })
                    .collect(),
                response_partition_limit: partitions_per_response,
                cursor: cursor.take(),
                ..Default::default()
            };
            let response = self.cluster.call_any(&request).await?;
            for topic in response.topics {
                let name = topic.name.unwrap_or_default();
                ClientError::check(topic.error_code, topic_message(topic.error_code, &name))?;
                let partitions = topic.partitions.into_iter().map(|p| PartitionDescription {
                    index: p.partition_index,
                    leader: p.leader_id,
                    replicas: p.replica_nodes,
                    in_sync: p.isr_nodes,
                    eligible: p.eligible_leader_replicas,
                    last_known_eligible: p.last_known_elr,
                });
                match described.last_mut().filter(|last| last.name == name) {
                    Some(last) => last.partitions.extend(partitions),
                    None => described.push(TopicDescription {
                        name,
                        id: topic.topic_id,
                        is_internal: topic.is_internal,
                        partitions: partitions.collect(),
                    }),
                }
            }
            cursor = response.next_cursor;
            if cursor.is_none() {
                break;
            }
        }
        described
            .iter_mut()
            .for_each(|topic| topic.partitions.sort_unstable_by_key(|partition| partition.index));
        Ok(described)
    }

    async fn describe_by_metadata(&self, names: &[String]) -> Result<Vec<TopicDescription>, ClientError> {
        let wanted: Vec<Arc<str>> = names.iter().map(|name| Arc::from(name.as_str())).collect();
        let topics = Topics::Named {
            names: &wanted,
            create_missing: false,
        };
        let metadata = self.cluster.refresh_patiently(topics).await?;
        let describe = |name: &Arc<str>| {
            let topic = metadata.topics.get(name).ok_or_else(|| missing_result(name))?;
            ClientError::check(topic.error.code(), topic_message(topic.error.code(), name))?;
            let partitions = topic.partitions.iter().map(|p| PartitionDescription {
                index: p.index,
                leader: p.leader,
                replicas: p.replicas.clone(),
                in_sync: p.in_sync.clone(),
                eligible: None,
                last_known_eligible: None,
            });
            Ok(TopicDescription {
                name: name.to_string(),
                id: topic.id,
                is_internal: topic.is_internal,
                partitions: partitions.collect(),
            })
        };
        wanted.iter().map(describe).collect()
    }

    /// Raises the number of partitions to `count`; `assignment` names the brokers of each new one.
    pub async fn create_partitions(&self, topic: &str, count: i32, assignment: Option<Vec<Vec<i32>>>) -> Result<(), ClientError> {
        let results = self.create_partitions_of(vec![(topic.to_owned(), assignment)], count).await?;
        only(results, topic)
    }

    /// Like `create_partitions`, for many topics.
    pub async fn create_partitions_of(&self, topics: Vec<(String, Option<Vec<Vec<i32>>>)>, count: i32) -> Result<PerTopic, ClientError> {
        self.create_or_validate_partitions(topics, count, false).await
    }

    /// Validates increasing the partition count to `count`, without changing it.
    pub async fn validate_partitions(&self, topic: &str, count: i32) -> Result<(), ClientError> {
        let results = self
            .create_or_validate_partitions(vec![(topic.to_owned(), None)], count, true)
            .await?;
        only(results, topic)
    }

    async fn create_or_validate_partitions(
        &self,
        topics: Vec<(String, Option<Vec<Vec<i32>>>)>,
        count: i32,
        validate_only: bool,
    ) -> Result<PerTopic, ClientError> {
        let brokers = |broker_ids| CreatePartitionsAssignment {
            broker_ids,
            ..Default::default()
        };
        let mut results = PerTopic::new();
        for some in topics.chunks(TOPICS_PER_REQUEST) {
            let wanted = some.iter().cloned().map(|(name, assignment)| CreatePartitionsTopic {
                name,
                count,
                assignments: assignment.map(|partitions| partitions.into_iter().map(brokers).collect()),
                ..Default::default()
            });
            let mut request = CreatePartitionsRequest {
                topics: wanted.collect(),
                timeout_ms: self.timeout_ms(),
                validate_only,
                ..Default::default()
            };
            let begun = Instant::now();
            loop {
                let response = self.cluster.call_controller(&request).await?;
                let returned = response.results.into_iter();
                results.extend(returned.map(|result| (result.name, ClientError::check(result.error_code, result.error_message))));
                request.topics.retain(|topic| is_throttled(&results, &topic.name));
                if request.topics.is_empty() || !self.wait_for_quota(begun, response.throttle_time_ms).await {
                    break;
                }
            }
        }
        Ok(results)
    }

    pub async fn delete_topic(&self, topic: &str) -> Result<(), ClientError> {
        only(self.delete_topics(&[topic.to_owned()]).await?, topic)
    }

    /// Deletes many topics in batched requests, which is cheaper for the controller than one request each.
    pub async fn delete_topics(&self, topics: &[String]) -> Result<PerTopic, ClientError> {
        let by_name = self.cluster.any().await?.version_of(ApiKey::DeleteTopics)? <= DELETE_BY_NAME;
        let mut results = PerTopic::new();
        for some in topics.chunks(TOPICS_PER_REQUEST) {
            let mut request = DeleteTopicsRequest {
                timeout_ms: self.timeout_ms(),
                ..Default::default()
            };
            if by_name {
                request.topic_names = some.to_vec();
            } else {
                let named = some.iter().map(|name| DeleteTopicState {
                    name: Some(name.clone()),
                    ..Default::default()
                });
                request.topics = named.collect();
            }
            let begun = Instant::now();
            loop {
                let response = self.cluster.call_controller(&request).await?;
                let returned = response.responses.into_iter();
                let returned = returned.filter_map(|result| Some((result.name?, result.error_code, result.error_message)));
                results.extend(returned.map(|(name, code, message)| (name, ClientError::check(code, message))));
                request.topic_names.retain(|name| is_throttled(&results, name));
                request
                    .topics
                    .retain(|topic| topic.name.as_ref().is_some_and(|name| is_throttled(&results, name)));
                let is_done = request.topics.is_empty() && request.topic_names.is_empty();
                if is_done || !self.wait_for_quota(begun, response.throttle_time_ms).await {
                    break;
                }
            }
        }
        Ok(results)
    }

    /// Waits as long as a controller has asked for (KIP-599). False, at once, if `request.timeout.ms` since `begun` would be over by then.
    async fn wait_for_quota(&self, begun: Instant, throttle_time_ms: i32) -> bool {
        let config = self.cluster.config();
        let wait = Duration::from_millis(u64::try_from(throttle_time_ms).unwrap_or_default()).max(config.backoff().after(1));
        let is_in_time = begun.elapsed() + wait < config.request_timeout;
        if is_in_time {
            tokio::time::sleep(wait).await;
        }
        is_in_time
    }
}

fn creatable(topic: &NewTopic) -> CreatableTopic {
    let by_hand = !topic.assignment.is_empty();
    let assignments = topic
        .assignment
        .iter()
        .zip(0..)
        .map(|(brokers, partition_index)| CreatableReplicaAssignment {
            partition_index,
            broker_ids: brokers.clone(),
            ..Default::default()
        });
    let configs = topic.configs.iter().map(|(name, value)| CreatableTopicConfig {
        name: name.clone(),
        value: Some(value.clone()),
        ..Default::default()
    });
    CreatableTopic {
        name: topic.name.clone(),
        num_partitions: if by_hand { -1 } else { topic.partitions.unwrap_or(-1) },
        replication_factor: if by_hand { -1 } else { topic.replication_factor.unwrap_or(-1) },
        assignments: assignments.collect(),
        configs: configs.collect(),
        ..Default::default()
    }
}

fn is_throttled<T>(results: &BTreeMap<String, Result<T, ClientError>>, topic: &str) -> bool {
    matches!(results.get(topic), Some(Err(error)) if error.code() == Some(THROTTLED))
}

/// The answer about the only topic that was asked about.
fn only(mut results: PerTopic, topic: &str) -> Result<(), ClientError> {
    results.remove(topic).unwrap_or_else(|| Err(missing_result(topic)))
}

fn topic_message(code: i16, name: &str) -> Option<String> {
    let unknown = code == ErrorCode::UnknownTopicOrPartition.code();
    unknown.then(|| format!("Topic '{name}' does not exist."))
}

fn missing_result(topic: &str) -> ClientError {
    ClientError::Incomplete(format!("the response does not include topic '{topic}'"))
}
