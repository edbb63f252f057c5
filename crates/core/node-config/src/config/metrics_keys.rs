//! The keys of the metrics port.

use dohle_metadata::config::key::{ConfigKey, ConfigKind};

use super::NodeConfig;

const KAFKA_NAMES: &str = "metrics.kafka.names";
const KAFKA_PARTITIONS_MAX: &str = "metrics.kafka.partitions.max";

pub(super) const METRICS_KEYS: &[ConfigKey] = &[
    ConfigKey::new(
        KAFKA_NAMES,
        ConfigKind::Enum(&["none", "alerts", "jmx", "confluent", "all"]),
        Some("alerts"),
        "Which series are also exported under Kafka's names (not a Kafka setting). alerts: the five of the usual broker alerts. jmx: \
         also those of Strimzi's dashboards. confluent: jmx and those of Confluent's, with request latencies. all: jmx and \
         those of kafka_exporter.",
    ),
    ConfigKey::new(
        KAFKA_PARTITIONS_MAX,
        ConfigKind::int_from(0),
        Some("5000"),
        "Maximum number of partitions, and of topics, that have their own series under Kafka's names on this node (not a Kafka setting).",
    ),
    ConfigKey::new(
        "metrics.listener",
        ConfigKind::String,
        None,
        "HOST:PORT of the HTTP port with /metrics, /health and /ready (not a Kafka setting); closed if it is not set.",
    ),
    ConfigKey::new(
        "metrics.security.listener.name",
        ConfigKind::String,
        None,
        "The listener whose TLS and authentication settings the metrics port uses (not a Kafka setting). By default one that \
         authenticates its clients, if the node has any. An empty value opens the port to everybody.",
    ),
];

/// The values of `metrics.kafka.names`. Each includes the ones before it, except that `All` does not include `Confluent`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum KafkaNames {
    None,
    Alerts,
    Jmx,
    Confluent,
    All,
}

impl NodeConfig {
    /// [`KafkaNames::None`] without a metrics port.
    pub fn kafka_metric_names(&self) -> KafkaNames {
        match self.metrics_listener.as_ref().map(|_| self.values.text(KAFKA_NAMES)) {
            Some("alerts") => KafkaNames::Alerts,
            Some("jmx") => KafkaNames::Jmx,
            Some("confluent") => KafkaNames::Confluent,
            Some("all") => KafkaNames::All,
            _ => KafkaNames::None,
        }
    }

    pub fn kafka_metric_partitions_max(&self) -> usize {
        usize::try_from(self.values.number(KAFKA_PARTITIONS_MAX)).unwrap_or_default()
    }
}
