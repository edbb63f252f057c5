//! The steps of a start with `--kafka-env` that come before and after those of the node.

use std::io::Write;

use dohle_container::{Host, Setup, zookeeper};
use dohle_node::config::NodeConfig;
use dohle_service::signals::Signals;

use super::{Arguments, MainError};
use crate::Broker;

/// Adds what the variables say to the arguments.
pub(super) fn read(arguments: &mut Arguments) -> Result<Setup, MainError> {
    let host = Host::current(arguments.container)?;
    let setup = Setup::read(std::env::vars_os(), arguments.properties.as_deref(), &arguments.overrides, &host)?;
    arguments.properties.clone_from(&setup.file);
    arguments.overrides.environment.clone_from(&setup.environment);
    Ok(setup)
}

/// Adds the quorum that ZooKeeper knows to the arguments. Returns false if a signal has ended the wait.
pub(super) async fn discover(config: &NodeConfig, arguments: &mut Arguments) -> Result<bool, MainError> {
    let mut stop = Signals::listen(arguments.lifetime.hangup()).map_err(MainError::Runtime)?;
    tokio::select! {
        found = zookeeper::discover(config, &arguments.overrides.environment) => found?.apply(config, &mut arguments.overrides),
        _ = stop.recv() => return Ok(false),
    }
    Ok(true)
}

/// Prints the messages by which Testcontainers and scripts recognize a running broker.
pub(super) fn announce(broker: &Broker, config: &NodeConfig) {
    print_phrases(&format!(
        "Transitioning from RECOVERY to RUNNING; [KafkaServer id={}] started (kafka.server.KafkaServer); Kafka Server started",
        config.node_id
    ));
    if config.is_written_for_zookeeper() {
        // The module for Rust waits for the first message, alters advertised.listeners, and waits for the second.
        print_phrases("Creating new log file");
        broker.on_advertised_change(|| print_phrases("Checking need to trigger auto leader balancing"));
    }
}

fn print_phrases(phrases: &str) {
    // Standard output may be closed.
    let _ = writeln!(std::io::stdout(), "For tools that wait for Kafka's log messages: {phrases}");
}
