//! Syncs the logs that this broker shares with a fenced one, so that no record is left on that broker alone after a power failure.
//! Unclean recovery then need not wait for it.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use dohle_metadata::image::ClusterImage;
use dohle_protocol::id::{BrokerId, Offset};
use parking_lot::Mutex;

use crate::local_replica::LocalReplica;
use crate::table::ReplicaTable;

/// A fenced broker, and the last epoch in which it could fetch.
type Peer = (BrokerId, i64);
/// Logs, each with the offset up to which it has yet to be synced.
type Unsynced = Vec<(Weak<LocalReplica>, Offset)>;

#[derive(Debug, Default)]
pub(crate) struct FencedPeers {
    unsynced: Mutex<BTreeMap<Peer, Unsynced>>,
    is_syncing: AtomicBool,
}

impl FencedPeers {
    /// Whether `image` shows a fenced broker for which no sync has been started. It never blocks.
    pub(crate) fn has_new(&self, image: &ClusterImage, me: BrokerId) -> bool {
        peers(image, me).any(|peer| self.unsynced.try_lock().is_none_or(|known| !known.contains_key(&peer)))
    }

    pub(crate) fn is_syncing(&self) -> bool {
        self.is_syncing.load(Ordering::SeqCst)
    }

    /// The fenced brokers for which all logs are synced. Starts the syncs that are due. Blocks.
    pub(crate) fn collect_synced(&self, image: &ClusterImage, replicas: &ReplicaTable, me: BrokerId) -> Vec<BrokerId> {
        let mut unsynced = self.unsynced.lock();
        let mut earlier = std::mem::take(&mut *unsynced);
        for peer in peers(image, me) {
            // Set it first, so that no completed sync goes unnoticed.
            self.is_syncing.store(true, Ordering::SeqCst);
            let mut logs = earlier.remove(&peer).unwrap_or_else(|| shared_logs(image, replicas, peer.0));
            logs.retain(|(replica, end)| replica.upgrade().is_some_and(|replica| replica.start_sync_to(*end)));
            unsynced.insert(peer, logs);
        }
        self.is_syncing
            .store(unsynced.values().any(|logs| !logs.is_empty()), Ordering::SeqCst);
        unsynced
            .iter()
            .filter(|(_, logs)| logs.is_empty())
            .map(|((id, _), _)| *id)
            .collect()
    }
}

fn peers(image: &ClusterImage, me: BrokerId) -> impl Iterator<Item = Peer> {
    let is_counted = image.features().leaders_release_elr() && !image.brokers().is_fenced(me);
    let brokers = image.brokers().iter().filter(move |broker| is_counted && broker.awaits_syncs());
    brokers.map(|broker| (broker.id, broker.unfenced_epoch))
}

fn shared_logs(image: &ClusterImage, replicas: &ReplicaTable, peer: BrokerId) -> Unsynced {
    let is_shared = |replica: &&Arc<LocalReplica>| {
        let partition = image
            .topic_by_id(replica.topic_id)
            .and_then(|topic| topic.partitions.get(&replica.partition));
        partition.is_some_and(|partition| partition.replicas.contains(&peer))
    };
    let topics = replicas.topics();
    let shared = topics.iter().flat_map(|topic| topic.replicas()).filter(is_shared);
    shared
        .filter_map(|replica| Some((Arc::downgrade(replica), replica.written_end()?)))
        .collect()
}
