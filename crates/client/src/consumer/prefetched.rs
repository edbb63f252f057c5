//! The fetched records that wait for `poll`, in the order of their arrival.

use std::collections::{BTreeMap, VecDeque};

use super::fetched::Fetched;
use crate::cluster_metadata::TopicPartition;

#[derive(Default)]
pub(super) struct Prefetched {
    queue: VecDeque<Fetched>,
    /// What has reached the front while its partition was paused, so that no later `poll` has to pass over it.
    paused: BTreeMap<TopicPartition, Vec<Fetched>>,
    bytes: usize,
}

impl Prefetched {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether all is taken or set aside.
    pub(super) fn is_drained(&self) -> bool {
        self.queue.is_empty()
    }

    pub(super) fn push_back(&mut self, fetched: Fetched) {
        self.bytes += fetched.size();
        self.queue.push_back(fetched);
    }

    /// Puts back what is left of the result of [`Self::pop_front`].
    pub(super) fn push_front(&mut self, fetched: Fetched) {
        self.bytes += fetched.size();
        self.queue.push_front(fetched);
    }

    /// The oldest response of a partition that is not paused.
    pub(super) fn pop_front(&mut self, is_paused: impl Fn(&TopicPartition) -> bool) -> Option<Fetched> {
        while let Some(fetched) = self.queue.pop_front_if(|fetched| is_paused(fetched.partition())) {
            self.paused.entry(fetched.partition().clone()).or_default().push(fetched);
        }
        self.queue.pop_front().inspect(|fetched| self.bytes -= fetched.size())
    }

    pub(super) fn resume(&mut self, partition: &TopicPartition) {
        for fetched in self.paused.remove(partition).into_iter().flatten().rev() {
            self.queue.push_front(fetched);
        }
    }

    pub(super) fn retain(&mut self, is_retained: impl Fn(&TopicPartition) -> bool) {
        self.queue.retain(|fetched| is_retained(fetched.partition()));
        self.paused.retain(|partition, _| is_retained(partition));
        self.bytes = self.queue.iter().chain(self.paused.values().flatten()).map(Fetched::size).sum();
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use dohle_protocol::messages::fetch::PartitionData;

    use super::*;
    use crate::config::ConsumerConfig;
    use crate::properties::Properties;

    #[test]
    fn paused_partitions_are_passed_over_once_and_resume_in_order() {
        let mut properties = Properties::default();
        properties.set("bootstrap.servers", "localhost:9092");
        let config = ConsumerConfig::from_properties(&properties).unwrap();
        let tp = |partition| TopicPartition::new("t", partition);
        let mut prefetched = Prefetched::default();
        for offset in [0, 1] {
            for partition in 0..1000 {
                let data = PartitionData {
                    records: Some("x".into()),
                    ..Default::default()
                };
                prefetched.push_back(Fetched::new(tp(partition), offset, data, &config));
            }
        }
        let checks = Cell::new(0);
        let is_paused = |tp: &TopicPartition| {
            checks.update(|count| count + 1);
            tp.partition < 500
        };
        assert_eq!(std::iter::from_fn(|| prefetched.pop_front(is_paused)).count(), 1000);
        assert_eq!((checks.get(), prefetched.bytes(), prefetched.is_drained()), (2000, 1000, true));

        prefetched.retain(|tp| tp.partition < 10);
        [7, 70].into_iter().for_each(|partition| prefetched.resume(&tp(partition)));
        let resumed = std::iter::from_fn(|| prefetched.pop_front(|_| false));
        let resumed = Vec::from_iter(resumed.map(|fetched| (fetched.partition().partition, fetched.position())));
        assert_eq!((resumed, prefetched.bytes()), (vec![(7, 0), (7, 1)], 18));
    }
}
