//! Replays the journal that a crash has left. The journal is removed only after the segments are synced, so an interrupted replay is
//! simply repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use dohle_protocol::id::Offset;

use super::format::Entry;
use super::reader::Reader;
use super::{FILE_NAME, Folder, NEW_FILE_NAME};
use crate::dir_disk::RESERVE;
use crate::disk::{self, Disk, DiskFile};
use crate::log_dir::LogDir;
use crate::meta_properties::{has_journal_fence, set_journal_fence};
use crate::sync_target::unless_deleted;
use crate::transient_error::TransientError;
use crate::{file_name, limits};

/// A journal that could not be replayed completely is kept under this name.
const SAVED_FILE_NAME: &str = "dohle.journal.kept";
/// The journal gets this name while `meta.properties` still says that it exists, so that a removed journal differs from a lost one.
const DONE_FILE_NAME: &str = "dohle.journal.done";

/// The policy for a journal that cannot be trusted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplayMode {
    /// Fail, and change nothing.
    Strict,
    /// Replay what is intact. Acknowledged records may be lost.
    Force,
}

/// The outcome of [`replay`].
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Replayed {
    /// The number of segments that had entries.
    pub segments: usize,
    /// The size of the appends that were missing from their segments, wholly or in part.
    pub restored_bytes: u64,
    /// Reasons why records may be lost. The caller has to report them.
    pub warnings: Vec<String>,
}

/// Replays the journal of the log directory `dir`, which the caller has locked, and removes it. Returns `None` if no journal was in use.
pub fn replay(disk: &dyn Disk, dir: &Path, mode: ReplayMode) -> io::Result<Option<Replayed>> {
    replay_among(disk, dir, &[], mode)
}

/// Like [`replay`], but a log whose folder is missing is looked for in `siblings`, the node's other directories.
pub fn replay_among(disk: &dyn Disk, dir: &Path, siblings: &[PathBuf], mode: ReplayMode) -> io::Result<Option<Replayed>> {
    let replayed = restore(disk, dir, siblings, mode)?;
    remove(disk, dir)?;
    Ok(replayed)
}

/// Like [`replay_among`], but leaves an intact journal in place. The caller must [`remove`] it before any segment changes.
pub(crate) fn restore(disk: &dyn Disk, dir: &Path, siblings: &[PathBuf], mode: ReplayMode) -> io::Result<Option<Replayed>> {
    let (reader, mut problem) = open(disk, dir)?;
    refuse(dir, problem.as_deref(), mode)?;
    let mut replayed = problem.is_some().then(Replayed::default);
    if let Some(mut reader) = reader {
        let applied = apply(disk, dir, siblings, &mut reader, mode);
        let failed = |error: io::Error| io::Error::new(error.kind(), format!("cannot replay {FILE_NAME}, which is kept: {error}"));
        replayed = Some(applied.map_err(failed)?);
        // A block may have become unreadable since the scan.
        problem = problem.or_else(|| corruption(&reader));
        refuse(dir, problem.as_deref(), mode)?;
    }
    if let Some(Replayed { warnings, .. }) = &mut replayed {
        let (path, saved) = (dir.join(FILE_NAME), dir.join(SAVED_FILE_NAME));
        warnings.extend(problem.map(|problem| format!("{}: {problem}. Acknowledged records may be lost", path.display())));
        if !warnings.is_empty() && disk.len(&path)?.is_some() {
            disk.create_file(&dir.join(DONE_FILE_NAME))?;
            disk.sync_dir(dir)?;
            disk.rename(&path, &saved)?;
            warnings.push(format!("the journal is kept as {}. Remove it if it is not needed", saved.display()));
        }
    }
    Ok(replayed)
}

/// Fails if [`replay`] would refuse the journal of a stopped node. Changes nothing.
pub fn check(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    let (_, problem) = open(disk, dir)?;
    refuse(dir, problem.as_deref(), ReplayMode::Strict)
}

/// The `segments` (paths below `dir`) that lack records until the journal is replayed. Changes nothing, and needs no lock.
pub fn incomplete_segments(disk: &dyn Disk, dir: &Path, segments: &[PathBuf]) -> io::Result<BTreeSet<PathBuf>> {
    let path = dir.join(FILE_NAME);
    let mut incomplete = BTreeSet::new();
    if disk.len(&path)?.is_none() {
        return Ok(incomplete);
    }
    let files: BTreeMap<_, _> = segments.iter().map(|path| (path, disk.file(path.clone()))).collect();
    Reader::open(disk, &path)?.for_each_entry(|entry| {
        let path = segment_path(dir, entry.subject());
        if let Entry::Append { position, bytes, .. } = entry
            && let Some(file) = files.get(&path)
            && file.read_at(position, bytes.len())? != bytes
        {
            incomplete.insert(path);
        }
        Ok(())
    })?;
    Ok(incomplete)
}

/// Removes a journal whose segments are synced, and the line in `meta.properties` that keeps out programs that cannot replay it.
pub(crate) fn remove(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    let [new, path, done] = [NEW_FILE_NAME, FILE_NAME, DONE_FILE_NAME].map(|name| dir.join(name));
    if disk.len(&new)?.is_some() {
        disk.remove_file(&new)?;
    }
    if disk.len(&path)?.is_some() {
        disk.rename(&path, &done)?;
    }
    if disk.len(&done)?.is_none() {
        return set_journal_fence(disk, dir, false);
    }
    disk.sync_dir(dir)?;
    // Empty the file, to free space for rewriting `meta.properties`.
    disk.write(&done, &[])?;
    set_journal_fence(disk, dir, false)?;
    disk.remove_file(&done)
}

/// Returns a reader if any part of the journal is readable, and a reason if the journal cannot be trusted.
fn open(disk: &dyn Disk, dir: &Path) -> io::Result<(Option<Reader>, Option<String>)> {
    let path = dir.join(FILE_NAME);
    let is_fenced = has_journal_fence(disk, dir)?;
    if disk.len(&path)?.is_none() {
        let is_lost = is_fenced && disk.len(&dir.join(DONE_FILE_NAME))?.is_none();
        return Ok((None, is_lost.then(|| "it is missing".to_owned())));
    }
    let reader = match Reader::open(disk, &path) {
        Err(error) if error.kind() == io::ErrorKind::InvalidData => return Ok((None, Some(error.to_string()))),
        result => result.map_err(|error| io::Error::new(error.kind(), format!("cannot read {FILE_NAME}: {error}")))?,
    };
    let problem = if is_fenced || reader.is_empty() {
        corruption(&reader)
    } else {
        Some("meta.properties no longer mentions it. If Kafka or an older release has run here since, delete the journal".to_owned())
    };
    Ok((Some(reader), problem))
}

fn corruption(reader: &Reader) -> Option<String> {
    reader.corrupt_at.map(|position| format!("it is corrupt at byte {position}"))
}

fn refuse(dir: &Path, problem: Option<&str>, mode: ReplayMode) -> io::Result<()> {
    let (Some(problem), ReplayMode::Strict) = (problem, mode) else {
        return Ok(());
    };
    let message = format!(
        "cannot replay {FILE_NAME}: {problem}. `dohle storage replay-journal --data-dir {} --force` replays what is intact, and may lose \
         acknowledged records",
        dir.display()
    );
    Err(io::Error::new(io::ErrorKind::InvalidData, message))
}

fn segment_path(dir: &Path, (log, segment): (&str, Offset)) -> PathBuf {
    dir.join(log).join(file_name::of(segment, file_name::LOG))
}

/// The log directory that has the folder `log`.
fn find_log_dir<'a>(disk: &dyn Disk, dir: &'a Path, siblings: &'a [PathBuf], log: &str) -> &'a Path {
    if !matches!(disk.len(&dir.join(log)), Ok(None)) {
        return dir;
    }
    siblings
        .iter()
        .find(|sibling| disk.list(&sibling.join(log)).is_ok())
        .map_or(dir, PathBuf::as_path)
}

/// Writes the journaled appends to their segments, and syncs the segments.
fn apply(disk: &dyn Disk, dir: &Path, siblings: &[PathBuf], reader: &mut Reader, mode: ReplayMode) -> io::Result<Replayed> {
    disk.watch_file_system(dir)?;
    let mut replay = Replay {
        disk,
        dir,
        mode,
        hole_max: reader.corrupt_at.map_or(0, |_| reader.ring_bytes()),
        files: BTreeMap::new(),
        new_files: BTreeSet::new(),
        skipped: BTreeMap::new(),
        restored_bytes: 0,
    };
    let mut log_dirs = BTreeMap::new();
    reader.for_each_entry(|entry| {
        let (log, _) = entry.subject();
        let log_dir = log_dirs
            .entry(log.to_owned())
            .or_insert_with(|| find_log_dir(disk, dir, siblings, log));
        let path = segment_path(log_dir, entry.subject());
        let result = match entry {
            Entry::Append { position, bytes, .. } => replay.append(&path, position, bytes),
            Entry::Create { segment, folder, .. } => replay.create(&path, segment, folder),
            Entry::Revoke { .. } => Ok(()),
        };
        result.or_else(|error| replay.skip_or_fail(&path, &error))
    })?;
    replay.finish()
}

struct Replay<'a> {
    disk: &'a dyn Disk,
    dir: &'a Path,
    mode: ReplayMode,
    /// An append may lie beyond the end of its segment only if part of the journal is corrupt. Log recovery then reports the hole.
    hole_max: u64,
    /// The segments that have had entries, with their lengths.
    files: BTreeMap<PathBuf, (Arc<dyn DiskFile>, u64)>,
    /// The segments whose folders may have new files.
    new_files: BTreeSet<PathBuf>,
    /// A warning for each segment that could not be completed.
    skipped: BTreeMap<PathBuf, String>,
    restored_bytes: u64,
}

impl Replay<'_> {
    fn create(&mut self, path: &Path, segment: Offset, folder: Folder) -> io::Result<()> {
        let log = path.parent().expect("a segment lies in a folder");
        self.length(path)?;
        if folder.may_be(self.disk, log) && with_space(self.disk, self.dir, || folder.restore(self.disk, log, segment))? {
            self.new_files.insert(path.to_owned());
        }
        Ok(())
    }

    fn append(&mut self, path: &Path, position: u64, bytes: &[u8]) -> io::Result<()> {
        if !self.files.contains_key(path)
            && let Some(length) = self.length(path)?
        {
            self.files.insert(path.to_owned(), (self.disk.file(path.to_owned()), length));
        }
        let Some((file, length)) = self.files.get_mut(path).filter(|(_, length)| position <= *length + self.hole_max) else {
            return Err(io::Error::new(io::ErrorKind::NotFound, "it is missing or truncated"));
        };
        let stored = file.read_at(position, bytes.len()).unwrap_or_default();
        if !path.starts_with(self.dir) && stored.iter().zip(bytes).any(|(stored, byte)| stored != byte && *stored != 0) {
            // Set the length to zero, so that later journal entries are not written to this file either.
            *length = 0;
            return Err(io::Error::new(io::ErrorKind::NotFound, "it belongs to another copy of the log"));
        }
        if stored != bytes {
            self.restored_bytes += bytes.len() as u64;
        }
        *length = (*length).max(position + bytes.len() as u64);
        // Write even if the bytes match: after a failed sync, the page cache may hold data that the disk lacks.
        with_space(self.disk, self.dir, || file.write_at(position, bytes))
    }

    /// The length of a segment, if it exists. A link or a device in its place counts as a removal.
    fn length(&self, path: &Path) -> io::Result<Option<u64>> {
        self.disk.len(path).map_err(|error| match error.kind() {
            io::ErrorKind::InvalidInput => io::Error::new(io::ErrorKind::NotFound, "it is not a regular file"),
            _ => error,
        })
    }

    /// A removed or truncated segment affects only its own partition, whose recovery reports the loss.
    fn skip_or_fail(&mut self, path: &Path, error: &io::Error) -> io::Result<()> {
        let message = format!("{}: {error}", path.display());
        if self.mode == ReplayMode::Strict && error.kind() != io::ErrorKind::NotFound {
            return Err(io::Error::new(error.kind(), message));
        }
        let warning = format!("{message}; skipped its records in the journal");
        self.skipped.insert(path.to_owned(), warning);
        Ok(())
    }

    fn finish(mut self) -> io::Result<Replayed> {
        let disk = self.disk;
        let files = std::mem::take(&mut self.files);
        let syncs_all = files.len() >= limits::SYNCFS_FROM_LOGS && self.mode == ReplayMode::Strict;
        if syncs_all {
            disk.sync_file_system(self.dir)?;
        }
        for (path, (file, _)) in &files {
            let log = path.parent().expect("a segment lies in a folder");
            if syncs_all && path.starts_with(self.dir) && !disk.is_link(log) {
                continue;
            }
            let mut synced = file.sync_data();
            if self.new_files.contains(path) {
                let metadata = disk.file(log.join(file_name::PARTITION_METADATA));
                synced = synced
                    .and_then(|()| unless_deleted(metadata.sync_data()))
                    .and_then(|_| disk.sync_dir(log));
            }
            synced.or_else(|error| self.skip_or_fail(path, &error))?;
        }
        for log in self.skipped.keys().filter_map(|path| path.parent()) {
            // The checkpoints may be older than the skipped records, so without this marker the replica would not notice their loss.
            let noted = unless_deleted(disk.replace(&log.join(file_name::RECORDS_LOST), b"0\n"));
            if self.mode == ReplayMode::Strict {
                noted?;
            }
        }
        Ok(Replayed {
            segments: files.len(),
            restored_bytes: self.restored_bytes,
            warnings: self.skipped.into_values().collect(),
        })
    }
}

/// Runs `write`. On a full disk, removes the reserve and the logs of deleted partitions, and retries.
fn with_space<T>(disk: &dyn Disk, dir: &Path, write: impl Fn() -> io::Result<T>) -> io::Result<T> {
    match write() {
        Err(error) if TransientError::of(&error) == Some(TransientError::DiskSpace) => {
            // Report the error, so that the directory allocates its reserve again later.
            disk.report(&error);
            disk::remove_unneeded(disk, &dir.join(RESERVE));
            LogDir::remove_deleted(disk, dir);
            write()
        }
        result => result,
    }
}
