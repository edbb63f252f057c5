//! Manages the producer state of a log and its snapshot files.
//! After a restart or a truncation, the state is rebuilt from the newest usable snapshot and the batches after it.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;

use dohle_protocol::batch::BatchHeader;
use dohle_protocol::control_record::EndTxnMarker;
use dohle_protocol::id::{LeaderEpoch, Offset, ProducerId};

use crate::disk::{Disk, DiskFile};
use crate::file_name;
use crate::partition_dir::PartitionDir;
use crate::partition_log::{AppendContext, AppendError};
use crate::producer_snapshot::{self, ProducerSnapshotEntry};
use crate::producer_state::{Admission, ProducerState};
use crate::read_view::ReadView;
use crate::scan::{Scan, ScanError};
use crate::segment::Segment;
use crate::segment_list::{self, SegmentList};
use crate::sync_target::unless_deleted;
use crate::transient_error::TransientError;
use crate::txn_index::AbortedTxn;

const MARKER_BYTES: usize = 78;
const END: Offset = Offset(i64::MAX);

#[derive(Debug, Default)]
pub(crate) struct Producers {
    state: ProducerState,
    newest_snapshot: Option<Offset>,
    /// The state was replayed from the first segment without a snapshot, so it lacks the producers of any earlier records.
    pub(crate) lacks_earlier_producers: bool,
}

/// The inputs for rebuilding the producer state from a log.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Replay<'a> {
    pub(crate) dir: &'a PartitionDir,
    pub(crate) segments: &'a SegmentList,
    pub(crate) now_ms: i64,
    /// Snapshots beyond this offset are not trusted, and are removed.
    pub(crate) snapshots_up_to: Offset,
    /// Whether the absence of snapshots proves that there are no producers, as after a clean shutdown.
    pub(crate) trust_absence: bool,
    /// The producer state and aborted transactions that recovery has already computed for the first batches of some segments.
    pub(crate) prefixes: &'a [ReplayedPrefix],
}

/// The result of replaying the first batches of a segment, all of which are intact.
#[derive(Debug)]
pub(crate) struct ReplayedPrefix {
    pub(crate) base_offset: Offset,
    pub(crate) end: Offset,
    pub(crate) size: u64,
    pub(crate) state: ProducerState,
    pub(crate) aborts: Vec<AbortedTxn>,
}

impl ReplayedPrefix {
    /// An empty prefix of the segment at `base_offset`, with the producer `state` at its start.
    pub(crate) fn empty(base_offset: Offset, state: ProducerState) -> ReplayedPrefix {
        ReplayedPrefix {
            base_offset,
            end: base_offset,
            size: 0,
            state,
            aborts: Vec::new(),
        }
    }

    pub(crate) fn extend(&mut self, batch: &BatchHeader, marker: Option<&EndTxnMarker>, now_ms: i64) {
        self.aborts.extend(apply(&mut self.state, batch, marker, now_ms));
        self.end = batch.next_offset();
        self.size += batch.size_in_bytes() as u64;
    }
}

#[inline]
pub(crate) fn apply(state: &mut ProducerState, batch: &BatchHeader, marker: Option<&EndTxnMarker>, now_ms: i64) -> Option<AbortedTxn> {
    let completed = state.apply(batch, marker, now_ms).filter(|completed| completed.aborted)?;
    Some(AbortedTxn {
        producer_id: completed.producer_id,
        first_offset: completed.first_offset,
        last_offset: completed.last_offset,
        last_stable_offset: state.last_stable_offset_after(&completed),
    })
}

impl Producers {
    pub(crate) fn state(&self) -> &ProducerState {
        &self.state
    }

    pub(crate) fn state_mut(&mut self) -> &mut ProducerState {
        &mut self.state
    }

    /// Decides whether a batch with assigned offsets is appended, is a duplicate, or is rejected. `marker` is set for a control batch.
    #[inline]
    pub(crate) fn admit(
        &mut self,
        batch: &BatchHeader,
        marker: Option<&EndTxnMarker>,
        context: &AppendContext,
    ) -> Result<Admission, AppendError> {
        let producer_id = batch.producer_id;
        let admission = self.state.check(batch, marker, context.origin);
        if let Some(reason) = context.earlier_rejection
            && self.state.is_ahead(producer_id, &admission)
        {
            return Err(AppendError::EarlierBatchRejected { producer_id, reason });
        }
        let admission = admission?;
        if matches!(admission, Admission::Append)
            && self
                .state
                .comes_too_early(batch, context.leader_epoch, context.now_ms, context.sequence_wait_ms)
        {
            let received = batch.base_sequence;
            return Err(AppendError::TooEarly { producer_id, received });
        }
        Ok(admission)
    }

    /// Applies an appended batch. Returns the entry for the transaction index if the batch aborts a transaction.
    pub(crate) fn apply(&mut self, batch: &BatchHeader, marker: Option<&EndTxnMarker>, now_ms: i64) -> Option<AbortedTxn> {
        apply(&mut self.state, batch, marker, now_ms)
    }

    /// The first offset of the oldest open or unreplicated transaction, or `high_watermark` if that is lower.
    pub(crate) fn last_stable_offset(&mut self, high_watermark: Offset) -> Offset {
        self.state.on_high_watermark(high_watermark);
        self.state
            .first_unstable_offset()
            .map_or(high_watermark, |first| first.min(high_watermark))
    }

    /// Writes a snapshot at `offset`, the log end offset, unless that snapshot exists.
    pub(crate) fn write_snapshot(&mut self, dir: &PartitionDir, offset: Offset) -> io::Result<()> {
        if self.newest_snapshot == Some(offset) {
            return Ok(());
        }
        self.write_snapshot_into(dir, offset)?;
        self.newest_snapshot = Some(offset);
        Ok(())
    }

    /// Writes the snapshot of a log that is being closed, unless there are neither producers nor an older snapshot.
    pub(crate) fn write_last_snapshot(&mut self, dir: &PartitionDir, log_end: Offset) -> io::Result<()> {
        if self.state.is_empty() && self.newest_snapshot.is_none() {
            return Ok(());
        }
        self.write_snapshot(dir, log_end)
    }

    /// Writes a snapshot at `offset` into `dir`, which may be that of a future log.
    pub(crate) fn write_snapshot_into(&self, dir: &PartitionDir, offset: Offset) -> io::Result<()> {
        let snapshot = self.state.encode_snapshot();
        dir.disk().write(&dir.file(offset, file_name::SNAPSHOT), &snapshot)
    }

    /// Takes the producer state of `other`, which the caller has written to this log's directory as the snapshot at `offset`.
    pub(crate) fn take_over(&mut self, other: &mut Producers, offset: Offset) {
        self.state = std::mem::take(&mut other.state);
        self.newest_snapshot = Some(offset);
        self.lacks_earlier_producers = other.lacks_earlier_producers;
    }

    /// Removes the snapshot at `offset`, unless it is the newest. No segment begins there any more, so no truncation needs it.
    pub(crate) fn drop_snapshot(&self, dir: &PartitionDir, offset: Offset) {
        if self.newest_snapshot != Some(offset) {
            dir.remove(offset, file_name::SNAPSHOT);
        }
    }

    /// Resets the state to `seed`, which the caller has written as the snapshot at `offset`, and removes all other snapshots.
    pub(crate) fn restart(&mut self, dir: &PartitionDir, offset: Offset, seed: Option<ProducerState>) -> io::Result<()> {
        self.newest_snapshot = seed.is_some().then_some(offset);
        self.state = seed.unwrap_or_default();
        self.lacks_earlier_producers = false;
        for snapshot in snapshots(dir)?
            .into_iter()
            .filter(|snapshot| Some(*snapshot) != self.newest_snapshot)
        {
            dir.remove(snapshot, file_name::SNAPSHOT);
        }
        Ok(())
    }

    /// Rebuilds the state after a truncation, even if it is empty: a removed marker, as at the end of mirroring, may have cleared it.
    pub(crate) fn reload(&mut self, replay: Replay<'_>) -> io::Result<()> {
        self.load(&snapshots(replay.dir)?, replay)
    }

    /// Rebuilds the state at the log end, and the transaction indexes that have been reset. Removes snapshots that are corrupt, beyond the
    /// limit, or no longer needed. `snapshots` are the offsets of the snapshot files, in ascending order.
    pub(crate) fn load(&mut self, snapshots: &[Offset], replay: Replay<'_>) -> io::Result<()> {
        let Replay { dir, segments, .. } = replay;
        *self = Producers::default();
        // A snapshot below the first segment is unusable: the markers of its open transactions may have been deleted.
        let is_usable = |snapshot: &Offset| (segments.first_offset()..=replay.snapshots_up_to).contains(snapshot);
        let (usable, unusable): (Vec<Offset>, Vec<Offset>) = snapshots.iter().copied().partition(is_usable);
        unusable.into_iter().for_each(|snapshot| dir.remove(snapshot, file_name::SNAPSHOT));
        let mut position = None;
        for (at, segment) in segments.iter().enumerate().filter(|(_, segment)| segment.aborted().needs_rebuild) {
            let end = segments.get(at + 1).map_or(END, |next| next.base_offset());
            let from = self.skip_ahead(position, segment.base_offset(), &usable, replay)?;
            self.replay(from..end, replay)?;
            position = Some(segment.loss().map_or(end, |loss| loss.offsets.start));
        }
        if position != Some(END) && !(position.is_none() && snapshots.is_empty() && replay.trust_absence) {
            let from = self.skip_ahead(position, END, &usable, replay)?;
            self.replay(from..END, replay)?;
        }
        for snapshot in usable.into_iter().filter(|snapshot| Some(*snapshot) < self.newest_snapshot) {
            // Keep the snapshots at segment starts, which a truncation may need.
            if segments.binary_search_by_key(&snapshot, |segment| segment.base_offset()).is_err() {
                dir.remove(snapshot, file_name::SNAPSHOT);
            }
        }
        Ok(())
    }

    /// Loads the newest intact snapshot from `position` to `limit`, if there is one. Returns the offset from which to replay.
    ///
    /// A snapshot at `position` is preferred to the replayed state, because compaction may have removed batches.
    fn skip_ahead(&mut self, position: Option<Offset>, limit: Offset, snapshots: &[Offset], replay: Replay<'_>) -> io::Result<Offset> {
        let candidates = snapshots[..snapshots.partition_point(|snapshot| *snapshot <= limit)].iter().rev();
        for &snapshot in candidates.take_while(|snapshot| Some(**snapshot) >= position) {
            let path = replay.dir.file(snapshot, file_name::SNAPSHOT);
            // The previous call may have removed this snapshot.
            let Some(bytes) = unless_deleted(replay.dir.disk().read(&path))? else {
                continue;
            };
            match producer_snapshot::decode(&bytes) {
                Ok(entries) => {
                    self.state = ProducerState::from_snapshot(&entries, replay.now_ms);
                    self.newest_snapshot = Some(snapshot);
                    self.lacks_earlier_producers = false;
                    return Ok(snapshot);
                }
                Err(error) => {
                    tracing::warn!(path = %path.display(), %error, "discarding a producer snapshot; replaying the log instead");
                    replay.dir.remove(snapshot, file_name::SNAPSHOT);
                }
            }
        }
        self.lacks_earlier_producers |= position.is_none();
        // Replay below the log start offset too, because a producer may retry a batch that is tiered or deleted.
        Ok(position.unwrap_or(replay.segments.first_offset()))
    }

    fn replay(&mut self, offsets: Range<Offset>, replay: Replay<'_>) -> io::Result<()> {
        let segments = &replay.segments[segment_list::segment_of(replay.segments, offsets.start)..];
        for segment in segments.iter().take_while(|segment| segment.base_offset() < offsets.end) {
            if segment.base_offset() >= offsets.start {
                self.rewrite_snapshot(replay.dir, segment.base_offset())?;
            }
            let is_ahead = |prefix: &&ReplayedPrefix| prefix.base_offset == segment.base_offset() && prefix.end >= offsets.start;
            self.replay_segment(segment, offsets.start..END, replay.prefixes.iter().find(is_ahead), replay.now_ms)?;
        }
        Ok(())
    }

    /// Applies the batches that begin in `offsets`. Adds aborted transactions to the segment's index if that has been reset.
    fn replay_segment(
        &mut self,
        segment: &Segment,
        offsets: Range<Offset>,
        prefix: Option<&ReplayedPrefix>,
        now_ms: i64,
    ) -> io::Result<()> {
        let from = offsets.start;
        let position = match prefix {
            Some(prefix) => prefix.size,
            None if segment.base_offset() < from => segment.lookup(from)?.position,
            None => 0,
        };
        let mut scan = Scan::new(&**segment.log(), position, segment.size(), segment.base_offset());
        let fill_index = std::mem::take(&mut segment.aborted().needs_rebuild);
        if let Some(prefix) = prefix {
            self.state = prefix.state.clone();
            for aborted in prefix.aborts.iter().filter(|_| fill_index) {
                segment.aborted().append(*aborted)?;
            }
        }
        let outcomes = segment.aborted().take_outcomes();
        let mut aborts = outcomes.as_deref().unwrap_or_default();
        let aborted_starts = BTreeSet::from_iter(aborts.iter().map(|txn| (txn.producer_id, txn.first_offset)));
        loop {
            let batch = match scan.next_batch() {
                Ok(Some((_, batch))) if batch.header.base_offset < offsets.end => batch,
                Ok(_) => break,
                Err(ScanError::Io(error)) => return Err(error),
                Err(error @ ScanError::Invalid { position, .. }) => {
                    let after_damage = segment.position_after_damage(position)?;
                    tracing::error!(path = %segment.log().path().display(), %error,
                        "a segment is corrupt; the producer state of the corrupt batches is lost");
                    scan = Scan::new(&**segment.log(), after_damage, segment.size(), segment.base_offset());
                    continue;
                }
            };
            if outcomes.is_some() {
                let (header, is_damaged) = (&batch.header, batch.verify_crc().is_err());
                let passed = aborts.partition_point(|txn| txn.last_offset < header.base_offset + i64::from(is_damaged));
                self.restore_aborts(segment, &aborts[..passed], now_ms)?;
                aborts = &aborts[passed..];
                // The old transaction index lists every abort, so an unlisted corrupt marker was a commit.
                if is_damaged && header.is_control() && header.size_in_bytes() == MARKER_BYTES {
                    self.end_transaction(header.producer_id, header.base_offset, true, now_ms);
                }
            }
            if batch.header.base_offset < from {
                continue;
            }
            if aborted_starts.contains(&(batch.header.producer_id, batch.header.base_offset)) {
                // An aborted transaction began here, so one that is still open was committed by a marker whose header is corrupt.
                self.end_transaction(batch.header.producer_id, batch.header.base_offset - 1, true, now_ms);
            }
            // A corrupt marker ends no transaction. A consumer that reads it gets an error.
            let marker = EndTxnMarker::from_batch(&batch)
                .ok()
                .flatten()
                .filter(|_| batch.verify_crc().is_ok());
            if let Some(aborted) = self.apply(&batch.header, marker.as_ref(), now_ms)
                && fill_index
            {
                segment.aborted().append(aborted)?;
            }
        }
        let in_damage = aborts.partition_point(|txn| segment.is_damaged_above(txn.last_offset));
        self.restore_aborts(segment, &aborts[..in_damage], now_ms)
    }

    /// Writes the snapshot at the start of a segment if it is missing. Once earlier segments are deleted, only it has their producers.
    fn rewrite_snapshot(&mut self, dir: &PartitionDir, offset: Offset) -> io::Result<()> {
        let path = dir.file(offset, file_name::SNAPSHOT);
        if self.state.is_empty() || dir.disk().len(&path)?.is_some() {
            return Ok(());
        }
        match dir.disk().replace(&path, &self.state.encode_snapshot()) {
            // Ignore transient errors, because a log must open even on a full disk.
            Err(error) if TransientError::of(&error).is_some() => {
                tracing::warn!(path = %path.display(), %error, "cannot rewrite a producer snapshot");
                Ok(())
            }
            written => written.map(|()| self.newest_snapshot = Some(offset)),
        }
    }

    /// Aborts those of `aborts` that are still open because their markers were corrupt.
    fn restore_aborts(&mut self, segment: &Segment, aborts: &[AbortedTxn], now_ms: i64) -> io::Result<()> {
        for txn in aborts {
            let first_offset = self.state.get(txn.producer_id).and_then(|entry| entry.txn_first_offset);
            if first_offset.is_some_and(|first| first < txn.last_offset)
                && let Some(aborted) = self.end_transaction(txn.producer_id, txn.last_offset, false, now_ms)
            {
                segment.aborted().append(aborted)?;
            }
        }
        Ok(())
    }

    /// Applies the marker that was at `offset`, if the producer has an open transaction.
    fn end_transaction(&mut self, producer_id: ProducerId, offset: Offset, committed: bool, now_ms: i64) -> Option<AbortedTxn> {
        let entry = self.state.get(producer_id).filter(|entry| entry.txn_first_offset.is_some())?;
        let marker = EndTxnMarker {
            committed,
            coordinator_epoch: entry.coordinator_epoch,
        };
        let mut header = BatchHeader::parse(&marker.to_batch(now_ms, producer_id, entry.epoch, LeaderEpoch::NONE)).ok()?;
        header.base_offset = offset;
        self.apply(&header, Some(&marker), now_ms)
    }
}

impl ReadView {
    /// The producer state at the start of the segment at index `at`, without reading that segment. Blocks.
    pub(crate) fn producers_before_segment(&self, dir: &PartitionDir, at: usize, now_ms: i64) -> io::Result<ProducerState> {
        let base_offset = self.segments[at].base_offset();
        match read_snapshot(dir, base_offset)? {
            Some(entries) => Ok(ProducerState::from_snapshot(&entries, now_ms)),
            None if at == 0 => Ok(ProducerState::default()),
            None => {
                let earlier = ReadView {
                    segments: self.segments[..at].to_vec().into(),
                    ..self.clone()
                };
                earlier.producers_at(&**dir.disk(), base_offset, now_ms)
            }
        }
    }

    /// The producer state before the batch at `offset`. `disk` is the log's disk. Blocks.
    pub fn producers_at(&self, disk: &dyn Disk, offset: Offset, now_ms: i64) -> io::Result<ProducerState> {
        let mut producers = Producers::default();
        let segments = &self.segments[..=segment_list::segment_of(&self.segments, offset)];
        let mut first = 0;
        for (at, segment) in segments.iter().enumerate().rev() {
            // Derive the name from the log file's, because a deleted segment's files share a suffix.
            let log = segment.log().path();
            let name = log.file_name().unwrap_or_default().to_string_lossy();
            let bytes = unless_deleted(disk.read(&log.with_file_name(name.replace(file_name::LOG, file_name::SNAPSHOT))))?;
            if let Some(entries) = bytes.and_then(|bytes| producer_snapshot::decode(&bytes).ok()) {
                producers.state = ProducerState::from_snapshot(&entries, now_ms);
                first = at;
                break;
            }
        }
        for segment in &segments[first..] {
            producers.replay_segment(segment, segment.base_offset()..offset, None, now_ms)?;
        }
        Ok(producers.state)
    }

    /// The last stable offset that the log would have if it ended at `end`. Blocks.
    pub fn last_stable_offset_at(&self, disk: &dyn Disk, end: Offset, now_ms: i64) -> io::Result<Offset> {
        let producers = self.producers_at(disk, end, now_ms)?;
        let open = producers.open_transactions().map(|txn| txn.first_offset);
        // Compaction may have removed the batches of these.
        let aborted_later = self.aborted_transactions(end, end).into_iter().map(|txn| txn.first_offset);
        Ok(open.chain(aborted_later).fold(end, Offset::min))
    }
}

/// Removes the snapshots below `end` with an open transaction. Once compaction removes its marker, a replay would never end it.
pub(crate) fn drop_snapshots_of_open_transactions(dir: &PartitionDir, end: Offset) -> io::Result<()> {
    for offset in snapshots(dir)?.into_iter().take_while(|offset| *offset < end) {
        if read_snapshot(dir, offset)?
            .iter()
            .flatten()
            .any(|entry| entry.txn_first_offset.is_some())
        {
            dir.remove(offset, file_name::SNAPSHOT);
        }
    }
    Ok(())
}

/// The producers in the snapshot at `offset`; `None` if it is missing or damaged.
pub(crate) fn read_snapshot(dir: &PartitionDir, offset: Offset) -> io::Result<Option<Vec<ProducerSnapshotEntry>>> {
    let bytes = unless_deleted(dir.disk().read(&dir.file(offset, file_name::SNAPSHOT)))?;
    Ok(bytes.and_then(|bytes| producer_snapshot::decode(&bytes).ok()))
}

fn snapshots(dir: &PartitionDir) -> io::Result<Vec<Offset>> {
    let entries = dir.disk().list(dir.path())?;
    let mut offsets: Vec<Offset> = entries
        .iter()
        .filter_map(|entry| file_name::parse(&entry.name))
        .filter(|(_, extension)| *extension == file_name::SNAPSHOT)
        .map(|(offset, _)| offset)
        .collect();
    offsets.sort_unstable();
    Ok(offsets)
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use dohle_protocol::ErrorCode;
    use dohle_protocol::batch::RecordBatch;
    use dohle_protocol::builder::RecordBatchBuilder;
    use dohle_protocol::id::{LeaderEpoch, ProducerEpoch, ProducerId};

    use super::*;
    use crate::disk::FaultyDisk;
    use crate::partition_log::AppendOrigin;

    struct Log {
        disk: FaultyDisk,
        dir: PartitionDir,
        segments: SegmentList,
        producers: Producers,
        end: Offset,
    }

    impl Log {
        fn new() -> Log {
            let disk = FaultyDisk::new();
            let dir = PartitionDir::new(Arc::new(disk.clone()), Path::new("log"));
            dir.disk().create_dir(dir.path()).unwrap();
            Log {
                segments: SegmentList::create(&dir, Offset::ZERO, 100).unwrap(),
                disk,
                dir,
                producers: Producers::default(),
                end: Offset::ZERO,
            }
        }

        fn batch(&self, producer_id: i64, sequence: i32) -> RecordBatch {
            let mut builder = RecordBatchBuilder::new()
                .producer(ProducerId(producer_id), ProducerEpoch(0), sequence)
                .base_offset(self.end);
            builder.append(1_000, None, Some(b"value"), &[]);
            RecordBatch::parse(&builder.build()).unwrap()
        }

        fn write(&mut self, producer_id: i64, sequence: i32) {
            let batch = self.batch(producer_id, sequence);
            self.segments.active().append(&batch.bytes, [&batch.header], None).unwrap();
            self.producers.apply(&batch.header, None, 0);
            self.end = batch.header.next_offset();
        }

        fn read(&self, snapshots: &[Offset], snapshots_up_to: Offset, trust_absence: bool) -> Producers {
            let replay = Replay {
                dir: &self.dir,
                segments: &self.segments,
                now_ms: 0,
                snapshots_up_to,
                trust_absence,
                prefixes: &[],
            };
            let mut producers = Producers::default();
            producers.load(snapshots, replay).unwrap();
            producers
        }
    }

    #[test]
    fn the_state_is_the_same_from_a_snapshot_and_from_the_log() {
        let mut log = Log::new();
        log.write(1, 0);
        log.write(2, 0);
        log.producers.write_snapshot(&log.dir, Offset(2)).unwrap();
        log.write(1, 1);
        let expected = log.producers.state().to_snapshot();
        assert_eq!(snapshots(&log.dir).unwrap(), [Offset(2)]);
        let read = log.read(&[Offset(2)], Offset(3), false);
        assert_eq!(
            (read.state().to_snapshot(), read.newest_snapshot),
            (expected.clone(), Some(Offset(2)))
        );
        let read = log.read(&[], Offset(3), false);
        assert_eq!((read.state().to_snapshot(), read.newest_snapshot), (expected, None));
        assert!(log.read(&[], Offset(3), true).state().is_empty(), "a log closed in order had none");
    }

    #[test]
    fn a_snapshot_that_is_damaged_or_beyond_what_was_synced_is_removed() {
        let mut log = Log::new();
        log.write(1, 0);
        log.producers.write_snapshot(&log.dir, Offset(1)).unwrap();
        log.write(1, 1);
        log.producers.write_snapshot(&log.dir, Offset(2)).unwrap();
        log.disk
            .tamper(&log.dir.file(Offset(1), file_name::SNAPSHOT), |content| content[20] ^= 1);
        let read = log.read(&[Offset(1), Offset(2)], Offset(1), false);
        assert_eq!(read.state().to_snapshot(), log.producers.state().to_snapshot());
        assert_eq!(snapshots(&log.dir).unwrap(), []);
    }

    #[test]
    fn a_batch_after_a_rejected_one_gets_the_same_error() {
        let mut log = Log::new();
        log.write(1, 0);
        let context = AppendContext {
            leader_epoch: LeaderEpoch(0),
            now_ms: 0,
            origin: AppendOrigin::Client,
            zstd_allowed: true,
            earlier_rejection: Some(ErrorCode::NotEnoughReplicas),
            sequence_wait_ms: 0,
        };
        let mut admit = |producer_id, sequence| {
            let header = log.batch(producer_id, sequence).header;
            let admission = log.producers.admit(&header, None, &context);
            admission.map_err(|error| error.error_code())
        };
        assert_eq!(admit(1, 1), Ok(Admission::Append), "nothing is missing before it");
        assert!(matches!(admit(1, 0), Ok(Admission::Duplicate(_))));
        assert_eq!(admit(1, 2), Err(ErrorCode::NotEnoughReplicas));
        assert_eq!(admit(2, 5), Err(ErrorCode::NotEnoughReplicas), "nobody knows what came before");
    }
}
