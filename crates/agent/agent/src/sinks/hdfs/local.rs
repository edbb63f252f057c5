//! Hadoop's `file://`: the local disk. Unlike Hadoop, it writes no `.crc` files, and syncs every batch.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::Mutex;

use super::web::{Cause, FileError};
use crate::failure::Failure;

#[derive(Default)]
pub(super) struct LocalDisk {
    /// Held by the operation in progress, so that a truncation cannot overtake an append whose caller was cancelled.
    lock: Arc<Mutex<()>>,
}

impl LocalDisk {
    pub(super) async fn create(&self, path: &str) -> Result<(), FileError> {
        self.run(path, |path| {
            let missing = path.ancestors().take_while(|ancestor| !ancestor.exists()).count();
            path.parent().map_or(Ok(()), fs::create_dir_all)?;
            File::create_new(path)?;
            path.ancestors().take(missing).try_for_each(sync_parent)
        })
        .await
    }

    pub(super) async fn append(&self, path: &str, content: Bytes) -> Result<(), FileError> {
        self.run(path, move |path| {
            let mut file = OpenOptions::new().append(true).open(path)?;
            file.write_all(&content)?;
            file.sync_data()
        })
        .await
    }

    pub(super) async fn length(&self, path: &str) -> Result<u64, FileError> {
        self.run(path, |path| Ok(fs::metadata(path)?.len())).await
    }

    pub(super) async fn delete(&self, path: &str) -> Result<(), FileError> {
        self.run(path, |path| fs::remove_file(path)).await
    }

    pub(super) async fn truncate(&self, path: &str, length: u64) -> Result<(), FileError> {
        self.run(path, move |path| {
            let file = OpenOptions::new().write(true).open(path)?;
            file.set_len(length)?;
            file.sync_data()
        })
        .await
    }

    pub(super) async fn rename(&self, path: &str, name: &str) -> Result<(), FileError> {
        let name = PathBuf::from(name);
        self.run(path, move |path| fs::rename(path, &name).and_then(|()| sync_parent(&name)))
            .await
    }

    async fn run<T: Send + 'static>(
        &self,
        path: &str,
        operation: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T, FileError> {
        let (lock, owned) = (self.lock.clone().lock_owned().await, PathBuf::from(path));
        let done = tokio::task::spawn_blocking(move || {
            let _guard = lock;
            operation(&owned)
        });
        done.await.map_err(Failure::new)?.map_err(|error| FileError {
            cause: match error.kind() {
                io::ErrorKind::NotFound => Cause::Missing,
                io::ErrorKind::InvalidFilename => Cause::BadName,
                io::ErrorKind::PermissionDenied | io::ErrorKind::NotADirectory | io::ErrorKind::AlreadyExists => Cause::Denied,
                _ => Cause::Refused,
            },
            failure: Failure::new(format!("{path}: {error}")),
        })
    }
}

fn sync_parent(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), |parent| File::open(parent)?.sync_all())
}
