//! Checks that a log still has everything that was synced, before recovery truncates it at the first corrupt batch.

use std::io;
use std::path::Path;

use bytes::Bytes;
use dohle_protocol::batch::RecordBatch;
use dohle_storage::Disk;

const SUFFIX: &str = ".log";

/// What there is of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Intact {
    /// Index after the last entry that is there and whole with all before it.
    pub(crate) end: u64,
    /// Index of an entry that is whole behind one that is damaged or missing. A crash leaves the beginning of what was not synced, as a rule:
    /// most likely entries that were durable have been lost. Whoever cannot tell must not vote as if it had lost nothing.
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
        if let Some(batch) = (1..rest.len()).find_map(|at| whole_batch(&rest.slice(at..))) {
            found.beyond_damage = Some(batch.header.base_offset.0 as u64);
            return Ok(found);
        }
    }
    Ok(found)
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
