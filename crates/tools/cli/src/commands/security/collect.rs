//! Collects listeners, certificates and ACLs from the cluster, and runs the checks on them.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::Context;
use dohle_client::Admin;
use dohle_client::admin::configs::Resource;
use dohle_client::cluster_metadata::Broker;
use dohle_diagnosis::access;
use dohle_metadata::config::policy::{PROTECTED, is_policy_key};
use dohle_protocol::ErrorCode;
use dohle_protocol::acl::{AclFilter, GROUPS_CLAIM_KEY};
use dohle_protocol::node_report::{NodeQuestion, NodeReport};
use dohle_protocol::security_state::SecurityState;
use dohle_service::clock;
use dohle_tls::CertificateProbe;
use futures_util::future::{join_all, try_join_all};

use super::listeners;
use super::node::{Node, Serves};
use super::probe::probe;
use super::report::{Certificate, Finding, Report};

const DAY_S: i64 = 24 * 60 * 60;

/// A certificate that ends within `days` is a problem.
pub(super) async fn collect(admin: &Admin, days: u16) -> anyhow::Result<Report> {
    let metadata = admin.cluster().metadata();
    let nodes = try_join_all(metadata.brokers.values().map(|broker| describe(admin, broker))).await?;
    anyhow::ensure!(!nodes.is_empty(), "the cluster lists no broker");
    let rules = match admin.acls(&AclFilter::EVERYTHING).await {
        Err(error) if error.code() == Some(ErrorCode::SecurityDisabled) => Vec::new(),
        rules => rules.context("the ACLs, which need Describe permission on the cluster")?,
    };
    let topics = admin.list_topics().await?.iter().map(|topic| topic.name.to_string()).collect();
    let mut report = Report {
        cluster_id: metadata.cluster_id.clone(),
        acls: rules.len(),
        ..Report::default()
    };
    let visited = join_all(nodes.iter().map(|node| visit(admin, node))).await;
    let states = super::rules::broker_states(admin).await;
    for (node, mut part) in nodes.iter().zip(visited) {
        if let Some((_, state)) = states.iter().find(|(id, _)| *id == node.id) {
            apply_state(node, state, &mut part);
        }
        report.findings.append(&mut part.findings);
        report.findings.extend(listeners::check(node, &part.ports, &rules));
        report.ports.extend(part.ports);
        report.certificates.extend(part.certificates);
        report.unknown.extend(part.unknown);
    }
    let ending = report
        .certificates
        .iter()
        .filter_map(|certificate| listeners::check_certificate(certificate, days));
    report.findings.extend(ending);
    for (id, of_controller) in admin.controller_reports(nodes[0].id).await.unwrap_or_default() {
        report.findings.extend(check_files(id, of_controller));
    }
    let settings = Vec::from_iter(nodes.iter().map(|node| &node.settings));
    report.findings.extend(access::check_acls(&rules, &settings, &topics));
    let users = admin.scram_users(&[]).await.unwrap_or_default();
    report.findings.extend(users.keys().filter_map(|user| access::check_user(user)));
    report
        .findings
        .extend(super::rules::check_protected(nodes[0].text(PROTECTED), &topics));
    if !states.is_empty() && nodes.iter().all(|node| !node.text(GROUPS_CLAIM_KEY).is_empty()) {
        report.groups = access::seen_groups(&states);
        report.findings.extend(access::check_groups(&rules, &report.groups));
    }
    let policy = nodes[0]
        .settings
        .iter()
        .filter(|(key, value)| is_policy_key(key) && !value.is_empty());
    report.policy = policy.map(|(key, value)| (key.clone(), value.clone())).collect();
    report.findings.sort_by_key(|finding| !finding.is_problem);
    report.unknown.extend(other_nodes(admin, &nodes).await);
    Ok(report)
}

async fn describe(admin: &Admin, broker: &Broker) -> anyhow::Result<Node> {
    let described = admin.describe_configs(&[Resource::Broker(broker.id)], false).await;
    let entries = described.with_context(|| {
        format!(
            "the settings of node {}, which need DescribeConfigs permission on the cluster",
            broker.id
        )
    })?;
    let settings = entries.into_iter().flatten().filter_map(|entry| Some((entry.name, entry.value?)));
    Ok(Node {
        id: broker.id,
        host: broker.host.clone(),
        settings: settings.collect(),
    })
}

/// The part of the report that is about the ports of one node.
async fn visit(admin: &Admin, node: &Node) -> Report {
    let now_s = clock::now_ms() / 1000;
    let mut part = Report::default();
    for mut port in node.ports() {
        let certificate_probe = Arc::new(CertificateProbe::default());
        if let Err(error) = Box::pin(probe(&mut port, &certificate_probe, admin.cluster().config())).await {
            part.unknown.push(format!(
                "the certificates and per-listener settings of listener {} of node {}: {error:#}",
                port.name, node.id
            ));
        }
        for seen in certificate_probe.chain() {
            match part.certificates.iter_mut().find(|known| known.seen == *seen) {
                Some(known) => known.listeners.push(port.name.clone()),
                None => part.certificates.push(Certificate {
                    node: node.id,
                    listeners: vec![port.name.clone()],
                    days_left: (seen.ends_s - now_s).div_euclid(DAY_S),
                    seen: seen.clone(),
                }),
            }
        }
        part.ports.push(port);
    }
    part.ports.extend(node.metrics_port(&part.ports));
    match admin.node_report(node.id, &NodeQuestion::default()).await {
        Ok(report) => part
            .findings
            .extend(report.into_iter().flat_map(|report| check_files(node.id, report))),
        Err(error) => part
            .unknown
            .push(format!("the key stores and revocation lists of node {}: {error}", node.id)),
    }
    part
}

fn check_files(node: i32, report: NodeReport) -> impl Iterator<Item = Finding> {
    let unusable = report
        .unusable_files
        .into_iter()
        .map(|reason| ("file_unusable", format!("it would not start again: {reason}")));
    let crls = report.crl_problems.into_iter().map(|text| ("crl_outdated", text));
    unusable.chain(crls).map(move |(kind, text)| Finding {
        kind,
        is_problem: true,
        subject: format!("node {node}"),
        text,
    })
}

/// Adds what only the broker itself can tell.
fn apply_state(node: &Node, state: &SecurityState, part: &mut Report) {
    for port in part.ports.iter_mut().filter(|port| port.serves != Serves::Kafka) {
        if let Some(logins) = state.http_logins.iter().find(|logins| logins.server == port.name) {
            port.authentication = Some(logins.mechanisms.join(","));
        }
    }
    part.findings.extend(state.token_super_users.iter().map(|user| Finding {
        kind: "super_user_from_token",
        is_problem: user.has_password,
        subject: format!("super user {} of node {}", user.principal, node.id),
        text: match user.has_password {
            true => "it has a password, and an account of the same name at the identity provider has logged in too. Rename one".to_owned(),
            false => "it has logged in with a token, so whoever has that name at the identity provider may do everything".to_owned(),
        },
    }));
}

/// Names the nodes whose settings no broker can tell.
async fn other_nodes(admin: &Admin, nodes: &[Node]) -> Vec<String> {
    let (mut ids, mut unknown) = (BTreeSet::new(), Vec::new());
    match admin.describe_quorum().await {
        Ok(quorum) => ids.extend(quorum.voters.iter().map(|voter| voter.replica_id)),
        Err(error) => unknown.push(format!("the controllers: {error}")),
    }
    match admin.describe_cluster(true).await {
        Ok(cluster) => ids.extend(cluster.brokers.iter().map(|described| described.broker.id)),
        Err(error) => unknown.push(format!("the fenced brokers: {error}")),
    }
    ids.retain(|id| nodes.iter().all(|node| node.id != *id));
    unknown.extend(ids.iter().map(|id| format!("node {id}: it is down, or only a controller")));
    unknown
}
