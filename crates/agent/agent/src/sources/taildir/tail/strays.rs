//! The files of a group's folder and its subfolders that are not tracked, indexed for the search for missing texts.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::{DirEntryExt, MetadataExt};
use std::path::{Path, PathBuf};

use super::missing::tolerate;
use crate::sources::file_head::Head;
use crate::sources::taildir::content::OpenFiles;
use crate::sources::taildir::fingerprint;
use crate::sources::taildir::names::CopyIndex;
use crate::sources::taildir::positions::Position;
use crate::sources::taildir::tailed::{FileId, Tailed};

/// The indexes hold positions in `files`.
pub(super) struct Strays {
    /// Sorted by path. `None` once a file is tracked.
    pub(super) files: Vec<Option<(PathBuf, Metadata)>>,
    pub(super) by_name: CopyIndex<usize>,
    by_inode: HashMap<u64, Vec<usize>>,
    /// The heads of the missing texts.
    by_head: HashMap<Head, Vec<usize>>,
    has_read_heads: bool,
}

impl Strays {
    /// In subfolders, such as logrotate's `olddir`, only files with a likely name or inode for one of the `wanted` texts count.
    pub(super) fn list(folder: &Path, wanted: &[&Position], tracked: &HashSet<FileId>) -> io::Result<Strays> {
        let mut files = if wanted.is_empty() { Vec::new() } else { files_in(folder, wanted)? };
        files.retain(|(_, metadata)| metadata.is_file() && !tracked.contains(&FileId::of(metadata)));
        files.sort_unstable_by(|(one, _), (other, _)| one.as_os_str().cmp(other.as_os_str()));
        let mut by_inode: HashMap<u64, Vec<usize>> = HashMap::new();
        for (at, (_, metadata)) in files.iter().enumerate() {
            by_inode.entry(metadata.ino()).or_default().push(at);
        }
        let heads = wanted.iter().filter_map(|known| known.fingerprint.head);
        Ok(Strays {
            by_name: CopyIndex::new(files.iter().map(|(path, _)| path.as_path()).enumerate()),
            files: files.into_iter().map(Some).collect(),
            by_inode,
            by_head: heads.map(|head| (head, Vec::new())).collect(),
            has_read_heads: false,
        })
    }

    pub(super) fn with_inode(&self, inode: u64) -> Vec<usize> {
        self.by_inode.get(&inode).cloned().unwrap_or_default()
    }

    /// The files that start like this wanted text. The first call reads the start of each file.
    pub(super) fn starting_like(&mut self, known: &Position, open_files: &OpenFiles) -> io::Result<Vec<usize>> {
        if !self.has_read_heads {
            let lengths: BTreeSet<usize> = self.by_head.keys().map(|head| head.bytes).collect();
            for (at, file) in self.files.iter().enumerate() {
                let Some((path, metadata)) = file else { continue };
                let mut file = Tailed::new(path.clone(), path.clone(), metadata, 0, open_files);
                let heads = file.content().and_then(|text| fingerprint::heads(text, lengths.iter().copied()));
                for head in tolerate(heads)? {
                    self.by_head.entry(head).and_modify(|files| files.push(at));
                }
            }
            self.has_read_heads = true;
        }
        let found = known.fingerprint.head.and_then(|head| self.by_head.get(&head));
        Ok(found.cloned().unwrap_or_default())
    }
}

fn files_in(folder: &Path, wanted: &[&Position]) -> io::Result<Vec<(PathBuf, Metadata)>> {
    let (mut files, mut below) = (Vec::new(), Vec::new());
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        // Others may go meanwhile.
        let Ok(metadata) = fs::metadata(&path) else { continue };
        if metadata.is_dir() {
            let entries = fs::read_dir(&path).into_iter().flatten().flatten();
            below.extend(entries.map(|entry| (entry.path(), entry.ino())));
        } else {
            files.push((path, metadata));
        }
    }
    let index = CopyIndex::new(below.iter().map(|(path, _)| path.as_path()).enumerate());
    let named: HashSet<usize> = wanted.iter().flat_map(|known| index.copies_of(&known.path)).collect();
    let inodes: HashSet<u64> = wanted.iter().map(|known| known.inode).collect();
    for (at, (path, inode)) in below.into_iter().enumerate() {
        if named.contains(&at) || inodes.contains(&inode) {
            files.extend(fs::metadata(&path).map(|metadata| (path, metadata)));
        }
    }
    Ok(files)
}
