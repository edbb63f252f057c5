//! Creates the topics that hold an agent's own data. A broker's defaults are often one replica and seven days.

use std::collections::BTreeMap;
use std::sync::Arc;

use dohle_client::admin::topics::NewTopic;
use dohle_client::cluster::Topics;
use dohle_client::{Admin, ClientError, Cluster};
use dohle_protocol::ErrorCode;
use dohle_protocol::messages::create_topics::{CreatableTopic, CreateTopicsRequest};

/// The replicas of a new topic, unless the cluster has fewer brokers or a higher default.
pub(crate) const REPLICAS: i16 = 3;

/// Topic settings by name.
pub(crate) type TopicConfigs = BTreeMap<String, String>;

/// The settings with which the cluster deletes nothing.
pub(crate) fn unlimited_retention() -> TopicConfigs {
    let pairs = [("cleanup.policy", "delete"), ("retention.ms", "-1"), ("retention.bytes", "-1")];
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).into()
}

/// Whether an ACL, a policy or the age of the cluster forbids the request, so that waiting does not help.
pub(crate) fn is_forbidden(error: &ClientError) -> bool {
    let is_final = |code| {
        matches!(
            code,
            ErrorCode::TopicAuthorizationFailed
                | ErrorCode::ClusterAuthorizationFailed
                | ErrorCode::PolicyViolation
                | ErrorCode::InvalidConfig
                | ErrorCode::InvalidPartitions
                | ErrorCode::InvalidRequest
                | ErrorCode::InvalidTopicException
        )
    };
    matches!(error, ClientError::Unsupported { .. }) || error.code().is_some_and(is_final)
}

pub(crate) async fn topic_exists(cluster: &Cluster, name: &Arc<str>) -> Result<bool, ClientError> {
    let topics = Topics::Named {
        names: std::slice::from_ref(name),
        create_missing: false,
    };
    match cluster.refresh_patiently(topics).await?.topics.get(name).map(|topic| topic.error) {
        None | Some(ErrorCode::UnknownTopicOrPartition) => Ok(false),
        Some(code) => ClientError::check(code.code(), None).map(|()| true),
    }
}

/// Creates the topic unless it exists. `configs` gets the cluster's defaults, as far as it reports them, and returns the overrides.
pub(crate) async fn ensure_topic(
    cluster: &Arc<Cluster>,
    name: &Arc<str>,
    partitions: Option<i32>,
    configs: impl FnOnce(&TopicConfigs) -> TopicConfigs,
) -> Result<(), ClientError> {
    if topic_exists(cluster, name).await? {
        return Ok(());
    }
    match create(cluster, name, partitions, configs).await {
        Err(error) if error.code() != Some(ErrorCode::TopicAlreadyExists) => Err(error),
        _ => cluster.wait_for_topic(name, false, cluster.config().api_timeout).await.map(drop),
    }
}

async fn create(
    cluster: &Arc<Cluster>,
    name: &str,
    partitions: Option<i32>,
    configs: impl FnOnce(&TopicConfigs) -> TopicConfigs,
) -> Result<(), ClientError> {
    let (default_replicas, defaults) = defaults(cluster, name).await?;
    let configs = configs(&defaults);
    let admin = Admin::new(Arc::clone(cluster));
    // Metadata omits brokers that are down, so only the controller knows how many replicas are possible.
    let mut replicas = REPLICAS;
    loop {
        let is_raised = replicas > default_replicas.max(1);
        let mut configs = configs.clone();
        if is_raised && replicas == REPLICAS && defaults.get("min.insync.replicas").is_some_and(|least| least == "1") {
            configs.insert("min.insync.replicas".to_owned(), "2".to_owned());
        }
        let topic = NewTopic {
            name: name.to_owned(),
            partitions,
            replication_factor: is_raised.then_some(replicas),
            assignment: Vec::new(),
            configs: configs.into_iter().collect(),
        };
        match admin.create_topic(&topic).await {
            Err(error) if is_raised && matches!(error.code(), Some(ErrorCode::InvalidReplicationFactor | ErrorCode::PolicyViolation)) => {
                replicas -= 1;
            }
            created => return created.map(drop),
        }
    }
}

/// The replication factor and the settings that a new topic would get; -1 and none if the cluster does not report them.
async fn defaults(cluster: &Cluster, name: &str) -> Result<(i16, TopicConfigs), ClientError> {
    let request = CreateTopicsRequest {
        topics: vec![CreatableTopic {
            name: name.to_owned(),
            num_partitions: -1,
            replication_factor: -1,
            ..Default::default()
        }],
        timeout_ms: cluster.config().request_timeout.as_millis() as i32,
        validate_only: true,
        ..Default::default()
    };
    let result = cluster.call_controller(&request).await?.topics.into_iter().next();
    // A policy may reject the defaults, and still allow the topic.
    let Some(result) = result.filter(|result| result.error_code != ErrorCode::PolicyViolation.code()) else {
        return Ok((-1, TopicConfigs::new()));
    };
    ClientError::check(result.error_code, result.error_message)?;
    let configs = result.configs.into_iter().flatten();
    let configs = configs.filter_map(|config| Some((config.name, config.value?)));
    Ok((result.replication_factor, configs.collect()))
}
