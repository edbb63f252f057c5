//! Checks that a log still has everything that was synced, before recovery truncates it at the first corrupt batch.

use std::io;
use std::path::Path;

use bytes::Bytes;
use dohle_protocol::batch::RecordBatch;
use dohle_storage::Disk;

const SUFFIX: &str = ".log";
const SECTOR_BYTES: usize = 512;
/// Fewer zeros can be the start of an intact base offset.
const LOST_BYTES_MIN: usize = 8;

/// What there is of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Intact {
    /// Index after the last entry that is there and whole with all before it.
    pub(crate) end: u64,
    /// Index of a whole entry after damage that a power cut cannot cause. Durable entries may have been lost then, and a node that cannot
    /// tell must not vote as if it had lost nothing.
    pub(crate) beyond_damage: Option<u64>,
    /// Term of the entry before `end`; 0 if there is none from the start on.
    pub(crate) last_term: u64,
}

/// Looks at the entries from `start` on.
pub(crate) fn intact(disk: &dyn Disk, dir: &Path, start: u64) -> io::Result<Intact> {
    let mut segments: Vec<u64> = disk
        .list(dir)?
        .iter()
        .filter_map(|entry| entry.name.strip_suffix(SUFFIX)?.parse().ok())
        .collect();
    segments.sort_unstable();
    // The segment that holds `start` is the last one that does not begin behind it.
    let first = segments.partition_point(|base| *base <= start).saturating_sub(1);
    let mut found = Intact {
        end: start,
        beyond_damage: None,
        last_term: 0,
    };
    for base in segments.into_iter().skip(first) {
        let path = dir.join(format!("{base:020}{SUFFIX}"));
        let length = disk.len(&path)?.unwrap_or(0) as usize;
        let mut rest = disk.file(path).read_at(0, length)?;
        while let Some(batch) = whole_batch(&rest) {
            let (base, after) = (batch.header.base_offset.0 as u64, batch.header.next_offset().0 as u64);
            if base > found.end {
                found.beyond_damage = Some(base);
                return Ok(found);
            }
            if after > found.end {
                let term = u64::try_from(batch.header.partition_leader_epoch.0).unwrap_or(0);
                // The checksum does not cover the term. Terms never decrease, so this one or the one before is damaged.
                if term < std::mem::replace(&mut found.last_term, term) {
                    found.beyond_damage = Some(after);
                    return Ok(found);
                }
                found.end = after;
            }
            rest = rest.slice(batch.bytes.len()..);
        }
        if let Some((at, batch)) = (1..rest.len()).find_map(|at| Some((at, whole_batch(&rest.slice(at..))?))) {
            if !has_unwritten_sector(&rest, length - rest.len(), at) {
                found.beyond_damage = Some(batch.header.base_offset.0 as u64);
            }
            return Ok(found);
        }
    }
    Ok(found)
}

/// Whether a sector that begins in the first `damaged` bytes of `rest`, which is at `position` of its file, has only zeros.
///
/// Unsynced sectors reach the disk in any order, so that is a torn write even if whole entries follow. Recovery ends the log there.
fn has_unwritten_sector(rest: &[u8], position: usize, damaged: usize) -> bool {
    let sector_end = |start: usize| (position + start + 1).next_multiple_of(SECTOR_BYTES) - position;
    let starts = std::iter::successors(Some(0), |start| Some(sector_end(*start))).take_while(|start| *start < damaged);
    let mut sectors = starts.filter_map(|start| rest.get(start..sector_end(start)));
    sectors.any(|sector| sector.len() >= LOST_BYTES_MIN && sector.iter().all(|byte| *byte == 0))
}

fn whole_batch(bytes: &Bytes) -> Option<RecordBatch> {
    RecordBatch::parse(bytes).ok().filter(|batch| batch.verify_crc().is_ok())
}

#[cfg(test)]
mod tests {
    use dohle_protocol::builder::RecordBatchBuilder;
    use dohle_protocol::id::{LeaderEpoch, Offset};
    use dohle_storage::FaultyDisk;

    use super::*;

    fn check(terms: [i32; 3]) -> Intact {
        let (disk, dir) = (FaultyDisk::new(), Path::new("/log"));
        let batches = (0..).zip(terms).flat_map(|(index, term)| {
            let mut builder = RecordBatchBuilder::new().base_offset(Offset(index)).leader_epoch(LeaderEpoch(term));
            builder.append(0, None, Some(b"entry"), &[]);
            builder.build()
        });
        disk.create_dir(dir).unwrap();
        disk.write(&dir.join("00000000000000000000.log"), &Vec::from_iter(batches)).unwrap();
        intact(&disk, dir, 0).unwrap()
    }

    #[test]
    fn a_decreasing_term_is_damage_although_the_checksums_match() {
        assert_eq!(check([2, 2, 3]).beyond_damage, None);
        for terms in [[2, 66, 3], [2, 0, 3], [2, 2, 1]] {
            assert!(check(terms).beyond_damage.is_some(), "{terms:?}");
        }
    }
}
