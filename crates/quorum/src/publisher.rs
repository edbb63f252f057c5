//! Delivers every committed metadata change to its subscribers, exactly once and in order.

use std::sync::Arc;

use dohle_metadata::delta::Delta;
use dohle_metadata::image::ClusterImage;
use dohle_protocol::id::Offset;
use dohle_service::bulk;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};

use crate::limits;

/// The metadata after one entry of the log.
#[derive(Debug, Clone)]
pub struct MetadataVersion {
    pub image: Arc<ClusterImage>,
    /// Of the last entry that is in the image; -1 before the first one.
    pub offset: Offset,
}

/// One step from a version to the next.
#[derive(Debug, Clone)]
pub struct MetadataChange {
    /// What is different.
    pub delta: Arc<Delta>,
    /// All of the metadata afterwards.
    pub version: MetadataVersion,
}

/// Where a subscriber begins, and the changes from there on. Dropping it ends the subscription.
#[derive(Debug)]
pub struct Subscription {
    pub start: MetadataVersion,
    pub changes: mpsc::Receiver<MetadataChange>,
}

#[derive(Debug)]
pub(crate) struct Publisher {
    current: watch::Sender<MetadataVersion>,
    subscribers: Mutex<Vec<mpsc::Sender<MetadataChange>>>,
}

impl Default for Publisher {
    /// Before the first entry.
    fn default() -> Publisher {
        let start = MetadataVersion {
            image: Arc::default(),
            offset: Offset(-1),
        };
        Publisher {
            current: watch::Sender::new(start),
            subscribers: Mutex::default(),
        }
    }
}

impl Publisher {
    pub(crate) fn current(&self) -> MetadataVersion {
        self.current.borrow().clone()
    }

    pub(crate) fn watch(&self) -> watch::Receiver<MetadataVersion> {
        self.current.subscribe()
    }

    pub(crate) fn subscribe(&self) -> Subscription {
        let (sender, changes) = mpsc::channel(limits::CHANGES_QUEUED_MAX);
        let mut subscribers = self.subscribers.lock();
        subscribers.push(sender);
        Subscription {
            start: self.current(),
            changes,
        }
    }

    /// Waits for subscribers whose queue is full. `records` bounds how much has changed.
    pub(crate) async fn publish(&self, before: &ClusterImage, version: MetadataVersion, records: usize) {
        let subscribers = {
            // Under the lock: who subscribes now gets this version as its start or as a change, not both.
            let mut subscribers = self.subscribers.lock();
            subscribers.retain(|subscriber| !subscriber.is_closed());
            self.current.send_replace(version.clone());
            subscribers.clone()
        };
        if subscribers.is_empty() {
            return;
        }
        let change = MetadataChange {
            delta: Arc::new(bulk::run(records, || Delta::between(before, &version.image))),
            version,
        };
        for subscriber in subscribers {
            // An error says that the subscriber has gone.
            let _ = subscriber.send(change.clone()).await;
        }
    }
}
