//! AlterConfigs: replaces the whole configuration of topics and brokers; decided by the controller, answered when it is in effect here.

use std::sync::Arc;

use dohle_metadata::controller::Refusal;
use dohle_protocol::messages::alter_configs::{AlterConfigsRequest, AlterConfigsResourceResponse, AlterConfigsResponse};
use dohle_protocol::{ApiKey, ErrorCode};

use super::security_configs::{self, Change};
use crate::limits::CONTROLLER_TIMEOUT_UNSAID;
use crate::request_context::RequestContext;
use crate::state::BrokerState;

pub(crate) async fn handle(broker: &Arc<BrokerState>, ctx: &RequestContext, mut request: AlterConfigsRequest) -> AlterConfigsResponse {
    let (mut named, mut refusals, mut warnings) = (Vec::new(), Vec::new(), Vec::new());
    for mut resource in std::mem::take(&mut request.resources) {
        let (kind, name) = (resource.resource_type, resource.resource_name.clone());
        let changes: Vec<Change> = resource.configs.iter().map(|it| (&*it.name, it.value.as_deref())).collect();
        match security_configs::check(&broker.config, kind, &name, &changes).await {
            Ok(lines) => {
                warnings.extend(lines);
                resource.configs.retain(|it| !security_configs::is_of_security(kind, &it.name));
                request.resources.push(resource);
                named.push((kind, name));
            }
            Err(refusal) => refusals.extend(refused(vec![(kind, name)], &refusal).responses),
        }
    }
    let validate_only = request.validate_only;
    let mut response = AlterConfigsResponse::default();
    if refusals.is_empty() || !named.is_empty() {
        let outcome = broker.controller.change_for(ctx, request, CONTROLLER_TIMEOUT_UNSAID).await;
        response = outcome.unwrap_or_else(|refusal| refused(named, &refusal));
    }
    if !validate_only && response.responses.iter().any(|result| result.error_code == ErrorCode::None.code()) {
        warnings.iter().for_each(|sentence| tracing::warn!("{sentence}"));
    }
    response.responses.extend(refusals);
    broker
        .metrics
        .errors(ApiKey::AlterConfigs, response.responses.iter().map(|result| result.error_code));
    response
}

fn refused(named: Vec<(i8, String)>, refusal: &Refusal) -> AlterConfigsResponse {
    let results = named
        .into_iter()
        .map(|(resource_type, resource_name)| AlterConfigsResourceResponse {
            resource_type,
            resource_name,
            error_code: refusal.code.code(),
            error_message: Some(refusal.message.clone()),
            ..AlterConfigsResourceResponse::default()
        });
    AlterConfigsResponse {
        responses: results.collect(),
        ..AlterConfigsResponse::default()
    }
}
