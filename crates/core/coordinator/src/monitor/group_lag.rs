//! Tracks the lag of one group from sample to sample, and its current problems.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dohle_protocol::group_observations::{self as wire, GroupLagReport, GroupProblem, LagSample, LagScope, UncommittedPartition, problem};
use dohle_protocol::observations::HISTORY_MS;
use dohle_text::duration::span_text;

use super::lags::ProgressByPartition;
use super::partition_lag::{Commits, Missed, PartitionLag, Sample};
use super::problems::{self, Context, new_problem};
use super::series::{Point, Series};
use crate::limits;
use crate::modern::GroupType;
use crate::snapshot::{GroupSnapshot, Position};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LagTotals {
    /// The lag in records, summed over the partitions with a known high watermark; `None` if there is no such partition.
    pub records: Option<i64>,
    /// The time since the oldest record that the group has not committed arrived.
    pub lag_ms: Option<i64>,
    /// How soon retention can delete a record that the group has not committed.
    pub expires_in_ms: Option<i64>,
    /// The number of records that the group missed in the last hour, because they were deleted or skipped before it consumed them.
    pub missed_records: i64,
    /// Whether the group has members, or has committed recently.
    pub is_active: bool,
}

/// The records that a group has missed in one topic. It is dropped after an hour without new misses.
#[derive(Debug)]
struct Loss {
    topic: Arc<str>,
    missed: Missed,
    first_ms: i64,
    last_ms: i64,
    /// Whether the group's offset is still below the log start offset.
    is_pending: bool,
}

/// A period in which the lag in records keeps reaching new peaks.
#[derive(Debug, Clone, Copy)]
struct Rise {
    start: Point,
    peak: Point,
}

#[derive(Debug, Default)]
pub(super) struct GroupLag {
    /// The lag of each partition, sorted by topic and partition.
    partitions: Vec<PartitionLag>,
    series: Series,
    losses: Vec<Loss>,
    rise: Option<Rise>,
    active_since_ms: Option<i64>,
    idle_members: usize,
    idle_since_ms: Option<i64>,
    /// Since when the group has had a subscribed topic without any assigned partition.
    unassigned_since_ms: Option<i64>,
    moved_ms: Option<i64>,
    left_topics: Vec<String>,
    /// The isolation levels with which the members were last seen to fetch.
    isolation: i8,
    /// Whether the group seems to run without members, as the consumers of Flink and Spark do.
    pub(super) is_self_assigned: bool,
    /// The group's current problems. Their `group` field is empty, since a group id may be long.
    pub(super) problems: Vec<GroupProblem>,
    /// The number of the last lag sampling round in which this broker coordinated the group.
    pub(super) round: u64,
}

fn sample_of<'a>(group: &'a GroupSnapshot, position: &'a Position, progress: &'a ProgressByPartition, now_ms: i64) -> Option<Sample<'a>> {
    Some(Sample {
        now_ms,
        position,
        owner: position.owner.and_then(|owner| group.members.get(owner)),
        progress: progress.get(position.topic.as_str())?.get(&position.partition)?,
    })
}

impl GroupLag {
    pub(super) fn partition(&self, position: &Position) -> Option<&PartitionLag> {
        let key = (position.topic.as_str(), position.partition);
        Some(&self.partitions[self.partitions.binary_search_by(|lag| lag.key().cmp(&key)).ok()?])
    }

    /// Updates the lag and the problems from a new sample. Returns the previous problems.
    pub(super) fn sample(
        &mut self,
        group: &GroupSnapshot,
        progress: &ProgressByPartition,
        now_ms: i64,
        points_max: usize,
    ) -> Vec<GroupProblem> {
        self.align(group, now_ms);
        self.left_topics.clone_from(&group.left_topics);
        let advancing = self.update_partitions(group, progress, now_ms);
        let is_recent = |position: &Position| position.commit_ms > now_ms - limits::LAG_ACTIVE_MS;
        let is_active = !group.members.is_empty() || group.positions.iter().any(is_recent);
        self.active_since_ms = is_active.then(|| self.active_since_ms.unwrap_or(now_ms));
        let samples = group
            .positions
            .iter()
            .filter_map(|position| sample_of(group, position, progress, now_ms));
        let is_being_read = |sample: Sample<'_>| sample.position.offset >= 0 && sample.is_being_read();
        self.is_self_assigned = is_active && group.members.is_empty() && samples.clone().any(is_being_read);
        if let levels @ 1.. = samples.fold(0, |levels, sample| levels | sample.isolation()) {
            self.isolation = levels;
        }
        self.idle_members = if group.group_type == GroupType::Share {
            0
        } else {
            group.idle_members
        };
        self.idle_since_ms = (self.idle_members > 0).then(|| self.idle_since_ms.unwrap_or(now_ms));
        let totals = self.totals();
        let point = totals.records.map(|records| Point {
            time_ms: now_ms,
            records,
            lag_ms: totals.lag_ms.unwrap_or(-1),
        });
        if let Some(point) = point {
            self.series.push(point, points_max);
        }
        let mut problems = self.partition_problems(group, progress, &advancing, now_ms);
        let growth = self.update_rise(group, point, now_ms);
        let is_explained = problems.iter().any(|it| it.kind != problem::NEAR_RETENTION);
        problems.extend(growth.filter(|_| !is_explained));
        problems.extend(self.idle_problem(group, now_ms));
        problems.extend(self.update_unassigned(group, now_ms));
        problems
            .retain(|it| it.kind != problem::NEAR_RETENTION || self.losses.iter().all(|loss| Some(&*loss.topic) != it.topic.as_deref()));
        problems.extend(self.losses.iter().map(|loss| loss.to_problem(now_ms)));
        problems.shrink_to_fit();
        std::mem::replace(&mut self.problems, problems)
    }

    /// Adds and removes entries of `partitions`, so that it has the same topic partitions as the group's positions, in the same order.
    fn align(&mut self, group: &GroupSnapshot, now_ms: i64) {
        let positions = &group.positions;
        let keys = positions.iter().map(|position| (position.topic.as_str(), position.partition));
        if self.partitions.iter().map(PartitionLag::key).eq(keys) {
            return;
        }
        let reading_since = self.reading_since(group);
        let mut old = std::mem::replace(&mut self.partitions, Vec::with_capacity(positions.len()))
            .into_iter()
            .peekable();
        for position in positions {
            let key = (position.topic.as_str(), position.partition);
            while old.next_if(|lag| lag.key() < key).is_some() {}
            let lag = old.next_if(|lag| lag.key() == key).unwrap_or_else(|| {
                let shared = self.partitions.last().map(|last| &last.topic).filter(|topic| ***topic == *key.0);
                let since_ms = reading_since.get(key.0).copied().unwrap_or(now_ms);
                PartitionLag::new(shared.cloned().unwrap_or_else(|| key.0.into()), position, since_ms, now_ms)
            });
            self.partitions.push(lag);
        }
    }

    /// For each topic, the earliest time at which the group is known to have read it.
    fn reading_since<'a>(&self, group: &'a GroupSnapshot) -> BTreeMap<&'a str, i64> {
        let mut since = BTreeMap::new();
        for position in &group.positions {
            let sampled_ms = self.partition(position).map(|lag| lag.since_ms);
            let committed_ms = (position.offset >= 0).then_some(position.commit_ms);
            // A group that was sampled before may have subscribed to the topic only since then.
            let owner = position.owner.filter(|_| self.partitions.is_empty());
            let joined_ms = owner.and_then(|owner| group.members.get(owner)?.joined_ms);
            for time_ms in [sampled_ms, committed_ms, joined_ms].into_iter().flatten() {
                let earliest_ms: &mut i64 = since.entry(position.topic.as_str()).or_insert(time_ms);
                *earliest_ms = time_ms.min(*earliest_ms);
            }
        }
        since
    }

    /// Updates each partition's lag. Returns for each member whether it has recently committed progress.
    fn update_partitions(&mut self, group: &GroupSnapshot, progress: &ProgressByPartition, now_ms: i64) -> Vec<bool> {
        let mut advancing = vec![false; group.members.len()];
        let mut busy = vec![false; group.members.len()];
        // The partitions of a share group have a start offset of their own, which the group's settings choose.
        let committed = group
            .positions
            .iter()
            .filter(|it| it.offset >= 0 && group.group_type != GroupType::Share);
        let committed_topics = BTreeSet::from_iter(committed.map(|position| position.topic.as_str()));
        self.losses.retain(|loss| loss.is_pending || loss.last_ms > now_ms - HISTORY_MS);
        self.losses.iter_mut().for_each(|loss| loss.is_pending = false);
        for (lag, position) in self.partitions.iter_mut().zip(&group.positions) {
            let Some(sample) = sample_of(group, position, progress, now_ms) else {
                lag.on_unknown_end();
                continue;
            };
            let commits = Commits {
                in_group: !committed_topics.is_empty(),
                in_topic: committed_topics.contains(position.topic.as_str()),
            };
            let change = lag.update(&sample, commits);
            if change.has_moved {
                self.moved_ms = Some(now_ms);
            }
            let is_pending = (0..sample.progress.log_start_offset).contains(&lag.offset);
            add_loss(&mut self.losses, &lag.topic, change.missed, is_pending, now_ms);
            if let Some(owner) = position.owner {
                let is_fresh = position.commit_ms > now_ms - limits::LAG_STALL_MS && lag.stalled_ms < limits::LAG_FETCH_IDLE_MS;
                advancing[owner] |=
                    is_fresh && lag.records().is_some() && self.moved_ms.is_some_and(|ms| ms > now_ms - limits::LAG_STALL_MS);
                busy[owner] |= change.has_moved && lag.lag_ms().is_some_and(|lag_ms| lag_ms > limits::LAG_FETCH_IDLE_MS);
            }
        }
        // A member may work through a backlog one partition at a time, so its other partitions do not count as stalled.
        for (lag, position) in self.partitions.iter_mut().zip(&group.positions) {
            if position.owner.is_some_and(|owner| busy[owner]) {
                lag.stalled_ms = 0;
            }
        }
        advancing
    }

    /// The partition problems of the group: for each kind and topic, that of the partition with the largest lag.
    fn partition_problems(
        &self,
        group: &GroupSnapshot,
        progress: &ProgressByPartition,
        advancing: &[bool],
        now_ms: i64,
    ) -> Vec<GroupProblem> {
        let has_just_started = !group.members.is_empty() && self.active_since_ms.is_some_and(|ms| now_ms - ms < limits::LAG_TREND_SPAN_MS);
        let trend = self.series.trend();
        let is_starting = has_just_started && trend == 0;
        let mut context = Context {
            group,
            is_active: self.active_since_ms.is_some(),
            may_catch_up: trend < 0 || is_starting,
            has_offsets: group.positions.iter().any(|position| position.offset >= 0),
            owner_advances: false,
            is_consuming: !group.members.is_empty() || self.active_since_ms.and(self.moved_ms).is_some(),
        };
        let mut found: BTreeMap<(String, &str), (Option<i64>, usize, GroupProblem)> = BTreeMap::new();
        for (lag, position) in self.partitions.iter().zip(&group.positions) {
            let Some(sample) = sample_of(group, position, progress, now_ms) else {
                continue;
            };
            context.owner_advances = position.owner.is_some_and(|owner| advancing[owner]);
            let problems = [
                problems::stall(lag, &sample, &context),
                problems::near_retention(lag, &sample, &context),
            ];
            for problem in problems.into_iter().flatten() {
                let worst = found.entry((problem.kind.clone(), &lag.topic)).or_default();
                worst.1 += 1;
                if worst.1 == 1 || lag.lag_ms() > worst.0 {
                    (worst.0, worst.2) = (lag.lag_ms(), problem);
                }
            }
        }
        let mut found = Vec::from_iter(found.into_values());
        found.sort_by_key(|(lag_ms, ..)| Reverse(*lag_ms));
        let with_count = |(_, count, mut problem): (Option<i64>, usize, GroupProblem)| {
            if count > 1 {
                problem.message += &format!(" ({count} partitions of the topic are affected)");
            }
            problem
        };
        found.into_iter().take(limits::PROBLEMS_PER_GROUP_MAX).map(with_count).collect()
    }

    /// Returns the problem of a group that consumes, but more slowly than its topics are written.
    fn update_rise(&mut self, group: &GroupSnapshot, point: Option<Point>, now_ms: i64) -> Option<GroupProblem> {
        let usual_waits = self.partitions.iter().map(|lag| lag.last_stall_ms.max(lag.transactions.usual_ms()));
        let last_stall_ms = usual_waits.max().unwrap_or(0);
        let tolerance_ms = problems::tolerance_ms(group, last_stall_ms);
        let is_consuming = self.moved_ms.is_some_and(|moved_ms| now_ms - moved_ms <= tolerance_ms);
        let Some(point) = point.filter(|point| is_consuming && point.lag_ms >= 0) else {
            self.rise = None;
            return None;
        };
        let goes_on = |rise: &Rise| now_ms - rise.peak.time_ms <= tolerance_ms && point.records >= rise.start.records;
        let mut rise = self.rise.filter(goes_on).unwrap_or(Rise { start: point, peak: point });
        if point.records > rise.peak.records {
            rise.peak = point;
        }
        self.rise = Some(rise);
        let (span_ms, gained_ms) = (now_ms - rise.start.time_ms, point.lag_ms - rise.start.lag_ms);
        let has_lasted = rise.peak.time_ms - rise.start.time_ms > tolerance_ms;
        if !has_lasted || point.lag_ms < tolerance_ms || gained_ms < limits::LAG_NOTICEABLE_MS {
            return None;
        }
        let (worst, position) = self.partitions.iter().zip(&group.positions).max_by_key(|(lag, _)| lag.lag_ms())?;
        let owner = position.owner.and_then(|owner| group.members.get(owner));
        let (topic, partition) = worst.key();
        let message = format!(
            "is {} and {} records behind in {topic}-{partition}{}, and that has grown by {} in the last {}",
            span_text(point.lag_ms),
            worst.records().unwrap_or(0),
            owner.map(|owner| format!(", which {owner} reads")).unwrap_or_default(),
            span_text(gained_ms),
            span_text(span_ms),
        );
        Some(new_problem(problem::LAG_GROWS, Some(topic), owner, message))
    }

    /// Returns the problem of a topic that nobody reads. A cooperative rebalance leaves partitions unassigned too, but only briefly.
    fn update_unassigned(&mut self, group: &GroupSnapshot, now_ms: i64) -> Option<GroupProblem> {
        let unassigned = group.unassigned_topic.as_ref();
        self.unassigned_since_ms = unassigned.map(|_| self.unassigned_since_ms.unwrap_or(now_ms));
        let (topic, member) = unassigned?;
        let member = group.members.get(*member)?;
        let message = format!("{member} subscribes to {topic}, but the group's leader has assigned its partitions to nobody");
        let has_lasted = now_ms - self.unassigned_since_ms? >= limits::LAG_STALL_MS;
        has_lasted.then(|| new_problem(problem::TOPIC_UNASSIGNED, Some(topic), Some(member), message))
    }

    fn idle_problem(&self, group: &GroupSnapshot, now_ms: i64) -> Option<GroupProblem> {
        self.idle_since_ms.filter(|since_ms| now_ms - since_ms >= limits::LAG_STALL_MS)?;
        let message = format!("{} of its {} members have no partition", self.idle_members, group.members.len());
        Some(new_problem(problem::IDLE_MEMBERS, None, None, message))
    }

    pub(super) fn totals(&self) -> LagTotals {
        let partitions = self.partitions.iter();
        let lags_ms = partitions.clone().filter(|lag| lag.records().is_some()).map(PartitionLag::lag_ms);
        let is_unknown = lags_ms.clone().any(|lag_ms| lag_ms.is_none());
        LagTotals {
            records: partitions.clone().filter_map(PartitionLag::records).reduce(i64::saturating_add),
            // If some partition's lag is unknown, the known lags are only a lower bound, so report a maximum of 0 as unknown.
            lag_ms: lags_ms.flatten().max().filter(|lag_ms| *lag_ms > 0 || !is_unknown),
            expires_in_ms: partitions.map(|lag| lag.expires_in_ms).filter(|ms| *ms >= 0).min(),
            missed_records: self.losses.iter().map(|loss| loss.missed.total()).sum(),
            is_active: self.is_active(),
        }
    }

    pub(super) fn is_active(&self) -> bool {
        self.active_since_ms.is_some()
    }

    /// Whether the group has records to read, but its offsets have not advanced recently.
    pub(super) fn is_stalled(&self, now_ms: i64) -> bool {
        let is_old = |lag: &PartitionLag| lag.has_confirmed_record() && lag.lag_ms() > Some(limits::LAG_NOTICEABLE_MS);
        let has_moved = self
            .moved_ms
            .is_some_and(|moved_ms| now_ms - moved_ms < limits::REBALANCE_WINDOW_MS / 2);
        !has_moved && self.partitions.iter().any(is_old)
    }

    pub(super) fn has_records_to_read(&self) -> bool {
        self.partitions.iter().any(|lag| lag.has_records_to_read() || lag.stalled_ms > 0)
    }

    /// Clears the problems of a group that was deleted or has another coordinator. Returns whether its samples are worth retaining.
    pub(super) fn retire(&mut self, now_ms: i64) -> bool {
        self.problems = Vec::new();
        self.rise = None;
        self.is_self_assigned = false;
        self.active_since_ms = None;
        self.partitions.iter_mut().for_each(PartitionLag::on_unknown_end);
        self.series
            .points
            .iter()
            .any(|point| point.records > 0 && point.time_ms > now_ms - HISTORY_MS)
    }

    /// What tools need to know beyond the committed offsets to arrive at the same lag. Its `group` field is empty.
    pub(super) fn scope(&self, is_visible: &dyn Fn(&str) -> bool) -> LagScope {
        let uncommitted = self.partitions.iter().filter_map(|lag| {
            Some(UncommittedPartition {
                start_offset: lag.uncommitted_start().filter(|_| is_visible(&lag.topic))?,
                topic: lag.topic.to_string(),
                partition: lag.partition,
                ..UncommittedPartition::default()
            })
        });
        LagScope {
            left_topics: self.left_topics.iter().filter(|topic| is_visible(topic)).cloned().collect(),
            uncommitted: uncommitted.collect(),
            ..LagScope::default()
        }
    }

    /// Builds the group's lag report. `group` is its current state, if this broker coordinates it.
    pub(super) fn report(&self, group: Option<&GroupSnapshot>, is_visible: &dyn Fn(&str) -> bool) -> GroupLagReport {
        let mut report = GroupLagReport::default();
        if self
            .partitions
            .chunk_by(|a, b| a.topic == b.topic)
            .all(|topic| is_visible(&topic[0].topic))
        {
            let sample = |point: &Point| LagSample {
                time_ms: point.time_ms,
                records: point.records,
                lag_ms: point.lag_ms,
                ..LagSample::default()
            };
            report.samples = self.series.points.iter().map(sample).collect();
            report.trend = self.series.trend();
        }
        let Some(group) = group else { return report };
        report.is_coordinator = true;
        report.group_type = group.group_type.name().to_owned();
        report.state = group.state.name().to_owned();
        report.members = group.members.len() as i32;
        report.isolation = self.isolation;
        report.idle_members = self.idle_members as i32;
        report.missed_records = self
            .losses
            .iter()
            .filter(|loss| is_visible(&loss.topic))
            .map(|loss| loss.missed.total())
            .sum();
        let known = group
            .positions
            .iter()
            .filter_map(|position| Some((self.partition(position)?, position)));
        let mut known = Vec::from_iter(known.filter(|(lag, _)| is_visible(&lag.topic)));
        known.sort_by_key(|(lag, _)| Reverse((lag.lag_ms(), lag.records())));
        for (lag, position) in known.into_iter().take(limits::LAG_REPORTED_PARTITIONS_MAX) {
            let owner = position.owner.and_then(|owner| group.members.get(owner));
            report.partitions.push(wire::PartitionLag {
                topic: lag.topic.to_string(),
                partition: lag.partition,
                offset: lag.offset,
                records: lag.records().unwrap_or(-1),
                lag_ms: lag.records().and(lag.lag_ms()).unwrap_or(-1),
                expires_in_ms: lag.expires_in_ms,
                client_id: owner.map(|owner| owner.client_id.clone()),
                host: owner.map(|owner| owner.host.clone()),
                ..wire::PartitionLag::default()
            });
        }
        report
    }
}

fn add_loss(losses: &mut Vec<Loss>, topic: &Arc<str>, missed: Missed, is_pending: bool, now_ms: i64) {
    let records = missed.total();
    if records == 0 && !is_pending {
        return;
    }
    if let Some(loss) = losses.iter_mut().find(|loss| loss.topic == *topic) {
        loss.is_pending |= is_pending;
        if records > 0 {
            loss.missed.deleted = loss.missed.deleted.saturating_add(missed.deleted);
            loss.missed.skipped = loss.missed.skipped.saturating_add(missed.skipped);
            loss.last_ms = now_ms;
        }
    } else if records > 0 && losses.len() < limits::LAG_LOSSES_PER_GROUP_MAX {
        losses.reserve_exact(1);
        losses.push(Loss {
            topic: Arc::clone(topic),
            missed,
            first_ms: now_ms,
            last_ms: now_ms,
            is_pending,
        });
    }
}

impl Loss {
    fn to_problem(&self, now_ms: i64) -> GroupProblem {
        let mut message = format!("missed {} records of {}", self.missed.total(), self.topic);
        if self.last_ms > self.first_ms {
            message += &format!(" over {}", span_text(self.last_ms - self.first_ms));
        }
        if now_ms - self.last_ms >= limits::LAG_STALL_MS {
            message += &format!(", {} ago", span_text(now_ms - self.last_ms));
        }
        let Missed { deleted, skipped } = self.missed;
        message += &match skipped {
            0 => ": they were deleted before it got them".to_owned(),
            _ if deleted == 0 => ": auto.offset.reset skipped them".to_owned(),
            _ => format!(": {deleted} were deleted before it got them, and auto.offset.reset skipped another {skipped}"),
        };
        GroupProblem {
            is_only_skipped: deleted == 0,
            ..new_problem(problem::MISSED_RECORDS, Some(&self.topic), None, message)
        }
    }
}
