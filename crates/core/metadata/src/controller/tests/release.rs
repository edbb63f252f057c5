//! Tests that only a leader gives up the second copy, and the level from which that holds.

use dohle_protocol::messages::alter_partition::{PartitionData, TopicData};
use dohle_protocol::messages::broker_heartbeat::INTACT;

use super::alter_partition::{propose, release_at};
use super::features::raise_metadata_level;
use super::restarts::kill;
use super::unclean_recovery::show;
use super::*;

/// Has each live leader whose minimum is met release the ELR.
pub(super) fn release_all(cluster: &mut Cluster) {
    let draft = Draft::new(&cluster.image, Default::default());
    let image = draft.image();
    for topic in image.topics().iter() {
        let is_led = |it: &PartitionImage| image.broker(it.leader).is_some_and(|leader| !leader.fenced);
        for (index, partition) in topic.partitions.iter().filter(|(_, it)| it.needs_release(image) && is_led(it)) {
            if partition.isr.len() < cluster.controller.rules(&draft, &topic.name).min_insync_replicas {
                continue;
            }
            let data = PartitionData {
                partition_index: index.0,
                leader_epoch: partition.leader_epoch.0,
                partition_epoch: partition.partition_epoch,
                ..Default::default()
            };
            cluster.decide(ControllerRequest::AlterPartition(AlterPartitionRequest {
                broker_id: partition.leader.0,
                broker_epoch: cluster.epoch(partition.leader.0),
                topics: vec![TopicData {
                    topic_id: topic.id.0,
                    partitions: vec![data.with_release(true)],
                    ..Default::default()
                }],
                ..Default::default()
            }));
        }
    }
}

/// A cluster at this level with `t` on brokers 1, 2 and 3, and `min.insync.replicas=1`. Its leaders release only when a test says so.
fn at_level(level: i16) -> Cluster {
    let mut cluster = Cluster::of(3);
    cluster.releases_at_once = false;
    cluster.set_feature_level(METADATA_FEATURE, level);
    cluster.on_replicas(&[1, 2, 3]);
    cluster.set_topic_config("t", "min.insync.replicas", "1");
    cluster
}

#[test]
fn the_second_copy_stays_eligible_until_the_leader_releases_it() {
    let mut cluster = at_level(8);
    assert!(!propose(&mut cluster, &[1, 2]).unwrap().needs_release());
    let shrunk = propose(&mut cluster, &[1]).unwrap();
    assert!(shrunk.needs_release());
    assert_eq!(cluster.holders("t"), [vec![1], vec![2], vec![]]);
    kill(&mut cluster, 2);
    cluster.register(2, 902).unwrap();
    assert_eq!(
        release_at(&mut cluster, shrunk.partition_epoch),
        Err(ErrorCode::InvalidUpdateVersion)
    );
    assert_eq!(cluster.holders("t"), [vec![1], vec![], vec![2]]);

    let released = release_at(&mut cluster, shrunk.partition_epoch + 1).unwrap();
    assert_eq!((released.needs_release(), released.leader_epoch), (false, shrunk.leader_epoch));
    assert_eq!(cluster.holders("t"), [vec![1], vec![], vec![]]);
    assert_eq!(cluster.partition("t").last_in_sync, []);
}

#[test]
fn a_second_in_sync_replica_needs_no_release() {
    let mut cluster = at_level(8);
    propose(&mut cluster, &[1]).unwrap();
    assert_eq!(cluster.holders("t"), [vec![1], vec![2, 3], vec![]]);
    assert!(!propose(&mut cluster, &[1, 3]).unwrap().needs_release());
    assert_eq!(cluster.holders("t"), [vec![1, 3], vec![], vec![]]);
}

#[test]
fn a_lower_minimum_does_not_give_up_the_second_copy() {
    let mut cluster = at_level(8);
    cluster.set_topic_config("t", "min.insync.replicas", "3");
    propose(&mut cluster, &[1, 2]).unwrap();
    assert_eq!(cluster.holders("t"), [vec![1, 2], vec![3], vec![]]);
    cluster.set_topic_config("t", "min.insync.replicas", "2");
    assert_eq!(cluster.holders("t"), [vec![1, 2], vec![], vec![]]);
    propose(&mut cluster, &[1]).unwrap();
    cluster.set_topic_config("t", "min.insync.replicas", "1");
    assert_eq!(cluster.holders("t"), [vec![1], vec![2], vec![]]);
}

#[test]
fn at_level_7_the_elr_follows_the_minimum_and_no_leader_is_asked_to_release_it() {
    for (minimum, elr) in [("1", vec![]), ("2", vec![2, 3])] {
        let mut cluster = at_level(7);
        cluster.set_topic_config("t", "min.insync.replicas", minimum);
        assert!(!propose(&mut cluster, &[1]).unwrap().needs_release());
        assert_eq!(cluster.holders("t"), [vec![1], elr, vec![]]);
    }
}

#[test]
fn a_lone_leader_of_level_7_is_compared_with_all_replicas_until_it_has_released_them() {
    for (raises_before_crash, raises_after_crash, releases) in [
        (false, false, false),
        (true, false, false),
        (false, true, false),
        (true, false, true),
    ] {
        let case = format!("{raises_before_crash} {raises_after_crash} {releases}");
        let mut cluster = at_level(7);
        propose(&mut cluster, &[1]).unwrap();
        if raises_before_crash {
            raise_metadata_level(&mut cluster);
            assert_eq!(cluster.holders("t"), [vec![1], vec![], vec![2, 3]]);
        }
        if releases {
            release_all(&mut cluster);
        }
        cluster.fence(2);
        for id in [1, 3] {
            unclean_recovery::confirm_sync_for(&mut cluster, id, 2);
        }
        kill(&mut cluster, 1);
        cluster.register(1, 901).unwrap();
        if raises_after_crash {
            raise_metadata_level(&mut cluster);
        }
        show(&mut cluster, 1, INTACT, (0, 5));
        show(&mut cluster, 3, INTACT, (0, 4));
        assert_eq!(cluster.led("t").0, if releases { 1 } else { -1 }, "{case}");
        show(&mut cluster, 2, INTACT, (0, 10));
        assert_eq!(cluster.led("t").0, if releases { 1 } else { 2 }, "{case}");
    }
}

#[test]
fn the_raise_leaves_a_partition_with_a_second_copy_as_it_is() {
    for (minimum, isr) in [("1", &[1, 2][..]), ("2", &[1])] {
        let mut cluster = at_level(7);
        cluster.set_topic_config("t", "min.insync.replicas", minimum);
        cluster.topic("sole", 1, 1);
        propose(&mut cluster, &[1, 2]).unwrap();
        propose(&mut cluster, isr).unwrap();
        let before = cluster.image.topics().clone();
        raise_metadata_level(&mut cluster);
        assert_eq!(*cluster.image.topics(), before);
    }
}
