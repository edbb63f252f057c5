//! HTTP/1.1 with persistent connections for `object_store`, on the TLS stack that the rest of Dohle uses.

use std::collections::HashMap;
use std::sync::Arc;

use dohle_client_core::Stream;
use dohle_tls::{ClientTls, TlsSettings};
use futures_util::future::BoxFuture;
use http_body_util::BodyExt;
use hyper::header::{HOST, HeaderValue};
use object_store::ClientOptions;
use object_store::client::{HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpResponseBody, HttpService};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::backend::Environment;
use crate::connection::Connection;
use crate::limits::{CONNECT_TIMEOUT, IDLE_CONNECTIONS_MAX, IDLE_TIME_MAX};
use crate::proxy::{Exceptions, Proxy};

/// Whether it is encrypted, and `host:port`. Servers are those of the settings, since redirects are not followed.
type Server = (bool, String);

#[derive(Debug, Clone)]
pub(crate) struct Transport(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    /// A machine without certificate authorities can still use `http`.
    tls: Result<Arc<ClientTls>, String>,
    /// A mistake in the variable matters only for connections that need it.
    proxy: Result<Option<Proxy>, String>,
    no_proxy: Exceptions,
    /// The most recently used come last.
    idle: Mutex<HashMap<Server, Vec<(Connection, Instant)>>>,
}

impl Transport {
    pub(crate) fn new(trust_store: Option<&str>, environment: Environment<'_>) -> Result<Transport, String> {
        let settings = TlsSettings::read(&mut |key| match key {
            "ssl.truststore.location" => trust_store.map(str::to_owned),
            "ssl.truststore.type" => trust_store.map(|_| "PEM".to_owned()),
            _ => None,
        });
        let tls = settings.and_then(ClientTls::new).map(Arc::new).map_err(|error| error.to_string());
        if let (Some(_), Err(reason)) = (trust_store, &tls) {
            return Err(reason.clone());
        }
        let (proxy, idle) = (Proxy::from_environment(environment), Mutex::default());
        Ok(Transport(Arc::new(Shared {
            tls,
            proxy,
            no_proxy: Exceptions::from_environment(environment),
            idle,
        })))
    }

    pub(crate) async fn send(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let server = to_origin_form(&mut request).ok_or_else(|| failure(HttpErrorKind::InvalidRequest, "the URL has no host"))?;
        let mut connection = match self.take_idle(&server) {
            Some(connection) => connection,
            None => self.connect_to(&server).await?,
        };
        let response = connection.send(request).await?;
        // From now on the connection ends with the response's body, unless that is read to its end.
        let task = connection.task.take();
        let transport = self.clone();
        tokio::spawn(async move {
            if connection.sender.ready().await.is_ok() {
                connection.task = task;
                transport.keep_idle(server, connection);
            }
        });
        Ok(response.map(|body| HttpResponseBody::new(body.map_err(|error| HttpError::new(HttpErrorKind::Interrupted, error)))))
    }

    fn take_idle(&self, server: &Server) -> Option<Connection> {
        let mut idle = self.0.idle.lock();
        let connections = idle.get_mut(server)?;
        connections.retain(|(connection, since)| connection.sender.is_ready() && since.elapsed() < IDLE_TIME_MAX);
        connections.pop().map(|(connection, _)| connection)
    }

    fn keep_idle(&self, server: Server, connection: Connection) {
        let mut idle = self.0.idle.lock();
        let connections = idle.entry(server).or_default();
        if connections.len() < IDLE_CONNECTIONS_MAX {
            connections.push((connection, Instant::now()));
        }
    }

    async fn connect_to(&self, (is_encrypted, address): &Server) -> Result<Connection, HttpError> {
        let tls = is_encrypted.then_some(self.0.tls.as_ref()).transpose();
        let tls = tls.map_err(|reason| failure(HttpErrorKind::InvalidRequest, reason))?;
        if let Some(tls) = tls
            && !self.0.no_proxy.cover(address)
            && let Some(proxy) = self
                .0
                .proxy
                .as_ref()
                .map_err(|reason| failure(HttpErrorKind::InvalidRequest, reason))?
        {
            let stream = Box::pin(proxy.connect(address, tls)).await;
            return Connection::over(stream.map_err(|reason| failure(HttpErrorKind::Connect, &reason))?).await;
        }
        let stream = Box::pin(Stream::dial(address, CONNECT_TIMEOUT, tls)).await;
        Connection::over(stream.map_err(|error| HttpError::new(HttpErrorKind::Connect, error))?).await
    }
}

/// Moves the server from the URL into the `Host` header, unless the signature has put it there already.
fn to_origin_form(request: &mut HttpRequest) -> Option<Server> {
    let uri = request.uri().clone();
    let (authority, is_encrypted) = (uri.authority()?, uri.scheme_str() == Some("https"));
    let host = HeaderValue::from_str(authority.as_str()).ok()?;
    request.headers_mut().entry(HOST).or_insert(host);
    *request.uri_mut() = uri.path_and_query().map_or("/", |path| path.as_str()).parse().ok()?;
    let port = authority.port_u16().unwrap_or(if is_encrypted { 443 } else { 80 });
    Some((is_encrypted, format!("{}:{port}", authority.host())))
}

fn failure(kind: HttpErrorKind, reason: &str) -> HttpError {
    HttpError::new_boxed(kind, reason.into())
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

/// The trait is declared with `async_trait`, and this is its expansion.
impl HttpService for Transport {
    fn call<'own, 'future>(&'own self, request: HttpRequest) -> BoxFuture<'future, Result<HttpResponse, HttpError>>
    where
        'own: 'future,
    {
        Box::pin(self.send(request))
    }
}
