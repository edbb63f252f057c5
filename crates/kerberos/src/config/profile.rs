//! The syntax of `krb5.conf`: `[section]`, `name = value`, `name = { ... }`, `include` and `includedir`.

use std::fs;
use std::path::Path;

use crate::error::{KerberosError, Result, ensure};
use crate::files;
use crate::limits::CONFIG_FILES_MAX;

#[derive(Debug, Clone, Default)]
pub(crate) struct Profile {
    /// Each value with its section, subsections and name, in the order of the files.
    values: Vec<(Vec<String>, String)>,
    files: usize,
}

impl Profile {
    pub(crate) fn add(&mut self, path: &[&str], value: &str) {
        self.values
            .push((path.iter().map(|name| (*name).to_owned()).collect(), value.to_owned()));
    }

    pub(crate) fn all(&self, path: &[&str]) -> Vec<&str> {
        self.values
            .iter()
            .filter(|(own, _)| own == path)
            .map(|(_, value)| value.as_str())
            .collect()
    }

    pub(crate) fn first(&self, path: &[&str]) -> Option<&str> {
        self.all(path).first().copied()
    }

    /// Adds a file, or the files of a directory.
    pub(crate) fn include(&mut self, path: &Path) -> Result<()> {
        self.files += 1;
        ensure!(
            self.files <= CONFIG_FILES_MAX,
            "{}: more than {CONFIG_FILES_MAX} files are included",
            path.display()
        );
        if let Ok(directory) = fs::read_dir(path) {
            let mut names = Vec::from_iter(directory.filter_map(|entry| entry.ok()?.file_name().into_string().ok()));
            names.retain(|name| is_included(name) && path.join(name).is_file());
            names.sort();
            return names.iter().try_for_each(|name| self.include(&path.join(name)));
        }
        let bytes = files::read(path).map_err(|error| error.context(path.display()))?;
        let text = dohle_text::decode(&bytes).unwrap_or_else(|_| String::from_utf8_lossy(&bytes));
        self.parse(&text, &path.to_string_lossy(), Profile::include)
    }

    pub(crate) fn parse(&mut self, text: &str, name: &str, include: fn(&mut Profile, &Path) -> Result<()>) -> Result<()> {
        let mut path = Vec::new();
        let text = text.replace("\r\n", "\n");
        let lines = (1..).zip(text.split(['\n', '\r']).map(str::trim));
        let mut lines = lines
            .filter(|(_, line)| !line.is_empty() && !line.starts_with(['#', ';']))
            .peekable();
        while let Some((number, line)) = lines.next() {
            let invalid = || {
                KerberosError::new(format!(
                    "{name} line {number}: expected [section], name = value, or matching braces"
                ))
            };
            if let Some(("include" | "includedir", file)) = line.split_once([' ', '\t']) {
                include(self, Path::new(file.trim()))?;
            } else if let Some(header) = line.strip_prefix('[') {
                let (section, _) = header.split_once(']').filter(|_| path.len() <= 1).ok_or_else(invalid)?;
                path = vec![section.trim()];
            } else if line.starts_with('}') {
                path.pop().filter(|_| !path.is_empty()).ok_or_else(invalid)?;
            } else if !path.is_empty() {
                let (key, value) = line.split_once('=').ok_or_else(invalid)?;
                let value = value.trim();
                path.push(key.trim().trim_end_matches('*'));
                let opens = value.starts_with('{') && !value.ends_with('}')
                    || value.is_empty() && lines.next_if(|(_, next)| *next == "{").is_some();
                if !opens {
                    // No setting that is used lies deeper than in a realm.
                    if path.len() <= 3 {
                        self.add(&path, value.trim_matches('"'));
                    }
                    path.pop();
                }
            }
        }
        Ok(())
    }
}

/// MIT's rule for `includedir`, which skips the backups of editors and package managers.
fn is_included(name: &str) -> bool {
    name.ends_with(".conf") && !name.starts_with('.') || name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}
