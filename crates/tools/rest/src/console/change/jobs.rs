//! Plans that start and end maintenance, a drain and a rebalance. The controller works out the moves, and whether a broker can stop.

use dohle_client::Admin;
use dohle_protocol::ErrorCode;
use dohle_protocol::messages::balancer::{BalancerRequest, operation};
use serde::Deserialize;
use serde_json::{Value, json};

use super::plan::{Plan, Preview, applied};
use crate::console::balancer::describe_move;
use crate::error::RestError;
use crate::limits::{CLUSTER_WAIT_MAX, CONSOLE_PLANNED_MOVES_MAX};

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Job {
    Maintenance,
    Drain,
    Balance,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Instruction {
    job: Job,
    broker: Option<i32>,
}

impl Instruction {
    fn node_id(&self) -> Result<i32, RestError> {
        match (self.job, self.broker) {
            (Job::Balance, None) => Ok(-1),
            (Job::Maintenance | Job::Drain, Some(id)) => Ok(id),
            _ => Err(RestError::bad_request(
                "Maintenance and drain need a broker, and balance takes none.",
            )),
        }
    }
}

pub(super) async fn start(admin: Admin, wanted: Instruction) -> Result<Plan, RestError> {
    let id = wanted.node_id()?;
    let (dry_run, start, message) = match wanted.job {
        Job::Maintenance => (
            operation::PLAN_MAINTENANCE,
            operation::ENABLE_MAINTENANCE,
            "The broker is in maintenance.",
        ),
        Job::Drain => (operation::PLAN_DRAIN, operation::DRAIN, "The drain has started."),
        Job::Balance => (operation::PLAN_REBALANCE, operation::REBALANCE, "The rebalance has started."),
    };
    let mut preview = Preview::default();
    match admin.balancer(BalancerRequest::new(dry_run, id)).await {
        Ok(plan) => {
            preview.cost("moves", plan.moves.len() as i64);
            preview.cost("problems", plan.problems.len() as i64);
            for problem in &plan.problems {
                preview.note_as("warn", problem.message.as_str());
            }
            preview.details = json!({
                "total": plan.moves.len(),
                "bytes": plan.moves.iter().map(|it| it.bytes.max(0)).sum::<i64>(),
                "moves": Value::from_iter(plan.moves.iter().take(CONSOLE_PLANNED_MOVES_MAX).map(describe_move)),
            });
        }
        // The controller drains a dead broker although not all its replicas can move, so the write has the last word.
        Err(error) if wanted.job == Job::Drain && !error.is_retriable() && error.code() != Some(ErrorCode::ClusterAuthorizationFailed) => {
            preview.cost("no complete plan", 1);
            preview.note_as("bad", error.to_string());
        }
        Err(error) => return Err(error.into()),
    }
    if wanted.job == Job::Maintenance {
        add_can_stop(&admin, id, &mut preview).await;
    }
    Ok(instruct(admin, preview, BalancerRequest::new(start, id), message))
}

/// What `dohle cluster can-stop` reports.
async fn add_can_stop(admin: &Admin, id: i32, preview: &mut Preview) {
    let checking = Box::pin(admin.balancer(BalancerRequest::new(operation::CAN_STOP, id)));
    let Ok(Ok(checked)) = tokio::time::timeout(CLUSTER_WAIT_MAX, checking).await else {
        return preview.warn("unchecked stop", format!("It could not be checked whether node {id} can stop."));
    };
    if checked.problems.is_empty() {
        preview.note_as("good", format!("Node {id} can stop now."));
    }
    for problem in checked.problems {
        preview.warn(problem.message.as_str(), format!("Node {id} cannot stop now. {}", problem.message));
    }
}

pub(super) fn end(admin: Admin, wanted: &Instruction) -> Result<Plan, RestError> {
    let (end, message) = match wanted.job {
        Job::Maintenance => (operation::DISABLE_MAINTENANCE, "The maintenance has ended."),
        Job::Drain => (operation::CANCEL_DRAIN, "The drain is cancelled."),
        Job::Balance => (operation::CANCEL_REBALANCE, "The rebalance is cancelled."),
    };
    Ok(instruct(
        admin,
        Preview::default(),
        BalancerRequest::new(end, wanted.node_id()?),
        message,
    ))
}

fn instruct(admin: Admin, preview: Preview, request: BalancerRequest, message: &'static str) -> Plan {
    preview.then(async move {
        admin.balancer(request).await?;
        applied(message)
    })
}
