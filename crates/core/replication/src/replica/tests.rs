//! Tests a replica on a log that only counts offsets: the order of truncation and checkpoint, write errors, and the assertions.

use super::*;
use crate::{
    Acks, AppendFailure, Appended, CheckpointReason, Durability, EpochEnd, FetchMode, FetchResult, LogEnd, Truncation, WriteError,
};

const ME: BrokerId = BrokerId(1);
const OTHER: BrokerId = BrokerId(2);

#[derive(Debug)]
enum NeverParked {}

impl ParkedFetch for NeverParked {
    fn on_readable(&self, _: u64) -> bool {
        match *self {}
    }
}

type TestReplica = Replica<&'static str, NeverParked>;

/// A log without data, whose records start at offset 0 and are all of epoch 0.
#[derive(Debug, Default)]
struct CountingLog {
    end: i64,
    /// The synced offset; `None` means that the whole log is synced.
    synced: Option<i64>,
    next_error: Option<WriteError>,
    /// Overrides the last stable offset, to test the assertion.
    last_stable_offset: Option<Offset>,
    has_mark: bool,
    /// Whether the log had the durable mark at its last sync.
    has_synced_mark: bool,
}

impl ReplicaLog for CountingLog {
    type Batch<'a> = ();
    type AppendInfo = ();
    type AppendError = ();
    type Records = i64;
    type View = ();

    fn log_start(&self) -> Offset {
        Offset::ZERO
    }

    fn log_end(&self) -> LogEnd {
        LogEnd {
            written: Offset(self.end),
            synced: Offset(self.synced.unwrap_or(self.end)),
        }
    }

    fn last_stable_offset(&mut self, high_watermark: Offset) -> Offset {
        self.last_stable_offset.unwrap_or(high_watermark)
    }

    fn last_record_epoch(&self) -> LeaderEpoch {
        LeaderEpoch(0)
    }

    fn epoch_end(&self, _: LeaderEpoch) -> Option<EpochEnd> {
        Some(epoch_end(self.end))
    }

    fn epoch_end_as_leader(&self, _: LeaderEpoch, epoch: LeaderEpoch) -> Option<EpochEnd> {
        self.epoch_end(epoch)
    }

    fn read_view(&self) {}

    fn accepts_writes(&self) -> bool {
        true
    }

    fn has_durable_mark(&self) -> bool {
        self.has_mark
    }

    fn may_have_durable_mark(&self) -> bool {
        self.has_mark || self.has_synced_mark
    }

    fn set_durable_mark(&mut self, is_set: bool) {
        self.has_mark = is_set;
    }

    fn append_as_leader(&mut self, (): (), _: LeaderEpoch) -> Result<Appended<()>, AppendFailure<()>> {
        if let Some(error) = self.next_error.take() {
            return Err(AppendFailure {
                error: (),
                is_disk_failure: error == WriteError::DiskFailure,
            });
        }
        self.end += 1;
        Ok(Appended {
            end: Offset(self.end),
            readable_bytes: Some(1),
            info: (),
        })
    }

    fn append_as_follower(&mut self, count: i64, _: LeaderEpoch) -> Result<bool, WriteError> {
        self.next_error.take().map_or(Ok(()), Err)?;
        self.end += count;
        Ok(false)
    }

    fn truncate(&mut self, truncation: Truncation) -> Result<(), WriteError> {
        self.next_error.take().map_or(Ok(()), Err)?;
        self.end = match truncation {
            Truncation::Diverged { offset, .. } | Truncation::BelowLogStart(offset) => offset.0,
            Truncation::Corrupt => 0,
        };
        Ok(())
    }

    fn delete_records_before(&mut self, _: Offset) -> Offset {
        Offset::ZERO
    }

    fn update_flush_policy(&mut self) -> bool {
        false
    }

    fn schedule_checkpoint(&self, _: CheckpointReason) {}
}

fn epoch_end(end_offset: i64) -> EpochEnd {
    EpochEnd {
        epoch: LeaderEpoch(0),
        end_offset: Offset(end_offset),
    }
}

fn led_by(leader: BrokerId, epoch: i32) -> Assignment {
    Assignment {
        replicas: vec![ME, OTHER],
        isr: vec![ME, OTHER],
        ..Assignment::alone(leader, LeaderEpoch(epoch))
    }
}

/// A replica with four committed records.
fn replica_led_by(leader: BrokerId) -> (TestReplica, CountingLog) {
    let mut log = CountingLog {
        end: 4,
        ..CountingLog::default()
    };
    let mut replica = TestReplica::new(&log, ME, PartitionConfig::default(), Offset(4));
    replica.assign(&mut log, &led_by(leader, 1), 0).unwrap();
    (replica, log)
}

fn fetch(replica: &mut TestReplica, log: &mut CountingLog, result: FetchResult, records: Option<i64>) -> FetcherStep {
    let (position, _) = replica.next_fetch(log, FetchMode::OneAtATime).unwrap();
    replica.on_fetch_response(log, position.token, result, records, &mut Vec::new())
}

#[test]
fn a_follower_survives_an_unclean_election() {
    let (mut replica, mut log) = replica_led_by(OTHER);
    let step = fetch(&mut replica, &mut log, FetchResult::Diverging(epoch_end(2)), None);
    assert_eq!(
        (step, replica.high_watermark_to_checkpoint(&log)),
        (FetcherStep::Truncated, Offset(2))
    );
    // Consumers, syncs and changes of the configuration may come before the truncation is finished.
    assert!(replica.view(&mut log, LeaderEpoch::NONE, false).is_ok());
    replica.on_synced(&mut log);
    replica.set_rules(&mut log, PartitionConfig::default());
    assert_eq!(replica.finish_truncation(&log, OTHER, &mut Vec::new()), FetcherStep::Continue);
    assert_eq!(replica.role().high_watermark(), Offset(2));
}

#[test]
fn a_truncated_replica_leads_only_after_its_checkpoints_are_written() {
    let (mut replica, mut log) = replica_led_by(OTHER);
    fetch(&mut replica, &mut log, FetchResult::Diverging(epoch_end(2)), None);
    assert!(replica.assign(&mut log, &led_by(ME, 2), 0).is_none() && !replica.is_leader());
    assert!(replica.assign(&mut log, &led_by(ME, 2), 0).is_some() && replica.is_leader());
    assert_eq!(replica.finish_truncation(&log, OTHER, &mut Vec::new()), FetcherStep::Ignore);
    assert_eq!(replica.role().high_watermark(), Offset(2));
}

#[test]
fn a_follower_survives_a_failed_reset_and_may_lead_afterwards() {
    let (mut replica, mut log) = replica_led_by(OTHER);
    let bounds = FetchResult::OutOfRange {
        log_start: Offset(50),
        log_end: Offset(60),
    };
    log.next_error = Some(WriteError::Retriable);
    assert_eq!(fetch(&mut replica, &mut log, bounds, None), FetcherStep::WriteFailed);
    assert!(replica.view(&mut log, LeaderEpoch::NONE, false).is_ok());
    replica.assign(&mut log, &led_by(ME, 2), 0).unwrap();
    assert_eq!(replica.role().high_watermark(), Offset(4));
}

#[test]
fn a_follower_fetches_again_after_a_write_error_unless_the_disk_has_failed() {
    let (mut replica, mut log) = replica_led_by(OTHER);
    let records = FetchResult::Records {
        high_watermark: Offset(9),
        log_start: Offset::ZERO,
    };
    for (error, can_fetch) in [(WriteError::Retriable, true), (WriteError::DiskFailure, false)] {
        log.next_error = Some(error);
        assert_eq!(fetch(&mut replica, &mut log, records, Some(5)), FetcherStep::WriteFailed);
        assert_eq!(replica.role().high_watermark(), Offset(4));
        assert_eq!(replica.can_fetch_from(&log, OTHER), can_fetch);
    }
}

#[test]
fn a_disk_failure_fails_parked_and_later_produces() {
    let (mut replica, mut log) = replica_led_by(ME);
    let mut effects = Vec::new();
    let end = replica.append_as_leader(&mut log, (), &mut effects).unwrap().end;
    assert!(replica.park_until_acknowledged(Acks::All, end, || "first"));
    log.next_error = Some(WriteError::DiskFailure);
    replica.append_as_leader(&mut log, (), &mut effects).unwrap_err();
    let outcome = Err(ErrorCode::KafkaStorageError);
    assert!(matches!(effects[..], [Effect::CompleteProduce { parked: "first", outcome: found }] if found == outcome));
    assert_eq!(replica.check_append(&log, LeaderEpoch::NONE, Acks::Leader).map(drop), outcome);
}

#[test]
fn a_reassignment_awaits_the_sync_of_what_the_replica_had_and_delays_no_produce() {
    let (mut replica, mut log) = replica_led_by(ME);
    log.synced = Some(3);
    assert_eq!(replica.reassignment_sync(&log), ReassignmentSync::NotAwaited);
    let assignment = Assignment {
        partition_epoch: 7,
        awaits_sync: true,
        ..led_by(ME, 1)
    };
    replica.assign(&mut log, &assignment, 0).unwrap();
    let end = replica.append_as_leader(&mut log, (), &mut Vec::new()).unwrap().end;
    assert!(replica.role().is_acknowledged(Acks::Leader, end));
    assert_eq!(replica.reassignment_sync(&log), ReassignmentSync::Due);
    log.synced = Some(4);
    assert_eq!(replica.reassignment_sync(&log), ReassignmentSync::Done { partition_epoch: 7 });
    replica.on_disk_failure();
    assert_eq!(replica.reassignment_sync(&log), ReassignmentSync::NotAwaited);
}

#[test]
fn a_leader_that_may_be_left_alone_acknowledges_only_what_it_has_synced() {
    let mut log = CountingLog {
        end: 4,
        synced: Some(3),
        ..CountingLog::default()
    };
    let rules = PartitionConfig {
        acks_one_skips_sync: true,
        ..always_syncing()
    };
    let mut replica = TestReplica::new(&log, ME, rules, Offset::ZERO);
    // The epochs do not change, as when a leader has already learned them from its AlterPartition response.
    for may_be_left_alone in [false, true, false] {
        let assignment = Assignment {
            may_be_left_alone,
            ..led_by(ME, 1)
        };
        replica.assign(&mut log, &assignment, 0).unwrap();
        assert_eq!(replica.role().is_acknowledged(Acks::Leader, Offset(4)), !may_be_left_alone);
    }
}

fn always_syncing() -> PartitionConfig {
    PartitionConfig {
        durability: Durability::Synced,
        ..PartitionConfig::default()
    }
}

fn with_marks(leader: BrokerId) -> Assignment {
    Assignment {
        uses_durable_mark: true,
        ..led_by(leader, 1)
    }
}

fn sync(replica: &mut TestReplica, log: &mut CountingLog) {
    (log.synced, log.has_synced_mark) = (Some(log.end), log.has_mark);
    replica.on_synced(log);
}

#[test]
fn the_durable_mark_is_written_once_the_records_that_may_have_counted_are_synced() {
    for leader in [ME, OTHER] {
        let (mut replica, mut log) = replica_led_by(leader);
        replica.assign(&mut log, &with_marks(leader), 0).unwrap();
        sync(&mut replica, &mut log);
        assert!(!log.has_mark, "the flush policy does not sync");
        log.synced = Some(2);
        replica.set_rules(&mut log, always_syncing());
        for (synced, has_mark) in [(3, false), (4, true)] {
            log.synced = Some(synced);
            // Later records count only once they are synced, so they do not delay the mark.
            log.end += 1;
            replica.on_synced(&mut log);
            assert_eq!(log.has_mark, has_mark, "{leader} {synced}");
        }
    }
}

#[test]
fn only_an_in_sync_member_of_a_replicated_partition_with_a_leader_writes_the_durable_mark() {
    type Change = fn(&mut Assignment);
    let table: [(Change, bool); _] = [
        (|_| {}, true),
        (|it| it.isr = vec![OTHER], false),
        (|it| it.leader = BrokerId::NONE, false),
        (|it| it.uses_durable_mark = false, false),
        (|it| (it.leader, it.replicas, it.isr) = (ME, vec![ME], vec![ME]), false),
    ];
    for (change, has_mark) in table {
        let (mut log, mut assignment) = (CountingLog::default(), with_marks(OTHER));
        change(&mut assignment);
        let mut replica = TestReplica::new(&log, ME, always_syncing(), Offset::ZERO);
        replica.assign(&mut log, &assignment, 0).unwrap();
        sync(&mut replica, &mut log);
        assert_eq!(log.has_mark, has_mark, "{assignment:?}");
    }
}

#[test]
fn no_unsynced_record_counts_until_the_removal_of_the_durable_mark_is_synced() {
    for rules_at_start in [always_syncing(), PartitionConfig::default()] {
        let mut log = CountingLog {
            synced: Some(0),
            has_mark: true,
            has_synced_mark: true,
            ..CountingLog::default()
        };
        let mut replica = TestReplica::new(&log, ME, rules_at_start, Offset::ZERO);
        replica.set_rules(&mut log, PartitionConfig::default());
        assert!(log.has_mark, "the controller has yet to see it");
        replica.assign(&mut log, &with_marks(ME), 0).unwrap();
        assert!(!log.has_mark);
        for needs_sync in [true, false] {
            let mut effects = Vec::new();
            let end = replica.append_as_leader(&mut log, (), &mut effects).unwrap().end;
            assert_eq!(effects.iter().any(|effect| matches!(effect, Effect::Sync)), needs_sync);
            assert_eq!(replica.role().is_acknowledged(Acks::Leader, end), !needs_sync);
            sync(&mut replica, &mut log);
        }
    }
}

#[test]
fn a_leader_does_not_discard_its_log() {
    let (mut replica, mut log) = replica_led_by(ME);
    assert_eq!((replica.discard_log(&mut log), log.end), (FetcherStep::Ignore, 4));
}

#[test]
#[should_panic(expected = "only a leader appends")]
fn an_append_on_a_follower_is_a_bug() {
    let (mut replica, mut log) = replica_led_by(OTHER);
    replica.append_as_leader(&mut log, (), &mut Vec::new()).unwrap();
}

#[test]
#[should_panic(expected = "high watermark 4 is beyond its log end offset 3")]
fn a_log_that_shrinks_under_its_leader_is_a_bug() {
    let (mut replica, mut log) = replica_led_by(ME);
    log.end = 3;
    replica.on_synced(&mut log);
}

#[test]
#[should_panic(expected = "last stable offset 5 is beyond the high watermark 4")]
fn a_last_stable_offset_beyond_the_high_watermark_is_a_bug() {
    let (replica, mut log) = replica_led_by(ME);
    log.last_stable_offset = Some(Offset(5));
    replica.view(&mut log, LeaderEpoch::NONE, true).unwrap();
}

#[test]
fn a_log_start_from_another_leader_acknowledges_nothing_and_its_offsets_are_not_used() {
    let (mut replica, mut log) = replica_led_by(ME);
    let end = replica.append_as_leader(&mut log, (), &mut Vec::new()).unwrap().end;
    assert!(replica.park_until_acknowledged(Acks::All, end, || "uncommitted"));
    log.next_error = Some(WriteError::Retriable);
    let effects = replica.apply_log_start(&mut log, Offset(50));
    assert!(matches!(effects[..], [Effect::CompleteProduce { outcome: Err(_), .. }]));
    assert!(replica.check_append(&log, LeaderEpoch::NONE, Acks::All).is_err());

    replica.apply_log_start(&mut log, Offset(50));
    assert!(replica.check_append(&log, LeaderEpoch::NONE, Acks::All).is_ok());
    assert_eq!((log.end, replica.role().high_watermark()), (50, Offset(50)));
}
