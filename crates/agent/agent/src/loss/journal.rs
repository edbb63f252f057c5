//! The file of an agent's losses: one JSON object per line. A full file is renamed to `.1`, replacing the one before.

use std::fmt::{self, Write as _};
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::{Amount, Loss};
use crate::dead_letters::home;
use crate::installation::create_private_dir;

/// Size at which the file is rotated: about 20,000 entries.
pub(super) const FILE_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// Entries that are kept in memory while the file cannot be written.
const UNWRITTEN_BYTES_MAX: usize = 256 * 1024;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    /// Milliseconds since 1970.
    pub(super) time: i64,
    pub(super) component: String,
    pub(super) events: Option<u64>,
    pub(super) bytes: Option<u64>,
    pub(super) origin: String,
    pub(super) reason: String,
    /// More than 1 if losses were merged. The origin and the reason are those of the first.
    pub(super) losses: u64,
}

/// Writes nothing until it has a path.
#[derive(Debug, Default)]
pub(crate) struct Journal(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    path: Option<PathBuf>,
    unwritten: Vec<u8>,
}

impl Entry {
    pub(super) fn now(component: &str, loss: Loss, losses: u64) -> Entry {
        Entry {
            time: jiff::Timestamp::now().as_millisecond(),
            component: component.to_owned(),
            events: loss.events,
            bytes: loss.bytes,
            origin: loss.origin,
            reason: loss.reason,
            losses,
        }
    }
}

/// One line, whatever a file name or a server's message contains.
impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Entry { events, bytes, .. } = *self;
        let (component, amount, origin, reason) = (&self.component, Amount { events, bytes }, &self.origin, &self.reason);
        let text = match self.losses {
            1 => format!("{component} lost {amount} from {origin}: {reason}"),
            losses => format!("{component} lost {amount} in {losses} losses, the first from {origin}: {reason}"),
        };
        text.chars().try_for_each(|character| match character.is_control() {
            true => write!(f, "{}", character.escape_default()),
            false => f.write_char(character),
        })
    }
}

impl Journal {
    pub(crate) fn path_of(agent: &str) -> PathBuf {
        home().join(".flume/losses").join(format!("{}.jsonl", agent.replace('/', "_")))
    }

    pub(crate) fn write_to(&self, path: PathBuf) {
        self.0.lock().path = Some(path);
    }

    pub(super) fn append(&self, entry: &Entry) {
        let mut state = self.0.lock();
        if state.unwritten.len() < UNWRITTEN_BYTES_MAX {
            serde_json::to_writer(&mut state.unwritten, entry).expect("strings and numbers into memory");
            state.unwritten.push(b'\n');
        }
        drop(state);
        self.flush();
    }

    /// A full disk is a likely cause of a loss, so entries that could not be written are tried again.
    pub(crate) fn flush(&self) {
        let mut state = self.0.lock();
        let Some(path) = state.path.as_ref().filter(|_| !state.unwritten.is_empty()) else {
            return;
        };
        match append(path, &state.unwritten) {
            Ok(()) => state.unwritten.clear(),
            Err(error) => tracing::warn!("cannot write {}, so `dohle agent losses` is incomplete: {error}", path.display()),
        }
    }
}

pub(super) fn rotated(path: &Path) -> PathBuf {
    path.with_added_extension("1")
}

fn append(path: &Path, lines: &[u8]) -> io::Result<()> {
    let folder = path.parent().unwrap_or(Path::new("."));
    create_private_dir(folder)?;
    if fs::metadata(path).is_ok_and(|file| file.len() >= FILE_BYTES_MAX) {
        fs::rename(path, rotated(path))?;
    }
    let mut file = OpenOptions::new().create(true).read(true).append(true).open(path)?;
    let length = file.metadata()?.len();
    // A crash may have cut the last line short.
    let mut last = *b"\n";
    file.read_at(&mut last, length.saturating_sub(1))?;
    let separator: &[u8] = if last == *b"\n" { b"" } else { b"\n" };
    if let Err(error) = file.write_all(&[separator, lines].concat()) {
        // All of them are written again, and none may count twice.
        let _ = file.set_len(length);
        return Err(error);
    }
    file.sync_data()?;
    if length == 0 {
        // Some file systems cannot sync a directory.
        let _ = File::open(folder).and_then(|folder| folder.sync_all());
    }
    Ok(())
}
