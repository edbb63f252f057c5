//! One log in a log directory, used as a replica uses it. Each action first updates the oracle with its possible effects.

use std::error::Error;
use std::sync::Arc;

use bytes::Bytes;
use dohle_protocol::builder::RecordBatchBuilder;
use dohle_protocol::control_record::EndTxnMarker;
use dohle_protocol::id::{LeaderEpoch, Offset, ProducerEpoch, TopicId};
use dohle_storage::{
    AppendContext, AppendOrigin, Disk, FaultyDisk, LogConfig, LogIdentity, LogPositions, OpenState, PartitionLog, SyncState,
};
use parking_lot::{Mutex, MutexGuard};
use uuid::Uuid;

use super::oracle::{Batch, Content, Expected, History, IDEMPOTENT, TRANSACTIONAL};
use crate::fixture::compaction::{LIMITS, try_clean};
use crate::fixture::{NOW_MS, context, identity, new_log};
use crate::journal::directory::{Directory, Partition};

pub(super) type Fallible<T = ()> = Result<T, Box<dyn Error>>;

/// The kind of log under test. All but the new ones begin with two synced segments, an aborted and an open transaction, and an unsynced record.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Kind {
    New,
    NewJournaled,
    Journaled,
    Compacted,
    Tiered,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Action {
    Append,
    /// Aborts the open transaction, and begins the next.
    Abort,
    /// Begins a leader epoch, and appends in it.
    Elect,
    Roll,
    /// Runs the committer to its end.
    Commit,
    /// Runs one step of the committer, so that the next action meets a sync in progress.
    BeginCommit,
    /// Commits through the journal if that is possible, and starts no background sync.
    JournalOnly,
    Checkpoint,
    /// Removes the last three batches.
    Truncate,
    /// Empties the log and restarts it beyond its end, as a lagging follower does.
    StartAhead,
    /// Deletes all records but the last, and the segments below it.
    DeleteRecords,
    /// Retention removes all segments.
    Expire,
    Compact,
    /// Drops the local copies of the closed segments.
    Offload,
    /// Deletes the topic, and creates another with its name.
    Recreate,
    /// Kills the process and starts another, which finds unsynced files.
    Kill,
    Restart,
}

impl Kind {
    pub(super) fn actions(self) -> Vec<Action> {
        use Action::*;
        let own: &[Action] = match self {
            Kind::New => &[Recreate, Expire],
            Kind::NewJournaled => &[Recreate, Expire, JournalOnly],
            Kind::Journaled => &[Recreate, Expire, DeleteRecords, StartAhead, JournalOnly],
            Kind::Compacted => &[Compact, StartAhead],
            Kind::Tiered => &[Offload, StartAhead],
        };
        [
            &[Append, Abort, Elect, Roll, Commit, BeginCommit, Checkpoint, Truncate, Kill, Restart],
            own,
        ]
        .concat()
    }

    fn config(self) -> LogConfig {
        LogConfig {
            index_interval_bytes: 100,
            // Save a position from which recovery can resume after every second record, except in a tiered log.
            resume_interval_bytes: if self == Kind::Tiered { u32::MAX } else { 400 },
            compact: self == Kind::Compacted,
            delete: self != Kind::Compacted,
            tiered: self == Kind::Tiered,
            min_cleanable_dirty_ratio: 0.0,
            ..LogConfig::default()
        }
    }

    fn open(self, directory: &Directory, expected: &Expected, state: OpenState) -> Fallible<Arc<Partition>> {
        let identity = LogIdentity {
            topic_id: TopicId(Uuid::from_u128(expected.topic_id)),
            ..identity()
        };
        let path = directory.dir.partition_dir(&identity.topic, identity.partition);
        let mut log = PartitionLog::open(directory.dir.disk().clone(), path, identity, Arc::new(self.config()), state, NOW_MS)?;
        if matches!(self, Kind::Journaled | Kind::NewJournaled) {
            log.attach_journal(directory.dir.journal());
            log.set_journaled(true);
            directory.disk.sync_dir(directory.dir.path())?;
            log.on_parent_synced();
        }
        log.set_tiered(Offset::ZERO..Offset(expected.tiered_end));
        Ok(Arc::new(Partition {
            log: Mutex::new(log),
            state: SyncState::default(),
        }))
    }
}

pub(super) struct Subject {
    kind: Kind,
    pub(super) disk: FaultyDisk,
    pub(super) expected: Expected,
    /// The running process, or `None` while it is down.
    running: Option<(Directory, Arc<Partition>)>,
    epoch: i32,
    last_number: i64,
    /// As in a replica, nothing is appended while the checkpoints describe records that were removed.
    has_stale_checkpoints: bool,
}

impl Subject {
    pub(super) fn new(kind: Kind) -> Fallible<Subject> {
        use Action::{Abort, Append, Checkpoint, Commit, Elect, Roll};
        let expected = Expected {
            topic_id: 7,
            ..Expected::default()
        };
        let mut subject = Subject::recover(kind, &FaultyDisk::new(), &expected)?;
        if !matches!(kind, Kind::New | Kind::NewJournaled) {
            for action in [
                Append, Abort, Commit, Roll, Elect, Abort, Commit, Append, Commit, Roll, Append, Commit, Checkpoint,
            ] {
                subject.run(action, u64::MAX)?;
            }
            assert!(kind != Kind::Journaled || subject.directory().dir.journal().is_open());
            subject.disk.sync_file_system(subject.directory().dir.path())?;
            subject.run(Append, u64::MAX)?;
        }
        Ok(subject)
    }

    /// Starts a process on `disk`, and checks the recovered log against the oracle.
    pub(super) fn recover(kind: Kind, disk: &FaultyDisk, expected: &Expected) -> Fallible<Subject> {
        let mut directory = Directory::start(disk)?;
        let mut found = directory.dir.take_logs().pop();
        // A log without a topic id is deleted too, as it may be a deleted topic's. So a log with synced records must have its id.
        if let Some(deleted) = found.take_if(|log| log.identity.topic_id.0.as_u128() != expected.topic_id) {
            directory.dir.mark_deleted(&deleted.dir)?;
            directory.dir.write_checkpoints(&[])?;
        }
        let state = found.map(|log| log.open_state).unwrap_or_default();
        let partition = kind.open(&directory, expected, state)?;
        if disk.was_interrupted() {
            return Err("the power has failed".into());
        }
        disk.clear_faults();
        let current = expected.check(&partition.log.lock())?;
        let undone = [&expected.undone[..], std::slice::from_ref(&expected.current)].concat();
        let batches = undone.iter().flat_map(|history| history.batches.values());
        let begun = partition.log.lock().epochs().latest().map_or(0, |latest| latest.epoch.0);
        Ok(Subject {
            kind,
            disk: disk.clone(),
            epoch: batches.clone().map(|batch| batch.epoch).fold(begun, i32::max) + 1,
            last_number: batches.map(|batch| batch.number).max().unwrap_or(10),
            has_stale_checkpoints: current.end < state.recovery_point.0,
            expected: Expected {
                current,
                undone,
                ..*expected
            },
            running: Some((directory, partition)),
        })
    }

    fn directory(&self) -> &Directory {
        &self.running.as_ref().expect("a process is running").0
    }

    fn partition(&self) -> &Arc<Partition> {
        &self.running.as_ref().expect("a process is running").1
    }

    fn log(&self) -> MutexGuard<'_, PartitionLog> {
        self.partition().log.lock()
    }

    /// Runs an action. The power fails after `operations` disk operations.
    pub(super) fn run(&mut self, action: Action, operations: u64) -> Fallible {
        if action == Action::Kill {
            self.disk.interrupt(0, u64::MAX);
            self.running = None;
        }
        self.disk.interrupt(operations, u64::MAX);
        self.perform(action)?;
        if !self.disk.was_interrupted() {
            let synced = self.log().durable_end().0;
            if matches!(action, Action::Commit | Action::Restart) {
                assert_eq!(synced, self.expected.current.end);
                self.expected.undone.clear();
            }
            // The log cannot restart at an offset up to which it is synced.
            self.expected
                .undone
                .retain(|other| other.end > synced || *other != History::empty_at(other.end));
            self.expected.current.end_min = self.expected.current.end_min.max(synced);
        }
        Ok(())
    }

    fn perform(&mut self, action: Action) -> Fallible {
        let end = self.expected.current.end;
        match action {
            Action::Append => self.append(Content::Plain)?,
            Action::Abort => {
                if self.log().producers().has_open_transactions() {
                    self.append(Content::AbortMarker)?;
                }
                self.append(Content::Transactional)?;
            }
            Action::Elect => {
                self.epoch += 1;
                self.log().begin_epoch(LeaderEpoch(self.epoch))?;
                self.append(Content::Plain)?;
            }
            Action::Roll => self.log().roll(NOW_MS)?,
            Action::Commit | Action::BeginCommit => {
                self.directory().committer.enqueue(self.partition().clone());
                while self.directory().steps.run(0) && action == Action::Commit {}
            }
            Action::JournalOnly => {
                let mut log = self.log();
                if let Some(target) = log.take_journal_target(1) {
                    target.sync(&self.disk)?;
                    log.on_synced(&target);
                }
            }
            Action::Checkpoint => self.checkpoint()?,
            Action::Truncate => {
                // Only committed records are deleted, tiered or compacted.
                let history = &self.expected.current;
                let offset = (end - 3).max(history.start_max).max(history.compacted_end).min(end);
                self.fork(offset).truncate(offset);
                self.log().truncate_to(Offset(offset))?;
            }
            Action::StartAhead => self.start_ahead()?,
            Action::DeleteRecords => self.delete_records(end)?,
            Action::Expire => self.delete(end, |log| Ok(log.apply_retention(2 * NOW_MS, Offset(end))?))?,
            Action::Offload => {
                let offset = self.log().active_base_offset();
                self.expected.tiered_end = offset.0;
                self.log().set_tiered(Offset::ZERO..offset);
                self.delete(offset.0, |log| Ok(log.delete_local_before(offset, NOW_MS)?))?;
            }
            Action::Compact => self.compact()?,
            Action::Recreate => self.recreate()?,
            Action::Kill | Action::Restart => self.start_again()?,
        }
        Ok(())
    }

    fn next_batch(&mut self, content: Content) -> (Batch, i32) {
        self.last_number += 1;
        let batch = Batch {
            number: self.last_number,
            epoch: self.epoch,
            content,
        };
        let history = &mut self.expected.current;
        let sequence = history.next_sequence(content);
        history.batches.insert(history.end, batch);
        history.end += 1;
        (batch, sequence)
    }

    fn append(&mut self, content: Content) -> Fallible {
        if self.has_stale_checkpoints {
            self.checkpoint()?;
        }
        let (batch, sequence) = self.next_batch(content);
        append_to(&mut self.log(), batch, sequence)
    }

    fn checkpoint(&mut self) -> Fallible {
        self.has_stale_checkpoints = false;
        let mut log = self.log();
        if let Some(update) = log.prepare_log_start() {
            update.commit()?;
        }
        Ok(self.directory().dir.write_checkpoints(&[LogPositions {
            topic: log.identity().topic.clone(),
            partition: log.identity().partition,
            recovery_point: log.recovery_point(),
            log_start: log.log_start_offset(),
            high_watermark: log.log_end_offset(),
            cleaned_to: log.cleaned_to(),
        }])?)
    }

    /// Begins a version of the log that differs from `offset` on. Until the next sync, a crash may bring the old one back.
    fn fork(&mut self, offset: i64) -> &mut History {
        self.epoch += 1;
        self.has_stale_checkpoints = true;
        let Expected { current, undone, .. } = &mut self.expected;
        undone.push(current.clone());
        undone.iter_mut().for_each(|old| old.end_min = old.end_min.min(offset));
        current
    }

    fn start_ahead(&mut self) -> Fallible {
        let start = self.expected.current.end + 1;
        self.fork(0);
        if self.kind != Kind::Tiered {
            self.expected.current = History::empty_at(start);
            return Ok(self.log().truncate_fully_and_start_at(Offset(start))?);
        }
        self.next_batch(Content::Plain);
        let mut leader = new_log(&FaultyDisk::new(), LogConfig::default());
        let mut appended = History::default();
        for (offset, batch) in &self.expected.current.batches {
            append_to(&mut leader, *batch, appended.next_sequence(batch.content))?;
            appended.batches.insert(*offset, *batch);
        }
        self.expected.current.start_max = start;
        self.expected.tiered_end = start;
        let mut log = self.log();
        log.set_tiered(Offset::ZERO..Offset(start));
        Ok(log.continue_tiered(Offset(start), leader.epochs().entries(), &leader.producers().to_snapshot(), NOW_MS)?)
    }

    fn delete_records(&mut self, end: i64) -> Fallible {
        let start = end - 1;
        // If a power cut loses deleted records, the log restarts after them. It must then drop all producers, because the lost batches may
        // have advanced their sequences or ended their transactions.
        if self.expected.current.end_min < start {
            self.expected.undone.push(History::empty_at(start));
        }
        self.delete(start, |log| {
            log.delete_records_before(Offset(start));
            Ok(log.apply_retention(NOW_MS, Offset(end))?)
        })
    }

    fn delete(&mut self, before: i64, delete: impl FnOnce(&mut PartitionLog) -> Fallible<usize>) -> Fallible {
        self.expected
            .histories()
            .for_each(|history| history.start_max = history.start_max.max(before));
        let mut log = self.log();
        delete(&mut log)?;
        log.take_removable_files(i64::MAX).remove();
        Ok(())
    }

    fn compact(&mut self) -> Fallible {
        let closed_end = self.log().active_base_offset().0;
        self.expected.histories().for_each(|history| history.allow_compaction(closed_end));
        try_clean(&self.partition().log, NOW_MS + 1_000, LIMITS).transpose()?;
        self.log().take_removable_files(i64::MAX).remove();
        Ok(())
    }

    fn recreate(&mut self) -> Fallible {
        self.expected = Expected {
            topic_id: self.expected.topic_id + 1,
            ..Expected::default()
        };
        let deleted = self.log().mark_deleted()?;
        let partition = self.kind.open(self.directory(), &self.expected, OpenState::default())?;
        self.running = self.running.take().map(|(directory, _)| (directory, partition));
        self.checkpoint()?;
        Ok(self.disk.remove_dir(&deleted)?)
    }

    fn start_again(&mut self) -> Fallible {
        if self.running.is_some() {
            self.directory().committer.drain();
            self.log().close_clean()?;
            self.checkpoint()?;
            self.directory().dir.mark_clean_shutdown(1)?;
            self.running = None;
        }
        let History { end, batches, .. } = self.expected.current.clone();
        *self = Subject::recover(self.kind, &self.disk, &self.expected)?;
        match self.expected.current.end {
            found if found == end && batches == self.expected.current.batches => Ok(()),
            found if found == end => Err("without a power cut, the log has become another version".into()),
            found => Err(format!("without a power cut, the end has moved from {end} to {found}").into()),
        }
    }
}

fn append_to(log: &mut PartitionLog, batch: Batch, sequence: i32) -> Fallible {
    let origin = if batch.content == Content::AbortMarker {
        AppendOrigin::Coordinator
    } else {
        AppendOrigin::Client
    };
    log.append_as_leader(
        encode(batch, sequence),
        AppendContext {
            origin,
            ..context(batch.epoch)
        },
    )?;
    Ok(())
}

fn encode(batch: Batch, sequence: i32) -> Bytes {
    let timestamp = NOW_MS + batch.number;
    let of = |producer| RecordBatchBuilder::new().producer(producer, ProducerEpoch(0), sequence);
    let mut builder = match batch.content {
        Content::Plain => of(IDEMPOTENT),
        Content::Transactional => of(TRANSACTIONAL).transactional(),
        Content::AbortMarker => {
            let marker = EndTxnMarker {
                committed: false,
                coordinator_epoch: 0,
            };
            return marker.to_batch(timestamp, TRANSACTIONAL, ProducerEpoch(0), LeaderEpoch(batch.epoch));
        }
    };
    // Most batches straddle two sectors, so that a lost write leaves a hole.
    builder.append(timestamp, Some(b"key"), Some(format!("{:0300}", batch.number).as_bytes()), &[]);
    builder.build()
}
