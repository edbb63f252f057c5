//! The file that is being read, and those that may still grow.
//!
//! A file is complete when nobody has written to it for a moment and no process has it open for writing. One whose writer has stalled is put
//! aside, so that it does not hold up the others. Not every writer can be seen, so completed files stay open for a while, and what is appended
//! to them is still read.
//!
//! The last 128 completed files stay open for ten minutes. A late append may split a line.

use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::current::Current;
use super::listing::Listing;
use super::writers::Writers;
use crate::counters::SourceCounters;
use crate::event::Event;
use crate::id_tag::Digest;
use crate::limits::FOLDER_LISTED_EVERY;
use crate::loss::Losses;
use crate::pattern::Pattern;
use crate::sources::file_events::{EventReader, Writer};
use crate::sources::file_lines::InvalidLines;
use crate::sources::line_ids::LineIds;

/// Files with a stalled writer that are put aside. A further one holds up the files behind it.
const STALLED_FILES_MAX: usize = 64;

/// How long a completed file stays open after its last change, how many do, and how much disk space the deleted ones may keep.
const COMPLETED_WATCHED_FOR: Duration = Duration::from_secs(600);
const COMPLETED_FILES_MAX: usize = 128;
const COMPLETED_BYTES_MAX: u64 = 1024 * 1024 * 1024;

/// How often those files are looked at while others wait, and the folder while a batch waits for the channels.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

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
    pub(super) path_header: Option<String>,
    pub(super) name_header: Option<String>,
    pub(super) id_header: Option<String>,
    /// A file that nobody has written to for so long is whole.
    pub(super) whole_after: Duration,
}

impl Choices {
    pub(super) fn mark(&self, path: &Path) -> PathBuf {
        let mut name = path.strip_prefix(&self.folder).unwrap_or(path).as_os_str().to_owned();
        name.push(&self.suffix);
        self.trackers.join(name)
    }
}

pub(super) struct Spool {
    pub(super) choices: Choices,
    pub(super) losses: Losses,
    pub(super) writers: Writers,
    reader: EventReader,
    current: Option<Current>,
    stalled: VecDeque<Current>,
    /// The oldest first.
    completed: VecDeque<Current>,
    /// When none of those had changed.
    watched_at: Instant,
    listing: Listing,
}

/// Lines of the current file, or all of it.
pub(super) struct Batch {
    parts: Vec<(u64, Bytes)>,
    invalid: InvalidLines,
    headers: BTreeMap<String, String>,
    /// A header, and the source of its values.
    id: Option<(String, LineIds)>,
    /// Where the next ones begin.
    pub(super) end: u64,
}

impl Batch {
    pub(super) fn events(&self) -> Vec<Event> {
        let mut digest = Digest::default();
        let event = |(offset, body): &(u64, Bytes)| {
            let mut headers = self.headers.clone();
            if let Some((name, ids)) = &self.id {
                headers.insert(name.clone(), ids.of(*offset, body, &mut digest));
            }
            self.invalid.mark(*offset, &mut headers);
            let body = body.clone();
            Event { headers, body }
        };
        self.parts.iter().map(event).collect()
    }
}

impl Spool {
    pub(super) fn new(choices: Choices, reader: EventReader) -> Spool {
        Spool {
            choices,
            losses: Losses::default(),
            writers: Writers::default(),
            reader,
            current: None,
            stalled: VecDeque::new(),
            completed: VecDeque::new(),
            watched_at: Instant::now(),
            listing: Listing::default(),
        }
    }

    /// The next events; none if no file is left, or the current one is still being written.
    pub(super) fn next(&mut self) -> io::Result<Option<Batch>> {
        loop {
            let Some(current) = &mut self.current else {
                if self.resume()? || self.begin()? {
                    continue;
                }
                return Ok(None);
            };
            // Asked before it is read: what is written in between is read, too.
            let silence = current.silence(&self.losses)?;
            let is_silent = silence >= self.choices.whole_after;
            let writer = if is_silent && !self.writers.has_open(&current.path, &current.file.metadata()?) {
                Writer::Finished
            } else if self.reader.is_idle(silence) {
                Writer::Idle
            } else {
                Writer::Active
            };
            if let Some(batch) = self.read(writer)? {
                return Ok(Some(batch));
            }
            if writer == Writer::Finished {
                self.finish()?;
            } else if is_silent && self.stalled.len() < STALLED_FILES_MAX {
                self.put_aside()?;
            } else {
                self.log_delay();
                return Ok(None);
            }
        }
    }

    /// Opens the next file. Says whether there was one in the list.
    fn begin(&mut self) -> io::Result<bool> {
        if self.listing.waiting.is_empty() || self.listing.at.is_none_or(|at| at.elapsed() >= FOLDER_LISTED_EVERY) {
            self.list()?;
        }
        let Some(listed) = self.listing.waiting.pop_front() else {
            return Ok(false);
        };
        match Current::open(listed.path.clone(), &self.choices.trackers)? {
            Some(current) => {
                // Known before the first event is: after a crash the same lines get the same ids.
                current.save()?;
                if current.inode != listed.inode() {
                    self.listing.absent.push(listed);
                }
                self.current = Some(current);
            }
            None => self.listing.absent.push(listed),
        }
        Ok(true)
    }

    fn list(&mut self) -> io::Result<()> {
        let begun = self.current.iter().chain(&self.stalled).map(|file| file.inode).collect();
        self.listing.refresh(&self.choices, &begun, &self.losses)
    }

    /// Goes on with a stalled file whose writer has written or ended, or with a completed one that has grown. Says whether there is one.
    fn resume(&mut self) -> io::Result<bool> {
        if !self.listing.waiting.is_empty() && self.watched_at.elapsed() < WATCH_INTERVAL {
            return Ok(false);
        }
        for (index, file) in self.stalled.iter().enumerate() {
            let metadata = file.file.metadata()?;
            if file.has_changed(&metadata)? || !self.writers.has_open(&file.path, &metadata) {
                self.current = self.stalled.remove(index);
                return Ok(true);
            }
        }
        let has_grown = |file: &Current| file.file.metadata().is_ok_and(|metadata| metadata.len() > file.length());
        if let Some(mut file) = self
            .completed
            .iter()
            .position(has_grown)
            .and_then(|index| self.completed.remove(index))
        {
            tracing::warn!(
                "{} has grown after it was completed, and the rest is read. Move complete files into the directory, or raise idleTimeout",
                file.path.display()
            );
            file.silence(&self.losses)?;
            self.current.insert(file).save()?;
            return Ok(true);
        }
        self.watched_at = Instant::now();
        self.close_completed();
        Ok(false)
    }

    fn close_completed(&mut self) {
        let mut bytes: u64 = self.completed.iter().map(Current::length).sum();
        while let Some(oldest) = self.completed.front() {
            let keeps_space = self.choices.ending == Ending::Delete && bytes > COMPLETED_BYTES_MAX && self.completed.len() > 1;
            let is_old = oldest.completed_at.is_some_and(|at| at.elapsed() >= COMPLETED_WATCHED_FOR);
            if !is_old && !keeps_space && self.completed.len() <= COMPLETED_FILES_MAX {
                break;
            }
            if oldest.file.metadata().is_ok_and(|metadata| metadata.len() > oldest.length()) {
                break;
            }
            bytes -= oldest.length();
            self.completed.pop_front();
        }
    }

    fn put_aside(&mut self) -> io::Result<()> {
        let Some(current) = &mut self.current else { return Ok(()) };
        current.put_aside()?;
        if !std::mem::replace(&mut current.is_delay_logged, true) {
            tracing::info!(
                "{} is still open for writing: it is completed when it is closed",
                current.path.display()
            );
        }
        self.stalled.extend(self.current.take());
        Ok(())
    }

    /// Once, if the current file is written to for long.
    fn log_delay(&mut self) {
        let is_long = self.listing.at.is_some_and(|at| at.elapsed() >= FOLDER_LISTED_EVERY);
        if let Some(current) = &mut self.current
            && is_long
            && !current.is_delay_logged
        {
            current.is_delay_logged = true;
            tracing::info!("{} is still being written: later files wait for it", current.path.display());
        }
    }

    /// While a batch waits for the channels: notices files that are removed unread. Errors are left to [`Spool::next`].
    pub(super) fn watch(&mut self) {
        let _ = self.list();
    }

    pub(super) fn until_next_watch(&self) -> Duration {
        WATCH_INTERVAL.max(20 * self.listing.took)
    }

    /// The channels have the current file up to there.
    pub(super) fn commit(&mut self, end: u64) {
        if let Some(current) = &mut self.current {
            current.offset = end;
        }
    }

    pub(super) fn show(&self, counters: &SourceCounters) {
        counters
            .positions
            .replace(self.current.iter().chain(&self.stalled).map(Current::position));
        counters.waiting_files.set(self.listing.waiting.len() as u64);
    }

    /// Writes down how far the current file has been read.
    pub(super) fn save(&self) -> io::Result<()> {
        self.current.as_ref().map_or(Ok(()), Current::save)
    }

    /// Ends the source. What is unread in files that the next start will not find is lost now.
    pub(super) fn stop(mut self) -> io::Result<()> {
        if !self.listing.waiting.is_empty() || !self.listing.absent.is_empty() {
            self.watch();
        }
        let saved = self.save();
        for mut file in self.current.into_iter().chain(self.stalled).chain(self.completed) {
            let is_deleted = file.file.metadata().is_ok_and(|metadata| metadata.nlink() == 0);
            if (is_deleted || file.completed_at.is_some()) && file.silence(&self.losses).is_ok() {
                let reason = match file.completed_at {
                    Some(_) => "the file has grown after it was completed, and the source is stopping",
                    None => "the file was deleted before it was read, and the source is stopping",
                };
                file.record_unread(&self.losses, reason);
                file.forget()?;
            }
        }
        saved
    }

    /// What is there of the current file: of one that is not whole yet, only whole events.
    fn read(&mut self, writer: Writer) -> io::Result<Option<Batch>> {
        let Some(current) = &mut self.current else { return Ok(None) };
        let mut invalid = InvalidLines::default();
        let (parts, end) = match self.choices.unit {
            Unit::Line => {
                let found = self.reader.read(&mut &current.file, current.offset, writer);
                let found = found.map_err(|error| explain(&current.path, &error))?;
                invalid = found.invalid;
                (found.lines, found.end)
            }
            Unit::File { .. } if writer != Writer::Finished => return Ok(None),
            Unit::File { bytes_max } => read_part(&current.file, current.offset, bytes_max)?,
        };
        if parts.is_empty() {
            // Passes what is no event, such as a byte order mark.
            current.offset = end;
            return Ok(None);
        }
        let mut headers = BTreeMap::new();
        if let Some(name) = &self.choices.path_header {
            headers.insert(name.clone(), current.path.to_string_lossy().into_owned());
        }
        if let (Some(name), Some(file)) = (&self.choices.name_header, current.path.file_name()) {
            headers.insert(name.clone(), file.to_string_lossy().into_owned());
        }
        let id = self.choices.id_header.clone().map(|name| (name, current.ids.clone()));
        Ok(Some(Batch {
            parts,
            invalid,
            headers,
            id,
            end,
        }))
    }

    /// The current file has been read to its end. After an error it stays the current one, and is not begun anew.
    fn finish(&mut self) -> io::Result<()> {
        let Some(current) = &mut self.current else { return Ok(()) };
        let path = &current.path;
        let ended = match self.choices.ending {
            // Another file that has got its name is still to be read.
            _ if current.completed_at.is_some() || path.exists() && !current.has_its_name() => Ok(()),
            Ending::Delete => fs::remove_file(path),
            Ending::Rename => fs::rename(path, free_name(path, &self.choices.suffix)),
            Ending::Mark => {
                let mark = self.choices.mark(path);
                mark.parent()
                    .map_or(Ok(()), fs::create_dir_all)
                    .and_then(|()| File::create(mark).map(drop))
            }
        };
        match ended {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(explain(path, &error)),
            // It was renamed, and is read again under its new name if that is in the folder.
            Err(_) if current.file.metadata()?.nlink() > 0 => current.forget()?,
            _ => {
                current.completed_at = Some(Instant::now());
                current.forget()?;
            }
        }
        let is_recent = current.silence(&self.losses).is_ok_and(|silence| silence < COMPLETED_WATCHED_FOR);
        if current.completed_at.is_some() && current.length() > current.offset {
            return current.save();
        }
        self.completed
            .extend(self.current.take().filter(|file| is_recent && file.completed_at.is_some()));
        self.close_completed();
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
