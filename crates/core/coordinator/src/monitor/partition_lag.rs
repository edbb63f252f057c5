//! Tracks one group's progress in one partition: the age of its next record, how long its offset has stalled, and the records it has
//! missed.

use std::sync::Arc;

use dohle_protocol::partition_progress::{NOTHING_TO_READ, OffsetAge, PartitionProgress, PartitionReader, SkippedRange};
use dohle_protocol::placement::java_hash;

use super::first_read::FirstRead;
use super::rhythm::TransactionRhythm;
use crate::event::MemberInfo;
use crate::limits;
use crate::snapshot::Position;

#[derive(Debug, Clone, Copy)]
pub(super) struct Sample<'a> {
    pub(super) now_ms: i64,
    pub(super) position: &'a Position,
    pub(super) owner: Option<&'a MemberInfo>,
    pub(super) progress: &'a PartitionProgress,
}

impl Sample<'_> {
    /// The assigned member's fetch position at the leader. Groups may share a client id, so the one nearest the committed offset wins.
    pub(super) fn reader(&self) -> Option<&PartitionReader> {
        let client_hash = self.owner?.client_hash;
        let readers = self.progress.readers.iter();
        let own = readers.filter(|reader| reader.client_hash == client_hash && reader.next_offset >= self.position.offset);
        // Prefer recent fetches, because the leader still lists the old connection of a member that has reconnected.
        let is_recent = |reader: &&PartitionReader| reader.idle_ms < limits::LAG_FETCH_IDLE_MS;
        let nearest = own.clone().filter(is_recent).min_by_key(|reader| reader.next_offset);
        nearest.or_else(|| own.min_by_key(|reader| reader.idle_ms))
    }

    /// The isolation level of the assigned member. It is unknown if another consumer with its client id uses the other level.
    pub(super) fn isolation(&self) -> i8 {
        let Some(own) = self.reader() else { return 0 };
        let is_rival = |it: &&PartitionReader| it.client_hash == own.client_hash && it.idle_ms < own.idle_ms + limits::LAG_FETCH_IDLE_MS;
        let is_certain = self
            .progress
            .readers
            .iter()
            .filter(is_rival)
            .all(|it| it.isolation == own.isolation);
        if is_certain { own.isolation } else { 0 }
    }

    /// Whether some consumer reads the partition at or after the group's offset, or may do so without the leader knowing.
    pub(super) fn is_being_read(&self) -> bool {
        let progress = self.progress;
        let is_active =
            |reader: &PartitionReader| reader.idle_ms < limits::LAG_FETCH_IDLE_MS || reader.next_offset >= progress.last_stable_offset;
        let mut ahead = progress.readers.iter().filter(|reader| reader.next_offset >= self.position.offset);
        !progress.has_all_readers || ahead.any(is_active)
    }

    fn age_at(&self, offset: i64) -> Option<&OffsetAge> {
        let offsets = &self.progress.offsets;
        Some(&offsets[offsets.binary_search_by_key(&offset, |age| age.offset).ok()?])
    }
}

/// One group's lag in one partition. Times are -1 if they are unknown.
#[derive(Debug)]
pub(super) struct PartitionLag {
    pub(super) topic: Arc<str>,
    pub(super) partition: i32,
    pub(super) offset: i64,
    settled: i64,
    /// The next offset with a record to read. It is above `offset` if only transaction markers lie between, or nothing is committed.
    next_offset: i64,
    /// The high watermark; -1 if the leader has not reported it.
    end: i64,
    log_start: i64,
    /// Present until the group has committed an offset.
    first_read: Option<Box<FirstRead>>,
    /// Whether the partition adds to the lag even without an offset. It does once the group is known to commit.
    counts_uncommitted: bool,
    /// The time of the first sample.
    pub(super) since_ms: i64,
    sampled_ms: i64,
    /// When the record at `next_offset` was written.
    written_ms: i64,
    /// Whether `written_ms` was read from the log for the current `next_offset`, rather than estimated.
    is_aged: bool,
    /// How old the timestamp of the latest record that was read from the log was when it arrived.
    pub(super) age_on_arrival_ms: i64,
    pub(super) expires_in_ms: i64,
    /// The hash of the member id of the partition's owner.
    owner: Option<i32>,
    /// The last time at which the partition had another owner, or none.
    pub(super) owned_since_ms: i64,
    /// How long the offset has not advanced while the partition had an owner and records to read.
    pub(super) stalled_ms: i64,
    /// How long the offset had stalled before it last advanced.
    pub(super) last_stall_ms: i64,
    pub(super) transactions: TransactionRhythm,
    /// The offset up to which missed records have been counted.
    counted_until: i64,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Change {
    pub(super) has_moved: bool,
    pub(super) missed: Missed,
}

/// Where a group has committed offsets.
#[derive(Debug, Clone, Copy)]
pub(super) struct Commits {
    pub(super) in_group: bool,
    pub(super) in_topic: bool,
}

/// The numbers of records that a group never consumed.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Missed {
    pub(super) deleted: i64,
    /// Records that were still in the log when `auto.offset.reset` moved a consumer past them.
    pub(super) skipped: i64,
}

impl Missed {
    pub(super) fn total(self) -> i64 {
        self.deleted.saturating_add(self.skipped)
    }
}

impl PartitionLag {
    /// `reading_since_ms` is a time at which the group is known to have read the topic.
    pub(super) fn new(topic: Arc<str>, position: &Position, reading_since_ms: i64, now_ms: i64) -> PartitionLag {
        let added_ms = position.added_ms.filter(|added_ms| reading_since_ms < *added_ms);
        let is_new = added_ms.is_some_and(|added_ms| now_ms - added_ms < limits::LAG_NEW_PARTITION_MS);
        PartitionLag {
            log_start: 0,
            first_read: (position.offset < 0 || is_new).then(|| Box::new(FirstRead::new(added_ms.is_some()))),
            counts_uncommitted: false,
            since_ms: now_ms,
            topic,
            partition: position.partition,
            offset: position.offset,
            settled: position.settled,
            next_offset: position.offset,
            end: -1,
            sampled_ms: now_ms,
            written_ms: -1,
            is_aged: false,
            age_on_arrival_ms: 0,
            expires_in_ms: -1,
            owner: None,
            owned_since_ms: now_ms,
            stalled_ms: 0,
            last_stall_ms: 0,
            transactions: TransactionRhythm::default(),
            counted_until: 0,
        }
    }

    pub(super) fn key(&self) -> (&str, i32) {
        (&self.topic, self.partition)
    }

    /// The offset to ask the leader about, and whether its age has to be read from the log. A group that keeps up needs no such read: its
    /// next record was written between the last two samples.
    pub(super) fn wanted(known: Option<&PartitionLag>, position: &Position) -> (i64, bool) {
        match known.filter(|known| known.end >= 0) {
            Some(known) if known.offset == position.offset => (known.next_offset, known.next_offset < known.end && !known.is_aged),
            Some(known) => (position.offset, position.offset < known.end),
            None => (position.offset, true),
        }
    }

    /// The records in the log that the group has not committed. `None` if the high watermark is unknown, or the group never commits.
    pub(super) fn records(&self) -> Option<i64> {
        let offset = if self.offset >= 0 { self.offset } else { self.uncommitted_start()? };
        (self.end >= 0).then(|| {
            (self.end - offset)
                .saturating_sub(self.settled)
                .min(self.end - self.log_start)
                .max(0)
        })
    }

    /// The offset from which the lag counts, if the partition adds to it without a committed offset.
    pub(super) fn uncommitted_start(&self) -> Option<i64> {
        let first_read = self.first_read.as_ref().filter(|_| self.offset < 0 && self.counts_uncommitted);
        first_read.map(|it| it.start_offset())
    }

    pub(super) fn has_records_to_read(&self) -> bool {
        self.next_offset >= 0 && self.end > self.next_offset.saturating_add(self.settled)
    }

    /// Whether the log has confirmed that there is a record to read, and not only a transaction marker.
    pub(super) fn has_confirmed_record(&self) -> bool {
        self.has_records_to_read() && self.is_aged
    }

    pub(super) fn lag_ms(&self) -> Option<i64> {
        match self.has_records_to_read() {
            true => (self.written_ms >= 0).then(|| (self.sampled_ms - self.written_ms).max(0)),
            // The age of the records that were there before an owner came is not read from the log.
            false if self.offset < 0 && self.records() > Some(0) => None,
            false => (self.end >= 0).then_some(0),
        }
    }

    pub(super) fn is_owned(&self) -> bool {
        self.owner.is_some()
    }

    /// Resets the stall when the leader has not reported, because a consumer cannot advance without a leader.
    pub(super) fn on_unknown_end(&mut self) {
        self.end = -1;
        self.expires_in_ms = -1;
        self.stalled_ms = 0;
    }

    pub(super) fn update(&mut self, sample: &Sample<'_>, commits: Commits) -> Change {
        let position = sample.position;
        let mut missed = self.count_skipped_start(sample, commits.in_topic);
        self.count_missed(sample, &mut missed);
        self.counts_uncommitted = commits.in_group;
        self.log_start = sample.progress.log_start_offset;
        let has_moved = (position.offset, position.settled) != (self.offset, self.settled);
        let is_unread = position.offset < 0 && !self.is_owned();
        self.update_stall(sample, has_moved);
        self.transactions.update(sample.now_ms, sample.progress.open_ms);
        if position.offset != self.offset {
            self.next_offset = position.offset;
            self.is_aged = false;
        }
        self.offset = position.offset;
        self.settled = position.settled;
        if self.next_offset < 0 || is_unread {
            // Regardless of `auto.offset.reset`, the group must read the records written from now on.
            self.next_offset = sample.progress.high_watermark;
        }
        self.update_age(sample);
        self.end = sample.progress.high_watermark;
        self.sampled_ms = sample.now_ms;
        self.update_expiry(sample);
        if self.waits_for_transaction(sample) {
            // The stall time starts only when the blocking transaction has ended.
            self.stalled_ms = 0;
        }
        Change { has_moved, missed }
    }

    /// Whether the owner has fetched records although the group has no committed offset.
    pub(super) fn has_uncommitted_fetch(&self, sample: &Sample<'_>) -> bool {
        let is_new = |reader: &PartitionReader| sample.now_ms - reader.idle_ms >= self.owned_since_ms;
        sample.position.offset < 0 && sample.reader().is_some_and(is_new)
    }

    /// Whether an open transaction blocks the consumer. Only a `read_committed` consumer stops exactly at the last stable offset, but a
    /// client also prefetches up to there while its application is stuck at a much older record.
    pub(super) fn waits_for_transaction(&self, sample: &Sample<'_>) -> bool {
        let progress = sample.progress;
        let is_held_back = progress.open_producer_id >= 0 && progress.last_stable_offset < progress.high_watermark;
        let has_fetched_nothing = self.offset < 0 && sample.owner.is_some() && progress.has_all_readers;
        let is_at_transaction = match sample.reader() {
            Some(reader) => reader.next_offset == progress.last_stable_offset,
            None => self.offset == progress.last_stable_offset || has_fetched_nothing,
        };
        // The last offset before the transaction may be the marker of the previous one.
        let has_earlier_offsets = (0..progress.last_stable_offset - 1).contains(&self.offset);
        let has_older_record = has_earlier_offsets && self.lag_ms() > Some(progress.open_ms + limits::LAG_NOTICEABLE_MS);
        is_held_back && is_at_transaction && !has_older_record
    }

    fn update_stall(&mut self, sample: &Sample<'_>, has_moved: bool) {
        let owner = sample.owner.map(|owner| java_hash(&owner.id));
        let was_owned = self.is_owned();
        if owner.is_some() && owner != self.owner {
            // Keep the stall time across a short gap in ownership: a record that crashes its consumer also stalls the next owner.
            if !was_owned && self.sampled_ms - self.owned_since_ms > limits::LAG_UNOWNED_MS_MAX {
                self.stalled_ms = 0;
            }
            self.owned_since_ms = self.sampled_ms;
        } else if owner.is_none() && was_owned {
            self.owned_since_ms = sample.now_ms;
        }
        let elapsed_ms = sample.now_ms - self.sampled_ms;
        if !was_owned && elapsed_ms > limits::LAG_UNOWNED_MS_MAX {
            self.stalled_ms = 0;
        }
        self.owner = owner;
        if has_moved {
            self.last_stall_ms = std::mem::take(&mut self.stalled_ms);
        } else if !self.has_records_to_read() && !self.has_uncommitted_fetch(sample) {
            self.stalled_ms = 0;
        } else if was_owned && owner.is_some() {
            self.stalled_ms += elapsed_ms.min(limits::LAG_SAMPLE_GAP_MS_MAX);
        }
    }

    /// Updates the write time of the next record. Call it while `end` and `sampled_ms` still hold the previous sample's values.
    fn update_age(&mut self, sample: &Sample<'_>) {
        let end = sample.progress.high_watermark;
        let is_new_record = self.end >= 0 && self.next_offset >= self.end;
        match sample.age_at(self.next_offset).map(|age| age.age_ms) {
            Some(NOTHING_TO_READ) => self.next_offset = end,
            // Keep the known age: another group may have requested this offset after retention deleted the record.
            Some(0..) if self.is_aged => {}
            Some(age_ms @ 0..) => {
                self.written_ms = (sample.now_ms - age_ms).max(0);
                self.is_aged = true;
                self.age_on_arrival_ms = sample.age_at(self.next_offset).map_or(0, |age| age.age_on_arrival_ms);
            }
            _ if is_new_record && end > self.next_offset => {
                let share = (self.next_offset - self.end + 1) as f64 / (end - self.end) as f64;
                self.written_ms = self.sampled_ms + ((sample.now_ms - self.sampled_ms) as f64 * share) as i64;
            }
            _ => {}
        }
        if self.next_offset >= end {
            self.written_ms = -1;
            self.is_aged = false;
        }
    }

    fn update_expiry(&mut self, sample: &Sample<'_>) {
        let retention_ms = sample.progress.retention_ms;
        self.expires_in_ms = match sample.age_at(self.next_offset).map(|age| age.expires_in_ms) {
            _ if self.offset < 0 || !self.has_records_to_read() => -1,
            Some(expires_in_ms @ 0..) => expires_in_ms,
            // The record is only in tiered storage.
            Some(_) if retention_ms >= 0 => {
                let left_ms = |lag_ms: i64| (retention_ms - lag_ms).saturating_sub(self.age_on_arrival_ms).max(0);
                self.lag_ms().map_or(-1, left_ms)
            }
            _ => -1,
        };
    }

    /// Counts the records that the group has skipped before its first commit in the partition.
    fn count_skipped_start(&mut self, sample: &Sample<'_>, reads_topic: bool) -> Missed {
        let has_offset = sample.position.offset >= 0;
        if !has_offset {
            self.first_read.get_or_insert_with(|| Box::new(FirstRead::new(false)));
        }
        let previous_ms = self.sampled_ms;
        let skipped = self.first_read.as_mut().and_then(|it| it.update(sample, reads_topic, previous_ms));
        if has_offset {
            self.first_read = None;
        }
        let Some((from, to)) = skipped else { return Missed::default() };
        let deleted = self.count_range(from, to.min(sample.progress.log_start_offset));
        Missed {
            deleted,
            skipped: self.count_range(from, to),
        }
    }

    /// Counts the records missed since the last sample: those deleted before the consumer fetched them, and those that `auto.offset.reset`
    /// skipped. A consumer may still process deleted records from its buffer.
    fn count_missed(&mut self, sample: &Sample<'_>, missed: &mut Missed) {
        let Sample { position, progress, .. } = sample;
        if progress.high_watermark < self.counted_until {
            // The high watermark has gone back, so the topic has been recreated: count missed records from offset 0 again.
            self.counted_until = 0;
        }
        for skip in &progress.skips {
            if self.is_own(skip, sample) {
                missed.deleted += self.count_range(skip.from_offset, skip.to_offset.min(progress.log_start_offset));
                missed.skipped += self.count_range(skip.from_offset, skip.to_offset);
            }
        }
        if position.offset < 0 {
            return;
        }
        let has_stalled = position.offset == self.offset;
        let committed = if has_stalled { self.next_offset } else { position.offset };
        let fetched = sample.reader().map_or(0, |reader| reader.next_offset);
        let next = committed.saturating_add(position.settled).max(fetched);
        // Many consumers commit the offset of a log's final transaction marker. Once deleted, that marker would look like a missed record.
        let is_last_offset = next == progress.high_watermark - 1;
        let is_known_record = has_stalled && self.has_confirmed_record();
        if !is_last_offset || is_known_record {
            missed.deleted += self.count_range(next, progress.log_start_offset);
        }
    }

    /// Whether a consumer of this group skipped this range since the last sample.
    fn is_own(&self, skip: &SkippedRange, sample: &Sample<'_>) -> bool {
        let skipped_ms = sample.now_ms - skip.ago_ms;
        if skipped_ms < self.sampled_ms - limits::LAG_NOTICEABLE_MS {
            return false;
        }
        match sample.owner {
            Some(owner) => owner.client_hash == skip.client_hash && skip.from_offset >= self.offset,
            // The consumer has left already, or assigns its partitions itself. It began at the group's offset, and has committed since.
            None => skip.from_offset == self.offset && sample.position.offset >= skip.to_offset && sample.position.commit_ms >= skipped_ms,
        }
    }

    fn count_range(&mut self, from: i64, to: i64) -> i64 {
        let count = to.saturating_sub(from.max(self.counted_until)).max(0);
        if count > 0 {
            self.counted_until = to;
        }
        count
    }
}
