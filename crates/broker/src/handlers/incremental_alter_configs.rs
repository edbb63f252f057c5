//! IncrementalAlterConfigs: changes single keys of topics and brokers; decided by the controller, answered when it is in effect here.

use std::sync::Arc;

use dohle_metadata::config::resource::ConfigResource;
use dohle_metadata::controller::Refusal;
use dohle_protocol::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterConfigsResourceResponse, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use dohle_protocol::{ApiKey, ErrorCode};

use super::broker_loggers;
use super::security_configs::{self, Change};
use crate::limits::CONTROLLER_TIMEOUT_UNSAID;
use crate::request_context::RequestContext;
use crate::state::BrokerState;

const SET: i8 = 0;
const DELETE: i8 = 1;

pub(crate) async fn handle(
    broker: &Arc<BrokerState>,
    ctx: &RequestContext,
    mut request: IncrementalAlterConfigsRequest,
) -> IncrementalAlterConfigsResponse {
    let is_logger = |resource: &AlterConfigsResource| resource.resource_type == ConfigResource::BROKER_LOGGER;
    let loggers: Vec<AlterConfigsResource> = request.resources.extract_if(.., |resource| is_logger(resource)).collect();
    let validate_only = request.validate_only;
    let mut response = if loggers.is_empty() || !request.resources.is_empty() {
        alter(broker, ctx, request).await
    } else {
        IncrementalAlterConfigsResponse::default()
    };
    response.responses.extend(
        loggers
            .into_iter()
            .map(|resource| alter_loggers(broker, ctx, resource, validate_only)),
    );
    broker.metrics.errors(
        ApiKey::IncrementalAlterConfigs,
        response.responses.iter().map(|result| result.error_code),
    );
    response
}

/// What the controller keeps.
async fn alter(
    broker: &Arc<BrokerState>,
    ctx: &RequestContext,
    mut request: IncrementalAlterConfigsRequest,
) -> IncrementalAlterConfigsResponse {
    let (mut named, mut refusals, mut warnings) = (Vec::new(), Vec::new(), Vec::new());
    for mut resource in std::mem::take(&mut request.resources) {
        let (kind, name) = (resource.resource_type, resource.resource_name.clone());
        let kept = resource.configs.iter().filter(|it| it.config_operation != DELETE);
        let changes: Vec<Change> = kept
            .map(|it| (&*it.name, it.value.as_deref().filter(|_| it.config_operation == SET)))
            .collect();
        match security_configs::check(&broker.config, kind, &name, &changes).await {
            Ok(lines) => {
                warnings.extend(lines);
                // They are in force as the file has them, and no other value stays behind.
                for config in resource
                    .configs
                    .iter_mut()
                    .filter(|it| security_configs::is_of_security(kind, &it.name))
                {
                    (config.config_operation, config.value) = (DELETE, None);
                }
                request.resources.push(resource);
                named.push((kind, name));
            }
            Err(refusal) => refusals.extend(refused(vec![(kind, name)], &refusal).responses),
        }
    }
    let validate_only = request.validate_only;
    let mut response = IncrementalAlterConfigsResponse::default();
    if refusals.is_empty() || !named.is_empty() {
        let outcome = broker.controller.change_for(ctx, request, CONTROLLER_TIMEOUT_UNSAID).await;
        response = outcome.unwrap_or_else(|refusal| refused(named, &refusal));
    }
    if !validate_only && response.responses.iter().any(|result| result.error_code == ErrorCode::None.code()) {
        warnings.iter().for_each(|sentence| tracing::warn!("{sentence}"));
    }
    response.responses.extend(refusals);
    response
}

fn alter_loggers(
    broker: &BrokerState,
    ctx: &RequestContext,
    resource: AlterConfigsResource,
    validate_only: bool,
) -> AlterConfigsResourceResponse {
    let altered = broker_loggers::alter(
        ctx,
        broker.config.node_id,
        &resource.resource_name,
        &resource.configs,
        validate_only,
    );
    let (code, message) = altered.map_or_else(|(code, message)| (code, Some(message)), |()| (ErrorCode::None, None));
    AlterConfigsResourceResponse {
        resource_type: resource.resource_type,
        resource_name: resource.resource_name,
        error_code: code.code(),
        error_message: message,
        ..AlterConfigsResourceResponse::default()
    }
}

fn refused(named: Vec<(i8, String)>, refusal: &Refusal) -> IncrementalAlterConfigsResponse {
    let results = named
        .into_iter()
        .map(|(resource_type, resource_name)| AlterConfigsResourceResponse {
            resource_type,
            resource_name,
            error_code: refusal.code.code(),
            error_message: Some(refusal.message.clone()),
            ..AlterConfigsResourceResponse::default()
        });
    IncrementalAlterConfigsResponse {
        responses: results.collect(),
        ..IncrementalAlterConfigsResponse::default()
    }
}
