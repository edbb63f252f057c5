//! One partition of a fetcher: what to ask the source for, and how its response is appended.

use std::sync::Arc;

use anyhow::Result;
use bytes::Bytes;
use dohle_mirror::copy::{self, Position, Rejection};
use dohle_mirror::{FetchSession, UncertainTransactions};
use dohle_protocol::batch::BatchHeader;
use dohle_protocol::id::{LeaderEpoch, Offset};
use dohle_protocol::messages::fetch::{FetchPartition, PartitionData};
use dohle_replication_runtime::ProduceWait;
use dohle_service::clock;
use dohle_storage::ReadRequest;

use crate::link::Link;
use crate::partition::{Lease, Partition, local_error};
use crate::{limits, verify};

/// What the next fetch of a partition is for.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Phase {
    /// The source has to show the same batch as the last one of the log.
    Confirming(BatchHeader),
    /// The source's high watermark is below the last batch. Only a fetch from the end shows whether its log is that short too.
    AheadOfSource,
    Copying,
}

pub(super) struct Fetched {
    pub(super) lease: Lease,
    pub(super) position: Position,
    pub(super) phase: Phase,
    /// The source's high watermark in the latest response that had this partition.
    pub(super) source_end: Option<i64>,
    /// The offset in the prefetch, at which the log must end after the current append.
    pub(super) prefetch_offset: Option<Offset>,
}

pub(super) fn retry(error: impl std::fmt::Display) -> Rejection {
    Rejection::Retry(format!("{error:#}"))
}

pub(super) fn reject(lease: &Lease, rejection: Rejection) {
    lease.update(|state| match rejection {
        Rejection::Fail(failure) => lease.partition.fail(state, &failure),
        Rejection::Retry(reason) => state.error = Some(reason),
        Rejection::EpochTooLow(epoch) => {
            state.fetched_epoch = Some(epoch);
            state.error = Some(format!("waiting for a leader epoch above the source's {epoch}"));
        }
        Rejection::OutOfRange => {}
    });
}

/// Restarts the log at `start` if it ends before, and reads its last batch if that is on the local disk. Blocks.
pub(super) fn prepare(partition: &Partition, start: Offset) -> Result<(Position, Option<BatchHeader>)> {
    let end = partition.position()?.end;
    let replica = &partition.replica;
    let stored = partition.state.lock().stored.clone();
    let start = start.max(Offset(stored.start_offset.max(stored.restart_offset)));
    if start > end {
        let is_first_copy = partition.state.lock().is_first_copy() && stored.rewind_offset < 0;
        replica
            .restart_mirror(partition.epoch, end, start, is_first_copy)
            .map_err(local_error)?;
        // Tiered records are still there.
        partition.state.lock().source_start = replica.is_tiered().then_some(start);
    }
    let position = partition.position()?;
    let log = replica.inspect(|log| log.read_view())?;
    if position.end <= log.log_start_offset() {
        return Ok((position, None));
    }
    let request = ReadRequest {
        offset: position.end - 1,
        upper_bound: position.end,
        max_bytes: 1,
        min_one_batch: true,
    };
    let read = replica.read_log(&log, partition.epoch, request)?;
    let last = BatchHeader::parse(&read.records).ok();
    if let Some(last) = last.as_ref().filter(|it| it.max_timestamp <= clock::now_ms()) {
        let since_ms = &mut partition.state.lock().behind_since_ms;
        *since_ms = last.max_timestamp.max(*since_ms);
    }
    Ok((position, last))
}

impl Fetched {
    pub(super) fn ask(&self, session: &mut FetchSession, position: Position) {
        let key = &self.lease.partition.key;
        let route = self.lease.route;
        let (offset, bytes) = match self.phase {
            Phase::Confirming(last) => (last.last_offset(), last.size_in_bytes()),
            _ => (position.end, *limits::FETCH_BYTES.end()),
        };
        let is_unknown = self.lease.partition.state.lock().unknown_epoch == Some(position.last_epoch);
        let last_epoch = if is_unknown { LeaderEpoch::NONE } else { position.last_epoch };
        let wanted = FetchPartition {
            partition: key.1,
            current_leader_epoch: route.leader_epoch,
            fetch_offset: offset.0,
            last_fetched_epoch: last_epoch.0,
            partition_max_bytes: i32::try_from(bytes).unwrap_or(i32::MAX),
            ..Default::default()
        };
        session.set(key, route.topic_id, wanted);
    }

    /// The source holds `start..end`, and has refused the fetch offset.
    pub(super) fn restart_offset(&self, start: Offset, end: Offset, is_purged: bool) -> Result<Offset, Rejection> {
        let partition = &self.lease.partition;
        let position = self.position;
        let mut state = partition.state.lock();
        state.progress.advance(partition.log().map_or(-1, |log| log.high_watermark.0));
        let is_first_copy = state.is_first_copy();
        let is_new = is_first_copy && position.has_never_held_a_record();
        // A first copy begins in the segment that the source deletes next.
        let is_overtaken = is_first_copy && self.source_end.is_some() && state.stored.rewind_offset < 0;
        let is_accepted = state.stored.skips_hole && state.stored.end_offset == position.end.0;
        if position.last_epoch == LeaderEpoch(0) && (start..=end).contains(&position.end) {
            // Kafka keeps no epochs for a topic in an old format, and refuses a fetch that names one.
            state.unknown_epoch = Some(position.last_epoch);
        }
        let start = copy::on_out_of_range(position, start, end, is_new || is_purged || is_overtaken || is_accepted)?;
        let is_exempt = is_first_copy && state.stored.rewind_offset < 0;
        if partition.replica.is_protected() && position.start < position.end && !is_exempt {
            return Err(Rejection::Fail(copy::Failure::ProtectedHole(start)));
        }
        if !is_new && !is_purged {
            let mirror = &partition.topic.mirror;
            let from = position.end;
            tracing::warn!("mirror {mirror}: {partition} drops its records, and skips from offset {from} to {start}");
            state.wanted.has_skipped = true;
        }
        state.wanted.restart_offset = start.0;
        Ok(start)
    }

    /// Returns whether the response shows that the partition has everything. One that is behind is healthy only after a fetch from its end.
    fn confirm(&mut self, data: &PartitionData) -> Result<bool, Rejection> {
        let Phase::Confirming(last) = self.phase else {
            copy::on_records(self.position, data)?;
            return Err(retry("the source's high watermark was behind this copy"));
        };
        let has_offsets = data.error_code == 0;
        match copy::on_last_batch(self.position, &last, data) {
            Ok(false) => {}
            Ok(true) => {
                self.phase = Phase::Copying;
                self.lease.update(|state| state.is_confirmed = has_offsets);
            }
            Err(lagging @ Rejection::Retry(_)) if has_offsets && data.high_watermark < self.position.end.0 => {
                self.phase = Phase::AheadOfSource;
                reject(&self.lease, lagging);
            }
            Err(rejection) => return Err(rejection),
        }
        Ok(self.phase == Phase::Copying && has_offsets && data.high_watermark == self.position.end.0)
    }

    /// Prepares the `pieces` from a gap on. The log ends at `end`, and the source's begins at `source_start`.
    async fn pass_gap(&self, link: &Link, end: Offset, source_start: Offset, pieces: &mut [(Offset, Bytes)]) -> Result<(), Rejection> {
        let partition = &self.lease.partition;
        let Some(at_risk) = partition.admit_gap() else {
            return Err(retry("the source has compacted records that were not copied yet"));
        };
        let mut uncertain = UncertainTransactions::new(at_risk, pieces, source_start);
        let source = link.source().await.map_err(retry)?;
        let cleared = verify::find_uncertain_batches(source, self.lease.route, partition, end, &mut uncertain).await;
        cleared.map_err(retry)?;
        let count = uncertain.abort(pieces).map_err(Rejection::Fail)?;
        if count > 0 {
            let mirror = &partition.topic.mirror;
            tracing::info!("mirror {mirror}: {partition} aborts open transactions that the source has compacted away: {count}");
        }
        Ok(())
    }

    /// Returns the bytes that were appended.
    pub(super) async fn apply(
        &mut self,
        link: &Link,
        data: &PartitionData,
        asked_ms: i64,
        replication: &Arc<ProduceWait>,
    ) -> Result<usize, Rejection> {
        let partition = Arc::clone(&self.lease.partition);
        let mut append = copy::Append::default();
        if self.phase != Phase::Copying {
            if !self.confirm(data)? {
                return Ok(0);
            }
        } else {
            // The log start offset may have moved since.
            self.position.start = partition.position().map_err(retry)?.start;
            append = copy::on_records(self.position, data)?;
        }
        self.source_end = Some(data.high_watermark);
        if !self
            .lease
            .update(|state| state.progress.observe(data.high_watermark, asked_ms, limits::CONTACT_VALID_MS))
        {
            return Err(retry("the lease is revoked"));
        }
        let mut bytes = 0;
        for index in 0..append.pieces.len() {
            let end = append.pieces[index].0;
            if append.gap == Some(end) {
                self.pass_gap(link, end, Offset(data.log_start_offset), &mut append.pieces[index..])
                    .await?;
            }
            let records = std::mem::take(&mut append.pieces[index].1);
            partition.state.lock().appends_since_ms.get_or_insert(asked_ms);
            if bytes > 0 {
                tokio::task::yield_now().await;
            }
            bytes += records.len();
            partition
                .replica
                .append_mirrored(partition.epoch, end, records)
                .map_err(|error| retry(local_error(error)))?;
        }
        self.position = partition.position().map_err(retry)?;
        if self.prefetch_offset.take().is_some_and(|offset| offset != self.position.end) {
            return Err(retry("the log does not end where the next fetch begins"));
        }
        if bytes >= *limits::FETCH_BYTES.start() / 2 {
            // An error shows at the next append.
            let _ = partition
                .replica
                .park_until_acknowledged(partition.epoch, self.position.end, || replication.ticket(0).into());
        }
        self.lease.update(|state| {
            let floor = self.position.start.max(Offset(state.stored.keeps_below));
            state.source_start = Some(Offset(data.log_start_offset)).filter(|start| *start > floor);
            state.is_confirmed = true;
            state.error = None;
            state.retries = 0;
        });
        partition.follow_log_start();
        Ok(bytes)
    }
}
