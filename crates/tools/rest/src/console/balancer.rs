//! Console endpoints for the balancer: its work and history, an operator's instructions, and their dry runs.

use dohle_protocol::messages::balancer::{BalancerRequest, BalancerResponse, MoveDescription, operation};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::body::RequestBody;
use crate::caller::Caller;
use crate::error::RestError;
use crate::limits::{CONSOLE_PLANNED_MOVES_MAX, CONSOLE_VOTER_SILENCE};
use crate::response::{Parameters, RestResult, json, no_content};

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

fn describe_move(it: &MoveDescription) -> Value {
    json!({
        "partition": format!("{}-{}", it.topic, it.partition), "from": it.from, "to": it.to, "reason": it.reason,
        "bytes": it.bytes, "copied": it.copied_bytes, "remaining_ms": it.remaining_ms, "blocked_by": it.blocked_by,
    })
}

fn problems(response: &BalancerResponse) -> Value {
    response.problems.iter().map(|problem| &*problem.message).collect()
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Job {
    Maintenance,
    Drain,
    Balance,
}

#[derive(Clone, Copy)]
enum Step {
    Plan,
    Start,
    End,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Instruction {
    job: Job,
    broker: Option<i32>,
}

impl Instruction {
    async fn send(self, caller: &Caller, step: Step) -> Result<BalancerResponse, RestError> {
        let operation = match (self.job, step) {
            (Job::Maintenance, Step::Plan) => operation::PLAN_MAINTENANCE,
            (Job::Maintenance, Step::Start) => operation::ENABLE_MAINTENANCE,
            (Job::Maintenance, Step::End) => operation::DISABLE_MAINTENANCE,
            (Job::Drain, Step::Plan) => operation::PLAN_DRAIN,
            (Job::Drain, Step::Start) => operation::DRAIN,
            (Job::Drain, Step::End) => operation::CANCEL_DRAIN,
            (Job::Balance, Step::Plan) => operation::PLAN_REBALANCE,
            (Job::Balance, Step::Start) => operation::REBALANCE,
            (Job::Balance, Step::End) => operation::CANCEL_REBALANCE,
        };
        let broker = match (self.job, self.broker) {
            (Job::Balance, None) => -1,
            (Job::Maintenance | Job::Drain, Some(id)) => id,
            _ => {
                return Err(RestError::bad_request(
                    "Maintenance and drain need a broker, and balance takes none.",
                ));
            }
        };
        Ok(caller
            .clients()
            .admin()
            .await?
            .balancer(BalancerRequest::new(operation, broker))
            .await?)
    }
}

/// The dry run of [`start`]. The totals count all moves, also those that are not listed.
pub(super) async fn plan(caller: Caller, Parameters(instruction): Parameters<Instruction>) -> RestResult {
    let plan = instruction.send(&caller, Step::Plan).await?;
    Ok(json(&json!({
        "total": plan.moves.len(),
        "bytes": plan.moves.iter().map(|it| it.bytes.max(0)).sum::<i64>(),
        "moves": Value::from_iter(plan.moves.iter().take(CONSOLE_PLANNED_MOVES_MAX).map(describe_move)),
        "problems": problems(&plan),
    })))
}

pub(super) async fn start(caller: Caller, body: RequestBody) -> RestResult {
    let instruction: Instruction = body.parse()?;
    instruction.send(&caller, Step::Start).await?;
    Ok(no_content())
}

pub(super) async fn end(caller: Caller, body: RequestBody) -> RestResult {
    let instruction: Instruction = body.parse()?;
    instruction.send(&caller, Step::End).await?;
    Ok(no_content())
}
