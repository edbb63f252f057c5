//! One step of a search through several partitions: which matches make the page, and what is left for the next step.
//!
//! No match is lost or given twice: whatever does not fit into the page stays in the stretches that are left. So does a match
//! that one of another partition may still have to come before, so that the pages are in the order of time.

use std::collections::{BTreeMap, VecDeque};

use dohle_records::scan::Stretches;

/// A match, and what is shown of it.
pub(super) struct Found<T> {
    pub(super) partition: i32,
    pub(super) offset: i64,
    pub(super) time_ms: i64,
    pub(super) shown: T,
}

pub(super) struct Search<T> {
    /// All that is still to be searched.
    all: Stretches,
    /// The part of it that this step reads.
    step: Stretches,
    newest_first: bool,
    page: usize,
    /// By partition, in the order of offsets.
    found: BTreeMap<i32, VecDeque<Found<T>>>,
    count: usize,
    /// By partition, the match next to the page that did not fit.
    dropped: BTreeMap<i32, i64>,
    /// Those that were added to `dropped` since [`Search::take_satisfied`] was called.
    newly_dropped: Vec<i32>,
    /// The latest time in a full page. Looking for the oldest, only earlier matches can still get into it.
    cutoff_ms: Option<i64>,
    /// By partition, the time that the step has got to: of all records read, the one furthest in the search's direction.
    reached_ms: BTreeMap<i32, i64>,
}

impl<T> Search<T> {
    /// Logs are read forwards. So a search for the newest reads the last `span` offsets of each partition, and then those before.
    pub(super) fn new(all: Stretches, newest_first: bool, span: i64, page: usize) -> Search<T> {
        let mut step = all.clone();
        if newest_first {
            for stretch in step.values_mut() {
                stretch.start = stretch.start.max(stretch.end.saturating_sub(span));
            }
        }
        Search {
            all,
            step,
            newest_first,
            page,
            found: BTreeMap::new(),
            count: 0,
            dropped: BTreeMap::new(),
            newly_dropped: Vec::new(),
            cutoff_ms: None,
            reached_ms: BTreeMap::new(),
        }
    }

    pub(super) fn step(&self) -> &Stretches {
        &self.step
    }

    /// Call it for each record, whether it matches or not.
    pub(super) fn pass(&mut self, partition: i32, time_ms: i64) {
        let further = if self.newest_first { i64::min } else { i64::max };
        let reached_ms = self.reached_ms.entry(partition).or_insert(time_ms);
        *reached_ms = further(*reached_ms, time_ms);
    }

    /// Matches come in order within each partition. A few pages of them are held at most.
    pub(super) fn add(&mut self, found: Found<T>) {
        if self.is_satisfied(found.partition) {
            return;
        }
        if !self.newest_first && self.cutoff_ms.is_some_and(|cutoff_ms| found.time_ms >= cutoff_ms) {
            return self.drop_from(found.partition, found.offset);
        }
        self.found.entry(found.partition).or_default().push_back(found);
        self.count += 1;
        if self.count >= 4 * self.page {
            let page = self.take_page(None);
            self.cutoff_ms = page.iter().map(|found| found.time_ms).max();
            for record in page {
                let of_partition = self.found.entry(record.partition).or_default();
                if self.newest_first {
                    of_partition.push_front(record);
                } else {
                    of_partition.push_back(record);
                }
                self.count += 1;
            }
        }
    }

    /// Whether no further record of the partition can get into the page.
    pub(super) fn is_satisfied(&self, partition: i32) -> bool {
        !self.newest_first && self.dropped.contains_key(&partition)
    }

    /// The partitions that have become so since the last call.
    pub(super) fn take_satisfied(&mut self) -> Vec<i32> {
        std::mem::take(&mut self.newly_dropped)
    }

    fn drop_from(&mut self, partition: i32, offset: i64) {
        if self.dropped.insert(partition, offset).is_none() && !self.newest_first {
            self.newly_dropped.push(partition);
        }
    }

    /// The page, and what is left to search. `unread` is what the step had no time for.
    pub(super) fn finish(mut self, unread: &Stretches) -> (Vec<Found<T>>, Stretches) {
        if self.newest_first {
            // Newer matches may follow these.
            self.found.retain(|index, _| !unread.contains_key(index));
        }
        let page = self.take_page(self.horizon_ms(unread));
        for (index, stretch) in &mut self.all {
            let dropped = self.dropped.get(index).copied();
            if !self.newest_first {
                stretch.start = dropped.or(unread.get(index).map(|unread| unread.start)).unwrap_or(stretch.end);
            } else if !unread.contains_key(index) {
                stretch.end = dropped.map_or(self.step[index].start, |offset| offset + 1);
            }
        }
        self.all.retain(|_, stretch| !stretch.is_empty());
        (page, self.all)
    }

    /// The time up to which all partitions have been searched; `None` if no partition limits it.
    fn horizon_ms(&self, unread: &Stretches) -> Option<i64> {
        let reached_ms = |index: &i32| self.reached_ms.get(index).copied();
        if !self.newest_first {
            return unread.keys().filter_map(reached_ms).min();
        }
        let limits = self.step.iter().filter_map(|(index, step)| match unread.contains_key(index) {
            true => Some(i64::MAX),
            // A full page of newer matches has displaced one of this partition, so its older records cannot come before that page.
            false if self.dropped.contains_key(index) => None,
            false => (step.start > self.all[index].start).then(|| reached_ms(index).unwrap_or(i64::MAX)),
        });
        limits.max()
    }

    /// Merges the partitions by time as far as the horizon, and drops the rest.
    fn take_page(&mut self, horizon_ms: Option<i64>) -> Vec<Found<T>> {
        let newest_first = self.newest_first;
        let is_within = |found: &Found<T>| horizon_ms.is_none_or(|ms| if newest_first { found.time_ms >= ms } else { found.time_ms <= ms });
        let pop = |found: &mut VecDeque<Found<T>>| if newest_first { found.pop_back() } else { found.pop_front() };
        let mut page = Vec::new();
        while page.len() < self.page {
            let lists = self.found.values_mut();
            let lists = lists.filter(|found| if newest_first { found.back() } else { found.front() }.is_some_and(is_within));
            let first = if newest_first {
                lists.max_by_key(|found| found.back().map(|next| next.time_ms))
            } else {
                lists.min_by_key(|found| found.front().map(|next| next.time_ms))
            };
            let Some(next) = first.and_then(pop) else { break };
            page.push(next);
        }
        for (index, mut rest) in std::mem::take(&mut self.found) {
            if let Some(next) = pop(&mut rest) {
                self.drop_from(index, next.offset);
            }
        }
        self.count = 0;
        page
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    /// For each offset of each partition the time of its record, and whether that matches.
    type Logs = Vec<Vec<(i64, bool)>>;

    /// All pages, where a step has time for `attempts` offsets. As in the console, a step that runs out of time is followed by a shorter one.
    fn pages(logs: &Logs, newest_first: bool, mut span: i64, page: usize, attempts: usize) -> Vec<(i32, i64)> {
        let mut left: Stretches = (0..).zip(logs).map(|(index, log)| (index, 0..log.len() as i64)).collect();
        let mut all = Vec::new();
        let mut steps = 0..10_000;
        while !left.is_empty() {
            steps.next().expect("the search ends");
            let mut search = Search::new(left, newest_first, span, page);
            let mut unread = search.step().clone();
            for attempt in 0..attempts {
                let satisfied = search.take_satisfied();
                unread.retain(|index, stretch| !stretch.is_empty() && !satisfied.contains(index));
                // As in a scan, each partition is heard before the time is up.
                let turn = if attempt < logs.len() {
                    unread.keys().position(|index| *index >= attempt as i32)
                } else {
                    None
                };
                let Some((&partition, stretch)) = unread.iter_mut().nth(turn.unwrap_or(0)) else {
                    break;
                };
                let offset = stretch.next().unwrap();
                let (time_ms, is_match) = logs[partition as usize][offset as usize];
                search.pass(partition, time_ms);
                if is_match {
                    search.add(Found {
                        partition,
                        offset,
                        time_ms,
                        shown: (),
                    });
                }
            }
            unread.retain(|_, stretch| !stretch.is_empty());
            if !unread.is_empty() {
                span = (span / 8).max(1);
            }
            let (found, rest) = search.finish(&unread);
            assert!(found.len() <= page);
            all.extend(found.iter().map(|found| (found.partition, found.offset)));
            left = rest;
        }
        all
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]
        #[test]
        fn every_match_comes_once_and_in_the_order_of_its_partition(
            logs in prop::collection::vec(prop::collection::vec((0..20i64, any::<bool>()), 0..40), 1..5),
            newest_first: bool, span in 1..30usize, page in 1..6usize, attempts in 4..80usize,
        ) {
            let found = pages(&logs, newest_first, span as i64, page, attempts);
            for (index, log) in (0..).zip(&logs) {
                let mut expected: Vec<i64> = (0..).zip(log).filter_map(|(offset, (_, is_match))| is_match.then_some(offset)).collect();
                if newest_first {
                    expected.reverse();
                }
                let of_partition: Vec<i64> = found.iter().filter(|found| found.0 == index).map(|found| found.1).collect();
                prop_assert_eq!(of_partition, expected);
            }
        }

        #[test]
        fn all_pages_together_are_in_the_order_of_time(
            mut logs in prop::collection::vec(prop::collection::vec((0..200i64, prop::bool::weighted(0.3)), 0..40), 1..5),
            newest_first: bool, span in 1..30i64, page in 1..6usize, attempts in 4..80usize,
        ) {
            logs.iter_mut().for_each(|log| log.sort_by_key(|(time_ms, _)| *time_ms));
            let found = pages(&logs, newest_first, span, page, attempts);
            let mut times = Vec::from_iter(found.iter().map(|&(partition, offset)| logs[partition as usize][offset as usize].0));
            if newest_first {
                times.reverse();
            }
            prop_assert!(times.is_sorted(), "{:?}", times);
        }
    }

    #[test]
    fn partitions_are_merged_by_time() {
        let logs = Vec::from([[1, 4, 5], [2, 3, 6]].map(|times| Vec::from(times.map(|time_ms| (time_ms, true)))));
        let mut oldest_first = vec![(0, 0), (1, 0), (1, 1), (0, 1), (0, 2), (1, 2)];
        assert_eq!(pages(&logs, false, 2, 2, 100), oldest_first);
        oldest_first.reverse();
        assert_eq!(pages(&logs, true, 2, 2, 100), oldest_first);
    }
}
