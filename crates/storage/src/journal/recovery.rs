//! Replays the journal that a crash has left. The journal is removed only after the segments are synced, so an interrupted replay is
//! simply repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use dohle_protocol::id::Offset;

use super::reader::Reader;
use super::{FILE_NAME, NEW_FILE_NAME};
use crate::dir_disk::RESERVE;
use crate::disk::{self, Disk, DiskFile};
use crate::log_dir::LogDir;
use crate::meta_properties::{has_journal_fence, set_journal_fence};
use crate::trouble::Trouble;
use crate::{file_name, limits};

/// A journal that was replayed by force is kept under this name.
const KEPT_FILE_NAME: &str = "dohle.journal.corrupt";

/// What to do with a journal that cannot be trusted.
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

/// Completes the segments of the log directory `dir`, which the caller has locked, and removes the journal. `None` if none was in use.
pub fn replay(disk: &dyn Disk, dir: &Path, mode: ReplayMode) -> io::Result<Option<Replayed>> {
    let path = dir.join(FILE_NAME);
    let is_fenced = has_journal_fence(disk, dir)?;
    let mut replayed = Replayed::default();
    if disk.len(&path)?.is_none() {
        remove(disk, dir)?;
        let warning = "is missing. That is harmless if a shutdown or a replay was interrupted. If it was deleted after a power failure, \
                       acknowledged records may be lost";
        replayed.warnings.push(format!("{} {warning}", path.display()));
        return Ok(is_fenced.then_some(replayed));
    }
    let (problem, reader) = match Reader::open(disk.file(path.clone())) {
        Ok(reader) => (find_problem(&reader, is_fenced), Some(reader)),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => (Some(error.to_string()), None),
        Err(error) => return Err(error),
    };
    if let (Some(problem), ReplayMode::Strict) = (&problem, mode) {
        let message = format!(
            "cannot replay {FILE_NAME}: {problem}. `dohle storage replay-journal --data-dir {} --force` replays what is intact, and may \
             lose acknowledged records",
            dir.display()
        );
        return Err(io::Error::new(io::ErrorKind::InvalidData, message));
    }
    if let Some(mut reader) = reader {
        let applied = apply(disk, dir, &mut reader);
        replayed = applied.map_err(|error| io::Error::new(error.kind(), format!("cannot replay {FILE_NAME}, which is kept: {error}")))?;
    }
    if let Some(problem) = problem {
        disk.rename(&path, &dir.join(KEPT_FILE_NAME))?;
        let warning = format!("{problem}. Acknowledged records may be lost. The file is kept as {KEPT_FILE_NAME}");
        replayed.warnings.push(format!("{}: {warning}", path.display()));
        disk.sync_dir(dir)?;
    }
    remove(disk, dir)?;
    Ok(Some(replayed))
}

/// Those of `segments`, which are paths below `dir`, that lack records until the journal is replayed. Changes nothing, and needs no lock.
pub fn incomplete_segments(disk: &dyn Disk, dir: &Path, segments: &[PathBuf]) -> io::Result<BTreeSet<PathBuf>> {
    let (path, mut incomplete) = (dir.join(FILE_NAME), BTreeSet::new());
    if disk.len(&path)?.is_none() {
        return Ok(incomplete);
    }
    let files: BTreeMap<_, _> = segments.iter().map(|path| (path, disk.file(path.clone()))).collect();
    Reader::open(disk.file(path))?.for_each_append(|log, segment, position, bytes| {
        let path = segment_path(dir, log, segment);
        if let Some(file) = files.get(&path)
            && file.read_at(position, bytes.len())? != bytes
        {
            incomplete.insert(path);
        }
        Ok(())
    })?;
    Ok(incomplete)
}

/// Removes a journal whose segments are synced, and then the fence.
pub(super) fn remove(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    let mut needs_sync = has_journal_fence(disk, dir)?;
    for path in [dir.join(NEW_FILE_NAME), dir.join(FILE_NAME)] {
        if disk.len(&path)?.is_some() {
            disk.remove_file(&path)?;
            needs_sync = true;
        }
    }
    if needs_sync {
        disk.sync_dir(dir)?;
    }
    set_journal_fence(disk, dir, false)
}

fn find_problem(reader: &Reader, is_fenced: bool) -> Option<String> {
    if !is_fenced && !reader.is_empty() {
        let problem = "meta.properties no longer mentions it. If Kafka or an older release has run here since, delete the journal";
        return Some(problem.to_owned());
    }
    reader.corrupt_at.map(|position| format!("it is corrupt at byte {position}"))
}

fn segment_path(dir: &Path, log: &str, segment: Offset) -> PathBuf {
    dir.join(log).join(file_name::of(segment, file_name::LOG))
}

/// Writes the appends to their segments, and syncs those.
fn apply(disk: &dyn Disk, dir: &Path, reader: &mut Reader) -> io::Result<Replayed> {
    disk.watch_file_system(dir)?;
    let mut files: BTreeMap<PathBuf, (Arc<dyn DiskFile>, u64)> = BTreeMap::new();
    let (mut skipped, mut restored_bytes) = (BTreeSet::new(), 0);
    // Corrupt frames leave holes, which log recovery reports. They cannot explain one that is larger than the ring.
    let hole_max = reader.ring_bytes();
    reader.for_each_append(|log, segment, position, bytes| {
        let path = segment_path(dir, log, segment);
        if !files.contains_key(&path)
            && let Some(length) = disk.len(&path)?
        {
            files.insert(path.clone(), (disk.file(path.clone()), length));
        }
        let Some((file, length)) = files.get_mut(&path).filter(|(_, length)| position <= *length + hole_max) else {
            skipped.insert(path);
            return Ok(());
        };
        if file.read_at(position, bytes.len())? != bytes {
            restored_bytes += bytes.len() as u64;
        }
        *length = (*length).max(position + bytes.len() as u64);
        // Also if the bytes seem to be there: after a failed sync, the page cache may hold what the disk does not.
        write(disk, dir, &**file, position, bytes)
    })?;
    let are_many = files.len() >= limits::SYNCFS_FROM_LOGS;
    if are_many {
        disk.sync_file_system(dir)?;
    }
    for (path, (file, _)) in &files {
        if !are_many || path.parent().is_some_and(|log| disk.is_link(log)) {
            file.sync_data()?;
        }
    }
    let warning = |path: &PathBuf| format!("{} is missing or truncated; skipped its records in the journal", path.display());
    Ok(Replayed {
        segments: files.len(),
        restored_bytes,
        warnings: skipped.iter().map(warning).collect(),
    })
}

/// On a full disk, the reserve and the logs of deleted partitions make room.
fn write(disk: &dyn Disk, dir: &Path, file: &dyn DiskFile, position: u64, bytes: &[u8]) -> io::Result<()> {
    match file.write_at(position, bytes) {
        Err(error) if Trouble::of(&error) == Some(Trouble::Room) => {
            // So that the directory takes its reserve again later.
            disk.report(&error);
            disk::remove_unneeded(disk, &dir.join(RESERVE));
            LogDir::remove_deleted(disk, dir);
            file.write_at(position, bytes)
        }
        result => result,
    }
}
