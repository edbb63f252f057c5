//! The checker. It compares what clients have sent and were told with what they read.

mod restored;
#[cfg(test)]
mod tests;
mod tombstones;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use dohle_client::TopicPartition;
use dohle_sim_core::violation::{Violation, demand};

use crate::os::now;
use crate::settings::Changes;
use crate::topics::{ACCOUNTS, ARCHIVE, COPY, EVENTS, SCRATCH, TABLE, TRACES, TRACES_RETENTION};

pub(crate) use restored::RestorePromise;

/// Records are numbered in the order in which they were sent. The number determines the key and the value.
pub(crate) type RecordId = usize;
pub(crate) type RecordAtOffset = (i64, RecordId);
pub(crate) type TransactionId = usize;
pub(crate) type Checked = Result<(), Violation>;
pub(crate) type Logs = BTreeMap<TopicPartition, Log>;

/// A whole partition, as a `read_committed` consumer gets it.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Log {
    pub(crate) start: i64,
    pub(crate) end: i64,
    pub(crate) records: Vec<RecordAtOffset>,
}

pub(crate) fn key_of(id: RecordId) -> usize {
    id % 13
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Transaction {
    /// Open or aborted: no commit was requested.
    Uncommitted,
    /// The commit may or may not have happened.
    Committing,
    Committed,
}

/// A share member's lock on a record that it has accepted.
#[derive(Debug, Clone)]
pub(crate) struct Hold {
    /// From before the fetch to the confirmation.
    pub(crate) time: Range<Duration>,
    /// What the member knew before the fetch.
    pub(crate) leader_epoch: i32,
    /// It has lasted as long as a lock, or a connection of the member has closed meanwhile.
    pub(crate) may_have_ended: bool,
}

#[derive(Debug)]
struct Record {
    partition: TopicPartition,
    producer: u64,
    transaction: Option<TransactionId>,
    sent_at: Duration,
    /// The offsets below this one had been deleted when it was sent.
    offset_min: i64,
    /// Known once it was acknowledged or read.
    offset: Option<i64>,
    acknowledged_at: Option<Duration>,
    /// It went with its topic, or in a restore, and must not come back.
    is_gone: bool,
}

#[derive(Debug, Default)]
pub(crate) struct History {
    records: Vec<Record>,
    /// Faults have destroyed these. A response that was in flight may still report or restore one.
    written_off: BTreeSet<RecordAtOffset>,
    /// Where a record has ever been written off. Its producer may have retried it at the same offset.
    lost_offsets: BTreeSet<(TopicPartition, i64)>,
    pub(crate) changes: Changes,
    /// A record can seem this much older than it is.
    pub(crate) clock_skew_max: Duration,
    pub(crate) transactions: Vec<Transaction>,
    /// What the members of the consumer group and the share group have received.
    pub(crate) consumed: BTreeSet<RecordId>,
    /// The share group's first confirmed acknowledgement of each record.
    accepted: BTreeMap<RecordId, Hold>,
    /// What the members of the Streams group have received.
    pub(crate) streamed: BTreeSet<RecordId>,
    /// The member of the Streams group that has had each task at the highest epoch, and that epoch.
    pub(crate) task_owners: BTreeMap<i32, (String, i32)>,
    /// Groups with one acknowledged commit each. A delayed request cannot overwrite it.
    pub(crate) committed_groups: Vec<String>,
    /// Groups with one acknowledged commit each, which a client is going to delete.
    pub(crate) deletable_groups: Vec<String>,
    pub(crate) deleted_groups: Vec<String>,
    /// The value that each tombstone of [`ACCOUNTS`] deletes.
    pub(crate) tombstones: BTreeMap<RecordId, RecordId>,
    /// The values of [`ACCOUNTS`] that a replica was seen to have removed.
    compacted: BTreeSet<RecordId>,
    /// The start of [`ARCHIVE`] is between what DeleteRecords has confirmed and what operators have allowed.
    pub(crate) archive_start_min: i64,
    pub(crate) archive_start_max: i64,
    /// Earlier records of [`SCRATCH`] may have gone to an earlier topic of that name.
    pub(crate) scratch_retained_from: RecordId,
}

impl History {
    pub(crate) fn next_id(&self) -> RecordId {
        self.records.len()
    }

    pub(crate) fn begin_transaction(&mut self) -> TransactionId {
        self.transactions.push(Transaction::Uncommitted);
        self.transactions.len() - 1
    }

    pub(crate) fn send(&mut self, partition: TopicPartition, producer: u64, transaction: Option<TransactionId>) -> RecordId {
        self.records.push(Record {
            sent_at: now(),
            offset_min: if *partition.topic == *ARCHIVE { self.archive_start_min } else { 0 },
            partition,
            producer,
            transaction,
            offset: None,
            acknowledged_at: None,
            is_gone: false,
        });
        self.records.len() - 1
    }

    pub(crate) fn acknowledge(&mut self, id: RecordId, offset: i64) -> Checked {
        self.records[id].acknowledged_at = Some(now());
        self.locate(id, offset)
    }

    /// The record need not be at this offset any more. If its producer retries, it must be at the next one.
    pub(crate) fn write_off(&mut self, (offset, id): RecordAtOffset) {
        self.written_off.insert((offset, id));
        self.lost_offsets.insert((self.records[id].partition.clone(), offset));
        self.records[id].offset.take_if(|known| *known == offset);
    }

    pub(crate) fn has_lost_records_of(&self, topic: &str) -> bool {
        self.lost_offsets.iter().any(|(partition, _)| *partition.topic == *topic)
    }

    /// Whether faults have ever destroyed all copies of a record of the partition below this offset.
    pub(crate) fn has_lost_record_below(&self, partition: &TopicPartition, offset: i64) -> bool {
        self.lost_offsets.iter().any(|(other, lost)| other == partition && *lost < offset)
    }

    /// Whether the record is at an offset at which faults have destroyed all copies of a record.
    pub(crate) fn reuses_an_offset(&self, id: RecordId) -> bool {
        let Record { partition, offset, .. } = &self.records[id];
        offset.is_some_and(|offset| self.lost_offsets.contains(&(partition.clone(), offset)))
    }

    /// The time in which a leader may have committed the record.
    pub(crate) fn time_in_flight(&self, id: RecordId) -> Range<Duration> {
        self.records[id].sent_at..self.records[id].acknowledged_at.unwrap_or_else(now)
    }

    pub(crate) fn is_committed(&self, id: RecordId) -> bool {
        self.promised_offset(&self.records[id]).is_some()
    }

    /// The records of a partition that were acknowledged or read.
    pub(crate) fn records_in(&self, partition: &TopicPartition) -> impl Iterator<Item = RecordAtOffset> {
        let records = self
            .records
            .iter()
            .enumerate()
            .filter(move |(_, record)| record.partition == *partition);
        records.filter_map(|(id, record)| Some((record.offset?, id)))
    }

    fn may_be_older_than(&self, record: &Record, age: Duration) -> bool {
        record.sent_at + age <= now() + self.clock_skew_max
    }

    /// The offset up to which a retention time of `age` may delete a topic with one partition.
    pub(crate) fn first_offset_younger_than(&self, topic: &str, age: Duration) -> i64 {
        let records = self.records.iter().filter(|record| *record.partition.topic == *topic);
        let young = records.clone().filter(|record| !self.may_be_older_than(record, age));
        young.filter_map(|record| record.offset).min().unwrap_or(records.count() as i64)
    }

    fn locate(&mut self, id: RecordId, offset: i64) -> Checked {
        let record = &mut self.records[id];
        demand!(
            offset >= record.offset_min,
            "deleted offset is used again: {offset} for {id} {record:?}"
        );
        if self.written_off.contains(&(offset, id)) {
            return Ok(());
        }
        let known = *record.offset.get_or_insert(offset);
        demand!(
            known == offset,
            "repeated or moved record: {id} is at {known} and at {offset} of {}",
            record.partition
        );
        Ok(())
    }

    /// A `read_committed` consumer has received the record. From now on it must stay, and so must the rest of its transaction.
    pub(crate) fn read(&mut self, partition: &TopicPartition, offset: i64, id: RecordId) -> Checked {
        let record = self.records.get(id).filter(|record| record.partition == *partition);
        let record = record.ok_or_else(|| Violation(format!("foreign record: {id} at {offset} of {partition}")))?;
        demand!(!record.is_gone, "deleted record is back: {id} at {offset} of {partition}");
        if let Some(transaction) = record.transaction {
            let state = std::mem::replace(&mut self.transactions[transaction], Transaction::Committed);
            demand!(
                state != Transaction::Uncommitted,
                "uncommitted record is visible: {id} at {offset} of {partition}"
            );
        }
        self.locate(id, offset)
    }

    pub(crate) fn was_accepted(&self, id: RecordId) -> bool {
        self.accepted.contains_key(&id)
    }

    /// A share member's acknowledgement was confirmed. If the record was accepted before, `leader_epoch` must be the latest.
    ///
    /// As in Kafka, the acknowledgement of a member that has lost its lock succeeds if another has completed the record meanwhile.
    pub(crate) fn accept(&mut self, id: RecordId, hold: &Hold, leader_epoch: i32) -> Checked {
        let Some(first) = self.accepted.get(&id) else {
            self.accepted.insert(id, hold.clone());
            return Ok(());
        };
        // Its producer may have written it again.
        if self.written_off.iter().any(|(_, lost)| *lost == id) {
            return Ok(());
        }
        demand!(hold.time.start <= first.time.end, "accepted twice: {id} {:?}", self.records[id]);
        demand!(
            [first, hold].iter().any(|it| it.may_have_ended || it.leader_epoch < leader_epoch),
            "locked twice: {id} in {first:?} and {hold:?}"
        );
        Ok(())
    }

    pub(crate) fn acknowledged_in(&self, topic: &str) -> Vec<RecordId> {
        let matches = |record: &Record| record.acknowledged_at.is_some() && *record.partition.topic == *topic;
        (0..self.next_id()).filter(|id| matches(&self.records[*id])).collect()
    }

    pub(crate) fn mark_gone(&mut self, ids: impl IntoIterator<Item = RecordId>) {
        ids.into_iter().for_each(|id| self.records[id].is_gone = true);
    }

    /// Checks the logs of a cluster to which nobody writes.
    pub(crate) fn check_logs(&mut self, logs: &Logs) -> Checked {
        for (partition, log) in logs.iter().filter(|(partition, _)| *partition.topic != *COPY) {
            self.check_log(partition, log)?;
        }
        let mut owners = BTreeMap::new();
        for (id, record) in self.records.iter().enumerate() {
            let Some(offset) = self.promised_offset(record) else { continue };
            // Compaction and retention would otherwise hide the loss.
            if let Some(earlier) = owners.insert((&record.partition, offset), id) {
                demand!(
                    *record.partition.topic == *SCRATCH,
                    "lost record: {earlier} had the offset of {id} {record:?}"
                );
            }
            let log = logs.get(&record.partition);
            let log = log.ok_or_else(|| Violation(format!("lost partition: {}", record.partition)))?;
            let may_be_absent = match &*record.partition.topic {
                TABLE | ACCOUNTS if !self.changes.may_have_compacted_since(record.sent_at) => false,
                TABLE => log
                    .records
                    .iter()
                    .rev()
                    .any(|(later, other)| *later > offset && key_of(*other) == key_of(id)),
                ACCOUNTS => self.may_be_compacted(id),
                ARCHIVE => offset < log.start,
                TRACES => offset < log.start && self.may_be_older_than(record, TRACES_RETENTION),
                SCRATCH => id < self.scratch_retained_from,
                _ => false,
            };
            demand!(
                may_be_absent || log.records.binary_search(&(offset, id)).is_ok(),
                "lost record: {id} {record:?}"
            );
        }
        Ok(())
    }

    fn promised_offset(&self, record: &Record) -> Option<i64> {
        let is_committed = record.transaction.is_none_or(|id| self.transactions[id] == Transaction::Committed);
        record.offset.filter(|_| is_committed && !record.is_gone)
    }

    fn check_log(&mut self, partition: &TopicPartition, log: &Log) -> Checked {
        let allowed = self.archive_start_min..=self.archive_start_max;
        demand!(
            *partition.topic != *ARCHIVE || allowed.contains(&log.start),
            "wrong log start: {} is not in {allowed:?}",
            log.start
        );
        demand!(log.records.is_sorted_by(|a, b| a.0 < b.0), "offsets out of order: {partition}");
        let mut latest = BTreeMap::new();
        for &(offset, id) in &log.records {
            // It has survived, so it must stay.
            self.written_off.remove(&(offset, id));
            self.read(partition, offset, id)?;
            if self.records[id].acknowledged_at.is_some() {
                let previous = latest.insert(self.records[id].producer, id);
                demand!(
                    previous < Some(id),
                    "reordered record: {id} at {offset} of {partition} follows {previous:?}"
                );
            }
        }
        if *partition.topic == *ACCOUNTS {
            self.check_deletions(log)?;
        }
        Ok(())
    }

    /// Checks that a group has received every record of its topic. It may have been past an offset that is used again.
    pub(crate) fn check_consumed(&self, logs: &Logs, topic: &str) -> Checked {
        let skipped = ids_in(logs, topic).find(|id| !self.consumed.contains(id) && !self.reuses_an_offset(*id));
        skipped.map_or(Ok(()), |id| {
            Err(Violation(format!("record of {topic} not consumed: {id} {:?}", self.records[id])))
        })
    }

    pub(crate) fn assign_task(&mut self, task: i32, member: &str, epoch: i32) -> Checked {
        let (owner, owner_epoch) = self.task_owners.entry(task).or_default();
        demand!(
            epoch != *owner_epoch || owner == member,
            "task with two owners: {task} of {owner} and {member} at epoch {epoch}"
        );
        if epoch > *owner_epoch {
            (*owner, *owner_epoch) = (member.to_owned(), epoch);
        }
        Ok(())
    }

    pub(crate) fn check_streamed(&self, logs: &Logs) -> Checked {
        for id in ids_in(logs, EVENTS) {
            demand!(
                self.streamed.contains(&id) || self.reuses_an_offset(id),
                "skipped by the Streams group: {id} {:?}",
                self.records[id]
            );
        }
        Ok(())
    }

    pub(crate) fn check_copy(&self, logs: &Logs) -> Checked {
        let mut copied = BTreeSet::new();
        for id in ids_in(logs, COPY) {
            demand!(copied.insert(id), "copied twice: {id} {:?}", self.records[id]);
        }
        for id in ids_in(logs, EVENTS) {
            demand!(copied.contains(&id), "not copied: {id} {:?}", self.records[id]);
        }
        Ok(())
    }
}

fn ids_in(logs: &Logs, topic: &str) -> impl Iterator<Item = RecordId> {
    let of_topic = logs.iter().filter(move |(partition, _)| *partition.topic == *topic);
    of_topic.flat_map(|(_, log)| log.records.iter().map(|(_, id)| *id))
}
