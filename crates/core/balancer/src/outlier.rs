//! Compares the brokers' timings of one round, to find out whether one broker is much slower than the others, and why.
//!
//! A slow broker delays every write that it leads or follows, so produce latency does not identify it. It is identified by acknowledging
//! the same append later than the other followers. Round trips, sync times and scheduling delays show the cause, and reveal a slow broker
//! that follows no partition.

mod stalls;

use std::collections::BTreeMap;

use dohle_protocol::messages::report_load::{FollowerDelay, ReportLoadRequest};

use crate::limits::{CAUSE_THRESHOLD_DIVISOR, ROUND_TRIPS_PER_ACK};

/// The thresholds for an outlier: it takes at least `factor` times as long as the others, and at least `ms` longer.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Margin {
    pub(crate) factor: i64,
    pub(crate) ms: i64,
}

/// One measurement of a broker, and the same measurement of the other brokers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Gap {
    own_ms: i64,
    others_ms: i64,
}

impl Gap {
    /// Whether the broker's time exceeds the others' by the margin, after subtracting `allowance_ms` for network distance.
    fn exceeds(self, margin: Margin, allowance_ms: i64) -> bool {
        let own_ms = self.own_ms.saturating_sub(allowance_ms);
        own_ms >= self.others_ms.saturating_mul(margin.factor) && own_ms >= self.others_ms.saturating_add(margin.ms)
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Cause {
    Cpu,
    Link,
    Disk,
    #[default]
    Unknown,
}

impl Cause {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Cause::Cpu => "cpu",
            Cause::Link => "link",
            Cause::Disk => "disk",
            Cause::Unknown => "unknown",
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Outlier {
    pub(crate) cause: Cause,
    /// The measurements, as sentences.
    pub(crate) message: String,
    /// Whether replicated writes wait for the broker for longer than its network distance explains.
    pub(crate) delays_replication: bool,
    /// For how long the evidence shows that the broker has been slow; 0 if it covers only this round.
    pub(crate) span_ms: i64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Finding {
    Slow(Outlier),
    Normal,
    /// No write has involved the broker.
    Idle,
}

#[derive(Debug, Clone, Copy)]
struct Link {
    round_trip_ms: i64,
    /// The shortest round trip that either end has ever measured, which is taken as their network distance.
    best_ms: i64,
}

pub(crate) struct Comparison<'a> {
    reports: BTreeMap<i32, &'a ReportLoadRequest>,
    /// The acknowledgement delays that leaders have reported, by the follower's id.
    as_follower: BTreeMap<i32, Vec<&'a FollowerDelay>>,
    /// The links between brokers, by the lower and the higher broker id.
    links: BTreeMap<[i32; 2], Link>,
}

/// The median. Of two middle values it returns the higher, so that one broker among three is no outlier if a second one is slow.
fn median<T: Ord>(values: impl Iterator<Item = T>) -> Option<T> {
    let mut values = Vec::from_iter(values);
    values.sort_unstable();
    let middle = values.len() / 2;
    values.into_iter().nth(middle)
}

impl<'a> Comparison<'a> {
    pub(crate) fn new(reports: impl Iterator<Item = &'a ReportLoadRequest>) -> Comparison<'a> {
        let reports = BTreeMap::from_iter(reports.map(|report| (report.broker_id, report)));
        let mut as_follower = BTreeMap::<_, Vec<_>>::new();
        let mut links = BTreeMap::new();
        for (&id, &report) in &reports {
            for delay in &report.followers {
                as_follower.entry(delay.broker_id).or_default().push(delay);
            }
            for probe in report.probes.iter().filter(|probe| probe.round_trip_ms >= 0) {
                let link = links.entry([id.min(probe.broker_id), id.max(probe.broker_id)]).or_insert(Link {
                    round_trip_ms: i64::MAX,
                    best_ms: i64::MAX,
                });
                link.round_trip_ms = link.round_trip_ms.min(probe.round_trip_ms);
                link.best_ms = link.best_ms.min(probe.best_round_trip_ms);
            }
        }
        Comparison {
            reports,
            as_follower,
            links,
        }
    }

    /// Classifies the broker `id` for this round. Its network distance to the brokers for which `is_in_other_rack` holds is intended, and
    /// does not count as slowness.
    pub(crate) fn evaluate(&self, id: i32, margin: Margin, is_in_other_rack: impl Fn(i32) -> bool) -> Finding {
        let Some(report) = self.reports.get(&id) else {
            return Finding::Idle;
        };
        if report.followers.is_empty() && report.sync_ms < 0 && !self.as_follower.contains_key(&id) {
            return Finding::Idle;
        }
        let intended_ms = self.distance_ms(id, is_in_other_rack);
        let has_slow_disk = self.gap_of(id, Cause::Disk).is_some_and(|gap| gap.exceeds(margin, 0));
        if !has_slow_disk && !self.delays_replication(id, margin, intended_ms) {
            return Finding::Normal;
        }
        let noticeable = Margin {
            ms: margin.ms / CAUSE_THRESHOLD_DIVISOR,
            ..margin
        };
        let cause = self
            .cause(id, margin, intended_ms)
            .or_else(|| self.cause(id, noticeable, intended_ms));
        Finding::Slow(Outlier {
            cause: cause.map_or(Cause::Unknown, |(cause, _)| cause),
            message: self.describe(id, margin, cause),
            delays_replication: self.delays_replication(id, margin, self.distance_ms(id, |_| true)),
            span_ms: 0,
        })
    }

    fn delays_replication(&self, id: i32, margin: Margin, distance_ms: i64) -> bool {
        let waits = Vec::from_iter(self.waits_for(id));
        if !waits.is_empty() {
            let allowance_ms = distance_ms.saturating_mul(ROUND_TRIPS_PER_ACK);
            // Check CPU starvation separately. A broker that runs only in bursts seems to acknowledge promptly, because producers wait for
            // it and then send while it runs.
            let is_starved = self.gap_of(id, Cause::Cpu).is_some_and(|gap| gap.exceeds(margin, 0));
            return is_starved || 2 * waits.iter().filter(|gap| gap.exceeds(margin, allowance_ms)).count() > waits.len();
        }
        // The broker only leads, or is the only follower. With no other follower to compare, only a measured cause shows which end is slow.
        let led = self.reports[&id].followers.iter();
        let longest_ms = led.chain(self.delays_of(id)).map(|delay| delay.delay_ms).max();
        match (self.cause(id, margin, distance_ms), longest_ms) {
            (Some((Cause::Disk, _)), Some(_)) => true,
            (Some(_), Some(delay_ms)) => delay_ms >= margin.ms,
            _ => false,
        }
    }

    fn delays_of(&self, id: i32) -> impl Iterator<Item = &'a FollowerDelay> {
        self.as_follower.get(&id).into_iter().flatten().copied()
    }

    /// The acknowledgement delays of the broker and of the other followers, from each leader that has both.
    fn waits_for(&self, id: i32) -> impl Iterator<Item = Gap> {
        self.delays_of(id).filter(|delay| delay.others_ms >= 0).map(|delay| Gap {
            own_ms: delay.delay_ms,
            others_ms: delay.others_ms,
        })
    }

    /// The network distance from broker `id` to the farthest of the brokers that `counts` selects.
    fn distance_ms(&self, id: i32, counts: impl Fn(i32) -> bool) -> i64 {
        let is_selected = |ends: &[i32; 2]| ends.contains(&id) && ends.iter().any(|end| *end != id && counts(*end));
        let selected = self.links.iter().filter(|(ends, _)| is_selected(ends));
        selected.map(|(_, link)| link.best_ms).max().unwrap_or(0)
    }

    /// The first measurement in which the broker exceeds the margin. The CPU is checked first, because starvation also prolongs round trips
    /// and syncs.
    fn cause(&self, id: i32, margin: Margin, distance_ms: i64) -> Option<(Cause, Gap)> {
        [Cause::Cpu, Cause::Link, Cause::Disk].into_iter().find_map(|cause| {
            let allowance_ms = if cause == Cause::Link { distance_ms } else { 0 };
            let gap = self.gap_of(id, cause).filter(|gap| gap.exceeds(margin, allowance_ms))?;
            Some((cause, gap))
        })
    }

    fn gap_of(&self, id: i32, cause: Cause) -> Option<Gap> {
        let of_brokers = |read: fn(&ReportLoadRequest) -> i64| {
            let others = self.reports.values().filter(|report| report.broker_id != id);
            Some(Gap {
                own_ms: read(self.reports[&id]),
                others_ms: median(others.map(|report| read(report)).filter(|ms| *ms >= 0))?,
            })
        };
        let round_trips = |is_own: bool| {
            let links = self.links.iter().filter(move |(ends, _)| ends.contains(&id) == is_own);
            links.map(|(_, link)| link.round_trip_ms)
        };
        match cause {
            Cause::Cpu => of_brokers(|report| report.scheduling_delay_ms),
            Cause::Disk => of_brokers(|report| report.sync_ms),
            Cause::Link => Some(Gap {
                own_ms: round_trips(true).min()?,
                others_ms: median(round_trips(false))?,
            }),
            Cause::Unknown => None,
        }
    }

    fn describe(&self, id: i32, margin: Margin, cause: Option<(Cause, Gap)>) -> String {
        let why = match cause {
            Some((Cause::Cpu, Gap { own_ms, others_ms })) => {
                format!("is short of CPU: its tasks run {own_ms} ms late, and those of the others {others_ms} ms")
            }
            Some((Cause::Link, Gap { own_ms, others_ms })) => {
                format!("has a slow link: a round trip to it takes {own_ms} ms, and {others_ms} ms between the others")
            }
            Some((Cause::Disk, Gap { own_ms, others_ms })) => {
                let directory = &self.reports[&id].sync_directory;
                format!("has a slow disk: a sync in {directory} takes {own_ms} ms, and {others_ms} ms on the others")
            }
            _ => "is slow to receive or write records, although its round trips, syncs and CPU are normal".to_owned(),
        };
        match median(self.waits_for(id).filter(|gap| gap.exceeds(margin, 0))) {
            Some(Gap { own_ms, others_ms }) => {
                format!("Broker {id} {why}. It acknowledges a write after {own_ms} ms, and other followers after {others_ms} ms.")
            }
            None => format!("Broker {id} {why}."),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
