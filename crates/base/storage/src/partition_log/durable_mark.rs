//! The file `durable`, by which a replica can prove after a crash that it has every record that it has let count as committed.
//!
//! The replica decides when the mark is true. Neither writing nor removing it waits for the disk: both join the log's next sync.

use std::io;

use dohle_protocol::id::Offset;

use super::PartitionLog;
use crate::file_name::DURABLE_MARK;
use crate::sync_target::unless_deleted;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum DurableMark {
    #[default]
    Absent,
    /// The file exists, but a power failure could take it.
    Writing,
    Present,
    /// The file is gone, but a power failure could bring it back.
    Removing,
}

impl PartitionLog {
    pub fn has_durable_mark(&self) -> bool {
        matches!(self.durable_mark, DurableMark::Writing | DurableMark::Present)
    }

    /// Whether the next start could find the mark.
    pub fn may_have_durable_mark(&self) -> bool {
        self.durable_mark != DurableMark::Absent
    }

    pub fn set_durable_mark(&mut self, is_set: bool) -> io::Result<()> {
        if is_set == self.has_durable_mark() {
            return Ok(());
        }
        let (disk, path) = (self.dir.disk(), self.dir.path().join(DURABLE_MARK));
        self.durable_mark = if is_set {
            disk.write(&path, &[])?;
            DurableMark::Writing
        } else {
            unless_deleted(disk.remove_file(&path))?;
            DurableMark::Removing
        };
        if is_set && self.log_end == Offset::ZERO && !self.manifest.exists() {
            // The journal gets the mark with the log's first record.
            self.durability.on_journaled_name();
        } else {
            self.durability.on_name_change();
        }
        Ok(())
    }

    /// A process that was killed may have removed the mark of a replicated log without a sync.
    pub(super) fn find_durable_mark(&mut self, is_found: bool, is_replicated: bool) {
        if is_found {
            self.durable_mark = DurableMark::Present;
        } else if is_replicated && !self.durability.are_names_synced() {
            self.durable_mark = DurableMark::Removing;
        }
    }

    /// Whether the mark needs a sync even if no record does. An empty log needs none.
    pub(super) fn has_unsynced_mark(&self) -> bool {
        self.durable_mark == DurableMark::Writing && self.log_end > Offset::ZERO
    }

    /// Call it after each sync.
    pub(super) fn confirm_durable_mark(&mut self) {
        match self.durable_mark {
            DurableMark::Writing if self.durability.are_names_synced() => self.durable_mark = DurableMark::Present,
            DurableMark::Removing if self.durability.are_names_synced() => self.durable_mark = DurableMark::Absent,
            _ => {}
        }
    }
}
