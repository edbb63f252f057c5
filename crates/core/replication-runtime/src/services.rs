//! The queues, timers and metrics that all local replicas of a broker share.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicI64, Ordering};
use std::time::Duration;

use dohle_node_config::ConnectionNumbers;
use dohle_protocol::id::BrokerId;
use dohle_service::clock;
use dohle_storage::WriteBuffers;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::directories::copy_queue::CopyQueue;
use crate::fetch::tail_cache::TailBudget;
use crate::interventions::Interventions;
use crate::limits::DEMOTED_UNTHROTTLED_MS;
use crate::maintenance::schedule::Schedule;
use crate::metrics::ReplicaMetrics;
use crate::metrics::timings::Timings;
use crate::produce::producer_budget::ProducerBudget;
use crate::remote_log::TierServices;
use crate::replica_queue::ReplicaQueue;
use crate::replication::fetcher_queues::FetcherQueues;
use crate::replication::isr_proposals::IsrProposals;
use crate::replication::log_starts::LogStarts;
use crate::replication::possible_losses::PossibleLosses;
use crate::replication::replica_reports::ReplicaReports;

#[derive(Debug)]
pub struct ReplicaServices {
    pub me: BrokerId,
    pub connections: Arc<ConnectionNumbers>,
    /// Signals that a hung disk was abandoned, so that the tasks that may be stuck on it are replaced.
    pub disk_abandoned: watch::Sender<()>,
    pub(crate) schedule: Schedule,
    /// Compacted logs that have rolled a segment or were reconfigured.
    pub(crate) cleaner: ReplicaQueue,
    /// Partitions that this broker leads and in which a transaction has been open for long.
    pub long_transactions: ReplicaQueue,
    /// Damaged replicas that are out of the ISR, and can be repaired from their leader.
    pub(crate) repairs: ReplicaQueue,
    pub(crate) copies: CopyQueue,
    pub(crate) followed: FetcherQueues,
    pub(crate) isr_proposals: IsrProposals,
    /// The id of the slow broker that leaders keep out of their ISRs, or -1 if there is none.
    pub(crate) demoted: AtomicI32,
    /// The broker whose demotion has ended last, and when.
    pub(crate) formerly_demoted: Mutex<Option<(BrokerId, i64)>>,
    pub(crate) is_closing: AtomicBool,
    /// How many records, acknowledged with `acks=1`, the successors of unfinished hand-overs may lack.
    pub abandoned_records: AtomicI64,
    pub possible_losses: PossibleLosses,
    pub timings: Timings,
    pub interventions: Interventions,
    pub replica_reports: ReplicaReports,
    pub metrics: ReplicaMetrics,
    pub log_starts: LogStarts,
    pub tier: TierServices,
    pub producer_budget: ProducerBudget,
    pub(crate) tail_budget: Arc<TailBudget>,
    /// The buffers for deferred writes of logs with `flush.policy=commit`.
    pub(crate) write_buffers: Arc<WriteBuffers>,
    pub(crate) checkpoint_interval: Duration,
    /// A transaction that is open for this long is checked with the coordinators.
    pub(crate) long_transaction: Duration,
}

impl ReplicaServices {
    /// Makes leaders reject the writes of clients. Call it once a stopping broker has left the cluster.
    pub fn close(&self) {
        self.is_closing.store(true, Ordering::Relaxed);
    }

    #[inline]
    pub(crate) fn is_closing(&self) -> bool {
        self.is_closing.load(Ordering::Relaxed)
    }

    /// Sets the slow broker that leaders keep out of their ISRs, or [`BrokerId::NONE`]. The id comes from the active controller.
    pub fn set_demoted(&self, id: BrokerId) {
        if let Some(former) = self.demoted().filter(|former| *former != id) {
            *self.formerly_demoted.lock() = Some((former, clock::steady_ms()));
        }
        self.demoted.store(id.0, Ordering::Relaxed);
    }

    /// Whether the broker is demoted, or may still be rejoining its ISRs after a demotion.
    pub(crate) fn was_recently_demoted(&self, id: BrokerId) -> bool {
        let is_rejoining = |(former, ended_ms)| former == id && clock::steady_ms() - ended_ms < DEMOTED_UNTHROTTLED_MS;
        self.demoted() == Some(id) || self.formerly_demoted.lock().is_some_and(is_rejoining)
    }

    pub(crate) fn demoted(&self) -> Option<BrokerId> {
        Some(BrokerId(self.demoted.load(Ordering::Relaxed))).filter(|id| !id.is_none())
    }

    pub fn new(me: BrokerId, checkpoint_interval: Duration, long_transaction: Duration) -> ReplicaServices {
        ReplicaServices {
            me,
            connections: Arc::default(),
            disk_abandoned: watch::Sender::new(()),
            schedule: Schedule::default(),
            cleaner: ReplicaQueue::default(),
            long_transactions: ReplicaQueue::default(),
            repairs: ReplicaQueue::default(),
            copies: CopyQueue::default(),
            followed: FetcherQueues::default(),
            isr_proposals: IsrProposals::default(),
            demoted: AtomicI32::new(BrokerId::NONE.0),
            formerly_demoted: Mutex::default(),
            is_closing: AtomicBool::new(false),
            abandoned_records: AtomicI64::new(0),
            possible_losses: PossibleLosses::default(),
            timings: Timings::default(),
            interventions: Interventions::default(),
            replica_reports: ReplicaReports::default(),
            metrics: ReplicaMetrics::default(),
            log_starts: LogStarts::default(),
            tier: TierServices::default(),
            producer_budget: ProducerBudget::default(),
            tail_budget: Arc::default(),
            write_buffers: Arc::new(WriteBuffers::new(0)),
            checkpoint_interval,
            long_transaction,
        }
    }
}
