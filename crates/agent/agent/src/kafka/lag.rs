//! How many events of a topic are not delivered yet: from the first of them to the end of its partition.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use dohle_client::{Consumer, ConsumerRecord, TopicPartition};

use crate::positions::{Position, PositionKey, Positions};

pub(crate) struct Lag {
    shown: Arc<Positions>,
    undelivered: Undelivered,
}

/// By partition, what was read and is not delivered, in the order of reading. After a truncation, an offset can be in two runs.
#[derive(Default)]
struct Undelivered(BTreeMap<TopicPartition, VecDeque<Run>>);

/// Records of one leader epoch: the first offset, and the one behind the last.
struct Run {
    first: i64,
    end: i64,
    epoch: i32,
}

impl Undelivered {
    fn read(&mut self, partition: &TopicPartition, run: Run) {
        let runs = self.0.entry(partition.clone()).or_default();
        match runs.back_mut() {
            Some(last) if last.epoch == run.epoch && last.end <= run.first => last.end = run.end,
            _ => runs.push_back(run),
        }
    }

    /// The record of this epoch before `next` is delivered, with all that were read earlier. It may come from an earlier assignment.
    fn deliver(&mut self, partition: &TopicPartition, next: i64, epoch: i32) {
        let Some(runs) = self.0.get_mut(partition) else { return };
        let Some(index) = runs.iter().rposition(|run| run.epoch == epoch && run.first < next) else {
            return;
        };
        runs.drain(..index);
        runs[0].first = next;
        if next >= runs[0].end {
            runs.pop_front();
        }
    }

    fn first(&self, partition: &TopicPartition) -> Option<(i64, i32)> {
        self.0.get(partition)?.front().map(|run| (run.first, run.epoch))
    }
}

impl Lag {
    pub(crate) fn new(shown: Arc<Positions>) -> Lag {
        Lag {
            shown,
            undelivered: Undelivered::default(),
        }
    }

    pub(crate) fn deliver(&mut self, partition: &TopicPartition, next: i64, epoch: i32) {
        self.undelivered.deliver(partition, next, epoch);
    }

    /// The topic was recreated: offsets of what was read no longer apply.
    pub(crate) fn forget(&mut self, topic: &str) {
        self.undelivered.0.retain(|partition, _| *partition.topic != *topic);
    }

    /// An offset, and a leader epoch that reaches it.
    pub(crate) fn first_undelivered(&self, consumer: &Consumer, partition: &TopicPartition) -> Option<(i64, i32)> {
        self.undelivered
            .first(partition)
            .or_else(|| consumer.position_with_epoch(partition))
    }

    /// After each poll, with the records that it gave.
    pub(crate) fn read(&mut self, polled: &[ConsumerRecord]) {
        for (partition, records) in super::runs(polled) {
            for run in records.chunk_by(|one, next| one.leader_epoch == next.leader_epoch && one.offset < next.offset) {
                let (first, end, epoch) = (run[0].offset, run[run.len() - 1].offset + 1, run[0].leader_epoch);
                self.undelivered.read(&partition, Run { first, end, epoch });
            }
        }
    }

    /// `owned` is the consumer's assignment, which is sorted.
    pub(crate) fn show(&mut self, consumer: &Consumer, owned: &[TopicPartition], end: impl Fn(&TopicPartition) -> Option<i64>) {
        self.undelivered.0.retain(|partition, _| owned.binary_search(partition).is_ok());
        let lag = |partition: &TopicPartition| {
            let (first, end) = (self.first_undelivered(consumer, partition)?.0, end(partition)?);
            let [at, end] = [first, end.max(first)].map(|offset| offset.max(0) as u64);
            Some((PositionKey::Partition(partition.to_string()), Position { at, end }))
        };
        self.shown.replace(owned.iter().filter_map(lag));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_read_counts_until_it_is_delivered() {
        let [zero, one] = [0, 1].map(|partition| TopicPartition {
            topic: "t".into(),
            partition,
        });
        let mut undelivered = Undelivered::default();
        (5..8).for_each(|offset| undelivered.read(&zero, run(offset, offset + 1, 0)));
        assert_eq!((undelivered.first(&zero), undelivered.first(&one)), (Some((5, 0)), None));
        undelivered.deliver(&zero, 7, 0);
        undelivered.read(&zero, run(9, 10, 1));
        assert_eq!(undelivered.first(&zero), Some((7, 0)));
        // What follows may be no event: the consumer knows how far it is.
        undelivered.deliver(&zero, 10, 1);
        assert_eq!(undelivered.first(&zero), None);
    }

    /// The first undelivered offset and its epoch after each delivery.
    fn deliver_in_sequence<const N: usize>(runs: Vec<Run>, deliveries: [(i64, i32); N]) -> [Option<(i64, i32)>; N] {
        let partition = TopicPartition::new("t", 0);
        let mut undelivered = Undelivered::default();
        runs.into_iter().for_each(|run| undelivered.read(&partition, run));
        deliveries.map(|(next, epoch)| {
            undelivered.deliver(&partition, next, epoch);
            undelivered.first(&partition)
        })
    }

    #[test]
    fn delivering_truncated_records_does_not_deliver_those_that_replaced_them() {
        let firsts = deliver_in_sequence(vec![run(5, 10, 0), run(5, 8, 2)], [(7, 0), (10, 0), (6, 2), (8, 2)]);
        assert_eq!(firsts, [Some((7, 0)), Some((5, 2)), Some((6, 2)), None]);
        // An earlier assignment has read the truncated ones.
        assert_eq!(deliver_in_sequence(vec![run(5, 15, 2)], [(10, 0)]), [Some((5, 2))]);
    }

    #[test]
    fn records_that_are_read_twice_need_one_delivery() {
        assert_eq!(deliver_in_sequence(vec![run(5, 10, 0), run(5, 10, 0)], [(10, 0)]), [None]);
        assert_eq!(deliver_in_sequence(vec![run(5, 8, 0)], [(10, 0), (8, 0)]), [None, None]);
    }

    fn run(first: i64, end: i64, epoch: i32) -> Run {
        Run { first, end, epoch }
    }
}
