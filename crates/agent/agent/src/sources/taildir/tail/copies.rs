//! Tells new files from copies of followed ones. Rotation makes the copy before it truncates or deletes the original.
//!
//! In doubt a file is no copy: that may repeat lines, but never loses any.

use std::collections::HashMap;
use std::io;
use std::path::PathBuf;

use super::Tail;
use crate::sources::taildir::content::Format;
use crate::sources::taildir::names;
use crate::sources::taildir::tailed::{Name, Serial, Stage, Tailed};

/// Files, under their names and the names that they may be rotated files of.
pub(super) type Families = HashMap<PathBuf, Vec<Serial>>;

impl Tail {
    pub(super) fn classify_new(&mut self) {
        let possible_copies = self.possible_copies_of_missing();
        let mut undecided = Vec::new();
        for (serial, file) in &self.files {
            let is_undecided = match file.stage {
                Stage::New => {
                    file.is_observed()
                        && (file.position.length != Some(0) || file.position.is_ignored || matches!(file.format, Format::Unsupported(_)))
                }
                Stage::CopyOf(original) => !self.files.contains_key(&original) || self.has_waited(file),
                Stage::Followed => false,
            };
            if is_undecided && !possible_copies.contains(serial) {
                undecided.push((
                    file.format != Format::Text,
                    names::is_archive(&file.path),
                    file.name != Name::Listed,
                    *serial,
                ));
            }
        }
        if undecided.is_empty() {
            return;
        }
        // Of two new files with the same text, the uncompressed one with a name of the group is the original.
        undecided.sort_unstable();
        let families = self.families();
        for (.., serial) in undecided {
            let Ok(original) = self.original_of(serial, &families) else {
                continue;
            };
            let is_neighbor = original.is_none() && self.is_neighbor(serial, &families);
            let file = self.files.get_mut(&serial).expect("it was listed");
            file.position.is_ignored |= is_neighbor;
            file.stage = original.map_or(Stage::Followed, Stage::CopyOf);
            (self.has_news, self.has_new_files) = (true, true);
            match (original, file.format) {
                _ if file.position.is_ignored => {}
                (_, Format::Unsupported(kind)) => {
                    tracing::warn!("{} is skipped: it is a {kind} file, and only gzip can be read", file.path.display());
                }
                (None, _) if file.name == Name::Rotated => {
                    let (path, name) = (file.path.display(), file.position.path.display());
                    tracing::info!("{path} is read, because it is a rotated file of {name} that was not seen under that name");
                }
                _ => {}
            }
        }
    }

    /// Whether a copy that the user wants to have read has waited long enough for a truncation.
    fn has_waited(&self, file: &Tailed) -> bool {
        file.name == Name::Listed && file.format == Format::Text && file.changed.elapsed() >= self.choices.copy_wait
    }

    fn families(&self) -> Families {
        let mut families = Families::new();
        for (serial, file) in &self.files {
            for name in names::family(&file.position.path) {
                families.entry(name).or_default().push(*serial);
            }
        }
        families
    }

    /// The followed file that contains all of this one. After an error the question stays open until the next look.
    fn original_of(&mut self, serial: Serial, families: &Families) -> io::Result<Option<Serial>> {
        let copy = &self.files[&serial];
        let (path, fingerprint) = (copy.path.clone(), copy.position.fingerprint);
        if fingerprint.is_empty() || copy.position.is_ignored || self.has_waited(copy) {
            return Ok(None);
        }
        let relatives = names::family(&path);
        for other in relatives.iter().filter_map(|name| families.get(name)).flatten() {
            let file = self.files.get_mut(other).expect("it is indexed");
            let known = file.position.fingerprint;
            if file.stage != Stage::Followed
                || known.is_empty()
                || known.rules_out(fingerprint)
                || !names::suggests_copy(&path, &file.position.path)
            {
                continue;
            }
            let (was_open, is_text) = (file.is_open(), file.format == Format::Text);
            let content = match file.content() {
                Ok(content) => content,
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(error),
                Err(_) => continue,
            };
            let is_copy = fingerprint.matches(content).unwrap_or(false);
            let is_truncated = !is_copy && is_text && !known.matches(content).unwrap_or(true);
            content.release_memory();
            if !was_open {
                file.close();
            }
            if is_truncated {
                return Err(io::Error::other("the original has just been truncated"));
            }
            if is_copy {
                return Ok(Some(*other));
            }
        }
        Ok(None)
    }
}
