//! The sender task: drains ready batches, sends them to the nodes, and handles the responses.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use dohle_protocol::error_code::ErrorCode;
use dohle_protocol::id::{ProducerEpoch, ProducerId};
use dohle_protocol::messages::init_producer_id::InitProducerIdRequest;
use dohle_protocol::messages::produce::{
    LeaderIdAndEpoch, NodeEndpoint, PartitionProduceData, PartitionProduceResponse, ProduceRequest, ProduceResponse, TopicProduceData,
};
use tokio::sync::mpsc;
use tokio::time::Instant;
use uuid::Uuid;

use super::ProduceError;
use super::accumulator::{Accumulator, State};
use super::batch::{Batch, Identity, Stamp};
use super::delivery::Ack;
use super::disposition::{Disposition, Numbering, Rejection, classify};
use super::node_link::{Event, NodeLink, Outcome, SendResult, Shipment, ack_timeout_ms};
use super::partition_queue::PartitionQueue;
use super::transactions::Transactions;
use crate::cluster::{Cluster, Topics};
use crate::cluster_metadata::{Broker, Leader, TopicPartition};
use crate::config::ProducerConfig;
use crate::connection::Connection;
use crate::error::ClientError;

/// Looked at again at the latest after this long, whatever happens.
const IDLE_WAKE: Duration = Duration::from_secs(60);

pub(super) struct Sender {
    cluster: Arc<Cluster>,
    config: Arc<ProducerConfig>,
    accumulator: Arc<Accumulator>,
    transactions: Option<Arc<Transactions>>,
    nodes: HashMap<i32, NodeLink>,
    events: mpsc::UnboundedReceiver<Event>,
    event_sender: mpsc::UnboundedSender<Event>,
    identity: Option<Identity>,
    /// Where the next round starts, so that no partition is always first.
    last_served: Option<TopicPartition>,
    refreshing: Arc<AtomicBool>,
    refresh_not_before: Instant,
    /// Why nothing could be sent last, for batches that are given up without having been sent.
    last_error: Option<String>,
}

/// A batch that was taken to be sent.
struct Taken {
    tp: TopicPartition,
    leader: Leader,
    batch: Batch,
    stamp: Stamp,
}

impl Sender {
    pub(super) fn new(
        cluster: Arc<Cluster>,
        config: Arc<ProducerConfig>,
        accumulator: Arc<Accumulator>,
        transactions: Option<Arc<Transactions>>,
    ) -> Sender {
        let (event_sender, events) = mpsc::unbounded_channel();
        Sender {
            cluster,
            config,
            accumulator,
            transactions,
            nodes: HashMap::new(),
            events,
            event_sender,
            identity: None,
            last_served: None,
            refreshing: Arc::default(),
            refresh_not_before: Instant::now(),
            last_error: None,
        }
    }

    pub(super) async fn run(mut self) {
        while !self.accumulator.is_finished() {
            self.accumulator.with(|state| state.lingers_until = None);
            self.expire();
            let wake = self.dispatch().await;
            let accumulator = self.accumulator.clone();
            tokio::select! {
                Some(event) = self.events.recv() => {
                    self.heed(event);
                    while let Ok(event) = self.events.try_recv() {
                        self.heed(event);
                    }
                }
                () = accumulator.work.notified() => {}
                () = accumulator.lingered() => {}
                () = tokio::time::sleep_until(wake) => {}
            }
        }
    }

    /// Sends what is due; when to look again if nothing happens before.
    async fn dispatch(&mut self) -> Instant {
        let now = Instant::now();
        if self.cluster.metadata().fetched_at.elapsed() > self.config.client.metadata_max_age {
            self.refresh(now);
        }
        if let Some(transactions) = self.transactions.clone() {
            self.follow_transaction(&transactions);
        } else if self.config.idempotent && self.lacks_identity(now) {
            match self.acquire_identity().await {
                Ok(identity) => self.identity = Some(identity),
                Err(error) if error.is_retriable() => {
                    self.last_error = Some(error.to_string());
                    return now + self.config.client.retry_backoff;
                }
                Err(error) => {
                    self.fail_all_waiting(&ProduceError::Client(error));
                    return now + IDLE_WAKE;
                }
            }
        }
        // A request holds one batch of a partition. Nothing else asks for the next while a backlog is flushed.
        loop {
            let (taken, wake) = self.take_due(now);
            if taken.is_empty() {
                return wake;
            }
            self.ship(taken);
        }
    }

    /// One request for each node.
    fn ship(&mut self, taken: Vec<Taken>) {
        let mut by_node: BTreeMap<i32, Vec<Taken>> = BTreeMap::new();
        for taken in taken {
            by_node.entry(taken.leader.node).or_default().push(taken);
        }
        for (node, taken) in by_node {
            let shipment = self.pack(taken);
            self.nodes.get_mut(&node).expect("its link is open").send(shipment);
        }
    }

    /// Drops what belongs to a transaction that has failed, and has partitions added to it that are new.
    fn follow_transaction(&self, transactions: &Arc<Transactions>) {
        if transactions.state.lock().sending().is_none() {
            return self.fail_all_waiting(&ProduceError::Dropped);
        }
        let new = self.accumulator.with(|state| {
            let waiting = state.queues.iter().filter(|(_, queue)| queue.has_waiting());
            transactions.state.lock().take_missing(waiting.map(|(tp, _)| tp))
        });
        if !new.is_empty() {
            let (transactions, accumulator) = (transactions.clone(), self.accumulator.clone());
            tokio::spawn(async move {
                transactions.add_partitions(new).await;
                accumulator.work.notify_one();
            });
        }
    }

    /// Whether a batch is due that cannot be numbered yet.
    fn lacks_identity(&self, now: Instant) -> bool {
        self.accumulator.with(|state| {
            let (linger, at_once) = self.accumulator.linger(state);
            let mut queues = state.queues.values();
            queues.any(|queue| {
                let due = queue.due_at(linger, self.config.batch_bytes, at_once).is_some_and(|due| due <= now);
                due && self.cannot_number(queue)
            })
        })
    }

    fn cannot_number(&self, queue: &PartitionQueue) -> bool {
        let numbers_itself = self.config.idempotent && self.transactions.is_none();
        numbers_itself && queue.needs_identity() && (self.identity.is_none() || queue.has_spent_identity(self.identity))
    }

    async fn acquire_identity(&self) -> Result<Identity, ClientError> {
        let request = InitProducerIdRequest {
            transactional_id: None,
            transaction_timeout_ms: i32::MAX,
            ..Default::default()
        };
        let response = self.cluster.any().await?.call(&request).await?;
        ClientError::check(response.error_code, None)?;
        Ok(Identity {
            id: ProducerId(response.producer_id),
            epoch: ProducerEpoch(response.producer_epoch),
            transactional: false,
        })
    }

    /// Takes at most one batch per partition, for nodes that may have another request in flight; dials those that are not connected.
    fn take_due(&mut self, now: Instant) -> (Vec<Taken>, Instant) {
        let identity_of_transaction = match self.transactions.as_ref().map(|transactions| transactions.state.lock().sending()) {
            // It has ended just now; whoever did that has woken this task once more.
            Some(None) => return (Vec::new(), now + IDLE_WAKE),
            sending => sending.flatten().map(|(identity, _)| identity),
        };
        let metadata = self.cluster.metadata();
        let in_flight_max = self.config.in_flight_max;
        let mut leaders: BTreeSet<i32> = BTreeSet::new();
        let has_capacity = |node: i32| self.nodes.get(&node).is_some_and(|link| link.has_capacity(in_flight_max));
        let start = self.last_served.clone();
        let (taken, mut wake, leaderless) = self.accumulator.with(|state| {
            let mut taken: Vec<Taken> = Vec::new();
            let mut leaderless = false;
            let mut node_bytes: HashMap<i32, usize> = HashMap::new();
            let (due, mut wake) = self.due(state, now);
            let split = start.map_or(0, |start| due.partition_point(|tp| *tp <= start));
            for tp in due[split..].iter().chain(&due[..split]) {
                let Some(leader) = metadata.leader(tp) else {
                    leaderless = true;
                    continue;
                };
                leaders.insert(leader.node);
                let queue = state.queues.get_mut(tp).expect("it is due");
                // A limit of one promises order, also while the former leader has yet to respond.
                if (in_flight_max == 1 && queue.has_in_flight()) || !queue.follow_topic(leader.topic_id) {
                    continue;
                }
                let bytes = node_bytes.entry(leader.node).or_default();
                let fits = *bytes == 0 || *bytes + queue.first_bytes() <= self.config.request_bytes_max;
                if !fits || !has_capacity(leader.node) || !self.is_in_transaction(tp) || self.cannot_number(queue) {
                    continue;
                }
                *bytes += queue.first_bytes();
                if let Some(identity) = identity_of_transaction {
                    queue.adopt(identity);
                }
                let (batch, stamp) = queue.take(self.identity);
                taken.push(Taken {
                    tp: tp.clone(),
                    leader,
                    batch,
                    stamp,
                });
            }
            if let Some(oldest) = state.queues.values().filter_map(|queue| queue.oldest()).min() {
                wake = wake.min((oldest + self.config.delivery_timeout).max(now + Duration::from_millis(1)));
            }
            (taken, wake, leaderless)
        });
        self.last_served = taken.last().map(|taken| taken.tp.clone()).or(self.last_served.take());
        // A connection may have closed since batches were taken for it. They go to its link all the same, and come back as unsent.
        for taken in &taken {
            leaders.remove(&taken.leader.node);
        }
        wake = self.dial(leaders, now).map_or(wake, |at| wake.min(at));
        if leaderless {
            self.fail_removed_partitions();
            self.refresh(now);
            // A refresh that outlasts the back-off wakes this task when it ends.
            wake = Some(self.refresh_not_before).filter(|at| *at > now).map_or(wake, |at| wake.min(at));
        }
        (taken, wake)
    }

    /// Connects to those of `nodes` that need it. Returns when the first back-off of the others ends.
    fn dial(&mut self, nodes: BTreeSet<i32>, now: Instant) -> Option<Instant> {
        let mut back_off_ends = Vec::new();
        for node in nodes {
            let link = self.nodes.entry(node).or_insert_with(NodeLink::new);
            match link.dial_at() {
                Some(at) if at <= now => link.dial(&self.cluster, node, &self.event_sender),
                at => back_off_ends.extend(at),
            }
        }
        back_off_ends.into_iter().min()
    }

    /// Partitions whose next batch should leave now, and when to look for others.
    fn due(&self, state: &State, now: Instant) -> (Vec<TopicPartition>, Instant) {
        let (linger, at_once) = self.accumulator.linger(state);
        let mut wake = now + IDLE_WAKE;
        let is_due = |(tp, queue): (&TopicPartition, &PartitionQueue)| {
            let due = queue.due_at(linger, self.config.batch_bytes, at_once)?;
            wake = wake.min(if due > now { due } else { wake });
            (due <= now).then(|| tp.clone())
        };
        let due = state.queues.iter().filter_map(is_due).collect();
        (due, wake)
    }

    /// Whether records of the partition may leave as far as transactions are concerned.
    fn is_in_transaction(&self, tp: &TopicPartition) -> bool {
        self.transactions
            .as_ref()
            .is_none_or(|transactions| transactions.state.lock().has(tp))
    }

    /// Encodes and compresses, outside of any lock.
    fn pack(&self, taken: Vec<Taken>) -> Shipment {
        let mut topics: BTreeMap<Arc<str>, TopicProduceData> = BTreeMap::new();
        let mut batches = Vec::with_capacity(taken.len());
        for Taken {
            tp,
            leader,
            mut batch,
            stamp,
        } in taken
        {
            let topic = topics.entry(tp.topic.clone()).or_insert_with(|| TopicProduceData {
                name: tp.topic.to_string(),
                topic_id: leader.topic_id,
                ..Default::default()
            });
            let records = Some(batch.stamped(stamp, self.config.compression));
            topic.partition_data.push(PartitionProduceData {
                index: tp.partition,
                records,
                ..Default::default()
            });
            batches.push((tp, batch));
        }
        let versions = match &self.transactions {
            Some(transactions) => {
                let mut state = transactions.state.lock();
                state.note_sent();
                state.protocol().produce_versions()
            }
            None => 0..=i16::MAX,
        };
        let request = ProduceRequest {
            transactional_id: self.transactions.as_ref().map(|transactions| transactions.id().to_owned()),
            acks: self.config.acks.on_the_wire(),
            timeout_ms: ack_timeout_ms(self.config.client.request_timeout),
            topic_data: topics.into_values().collect(),
            ..Default::default()
        };
        Shipment {
            request,
            batches,
            versions,
        }
    }

    fn heed(&mut self, event: Event) {
        match event {
            Event::Dialled { node, outcome } => self.dialled(node, outcome),
            Event::Shipped(outcome) => self.settle(outcome),
        }
    }

    fn dialled(&mut self, node: i32, outcome: Result<Arc<Connection>, ClientError>) {
        let link = self.nodes.get_mut(&node).expect("it was dialled");
        match outcome {
            Ok(connection) => link.opened(connection, node, &self.config, &self.event_sender),
            Err(error) => {
                link.dial_failed();
                self.last_error = Some(error.to_string());
                // Another node may lead by now.
                self.refresh(Instant::now());
            }
        }
    }

    fn settle(&mut self, outcome: Outcome) {
        self.nodes.get_mut(&outcome.node).expect("it was sent to").shipped();
        match outcome.result {
            SendResult::Response(response) => self.classify_all(response, outcome.batches, outcome.node),
            SendResult::Silence => {
                let sent = Ack {
                    base_offset: -1,
                    log_append_time_ms: -1,
                };
                for (tp, batch) in outcome.batches {
                    self.finish(&tp, &batch, Ok(sent));
                }
            }
            SendResult::Lost(error) => {
                let mut batches = outcome.batches;
                batches.iter_mut().for_each(|(_, batch)| batch.note_unknown_outcome());
                self.try_again(&error, batches, outcome.node);
            }
            SendResult::Unsent(error) => {
                let mut batches = outcome.batches;
                batches.iter_mut().for_each(|(_, batch)| batch.attempts -= 1);
                self.try_again(&error, batches, outcome.node);
            }
        }
    }

    fn try_again(&mut self, error: &ClientError, batches: Vec<(TopicPartition, Batch)>, node: i32) {
        for (tp, batch) in batches {
            let disposition = match error.is_retriable() {
                true => Disposition::Retry(error.to_string()),
                false => Disposition::GiveUp(ProduceError::Client(error.clone())),
            };
            self.carry_out(&tp, batch, disposition, node);
        }
    }

    fn classify_all(&mut self, mut response: ProduceResponse, batches: Vec<(TopicPartition, Batch)>, node: i32) {
        let nodes: Vec<Broker> = std::mem::take(&mut response.node_endpoints).into_iter().map(read_node).collect();
        let mut by_partition = self.by_partition(response);
        for (tp, mut batch) in batches {
            let partition_response = by_partition.remove(&tp);
            // Other retriable errors, such as a timeout or a change of the leader, can follow the append.
            let code = partition_response
                .as_ref()
                .map(|partition_response| ErrorCode::from_code(partition_response.error_code));
            let disposition = match partition_response {
                Some(partition_response) => {
                    let LeaderIdAndEpoch {
                        leader_id, leader_epoch, ..
                    } = partition_response.current_leader;
                    if leader_id >= 0 {
                        self.cluster.learn_leader(&tp, leader_id, leader_epoch, &nodes);
                    }
                    let others_unsettled = self.accumulator.with(|state| state.queues[&tp].has_other_unsettled(&batch));
                    classify(&partition_response, self.numbering(), others_unsettled)
                }
                None => Disposition::Retry("the response does not include the partition".to_owned()),
            };
            if code != Some(ErrorCode::OutOfOrderSequenceNumber) && !matches!(disposition, Disposition::Split(_)) {
                batch.note_unknown_outcome();
            }
            self.carry_out(&tp, batch, disposition, node);
        }
    }

    fn numbering(&self) -> Numbering {
        match (&self.transactions, self.config.idempotent) {
            (Some(_), _) => Numbering::OfTransaction,
            (None, true) => Numbering::Own,
            (None, false) => Numbering::None,
        }
    }

    fn by_partition(&self, response: ProduceResponse) -> HashMap<TopicPartition, PartitionProduceResponse> {
        let ids = response.responses.iter().map(|topic| topic.topic_id);
        let names = self.cluster.metadata().topic_names(ids);
        let mut by_partition = HashMap::new();
        for topic in response.responses {
            let name = match topic.topic_id == Uuid::nil() {
                true => Some(Arc::from(topic.name)),
                false => names.get(&topic.topic_id).cloned(),
            };
            // An id that is no longer known belongs to a topic that was created anew meanwhile; its batches are retried.
            let Some(name) = name else { continue };
            for partition in topic.partition_responses {
                by_partition.insert(
                    TopicPartition {
                        topic: name.clone(),
                        partition: partition.index,
                    },
                    partition,
                );
            }
        }
        by_partition
    }

    /// `node` is the one that was asked.
    fn carry_out(&mut self, tp: &TopicPartition, mut batch: Batch, disposition: Disposition, node: i32) {
        let (reason, number_anew) = match disposition {
            Disposition::Delivered(ack) => return self.finish(tp, &batch, Ok(ack)),
            Disposition::GiveUp(error) => return self.finish(tp, &batch, Err(error)),
            Disposition::Split(rejection) => return self.split(tp, &batch, &rejection),
            Disposition::Retry(reason) => (reason, false),
            Disposition::RetryNumberedAnew(_) if batch.parent_may_be_written => {
                let reason = "the batch was rejected when it was retried, and an earlier attempt may have written it";
                return self.finish(tp, &batch, Err(expired(tp, &batch, reason.to_owned())));
            }
            Disposition::RetryNumberedAnew(reason) => (reason, true),
        };
        self.refresh(Instant::now());
        if batch.attempts > self.config.retries_max || batch.created.elapsed() >= self.config.delivery_timeout {
            let error = expired(tp, &batch, reason);
            return self.finish(tp, &batch, Err(error));
        }
        if self
            .transactions
            .as_ref()
            .is_some_and(|transactions| transactions.state.lock().sending().is_none())
        {
            return self.finish(tp, &batch, Err(ProduceError::Dropped));
        }
        tracing::debug!("{tp}: attempt {} failed, will retry: {reason}", batch.attempts);
        batch.last_error = Some(reason);
        // If another node is known to lead, that one is asked at once.
        let leader = self.cluster.metadata().leader(tp);
        let has_moved = leader.is_some_and(|leader| leader.node != node);
        let not_before = (!has_moved).then(|| Instant::now() + self.config.client.backoff().after(batch.attempts));
        self.accumulator.with(|state| {
            let queue = state.queues.get_mut(tp).expect("the batch came from it");
            queue.put_back([batch], not_before, number_anew);
        });
    }

    /// Fails only the records that have caused the rejection, and sends the others again in order.
    fn split(&mut self, tp: &TopicPartition, batch: &Batch, rejection: &Rejection) {
        let put_back = |state: &mut State, rest| {
            let queue = state.queues.get_mut(tp).expect("the batch came from it");
            queue.put_back_parts(batch, rest);
        };
        if batch.record_count == 1 {
            self.accumulator.with(|state| put_back(state, Vec::new()));
            return self.conclude(batch, Err(rejection.error_of(0)));
        }
        let culprits = Vec::from_iter(rejection.records.range(..batch.record_count).map(|(index, _)| *index));
        let (failed, rest) = batch.split(&culprits, self.config.compression);
        self.accumulator.with(|state| {
            state.outstanding += failed.len() + rest.len() - 1;
            put_back(state, rest);
        });
        for (part, index) in failed.iter().zip(culprits) {
            self.conclude(part, Err(rejection.error_of(index)));
        }
    }

    fn finish(&self, tp: &TopicPartition, batch: &Batch, outcome: Result<Ack, ProduceError>) {
        self.accumulator.with(|state| {
            let queue = state.queues.get_mut(tp).expect("the batch came from it");
            if batch.parent_may_be_written && outcome.as_ref().is_ok_and(|ack| ack.base_offset >= 0) {
                queue.note_appended_part(batch);
            }
            queue.finish(outcome.is_ok());
        });
        self.conclude(batch, outcome);
    }

    /// What is lost is lost for its transaction, which has to know before those who wait for the batch.
    fn conclude(&self, batch: &Batch, outcome: Result<Ack, ProduceError>) {
        if let (Some(transactions), Err(error)) = (&self.transactions, &outcome) {
            transactions.state.lock().fail(code_of(error), || error.to_string());
        }
        self.accumulator.complete(batch, outcome);
    }

    /// Gives up what has waited longer than `delivery.timeout.ms`.
    fn expire(&mut self) {
        let Some(cutoff) = Instant::now().checked_sub(self.config.delivery_timeout) else {
            return;
        };
        let expired_batches = self.accumulator.with(|state| {
            let queues = state.queues.iter_mut();
            queues
                .flat_map(|(tp, queue)| queue.take_expired(cutoff).into_iter().map(|batch| (tp.clone(), batch)))
                .collect::<Vec<_>>()
        });
        for (tp, batch) in expired_batches {
            let reason = batch.last_error.as_ref().or(self.last_error.as_ref());
            let reason = reason.cloned().unwrap_or_else(|| "no leader was reachable".to_owned());
            self.conclude(&batch, Err(expired(&tp, &batch, reason)));
        }
    }

    /// A topic may be recreated with fewer partitions. What waits for the others would only expire, much later.
    fn fail_removed_partitions(&self) {
        let metadata = self.cluster.metadata();
        let removed = |(tp, queue): (&TopicPartition, &mut PartitionQueue)| {
            let topic = metadata.topic(&tp.topic).filter(|topic| queue.is_of_other_topic(topic.id))?;
            let partitions = topic.partitions.len();
            let error = ProduceError::NoSuchPartition {
                topic: tp.topic.clone(),
                partition: tp.partition,
                partitions,
            };
            (partitions > 0 && tp.partition as usize >= partitions).then(|| (error, queue.take_all_waiting()))
        };
        let failed: Vec<_> = self.accumulator.with(|state| state.queues.iter_mut().filter_map(removed).collect());
        for (error, batches) in failed {
            batches.iter().for_each(|batch| self.conclude(batch, Err(error.clone())));
        }
    }

    fn fail_all_waiting(&self, error: &ProduceError) {
        let waiting: Vec<Batch> = self
            .accumulator
            .with(|state| state.queues.values_mut().flat_map(|queue| queue.take_all_waiting()).collect());
        for batch in waiting {
            self.conclude(&batch, Err(error.clone()));
        }
    }

    /// Asks for the leaders of all topics in use, in the background, and not more often than the back-off allows.
    fn refresh(&mut self, now: Instant) {
        if now < self.refresh_not_before || self.refreshing.swap(true, Ordering::AcqRel) {
            return;
        }
        self.refresh_not_before = now + self.config.client.retry_backoff;
        let topics: BTreeSet<Arc<str>> = self
            .accumulator
            .with(|state| state.queues.keys().map(|tp| tp.topic.clone()).collect());
        let (cluster, accumulator, refreshing) = (self.cluster.clone(), self.accumulator.clone(), self.refreshing.clone());
        let create_missing = self.config.create_topics;
        tokio::spawn(async move {
            let names: Vec<Arc<str>> = topics.into_iter().collect();
            if let Err(error) = cluster
                .refresh(Topics::Named {
                    names: &names,
                    create_missing,
                })
                .await
            {
                tracing::debug!("metadata cannot be refreshed: {error}");
                tokio::time::sleep(cluster.config().retry_backoff).await;
            }
            refreshing.store(false, Ordering::Release);
            accumulator.work.notify_one();
        });
    }
}

fn code_of(error: &ProduceError) -> Option<ErrorCode> {
    match error {
        ProduceError::Refused { code, .. } => Some(*code),
        _ => None,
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

fn expired(tp: &TopicPartition, batch: &Batch, last: String) -> ProduceError {
    ProduceError::Expired {
        records: batch.record_count as usize,
        partition: tp.clone(),
        waited_ms: batch.created.elapsed().as_millis(),
        last,
    }
}
