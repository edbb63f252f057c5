//! The steps of `cargo xtask long` that have passed on one state of the source.

use crate::process::{command, output, root};
use anyhow::{Context, Result};
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{Read, Write};
use std::path::Path;

pub(super) struct Progress {
    /// One step on each line.
    file: File,
    passed: String,
}

impl Progress {
    /// For the current commit and its uncommitted changes.
    pub(super) fn of_work_tree() -> Result<Progress> {
        let git = |arguments: &[&str]| output(command("git", arguments));
        let changed =
            git(&["diff", "--name-only", "--no-renames", "-z", "HEAD"])? + &git(&["ls-files", "-z", "--others", "--exclude-standard"])?;
        let mut name = git(&["rev-parse", "HEAD"])?.trim().to_owned();
        if !changed.is_empty() {
            let mut hasher = DefaultHasher::new();
            for path in changed.split_terminator('\0') {
                (path, fs::read(root().join(path)).ok()).hash(&mut hasher);
            }
            name += &format!("-{:x}", hasher.finish());
        }
        Progress::open(&root().join("target/long/passed"), &name)
    }

    pub(super) fn open(folder: &Path, name: &str) -> Result<Progress> {
        fs::create_dir_all(folder)?;
        let path = folder.join(name);
        let file = File::options().read(true).append(true).create(true).open(&path);
        let (mut file, mut passed) = (file.with_context(|| path.display().to_string())?, String::new());
        file.read_to_string(&mut passed)?;
        Ok(Progress { file, passed })
    }

    pub(super) fn has_passed(&self, step: &str) -> bool {
        self.passed.lines().any(|line| line == step)
    }

    pub(super) fn add(&mut self, step: &str) -> Result<()> {
        let line = format!("{step}\n");
        self.passed += &line;
        Ok(self.file.write_all(line.as_bytes())?)
    }

    pub(super) fn clear(&mut self) -> Result<()> {
        self.passed.clear();
        Ok(self.file.set_len(0)?)
    }
}
