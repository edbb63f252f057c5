//! Binds the listeners, serves their connections, and shuts down gracefully.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use dohle_client::Stream;
use dohle_service::handshake_gate::HandshakeGate;
use dohle_service::listener::{self, ConnectionLimit};
use dohle_service::{host_port, http};
use dohle_tls::{ServerTls, subject_of};
use futures_util::future::BoxFuture;
use hyper::Request;
use hyper::body::Incoming;
use hyper::service::{Service, service_fn};
use hyper_util::service::TowerToHyperService;
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tower_http::normalize_path::NormalizePath;

use crate::authentication::Proof;
use crate::caller::Peer;
use crate::config::RestConfig;
use crate::limits::{CONNECTIONS_MAX, DRAIN_TIMEOUT, HEADERS_BYTES_MAX, HEADERS_MAX, WRITE_TIMEOUT};
use crate::proxy::Proxy;
use crate::receipt::Unflushed;
use crate::routes;
use crate::service::{self, HttpService};

/// A running proxy. Call [`RestServer::shutdown`]: otherwise its consumers stay in their groups until their sessions expire.
pub struct RestServer {
    proxy: Arc<Proxy>,
    addresses: Vec<SocketAddr>,
    stop: CancellationToken,
    tasks: TaskTracker,
}

#[derive(Debug, thiserror::Error)]
#[error("cannot listen on {address}: {source}")]
pub struct ServeError {
    address: String,
    source: io::Error,
}

impl RestServer {
    /// Returns when the listeners accept requests. The first request connects to the cluster.
    /// The future is boxed so that the proxy is not compiled again into each caller.
    pub fn start(config: RestConfig) -> BoxFuture<'static, Result<RestServer, ServeError>> {
        Box::pin(RestServer::begin(config, None, WRITE_TIMEOUT))
    }

    /// Like [`RestServer::start`], but the listeners serve `service` instead of the proxy's endpoints.
    pub fn start_service(mut config: RestConfig, service: Arc<dyn HttpService>) -> BoxFuture<'static, Result<RestServer, ServeError>> {
        config.interface = dohle_audit::Interface::Registry;
        config.notes = exposure_warnings(&config, service.name());
        Box::pin(RestServer::begin(config, Some(service), WRITE_TIMEOUT))
    }

    async fn begin(config: RestConfig, service: Option<Arc<dyn HttpService>>, write_timeout: Duration) -> Result<RestServer, ServeError> {
        config.notes.iter().for_each(|note| tracing::warn!("{note}"));
        let mut listeners = Vec::new();
        for listener in &config.listeners {
            let failed = |source| ServeError {
                address: format!("{}:{}", listener.host, listener.port),
                source,
            };
            // One listener for each address family may have the same port.
            let shares_port = config.listeners.iter().filter(|other| other.port == listener.port).count() > 1;
            for address in listener.addresses().map_err(failed)? {
                let bound = if shares_port {
                    TcpListener::bind(address).await
                } else {
                    listener::bind_dual_stack(address).await
                };
                listeners.push((bound.map_err(failed)?, listener.tls.clone()));
            }
        }
        if config.console.is_some() {
            tracing::info!("the console is at {}", config.advertised);
        }
        let proxy = Proxy::new(config);
        let server = RestServer {
            addresses: listeners.iter().filter_map(|(listener, _)| listener.local_addr().ok()).collect(),
            proxy: proxy.clone(),
            stop: CancellationToken::new(),
            tasks: TaskTracker::new(),
        };
        let connection_limit = ConnectionLimit::new(CONNECTIONS_MAX);
        let limits = http::Limits {
            headers_timeout: proxy.config.headers_timeout,
            headers_bytes_max: HEADERS_BYTES_MAX,
            headers_max: HEADERS_MAX,
            write_timeout,
        };
        for (listener, tls) in listeners {
            let acceptor = Acceptor {
                tls,
                router: (service.as_ref()).map_or_else(|| routes::router(&proxy), |service| service::router(&proxy, service)),
                proxy: proxy.clone(),
                limits,
                stop: server.stop.clone(),
            };
            server.tasks.spawn(acceptor.run(listener, connection_limit.clone()));
        }
        if let Some(service) = &service {
            tracing::info!("{} is at {}", service.name(), server.local_url());
        }
        if service.is_none() || proxy.config.authentication.is_some() {
            let (reaped, stop) = (proxy, server.stop.clone());
            server.tasks.spawn(async move { reaped.expire_idle(stop).await });
        }
        Ok(server)
    }

    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Where a client in this process reaches the first listener.
    pub fn local_url(&self) -> String {
        let (listener, address) = (&self.proxy.config.listeners[0], self.addresses[0]);
        let host = if address.ip().is_unspecified() {
            "localhost"
        } else {
            &listener.host
        };
        let scheme = if listener.tls.is_some() { "https" } else { "http" };
        format!("{scheme}://{}:{}", host_port::bracket(host), address.port())
    }

    /// Finishes the requests in flight, then removes all consumer instances from their groups.
    pub fn shutdown(self) -> BoxFuture<'static, ()> {
        Box::pin(self.end())
    }

    async fn end(self) {
        self.stop.cancel();
        self.tasks.close();
        // Closing the instances completes the reads that wait for records.
        self.proxy.close().await;
        if tokio::time::timeout(DRAIN_TIMEOUT, self.tasks.wait()).await.is_err() {
            let connections = self.proxy.metrics.connections.get();
            tracing::warn!(connections, "timed out waiting for connections to close");
        }
        // A request in flight may have created another instance.
        self.proxy.close().await;
    }
}

/// For each listener of a service that other machines can reach: what they can do there.
fn exposure_warnings(config: &RestConfig, name: &str) -> Vec<String> {
    let exposed = config
        .listeners
        .iter()
        .filter(|listener| listener.addresses().iter().flatten().any(|it| !it.ip().is_loopback()));
    let warnings = exposed.filter_map(|listener| {
        let risk = match (&config.authentication, &listener.tls) {
            (Some(_), Some(_)) => return None,
            (None, Some(tls)) if tls.asks_for_certificates() => return None,
            (Some(_), None) => "is http:// and not https://: passwords and tokens are sent unencrypted",
            (None, _) => "has no authentication: anyone who can reach it acts as User:ANONYMOUS",
        };
        Some(format!("{name} on port {} {risk}", listener.port))
    });
    warnings.collect()
}

struct Acceptor {
    tls: Option<Arc<ServerTls>>,
    router: Router,
    proxy: Arc<Proxy>,
    limits: http::Limits,
    stop: CancellationToken,
}

impl Acceptor {
    async fn run(self, socket: TcpListener, limit: ConnectionLimit) {
        let gate = Arc::new(HandshakeGate::for_current_runtime());
        let handler = |stream, address| self.serve(stream, address, Arc::clone(&gate));
        listener::serve(socket, &limit, &self.stop, handler).await.closed().await;
    }

    fn serve(&self, stream: TcpStream, address: SocketAddr, gate: Arc<HandshakeGate>) -> impl Future<Output = ()> + Send + use<> {
        let service = TowerToHyperService::new(NormalizePath::trim_trailing_slash(self.router.clone()));
        let (proxy, stop, limits) = (self.proxy.clone(), self.stop.clone(), self.limits);
        let tls = self.tls.clone();
        async move {
            let _ = stream.set_nodelay(true);
            let opened = match &tls {
                Some(tls) => stop
                    .run_until_cancelled(Box::pin(handshake(&proxy, &gate, stream, address, tls)))
                    .await
                    .flatten(),
                None => Some(Stream::Plain(stream)),
            };
            let Some(stream) = opened else { return };
            let certificate = tls.and_then(|tls| proof_of(&stream, &tls));
            let peer = Arc::new(Peer {
                address,
                certificate,
                audited_session: parking_lot::Mutex::default(),
            });
            let unflushed = Unflushed::default();
            let stream = unflushed.watch(stream);
            let service = service_fn(move |mut request: Request<Incoming>| {
                request.extensions_mut().insert(unflushed.clone());
                request.extensions_mut().insert(peer.clone());
                service.call(request)
            });
            proxy.metrics.connections.inc();
            http::serve_connection(stream, service, limits, stop).await;
            proxy.metrics.connections.dec();
        }
    }
}

/// The TLS handshake has the same timeout as the headers.
async fn handshake(proxy: &Proxy, gate: &HandshakeGate, stream: TcpStream, address: SocketAddr, tls: &Arc<ServerTls>) -> Option<Stream> {
    let accepted = gate
        .accept(stream, proxy.config.headers_timeout, |stream| Stream::accept(stream, tls))
        .await
        .ok()?;
    if let Some(failure) = accepted.as_ref().err().and_then(dohle_tls::explain) {
        proxy.refusals.log(address, &failure.reason);
    }
    accepted.ok()
}

fn proof_of(stream: &Stream, tls: &ServerTls) -> Option<Result<Proof, String>> {
    let certificate = stream.certificate()?;
    let subject = subject_of(certificate)?;
    Some(match tls.user(certificate) {
        Ok(user) => Ok(Proof::Certificate { subject, user }),
        Err(unmapped) => Err(format!("confluent.rest.auth.ssl.principal.mapping.rules {unmapped}")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use dohle_client::Properties;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[tokio::test]
    async fn a_client_that_does_not_read_its_responses_is_disconnected() {
        let mut properties = Properties::default();
        properties.set("listeners", "http://127.0.0.1:0");
        let config = RestConfig::from_properties(&properties).unwrap();
        let server = RestServer::begin(config, None, Duration::from_millis(200)).await.unwrap();
        let mut client = TcpStream::connect(server.addresses()[0]).await.unwrap();
        // The socket buffers cannot hold all of these responses.
        let requests = "GET /openapi.json HTTP/1.1\r\nHost: h\r\n\r\n".repeat(1000);
        client.write_all(requests.as_bytes()).await.unwrap();
        let connections = &server.proxy.metrics.connections;
        while connections.get() == 0 {
            tokio::task::yield_now().await;
        }
        while connections.get() > 0 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        let mut responses = Vec::new();
        let _ = client.read_to_end(&mut responses).await;
        assert!(String::from_utf8_lossy(&responses).matches("HTTP/1.1 200").count() < 1000);
        server.shutdown().await;
    }
}
