//! Runs `dohle status`, and compares its report with the state of the simulated machines.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::Value;

use crate::clients::Shared;
use crate::os::now;
use crate::{Cluster, trace};

/// A voter counts as unreachable after five seconds of silence.
const DETECTION_TIME: Duration = Duration::from_secs(6);

/// Fails the run if the report hides a node that is down.
pub(crate) async fn check_outages(shared: &Shared) -> Result<()> {
    let (cluster, started) = (shared.active(), now());
    let report = report(cluster).await?;
    for id in cluster.nodes() {
        let Some(since) = cluster.node(id).down_since else { continue };
        // A controller that is no broker leaves the cluster when the operator removes its vote.
        let has_left = shared.removed_voters.borrow().contains(&id)
            && !cluster.brokers().contains(&id)
            && !items(&report["quorum"]["voters"]).any(|voter| voter["id"] == id);
        if started < since + DETECTION_TIME || has_left {
            continue;
        }
        // A timeout is no evidence, so only the controller can confirm that a silent node is down.
        let lacks_quorum = items(&report["unknown"]).any(|part| part["what"] == "the quorum" || part["what"] == "the state of the voters");
        if problems(&report).next().is_none() && !lacks_quorum {
            trace::fail(format!("status misses an outage: node {id} is down since {since:?}: {report}"));
        }
        if items(&report["nodes"]).any(|node| node["id"] == id && (node["state"] == "in_service" || node["state"] == "fenced")) {
            trace::fail(format!(
                "status shows a dead node as running: node {id} is down since {since:?}: {report}"
            ));
        }
        trace::count(match report["quorum"]["leader"] {
            Value::Null => "status: reported an outage without an active controller",
            _ => "status: reported an outage with an active controller",
        });
    }
    Ok(())
}

/// The report has every node, and no problem or gap.
pub(crate) async fn ensure_healthy(cluster: &Cluster) -> Result<()> {
    let report = report(cluster).await?;
    let complaints = Vec::from_iter(problems(&report).chain(items(&report["unknown"])).map(Value::to_string));
    ensure!(complaints.is_empty(), "status reports {}", complaints.join(", "));
    let in_service = items(&report["nodes"]).filter(|node| node["state"] == "in_service");
    ensure!(in_service.count() == cluster.nodes().count(), "status lists {}", report["nodes"]);
    Ok(())
}

pub(crate) async fn report(cluster: &Cluster) -> Result<Value> {
    Box::pin(dohle_cli::status_as_json(&cluster.bootstrap_servers())).await
}

/// Simulated disks do not report their size, so they always seem unresponsive.
pub(crate) fn problems(report: &Value) -> impl Iterator<Item = &Value> {
    items(&report["findings"]).filter(|finding| finding["trouble"] == true && finding["kind"] != "disk_silent")
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
