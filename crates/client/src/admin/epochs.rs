//! Asks a leader where earlier leader epochs end in its logs.

use std::collections::BTreeMap;

use dohle_protocol::ApiKey;
use dohle_protocol::messages::offset_for_leader_epoch::{OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic};

use super::Admin;
use crate::cluster_metadata::TopicPartition;
use crate::error::ClientError;

/// Earlier versions need a permission that only brokers have.
const CONSUMERS_SINCE: i16 = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EpochQuery {
    /// The epoch in which the node is believed to lead the partition.
    pub current_leader_epoch: i32,
    /// The epoch whose end is wanted.
    pub leader_epoch: i32,
}

/// For each partition, the first offset of a later epoch. `None` if the leader does not know, or is too old to say.
pub type EpochEnds = BTreeMap<TopicPartition, Result<Option<i64>, ClientError>>;

impl Admin {
    /// Sends one request, without retries. A record of the epoch at or behind that end is not in the leader's log.
    pub async fn epoch_ends(&self, node: i32, queries: &BTreeMap<TopicPartition, EpochQuery>) -> Result<EpochEnds, ClientError> {
        let connection = self.cluster().node(node).await?;
        if !connection
            .version_of(ApiKey::OffsetForLeaderEpoch)
            .is_ok_and(|version| version >= CONSUMERS_SINCE)
        {
            return Ok(queries.keys().map(|tp| (tp.clone(), Ok(None))).collect());
        }
        let mut ends = BTreeMap::new();
        for topic in connection.call(&request(queries)).await?.topics {
            for end in topic.partitions {
                let offset = ClientError::check(end.error_code, None).map(|()| Some(end.end_offset).filter(|offset| *offset >= 0));
                ends.insert(TopicPartition::new(topic.topic.as_str(), end.partition), offset);
            }
        }
        let missing = || {
            Err(ClientError::Incomplete(format!(
                "broker {node} has left the partition out of its response"
            )))
        };
        Ok(queries
            .keys()
            .map(|tp| (tp.clone(), ends.remove(tp).unwrap_or_else(missing)))
            .collect())
    }
}

fn request(queries: &BTreeMap<TopicPartition, EpochQuery>) -> OffsetForLeaderEpochRequest {
    let mut by_topic: BTreeMap<&str, Vec<OffsetForLeaderPartition>> = BTreeMap::new();
    for (tp, query) in queries {
        by_topic.entry(&tp.topic).or_default().push(OffsetForLeaderPartition {
            partition: tp.partition,
            current_leader_epoch: query.current_leader_epoch,
            leader_epoch: query.leader_epoch,
            ..Default::default()
        });
    }
    let topic = |(name, partitions): (&str, _)| OffsetForLeaderTopic {
        topic: name.to_owned(),
        partitions,
        ..Default::default()
    };
    OffsetForLeaderEpochRequest {
        replica_id: -1,
        topics: by_topic.into_iter().map(topic).collect(),
        ..Default::default()
    }
}
