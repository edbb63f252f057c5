//! Decides what to do with the source's response for one partition. A mirror never truncates: if the source no longer continues its log, the
//! partition fails and keeps what it has.

use bytes::Bytes;
use dohle_protocol::ErrorCode;
use dohle_protocol::batch::{BatchError, BatchHeader};
use dohle_protocol::id::{LeaderEpoch, Offset};
use dohle_protocol::messages::fetch::PartitionData;

use crate::limits::APPEND_BYTES;

/// Why a partition is not copied any more, until an operator resumes it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    #[error("the source has diverged: it has lost or replaced copied records, at the latest from offset {0}")]
    Diverged(Offset),
    #[error("the topic was deleted and recreated at the source")]
    Recreated,
    #[error("hole: the source deleted offsets {first} to {last} before they were copied")]
    Hole { first: Offset, last: Offset },
    #[error("hole: the source deleted the records before offset {0}, and skipping them would empty a protected topic")]
    ProtectedHole(Offset),
    #[error("hole: the marker of an open transaction may have been compacted away at offset {0}, after delete.retention.ms")]
    MarkerExpired(Offset),
    #[error("hole: the source has deleted the record at offset {0}, and its tombstone expired (delete.retention.ms) before it was copied")]
    TombstoneExpired(Offset),
    #[error(
        "the source still has the record at offset {0}, which was deleted here: before the failover, its tombstone expired \
         (delete.retention.ms) without being copied"
    )]
    UndeletedAtSource(Offset),
    #[error("the source has a damaged message of format {magic} at offset {offset}, which cannot be converted")]
    OldFormat { magic: i8, offset: Offset },
    #[error(
        "the records from offset {0} on cannot be set aside, because they, or a transaction that they end, were compacted, tiered or \
         deleted. Save what you need of this topic and delete it here, so that it is copied anew"
    )]
    CannotRewind(Offset),
    #[error("the drill cannot be undone in place, because it has added partitions, or records were compacted, tiered or deleted during it")]
    CannotUndoDrill,
}

/// Why a response is not applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Rejection {
    /// The partition is fetched again later, with new metadata.
    Retry(String),
    Fail(Failure),
    /// The caller looks up the source's offsets, and calls [`on_out_of_range`].
    OutOfRange,
    /// The local leader epoch has to be raised above this one of the source first.
    EpochTooLow(LeaderEpoch),
}

/// The local log when the fetch was sent.
#[derive(Debug, Clone, Copy)]
pub struct Position {
    pub start: Offset,
    pub end: Offset,
    /// [`LeaderEpoch::NONE`] if the log has never held a record.
    pub last_epoch: LeaderEpoch,
    /// The local one. Copied batches must have an earlier epoch.
    pub leader_epoch: LeaderEpoch,
}

impl Position {
    pub fn has_never_held_a_record(self) -> bool {
        self.start == self.end && self.last_epoch.is_none()
    }

    fn advance(&mut self, batch: &BatchHeader) {
        (self.end, self.last_epoch) = (batch.next_offset(), self.last_epoch.max(batch.partition_leader_epoch));
    }
}

/// The whole batches of a response.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Append {
    /// Runs of batches, each with the offset at which the log ends before it.
    pub pieces: Vec<(Offset, Bytes)>,
    /// Where compaction first removed records that follow ones copied earlier. A piece begins there.
    pub gap: Option<Offset>,
}

fn check(position: Position, data: &PartitionData) -> Result<(), Rejection> {
    let diverging_at = Offset(data.diverging_epoch.end_offset);
    match ErrorCode::from_code(data.error_code) {
        ErrorCode::OffsetOutOfRange => Err(Rejection::OutOfRange),
        ErrorCode::None if diverging_at >= Offset::ZERO => Err(Rejection::Fail(Failure::Diverged(diverging_at.min(position.end - 1)))),
        // The high watermark of a new leader may be behind for a moment.
        ErrorCode::None if data.high_watermark < position.end.0 => Err(Rejection::Retry(format!(
            "the source ends at offset {}, before this copy",
            data.high_watermark
        ))),
        ErrorCode::None => Ok(()),
        error => Err(Rejection::Retry(format!("the source responds with {error}"))),
    }
}

/// The response to a fetch from the end of the log.
pub fn on_records(position: Position, data: &PartitionData) -> Result<Append, Rejection> {
    check(position, data)?;
    let (mut rest, mut append) = (data.records.clone().unwrap_or_default(), Append::default());
    let (mut next, mut piece_start, mut size) = (position, position.end, 0);
    loop {
        let header = match next_batch(next, &rest[size..]) {
            Err(rejection) if next.end == position.end => return Err(rejection),
            // The next fetch begins with a bad batch, and reports it.
            parsed => parsed.ok().flatten(),
        };
        let has_gap = header
            .as_ref()
            .is_some_and(|it| it.base_offset > next.end || !(is_complete(it) || it.is_gap()));
        if has_gap && position.start < position.end {
            append.gap.get_or_insert(next.end);
        }
        if size >= APPEND_BYTES || size > 0 && (header.is_none() || append.gap == Some(next.end)) {
            append.pieces.push((piece_start, rest.split_to(size)));
            (piece_start, size) = (next.end, 0);
        }
        let Some(header) = header else { return Ok(append) };
        next.advance(&header);
        size += header.size_in_bytes();
    }
}

/// The log as it will be once the response is appended.
pub fn position_after(mut position: Position, data: &PartitionData) -> Result<Position, Rejection> {
    check(position, data)?;
    let mut rest = data.records.as_deref().unwrap_or_default();
    while let Some(header) = next_batch(position, rest)? {
        position.advance(&header);
        rest = &rest[header.size_in_bytes()..];
    }
    Ok(position)
}

/// The first batch of `bytes`, if it is whole and continues the log.
fn next_batch(log: Position, bytes: &[u8]) -> Result<Option<BatchHeader>, Rejection> {
    let offset = log.end;
    let header = match BatchHeader::parse(bytes) {
        Ok(header) if header.size_in_bytes() <= bytes.len() => header,
        Ok(_) | Err(BatchError::Cut { .. }) => return Ok(None),
        Err(BatchError::Magic(magic @ 0..=1)) => return Err(Rejection::Fail(Failure::OldFormat { magic, offset })),
        Err(error) => {
            return Err(Rejection::Retry(format!(
                "the source sent a corrupt batch at offset {offset}: {error}"
            )));
        }
    };
    let epoch = header.partition_leader_epoch;
    // Only an empty log may start within a batch. A copy may end among records that the source has lost since.
    let overlaps = header.base_offset < offset && log.start < log.end && !log.last_epoch.is_none() && !header.is_gap();
    let goes_back = !epoch.is_none() && epoch < log.last_epoch;
    if !has_valid_offsets(&header) || header.last_offset() < offset {
        Err(Rejection::Retry(format!(
            "the source sent a batch with wrong offsets at offset {offset}"
        )))
    } else if overlaps || goes_back {
        Err(Rejection::Fail(Failure::Diverged(offset - 1)))
    } else if epoch >= log.leader_epoch {
        Err(Rejection::EpochTooLow(epoch))
    } else {
        Ok(Some(header))
    }
}

fn has_valid_offsets(header: &BatchHeader) -> bool {
    (0..i64::MAX / 2).contains(&header.base_offset.0) && header.last_offset_delta >= 0
}

/// Whether compaction has left all records of the batch.
fn is_complete(header: &BatchHeader) -> bool {
    header.record_count > header.last_offset_delta
}

/// The response to a fetch of the last copied batch, `ours`. Epochs alone do not show a source that lost records without an election, or a
/// recreated topic without an id. Returns false if the response had no room for the batch.
pub fn on_last_batch(position: Position, ours: &BatchHeader, data: &PartitionData) -> Result<bool, Rejection> {
    match check(position, data) {
        // The fetch from the end shows whether more than this batch is gone.
        Err(Rejection::OutOfRange) => return Ok(true),
        checked => checked?,
    }
    let theirs = match BatchHeader::parse(data.records.as_deref().unwrap_or_default()) {
        Ok(theirs) => theirs,
        Err(BatchError::Cut { .. }) => return Ok(false),
        Err(error) => {
            return Err(Rejection::Retry(format!(
                "the source's copy of the last batch is unreadable: {error}"
            )));
        }
    };
    let identity = |it: &BatchHeader| (it.base_offset, it.last_offset_delta, it.producer_id);
    let is_original = |it: &BatchHeader| is_complete(it) && it.delete_horizon().is_none();
    // A batch without an epoch has got one when it was copied.
    let lacks_epoch = theirs.partition_leader_epoch.is_none();
    let is_same = identity(ours) == identity(&theirs)
        && (lacks_epoch || ours.partition_leader_epoch == theirs.partition_leader_epoch)
        && (ours.crc == theirs.crc || !is_original(ours) || !is_original(&theirs));
    // In the old formats, compaction moves the first offset of a compressed message.
    let has_shrunk = lacks_epoch && theirs.base_offset > ours.base_offset && theirs.last_offset() == ours.last_offset();
    let is_compacted_away = theirs.base_offset > ours.last_offset();
    let is_lost = theirs.is_gap() && theirs.partition_leader_epoch == ours.partition_leader_epoch;
    if is_same || has_shrunk || is_compacted_away || is_lost {
        Ok(true)
    } else {
        Err(Rejection::Fail(Failure::Diverged(ours.base_offset)))
    }
}

/// The source holds `start..end`, and has refused the fetch offset. Returns the offset at which to restart the log.
pub fn on_out_of_range(position: Position, start: Offset, end: Offset, skips_hole: bool) -> Result<Offset, Rejection> {
    if start > position.end && skips_hole {
        Ok(start)
    } else if start > position.end {
        Err(Rejection::Fail(Failure::Hole {
            first: position.end,
            last: start - 1,
        }))
    } else if end < position.end {
        Err(Rejection::Fail(Failure::Diverged(end)))
    } else {
        Err(Rejection::Retry(format!(
            "the source does not know offset {} in leader epoch {}",
            position.end, position.last_epoch
        )))
    }
}
