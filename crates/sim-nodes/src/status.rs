//! Runs `dohle status`, and compares its report with the state of the simulated machines.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::Value;

use crate::clients::Shared;
use crate::os::{STORE, now};
use crate::trace;

/// A voter counts as unreachable after five seconds of silence.
const DETECTION_TIME: Duration = Duration::from_secs(6);

/// Fails the run if the report hides a node that is down.
pub(crate) async fn check_outages(shared: &Shared) -> Result<()> {
    let (started, of_mirror) = (now(), shared.uses_mirror.get());
    let report = report(shared).await?;
    for (id, since) in shared.down_since.borrow().iter() {
        if (*id > STORE) != of_mirror || started < *since + DETECTION_TIME {
            continue;
        }
        if problems(&report).next().is_none() {
            trace::fail(format!("status misses an outage: node {id} is down since {since:?}: {report}"));
        }
        if items(&report["nodes"]).any(|node| node["id"] == *id && (node["state"] == "in_service" || node["state"] == "fenced")) {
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
pub(crate) async fn ensure_healthy(shared: &Shared) -> Result<()> {
    let report = report(shared).await?;
    let complaints = Vec::from_iter(problems(&report).chain(items(&report["unknown"])).map(Value::to_string));
    ensure!(complaints.is_empty(), "status reports {}", complaints.join(", "));
    let in_service = items(&report["nodes"]).filter(|node| node["state"] == "in_service");
    ensure!(in_service.count() == shared.plan.nodes, "status lists {}", report["nodes"]);
    Ok(())
}

async fn report(shared: &Shared) -> Result<Value> {
    Box::pin(dohle_cli::status_as_json(&shared.servers(shared.uses_mirror.get()))).await
}

/// Simulated disks do not report their size, so they always seem unresponsive.
fn problems(report: &Value) -> impl Iterator<Item = &Value> {
    items(&report["findings"]).filter(|finding| finding["trouble"] == true && finding["kind"] != "disk_silent")
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
