//! Where a source keeps its positions, without overwriting those of another source.
//!
//! The default is `~/.flume/taildir/AGENT.SOURCE.HASH.json`, where `AGENT` is the [local name](crate::installation), and the hash covers the
//! file groups. A new file starts from the source's previous one, or from Flume's `~/.flume/taildir_position.json`. A second process of
//! the same pipeline waits.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::fingerprint::checksum;
use super::group::Group;
use super::positions::{self, Position, Positions};

/// The default of Flume and of version 0.2.0, for all sources of a user.
const SHARED_DEFAULT: &str = "taildir_position.json";

/// The extension of an empty file beside positions that belong to one pipeline.
const OWNED: &str = "owned";

#[derive(Debug, Clone)]
pub(super) enum Location {
    /// By `positionFile`. Sources that follow different files may name the same one.
    Configured(PathBuf),
    /// Below `folder`, which is `~/.flume`. `source` is `AGENT.SOURCE` with the agent's local name, and `former` with its plain
    /// one, which all agents of that name used up to 0.7.0.
    Default { folder: PathBuf, source: String, former: String },
}

pub(super) struct PositionFile {
    pub(super) path: PathBuf,
    /// Of a default file, for as long as the source runs.
    lock: Option<File>,
}

/// The positions of a source's groups, and when they were written.
#[derive(Default)]
pub(super) struct Saved {
    pub(super) positions: Positions,
    pub(super) at: Option<SystemTime>,
}

impl PositionFile {
    pub(super) fn open(location: &Location, groups: &[Group]) -> io::Result<(PositionFile, Saved)> {
        let (folder, source, former) = match location {
            Location::Configured(path) => {
                let (path, saved) = (path.clone(), load(path, groups)?);
                return Ok((PositionFile { path, lock: None }, saved));
            }
            Location::Default { folder, source, former } => (folder, source.replace('/', "_"), former.replace('/', "_")),
        };
        let mut described: Vec<String> = groups.iter().map(Group::describe).collect();
        described.sort();
        let hash = checksum(described.join("\n").as_bytes());
        let [path, former] = [&source, &former].map(|name| folder.join(format!("taildir/{name}.{hash:08x}.json")));
        let lock = match lock(&path) {
            Ok(lock) => Some(lock),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Err(explain(&path, &error)),
            // Such as a read-only home: saving the positions will report it.
            Err(_) => None,
        };
        if lock.is_some() {
            take_over(&former, &path).map_err(|error| explain(&former, &error))?;
            // If this fails, saving the positions does too.
            let _ = File::create(path.with_extension(OWNED));
        }
        let saved = if path.exists() {
            load(&path, groups)?
        } else {
            inherit(folder, &source, groups)?
        };
        Ok((PositionFile { path, lock }, saved))
    }

    pub(super) fn save<'a>(&self, groups: &[Group], ours: impl Iterator<Item = &'a Position>) -> io::Result<()> {
        if self.lock.is_some() {
            return positions::save(&self.path, ours);
        }
        let folder = positions::folder_of(&self.path);
        fs::create_dir_all(folder)?;
        // Sources that share the file take turns. Some network file systems have no locks, which must not stop a single source.
        let lock = File::open(folder)?;
        let _ = lock.lock();
        let mut all = positions::load(&self.path).unwrap_or_default();
        // A rotated file is stored under its former name, and unread bytes are for their own source to find or to count.
        let matters = |position: &Position| position.is_rotated || position.unread() > 0 || position.path.exists();
        all.retain(|position| !is_ours(groups, position) && matters(position));
        all.extend(ours.cloned());
        positions::save(&self.path, all.iter())
    }
}

impl Drop for PositionFile {
    /// Closing is not enough while a child process that is being started has a copy of the descriptor.
    fn drop(&mut self) {
        if let Some(lock) = &self.lock {
            let _ = lock.unlock();
        }
    }
}

fn is_ours(groups: &[Group], position: &Position) -> bool {
    groups.iter().any(|group| group.has(&position.path))
}

fn load(path: &Path, groups: &[Group]) -> io::Result<Saved> {
    let mut positions = positions::load(path).map_err(|error| explain(path, &error))?;
    positions.retain(|position| is_ours(groups, position));
    let at = fs::metadata(path).and_then(|metadata| metadata.modified()).ok();
    Ok(Saved { positions, at })
}

/// Moves a file of 0.7.0 or earlier, which names no pipeline, to the first one that follows its groups.
fn take_over(former: &Path, path: &Path) -> io::Result<()> {
    if path.exists() || !former.exists() {
        return Ok(());
    }
    match lock(former) {
        Ok(lock) => {
            let is_owned = former.with_extension(OWNED).exists();
            let moved = if is_owned { Ok(()) } else { fs::rename(former, path) };
            let _ = lock.unlock();
            moved
        }
        // A running agent owns it.
        Err(_) => Ok(()),
    }
}

/// For a source without a file of its own: what it stored before its groups were changed, or else what is in the shared default.
fn inherit(folder: &Path, source: &str, groups: &[Group]) -> io::Result<Saved> {
    let entries = fs::read_dir(folder.join("taildir")).into_iter().flatten().flatten();
    let of_source = |path: &PathBuf| {
        let stem = path.file_stem().map(Path::new).and_then(Path::file_stem);
        path.extension().is_some_and(|extension| extension == "json") && stem.is_some_and(|stem| stem == source)
    };
    // One that is locked belongs to another agent.
    let earlier = entries
        .map(|entry| entry.path())
        .filter(|path| of_source(path) && lock(path).is_ok());
    let earlier = earlier.filter_map(|path| load(&path, groups).ok());
    let saved = match earlier.filter(|saved| !saved.positions.is_empty()).max_by_key(|saved| saved.at) {
        Some(saved) => saved,
        None => load(&folder.join(SHARED_DEFAULT), groups)?,
    };
    Ok(if saved.positions.is_empty() { Saved::default() } else { saved })
}

fn lock(path: &Path) -> io::Result<File> {
    fs::create_dir_all(positions::folder_of(path))?;
    let file = File::create(path.with_extension("lock"))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(io::Error::new(
            io::ErrorKind::WouldBlock,
            "is in use by another agent with the same names, sinks and file groups; give each a positionFile of its own",
        )),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

fn explain(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
