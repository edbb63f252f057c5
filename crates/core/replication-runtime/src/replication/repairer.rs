//! Repairs damaged replicas from their leaders, once the controller has taken them out of the ISR (`local_replica/damage.rs`).
//!
//! The damaged batches are fetched and written in place. Where that is not possible the whole log is copied again, but it is dropped only after
//! the leader has shown that it can serve all of it: this replica may hold the only good copy of a batch that is damaged there.

mod stale_log;

use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use dohle_client_core::{ClientError, Connection};
use dohle_node_config::connect_to_broker;
use dohle_protocol::ErrorCode;
use dohle_protocol::batch::{self, BatchError, RecordBatch};
use dohle_protocol::id::{LeaderEpoch, Offset};
use dohle_protocol::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData, ReplicaState};
use dohle_protocol::messages::offset_for_leader_epoch::{OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic};
use dohle_service::system;
use dohle_storage::{Damage, DamagedRange, LogError, PartitionLog, PatchError, ReadView, RepairNeed};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::limits;
use crate::local_replica::{DiskHung, LocalReplica, RepairSource};
use crate::replica_node::ReplicaNode;
use crate::replication::fetcher::request;
use crate::replication::gaps;

/// Why an attempt has failed. The log is no worse than before.
#[derive(Debug, thiserror::Error)]
enum RepairError {
    #[error("the leader cannot be reached: {0}")]
    Unreachable(#[from] ClientError),
    #[error("the leader responds with {code} at offset {offset}")]
    Refused { offset: Offset, code: ErrorCode },
    #[error("the leader's batch at offset {offset} is damaged: {reason}")]
    DamagedThere { offset: Offset, reason: BatchError },
    #[error("the leader has not sent the records at offset {0}")]
    NoRecords(Offset),
    #[error("more damage was found meanwhile")]
    MoreDamage,
    #[error(transparent)]
    Patch(#[from] PatchError),
    #[error(transparent)]
    SetAside(#[from] LogError),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    DiskHung(#[from] DiskHung),
}

impl RepairError {
    /// The offset at which the leader's log is damaged, if that has caused the error.
    fn damage_of_leader(&self) -> Option<Offset> {
        match self {
            RepairError::Refused { offset, code } if *code == ErrorCode::CorruptMessage => Some(*offset),
            RepairError::DamagedThere { offset, .. } => Some(*offset),
            _ => None,
        }
    }
}

/// A replica that waits for its next attempt.
struct Pending {
    replica: Weak<LocalReplica>,
    due: Instant,
    backoff: Duration,
    /// An offset at which the leader's log is damaged too. It is retried, since an operator may restore the file.
    watched: Option<Offset>,
}

/// Repairs one replica at a time, until `stop`.
pub async fn run(broker: Arc<ReplicaNode>, stop: CancellationToken) {
    let mut pending: Vec<Pending> = Vec::new();
    stop.run_until_cancelled(async {
        loop {
            for replica in broker.services.repairs.take() {
                pending.retain(|other| !other.replica.ptr_eq(&replica));
                let (due, backoff) = (Instant::now(), limits::REPAIR_BACKOFF.delay_after(1));
                pending.push(Pending {
                    replica,
                    due,
                    backoff,
                    watched: None,
                });
            }
            pending.sort_by_key(|next| std::cmp::Reverse(next.due));
            let due = pending.last().map(|next| next.due);
            tokio::select! {
                () = broker.services.repairs.added() => continue,
                () = tokio::time::sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {}
            }
            if let Some(next) = pending.pop() {
                pending.extend(attempt(&broker, next).await);
            }
        }
    })
    .await;
}

/// Makes one repair attempt. Returns the next attempt, if one is needed.
async fn attempt(broker: &ReplicaNode, pending: Pending) -> Option<Pending> {
    let replica = pending.replica.upgrade()?;
    let began = Instant::now();
    recheck_permissions(&replica).await;
    let next = match pending.watched {
        None => try_repair(broker, &replica).await.map(|error| error.damage_of_leader()),
        Some(offset) => watch_leader(broker, &replica, offset).await.map(Some),
    };
    let watched = next.or_else(|| replica.has_denied_segment().then_some(None))?;
    // Back off for at least as long as the attempt took, since it may read a whole log.
    let backoff = pending.backoff.max(began.elapsed());
    Some(Pending {
        replica: pending.replica,
        due: Instant::now() + backoff,
        backoff: limits::REPAIR_BACKOFF.delay_following(backoff),
        watched,
    })
}

/// Ends the damage of a log whose segments may be read again.
async fn recheck_permissions(replica: &LocalReplica) {
    let Some(log) = replica.scrub_view().filter(ReadView::has_denied_segment) else {
        return;
    };
    if matches!(system::spawn_blocking(move || log.recheck_denied_segments()).await, Ok(Ok(()))) && replica.end_repair() {
        tracing::info!("{}-{}: all segments can be read again", replica.topic, replica.partition.0);
    }
}

/// Copies the damaged records once the leader has the one at `offset` again. Returns that offset if it has to be checked again.
async fn watch_leader(broker: &ReplicaNode, replica: &Arc<LocalReplica>, offset: Offset) -> Option<Offset> {
    let source = replica.source_with_shared_damage()?;
    if has_intact_batch(broker, replica, source, offset).await.is_err() {
        return Some(offset);
    }
    if let Err(error) = gaps::copy_from_leader(broker, replica).await {
        let (topic, partition) = (&replica.topic, replica.partition.0);
        tracing::info!("{topic}-{partition}: this replica leaves the ISR for a repair: {error}");
        replica.resume_repair();
    }
    None
}

/// Repairs the replica if it needs that. Returns the error if the repair has failed.
async fn try_repair(broker: &ReplicaNode, replica: &Arc<LocalReplica>) -> Option<RepairError> {
    let Some(source) = replica.repair_source() else {
        return stale_log::try_replace(broker, replica).await;
    };
    let error = repair(broker, replica, source).await.err()?;
    let topic = &replica.topic;
    let partition = replica.partition.0;
    let leader = source.leader;
    if error.damage_of_leader().is_some() {
        if !replica.give_up_repair(source.epoch) {
            return Some(RepairError::MoreDamage);
        }
        tracing::warn!(
            "{topic}-{partition}: this replica cannot be repaired from broker {leader}, and follows it with its damage: {error}. If no \
             replica has these records, give them up with `dohle accept-loss`"
        );
    } else {
        tracing::warn!("{topic}-{partition}: this replica cannot be repaired from broker {leader} yet and stays as it is: {error}");
    }
    Some(error)
}

/// Checks that the leader can serve `offset`. It fetches as a consumer, because a follower's fetch offset would count as its log end.
async fn has_intact_batch(
    broker: &ReplicaNode,
    replica: &Arc<LocalReplica>,
    source: RepairSource,
    offset: Offset,
) -> Result<(), RepairError> {
    let leader = Leader::connect(broker, replica, source).await?;
    let request = FetchRequest {
        replica_state: ReplicaState::default(),
        ..leader.request(offset, LeaderEpoch::NONE)
    };
    let response = leader.send(&request, offset).await?;
    let batches = intact_batches(response.records.unwrap_or_default(), offset)?;
    batches.first().map(drop).ok_or(RepairError::NoRecords(offset))
}

async fn repair(broker: &ReplicaNode, replica: &Arc<LocalReplica>, source: RepairSource) -> Result<(), RepairError> {
    let leader = Leader::connect(broker, replica, source).await?;
    let is_patched = match repair_need(replica).await {
        Ok(need) => leader.patch_all(need.ranges).await? && !need.needs_copy && !replica.needs_copy(),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => false,
        Err(error) => return Err(error.into()),
    };
    if !is_patched {
        leader.verify_log().await?;
        // That may have taken long, and a corrected owner saves the copy.
        recheck_permissions(replica).await;
        if replica.repair_source().is_none() {
            return Ok(());
        }
        let damaged = Arc::clone(replica);
        let diverges_at = leader.divergence().await?;
        system::spawn_blocking(move || damaged.set_aside_from(diverges_at))
            .await
            .map_err(io::Error::from)??;
        replica.allow_replacement(source.epoch);
        return Ok(());
    }
    // Verify the patched segments by reading them back.
    repair_need(replica).await?;
    replica.end_repair().then_some(()).ok_or(RepairError::MoreDamage)
}

async fn repair_need(replica: &LocalReplica) -> io::Result<RepairNeed> {
    let view = replica.inspect(PartitionLog::read_view)?;
    system::spawn_blocking(move || view.repair_need()).await?
}

/// A connection to the leader of the damaged replica.
///
/// It fetches as a follower, which needs no other ACL. The leader treats such a fetch offset as the follower's log end, so no offset is
/// sent that could return this replica to the ISR with records missing.
struct Leader<'a> {
    broker: &'a ReplicaNode,
    replica: &'a Arc<LocalReplica>,
    epoch: LeaderEpoch,
    connection: Connection,
}

impl<'a> Leader<'a> {
    async fn connect(broker: &'a ReplicaNode, replica: &'a Arc<LocalReplica>, source: RepairSource) -> Result<Leader<'a>, RepairError> {
        let image = broker.quorum.image();
        let config = request::connection_config(broker);
        Ok(Leader {
            broker,
            replica,
            epoch: source.epoch,
            connection: connect_to_broker(&image, &broker.config, source.leader, config).await?,
        })
    }

    /// Overwrites the damaged ranges with the leader's batches. Returns false if some do not fit.
    ///
    /// It goes on after a range that cannot be patched: if the leader is damaged too, the log cannot be copied either.
    async fn patch_all(&self, ranges: Vec<DamagedRange>) -> Result<bool, RepairError> {
        let mut outcome = Ok(true);
        for range in ranges {
            match self.patch(range).await {
                Err(error) if error.damage_of_leader().is_none() => return Err(error),
                patched => outcome = outcome.and_then(|all_fit| Ok(patched? && all_fit)),
            }
        }
        outcome
    }

    async fn patch(&self, range: DamagedRange) -> Result<bool, RepairError> {
        let Some(batches) = self.replacement(&range.damage).await? else {
            return Ok(false);
        };
        let (replica, damage) = (Arc::clone(self.replica), range.damage.clone());
        match system::spawn_blocking(move || replica.patch(&range, &batches))
            .await
            .map_err(io::Error::from)?
        {
            Err(PatchError::Mismatch) => return Ok(false),
            patched => patched?,
        }
        self.broker.services.metrics.integrity.repaired_in_place();
        let (topic, partition) = (&self.replica.topic, self.replica.partition.0);
        tracing::warn!("{topic}-{partition}: repaired with the leader's batches: {damage}");
        Ok(true)
    }

    /// The leader's batches for the damaged offsets, up to the damaged size. `None` if its local log lacks them or diverges there.
    async fn replacement(&self, damage: &Damage) -> Result<Option<Bytes>, RepairError> {
        let bytes_max = (damage.bytes.end - damage.bytes.start) as usize;
        let mut offset = damage.offsets.start;
        let mut replacement = BytesMut::new();
        while offset < damage.offsets.end && replacement.len() < bytes_max {
            let response = match self.fetch(offset, self.replica.epoch_at(offset - 1)?).await {
                Err(RepairError::Refused {
                    code: ErrorCode::OffsetOutOfRange | ErrorCode::OffsetMovedToTieredStorage,
                    ..
                }) => return Ok(None),
                response => response?,
            };
            let batches = intact_batches(response.records.unwrap_or_default(), offset)?;
            if response.diverging_epoch.epoch >= 0 || batches.is_empty() {
                return Ok(None);
            }
            for batch in batches {
                offset = batch.header.next_offset();
                if batch.header.base_offset < damage.offsets.end {
                    replacement.extend_from_slice(&batch.bytes);
                }
            }
        }
        Ok(Some(replacement.freeze()))
    }

    /// Reads all committed records of the leader that this replica may have, and verifies them.
    async fn verify_log(&self) -> Result<(), RepairError> {
        let me = self.broker.services.me;
        let is_tiered = self.replica.is_tiered();
        let earliest = if is_tiered { request::EARLIEST_LOCAL } else { request::EARLIEST };
        let start = request::offset_at(&self.connection, me, self.replica, self.epoch, earliest).await;
        let start = start.ok_or_else(|| ClientError::Incomplete("it did not return its log start offset".to_owned()))?;
        let (mut offset, mut end) = (start, self.replica.inspect(PartitionLog::log_end_offset)?);
        while offset < end {
            let response = self.fetch(offset, LeaderEpoch::NONE).await?;
            end = end.min(Offset(response.high_watermark));
            match intact_batches(response.records.unwrap_or_default(), offset)?.last() {
                Some(last) => offset = last.header.next_offset(),
                None if offset < end => return Err(RepairError::NoRecords(offset)),
                None => {}
            }
        }
        Ok(())
    }

    /// The offset from which the leader lacks this replica's records, found by their leader epochs.
    async fn divergence(&self) -> Result<Offset, RepairError> {
        let (start, mut end) = self.replica.inspect(|log| (log.log_start_offset(), log.log_end_offset()))?;
        while end > start {
            let epoch = self.replica.epoch_at(end - 1)?;
            // As on any follower, records without an epoch are assumed to match the leader's.
            if epoch == LeaderEpoch::NONE {
                break;
            }
            let (shared_epoch, shared_end) = self.end_of_epoch(epoch, end).await?;
            if shared_epoch >= epoch {
                return Ok(end.min(shared_end));
            }
            let own = self.replica.inspect(|log| log.epochs().end_offset_for(shared_epoch, end))?;
            end = shared_end.min(own.end_offset).min(end - 1);
        }
        Ok(end)
    }

    /// The leader's latest epoch that is not above `epoch`, and its end. `offset` is only for the error.
    async fn end_of_epoch(&self, epoch: LeaderEpoch, offset: Offset) -> Result<(LeaderEpoch, Offset), RepairError> {
        let partition = OffsetForLeaderPartition {
            partition: self.replica.partition.0,
            current_leader_epoch: self.epoch.0,
            leader_epoch: epoch.0,
            ..OffsetForLeaderPartition::default()
        };
        let request = OffsetForLeaderEpochRequest {
            replica_id: self.broker.services.me.0,
            topics: vec![OffsetForLeaderTopic {
                topic: self.replica.topic.to_string(),
                partitions: vec![partition],
                ..OffsetForLeaderTopic::default()
            }],
            ..OffsetForLeaderEpochRequest::default()
        };
        let response = self.connection.call(&request).await?;
        let found = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
        let found = found.ok_or_else(|| ClientError::Incomplete("it did not return the end of an epoch".to_owned()))?;
        match ErrorCode::from_code(found.error_code) {
            ErrorCode::None => Ok((LeaderEpoch(found.leader_epoch), Offset(found.end_offset))),
            code => Err(RepairError::Refused { offset, code }),
        }
    }

    /// Fetches at `offset`, and retries while the leader's replication throttle withholds the records.
    async fn fetch(&self, offset: Offset, last_epoch: LeaderEpoch) -> Result<PartitionData, RepairError> {
        let deadline = Instant::now() + limits::REPAIR_THROTTLE_WAIT_MAX;
        loop {
            let data = self.send(&self.request(offset, last_epoch), offset).await?;
            let is_withheld = data.records.as_ref().is_none_or(Bytes::is_empty) && offset.0 < data.high_watermark;
            if !is_withheld || Instant::now() >= deadline {
                return Ok(data);
            }
        }
    }

    fn request(&self, offset: Offset, last_epoch: LeaderEpoch) -> FetchRequest {
        let partition = FetchPartition {
            partition: self.replica.partition.0,
            current_leader_epoch: self.epoch.0,
            fetch_offset: offset.0,
            last_fetched_epoch: last_epoch.0,
            log_start_offset: 0,
            partition_max_bytes: limits::REPAIR_FETCH_BYTES_MAX,
            ..FetchPartition::default()
        };
        let about = FetchRequest {
            topics: vec![FetchTopic {
                topic_id: self.replica.topic_id.0,
                partitions: vec![partition],
                ..FetchTopic::default()
            }],
            ..FetchRequest::default()
        };
        request::fetch(self.broker, about, limits::REPLICA_FETCH_WAIT_MAX)
    }

    /// Sends a fetch, and returns its only partition. `offset` is used only in errors.
    async fn send(&self, fetch: &FetchRequest, offset: Offset) -> Result<PartitionData, RepairError> {
        let response = self.connection.call_up_to(fetch, request::FETCH_VERSION).await?;
        let data = response.responses.into_iter().flat_map(|topic| topic.partitions).next();
        match ErrorCode::from_code(data.as_ref().map_or(response.error_code, |data| data.error_code)) {
            ErrorCode::None => data.ok_or(RepairError::NoRecords(offset)),
            code => Err(RepairError::Refused { offset, code }),
        }
    }
}

/// Verifies the batches of a fetch at `offset`, and returns the intact ones.
fn intact_batches(records: Bytes, mut offset: Offset) -> Result<Vec<RecordBatch>, RepairError> {
    let mut intact = Vec::new();
    for batch in batch::batches(records) {
        let batch = match batch.and_then(|batch| batch.verify_crc().map(|()| batch)) {
            Ok(batch) if batch.header.next_offset() > offset => batch,
            Ok(_) => return Err(RepairError::NoRecords(offset)),
            // Stop at a truncated or corrupt batch: the next fetch begins with it, if it is needed.
            Err(_) if !intact.is_empty() => break,
            Err(reason) => return Err(RepairError::DamagedThere { offset, reason }),
        };
        offset = batch.header.next_offset();
        intact.push(batch);
    }
    Ok(intact)
}
