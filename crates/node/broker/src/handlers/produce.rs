//! Produce: appends one batch to each partition, in request order, and responds when they are acknowledged.

mod new_producers;
mod observers;
mod own_writes;
mod schema_lookup;
mod verification;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dohle_metadata::topic_name;
use dohle_network::{HandlerResponse, RequestContext, WindowUse};
use dohle_protocol::ErrorCode;
use dohle_protocol::batch::BatchHeader;
use dohle_protocol::id::{LeaderEpoch, TopicId};
use dohle_protocol::messages::produce::{
    BatchIndexAndErrorMessage, LeaderIdAndEpoch, NodeEndpoint, PartitionProduceData, PartitionProduceResponse, ProduceRequest,
    ProduceResponse, TopicProduceData, TopicProduceResponse,
};
use dohle_registry_runtime::Lookup;
use dohle_replication::{Acks, Sender, SentBatch, TopicRef};
use dohle_replication_runtime::{ClientKey, ProduceContext, ProduceError, ProduceWait, Produced, TopicReplicas, not_leader};
use dohle_service::clock;
use dohle_storage::batch_validator::ValidationError;
use dohle_storage::{AppendError, AppendOrigin, NewBatch, SendPattern, batch_syncs};
use tokio::time::Instant;
use uuid::Uuid;

use crate::handlers::leader_hints::{Leader, LeaderHints};
use crate::handlers::suspended;
use crate::limits;
use crate::state::BrokerState;

pub(crate) use own_writes::after_own_writes;
use schema_lookup::AwaitingLookup;
pub(super) use verification::join_rule;
use verification::{RequestTransaction, Unverified};

/// From this version on zstd is allowed (KIP-110).
const ZSTD_FROM: i16 = 7;
/// The first version that names topics by id.
const TOPIC_IDS_FROM: i16 = 13;
/// From this version on leadership errors name the current leader (KIP-951).
const LEADER_HINTS_FROM: i16 = 10;

pub(crate) async fn handle(broker: &Arc<BrokerState>, ctx: &RequestContext, request: ProduceRequest) -> HandlerResponse<ProduceResponse> {
    let in_flight = ctx.connection.produce_requests.begin(ctx.request_bytes, ctx.begun);
    let mut append_guard = ctx.connection.appends.wait_for_earlier_appends().await;
    let mut produce = Produce::new(broker, ctx, &request, in_flight.pattern, in_flight.window);
    let mut responses = produce.append_all(request.topic_data);
    // A batch waits for the schema registry at most once, and may need transaction verification both before and after that.
    while !produce.unverified.is_empty() || !produce.awaiting_lookup.is_empty() {
        append_guard.get_or_insert_with(|| ctx.connection.appends.block_later_appends());
        if request.acks == 0 {
            ctx.connection.appends.finish_after_close();
        }
        let id = request.transactional_id.as_deref().unwrap_or_default();
        if !produce.unverified.is_empty() {
            produce.append_verified(id, &mut responses).await;
        }
        if produce.awaiting_lookup.is_empty() {
            break;
        }
        Box::pin(produce.append_after_lookup(&mut responses)).await;
    }
    drop(append_guard);
    if let Some(id) = &request.transactional_id {
        produce.explain_early_abort(ctx, id, &mut responses).await;
    }
    broker.kafka_counters.count_rejected(&broker.replicas, &responses);
    if let Some(wait) = &produce.wait {
        if produce.context.is_ok_and(|context| context.acks == Acks::All) {
            let timeout = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or_default());
            // Partitions that are not acknowledged by then are reported as timed out.
            ctx.connection
                .timeouts
                .wait_until(Instant::now() + timeout, wait.all_completed())
                .await;
        } else {
            // The client's timeout covers replication; here only the local disk is waited for.
            wait.all_completed().await;
        }
        take_outcomes(wait, &mut responses);
    }
    if produce.may_be_throttled && request.acks != 0 {
        Box::pin(produce.throttle(request.timeout_ms)).await;
    }
    let mut response = ProduceResponse {
        responses,
        ..ProduceResponse::default()
    };
    if ctx.api_version >= LEADER_HINTS_FROM {
        add_leader_hints(&mut response, broker, ctx);
    }
    response.into()
}

/// How long a leader waits for a missing earlier batch: by then, a client with this request timeout has given up and resent it.
fn sequence_wait_ms(timeout_ms: i32) -> i64 {
    let timeout_ms = i64::from(timeout_ms).clamp(0, limits::OUT_OF_ORDER_TIMEOUT_MS_MAX);
    timeout_ms + timeout_ms / 4 + limits::OUT_OF_ORDER_WAIT_MARGIN_MS
}

struct Produce<'a> {
    broker: &'a Arc<BrokerState>,
    ctx: &'a RequestContext,
    by_id: bool,
    transaction: RequestTransaction,
    /// Batches that wait for verification by their transaction's coordinator.
    unverified: Vec<Unverified>,
    /// Batches that wait for the schema registry.
    awaiting_lookup: Vec<AwaitingLookup>,
    /// Schema lookup results, by the position of the partition in the request.
    lookups: BTreeMap<usize, Lookup>,
    /// The parameters of the appends, or the error that fails every partition of the request.
    context: Result<ProduceContext, ErrorCode>,
    /// Tracks the pending acknowledgements. It is created when the first partition has to wait.
    wait: Option<Arc<ProduceWait>>,
    next_position: usize,
    /// The client whose rate of new producers is charged; set if the request has a producer's first batch in some partition.
    charged_client: Option<Box<ClientKey>>,
    /// Whether the request is the first one of its producer on this connection, and not transactional.
    may_be_throttled: bool,
    /// The request's use of the client's window, until it is counted with the first batch.
    window: Option<WindowUse>,
}

impl Produce<'_> {
    fn new<'a>(
        broker: &'a Arc<BrokerState>,
        ctx: &'a RequestContext,
        request: &ProduceRequest,
        sender: SendPattern,
        window: WindowUse,
    ) -> Produce<'a> {
        let zstd_allowed = ctx.api_version >= ZSTD_FROM;
        let is_v2 = ctx.api_version >= verification::TRANSACTION_V2_FROM;
        let context = match Acks::try_from(request.acks) {
            Ok(acks) => Ok(ProduceContext {
                origin: AppendOrigin::Client,
                leader_epoch: LeaderEpoch::NONE,
                // A transaction must not commit with records missing, so `acks=1` is raised to `acks=all`.
                acks: if request.transactional_id.is_some() && acks == Acks::Leader {
                    Acks::All
                } else {
                    acks
                },
                zstd_allowed,
                earlier_rejection: None,
                sequence_wait_ms: sequence_wait_ms(request.timeout_ms),
                verified: None,
                connection: verification::fenced_connection(broker, ctx, request),
                starts_at_zero: is_v2,
                join_rule: join_rule(broker, is_v2 && request.transactional_id.is_some()),
                ends_transaction: false,
                now_ms: clock::now_ms(),
                now: ctx.begun,
                request_bytes: ctx.request_bytes,
                // Do not delay the sync for batching: the transaction's commit waits for these records.
                sender: if request.transactional_id.is_some() {
                    SendPattern::Waiting
                } else {
                    sender
                },
            }),
            Err(error) => Err(error),
        };
        Produce {
            broker,
            ctx,
            by_id: ctx.api_version >= TOPIC_IDS_FROM,
            transaction: RequestTransaction::new(request.transactional_id.is_some(), ctx.api_version),
            unverified: Vec::new(),
            awaiting_lookup: Vec::new(),
            lookups: BTreeMap::new(),
            context,
            wait: None,
            next_position: 0,
            charged_client: None,
            may_be_throttled: false,
            window: Some(window),
        }
    }

    fn append_all(&mut self, topics: Vec<TopicProduceData>) -> Vec<TopicProduceResponse> {
        batch_syncs(|| topics.into_iter().map(|topic| self.append_topic(topic)).collect())
    }

    fn find(&self, name: &str, id: Uuid) -> Result<Arc<TopicReplicas>, ErrorCode> {
        let topic = if topic_name::is_internal(name) {
            return Err(ErrorCode::InvalidTopicException);
        } else if self.by_id {
            let topic = self.broker.replicas.topic_by_id(TopicId(id));
            topic.ok_or(ErrorCode::UnknownTopicId)?
        } else {
            let topic = self.broker.replicas.topic(name);
            topic.ok_or(ErrorCode::UnknownTopicOrPartition)?
        };
        // Check the name again, since the request may have had only the topic id.
        if topic_name::is_internal(&topic.name) {
            return Err(ErrorCode::InvalidTopicException);
        }
        Ok(topic)
    }

    fn append_topic(&mut self, topic: TopicProduceData) -> TopicProduceResponse {
        let found = self.find(&topic.name, topic.topic_id);
        let found = found.as_deref().map_err(|error| *error);
        let partition_responses = topic
            .partition_data
            .into_iter()
            .map(|partition| {
                let response = self.append_partition(found, (&topic.name, topic.topic_id), partition, self.next_position);
                self.next_position += 1;
                response
            })
            .collect();
        TopicProduceResponse {
            name: topic.name,
            topic_id: topic.topic_id,
            partition_responses,
            ..TopicProduceResponse::default()
        }
    }

    fn append_partition(
        &mut self,
        topic: Result<&TopicReplicas, ErrorCode>,
        (name, id): (&str, Uuid),
        partition: PartitionProduceData,
        position: usize,
    ) -> PartitionProduceResponse {
        let index = partition.index;
        let by_id = self.by_id;
        let named = || {
            if by_id {
                TopicRef::Id(TopicId(id))
            } else {
                TopicRef::Name(name.to_owned())
            }
        };
        let appended = self.append_in_order(topic, &named, partition, position);
        match appended {
            Ok(response) => response,
            Err(ProduceError::Unverified(verification)) => {
                self.unverified.push(Unverified {
                    position,
                    topic: (name.to_owned(), id),
                    index,
                    verification,
                });
                // A placeholder, which is replaced after the verification.
                refused(index, ErrorCode::RequestTimedOut, String::new())
            }
            Err(ProduceError::Refused(error @ ErrorCode::PolicyViolation)) => {
                let message = topic
                    .ok()
                    .and_then(|topic| self.broker.quorum.image().mirrors().read_only_message(&topic.name));
                match message {
                    Some(message) => refused(index, error, message),
                    // Mirroring has stopped, but the replica is read-only until it applies that change. The client retries.
                    None if topic
                        .and_then(|topic| topic.replica(index))
                        .is_ok_and(|replica| replica.is_mirrored()) =>
                    {
                        refused(index, ErrorCode::NotLeaderOrFollower, String::new())
                    }
                    None => refused(index, error, error.message().to_owned()),
                }
            }
            Err(ProduceError::Refused(error)) => {
                if error == ErrorCode::NotLeaderOrFollower
                    && let Ok(replica) = topic.and_then(|topic| topic.replica(index))
                {
                    // During a hand-over, the response waits until it can name the next leader.
                    replica.park_while_paused(|| self.wait.get_or_insert_default().ticket(position).into());
                }
                let error = not_leader::correct_error(&self.broker.quorum, &named(), index, error);
                let error = self.transaction.error_for_version(error);
                refused(index, error, error.message().to_string())
            }
            Err(ProduceError::Log(error)) => PartitionProduceResponse {
                record_errors: record_errors(&error),
                log_start_offset: log_start_for_error(&error, topic, index),
                ..refused(index, self.transaction.error_for_version(error.error_code()), error.to_string())
            },
        }
    }

    /// Appends a batch, unless an earlier batch of the same producer was rejected with a retriable error and has not been resent yet.
    /// Appending it then would put the producer's batches out of order.
    fn append_in_order(
        &mut self,
        topic: Result<&TopicReplicas, ErrorCode>,
        named: &dyn Fn() -> TopicRef,
        partition: PartitionProduceData,
        position: usize,
    ) -> Result<PartitionProduceResponse, ProduceError> {
        let context = self.context?;
        let index = partition.index;
        let header = partition.records.as_ref().and_then(|records| BatchHeader::parse(records).ok());
        if let Some(batch) = header.as_ref().filter(|batch| batch.is_transactional()) {
            self.transaction.check(batch)?;
        }
        let Some(batch) = header.as_ref().and_then(SentBatch::of) else {
            return self.append(topic, partition, header.as_ref(), context, position);
        };
        let rejected_batches = &self.broker.rejected_batches;
        let sender = || Sender {
            producer_id: batch.producer_id,
            topic: named(),
            partition: index,
        };
        let known = (!rejected_batches.is_empty()).then(sender);
        let context = ProduceContext {
            earlier_rejection: known.as_ref().and_then(|sender| rejected_batches.reason_before(sender, batch)),
            ..context
        };
        let appended = self.append(topic, partition, header.as_ref(), context, position);
        match &appended {
            Ok(_) => {
                if let Some(sender) = known {
                    rejected_batches.forget(&sender, batch);
                }
            }
            Err(error) => {
                if let Some(reason) = error.refusal().of_later_batches() {
                    rejected_batches.note(known.unwrap_or_else(sender), batch, reason);
                }
            }
        }
        appended
    }

    fn append(
        &mut self,
        topic: Result<&TopicReplicas, ErrorCode>,
        partition: PartitionProduceData,
        header: Option<&BatchHeader>,
        context: ProduceContext,
        position: usize,
    ) -> Result<PartitionProduceResponse, ProduceError> {
        let replica = topic?.replica(partition.index)?;
        suspended::check_produce(self.broker, &replica.topic, partition.index)?;
        let records = partition
            .records
            .filter(|records| !records.is_empty())
            .ok_or(ErrorCode::InvalidRecord)?;
        let batch = NewBatch {
            records,
            header,
            check: None,
        };
        let Produced { info, is_parked, batch } = match self.broker.schema_registry.validators.of_topic(&replica.topic) {
            None => replica.produce(batch, context, || self.wait.get_or_insert_default().ticket(position).into())?,
            // `None` means that the batch waits for a schema lookup. The timeout error is a placeholder until then.
            Some(validator) => (self.append_validated(&validator, replica, batch, context, position)?).ok_or(ErrorCode::RequestTimedOut)?,
        };
        self.observe(replica, &batch);
        if let Some(header) = header.filter(|header| header.has_producer_id()) {
            self.on_appended(replica, header, info.duplicate);
        }
        if context.acks == Acks::None {
            self.ctx.connection.unacknowledged_writes.add(replica.topic_id, replica.partition);
        }
        Ok(PartitionProduceResponse {
            index: partition.index,
            base_offset: info.base_offset.0,
            log_append_time_ms: info.log_append_time_ms,
            log_start_offset: info.log_start_offset.0,
            // REQUEST_TIMED_OUT is a placeholder, which is replaced when the appended records are acknowledged.
            error_code: if is_parked {
                ErrorCode::RequestTimedOut.code()
            } else {
                ErrorCode::None.code()
            },
            ..PartitionProduceResponse::default()
        })
    }
}

/// Fills in the results of the partitions that were waited for.
fn take_outcomes(wait: &ProduceWait, responses: &mut [TopicProduceResponse]) {
    let mut partitions: Vec<&mut PartitionProduceResponse> =
        responses.iter_mut().flat_map(|topic| &mut topic.partition_responses).collect();
    for (position, outcome) in wait.take_outcomes() {
        match outcome {
            Ok(()) => partitions[position].error_code = ErrorCode::None.code(),
            Err(error) => *partitions[position] = refused(partitions[position].index, error, error.message().to_string()),
        }
    }
}

fn refused(index: i32, error: ErrorCode, message: String) -> PartitionProduceResponse {
    PartitionProduceResponse {
        index,
        error_code: error.code(),
        base_offset: -1,
        error_message: Some(message),
        ..PartitionProduceResponse::default()
    }
}

/// The log start offset for an error response. As in Kafka, it is -1 for errors of a batch's format or size, and for disk errors.
fn log_start_for_error(error: &AppendError, topic: Result<&TopicReplicas, ErrorCode>, index: i32) -> i64 {
    use AppendError::{Invalid, Producer};
    use ValidationError::{Format, NotOneBatch, TooLarge, ZstdTooEarly};
    match error {
        Invalid(Format(_) | NotOneBatch(_) | TooLarge { .. } | ZstdTooEarly) => -1,
        Invalid(_) | Producer(_) => {
            let replica = topic.and_then(|topic| topic.replica(index));
            replica.map_or(-1, |replica| replica.inspect(|log| log.earliest_offset().0).unwrap_or(-1))
        }
        _ => -1,
    }
}

fn record_errors(error: &AppendError) -> Vec<BatchIndexAndErrorMessage> {
    let rejections = error.rejections().iter().map(|rejection| BatchIndexAndErrorMessage {
        batch_index: rejection.batch_index,
        batch_index_error_message: Some(rejection.reason.to_string()),
        ..BatchIndexAndErrorMessage::default()
    });
    rejections.collect()
}

fn add_leader_hints(response: &mut ProduceResponse, broker: &BrokerState, ctx: &RequestContext) {
    let mut hints = LeaderHints::default();
    for topic in &mut response.responses {
        let named = if topic.topic_id.is_nil() {
            TopicRef::Name(topic.name.clone())
        } else {
            TopicRef::Id(TopicId(topic.topic_id))
        };
        for partition in &mut topic.partition_responses {
            if let Some((leader_id, leader_epoch)) = hints.hint(broker, &named, partition.index, partition.error_code) {
                partition.current_leader = LeaderIdAndEpoch {
                    leader_id,
                    leader_epoch,
                    ..LeaderIdAndEpoch::default()
                };
            }
        }
    }
    let endpoint = |leader: Leader| NodeEndpoint {
        node_id: leader.node_id,
        host: leader.endpoint.host,
        port: leader.endpoint.port.into(),
        rack: leader.rack,
        ..NodeEndpoint::default()
    };
    response.node_endpoints = hints.leaders(ctx).into_iter().map(endpoint).collect();
}
