//! One file that is followed.

use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use super::positions::Position;
use crate::positions::Place;
use crate::sources::file_head::Head;
use crate::sources::file_lines::{FileLines, LineReader};

/// Names a file as long as it exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FileId {
    device: u64,
    pub(super) inode: u64,
}

impl FileId {
    pub(super) fn of(metadata: &Metadata) -> FileId {
        FileId {
            device: metadata.dev(),
            inode: metadata.ino(),
        }
    }
}

pub(super) struct Tailed {
    id: FileId,
    pub(super) position: Position,
    /// Index of its group.
    pub(super) group: usize,
    /// Kept open while the file is in use: it is read to its end even if it is renamed or deleted.
    pub(super) file: Option<File>,
    /// Size and time of change when its end was reached.
    rested_at: Option<(u64, SystemTime)>,
    /// Bytes, at the last look.
    pub(super) length: u64,
    pub(super) changed: Instant,
    pub(super) modified: SystemTime,
    /// Found under a name of its group by the last look.
    pub(super) is_listed: bool,
}

impl Tailed {
    pub(super) fn new(path: PathBuf, metadata: &Metadata, group: usize) -> io::Result<Tailed> {
        Ok(Tailed {
            id: FileId::of(metadata),
            position: Position {
                inode: metadata.ino(),
                device: Some(metadata.dev()),
                offset: 0,
                path,
                head: None,
                token: None,
            },
            group,
            file: None,
            rested_at: None,
            length: metadata.len(),
            changed: Instant::now(),
            modified: metadata.modified()?,
            is_listed: true,
        })
    }

    /// Takes over where it was left, and returns the name that it had: for a file that begins in the same way or, where that is not known, has the
    /// same name. The position is taken out of `saved`.
    pub(super) fn resume(&mut self, saved: &mut Vec<Position>, size: u64) -> io::Result<Option<PathBuf>> {
        saved.sort_by_key(|position| position.path != self.position.path);
        for place in 0..saved.len() {
            let known = &saved[place];
            let is_same = match known.head {
                Some(head) => head.is_of(self.open()?)?,
                None => known.path == self.position.path || known.device == self.position.device,
            };
            if is_same && known.offset <= size {
                let known = saved.remove(place);
                let name = known.path.clone();
                self.position = Position {
                    path: self.position.path.clone(),
                    device: self.position.device,
                    ..known
                };
                return Ok(Some(name));
            }
        }
        Ok(None)
    }

    pub(super) fn open(&mut self) -> io::Result<&File> {
        if self.file.is_none() {
            let file = File::open(&self.position.path)?;
            if FileId::of(&file.metadata()?) != self.id {
                return Err(io::Error::new(io::ErrorKind::NotFound, "another file has got its name"));
            }
            self.file = Some(file);
        }
        Ok(self.file.as_ref().expect("it was opened"))
    }

    /// Looks at the file again. Says whether there may be more to read.
    pub(super) fn look(&mut self, path: &Path, metadata: &Metadata) -> io::Result<bool> {
        if self.position.path != path {
            tracing::info!("{} is now {}", self.position.path.display(), path.display());
            self.position.path = path.to_owned();
        }
        self.is_listed = true;
        self.notice(metadata)
    }

    /// The same for a file that has no name of its group any more; `None` if it is closed.
    pub(super) fn look_at_unlisted(&mut self) -> io::Result<Option<bool>> {
        let Some(file) = &self.file else { return Ok(None) };
        let metadata = file.metadata()?;
        self.notice(&metadata).map(Some)
    }

    fn notice(&mut self, metadata: &Metadata) -> io::Result<bool> {
        let state = (metadata.len(), metadata.modified()?);
        if self.rested_at == Some(state) {
            return Ok(false);
        }
        (self.length, self.modified) = state;
        if self.rested_at.take().is_some() {
            self.changed = Instant::now();
        }
        let is_other = match self.position.head {
            _ if metadata.len() < self.position.offset => true,
            Some(head) => !head.is_of(self.open()?)?,
            None => false,
        };
        if is_other {
            tracing::info!(
                "{} was emptied or replaced: it is read from its start",
                self.position.path.display()
            );
            self.begin_anew();
        }
        Ok(true)
    }

    fn begin_anew(&mut self) {
        self.position.offset = 0;
        self.position.head = None;
        self.position.token = None;
    }

    /// The next lines. If there are none, the file rests until it changes.
    pub(super) fn read(&mut self, reader: &mut LineReader, finished: bool) -> io::Result<FileLines> {
        let offset = self.position.offset;
        let file = self.open()?;
        // Looked at before it is read: what is written in between is a change.
        let metadata = file.metadata()?;
        let found = reader.read(file, offset, finished)?;
        if found.lines.is_empty() {
            self.rested_at = Some((metadata.len(), metadata.modified()?));
        }
        Ok(found)
    }

    /// The channels have all up to there.
    pub(super) fn commit(&mut self, offset: u64) {
        self.position.offset = offset;
        self.changed = Instant::now();
        let is_short = self.position.head.is_none_or(|head| head.is_short(offset));
        if let (true, Some(file)) = (is_short, &self.file) {
            // Emptied in this moment: that will be noticed.
            self.position.head = Head::of(file, offset).ok();
        }
    }

    /// What metrics call it. Another file may have the name that it has lost.
    pub(super) fn place(&self) -> Place {
        let (name, inode) = (self.position.path.display(), self.id.inode);
        let path = if self.is_listed {
            name.to_string()
        } else {
            format!("{name} (inode {inode})")
        };
        Place::File { path, inode }
    }

    pub(super) fn is_idle(&self, timeout: Duration) -> bool {
        self.rested_at.is_some() && self.changed.elapsed() >= timeout
    }
}
