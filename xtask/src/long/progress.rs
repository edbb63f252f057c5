//! Which steps of `cargo xtask long` have passed, and on which state of the files that they depend on.

use super::steps::Step;
use crate::process::{command, output, root};
use anyhow::{Context, Result};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{Read, Write};
use std::path::Path;

/// The hash of each file, by its path.
pub(super) type Sources = BTreeMap<String, u64>;

pub(super) struct Progress {
    /// On each line a step and the hash of its sources.
    file: File,
    passed: String,
    sources: Sources,
}

impl Progress {
    /// For the files as they are now, committed or not.
    pub(super) fn of_work_tree() -> Result<Progress> {
        let paths = output(command("git", &["ls-files", "-z", "--cached", "--others", "--exclude-standard"]))?;
        let read = |path: &str| Some((path.to_owned(), hash(fs::read(root().join(path)).ok()?)));
        let sources = Sources::from_iter(paths.split_terminator('\0').filter_map(read));
        Progress::open(&root().join(super::FOLDER), sources)
    }

    pub(super) fn open(folder: &Path, sources: Sources) -> Result<Progress> {
        fs::create_dir_all(folder)?;
        let path = folder.join("passed.txt");
        let file = File::options().read(true).append(true).create(true).open(&path);
        let (mut file, mut passed) = (file.with_context(|| path.display().to_string())?, String::new());
        file.read_to_string(&mut passed)?;
        Ok(Progress { file, passed, sources })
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
        let sources = Vec::from_iter(self.sources.iter().filter(|(path, _)| depends_on(step, path)));
        format!("{} {:016x}", step.name, hash(sources))
    }
}

/// The manual, the benchmark's scripts and the Python tests count only for the steps that read them. The benchmark's results never do.
fn depends_on(step: &Step, path: &str) -> bool {
    let is_script = path.ends_with(".py") && (path.starts_with("benches/") || path.contains("/test_"));
    let is_manual = path.starts_with("docs/") || path.ends_with(".md") && !path.contains('/');
    let is_read = || step.reads.iter().any(|prefix| path.starts_with(prefix));
    !path.starts_with("docs/reference/benchmarks.") && (!is_script && !is_manual || is_read())
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
