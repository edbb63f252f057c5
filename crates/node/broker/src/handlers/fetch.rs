//! Fetch: reads batches from each partition in order; if there is too little, waits for an append to wake it.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dohle_network::{HandlerResponse, Meter, RequestContext, Transfer};
use dohle_node_config::StoredRecords;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::BrokerId;
use dohle_protocol::messages::fetch::{FetchRequest, FetchResponse, FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint, PartitionData};
use dohle_replication::limits::FETCH_WINDOW;
use dohle_replication::{FetchPartition, SessionRequest, TopicRef, pipeline};
use dohle_replication_runtime::limits::{FETCH_BYTES_MAX, RESPONSE_MEMORY_BYTES_MIN};
use dohle_replication_runtime::{Consumer, FetchLimits, FetchOrigin, FetchPacing, FetchPass, FollowingBroker, Isolation, ParkedPartitions};
use dohle_service::{bulk, clock, system};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;
use uuid::Uuid;

use crate::handlers::leader_hints::{Leader, LeaderHints};
use crate::handlers::suspended;
use crate::limits;
use crate::state::BrokerState;

/// From this version on consumers may read from followers (KIP-392).
const FOLLOWERS_SERVE_FROM: i16 = 11;
/// The only supported value of `replica.selector.class`. It redirects consumers to replicas in their rack.
const RACK_AWARE: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
/// From this version on leadership errors name the current leader (KIP-951).
const LEADER_HINTS_FROM: i16 = 16;

pub(crate) async fn handle(broker: &Arc<BrokerState>, ctx: &RequestContext, request: FetchRequest) -> HandlerResponse<FetchResponse> {
    let deadline = Instant::now() + Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or_default());
    let mut bytes_min = usize::try_from(request.min_bytes).unwrap_or_default();
    let replica_id = BrokerId(replica_id(&request));
    let is_follower = replica_id.0 >= 0;
    ctx.connection.is_follower.store(is_follower, Ordering::Relaxed);
    let is_pipelined = is_follower && pipeline::is_pipelined(&request.unknown_tagged_fields);
    let (session, acknowledgements) = SessionRequest::of(&request, ctx.api_version, is_pipelined);
    if is_pipelined {
        acknowledge_and_queue(broker, ctx, &request, &session, acknowledgements).await;
    }
    if is_follower {
        // A follower is woken by the first record, whatever its `min_bytes`.
        bytes_min = bytes_min.min(1);
    } else if let Some(response) = suspended::reject_fetch(broker, &request) {
        return response.into();
    }
    let meter = ctx.meter.as_deref().filter(|_| !is_follower);
    if request.session_epoch <= 0 && meter.is_some_and(Meter::throttles_new_client) {
        return FetchResponse::default().into();
    }
    let limits = fetch_limits(broker, &request, origin(broker, &request, ctx.api_version), meter);
    let planned = broker.fetch_sessions.begin(session, Arc::default, clock::steady_ms());
    let plan = match planned {
        Ok(plan) => plan,
        Err(error) => return refused(error),
    };
    let pacing = FetchPacing::new(Arc::clone(&ctx.connection.pacer), deadline);
    let mut pass = FetchPass::new(&broker.replica_node, plan, limits, pacing, brokers_near(broker, &request.rack_id));
    if !is_follower && broker.authorizer.is_enabled() {
        let authorizer = Arc::clone(&broker.authorizer);
        let connection = Arc::clone(&ctx.connection);
        let (client_id, version) = (ctx.client_id.clone(), ctx.api_version);
        pass.set_authorizer(Box::new(move |topic| {
            authorizer.may_read(&connection, client_id.as_deref(), version, topic)
        }));
    }
    if bytes_min > 1 {
        bytes_min = bytes_min.min(pass.bytes_possible()).max(1);
    }
    let held = loop {
        let held = reserve(broker, &mut pass);
        pass = read(pass).await;
        let has_expired = || Instant::now() >= deadline && !pass.is_io_throttled();
        if pass.is_final() || pass.bytes() >= bytes_min || has_expired() || ctx.connection.fetch_queue.must_respond(FETCH_WINDOW) {
            break held.and_then(|held| shrink(held, pass.bytes_in_memory()));
        }
        pass.drop_records();
        drop(held);
        wait_to_read_again(ctx, &mut pass, bytes_min, deadline).await;
        pass.add_changed();
    };
    if is_fenced(broker, replica_id) && pass.bytes() > 0 && !Box::pin(is_unfenced_by(broker, replica_id, deadline)).await {
        return refused(ErrorCode::BrokerNotAvailable);
    }
    if let Some(meter) = meter {
        meter.bytes(pass.bytes());
    }
    let (mut response, stored) = bulk::run(pass.partition_count(), || respond(broker, ctx, pass));
    if is_pipelined {
        pipeline::mark_pipelined(&mut response.unknown_tagged_fields);
    }
    HandlerResponse::Send { response, stored, held }
}

/// Records the acknowledgements of a pipelined request at once, and waits until the earlier requests have their responses.
async fn acknowledge_and_queue(
    broker: &BrokerState,
    ctx: &RequestContext,
    request: &FetchRequest,
    session: &SessionRequest,
    acknowledgements: Vec<FetchPartition>,
) {
    if !acknowledgements.is_empty() {
        let follower = following_broker(broker, request);
        bulk::run(acknowledgements.len(), || {
            follower.acknowledge(&broker.replica_node, session.session_id, acknowledgements)
        });
    }
    let changes_session = !session.partitions.is_empty() || !session.forgotten.is_empty();
    ctx.connection.fetch_queue.wait_for_turn(changes_session).await;
}

fn fetch_limits(broker: &BrokerState, request: &FetchRequest, origin: FetchOrigin, meter: Option<&Meter>) -> FetchLimits {
    FetchLimits {
        isolation: match origin {
            FetchOrigin::Follower(_) => Isolation::Everything,
            FetchOrigin::Consumer | FetchOrigin::LeaderOnlyConsumer => Isolation::from_wire(request.isolation_level),
        },
        bytes_max: usize::try_from(request.max_bytes.min(broker.settings.load().fetch_max_bytes))
            .unwrap_or_default()
            .min(FETCH_BYTES_MAX)
            .min(meter.map_or(usize::MAX, Meter::bytes_max)),
        origin,
    }
}

fn refused(error: ErrorCode) -> HandlerResponse<FetchResponse> {
    let response = FetchResponse {
        error_code: error.code(),
        ..FetchResponse::default()
    };
    response.into()
}

/// Whether the follower is fenced. It then gets no records, because unclean recovery assumes that a fenced broker's logs do not grow.
fn is_fenced(broker: &BrokerState, replica_id: BrokerId) -> bool {
    replica_id.0 >= 0 && broker.quorum.image().brokers().is_fenced(replica_id)
}

/// Waits until `deadline` for the broker to be unfenced here: a follower may learn of its unfencing before its leader does.
async fn is_unfenced_by(broker: &BrokerState, id: BrokerId, deadline: Instant) -> bool {
    let mut versions = broker.quorum.watch();
    let unfenced = versions.wait_for(|version| !version.image.brokers().is_fenced(id));
    tokio::time::timeout_at(deadline, unfenced)
        .await
        .is_ok_and(|version| version.is_ok())
}

/// Returns when there are more records, a throttle or a download has ended, a later pipelined request cannot wait, or the time is up.
async fn wait_to_read_again(ctx: &RequestContext, pass: &mut FetchPass, bytes_min: usize, deadline: Instant) {
    let until = pass.withheld_until().map_or(deadline, |released| released.min(deadline));
    let downloaded = pass.downloaded();
    let more = ctx.connection.timeouts.wait_until(until, wait_for_more(pass, bytes_min));
    match downloaded {
        None => tokio::select! {
            biased;
            () = ctx.connection.fetch_queue.until_must_respond(FETCH_WINDOW) => {}
            () = more => {}
        },
        Some(downloaded) => tokio::select! {
            () = more => {}
            () = downloaded.notified() => {}
        },
    }
}

fn replica_id(request: &FetchRequest) -> i32 {
    request.replica_id.max(request.replica_state.replica_id)
}

fn origin(broker: &BrokerState, request: &FetchRequest, version: i16) -> FetchOrigin {
    if replica_id(request) >= 0 {
        FetchOrigin::Follower(following_broker(broker, request))
    } else if version >= FOLLOWERS_SERVE_FROM {
        FetchOrigin::Consumer
    } else {
        FetchOrigin::LeaderOnlyConsumer
    }
}

fn following_broker(broker: &BrokerState, request: &FetchRequest) -> FollowingBroker {
    let id = BrokerId(replica_id(request));
    let image = broker.quorum.image();
    let active = image.broker(id).filter(|broker| broker.is_active());
    FollowingBroker {
        id,
        epoch: request.replica_state.replica_epoch,
        active_epoch: active.map(|broker| broker.epoch),
    }
}

/// The active brokers in the consumer's rack; empty unless rack-aware replica selection is configured.
fn brokers_near(broker: &BrokerState, rack: &str) -> Vec<BrokerId> {
    if rack.is_empty() || broker.config.values.optional("replica.selector.class") != Some(RACK_AWARE) {
        return Vec::new();
    }
    let image = broker.quorum.image();
    let near = image
        .brokers()
        .iter()
        .filter(|broker| broker.is_active() && broker.rack.as_deref() == Some(rack));
    near.map(|broker| broker.id).collect()
}

/// Reserves memory for the response from the global budget. Followers are exempt: they are few, and would lag if consumers held them up.
fn reserve(broker: &BrokerState, pass: &mut FetchPass) -> Option<OwnedSemaphorePermit> {
    if pass.is_from_follower() {
        pass.begin(limits::RESPONSE_MEMORY_BYTES);
        return None;
    }
    let wanted = limits::RESPONSE_MEMORY_BYTES as u32;
    let held = Arc::clone(&broker.response_budget).try_acquire_many_owned(wanted).ok();
    pass.begin(match held {
        Some(_) => limits::RESPONSE_MEMORY_BYTES,
        None => RESPONSE_MEMORY_BYTES_MIN,
    });
    held
}

/// Returns the unused memory to the budget.
fn shrink(mut held: OwnedSemaphorePermit, bytes: usize) -> Option<OwnedSemaphorePermit> {
    held.split(bytes.min(held.num_permits()))
}

/// Reads from memory on this task, and from files on a blocking thread.
async fn read(mut pass: FetchPass) -> FetchPass {
    if bulk::run(pass.partition_count(), || pass.read_memory()) {
        return pass;
    }
    let blocking = system::spawn_blocking(move || {
        pass.read_files();
        pass
    });
    match blocking.await {
        Ok(pass) => pass,
        Err(error) => std::panic::resume_unwind(error.into_panic()),
    }
}

/// Parks the fetch at every partition until together they have `bytes_min` bytes.
async fn wait_for_more(pass: &mut FetchPass, bytes_min: usize) {
    if let Some(watch) = pass.watch() {
        if watch.expect(bytes_min - pass.bytes()) && pass.register_with(&watch, true) {
            watch.woken().await;
        }
        return;
    }
    let mut parked = ParkedPartitions::new(bytes_min - pass.bytes());
    if pass.park(&mut parked) {
        parked.woken().await;
    }
}

fn respond(broker: &Arc<BrokerState>, ctx: &RequestContext, pass: FetchPass) -> (FetchResponse, Vec<StoredRecords>) {
    let now_ms = clock::steady_ms();
    pass.note_positions(|| Consumer::new(ctx.client_id.as_deref().unwrap_or_default(), ctx.connection.number, now_ms));
    if !pass.is_from_follower() {
        count_reads(broker, ctx, &pass);
    }
    let (mut plan, mut partition_responses, stored) = pass.finish(now_ms);
    let new_id = if plan.opens_session() {
        (Uuid::new_v4().as_u128() as i32) & i32::MAX
    } else {
        0
    };
    let finished = broker.fetch_sessions.finish(&plan, &partition_responses, new_id, now_ms);
    let errors = partition_responses.iter().map(|partition_response| partition_response.error_code);
    broker.kafka_counters.count_fetch(&broker.replicas, &plan.partitions, errors);
    if let Some(is_sent) = &finished.is_sent {
        retain_sent(&mut plan.partitions, is_sent);
        retain_sent(&mut partition_responses, is_sent);
    }
    let mut hints = LeaderHints::default();
    let failed = plan
        .partitions
        .iter()
        .zip(&mut partition_responses)
        .filter(|(_, partition_response)| partition_response.error_code != 0);
    for (FetchPartition { key, .. }, partition_response) in failed {
        if ctx.api_version >= LEADER_HINTS_FROM
            && let Some((leader_id, leader_epoch)) = hints.hint(broker, &key.topic, key.partition, partition_response.error_code)
        {
            partition_response.current_leader = LeaderIdAndEpoch {
                leader_id,
                leader_epoch,
                ..LeaderIdAndEpoch::default()
            };
        }
    }
    let endpoint = |leader: Leader| NodeEndpoint {
        node_id: leader.node_id,
        host: leader.endpoint.host,
        port: leader.endpoint.port.into(),
        rack: leader.rack,
        ..NodeEndpoint::default()
    };
    let node_endpoints = hints.leaders(ctx).into_iter().map(endpoint).collect();
    let response = FetchResponse {
        session_id: finished.session_id,
        responses: group_by_topic(&plan.partitions, partition_responses),
        node_endpoints,
        ..FetchResponse::default()
    };
    (response, stored)
}

fn count_reads(broker: &BrokerState, ctx: &RequestContext, pass: &FetchPass) {
    let mut counter = broker.client_observer.counter(ctx);
    counter.set_isolation(pass.is_read_committed());
    for (replica, bytes, offsets) in pass.reads() {
        // Offsets overstate the record count after compaction, so cap it at one record per byte.
        let records = u64::try_from(offsets).unwrap_or_default().min(bytes as u64);
        counter.add(Transfer::read(replica.topic_id, &replica.topic, bytes as u64, records));
    }
}

fn retain_sent<T>(items: &mut Vec<T>, is_sent: &[bool]) {
    let mut is_sent = is_sent.iter();
    items.retain(|_| is_sent.next() == Some(&true));
}

/// Groups partition responses by topic. It splits from the back, so that those of the first topic, often the only one, are not moved.
fn group_by_topic(partitions: &[FetchPartition], mut responses: Vec<PartitionData>) -> Vec<FetchableTopicResponse> {
    let mut topics = Vec::new();
    for run in partitions.chunk_by(|one, next| one.key.topic == next.key.topic).rev() {
        let of_topic = match responses.len() - run.len() {
            0 => std::mem::take(&mut responses),
            start => responses.split_off(start),
        };
        topics.push(topic_response(&run[0].key.topic, of_topic));
    }
    topics.reverse();
    topics
}

fn topic_response(topic: &TopicRef, partitions: Vec<PartitionData>) -> FetchableTopicResponse {
    let (name, id) = match topic {
        TopicRef::Name(name) => (name.clone(), Uuid::nil()),
        TopicRef::Id(id) => (String::new(), id.0),
    };
    FetchableTopicResponse {
        topic: name,
        topic_id: id,
        partitions,
        ..FetchableTopicResponse::default()
    }
}
