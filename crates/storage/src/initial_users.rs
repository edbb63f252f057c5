//! `initial-users`: the users that a log directory was formatted with, a line for each. A cluster has them from its first record on.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use crate::disk::Disk;

/// In the directory that holds the metadata.
pub const FILE_NAME: &str = "initial-users";

/// Empty if the directory was formatted without users.
pub fn read(disk: &dyn Disk, dir: &Path) -> io::Result<String> {
    match disk.read(&dir.join(FILE_NAME)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(String::new()),
        read => String::from_utf8(read?).map_err(io::Error::other),
    }
}

/// Only the owner may read the file. Its name is durable when the directory is synced, as it is for `meta.properties`.
pub fn write(dir: &Path, lines: &str) -> io::Result<()> {
    let mut options = OpenOptions::new();
    let mut file = options
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(dir.join(FILE_NAME))?;
    file.write_all(lines.as_bytes())?;
    file.sync_all()
}
