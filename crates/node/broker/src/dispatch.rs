//! Decodes a request, applies quotas and authorization, calls its handler, counts the errors in the response, and encodes it.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use dohle_controller_runtime::authors::PendingChanges;
use dohle_controller_runtime::{active_controller, failover};
use dohle_network::audit::{AuditContext, Audited, RequestAudit};
use dohle_network::{
    AuthorizationOutcome, Authorize, Completion, ConnectionInfo, HandlerResponse, Meter, RefusedRequest, Reply, ReplyFuture,
    RequestContext, Requester, ResourceNames, Service, UnsupportedRequest, is_client_id_of_node,
};
use dohle_node_config::config::Listener;
use dohle_protocol::header::{HeaderError, RequestHeader};
use dohle_protocol::wire::{DecodeError, Decoder};
use dohle_protocol::{ApiKey, Message, Request, frame, messages};
use futures_util::future::BoxFuture;
use tokio::time::Instant;

use crate::state::BrokerState;
use crate::{handlers, response_errors};

/// A served API: its key and the entry point of its handler.
#[derive(Clone, Copy)]
pub struct Api {
    pub key: ApiKey,
    /// Whether the changes that its requests make go to the audit log.
    pub is_audited: bool,
    /// Decodes the body, and returns the future that handles the request. The `i32` is the correlation id.
    pub begin: fn(Arc<BrokerState>, RequestContext, i32, Decoder) -> Result<ReplyFuture, DecodeError>,
}

/// The APIs of one kind of listener. It is searched linearly, so frequent requests come first.
pub struct ApiTable {
    apis: Vec<Api>,
    pub keys: Vec<ApiKey>,
}

impl ApiTable {
    pub fn new<'a>(apis: impl Iterator<Item = &'a Api>) -> ApiTable {
        let apis: Vec<Api> = apis.copied().collect();
        let keys = apis.iter().map(|api| api.key).collect();
        ApiTable { apis, keys }
    }
}

pub struct ServedApis {
    pub client: ApiTable,
    pub controller: ApiTable,
}

impl ServedApis {
    fn of(&self, listener: &Listener) -> &ApiTable {
        if listener.is_controller { &self.controller } else { &self.client }
    }
}

/// Builds a slice of [`Api`]s. The row `name(Request)` calls `handlers::name::handle`, so a module `handlers` must be in scope.
#[macro_export]
macro_rules! apis {
    ($($api:ident($request:ident),)*) => { &[$(
        $crate::dispatch::Api {
            key: <dohle_protocol::messages::$api::$request as dohle_protocol::Request>::KEY,
            is_audited: <dohle_protocol::messages::$api::$request as dohle_network::audit::Audited>::IS_AUDITED,
            begin: |broker, ctx, correlation_id, mut decoder| {
                type Request = dohle_protocol::messages::$api::$request;
                let mut request = <Request as dohle_protocol::Message>::decode(&mut decoder, ctx.api_version)?;
                // From here on only the records keep the request's buffer alive.
                drop(decoder);
                Ok(Box::pin(async move {
                    let outline = $crate::dispatch::RequestOutline::of(&request);
                    let response = match $crate::dispatch::admit(&broker, &ctx, &mut request) {
                        Ok(admitted) => {
                            let response = handlers::$api::handle(&broker, &ctx, request).await;
                            $crate::dispatch::complete::<Request>(&broker, &ctx, response.into(), admitted)
                        }
                        Err(refusal) => refusal,
                    };
                    $crate::dispatch::finish::<Request>(&broker, &ctx, &outline, response, correlation_id)
                }))
            },
        }
    ),*] };
}

/// The APIs of producers and consumers, with their groups and transactions. `dohle-broker-admin` adds the others.
pub static DATA_APIS: &[Api] = apis! {
    produce(ProduceRequest),
    fetch(FetchRequest),
    share_fetch(ShareFetchRequest),
    share_acknowledge(ShareAcknowledgeRequest),
    list_offsets(ListOffsetsRequest),
    metadata(MetadataRequest),
    api_versions(ApiVersionsRequest),
    heartbeat(HeartbeatRequest),
    consumer_group_heartbeat(ConsumerGroupHeartbeatRequest),
    streams_group_heartbeat(StreamsGroupHeartbeatRequest),
    offset_commit(OffsetCommitRequest),
    offset_fetch(OffsetFetchRequest),
    find_coordinator(FindCoordinatorRequest),
    join_group(JoinGroupRequest),
    sync_group(SyncGroupRequest),
    leave_group(LeaveGroupRequest),
    write_share_group_state(WriteShareGroupStateRequest),
    share_group_heartbeat(ShareGroupHeartbeatRequest),
    init_producer_id(InitProducerIdRequest),
    end_txn(EndTxnRequest),
    add_partitions_to_txn(AddPartitionsToTxnRequest),
    add_offsets_to_txn(AddOffsetsToTxnRequest),
    txn_offset_commit(TxnOffsetCommitRequest),
    offset_for_leader_epoch(OffsetForLeaderEpochRequest),
    streams_group_topology_description_update(StreamsGroupTopologyDescriptionUpdateRequest),
    initialize_share_group_state(InitializeShareGroupStateRequest),
    read_share_group_state(ReadShareGroupStateRequest),
    read_share_group_state_summary(ReadShareGroupStateSummaryRequest),
    delete_share_group_state(DeleteShareGroupStateRequest),
    write_txn_markers(WriteTxnMarkersRequest),
    sasl_handshake(SaslHandshakeRequest),
    sasl_authenticate(SaslAuthenticateRequest),
    look_for_clients(LookForClientsRequest),
    look_up_transactions(LookUpTransactionsRequest),
    schema_log(SchemaLogRequest),
    get_telemetry_subscriptions(GetTelemetrySubscriptionsRequest),
    push_telemetry(PushTelemetryRequest),
};

/// What is needed of a request after its handler has consumed it.
pub struct RequestOutline {
    resources: ResourceNames,
    expects_response: bool,
}

impl RequestOutline {
    #[inline]
    pub fn of<R: Authorize>(request: &R) -> RequestOutline {
        RequestOutline {
            resources: ResourceNames::new(request.resources()),
            expects_response: request.expects_response(),
        }
    }
}

/// What remains to be done with the response to an admitted request.
pub struct Admitted<R> {
    completion: Option<Completion<R>>,
    audit: Option<RequestAudit>,
    changes: Option<Box<PendingChanges>>,
}

/// Authorizes the request, and starts the audit records of its changes. `Err` is the response if all of it is denied.
#[inline]
pub fn admit<R: Authorize + Audited>(
    broker: &BrokerState,
    ctx: &RequestContext,
    request: &mut R,
) -> Result<Admitted<R::Response>, HandlerResponse<R::Response>> {
    let context = (R::IS_AUDITED && broker.audit.is_enabled()).then(|| AuditContext {
        image: broker.quorum.image(),
        is_node: broker
            .authorizer
            .is_node(&ctx.connection, ctx.client_id.as_deref().unwrap_or_default()),
    });
    let Some(context) = context.filter(|context| request.is_change(context)) else {
        return Ok(Admitted {
            completion: authorize(broker, ctx, request)?,
            audit: None,
            changes: PendingChanges::of(&broker.controller, &*request),
        });
    };
    let requested = RequestAudit::requested(request, &context);
    let authorized = authorize(broker, ctx, request);
    let allowed = authorized.is_ok().then(|| request.changes(&context)).into_iter().flatten();
    let audit = Some(RequestAudit::begin(&broker.audit, ctx, requested, allowed));
    Ok(Admitted {
        completion: authorized?,
        audit,
        changes: PendingChanges::of(&broker.controller, &*request),
    })
}

/// Removes the unauthorized parts of the request. If no part is authorized, `Err` holds the response to send.
fn authorize<R: Authorize>(
    broker: &BrokerState,
    ctx: &RequestContext,
    request: &mut R,
) -> Result<Option<Completion<R::Response>>, HandlerResponse<R::Response>> {
    let Some(authorizer) = broker.authorizer.for_request(R::KEY, ctx) else {
        return Ok(None);
    };
    match request.authorize(&authorizer) {
        AuthorizationOutcome::Allowed => Ok(None),
        AuthorizationOutcome::Partly(completion) => Ok(Some(completion)),
        AuthorizationOutcome::Refused(response) => Err(response.into()),
    }
}

/// Completes the audit records, and adds the errors for the unauthorized parts to the response.
pub fn complete<R: Authorize + Audited>(
    broker: &BrokerState,
    ctx: &RequestContext,
    mut handler_response: HandlerResponse<R::Response>,
    Admitted {
        completion,
        audit,
        changes,
    }: Admitted<R::Response>,
) -> HandlerResponse<R::Response> {
    if let (Some(audit), HandlerResponse::Send { response, .. }) = (audit, &handler_response) {
        audit.finish::<R>(response);
    }
    if let (Some(changes), HandlerResponse::Send { response, .. }) = (changes, &handler_response) {
        changes.finish::<R>(&broker.controller, &ctx.client(), response);
    }
    if let (Some(completion), HandlerResponse::Send { response, .. }) = (completion, &mut handler_response)
        && let Some(authorizer) = broker.authorizer.for_request(R::KEY, ctx)
    {
        completion(&authorizer, response);
    }
    handler_response
}

/// Counts the errors in the response, sets the throttle time that the quotas demand, and encodes it.
pub fn finish<R: Request>(
    broker: &BrokerState,
    ctx: &RequestContext,
    request: &RequestOutline,
    mut response: HandlerResponse<R::Response>,
    correlation_id: i32,
) -> Reply {
    if let HandlerResponse::Send { response: message, .. } = &response {
        let first_error = response_errors::count(broker, ctx, &request.resources, message);
        if !request.expects_response {
            // No response can carry the error, so the connection is closed, as in Kafka.
            let close = |error| HandlerResponse::Close(format!("a produce request with acks=0 failed with {error}"));
            response = first_error.map_or(HandlerResponse::NoResponse, close);
        }
    }
    if let Some(meter) = &ctx.meter {
        meter.settle(response.throttle_time_ms_mut(ctx.api_version));
        broker.client_observer.on_settled(ctx, meter);
    }
    reply_with::<R>(response, ctx.api_version, correlation_id)
}

/// Serves the requests of a listener's connections with the broker's handlers.
#[derive(Clone)]
pub struct Dispatcher {
    pub broker: Arc<BrokerState>,
}

impl Service for Dispatcher {
    fn begin(&self, connection: &Arc<ConnectionInfo>, request: Bytes, begun: Instant) -> Result<(ApiKey, ReplyFuture), RefusedRequest> {
        begin(&self.broker, connection, request, begun)
    }

    fn is_node(&self, connection: &ConnectionInfo, client_id: &str) -> bool {
        self.broker.authorizer.is_node(connection, client_id)
    }

    fn connection_limited(&self) {
        self.broker.clients.on_connection_rejected();
    }

    fn closed(&self, connection: Arc<ConnectionInfo>) -> BoxFuture<'_, ()> {
        Box::pin(closed(&self.broker, connection))
    }
}

async fn closed(broker: &BrokerState, connection: Arc<ConnectionInfo>) {
    // Controller listeners serve no producers or groups, and run on the Raft thread, which must not take the coordinators' locks.
    if !connection.listener.is_controller {
        broker.clients.on_disconnect(&connection);
        broker.share_manager.on_disconnect(connection.number);
        broker.groups.on_disconnect(&connection);
    }
    let heartbeat_sender = connection.heartbeat_sender.lock().take();
    if let Some((id, epoch)) = heartbeat_sender {
        active_controller::connection_closed(&broker.controller, &broker.suspects, id, epoch).await;
    } else if connection.has_carried_raft.load(Ordering::Relaxed) {
        // Probe the quorum leader only for Raft connections: with stale DNS a probe may reach this node, and trigger another.
        failover::connection_closed(&broker.controller).await;
    }
}

/// Decodes a request, and returns the future that handles it. Nothing happens before the first poll.
fn begin(
    broker: &Arc<BrokerState>,
    connection: &Arc<ConnectionInfo>,
    request: Bytes,
    begun: Instant,
) -> Result<(ApiKey, ReplyFuture), RefusedRequest> {
    let request_bytes = request.len();
    let mut decoder = Decoder::of_request(request);
    let (key, header) = read_header(broker, &connection.listener, &mut decoder)?;
    if let Some(over) = connection.sasl.as_ref().and_then(|sasl| sasl.expiry_error(key)) {
        return Err(RefusedRequest::SessionExpired(over));
    }
    let version = header.request_api_version;
    let served = broker.apis.of(&connection.listener);
    let mut ctx = RequestContext {
        connection: Arc::clone(connection),
        client_id: header.client_id,
        api: key,
        api_version: version,
        begun,
        request_bytes,
        served: &served.keys,
        meter: None,
        has_succeeded: false.into(),
    };
    let Some(api) = served
        .apis
        .iter()
        .find(|api| api.key == key && handlers::api_versions::served_versions(broker, key).contains(&version))
    else {
        if key == ApiKey::ApiVersions {
            let response = handlers::api_versions::unsupported_version();
            response_errors::count(broker, &ctx, &ResourceNames::default(), &response);
            let reply = reply_with::<messages::api_versions::ApiVersionsRequest>(response.into(), 0, header.correlation_id);
            return Ok((key, Box::pin(std::future::ready(reply))));
        }
        return Err(unsupported(broker, &connection.listener, key.code(), version, ctx.client_id));
    };
    if broker.quotas.are_set() {
        ctx.meter = meter(broker, &ctx).map(Arc::new);
    }
    let future = match ctx.meter.clone() {
        None => (api.begin)(Arc::clone(broker), ctx, header.correlation_id, decoder),
        Some(meter) => {
            let decoded = meter.time(|| (api.begin)(Arc::clone(broker), ctx, header.correlation_id, decoder));
            decoded.map(|future| timed(meter, future))
        }
    };
    let future = future.map_err(|reason| RefusedRequest::Body { api: key, version, reason })?;
    match key {
        ApiKey::Produce => Ok((key, future)),
        _ => Ok((key, handlers::produce::after_own_writes(broker, connection, future))),
    }
}

fn read_header(broker: &BrokerState, listener: &Listener, decoder: &mut Decoder) -> Result<(ApiKey, RequestHeader), RefusedRequest> {
    RequestHeader::read(decoder).map_err(|error| match error {
        // The client id has the same position in every header version, so version 1 can read it.
        HeaderError::UnknownApiKey(key) => match RequestHeader::decode(decoder, 1) {
            Ok(header) => unsupported(broker, listener, key, header.request_api_version, header.client_id),
            Err(_) => error.into(),
        },
        HeaderError::Malformed(_) => error.into(),
    })
}

fn unsupported(broker: &BrokerState, listener: &Listener, api_key: i16, version: i16, client_id: Option<String>) -> RefusedRequest {
    RefusedRequest::Unsupported(UnsupportedRequest {
        api_key,
        version,
        client_id,
        is_api_served: broker.apis.of(listener).keys.iter().any(|key| key.code() == api_key),
        is_controller_listener: listener.is_controller,
    })
}

/// Finds the quotas that apply to a request. A Produce is charged here, before the next request of its connection is begun.
fn meter(broker: &BrokerState, ctx: &RequestContext) -> Option<Meter> {
    // These requests are exempt from quotas: every client sends them, often before it is authenticated.
    if matches!(ctx.api, ApiKey::ApiVersions | ApiKey::SaslHandshake | ApiKey::SaslAuthenticate) {
        return None;
    }
    let connection = &ctx.connection;
    let client_id = ctx.client_id.as_deref().unwrap_or_default();
    let is_node = is_client_id_of_node(client_id) && broker.authorizer.may_be_node(ctx);
    if is_node {
        broker.quotas.note_node(connection.peer_addr.ip());
    }
    let requester = Requester {
        user: connection.principal.name(),
        client_id,
        is_node: is_node || connection.listener.is_controller,
        mute: &connection.mute,
    };
    let meter = Meter::for_request(&broker.quotas, ctx.api, requester)?;
    if ctx.api == ApiKey::Produce {
        meter.bytes(ctx.request_bytes);
    }
    Some(meter)
}

/// Charges the time spent polling a request, not the time it waits.
fn timed(meter: Arc<Meter>, mut future: ReplyFuture) -> ReplyFuture {
    Box::pin(std::future::poll_fn(move |cx| meter.time(|| future.as_mut().poll(cx))))
}

fn reply_with<R: Request>(handler_response: HandlerResponse<R::Response>, version: i16, correlation_id: i32) -> Reply {
    match handler_response {
        HandlerResponse::Send { response, stored, held } => match frame::response(R::KEY, version, correlation_id, &response) {
            Ok(encoded) => Reply::Send { encoded, stored, held },
            Err(error) => Reply::Close(format!("failed to encode the {} response in version {version}: {error}", R::KEY)),
        },
        HandlerResponse::NoResponse => Reply::NoResponse,
        HandlerResponse::Close(reason) => Reply::Close(reason),
    }
}
