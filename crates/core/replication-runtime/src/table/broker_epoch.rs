//! The file `broker-epoch`, which holds the broker epoch in which a log directory was last used.
//!
//! A volume that was unmounted for a while, or a restored backup, has intact logs that lack later acknowledged records. Only this file
//! tells them from the current ones.

use std::io;

use dohle_metadata::image::ClusterImage;
use dohle_metadata::image::directories::may_store_epoch;
use dohle_storage::{Disk, TransientError};

use super::ReplicaTable;
use crate::directories::created_logs::CreatedLogs;
use crate::directories::log_directory::LogDirectory;

const FILE_NAME: &str = "broker-epoch";
const HEADER: &str = "0\n";

impl ReplicaTable {
    /// Reads the epoch of each directory, and stores the new one. Call it before the logs are opened. Blocks.
    pub(super) fn claim_directories(&self, image: &ClusterImage) {
        let (directories, mut has_read_epochs) = (self.directories(), self.has_read_epochs.lock());
        for directory in &directories {
            directory.set_broker_epoch(read(directory).unwrap_or(-1));
        }
        *has_read_epochs = true;
        let last_run = image.broker(self.services.me).map_or(0, |me| me.unfenced_epoch);
        if directories
            .first()
            .is_some_and(|first| (0..last_run).contains(&first.broker_epoch()))
        {
            self.update_created(CreatedLogs::distrust);
        }
        directories.iter().for_each(|directory| self.store_in(directory, image));
    }

    /// Stores the broker epoch in the directories that still lack it. Blocks.
    pub(crate) fn store_broker_epoch(&self, image: &ClusterImage) {
        if self.has_read_epochs.try_lock().is_some_and(|has_read| *has_read) {
            let directories = self.directories();
            let writable = directories.iter().filter(|directory| directory.accepts_writes());
            writable.for_each(|directory| self.store_in(directory, image));
        }
    }

    /// Does nothing while an election may yet have to know that the directory is older.
    fn store_in(&self, directory: &LogDirectory, image: &ClusterImage) {
        let Some(me) = image.broker(self.services.me) else { return };
        if directory.broker_epoch() != me.epoch && may_store_epoch(image, me.id, directory.broker_epoch()) {
            match write(directory, me.epoch) {
                Ok(()) => directory.set_broker_epoch(me.epoch),
                // Replicas that stayed in sync without the epoch would count as older copies after the next crash.
                Err(error) if TransientError::of(&error).is_none() => directory.disk().fail(&error),
                Err(error) => tracing::warn!(dir = %directory.path().display(), %error, "failed to store the broker epoch"),
            }
        }
    }
}

/// On a full disk it overwrites the file, whose length is fixed for that. The directory would otherwise count as an older copy.
fn write(directory: &LogDirectory, epoch: i64) -> io::Result<()> {
    let (path, text) = (directory.path().join(FILE_NAME), format!("{HEADER}{epoch:019}\n"));
    match directory.disk().replace(&path, text.as_bytes()) {
        Err(error) if TransientError::of(&error) == Some(TransientError::DiskSpace) => {
            let file = directory.disk().file(path);
            let written = file.write_at(0, text.as_bytes()).and_then(|()| file.sync_data());
            file.close();
            written
        }
        replaced => replaced,
    }
}

fn read(directory: &LogDirectory) -> Option<i64> {
    let content = directory.disk().read(&directory.path().join(FILE_NAME)).ok()?;
    std::str::from_utf8(&content)
        .ok()?
        .strip_prefix(HEADER)?
        .strip_suffix('\n')?
        .parse()
        .ok()
}
