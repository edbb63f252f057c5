//! Which files are followed: those in one folder whose names match a pattern.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use super::names;
use crate::pattern::Pattern;

/// Some file systems tell the time of a change in whole seconds: a folder that changed just now may change again unnoticed.
const CHANGE_TIME_GRAIN: Duration = Duration::from_secs(2);

/// A file of the folder that concerns the group.
#[derive(Debug, Clone)]
pub(super) struct Member {
    pub(super) path: PathBuf,
    /// If the pattern does not match its name: the matching name that it is a rotated file of.
    pub(super) rotated_from: Option<PathBuf>,
}

pub(super) struct Group {
    folder: PathBuf,
    pub(super) name: Pattern,
    /// Headers of all its events.
    pub(super) headers: BTreeMap<String, String>,
    /// The files that were there, and when the folder had changed.
    listed: Option<(SystemTime, Vec<Member>)>,
    /// The folder could not be read the last time.
    is_away: bool,
    /// The folder has been listed since the source started.
    pub(super) was_listed: bool,
}

impl Group {
    /// `path` is a folder, and a regular expression for the names of its files. `pattern` is the same value, read as a pattern.
    pub(super) fn new(path: &str, pattern: &str, headers: BTreeMap<String, String>) -> Result<Group, String> {
        let (folder, name) = path.rsplit_once('/').ok_or("it must be an absolute path")?;
        if !folder.starts_with('/') && !path.starts_with('/') {
            return Err("it must be an absolute path".to_owned());
        }
        if name.is_empty() {
            return Err(format!("a file name pattern must follow the last /, such as {path}.*"));
        }
        if folder.contains('*') {
            return Err("only the file name can be a pattern; give each directory a file group".to_owned());
        }
        let name = pattern.rsplit_once('/').map_or(name, |(_, name)| name);
        let name = Pattern::file_name(name).map_err(|error| format!("{name:?} is not a valid regular expression: {error}"))?;
        Ok(Group {
            folder: if folder.is_empty() { "/".into() } else { folder.into() },
            name,
            headers,
            listed: None,
            is_away: false,
            was_listed: false,
        })
    }

    /// The files that are there now; the folder is only read if it has changed, unless `always`. `None` if it cannot be read: nobody knows then what
    /// has become of its files.
    pub(super) fn files(&mut self, always: bool) -> Option<&[Member]> {
        if let Err(error) = self.scan(always) {
            if !self.is_away {
                tracing::warn!("{} cannot be read, and will be retried: {error}", self.folder.display());
            }
            self.is_away = true;
            self.listed = None;
            return None;
        }
        self.is_away = false;
        self.listed.as_ref().map(|(_, files)| files.as_slice())
    }

    fn scan(&mut self, always: bool) -> io::Result<()> {
        let changed = fs::metadata(&self.folder)?.modified()?;
        let is_settled = changed.elapsed().is_ok_and(|age| age > CHANGE_TIME_GRAIN);
        let is_fresh = !always && is_settled && self.listed.as_ref().is_some_and(|(at, _)| *at == changed);
        if !is_fresh {
            // Only a list that was made when the folder had settled is worth keeping.
            self.listed = Some((if is_settled { changed } else { SystemTime::UNIX_EPOCH }, self.list()?));
        }
        Ok(())
    }

    fn list(&self) -> io::Result<Vec<Member>> {
        let mut files = Vec::new();
        for entry in fs::read_dir(&self.folder)? {
            let entry = entry?;
            let (path, name) = (entry.path(), entry.file_name());
            let name = name.to_string_lossy();
            if self.matches(&name) {
                files.push(Member { path, rotated_from: None });
            } else if let Some(original) = names::originals(&name).into_iter().find(|name| self.matches(name)) {
                let rotated_from = Some(self.folder.join(original));
                files.push(Member { path, rotated_from });
            }
        }
        // Which of two equal files counts as the original must not depend on the file system.
        files.sort_unstable_by(|one, other| one.path.as_os_str().cmp(other.path.as_os_str()));
        Ok(files)
    }

    fn matches(&self, name: &str) -> bool {
        self.name.is_match(name, "the file is not followed") == Ok(true)
    }

    /// The folder and the pattern, as one text.
    pub(super) fn describe(&self) -> String {
        format!("{}/{}", self.folder.display(), self.name.regex.as_str())
    }

    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }

    pub(super) fn is_away(&self) -> bool {
        self.is_away
    }

    /// Whether a file of this name is followed.
    pub(super) fn has(&self, path: &Path) -> bool {
        let name = path.file_name().map(|name| name.to_string_lossy());
        path.parent() == Some(self.folder.as_path()) && name.is_some_and(|name| self.matches(&name))
    }
}
