//! Finds a broker whose disk stalls again and again. Most of its syncs are fast, so the timings of one round do not show it.

use dohle_protocol::messages::report_load::{DiskStall, ReportLoadRequest};

use super::{Cause, Comparison, Gap, Margin, Outlier};
use crate::limits::{SLOW_AFTER_MS, STALLED_MS_MIN, STALLS_MIN};

fn began_ago_ms(stall: &DiskStall) -> i64 {
    stall.ended_ago_ms.saturating_add(stall.duration_ms)
}

fn stalls_within(report: &ReportLoadRequest, window_ms: i64) -> impl Iterator<Item = &DiskStall> {
    report.stalls.iter().filter(move |stall| stall.ended_ago_ms < window_ms)
}

fn total_ms<'a>(stalls: impl Iterator<Item = &'a DiskStall>) -> i64 {
    stalls.map(|stall| stall.duration_ms).fold(0, i64::saturating_add)
}

/// Whether the next stall is to be expected, because the last one is not much longer ago than they have been apart.
fn is_ongoing(stalls: &[&DiskStall]) -> bool {
    let gaps = stalls
        .windows(2)
        .map(|pair| pair[0].ended_ago_ms.saturating_sub(began_ago_ms(pair[1])));
    let expected_ms = gaps.max().unwrap_or(0).saturating_mul(2).max(SLOW_AFTER_MS);
    stalls.last().is_some_and(|last| last.ended_ago_ms <= expected_ms)
}

impl Comparison<'_> {
    /// Whether writes keep waiting for stalls of the broker `id`, and much longer than for those of any other broker. The comparison must
    /// have the reports of all brokers, because one that is missing may be stalling too.
    pub(crate) fn recurring_stalls(&self, id: i32, margin: Margin) -> Option<Outlier> {
        let report = self.reports.get(&id).filter(|report| report.stalls.len() >= STALLS_MIN)?;
        let others = || self.reports.values().filter(|other| other.broker_id != id);
        // Compare only the time that all have observed. A broker that has just started would seem to have a good disk.
        let window_ms = self.reports.values().map(|report| report.stalls_observed_ms).min()?;
        let usual_ms = others().map(|other| other.sync_ms.max(0)).max()?;
        let is_unusual = |stall: &&DiskStall| {
            let gap = Gap {
                own_ms: stall.duration_ms,
                others_ms: usual_ms,
            };
            gap.exceeds(margin, 0)
        };
        let stalls = Vec::from_iter(stalls_within(report, window_ms).filter(is_unusual));
        let span_ms = began_ago_ms(stalls.first()?).saturating_sub(stalls.last()?.ended_ago_ms);
        let stalled_ms = total_ms(stalls.iter().copied());
        let longest_ms = stalls.iter().map(|stall| stall.duration_ms).max()?;
        let others_ms = others().map(|other| total_ms(stalls_within(other, window_ms))).max()?;
        // Leave out the longest stall, so that a single incident never counts.
        let gap = Gap {
            own_ms: stalled_ms.saturating_sub(longest_ms),
            others_ms,
        };
        let recurs = stalls.len() >= STALLS_MIN && span_ms >= SLOW_AFTER_MS && gap.own_ms >= STALLED_MS_MIN;
        (recurs && gap.exceeds(margin, 0) && is_ongoing(&stalls)).then(|| Outlier {
            cause: Cause::Disk,
            message: format!(
                "Broker {id} has a disk that stalls: writes have waited for {} {} times in {} s, for {stalled_ms} ms in all, and at most \
                 {others_ms} ms for another broker's disks.",
                report.stall_directory,
                stalls.len(),
                span_ms / 1000
            ),
            delays_replication: !report.followers.is_empty() || self.as_follower.contains_key(&id),
            span_ms,
        })
    }
}
