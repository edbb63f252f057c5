//! Tells the next start that an agent was killed while it held events that existed only in memory: in a memory channel, or read from a
//! topic that has been deleted since.
//!
//! Each such component has an empty file that its process keeps locked. A file that nobody has locked is left from a crash.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use uuid::Uuid;

use crate::installation::create_private_dir;
use crate::loss::{Loss, Losses};

const SUFFIX: &str = ".in-memory";

/// Removes its file when it is dropped.
pub(crate) struct Marker {
    path: PathBuf,
    _locked: File,
}

impl Marker {
    pub(crate) fn create(folder: &Path, channel: &str) -> io::Result<Marker> {
        create_private_dir(folder)?;
        let temporary = folder.join(format!("{}.{}", channel.replace('/', "_"), Uuid::new_v4().simple()));
        let file = File::create(&temporary)?;
        // Locked before another agent of this name can find it.
        let path = temporary.with_added_extension(&SUFFIX[1..]);
        if let Err(error) = file.lock().and_then(|()| fs::rename(&temporary, &path)) {
            let _ = fs::remove_file(&temporary);
            return Err(error);
        }
        Ok(Marker { path, _locked: file })
    }
}

impl Drop for Marker {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

pub(crate) fn record_crashes(folder: &Path, channel: &str, losses: &Losses) {
    let channel = channel.replace('/', "_");
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let owner = name.to_str().and_then(|name| name.strip_suffix(SUFFIX)?.rsplit_once('.'));
        if owner.is_some_and(|(owner, _)| owner == channel)
            && let Ok(file) = File::open(entry.path())
            && file.try_lock().is_ok()
            && fs::remove_file(entry.path()).is_ok()
        {
            losses.record(Loss {
                events: None,
                bytes: None,
                origin: "memory".to_owned(),
                reason: "the agent did not shut down cleanly, and whatever it held only in memory is lost".to_owned(),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_marker_of_a_dead_process_is_a_loss_and_only_once() {
        let (folder, losses) = (tempfile::tempdir().unwrap(), Losses::default());
        let crashes = |channel| {
            record_crashes(folder.path(), channel, &losses);
            losses.read()[0].1
        };
        let running = Marker::create(folder.path(), "a1.c1").unwrap();
        assert_eq!(crashes("a1.c1"), 0);
        drop(running);
        assert_eq!(crashes("a1.c1"), 0);
        fs::write(folder.path().join("a1.c1.0123.in-memory"), "").unwrap();
        assert_eq!(["a1", "a1.c1", "a1.c1"].map(crashes), [0, 1, 1]);
    }
}
