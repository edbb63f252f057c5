//! A connection to one server: requests are sent in order and may be pipelined; responses are matched by correlation id.
//!
//! Two tasks own the socket's halves. Whatever goes wrong closes the connection and fails all that waits on it;
//! retrying is the caller's business, because only the caller knows what may be sent twice.

use std::collections::VecDeque;
use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use dohle_protocol::wire::Rope;
use dohle_protocol::{ApiKey, Request, frame};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::config::ClientConfig;
use crate::error::ClientError;
use crate::limits::{ANSWER_AWAITED_AFTER, REQUESTS_QUEUED_MAX, SESSION_USED};
use crate::security::Security;
use crate::server_versions::ServerVersions;
use crate::stream::Stream;

mod framing;
mod handshake;
mod sasl;
mod socket_tasks;

/// The settings of a connection, apart from its address. Usually derived from a [`ClientConfig`].
#[derive(Debug, Clone)]
pub struct ConnectionConfig {
    pub client_id: String,
    pub connect_timeout: Duration,
    pub request_timeout: Duration,
    pub security: Security,
}

impl From<&ClientConfig> for ConnectionConfig {
    fn from(config: &ClientConfig) -> ConnectionConfig {
        ConnectionConfig {
            client_id: config.client_id.clone(),
            connect_timeout: config.connect_timeout,
            request_timeout: config.request_timeout,
            security: config.security.clone(),
        }
    }
}

/// The node that a connection is meant for. An address may lead to another one while DNS or the metadata is stale.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ExpectedNode {
    pub cluster_id: String,
    pub node_id: i32,
}

/// A negotiated connection. Dropping it closes the socket.
pub struct Connection {
    address: Arc<str>,
    client_id: String,
    request_timeout: Duration,
    versions: ServerVersions,
    /// Another connection takes the place of this one before the server wants its client to log in again.
    retires: Option<Instant>,
    next_correlation_id: AtomicI32,
    outgoing: mpsc::Sender<Outgoing>,
    link: Arc<Link>,
}

/// What the two socket tasks and the callers share.
struct Link {
    address: Arc<str>,
    /// Cancelled once the connection is of no use any more.
    closed: CancellationToken,
    /// Why, for those who wait.
    failure: Mutex<Option<String>>,
    /// Who waits for an answer, in the order in which the requests were written.
    awaited: Mutex<VecDeque<Awaited>>,
}

struct Outgoing {
    frame: Rope,
    /// `None` for a request that the server does not answer (Produce with acks 0).
    awaited: Option<Awaited>,
}

struct Awaited {
    correlation_id: i32,
    sent: Instant,
    response: oneshot::Sender<Bytes>,
}

impl Connection {
    /// Connects to `host:port`, trying each resolved address in turn, and negotiates API versions.
    pub async fn open(address: &str, config: impl Into<ConnectionConfig>) -> Result<Connection, ClientError> {
        Connection::open_to(address, None, config.into()).await
    }

    /// Like [`Connection::open`], but fails with [`ClientError::Unreachable`] if the server is not the `expected` node. Only servers with
    /// version 5 of ApiVersions check that (KIP-1242).
    pub fn open_to(
        address: &str,
        expected: Option<ExpectedNode>,
        config: ConnectionConfig,
    ) -> BoxFuture<'_, Result<Connection, ClientError>> {
        // An `async fn` is compiled in each crate that awaits it, and this one contains TLS and every SASL mechanism.
        Box::pin(Connection::negotiate(address, expected, config))
    }

    async fn negotiate(address: &str, expected: Option<ExpectedNode>, config: ConnectionConfig) -> Result<Connection, ClientError> {
        let mut stream = Stream::dial(address, config.connect_timeout, config.security.tls.as_ref()).await?;
        let versions = handshake::negotiate(&mut stream, address, expected, &config).await?;
        let session = match &config.security.login {
            Some(source) => Box::pin(sasl::authenticate(&mut stream, address, &config, &versions, source)).await?,
            None => None,
        };
        let address: Arc<str> = Arc::from(address);
        let (outgoing, queue) = mpsc::channel(REQUESTS_QUEUED_MAX);
        let link = Arc::new(Link {
            address: address.clone(),
            closed: CancellationToken::new(),
            failure: Mutex::new(None),
            awaited: Mutex::new(VecDeque::new()),
        });
        socket_tasks::spawn(stream, queue, link.clone());
        Ok(Connection {
            address,
            client_id: config.client_id,
            request_timeout: config.request_timeout,
            versions,
            retires: session.map(|session| Instant::now() + session.mul_f64(SESSION_USED)),
            next_correlation_id: AtomicI32::new(1),
            outgoing,
            link,
        })
    }

    pub fn address(&self) -> &str {
        &self.address
    }

    pub fn versions(&self) -> &ServerVersions {
        &self.versions
    }

    /// Whether new requests need another connection.
    pub fn is_closed(&self) -> bool {
        self.link.closed.is_cancelled() || self.retires.is_some_and(|retires| Instant::now() >= retires)
    }

    /// Whether a new request would wait behind one that the server has left unanswered for long.
    pub(crate) fn is_stalled(&self) -> bool {
        let awaited = self.link.awaited.lock();
        awaited.front().is_some_and(|oldest| oldest.sent.elapsed() >= ANSWER_AWAITED_AFTER)
    }

    /// The version in which requests of this API are sent.
    pub fn version_of(&self, api: ApiKey) -> Result<i16, ClientError> {
        self.version_up_to(api, i16::MAX)
    }

    fn version_up_to(&self, api: ApiKey, version_max: i16) -> Result<i16, ClientError> {
        let ours = api.valid_versions();
        let common = self.versions.common(api, *ours.start()..=version_max.min(*ours.end()));
        let newest = common.map(|versions| *versions.end());
        newest.ok_or_else(|| ClientError::Unsupported {
            address: self.address.to_string(),
            api: api.name().to_owned(),
        })
    }

    /// Sends a request in the newest common version and waits for the response.
    pub async fn call<R: Request>(&self, request: &R) -> Result<R::Response, ClientError> {
        self.start(request, self.version_of(R::KEY)?, self.request_timeout)
            .await?
            .wait()
            .await
    }

    /// Like [`Connection::call`], but in at most version `version_max`, for requests that newer versions cannot express.
    pub async fn call_up_to<R: Request>(&self, request: &R, version_max: i16) -> Result<R::Response, ClientError> {
        let version = self.version_up_to(R::KEY, version_max)?;
        self.start(request, version, self.request_timeout).await?.wait().await
    }

    /// Queues the request. Requests are written in call order; the response is awaited separately.
    pub async fn start<R: Request>(&self, request: &R, version: i16, timeout: Duration) -> Result<Reply<R>, ClientError> {
        let (response, receiver) = oneshot::channel();
        let correlation_id = self.next_correlation_id.fetch_add(1, Ordering::Relaxed);
        let frame = self.encode(request, version, correlation_id)?;
        let sent = Instant::now();
        let awaited = Some(Awaited {
            correlation_id,
            sent,
            response,
        });
        self.enqueue(Outgoing { frame, awaited }).await?;
        Ok(Reply {
            frame: PendingFrame {
                link: self.link.clone(),
                receiver,
                deadline: sent + timeout,
                timeout,
            },
            version,
            request: PhantomData,
        })
    }

    /// Queues a request to which the server sends no response.
    pub async fn send_unanswered<R: Request>(&self, request: &R, version: i16) -> Result<(), ClientError> {
        let correlation_id = self.next_correlation_id.fetch_add(1, Ordering::Relaxed);
        let frame = self.encode(request, version, correlation_id)?;
        self.enqueue(Outgoing { frame, awaited: None }).await
    }

    fn encode<R: Request>(&self, request: &R, version: i16, correlation_id: i32) -> Result<Rope, ClientError> {
        encode_request(request, version, correlation_id, &self.client_id)
    }

    async fn enqueue(&self, outgoing: Outgoing) -> Result<(), ClientError> {
        self.outgoing.send(outgoing).await.map_err(|_| self.link.lost())
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.link.closed.cancel();
    }
}

impl Link {
    /// Marks the connection as useless and fails everyone who waits.
    fn close(&self, reason: &str) {
        self.failure.lock().get_or_insert_with(|| reason.to_owned());
        self.closed.cancel();
        self.awaited.lock().clear();
    }

    fn malformed(&self, api: ApiKey, reason: String) -> ClientError {
        self.close("a response was malformed");
        ClientError::Malformed {
            address: self.address.to_string(),
            api: api.name(),
            reason,
        }
    }

    fn lost(&self) -> ClientError {
        let reason = self.failure.lock().clone().unwrap_or_else(|| "it is closed".to_owned());
        ClientError::Disconnected {
            address: self.address.to_string(),
            reason,
        }
    }
}

const LATE: &str = "a request timed out";

/// The pending response to a queued request.
#[must_use = "the response must be awaited"]
pub struct Reply<R: Request> {
    frame: PendingFrame,
    version: i16,
    request: PhantomData<fn() -> R>,
}

impl<R: Request> Reply<R> {
    /// Waits for the response. A timeout closes the connection, because responses must arrive in request order.
    pub async fn wait(mut self) -> Result<R::Response, ClientError> {
        let frame = self.frame.wait(R::KEY).await?;
        match frame::read_response::<R>(frame, self.version) {
            Ok((_, response)) => Ok(response),
            Err(reason) => Err(self.frame.link.malformed(R::KEY, reason.to_string())),
        }
    }
}

/// The part of a [`Reply`] that is the same for all APIs, and so is compiled once.
struct PendingFrame {
    link: Arc<Link>,
    receiver: oneshot::Receiver<Bytes>,
    deadline: Instant,
    timeout: Duration,
}

impl PendingFrame {
    async fn wait(&mut self, api: ApiKey) -> Result<Bytes, ClientError> {
        match tokio::time::timeout_at(self.deadline, &mut self.receiver).await {
            Ok(Ok(frame)) => Ok(frame),
            Ok(Err(_)) => Err(self.link.lost()),
            Err(_) => {
                self.link.close(LATE);
                Err(ClientError::TimedOut {
                    address: self.link.address.to_string(),
                    api: api.name(),
                    timeout_ms: self.timeout.as_millis(),
                })
            }
        }
    }
}

/// Nobody waits any more, but a server that misses the deadline loses the connection all the same: others would be given it.
impl Drop for PendingFrame {
    fn drop(&mut self) {
        if self.receiver.is_terminated() || self.link.closed.is_cancelled() {
            return;
        }
        let Ok(runtime) = Handle::try_current() else { return };
        let (_, ended) = oneshot::channel();
        let response = std::mem::replace(&mut self.receiver, ended);
        let (link, deadline) = (self.link.clone(), self.deadline);
        runtime.spawn(async move {
            if tokio::time::timeout_at(deadline, response).await.is_err() {
                link.close(LATE);
            }
        });
    }
}

fn encode_request<R: Request>(request: &R, version: i16, correlation_id: i32, client_id: &str) -> Result<Rope, ClientError> {
    frame::request(version, correlation_id, Some(client_id), request).map_err(|reason| ClientError::Unwritable {
        api: R::KEY.name(),
        reason: reason.to_string(),
    })
}

#[cfg(test)]
mod tests;
