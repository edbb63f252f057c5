//! Tests the replication factor and flush policy of internal topics.

use super::*;
use crate::config::coordinator_flush::SyncLag;
use crate::controller::internal_topics::request_replicas;
use crate::topic_name::CONSUMER_OFFSETS;

#[test]
fn an_internal_topic_gets_three_replicas_also_while_a_broker_is_down() {
    for (brokers, configured, factor) in [(2, 3, 1), (3, 3, 3), (3, 2, 2), (5, 5, 4)] {
        let mut cluster = Cluster::of(brokers);
        cluster.fence(2);
        let mut wanted = topic(CONSUMER_OFFSETS, 1, -1);
        request_replicas(&mut wanted, &cluster.image, configured);
        assert_eq!(cluster.create(wanted).replication_factor, factor);
    }
}

#[test]
fn an_internal_topic_grows_with_the_cluster() {
    let mut cluster = Cluster::of(1);
    cluster.topic(CONSUMER_OFFSETS, 6, 1);
    cluster.topic("t", 1, 1);
    for id in [2, 3, 4] {
        let epoch = cluster.register(id, 100 + id as u128).unwrap();
        cluster.beat(id, epoch, false, false).unwrap();
        let wanted = id.min(3) as usize;
        let topic = cluster.image.topic(CONSUMER_OFFSETS).unwrap();
        assert_eq!(topic.replication_factor(), wanted);
        for partition in topic.partitions.values() {
            assert_eq!(partition.replicas.len(), wanted);
            assert_eq!(
                (partition.leader.0, partition.removing_replicas.len()),
                (1, 0),
                "nothing is lost on the way"
            );
            assert!(partition.is_reassigning());
        }
    }
    let first: std::collections::BTreeSet<i32> = cluster
        .image
        .topic(CONSUMER_OFFSETS)
        .unwrap()
        .partitions
        .values()
        .map(|it| it.replicas[0].0)
        .collect();
    assert!(first.len() > 1, "others lead some of them later");
    assert_eq!(cluster.partition("t").replicas, ids(&[1]));
}

#[test]
fn an_internal_topic_does_not_grow_beyond_what_is_configured() {
    for (configured, replicas) in [("1", 1), ("2", 2), ("4", 4)] {
        let mut cluster = Cluster::of(1);
        let key = "offsets.topic.replication.factor".to_owned();
        cluster.controller.file.insert(key, configured.to_owned());
        cluster.topic(CONSUMER_OFFSETS, 1, 1);
        for id in 2..=5 {
            let epoch = cluster.register(id, 100 + id as u128).unwrap();
            cluster.beat(id, epoch, false, false).unwrap();
        }
        assert_eq!(cluster.partition(CONSUMER_OFFSETS).replicas.len(), replicas);
    }
}

#[test]
fn a_coordinators_topic_is_synced_if_a_served_topic_is_synced_sooner() {
    let map = |text: &str| BTreeMap::from_iter(text.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned())));
    // Each case lists a topic, its flush setting, the broker's, the coordinator topic's, and the result.
    for case @ (name, served, file, own, requires_commit) in [
        ("t", "", "log.flush.policy=os", "", false),
        ("t", "flush.policy=commit", "log.flush.policy=os", "", true),
        ("t", "flush.policy=commit", "", "flush.policy=os", false),
        ("t", "flush.messages=1", "log.flush.policy=os", "", false),
        ("t", "", "log.flush.policy=interval", "", false),
        ("t", "flush.ms=10", "log.flush.policy=interval", "", true),
        ("_schemas", "flush.policy=commit", "log.flush.policy=os", "", false),
    ] {
        let mut cluster = Cluster::of(3);
        cluster.topic("other", 1, 3);
        cluster.topic(name, 1, 3);
        for (key, value) in map(served) {
            cluster.set_topic_config(name, &key, &value);
        }
        cluster.controller.file = map(file);
        let view = cluster.controller.view(&cluster.image);
        let lag = SyncLag::of_served_topics(&cluster.image, view);
        assert_eq!(lag.requires_commit(&map(own), view), requires_commit, "{case:?}");
    }
}

#[test]
fn a_broker_that_joins_while_the_request_is_on_its_way_gets_replicas_too() {
    for (configured, expected) in [(3, 3), (2, 2), (5, 4)] {
        let mut wanted = topic(CONSUMER_OFFSETS, 5, -1);
        request_replicas(&mut wanted, &Cluster::of(1).image, configured);
        assert_eq!(wanted.replication_factor, 1);
        assert_eq!(Cluster::of(4).create(wanted).replication_factor, expected);
    }
}
