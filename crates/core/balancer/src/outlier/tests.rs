//! A table of clusters, with the broker that is slow in each.

use dohle_protocol::messages::report_load::Probe;

use super::*;

/// The delays that a broker adds to its operations.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Delays {
    /// The delay of each packet that has appeared recently.
    pub(crate) link_ms: i64,
    /// The permanent delay of each packet, which is the broker's network distance.
    pub(crate) distance_ms: i64,
    pub(crate) sync_ms: i64,
    pub(crate) cpu_ms: i64,
    /// The delay of each write to the page cache.
    pub(crate) write_ms: i64,
}

const FAST: Delays = Delays {
    link_ms: 0,
    distance_ms: 0,
    sync_ms: 0,
    cpu_ms: 0,
    write_ms: 0,
};
pub(crate) const LINK: Delays = Delays { link_ms: 200, ..FAST };
pub(crate) const DISK: Delays = Delays { sync_ms: 300, ..FAST };
const CPU: Delays = Delays { cpu_ms: 150, ..FAST };
const FAR: Delays = Delays { distance_ms: 80, ..FAST };

/// Adds the timings that a broker would measure. `brokers` are those from id 1 on, and the first replica of each partition leads.
pub(crate) fn measure(report: &mut ReportLoadRequest, brokers: &[Delays], partitions: &[&[i32]]) {
    let (me, of) = (report.broker_id, |id: i32| brokers[id as usize - 1]);
    let best_ms = |other: i32| 1 + 2 * (of(me).distance_ms + of(other).distance_ms);
    let round_trip_ms = |other: i32| best_ms(other) + 2 * (of(me).link_ms + of(other).link_ms) + of(me).cpu_ms + of(other).cpu_ms;
    let ack_ms = |other: i32| 3 * round_trip_ms(other) / 2 + 2 + of(other).sync_ms + of(other).write_ms;
    for probe in &mut report.probes {
        probe.round_trip_ms = round_trip_ms(probe.broker_id);
        probe.best_round_trip_ms = best_ms(probe.broker_id);
    }
    for replicas in partitions.iter().filter(|replicas| replicas[0] == me) {
        for &follower in &replicas[1..] {
            let others = replicas[1..].iter().filter(|id| **id != follower);
            report.followers.push(FollowerDelay {
                broker_id: follower,
                delay_ms: ack_ms(follower),
                others_ms: others.map(|id| ack_ms(*id)).max().unwrap_or(-1),
                ..FollowerDelay::default()
            });
        }
    }
    if partitions.iter().any(|replicas| replicas.contains(&me)) {
        report.sync_ms = 2 + of(me).sync_ms + of(me).cpu_ms;
        report.sync_directory = "/data".to_owned();
    }
    report.scheduling_delay_ms = 1 + of(me).cpu_ms;
}

fn outliers(brokers: &[Delays], partitions: &[&[i32]], has_racks: bool) -> Vec<(i32, Outlier)> {
    let ids = 1..=brokers.len() as i32;
    let reports = Vec::from_iter(ids.clone().map(|me| {
        let probe = |broker_id| Probe {
            broker_id,
            ..Probe::default()
        };
        let mut report = ReportLoadRequest {
            broker_id: me,
            probes: ids.clone().filter(|id| *id != me).map(probe).collect(),
            ..ReportLoadRequest::default()
        };
        measure(&mut report, brokers, partitions);
        report
    }));
    let comparison = Comparison::new(reports.iter());
    let slow = ids.filter_map(|id| match comparison.evaluate(id, Margin { factor: 3, ms: 100 }, |_| has_racks) {
        Finding::Slow(outlier) => Some((id, outlier)),
        Finding::Normal | Finding::Idle => None,
    });
    slow.collect()
}

const SPREAD: &[&[i32]] = &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]];

#[test]
fn only_a_broker_that_is_much_slower_than_the_others_is_an_outlier() {
    let pairs: &[&[i32]] = &[&[1, 2], &[2, 3], &[3, 1]];
    let ring: &[&[i32]] = &[&[1, 2, 3], &[2, 3, 4], &[3, 4, 5], &[4, 5, 1], &[5, 1, 2]];
    let writes = Delays { write_ms: 200, ..FAST };
    let slightly = Delays { link_ms: 10, ..FAST };
    let busy = Delays { cpu_ms: 220, ..FAST };
    let check = |case: &str, brokers: &[Delays], partitions: &[&[i32]], expected: &str| {
        let found = outliers(brokers, partitions, false).into_iter().map(|(id, outlier)| {
            let note = if outlier.delays_replication { "" } else { ", named only" };
            format!("{id}: {}{note}", outlier.cause.name())
        });
        assert_eq!(Vec::from_iter(found).join("; "), expected, "{case}");
    };
    check("healthy", &[FAST; 3], SPREAD, "");
    check("link", &[FAST, FAST, LINK], SPREAD, "3: link");
    check("disk", &[FAST, DISK, FAST], SPREAD, "2: disk");
    check("CPU", &[CPU, FAST, FAST], SPREAD, "1: cpu");
    check("page cache", &[FAST, FAST, writes], SPREAD, "3: unknown");
    check("five brokers", &[FAST, FAST, FAST, LINK, FAST], ring, "4: link");
    check("a sole leader's link", &[LINK, FAST, FAST], &SPREAD[..1], "1: link");
    check("a sole leader's disk", &[DISK, FAST, FAST], &SPREAD[..1], "1: disk");
    check("a sole leader's follower", &[FAST, LINK, FAST], &SPREAD[..1], "2: link");
    check("two replicas", &[FAST, FAST, LINK], pairs, "3: link");
    check("one replica", &[FAST, DISK, FAST], &[&[1], &[2], &[3]], "2: disk, named only");
    check("distant without racks", &[FAST, FAST, FAR], SPREAD, "3: link, named only");
    check("idle", &[FAST, FAST, LINK], &[], "");
    check("not involved", &[FAST, FAST, FAST, LINK], SPREAD, "");
    check("many times, but little", &[FAST, FAST, slightly], SPREAD, "");
    check("much, but not many times", &[CPU, CPU, busy], SPREAD, "");
    check("two slow links", &[FAST, LINK, LINK], SPREAD, "");
    check("two slow disks", &[FAST, DISK, DISK], SPREAD, "");
    check("two brokers share their link", &[FAST, LINK], &[&[1, 2], &[2, 1]], "");
    for all in [LINK, DISK, CPU] {
        check("all are slow", &[all; 3], SPREAD, "");
    }
}

#[test]
fn a_broker_that_runs_in_bursts_is_slow_although_its_acknowledgements_seem_prompt() {
    let reports = [1, 2, 3].map(|broker_id| {
        let mut report = ReportLoadRequest {
            broker_id,
            ..ReportLoadRequest::default()
        };
        measure(&mut report, &[FAST; 3], SPREAD);
        report.scheduling_delay_ms = if broker_id == 2 { 370 } else { 1 };
        report
    });
    let comparison = Comparison::new(reports.iter());
    let evaluate = |id| comparison.evaluate(id, Margin { factor: 3, ms: 100 }, |_| false);
    assert!(matches!(evaluate(2), Finding::Slow(outlier) if outlier.cause == Cause::Cpu && outlier.delays_replication));
    assert_eq!([evaluate(1), evaluate(3)], [Finding::Normal, Finding::Normal]);
}

#[test]
fn a_distant_rack_is_slow_only_once_its_link_gets_worse() {
    assert_eq!(outliers(&[FAST, FAST, FAR], SPREAD, true), []);
    assert_eq!(outliers(&[FAR, FAST, FAST], &SPREAD[..1], true), []);
    let expected = Outlier {
        cause: Cause::Link,
        message:
            "Broker 3 has a slow link: a round trip to it takes 561 ms, and 1 ms between the others. It acknowledges a write after 843 ms, \
                  and other followers after 3 ms."
                .to_owned(),
        delays_replication: true,
        span_ms: 0,
    };
    assert_eq!(
        outliers(&[FAST, FAST, Delays { link_ms: 200, ..FAR }], SPREAD, true),
        [(3, expected)]
    );
}
