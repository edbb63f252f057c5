//! The periods of the last minutes in which writes waited for this broker's disks. The balancer compares them with the other brokers'.

use std::collections::VecDeque;
use std::ops::Range;
use std::path::{Path, PathBuf};

use dohle_protocol::messages::report_load::{DiskStall, ReportLoadRequest};

use crate::limits::{STALL_GAP_MS, STALLS_WINDOW_MS};

#[derive(Debug, Default)]
pub(super) struct Stalls {
    /// Ordered by time, and more than [`STALL_GAP_MS`] apart.
    periods_ms: VecDeque<Range<i64>>,
    /// The log directory of the latest stall.
    directory: PathBuf,
    /// When the recording began.
    since_ms: Option<i64>,
}

impl Stalls {
    /// Begins the recording, or forgets the stalls that have left the window.
    pub(super) fn advance(&mut self, now_ms: i64) {
        self.since_ms.get_or_insert(now_ms);
        let expired = self.periods_ms.partition_point(|period| now_ms - period.end > STALLS_WINDOW_MS);
        self.periods_ms.drain(..expired);
    }

    /// Adds a wait that has just ended, and merges it with those that it overlaps or continues.
    pub(super) fn add(&mut self, directory: &Path, mut period_ms: Range<i64>) {
        while let Some(last) = self.periods_ms.back().filter(|last| period_ms.start - last.end <= STALL_GAP_MS) {
            period_ms = last.start.min(period_ms.start)..last.end.max(period_ms.end);
            self.periods_ms.pop_back();
        }
        self.periods_ms.push_back(period_ms);
        directory.clone_into(&mut self.directory);
    }

    pub(super) fn fill_in(&self, now_ms: i64, report: &mut ReportLoadRequest) {
        let stall = |period: &Range<i64>| DiskStall {
            ended_ago_ms: now_ms - period.end,
            duration_ms: period.end - period.start,
            ..DiskStall::default()
        };
        report.stalls = self.periods_ms.iter().map(stall).collect();
        report.stalls_observed_ms = self.since_ms.map_or(0, |since_ms| (now_ms - since_ms).min(STALLS_WINDOW_MS));
        report.stall_directory = self.directory.display().to_string();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_that_overlap_or_follow_each_other_are_one_stall_until_it_is_forgotten() {
        let mut stalls = Stalls::default();
        stalls.advance(0);
        for period_ms in [2_000..2_400, 2_400..2_800, 1_000..6_000, 6_050..6_500, 9_000..9_300] {
            stalls.add(Path::new("/data"), period_ms);
        }
        let mut report_at = |now_ms| {
            let mut report = ReportLoadRequest::default();
            stalls.advance(now_ms);
            stalls.fill_in(now_ms, &mut report);
            let stalls = Vec::from_iter(report.stalls.iter().map(|it| (it.ended_ago_ms, it.duration_ms)));
            (report.stalls_observed_ms, stalls)
        };
        assert_eq!(report_at(10_000), (10_000, vec![(3_500, 5_500), (700, 300)]));
        assert_eq!(
            report_at(9_300 + STALLS_WINDOW_MS),
            (STALLS_WINDOW_MS, vec![(STALLS_WINDOW_MS, 300)])
        );
    }
}
