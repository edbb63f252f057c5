//! `/can-stop`: whether this node can stop now without blocking writes or the metadata quorum.

use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use dohle_controller_client::can_stop::blockers;
use dohle_controller_client::limits::CONTROLLER_RETRY;
use serde_json::json;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

use super::Port;
use super::auth::HttpPeer;

/// When the last check began, and its reasons if it was completed. Callers need no authentication, so checks are shared and spaced out.
#[derive(Default)]
pub(super) struct LastCheck(Mutex<Option<(Instant, Option<Vec<String>>)>>);

impl LastCheck {
    /// The outcome of a check that began after this call.
    async fn reasons(&self, port: &Port) -> Vec<String> {
        let asked = Instant::now();
        let mut last = self.0.lock().await;
        match &*last {
            Some((began, Some(reasons))) if *began > asked => return reasons.clone(),
            Some((began, _)) => sleep_until(*began + CONTROLLER_RETRY).await,
            None => {}
        }
        let (_, outcome) = last.insert((Instant::now(), None));
        let reasons = match blockers(&port.parts.controller, port.parts.node.config.node_id).await {
            Ok(blockers) => blockers.into_iter().map(|blocker| blocker.message).collect(),
            Err(refusal) => vec![refusal.message],
        };
        outcome.insert(reasons).clone()
    }
}

pub(super) async fn get(
    State(port): State<Arc<Port>>,
    Extension(last): Extension<Arc<LastCheck>>,
    Extension(peer): Extension<HttpPeer>,
    headers: HeaderMap,
) -> Response {
    let reasons = last.reasons(&port).await;
    let mut body = json!({"can_stop": reasons.is_empty()});
    if !reasons.is_empty() && super::gets_details(&port, &peer, &headers).await {
        body["reasons"] = json!(reasons);
    }
    let status = if reasons.is_empty() {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    (status, [(header::CONTENT_TYPE, "application/json")], format!("{body}\n")).into_response()
}
