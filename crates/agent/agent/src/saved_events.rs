//! Saves the undelivered events of a memory channel to a file at shutdown, and restores them at the next start.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use bytes::Bytes;

use crate::avro_event;
use crate::dead_letters::home;
use crate::event::Event;
use crate::failure::Failure;
use crate::installation::create_private_dir;

/// One file for each channel, with Flume's Avro events one behind the other.
#[derive(Debug, Clone)]
pub(crate) struct SavedEvents {
    pub(crate) folder: PathBuf,
}

impl Default for SavedEvents {
    fn default() -> SavedEvents {
        SavedEvents {
            folder: home().join(".flume/kept-events"),
        }
    }
}

/// What a file had when it was read.
#[derive(Debug, Default)]
pub(crate) struct Saved {
    pub(crate) events: Vec<Event>,
    bytes: usize,
}

impl SavedEvents {
    /// Behind those that are there already: another process of the same pipeline may have left them. Returns where they are, durably.
    pub(crate) async fn keep(&self, channel: &str, events: &[Event]) -> Result<PathBuf, Failure> {
        let mut bytes = Vec::new();
        events.iter().for_each(|event| avro_event::encode(event, &mut bytes));
        let (folder, path) = (self.folder.clone(), self.path(channel));
        let written = tokio::task::spawn_blocking(move || -> io::Result<PathBuf> {
            create_private_dir(&folder)?;
            let _locked = lock(&folder)?;
            let mut all = content(&path)?;
            all.extend_from_slice(&bytes);
            replace(&folder, &path, &all)?;
            Ok(path)
        });
        Ok(written.await??)
    }

    /// Those that were kept; [`SavedEvents::forget`] them when they are in a channel again.
    pub(crate) fn read(&self, channel: &str) -> Result<Saved, Failure> {
        let path = self.path(channel);
        let read = content(&path).map_err(|error| Failure::new(format!("{}: {error}", path.display())))?;
        let mut saved = Saved {
            events: Vec::new(),
            bytes: read.len(),
        };
        let mut rest = Bytes::from(read);
        while !rest.is_empty() {
            let event = avro_event::decode(&mut rest);
            saved
                .events
                .push(event.ok_or_else(|| Failure::new(format!("{} is corrupt", path.display())))?);
        }
        Ok(saved)
    }

    /// What was added since they were read stays.
    pub(crate) fn forget(&self, channel: &str, saved: &Saved) {
        let path = self.path(channel);
        let forgotten = || -> io::Result<()> {
            if saved.bytes == 0 {
                return Ok(());
            }
            let _locked = lock(&self.folder)?;
            match content(&path)?.get(saved.bytes..) {
                Some(added) if !added.is_empty() => replace(&self.folder, &path, added),
                _ => fs::remove_file(&path),
            }
        };
        if let Err(error) = forgotten() {
            tracing::warn!("cannot remove {}, so its events will be delivered twice: {error}", path.display());
        }
    }

    /// `channel` has the name of the agent before it.
    fn path(&self, channel: &str) -> PathBuf {
        self.folder.join(channel.replace('/', "_"))
    }
}

/// Held while a file is changed.
fn lock(folder: &Path) -> io::Result<File> {
    let file = File::open(folder)?;
    // Some file systems have no locks for folders.
    let _ = file.lock();
    Ok(file)
}

/// Nothing if there is no such file.
fn content(path: &Path) -> io::Result<Vec<u8>> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        read => read,
    }
}

fn replace(folder: &Path, path: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = path.with_added_extension("tmp");
    let mut file = File::create(&temporary)?;
    file.write_all(bytes)?;
    file.sync_data()?;
    fs::rename(&temporary, path)?;
    File::open(folder)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn two_agents_of_one_name_keep_the_events_of_both() {
        let folder = tempfile::tempdir().unwrap();
        let agent = SavedEvents {
            folder: folder.path().join("kept"),
        };
        let bodies = || -> Vec<Bytes> { agent.read("a1.c1").unwrap().events.into_iter().map(|event| event.body).collect() };
        agent.keep("a1.c1", &[Event::new("one")]).await.unwrap();
        let read = agent.read("a1.c1").unwrap();
        agent.keep("a1.c1", &[Event::new("two"), Event::new("three")]).await.unwrap();
        assert_eq!(bodies(), ["one", "two", "three"]);
        agent.forget("a1.c1", &read);
        assert_eq!(bodies(), ["two", "three"]);
        agent.forget("a1.c1", &agent.read("a1.c1").unwrap());
        assert_eq!(fs::read_dir(&agent.folder).unwrap().count(), 0);
    }
}
