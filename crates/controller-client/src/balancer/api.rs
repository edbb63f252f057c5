//! Handles the tools' Balancer requests on the active controller.

use std::sync::Arc;

use dohle_metadata::controller::balancer::{require_broker, require_level};
use dohle_metadata::controller::{ControllerReply, ControllerRequest, Refusal};
use dohle_protocol::ErrorCode;
use dohle_protocol::id::BrokerId;
use dohle_protocol::messages::balancer::{BalancerRequest, BalancerResponse, operation};
use dohle_server::ClientIdentity;

use super::with_fresh_reports;
use crate::client::ControllerClient;
use crate::controller_api::{ControllerApi, ControllerError};

impl ControllerApi for BalancerRequest {
    async fn decide(self, controller: &ControllerClient, client: Option<&ClientIdentity>) -> Result<BalancerResponse, ControllerError> {
        if !controller.is_active_controller() {
            return Err(ControllerError::NotActive(ErrorCode::NotController.into()));
        }
        require_level(&controller.quorum.image())?;
        match self.operation {
            operation::PLAN_REBALANCE | operation::PLAN_DRAIN => return Ok(preview(controller, &self).await?),
            operation::DRAIN => drop(preview(controller, &self).await?),
            _ => {}
        }
        if !self.is_read_only() {
            match controller.submit(ControllerRequest::InstructBalancer(self), client).await? {
                ControllerReply::InstructBalancer(outcome) => outcome?,
                other => unreachable!("the reply to Balancer is not {other:?}"),
            }
        }
        let (image, progress) = (controller.quorum.image(), Arc::clone(&controller.balancer.progress.lock()));
        Ok(progress.describe(&image, controller.config.balancer(&image)))
    }
}

/// Refuses a drain that could not be completed.
async fn preview(controller: &ControllerClient, request: &BalancerRequest) -> Result<BalancerResponse, Refusal> {
    let drained = (request.operation != operation::PLAN_REBALANCE).then_some(BrokerId(request.node_id));
    drained.map_or(Ok(()), |id| require_broker(&controller.quorum.image(), id))?;
    let mut plan = Box::pin(with_fresh_reports(controller, move |driver, now| driver.preview(now, drained))).await?;
    if request.operation == operation::DRAIN && !controller.quorum.image().brokers().is_active(BrokerId(request.node_id)) {
        plan.ignore_leaderless();
    }
    match plan.refusal().filter(|_| drained.is_some()) {
        Some(message) => Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message)),
        None => Ok(plan.describe()),
    }
}
