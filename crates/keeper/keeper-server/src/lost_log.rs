//! Notices at a start that the log is missing, as when the volume of `dataLogDir` is not mounted.
//!
//! ZooKeeper falls back to its last snapshot then, but keeper would have nothing. A marker in `dataDir` shows that the member has been in an
//! ensemble. With it and without a log, the member only copies from others, unless the operator has created the file `initialize`.

use std::path::{Path, PathBuf};
use std::{fs, io};

use dohle_raft::{Leader, has_log};
use dohle_storage::{Disk, RealDisk};
use thiserror::Error;
use tokio::sync::watch;

use crate::config::KeeperConfig;
use crate::server::{DIR, LOG_DIR};

/// The marker, in keeper's directory in `dataDir`. It has the path of the log at the last start.
const MARKER: &str = "log-location";
/// ZooKeeper's name for the file that allows one start without data.
const INITIALIZE: &str = "initialize";

#[derive(Debug, Error)]
pub enum LostLogError {
    #[error(
        "keeper's log is in {}, but dataLogDir expects it in {}. Move it there, or remove dataLogDir from the configuration",
        found.display(),
        expected.display()
    )]
    Misplaced { found: PathBuf, expected: PathBuf },
    #[error(
        "{0}. Mount its volume, correct dataLogDir, or restore a backup. To start without any znodes, create \
         the file {INITIALIZE} in dataDir"
    )]
    Missing(String),
}

fn log_in(dir: &Path) -> PathBuf {
    dir.join(DIR).join(LOG_DIR)
}

fn marker(config: &KeeperConfig) -> PathBuf {
    config.data_dir.join(DIR).join(MARKER)
}

/// ZooKeeper's manual and its server disagree on the directory.
fn initialize_files(config: &KeeperConfig) -> [PathBuf; 2] {
    [&config.data_dir, &config.data_log_dir].map(|dir| dir.join(INITIALIZE))
}

/// Only reads. Returns whether this member may form a new ensemble.
pub(crate) fn check(config: &KeeperConfig) -> Result<bool, LostLogError> {
    let (expected, found) = (log_in(&config.data_log_dir), log_in(&config.data_dir));
    let has_log = |dir: &Path| has_log(&RealDisk::new(), dir);
    // If the directory cannot be read, opening the log gives a better error.
    if has_log(&expected).unwrap_or(true) {
        return Ok(config.creates_database);
    }
    if has_log(&found).unwrap_or(false) {
        return Err(LostLogError::Misplaced { found, expected });
    }
    if initialize_files(config).iter().any(|path| path.exists()) {
        return Ok(true);
    }
    let Ok(before) = fs::read(marker(config)) else {
        return Ok(config.creates_database);
    };
    let lost = format!(
        "this member last ran with a log in {}, but {} has none",
        String::from_utf8_lossy(&before).trim_end(),
        config.data_log_dir.display()
    );
    let has_peers = config.roster.members.keys().any(|number| *number != config.member);
    if !has_peers {
        return Err(LostLogError::Missing(lost));
    }
    tracing::warn!("{lost}. It copies the data from its ensemble");
    Ok(false)
}

/// Call it once the log is open. A member without a log gets the marker from the returned task, once it knows of a leader.
pub(crate) fn record_start(config: &KeeperConfig, mut leader: watch::Receiver<Option<Leader>>) -> impl Future<Output = ()> + use<> {
    let (marker, log) = (marker(config), log_in(&config.data_log_dir));
    let mut used_up = Vec::from_iter(initialize_files(config).into_iter().filter(|path| path.exists()));
    if !used_up.is_empty() {
        // The operator has given up the old log.
        used_up.insert(0, marker.clone());
    }
    for path in used_up {
        if let Err(error) = fs::remove_file(&path)
            && path.exists()
        {
            tracing::warn!("cannot remove {}, so it also applies to later starts: {error}", path.display());
        }
    }
    let has_log = has_log(&RealDisk::new(), &log).unwrap_or(false);
    // A failure is only logged, because `dataDir` may be read-only.
    let write = move || {
        if let Err(error) = write_marker(&marker, &log) {
            tracing::warn!("cannot write {}, so a missing log will not be noticed: {error}", marker.display());
        }
    };
    if has_log {
        write();
    }
    async move {
        if !has_log && leader.wait_for(Option::is_some).await.is_ok() {
            tokio::task::spawn_blocking(write);
        }
    }
}

fn write_marker(marker: &Path, log: &Path) -> io::Result<()> {
    let content = format!("{}\n", log.display());
    if fs::read(marker).is_ok_and(|old| old == content.as_bytes()) {
        return Ok(());
    }
    let disk = RealDisk::new();
    disk.create_dir(marker.parent().expect("it is in keeper's directory"))?;
    disk.replace(marker, content.as_bytes())
}

#[cfg(test)]
mod tests;
