//! The balancer's configuration keys, and their effective values.

use std::collections::BTreeMap;

use super::broker::BrokerView;
use super::key::{ConfigKey, ConfigKind, Dynamic, split_list};
use super::replica_limit::replicas_max;
use super::replication::{MIN_INSYNC_REPLICAS, default_min_isr, explicit_min_isr};
use crate::image::ClusterImage;
use crate::image::balancer::{BalancerImage, NoteKind, Reason};

pub(crate) const EXCLUDE: &str = "balancer.exclude";
pub(crate) const LEADER_RACKS: &str = "leader.preferred.racks";

const fn key(name: &'static str, kind: ConfigKind, default: Option<&'static str>, doc: &'static str) -> ConfigKey {
    ConfigKey::new(name, kind, default, doc).dynamic(Dynamic::ClusterWide)
}

pub const MODE: ConfigKey = key(
    "cluster.balancer.mode",
    ConfigKind::Enum(&["off", "heal", "continuous"]),
    None,
    "What the balancer does unasked. heal replaces lost replicas and relieves full disks; continuous also evens out racks, traffic, \
     bytes, replicas and leaders. If it is not set, new clusters heal, and upgraded, adopted and restored ones are off.",
);
pub const NODE_TIMEOUT: ConfigKey = key(
    "cluster.balancer.node.timeout.ms",
    ConfigKind::long_from(1),
    Some("900000"),
    "How long a broker or disk must be down before the balancer replaces its replicas.",
);
pub const INTERVAL: ConfigKey = key(
    "cluster.balancer.interval.ms",
    ConfigKind::int_from(100),
    Some("5000"),
    "How often the balancer checks the cluster. Brokers with many replicas are checked less often.",
);
pub const DISK_PERCENT: ConfigKey = key(
    "cluster.balancer.max.disk.percent",
    ConfigKind::Int { min: 20, max: 95 },
    Some("80"),
    "New partitions avoid a disk that is fuller than this, and the balancer moves replicas off it until it is 10 points below. \
     Healing fills no disk beyond it.",
);
pub const MOVES_MAX: ConfigKey = key(
    "cluster.balancer.max.moves",
    ConfigKind::int_from(1),
    Some("50"),
    "Maximum number of replicas that the balancer copies at a time. Replacements of lost replicas do not wait for other moves.",
);
pub const RATE: ConfigKey = key(
    "cluster.balancer.throttled.rate",
    ConfigKind::long_from(1),
    Some("52428800"),
    "Maximum bytes per second that a broker fetches for the balancer's moves, on top of what is being written to those partitions.",
);
pub const DEMOTION: ConfigKey = key(
    "cluster.balancer.slow.broker.demotion.enable",
    ConfigKind::Boolean,
    None,
    "Whether a broker that is much slower than the others is taken out of leadership and, where enough replicas remain, out of the \
     ISRs. It is named either way. If it is not set, it is true unless cluster.balancer.mode is off.",
);
pub const SLOW_BROKER_THRESHOLD: ConfigKey = key(
    "cluster.balancer.slow.broker.threshold.ms",
    ConfigKind::int_from(10),
    Some("100"),
    "A broker is slow if it takes this much longer than the others, and three times as long.",
);

pub const BALANCER_KEYS: &[ConfigKey] = &[
    INTERVAL,
    DISK_PERCENT,
    MOVES_MAX,
    MODE,
    NODE_TIMEOUT,
    DEMOTION,
    SLOW_BROKER_THRESHOLD,
    RATE,
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    Off,
    Heal,
    Continuous,
}

impl Mode {
    pub fn name(self) -> &'static str {
        match self {
            Mode::Off => "off",
            Mode::Heal => "heal",
            Mode::Continuous => "continuous",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BalancerConfig {
    pub mode: Mode,
    pub node_timeout_ms: i64,
    pub interval_ms: i64,
    pub disk_percent_max: i64,
    pub moves_max: usize,
    pub bytes_per_second: i64,
    /// The value of `auto.leader.rebalance.enable`.
    pub moves_leaders: bool,
    /// The value of `max.replicas.per.broker`.
    pub replicas_max: usize,
    pub demotes_slow_broker: bool,
    pub slow_broker_threshold_ms: i64,
    /// The brokers' `min.insync.replicas`, if it is set.
    broker_min_isr: Option<usize>,
}

impl BalancerConfig {
    pub fn of(stored: &BalancerImage, view: BrokerView<'_>) -> BalancerConfig {
        let number = |key: &ConfigKey| view.value(key).and_then(|value| value.as_long()).expect("it has a numeric default");
        // An operator's low limits for a drain or rebalance must not slow down the replacement of lost replicas.
        let is_healing =
            stored.moves.values().any(|running| running.reason == Reason::Lost) || stored.notes_of(NoteKind::Rebuild).next().is_some();
        let overridden = |key: &ConfigKey, value: i64| if value > 0 && !is_healing { value } else { value.max(number(key)) };
        let is_set = |key: &str, value: &str| view.get(key).is_some_and(|set| set.eq_ignore_ascii_case(value));
        let mode = [Mode::Off, Mode::Heal, Mode::Continuous]
            .into_iter()
            .find(|mode| is_set(MODE.name, mode.name()));
        let mode = mode.unwrap_or(if stored.heals_by_default { Mode::Heal } else { Mode::Off });
        BalancerConfig {
            mode,
            demotes_slow_broker: is_set(DEMOTION.name, "true") || (mode != Mode::Off && !is_set(DEMOTION.name, "false")),
            slow_broker_threshold_ms: number(&SLOW_BROKER_THRESHOLD),
            node_timeout_ms: number(&NODE_TIMEOUT),
            interval_ms: number(&INTERVAL),
            disk_percent_max: number(&DISK_PERCENT),
            moves_max: overridden(&MOVES_MAX, stored.job.moves_max.into()) as usize,
            bytes_per_second: overridden(&RATE, stored.job.bytes_per_second),
            moves_leaders: !is_set("auto.leader.rebalance.enable", "false"),
            replicas_max: replicas_max(view),
            broker_min_isr: explicit_min_isr(&BTreeMap::new(), view),
        }
    }

    /// A topic's `min.insync.replicas`.
    pub fn min_isr(&self, image: &ClusterImage, topic: &str) -> usize {
        let own = image.topic_config(topic).get(MIN_INSYNC_REPLICAS);
        let explicit = own.and_then(|value| value.trim().parse().ok()).or(self.broker_min_isr);
        explicit.unwrap_or_else(|| default_min_isr(image, topic))
    }
}

/// A topic's `balancer.exclude`.
pub fn is_excluded(image: &ClusterImage, topic: &str) -> bool {
    image
        .topic_config(topic)
        .get(EXCLUDE)
        .is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

/// A topic's `leader.preferred.racks`.
pub fn leader_racks(image: &ClusterImage, topic: &str) -> Vec<String> {
    image
        .topic_config(topic)
        .get(LEADER_RACKS)
        .map(|racks| split_list(racks))
        .unwrap_or_default()
}
