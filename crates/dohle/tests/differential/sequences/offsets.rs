//! Steps on the committed offsets of the sequence's group. The group and transaction sequences share them.

use super::run::{Run, Topic};
use dohle_protocol::ApiKey;
use dohle_protocol::messages::offset_commit::{OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use dohle_protocol::messages::offset_delete::{OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use dohle_protocol::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics, OffsetFetchResponse,
};
use dohle_protocol::messages::txn_offset_commit::{TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic};

/// Of every topic.
pub(super) const PARTITIONS: i32 = 2;

/// Who a request claims to be within a group.
#[derive(Clone)]
pub(super) struct Membership {
    pub(super) member_id: String,
    pub(super) instance_id: Option<String>,
    pub(super) generation: i32,
}

impl Membership {
    pub(super) const NONE: Membership = Membership {
        member_id: String::new(),
        instance_id: None,
        generation: -1,
    };
}

/// Some partitions of some topics; now and then one that does not exist.
pub(super) fn some_partitions(run: &mut Run, topics: &[Topic]) -> Vec<(Topic, Vec<i32>)> {
    let mut topics = run.some_of(topics, topics.len());
    if run.percent(5) {
        topics.insert(run.below(2), Topic::missing());
    }
    let partitions = |topic| {
        let mut indexes = run.some_of(&[0, 1], 2);
        if run.percent(5) {
            indexes.insert(run.below(2), run.pick(&[PARTITIONS, -1]));
        }
        (topic, indexes)
    };
    topics.into_iter().map(partitions).collect()
}

fn some_metadata(run: &mut Run) -> Option<String> {
    let text = run.pick(&[None, Some(""), Some("text")]).map(str::to_owned);
    run.mostly(text, 2, &[Some("x".repeat(4097))])
}

pub(super) fn commit(run: &mut Run, topics: &[Topic], member: Membership) {
    let version = run.version(ApiKey::OffsetCommit);
    let mut request = OffsetCommitRequest {
        group_id: run.name.clone(),
        generation_id_or_member_epoch: member.generation,
        member_id: member.member_id,
        group_instance_id: member.instance_id.filter(|_| version >= 7),
        retention_time_ms: run.pick(&[-1, 3_600_000]),
        ..Default::default()
    };
    for (topic, indexes) in some_partitions(run, topics) {
        let partition = |partition_index| OffsetCommitRequestPartition {
            partition_index,
            committed_offset: run.below(100) as i64 - 2,
            committed_leader_epoch: run.pick(&[-1, 0, 7]),
            committed_metadata: some_metadata(run),
            ..Default::default()
        };
        request.topics.push(OffsetCommitRequestTopic {
            name: topic.name,
            topic_id: topic.id,
            partitions: indexes.into_iter().map(partition).collect(),
            ..Default::default()
        });
    }
    run.exchange(version, &request);
}

pub(super) fn commit_in_transaction(
    run: &mut Run,
    version: i16,
    topics: &[Topic],
    (producer_id, producer_epoch): (i64, i16),
    member: Membership,
) {
    let mut request = TxnOffsetCommitRequest {
        transactional_id: run.name.clone(),
        group_id: run.name.clone(),
        producer_id,
        producer_epoch,
        generation_id_or_member_epoch: member.generation,
        member_id: member.member_id,
        group_instance_id: member.instance_id,
        ..Default::default()
    };
    for (topic, indexes) in some_partitions(run, topics) {
        let partition = |partition_index| TxnOffsetCommitRequestPartition {
            partition_index,
            committed_offset: run.below(100) as i64,
            committed_leader_epoch: run.pick(&[-1, 0]),
            committed_metadata: some_metadata(run),
            ..Default::default()
        };
        request.topics.push(TxnOffsetCommitRequestTopic {
            name: topic.name,
            topic_id: topic.id,
            partitions: indexes.into_iter().map(partition).collect(),
            ..Default::default()
        });
    }
    run.exchange(version, &request);
}

pub(super) fn fetch(run: &mut Run, topics: &[Topic]) {
    let version = run.version(ApiKey::OffsetFetch);
    let named = (version < 2 || run.percent(60)).then(|| some_partitions(run, topics));
    let wants_all = named.is_none();
    let mut request = OffsetFetchRequest {
        require_stable: version >= 7 && run.percent(70),
        ..Default::default()
    };
    if version >= 8 {
        let topic = |(topic, partition_indexes): (Topic, _)| OffsetFetchRequestTopics {
            name: topic.name,
            topic_id: topic.id,
            partition_indexes,
            ..Default::default()
        };
        request.groups.push(OffsetFetchRequestGroup {
            group_id: run.name.clone(),
            topics: named.map(|named| named.into_iter().map(topic).collect()),
            ..Default::default()
        });
    } else {
        let topic = |(topic, partition_indexes): (Topic, _)| OffsetFetchRequestTopic {
            name: topic.name,
            partition_indexes,
            ..Default::default()
        };
        request.group_id.clone_from(&run.name);
        request.topics = named.map(|named| named.into_iter().map(topic).collect());
    }
    run.exchange_with(version, &request, |response| {
        if wants_all {
            sort(response, topics);
        }
    });
}

/// Kafka lists all offsets of a group in the order of a hash table.
fn sort(response: &mut OffsetFetchResponse, topics: &[Topic]) {
    response.topics.sort_by_key(|topic| topic.name.clone());
    for topic in &mut response.topics {
        topic.partitions.sort_by_key(|partition| partition.partition_index);
    }
    for group in &mut response.groups {
        let position = |name: &str, id| topics.iter().position(|topic| topic.name == name || topic.id == id);
        group.topics.sort_by_key(|topic| position(&topic.name, topic.topic_id));
        for topic in &mut group.topics {
            topic.partitions.sort_by_key(|partition| partition.partition_index);
        }
    }
}

pub(super) fn delete(run: &mut Run, topics: &[Topic]) {
    let topic = |(topic, indexes): (Topic, Vec<i32>)| OffsetDeleteRequestTopic {
        name: topic.name,
        partitions: indexes
            .into_iter()
            .map(|partition_index| OffsetDeleteRequestPartition { partition_index })
            .collect(),
    };
    let request = OffsetDeleteRequest {
        group_id: run.name.clone(),
        topics: some_partitions(run, topics).into_iter().map(topic).collect(),
    };
    run.exchange(0, &request);
}
