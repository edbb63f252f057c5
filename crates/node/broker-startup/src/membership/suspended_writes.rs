//! Sends the waiting writes of a suspended leader away, like its new ones. No follower will confirm them.

use std::sync::Arc;

use dohle_controller_runtime::ControllerClient;
use dohle_metadata::topic_name;
use dohle_replication_runtime::ReplicaNode;
use tokio_util::sync::CancellationToken;

use crate::limits::SUSPENDED_WRITES_INTERVAL;

pub(crate) async fn redirect(node: Arc<ReplicaNode>, controller: Arc<ControllerClient>, stop: CancellationToken) {
    while let Some(suspension) = stop.run_until_cancelled(controller.isolation.suspended()).await {
        let image = node.quorum.image();
        // The coordinators' writes have a short timeout of their own.
        for topic in node.replicas.topics().iter().filter(|it| !topic_name::is_internal(&it.name)) {
            for replica in topic.responsive_replicas() {
                if image
                    .partition(&topic.name, replica.partition)
                    .is_some_and(|it| suspension.covers(it))
                {
                    replica.redirect_waiting_writes();
                }
            }
        }
        stop.run_until_cancelled(tokio::time::sleep(SUSPENDED_WRITES_INTERVAL)).await;
    }
}
