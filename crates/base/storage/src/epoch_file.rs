//! Replaces a log's `leader-epoch-checkpoint`.
//!
//! Updates are created under the log's lock, and written without it. They are numbered, so that none replaces a later one.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::epoch_cache::EpochCache;
use crate::file_name::LEADER_EPOCH_CHECKPOINT;
use crate::partition_dir::PartitionDir;
use crate::sync_target::unless_deleted;

#[derive(Debug, Default)]
pub(crate) struct EpochFile {
    latest: u64,
    /// The updates up to this number are installed, superseded or cancelled.
    obsolete_through: Arc<Mutex<u64>>,
}

/// New content for the file.
#[derive(Debug)]
pub(crate) struct EpochUpdate {
    obsolete_through: Arc<Mutex<u64>>,
    dir: PartitionDir,
    number: u64,
    content: Vec<u8>,
}

impl EpochFile {
    pub(crate) fn update(&mut self, dir: &PartitionDir, epochs: &EpochCache) -> EpochUpdate {
        self.latest += 1;
        EpochUpdate {
            obsolete_through: Arc::clone(&self.obsolete_through),
            dir: dir.clone(),
            number: self.latest,
            content: epochs.to_checkpoint().into_bytes(),
        }
    }

    /// Cancels the updates that have not been installed yet.
    pub(crate) fn retire(&self) {
        *self.obsolete_through.lock() = self.latest;
    }
}

impl EpochUpdate {
    /// Installs this update or a later one. The caller then syncs the folder. Blocks.
    pub(crate) fn write(&self) -> io::Result<()> {
        self.stage()?;
        unless_deleted(self.dir.disk().file(self.staged_path()).sync_data())?;
        self.install()
    }

    /// Writes the content under a temporary name. The next start removes a file that is never installed.
    pub(crate) fn stage(&self) -> io::Result<()> {
        self.unless_obsolete(|_| self.dir.disk().write(&self.staged_path(), &self.content))
    }

    /// Gives the staged file, which must be durable, its final name.
    pub(crate) fn install(&self) -> io::Result<()> {
        self.unless_obsolete(|obsolete_through| {
            let path = self.dir.path().join(LEADER_EPOCH_CHECKPOINT);
            self.dir.disk().rename(&self.staged_path(), &path)?;
            *obsolete_through = self.number;
            Ok(())
        })
    }

    fn unless_obsolete(&self, write: impl FnOnce(&mut u64) -> io::Result<()>) -> io::Result<()> {
        let mut obsolete_through = self.obsolete_through.lock();
        if self.number <= *obsolete_through {
            return Ok(());
        }
        unless_deleted(write(&mut obsolete_through)).map(drop)
    }

    fn staged_path(&self) -> PathBuf {
        self.dir.path().join(format!("{LEADER_EPOCH_CHECKPOINT}.{}.tmp", self.number))
    }
}
