//! Resolves `cordoned.log.dirs`: the log directories that get no new replicas (KIP-1066).

use std::path::{Path, absolute};

use dohle_metadata::config::broker::BrokerView;
use dohle_metadata::config::key::{ConfigKey, ConfigKind, Dynamic};
use dohle_metadata::image::ClusterImage;
use dohle_protocol::id::BrokerId;

use super::{NodeConfig, list};

pub(super) const KEY: ConfigKey = ConfigKey::new(
    "cordoned.log.dirs",
    ConfigKind::List,
    None,
    "Entries of log.dirs that get no new replicas, or * for all. The replicas that they have stay.",
)
.dynamic(Dynamic::PerBroker);

fn entries<'a>(config: &'a NodeConfig, image: &'a ClusterImage) -> impl Iterator<Item = &'a str> {
    let view = BrokerView::of(image, BrokerId(config.node_id), config.values.as_map());
    list(view.get(KEY.name).unwrap_or_default())
}

fn names(entry: &str, directory: &Path) -> bool {
    entry == "*" || absolute(entry).is_ok_and(|entry| absolute(directory).is_ok_and(|directory| directory == entry))
}

/// A draining directory is cordoned too.
pub fn is_cordoned(config: &NodeConfig, image: &ClusterImage, directory: &Path) -> bool {
    let draining = image.balancer().draining_on(BrokerId(config.node_id));
    entries(config, image).chain(draining).any(|entry| names(entry, directory))
}

/// Only warns, because earlier releases accepted any value.
pub fn warn_about_unknown(config: &NodeConfig, image: &ClusterImage) {
    for entry in entries(config, image).filter(|entry| !config.log_dirs.iter().any(|directory| names(entry, directory))) {
        tracing::warn!("NOT ENFORCED: {}: {} is not an entry of log.dirs", KEY.name, entry.escape_debug());
    }
}
