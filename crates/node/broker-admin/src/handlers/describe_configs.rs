//! DescribeConfigs: the configuration of topics, brokers, groups and client metrics, with sources and synonyms.

mod canonical;
mod urls;

use std::collections::BTreeMap;
use std::sync::Arc;

use dohle_broker::handlers::duplicates;
use dohle_broker::offsets_compaction;
use dohle_broker::state::BrokerState;
use dohle_metadata::config::broker::BrokerView;
use dohle_metadata::config::coordinator_flush::SyncLag;
use dohle_metadata::config::described::{DescribedConfig, describe_broker, describe_client_metrics, describe_group, describe_topic};
use dohle_metadata::config::listener;
use dohle_metadata::config::replication::{REPLICATION_FACTOR, default_replication_factor};
use dohle_metadata::config::resource::ConfigResource;
use dohle_metadata::config::source::ConfigSource;
use dohle_metadata::config::topic_config::{FlushPolicy, TopicConfig};
use dohle_metadata::image::ClusterImage;
use dohle_metadata::topic_name;
use dohle_network::RequestContext;
use dohle_node_config::config;
use dohle_node_config::config::{NodeConfig, dynamic_stores};
use dohle_protocol::ErrorCode;
use dohle_protocol::id::BrokerId;
use dohle_protocol::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult, DescribeConfigsResponse, DescribeConfigsResult,
    DescribeConfigsSynonym,
};

use super::broker_loggers;
use crate::limits;

type Refusal = (ErrorCode, String);

pub(crate) async fn handle(broker: &Arc<BrokerState>, ctx: &RequestContext, request: DescribeConfigsRequest) -> DescribeConfigsResponse {
    let _permit = broker
        .admit_listing(ctx, request.resources.len() * limits::ITEMS_PER_CONFIG_RESOURCE)
        .await;
    let image = broker.quorum.image();
    let describe = |resource: DescribeConfigsResource| {
        let wanted = resource.configuration_keys.as_ref().filter(|keys| !keys.is_empty());
        let is_wanted = |config: &DescribeConfigsResourceResult| wanted.is_none_or(|keys| keys.contains(&config.name));
        let described = if resource.resource_type == ConfigResource::BROKER_LOGGER {
            broker_loggers::describe(broker.config.node_id, &resource.resource_name)
        } else {
            let configs = describe(broker, &image, resource.resource_type, &resource.resource_name);
            let to_wire = |config| to_wire(config, request.include_synonyms, request.include_documentation);
            configs.map(|configs| {
                let of_listeners = describe_listeners(&broker.config, &image, &resource, to_wire);
                configs.into_iter().map(to_wire).chain(of_listeners).collect()
            })
        };
        let (configs, (error, message)) = match described {
            Ok(configs) => (configs, (ErrorCode::None, String::new())),
            Err((error, message)) => (Vec::new(), (error, message)),
        };
        DescribeConfigsResult {
            error_code: error.code(),
            error_message: Some(message),
            resource_type: resource.resource_type,
            resource_name: resource.resource_name,
            configs: configs.into_iter().filter(is_wanted).collect(),
            ..DescribeConfigsResult::default()
        }
    };
    let results: Vec<DescribeConfigsResult> = duplicates::remove(request.resources, |resource| {
        let DescribeConfigsResource {
            resource_type,
            resource_name,
            configuration_keys,
            ..
        } = resource;
        (*resource_type, resource_name.clone(), configuration_keys.clone())
    })
    .map(describe)
    .collect();
    DescribeConfigsResponse {
        results,
        ..DescribeConfigsResponse::default()
    }
}

fn describe(broker: &BrokerState, image: &ClusterImage, kind: i8, name: &str) -> Result<Vec<DescribedConfig>, Refusal> {
    let me = BrokerId(broker.config.node_id);
    // Show the id as both `node.id` and `broker.id`, whichever was configured, because tools read either.
    let mut at_start = broker.controller.controller_file.in_force(broker.config.values.as_map());
    at_start.extend(["node.id", "broker.id"].map(|key| (key.to_owned(), me.0.to_string())));
    let stored = BrokerView::of(image, me, &at_start);
    let view = BrokerView {
        broker: &config::altered::without_security(stored.broker),
        ..stored
    };
    match kind {
        ConfigResource::TOPIC => {
            topic_name::validate(name).map_err(|error| (ErrorCode::InvalidTopicException, error.to_string()))?;
            let topic = image
                .topic(name)
                .ok_or_else(|| (ErrorCode::UnknownTopicOrPartition, format!("there is no topic {name}")))?;
            let mut configs = describe_topic(image.topic_config(name), view, topic.default_min_isr());
            // Show the effective compaction lag, which backups raise for this topic.
            if name == topic_name::CONSUMER_OFFSETS
                && let Some(lag) = configs.iter_mut().find(|config| config.name == "min.compaction.lag.ms")
            {
                let configured = TopicConfig::resolve(image.topic_config(name), view);
                lag.value = Some(offsets_compaction::lag_ms(&broker.config, &configured).to_string());
            }
            if topic_name::is_internal(name)
                && SyncLag::of_served_topics(image, view).requires_commit(image.topic_config(name), view)
                && let Some(policy) = configs.iter_mut().find(|config| config.name == "flush.policy")
            {
                policy.value = Some(FlushPolicy::Commit.name().to_owned());
            }
            Ok(configs)
        }
        ConfigResource::BROKER if name.is_empty() => {
            let configs = describe_broker(&config::shown_keys(view), view).into_iter();
            Ok(configs.filter_map(for_all_brokers).collect())
        }
        ConfigResource::BROKER if name == me.0.to_string() => {
            let configs = describe_broker(&config::shown_keys(view), view).into_iter();
            let in_force = |config: DescribedConfig| match config.name {
                REPLICATION_FACTOR => config.with_default(default_replication_factor(image)),
                _ => config,
            };
            Ok(configs.filter(|config| !is_unset_throttle(config)).map(in_force).collect())
        }
        ConfigResource::BROKER => Err((
            ErrorCode::InvalidRequest,
            format!("this is broker {me}; ask it for its own name, or for all brokers with an empty one"),
        )),
        ConfigResource::CLIENT_METRICS if name.is_empty() => Err((
            ErrorCode::InvalidRequest,
            "Client metrics subscription name must not be empty".to_owned(),
        )),
        ConfigResource::CLIENT_METRICS => {
            let subscription = ConfigResource::ClientMetrics(name.to_owned());
            Ok(describe_client_metrics(image.configs().of(&subscription)))
        }
        ConfigResource::GROUP if name.is_empty() => Err((ErrorCode::InvalidRequest, "Group name must not be empty".to_owned())),
        ConfigResource::GROUP => Ok(describe_group(image.configs().group(name), view)),
        _ => Err((ErrorCode::InvalidRequest, format!("there is no resource type {kind}"))),
    }
}

/// The dynamic settings with a listener prefix, if the resource is this broker or all brokers.
fn describe_listeners(
    config: &NodeConfig,
    image: &ClusterImage,
    resource: &DescribeConfigsResource,
    to_wire: impl Fn(DescribedConfig) -> DescribeConfigsResourceResult,
) -> Vec<DescribeConfigsResourceResult> {
    if resource.resource_type != ConfigResource::BROKER {
        return Vec::new();
    }
    let keys = config::alterable_keys();
    let of_all = image.configs().broker(None);
    let mut own = BTreeMap::new();
    if !resource.resource_name.is_empty() {
        own = config::altered::without_security(image.configs().broker(Some(BrokerId(config.node_id))));
        own.extend(BTreeMap::clone(&config.stores.get()));
    }
    let describe = |name: &String| {
        let key = dynamic_stores::store_key(name)
            .copied()
            .or_else(|| listener::stored_key(name, &keys))?;
        let layer = |values: &BTreeMap<String, String>| BTreeMap::from_iter(values.get(name).map(|it| (key.name.to_owned(), it.clone())));
        let view = BrokerView {
            broker: &layer(&own),
            cluster: &layer(of_all),
            file: config.values.as_map(),
        };
        let mut described = to_wire(describe_broker([&key], view).pop()?);
        described.name.clone_from(name);
        for dynamic in described.synonyms.iter_mut().take(view.broker.len() + view.cluster.len()) {
            dynamic.name.clone_from(name);
        }
        Some(described)
    };
    let inherited = of_all.keys().filter(|name| !own.contains_key(*name));
    own.keys().chain(inherited).filter_map(describe).collect()
}

/// Whether this is a throttle at its default. Kafka omits those, and tools treat a listed throttle as active.
fn is_unset_throttle(config: &DescribedConfig) -> bool {
    let is_throttle =
        config.name.ends_with(".replication.throttled.rate") || config.name == "replica.alter.log.dirs.io.max.bytes.per.second";
    is_throttle && config.source == ConfigSource::Default
}

/// Reduces a setting to its cluster-wide dynamic default; `None` if it has none.
fn for_all_brokers(mut config: DescribedConfig) -> Option<DescribedConfig> {
    config
        .synonyms
        .retain(|synonym| synonym.source == ConfigSource::DynamicDefaultBroker);
    let altered = config.synonyms.first()?;
    config.value = altered.value.clone();
    config.source = altered.source;
    Some(config)
}

fn to_wire(config: DescribedConfig, include_synonyms: bool, include_documentation: bool) -> DescribeConfigsResourceResult {
    let synonyms = config.synonyms.into_iter().filter(|_| include_synonyms);
    DescribeConfigsResourceResult {
        name: config.name.to_string(),
        value: config.value.map(|value| canonical::value(config.wire_type, urls::mask(&value))),
        read_only: config.read_only,
        is_default: config.source == ConfigSource::Default,
        config_source: config.source.code(),
        is_sensitive: config.sensitive,
        synonyms: synonyms
            .map(|synonym| DescribeConfigsSynonym {
                name: synonym.name.to_string(),
                value: synonym.value.as_deref().map(urls::mask).map(|value| match synonym.source {
                    ConfigSource::Topic | ConfigSource::Group | ConfigSource::ClientMetrics => canonical::value(config.wire_type, value),
                    _ => value,
                }),
                source: synonym.source.code(),
                ..DescribeConfigsSynonym::default()
            })
            .collect(),
        config_type: config.wire_type,
        documentation: include_documentation.then(|| config.doc.to_string()),
        ..DescribeConfigsResourceResult::default()
    }
}
