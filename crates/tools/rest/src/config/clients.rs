//! The settings of the proxy's Kafka clients: `bootstrap.servers`, and those with the prefix `client.`, `admin.`, `producer.` or `consumer.`.

use std::time::Duration;

use dohle_client::config::ConfigError;
use dohle_client::{ClientConfig, ConsumerConfig, ProducerConfig, Properties};
use dohle_text::setting;

use super::{RestConfigError, Settings};
use crate::limits;

/// The values of `auto.offset.reset`, with the default first.
pub(crate) const OFFSET_RESETS: [&str; 3] = ["latest", "earliest", "none"];

/// The settings of each kind of client: those with its own prefix, over those with `client.`.
#[derive(Debug, Clone)]
pub struct ClientSettings {
    /// For the connections of the admin client and the producer. It is read from `admin`.
    pub connection: ClientConfig,
    /// Like `connection`, with the `consumer.` settings on top.
    pub(crate) consumer_connection: ClientConfig,
    pub admin: Properties,
    pub producer: Properties,
    /// Without `instance_defaults`, and with auto-commit off, so that they also suit a read without a group.
    pub consumer: Properties,
    pub(crate) instance_defaults: InstanceDefaults,
    /// How long a request waits for a cluster that cannot be reached (`client.default.api.timeout.ms`).
    pub wait_max: Duration,
    /// Whether a read that the user's permissions forbid fails without being sent. A console's pages ask for more than some users may see.
    pub(crate) checks_permissions: bool,
    /// Warnings about settings that cannot be applied.
    pub(super) notes: Vec<String>,
}

/// The consumer settings that apply unless the request that creates an instance names them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct InstanceDefaults {
    pub(crate) offset_reset: &'static str,
    pub(crate) auto_commit: &'static str,
}

impl Settings {
    /// All settings are tried, so that a wrong one ends the start and not each request.
    pub(super) fn clients(&mut self) -> Result<ClientSettings, RestConfigError> {
        let mut common = self.take_prefixed("client.");
        common.set_default("bootstrap.servers", self.text("bootstrap.servers", "localhost:9092"));
        common.set_default("client.id", "dohle-rest");
        common.set_default("default.api.timeout.ms", limits::CLUSTER_WAIT_MAX.as_millis().to_string());
        let admin = merged(&common, &self.take_prefixed("admin."));
        let mut producer = merged(&common, &self.take_prefixed("producer."));
        let only_consumer = self.take_prefixed("consumer.");
        let mut consumer = merged(&common, &only_consumer);
        // Its records belong to no transaction.
        for unused in ["transactional.id", "transaction.timeout.ms"] {
            if producer.remove(unused).is_some() {
                tracing::warn!("{unused} has no effect on the proxy's producer.");
            }
        }
        let mut notes = Vec::new();
        let instance_defaults = InstanceDefaults {
            offset_reset: take_choice(&mut consumer, "auto.offset.reset", &OFFSET_RESETS)?,
            auto_commit: take_choice(&mut consumer, "enable.auto.commit", &["true", "false"])?,
        };
        if let Some(group) = consumer.remove("group.id") {
            notes.push(format!(
                "the consumer setting group.id={group} is ignored: an instance's URL names its group"
            ));
        }
        consumer.set("enable.auto.commit", "false");
        let wrong = |prefix| {
            move |error: ConfigError| RestConfigError::Client {
                prefix,
                reason: error.to_string(),
            }
        };
        let connection = ClientConfig::from_properties(&admin).map_err(wrong("client."))?;
        ProducerConfig::from_properties(&producer).map_err(wrong("producer."))?;
        ConsumerConfig::from_properties(&consumer).map_err(wrong("consumer."))?;
        let consumer_connection = consumer_connection(&connection, &admin, &only_consumer).map_err(wrong("consumer."))?;
        Ok(ClientSettings {
            wait_max: connection.api_timeout,
            connection,
            consumer_connection,
            admin,
            producer,
            consumer,
            instance_defaults,
            checks_permissions: false,
            notes,
        })
    }

    fn take_prefixed(&mut self, prefix: &str) -> Properties {
        let mut taken = Properties::default();
        let keys: Vec<String> = self.0.keys().filter(|key| key.starts_with(prefix)).map(str::to_owned).collect();
        for key in keys {
            taken.set(&key[prefix.len()..], self.0.remove(&key).unwrap_or_default());
        }
        taken
    }
}

fn merged(base: &Properties, overrides: &Properties) -> Properties {
    let mut merged = base.clone();
    for key in overrides.keys() {
        merged.set(key, overrides.get(key).unwrap_or_default());
    }
    merged
}

/// Removes a setting that has one of the `allowed` values, by default the first.
fn take_choice(consumer: &mut Properties, key: &str, allowed: &[&'static str]) -> Result<&'static str, RestConfigError> {
    let Some(value) = consumer.remove(key) else { return Ok(allowed[0]) };
    setting::one_of(value.trim(), allowed).ok_or_else(|| RestConfigError::Client {
        prefix: "consumer.",
        reason: format!("{key}={value}: it must be one of {}", allowed.join(", ")),
    })
}

fn consumer_connection(connection: &ClientConfig, admin: &Properties, only_consumer: &Properties) -> Result<ClientConfig, ConfigError> {
    if only_consumer.keys().next().is_none() {
        return Ok(connection.clone());
    }
    let mut properties = merged(admin, only_consumer);
    for of_instance in ["auto.offset.reset", "enable.auto.commit"] {
        properties.remove(of_instance);
    }
    Ok(ConsumerConfig::from_properties(&properties)?.client)
}
