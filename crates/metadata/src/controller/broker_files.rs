//! Acts on the settings that a broker without the controller role reports from its file, in each heartbeat.

use std::collections::BTreeMap;

use super::Controller;
use super::configs::MIN_INSYNC_REPLICAS;
use super::draft::Draft;
use crate::config::resource::ConfigResource;

/// The settings that such a broker reports.
pub const REPORTED_KEYS: [&str; 5] = [
    MIN_INSYNC_REPLICAS,
    "offsets.topic.replication.factor",
    "schema.registry.topic.replication.factor",
    "share.coordinator.state.topic.replication.factor",
    "transaction.state.log.replication.factor",
];

impl Controller {
    /// Makes this controller's `min.insync.replicas` the default of all brokers, as Kafka does, if a broker's file has less. That broker
    /// would commit records while the controller takes replicas without them for eligible leaders.
    pub(super) fn enforce_min_insync_replicas(&self, draft: &mut Draft, broker_file: &BTreeMap<String, String>) {
        let value = |file: &BTreeMap<String, String>| file.get(MIN_INSYNC_REPLICAS).and_then(|text| text.trim().parse().ok()).unwrap_or(1);
        let required: i32 = value(&self.file);
        if value(broker_file) < required && !draft.image().configs().broker(None).contains_key(MIN_INSYNC_REPLICAS) {
            draft.push(ConfigResource::Broker(None).to_record(MIN_INSYNC_REPLICAS, Some(&required.to_string())));
        }
    }
}
