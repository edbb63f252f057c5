//! Detects that this broker has probably been replaced as a leader, although no metadata can reach it to say so.
//!
//! A broker without a controller cannot tell by itself whether it is cut off, or the quorum is down. So it asks the other brokers whether
//! they still list it, and suspends the leaderships that one of them may have taken over. The handlers then send the clients away.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use dohle_metadata::image::ClusterImage;
use dohle_metadata::image::topics::PartitionImage;
use dohle_node_config::{expected_node, inter_broker_address};
use dohle_protocol::id::BrokerId;
use dohle_protocol::messages::metadata::MetadataRequest;
use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};

use crate::client::ControllerClient;
use crate::limits::{CONTROLLER_RETRY, ISOLATION_PROBE_INTERVAL, ISOLATION_ROUND_TRIPS, ISOLATION_TIMEOUT_MIN};
use crate::peers::NodeConnections;
use crate::{liveness_probe, majority};

/// Any version in which an empty list asks for no topic.
const METADATA_VERSION: i16 = 9;

/// The result of a probe of another broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Peer {
    /// In its metadata this broker is unfenced.
    ListsMe,
    /// In its metadata this broker is fenced.
    OmitsMe,
    /// Its host refuses connections, so it leads nothing.
    Down,
    /// It may be running and leading.
    Silent,
}

/// Decides which leaderships are suspended.
#[derive(Debug, PartialEq, Eq)]
pub struct Suspension {
    me: BrokerId,
    peers: BTreeMap<BrokerId, Peer>,
}

impl Suspension {
    /// Whether this broker leads the partition according to its metadata, and has probably been replaced.
    pub fn covers(&self, partition: &PartitionImage) -> bool {
        let successors = partition.isr.iter().chain(&partition.elr);
        let has_successor = |state: Peer| successors.clone().any(|id| self.peers.get(id) == Some(&state));
        let is_cut_off = || has_successor(Peer::Silent) && !has_successor(Peer::ListsMe);
        partition.leader == self.me && (has_successor(Peer::OmitsMe) || is_cut_off())
    }
}

/// This broker's current [`Suspension`].
#[derive(Debug, Default)]
pub struct Isolation {
    /// Spares requests the lock.
    is_suspended: AtomicBool,
    suspension: Mutex<Option<Arc<Suspension>>>,
    changed: Notify,
}

impl Isolation {
    /// `None` unless a leadership is suspended.
    #[inline]
    pub fn suspension(&self) -> Option<Arc<Suspension>> {
        self.is_suspended.load(Ordering::Acquire).then(|| self.suspension.lock().clone())?
    }

    /// Waits until a leadership is suspended. Only one task may call it.
    pub async fn suspended(&self) -> Arc<Suspension> {
        loop {
            match self.suspension() {
                Some(suspension) => return suspension,
                None => self.changed.notified().await,
            }
        }
    }

    /// Returns whether a leadership was suspended before.
    fn set(&self, suspension: Option<Arc<Suspension>>) -> bool {
        let is_suspended = suspension.is_some();
        *self.suspension.lock() = suspension;
        let was_suspended = self.is_suspended.swap(is_suspended, Ordering::Release);
        self.changed.notify_one();
        was_suspended
    }
}

/// Runs until the quorum stops.
pub(crate) async fn watch(controller: &ControllerClient) {
    let config = &controller.config;
    let mut versions = controller.quorum.watch();
    if !config.suspends_isolated_leaders() || versions.wait_for(|version| version.image.brokers().len() > 1).await.is_err() {
        return;
    }
    let timeout = isolation_timeout(config.broker_session_timeout(), config.quorum_request_timeout());
    loop {
        // The probes take the second half of the timeout.
        let time_left = (timeout / 2).saturating_sub(controller.quorum.time_without_leader());
        if !time_left.is_zero() {
            sleep(time_left).await;
            continue;
        }
        tokio::select! {
            () = Box::pin(probe_peers(controller, timeout / 2)) => {}
            () = Box::pin(wait_for_current_metadata(controller, timeout / 2)) => {}
        }
        if controller.isolation.set(None) {
            tracing::info!("this broker has current metadata again, and no leadership is suspended");
        }
    }
}

/// The time without a controller after which leaderships may be suspended. It is longer than a failover of the controller.
fn isolation_timeout(session_timeout: Duration, request_timeout: Duration) -> Duration {
    session_timeout
        .max(ISOLATION_ROUND_TRIPS * request_timeout)
        .max(ISOLATION_TIMEOUT_MIN)
}

/// A first heartbeat from the controller is not enough: the broker would lead again until it has applied its own replacement.
async fn wait_for_current_metadata(controller: &ControllerClient, timeout: Duration) {
    loop {
        sleep(CONTROLLER_RETRY).await;
        if controller.quorum.time_without_leader() < timeout
            && let Some((_, offset)) = majority::ask_leader(controller, timeout).await
            && tokio::time::timeout(timeout, controller.applied_offset.reaches(offset))
                .await
                .is_ok()
        {
            return;
        }
    }
}

/// Never returns. The first suspension begins after `timeout` at the earliest.
async fn probe_peers(controller: &ControllerClient, timeout: Duration) {
    let me = BrokerId(controller.config.node_id);
    let connections = NodeConnections::new(me.0, controller.config.outgoing.to_brokers.clone());
    let not_before = Instant::now() + timeout;
    let mut previous = None;
    loop {
        let image = controller.quorum.image();
        let others = Vec::from_iter(image.brokers().iter().map(|broker| broker.id).filter(|id| *id != me));
        let probes = Vec::from_iter(others.iter().map(|id| probe(controller, &connections, &image, *id, timeout)));
        let peers = others.iter().copied().zip(join_all(probes).await).collect();
        sleep_until(not_before).await;
        let suspension = Arc::new(Suspension { me, peers });
        if previous.replace(Arc::clone(&suspension)).as_ref() != Some(&suspension) {
            publish(controller, &image, suspension);
        }
        sleep(ISOLATION_PROBE_INTERVAL).await;
    }
}

fn publish(controller: &ControllerClient, image: &ClusterImage, suspension: Arc<Suspension>) {
    let partitions = image.topics().iter().flat_map(|topic| topic.partitions.values());
    let count = partitions.filter(|partition| suspension.covers(partition)).count();
    match (controller.isolation.set((count > 0).then_some(suspension)), count) {
        (false, 1..) => tracing::warn!(
            "this broker suspends its leadership of {count} partitions, and sends their clients away: it gets no metadata from the \
             controllers, and the other replicas do not respond or report it as fenced. Check its network and firewall"
        ),
        (true, 0) => tracing::info!("no leadership is suspended any more: the other replicas are down, or report this broker as unfenced"),
        _ => {}
    }
}

async fn probe(
    controller: &ControllerClient,
    connections: &NodeConnections,
    image: &ClusterImage,
    id: BrokerId,
    timeout: Duration,
) -> Peer {
    let Some(address) = inter_broker_address(image, &controller.config, id) else {
        return Peer::Down;
    };
    let request = MetadataRequest {
        topics: Some(Vec::new()),
        ..MetadataRequest::default()
    };
    match connections
        .call(&address, expected_node(image, id), &request, METADATA_VERSION, timeout)
        .await
    {
        Ok(response) if response.brokers.iter().any(|broker| broker.node_id == controller.config.node_id) => Peer::ListsMe,
        Ok(_) => Peer::OmitsMe,
        Err(_) if liveness_probe::refuses(&address).await => Peer::Down,
        Err(_) => Peer::Silent,
    }
}

#[cfg(test)]
mod tests {
    use super::Peer::{Down, ListsMe, OmitsMe, Silent};
    use super::*;

    /// Broker 1 asks; `peers` are brokers 2 and 3.
    fn covers(peers: [Peer; 2], leader: i32, isr: &[i32], elr: &[i32]) -> bool {
        let suspension = Suspension {
            me: BrokerId(1),
            peers: [BrokerId(2), BrokerId(3)].into_iter().zip(peers).collect(),
        };
        let ids = |ids: &[i32]| ids.iter().copied().map(BrokerId).collect();
        suspension.covers(&PartitionImage {
            replicas: ids(&[1, 2, 3]),
            leader: BrokerId(leader),
            isr: ids(isr),
            elr: ids(elr),
            ..PartitionImage::default()
        })
    }

    #[test]
    fn a_leadership_is_suspended_if_another_replica_may_have_taken_it() {
        for peers in [[Silent, Silent], [Down, Silent], [ListsMe, OmitsMe]] {
            assert!(covers(peers, 1, &[1, 2, 3], &[]), "{peers:?}");
        }
        assert!(covers([ListsMe, Silent], 1, &[1], &[3]));
    }

    #[test]
    fn a_leadership_goes_on_if_only_the_quorum_is_missing_or_nobody_could_take_it() {
        for peers in [[ListsMe, ListsMe], [ListsMe, Silent], [Down, Down]] {
            assert!(!covers(peers, 1, &[1, 2, 3], &[]), "{peers:?}");
        }
        assert!(!covers([Silent, OmitsMe], 1, &[1], &[]));
        assert!(!covers([Silent, Silent], 2, &[1, 2, 3], &[]));
    }

    #[test]
    fn the_timeout_outlasts_a_session_and_a_failover_of_the_controller() {
        let seconds =
            |session_ms, request_ms| isolation_timeout(Duration::from_millis(session_ms), Duration::from_millis(request_ms)).as_secs();
        assert_eq!([seconds(9000, 2000), seconds(30_000, 2000), seconds(3000, 400)], [12, 30, 6]);
    }
}
