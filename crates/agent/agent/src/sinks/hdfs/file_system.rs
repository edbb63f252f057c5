//! The file systems that the sink can append to.

use bytes::Bytes;

use super::local::LocalDisk;
use super::web::{FileError, WebHdfs};

pub(super) enum FileSystem {
    Web(WebHdfs),
    Local(LocalDisk),
}

impl FileSystem {
    /// Creates an empty file and its directories. Replaces nothing.
    pub(super) async fn create(&mut self, path: &str) -> Result<(), FileError> {
        match self {
            FileSystem::Web(web) => web.create(path).await,
            FileSystem::Local(disk) => disk.create(path).await,
        }
    }

    pub(super) async fn append(&mut self, path: &str, content: Bytes) -> Result<(), FileError> {
        match self {
            FileSystem::Web(web) => web.append(path, content).await,
            FileSystem::Local(disk) => disk.append(path, content).await,
        }
    }

    pub(super) async fn length(&mut self, path: &str) -> Result<u64, FileError> {
        match self {
            FileSystem::Web(web) => web.length(path).await,
            FileSystem::Local(disk) => disk.length(path).await,
        }
    }

    pub(super) async fn delete(&mut self, path: &str) -> Result<(), FileError> {
        match self {
            FileSystem::Web(web) => web.delete(path).await,
            FileSystem::Local(disk) => disk.delete(path).await,
        }
    }

    pub(super) async fn truncate(&mut self, path: &str, length: u64) -> Result<(), FileError> {
        match self {
            FileSystem::Web(web) => web.truncate(path, length).await,
            FileSystem::Local(disk) => disk.truncate(path, length).await,
        }
    }

    pub(super) async fn rename(&mut self, path: &str, name: &str) -> Result<(), FileError> {
        match self {
            FileSystem::Web(web) => web.rename(path, name).await,
            FileSystem::Local(disk) => disk.rename(path, name).await,
        }
    }
}
