//! What a group misses before its first commit in a partition, and when it misses nothing.

use dohle_coordinator::monitor::{Lags, ProgressByPartition};
use dohle_coordinator::{GroupSnapshot, GroupState, GroupType, MemberInfo, Position};
use dohle_protocol::partition_progress::{PartitionProgress, PartitionReader};
use dohle_protocol::placement::java_hash;

/// A group with one member, which has committed in partition 0 of a topic. The tests are about partition 1.
struct Scene {
    lags: Lags,
    now_ms: i64,
    position: Option<Position>,
    progress: PartitionProgress,
}

impl Scene {
    fn new() -> Scene {
        Scene {
            lags: Lags::default(),
            now_ms: 1_000_000,
            position: None,
            progress: PartitionProgress {
                has_all_readers: true,
                leader_epoch: 0,
                ..PartitionProgress::default()
            },
        }
    }

    /// Partition 1 is added after the first sample, and gets 100 records before the member learns of it.
    fn with_added_partition() -> Scene {
        let mut scene = Scene::new();
        scene.sample();
        scene.position = Some(Position {
            added_ms: Some(scene.now_ms + 1),
            ..Position::unread("t", 1)
        });
        scene.progress.high_watermark = 100;
        scene
    }

    fn read(&mut self, client_id: &str, first_offset: i64, next_offset: i64) {
        self.progress.high_watermark = self.progress.high_watermark.max(next_offset);
        self.progress.readers.push(PartitionReader {
            client_hash: java_hash(client_id),
            first_offset,
            next_offset,
            ..PartitionReader::default()
        });
    }

    /// Gives the member the partition, with this committed offset.
    fn own(&mut self, offset: i64) {
        let position = self.position.get_or_insert_with(|| Position::unread("t", 1));
        position.owner = Some(0);
        position.offset = offset;
        position.commit_ms = if offset < 0 { -1 } else { self.now_ms };
    }

    /// Returns the lag and the missed records.
    fn sample(&mut self) -> (i64, i64) {
        self.now_ms += 5_000;
        let first = Position {
            offset: 0,
            commit_ms: self.now_ms,
            owner: Some(0),
            ..Position::unread("t", 0)
        };
        let group = GroupSnapshot {
            id: "g".to_owned(),
            group_type: GroupType::Classic,
            state: GroupState::Stable,
            is_streams: false,
            members: vec![MemberInfo::new("member", None, "app", "/10.0.0.1")],
            idle_members: 0,
            positions: [first].into_iter().chain(self.position.clone()).collect(),
            left_topics: Vec::new(),
            unassigned_topic: None,
        };
        let partitions = [(0, PartitionProgress::default()), (1, self.progress.clone())];
        let progress = ProgressByPartition::from([("t".to_owned(), partitions.into())]);
        self.lags.sample(&[group], &progress, self.now_ms);
        self.lags.end_round(self.now_ms);
        let totals = self.lags.totals().next().unwrap().1;
        (totals.records.unwrap(), totals.missed_records)
    }
}

#[test]
fn the_first_records_of_an_added_partition_are_lag_until_they_are_read_or_skipped() {
    for (first_offset, missed) in [(0, 0), (100, 100)] {
        for is_sampled_before in [true, false] {
            let mut scene = Scene::with_added_partition();
            if is_sampled_before {
                assert_eq!(scene.sample(), (100, 0));
            }
            scene.read("other", 0, 110);
            scene.read("app", first_offset, 110);
            scene.own(110);
            assert_eq!([scene.sample(), scene.sample()], [(0, missed); 2]);
        }
    }
}

#[test]
fn a_consumer_that_commits_the_end_without_reading_has_skipped_unless_the_leader_may_not_know_its_reads() {
    for (leader_epoch, has_all_readers, missed) in [(0, true, 100), (1, true, 0), (-1, true, 0), (0, false, 0)] {
        let mut scene = Scene::with_added_partition();
        scene.sample();
        scene.progress.leader_epoch = leader_epoch;
        scene.progress.has_all_readers = has_all_readers;
        scene.own(100);
        assert_eq!(scene.sample(), (0, missed));
    }
}

#[test]
fn a_group_that_begins_at_the_end_of_an_old_partition_neither_lags_nor_misses_records() {
    let mut scene = Scene::new();
    scene.progress.high_watermark = 100;
    scene.own(-1);
    assert_eq!(scene.sample(), (0, 0));
    scene.read("app", 100, 105);
    assert_eq!(scene.sample(), (5, 0));
    scene.own(105);
    assert_eq!(scene.sample(), (0, 0));
}

#[test]
fn a_consumer_that_restarts_before_its_first_commit_misses_what_was_written_meanwhile() {
    let mut scene = Scene::new();
    scene.progress.high_watermark = 100;
    scene.own(-1);
    scene.sample();
    scene.read("app", 100, 105);
    scene.read("app", 120, 125);
    scene.own(125);
    assert_eq!(scene.sample(), (0, 15));
}
