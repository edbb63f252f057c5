//! The balancer and the controller together, under failures.

mod harm;
mod memory;
mod placement;
mod slow;
mod world;

use dohle_metadata::config::resource::ConfigResource;
use dohle_metadata::controller::ControllerRequest;
use dohle_metadata::controller::balancer::Action;
use dohle_metadata::record::{ClusterRecord, RemoveTopicRecord};
use dohle_protocol::messages::balancer::BalancerRequest;
use dohle_protocol::messages::balancer::operation::{CANCEL_DRAIN, DISABLE_MAINTENANCE, DRAIN, ENABLE_MAINTENANCE, REBALANCE};
use dohle_protocol::messages::broker_heartbeat::{CUT_SHORT, INTACT};

use super::*;
use crate::limits::STEPS_PER_ROUND_MAX;
use world::{PERCENT, TIMEOUT, TOPIC, World};

fn started(world: &World, reason: Reason) -> usize {
    world
        .steps
        .iter()
        .filter(|step| matches!(&step.action, Action::Start(change) if change.reason == reason))
        .count()
}

/// Each broker leads one partition of three replicas.
fn balanced(racks: &str) -> World {
    let (mut world, count) = (World::new("continuous", racks), racks.len() as i32);
    (0..count).for_each(|at| world.add(1, &[at, at + 1, at + 2].map(|id| id % count + 1), 1));
    world
}

/// The lost replica on broker 1 is half copied to broker 4.
fn healing() -> World {
    let mut world = World::new("heal", "---------");
    world.set("max.moves", "1");
    world.add(1, &[1, 2, 3], 10);
    world.set_up(1, false);
    world.stall(TIMEOUT + 2);
    assert_eq!(world.replicas(), [[4, 2, 3, 1]]);
    world
}

#[test]
fn running_moves_and_undeleted_logs_are_counted_so_that_nothing_overshoots() {
    let mut world = World::new("continuous", "----");
    world.add(12, &[1, 2, 3], 1);
    world.stall(10);
    world.run(20);
    assert_eq!(
        (world.counts(), started(&world, Reason::Bytes) + started(&world, Reason::Replicas)),
        (vec![9; 4], 9)
    );

    let mut world = World::new("heal", "---");
    world.add(17, &[1], 5);
    world.stall(2 * TIMEOUT);
    world.run(2 * TIMEOUT);
    assert_eq!((world.counts()[0], world.steps.len()), (14, 3));
}

#[test]
fn a_disk_that_hovers_at_the_limit_is_relieved_once() {
    let mut world = World::new("continuous", "--");
    [1, 2].into_iter().for_each(|id| world.add(10, &[id], 4));
    for foreign_percent in [39, 41, 39, 41, 39, 41, 39] {
        world.machine(1).foreign_percent = foreign_percent;
        world.run(5);
        world.delete_strays();
    }
    assert_eq!((world.counts(), world.steps.len()), (vec![7, 13], 3));
}

#[test]
fn a_log_whose_removal_has_begun_does_not_free_space_twice() {
    let mut world = World::new("continuous", "--");
    world.add(6, &[1], 5);
    (world.machine(2).foreign_percent, world.machine(2).deleting_percent) = (64, 12);
    world.run(20);
    world.machine(2).deleting_percent = 0;
    world.run(20);
    assert_eq!((world.counts(), world.steps.len()), (vec![5, 1], 1));
}

#[test]
fn a_rebalance_waits_for_the_space_of_deleted_logs() {
    let mut world = World::new("off", "--");
    world.add(6, &[1], 5);
    (world.machine(2).foreign_percent, world.machine(2).deleting_percent) = (64, 12);
    world.run(2);
    world.instruct(REBALANCE, -1);
    world.run(20);
    assert_eq!(world.steps, []);
    (world.machine(2).foreign_percent, world.machine(2).deleting_percent) = (52, 0);
    world.run(20);
    assert_eq!(world.counts(), [3, 3]);
}

#[test]
fn a_rolling_restart_moves_nothing_however_long_the_logs_take_to_load() {
    let mut world = balanced("-----");
    for id in 1..=5 {
        world.set_up(id, false);
        world.run(TIMEOUT - 1);
        world.machine(id).is_down = false;
        world.machine(id).is_loading = true;
        world.run(2 * TIMEOUT);
        world.machine(id).is_loading = false;
        world.set_up(id, true);
        world.run(5);
    }
    assert_eq!(world.steps, []);
}

#[test]
fn a_partition_of_unknown_size_does_not_move() {
    let mut world = World::new("off", "--");
    world.add(1, &[1], 1);
    world.machine(1).logs.clear();
    world.instruct(DRAIN, 1);
    world.run(3);
    assert_eq!(world.steps, []);
    assert_eq!(
        world.problems(),
        ["Cannot move t-0 off broker 1: the size has not been reported yet."]
    );
}

#[test]
fn a_new_controller_continues_the_timeout_and_the_drain() {
    let mut world = World::new("continuous", "-----");
    world.add(4, &[1, 2], 1);
    world.add(4, &[3, 2], 1);
    world.instruct(DRAIN, 1);
    world.set_up(3, false);
    world.stall(TIMEOUT / 2);
    world.fail_over();
    (1..=5).for_each(|id| world.machine(id).is_down = true);
    world.stall(1);
    [1, 2, 4, 5].into_iter().for_each(|id| world.machine(id).is_down = false);
    world.run(TIMEOUT / 2 - 2);
    assert_eq!((world.counts(), world.steps.len()), (vec![0, 8, 4, 2, 2], 4));
    world.run(4);
    assert_eq!([world.counts()[0], world.counts()[2]], [0, 0]);
}

#[test]
fn healing_is_suspended_with_a_reason_when_a_rack_or_many_brokers_vanish() {
    for (racks, why) in [
        ("-----", "2 of 5 brokers are down"),
        ("abcadebcde", "all brokers of rack a are down"),
    ] {
        let mut world = balanced(racks);
        [1, 4].into_iter().for_each(|id| world.set_up(id, false));
        world.run(3 * TIMEOUT);
        assert!(world.problems()[0].starts_with(&format!("Healing is paused, because {why}")));
        world.set_up(1, true);
        world.run(TIMEOUT - 1);
        assert_eq!(world.steps, []);
        world.run(2);
        assert_eq!(started(&world, Reason::Lost), 3);
    }
}

#[test]
fn with_one_of_three_brokers_dead_two_replicas_heal_and_three_are_reported() {
    let mut world = World::new("heal", "---");
    world.add(1, &[1, 2, 3], 1);
    world.add(1, &[3, 1], 1);
    world.set_up(3, false);
    world.run(2);
    assert_eq!(
        world.status().waiting,
        ["Broker 3 is down. Its replicas are replaced in 55 s, if another broker can take them."]
    );
    world.run(TIMEOUT);
    assert_eq!(world.replicas(), [vec![1, 2, 3], vec![2, 1]]);
    let expected = "Cannot replace the lost replicas of t-0 on broker 3: too few brokers are in service for the replication factor.";
    assert_eq!(world.problems(), [expected]);
}

#[test]
fn a_lost_only_replica_is_reported_once_and_never_replaced_by_an_empty_one() {
    let mut world = World::new("continuous", "---");
    world.add(5, &[3], 1);
    world.set_up(3, false);
    world.run(3 * TIMEOUT);
    assert_eq!((world.plan().round.steps, world.counts()), (vec![], vec![0, 0, 5]));
    let expected = "Cannot replace the lost replicas of t-0, t-1, t-2 and 2 more on broker 3: there is no leader to replicate from.";
    assert_eq!(world.problems(), [expected]);
}

#[test]
fn healing_needs_no_report_of_the_dead_broker_and_shows_its_progress() {
    let mut world = healing();
    let shown = world.status().moves.remove(0);
    assert_eq!((&*shown.reason, shown.from, shown.to), ("lost", 1, 4));
    assert_eq!(
        (shown.bytes, shown.copied_bytes / 1024 * 1024, shown.remaining_ms / 1000),
        (10 * PERCENT, 5 * PERCENT, 102)
    );
    world.run(1);
    assert_eq!((world.replicas(), world.status().moves), (vec![vec![4, 2, 3]], vec![]));
}

#[test]
fn a_lost_replica_is_dropped_only_once_the_others_have_synced() {
    let mut world = healing();
    world.set_up(3, false);
    world.set_isr_without_syncs(0, vec![2, 4]);
    world.stall(3);
    assert_eq!(world.replicas(), [[4, 2, 3, 1]]);
    assert!(world.partition(0).awaits_syncs());
    world.copy();
    assert_eq!(world.replicas(), [[4, 2, 3]]);
}

#[test]
fn a_move_that_is_cut_short_keeps_the_replication_factor_and_frees_its_slot() {
    let outcome = |event: fn(&mut World)| {
        let mut world = healing();
        event(&mut world);
        world.stall(1);
        world.run(TIMEOUT + 3);
        assert!(world.image.balancer().moves.is_empty());
        world.replicas().remove(0)
    };
    assert_eq!(outcome(|world| world.set("mode", "off")), [1, 2, 3]);
    assert_eq!(outcome(|world| world.set_up(4, false)), [5, 2, 3]);
    assert_eq!(outcome(|world| world.instruct(DRAIN, 4)), [5, 2, 3]);
    assert_eq!(outcome(|world| world.machine(4).foreign_percent = 90), [5, 2, 3]);
    assert_eq!(outcome(|world| world.instruct(ENABLE_MAINTENANCE, 4)), [5, 2, 3]);
    assert_eq!(outcome(|world| world.set_up(3, false)), [4, 2, 5]);
    let returns = |world: &mut World| {
        world.set_up(1, true);
        world.set_isr(0, vec![2, 3, 1]);
    };
    assert_eq!(outcome(returns), [1, 2, 3]);

    let mut world = healing();
    world.image.apply(
        &RemoveTopicRecord {
            topic_id: TOPIC,
            ..Default::default()
        }
        .into(),
    );
    assert!(world.image.balancer().moves.is_empty() && world.plan().round.steps.is_empty());
}

#[test]
fn a_half_copied_replica_is_not_elected_even_if_unclean_elections_are_enabled() {
    let mut world = World::new("off", "--");
    world.add(1, &[1], 1);
    world.image.apply(
        &ConfigResource::Topic("t".to_owned())
            .to_record("unclean.leader.election.enable", Some("true"))
            .into(),
    );
    world.instruct(DRAIN, 1);
    world.stall(1);
    world.set_up(1, false);
    world.run(2);
    assert_eq!((world.replicas(), world.partition(0).leader), (vec![vec![2, 1]], BrokerId::NONE));
}

#[test]
fn a_half_copied_replica_does_not_replace_an_only_one_that_is_offline_or_missing() {
    let mut world = World::new("off", "--");
    world.add(1, &[1], 1);
    world.instruct(DRAIN, 1);
    world.stall(1);
    for log_end in [-1, -1, 0] {
        world.report_log(2, INTACT, 5);
        world.report_log(1, CUT_SHORT, log_end);
    }
    assert_eq!((world.replicas(), world.partition(0).leader), (vec![vec![2, 1]], BrokerId::NONE));
    world.report_log(1, INTACT, 10);
    assert_eq!(world.partition(0).leader, BrokerId(1));
}

#[test]
fn a_broker_in_a_crash_loop_is_healed_and_an_earlier_loss_is_no_outage() {
    let mut world = World::new("heal", "-----");
    world.add(1, &[1, 2, 3, 4, 5], 1);
    world.add(1, &[2, 3], 1);
    world.set_up(1, false);
    world.run(TIMEOUT + 1);
    world.set_up(2, false);
    world.machine(2).is_loading = true;
    for round in 0..2 * TIMEOUT {
        world.machine(2).is_down = !round.is_multiple_of(4);
        world.run(1);
    }
    assert_eq!(world.replicas()[1], [4, 3]);
}

#[test]
fn a_cancelled_drain_takes_its_moves_back() {
    let mut world = World::new("off", "---");
    world.add(1, &[1, 2], 1);
    world.instruct(DRAIN, 1);
    world.stall(1);
    world.instruct(CANCEL_DRAIN, 1);
    world.stall(1);
    assert_eq!((world.replicas(), world.steps.len()), (vec![vec![1, 2]], 2));
}

#[test]
fn an_operators_reassignment_is_left_alone() {
    let mut world = healing();
    world.reassign(0, &[4, 2, 3]);
    world.instruct(DRAIN, 4);
    world.stall(2 * TIMEOUT);
    assert_eq!((world.replicas(), world.steps.len()), (vec![vec![4, 2, 3, 1]], 1));

    let mut world = World::new("continuous", "--");
    world.add(2, &[1], 1);
    world.stall(2);
    let stale = world.plan();
    assert_eq!(stale.round.steps.len(), 1);
    [0, 1].into_iter().for_each(|index| world.reassign(index, &[2]));
    world.submit(stale);
    world.run(TIMEOUT - 1);
    assert_eq!((world.counts(), world.steps.len()), (vec![0, 2], 0));
}

#[test]
fn only_the_replicas_of_a_failed_disk_move() {
    let mut world = World::new("heal", "---");
    world.add(2, &[1, 2], 1);
    world.machine(2).offline.insert(1);
    world.run(TIMEOUT);
    assert_eq!(world.steps, []);
    world.run(2);
    assert_eq!(world.replicas(), [[1, 2], [1, 3]]);
}

#[test]
fn a_full_disk_is_relieved_into_the_brokers_other_disk() {
    let mut world = World::new("continuous", "-");
    world.add(17, &[1], 5);
    world.machine(1).has_empty_disk = true;
    let moves = world.plan().directory_moves;
    assert_eq!(
        (moves.len(), moves[0].change.directory.as_deref(), world.status().queued_moves),
        (1, Some("/two"), 2)
    );
}

#[test]
fn relief_goes_on_after_a_report_that_subtracts_a_log_twice() {
    let mut world = World::new("continuous", "-");
    world.add(15, &[1], 5);
    world.machine(1).has_empty_disk = true;
    let moves = [(10, 0), (0, 10), (0, 0)].map(|percents| {
        (world.machine(1).foreign_percent, world.machine(1).deleting_percent) = percents;
        world.plan().directory_moves.len()
    });
    assert_eq!(moves, [1, 0, 1]);
}

#[test]
fn the_controller_gets_a_bounded_change_however_many_partitions_move() {
    let mut world = World::new("off", "---");
    world.add(100_000, &[1], 0);
    world.set("max.moves", "1000000");
    world.instruct(DRAIN, 1);
    assert_eq!(
        (world.plan().round.steps.len(), world.status().queued_moves),
        (STEPS_PER_ROUND_MAX, 99_000)
    );
}

#[test]
fn a_requested_rebalance_outlasts_a_failover_and_leaves_no_throttle() {
    let mut world = World::new("off", "----");
    world.add(12, &[1, 2, 3], 1);
    world.run(5);
    world.ask(ControllerRequest::InstructBalancer(BalancerRequest {
        bytes_per_second: 7,
        moves_max: 2,
        ..BalancerRequest::new(REBALANCE, -1)
    }));
    world.stall(3);
    world.fail_over();
    assert_eq!((world.steps.len(), world.status().bytes_per_second), (2, 7));
    world.run(10);
    assert_eq!(
        (world.counts(), &world.image.balancer().job),
        (vec![9; 4], &BalancerJobRecord::default())
    );
}

#[test]
fn only_a_new_cluster_heals_by_default() {
    let mut world = World::new("off", "-");
    world.file.clear();
    assert_eq!(world.config().mode, Mode::Heal);
    world.image.apply(&ClusterRecord::default().into());
    assert_eq!(world.config().mode, Mode::Off);
}

#[test]
fn new_partitions_avoid_full_draining_and_cordoned_brokers() {
    let mut world = World::new("off", "------");
    world.machine(2).foreign_percent = 85;
    world.instruct(ENABLE_MAINTENANCE, 3);
    world.machine(4).foreign_percent = 99;
    world.instruct(DRAIN, 5);
    world.machine(6).is_cordoned = true;
    world.run(1);
    for factor in 1..=5 {
        assert_eq!(world.placement(factor), Vec::from_iter(1..=i32::from(factor)));
    }
    assert!(world.placement(6).is_empty());

    let mut world = World::new("off", "aab");
    world.instruct(ENABLE_MAINTENANCE, 3);
    assert_eq!(world.placement(2), [1, 2, 3], "a rack counts more");
}

#[test]
fn a_broker_in_maintenance_leads_only_where_it_must_and_keeps_its_replicas() {
    let mut world = World::new("continuous", "---");
    world.add(1, &[1, 2], 1);
    world.add(1, &[1], 1);
    let leaders = |world: &World| [0, 1].map(|index| world.partition(index).leader.0);
    world.instruct(ENABLE_MAINTENANCE, 1);
    assert_eq!(leaders(&world), [2, 1]);
    for is_up in [false, true] {
        world.set_up(1, is_up);
        world.run(2 * TIMEOUT);
    }
    world.ask(ControllerRequest::BalanceLeaders);
    assert_eq!((leaders(&world), world.steps.len()), ([2, 1], 0));
    world.instruct(DISABLE_MAINTENANCE, 1);
    assert_eq!(leaders(&world), [1, 1]);
}
