//! Queues of partitions that are ready to fetch, one per leader.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use dohle_protocol::id::BrokerId;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::local_replica::LocalReplica;

/// Filled by the replicas, drained by the fetchers. Only brokers that are followed have a queue.
#[derive(Debug, Default)]
pub(crate) struct FetcherQueues {
    leaders: Mutex<Leaders>,
    leader_added: Notify,
}

#[derive(Debug, Default)]
struct Leaders {
    queues: BTreeMap<BrokerId, Arc<LeaderQueue>>,
    /// Those that have no fetcher yet.
    new: Vec<(BrokerId, Arc<LeaderQueue>)>,
}

/// The partitions to fetch from one leader.
#[derive(Debug, Default)]
pub(crate) struct LeaderQueue {
    ready: Mutex<Vec<Weak<LocalReplica>>>,
    /// Some of them should not wait for the request in flight.
    is_urgent: AtomicBool,
    added: Notify,
}

impl FetcherQueues {
    pub(crate) fn add(&self, leader: BrokerId, replica: &Arc<LocalReplica>, is_urgent: bool) {
        let queue = {
            let mut leaders = self.leaders.lock();
            if let Some(queue) = leaders.queues.get(&leader) {
                Arc::clone(queue)
            } else {
                let queue = Arc::<LeaderQueue>::default();
                leaders.queues.insert(leader, Arc::clone(&queue));
                leaders.new.push((leader, Arc::clone(&queue)));
                self.leader_added.notify_one();
                queue
            }
        };
        queue.ready.lock().push(Arc::downgrade(replica));
        if is_urgent {
            queue.is_urgent.store(true, Ordering::Release);
        }
        queue.added.notify_one();
    }

    /// Drops a leader's queue, so that the next `add` starts a new fetcher.
    pub(crate) fn forget(&self, leader: BrokerId) {
        self.leaders.lock().queues.remove(&leader);
    }

    /// The leaders that have been added since the last call.
    pub(crate) fn take_new(&self) -> Vec<(BrokerId, Arc<LeaderQueue>)> {
        std::mem::take(&mut self.leaders.lock().new)
    }

    pub(crate) async fn leader_added(&self) {
        self.leader_added.notified().await;
    }
}

impl LeaderQueue {
    pub(crate) fn take(&self) -> Vec<Arc<LocalReplica>> {
        self.is_urgent.store(false, Ordering::Release);
        let ready = std::mem::take(&mut *self.ready.lock());
        ready.iter().filter_map(Weak::upgrade).collect()
    }

    pub(crate) async fn added(&self) {
        self.added.notified().await;
    }

    pub(crate) fn is_urgent(&self) -> bool {
        self.is_urgent.load(Ordering::Acquire)
    }

    /// Returns when something urgent has been added.
    pub(crate) async fn urgent(&self) {
        while !self.is_urgent() {
            self.added.notified().await;
        }
    }
}
