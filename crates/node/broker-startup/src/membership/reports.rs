//! Collects replica state for broker heartbeats. It runs off the heartbeat thread, because a slow disk may hold the replicas' locks.

use std::sync::Arc;
use std::time::Duration;

use dohle_controller_runtime::ControllerClient;
use dohle_protocol::id::{BrokerId, Offset};
use dohle_protocol::messages::broker_heartbeat::{ReplicaReport, SupersededLogReport, SyncedReplica};
use dohle_replication_runtime::ReplicaNode;
use tokio::task::{JoinError, JoinHandle};
use tokio::time::timeout;

use crate::request_workers::RequestWorkers;

pub(super) struct Reports {
    /// The metadata offset that was applied before the replicas were read.
    pub(super) applied: Offset,
    /// `None` if the reports were not collected in time.
    pub(super) replicas: Option<Vec<ReplicaReport>>,
    pub(super) synced: Vec<SyncedReplica>,
    /// The fenced brokers whose shared logs are synced.
    pub(super) synced_for: Vec<BrokerId>,
    pub(super) superseded: Vec<SupersededLogReport>,
}

pub(super) struct Reporter {
    node: Arc<ReplicaNode>,
    controller: Arc<ControllerClient>,
    workers: RequestWorkers,
    /// The running collection. There is at most one, and it may outlast the heartbeat that started it.
    job: Option<JoinHandle<Reports>>,
}

impl Reporter {
    pub(super) fn new(node: Arc<ReplicaNode>, controller: Arc<ControllerClient>, workers: RequestWorkers) -> Reporter {
        Reporter {
            node,
            controller,
            workers,
            job: None,
        }
    }

    /// Returns reports that were collected after this call began, however long that takes. Cancel safe.
    pub(super) async fn current(&mut self) -> Result<Reports, JoinError> {
        if self.job.is_some() {
            self.next().await?;
        }
        self.next().await
    }

    /// Returns the replicas' state, or none of it if collecting it takes longer than `limit`; a later call then gets it. Cancel safe.
    pub(super) async fn within(&mut self, limit: Duration) -> Result<Reports, JoinError> {
        timeout(limit, self.next()).await.unwrap_or_else(|_| {
            self.node.services.replica_reports.send_soon();
            Ok(Reports {
                applied: self.controller.applied_offset.offset(),
                replicas: None,
                synced: Vec::new(),
                synced_for: Vec::new(),
                superseded: Vec::new(),
            })
        })
    }

    async fn next(&mut self) -> Result<Reports, JoinError> {
        let job = self.job.get_or_insert_with(|| {
            let (node, applied) = (Arc::clone(&self.node), self.controller.applied_offset.offset());
            self.workers.start_blocking(move || collect_reports(&node, applied))
        });
        let reports = job.await;
        self.job = None;
        reports
    }
}

fn collect_reports(node: &ReplicaNode, applied: Offset) -> Reports {
    let reports = &node.services.replica_reports;
    let me = node.services.me;
    let image = node.quorum.image();
    let mut replicas = reports.collect_reports(&image, &node.replicas, me);
    replicas.extend(node.replicas.report_outdated_sole_replicas(&image));
    Reports {
        applied,
        replicas: Some(replicas),
        synced: reports.collect_synced(),
        synced_for: reports.collect_synced_for(&image, &node.replicas, me),
        superseded: node.replicas.report_superseded_logs(&image),
    }
}
