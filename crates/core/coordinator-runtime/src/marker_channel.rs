//! Sends transaction markers to one partition leader on another broker.
//!
//! Markers that accumulate while requests are in flight are batched into the next request. Every request is sent on the newest connection,
//! which keeps them in order. After an error it is closed and retries use a new one, which is how the leader recognizes a marker that may be stale.
//!
//! Responses come in order, so a partition that cannot commit would delay all transactions behind it. Therefore the leader waits only briefly
//! at first. The markers that time out are resent with a long wait, one request at a time, and later markers use a new connection.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dohle_client_core::connection::Reply;
use dohle_client_core::{ClientError, Connection};
use dohle_protocol::id::{BrokerId, ProducerId};
use dohle_protocol::messages::write_txn_markers::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};
use dohle_protocol::{ErrorCode, Request};
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::fencing::unless_fenced;
use crate::marker_sender::{MarkerSender, PendingMarker};
use crate::{limits, transaction_markers};

#[derive(Debug)]
pub(super) struct MarkerChannel {
    leader: BrokerId,
    waiting: Mutex<Vec<PendingMarker>>,
    added: Notify,
}

impl MarkerChannel {
    pub(super) fn new(leader: BrokerId) -> MarkerChannel {
        MarkerChannel {
            leader,
            waiting: Mutex::default(),
            added: Notify::new(),
        }
    }

    pub(super) fn send(&self, pending: PendingMarker) {
        self.waiting.lock().push(pending);
        self.added.notify_one();
    }

    /// Waits for markers, and takes enough for one request. The response identifies transactions by producer id, so each id occurs at most
    /// once.
    async fn take(&self) -> Vec<PendingMarker> {
        loop {
            let taken = self.take_now();
            if !taken.is_empty() {
                return taken;
            }
            self.added.notified().await;
        }
    }

    fn take_now(&self) -> Vec<PendingMarker> {
        let mut waiting = self.waiting.lock();
        let mut producers: BTreeSet<ProducerId> = BTreeSet::new();
        let fits = |pending: &mut PendingMarker| producers.len() < limits::MARKERS_PER_REQUEST_MAX && producers.insert(pending.producer.id);
        let taken = waiting.extract_if(.., fits).collect();
        if !waiting.is_empty() {
            self.added.notify_one();
        }
        taken
    }
}

/// A request, and its result.
struct Completed {
    markers: Vec<PendingMarker>,
    outcome: Result<WriteTxnMarkersResponse, ClientError>,
    /// Whether it took the whole time that the leader may wait. A hanging disk or transaction gives the same error at once.
    has_waited: bool,
}

pub(super) async fn run(sender: Arc<MarkerSender>, channel: Arc<MarkerChannel>) {
    let leader = channel.leader;
    let slow = MarkerChannel::new(leader);
    let mut connection: Option<Connection> = None;
    let (mut in_flight, mut slow_in_flight) = (FuturesUnordered::new(), FuturesUnordered::new());
    loop {
        tokio::select! {
            Some(completed) = in_flight.next() => on_completed(&sender, &slow, completed),
            Some((completed, _connection)) = slow_in_flight.next() => on_completed(&sender, &slow, completed),
            markers = channel.take(), if in_flight.len() < limits::MARKER_REQUESTS_MAX => {
                in_flight.extend(send(&sender, leader, &mut connection, markers, limits::MARKER_FIRST_WAIT).await);
            }
            markers = slow.take(), if slow_in_flight.is_empty() => {
                if let Some(request) = send(&sender, leader, &mut connection, markers, limits::MARKER_COMMIT_WAIT_MAX).await {
                    // It is the last request on this connection.
                    let retired = connection.take();
                    slow_in_flight.push(async move { (request.await, retired) });
                }
            }
        }
    }
}

/// Sends the markers, and returns the request in flight. `None` if none was left to send, or their failure has been reported.
async fn send<'a>(
    sender: &'a MarkerSender,
    leader: BrokerId,
    connection: &mut Option<Connection>,
    mut markers: Vec<PendingMarker>,
    wait: Duration,
) -> Option<BoxFuture<'a, Completed>> {
    // A marker that followed those of a later load could end the producer's next transaction.
    markers.retain(|pending| sender.is_wanted(pending));
    if markers.is_empty() {
        return None;
    }
    let sent = Instant::now();
    match unless_fenced(&sender.node, leader, Box::pin(start(sender, leader, connection, &markers, wait))).await {
        Ok(reply) => Some(Box::pin(async move {
            let outcome = unless_fenced(&sender.node, leader, reply.wait()).await;
            let has_waited = sent.elapsed() >= wait;
            Completed {
                markers,
                outcome,
                has_waited,
            }
        })),
        Err(error) => {
            on_failed(sender, leader, &markers, &error);
            None
        }
    }
}

async fn start(
    sender: &MarkerSender,
    leader: BrokerId,
    connection: &mut Option<Connection>,
    markers: &[PendingMarker],
    wait: Duration,
) -> Result<Reply<WriteTxnMarkersRequest>, ClientError> {
    let open = match connection.take().filter(|connection| !connection.is_closed()) {
        Some(open) => open,
        None => connect(sender, leader).await?,
    };
    let request = WriteTxnMarkersRequest {
        markers: markers.iter().map(PendingMarker::marker).collect(),
        unknown_tagged_fields: transaction_markers::with_commit_wait(wait),
    };
    let version = open.version_of(WriteTxnMarkersRequest::KEY)?;
    connection.insert(open).start(&request, version, limits::MARKER_TIMEOUT).await
}

async fn connect(sender: &MarkerSender, leader: BrokerId) -> Result<Connection, ClientError> {
    let node = &sender.node;
    sender.peers.open_broker(&node.quorum.image(), &node.config, leader).await
}

fn on_completed(sender: &MarkerSender, slow: &MarkerChannel, completed: Completed) {
    let Completed {
        markers,
        outcome,
        has_waited,
    } = completed;
    match outcome {
        Ok(response) => {
            let uncommitted = markers
                .iter()
                .filter_map(|pending| sender.on_response(pending, &response.markers, has_waited));
            uncommitted.for_each(|pending| slow.send(pending));
        }
        Err(error) => on_failed(sender, slow.leader, &markers, &error),
    }
}

fn on_failed(sender: &MarkerSender, leader: BrokerId, markers: &[PendingMarker], error: &ClientError) {
    tracing::debug!(%leader, %error, "failed to send transaction markers, will retry");
    markers
        .iter()
        .for_each(|pending| sender.on_error(pending, ErrorCode::NetworkException));
}
