//! Retention: deletes the start of a log by age, by size, and on request.

use std::io;

use dohle_protocol::id::Offset;

use super::{LogError, PartitionLog};
use crate::manifest::ManifestUpdate;
use crate::segment::Segment;
use crate::{file_name, segment_list};

impl PartitionLog {
    /// Raises the log start offset to `offset`, which must not exceed the high watermark. Returns the new log start offset.
    /// The next [`PartitionLog::apply_retention`] deletes the segments below it.
    pub fn delete_records_before(&mut self, offset: Offset) -> Offset {
        assert!(offset <= self.log_end, "{offset} is beyond the end {}", self.log_end);
        if offset > self.log_start {
            self.erase_journaled(offset - 1);
        }
        self.tiered.start = self.tiered.start.max(offset);
        self.raise_local_start(offset);
        self.earliest_offset()
    }

    /// The file update that makes the log start offset durable, or `None` if it already is. The caller writes it without the lock.
    pub fn prepare_log_start(&mut self) -> Option<ManifestUpdate> {
        (self.durable_log_start() < self.log_start && !self.torn).then(|| self.prepare_manifest(&self.describe_from(0)))
    }

    /// The log start offset that survives a crash.
    pub fn durable_log_start(&self) -> Offset {
        self.manifest.durable_start().min(self.log_start)
    }

    pub(super) fn raise_local_start(&mut self, offset: Offset) {
        self.log_start = self.log_start.max(offset);
        let earliest = self.earliest_offset();
        if self.epochs.entries().first().is_some_and(|first| first.start_offset < earliest) {
            self.durability.on_epochs(self.epochs.truncate_from_start(earliest));
        }
    }

    /// Deletes the segments that are below the log start offset or exceed the retention time or size, but none that reaches the high
    /// watermark. Call it periodically. Returns the number of segments; [`PartitionLog::take_removable_files`] returns their files later.
    pub fn apply_retention(&mut self, now_ms: i64, high_watermark: Offset) -> Result<usize, LogError> {
        self.seen_ms = now_ms;
        let expired = self
            .count_expired(now_ms, high_watermark)
            .map_err(|source| self.error("checking the age of", source))?;
        self.delete_oldest(expired, now_ms)
    }

    /// The log start offset that [`PartitionLog::apply_retention`] would leave.
    pub fn retention_start(&self, now_ms: i64, high_watermark: Offset) -> Result<Offset, LogError> {
        let expired = self
            .count_expired(now_ms, high_watermark)
            .map_err(|source| self.error("checking the age of", source))?;
        let first_retained = self.segments.get(expired).map_or(self.log_end, |segment| segment.base_offset());
        Ok(first_retained.max(self.log_start))
    }

    pub(super) fn delete_oldest(&mut self, expired: usize, now_ms: i64) -> Result<usize, LogError> {
        // A log whose files a failed write has left in an unknown state cannot roll, but may need the space of its closed segments.
        let expired = expired.min(self.segments.len() - usize::from(self.torn));
        if expired == 0 {
            return Ok(0);
        }
        if expired == self.segments.len() {
            self.roll(now_ms)?;
        }
        self.abort_cleaning()?;
        if !self.manifest.has_dropped_before(self.segments[expired].base_offset()) {
            self.commit_manifest(&self.describe_from(expired))?;
        }
        self.remove_segments(0..expired, now_ms)?;
        let first = self.segments.first_offset();
        self.raise_local_start(first);
        tracing::info!(dir = %self.dir.path().display(), segments = expired, log_start = self.log_start.0, "deleted old segments");
        Ok(expired)
    }

    /// The list of segments that retention would store before it deletes any. If the caller stores it first, without the lock, appends do
    /// not wait for the disk.
    pub fn prepare_retention(&mut self, now_ms: i64, high_watermark: Offset) -> Option<ManifestUpdate> {
        self.prepare_deletion(self.count_expired(now_ms, high_watermark).ok()?)
    }

    pub(super) fn prepare_deletion(&mut self, expired: usize) -> Option<ManifestUpdate> {
        if !(1..self.segments.len()).contains(&expired) || self.cleaning.announced.is_some() {
            return None;
        }
        Some(self.prepare_manifest(&self.describe_from(expired)))
    }

    /// The number of leading segments that retention would delete.
    fn count_expired(&self, now_ms: i64, high_watermark: Offset) -> io::Result<usize> {
        let config = &self.config;
        let mut excess = match config.retention_bytes {
            limit if limit >= 0 && config.delete && !config.tiered => self.size_in_bytes().saturating_sub(limit as u64),
            _ => 0,
        };
        let mut expired = 0;
        for (at, segment) in self.segments.iter().enumerate() {
            let next = self.segments.get(at + 1).map(|next| next.base_offset());
            let too_much = excess > 0 && excess >= segment.size();
            let is_empty_active = next.is_none() && segment.size() == 0;
            if high_watermark < next.unwrap_or(self.log_end) || is_empty_active {
                break;
            }
            let below_start = next.is_some_and(|next| next <= self.log_start);
            if !below_start && !too_much && !self.is_too_old(segment, now_ms)? {
                break;
            }
            excess = excess.saturating_sub(segment.size());
            expired = at + 1;
        }
        Ok(expired)
    }

    fn is_too_old(&self, segment: &Segment, now_ms: i64) -> io::Result<bool> {
        if self.config.retention_ms < 0 || !self.config.delete || self.config.tiered {
            return Ok(false);
        }
        let newest = match segment.max_timestamp()?.filter(|timestamp| *timestamp >= 0) {
            Some(timestamp) => timestamp,
            None => self.written_ms(segment)?,
        };
        Ok(now_ms.saturating_sub(newest) > self.config.retention_ms)
    }

    /// The modification time of a segment's log file. For a lost segment, that of the next intact one.
    pub(super) fn written_ms(&self, segment: &Segment) -> io::Result<i64> {
        let later = &self.segments[segment_list::segment_of(&self.segments, segment.base_offset())..];
        let intact = later.iter().find(|later| later.loss().is_none()).unwrap_or(self.segments.active());
        self.dir.disk().modified_ms(&self.dir.file(intact.base_offset(), file_name::LOG))
    }

    /// The max timestamp of the oldest segment, if it is in the future and is the only reason why retention keeps that segment and all
    /// later ones. Returns it only once per segment.
    pub fn take_blocking_future_timestamp(&mut self, now_ms: i64) -> Result<Option<i64>, LogError> {
        let oldest = &self.segments[0];
        let first = oldest.base_offset();
        if self.config.retention_ms < 0 || !self.config.delete || self.config.tiered || self.reported_future_segment == Some(first) {
            return Ok(None);
        }
        let newest = oldest.newest().map_err(|source| self.error("checking the age of", source))?;
        let Some((newest, _)) = newest.filter(|(timestamp, _)| *timestamp > now_ms) else {
            return Ok(None);
        };
        let written = self
            .written_ms(oldest)
            .map_err(|source| self.error("checking the age of", source))?;
        if now_ms.saturating_sub(written) <= self.config.retention_ms {
            return Ok(None);
        }
        self.reported_future_segment = Some(first);
        Ok(Some(newest))
    }
}
