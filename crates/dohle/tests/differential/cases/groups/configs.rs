//! The configurations of groups and of client metrics subscriptions.

use super::script::Script;
use crate::differential::cases::Definition;
use crate::differential::peer::Peer;
use dohle_protocol::ApiKey;
use dohle_protocol::messages::alter_configs as legacy;
use dohle_protocol::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse};
use dohle_protocol::messages::incremental_alter_configs::{
    APPEND, AlterConfigsResource, AlterableConfig, DELETE, IncrementalAlterConfigsRequest, SET,
};
use dohle_protocol::messages::list_config_resources::ListConfigResourcesRequest;

const CLIENT_METRICS: i8 = 16;
const GROUP: i8 = 32;
const DEFAULT_SOURCE: i8 = 5;
const ALTER: ApiKey = ApiKey::IncrementalAlterConfigs;

pub(super) const CASES: &[Definition] = &[
    ("configs-of-groups", ALTER, alter_group),
    ("configs-of-groups-described", ApiKey::DescribeConfigs, describe_group),
    ("configs-of-kafka-4.4", ALTER, alter_newer_keys),
    ("configs-of-client-metrics", ALTER, alter_client_metrics),
    ("configs-replaced", ApiKey::AlterConfigs, replace),
];

/// Each key with values that are valid, out of bounds and malformed.
const GROUP_VALUES: &[(&str, &[&str])] = &[
    ("consumer.session.timeout.ms", &["50000", "44999", "60001", "soon", ""]),
    ("consumer.heartbeat.interval.ms", &["15000", "99", "15001", "0"]),
    ("consumer.assignment.interval.ms", &["15000", "-1", "15001"]),
    ("share.session.timeout.ms", &["60000", "44999", "60001"]),
    ("share.heartbeat.interval.ms", &[" 200 ", "99", "15001"]),
    ("share.assignment.interval.ms", &["0", "15001"]),
    ("share.record.lock.duration.ms", &["1000", "999", "60001"]),
    ("share.delivery.count.limit", &["10", "1", "11"]),
    ("share.partition.max.record.locks", &["100", "99", "4001"]),
    ("share.isolation.level", &["read_committed", "READ_COMMITTED", "none"]),
    ("share.renew.acknowledge.enable", &["FALSE", "no"]),
    (
        "share.auto.offset.reset",
        &[
            "earliest",
            "EARLIEST",
            "none",
            "by_duration",
            "by_duration:",
            "by_duration:-PT1H",
            "by_duration:1h",
            "by_duration:P1DT2.5S",
        ],
    ),
    ("no.such.key", &["1"]),
];

const NEWER_GROUP_VALUES: &[(&str, &[&str])] = &[
    ("streams.acceptable.recovery.lag", &["5000000000", "-1"]),
    ("streams.assignor.name", &["sticky", "other", ""]),
    ("streams.num.warmup.replicas", &["20", "21", "-1"]),
    ("streams.rack.aware.assignment.tags", &["", "zone,rack", "zone, zone", "zone,,rack"]),
    ("streams.task.offset.interval.ms", &["15000", "14999"]),
    ("errors.deadletterqueue.topic.name", &["", "dlq.jobs", "__jobs"]),
    ("errors.deadletterqueue.copy.record.enable", &["true", "yes"]),
];

const CLIENT_METRICS_VALUES: &[(&str, &[&str])] = &[
    ("interval.ms", &["100", "99", "3600001", "soon"]),
    ("metrics", &["*", "", "org.apache.kafka.producer., org.apache.kafka.consumer."]),
    (
        "match",
        &["client_id=a.*,client_software_name=b", "client_id", "colour=red", "client_id=("],
    ),
    ("no.such.key", &["1"]),
];

fn alter_request(resource: (i8, &str), key: &str, config_operation: i8, value: Option<&str>) -> IncrementalAlterConfigsRequest {
    let config = AlterableConfig {
        name: key.into(),
        config_operation,
        value: value.map(Into::into),
        ..Default::default()
    };
    IncrementalAlterConfigsRequest {
        resources: vec![AlterConfigsResource {
            resource_type: resource.0,
            resource_name: resource.1.into(),
            configs: vec![config],
            ..Default::default()
        }],
        ..Default::default()
    }
}

/// Sets keys of the script's group, and waits until they are in force.
pub(super) fn configure_group(script: &mut Script, settings: &[(&str, &str)]) {
    let group = script.group.clone();
    for (key, value) in settings {
        script.exchange(key, &alter_request((GROUP, &group), key, SET, Some(value)));
    }
    script.wait_for_metadata();
}

fn described(script: &mut Script, resource: (i8, &str)) -> Option<DescribeConfigsResponse> {
    script.call(&DescribeConfigsRequest {
        resources: vec![DescribeConfigsResource {
            resource_type: resource.0,
            resource_name: resource.1.into(),
            configuration_keys: None,
            ..Default::default()
        }],
        include_synonyms: true,
        ..Default::default()
    })
}

/// Records one line for each key of `values`; we have more keys than Kafka.
fn describe(script: &mut Script, resource: (i8, &str), values: &[(&str, &[&str])]) {
    let mut result = described(script, resource).expect("a response").results.remove(0);
    let mut configs = std::mem::take(&mut result.configs);
    // Our defaults for these are shorter.
    for config in &mut configs {
        if config.name.ends_with(".interval.ms") {
            config.synonyms.retain(|synonym| synonym.source != DEFAULT_SOURCE);
        }
    }
    script.record("describe", &Some(result));
    for (key, _) in values {
        script.record(key, &Some(configs.iter().find(|config| config.name == *key)));
    }
}

fn list(script: &mut Script, resource_type: i8) {
    let request = ListConfigResourcesRequest {
        resource_types: vec![resource_type],
        ..Default::default()
    };
    let mut response = script.peer().call(1, &request);
    if let Some(response) = &mut response {
        response.config_resources.retain(|resource| resource.resource_name == script.group);
    }
    script.record("list", &response);
}

fn set_each(script: &mut Script, resource: (i8, &str), values: &[(&str, &[&str])]) {
    for (key, values) in values {
        for value in *values {
            script.exchange(&format!("{key}={value}"), &alter_request(resource, key, SET, Some(value)));
        }
    }
    let (key, values) = values[0];
    script.exchange("null value", &alter_request(resource, key, SET, None));
    script.exchange("appends to a number", &alter_request(resource, key, APPEND, Some("1")));
    script.exchange("empty name", &alter_request((resource.0, ""), key, SET, Some(values[0])));
}

fn describe_and_delete(script: &mut Script, resource: (i8, &str), values: &[(&str, &[&str])]) {
    script.wait_for_metadata();
    describe(script, resource, values);
    list(script, resource.0);
    for (key, _) in values {
        script.exchange(&format!("deletes {key}"), &alter_request(resource, key, DELETE, None));
    }
    script.wait_for_metadata();
    describe(script, resource, values);
    list(script, resource.0);
    describe(script, (resource.0, ""), &[]);
}

fn alter_group(peer: &mut Peer, version: i16) -> String {
    let mut script = Script::new(peer, "configs-of-groups", ALTER, version);
    let group = script.group.clone();
    set_each(&mut script, (GROUP, &group), GROUP_VALUES);
    describe_and_delete(&mut script, (GROUP, &group), GROUP_VALUES);
    script.end()
}

fn alter_newer_keys(peer: &mut Peer, version: i16) -> String {
    let mut script = Script::new(peer, "configs-of-kafka-4.4", ALTER, version);
    let group = script.group.clone();
    set_each(&mut script, (GROUP, &group), NEWER_GROUP_VALUES);
    script.end()
}

fn describe_group(peer: &mut Peer, version: i16) -> String {
    let mut script = Script::new(peer, "configs-of-groups-described", ApiKey::DescribeConfigs, version);
    let group = script.group.clone();
    describe(&mut script, (GROUP, &group), GROUP_VALUES);
    describe(&mut script, (CLIENT_METRICS, &group), CLIENT_METRICS_VALUES);
    script.end()
}

fn alter_client_metrics(peer: &mut Peer, version: i16) -> String {
    let mut script = Script::new(peer, "configs-of-client-metrics", ALTER, version);
    let name = script.group.clone();
    let resource = (CLIENT_METRICS, name.as_str());
    set_each(&mut script, resource, CLIENT_METRICS_VALUES);
    describe_and_delete(&mut script, resource, CLIENT_METRICS_VALUES);
    script.exchange("appends", &alter_request(resource, "metrics", APPEND, Some("custom.")));
    script.end()
}

/// AlterConfigs replaces all keys of a resource.
fn replace(peer: &mut Peer, version: i16) -> String {
    let mut script = Script::new(peer, "configs-replaced", ApiKey::AlterConfigs, version);
    let name = script.group.clone();
    let resources = [(GROUP, &GROUP_VALUES[..2]), (CLIENT_METRICS, &CLIENT_METRICS_VALUES[..2])];
    for (resource_type, values) in resources {
        for (key, values) in values {
            let config = legacy::AlterableConfig {
                name: (*key).into(),
                value: Some(values[0].into()),
                ..Default::default()
            };
            let request = legacy::AlterConfigsRequest {
                resources: vec![legacy::AlterConfigsResource {
                    resource_type,
                    resource_name: name.clone(),
                    configs: vec![config],
                    ..Default::default()
                }],
                ..Default::default()
            };
            script.exchange(key, &request);
        }
    }
    script.wait_for_metadata();
    for (resource_type, values) in resources {
        describe(&mut script, (resource_type, &name), values);
    }
    script.end()
}
