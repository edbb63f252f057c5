//! The groups of one partition of `__consumer_offsets`.

use std::collections::BTreeMap;

use bytes::Bytes;
use dohle_protocol::ErrorCode;
use dohle_protocol::coordinator_records::GroupRecord;
use dohle_protocol::group_observations::GroupMember;
use dohle_protocol::wire::DecodeError;
use uuid::Uuid;

use crate::config::GroupConfig;
use crate::context::{GroupContext, MemoryState};
use crate::decision::{Decision, Effect, ReplyToken};
use crate::event::{ExpiredOffsets, GroupEvent};
use crate::group::{GroupState, Waiter};
use crate::machine::{Caller, LogRecord, Machine, MetadataChange, Origin, Producer};
use crate::modern::GroupType;
use crate::persisted::{CommittedOffset, PersistedGroup, PersistedState};
use crate::request::{GroupAction, GroupRequest, GroupResponse};
use crate::snapshot::{self, GroupSnapshot};
use crate::timers::Timer;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    /// The number of generations that became stable, and of new target assignments.
    pub rebalances: u64,
    pub sessions_expired: u64,
    /// The number of committed offsets, counted per partition.
    pub offset_commits: u64,
    pub offsets_expired: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupSummary<'a> {
    pub id: &'a str,
    pub group_type: GroupType,
    pub state: GroupState,
    /// The generation of a classic group, or the epoch of any other group.
    pub generation: i32,
    pub members: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedPartition<'a> {
    pub group: &'a str,
    pub topic: &'a str,
    pub partition: i32,
    pub committed: &'a CommittedOffset,
}

#[derive(Debug)]
pub struct GroupShard {
    config: GroupConfig,
    /// The configured memory limit for members. The limit in `config` is lower when other shards use the memory.
    member_bytes_max: usize,
    persisted: PersistedState,
    memory: MemoryState,
}

pub type GroupDecision = Decision<GroupShard>;
pub type GroupEffect = Effect<GroupShard>;

impl LogRecord for GroupRecord {
    fn encode(&self) -> (Bytes, Option<Bytes>) {
        self.encode()
    }

    fn decode(key: Bytes, value: Option<Bytes>) -> Result<Option<GroupRecord>, DecodeError> {
        GroupRecord::decode(key, value)
    }
}

impl Machine for GroupShard {
    type Config = GroupConfig;
    type Request = GroupRequest;
    type Response = GroupResponse;
    type Record = GroupRecord;
    type Action = GroupAction;

    fn for_log(config: GroupConfig, record_bytes_max: usize) -> GroupShard {
        GroupShard::new(GroupConfig {
            record_bytes_max,
            ..config
        })
    }

    fn set_record_bytes_max(&mut self, bytes: usize) {
        self.config.record_bytes_max = bytes;
    }

    fn set_wall_clock_offset(&mut self, offset_ms: i64) {
        self.memory.wall_clock_offset_ms = offset_ms;
    }

    fn decide(&mut self, now_ms: i64, caller: &Caller, token: ReplyToken, fresh_id: Uuid, request: GroupRequest) -> GroupDecision {
        let waiter = Waiter {
            token,
            api_version: caller.api_version,
        };
        self.with_connection_context(caller.connection, now_ms, |ctx| match request {
            GroupRequest::Join(request) => ctx.join(caller, waiter, fresh_id, &request),
            GroupRequest::Sync(request) => ctx.sync(waiter, &request),
            GroupRequest::Heartbeat(request) => ctx.heartbeat(token, &request),
            GroupRequest::Leave(request) => ctx.leave(caller, token, request),
            GroupRequest::CommitOffsets(request) => ctx.commit_offsets(caller, token, request),
            GroupRequest::CommitInTransaction(producer, request) => ctx.commit_in_transaction(caller, token, producer, request),
            GroupRequest::CopyOffsets { request, since_ms } => ctx.copy_offsets(token, request, since_ms),
            GroupRequest::FetchOffsets { group, require_stable } => ctx.fetch_offsets(token, group, require_stable),
            GroupRequest::DeleteOffsets(request) => ctx.delete_offsets(token, &request),
            GroupRequest::DeleteGroup(id) => ctx.delete_group(token, &id),
            GroupRequest::DescribeGroup(id) => ctx.describe_group(caller, token, id),
            GroupRequest::ListGroups { states, types } => ctx.list_groups(token, &states, &types),
            GroupRequest::ConsumerHeartbeat(heartbeat) => ctx.consumer_heartbeat(caller, token, fresh_id, heartbeat),
            GroupRequest::DescribeConsumerGroup(id) => ctx.describe_consumer_group(token, id),
            GroupRequest::StreamsHeartbeat(heartbeat) => ctx.streams_heartbeat(caller, token, &heartbeat),
            GroupRequest::DescribeStreamsGroup {
                group_id,
                with_description,
            } => ctx.describe_streams_group(token, group_id, with_description),
            GroupRequest::UpdateTopologyDescription(request) => ctx.update_topology_description(token, &request),
            GroupRequest::Share(request) => ctx.share_request(caller, token, request),
            GroupRequest::ConnectionClosed(closed) => {
                if let Some(group) = ctx.modern(&closed.group_id) {
                    group.on_connection_closed(&closed.group_id, ctx, &closed);
                }
            }
            GroupRequest::ClosedAfterJoin(closed) => ctx.on_closed_after_join(&closed),
            GroupRequest::WakeHeartbeat { group_id, member_id } => {
                if let Some(group) = ctx.modern(&group_id) {
                    group.wake_heartbeat(&group_id, ctx, &member_id);
                }
            }
        })
    }

    /// A request needs a fresh id if it may create a member id.
    fn needs_fresh_id(request: &GroupRequest) -> bool {
        match request {
            GroupRequest::Join(_) => true,
            GroupRequest::ConsumerHeartbeat(heartbeat) => heartbeat.request.member_id.is_empty(),
            _ => false,
        }
    }

    fn replay(&mut self, origin: Origin, record: &GroupRecord) {
        self.persisted.replay(origin, record);
    }

    fn replay_marker(&mut self, producer: Producer, committed: bool) {
        self.persisted.replay_marker(producer, committed);
    }

    /// Starts the members' sessions and the offset expiry timer.
    fn on_loaded(&mut self, now_ms: i64) -> GroupDecision {
        self.persisted.forget_empty_groups();
        let has_members = |persisted: &PersistedGroup| persisted.metadata.classic().is_some_and(|metadata| !metadata.members.is_empty());
        let with_members = self.persisted.groups.iter().filter(|(_, persisted)| has_members(persisted));
        let ids: Vec<String> = with_members.map(|(id, _)| id.clone()).collect();
        self.with_context(now_ms, |ctx| {
            for id in ids {
                ctx.on_group_loaded(&id);
            }
            for (id, group) in ctx.persisted.modern_groups() {
                group.on_loaded(id, ctx);
            }
            ctx.arm(Timer::Sweep, ctx.config.offsets_retention_check_interval_ms);
        })
    }

    fn next_timer_ms(&self) -> Option<i64> {
        self.memory.timers.next_ms()
    }

    /// Without groups, the expiry sweep has nothing to do.
    fn is_idle(&self) -> bool {
        self.persisted.groups.is_empty()
    }

    /// Runs the due timers. Members time out only here, never while a request is handled.
    fn on_timers(&mut self, now_ms: i64) -> GroupDecision {
        self.with_context(now_ms, |ctx| {
            while let Some(timer) = ctx.memory.timers.pop_due(now_ms) {
                ctx.on_timer(timer);
            }
        })
    }

    /// Stores the new cluster metadata, and deletes the offsets of deleted topics.
    fn on_metadata(&mut self, now_ms: i64, change: &MetadataChange) -> GroupDecision {
        // The metadata that the shard was loaded with may be newer than a change that was queued during the load.
        if let Some(cluster) = &change.cluster
            && cluster.version() >= self.config.cluster.version()
        {
            self.config.cluster = cluster.clone();
        }
        if change.topics_deleted.is_empty() {
            return GroupDecision::default();
        }
        self.with_context(now_ms, |ctx| {
            ctx.on_topics_deleted(&change.topics_deleted);
            for (id, group) in ctx.persisted.modern_groups() {
                group.on_topics_deleted(id, ctx, change);
            }
        })
    }

    fn abandon(&mut self) -> Vec<GroupEffect> {
        let decision = self.with_context(0, |ctx| {
            for (id, group) in ctx.persisted.modern_groups() {
                group.abandon(id, ctx);
            }
            let mut groups = std::mem::take(ctx.memory).groups;
            for member in groups.values_mut().flat_map(|group| group.members.values_mut()) {
                ctx.fail_parked(member, ErrorCode::NotCoordinator);
            }
        });
        decision.effects
    }

    fn client_bytes(&self) -> usize {
        self.memory.member_bytes
    }

    /// Sets the memory limit for members. A lower limit removes no existing member.
    fn set_client_bytes_max(&mut self, bytes: usize) {
        self.config.member_bytes_max = bytes.min(self.member_bytes_max);
    }
}

impl GroupShard {
    pub fn new(config: GroupConfig) -> GroupShard {
        GroupShard {
            member_bytes_max: config.member_bytes_max,
            config,
            persisted: PersistedState::default(),
            memory: MemoryState::default(),
        }
    }

    /// Replaces the configuration for later requests and timers.
    pub fn set_config(&mut self, config: GroupConfig) {
        self.member_bytes_max = config.member_bytes_max;
        self.config = config;
    }

    pub fn groups(&self) -> impl Iterator<Item = GroupSummary<'_>> {
        self.persisted.groups.iter().map(|(id, persisted)| {
            let status = self.memory.status(id, persisted);
            GroupSummary {
                id,
                group_type: persisted.metadata.group_type(),
                state: status.state,
                generation: status.epoch,
                members: status.members,
            }
        })
    }

    pub fn offsets(&self) -> impl Iterator<Item = CommittedPartition<'_>> {
        let topics = self.persisted.groups.iter().flat_map(|(group, persisted)| {
            let of_group = persisted.offsets.iter();
            of_group.map(move |(topic, partitions)| (group, topic, partitions))
        });
        topics.flat_map(|(group, topic, partitions)| {
            partitions.iter().map(move |(partition, committed)| CommittedPartition {
                group,
                topic,
                partition: *partition,
                committed,
            })
        })
    }

    /// The committed offsets of one group, by topic and partition.
    pub fn offsets_of(&self, id: &str) -> Option<&BTreeMap<String, BTreeMap<i32, CommittedOffset>>> {
        self.persisted.groups.get(id).map(|group| &group.offsets)
    }

    pub fn has_had_members(&self, id: &str) -> bool {
        self.persisted.groups.get(id).is_some_and(PersistedGroup::has_had_members)
    }

    pub fn take_counters(&mut self) -> Counters {
        std::mem::take(&mut self.memory.counters)
    }

    pub fn take_events(&mut self) -> Vec<GroupEvent> {
        std::mem::take(&mut self.memory.events)
    }

    pub fn take_expiries(&mut self) -> Vec<ExpiredOffsets> {
        std::mem::take(&mut self.memory.expiries)
    }

    /// The first members of a group, with their subscriptions and assignments.
    pub fn members(&self, id: &str) -> Vec<GroupMember> {
        let group = self.persisted.groups.get(id);
        group.map_or_else(Vec::new, |group| snapshot::members(id, group, &self.memory, &*self.config.cluster))
    }

    /// The groups whose ids follow `after`, up to about `items_max` groups, members and partitions.
    pub fn snapshots(&self, after: Option<&str>, items_max: usize) -> Vec<GroupSnapshot> {
        snapshot::page(&self.persisted, &self.memory, &*self.config.cluster, after, items_max)
    }

    pub fn snapshot(&self, id: &str) -> Option<GroupSnapshot> {
        Some(snapshot::of_group(
            id,
            self.persisted.groups.get(id)?,
            &self.memory,
            &*self.config.cluster,
        ))
    }

    pub fn counters(&self) -> Counters {
        self.memory.counters
    }

    pub fn parked(&self) -> impl Iterator<Item = ReplyToken> {
        let members = self.memory.groups.values().flat_map(|group| group.members.values());
        members
            .flat_map(|member| [member.joining, member.syncing])
            .flatten()
            .map(|waiter| waiter.token)
            .chain(self.memory.consumer_groups.values().flat_map(|group| group.parked_tokens()))
    }

    /// The persisted state, for checking that a replay of the same records reproduces it.
    pub fn durable_state(&self) -> impl PartialEq + std::fmt::Debug {
        let in_log = self.persisted.groups.iter().filter(|(_, group)| group.is_in_log());
        (in_log.collect::<BTreeMap<_, _>>(), &self.persisted.pending)
    }

    fn with_context(&mut self, now_ms: i64, work: impl FnOnce(&mut GroupContext<'_>)) -> GroupDecision {
        self.with_connection_context(0, now_ms, work)
    }

    fn with_connection_context(&mut self, connection: u64, now_ms: i64, work: impl FnOnce(&mut GroupContext<'_>)) -> GroupDecision {
        let mut ctx = GroupContext {
            config: &self.config,
            persisted: &self.persisted,
            memory: &mut self.memory,
            now_ms,
            connection,
            decision: GroupDecision::default(),
        };
        work(&mut ctx);
        ctx.decision
    }
}
