//! The metrics port: serves `/metrics`, `/health` and `/ready` over HTTP if `metrics.listener` is set.
//!
//! It shares a thread with Raft and heartbeats. `/metrics` and `/can-stop` read the replicas, so the request threads compute them.

mod auth;
mod can_stop;
mod connections;
mod health;
mod readiness;
mod scram;

use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Extension, Router};
use dohle_controller_runtime::ControllerClient;
use dohle_network::{Authorizer, ListenError};
use dohle_node_config::config::Endpoint;
use dohle_replication_runtime::ReplicaNode;
use dohle_service::listener::bind_dual_stack;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::metrics_exporter::Exporter;
use crate::request_workers::RequestWorkers;
use auth::{HttpAuth, HttpPeer, Refusal};
use health::Health;

const OPENMETRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Binds the port, if one is configured.
pub(crate) async fn bind(endpoint: Option<Endpoint>) -> Result<Option<TcpListener>, ListenError> {
    let Some(endpoint) = endpoint else {
        return Ok(None);
    };
    let bound = async { bind_dual_stack(&*endpoint.socket_addresses()?).await };
    let failed = |source| ListenError {
        listener: "metrics.listener".to_string(),
        address: endpoint.to_string(),
        source,
    };
    bound.await.map(Some).map_err(failed)
}

#[derive(Clone)]
pub(crate) struct NodeParts {
    pub(crate) node: Arc<ReplicaNode>,
    pub(crate) metrics: Arc<Exporter>,
    pub(crate) controller: Arc<ControllerClient>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) workers: RequestWorkers,
}

struct Port {
    parts: NodeParts,
    auth: Arc<HttpAuth>,
    health: Health,
}

pub(crate) async fn serve(parts: NodeParts, listener: TcpListener, stop: CancellationToken) {
    let auth = Arc::new(HttpAuth::new(
        Arc::clone(&parts.node),
        Arc::clone(&parts.authorizer),
        Arc::clone(&parts.controller.audit),
    ));
    let port = Port {
        auth: Arc::clone(&auth),
        health: Health::new(Arc::clone(&parts.node), Arc::clone(&parts.controller), parts.workers.clone()),
        parts,
    };
    let router = Router::new()
        .route(
            "/can-stop",
            get(can_stop::get).layer(Extension(Arc::new(can_stop::LastCheck::default()))),
        )
        .route("/metrics", get(metrics))
        .route("/ready", get(ready))
        .route("/health", get(health))
        .with_state(Arc::new(port));
    stop.run_until_cancelled(connections::accept(listener, router, auth)).await;
}

async fn metrics(State(port): State<Arc<Port>>, Extension(peer): Extension<HttpPeer>, headers: HeaderMap) -> Response {
    match port.auth.admit(&peer, &headers).await {
        Ok(()) => {}
        Err(Refusal::Status(status)) => return refusal(status),
        Err(Refusal::Challenge(challenge)) => {
            return (StatusCode::UNAUTHORIZED, [(header::WWW_AUTHENTICATE, challenge.to_string())]).into_response();
        }
    }
    let scrape = Box::pin(Arc::clone(&port.parts.metrics).scrape());
    match port.parts.workers.run(scrape).await.flatten() {
        Some(text) => ([(header::CONTENT_TYPE, OPENMETRICS)], text).into_response(),
        None => (StatusCode::INTERNAL_SERVER_ERROR, "The metrics could not be written.\n").into_response(),
    }
}

async fn health(State(port): State<Arc<Port>>, Extension(peer): Extension<HttpPeer>, headers: HeaderMap) -> Response {
    report(&port, &peer, &headers, &port.health.check().await.problems).await
}

async fn ready(State(port): State<Arc<Port>>, Extension(peer): Extension<HttpPeer>, headers: HeaderMap) -> Response {
    let outcome = port.health.check().await;
    let mut problems: Vec<&str> = outcome.problems;
    problems.extend(outcome.backlog.as_deref());
    report(&port, &peer, &headers, &problems).await
}

/// Whether the peer gets the details of a health check. Load balancers do not authenticate, and get only the status.
async fn gets_details(port: &Port, peer: &HttpPeer, headers: &HeaderMap) -> bool {
    let has_credentials = port.auth.is_open() || peer.certified.is_some() || headers.contains_key(header::AUTHORIZATION);
    has_credentials && port.auth.admit(peer, headers).await.is_ok()
}

async fn report(port: &Port, peer: &HttpPeer, headers: &HeaderMap, problems: &[&str]) -> Response {
    let has_details = gets_details(port, peer, headers).await;
    let node = &port.parts.node;
    let (status, word) = match problems.is_empty() {
        true => (StatusCode::OK, "ok"),
        false => (StatusCode::SERVICE_UNAVAILABLE, "failed"),
    };
    let mut fields = vec![format!(r#""status":"{word}""#)];
    if has_details {
        fields.push(format!(r#""node_id":{}"#, node.config.node_id));
        fields.push(format!(r#""offline_log_dirs":{}"#, node.replicas.offline_directory_count()));
        fields.extend((!problems.is_empty()).then(|| format!(r#""problems":{}"#, serde_json::json!(problems))));
    }
    (
        status,
        [(header::CONTENT_TYPE, "application/json")],
        format!("{{{}}}\n", fields.join(",")),
    )
        .into_response()
}

fn refusal(status: StatusCode) -> Response {
    match status {
        StatusCode::UNAUTHORIZED => (status, [(header::WWW_AUTHENTICATE, r#"Basic realm="dohle""#)], "Unauthorized\n").into_response(),
        StatusCode::BAD_REQUEST => (status, "Metrics are served by https://.\n").into_response(),
        _ => (status, "Metrics are for users who may describe the cluster.\n").into_response(),
    }
}
