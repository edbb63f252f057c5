//! `advertised.listeners` as a dynamic setting of one broker. Kafka allows that in ZooKeeper mode only, where test libraries use it to
//! announce a published port. Here it changes what clients are told, and never how brokers reach each other.

use dohle_metadata::config::key::{ConfigKey, Dynamic};
use dohle_metadata::image::ClusterImage;
use dohle_protocol::id::BrokerId;

use super::{Endpoint, Listeners, NodeConfig, list};

pub const KEY: &str = "advertised.listeners";

/// Makes the key dynamic among the controller's `keys`, if the node's configuration was written for ZooKeeper mode.
pub fn allow(config: &NodeConfig, keys: Vec<ConfigKey>) -> Vec<ConfigKey> {
    let is_allowed = |key: &ConfigKey| key.name == KEY && config.is_written_for_zookeeper();
    keys.into_iter()
        .map(|key| if is_allowed(&key) { key.dynamic(Dynamic::PerBroker) } else { key })
        .collect()
}

/// Validates a new value for this node. `None` stands for an append or a subtraction.
pub fn check(config: &NodeConfig, value: Option<&str>) -> Result<(), String> {
    let value = value.ok_or_else(|| format!("{KEY} can only be set as a whole."))?;
    let mut values = config.values.as_map().clone();
    values.insert(KEY.to_owned(), value.to_owned());
    let altered = Listeners::of(&values).map_err(|error| error.to_string())?;
    let name = &config.listeners.inter_broker;
    let mut pairs = config.listeners.clients.iter().zip(&altered.clients);
    match pairs.any(|(old, new)| old.name == *name && old.reachable() != new.reachable()) {
        true => Err(format!(
            "{KEY}: the address of the inter-broker listener {name} changes only with a restart."
        )),
        false => Ok(()),
    }
}

/// The address that was set at run time for this listener of a broker.
pub fn altered(image: &ClusterImage, broker: BrokerId, listener: &str) -> Option<Endpoint> {
    let mut listeners = list(image.configs().broker(Some(broker)).get(KEY)?).filter_map(|item| item.split_once("://"));
    Endpoint::parse(listeners.find(|(name, _)| name.eq_ignore_ascii_case(listener))?.1)
}
