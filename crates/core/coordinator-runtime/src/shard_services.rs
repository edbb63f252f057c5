//! The state and callbacks that all shards of one coordinator share.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use dohle_coordinator::Machine;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{LeaderEpoch, Offset};
use dohle_replication_runtime::LocalReplica;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::limits;

/// One load of a shard. An action and its result belong to the load that asked for it, because the next load repeats what is unfinished.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ShardId {
    pub(super) partition: i32,
    pub(super) leader_epoch: LeaderEpoch,
    /// Unique among all loads of the coordinator's shards. A reload after a failure keeps the leader epoch.
    pub(super) load: u64,
}

/// The callbacks that differ between the group coordinator and the transaction coordinator.
pub(super) trait Environment<M: Machine>: fmt::Debug + Send + Sync {
    /// The configuration for a state machine that is about to be loaded from `replica`.
    fn config(&self, replica: &LocalReplica) -> M::Config;

    /// How many bytes of its log are read at a time.
    fn load_chunk_bytes(&self) -> usize;

    /// Runs an action once the records written before it are acknowledged. If `outcome` is an error they are not, and the requester may
    /// need to be told. Must not block or call a shard.
    fn act(&self, shard_id: ShardId, action: M::Action, outcome: Result<(), ErrorCode>);

    /// Adds the state machine's counts since the last call to the metrics.
    fn count(&self, machine: &mut M);

    /// Called under the shard's lock after each decision, before its records are appended.
    fn decided(&self, _machine: &mut M, _has_records: bool) {}

    /// A record was skipped because it is unreadable or undecodable.
    fn skipped(&self, partition: i32, offset: Offset);

    fn loaded(&self, elapsed: Duration);
}

#[derive(Debug)]
pub(super) struct ShardServices<M: Machine> {
    pub(super) environment: Arc<dyn Environment<M>>,
    pub(super) tasks: TaskTracker,
    pub(super) stop: CancellationToken,
    pub(super) loads: Semaphore,
    pub(super) next_load: AtomicU64,
    /// Memory that all shards hold on behalf of clients, and its limit.
    pub(super) client_bytes: AtomicUsize,
    client_bytes_max: usize,
}

impl<M: Machine> ShardServices<M> {
    pub(super) fn new(environment: Arc<dyn Environment<M>>, client_bytes_max: usize) -> Arc<ShardServices<M>> {
        Arc::new(ShardServices {
            environment,
            tasks: TaskTracker::new(),
            stop: CancellationToken::new(),
            loads: Semaphore::new(limits::SHARD_LOADS_MAX),
            next_load: AtomicU64::new(0),
            client_bytes: AtomicUsize::new(0),
            client_bytes_max,
        })
    }
}

/// One shard's share of that memory; released when the shard is unloaded.
pub(super) struct ClientBytes<M: Machine> {
    all: Arc<ShardServices<M>>,
    mine: usize,
}

impl<M: Machine> ClientBytes<M> {
    pub(super) fn none(all: &Arc<ShardServices<M>>) -> ClientBytes<M> {
        ClientBytes {
            all: Arc::clone(all),
            mine: 0,
        }
    }

    pub(super) fn set(&mut self, bytes: usize) {
        if bytes != self.mine {
            self.all.client_bytes.fetch_add(bytes.wrapping_sub(self.mine), Ordering::Relaxed);
            self.mine = bytes;
        }
    }

    /// What the other shards leave available to this one.
    pub(super) fn available(&self) -> usize {
        let others = self.all.client_bytes.load(Ordering::Relaxed).wrapping_sub(self.mine);
        self.all.client_bytes_max.saturating_sub(others)
    }
}

impl<M: Machine> Drop for ClientBytes<M> {
    fn drop(&mut self) {
        self.set(0);
    }
}
