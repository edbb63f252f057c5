//! All files that are followed: which there are, which is read next, and how far each has come.
//!
//! A file is known by its inode and its fingerprint, not by its name: one that is renamed goes on where it was, and another one under its old
//! name begins at its start. Rotated files of a followed name are tracked, too, even if the pattern does not match them, so that a file that
//! was created and rotated between two looks is read. [`scan`] keeps this up to date, also while a batch waits for the channels. A text whose
//! file is gone or truncated is [`missing`] until a copy is found or its loss is recorded.

mod copies;
mod later;
mod missing;
mod neighbors;
mod scan;
mod strays;

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;

use super::content::{Format, OpenFiles};
use super::group::Group;
use super::names;
use super::position_file::{Location, PositionFile};
use super::tailed::{Name, Serial, Stage, Tailed};
use crate::event::Event;
use crate::id_tag::Digest;
use crate::loss::{Loss, Losses};
use crate::positions as shown;
use crate::sources::file_events::{EventReader, Writer};
use crate::sources::file_lines::{FileLines, InvalidLines};
use crate::sources::line_ids::LineIds;
use later::Interrupted;
use missing::{Cause, Missing};

const CANNOT_BE_READ: &str = "the file cannot be read";

/// What the user has chosen.
pub(super) struct Choices {
    pub(super) position_file: Location,
    pub(super) skip_to_end: bool,
    pub(super) idle_timeout: Duration,
    pub(super) always_list: bool,
    /// Batches in a row from one file, while others wait.
    pub(super) batches_max: u64,
    pub(super) file_header: Option<String>,
    pub(super) offset_header: Option<String>,
    pub(super) id_header: Option<String>,
    pub(super) save_interval: Duration,
    /// How long a copy that the pattern matches waits for its original to be truncated, before it is read as a file of its own.
    pub(super) copy_wait: Duration,
    /// A gzip file that was written to within this time is probably incomplete.
    pub(super) gzip_wait: Duration,
    /// How long a salt of the line ids is used for new text.
    pub(super) salt_lifetime: Duration,
    /// The longest time between two looks while there is something to read, or a batch waits for the channels.
    pub(super) scan_interval: Duration,
}

pub(super) struct Shared {
    pub(super) positions: Arc<shown::Positions>,
    pub(super) losses: Losses,
    pub(super) open_files: OpenFiles,
}

pub(super) struct Tail {
    pub(super) choices: Choices,
    groups: Vec<Group>,
    shared: Shared,
    position_file: PositionFile,
    files: BTreeMap<Serial, Tailed>,
    missing: BTreeMap<Serial, Missing>,
    next_serial: Serial,
    waiting: VecDeque<Serial>,
    /// The batch that is on its way into the channels: its text, and where it ends.
    in_flight: Option<(Serial, u64)>,
    batches_in_a_row: u64,
    reader: EventReader,
    start: Start,
    /// When the next look is due at the latest. `None` before the first.
    scan_due: Option<Instant>,
    saved_at: Instant,
    /// When the current salts were drawn; `None` once they have expired.
    salted_at: Option<Instant>,
    has_news: bool,
    /// Files have appeared, disappeared or been truncated since the positions were saved.
    has_new_files: bool,
    /// What was wrong the last time, by file.
    errors: HashMap<PathBuf, String>,
}

/// What tells the files that the first look finds from those that appeared while the source was stopped.
struct Start {
    /// When the positions were saved, or else when the source started.
    watched_until: SystemTime,
    /// The names that had positions.
    followed: HashSet<PathBuf>,
    /// The names whose rotated files had positions, too.
    tracked: HashSet<PathBuf>,
    /// Lower serials belong to those positions.
    first_serial: Serial,
    /// The logs whose [`later`] rotations have not been searched for yet.
    interrupted: Vec<Interrupted>,
}

/// Lines of one file that follow each other.
pub(super) struct Batch {
    lines: Vec<(u64, Bytes)>,
    invalid: InvalidLines,
    headers: BTreeMap<String, String>,
    offset_header: Option<String>,
    /// A header, and the source of its values.
    id: Option<(String, LineIds)>,
}

impl Batch {
    pub(super) fn events(&self) -> Vec<Event> {
        let mut digest = Digest::default();
        let event = |(offset, body): &(u64, Bytes)| {
            let mut headers = self.headers.clone();
            if let Some(name) = &self.offset_header {
                headers.insert(name.clone(), offset.to_string());
            }
            if let Some((name, ids)) = &self.id {
                headers.insert(name.clone(), ids.of(*offset, body, &mut digest));
            }
            self.invalid.mark(*offset, &mut headers);
            Event {
                headers,
                body: body.clone(),
            }
        };
        self.lines.iter().map(event).collect()
    }
}

impl Tail {
    pub(super) fn new(choices: Choices, groups: Vec<Group>, reader: EventReader, shared: Shared) -> io::Result<Tail> {
        let (position_file, saved) = PositionFile::open(&choices.position_file, &groups)?;
        let with_length = saved.positions.iter().filter(|position| position.length.is_some());
        let mut start = Start {
            watched_until: saved.at.unwrap_or_else(SystemTime::now),
            followed: saved.positions.iter().map(|position| position.path.clone()).collect(),
            first_serial: saved.positions.len() as Serial,
            tracked: with_length.flat_map(|position| names::family(&position.path)).collect(),
            interrupted: Vec::new(),
        };
        let missing = saved.positions.into_iter().filter_map(|position| {
            let group = groups.iter().position(|group| group.has(&position.path))?;
            Some(Missing::new(position, group, Cause::Restart))
        });
        let missing: BTreeMap<Serial, Missing> = (0..).zip(missing).collect();
        start.interrupted = missing
            .iter()
            .filter_map(|(serial, missing)| missing.interrupted(*serial))
            .collect();
        Ok(Tail {
            choices,
            groups,
            shared,
            position_file,
            files: BTreeMap::new(),
            next_serial: start.first_serial,
            missing,
            waiting: VecDeque::new(),
            in_flight: None,
            batches_in_a_row: 0,
            reader,
            start,
            scan_due: None,
            saved_at: Instant::now(),
            salted_at: None,
            has_news: true,
            has_new_files: true,
            errors: HashMap::new(),
        })
    }

    /// The next events. When all is read, it looks for more, and writes down how far it has come.
    ///
    /// A batch is returned again unless [`Tail::commit`] was called for it.
    pub(super) fn next_after_scan(&mut self) -> Option<Batch> {
        if self.in_flight.take().is_none() {
            self.expire_salts();
        }
        self.save_if_due();
        if self.scan_due.is_some_and(|due| Instant::now() < due) {
            let next = self.next();
            if next.is_some() {
                return next;
            }
            self.save();
        }
        self.scan();
        let next = self.next();
        if next.is_none() {
            self.save();
        }
        next
    }

    pub(super) fn until_next_scan(&self) -> Duration {
        self.scan_due
            .map_or(Duration::ZERO, |due| due.saturating_duration_since(Instant::now()))
    }

    #[cfg(test)]
    pub(super) fn holds_open(&self, inode: u64) -> bool {
        self.files.values().any(|file| file.id.inode == inode && file.is_open())
    }

    /// The next events; none if all is read.
    fn next(&mut self) -> Option<Batch> {
        while let Some(serial) = self.waiting.front().copied() {
            let Some(batch) = self.read(serial, Writer::Active) else {
                self.waiting.pop_front();
                self.batches_in_a_row = 0;
                continue;
            };
            self.batches_in_a_row += 1;
            if self.batches_in_a_row >= self.choices.batches_max {
                self.waiting.rotate_left(1);
                self.batches_in_a_row = 0;
            }
            return Some(batch);
        }
        self.next_rest()
    }

    /// Files that nobody writes to any more are closed. A last line without an end is whole then.
    fn next_rest(&mut self) -> Option<Batch> {
        let resting = self.files.iter().filter_map(|(serial, file)| {
            let silence = file.changed.elapsed();
            if silence >= self.choices.idle_timeout {
                let is_pending = file.is_open() || file.position.is_active || file.may_have_events(Writer::Finished);
                is_pending.then_some((*serial, Writer::Finished))
            } else {
                (self.reader.is_idle(silence) && file.may_have_events(Writer::Idle)).then_some((*serial, Writer::Idle))
            }
        });
        for (serial, writer) in resting.collect::<Vec<_>>() {
            if let Some(batch) = self.read(serial, writer) {
                return Some(batch);
            }
            if writer == Writer::Finished {
                self.rest(serial);
            }
        }
        None
    }

    fn rest(&mut self, serial: Serial) {
        let Some(file) = self.files.get_mut(&serial) else { return };
        if file.position.unread() > 0 && file.is_open() && !matches!(file.stage, Stage::CopyOf(_)) {
            return;
        }
        self.has_news |= std::mem::take(&mut file.position.is_active);
        if let Some(damage) = file
            .damage
            .take()
            .filter(|_| !matches!(file.stage, Stage::CopyOf(_)) && !file.position.is_ignored)
        {
            self.shared.losses.record(Loss {
                events: None,
                bytes: None,
                origin: file.path.display().to_string(),
                reason: format!("the gzip file cannot be read to its end: {damage}"),
            });
        }
        if file.name != Name::Unknown {
            file.close();
        } else if self.groups[file.group].is_away() {
            self.lose_sight_of(serial, Cause::Vanished);
        } else {
            self.lose_sight_of(serial, Cause::Finished);
        }
    }

    fn read(&mut self, serial: Serial, writer: Writer) -> Option<Batch> {
        let file = self.files.get_mut(&serial).filter(|file| file.may_have_events(writer))?;
        let (path, read) = (file.path.clone(), file.read(&mut self.reader, writer));
        match read {
            Ok(Some(found)) if !found.lines.is_empty() => {
                self.errors.remove(&path);
                return Some(self.batch(serial, found));
            }
            Ok(Some(_)) => file.respect_limit(),
            Ok(None) => {
                self.restart(serial);
            }
            Err(error) => self.cannot_read(serial, &error),
        }
        None
    }

    fn batch(&mut self, serial: Serial, found: FileLines) -> Batch {
        let file = self.files.get_mut(&serial).expect("it was read");
        let mut headers = self.groups[file.group].headers.clone();
        if let Some(name) = &self.choices.file_header {
            headers.insert(name.clone(), file.position.path.to_string_lossy().into_owned());
        }
        let needs_ids = self.choices.id_header.is_some() && file.position.ids.as_ref().is_none_or(LineIds::is_sealed);
        self.has_news = true;
        if needs_ids {
            self.salted_at.get_or_insert_with(Instant::now);
            file.position.ids.get_or_insert_with(LineIds::random);
            // All files at once, so that a start costs one write of the positions.
            for Tailed { position, .. } in self.files.values_mut() {
                if let Some(ids) = &mut position.ids {
                    ids.renew(position.offset);
                }
            }
            // Known before its first event is: after a crash the same lines get the same ids.
            self.save();
        }
        self.in_flight = Some((serial, found.end));
        Batch {
            lines: found.lines,
            invalid: found.invalid,
            headers,
            offset_header: self.choices.offset_header.clone(),
            id: self.choices.id_header.clone().zip(self.files[&serial].position.ids.clone()),
        }
    }

    /// The channels have the last batch.
    pub(super) fn commit(&mut self) {
        let Some((serial, end)) = self.in_flight.take() else { return };
        if let Some(file) = self.files.get_mut(&serial) {
            file.commit(end);
            self.shared.positions.advance(file.position_key(), file.position.offset);
            if file.position.unread() == 0 {
                file.respect_limit();
            }
        } else if let Some(missing) = self.missing.get_mut(&serial) {
            missing.position.offset = end;
        }
        self.has_news = true;
    }

    /// Makes the next lines get a new salt. Clones of a running machine share the old one, and may write equal lines at equal offsets.
    fn expire_salts(&mut self) {
        if self.salted_at.take_if(|at| at.elapsed() >= self.choices.salt_lifetime).is_none() {
            return;
        }
        for Tailed { position, .. } in self.files.values_mut().filter(|file| file.format == Format::Text) {
            if let Some(ids) = &mut position.ids {
                ids.expire(position.offset);
                self.has_news = true;
            }
        }
    }

    fn save_if_due(&mut self) {
        if self.has_new_files || self.saved_at.elapsed() >= self.choices.save_interval {
            self.save();
        }
    }

    /// Writes the positions if they have changed.
    pub(super) fn save(&mut self) {
        if !self.has_news || self.scan_due.is_none() {
            return;
        }
        let known = self.files.values().filter(|file| match file.stage {
            Stage::Followed => true,
            // The next run decides again what these are. One that is empty or unreadable must be missed if it disappears.
            Stage::New => file.position.fingerprint.is_empty() && file.format == Format::Text,
            Stage::CopyOf(_) => false,
        });
        let missed = self.missing.values().map(|missing| &missing.position);
        let saved = self
            .position_file
            .save(&self.groups, missed.chain(known.map(|file| &file.position)));
        (self.has_news, self.has_new_files, self.saved_at) = (saved.is_err(), false, Instant::now());
        let path = self.position_file.path.clone();
        match saved {
            Ok(()) => drop(self.errors.remove(&path)),
            Err(error) => self.complain(
                &path,
                "the position file cannot be written, so lines may be duplicated after a crash",
                &error,
            ),
        }
    }

    /// Ends the source. Deleted files go with it, so what is unread in them and in no copy is lost now.
    pub(super) fn stop(mut self) {
        self.in_flight = None;
        if self.scan_due.is_none() {
            return;
        }
        self.scan();
        let deleted = self.files.iter().filter(|(_, file)| file.is_deleted()).map(|(serial, _)| *serial);
        for serial in deleted.collect::<Vec<_>>() {
            self.lose_sight_of(serial, Cause::Deleted);
        }
        self.missing.values_mut().for_each(Missing::hurry);
        self.find_missing();
        for Tailed { position, .. } in self.files.values_mut() {
            if let (Some(ids), Some(length)) = (&mut position.ids, position.length) {
                ids.seal(length);
                self.has_news = true;
            }
        }
        self.save();
    }

    fn cannot_read(&mut self, serial: Serial, error: &io::Error) {
        let Some(file) = self.files.get_mut(&serial) else { return };
        let (path, name) = (file.path.clone(), file.name);
        // A file that is not found was renamed since the last look.
        if error.kind() != io::ErrorKind::NotFound && !file.position.is_ignored {
            self.complain(&path, CANNOT_BE_READ, error);
        }
        if name == Name::Unknown {
            self.lose_sight_of(serial, Cause::Vanished);
        }
    }

    /// Says each trouble once, until it is over or another one.
    fn complain(&mut self, path: &Path, what: &str, error: &dyn std::fmt::Display) {
        let error = error.to_string();
        if self.errors.get(path) != Some(&error) {
            tracing::warn!("{}: {what}: {error}", path.display());
            self.errors.insert(path.to_owned(), error);
        }
    }
}
