//! Handles files that were deleted or truncated before they were read. Each is found again, in the same file or in a copy, or its loss is
//! recorded.

use std::collections::{HashMap, HashSet};
use std::fs;
use std::io;
use std::path::Path;
use std::time::SystemTime;

use rustix::io::Errno;

use super::Tail;
use super::later::Interrupted;
use super::strays::Strays;
use crate::loss::Loss;
use crate::sources::taildir::content::Format;
use crate::sources::taildir::names::{self, CopyIndex};
use crate::sources::taildir::positions::Position;
use crate::sources::taildir::tailed::{Change, FileId, Name, Serial, Stage, Tailed};

/// Looks before a text is given up: a single one can miss a file that is being renamed or compressed.
const SEARCHES: u8 = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// The position is from the last run, and nobody has watched the file since.
    Restart,
    Truncated,
    /// The file lost its name while it was closed, or cannot be read any more.
    Vanished,
    /// The source stops, and the file is deleted.
    Deleted,
    /// The file lost its name and was read to its end. Only a copy that is waiting for it is of interest.
    Finished,
}

pub(super) struct Missing {
    pub(super) position: Position,
    group: usize,
    cause: Cause,
    searches: u8,
    /// It is given up, but for a batch that waits for the channels.
    is_settled: bool,
}

/// How well a file fits a missing text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fit {
    /// It has all that is known of the text.
    Whole,
    /// It starts the same, and is shorter: lines were written between the copy and the truncation.
    Partial,
}

impl Missing {
    pub(super) fn new(position: Position, group: usize, cause: Cause) -> Missing {
        Missing {
            position,
            group,
            cause,
            searches: 0,
            is_settled: false,
        }
    }

    /// The next search is the last.
    pub(super) fn hurry(&mut self) {
        self.searches = SEARCHES;
    }

    /// Whether the file may have lines that nobody has seen, or has unread ones.
    fn is_worth_searching(&self) -> bool {
        let is_done = self.cause == Cause::Finished || self.position.is_ignored;
        self.position.unread() > 0 || !is_done
    }

    /// Whether lines were probably written to it while the source was stopped.
    fn may_have_grown(&self) -> bool {
        let position = &self.position;
        self.cause == Cause::Restart && !self.is_settled && self.is_live() && (position.is_active || position.path.exists())
    }

    fn is_live(&self) -> bool {
        let position = &self.position;
        !position.is_rotated && !position.is_ignored && !names::is_archive(&position.path) && !names::is_compressed(&position.path)
    }

    fn was_empty(&self) -> bool {
        self.position.length == Some(0)
    }

    pub(super) fn interrupted(&self, serial: Serial) -> Option<Interrupted> {
        self.is_live().then(|| Interrupted {
            serial,
            path: self.position.path.clone(),
            group: self.group,
            was_empty: self.was_empty(),
        })
    }

    /// Only its creation time tells a file that has reused the inode of an empty log from that log.
    fn has_lost_inode_to(&self, path: &Path, stopped: SystemTime) -> bool {
        let created = || fs::metadata(path).and_then(|metadata| metadata.created());
        self.was_empty() && self.may_have_grown() && created().is_ok_and(|created| created > stopped)
    }

    /// Of a file outside the group that has the same inode. If nothing was ever read, only the name tells it from an unrelated file that
    /// has reused the inode.
    fn may_be_renamed_to(&self, path: &Path) -> bool {
        let known = &self.position;
        let is_blank = known.fingerprint.is_empty() && known.offset == 0;
        self.cause != Cause::Truncated && (!is_blank || names::family(path).iter().any(|name| name.file_name() == known.path.file_name()))
    }

    fn fit(&self, file: &mut Tailed) -> io::Result<Option<Fit>> {
        let known = self.position.fingerprint;
        if known.is_empty() || !known.matches_head(file.content()?)? || file.measure()? == Change::Replaced {
            return Ok(None);
        }
        let length = file.position.length.unwrap_or(0);
        let is_whole = known == file.position.fingerprint || known.matches(file.content()?)?;
        if is_whole && length >= self.position.offset {
            return Ok(Some(Fit::Whole));
        }
        let is_shorter = length < self.position.length.unwrap_or(self.position.offset);
        let is_named = names::suggests_copy(&file.path, &self.position.path);
        Ok((is_shorter && is_named && known.head.is_some()).then_some(Fit::Partial))
    }
}

impl Tail {
    /// New files that have the inode of a missing text continue from its position, if they still hold that text.
    pub(super) fn resume_missing(&mut self) {
        if self.missing.is_empty() {
            return;
        }
        let mut new: HashMap<u64, Vec<Serial>> = HashMap::new();
        for (serial, file) in self.files.iter().filter(|(_, file)| file.stage != Stage::Followed) {
            new.entry(file.id.inode).or_default().push(*serial);
        }
        let resumable = |missing: &Missing| missing.cause != Cause::Truncated && !missing.is_settled;
        let mut pairs = Vec::new();
        for (serial, missing) in self.missing.iter().filter(|(_, missing)| resumable(missing)) {
            for other in new.get(&missing.position.inode).into_iter().flatten() {
                let path = &self.files[other].path;
                if !missing.has_lost_inode_to(path, self.start.watched_until) {
                    pairs.push((*path != missing.position.path, *serial, *other));
                }
            }
        }
        pairs.sort_unstable();
        for (_, serial, other) in pairs {
            let (Some(missing), Some(file)) = (self.missing.get_mut(&serial), self.files.get_mut(&other)) else {
                continue;
            };
            let resumed = file.resume(&missing.position);
            file.respect_limit();
            match resumed {
                Ok(true) => {
                    let file = self.files.remove(&other).expect("it was resumed");
                    self.found(serial, file);
                }
                Ok(false) => {}
                // The position waits for the file to become readable.
                Err(_) => missing.searches = 0,
            }
        }
    }

    /// The new files that must not be read yet, because they may turn out to hold a missing text.
    pub(super) fn possible_copies_of_missing(&self) -> HashSet<Serial> {
        if self.missing.is_empty() {
            return HashSet::new();
        }
        let new = self.index_new_files();
        let is_searched = |missing: &&Missing| !missing.is_settled && missing.searches > 0 && !missing.position.fingerprint.is_empty();
        let searched = self.missing.values().filter(is_searched).map(|missing| &missing.position);
        let copies = searched.flat_map(|known| {
            new.copies_of(&known.path).into_iter().filter(|serial| {
                let file = &self.files[serial];
                !known.fingerprint.rules_out(file.position.fingerprint) && names::suggests_copy(&file.path, &known.path)
            })
        });
        copies.collect()
    }

    fn index_new_files(&self) -> CopyIndex<Serial> {
        let new = self.files.iter().filter(|(_, file)| file.stage != Stage::Followed);
        CopyIndex::new(new.map(|(serial, file)| (*serial, file.path.as_path())))
    }

    pub(super) fn find_missing(&mut self) {
        if self.missing.is_empty() {
            return;
        }
        let new = self.index_new_files();
        let mut strays: HashMap<usize, io::Result<Strays>> = HashMap::new();
        for serial in self.missing.keys().copied().collect::<Vec<_>>() {
            let missing = &self.missing[&serial];
            let group = missing.group;
            if missing.is_settled {
                self.give_up(serial);
                continue;
            }
            // They may be back with their folder.
            if self.groups[group].is_away() && missing.cause != Cause::Deleted {
                continue;
            }
            let is_last = missing.searches + 1 >= SEARCHES;
            let searched = match strays.entry(group).or_insert_with(|| self.strays(group)) {
                Ok(strays) => self.search(serial, &new, strays, is_last).map_err(|error| error.to_string()),
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
                Err(error) => Err(error.to_string()),
            };
            match searched {
                Ok(true) => {}
                Ok(false) if is_last => self.give_up(serial),
                Ok(false) => self.missing.get_mut(&serial).expect("it was not found").searches += 1,
                Err(error) => {
                    let folder = self.groups[group].folder().to_owned();
                    self.complain(&folder, "cannot search for rotated files", &error);
                }
            }
        }
    }

    fn strays(&self, group: usize) -> io::Result<Strays> {
        let is_wanted = |missing: &&Missing| missing.group == group && missing.is_worth_searching();
        let wanted: Vec<&Position> = self.missing.values().filter(is_wanted).map(|missing| &missing.position).collect();
        let tracked: HashSet<FileId> = self.files.values().map(|file| file.id).collect();
        Strays::list(self.groups[group].folder(), &wanted, &tracked)
    }

    /// Whether the text was found. A partial copy is the last resort.
    fn search(&mut self, serial: Serial, new: &CopyIndex<Serial>, strays: &mut Strays, is_last: bool) -> io::Result<bool> {
        if self.search_strays(serial, strays, None)? {
            return Ok(true);
        }
        for fit in [Fit::Whole, Fit::Partial].into_iter().take(if is_last { 2 } else { 1 }) {
            if self.search_new(serial, new, fit)? || self.search_strays(serial, strays, Some(fit))? {
                return Ok(true);
            }
            if fit == Fit::Whole && is_last && self.is_read_anyway(serial) {
                self.missing.remove(&serial);
                self.has_news = true;
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn search_new(&mut self, serial: Serial, new: &CopyIndex<Serial>, fit: Fit) -> io::Result<bool> {
        let missing = &self.missing[&serial];
        let known = &missing.position;
        let is_candidate = |file: &Tailed| {
            file.stage != Stage::Followed && file.path.parent() == known.path.parent() && names::suggests_copy(&file.path, &known.path)
        };
        let mut candidates = new.copies_of(&known.path);
        candidates.retain(|other| self.files.get(other).is_some_and(is_candidate));
        // The longest copy is the latest, and an uncompressed one is cheaper to read.
        candidates.sort_by_key(|other| {
            let file = &self.files[other];
            (names::of(&file.path).ends_with(".gz"), std::cmp::Reverse(file.position.length))
        });
        for other in candidates {
            let file = self.files.get_mut(&other).expect("it is a candidate");
            let found = missing.fit(file);
            file.respect_limit();
            if tolerate(found)? == Some(fit) {
                let file = self.files.remove(&other).expect("it is a candidate");
                self.continue_in(serial, file);
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Without a `fit`, looks for the file itself.
    fn search_strays(&mut self, serial: Serial, strays: &mut Strays, fit: Option<Fit>) -> io::Result<bool> {
        let missing = &self.missing[&serial];
        let known = &missing.position;
        if !missing.is_worth_searching() {
            return Ok(false);
        }
        let is_urgent = known.unread() > 0 || missing.cause == Cause::Truncated || missing.may_have_grown();
        let any_name = fit == Some(Fit::Whole) && is_urgent && known.fingerprint.is_distinctive();
        let mut likely = match fit {
            None => strays.with_inode(known.inode),
            Some(_) => strays.by_name.copies_of(&known.path),
        };
        likely.retain(|at| match (&strays.files[*at], fit) {
            (None, _) => false,
            (Some((path, _)), None) => missing.may_be_renamed_to(path),
            (Some((path, _)), Some(_)) => names::suggests_copy(path, &known.path),
        });
        let is_found = self.try_strays(serial, strays, likely, fit)?;
        if is_found || !any_name {
            return Ok(is_found);
        }
        let others = strays.starting_like(&self.missing[&serial].position, &self.shared.open_files)?;
        self.try_strays(serial, strays, others, fit)
    }

    fn try_strays(&mut self, serial: Serial, strays: &mut Strays, candidates: Vec<usize>, fit: Option<Fit>) -> io::Result<bool> {
        let missing = &self.missing[&serial];
        let known = &missing.position;
        for at in candidates {
            let Some((path, metadata)) = &strays.files[at] else { continue };
            let mut file = Tailed::new(path.clone(), known.path.clone(), metadata, missing.group, &self.shared.open_files);
            file.name = Name::Unknown;
            if fit.is_none() && tolerate(file.resume(known))? && tolerate(file.measure().map(Some))? != Some(Change::Replaced) {
                strays.files[at] = None;
                self.found(serial, file);
                return Ok(true);
            }
            if fit.is_some() && tolerate(missing.fit(&mut file))? == fit {
                strays.files[at] = None;
                self.continue_in(serial, file);
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether a later file has the whole text, and is read from its start as a file of its own.
    fn is_read_anyway(&mut self, serial: Serial) -> bool {
        let missing = &self.missing[&serial];
        let known = missing.position.fingerprint;
        if known.is_empty() || missing.position.unread() == 0 && !missing.may_have_grown() {
            return false;
        }
        self.files.range_mut(serial.max(self.start.first_serial)..).any(|(_, file)| {
            if file.position.is_ignored || known.rules_out(file.position.fingerprint) {
                return false;
            }
            let is_restored = missing.cause != Cause::Truncated && file.path == missing.position.path;
            let is_likely = is_restored || known.is_distinctive() || names::suggests_copy(&file.path, &missing.position.path);
            let has_text = is_likely && file.content().and_then(|content| known.matches(content)).unwrap_or(false);
            file.respect_limit();
            has_text
        })
    }

    fn continue_in(&mut self, serial: Serial, mut copy: Tailed) {
        let known = &self.missing[&serial].position;
        copy.take_over(known);
        let copied = copy.position.length.unwrap_or(0).max(known.offset);
        let lost = (known.offset + known.unread()).saturating_sub(copied);
        if lost > 0 {
            let reason = format!("unread lines are missing from the copy {}", copy.path.display());
            self.record(&known.path, Some(lost), reason);
            // That covers a damaged end.
            copy.damage = None;
        }
        if copy.position.unread() > 0 {
            tracing::info!("the rest of {} is read from {}", known.path.display(), copy.path.display());
        }
        self.found(serial, copy);
    }

    /// The file takes the serial of the text, and with it its place in the queue and the batch in flight.
    fn found(&mut self, serial: Serial, file: Tailed) {
        self.missing.remove(&serial);
        self.files.insert(serial, file);
        (self.has_news, self.has_new_files) = (true, true);
    }

    fn give_up(&mut self, serial: Serial) {
        let mut missing = self.missing.remove(&serial).expect("it was searched");
        let position = &missing.position;
        // A batch in flight is not lost yet.
        let in_flight = self.in_flight.filter(|(of, _)| *of == serial).map(|(_, end)| end);
        let lost = (position.offset + position.unread()).saturating_sub(in_flight.unwrap_or(position.offset));
        if lost > 0 {
            let what = match missing.cause {
                Cause::Restart => "was deleted or truncated before it was read, and the source was restarted",
                Cause::Truncated => "was truncated before it was read",
                Cause::Deleted => "was deleted before it was read, and the source is stopping",
                Cause::Vanished | Cause::Finished => "disappeared before it was read",
            };
            self.record(&position.path, Some(lost), format!("the file {what}; no copy was found"));
        } else if missing.may_have_grown() && !(position.fingerprint.is_empty() && self.has_new_gzip(&position.path)) {
            let reason = "the file was deleted or truncated while the source was stopped, and no copy was found; whatever was appended in that time is lost";
            self.record(&position.path, None, reason.to_owned());
        } else if missing.cause == Cause::Truncated && !missing.is_settled && !position.is_rotated && !names::is_archive(&position.path) {
            let path = position.path.display();
            tracing::warn!("{path} was truncated, and no copy was found: all that was seen of it has been read");
        }
        match in_flight {
            Some(_) if missing.is_settled => drop(self.missing.insert(serial, missing)),
            Some(end) => {
                (missing.position.length, missing.is_settled) = (Some(end), true);
                self.missing.insert(serial, missing);
                (self.has_news, self.has_new_files) = (true, true);
            }
            None => (self.has_news, self.has_new_files) = (true, true),
        }
    }

    /// Whether a gzipped file of this name has appeared, and is read from its start. That explains why an inode is gone; renaming does not.
    fn has_new_gzip(&self, path: &Path) -> bool {
        let mut new = self.files.range(self.start.first_serial..).map(|(_, file)| file);
        new.any(|file| !file.position.is_ignored && file.format == Format::Gzip && names::suggests_copy(&file.path, path))
    }

    pub(super) fn record(&self, path: &Path, bytes: Option<u64>, reason: String) {
        self.shared.losses.record(Loss {
            events: None,
            bytes,
            origin: path.display().to_string(),
            reason,
        });
    }
}

/// A candidate that cannot be read is no match. But without free descriptors nothing can be read, and the search must be repeated.
pub(super) fn tolerate<T: Default>(result: io::Result<T>) -> io::Result<T> {
    match result {
        Err(error) if !matches!(Errno::from_io_error(&error), Some(Errno::MFILE | Errno::NFILE)) => Ok(T::default()),
        result => result,
    }
}
