//! Partitions of which nobody holds all for sure: the longest log leads.

use dohle_protocol::messages::broker_heartbeat::ReplicaReport;

use super::damage::{beat_with_report, stop};
use super::elections::elect_one;
use super::restarts::kill;
use super::*;
use crate::controller::replica_reports::{CUT_SHORT, INTACT, NOT_OPEN_YET};

/// A heartbeat that shows a log whose last record is of this epoch, and its end.
fn show(cluster: &mut Cluster, id: i32, condition: i8, (last_epoch, log_end): (i32, i64)) {
    let report = ReplicaReport {
        condition,
        last_epoch,
        log_end,
        ..Default::default()
    };
    beat_with_report(cluster, id, report);
}

/// All three are killed at once, and back; `t` needs one replica in sync, so each that was fenced left the others behind.
fn all_crashed() -> Cluster {
    let mut cluster = Cluster::of(3);
    cluster.on_replicas(&[1, 2, 3]);
    for id in [1, 2, 3] {
        kill(&mut cluster, id);
    }
    for id in [1, 2, 3] {
        cluster.register(id, 900 + id as u128).unwrap();
    }
    assert_eq!((cluster.led("t"), cluster.partition("t").is_in_doubt()), ((-1, vec![3]), true));
    cluster
}

#[test]
fn no_shorter_log_is_elected_while_the_last_in_sync_replica_waits_for_disk_space() {
    let mut cluster = all_crashed();
    show(&mut cluster, 1, INTACT, (4, 10));
    show(&mut cluster, 2, INTACT, (4, 11));
    show(&mut cluster, 3, CUT_SHORT, (-1, NOT_OPEN_YET));
    assert_eq!(cluster.led("t").0, -1);
    show(&mut cluster, 3, INTACT, (4, 12));
    assert_eq!(cluster.led("t").0, 3);
}

#[test]
fn after_a_crash_of_all_the_longest_log_leads() {
    for (logs, leader) in [
        ([(4, 10), (4, 12), (4, 11)], 2),
        ([(5, 3), (4, 12), (4, 11)], 1),
        ([(4, 10), (4, 10), (4, 10)], 3),
        ([(-1, 0), (-1, 0), (-1, -1)], 2),
    ] {
        let mut cluster = all_crashed();
        for (id, log) in [1, 2, 3].into_iter().zip(logs) {
            assert_eq!(cluster.led("t").0, -1);
            show(&mut cluster, id, INTACT, log);
        }
        assert_eq!(cluster.led("t"), (leader, vec![leader]), "{logs:?}");
        assert_eq!(cluster.holders("t"), [vec![leader], vec![], vec![]]);
        assert!(cluster.partition("t").recovering, "which is told");
    }
}

#[test]
fn who_was_in_sync_last_waits_for_the_others_for_a_while_only() {
    let mut cluster = all_crashed();
    show(&mut cluster, 3, INTACT, (4, 11));
    show(&mut cluster, 1, INTACT, (4, 12));
    for _ in 0..10 {
        assert_eq!(cluster.led("t").0, -1);
        cluster.now_ms += 1_000;
        show(&mut cluster, 3, INTACT, (4, 11));
        show(&mut cluster, 1, INTACT, (4, 12));
        if cluster.led("t").0 != -1 {
            break;
        }
    }
    assert_eq!(cluster.led("t"), (1, vec![1]), "2 did not come back in time");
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
fn who_stopped_last_and_lost_its_log_waits_for_all() {
    let mut cluster = Cluster::of(3);
    cluster.on_replicas(&[1, 2, 3]);
    let epochs = [3, 2, 1].map(|id| stop(&mut cluster, id));
    assert_eq!((cluster.led("t").0, cluster.holders("t")), (1, [vec![1], vec![], vec![]]));
    cluster.register_again(1, 901, epochs[2]).unwrap();
    show(&mut cluster, 1, CUT_SHORT, (-1, 0));
    cluster.register_again(2, 902, epochs[1]).unwrap();
    for _ in 0..60 {
        cluster.now_ms += 1_000;
        show(&mut cluster, 1, CUT_SHORT, (-1, 0));
        show(&mut cluster, 2, INTACT, (4, 12));
        assert_eq!(cluster.led("t").0, -1, "3 may have more");
    }
    // Another controller has heard nothing, and is told again.
    cluster.soft = Soft::default();
    cluster.register_again(3, 903, epochs[0]).unwrap();
    show(&mut cluster, 3, INTACT, (4, 9));
    show(&mut cluster, 1, CUT_SHORT, (-1, 0));
    show(&mut cluster, 2, INTACT, (4, 12));
    assert_eq!(cluster.led("t"), (2, vec![2]));
}

#[test]
fn an_operator_who_does_not_wait_gets_a_log_that_has_lost_nothing() {
    let mut cluster = Cluster::of(3);
    cluster.on_replicas(&[1, 2, 3]);
    let epochs = [3, 2, 1].map(|id| stop(&mut cluster, id));
    cluster.register_again(1, 901, epochs[2]).unwrap();
    show(&mut cluster, 1, CUT_SHORT, (-1, 0));
    cluster.register_again(2, 902, epochs[1]).unwrap();
    show(&mut cluster, 2, INTACT, (4, 12));
    assert_eq!(cluster.led("t").0, -1);
    assert_eq!(elect_one(&mut cluster, 1), ErrorCode::None);
    assert_eq!(cluster.led("t"), (2, vec![2]));
}

#[test]
fn a_report_of_another_time_does_not_count() {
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
