//! Manages the producer state of a log and its snapshot files. After a start or a truncation the state comes from the newest snapshot that
//! can be used, and the batches after it.

use std::io;

use dohle_protocol::batch::BatchHeader;
use dohle_protocol::control_record::EndTxnMarker;
use dohle_protocol::id::{LeaderEpoch, Offset, ProducerId};

use crate::file_name;
use crate::partition_dir::PartitionDir;
use crate::partition_log::{AppendContext, AppendError};
use crate::producer_snapshot;
use crate::producer_state::{Admission, ProducerState};
use crate::scan::{Scan, ScanError};
use crate::segment::Segment;
use crate::segment_list::{self, SegmentList};
use crate::sync_target::unless_deleted;
use crate::trouble::Trouble;
use crate::txn_index::AbortedTxn;

/// Size of a batch with a transaction marker.
const MARKER_BYTES: usize = 78;

#[derive(Debug, Default)]
pub(crate) struct Producers {
    state: ProducerState,
    /// Offset of the newest snapshot in the directory.
    newest_snapshot: Option<Offset>,
}

/// What is to be read again, and where it is.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Replay<'a> {
    pub(crate) dir: &'a PartitionDir,
    pub(crate) segments: &'a SegmentList,
    pub(crate) now_ms: i64,
    /// No snapshot beyond this offset is trusted; what they hold is removed.
    pub(crate) snapshots_up_to: Offset,
    /// The transaction indexes of the segments from this one on are empty, and to be filled.
    pub(crate) txn_index_from: Option<Offset>,
    /// Without any snapshot, there were no producers: the log was closed in order.
    pub(crate) trust_absence: bool,
}

impl Producers {
    pub(crate) fn state(&self) -> &ProducerState {
        &self.state
    }

    /// Whether a batch that has its offsets is to be appended, or is in the log already. `marker` is that of a control batch.
    #[inline]
    pub(crate) fn admit(
        &mut self,
        batch: &BatchHeader,
        marker: Option<&EndTxnMarker>,
        context: &AppendContext,
    ) -> Result<Admission, AppendError> {
        let producer_id = batch.producer_id;
        let admission = self.state.check(batch, marker, context.origin);
        if let Some(reason) = context.turned_away
            && self.state.is_ahead(producer_id, &admission)
        {
            return Err(AppendError::BehindTurnedAway { producer_id, reason });
        }
        let admission = admission?;
        if matches!(admission, Admission::Append)
            && self
                .state
                .comes_too_early(batch, context.leader_epoch, context.now_ms, context.patience_ms)
        {
            let received = batch.base_sequence;
            return Err(AppendError::TooEarly { producer_id, received });
        }
        Ok(admission)
    }

    /// Takes note of a batch that is in the log; returns the entry for the transaction index if it ends a transaction as aborted.
    pub(crate) fn apply(&mut self, batch: &BatchHeader, marker: Option<&EndTxnMarker>, now_ms: i64) -> Option<AbortedTxn> {
        let completed = self.state.apply(batch, marker, now_ms).filter(|completed| completed.aborted)?;
        Some(AbortedTxn {
            producer_id: completed.producer_id,
            first_offset: completed.first_offset,
            last_offset: completed.last_offset,
            last_stable_offset: self.state.last_stable_offset_after(&completed),
        })
    }

    /// Below it, every transaction is decided: the first offset of the oldest open one, no more than `high_watermark`.
    pub(crate) fn last_stable_offset(&mut self, high_watermark: Offset) -> Offset {
        self.state.on_high_watermark(high_watermark);
        self.state
            .first_unstable_offset()
            .map_or(high_watermark, |first| first.min(high_watermark))
    }

    /// Forgets the producers that have been silent for `expiration_ms`.
    pub(crate) fn expire(&mut self, now_ms: i64, expiration_ms: i64) {
        self.state.expire(now_ms, expiration_ms);
    }

    /// Writes the state at the end of the log, which is `offset`, unless that has been done.
    pub(crate) fn write_snapshot(&mut self, dir: &PartitionDir, offset: Offset) -> io::Result<()> {
        if self.newest_snapshot == Some(offset) {
            return Ok(());
        }
        self.write_snapshot_into(dir, offset)?;
        self.newest_snapshot = Some(offset);
        Ok(())
    }

    /// The same for a log that is being closed: without a producer and without an older snapshot, there is nothing to say.
    pub(crate) fn write_last_snapshot(&mut self, dir: &PartitionDir, log_end: Offset) -> io::Result<()> {
        if self.state.is_empty() && self.newest_snapshot.is_none() {
            return Ok(());
        }
        self.write_snapshot(dir, log_end)
    }

    /// Writes the state into the directory of another log, whose end is `offset`.
    pub(crate) fn write_snapshot_into(&self, dir: &PartitionDir, offset: Offset) -> io::Result<()> {
        let snapshot = producer_snapshot::encode(&self.state.to_snapshot());
        dir.disk().write(&dir.file(offset, file_name::SNAPSHOT), &snapshot)
    }

    /// Takes what `other` knows, which has been written beside this log as the snapshot at `offset`.
    pub(crate) fn take_over(&mut self, other: &mut Producers, offset: Offset) {
        self.state = std::mem::take(&mut other.state);
        self.newest_snapshot = Some(offset);
    }

    /// Takes a state that has been written as the snapshot at `offset`.
    pub(crate) fn seed(&mut self, state: ProducerState, offset: Offset) {
        (self.state, self.newest_snapshot) = (state, Some(offset));
    }

    /// No segment begins at `offset` any more, so no truncation will want to know the producers of then.
    pub(crate) fn drop_snapshot(&self, dir: &PartitionDir, offset: Offset) {
        if self.newest_snapshot != Some(offset) {
            dir.remove(offset, file_name::SNAPSHOT);
        }
    }

    /// Forgets everything, as nothing is left of the log.
    pub(crate) fn clear(&mut self, dir: &PartitionDir) -> io::Result<()> {
        *self = Producers::default();
        for snapshot in snapshots(dir)? {
            dir.remove(snapshot, file_name::SNAPSHOT);
        }
        Ok(())
    }

    /// After a truncation: the state at the end of the log that is left.
    pub(crate) fn reload(&mut self, replay: Replay<'_>) -> io::Result<()> {
        if self.state.is_empty() && self.newest_snapshot.is_none() {
            return Ok(());
        }
        self.load(&snapshots(replay.dir)?, replay)
    }

    /// Reads the newest snapshot that can be used, and the batches after it. Snapshots that are damaged, beyond the limit or of no use for
    /// the next start are removed. `snapshots` are the offsets of those in the directory, and rise.
    pub(crate) fn load(&mut self, snapshots: &[Offset], replay: Replay<'_>) -> io::Result<()> {
        let Replay { dir, segments, .. } = replay;
        self.state = ProducerState::default();
        let newest_usable = replay
            .txn_index_from
            .map_or(replay.snapshots_up_to, |from| from.min(replay.snapshots_up_to));
        let mut from = None;
        for &snapshot in snapshots.iter().rev() {
            let is_segment_start = segments.binary_search_by_key(&snapshot, |segment| segment.base_offset()).is_ok();
            // Below the log, the markers that ended its open transactions may have been deleted.
            if snapshot > replay.snapshots_up_to || snapshot < segments.first_offset() {
                dir.remove(snapshot, file_name::SNAPSHOT);
            } else if from.is_some() {
                // Older than the one in use; kept where a truncation could need it.
                if !is_segment_start {
                    dir.remove(snapshot, file_name::SNAPSHOT);
                }
            } else if snapshot <= newest_usable {
                let path = dir.file(snapshot, file_name::SNAPSHOT);
                match producer_snapshot::decode(&dir.disk().read(&path)?) {
                    Ok(entries) => {
                        self.state = ProducerState::from_snapshot(&entries, replay.now_ms);
                        from = Some(snapshot);
                    }
                    Err(error) => {
                        tracing::warn!(path = %path.display(), %error, "discarding a producer snapshot; replaying the log instead");
                        dir.remove(snapshot, file_name::SNAPSHOT);
                    }
                }
            }
        }
        self.newest_snapshot = from;
        if from.is_none() && snapshots.is_empty() && replay.trust_absence {
            return Ok(());
        }
        // Also below the log start offset: a producer may repeat a batch that is tiered or deleted.
        self.replay(from.unwrap_or(segments.first_offset()), replay)
    }

    /// Takes the batches from `from` on into the state, and aborted transactions into the indexes that want them.
    fn replay(&mut self, from: Offset, replay: Replay<'_>) -> io::Result<()> {
        let first = segment_list::segment_of(replay.segments, from);
        for segment in &replay.segments[first..] {
            if segment.base_offset() > from {
                self.rewrite_snapshot(replay.dir, segment.base_offset())?;
            }
            let position = if segment.base_offset() < from {
                segment.lookup(from)?.position
            } else {
                0
            };
            let mut scan = Scan::new(&**segment.log(), position, segment.size(), segment.base_offset());
            let fill_index = replay.txn_index_from.is_some_and(|from| segment.base_offset() >= from);
            let outcomes = segment.aborted().take_outcomes();
            let mut aborts = outcomes.as_deref().unwrap_or_default();
            loop {
                let batch = match scan.next_batch() {
                    Ok(Some((_, batch))) => batch,
                    Ok(None) => break,
                    Err(ScanError::Io(error)) => return Err(error),
                    Err(error @ ScanError::Invalid { position, .. }) => {
                        let behind = segment.position_behind_damage(position)?;
                        tracing::error!(dir = %replay.dir.path().display(), %error,
                            "a segment is corrupt; the producer state of the corrupt batches is lost");
                        scan = Scan::new(&**segment.log(), behind, segment.size(), segment.base_offset());
                        continue;
                    }
                };
                if outcomes.is_some() {
                    let (header, is_damaged) = (&batch.header, batch.verify_crc().is_err());
                    let passed = aborts.partition_point(|txn| txn.last_offset < header.base_offset + i64::from(is_damaged));
                    self.restore_aborts(segment, &aborts[..passed], replay.now_ms)?;
                    aborts = &aborts[passed..];
                    // The index names every abort.
                    if is_damaged && header.is_control() && header.size_in_bytes() == MARKER_BYTES {
                        self.end_transaction(header.producer_id, header.base_offset, true, replay.now_ms);
                    }
                }
                if batch.header.base_offset < from || !batch.header.has_producer_id() {
                    continue;
                }
                // A damaged marker ends nothing; who reads it is told.
                let marker = EndTxnMarker::from_batch(&batch)
                    .ok()
                    .flatten()
                    .filter(|_| batch.verify_crc().is_ok());
                if let Some(aborted) = self.apply(&batch.header, marker.as_ref(), replay.now_ms)
                    && fill_index
                {
                    segment.aborted().append(aborted)?;
                }
            }
            let in_damage = aborts.partition_point(|txn| segment.is_damaged_above(txn.last_offset));
            self.restore_aborts(segment, &aborts[..in_damage], replay.now_ms)?;
        }
        Ok(())
    }

    /// Writes the snapshot at the start of a segment if it is missing. Once the segments below are deleted, nothing else has their producers.
    fn rewrite_snapshot(&mut self, dir: &PartitionDir, offset: Offset) -> io::Result<()> {
        let path = dir.file(offset, file_name::SNAPSHOT);
        if self.state.is_empty() || dir.disk().len(&path)?.is_some() {
            return Ok(());
        }
        match dir.disk().replace(&path, &producer_snapshot::encode(&self.state.to_snapshot())) {
            // A log has to open on a full disk.
            Err(error) if Trouble::of(&error).is_some() => {
                tracing::warn!(path = %path.display(), %error, "cannot rewrite a producer snapshot");
                Ok(())
            }
            written => written.map(|()| self.newest_snapshot = Some(offset)),
        }
    }

    /// Aborts those of the transactions that are still open, because their markers were damaged.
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

/// Removes the snapshots below `end` in which a transaction is open. Once its marker is compacted away, a replay would never end it.
pub(crate) fn drop_snapshots_of_open_transactions(dir: &PartitionDir, end: Offset) -> io::Result<()> {
    for offset in snapshots(dir)?.into_iter().take_while(|offset| *offset < end) {
        let bytes = unless_deleted(dir.disk().read(&dir.file(offset, file_name::SNAPSHOT)))?;
        let entries = bytes.and_then(|bytes| producer_snapshot::decode(&bytes).ok());
        if entries.iter().flatten().any(|entry| entry.txn_first_offset.is_some()) {
            dir.remove(offset, file_name::SNAPSHOT);
        }
    }
    Ok(())
}

/// Offsets of the snapshots in a directory, rising.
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
                txn_index_from: None,
                trust_absence,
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
    fn a_batch_behind_one_that_was_turned_away_is_refused_for_the_same_reason() {
        let mut log = Log::new();
        log.write(1, 0);
        let context = AppendContext {
            leader_epoch: LeaderEpoch(0),
            now_ms: 0,
            origin: AppendOrigin::Client,
            zstd_allowed: true,
            turned_away: Some(ErrorCode::NotEnoughReplicas),
            patience_ms: 0,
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
