//! The identity of this node: its node id, Raft group and cluster. Requests from another cluster are refused.

use std::sync::Arc;

use tokio::sync::watch;

use crate::group_id::GroupId;
use crate::peers::ANY_NODE;
use crate::rpc::{Header, Refusal};
use crate::type_config::NodeId;

/// Returns the cluster's name, or `None` while it is unknown. Called for every message.
/// In a cluster that was migrated from Kafka, the name is followed by [`ORIGIN_SEPARATOR`] and an identifier of the initial snapshot.
pub type ClusterName = Arc<dyn Fn() -> Option<String> + Send + Sync>;

/// Separates the cluster name from the identifier of the initial snapshot of a cluster migrated from Kafka. Raft assumes that all voters
/// start from the same state, so nodes whose identifiers differ reject each other. A node without one replicated its log from the group.
pub const ORIGIN_SEPARATOR: &str = ", adopted with ";

fn is_same_cluster(own: &str, other: &str) -> bool {
    match (own.split_once(ORIGIN_SEPARATOR), other.split_once(ORIGIN_SEPARATOR)) {
        (Some((name, _)), None) => name == other,
        (None, Some((name, _))) => name == own,
        _ => own == other,
    }
}

pub(crate) struct Identity {
    pub(crate) node_id: NodeId,
    pub(crate) group: GroupId,
    cluster: ClusterName,
    /// The last error message from a node that rejected this one because of its cluster name.
    refused: watch::Sender<Option<String>>,
    /// The first voter of another cluster that has addressed this node as one of its own.
    claimed: watch::Sender<Option<String>>,
}

impl Identity {
    pub(crate) fn new(node_id: NodeId, group: GroupId, cluster: ClusterName) -> Identity {
        Identity {
            node_id,
            group,
            cluster,
            refused: watch::Sender::default(),
            claimed: watch::Sender::default(),
        }
    }

    pub(crate) fn header_to(&self, target: NodeId) -> Header {
        Header {
            group: self.group.number,
            cluster_id: (self.cluster)().unwrap_or_default(),
            from: self.node_id as i64,
            to: if target == ANY_NODE { -1 } else { target as i64 },
            ..Header::default()
        }
    }

    /// Refuses a request that is not meant for this node.
    pub(crate) fn check(&self, header: &Header) -> Result<(), Refusal> {
        if header.group != self.group.number {
            let message = format!("node {} has no Raft group {}", self.node_id, header.group);
            return Err(Refusal::new(Refusal::UNAVAILABLE, message));
        }
        let own = (self.cluster)().unwrap_or_default();
        if !own.is_empty() && !header.cluster_id.is_empty() && !is_same_cluster(&own, &header.cluster_id) {
            let message = format!(
                "node {} belongs to cluster {own}, node {} to cluster {}: check the addresses and the directories of both",
                self.node_id, header.from, header.cluster_id
            );
            tracing::error!("{message}");
            return Err(Refusal::new(Refusal::FOREIGN_CLUSTER, message));
        }
        if header.to != -1 && header.to != self.node_id as i64 {
            let message = format!("a request for node {} was sent to the address of node {}", header.to, self.node_id);
            return Err(Refusal::new(Refusal::OTHER_NODE, message));
        }
        Ok(())
    }

    /// Records and logs a rejection by a node of another cluster.
    pub(crate) fn on_refusal(&self, refusal: &Refusal) {
        if refusal.reason == Refusal::FOREIGN_CLUSTER {
            let has_changed = self
                .refused
                .send_if_modified(|before| before.replace(refusal.message.clone()).as_ref() != Some(&refusal.message));
            if has_changed {
                tracing::error!("another node rejected this node: {}", refusal.message);
            }
        }
    }

    /// Notes that a voter's request was refused.
    pub(crate) fn on_refused_voter(&self, header: &Header, refusal: &Refusal) {
        if refusal.reason == Refusal::FOREIGN_CLUSTER && header.to == self.node_id as i64 && self.claimed.borrow().is_none() {
            self.claimed
                .send_replace(Some(format!("node {} of cluster {}", header.from, header.cluster_id)));
        }
    }

    pub(crate) fn claimed(&self) -> watch::Receiver<Option<String>> {
        self.claimed.subscribe()
    }

    pub(crate) fn refused(&self) -> watch::Receiver<Option<String>> {
        self.refused.subscribe()
    }
}
