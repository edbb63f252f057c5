//! The console's overview: the report of `dohle status`, with the figures of the same metadata.

use dohle_diagnosis::findings::Severity;
use dohle_diagnosis::report::{Node, NodeState};
use serde_json::{Value, json};

use super::cluster::Health;
use super::diagnosis::{finding, server_flags};
use crate::caller::Caller;
use crate::limits::CONSOLE_PROBE_TIMEOUT;
use crate::response::{RestResult, json};

pub(super) async fn get(caller: Caller) -> RestResult {
    let admin = caller.clients().responsive_admin().await?;
    let report = dohle_diagnosis::status(&admin, CONSOLE_PROBE_TIMEOUT).await?;
    let metadata = admin.cluster().metadata();
    let health = Health::of(&admin, &metadata).await;
    let server = server_flags(&admin);
    let tone = if !report.is_healthy() || report.unwritable_partitions > 0 {
        "bad"
    } else if report.has_alarm() || report.has(Severity::Risk) {
        "warn"
    } else {
        "good"
    };
    let brokers = report.nodes.iter().filter(|node| node.is_broker);
    let brokers = brokers.map(|node| json!({"id": node.id, "address": node.address, "rack": node.rack, "state": state(node)}));
    Ok(json(&json!({
        "headline": report.headline(), "tone": tone, "health": health, "brokers": Value::from_iter(brokers),
        "findings": Value::from_iter(report.findings.iter().map(|it| finding(it, None, &server))),
    })))
}

fn state(node: &Node) -> &'static str {
    match node.state {
        _ if node.log_dirs.iter().any(|dir| dir.is_full) => "full",
        NodeState::InService => "up",
        NodeState::Fenced => "fenced",
        NodeState::Silent | NodeState::Unknown => "silent",
        NodeState::Away => "down",
    }
}
