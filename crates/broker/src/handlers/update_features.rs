//! UpdateFeatures: another level of a feature for the whole cluster; decided by the controller.

use std::sync::Arc;

use dohle_metadata::controller::{ControllerReply, ControllerRequest, Refusal};
use dohle_protocol::messages::update_features::{UpdatableFeatureResult, UpdateFeaturesRequest, UpdateFeaturesResponse};
use dohle_protocol::{ApiKey, Request};

use crate::cluster::controller_api::{ControllerApi, Undecided};
use crate::cluster::controller_client::ControllerClient;
use crate::cluster::{controller_client, older_nodes};
use crate::handlers::audit;
use crate::request_context::{ClientIdentity, RequestContext};
use crate::state::BrokerState;

pub(crate) async fn handle(broker: &Arc<BrokerState>, ctx: &RequestContext, request: UpdateFeaturesRequest) -> UpdateFeaturesResponse {
    let named = request.feature_updates.iter().map(|update| update.feature.clone()).collect();
    let updates = request.feature_updates.iter().filter(|_| !request.validate_only);
    let levels: Vec<String> = updates.map(|it| format!("{}={}", it.feature, it.max_version_level)).collect();
    let timeout = controller_client::timeout(request.timeout_ms);
    let outcome = broker.controller.change_for(ctx, request, timeout).await;
    let response = outcome.unwrap_or_else(|refusal| refused(named, &refusal));
    if !levels.is_empty() {
        audit::done(ctx, response.error_code, format_args!("features set: {}", levels.join(", ")));
    }
    broker.metrics.errors(ApiKey::UpdateFeatures, [response.error_code]);
    response
}

impl ControllerApi for UpdateFeaturesRequest {
    /// Version 1 is the last whose response speaks of each feature; version 0 has another way to allow a lower level.
    fn version(&self) -> i16 {
        if self.feature_updates.iter().any(|update| update.allow_downgrade) {
            0
        } else {
            1
        }
    }

    async fn decide(self, here: &ControllerClient, client: Option<&ClientIdentity>) -> Result<UpdateFeaturesResponse, Undecided> {
        older_nodes::check(here, &self).await?;
        match here.submit(ControllerRequest::UpdateFeatures(self), client).await? {
            ControllerReply::UpdateFeatures(response) => Ok(response),
            other => unreachable!("the reply to {} is not {other:?}", Self::KEY),
        }
    }
}

fn refused(named: Vec<String>, refusal: &Refusal) -> UpdateFeaturesResponse {
    let results = named.into_iter().map(|feature| UpdatableFeatureResult {
        feature,
        error_code: refusal.code.code(),
        error_message: Some(refusal.message.clone()),
        ..UpdatableFeatureResult::default()
    });
    UpdateFeaturesResponse {
        error_code: refusal.code.code(),
        error_message: Some(refusal.message.clone()),
        results: results.collect(),
        ..UpdateFeaturesResponse::default()
    }
}
