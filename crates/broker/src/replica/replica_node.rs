//! The part of a node that the tasks around its partitions may touch.

use std::sync::Arc;

use arc_swap::ArcSwap;
use dohle_quorum::Quorum;
use dohle_replication::FetchSessionCache;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::cluster::broker_epoch::BrokerEpoch;
use crate::cluster::suspicion::Suspicion;
use crate::config::NodeConfig;
use crate::config::settings::Settings;
use crate::late::Late;
use crate::metrics::Metrics;
use crate::replica::cell::CellServices;
use crate::replica::fetch_watch::FetchWatch;
use crate::replica::table::ReplicaTable;
use crate::replica::throttle::Throttle;
use crate::replica::volumes::Volumes;

/// One node, from the point of view of whoever looks after its partitions.
pub(crate) struct ReplicaNode {
    pub(crate) config: Arc<NodeConfig>,
    /// The values of configuration keys at the moment.
    pub(crate) settings: Arc<ArcSwap<Settings>>,
    /// Wakes the scrub, which sleeps for days, when the settings have been replaced.
    pub(crate) settings_changed: Notify,
    pub(crate) quorum: Arc<Quorum>,
    pub(crate) epoch: Arc<BrokerEpoch>,
    pub(crate) suspicion: Arc<Suspicion>,
    pub(crate) volumes: Volumes,
    pub(crate) replicas: Arc<Late<ReplicaTable>>,
    pub(crate) services: Arc<CellServices>,
    pub(crate) fetch_sessions: Arc<Mutex<FetchSessionCache<Arc<FetchWatch>>>>,
    pub(crate) leader_throttle: Arc<Throttle>,
    pub(crate) metrics: Arc<Metrics>,
}
