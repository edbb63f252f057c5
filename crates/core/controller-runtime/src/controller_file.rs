//! The settings that the active controller takes from its own file. Brokers learn them from heartbeat responses, to describe what applies.

use std::collections::BTreeMap;

use dohle_metadata::config::replication::REPLICATION_FACTOR;
use dohle_node_config::config::broker_key;
use parking_lot::Mutex;

type Values = BTreeMap<String, String>;

/// The settings that the controller reports.
pub const REPORTED_KEYS: [&str; 20] = [
    "auto.leader.rebalance.enable",
    "broker.session.timeout.ms",
    "cluster.balancer.interval.ms",
    "cluster.balancer.max.disk.percent",
    "cluster.balancer.max.moves",
    "cluster.balancer.mode",
    "cluster.balancer.node.timeout.ms",
    "cluster.balancer.slow.broker.demotion.enable",
    "cluster.balancer.slow.broker.threshold.ms",
    "cluster.balancer.throttled.rate",
    REPLICATION_FACTOR,
    "delegation.token.expiry.check.interval.ms",
    "delegation.token.expiry.time.ms",
    "delegation.token.max.lifetime.ms",
    "delete.topic.enable",
    "leader.imbalance.check.interval.seconds",
    "leader.imbalance.per.broker.percentage",
    "max.replicas.per.broker",
    "num.partitions",
    "unclean.leader.election.enable",
];

/// What the active controller has last reported; nothing if it is on this node.
#[derive(Debug, Default)]
pub struct ControllerFile(Mutex<Option<Values>>);

impl ControllerFile {
    /// Stores a report. If it is new, warns about the settings in this broker's `file` that it contradicts.
    pub fn update(&self, reported: Option<Values>, file: &Values) {
        let mut known = self.0.lock();
        if let Some(reported) = reported.as_ref().filter(|_| *known != reported) {
            for (key, own) in REPORTED_KEYS.into_iter().filter_map(|key| Some((key, file.get(key)?.trim()))) {
                // The default replication factor depends on the number of brokers.
                let default = broker_key(key).and_then(|key| key.default).filter(|_| key != REPLICATION_FACTOR);
                let theirs = reported.get(key).map(String::as_str).or(default).unwrap_or("no value");
                if !own.eq_ignore_ascii_case(theirs) {
                    let effect = effect_on_broker(key, own).unwrap_or("has no effect");
                    tracing::warn!("{key}={own} {effect}: the active controller has {theirs}. Set it on the controllers too");
                }
            }
        }
        *known = reported;
    }

    /// This broker's `file`, with the controller's values where only those apply.
    pub fn in_force(&self, file: &Values) -> Values {
        let mut values = file.clone();
        if let Some(reported) = &*self.0.lock() {
            values.retain(|key, own| !REPORTED_KEYS.contains(&key.as_str()) || effect_on_broker(key, own).is_some());
            for (key, value) in reported {
                values.entry(key.clone()).or_insert_with(|| value.clone());
            }
        }
        values
    }
}

/// What one of the reported settings does in a broker's file, if anything.
fn effect_on_broker(key: &str, value: &str) -> Option<&'static str> {
    match key {
        REPLICATION_FACTOR | "num.partitions" => Some("applies only to topics that are created automatically"),
        "delete.topic.enable" if value.trim().eq_ignore_ascii_case("false") => Some("applies only to requests to this broker"),
        _ => None,
    }
}
