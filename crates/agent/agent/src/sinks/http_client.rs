//! Sends a sink's HTTP requests to one of several equivalent servers.
//!
//! For `https://host` without a port, the OpenSearch, HDFS and HBase sinks try 443 if their usual port does not respond.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use dohle_client::http::{self, HttpError, ProxyRules};
use dohle_service::host_port;
use http_body_util::{BodyExt, Full, Limited};
use hyper::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, HeaderMap, HeaderValue, LOCATION};
use hyper::{Method, Request, StatusCode, Uri};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::hadoop::spnego::Spnego;
use crate::encryption::Encryption;
use crate::failure::Failure;
use crate::limits::RESPONSE_BYTES_MAX;
use crate::settings::Settings;

/// Where requests go: `http://host:port/path`, of which only the host must be given.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Server {
    /// `host:port`.
    address: String,
    /// Port 443, for an `https` URL without a port, until one of the two addresses has worked.
    other_address: Option<String>,
    /// The path and query as written. It is the prefix of each request's own path.
    path: String,
    /// Name and password, if the address has them.
    authorization: Option<HeaderValue>,
    is_encrypted: bool,
}

pub(super) fn basic_authorization(name_and_password: impl AsRef<[u8]>) -> HeaderValue {
    let mut value = HeaderValue::try_from(format!("Basic {}", STANDARD.encode(name_and_password))).expect("base64 is plain text");
    value.set_sensitive(true);
    value
}

/// A path as a part of an address: all but slashes and the unreserved characters of RFC 3986 is encoded.
pub(super) fn encode_path(path: &str) -> String {
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(path, ENCODED).to_string()
}

/// Splits a list of servers at whitespace and commas, except for a comma in a query, as in `http://host/events?tags=a,b`.
pub(super) fn split_urls(list: &str) -> Vec<String> {
    let mut urls: Vec<String> = Vec::new();
    for word in list.split_whitespace() {
        let first = urls.len();
        for piece in word.trim_matches([',', '"', '\'']).split(',') {
            let is_url = piece.trim_start_matches(['"', '\'']).starts_with("http") && piece.contains("://");
            match urls[first..].last_mut() {
                Some(url) if !is_url && url.contains('?') => *url = format!("{url},{piece}"),
                _ => urls.push(piece.trim_matches(['"', '\'']).to_owned()),
            }
        }
    }
    urls.retain(|url| !url.is_empty());
    urls
}

impl Server {
    /// Where `default_port` is that of HTTP, an address of `https://` gets that of HTTPS. Otherwise that is its second choice.
    pub(super) fn parse(text: &str, default_port: u16) -> Result<Server, String> {
        let text = text.trim();
        let with_scheme = if text.contains("://") {
            text.to_owned()
        } else {
            format!("http://{text}")
        };
        let uri: Uri = with_scheme
            .parse()
            .map_err(|error| format!("{text:?} is not a valid URL: {error}"))?;
        match uri.scheme_str() {
            Some("http" | "https") => {}
            _ => return Err(format!("{text:?} is not a valid URL; it must be of the form http://host:port")),
        }
        let authority = uri.authority().ok_or_else(|| format!("{text:?} names no host"))?;
        let authorization = authority
            .as_str()
            .rsplit_once('@')
            .map(|(authorization, _)| basic_authorization(Vec::from_iter(percent_encoding::percent_decode_str(authorization))));
        if authority.host().is_empty() {
            return Err(format!("{text:?} names no host"));
        }
        let port = authority
            .as_str()
            .rsplit('@')
            .next()
            .and_then(|rest| rest.strip_prefix(authority.host()));
        if port.is_some_and(|port| port.len() > 1) && authority.port_u16().is_none() {
            return Err("the port must be a number from 0 to 65535".to_owned());
        }
        let is_encrypted = uri.scheme_str() == Some("https");
        let default_port = if is_encrypted && default_port == 80 { 443 } else { default_port };
        let may_mean_443 = is_encrypted && default_port != 443 && authority.port_u16().is_none();
        Ok(Server {
            other_address: may_mean_443.then(|| format!("{}:443", authority.host())),
            address: format!("{}:{}", authority.host(), authority.port_u16().unwrap_or(default_port)),
            path: match (uri.path(), uri.query()) {
                ("/", None) => String::new(),
                (path, None) => path.to_owned(),
                (path, Some(query)) => format!("{path}?{query}"),
            },
            authorization,
            is_encrypted,
        })
    }

    /// The header `Host`: without the port that the scheme implies, which proxies would take out of a signed request.
    pub(super) fn host(&self) -> &str {
        let implied = if self.is_encrypted { ":443" } else { ":80" };
        self.address.strip_suffix(implied).unwrap_or(&self.address)
    }

    fn failure(&self, error: HttpError) -> Failure {
        let address = &self.address;
        Failure::new(match error {
            HttpError::Connect(reason) => reason,
            HttpError::Request(reason) => format!("{address}: {reason}"),
            HttpError::Stalled(waited) => format!("the request to {address} timed out after {} ms", waited.as_millis()),
        })
    }

    pub(super) fn url(&self, path: &str) -> String {
        let scheme = if self.is_encrypted { "https" } else { "http" };
        format!("{scheme}://{}{}", self.host(), self.target(path))
    }

    /// The request target for `path`. An empty `path` stands for the server's URL exactly as written.
    pub(super) fn target(&self, path: &str) -> String {
        match (self.path.split_once('?'), path) {
            (None, "") if self.path.is_empty() => "/".to_owned(),
            (_, "") => self.path.clone(),
            (None, _) => format!("{}{path}", self.path.trim_end_matches('/')),
            (Some((prefix, query)), _) => {
                let separator = if path.contains('?') { '&' } else { '?' };
                format!("{}{path}{separator}{query}", prefix.trim_end_matches('/'))
            }
        }
    }
}

#[derive(Debug, Clone)]
pub(super) struct HttpResponse {
    pub(super) status: StatusCode,
    pub(super) body: Bytes,
    /// The `Location` header of a redirect.
    pub(super) location: Option<String>,
}

impl HttpResponse {
    /// Whether it is a success, and not a web page: some other site at the address may respond to any request with 200.
    pub(super) fn is_api_success(&self) -> bool {
        self.status.is_success() && !self.body.trim_ascii_start().starts_with(b"<")
    }

    pub(super) fn mentions(&self, text: &str) -> bool {
        memchr::memmem::find(&self.body, text.as_bytes()).is_some()
    }

    /// The status and the beginning of what the server says, for messages.
    pub(super) fn summary(&self) -> String {
        let text: String = String::from_utf8_lossy(&self.body[..self.body.len().min(2000)])
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ");
        let short: String = text.chars().take(300).collect();
        format!("{} {short}", self.status).trim_end().to_owned()
    }
}

pub(super) struct HttpClient {
    servers: Vec<Server>,
    current: usize,
    /// For `http` and for `https`.
    pools: [Option<http::HttpClient>; 2],
    encryption: Encryption,
    spnego: Option<Spnego>,
    /// Recognises a response of the right service. Only a client that can do so tries a server's other address.
    pub(super) is_service: Option<fn(&HttpResponse) -> bool>,
    /// A path that must identify the service at the other address first, if its ordinary responses are empty.
    pub(super) identity_path: Option<&'static str>,
    /// Of every request.
    pub(super) headers: HeaderMap,
    pub(super) connect_timeout: Duration,
    pub(super) response_timeout: Duration,
}

impl HttpClient {
    pub(super) fn new(servers: Vec<Server>, connect_timeout: Duration, response_timeout: Duration) -> HttpClient {
        HttpClient {
            servers,
            current: 0,
            pools: [None, None],
            encryption: Encryption::default(),
            spnego: None,
            is_service: None,
            identity_path: None,
            headers: HeaderMap::new(),
            connect_timeout,
            response_timeout,
        }
    }

    /// The servers that a key names, and what is the same for all: `username`, `password`, `connectTimeout` and `requestTimeout`.
    pub(super) fn read(settings: &mut Settings, key: &str, default_port: u16, response_timeout_ms: u64) -> HttpClient {
        let names = split_urls(&settings.text_or(key, ""));
        HttpClient::of_names(settings, key, &names, default_port, response_timeout_ms)
    }

    /// The same for servers that were named elsewhere.
    pub(super) fn of_names(
        settings: &mut Settings,
        key: &str,
        names: &[String],
        default_port: u16,
        response_timeout_ms: u64,
    ) -> HttpClient {
        let mut servers = Vec::new();
        for name in names {
            match Server::parse(name, default_port) {
                Ok(server) => servers.push(server),
                Err(reason) => settings.refuse(key, reason),
            }
        }
        if names.is_empty() {
            settings.refuse(key, "it must name at least one server, such as http://localhost:9200");
        }
        let connect_timeout = settings.millis("connectTimeout", 5_000);
        let response_timeout = settings.millis("requestTimeout", response_timeout_ms);
        let mut client = HttpClient::new(servers, connect_timeout, response_timeout);
        let is_encrypted = client.servers.iter().any(|server| server.is_encrypted);
        client.encryption = Encryption::of_sink(settings, is_encrypted);
        let password = settings.text_or("password", "");
        if let Some(name) = settings.optional("username") {
            client
                .headers
                .insert(AUTHORIZATION, basic_authorization(format!("{name}:{password}")));
        }
        client
    }

    /// Enables Kerberos, unless the client has a password.
    pub(super) fn with_spnego(self, spnego: Spnego, settings: &mut Settings) -> HttpClient {
        let has_password = self.headers.contains_key(AUTHORIZATION) || self.servers.iter().any(|server| server.authorization.is_some());
        if has_password && spnego.is_required {
            settings.refuse(
                "username",
                "a user name, here or in a URL, cannot be combined with a Kerberos keytab",
            );
        }
        HttpClient {
            spnego: (!has_password).then_some(spnego),
            ..self
        }
    }

    pub(super) fn for_address(&self, address: &str) -> Result<HttpClient, String> {
        let mut server = Server::parse(address, 80)?;
        server.path.clear();
        let mut spnego = self.spnego.clone();
        if let Some(spnego) = &mut spnego {
            // Another server gets a ticket only if it asks for one. A data node does not, and may have no HTTP principal.
            spnego.is_active &= server.address == self.server().address;
            spnego.is_required = false;
        }
        Ok(HttpClient {
            spnego,
            headers: self.headers.clone(),
            encryption: self.encryption.clone(),
            ..HttpClient::new(vec![server], self.connect_timeout, self.response_timeout)
        })
    }

    pub(super) fn for_each_server(&self) -> Vec<HttpClient> {
        let client = |server: &Server| HttpClient {
            spnego: self.spnego.clone(),
            is_service: self.is_service,
            identity_path: self.identity_path,
            headers: self.headers.clone(),
            encryption: self.encryption.clone(),
            ..HttpClient::new(vec![server.clone()], self.connect_timeout, self.response_timeout)
        };
        self.servers.iter().map(client).collect()
    }

    /// Makes the next request go to another server.
    pub(super) fn skip_server(&mut self) {
        self.current = (self.current + 1) % self.servers.len();
    }

    /// Where the next request goes.
    pub(super) fn server(&self) -> &Server {
        &self.servers[self.current]
    }

    /// Sends a request that may arrive twice. After a failure, or a response of 5xx, the next one goes to another server.
    pub(super) async fn send(&mut self, method: &Method, path: &str, content_type: &str, body: Bytes) -> Result<HttpResponse, Failure> {
        self.send_with(method, |_| path.to_owned(), content_type, body).await
    }

    /// Like [`HttpClient::send`], with a path that depends on whether the request carries a Kerberos ticket.
    pub(super) async fn send_with(
        &mut self,
        method: &Method,
        path: impl Fn(bool) -> String,
        content_type: &str,
        body: Bytes,
    ) -> Result<HttpResponse, Failure> {
        if self.spnego.as_ref().is_some_and(|spnego| spnego.is_required && !spnego.is_active) {
            let probed = self.current;
            // Authentication comes before routing, so any harmless method gets the challenge. A delegation token in the path would not.
            let status = self.send_once(&Method::GET, &path(false), content_type, Bytes::new()).await?.status;
            if !self.sends_ticket() {
                self.current = (probed + 1) % self.servers.len();
                let address = &self.servers[probed].address;
                return Err(Failure::new(format!(
                    "a keytab is configured, but {address} does not ask for Kerberos: it responds with {status}"
                )));
            }
        }
        loop {
            let had_ticket = self.sends_ticket();
            let response = self.send_once(method, &path(had_ticket), content_type, body.clone()).await?;
            if had_ticket || !self.sends_ticket() {
                return Ok(response);
            }
        }
    }

    fn sends_ticket(&self) -> bool {
        self.spnego.as_ref().is_some_and(|spnego| spnego.is_active)
    }

    async fn send_once(&mut self, method: &Method, path: &str, content_type: &str, body: Bytes) -> Result<HttpResponse, Failure> {
        let outcome = self.attempt_addresses(method, path, content_type, body).await;
        if !outcome.as_ref().is_ok_and(|response| !response.status.is_server_error()) {
            self.skip_server();
        }
        outcome
    }

    /// Tries the server's other address if the first does not respond, and keeps the one that works.
    async fn attempt_addresses(&mut self, method: &Method, path: &str, content_type: &str, body: Bytes) -> Result<HttpResponse, Failure> {
        let mut server = self.server().clone();
        let outcome = self.attempt(&server, method, path, content_type, body.clone()).await;
        let Some((other, is_service)) = server.other_address.take().zip(self.is_service) else {
            return outcome;
        };
        let Err(first) = &outcome else {
            if outcome
                .as_ref()
                .is_ok_and(|response| is_service(response) || response.is_api_success())
            {
                self.servers[self.current] = server;
            }
            return outcome;
        };
        server.address = other;
        let second = match self.identity_path {
            Some(identity) => self.attempt(&server, &Method::GET, identity, content_type, Bytes::new()).await,
            None => self.attempt(&server, method, path, content_type, body.clone()).await,
        };
        let response = second.map_err(|second| Failure::new(format!("{first}; {second}")))?;
        if response.status == StatusCode::UNAUTHORIZED {
            return Ok(response);
        }
        // Any web site may be there, and its response says nothing about the events.
        if !is_service(&response) {
            return Err(Failure::new(format!(
                "{first}; {} responded with {}",
                server.address,
                response.summary()
            )));
        }
        self.servers[self.current] = server.clone();
        match self.identity_path {
            Some(_) => self.attempt(&server, method, path, content_type, body).await,
            None => Ok(response),
        }
    }

    async fn attempt(
        &mut self,
        server: &Server,
        method: &Method,
        path: &str,
        content_type: &str,
        body: Bytes,
    ) -> Result<HttpResponse, Failure> {
        let time_max = self.connect_timeout.saturating_add(self.response_timeout);
        let outcome = tokio::time::timeout(time_max, Box::pin(self.exchange(server, method, path, content_type, body))).await;
        outcome.unwrap_or_else(|_| Err(server.failure(HttpError::Stalled(time_max))))
    }

    async fn exchange(
        &mut self,
        server: &Server,
        method: &Method,
        path: &str,
        content_type: &str,
        body: Bytes,
    ) -> Result<HttpResponse, Failure> {
        let pool = self.pool()?;
        let host = host_port::split(&server.address).map_or("", |(host, _)| host);
        // hyper leaves the length of an empty body out, and some servers require it.
        let lacks_length = body.is_empty() && method == Method::POST;
        let request = Request::builder().method(method).uri(server.url(path)).body(Full::new(body));
        let mut request = request.map_err(|error| Failure::new(format!("{path:?} is not a valid path: {error}")))?;
        let headers = request.headers_mut();
        headers.extend(server.authorization.clone().map(|authorization| (AUTHORIZATION, authorization)));
        headers.extend(self.headers.clone());
        headers.extend(lacks_length.then(|| (CONTENT_LENGTH, HeaderValue::from(0))));
        headers.insert(CONTENT_TYPE, HeaderValue::from_bytes(content_type.as_bytes())?);
        if let Some(spnego) = &mut self.spnego {
            headers.extend(spnego.header(host).await?.map(|ticket| (AUTHORIZATION, ticket)));
        }
        let (head, body) = pool.send(request).await.map_err(|error| server.failure(error))?.into_parts();
        let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await;
        let body = body.map_err(|error| Failure::new(format!("the response of {} was incomplete: {error}", server.address)))?;
        let body = body.to_bytes();
        // WebHDFS also uses 403 for its own exceptions, such as that of a standby. Those are JSON.
        let is_denied = head.status == StatusCode::UNAUTHORIZED || (head.status == StatusCode::FORBIDDEN && !body.starts_with(b"{"));
        if is_denied && let Some(spnego) = &mut self.spnego {
            spnego.on_denied(host, &head.headers)?;
        }
        Ok(HttpResponse {
            status: head.status,
            body,
            location: head
                .headers
                .get(LOCATION)
                .map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned()),
        })
    }

    /// The key and trust stores are read for the first `https` request.
    fn pool(&mut self) -> Result<http::HttpClient, Failure> {
        let is_encrypted = self.server().is_encrypted;
        let slot = &mut self.pools[usize::from(is_encrypted)];
        if let Some(pool) = slot {
            return Ok(pool.clone());
        }
        let tls = if is_encrypted { self.encryption.client()? } else { None };
        let pool = http::HttpClient::new(tls, ProxyRules::from_environment(), self.connect_timeout, self.response_timeout);
        Ok(slot.insert(pool).clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sinks::test_server::serve;

    #[tokio::test]
    async fn a_server_that_fails_is_left_for_the_next() {
        let (broken, asked) = serve(|_, _| (502, "no node behind it".to_owned())).await;
        let (healthy, _) = serve(|_, _| (200, String::new())).await;
        let servers = [broken, healthy].map(|address| Server::parse(&address, 80).unwrap());
        let mut client = HttpClient::new(servers.into(), Duration::from_secs(60), Duration::from_secs(60));
        let mut statuses = Vec::new();
        for _ in 0..3 {
            let response = client.send(&Method::POST, "/", "text/plain", Bytes::new()).await.unwrap();
            statuses.push(response.status.as_u16());
        }
        assert_eq!(statuses, [502, 200, 200]);
        assert_eq!(asked.lock().len(), 1);
    }

    #[test]
    fn credentials_in_a_url_are_percent_decoded() {
        for (written, meant) in [
            ("ann%40corp:p%2Fss%25", "ann@corp:p/ss%"),
            ("ann:a+b", "ann:a+b"),
            ("ann:100%", "ann:100%"),
        ] {
            let server = Server::parse(&format!("http://{written}@h"), 80).unwrap();
            assert_eq!(server.authorization, Some(basic_authorization(meant)));
        }
    }

    #[test]
    fn a_url_is_requested_as_written() {
        for (url, path, target) in [
            ("h", "", "/"),
            ("h/events/", "", "/events/"),
            ("h/events//", "", "/events//"),
            ("h/events?dir=/a/", "", "/events?dir=/a/"),
            ("h?x=1", "", "/?x=1"),
            ("h/", "/_bulk", "/_bulk"),
            ("h/es/", "/_bulk", "/es/_bulk"),
            ("h/es/?key=k", "/_bulk?p=1", "/es/_bulk?p=1&key=k"),
            ("h/?user.name=u", "/t/rows", "/t/rows?user.name=u"),
        ] {
            assert_eq!(Server::parse(url, 80).unwrap().target(path), target, "{url}");
        }
        assert_eq!(split_urls(" a:1,b:2, \"c\" d/es,e/es"), ["a:1", "b:2", "c", "d/es", "e/es"]);
        assert_eq!(split_urls("http://a/?t=1,2,http://b/?t=3"), ["http://a/?t=1,2", "http://b/?t=3"]);
    }

    #[test]
    fn servers_are_named_in_many_ways() {
        let parsed = |text: &str| Server::parse(text, 9200).map(|server| (server.address, server.path, server.authorization.is_some()));
        let server = |address: &str, path: &str, has_credentials| Ok((address.to_owned(), path.to_owned(), has_credentials));
        assert_eq!(parsed("search1"), server("search1:9200", "", false));
        assert_eq!(parsed(" search1:80 "), server("search1:80", "", false));
        assert_eq!(parsed("http://[::1]:9201/es/"), server("[::1]:9201", "/es/", false));
        assert_eq!(parsed("http://me:pass@h"), server("h:9200", "", true));
        let encrypted = Server::parse("https://h/x", 80).unwrap();
        assert_eq!((&*encrypted.address, encrypted.host()), ("h:443", "h"));
        for wrong in ["", "http://", "ftp://h", "a b", "h:99999"] {
            assert!(parsed(wrong).is_err(), "{wrong}");
        }
        assert_eq!(basic_authorization("Aladdin:open sesame"), "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==");
    }

    #[tokio::test]
    async fn https_without_a_port_falls_back_to_443_and_stays_once_that_works() {
        let other = |url| Server::parse(url, 9200).unwrap().other_address;
        assert_eq!(
            ["https://h", "https://h:9200", "h"].map(other),
            [Some("h:443".to_owned()), None, None]
        );
        let closed = tokio::net::TcpSocket::new_v4().unwrap();
        closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
        for (identity_path, expected) in [
            (None, &["POST /", "POST /"][..]),
            (Some("/version"), &["GET /version", "GET /version", "POST /"][..]),
        ] {
            let (open, asked) = serve(|number, _| (200, ["", "service", ""][number].to_owned())).await;
            let mut server = Server::parse(&closed.local_addr().unwrap().to_string(), 80).unwrap();
            server.other_address = Some(open.clone());
            let mut client = HttpClient::new(vec![server], Duration::from_secs(60), Duration::from_secs(60));
            client.is_service = Some(|response| response.mentions("service"));
            client.identity_path = identity_path;
            for stays in [false, true] {
                assert_eq!(client.send(&Method::POST, "/", "text/plain", Bytes::new()).await.is_ok(), stays);
                assert_eq!(client.server().address == open, stays);
            }
            assert_eq!(Vec::from_iter(asked.lock().iter().map(|(line, _)| line.clone())), expected);
        }
    }
}
