//! The routes of the web console: its page, and the endpoints that it needs beyond API version 3.
//!
//! The page is the folder `page` of this crate. Its routes below `/api` are for it alone, and change with it. Only sessions
//! and the results of the latest changes are stored between requests, so a console that nobody looks at does no work.

use std::sync::Arc;

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use axum::routing::{get, post};
use axum::{Router, middleware};
use serde_json::json;

use crate::caller;
use crate::endpoints::boxed;
use crate::error::RestError;
use crate::proxy::Proxy;
use crate::response::json;

mod balancer;
mod change;
mod cluster;
mod decoding;
mod diagnosis;
mod download;
mod files;
mod group_list;
mod groups;
mod guard;
mod gzip;
mod history;
mod messages;
mod mirrors;
mod preview;
mod records;
mod replication;
mod scan;
mod schemas;
mod search;
mod security;
mod sign_in;
mod status;
mod topic_schemas;
mod topics;
mod traffic;
mod transactions;
mod uploads;
mod validation;

pub(crate) use change::Attempts;
pub(crate) use group_list::GroupListings;
pub(crate) use guard::Hosts;

/// `v3`: the routes of version 3, by which the page reads configurations and ACLs.
pub(crate) fn router(proxy: &Arc<Proxy>, v3: Router<Arc<Proxy>>) -> Router {
    let own = Router::new()
        .route("/api/cluster", get(boxed(cluster::brokers)))
        .route("/api/health", get(boxed(cluster::health)))
        .route("/api/quorum", get(boxed(cluster::quorum)))
        .route("/api/balancer", get(boxed(balancer::get)))
        .route("/api/change/preview", post(boxed(change::preview)))
        .route("/api/change/apply", post(boxed(change::apply)))
        .route("/api/change/cancel", post(boxed(change::cancel)))
        .route("/api/disks", get(boxed(cluster::disks)))
        .route("/api/status", get(boxed(status::get)))
        .route("/api/stalls", get(boxed(diagnosis::stalls)))
        .route("/api/explain", get(boxed(diagnosis::explain)))
        .route("/api/topics", get(boxed(topics::list)))
        .route("/api/sizes", get(boxed(topics::sizes)))
        .route("/api/topic", get(boxed(topics::get)))
        .route("/api/topic/validation", get(boxed(validation::get)))
        .route("/api/topic/schemas", get(boxed(topic_schemas::encodings)))
        .route("/api/records/encode", post(boxed(topic_schemas::encode)))
        .route("/api/records/spread", post(boxed(records::spread)))
        .route("/api/headers", get(boxed(messages::headers)))
        .route("/api/messages", post(boxed(messages::find)))
        .route("/api/groups", get(boxed(group_list::get)))
        .route("/api/group", get(boxed(groups::get)))
        .route("/api/group/resets", get(boxed(change::list_resets)))
        .route("/api/group/history", get(boxed(history::get)))
        .route("/api/schemas", get(boxed(schemas::list)))
        .route("/api/subject", get(boxed(schemas::subject)))
        .route("/api/schema", get(boxed(schemas::version)))
        .route("/api/schema/of", get(boxed(topic_schemas::of_record)))
        .route("/api/compatibility", get(boxed(schemas::default_level)))
        .route("/api/identity", get(boxed(security::identity)))
        .route("/api/acl-findings", get(boxed(change::acl_findings)))
        .route("/api/users", get(boxed(security::users)))
        .route("/api/quotas", get(boxed(security::quotas)))
        .route("/api/mirrors", get(boxed(mirrors::list)))
        .route("/api/transactions", get(boxed(transactions::list)))
        .route("/api/traffic", get(boxed(traffic::get)))
        .route("/api/uploads", get(boxed(uploads::get)))
        .layer(middleware::from_fn(gzip::compress));
    let mut calls = own
        .route("/api/bytes", get(boxed(messages::bytes)))
        .route("/api/download", post(boxed(download::stream)))
        .merge(v3);
    if proxy.config.is_read_only {
        calls = calls.route_layer(middleware::from_fn(guard::only_reads));
    }
    calls = calls.route_layer(middleware::from_fn_with_state(proxy.clone(), crate::audit::record_changes));
    if proxy.config.authentication.is_some() {
        calls = calls.route_layer(middleware::from_fn_with_state(proxy.clone(), caller::admit));
    }
    calls
        .route("/api/about", get(boxed(about)))
        .merge(sign_in::routes())
        .route_layer(middleware::from_fn(guard::only_from_page))
        .merge(files::routes().layer(middleware::from_fn(gzip::compress)))
        .fallback(async || RestError::http(StatusCode::NOT_FOUND))
        .layer(middleware::from_fn_with_state(proxy.clone(), guard::confine))
        .with_state(proxy.clone())
}

/// What the page must know before anybody has logged in.
async fn about(State(proxy): State<Arc<Proxy>>) -> Response {
    let authentication = proxy.config.authentication.as_ref();
    json(&json!({
        "passwords": authentication.is_some_and(|authentication| !authentication.password_mechanisms.is_empty()),
        "tokens": authentication.is_some_and(|authentication| authentication.user_claim.is_some()),
        "oidc_url": proxy.config.oidc.as_ref().map(|oidc| &oidc.redirect_url),
    }))
}
