//! The lag of all groups of one broker, sampled in rounds.
//!
//! A round takes the groups in batches. For each, [`Lags::request`] builds the request for the partitions' leaders, and [`Lags::sample`]
//! takes their responses. [`Lags::end_round`] then retires the groups that were not seen.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use dohle_protocol::group_observations::{GroupLagReport, GroupProblem, LagScope, problem};
use dohle_protocol::observations::{Event, HISTORY_MS, ObservationRequest};
use dohle_protocol::partition_progress::{PartitionProgress, WantedPartition};

use super::group_lag::{GroupLag, LagTotals};
use super::partition_lag::PartitionLag;
use crate::limits;
use crate::snapshot::GroupSnapshot;

/// The leaders' reports by topic and partition. A partition whose leader has not responded is missing.
pub type ProgressByPartition = BTreeMap<String, BTreeMap<i32, PartitionProgress>>;

#[derive(Debug, Default)]
pub struct Lags {
    groups: BTreeMap<String, Box<GroupLag>>,
    round: u64,
    tally: Tally,
    /// To limit disk reads, a sampling round reads only one in this many of the record timestamps it needs, and others in the next round.
    read_stride: usize,
    /// The timeline events for problems that began or ended, oldest first.
    notes: VecDeque<Event>,
    note_bytes: usize,
    /// The time of the latest timeline event that was dropped to stay within the memory limit.
    dropped_ms: Option<i64>,
}

#[derive(Debug, Default)]
struct Tally {
    items: usize,
    wanted_reads: usize,
    reads: usize,
    has_active_group: bool,
    has_backlog: bool,
}

/// The offsets of one partition that its leader is asked about, to compute the lag of a batch of groups.
#[derive(Debug, Default)]
struct WantedOffsets {
    offsets: BTreeSet<i64>,
    /// The offsets whose record timestamp must be read from the log.
    aged: BTreeSet<i64>,
}

impl Lags {
    pub fn request(&mut self, groups: &[GroupSnapshot]) -> Vec<WantedPartition> {
        let mut wanted: BTreeMap<(&str, i32), WantedOffsets> = BTreeMap::new();
        let stride = self.read_stride.max(1);
        for group in groups {
            let known = self.groups.get(&group.id);
            for position in &group.positions {
                let (offset, needs_read) = PartitionLag::wanted(known.and_then(|known| known.partition(position)), position);
                let WantedOffsets { offsets, aged } = wanted.entry((&position.topic, position.partition)).or_default();
                if offset < 0 {
                    continue;
                }
                offsets.insert(offset);
                if needs_read && !aged.contains(&offset) {
                    self.tally.wanted_reads += 1;
                    let is_selected = (self.tally.wanted_reads + self.round as usize).is_multiple_of(stride);
                    if is_selected && self.tally.reads < limits::LAG_READS_PER_ROUND_MAX {
                        self.tally.reads += 1;
                        aged.insert(offset);
                    }
                }
            }
        }
        let mut partitions = Vec::with_capacity(wanted.len());
        for ((topic, partition), WantedOffsets { offsets, aged }) in wanted {
            partitions.push(WantedPartition {
                topic: topic.to_owned(),
                partition,
                offsets: offsets.into_iter().collect(),
                aged_offsets: aged.into_iter().collect(),
                ..WantedPartition::default()
            });
        }
        partitions
    }

    pub fn sample(&mut self, groups: &[GroupSnapshot], progress: &ProgressByPartition, now_ms: i64) {
        let points_max = (limits::LAG_POINTS_MAX / self.groups.len().max(groups.len()).max(1)).clamp(4, limits::LAG_POINTS_PER_GROUP_MAX);
        for group in groups {
            self.tally.items += group.items();
            if !self.groups.contains_key(&group.id) {
                self.groups.insert(group.id.clone(), Box::default());
            }
            let lag = self.groups.get_mut(&group.id).expect("it was just added");
            lag.round = self.round + 1;
            let before = lag.sample(group, progress, now_ms, points_max);
            let is_consuming = lag.is_active() && !group.positions.is_empty();
            self.tally.has_active_group |= is_consuming || !group.members.is_empty();
            self.tally.has_backlog |= lag.is_active() && lag.has_records_to_read();
            for note in changes(&group.id, &before, &lag.problems, now_ms) {
                self.add_note(note);
            }
        }
    }

    /// Ends a sampling round, and returns the time until the next. `None` means that no group is active, so rounds run only on demand.
    pub fn end_round(&mut self, now_ms: i64) -> Option<i64> {
        self.round += 1;
        let mut retired = 0;
        self.groups.retain(|_, lag| {
            let is_current = lag.round == self.round;
            let is_retired = !is_current && lag.retire(now_ms) && retired < limits::LAG_RETIRED_GROUPS_MAX;
            retired += usize::from(is_retired);
            is_current || is_retired
        });
        while let Some(note) = self.notes.pop_front_if(|note| note.time_ms <= now_ms - HISTORY_MS) {
            self.note_bytes -= note_bytes(&note);
        }
        let tally = std::mem::take(&mut self.tally);
        self.read_stride = tally.wanted_reads.div_ceil(limits::LAG_READS_PER_ROUND_MAX);
        let interval_ms = match tally.has_backlog {
            true => limits::LAG_INTERVAL_MS,
            false => limits::LAG_QUIET_INTERVAL_MS,
        };
        tally
            .has_active_group
            .then(|| interval_ms.max(tally.items as i64 / limits::LAG_ITEMS_PER_MS))
    }

    pub fn totals(&self) -> impl Iterator<Item = (&str, LagTotals)> {
        let present = self.groups.iter().filter(|(_, lag)| lag.round >= self.round);
        present.map(|(id, lag)| (id.as_str(), lag.totals()))
    }

    /// The problems of one group, or of all groups for `None`, each with its group id. The problem's own `group` field is empty.
    pub fn problems(&self, group_id: Option<&str>) -> impl Iterator<Item = (&str, &GroupProblem)> {
        let all = group_id.is_none().then(|| self.groups.iter());
        let groups = all
            .into_iter()
            .flatten()
            .chain(group_id.and_then(|id| self.groups.get_key_value(id)));
        groups.flat_map(|(id, lag)| lag.problems.iter().map(move |problem| (id.as_str(), problem)))
    }

    /// The groups without members that have committed recently, and whose partitions are being read.
    pub fn self_assigned(&self) -> impl Iterator<Item = &str> {
        self.groups
            .iter()
            .filter(|(_, lag)| lag.is_self_assigned)
            .map(|(id, _)| id.as_str())
    }

    /// Whether the group has records to read, but its offsets have not advanced recently.
    pub fn is_stalled(&self, group_id: &str, now_ms: i64) -> bool {
        self.groups.get(group_id).is_some_and(|lag| lag.is_stalled(now_ms))
    }

    /// Builds a group's lag report for the topics that pass `is_visible`. `group` is its current state, if this broker coordinates it.
    pub fn report(&self, group_id: &str, group: Option<&GroupSnapshot>, is_visible: &dyn Fn(&str) -> bool) -> Option<GroupLagReport> {
        match self.groups.get(group_id) {
            Some(lag) => Some(lag.report(group, is_visible)),
            None => group.map(|group| GroupLagReport {
                idle_members: -1,
                missed_records: -1,
                ..GroupLag::default().report(Some(group), is_visible)
            }),
        }
    }

    /// The scopes of the groups whose lag does not follow from their committed offsets alone.
    pub fn scopes<'a>(&'a self, group_id: Option<&'a str>, is_visible: &'a dyn Fn(&str) -> bool) -> impl Iterator<Item = LagScope> + 'a {
        let wanted = self
            .groups
            .iter()
            .filter(move |(id, _)| group_id.is_none_or(|wanted| wanted == id.as_str()));
        let present = wanted.filter(|(_, lag)| lag.round >= self.round);
        present.filter_map(move |(id, lag)| {
            let scope = lag.scope(is_visible);
            let is_needed = !scope.left_topics.is_empty() || !scope.uncommitted.is_empty();
            is_needed.then(|| LagScope {
                group: id.clone(),
                ..scope
            })
        })
    }

    pub fn timeline(&self, request: &ObservationRequest) -> Vec<Event> {
        self.notes.iter().filter(|note| request.includes(note)).cloned().collect()
    }

    /// Whether timeline events of the last hour were dropped.
    pub fn is_truncated(&self, now_ms: i64) -> bool {
        self.dropped_ms.is_some_and(|time_ms| time_ms > now_ms - HISTORY_MS)
    }

    fn add_note(&mut self, note: Event) {
        self.note_bytes += note_bytes(&note);
        self.notes.push_back(note);
        while self.note_bytes > limits::LAG_NOTE_BYTES_MAX
            && let Some(oldest) = self.notes.pop_front()
        {
            self.note_bytes -= note_bytes(&oldest);
            self.dropped_ms = Some(oldest.time_ms);
        }
    }
}

fn note_bytes(note: &Event) -> usize {
    let names = [&note.group, &note.topic, &note.client_id, &note.host].into_iter().flatten();
    2 * size_of::<Event>() + note.kind.len() + note.message.len() + names.map(String::len).sum::<usize>()
}

/// A timeline event for each problem that began or ended. The event for an end describes the problem as it was last seen.
fn changes(group_id: &str, before: &[GroupProblem], after: &[GroupProblem], now_ms: i64) -> Vec<Event> {
    let is_among = |problem: &GroupProblem, others: &[GroupProblem]| {
        others
            .iter()
            .any(|other| other.kind == problem.kind && other.topic == problem.topic)
    };
    let note = |problem: &GroupProblem, kind: String, message: String| Event {
        time_ms: now_ms,
        last_ms: now_ms,
        kind,
        message,
        group: Some(group_id.to_owned()),
        topic: problem.topic.clone(),
        client_id: problem.client_id.clone(),
        host: problem.host.clone(),
        ..Event::default()
    };
    // Missed records get no end event, because that problem only ages out of the last hour.
    let ended = before
        .iter()
        .filter(|it| !is_among(it, after) && it.kind != problem::MISSED_RECORDS);
    let ended = ended.map(|it| {
        note(
            it,
            format!("{}_ended", it.kind),
            format!("Ended in group {group_id}: {}", it.message),
        )
    });
    let begun = after.iter().filter(|it| !is_among(it, before));
    let begun = begun.map(|it| note(it, it.kind.clone(), format!("Group {group_id}: {}", it.message)));
    ended.chain(begun).collect()
}
