//! Finds the producers that cannot send faster, because all their requests in flight wait for syncs.
//!
//! A full window alone shows nothing: a producer without `linger.ms` sends whenever it may, and its batches grow with the load. It is
//! limited only once its batches are full, and records queue up in it. Brokers report the traffic of clients only to `dohle explain`.

use std::collections::BTreeSet;

use dohle_protocol::client_observations::{ClientTraffic, ProducerWindow};
use indicatif::HumanBytes;

use crate::Subject;
use crate::findings::{Findings, Kind, Severity};
use crate::limits::{
    FULL_BATCH_PERCENT_MIN, LARGE_BATCH_BYTES, QUEUED_MS_MIN, QUEUED_RESPONSES_MIN, SYNCS_PER_RESPONSE_MAX, WINDOW_FULL_PERCENT_MIN,
};
use crate::snapshot::ClusterSnapshot;

static PRODUCER_SYNC_LIMITED: Kind = Kind::new(
    Severity::Notice,
    "producer_sync_limited",
    "Producers whose throughput is limited by disk syncs",
    "raise the producer's batch.size, for example to 524288. Faster disks help too; see \"Writes are slow\" in \
     docs/operating/client-problems.md",
);

pub(super) fn check(snapshot: &ClusterSnapshot, findings: &mut Findings) {
    let mut reported = BTreeSet::new();
    for (&id, observed) in &snapshot.observations {
        // Only this broker's cases belong in its explanation, and they must not be taken for repetitions of another's.
        if matches!(findings.subject(), Some(Subject::Broker(explained)) if *explained != id) {
            continue;
        }
        for traffic in &observed.client_traffic {
            let Some(reason) = describe_limit(snapshot, traffic) else {
                continue;
            };
            let client = &traffic.client;
            if !reported.insert((&client.client_id, &client.host, &traffic.topic)) {
                continue;
            }
            let as_client = match findings.subject() {
                // The brokers have reported only the explained client, possibly under the pattern of its id.
                Some(explained @ Subject::Client(_)) => explained.clone(),
                _ => Subject::Client(client.client_id.clone()),
            };
            let about = [as_client, Subject::Topic(traffic.topic.clone()), Subject::Broker(id)];
            findings.add_about(&PRODUCER_SYNC_LIMITED, &about, || (format!("client {client}"), reason));
        }
    }
}

/// The time from a request to its response, if the producer cannot send more without larger batches.
fn limiting_response_ms(window: &ProducerWindow, timestamp_age_ms: i64) -> Option<i64> {
    let response_ms = (1_000 * i64::from(window.size)).checked_div(window.requests_per_second)?;
    let is_window_full = window.full_percent >= WINDOW_FULL_PERCENT_MIN;
    let are_batches_full = window.mean_batch_bytes.saturating_mul(100) >= window.largest_batch_bytes.saturating_mul(FULL_BATCH_PERCENT_MIN);
    let are_records_queued = timestamp_age_ms >= QUEUED_MS_MIN.max(QUEUED_RESPONSES_MIN * response_ms);
    (is_window_full && are_batches_full && are_records_queued).then_some(response_ms)
}

/// How syncs limit the producer, if they do and larger batches would help.
fn describe_limit(snapshot: &ClusterSnapshot, traffic: &ClientTraffic) -> Option<String> {
    let window = traffic.windows.first().filter(|it| it.mean_batch_bytes < LARGE_BATCH_BYTES)?;
    let response_ms = limiting_response_ms(window, traffic.timestamp_age_ms)?;
    let hosts = snapshot.hosts_of(&traffic.topic);
    let syncs = hosts.iter().filter_map(|id| snapshot.observations.get(id)).flat_map(|it| &it.syncs);
    let sync_ms = syncs.map(|it| it.median_ms).max()?;
    if sync_ms <= 0 || sync_ms.saturating_mul(SYNCS_PER_RESPONSE_MAX) < response_ms {
        return None;
    }
    let bytes_per_second = window.mean_batch_bytes.saturating_mul(1_000 * i64::from(window.size)) / sync_ms;
    let requests = match window.size {
        1 => "its one request in flight waits".to_owned(),
        size => format!("its {size} requests in flight wait"),
    };
    Some(format!(
        "its records for topic {} queue up, because {requests} for syncs of {sync_ms} ms. With \
         batches of {}, a partition can take at most {}/s",
        traffic.topic,
        HumanBytes(window.mean_batch_bytes.unsigned_abs()),
        HumanBytes(bytes_per_second.unsigned_abs()),
    ))
}

#[cfg(test)]
mod tests {
    use dohle_protocol::client_observations::{NO_TIMESTAMP, ObservedClient};
    use dohle_protocol::observations::DirectorySyncs;

    use super::*;
    use crate::check::sample::{partition, snapshot};

    /// The findings about Java's producer at full speed on two brokers, after `change`. The follower 3 has the slowest disk.
    fn found(subject: Option<Subject>, sync_ms: Option<i64>, change: impl Fn(&mut ClientTraffic)) -> Vec<String> {
        let mut snapshot = snapshot(&[1, 2, 3], vec![partition(0, 1, &[1, 2, 3], &[1, 2, 3])]);
        let mut traffic = ClientTraffic {
            client: ObservedClient {
                client_id: "shop".to_owned(),
                host: "10.0.0.7".to_owned(),
                ..ObservedClient::default()
            },
            topic: "t".to_owned(),
            timestamp_age_ms: 8_000,
            windows: vec![ProducerWindow {
                size: 5,
                full_percent: 95,
                requests_per_second: 250,
                mean_batch_bytes: 16 << 10,
                largest_batch_bytes: 16 << 10,
                ..ProducerWindow::default()
            }],
            ..ClientTraffic::default()
        };
        change(&mut traffic);
        for id in [1, 2] {
            snapshot.observations.entry(id).or_default().client_traffic.push(traffic.clone());
        }
        snapshot
            .observations
            .entry(3)
            .or_default()
            .syncs
            .extend(sync_ms.map(|median_ms| DirectorySyncs {
                median_ms,
                ..DirectorySyncs::default()
            }));
        let mut findings = Findings::about(subject);
        check(&snapshot, &mut findings);
        let reported = findings.reported().into_iter();
        reported.map(|(_, count, text)| format!("{count}, {text}")).collect()
    }

    #[test]
    fn a_limited_producer_is_named_once_with_the_most_that_it_can_write() {
        let expected = "1, client shop at 10.0.0.7: its records for topic t queue up, because its 5 requests in flight wait for syncs of \
                        8 ms. With batches of 16.00 KiB, a partition can take at most 9.77 MiB/s";
        let subjects = [
            Subject::Client("shop".to_owned()),
            Subject::Topic("t".to_owned()),
            Subject::Broker(2),
        ];
        for subject in subjects.into_iter().map(Some).chain([None]) {
            assert_eq!(found(subject, Some(8), |_| {}), [expected]);
        }
        assert!(found(Some(Subject::Broker(3)), Some(8), |_| {}).is_empty());
    }

    #[test]
    fn a_producer_with_one_request_in_flight_gets_a_fifth() {
        let found = found(None, Some(8), |it| {
            (it.windows[0].size, it.windows[0].requests_per_second) = (1, 50)
        })
        .concat();
        assert!(
            found.contains("its one request in flight waits") && found.ends_with("1.95 MiB/s"),
            "{found}"
        );
    }

    #[test]
    fn a_producer_that_syncs_do_not_limit_gets_no_hint() {
        let check = |case: &str, sync_ms: Option<i64>, change: fn(&mut ClientTraffic)| {
            assert_eq!(found(None, sync_ms, change), [""; 0], "{case}");
        };
        check("idle", Some(8), |it| it.windows.clear());
        check("waits for each response", Some(8), |it| it.windows[0].full_percent = 0);
        check("keeps up with its load", Some(8), |it| it.timestamp_age_ms = 20);
        check("sets no timestamps", Some(8), |it| it.timestamp_age_ms = NO_TIMESTAMP);
        check("copies old records at its own pace", Some(8), |it| {
            it.windows[0].mean_batch_bytes = 4_000
        });
        check("has large batches", Some(8), |it| it.windows[0].mean_batch_bytes = 1_000_000);
        check("waits for distant followers", Some(1), |_| {});
        check("nothing is synced", None, |_| {});
    }
}
