//! The defaults of the replication factor and of `min.insync.replicas`, which depend on the numbers of brokers and replicas.

use std::collections::BTreeMap;

use super::broker::BrokerView;
use crate::image::ClusterImage;
use crate::limits::{DEFAULT_MIN_ISR, DEFAULT_REPLICATION_FACTOR};

pub const REPLICATION_FACTOR: &str = "default.replication.factor";
pub const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";

/// The replicas of a new topic if no setting gives their number. Brokers that are down count, so an outage creates no weaker topics.
pub fn default_replication_factor(image: &ClusterImage) -> usize {
    if image.brokers().len() >= DEFAULT_REPLICATION_FACTOR {
        DEFAULT_REPLICATION_FACTOR
    } else {
        1
    }
}

/// The default `min.insync.replicas` of a new topic with this many replicas.
pub(crate) fn default_min_isr_of_new(image: &ClusterImage, replication_factor: usize) -> usize {
    if image.features().raises_min_isr() && replication_factor >= DEFAULT_REPLICATION_FACTOR {
        DEFAULT_MIN_ISR
    } else {
        1
    }
}

/// The `min.insync.replicas` of a topic if no setting gives it.
pub fn default_min_isr(image: &ClusterImage, topic: &str) -> usize {
    image.topic(topic).map_or(1, |topic| topic.default_min_isr())
}

/// The `min.insync.replicas` of a topic on a broker.
pub fn min_isr(image: &ClusterImage, topic: &str, broker: BrokerView<'_>) -> usize {
    explicit_min_isr(image.topic_config(topic), broker).unwrap_or_else(|| default_min_isr(image, topic))
}

/// The `min.insync.replicas` that is set for a topic with these overrides, or else for the broker.
pub(crate) fn explicit_min_isr(overrides: &BTreeMap<String, String>, broker: BrokerView<'_>) -> Option<usize> {
    let own = overrides.get(MIN_INSYNC_REPLICAS).map(|text| text.trim());
    let values = own.into_iter().chain(broker.get(MIN_INSYNC_REPLICAS));
    values.filter_map(|text| text.parse().ok()).find(|minimum| *minimum > 0)
}
