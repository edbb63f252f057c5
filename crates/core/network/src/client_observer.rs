//! Observes the clients of a broker, for `dohle status` and `dohle explain` (`docs/operating/client-problems.md`).
//!
//! A batch costs one uncontended lock of its connection and a binary search, and reads no clock. The lock of the shared history is taken
//! once per connection in each time slot, and for each problem. Lock order: a connection's lock comes before the observer's two locks.

use std::net::IpAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use dohle_audit::{AuditLog, Event, Kind, Outcome};
use dohle_node_config::config::Listener;
use dohle_protocol::ApiKey;
use dohle_protocol::acl::{Operation, ResourceType};
use dohle_protocol::group_observations::isolation;
use dohle_protocol::observations::{ObservationRequest, Observations};
use dohle_service::clock::steady_ms;
use parking_lot::{Mutex, MutexGuard};
use tokio_util::sync::CancellationToken;

use crate::audit;
use crate::client_history::{
    Activity, Cause, Client, ClientHistory, ConnectionFailure, ErrorCounts, TopicNames, Transfer, Viewer, WindowUse, shortened,
};
use crate::limits::{CLIENT_SLOT_MS, COLLECTED_AT_ONCE_MAX, SHORT_CONNECTION_MS};
use crate::quotas::Meter;
use crate::request_context::{ConnectedClient, ConnectionInfo, Principal, RequestContext, is_client_id_of_node};

#[derive(Debug)]
pub struct ClientObserver {
    history: Mutex<ClientHistory>,
    /// The connections with traffic counts that have not been moved into `history` yet.
    listed: Mutex<Vec<Weak<Mutex<Activity>>>>,
    pub(crate) audit: Arc<AuditLog>,
}

/// Counts the records of one request.
pub struct TransferCounter<'a> {
    observer: &'a ClientObserver,
    ctx: &'a RequestContext,
    activity: MutexGuard<'a, Activity>,
}

impl TransferCounter<'_> {
    #[inline]
    pub fn set_isolation(&mut self, is_read_committed: bool) {
        self.activity.isolation = isolation::of(is_read_committed);
    }

    #[inline]
    pub fn add(&mut self, transfer: Transfer<'_>) {
        if !self.activity.try_add(transfer) {
            self.insert(transfer);
        }
    }

    #[inline]
    pub fn add_window_use(&mut self, window: WindowUse) {
        self.activity.window.add(window);
    }

    /// Runs once per partition in each time slot, so that is also how often the audit log is consulted.
    fn audit_access(&self, transfer: Transfer<'_>) {
        let operation = if transfer.written_partition.is_some() {
            Operation::Write
        } else {
            Operation::Read
        };
        let event = Event {
            resource_type: "topic",
            resource: transfer.topic,
            ..Event::new(Kind::Access, audit::source(self.ctx), operation.name(), Outcome::Success)
        };
        self.observer
            .audit
            .once((event.source.principal, transfer.topic_id.0, operation), &event);
    }

    #[cold]
    fn insert(&mut self, transfer: Transfer<'_>) {
        self.audit_access(transfer);
        let now_ms = steady_ms();
        if self.activity.is_full() {
            self.observer.history.lock().collect(&mut self.activity, now_ms);
        }
        self.activity.insert(transfer, now_ms);
        if !std::mem::replace(&mut self.activity.is_listed, true) {
            let mut listed = self.observer.listed.lock();
            if listed.len() == listed.capacity() {
                listed.retain(|activity| activity.strong_count() > 0);
                let open = listed.len();
                listed.reserve(open);
            }
            listed.push(Arc::downgrade(&self.ctx.connection.client.activity));
        }
    }
}

fn client_id(ctx: &RequestContext) -> &str {
    ctx.client_id.as_deref().unwrap_or_default()
}

/// Other nodes are skipped because they are diagnosed separately, and controller listeners because they must never wait for the
/// history's lock.
fn is_observed(connection: &ConnectionInfo, id: &str) -> bool {
    !connection.listener.is_controller && !is_client_id_of_node(id)
}

fn client_of(connection: &ConnectionInfo, id: &str) -> Client {
    let user = (connection.principal != Principal::ANONYMOUS).then(|| connection.principal.as_str());
    Client::new(id, connection.peer_addr.ip(), user, connection.client.known_software())
}

impl ClientObserver {
    pub fn new(audit: Arc<AuditLog>) -> ClientObserver {
        ClientObserver {
            history: Mutex::new(ClientHistory::new(steady_ms())),
            listed: Mutex::default(),
            audit,
        }
    }

    /// Moves the connections' traffic counts into the client history every five seconds, until `stop` is cancelled.
    pub async fn run(self: Arc<ClientObserver>, stop: CancellationToken) {
        let work = async {
            loop {
                let wait_ms = CLIENT_SLOT_MS - steady_ms().rem_euclid(CLIENT_SLOT_MS);
                tokio::time::sleep(Duration::from_millis(wait_ms.unsigned_abs())).await;
                self.collect().await;
                self.history.lock().tick(steady_ms());
            }
        };
        stop.run_until_cancelled(work).await;
    }

    pub async fn collect(&self) {
        // Connections that are queued during this collection wait for the next one.
        let mut left = self.listed.lock().len();
        while left > 0 {
            let count = left.min(COLLECTED_AT_ONCE_MAX);
            self.collect_oldest(count);
            left -= count;
            if left > 0 {
                tokio::task::yield_now().await;
            }
        }
    }

    fn collect_oldest(&self, count: usize) {
        let mut listed = self.listed.lock();
        let count = count.min(listed.len());
        let taken = Vec::from_iter(listed.drain(..count));
        drop(listed);
        let now_ms = steady_ms();
        for activity in taken.iter().filter_map(Weak::upgrade) {
            let mut activity = activity.lock();
            activity.is_listed = false;
            self.history.lock().collect(&mut activity, now_ms);
        }
    }

    /// Adds the requested history to `observations`, as far as `may` allows. Also records that the caller's host can reach this broker.
    pub fn report(&self, ctx: &RequestContext, request: &ObservationRequest, may: Viewer<'_>, observations: &mut Observations) {
        let mut history = self.history.lock();
        history.on_reached(ctx.connection.peer_addr.ip().to_canonical());
        history.report(request, may, steady_ms(), observations);
    }

    /// Records the time and client id of ApiVersions, which is the first request on most connections.
    pub fn on_api_versions(&self, ctx: &RequestContext) {
        let mut activity = ctx.connection.client.activity.lock();
        activity.opened_ms.get_or_insert_with(steady_ms);
        activity.first_id = shortened(client_id(ctx)).into();
    }

    /// The traffic counter for a Produce or a consumer's Fetch. It holds a lock: call no other method of the observer while it lives.
    #[inline]
    pub fn counter<'a>(&'a self, ctx: &'a RequestContext) -> TransferCounter<'a> {
        let mut activity = ctx.connection.client.activity.lock();
        if !activity.client.as_ref().is_some_and(|client| client.has_id(client_id(ctx))) {
            self.identify(ctx, &mut activity);
        }
        TransferCounter {
            observer: self,
            ctx,
            activity,
        }
    }

    /// Switches the connection's counts to the request's client. A proxy's connection may carry the requests of many clients.
    #[cold]
    fn identify(&self, ctx: &RequestContext, activity: &mut Activity) {
        let client = client_of(&ctx.connection, client_id(ctx));
        let now_ms = steady_ms();
        let mut history = self.history.lock();
        history.collect(activity, now_ms);
        history.on_reached(ctx.connection.peer_addr.ip().to_canonical());
        activity.client = Some(client);
        activity.opened_ms.get_or_insert(now_ms);
    }

    /// Records `amount` occurrences of a problem for the request's client. `problem` is the cause and its topic or listener.
    #[cold]
    pub fn note(&self, ctx: &RequestContext, problem: (Cause, Option<&str>), amount: u64, detail: impl FnOnce() -> String) {
        self.note_of(&ctx.connection, client_id(ctx), problem, amount, detail);
    }

    /// Records the errors of a response.
    pub fn on_errors(&self, ctx: &RequestContext, errors: &ErrorCounts<'_>, topic_names: TopicNames<'_>) {
        if is_observed(&ctx.connection, client_id(ctx)) {
            let client = client_of(&ctx.connection, client_id(ctx));
            self.history.lock().note_errors(&client, ctx.api, errors, topic_names, steady_ms());
        }
    }

    fn note_of(&self, connection: &ConnectionInfo, id: &str, problem: (Cause, Option<&str>), amount: u64, detail: impl FnOnce() -> String) {
        if is_observed(connection, id) {
            let client = client_of(connection, id);
            self.history.lock().note(&client, problem, amount, steady_ms(), detail);
        }
    }

    #[cold]
    pub fn on_new_producer(&self, ctx: &RequestContext) {
        let replaces_one = std::mem::replace(&mut ctx.connection.client.activity.lock().has_new_producer, true);
        self.note(ctx, (Cause::NewProducer, None), 1, String::new);
        if replaces_one {
            self.note(ctx, (Cause::ShortProducer, None), 1, String::new);
        }
    }

    /// Records the throttle time that a completed request has added.
    pub fn on_settled(&self, ctx: &RequestContext, meter: &Meter) {
        for (key, micros) in meter.delays() {
            let quota = || meter.describe(key, ctx.connection.principal.name(), client_id(ctx));
            self.note(ctx, (Cause::Throttled(key), None), micros, quota);
        }
    }

    /// Records a denial that stops a producer or consumer. Other APIs are ignored, because tools routinely probe their permissions.
    pub(crate) fn on_denied(&self, connection: &ConnectionInfo, id: &str, api: ApiKey, denied: (Operation, ResourceType, &str)) {
        let is_of_application = matches!(
            api,
            ApiKey::Metadata
                | ApiKey::FindCoordinator
                | ApiKey::Fetch
                | ApiKey::ShareFetch
                | ApiKey::JoinGroup
                | ApiKey::ConsumerGroupHeartbeat
                | ApiKey::ShareGroupHeartbeat
                | ApiKey::StreamsGroupHeartbeat
                | ApiKey::OffsetCommit
        );
        let (operation, resource_type, name) = denied;
        // A denied write is reported with the other rejected writes, by the error in its response.
        let is_write = matches!(operation, Operation::Write | Operation::IdempotentWrite);
        if is_of_application && !is_write && connection.client.activity.lock().admits_denial(steady_ms()) {
            let name = matches!(resource_type, ResourceType::Topic | ResourceType::Group).then_some(name);
            self.note_of(connection, id, (Cause::Denied(operation, resource_type), name), 1, String::new);
        }
    }

    /// Records a connection that was refused or closed with an error. `client` is `None` if nothing was read from it.
    pub(crate) fn on_failure(
        &self,
        (listener, host): (&Listener, IpAddr),
        client: Option<&ConnectedClient>,
        failure: ConnectionFailure,
        detail: impl FnOnce() -> String,
    ) {
        if listener.is_controller {
            return;
        }
        let client = match client {
            Some(client) => Client::new(&client.activity.lock().first_id, host, None, client.known_software()),
            None => Client::new("", host, None, ("", "")),
        };
        let problem = (Cause::Connection(failure), Some(&*listener.name));
        self.history.lock().note(&client, problem, 1, steady_ms(), detail);
    }

    /// Collects a closed connection's counts, and records it if it was short-lived, unless the broker closed it with an error.
    pub(crate) fn on_closed(&self, connection: &ConnectionInfo, has_failed: bool) {
        if connection.listener.is_controller {
            return;
        }
        let mut activity = connection.client.activity.lock();
        let now_ms = steady_ms();
        let Some(opened_ms) = activity.opened_ms else { return };
        self.history.lock().collect(&mut activity, now_ms);
        if has_failed || now_ms - opened_ms >= SHORT_CONNECTION_MS {
            return;
        }
        match &activity.client {
            Some(client) => {
                let cause = match activity.has_new_producer {
                    true => Cause::ShortProducer,
                    false => Cause::ShortConnection,
                };
                self.history.lock().note(client, (cause, None), 1, now_ms, String::new);
            }
            // Ignore Dohle's own tools, or a script that polls `dohle status` would itself be reported for opening many connections.
            None if connection.client.known_software().0 == "dohle" => {}
            None => self.note_of(connection, &activity.first_id, (Cause::EmptyConnection, None), 1, String::new),
        }
    }
}
