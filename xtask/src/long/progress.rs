//! Which steps of `cargo xtask long` have passed, and on which state of the files that they depend on.

use super::inputs::WorkTree;
use super::steps::Step;
use anyhow::{Context, Result};
use std::fs::{self, File};
use std::io::{Read, Write};
use std::path::Path;

pub(super) struct Progress<'a> {
    /// On each line a step and the hash of its inputs.
    file: File,
    passed: String,
    tree: &'a WorkTree,
}

impl<'a> Progress<'a> {
    pub(super) fn open(folder: &Path, tree: &'a WorkTree) -> Result<Progress<'a>> {
        fs::create_dir_all(folder)?;
        let path = folder.join("passed.txt");
        let file = File::options().read(true).append(true).create(true).open(&path);
        let (mut file, mut passed) = (file.with_context(|| path.display().to_string())?, String::new());
        file.read_to_string(&mut passed)?;
        Ok(Progress { file, passed, tree })
    }

    pub(super) fn has_passed(&self, step: &Step) -> bool {
        let wanted = self.line(step);
        self.passed.lines().any(|line| line == wanted)
    }

    pub(super) fn add(&mut self, step: &Step) -> Result<()> {
        let line = self.line(step) + "\n";
        self.passed += &line;
        Ok(self.file.write_all(line.as_bytes())?)
    }

    pub(super) fn clear(&mut self) -> Result<()> {
        self.passed.clear();
        Ok(self.file.set_len(0)?)
    }

    fn line(&self, step: &Step) -> String {
        format!("{} {:016x}", step.name, self.tree.key(&step.inputs))
    }
}
