//! Tests unclean recovery: if no replica is known to have all committed records, the longest log leads.

use dohle_protocol::messages::broker_heartbeat::{CUT_SHORT, DAMAGED_WITHIN, INTACT, ReplicaReport, UNREADABLE};

use super::alter_partition::propose;
use super::damage::{beat_with_report, stop};
use super::elections::elect_one;
use super::missing_volumes::report_missing;
use super::reassignments::reassign;
use super::restarts::kill;
use super::*;

/// Sends a heartbeat that reports a log with this last epoch and end offset.
pub(super) fn show(cluster: &mut Cluster, id: i32, condition: i8, (last_epoch, log_end): (i32, i64)) {
    let report = ReplicaReport {
        condition,
        last_epoch,
        log_end,
        ..Default::default()
    };
    beat_with_report(cluster, id, report);
}

/// A cluster whose three brokers have crashed and registered again. All are in the last known ELR of `t`, and the last in its ISR.
fn all_crashed() -> Cluster {
    let mut cluster = Cluster::of(3);
    cluster.on_replicas(&[1, 2, 3]);
    cluster.set_topic_config("t", "min.insync.replicas", "3");
    for id in [1, 2, 3] {
        kill(&mut cluster, id);
    }
    for id in [1, 2, 3] {
        cluster.register(id, 900 + id as u128).unwrap();
    }
    assert_eq!(
        (cluster.led("t"), cluster.partition("t").needs_log_comparison()),
        ((-1, vec![3]), true)
    );
    cluster
}

#[test]
fn no_shorter_log_is_elected_while_a_replica_cannot_read_its_log() {
    for (ids @ [first, second, unreadable], end) in [([1, 2, 3], UNREADABLE), ([3, 2, 1], UNREADABLE), ([1, 2, 3], -1)] {
        let mut cluster = all_crashed();
        show(&mut cluster, first, INTACT, (4, 10));
        show(&mut cluster, second, INTACT, (4, 11));
        show(&mut cluster, unreadable, CUT_SHORT, (-1, end));
        assert_eq!(cluster.led("t").0, -1, "{ids:?} {end}");
        show(&mut cluster, unreadable, INTACT, (4, 12));
        assert_eq!(cluster.led("t").0, unreadable);
    }
}

#[test]
fn a_damaged_log_gives_way_only_to_one_that_was_in_sync_and_could_not_follow_it() {
    // Broker 2 was in sync, and broker 3 was not. Broker 1's log is damaged below offset 15.
    for (condition, ends, leader) in [
        (INTACT, [14, 5], 2),
        (INTACT, [12, 14], 3),
        (INTACT, [15, 5], 1),
        (INTACT, [14, 15], 3),
        (INTACT, [0, 5], 1),
        (CUT_SHORT, [14, 5], 1),
    ] {
        let mut cluster = Cluster::of(3);
        cluster.on_replicas(&[1, 2, 3]);
        cluster.set_topic_config("t", "min.insync.replicas", "2");
        for id in [3, 2, 1] {
            kill(&mut cluster, id);
        }
        for id in [3, 2, 1] {
            cluster.register(id, 900 + id as u128).unwrap();
        }
        let damaged = ReplicaReport {
            condition: DAMAGED_WITHIN,
            last_epoch: 0,
            log_end: 20,
            damage_end: 15,
            ..Default::default()
        };
        beat_with_report(&mut cluster, 1, damaged);
        show(&mut cluster, 3, INTACT, (0, ends[1]));
        show(&mut cluster, 2, condition, (0, ends[0]));
        assert_eq!(cluster.led("t").0, leader, "{condition} {ends:?}");
    }
}

#[test]
fn after_a_crash_of_all_the_longest_log_leads() {
    for (logs, leader) in [
        ([(4, 10), (4, 12), (4, 11)], 2),
        ([(5, 3), (4, 12), (4, 11)], 1),
        ([(4, 10), (4, 10), (4, 10)], 3),
        ([(-1, 0), (-1, 0), (-1, 0)], 3),
    ] {
        let mut cluster = all_crashed();
        for (id, log) in [1, 2, 3].into_iter().zip(logs) {
            assert_eq!(cluster.led("t").0, -1);
            show(&mut cluster, id, INTACT, log);
        }
        assert_eq!(cluster.led("t"), (leader, vec![leader]), "{logs:?}");
        let others = Vec::from_iter((1..=3).filter(|id| *id != leader));
        assert_eq!(cluster.holders("t"), [vec![leader], vec![], others]);
        assert!(cluster.partition("t").recovering, "which is told");
    }
}

#[test]
fn no_timer_gives_up_a_replica_that_stopped_in_order() {
    let mut cluster = Cluster::of(2);
    cluster.on_replicas(&[1, 2]);
    cluster.set_topic_config("t", "min.insync.replicas", "2");
    let epoch = stop(&mut cluster, 1);
    kill(&mut cluster, 2);
    cluster.register(2, 902).unwrap();
    for _ in 0..600 {
        cluster.now_ms += 1_000;
        show(&mut cluster, 2, INTACT, (0, 500));
        cluster.ask(ControllerRequest::FenceExpiredBrokers);
        assert_eq!(cluster.led("t").0, -1);
    }
    cluster.register_again(1, 901, epoch).unwrap();
    show(&mut cluster, 1, INTACT, (0, 1000));
    assert_eq!(cluster.led("t"), (1, vec![1]));
}

#[test]
fn an_unclean_election_takes_the_longest_log_that_is_available() {
    for (end, leader) in [(10, 3), (12, 1)] {
        let mut cluster = all_crashed();
        show(&mut cluster, 3, INTACT, (4, 11));
        show(&mut cluster, 1, INTACT, (4, end));
        assert_eq!(elect_one(&mut cluster, 0), ErrorCode::PreferredLeaderNotAvailable);
        assert_eq!(elect_one(&mut cluster, 1), ErrorCode::None);
        assert_eq!(cluster.led("t"), (leader, vec![leader]));
    }
}

#[test]
fn an_unclean_election_skips_a_log_that_no_follower_can_replicate() {
    let mut cluster = all_crashed();
    let damaged = ReplicaReport {
        condition: DAMAGED_WITHIN,
        last_epoch: 0,
        log_end: 20,
        damage_end: 15,
        ..Default::default()
    };
    beat_with_report(&mut cluster, 1, damaged);
    show(&mut cluster, 2, CUT_SHORT, (-1, UNREADABLE));
    show(&mut cluster, 3, INTACT, (0, 14));
    assert_eq!(elect_one(&mut cluster, 1), ErrorCode::None);
    assert_eq!(cluster.led("t").0, 3);
}

#[test]
fn a_new_controller_elects_uncleanly_only_after_all_live_replicas_have_reported() {
    let mut cluster = all_crashed();
    show(&mut cluster, 3, INTACT, (4, 11));
    show(&mut cluster, 1, INTACT, (4, 12));
    cluster.state = ControllerState::default();
    for (id, end) in [(3, 11), (1, 12)] {
        assert_eq!(elect_one(&mut cluster, 1), ErrorCode::EligibleLeadersNotAvailable);
        show(&mut cluster, id, INTACT, (4, end));
    }
    assert_eq!(elect_one(&mut cluster, 1), ErrorCode::None);
    assert_eq!(cluster.led("t").0, 1);
}

#[test]
fn a_fenced_replica_that_has_reported_is_waited_for_only_if_it_has_more() {
    for (end, leader) in [(11, 1), (12, -1)] {
        let mut cluster = all_crashed();
        show(&mut cluster, 3, INTACT, (4, end));
        cluster.fence(3);
        show(&mut cluster, 1, INTACT, (4, 11));
        show(&mut cluster, 2, INTACT, (4, 10));
        assert_eq!(cluster.led("t").0, leader);
    }
}

#[test]
fn a_broker_that_is_gone_for_ever_is_waited_for_until_it_is_unregistered() {
    let mut cluster = Cluster::of(3);
    cluster.on_replicas(&[1, 2, 3]);
    for id in [1, 2, 3] {
        kill(&mut cluster, id);
    }
    for id in [1, 2] {
        cluster.register(id, 900 + id as u128).unwrap();
    }
    let both_show = |cluster: &mut Cluster| {
        show(cluster, 1, INTACT, (4, 12));
        show(cluster, 2, INTACT, (4, 11));
    };
    for _ in 0..60 {
        cluster.now_ms += 1_000;
        both_show(&mut cluster);
    }
    assert_eq!(cluster.led("t"), (-1, vec![3]));
    let request = UnregisterBrokerRequest {
        broker_id: 3,
        ..Default::default()
    };
    assert!(matches!(
        cluster.ask(ControllerRequest::UnregisterBroker(request)),
        ControllerReply::UnregisterBroker(Ok(()))
    ));
    both_show(&mut cluster);
    assert_eq!(cluster.led("t"), (1, vec![1]));
}

#[test]
fn a_replica_outside_the_isr_is_waited_for_unless_all_others_have_synced_since_it_could_fetch() {
    for (confirming, is_unfenced_again, leader) in [(&[1, 2][..], false, 1), (&[1], false, -1), (&[1, 2], true, -1)] {
        let mut cluster = Cluster::of(3);
        cluster.on_replicas(&[1, 2, 3]);
        cluster.fence(3);
        confirming.iter().for_each(|id| confirm_sync_for(&mut cluster, *id, 3));
        if is_unfenced_again {
            cluster.alive(3);
            cluster.fence(3);
        }
        for id in [2, 1] {
            kill(&mut cluster, id);
        }
        for id in [2, 1] {
            cluster.register(id, 900 + id as u128).unwrap();
            cluster.alive(id);
        }
        // After the crashes, a sync comes too late.
        for id in [1, 2] {
            confirm_sync_for(&mut cluster, id, 3);
        }
        show(&mut cluster, 1, INTACT, (0, 12));
        show(&mut cluster, 2, INTACT, (0, 11));
        assert_eq!(cluster.led("t").0, leader, "{confirming:?} {is_unfenced_again}");
    }
}

pub(super) fn confirm_sync_for(cluster: &mut Cluster, id: i32, fenced: i32) {
    let heartbeat = BrokerHeartbeatRequest {
        broker_id: id,
        broker_epoch: cluster.epoch(id),
        current_metadata_offset: cluster.offset(),
        ..Default::default()
    };
    cluster.beat_with(heartbeat.with_synced_for(&[BrokerId(fenced)])).unwrap();
}

#[test]
fn if_a_lone_leader_lost_its_log_only_an_operator_elects_the_longest_other_one() {
    let mut cluster = Cluster::of(3);
    cluster.on_replicas(&[1, 2, 3]);
    cluster.set_topic_config("t", "min.insync.replicas", "1");
    let epochs = [3, 2, 1].map(|id| stop(&mut cluster, id));
    assert_eq!((cluster.led("t").0, cluster.holders("t")), (1, [vec![1], vec![], vec![]]));
    for (id, epoch) in [3, 2, 1].into_iter().zip(epochs) {
        cluster.register_again(id, 900 + id as u128, epoch).unwrap();
    }
    for _ in 0..60 {
        cluster.now_ms += 1_000;
        report_missing(&mut cluster, 1);
        show(&mut cluster, 2, INTACT, (4, 12));
        show(&mut cluster, 3, INTACT, (4, 9));
        assert_eq!(cluster.led("t").0, -1, "1 may have committed alone");
    }
    assert_eq!(elect_one(&mut cluster, 1), ErrorCode::None);
    assert_eq!(cluster.led("t"), (2, vec![2]));
}

#[test]
fn a_forced_election_prefers_an_intact_log() {
    let mut cluster = Cluster::of(3);
    cluster.on_replicas(&[1, 2, 3]);
    cluster.set_topic_config("t", "min.insync.replicas", "1");
    let epochs = [3, 2, 1].map(|id| stop(&mut cluster, id));
    cluster.register_again(1, 901, epochs[2]).unwrap();
    show(&mut cluster, 1, CUT_SHORT, (4, 12));
    cluster.register_again(2, 902, epochs[1]).unwrap();
    show(&mut cluster, 2, INTACT, (4, 12));
    // Broker 1's first report ended the leader epoch, so it reports again.
    show(&mut cluster, 1, CUT_SHORT, (4, 12));
    assert_eq!(cluster.led("t").0, -1);
    assert_eq!(elect_one(&mut cluster, 1), ErrorCode::None);
    assert_eq!(cluster.led("t"), (2, vec![2]));
}

#[test]
fn a_report_from_an_earlier_broker_epoch_is_ignored() {
    let mut cluster = all_crashed();
    show(&mut cluster, 1, INTACT, (4, 12));
    show(&mut cluster, 2, INTACT, (4, 11));
    kill(&mut cluster, 1);
    cluster.register(1, 991).unwrap();
    cluster.alive(1);
    show(&mut cluster, 3, INTACT, (4, 10));
    assert_eq!(cluster.led("t").0, -1, "1 has been started anew");
    show(&mut cluster, 1, INTACT, (4, 10));
    assert_eq!(cluster.led("t").0, 2);
}

#[test]
fn cancelling_a_move_ends_the_wait_for_its_dead_target() {
    let mut cluster = Cluster::of(2);
    cluster.on_replicas(&[1]);
    reassign(&mut cluster, Some(&[2]));
    kill(&mut cluster, 2);
    kill(&mut cluster, 1);
    cluster.register(1, 901).unwrap();
    show(&mut cluster, 1, CUT_SHORT, (0, 10));
    assert_eq!(cluster.led("t").0, -1);
    reassign(&mut cluster, None);
    show(&mut cluster, 1, CUT_SHORT, (0, 10));
    assert_eq!(cluster.led("t").0, 1);
}

fn report_durable(cluster: &mut Cluster, id: i32, is_durable: bool) {
    let report = ReplicaReport {
        last_epoch: 0,
        log_end: 10,
        is_durable,
        directory_epoch: cluster.epoch(id),
        ..Default::default()
    };
    beat_with_report(cluster, id, report);
}

#[test]
fn the_dead_target_of_a_move_is_waited_for_if_it_may_have_the_last_copy_of_unsynced_records() {
    for (is_durable, leader) in [(false, -1), (true, 1)] {
        let mut cluster = Cluster::of(3);
        cluster.releases_at_once = false;
        cluster.on_replicas(&[1]);
        reassign(&mut cluster, Some(&[2, 3]));
        propose(&mut cluster, &[1, 2]).unwrap();
        for id in [2, 3, 1] {
            kill(&mut cluster, id);
        }
        cluster.register(1, 901).unwrap();
        report_durable(&mut cluster, 1, is_durable);
        assert_eq!(cluster.led("t").0, leader);
    }
}

#[test]
fn a_durable_replica_replaces_the_last_in_sync_only_if_that_cannot_have_committed_alone() {
    for (min_isr, restarts, leader) in [("2", 1, 2), ("1", 1, -1), ("2", 2, 2)] {
        let mut cluster = Cluster::of(3);
        cluster.on_replicas(&[1, 2, 3]);
        cluster.set_topic_config("t", "min.insync.replicas", min_isr);
        for id in [1, 2, 3] {
            kill(&mut cluster, id);
        }
        cluster.register(1, 901).unwrap();
        for restart in 0..restarts {
            cluster.register(2, 910 + restart).unwrap();
            cluster.alive(2);
            kill(&mut cluster, 2);
        }
        cluster.alive(2);
        for id in [1, 2] {
            report_durable(&mut cluster, id, true);
        }
        assert_eq!(cluster.led("t").0, leader, "{min_isr} {restarts}");
    }
}

#[test]
fn missing_logs_start_empty_only_after_an_unclean_election() {
    for replicas in [&[1][..], &[1, 2, 3]] {
        let mut cluster = Cluster::of(3);
        cluster.on_replicas(replicas);
        for id in replicas {
            let epoch = stop(&mut cluster, *id);
            cluster.register_again(*id, 900 + *id as u128, epoch).unwrap();
        }
        let missing = ReplicaReport {
            condition: CUT_SHORT,
            log_end: 0,
            is_missing: true,
            ..Default::default()
        };
        for id in replicas.iter().cycle().take(3 * replicas.len()) {
            beat_with_report(&mut cluster, *id, missing.clone());
        }
        assert_eq!(cluster.led("t").0, -1, "{replicas:?}");
        assert_eq!(elect_one(&mut cluster, 1), ErrorCode::None);
        let leader = cluster.led("t").0;
        beat_with_report(&mut cluster, leader, missing);
        assert_eq!(cluster.led("t"), (leader, vec![leader]), "a late report changes nothing");
    }
}
