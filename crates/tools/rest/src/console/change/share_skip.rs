//! Skips records of a share group by rejecting them, as a consumer would. To move its start offset would forget all acknowledgements.

use dohle_client::cluster_metadata::Topic;
use dohle_client::{Admin, ClientError, Connection, TopicPartition};
use dohle_protocol::messages::share_acknowledge::{AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch, ShareAcknowledgeRequest};
use dohle_protocol::messages::share_fetch::{AcquiredRecords, FetchPartition, FetchTopic, ShareFetchRequest};
use uuid::Uuid;

use super::plan::{Applied, Effect, Failure, applied};
use crate::error::RestError;
use crate::limits::CONSOLE_SHARE_FETCH_WAIT_MS;

const REJECT: i8 = 3;
const RECORD_LIMIT: i8 = 1;
const CLOSE_SESSION: i32 = -1;

/// A share partition, and the member id under which records are acquired there. The partition's leader needs no membership for that.
struct Session {
    group: String,
    member: String,
    topic_id: Uuid,
    partition: i32,
}

/// Rejects the unfinished records up to `last`, one at a time, so that no later record uses up a delivery attempt.
pub(super) async fn reject_up_to(admin: Admin, group: String, topic: Topic, tp: TopicPartition, last: i64) -> Result<Applied, Failure> {
    let session = Session {
        group,
        member: Uuid::new_v4().simple().to_string(),
        topic_id: topic.id,
        partition: tp.partition,
    };
    let mut has_rejected = false;
    loop {
        let rejected = Box::pin(session.reject_next(&admin, &tp, last)).await;
        match rejected.map_err(|error| Failure::from(error).after(has_rejected))? {
            Some(offset) if offset == last => return applied(format!("Offset {last} is skipped. Start the group's consumers again.")),
            Some(_) => has_rejected = true,
            None => {
                let reason = format!("Offset {last} is already finished, still locked by a consumer, or waiting for its next delivery.");
                let failure = Failure {
                    error: RestError::unprocessable(reason),
                    effect: Effect::Refused,
                };
                return Err(failure.after(has_rejected));
            }
        }
    }
}

impl Session {
    /// Returns the offset of the rejected record, or `None` if no record up to `last` is available.
    async fn reject_next(&self, admin: &Admin, tp: &TopicPartition, last: i64) -> Result<Option<i64>, ClientError> {
        let leader = admin.cluster().leader(tp).await?.node;
        let connection = admin.cluster().node(leader).await?;
        let first = self.acquire(&connection).await?.into_iter().map(|range| range.first_offset).min();
        let rejected = first.filter(|offset| *offset <= last);
        self.close(&connection, rejected).await?;
        Ok(rejected)
    }

    async fn acquire(&self, connection: &Connection) -> Result<Vec<AcquiredRecords>, ClientError> {
        let partition = FetchPartition {
            partition_index: self.partition,
            ..Default::default()
        };
        let request = ShareFetchRequest {
            group_id: Some(self.group.clone()),
            member_id: Some(self.member.clone()),
            max_wait_ms: CONSOLE_SHARE_FETCH_WAIT_MS,
            min_bytes: 1,
            max_records: 1,
            batch_size: 1,
            share_acquire_mode: RECORD_LIMIT,
            topics: vec![FetchTopic {
                topic_id: self.topic_id,
                partitions: vec![partition],
                ..Default::default()
            }],
            ..Default::default()
        };
        let response = connection.call(&request).await?;
        ClientError::check(response.error_code, response.error_message)?;
        let mut acquired = Vec::new();
        for partition in response.responses.into_iter().flat_map(|topic| topic.partitions) {
            ClientError::check(partition.error_code, partition.error_message)?;
            acquired.extend(partition.acquired_records);
        }
        Ok(acquired)
    }

    /// Closing the session releases any other record that it has acquired.
    async fn close(&self, connection: &Connection, rejected: Option<i64>) -> Result<(), ClientError> {
        let rejection = |offset: i64| AcknowledgeTopic {
            topic_id: self.topic_id,
            partitions: vec![AcknowledgePartition {
                partition_index: self.partition,
                acknowledgement_batches: vec![AcknowledgementBatch {
                    first_offset: offset,
                    last_offset: offset,
                    acknowledge_types: vec![REJECT],
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        let request = ShareAcknowledgeRequest {
            group_id: Some(self.group.clone()),
            member_id: Some(self.member.clone()),
            share_session_epoch: CLOSE_SESSION,
            topics: Vec::from_iter(rejected.map(rejection)),
            ..Default::default()
        };
        let response = connection.call(&request).await?;
        ClientError::check(response.error_code, response.error_message)?;
        let mut partitions = response.responses.into_iter().flat_map(|topic| topic.partitions);
        partitions.try_for_each(|partition| ClientError::check(partition.error_code, partition.error_message))
    }
}
