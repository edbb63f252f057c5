//! What arrives is what was sent, in whatever version it travels.

use dohle_protocol::messages::delete_topics::DeleteTopicsResponse;
use dohle_protocol::messages::update_features::{FeatureUpdateKey, UpdatableFeatureResult, UpdateFeaturesRequest, UpdateFeaturesResponse};

use super::*;

/// The request as the controller gets it.
fn arrived<R: ControllerApi>(request: &R) -> R {
    let version = request.version();
    decode(version, encode(request, version).unwrap()).unwrap()
}

/// The response to that request as the node gets it that has passed it on.
fn returned<R: ControllerApi>(request: &R, sent: &R::Response) -> Result<R::Response, Refusal> {
    let version = request.version();
    decode(version, encode(sent, version).unwrap())
}

#[test]
fn a_registration_keeps_its_epochs() {
    let request = BrokerRegistrationRequest {
        broker_id: 3,
        previous_broker_epoch: 17,
        ..BrokerRegistrationRequest::default()
    };
    assert_eq!(arrived(&request), request);
    let registered = brokers::registration_response(&Ok(42));
    assert_eq!(returned(&request, &registered), Ok(registered));
}

#[test]
fn a_heartbeat_reports_whether_the_broker_may_stop() {
    let request = BrokerHeartbeatRequest {
        want_shut_down: true,
        ..BrokerHeartbeatRequest::default()
    };
    assert_eq!(arrived(&request), request);
    let response = brokers::heartbeat_response(&Ok(brokers::BrokerState {
        caught_up: true,
        fenced: true,
        in_controlled_shutdown: true,
        should_shut_down: true,
    }));
    assert!(response.should_shut_down);
    assert_eq!(returned(&request, &response), Ok(response));
}

#[test]
fn fields_of_old_versions_are_still_sent() {
    let request = DeleteTopicsRequest {
        topic_names: vec!["t".to_owned()],
        timeout_ms: 5,
        ..DeleteTopicsRequest::default()
    };
    assert_eq!(arrived(&request), request);
    let response = DeleteTopicsResponse::default();
    assert_eq!(returned(&request, &response), Ok(response));

    for allow_downgrade in [false, true] {
        let update = FeatureUpdateKey {
            feature: "f".to_owned(),
            max_version_level: 1,
            allow_downgrade,
            ..FeatureUpdateKey::default()
        };
        let request = UpdateFeaturesRequest {
            feature_updates: vec![update],
            ..UpdateFeaturesRequest::default()
        };
        assert_eq!(arrived(&request), request);
        let result = UpdatableFeatureResult {
            feature: "f".to_owned(),
            ..UpdatableFeatureResult::default()
        };
        let response = UpdateFeaturesResponse {
            results: vec![result],
            ..UpdateFeaturesResponse::default()
        };
        assert_eq!(returned(&request, &response), Ok(response));
    }
}

#[test]
fn the_rejection_of_a_resent_isr_change_leaves_its_outcome_unknown() {
    use ErrorCode::{FencedLeaderEpoch, IneligibleReplica, RequestTimedOut};
    use dohle_protocol::messages::alter_partition::{PartitionResult, TopicResult};
    let response = |errors: [ErrorCode; 3]| {
        let partitions = errors.map(|error| PartitionResult {
            error_code: error.code(),
            ..PartitionResult::default()
        });
        let topic = TopicResult {
            partitions: partitions.into(),
            ..TopicResult::default()
        };
        AlterPartitionResponse {
            topics: vec![topic],
            ..AlterPartitionResponse::default()
        }
    };
    assert_eq!(
        AlterPartitionRequest::after_resend(response([ErrorCode::None, IneligibleReplica, FencedLeaderEpoch])),
        response([ErrorCode::None, RequestTimedOut, FencedLeaderEpoch])
    );
}
