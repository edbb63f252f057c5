//! Checks whether the nodes' own certificates, addresses and clocks can work.

use std::collections::{BTreeMap, BTreeSet};

use dohle_protocol::cluster_observations::AdvertisedListener;
use dohle_protocol::node_report::CertificateValidity;
use dohle_service::host_port;
use dohle_text::duration::span_text;

use crate::Subject;
use crate::findings::Findings;
use crate::findings::settings::{ADDRESS_SHARED, CERTIFICATE_EXPIRES, CERTIFICATE_INVALID, CLOCK_SKEWED, LISTENER_MISSING};
use crate::limits::{CERTIFICATE_SOON_DIVISOR, CERTIFICATE_SOON_MS, CLOCK_SKEW_MS};
use crate::snapshot::ClusterSnapshot;

pub(super) fn check(snapshot: &ClusterSnapshot, findings: &mut Findings) {
    for (&id, report) in &snapshot.reports {
        check_certificates(id, &report.certificates, findings);
    }
    // A broker that is out of service is advertised to nobody, and its successor may have its address.
    let serving = snapshot
        .observations
        .iter()
        .filter(|(id, _)| snapshot.metadata.brokers.contains_key(id));
    let listeners = Vec::from_iter(
        serving
            .clone()
            .flat_map(|(id, observed)| observed.listeners.iter().map(move |it| (*id, it))),
    );
    check_addresses(&listeners, findings);
    check_listener_names(&listeners, findings);
    check_clocks(
        serving.map(|(id, observed)| (observed.now_ms, *id)).collect(),
        snapshot.observed_within_ms,
        findings,
    );
}

fn is_invalid(certificate: &CertificateValidity) -> bool {
    certificate.left_ms < 0 || certificate.age_ms < 0
}

/// Whether no client can accept what the broker presents on this listener.
pub(super) fn has_invalid_certificate(snapshot: &ClusterSnapshot, id: i32, listener: &str) -> bool {
    let mut certificates = snapshot.reports.get(&id).into_iter().flat_map(|report| &report.certificates);
    certificates.any(|it| it.listener == listener && is_invalid(it))
}

fn check_certificates(id: i32, certificates: &[CertificateValidity], findings: &mut Findings) {
    let mut seen = BTreeSet::new();
    for certificate in certificates {
        let CertificateValidity { age_ms, left_ms, .. } = *certificate;
        let soon_ms = CERTIFICATE_SOON_MS.min(age_ms.saturating_add(left_ms) / CERTIFICATE_SOON_DIVISOR);
        let (kind, state) = if left_ms < 0 {
            (&CERTIFICATE_INVALID, format!("expired {} ago", span_text(left_ms.saturating_neg())))
        } else if age_ms < 0 {
            (
                &CERTIFICATE_INVALID,
                format!("becomes valid only in {}, by the node's clock", span_text(age_ms.saturating_neg())),
            )
        } else if left_ms < soon_ms {
            (&CERTIFICATE_EXPIRES, format!("expires in {}", span_text(left_ms)))
        } else {
            continue;
        };
        // One key store often serves several listeners.
        if seen.insert((&certificate.subject, left_ms)) {
            let role = if certificate.is_issuer {
                "intermediate certificate"
            } else {
                "certificate"
            };
            let reason = || format!("the {role} {} {} {state}", certificate.subject, certificate.usage);
            findings.add_for_node(kind, id, || (format!("node {id}"), reason()));
        }
    }
}

fn check_addresses(listeners: &[(i32, &AdvertisedListener)], findings: &mut Findings) {
    let mut by_address: BTreeMap<String, (BTreeSet<i32>, BTreeSet<&str>)> = BTreeMap::new();
    // Each broker may have a listener for the tools on its own machine.
    let is_shareable = |host: &str| matches!(host, "" | "localhost" | "127.0.0.1" | "::1");
    for (id, listener) in listeners.iter().filter(|(_, it)| !is_shareable(&it.host)) {
        let address = host_port::join(&listener.host.to_ascii_lowercase(), listener.port);
        let (ids, names) = by_address.entry(address).or_default();
        ids.insert(*id);
        names.insert(&listener.name);
    }
    for (address, (ids, names)) in by_address.into_iter().filter(|(_, (ids, _))| ids.len() > 1) {
        let mut about = Vec::from_iter(ids.iter().copied().map(Subject::Broker));
        // It may concern any client, group or topic.
        about.extend(findings.subject().filter(|it| !matches!(it, Subject::Broker(_))).cloned());
        let ids = Vec::from_iter(ids.iter().map(i32::to_string)).join(", ");
        let reason = format!(
            "brokers {ids} advertise it on the listener {}, so its clients reach the wrong broker, and their reads and writes fail",
            Vec::from_iter(names).join(", ")
        );
        findings.add_about(&ADDRESS_SHARED, &about, || (address, reason));
    }
}

fn check_listener_names(listeners: &[(i32, &AdvertisedListener)], findings: &mut Findings) {
    let brokers = BTreeSet::from_iter(listeners.iter().map(|(id, _)| *id));
    let mut by_name: BTreeMap<&str, BTreeSet<i32>> = BTreeMap::new();
    for (id, listener) in listeners {
        by_name.entry(&listener.name).or_default().insert(*id);
    }
    for (name, ids) in by_name.iter().filter(|(_, ids)| 2 * ids.len() > brokers.len()) {
        for &id in brokers.difference(ids) {
            findings.add_for_node(&LISTENER_MISSING, id, || (format!("node {id}"), format!("has no listener {name}")));
        }
    }
}

/// Compares each clock with the median. `clocks` were read within `within_ms` of each other.
fn check_clocks(mut clocks: Vec<(i64, i32)>, within_ms: i64, findings: &mut Findings) {
    clocks.retain(|(now_ms, _)| *now_ms > 0);
    clocks.sort_unstable();
    let Some(&(median_ms, median_id)) = clocks.get(clocks.len() / 2) else {
        return;
    };
    for (now_ms, id) in clocks {
        let skew_ms = (now_ms - median_ms).abs();
        if skew_ms > CLOCK_SKEW_MS + within_ms {
            let direction = if now_ms > median_ms { "ahead of" } else { "behind" };
            let reason = format!("its clock is about {} {direction} that of node {median_id}", span_text(skew_ms));
            findings.add_for_node(&CLOCK_SKEWED, id, || (format!("node {id}"), reason));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::sample::snapshot;

    const DAY_MS: i64 = 86_400_000;

    fn reported(snapshot: &ClusterSnapshot) -> Vec<String> {
        let mut findings = Findings::default();
        check(snapshot, &mut findings);
        findings
            .reported()
            .into_iter()
            .map(|(kind, _, text)| format!("{kind} {text}"))
            .collect()
    }

    #[test]
    fn a_certificate_is_reported_near_its_end_but_not_while_its_renewal_is_on_schedule() {
        let reported = |age_days: i64, left_days: i64| {
            let mut snapshot = snapshot(&[1], vec![]);
            snapshot.reports.entry(1).or_default().certificates.push(CertificateValidity {
                subject: "CN=a".to_owned(),
                usage: "on the listener L".to_owned(),
                age_ms: age_days * DAY_MS,
                left_ms: left_days * DAY_MS,
                ..CertificateValidity::default()
            });
            reported(&snapshot).concat()
        };
        assert_eq!(
            reported(90, -2),
            "certificate_invalid node 1: the certificate CN=a on the listener L expired 2d ago"
        );
        assert_eq!(
            reported(345, 20),
            "certificate_expires node 1: the certificate CN=a on the listener L expires in 20d"
        );
        assert!(reported(-1, 90).starts_with("certificate_invalid"));
        assert_eq!([reported(325, 40), reported(2, 1), reported(60, 30)], ["", "", ""]);
    }

    #[test]
    fn an_address_is_shared_only_between_serving_brokers_and_beyond_their_machines() {
        let reported = |serving: &[i32], hosts: [&str; 2]| {
            let mut snapshot = snapshot(serving, vec![]);
            for (id, host) in (1..).zip(hosts) {
                snapshot.observations.entry(id).or_default().listeners.push(AdvertisedListener {
                    name: "OUT".to_owned(),
                    host: host.to_owned(),
                    port: 9094,
                    ..AdvertisedListener::default()
                });
            }
            reported(&snapshot).concat()
        };
        assert!(reported(&[1, 2], ["lb", "LB"]).starts_with("address_shared lb:9094: brokers 1, 2 advertise it on the listener OUT"));
        assert_eq!(reported(&[2], ["lb", "lb"]), "");
        assert_eq!(
            [["a", "b"], ["localhost"; 2], [""; 2]].map(|hosts| reported(&[1, 2], hosts)),
            ["", "", ""]
        );
    }

    #[test]
    fn a_listener_is_missing_only_if_most_brokers_have_it() {
        let reported = |having: i32| {
            let mut snapshot = snapshot(&[1, 2, 3], vec![]);
            for id in 1..=3 {
                let names = ["IN", "OUT"].into_iter().take(1 + usize::from(id <= having));
                let listener = |name: &str| AdvertisedListener {
                    name: name.to_owned(),
                    ..AdvertisedListener::default()
                };
                snapshot.observations.entry(id).or_default().listeners = names.map(listener).collect();
            }
            reported(&snapshot).concat()
        };
        assert_eq!([1, 2, 3].map(reported), ["", "listener_missing node 3: has no listener OUT", ""]);
    }

    #[test]
    fn a_late_response_is_not_taken_for_a_wrong_clock() {
        let mut snapshot = snapshot(&[1, 2, 3], vec![]);
        for (id, now_ms) in [(1, DAY_MS), (2, DAY_MS + 300_000), (3, DAY_MS)] {
            snapshot.observations.entry(id).or_default().now_ms = now_ms;
        }
        assert_eq!(
            reported(&snapshot),
            ["clock_skewed node 2: its clock is about 5min ahead of that of node 3"]
        );
        snapshot.observed_within_ms = 300_000;
        assert_eq!(reported(&snapshot), [""; 0]);
    }
}
