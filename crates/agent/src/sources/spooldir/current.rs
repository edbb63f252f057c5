//! The file that is being read, and its tracker, which says the next start how far it has been read.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use serde_json::{Value, json};
use uuid::Uuid;

use super::spool::explain;
use crate::positions::{Place, Position};
use crate::sources::file_head::Head;
use crate::sources::taildir::replace;

pub(super) struct Current {
    pub(super) path: PathBuf,
    pub(super) file: File,
    inode: u64,
    /// Bytes that the channels have.
    pub(super) offset: u64,
    /// Names this file in the ids of its events.
    pub(super) token: String,
    /// Size and time of change, and when they were first seen to be so.
    seen: (u64, SystemTime, Instant),
    /// It has been said that others wait for this one.
    pub(super) is_delay_told: bool,
}

impl Current {
    /// Opens a file where it was left, if the tracker is of this one. `None` if it was taken away.
    pub(super) fn open(path: PathBuf, tracker: &Path) -> io::Result<Option<Current>> {
        let file = match File::open(&path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(explain(&path, &error)),
        };
        let metadata = file.metadata()?;
        let left = match Tracker::load(tracker) {
            Some(left) if left.path == path && left.inode == metadata.ino() && left.head.is_of(&file)? => Some(left),
            _ => None,
        };
        let (offset, token) = left.map_or_else(|| (0, Uuid::new_v4().simple().to_string()), |left| (left.offset, left.token));
        Ok(Some(Current {
            path,
            file,
            inode: metadata.ino(),
            offset,
            token,
            seen: (metadata.len(), metadata.modified()?, Instant::now()),
            is_delay_told: false,
        }))
    }

    /// Whether nobody has written to the file for so long. The clock of a file server may differ from ours: then it counts what is seen here.
    pub(super) fn is_whole(&mut self, after: Duration) -> io::Result<bool> {
        let metadata = self.file.metadata()?;
        let (size, modified) = (metadata.len(), metadata.modified()?);
        if (self.seen.0, self.seen.1) != (size, modified) {
            self.seen = (size, modified, Instant::now());
        }
        Ok(modified.elapsed().is_ok_and(|age| age >= after) || self.seen.2.elapsed() >= after)
    }

    pub(super) fn position(&self) -> (Place, Position) {
        let (path, inode) = (self.path.display().to_string(), self.inode);
        let (at, end) = (self.offset, self.seen.0);
        (Place::File { path, inode }, Position { at, end })
    }

    pub(super) fn save(&self, tracker: &Path) -> io::Result<()> {
        let metadata = self.file.metadata()?;
        let head = Head::of(&self.file, metadata.len()).map_err(|error| explain(&self.path, &error))?;
        let content = json!({
            "file": self.path.to_string_lossy(),
            "inode": metadata.ino(),
            "offset": self.offset,
            "token": self.token,
            "headBytes": head.bytes,
            "headCrc": head.crc,
        });
        replace(tracker, content.to_string().as_bytes()).map_err(|error| explain(tracker, &error))
    }
}

/// What the tracker says.
struct Tracker {
    path: PathBuf,
    inode: u64,
    offset: u64,
    token: String,
    /// How the file begins: the next one may get its name and its inode.
    head: Head,
}

impl Tracker {
    /// Nothing if it cannot be read: then the file is read from its start.
    fn load(tracker: &Path) -> Option<Tracker> {
        let content: Value = serde_json::from_slice(&fs::read(tracker).ok()?).ok()?;
        Some(Tracker {
            path: content["file"].as_str()?.into(),
            inode: content["inode"].as_u64()?,
            offset: content["offset"].as_u64()?,
            token: content["token"].as_str()?.to_owned(),
            head: Head {
                bytes: content["headBytes"].as_u64()? as usize,
                crc: content["headCrc"].as_u64()? as u32,
            },
        })
    }
}

/// The file that was left in the middle.
pub(super) fn left(tracker: &Path) -> Option<PathBuf> {
    Tracker::load(tracker).map(|left| left.path)
}
