//! Checks, locks and opens a node's log directories at startup.

pub(crate) mod hangs;
pub(crate) mod lost_metadata;

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use dohle_node_config::config::NodeConfig;
use dohle_protocol::id::BrokerId;
use dohle_quorum::MetadataVersion;
use dohle_storage::meta_properties::MetaPropertiesError;
use dohle_storage::{Disk, LOCK, LockedDir, LogDir, LogDirError, METADATA_LOG_DIR, RESERVE, StartupWatch};
use tokio::sync::watch;

/// The log directories, locked against other processes before the cluster id is known.
#[derive(Debug)]
pub(crate) struct LockedDirectories {
    locked: Vec<LockedDir>,
    missing: Vec<PathBuf>,
}

#[derive(Debug)]
pub(crate) struct LogDirectories {
    pub(crate) working: Vec<LogDir>,
    /// The directories that cannot be used. Their partitions are offline.
    pub(crate) missing: Vec<PathBuf>,
}

/// Rejects directories that are in use or belong to another node or cluster, before anything is written.
pub(crate) fn check(config: &NodeConfig, disk: &dyn Disk, cluster_id: Option<&str>, is_alone: bool) -> Result<(), LogDirError> {
    // A node that has not learned its cluster id yet may have a metadata log without `meta.properties`.
    let may_be_joining = cluster_id.is_none() && !is_alone;
    for (at, path) in config.log_dirs.iter().enumerate() {
        LogDir::try_lock(disk, path)?;
        match LogDir::check(disk, path, cluster_id, BrokerId(config.node_id), may_be_joining) {
            Err(error) if at == 0 || !is_broken(&error) => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

/// The files that startup creates in the directories, so that a failed startup can remove them.
#[derive(Debug)]
pub(crate) struct Footprint {
    new_dirs: Vec<PathBuf>,
    new_reserves: Vec<PathBuf>,
}

impl Footprint {
    /// Records which log directories and `.reserve` files do not exist yet. Call it before the directories are locked.
    pub(crate) fn of(config: &NodeConfig, disk: &dyn Disk) -> Footprint {
        let is_absent = |path: &PathBuf| matches!(disk.len(path), Ok(None));
        Footprint {
            new_dirs: config.log_dirs.iter().filter(|dir| is_absent(dir)).cloned().collect(),
            new_reserves: config.log_dirs.iter().map(|dir| dir.join(RESERVE)).filter(is_absent).collect(),
        }
    }

    /// Removes the files that the failed startup has created. Errors are ignored, since leftovers do no harm.
    pub(crate) fn remove(self, disk: &dyn Disk) {
        for reserve in self.new_reserves {
            let _ = disk.remove_file(&reserve);
        }
        for dir in self.new_dirs {
            if disk.list(&dir).is_ok_and(|entries| entries.iter().all(|entry| entry.name == LOCK)) {
                let _ = disk.remove_dir(&dir);
            }
        }
    }
}

/// Calls [`LogDir::activate`] once startup can no longer fail. An unwritable directory other than the first goes offline.
pub(crate) fn activate<'a>(config: &NodeConfig, dirs: impl Iterator<Item = &'a LogDir>) -> Result<(), LogDirError> {
    for (at, dir) in dirs.enumerate() {
        match dir.activate() {
            Err(error) if at == 0 => return Err(error),
            Err(error) => dir.disk().fail(&error),
            Ok(()) => enable_journal(config, dir),
        }
    }
    Ok(())
}

fn enable_journal(config: &NodeConfig, dir: &LogDir) {
    if config.roles.broker && config.values.text("log.journal.enable").eq_ignore_ascii_case("true") {
        dir.journal()
            .limit_writes(config.values.number("log.journal.max.writes.per.second") as u32);
        dir.journal().enable(config.values.number("log.journal.bytes") as u64);
    }
}

fn io_timeout(config: &NodeConfig) -> Duration {
    Duration::from_millis(config.values.number("log.dir.io.timeout.ms") as u64)
}

/// Logs any disk that hangs during startup, until the returned watch is dropped.
pub(crate) fn watch_startup(config: &NodeConfig, disk: Arc<dyn Disk>) -> Option<StartupWatch> {
    let started = StartupWatch::start(disk, config.log_dirs.clone(), io_timeout(config));
    started
        .inspect_err(|error| tracing::error!(%error, "cannot start the thread that detects a hanging disk"))
        .ok()
}

impl LockedDirectories {
    /// Locks the log directories. Fails if the first one, which holds the metadata, cannot be locked.
    pub(crate) fn lock(config: &NodeConfig, disk: &Arc<dyn Disk>) -> Result<LockedDirectories, LogDirError> {
        let mut missing = Vec::new();
        let dirs = config.log_dirs.iter();
        let locked = working(dirs.map(|path| (path.clone(), LogDir::lock(Arc::clone(disk), path))), &mut missing)?;
        Ok(LockedDirectories { locked, missing })
    }

    pub(crate) fn metadata_disk(&self) -> Arc<dyn Disk> {
        let first = self.locked.first().expect("a node does not start without its first log directory");
        Arc::clone(first.disk()) as _
    }

    /// Opens all directories. Fails if one belongs to another node or cluster.
    pub(crate) fn open(self, config: &NodeConfig, cluster_id: &str) -> Result<LogDirectories, LogDirError> {
        self.open_each(|dir| dir.open(cluster_id, BrokerId(config.node_id)))
    }

    /// Opens all directories once the quorum has agreed on the cluster id. Unlike `open`, it accepts an already created metadata log.
    pub(crate) fn open_as_agreed(self, config: &NodeConfig, cluster_id: &str) -> Result<LogDirectories, LogDirError> {
        self.open_each(|dir| dir.open_as_agreed(cluster_id, BrokerId(config.node_id)))
    }

    fn open_each(self, open: impl Fn(LockedDir) -> Result<LogDir, LogDirError>) -> Result<LogDirectories, LogDirError> {
        let mut missing = self.missing;
        let paths = Vec::from_iter(self.locked.iter().map(|dir| dir.path().to_path_buf()));
        let locked = self.locked.into_iter().map(|dir| dir.with_siblings(paths.clone()));
        let opened = locked.map(|dir| (dir.path().to_path_buf(), open(dir)));
        let working = working(opened, &mut missing)?;
        Ok(LogDirectories { working, missing })
    }
}

impl LogDirectories {
    /// The broker epoch of the last clean shutdown of all directories; -1 if there was none.
    pub(crate) fn ended_epoch(&self) -> i64 {
        let mut epochs = self.working.iter().map(|dir| dir.ended_epoch().unwrap_or(-1));
        let first = epochs.next().unwrap_or(-1);
        if self.missing.is_empty() && epochs.all(|epoch| epoch == first) {
            first
        } else {
            -1
        }
    }
}

/// Returns the usable directories and adds those with I/O errors to `missing`. Fails on other errors, or if the first is unusable.
fn working<T>(
    outcomes: impl Iterator<Item = (PathBuf, Result<T, LogDirError>)>,
    missing: &mut Vec<PathBuf>,
) -> Result<Vec<T>, LogDirError> {
    let mut working = Vec::new();
    for (path, outcome) in outcomes {
        match outcome {
            Ok(dir) => working.push(dir),
            Err(error) if is_broken(&error) && !working.is_empty() => {
                tracing::error!("log directory is offline, and so are its partitions: {error}");
                missing.push(path);
            }
            Err(error) => return Err(error),
        }
    }
    Ok(working)
}

/// Restricts the metadata directory to its owner, because it holds SCRAM keys: at once with a SASL listener, and otherwise when the first
/// user is created.
pub(crate) fn keep_metadata_private(config: &NodeConfig, mut versions: watch::Receiver<MetadataVersion>) {
    let dir = config.log_dirs[0].join(METADATA_LOG_DIR);
    let has_users = |version: &MetadataVersion| version.image.scram().iter().next().is_some();
    let mut listeners = config.listeners.clients.iter().chain(&config.listeners.controllers);
    if has_users(&versions.borrow()) || listeners.any(|listener| listener.security.sasl.is_some()) {
        return make_private(&dir);
    }
    tokio::spawn(async move {
        if versions.wait_for(has_users).await.is_ok() {
            make_private(&dir);
        }
    });
}

fn make_private(dir: &Path) {
    match fs::set_permissions(dir, Permissions::from_mode(0o700)) {
        // An observer may have no metadata directory.
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            tracing::warn!(
                "failed to restrict access to {}, which holds SCRAM credentials: {error}",
                dir.display()
            );
        }
        _ => {}
    }
}

/// Whether the error is an I/O failure, as opposed to invalid contents.
fn is_broken(error: &LogDirError) -> bool {
    matches!(error, LogDirError::Io { .. } | LogDirError::Meta(MetaPropertiesError::Io { .. }))
}
