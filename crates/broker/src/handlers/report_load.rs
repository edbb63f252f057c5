//! ReportLoad: a broker's report for the balancer.

use std::sync::Arc;

use dohle_controller_client::balancer;
use dohle_protocol::messages::report_load::{ReportLoadRequest, ReportLoadResponse};
use dohle_server::RequestContext;

use crate::state::BrokerState;

pub(crate) async fn handle(broker: &Arc<BrokerState>, _ctx: &RequestContext, request: ReportLoadRequest) -> ReportLoadResponse {
    balancer::handle_report(&broker.controller, request).await
}
