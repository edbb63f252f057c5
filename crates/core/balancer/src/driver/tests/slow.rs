//! When a slow broker is reported and demoted, and when its demotion ends.

use dohle_protocol::messages::elect_leaders::ElectLeadersRequest;

use super::*;
use crate::outlier::tests::{DISK, Delays, LINK};

fn with_slow_third(mode: &str) -> World {
    let mut world = World::new(mode, "---");
    for replicas in [[1, 2, 3], [2, 3, 1], [3, 1, 2]] {
        world.add(1, &replicas, 1);
    }
    world.run(1);
    world.machine(3).delays = LINK;
    world
}

fn demoted(world: &World) -> Option<i32> {
    world.image.balancer().demoted().map(|id| id.0)
}

fn named(world: &World) -> Vec<i32> {
    world.status().slow_brokers.iter().map(|broker| broker.id).collect()
}

/// The seconds until the demotion begins or ends.
fn seconds_until(world: &mut World, expected: Option<i32>) -> usize {
    let rounds = (1..1000).find(|_| {
        world.run(1);
        demoted(world) == expected
    });
    5 * rounds.unwrap()
}

#[test]
fn a_slow_broker_is_named_and_then_demoted_and_no_election_undoes_that() {
    let mut world = with_slow_third("continuous");
    world.run(3);
    assert_eq!(named(&world), [0; 0]);
    world.run(1);
    assert_eq!((named(&world), demoted(&world)), (vec![3], None));
    assert_eq!(seconds_until(&mut world, Some(3)), 10);
    world.ask(ControllerRequest::BalanceLeaders);
    world.ask(ControllerRequest::ElectLeaders(ElectLeadersRequest {
        topic_partitions: None,
        ..Default::default()
    }));
    assert_eq!(world.partition(2).leader, BrokerId(1));
    world.fail_over();
    let before = world.image.clone();
    world.run(50);
    assert_eq!(world.image, before, "a steady demotion writes no records");

    world.machine(3).delays = Delays::default();
    assert_eq!(seconds_until(&mut world, None), 60);
    world.ask(ControllerRequest::BalanceLeaders);
    assert_eq!((named(&world), world.partition(2).leader), (vec![], BrokerId(3)));
}

#[test]
fn the_setting_and_else_the_mode_of_the_balancer_decide_what_happens() {
    for (mode, setting, expected) in [
        ("heal", None, (vec![3], Some(3))),
        ("off", None, (vec![3], None)),
        ("off", Some("true"), (vec![3], Some(3))),
        ("heal", Some("false"), (vec![3], None)),
    ] {
        let mut world = with_slow_third("heal");
        world.run(10);
        world.set("mode", mode);
        setting
            .into_iter()
            .for_each(|value| world.set("slow.broker.demotion.enable", value));
        world.run(1);
        assert_eq!((named(&world), demoted(&world)), expected, "{mode} {setting:?}");
    }
}

#[test]
fn hiccups_add_up_to_nothing() {
    let mut world = with_slow_third("heal");
    for round in 0..100 {
        world.machine(3).delays = if round % 4 == 0 { Delays::default() } else { LINK };
        world.run(1);
        assert_eq!(named(&world), [0; 0]);
    }
}

/// A cluster in which the disks of these brokers stall `count` times, for `stall_ms` in each `period_ms`.
fn with_stalls(ids: &[i32], count: i64, stall_ms: i64, period_ms: i64) -> World {
    let mut world = with_slow_third("heal");
    world.machine(3).delays = Delays::default();
    let now_ms = world.now_ms;
    for id in ids {
        world.machine(*id).stalls_ms = (0..count).map(|index| (now_ms + index * period_ms, stall_ms)).collect();
    }
    world
}

fn assert_nobody_is_named(world: &mut World, case: &str) {
    for _ in 0..70 {
        world.run(1);
        assert_eq!((named(world), demoted(world)), (vec![], None), "{case}");
    }
}

#[test]
fn a_disk_that_keeps_stalling_is_demoted_and_stays_so_between_its_stalls() {
    for (stall_ms, period_ms, expected_s) in [(5_000, 11_000, 35), (1_000, 5_000, 35), (300, 2_000, 35), (5_000, 90_000, 185)] {
        let mut world = with_stalls(&[3], 1_000, stall_ms, period_ms);
        assert_eq!(seconds_until(&mut world, Some(3)), expected_s, "{stall_ms} in {period_ms}");
        for _ in 0..100 {
            world.run(1);
            assert_eq!(demoted(&world), Some(3), "{stall_ms} in {period_ms}");
        }
        let message = world.status().slow_brokers[0].message.clone();
        assert!(message.starts_with("Broker 3 has a disk that stalls: writes have waited for /data "));
    }
}

#[test]
fn a_demotion_ends_soon_after_the_stalls() {
    let mut world = with_stalls(&[3], 4, 5_000, 11_000);
    assert_eq!([Some(3), None].map(|expected| seconds_until(&mut world, expected)), [35, 80]);
}

#[test]
fn one_incident_rare_hiccups_and_the_stalls_of_several_disks_blame_nobody() {
    assert_nobody_is_named(&mut with_stalls(&[3], 1, 19_000, 0), "one stall");
    assert_nobody_is_named(&mut with_stalls(&[3], 5, 2_000, 3_000), "one short series");
    assert_nobody_is_named(&mut with_stalls(&[3], 100, 400, 60_000), "hiccups");
    assert_nobody_is_named(&mut with_stalls(&[1, 2, 3], 100, 5_000, 11_000), "all disks");
    assert_nobody_is_named(&mut with_stalls(&[2, 3], 100, 5_000, 11_000), "two disks");
    let mut world = with_stalls(&[3], 3, 300, 30_000);
    world.machine(3).stalls_ms.push((100_000, 19_000));
    assert_nobody_is_named(&mut world, "one stall after hiccups");
}

#[test]
fn a_broker_is_not_blamed_for_stalls_that_the_others_have_forgotten() {
    let mut world = with_stalls(&[1, 2, 3], 100, 5_000, 11_000);
    world.run(40);
    let now_ms = world.now_ms;
    [1, 2].into_iter().for_each(|id| world.machine(id).started_ms = now_ms);
    assert_nobody_is_named(&mut world, "after restarts");
}

#[test]
fn a_broker_that_catches_up_after_its_start_is_not_blamed_for_a_while() {
    for (catches_up, rounds) in [(true, 5), (false, 170)] {
        let mut world = with_slow_third("heal");
        world.set_up(3, false);
        world.run(1);
        world.set_up(3, true);
        world.stall(20);
        assert_eq!(named(&world), [0; 0]);
        world.machine(3).is_stuck = !catches_up;
        world.run(rounds);
        assert_eq!(named(&world), [3]);
    }
}

#[test]
fn each_relapse_doubles_the_wait_also_under_the_next_controller() {
    let mut world = with_slow_third("heal");
    for expected in [60, 120, 240] {
        world.machine(3).delays = DISK;
        assert_eq!(seconds_until(&mut world, Some(3)), 30);
        world.fail_over();
        world.run(1);
        world.machine(3).delays = Delays::default();
        assert_eq!(seconds_until(&mut world, None), expected);
    }
}

#[test]
fn a_demotion_is_suspended_while_another_broker_fails_or_is_about_to_stop() {
    let check = |set: fn(&mut World, bool)| {
        let mut world = with_slow_third("heal");
        seconds_until(&mut world, Some(3));
        set(&mut world, true);
        assert!(seconds_until(&mut world, None) <= 10);
        world.run(3);
        assert!(world.status().slow_brokers[0].action.starts_with("It is not demoted, because"));
        set(&mut world, false);
        assert_eq!(seconds_until(&mut world, Some(3)), 60);
    };
    check(|world, is_down| world.set_up(2, !is_down));
    check(|world, is_on| world.instruct(if is_on { ENABLE_MAINTENANCE } else { DISABLE_MAINTENANCE }, 2));
    check(|world, is_cut| world.machine(2).is_unreachable = is_cut);
    check(|world, has_checked| world.machine(1).has_checked_stop = has_checked);
}

#[test]
fn nobody_is_demoted_next_to_a_second_slow_one() {
    let mut world = World::new("heal", "------");
    world.add(1, &[1, 2, 3], 1);
    world.add(1, &[4, 5, 6], 1);
    [3, 6].into_iter().for_each(|id| world.machine(id).delays = DISK);
    world.run(20);
    assert_eq!((named(&world), demoted(&world)), (vec![3, 6], None));
}

#[test]
fn a_demoted_broker_leads_if_no_other_replica_can() {
    let mut world = with_slow_third("heal");
    seconds_until(&mut world, Some(3));
    world.set_up(1, false);
    assert_eq!(world.partition(2).leader, BrokerId(2));
    world.set_up(2, false);
    assert_eq!(world.partition(2).leader, BrokerId(3));
}

#[test]
fn a_partition_keeps_the_demoted_replica_for_a_reassignment_or_its_second_rack() {
    for (racks, expected) in [("----", true), ("abca", true), ("aaaa", true), ("aaba", false)] {
        let mut world = World::new("heal", racks);
        world.add(1, &[1, 2, 3], 1);
        let can_spare = |world: &World| world.partition(0).can_spare(world.image.brokers(), BrokerId(3));
        assert_eq!(can_spare(&world), expected, "{racks}");
        world.reassign(0, &[4, 2, 3]);
        assert!(!can_spare(&world));
    }
}
