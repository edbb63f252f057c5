//! Derives a manifest from the files and checkpoints of a log that has none: one of Kafka or of an older release, or one that has lost it.

use std::io;

use dohle_protocol::id::{Offset, TopicId};

use super::inventory::Inventory;
use super::{OpenState, gaps};
use crate::epoch_cache::EpochCache;
use crate::file_name;
use crate::log_config::LogConfig;
use crate::manifest::{Manifest, SegmentEntry};
use crate::partition_dir::PartitionDir;
use crate::scan::ScanError;
use crate::segment::Segment;

/// Lists the segments that were synced, and those that are evidently missing among them. If the log `has_lost_manifest`, it may have lost
/// more, and every gap counts that compaction does not explain.
pub(super) fn derive_manifest(
    dir: &PartitionDir,
    files: &Inventory,
    config: &LogConfig,
    state: OpenState,
    has_lost_manifest: bool,
) -> io::Result<Manifest> {
    let logs = Vec::from_iter(files.offsets(file_name::LOG));
    let open = |base| -> io::Result<Segment> {
        let size = files.size(dir, base)?.unwrap_or(0);
        Ok(Segment::existing(
            dir,
            &SegmentEntry::named(base),
            size,
            config.index_interval_bytes,
        ))
    };
    let listed = logs.partition_point(|base| state.clean_shutdown || *base <= state.recovery_point);
    if let [.., before, last] = logs[..listed]
        && last == state.recovery_point
        && !state.clean_shutdown
    {
        // Its records were synced before the roll, which wrote its indexes.
        open(before)?.rebuild_indexes()?;
    }
    let mut bases = Vec::from_iter(logs.iter().copied().take(listed.max(1)));
    let is_orphan = |base: &Offset| !files.has(*base, file_name::LOG) && !files.deleted.contains(base);
    let orphans = Vec::from_iter(files.offsets(file_name::OFFSET_INDEX).filter(is_orphan));
    let must_join = has_lost_manifest && !config.compact && !state.was_cleaned;
    for (&base, &next) in logs[..listed].iter().zip(logs[..listed].iter().skip(1)) {
        let orphan = orphans.iter().copied().find(|orphan| (base..next).contains(orphan));
        if orphan.is_some() || must_join {
            let end = end_offset(&open(base)?)?;
            let gap = end.filter(|end| must_join && (base + 1..next).contains(end));
            bases.extend(gap.or(orphan.filter(|orphan| end <= Some(*orphan))));
        }
    }
    let is_before_first = |start: &Offset| logs.first().is_some_and(|first| start < first);
    if let Some(start) = state.log_start.filter(is_before_first) {
        // After a crash, the checkpoint may be older than a deletion.
        let orphan = orphans.iter().copied().rfind(|orphan| state.clean_shutdown && *orphan <= start);
        let may_expire = config.compact || config.tiered || config.retention_ms >= 0 || config.retention_bytes >= 0;
        let is_current = state.clean_shutdown || !may_expire;
        let is_explained = files.deleted.iter().any(is_before_first);
        let lost = orphan.or((has_lost_manifest || state.is_replicated && is_current && !is_explained).then_some(start));
        if lost.is_none() && !is_explained && state.leader_epoch.is_some() {
            tracing::warn!(dir = %dir.path().display(), checkpointed = start.0, log_start = logs[0].0,
                "the log has no manifest, and starts after its checkpointed start offset; the earlier records were deleted or are lost");
        }
        bases.extend(lost);
    }
    bases.sort_unstable();
    Ok(Manifest {
        topic_id: TopicId::ZERO,
        log_start: state.log_start.unwrap_or_default(),
        synced_end: Offset::ZERO,
        // A new log gets a manifest before its first gap.
        gaps_end: if files.has_guard && !has_lost_manifest {
            Offset::ZERO
        } else {
            gaps::ANYWHERE
        },
        is_closed: state.clean_shutdown,
        has_producers: has_lost_manifest || files.offsets(file_name::SNAPSHOT).next().is_some(),
        epochs: EpochCache::default(),
        segments: bases.into_iter().map(SegmentEntry::named).collect(),
        swap: None,
    })
}

/// Where a segment ends; `None` if its last batches are corrupt.
fn end_offset(segment: &Segment) -> io::Result<Option<Offset>> {
    match segment.read_end_offset() {
        Err(ScanError::Io(error)) if error.kind() != io::ErrorKind::InvalidData => Err(error),
        end => Ok(end.ok()),
    }
}
