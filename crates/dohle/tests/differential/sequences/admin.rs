//! An administrator who creates, grows, configures, trims and deletes a few topics, manages users, and often gets it wrong.

mod configs;
mod partitions;
mod users;

use super::run::{Run, Topic};
use crate::differential::barrier::wait_for_metadata_with;
use crate::differential::cases::topic_id;
use dohle_protocol::ApiKey;
use dohle_protocol::messages::create_partitions::{CreatePartitionsAssignment, CreatePartitionsRequest, CreatePartitionsTopic};
use dohle_protocol::messages::create_topics::{CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use dohle_protocol::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use dohle_protocol::messages::describe_topic_partitions::{Cursor, DescribeTopicPartitionsRequest, TopicRequest};
use dohle_protocol::messages::metadata::{MetadataRequest, MetadataRequestTopic};

pub(super) const APIS: &[ApiKey] = &[
    ApiKey::CreateTopics,
    ApiKey::DeleteTopics,
    ApiKey::CreatePartitions,
    ApiKey::Metadata,
    ApiKey::DescribeTopicPartitions,
    ApiKey::AlterConfigs,
    ApiKey::IncrementalAlterConfigs,
    ApiKey::DescribeConfigs,
    ApiKey::DeleteRecords,
    ApiKey::ListOffsets,
    ApiKey::ElectLeaders,
    ApiKey::AlterPartitionReassignments,
    ApiKey::ListPartitionReassignments,
    ApiKey::AlterClientQuotas,
    ApiKey::DescribeClientQuotas,
    ApiKey::AlterUserScramCredentials,
    ApiKey::DescribeUserScramCredentials,
];

const STEPS: usize = 70;
const TIMEOUT_MS: i32 = 30_000;

pub(super) fn generate(run: &mut Run) {
    let barrier = run.create_topic("barrier", 1).name;
    run.create_topic("a", 2);
    for _ in 0..STEPS {
        let step: fn(&mut Run) = match run.below(120) {
            0..14 => create_topics,
            14..18 => delete_topics,
            18..24 => create_partitions,
            24..29 => configs::alter,
            29..42 => configs::alter_incrementally,
            42..45 => partitions::reassign,
            45..51 => users::alter_quotas,
            51..56 => users::alter_credentials,
            _ => {
                read_or_write(run);
                continue;
            }
        };
        step(run);
        wait_for_metadata_with(&mut run.peer, &barrier);
    }
}

/// Steps that leave the metadata as they are.
fn read_or_write(run: &mut Run) {
    match run.below(64) {
        0..11 => metadata(run),
        11..14 => describe_topic_partitions(run),
        14..24 => configs::describe(run),
        24..33 => partitions::produce(run),
        33..39 => partitions::delete_records(run),
        39..50 => partitions::list_offsets(run),
        50..53 => partitions::elect_leaders(run),
        53..55 => partitions::list_reassignments(run),
        55..61 => users::describe_quotas(run),
        _ => users::describe_credentials(run),
    }
}

/// One or two of the sequence's topics, which may not exist; now and then an invalid name.
fn some_names(run: &mut Run) -> Vec<String> {
    let suffixes = run.some_of(&["a", "b", "c"], 2);
    let mut names: Vec<_> = suffixes.iter().map(|suffix| format!("{}-{suffix}", run.name)).collect();
    if run.percent(6) {
        names.push(run.pick(&["", "no/slash"]).into());
    }
    names
}

/// The same for requests that change something: they may name a topic twice.
fn names_to_change(run: &mut Run) -> Vec<String> {
    let mut names = some_names(run);
    if run.percent(6) {
        names.push(names[0].clone());
    }
    names
}

fn some_brokers(run: &mut Run) -> Vec<i32> {
    run.mostly(vec![1], 25, &[vec![], vec![1, 1], vec![2], vec![-1]])
}

fn create_topics(run: &mut Run) {
    let mut request = CreateTopicsRequest {
        validate_only: run.percent(15),
        ..Default::default()
    };
    for name in names_to_change(run) {
        let mut topic = CreatableTopic {
            name,
            num_partitions: run.mostly(2, 40, &[1, 1, 3, -1, 0]),
            replication_factor: run.mostly(1, 20, &[-1, -1, 0, 2]),
            ..Default::default()
        };
        if run.percent(20) {
            (topic.num_partitions, topic.replication_factor) = run.mostly((-1, -1), 20, &[(1, -1), (-1, 1)]);
            for partition_index in run.pick(&[vec![0], vec![0, 1], vec![1, 0], vec![0, 0], vec![1]]) {
                topic.assignments.push(CreatableReplicaAssignment {
                    partition_index,
                    broker_ids: some_brokers(run),
                    ..Default::default()
                });
            }
        }
        if run.percent(40) {
            let config = |(name, value)| CreatableTopicConfig {
                name,
                value,
                ..Default::default()
            };
            topic.configs = configs::some_settings(run).into_iter().map(config).collect();
        }
        request.topics.push(topic);
    }
    let version = run.version(ApiKey::CreateTopics);
    run.exchange_with(version, &request, |response| {
        response.topics.sort_by_key(|topic| topic.name.clone());
        for configs in response.topics.iter_mut().flat_map(|topic| &mut topic.configs) {
            configs.retain(|config| configs::is_compared(&config.name));
            configs.sort_by_key(|config| config.name.clone());
            // Kafka repeats the spaces around a value.
            for value in configs.iter_mut().flat_map(|config| &mut config.value) {
                *value = value.trim().to_owned();
            }
        }
    });
}

fn delete_topics(run: &mut Run) {
    let version = run.version(ApiKey::DeleteTopics);
    let mut request = DeleteTopicsRequest {
        timeout_ms: TIMEOUT_MS,
        ..Default::default()
    };
    for name in names_to_change(run) {
        if version < 6 {
            request.topic_names.push(name);
            continue;
        }
        let (by_name, by_id) = run.pick(&[
            (true, false),
            (true, false),
            (false, true),
            (false, true),
            (true, true),
            (false, false),
        ]);
        let mut topic = DeleteTopicState::default();
        if by_id {
            topic.topic_id = topic_id(&mut run.peer, &name).unwrap_or(Topic::missing().id);
        }
        topic.name = by_name.then_some(name);
        request.topics.push(topic);
    }
    run.exchange_with(version, &request, |response| {
        response
            .responses
            .sort_by_key(|topic| (topic.name.clone(), topic.error_code, topic.topic_id.is_nil()));
    });
}

fn create_partitions(run: &mut Run) {
    let mut request = CreatePartitionsRequest {
        timeout_ms: TIMEOUT_MS,
        validate_only: run.percent(20),
        ..Default::default()
    };
    for name in names_to_change(run) {
        let assigned = run.mostly(None, 30, &[Some(0), Some(1), Some(1), Some(2)]);
        let count = run.pick(&[0, 2, 3, 3, 4]);
        let mut assignment = |_| CreatePartitionsAssignment {
            broker_ids: some_brokers(run),
            ..Default::default()
        };
        request.topics.push(CreatePartitionsTopic {
            name,
            count,
            assignments: assigned.map(|count| (0..count).map(&mut assignment).collect()),
            ..Default::default()
        });
    }
    let version = run.version(ApiKey::CreatePartitions);
    run.exchange_with(version, &request, |response| {
        response.results.sort_by_key(|topic| topic.name.clone())
    });
}

fn metadata(run: &mut Run) {
    let version = run.version(ApiKey::Metadata);
    let by_id = version >= 12 && run.percent(40);
    let mut topics = Vec::new();
    for name in some_names(run) {
        let mut topic = MetadataRequestTopic::default();
        if by_id {
            (topic.name, topic.topic_id) = (None, topic_id(&mut run.peer, &name).unwrap_or(Topic::missing().id));
        } else {
            topic.name = Some(name);
        }
        topics.push(topic);
    }
    let request = MetadataRequest {
        topics: Some(topics),
        allow_auto_topic_creation: version < 4 || run.percent(50),
        include_topic_authorized_operations: version >= 8 && run.percent(30),
        ..Default::default()
    };
    run.exchange_with(version, &request, |response| {
        response.topics.sort_by_key(|topic| topic.name.clone());
        for topic in &mut response.topics {
            topic.partitions.sort_by_key(|partition| partition.partition_index);
        }
    });
}

fn describe_topic_partitions(run: &mut Run) {
    let names = some_names(run);
    let cursor = Cursor {
        topic_name: run.mostly(names[0].clone(), 15, &[Topic::missing().name]),
        partition_index: run.pick(&[0, 1, 1, 5, -1]),
        ..Default::default()
    };
    let topics = names.into_iter().map(|name| TopicRequest {
        name,
        ..Default::default()
    });
    let request = DescribeTopicPartitionsRequest {
        topics: topics.collect(),
        response_partition_limit: run.pick(&[2000, 0, 1, 2, 3]),
        cursor: run.percent(40).then_some(cursor),
        ..Default::default()
    };
    run.exchange(0, &request);
}
