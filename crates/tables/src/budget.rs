//! Divides `buffer.memory` among the tables of a process: half for rows and open files, an eighth for fetches, and the rest for one merge.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use tokio::sync::Mutex;

use crate::limits::{FETCH_BYTES_MAX, FETCH_BYTES_MIN};

#[derive(Default)]
pub(crate) struct Budget {
    bytes: usize,
    used: AtomicUsize,
    /// The shares that hold any memory.
    holders: AtomicUsize,
    tables: AtomicUsize,
    /// Held while files are merged.
    pub(crate) merging: Mutex<()>,
}

/// The rows and open files of one table.
pub(crate) struct Share<'a> {
    budget: &'a Budget,
    used: usize,
}

impl Budget {
    pub(crate) fn new(bytes: usize) -> Budget {
        Budget {
            bytes,
            ..Budget::default()
        }
    }

    pub(crate) fn set_tables(&self, count: usize) {
        self.tables.store(count, Relaxed);
    }

    pub(crate) fn used(&self) -> usize {
        self.used.load(Relaxed)
    }

    /// A merge holds its result, and one input of at most half that size.
    pub(crate) fn file_bytes_max(&self) -> usize {
        self.bytes / 4
    }

    /// Each table holds up to two responses of each broker.
    pub(crate) fn fetch_bytes(&self, brokers: usize) -> usize {
        (self.bytes / 8 / (2 * brokers * self.tables.load(Relaxed)).max(1)).clamp(FETCH_BYTES_MIN, FETCH_BYTES_MAX)
    }

    pub(crate) fn share(&self) -> Share<'_> {
        Share { budget: self, used: 0 }
    }
}

impl Share<'_> {
    /// Records the table's use. If memory is short and the table has more than its part, returns the size to which it must shrink.
    pub(crate) fn update(&mut self, used: usize) -> Option<usize> {
        let budget = self.budget;
        // The additions wrap, so they also subtract.
        budget.used.fetch_add(used.wrapping_sub(self.used), Relaxed);
        budget
            .holders
            .fetch_add(usize::from(used > 0).wrapping_sub(usize::from(self.used > 0)), Relaxed);
        self.used = used;
        let part = budget.bytes / 2 / budget.holders.load(Relaxed).max(1);
        (budget.used() > budget.bytes / 2 && used > part).then_some(used / 2)
    }
}

impl Drop for Share<'_> {
    fn drop(&mut self) {
        self.update(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_table_uses_what_the_others_leave_and_gives_it_back() {
        let budget = Budget::new(200);
        let (mut busy, mut quiet) = (budget.share(), budget.share());
        assert_eq!(
            [quiet.update(5), busy.update(90), quiet.update(20), busy.update(90)],
            [None, None, None, Some(45)]
        );
        drop(busy);
        assert_eq!(budget.used(), 20);
    }
}
