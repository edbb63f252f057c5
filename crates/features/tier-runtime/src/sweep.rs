//! Deletes objects: those that no pointer names, and those of deleted topics.

use dohle_metadata::config::tiering::is_tiered;
use dohle_metadata::controller::log_starts::Retention;
use dohle_metadata::record::TierRemovalRecord;
use dohle_protocol::id::{LeaderEpoch, Offset, TopicId};
use dohle_replication_runtime::LocalReplica;
use dohle_tier::{Chain, Kind, Missing, ObjectId, Pointer, partition_prefix, topic_prefix};

use crate::error::TierError;
use crate::metrics::Operation;
use crate::service::TieredStorage;
use crate::{PartitionId, limits, pointer};

impl TieredStorage {
    /// Tries all names, and returns the first error. `deleted` gets the position of each that is gone.
    pub(crate) async fn delete(&self, names: &[String], mut deleted: impl FnMut(usize)) -> Result<(), TierError> {
        if names.is_empty() {
            return Ok(());
        }
        let mut outcome = Ok(());
        for (position, result) in self.owned_store().await?.delete(names).await.into_iter().enumerate() {
            match result {
                Ok(()) => deleted(position),
                Err(error) => outcome = outcome.and(Err(error.into())),
            }
        }
        outcome
    }

    /// Deletes the partition's garbage, except what `is_spared`. Any broker may do this: outdated metadata only spares more.
    ///
    /// Returns whether the store has fewer objects than the chain may name.
    pub(crate) async fn sweep(&self, replica: &LocalReplica, is_spared: impl Fn(&ObjectId) -> bool) -> Result<bool, TierError> {
        let partition = (replica.topic_id, replica.partition);
        let image = self.node.quorum.image();
        let state = image.topic_by_id(partition.0).and_then(|topic| topic.partitions.get(&partition.1));
        let Some(epoch) = state.map(|state| state.leader_epoch) else {
            return Ok(false);
        };
        let record = image.tiers().pointer(partition.0, partition.1);
        let pointer = record.map_or(Ok(Pointer::default()), |record| pointer::from_record(record))?;
        let spared_below = Offset(record.map_or(0, |record| record.spared_below));
        let is_tiered = image
            .topic_by_id(partition.0)
            .is_some_and(|topic| is_tiered(image.topic_config(&topic.name)));
        let head = match pointer.head {
            Some(head) => Some(self.bucket.footer_once(partition, head).await?),
            None => None,
        };
        let (prefix, mut after, mut outcome) = (partition_prefix(partition.0, partition.1), None, Ok(()));
        let mut present = 0;
        loop {
            let listed = self.bucket.store()?.list(&prefix, after.as_deref(), limits::LIST_PAGE).await?;
            let is_last = listed.len() < limits::LIST_PAGE;
            after = listed.last().map(|object| object.name.clone());
            // Anew for each listing, so that it never holds the whole list.
            let mut chain = Chain::new(pointer, head.clone());
            let mut garbage = Vec::new();
            for object in listed {
                let Some(id) = ObjectId::from_name(&object.name).filter(|id| !is_spared(id)) else {
                    continue;
                };
                if !chain.may_sweep(id, spared_below, is_tiered) || !self.is_garbage(partition, &mut chain, id, epoch).await? {
                    present += u64::from(matches!(id.kind, Kind::Data | Kind::Cleaned) && id.sequence <= pointer.sequence);
                } else {
                    assert!(pointer.head.is_none_or(|head| head.id != id), "the committed head is never garbage");
                    match self.release(replica, &mut chain, id).await {
                        Ok(may_delete) => garbage.extend(may_delete.then_some(object.name)),
                        Err(error) => outcome = outcome.and(Err(error)),
                    }
                }
            }
            outcome = outcome.and(self.delete(&garbage, drop).await);
            if is_last {
                return outcome.map(|()| present < chain.object_count_max());
            }
        }
    }

    async fn is_garbage(&self, partition: PartitionId, chain: &mut Chain, id: ObjectId, epoch: LeaderEpoch) -> Result<bool, TierError> {
        loop {
            match chain.is_garbage(id, epoch) {
                Ok(is_garbage) => return Ok(is_garbage),
                Err(Missing(page)) => chain.add_page(self.bucket.footer_once(partition, page).await?),
            }
        }
    }

    /// The active broker with the lowest id empties the folders of deleted topics. Never returns.
    pub(crate) async fn remove_deleted_topics(&self) {
        let (mut versions, mut delay) = (self.node.quorum.watch(), limits::RETRY_DELAY_MIN);
        loop {
            let image = self.node.quorum.image();
            let first = || image.brokers().iter().find(|broker| broker.is_active()).map(|broker| broker.id);
            let mut failure = None;
            for topic in image
                .tiers()
                .removed_topics()
                .take_while(|_| first() == Some(self.node.services.me))
            {
                if let Err(error) = self.remove_topic(topic).await {
                    self.health.count_error(Operation::Delete);
                    if delay == limits::RETRY_DELAY_MIN {
                        tracing::warn!("cannot delete the objects of the deleted topic {topic}; retrying: {error}");
                    }
                    failure = Some((topic, error.to_string()));
                }
            }
            let has_failed = failure.is_some();
            *self.health.removal_failure.lock() = failure;
            if has_failed {
                tokio::time::sleep(delay).await;
                delay = limits::RETRY_DELAY_MAX.min(delay * 2);
            } else if versions.changed().await.is_ok() {
                delay = limits::RETRY_DELAY_MIN;
            } else {
                return std::future::pending().await;
            }
        }
    }

    async fn remove_topic(&self, topic: TopicId) -> Result<(), TierError> {
        // Each name is tried once, so this ends even if the store goes on listing one.
        let mut after: Option<String> = None;
        loop {
            let listed = self
                .bucket
                .store()?
                .list(&topic_prefix(topic), after.as_deref(), limits::LIST_PAGE)
                .await?;
            if listed.is_empty() {
                break;
            }
            let names: Vec<String> = listed.into_iter().map(|object| object.name).collect();
            self.delete(&names, drop).await?;
            after = names.last().cloned();
        }
        let finished = TierRemovalRecord {
            topic_id: topic.0,
            is_finished: true,
            ..TierRemovalRecord::default()
        };
        self.propose(LeaderEpoch::NONE, finished.into(), Retention::NONE).await
    }
}
