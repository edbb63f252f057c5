//! The file `compacted-prefix`, by which a replica that copies a compacted log knows after a restart what it may keep.

use dohle_protocol::id::Offset;

use super::{LogError, PartitionLog};
use crate::file_name::COMPACTED_PREFIX;

/// The records below `end` have come from logs that had applied all tombstones and transaction markers below `cleaned_to`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CompactedPrefix {
    pub end: Offset,
    pub cleaned_to: Offset,
}

impl CompactedPrefix {
    fn parse(text: &str) -> Option<CompactedPrefix> {
        let (end, cleaned_to) = text.strip_prefix("0\n")?.strip_suffix('\n')?.split_once(' ')?;
        Some(CompactedPrefix {
            end: Offset(end.parse().ok()?),
            cleaned_to: Offset(cleaned_to.parse().ok()?),
        })
    }
}

impl PartitionLog {
    /// The prefix is empty if the file is missing or torn.
    pub fn read_compacted_prefix(&self) -> Result<CompactedPrefix, LogError> {
        let (disk, path) = (self.dir.disk(), self.dir.path().join(COMPACTED_PREFIX));
        let bytes = disk.len(&path).and_then(|len| len.map(|_| disk.read(&path)).transpose());
        let bytes = bytes.map_err(|source| self.error("reading the compacted prefix of", source))?;
        Ok(CompactedPrefix::parse(&String::from_utf8_lossy(&bytes.unwrap_or_default())).unwrap_or_default())
    }

    /// Empties the prefix durably.
    pub fn clear_compacted_prefix(&self) -> Result<(), LogError> {
        match self.read_compacted_prefix()? {
            stored if stored.end > Offset::ZERO => self.write_compacted_prefix(CompactedPrefix::default(), stored),
            _ => Ok(()),
        }
    }

    /// Replaces `stored`. It waits for the disk only if the prefix shrinks, because a lost extension claims nothing false.
    pub fn write_compacted_prefix(&self, prefix: CompactedPrefix, stored: CompactedPrefix) -> Result<(), LogError> {
        let (disk, path) = (self.dir.disk(), self.dir.path().join(COMPACTED_PREFIX));
        let text = format!("0\n{} {}\n", prefix.end, prefix.cleaned_to);
        let written = match prefix.end < stored.end {
            true => disk.replace(&path, text.as_bytes()),
            false => disk.write(&path, text.as_bytes()),
        };
        written.map_err(|source| self.error("writing the compacted prefix of", source))
    }
}
