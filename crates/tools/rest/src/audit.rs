//! Audit records of the REST proxy and the console: who has authenticated, and who has asked for a change, from which address.
//!
//! A broker also records the Kafka request that makes a change, with its values. It sees only the address of this process.

use std::sync::{Arc, OnceLock, Weak};

use axum::Extension;
use axum::extract::{MatchedPath, Request, State};
use axum::http::HeaderMap;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use dohle_audit::{Change, Event, Kind, Outcome, Pending, Source};
use dohle_auth::HttpCredentials;
use serde_json::Value;

use crate::authentication::{Proof, Session};
use crate::caller::Peer;
use crate::error::RestError;
use crate::limits::AUDITED_BODY_BYTES_MAX;
use crate::proxy::Proxy;

/// The routes that change nothing, or only write records, although their method is not GET. Any other such route is recorded.
const NOT_ADMINISTRATIVE: [&str; 8] = [
    "/v3/clusters/{cluster}/topics/{topic}/records",
    "/v3/clusters/{cluster}/topics/{topic}/records:batch",
    "/api/change/cancel",
    "/api/change/preview",
    "/api/download",
    "/api/messages",
    "/api/records/encode",
    "/api/records/spread",
];

/// The members of a body that identify what is changed. Values, passwords and schemas are never among them.
const IDENTIFYING_MEMBERS: [&str; 22] = [
    "broker",
    "change",
    "configs",
    "data",
    "entity",
    "group",
    "host",
    "job",
    "kind",
    "name",
    "operation",
    "partition",
    "pattern_type",
    "permission",
    "principal",
    "resource_name",
    "resource_type",
    "subject",
    "topic",
    "topic_name",
    "transactional_id",
    "user",
];

/// Receives the identifying members of a request's body when that is read.
#[derive(Clone, Default)]
pub(crate) struct BodySummary(Arc<OnceLock<Value>>);

impl BodySummary {
    pub(crate) fn fill(&self, body: &[u8]) {
        if body.len() <= AUDITED_BODY_BYTES_MAX
            && let Ok(mut value @ Value::Object(_)) = serde_json::from_slice::<Value>(body)
        {
            retain_identifying(&mut value);
            let _ = self.0.set(value);
        }
    }
}

fn retain_identifying(value: &mut Value) {
    match value {
        Value::Object(members) => {
            members.retain(|key, _| key == "validate_only" || IDENTIFYING_MEMBERS.contains(&key.as_str()));
            members.values_mut().for_each(retain_identifying);
        }
        Value::Array(items) => items.iter_mut().for_each(retain_identifying),
        _ => {}
    }
}

/// What a response's status does not show. A handler puts it into the response's extensions.
#[derive(Clone)]
pub(crate) enum Reported {
    /// The request has made no administrative change, and is not recorded.
    Validation,
    /// The first of the errors that the body lists.
    Error { status: u16, message: String, is_partial: bool },
}

impl Reported {
    /// `is_partial`: other parts of the request have succeeded.
    pub(crate) fn error(error: &RestError, is_partial: bool) -> Reported {
        Reported::Error {
            status: error.status().as_u16(),
            message: error.message().to_owned(),
            is_partial,
        }
    }

    pub(crate) fn attach(self, response: impl IntoResponse) -> Response {
        let mut response = response.into_response();
        response.extensions_mut().insert(self);
        response
    }
}

fn set_outcome(changes: &mut Vec<Change>, response: &Response) {
    match response.extensions().get::<Reported>() {
        None => changes[0].set_status(response.status().as_u16()),
        Some(Reported::Validation) => changes.clear(),
        Some(Reported::Error {
            status,
            message,
            is_partial,
        }) => {
            changes[0].set_status(*status);
            changes[0].message.clone_from(message);
            if *is_partial {
                changes[0].outcome = Outcome::Partial;
            }
        }
    }
}

/// Adds the body's summary before the change is recorded, also if the client disconnects.
struct HttpChange {
    pending: Pending,
    body: BodySummary,
}

impl Drop for HttpChange {
    fn drop(&mut self) {
        if let Some(change) = self.pending.changes.first_mut() {
            change.details = self.body.0.get().cloned().unwrap_or_default();
        }
    }
}

/// Middleware for the console and API version 3; version 2 only produces and consumes. It runs after authentication.
pub(crate) async fn record_changes(
    State(proxy): State<Arc<Proxy>>,
    Extension(peer): Extension<Arc<Peer>>,
    mut request: Request,
    next: Next,
) -> Response {
    let route = request.extensions().get::<MatchedPath>().map(MatchedPath::as_str);
    let is_administrative = |route: &&str| !NOT_ADMINISTRATIVE.contains(route);
    let Some(route) = route.filter(|_| !request.method().is_safe()).filter(is_administrative) else {
        return next.run(request).await;
    };
    let principal = principal(match request.extensions().get::<Arc<Session>>() {
        Some(session) => session.user_name.clone(),
        None => peer.certificate.as_ref().and_then(|proof| proof.as_ref().ok()?.user_name(None)),
    });
    let target = request.uri().path_and_query().map_or("", |target| target.as_str());
    let changes = vec![Change::new("path", target, Value::Null)];
    let operation = format!("{} {route}", request.method());
    let mut change = HttpChange {
        pending: Pending::new(&proxy.config.audit, source(&proxy, &peer, &principal), &operation, changes),
        body: BodySummary::default(),
    };
    // A client without any permission can cause unknown outcomes by disconnecting.
    change.pending.counts_unknown = true;
    request.extensions_mut().insert(change.body.clone());
    let response = next.run(request).await;
    set_outcome(&mut change.pending.changes, &response);
    response
}

/// Records a session's first request on a connection.
pub(crate) fn on_authenticated(proxy: &Proxy, (peer, headers): (&Peer, &HeaderMap), session: &Arc<Session>) {
    let previous: Weak<Session> = std::mem::replace(&mut *peer.audited_session.lock(), Arc::downgrade(session));
    if previous.as_ptr() == Arc::as_ptr(session) {
        return;
    }
    let method = match &session.proof {
        Proof::Header(HttpCredentials::Basic { .. }) => "Basic",
        Proof::Header(HttpCredentials::Bearer(_)) => "Bearer",
        Proof::Certificate { .. } => "TLS",
    };
    record_authentication(proxy, (peer, headers), session.user_name.clone(), method);
}

/// `operation` is the method, or `Logout`. Behind a gateway, only its `X-Forwarded-For` has the user's address.
pub(crate) fn record_authentication(proxy: &Proxy, (peer, headers): (&Peer, &HeaderMap), user: Option<String>, operation: &str) {
    let principal = principal(user);
    let forwarded = headers.get("x-forwarded-for").and_then(|value| value.to_str().ok());
    proxy.config.audit.count(&Event {
        details: &forwarded.map_or(Value::Null, |addresses| serde_json::json!({"forwarded_for": addresses})),
        ..Event::new(Kind::Authentication, source(proxy, peer, &principal), operation, Outcome::Success)
    });
}

fn principal(name: Option<String>) -> String {
    format!("User:{}", name.unwrap_or_else(|| "ANONYMOUS".to_owned()))
}

fn source<'a>(proxy: &Proxy, peer: &Peer, principal: &'a str) -> Source<'a> {
    Source {
        interface: proxy.config.interface,
        principal,
        address: peer.address.ip(),
        client_id: "",
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_summary_has_names_and_no_values() {
        let summary = BodySummary::default();
        summary.fill(br#"{"user":"a","password":"secret","data":[{"name":"ssl.key.password","value":"secret"}]}"#);
        assert_eq!(summary.0.get(), Some(&json!({"user": "a", "data": [{"name": "ssl.key.password"}]})));
    }

    #[test]
    fn a_handlers_report_overrides_the_status() {
        let outcome = |response: Response| {
            let mut changes = vec![Change::new("path", "/", Value::Null)];
            set_outcome(&mut changes, &response);
            changes.first().map(|change| change.outcome)
        };
        let error = RestError::forbidden("no");
        assert_eq!(outcome("[]".into_response()), Some(Outcome::Success));
        assert_eq!(outcome(Reported::error(&error, false).attach("[]")), Some(Outcome::Denied));
        assert_eq!(outcome(Reported::error(&error, true).attach("[]")), Some(Outcome::Partial));
        assert_eq!(outcome(Reported::Validation.attach(error)), None);
    }
}
