//! Console endpoint for the balancer: its work and its history.

use dohle_protocol::messages::balancer::{BalancerResponse, MoveDescription};
use serde_json::{Value, json};

use crate::caller::Caller;
use crate::error::RestError;
use crate::limits::CONSOLE_VOTER_SILENCE;
use crate::response::{RestResult, json};

/// `null` if the cluster has no balancer.
pub(super) async fn get(caller: Caller) -> RestResult {
    let admin = caller.clients().admin().await?;
    // The request would wait for a controller, and hold up the page's other requests on this connection.
    if !admin.describe_quorum().await?.has_majority(CONSOLE_VOTER_SILENCE) {
        return Err(RestError::unavailable("there is no active controller"));
    }
    let Some(state) = admin.describe_balancer().await? else {
        return Ok(json(&Value::Null));
    };
    let marked = state.marked_brokers.iter();
    let marked =
        marked.map(|it| json!({"id": it.id, "draining": it.is_draining, "maintenance": it.in_maintenance, "replicas": it.replicas}));
    let directories = state
        .draining_directories
        .iter()
        .map(|it| json!({"broker": it.broker_id, "path": it.path, "replicas": it.replicas}));
    let history = state
        .history
        .iter()
        .rev()
        .map(|it| json!({"time_ms": it.time_ms, "message": it.message}));
    Ok(json(&json!({
        "mode": state.mode,
        "rate": state.bytes_per_second,
        "queued": state.queued_moves,
        "is_rebalancing": state.is_rebalancing,
        "moves": Value::from_iter(state.moves.iter().map(describe_move)),
        "marked": Value::from_iter(marked),
        "impaired": Value::from_iter(state.impaired_brokers.iter().filter(|it| it.kind != "stalled").map(|it| it.id)),
        "healed": Value::from_iter(state.healed_brokers.iter().map(|it| it.id)),
        "directories": Value::from_iter(directories),
        "history": Value::from_iter(history),
        "problems": problems(&state),
        "waiting": state.waiting,
    })))
}

pub(super) fn describe_move(it: &MoveDescription) -> Value {
    json!({
        "partition": format!("{}-{}", it.topic, it.partition), "from": it.from, "to": it.to, "reason": it.reason,
        "bytes": it.bytes, "copied": it.copied_bytes, "remaining_ms": it.remaining_ms, "blocked_by": it.blocked_by,
    })
}

fn problems(response: &BalancerResponse) -> Value {
    response.problems.iter().map(|problem| &*problem.message).collect()
}
