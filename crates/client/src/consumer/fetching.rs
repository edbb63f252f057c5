//! Sends fetch requests: one in flight per node, for all partitions that it leads and whose prefetch buffer is low.

use std::collections::BTreeMap;
use std::sync::Arc;

use dohle_protocol::error_code::ErrorCode;
use dohle_protocol::messages::fetch::{FetchResponse, LeaderIdAndEpoch, NodeEndpoint, PartitionData};
use tokio::task::JoinError;
use tokio::time::Instant;

use super::fetch_session::{self, FetchSession, Wanted};
use super::fetched::Fetched;
use super::truncation::FetchEpochs;
use super::{ConsumeError, Consumer, ConsumerRecord, StartAt};
use crate::admin::epochs::EpochQuery;
use crate::cluster::Topics;
use crate::cluster_metadata::{Broker, Leader, TopicPartition};
use crate::error::ClientError;
use crate::limits::FETCHED_PER_PARTITION_MAX;

#[derive(Default)]
pub(super) struct NodeFetch {
    session: FetchSession,
    pub(super) in_flight_since: Option<Instant>,
    /// The node has failed, and is not asked before a refresh has told who leads.
    awaits_refresh: bool,
}

pub(super) struct CompletedFetch {
    node: i32,
    response: Result<FetchResponse, ClientError>,
}

impl Consumer {
    pub(super) fn start_fetches(&mut self) {
        let metadata = self.cluster.metadata();
        let mut leaderless = false;
        let must_wait = |fetch: &NodeFetch| fetch.in_flight_since.is_some() || fetch.awaits_refresh;
        let mut by_node: BTreeMap<i32, Vec<(TopicPartition, Wanted)>> = BTreeMap::new();
        let mut queries: BTreeMap<i32, BTreeMap<TopicPartition, EpochQuery>> = BTreeMap::new();
        for (tp, progress) in &mut self.partitions {
            let Some(offset) = progress.to_fetch() else { continue };
            let Some(Leader { node, epoch, topic_id }) = progress.leader(tp, &metadata) else {
                leaderless = true;
                continue;
            };
            if !progress.epochs.is_valid_for(epoch) {
                // Only once all prefetched records are returned, so that none of the old log follows a reported gap.
                if progress.fetched == 0
                    && let Some(query) = progress.epochs.start_query(epoch)
                {
                    queries.entry(node).or_default().insert(tp.clone(), query);
                }
            } else if progress.fetched < FETCHED_PER_PARTITION_MAX {
                let wanted = Wanted {
                    topic_id,
                    leader_epoch: epoch,
                    offset,
                    bytes_max: self.config.partition_bytes_max,
                };
                let source = progress.source(node, &metadata.brokers);
                if !self.sessions.get(&source).is_some_and(must_wait) {
                    by_node.entry(source).or_default().push((tp.clone(), wanted));
                }
            }
        }
        for (node, queries) in queries {
            self.start_validation(node, queries);
        }
        for (node, wanted) in by_node {
            self.start_fetch(node, BTreeMap::from_iter(wanted));
        }
        if leaderless {
            self.refresh();
        }
    }

    fn start_fetch(&mut self, node: i32, wanted: BTreeMap<TopicPartition, Wanted>) {
        let fetch = self.sessions.entry(node).or_default();
        fetch.in_flight_since = Some(Instant::now());
        let has_ids = wanted.values().all(|wanted| !wanted.topic_id.is_nil());
        let request = fetch.session.next_request(wanted, &self.config);
        let cluster = self.cluster.clone();
        let timeout = self.config.client.request_timeout + self.config.fetch_wait_max;
        self.in_flight.push(Box::pin(async move {
            let fetched = async {
                let connection = cluster.take_connection(node).await?;
                let newest = connection.version_of(dohle_protocol::ApiKey::Fetch)?;
                let version = if has_ids {
                    newest
                } else {
                    newest.min(fetch_session::TOPIC_IDS_SINCE - 1)
                };
                let response = connection.start(&request, version, timeout).await?.wait().await?;
                cluster.give_back(node, connection);
                Ok(response)
            };
            CompletedFetch {
                node,
                response: fetched.await,
            }
        }));
    }

    pub(super) fn on_fetch_completed(&mut self, completed: CompletedFetch) -> Result<(), ConsumeError> {
        self.follow_topics();
        let Some(fetch) = self.sessions.get_mut(&completed.node) else {
            return Ok(());
        };
        fetch.in_flight_since = None;
        let response = match completed.response {
            Ok(response) => response,
            Err(error) => {
                fetch.session.lose();
                fetch.awaits_refresh = error.is_retriable();
                return self.back_off_node(completed.node, error);
            }
        };
        if let Err(error) = fetch.session.accept(&response) {
            return if error.is_retriable() { Ok(()) } else { Err(error.into()) };
        }
        self.refresh_failures = 0;
        let metadata = self.cluster.metadata();
        let nodes: Vec<Broker> = response.node_endpoints.into_iter().map(read_node).collect();
        let names = metadata.topic_names(response.responses.iter().map(|topic| topic.topic_id));
        let mut stale = false;
        for topic in response.responses {
            let name = if topic.topic_id.is_nil() {
                Some(Arc::from(topic.topic))
            } else {
                names.get(&topic.topic_id).cloned()
            };
            let Some(name) = name else {
                stale = true;
                continue;
            };
            let is_confirmed = !topic.topic_id.is_nil() && topic.partitions.iter().any(|data| data.error_code == ErrorCode::None.code());
            if let Some(known) = metadata.topic(&name).filter(|_| is_confirmed) {
                self.adopt_topic(known);
            }
            for data in topic.partitions {
                let tp = TopicPartition {
                    topic: name.clone(),
                    partition: data.partition_index,
                };
                let LeaderIdAndEpoch {
                    leader_id, leader_epoch, ..
                } = data.current_leader;
                if leader_id >= 0 && self.cluster.learn_leader(&tp, leader_id, leader_epoch, &nodes) {
                    // It is asked at once.
                    continue;
                }
                stale |= self.take_partition(completed.node, tp, data)?;
            }
        }
        if stale {
            self.refresh();
        }
        Ok(())
    }

    /// Keeps what came for one partition; whether the metadata looks out of date.
    fn take_partition(&mut self, node: i32, tp: TopicPartition, data: PartitionData) -> Result<bool, ConsumeError> {
        let asked = self.sessions.get(&node).and_then(|fetch| fetch.session.asked(&tp));
        let Some(progress) = self.partitions.get_mut(&tp) else {
            return Ok(false);
        };
        let Some(wanted) = asked.filter(|wanted| progress.next_fetch == Some(wanted.offset)) else {
            // The position has been set elsewhere since.
            return Ok(false);
        };
        let asked = wanted.offset;
        let error = ErrorCode::from_code(data.error_code);
        let follower_failed = error != ErrorCode::None && progress.leave_follower(node);
        // Asking again does not help. It is reported once the records before it have been delivered.
        let is_damaged = error == ErrorCode::CorruptMessage && !follower_failed && progress.fetched == 0;
        match error {
            ErrorCode::None => {}
            // The leader may have what the follower has not.
            ErrorCode::OffsetOutOfRange if follower_failed => return Ok(false),
            ErrorCode::OffsetOutOfRange => return self.reset_position(&tp, asked),
            code if !is_damaged
                && (code.is_retriable() || matches!(code, ErrorCode::FencedLeaderEpoch | ErrorCode::UnknownServerError)) =>
            {
                progress.back_off(&self.config.client.backoff());
                return Ok(true);
            }
            code => {
                return Err(ConsumeError::Partition {
                    partition: tp,
                    reason: ClientError::refused(code.code(), None),
                });
            }
        }
        progress.note_ends(&data);
        if data.preferred_read_replica >= 0 {
            progress.read_from_follower(data.preferred_read_replica, self.config.client.metadata_max_age);
        }
        let fetched = Fetched::new(tp.clone(), asked, data, &self.config);
        let (next, last_batch) = fetched.next_fetch().map_err(|reason| ConsumeError::BadBatch {
            partition: tp,
            offset: asked,
            reason,
        })?;
        if next > asked {
            progress.next_fetch = Some(next);
            progress.epochs = FetchEpochs::new(last_batch, wanted.leader_epoch);
            progress.fetched += 1;
            self.fetched.push_back(fetched);
        }
        Ok(false)
    }

    /// What was fetched before is still handed out: it was in the log.
    fn reset_position(&mut self, tp: &TopicPartition, offset: i64) -> Result<bool, ConsumeError> {
        let out_of_range = |_| ConsumeError::OutOfRange {
            partition: tp.clone(),
            offset,
        };
        let start = self.start_without_position(tp).map_err(out_of_range)?;
        if let Some(progress) = self.partitions.get_mut(tp) {
            progress.start = if self.avoids_skipping { StartAt::Earliest } else { start };
            progress.out_of_range = Some(offset);
            progress.next_fetch = None;
        }
        Ok(false)
    }

    pub(super) fn take_records(&mut self) -> Result<Vec<ConsumerRecord>, ConsumeError> {
        let mut records = Vec::new();
        let mut bytes_left = self.limits.map(|limits| limits.poll_bytes.max(1));
        while records.len() < self.config.poll_records_max && bytes_left != Some(0) {
            let is_paused = |tp: &TopicPartition| self.partitions.get(tp).is_none_or(|progress| progress.paused);
            let Some(mut fetched) = self.fetched.pop_front(is_paused) else {
                break;
            };
            let count = self.config.poll_records_max - records.len();
            let taken = match &mut bytes_left {
                Some(bytes_left) => fetched.take_within(count, bytes_left, &mut records),
                None => fetched.take(count, &mut records),
            };
            let progress = self.partitions.get_mut(fetched.partition()).expect("just seen");
            progress.position = Some(fetched.position());
            progress.position_epoch = fetched.position_epoch();
            if matches!(taken, Ok(true)) {
                progress.fetched -= 1;
                // The position may have been reset while these records waited.
                progress.follow_next_fetch();
            } else {
                self.fetched.push_front(fetched);
            }
            match taken {
                Ok(_) => {}
                Err(error) if records.is_empty() => return Err(error),
                // Met again by the next call; the records before it are handed out by this one.
                Err(_) => break,
            }
        }
        Ok(records)
    }

    fn back_off_node(&mut self, node: i32, error: ClientError) -> Result<(), ConsumeError> {
        if !error.is_retriable() {
            return Err(error.into());
        }
        tracing::debug!("node {node}: {error}");
        for progress in self.partitions.values_mut() {
            progress.leave_follower(node);
        }
        self.refresh();
        Ok(())
    }

    /// Asks for the leaders again, in the background; the more often this has been of no use, the longer it waits before it.
    pub(super) fn refresh(&mut self) {
        if !self.refreshing.is_empty() {
            return;
        }
        let mut names: Vec<Arc<str>> = self.partitions.keys().map(|tp| tp.topic.clone()).collect();
        names.dedup();
        let begin = self.refresh_not_before.max(Instant::now());
        self.refresh_failures += 1;
        self.refresh_not_before = begin + self.config.client.backoff().after(self.refresh_failures);
        let cluster = self.cluster.clone();
        self.refreshing.push(tokio::spawn(async move {
            tokio::time::sleep_until(begin).await;
            let topics = Topics::Named {
                names: &names,
                create_missing: false,
            };
            cluster.refresh(topics).await.map(drop)
        }));
    }

    /// Nodes that failed may be asked again; partitions that still have no leader wait a little.
    pub(super) fn take_refreshed(&mut self, refreshed: Result<Result<(), ClientError>, JoinError>) -> Result<(), ConsumeError> {
        self.sessions.values_mut().for_each(|fetch| fetch.awaits_refresh = false);
        let metadata = self.cluster.metadata();
        let backoff = self.config.client.backoff();
        for (tp, progress) in &mut self.partitions {
            if progress.to_fetch().is_some() && progress.leader(tp, &metadata).is_none() {
                progress.back_off(&backoff);
            }
        }
        match refreshed {
            Ok(Err(error)) if !error.is_retriable() => Err(error.into()),
            _ => Ok(()),
        }
    }
}

fn read_node(node: NodeEndpoint) -> Broker {
    Broker {
        id: node.node_id,
        host: node.host,
        port: node.port,
        rack: node.rack,
    }
}
