//! Tests which logs count as having been in sync, when brokers return without their logs or cannot open them.

use dohle_protocol::messages::broker_heartbeat::{CUT_SHORT, INTACT, ReplicaReport, SupersededLogReport, UNREADABLE};
use dohle_replication::Reliance;

use super::alter_partition::propose;
use super::damage::beat_with_report;
use super::elections::elect_one;
use super::reassignments::reassign;
use super::restarts::kill;
use super::unclean_recovery::show;
use super::*;
use crate::controller::replica_reports::reliance;
use crate::superseded_logs::SupersededLogs;

pub(super) fn report_missing(cluster: &mut Cluster, id: i32) {
    let report = ReplicaReport {
        condition: CUT_SHORT,
        log_end: 0,
        is_missing: true,
        ..Default::default()
    };
    beat_with_report(cluster, id, report);
}

fn two_replicas(min_isr: &str) -> Cluster {
    let mut cluster = Cluster::of(2);
    cluster.on_replicas(&[1, 2]);
    cluster.set_topic_config("t", "min.insync.replicas", min_isr);
    cluster
}

/// Kills broker 2, and registers it with these directories.
fn start(cluster: &mut Cluster, directories: &[u128]) {
    let epoch = kill(cluster, 2);
    let request = BrokerRegistrationRequest {
        log_dirs: directories.iter().copied().map(Uuid::from_u128).collect(),
        ..registration(2, epoch as u128)
    };
    cluster.register_with(request).unwrap();
}

/// Reports the log of broker 2 in this directory.
fn report(cluster: &mut Cluster, directory: u128, is_missing: bool) {
    let report = ReplicaReport {
        condition: if is_missing { CUT_SHORT } else { INTACT },
        log_end: if is_missing { 0 } else { 5 },
        is_missing,
        directory_id: Uuid::from_u128(directory),
        ..Default::default()
    };
    beat_with_report(cluster, 2, report);
}

fn report_superseded(cluster: &mut Cluster, logs: Vec<SupersededLogReport>) {
    let heartbeat = BrokerHeartbeatRequest {
        broker_id: 2,
        broker_epoch: cluster.epoch(2),
        current_metadata_offset: cluster.offset(),
        ..Default::default()
    };
    cluster.beat_with(heartbeat.with_superseded_logs(logs).unwrap()).unwrap();
}

#[test]
fn a_superseded_log_is_not_elected_unless_its_directory_has_the_log_again() {
    for (is_reinstated, was_missing) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut cluster = two_replicas("2");
        let (key, me) = ((cluster.image.topic("t").unwrap().id, PartitionIndex(0)), BrokerId(2));
        start(&mut cluster, &[1, 2]);
        cluster.alive(2);
        let mut logs = SupersededLogs::default();
        let store = |cluster: &mut Cluster, logs: &mut SupersededLogs| {
            let reports = logs.compare(&cluster.image, me);
            assert!(!logs.is_stored(key));
            report_superseded(cluster, reports);
            assert!(logs.compare(&cluster.image, me).is_empty() && logs.is_stored(key));
        };
        logs.insert(key, Uuid::from_u128(2));
        store(&mut cluster, &mut logs);
        if is_reinstated {
            logs.remove(key, Uuid::from_u128(2));
            store(&mut cluster, &mut logs);
        }
        propose(&mut cluster, &[1, 2]).unwrap();
        if was_missing {
            start(&mut cluster, &[3, 4]);
            report(&mut cluster, 4, true);
        }
        start(&mut cluster, &[3, 2]);
        cluster.image = ClusterImage::from_records(&cluster.image.to_records());
        report(&mut cluster, 2, false);
        kill(&mut cluster, 1);
        cluster.register(1, 901).unwrap();
        report_missing(&mut cluster, 1);
        report(&mut cluster, 2, false);
        assert_eq!(cluster.led("t").0, if is_reinstated { 2 } else { -1 }, "missing: {was_missing}");
    }
}

#[test]
fn a_superseded_log_is_stored_from_level_8_until_the_replica_is_in_sync_in_a_later_run() {
    let mut cluster = two_replicas("2");
    let (key, me) = ((cluster.image.topic("t").unwrap().id, PartitionIndex(0)), BrokerId(2));
    let mut logs = SupersededLogs::default();
    logs.insert(key, Uuid::from_u128(2));
    cluster.set_feature_level(METADATA_FEATURE, 7);
    assert!(logs.compare(&cluster.image, me).is_empty() && logs.is_stored(key));
    cluster.set_feature_level(METADATA_FEATURE, 8);
    let reports = logs.compare(&cluster.image, me);
    report_superseded(&mut cluster, reports);
    start(&mut cluster, &[1, 2]);
    cluster.alive(2);
    assert_eq!(cluster.partition("t").superseded_logs.len(), 1);
    propose(&mut cluster, &[1, 2]).unwrap();
    assert!(cluster.partition("t").superseded_logs.is_empty());
}

#[test]
fn a_partial_copy_does_not_pass_for_the_log_that_was_in_sync() {
    for (has_lost_log, leader) in [(false, 2), (true, -1)] {
        let mut cluster = two_replicas("2");
        kill(&mut cluster, 2);
        cluster.register(2, 902).unwrap();
        let role = |cluster: &Cluster| reliance(&cluster.image, cluster.partition("t"), BrokerId(2), false);
        assert_eq!(role(&cluster), Reliance::Trusted, "a loss has to be reported first");
        if has_lost_log {
            report_missing(&mut cluster, 2);
            assert_eq!(role(&cluster), Reliance::Spare);
        }
        kill(&mut cluster, 1);
        cluster.register(1, 901).unwrap();
        cluster.image = ClusterImage::from_records(&cluster.image.to_records());
        report_missing(&mut cluster, 1);
        show(&mut cluster, 2, INTACT, (0, 5));
        assert_eq!(cluster.led("t").0, leader);
    }
}

#[test]
fn a_log_that_was_missing_counts_again_only_on_a_volume_that_has_been_absent_since() {
    // A run of broker 2: its directories, and the one with a log. A case begins with the directories that it had while in sync.
    type Run = (&'static [u128], Option<u128>);
    let cases: [(&[u128], &[Run], i32); 8] = [
        (&[2], &[(&[3], None), (&[2], Some(2))], 2),
        (&[2], &[(&[3], None), (&[3], Some(3)), (&[4], None), (&[2], Some(2))], 2),
        (&[2], &[(&[3], None), (&[3], Some(3))], -1),
        (&[2], &[(&[3], None), (&[1, 2], Some(1))], -1),
        (&[2], &[(&[3], None), (&[1, 2], Some(1)), (&[1, 2], Some(2))], -1),
        (&[2], &[(&[3], None), (&[2], None), (&[2], Some(2))], -1),
        (&[2], &[(&[3], None), (&[4, 3], None), (&[1, 3], Some(1))], -1),
        (&[1, 2], &[(&[3, 4], None), (&[3, 2], Some(2))], 2),
    ];
    for (in_sync, runs, leader) in cases {
        let mut cluster = two_replicas("2");
        let role = |cluster: &Cluster| reliance(&cluster.image, cluster.partition("t"), BrokerId(2), false);
        start(&mut cluster, in_sync);
        cluster.alive(2);
        propose(&mut cluster, &[1, 2]).unwrap();
        for (directories, log) in runs {
            let was_expected = cluster.partition("t").last_in_sync_or_hidden(BrokerId(2)).is_some();
            start(&mut cluster, directories);
            if was_expected && directories.contains(&2) {
                assert_eq!(role(&cluster), Reliance::Trusted, "a loss has to be reported first: {runs:?}");
            }
            report(&mut cluster, log.unwrap_or(directories[directories.len() - 1]), log.is_none());
            assert!(log.is_some() || role(&cluster) == Reliance::Spare, "it copies the log: {runs:?}");
            cluster.image = ClusterImage::from_records(&cluster.image.to_records());
        }
        kill(&mut cluster, 1);
        cluster.register(1, 901).unwrap();
        report_missing(&mut cluster, 1);
        report(&mut cluster, runs[runs.len() - 1].1.unwrap(), false);
        assert_eq!(cluster.led("t").0, leader, "{runs:?}");
    }
}

#[test]
fn a_new_disk_needs_no_command_if_its_broker_cannot_have_committed_alone() {
    for (has_released, leader) in [(false, 1), (true, -1)] {
        let mut cluster = two_replicas("1");
        cluster.releases_at_once = has_released;
        kill(&mut cluster, 1);
        cluster.register(1, 901).unwrap();
        cluster.alive(1);
        kill(&mut cluster, 2);
        cluster.register(2, 902).unwrap();
        report_missing(&mut cluster, 2);
        show(&mut cluster, 1, INTACT, (0, 5));
        assert_eq!(cluster.led("t").0, leader);
    }
}

#[test]
fn no_unclean_election_chooses_a_log_that_does_not_open() {
    for is_automatic in [false, true] {
        let mut cluster = two_replicas("1");
        kill(&mut cluster, 2);
        cluster.set_topic_config("t", "unclean.leader.election.enable", &is_automatic.to_string());
        kill(&mut cluster, 1);
        cluster.register(2, 902).unwrap();
        show(&mut cluster, 2, CUT_SHORT, (-1, UNREADABLE));
        assert_eq!(elect_one(&mut cluster, 1), ErrorCode::EligibleLeadersNotAvailable);
        assert_eq!(cluster.led("t").0, -1);
        cluster.alive(2);
        let expected = if is_automatic {
            ErrorCode::ElectionNotNeeded
        } else {
            ErrorCode::None
        };
        assert_eq!(elect_one(&mut cluster, 1), expected);
        assert_eq!(cluster.led("t").0, 2);
    }
}

/// A partition that allows unclean elections. Broker 1 leads it alone, and its followers 2 and 3 have restarted. Broker 4 has no replica.
fn with_followers_behind() -> Cluster {
    let mut cluster = Cluster::of(4);
    cluster.on_replicas(&[1, 2, 3]);
    cluster.set_topic_config("t", "min.insync.replicas", "1");
    cluster.set_topic_config("t", "unclean.leader.election.enable", "true");
    for id in [2, 3] {
        kill(&mut cluster, id);
        cluster.register(id, 900 + id as u128).unwrap();
    }
    cluster
}

fn report_unreadable(cluster: &mut Cluster, id: i32) {
    show(cluster, id, CUT_SHORT, (-1, UNREADABLE));
}

/// The same partition without a leader: the log of broker 2 is missing, and broker 3 cannot open its own.
fn with_missing_and_unreadable_log() -> Cluster {
    let mut cluster = with_followers_behind();
    report_missing(&mut cluster, 2);
    report_unreadable(&mut cluster, 3);
    kill(&mut cluster, 1);
    assert_eq!(cluster.led("t").0, -1);
    cluster
}

#[test]
fn an_automatic_unclean_election_takes_no_missing_log_while_another_may_return() {
    let mut cluster = with_followers_behind();
    report_missing(&mut cluster, 2);
    cluster.alive(3);
    kill(&mut cluster, 1);
    assert_eq!(cluster.led("t").0, 3);
    kill(&mut cluster, 3);
    assert_eq!(cluster.led("t").0, -1);
    cluster.register(3, 803).unwrap();
    cluster.alive(3);
    assert_eq!(cluster.led("t").0, 3);
}

#[test]
fn an_automatic_unclean_election_takes_a_missing_log_once_all_others_are_missing_too() {
    let mut cluster = with_missing_and_unreadable_log();
    report_missing(&mut cluster, 3);
    assert_eq!(cluster.led("t").0, -1);
    cluster.register(1, 801).unwrap();
    report_missing(&mut cluster, 1);
    assert_eq!(cluster.led("t").0, 1);
}

#[test]
fn a_new_controller_elects_no_log_that_the_previous_one_has_passed_over() {
    for order in [[4, 2, 3], [4, 3, 2]] {
        let mut cluster = with_missing_and_unreadable_log();
        cluster.state = ControllerState::default();
        for id in order {
            match id {
                2 => report_missing(&mut cluster, id),
                3 => report_unreadable(&mut cluster, id),
                _ => cluster.alive(id),
            }
            assert_eq!(cluster.led("t").0, -1, "after broker {id} of {order:?}");
        }
        cluster.alive(3);
        assert_eq!(cluster.led("t").0, 3);
    }
}

#[test]
fn a_new_controller_replaces_a_failed_leader_uncleanly_only_by_a_replica_that_has_reported() {
    let mut cluster = with_followers_behind();
    report_missing(&mut cluster, 2);
    cluster.alive(3);
    cluster.state = ControllerState::default();
    kill(&mut cluster, 1);
    report_missing(&mut cluster, 2);
    assert_eq!(cluster.led("t").0, -1);
    cluster.alive(3);
    assert_eq!(cluster.led("t").0, 3);
}

#[test]
fn a_reassignment_elects_no_missing_or_unreadable_log() {
    let mut cluster = with_missing_and_unreadable_log();
    assert_eq!(reassign(&mut cluster, Some(&[3, 2, 1])).0, ErrorCode::None);
    assert_eq!(cluster.led("t").0, -1);
}

#[test]
fn a_reassignment_is_not_cancelled_in_favor_of_an_unreadable_log() {
    let mut cluster = with_followers_behind();
    assert_eq!(reassign(&mut cluster, Some(&[1, 2, 3, 4])).0, ErrorCode::None);
    kill(&mut cluster, 1);
    assert_eq!(cluster.led("t").0, 4);
    report_unreadable(&mut cluster, 3);
    assert_eq!(reassign(&mut cluster, None).0, ErrorCode::InvalidReplicaAssignment);
    cluster.alive(3);
    assert_eq!(reassign(&mut cluster, None).0, ErrorCode::None);
    assert_eq!(cluster.led("t").0, 3);
}

#[test]
fn an_empty_log_is_not_elected_until_the_broker_with_an_unreadable_one_is_stopped() {
    let mut cluster = two_replicas("1");
    for id in [1, 2] {
        kill(&mut cluster, id);
    }
    for id in [1, 2] {
        cluster.register(id, 900 + id as u128).unwrap();
    }
    show(&mut cluster, 1, CUT_SHORT, (-1, UNREADABLE));
    report_missing(&mut cluster, 2);
    assert_eq!(elect_one(&mut cluster, 1), ErrorCode::EligibleLeadersNotAvailable);
    kill(&mut cluster, 1);
    assert_eq!(elect_one(&mut cluster, 1), ErrorCode::None);
    assert_eq!(cluster.led("t").0, 2);
}

#[test]
fn at_level_7_the_target_of_a_sole_replica_is_not_eligible_once_it_has_left_the_isr() {
    for (replicas, target, elr) in [(&[1][..], &[3][..], vec![]), (&[1, 2], &[1, 3], vec![3])] {
        let mut cluster = Cluster::of(3);
        cluster.set_feature_level(METADATA_FEATURE, 7);
        cluster.on_replicas(replicas);
        cluster.set_topic_config("t", "min.insync.replicas", "2");
        assert_eq!(reassign(&mut cluster, Some(target)).0, ErrorCode::None);
        propose(&mut cluster, &[1, 3]).unwrap();
        propose(&mut cluster, &[1]).unwrap();
        assert_eq!(cluster.holders("t")[1], elr);
    }
}
