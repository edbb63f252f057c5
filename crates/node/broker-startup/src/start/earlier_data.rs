//! Keeps a node from serving a new, empty cluster although there is evidence of its earlier one outside the data directory.

use std::fs;
use std::future::pending;
use std::path::{Path, PathBuf};

use dohle_controller_runtime::identity;
use dohle_controller_runtime::voters::bootstraps_from_others;
use dohle_node_config::config::NodeConfig;
use dohle_service::data_location::DataLocation;
use dohle_storage::{Disk, MetaProperties, RealDisk};

use super::MainError;
use crate::Broker;

/// The file in the first log directory that prevents further starts. It names the node of the other cluster.
const MARKER: &str = "second-cluster";

pub(super) struct EarlierData {
    location: Option<DataLocation>,
    marker: PathBuf,
    is_new: bool,
}

fn has_data(dir: &Path) -> bool {
    dir.join(MetaProperties::FILE_NAME).exists()
}

impl EarlierData {
    /// Fails if this node's data is elsewhere, or is that of a second cluster. Call it before anything is written.
    pub(super) fn check(config: &NodeConfig) -> Result<EarlierData, MainError> {
        let dir = &config.log_dirs[0];
        let listener = config.listeners.clients.iter().chain(&config.listeners.controllers).next();
        let port = listener.map(|listener| listener.bind.port).filter(|port| *port != 0);
        let earlier = EarlierData {
            location: port.and_then(|port| DataLocation::of(&format!("node-{}-{port}", config.node_id), dir)),
            marker: dir.join(MARKER),
            is_new: !has_data(dir),
        };
        if let Ok(peer) = fs::read_to_string(&earlier.marker) {
            return Err(earlier.second_cluster(peer.trim()));
        }
        // A directory that is in use belongs to another node, which has the same port in another network namespace.
        let is_own = |other: &Path| has_data(other) && identity::lock_holder(other).is_none();
        if let Some(location) = earlier.location.as_ref().filter(|_| earlier.is_new) {
            location.check_working_directory(is_own).map_err(in_log_dirs)?;
        }
        Ok(earlier)
    }

    /// Fails if the volume is not mounted, and the node knows no other controller from which it could copy the metadata.
    pub(super) fn check_volume(&self, config: &NodeConfig) -> Result<(), MainError> {
        let is_alone = config.roles.controller && config.quorum.voters.len() <= 1 && !bootstraps_from_others(config);
        let location = self.location.as_ref().filter(|_| is_alone);
        location.map_or(Ok(()), |location| location.check_volume(has_data).map_err(in_log_dirs))
    }

    pub(super) fn record_start(&self) {
        self.location.iter().for_each(DataLocation::record);
    }

    /// Returns once the voters of another cluster address this node as one of theirs, if it has formed a cluster by itself.
    pub(super) async fn claimed(&self, broker: &Broker, config: &NodeConfig) -> MainError {
        if !self.is_new && !config.is_written_for_zookeeper() {
            return pending().await;
        }
        let peer = broker.claimed_while_alone().await;
        if let Err(error) = RealDisk::default().replace(&self.marker, format!("{peer}\n").as_bytes()) {
            tracing::warn!("cannot write {}: {error}", self.marker.display());
        }
        self.second_cluster(&peer)
    }

    fn second_cluster(&self, peer: &str) -> MainError {
        MainError::EarlierData(format!(
            "this node has formed a cluster of its own, but {peer} has it as a member. To rejoin that cluster, start with the original \
             data, or with an empty directory and the other controllers or their ZooKeeper. Keep this directory for the records that it \
             has taken. To go on as a separate cluster, stop the other nodes, and delete {}",
            self.marker.display()
        ))
    }
}

#[expect(clippy::needless_pass_by_value, reason = "the argument of `map_err`")]
fn in_log_dirs(message: String) -> MainError {
    MainError::EarlierData(format!("log.dirs: {message}"))
}
