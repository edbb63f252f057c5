//! The files that must be synced to make all appends to a log durable.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use dohle_protocol::id::Offset;

use crate::disk::{Disk, DiskFile};
use crate::durability::SyncMark;
use crate::epoch_file::EpochUpdate;
use crate::journal::Journal;
use crate::log_file::{LogFile, WriteMode};
use crate::manifest::ManifestUpdate;
use crate::transient_error::TransientError;

#[derive(Debug, thiserror::Error)]
pub enum SyncError {
    /// The sync can be retried without loss: it never reached the kernel, or the retry rewrites the failed file completely.
    #[error(transparent)]
    Postponed(io::Error),
    /// The kernel may have dropped the pages that it could not write, even after ENOSPC, so a successful retry would prove nothing.
    #[error(transparent)]
    Failed(io::Error),
}

impl SyncError {
    /// Classifies the error of a sync. Only a lack of file descriptors is retriable, because it occurs before the sync is attempted.
    pub fn of_sync(error: io::Error) -> SyncError {
        match TransientError::of(&error) {
            Some(TransientError::OpenFiles) => SyncError::Postponed(error),
            _ => SyncError::Failed(error),
        }
    }

    /// Classifies the error of a write that a retry repeats completely. Every transient error is retriable.
    pub fn of_write(error: io::Error) -> SyncError {
        match TransientError::of(&error) {
            Some(_) => SyncError::Postponed(error),
            None => SyncError::Failed(error),
        }
    }
}

impl From<SyncError> for io::Error {
    fn from(error: SyncError) -> io::Error {
        match error {
            SyncError::Postponed(error) | SyncError::Failed(error) => error,
        }
    }
}

/// The work of one sync of a log. It is taken under the log's lock, synced without it, and passed to [`crate::PartitionLog::on_synced`].
#[derive(Debug)]
pub struct SyncTarget {
    /// All records below this offset are durable after the sync.
    pub up_to: Offset,
    /// The journal in which the appends are staged. Such a target has no files.
    pub(crate) journal: Option<Arc<Journal>>,
    /// Whether a background sync has to follow, for the files that describe the journaled records.
    pub(crate) leaves_files_unsynced: bool,
    /// Whether producers wait for this sync.
    pub(crate) is_awaited: bool,
    /// The file whose appends have to be written first.
    pub(crate) pending: Option<Arc<LogFile>>,
    pub(crate) files: Vec<Arc<dyn DiskFile>>,
    pub(crate) epochs: Option<EpochUpdate>,
    /// The new list of segments, which is written after the files and names in it are durable.
    pub(crate) manifest: Option<ManifestUpdate>,
    /// The directories with new or renamed files.
    pub(crate) dirs: Vec<PathBuf>,
    /// Whether the log may be on another file system than its log directory.
    pub(crate) is_elsewhere: bool,
    /// The changes that this sync covers, to distinguish them from those made while it runs.
    pub(crate) mark: SyncMark,
}

impl SyncTarget {
    /// A target that commits `journal`. With `None`, there is nothing to sync.
    pub(crate) fn in_journal(journal: Option<Arc<Journal>>, up_to: Offset, mark: SyncMark, leaves_files_unsynced: bool) -> SyncTarget {
        SyncTarget {
            up_to,
            journal,
            leaves_files_unsynced,
            is_awaited: true,
            pending: None,
            files: Vec::new(),
            epochs: None,
            manifest: None,
            dirs: Vec::new(),
            is_elsewhere: false,
            mark,
        }
    }

    /// Makes the target durable. Blocks.
    pub fn sync(&self, disk: &dyn Disk) -> Result<(), SyncError> {
        if let Some(journal) = &self.journal {
            return journal.commit().map_err(SyncError::Failed);
        }
        self.write_pending(WriteMode::Direct)?;
        for file in &self.files {
            unless_deleted(file.sync_data()).map_err(SyncError::of_sync)?;
        }
        self.epochs.iter().try_for_each(EpochUpdate::write).map_err(SyncError::of_write)?;
        for dir in &self.dirs {
            unless_deleted(disk.sync_dir(dir)).map_err(SyncError::of_sync)?;
        }
        self.manifest.as_ref().map_or(Ok(()), ManifestUpdate::commit)
    }

    /// Writes the deferred appends. Unwritten bytes stay in memory, so this can be retried. A deleted log has none.
    fn write_pending(&self, mode: WriteMode) -> Result<(), SyncError> {
        let written = self.pending.as_ref().map_or(Ok(()), |file| file.write_pending(mode));
        written.map_err(SyncError::of_write)
    }
}

/// Makes the targets of the log directory `dir` durable with syncs of its whole file system. Blocks.
pub(crate) fn sync_together<'a>(disk: &dyn Disk, dir: &Path, targets: impl Iterator<Item = &'a SyncTarget>) -> Result<(), SyncError> {
    let (elsewhere, here): (Vec<_>, Vec<_>) = targets.partition(|target| target.is_elsewhere);
    elsewhere.into_iter().try_for_each(|target| target.sync(disk))?;
    // Write through the page cache, because direct writes would wait for the disk one after the other.
    here.iter().try_for_each(|target| target.write_pending(WriteMode::PageCache))?;
    let epochs = || here.iter().filter_map(|target| target.epochs.as_ref());
    epochs().try_for_each(EpochUpdate::stage).map_err(SyncError::of_write)?;
    let manifests = || here.iter().filter_map(|target| target.manifest.as_ref());
    let written = manifests().try_for_each(ManifestUpdate::stage);
    written.inspect_err(|_| manifests().for_each(ManifestUpdate::discard))?;
    if epochs().next().is_some() || manifests().next().is_some() {
        // All new files share two syncs: this one before they are renamed, and the next for the renames and everything else.
        disk.sync_file_system(dir).map_err(SyncError::of_sync)?;
        epochs().try_for_each(EpochUpdate::install).map_err(SyncError::of_write)?;
        manifests().try_for_each(ManifestUpdate::install)?;
    }
    disk.sync_file_system(dir).map_err(SyncError::of_sync)?;
    manifests().for_each(ManifestUpdate::on_durable);
    Ok(())
}

/// Maps `NotFound` to `None`: a file that retention or a partition's deletion has removed needs no further I/O.
pub(crate) fn unless_deleted<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
