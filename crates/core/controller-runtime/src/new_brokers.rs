//! Holds back topics with the default replication factor while the first brokers of a cluster register. They would get only one replica.

use dohle_metadata::config::replication::REPLICATION_FACTOR;
use dohle_metadata::controller::ControllerRequest;
use dohle_metadata::image::ClusterImage;
use dohle_metadata::limits::DEFAULT_REPLICATION_FACTOR;
use dohle_protocol::id::BrokerId;
use dohle_protocol::messages::create_topics::CreatableTopic;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::client::ControllerClient;
use crate::limits::NEW_BROKERS_WAIT;

/// Until when more brokers are expected, because one has just registered for the first time.
#[derive(Debug, Default)]
pub(crate) struct NewBrokers(Mutex<Option<Instant>>);

impl NewBrokers {
    /// Returns when the request may be submitted.
    pub(crate) async fn admit(&self, controller: &ControllerClient, request: &ControllerRequest) {
        match request {
            ControllerRequest::RegisterBroker(broker) if controller.quorum.image().broker(BrokerId(broker.broker_id)).is_none() => {
                *self.0.lock() = Some(Instant::now() + NEW_BROKERS_WAIT);
            }
            ControllerRequest::CreateTopics(request) if request.topics.iter().any(has_default_replicas) => {
                let deadline = *self.0.lock();
                if let Some(deadline) = deadline.filter(|_| expects_more_brokers(controller)) {
                    Box::pin(wait_for_brokers(controller, deadline)).await;
                }
            }
            _ => {}
        }
    }
}

async fn wait_for_brokers(controller: &ControllerClient, deadline: Instant) {
    let mut versions = controller.quorum.watch();
    let registered = versions.wait_for(|version| has_enough_brokers(&version.image));
    drop(tokio::time::timeout_at(deadline, registered).await);
}

fn has_default_replicas(topic: &CreatableTopic) -> bool {
    topic.replication_factor == -1 && topic.assignments.is_empty()
}

fn has_enough_brokers(image: &ClusterImage) -> bool {
    image.brokers().len() >= DEFAULT_REPLICATION_FACTOR
}

/// Only the number of voters shows that a new cluster is meant to have three brokers.
fn expects_more_brokers(controller: &ControllerClient) -> bool {
    !has_enough_brokers(&controller.quorum.image())
        && controller.quorum.status().voters.len() >= DEFAULT_REPLICATION_FACTOR
        && !controller.config.values.as_map().contains_key(REPLICATION_FACTOR)
}
