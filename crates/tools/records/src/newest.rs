//! Keeps the lines of the newest records, by time over all partitions.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use dohle_client::ConsumerRecord;

/// The time, offset and partition.
type Rank = (i64, i64, i32);

pub(crate) struct Newest {
    count: usize,
    /// The oldest is on top.
    lines: BinaryHeap<Reverse<(Rank, Vec<u8>)>>,
}

fn rank(record: &ConsumerRecord) -> Rank {
    (record.timestamp_ms, record.offset, record.partition)
}

impl Newest {
    pub(crate) fn new(count: usize) -> Newest {
        let lines = BinaryHeap::new();
        Newest { count, lines }
    }

    /// The oldest line's rank, once there are enough.
    fn threshold(&self) -> Option<Rank> {
        let Reverse((rank, _)) = self.lines.peek().filter(|_| self.lines.len() >= self.count)?;
        Some(*rank)
    }

    /// Once there are enough lines, only records after this time are newer than one of them.
    pub(crate) fn threshold_ms(&self) -> Option<i64> {
        self.threshold().map(|(time_ms, ..)| time_ms)
    }

    pub(crate) fn admits(&self, record: &ConsumerRecord) -> bool {
        self.threshold().is_none_or(|threshold| rank(record) > threshold)
    }

    pub(crate) fn add(&mut self, record: &ConsumerRecord, line: Vec<u8>) {
        self.lines.push(Reverse((rank(record), line)));
        if self.lines.len() > self.count {
            self.lines.pop();
        }
    }

    /// The oldest first.
    pub(crate) fn into_lines(self) -> impl Iterator<Item = Vec<u8>> {
        self.lines.into_sorted_vec().into_iter().rev().map(|Reverse((_, line))| line)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::line::tests::record;

    #[test]
    fn the_newest_stay_in_the_order_of_time_and_then_of_offsets() {
        let mut newest = Newest::new(3);
        for (offset, timestamp_ms) in [(7, 5), (8, 9), (9, 1), (0, 5), (1, 5)] {
            let record = ConsumerRecord {
                offset,
                timestamp_ms,
                ..record(None, None)
            };
            if newest.admits(&record) {
                newest.add(&record, vec![offset as u8]);
            }
        }
        assert_eq!(newest.threshold_ms(), Some(5));
        assert_eq!(Vec::from_iter(newest.into_lines().flatten()), [1, 7, 8]);
    }
}
