//! Tests the defaults of the replication factor and of `min.insync.replicas`.

use super::alter_partition::propose;
use super::reassignments::{confirm_all, reassign};
use super::*;
use crate::config::replication::{MIN_INSYNC_REPLICAS, REPLICATION_FACTOR, min_isr};
use crate::config::resource::ConfigResource;
use crate::delta::Delta;

fn minimum(cluster: &Cluster) -> usize {
    min_isr(&cluster.image, "t", cluster.controller.view(&cluster.image))
}

#[test]
fn a_topic_gets_three_replicas_from_three_registered_brokers_on() {
    for (brokers, down, replicas, expected) in [(1, 0, 1, 1), (2, 0, 1, 1), (3, 0, 3, 2), (3, 1, 3, 2), (3, 2, 3, 2), (5, 0, 3, 2)] {
        let mut cluster = Cluster::of(brokers);
        (1..=down).for_each(|id| cluster.fence(id));
        let created = cluster.create(topic("t", -1, -1));
        let shown = created.configs.into_iter().flatten().find(|it| it.name == MIN_INSYNC_REPLICAS);
        assert_eq!((created.replication_factor, minimum(&cluster)), (replicas, expected));
        assert_eq!(shown.unwrap().value, Some(expected.to_string()));
    }
}

#[test]
fn every_explicit_setting_wins_over_the_defaults() {
    let mut cluster = Cluster::of(3);
    cluster.topic("t", 1, -1);
    for (resource, name) in [(ConfigResource::TOPIC, "t"), (ConfigResource::BROKER, "")] {
        cluster.set_config(resource, name, &[(MIN_INSYNC_REPLICAS, 0, Some("1"))]);
        assert_eq!(minimum(&cluster), 1);
        cluster.set_config(resource, name, &[(MIN_INSYNC_REPLICAS, 1, None)]);
        assert_eq!(minimum(&cluster), 2);
    }
    cluster.controller.file = [MIN_INSYNC_REPLICAS, REPLICATION_FACTOR]
        .map(|key| (key.to_owned(), "1".to_owned()))
        .into();
    assert_eq!(minimum(&cluster), 1);
    assert_eq!(cluster.create(topic("single", -1, -1)).replication_factor, 1);
}

#[test]
fn a_topic_keeps_the_minimum_of_the_level_at_which_it_was_created() {
    for (level, expected) in [(METADATA_LEVEL_MIN, 1), (METADATA_LEVEL, 2)] {
        let mut cluster = Cluster::of(3);
        cluster.set_feature_level(METADATA_FEATURE, level);
        cluster.topic("t", 1, -1);
        cluster.set_feature_level(METADATA_FEATURE, METADATA_LEVEL);
        assert_eq!((cluster.partition("t").replicas.len(), minimum(&cluster)), (3, expected));

        let snapshot = std::mem::take(&mut cluster.image).to_records();
        for record in snapshot {
            cluster.image.apply(&MetadataRecord::decode(&record.encode().unwrap()).unwrap());
        }
        assert_eq!(minimum(&cluster), expected);
    }
}

#[test]
fn the_minimum_follows_the_replicas_when_their_reassignment_ends() {
    let mut cluster = Cluster::of(3);
    cluster.on_replicas(&[1, 2]);
    reassign(&mut cluster, Some(&[1, 2, 3]));
    assert_eq!(minimum(&cluster), 1);
    let before = cluster.image.clone();
    propose(&mut cluster, &[1, 2, 3]).unwrap();
    assert_eq!(minimum(&cluster), 2);
    assert_eq!(Delta::between(&before, &cluster.image).topic_configs.join(","), "t");

    reassign(&mut cluster, Some(&[1, 2]));
    assert_eq!(minimum(&cluster), 2);
    confirm_all(&mut cluster);
    assert_eq!((cluster.partition("t").replicas.len(), minimum(&cluster)), (2, 1));
}
