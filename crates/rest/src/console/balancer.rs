//! Console endpoint for the balancer: its moves, and what it cannot mend. `null` if the cluster has no balancer.

use serde_json::{Value, json};

use crate::answer::{Answer, json};
use crate::caller::Caller;

pub(super) async fn get(caller: Caller) -> Answer {
    let Some(state) = caller.clients().admin().await?.describe_balancer().await? else {
        return Ok(json(&Value::Null));
    };
    let moves = state.moves.iter().map(|it| {
        json!({
            "partition": format!("{}-{}", it.topic, it.partition), "from": it.from, "to": it.to, "reason": it.reason,
            "bytes": it.bytes, "copied": it.copied_bytes, "remaining_ms": it.remaining_ms, "blocked_by": it.blocked_by,
        })
    });
    let marked = state.marked_brokers.iter();
    let marked =
        marked.map(|it| json!({"id": it.id, "draining": it.is_draining, "maintenance": it.in_maintenance, "replicas": it.replicas}));
    Ok(json(&json!({
        "mode": state.mode,
        "rate": state.bytes_per_second,
        "queued": state.queued_moves,
        "moves": Value::from_iter(moves),
        "marked": Value::from_iter(marked),
        "problems": Value::from_iter(state.problems.iter().map(|problem| &*problem.message)),
        "waiting": state.waiting,
    })))
}
