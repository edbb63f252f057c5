//! One cleaning round: builds the offset map of the dirty section, then rewrites the segments group by group.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use dohle_protocol::batch::{BatchHeader, RecordBatch};
use dohle_protocol::id::{LeaderEpoch, Offset, ProducerId};

use super::batch_filter::{BatchFilter, LastBatch, Retained, last_batches};
use super::cleaned_txns::CleanedTxns;
use super::keys::OffsetMap;
use super::{CleanError, CleanerControl, CleanerLimits, Dirtiness, SharedLog, TombstoneEnds, TombstoneHold, swap};
use crate::checker::{Checked, Checker};
use crate::disk::DiskFile;
use crate::log_config::LogConfig;
use crate::partition_dir::PartitionDir;
use crate::producer_state::ProducerState;
use crate::read_view::ReadView;
use crate::scan::{Scan, ScanError};
use crate::segment::{AppendFailure, Segment};
use crate::txn_index::AbortedTxn;
use crate::{file_name, limits, producers, segment_list};

/// A cleaning round, with a snapshot of the log's state from when it began.
#[derive(Debug)]
pub struct Cleaning {
    dir: PartitionDir,
    stop: Arc<AtomicBool>,
    config: Arc<LogConfig>,
    /// The segments from the log start to the end of the round, each with its end offset.
    segments: Vec<(Arc<Segment>, Offset)>,
    aborted: Vec<AbortedTxn>,
    last_batches: BTreeMap<ProducerId, LastBatch>,
    log_start: Offset,
    first_dirty: Offset,
    now_ms: i64,
    hold: TombstoneHold,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CleanerStats {
    pub bytes_read: u64,
    pub bytes_written: u64,
    pub keys: u64,
    pub records_removed: u64,
    /// The number of segments before and after cleaning.
    pub segments_read: u64,
    pub segments_left: u64,
    /// The first dirty offset of the next round.
    pub cleaned_to: Offset,
    pub tombstones: TombstoneEnds,
}

/// Counts the bytes that a round reads and writes, and reports them to its [`CleanerControl`].
struct Meter<'a, C> {
    control: &'a C,
    stop: &'a AtomicBool,
    read: Cell<u64>,
    written: Cell<u64>,
    unreported: Cell<(u64, u64)>,
}

/// The bytes of I/O between two checks of whether the round should continue.
const REPORT_INTERVAL_BYTES: u64 = 256 << 10;

impl<C: CleanerControl> Meter<'_, C> {
    fn spend(&self, read: u64, written: u64) -> Result<(), CleanError> {
        self.read.update(|bytes| bytes + read);
        self.written.update(|bytes| bytes + written);
        let (unreported_read, unreported_written) = self.unreported.get();
        let unreported = (unreported_read + read, unreported_written + written);
        self.unreported.set(unreported);
        if unreported.0 + unreported.1 >= REPORT_INTERVAL_BYTES {
            self.report()?;
        }
        Ok(())
    }

    fn report(&self) -> Result<(), CleanError> {
        let (read, written) = self.unreported.replace((0, 0));
        if self.stop.load(Ordering::Acquire) || !self.control.spent(read, written) {
            return Err(CleanError::Stopped);
        }
        Ok(())
    }
}

impl Cleaning {
    /// Creates a round over the log in `view`. Setting `stop` aborts it.
    pub(crate) fn new(
        dir: PartitionDir,
        config: Arc<LogConfig>,
        view: &ReadView,
        producers: &ProducerState,
        dirtiness: &Dirtiness,
        stop: Arc<AtomicBool>,
        now_ms: i64,
    ) -> Cleaning {
        let first = segment_list::segment_of(&view.segments, view.log_start);
        let ends = view.segments.iter().skip(1).map(|next| next.base_offset());
        let segments: Vec<(Arc<Segment>, Offset)> = view
            .segments
            .iter()
            .cloned()
            .zip(ends)
            .skip(first)
            .take_while(|(_, end)| *end <= dirtiness.end)
            .collect();
        let begin = segments
            .first()
            .map_or(dirtiness.end, |(segment, _)| segment.base_offset().max(view.log_start));
        Cleaning {
            dir,
            stop,
            config,
            aborted: view.aborted_transactions(begin, dirtiness.end),
            segments,
            last_batches: last_batches(producers),
            log_start: view.log_start,
            first_dirty: dirtiness.first_dirty,
            now_ms,
            hold: TombstoneHold::NONE,
        }
    }

    /// Makes the round keep tombstones and markers that other replicas may still need.
    pub fn with_hold(self, hold: TombstoneHold) -> Cleaning {
        Cleaning { hold, ..self }
    }

    pub(crate) fn dir(&self) -> &PartitionDir {
        &self.dir
    }

    /// The offset at which the round ends at the latest.
    pub(crate) fn end(&self) -> Offset {
        self.segments.last().map_or(self.first_dirty, |(_, end)| *end)
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Acquire)
    }

    /// Runs the round. Blocks, but locks the log only briefly, so appends and reads continue.
    pub fn run(self, log: &impl SharedLog, limits: CleanerLimits, control: &impl CleanerControl) -> Result<CleanerStats, CleanError> {
        let meter = Meter {
            control,
            stop: &self.stop,
            read: Cell::default(),
            written: Cell::default(),
            unreported: Cell::default(),
        };
        let stats = self.clean(log, limits, &meter)?;
        log.with_log(|log| {
            // If the log was truncated meanwhile, it is not clean up to that offset.
            if self.is_stopped() {
                return Err(CleanError::Stopped);
            }
            log.set_cleaned_to(Some(stats.cleaned_to));
            Ok(stats)
        })?
    }

    fn clean<C: CleanerControl>(
        &self,
        log: &impl SharedLog,
        limits: CleanerLimits,
        meter: &Meter<'_, C>,
    ) -> Result<CleanerStats, CleanError> {
        let keys = self.build_offset_map(limits, meter)?;
        producers::drop_snapshots_of_open_transactions(&self.dir, keys.end())
            .map_err(|source| self.io("reading the producer snapshots of", source))?;
        let mut filter = BatchFilter {
            keys: &keys,
            txns: &mut CleanedTxns::new(self.aborted.clone()),
            last_batches: &self.last_batches,
            leader_epoch: LeaderEpoch::NONE,
            config: &self.config,
            now_ms: self.now_ms,
            hold: self.hold,
            tombstones: TombstoneEnds::default(),
        };
        let mut stats = CleanerStats {
            keys: keys.len() as u64,
            cleaned_to: keys.end(),
            ..CleanerStats::default()
        };
        let touched = self.segments.partition_point(|(segment, _)| segment.base_offset() < keys.end());
        let mut rest = &self.segments[..touched];
        while !rest.is_empty() {
            let (group, others) = rest.split_at(self.group_len(rest)?);
            stats.segments_read += group.len() as u64;
            stats.segments_left += 1;
            stats.records_removed += self.clean_group(log, group, &mut filter, meter)?;
            rest = others;
        }
        meter.report()?;
        stats.tombstones = filter.tombstones;
        stats.bytes_read = meter.read.get();
        stats.bytes_written = meter.written.get();
        Ok(stats)
    }

    /// Builds the offset map from the dirty section, until that ends or the map is full.
    fn build_offset_map<C: CleanerControl>(&self, limits: CleanerLimits, meter: &Meter<'_, C>) -> Result<OffsetMap, CleanError> {
        let mut keys = OffsetMap::new(limits, self.first_dirty, (self.end() - self.first_dirty).max(0) as u64);
        // Skip earlier aborts: their markers are not read here, so their producers' next transactions would look aborted.
        let ahead = self.aborted.iter().filter(|txn| txn.last_offset >= self.first_dirty);
        let mut txns = CleanedTxns::new(ahead.copied().collect());
        for (segment, segment_end) in self.segments.iter().filter(|(_, end)| *end > self.first_dirty) {
            let mut scan = self.scan_from(self.first_dirty, segment, *segment_end)?;
            while let Some((_, batch)) = self.next_batch(&mut scan, segment, *segment_end, meter)? {
                if batch.header.is_control() {
                    txns.on_control(&batch).map_err(|source| undecodable(&batch, source))?;
                } else if !txns.on_data(&batch.header)
                    && batch.header.last_offset() >= self.first_dirty
                    && !keys
                        .put_batch(&batch, self.first_dirty)
                        .map_err(|source| undecodable(&batch, source))?
                {
                    if keys.end() == self.first_dirty {
                        return Err(CleanError::TooManyKeys {
                            offset: batch.header.base_offset,
                            keys_max: keys.keys_max(),
                        });
                    }
                    return Ok(keys);
                }
                keys.advance(batch.header.next_offset());
            }
            keys.advance(*segment_end);
        }
        Ok(keys)
    }

    /// The number of leading `segments` that can be merged into one.
    fn group_len(&self, segments: &[(Arc<Segment>, Offset)]) -> Result<usize, CleanError> {
        let base_offset = segments[0].0.base_offset();
        let (mut bytes, mut index_bytes) = (0, 0);
        for (at, (segment, end)) in segments.iter().enumerate() {
            bytes += segment.size();
            index_bytes += segment
                .offset_index_bytes()
                .map_err(|source| self.io("reading the indexes of", source))?;
            let fits = bytes <= u64::from(self.config.segment_bytes)
                && index_bytes <= self.config.segment_index_bytes as usize
                && *end - base_offset <= i64::from(i32::MAX);
            // Merging across a missing segment would hide the loss.
            let has_loss = segment.loss().is_some() || segments[0].0.loss().is_some();
            if at > 0 && (!fits || has_loss) {
                return Ok(at);
            }
        }
        Ok(segments.len())
    }

    /// Cleans a group of segments into one new segment, and swaps that in. Returns the number of removed records.
    fn clean_group<C: CleanerControl>(
        &self,
        log: &impl SharedLog,
        group: &[(Arc<Segment>, Offset)],
        filter: &mut BatchFilter<'_>,
        meter: &Meter<'_, C>,
    ) -> Result<u64, CleanError> {
        let base_offset = group[0].0.base_offset();
        if group[0].0.loss().is_some() {
            if group[0].0.size() == 0 {
                return Ok(0);
            }
            // Rewriting the rest of the segment would hide the loss, and skipping it would revive keys whose tombstones are removed.
            let reason = "its size differs from the manifest".to_owned();
            return Err(CleanError::Damaged {
                segment: base_offset,
                reason,
            });
        }
        // A log with more keys than the map holds takes many rounds, which leave most of its clean segments unchanged.
        if let [(segment, end)] = group
            && *end <= self.first_dirty
            && self.is_unchanged(segment, *end, filter, meter)?
        {
            return Ok(0);
        }
        swap::discard(&self.dir, base_offset);
        let cleaned = self.rewrite(group, filter, meter).and_then(|rewritten| {
            let old: Vec<Arc<Segment>> = group.iter().map(|(segment, _)| Arc::clone(segment)).collect();
            if rewritten.is_changed || group.len() > 1 {
                swap::swap(self, log, &old, &rewritten.segment)?;
                rewritten.segment.close_files();
            } else {
                swap::discard(&self.dir, base_offset);
            }
            Ok(rewritten.records_removed)
        });
        if cleaned.is_err() {
            log.with_log(|log| log.discard_cleaned(self, base_offset))?;
        }
        cleaned
    }

    /// Whether the round would retain every batch of the segment. If not, `filter` is restored to its previous state.
    fn is_unchanged<C: CleanerControl>(
        &self,
        segment: &Segment,
        end: Offset,
        filter: &mut BatchFilter<'_>,
        meter: &Meter<'_, C>,
    ) -> Result<bool, CleanError> {
        let before = (filter.txns.clone(), filter.leader_epoch);
        let mut scan = self.scan_from(self.log_start, segment, end)?;
        while let Some((position, batch)) = self.next_batch(&mut scan, segment, end, meter)? {
            let is_last = position + batch.bytes.len() as u64 == segment.size();
            let filtered = filter.filter(&batch, is_last).map_err(|source| undecodable(&batch, source))?;
            if filtered.retained != Retained::Whole {
                (*filter.txns, filter.leader_epoch) = before;
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn rewrite<C: CleanerControl>(
        &self,
        group: &[(Arc<Segment>, Offset)],
        filter: &mut BatchFilter<'_>,
        meter: &Meter<'_, C>,
    ) -> Result<Rewritten, CleanError> {
        let base_offset = group[0].0.base_offset();
        let interval = self.config.index_interval_bytes;
        let segment = Segment::create_as(&**self.dir.disk(), self.dir.path(), base_offset, file_name::CLEANED, interval)
            .map_err(|source| self.io("creating a cleaned segment in", source))?;
        let mut output = Output::new(segment);
        for (at, (segment, end)) in group.iter().enumerate() {
            let mut scan = self.scan_from(self.log_start, segment, *end)?;
            while let Some((position, batch)) = self.next_batch(&mut scan, segment, *end, meter)? {
                let is_last = at + 1 == group.len() && position + batch.bytes.len() as u64 == segment.size();
                let filtered = filter.filter(&batch, is_last).map_err(|source| undecodable(&batch, source))?;
                output.records_removed += filtered.records_removed;
                output.is_changed |= filtered.retained != Retained::Whole;
                match filtered.retained {
                    Retained::Nothing => {}
                    Retained::Whole => output.add(&batch.bytes),
                    Retained::Changed(bytes) => output.add(&bytes),
                }
                if let Some(aborted) = filtered.aborted {
                    let appended = output.segment.aborted().append(aborted);
                    appended.map_err(|source| self.io("writing the transaction index of a cleaned segment in", source))?;
                }
                if output.buffer.len() >= limits::CLEANER_WRITE_BYTES {
                    self.flush(&mut output, meter)?;
                }
            }
        }
        self.flush(&mut output, meter)?;
        output
            .segment
            .write_indexes()
            .map_err(|source| self.io("writing the indexes in", source))?;
        let mut files = Vec::new();
        output.segment.files_to_sync(true, &mut files);
        for file in files {
            file.sync_data().map_err(|source| self.io("syncing a cleaned segment in", source))?;
        }
        Ok(Rewritten {
            segment: Arc::new(output.segment),
            is_changed: output.is_changed,
            records_removed: output.records_removed,
        })
    }

    fn flush<C: CleanerControl>(&self, output: &mut Output, meter: &Meter<'_, C>) -> Result<(), CleanError> {
        let bytes = output.buffer.len() as u64;
        if output.segment.size() + bytes > i32::MAX as u64 {
            let segment = output.segment.base_offset();
            return Err(CleanError::TooLarge { segment });
        }
        output
            .segment
            .append(&output.buffer, &output.headers, None)
            .map_err(|failure| match failure {
                AppendFailure::Refused(source) | AppendFailure::Torn(source) => self.io("writing a cleaned segment in", source),
            })?;
        if output.segment.size() % limits::CLEANER_SYNC_BYTES < bytes {
            let synced = output.segment.log().sync_data();
            synced.map_err(|source| self.io("syncing a cleaned segment in", source))?;
        }
        output.buffer.clear();
        output.headers.clear();
        meter.spend(0, bytes)
    }

    /// Scans from the batch that reaches `offset`. Earlier damage is ignored, because raising the log start offset accepts a loss.
    fn scan_from<'a>(&self, offset: Offset, segment: &'a Segment, end: Offset) -> Result<Scan<'a>, CleanError> {
        if offset <= segment.base_offset() {
            return Ok(segment.scan());
        }
        let position = match Checker::seek(segment, offset, Some(end)).map_err(|source| self.io("reading", source))? {
            Some(Checked::Intact(position, _)) => position,
            Some(Checked::Damaged(damage)) => damage.bytes.start,
            None => segment.size(),
        };
        Ok(Scan::new(&**segment.log(), position, segment.size(), segment.base_offset()))
    }

    fn next_batch<C: CleanerControl>(
        &self,
        scan: &mut Scan<'_>,
        segment: &Segment,
        end: Offset,
        meter: &Meter<'_, C>,
    ) -> Result<Option<(u64, RecordBatch)>, CleanError> {
        let found = scan.next_batch().map_err(|error| match error {
            ScanError::Io(source) => self.io("reading", source),
            ScanError::Invalid { reason, .. } => self.damaged(segment, end, &reason),
        })?;
        if let Some((_, batch)) = &found {
            segment.verify(batch, end).map_err(|reason| self.damaged(segment, end, &reason))?;
            meter.spend(batch.bytes.len() as u64, 0)?;
        }
        Ok(found)
    }

    /// Builds the error for an invalid batch: locates the damage, and records it for the repair.
    fn damaged(&self, segment: &Segment, end: Offset, reason: &dyn std::fmt::Display) -> CleanError {
        let mut checker = Checker::new(segment, Some(end));
        let (reason, damage_end) = loop {
            match checker.next() {
                Ok(Some(Checked::Intact(..))) => {}
                Ok(Some(Checked::Damaged(damage))) => break (damage.to_string(), damage.offsets.end),
                Ok(None) => break (reason.to_string(), checker.progress().1),
                Err(source) => return self.io("reading", source),
            }
        };
        // A concurrent truncation looks like damage.
        if self.is_stopped() {
            return CleanError::Stopped;
        }
        segment.note_damage(damage_end);
        let segment = segment.base_offset();
        CleanError::Damaged { segment, reason }
    }

    /// Builds the error for an I/O step that ran without the log's lock.
    pub(crate) fn io(&self, action: &'static str, source: io::Error) -> CleanError {
        // The files may be gone because the partition was deleted.
        if self.is_stopped() {
            return CleanError::Stopped;
        }
        CleanError::Io {
            action,
            path: self.dir.path().to_owned(),
            source,
        }
    }
}

struct Rewritten {
    segment: Arc<Segment>,
    is_changed: bool,
    records_removed: u64,
}

/// The cleaned segment that is being written, with its write buffer.
struct Output {
    segment: Segment,
    buffer: Vec<u8>,
    headers: Vec<BatchHeader>,
    is_changed: bool,
    records_removed: u64,
}

impl Output {
    fn new(segment: Segment) -> Output {
        Output {
            segment,
            buffer: Vec::new(),
            headers: Vec::new(),
            is_changed: false,
            records_removed: 0,
        }
    }

    fn add(&mut self, batch: &[u8]) {
        self.headers
            .push(BatchHeader::parse(batch).expect("a batch that was read or built"));
        self.buffer.extend_from_slice(batch);
    }
}

pub(super) fn undecodable(batch: &RecordBatch, source: dohle_protocol::record::RecordError) -> CleanError {
    CleanError::Records {
        offset: batch.header.base_offset,
        source,
    }
}
