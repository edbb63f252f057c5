//! Saves the records of objects that the partition's history lacks, before a sweep deletes those objects.
//!
//! An object that no pointer names is usually a failed upload, whose records the partition still has. But a cluster that has started from a
//! snapshot of its disks also finds the uploads that followed the snapshot. They get another name, which no sweep, repair or restore takes
//! for a part of the chain.

use std::sync::Arc;

use dohle_protocol::id::{LeaderEpoch, Offset};
use dohle_remote_store::{ErrorKind, Range};
use dohle_replication_runtime::LocalReplica;
use dohle_tier::limits::OBJECT_BYTES;
use dohle_tier::{Chain, Footer, Kind, ObjectId, ObjectRef, TRAILER_BYTES, era_of, partition_prefix};

use crate::PartitionId;
use crate::bucket::object_name;
use crate::error::TierError;
use crate::service::TieredStorage;

const NAME_PREFIX: &str = "set-aside-";

impl TieredStorage {
    /// Whether a garbage object may be deleted. If it has the only copy of its records, the leader first sets them aside.
    pub(crate) async fn release(&self, replica: &LocalReplica, chain: &mut Chain, id: ObjectId) -> Result<bool, TierError> {
        let (partition, pointer) = ((replica.topic_id, replica.partition), *chain.pointer());
        let has_records = matches!(id.kind, Kind::Data | Kind::Cleaned);
        // A committed pointer has given up these offsets.
        let is_abandoned = id.base_offset < pointer.start || era_of(id.sequence) < era_of(pointer.sequence);
        if !has_records || is_abandoned {
            return Ok(true);
        }
        let Some(footer) = self.intact_footer(partition, id).await? else {
            return Ok(true);
        };
        let is_known = replica.inspect(|log| {
            let local_epoch = |offset| log.epochs().epoch_at(offset).filter(|_| offset < log.log_end_offset());
            let is_deleted = pointer.head.is_none() && footer.end_offset <= log.log_start_offset();
            is_deleted || is_in_history(&footer, |offset| chain.epoch_at(offset).or_else(|| local_epoch(offset)))
        })?;
        if is_known && !self.replaces_lost_object(partition, chain, id).await? {
            return Ok(true);
        }
        // A follower may merely be behind.
        if replica.leading_epoch().is_err() {
            return Ok(false);
        }
        let url = self.set_aside(partition, &footer).await?;
        tracing::warn!(
            "{}-{}: the store has offsets {} to {} of a history that this cluster lacks, as after a start from a snapshot. They were set \
             aside in {url}",
            replica.topic,
            replica.partition,
            id.base_offset,
            footer.end_offset - 1
        );
        Ok(true)
    }

    /// `None` if the object is missing or corrupt.
    async fn intact_footer(&self, partition: PartitionId, id: ObjectId) -> Result<Option<Arc<Footer>>, TierError> {
        let load = async {
            let name = object_name(partition, id);
            let trailer = self.bucket.store()?.get(&name, Range::Suffix(TRAILER_BYTES as u64)).await?;
            let Ok(footer_bytes) = Footer::length(id, &trailer.bytes) else {
                return Ok(None);
            };
            self.bucket.footer_once(partition, ObjectRef { id, footer_bytes }).await.map(Some)
        };
        load.await
            .or_else(|error: TierError| if error.is_damage() { Ok(None) } else { Err(error) })
    }

    /// Whether a compaction that this cluster does not know has written the object, and has deleted the one that the chain names.
    async fn replaces_lost_object(&self, partition: PartitionId, chain: &mut Chain, id: ObjectId) -> Result<bool, TierError> {
        if id.kind != Kind::Cleaned {
            return Ok(false);
        }
        match self
            .bucket
            .query(partition, chain, |chain| chain.find_offset(id.base_offset))
            .await?
        {
            Some(named) => Ok(self.intact_footer(partition, named.object.id).await?.is_none()),
            None => Ok(false),
        }
    }

    /// Copies the object, and returns the copy's URL.
    async fn set_aside(&self, partition: PartitionId, footer: &Footer) -> Result<String, TierError> {
        let _memory = self.upload_memory.acquire_many(footer.batch_bytes().min(OBJECT_BYTES) as u32).await;
        let object = self
            .owned_store()
            .await?
            .get(&object_name(partition, footer.id), Range::All)
            .await?;
        let name = format!("{}{NAME_PREFIX}{}", partition_prefix(partition.0, partition.1), footer.id);
        let store = self.owned_store().await?;
        match store.create(&name, vec![object.bytes]).await {
            Err(error) if error.kind() != ErrorKind::Exists => Err(error.into()),
            _ => Ok(store.url_of(&name)),
        }
    }
}

/// Whether a log with these leader epochs has the object's records. As in replication, logs that agree on an offset's epoch agree up to it.
fn is_in_history(footer: &Footer, epoch_at: impl Fn(Offset) -> Option<LeaderEpoch>) -> bool {
    let Some(epoch) = epoch_at(footer.end_offset - 1) else {
        return false;
    };
    match &footer.epochs[..footer.epochs.partition_point(|it| it.start_offset < footer.end_offset)] {
        // Compaction stores no epochs, but it cannot have seen records of a later leader.
        [] => epoch <= footer.id.leader_epoch,
        [only] => epoch == only.epoch,
        // Both histories may have an epoch of this number, so compare its start too.
        [.., previous, last] => epoch == last.epoch && epoch_at(last.start_offset - 1).is_none_or(|before| before == previous.epoch),
    }
}
