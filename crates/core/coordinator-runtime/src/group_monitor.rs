//! Runs [`dohle_coordinator::monitor`] for the groups of this broker: samples their lag while any of them consumes, and reports the
//! results to tools.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use dohle_coordinator::limits::{EVENT_TEXT_BYTES_MAX, REPORTED_NAMES_MAX};
use dohle_coordinator::monitor::{Lags, Resets};
use dohle_coordinator::{GroupEvent, GroupShard, GroupSnapshot, GroupType};
use dohle_metadata::delta::Delta;
use dohle_protocol::group_observations::{GroupMember, GroupProblem, LagScope};
use dohle_protocol::observations::{ObservationRequest, Observations};
use dohle_protocol::partition_progress::{ProgressRequest, ProgressResponse};
use dohle_replication_runtime::ReplicaNode;
use dohle_service::{bulk, clock, system};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::event_log::{self, EventLog};
use crate::group_coordinator::GroupCoordinator;
use crate::limits;
use crate::member_connections::MemberConnections;
use crate::partition_progress::ProgressClient;
use crate::shard_runtime::Shard;
use crate::share::{ShareKey, ShareStateClient, StateOperation};

pub(crate) struct GroupMonitor {
    /// Shards take this lock while they hold their own.
    events: Mutex<EventLog>,
    connections: Mutex<MemberConnections>,
    pub(crate) lags: Mutex<Lags>,
    pub(crate) resets: Mutex<Resets>,
    progress: ProgressClient,
    share_state: Arc<ShareStateClient>,
    /// A group has changed since the last round began. `changed` is notified when this is set.
    has_changed: AtomicBool,
    changed: Notify,
    /// A tool or a scrape wants a new round.
    wanted: Notify,
    last_round: watch::Sender<Option<Round>>,
}

#[derive(Debug, Clone, Copy)]
struct Round {
    began: Instant,
    /// Until then, requests get this round's results. The more a round costs, the later that is.
    fresh_until: Instant,
}

impl GroupMonitor {
    pub(crate) fn new(node: Arc<ReplicaNode>, share_state: Arc<ShareStateClient>) -> GroupMonitor {
        GroupMonitor {
            events: Mutex::default(),
            connections: Mutex::default(),
            lags: Mutex::default(),
            resets: Mutex::default(),
            progress: ProgressClient::new(node),
            share_state,
            has_changed: AtomicBool::new(false),
            changed: Notify::new(),
            wanted: Notify::new(),
            last_round: watch::Sender::new(None),
        }
    }

    /// Groups were loaded or changed, or have committed offsets. May be called under a shard's lock.
    pub(crate) fn on_activity(&self, events: Vec<GroupEvent>) {
        if !self.has_changed.load(Ordering::Relaxed) {
            self.has_changed.store(true, Ordering::Relaxed);
            self.changed.notify_one();
        }
        for event in events {
            self.connections.lock().on_event(&event);
            self.record(event);
        }
    }

    /// Notes when existing topics get more partitions.
    pub(crate) fn on_metadata_update(&self, delta: &Delta) {
        for topic in &delta.topics_deleted {
            self.events.lock().history.on_topic_deleted(&topic.name);
        }
        for partitions in delta.partitions.chunk_by(|one, next| one.topic_id == next.topic_id) {
            let first_new = partitions.iter().filter(|it| it.before.is_none()).map(|it| it.index.0).min();
            if let Some(first @ 1..) = first_new {
                self.events
                    .lock()
                    .history
                    .on_partitions_added(&partitions[0].topic, first, clock::steady_ms());
            }
        }
    }

    fn record(&self, event: GroupEvent) {
        let lines = self.events.lock().record(event);
        lines.iter().for_each(event_log::log);
    }

    pub(crate) fn on_disconnect(&self, connection: u64) {
        let group_id = self.connections.lock().on_close(connection);
        let closed = group_id.and_then(|id| self.events.lock().history.on_connection_closed(&id, connection, clock::steady_ms()));
        if let Some(event) = closed {
            self.record(event);
        }
    }

    pub(crate) fn on_reconnected(&self, group_id: &str, member_id: &str) {
        self.events.lock().history.on_reconnected(group_id, member_id);
    }

    /// Reports the members that have left their groups without closing their connections.
    fn check_departures(&self, now_ms: i64) {
        let still_open = self.connections.lock().expire(now_ms);
        for (connection, group_id) in still_open {
            let line = self.events.lock().on_still_connected(&group_id, connection);
            line.iter().for_each(event_log::log);
        }
    }

    /// Starts a round unless one has just ended, and waits a short time for it.
    async fn refresh(&self) {
        let asked = Instant::now();
        let mut rounds = self.last_round.subscribe();
        if rounds.borrow().is_some_and(|round| asked < round.fresh_until) {
            return;
        }
        self.wanted.notify_one();
        let sampled = async { drop(rounds.wait_for(|round| round.is_some_and(|round| round.began >= asked)).await) };
        // After a timeout the caller gets the results of the last round.
        let _ = tokio::time::timeout(limits::LAG_REFRESH_WAIT, sampled).await;
    }

    async fn sample(&self, mut groups: Vec<GroupSnapshot>, node: &ReplicaNode) {
        self.add_share_offsets(&mut groups, node).await;
        let items = groups.iter().map(GroupSnapshot::items).sum();
        let wanted = bulk::run(items, || {
            for group in &mut groups {
                self.events.lock().history.add_times(group);
            }
            self.lags.lock().request(&groups)
        });
        let progress = self.progress.look_up(wanted).await;
        bulk::run(items, || self.lags.lock().sample(&groups, &progress, clock::steady_ms()));
    }

    /// A share partition whose state is not available is left out of the sample.
    async fn add_share_offsets(&self, groups: &mut [GroupSnapshot], node: &ReplicaNode) {
        let image = node.quorum.image();
        let is_share = |group: &&mut GroupSnapshot| group.group_type == GroupType::Share;
        let mut operations = Vec::new();
        for group in groups.iter_mut().filter(is_share) {
            let id: Arc<str> = group.id.as_str().into();
            group.positions.retain(|position| {
                let Some(topic) = image.topic(&position.topic) else { return false };
                let key = ShareKey {
                    group: Arc::clone(&id),
                    topic_id: topic.id.0,
                    partition: position.partition,
                };
                operations.push((key, StateOperation::Summarize));
                true
            });
        }
        if operations.is_empty() {
            return;
        }
        let summaries = tokio::time::timeout(limits::LAG_LOOKUP_TIMEOUT, self.share_state.run_all(&operations, || true));
        let mut summaries = summaries.await.unwrap_or_default().into_iter();
        for group in groups.iter_mut().filter(is_share) {
            group.positions.retain_mut(|position| {
                let Some(Ok(Some(state))) = summaries.next() else { return false };
                position.offset = state.start_offset;
                position.settled = state.delivery_complete_count.max(0).into();
                true
            });
        }
    }
}

impl GroupCoordinator {
    /// Samples the lag until `stop`. While no group has members or commits, it does so only on request.
    pub async fn monitor(self: Arc<Self>, stop: CancellationToken) {
        let monitor = &self.monitor;
        let sampling = async {
            let mut interval = None;
            loop {
                let due = async {
                    let Some(interval) = interval else {
                        monitor.changed.notified().await;
                        return tokio::time::sleep(limits::LAG_START_DELAY).await;
                    };
                    tokio::time::sleep(interval).await;
                };
                tokio::select! {
                    biased;
                    () = monitor.wanted.notified() => {}
                    () = due => {}
                }
                let last_round = *monitor.last_round.borrow();
                if let Some(round) = last_round {
                    tokio::time::sleep_until(round.fresh_until).await;
                }
                interval = Box::pin(self.run_round()).await;
            }
        };
        stop.run_until_cancelled(sampling).await;
    }

    /// Returns the time until the next round, if one is needed.
    async fn run_round(&self) -> Option<Duration> {
        let (monitor, began) = (&self.monitor, Instant::now());
        monitor.has_changed.store(false, Ordering::Relaxed);
        let mut shards = self.shards.all();
        let mut after = None;
        let mut items = 0;
        while !shards.is_empty() {
            let copying = system::spawn_blocking(move || {
                let groups = next_batch(&mut shards, &mut after);
                (groups, shards, after)
            });
            let groups;
            (groups, shards, after) = copying.await.unwrap_or_default();
            items += groups.iter().map(GroupSnapshot::items).sum::<usize>();
            monitor.sample(groups, &self.shards.node).await;
        }
        let now_ms = clock::steady_ms();
        monitor.check_departures(now_ms);
        let interval_ms = bulk::run(items, || {
            let mut events = monitor.events.lock();
            events.history.expire(now_ms);
            events.end_window_if_due(now_ms);
            drop(events);
            monitor.lags.lock().end_round(now_ms)
        });
        let fresh_until = Instant::now() + limits::LAG_FRESH_PER_ITEM * u32::try_from(items).unwrap_or(u32::MAX);
        monitor.last_round.send_replace(Some(Round { began, fresh_until }));
        interval_ms.map(|ms| Duration::from_millis(ms.unsigned_abs()))
    }

    /// Responds to another coordinator. Without a result, all partitions are left out.
    pub async fn partition_progress(&self, request: ProgressRequest) -> ProgressResponse {
        self.monitor.progress.respond(request).await.unwrap_or_default()
    }

    /// Brings the samples up to date for [`GroupCoordinator::observe`].
    pub async fn refresh_lags(&self) {
        let has_had_groups = self.monitor.last_round.borrow().is_some() || !self.shards.all().is_empty();
        if has_had_groups {
            self.monitor.refresh().await;
        }
    }

    /// Adds the problems and events of groups. The two functions tell which groups and topics the caller may describe; the caller itself
    /// filters the events.
    pub fn observe(
        &self,
        request: &ObservationRequest,
        sees_group: &dyn Fn(&str) -> bool,
        sees_topic: &dyn Fn(&str) -> bool,
        observations: &mut Observations,
    ) {
        bulk::run_long(|| self.add_observations(request, sees_group, sees_topic, observations));
    }

    /// Blocks while a batch of groups is sampled.
    fn add_observations(
        &self,
        request: &ObservationRequest,
        sees_group: &dyn Fn(&str) -> bool,
        sees_topic: &dyn Fn(&str) -> bool,
        observations: &mut Observations,
    ) {
        let (monitor, now_ms) = (&self.monitor, clock::steady_ms());
        let group_id = request.group.as_deref();
        let detailed = group_id.filter(|id| request.with_history && sees_group(id));
        let snapshot = detailed.and_then(|id| self.shards.for_key(id).ok()?.inspect(|shard| shard.snapshot(id))?);
        let members = detailed.and_then(|id| self.shards.for_key(id).ok()?.inspect(|shard| shard.members(id)));
        let members = members.into_iter().flatten().map(|member| with_visible_topics(member, sees_topic));
        observations.group_members.extend(members);
        let lags = monitor.lags.lock();
        let mut events = Vec::new();
        let rebalancing = {
            let history = &monitor.events.lock().history;
            if request.with_history {
                events = history.timeline(request);
                observations.has_dropped_events |= history.is_truncated(group_id, now_ms) || lags.is_truncated(now_ms);
            }
            history.problems(group_id, now_ms, |id| lags.is_stalled(id, now_ms))
        };
        // Each kind has its own limit, so that many abandoned groups do not hide one that is stuck.
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        for (id, problem) in rebalancing.iter().map(|it| (it.group.as_str(), it)).chain(lags.problems(group_id)) {
            let count = counts.entry(&problem.kind).or_default();
            if *count < limits::GROUP_PROBLEMS_PER_KIND_MAX && sees_group(id) && problem.topic.as_deref().is_none_or(sees_topic) {
                *count += 1;
                observations.group_problems.push(GroupProblem {
                    group: id.to_owned(),
                    ..problem.clone()
                });
            }
        }
        let self_assigned = lags.self_assigned().filter(|id| sees_group(id));
        observations.self_assigned_groups = self_assigned.take(limits::SELF_ASSIGNED_GROUPS_MAX).map(str::to_owned).collect();
        add_scopes(
            lags.scopes(group_id, sees_topic).filter(|scope| sees_group(&scope.group)),
            observations,
        );
        events.extend(lags.timeline(request));
        observations
            .group_lags
            .extend(detailed.and_then(|id| lags.report(id, snapshot.as_ref(), sees_topic)));
        drop(lags);
        // The coordinators' clock does not follow when the wall clock is set.
        let shift_ms = observations.now_ms - now_ms;
        for event in &mut events {
            event.time_ms += shift_ms;
            event.last_ms += shift_ms;
        }
        let samples = observations.group_lags.iter_mut().flat_map(|report| &mut report.samples);
        samples.for_each(|sample| sample.time_ms += shift_ms);
        observations.events.extend(events);
    }
}

fn add_scopes(scopes: impl Iterator<Item = LagScope>, observations: &mut Observations) {
    let mut items = 0;
    for scope in scopes {
        if items >= limits::LAG_SCOPE_ITEMS_MAX {
            observations.has_more_lag_scopes = true;
            return;
        }
        items += scope.left_topics.len() + scope.uncommitted.len();
        observations.lag_scopes.push(scope);
    }
}

/// Keeps the first few topics that the caller may describe in each of the member's lists.
fn with_visible_topics(mut member: GroupMember, sees_topic: &dyn Fn(&str) -> bool) -> GroupMember {
    member
        .subscribed_topics
        .retain(|topic| topic.len() <= EVENT_TEXT_BYTES_MAX && sees_topic(topic));
    member.subscribed_topics.truncate(REPORTED_NAMES_MAX);
    member.assigned_topics.retain(|assigned| sees_topic(&assigned.topic));
    member.assigned_topics.truncate(REPORTED_NAMES_MAX);
    member
}

/// Copies the next groups, in pages so that no shard is locked for long. `after` is the last group taken from the last of `shards`. Blocks.
fn next_batch(shards: &mut Vec<Arc<Shard<GroupShard>>>, after: &mut Option<String>) -> Vec<GroupSnapshot> {
    let mut groups = Vec::new();
    let mut items = 0;
    while items < limits::LAG_BATCH_ITEMS
        && let Some(shard) = shards.last()
    {
        let page = shard.inspect(|machine| machine.snapshots(after.as_deref(), limits::LAG_PAGE_ITEMS));
        let page = page.unwrap_or_default();
        *after = page.last().map(|group| group.id.clone());
        if after.is_none() {
            shards.pop();
        }
        items += page.iter().map(GroupSnapshot::items).sum::<usize>();
        groups.extend(page);
    }
    groups
}
