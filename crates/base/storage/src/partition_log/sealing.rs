//! Keeps the log's [manifest](crate::manifest) up to date: after new segments are durable, and before listed ones change.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use dohle_protocol::id::Offset;

use super::{LogError, PartitionLog};
use crate::manifest::{Manifest, ManifestUpdate, SegmentEntry};
use crate::sync_target::SyncError;
use crate::transient_error::TransientError;
use crate::{disk, file_name, segment_list};

impl PartitionLog {
    /// Whether a sync would rewrite the stored list of segments. A log that never had a record needs none.
    pub fn has_outdated_manifest(&self) -> bool {
        self.manifest.is_outdated() && self.log_end > Offset::ZERO
    }

    /// Whether the records, truncations and manifest are all durable.
    pub(super) fn is_synced(&self) -> bool {
        self.durability.is_complete(self.log_end) && !self.has_outdated_manifest() && !self.has_unsynced_mark()
    }

    /// The manifest for the segments in `retained`, with the records below `synced` durable.
    pub(super) fn describe(&self, retained: Range<usize>, synced: Offset) -> Manifest {
        let segments = &self.segments[retained];
        let (sealed, unsealed) = segments.split_at(segment_list::segment_of(segments, synced));
        let mut last = SegmentEntry::named(unsealed[0].base_offset());
        last.epochs = unsealed[0].epochs().clone();
        last.epochs.truncate(synced);
        Manifest {
            topic_id: self.identity.topic_id,
            log_start: self.log_start,
            synced_end: synced.max(last.base_offset),
            gaps_end: self.gaps.end_for_manifest(),
            is_closed: false,
            has_producers: !self.producers().is_empty(),
            epochs: self.epochs.clone(),
            segments: sealed.iter().map(|segment| segment.entry()).chain([last]).collect(),
            swap: self.cleaning.announced.clone(),
        }
    }

    /// The manifest of the log's durable state, without the segments before index `first`.
    pub(super) fn describe_from(&self, first: usize) -> Manifest {
        self.describe(first..self.segments.len(), self.durability.synced())
    }

    /// The manifest update for a sync of the whole log, if the manifest is outdated.
    pub(super) fn manifest_for_sync(&mut self) -> Option<ManifestUpdate> {
        let manifest = self
            .has_outdated_manifest()
            .then(|| self.describe(0..self.segments.len(), self.log_end))?;
        let mut update = self.manifest.update(&self.dir, &manifest);
        // If the log has unsynced names, the sync target already syncs the folder before this update.
        update.has_new_names = self.durability.are_names_synced();
        Some(update)
    }

    /// Prepares a manifest update that does not wait for unsynced records.
    pub(super) fn prepare_manifest(&mut self, manifest: &Manifest) -> ManifestUpdate {
        let mut update = self.manifest.update(&self.dir, manifest);
        if let Some(first) = manifest
            .segments
            .first()
            .filter(|first| first.base_offset > self.segments.first_offset())
        {
            // After the deletion, only this snapshot has the producer state of the deleted records.
            update
                .files
                .push(self.dir.disk().file(self.dir.file(first.base_offset, file_name::SNAPSHOT)));
        }
        if let [.., sealed, _] = &manifest.segments[..]
            && self.has_unsynced_truncation()
        {
            let segment = &self.segments[segment_list::segment_of(&self.segments, sealed.base_offset)];
            update.files.push(Arc::clone(segment.log().stored()));
        }
        update.has_new_names = !manifest.segments.is_empty() && (self.manifest.is_outdated() || !self.durability.are_names_synced());
        update
    }

    /// Durably replaces the stored list of segments. On a full disk it is removed instead, so that deletions can still free space. Blocks.
    pub(super) fn commit_manifest(&mut self, manifest: &Manifest) -> Result<(), LogError> {
        let committed = match self.prepare_manifest(manifest).commit() {
            Err(SyncError::Postponed(error)) if TransientError::of(&error) == Some(TransientError::DiskSpace) => self.withdraw_manifest(),
            committed => committed,
        };
        match committed {
            Ok(()) => {
                self.manifest.on_committed(manifest);
                Ok(())
            }
            Err(error) => {
                if matches!(error, SyncError::Postponed(_)) {
                    self.manifest.mark_outdated();
                }
                Err(self.sync_error("writing the manifest of", error))
            }
        }
    }

    /// Converts a sync error. A postponed sync may be retried, while after a failed one the log rejects appends until it is reopened.
    pub(super) fn sync_error(&mut self, action: &'static str, error: SyncError) -> LogError {
        match error {
            SyncError::Postponed(source) => self.error(action, source),
            // Keep only the error's text, so that no caller treats the error as transient.
            SyncError::Failed(source) => self.torn_by(action, io::Error::other(source.to_string())),
        }
    }

    fn withdraw_manifest(&mut self) -> Result<(), SyncError> {
        // A replay of the journal must not take this for a log that was never synced.
        let revoked = self.revoke_journaled(self.segments.len() - 1);
        revoked.map_err(|error| SyncError::Failed(error.source))?;
        if !self.durability.are_epochs_synced() {
            // Without a manifest, the next start would trust the outdated leader epoch checkpoint. A missing checkpoint is safe.
            disk::remove_unneeded(&**self.dir.disk(), &self.epoch_checkpoint().0);
        }
        self.manifest.withdraw(&self.dir).map_err(SyncError::of_sync)
    }

    /// Writes the final list of segments at shutdown, with the active segment's size too, so that the next start needs no recovery.
    pub(super) fn close_manifest(&mut self) -> io::Result<()> {
        if self.log_end == Offset::ZERO && !self.manifest.exists() {
            return Ok(());
        }
        self.gaps.close();
        let manifest = Manifest {
            is_closed: true,
            segments: self.segments.iter().map(|segment| segment.entry()).collect(),
            ..self.describe(0..self.segments.len(), self.log_end)
        };
        match self.manifest.write_closed(&self.dir, &manifest) {
            // On a full disk, go without it: the next start recovers the log from its previous list of segments.
            Err(error) if TransientError::of(&error) == Some(TransientError::DiskSpace) => Ok(()),
            staged => staged,
        }
    }
}
