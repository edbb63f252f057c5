//! Probes other brokers for the balancer, with the address and the credentials that a replica fetcher would use.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dohle_client_core::{ClientError, Connection, ConnectionConfig};
use dohle_metadata::image::ClusterImage;
use dohle_metadata::image::brokers::BrokerImage;
use dohle_node::connect_to_broker;
use dohle_protocol::id::BrokerId;
use dohle_protocol::messages::api_versions::ApiVersionsRequest;
use dohle_protocol::messages::report_load::Probe;
use dohle_service::system;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

use crate::fetcher::request::connection_config;
use crate::limits::{PROBE_CONNECTION_AGE_MAX, PROBE_TIMEOUT, PROBE_WAIT, PROBED_NEIGHBOURS};
use crate::replica_node::ReplicaNode;

/// A broker id and the epoch of its registration.
type Registration = (BrokerId, i64);

#[derive(Default)]
pub struct Prober {
    peers: BTreeMap<Registration, Peer>,
    running: JoinSet<(Registration, Peer)>,
}

#[derive(Default)]
struct Peer {
    is_being_probed: bool,
    outcome: Option<Probe>,
    /// An open connection, and when it was opened.
    connection: Option<(Connection, Instant)>,
}

impl Prober {
    /// Probes this broker's share of the others, and returns the latest outcomes.
    pub async fn probe(&mut self, node: &Arc<ReplicaNode>) -> Vec<Probe> {
        while let Some(Ok((registration, peer))) = self.running.try_join_next() {
            self.peers.insert(registration, peer);
        }
        let image = node.quorum.image();
        let tries_listeners = has_newcomer(&image);
        let mut before = std::mem::take(&mut self.peers);
        let mut awaited = 0;
        for broker in probed_by(&image, node.services.me) {
            let registration = (broker.id, broker.epoch);
            let mut peer = before.remove(&registration).unwrap_or_default();
            if !std::mem::replace(&mut peer.is_being_probed, true) {
                let mut probed = Peer {
                    is_being_probed: false,
                    outcome: peer.outcome.clone(),
                    connection: peer.connection.take(),
                };
                let node = Arc::clone(node);
                self.running.spawn(async move {
                    probed.probe(&node, &broker, tries_listeners).await;
                    (registration, probed)
                });
                awaited += 1;
            }
            self.peers.insert(registration, peer);
        }
        let deadline = Instant::now() + PROBE_WAIT;
        for _ in 0..awaited {
            let Ok(Some(Ok((registration, peer)))) = timeout_at(deadline, self.running.join_next()).await else {
                break;
            };
            self.peers.insert(registration, peer);
        }
        self.peers.values().filter_map(|peer| peer.outcome.clone()).collect()
    }
}

impl Peer {
    async fn probe(&mut self, node: &ReplicaNode, broker: &BrokerImage, tries_listeners: bool) {
        let error = match timeout(PROBE_TIMEOUT, Box::pin(self.ping(node, broker.id))).await {
            Ok(result) => result.err().map(|error| error.to_string()),
            Err(_) => Some(format!("no response within {} s", PROBE_TIMEOUT.as_secs())),
        };
        let open_listeners = self.outcome.take().unwrap_or_default().open_listeners;
        let mut outcome = Probe {
            broker_id: broker.id.0,
            broker_epoch: broker.epoch,
            error,
            open_listeners,
            ..Probe::default()
        };
        if tries_listeners && outcome.error.is_none() {
            try_listeners(broker, &node.config.listeners.inter_broker, &mut outcome).await;
        }
        self.outcome = Some(outcome);
    }

    async fn ping(&mut self, node: &ReplicaNode, id: BrokerId) -> Result<(), ClientError> {
        if let Some((connection, opened)) = self
            .connection
            .take()
            .filter(|(_, opened)| opened.elapsed() < PROBE_CONNECTION_AGE_MAX)
            && connection.call_up_to(&ApiVersionsRequest::default(), 0).await.is_ok()
        {
            self.connection = Some((connection, opened));
            return Ok(());
        }
        let config = ConnectionConfig {
            client_id: format!("broker-{}-prober", node.config.node_id),
            ..connection_config(node)
        };
        let connection = connect_to_broker(&node.quorum.image(), &node.config, id, config).await?;
        self.connection = Some((connection, Instant::now()));
        Ok(())
    }
}

/// A broker has no credentials for the clients' listeners, so it only connects, and only until that has succeeded once.
async fn try_listeners(broker: &BrokerImage, inter_broker: &str, outcome: &mut Probe) {
    for endpoint in broker.endpoints.iter().filter(|it| it.name != inter_broker && !it.host.is_empty()) {
        if !outcome.open_listeners.contains(&endpoint.name) {
            match timeout(PROBE_TIMEOUT / 5, system::connect((endpoint.host.as_str(), endpoint.port))).await {
                Ok(Ok(_)) => outcome.open_listeners.push(endpoint.name.clone()),
                _ => outcome.closed_listeners.push(endpoint.name.clone()),
            }
        }
    }
}

/// Whether there are topics, and a broker in service has no replica of any.
fn has_newcomer(image: &ClusterImage) -> bool {
    let mut empty = BTreeSet::from_iter(image.brokers().iter().filter(|broker| broker.is_active()).map(|broker| broker.id));
    let partitions = image.topics().iter().flat_map(|topic| topic.partitions.values());
    for id in partitions.flat_map(|partition| &partition.replicas) {
        if empty.remove(id) && empty.is_empty() {
            return false;
        }
    }
    image.topics().iter().next().is_some()
}

/// In a small cluster, all other brokers in service. In a large one, enough of them to connect all.
fn probed_by(image: &ClusterImage, me: BrokerId) -> Vec<Arc<BrokerImage>> {
    let mut others = Vec::from_iter(image.brokers().iter().filter(|broker| broker.is_active() && broker.id != me));
    others.sort_by_key(|broker| broker.id < me);
    let chosen = (1_usize..)
        .zip(others)
        .filter(|(distance, _)| *distance <= PROBED_NEIGHBOURS || distance.is_power_of_two());
    chosen.map(|(_, broker)| Arc::clone(broker)).collect()
}
