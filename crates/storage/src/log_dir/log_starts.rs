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

#[derive(Debug)]
pub(super) struct CheckedLogStarts {
    /// The offsets above zero, and whether the file has them.
    state: Mutex<(OffsetCheckpoint, bool)>,
}

impl CheckedLogStarts {
    /// Corrects the start offsets of `logs` where the copy disagrees, unless another program has used them since.
    pub(super) fn apply(disk: &dyn Disk, dir: &Path, logs: &mut [FoundLog]) -> CheckedLogStarts {
        let stored = read(disk, dir);
        for log in logs.iter_mut() {
            let Some(starts) = &stored else { break };
            let start = starts.get(&(log.identity.topic.to_string(), log.identity.partition)).copied();
            let start = start.unwrap_or_default();
            if start != log.open_state.log_start.unwrap_or_default() && manifest::file::is_guarded(disk, &log.dir) {
                tracing::warn!(dir = %log.dir.display(), log_start = start.0, "{LOG_STARTS} differs from {CHECKED_LOG_STARTS}; using the latter");
                // The log may have been moved here with its entry, and then its manifest knows.
                log.open_state.log_start = Some(start).filter(|start| *start > Offset::ZERO);
            }
        }
        let starts = raised(&Vec::from_iter(logs.iter().map(FoundLog::positions)));
        let is_written = stored.as_ref() == Some(&starts);
        CheckedLogStarts {
            state: Mutex::new((starts, is_written)),
        }
    }

    /// Applies `change`, which returns whether it has changed anything, and makes the copy durable.
    pub(super) fn update(&self, disk: &dyn Disk, dir: &Path, change: impl FnOnce(&mut OffsetCheckpoint) -> bool) -> io::Result<()> {
        let (starts, is_written) = &mut *self.state.lock();
        *is_written &= !change(starts);
        if !*is_written {
            let entries = starts
                .iter()
                .map(|((topic, partition), start)| (topic.as_str(), *partition, *start));
            let mut content = checkpoint::encode_offsets(entries);
            content.extend(crc32c(&content).to_be_bytes());
            disk.replace(&dir.join(CHECKED_LOG_STARTS), &content)?;
            *is_written = true;
        }
        Ok(())
    }
}

pub(super) fn raised(logs: &[LogPositions]) -> OffsetCheckpoint {
    let raised = logs.iter().filter(|log| log.log_start > Offset::ZERO);
    raised.map(|log| ((log.topic.to_string(), log.partition), log.log_start)).collect()
}

fn read(disk: &dyn Disk, dir: &Path) -> Option<OffsetCheckpoint> {
    let bytes = disk.read(&dir.join(CHECKED_LOG_STARTS)).ok()?;
    checkpoint::parse_offsets(std::str::from_utf8(manifest::strip_checksum(&bytes)?).ok()?)
}
