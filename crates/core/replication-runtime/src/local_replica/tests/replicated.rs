//! Tests a partition with two replicas, without a network: fetches, the high watermark, truncation and lost records.

use bytes::Bytes;
use dohle_protocol::messages::broker_heartbeat::{CUT_SHORT, DAMAGED_WITHIN, INTACT};
use dohle_replication::FetchMode::OneAtATime;
use dohle_replication::{EpochEnd, FetchPosition, FetchResult, FetcherStep, FollowerFetch, FollowerFetchResult, Reliance};
use dohle_storage::disk::Operation;

use super::*;
use crate::replication::fetcher_queues::{FetcherKind, FetcherSlot};

pub(super) const ME: BrokerId = BrokerId(1);
pub(super) const OTHER: BrokerId = BrokerId(2);
const TAIL: FetcherSlot = FetcherSlot::first(FetcherKind::Tail);
const CATCH_UP: FetcherSlot = FetcherSlot::first(FetcherKind::CatchUp);

pub(super) fn of_two(leader: BrokerId, epoch: i32, isr: &[BrokerId]) -> Assignment {
    Assignment {
        replicas: vec![ME, OTHER],
        isr: isr.to_vec(),
        ..Assignment::alone(leader, LeaderEpoch(epoch))
    }
}

pub(super) fn batch(offset: i64, epoch: i32) -> Bytes {
    let mut batch = RecordBatchBuilder::new()
        .base_offset(Offset(offset))
        .leader_epoch(LeaderEpoch(epoch));
    batch.append(1, None, Some(b"value"), &[]);
    batch.build()
}

pub(super) fn ask(replica: &LocalReplica) -> FetchPosition {
    match replica.next_fetch((OTHER, TAIL), OneAtATime) {
        NextFetch::Fetch { position, .. } => position,
        other => panic!("it does not ask: {other:?}"),
    }
}

pub(super) fn records(high_watermark: i64) -> FetchResult {
    FetchResult::Records {
        high_watermark: Offset(high_watermark),
        log_start: Offset::ZERO,
    }
}

fn follower_replica(flush: FlushPolicy, epoch: i32, count: i64) -> Arc<LocalReplica> {
    let replica = replica_with(flush.into());
    replica.assign(&of_two(OTHER, epoch, &[ME, OTHER]));
    for offset in 0..count {
        let token = ask(&replica).token;
        let step = replica.on_fetch_response(token, records(0), batch(offset, epoch), Instant::now());
        assert_eq!(step, FetcherStep::Continue);
    }
    replica
}

fn end(replica: &LocalReplica) -> i64 {
    replica.inspect(|log| log.log_end_offset().0).unwrap()
}

#[test]
fn a_follower_appends_fetched_records_and_serves_committed_ones() {
    let replica = follower_replica(FlushPolicy::Os, 5, 3);
    let new: Vec<BrokerId> = replica
        .services
        .followed
        .take_new()
        .into_iter()
        .map(|((leader, _), _)| leader)
        .collect();
    assert_eq!(new, [OTHER]);
    let position = ask(&replica);
    assert_eq!(
        (position.offset, position.last_fetched_epoch, position.current_leader_epoch),
        (Offset(3), LeaderEpoch(5), LeaderEpoch(5))
    );
    assert_eq!(
        replica.on_fetch_response(position.token, records(2), Bytes::new(), Instant::now()),
        FetcherStep::Continue
    );
    let view = |from_leader| read_for_fetch(&replica, 0, from_leader);
    assert_eq!(view(false).unwrap().0.high_watermark, Offset(2));
    assert_eq!(view(true).unwrap_err(), ErrorCode::NotLeaderOrFollower);
    assert!(matches!(replica.next_fetch((BrokerId(3), TAIL), OneAtATime), NextFetch::Nothing));
}

#[test]
fn the_successor_of_a_panicked_fetcher_gets_all_its_partitions() {
    let replica = follower_replica(FlushPolicy::Os, 5, 1);
    let followed = &replica.services.followed;
    let old = followed.take_new().remove(0).1;
    assert_eq!(old.take().len(), 1);
    let lost = ask(&replica).token;
    followed.forget((OTHER, TAIL));
    replica.follow_again(BrokerId(3));
    assert!(followed.take_new().is_empty());
    replica.follow_again(OTHER);
    let ((leader, _), new) = followed.take_new().remove(0);
    assert_eq!((leader, new.take().len(), old.take().len()), (OTHER, 1, 0));
    assert!(ask(&replica).token > lost);
}

#[test]
fn a_follower_belongs_to_the_catch_up_fetcher_while_it_is_below_the_high_watermark() {
    let replica = follower_replica(FlushPolicy::Os, 5, 0);
    let copy = |kind, other, offset| {
        let NextFetch::Fetch { position, .. } = replica.next_fetch((OTHER, kind), OneAtATime) else {
            panic!("{kind:?} does not fetch offset {offset}");
        };
        assert!(matches!(replica.next_fetch((OTHER, other), OneAtATime), NextFetch::Nothing));
        let step = replica.on_fetch_response(position.token, records(3), batch(offset, 5), Instant::now());
        assert_eq!(step, FetcherStep::Continue);
    };
    copy(TAIL, CATCH_UP, 0);
    assert!(matches!(
        replica.next_fetch((OTHER, TAIL), OneAtATime),
        NextFetch::HandOver((OTHER, CATCH_UP))
    ));
    copy(CATCH_UP, TAIL, 1);
    copy(CATCH_UP, TAIL, 2);
    assert!(matches!(
        replica.next_fetch((OTHER, CATCH_UP), OneAtATime),
        NextFetch::HandOver((OTHER, TAIL))
    ));
    copy(TAIL, CATCH_UP, 3);
}

#[test]
fn a_follower_moves_to_its_new_fetcher_when_their_number_changes() {
    let replica = follower_replica(FlushPolicy::Os, 5, 0);
    let followed = &replica.services.followed;
    let slot_among = |count| {
        followed.set_count(count);
        followed.slot(&replica.topic, replica.partition, FetcherKind::Tail)
    };
    let slot = (2..10).map(slot_among).find(|slot| *slot != TAIL).expect("another fetcher");
    let NextFetch::Fetch { position, .. } = replica.next_fetch((OTHER, TAIL), OneAtATime) else {
        panic!("the old fetcher goes on until a response");
    };
    assert!(matches!(replica.next_fetch((OTHER, slot), OneAtATime), NextFetch::Nothing));
    replica.on_fetch_response(position.token, records(0), batch(0, 5), Instant::now());
    assert!(matches!(replica.next_fetch((OTHER, TAIL), OneAtATime), NextFetch::HandOver(to) if to == (OTHER, slot)));
    assert!(matches!(replica.next_fetch((OTHER, slot), OneAtATime), NextFetch::Fetch { .. }));
}

#[test]
fn a_backlog_is_synced_as_it_is_copied_whatever_the_flush_policy() {
    let replica = follower_replica(FlushPolicy::Os, 5, 0);
    for (offset, high_watermark, synced) in [(0, 0, 0), (1, 9, 2)] {
        let step = replica.on_fetch_response(ask(&replica).token, records(high_watermark), batch(offset, 5), Instant::now());
        replica.directory().committer().drain();
        assert_eq!(
            (step, replica.positions().unwrap().recovery_point),
            (FetcherStep::Continue, Offset(synced))
        );
    }
}

#[test]
fn a_replica_reports_the_epoch_of_its_last_record_and_not_one_in_which_it_has_only_led() {
    let replica = follower_replica(FlushPolicy::Os, 5, 3);
    replica.assign(&of_two(ME, 7, &[ME, OTHER]));
    assert_eq!((replica.report().unwrap().last_epoch, replica.report().unwrap().log_end), (5, 3));
    replica.assign(&of_two(OTHER, 8, &[ME, OTHER]));
    assert_eq!(
        ask(&replica).last_fetched_epoch,
        LeaderEpoch(5),
        "the next leader is asked about records"
    );
    let token = ask(&replica).token;
    assert_eq!(
        replica.on_fetch_response(token, records(3), batch(3, 8), Instant::now()),
        FetcherStep::Continue
    );
    assert_eq!(replica.report().unwrap().last_epoch, 8);
}

/// A log whose records have a later epoch than its leader may have been copied from another topic.
#[test]
fn a_leader_rejects_appends_after_records_of_a_later_epoch() {
    let replica = replica_with(FlushPolicy::Os.into());
    replica
        .lock()
        .unwrap()
        .storage
        .log
        .append_as_follower(batch(0, 7), LeaderEpoch(7), 1)
        .unwrap();
    for epoch in [0, 6] {
        replica.assign(&of_two(ME, epoch, &[ME, OTHER]));
        let refused = append(&replica, Instant::now()).unwrap_err();
        assert_eq!(refused.error_code(), ErrorCode::NotLeaderOrFollower);
        assert!(replica.is_log_ahead_of_epoch());
    }
    assert_eq!(replica.report().unwrap().last_epoch, 7);
    replica.assign(&of_two(ME, 7, &[ME, OTHER]));
    assert_eq!(append(&replica, Instant::now()).unwrap(), Offset(1));
}

#[test]
fn stale_fetch_responses_are_ignored() {
    let replica = follower_replica(FlushPolicy::Os, 5, 1);
    let stale = ask(&replica).token;
    let token = ask(&replica).token;
    let now = Instant::now();
    assert_eq!(replica.on_fetch_response(stale, records(1), batch(1, 5), now), FetcherStep::Ignore);
    replica.assign(&of_two(OTHER, 6, &[ME, OTHER]));
    assert_eq!(replica.on_fetch_response(token, records(1), batch(1, 5), now), FetcherStep::Ignore);
    assert_eq!(end(&replica), 1);
}

#[test]
fn batches_with_an_impossible_leader_epoch_are_not_appended() {
    let replica = follower_replica(FlushPolicy::Os, 5, 2);
    for epoch in [6, 4] {
        let token = ask(&replica).token;
        let step = replica.on_fetch_response(token, records(0), batch(2, epoch), Instant::now());
        assert_eq!((step, end(&replica)), (FetcherStep::WriteFailed, 2), "epoch {epoch}");
    }
    let leader = leader_replica(FlushPolicy::Os);
    let read_in = leader.view(LeaderEpoch::NONE).unwrap().leader_epoch;
    assert_eq!(leader.check_leads_in(read_in), Ok(()));
    leader.assign(&of_two(OTHER, 6, &[OTHER]));
    leader.assign(&of_two(ME, 7, &[ME]));
    assert_eq!(
        leader.check_leads_in(read_in),
        Err(ErrorCode::FencedLeaderEpoch),
        "it may have been cut in between"
    );
}

#[test]
fn a_diverging_log_is_truncated_and_checkpointed_before_the_next_fetch() {
    let replica = follower_replica(FlushPolicy::Os, 5, 4);
    replica.assign(&of_two(OTHER, 7, &[OTHER]));
    let parts = FetchResult::Diverging(EpochEnd {
        epoch: LeaderEpoch(5),
        end_offset: Offset(2),
    });
    let step = replica.on_fetch_response(ask(&replica).token, parts, Bytes::new(), Instant::now());
    assert_eq!((step, end(&replica)), (FetcherStep::Truncated, 2));
    assert!(are_corrected(&replica));
    assert_eq!(replica.finish_truncation(OTHER), FetcherStep::Continue);
    assert_eq!(ask(&replica).offset, Offset(2));
    let token = ask(&replica).token;
    assert_eq!(
        replica.on_fetch_response(token, records(3), batch(2, 7), Instant::now()),
        FetcherStep::Continue
    );
    assert_eq!(ask(&replica).last_fetched_epoch, LeaderEpoch(7));
}

/// Corrects the checkpoints, and returns whether they were stale.
fn are_corrected(replica: &LocalReplica) -> bool {
    let mut were_wrong = false;
    let correct = || {
        were_wrong = true;
        vec![replica.positions().unwrap()]
    };
    replica.directory().correct_checkpoints(correct).unwrap();
    were_wrong
}

#[test]
fn a_second_checkpoint_correction_waits_for_the_first() {
    let replica = follower_replica(FlushPolicy::Os, 5, 4);
    replica.directory().mark_checkpoints_stale();
    let (sender, other) = std::sync::mpsc::channel();
    let correct = || {
        let waiting = Arc::clone(&replica);
        std::thread::spawn(move || sender.send(are_corrected(&waiting)));
        assert!(other.recv_timeout(Duration::from_millis(50)).is_err(), "it does not wait");
        vec![replica.positions().unwrap()]
    };
    replica.directory().correct_checkpoints(correct).unwrap();
    assert!(!other.recv().unwrap(), "once is enough");
}

#[test]
fn a_truncated_log_is_checkpointed_before_it_follows_a_new_leader() {
    let replica = follower_replica(FlushPolicy::Os, 5, 4);
    let parts = FetchResult::Diverging(EpochEnd {
        epoch: LeaderEpoch(5),
        end_offset: Offset(2),
    });
    let step = replica.on_fetch_response(ask(&replica).token, parts, Bytes::new(), Instant::now());
    assert_eq!((step, end(&replica)), (FetcherStep::Truncated, 2));
    let third = BrokerId(3);
    let next = Assignment {
        leader: third,
        replicas: vec![ME, OTHER, third],
        ..of_two(OTHER, 6, &[OTHER])
    };
    assert!(!replica.assign(&next), "first the checkpoints");
    assert!(are_corrected(&replica));
    assert!(replica.assign(&next));
    assert!(!are_corrected(&replica), "they are right");
    assert_eq!(
        replica.finish_truncation(OTHER),
        FetcherStep::Ignore,
        "the other fetcher has nothing to wait for"
    );
    assert!(matches!(replica.next_fetch((third, TAIL), OneAtATime), NextFetch::Fetch { .. }));
}

#[test]
fn a_follower_below_the_log_start_offset_restarts_there() {
    let replica = follower_replica(FlushPolicy::Os, 5, 2);
    let bounds = FetchResult::OutOfRange {
        log_start: Offset(50),
        log_end: Offset(60),
    };
    let step = replica.on_fetch_response(ask(&replica).token, bounds, Bytes::new(), Instant::now());
    assert_eq!(
        (step, replica.finish_truncation(OTHER), end(&replica)),
        (FetcherStep::Truncated, FetcherStep::Continue, 50)
    );
}

#[test]
fn a_new_follower_replicates_a_log_that_starts_inside_a_batch() {
    let replica = follower_replica(FlushPolicy::Os, 5, 0);
    let respond = |result, bytes| replica.on_fetch_response(ask(&replica).token, result, bytes, Instant::now());
    let (log_start, log_end) = (Offset(50), Offset(51));
    assert_eq!(
        respond(FetchResult::OutOfRange { log_start, log_end }, Bytes::new()),
        FetcherStep::Truncated
    );
    assert_eq!(replica.finish_truncation(OTHER), FetcherStep::Continue);
    assert_eq!(
        respond(records(51), batch(49, 5)),
        FetcherStep::WriteFailed,
        "it ends before the start"
    );
    let mut first = RecordBatchBuilder::new().base_offset(Offset(49)).leader_epoch(LeaderEpoch(5));
    first.append(1, None, Some(b"deleted"), &[]);
    first.append(1, None, Some(b"kept"), &[]);
    assert_eq!(respond(records(51), first.build()), FetcherStep::Continue);
    assert_eq!(
        replica.inspect(|log| (log.log_start_offset(), log.log_end_offset())).unwrap(),
        (log_start, log_end)
    );
}

#[test]
fn a_failed_append_is_fetched_again() {
    let replica = follower_replica(FlushPolicy::Os, 5, 2);
    let token = ask(&replica).token;
    let step = replica.on_fetch_response(token, records(0), batch(0, 5), Instant::now());
    assert_eq!((step, end(&replica)), (FetcherStep::WriteFailed, 2));
    assert_eq!(ask(&replica).offset, Offset(2));
}

#[test]
fn a_follower_retries_its_log_restart_after_a_full_disk() {
    let disk = FaultyDisk::new();
    let replica = replica_on(&disk, FlushPolicy::Os.into());
    replica.assign(&of_two(OTHER, 5, &[OTHER]));
    let token = ask(&replica).token;
    assert_eq!(
        replica.on_fetch_response(token, records(0), batch(0, 5), Instant::now()),
        FetcherStep::Continue
    );
    let reset = || {
        let bounds = FetchResult::OutOfRange {
            log_start: Offset(50),
            log_end: Offset(60),
        };
        replica.on_fetch_response(ask(&replica).token, bounds, Bytes::new(), Instant::now())
    };
    disk.fail(Operation::Open, "50.log", io::ErrorKind::StorageFull, 1);
    assert_eq!([reset(), reset()], [FetcherStep::WriteFailed, FetcherStep::Truncated]);
    assert_eq!((replica.finish_truncation(OTHER), end(&replica)), (FetcherStep::Continue, 50));
    let token = ask(&replica).token;
    assert_eq!(
        replica.on_fetch_response(token, records(0), batch(50, 5), Instant::now()),
        FetcherStep::Continue
    );
    assert!(!replica.directory().is_offline());
}

#[test]
fn under_commit_a_follower_fetches_only_after_its_sync() {
    let replica = replica_with(FlushPolicy::Commit.into());
    replica.assign(&of_two(OTHER, 5, &[ME, OTHER]));
    let queue = replica.services.followed.take_new().remove(0).1;
    assert_eq!(queue.take().len(), 1, "it has become a follower");
    let token = ask(&replica).token;
    let step = replica.on_fetch_response(token, records(0), batch(0, 5), Instant::now());
    assert_eq!(step, FetcherStep::AwaitSync);
    replica.directory().committer().drain();
    assert_eq!(queue.take().len(), 1, "it can say so");
    assert_eq!(ask(&replica).offset, Offset(1));
}

fn fetch_of_other(offset: i64, last_epoch: i32) -> FollowerFetch {
    FollowerFetch {
        replica: OTHER,
        broker_epoch: 9,
        active_epoch: Some(9),
        current_leader_epoch: LeaderEpoch(5),
        offset: Offset(offset),
        sent_to: None,
        last_fetched_epoch: LeaderEpoch(last_epoch),
        log_start: Offset::ZERO,
    }
}

#[test]
fn a_leader_expands_the_isr_and_commits_replicated_records() {
    let replica = replica_with(ReplicationSettings {
        min_insync_replicas: 2,
        ..FlushPolicy::Os.into()
    });
    replica.assign(&of_two(ME, 5, &[ME]));
    let refused = append(&replica, Instant::now()).unwrap_err();
    assert!(
        matches!(refused, ProduceError::Refused(ErrorCode::NotEnoughReplicas)),
        "{refused:?}"
    );
    assert_eq!(
        replica.on_follower_fetch(&fetch_of_other(0, -1)).unwrap(),
        FollowerFetchResult::Read
    );
    let proposed = replica.services.isr_proposals.take();
    assert_eq!(proposed.len(), 1, "it has everything that is committed: nothing");
    let next = Assignment {
        partition_epoch: 6,
        ..of_two(ME, 5, &[ME, OTHER])
    };
    replica.assign(&next);
    append(&replica, Instant::now()).unwrap();
    assert_eq!(replica.view(LeaderEpoch::NONE).unwrap().high_watermark, Offset(0));
    assert_eq!(replica.on_follower_fetch(&fetch_of_other(1, 5)).unwrap(), FollowerFetchResult::Read);
    assert_eq!(replica.view(LeaderEpoch::NONE).unwrap().high_watermark, Offset(1));
    let parts = replica.on_follower_fetch(&fetch_of_other(3, 4)).unwrap();
    assert!(matches!(parts, FollowerFetchResult::Diverging(_)), "{parts:?}");
}

#[tokio::test]
async fn a_wait_fails_at_once_below_min_insync_replicas() {
    let replica = replica_with(ReplicationSettings {
        min_insync_replicas: 2,
        ..FlushPolicy::Os.into()
    });
    replica.assign(&of_two(ME, 5, &[ME, OTHER]));
    append(&replica, Instant::now()).unwrap();
    let alone = Assignment {
        partition_epoch: 6,
        ..of_two(ME, 5, &[ME])
    };
    replica.assign(&alone);
    let wait = Arc::new(ProduceWait::default());
    let parked = replica.park_until_acknowledged(LeaderEpoch(5), Offset(1), || wait.ticket(0).into());
    assert_eq!(parked, Ok(true));
    assert_eq!(wait.take_outcomes(), [(0, Err(ErrorCode::NotEnoughReplicasAfterAppend))]);
}

#[test]
fn the_checkpointed_high_watermark_never_exceeds_the_log_end() {
    let replica = follower_replica(FlushPolicy::Os, 5, 4);
    let token = ask(&replica).token;
    assert_eq!(
        replica.on_fetch_response(token, records(4), Bytes::new(), Instant::now()),
        FetcherStep::Continue
    );
    assert_eq!(replica.positions().unwrap().high_watermark, Offset(4));
    // An unclean election.
    replica.assign(&of_two(OTHER, 6, &[OTHER]));
    let parts = FetchResult::Diverging(EpochEnd {
        epoch: LeaderEpoch(5),
        end_offset: Offset(2),
    });
    let step = replica.on_fetch_response(ask(&replica).token, parts, Bytes::new(), Instant::now());
    assert_eq!(
        (step, replica.positions().unwrap().high_watermark),
        (FetcherStep::Truncated, Offset(2))
    );
}

#[test]
fn a_damaged_replica_reports_it_and_is_copied_from_the_leader_again() {
    let replica = follower_replica(FlushPolicy::Os, 5, 3);
    // A fetch is pending when a consumer finds the damage.
    assert_eq!(ask(&replica).offset, Offset(3));
    replica.report_damage(&"a segment is gone");
    assert!(
        matches!(replica.next_fetch((OTHER, TAIL), OneAtATime), NextFetch::NotYet),
        "the leader would take it for one in sync"
    );
    assert_eq!(
        (replica.report().unwrap().condition, replica.report().unwrap().log_end),
        (DAMAGED_WITHIN, 3)
    );
    for waits in [Reliance::Trusted, Reliance::Leaderless] {
        assert!(replica.is_damaged_still(waits));
        assert!(matches!(replica.next_fetch((OTHER, TAIL), OneAtATime), NextFetch::NotYet));
    }
    // The leader disappears before the log is discarded, and the partition relies on this replica again.
    for counted_on in [Reliance::Leaderless, Reliance::Best, Reliance::Trusted] {
        assert!(replica.is_damaged_still(Reliance::Spare));
        assert!(
            matches!(replica.next_fetch((OTHER, TAIL), OneAtATime), NextFetch::NotYet),
            "the leader may be damaged, too"
        );
        assert_eq!((replica.discard_log(OTHER), end(&replica)), (FetcherStep::Ignore, 3));
        replica.allow_replacement(replica.repair_source().unwrap().epoch);
        assert!(matches!(replica.next_fetch((OTHER, TAIL), OneAtATime), NextFetch::DiscardLog));
        assert!(replica.is_damaged_still(counted_on));
        assert!(
            matches!(replica.next_fetch((OTHER, TAIL), OneAtATime), NextFetch::NotYet),
            "{counted_on:?}"
        );
        assert_eq!((replica.discard_log(OTHER), end(&replica)), (FetcherStep::Ignore, 3));
    }
    assert!(replica.is_damaged_still(Reliance::Spare));
    replica.allow_replacement(LeaderEpoch(4));
    assert!(
        matches!(replica.next_fetch((OTHER, TAIL), OneAtATime), NextFetch::NotYet),
        "an earlier leader was verified"
    );
    replica.allow_replacement(replica.repair_source().unwrap().epoch);
    assert_eq!(
        (replica.discard_log(BrokerId(9)), end(&replica)),
        (FetcherStep::Ignore, 3),
        "another leads"
    );
    assert_eq!((replica.discard_log(OTHER), end(&replica)), (FetcherStep::Truncated, 0));
    assert!(!replica.is_damaged_still(Reliance::Spare));
    assert!(are_corrected(&replica));
    assert_eq!(replica.finish_truncation(OTHER), FetcherStep::Continue);
    assert_eq!((ask(&replica).offset, replica.report().unwrap().condition), (Offset::ZERO, INTACT));
}

#[test]
fn a_read_of_damaged_records_is_retriable_if_another_replica_has_them() {
    let replica = replica_with(FlushPolicy::Os.into());
    for (leader, isr, expected) in [(ME, vec![ME, OTHER], true), (ME, vec![ME], false), (OTHER, vec![OTHER], true)] {
        let epoch = replica.report().unwrap().leader_epoch + 1;
        replica.assign(&of_two(leader, epoch, &isr));
        assert_eq!(replica.has_others_in_sync(), expected, "{leader} leads, in sync are {isr:?}");
    }
}

#[test]
fn a_log_that_lost_its_end_fetches_from_its_new_end() {
    let replica = follower_replica(FlushPolicy::Os, 5, 3);
    replica.report_cut_short("it had ended at 7".to_owned(), Offset(7));
    assert_eq!((ask(&replica).offset, replica.report().unwrap().condition), (Offset(3), CUT_SHORT));
    assert!(!replica.is_damaged_still(Reliance::Spare));
    assert_eq!((ask(&replica).offset, replica.report().unwrap().condition), (Offset(3), INTACT));
}

#[test]
fn a_missing_log_outside_the_isr_logs_no_error_later() {
    let replica = follower_replica(FlushPolicy::Os, 5, 0);
    replica.report_missing_log(None, Offset::ZERO);
    assert!(replica.is_damaged_still(Reliance::Spare));
    assert_eq!(replica.lock().unwrap().integrity.take_unlogged_reason(), None);
    assert_eq!(
        (replica.report().unwrap().condition, replica.report().unwrap().is_missing),
        (INTACT, true)
    );
    assert!(!replica.is_damaged_still(Reliance::Trusted), "it is in sync");
    assert!(!replica.report().unwrap().is_missing);

    replica.report_missing_log(Some(false), Offset::ZERO);
    assert_eq!(replica.lock().unwrap().integrity.take_unlogged_reason(), None);
    assert_eq!(
        replica.report().unwrap().condition,
        CUT_SHORT,
        "the controller hears of it all the same"
    );
}

#[test]
fn usage_is_reset_when_the_partition_loses_a_replica() {
    const DAY_MS: i64 = 86_400_000;
    let replica = follower_replica(FlushPolicy::Os, 5, 0);
    replica.traffic.reset(clock::steady_ms() - DAY_MS);
    replica.traffic.written(&ProducedBatch {
        stored_bytes: 100,
        ..ProducedBatch::default()
    });
    let counted = || (replica.usage().unwrap().counted_ms / DAY_MS, replica.usage().unwrap().written_bytes);
    replica.assign(&of_two(ME, 6, &[ME, OTHER]));
    assert_eq!(counted(), (1, 100));
    replica.assign(&Assignment::alone(ME, LeaderEpoch(7)));
    assert_eq!(counted(), (0, 0));
}

#[test]
fn a_follower_whose_truncation_fails_half_way_fetches_nothing() {
    use dohle_protocol::id::{ProducerEpoch, ProducerId};
    let disk = FaultyDisk::new();
    let replica = replica_on(&disk, FlushPolicy::Os.into());
    let follow = |offset: i64, epoch: i32| {
        let mut batch = RecordBatchBuilder::new()
            .producer(ProducerId(1), ProducerEpoch(0), offset as i32)
            .base_offset(Offset(offset))
            .leader_epoch(LeaderEpoch(epoch));
        batch.append(1, None, Some(b"value"), &[]);
        replica.on_fetch_response(ask(&replica).token, records(0), batch.build(), Instant::now())
    };
    replica.assign(&of_two(OTHER, 5, &[ME, OTHER]));
    follow(0, 5);
    replica.lock().unwrap().storage.log.roll(0).unwrap();
    follow(1, 5);
    replica.assign(&of_two(OTHER, 6, &[ME, OTHER]));
    follow(2, 6);
    follow(3, 6);
    replica.assign(&of_two(OTHER, 7, &[ME, OTHER]));
    disk.fail(Operation::Read, ".snapshot", io::ErrorKind::OutOfMemory, 1);
    let diverging = FetchResult::Diverging(EpochEnd {
        epoch: LeaderEpoch(5),
        end_offset: Offset(30),
    });
    let step = replica.on_fetch_response(ask(&replica).token, diverging, Bytes::new(), Instant::now());
    assert_eq!((step, end(&replica)), (FetcherStep::WriteFailed, 2));
    assert!(matches!(replica.next_fetch((OTHER, TAIL), OneAtATime), NextFetch::Nothing));
}
