//! A checksummed copy of `log-start-offset-checkpoint`. One wrong digit in Kafka's file would delete records, on the followers too.

use std::io;
use std::path::Path;

use dohle_protocol::batch::crc32c;
use dohle_protocol::id::Offset;
use parking_lot::Mutex;

use super::{CHECKED_LOG_STARTS, FoundLog, LOG_STARTS, LogPositions};
use crate::checkpoint::{self, OffsetCheckpoint};
use crate::disk::Disk;
use crate::manifest;

#[derive(Debug, Default)]
pub(super) struct CheckedLogStarts {
    /// The content of the file, if it is known.
    written: Mutex<Vec<u8>>,
    /// Another program has changed Kafka's file since the copy was written.
    pub(super) is_stale: bool,
}

impl CheckedLogStarts {
    /// Corrects the start offsets of `logs` where the copy disagrees.
    pub(super) fn apply(disk: &dyn Disk, dir: &Path, logs: &mut [FoundLog]) -> CheckedLogStarts {
        let mut checked = CheckedLogStarts::default();
        let Some(starts) = read(disk, dir) else { return checked };
        for log in logs {
            let start = starts.get(&(log.identity.topic.to_string(), log.identity.partition)).copied();
            let start = start.unwrap_or_default();
            if start == log.open_state.log_start.unwrap_or_default() {
                continue;
            }
            if manifest::file::is_guarded(disk, &log.dir) {
                tracing::warn!(dir = %log.dir.display(), log_start = start.0, "{LOG_STARTS} differs from {CHECKED_LOG_STARTS}; using the latter");
                // The log may have been moved here with its entry, and then its manifest knows.
                log.open_state.log_start = Some(start).filter(|start| *start > Offset::ZERO);
            } else {
                checked.is_stale = true;
            }
        }
        checked
    }

    /// Replaces the copy durably, if it has changed.
    pub(super) fn write(&self, disk: &dyn Disk, dir: &Path, logs: &[LogPositions]) -> io::Result<()> {
        let raised = logs.iter().filter(|log| log.log_start > Offset::ZERO);
        let entries = Vec::from_iter(raised.map(|log| (&*log.topic, log.partition, log.log_start)));
        let mut content = checkpoint::encode_offsets(entries.into_iter());
        content.extend(crc32c(&content).to_be_bytes());
        let mut written = self.written.lock();
        if *written != content {
            written.clear();
            disk.replace(&dir.join(CHECKED_LOG_STARTS), &content)?;
            *written = content;
        }
        Ok(())
    }
}

fn read(disk: &dyn Disk, dir: &Path) -> Option<OffsetCheckpoint> {
    let bytes = disk.read(&dir.join(CHECKED_LOG_STARTS)).ok()?;
    checkpoint::parse_offsets(std::str::from_utf8(manifest::strip_checksum(&bytes)?).ok()?)
}
