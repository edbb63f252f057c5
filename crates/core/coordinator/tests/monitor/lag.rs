//! Diagnosing why a group lags, and when it is not at fault.

use std::collections::BTreeSet;

use dohle_coordinator::monitor::{LagTotals, Lags, ProgressByPartition};
use dohle_coordinator::{GroupSnapshot, GroupState, GroupType, MemberInfo, Position, limits};
use dohle_protocol::group_observations::problem;
use dohle_protocol::partition_progress::{
    NOTHING_TO_READ, OffsetAge, PartitionProgress, PartitionReader, SkippedRange, UNKNOWN, WantedPartition,
};
use dohle_protocol::placement::java_hash;

const STEP_MS: i64 = 5_000;
const DAY_MS: i64 = 86_400_000;

/// A simulated group that consumes one partition.
struct Scene {
    lags: Lags,
    now_ms: i64,
    group: GroupSnapshot,
    /// When each record was written.
    written_ms: Vec<i64>,
    retention_ms: i64,
    /// The offset that the member has fetched up to, and when.
    fetched: (i64, i64),
    /// The first offset of an open transaction.
    open_from: Option<i64>,
    has_leader: bool,
    skips: Vec<SkippedRange>,
    /// The kinds of all problems so far.
    seen: BTreeSet<String>,
    log_reads: usize,
}

fn group(id: &str) -> GroupSnapshot {
    GroupSnapshot {
        id: id.to_owned(),
        group_type: GroupType::Classic,
        state: GroupState::Stable,
        left_topics: Vec::new(),
        is_streams: false,
        members: vec![MemberInfo::new("member", None, "app", "/10.0.0.1")],
        idle_members: 0,
        unassigned_topic: None,
        positions: vec![Position {
            offset: 0,
            owner: Some(0),
            ..Position::unread("t", 0)
        }],
    }
}

impl Scene {
    /// A group that has kept up for a minute.
    fn new() -> Scene {
        let mut scene = Scene {
            lags: Lags::default(),
            now_ms: 100 * DAY_MS,
            group: group("g"),
            written_ms: Vec::new(),
            retention_ms: 7 * DAY_MS,
            fetched: (0, 0),
            open_from: None,
            has_leader: true,
            skips: Vec::new(),
            seen: BTreeSet::new(),
            log_reads: 0,
        };
        scene.run(60, |scene| scene.write(10).fetch(10).commit());
        scene
    }

    fn end(&self) -> i64 {
        self.written_ms.len() as i64
    }

    fn write(&mut self, records: usize) -> &mut Scene {
        self.written_ms.extend(std::iter::repeat_n(self.now_ms, records));
        self
    }

    fn fetch(&mut self, records: i64) -> &mut Scene {
        let next = (self.fetched.0 + records).min(self.open_from.unwrap_or(self.end()));
        if next > self.fetched.0 {
            self.fetched = (next, self.now_ms);
        }
        self
    }

    fn commit(&mut self) -> &mut Scene {
        let position = &mut self.group.positions[0];
        (position.offset, position.commit_ms) = (self.fetched.0, self.now_ms);
        self
    }

    fn set_running(&mut self, is_running: bool) {
        self.group.members = if is_running { group("g").members } else { Vec::new() };
        self.group.positions[0].owner = is_running.then_some(0);
    }

    fn progress(&self, wanted: &WantedPartition) -> ProgressByPartition {
        let start = self.written_ms.partition_point(|ms| self.now_ms - ms > self.retention_ms) as i64;
        let age_ms = |offset: i64| self.now_ms - self.written_ms[offset as usize];
        let age = |&offset: &i64| OffsetAge {
            offset,
            age_ms: match wanted.aged_offsets.contains(&offset) {
                true if start == self.end() => NOTHING_TO_READ,
                true => age_ms(offset.max(start)),
                false => UNKNOWN,
            },
            expires_in_ms: (self.retention_ms - age_ms(offset)).max(0),
            ..OffsetAge::default()
        };
        let reader = PartitionReader {
            client_hash: java_hash("app"),
            next_offset: self.fetched.0,
            idle_ms: self.now_ms - self.fetched.1,
            ..PartitionReader::default()
        };
        let progress = PartitionProgress {
            log_start_offset: start,
            last_stable_offset: self.open_from.unwrap_or(self.end()),
            high_watermark: self.end(),
            open_producer_id: self.open_from.map_or(-1, |_| 7),
            open_ms: self.open_from.map_or(0, age_ms),
            retention_ms: self.retention_ms,
            offsets: wanted.offsets.iter().filter(|offset| **offset < self.end()).map(age).collect(),
            has_all_readers: true,
            readers: vec![reader],
            skips: self.skips.clone(),
            ..PartitionProgress::default()
        };
        self.has_leader
            .then(|| ("t".to_owned(), [(0, progress)].into()))
            .into_iter()
            .collect()
    }

    /// Advances the clock and samples the lag, calling `step` before each sample.
    fn run(&mut self, seconds: i64, step: impl Fn(&mut Scene) -> &mut Scene) {
        for _ in 0..seconds * 1_000 / STEP_MS {
            self.now_ms += STEP_MS;
            step(self);
            let groups = [self.group.clone()];
            let wanted = self.lags.request(&groups);
            self.log_reads += wanted[0].aged_offsets.len();
            let progress = self.progress(&wanted[0]);
            self.lags.sample(&groups, &progress, self.now_ms);
            self.lags.end_round(self.now_ms);
            self.seen.extend(self.lags.problems(None).map(|(_, problem)| problem.kind.clone()));
        }
    }

    fn problems(&self) -> Vec<(&str, &str)> {
        self.lags
            .problems(None)
            .map(|(_, it)| (it.kind.as_str(), it.message.as_str()))
            .collect()
    }

    fn totals(&self) -> LagTotals {
        self.lags.totals().next().unwrap().1
    }
}

#[test]
fn a_group_that_keeps_up_or_has_nothing_to_read_is_silent_and_costs_no_reads() {
    let mut scene = Scene::new();
    scene.log_reads = 0;
    scene.run(600, |scene| scene.commit().write(1_000).fetch(1_000));
    assert_eq!(scene.log_reads, 0);
    scene.run(3_600, Scene::commit);
    assert_eq!(scene.totals().lag_ms, Some(0));
    scene.run(5, |scene| scene.write(1).fetch(1));
    scene.run(60, Scene::commit);
    assert_eq!(scene.seen, BTreeSet::new());
}

#[test]
fn a_nightly_batch_is_silent_while_it_sleeps_and_while_it_catches_up() {
    let mut scene = Scene::new();
    scene.set_running(false);
    scene.run(23 * 3_600, |scene| scene.write(1));
    let totals = scene.totals();
    assert_eq!(
        (totals.lag_ms, totals.expires_in_ms),
        (Some(82_795_000), Some(7 * DAY_MS - 82_795_000))
    );
    scene.set_running(true);
    scene.run(3_600, |scene| scene.write(1).fetch(30).commit());
    assert_eq!((scene.totals().records, &scene.seen), (Some(0), &BTreeSet::new()));
}

#[test]
fn a_member_is_not_blamed_while_the_partition_has_no_leader() {
    let mut scene = Scene::new();
    scene.run(10, |scene| scene.write(10));
    scene.has_leader = false;
    scene.run(600, |scene| scene);
    assert_eq!(scene.totals().lag_ms, None);
    scene.has_leader = true;
    scene.run(10, |scene| scene.write(10));
    scene.run(60, |scene| scene.write(10).fetch(100).commit());
    assert_eq!(scene.seen, BTreeSet::new());
}

#[test]
fn a_stalled_member_is_named_with_what_it_does_until_it_goes_on() {
    let mut scene = Scene::new();
    scene.run(40, |scene| scene.write(10));
    let stopped = "client \"app\" at 10.0.0.1 has stopped fetching, and has stood at offset 120 of t-0 for 35s, 80 records behind";
    assert_eq!(scene.problems(), [(problem::NOT_FETCHING, stopped)]);
    scene.run(5, |scene| scene.write(10).fetch(100));
    let stuck = "client \"app\" at 10.0.0.1 has been stuck at offset 120 of t-0 for 40s, 90 records behind";
    assert_eq!(scene.problems(), [(problem::STUCK, stuck)]);
    scene.group.members[0].id = "successor".to_owned();
    scene.run(5, |scene| scene.write(10).fetch(10));
    assert_eq!(scene.problems()[0].0, problem::NOT_COMMITTING);
    scene.run(5, Scene::commit);
    assert_eq!(scene.problems(), []);
}

#[test]
fn an_open_transaction_is_blamed_instead_of_the_member() {
    let mut scene = Scene::new();
    scene.open_from = Some(scene.end());
    scene.run(60, |scene| scene.write(10).fetch(10).commit());
    let waits = "waits at offset 120 of t-0 for a transaction of producer 7, open for 55s";
    assert_eq!((scene.problems(), scene.seen.len()), (vec![(problem::BLOCKED, waits)], 1));
    scene.open_from = None;
    scene.run(5, |scene| scene.fetch(1_000));
    scene.run(5, Scene::commit);
    assert_eq!((scene.problems(), scene.seen.len()), (vec![], 1));
}

#[test]
fn transactions_that_end_at_regular_checkpoints_are_no_problem_until_one_is_overdue() {
    let mut scene = Scene::new();
    let checkpoint = |scene: &mut Scene, seconds| {
        scene.open_from = Some(scene.end());
        scene.run(seconds, |scene| scene.commit().write(10).fetch(1_000));
    };
    checkpoint(&mut scene, 120);
    scene.seen.clear();
    (0..10).for_each(|_| checkpoint(&mut scene, 120));
    assert_eq!(scene.seen, BTreeSet::new());
    checkpoint(&mut scene, 250);
    assert_eq!(scene.problems()[0].0, problem::BLOCKED);
}

#[test]
fn a_group_without_members_is_running_while_its_partition_is_read() {
    let mut scene = Scene::new();
    scene.set_running(false);
    scene.run(40, |scene| scene.write(10).fetch(10));
    assert_eq!(Vec::from_iter(scene.lags.self_assigned()), ["g"]);
    scene.run(20, |scene| scene.write(10));
    assert_eq!(scene.lags.self_assigned().count(), 0);
}

#[test]
fn short_transactions_do_not_hide_a_member_that_is_stuck() {
    let mut scene = Scene::new();
    scene.run(60, |scene| {
        scene.open_from = Some(scene.end());
        scene.write(10).fetch(100)
    });
    assert_eq!((scene.problems()[0].0, scene.seen.len()), (problem::STUCK, 1));
}

#[test]
fn a_slow_group_is_reported_while_its_lag_grows() {
    let mut scene = Scene::new();
    scene.run(60, |scene| scene.write(10).fetch(2).commit());
    assert_eq!(scene.problems()[0].0, problem::LAG_GROWS);
    scene.run(60, |scene| scene.write(10).fetch(12).commit());
    assert_eq!(scene.problems(), []);
    assert_eq!(scene.lags.report("g", None, &|_| true).unwrap().trend, -1);
}

#[test]
fn retention_is_announced_before_it_overtakes_a_group_and_the_loss_is_counted_after() {
    let mut scene = Scene::new();
    scene.retention_ms = 600_000;
    scene.set_running(false);
    scene.run(305, |scene| scene.write(10));
    let warning = "is 5min behind in t-0, and retention can delete the record at its offset 120 in 5min";
    assert_eq!(
        (scene.problems(), scene.totals().missed_records),
        (vec![(problem::NEAR_RETENTION, warning)], 0)
    );
    scene.run(315, |scene| scene.write(10));
    assert_eq!(
        (scene.problems()[0].0, scene.totals().missed_records),
        (problem::MISSED_RECORDS, 30)
    );
    scene.set_running(true);
    scene.fetched.0 = scene.end();
    scene.run(3_000, |scene| scene.write(10).fetch(10).commit());
    assert_eq!(scene.totals().missed_records, 30);
    scene.run(700, |scene| scene.write(10).fetch(10).commit());
    assert_eq!(scene.problems(), []);
}

#[test]
fn a_member_that_has_committed_before_the_first_sample_is_stuck_and_one_that_joined_later_does_not_commit() {
    for (joined_after_commit_ms, kind) in [(-100, problem::STUCK), (100, problem::NOT_COMMITTING)] {
        let mut scene = Scene::new();
        scene.lags = Lags::default();
        scene.group.members[0].joined_ms = Some(scene.now_ms + joined_after_commit_ms);
        scene.run(40, |scene| scene.write(10).fetch(10));
        assert_eq!(scene.problems()[0].0, kind);
    }
}

#[test]
fn a_consumer_that_resets_commits_and_ends_between_two_samples_has_missed_deleted_and_skipped_records() {
    let mut scene = Scene::new();
    scene.retention_ms = 600_000;
    scene.set_running(false);
    scene.write(100).now_ms += DAY_MS;
    scene.skips.push(SkippedRange {
        from_offset: 120,
        to_offset: 250,
        ago_ms: 1_000,
        ..SkippedRange::default()
    });
    scene.run(5, |scene| scene.write(40).fetch(140).commit());
    let missed = "missed 130 records of t: 100 were deleted before it got them, and auto.offset.reset skipped another 30";
    assert_eq!(scene.problems(), [(problem::MISSED_RECORDS, missed)]);
}

#[test]
fn the_deleted_last_offset_of_a_log_is_missed_only_if_it_was_seen_to_be_a_record() {
    for is_seen in [false, true] {
        let mut scene = Scene::new();
        scene.set_running(false);
        scene.write(1);
        scene.run(if is_seen { 10 } else { 0 }, |scene| scene);
        scene.now_ms += 8 * DAY_MS;
        scene.run(10, |scene| scene);
        assert_eq!(scene.totals().missed_records, i64::from(is_seen));
    }
}

#[test]
fn a_report_has_nothing_of_a_topic_that_the_user_may_not_describe() {
    let scene = Scene::new();
    let sizes = |is_visible: bool| {
        let report = scene.lags.report("g", Some(&scene.group), &|_| is_visible).unwrap();
        (report.samples.len(), report.partitions.len())
    };
    assert_eq!((sizes(true), sizes(false)), ((2, 1), (0, 0)));
}

#[test]
fn many_groups_are_sampled_less_often_and_spread_their_log_reads() {
    let mut scene = Scene::new();
    scene.write(5_000);
    let at_offset = |number: i64| {
        let mut group = group(&format!("g{number}"));
        group.positions[0].offset = number;
        group
    };
    let groups = Vec::from_iter((0..3_000).map(at_offset));
    let mut lags = Lags::default();
    // Each round limits its log reads based on the previous round's demand, so check several rounds against the limit.
    for _ in 0..5 {
        let wanted = lags.request(&groups);
        assert!(wanted[0].aged_offsets.len() <= limits::LAG_READS_PER_ROUND_MAX);
        lags.sample(&groups, &scene.progress(&wanted[0]), scene.now_ms);
        lags.end_round(scene.now_ms);
    }
    assert!(lags.totals().all(|(_, totals)| totals.lag_ms.is_some()));

    let groups = Vec::from_iter((0..50_000).map(|number| group(&number.to_string())));
    lags.sample(&groups, &ProgressByPartition::new(), scene.now_ms);
    assert_eq!(lags.end_round(scene.now_ms), Some(75_000));
    assert_eq!((lags.end_round(scene.now_ms), lags.totals().count()), (None, 0));
}
