//! The security report as text and as JSON. Existing JSON keys keep their names and meanings; new ones may be added.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};

pub(super) use dohle_diagnosis::access::Finding;
use dohle_tls::SeenCertificate;
use serde_json::{Value, json};

use super::node::Port;
use crate::limits::REPORTED_GROUPS_MAX;
use crate::output::plain;
use crate::table::write_table;

#[derive(Default)]
pub(super) struct Report {
    pub(super) cluster_id: Option<String>,
    pub(super) ports: Vec<Port>,
    pub(super) certificates: Vec<Certificate>,
    /// How many there are.
    pub(super) acls: usize,
    /// The rules of the topic policy that are in force.
    pub(super) policy: BTreeMap<String, String>,
    /// The groups in the tokens that the brokers have accepted since they started.
    pub(super) groups: BTreeSet<String>,
    pub(super) findings: Vec<Finding>,
    /// What could not be looked at, and why.
    pub(super) unknown: Vec<String>,
}

/// One that a node shows: its own, or that of an authority.
pub(super) struct Certificate {
    pub(super) node: i32,
    pub(super) listeners: Vec<String>,
    pub(super) seen: SeenCertificate,
    /// Rounded down; below 0 once it has ended.
    pub(super) days_left: i64,
}

impl Report {
    pub(super) fn problems(&self) -> usize {
        self.findings.iter().filter(|finding| finding.is_problem).count()
    }

    pub(super) fn write_text(&self, out: &mut impl Write) -> io::Result<()> {
        let row = |cells: &[&str]| cells.iter().map(|cell| plain(cell)).collect();
        let port = |port: &Port| row(&[&port.node.to_string(), &port.name, &port.address, &port.protocol, &port.open_to()]);
        let ports: Vec<_> = self.ports.iter().map(port).collect();
        write_table(out, &["NODE", "LISTENER", "ADDRESS", "PROTOCOL", "OPEN TO"], &ports)?;
        let certificate = |it: &Certificate| {
            row(&[
                &it.node.to_string(),
                &it.seen.subject,
                &it.days_left.to_string(),
                &it.listeners.join(","),
            ])
        };
        let certificates: Vec<_> = self.certificates.iter().map(certificate).collect();
        if !certificates.is_empty() {
            writeln!(out)?;
            write_table(out, &["NODE", "CERTIFICATE", "DAYS LEFT", "LISTENERS"], &certificates)?;
        }
        writeln!(out)?;
        for (rule, value) in &self.policy {
            writeln!(out, "in force: {rule}={}", plain(value))?;
        }
        if !self.groups.is_empty() {
            let named = Vec::from_iter(self.groups.iter().take(REPORTED_GROUPS_MAX).map(|group| plain(group)));
            let more = if named.len() < self.groups.len() {
                ", and more in --format json"
            } else {
                ""
            };
            writeln!(out, "seen in tokens: {}{more}", named.join(", "))?;
        }
        for finding in &self.findings {
            let level = if finding.is_problem { "PROBLEM" } else { "note" };
            writeln!(out, "{level}: {}: {}.", plain(&finding.subject), plain(&finding.text))?;
        }
        for what in &self.unknown {
            writeln!(out, "not checked: {}", plain(what))?;
        }
        writeln!(
            out,
            "Listeners: {}, certificates: {}, ACLs: {}, problems: {}",
            ports.len(),
            certificates.len(),
            self.acls,
            self.problems()
        )
    }

    pub(super) fn to_json(&self) -> Value {
        let port = |port: &Port| {
            json!({
                "node": port.node,
                "name": port.name,
                "address": port.address,
                "protocol": port.protocol,
                "local": port.is_local(),
                "encrypted": port.is_encrypted,
                "needs_certificate": port.needs_certificate,
                "logins": port.authentication.as_ref().map(|ways| ways.split(',').map(str::trim).collect::<Value>()),
                "open_to": port.open_to(),
            })
        };
        let certificate = |it: &Certificate| {
            json!({
                "node": it.node,
                "listeners": it.listeners,
                "subject": it.seen.subject,
                "ends_ms": it.seen.ends_s.saturating_mul(1000),
                "days_left": it.days_left,
            })
        };
        let finding = |it: &Finding| json!({"kind": it.kind, "trouble": it.is_problem, "subject": it.subject, "text": it.text});
        json!({
            "well": self.problems() == 0,
            "cluster_id": self.cluster_id,
            "listeners": self.ports.iter().map(port).collect::<Value>(),
            "certificates": self.certificates.iter().map(certificate).collect::<Value>(),
            "acls": self.acls,
            "policy": self.policy,
            "groups": self.groups,
            "findings": self.findings.iter().map(finding).collect::<Value>(),
            "unknown": self.unknown,
        })
    }
}
