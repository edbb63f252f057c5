//! Copies each group's members, their partitions and the committed offsets, for diagnosing rebalances and lag.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use dohle_protocol::group_observations::{AssignedTopic, GroupMember};

use crate::cluster::ClusterView;
use crate::context::MemoryState;
use crate::event::{MemberInfo, shortened};
use crate::group::{Group, GroupState};
use crate::limits;
use crate::modern::GroupType;
use crate::persisted::{PersistedGroup, PersistedState};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupSnapshot {
    pub id: String,
    pub group_type: GroupType,
    pub state: GroupState,
    /// Whether the members are the threads of a Kafka Streams application, under either protocol.
    pub is_streams: bool,
    pub members: Vec<MemberInfo>,
    /// The number of members without a partition, if the group is stable.
    pub idle_members: usize,
    /// The group's offset and owner for each partition, sorted by topic and partition. With members, only subscribed topics are listed.
    /// If the group has had members, a topic in which it has offsets is listed with all its partitions.
    pub positions: Vec<Position>,
    /// The topics in which the group has offsets, but to which no member subscribes.
    pub left_topics: Vec<String>,
    /// A topic of which no member of a stable classic group has a partition, and the index of a member that subscribes to it.
    pub unassigned_topic: Option<(String, usize)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Position {
    pub topic: String,
    pub partition: i32,
    /// The committed offset, or the start offset of a share partition; -1 if there is none.
    pub offset: i64,
    /// The number of records from `offset` on that a share group has acknowledged or archived.
    pub settled: i64,
    /// When `offset` was last committed, by the monotonic clock; -1 if that is unknown.
    pub commit_ms: i64,
    /// The index in [`GroupSnapshot::members`] of a member that is assigned the partition.
    pub owner: Option<usize>,
    /// When the partition was added to its existing topic, if the broker remembers that.
    pub added_ms: Option<i64>,
}

/// A member, and the topic and index of each of its partitions.
pub(crate) type Holder = (MemberInfo, Vec<(String, i32)>);

/// What a member has asked for.
#[derive(Debug, Clone, Default)]
pub(crate) struct Subscription {
    pub(crate) assignors: Vec<String>,
    pub(crate) topics: Vec<String>,
    pub(crate) regex: Option<String>,
}

/// Copies the first few of the names that a client has chosen, cut to a fixed length.
pub(crate) fn first_names<'a>(names: impl Iterator<Item = &'a str>) -> Vec<String> {
    names.take(limits::REPORTED_NAMES_MAX).map(shortened).collect()
}

/// The first members of a group. Their topics are not yet filtered by what the caller may describe.
pub(crate) fn members(id: &str, group: &PersistedGroup, memory: &MemoryState, cluster: &dyn ClusterView) -> Vec<GroupMember> {
    let count = limits::REPORTED_MEMBERS_MAX;
    let (holders, subscriptions) = match (group.metadata.modern(), memory.groups.get(id)) {
        (Some(modern), _) => (modern.holders(id, memory, cluster), modern.subscriptions(id, memory, count)),
        (None, Some(classic)) => (classic.holders(cluster), classic.member_subscriptions().take(count).collect()),
        (None, None) => return Vec::new(),
    };
    let member = |((member, mut partitions), subscription): (Holder, Subscription)| {
        partitions.sort_unstable();
        let assigned = partitions.chunk_by(|one, next| one.0 == next.0).map(|of_topic| AssignedTopic {
            topic: of_topic[0].0.clone(),
            partition_count: of_topic.len() as i32,
            ..AssignedTopic::default()
        });
        GroupMember {
            member_id: member.id,
            instance_id: member.instance_id,
            client_id: member.client_id,
            host: member.host,
            assignors: subscription.assignors,
            subscribed_topics: subscription.topics,
            subscribed_regex: subscription.regex,
            assigned_topics: assigned.collect(),
            ..GroupMember::default()
        }
    };
    holders.into_iter().zip(subscriptions).map(member).collect()
}

/// Finds a subscribed topic that the group's leader has left out. Some clients assign only the topics of the leader's own subscription.
fn unassigned_topic(
    group: &Group,
    subscribed: &BTreeSet<String>,
    positions: &[Position],
    cluster: &dyn ClusterView,
) -> Option<(String, usize)> {
    let owned = positions.iter().filter(|position| position.owner.is_some());
    let assigned = BTreeSet::from_iter(owned.map(|position| position.topic.as_str()));
    // Without any known partition, the assignments may have a format of their own.
    assigned.first()?;
    let is_left_out = |topic: &&String| !assigned.contains(topic.as_str()) && cluster.topic(topic).is_some();
    let topic = subscribed.iter().find(is_left_out)?;
    let member = group.member_subscriptions().position(|it| it.topics.contains(topic))?;
    Some((topic.clone(), member))
}

/// The groups whose ids follow `after`, up to about `items_max` groups, members and partitions.
pub(crate) fn page(
    persisted: &PersistedState,
    memory: &MemoryState,
    cluster: &dyn ClusterView,
    after: Option<&str>,
    items_max: usize,
) -> Vec<GroupSnapshot> {
    let start = after.map_or(Bound::Unbounded, Bound::Excluded);
    let mut snapshots = Vec::new();
    let mut items = 0;
    for (id, group) in persisted.groups.range::<str, _>((start, Bound::Unbounded)) {
        if items >= items_max {
            break;
        }
        let snapshot = of_group(id, group, memory, cluster);
        items += snapshot.items();
        snapshots.push(snapshot);
    }
    snapshots
}

impl GroupSnapshot {
    /// A measure of the work of sampling the group's lag: one for the group, plus its members and partitions.
    pub fn items(&self) -> usize {
        1 + self.members.len() + self.positions.len()
    }
}

pub(crate) fn of_group(id: &str, group: &PersistedGroup, memory: &MemoryState, cluster: &dyn ClusterView) -> GroupSnapshot {
    let modern = group.metadata.modern();
    let classic = memory.groups.get(id).filter(|_| modern.is_none());
    let holders = match (modern, classic) {
        (Some(modern), _) => modern.holders(id, memory, cluster),
        (None, Some(classic)) => classic.holders(cluster),
        (None, None) => Vec::new(),
    };
    let classic_topics = classic.and_then(|classic| classic.subscribed_topics());
    let is_consumed = |topic: &str| match modern {
        _ if holders.is_empty() => true,
        Some(modern) => modern.is_subscribed(id, memory, topic),
        None => classic_topics.as_ref().is_none_or(|topics| topics.contains(topic)),
    };
    let mut positions: BTreeMap<(&str, i32), Position> = BTreeMap::new();
    let (consumed, left): (Vec<_>, Vec<_>) = group.offsets.iter().partition(|(topic, _)| is_consumed(topic));
    for (topic, partitions) in consumed {
        let count = cluster
            .topic(topic)
            .filter(|_| group.has_had_members())
            .map_or(0, |it| it.partitions);
        for partition in (0..count).filter(|index| !partitions.contains_key(index)) {
            positions.insert((topic, partition), Position::unread(topic, partition));
        }
        for (partition, committed) in partitions {
            let position = Position {
                offset: committed.offset.max(-1),
                commit_ms: committed.commit_timestamp_ms.saturating_sub(memory.wall_clock_offset_ms),
                ..Position::unread(topic, *partition)
            };
            positions.insert((topic, *partition), position);
        }
    }
    for (topic, partition) in modern.map(|modern| modern.share_partitions(cluster)).unwrap_or_default() {
        positions.insert((topic, partition), Position::unread(topic, partition));
    }
    for (owner, (_, partitions)) in holders.iter().enumerate() {
        for (topic, partition) in partitions {
            let position = positions.entry((topic, *partition));
            position.or_insert_with(|| Position::unread(topic, *partition)).owner = Some(owner);
        }
    }
    let positions: Vec<Position> = positions.into_values().collect();
    let state = memory.status(id, group).state;
    let is_stable = state == GroupState::Stable;
    let idle = holders.iter().filter(|(_, partitions)| partitions.is_empty()).count();
    let group_type = group.metadata.group_type();
    let stable_classic = classic.zip(classic_topics.as_ref()).filter(|_| is_stable);
    GroupSnapshot {
        unassigned_topic: stable_classic.and_then(|(classic, topics)| unassigned_topic(classic, topics, &positions, cluster)),
        id: id.to_owned(),
        group_type,
        state,
        left_topics: left.into_iter().map(|(topic, _)| topic.clone()).collect(),
        is_streams: group_type == GroupType::Streams || classic.is_some_and(|classic| classic.protocol.as_deref() == Some("stream")),
        // The members of other protocols, such as Connect's workers, have no partitions at all.
        idle_members: if is_stable && idle < holders.len() { idle } else { 0 },
        members: holders.into_iter().map(|(member, _)| member).collect(),
        positions,
    }
}

impl Position {
    pub fn unread(topic: &str, partition: i32) -> Position {
        Position {
            topic: topic.to_owned(),
            partition,
            offset: -1,
            settled: 0,
            commit_ms: -1,
            owner: None,
            added_ms: None,
        }
    }
}
