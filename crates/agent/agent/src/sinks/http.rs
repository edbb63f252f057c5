//! `http`: each event is posted to a server.
//!
//! An answer of 2xx means that the server has it. Others are waited out, but for those that say that this very event is wrong (400, 411, 413, 414,
//! 415, 422): it is refused. `rollback.CODE=false` turns retries off: where Flume would drop the event, it becomes a dead letter.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use hyper::header::{ACCEPT, HeaderValue};
use hyper::{Method, StatusCode};

use super::http_client::HttpClient;
use crate::event::Taken;
use crate::failure::Failure;
use crate::settings::Settings;
use crate::sink::{Delivered, Sink};

/// What an answer means if nothing else is configured.
const REFUSALS: [u16; 6] = [400, 411, 413, 414, 415, 422];

/// Statuses that no event causes.
const OUTAGES: [u16; 5] = [401, 407, 408, 429, 503];

struct Http {
    client: HttpClient,
    content_type: String,
    /// By status (`404`) or class (`4XX`): whether the event is sent again.
    sends_again: BTreeMap<String, bool>,
    /// Statuses that count as a delivery if they are not retried, such as 409 for an event that the server has already.
    counts_as_delivered: BTreeSet<u16>,
}

pub(super) fn make(settings: &mut Settings) -> Option<Box<dyn Sink>> {
    let endpoint = settings.text_or("endpoint", "");
    let mut client = if is_one_url(&endpoint) {
        HttpClient::of_names(settings, "endpoint", &[endpoint], 80, 5_000)
    } else {
        HttpClient::read(settings, "endpoint", 80, 5_000)
    };
    match HeaderValue::try_from(settings.text_or("acceptHeader", "text/plain").into_bytes()) {
        Ok(accepted) => {
            client.headers.insert(ACCEPT, accepted);
        }
        Err(error) => settings.refuse("acceptHeader", error),
    }
    let rollbacks = settings.group("rollback.");
    let mut sends_again = BTreeMap::new();
    for status in rollbacks.keys() {
        let value = settings.flag(&format!("rollback.{status}"), true);
        sends_again.insert(status.to_ascii_uppercase(), value);
    }
    // Flume's default sends an event again though the server has taken it: only what is written counts.
    if !settings.flag("defaultRollback", true) {
        for class in 1..=5 {
            sends_again.entry(format!("{class}XX")).or_insert(false);
        }
    }
    // How long it is waited is not for the configuration to say.
    settings.group("backoff.");
    let mut counts_as_delivered = BTreeSet::new();
    for status in settings.group("incrementMetrics.").keys() {
        // A class does not count: the example in Flume's user guide has `incrementMetrics.4XX=true`, which would hide every rejection.
        if settings.flag(&format!("incrementMetrics.{status}"), false) {
            counts_as_delivered.extend(status.parse::<u16>());
        }
    }
    for key in ["defaultBackoff", "defaultIncrementMetrics"] {
        settings.optional(key);
    }
    Some(Box::new(Http {
        client,
        content_type: settings.text_or("contentTypeHeader", "text/plain"),
        sends_again,
        counts_as_delivered,
    }))
}

/// Whether the text is a single URL with a path, whose commas therefore do not separate servers.
fn is_one_url(text: &str) -> bool {
    let rest = text.strip_prefix("http://").or_else(|| text.strip_prefix("https://"));
    rest.and_then(|rest| rest.split_once('/'))
        .is_some_and(|(authority, path)| !authority.contains([',', ' ']) && !path.contains("://") && !path.contains(' '))
}

impl Sink for Http {
    fn probe(&mut self) -> BoxFuture<'_, Result<String, Failure>> {
        Box::pin(async move {
            let mut responses = Vec::new();
            for mut client in self.client.for_each_server() {
                let response = client.send(&Method::OPTIONS, "", &self.content_type, Bytes::new()).await?;
                let text = format!("{} responds to OPTIONS with {}", client.server().host(), response.status);
                if matches!(response.status.as_u16(), 401 | 403 | 407 | 500 | 502..) {
                    return Err(Failure::new(text));
                }
                responses.push(text);
            }
            Ok(format!("{}; permission to POST is not checked", responses.join(", ")))
        })
    }

    fn deliver<'a>(&'a mut self, batch: &'a [Taken]) -> BoxFuture<'a, Result<Delivered, Failure>> {
        Box::pin(async move {
            let mut delivered = Delivered::all();
            for (index, taken) in batch.iter().enumerate() {
                let rest = || delivered.undelivered().chain(index..batch.len());
                let sent = self
                    .client
                    .send(&Method::POST, "", &self.content_type, taken.event.body.clone())
                    .await;
                // A server may also crash or hang on an event.
                let response = sent.map_err(|failure| failure.suspecting(rest()))?;
                // Flume passes over empty events, so its receivers may fail on one. A blank line must not block the sink.
                let fails_on_empty = taken.event.body.is_empty() && response.status == StatusCode::INTERNAL_SERVER_ERROR;
                let is_refused = REFUSALS.contains(&response.status.as_u16()) || fails_on_empty;
                match configured(&self.sends_again, response.status) {
                    Some(false) if self.is_delivery(response.status) => {}
                    None if response.status.is_success() => {}
                    retries if retries.map_or(is_refused, |retries| !retries) => {
                        delivered.refused.push((index, response.summary()));
                    }
                    _ => {
                        let failure = Failure::new(format!("the server responded with {}", response.summary()));
                        return Err(if OUTAGES.contains(&response.status.as_u16()) {
                            failure.leaving(rest())
                        } else {
                            failure.suspecting(rest())
                        });
                    }
                }
            }
            Ok(delivered)
        })
    }
}

impl Http {
    /// Whether a response that is not retried means that the server has the event. 303 follows a POST that was processed, whereas 302 may
    /// lead to a login page or to HTTPS.
    fn is_delivery(&self, status: StatusCode) -> bool {
        status.is_success() || status == StatusCode::SEE_OTHER || self.counts_as_delivered.contains(&status.as_u16())
    }
}

/// The value for this status, or for its class.
fn configured(values: &BTreeMap<String, bool>, status: StatusCode) -> Option<bool> {
    let class = format!("{}XX", status.as_u16() / 100);
    values.get(status.as_str()).or_else(|| values.get(&class)).copied()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sinks::test_server::{Responder, batch, serve, serve_with_headers};

    #[tokio::test]
    async fn each_event_is_posted_until_the_server_has_it() {
        let responder: Responder = |number, body| match (number, body) {
            (1, _) => (500, "not now".to_owned()),
            (_, "bad") => (422, "what?".to_owned()),
            (_, "odd") => (404, String::new()),
            (_, "known") => (409, String::new()),
            _ => (200, String::new()),
        };
        let (address, asked) = serve(responder).await;
        let endpoint = format!("http://{address}/events/?x=1,2/");
        let pairs = [
            ("endpoint", endpoint.as_str()),
            ("rollback.404", "false"),
            ("rollback.409", "false"),
            ("incrementMetrics.409", "true"),
        ];
        let mut settings = Settings::of_pairs("a1.sinks.k1", &pairs);
        let mut sink = make(&mut settings).unwrap();
        assert_eq!(settings.finish(), []);
        let events = batch(&["one", "two", "", "bad", "odd", "known"]);
        let failure = sink.deliver(&events).await.unwrap_err();
        assert!(failure.to_string().contains("500"));
        assert_eq!(failure.undelivered(events.len()), [1, 2, 3, 4, 5]);
        assert_eq!(
            sink.deliver(&events[1..]).await.unwrap().refused,
            [(2, "422 Unprocessable Entity what?".to_owned()), (3, "404 Not Found".to_owned())]
        );
        let bodies: Vec<String> = asked.lock().iter().map(|(_, body)| body.clone()).collect();
        assert_eq!(bodies, ["one", "two", "two", "", "bad", "odd", "known"]);
        assert_eq!(asked.lock()[0].0, "POST /events/?x=1,2/");
    }

    #[tokio::test]
    async fn an_empty_event_is_sent_and_does_not_block_a_server_that_fails_on_it() {
        let (address, _, headers) = serve_with_headers(|_, _| (500, String::new())).await;
        let mut sink = make(&mut Settings::of_pairs("a1.sinks.k1", &[("endpoint", &address)])).unwrap();
        assert_eq!(sink.deliver(&batch(&[""])).await.unwrap().refused.len(), 1);
        assert_eq!(headers.lock()["content-length"], "0");
    }

    #[tokio::test]
    async fn a_header_may_have_text_outside_ascii() {
        let (address, _, headers) = serve_with_headers(|_, _| (200, String::new())).await;
        let media_type = "text/plain; site=Zürich";
        let pairs = [
            ("endpoint", &*address),
            ("acceptHeader", media_type),
            ("contentTypeHeader", media_type),
        ];
        let mut settings = Settings::of_pairs("a1.sinks.k1", &pairs);
        let mut sink = make(&mut settings).unwrap();
        assert_eq!(settings.finish(), []);
        sink.deliver(&batch(&["one"])).await.unwrap();
        for name in ["accept", "content-type"] {
            assert_eq!(headers.lock()[name].as_bytes(), media_type.as_bytes());
        }
    }

    #[tokio::test]
    async fn overload_is_never_blamed_on_an_event() {
        let (address, _) = serve(|_, body| (body.parse().unwrap(), String::new())).await;
        let mut sink = make(&mut Settings::of_pairs("a1.sinks.k1", &[("endpoint", &address)])).unwrap();
        for (status, is_suspicious) in [("408", false), ("429", false), ("503", false), ("500", true)] {
            let failure = sink.deliver(&batch(&["200", status, "200"])).await.unwrap_err();
            assert_eq!(
                (failure.is_suspicious(), failure.undelivered(3)),
                (is_suspicious, vec![1, 2]),
                "{status}"
            );
        }
    }

    #[tokio::test]
    async fn a_rejection_without_rollback_is_never_dropped() {
        let (address, _) = serve(|_, body| (body.parse().unwrap(), String::new())).await;
        let pairs = [
            ("endpoint", address.as_str()),
            ("rollback.3XX", "false"),
            ("rollback.4XX", "false"),
            ("incrementMetrics.4XX", "true"),
        ];
        let mut sink = make(&mut Settings::of_pairs("a1.sinks.k1", &pairs)).unwrap();
        let delivered = sink.deliver(&batch(&["200", "303", "302", "400", "429"])).await.unwrap();
        assert_eq!(delivered.refused.iter().map(|(index, _)| *index).collect::<Vec<_>>(), [2, 3, 4]);
    }

    #[tokio::test]
    async fn a_comma_in_the_path_does_not_split_the_endpoint() {
        let (address, asked) = serve(|_, _| (200, String::new())).await;
        let endpoint = format!("http://{address}/tag/a,b/");
        let mut sink = make(&mut Settings::of_pairs("a1.sinks.k1", &[("endpoint", &endpoint)])).unwrap();
        assert_eq!(sink.deliver(&batch(&["one"])).await.unwrap(), Delivered::all());
        assert_eq!(asked.lock()[0].0, "POST /tag/a,b/");
        for list in ["http://a/x,http://b/x", "http://a,b/x", "http://a/x b/x", "a/x,b/x"] {
            assert!(!is_one_url(list), "{list}");
        }
    }
}
