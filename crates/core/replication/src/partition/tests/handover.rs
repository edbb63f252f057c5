//! Tests a leader that hands over to broker 2.

use super::followers::{fetch, of_three, serve};
use super::*;
use crate::limits::{HANDOVER_DRAIN_MS_MAX, HANDOVER_MS_MAX, HANDOVER_PAUSE_MS_MAX, HANDOVER_REDIRECT_MS, HANDOVER_STALL_MS};

type Effects = Vec<Effect<&'static str, Need>>;

fn handing_over(partition_epoch: i32) -> Assignment {
    Assignment {
        successor: Some(BrokerId(2)),
        ..of_three(partition_epoch, &[1, 2, 3])
    }
}

/// A leader with 100 records, of which broker 2 has `successor_end`. The hand-over begins at 0 ms.
fn begin(successor_end: i64) -> (TestPartition, Effects) {
    let rules = PartitionConfig {
        replica_lag_time_ms_max: 10 * HANDOVER_MS_MAX,
        ..PartitionConfig::default()
    };
    let mut partition = TestPartition::new(ME, rules, Offset::ZERO);
    let _ = partition.on_assignment(&of_three(5, &[1, 2, 3]), log(100, 100), 0);
    serve(&mut partition, fetch(2, successor_end), 0);
    let effects = partition.on_assignment(&handing_over(6), log(100, 100), 0);
    (partition, effects)
}

fn proposal(effects: &Effects) -> Option<IsrProposal> {
    effects.iter().find_map(|effect| match effect {
        Effect::ProposeIsr(proposal) => Some(proposal.clone()),
        _ => None,
    })
}

fn next_leader(effects: &Effects) -> Option<i32> {
    Some(proposal(effects)?.next_leader()?.0)
}

/// Appends records up to `end` with `acks=1`, whose response must wait.
fn write(partition: &mut TestPartition, end: i64, name: &'static str) {
    let _ = partition.on_append(Offset(end), 1);
    assert!(!partition.is_acknowledged(Acks::Leader, Offset(end)));
    partition.park_produce(Acks::Leader, Offset(end), name);
}

fn is_paused(partition: &TestPartition) -> bool {
    partition.leader(LeaderEpoch::NONE).unwrap().is_paused()
}

fn stop(partition: &mut TestPartition) {
    let _ = partition.on_brokers(|id| (id != ME).then_some(100));
}

#[test]
fn a_leader_whose_successor_has_everything_resigns_at_once_and_rejects_writes_when_it_knows_the_outcome() {
    let (mut partition, effects) = begin(100);
    assert_eq!(next_leader(&effects), Some(2));
    assert!(is_paused(&partition));
    partition.park_while_paused(|| "late");
    let elected = Assignment {
        leader: BrokerId(2),
        leader_epoch: LeaderEpoch(6),
        ..of_three(7, &[1, 2, 3])
    };
    let effects = partition.on_assignment(&elected, log(100, 100), 5);
    assert_eq!(effects, [refused("late", ErrorCode::NotLeaderOrFollower), Effect::Fetch]);
}

#[test]
fn a_successor_that_is_far_behind_slows_producers_to_half_its_rate_before_appends_pause() {
    let (mut partition, effects) = begin(60);
    assert_eq!(effects, []);
    for (end, name) in [(110, "a"), (120, "b"), (130, "c"), (140, "d")] {
        write(&mut partition, end, name);
    }
    assert_eq!(serve(&mut partition, fetch(2, 80), 100), [acknowledged("a")]);
    assert_eq!(serve(&mut partition, fetch(2, 100), 200), [acknowledged("b")]);
    assert!(!is_paused(&partition));
    assert_eq!(serve(&mut partition, fetch(2, 130), 300), [acknowledged("c")]);
    assert!(is_paused(&partition));
    let effects = serve(&mut partition, fetch(2, 140), 400);
    assert_eq!(next_leader(&effects), Some(2));
    assert!(effects.contains(&acknowledged("d")));
}

#[test]
fn the_pause_for_unacknowledged_records_is_short() {
    let (mut partition, _) = begin(90);
    write(&mut partition, 500, "large");
    assert_eq!(serve(&mut partition, fetch(2, 100), 0), []);
    assert_eq!(partition.on_tick(HANDOVER_DRAIN_MS_MAX - 1), []);
    let effects = partition.on_tick(HANDOVER_DRAIN_MS_MAX);
    assert_eq!((next_leader(&effects), effects.len()), (Some(2), 1));
}

#[test]
fn after_a_lost_resignation_appends_resume_but_only_what_the_successor_has_is_acknowledged() {
    let (mut partition, effects) = begin(100);
    partition.park_while_paused(|| "paused");
    let _ = partition.on_isr_response(&proposal(&effects).unwrap(), Err(ErrorCode::RequestTimedOut));
    let effects = partition.on_tick(HANDOVER_PAUSE_MS_MAX);
    assert_eq!(next_leader(&effects), Some(2));
    assert!(effects.contains(&refused("paused", ErrorCode::NotLeaderOrFollower)) && !is_paused(&partition));
    write(&mut partition, 101, "a");
    assert_eq!(partition.on_tick(2 * HANDOVER_MS_MAX), []);
    assert_eq!(serve(&mut partition, fetch(2, 101), 2 * HANDOVER_MS_MAX), [acknowledged("a")]);
}

#[test]
fn a_stalled_successor_holds_producers_back_only_briefly_and_is_called_off_in_the_end() {
    let (mut partition, _) = begin(60);
    write(&mut partition, 110, "a");
    assert_eq!(partition.on_tick(HANDOVER_STALL_MS - 1), []);
    assert_eq!(partition.on_tick(HANDOVER_STALL_MS), [acknowledged("a")]);
    assert_eq!(next_leader(&partition.on_tick(HANDOVER_MS_MAX)), Some(ME.0));
}

#[test]
fn records_that_were_acknowledged_during_a_stall_are_awaited_too() {
    let (mut partition, _) = begin(60);
    let _ = partition.on_tick(HANDOVER_STALL_MS);
    let _ = partition.on_append(Offset(110), 1);
    partition.on_acks_one(Offset(110));
    assert_eq!(serve(&mut partition, fetch(2, 100), HANDOVER_STALL_MS), []);
    assert_eq!(partition.leader(LeaderEpoch::NONE).unwrap().records_missing_on(BrokerId(2)), 10);
    assert_eq!(next_leader(&serve(&mut partition, fetch(2, 110), HANDOVER_STALL_MS)), Some(2));
}

#[test]
fn a_hand_over_that_the_controller_ends_releases_the_producers() {
    let (mut partition, _) = begin(60);
    write(&mut partition, 110, "a");
    assert_eq!(
        partition.on_assignment(&of_three(7, &[1, 3]), log(110, 110), 1),
        [acknowledged("a")]
    );
}

#[test]
fn a_stopping_leader_acknowledges_nothing_more_and_takes_another_follower_if_its_successor_is_slow() {
    let (mut partition, _) = begin(60);
    stop(&mut partition);
    write(&mut partition, 110, "a");
    assert_eq!(serve(&mut partition, fetch(2, 90), 1), []);
    assert_eq!(partition.on_tick(2 * HANDOVER_STALL_MS), []);
    assert_eq!(next_leader(&serve(&mut partition, fetch(3, 110), 2 * HANDOVER_STALL_MS)), Some(3));

    let (mut partition, _) = begin(60);
    stop(&mut partition);
    assert_eq!(serve(&mut partition, fetch(3, 100), HANDOVER_REDIRECT_MS - 1), []);
    assert_eq!(next_leader(&partition.on_tick(HANDOVER_REDIRECT_MS)), Some(3));
}

#[test]
fn a_leader_resigns_only_in_a_partition_epoch_whose_successor_it_knows() {
    let (mut partition, effects) = begin(100);
    let newer = IsrState {
        leader_epoch: LeaderEpoch(5),
        partition_epoch: 7,
        isr: ids(&[1, 2, 3]),
        needs_release: false,
    };
    let _ = partition.on_isr_response(&proposal(&effects).unwrap(), Ok(newer));
    assert_eq!(partition.on_tick(500), []);
    let resignation = proposal(&partition.on_assignment(&handing_over(7), log(100, 100), 600)).unwrap();
    assert_eq!((resignation.partition_epoch, resignation.next_leader()), (7, Some(BrokerId(2))));
}
