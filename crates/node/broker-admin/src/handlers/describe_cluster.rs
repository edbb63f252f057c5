//! DescribeCluster: the brokers or the controllers, and the client's authorized operations.

use std::sync::Arc;

use dohle_broker::endpoints;
use dohle_broker::handlers::authorized_operations;
use dohle_broker::state::BrokerState;
use dohle_controller_runtime::voter_address;
use dohle_network::RequestContext;
use dohle_protocol::ErrorCode;
use dohle_protocol::messages::describe_cluster::{DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse};
use dohle_protocol::node_report::{attach, attached};
use dohle_protocol::wire::TaggedFields;

use crate::handlers::{observations, security_state};

const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

pub(crate) async fn handle(broker: &Arc<BrokerState>, ctx: &RequestContext, request: DescribeClusterRequest) -> DescribeClusterResponse {
    let is_controller = ctx.connection.listener.is_controller;
    let (error, message) = match request.endpoint_type {
        BROKERS if !is_controller => (ErrorCode::None, None),
        CONTROLLERS if is_controller => return controllers(broker, ctx, &request),
        BROKERS => (
            ErrorCode::MismatchedEndpointType,
            Some("brokers are described by a listener for clients".to_string()),
        ),
        CONTROLLERS => (
            ErrorCode::MismatchedEndpointType,
            Some("controllers are described by a listener of the controller".to_string()),
        ),
        other => (
            ErrorCode::UnsupportedEndpointType,
            Some(format!("there is no endpoint type {other}")),
        ),
    };
    if error != ErrorCode::None {
        return DescribeClusterResponse {
            error_code: error.code(),
            error_message: message,
            ..DescribeClusterResponse::default()
        };
    }
    let image = broker.quorum.image();
    let listed = image
        .brokers()
        .iter()
        .filter(|registered| !registered.fenced || request.include_fenced_brokers);
    let brokers = listed.filter_map(|registered| {
        let endpoint = endpoints::for_connection(&image, registered, &ctx.connection)?;
        Some(DescribeClusterBroker {
            broker_id: registered.id.0,
            host: endpoint.host,
            port: endpoint.port.into(),
            rack: registered.rack.clone(),
            is_fenced: registered.fenced,
            ..DescribeClusterBroker::default()
        })
    });
    let mut unknown_tagged_fields = TaggedFields::default();
    // Ignore a tagged field that does not decode: another client may use the same tag.
    if let Ok(Some(wanted)) = attached(&request.unknown_tagged_fields) {
        let observations = Box::pin(observations::observe_all(broker, ctx, &wanted)).await;
        if let Err(error) = attach(&observations, &mut unknown_tagged_fields) {
            tracing::warn!("cannot encode this broker's observations: {error}");
        }
    }
    if let Some(wanted) = dohle_protocol::security_state::attached(&request.unknown_tagged_fields) {
        let state = security_state::describe(broker, ctx, wanted);
        if let Err(error) = dohle_protocol::security_state::attach(&state, &mut unknown_tagged_fields) {
            tracing::warn!("cannot encode this broker's security state: {error}");
        }
    }
    DescribeClusterResponse {
        unknown_tagged_fields,
        endpoint_type: request.endpoint_type,
        cluster_id: broker.cluster_id(),
        controller_id: broker.config.node_id,
        brokers: brokers.collect(),
        cluster_authorized_operations: authorized_operations::cluster(request.include_cluster_authorized_operations),
        ..DescribeClusterResponse::default()
    }
}

/// The voters of the metadata quorum, with their controller listeners.
fn controllers(broker: &BrokerState, ctx: &RequestContext, request: &DescribeClusterRequest) -> DescribeClusterResponse {
    let status = broker.quorum.status();
    let voters = status.voters.iter().map(|voter| {
        // A single voter may have no configured address.
        let endpoint = voter_address(voter).unwrap_or_else(|| endpoints::local_endpoint(&ctx.connection));
        DescribeClusterBroker {
            broker_id: voter.node_id as i32,
            host: endpoint.host,
            port: endpoint.port.into(),
            ..DescribeClusterBroker::default()
        }
    });
    DescribeClusterResponse {
        endpoint_type: CONTROLLERS,
        cluster_id: broker.cluster_id(),
        controller_id: status.leader.map_or(-1, |leader| leader as i32),
        brokers: voters.collect(),
        cluster_authorized_operations: authorized_operations::cluster(request.include_cluster_authorized_operations),
        ..DescribeClusterResponse::default()
    }
}
