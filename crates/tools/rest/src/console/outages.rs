//! Reports outages that metadata does not show: unresponsive brokers, full disks, and partitions that fail writes or have lost records.

use dohle_client::admin::log_dirs::LogDirDescription;
use dohle_client::cluster_metadata::Broker;
use dohle_client::{Admin, ClientError};
use dohle_diagnosis::findings::{Kind, RECORDS_LOST, RECORDS_MAY_BE_LOST};
use dohle_diagnosis::report::NodeState;
use serde_json::json;
use tokio::time::timeout;

use crate::caller::Caller;
use crate::limits::CONSOLE_PROBE_TIMEOUT;
use crate::response::{RestResult, json};

/// The log directories of a broker, fenced or not. `None`: it does not respond. Empty: it refuses to tell this user.
pub(super) async fn probe(admin: &Admin, broker: &Broker, with_replicas: bool) -> Option<Vec<LogDirDescription>> {
    match timeout(CONSOLE_PROBE_TIMEOUT, admin.probe_log_dirs(broker, with_replicas))
        .await
        .ok()?
    {
        Ok(dirs) => Some(dirs),
        Err(ClientError::Refused { .. }) => Some(Vec::new()),
        Err(_) => None,
    }
}

pub(super) async fn get(caller: Caller) -> RestResult {
    let admin = caller.clients().admin().await?;
    let report = dohle_diagnosis::availability(&admin, CONSOLE_PROBE_TIMEOUT).await?;
    let unreachable = report
        .nodes
        .iter()
        .filter(|node| node.is_broker && matches!(node.state, NodeState::Silent | NodeState::Away));
    let lacks_settings = report.missing.iter().any(|missing| missing.what.starts_with("min.insync.replicas"));
    let count_of = |kind: &Kind| report.findings.iter().find(|it| it.kind == kind).map_or(0, |it| it.count);
    Ok(json(&json!({
        "unreachable": Vec::from_iter(unreachable.map(|node| node.id)),
        "partitions": report.partitions,
        "unwritable": report.unwritable_partitions,
        "unchecked": report.unchecked_partitions,
        "with_lost_records": count_of(&RECORDS_LOST),
        "with_possible_loss": count_of(&RECORDS_MAY_BE_LOST),
        "is_complete": !lacks_settings && report.unchecked_partitions == 0,
    })))
}
