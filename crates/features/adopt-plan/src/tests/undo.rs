//! The way back. What is given to Kafka is adopted again, and must be what Dohle had.

use bytes::Bytes;
use dohle_metadata::config::resource::ConfigResource;
use dohle_metadata::image::ClusterImage;
use dohle_metadata::record::{
    AclRecord, ClientQuotaRecord, ConfigRecord, DelegationTokenRecord, MetadataRecord, PartitionChangeRecord, PartitionRecord,
    ProducerIdsRecord, RegisterBrokerRecord, RemoveScramCredentialRecord, RemoveTopicRecord, ScramCredentialRecord, TopicRecord,
};
use dohle_protocol::quota::{QuotaEntity, QuotaKey};
use uuid::Uuid;

use super::{NODES, chrooted, kraft_cluster, names, properties, zookeeper_cluster};
use crate::fuzz::nodes;
use crate::undo::{self, Write};
use crate::zookeeper::{self, Node, Nodes};
use crate::{KafkaCluster, Plan, Report, Severity, kraft};

pub(super) fn through_kraft(plan: &Plan, image: &ClusterImage) -> (KafkaCluster, Report) {
    let snapshot = undo::kraft(plan, image, (0, 0));
    let mut reader = kraft::Reader::new(&plan.cluster_id);
    reader.snapshot(&snapshot.file_name, &snapshot.bytes.into()).unwrap();
    (reader.finish().unwrap(), snapshot.report)
}

/// As strict as ZooKeeper.
fn apply(nodes: &mut Nodes, writes: &[Write]) {
    for write in writes.iter().cloned() {
        match write {
            Write::Create { path, data } => {
                assert!(nodes.contains_key(path.rsplit_once('/').unwrap().0), "{path} has no parent");
                assert!(nodes.insert(path, Node { data, version: 0 }).is_none());
            }
            Write::Set { path, data } => nodes.get_mut(&path).unwrap().data = data,
            Write::Delete { path } => {
                assert!(
                    !nodes.keys().any(|other| other.starts_with(&format!("{path}/"))),
                    "{path} has children"
                );
                nodes.remove(&path).unwrap();
            }
        }
    }
}

fn config(topic: &str, name: &str, value: Option<&str>) -> MetadataRecord {
    let record = ConfigRecord {
        resource_type: ConfigResource::TOPIC,
        resource_name: topic.to_owned(),
        name: name.to_owned(),
        value: value.map(str::to_owned),
        ..Default::default()
    };
    record.into()
}

fn topic(name: &str, id: u128) -> [MetadataRecord; 2] {
    let (name, topic_id) = (name.to_owned(), Uuid::from_u128(id));
    let topic = TopicRecord {
        name,
        topic_id,
        ..Default::default()
    };
    let partition = PartitionRecord {
        topic_id,
        replicas: vec![1],
        isr: vec![1],
        leader: 1,
        ..Default::default()
    };
    [topic.into(), partition.into()]
}

fn security_changes() -> Vec<MetadataRecord> {
    let acl = |holds: bool, name: &str| AclRecord {
        holds,
        resource_type: 2,
        resource_name: name.to_owned(),
        pattern_type: 3,
        principal: "User:alice".to_owned(),
        host: "*".to_owned(),
        operation: 3,
        permission: 3,
        ..Default::default()
    };
    let quota = |parts: &[(&str, Option<&str>)], value| {
        ClientQuotaRecord::new(
            &QuotaEntity::parse(parts.iter().copied()).unwrap(),
            QuotaKey::ProducerByteRate,
            value,
        )
    };
    let user = ScramCredentialRecord {
        user: "c a+r*/ö".to_owned(),
        mechanism: 1,
        salt: Bytes::from_static(b"salt"),
        iterations: 4096,
        ..Default::default()
    };
    let token = DelegationTokenRecord {
        token_id: "id".to_owned(),
        owner: "User:a b".to_owned(),
        requester: "User:c".to_owned(),
        expiry_timestamp_ms: 2,
        max_timestamp_ms: 3,
        ..Default::default()
    };
    vec![
        acl(false, "reports").into(),
        acl(true, "new").into(),
        quota(&[("user", Some("alice"))], None).into(),
        quota(&[("user", Some("<default>")), ("client-id", None)], Some(5.0)).into(),
        user.into(),
        RemoveScramCredentialRecord {
            user: "bob".to_owned(),
            mechanism: 2,
            ..Default::default()
        }
        .into(),
        token.into(),
    ]
}

/// Dohle's metadata after some of every kind of change.
fn changed_image(plan: &Plan) -> ClusterImage {
    let mut image = plan.image();
    let id = |name: &str| image.topic(name).unwrap().id.0;
    let remove = |name: &str| {
        RemoveTopicRecord {
            topic_id: id(name),
            ..Default::default()
        }
        .into()
    };
    let election = PartitionChangeRecord {
        topic_id: id("orders"),
        leader: 1,
        ..Default::default()
    };
    let mut records = vec![remove("profiles"), remove("payments"), election.clone().into(), election.into()];
    records.extend([topic("new", 1000), topic("payments", 1001)].concat());
    records.extend([
        config("new", "retention.ms", Some("5")),
        config("orders", "max.message.bytes", None),
    ]);
    records.push(
        ProducerIdsRecord {
            next_producer_id: 3000,
            ..Default::default()
        }
        .into(),
    );
    records.iter().chain(&security_changes()).for_each(|record| image.apply(record));
    image
}

fn assert_same(image: &ClusterImage, returned: &KafkaCluster) {
    let again = Plan::new(returned).image();
    assert_eq!(
        (again.configs(), again.acls(), again.scram()),
        (image.configs(), image.acls(), image.scram())
    );
    assert_eq!(
        (again.quotas(), again.delegation_tokens()),
        (image.quotas(), image.delegation_tokens())
    );
    assert_eq!(
        (again.next_producer_id(), again.topics().len()),
        (image.next_producer_id(), image.topics().len())
    );
    for topic in image.topics().iter() {
        let kafkas = &returned.topics[&*topic.name];
        assert_eq!((kafkas.id, kafkas.partitions.len()), (topic.id.0, topic.partitions.len()));
        assert!(
            topic
                .partitions
                .iter()
                .all(|(index, it)| kafkas.partitions[&index.0].leader_epoch > it.leader_epoch.0)
        );
    }
}

#[test]
fn kraft_gets_every_change_and_keeps_its_registrations() {
    let (old, plan) = (kraft_cluster(), Plan::new(&kraft_cluster()));
    let image = changed_image(&plan);
    let (returned, report) = through_kraft(&plan, &image);
    assert_eq!(report.refusals().chain(report.losses()).count(), 0, "{report}");
    assert_same(&image, &returned);
    assert_eq!((&returned.features, &returned.brokers), (&old.features, &old.brokers));
    assert!(returned.kraft_log().unwrap().epoch > old.kraft_log().unwrap().epoch);
}

#[test]
fn an_old_metadata_version_gets_only_what_it_can_read() {
    let mut cluster = kraft_cluster();
    cluster.features.insert("metadata.version".to_owned(), 7);
    let plan = Plan::new(&cluster);
    let snapshot = undo::kraft(&plan, &changed_image(&plan), (0, 0));
    assert_eq!(snapshot.report.unaccepted(&[]), ["delegation-tokens", "scram-credentials"]);
    let values = super::kraft::values(&snapshot.bytes.into());
    assert!(values.iter().filter(|value| value[1] == 3).all(|partition| partition[2] == 0));
    assert!(!values.iter().any(|value| matches!(value[1], 10 | 11)));
}

#[test]
fn what_kafka_cannot_take_over_is_refused() {
    let plan = Plan::new(&kraft_cluster());
    let mut image = plan.image();
    let unclean = PartitionChangeRecord {
        topic_id: image.topic("orders").unwrap().id.0,
        replicas: Some(vec![1, 9]),
        last_known_elr: Some(vec![1]),
        ..Default::default()
    };
    image.apply(
        &RegisterBrokerRecord {
            broker_id: 9,
            ..Default::default()
        }
        .into(),
    );
    image.apply(&unclean.into());
    assert_eq!(
        names(&undo::kraft(&plan, &image, (0, 0)).report, Severity::Refused),
        ["unclean-recovery", "new-brokers"]
    );
    assert_eq!(
        names(&undo::kraft(&plan, &ClusterImage::default(), (0, 0)).report, Severity::Refused),
        ["cluster"]
    );
}

#[test]
fn zookeeper_gets_every_change_even_if_the_writes_are_interrupted() {
    let plan = Plan::new(&zookeeper_cluster(""));
    let image = changed_image(&plan);
    let start = nodes(&format!("{NODES}/kafka/admin/delete_topics/new"));
    let all = undo::zookeeper(&plan, &image, &start, &chrooted());
    assert_eq!(all.report.refusals().chain(all.report.losses()).count(), 0, "{}", all.report);
    for done in 0..=all.writes.len() {
        let mut nodes = start.clone();
        apply(&mut nodes, &all.writes[..done]);
        let rest = undo::zookeeper(&plan, &image, &nodes, &chrooted()).writes;
        assert_eq!(rest, all.writes[done..]);
        apply(&mut nodes, &rest);
        assert_same(&image, &zookeeper::read(&nodes, &chrooted()).unwrap());
    }
}

#[test]
fn translated_settings_are_kafkas_again_and_dohles_own_are_named() {
    let mut cluster = kraft_cluster();
    let (orders, old) = (
        ConfigResource::Topic("orders".to_owned()),
        properties(&[("segment.bytes", "14"), ("flush.ms", "5")]),
    );
    cluster.configs.insert(orders.clone(), old.clone());
    let plan = Plan::new(&cluster);
    let mut image = plan.image();
    image.apply(&config("orders", "strict.validation", Some("false")));
    let (returned, report) = through_kraft(&plan, &image);
    assert_eq!(returned.configs[&orders], old);
    assert_eq!(names(&report, Severity::Lost), ["new-configs"]);
}

#[test]
fn nothing_stays_of_an_abandoned_return_to_zookeeper() {
    let (plan, mut nodes) = (Plan::new(&zookeeper_cluster("")), nodes(NODES));
    for image in [changed_image(&plan), plan.image()] {
        let writes = undo::zookeeper(&plan, &image, &nodes, &chrooted()).writes;
        apply(&mut nodes, &writes);
    }
    let (again, adopted) = (Plan::new(&zookeeper::read(&nodes, &chrooted()).unwrap()).image(), plan.image());
    assert_eq!(
        (again.acls(), again.scram(), again.quotas()),
        (adopted.acls(), adopted.scram(), adopted.quotas())
    );
    assert_eq!(
        (again.configs(), again.delegation_tokens()),
        (adopted.configs(), adopted.delegation_tokens())
    );
    assert_eq!(again.next_producer_id().0, 3000);
}

#[test]
fn a_later_image_gives_a_later_snapshot() {
    let plan = Plan::new(&kraft_cluster());
    let id = |last| kraft::snapshot_id(&undo::kraft(&plan, &plan.image(), last).file_name).unwrap();
    let (end, epoch) = id((2, 50));
    assert_eq!([id((2, 51)), id((3, 40))], [(end + 1, epoch), (end - 10, epoch + 1)]);
}

#[test]
fn a_cluster_with_a_tiered_topic_is_refused() {
    let plan = Plan::new(&kraft_cluster());
    let mut image = plan.image();
    image.apply(&config("orders", "remote.storage.enable", Some("true")));
    assert_eq!(
        names(&undo::kraft(&plan, &image, (0, 0)).report, Severity::Refused),
        ["tiered-storage"]
    );
}

#[test]
fn the_positions_of_share_groups_are_a_loss_before_kafka_4_1() {
    let mut cluster = kraft_cluster();
    let topic = cluster.topics.remove("orders").unwrap();
    cluster.topics.insert("__share_group_state".to_owned(), topic);
    let mut plan = Plan::new(&cluster);
    for (release, lost) in [(25, &["share-groups"][..]), (26, &[])] {
        plan.release = release;
        assert_eq!(names(&undo::kraft(&plan, &plan.image(), (2, 2)).report, Severity::Lost), lost);
    }
}

#[test]
fn the_return_names_the_default_minimum_that_kafka_lacks() {
    let plan = Plan::new(&kraft_cluster());
    let mut image = plan.image();
    let is_named = |image: &ClusterImage| names(&undo::kraft(&plan, image, (2, 2)).report, Severity::Changed).contains(&"defaults");
    assert!(!is_named(&image));
    let topic = TopicRecord {
        name: "new".to_owned(),
        topic_id: Uuid::from_u128(1000),
        raises_min_isr: true,
        ..Default::default()
    };
    let partition = PartitionRecord {
        topic_id: topic.topic_id,
        replicas: vec![1, 2, 3],
        isr: vec![1],
        leader: 1,
        ..Default::default()
    };
    image.apply(&topic.into());
    image.apply(&partition.into());
    assert!(is_named(&image));
}
