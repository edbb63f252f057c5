//! This broker's recent timings: how long its followers take to acknowledge, how long its disks take to sync, and how late its tasks run.
//!
//! The balancer finds a slow broker by them, and `dohle explain` shows them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use dohle_protocol::id::BrokerId;
use dohle_protocol::messages::report_load::{FollowerDelay, ReportLoadRequest};
use dohle_protocol::observations::{DirectorySyncs, OWN_TASKS, SlowSpell};
use dohle_replication::AckDelay;
use dohle_service::clock::steady_ms;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use super::spells::Spells;
use super::stalls::Stalls;
use crate::limits::{OBSERVED_SYNCS_WINDOW, TIMING_INTERVAL, TIMING_WINDOW_MS};
use crate::replica_node::ReplicaNode;

#[derive(Debug, Default)]
pub struct Timings {
    acks: Window<AckDelay>,
    scheduling_delays: Window<i64>,
    spells: Mutex<Spells>,
    stalls: Mutex<Stalls>,
    demoted_backlog_bytes: AtomicI64,
}

/// The samples of the last [`TIMING_WINDOW_MS`], each with its time.
#[derive(Debug)]
struct Window<T>(Mutex<VecDeque<(i64, T)>>);

impl<T> Default for Window<T> {
    fn default() -> Window<T> {
        Window(Mutex::default())
    }
}

impl<T: Clone> Window<T> {
    fn add(&self, now_ms: i64, samples: impl IntoIterator<Item = T>) {
        let mut window = self.0.lock();
        let expired = window.partition_point(|(at_ms, _)| now_ms - at_ms > TIMING_WINDOW_MS);
        window.drain(..expired);
        window.extend(samples.into_iter().map(|sample| (now_ms, sample)));
    }

    fn samples(&self, now_ms: i64) -> Vec<T> {
        self.add(now_ms, []);
        self.0.lock().iter().map(|(_, sample)| sample.clone()).collect()
    }
}

/// The 75th percentile. It ignores a few outliers, but not one slow disk among three.
fn upper_quartile<T: Ord>(mut samples: Vec<T>) -> Option<T> {
    samples.sort_unstable();
    let index = samples.len() * 3 / 4;
    samples.into_iter().nth(index)
}

impl Timings {
    pub(crate) fn add_acks(&self, now_ms: i64, delays: Vec<AckDelay>) {
        let mut by_follower = BTreeMap::<BrokerId, Vec<_>>::new();
        for delay in &delays {
            by_follower
                .entry(delay.follower)
                .or_default()
                .push((delay.delay_ms, delay.others_ms));
        }
        for (follower, samples) in by_follower {
            if let Some((delay_ms, others_ms)) = upper_quartile(samples) {
                self.spells.lock().add(now_ms, follower.0, delay_ms, others_ms);
            }
        }
        self.acks.add(now_ms, delays);
    }

    fn add_scheduling_delay(&self, now_ms: i64, delay_ms: i64) {
        self.spells.lock().add(now_ms, OWN_TASKS, delay_ms, None);
        self.scheduling_delays.add(now_ms, [delay_ms]);
    }

    /// The periods of the last hour in which a follower was slow, or the broker's tasks ran late.
    pub fn spells(&self, now_ms: i64) -> Vec<SlowSpell> {
        self.spells.lock().report(now_ms)
    }

    pub(crate) fn set_demoted_backlog(&self, bytes: u64) {
        self.demoted_backlog_bytes
            .store(i64::try_from(bytes).unwrap_or(i64::MAX), Ordering::Relaxed);
    }

    /// How long each follower has recently taken to acknowledge an append.
    pub fn followers(&self, now_ms: i64) -> Vec<FollowerDelay> {
        let mut by_follower = BTreeMap::<BrokerId, Vec<AckDelay>>::new();
        for delay in self.acks.samples(now_ms) {
            by_follower.entry(delay.follower).or_default().push(delay);
        }
        let summaries = by_follower.into_iter().map(|(follower, mut delays)| {
            // Keep only the appends that other followers have timed too, if there are any, so that the two figures are comparable.
            let others_ms = upper_quartile(delays.iter().filter_map(|it| it.others_ms).collect());
            delays.retain(|it| it.others_ms.is_some() == others_ms.is_some());
            FollowerDelay {
                broker_id: follower.0,
                delay_ms: upper_quartile(delays.iter().map(|it| it.delay_ms).collect()).unwrap_or(0),
                others_ms: others_ms.unwrap_or(-1),
                ..FollowerDelay::default()
            }
        });
        summaries.collect()
    }

    /// How late the broker's tasks have recently run. A sole broker does not measure it.
    pub fn scheduling_delay_ms(&self, now_ms: i64) -> Option<i64> {
        upper_quartile(self.scheduling_delays.samples(now_ms))
    }
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

pub fn fill_in(node: &ReplicaNode, report: &mut ReportLoadRequest) {
    let timings = &node.services.timings;
    let now_ms = steady_ms();
    report.followers = timings.followers(now_ms);
    report.demoted_backlog_bytes = timings.demoted_backlog_bytes.load(Ordering::Relaxed);
    report.scheduling_delay_ms = timings.scheduling_delay_ms(now_ms).unwrap_or(0);
    timings.stalls.lock().fill_in(now_ms, report);
    let directories = node.replicas.directories();
    let window = Duration::from_millis(TIMING_WINDOW_MS.unsigned_abs());
    let syncs = directories
        .iter()
        .filter_map(|directory| Some((upper_quartile(directory.committer().recent_syncs(window))?, directory.path())));
    if let Some((took, path)) = syncs.max() {
        report.sync_ms = millis(took);
        report.sync_directory = path.display().to_string();
    }
}

/// The log directories in which writes have recently waited for syncs.
pub fn syncs(node: &ReplicaNode) -> Vec<DirectorySyncs> {
    let directories = node.replicas.directories();
    let syncs = directories.iter().filter_map(|directory| {
        let mut durations = directory.committer().recent_syncs(OBSERVED_SYNCS_WINDOW);
        durations.sort_unstable();
        Some(DirectorySyncs {
            path: directory.path().display().to_string(),
            median_ms: millis(*durations.get(durations.len() / 2)?),
            count: durations.len() as i64,
            ..DirectorySyncs::default()
        })
    });
    syncs.collect()
}

/// Records the waits for disks since `last_ms`: long syncs, and calls that block while they hold a replica's lock. A stall that no write
/// notices does not count, because a demotion would gain nothing.
fn sample_stalls(node: &ReplicaNode, last_ms: i64) {
    let now_ms = steady_ms();
    let stalls = &node.services.timings.stalls;
    stalls.lock().advance(now_ms);
    let has_stuck_replica = || {
        let topics = node.replicas.topics();
        topics.iter().any(|topic| topic.replicas().any(|replica| replica.is_stuck()))
    };
    for directory in node.replicas.directories() {
        for (ended, took) in directory.committer().take_stalls() {
            let ended_ms = now_ms - millis(ended.elapsed());
            stalls.lock().add(directory.path(), ended_ms - millis(took)..ended_ms);
        }
        let watchdog = directory.disk().watchdog();
        if watchdog.is_stalled() && !watchdog.is_hung() && has_stuck_replica() {
            stalls.lock().add(directory.path(), last_ms..now_ms);
        }
    }
}

/// Samples the scheduling delay and the disks' stalls while there are other brokers, so that an idle sole broker sleeps. Returns when the
/// quorum has stopped.
pub async fn sample(node: &ReplicaNode) {
    let mut versions = node.quorum.watch();
    while versions.wait_for(|version| version.image.brokers().len() > 1).await.is_ok() {
        let last_ms = steady_ms();
        let due = Instant::now() + TIMING_INTERVAL;
        sleep_until(due).await;
        node.services.timings.add_scheduling_delay(steady_ms(), millis(due.elapsed()));
        sample_stalls(node, last_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_has_recent_delays_without_hiccups_and_prefers_those_that_can_be_compared() {
        let delay = |follower, delay_ms, others_ms| AckDelay {
            follower: BrokerId(follower),
            delay_ms,
            others_ms,
        };
        let timings = Timings::default();
        timings.add_acks(0, vec![delay(4, 1, None)]);
        timings.add_acks(10, [5, 900, 6, 7, 4].map(|ms| delay(2, ms, Some(3))).to_vec());
        timings.add_acks(10, vec![delay(2, 800, None), delay(2, 800, None), delay(3, 9, None)]);
        let followers = timings.followers(TIMING_WINDOW_MS + 1);
        let reported = Vec::from_iter(followers.iter().map(|it| (it.broker_id, it.delay_ms, it.others_ms)));
        assert_eq!(reported, [(2, 7, 3), (3, 9, -1)]);
    }
}
