//! Keeps apart the local files of agents that have the same name and the same home directory.
//!
//! `~/.flume/agents/AGENT.json` lists them. The first one names its files `AGENT`, and later ones `AGENT~2`, `AGENT~3` and so on.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::dead_letters::home;
use crate::id_tag::{self, Digest};
use crate::sources::replace_file;

/// The mode of new directories: events are not for other users of the machine.
const PRIVATE_MODE: u32 = 0o750;

/// The folders in `~/.flume` whose files have undelivered events.
const BACKLOGS: [&str; 3] = ["kept-events", "deferred-events", "dead-letters"];

/// What a command may do with the records of who owns an agent's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    Read,
    /// Becomes the owner of what has none.
    Claim,
    /// Also replaces another owner.
    Adopt,
}

/// One agent on one machine. It stays the same when its configuration is either edited or moved.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Installation {
    /// Takes the place of the agent's name in the names of its files.
    pub(crate) name: String,
    /// Random.
    pub(crate) id: u64,
    /// The absolute path of the configuration.
    pub(crate) file: String,
    /// A digest of the configuration as it is written, with its variables.
    text: u64,
    /// A digest of the destinations of all sinks.
    destination: u64,
}

pub(crate) fn create_private_dir(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(PRIVATE_MODE).create(path)
}

impl Installation {
    /// An agent that is not compared with others.
    pub(crate) fn alone(agent: &str) -> Installation {
        Installation {
            name: agent.to_owned(),
            ..Installation::default()
        }
    }

    pub(crate) fn new(agent: &str, file: &Path, text: &[u8], destination: u64) -> Installation {
        Installation {
            name: agent.to_owned(),
            id: id_tag::random(),
            file: std::path::absolute(file).unwrap_or_else(|_| file.to_owned()).display().to_string(),
            text: Digest::default().bytes(text).finish(),
            destination,
        }
    }

    pub(crate) fn adopt_command(&self) -> String {
        format!("dohle agent adopt {} --name {}", self.file, self.agent())
    }

    fn agent(&self) -> &str {
        self.name.split_once('~').map_or(&self.name, |(agent, _)| agent)
    }

    /// Takes the name and the id that this agent had before, or an unused name.
    pub(crate) fn identify(self, access: Access) -> Result<Installation, String> {
        self.identify_in(&home().join(".flume"), access)
    }

    fn identify_in(mut self, root: &Path, access: Access) -> Result<Installation, String> {
        let folder = root.join("agents");
        let path = folder.join(format!("{}.json", self.name.replace('/', "_")));
        // Without a writable home directory there are no files to keep apart.
        let lock = (access != Access::Read).then(|| lock(&folder).ok()).flatten();
        let mut known: Vec<Installation> = match fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| format!("{} is corrupt: {error}", path.display()))?,
            Err(_) => Vec::new(),
        };
        let before = known.clone();
        let with_backlog = || {
            known
                .iter()
                .enumerate()
                .find_map(|(index, other)| Some((index, other.backlog(root)?)))
        };
        let replaced = || self.predecessor_in(&known).filter(|_| access == Access::Adopt);
        let index = match self.position_in(&known).or_else(replaced).ok_or_else(with_backlog) {
            Ok(index) => index,
            Err(Some((index, _))) if access == Access::Adopt => index,
            Err(Some((index, backlog))) => {
                return Err(format!(
                    "{} has undelivered events of an agent with this name and other sinks, in {}. If this agent replaces that one, run \
                     `{}`. Otherwise rename this agent",
                    backlog.display(),
                    known[index].file,
                    self.adopt_command()
                ));
            }
            Err(None) => {
                if !known.is_empty() {
                    self.name = format!("{}~{}", self.name, known.len() + 1);
                }
                known.push(self.clone());
                known.len() - 1
            }
        };
        self.name.clone_from(&known[index].name);
        self.id = known[index].id;
        known[index] = self.clone();
        if lock.is_some()
            && known != before
            && let Err(error) = replace_file(&path, &serde_json::to_vec(&known).expect("strings and numbers"))
        {
            let path = path.display();
            tracing::warn!("cannot write {path}, so another agent with this name and user may take this one's events: {error}");
        }
        Ok(self)
    }

    /// An unchanged file with another destination has got other variables, and is another agent.
    fn position_in(&self, known: &[Installation]) -> Option<usize> {
        let same_file = Vec::from_iter((0..known.len()).filter(|index| known[*index].file == self.file));
        let unchanged = same_file.iter().find(|index| known[**index].destination == self.destination);
        let edited = same_file
            .first()
            .filter(|index| same_file.len() == 1 && known[**index].text != self.text);
        let moved = || known.iter().position(|other| other.destination == self.destination);
        unchanged.or(edited).copied().or_else(moved)
    }

    /// The only agent that had this file, or whose file is gone. Its positions are worth adopting even without a backlog.
    fn predecessor_in(&self, known: &[Installation]) -> Option<usize> {
        let is_replaced = |other: &Installation| other.file == self.file || !Path::new(&other.file).exists();
        let mut candidates = (0..known.len()).filter(|index| is_replaced(&known[*index]));
        candidates.next().filter(|_| candidates.next().is_none())
    }

    /// One of its files that has undelivered events.
    fn backlog(&self, root: &Path) -> Option<PathBuf> {
        let prefix = format!("{}.", self.name.replace('/', "_"));
        let entries = BACKLOGS.iter().filter_map(|folder| fs::read_dir(root.join(folder)).ok());
        let own = entries.flatten().flatten().find(|entry| {
            entry.file_name().to_string_lossy().starts_with(&prefix) && entry.metadata().is_ok_and(|metadata| metadata.len() > 0)
        });
        own.map(|entry| entry.path())
    }
}

fn lock(folder: &Path) -> io::Result<File> {
    create_private_dir(folder)?;
    let file = File::open(folder)?;
    // Some file systems have no locks for folders.
    let _ = file.lock();
    Ok(file)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn name(root: &Path, file: &str, text: &str, destination: u64, access: Access) -> Result<String, String> {
        let new = Installation::new("a1", Path::new(file), text.as_bytes(), destination);
        new.identify_in(root, access).map(|found| found.name)
    }

    #[test]
    fn an_agent_keeps_its_files_when_it_is_edited_or_moved() {
        let home = tempfile::tempdir().unwrap();
        let root = home.path().join(".flume");
        assert_eq!(name(&root, "/web", "1", 1, Access::Read).unwrap(), "a1");
        assert!(!root.exists());
        for (file, text, destination, expected) in [
            ("/web", "1", 1, "a1"),
            ("/payroll", "2", 2, "a1~2"),
            ("/web", "edited", 3, "a1"),
            ("/moved", "2", 2, "a1~2"),
            // The same text with other variables.
            ("/web", "edited", 4, "a1~3"),
            ("/web", "edited", 3, "a1"),
        ] {
            assert_eq!(
                name(&root, file, text, destination, Access::Claim).unwrap(),
                expected,
                "{file} {text}"
            );
        }
        assert_eq!(fs::metadata(root).unwrap().permissions().mode() & 0o027, 0);
    }

    #[test]
    fn the_backlog_of_an_agent_that_may_be_the_same_has_to_be_adopted() {
        let home = tempfile::tempdir().unwrap();
        let root = home.path();
        fs::create_dir(root.join("kept-events")).unwrap();
        fs::write(root.join("kept-events/a1.c1"), "from before the upgrade").unwrap();
        assert_eq!(name(root, "/old", "1", 1, Access::Claim).unwrap(), "a1");
        let refusal = name(root, "/new", "2", 2, Access::Claim).unwrap_err();
        assert!(refusal.contains("`dohle agent adopt /new --name a1`"), "{refusal}");
        for access in [Access::Adopt, Access::Claim] {
            assert_eq!(name(root, "/new", "2", 2, access).unwrap(), "a1");
        }
    }

    #[test]
    fn an_agent_with_other_variables_can_adopt_its_former_files() {
        let home = tempfile::tempdir().unwrap();
        let root = home.path();
        let [web, payroll] = ["web", "payroll"].map(|file| root.join(file).display().to_string());
        fs::write(&web, "").unwrap();
        fs::write(&payroll, "").unwrap();
        assert_eq!(name(root, &web, "1", 1, Access::Claim).unwrap(), "a1");
        assert_eq!(name(root, &payroll, "2", 2, Access::Adopt).unwrap(), "a1~2");
        assert_eq!(name(root, &web, "1", 3, Access::Adopt).unwrap(), "a1");
    }
}
