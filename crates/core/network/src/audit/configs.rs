//! Audit records of configuration changes. A value is shown only if its key is known not to be a secret.

use dohle_audit::Change;
use dohle_metadata::config::client_metrics::CLIENT_METRICS_KEYS;
use dohle_metadata::config::group::group_key;
use dohle_metadata::config::resource::ConfigResource;
use dohle_metadata::config::topic::topic_key;
use dohle_node_config::config::broker_key;
use dohle_protocol::ErrorCode;
use dohle_protocol::messages::alter_configs::AlterConfigsRequest;
use dohle_protocol::messages::incremental_alter_configs::{APPEND, DELETE, IncrementalAlterConfigsRequest, SUBTRACT};
use serde_json::{Value, json};

use super::{AuditContext, Audited, Results};

fn type_name(resource_type: i8) -> &'static str {
    match resource_type {
        ConfigResource::TOPIC => "topic",
        ConfigResource::BROKER => "broker",
        ConfigResource::BROKER_LOGGER => "broker_logger",
        ConfigResource::CLIENT_METRICS => "client_metrics",
        ConfigResource::GROUP => "group",
        _ => "unknown",
    }
}

/// Whether the key is known not to hold a secret.
pub fn is_public_setting(resource_type: i8, key: &str) -> bool {
    match resource_type {
        ConfigResource::TOPIC => topic_key(key).is_some(),
        // A key that cannot be altered may hold a URL with a password.
        ConfigResource::BROKER => broker_key(key).is_some_and(|key| !key.is_sensitive() && !key.is_read_only()),
        ConfigResource::BROKER_LOGGER => true,
        ConfigResource::CLIENT_METRICS => CLIENT_METRICS_KEYS.iter().any(|known| known.name == key),
        ConfigResource::GROUP => group_key(key).is_some(),
        _ => false,
    }
}

fn shown_value(resource_type: i8, key: &str, value: Option<&str>) -> Value {
    let is_public = is_public_setting(resource_type, key);
    value.map(|value| if is_public { value } else { "[hidden]" }).into()
}

pub(super) fn shown_topic_value(key: &str, value: Option<&str>) -> Value {
    shown_value(ConfigResource::TOPIC, key, value)
}

/// The error about a broker's key may repeat a hidden value, so only that of a policy is shown.
fn add_result(results: &mut Results, (resource_type, name): (i8, &str), error_code: i16, message: Option<&str>) {
    let is_public = resource_type != ConfigResource::BROKER || error_code == ErrorCode::PolicyViolation.code();
    results
        .of(type_name(resource_type), name)
        .add(error_code, message.filter(|_| is_public));
}

impl Audited for AlterConfigsRequest {
    fn is_change(&self, _context: &AuditContext) -> bool {
        !self.validate_only
    }

    fn changes(&self, _context: &AuditContext) -> impl Iterator<Item = Change> {
        self.resources.iter().map(|resource| {
            let kind = resource.resource_type;
            let configs = resource
                .configs
                .iter()
                .map(|it| (it.name.as_str(), shown_value(kind, &it.name, it.value.as_deref())));
            let configs: Value = configs.collect();
            Change::new(type_name(kind), &resource.resource_name, json!({"replace": configs}))
        })
    }

    fn report(response: &Self::Response, results: &mut Results) {
        for it in &response.responses {
            add_result(
                results,
                (it.resource_type, &it.resource_name),
                it.error_code,
                it.error_message.as_deref(),
            );
        }
    }
}

impl Audited for IncrementalAlterConfigsRequest {
    fn is_change(&self, _context: &AuditContext) -> bool {
        !self.validate_only
    }

    fn changes(&self, _context: &AuditContext) -> impl Iterator<Item = Change> {
        self.resources.iter().map(|resource| {
            let (kind, mut details) = (resource.resource_type, Value::Null);
            for config in &resource.configs {
                let (operation, value) = match config.config_operation {
                    DELETE => ("delete", None),
                    APPEND => ("append", config.value.as_deref()),
                    SUBTRACT => ("subtract", config.value.as_deref()),
                    _ => ("set", config.value.as_deref()),
                };
                details[operation][config.name.as_str()] = shown_value(kind, &config.name, value);
            }
            Change::new(type_name(kind), &resource.resource_name, details)
        })
    }

    fn report(response: &Self::Response, results: &mut Results) {
        for it in &response.responses {
            add_result(
                results,
                (it.resource_type, &it.resource_name),
                it.error_code,
                it.error_message.as_deref(),
            );
        }
    }
}
