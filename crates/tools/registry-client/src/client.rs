//! Sends requests to one of a registry's servers, and caches schemas by their ids.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use dohle_client::http::{HttpClient, request_json};
use dohle_schema::Schema;
use dohle_schema::framing::SchemaId;
use dohle_tls::ClientTls;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::{Method, Request, StatusCode, Uri, header};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

use crate::cache::Cache;
use crate::error::{Kind, RegistryError};
use crate::limits::{LOOKUP_TTL, RESPONSE_BYTES_MAX};
use crate::resolve::{Lookup, Registered};
use crate::rules::check_writable;
use crate::server::Server;
use crate::settings::RegistrySettings;
use crate::source::{Parsed, SchemaSource};
use crate::subject::context_of;

const CONTENT_TYPE: &str = "application/vnd.schemaregistry.v1+json";

/// Another user's `Authorization` header. It is part of every cache key.
pub(crate) type Authorization = Option<Arc<str>>;

/// Clones share their settings and caches.
#[derive(Clone)]
pub struct RegistryClient {
    pub(crate) shared: Arc<Shared>,
    pub(crate) authorization: Authorization,
}

pub(crate) struct Shared {
    settings: RegistrySettings,
    http: HttpClient,
    /// The index of the server that responded last.
    current: AtomicUsize,
    /// By user, id and subject.
    schemas: Cache<(Authorization, SchemaId, String), Parsed>,
    pub(crate) lookups: Cache<(Authorization, Lookup), Arc<Registered>>,
}

/// Encodes a subject as one segment of a path, or as a value in a query.
pub fn path_segment(subject: &str) -> String {
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    match subject {
        "." | ".." => subject.replace('.', "%2E"),
        _ => utf8_percent_encode(subject, ENCODED).to_string(),
    }
}

impl RegistryClient {
    pub(crate) fn new(settings: RegistrySettings, tls: Option<Arc<ClientTls>>) -> RegistryClient {
        let shared = Shared {
            http: HttpClient::new(tls, settings.proxies.clone(), settings.connect_timeout, Duration::MAX),
            settings,
            current: AtomicUsize::new(0),
            schemas: Cache::new(),
            lookups: Cache::new(),
        };
        RegistryClient {
            shared: Arc::new(shared),
            authorization: None,
        }
    }

    /// A client that sends this `Authorization` header instead of the configured credentials. It is served only what was cached for it.
    #[must_use]
    pub fn with_authorization(&self, header: Option<&str>) -> RegistryClient {
        RegistryClient {
            shared: Arc::clone(&self.shared),
            authorization: header.map(Arc::from),
        }
    }

    /// The URLs of the servers, with commas between them and without credentials.
    pub fn urls(&self) -> String {
        Vec::from_iter(self.shared.settings.servers.iter().map(|server| server.url.as_str())).join(",")
    }

    /// Sends a request, and returns the JSON of a successful response. After a transient error each other server is tried once, so the
    /// request may arrive twice. Redirects are not followed.
    pub async fn request(&self, method: &str, path_and_query: &str, body: Option<&Value>) -> Result<Value, RegistryError> {
        let is_path = path_and_query.starts_with('/') && path_and_query.parse::<Uri>().is_ok();
        let Some(method) = method.parse::<Method>().ok().filter(|_| is_path) else {
            let message = format!("{method} {path_and_query:.200} is not a valid request, or too long");
            return Err(RegistryError::new(Kind::InvalidRequest, message));
        };
        let body = body.map(|body| Bytes::from(body.to_string()));
        let servers = &self.shared.settings.servers;
        let first = self.shared.current.load(Ordering::Relaxed);
        let mut attempt = 0;
        loop {
            let index = (first + attempt) % servers.len();
            attempt += 1;
            match Box::pin(self.request_from(&servers[index], &method, path_and_query, body.clone())).await {
                Err(error) if error.is_transient() && attempt < servers.len() => {}
                result => {
                    self.shared.current.store(index, Ordering::Relaxed);
                    return result;
                }
            }
        }
    }

    async fn request_from(&self, server: &Server, method: &Method, path: &str, body: Option<Bytes>) -> Result<Value, RegistryError> {
        let (status, body) = self.exchange(server, method, path, body).await?;
        if !status.is_success() {
            return Err(RegistryError::from_response(&server.url, status, &body));
        }
        if body.is_empty() {
            return Ok(Value::Null);
        }
        serde_json::from_slice(&body).map_err(|error| {
            let message = format!(
                "{} does not respond like a schema registry: its JSON is invalid: {error}",
                server.url
            );
            RegistryError::new(Kind::InvalidResponse, message)
        })
    }

    async fn exchange(
        &self,
        server: &Server,
        method: &Method,
        path: &str,
        body: Option<Bytes>,
    ) -> Result<(StatusCode, Bytes), RegistryError> {
        let settings = &self.shared.settings;
        let unreachable = |reason: String| {
            let message = format!("cannot reach the schema registry at {}: {reason}", server.url);
            RegistryError::new(Kind::Unreachable, message)
        };
        let mut request = Request::builder().method(method);
        let authorization = match &self.authorization {
            Some(header) => Some(header.to_string()),
            None => settings.credentials.header(server).await.map_err(unreachable)?,
        };
        if let Some(authorization) = authorization {
            request = request.header(header::AUTHORIZATION, authorization.into_bytes());
        }
        if body.is_some() {
            request = request.header(header::CONTENT_TYPE, CONTENT_TYPE);
        }
        for (name, value) in &settings.headers {
            request = request.header(*name, value);
        }
        let exchange = async {
            let url = format!("{}{path}", server.url);
            let response = request_json(&self.shared.http, &url, request, body.unwrap_or_default()).await;
            let (head, body) = response.map_err(unreachable)?.into_parts();
            match Limited::new(body, RESPONSE_BYTES_MAX).collect().await {
                Ok(body) => Ok((head.status, body.to_bytes())),
                Err(error) if error.is::<LengthLimitError>() => {
                    let message = format!("the response of {} is larger than {RESPONSE_BYTES_MAX} bytes", server.url);
                    Err(RegistryError::new(Kind::InvalidResponse, message))
                }
                Err(error) => Err(unreachable(error.to_string())),
            }
        };
        let timeout = settings.connect_timeout + settings.read_timeout;
        let response = tokio::time::timeout(timeout, exchange).await;
        response.map_err(|_| unreachable(format!("no response within {} ms", timeout.as_millis())))?
    }

    /// The schema with this id or GUID, parsed with all that it refers to.
    pub async fn schema(&self, id: SchemaId) -> Result<Arc<Schema>, RegistryError> {
        self.schema_in(id, "").await
    }

    /// Like [`RegistryClient::schema`], for a record of `subject`. The subject tells the registry in which context the id counts.
    pub async fn schema_in(&self, id: SchemaId, subject: &str) -> Result<Arc<Schema>, RegistryError> {
        Ok(self.parsed(id, subject).await?.schema)
    }

    /// Like [`RegistryClient::schema_in`], to encode with. Fails if the schema has rules for writing.
    pub async fn schema_to_write(&self, id: SchemaId, subject: &str) -> Result<Arc<Schema>, RegistryError> {
        let parsed = self.parsed(id, subject).await?;
        parsed.writable.map(|()| parsed.schema)
    }

    pub(crate) async fn parsed(&self, id: SchemaId, subject: &str) -> Result<Parsed, RegistryError> {
        let key = (self.authorization.clone(), id, subject.to_owned());
        match self.shared.schemas.get(&key) {
            Some(entry) if self.authorization.is_none() || entry.is_younger_than(LOOKUP_TTL) => return Ok(entry.value),
            _ => {}
        }
        let response = self.fetch(id, subject).await?;
        let source = SchemaSource::from_json(&response)?;
        // The schema may have been found in another context, where its references lie too.
        let found = response["subject"].as_str().filter(|found| !context_of(found).is_empty());
        let mut parsed = Box::pin(self.parse(&source, found.unwrap_or(subject), dohle_schema::Strictness::Stored)).await?;
        parsed.writable = check_writable(&response);
        let bytes = parsed.bytes + subject.len() + self.authorization.as_deref().map_or(0, str::len);
        self.shared.schemas.insert(key, parsed.clone(), bytes);
        Ok(parsed)
    }

    async fn fetch(&self, id: SchemaId, subject: &str) -> Result<Value, RegistryError> {
        let path = match id {
            SchemaId::Id(number) => format!("/schemas/ids/{number}"),
            SchemaId::Guid(_) => format!("/schemas/guids/{id}"),
        };
        if subject.is_empty() || matches!(id, SchemaId::Guid(_)) {
            return self.request("GET", &path, None).await;
        }
        match self
            .request("GET", &format!("{path}?subject={}", path_segment(subject)), None)
            .await
        {
            // The producer may have named its subject after the record instead of the topic.
            Err(first) if matches!(first.status(), Some(403 | 404)) && context_of(subject).is_empty() => {
                // A missing permission must not look like a missing schema.
                let second = self.request("GET", &path, None).await;
                second.map_err(|second| if second.is_unknown_schema() { first } else { second })
            }
            response => response,
        }
    }
}

/// Omits the credentials.
impl fmt::Debug for RegistryClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("RegistryClient").field(&self.shared.settings).finish()
    }
}
