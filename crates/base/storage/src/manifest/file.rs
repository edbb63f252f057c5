//! Reads and replaces a log's manifest, the file that lists its segments.
//!
//! Updates are created under the log's lock, and most are written without it. They are numbered, so that none replaces a later one.
//!
//! A shutdown replaces no file, because some file systems wait for the disk whenever a block is freed. It appends a *closing manifest* to
//! the current one, in the same file. The closing manifest is used only after a clean shutdown, and the first one stays valid.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use dohle_protocol::id::Offset;
use parking_lot::Mutex;

use super::{Manifest, SegmentEntry};
use crate::disk::{self, Disk, DiskFile};
use crate::file_name::{CLOSED_MANIFEST, MANIFEST, MANIFEST_GUARDS};
use crate::partition_dir::PartitionDir;
use crate::sync_target::{SyncError, unless_deleted};

#[derive(Debug, Default)]
pub(crate) struct ManifestFile {
    progress: Arc<Mutex<Progress>>,
    latest: u64,
    /// Set while the next sync has to rewrite the list of segments. The updates up to this number lack the latest change.
    outdated_through: Option<u64>,
    /// Whether the stored list lacks more than segments that a recovery would find by itself.
    is_required: bool,
    /// No stored or pending manifest describes the records from this offset on.
    covered_end: Offset,
    /// The checksum of the manifest with which the log was opened, until the first update.
    opened_crc: Option<[u8; 4]>,
}

#[derive(Debug, Default)]
struct Progress {
    /// The number of the update that is in the file.
    installed: u64,
    /// The length of the manifest in the file. A clean shutdown appends the final manifest at this position.
    length: u64,
    /// The number of the latest durable update, the base offset of its first segment, and its log start offset.
    durable: Option<(u64, Offset, Offset)>,
    /// Whether pending updates are cancelled, for example because the folder was renamed and its old name may be another log's.
    is_retired: bool,
}

/// A new manifest for a log, which can be written without the log's lock.
#[derive(Debug)]
#[must_use = "nothing is written before the commit"]
pub struct ManifestUpdate {
    progress: Arc<Mutex<Progress>>,
    dir: PartitionDir,
    number: u64,
    first_offset: Offset,
    log_start: Offset,
    content: Vec<u8>,
    /// The files that must be synced before the manifest is installed.
    pub(crate) files: Vec<Arc<dyn DiskFile>>,
    /// Whether the folder must be synced before the manifest is installed.
    pub(crate) has_new_names: bool,
}

impl ManifestFile {
    /// The manifest of a log that has to be imported.
    pub(crate) fn absent() -> ManifestFile {
        ManifestFile {
            is_required: true,
            ..ManifestFile::of_new_log()
        }
    }

    pub(crate) fn of_new_log() -> ManifestFile {
        ManifestFile {
            outdated_through: Some(0),
            ..ManifestFile::default()
        }
    }

    /// Reads a log's list of segments. The caller has checked that the marker file exists which shows that the list is maintained.
    pub(crate) fn open(disk: &dyn Disk, dir: &Path, clean_shutdown: bool) -> io::Result<(ManifestFile, Manifest)> {
        let bytes = disk.read(&dir.join(MANIFEST))?;
        let (first, rest) = Manifest::decode_first(&bytes).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
        // Trailing bytes may remain from a longer manifest that an earlier shutdown appended.
        let closing = Manifest::decode_first(rest)
            .ok()
            .filter(|_| clean_shutdown)
            .map(|(closing, _)| closing);
        let current = closing.as_ref().unwrap_or(&first);
        let lists_same = |entry: &SegmentEntry| first.position(entry.base_offset).is_some();
        let is_first_outdated = first.swap.is_some() || !current.segments.iter().all(lists_same);
        let file = ManifestFile {
            progress: Arc::new(Mutex::new(Progress {
                length: (bytes.len() - rest.len()) as u64,
                durable: Some((0, Offset::ZERO, first.log_start.max(first.first_offset()))),
                ..Progress::default()
            })),
            latest: 0,
            outdated_through: is_first_outdated.then_some(0),
            is_required: is_first_outdated,
            covered_end: covered_end(&first).max(covered_end(current)),
            opened_crc: current
                .encode()
                .last_chunk()
                .copied()
                .filter(|_| closing.is_some() || rest.is_empty()),
        };
        Ok((file, closing.unwrap_or(first)))
    }

    pub(crate) fn exists(&self) -> bool {
        self.progress.lock().durable.is_some()
    }

    pub(crate) fn is_outdated(&self) -> bool {
        self.outdated_through.is_some()
    }

    /// Whether the manifest must be rewritten before further records count as durable.
    pub(crate) fn is_required(&self) -> bool {
        self.is_required
    }

    pub(crate) fn mark_outdated(&mut self) {
        self.mark_rolled();
        self.is_required = true;
    }

    /// Marks the manifest as outdated by a new segment that continues the log.
    pub(crate) fn mark_rolled(&mut self) {
        self.outdated_through = Some(self.latest);
    }

    /// Whether a truncation to `offset` would contradict the manifest.
    pub(crate) fn covers(&self, offset: Offset) -> bool {
        offset < self.covered_end
    }

    /// Whether no segment below `offset` is listed, now or after a crash.
    pub(crate) fn has_dropped_before(&self, offset: Offset) -> bool {
        let durable = self.progress.lock().durable;
        durable.is_some_and(|(number, first_offset, _)| number == self.latest && first_offset >= offset)
    }

    /// The log start offset that recovery would find after a crash.
    pub(crate) fn durable_start(&self) -> Offset {
        self.progress.lock().durable.map_or(Offset::ZERO, |(_, _, log_start)| log_start)
    }

    pub(crate) fn update(&mut self, dir: &PartitionDir, manifest: &Manifest) -> ManifestUpdate {
        manifest.assert_consistent();
        self.latest += 1;
        if self.is_outdated() {
            // Keep the manifest marked as outdated: this update may supersede that of a running sync, yet list fewer segments as durable.
            self.outdated_through = Some(self.latest - 1);
        }
        self.covered_end = self.covered_end.max(covered_end(manifest));
        self.opened_crc = None;
        ManifestUpdate {
            progress: Arc::clone(&self.progress),
            dir: dir.clone(),
            number: self.latest,
            first_offset: manifest.first_offset(),
            log_start: manifest.log_start.max(manifest.first_offset()),
            content: manifest.encode(),
            files: Vec::new(),
            has_new_names: true,
        }
    }

    /// Records that a sync of the whole log has written `update`.
    pub(crate) fn on_synced(&mut self, update: &ManifestUpdate) {
        self.outdated_through.take_if(|through| *through < update.number);
        self.is_required &= self.is_outdated();
    }

    /// Records that the latest update, which holds `manifest`, is durable.
    pub(crate) fn on_committed(&mut self, manifest: &Manifest) {
        self.covered_end = covered_end(manifest);
    }

    /// Removes a manifest that cannot be replaced. Until the next sync, a start would import the files as they are.
    pub(crate) fn withdraw(&mut self, dir: &PartitionDir) -> io::Result<()> {
        self.retire();
        self.progress.lock().durable = None;
        self.opened_crc = None;
        remove(&**dir.disk(), dir.path())?;
        dir.sync()
    }

    /// Cancels the updates that have not been written yet.
    pub(crate) fn retire(&mut self) {
        let old = std::mem::take(&mut self.progress);
        let mut old = old.lock();
        old.is_retired = true;
        *self.progress.lock() = Progress {
            length: old.length,
            durable: old.durable,
            ..Progress::default()
        };
        self.mark_outdated();
    }

    /// At shutdown, appends the final list of segments to the file without a sync, unless it is unchanged. A log's first manifest is
    /// written under a temporary name instead, and [`install_closed`] renames it.
    pub(crate) fn write_closed(&mut self, dir: &PartitionDir, manifest: &Manifest) -> io::Result<()> {
        manifest.assert_consistent();
        let content = manifest.encode();
        if content.last_chunk() == self.opened_crc.as_ref() {
            return Ok(());
        }
        self.retire();
        self.outdated_through = None;
        if self.exists() {
            let position = self.progress.lock().length;
            let file = dir.disk().file(dir.path().join(MANIFEST));
            // On failure, truncate the file, so that the next start does not use the manifest that an earlier shutdown appended.
            let written = file
                .write_at(position, &content)
                .or_else(|error| file.set_len(position).and(Err(error)));
            file.close();
            return written;
        }
        let path = dir.path().join(CLOSED_MANIFEST);
        let written = dir.disk().write(&path, &content);
        written.inspect_err(|_| disk::remove_unneeded(&**dir.disk(), &path))
    }
}

fn covered_end(manifest: &Manifest) -> Offset {
    manifest.synced_end.max(manifest.log_start)
}

impl ManifestUpdate {
    /// Makes this manifest, or a later one, durable. Blocks.
    pub fn commit(&self) -> Result<(), SyncError> {
        let sync_dir = || unless_deleted(self.dir.sync()).map_err(SyncError::of_sync);
        for file in &self.files {
            unless_deleted(file.sync_data()).map_err(SyncError::of_sync)?;
        }
        self.stage()?;
        let installed = unless_deleted(self.dir.disk().file(self.staged_path()).sync_data())
            .map_err(SyncError::of_write)
            .and_then(|_| if self.has_new_names { sync_dir() } else { Ok(None) })
            .and_then(|_| self.install());
        installed.inspect_err(|_| self.discard())?;
        sync_dir()?;
        self.on_durable();
        Ok(())
    }

    /// Writes the manifest under a temporary name.
    pub(crate) fn stage(&self) -> Result<(), SyncError> {
        let staged = self.unless_retired(|_| self.dir.disk().write(&self.staged_path(), &self.content));
        staged.inspect_err(|_| self.discard())
    }

    /// Renames the staged manifest to its final name. The staged file and everything that it lists must be durable.
    pub(crate) fn install(&self) -> Result<(), SyncError> {
        self.unless_retired(|progress| {
            let disk = self.dir.disk();
            if progress.installed > self.number {
                disk::remove_unneeded(&**disk, &self.staged_path());
            } else {
                disk.rename(&self.staged_path(), &self.dir.path().join(MANIFEST))?;
                progress.installed = self.number;
                progress.length = self.content.len() as u64;
            }
            match progress.durable {
                Some(_) => Ok(()),
                None => create_guards(&**disk, self.dir.path()),
            }
        })
    }

    /// Records that the folder has been synced after [`ManifestUpdate::install`].
    pub(crate) fn on_durable(&self) {
        let mut progress = self.progress.lock();
        progress.durable = progress.durable.max(Some((self.number, self.first_offset, self.log_start)));
    }

    /// Removes the staged file after a failure. If that fails too, the next start removes it.
    pub(crate) fn discard(&self) {
        let _ = self.unless_retired(|_| self.dir.disk().remove_file(&self.staged_path()));
    }

    fn unless_retired(&self, write: impl FnOnce(&mut Progress) -> io::Result<()>) -> Result<(), SyncError> {
        let mut progress = self.progress.lock();
        if progress.is_retired {
            return Ok(());
        }
        unless_deleted(write(&mut progress)).map(drop).map_err(SyncError::of_write)
    }

    fn staged_path(&self) -> PathBuf {
        self.dir.path().join(format!("{MANIFEST}.{}.tmp", self.number))
    }
}

/// The latest manifest of the log in `dir`, if it has a valid one.
pub fn read(disk: &dyn Disk, dir: &Path) -> Option<Manifest> {
    let (_, manifest) = is_guarded(disk, dir).then(|| ManifestFile::open(disk, dir, true))?.ok()?;
    Some(manifest)
}

/// Whether the log was last opened by a release that keeps its manifest up to date.
pub(crate) fn is_guarded(disk: &dyn Disk, dir: &Path) -> bool {
    MANIFEST_GUARDS.iter().any(|name| matches!(disk.len(&dir.join(name)), Ok(Some(_))))
}

pub(crate) fn create_guards(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    MANIFEST_GUARDS.iter().try_for_each(|name| disk.create_file(&dir.join(name)))
}

/// Removes the manifest of the log in `dir`, so that other programs may change the log. The caller makes that durable.
pub fn remove(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    for name in [CLOSED_MANIFEST].into_iter().chain(MANIFEST_GUARDS).chain([MANIFEST]) {
        unless_deleted(disk.remove_file(&dir.join(name)))?;
    }
    Ok(())
}

/// Installs a first manifest that was written at shutdown, once the file system has been synced. That saves a sync per log.
pub(crate) fn install_closed(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    disk.rename(&dir.join(CLOSED_MANIFEST), &dir.join(MANIFEST))?;
    create_guards(disk, dir)
}
