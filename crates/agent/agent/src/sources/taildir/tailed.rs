//! One file that is followed, from its creation or truncation until the next truncation.

use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use super::content::{Content, Format, OpenFiles};
use super::fingerprint::Fingerprint;
use super::names;
use super::positions::Position;
use crate::positions::PositionKey;
use crate::sources::file_events::{EventReader, Writer};
use crate::sources::file_lines::FileLines;

/// Names a file as long as it exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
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

/// Names a text within this process, whichever file holds it. Later texts have higher numbers.
pub(super) type Serial = u64;

/// The kind of name that the last look found a file under.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Name {
    /// The pattern of its group matches it.
    Listed,
    /// That of a rotated file of such a name.
    Rotated,
    /// Any other, or none.
    Unknown,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// Not read yet: it may turn out to be a copy of another file.
    New,
    /// A copy of a file that is still followed. It takes over when that one is truncated or deleted.
    CopyOf(Serial),
    Followed,
}

/// What has become of a file's text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    None,
    Grown,
    /// The file was truncated, or another one has got its inode. The position still describes the old text.
    Replaced,
}

pub(super) struct Tailed {
    pub(super) id: FileId,
    pub(super) position: Position,
    /// Index of its group.
    pub(super) group: usize,
    /// Where it was last seen.
    pub(super) path: PathBuf,
    pub(super) name: Name,
    /// Name and group before the last look changed them. They belong to the old text if the inode was only reused.
    former: Option<(PathBuf, usize)>,
    pub(super) stage: Stage,
    /// Kept open while the file is in use: it is read to its end even if it is renamed or deleted.
    content: Option<Content>,
    open_files: OpenFiles,
    /// The size and time of change that the position describes.
    seen: Option<(u64, SystemTime)>,
    pub(super) format: Format,
    /// Why a gzip file ends early.
    pub(super) damage: Option<String>,
    pub(super) changed: Instant,
    /// Since the last change, a read on this assumption has found nothing.
    pub(super) drained: Option<Writer>,
}

pub(super) fn epoch_ms(time: SystemTime) -> u64 {
    time.duration_since(SystemTime::UNIX_EPOCH)
        .map_or(0, |since| since.as_millis() as u64)
}

impl Tailed {
    /// `known_as` is its name in the group.
    pub(super) fn new(path: PathBuf, known_as: PathBuf, metadata: &Metadata, group: usize, open_files: &OpenFiles) -> Tailed {
        Tailed {
            id: FileId::of(metadata),
            name: if path == known_as { Name::Listed } else { Name::Rotated },
            position: Position {
                inode: metadata.ino(),
                device: Some(metadata.dev()),
                is_rotated: path != known_as,
                path: known_as,
                length: Some(metadata.len()),
                ..Position::default()
            },
            group,
            path,
            former: None,
            stage: Stage::New,
            content: None,
            open_files: open_files.clone(),
            seen: None,
            format: Format::Text,
            damage: None,
            changed: Instant::now(),
            drained: None,
        }
    }

    /// After [`Change::Replaced`]: starts over with the new text, and returns position and group of the old one.
    pub(super) fn restart(&mut self) -> (Position, usize) {
        let fresh = Position {
            inode: self.id.inode,
            device: Some(self.id.device),
            path: self.position.path.clone(),
            is_rotated: self.name != Name::Listed,
            length: Some(0),
            ..Position::default()
        };
        (self.stage, self.seen, self.drained, self.damage) = (Stage::New, None, None, None);
        let old = std::mem::replace(&mut self.position, fresh);
        match self.former.take() {
            Some((path, group)) => (Position { path, ..old }, group),
            None => (old, self.group),
        }
    }

    pub(super) fn content(&mut self) -> io::Result<&mut Content> {
        if self.content.is_none() {
            let file = File::open(&self.path)?;
            if FileId::of(&file.metadata()?) != self.id {
                return Err(io::Error::new(io::ErrorKind::NotFound, "another file now has its name"));
            }
            let content = Content::new(file, &self.open_files)?;
            self.format = content.format;
            self.content = Some(content);
        }
        Ok(self.content.as_mut().expect("it was opened"))
    }

    pub(super) fn is_open(&self) -> bool {
        self.content.is_some()
    }

    pub(super) fn close(&mut self) {
        self.content = None;
    }

    /// Closes the file if too many are open, unless it could not be opened again.
    pub(super) fn respect_limit(&mut self) {
        if self.name != Name::Unknown && self.open_files.is_exceeded() {
            self.close();
        }
    }

    /// Whether only this process still has the file.
    pub(super) fn is_deleted(&self) -> bool {
        let metadata = self.content.as_ref().map(Content::metadata);
        metadata.is_some_and(|metadata| metadata.is_ok_and(|metadata| metadata.nlink() == 0))
    }

    /// Whether the position describes the file as it is in `metadata`.
    pub(super) fn has_seen(&self, metadata: &Metadata) -> bool {
        self.seen.is_some() && self.seen == metadata.modified().ok().map(|modified| (metadata.len(), modified))
    }

    pub(super) fn is_observed(&self) -> bool {
        self.seen.is_some()
    }

    pub(super) fn modified(&self) -> Option<SystemTime> {
        self.seen.map(|(_, modified)| modified)
    }

    /// Brings length and fingerprint up to date. A gzip file that is younger than `gzip_age` is left for later, because measuring it is expensive.
    pub(super) fn observe(&mut self, gzip_age: Duration) -> io::Result<Change> {
        let metadata = self.content()?.metadata()?;
        if self.has_seen(&metadata) {
            return Ok(Change::None);
        }
        let (size, modified) = (metadata.len(), metadata.modified()?);
        let (content, position) = (self.content.as_mut().expect("it was opened"), &mut self.position);
        content.refresh()?;
        self.format = content.format;
        let is_gzip = content.format == Format::Gzip;
        if is_gzip && modified.elapsed().is_ok_and(|age| age < gzip_age) {
            return Ok(Change::None);
        }
        let (length, fingerprint) = if is_gzip && position.is_ignored {
            (0, Fingerprint::of_head(content)?)
        } else {
            let length = content.length(size)?;
            (length, Fingerprint::of(content, length)?)
        };
        // Checked last, so that the new fingerprint is known to be of the same text.
        let is_same = match position.fingerprint {
            known if is_gzip && position.is_ignored => known.matches_head(content)?,
            known if known.is_empty() && content.format == Format::Text => length >= position.length.unwrap_or(0).max(position.offset),
            known => length >= position.offset && known.matches(content)?,
        };
        if !is_same {
            return Ok(Change::Replaced);
        }
        self.damage = content.damage.clone();
        content.release_memory();
        (position.length, position.fingerprint) = (Some(length), fingerprint);
        if length > 0 {
            position.text_since_ms.get_or_insert(epoch_ms(modified));
        }
        position.gzip_size = (is_gzip && !position.is_ignored).then_some(size);
        (self.seen, self.changed, self.drained) = (Some((size, modified)), Instant::now(), None);
        if self.stage != Stage::Followed {
            self.stage = Stage::New;
        }
        Ok(Change::Grown)
    }

    /// Observes a new file at once and completely, even if it was going to be ignored.
    pub(super) fn measure(&mut self) -> io::Result<Change> {
        let is_ignored = std::mem::take(&mut self.position.is_ignored);
        if is_ignored {
            self.seen = None;
        }
        let change = self.observe(Duration::ZERO);
        self.position.is_ignored = is_ignored;
        change
    }

    /// Continues from `known`, if that is the position of this very file.
    pub(super) fn resume(&mut self, known: &Position) -> io::Result<bool> {
        let is_same_name = known.path == self.path;
        let is_plausible = is_same_name || known.device == self.position.device || names::suggests_copy(&self.path, &known.path);
        if known.length.is_some() && known.fingerprint.is_empty() && known.offset == 0 {
            // It was empty or unreadable. There is nothing to continue, and no proof that it is not a copy of something else.
            let is_same = is_plausible && self.position.length >= known.length;
            self.position.is_ignored |= is_same && known.is_ignored;
            return Ok(is_same);
        }
        let metadata = self.content()?.metadata()?;
        if known.length.is_none() && self.format != Format::Text {
            // Flume and version 0.2.0 have counted its compressed bytes. Its lines were delivered before it was compressed.
            let is_same = is_same_name || names::of(&known.path).ends_with(".gz");
            self.position.is_ignored |= is_same;
            return Ok(is_same);
        }
        let is_same = if self.format == Format::Gzip {
            let is_unchanged = known.gzip_size == Some(metadata.len());
            let is_same = (is_unchanged || known.is_ignored) && known.fingerprint.matches_head(self.content()?)?;
            if is_same {
                self.seen = Some((metadata.len(), metadata.modified()?));
            }
            self.content()?.release_memory();
            is_same || known.gzip_size.is_some() && !known.fingerprint.is_empty() && known.fingerprint.matches(self.content()?)?
        } else if known.fingerprint.is_empty() {
            is_plausible && metadata.len() >= known.offset + known.unread()
        } else {
            metadata.len() >= known.offset && known.fingerprint.matches(self.content()?)?
        };
        if !is_same {
            return Ok(false);
        }
        if self.format != Format::Gzip {
            self.seen = None;
        }
        self.take_over(known);
        if let (Some(ids), Format::Text) = (&mut self.position.ids, self.format) {
            ids.seal(metadata.len());
        }
        (self.position.length, self.position.fingerprint) = (known.length, known.fingerprint);
        (self.position.offset, self.position.gzip_size) = (known.offset, known.gzip_size);
        self.position.text_since_ms = known.text_since_ms.filter(|_| is_same_name);
        Ok(true)
    }

    /// Continues from the position of the file that this is a copy of.
    pub(super) fn take_over(&mut self, known: &Position) {
        self.position.offset = known.offset.min(self.position.length.unwrap_or(0));
        self.position.ids.clone_from(&known.ids);
        self.position.is_ignored = known.is_ignored;
        if self.name != Name::Listed {
            self.position.path.clone_from(&known.path);
        }
        (self.stage, self.drained) = (Stage::Followed, None);
    }

    /// Whether a read on this assumption may find events.
    pub(super) fn may_have_events(&self, writer: Writer) -> bool {
        self.stage == Stage::Followed && self.position.unread() > 0 && self.drained < Some(writer)
    }

    /// The next events. `None` if the text was replaced, as with [`Change::Replaced`].
    pub(super) fn read(&mut self, reader: &mut EventReader, writer: Writer) -> io::Result<Option<FileLines>> {
        let mut offset = self.position.offset;
        let content = self.content()?;
        if offset == 0 {
            offset = content.text_start()?;
        }
        let found = reader.read(content, offset, writer)?;
        // After a truncation, the bytes at this offset belong to another text.
        match self.observe(Duration::ZERO)? {
            Change::Replaced => return Ok(None),
            Change::Grown if writer != Writer::Active => return Ok(Some(FileLines::default())),
            Change::None if found.lines.is_empty() => {
                self.drained = Some(writer);
                self.content()?.release_memory();
                if writer == Writer::Finished {
                    // Passes what is no event, such as a lone byte order mark.
                    self.position.offset = found.end;
                }
            }
            Change::Grown | Change::None => {}
        }
        Ok(Some(found))
    }

    /// The channels have all up to there. This may be a copy that ends earlier.
    pub(super) fn commit(&mut self, offset: u64) {
        self.position.offset = offset.min(self.position.length.unwrap_or(offset));
    }

    /// Notes where a look has found the file.
    pub(super) fn found(&mut self, path: &Path, name: Name, group: usize) {
        if self.path != path {
            tracing::info!("{} is now {}", self.path.display(), path.display());
            (self.path, self.position.text_since_ms) = (path.to_owned(), None);
        }
        (self.name, self.former) = (name, None);
        if name == Name::Listed && self.position.path != path {
            self.former = Some((std::mem::replace(&mut self.position.path, path.to_owned()), self.group));
            self.group = group;
        }
    }

    /// What metrics call it. Another file may have the name that it has lost.
    pub(super) fn position_key(&self) -> PositionKey {
        let (name, inode) = (self.position.path.display(), self.id.inode);
        let path = match self.name {
            Name::Listed if self.format == Format::Text => name.to_string(),
            _ => format!("{name} (inode {inode})"),
        };
        PositionKey::File { path, inode }
    }
}
