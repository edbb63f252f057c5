//! Any fetches, acknowledgements and failed writes on a share partition: no record has two holders, and all are settled in the end.

#![cfg_attr(fuzzing, no_main)]

#[path = "input/mod.rs"]
mod input;

use dohle_protocol::id::Offset;
use dohle_share::{AcknowledgeType, AcknowledgementBatch, AcquireLimits, AcquireMode, AcquiredRange, Acquisition};
use dohle_share::{LogBatch, ShareConfig, SharePartition};
use input::Input;
use libfuzzer_sys::fuzz_target;
use std::collections::BTreeMap;

const MEMBERS: [&str; 3] = ["a", "b", "c"];
const LOCK_MS: i64 = 200;
const DELIVERIES_MAX: i16 = 4;
const BATCHES: usize = 12;
/// Each round settles at least one record, or ends the delay of one.
const DRAIN_ROUNDS_MAX: usize = 500;

fuzz_target!(|data: &[u8]| {
    let mut input = Input(data);
    let mut world = World::new(&mut input);
    while !input.0.is_empty() {
        let start = world.partition.start_offset();
        world.step(&mut input);
        assert!(world.partition.start_offset() >= start);
    }
    world.drain();
});

struct World {
    partition: SharePartition,
    log: Vec<LogBatch>,
    now_ms: i64,
    is_writing: bool,
    /// By offset, the holder and the expiry of each lock that has not been acknowledged.
    locks: BTreeMap<i64, (&'static str, i64)>,
}

impl World {
    fn new(input: &mut Input) -> World {
        let options = input.byte();
        let config = ShareConfig {
            lock_duration_ms: LOCK_MS,
            delivery_count_limit: DELIVERIES_MAX,
            record_locks_max: 12,
            limits_span: options & 1 != 0,
            dead_letters_enabled: options & 2 != 0,
            key_ordering: options & 4 != 0,
            backoff_ms: i64::from(options & 8),
            ..ShareConfig::default()
        };
        let mut end = 0;
        let batches = (0..BATCHES).map(|_| {
            let first = end + input.one_of(&[0, 0, 0, 2]);
            end = first + input.one_of(&[1, 2, 5]);
            let is_skipped = input.byte() > 220;
            let offsets = (first..end).filter(|_| !is_skipped);
            LogBatch {
                base_offset: Offset(first),
                next_offset: Offset(end),
                bytes: 100,
                is_skipped,
                keys: offsets.map(|offset| (Offset(offset), offset as u64 % 4)).collect(),
            }
        });
        World {
            partition: SharePartition::new(Offset(0), config),
            log: batches.collect(),
            now_ms: 0,
            is_writing: false,
            locks: BTreeMap::new(),
        }
    }

    fn step(&mut self, input: &mut Input) {
        let member = input.one_of(&MEMBERS);
        match input.byte() % 16 {
            0..=3 => {
                let mode = input.one_of(&[AcquireMode::BatchOptimized, AcquireMode::RecordLimit]);
                self.fetch(member, AcquireLimits::records(mode, input.one_of(&[1, 3, 500])));
            }
            4..=8 => self.acknowledge(member, input),
            9..=11 => self.write(input.byte() < 200),
            12 => self.advance(input.byte().into()),
            13 => {
                self.partition.release_member(member, self.now_ms);
                self.locks.retain(|_, (holder, _)| *holder != member);
            }
            14 => self.write_dead_letters(),
            _ => {
                let deleted = usize::from(input.byte() % 2).min(self.log.len() - 1);
                self.log.drain(..deleted);
                self.partition.advance_log_start(self.log[0].base_offset);
            }
        }
    }

    fn fetch(&mut self, member: &'static str, limits: AcquireLimits) -> Vec<AcquiredRange> {
        let mut acquisition = Acquisition::new(member.into(), limits);
        self.partition.advance_log_start(self.log[0].base_offset);
        while let Some(offset) = self.partition.next_offset(&acquisition)
            && let Some(first) = self.log.iter().position(|batch| batch.next_offset > offset)
        {
            self.partition.acquire(&mut acquisition, &self.log[first..], self.now_ms, |_| {});
        }
        let ranges = acquisition.into_ranges();
        assert!(ranges.iter().all(|range| (1..=DELIVERIES_MAX).contains(&range.delivery_count)));
        for offset in ranges.iter().flat_map(|range| range.first_offset.0..=range.last_offset.0) {
            let batch = self
                .log
                .iter()
                .find(|batch| (batch.base_offset.0..batch.next_offset.0).contains(&offset));
            assert!(batch.is_some_and(|batch| !batch.is_skipped), "{offset} is not a deliverable record");
            assert_eq!(
                self.locks.insert(offset, (member, self.now_ms + LOCK_MS)),
                None,
                "{offset} has two holders"
            );
        }
        ranges
    }

    fn acknowledge(&mut self, member: &str, input: &mut Input) {
        let own = self
            .locks
            .iter()
            .find(|(_, lock)| lock.0 == member)
            .map_or(0, |(offset, _)| *offset);
        let first = input.one_of(&[own, own, own, own, own + 1, own + 5, -1, i64::MAX]);
        let last = first.saturating_add(input.one_of(&[0, 0, 0, 1, 2, -1, i64::MAX]));
        let count = input.one_of(&[1, 1, 1, 2, 3, 0]);
        let batch = AcknowledgementBatch {
            first_offset: Offset(first),
            last_offset: Offset(last),
            types: (0..count).map(|_| input.one_of(&[0, 1, 2, 2, 3, 4, 5])).collect(),
        };
        if self.partition.acknowledge(member, &[batch], self.now_ms).is_ok() {
            // Acknowledgements below the log start are ignored.
            let applied = first.max(self.log[0].base_offset.0)..=last;
            assert!(
                self.locks
                    .iter()
                    .all(|(offset, lock)| !applied.contains(offset) || lock.0 == member)
            );
            self.locks.retain(|offset, _| !applied.contains(offset));
        }
    }

    /// Finishes the write in flight, and begins the next.
    fn write(&mut self, has_succeeded: bool) {
        if self.is_writing {
            self.partition.finish_write(has_succeeded, self.now_ms);
        }
        self.is_writing = self.partition.take_write().is_some();
    }

    fn write_dead_letters(&mut self) {
        let due = Vec::from_iter(self.partition.dead_letters());
        self.partition.finish_dead_letters(&due);
    }

    fn advance(&mut self, ms: i64) {
        self.now_ms += ms;
        self.partition.expire(self.now_ms);
        self.locks.retain(|_, (_, expires_ms)| *expires_ms > self.now_ms);
    }

    /// One member accepts whatever is left.
    fn drain(&mut self) {
        for _ in 0..DRAIN_ROUNDS_MAX {
            self.advance(LOCK_MS);
            for range in self.fetch(MEMBERS[0], AcquireLimits::records(AcquireMode::BatchOptimized, 500)) {
                let batch = AcknowledgementBatch::new(range.first_offset, range.last_offset, AcknowledgeType::Accept);
                self.partition.acknowledge(MEMBERS[0], &[batch], self.now_ms).unwrap();
            }
            self.write_dead_letters();
            self.write(true);
            if self.partition.start_offset() == self.log[self.log.len() - 1].next_offset {
                return;
            }
        }
        panic!("the share partition is stuck: {:?}", self.partition);
    }
}
