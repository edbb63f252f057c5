//! The persisted state of groups and offsets. It changes only by replaying records, so a reload after a crash gives the same state.

use std::collections::BTreeMap;

use bytes::Bytes;
use dohle_protocol::coordinator_records::{GroupMetadataValue, GroupRecord, OffsetCommitValue};
use dohle_protocol::id::Offset;
use uuid::Uuid;

use crate::consumer_group::StoredConsumerGroup;
use crate::machine::{Origin, Producer};
use crate::modern::{GroupType, ModernGroup};
use crate::mutant::{Mutant, mutant_is};
use crate::offsets::pending::{OffsetKey, PendingOffsets};
use crate::share_group::ShareGroup;
use crate::streams_group::StreamsGroup;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedOffset {
    pub offset: i64,
    /// The leader epoch of the committed offset, or -1 if it is unknown.
    pub leader_epoch: i32,
    pub metadata: Box<str>,
    pub commit_timestamp_ms: i64,
    /// When the offset expires, or -1 if the configured retention applies.
    pub expire_timestamp_ms: i64,
    /// The offset of this commit's record in `__consumer_offsets`.
    pub record_offset: Offset,
    /// The topic's id. It is nil if unknown, as for all commits below `group.version` 1.
    pub topic_id: Uuid,
}

impl CommittedOffset {
    /// Whether the offset may belong to this topic id. False if it was committed for another topic of the same name.
    pub(crate) fn may_be_of(&self, topic_id: Uuid) -> bool {
        self.topic_id == topic_id || self.topic_id.is_nil() || topic_id.is_nil()
    }
}

/// A group's persisted state apart from its offsets. A record of another group type replaces it.
#[derive(Debug, Default, PartialEq)]
pub(crate) enum Metadata {
    /// The group only has offsets.
    #[default]
    Simple,
    Classic(GroupMetadataValue),
    Share(Box<ShareGroup>),
    Consumer(Box<StoredConsumerGroup>),
    Streams(Box<StreamsGroup>),
}

impl Metadata {
    pub(crate) fn classic(&self) -> Option<&GroupMetadataValue> {
        match self {
            Metadata::Classic(value) => Some(value),
            _ => None,
        }
    }

    pub(crate) fn modern(&self) -> Option<&dyn ModernGroup> {
        match self {
            Metadata::Simple | Metadata::Classic(_) => None,
            Metadata::Share(group) => Some(&**group),
            Metadata::Consumer(group) => Some(&**group),
            Metadata::Streams(group) => Some(&**group),
        }
    }

    pub(crate) fn group_type(&self) -> GroupType {
        self.modern().map_or(GroupType::Classic, ModernGroup::group_type)
    }
}

/// Replays a record of a consumer, share or Streams group into that variant of [`Metadata`].
macro_rules! replay_into {
    ($persisted:expr, $variant:ident, $record:expr) => {{
        let id = $record.group();
        if !$record.is_tombstone() && !matches!($persisted.groups.get(id).map(|group| &group.metadata), Some(Metadata::$variant(_))) {
            $persisted.groups.entry(id.to_owned()).or_default().metadata = Metadata::$variant(Default::default());
        }
        // After compaction a tombstone may find no group, or one of another kind.
        if let Some(Metadata::$variant(stored)) = $persisted.groups.get_mut(id).map(|group| &mut group.metadata) {
            stored.replay($record);
            if ModernGroup::is_vacant(&**stored) {
                $persisted.forget_group(id);
            }
        }
    }};
}

#[derive(Debug, Default, PartialEq)]
pub(crate) struct PersistedGroup {
    pub(crate) metadata: Metadata,
    pub(crate) offsets: BTreeMap<String, BTreeMap<i32, CommittedOffset>>,
}

#[derive(Debug, Default)]
pub(crate) struct PersistedState {
    /// The groups by id. As in Kafka, a simple group outlives its last offset until the expiry sweep removes it.
    pub(crate) groups: BTreeMap<String, PersistedGroup>,
    pub(crate) offset_count: usize,
    pub(crate) pending: PendingOffsets,
}

impl PersistedGroup {
    /// The classic protocol type. `None` for other group types, for a simple group, and for a group that no member has joined yet.
    pub(crate) fn protocol_type(&self) -> Option<&str> {
        self.metadata
            .classic()
            .map(|metadata| metadata.protocol_type.as_str())
            .filter(|name| !name.is_empty())
    }

    /// False if the group has only ever stored offsets, for consumers that assign their partitions themselves.
    pub(crate) fn has_had_members(&self) -> bool {
        self.metadata.modern().is_some() || self.protocol_type().is_some()
    }

    pub(crate) fn offset(&self, topic: &str, partition: i32) -> Option<&CommittedOffset> {
        self.offsets.get(topic)?.get(&partition)
    }

    pub(crate) fn is_in_log(&self) -> bool {
        !matches!(self.metadata, Metadata::Simple) || !self.offsets.is_empty()
    }
}

impl PersistedState {
    pub(crate) fn modern_groups(&self) -> impl Iterator<Item = (&str, &dyn ModernGroup)> {
        let groups = self.groups.iter();
        groups.filter_map(|(id, group)| Some((id.as_str(), group.metadata.modern()?)))
    }

    pub(crate) fn has_offset(&self, group: &str, topic: &str, partition: i32) -> bool {
        let group = self.groups.get(group);
        group.and_then(|group| group.offset(topic, partition)).is_some()
    }

    pub(crate) fn replay(&mut self, origin: Origin, record: &GroupRecord) {
        match record {
            GroupRecord::GroupMetadata { group, value: Some(value) } => {
                self.groups.entry(group.clone()).or_default().metadata = Metadata::Classic(compact(value));
            }
            GroupRecord::GroupMetadata { group, value: None } => {
                if self.groups.get(group).is_some_and(|group| group.metadata.modern().is_none()) {
                    self.forget_group(group);
                }
            }
            GroupRecord::Consumer(record) => replay_into!(self, Consumer, record),
            GroupRecord::Share(record) => replay_into!(self, Share, record),
            GroupRecord::Streams(record) => replay_into!(self, Streams, record),
            GroupRecord::OffsetCommit {
                group,
                topic,
                partition,
                value: Some(value),
            } => self.write_offset(origin, OffsetKey::new(group, topic, *partition), value),
            GroupRecord::OffsetCommit {
                group,
                topic,
                partition,
                value: None,
            } => self.forget_offset(&OffsetKey::new(group, topic, *partition)),
        }
    }

    /// Applies a transaction's pending offsets on commit, except where a newer offset was committed meanwhile. On abort it discards them.
    pub(crate) fn replay_marker(&mut self, producer: Producer, committed: bool) {
        for (key, offset) in self.pending.take(producer.id) {
            let group = self.groups.get(&key.group);
            let current = group.and_then(|group| group.offset(&key.topic, key.partition));
            let is_newer = current.is_none_or(|current| current.record_offset < offset.record_offset);
            let wins = is_newer || mutant_is(Mutant::OlderOffsetWins);
            if committed && wins {
                self.put_offset(OffsetKey::clone(&key), offset);
            }
        }
    }

    /// Drops groups without metadata or offsets after a load. Kafka before 4.0 deletes a simple group by deleting only its offsets.
    pub(crate) fn forget_empty_groups(&mut self) {
        let PersistedState { groups, pending, .. } = self;
        groups.retain(|id, group| group.is_in_log() || pending.keys_of(id).next().is_some());
    }

    fn forget_group(&mut self, id: &str) {
        let Some(group) = self.groups.get_mut(id) else { return };
        group.metadata = Metadata::Simple;
        if group.offsets.is_empty() && self.pending.keys_of(id).next().is_none() {
            self.groups.remove(id);
        }
    }

    fn write_offset(&mut self, origin: Origin, key: OffsetKey, value: &OffsetCommitValue) {
        let offset = CommittedOffset {
            offset: value.offset,
            leader_epoch: value.leader_epoch,
            metadata: value.metadata.as_str().into(),
            commit_timestamp_ms: value.commit_timestamp,
            expire_timestamp_ms: value.expire_timestamp,
            record_offset: origin.offset,
            topic_id: value.topic_id,
        };
        match origin.transaction {
            Some(producer) if !mutant_is(Mutant::VisibleBeforeCommit) => {
                // The group is created now, even if the transaction aborts.
                if !self.groups.contains_key(&key.group) {
                    self.groups.insert(key.group.clone(), PersistedGroup::default());
                }
                self.pending.put(producer.id, key, offset);
            }
            _ => self.put_offset(key, offset),
        }
    }

    fn put_offset(&mut self, key: OffsetKey, offset: CommittedOffset) {
        let topics = &mut self.groups.entry(key.group).or_default().offsets;
        let partitions = topics.entry(key.topic).or_default();
        if partitions.insert(key.partition, offset).is_none() {
            self.offset_count += 1;
        }
    }

    /// Deletes a committed offset, and the pending transactional offsets for the same key.
    fn forget_offset(&mut self, key: &OffsetKey) {
        self.pending.forget(key);
        let Some(group) = self.groups.get_mut(&key.group) else { return };
        let Some(partitions) = group.offsets.get_mut(&key.topic) else {
            return;
        };
        if partitions.remove(&key.partition).is_some() {
            self.offset_count -= 1;
        }
        if partitions.is_empty() {
            group.offsets.remove(&key.topic);
        }
    }
}

/// Copies the members' subscriptions and assignments, which could otherwise keep a large shared buffer in memory.
fn compact(value: &GroupMetadataValue) -> GroupMetadataValue {
    let mut value = value.clone();
    for member in &mut value.members {
        member.subscription = Bytes::copy_from_slice(&member.subscription);
        member.assignment = Bytes::copy_from_slice(&member.assignment);
    }
    value
}
