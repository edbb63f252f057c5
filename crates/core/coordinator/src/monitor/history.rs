//! The events of each group in the last hour, within a memory budget.

use std::collections::{BTreeMap, VecDeque};

use dohle_protocol::group_observations::GroupProblem;
use dohle_protocol::observations::{Event, HISTORY_MS, ObservationRequest};

use super::rebalances;
use crate::event::{Cause, GroupEvent};
use crate::limits;
use crate::snapshot::GroupSnapshot;

#[derive(Debug, Default)]
pub struct History {
    groups: BTreeMap<String, GroupHistory>,
    bytes: usize,
    /// When partitions were added, by topic and the index of the first new one.
    additions: BTreeMap<String, BTreeMap<i32, i64>>,
    /// The time of the latest event that was dropped to stay within the memory limit.
    dropped_ms: Option<i64>,
}

#[derive(Debug, Default)]
struct GroupHistory {
    events: VecDeque<GroupEvent>,
    /// The time of the latest event that was dropped because the group has too many.
    dropped_ms: Option<i64>,
}

impl History {
    /// Records an event. If it shows that an earlier leave was a poll timeout, returns that earlier event with its corrected cause.
    pub fn record(&mut self, event: GroupEvent) -> Option<GroupEvent> {
        let now_ms = event.time_ms;
        self.bytes += bytes(&event);
        let group = self.groups.entry(event.group_id.clone()).or_default();
        let revealed = match event.cause {
            Cause::Joined if event.connection != 0 => reveal_poll_timeout(&mut group.events, event.connection, Cause::LeftAndReturned),
            _ => None,
        };
        if group.events.len() == limits::HISTORY_EVENTS_PER_GROUP_MAX
            && let Some(oldest) = group.events.pop_front()
        {
            self.bytes -= bytes(&oldest);
            group.dropped_ms = Some(oldest.time_ms);
        }
        group.events.push_back(event);
        if self.bytes > limits::HISTORY_BYTES_MAX {
            self.shrink(now_ms);
        }
        revealed
    }

    /// Records that the connection of a member that left is still open. Returns the leave event if that changes its cause.
    pub fn on_still_connected(&mut self, group_id: &str, connection: u64) -> Option<GroupEvent> {
        reveal_poll_timeout(&mut self.groups.get_mut(group_id)?.events, connection, Cause::LeftButConnected)
    }

    /// Returns the event to record if a member has joined the group on the connection that has closed, and is still in it.
    pub fn on_connection_closed(&self, group_id: &str, connection: u64, now_ms: i64) -> Option<GroupEvent> {
        let events = self.groups.get(group_id)?.events.iter().rev();
        let is_join = |event: &&GroupEvent| event.cause == Cause::Joined && event.connection == connection;
        let member_id = &events.clone().find(is_join)?.member.as_ref()?.id;
        let is_about_member = |event: &&GroupEvent| event.member.as_ref().is_some_and(|member| member.id == *member_id);
        let latest = events.clone().find(is_about_member)?;
        matches!(latest.cause, Cause::Joined | Cause::Rejoined | Cause::SubscriptionChanged).then(|| GroupEvent {
            time_ms: now_ms,
            cause: Cause::ConnectionClosed,
            reason: String::new(),
            connection,
            ..latest.clone()
        })
    }

    /// Forgets that a member has closed its connection. It is alive, so that was a timeout or a network fault, and no crash.
    pub fn on_reconnected(&mut self, group_id: &str, member_id: &str) {
        let Some(group) = self.groups.get_mut(group_id) else { return };
        let is_its_close = |it: &GroupEvent| it.cause == Cause::ConnectionClosed && it.member.as_ref().is_some_and(|it| it.id == member_id);
        let closed = group.events.iter().rposition(is_its_close).and_then(|at| group.events.remove(at));
        self.bytes -= closed.as_ref().map_or(0, bytes);
    }

    /// Records that an existing topic has got partitions, from the index `first` on.
    pub fn on_partitions_added(&mut self, topic: &str, first: i32, now_ms: i64) {
        self.additions.entry(topic.to_owned()).or_default().insert(first, now_ms);
        if self.additions.values().map(BTreeMap::len).sum::<usize>() > limits::PARTITION_ADDITIONS_MAX {
            let oldest_ms = self.additions.values().flat_map(BTreeMap::values).copied().min();
            self.additions.retain(|_, additions| {
                additions.retain(|_, time_ms| Some(*time_ms) != oldest_ms);
                !additions.is_empty()
            });
        }
    }

    pub fn on_topic_deleted(&mut self, topic: &str) {
        self.additions.remove(topic);
    }

    /// Sets [`crate::MemberInfo::joined_ms`] of the group's members, and [`crate::Position::added_ms`] of its partitions.
    pub fn add_times(&self, group: &mut GroupSnapshot) {
        for position in &mut group.positions {
            let additions = self.additions.get(&position.topic);
            let addition = additions.and_then(|additions| additions.range(..=position.partition).next_back());
            position.added_ms = addition.map(|(_, time_ms)| *time_ms);
        }
        let events = self.groups.get(&group.id).into_iter().flat_map(|history| &history.events);
        let joins = events.filter(|event| matches!(event.cause, Cause::Joined | Cause::Restarted));
        let times = BTreeMap::from_iter(joins.filter_map(|event| Some((&event.member.as_ref()?.id, event.time_ms))));
        for member in &mut group.members {
            member.joined_ms = times.get(&member.id).copied();
        }
    }

    /// Drops the oldest quarter of all events.
    fn shrink(&mut self, now_ms: i64) {
        let events = self.groups.values().flat_map(|group| &group.events);
        let mut sizes: Vec<(i64, usize)> = events.map(|event| (event.time_ms, bytes(event))).collect();
        sizes.sort_unstable();
        let mut freed = 0;
        let last = sizes.iter().find(|(_, bytes)| {
            freed += bytes;
            freed >= self.bytes / 4
        });
        let until_ms = last.map_or(now_ms, |(time_ms, _)| *time_ms);
        self.dropped_ms = Some(until_ms);
        self.forget_until(until_ms);
    }

    pub fn expire(&mut self, now_ms: i64) {
        self.forget_until(now_ms - HISTORY_MS);
    }

    fn forget_until(&mut self, until_ms: i64) {
        self.groups.retain(|_, group| {
            while let Some(oldest) = group.events.pop_front_if(|event| event.time_ms <= until_ms) {
                self.bytes -= bytes(&oldest);
            }
            if group.events.capacity() > 2 * group.events.len().max(2) {
                group.events.shrink_to_fit();
            }
            !group.events.is_empty()
        });
    }

    pub fn count_since(&self, group_id: &str, since_ms: i64) -> usize {
        let events = self.groups.get(group_id).into_iter().flat_map(|group| group.events.iter().rev());
        events.take_while(|event| event.time_ms > since_ms).count()
    }

    /// Whether events of the last hour were dropped, for one group or, with `None`, for any.
    pub fn is_truncated(&self, group_id: Option<&str>, now_ms: i64) -> bool {
        let dropped = self.select(group_id).map(|group| group.dropped_ms).chain([self.dropped_ms]);
        dropped.flatten().any(|time_ms| time_ms > now_ms - HISTORY_MS)
    }

    /// The members that repeatedly make their groups rebalance. `is_stalled` returns whether a group has unread records but does not
    /// advance.
    pub fn problems(&self, group_id: Option<&str>, now_ms: i64, is_stalled: impl Fn(&str) -> bool) -> Vec<GroupProblem> {
        let of_group = |group: &GroupHistory| {
            let is_stalled = group.events.front().is_some_and(|event| is_stalled(&event.group_id));
            rebalances::problems(&group.events, now_ms, is_stalled)
        };
        self.select(group_id).flat_map(of_group).collect()
    }

    pub fn timeline(&self, request: &ObservationRequest) -> Vec<Event> {
        let events = self.select(request.group.as_deref()).flat_map(|group| &group.events);
        events.map(to_timeline).filter(|event| request.includes(event)).collect()
    }

    fn select(&self, group_id: Option<&str>) -> impl Iterator<Item = &GroupHistory> {
        let all = group_id.is_none().then(|| self.groups.values());
        all.into_iter().flatten().chain(group_id.and_then(|id| self.groups.get(id)))
    }
}

/// Reclassifies the last event on a connection as `cause` if it is a leave that suggests a poll timeout, and returns that event.
///
/// librdkafka gives no reason when it leaves, and the heartbeats of the newer protocols have no field for one. But a closed or crashed
/// client does not keep its connection, and a client that exceeds its poll interval has been a member for at least that long.
fn reveal_poll_timeout(events: &mut VecDeque<GroupEvent>, connection: u64, cause: Cause) -> Option<GroupEvent> {
    let is_on_connection = |event: &GroupEvent| event.member.is_some() && event.connection == connection;
    let at = events.iter().rposition(is_on_connection)?;
    let left = &events[at];
    let member = left.member.as_ref()?;
    let is_its_join = |event: &&GroupEvent| event.cause == Cause::Joined && event.member.as_ref().is_some_and(|it| it.id == member.id);
    let joined = events.range(..at).rev().find(is_its_join);
    let was_brief = joined.is_some_and(|joined| left.time_ms - joined.time_ms < member.rebalance_timeout_ms.into());
    if !matches!(left.cause, Cause::Left | Cause::LeftButConnected) || !left.reason.is_empty() || was_brief {
        return None;
    }
    events[at].cause = cause;
    Some(events[at].clone())
}

/// The memory usage of an event, including its share of the list's spare capacity and of the group's map entry.
fn bytes(event: &GroupEvent) -> usize {
    let member = event
        .member
        .iter()
        .chain(event.fenced.as_deref())
        .flat_map(|it| [&it.id, &it.client_id, &it.host].into_iter().chain(&it.instance_id));
    3 * size_of::<GroupEvent>() + 2 * event.group_id.len() + event.reason.len() + member.map(String::len).sum::<usize>()
}

fn to_timeline(event: &GroupEvent) -> Event {
    let group = &event.group_id;
    let mut message = match event.cause {
        Cause::ConnectionClosed => format!("Group {group}: {event}"),
        _ if event.keeps_assignment => format!("Group {group} did not have to rebalance: {event}"),
        _ => format!("Group {group} rebalanced: {event}"),
    };
    if let Some(member) = &event.member {
        message += &format!(" [member {}]", member.id);
    }
    Event {
        time_ms: event.time_ms,
        last_ms: event.time_ms,
        kind: format!("rebalance_{}", event.cause.name()),
        message,
        group: Some(group.clone()),
        client_id: event.member.as_ref().map(|member| member.client_id.clone()),
        host: event.member.as_ref().map(|member| member.host.clone()),
        ..Event::default()
    }
}
