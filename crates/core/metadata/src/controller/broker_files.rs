//! Acts on the static settings that a broker reports in each heartbeat.

use std::collections::BTreeMap;
use std::sync::Arc;

use dohle_protocol::id::BrokerId;

use super::Controller;
use super::draft::Draft;
use super::state::ControllerState;
use crate::config::replication::MIN_INSYNC_REPLICAS;
use crate::config::resource::ConfigResource;

/// The static settings that a broker reports in its heartbeats.
pub const REPORTED_KEYS: [&str; 12] = [
    MIN_INSYNC_REPLICAS,
    "log.cleaner.delete.retention.ms",
    "log.cleaner.min.compaction.lag.ms",
    "log.cleanup.policy",
    "log.retention.bytes",
    "log.retention.hours",
    "log.retention.minutes",
    "log.retention.ms",
    "offsets.topic.replication.factor",
    "schema.registry.topic.replication.factor",
    "share.coordinator.state.topic.replication.factor",
    "transaction.state.log.replication.factor",
];

/// The settings that each of these brokers has reported last. They tell how long it retains the records of a protected topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct BrokerFiles(Arc<BTreeMap<BrokerId, BTreeMap<String, String>>>);

impl BrokerFiles {
    pub(super) fn get(&self, id: BrokerId) -> Option<&BTreeMap<String, String>> {
        self.0.get(&id)
    }

    pub(super) fn update(&mut self, id: BrokerId, file: Option<&BTreeMap<String, String>>) {
        if self.0.get(&id) != file {
            let files = Arc::make_mut(&mut self.0);
            files.remove(&id);
            files.extend(file.map(|file| (id, file.clone())));
        }
    }
}

impl Controller {
    /// Sets a cluster-wide `min.insync.replicas` if a broker's static value is lower than this controller's.
    /// Otherwise that broker would commit records while the controller still treats replicas that lack them as eligible leaders.
    ///
    /// The cluster-wide value overrides all static values, so the highest known one is used. Returns false while some unfenced broker has
    /// not reported its value, as after a controller failover. Until then, broker `id` must not be unfenced.
    pub(super) fn enforce_min_insync_replicas(
        &self,
        draft: &mut Draft,
        state: &mut ControllerState,
        id: BrokerId,
        broker_file: &BTreeMap<String, String>,
    ) -> bool {
        let value = |file: &BTreeMap<String, String>| file.get(MIN_INSYNC_REPLICAS).and_then(|text| text.trim().parse().ok()).unwrap_or(1);
        let (required, reported): (i32, i32) = (value(&self.file), value(broker_file));
        state.min_insync_replicas.insert(id, reported);
        if reported >= required || draft.image().configs().broker(None).contains_key(MIN_INSYNC_REPLICAS) {
            return true;
        }
        if draft
            .image()
            .brokers()
            .iter()
            .any(|broker| !broker.fenced && !state.has_session(broker.id))
        {
            return false;
        }
        let highest = state.min_insync_replicas.values().copied().fold(required, i32::max);
        draft.push(ConfigResource::Broker(None).to_record(MIN_INSYNC_REPLICAS, Some(&highest.to_string())));
        true
    }
}
