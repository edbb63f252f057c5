//! Ties the default directory, which all agents of a user have, to the pipeline whose backlog is in it.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use dohle_storage::{Disk, LogDir, RealDisk};

use crate::failure::Failure;
use crate::installation::Installation;

/// Has the local name of an agent.
const FILE: &str = "owner";

#[derive(Debug, Clone)]
pub(crate) struct DirClaim {
    dir: PathBuf,
    agent: String,
    adopt_command: String,
}

impl DirClaim {
    pub(super) fn new(dir: PathBuf, installation: &Installation) -> DirClaim {
        DirClaim {
            dir,
            agent: installation.name.clone(),
            adopt_command: installation.adopt_command(),
        }
    }

    /// Fails if the directory, which the caller has locked, has the backlog of another agent.
    pub(super) fn claim(&self, backlog: i64) -> Result<(), Failure> {
        match fs::read_to_string(self.dir.join(FILE)) {
            Ok(other) if other == self.agent => Ok(()),
            Ok(other) if backlog > 0 => Err(Failure::new(format!(
                "it has {backlog} undelivered events of another agent, {other}. If this agent replaces that one, run `{}`. Otherwise set \
                 dataDirs to a directory of its own",
                self.adopt_command
            ))),
            _ => self.write(),
        }
    }

    /// Makes this agent the owner. Fails while another one is using the directory.
    pub(crate) fn adopt(&self) -> Result<(), Failure> {
        if !fs::read_to_string(self.dir.join(FILE)).is_ok_and(|other| other != self.agent) {
            return Ok(());
        }
        let _locked = LogDir::lock(Arc::new(RealDisk::new()), &self.dir)?;
        self.write()
    }

    fn write(&self) -> Result<(), Failure> {
        Ok(RealDisk::new().replace(&self.dir.join(FILE), self.agent.as_bytes())?)
    }
}
