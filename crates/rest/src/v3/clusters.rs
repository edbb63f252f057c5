//! Lists and describes clusters. A proxy serves exactly one.

use serde::Serialize;

use super::resource::{Kind, Related, Resource, all_clusters};
use super::scope::Scope;
use crate::answer::{Answer, json};
use crate::caller::Caller;
use crate::error::RestError;

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct ClusterData {
    cluster_id: String,
    controller: Option<Related>,
    acls: Related,
    brokers: Related,
    broker_configs: Related,
    consumer_groups: Related,
    topics: Related,
    partition_reassignments: Related,
}

impl Kind for ClusterData {
    const KIND: &'static str = "KafkaCluster";
}

#[cfg_attr(test, utoipa::path(
    get,
    path = "/v3/clusters",
    operation_id = "v3_clusters_list",
    tag = "v3 clusters",
    responses((status = 200, description = "A list with the one cluster", body = super::resource::Collection<ClusterData>), (status = "default", description = "An error", body = crate::error::ErrorBody))
))]
pub(super) async fn list(caller: Caller) -> Answer {
    let scope = Scope::own(&caller).await?;
    Ok(all_clusters(&caller.proxy.config.advertised, vec![shown(&scope).await?]))
}

#[cfg_attr(test, utoipa::path(
    get,
    path = "/v3/clusters/{cluster}",
    operation_id = "v3_clusters_get",
    tag = "v3 clusters",
    params(("cluster" = String, Path)),
    responses((status = 200, description = "The cluster", body = Resource<ClusterData>), (status = "default", description = "An error", body = crate::error::ErrorBody))
))]
pub(super) async fn get(scope: Scope) -> Answer {
    Ok(json(&shown(&scope).await?))
}

async fn shown(scope: &Scope) -> Result<Resource<ClusterData>, RestError> {
    let controller = scope.admin.describe_cluster(false).await?.controller_id;
    let place = &scope.place;
    let data = ClusterData {
        cluster_id: scope.cluster_id.clone(),
        controller: (controller >= 0).then(|| place.broker(controller).related()),
        acls: place.related_to("acls"),
        brokers: place.related_to("brokers"),
        broker_configs: place.related_to("broker-configs"),
        consumer_groups: place.related_to("consumer-groups"),
        topics: place.related_to("topics"),
        partition_reassignments: place.related_to("topics/-/partitions/-/reassignment"),
    };
    Ok(place.clone().holds(data))
}
