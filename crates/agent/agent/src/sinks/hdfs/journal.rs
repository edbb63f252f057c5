//! Notes on the agent's disk which files a sink is writing, so that the next start can finish those of a process that was killed.
//!
//! Each running sink keeps a folder of its own locked, with an entry for each file. An entry is written before each append, and has that
//! append's range. A file that reaches its end is left whole, so an entry from an old copy of the disk cuts off nothing that was acknowledged.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::installation::create_private_dir;
use crate::sources::replace_file;

const EXTENSION: &str = "json";

/// Ends the name of a folder once it is locked.
const FOLDER_SUFFIX: &str = ".journal";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    /// Unique, and valid in a file name.
    pub(super) number: String,
    pub(super) in_use: String,
    pub(super) name: String,
    /// The file's length before and after the latest append that was begun.
    pub(super) length: u64,
    pub(super) end: u64,
}

pub(super) struct Journal {
    folder: PathBuf,
    locked: File,
    is_failing: bool,
}

impl Journal {
    /// Also takes over, and returns, the entries of the sink's earlier runs. `sink` is `AGENT.SINK`.
    pub(super) fn open(root: &Path, sink: &str) -> io::Result<(Journal, Vec<Entry>)> {
        let sink = sink.replace('/', "_");
        let temporary = root.join(format!("{sink}.{}", Uuid::new_v4().simple()));
        create_private_dir(&temporary)?;
        let locked = File::open(&temporary)?;
        // Locked before another process can find it.
        let folder = temporary.with_added_extension(&FOLDER_SUFFIX[1..]);
        let renamed = locked.lock().and_then(|()| fs::rename(&temporary, &folder));
        renamed.inspect_err(|_| _ = fs::remove_dir(&temporary))?;
        let journal = Journal {
            folder,
            locked,
            is_failing: false,
        };
        let mut entries = Vec::new();
        for other in fs::read_dir(root)?.flatten() {
            let name = other.file_name();
            let owner = name.to_str().and_then(|name| name.strip_suffix(FOLDER_SUFFIX)?.rsplit_once('.'));
            if owner.is_some_and(|(owner, _)| owner == sink)
                && let Ok(lock) = File::open(other.path())
                && lock.try_lock().is_ok()
            {
                journal.take_over(&other.path(), &mut entries);
            }
        }
        Ok((journal, entries))
    }

    fn take_over(&self, folder: &Path, entries: &mut Vec<Entry>) {
        for file in fs::read_dir(folder).into_iter().flatten().flatten() {
            let path = file.path();
            // The append of an entry that is still being written has not begun.
            if path.extension().is_none_or(|extension| extension != EXTENSION) {
                let _ = fs::remove_file(path);
                continue;
            }
            let moved = fs::read(&path).and_then(|bytes| {
                let entry: Entry = serde_json::from_slice(&bytes)?;
                fs::rename(&path, self.path(&entry.number)).map(|()| entry)
            });
            match moved {
                Ok(entry) => entries.push(entry),
                Err(error) => tracing::warn!("cannot finish the file that {} names: {error}", path.display()),
            }
        }
        let _ = fs::remove_dir(folder);
    }

    /// A failure is only logged: it costs no event.
    pub(super) async fn write(&mut self, entry: &Entry) {
        let (path, content) = (self.path(&entry.number), serde_json::to_vec(entry).expect("strings and numbers"));
        let written = tokio::task::spawn_blocking(move || replace_file(&path, &content)).await;
        let error = written.unwrap_or_else(|error| Err(io::Error::other(error))).err();
        if let Some(error) = error.as_ref().filter(|_| !self.is_failing) {
            warn(&self.folder, error);
        }
        self.is_failing = error.is_some();
    }

    pub(super) fn remove(&self, number: &str) {
        let _ = fs::remove_file(self.path(number));
    }

    fn path(&self, number: &str) -> PathBuf {
        self.folder.join(format!("{number}.{EXTENSION}"))
    }
}

impl Drop for Journal {
    fn drop(&mut self) {
        // It stays if files are unfinished.
        let _ = fs::remove_dir(&self.folder);
        // A child process that is being started may have a copy of the descriptor.
        let _ = self.locked.unlock();
    }
}

pub(super) fn warn(folder: &Path, error: &io::Error) {
    tracing::warn!(
        "cannot write to {}, so files keep their temporary names if the agent is killed: {error}",
        folder.display()
    );
}
