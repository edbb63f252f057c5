//! Asks the brokers that would remain whether they can acknowledge writes, and the stopping one for its backlog. Also responds.
//!
//! Every connection is new, as it would be after a change of leader: an old one outlasts a wrong address or password.

use std::time::Duration;

use dohle_balancer::can_stop::{Evidence, brokers_to_ask};
use dohle_client_core::Connection;
use dohle_metadata::image::ClusterImage;
use dohle_protocol::id::BrokerId;
use dohle_protocol::messages::describe_log_dirs::DescribeLogDirsRequest;
use dohle_protocol::node_report::{NodeQuestion, NodeReport, Readiness, UnwritableReplica, attach, attached};
use futures_util::future::join_all;
use tokio::time::timeout;

use crate::client::ControllerClient;
use crate::majority::{majority_timeout, reaches_majority};
use crate::peers::NodeConnections;

/// How long a broker has for its response.
fn response_timeout(controller: &ControllerClient) -> Duration {
    majority_timeout(controller.config.quorum_request_timeout())
}

/// How long a broker may test its connections, or watch its followers, before it responds.
pub fn measuring_time(controller: &ControllerClient) -> Duration {
    response_timeout(controller) / 2
}

pub(super) async fn collect(
    controller: &ControllerClient,
    image: &ClusterImage,
    stopping: BrokerId,
    unwritable: Vec<UnwritableReplica>,
) -> Evidence {
    let mut requests = Vec::new();
    for (id, peers) in brokers_to_ask(image, stopping) {
        let (peers, unwritable) = (Vec::from_iter(peers.iter().map(|peer| peer.0)), &unwritable);
        requests.push(Box::pin(async move {
            let response = match id.0 == controller.config.node_id {
                true => readiness(controller, image.broker(id)?.epoch, &peers, unwritable.clone()).await,
                false => {
                    let query = NodeQuestion {
                        readiness_with: peers,
                        ..NodeQuestion::default()
                    };
                    ask(controller, image, id, query).await?.readiness.pop()?
                }
            };
            Some((id, response))
        }));
    }
    // A broker that shares no ISR has nobody to hand over to.
    let has_peers = !requests.is_empty();
    let backlog = async {
        let query = NodeQuestion {
            with_backlog: true,
            ..NodeQuestion::default()
        };
        Some(
            Box::pin(ask(controller, image, has_peers.then_some(stopping)?, query))
                .await?
                .backlog_ms,
        )
    };
    let (responses, backlog_ms) = tokio::join!(join_all(requests), backlog);
    let mut evidence = Evidence::default();
    evidence.backlog_ms = backlog_ms.unwrap_or(0);
    for (id, response) in responses.into_iter().flatten() {
        evidence.add(id, response);
    }
    evidence
}

async fn ask(controller: &ControllerClient, image: &ClusterImage, id: BrokerId, query: NodeQuestion) -> Option<NodeReport> {
    let mut request = DescribeLogDirsRequest {
        topics: Some(Vec::new()),
        ..DescribeLogDirsRequest::default()
    };
    attach(&query, &mut request.unknown_tagged_fields).ok()?;
    let call = async { connect(controller, image, id).await?.call(&request).await.ok() };
    let response = timeout(response_timeout(controller), call).await.ok()??;
    attached::<NodeReport>(&response.unknown_tagged_fields).ok()?
}

/// Tests this broker's connections to the active controller and to `peers`.
pub async fn readiness(controller: &ControllerClient, broker_epoch: i64, peers: &[i32], unwritable: Vec<UnwritableReplica>) -> Readiness {
    let image = &*controller.quorum.image();
    let limit = measuring_time(controller);
    let mut ids = Vec::from_iter(image.brokers().iter().map(|broker| broker.id));
    ids.retain(|id| id.0 != controller.config.node_id && peers.contains(&id.0));
    let attempts = Vec::from_iter(ids.iter().map(|id| timeout(limit, connect(controller, image, *id))));
    let (connections, has_controller) = tokio::join!(join_all(attempts), timeout(limit, Box::pin(reaches_majority(controller))));
    let failed = ids
        .iter()
        .zip(connections)
        .filter(|(_, connection)| !matches!(connection, Ok(Some(_))));
    Readiness {
        broker_epoch,
        lacks_controller: has_controller != Ok(true),
        unreachable: failed.map(|(id, _)| id.0).collect(),
        unwritable,
        ..Readiness::default()
    }
}

async fn connect(controller: &ControllerClient, image: &ClusterImage, id: BrokerId) -> Option<Connection> {
    let config = &controller.config;
    let brokers = NodeConnections::new(config.node_id, config.outgoing.to_brokers.clone());
    let opened = Box::pin(brokers.open_broker(image, config, id)).await;
    opened
        .inspect_err(|error| tracing::debug!("can-stop: cannot connect to broker {id}: {error}"))
        .ok()
}
