//! The `http` source. The events of one request are put into the channels together.
//!
//! The response is 200 when the channels have them, 503 when a channel is full, and 400 with the reason when the request is invalid.

mod json;
mod lenient;
mod text;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::SocketAddr;

use axum::body::Body;
use bytes::Bytes;
use dohle_auth::OriginPolicy;
use dohle_client::Stream;
use dohle_service::http;
use futures_util::future::BoxFuture;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderValue, RETRY_AFTER};
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use tokio_util::sync::CancellationToken;

use super::listener::{self, Address, Arrival};
use crate::charset::escape_invalid;
use crate::encryption::Encryption;
use crate::event::Event;
use crate::failure::Failure;
use crate::limits::{HEADERS_TIMEOUT, POST_BYTES_MAX};
use crate::settings::Settings;
use crate::source::{Collector, Source};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Handler {
    Json,
    /// The body is one event, and the parameters of the request are its headers.
    Blob {
        bytes_max: usize,
    },
}

struct Http {
    address: Address,
    encryption: Encryption,
    handler: Handler,
    /// The response while a channel is full.
    if_full: StatusCode,
    pages: OriginPolicy,
}

const JSON_HANDLER: &str = "org.apache.flume.source.http.JSONHandler";
const BLOB_HANDLER: &str = "org.apache.flume.sink.solr.morphline.BlobHandler";

pub(super) fn make(settings: &mut Settings) -> Option<Box<dyn Source>> {
    let allowed =
        format!("json ({JSON_HANDLER}) or blob ({BLOB_HANDLER}); for a class of your own, use blob and a json or exec interceptor");
    let is_blob = settings.parsed("handler", false, allowed, |name| match name {
        JSON_HANDLER => Some(false),
        BLOB_HANDLER => Some(true),
        _ if name.eq_ignore_ascii_case("json") => Some(false),
        _ => name.eq_ignore_ascii_case("blob").then_some(true),
    });
    let handler = if is_blob {
        Handler::Blob {
            bytes_max: settings.number("handler.maxBlobLength", 100_000_000, 1..=POST_BYTES_MAX),
        }
    } else {
        Handler::Json
    };
    for part in ["QueuedThreadPool.", "HttpConfiguration.", "ServerConnector."] {
        settings.group(part);
    }
    let address = Address::read(settings, "bind");
    let origins = settings.text_or("allowedOrigins", "");
    let origins = origins.split([' ', ',']).filter(|origin| !origin.is_empty());
    Some(Box::new(Http {
        pages: OriginPolicy {
            origins: origins.map(|origin| origin.trim_end_matches('/').to_owned()).collect(),
            hosts: vec![address.host.clone()],
        },
        address,
        encryption: Encryption::of_source(settings),
        handler,
        // Flume's senders know 503.
        if_full: match settings.one_of("fullStatus", "503", &["503", "429"]) {
            "429" => StatusCode::TOO_MANY_REQUESTS,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        },
    }))
}

impl Source for Http {
    fn run(self: Box<Self>, collector: Collector, stop: CancellationToken) -> BoxFuture<'static, Result<(), Failure>> {
        Box::pin(async move {
            let listener = self.address.listen().await?;
            let handler = |incoming: Arrival, peer: SocketAddr| {
                let guard = (self.pages.clone(), peer.ip().to_canonical().is_loopback());
                let (handler, if_full, collector, stop) = (self.handler, self.if_full, collector.clone(), stop.clone());
                async move {
                    if let Some(stream) = incoming.open().await {
                        serve_connection(stream, handler, if_full, guard, collector, stop).await;
                    }
                }
            };
            listener::serve(listener, self.encryption.server()?, &collector, &stop, handler).await;
            Ok(())
        })
    }
}

/// `guard`: the web pages that may send, and whether the connection comes from this machine.
async fn serve_connection(
    stream: Stream,
    handler: Handler,
    if_full: StatusCode,
    guard: (OriginPolicy, bool),
    collector: Collector,
    stop: CancellationToken,
) {
    let service = service_fn(|request: Request<Incoming>| {
        let collector = collector.clone();
        let header = |name: &str| request.headers().get(name).map(|value| value.to_str().unwrap_or_default());
        let allowed = guard.0.check(header, guard.1);
        async move {
            let events = match allowed {
                Ok(()) => read(request, handler).await,
                Err(origin) => Err((
                    StatusCode::FORBIDDEN,
                    format!("a web page of {origin} may not send events: allowedOrigins does not name it"),
                )),
            };
            Ok::<_, Infallible>(respond(events, if_full, &collector).await)
        }
    });
    let limits = http::Limits {
        headers_timeout: HEADERS_TIMEOUT,
        ..http::Limits::default()
    };
    http::serve_connection(stream, service, limits, stop).await;
}

async fn respond(events: Result<Vec<Event>, (StatusCode, String)>, if_full: StatusCode, collector: &Collector) -> Response<Body> {
    let outcome = match events {
        Ok(events) if events.is_empty() => Ok(()),
        Ok(events) => collector.put(events).await.map_err(|full| (if_full, full.to_string())),
        Err(refused) => {
            collector.counters().read_failures.add(1);
            Err(refused)
        }
    };
    let (status, text) = outcome.map_or_else(|refused| refused, |()| (StatusCode::OK, String::new()));
    let mut response = Response::new(Body::from(text));
    *response.status_mut() = status;
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    if status == if_full {
        response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("1"));
    }
    response
}

async fn read(request: Request<Incoming>, handler: Handler) -> Result<Vec<Event>, (StatusCode, String)> {
    if !matches!(*request.method(), Method::POST | Method::GET | Method::PUT) {
        return Err((StatusCode::METHOD_NOT_ALLOWED, "send events with POST".to_owned()));
    }
    let bytes_max = match handler {
        Handler::Json => POST_BYTES_MAX,
        Handler::Blob { bytes_max } => bytes_max,
    };
    let (head, body) = request.into_parts();
    let body = Limited::new(body, bytes_max).collect().await.map_err(|error| {
        if error.is::<LengthLimitError>() {
            (StatusCode::PAYLOAD_TOO_LARGE, format!("the body is larger than {bytes_max} bytes"))
        } else {
            (StatusCode::BAD_REQUEST, format!("cannot read the request body: {error}"))
        }
    })?;
    let body = body.to_bytes();
    match handler {
        Handler::Json => {
            let content_type = head.headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
            json::events(&text::to_utf_8(&body, content_type.unwrap_or_default())).map_err(|reason| (StatusCode::BAD_REQUEST, reason))
        }
        Handler::Blob { .. } => {
            let mut headers = parameters(head.uri.query().unwrap_or_default());
            if let Some(kind) = head.headers.get(CONTENT_TYPE) {
                headers.insert("Content-Type".to_owned(), escape_invalid(kind.as_bytes()));
            }
            // A copy: a small one would hold on to all that was read with it.
            let body = Bytes::copy_from_slice(&body);
            Ok(vec![Event { headers, body }])
        }
    }
}

fn parameters(query: &str) -> BTreeMap<String, String> {
    let text = |part: &str| escape_invalid(&Vec::from_iter(percent_encoding::percent_decode_str(&part.replace('+', " "))));
    let pairs = query.split('&').filter(|pair| !pair.is_empty());
    let pairs = pairs.map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    pairs.map(|(name, value)| (text(name), text(value))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::source::{Collected, collecting};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};

    /// Sends a request to a source with room for so many events, and returns the response.
    async fn ask(request: &str, handler: Handler, capacity: usize) -> (String, Collected) {
        let (collector, collected) = collecting(capacity);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (stream, _) = listener.accept().await.unwrap();
        collector.put(vec![Event::new("first")]).await.unwrap();
        let served = tokio::spawn(serve_connection(
            Stream::Plain(stream),
            handler,
            StatusCode::SERVICE_UNAVAILABLE,
            (OriginPolicy::default(), true),
            collector,
            CancellationToken::new(),
        ));
        client.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        client.read_to_string(&mut response).await.unwrap();
        served.await.unwrap();
        (response, collected)
    }

    fn post(target: &str, body: &str) -> String {
        format!(
            "POST {target} HTTP/1.1\r\nHost: h\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        )
    }

    #[tokio::test]
    async fn events_are_taken_and_a_full_channel_reports_it() {
        let request = post("/", r#"[{"headers":{"a":"b"},"body":"one"},{"body":"two"}]"#);
        let (response, mut collected) = ask(&request, Handler::Json, 100).await;
        assert!(response.starts_with("HTTP/1.1 200"), "{response}");
        let mut bodies = Vec::new();
        for _ in 0..3 {
            bodies.push(collected.next().await.body);
        }
        assert_eq!(bodies, ["first", "one", "two"]);
        let (response, _) = ask(&request, Handler::Json, 2).await;
        assert!(
            response.starts_with("HTTP/1.1 503") && response.to_lowercase().contains("retry-after"),
            "{response}"
        );
    }

    #[tokio::test]
    async fn what_makes_no_sense_is_refused_with_the_reason() {
        let (response, _) = ask(&post("/", "[{]"), Handler::Json, 100).await;
        assert!(response.starts_with("HTTP/1.1 400") && response.contains("not JSON"), "{response}");
        let (response, _) = ask(&post("/", "12345"), Handler::Blob { bytes_max: 4 }, 100).await;
        assert!(response.starts_with("HTTP/1.1 413"), "{response}");
    }

    #[tokio::test]
    async fn a_page_of_another_site_sends_no_events() {
        let request = post("/", r#"[{"body":"one"}]"#).replace("Host: h", "Host: localhost\r\nOrigin: https://other.example");
        let (response, _) = ask(&request, Handler::Json, 100).await;
        assert!(
            response.starts_with("HTTP/1.1 403") && response.contains("allowedOrigins"),
            "{response}"
        );
    }

    #[tokio::test]
    async fn a_blob_is_one_event_with_the_parameters_as_headers() {
        let (response, mut collected) = ask(&post("/x?name=a%20b&n=1", "any\nthing"), Handler::Blob { bytes_max: 100 }, 100).await;
        assert!(response.starts_with("HTTP/1.1 200"), "{response}");
        collected.next().await;
        let event = collected.next().await;
        assert_eq!(
            (event.headers["name"].as_str(), event.headers["n"].as_str(), &event.body[..]),
            ("a b", "1", &b"any\nthing"[..])
        );
    }
}
