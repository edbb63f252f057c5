//! What every handler and every background task of one node shares.

use std::sync::Arc;

use arc_swap::ArcSwap;
use dohle_quorum::Quorum;
use dohle_replication::FetchSessionCache;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::cluster::broker_epoch::BrokerEpoch;
use crate::cluster::controller_client::ControllerClient;
use crate::cluster::peers::NodeLinks;
use crate::cluster::producer_ids::ProducerIds;
use crate::cluster::suspicion::Suspicion;
use crate::config::NodeConfig;
use crate::config::settings::Settings;
use crate::coordinator::group_coordinator::GroupCoordinator;
use crate::coordinator::lost_clients::LostClients;
use crate::coordinator::takeovers::Takeovers;
use crate::coordinator::transaction_coordinator::TransactionCoordinator;
use crate::coordinator::transaction_questions::TransactionQuestions;
use crate::late::Late;
use crate::metrics::Metrics;
use crate::net::connection_services::ConnectionServices;
use crate::quotas::Quotas;
use crate::replica::cell::CellServices;
use crate::replica::fetch_watch::FetchWatch;
use crate::replica::replica_node::ReplicaNode;
use crate::replica::table::ReplicaTable;
use crate::replica::turned_away::TurnedAway;
use crate::rights::Rights;

/// One node, from the point of view of a handler.
pub(crate) struct BrokerState {
    pub(crate) config: Arc<NodeConfig>,
    /// The values of configuration keys at the moment.
    pub(crate) settings: Arc<ArcSwap<Settings>>,
    pub(crate) quorum: Arc<Quorum>,
    /// What clients may do.
    pub(crate) rights: Arc<Rights>,
    /// How much of it.
    pub(crate) quotas: Arc<Quotas>,
    /// The way to other brokers.
    pub(crate) peers: NodeLinks,
    /// The way to the active controller.
    pub(crate) controller: Arc<ControllerClient>,
    pub(crate) suspicion: Arc<Suspicion>,
    pub(crate) producer_ids: Arc<ProducerIds>,
    pub(crate) epoch: Arc<BrokerEpoch>,
    /// Known when it is known to which cluster the log directories belong; listeners for clients are opened later.
    pub(crate) replicas: Arc<Late<ReplicaTable>>,
    pub(crate) services: Arc<CellServices>,
    /// What the tasks around the partitions know of this node.
    pub(crate) replica_node: Arc<ReplicaNode>,
    pub(crate) turned_away: TurnedAway,
    pub(crate) groups: Arc<GroupCoordinator>,
    pub(crate) transactions: Arc<TransactionCoordinator>,
    pub(crate) transaction_questions: TransactionQuestions,
    pub(crate) clients: Arc<LostClients>,
    pub(crate) takeovers: Takeovers,
    pub(crate) fetch_sessions: Arc<Mutex<FetchSessionCache<Arc<FetchWatch>>>>,
    pub(crate) connection_services: Arc<ConnectionServices>,
    /// Bytes of records in answers that may be in memory.
    pub(crate) response_budget: Arc<Semaphore>,
    pub(crate) metrics: Arc<Metrics>,
}

impl BrokerState {
    /// What the cluster is called; empty before it has been formed.
    pub(crate) fn cluster_id(&self) -> String {
        self.quorum.image().cluster_id().unwrap_or_default().to_owned()
    }
}
