//! The topic policy.

use dohle_protocol::messages::alter_configs::{AlterConfigsResource, AlterableConfig};
use dohle_protocol::messages::broker_heartbeat::StaticConfigs;
use dohle_protocol::messages::incremental_alter_configs::{APPEND, DELETE, SET};

use super::log_starts::propose;
use super::partitions::{grow, to};
use super::reassignments::reassign;
use super::*;
use crate::config::policy::{MAX_PARTITIONS, MIN_INSYNC_REPLICAS, MIN_REPLICATION_FACTOR, NAME_PATTERN, POLICY_KEYS, PROTECTED};
use crate::config::resource::ConfigResource;
use crate::topic_name;

const TOPIC: i8 = ConfigResource::TOPIC;
const BROKER: i8 = ConfigResource::BROKER;

type Outcome = (ErrorCode, String);

fn cluster() -> Cluster {
    let mut cluster = Cluster::of(3);
    cluster.controller.broker_keys = POLICY_KEYS.to_vec();
    cluster
}

fn set(cluster: &mut Cluster, (kind, name): (i8, &str), key: &str, value: &str) -> Outcome {
    cluster.set_config(kind, name, &[(key, SET, Some(value))])
}

fn set_default(cluster: &mut Cluster, key: &str, value: &str) -> Outcome {
    set(cluster, (BROKER, ""), key, value)
}

fn create(cluster: &mut Cluster, topic: CreatableTopic) -> Outcome {
    let result = cluster.create(topic);
    (ErrorCode::from_code(result.error_code), result.error_message.unwrap_or_default())
}

fn delete(cluster: &mut Cluster, name: &str) -> Outcome {
    let request = DeleteTopicsRequest {
        topic_names: vec![name.to_owned()],
        ..Default::default()
    };
    let ControllerReply::DeleteTopics(mut response) = cluster.ask(ControllerRequest::DeleteTopics(request)) else {
        unreachable!()
    };
    let result = response.responses.remove(0);
    (ErrorCode::from_code(result.error_code), result.error_message.unwrap_or_default())
}

/// AlterConfigs with one key.
fn replace(cluster: &mut Cluster, (resource_type, name): (i8, &str), key: &str, value: &str) -> Outcome {
    let resource = AlterConfigsResource {
        resource_type,
        resource_name: name.to_owned(),
        configs: vec![AlterableConfig {
            name: key.to_owned(),
            value: Some(value.to_owned()),
            ..Default::default()
        }],
        ..Default::default()
    };
    let request = AlterConfigsRequest {
        resources: vec![resource],
        ..Default::default()
    };
    let ControllerReply::AlterConfigs(mut response) = cluster.ask(ControllerRequest::AlterConfigs(request)) else {
        unreachable!()
    };
    let result = response.responses.remove(0);
    (ErrorCode::from_code(result.error_code), result.error_message.unwrap_or_default())
}

#[track_caller]
fn accepted((code, message): Outcome) {
    assert_eq!((code, message), (ErrorCode::None, String::new()));
}

#[track_caller]
fn refused((code, message): Outcome, rule: &str) {
    assert_eq!((code, message.contains(rule)), (ErrorCode::PolicyViolation, true), "{message}");
}

#[test]
fn new_topics_follow_the_rules_and_the_nodes_own_topics_need_not() {
    let mut cluster = cluster();
    for (rule, value) in [(MIN_REPLICATION_FACTOR, "3"), (MAX_PARTITIONS, "4"), (NAME_PATTERN, "team-[a-z]+")] {
        accepted(set_default(&mut cluster, rule, value));
    }
    refused(create(&mut cluster, topic("team-a", 4, 2)), MIN_REPLICATION_FACTOR);
    accepted(create(&mut cluster, topic("team-b", -1, -1)));
    let assigned = with_replicas(topic("team-a", -1, -1), &[(0, &[1, 2])]);
    refused(create(&mut cluster, assigned), MIN_REPLICATION_FACTOR);
    refused(create(&mut cluster, topic("team-a", 5, 3)), MAX_PARTITIONS);
    refused(create(&mut cluster, topic("team-a1", 4, 3)), NAME_PATTERN);
    accepted(create(&mut cluster, topic("team-a", 3, 3)));
    refused(grow(&mut cluster, vec![to("team-a", 5, None)], false).remove(0), MAX_PARTITIONS);
    accepted(grow(&mut cluster, vec![to("team-a", 4, None)], false).remove(0));
    for name in topic_name::INTERNAL.into_iter().chain([topic_name::SCHEMAS]) {
        accepted(create(&mut cluster, topic(name, 50, 1)));
    }
}

#[test]
fn a_reassignment_cannot_make_the_replication_factor_worse() {
    let mut cluster = cluster();
    cluster.on_replicas(&[1, 2]);
    accepted(set_default(&mut cluster, MIN_REPLICATION_FACTOR, "3"));
    refused(reassign(&mut cluster, Some(&[1])), MIN_REPLICATION_FACTOR);
    accepted(reassign(&mut cluster, Some(&[1, 3])));
    accepted(reassign(&mut cluster, None));
}

#[test]
fn min_insync_replicas_cannot_be_lowered_in_any_way() {
    const KEY: &str = "min.insync.replicas";
    let mut cluster = cluster();
    cluster.topic("old", 1, 3);
    accepted(set_default(&mut cluster, MIN_INSYNC_REPLICAS, "2"));
    let safe = |factor| with_configs(topic("t", 1, factor), &[(KEY, Some("2"))]);
    refused(create(&mut cluster, topic("t", 1, 2)), MIN_INSYNC_REPLICAS);
    refused(create(&mut cluster, safe(1)), MIN_INSYNC_REPLICAS);
    accepted(create(&mut cluster, safe(2)));
    refused(set(&mut cluster, (TOPIC, "t"), KEY, "1"), MIN_INSYNC_REPLICAS);
    refused(cluster.set_config(TOPIC, "t", &[(KEY, DELETE, None)]), MIN_INSYNC_REPLICAS);
    refused(replace(&mut cluster, (TOPIC, "t"), "segment.ms", "1000"), MIN_INSYNC_REPLICAS);
    accepted(set(&mut cluster, (TOPIC, "old"), "segment.ms", "1000"));
    accepted(set_default(&mut cluster, KEY, "2"));
    accepted(cluster.set_config(TOPIC, "t", &[(KEY, DELETE, None)]));
    refused(set_default(&mut cluster, KEY, "1"), MIN_INSYNC_REPLICAS);
    refused(cluster.set_config(BROKER, "", &[(KEY, DELETE, None)]), MIN_INSYNC_REPLICAS);
}

#[test]
fn the_default_minimum_meets_the_policy_and_cannot_be_lowered() {
    const KEY: &str = "min.insync.replicas";
    let mut cluster = cluster();
    accepted(set_default(&mut cluster, MIN_INSYNC_REPLICAS, "2"));
    accepted(create(&mut cluster, topic("t", -1, -1)));
    refused(set(&mut cluster, (TOPIC, "t"), KEY, "1"), MIN_INSYNC_REPLICAS);
    refused(set_default(&mut cluster, KEY, "1"), MIN_INSYNC_REPLICAS);
    refused(reassign(&mut cluster, Some(&[1, 2])), MIN_INSYNC_REPLICAS);
    accepted(set(&mut cluster, (TOPIC, "t"), KEY, "2"));
    accepted(reassign(&mut cluster, Some(&[1, 2])));
}

#[test]
fn a_protected_topic_retains_its_records_until_the_protection_is_lifted() {
    let mut cluster = cluster();
    accepted(create(
        &mut cluster,
        with_configs(topic("pay-in", 1, 1), &[("retention.ms", Some("-1"))]),
    ));
    accepted(create(
        &mut cluster,
        with_configs(topic("state", 1, 1), &[("cleanup.policy", Some("compact"))]),
    ));
    cluster.topic("state2", 1, 1);
    accepted(set_default(&mut cluster, PROTECTED, "state, pay-*"));
    refused(delete(&mut cluster, "pay-in"), "remove pay-* from policy.topic.protected");
    for (name, key, operation, value) in [
        ("pay-in", "retention.ms", SET, "9000000000"),
        ("pay-in", "retention.ms", DELETE, ""),
        ("pay-in", "retention.bytes", SET, "9000000000"),
        ("pay-in", "cleanup.policy", APPEND, "compact"),
        ("state", "cleanup.policy", DELETE, ""),
        ("state", "cleanup.policy", APPEND, "delete"),
        ("state", "delete.retention.ms", SET, "0"),
    ] {
        refused(cluster.set_config(TOPIC, name, &[(key, operation, Some(value))]), key);
    }
    refused(replace(&mut cluster, (TOPIC, "pay-in"), "segment.ms", "1000"), PROTECTED);
    accepted(set(&mut cluster, (TOPIC, "pay-in"), "segment.ms", "1000"));
    accepted(set(&mut cluster, (TOPIC, "state"), "retention.ms", "1"));
    accepted(delete(&mut cluster, "state2"));
    accepted(set_default(&mut cluster, PROTECTED, "state"));
    accepted(delete(&mut cluster, "pay-in"));
}

#[test]
fn a_broker_default_cannot_shorten_a_protected_topic() {
    let mut cluster = cluster();
    cluster.topic("t", 1, 3);
    accepted(set_default(&mut cluster, PROTECTED, "t"));
    refused(set_default(&mut cluster, "log.retention.ms", "1000"), "Topic 't' is protected");
    refused(set(&mut cluster, (BROKER, "2"), "log.retention.bytes", "1000"), PROTECTED);
    let both = [(PROTECTED, DELETE, None), ("log.retention.ms", SET, Some("1000"))];
    refused(cluster.set_config(BROKER, "", &both), PROTECTED);
    refused(
        replace(&mut cluster, (BROKER, ""), "log.retention.ms", "-1"),
        "would remove policy.topic.protected",
    );
    accepted(set_default(&mut cluster, "log.retention.ms", "-1"));
    refused(cluster.set_config(BROKER, "", &[("log.retention.ms", DELETE, None)]), PROTECTED);
    accepted(set(&mut cluster, (TOPIC, "t"), "retention.ms", "-1"));
    accepted(set_default(&mut cluster, "log.retention.ms", "1000"));
}

fn report_file(cluster: &mut Cluster, id: i32, key: &str, value: &str) {
    let mut heartbeat = BrokerHeartbeatRequest {
        broker_id: id,
        broker_epoch: cluster.epoch(id),
        current_metadata_offset: cluster.offset(),
        ..Default::default()
    };
    let file = BTreeMap::from([(key.to_owned(), value.to_owned())]);
    StaticConfigs::attach(
        &mut heartbeat.unknown_tagged_fields,
        &crate::controller::broker_files::REPORTED_KEYS,
        &file,
    );
    cluster.beat_with(heartbeat).unwrap();
}

#[test]
fn a_new_topic_is_checked_against_the_files_of_the_brokers() {
    let mut cluster = cluster();
    accepted(set_default(&mut cluster, MIN_INSYNC_REPLICAS, "2"));
    for id in 1..=3 {
        refused(create(&mut cluster, topic("t", 1, 2)), MIN_INSYNC_REPLICAS);
        report_file(&mut cluster, id, "min.insync.replicas", "2");
    }
    accepted(create(&mut cluster, topic("t", 1, 2)));
}

#[test]
fn a_retention_override_is_removed_only_if_the_default_is_known() {
    let mut cluster = cluster();
    let overrides = [("retention.ms", Some("1000")), ("retention.bytes", Some("1000"))];
    accepted(create(&mut cluster, with_configs(topic("t", 1, 3), &overrides)));
    accepted(set_default(&mut cluster, PROTECTED, "t"));
    let remove = |cluster: &mut Cluster, key: &str| cluster.set_config(TOPIC, "t", &[(key, DELETE, None)]);
    refused(remove(&mut cluster, "retention.ms"), "no dynamic log.retention.ms");
    accepted(set_default(&mut cluster, "log.retention.ms", "2000"));
    accepted(remove(&mut cluster, "retention.ms"));
    for id in 1..=3 {
        report_file(&mut cluster, id, "log.retention.bytes", "2000");
    }
    accepted(remove(&mut cluster, "retention.bytes"));
}

#[test]
fn the_retention_in_a_brokers_file_counts() {
    let mut cluster = cluster();
    cluster.topic("t", 1, 3);
    accepted(set_default(&mut cluster, PROTECTED, "t"));
    report_file(&mut cluster, 2, "log.retention.hours", "1000");
    refused(set(&mut cluster, (TOPIC, "t"), "retention.ms", "3599999999"), PROTECTED);
    accepted(set(&mut cluster, (TOPIC, "t"), "retention.ms", "3600000000"));
}

#[test]
fn a_rule_must_be_valid_for_all_brokers() {
    let mut cluster = cluster();
    assert_eq!(set_default(&mut cluster, NAME_PATTERN, "(").0, ErrorCode::InvalidConfig);
    assert_eq!(set_default(&mut cluster, PROTECTED, "a,*b").0, ErrorCode::InvalidConfig);
    assert_eq!(set(&mut cluster, (BROKER, "1"), PROTECTED, "a").0, ErrorCode::InvalidConfig);
}

/// Topic `t` is protected, and has its only partition on these brokers. Broker 3 retains records for an hour.
fn with_different_defaults(replicas: &[i32]) -> Cluster {
    let mut cluster = cluster();
    cluster.on_replicas(replicas);
    accepted(set_default(&mut cluster, PROTECTED, "t"));
    report_file(&mut cluster, 3, "log.retention.hours", "1");
    cluster
}

fn overrides(cluster: &Cluster) -> String {
    let pairs = cluster.image.topic_config("t").iter().map(|(key, value)| format!("{key}={value}"));
    Vec::from_iter(pairs).join(" ")
}

#[test]
fn a_protected_topic_takes_its_retention_along_when_it_moves() {
    for (file, expected) in [
        (("log.retention.hours", "-1"), "retention.ms=-1"),
        (("log.retention.hours", "2"), "retention.ms=7200000"),
        (("log.cleanup.policy", "compact"), "cleanup.policy=compact"),
        (("log.retention.hours", "1"), ""),
        (("log.retention.ms", "1"), ""),
    ] {
        let mut cluster = with_different_defaults(&[2]);
        report_file(&mut cluster, 2, file.0, file.1);
        accepted(reassign(&mut cluster, Some(&[3])));
        assert_eq!(overrides(&cluster), expected, "{file:?}");
    }
}

#[test]
fn a_leader_does_not_delete_what_another_replica_of_a_protected_topic_retains() {
    let mut cluster = with_different_defaults(&[3, 2]);
    assert_eq!(propose(&mut cluster, 3, 0, 10), 0, "the file of broker 2 is unknown");
    report_file(&mut cluster, 2, "log.retention.hours", "1");
    assert_eq!((propose(&mut cluster, 3, 0, 10), overrides(&cluster)), (10, String::new()));
    report_file(&mut cluster, 2, "log.retention.hours", "2");
    assert_eq!(
        (propose(&mut cluster, 3, 0, 20), overrides(&cluster)),
        (10, "retention.ms=7200000".to_owned())
    );
    assert_eq!(propose(&mut cluster, 3, 0, 15), 15, "its own retention goes on");
}

#[test]
fn an_override_needs_no_file_of_another_replica() {
    let mut cluster = with_different_defaults(&[3, 2]);
    accepted(set(&mut cluster, (TOPIC, "t"), "retention.ms", "999999999999"));
    assert_eq!(propose(&mut cluster, 3, 0, 10), 10);
}

#[test]
fn a_prefix_lets_streams_purge_its_topics_and_a_full_name_does_not() {
    let mut cluster = cluster();
    accepted(set_default(&mut cluster, PROTECTED, "*,b-repartition"));
    let policy = crate::config::policy::TopicPolicy::of(&cluster.image);
    let topics = ["a", "a-repartition", "b-repartition", topic_name::CONSUMER_OFFSETS];
    assert_eq!(topics.map(|topic| policy.keeps_records(topic)), [true, false, true, false]);
}

#[test]
fn proposals_that_were_chosen_before_the_override_are_refused() {
    use crate::controller::log_starts::{LogStartProposal, request};
    const HOUR_MS: i64 = 3_600_000;
    let mut cluster = with_different_defaults(&[3, 2]);
    report_file(&mut cluster, 2, "log.retention.hours", "2");
    let id = cluster.image.topic("t").unwrap().id;
    let mut send = |retention_ms, retention_bytes| {
        let starts = [10, 20].map(|offset| LogStartProposal {
            topic_id: id.0,
            offset,
            retention_ms,
            retention_bytes,
            ..Default::default()
        });
        let request = request(BrokerId(3), cluster.epoch(3), starts.to_vec()).unwrap();
        cluster.ask(ControllerRequest::AlterPartition(request));
        cluster.image.log_starts().get(id, PartitionIndex(0)).0
    };
    assert_eq!(send(HOUR_MS, -1), 0, "in the batch that causes the override");
    assert_eq!(send(HOUR_MS, -1), 0, "in a later one");
    assert_eq!(send(2 * HOUR_MS, 1000), 0, "the size is not limited");
    assert_eq!(send(2 * HOUR_MS, -1), 20);
}
