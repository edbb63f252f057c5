//! The HTTP port for operators: `/metrics` and `/health`. Closed unless `metrics.listener` is set.

mod connections;
mod door;
mod health;

use std::path::Path;
use std::sync::Arc;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Extension, Router};
use dohle_metadata::image::ClusterImage;
use dohle_storage::PartitionLog;
use futures_util::future::join_all;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::clock;
use crate::cluster::controller_client::ControllerClient;
use crate::config::NodeConfig;
use crate::coordinator;
use crate::coordinator::group_coordinator::GroupCoordinator;
use crate::coordinator::transaction_coordinator::TransactionCoordinator;
use crate::limits;
use crate::metadata_applier::assignments::Assignments;
use crate::metrics::node::{NodeGauges, Room};
use crate::metrics::open_transactions::{OldestTransaction, OpenTransactionGauges};
use crate::metrics::replication::ReplicationGauges;
use crate::metrics::traffic::Amounts;
use crate::metrics::{Gauges, TopicGauges};
use crate::net::listener::ListenError;
use crate::replica::cell::Cell;
use crate::replica::replica_node::ReplicaNode;
use crate::rights::Rights;
use door::{Door, Visitor};
use health::Health;

const OPENMETRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// The port, if there is to be one.
pub(crate) async fn bind(config: &NodeConfig) -> Result<Option<TcpListener>, ListenError> {
    let Some(endpoint) = &config.metrics_listener else {
        return Ok(None);
    };
    let bound = async { TcpListener::bind(&*endpoint.socket_addresses()?).await };
    let failed = |source| ListenError {
        listener: "metrics.listener".to_string(),
        address: endpoint.to_string(),
        source,
    };
    bound.await.map(Some).map_err(failed)
}

/// What there is to show.
#[derive(Clone)]
pub(crate) struct Shown {
    pub(crate) node: Arc<ReplicaNode>,
    pub(crate) groups: Arc<GroupCoordinator>,
    pub(crate) transactions: Arc<TransactionCoordinator>,
    pub(crate) controller: Arc<ControllerClient>,
    pub(crate) rights: Arc<Rights>,
}

/// What all requests share.
struct Port {
    shown: Shown,
    door: Arc<Door>,
    health: Health,
    scraping: Arc<tokio::sync::Mutex<()>>,
}

/// Serves until `stop`.
pub(crate) async fn serve(shown: Shown, listener: TcpListener, stop: CancellationToken) {
    let door = Arc::new(Door::new(Arc::clone(&shown.node), Arc::clone(&shown.rights)));
    let port = Port {
        door: Arc::clone(&door),
        health: Health::new(Arc::clone(&shown.node), Arc::clone(&shown.controller)),
        scraping: Arc::default(),
        shown,
    };
    let router = Router::new()
        .route("/metrics", get(metrics))
        .route("/health", get(health))
        .with_state(Arc::new(port));
    stop.run_until_cancelled(connections::accept(listener, router, door)).await;
}

async fn metrics(State(port): State<Arc<Port>>, Extension(visitor): Extension<Visitor>, headers: HeaderMap) -> Response {
    if let Err(status) = port.door.admit(&visitor, &headers).await {
        return refusal(status);
    }
    let rooms = rooms(&port.shown.node).await;
    // Scrapes hold one thread, however many ask.
    let turn = Arc::clone(&port.scraping).lock_owned().await;
    let rendered = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        port.shown.node.metrics.render(&gauges(&port.shown, rooms))
    });
    match rendered.await {
        Ok(Ok(text)) => ([(header::CONTENT_TYPE, OPENMETRICS)], text).into_response(),
        Ok(Err(_)) | Err(_) => (StatusCode::INTERNAL_SERVER_ERROR, "The metrics could not be written.\n").into_response(),
    }
}

/// Load balancers have no login. They get the status, and none of the details.
async fn health(State(port): State<Arc<Port>>, Extension(visitor): Extension<Visitor>, headers: HeaderMap) -> Response {
    let has_details = port.door.is_open() || visitor.certified.is_some() || headers.contains_key(header::AUTHORIZATION);
    let has_details = has_details && port.door.admit(&visitor, &headers).await.is_ok();
    let (node, problems) = (&port.shown.node, port.health.problems().await);
    let (status, word) = match problems.is_empty() {
        true => (StatusCode::OK, "ok"),
        false => (StatusCode::SERVICE_UNAVAILABLE, "failed"),
    };
    let mut fields = vec![format!(r#""status":"{word}""#)];
    if has_details {
        fields.push(format!(r#""node_id":{}"#, node.config.node_id));
        fields.push(format!(r#""offline_log_dirs":{}"#, offline_directories(node)));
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

fn offline_directories(node: &ReplicaNode) -> usize {
    let failed = node
        .replicas
        .directories()
        .iter()
        .filter(|directory| directory.is_offline())
        .count();
    failed + node.replicas.missing_directories().len()
}

/// Of the directories that are online and answer in time.
async fn rooms(node: &ReplicaNode) -> Vec<Room> {
    let online = node.replicas.directories().iter().filter(|directory| !directory.is_offline());
    let asked: Vec<_> = online.map(|directory| room(node, directory.path())).collect();
    join_all(asked).await.into_iter().flatten().collect()
}

async fn room(node: &ReplicaNode, path: &Path) -> Option<Room> {
    let volume = node.volumes.of(path).await?;
    Some(Room {
        path: std::path::absolute(path).ok()?.display().to_string(),
        free_bytes: volume.usable_bytes,
        total_bytes: volume.total_bytes,
    })
}

fn gauges(shown: &Shown, rooms: Vec<Room>) -> Gauges {
    let node = &shown.node;
    let image = node.quorum.image();
    let assignments = Assignments::new(&image, &node.config);
    let mut gauges = Gauges {
        node: node_gauges(node, rooms),
        offline_log_dirs: offline_directories(node),
        groups: coordinator::gauges::of_groups(&shown.groups),
        transactions: coordinator::gauges::of_transactions(&shown.transactions),
        replication: replication_gauges(node, &image, &assignments),
        ..Gauges::default()
    };
    for topic in node.replicas.topics() {
        gauges.partitions += topic.cells().count();
        let mut news = Amounts::default();
        for cell in topic.cells() {
            cell.traffic.add_news_to(&mut news);
            gauges.cleaner.dirty_ratio_max = gauges.cleaner.dirty_ratio_max.max(cell.dirty_ratio());
            gauges.cleaner.uncleanable_partitions += usize::from(cell.is_uncleanable());
            gauges.damaged_partitions += usize::from(cell.has_damage());
            add_oldest_transaction(&mut gauges.open_transactions, cell);
        }
        gauges.topics.push(TopicGauges {
            log_bytes: topic.cells().map(|cell| cell.inspect(PartitionLog::size_in_bytes)).sum(),
            flush_policy: assignments.flush_policy(&topic.name).name(),
            topic: topic.name.to_string(),
            news,
        });
    }
    gauges
}

fn node_gauges(node: &ReplicaNode, rooms: Vec<Room>) -> NodeGauges {
    let (metadata, quorum) = (node.quorum.version(), node.quorum.status());
    let brokers = |is_fenced| metadata.image.brokers().iter().filter(|broker| broker.fenced == is_fenced).count();
    NodeGauges {
        cluster_id: metadata.image.cluster_id().unwrap_or_default().to_owned(),
        node_id: node.config.node_id,
        roles: match (node.config.roles.broker, node.config.roles.controller) {
            (true, true) => "broker,controller",
            (true, false) => "broker",
            (false, _) => "controller",
        },
        is_active_controller: quorum.leader == Some(node.config.node_id as u64),
        controller_epoch: quorum.leader_epoch.0,
        metadata_offset: metadata.offset.0,
        brokers_in_service: brokers(false),
        brokers_fenced: brokers(true),
        rooms,
    }
}

fn add_oldest_transaction(gauges: &mut OpenTransactionGauges, cell: &Cell) {
    let Some(open_for_ms) = cell.oldest_transaction_ms(clock::now_ms()) else {
        return;
    };
    if gauges.oldest.len() >= limits::OPEN_TRANSACTIONS_PER_SCRAPE_MAX {
        gauges.left_out += 1;
        return;
    }
    gauges.oldest.push(OldestTransaction {
        topic: cell.topic.to_string(),
        partition: cell.partition.0,
        open_for_ms,
    });
}

fn replication_gauges(node: &ReplicaNode, image: &ClusterImage, assignments: &Assignments<'_>) -> ReplicationGauges {
    let mut gauges = ReplicationGauges::default();
    for topic in image.topics().iter() {
        let isr_min = assignments.min_insync_replicas(&topic.name);
        for partition in topic.partitions.values() {
            let (in_sync, replicas) = (partition.isr.len(), partition.replicas.len());
            gauges.leaderless += usize::from(partition.leader.is_none());
            if partition.leader == node.services.me {
                gauges.led += 1;
                gauges.under_replicated += usize::from(in_sync < replicas);
                gauges.under_min_isr += usize::from(in_sync < isr_min.min(replicas));
            }
        }
    }
    gauges
}
