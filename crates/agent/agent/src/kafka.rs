//! Clients of a Kafka cluster, configured with Flume's keys: `kafka.bootstrap.servers`, and Kafka's own behind `kafka.producer.` and
//! `kafka.consumer.`.
//!
//! Without idempotence, `max.in.flight.requests.per.connection` defaults to 1, which keeps the order. `transactional.id` has no effect.

use dohle_client::config::ConfigError;
use dohle_client::{ClientConfig, ConsumerConfig, ConsumerRecord, ProducerConfig, Properties, TopicPartition};

use crate::settings::Settings;

mod access;
mod claim;
mod creation;
mod first_start;
mod java_client;
mod lag;
mod owners;
mod probe;
pub(crate) mod record;
mod subscription;
mod topic_check;
mod topic_file;
mod unread;
mod watch;
mod writer;

pub(crate) use access::{check_access, check_reading};
pub(crate) use claim::{Claim, Claimed, may_be_claimed};
pub(crate) use creation::{REPLICAS, TopicConfigs, ensure_topic, is_forbidden, topic_exists, unlimited_retention};
pub(crate) use subscription::Subscription;
pub(crate) use topic_check::{TopicCheck, until_unusable};
pub(crate) use topic_file::TopicFile;
pub(crate) use watch::{Watch, Watched, with_epoch};
pub(crate) use writer::{TopicWriter, Written};

/// The settings of a producer; `defaults` hold where the file says nothing. It acknowledges with all replicas, and is idempotent, unless told otherwise.
pub(crate) fn producer(settings: &mut Settings, defaults: &[(&str, &str)]) -> Option<ProducerConfig> {
    let config = client(settings, "kafka.producer.", defaults, ordered_producer)?;
    if config.acks.on_the_wire() == 0 {
        let reason = "with 0, the agent does not learn of a failure: one invalid event silently loses its whole batch; use 1 or all";
        settings.warn("kafka.producer.acks", reason);
    }
    Some(config)
}

/// Without idempotence, the next request in flight would overtake a batch that is retried or split.
fn ordered_producer(properties: &Properties) -> Result<ProducerConfig, ConfigError> {
    let mut config = ProducerConfig::from_properties(properties)?;
    if !config.idempotent && properties.get("max.in.flight.requests.per.connection").is_none() {
        config.in_flight_max = 1;
    }
    Ok(config)
}

/// The settings of a consumer. It commits nothing by itself, and skips aborted records.
pub(crate) fn consumer(settings: &mut Settings, defaults: &[(&str, &str)]) -> Option<ConsumerConfig> {
    client(settings, "kafka.consumer.", defaults, |properties| {
        let mut properties = properties.clone();
        properties.set("enable.auto.commit", "false");
        properties.set_default("isolation.level", "read_committed");
        ConsumerConfig::from_properties(&properties)
    })
}

/// A producer with Kafka's defaults, and the servers and credentials of another client.
pub(crate) fn plain_producer(client: &ClientConfig) -> ProducerConfig {
    let mut config = ProducerConfig::from_properties(&servers_of(client)).expect("the servers are valid");
    config.client = client.clone();
    config
}

/// Like [`plain_producer`], for a consumer that starts at the oldest record and commits nothing by itself.
pub(crate) fn plain_consumer(client: &ClientConfig, group: Option<&str>) -> ConsumerConfig {
    let mut properties = servers_of(client);
    properties.set("auto.offset.reset", "earliest");
    if let Some(group) = group {
        properties.set("group.id", group);
        properties.set("enable.auto.commit", "false");
    }
    let mut config = ConsumerConfig::from_properties(&properties).expect("the servers are valid");
    config.client = client.clone();
    config
}

fn servers_of(client: &ClientConfig) -> Properties {
    let mut properties = Properties::default();
    properties.set("bootstrap.servers", client.bootstrap_servers.join(","));
    properties
}

pub(crate) fn group_of(config: &ConsumerConfig) -> &str {
    config.group.as_ref().map_or("", |group| &group.id)
}

/// Records that follow each other in one partition.
pub(crate) fn runs(records: &[ConsumerRecord]) -> Vec<(TopicPartition, &[ConsumerRecord])> {
    let runs = records.chunk_by(|one, next| one.partition == next.partition && one.topic == next.topic);
    runs.map(|run| (partition_of(&run[0]), run)).collect()
}

pub(crate) fn partition_of(record: &ConsumerRecord) -> TopicPartition {
    TopicPartition {
        topic: record.topic.clone(),
        partition: record.partition,
    }
}

fn client<T>(
    settings: &mut Settings,
    prefix: &str,
    defaults: &[(&str, &str)],
    read: impl FnOnce(&Properties) -> Result<T, ConfigError>,
) -> Option<T> {
    let mut properties = settings.group(prefix);
    java_client::adapt(settings, prefix, &mut properties);
    if properties.remove("transactional.id").is_some() {
        let reason = "it has no effect: the agent writes without transactions, and delivers each event at least once";
        settings.warn(&format!("{prefix}transactional.id"), reason);
    }
    properties.set_default("client.id", format!("{}-{}", settings.agent(), settings.name()));
    for (key, value) in defaults {
        properties.set_default(key, *value);
    }
    let servers = settings.text("kafka.bootstrap.servers");
    if servers.is_empty() {
        return None;
    }
    properties.set("bootstrap.servers", servers);
    match read(&properties) {
        Ok(config) => Some(config),
        Err(ConfigError::Invalid { key, reason, .. }) if key == "bootstrap.servers" => {
            settings.refuse("kafka.bootstrap.servers", reason);
            None
        }
        Err(ConfigError::Invalid { key, reason, .. }) => {
            settings.refuse(&format!("{prefix}{key}"), reason);
            None
        }
        Err(ConfigError::Conflict(reason)) => {
            settings.refuse("kafka.bootstrap.servers", reason);
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transactional_id_and_no_acknowledgements_get_a_warning() {
        for (key, value) in [("kafka.producer.transactional.id", "x"), ("kafka.producer.acks", "0")] {
            let mut settings = Settings::of_pairs("a1.sinks.k1", &[("kafka.bootstrap.servers", "127.0.0.1:9092"), (key, value)]);
            assert!(producer(&mut settings, &[]).unwrap().transactional_id.is_none());
            let problems = settings.finish();
            assert!(
                matches!(&problems[..], [problem] if !problem.is_error() && problem.key.ends_with(key)),
                "{problems:?}"
            );
        }
    }

    #[test]
    fn a_producer_without_idempotence_has_one_request_in_flight_unless_that_is_set() {
        for (pairs, expected) in [
            ("acks=all", 5),
            ("acks=1", 1),
            ("enable.idempotence=false", 1),
            ("acks=1 max.in.flight.requests.per.connection=3", 3),
        ] {
            let mut properties = Properties::default();
            properties.set("bootstrap.servers", "127.0.0.1:9092");
            pairs.split(' ').for_each(|pair| properties.add_pair(pair).unwrap());
            assert_eq!(ordered_producer(&properties).unwrap().in_flight_max, expected, "{pairs}");
        }
    }
}
