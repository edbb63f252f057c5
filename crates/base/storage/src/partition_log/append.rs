//! Appends batches: validates them, detects duplicates, assigns offsets, and writes once.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use dohle_protocol::ErrorCode;
use dohle_protocol::batch::{self, BatchError, NO_TIMESTAMP, RecordBatch, TimestampType};
use dohle_protocol::builder::RecordBatchBuilder;
use dohle_protocol::control_record::EndTxnMarker;
use dohle_protocol::id::{LeaderEpoch, Offset, ProducerId};
use dohle_protocol::record::RecordError;

use super::{LogError, PartitionLog};
use crate::batch_validator::{self, PendingBatch, RecordRejection, ValidationContext, ValidationError};
use crate::producer_state::{Admission, ProducerError};
use crate::segment::AppendFailure;
use crate::segment::resume_points::ResumeWriter;
use crate::{file_name, limits};

/// The source of an append, which determines how strictly it is validated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppendOrigin {
    /// A producer, whose batches are fully validated.
    Client,
    /// A coordinator in this process, which may write control records.
    Coordinator,
    /// The metadata quorum, appending to its Raft log.
    Quorum,
}

#[derive(Debug, Clone, Copy)]
pub struct AppendContext {
    pub leader_epoch: LeaderEpoch,
    pub now_ms: i64,
    pub origin: AppendOrigin,
    /// Whether the batch may use zstd. False for Produce before version 7.
    pub zstd_allowed: bool,
    /// The error with which an earlier batch of this producer was recently rejected, if any.
    /// A batch that follows that one in sequence, or might, is rejected with the same error.
    pub earlier_rejection: Option<ErrorCode>,
    /// How long an unknown producer that does not start at sequence 0 gets a retriable error, because its earlier batches may be in flight
    /// to the previous leader. 0 disables the wait.
    pub sequence_wait_ms: i64,
}

#[derive(Debug, Clone)]
pub struct AppendInfo {
    pub base_offset: Offset,
    pub last_offset: Offset,
    /// The append time under `LogAppendTime`, and otherwise -1.
    pub log_append_time_ms: i64,
    pub log_start_offset: Offset,
    /// Whether the batch was already in the log. If so, nothing was written, and the offsets are the original ones.
    pub duplicate: bool,
    /// Whether the append rolled a segment. The caller should then start a sync, which records the old segment as complete.
    pub rolled: bool,
    /// The batches as written; empty for a duplicate.
    pub bytes: Bytes,
}

#[derive(Debug, thiserror::Error)]
pub enum AppendError {
    #[error(transparent)]
    Invalid(#[from] ValidationError),
    #[error(transparent)]
    Producer(#[from] ProducerError),
    #[error("the transaction marker is malformed: {0}")]
    Marker(RecordError),
    #[error("batch of {size} bytes is larger than a segment of {max}")]
    LargerThanSegment { size: usize, max: usize },
    #[error("batch from the leader: {0}")]
    Replicated(BatchError),
    #[error("offsets {first} to {last} do not follow the log end offset {log_end}")]
    Offsets { first: Offset, last: Offset, log_end: Offset },
    #[error("a batch of epoch {epoch} from a leader of epoch {leader_epoch}, after one of epoch {latest}")]
    Epochs {
        epoch: LeaderEpoch,
        latest: LeaderEpoch,
        leader_epoch: LeaderEpoch,
    },
    #[error(transparent)]
    Storage(#[from] LogError),
    #[error("an earlier batch of producer {producer_id} was rejected: {reason}")]
    EarlierBatchRejected { producer_id: ProducerId, reason: ErrorCode },
    #[error("unknown producer {producer_id} sent sequence {received}; its earlier batches, sent to another leader, may still be retried")]
    TooEarly { producer_id: ProducerId, received: i32 },
    #[error("an earlier write failed; the log must be reopened")]
    Torn,
}

impl AppendError {
    pub fn error_code(&self) -> ErrorCode {
        match self {
            AppendError::Invalid(error) => error.error_code(),
            AppendError::Producer(error) => error.error_code(),
            AppendError::Marker(_) => ErrorCode::InvalidRecord,
            AppendError::LargerThanSegment { .. } => ErrorCode::RecordListTooLarge,
            AppendError::Replicated(_) => ErrorCode::CorruptMessage,
            AppendError::Epochs { .. } => ErrorCode::FencedLeaderEpoch,
            AppendError::Offsets { .. } => ErrorCode::OffsetOutOfRange,
            AppendError::EarlierBatchRejected { reason, .. } => *reason,
            // All clients retry after this error, and none treats it as a sequence gap.
            AppendError::TooEarly { .. } => ErrorCode::NotEnoughReplicas,
            AppendError::Storage(_) | AppendError::Torn => ErrorCode::KafkaStorageError,
        }
    }

    /// The rejected records. Empty if the error concerns the whole batch.
    pub fn rejections(&self) -> &[RecordRejection] {
        match self {
            AppendError::Invalid(error) => error.rejections(),
            _ => &[],
        }
    }

    /// Whether the error is a permanent disk failure, after which the directory should go offline.
    pub fn is_disk_failure(&self) -> bool {
        match self {
            AppendError::Storage(error) => error.transient_error().is_none(),
            AppendError::Torn => true,
            _ => false,
        }
    }
}

impl PartitionLog {
    /// Appends one batch, and assigns it the next offsets and the leader's epoch. Its bytes are patched in place if they are not shared.
    pub fn append_as_leader<'a>(&mut self, batch: impl Into<PendingBatch<'a>>, context: AppendContext) -> Result<AppendInfo, AppendError> {
        self.append_new(batch.into(), context)
    }

    fn append_new(&mut self, batch: PendingBatch<'_>, context: AppendContext) -> Result<AppendInfo, AppendError> {
        let stamps = self.config.timestamp_type == TimestampType::LogAppendTime;
        // Another batch may have overtaken this one during its validation, and `LogAppendTime` must not run backwards.
        let was_overtaken = stamps && (1..=limits::OVERTAKEN_MS_MAX).contains(&self.seen_ms.saturating_sub(context.now_ms));
        let now_ms = if was_overtaken { self.seen_ms } else { context.now_ms };
        self.begin_append(now_ms)?;
        let valid = batch_validator::validate(
            batch,
            &self.config,
            ValidationContext {
                origin: context.origin,
                now_ms,
                zstd_allowed: context.zstd_allowed,
            },
        )?;
        let batch = valid.assign_offsets(self.log_end, context.leader_epoch);
        let marker = EndTxnMarker::from_batch(&batch).map_err(AppendError::Marker)?;
        let info = AppendInfo {
            base_offset: batch.header.base_offset,
            last_offset: batch.header.last_offset(),
            log_append_time_ms: if stamps { now_ms } else { NO_TIMESTAMP },
            log_start_offset: self.earliest_offset(),
            duplicate: false,
            rolled: false,
            bytes: Bytes::new(),
        };
        match self.producers.admit(&batch.header, marker.as_ref(), &context)? {
            Admission::Append => {
                let size = batch.bytes.len();
                let max = self.config.segment_bytes as usize;
                if size > max {
                    return Err(AppendError::LargerThanSegment { size, max });
                }
                let batches = [(batch, marker)];
                let rolled = self.write(&batches, &batches[0].0.bytes, now_ms)?;
                let [(RecordBatch { bytes, .. }, _)] = batches;
                Ok(AppendInfo { rolled, bytes, ..info })
            }
            Admission::Duplicate(known) => Ok(AppendInfo {
                base_offset: known.first_offset(),
                last_offset: known.last_offset,
                // As in Kafka, a duplicate returns a timestamp even under CreateTime: the batch's max timestamp.
                log_append_time_ms: known.timestamp,
                duplicate: true,
                ..info
            }),
        }
    }

    /// Appends batches from the leader of `leader_epoch`, keeping their offsets and epochs. There may be gaps between them. A partial last
    /// batch is ignored. A batch that exceeds `segment.bytes` gets its own segment, since it was written under another limit.
    pub fn append_as_follower(&mut self, mut records: Bytes, leader_epoch: LeaderEpoch, now_ms: i64) -> Result<AppendInfo, AppendError> {
        self.begin_append(now_ms)?;
        if let Some(trimmed) = self.trim_leading_gap(&records) {
            records = trimmed;
        }
        let (batches, size) = self.check_replicated(&records, leader_epoch)?;
        records.truncate(size);
        let mut info = AppendInfo {
            base_offset: batches.first().map_or(self.log_end, |(batch, _)| batch.header.base_offset),
            last_offset: batches.last().map_or(self.log_end - 1, |(batch, _)| batch.header.last_offset()),
            log_append_time_ms: NO_TIMESTAMP,
            log_start_offset: self.earliest_offset(),
            duplicate: false,
            rolled: false,
            bytes: records,
        };
        if size <= self.config.segment_bytes as usize && !batches.is_empty() {
            info.rolled = self.write(&batches, &info.bytes, now_ms)?;
        } else {
            for batch in batches {
                let bytes = batch.0.bytes.clone();
                info.rolled |= self.write(&[batch], &bytes, now_ms)?;
            }
        }
        Ok(info)
    }

    /// If `records` begin with a gap that this log ends within, returns them with only the rest of that gap.
    fn trim_leading_gap(&self, records: &Bytes) -> Option<Bytes> {
        let header = batch::BatchHeader::parse(records)
            .ok()
            .filter(|header| header.base_offset < self.log_end)?;
        let gap = RecordBatch::parse(records)
            .ok()
            .filter(|gap| header.is_gap() && gap.verify_crc().is_ok())?;
        let rest = Some(self.log_end..header.next_offset()).filter(|rest| !rest.is_empty())?;
        let builder = RecordBatchBuilder::new().leader_epoch(header.partition_leader_epoch);
        let trimmed = builder.build_gap(rest, header.max_timestamp);
        Some([&trimmed[..], &records[gap.bytes.len()..]].concat().into())
    }

    fn begin_append(&mut self, now_ms: i64) -> Result<(), AppendError> {
        self.seen_ms = now_ms;
        if self.torn { Err(AppendError::Torn) } else { Ok(()) }
    }

    /// Validates the whole batches of `records`, and returns them with their total size.
    ///
    /// A batch with a later epoch than its sender's (KAFKA-18723), or an earlier one than its predecessor's, comes from a log that was
    /// truncated and rewritten during the read. It may not continue this log, and is rejected.
    fn check_replicated(&self, records: &Bytes, leader_epoch: LeaderEpoch) -> Result<(Vec<AssignedBatch>, usize), AppendError> {
        let mut batches = Vec::new();
        let mut size = 0;
        let mut log_end = self.log_end;
        let mut latest = self.last_record_epoch();
        for batch in batch::batches(records.clone()) {
            let batch = match batch {
                Ok(batch) => batch,
                Err(BatchError::Cut { .. }) if size > 0 => break,
                Err(error) => return Err(AppendError::Replicated(error)),
            };
            batch.verify_crc().map_err(AppendError::Replicated)?;
            let (first, last) = (batch.header.base_offset, batch.header.last_offset());
            if first < log_end || last < first || last.0 == i64::MAX {
                return Err(AppendError::Offsets { first, last, log_end });
            }
            let epoch = batch.header.partition_leader_epoch;
            let goes_back = !epoch.is_none() && epoch < latest;
            if epoch > leader_epoch || goes_back {
                return Err(AppendError::Epochs {
                    epoch,
                    latest,
                    leader_epoch,
                });
            }
            latest = latest.max(epoch);
            let marker = EndTxnMarker::from_batch(&batch).map_err(AppendError::Marker)?;
            log_end = last + 1;
            size += batch.bytes.len();
            batches.push((batch, marker));
        }
        Ok((batches, size))
    }

    /// Writes `batches`, whose encoded form is `bytes`. Returns whether that rolled a segment.
    fn write(&mut self, batches: &[AssignedBatch], bytes: &Bytes, now_ms: i64) -> Result<bool, AppendError> {
        let rolled = self.roll_for(batches, bytes.len(), now_ms)?;
        let headers = batches.iter().map(|(batch, _)| &batch.header);
        self.announce_gaps(headers.clone())?;
        let appended = self.segments.active().append(bytes, headers, self.direct_write_buffers());
        appended.map_err(|failure| match failure {
            AppendFailure::Refused(source) => self.error("appending to", source),
            AppendFailure::Torn(source) => self.torn_by("appending to", source),
        })?;
        self.extend_journal_tail(bytes);
        if self.recent_from(now_ms).is_none() {
            self.recent = Some((self.log_end, now_ms));
        }
        for (batch, marker) in batches {
            self.log_end = batch.header.next_offset();
            let has_epoch_begun = self.epochs.assign(batch.header.partition_leader_epoch, batch.header.base_offset);
            self.durability.on_epochs(has_epoch_begun);
            if let Some(aborted) = self.producers.apply(&batch.header, marker.as_ref(), now_ms) {
                // The journal does not cover the transaction index.
                self.bypass_journal();
                if self.segments.active().aborted().entries().is_empty() {
                    // The first entry creates the index file.
                    self.durability.on_name_change();
                }
                let noted = self.segments.active().aborted().append(aborted);
                // The batches are in the log, but read_committed consumers would miss the abort. Only recovery can repair that.
                noted.map_err(|source| self.torn_by("appending to the transaction index of", source))?;
            }
        }
        let active = self.segments.active();
        if self.resume_points.is_due(active)
            && let Some((last, _)) = batches.last()
        {
            let interval = self.config.resume_interval_bytes;
            self.resume_points
                .append(&self.dir, active, &last.header, self.producers.state(), interval);
        }
        Ok(rolled)
    }

    /// Rolls the active segment if the batches do not fit it, or it is old enough. Returns whether it has rolled.
    fn roll_for(&mut self, batches: &[AssignedBatch], size: usize, now_ms: i64) -> Result<bool, AppendError> {
        let max = self.config.segment_bytes as usize;
        let (Some((first, _)), Some((last, _))) = (batches.first(), batches.last()) else {
            return Ok(false);
        };
        let (first, last) = (&first.header, &last.header);
        let newest = batches
            .iter()
            .map(|(batch, _)| batch.header.max_timestamp)
            .max()
            .unwrap_or(NO_TIMESTAMP);
        let active = self.segments.active();
        let full = active.size() + size as u64 > max as u64 || !active.can_hold(last.last_offset());
        let due = full || self.is_due(newest, now_ms).map_err(|source| self.error("reading", source))?;
        if !due {
            return Ok(false);
        }
        // Leave no gap between segments, so that recovery notices a lost end, unless the index could not hold the offsets.
        let near = last.last_offset() - self.log_end <= i64::from(i32::MAX);
        self.roll_at(if near { self.log_end } else { first.base_offset }, now_ms)?;
        Ok(true)
    }

    /// Whether the active segment must roll because of its age or a full index. The age uses record timestamps if there are any.
    fn is_due(&self, newest: i64, now_ms: i64) -> io::Result<bool> {
        let active = self.segments.active();
        if active.size() == 0 {
            return Ok(false);
        }
        let age_ms = match active.first_timestamp()? {
            Some(first) if newest > NO_TIMESTAMP => newest.saturating_sub(first),
            Some(_) => 0,
            None => now_ms.saturating_sub(self.rolled_at_ms),
        };
        // Only closed segments can be compacted, so `max.compaction.lag.ms` forces a roll.
        let lag_ms_max = if self.config.compact {
            self.config.max_compaction_lag_ms
        } else {
            i64::MAX
        };
        let limit_ms = self.config.segment_ms.min(lag_ms_max);
        let age_ms_max = limit_ms.saturating_sub(self.jitter_ms(active.base_offset())).max(0);
        Ok(age_ms > age_ms_max || active.offset_index_bytes()? + 8 > self.config.segment_index_bytes as usize)
    }

    /// A deterministic jitter below `segment_jitter_ms` that differs between partitions and segments.
    fn jitter_ms(&self, base_offset: Offset) -> i64 {
        if self.config.segment_jitter_ms <= 0 {
            return 0;
        }
        let name = self
            .identity
            .topic
            .bytes()
            .fold(0u64, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3));
        let salt = (self.identity.partition.0 as u64) << 40 ^ base_offset.0 as u64;
        let mixed = (name ^ salt).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 1;
        (mixed % self.config.segment_jitter_ms as u64) as i64
    }

    /// Closes the active segment and begins a new one at the end of the log. Does nothing if the active segment is empty.
    pub fn roll(&mut self, now_ms: i64) -> Result<(), LogError> {
        self.roll_at(self.log_end, now_ms)
    }

    pub(super) fn roll_at(&mut self, base_offset: Offset, now_ms: i64) -> Result<(), LogError> {
        let active = Arc::clone(self.segments.active());
        if active.size() == 0 && active.base_offset() == base_offset {
            return Ok(());
        }
        if self.torn {
            return Err(self.error("closing a segment of", io::Error::other("an earlier write or sync failed")));
        }
        active.finish().map_err(|source| self.error("closing a segment of", source))?;
        if !self.manifest.exists() {
            // Store the list of segments first, or recovery could not find the log start if a crash kept only the second segment.
            self.commit_manifest(&self.describe_from(0))?;
        }
        // Every rolled segment starts with a snapshot, so that recovery never has to read more than the unsynced records.
        self.producers
            .write_snapshot(&self.dir, base_offset)
            .map_err(|source| self.error("writing the producer snapshot of", source))?;
        self.segments
            .add(&self.dir, base_offset, self.config.index_interval_bytes)
            .map_err(|source| self.error("creating a segment in", source))?;
        self.resume_points = ResumeWriter::default();
        // Remove an older segment's saved scan states: a truncation that far back removes a whole segment, and can afford to read one.
        if let [.., old, _, _] = &self.segments[..]
            && active.size() >= u64::from(self.config.resume_interval_bytes)
        {
            self.dir.remove(old.base_offset(), file_name::RESUME);
        }
        if base_offset == self.log_end {
            self.durability.on_journaled_name();
        } else {
            // A recovery would end the log at this gap, unless the manifest lists both segments.
            self.durability.on_name_change();
        }
        self.gaps.close();
        self.manifest.mark_rolled();
        self.rolled_at_ms = now_ms;
        Ok(())
    }
}

/// A batch with its final offsets, and its transaction marker if it is one.
type AssignedBatch = (RecordBatch, Option<EndTxnMarker>);
