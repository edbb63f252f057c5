//! How the nodes of a test cluster are configured.

use anyhow::{Context, ensure};

/// All that differs from a node of `dohle dev`. `--set` overrides it.
pub(super) const FOR_TESTS: [&str; 7] = [
    "group.initial.rebalance.delay.ms=0",
    "group.streams.initial.rebalance.delay.ms=0",
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
    "share.coordinator.state.topic.num.partitions=1",
    "log.flush.policy=os",
    "log.journal.enable=false",
];

/// With other values, the supervisor could not reach the nodes or remove their data.
const RESERVED: [&str; 13] = [
    "advertised.listeners",
    "broker.id",
    "controller.listener.names",
    "controller.quorum.bootstrap.servers",
    "controller.quorum.voters",
    "listener.security.protocol.map",
    "listeners",
    "log.dir",
    "log.dirs",
    "metadata.log.dir",
    "node.id",
    "process.roles",
    "schema.registry.listeners",
];

/// The prefixes of the variables that a node inherits. Others may hold the addresses and credentials of production.
pub(super) const INHERITED_VARIABLES: [&str; 6] = ["DOHLE_LOG", "RUST_BACKTRACE", "LD_", "DYLD_", "QEMU_", "LLVM_PROFILE_FILE"];

pub(super) fn check(settings: &[String]) -> anyhow::Result<()> {
    for setting in settings {
        let (key, _) = setting
            .split_once('=')
            .with_context(|| format!("--set {setting:?}: expected KEY=VALUE"))?;
        ensure!(
            !RESERVED.contains(&key.trim()),
            "--set {key}: a test cluster chooses its own listeners, ids and directories"
        );
    }
    Ok(())
}
