//! All files that are followed: which there are, which is read next, and how far each has come.
//!
//! A file is known by its inode and by how it begins, not by its name: one that is renamed goes on where it was, and another one under its old
//! name begins at its start. A file that has no name of its group any more is read on until it rests. One whose folder cannot be read is not gone.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use uuid::Uuid;

use super::group::Group;
use super::positions::{self, Position, Positions};
use super::tailed::{FileId, Tailed};
use crate::event::Event;
use crate::positions as shown;
use crate::sources::file_lines::{FileLines, LineReader};

const CANNOT_BE_READ: &str = "the file cannot be read";

/// What the user has chosen.
pub(super) struct Choices {
    pub(super) position_file: PathBuf,
    pub(super) skip_to_end: bool,
    pub(super) idle_timeout: Duration,
    pub(super) always_list: bool,
    /// Batches in a row from one file, while others wait.
    pub(super) batches_max: u64,
    pub(super) file_header: Option<String>,
    pub(super) offset_header: Option<String>,
    pub(super) id_header: Option<String>,
}

pub(super) struct Tail {
    choices: Choices,
    groups: Vec<Group>,
    files: BTreeMap<FileId, Tailed>,
    /// Of files that are not found now: those that the last run has read, and those that were closed when they lost their name or their folder.
    saved: Positions,
    waiting: VecDeque<FileId>,
    batches_in_a_row: u64,
    reader: LineReader,
    has_looked: bool,
    has_news: bool,
    /// What was wrong the last time, by file.
    troubles: HashMap<PathBuf, String>,
    shown: Arc<shown::Positions>,
}

/// Lines of one file that follow each other.
pub(super) struct Batch {
    lines: Vec<(u64, Bytes)>,
    headers: BTreeMap<String, String>,
    offset_header: Option<String>,
    /// A header, and what its value begins with.
    id: Option<(String, String)>,
    file: FileId,
    end: u64,
}

impl Batch {
    pub(super) fn events(&self) -> Vec<Event> {
        let event = |(offset, body): &(u64, Bytes)| {
            let mut headers = self.headers.clone();
            if let Some(name) = &self.offset_header {
                headers.insert(name.clone(), offset.to_string());
            }
            if let Some((name, token)) = &self.id {
                headers.insert(name.clone(), format!("{token}-{offset}"));
            }
            Event {
                headers,
                body: body.clone(),
            }
        };
        self.lines.iter().map(event).collect()
    }

    /// The file, and how far it is read when the channels have the events.
    pub(super) fn place(&self) -> (FileId, u64) {
        (self.file, self.end)
    }
}

impl Tail {
    pub(super) fn new(choices: Choices, groups: Vec<Group>, shown: Arc<shown::Positions>) -> io::Result<Tail> {
        let explain = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", choices.position_file.display()));
        let saved = positions::load(&choices.position_file).map_err(explain)?;
        Ok(Tail {
            choices,
            groups,
            files: BTreeMap::new(),
            saved,
            waiting: VecDeque::new(),
            batches_in_a_row: 0,
            reader: LineReader::new(usize::MAX),
            has_looked: false,
            has_news: false,
            troubles: HashMap::new(),
            shown,
        })
    }

    /// Looks which files there are, and which have something to read: the one that was changed longest ago comes first.
    fn look(&mut self) {
        let mut ready = Vec::new();
        self.files.values_mut().for_each(|file| file.is_listed = false);
        for index in 0..self.groups.len() {
            let Some(paths) = self.groups[index].files(self.choices.always_list).map(<[_]>::to_vec) else {
                continue;
            };
            for path in paths {
                // Gone since the folder was read.
                let Ok(metadata) = fs::metadata(&path) else { continue };
                if !metadata.is_file() {
                    continue;
                }
                let id = FileId::of(&metadata);
                let found = match self.files.get_mut(&id) {
                    // In two groups, or under two names.
                    Some(file) if file.is_listed => continue,
                    Some(file) => file.look(&path, &metadata),
                    None => self.begin(id, &path, &metadata, index).map(|()| true),
                };
                if matches!(found, Ok(true)) {
                    ready.push(id);
                }
                self.complain(&path, CANNOT_BE_READ, found.err());
            }
        }
        self.look_at_unlisted(&mut ready);
        self.look_for_saved(&mut ready);
        ready.sort_by_key(|id| (self.files[id].modified, self.files[id].position.path.clone()));
        self.waiting = ready.into();
        self.has_looked = true;
        self.shown.replace(self.files.values().map(|file| {
            let (at, end) = (file.position.offset, file.length);
            (file.place(), shown::Position { at, end })
        }));
    }

    fn begin(&mut self, id: FileId, path: &Path, metadata: &fs::Metadata, group: usize) -> io::Result<()> {
        let mut file = Tailed::new(path.to_owned(), metadata, group)?;
        let resumed = match self.saved.get_mut(&id.inode) {
            Some(saved) => file.resume(saved, metadata.len())?,
            None => None,
        };
        if resumed.is_none() && self.choices.skip_to_end && !self.has_looked {
            file.open()?;
            file.commit(metadata.len());
        }
        self.has_news = true;
        self.files.insert(id, file);
        Ok(())
    }

    /// Files that were renamed or deleted are read until they rest.
    fn look_at_unlisted(&mut self, ready: &mut Vec<FileId>) {
        let mut closed = Vec::new();
        for (id, file) in self.files.iter_mut().filter(|(_, file)| !file.is_listed) {
            match file.look_at_unlisted() {
                Ok(Some(true)) => ready.push(*id),
                Ok(Some(false)) => {}
                // Nobody wrote to it; perhaps somebody did before it got its new name.
                Ok(None) | Err(_) => closed.push(*id),
            }
        }
        for id in closed {
            self.put_aside(id);
        }
    }

    fn put_aside(&mut self, id: FileId) {
        if let Some(file) = self.files.remove(&id) {
            self.saved.entry(id.inode).or_default().push(file.position);
        }
    }

    /// Files that have got other names while nobody looked are read to their end, too. Their folder is listed once for all of them.
    fn look_for_saved(&mut self, ready: &mut Vec<FileId>) {
        let mut missed: BTreeMap<usize, Positions> = BTreeMap::new();
        for position in std::mem::take(&mut self.saved).into_values().flatten() {
            // What no group has is not to be followed any more.
            if let Some(group) = self.groups.iter().position(|group| group.has(&position.path)) {
                let positions = missed.entry(group).or_default();
                positions.entry(position.inode).or_default().push(position);
            }
        }
        for (group, mut positions) in missed {
            if !self.groups[group].is_away() {
                let error = self.find(group, &mut positions, ready).err();
                let (is_done, folder) = (error.is_none(), self.groups[group].folder().to_owned());
                self.complain(&folder, "files that were renamed cannot be looked for", error);
                self.has_news |= is_done;
                if is_done {
                    continue;
                }
            }
            // They may be back with their folder.
            for position in positions.into_values().flatten() {
                self.saved.entry(position.inode).or_default().push(position);
            }
        }
    }

    /// Takes up the files of these positions that are still in the folder. After an error some may be missing.
    fn find(&mut self, group: usize, positions: &mut Positions, ready: &mut Vec<FileId>) -> io::Result<()> {
        let mut outcome = Ok(());
        for entry in fs::read_dir(self.groups[group].folder())? {
            let entry = entry?;
            // Others may go meanwhile.
            let Ok(metadata) = entry.metadata() else { continue };
            let id = FileId::of(&metadata);
            let Some(saved) = positions.get_mut(&id.inode).filter(|_| metadata.is_file()) else {
                continue;
            };
            if self.files.contains_key(&id) {
                continue;
            }
            match renamed(entry.path(), &metadata, group, saved) {
                Ok(Some(file)) => {
                    self.files.insert(id, file);
                    self.has_news = true;
                    ready.push(id);
                }
                Ok(None) => {}
                Err(error) => outcome = Err(error),
            }
        }
        outcome
    }

    /// The next events. When all is read, it looks for more, and writes down how far it has come.
    pub(super) fn next_after_look(&mut self) -> Option<Batch> {
        let next = self.next();
        if next.is_some() {
            return next;
        }
        self.save();
        self.look();
        self.next()
    }

    /// The next events; none if all is read.
    fn next(&mut self) -> Option<Batch> {
        while let Some(id) = self.waiting.front().copied() {
            let Some(file) = self.files.get_mut(&id) else {
                self.waiting.pop_front();
                continue;
            };
            let path = file.position.path.clone();
            let (batch, error) = match file.read(&mut self.reader, false) {
                Ok(batch) => (batch, None),
                Err(error) => (FileLines::default(), Some(error)),
            };
            self.complain(&path, CANNOT_BE_READ, error);
            if batch.lines.is_empty() {
                self.waiting.pop_front();
                self.batches_in_a_row = 0;
                continue;
            }
            self.batches_in_a_row += 1;
            if self.batches_in_a_row >= self.choices.batches_max {
                self.waiting.rotate_left(1);
                self.batches_in_a_row = 0;
            }
            return Some(self.batch(id, batch.lines, batch.end));
        }
        self.next_rest()
    }

    /// Files that nobody writes to any more are closed. A last line without an end is whole then.
    fn next_rest(&mut self) -> Option<Batch> {
        loop {
            let idle_timeout = self.choices.idle_timeout;
            let mut open = self.files.iter_mut().filter(|(_, file)| file.file.is_some());
            let (id, file) = open.find(|(_, file)| file.is_idle(idle_timeout))?;
            let id = *id;
            let rest = file.read(&mut self.reader, true).unwrap_or_default();
            if !rest.lines.is_empty() {
                return Some(self.batch(id, rest.lines, rest.end));
            }
            if file.is_listed {
                file.file = None;
            } else if self.groups[file.group].is_away() {
                self.put_aside(id);
            } else {
                self.files.remove(&id);
                self.has_news = true;
            }
        }
    }

    fn batch(&mut self, id: FileId, lines: Vec<(u64, Bytes)>, end: u64) -> Batch {
        let file = self.files.get_mut(&id).expect("it was read");
        let mut headers = self.groups[file.group].headers.clone();
        if let Some(name) = &self.choices.file_header {
            headers.insert(name.clone(), file.position.path.to_string_lossy().into_owned());
        }
        let is_new = self.choices.id_header.is_some() && file.position.token.is_none();
        if is_new {
            file.position.token = Some(Uuid::new_v4().simple().to_string());
        }
        let token = file.position.token.clone();
        if is_new {
            // Known before its first event is: after a crash the same lines get the same ids.
            self.has_news = true;
            self.save();
        }
        Batch {
            lines,
            headers,
            offset_header: self.choices.offset_header.clone(),
            id: self.choices.id_header.clone().zip(token),
            file: id,
            end,
        }
    }

    /// The channels have the batch.
    pub(super) fn commit(&mut self, file: FileId, end: u64) {
        if let Some(file) = self.files.get_mut(&file) {
            file.commit(end);
            self.shown.advance(file.place(), end);
        }
        self.has_news = true;
    }

    /// Writes the positions if they have changed.
    pub(super) fn save(&mut self) {
        if !self.has_news {
            return;
        }
        let missed = self.saved.values().flatten();
        let known = self.files.values().map(|file| &file.position);
        let saved = positions::save(&self.choices.position_file, known.chain(missed));
        self.has_news = saved.is_err();
        let path = self.choices.position_file.clone();
        self.complain(
            &path,
            "the positions cannot be written, so that lines may come twice after a crash",
            saved.err(),
        );
    }

    /// Says each trouble once, until it is over or another one.
    fn complain(&mut self, path: &Path, what: &str, error: Option<io::Error>) {
        match error.map(|error| error.to_string()) {
            Some(error) if self.troubles.get(path) != Some(&error) => {
                tracing::warn!("{}: {what}: {error}", path.display());
                self.troubles.insert(path.to_owned(), error);
            }
            Some(_) => {}
            None => {
                self.troubles.remove(path);
            }
        }
    }
}

/// The file, if it is that of one of the positions. Its events, and the next start, know it by the name that it had in its group.
fn renamed(path: PathBuf, metadata: &fs::Metadata, group: usize, saved: &mut Vec<Position>) -> io::Result<Option<Tailed>> {
    let mut file = Tailed::new(path, metadata, group)?;
    file.open()?;
    let Some(name) = file.resume(saved, metadata.len())? else {
        return Ok(None);
    };
    file.position.path = name;
    file.is_listed = false;
    Ok(Some(file))
}
