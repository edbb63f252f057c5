//! Handles AlterConfigs and IncrementalAlterConfigs.

use std::collections::{BTreeMap, BTreeSet};

use dohle_protocol::ErrorCode;
use dohle_protocol::id::BrokerId;
use dohle_protocol::messages::incremental_alter_configs::{APPEND, DELETE, SET, SUBTRACT};
use dohle_protocol::messages::{alter_configs as whole, incremental_alter_configs as incremental};

use super::draft::Draft;
use super::refusal::{Refusal, wire_error};
use super::{Controller, tiers};
use crate::config::client_metrics::{CLIENT_METRICS_KEYS, ClientMetricsSubscription};
use crate::config::group::group_key;
use crate::config::group_config::ResolvedGroupConfig;
use crate::config::key::{ConfigKey, Dynamic, split_list};
use crate::config::replication::MIN_INSYNC_REPLICAS;
use crate::config::resource::ConfigResource;
use crate::config::topic::{broker_keys, topic_key};
use crate::config::topic_config::TopicConfig;
use crate::config::{connections, listener};
use crate::image::ClusterImage;
use crate::limits::{BROKER_CONFIGS_MAX, CONFIG_CHANGES_PER_REQUEST_MAX, CONFIG_VALUE_BYTES_MAX};
use crate::limits::{CLIENT_METRICS_SUBSCRIPTIONS_MAX, CONFIGURED_GROUPS_MAX, RESOURCE_NAME_BYTES_MAX};
use crate::record::MetadataRecord;
use crate::topic_name;

struct Change<'a> {
    name: &'a str,
    /// The IncrementalAlterConfigs operation: [`SET`], [`DELETE`], [`APPEND`] or [`SUBTRACT`].
    operation: i8,
    value: Option<&'a str>,
}

type ResourceName<'a> = (i8, &'a str);

type Outcome<'a> = (i16, Option<String>, ResourceName<'a>);

impl<'a> From<&'a whole::AlterableConfig> for Change<'a> {
    fn from(config: &'a whole::AlterableConfig) -> Change<'a> {
        Change {
            name: &config.name,
            operation: SET,
            value: config.value.as_deref(),
        }
    }
}

impl<'a> From<&'a incremental::AlterableConfig> for Change<'a> {
    fn from(config: &'a incremental::AlterableConfig) -> Change<'a> {
        Change {
            name: &config.name,
            operation: config.config_operation,
            value: config.value.as_deref(),
        }
    }
}

impl Controller {
    /// Handles AlterConfigs, which deletes the keys that the request does not list.
    pub(super) fn alter_configs(&self, draft: &mut Draft, request: &whole::AlterConfigsRequest) -> whole::AlterConfigsResponse {
        let resources = request.resources.iter();
        let resources: Vec<_> = resources
            .map(|it| {
                (
                    (it.resource_type, &*it.resource_name),
                    it.configs.iter().map(Change::from).collect(),
                )
            })
            .collect();
        let named = request
            .resources
            .iter()
            .map(|it| (it.resource_type, &*it.resource_name, &it.unknown_tagged_fields));
        let tiered = tiers::tiered_topics(draft.image(), named);
        let outcomes = self.alter_all(draft, &resources, true).into_iter();
        tiers::clear_pointers(draft, &tiered);
        self.act_on_changes(draft);
        if request.validate_only {
            draft.discard();
        }
        let to_response = |(error_code, error_message, (resource_type, name)): Outcome| {
            let resource_name = name.to_owned();
            whole::AlterConfigsResourceResponse {
                error_code,
                error_message,
                resource_type,
                resource_name,
                ..Default::default()
            }
        };
        whole::AlterConfigsResponse {
            responses: outcomes.map(to_response).collect(),
            ..Default::default()
        }
    }

    pub(super) fn incremental_alter_configs(
        &self,
        draft: &mut Draft,
        request: &incremental::IncrementalAlterConfigsRequest,
    ) -> incremental::IncrementalAlterConfigsResponse {
        let resources = request.resources.iter();
        let resources: Vec<_> = resources
            .map(|it| {
                (
                    (it.resource_type, &*it.resource_name),
                    it.configs.iter().map(Change::from).collect(),
                )
            })
            .collect();
        let named = request
            .resources
            .iter()
            .map(|it| (it.resource_type, &*it.resource_name, &it.unknown_tagged_fields));
        let tiered = tiers::tiered_topics(draft.image(), named);
        let outcomes = self.alter_all(draft, &resources, false).into_iter();
        tiers::clear_pointers(draft, &tiered);
        self.act_on_changes(draft);
        if request.validate_only {
            draft.discard();
        }
        let to_response = |(error_code, error_message, (resource_type, name)): Outcome| {
            let resource_name = name.to_owned();
            incremental::AlterConfigsResourceResponse {
                error_code,
                error_message,
                resource_type,
                resource_name,
                ..Default::default()
            }
        };
        incremental::IncrementalAlterConfigsResponse {
            responses: outcomes.map(to_response).collect(),
            ..Default::default()
        }
    }

    /// Updates the ELRs and leaders after a change of `min.insync.replicas` or `unclean.leader.election.enable`.
    fn act_on_changes(&self, draft: &mut Draft) {
        let changes = |draft: &Draft, name: &str| {
            let mut records = draft.records().iter();
            records.any(|record| matches!(record, MetadataRecord::Config(config) if config.name == name))
        };
        if changes(draft, MIN_INSYNC_REPLICAS) {
            self.review_eligible(draft);
        }
        if changes(draft, "unclean.leader.election.enable") {
            self.elect(draft);
        }
    }

    /// Alters each resource, and returns the outcomes. A resource that is listed twice is rejected.
    fn alter_all<'a>(&self, draft: &mut Draft, resources: &[(ResourceName<'a>, Vec<Change<'_>>)], replace: bool) -> Vec<Outcome<'a>> {
        let mut occurrences = BTreeMap::<ResourceName, usize>::new();
        resources.iter().for_each(|(name, _)| *occurrences.entry(*name).or_default() += 1);
        let mut outcome_of = |(name, changes): &(ResourceName<'a>, Vec<Change>)| {
            let outcome = match occurrences[name] {
                1 => self.alter(draft, *name, changes, replace),
                _ => Err(Refusal::new(ErrorCode::InvalidRequest, "Each resource must appear at most once.")),
            };
            let (error_code, error_message) = wire_error(&outcome);
            (error_code, error_message, *name)
        };
        resources.iter().map(&mut outcome_of).collect()
    }

    /// Sets or deletes one setting of a group, with the checks of a client's request.
    pub(super) fn set_group_config(&self, draft: &mut Draft, group: &str, name: &str, value: Option<&str>) -> Result<(), Refusal> {
        let operation = if value.is_some() { SET } else { DELETE };
        self.alter(draft, (ConfigResource::GROUP, group), &[Change { name, operation, value }], false)
    }

    /// Applies all changes of one resource, or none of them.
    fn alter(&self, draft: &mut Draft, (kind, name): ResourceName, changes: &[Change], replace: bool) -> Result<(), Refusal> {
        check_changes(changes)?;
        let resource = parse_resource(kind, name)?;
        let before = draft.image().configs().of(&resource).clone();
        let mut after = if replace { BTreeMap::new() } else { before.clone() };
        for change in changes {
            self.apply(&mut after, &before, change, &resource)?;
        }
        self.check_result(draft.image(), &resource, &before, &after)?;
        if before.is_empty() && !after.is_empty() {
            check_new_resource(draft.image(), &resource)?;
        }
        check_existence(draft.image(), &resource)?;
        self.check_config_policy(draft, &resource, (&before, &after), replace)?;
        let names: BTreeSet<&String> = before.keys().chain(after.keys()).collect();
        let changed = names.into_iter().filter(|name| before.get(*name) != after.get(*name));
        let records: Vec<_> = changed
            .map(|name| resource.to_record(name, after.get(name).map(String::as_str)).into())
            .collect();
        if draft.len() + records.len() > CONFIG_CHANGES_PER_REQUEST_MAX {
            let message = format!("Too many changes in one request; {CONFIG_CHANGES_PER_REQUEST_MAX} are allowed.");
            return Err(Refusal::new(ErrorCode::PolicyViolation, message));
        }
        draft.extend(records);
        Ok(())
    }

    fn apply(
        &self,
        configs: &mut BTreeMap<String, String>,
        before: &BTreeMap<String, String>,
        change: &Change,
        resource: &ConfigResource,
    ) -> Result<(), Refusal> {
        let value = change.value.unwrap_or_default().trim();
        let value = match change.operation {
            SET => value.to_owned(),
            DELETE => {
                configs.remove(change.name);
                return Ok(());
            }
            operation => {
                let key = self.key_of(resource, change.name);
                let Some(key) = key.filter(|key| key.kind.is_list()) else {
                    let verb = if operation == APPEND { "APPEND" } else { "SUBTRACT" };
                    let message = format!("Can't {verb} to key {} because its type is not LIST.", change.name);
                    return Err(Refusal::new(ErrorCode::InvalidConfig, message));
                };
                let current = before.get(change.name).map(String::as_str).or(key.default).unwrap_or_default();
                changed_list(current, operation, value)
            }
        };
        configs.insert(change.name.to_owned(), value);
        Ok(())
    }

    fn key_of(&self, resource: &ConfigResource, name: &str) -> Option<ConfigKey> {
        match resource {
            ConfigResource::Topic(_) => topic_key(name).map(|topic_key| topic_key.key),
            ConfigResource::Broker(_) => {
                let mut keys = self.broker_keys.iter().copied().chain(broker_keys());
                keys.find(|key| key.name == name)
                    .or_else(|| listener::stored_key(name, &self.broker_keys))
            }
            ConfigResource::ClientMetrics(_) => CLIENT_METRICS_KEYS.iter().copied().find(|key| key.name == name),
            ConfigResource::Group(_) => group_key(name).map(|group_key| group_key.key),
        }
    }

    fn check_result(
        &self,
        image: &ClusterImage,
        resource: &ConfigResource,
        before: &BTreeMap<String, String>,
        after: &BTreeMap<String, String>,
    ) -> Result<(), Refusal> {
        match resource {
            ConfigResource::Topic(name) if name.is_empty() => {
                Err(Refusal::new(ErrorCode::InvalidRequest, "Default topic resources are not allowed."))
            }
            ConfigResource::Topic(name) => {
                topic_name::validate(name).map_err(|error| Refusal::new(ErrorCode::InvalidTopicException, error.to_string()))?;
                TopicConfig::validate(after).map_err(|error| Refusal::new(ErrorCode::InvalidConfig, error.to_string()))?;
                super::mirrors::check_config_change(image, name, before, after)?;
                self.check_for_tiering(image, name, before, after)?;
                self.check_for_schemas(image, name, before, after)
            }
            ConfigResource::Broker(id) => {
                let mut new = after.iter().filter(|(name, value)| before.get(*name) != Some(value));
                new.try_for_each(|(name, value)| self.check_broker_value(id.is_some(), name, value))?;
                if after.len() > before.len().max(BROKER_CONFIGS_MAX) {
                    let message = format!("A broker has at most {BROKER_CONFIGS_MAX} dynamic settings; delete some first.");
                    return Err(Refusal::new(ErrorCode::PolicyViolation, message));
                }
                connections::check_change(before, after).map_err(|message| Refusal::new(ErrorCode::InvalidRequest, message))
            }
            ConfigResource::ClientMetrics(_) => ClientMetricsSubscription::parse(after).map(drop),
            ConfigResource::Group(_) => {
                ResolvedGroupConfig::validate(after, self.view(image)).map_err(|message| Refusal::new(ErrorCode::InvalidConfig, message))
            }
        }
    }

    fn check_broker_value(&self, one_broker: bool, name: &str, value: &str) -> Result<(), Refusal> {
        let refuse = |code, message| Err(Refusal::new(code, message));
        let Some(key) = self.key_of(&ConfigResource::Broker(None), name) else {
            return refuse(ErrorCode::InvalidConfig, format!("Unknown broker config name: {name}"));
        };
        if value.len() > CONFIG_VALUE_BYTES_MAX {
            return refuse(
                ErrorCode::InvalidConfig,
                format!("The value of {name} is longer than {CONFIG_VALUE_BYTES_MAX} bytes."),
            );
        }
        if one_broker && name == MIN_INSYNC_REPLICAS {
            let message = format!("Broker-level {name} cannot be altered: it is the same for all brokers.");
            return refuse(ErrorCode::InvalidConfig, message);
        }
        match key.dynamic {
            Dynamic::ReadOnly => refuse(
                ErrorCode::InvalidRequest,
                format!("Cannot update these configs dynamically: Set({name})"),
            ),
            Dynamic::PerBroker if !one_broker => {
                let message = format!("Cannot update these configs at default cluster level, broker id must be specified: Set({name})");
                refuse(ErrorCode::InvalidRequest, message)
            }
            _ => key
                .parse(value)
                .map(drop)
                .map_err(|error| Refusal::new(ErrorCode::InvalidRequest, error.to_string())),
        }
    }
}

fn parse_resource(kind: i8, name: &str) -> Result<ConfigResource, Refusal> {
    let invalid = |message: &str| Err(Refusal::new(ErrorCode::InvalidRequest, message));
    let unsupported = |what: &str| Err(Refusal::new(ErrorCode::UnsupportedVersion, format!("{what} cannot be altered.")));
    match kind {
        ConfigResource::TOPIC => Ok(ConfigResource::Topic(name.to_owned())),
        ConfigResource::BROKER if name.is_empty() => Ok(ConfigResource::Broker(None)),
        ConfigResource::BROKER => match name.parse() {
            Ok(id) if id >= 0 => Ok(ConfigResource::Broker(Some(BrokerId(id)))),
            Ok(_) => invalid("Invalid negative broker ID."),
            Err(_) => invalid("Unable to parse broker name as a base 10 number."),
        },
        ConfigResource::BROKER_LOGGER => unsupported("The log levels of a broker"),
        ConfigResource::CLIENT_METRICS | ConfigResource::GROUP if name.len() > RESOURCE_NAME_BYTES_MAX => {
            invalid(&format!("The resource name is longer than {RESOURCE_NAME_BYTES_MAX} bytes."))
        }
        ConfigResource::CLIENT_METRICS if name.is_empty() => invalid("Subscription name can't be empty"),
        ConfigResource::CLIENT_METRICS => Ok(ConfigResource::ClientMetrics(name.to_owned())),
        ConfigResource::GROUP if name.is_empty() => invalid("Default group resources are not allowed."),
        ConfigResource::GROUP => Ok(ConfigResource::Group(name.to_owned())),
        unknown => invalid(&format!("Unknown resource type {unknown}")),
    }
}

fn check_changes(changes: &[Change]) -> Result<(), Refusal> {
    let refuse = |message: String| Err(Refusal::new(ErrorCode::InvalidRequest, message));
    let names: BTreeSet<&str> = changes.iter().map(|change| change.name).collect();
    if names.len() < changes.len() {
        return refuse("Error due to duplicate config keys".to_owned());
    }
    if let Some(unknown) = changes.iter().find(|change| !(SET..=SUBTRACT).contains(&change.operation)) {
        return refuse(format!("Unknown operations type {}", unknown.operation));
    }
    let without_value = changes.iter().filter(|change| change.operation != DELETE && change.value.is_none());
    let without_value: Vec<&str> = without_value.map(|change| change.name).collect();
    if !without_value.is_empty() {
        return refuse(format!("Null value not supported for : {}", without_value.join(", ")));
    }
    Ok(())
}

/// Groups and subscriptions need not exist to be configured, so their number is limited.
fn check_new_resource(image: &ClusterImage, resource: &ConfigResource) -> Result<(), Refusal> {
    let (what, existing, max) = match resource {
        ConfigResource::Topic(_) | ConfigResource::Broker(_) => return Ok(()),
        ConfigResource::Group(_) => ("group configurations", image.configs().groups(), CONFIGURED_GROUPS_MAX),
        ConfigResource::ClientMetrics(_) => (
            "client metrics subscriptions",
            image.configs().client_metrics(),
            CLIENT_METRICS_SUBSCRIPTIONS_MAX,
        ),
    };
    if existing.len() >= max {
        let message = format!("A cluster has at most {max} {what}; delete some first.");
        return Err(Refusal::new(ErrorCode::PolicyViolation, message));
    }
    Ok(())
}

fn check_existence(image: &ClusterImage, resource: &ConfigResource) -> Result<(), Refusal> {
    match resource {
        ConfigResource::Topic(name) if image.topic(name).is_none() => Err(Refusal::new(
            ErrorCode::UnknownTopicOrPartition,
            format!("The topic '{name}' does not exist."),
        )),
        ConfigResource::Broker(Some(id)) if image.broker(*id).is_none() => Err(Refusal::new(
            ErrorCode::BrokerIdNotRegistered,
            format!("No node with id {id} found."),
        )),
        _ => Ok(()),
    }
}

/// Appends the items that the list lacks, or subtracts all their occurrences.
fn changed_list(current: &str, operation: i8, items: &str) -> String {
    let mut list = split_list(current);
    // As in Kafka, an empty string is one empty item, which most list keys reject.
    let items: Vec<String> = items.split(',').map(|item| item.trim().to_owned()).collect();
    list.retain(|item| !item.is_empty() && (operation == APPEND || !items.contains(item)));
    if operation == APPEND {
        for item in items {
            if !list.contains(&item) {
                list.push(item);
            }
        }
    }
    list.join(",")
}
