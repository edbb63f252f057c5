//! The folder, and the file that is being read.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::current::{self, Current};
use crate::charset::Charset;
use crate::counters::SourceCounters;
use crate::event::Event;
use crate::limits::FOLDER_LISTED_EVERY;
use crate::pattern::Pattern;
use crate::sources::file_lines::LineReader;

/// What becomes of a file that is done.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    Rename,
    /// An empty file of the same name stands in the folder of trackers.
    Mark,
    Delete,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    Oldest,
    Youngest,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Unit {
    Line,
    File { bytes_max: usize },
}

/// What the user has chosen.
pub(super) struct Choices {
    pub(super) folder: PathBuf,
    pub(super) trackers: PathBuf,
    pub(super) suffix: String,
    pub(super) included: Pattern,
    pub(super) ignored: Pattern,
    pub(super) is_recursive: bool,
    pub(super) ending: Ending,
    pub(super) order: Order,
    pub(super) unit: Unit,
    pub(super) charset: Charset,
    pub(super) path_header: Option<String>,
    pub(super) name_header: Option<String>,
    pub(super) id_header: Option<String>,
    /// A file that nobody has written to for so long is whole.
    pub(super) whole_after: Duration,
}

pub(super) struct Spool {
    pub(super) choices: Choices,
    reader: LineReader,
    current: Option<Current>,
    /// The files that were there, in their order, and when that was.
    listed: VecDeque<PathBuf>,
    listed_at: Option<Instant>,
}

/// Lines of the current file, or all of it.
pub(super) struct Batch {
    parts: Vec<(u64, Bytes)>,
    headers: BTreeMap<String, String>,
    /// A header, and what its value begins with.
    id: Option<(String, String)>,
    charset: Charset,
    /// Where the next ones begin.
    pub(super) end: u64,
}

impl Batch {
    pub(super) fn events(&self) -> Vec<Event> {
        let event = |(offset, body): &(u64, Bytes)| {
            let mut headers = self.headers.clone();
            if let Some((name, token)) = &self.id {
                headers.insert(name.clone(), format!("{token}-{offset}"));
            }
            let body = self.charset.read_text(body.clone());
            Event { headers, body }
        };
        self.parts.iter().map(event).collect()
    }
}

impl Spool {
    pub(super) fn new(choices: Choices, line_bytes_max: usize) -> Spool {
        Spool {
            choices,
            reader: LineReader::new(line_bytes_max),
            current: None,
            listed: VecDeque::new(),
            listed_at: None,
        }
    }

    /// The next events; none if no file is left, or the current one is still being written.
    pub(super) fn next(&mut self) -> io::Result<Option<Batch>> {
        loop {
            let Some(current) = &mut self.current else {
                let Some(path) = self.next_file()? else { return Ok(None) };
                let tracker = self.tracker();
                if let Some(current) = Current::open(path, &tracker)? {
                    // Known before the first event is: after a crash the same lines get the same ids.
                    current.save(&tracker)?;
                    self.current = Some(current);
                }
                continue;
            };
            // Asked before it is read: what is written in between is read, too.
            let is_whole = current.is_whole(self.choices.whole_after)?;
            if let Some(batch) = self.read(is_whole)? {
                return Ok(Some(batch));
            }
            if !is_whole {
                self.tell_delay();
                return Ok(None);
            }
            self.finish()?;
        }
    }

    /// Once, if the current file is written to for long.
    fn tell_delay(&mut self) {
        let is_long = self.listed_at.is_some_and(|at| at.elapsed() >= FOLDER_LISTED_EVERY);
        if let Some(current) = &mut self.current
            && is_long
            && !current.is_delay_told
        {
            current.is_delay_told = true;
            tracing::info!("{} is still being written: the files behind it wait", current.path.display());
        }
    }

    /// The channels have the current file up to there.
    pub(super) fn commit(&mut self, end: u64) {
        if let Some(current) = &mut self.current {
            current.offset = end;
        }
    }

    pub(super) fn show(&self, counters: &SourceCounters) {
        counters.positions.replace(self.current.as_ref().map(Current::position));
        counters.waiting_files.set(self.listed.len() as u64);
    }

    /// Writes down how far the current file has been read.
    pub(super) fn save(&self) -> io::Result<()> {
        self.current.as_ref().map_or(Ok(()), |current| current.save(&self.tracker()))
    }

    fn tracker(&self) -> PathBuf {
        self.choices.trackers.join("position.json")
    }

    /// What is there of the current file: of one that is not whole yet, only whole lines.
    fn read(&mut self, is_whole: bool) -> io::Result<Option<Batch>> {
        let Some(current) = &self.current else { return Ok(None) };
        let (parts, end) = match self.choices.unit {
            Unit::Line => {
                let found = self.reader.read(&current.file, current.offset, is_whole)?;
                (found.lines, found.end)
            }
            Unit::File { .. } if !is_whole => return Ok(None),
            Unit::File { bytes_max } => read_part(&current.file, current.offset, bytes_max)?,
        };
        if parts.is_empty() {
            return Ok(None);
        }
        let mut headers = BTreeMap::new();
        if let Some(name) = &self.choices.path_header {
            headers.insert(name.clone(), current.path.to_string_lossy().into_owned());
        }
        if let (Some(name), Some(file)) = (&self.choices.name_header, current.path.file_name()) {
            headers.insert(name.clone(), file.to_string_lossy().into_owned());
        }
        let id = self.choices.id_header.clone().map(|name| (name, current.token.clone()));
        Ok(Some(Batch {
            parts,
            headers,
            id,
            charset: if self.choices.unit == Unit::Line {
                self.choices.charset
            } else {
                Charset::UTF_8
            },
            end,
        }))
    }

    /// The current file has been read to its end.
    fn finish(&mut self) -> io::Result<()> {
        let Some(current) = self.current.take() else { return Ok(()) };
        let path = &current.path;
        let ended = match self.choices.ending {
            Ending::Delete => fs::remove_file(path),
            Ending::Rename => fs::rename(path, free_name(path, &self.choices.suffix)),
            Ending::Mark => {
                let mark = self.mark(path);
                mark.parent()
                    .map_or(Ok(()), fs::create_dir_all)
                    .and_then(|()| File::create(mark).map(drop))
            }
        };
        match ended {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                let error = explain(path, &error);
                // Read to its end, and not begun anew.
                self.current = Some(current);
                Err(error)
            }
            _ => self.forget(),
        }
    }

    /// The tracker goes with its file: the next one may get the same name and inode.
    fn forget(&self) -> io::Result<()> {
        let tracker = self.tracker();
        match fs::remove_file(&tracker) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(explain(&tracker, &error)),
            _ => Ok(()),
        }
    }

    fn mark(&self, path: &Path) -> PathBuf {
        let mut name = path.strip_prefix(&self.choices.folder).unwrap_or(path).as_os_str().to_owned();
        name.push(&self.choices.suffix);
        self.choices.trackers.join(name)
    }

    fn next_file(&mut self) -> io::Result<Option<PathBuf>> {
        let is_old = self.listed_at.is_none_or(|at| at.elapsed() >= FOLDER_LISTED_EVERY);
        if self.listed.is_empty() || is_old {
            let mut found = Vec::new();
            self.list(&self.choices.folder, &mut found)
                .map_err(|error| explain(&self.choices.folder, &error))?;
            found.sort();
            if self.choices.order == Order::Youngest {
                found.sort_by_key(|(modified, _)| Reverse(*modified));
            }
            // The one that was left in the middle comes first.
            if let Some(left) = current::left(&self.tracker()) {
                found.sort_by_key(|(_, path)| *path != left);
            }
            self.listed = found.into_iter().map(|(_, path)| path).collect();
            self.listed_at = Some(Instant::now());
        }
        Ok(self.listed.pop_front())
    }

    /// The files that are to be read, with the time of their last change.
    fn list(&self, folder: &Path, found: &mut Vec<(i64, PathBuf)>) -> io::Result<()> {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let (path, name) = (entry.path(), entry.file_name());
            let name = name.to_string_lossy();
            let Ok(metadata) = fs::metadata(&path) else { continue };
            if name.starts_with('.') || self.choices.ignored.is_match(&name, "the file is ignored") != Ok(false) {
                continue;
            }
            if metadata.is_dir() && self.choices.is_recursive {
                self.list(&path, found)?;
            }
            let is_done = name.ends_with(&self.choices.suffix) || self.choices.ending == Ending::Mark && self.mark(&path).exists();
            if metadata.is_file() && !is_done && self.choices.included.is_match(&name, "the file is ignored") == Ok(true) {
                found.push((metadata.mtime(), path));
            }
        }
        Ok(())
    }
}

/// The file's name with the suffix; with a number in between if another file of this name was read before.
fn free_name(path: &Path, suffix: &str) -> PathBuf {
    let named = |number: Option<u32>| {
        let mut name = path.as_os_str().to_owned();
        if let Some(number) = number {
            name.push(format!(".{number}"));
        }
        name.push(suffix);
        PathBuf::from(name)
    };
    let numbers = std::iter::once(None).chain((1..).map(Some));
    let mut free = numbers.map(named).skip_while(|name| name.exists());
    free.next().expect("numbers do not end")
}

fn read_part(file: &File, offset: u64, bytes_max: usize) -> io::Result<(Vec<(u64, Bytes)>, u64)> {
    use std::io::{Read, Seek, SeekFrom};
    let mut file = file;
    file.seek(SeekFrom::Start(offset))?;
    let mut part = Vec::new();
    file.take(bytes_max as u64).read_to_end(&mut part)?;
    let end = offset + part.len() as u64;
    let parts = if part.is_empty() { Vec::new() } else { vec![(offset, part.into())] };
    Ok((parts, end))
}

pub(super) fn explain(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
